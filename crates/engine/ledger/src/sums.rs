//! Changes of window checksums and coupon counts. A batch writes them once, at its end.

use std::{collections::BTreeMap, sync::Arc};

use dibs_model::Offset;

use crate::{
    audit::window_start,
    rows::{Coupon, CouponStatus},
};

/// What the coupons of a batch add to windows and counts.
#[derive(Default)]
pub(crate) struct Sums {
    /// By first offset of the window: number of added coupons, and the value to add to the hash (wrapping).
    pub(crate) windows: BTreeMap<Offset, (i64, u64)>,
    /// By campaign: the change of each count, in the order of [`CouponStatus`].
    pub(crate) counts: BTreeMap<Arc<str>, [i64; 3]>,
}

impl Sums {
    /// Adds a new coupon.
    pub(crate) fn add_coupon(&mut self, coupon: &Coupon) {
        self.add_hash(coupon, 1, coupon.hash());
        self.add_count(&coupon.campaign, coupon.status, 1);
    }

    pub(crate) fn remove_coupon(&mut self, coupon: &Coupon) {
        self.add_hash(coupon, -1, coupon.hash().wrapping_neg());
        self.add_count(&coupon.campaign, coupon.status, -1);
    }

    /// Replaces a coupon that had another status and another hash.
    pub(crate) fn change_coupon(&mut self, (status, hash): (CouponStatus, u64), coupon: &Coupon) {
        self.add_hash(coupon, 0, coupon.hash().wrapping_sub(hash));
        self.add_count(&coupon.campaign, status, -1);
        self.add_count(&coupon.campaign, coupon.status, 1);
    }

    fn add_hash(&mut self, coupon: &Coupon, coupons: i64, hash: u64) {
        let window = self.windows.entry(window_start(coupon.offset)).or_default();
        window.0 += coupons;
        window.1 = window.1.wrapping_add(hash);
    }

    fn add_count(&mut self, campaign: &Arc<str>, status: CouponStatus, rows: i64) {
        if let Some(counts) = self.counts.get_mut(campaign) {
            counts[status as usize] += rows;
        } else {
            self.counts.entry(campaign.clone()).or_default()[status as usize] += rows;
        }
    }
}
