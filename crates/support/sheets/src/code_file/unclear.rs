//! Why the codes of a file are not clear.

use std::fmt;

use super::doubt::Doubt;

/// Maximum number of columns or sheets that a message names.
const NAMED: usize = 20;
/// Maximum number of them to choose from.
const CHOICES: usize = 256;

/// Why nothing is read. Its text names the line and the next step. The other fields let a program say it in
/// other words.
#[derive(Debug, PartialEq, Eq)]
pub struct Unclear {
    /// Stable name of the cause.
    pub reason: &'static str,
    /// The line, from 1, and its cell.
    pub place: Option<(usize, String)>,
    /// The columns, sheets or separators to choose from.
    pub choices: Vec<String>,
    /// All doubts that need an answer. `reason` and `place` are those of the first.
    pub doubts: Vec<Doubt>,
    detail: Box<str>,
}

impl Unclear {
    pub(super) fn new(reason: &'static str, detail: impl ToString) -> Unclear {
        Unclear {
            reason,
            place: None,
            choices: Vec::new(),
            doubts: Vec::new(),
            detail: detail.to_string().into(),
        }
    }

    pub(super) fn at(reason: &'static str, line: usize, cell: &str, detail: impl fmt::Display) -> Unclear {
        Unclear { place: Some((line, cell.into())), ..Unclear::new(reason, format!("line {line}: {detail}")) }
    }

    pub(super) fn among(self, choices: &[impl ToString]) -> Unclear {
        Unclear { choices: choices.iter().take(CHOICES).map(ToString::to_string).collect(), ..self }
    }

    /// Joins the first few names for a message.
    pub(super) fn some_of(names: &[String]) -> String {
        names[..names.len().min(NAMED)].join(", ") + if names.len() > NAMED { ", …" } else { "" }
    }

    /// Asks about one or more doubts, each on a line of its own.
    pub(super) fn of_doubts(doubts: Vec<Doubt>) -> Unclear {
        let detail = match &doubts[..] {
            [only] => only.to_string(),
            all => {
                let lines = Vec::from_iter(all.iter().map(Doubt::to_string));
                format!("{} doubts need an answer:\n{}", all.len(), lines.join(".\n"))
            }
        };
        let Doubt { reason, line, cell, .. } = &doubts[0];
        let first = Unclear { place: Some((*line, cell.clone())), ..Unclear::new(reason, detail) };
        Unclear { doubts, ..first }
    }
}

impl fmt::Display for Unclear {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.detail)
    }
}
