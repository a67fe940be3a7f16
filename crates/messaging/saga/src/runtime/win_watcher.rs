//! How a node reads the wins of its sagas.

use std::{collections::BTreeMap, ops::Range};

use dibs_client::ClientError;
use tokio::sync::Mutex;

use super::{EndedWinsPosition, ListEndedWins, ReadCoupons};
use crate::{Coupon, CouponState};

/// The wins, and how far this node has followed them.
pub(crate) struct WinWatcher {
    pub(super) read_coupons: ReadCoupons,
    pub(super) list_ended_wins: ListEndedWins,
    pub(super) position: Mutex<Position>,
}

#[derive(Clone, Default)]
pub(super) struct Position {
    pub(super) ended_wins: EndedWinsPosition,
    /// For each partition that this node has taken over, the rows whose wins it has yet to read once. A
    /// restore can have lost those, and nothing lists a lost win.
    pub(super) unread_rows: BTreeMap<usize, Range<u32>>,
}

impl WinWatcher {
    pub(crate) fn new(read_coupons: ReadCoupons, list_ended_wins: ListEndedWins) -> WinWatcher {
        WinWatcher { read_coupons, list_ended_wins, position: Mutex::default() }
    }

    pub(super) async fn read(&self, coupons: Vec<Coupon>) -> Result<Vec<CouponState>, ClientError> {
        if coupons.is_empty() {
            return Ok(Vec::new());
        }
        let states = (self.read_coupons)(coupons).await;
        states.map_err(|error| ClientError::Disconnected { address: format!("the campaigns' log ({error})") })
    }
}
