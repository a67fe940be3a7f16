//! Lists in many shapes, with titles, notes, totals, amounts and separators. Each is imported exactly, or
//! gets questions whose true answers import it exactly.

use proptest::{collection::vec, option, prelude::*, sample::select};

use super::*;

/// `#` is a digit, `@` a capital, `*` either, and `?` also a small letter.
const PATTERNS: [&str; 12] = [
    "************",
    "****-****-****",
    "GIFT-******",
    "GIFT-@@@@@@",
    "@@@@@@@@",
    "#############",
    "0######",
    "####-####-####-####",
    "CODE_@@##",
    "*****",
    "??????????",
    "PIN######",
];
const TITLES: [&str; 9] = [
    "STARBUCKS5000",
    "2027-01-10",
    "20270110",
    "Summer 2027",
    "여름 이벤트 쿠폰",
    "Partner",
    "GIFT-CARDS",
    "EVENT_27",
    "5,000원권",
];
const HEADERS: [&str; 9] =
    ["code", "CODE", "Column1", "쿠폰번호", "coupon_code", "Gutschein", "PIN1", "0", "Serial No"];
const NOTES: [&str; 8] =
    ["Total", "TOTAL", "Summe", "합계", "총 3건", "Valid for 30 days", "2027-12-31", "END"];

#[derive(Debug)]
struct List {
    codes: Vec<String>,
    title: Option<&'static str>,
    header: Option<&'static str>,
    /// Its cell, and whether it is in the column of the codes.
    note: Option<(&'static str, bool)>,
    /// `None` for a single column. Otherwise the rows have a number, a code and an amount.
    separator: Option<char>,
    amount: &'static str,
    names_column: bool,
}

fn code(pattern: &str, random: &[u8]) -> String {
    const SYMBOLS: &[u8] = b"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    let symbol = |(sign, random): (char, &u8)| {
        let symbols = match sign {
            '#' => &SYMBOLS[..10],
            '@' => &SYMBOLS[10..36],
            '*' => &SYMBOLS[..36],
            '?' => SYMBOLS,
            _ => return sign,
        };
        symbols[usize::from(*random) % symbols.len()].into()
    };
    pattern.chars().zip(random).map(symbol).collect()
}

fn lists() -> impl Strategy<Value = List> {
    let codes = (select(&PATTERNS[..]), vec(vec(any::<u8>(), 20), 4..30)).prop_map(|(pattern, random)| {
        let mut seen = std::collections::HashSet::new();
        Vec::from_iter(
            random.iter().map(|random| code(pattern, random)).filter(|code| seen.insert(code.clone())),
        )
    });
    let above = (option::of(select(&TITLES[..])), option::of(select(&HEADERS[..])));
    let note = option::of((select(&NOTES[..]), any::<bool>()));
    let table =
        (option::of(select(&[',', ';', '\t', '|'][..])), select(&["5000", "5,000"][..]), any::<bool>());
    (codes, above, note, table).prop_map(
        |(codes, (title, header), note, (separator, amount, names_column))| List {
            codes,
            title,
            header,
            note,
            separator,
            amount,
            names_column,
        },
    )
}

impl List {
    fn text(&self) -> String {
        let row = |cells: [&str; 3]| {
            let Some(separator) = self.separator else { return format!("{}\n", cells[1]) };
            let quoted =
                cells.map(|cell| if cell.contains(separator) { format!("\"{cell}\"") } else { cell.into() });
            quoted.join(&separator.to_string()) + "\n"
        };
        let alone = |cell, is_in_column: bool| match is_in_column || self.separator.is_none() {
            true => row(["", cell, ""]),
            false => row([cell, "", "15000"]),
        };

        let mut text = String::new();
        text.extend(self.title.map(|title| alone(title, true)));
        text.extend(self.header.map(|header| row(["no", header, "amount"])));
        text.extend(
            (1..).zip(&self.codes).map(|(number, code)| row([&number.to_string(), code, self.amount])),
        );
        text.extend(self.note.map(|(note, is_in_column)| alone(note, is_in_column)));
        text
    }

    /// Whether a row that is no code could be one of this list, so that nobody can tell them apart.
    fn has_lookalike(&self) -> bool {
        let kinds = |text: &str| {
            [u8::is_ascii_digit, u8::is_ascii_uppercase, u8::is_ascii_lowercase]
                .map(|kind| text.as_bytes().iter().any(kind))
        };
        let is_like = |text: &str, code: &str| {
            shape::Shape::of(text) == shape::Shape::of(code) && kinds(text) == kinds(code)
        };
        let others = self.title.into_iter().chain(self.header).chain(self.note.map(|(note, _)| note));
        others.filter(|text| row::is_code(text)).any(|text| self.codes.iter().any(|code| is_like(text, code)))
    }

    /// Answers as a person who knows the list. Returns the codes, and the number of rounds of questions.
    fn import(&self) -> (Vec<String>, usize) {
        let title = self.header.filter(|_| self.names_column);
        let mut options = choose(title.unwrap_or(if self.separator.is_some() { "2" } else { "" }));
        let mut keep = Vec::new();
        let mut drop = Vec::new();
        let mut rounds = 0;
        loop {
            let answers = Answers::parse(&keep.join(","), &drop.join(",")).unwrap();
            let unclear = match CodeFile::read(self.text().as_bytes(), &options, &answers) {
                Ok(file) => return (file.codes().map(str::to_owned).collect(), rounds),
                Err(unclear) => unclear,
            };
            if unclear.reason == "separator" && options.separator.is_none() {
                options.separator = self.separator.map(String::from);
                continue;
            }

            assert!(!unclear.doubts.is_empty() && rounds == 0, "{unclear}");
            rounds += 1;
            for doubt in unclear.doubts {
                if self.codes.contains(&doubt.cell) { &mut keep } else { &mut drop }.push(doubt.name);
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: dibs_cases::count(20_000),
        max_global_rejects: u32::MAX,
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn each_list_is_imported_exactly_after_one_round_of_questions(list in lists()) {
        prop_assume!(list.codes.len() >= 4 && !list.has_lookalike());
        let (codes, rounds) = list.import();
        prop_assert_eq!(&codes, &list.codes, "{}", list.text());

        // Only chance makes an outer code of a plain list look like a word.
        let is_plain = list.title.is_none() && list.header.is_none() && list.note.is_none();
        let is_uniform = |kind: fn(&u8) -> bool| {
            let count = list.codes.iter().filter(|code| code.as_bytes().iter().any(kind)).count();
            count == 0 || count == list.codes.len()
        };
        if is_plain && [u8::is_ascii_digit, u8::is_ascii_uppercase, u8::is_ascii_lowercase].into_iter().all(is_uniform) {
            prop_assert_eq!(rounds, 0, "{}", list.text());
        }
    }
}
