//! Reads a list of customers with all its columns, and writes it again with one more.

use std::{collections::BTreeMap, io};

use super::{
    CodeFileOptions,
    joined::is_like,
    layout::find_column,
    read_rows,
    row::{Row, has_digit, is_cut},
    titles::Role,
    unclear::Unclear,
    workbook::is_workbook,
};
use crate::{Cell, Workbook};

/// Most customers of a file.
const ROWS: usize = 100_000;
/// Most memory of their cells.
const BYTES: usize = 64 << 20;
/// Most rows before the first customer.
const HEADER_ROWS: usize = 10;
/// Words in the name of a column with customers, in lower case.
const NAME_WORDS: [&str; 19] = [
    "id",
    "user",
    "member",
    "customer",
    "name",
    "phone",
    "mobile",
    "mail",
    "아이디",
    "회원",
    "고객",
    "이름",
    "전화",
    "연락처",
    "휴대폰",
    "핸드폰",
    "메일",
    "번호",
    "성명",
];

/// What the form of a row says against the id in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// It has the sums of other rows.
    Total,
    /// The workbook does not show it.
    Hidden,
    /// A later quotation mark has closed a forgotten one, so a cell has the rows between them.
    OpenQuote,
    /// It has more or fewer cells than the table, so another cell may be in the column.
    Shifted,
    /// A spreadsheet may show another id than it has stored.
    Reformatted,
    /// The cell is the header again, a date, a formula or a number that has lost digits.
    NoText,
}

/// A row of a list.
#[derive(Default)]
pub struct Customer<'a> {
    /// From 1.
    pub line: usize,
    /// The cell in the column of the user ids.
    pub id: &'a str,
    /// The other cells that are not empty.
    pub others: Vec<&'a str>,
    /// The one of them whose column has names, by its title.
    pub name: Option<&'a str>,
    /// The first of them that is a birthday or an address, by its title.
    pub detail: Option<&'a str>,
    /// Those that only one person has: member numbers by their title, phone numbers and addresses.
    pub keys: Vec<&'a str>,
    /// Empty for an ordinary row.
    pub flaws: Vec<Flaw>,
}

/// The rows of a file that each name a customer.
pub struct CustomerList {
    /// The name of each column. Empty without a header.
    pub columns: Vec<String>,
    /// Index of the column with the user ids.
    pub column: usize,
    rows: Vec<Row>,
    shape: Shape,
    is_contact: fn(&str) -> bool,
}

impl CustomerList {
    /// Finds the customers. A table with several columns needs `options.column`. `is_contact` tells phone numbers and addresses.
    ///
    /// # Errors
    /// If it is not clear who the customers are, or the file is past a limit.
    pub fn read(
        bytes: &[u8],
        options: &CodeFileOptions,
        is_contact: fn(&str) -> bool,
    ) -> Result<CustomerList, Unclear> {
        let (mut rows, mut size) = (Vec::new(), 0);
        read_rows(bytes, options.sheet.as_deref(), &mut |row| {
            size += row.bytes();
            rows.push(row);
            let why = || {
                format!(
                    "the list has more than {ROWS} customers, or {} MiB in its cells. Split it",
                    BYTES >> 20
                )
            };
            if rows.len() > ROWS + HEADER_ROWS || size > BYTES {
                Err(Unclear::new("too_large", why()))
            } else {
                Ok(())
            }
        })?;
        let width = rows.iter().map(|row| row.cells.len()).max().ok_or_else(no_customers)?;
        refuse_document(&rows[0])?;
        let first_full = rows
            .iter()
            .take(HEADER_ROWS)
            .position(|row| row.cells.len() == width && row.cells.iter().all(|cell| !cell.is_empty()));
        let names = &rows[first_full.unwrap_or(0)];
        let names = Vec::from_iter((0..width).map(|column| names.cell(column)));
        let column = match options.column.as_deref() {
            Some(name) => find_column(&rows, name, width)?,
            None if width == 1 => 0,
            None => {
                return Err(Unclear::new(
                    "column",
                    "choose the column that tells customers apart, with --column",
                )
                .among(&names));
            }
        };
        let header = match options.skip_lines {
            Some(lines) => rows.partition_point(|row| row.line <= lines),
            None => header_rows(&rows, (first_full.unwrap_or(0), column), options.column.as_deref()),
        };
        let (titles, [first, ..]) = rows.split_at(header) else { return Err(no_customers()) };
        let joining = titles.iter().find(|row| joins_customers(row, column, first.cell(column), is_contact));
        if let Some(row) = joining.filter(|_| options.skip_lines.is_none()) {
            let why = "a quotation mark joins customers to the header. Remove it, or say where the header ends with --skip-lines";
            return Err(Unclear::at("open_quote", row.line, "", why));
        }
        let columns = rows.drain(..header).next_back().map_or(Vec::new(), |row| row.cells);
        let shape = Shape::of(&columns, &rows, !is_workbook(bytes));
        let list = CustomerList { columns, column, rows, shape, is_contact };
        if list.is_side_by_side() {
            let why = "the customers seem to be in several columns. Put them into one, or give the other columns other names";
            return Err(Unclear::new("side_by_side", why));
        }
        Ok(list)
    }

