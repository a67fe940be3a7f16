//! Keeps an error that returns with each retry from filling the log.

use std::time::{Duration, Instant};

/// Time after which the same error is logged again.
const REPEAT_AFTER: Duration = Duration::from_secs(5 * 60);

/// The last logged error, and its time.
#[derive(Default)]
pub(crate) struct Throttle(Option<(String, Instant)>);

impl Throttle {
    /// Returns whether to log this error, and remembers it if so.
    pub(crate) fn admit(&mut self, error: &impl ToString, now: Instant) -> bool {
        let error = error.to_string();
        let is_repeat = self.0.as_ref().is_some_and(|(last, at)| *last == error && now < *at + REPEAT_AFTER);
        if !is_repeat {
            self.0 = Some((error, now));
        }
        !is_repeat
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_error_is_logged_every_five_minutes() {
        let start = Instant::now();
        let mut throttle = Throttle::default();
        let errors = [("denied", 0), ("denied", 1), ("denied", 299), ("denied", 300), ("lost", 301)];
        let logged =
            errors.map(|(error, second)| throttle.admit(&error, start + Duration::from_secs(second)));
        assert_eq!(logged, [true, false, false, true, true]);
    }
}
