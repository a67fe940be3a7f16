//! Which sagas follow which win, and which record the state of a win needs (docs/decisions/0069).
//!
//! Example: Kim's saga has charged her and shipped the last pair. The shop cancels her win, and Lee gets the
//! pair. So her saga recalls the parcel, and refunds her.

use std::{
    borrow::Cow,
    collections::BTreeSet,
    hash::{BuildHasher, RandomState},
    ops::Range,
};

use serde::{Deserialize, Deserializer, de::Error};
use serde_json::Value;

use crate::{LogRecord, Machine, SagaState, stored::StoredSaga};

/// The coupon of a saga, from its input.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Coupon {
    /// Id of the campaign.
    pub campaign: String,
    /// The user who has it.
    #[serde(deserialize_with = "user_id")]
    pub user: String,
    /// Its rank.
    pub rank: u32,
    /// When it was claimed, in ms, as a coupon event says it. It is JSON, because another input can have a
    /// field of this name.
    #[serde(default)]
    pub claimed_at: Value,
}

/// Reads a string or a whole number, as a claim does.
fn user_id<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    match Value::deserialize(from)? {
        Value::String(user) => Ok(user),
        Value::Number(user) if !user.is_f64() => Ok(user.to_string()),
        _ => Err(D::Error::custom("user must be a string or a whole number")),
    }
}

impl Coupon {
    /// The win that a saga with this input follows. A saga that deals with the end of a win follows none, such
    /// as one that the event `cancelled` has started.
    pub fn followed_by(input: Value) -> Option<Coupon> {
        let has_ended = input["status"] == "cancelled" || input["status"] == "expired";
        if has_ended { None } else { serde_json::from_value(input).ok() }
    }
}

/// What has happened to a coupon since it was issued.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CouponState {
    /// Its user has it.
    NotCancelled,
    /// It does not belong to this installation.
    Foreign,
    /// Its cancellation, return or replacement waits for the shop's table, which may keep it.
    Withdrawing,
    /// It was cancelled, or its last replacement was.
    Cancelled {
        /// When that was requested, in ms.
        at: u64,
        /// The canceller. `None` if a restore has inferred the cancellation from a row, which a replacement
        /// and a return leave too.
        by: Option<&'static str>,
    },
    /// It was not confirmed in time, or has returned unused.
    Expired,
    /// It was cancelled, and the live coupon with this rank has replaced it.
    ReplacedBy(u32),
    /// The log was restored without its win.
    Lost,
}

impl CouponState {
    /// Whether its saga may send a forward command.
    pub fn permits_commands(self) -> bool {
        matches!(self, CouponState::NotCancelled | CouponState::Foreign | CouponState::ReplacedBy(_))
    }
}

/// A saga and the win that it follows.
#[derive(Clone, Debug)]
pub struct Follower {
    /// Id of the saga.
    pub id: String,
    /// Its win.
    pub coupon: Coupon,
}

/// The wins of one partition's sagas. Only `followed_since` is not computed from the sagas.
#[derive(Default)]
pub(crate) struct Wins {
    /// The numbers of the sagas, by a hash of their campaign and rank.
    rows: BTreeSet<(u32, u32)>,
    hasher: RandomState,
    /// The sagas that have a withheld command.
    withheld: BTreeSet<u32>,
    /// The time of the upgrade, in ms. Shops have refunded earlier cancellations by hand, so those only keep
    /// a saga from going on.
    pub(crate) followed_since: Option<u64>,
}

impl Wins {
    fn hash(&self, campaign: &str, rank: u32) -> u32 {
        self.hasher.hash_one((campaign, rank)) as u32
    }

