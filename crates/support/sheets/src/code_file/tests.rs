use super::*;

fn joined(file: &CodeFile) -> String {
    file.codes().collect::<Vec<_>>().join(" ")
}

/// The options that choose a column. An empty name chooses none.
fn choose(column: &str) -> CodeFileOptions {
    CodeFileOptions { column: (!column.is_empty()).then(|| column.into()), ..CodeFileOptions::default() }
}

fn read(text: impl AsRef<[u8]>) -> Result<String, String> {
    read_column(text, "")
}

fn read_column(text: impl AsRef<[u8]>, column: &str) -> Result<String, String> {
    let file = CodeFile::read(text.as_ref(), &choose(column)).map_err(|why| why.to_string())?;
    Ok(format!("{} | {file}", joined(&file)))
}

#[test]
fn a_list_may_have_a_header_and_any_encoding() {
    let expected = "GIFT-0001 GIFT-0002 | 2 codes, from GIFT-0001 to GIFT-0002. Left out: line 1 (header)";
    let text = "coupon_code\r\nGIFT-0001\r\n\r\nGIFT-0002\r\n";
    let utf16 = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();
    for file in [
        text.as_bytes().to_vec(),
        format!("\u{feff}{text}").into(),
        text.replace("\r\n", "\r").into(),
        text.replace("\r\n", "\n").into(),
        "\"coupon_code\"\n\"GIFT-0001\"\n\"GIFT-0002\" ".into(),
        [&[0xff, 0xfe], &utf16(u16::to_le_bytes)[..]].concat(),
        [&[0xfe, 0xff], &utf16(u16::to_be_bytes)[..]].concat(),
        // "쿠폰번호" in CP949.
        [&[0xc4, 0xed, 0xc6, 0xf9, 0xb9, 0xf8, 0xc8, 0xa3][..], b"\nGIFT-0001\nGIFT-0002\n"].concat(),
    ] {
        assert_eq!(read(&file).as_deref(), Ok(expected), "{}", String::from_utf8_lossy(&file));
    }

    let cut_off = [&[0xff, 0xfe], &utf16(u16::to_le_bytes)[..], b"\n"].concat();
    let cut_utf8 = "쿠폰\nGIFT-0001\n합계".as_bytes().split_last().unwrap().1.to_vec();
    for file in [utf16(u16::to_le_bytes), cut_off, cut_utf8, b"GIFT-0001\0\n".to_vec()] {
        assert!(read(&file).unwrap_err().contains("Save it as UTF-8"), "{file:?}");
    }
}

#[test]
fn a_space_before_a_quote_is_rejected_and_shifts_no_column() {
    let error = read_column("name,code\nkim, \"A1,B2\"\n", "code").unwrap_err();
    assert!(error.contains("line 2") && error.contains("follows a space"), "{error}");
    assert!(read_column("name,code\n\" \"\"kim\"\"\",A1\n", "code").unwrap().starts_with("A1 |"));
}

#[test]
fn the_title_that_names_the_column_ends_the_header() {
    assert!(read_column("no,word\n1,apple\n2,melon\n", "word").unwrap().starts_with("apple melon |"));
    assert!(read_column("no,code\n1,품절\n2,A2\n3,A3\n", "code").unwrap_err().contains("line 2"));
}

#[test]
fn a_table_gives_the_chosen_column() {
    let table = "여름 이벤트 쿠폰,,\n번호,쿠폰코드,유효기간\n1,A1-x,2026-12-31\n2,B2-y,2026-12-31\n3,C3-z,2026-12-31\n";
    let expected = "A1-x B2-y C3-z | 3 codes, from A1-x to C3-z, in the column 쿠폰코드. Left out: lines 1 to 2 (header)";
    for separator in [",", ";", "\t"] {
        let table = table.replace(',', separator);
        assert!(read(&table).unwrap_err().contains("1 (번호), 2 (쿠폰코드), 3 (유효기간)"));
        assert_eq!(read_column(&table, "쿠폰코드").as_deref(), Ok(expected));
    }
    let options = CodeFileOptions { column: Some("2".into()), ..CodeFileOptions::default() };
    assert_eq!(joined(&CodeFile::read(b"A1,B1\nA2,B2\nA3,B3\n", &options).unwrap()), "B1 B2 B3");
}

