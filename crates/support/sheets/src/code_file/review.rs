//! Finds the valid codes that stand out or look damaged, and applies the user's answers to them.

use std::hash::Hash;

use super::{
    answers::{Answer, Answers},
    doubt::{Doubt, Reason},
    row::has_digit,
    shape::{Shape, Tally},
    unclear::Unclear,
};

/// What exports write for a missing value, in lower case.
const PLACEHOLDERS: [&str; 6] = ["null", "none", "nan", "undefined", "true", "false"];
/// Digits of a number that Excel keeps.
const EXACT_DIGITS: usize = 15;
/// Minimum number of codes before their trailing zeros cause a doubt. In fewer, they can be chance.
const ROUNDED_CODES: usize = 4;
/// Maximum number of doubts about shapes. The last one has all further shapes.
const SHAPES: usize = 10;
/// The same for the columns that rows fill.
const FILLINGS: usize = 5;
/// Maximum number of doubts about the first rows.
const FIRST_ROWS: usize = 3;

/// What is known about the row of a code.
#[derive(Clone, Copy)]
pub(super) struct Traits {
    /// Equal for rows that fill the same columns.
    pub(super) filling: u8,
    pub(super) is_hidden: bool,
    /// Whether an earlier code differs only in capitals and separators.
    pub(super) is_duplicate: bool,
}

/// The doubts about the codes of a file.
pub(super) struct Review<'a> {
    /// Each with its line.
    codes: &'a [(usize, String)],
    traits: &'a [Traits],
    answers: &'a Answers,
    /// Fewer than 32, so that each has a bit.
    doubts: Vec<(Reason, Doubt)>,
    /// The bits of the doubts about each code.
    marks: Vec<u32>,
    /// The bits of the doubts whose rows the user drops.
    dropped: u32,
}

