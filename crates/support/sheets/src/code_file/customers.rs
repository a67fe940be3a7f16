//! Reads a list of customers with all its columns, and writes it again with one more.

use std::io;

use super::{
    CodeFileOptions, SheetInfo,
    layout::{HEADER_ROWS, find_column},
    original::{Keep, Original},
    read_rows,
    row::{Row, has_digit, is_shortened},
    unclear::Unclear,
};
use crate::{Cell, Workbook};

/// Maximum number of customers of a file.
const ROWS: usize = 100_000;
/// Maximum memory of their cells.
const BYTES: usize = 64 << 20;
/// Empty lines are written up to this one. A file can claim any line number.
const LAST_PADDED_LINE: usize = 4 * ROWS;

/// What a spreadsheet has done to an id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Damage {
    /// It shows something else than it stores, such as `007001` for 7001.
    Reformatted,
    /// The cell is a date, a formula without a result, or a number that has lost digits.
    Lost,
}

/// A row of a list.
#[derive(Default)]
pub struct Customer<'a> {
    /// The number of the row in a spreadsheet, from 1.
    pub line: usize,
    /// The cell in the column of the user ids.
    pub id: &'a str,
    /// Whether the row is hidden or filtered out.
    pub is_hidden: bool,
    /// `None` for an ordinary id.
    pub damage: Option<Damage>,
}

/// Where the user ids of a list are.
#[derive(Clone, Copy)]
pub struct IdColumn {
    /// From 0.
    pub index: usize,
    /// Number of rows before the first customer.
    header_rows: usize,
    /// Whether the user has said so, by a title or a number of lines.
    is_header_declared: bool,
}

impl IdColumn {
    /// Call it for member ids. They have no shape, so any title can be one.
    ///
    /// # Errors
    /// If the user has not declared the header.
    pub fn require_declared_header(self) -> Result<(), Unclear> {
        if self.is_header_declared {
            return Ok(());
        }
        let why = "it is not clear whether the first row is a header or a member. Add --skip-lines 0 if the list has \
                   no header, or else the line of the header, such as --skip-lines 1";
        Err(Unclear::new("header", why))
    }
}

/// The rows of a file of customers.
pub struct CustomerList {
    rows: Vec<Row>,
    width: usize,
    sheet: SheetInfo,
    options: CodeFileOptions,
}

impl CustomerList {
    /// Reads all rows.
    ///
    /// # Errors
    /// If the file is unreadable, empty or past a limit.
    pub fn read(bytes: &[u8], options: &CodeFileOptions) -> Result<CustomerList, Unclear> {
        let mut rows = Vec::new();
        let mut size = 0;
        let sheet = read_rows(bytes, options, Keep::Originals, &mut |row| {
            size += row.bytes();
            rows.push(row);
            if rows.len() > ROWS + HEADER_ROWS || size > BYTES {
                let why = format!(
                    "the list has more than {ROWS} customers, or {} MiB in its cells. Split it",
                    BYTES >> 20
                );
                return Err(Unclear::new("too_large", why));
            }
            Ok(())
        })?;

        let width = rows.iter().map(|row| row.cells.len()).max().ok_or_else(no_customers)?;
        refuse_document(&rows[0])?;
        Ok(CustomerList { rows, width, sheet, options: options.clone() })
    }

    /// The lines and cells from which the user chooses the header and the column.
    pub fn first_rows(&self) -> impl Iterator<Item = (usize, Vec<String>)> {
        self.rows.iter().take(HEADER_ROWS).map(|row| (row.line, self.display(row)))
    }

    fn display(&self, row: &Row) -> Vec<String> {
        let date = |column| row.original(column)?.date(self.sheet.is_1904);
        (0..self.width).map(|column| date(column).unwrap_or_else(|| row.cell(column).into())).collect()
    }

