//! Settings that the rules accept, but that cannot do what they say.

use dibs_api::{
    Time,
    findings::{Finding, FindingKind as Kind},
    plan::StatementValue as Value,
};
use dibs_calendar::daily_schedule;
use dibs_definition::checks::unused_dates;
use dibs_model::{CampaignSpec, CodeSource, Timestamp, UnusedCoupons, allotment::Limit};

use super::{
    bounds, counted, counts_wins, describe, first_opening, has_endless_rounds, planned_end, values_of,
};

/// An opening that is at most this old means "now", in seconds.
const NOW_SECONDS: u32 = 60;
/// People write the end of a day as its last minute, 23:59.
const LAST_MINUTE_SECONDS: u32 = 60;

/// A time that has passed is no mistake if the campaign has run through it as `before`.
pub(super) fn in_times(spec: &CampaignSpec, before: Option<&CampaignSpec>, now: Timestamp) -> Vec<Finding> {
    let before = before.filter(|before| before.has_begun(now));
    if end_of_wins(spec) <= now {
        let was_over = before.is_some_and(|before| end_of_wins(before) <= now);
        return if was_over { Vec::new() } else { vec![passed_end(spec)] };
    }

    let mut found = Vec::new();
    if before.is_none() {
        found.extend(passed_opening(spec, now));
    }
    found.extend(early_expiry(spec));
    found
}

/// Reports listed rounds that the closing time cuts off, and dates that select nothing.
pub(super) fn in_calendar(spec: &CampaignSpec) -> Vec<Finding> {
    let mut found = Vec::new();
    let is_listed = spec.allotment.rounds().is_some_and(|rounds| rounds.first_listed().is_some());
    let cut_off = spec.round_count() - spec.round_at(Timestamp::NEVER);
    if is_listed && cut_off > 0 {
        let detail =
            format!("closes_at is {}, and cuts off {}", Time(spec.closes_at), counted(cut_off, "round"));
        let value = Value { count: Some(cut_off.into()), ..value_at(spec.closes_at) };
        found.push(Kind::RoundsAfterEnd.with(detail).valued(value));
    }

    let outside = daily_schedule(spec).map(|schedule| schedule.split_holidays().1).unwrap_or_default();
    let outside = Vec::from_iter(outside.iter().map(ToString::to_string));
    for (kind, dates) in [(Kind::ExceptOutside, outside), (Kind::DateWithoutRound, unused_dates(spec))] {
        if !dates.is_empty() {
            found.push(kind.with(dates.join(", ")).valued(Value { dates: Some(dates), ..Value::default() }));
        }
    }
    found
}

fn end_of_wins(spec: &CampaignSpec) -> Timestamp {
    planned_end(spec).min(spec.validity.until)
}

fn value_at(time: Timestamp) -> Value {
    Value { at: Some(Time(time)), ..Value::default() }
}

/// Names the setting that has ended the campaign.
fn passed_end(spec: &CampaignSpec) -> Finding {
    let end_of_claims = planned_end(spec);
    let field = if spec.validity.until < end_of_claims {
        "valid_until"
    } else if end_of_claims == spec.closes_at {
        "closes_at"
    } else if end_of_claims == spec.ends_at() {
        "rounds"
    } else {
        "choice_times"
    };

    let end = end_of_wins(spec);
    let found = Kind::EndPassed.with(format!("{field} gives {}", Time(end)));
    found.valued(Value { field: Some(field.into()), ..value_at(end) })
}

fn passed_opening(spec: &CampaignSpec, now: Timestamp) -> Option<Finding> {
    let opening = first_opening(spec).filter(|at| at.plus_seconds(NOW_SECONDS) < now)?;
    Some(Kind::OpeningPassed.with(Time(opening)).valued(value_at(opening)))
}

/// Warns if `valid_until` comes before the last round, or before the closing.
fn early_expiry(spec: &CampaignSpec) -> Option<Finding> {
    let end = planned_end(spec);
    let until = spec.validity.until;
    let loses_rounds =
        !has_endless_rounds(spec) && *spec.open_rounds().end() < spec.round_at(Timestamp::NEVER);
    let lost = if loses_rounds {
        "the last round begins"
    } else if until.plus_seconds(LAST_MINUTE_SECONDS) < end && end != Timestamp::NEVER {
        "the campaign closes"
    } else {
        return None;
    };

    let found = Kind::CouponsEndEarly.with(format!("they expire at {}, before {lost}", Time(until)));
    Some(found.valued(value_at(until)))
}

/// `units` is the most that winners can get.
pub(super) fn in_amounts(spec: &CampaignSpec, units: u64) -> Vec<Finding> {
    let mut found = Vec::new();
    if let Some(stock) = spec.stock.filter(|stock| units < *stock) {
        let detail = format!("winners get only {units} of {}", counted(stock, "coupon"));
        let value = Value { units: Some(units), stock: Some(stock), ..Value::default() };
        found.push(Kind::StockUnreachable.with(detail).valued(value));
    }
    let shared = spec.allotment.limits().iter().filter(|limit| !limit.is_personal());
    found.extend(shared.filter_map(|limit| unreachable_limit(spec, limit)));
    found
}

pub(super) fn in_total(stock: u64, limits_total: Option<u64>) -> Option<Finding> {
    let sum = limits_total.filter(|sum| stock < *sum)?;
    let found = Kind::StockBelowLimits.with(format!("the stock is {stock}, and the sum is {sum}"));
    Some(found.valued(Value { stock: Some(stock), limits_total, ..Value::default() }))
}

