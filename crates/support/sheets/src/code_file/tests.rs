mod generated;

use super::*;

fn joined(file: &CodeFile) -> String {
    file.codes().collect::<Vec<_>>().join(" ")
}

/// The options that choose a column. An empty name chooses none.
fn choose(column: &str) -> CodeFileOptions {
    CodeFileOptions { column: (!column.is_empty()).then(|| column.into()), ..CodeFileOptions::default() }
}

fn unanswered(bytes: &[u8], options: &CodeFileOptions) -> Result<CodeFile, Unclear> {
    CodeFile::read(bytes, options, &Answers::default())
}

/// The codes, or the name and the number of rows of each open doubt.
fn answer(text: impl AsRef<[u8]>, column: &str, keep: &str, drop: &str) -> Result<String, String> {
    let file = CodeFile::read(text.as_ref(), &choose(column), &Answers::parse(keep, drop).unwrap());
    file.map(|file| joined(&file)).map_err(|unclear| {
        let doubts = unclear.doubts.iter().map(|doubt| format!("{}×{}", doubt.name, doubt.count));
        if unclear.doubts.is_empty() { unclear.reason.into() } else { Vec::from_iter(doubts).join(" ") }
    })
}

fn doubts(text: impl AsRef<[u8]>, column: &str) -> String {
    answer(text, column, "", "").unwrap_err()
}

fn read(text: impl AsRef<[u8]>) -> Result<String, String> {
    read_column(text, "")
}

fn read_column(text: impl AsRef<[u8]>, column: &str) -> Result<String, String> {
    let file = unanswered(text.as_ref(), &choose(column)).map_err(|why| why.to_string())?;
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
    ] {
        assert_eq!(read(&file).as_deref(), Ok(expected), "{}", String::from_utf8_lossy(&file));
    }

    let (korean, ..) = encoding_rs::EUC_KR.encode("쿠폰번호\nGIFT-0001\nGIFT-0002\n");
    assert_eq!(read(&korean), Ok(expected.replace(". Left", ". Assumed encoding: EUC-KR. Left")));
    assert_eq!(CustomerList::read(&korean, &choose("")).unwrap().encoding(), Some("EUC-KR"));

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
    assert_eq!(joined(&unanswered(b"A1,B1\nA2,B2\nA3,B3\n", &options).unwrap()), "B1 B2 B3");
}

#[test]
fn nothing_is_read_from_a_file_that_is_not_clear() {
    for (text, reason) in [
        ("", "no codes"),
        ("\n\r\n", "no codes"),
        ("P-3\nP 4\n", "line 2"),
        ("PIN\nA1B\nA2B\n", "--drop outer_row:1 or --keep outer_row:1"),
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
    assert_eq!(joined(&unanswered(&bytes, &options).unwrap()), "GIFT-A81K GIFT-B22X");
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

        for options in [choose("code"), CodeFileOptions { skip_lines: Some(1), ..choose("1") }] {
            let list = CustomerList::read(text.as_bytes(), &options).unwrap();
            let customers = list.customers(list.id_column(|_| false).unwrap());
            assert_eq!(Vec::from_iter(customers.map(|row| (row.line, row.id))), [(2, "A-1"), (3, "A-2")]);
        }
    }
}

#[test]
fn two_separators_in_most_lines_need_a_choice() {
    for (separator, name) in [("\t", "tab"), (";", "semicolon"), ("|", "pipe")] {
        let text = "1 A7KQ 12,500\n2 BP3Z 7,200\n3 C5WB 900\n".replace(' ', separator);
        let unclear = unanswered(text.as_bytes(), &choose("2")).unwrap_err();
        assert_eq!(unclear.reason, "separator");
        assert!(unclear.choices.len() == 2 && unclear.choices.contains(&name.to_owned()), "{unclear}");
        for chosen in [separator, name] {
            let options = CodeFileOptions { separator: Some(chosen.into()), ..choose("2") };
            assert_eq!(joined(&unanswered(text.as_bytes(), &options).unwrap()), "A7KQ BP3Z C5WB");
        }
    }
    assert_eq!(answer("A7KQ;\"12,500\"\nBP3Z;\"7,200\"\n", "1", "", "").unwrap(), "A7KQ BP3Z");
}

