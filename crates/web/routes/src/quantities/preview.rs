//! What a command would do. The rules themselves apply it to a copy of the campaign, so nothing here predicts
//! them.

use std::collections::BTreeMap;

use dibs_api::{
    Time,
    quantities::{ChangePreview, ChangeWarning, QuantityRow, QuantityTable, RowChange, WarningKind},
    results::{ResultsBy, RowKind},
};
use dibs_decide::{Campaign, Phase, Record, State};
use dibs_definition::{is_written_alike, zone_of_rounds};
use dibs_model::{
    CampaignSpec, Command, Keys, Setting, Timestamp, When,
    allotment::{Axis, CounterId, Limit, Part},
    limits::STOCK,
};

use super::{adjusted, table::TableBuilder};
use crate::{RouteState, table_reader::Uses, wire::problem::Problem};

/// Compares a campaign before and after a command. `per` has the keys that the command names.
///
/// The work grows with the campaign, so call it in [`RouteState::scan`].
pub(crate) fn compute(
    app: &RouteState,
    id: &str,
    command: &Command<'_>,
    per: &Keys,
) -> Result<ChangePreview, Problem> {
    let mut copy = copy_campaign(app, id)?;
    let now = dibs_flow::now().max(copy.now());
    let uses = app.uses_in_log(copy.at(0).spec());

    let before = Version::read(copy.at(0), per, &uses, now)?;
    let record = command.to_json();
    copy.apply_record(Record::new(copy.next_offset(), now, id.as_bytes(), &record), &mut Vec::new());
    let after = Version::read(copy.at(0), per, &uses, now)?;

    let (old_rounds, new_rounds) = (before.named_rounds(), after.named_rounds());
    let by_value = |table: &QuantityTable| {
        Vec::from_iter(table.rows.iter().filter_map(|row| Some((row.value.clone()?, row.clone()))))
    };
    let rounds = changed_rows(old_rounds, new_rounds);
    let mut warnings = find_warnings(&before, &after, now);
    warnings.extend(open_overnight(&after.spec, &rounds));
    Ok(ChangePreview {
        warnings,
        by: after.by.or(before.by),
        rounds,
        values: changed_rows(by_value(&before.values), by_value(&after.values)),
        total: RowChange { before: Some(before.values.total), after: Some(after.values.total) },
        adjusted: adjusted::limits(copy.at(0), now),
    })
}

fn copy_campaign(app: &RouteState, id: &str) -> Result<State, Problem> {
    let state = app.flow.partition(id).state();
    let snapshot = state.snapshot_of(id).ok_or_else(|| Problem::unknown_campaign(id))?;
    let seed = state.seed();

    // Decoding takes longer than encoding, and the decider need not wait for it.
    drop(state);
    Ok(State::restore(&snapshot, seed).expect("this process has encoded it"))
}

/// A campaign before or after the command.
struct Version {
    spec: CampaignSpec,
    phase: Phase,
    reserved: u64,
    stock: u64,
    sum_of_rows: Option<u64>,
    /// Number of rows that have their own quantity, and have not ended.
    own_rows: u64,
    by: Option<String>,
    rounds: QuantityTable,
    values: QuantityTable,
}

impl Version {
    fn read(campaign: &Campaign, per: &Keys, uses: &Uses, now: Timestamp) -> Result<Version, Problem> {
        let spec = campaign.spec();
        let by = shown_axis(spec, per).map(|axis| axis.name().to_owned());
        let value = by.as_deref().and_then(|name| per.get(name)).map(str::to_owned);

        let rounds = ResultsBy { by: by.clone(), rows: Some(RowKind::Rounds), value, round: None };
        let values = ResultsBy { by: by.clone(), rows: Some(RowKind::Values), ..ResultsBy::default() };
        let is_own_and_ahead = |(counter @ (limit, period, _), _): &(CounterId, i64)| {
            campaign.quantities().has_own(*counter)
                && *period >= spec.allotment.limits()[usize::from(*limit)].period(spec.round_to_claim(now))
        };
        Ok(Version {
            spec: spec.clone(),
            phase: campaign.display_phase_at(now),
            reserved: campaign.reserved(),
            stock: campaign.stock(),
            sum_of_rows: campaign.forecast(now).sum_of_rows(Part::default()),
            own_rows: campaign.quantities().differences().filter(is_own_and_ahead).count() as u64,
            by,
            rounds: TableBuilder::new(campaign, &rounds, now)?.build(campaign, uses),
            values: TableBuilder::new(campaign, &values, now)?.build(campaign, uses),
        })
    }

