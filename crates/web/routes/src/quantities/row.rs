//! The numbers and the state of one round, one value, or the whole campaign.

use std::ops::Range;

use dibs_api::{
    Time,
    claims::values_of,
    quantities::{Counts, QuantityRow, RowState},
};
use dibs_decide::{Campaign, Forecast, Status, Stop, Win};
use dibs_flow::rows::{Reading, Usage};
use dibs_model::{CodeSource, Timestamp, allotment::Part};

use crate::view::status_of;

/// The wins of a row, in units.
#[derive(Clone, Copy, Default)]
pub(super) struct WinSums {
    won: u64,
    pending: u64,
    released: u64,
    lapsed: u64,
    used: u64,
    has_unknown_uses: bool,
    /// When a win last took a free unit.
    last_taken_at: Option<Timestamp>,
    /// The same without [refills](Campaign::is_refill).
    last_taken_first_at: Option<Timestamp>,
    /// When a win last [emptied](Campaign::has_emptied) the stock or a counter.
    last_emptied_at: Option<Timestamp>,
}

impl WinSums {
    pub(super) fn add(&mut self, campaign: &Campaign, win: &Win<'_>, reading: Reading) {
        let units = u64::from(campaign.quantity(win));
        if win.counts_as_won() {
            self.won += units;
        } else if win.status.is_pending() {
            self.pending += units;
        } else if campaign.replaced_by(win.rank).is_none() {
            self.released += units;
            self.lapsed += if win.issued { 0 } else { units };
        }

        if status_of(win.status, reading) == Status::Redeemed {
            self.used += units;
        }
        self.has_unknown_uses |= reading.usage == Usage::Unknown;

        if !campaign.brings_own_unit(win.rank) {
            let won_at = Some(campaign.won_at(win));
            self.last_taken_at = self.last_taken_at.max(won_at);
            if !campaign.is_refill(win) {
                self.last_taken_first_at = self.last_taken_first_at.max(won_at);
            }
            if campaign.has_emptied(win) {
                self.last_emptied_at = self.last_emptied_at.max(won_at);
            }
        }
    }

    pub(super) fn has_uses(&self) -> bool {
        self.used > 0
    }

    /// Beside unknown uses, "0 used" would look like a fact.
    fn known_uses(&self) -> Option<u64> {
        (self.used > 0 || !self.has_unknown_uses).then_some(self.used)
    }
}

/// Whether its coupons may be used where Dibs never sees it. That holds for a partner's codes, until
/// one is redeemed here.
pub(super) fn is_used_at_partner(campaign: &Campaign) -> bool {
    campaign.spec().codes == CodeSource::Imported && campaign.redeemed() == 0
}

/// Whether the claims of a part have ended, by their time or by staff.
pub(crate) fn is_settled(campaign: &Campaign, part: Part, now: Timestamp) -> bool {
    let end = claim_times(campaign, part).end;
    end <= now || campaign.is_closed() || campaign.part_ended_at(part).is_some()
}

/// The quantity of the limit that counts by exactly this part, or the stock for the whole campaign.
pub(crate) fn own_number(campaign: &Campaign, part: Part) -> Option<u64> {
    if part == Part::default() {
        return campaign.spec().stock.map(|_| campaign.stock());
    }
    let allotment = &campaign.spec().allotment;
    let counters = allotment.counters_of_row(&allotment.keys_of_part(Part { round: 0, ..part }), part.round);
    counters.ok()?.into_iter().map(|counter| campaign.max_of(counter)).min()
}

fn has_own_quantity(campaign: &Campaign, part: Part) -> bool {
    if part == Part::default() {
        return false;
    }
    let values = campaign.spec().allotment.keys_of_part(Part { round: 0, ..part });
    campaign.own_counters(&values, part.round).is_ok_and(|counters| !counters.is_empty())
}

/// From the first to the last time at which a part takes claims.
fn claim_times(campaign: &Campaign, part: Part) -> Range<Timestamp> {
    let spec = campaign.spec();
    let start = match part.round {
        0 if spec.draft => spec.opens_at,
        0 => campaign.started_at().unwrap_or(spec.opens_at),
        round => spec.round_start(round),
    };
    let end = spec.round_end(part.round).min(campaign.claims_end());

    // A value that is shut for a whole round keeps the times of that round, because they name the row.
    let (combination, fixed) = part.fixed_combination();
    let own = spec.allotment.times_with(combination, fixed);
    let of_value = start.max(own.opens_at)..end.min(own.claims_end());
    if of_value.is_empty() { start.min(end)..end } else { of_value }
}

/// The quantity of a part and what it has left, without its wins.
pub(super) fn offered(forecast: &Forecast<'_>, part: Part) -> Counts {
    let left = forecast.left(part);
    Counts {
        quantity: forecast.quantity(part),
        left: left.count,
        left_is_bound: left.is_bound,
        ..Counts::default()
    }
}

