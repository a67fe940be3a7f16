//! The definition of a campaign and its changes, as people write them. The fields are those of the table of
//! settings.

mod choice_times;
mod effects;
mod past;
mod payment;
#[cfg(test)]
mod promises;
mod rejections;
mod rounds;
#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, fmt, sync::LazyLock};

use dibs_api::{Time, campaigns::ChangeObstacle};
use dibs_decide::Campaign;
use dibs_flow::{now, rows::CouponTable};
use dibs_model::{
    Allotment, CampaignId, CampaignSpec, RULES, Setting, SpecChange, SpecError, Timestamp,
    allotment::Limit,
    campaign::{Kind, SettingValues, Value},
};
use serde::{
    Deserialize, Deserializer,
    de::{Error, IgnoredAny, MapAccess, Visitor},
};

use self::effects::{check_effect, check_meaning};
pub(crate) use self::{
    past::{Stored, keep as keep_past},
    rejections::{conflict, rejected_change, with_expiry_advice},
};
use crate::{quantities::dates::zone_for_log, wire::problem::Problem};

/// Days before the expiry of a coupon at which an event reminds of it, unless the definition says otherwise.
const REMIND_DAYS: u64 = 3;
/// The field of an [`Acceptance`](dibs_api::findings::Acceptance). It is not a part of the definition.
const ACCEPT: &str = "accept";

/// Reads a [`dibs_api::campaigns::CreateCampaign`], and names the field that is wrong.
pub(crate) struct Create {
    pub(crate) id: String,
    members: Members,
}

impl<'de> Deserialize<'de> for Create {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Create, D::Error> {
        static NAMES: LazyLock<Vec<&str>> = LazyLock::new(|| {
            ["id"]
                .into_iter()
                .chain(Setting::ALL.iter().map(|setting| setting.name()))
                .chain([ACCEPT])
                .collect()
        });
        let (id, members) = from.deserialize_map(BodyVisitor { names: &NAMES })?;
        let id = id.ok_or_else(|| Error::missing_field("id"))?;
        Ok(Create { id, members })
    }
}

impl Create {
    /// Converts the request to a checked definition, with all defaults filled in.
    ///
    /// `stored` is the existing campaign with this id, if any. `table` is the shop's coupon table.
    pub(crate) fn spec(
        self,
        stored: Option<&Stored>,
        table: Option<&CouponTable>,
    ) -> Result<(CampaignId, CampaignSpec), Problem> {
        let id = CampaignId::new(&self.id).map_err(Problem::invalid)?;
        let existing = stored.map(|stored| &stored.spec);
        let spec = complete(self.values(stored, existing)?, existing, table)?;
        spec.check().map_err(invalid_spec)?;
        check_meaning(&spec, existing, now())?;
        check_first_round(&spec)?;
        Ok((id, spec))
    }

    /// The file of an `apply` to an existing campaign. It is not checked, because only what it changes must
    /// make sense now.
    pub(crate) fn file(&self, stored: &Stored, table: Option<&CouponTable>) -> Result<File, Problem> {
        let existing = Some(&stored.spec);
        Ok(File {
            written: complete(self.values(None, existing)?, existing, table)?,
            fitted: complete(self.values(Some(stored), existing)?, existing, table)?,
            named: self.members.keys().copied().collect(),
        })
    }

    /// Replaces its `rounds`.
    pub(crate) fn with_rounds(mut self, rounds: serde_json::Value) -> Create {
        self.members.insert(Setting::Rounds, Some(Member::Json(rounds)));
        self
    }

    /// Its values, with the past of the `stored` campaign in them.
    fn values(
        &self,
        stored: Option<&Stored>,
        existing: Option<&CampaignSpec>,
    ) -> Result<SettingValues, Problem> {
        let ignore_null = |_| None;
        let mut values = values(self.members.clone(), ignore_null, existing)?;
        add_default_values(&mut values, self.id.clone(), existing);
        if let Some(stored) = stored {
            past::keep(&mut values, stored, now());
        }
        Ok(values)
    }
}

