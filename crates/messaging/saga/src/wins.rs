//! The win that a saga follows, what can become of it, and the index from wins to sagas.

use std::{
    borrow::Cow,
    collections::BTreeSet,
    hash::{BuildHasher, RandomState},
};

use serde::{Deserialize, Deserializer, de::Error};
use serde_json::Value;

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
    /// The win that a saga with this input follows. A saga that deals with the end of a win follows none,
    /// such as one that the event `cancelled` has started.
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
    pub(crate) withheld: BTreeSet<u32>,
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

    /// The sagas of a win, and those of any other win with the same hash.
    pub(crate) fn rows_of(&self, campaign: &str, rank: u32) -> impl Iterator<Item = u32> {
        let hash = self.hash(campaign, rank);
        self.rows.range((hash, 0)..=(hash, u32::MAX)).map(|(_, row)| *row)
    }

    pub(crate) fn set_withheld(&mut self, row: u32, is_withheld: bool) {
        if is_withheld {
            self.withheld.insert(row);
        } else {
            self.withheld.remove(&row);
        }
    }
}