#[test]
fn an_undeclared_header_cannot_be_a_code_or_is_a_word_of_another_length() {
    for header in
        ["code", "Coupon_No", "쿠폰번호", "Summer sale 2027", "Partner\n2027년 여름\nPIN", "5,000 won"]
    {
        for codes in ["AB12CD34EF XYZW34AB56 CD78EF90GH", "GIFT-ABCDEF GIFT-GHJKLM GIFT-NPQRST"] {
            let text = format!("{header}\n{}\n", codes.replace(' ', "\n"));
            assert_eq!(answer(&text, "", "", "").as_deref(), Ok(codes), "{text}");
        }
    }
    assert_eq!(doubts("1.23457E+15\n1234567890123456\n", ""), "changed_by_excel×1");
    for first in ["AB12 CD34", "<b>AB12-CD34</b>", "AB12-CD34 (used)"] {
        assert_eq!(doubts(format!("{first}\nEF56-GH78\nJK90-LM12\n"), ""), "not_a_code×1", "{first}");
    }
    assert_eq!(doubts("WELCOME\nVIP20\nVIP100\nVIP15\n", ""), "shape:1×1 shape:3×1");
    assert_eq!(doubts("APPLE\nPEAR\n", ""), "shape:1×1 shape:2×1");
    assert_eq!(doubts("GIFT-ABCD\nGIFT-EFGH\n2027-12-31\n", ""), "shape:3×1");
    assert_eq!(doubts("Coupon_No\n", ""), "outer_row:1×1");
    assert_eq!(doubts("쿠폰번호\n", ""), "no_codes");
}

#[test]
fn each_further_shape_is_a_doubt_with_its_own_answer() {
    let text = "STARBUCKS5000\n2027-01-10\nAB12-CD34\nEF56-GH78\nJ9K0L-1M2\nN3P4-Q5R6\nS7T8U-9V0\nTOTAL\n";
    assert_eq!(doubts(text, ""), "shape:1×1 shape:2×1 shape:5×2 shape:8×1");
    assert_eq!(answer(text, "", "shape:5", "shape:1").unwrap_err(), "shape:2×1 shape:8×1");
    let codes = "AB12-CD34 EF56-GH78 J9K0L-1M2 N3P4-Q5R6 S7T8U-9V0";
    assert_eq!(answer(text, "", "shape:5", "shape").unwrap(), codes);
    assert_eq!(answer(text, "", "shape", "shape:3").unwrap_err(), "answer");

    let many = String::from_iter((1..60).map(|length| "7X".repeat(30)[..length].to_owned() + "Z\n"));
    assert!(doubts(&many, "").ends_with("shape:9×1 shape:10×50"));
    assert_eq!(answer(&many, "", "shape", "").unwrap().split(' ').count(), 59);
}

#[test]
fn an_answer_is_rejected_if_it_cannot_be_followed() {
    for (keep, drop, cause) in [
        ("shapes", "", "no doubt \"shapes\""),
        ("rounded:3", "", "no doubt"),
        ("not_a_code", "", "no codes to keep"),
        ("shape:2,rounded", "shape:2", "both kept and dropped"),
    ] {
        assert!(Answers::parse(keep, drop).unwrap_err().to_string().contains(cause), "{keep}");
    }
}

