//! Reads the codes in a partner's file: a text with one code on each line, a table as text, or an Excel workbook.
//!
//! The result is a list of codes and a description of what was understood, or the reason why this is not clear.

mod row;
mod suspicion;
mod text;
mod workbook;

use std::{collections::HashSet, fmt};

use dibs_model::limits;

use self::row::Row;

/// Words in the names of columns with codes, without capitals and signs.
const CODE_WORDS: [&str; 14] = [
    "code",
    "coupon",
    "voucher",
    "serial",
    "pin",
    "gift",
    "key",
    "쿠폰",
    "코드",
    "번호",
    "시리얼",
    "핀",
    "일련번호",
    "난수",
];

/// Most lines before the first code.
const MAX_HEADER: usize = 5;

/// Codes of a file.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct CodeFile {
    pub(crate) codes: Vec<String>,
    /// Name or number of the column, if there are several.
    column: Option<String>,
    /// Lines before the first code.
    header: Option<String>,
    repeated: usize,
}

/// What the user says about the file.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct CodeFileOptions {
    /// Column with the codes, if the file is a table: its name, or its number from 1 [default: found by its content]
    #[arg(long, value_name = "NAME|N")]
    column: Option<String>,

    /// Number of lines before the first code [default: found by their content]
    #[arg(long, value_name = "N")]
    skip_lines: Option<usize>,

    /// Sheet with the codes, if the file is an Excel workbook [default: the only one that is not empty]
    #[arg(long, value_name = "NAME")]
    sheet: Option<String>,

    /// Also take codes that look like a mistake, such as NULL or rounded numbers
    #[arg(long)]
    as_is: bool,
}

impl CodeFile {
    /// Finds the codes.
    ///
    /// # Errors
    ///
    /// If it is not clear what the codes are. The text names the line and the next step.
    pub(crate) fn read(bytes: &[u8], options: &CodeFileOptions) -> Result<CodeFile, String> {
        let mut rows = match options.sheet.as_deref() {
            sheet if workbook::is_workbook(bytes) => workbook::rows(bytes, sheet)?,
            Some(_) => {
                return Err("the file is no Excel workbook, so it has no sheets. Leave out --sheet".into());
            }
            None => text::rows(bytes)?,
        };
        if rows.is_empty() {
            return Err("the file has no codes".into());
        }
        let width = rows.iter().map(|row| row.cells.len()).max().unwrap_or(1);
        let column = match &options.column {
            Some(name) => find_column(&rows, name, width)?,
            None if width == 1 => 0,
            None => guess_column(&rows, width)?,
        };
        let skipped = match options.skip_lines {
            Some(lines) => rows.iter().take_while(|row| row.line <= lines).count(),
            None => header_rows(&rows, column)?,
        };
        let header: Vec<Row> = rows.drain(..skipped).collect();
        let (mut codes, mut seen, mut repeated) = (Vec::new(), HashSet::new(), 0);
        for row in &rows {
            let code = row.cells.get(column).map(String::as_str).unwrap_or_default();
            if let Some(why) = row.doubt(column) {
                return Err(format!("line {}: {why}", row.line));
            }
            if !is_code(code) {
                return Err(not_a_code(row.line, code));
            }
            if seen.insert(code) { codes.push(code.to_owned()) } else { repeated += 1 }
        }
        if let Some(why) =
            suspicion::find(&header, &rows, column).filter(|_| !options.as_is && !rows.is_empty())
        {
            return Err(format!("{why}, or confirm the codes with --as-is"));
        }
        if options.column.is_none() && width > 1 && is_name_unclear(&header, &rows, column) {
            return Err(unclear_column(&rows, width));
        }
        if codes.is_empty() {
            return Err("the file has no codes".into());
        }
        let cell = |row: &Row| row.cells.get(column).cloned().filter(|cell| !cell.is_empty());
        let name = header.last().and_then(cell).unwrap_or_else(|| (column + 1).to_string());
        Ok(CodeFile {
            codes,
            column: (width > 1).then_some(name),
            header: header.last().map(|row| match row.line {
                1 => "line 1".to_owned(),
                last => format!("lines 1 to {last}"),
            }),
            repeated,
        })
    }
}