#[test]
fn nothing_is_read_from_a_file_that_is_not_clear() {
    for (text, reason) in [
        ("", "no codes"),
        ("\n\r\n", "no codes"),
        ("P-3\nP 4\n", "line 2"),
        ("SUMMER\nA-1\nA-2\n", "--skip-lines 0 or --skip-lines 1"),
        ("주문번호,PIN\nO-17,1.23457E+15\nO-41,1.23457E+15\n", "--column"),
        ("code,name\n\nA-1,\"kim\nA-2,lee\n", "line 3: a quotation mark is never closed"),
        ("A-1\r\r\rA 2\r", "line 4"),
        (r#"{"codes":["A-1","A-2","A-3"]}"#, "is JSON"),
        (" [\n\"A-1\",\n\"A-2\"]\n", "is JSON"),
        ("\u{89}PNG\r\n\u{1a}\n\0\0\0\rIHDR\0\0\u{1},\0\0\u{1},", "neither an Excel workbook nor"),
        ("code\n1.23457E+15\n1.23458E+15\n", "a spreadsheet has shortened"),
    ] {
        let error = read(text).unwrap_err();
        assert!(error.contains(reason), "{text:?}: {error}");
    }
}

#[test]
fn a_column_is_found_by_its_korean_name_in_cp949() {
    let (bytes, ..) =
        encoding_rs::EUC_KR.encode("주문번호,똠얌 쿠폰\r\nORD-7731,GIFT-A81K\r\nORD-1902,GIFT-B22X\r\n");
    let options = CodeFileOptions { column: Some("똠얌 쿠폰".into()), ..CodeFileOptions::default() };
    assert_eq!(joined(&CodeFile::read(&bytes, &options).unwrap()), "GIFT-A81K GIFT-B22X");
}

/// The cells of a list of customers.
fn cells(bytes: &[u8]) -> Vec<String> {
    let list = CustomerList::read(bytes, &CodeFileOptions::default()).unwrap();
    list.first_rows().flat_map(|(_, cells)| cells).collect()
}

#[test]
fn a_short_list_keeps_its_letters_in_the_encoding_of_its_excel() {
    let korean =
        ["김", "이", "박", "똠", "홍길동", "金", "㈜다", "№"].map(|name| (encoding_rs::EUC_KR, name));
    let western =
        ["Müller", "René", "Schäfer", "König", "Muñoz", "François", "Weiß", "Søren", "João", "Müller 5 €"];
    for (encoding, name) in korean.into_iter().chain(western.map(|name| (encoding_rs::WINDOWS_1252, name))) {
        let text = format!("id;name\r\n7001;{name}\r\n");
        assert_eq!(cells(&encoding.encode(&text).0), ["id", "name", "7001", name]);
    }
}

#[test]
fn a_declared_separator_is_no_line_of_the_file() {
    let table = "code;price, in €\r\nA-1;1,50\r\nA-2;2,50\r\n";
    let expected = "A-1 A-2 | 2 codes, from A-1 to A-2, in the column code. Left out: line 1 (header)";
    for first in ["sep=;", "\u{feff}sep=;", "\"sep=;\"", "SEP=;"] {
        let text = format!("{first}\r\n{table}");
        assert_eq!(read_column(&text, "1").as_deref(), Ok(expected), "{first}");

        for skip_lines in [None, Some(1)] {
            let options = CodeFileOptions { skip_lines, ..choose("1") };
            let list = CustomerList::read(text.as_bytes(), &options).unwrap();
            let customers = list.customers(list.id_column(|_| false).unwrap());
            assert_eq!(Vec::from_iter(customers.map(|row| (row.line, row.id))), [(2, "A-1"), (3, "A-2")]);
        }
    }
}

#[test]
fn the_header_of_pandas_is_neither_a_code_nor_a_customer() {
    for table in [",0\n0,A-1\n1,A-2\n", ",0,1\n0,A-1,x\n1,A-2,y\n", "0,1\nx,A-1\ny,A-2\n"] {
        assert!(read_column(table, "2").unwrap().starts_with("A-1 A-2 |"), "{table}");
        let list = CustomerList::read(table.as_bytes(), &choose("2")).unwrap();
        let customers = list.customers(list.id_column(|_| false).unwrap());
        assert_eq!(Vec::from_iter(customers.map(|row| row.id)), ["A-1", "A-2"]);
    }
    assert!(read("0\nA-1\nA-2\n").unwrap_err().contains("--skip-lines 0 or --skip-lines 1"));
}

#[test]
fn a_first_line_that_is_shorter_than_the_codes_needs_a_declaration() {
    for codes in ["AB12CD34EF\nXYZW34AB56\n", "8801234567893\n8801234567916\n"] {
        for header in ["PIN1", "EAN13", "Code1", "CODE_2027", "Code01", "여름 행사\nPIN1"] {
            let text = format!("{header}\n{codes}");
            let unclear = CodeFile::read(text.as_bytes(), &choose("")).unwrap_err();
            assert_eq!(unclear.reason, "header", "{text}");
            let options = CodeFileOptions { skip_lines: Some(header.lines().count()), ..choose("") };
            assert!(CodeFile::read(text.as_bytes(), &options).unwrap().codes().eq(codes.lines()));
        }
    }
    for text in ["PIN9\nPIN10\nPIN11\n", "WELCOME10\nVIP20\nVIP15\n", "code\nVIP1\nAB12CD\nXY34ZW\n"] {
        assert!(read(text).is_ok(), "{text}");
    }
}

#[test]
fn an_invalid_code_is_blamed_on_a_header_only_in_the_first_row() {
    for (text, cause) in [("A-1\nGRÜN-A1\n", "only A-Z"), ("123456789.0\n223456789.0\n", "decimal number")] {
        let error = read(text).unwrap_err();
        assert!(error.contains(cause) && !error.contains("--skip-lines"), "{error}");
    }
    assert!(read("Summer 2027\nA-1\n").unwrap_err().ends_with("--skip-lines 1"));
}

#[test]
fn codes_of_several_lengths_pass_unless_only_numbers_are_short() {
    for text in ["0123\n45678\n", "A-1\nA-22\n7\n", "1234\n5678\n"] {
        assert!(read(text).is_ok(), "{text}");
    }
}

#[test]
fn a_quoted_cell_keeps_its_separators() {
    let table = "name, code\n\"Kim,\nJ.\", A-1\n\"Lee, \"\"B\"\"\",\"A-2\"\nPark,=\"0012\"\n";
    assert!(read_column(table, "code").unwrap().starts_with("A-1 A-2 0012 |"));
}

/// `testdata/codes.py` has made the workbook.
#[test]
fn a_workbook_gives_what_its_cells_show_or_a_reason() {
    let bytes = include_bytes!("../../testdata/codes.xlsx");
    let sheet = |name: &str| {
        let column = if name == "쿠폰" { "쿠폰번호" } else { "" };
        let options = CodeFileOptions { sheet: Some(name.into()), ..choose(column) };
        CodeFile::read(bytes, &options).map_or_else(|why| why.to_string(), |file| joined(&file))
    };
    assert_eq!(sheet("쿠폰"), "GIFT-A81K 000123 GIFT-C93M");
    assert_eq!(sheet("numbers"), "881234567890 770987654321");
    assert!(sheet("long").starts_with("line 2: a spreadsheet has shortened the code to 1.23457E+15"));
    assert!(sheet("padded").starts_with("line 2: the cell has 123, but shows it in the format 000000"));
    assert!(sheet("dates").starts_with("line 3: \"(a date)\" is not a code"));
    assert!(sheet("formulas").starts_with("line 3: \"(a formula without a result)\""));
    assert!(sheet("prefix").contains("shows it in the format \"GS-\"@"));
    assert!(sheet("scientific").contains("the cell has 12300000"));
    assert!(sheet("far").contains("more than 256 columns"));
    assert!(sheet("other").contains("Its sheets are: 쿠폰, numbers"));
    assert_eq!(
        read(bytes).unwrap_err(),
        "it is not clear which sheet to read: 쿠폰, numbers. Choose it with --sheet"
    );
    assert!(read(&bytes[..bytes.len() / 2]).unwrap_err().contains("damaged"));
    assert!(read(b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1").unwrap_err().contains("password"));
}

#[test]
fn a_number_selects_a_column_although_a_cell_has_it_too() {
    let table = "No,쿠폰,No,쿠폰\n1,A-1,4,B-1\n2,A-2,5,B-2\n3,A-3,6,B-3\n".as_bytes();
    let column = |name: &str| {
        CodeFile::read(table, &CodeFileOptions { column: Some(name.into()), ..CodeFileOptions::default() })
    };
    assert_eq!(joined(&column("2").unwrap()), "A-1 A-2 A-3");
    assert!(column("쿠폰").unwrap_err().to_string().starts_with("the columns 2 and 4 have the name"));
}

#[test]
fn codes_that_look_like_a_mistake_need_a_confirmation() {
    for (text, reason) in [
        ("PIN\nA-1\nPIN\nA-2\n", "line 3: \"PIN\" looks like a header"),
        ("EVENT-2026\ncode\nA-1\n", "line 2"),
        ("name,email\nkim,kim@a.kr\nlee,lee@a.kr\npark,park@a.kr", "line 1: \"name\" looks like a header"),
        ("code,note\n12-34,\"\n5678,\"\n90-12,\n", "line 2: a quotation mark joins"),
        ("price,code,note\n900,A-1,\"\n4,500,A-2,\"\n900,A-3,\n", "A-2 is part of another cell"),
        ("price,code,note\n900,A-1,\"\nA-2,\"\n900,A-3,\n", "A-2 is part of another cell"),
        ("A-1\nNULL\n", "line 2"),
        ("code\n4400120001\n44001202\n5400120003\n", "line 3: 44001202 is shorter than the 10 characters"),
        ("0A81F2\n91234\n7C93D4\n", "leading zeros (1 of 3 codes)"),
        ("A-1\n-\n", "line 2"),
        ("8801234567890120\n8801234567891230\n8801234567894560\n8801234567897890\n", "rounded"),
        ("이름,휴대폰\n김,010-1234-5678\n이,010-2345-6789\n", "phone numbers"),
        ("code,until\nA-100,12/31\nA-200,12/31\nA-3", "line 4: the file ends in the middle"),
    ] {
        let column = if text.starts_with("price") || text.starts_with("이름") { "2" } else { "1" };
        let error = read_column(text, column).unwrap_err();
        assert!(error.contains(reason) && error.ends_with("--as-is"), "{text:?}: {error}");
        CodeFile::read(text.as_bytes(), &CodeFileOptions { as_is: true, ..choose(column) }).unwrap();
    }
    assert!(read_column("code,note\nA-1,x y\nA-2,x y\nA-3\n", "code").is_ok());
    assert!(read(b"\xff\xfeA\x001\x002").unwrap_err().contains("a whole text"));
}

#[test]
fn a_file_that_is_cut_anywhere_gives_no_part_of_a_code() {
    let codes = ["7A81-K2", "3B22-X9", "5C93-M4", "1D47-P6", "9E05-R3", "2F68-T1"];
    for (header, row) in [("", "#\n"), ("note,code\r\n", "a b,#\r\n"), ("code;note\n", "\"#\";a b\n")] {
        let column = if header.is_empty() { "" } else { "code" };
        let rows = codes.map(|code| row.replace('#', code));
        let text = format!("{header}{}", rows.concat());
        for end in text.len() - 2 * rows[0].len()..text.len() {
            let file = CodeFile::read(&text.as_bytes()[..end], &choose(column));
            let is_whole = |code| codes.contains(&code);
            assert!(file.iter().flat_map(CodeFile::codes).all(is_whole), "{:?}", &text[..end]);
        }
        assert!(read_column(text.trim_end(), column).unwrap().starts_with(&codes.join(" ")));
    }
    assert!(read("A-100\nA-20\nA-300\nA-400\nA-5").is_ok());
    assert!(read("A-100\nA-200\nA-300\nA-400\nA-5\n").is_ok());
}

#[test]
fn codes_need_no_digits_and_can_be_repeated() {
    assert_eq!(
        read("APPLE\nPEAR\nAPPLE").as_deref(),
        Ok("APPLE PEAR | 2 codes, from APPLE to PEAR. Left out: repeated codes: 1 (line 3)")
    );
    assert_eq!(read("P-1").as_deref(), Ok("P-1 | one code: P-1"));
}

#[test]
fn totals_and_titles_become_no_codes() {
    let rows = "004400120001,5000\n004400120002,5000\n004400120003,5000\n";
    for (text, left_out) in [
        (format!("code,amount\n{rows}Total,15000\n"), "line 1 (header), rows of totals: 1"),
        (format!("쿠폰,금액\n{rows}합 계,15000\n"), "line 1 (header), rows of totals: 1"),
        (format!("쿠폰,금액\n{rows}합계,총 3건\n"), "line 1 (header), rows of totals: 1"),
        (
            format!("금액,쿠폰\n{}합계,총 3건\n", rows.replace(",5000", "").replace("0044", "5000,0044")),
            "totals: 1",
        ),
        (format!("Partner,Value\ncode,amount\n{rows}"), "lines 1 to 2 (header)"),
        (format!("PIN\n{}", rows.replace(",5000", "")), "line 1 (header)"),
        (
            format!("No,PIN\n1,{}합계,3\n", rows.replace(",5000\n0", "\n2,0").replace(",5000", "")),
            "line 1 (header), rows of totals: 1",
        ),
    ] {
        let column = if text.contains(",0044") { "2" } else { "1" };
        let found = read_column(&text, column).unwrap();
        assert!(found.starts_with("004400120001 004400120002 004400120003 |"), "{found}");
        assert!(found.ends_with(left_out), "{found}");
    }
    let unclear = CodeFile::read(format!("code,amount\n{rows}Summe,15000\n").as_bytes(), &choose("code"));
    assert_eq!(unclear.map_err(|why| (why.reason, why.place)), Err(("word", Some((5, "Summe".into())))));
}

#[test]
fn codes_may_have_the_words_of_a_header() {
    assert!(
        read("GIFT-ABCD\nGIFT-EFGH\nGIFT-JKLM\n").unwrap().starts_with("GIFT-ABCD GIFT-EFGH GIFT-JKLM |")
    );
    assert!(read("pin\nGIFT-ABCD\nGIFT-EFGH\n").unwrap().starts_with("GIFT-ABCD GIFT-EFGH |"));
    assert!(read("GIFT-ABCD").unwrap().starts_with("GIFT-ABCD |"));
    assert_eq!(read("Coupon_No\n").unwrap_err(), "the file has no codes");
    assert!(read("A1B2\nQWER\nC3D4\n").unwrap().starts_with("A1B2 QWER C3D4 |"));
}

#[test]
fn a_row_without_a_code_is_left_out_once_that_is_confirmed() {
    let table = "No,code\n1,A-1\n2,A-2\n3,\n4,A-4\n5,A-5\n6,A-6\n7,A-7\n";
    assert!(read_column(table, "code").unwrap_err().starts_with("line 4: the row has no code"));
    let options = CodeFileOptions { as_is: true, ..choose("code") };
    let found = CodeFile::read(table.as_bytes(), &options).unwrap().to_string();
    assert!(found.starts_with("6 codes") && found.contains("rows without a code: 1"), "{found}");
}

/// A workbook whose second sheet has a header and three codes in column B. The arguments are attributes of
/// columns and rows.
fn workbook(columns: &str, rows: [&str; 4]) -> Vec<u8> {
    use std::io::Write;
    const TYPES: &str = "http://schemas.openxmlformats.org/officeDocument/2006/relationships";
    let cell =
        |place: String, text: &str| format!(r#"<c r="{place}" t="inlineStr"><is><t>{text}</t></is></c>"#);
    let mut data = String::new();
    for ((line, attributes), code) in (1..).zip(rows).zip(["code", "A-1", "A-2", "A-3"]) {
        let cells = cell(format!("A{line}"), "a note") + &cell(format!("B{line}"), code);
        data += &format!("<row {attributes}>{cells}</row>");
    }
    let link = |id: &str, kind: &str, to: &str| {
        format!(r#"<Relationship Id="{id}" Type="{TYPES}/{kind}" Target="{to}"/>"#)
    };
    let sheets = r#"<sheet name="empty" sheetId="1" r:id="a"/><sheet name="R&amp;D" sheetId="2" r:id="b"/>"#;
    let links = link("a", "worksheet", "worksheets/sheet2.xml")
        + &link("b", "worksheet", "/xl/worksheets/sheet1.xml");
    let parts = [
        (
            "_rels/.rels",
            format!("<Relationships>{}</Relationships>", link("a", "officeDocument", "xl/workbook.xml")),
        ),
        ("xl/workbook.xml", format!(r#"<workbook xmlns:r="{TYPES}"><sheets>{sheets}</sheets></workbook>"#)),
        ("xl/_rels/workbook.xml.rels", format!("<Relationships>{links}</Relationships>")),
        (
            "xl/worksheets/sheet1.xml",
            format!("<worksheet><cols><col {columns}/></cols><sheetData>{data}</sheetData></worksheet>"),
        ),
        (
            "xl/worksheets/sheet2.xml",
            r#"<worksheet><sheetData><row r="2" hidden="1"/></sheetData></worksheet>"#.into(),
        ),
    ];
    let mut zip = zip::ZipWriter::new(std::io::Cursor::new(Vec::new()));
    for (path, xml) in parts {
        zip.start_file(path, zip::write::SimpleFileOptions::default()).unwrap();
        zip.write_all(xml.as_bytes()).unwrap();
    }
    zip.finish().unwrap().into_inner()
}

#[test]
fn hidden_codes_need_a_confirmation() {
    let rows = [r#"r="3" hidden="1""#, r#"hidden="true""#, r#"ht="0" customHeight="1""#, "ht='0.75'"];
    let columns = [
        r#"min="2" max="2" hidden="1""#,
        r#"min="1" max="16384" hidden="true""#,
        r#"min="2" max="2" width="0""#,
    ];
    let rows = rows.map(|row| (workbook("", ["", "", row, ""]), "hidden_rows", (3, "A-2"), 1));
    let columns = columns.map(|column| (workbook(column, [""; 4]), "hidden_column", (2, "A-1"), 3));
    for (bytes, reason, (line, code), count) in rows.into_iter().chain(columns) {
        for sheet in [None, Some("r&d".to_owned())] {
            let options = CodeFileOptions { sheet, ..choose("code") };
            let unclear = CodeFile::read(&bytes, &options).unwrap_err();
            assert!(unclear.to_string().ends_with("--as-is"), "{unclear}");
            assert_eq!((unclear.reason, unclear.place), (reason, Some((line, code.into()))));
            let file = CodeFile::read(&bytes, &CodeFileOptions { as_is: true, ..options }).unwrap();
            assert_eq!(joined(&file), "A-1 A-2 A-3");
            assert!(file.to_string().contains(&format!("Hidden in the workbook: {count}")), "{file}");
        }
    }
}

#[test]
fn hidden_cells_without_a_code_are_no_doubt() {
    let bytes = workbook(
        r#"min="1" max="1" hidden="1""#,
        [r#"hidden="1""#, r#"hidden="0""#, r#"ht="15""#, r#"hidden="false""#],
    );
    assert!(read_column(bytes, "code").unwrap().starts_with("A-1 A-2 A-3 |"));
}

#[test]
fn the_checks_see_every_row_of_a_long_file() {
    let rows: String =
        (0..3 * SAMPLE_ROWS).map(|number| format!("김 {number},K{number}x,5000\r\n")).collect();
    let with_end = |end: &str| {
        let text = format!("이름,쿠폰,금액\r\n{rows}{end}");
        CodeFile::read(&encoding_rs::EUC_KR.encode(&text).0, &choose("쿠폰"))
    };
    let file = with_end("이,K7x,5000\r\n합계,,1\r\n").unwrap();
    assert_eq!((file.codes.len(), file.codes.last().unwrap().0), (3 * SAMPLE_ROWS, 3 * SAMPLE_ROWS + 1));
    assert_eq!(Vec::from_iter(file.left_out.iter().map(|row| row.reason)), ["header", "repeated", "total"]);
    for (end, reason) in [
        ("이,K 1,5000\n", "not_a_code"),
        ("이,,5000\n", "empty_cell"),
        ("이,1.2E+15,5000\n", "changed_by_excel"),
        ("이,NULL,5000\n", "word"),
        ("이,L1", "cut_off"),
        ("\"이,L1,5000\n박,L2,5000\n", "open_quote"),
    ] {
        let refusal = with_end(end).unwrap_err();
        assert_eq!((refusal.reason, refusal.place.unwrap().0), (reason, 3 * SAMPLE_ROWS + 2));
    }
}

/// Tables with five rows, and with one or two stray quotation marks at the edges of any cells.
fn tables_with_stray_quotes() -> Vec<String> {
    let mut tables = Vec::new();
    for row in ["#,_\n", "_,#\n", "_;#;_\r\n", "#\t_\t_\n", "#,\n", "\"#\",\"_\"\n", "\"a, b\",\"#\",\"_\"\n"]
    {
        let rows: String = (1..=5).map(|number| row.replace('#', &number.to_string())).collect();
        let table = row.replace('#', "code") + &rows;
        let is_edge = |at: &usize| table[..*at].ends_with([',', ';', '\t', '\n', '_', '1', '2', '3']);
        let places = Vec::from_iter((0..table.len()).filter(is_edge));
        for (first, second) in
            places.iter().flat_map(|a| places.iter().map(move |b| (*a, *b))).filter(|(a, b)| a <= b)
        {
            let marks = if first == second { "\"".into() } else { format!("\"{}\"", &table[first..second]) };
            let text = [&table[..first], &marks, &table[second..]]
                .concat()
                .replace('_', &"a note ".repeat(1 + first % 2 * 40));
            tables.push((1..=5).fold(text, |text, n| text.replace(&n.to_string(), &format!("GIFT-{n}x"))));
        }
    }
    tables
}

#[test]
fn no_stray_quotation_marks_drop_a_row_silently() {
    let options = CodeFileOptions { column: Some("code".into()), ..CodeFileOptions::default() };
    for table in tables_with_stray_quotes() {
        let file = CodeFile::read(table.as_bytes(), &options);
        // Each of the six lines gives a code, or is listed as left out.
        assert!(file.ok().is_none_or(|file| file.codes.len() + file.left_out.len() == 6), "{table}");
    }
    for note in [
        "Terms\n5,000 won off",
        "until\n2026-12-31",
        "call\n010-1234-5678, Kim",
        "Dear\ncustomer, hello",
        "Use\nGIFT-1x, today",
    ] {
        let table = format!("code,note\nGIFT-1x,\"{note}\"\nGIFT-2x,a note\n");
        assert!(read_column(table, "code").is_ok(), "{note}");
    }
}

#[test]
fn the_user_chooses_among_several_columns_whatever_they_hold() {
    let long_list: String = (0..SAMPLE_ROWS).map(|number| format!("A-{number},\n")).collect();
    for table in [
        "번호,교환권\n1,V7K2\n2,V9Q4\n4,V3M8\n",
        "#,Link\n1,https://gift.example/a\n3,https://gift.example/b\n",
        "coupon_no,picture\n2030001,\n2030417,\n",
        "order,voucher\n2030001,SAME-1\n2030417,SAME-1\n",
        "code,\nA-1,B-1\nA-2,\n",
        &format!("{long_list}A-last,B-1\n"),
    ] {
        let unclear = CodeFile::read(table.as_bytes(), &CodeFileOptions::default()).unwrap_err();
        assert_eq!((unclear.reason, unclear.choices.len()), ("column", 2), "{table:.40}");
    }
}

#[test]
fn empty_columns_need_no_choice() {
    assert!(read(",code,\n,A-1,\n,A-2,\n").unwrap().starts_with("A-1 A-2 |"));
}
