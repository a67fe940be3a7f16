//! Takes the codes from their column row by row, and keeps of the other rows only what its checks need.

use std::{
    collections::BTreeMap,
    hash::{BuildHasher, Hasher, RandomState},
};

use dibs_model::{limits, simple_code};
use hashbrown::HashTable;

use super::{
    answers::Answers,
    bounds::COLUMNS,
    doubt::{Doubt, Reason},
    joined::{Joined, is_like},
    layout::Layout,
    review::{Review, Traits},
    row::{Row, is_code},
    unclear::Unclear,
};

/// Maximum number of rows that were left out and are listed.
const LISTED: usize = 20;
/// Maximum length of each cell of a row that a doubt shows.
const SHOWN_CHARS: usize = 64;

/// A row without a code of its own.
#[derive(Debug, PartialEq, Eq)]
pub struct LeftOut {
    /// From 1.
    pub line: usize,
    /// Its content.
    pub text: String,
    /// `header`, `dropped`, `empty` or `repeated`.
    pub reason: &'static str,
}

pub(super) struct Column {
    pub(super) layout: Layout,
    pub(super) codes: Vec<(usize, String)>,
    /// One for each code.
    traits: Vec<Traits>,
    /// Indexes of `codes`, by their letters and digits.
    seen: HashTable<u32>,
    /// Indexes of the codes that spell an earlier one in another way, by their own spelling.
    duplicates: HashTable<u32>,
    hasher: RandomState,
    /// The different sets of columns that rows fill.
    fillings: Vec<Filling>,
    pub(super) left_out: LeftOutRows,
    /// Last line of the header that has a text.
    pub(super) header_end: usize,
    /// The cell of that line in the column.
    title: Option<String>,
    joined_in_header: Joined,
    /// The doubts about rows that cannot be imported.
    unusable: Vec<(Reason, Doubt)>,
}

/// A set of columns, and the first row that fills them.
struct Filling {
    /// One bit for each column.
    columns: [u64; COLUMNS / 64],
    line: usize,
    text: String,
}

/// The rows that are not imported.
#[derive(Default)]
pub(super) struct LeftOutRows {
    /// The first rows of each reason.
    rows: Vec<LeftOut>,
    pub(super) counts: BTreeMap<&'static str, usize>,
}

impl LeftOutRows {
    fn add(&mut self, line: usize, text: &str, reason: &'static str) {
        let count = self.counts.entry(reason).or_default();
        *count += 1;
        if *count <= LISTED {
            self.rows.push(LeftOut { line, text: text.into(), reason });
        }
    }

    /// The rows to list. Repeated codes come last, because they are the least surprise.
    pub(super) fn take_listed(&mut self) -> Vec<LeftOut> {
        let mut rows = std::mem::take(&mut self.rows);
        rows.sort_by_key(|row| {
            ["header", "dropped", "empty", "repeated"].iter().position(|reason| *reason == row.reason)
        });
        rows.truncate(LISTED);
        rows.sort_by_key(|row| row.line);
        rows
    }
}

impl Column {
    pub(super) fn new(layout: Layout) -> Column {
        Column {
            layout,
            codes: Vec::new(),
            traits: Vec::new(),
            seen: HashTable::new(),
            duplicates: HashTable::new(),
            hasher: RandomState::new(),
            fillings: Vec::new(),
            left_out: LeftOutRows::default(),
            header_end: 0,
            title: None,
            joined_in_header: Joined::default(),
            unusable: Vec::new(),
        }
    }

    pub(super) fn add(&mut self, row: &Row) {
        let column = self.layout.column;
        let cell = row.cell(column);
        let first_text = || row.cells.iter().find(|cell| !cell.is_empty()).map_or("", String::as_str);

        if row.line <= self.layout.header_end && self.codes.is_empty() {
            self.header_end = row.line;
            self.title = Some(cell.into());
            self.joined_in_header.add(&row.joined);
            return self.left_out.add(row.line, if cell.is_empty() { first_text() } else { cell }, "header");
        }
        if cell.is_empty() {
            self.note_unusable(Reason::EmptyCell, (row.line, first_text()), || "the row has no code".into());
            return self.left_out.add(row.line, first_text(), "empty");
        }

        let joined_in_header = std::mem::take(&mut self.joined_in_header);
        for (line, joined) in [(self.header_end, &joined_in_header), (row.line, &row.joined)] {
            if let Some(code) = joined.in_column(column).find(|text| is_like(text, cell)) {
                self.note_unusable(Reason::OpenQuote, (line, code), || {
                    format!("a quotation mark joins several lines, so {code} is part of another cell")
                });
            }
        }

        if let Some(why) = row.doubt(column) {
            self.note_unusable(Reason::ChangedByExcel, (row.line, cell), || why.to_owned());
        } else if !is_code(cell) {
            self.note_unusable(Reason::NotACode, (row.line, cell), || explain_invalid(cell));
        } else {
            return self.take_code(row);
        }
        self.left_out.add(row.line, cell, "dropped");
    }