#[test]
fn a_header_or_a_total_with_the_shape_of_the_codes_is_a_doubt() {
    for (text, expected) in [
        ("CODE\nA1B2\nQWER\nC3D4\n", "outer_row:1×1"),
        ("code\nABCD\nEFGH\n", "outer_row:1×1"),
        ("Column1\n1234567\n7654321\n", "outer_row:1×1"),
        ("STARBUCKS5000\nGIFT\nCODE\nA1B2\nC3D4\n", "shape:1×1 outer_row:2×1 outer_row:3×1"),
        ("A1B2C\nD3E4F\nTOTAL\n", "outer_row:3×1"),
    ] {
        assert_eq!(doubts(text, ""), expected, "{text}");
    }
    let declared = CodeFileOptions { skip_lines: Some(0), ..choose("") };
    assert_eq!(joined(&unanswered(b"QWER\nA1B2\nC3D4\n", &declared).unwrap()), "QWER A1B2 C3D4");
}

#[test]
fn a_row_that_fills_other_columns_is_a_doubt() {
    let table = "no,code,used\n1,A-1,\n2,A-2,yes\n3,A-3,\n4,A-4,\n5,A-5,yes\n,A-6,\n";
    assert_eq!(doubts(table, "code"), "columns:3×2 columns:7×1");
    assert!(read_column(table, "code").unwrap_err().contains("It has: 2, A-2, yes."));
    assert_eq!(answer(table, "code", "columns:7", "columns:3").unwrap(), "A-1 A-3 A-4 A-6");
}

#[test]
fn an_answer_about_a_note_does_not_accept_damaged_codes() {
    let pins = String::from_iter((1..=4).map(|number| format!("{number},84{number}71205938{number}6410\n")));
    for (note, name) in
        [("Valid for 30 days,", "empty_cell"), (",see terms", "not_a_code"), ("Sum,X4", "shape:6")]
    {
        let table = format!("no,pin\n{pins}{note}\n");
        let mut expected = [format!("{name}×1"), "rounded×4".to_owned()];
        expected.sort_by_key(|doubt| doubt.starts_with("shape"));
        assert_eq!(doubts(&table, "pin"), expected.join(" "));
        assert_eq!(answer(&table, "pin", "", name).unwrap_err(), "rounded×4");
        assert_eq!(answer(&table, "pin", "rounded", name).unwrap().split(' ').count(), 4);
    }
}

#[test]
fn an_invalid_code_gets_its_cause() {
    for (text, cause) in
        [("A-1\nGRÜN-A1\n", "only A-Z"), ("핀\n123456789.0\n223456789.0\n", "decimal number")]
    {
        let error = read(text).unwrap_err();
        assert!(error.starts_with("line 2") && error.contains(cause), "{error}");
    }
}

#[test]
fn only_short_numbers_can_have_lost_zeros() {
    for text in ["0123\n45678\n", "A-1\nA-22\n7\n", "STARBUCKS5000\n1234\n5678\n"] {
        assert!(answer(text, "", "shape", "").is_ok(), "{text}");
    }
    let dated = "20270110\n1234\n5678\n";
    assert_eq!(answer(dated, "", "", "shape:1").unwrap(), "1234 5678");
    assert_eq!(answer("4400\n441\n5400\nSUM\n", "", "shape", "").unwrap_err(), "lost_zeros×1 outer_row:4×1");
}

#[test]
fn a_quoted_cell_keeps_its_separators() {
    let table = "name, code\n\"Kim,\nJ.\", A-1\n\"Lee, \"\"B\"\"\",\"A-2\"\nPark,=\"0012\"\n";
    assert_eq!(answer(table, "code", "shape", "").unwrap(), "A-1 A-2 0012");
}

