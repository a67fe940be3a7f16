//! The median and the range of the same figure in several runs.

use std::fmt;

/// Shown as `7 (3–9)`, with the precision of the format.
#[derive(Clone, Copy)]
pub(super) struct Spread {
    low: f64,
    pub(super) median: f64,
    high: f64,
}

impl Spread {
    /// There must be at least one value.
    pub(super) fn of(values: impl Iterator<Item = f64>) -> Spread {
        let mut values = Vec::from_iter(values);
        values.sort_by(f64::total_cmp);
        Spread { low: values[0], median: values[values.len() / 2], high: values[values.len() - 1] }
    }
}

impl fmt::Display for Spread {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Spread { low, median, high } = self;
        let digits = out.precision().unwrap_or(0);
        write!(out, "{median:.digits$} ({low:.digits$}–{high:.digits$})")
    }
}
