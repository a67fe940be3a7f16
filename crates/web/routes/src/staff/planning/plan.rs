//! A definition in plain terms, and its mistakes. Dry runs, the checks, the command line and the console all
//! show [`outline`].

mod bounds;
mod codes;
mod hazards;
mod mistakes;
mod next_win;
mod rejection;
mod table;
#[cfg(test)]
mod tests;

use dibs_api::{
    Time,
    findings::{Acceptance, Finding, FindingKind, Scope},
    plan::{CampaignPlan, PlanStatement, StatementKind as Kind, StatementValue as Value},
};
use dibs_calendar::daily_schedule;
use dibs_decide::Quantities;
use dibs_definition::zone_of_rounds;
use dibs_flow::now;
use dibs_model::{
    CampaignSpec, Rule, Timestamp,
    allotment::{CounterId, Limit, Part, Times},
};

pub(crate) use self::next_win::next_win;
pub(crate) use self::table::{find_in_rows, judge_earlier_rows, keys_to_search, search_earlier_rows};
use crate::{
    RouteState,
    view::calendar::{self, first_opening, has_endless_rounds, planned_end},
    wire::problem::Problem,
    write::{Outline, Write},
};

/// Maximum number of rows with their own quantity that a plan names.
const ADJUSTED: usize = 20;

/// The definition of a campaign before a write, and what the campaign gives out afterwards.
struct Current {
    spec: CampaignSpec,
    supply: Supply,
}

impl Current {
    /// `after` is the definition after the write.
    fn read(app: &RouteState, id: &str, after: &CampaignSpec, effect: Effect) -> Option<Current> {
        let zone = zone_of_rounds(after);
        let state = app.flow.partition(id).state();
        let campaign = state.campaign(id)?;

        let moved =
            (effect != Effect::None).then(|| campaign.quantities_under(after, zone.as_ref())).flatten();
        let quantities = moved.as_ref().unwrap_or(campaign.quantities());
        let stock = campaign.stock_under(after, effect == Effect::Total, quantities);
        let current =
            Current { spec: campaign.spec().clone(), supply: Supply::new(after, stock, quantities) };
        let total = (effect == Effect::None).then(|| campaign.forecast(now()).quantity(Part::default()));
        Some(current.with_total(total.flatten()))
    }

    /// Takes the total of the table of quantities, which also knows the rows that have ended.
    fn with_total(mut self, total: Option<u64>) -> Current {
        self.supply.total = total.unwrap_or(self.supply.total);
        self
    }
}

/// What a write does to a definition.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Effect {
    /// The campaign stays as it is.
    None,
    /// It gets the definition, and keeps its restocks.
    Definition,
    /// It gets the definition, whose stock is the new total.
    Total,
}

/// The definition of an existing campaign in plain terms.
pub(crate) fn terms_of(app: &RouteState, id: &str, spec: &CampaignSpec) -> Vec<PlanStatement> {
    list_terms(spec, &Supply::of(spec, Current::read(app, id, spec, Effect::None)), now())
}

/// The findings about the definition of an existing campaign that need no query.
pub(crate) fn find_in_definition(app: &RouteState, id: &str, spec: &CampaignSpec) -> Vec<Finding> {
    let supply = Supply::of(spec, Current::read(app, id, spec, Effect::None));
    let mut found = find_mistakes(spec, Some(spec), &supply, now());
    // Days that share a total are a kind of event. Whoever has published one has read that.
    found.retain(|finding| spec.draft || finding.kind != FindingKind::StockBelowLimits);
    found.extend(hazards::find(app, id, spec));
    found.extend(table::find_in_mapping(app, spec));
    found
}

/// The findings that depend on the server and the shop's table. Only they and the table's earlier rows can
/// reject a write.
async fn find_on_server(app: &RouteState, id: &str, spec: &CampaignSpec) -> Vec<Finding> {
    let mut found = hazards::find(app, id, spec);
    found.extend(table::find_in_mapping(app, spec));
    found.extend(find_in_rows(app, id, spec).await);
    // A database that is away rejects no write. The pre-launch checks report it.
    found.retain(|finding| finding.kind.info().scope == Scope::Plan);
    found.into_iter().map(|finding| finding.of(id)).collect()
}