/// `testdata/codes.py` has made the workbook.
#[test]
fn a_workbook_gives_what_its_cells_show_or_a_reason() {
    let bytes = include_bytes!("../../testdata/codes.xlsx");
    let sheet = |name: &str| {
        let column = if name == "쿠폰" { "쿠폰번호" } else { "" };
        let options = CodeFileOptions { sheet: Some(name.into()), ..choose(column) };
        let answers = Answers::parse("shape,columns,outer_row", "").unwrap();
        CodeFile::read(bytes, &options, &answers).map_or_else(|why| why.to_string(), |file| joined(&file))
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
        unanswered(table, &CodeFileOptions { column: Some(name.into()), ..CodeFileOptions::default() })
    };
    assert_eq!(joined(&column("2").unwrap()), "A-1 A-2 A-3");
    assert!(column("쿠폰").unwrap_err().to_string().starts_with("the columns 2 and 4 have the name"));
}

#[test]
fn codes_that_look_like_a_mistake_need_an_answer() {
    for (text, reason) in [
        ("PINS\nA-1\nA-2\nPINS\n", "shape:1"),
        ("EVENT-2026\ncode\nA-1\n", "line 2"),
        ("name,email\nkim,kim@a.kr\nlee,lee@a.kr\npark,park@a.kr", "line 1: name has another shape"),
        ("code,note\n12-34,\"\n5678,\"\n90-12,\n", "line 2: a quotation mark joins"),
        ("price,code,note\n900,A-1,\"\n4,500,A-2,\"\n900,A-3,\n", "A-2 is part of another cell"),
        ("price,code,note\n900,A-1,\"\nA-2,\"\n900,A-3,\n", "A-2 is part of another cell"),
        ("A-1\nNULL\n", "line 2: \"NULL\" looks like a header or a missing value"),
        ("code\n4400120001\n44001202\n5400120003\n", "line 3: 44001202 is shorter than the 10 characters"),
        ("0A81F2\n91234\n7C93D4\n", "leading zeros"),
        ("A-1\n-\n", "line 2: \"-\" looks like"),
        ("8801234567890120\n8801234567891230\n8801234567894560\n8801234567897890\n", "rounded"),
        ("이름,휴대폰\n김,010-1234-5678\n이,010-2345-6789\n", "phone numbers"),
        ("code,until\nA-100,12/31\nA-200,12/31\nA-3", "line 4: A-3 has another shape"),
    ] {
        let column = if text.starts_with("price") || text.starts_with("이름") { "2" } else { "1" };
        let error = read_column(text, column).unwrap_err();
        assert!(error.contains(reason), "{text:?}: {error}");
        answer(text, column, &Answers::names_to_keep_all(), "open_quote").unwrap();
    }
    assert_eq!(doubts("PIN\nA1B\nPIN\nA2B\n", "pin"), "placeholder×1");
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
            let file = unanswered(&text.as_bytes()[..end], &choose(column));
            let is_whole = |code| codes.contains(&code);
            assert!(file.iter().flat_map(CodeFile::codes).all(is_whole), "{:?}", &text[..end]);
        }
        assert!(read_column(text.trim_end(), column).unwrap().starts_with(&codes.join(" ")));
    }
}

#[test]
fn codes_need_no_digits_and_can_be_repeated() {
    assert_eq!(
        read("APPLE\nMELON\nAPPLE").as_deref(),
        Ok("APPLE MELON | 2 codes, from APPLE to MELON. Left out: repeated codes: 1 (line 3)")
    );
    assert_eq!(read("P-1").as_deref(), Ok("P-1 | one code: P-1"));
}

#[test]
fn another_spelling_of_a_code_is_a_duplicate_and_no_second_shape() {
    let text = "code\nAB-12\nCD-34\nab12\nab12\nCd-34\n";
    assert_eq!(doubts(text, ""), "duplicate×2");
    assert_eq!(answer(text, "", "", "duplicate").unwrap(), "AB-12 CD-34");
    assert_eq!(answer(text, "", "duplicate", "").unwrap(), "AB-12 CD-34 ab12 Cd-34");
}

