//! The time of this process. It is the system's clock, unless that jumps far ahead.
//!
//! Time ends coupons, erases users and deletes old records, and nothing undoes this. So after such a jump,
//! [`now_us`] continues at the pace of the monotonic clock until the system's clock is plausible again
//! (docs/decisions/0030).
//!
//! A test clock differs from that time by what [`set_ahead_ms`] says (docs/decisions/0036). Whatever another
//! program compares with its own clock uses [`real_ms`].

use std::{
    sync::atomic::{AtomicI64, Ordering::Relaxed},
    time::{SystemTime, UNIX_EPOCH},
};

use rustix::time::{ClockId, clock_gettime};

/// Largest jump ahead that a running process follows, in µs: one day. A wrong time zone stays below it.
const MAX_JUMP_US: i64 = 86_400_000_000;
/// Differences below this come from reading two clocks one after the other, in µs.
const NOISE_US: i64 = 1_000;

/// A monotonic clock that continues while the machine sleeps.
#[cfg(target_os = "linux")]
const MONOTONIC: ClockId = ClockId::Boottime;
#[cfg(not(target_os = "linux"))]
const MONOTONIC: ClockId = ClockId::Monotonic;

static GUARD: Guard = Guard::new();
/// How far the test clock is ahead, in ms.
static AHEAD_MS: AtomicI64 = AtomicI64::new(NO_TEST_CLOCK);
/// Below every real value, so that a test clock can start in the past.
const NO_TEST_CLOCK: i64 = i64::MIN;

/// The current time, in µs since the Unix epoch.
pub fn now_us() -> i64 {
    real_us() + ahead_ms() * 1_000
}

/// The current time, in ms since the Unix epoch.
pub fn now_ms() -> i64 {
    now_us() / 1_000
}

/// The current time without the test clock, in ms since the Unix epoch.
pub fn real_ms() -> i64 {
    real_us() / 1_000
}

/// How far the test clock is ahead of [`real_ms`], in ms. Negative in the past, and 0 without a test clock.
pub fn ahead_ms() -> i64 {
    match AHEAD_MS.load(Relaxed) {
        NO_TEST_CLOCK => 0,
        ahead => ahead,
    }
}

/// Sets the test clock of the whole process. After the first call, it never goes back.
pub fn set_ahead_ms(ahead: i64) {
    AHEAD_MS.fetch_max(ahead, Relaxed);
}

/// How far the system's clock is ahead of [`real_ms`], in ms. 0 unless it has jumped.
pub fn jump_ms() -> i64 {
    let system = system_us();
    (system - GUARD.time(system, monotonic_us())) / 1_000
}

/// The latest time that is plausible now, in ms. Unlike [`real_ms`], it does not go back with the system's
/// clock.
pub fn latest_ms() -> i64 {
    real_us();
    (GUARD.offset.load(Relaxed) + monotonic_us()) / 1_000
}

/// Tells that this time has come already, in ms. A clock that is behind it at present may then catch up.
pub fn trust_ms(time: i64) {
    real_us();
    GUARD.offset.fetch_max(time.saturating_mul(1_000) - monotonic_us(), Relaxed);
}

fn real_us() -> i64 {
    GUARD.time(system_us(), monotonic_us())
}

fn system_us() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_micros() as i64
}

fn monotonic_us() -> i64 {
    let time = clock_gettime(MONOTONIC);
    time.tv_sec * 1_000_000 + time.tv_nsec / 1_000
}

struct Guard {
    /// Largest plausible difference between the system's clock and the monotonic one so far. It does not
    /// fall, so that a clock that went back may return.
    offset: AtomicI64,
}

impl Guard {
    const UNKNOWN: i64 = i64::MIN;

    const fn new() -> Guard {
        Guard { offset: AtomicI64::new(Guard::UNKNOWN) }
    }

    fn time(&self, system: i64, monotonic: i64) -> i64 {
        let trusted = self.offset.load(Relaxed);
        let offset = system - monotonic;
        let jump = offset.saturating_sub(trusted);
        if jump > MAX_JUMP_US && trusted != Guard::UNKNOWN {
            return trusted + monotonic;
        }
        // Every claim reads the time, so the threads write as seldom as possible.
        if jump > NOISE_US {
            self.offset.fetch_max(offset, Relaxed);
        }
        system
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: i64 = 1_800_000_000_000_000;
    const YEAR: i64 = 365 * MAX_JUMP_US;

    #[test]
    fn time_keeps_its_pace_while_the_clock_is_far_ahead() {
        let guard = Guard::new();
        assert_eq!(guard.time(START, 0), START);
        assert_eq!(guard.time(START + YEAR + 5, 5), START + 5);
        assert_eq!(guard.time(START + 2 * YEAR, YEAR), START + YEAR);
        assert_eq!(guard.time(START + YEAR + 9, YEAR + 7), START + YEAR + 9);
    }

    #[test]
    fn time_follows_corrections_and_a_clock_that_returns() {
        let guard = Guard::new();
        for system in [START, START + MAX_JUMP_US / 2, START - YEAR, START + MAX_JUMP_US] {
            assert_eq!(guard.time(system, 0), system);
        }
    }
}
