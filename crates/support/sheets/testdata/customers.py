"""Writes customers.xlsx, a list with a title, dates and one row for each reason to get no link. Needs openpyxl."""

from datetime import date
from pathlib import Path

from openpyxl import Workbook

book = Workbook()
sheet = book.active
for row in (["단골 명단"], [], ["이름", "회원", "전화번호1", "생년월일"]):
    sheet.append(row)
phones = ["010-1111-2222", "010-3333-4444", None, "01011112222", "010-****-1234", "010-5555-6666"]
for number, phone in enumerate(phones):
    sheet.append(["김민준" if number else "<b>김</b>", 7001 + number, phone, date(1990 + number, 1, 5)])
sheet.row_dimensions[9].hidden = True
book.save(Path(__file__).with_suffix(".xlsx"))