    /// Applies the options `column` and `skip_lines`. `is_contact` tells phone numbers and addresses.
    ///
    /// # Errors
    /// If a table lacks the option or the column, or no row follows the header.
    pub fn id_column(&self, is_contact: fn(&str) -> bool) -> Result<IdColumn, Unclear> {
        let (index, title_line) = match &self.options.column {
            Some(name) => find_column(&self.rows, name, self.width)?,
            None if self.width == 1 => (0, None),
            None => {
                let why = "choose the column that tells customers apart, with --column";
                return Err(Unclear::new("column", why).among(&self.display(&self.rows[0])));
            }
        };
        let declared_end = self.options.skip_lines.or(title_line);
        let header_rows = match declared_end {
            Some(lines) => self.rows.partition_point(|row| row.line <= lines),
            None => self.title_above_contacts(index, is_contact).map_or(0, |row| row + 1),
        };
        if header_rows == self.rows.len() {
            return Err(no_customers());
        }
        Ok(IdColumn { index, header_rows, is_header_declared: declared_end.is_some() })
    }

    /// The first row with a text in the column, if that is a word above phone numbers or addresses.
    fn title_above_contacts(&self, column: usize, is_contact: fn(&str) -> bool) -> Option<usize> {
        let mut cells = self.rows.iter().take(HEADER_ROWS).map(|row| row.cell(column));
        let (row, top) = cells.by_ref().enumerate().find(|(_, cell)| !cell.is_empty())?;
        let is_id = is_contact(top) || top.is_ascii() && has_digit(top);
        (!is_id && cells.any(is_contact)).then_some(row)
    }

    /// The encoding that was assumed for a text that is not Unicode.
    pub fn encoding(&self) -> Option<&'static str> {
        self.sheet.encoding
    }

    /// The title of each column. Empty without a header.
    pub fn titles(&self, ids: IdColumn) -> Vec<String> {
        self.rows[..ids.header_rows].last().map_or(Vec::new(), |row| self.display(row))
    }

    /// The rows after the header.
    pub fn customers(&self, ids: IdColumn) -> impl Iterator<Item = Customer<'_>> + Clone {
        self.rows[ids.header_rows..].iter().map(move |row| {
            let id = row.cell(ids.index);
            // The reader of sheets describes a cell without a string in parentheses.
            let damage = if is_shortened(id) || id.starts_with('(') && id.ends_with(')') && !has_digit(id) {
                Some(Damage::Lost)
            } else {
                row.doubt(ids.index).map(|_| Damage::Reformatted)
            };
            Customer { line: row.number, id, is_hidden: row.is_hidden, damage }
        })
    }

    /// Number of cells that are longer than Excel allows.
    pub fn shortened_cells(&self) -> usize {
        let originals = self.rows.iter().flat_map(|row| &row.originals);
        originals.filter(|(_, cell)| matches!(cell, Original::Text { is_cut: true, .. })).count()
    }

    /// Writes the list as a workbook, with a last column that has `title`, and one of `links` for each
    /// customer.
    ///
    /// Rows keep their numbers, except that a list without a header gets one. The links of an earlier call
    /// are replaced, because they may be withdrawn.
    pub fn with_links(
        &self,
        ids: IdColumn,
        title: &str,
        links: impl Iterator<Item = Option<String>>,
    ) -> io::Result<Vec<u8>> {
        let has_links = |column: usize| {
            let mut cells = self.rows.iter().map(|row| row.cell(column));
            cells.any(|cell| cell == title) && cells.any(|cell| cell.contains("#token="))
        };
        let kept = Vec::from_iter((0..self.width).filter(|column| !has_links(*column)));

        // A width of 0 hides a column.
        let columns = kept
            .iter()
            .map(|&column| (String::new(), if self.sheet.hidden_columns[column] { 0 } else { 18 }));
        let new_header = if ids.header_rows == 0 { title } else { "" };
        let mut book = Workbook::new(Vec::new(), columns.chain([(new_header.into(), 90)]).collect())?;
        book.is_1904 = self.sheet.is_1904;

        // The new column has the title in the last row of the header, and then the links.
        let header = (1..=ids.header_rows).map(|row| (row == ids.header_rows).then(|| title.to_owned()));
        let mut line = 1;
        for (row, added) in self.rows.iter().zip(header.chain(links)) {
            // Empty rows were left out, and come back here.
            while line < row.number.min(LAST_PADDED_LINE) {
                book.push([])?;
                line += 1;
            }

            let cells = kept.iter().map(|&column| match (row.original(column), row.cell(column)) {
                (Some(original), _) => original.cell(),
                (None, "") => Cell::Empty,
                (None, text) => Cell::Text(text),
            });
            book.push_row(cells.chain(added.as_deref().map(Cell::Text)), row.is_hidden && added.is_none())?;
            line += 1;
        }
        book.finish()
    }
}