/// Prepares the plan of the campaign as it is after a write: its definition `spec` in plain terms, and its
/// findings. Fails if the write introduces a hazard that is not accepted, or a mistake that nobody can
/// intend.
pub(super) async fn prepare(
    write: &Write,
    id: &str,
    spec: &CampaignSpec,
    effect: Effect,
) -> Result<Outline, Problem> {
    let app = &*write.app;
    let spec = spec.clone();
    let current = Current::read(app, id, &spec, effect);
    let before = current.as_ref().map(|current| &current.spec);

    let (mut found, earlier_rows) =
        tokio::join!(find_on_server(app, id, &spec), search_earlier_rows(&write.app, id, &spec));
    found.extend(earlier_rows.map(|found| found.of(id)));
    found.extend(before.and_then(|before| hazards::find_in_change(before, &spec)).map(|found| found.of(id)));

    // The journal records the hazards that the request accepts and the campaign really has.
    let accept = write.optional_body::<Acceptance>()?.accept;
    let has = |hazard| found.iter().any(|finding| finding.kind.hazard() == Some(hazard));
    let mut accepted_hazards =
        Vec::from_iter(accept.iter().filter(|hazard| has(**hazard)).map(|hazard| hazard.name().to_owned()));
    let stock = current.as_ref().map_or_else(|| spec.total(), |current| current.supply.stock);
    accepted_hazards.extend(codes::check_definition(app, id, &spec, stock, &accept)?);

    for finding in &mut found {
        finding.accept(&accept);
        finding.accept(&app.host.accepted);
    }
    if effect != Effect::None {
        rejection::check(app, id, before, &spec, &found).await?;
    }
    for finding in &mut found {
        app.apply_acceptance(finding);
    }

    // What is wrong with the shop's table or sagas is shown even to a caller who skips the dry run.
    let is_urgent = found.iter().any(|finding| {
        finding.needs_attention()
            || [FindingKind::CannotReturn, FindingKind::StartsNoSaga].contains(&finding.kind)
    });
    let is_held_back = dibs_takeover::is_held_back(&app.flow, id, &spec);
    let id = id.to_owned();
    let compute = move |total| {
        let mut plan = outline(&spec, current.map(|current| current.with_total(total)), now());
        if is_held_back {
            // The first term is the opening.
            plan.terms[0].text = "A restore has paused it, until you say how many wins are missing.".into();
        }
        let mistakes = plan.mistakes.into_iter().map(|found| found.of(&id)).chain(found).collect();
        CampaignPlan { mistakes, ..plan }
    };
    Ok(Outline { is_urgent, accepted_hazards, compute: Box::new(compute) })
}

impl RouteState {
    /// Marks a finding as accepted if the server's settings or an earlier write have accepted it.
    pub(crate) fn apply_acceptance(&self, finding: &mut Finding) {
        if finding.kind.hazard().is_none() {
            return;
        }
        finding.accept(&self.host.accepted);

        // Only the later of two campaigns with the same key is asked.
        let campaigns = [finding.subject.clone(), finding.value.campaign.clone()];
        // A draft is judged when it is published.
        for id in campaigns.iter().flatten().filter(|id| !self.is_draft(id)) {
            let names = self.flow.settings().accepted_hazards(id);
            finding.accept(&Vec::from_iter(names.iter().filter_map(|name| name.parse().ok())));
        }
    }
}

/// What a definition gives out, with the stock and the own quantities of its campaign.
struct Supply {
    stock: u64,
    /// The counters whose own quantity differs from their limit, each with the difference.
    adjusted: Vec<(CounterId, i64)>,
    /// The most that the stock and the rows give out.
    units: u64,
    /// The most that winners can get.
    total: u64,
    limits_total: Option<u64>,
}

impl Supply {
    fn new(spec: &CampaignSpec, stock: u64, quantities: &Quantities) -> Supply {
        let sum = spec.sum_of_rows(|limit, period| quantities.added_to(limit, period));
        let own = quantities.differences().filter(|(counter, _)| quantities.has_own(*counter));
        Supply {
            stock,
            adjusted: own.filter(|(_, units)| *units != 0).collect(),
            units: sum.min(stock),
            total: sum.min(stock),
            limits_total: bounds::limits_total(spec, sum),
        }
    }

    fn of(spec: &CampaignSpec, current: Option<Current>) -> Supply {
        current
            .map_or_else(|| Supply::new(spec, spec.total(), &Quantities::default()), |current| current.supply)
    }
}