impl fmt::Display for CodeFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [first, .., last] = &self.codes[..] else { return write!(f, "one code: {}", self.codes[0]) };
        write!(f, "{} codes, from {first} to {last}", self.codes.len())?;
        if let Some(column) = &self.column {
            write!(f, ", in the column {column}")?;
        }
        let header = self.header.as_ref().map(|header| format!("{header} (header)"));
        let repeated = (self.repeated > 0).then(|| format!("repeated codes: {}", self.repeated));
        let left_out: Vec<String> = header.into_iter().chain(repeated).collect();
        if left_out.is_empty() { Ok(()) } else { write!(f, ". Left out: {}", left_out.join(", ")) }
    }
}

fn is_code(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
    (1..=limits::CODE_BYTES).contains(&text.len()) && text.bytes().all(is_allowed)
}

/// Whether a cell is the name of a column with codes.
fn names_codes(cell: &str) -> bool {
    let cell = cell.to_lowercase();
    // A code has digits, and a name hardly any.
    !cell.bytes().any(|byte| byte.is_ascii_digit()) && CODE_WORDS.iter().any(|word| cell.contains(word))
}

/// Finds a column by its name or number.
fn find_column(rows: &[Row], name: &str, width: usize) -> Result<usize, String> {
    // The number comes first, because a column that counts the rows has it as a text.
    if let Some(number) = name.trim().parse::<usize>().ok().filter(|number| (1..=width).contains(number)) {
        return Ok(number - 1);
    }
    let named = |row: &Row| -> Vec<usize> {
        (0..row.cells.len()).filter(|i| row.cells[*i].to_lowercase() == name.trim().to_lowercase()).collect()
    };
    match rows.iter().take(10).map(named).find(|columns| !columns.is_empty()).as_deref() {
        Some([column]) => Ok(*column),
        Some(columns) => {
            let numbers: Vec<String> = columns.iter().map(|column| (column + 1).to_string()).collect();
            Err(format!(
                "the columns {} have the name {name}. Import each by its number",
                numbers.join(" and ")
            ))
        }
        None => Err(format!(
            "the file has no column {name}. Give its name, or its number from 1. The first line is: {}",
            rows[0].cells.join(", ")
        )),
    }
}

/// Finds the column whose name means codes, or the only one with different codes.
fn guess_column(rows: &[Row], width: usize) -> Result<usize, String> {
    let possible: Vec<usize> = (0..width).filter(|column| can_have_codes(rows, *column)).collect();
    let is_named = |column: &usize| {
        rows.iter().take(MAX_HEADER).any(|row| row.cells.get(*column).is_some_and(|cell| names_codes(cell)))
    };
    let named: Vec<usize> = possible.iter().copied().filter(is_named).collect();
    match (&named[..], &possible[..]) {
        ([column], _) | ([], [column]) => Ok(*column),
        _ => Err(unclear_column(rows, width)),
    }
}

fn unclear_column(rows: &[Row], width: usize) -> String {
    let is_full = |row: &&Row| row.cells.len() == width && row.cells.iter().all(|cell| !cell.is_empty());
    let names = rows.iter().find(is_full).unwrap_or(&rows[0]).cells.join(", ");
    format!(
        "it is not clear which column has the codes: {names}. Choose it with --column and its name or number"
    )
}

/// Whether the column or its right neighbour has values without a name, as the parts of a code under a merged cell do.
fn is_name_unclear(header: &[Row], rows: &[Row], column: usize) -> bool {
    let has = |row: &Row, column: usize| row.cells.get(column).is_some_and(|cell| !cell.is_empty());
    let is_unnamed =
        |column| !header.iter().any(|row| has(row, column)) && rows.iter().all(|row| has(row, column));
    !header.is_empty() && !rows.is_empty() && (is_unnamed(column) || is_unnamed(column + 1))
}

