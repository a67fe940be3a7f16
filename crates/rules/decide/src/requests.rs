//! Idempotency keys of applied commands, so that a late retry changes nothing (rules 2).

use alloc::{
    collections::{BTreeMap, VecDeque},
    format,
    string::String,
    sync::Arc,
    vec::Vec,
};
use core::fmt::Display;

use dibs_model::{Command, Rank, SpecChange, limits::REQUEST_KEYS};

use crate::encoding::{Encoded, Reader, encode_bytes, encode_fields};

/// Stored instead of a rank if the request did not refer to a win.
pub(crate) const NO_RANK: Rank = 0;

/// Type of a request. An idempotency key must be unique per action and subject only.
#[derive(Clone, Copy)]
pub(crate) enum Action<'a> {
    Claim,
    Confirm,
    Extend,
    Cancel,
    /// Contains who redeems the coupon, because two tills may use the same key.
    Redeem(&'a str),
    Unredeem,
    /// A redemption for an order has arrived. Contains the till's name, or an empty string for any till.
    Present(&'a str),
    /// The undo of an order arrived before its redemption, which must now be rejected. Contains the till's
    /// name, like `Present`.
    Block(&'a str),
    /// An API key has presented its own order with the same number as the order that redeemed the coupon.
    /// Contains the key's name.
    Rival(&'a str),
    Restock,
    Change,
    Pause,
    Resume,
    Close,
    Brake,
    Grant,
}

/// The idempotency keys of a campaign. The lists are separate so that requests of users cannot displace those
/// of tills and operators.
#[derive(Default)]
pub(crate) struct Requests {
    pub(crate) users: RequestHistory,
    pub(crate) coupons: RequestHistory,
    pub(crate) operators: RequestHistory,
}

encode_fields!(Requests { users, coupons, operators });

/// A command with an idempotency key. Claims and redemptions are excluded, because the win stores their keys
/// and values.
pub(crate) struct Request<'c> {
    command: &'c Command<'c>,
    action: Action<'c>,
    subject: String,
    key: &'c str,
}

impl<'c> Request<'c> {
    /// `None` for other commands, and without a key.
    pub(crate) fn of(command: &'c Command<'c>) -> Option<Request<'c>> {
        let (action, subject, key): (_, &dyn Display, _) = match command {
            Command::Confirm { user, key, .. } => (Action::Confirm, user, key),
            Command::Grant { user, key, .. } => (Action::Grant, user, key),
            Command::Extend { user, key, .. } => (Action::Extend, user, key),
            Command::Cancel { user, key, .. } | Command::Leave { user, key } => (Action::Cancel, user, key),
            Command::Unredeem { rank, key } | Command::UnredeemFor { rank, key, .. } => {
                (Action::Unredeem, rank, key)
            }
            Command::Restock { key, .. } => (Action::Restock, &"", key),
            Command::Change { key, .. } => (Action::Change, &"", key),
            Command::Pause { key } => (Action::Pause, &"", key),
            Command::Resume { key, .. } => (Action::Resume, &"", key),
            Command::Close { key } => (Action::Close, &"", key),
            Command::Brake { key, .. } => (Action::Brake, &"", key),
            _ => return None,
        };
        (!key.is_empty()).then(|| Request { command, action, subject: format!("{subject}"), key })
    }

    /// Checksum of the command's JSON, which is a stable format.
    /// It omits the sender, and the rules that a record states, so that a retry still matches an attempt
    /// from an older release, which recorded neither.
    pub(crate) fn digest(&self) -> u32 {
        let mut command = self.command.clone();
        match &mut command {
            Command::Cancel { by, order, names_refund, .. } => {
                *by = None;
                *names_refund = false;
                order.take_if(|order| order.is_empty());
            }
            Command::UnredeemFor { sender, is_order_exact, .. } => (*sender, *is_order_exact) = (None, false),
            Command::Grant { grant, .. } => {
                grant.counts_from_opening = false;
                grant.adds_on_top = false;
                grant.names_refund = false;
            }
            Command::Change { change, .. } => *change = SpecChange::new(change.values().clone()),
            _ => {}
        }
        crc32c::crc32c(&command.to_json())
    }
}

impl Requests {
    pub(crate) fn digest(&self, request: &Request<'_>) -> Option<u32> {
        let list = match request.action {
            Action::Confirm | Action::Extend | Action::Cancel => &self.users,
            Action::Unredeem => &self.coupons,
            _ => &self.operators,
        };
        list.get(request.action, &request.subject, request.key)
    }

    pub(crate) fn add_digest(&mut self, request: &Request<'_>) {
        let list = match request.action {
            Action::Confirm | Action::Extend | Action::Cancel => &mut self.users,
            Action::Unredeem => &mut self.coupons,
            _ => &mut self.operators,
        };
        list.insert(request.action, &request.subject, request.key, request.digest());
    }
}

/// The latest [`REQUEST_KEYS`] requests, each with a number: the rank that it referred to, or its digest.
/// Drops the oldest first.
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
    fn encode_into(&self, out: &mut Vec<u8>) {
        (self.order.len() as u64).encode_into(out);
        for id in &self.order {
            encode_bytes(out, id.as_bytes());
            self.ranks[id].encode_into(out);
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
        Action::Extend => ("extend", ""),
        Action::Cancel => ("cancel", ""),
        Action::Present(by) => ("present", by),
        Action::Block(by) => ("block", by),
        Action::Rival(sender) => ("rival", sender),
        Action::Redeem(by) => ("redeem", by),
        Action::Unredeem => ("unredeem", ""),
        Action::Restock => ("restock", ""),
        Action::Change => ("change", ""),
        Action::Pause => ("pause", ""),
        Action::Resume => ("resume", ""),
        Action::Close => ("close", ""),
        Action::Brake => ("brake", ""),
        Action::Grant => ("grant", ""),
    };
    format!("{name}\0{by}\0{subject}\0{key}")
}
