//! Counts the ledger's rows against the stock, `per_user_limit` and each of `limits`, without the counters of
//! `decide`.
//!
//! The maximums come from the log. So do the facts that identify a person, because no row has them. Cancelled
//! rows count for nothing.

use std::collections::HashMap;

use dibs_decide::Campaign;
use dibs_ledger::{Coupon, CouponStatus};
use dibs_model::allotment::CounterId;

use super::{Audit, MAX_DESCRIBED};

/// The counters of one campaign.
#[derive(Default)]
pub(super) struct RowCount {
    units: u64,
    of_users: HashMap<Box<str>, u64>,
    of_limits: HashMap<CounterKey, u64>,
    /// Rows that lack what a limit counts by.
    uncounted: u64,
}

#[derive(PartialEq, Eq, Hash)]
struct CounterKey {
    counter: CounterId,
    user: Option<Box<str>>,
    persons: Vec<u32>,
}

/// Adds to a counter. Returns whether it is beyond its maximum.
fn exceeds(used: &mut u64, amount: u32, max: u64) -> bool {
    *used += u64::from(amount);
    *used > max
}

impl RowCount {
    /// Adds a row, and reports each limit that it exceeds. `is_restored` says that the campaign has been
    /// through a failover.
    pub(super) fn add(&mut self, campaign: &Campaign, row: &Coupon, is_restored: bool, audit: &mut Audit) {
        if row.status == CouponStatus::Cancelled {
            return;
        }
        let describe = |limit: &str| format!("{} rank {}: its row exceeds {limit}", row.campaign, row.rank);
        let quantity = row.terms.as_ref().map_or(1, |terms| terms.quantity);

        // A recovered win raises the stock if it must.
        let exceeds_stock = exceeds(&mut self.units, quantity, campaign.stock());
        if exceeds_stock {
            audit.differ(describe("the stock"));
        }

        let mut exceeded = self.add_to_limits(campaign, row);
        let per_user = campaign.spec().per_user_limit.into();
        if per_user > 0 && exceeds(self.of_users.entry(row.user.clone()).or_default(), quantity, per_user) {
            exceeded.push("per_user_limit".to_owned());
        }

        // Wins that are recovered after a restore may exceed a limit. That is listed, but is no difference.
        for limit in exceeded {
            if !is_restored {
                audit.differ(describe(&limit));
            } else if audit.beyond_limits.len() < MAX_DESCRIBED {
                audit.beyond_limits.push(describe(&limit));
            }
        }
    }

    /// Adds a row to the counters of the setting `limits`, and returns the names of the limits that it
    /// exceeds.
    fn add_to_limits(&mut self, campaign: &Campaign, row: &Coupon) -> Vec<String> {
        let allotment = &campaign.spec().allotment;
        let mut exceeded = Vec::new();
        if allotment.limits().is_empty() {
            return exceeded;
        }

        // A recovered win can have terms that the definition does not know.
        let valid_terms =
            row.terms.as_ref().filter(|terms| terms.round.is_some() == allotment.rounds().is_some());
        let combination =
            valid_terms.and_then(|terms| allotment.combination(&terms.choice, &terms.facts).ok());
        let Some((terms, combination)) = valid_terms.zip(combination) else {
            self.uncounted += 1;
            return exceeded;
        };

        let win = campaign.win_by_rank(row.rank);
        let mut lacks_person = false;
        for (index, limit) in (0..).zip(allotment.limits()) {
            let persons = limit.persons().iter().map(|fact| campaign.person_of(win.as_ref()?, *fact));
            let Some(persons) = persons.collect() else {
                lacks_person = true;
                continue;
            };

            let counter = (index, limit.period(terms.round.unwrap_or(0)), limit.combination(combination));
            let key = CounterKey { counter, user: limit.names_user().then(|| row.user.clone()), persons };
            let max = campaign.max_of(counter);
            if exceeds(self.of_limits.entry(key).or_default(), limit.amount(terms.quantity), max) {
                exceeded.push(format!("the limit per {}", limit.per().join(" and ")));
            }
        }

        // A grant has no facts, and is not meant to count in their limits.
        if lacks_person && campaign.granted(row.rank).is_none() {
            self.uncounted += 1;
        }
        exceeded
    }

    pub(super) fn finish(self, campaign: &Campaign, audit: &mut Audit) {
        if self.uncounted > 0 {
            audit.left_out.push(format!(
                "{}: {} coupons with its limits, because they lack a fact or a choice, as recovered wins can",
                campaign.id().as_str(),
                self.uncounted
            ));
        }
    }
}