    /// The name of the column with the user ids.
    fn title(&self) -> Option<&str> {
        self.columns.get(self.column).map(String::as_str).filter(|title| !title.is_empty())
    }

    fn is_side_by_side(&self) -> bool {
        let first = &self.rows[0].cells[..filled_width(&self.rows[0].cells)];
        let is_like_first =
            |cell: &String| (self.is_contact)(cell) && cell.contains('@') == first[0].contains('@');
        match self.title() {
            Some(title) => self.columns.iter().filter(|name| *name == title).count() > 1,
            None => first.len() > 1 && first.iter().all(is_like_first),
        }
    }

    /// The rows after the header.
    pub fn customers(&self) -> impl Iterator<Item = Customer<'_>> + Clone {
        let roles = Vec::from_iter(self.columns.iter().map(|title| Role::of(title)));
        self.rows.iter().map(move |row| {
            let others = row
                .cells
                .iter()
                .enumerate()
                .filter(|(column, cell)| *column != self.column && !cell.is_empty());
            let others = others.map(|(column, cell)| (roles.get(column).copied(), cell.as_str()));
            let [name, detail] = [Role::Name, Role::Detail]
                .map(|wanted| others.clone().find(|(role, _)| *role == Some(wanted)).map(|(_, cell)| cell));
            let keys =
                others.clone().filter(|(role, cell)| *role == Some(Role::Key) || (self.is_contact)(cell));
            let keys = keys.map(|(_, cell)| cell).collect();
            let others = Vec::from_iter(others.map(|(_, cell)| cell));
            Customer {
                line: row.line,
                id: row.cell(self.column),
                flaws: self.flaws(row, &others),
                others,
                name,
                detail,
                keys,
            }
        })
    }

    /// Number of cells of which only the beginning was read.
    pub fn shortened_cells(&self) -> usize {
        self.rows.iter().flat_map(|row| &row.cells).filter(|cell| is_cut(cell)).count()
    }

    fn flaws(&self, row: &Row, others: &[&str]) -> Vec<Flaw> {
        let id = row.cell(self.column);
        let is_only_contact = || (self.is_contact)(id) && !others.iter().any(|cell| (self.is_contact)(cell));
        let has_rows = |cell: &&str| {
            cell.lines().skip(1).any(|line| line.split([',', ';', '\t', '|']).count() >= row.cells.len())
        };
        let has_lost_digits = row.doubt(self.column).is_some_and(|why| why.contains("E+"));
        let flaws = [
            (Flaw::Total, row.cells.len() > 1 && row.is_total(self.column) && !(self.is_contact)(id)),
            (Flaw::Hidden, row.is_hidden),
            (
                Flaw::OpenQuote,
                others.iter().any(has_rows) || joins_customers(row, self.column, id, self.is_contact),
            ),
            (Flaw::Shifted, !id.is_empty() && !self.shape.fits(row, self.column) && !is_only_contact()),
            (Flaw::Reformatted, row.doubt(self.column).is_some()),
            (
                Flaw::NoText,
                has_lost_digits || self.title() == Some(id) || id.starts_with('(') && id.ends_with(')'),
            ),
        ];
        flaws.into_iter().filter_map(|(flaw, has_it)| has_it.then_some(flaw)).collect()
    }

    /// The list as a workbook, with a last column that has this title, and a text for each line. It leaves out lines without one,
    /// and a column whose texts `is_earlier` knows from an earlier call.
    pub fn with_column(
        &self,
        title: &str,
        is_earlier: fn(&str) -> bool,
        text_of: impl Fn(usize) -> Option<String>,
    ) -> io::Result<Vec<u8>> {
        let width = self.rows.iter().map(|row| row.cells.len()).fold(self.columns.len(), usize::max);
        let kept = Vec::from_iter(
            (0..width).filter(|column| !self.rows.iter().any(|row| is_earlier(row.cell(*column)))),
        );
        let titles = kept.iter().map(|&column| (self.columns.get(column).cloned().unwrap_or_default(), 18));
        let mut book = Workbook::new(Vec::new(), titles.chain([(title.into(), 90)]).collect())?;
        for row in &self.rows {
            let Some(added) = text_of(row.line) else { continue };
            book.push(kept.iter().map(|&column| row.cell(column)).chain([&*added]).map(Cell::Text))?;
        }
        book.finish()
    }
}