    /// The rows of its rounds, each with its date and its place in that day. Rounds without a zone have their
    /// number instead of a date.
    fn named_rounds(&self) -> Vec<((When, u32), QuantityRow)> {
        let zone = zone_of_rounds(&self.spec);
        let named = |row: &QuantityRow| {
            let date = self.spec.when(row.round?, zone.as_ref()).date();
            let earlier_that_day = row.round?.saturating_sub(self.spec.rounds_at(date, zone.as_ref()).start);
            Some(((date, earlier_that_day), row.clone()))
        };
        self.rounds.rows.iter().filter_map(named).collect()
    }

    fn has_passed_first_round(&self, now: Timestamp) -> bool {
        !self.spec.draft && self.spec.round_end(1) <= now
    }

    /// The rows of a round and of those after it.
    fn rows_from(&self, round: u32) -> impl Iterator<Item = &QuantityRow> {
        self.rounds.rows.iter().skip_while(move |row| row.round != Some(round))
    }
}

/// The axis that the command names, or else one that a limit counts by, or else the first choice.
fn shown_axis<'a>(spec: &'a CampaignSpec, per: &Keys) -> Option<&'a Axis> {
    let allotment = &spec.allotment;
    let named = allotment.axes().iter().find(|axis| per.get(axis.name()).is_some());
    let mut shared = allotment.limits().iter().filter(|limit| !limit.is_personal());
    let limited = shared.find_map(|limit| limit.axes().next()).map(|axis| &allotment.axes()[axis]);
    named.or(limited).or(allotment.choices().next())
}

/// Pairs the rows that have the same name, and keeps those that differ in more than their number. Removed
/// rows come last.
fn changed_rows<K: Ord>(before: Vec<(K, QuantityRow)>, after: Vec<(K, QuantityRow)>) -> Vec<RowChange> {
    let unnumbered = |row: &QuantityRow| QuantityRow { round: None, per: None, ..row.clone() };
    let mut earlier = BTreeMap::from_iter(before);

    let mut changes = Vec::new();
    for (name, row) in after {
        let before = earlier.remove(&name);
        if before.as_ref().map(unnumbered) != Some(unnumbered(&row)) {
            changes.push(RowChange { before, after: Some(row) });
        }
    }

    changes.extend(earlier.into_values().map(|row| RowChange { before: Some(row), after: None }));
    changes
}

/// Compares the campaign before and after a change, and returns the consequences that staff may not expect.
fn find_warnings(before: &Version, after: &Version, now: Timestamp) -> Vec<ChangeWarning> {
    let mut warnings = Vec::new();

    if opens_now(before, after, now) {
        let text = "It opens at once. After the first win, some of its settings can no longer change.";
        warnings.push(to_confirm(WarningKind::OpensNow, text));
    }
    if before.phase != Phase::Closed && after.phase == Phase::Closed {
        warnings.push(to_confirm(WarningKind::EndsNow, "It ends at once, because its end has passed."));
    } else if !before.has_passed_first_round(now) && after.has_passed_first_round(now) {
        let text = "Its first round is skipped, because its time has passed.";
        warnings.push(to_confirm(WarningKind::FirstRoundSkipped, text));
    }

    let deferred = deferred_limits(&before.spec, &after.spec, now);
    let longer = Vec::from_iter(deferred.iter().filter(|(limit, _)| !limit.is_per_round()));
    warnings.extend(longer.iter().map(|(limit, at)| period_keeps_limit(limit, *at)));

    let is_about_rounds = longer.is_empty() || longer.len() < deferred.len();
    if is_about_rounds && let Some(row) = round_that_keeps_limits(before, after, now) {
        let left = row.counts.left;
        let at_most = if row.counts.left_is_bound { "at most " } else { "" };
        let text = format!(
            "The open round keeps its max, and has {at_most}{left} left. To change it, set its quantity."
        );
        warnings.push(about_units(WarningKind::RoundKeepsQuantity, text, left));
    }
    warnings.extend(rows_keep_quantities(before, after));
    warnings.extend(stock_holds_back(before, after));

    let has_new_deadlines = before.spec.hold_seconds != after.spec.hold_seconds
        || before.spec.offer_seconds != after.spec.offer_seconds;
    if has_new_deadlines && before.reserved > 0 {
        let reserved = before.reserved;
        let text = format!(
            "Open reservations ({reserved}) keep their deadlines. Your backend can extend each of them."
        );
        warnings.push(about_units(WarningKind::ReservationsKeepDeadlines, text, reserved));
    }
    warnings
}

/// The new or changed limits that leave their running period as it is, each with the start of the next one.
fn deferred_limits<'a>(
    before: &CampaignSpec,
    after: &'a CampaignSpec,
    now: Timestamp,
) -> Vec<(&'a Limit, Time)> {
    let round = after.round_at(now);
    if round == 0 || after.draft || is_written_alike(Setting::Limits, before, after) {
        return Vec::new();
    }

    let deferred = after.allotment.limits().iter().enumerate().filter_map(|(index, limit)| {
        let old = before.allotment.limits().get(index);
        let is_as_before = |period| match old {
            Some(old) => old.capacity(period) == limit.capacity(period),
            // An added limit allows everything in the periods that have begun.
            None => u64::from(limit.max(period, 0)) == STOCK,
        };
        let next = Time::if_ever(after.round_start(limit.next_round(round)?))?;
        let running = limit.period(round);
        (is_as_before(running) && !is_as_before(running + 1)).then_some((limit, next))
    });
    deferred.collect()
}

