//! Cells as their file has them, for a list that is written again.

use std::sync::Arc;

use jiff::{SignedDuration, civil::date};

use crate::{Cell, NumberFormat};

/// Maximum number of characters of a cell in Excel.
const EXCEL_CHARS: usize = 32_767;

/// Which form of the cells a reader keeps.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Keep {
    Cleaned,
    Originals,
}

/// A cell that differs from its cleaned string.
pub(super) enum Original {
    Text { text: Box<str>, is_cut: bool },
    Number { value: f64, format: Arc<NumberFormat>, is_date: bool },
    Bool(bool),
}

impl Original {
    /// `None` if `cleaned` is what a spreadsheet shows, as it is for `="0012"`.
    pub(super) fn of_text(text: &str, cleaned: &str) -> Option<Original> {
        (text != cleaned && !text.starts_with("=\"")).then(|| {
            let cut = text.char_indices().nth(EXCEL_CHARS).map(|(at, _)| &text[..at]);
            Original::Text { text: cut.unwrap_or(text).into(), is_cut: cut.is_some() }
        })
    }

    pub(super) fn text(&self) -> Option<&str> {
        if let Original::Text { text, .. } = self { Some(text) } else { None }
    }

    /// The day of a date, or the time if it has no day.
    pub(super) fn date(&self, is_1904: bool) -> Option<String> {
        let Original::Number { value: days, is_date: true, .. } = *self else { return None };
        let epoch = if is_1904 { date(1904, 1, 1) } else { date(1899, 12, 30) };
        let elapsed = SignedDuration::from_secs((days * 86_400.0).round() as i64);
        let time = epoch.at(0, 0, 0, 0).checked_add(elapsed).ok()?;
        Some(if days < 1.0 { time.time().to_string() } else { time.date().to_string() })
    }

    pub(super) fn cell(&self) -> Cell<'_> {
        match self {
            Original::Text { text, .. } => Cell::Text(text),
            Original::Number { value, format, .. } => Cell::Formatted(*value, format),
            Original::Bool(value) => Cell::Bool(*value),
        }
    }
}