impl<'a> Review<'a> {
    pub(super) fn new(
        codes: &'a [(usize, String)],
        traits: &'a [Traits],
        answers: &'a Answers,
    ) -> Review<'a> {
        Review { codes, traits, answers, doubts: Vec::new(), marks: vec![0; codes.len()], dropped: 0 }
    }

    /// Partners hide used codes. `hidden_column` is the number of the column, if the workbook hides it.
    pub(super) fn find_hidden(&mut self, hidden_column: Option<usize>) {
        if let Some(number) = hidden_column {
            self.add(
                Reason::HiddenColumn,
                |_| true,
                |_| format!("the codes are in the hidden column {number}"),
            );
        }
        let traits = self.traits;
        self.add(
            Reason::HiddenRows,
            |index| traits[index].is_hidden,
            |code| format!("{code} is hidden or filtered out, as used codes often are"),
        );
    }

    /// Finds what differs from the rest. A declared header says that the first row has a code.
    pub(super) fn find_odd_rows(&mut self, is_header_declared: bool) {
        let Review { codes, traits, .. } = *self;
        self.add(
            Reason::Duplicate,
            |index| traits[index].is_duplicate,
            |code| {
                format!("{code} is a duplicate: an earlier code is repeated with other capitals or hyphens")
            },
        );

        let shape = |index: usize| (!traits[index].is_duplicate).then(|| Shape::of(&codes[index].1));
        let shapes = self.add_groups(Reason::Shape, SHAPES, shape, |code, usual| {
            let others = usual.map_or("other rows".to_owned(), |usual| format!("codes such as {usual}"));
            format!("{code} has another shape than {others}, as a title, a total or a cut-off code has")
        });
        self.add_groups(
            Reason::Columns,
            FILLINGS,
            |index| Some(traits[index].filling),
            |code, _| format!("the row of {code} fills other columns than the rest"),
        );

        // A row with a shape of its own has its question already, and can hide a header below it.
        let usual = shapes.most_common();
        let is_regular = |shape: Shape| Some(shape) == usual || shapes.count(shape) > 1;
        let regular = (0..codes.len()).filter(|index| shape(*index).is_some_and(is_regular));
        self.find_outer_rows(regular, is_header_declared);
    }

    /// Finds a header or a total that has the shape of the codes, but other kinds of characters.
    fn find_outer_rows(&mut self, rows: impl DoubleEndedIterator<Item = usize> + Clone, skips_first: bool) {
        let codes = self.codes;
        let mut rest = Characters::default();
        for index in rows.clone() {
            rest.add(Characters::of(&codes[index].1));
        }

        let mut rows = rows.peekable();
        let mut outer = Vec::new();
        while !skips_first && outer.len() < FIRST_ROWS {
            let Some(&index) = rows.peek() else { break };
            let own = Characters::of(&codes[index].1);
            let below = rest.without(own);
            // Random codes can lack a digit too, so one that does proves nothing about the first row.
            if !(own.digits == 0 && below.digits * 2 >= below.rows || own.is_unlike(below)) {
                break;
            }
            outer.push((index, "the first row is unlike the codes below it", "a header"));
            rest = below;
            rows.next();
        }
        if let Some(index) = rows.next_back() {
            let own = Characters::of(&codes[index].1);
            if own.is_unlike(rest.without(own)) {
                outer.push((index, "the last row is unlike the codes above it", "a total"));
            }
        }

        for (row, place, guess) in outer {
            self.add(
                Reason::OuterRow,
                |index| index == row,
                |code| format!("{code} can be {guess}: {place}"),
            );
        }
    }

    /// Finds what a spreadsheet or an export has done to the codes. `title` is that of their column.
    pub(super) fn find_damage(&mut self, title: Option<&str>) {
        let codes = self.codes;
        let is_placeholder = |index: usize| {
            let code = &codes[index].1;
            let is_punctuation = !code.bytes().any(|byte| byte.is_ascii_alphanumeric());
            is_punctuation || PLACEHOLDERS.iter().chain(&title).any(|word| code.eq_ignore_ascii_case(word))
        };
        self.add(Reason::Placeholder, is_placeholder, |code| {
            format!("{code:?} looks like a header or a missing value")
        });

        self.add_whole_shapes(Reason::Rounded, ROUNDED_CODES, is_rounded, |code| {
            format!(
                "numbers such as {code} have only zeros after {EXACT_DIGITS} digits, as if a spreadsheet had rounded \
                 them. Use the partner's file itself"
            )
        });
        self.add_whole_shapes(Reason::PhoneNumbers, 1, is_phone_number, |code| {
            format!("codes such as {code} look like phone numbers. Check the file and --column")
        });
        self.find_lost_zeros();
    }

    /// Finds numbers that are shorter than other codes, while no number begins with 0.
    fn find_lost_zeros(&mut self) {
        // A dropped title or total must not set the length of the codes.
        let codes = self.codes;
        let left = (0..codes.len()).filter(|index| !self.is_dropped(*index)).map(|index| &*codes[index].1);
        let numbers = left.clone().filter(|code| is_number(code));
        if numbers.clone().any(|number| number.len() > 1 && number.starts_with('0')) {
            return;
        }

        // A single row with letters is rather a note than a code.
        let shapes = Tally::of(left.filter(|code| has_digit(code)).map(Shape::of));
        let repeated = shapes.iter().filter(|(shape, count)| *count > 1 && !shape.has_separators());
        let lengths = repeated.map(|(shape, _)| shape.length).chain(numbers.map(str::len));
        let length = lengths.max().unwrap_or_default();

        let is_short = Vec::from_iter((0..codes.len()).map(|index| {
            let code = &codes[index].1;
            code.len() < length && is_number(code) && !self.is_dropped(index)
        }));
        self.add(
            Reason::LostZeros,
            |index| is_short[index],
            |code| {
                format!(
                    "{code} is shorter than the {length} characters of other codes, as if a spreadsheet had removed \
                     its leading zeros. Use the partner's file itself"
                )
            },
        );
    }

    /// The doubts without an answer. One whose rows other answers have dropped needs none.
    ///
    /// # Errors
    ///
    /// If an answer names a line without such a doubt.
    pub(super) fn open_doubts(&self) -> Result<Vec<Doubt>, Unclear> {
        let is_doubt =
            |wanted, line| self.doubts.iter().any(|(own, doubt)| (*own, doubt.line) == (wanted, line));
        self.answers.check_lines(is_doubt)?;

        let left =
            self.marks.iter().filter(|marks| **marks & self.dropped == 0).fold(0, |all, own| all | own);
        let open = self.doubts.iter().enumerate().filter(|(bit, (reason, doubt))| {
            left >> bit & 1 == 1 && self.answers.to(*reason, doubt.line).is_none()
        });

        // A cause, such as lost zeros, comes before the shapes that it explains.
        let mut open = Vec::from_iter(open.map(|(_, doubt)| doubt));
        open.sort_by_key(|(reason, _)| reason.stands_out());
        Ok(open.into_iter().map(|(_, doubt)| doubt.clone()).collect())
    }

    pub(super) fn is_dropped(&self, index: usize) -> bool {
        self.marks[index] & self.dropped != 0
    }

    /// Adds a doubt about the codes at some indexes, if there are any. `why` gets the first code.
    fn add(&mut self, reason: Reason, is_meant: impl Fn(usize) -> bool, why: impl FnOnce(&str) -> String) {
        let bit = 1 << self.doubts.len();
        let mut first = None;
        let mut count = 0;
        for index in (0..self.codes.len()).filter(|index| is_meant(*index)) {
            self.marks[index] |= bit;
            first.get_or_insert(index);
            count += 1;
        }

        let Some((line, code)) = first.map(|index| &self.codes[index]) else { return };
        if self.answers.to(reason, *line) == Some(Answer::Drop) {
            self.dropped |= bit;
        }
        self.doubts.push((reason, Doubt::new(reason, count, (*line, code), why(code))));
    }

    /// Adds a doubt for each value but the most common one, up to `most`. `why` gets the first code with that
    /// value, and the first with the most common one.
    fn add_groups<T: Copy + Eq + Hash>(
        &mut self,
        reason: Reason,
        most: usize,
        value_of: impl Fn(usize) -> Option<T>,
        why: impl Fn(&str, Option<&str>) -> String,
    ) -> Tally<T> {
        let codes = self.codes;
        let tally = Tally::of((0..codes.len()).filter_map(&value_of));
        let usual = tally.most_common();
        let example = usual.and_then(|usual| (0..codes.len()).find(|index| value_of(*index) == Some(usual)));

        // The number of each code's group, from 1, in the order of the file.
        let mut values = Vec::new();
        let mut groups = vec![0_u8; codes.len()];
        for (index, group) in groups.iter_mut().enumerate() {
            let Some(value) = value_of(index).filter(|value| Some(*value) != usual) else { continue };
            if values.len() <= most && !values.contains(&value) {
                values.push(value);
            }
            *group = values.iter().position(|own| *own == value).map_or(most, |own| most.min(own + 1)) as u8;
        }

        for group in 1..=values.len().min(most) {
            let further =
                if values.len() > most && group == most { ". Further rows differ in other ways" } else { "" };
            let why = |code: &str| why(code, example.map(|index| &*codes[index].1)) + further;
            self.add(reason, |index| usize::from(groups[index]) == group, why);
        }
        tally
    }

    /// Adds a doubt about the shapes whose numbers all have a trait. So no title or total can hide it.
    fn add_whole_shapes(
        &mut self,
        reason: Reason,
        least: usize,
        has_trait: fn(&str) -> bool,
        why: impl FnOnce(&str) -> String,
    ) {
        let codes = self.codes;
        let numbers =
            || codes.iter().map(|(_, code)| &**code).filter(|code| !code.contains(char::is_alphabetic));
        let all = Tally::of(numbers().map(Shape::of));
        let marked = Tally::of(numbers().filter(|code| has_trait(code)).map(Shape::of));
        let is_whole = |shape| marked.count(shape) >= least.max(all.count(shape));
        self.add(reason, |index| has_trait(&codes[index].1) && is_whole(Shape::of(&codes[index].1)), why);
    }
}