/// A definition for `apply`, with all defaults filled in.
pub(crate) struct File {
    pub(crate) written: CampaignSpec,
    /// The same with the times and limits of the campaign's past rounds.
    pub(crate) fitted: CampaignSpec,
    /// The settings that are in the file.
    named: Vec<Setting>,
}

impl File {
    /// Whether the file leaves a setting to its list of rounds.
    pub(crate) fn follows_rounds(&self, setting: Setting) -> bool {
        matches!(setting, Setting::OpensAt | Setting::ClosesAt) && !self.named.contains(&setting)
    }
}

/// Fills in the defaults. Some were different in earlier releases. They are taken from the `existing`
/// campaign, so that a repeated request describes the same campaign.
fn complete(
    mut values: SettingValues,
    existing: Option<&CampaignSpec>,
    table: Option<&CouponTable>,
) -> Result<CampaignSpec, Problem> {
    let given: Vec<Setting> = values.keys().copied().collect();
    let stated = CampaignSpec::from_values(RULES, values.clone()).map_err(invalid_spec)?;
    for (setting, is_on) in payment::in_definition(&stated, existing) {
        values.entry(setting).or_insert(Value::Flag(is_on));
    }
    let mut spec = CampaignSpec::from_values(RULES, values).map_err(invalid_spec)?;
    derive_defaults(&mut spec, &given, existing, table);

    let has_listed_rounds = spec.allotment.rounds().is_some_and(|rounds| rounds.first_listed().is_some());
    if spec.draw_seconds > 0 && !given.contains(&Setting::OpensAt) && !has_listed_rounds {
        return Err(invalid_field("opens_at", "a draw needs opens_at, so that people know when to enter"));
    }
    Ok(spec)
}

/// Adds the defaults that depend only on which other settings are there.
fn add_default_values(values: &mut SettingValues, id: String, existing: Option<&CampaignSpec>) {
    values.entry(Setting::Title).or_insert(Value::text(id));
    if let Some(intake) = existing.and_then(|spec| spec.intake.as_ref())
        && values.contains_key(&Setting::IntakeTopic)
    {
        values.entry(Setting::IntakeFromStart).or_insert(Value::Flag(!intake.since_opening));
    }
    if has_end(values) {
        values.entry(Setting::RemindDays).or_insert(Value::Number(REMIND_DAYS));
    }
}

/// Sets the defaults that follow from the rounds and the limits, unless the request has `given` the setting.
fn derive_defaults(
    spec: &mut CampaignSpec,
    given: &[Setting],
    existing: Option<&CampaignSpec>,
    table: Option<&CouponTable>,
) {
    if !given.contains(&Setting::OpensAt)
        && let Some(rounds) = spec.allotment.rounds()
    {
        // Regular rounds begin now. A retry keeps the time of the first try, and a draft gets none yet.
        let earlier = existing.map(|spec| spec.opens_at).filter(|at| *at != Timestamp(0));
        let at_once = if spec.draft { spec.opens_at } else { now() };
        spec.opens_at = rounds.first_listed().or(earlier).unwrap_or(at_once);
    }

    if !given.contains(&Setting::PerUserLimit) {
        spec.per_user_limit = default_per_user(&spec.allotment);
    }

    // A release gives back to every limit, unless the shop's table has no room for a user's second row.
    if !given.contains(&Setting::ClaimAgainAfterCancel)
        && spec.allotment.limits().iter().any(Limit::is_personal)
    {
        let has_one_row = table.is_some_and(|table| !table.skips(&spec.data) && table.key.is_per_user());
        let is_stored = existing.is_some_and(|existing| existing.claim_again_after_cancel);
        spec.claim_again_after_cancel = !has_one_row || is_stored;
    }
}

/// A user can make one claim, unless a limit says otherwise.
fn default_per_user(allotment: &Allotment) -> u32 {
    if allotment.limits().iter().any(Limit::names_user) { 0 } else { allotment.max_quantity() }
}

/// Without an opening time, regular rounds would begin in 1970.
fn check_first_round(spec: &CampaignSpec) -> Result<(), Problem> {
    match spec.round_start(1) {
        Timestamp(0) => {
            Err(invalid_field("opens_at", "these rounds need opens_at, the time of the first one"))
        }
        _ => Ok(()),
    }
}

