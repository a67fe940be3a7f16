//! Request keys of applied commands, so that a late retry changes nothing (rules 2).

use alloc::{
    collections::{BTreeMap, VecDeque},
    format,
    string::String,
    sync::Arc,
    vec::Vec,
};
use core::fmt::Display;

use dibs_model::{Rank, limits::REQUEST_KEYS};

use crate::encoding::{Encoded, Reader, encode_fields, put_bytes};

/// Stored instead of a rank if the request did not refer to a win.
pub(crate) const NO_RANK: Rank = 0;

/// Type of a request. A request key must be unique per action and subject only.
#[derive(Clone, Copy)]
pub(crate) enum Action<'a> {
    Claim,
    Confirm,
    Cancel,
    /// Contains who redeems the coupon, because two tills may use the same key.
    Redeem(&'a str),
    Unredeem,
    Change,
    Pause,
    Resume,
    Close,
}

/// The request keys of a campaign. The lists are separate so that requests of users cannot displace those of tills and operators.
#[derive(Default)]
pub(crate) struct Requests {
    pub(crate) users: RequestHistory,
    pub(crate) coupons: RequestHistory,
    pub(crate) operators: RequestHistory,
}

encode_fields!(Requests { users, coupons, operators });

/// The latest [`REQUEST_KEYS`] requests and the win that each of them referred to. Drops the oldest first.
#[derive(Default)]
pub(crate) struct RequestHistory {
    /// Rank by request id.
    ranks: BTreeMap<Arc<str>, Rank>,
    /// Request ids, oldest first.
    order: VecDeque<Arc<str>>,
}

impl RequestHistory {
    /// Rank that this request referred to. `None` if the request is new or has no key.
    pub(crate) fn get(&self, action: Action<'_>, subject: impl Display, key: &str) -> Option<Rank> {
        // Skips building the request id in the common case.
        if key.is_empty() || self.ranks.is_empty() {
            return None;
        }
        self.ranks.get(&*request_id(action, subject, key)).copied()
    }

    /// Stores a request unless it has no key.
    pub(crate) fn insert(&mut self, action: Action<'_>, subject: impl Display, key: &str, rank: Rank) {
        if !key.is_empty() {
            self.insert_id(&request_id(action, subject, key), rank);
        }
    }

    fn insert_id(&mut self, id: &str, rank: Rank) {
        let id = Arc::from(id);
        if self.ranks.insert(Arc::clone(&id), rank).is_some() {
            return;
        }
        self.order.push_back(id);
        if self.order.len() > REQUEST_KEYS
            && let Some(oldest) = self.order.pop_front()
        {
            self.ranks.remove(&oldest);
        }
    }
}

impl Encoded for RequestHistory {
    fn put(&self, out: &mut Vec<u8>) {
        (self.order.len() as u64).put(out);
        for id in &self.order {
            put_bytes(out, id.as_bytes());
            self.ranks[id].put(out);
        }
    }

    fn read(from: &mut Reader<'_>) -> Option<RequestHistory> {
        let mut history = RequestHistory::default();
        for _ in 0..from.read::<u64>()? {
            history.insert_id(from.text()?, from.read()?);
        }
        Some(history)
    }
}

/// Joins action, subject and key into one id. It is unique because none of them contains a NUL.
fn request_id(action: Action<'_>, subject: impl Display, key: &str) -> String {
    let (name, by) = match action {
        Action::Claim => ("claim", ""),
        Action::Confirm => ("confirm", ""),
        Action::Cancel => ("cancel", ""),
        Action::Redeem(by) => ("redeem", by),
        Action::Unredeem => ("unredeem", ""),
        Action::Change => ("change", ""),
        Action::Pause => ("pause", ""),
        Action::Resume => ("resume", ""),
        Action::Close => ("close", ""),
    };
    format!("{name}\0{by}\0{subject}\0{key}")
}
