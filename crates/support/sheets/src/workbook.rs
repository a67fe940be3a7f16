//! Writes a list as an Excel workbook (ECMA-376), row by row.
//!
//! CSV cannot do this job: Excel rounds long numbers in it, drops leading zeros, and runs what begins with
//! `=`. Here each cell has a type.

use std::{
    collections::HashMap,
    fmt::Write as _,
    io::{self, Write},
};

use jiff::civil::{DateTime, date};
use quick_xml::escape::escape;
use zip::{
    CompressionMethod, ZipWriter,
    write::{SimpleFileOptions, StreamWriter},
};

/// Rows of a sheet below its header. Excel has 1,048,576 rows.
const SHEET_ROWS: usize = 1_000_000;
/// Longest name of a sheet that Excel opens.
const SHEET_NAME_CHARS: usize = 31;
/// Bytes of XML that are compressed at once.
const BUFFER_BYTES: usize = 64 * 1024;

const XML: &str = r#"<?xml version="1.0" encoding="UTF-8" standalone="yes"?>"#;
const MAIN: &str = "http://schemas.openxmlformats.org/spreadsheetml/2006/main";
const PACKAGE: &str = "http://schemas.openxmlformats.org/package/2006";
const RELATIONS: &str = "http://schemas.openxmlformats.org/officeDocument/2006/relationships";
const TYPES: &str = "application/vnd.openxmlformats-officedocument.spreadsheetml";

/// The part of the styles that all cell formats share.
const FONTS_AND_BORDERS: &str = concat!(
    r#"<fonts count="2"><font><sz val="11"/><name val="Calibri"/></font>"#,
    r#"<font><b/><sz val="11"/><name val="Calibri"/></font></fonts>"#,
    r#"<fills count="2"><fill><patternFill patternType="none"/></fill>"#,
    r#"<fill><patternFill patternType="gray125"/></fill></fills>"#,
    r#"<borders count="1"><border><left/><right/><top/><bottom/><diagonal/></border></borders>"#,
    r#"<cellStyleXfs count="1"><xf numFmtId="0" fontId="0" fillId="0" borderId="0"/></cellStyleXfs>"#,
);
/// The cell formats: 0 is the default, 1 is text, 2 is a time, and 3 is bold. A text stays one also after
/// somebody edits it.
const STYLES: [&str; 4] = [
    r#"<xf numFmtId="0" fontId="0" fillId="0" borderId="0" xfId="0"/>"#,
    r#"<xf numFmtId="49" fontId="0" fillId="0" borderId="0" xfId="0" applyNumberFormat="1"/>"#,
    r#"<xf numFmtId="164" fontId="0" fillId="0" borderId="0" xfId="0" applyNumberFormat="1"/>"#,
    r#"<xf numFmtId="49" fontId="1" fillId="0" borderId="0" xfId="0" applyFont="1"/>"#,
];
/// The first number format that is not built in.
const TIME_FORMAT: usize = 164;

/// How a spreadsheet shows a number.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum NumberFormat {
    /// The id of a format that Excel knows, such as 14 for a date in the reader's locale.
    BuiltIn(u32),
    /// A format code, such as `000-0000-0000`.
    Custom(String),
}