fn invalid_spec(error: SpecError) -> Problem {
    invalid_field(error.field(), &error)
}

/// Reads a [`dibs_api::settings::ChangeCampaign`].
pub(crate) struct Change(Members);

impl<'de> Deserialize<'de> for Change {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Change, D::Error> {
        static NAMES: LazyLock<Vec<&str>> =
            LazyLock::new(|| Setting::ALL.iter().map(|setting| setting.name()).chain([ACCEPT]).collect());
        from.deserialize_map(BodyVisitor { names: &NAMES }).map(|(_, members)| Change(members))
    }
}

impl Change {
    /// `null` removes a deadline, the pace or the stock, and keeps every other setting. `stored` is the
    /// current definition.
    pub(crate) fn spec(self, stored: &CampaignSpec) -> Result<SpecChange, Problem> {
        values(self.0, Kind::null, Some(stored)).map(SpecChange::new)
    }
}

/// Completes a change with the defaults that a new campaign would derive from the new settings: a reminder,
/// the opening time, the limit per user, and who confirms and cancels.
pub(crate) fn with_defaults(
    change: SpecChange,
    stored: &Stored,
    now: Timestamp,
) -> Result<SpecChange, Problem> {
    let spec = &stored.spec;
    let can_change_freely = stored.committed_rounds.is_none();

    let mut given = with_reminder(change, spec).values().clone();
    past::keep(&mut given, stored, now);
    let change = SpecChange::new(given);
    let changed = change.apply_unchecked(spec).map_err(invalid_spec)?;
    let allotment = &changed.allotment;

    let flags = payment::in_change(spec, &changed).into_iter();
    let mut defaults = Vec::from_iter(flags.map(|(setting, is_on)| (setting, Value::Flag(is_on))));
    if can_change_freely
        && change.has(Setting::Rounds)
        && let Some(first) = allotment.rounds().and_then(|rounds| rounds.first_listed())
    {
        defaults.push((Setting::OpensAt, Value::Time(first)));
    }

    // If the limit per user still has its old default, it follows the new default. After the first win it
    // stays, unless it is 0 (the default if one of `limits` counts per user). Keeping that 0 would make the
    // definition invalid, and that error would hide the real reason of the rejection.
    let old_default = default_per_user(&spec.allotment);
    let new_default = default_per_user(allotment);
    if spec.per_user_limit == old_default
        && old_default != new_default
        && (old_default == 0 || can_change_freely)
    {
        defaults.push((Setting::PerUserLimit, Value::Number(new_default.into())));
    }

    // The values of the change come after the defaults, so they override them.
    Ok(SpecChange::new(defaults.into_iter().chain(change.values().clone())))
}

/// A reminder comes with the first expiry of coupons, and goes with the last one.
fn with_reminder(change: SpecChange, spec: &CampaignSpec) -> SpecChange {
    let mut changed = spec.values();
    changed.extend(change.values().clone());
    let days = match (has_end(&spec.values()), has_end(&changed)) {
        (false, true) => REMIND_DAYS,
        (true, false) => 0,
        _ => return change,
    };
    // A given value comes later, and replaces this one.
    SpecChange::new([(Setting::RemindDays, Value::Number(days))].into_iter().chain(change.values().clone()))
}

/// Whether coupons expire.
fn has_end(values: &SettingValues) -> bool {
    let is_set = |setting: Setting| {
        values.get(&setting).is_some_and(|value| Some(value) != setting.info().default.value())
    };
    is_set(Setting::ValidUntil)
        || is_set(Setting::ValidDays)
        || matches!(values.get(&Setting::ChoiceTimes), Some(Value::Text(text)) if choice_times::has_expiry(text))
}