/// Warns if unused coupons return to the stock, but nobody can win them again.
pub(super) fn in_returns(
    spec: &CampaignSpec,
    stock: u64,
    limits_total: Option<u64>,
    now: Timestamp,
) -> Option<Finding> {
    if spec.unused_coupons == UnusedCoupons::Keep {
        return None;
    }

    let mut rounds = spec.open_rounds();
    let first_return = earliest_return(spec, *rounds.start(), now);
    // A waitlist wins after the closing too, unless its coupons would have expired.
    let wins_end_at =
        if spec.waitlist > 0 && !spec.valid_for_round { Timestamp::NEVER } else { planned_end(spec) };
    let is_too_late = first_return >= wins_end_at.min(spec.validity.until);

    // If all shared limits are per round and the stock covers their sum, each round has a fixed quantity. A
    // unit that returns after its own round then helps no later round.
    let mut shared_limits = spec.allotment.limits().iter().filter(|limit| !limit.is_personal());
    let has_fixed_rounds =
        shared_limits.all(Limit::is_per_round) && limits_total.is_some_and(|sum| sum <= stock);
    let cause = if is_too_late {
        "they expire only when claims have ended"
    } else if has_fixed_rounds
        && rounds.all(|round| earliest_return(spec, round, now) >= wins_end(spec, round))
    {
        "they expire after their round, and each later round keeps its limit"
    } else {
        return None;
    };

    Some(Kind::ReturnsReachNobody.with(cause))
}

/// The expiry of the first coupon of a round. `now` stands in for an opening "at once".
fn earliest_return(spec: &CampaignSpec, round: u32, now: Timestamp) -> Timestamp {
    let start = Some(spec.round_start(round)).filter(|at| *at != Timestamp(0)).unwrap_or(now);
    let of_values = spec.allotment.timed_values().map(|(.., times)| times.valid_until);
    of_values.fold(spec.coupon_end(round, start), Timestamp::min)
}

/// The first time at which nobody can win a unit of this round. Its waitlist lasts until the next one begins.
fn wins_end(spec: &CampaignSpec, round: u32) -> Timestamp {
    if spec.waitlist > 0 && !spec.valid_for_round {
        spec.round_start(round + 1)
    } else {
        spec.round_end(round).min(spec.closes_at)
    }
}

pub(super) fn in_personal_settings(spec: &CampaignSpec) -> Vec<Finding> {
    let allotment = &spec.allotment;
    let personal = allotment.limits().iter().filter(|limit| limit.is_personal());
    let mut found: Vec<_> = personal.filter_map(|limit| unreachable_limit(spec, limit)).collect();
    if spec.codes == CodeSource::Imported && allotment.max_quantity() > 1 {
        found.push(Kind::UnitsShareCode.found());
    }
    found
}

/// Warns of a limit that can never be reached, such as 200 per store with a stock of 100. An exact duplicate
/// gets no warning.
fn unreachable_limit(spec: &CampaignSpec, limit: &Limit) -> Option<Finding> {
    let max = u64::from(limit.common_max()?);
    let stricter = stricter_setting(spec, limit, max).or_else(|| stricter_limit(spec, limit, max))?;

    let StricterBound { field, units, cause } = stricter;
    let found = Kind::LimitUnreachable.with(format!("it allows {}, but {cause}", describe(limit)));
    Some(found.valued(Value { field: Some(field.into()), units: Some(units), ..values_of(limit) }))
}

/// What stops claims before a limit does.
struct StricterBound {
    field: &'static str,
    units: u64,
    cause: String,
}

fn counter_count(spec: &CampaignSpec, limit: &Limit) -> u64 {
    limit.combination_count() * u64::from(bounds::period_count(spec, limit))
}

/// Compares a limit with `per_user_limit` or `stock`, each of which is a single counter.
fn stricter_setting(spec: &CampaignSpec, limit: &Limit, max: u64) -> Option<StricterBound> {
    let (field, units) = if limit.names_user() {
        ("per_user_limit", spec.per_user_limit.into())
    } else if limit.is_personal() {
        return None;
    } else {
        ("stock", spec.total())
    };

    let is_stricter = units < max || (units == max && counter_count(spec, limit) > 1);
    (units > 0 && is_stricter).then(|| StricterBound { field, units, cause: format!("{field} is {units}") })
}

/// Compares a limit with those that include it. With the same max, the one with fewer counters is stricter.
fn stricter_limit(spec: &CampaignSpec, limit: &Limit, max: u64) -> Option<StricterBound> {
    spec.allotment.limits().iter().filter(|other| includes(other, limit)).find_map(|other| {
        let quantity =
            if counts_wins(other) && !counts_wins(limit) { spec.allotment.max_quantity() } else { 1 };
        let units = u64::from(other.common_max()?) * u64::from(quantity);

        let is_stricter =
            units < max || (units == max && counter_count(spec, other) < counter_count(spec, limit));
        is_stricter.then(|| StricterBound {
            field: "limits",
            units,
            cause: format!("another limit allows {}", describe(other)),
        })
    })
}

/// Whether each counter of `inner` is a part of one counter of `outer`, for the same people.
fn includes(outer: &Limit, inner: &Limit) -> bool {
    let has = |key: &String| inner.per().contains(key);
    let has_period = outer.period(1) > 0;
    // Every period consists of whole rounds.
    let excused = usize::from(has_period && inner.per().iter().any(|key| key == "round"));
    (outer.names_user(), outer.persons()) == (inner.names_user(), inner.persons())
        && outer.axes().all(|axis| inner.axes().any(|own| own == axis))
        && outer.per().iter().filter(|key| !has(key)).count() <= excused
}
