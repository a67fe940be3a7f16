//! Reads a list of customers with all its columns, and writes it again with one more.

use std::io;

use dibs_model::UserId;

use super::{
    CodeFileOptions,
    layout::find_column,
    read_rows,
    row::{Row, has_digit, is_cut},
    unclear::Unclear,
};
use crate::{Cell, Workbook};

/// Most customers of a file.
const ROWS: usize = 100_000;
/// Most memory of their cells.
const BYTES: usize = 64 << 20;
/// Most rows before the first customer.
const HEADER_ROWS: usize = 10;
/// Words in the name of a column with customers, in lower case.
const NAME_WORDS: [&str; 14] = [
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
];
/// What people write for an id that they lack, in upper case.
const FILLERS: [&str; 9] = ["없음", "미입력", "미기재", "미등록", "비회원", "모름", "#N/A", "N/A", "NULL"];

/// The rows of a file that each name a customer.
pub struct CustomerList {
    /// The name of each column. Empty without a header.
    pub columns: Vec<String>,
    /// Index of the column with the user ids.
    pub column: usize,
    rows: Vec<Row>,
}

impl CustomerList {
    /// Finds the customers. A table with several columns needs `options.column`.
    ///
    /// # Errors
    /// If it is not clear who the customers are, or the file is past a limit.
    pub fn read(
        bytes: &[u8],
        options: &CodeFileOptions,
        is_phone: fn(&str) -> bool,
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
        let columns = rows.drain(..header).next_back().map_or(Vec::new(), |row| row.cells);
        keep_customers(&mut rows, column, options.as_is, is_phone)?;
        let list = CustomerList { columns, column, rows };
        list.check(options.as_is).map(|()| list)
    }

    /// The line and the user id of each row.
    pub fn users(&self) -> impl Iterator<Item = (usize, &str)> {
        self.rows.iter().map(|row| (row.line, row.cell(self.column)))
    }

    /// Number of cells of which only the beginning was read.
    pub fn shortened_cells(&self) -> usize {
        self.rows.iter().flat_map(|row| &row.cells).filter(|cell| is_cut(cell)).count()
    }

    fn check(&self, is_confirmed: bool) -> Result<(), Unclear> {
        for (row, (line, user)) in self.rows.iter().zip(self.users()) {
            let refuse = |reason, why: &str| Err(Unclear::at(reason, line, user, why));
            if row.is_hidden && !is_confirmed {
                return refuse(
                    "hidden_rows",
                    "the row is hidden or filtered out. Copy the visible rows into a new file, or confirm it with --as-is",
                );
            } else if let Some(why) = row.doubt(self.column).filter(|why| !is_confirmed || why.contains("E+"))
            {
                return refuse("changed_by_excel", why);
            } else if user.starts_with('(') && user.ends_with(')') || UserId::check(user).is_err() {
                return refuse(
                    "not_a_user",
                    "the cell must have a text of up to 128 bytes in one line, and no date or formula",
                );
            }
        }
        if self.rows.is_empty() { Err(no_customers()) } else { Ok(()) }
    }

    /// The list as a workbook, with a last column that has this title, and a text for each user.
    pub fn with_column(&self, title: &str, text_of: impl Fn(&str) -> String) -> io::Result<Vec<u8>> {
        let width = self.rows.iter().map(|row| row.cells.len()).fold(self.columns.len(), usize::max);
        let titles = (0..width).map(|column| (self.columns.get(column).cloned().unwrap_or_default(), 18));
        let mut book = Workbook::new(Vec::new(), titles.chain([(title.into(), 90)]).collect())?;
        for row in &self.rows {
            let added = text_of(row.cell(self.column));
            book.push((0..width).map(|column| row.cell(column)).chain([&*added]).map(Cell::Text))?;
        }
        book.finish()
    }
}

/// Removes rows of sums. A row without a customer is refused, or with `as_is` removed.
fn keep_customers(
    rows: &mut Vec<Row>,
    column: usize,
    as_is: bool,
    is_phone: fn(&str) -> bool,
) -> Result<(), Unclear> {
    rows.retain(|row| !(row.cells.len() > 1 && row.is_total(column)));
    let has_phones = rows.iter().filter(|row| is_phone(row.cell(column))).count() * 3 > rows.len();
    let is_nobody = |row: &Row| {
        let cell = row.cell(column);
        (is_filler(cell) || has_phones && !is_phone(cell) && !cell.contains('@'))
            && row.doubt(column).is_none()
    };
    // A later quotation mark closes a forgotten one, and the rows between them become one cell.
    let has_rows = |cell: &String| {
        cell.lines().skip(1).any(|line| line.split([',', ';', '\t']).nth(column).is_some_and(is_phone))
    };
    rows.retain(|row| !(as_is && is_nobody(row)));
    rows.iter().try_for_each(|row| {
        if is_nobody(row) {
            let why = "the row names no customer. Correct it, or leave such rows out with --as-is";
            Err(Unclear::at("empty_cell", row.line, row.cell(column), why))
        } else if has_phones && !as_is && row.cells.iter().any(has_rows) {
            Err(Unclear::at(
                "open_quote",
                row.line,
                "",
                "a cell has the rows after it. Close its quotation mark",
            ))
        } else {
            Ok(())
        }
    })
}

/// Whether many people can have this cell, such as `-`, `#N/A` or a masked number. They would share one coupon.
fn is_filler(cell: &str) -> bool {
    let digits = cell.replace([' ', '-', '.'], "");
    !cell.contains(|char: char| char.is_alphanumeric() && char != '0')
        || FILLERS.contains(&&*cell.to_uppercase())
        || cell.contains("**")
        || cell.starts_with('@') && cell.contains('.')
        || digits.starts_with("01") && digits.ends_with("00000000")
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
    // A column may lack its name.
    [first_full, 0].into_iter().find(is_header).map_or(0, |index| index + 1)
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
        Ok(list.users().map(|(_, user)| user.into()).collect())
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
            let book = CustomerList::read(text.as_bytes(), &options, is_phone)
                .unwrap()
                .with_column("Link", str::to_owned)
                .unwrap();
            assert_eq!(read(&book, Some("link")), phones, "{text}");
        }
        assert_eq!(read(b"david\nheidi\n", None).unwrap(), ["david", "heidi"]);
    }

    #[test]
    fn a_list_that_could_give_a_wrong_link_is_refused() {
        for (text, column, reason) in [
            ("kim,1\nlee,2\n", None, "column"),
            ("kim,1\nlee,\n", Some("2"), "empty_cell"),
            ("kim\n-\n", None, "empty_cell"),
            ("M1\n비회원\n", None, "empty_cell"),
            ("a@b.kr\n@naver.com\n", None, "empty_cell"),
            ("a,x,010-1111-2222\nb,x, 101,010-3333-4444\n", Some("3"), "empty_cell"),
            ("a,010-1111-2222,\"VIP\nb,010-3333-4444,\"x\"\n", Some("2"), "open_quote"),
            ("010-****-0001\n", None, "empty_cell"),
            ("010-1111-2222\n010-0000-0000\n", None, "empty_cell"),
            ("010-1111-2222\n모름\n010-3333-4444\n", None, "empty_cell"),
            ("1.01111E+15\n", None, "changed_by_excel"),
            (&"x".repeat(129), None, "not_a_user"),
            ("phone\n", None, "no_codes"),
            (&"u\n".repeat(ROWS + 11), None, "too_large"),
        ] {
            assert_eq!(read(text.as_bytes(), column), Err(reason));
        }
    }
}