    fn note_unusable(&mut self, reason: Reason, place: (usize, &str), why: impl FnOnce() -> String) {
        match self.unusable.iter_mut().find(|(own, _)| *own == reason) {
            Some((_, doubt)) => doubt.count += 1,
            None => self.unusable.push((reason, Doubt::new(reason, 1, place, why()))),
        }
    }

    fn take_code(&mut self, row: &Row) {
        let code = row.cell(self.layout.column);
        let filling = self.filling_of(row);
        let Column { codes, traits, seen, duplicates, hasher, .. } = self;
        let code_at = |index: &u32| codes[*index as usize].1.as_str();

        let simple_hash = hash_simple(hasher, code);
        let alike =
            seen.find(simple_hash, |index| simple_code(code_at(index)).eq(simple_code(code))).copied();
        let same = match alike {
            Some(index) if code_at(&index) != code => {
                duplicates.find(hasher.hash_one(code), |index| code_at(index) == code).copied()
            }
            _ => alike,
        };
        if let Some(index) = same {
            traits[index as usize].is_hidden |= row.is_hidden;
            return self.left_out.add(row.line, code, "repeated");
        }

        let index = codes.len() as u32;
        if alike.is_some() {
            duplicates.insert_unique(hasher.hash_one(code), index, |index| hasher.hash_one(code_at(index)));
        } else {
            seen.insert_unique(simple_hash, index, |index| hash_simple(hasher, code_at(index)));
        }
        traits.push(Traits { filling, is_hidden: row.is_hidden, is_duplicate: alike.is_some() });
        codes.push((row.line, code.into()));
    }

    /// A number for the columns that a row fills. After 255 different ones, all others share a number.
    fn filling_of(&mut self, row: &Row) -> u8 {
        let mut filling = [0; COLUMNS / 64];
        for (column, cell) in row.cells.iter().enumerate() {
            filling[column / 64] |= u64::from(!cell.is_empty()) << (column % 64);
        }

        let known = self.fillings.len();
        let number = self.fillings.iter().position(|own| own.columns == filling).unwrap_or(known);
        if number == known && known < u8::MAX.into() {
            let cells =
                row.cells.iter().filter(|cell| !cell.is_empty()).map(|cell| format!("{cell:.SHOWN_CHARS$}"));
            let text = Unclear::some_of(&Vec::from_iter(cells));
            self.fillings.push(Filling { columns: filling, line: row.line, text });
        }
        number as u8
    }

    /// Applies the answers after the last row. Returns the number of remaining codes that the workbook hides.
    ///
    /// # Errors
    ///
    /// With all doubts that have no answer.
    pub(super) fn settle(&mut self, answers: &Answers, is_hidden: bool) -> Result<usize, Unclear> {
        let mut review = Review::new(&self.codes, &self.traits, answers);
        review.find_hidden(is_hidden.then_some(self.layout.column + 1));
        review.find_odd_rows(self.layout.is_header_declared);
        review.find_damage(self.title.as_deref());

        let unusable =
            self.unusable.iter().filter(|(reason, doubt)| answers.to(*reason, doubt.line).is_none());
        let mut open = Vec::from_iter(unusable.map(|(_, doubt)| doubt.clone()));
        open.extend(review.open_doubts()?);
        for doubt in open.iter_mut().filter(|doubt| doubt.reason == Reason::Columns.name()) {
            doubt.row = self.fillings.iter().find(|own| own.line == doubt.line).map(|own| own.text.clone());
        }
        if !open.is_empty() {
            return Err(Unclear::of_doubts(open));
        }

        let is_dropped = Vec::from_iter((0..self.codes.len()).map(|index| review.is_dropped(index)));
        let mut rows = is_dropped.iter().zip(&self.traits);
        let mut hidden = 0;
        self.codes.retain(|(line, code)| {
            let (is_dropped, traits) = rows.next().expect("each code has its traits");
            if *is_dropped {
                self.left_out.add(*line, code, "dropped");
            } else if is_hidden || traits.is_hidden {
                hidden += 1;
            }
            !is_dropped
        });
        if self.codes.is_empty() { Err(no_codes()) } else { Ok(hidden) }
    }
}

fn hash_simple(hasher: &RandomState, code: &str) -> u64 {
    let mut bytes = [0; limits::CODE_BYTES];
    let mut length = 0;
    for (byte, char) in bytes.iter_mut().zip(simple_code(code)) {
        *byte = char as u8;
        length += 1;
    }
    let mut hasher = hasher.build_hasher();
    hasher.write(&bytes[..length]);
    hasher.finish()
}

pub(super) fn no_codes() -> Unclear {
    Unclear::new("no_codes", "the file has no codes")
}

fn explain_invalid(cell: &str) -> String {
    let is_decimal =
        cell.strip_suffix(".0").is_some_and(|whole| whole.bytes().all(|byte| byte.is_ascii_digit()));
    let why = if is_decimal {
        "It was saved as a decimal number, which can lose digits. Export the column as text".to_owned()
    } else {
        format!("A code has 1 to {} characters, and only A-Z, a-z, 0-9, '-' and '_'", limits::CODE_BYTES)
    };
    format!("{cell:?} is not a code. {why}")
}
