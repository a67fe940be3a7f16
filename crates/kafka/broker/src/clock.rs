//! The wall clock for timestamps, and a monotonic clock for timeouts.

use std::{
    sync::LazyLock,
    time::{Duration, Instant},
};

/// Zero of the monotonic clock: its first use.
static START: LazyLock<Instant> = LazyLock::new(Instant::now);

#[cfg(test)]
thread_local! {
    /// Replaces the wall clock in a test's thread.
    pub(crate) static SET: std::cell::Cell<Option<i64>> = const { std::cell::Cell::new(None) };
}

/// Milliseconds since the Unix epoch. Groups and transactions ignore a test clock, because Kafka clients do
/// not know it.
pub(crate) fn wall_ms() -> i64 {
    #[cfg(test)]
    if let Some(set) = SET.get() {
        return set;
    }
    dibs_clock::real_ms()
}

/// The time that an appended record gets, in ms since the Unix epoch. It follows a test clock.
pub(crate) fn append_ms() -> i64 {
    wall_ms() + dibs_clock::ahead_ms()
}

/// The time by which records are too old to keep. A test clock in the past must not make its new records old.
pub(crate) fn retention_ms() -> i64 {
    wall_ms() + dibs_clock::ahead_ms().min(0)
}

/// The time by which a producer's timestamps are in the future. It may use the real time or a test clock.
pub(crate) fn validation_ms() -> i64 {
    wall_ms() + dibs_clock::ahead_ms().max(0)
}

/// Milliseconds of the monotonic clock.
pub(crate) fn mono_ms() -> u64 {
    START.elapsed().as_millis() as u64
}

/// Converts a time of the monotonic clock for tokio's timers.
pub(crate) fn instant(mono_ms: u64) -> tokio::time::Instant {
    tokio::time::Instant::from_std(*START + Duration::from_millis(mono_ms))
}