/// Rejects a document that reads as text, because any of its lines could be a member id. Shops export HTML
/// under the name `.xls`.
fn refuse_document(first: &Row) -> Result<(), Unclear> {
    const STARTS: [&str; 12] = [
        "%pdf",
        "{\"",
        "[{",
        "<!",
        "<?xml",
        "<html",
        "<head",
        "<meta",
        "<style",
        "<body",
        "<table",
        "mime-version",
    ];
    let text = first.cell(0).to_lowercase();
    if matches!(&*text, "[" | "{") || STARTS.iter().any(|start| text.starts_with(start)) {
        return Err(Unclear::new(
            "unreadable",
            "the file is HTML, XML, JSON or PDF. Open it in a spreadsheet, and save it as .xlsx or CSV",
        ));
    }
    Ok(())
}

fn no_customers() -> Unclear {
    Unclear::new("no_codes", "the file has no customers")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::NumberFormat;

    fn is_phone(cell: &str) -> bool {
        cell.starts_with("010-") && cell.len() == 13
    }

    fn read(bytes: &[u8], column: Option<&str>) -> Result<Vec<String>, &'static str> {
        let options = CodeFileOptions { column: column.map(Into::into), ..CodeFileOptions::default() };
        let list = CustomerList::read(bytes, &options).map_err(|unclear| unclear.reason)?;
        let ids = list.id_column(is_phone).map_err(|unclear| unclear.reason)?;
        Ok(list.customers(ids).map(|row| row.id.into()).collect())
    }

    #[test]
    fn each_way_to_write_a_list_gives_the_same_customers() {
        let phones = Ok(vec!["010-1111-2222".to_owned(), "010-3333-4444".to_owned()]);
        for (text, column) in [
            ("010-1111-2222\n010-3333-4444", None),
            ("\u{feff}전화번호\r\n010-1111-2222\r\n\r\n 010-3333-4444 \r\n", None),
            ("이름,연락처\n김,010-1111-2222\n이,010-3333-4444\n", Some("연락처")),
            ("VIP;\nName;Phone\nKim;010-1111-2222\nLee;010-3333-4444\n", Some("2")),
            ("주소1,전화1\n김,010-1111-2222,VIP\n이,010-3333-4444,VIP\n", Some("2")),
            ("kim\t010-1111-2222\nlee\t010-3333-4444\n", Some("2")),
        ] {
            assert_eq!(read(text.as_bytes(), column), phones, "{text}");
        }
    }

    #[test]
    fn the_header_of_member_ids_is_declared() {
        let members = |text: &str, column: &str, skip_lines| {
            let options = CodeFileOptions { column: Some(column.into()), skip_lines, ..Default::default() };
            let list = CustomerList::read(text.as_bytes(), &options).unwrap();
            let ids = list.id_column(is_phone).unwrap();
            ids.require_declared_header().map_err(|unclear| unclear.reason)?;
            Ok(Vec::from_iter(list.customers(ids).map(|row| row.id)).join(" "))
        };
        for text in ["member_id\n7001\n", "skyblue,gold\nriver77,vip\n", "7001\n7002\n"] {
            assert_eq!(members(text, "1", None), Err("header"), "{text}");
        }
        assert_eq!(members("david\nheidi\n", "1", Some(0)).unwrap(), "david heidi");
        assert_eq!(members("VIP\nid\nheidi\n", "1", Some(2)).unwrap(), "heidi");
        assert_eq!(members("VIP\nid\nheidi\n", "ID", None).unwrap(), "heidi");
    }

    #[test]
    fn a_file_without_a_clear_list_is_refused() {
        for (text, reason) in
            [("kim,1\nlee,2\n", "column"), ("\n", "no_codes"), (&"u\n".repeat(ROWS + 11), "too_large")]
        {
            assert_eq!(read(text.as_bytes(), None), Err(reason));
        }
    }

    #[test]
    fn a_csv_file_comes_back_with_the_rows_and_cells_that_a_spreadsheet_shows() {
        let csv = "id,\"메모\n(선택)\"\n\n1,\"우유, \"\"두유\"\"\n빵, \"\"떡\"\"\"\n2,\"a, b\"\n";
        let options = CodeFileOptions { column: Some("1".into()), skip_lines: Some(2), ..Default::default() };
        let list = CustomerList::read(csv.as_bytes(), &options).unwrap();
        let ids = list.id_column(is_phone).unwrap();
        assert_eq!(Vec::from_iter(list.customers(ids).map(|row| (row.line, row.id))), [(3, "1"), (4, "2")]);

        let returned = list.with_links(ids, "Link", [None, None].into_iter()).unwrap();
        let returned = CustomerList::read(&returned, &options).unwrap();
        let memos = Vec::from_iter(returned.rows.iter().map(|row| (row.line, row.cell(1))));
        assert_eq!(memos, [(1, "메모\n(선택)"), (3, "우유, \"두유\"\n빵, \"떡\""), (4, "a, b")]);
    }

    #[test]
    fn a_workbook_comes_back_with_the_same_cells_and_one_column_of_links() {
        let (date, won) = (NumberFormat::BuiltIn(14), NumberFormat::Custom("#,##0\"원\"".into()));
        let memo = format!(" ={}\n", "메모".repeat(100));
        let write = |link: Option<&str>| {
            let widths = [18, 18, 0, 18].into_iter().chain(link.map(|_| 90));
            let mut book =
                Workbook::new(Vec::new(), widths.map(|width| (String::new(), width)).collect()).unwrap();
            book.is_1904 = true;
            book.push([Cell::Text("VIP"), Cell::Formatted(1.0, &date), Cell::Empty, Cell::Empty]).unwrap();
            book.push([]).unwrap();
            book.push(
                ["id", "생일", "금액", "주소1"].into_iter().chain(link.map(|_| "Link")).map(Cell::Text),
            )
            .unwrap();
            let kim = [
                Cell::Text("'007"),
                Cell::Formatted(32_878.5, &date),
                Cell::Formatted(1e3, &won),
                Cell::Text(&memo),
            ];
            book.push(kim.into_iter().chain(link.map(Cell::Text))).unwrap();
            book.push_row([Cell::Text("008"), Cell::Bool(true), Cell::Empty, Cell::Empty], true).unwrap();
            book.finish().unwrap()
        };
        let options = CodeFileOptions { column: Some("id".into()), ..CodeFileOptions::default() };
        for earlier in [None, Some("#token=old")] {
            let list = CustomerList::read(&write(earlier), &options).unwrap();
            assert_eq!(list.first_rows().next().unwrap().1[1], "1904-01-02");
            let links = [Some("#token=new".into()), None].into_iter();
            let returned = list.with_links(list.id_column(is_phone).unwrap(), "Link", links).unwrap();
            assert_eq!(returned, write(Some("#token=new")));
        }
    }
}
