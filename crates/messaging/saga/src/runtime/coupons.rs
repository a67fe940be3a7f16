//! What the sagas need from the campaigns.

use std::{pin::Pin, sync::Arc};

use serde::{Deserialize, Deserializer, de::Error};
use serde_json::Value;

/// Gives up a coupon, so that the next user on the waitlist gets it. Is called again after an error, and must
/// then have no further effect.
pub type CancelCoupon = Arc<dyn Fn(Coupon) -> BoxFuture<Result<(), CancelError>> + Send + Sync>;
type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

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

/// Why a coupon was not given up.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CancelError {
    /// It never will be. An operator must decide.
    #[error("{0}")]
    Refused(String),
    /// A later attempt may succeed.
    #[error("{0}")]
    Unavailable(String),
}

/// Returns the state of each coupon at the end of the log, in their order.
pub type ReadCoupons = Arc<dyn Fn(Vec<Coupon>) -> BoxFuture<Result<Vec<CouponState>, String>> + Send + Sync>;

/// What has happened to a coupon since it was issued.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CouponState {
    /// Its user has it.
    NotCancelled,
    /// It does not belong to this installation.
    Foreign,
    /// It was cancelled, or its last replacement was.
    Cancelled,
    /// It was not confirmed in time, or has returned unused.
    Expired,
    /// It was cancelled, and the live coupon with this rank has replaced it.
    ReplacedBy(u32),
    /// The log was restored without its win.
    Lost,
}