/// The content of a cell.
#[derive(Clone, Copy, Debug)]
pub enum Cell<'a> {
    /// Nothing.
    Empty,
    /// A string, even if it looks like a number or a formula.
    Text(&'a str),
    /// A count.
    Number(u64),
    /// A local time.
    Time(DateTime),
    /// A number or a date from another workbook.
    Formatted(f64, &'a NumberFormat),
    /// TRUE or FALSE.
    Bool(bool),
}

/// A workbook that is being written. It is valid only after [`Workbook::finish`].
pub struct Workbook<W: Write> {
    zip: ZipWriter<StreamWriter<W>>,
    /// Title of each column, and its width in characters.
    columns: Vec<(String, u8)>,
    sheets: usize,
    /// The names of sheets, by their numbers.
    names: HashMap<usize, String>,
    /// Rows of the current sheet below its header.
    rows: usize,
    sheet_rows: usize,
    xml: String,
    /// The cell format of each number format in use. They follow [`STYLES`].
    styles: HashMap<NumberFormat, usize>,
    /// Whether the dates of [`Cell::Formatted`] count from 1904.
    pub(crate) is_1904: bool,
}

impl<W: Write> Workbook<W> {
    /// Begins the first sheet. It has no header if all titles are empty. A column of width 0 is hidden.
    pub fn new(out: W, columns: Vec<(String, u8)>) -> io::Result<Workbook<W>> {
        let zip = ZipWriter::new_stream(out);
        let mut book = Workbook {
            zip,
            columns,
            sheets: 0,
            names: HashMap::new(),
            rows: 0,
            sheet_rows: SHEET_ROWS,
            xml: String::new(),
            styles: HashMap::new(),
            is_1904: false,
        };
        book.begin_sheet().map(|()| book)
    }

    /// Begins another sheet, with other columns.
    pub fn add_sheet(&mut self, columns: Vec<(String, u8)>) -> io::Result<()> {
        self.end_sheet()?;
        self.columns = columns;
        self.begin_sheet()
    }

    /// Names the current sheet. It keeps its default name if Excel would reject this one, or another has it.
    pub fn name_sheet(&mut self, name: &str) {
        let is_forbidden = |char: char| char.is_control() || r"\/?*[]:'".contains(char) || char > '\u{fffd}';
        let is_valid = (1..=SHEET_NAME_CHARS).contains(&name.chars().count()) && !name.contains(is_forbidden);
        let lower = name.to_lowercase();
        let is_taken =
            lower.starts_with("sheet") || self.names.values().any(|other| other.to_lowercase() == lower);
        if is_valid && !is_taken {
            self.names.insert(self.sheets, name.into());
        }
    }

    /// Appends a row. Each million rows get a sheet of their own.
    pub fn push<'a>(&mut self, cells: impl IntoIterator<Item = Cell<'a>>) -> io::Result<()> {
        self.push_row(cells, false)
    }

    pub(crate) fn push_row<'a>(
        &mut self,
        cells: impl IntoIterator<Item = Cell<'a>>,
        is_hidden: bool,
    ) -> io::Result<()> {
        if self.rows == self.sheet_rows {
            self.end_sheet()?;
            self.begin_sheet()?;
        }
        self.rows += 1;

        self.xml.push_str(if is_hidden { r#"<row hidden="1">"# } else { "<row>" });
        for cell in cells {
            match cell {
                Cell::Empty => self.xml.push_str("<c/>"),
                Cell::Text(text) => push_text(&mut self.xml, 1, text),
                Cell::Number(number) => _ = write!(self.xml, "<c><v>{number}</v></c>"),
                Cell::Time(time) => _ = write!(self.xml, r#"<c s="2"><v>{:.8}</v></c>"#, days_of(time)),
                Cell::Formatted(number, format) => {
                    let next = STYLES.len() + self.styles.len();
                    let style = self.styles.entry(format.clone()).or_insert(next);
                    _ = write!(self.xml, r#"<c s="{style}"><v>{number}</v></c>"#);
                }
                Cell::Bool(value) => _ = write!(self.xml, r#"<c t="b"><v>{}</v></c>"#, u8::from(value)),
            }
        }
        self.xml.push_str("</row>");

        if self.xml.len() >= BUFFER_BYTES { self.flush() } else { Ok(()) }
    }

    /// Writes the parts that list the sheets, and the end of the file.
    pub fn finish(mut self) -> io::Result<W> {
        self.end_sheet()?;
        for (name, content) in self.closing_parts() {
            self.begin_part(name)?;
            self.xml.push_str(&content);
            self.flush()?;
        }
        Ok(self.zip.finish()?.into_inner())
    }

    /// The names and the XML of the parts that a workbook needs besides its sheets (ECMA-376).
    fn closing_parts(&self) -> [(&'static str, String); 5] {
        let kind = |part: &str, kind: &str| {
            format!(r#"<Override PartName="/xl/{part}.xml" ContentType="{TYPES}.{kind}+xml"/>"#)
        };
        let relation = |id: &str, kind: &str, target: &str| {
            format!(r#"<Relationship Id="{id}" Type="{RELATIONS}/{kind}" Target="{target}"/>"#)
        };
        let relations =
            |all: String| format!(r#"<Relationships xmlns="{PACKAGE}/relationships">{all}</Relationships>"#);

        // Each sheet appears three times: with its content type, in the workbook, and as a link to its part.
        let mut kinds = kind("workbook", "sheet.main") + &kind("styles", "styles");
        let mut sheets = String::new();
        let mut targets = String::new();
        for number in 1..=self.sheets {
            kinds += &kind(&format!("worksheets/sheet{number}"), "worksheet");
            let name = self.names.get(&number).map_or(format!("Sheet{number}"), |name| escape(name).into());
            _ = write!(sheets, r#"<sheet name="{name}" sheetId="{number}" r:id="s{number}"/>"#);
            targets +=
                &relation(&format!("s{number}"), "worksheet", &format!("worksheets/sheet{number}.xml"));
        }

        let rels = r#"<Default Extension="rels" ContentType="application/vnd.openxmlformats-package.relationships+xml"/>"#;
        let dates = if self.is_1904 { r#"<workbookPr date1904="1"/>"# } else { "" };
        [
            (
                "[Content_Types].xml",
                format!(r#"<Types xmlns="{PACKAGE}/content-types">{rels}{kinds}</Types>"#),
            ),
            ("_rels/.rels", relations(relation("book", "officeDocument", "xl/workbook.xml"))),
            (
                "xl/workbook.xml",
                format!(
                    r#"<workbook xmlns="{MAIN}" xmlns:r="{RELATIONS}">{dates}<sheets>{sheets}</sheets></workbook>"#
                ),
            ),
            ("xl/_rels/workbook.xml.rels", relations(targets + &relation("styles", "styles", "styles.xml"))),
            ("xl/styles.xml", format!(r#"<styleSheet xmlns="{MAIN}">{}</styleSheet>"#, self.styles_xml())),
        ]
    }

    fn styles_xml(&self) -> String {
        let define =
            |id: usize, code: &str| format!(r#"<numFmt numFmtId="{id}" formatCode="{}"/>"#, escape(code));
        let mut codes = vec![define(TIME_FORMAT, r"yyyy\-mm\-dd\ hh:mm:ss")];
        let mut styles = Vec::from(STYLES.map(String::from));
        styles.resize(STYLES.len() + self.styles.len(), String::new());
        for (format, &style) in &self.styles {
            let id = match format {
                NumberFormat::BuiltIn(id) => *id as usize,
                NumberFormat::Custom(code) => {
                    codes.push(define(TIME_FORMAT + style, code));
                    TIME_FORMAT + style
                }
            };
            styles[style] = format!(
                r#"<xf numFmtId="{id}" fontId="0" fillId="0" borderId="0" xfId="0" applyNumberFormat="1"/>"#
            );
        }
        let list = |tag: &str, items: &[String]| {
            format!(r#"<{tag} count="{}">{}</{tag}>"#, items.len(), items.concat())
        };
        list("numFmts", &codes) + FONTS_AND_BORDERS + &list("cellXfs", &styles)
    }

    fn begin_part(&mut self, name: &str) -> io::Result<()> {
        let options = SimpleFileOptions::default().compression_method(CompressionMethod::Deflated);
        self.xml.push_str(XML);
        Ok(self.zip.start_file(name, options.compression_level(Some(2)))?)
    }

    fn begin_sheet(&mut self) -> io::Result<()> {
        self.sheets += 1;
        self.rows = 0;
        self.begin_part(&format!("xl/worksheets/sheet{}.xml", self.sheets))?;

        let fixed_header = r#"<pane ySplit="1" topLeftCell="A2" activePane="bottomLeft" state="frozen"/>"#;
        _ = write!(
            self.xml,
            r#"<worksheet xmlns="{MAIN}"><sheetViews><sheetView workbookViewId="0">{fixed_header}"#
        );
        self.xml.push_str("</sheetView></sheetViews><cols>");
        for (number, (_, width)) in (1..).zip(&self.columns) {
            let hidden = if *width == 0 { r#" hidden="1""# } else { "" };
            _ = write!(
                self.xml,
                r#"<col min="{number}" max="{number}" width="{width}" customWidth="1"{hidden}/>"#
            );
        }
        self.xml.push_str("</cols><sheetData>");

        if self.columns.iter().any(|(title, _)| !title.is_empty()) {
            self.xml.push_str("<row>");
            for (title, _) in &self.columns {
                push_text(&mut self.xml, 3, title);
            }
            self.xml.push_str("</row>");
        }
        Ok(())
    }

    fn end_sheet(&mut self) -> io::Result<()> {
        self.xml.push_str("</sheetData></worksheet>");
        self.flush()
    }

    fn flush(&mut self) -> io::Result<()> {
        self.zip.write_all(self.xml.as_bytes())?;
        self.xml.clear();
        Ok(())
    }
}

/// Excel counts days from the end of 1899. It would round a fraction of a second up, to a time that other
/// screens do not show.
fn days_of(time: DateTime) -> f64 {
    let days = time.duration_since(date(1899, 12, 30).at(0, 0, 0, 0)).as_secs() as f64 / 86_400.0;
    // LibreOffice shows the second before if the cell's eight decimals are rounded down.
    (days * 1e8).ceil() / 1e8
}

/// `_x0001_` stands for a character that XML does not allow (ECMA-376 part 1, 22.9.2.19). So a text that
/// looks like this needs an escape.
fn push_text(xml: &mut String, style: u8, text: &str) {
    _ = write!(xml, r#"<c s="{style}" t="inlineStr"><is><t xml:space="preserve">"#);
    for (at, char) in text.char_indices() {
        let is_escape = || matches!(text.as_bytes()[at..], [b'_', b'x', a, b, c, d, b'_', ..] if [a, b, c, d].iter().all(u8::is_ascii_hexdigit));
        match char {
            '&' => xml.push_str("&amp;"),
            '<' => xml.push_str("&lt;"),
            '>' => xml.push_str("&gt;"),
            '_' if !is_escape() => xml.push('_'),
            '\t' | '\n' => xml.push(char),
            '_' | '\0'..' ' | '\u{fffe}' | '\u{ffff}' => _ = write!(xml, "_x{:04X}_", u32::from(char)),
            _ => xml.push(char),
        }
    }
    xml.push_str("</t></is></c>");
}

#[cfg(test)]
mod tests {
    use std::io::Cursor;

    use super::*;

    /// The XML of each sheet. LibreOffice reads whole workbooks in the tests of the console.
    fn sheets_of(book: Workbook<Vec<u8>>) -> Vec<String> {
        let mut archive = zip::ZipArchive::new(Cursor::new(book.finish().unwrap())).unwrap();
        let read = |number| {
            Some(
                io::read_to_string(archive.by_name(&format!("xl/worksheets/sheet{number}.xml")).ok()?)
                    .unwrap(),
            )
        };
        (1..).map_while(read).collect()
    }

    #[test]
    fn every_text_stays_the_same_text() {
        let texts =
            ["김지우", "00123456789012345678", "=1+1", " <a>&amp; ", "_x0041_", "a_xiIX0_", "a\u{1}b"];
        let mut book = Workbook::new(Vec::new(), vec![("회원".into(), 20), ("n".into(), 5)]).unwrap();
        for text in texts {
            book.push([
                Cell::Text(text),
                Cell::Empty,
                Cell::Number(7),
                Cell::Time(date(2027, 3, 8).at(12, 0, 0, 9)),
            ])
            .unwrap();
        }
        let sheet = sheets_of(book).remove(0);
        let written = [
            "김지우",
            "00123456789012345678",
            "=1+1",
            " &lt;a&gt;&amp;amp; ",
            "_x005F_x0041_",
            "a_xiIX0_",
            "a_x0001_b",
        ];
        assert!(written.iter().all(|text| sheet.contains(&format!(">{text}</t>"))), "{sheet}");
        assert!(
            sheet.contains("<v>7</v>") && sheet.contains("<v>46454.50000000</v>") && !sheet.contains("<f>"),
            "{sheet}"
        );
    }

    #[test]
    fn a_name_that_excel_would_reject_is_left_out() {
        let mut book = Workbook::new(Vec::new(), Vec::new()).unwrap();
        for name in ["R&D", "r&d", "a/b", &"x".repeat(32), "Sheet1", "요약"] {
            book.name_sheet(name);
            book.add_sheet(Vec::new()).unwrap();
        }
        let [_, _, (_, listing), ..] = book.closing_parts();
        let names = listing.split(r#"name=""#).skip(1).filter_map(|rest| rest.split('"').next());
        assert_eq!(
            Vec::from_iter(names),
            ["R&amp;D", "Sheet2", "Sheet3", "Sheet4", "Sheet5", "요약", "Sheet7"]
        );
    }

    #[test]
    fn a_full_sheet_continues_on_the_next_one() {
        let mut book = Workbook::new(Vec::new(), vec![("n".into(), 5)]).unwrap();
        book.sheet_rows = 2;
        (0..5).for_each(|number| book.push([Cell::Number(number)]).unwrap());
        assert_eq!(
            sheets_of(book).iter().map(|sheet| sheet.matches("</row>").count()).collect::<Vec<_>>(),
            [3, 3, 2]
        );
    }
}