/// Whether most rows after the header have a code in this column, most of them differ, and they do not just count the rows.
fn can_have_codes(rows: &[Row], column: usize) -> bool {
    let rows = &rows[MAX_HEADER.min(rows.len() / 2)..];
    // Otherwise a column with damaged codes would lose against one with order numbers.
    if rows.iter().any(|row| row.doubt(column).is_some()) {
        return true;
    }
    let codes: Vec<&str> = rows
        .iter()
        .filter_map(|row| row.cells.get(column))
        .map(String::as_str)
        .filter(|cell| is_code(cell))
        .collect();
    let different: HashSet<&str> = codes.iter().copied().collect();
    let number = |code: &str| code.parse::<u64>().ok();
    let counts = codes.len() > 1
        && codes.windows(2).all(|two| number(two[0]).is_some_and(|first| number(two[1]) == Some(first + 1)));
    codes.len() * 10 >= rows.len() * 8 && different.len() * 10 >= codes.len() * 8 && !counts
}

/// The number of rows before the first code: a title, and the names of the columns.
fn header_rows(rows: &[Row], column: usize) -> Result<usize, String> {
    let cell = |row: &Row| row.cells.get(column).cloned().unwrap_or_default();
    let has_digit = |text: &str| text.bytes().any(|byte| byte.is_ascii_digit());
    let mut header = 0;
    while let Some(row) = rows.get(header).filter(|_| header < MAX_HEADER) {
        let text = cell(row);
        // Otherwise it is a code, or one with a typing error.
        let is_header = names_codes(&text) || (!is_code(&text) && (!text.is_ascii() || !has_digit(&text)));
        if !is_header {
            break;
        }
        header += 1;
    }
    let first = cell(&rows[header.min(rows.len() - 1)]);
    let rest: Vec<String> = rows.iter().skip(header + 1).take(1_000).map(cell).collect();
    if rest.len() > 1 && !has_digit(&first) && rest.iter().all(|code| has_digit(code)) {
        return Err(format!(
            "line {}: {first:?} can be a code or the name of the column. Say it with --skip-lines {} or --skip-lines {}",
            rows[header].line,
            rows[header].line - 1,
            rows[header].line
        ));
    }
    Ok(header)
}