/// How wide the rows of a table are.
struct Shape {
    /// Number of columns up to the last one with a name. Without a header, that of most rows.
    filled: usize,
    /// Number of cells that most lines of a text have. A workbook does not store empty cells.
    cells: Option<usize>,
}

impl Shape {
    fn of(header: &[String], rows: &[Row], is_text: bool) -> Shape {
        let lines = || rows.iter().map(|row| &*row.cells).chain((!header.is_empty()).then_some(header));
        let cells = is_text.then(|| commonest(lines().map(<[String]>::len)));
        let filled = match header {
            [] => cells.unwrap_or_else(|| commonest(lines().map(filled_width))),
            names => filled_width(names),
        };
        Shape { filled, cells }
    }

    /// A missing cell cannot move the first column.
    fn fits(&self, row: &Row, column: usize) -> bool {
        filled_width(&row.cells) <= self.filled.max(column + 1)
            && self
                .cells
                .is_none_or(|cells| row.cells.len() == cells || column == 0 && row.cells.len() < cells)
    }
}

fn filled_width(cells: &[String]) -> usize {
    cells.iter().rposition(|cell| !cell.is_empty()).map_or(0, |last| last + 1)
}

/// The smallest of the widths that occur most often.
fn commonest(widths: impl Iterator<Item = usize>) -> usize {
    let mut counts = BTreeMap::new();
    widths.for_each(|width| *counts.entry(width).or_insert(0) += 1);
    counts.into_iter().rev().max_by_key(|(_, count)| *count).map_or(0, |(width, _)| width)
}

/// Refuses a document that reads as text, because any of its lines could be a member id. Shops export HTML under the name `.xls`.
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

/// Whether the lines of a row have another id of the kind of `known`. Logins have any form, so only their line tells them from a note.
fn joins_customers(row: &Row, column: usize, known: &str, is_contact: fn(&str) -> bool) -> bool {
    let is_id = |text: &str| {
        if is_contact(known) { is_contact(text) } else { row.joined.has_cells && text.is_ascii() }
    };
    row.joined.in_column(column).any(|text| is_like(text, known) || is_id(text))
}

fn no_customers() -> Unclear {
    Unclear::new("no_codes", "the file has no customers")
}