fn period_keeps_limit(limit: &Limit, at: Time) -> ChangeWarning {
    let keys = limit.per().join(" and ");
    ChangeWarning {
        kind: WarningKind::PeriodKeepsLimit,
        text: format!(
            "The new limit per {keys} applies only from {at} on, because its present period has begun."
        ),
        needs_confirmation: false,
        units: None,
        at: Some(at),
    }
}

fn rows_keep_quantities(before: &Version, after: &Version) -> Option<ChangeWarning> {
    let has_new_limits = before.spec.values()[&Setting::Limits] != after.spec.values()[&Setting::Limits];
    let rows = Some(after.own_rows).filter(|rows| has_new_limits && *rows > 0)?;
    let text =
        format!("The rows that have their own quantity ({rows}) keep it. To change one, set its quantity.");
    Some(about_units(WarningKind::RowsKeepQuantities, text, rows))
}

fn stock_holds_back(before: &Version, after: &Version) -> Option<ChangeWarning> {
    let Version { stock, sum_of_rows, .. } = *after;
    let is_changed = (stock, sum_of_rows) != (before.stock, before.sum_of_rows);
    let sum = sum_of_rows.filter(|sum| is_changed && stock < *sum && after.spec.stock.is_some())?;
    let text = format!(
        "The rows add up to {sum}, but the stock allows only {stock}. To give each its quantity, raise or remove the stock."
    );
    Some(about_units(WarningKind::StockHoldsBack, text, sum))
}

fn open_overnight(spec: &CampaignSpec, rounds: &[RowChange]) -> Option<ChangeWarning> {
    let zone = zone_of_rounds(spec)?;
    let is_shut = |row: &Option<QuantityRow>| row.as_ref().is_some_and(|row| row.counts.quantity == Some(0));
    let newly_shut = rounds.iter().filter(|row| is_shut(&row.after) && !is_shut(&row.before));

    let mut earlier =
        newly_shut.filter_map(|row| row.after.as_ref()?.round?.checked_sub(1)).filter(|round| *round > 0);
    earlier.any(|round| spec.round_end(round) > zone.end_of_days(spec.round_start(round), 1)).then(|| ChangeWarning {
        kind: WarningKind::OpenOvernight,
        text: "The round before lasts past midnight, so what it has left can still be won that morning. To prevent it, set midnight_zone in rounds.".into(),
        needs_confirmation: false,
        units: None,
        at: None,
    })
}

fn to_confirm(kind: WarningKind, text: &str) -> ChangeWarning {
    ChangeWarning { kind, text: text.into(), needs_confirmation: true, units: None, at: None }
}

fn about_units(kind: WarningKind, text: String, units: u64) -> ChangeWarning {
    ChangeWarning { kind, text, needs_confirmation: false, units: Some(units), at: None }
}

/// More units for a sold-out round are no opening, but a new round is one.
fn opens_now(before: &Version, after: &Version, now: Timestamp) -> bool {
    let was_shut = matches!(before.phase, Phase::Draft | Phase::Scheduled | Phase::Closed);
    let begins_round = after.spec.round_at(now) > before.spec.round_at(now).max(1);
    after.phase == Phase::Open && (was_shut || begins_round)
}

/// The open round, if new limits change only later ones.
fn round_that_keeps_limits<'a>(
    before: &Version,
    after: &'a Version,
    now: Timestamp,
) -> Option<&'a QuantityRow> {
    // A holiday gives the same dates other numbers.
    if is_written_alike(Setting::Limits, &before.spec, &after.spec) {
        return None;
    }

    let old = &before.spec.allotment;
    let new = &after.spec.allotment;
    let open = after.spec.round_at(now);
    let last = old.rounds()?.count().min(new.rounds()?.count());

    let row = after.rows_from(open).next()?;
    if row.is_past || after.spec.draft || open >= last || new.has_limits_in(old, &(open + 1..=last)) {
        return None;
    }

    // The same change can also alter a limit that applies at once, such as one per user. Then the quantities
    // tell.
    let pairs = before.rows_from(open).zip(after.rows_from(open));
    let mut are_kept = pairs.map(|(old, new)| old.counts.quantity == new.counts.quantity);
    let keeps_quantity = are_kept.next()? && !are_kept.all(|is_kept| is_kept);
    (keeps_quantity || new.has_limits_in(old, &(open..=open))).then_some(row)
}