/// The plan of a definition, without the findings that depend on the server.
fn outline(spec: &CampaignSpec, current: Option<Current>, now: Timestamp) -> CampaignPlan {
    let before = current.as_ref().map(|current| current.spec.clone());
    let supply = Supply::of(spec, current);
    CampaignPlan {
        terms: list_terms(spec, &supply, now),
        mistakes: find_mistakes(spec, before.as_ref(), &supply, now),
        next_win: next_win(spec, now),
        calendar: Some(calendar::of(spec)),
        edits: Vec::new(),
    }
}

/// Says when people can win, how much there is, who can win it, and what holds after a win.
fn list_terms(spec: &CampaignSpec, supply: &Supply, now: Timestamp) -> Vec<PlanStatement> {
    let mut terms = vec![opening(spec)];
    terms.extend(rounds(spec));
    terms.push(closing(spec));
    terms.extend(draw(spec));

    let restocked = spec.stock.map_or(0, |stock| supply.stock.saturating_sub(stock));
    terms.extend(amounts(spec, supply.total, supply.limits_total, restocked));
    terms.extend(spec.allotment.limits().iter().map(limit));
    terms.extend(adjustments(spec, &supply.adjusted, now));

    terms.extend([audience(spec), per_person(spec)]);

    terms.extend(hold(spec));
    terms.extend([after_cancel(spec), coupon_end(spec)]);
    terms.extend(redemptions(spec));
    terms
}

/// Names the next adjusted counters, then the latest past ones, and counts the others.
fn adjustments(spec: &CampaignSpec, adjusted: &[(CounterId, i64)], now: Timestamp) -> Vec<PlanStatement> {
    let (past, coming): (Vec<_>, Vec<_>) = adjusted.iter().copied().partition(|((index, period, _), _)| {
        *period < spec.allotment.limits()[usize::from(*index)].period(spec.round_at(now))
    });

    let coming = &coming[..coming.len().min(ADJUSTED)];
    let past = &past[past.len().saturating_sub(ADJUSTED - coming.len())..];
    let mut named = Vec::from_iter(past.iter().chain(coming).map(|counter| adjustment(spec, *counter)));

    let more = (adjusted.len() - named.len()) as u64;
    if more > 0 {
        let text = format!("{more} more rows have their own quantity.");
        named.push(state(Kind::Adjusted, text, Value { count: Some(more), ..Value::default() }));
    }
    named
}

/// Returns the settings of `spec` that cannot do what they say. `before` is the definition before a change.
fn find_mistakes(
    spec: &CampaignSpec,
    before: Option<&CampaignSpec>,
    supply: &Supply,
    now: Timestamp,
) -> Vec<Finding> {
    let Supply { stock, units, limits_total, .. } = *supply;
    let mut found = mistakes::in_times(spec, before, now);
    found.extend(mistakes::in_calendar(spec));

    // Restocks and reductions move the stock and the limits, so the definition no longer tells what is
    // reachable.
    if stock == spec.total() && supply.adjusted.is_empty() {
        found.extend(mistakes::in_amounts(spec, units));
    }

    // Compare the stock with the sum of the limits. Unless this write changes them, skip that if the
    // difference has a reason: the last round takes the rest, or a store has ended and needs no share of the
    // stock any more.
    let is_replanned =
        before.is_some_and(|before| before.allotment != spec.allotment || before.stock != spec.stock);
    let has_ended_value = spec.allotment.timed_values().any(|(.., times)| times.claims_end() <= now);
    if is_replanned || !(has_ended_value || bounds::last_round_takes_the_rest(spec, stock)) {
        found.extend(mistakes::in_total(stock, limits_total));
    }

    found.extend(mistakes::in_returns(spec, stock, limits_total, now));
    found.extend(mistakes::in_personal_settings(spec));
    found
}

fn state(kind: Kind, text: impl Into<String>, value: Value) -> PlanStatement {
    PlanStatement { kind, text: text.into(), value }
}