/// Completes the change that publishes a draft as `spec`. Rejects a draft whose times have passed meanwhile.
pub(crate) fn with_publication(
    change: SpecChange,
    spec: &CampaignSpec,
    now: Timestamp,
) -> Result<SpecChange, Problem> {
    let passed = [
        (Setting::ClosesAt, spec.closes_at <= now, "nobody could win"),
        (Setting::Rounds, spec.ends_at() <= now, "nobody could win"),
        (Setting::ValidUntil, spec.validity.until <= now, "no coupon could be used"),
        (Setting::ChoiceTimes, spec.have_values_closed(now), "nobody could win"),
        (Setting::OpensAt, spec.draw_seconds > 0 && spec.opens_at <= now, "people would miss the draw"),
    ];
    if let Some((setting, _, effect)) = passed.into_iter().find(|(_, has_passed, _)| *has_passed) {
        let name = setting.name();
        return Err(invalid_field(name, format!("{name} is in the past, so {effect}. Change it first")));
    }

    // Reports count from the opening, which would otherwise be the creation.
    let opening = (spec.opens_at == Timestamp(0)).then_some((Setting::OpensAt, Value::Time(now)));
    Ok(SpecChange::new(change.values().clone().into_iter().chain(opening)))
}

/// Rejects a setting that older rules have fixed at the creation. The log judges `opens_at`, which is fixed
/// only if it differs.
pub(crate) fn check_changeable(change: &SpecChange, campaign: &Campaign) -> Result<(), Problem> {
    let Some(fixed) = change
        .values()
        .keys()
        .find(|setting| campaign.is_fixed_at_creation(**setting) && **setting != Setting::OpensAt)
    else {
        return Ok(());
    };
    let name = fixed.name();
    let detail = format!(
        "{name} cannot change, because this campaign was created by an earlier release. Create a new one"
    );
    Err(invalid_field(name, detail).with(|members| members.obstacle = Some(ChangeObstacle::OlderRules)))
}

/// Returns the changed definition, if it is valid and the rules of the campaign know its settings.
pub(crate) fn check_change(
    change: &SpecChange,
    spec: &CampaignSpec,
    now: Timestamp,
) -> Result<CampaignSpec, Problem> {
    if let Some(new) = change.values().keys().find(|setting| setting.info().since > spec.rules) {
        let name = new.name();
        return Err(invalid_field(name, format!("this campaign is older than {name}. Create a new one")));
    }

    let changed = change.apply(spec).map_err(|error| {
        // The pattern stays, so the stock is too large for it.
        let field = if error.field() == "code_pattern" && !change.has(Setting::CodePattern) {
            "stock"
        } else {
            error.field()
        };
        invalid_field(field, &error)
    })?;

    check_meaning(&changed, Some(spec), now)?;
    check_effect(&changed, spec, now)?;
    check_first_round(&changed).map(|()| changed)
}

/// Names the wrong field, so that a form can show the problem beside it.
fn invalid_field(field: &str, detail: impl ToString) -> Problem {
    Problem::invalid(detail).field(field)
}

fn invalid_times(why: String) -> Problem {
    invalid_field("choice_times", format!("choice_times: {why}"))
}

/// The fields of a body. `None` is `null`.
type Members = BTreeMap<Setting, Option<Member>>;

/// A field whose type is right.
#[derive(Clone)]
enum Member {
    /// It is written as in the log.
    Plain(Value),
    Time(String),
    Labels(Vec<String>),
    Json(serde_json::Value),
}

/// Reads an object with these fields: settings, and perhaps `id`.
struct BodyVisitor {
    names: &'static [&'static str],
}

impl<'de> Visitor<'de> for BodyVisitor {
    type Value = (Option<String>, Members);

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    /// Reads the `id` and the settings of a body. Rejects unknown and repeated fields.
    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut id = None;
        let mut members = Members::new();
        while let Some(name) = map.next_key::<String>()? {
            let known = self.names.iter().find(|known| **known == name);
            let name = known.ok_or_else(|| Error::unknown_field(&name, self.names))?;

            let is_repeated = match Setting::parse(name) {
                Some(setting) => {
                    let member =
                        read_member(&mut map, setting.info().kind).map_err(|error| with_name(name, error))?;
                    members.insert(setting, member).is_some()
                }
                // The accepted hazards are no part of the definition, and are read separately.
                None if *name == ACCEPT => {
                    map.next_value::<IgnoredAny>()?;
                    false
                }
                // The only other known field is `id`.
                None => {
                    let had_id = id.is_some();
                    id = Some(map.next_value()?);
                    had_id
                }
            };
            if is_repeated {
                return Err(Error::duplicate_field(name));
            }
        }
        Ok((id, members))
    }
}

