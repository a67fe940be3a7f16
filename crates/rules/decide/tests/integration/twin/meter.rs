//! The pace of both twins, counted second by second.

/// The start of the current second, and the sixtieths of a win that are left in it.
#[derive(Clone, Copy, Default)]
pub(crate) struct Meter(Option<(i64, u32)>);

impl Meter {
    pub(crate) fn has_capacity(mut self, pace: Option<u32>, now: i64) -> bool {
        self.take(pace, now)
    }

    pub(crate) fn take(&mut self, pace: Option<u32>, now: i64) -> bool {
        let Some(pace @ 1..) = pace else { return pace.is_none() };
        let fresh = (now, pace.max(60));
        let (mut start, mut left) = self.0.unwrap_or(fresh);
        while start + 1_000 <= now && left < pace + 60 {
            (start, left) = (start + 1_000, left + pace);
        }
        if left >= pace + 60 {
            (start, left) = fresh;
        }
        if left >= 60 {
            self.0 = Some((start, left - 60));
        }
        left >= 60
    }
}