/// Some rows, and how many of them have each kind of character.
#[derive(Clone, Copy, Default)]
struct Characters {
    rows: usize,
    digits: usize,
    capitals: usize,
    small_letters: usize,
}

impl Characters {
    fn of(code: &str) -> Characters {
        let has = |kind: fn(&u8) -> bool| usize::from(code.as_bytes().iter().any(kind));
        Characters {
            rows: 1,
            digits: has(u8::is_ascii_digit),
            capitals: has(u8::is_ascii_uppercase),
            small_letters: has(u8::is_ascii_lowercase),
        }
    }

    fn add(&mut self, other: Characters) {
        self.rows += other.rows;
        self.digits += other.digits;
        self.capitals += other.capitals;
        self.small_letters += other.small_letters;
    }

    fn without(self, other: Characters) -> Characters {
        Characters {
            rows: self.rows - other.rows,
            digits: self.digits - other.digits,
            capitals: self.capitals - other.capitals,
            small_letters: self.small_letters - other.small_letters,
        }
    }

    /// Whether this row alone has a kind of character, or alone lacks a digit. One other row tells nothing.
    fn is_unlike(self, others: Characters) -> bool {
        let kinds = [
            (self.digits, others.digits),
            (self.capitals, others.capitals),
            (self.small_letters, others.small_letters),
        ];
        others.rows > 1 && (kinds.contains(&(1, 0)) || self.digits == 0 && others.digits == others.rows)
    }
}

fn is_number(code: &str) -> bool {
    code.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_rounded(code: &str) -> bool {
    let is_long_number = code.len() > EXACT_DIGITS && is_number(code);
    is_long_number && !code.starts_with('0') && code[EXACT_DIGITS..].bytes().all(|digit| digit == b'0')
}

/// A Korean mobile number, such as 010-1234-5678.
fn is_phone_number(code: &str) -> bool {
    let is_digits = |part: &str| part.len() == 4 && is_number(part);
    code.strip_prefix("010-")
        .and_then(|rest| rest.split_once('-'))
        .is_some_and(|(a, b)| is_digits(a) && is_digits(b))
}
