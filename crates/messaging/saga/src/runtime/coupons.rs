//! What the sagas need from the campaigns.

use std::{pin::Pin, sync::Arc};

use crate::{Coupon, CouponState};

/// Gives up a coupon, so that the next user on the waitlist gets it. Is called again after an error, and must
/// then have no further effect.
pub type CancelCoupon = Arc<dyn Fn(Coupon) -> BoxFuture<Result<(), CancelError>> + Send + Sync>;
type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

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

/// Returns campaign and rank of some wins that may have ended, and moves the position past them. Returns none
/// if there is no news. It reads only memory.
pub type ListEndedWins = Arc<dyn Fn(&mut EndedWinsPosition) -> Vec<(String, u32)> + Send + Sync>;

/// Number of ended wins that were listed, for each partition of the campaigns. It is empty at first.
pub type EndedWinsPosition = Vec<usize>;
