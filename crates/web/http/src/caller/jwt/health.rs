//! Tells whether the settings reject the shop's own customers.
//!
//! Only unexpired tokens with a valid signature can show that, because everybody can send others.

use std::sync::{
    Mutex, MutexGuard, PoisonError,
    atomic::{AtomicBool, Ordering},
};

use super::{
    accepted::Fingerprint,
    refusal::{Reason, Refusal},
};

/// Different tokens that must be rejected in a row after an accepted one. A few may be meant for another
/// service of the same provider.
pub(crate) const IN_A_ROW: usize = 10;

/// What the tokens since the start, or since the latest change of the settings, say about the login.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoginHealth {
    /// No token with a valid signature has arrived.
    Untested,
    /// The latest token had an invalid signature. It was forged, or the shop has changed its key.
    Unverified,
    /// Tokens are accepted.
    Working,
    /// Tokens with a valid signature are rejected. The text says why the latest one was.
    Refusing(&'static str),
}

#[derive(Default)]
pub(super) struct Outcomes {
    /// Whether the latest token that counts was accepted. A rush only reads it, and takes no lock.
    is_accepting: AtomicBool,
    latest: Mutex<Latest>,
}

#[derive(Default)]
struct Latest {
    has_accepted: bool,
    /// Whether a token has had an invalid signature since the latest accepted one.
    is_unverified: bool,
    /// The tokens since the latest accepted one, at most [`IN_A_ROW`].
    refused: Vec<Fingerprint>,
    detail: &'static str,
}

impl Outcomes {
    fn latest(&self) -> MutexGuard<'_, Latest> {
        self.latest.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn record_accepted(&self) {
        if !self.is_accepting.load(Ordering::Relaxed) {
            let mut latest = self.latest();
            *latest = Latest { has_accepted: true, ..Latest::default() };
            self.is_accepting.store(true, Ordering::Relaxed);
        }
    }

    pub(super) fn record_refused(&self, token: &str, refusal: Refusal) {
        match refusal.reason {
            Reason::Signature | Reason::UnknownKey => return self.record_unverified(),
            // These reasons are found after the signature and the times.
            Reason::Issuer | Reason::Audience | Reason::Required | Reason::User => {}
            _ => return,
        }

        let token = Fingerprint::of(token);
        let mut latest = self.latest();
        self.is_accepting.store(false, Ordering::Relaxed);
        latest.detail = refusal.detail;
        if latest.refused.len() < IN_A_ROW && !latest.refused.contains(&token) {
            latest.refused.push(token);
        }
    }

    fn record_unverified(&self) {
        let mut latest = self.latest();
        self.is_accepting.store(false, Ordering::Relaxed);
        latest.is_unverified = true;
    }

    pub(super) fn forget(&self) {
        let mut latest = self.latest();
        *latest = Latest::default();
        self.is_accepting.store(false, Ordering::Relaxed);
    }

    pub(super) fn health(&self) -> LoginHealth {
        let latest = self.latest();
        match (latest.has_accepted, latest.refused.len()) {
            (false, 0) | (true, ..IN_A_ROW) if latest.is_unverified => LoginHealth::Unverified,
            (false, 0) => LoginHealth::Untested,
            (true, ..IN_A_ROW) => LoginHealth::Working,
            _ => LoginHealth::Refusing(latest.detail),
        }
    }
}