/// Puts the name of a field before an error. It cuts off the position, because `serde_json` adds that again.
fn with_name<E: Error>(name: &str, error: E) -> E {
    let text = error.to_string();
    let cause = text.split(" at line ").next().unwrap_or_default();
    E::custom(format!("{name}: {cause}"))
}

fn read_member<'de, A: MapAccess<'de>>(map: &mut A, kind: Kind) -> Result<Option<Member>, A::Error> {
    Ok(match kind {
        Kind::Time | Kind::End => map.next_value::<Option<_>>()?.map(Member::Time),
        Kind::Labels => map.next_value::<Option<_>>()?.map(Member::Labels),
        Kind::Json => map.next_value::<Option<_>>()?.map(Member::Json),
        Kind::Object => map.next_value::<Option<_>>()?.map(|members| Member::Plain(object(&members))),
        Kind::Flag
        | Kind::U32(..)
        | Kind::U64(..)
        | Kind::Rate(_)
        | Kind::Budget(_)
        | Kind::Text(_)
        | Kind::OneOf(_) => map.next_value_seed(kind)?.map(Member::Plain),
    })
}

/// Converts the fields of a request to values as the log stores them. `for_null` gives the value of a field
/// that is `null`, or `None` to leave that field out. `stored` is the current definition, if there is one.
fn values(
    members: Members,
    for_null: fn(Kind) -> Option<Value>,
    stored: Option<&CampaignSpec>,
) -> Result<SettingValues, Problem> {
    let mut values = SettingValues::new();
    let mut implied_closing = None;

    for (setting, member) in members {
        let value = match member {
            None => for_null(setting.info().kind),
            Some(Member::Plain(Value::Text(name))) if setting == Setting::ValidZone && !name.is_empty() => {
                let invalid = |why| invalid_field("valid_zone", format!("valid_zone: {why}"));
                Some(Value::text(zone_for_log(&name).map_err(invalid)?))
            }
            Some(Member::Plain(value)) => Some(value),
            Some(Member::Time(text)) => Some(Value::Time(time(setting.name(), &text)?)),
            Some(Member::Json(json)) if setting == Setting::Rounds => {
                let (rounds, end) = rounds::for_log(json, stored)
                    .map_err(|why| invalid_field("rounds", format!("rounds: {why}")))?;
                implied_closing = end;
                Some(rounds)
            }
            Some(Member::Json(json)) if setting == Setting::ChoiceTimes => {
                Some(Value::json(&choice_times::for_log(json).map_err(invalid_times)?))
            }
            Some(Member::Json(json)) => Some(Value::json(&json)),
            Some(Member::Labels(labels)) => Some(Value::text(joined(&labels)?)),
        };
        values.extend(value.map(|value| (setting, value)));
    }

    // Rounds can imply an end. A given `closes_at` wins.
    if let Some(end) = implied_closing {
        values.entry(Setting::ClosesAt).or_insert(Value::Time(end));
    }
    Ok(values)
}

/// An object as the log has it. Its fields are sorted, so that a retry describes the same campaign.
fn object(members: &BTreeMap<String, serde_json::Value>) -> Value {
    let json = serde_json::to_string(members).expect("it was read from JSON");
    Value::text(if members.is_empty() { "" } else { &json })
}

/// Labels as the log has them.
fn joined(labels: &[String]) -> Result<String, Problem> {
    let mut joined: Vec<&str> = Vec::new();
    for label in labels.iter().map(|label| label.trim()) {
        if label.is_empty() || label.contains(',') {
            return Err(Problem::invalid("a label must not be empty, and cannot have a comma"));
        }
        if !joined.contains(&label) {
            joined.push(label);
        }
    }
    Ok(joined.join(","))
}

fn time(field: &str, text: &str) -> Result<Timestamp, Problem> {
    Time::parse(text).map_err(|why| invalid_field(field, format!("{field}: {why}")))
}
