"""Writes codes.xlsx into the current folder. Needs XlsxWriter."""

import datetime

import xlsxwriter

SHEETS: list[tuple[str, list[object], str]] = [
    ("numbers", [881234567890, 770987654321], "0_ "),
    ("long", [1234567890123456], "0"),
    ("padded", [123], "000000"),
    ("formulas", ["A-1", '="A-"&2'], "General"),
    ("prefix", ["A123"], '"GS-"@'),
    ("scientific", [123e5], "0.00E+00"),
    ("dates", ["A-1", datetime.date(2027, 3, 1)], "yyyy-mm-dd"),
]

with xlsxwriter.Workbook("codes.xlsx") as book:
    day = book.add_format({"num_format": "yyyy-mm-dd"})
    sheet = book.add_worksheet("쿠폰")
    sheet.merge_range("B1:D1", "여름 이벤트")
    sheet.write_row("B3", ["순번", "쿠폰번호", "유효기간"])
    for row, code in enumerate(["GIFT-A81K", "000123", "GIFT-C93M"]):
        sheet.write_row(3 + row, 1, [row + 1, code])
        sheet.write(3 + row, 3, datetime.date(2027, 1, 1 + row), day)
    for name, cells, number_format in SHEETS:
        sheet = book.add_worksheet(name)
        sheet.write_column("A1", ["PIN", *cells], book.add_format({"num_format": number_format}))
        if name != "numbers":
            sheet.hide()
    sheet = book.add_worksheet("far")
    sheet.write("XFD1048576", "A-1")
    sheet.hide()
    book.add_worksheet("empty")