fn not_a_code(line: usize, cell: &str) -> String {
    format!(
        "line {line}: {cell:?} is not a code. A code is 1 to {} letters, digits, '-' and '_'. --skip-lines leaves out a header",
        limits::CODE_BYTES
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: impl AsRef<[u8]>) -> Result<String, String> {
        let file = CodeFile::read(text.as_ref(), &CodeFileOptions::default())?;
        Ok(format!("{} | {file}", file.codes.join(" ")))
    }

    #[test]
    fn a_list_may_have_a_header_and_any_encoding() {
        let expected =
            "GIFT-0001 GIFT-0002 | 2 codes, from GIFT-0001 to GIFT-0002. Left out: line 1 (header)";
        let text = "coupon_code\r\nGIFT-0001\r\n\r\nGIFT-0002\r\n";
        let utf16 = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();
        for file in [
            text.as_bytes().to_vec(),
            format!("\u{feff}{text}").into(),
            text.replace("\r\n", "\r").into(),
            text.replace("\r\n", "\n").into(),
            "\"coupon_code\"\n\"GIFT-0001\"\n \"GIFT-0002\" ".into(),
            [&[0xff, 0xfe], &utf16(u16::to_le_bytes)[..]].concat(),
            [&[0xfe, 0xff], &utf16(u16::to_be_bytes)[..]].concat(),
            utf16(u16::to_le_bytes),
            // "쿠폰번호" in CP949.
            [&[0xc4, 0xed, 0xc6, 0xf9, 0xb9, 0xf8, 0xc8, 0xa3][..], b"\nGIFT-0001\nGIFT-0002\n"].concat(),
        ] {
            assert_eq!(read(&file).as_deref(), Ok(expected), "{}", String::from_utf8_lossy(&file));
        }
    }

    #[test]
    fn a_table_has_one_column_with_codes() {
        let table = "여름 이벤트 쿠폰,,\n번호,쿠폰코드,유효기간\n1,A1-x,2026-12-31\n2,B2-y,2026-12-31\n3,C3-z,2026-12-31\n";
        let expected = "A1-x B2-y C3-z | 3 codes, from A1-x to C3-z, in the column 쿠폰코드. Left out: lines 1 to 2 (header)";
        assert_eq!(read(table).as_deref(), Ok(expected));
        assert_eq!(read(table.replace(',', ";")).as_deref(), Ok(expected));
        assert_eq!(read(table.replace(',', "\t")).as_deref(), Ok(expected));
        let error = read("A1,B1\nA2,B2\nA3,B3\n").unwrap_err();
        assert!(error.contains("--column"), "{error}");
        let options = CodeFileOptions { column: Some("2".into()), ..CodeFileOptions::default() };
        assert_eq!(CodeFile::read(b"A1,B1\nA2,B2\nA3,B3\n", &options).unwrap().codes, ["B1", "B2", "B3"]);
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
        assert_eq!(CodeFile::read(&bytes, &options).unwrap().codes, ["GIFT-A81K", "GIFT-B22X"]);
    }

    #[test]
    fn a_quoted_cell_keeps_its_separators_also_after_a_space() {
        let table = "name, code\n\"Kim,\nJ.\", A-1\n \"Lee, \"\"B\"\"\", \"A-2\"\nPark,=\"0012\"\n";
        assert!(read(table).unwrap().starts_with("A-1 A-2 0012 |"));
    }

    /// `tests/data/codes.py` has made the workbook.
    #[test]
    fn a_workbook_gives_what_its_cells_show_or_a_reason() {
        let bytes = include_bytes!("../../tests/data/codes.xlsx");
        let sheet = |name: &str| {
            let options = CodeFileOptions { sheet: Some(name.into()), ..CodeFileOptions::default() };
            CodeFile::read(bytes, &options).map_or_else(|why| why, |file| file.codes.join(" "))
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
            "it is not clear which sheet has the codes: 쿠폰, numbers. Choose it with --sheet"
        );
        assert!(read(&bytes[..bytes.len() / 2]).unwrap_err().contains("damaged"));
        assert!(read(b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1").unwrap_err().contains("password"));
    }

    #[test]
    fn a_number_selects_a_column_although_a_cell_has_it_too() {
        let table = "No,쿠폰,No,쿠폰\n1,A-1,4,B-1\n2,A-2,5,B-2\n3,A-3,6,B-3\n".as_bytes();
        let column = |name: &str| {
            CodeFile::read(
                table,
                &CodeFileOptions { column: Some(name.into()), ..CodeFileOptions::default() },
            )
        };
        assert_eq!(column("2").unwrap().codes, ["A-1", "A-2", "A-3"]);
        assert!(column("쿠폰").unwrap_err().starts_with("the columns 2 and 4 have the name"));
    }

    #[test]
    fn codes_that_look_like_a_mistake_need_a_confirmation() {
        for (text, reason) in [
            ("PIN\nA-1\nPIN\nA-2\n", "line 3: \"PIN\" looks like a header"),
            ("EVENT-2026\ncode\nA-1\n", "line 2"),
            ("A-1\nNULL\n", "line 2"),
            ("A-1\n-\n", "line 2"),
            ("8801234567890120\n8801234567891230\n8801234567894560\n8801234567897890\n", "rounded"),
            ("이름,휴대폰\n김,010-1234-5678\n이,010-2345-6789\n", "phone numbers"),
            ("code,until\nA-100,12/31\nA-200,12/31\nA-3", "line 4: the file ends in the middle"),
        ] {
            let error = read(text).unwrap_err();
            assert!(error.contains(reason) && error.ends_with("--as-is"), "{text:?}: {error}");
            CodeFile::read(text.as_bytes(), &CodeFileOptions { as_is: true, ..CodeFileOptions::default() })
                .unwrap();
        }
        assert!(read("code,note\nA-1,x y\nA-2,x y\nA-3\n").is_ok());
        assert!(read("쿠폰번호,,\n4123,A523,Z123\n4914,A914,Z914\n").unwrap_err().contains("--column"));
        assert!(read(b"\xff\xfeA\x001\x002").unwrap_err().contains("middle of a character"));
    }

    #[test]
    fn codes_need_no_digits_and_can_be_repeated() {
        assert_eq!(
            read("APPLE\nPEAR\nAPPLE").as_deref(),
            Ok("APPLE PEAR | 2 codes, from APPLE to PEAR. Left out: repeated codes: 1")
        );
        assert_eq!(read("P-1").as_deref(), Ok("P-1 | one code: P-1"));
    }
}