/// The number of rows before the first customer. In doubt a row is a customer, because a link too many does no harm.
fn header_rows(rows: &[Row], (first_full, column): (usize, usize), name: Option<&str>) -> usize {
    let is_named = |row: &Row| {
        name.is_some_and(|name| {
            name.trim().parse::<usize>().is_err()
                && row.cell(column).to_lowercase() == name.trim().to_lowercase()
        })
    };
    if let Some(index) = rows.iter().take(HEADER_ROWS).position(is_named) {
        return index + 1;
    }
    let is_title = |cell: &String| {
        let cell = cell.to_lowercase();
        let is_word = |word: &&str| {
            if word.is_ascii() {
                cell.split([' ', '_', '-']).any(|part| part.strip_prefix('e').unwrap_or(part) == *word)
            } else {
                cell.contains(word)
            }
        };
        NAME_WORDS.iter().any(is_word)
    };
    let is_header = |index: &usize| {
        let cells = &rows[*index].cells;
        cells.iter().all(|cell| !has_digit(cell) && !cell.contains('@')) && cells.iter().any(is_title)
    };
    // A column may lack its name, and a row with a cell too many is the first full one.
    let names_columns = |index: &usize| filled_width(&rows[*index].cells) > 1;
    let earlier = (0..first_full).filter(names_columns);
    earlier.chain([first_full, 0]).find(is_header).map_or(0, |index| index + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_phone(cell: &str) -> bool {
        cell.starts_with("010-") && cell.len() == 13
    }

    fn read(bytes: &[u8], column: Option<&str>) -> Result<Vec<String>, &'static str> {
        let options = CodeFileOptions { column: column.map(Into::into), ..CodeFileOptions::default() };
        let list = CustomerList::read(bytes, &options, is_phone).map_err(|unclear| unclear.reason)?;
        Ok(list.customers().filter(|row| row.flaws.is_empty()).map(|row| row.id.into()).collect())
    }

    #[test]
    fn each_way_to_write_a_list_gives_the_same_customers() {
        let phones = Ok(vec!["010-1111-2222".to_owned(), "010-3333-4444".to_owned()]);
        for (text, column) in [
            ("010-1111-2222\n010-3333-4444", None),
            ("\u{feff}전화번호\r\n010-1111-2222\r\n\r\n 010-3333-4444 \r\n", None),
            ("이름,연락처\n김,010-1111-2222\n이,010-3333-4444\n합계,2\n", Some("연락처")),
            ("VIP;\nName;Phone\nKim;010-1111-2222\nLee;010-3333-4444\n", Some("2")),
            ("이름,전화\n김,010-1111-2222,VIP\n이,010-3333-4444,VIP\n", Some("2")),
            ("kim\t010-1111-2222\nlee\t010-3333-4444\n", Some("2")),
        ] {
            assert_eq!(read(text.as_bytes(), column), phones, "{text}");
            let options = CodeFileOptions { column: column.map(Into::into), ..CodeFileOptions::default() };
            let list = CustomerList::read(text.as_bytes(), &options, is_phone).unwrap();
            let id_in = |line| list.customers().find(|row| row.line == line).map(|row| row.id.into());
            let book = list.with_column("Link", |_| false, id_in).unwrap();
            assert_eq!(read(&book, Some("link")), phones, "{text}");
        }
        assert_eq!(read(b"david\nheidi\n", None).unwrap(), ["david", "heidi"]);
    }

    #[test]
    fn a_file_without_a_clear_list_is_refused() {
        for (text, reason) in
            [("kim,1\nlee,2\n", "column"), ("phone\n", "no_codes"), (&"u\n".repeat(ROWS + 11), "too_large")]
        {
            assert_eq!(read(text.as_bytes(), None), Err(reason));
        }
        for text in
            ["전화,이름,전화,이름\n010-1111-2222,김,010-3333-4444,이\n", "010-1111-2222,010-3333-4444"]
        {
            assert_eq!(read(text.as_bytes(), Some("1")), Err("side_by_side"));
        }
    }

    #[test]
    fn a_row_whose_id_may_be_wrong_has_a_flaw() {
        for (text, column, flaw) in [
            ("a,x,1001\nb,x, 101,1002\n", "3", Flaw::Shifted),
            ("name,city,id,memo\nb,x, 101,1002,\n", "3", Flaw::Shifted),
            ("name,city,id,\na,x,1001,\nb,x,101,1002\n", "3", Flaw::Shifted),
            ("name,id,age\na,1001,30\n1002,40\n", "2", Flaw::Shifted),
            ("a,010-1111-2222,\"VIP\nb,010-3333-4444,\"x\"\n", "2", Flaw::OpenQuote),
            ("id,memo\nlee22,\"\nparkminsu,\"\n", "1", Flaw::OpenQuote),
            ("id,memo,age\nlee22,\",3\npark.minsu,\",4\n", "1", Flaw::OpenQuote),
            ("id,name,memo\nsunny_lee,이,\"VIP\npark,박\"\n", "1", Flaw::OpenQuote),
            ("a,010-1111-2222,\"\nb, 101,010-3333-4444,\"\n", "2", Flaw::OpenQuote),
            ("id\n1001\nid\n", "1", Flaw::NoText),
            ("1.01111E+15\n", "1", Flaw::NoText),
        ] {
            let options = CodeFileOptions { column: Some(column.into()), ..CodeFileOptions::default() };
            let list = CustomerList::read(text.as_bytes(), &options, is_phone).unwrap();
            assert_eq!(list.customers().last().unwrap().flaws.last(), Some(&flaw), "{text}");
        }
    }
}