/// `1 coupon` or `2 coupons`.
fn counted(count: impl Into<u64>, noun: &str) -> String {
    let count = count.into();
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

fn duration(seconds: u32) -> String {
    let units = [(86_400, "day"), (3_600, "hour"), (60, "minute")];
    let (size, name) =
        units.into_iter().find(|(size, _)| seconds.is_multiple_of(*size)).unwrap_or((1, "second"));
    counted(seconds / size, name)
}

fn opening(spec: &CampaignSpec) -> PlanStatement {
    let at = first_opening(spec).map(Time);
    let text = match (at, spec.draft) {
        (Some(at), false) => format!("It opens at {at}."),
        (Some(at), true) => format!("It opens at {at}, if it is published by then."),
        (None, false) => "It opens at once.".into(),
        (None, true) => "It opens when it is published.".into(),
    };
    state(Kind::Opens, text, Value { at, ..Value::default() })
}

fn rounds(spec: &CampaignSpec) -> Option<PlanStatement> {
    spec.allotment.rounds()?;
    if has_endless_rounds(spec) && spec.validity.until == Timestamp::NEVER {
        return Some(state(Kind::Rounds, "Its rounds repeat until it is closed.", Value::default()));
    }
    let count = *spec.open_rounds().end();
    let at = Time::if_ever(spec.round_start(count));
    let last = at.map_or(String::new(), |at| format!(" The last one begins at {at}."));

    let holidays = daily_schedule(spec).map(|schedule| schedule.split_holidays().0).unwrap_or_default();
    let dates = (!holidays.is_empty()).then(|| Vec::from_iter(holidays.iter().map(ToString::to_string)));
    let except = dates.as_ref().map_or(String::new(), |dates| format!(", and none on {}", dates.join(", ")));

    let text = format!("It has {}{except}.{last}", counted(count, "round"));
    Some(state(Kind::Rounds, text, Value { at, count: Some(count.into()), dates, ..Value::default() }))
}

fn closing(spec: &CampaignSpec) -> PlanStatement {
    let at = Time::if_ever(planned_end(spec).min(spec.validity.until));
    let text = at.map_or("It has no closing time.".into(), |at| format!("Nobody can win from {at} on."));
    state(Kind::Closes, text, Value { at, ..Value::default() })
}

fn draw(spec: &CampaignSpec) -> Option<PlanStatement> {
    let seconds = Some(spec.draw_seconds).filter(|seconds| *seconds > 0)?;
    let text = format!("A draw orders those who claim within {} after an opening.", duration(seconds));
    Some(state(Kind::Draw, text, Value { seconds: Some(seconds.into()), ..Value::default() }))
}

fn amounts(spec: &CampaignSpec, units: u64, limits_total: Option<u64>, restocked: u64) -> Vec<PlanStatement> {
    let text = format!("Winners get at most {}.", counted(units, "coupon"));
    let mut all = vec![state(
        Kind::Units,
        text,
        Value { units: Some(units), stock: spec.stock, limits_total, ..Value::default() },
    )];
    if restocked > 0 {
        let text = format!("The stock includes {} from restocks.", counted(restocked, "coupon"));
        all.push(state(Kind::Restocked, text, Value { units: Some(restocked), ..Value::default() }));
    }
    all
}

fn counts_wins(limit: &Limit) -> bool {
    limit.amount(2) == 1
}

fn values_of(limit: &Limit) -> Value {
    Value {
        per: Some(limit.per().to_vec()),
        max: limit.common_max(),
        counts_wins: Some(counts_wins(limit)),
        ..Value::default()
    }
}

/// `20 coupons per round and store`.
fn describe(limit: &Limit) -> String {
    let noun = if counts_wins(limit) { "win" } else { "coupon" };
    let amount = limit.common_max().map_or(format!("a listed number of {noun}s"), |max| counted(max, noun));
    if limit.per().is_empty() { amount } else { format!("{amount} per {}", limit.per().join(" and ")) }
}

fn limit(limit: &Limit) -> PlanStatement {
    state(Kind::Limit, format!("A limit allows {}.", describe(limit)), values_of(limit))
}

fn adjustment(spec: &CampaignSpec, ((index, period, combination), units): (CounterId, i64)) -> PlanStatement {
    let limit = &spec.allotment.limits()[usize::from(index)];
    let axes = spec.allotment.axes();
    let value_of = |key: &String| match axes.iter().find(|axis| axis.name() == key) {
        Some(axis) => axis.value_in(combination).to_owned(),
        None => period.to_string(),
    };
    let keys = Vec::from_iter(limit.per().iter().map(|key| (key.clone(), value_of(key))));
    let named = Vec::from_iter(keys.iter().map(|(key, value)| format!("{key} {value}"))).join(" and ");

    let max = u64::from(limit.max(period, combination)).saturating_add_signed(units);
    let text = format!("The row of {named} has its own quantity of {}.", counted(max, "coupon"));
    let keys = Some(keys.into_iter().collect());
    state(Kind::Adjusted, text, Value { keys, max: u32::try_from(max).ok(), ..Value::default() })
}

fn audience(spec: &CampaignSpec) -> PlanStatement {
    let facts: Vec<String> =
        spec.allotment.conditions().iter().map(|condition| condition.fact().into()).collect();
    let text = match &facts[..] {
        [] => "Every customer can take part.".into(),
        facts => format!("Only customers who meet the conditions on {} can take part.", facts.join(", ")),
    };
    state(Kind::Audience, text, Value { facts: Some(facts), ..Value::default() })
}

fn per_person(spec: &CampaignSpec) -> PlanStatement {
    let units = bounds::most_for_one_person(spec);
    let quantity = spec.allotment.max_quantity();

    let at_once = if quantity > 1 { format!(", up to {quantity} with one claim") } else { String::new() };
    let text = format!("One person gets at most {} in all{at_once}.", counted(units, "coupon"));
    state(
        Kind::PerPerson,
        text,
        Value { units: Some(units), max_quantity: Some(quantity), ..Value::default() },
    )
}

fn hold(spec: &CampaignSpec) -> Option<PlanStatement> {
    let seconds = Some(spec.hold_seconds).filter(|seconds| *seconds > 0)?;
    let at = Time::if_ever(spec.hold_until);
    let other = match at {
        Some(at) => format!(", or until {at} if that is later"),
        None if spec.hold_for_round => ", and before its round ends".into(),
        None => String::new(),
    };
    let value = Value {
        at,
        seconds: Some(seconds.into()),
        ends_with_round: spec.hold_for_round.then_some(true),
        ..Value::default()
    };
    Some(state(Kind::Hold, format!("A win must be confirmed within {}{other}.", duration(seconds)), value))
}

fn can_win_again(spec: &CampaignSpec) -> bool {
    spec.claim_again_after_cancel && spec.has(Rule::SecondChance)
}

fn after_cancel(spec: &CampaignSpec) -> PlanStatement {
    let text = match can_win_again(spec) {
        true => "A person whose win was cancelled can win again.",
        false if spec.hold_seconds > 0 && spec.has(Rule::CancelledReservationIsFree) => {
            "A cancelled coupon still counts for its owner. A cancelled reservation does not."
        }
        false => "A cancelled win still counts for its owner.",
    };
    state(Kind::AfterCancel, text, Value { can_win_again: Some(can_win_again(spec)), ..Value::default() })
}

/// Says in a sentence when coupons expire.
fn coupon_end(spec: &CampaignSpec) -> PlanStatement {
    let until = spec.validity.until.min(spec.allotment.span().valid_until);
    let at = Time::if_ever(until);
    let days = Some(spec.validity.days).filter(|days| *days > 0);
    let valid_zone = spec.valid_zone.as_ref().map(|zone| zone.name().to_owned());

    let by_days = days.map(|days| match &valid_zone {
        Some(zone) if days == 1 => format!("with the day of its win in {zone}"),
        Some(zone) => format!("after {days} days in {zone}, of which the day of its win is the first"),
        None => format!("{} after its win", counted(days, "day")),
    });
    let mut text = match (at, by_days) {
        _ if spec.valid_for_round => "A coupon expires with its round.".into(),
        (Some(at), Some(days)) => format!("A coupon expires {days}, and at {at} at the latest."),
        (Some(at), None) => format!("Coupons expire at {at}."),
        (None, Some(days)) => format!("A coupon expires {days}."),
        (None, None) => "Coupons never expire.".into(),
    };

    if days.is_some() && spec.pace_per_minute.is_some() {
        text += " The days of a queued win count from its admission.";
    }

    let valid_from = Time::if_ever(spec.valid_from);
    if let Some(from) = valid_from {
        text += &format!(" None can be used before {from}.");
    }
    let differs = spec.allotment.timed_values().any(|(.., times)| !times.covers_validity_of(Times::ALWAYS));
    if differs {
        text += " The times of a choice can shorten this.";
    }

    let value = Value {
        at,
        days,
        ends_with_round: spec.valid_for_round.then_some(true),
        valid_from,
        valid_zone,
        differs_by_choice: differs.then_some(true),
        ..Value::default()
    };
    state(Kind::CouponEnd, text, value)
}

fn redemptions(spec: &CampaignSpec) -> Option<PlanStatement> {
    let units = Some(spec.max_redemptions).filter(|units| *units > 0)?;
    let text = format!("Only {} can be redeemed.", counted(units, "coupon"));
    Some(state(Kind::Redemptions, text, Value { units: Some(units), ..Value::default() }))
}
