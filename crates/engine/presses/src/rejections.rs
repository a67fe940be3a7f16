//! The latest rejection of each user, for apps that poll for the result of a request.
//!
//! It comes from the topic, so every node knows it, also after a restart. All polls of a campaign share one
//! reading.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tokio::{
    sync::{Mutex as AsyncMutex, OwnedMutexGuard},
    time::Instant,
};

use crate::{
    latest::Latest,
    record::{PressRecord, TOO_LATE, TokenRefusal},
    topic::Position,
};

/// The recorded verdict of a request whose facts do not meet the campaign's conditions.
pub(crate) const NOT_ELIGIBLE: &str = "not_eligible";
/// The verdicts of attempts that have lost.
const LOST: [&str; 6] = [TOO_LATE, "not_open", "closed", "limit_reached", "invalid_wish", NOT_ELIGIBLE];
/// Minimum number of users that are remembered. They need up to 105 MB.
const USERS: usize = 1_800_000;
/// Shortest time between two readings for one campaign.
const INTERVAL: Duration = Duration::from_millis(250);

/// Why the latest attempt of a user has lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rejection {
    /// Name of the verdict.
    pub verdict: &'static str,
    /// When the attempt arrived, in µs since the epoch.
    pub at_us: i64,
}

#[derive(Clone, Copy, Default)]
struct LatestAttempt {
    at_us: i64,
    /// The position of its verdict in [`LOST`].
    lost: Option<u8>,
}

/// How far the topic was read for one campaign.
#[derive(Default)]
pub(crate) struct Cursor {
    pub(crate) position: Position,
    pub(crate) read_at: Option<Instant>,
}

#[derive(Default)]
pub(crate) struct Rejections {
    latest: Mutex<Latest<LatestAttempt, USERS>>,
    cursors: Mutex<HashMap<Box<str>, Arc<AsyncMutex<Cursor>>>>,
}

impl Rejections {
    /// Locks the cursor of a campaign. `None` if another poll is reading the topic, or has just done so.
    pub(crate) fn lock_if_due(&self, campaign: &str) -> Option<OwnedMutexGuard<Cursor>> {
        let cursor = lock(&self.cursors).entry(campaign.into()).or_default().clone();
        cursor.try_lock_owned().ok().filter(|cursor| cursor.read_at.is_none_or(|at| at.elapsed() >= INTERVAL))
    }

    pub(crate) fn add(&self, campaign: &str, press: &PressRecord<'_>) {
        let at_us = press.last_at_us.unwrap_or(press.at_us);
        let mut latest = lock(&self.latest);
        // The record that counts repeated attempts is written after later ones.
        let is_latest = latest.find(campaign, &press.user).is_none_or(|known| known.at_us <= at_us);
        if is_latest && !TokenRefusal::has_name(&press.verdict) {
            let lost = LOST.iter().position(|verdict| *verdict == press.verdict).map(|index| index as u8);
            latest.add(campaign, &press.user, LatestAttempt { at_us, lost });
        }
    }

    pub(crate) fn find(&self, campaign: &str, user: &str) -> Option<Rejection> {
        let LatestAttempt { at_us, lost } = lock(&self.latest).find(campaign, user)?;
        Some(Rejection { verdict: LOST[usize::from(lost?)], at_us })
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