/// Makes the rows of a campaign at one time.
pub(super) struct RowMaker<'a> {
    campaign: &'a Campaign,
    forecast: Forecast<'a>,
    /// That of the whole campaign.
    first_sold_out_at: Option<Timestamp>,
    now: Timestamp,
}

impl<'a> RowMaker<'a> {
    /// `table_rows` is the number of rows that share the bounded work.
    pub(super) fn new(campaign: &'a Campaign, now: Timestamp, table_rows: usize) -> RowMaker<'a> {
        let forecast = campaign.forecast(now).for_rows(table_rows);
        RowMaker {
            campaign,
            forecast,
            first_sold_out_at: campaign.first_sell_out(now).map(|(at, _)| at),
            now,
        }
    }

    /// Makes the row of one part of the campaign: a round, a value of a choice, or both. Round 0 stands for
    /// all rounds.
    pub(super) fn make(&self, part: Part, wins: WinSums) -> QuantityRow {
        let allotment = &self.campaign.spec().allotment;
        let times = claim_times(self.campaign, part);
        let counts = Counts {
            won: wins.won,
            pending: wins.pending,
            used: wins.known_uses(),
            ..offered(&self.forecast, part)
        };

        let mut row = QuantityRow {
            round: (part.round > 0).then_some(part.round),
            value: part
                .value
                .map(|(axis, combination)| allotment.axes()[usize::from(axis)].value_in(combination).into()),
            opens_at: (times.start > Timestamp(0)).then_some(Time(times.start)),
            closes_at: Time::if_ever(times.end),
            state: self.state(part, &counts, &times),
            is_past: times.end <= self.now,
            counts,
            released: wins.released,
            lapsed: wins.lapsed,
            first_sold_out_at: None,
            unclaimed: None,
            per: None,
            can_change: false,
            has_own_quantity: has_own_quantity(self.campaign, part),
        };

        let claimed = wins.won + wins.pending + wins.released;
        match row.state {
            // After a sell-out, a round has only what came back, so its quantity tells nothing about demand.
            _ if self.first_sold_out_at.is_some_and(|at| at < times.start) => {}
            RowState::Over | RowState::Ended => {
                row.unclaimed = row.counts.quantity.map(|all| all.saturating_sub(claimed));
            }
            _ => {}
        }
        row.first_sold_out_at = self.first_sell_out(part, &row, &wins).map(Time);

        // `per` has the keys with which staff can restock or reduce exactly this row.
        let is_ahead = !row.is_past && row.state != RowState::Ended && row.counts.quantity.is_some();
        if is_ahead && self.forecast.is_restockable(part) {
            row.per = Some(values_of(&allotment.keys_of_part(part)).unwrap_or_default());
        }

        row.can_change = !is_settled(self.campaign, part, self.now)
            && own_number(self.campaign, part)
                .is_some_and(|own| self.forecast.sum_of_rows(part).is_none_or(|sum| own < sum));
        row
    }

    /// A row keeps its sell-out when a unit comes back, even if nobody claims that unit.
    fn first_sell_out(&self, part: Part, row: &QuantityRow, wins: &WinSums) -> Option<Timestamp> {
        if part == Part::default() && self.first_sold_out_at.is_some() {
            return self.first_sold_out_at;
        }
        if row.state == RowState::SoldOut {
            return wins.last_taken_first_at.or(wins.last_taken_at);
        }

        let claimed = wins.won + wins.pending + wins.released;
        let was_all_claimed = row.counts.quantity.is_some_and(|quantity| claimed >= quantity);
        wins.last_emptied_at.filter(|at| was_all_claimed && wins.last_taken_first_at == Some(*at))
    }

    fn state(&self, part: Part, counts: &Counts, times: &Range<Timestamp>) -> RowState {
        if self.campaign.part_ended_at(part).is_some_and(|at| at < times.end) {
            return RowState::Ended;
        }

        let taken = counts.won + counts.pending;
        let is_full = taken > 0 && counts.quantity.is_some_and(|quantity| taken >= quantity);
        if times.end <= self.now {
            let has_lacked_stock = self.campaign.stock_taken_at().is_some_and(|at| at <= times.end)
                || (part.round > 0 && self.first_sold_out_at.is_some_and(|at| times.contains(&at)));
            return if is_full || has_lacked_stock { RowState::SoldOut } else { RowState::Over };
        }

        if self.campaign.spec().draft || self.now < times.start {
            RowState::Scheduled
        } else if counts.quantity == Some(0) {
            RowState::Over
        } else if self.is_paused(part) && (counts.left > 0 || !is_full) {
            RowState::Paused
        } else if counts.left == 0 {
            RowState::SoldOut
        } else {
            RowState::Open
        }
    }

    fn is_paused(&self, part: Part) -> bool {
        let (combination, fixed) = part.fixed_combination();
        self.campaign.is_paused()
            || self.campaign.is_paused_by_staff(self.now)
            || self.campaign.stop_with(part.round, combination, fixed) == Some(Stop::Paused)
    }
}