#[test]
fn the_summary_names_the_dropped_rows() {
    let table = "code,amount\n004400120001,5000\n004400120002,5000\nSumme,10000\n합 계,10000\n";
    assert_eq!(doubts(table, "code"), "not_a_code×1 shape:4×1");
    let answers = Answers::parse("", "not_a_code,shape").unwrap();
    let file = CodeFile::read(table.as_bytes(), &choose("code"), &answers).unwrap();
    assert!(file.to_string().ends_with("dropped rows: 2 (line 4, line 5), line 1 (header)"), "{file}");
}

#[test]
fn codes_may_have_the_words_of_a_header() {
    assert!(
        read("GIFT-ABCD\nGIFT-EFGH\nGIFT-JKLM\n").unwrap().starts_with("GIFT-ABCD GIFT-EFGH GIFT-JKLM |")
    );
    assert!(read("pin\nGIFT-ABCD\nGIFT-EFGH\n").unwrap().starts_with("GIFT-ABCD GIFT-EFGH |"));
    assert!(read("A1B2\nQWER\nC3D4\n").unwrap().starts_with("A1B2 QWER C3D4 |"));
}

#[test]
fn a_row_without_a_code_is_left_out_once_that_is_confirmed() {
    let table = "No,code\n1,A-1\n2,A-2\n3,\n4,A-4\n5,A-5\n6,A-6\n7,A-7\n";
    assert!(read_column(table, "code").unwrap_err().starts_with("line 4: the row has no code"));
    let answers = Answers::parse("", "empty_cell").unwrap();
    let found = CodeFile::read(table.as_bytes(), &choose("code"), &answers).unwrap().to_string();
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
            let unclear = unanswered(&bytes, &options).unwrap_err();
            assert!(unclear.to_string().ends_with(&format!("--keep {reason}")), "{unclear}");
            assert_eq!((unclear.reason, unclear.place), (reason, Some((line, code.into()))));
            let file = CodeFile::read(&bytes, &options, &Answers::parse(reason, "").unwrap()).unwrap();
            assert_eq!(joined(&file), "A-1 A-2 A-3");
            assert!(file.to_string().contains(&format!("Hidden in the workbook: {count}")), "{file}");
        }
    }
    assert_eq!(
        answer(workbook("", ["", "", "hidden='1'", ""]), "code", "", "hidden_rows").unwrap(),
        "A-1 A-3"
    );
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
        (0..3 * SAMPLE_ROWS).map(|number| format!("김 {number},K{number:05}x,5000\r\n")).collect();
    let with_end = |end: &str| {
        let text = format!("이름,쿠폰,금액\r\n{rows}{end}");
        let answers = Answers::parse("", if end.contains("합계") { "empty_cell" } else { "" }).unwrap();
        CodeFile::read(&encoding_rs::EUC_KR.encode(&text).0, &choose("쿠폰"), &answers)
    };
    let file = with_end("이,K00007x,5000\r\n합계,,1\r\n").unwrap();
    assert_eq!((file.codes.len(), file.codes.last().unwrap().0), (3 * SAMPLE_ROWS, 3 * SAMPLE_ROWS + 1));
    assert_eq!(Vec::from_iter(file.left_out.iter().map(|row| row.reason)), ["header", "repeated", "empty"]);
    for (end, reason) in [
        ("이,K 1,5000\n", "not_a_code"),
        ("이,,5000\n", "empty_cell"),
        ("이,1.2E+15,5000\n", "changed_by_excel"),
        ("이,k00007x,5000\n", "duplicate"),
        ("이,L1,5000", "shape"),
        ("이,L00001x", "columns"),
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
        let file = unanswered(table.as_bytes(), &options);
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
        let unclear = unanswered(table.as_bytes(), &CodeFileOptions::default()).unwrap_err();
        assert_eq!((unclear.reason, unclear.choices.len()), ("column", 2), "{table:.40}");
    }
}

#[test]
fn empty_columns_need_no_choice() {
    assert!(read(",code,\n,A-1,\n,A-2,\n").unwrap().starts_with("A-1 A-2 |"));
}
