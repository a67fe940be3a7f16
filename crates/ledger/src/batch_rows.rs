//! The rows that a batch writes, computed without a database.
//!
//! A coupon that changes several times in one batch is written once, in its last state. The outbox still gets a row for
//! each change.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet, HashMap},
};

use dibs_model::Rank;

use crate::{
    change::{Change, LedgerBatch},
    error::{LedgerError, Poison},
    outbox::OutboxRow,
    rows::{Campaign, Coupon},
    sums::Sums,
};

/// Rows of the first changes of a batch.
pub(crate) struct BatchRows<'a> {
    pub(crate) campaigns: BTreeMap<&'a str, &'a Campaign>,
    /// Coupons to insert.
    pub(crate) new_coupons: Vec<Cow<'a, Coupon>>,
    /// Coupons to update.
    pub(crate) changed_coupons: Vec<Coupon>,
    /// In the order of the log.
    pub(crate) events: Vec<OutboxRow>,
    pub(crate) sums: Sums,
}

/// Where a coupon is in [`BatchRows`].
#[derive(Clone, Copy)]
enum Place {
    New(usize),
    /// Index in the stored coupons, which become the changed ones.
    Stored(usize),
}

/// Returns the ranks of the coupons that the first `count` changes of a batch change, by campaign. Coupons that the
/// batch issues itself can be among them.
pub(crate) fn changed_ranks(batch: &LedgerBatch, count: usize) -> BTreeMap<&str, BTreeSet<Rank>> {
    let mut ranks: BTreeMap<&str, BTreeSet<Rank>> = BTreeMap::new();
    for (campaign, rank) in batch.changes[..count].iter().filter_map(|(_, change)| change.modified_coupon()) {
        ranks.entry(campaign).or_default().insert(rank);
    }
    ranks
}

impl<'a> BatchRows<'a> {
    /// Applies the first `count` changes of a batch. `changed` are their [`changed_ranks`], and `stored` the rows of these
    /// that exist.
    ///
    /// # Errors
    ///
    /// [`LedgerError::Permanent`] for the first change that its coupon does not allow.
    pub(crate) fn new(
        batch: &'a LedgerBatch,
        count: usize,
        changed: &BTreeMap<&'a str, BTreeSet<Rank>>,
        mut stored: Vec<Coupon>,
    ) -> Result<BatchRows<'a>, LedgerError> {
        // Coupons of other partitions belong to other writers.
        stored.retain(|coupon| coupon.partition == batch.partition);
        let mut places: HashMap<(&str, Rank), Place> = HashMap::new();
        for (index, coupon) in stored.iter().enumerate() {
            if let Some((campaign, _)) = changed.get_key_value(&*coupon.campaign) {
                places.insert((campaign, coupon.rank), Place::Stored(index));
            }
        }
        let mut rows = BatchRows {
            campaigns: BTreeMap::new(),
            new_coupons: Vec::with_capacity(count),
            changed_coupons: stored,
            events: Vec::with_capacity(count),
            sums: Sums::default(),
        };
        if let Some(rewind) = &batch.rewind {
            rewind.subtract_from(&mut rows.sums);
        }
        for index in 0..count {
            let (offset, change) = &batch.changes[index];
            let refuse = |reason| LedgerError::Permanent { offset: *offset, reason };
            batch.check(index).map_err(refuse)?;
            let coupon = match change {
                Change::Campaign(campaign) => {
                    rows.campaigns.insert(&campaign.id, campaign);
                    continue;
                }
                Change::Event(event) => {
                    rows.events.extend(batch.fills_outbox.then(|| batch.stored(*offset, event.clone())));
                    continue;
                }
                Change::Issued(coupon) => {
                    if changed.get(&*coupon.campaign).is_some_and(|ranks| ranks.contains(&coupon.rank)) {
                        places.insert((&coupon.campaign, coupon.rank), Place::New(rows.new_coupons.len()));
                    }
                    rows.new_coupons.push(Cow::Borrowed(coupon));
                    rows.sums.add_coupon(coupon);
                    coupon
                }
                _ => {
                    let modified = change.modified_coupon().map(|(campaign, rank)| (&**campaign, rank));
                    let coupon = match modified.and_then(|key| places.get(&key)) {
                        None => return Err(refuse(Poison::NoSuchCoupon)),
                        Some(Place::New(at)) => rows.new_coupons[*at].to_mut(),
                        Some(Place::Stored(at)) => &mut rows.changed_coupons[*at],
                    };
                    let old = (coupon.status, coupon.hash());
                    coupon.apply(change).map_err(refuse)?;
                    rows.sums.change_coupon(old, coupon);
                    &*coupon
                }
            };
            let kind = change.event_kind().expect("every change of a coupon causes an event");
            rows.events.extend(
                batch.fills_outbox.then(|| batch.stored(*offset, OutboxRow::new(*offset, kind, coupon))),
            );
        }
        Ok(rows)
    }
}