    fn hash_input(&self, input: &[u8]) -> Option<u32> {
        #[derive(Deserialize)]
        struct Named<'a> {
            #[serde(borrow)]
            campaign: Cow<'a, str>,
            rank: u32,
        }
        let Named { campaign, rank } = serde_json::from_slice(input).ok()?;
        Some(self.hash(&campaign, rank))
    }

    pub(crate) fn add(&mut self, row: u32, input: &[u8]) {
        if let Some(hash) = self.hash_input(input) {
            self.rows.insert((hash, row));
        }
    }

    pub(crate) fn remove(&mut self, row: u32, input: &[u8]) {
        if let Some(hash) = self.hash_input(input) {
            self.rows.remove(&(hash, row));
        }
    }

    pub(crate) fn set_withheld(&mut self, row: u32, is_withheld: bool) {
        if is_withheld {
            self.withheld.insert(row);
        } else {
            self.withheld.remove(&row);
        }
    }
}

impl Machine {
    fn follower(&self, row: u32) -> Option<Follower> {
        let saga = StoredSaga(Some(self.table.get(row)).filter(|bytes| !bytes.is_empty())?);
        let coupon = Coupon::followed_by(serde_json::from_slice(&self.input_of(saga)).ok()?)?;
        Some(Follower { id: saga.id().to_owned(), coupon })
    }

    fn rows_of(&self, campaign: &str, rank: u32) -> impl Iterator<Item = u32> {
        let hash = self.wins.hash(campaign, rank);
        self.wins.rows.range((hash, 0)..=(hash, u32::MAX)).map(|(_, row)| *row)
    }

    fn followers_in(
        &self,
        rows: impl Iterator<Item = u32>,
        campaign: &str,
        rank: u32,
    ) -> impl Iterator<Item = Follower> {
        // Two wins can have the same hash.
        let followers = rows.filter_map(|row| self.follower(row));
        followers.filter(move |saga| saga.coupon.campaign == campaign && saga.coupon.rank == rank)
    }

    /// All sagas that follow the win with this rank.
    pub(crate) fn followers(&self, campaign: &str, rank: u32) -> impl Iterator<Item = Follower> {
        self.followers_in(self.rows_of(campaign, rank), campaign, rank)
    }

    /// Those of them that a cancellation would undo.
    pub fn undoable_followers(&self, campaign: &str, rank: u32) -> impl Iterator<Item = Follower> {
        let can_be_undone = |row: &u32| {
            let bytes = self.table.get(*row);
            !bytes.is_empty() && self.open(bytes).can_be_undone()
        };
        self.followers_in(self.rows_of(campaign, rank).filter(can_be_undone), campaign, rank)
    }

    /// The sagas that wait for news of their wins.
    pub fn withheld_followers(&self) -> impl Iterator<Item = Follower> {
        self.wins.withheld.iter().filter_map(|row| self.follower(*row))
    }

    /// The sagas that go forward, in some rows of the table.
    pub(crate) fn running_followers(&self, rows: Range<u32>) -> impl Iterator<Item = Follower> {
        let is_running = |row: &u32| {
            let state = StoredSaga(self.table.get(*row)).header().state;
            matches!(state, SagaState::Running | SagaState::Retrying)
        };
        rows.filter(is_running).filter_map(|row| self.follower(row))
    }

    /// The record that tells a saga the state of its win. `None` if that changes nothing.
    pub fn win_record(&self, id: &str, state: CouponState) -> Option<LogRecord> {
        let saga = self.open(self.table.get(self.table.find(id)?));
        match state {
            CouponState::Cancelled { at, by } => {
                let is_followed = by.is_some() && self.wins.followed_since.is_some_and(|since| at >= since);
                let undoes = saga.is_withheld() || (is_followed && saga.can_be_undone());
                undoes.then(|| LogRecord::win_cancelled(id, by.unwrap_or_default()))
            }
            CouponState::Expired if saga.goes_forward() && !saga.knows_of_expiry() => {
                Some(LogRecord::win_expired(id))
            }
            CouponState::Lost if saga.goes_forward() => Some(LogRecord::win_lost(id)),
            _ if state.permits_commands() && saga.is_withheld() => Some(LogRecord::win_kept(id)),
            _ => None,
        }
    }
}
