//! Edits of single holidays, which daily rounds list in `except`.

use std::collections::BTreeSet;

use dibs_model::{Setting, Timestamp};
use jiff::civil::Date;
use serde::Deserialize;
use serde_json::{Map, Value as Json};

use crate::{Definition, Invalid, calendar, merge::kind_of_rounds};

const ADD: &str = "add_holidays";
const REMOVE: &str = "remove_holidays";

/// The holidays that a request adds or removes.
#[derive(Debug, Default)]
pub(super) struct HolidayEdits {
    add: BTreeSet<Date>,
    remove: BTreeSet<Date>,
}

impl HolidayEdits {
    /// Takes its fields out of a request.
    pub(super) fn take_from(fields: &mut Map<String, Json>) -> Result<HolidayEdits, Invalid> {
        let edits = HolidayEdits { add: take_dates(fields, ADD)?, remove: take_dates(fields, REMOVE)? };
        if let Some(date) = edits.add.intersection(&edits.remove).next() {
            return Err(Invalid::new(ADD, format!("{date} is in {ADD} and in {REMOVE}. Keep one of them")));
        }
        Ok(edits)
    }

    /// The first of its fields that has a date.
    pub(super) fn first_field(&self) -> Option<&'static str> {
        let fields = [(ADD, &self.add), (REMOVE, &self.remove)];
        fields.into_iter().find(|(_, dates)| !dates.is_empty()).map(|(field, _)| field)
    }

    /// Rejects holidays without daily rounds, and the removal of a date that is no holiday.
    pub(super) fn check(&self, before: &Definition, after: &Definition) -> Result<(), Invalid> {
        let Some(field) = self.first_field() else { return Ok(()) };
        if !is_daily(after) {
            let detail = "only daily rounds have holidays. To stop claims for a day, pause the campaign";
            return Err(Invalid::new(field, detail));
        }

        let written = holidays_of(before);
        if let Some(date) = self.remove.difference(&written).next() {
            let known = if written.is_empty() { "none".into() } else { join(&written) };
            return Err(Invalid::new(REMOVE, format!("{date} is no holiday. The campaign has {known}")));
        }
        Ok(())
    }

    /// Gives `after` the holidays of `before`, with these edits. So new rounds in the same request keep the
    /// other holidays.
    pub(super) fn apply_to(&self, before: &Definition, after: &mut Definition) {
        if self.first_field().is_none() || !is_daily(after) {
            return;
        }
        let Some(Json::Object(rounds)) = after.0.get_mut(&Setting::Rounds) else { return };

        let holidays = &(&holidays_of(before) | &self.add) - &self.remove;
        if holidays.is_empty() {
            rounds.remove("except");
        } else {
            rounds.insert("except".into(), holidays.iter().map(Date::to_string).collect());
        }
    }
}

/// Rejects daily rounds that leave out a holiday of today or later.
pub(super) fn check_none_is_lost(
    before: &Definition,
    after: &Definition,
    now: Timestamp,
) -> Result<(), Invalid> {
    if !is_daily(after) {
        return Ok(());
    }
    let today = today_in(before, now).unwrap_or(Date::MIN);
    let lost = (&holidays_of(before) - &holidays_of(after)).split_off(&today);
    if lost.is_empty() {
        return Ok(());
    }

    let lost = join(&lost);
    let detail = format!(
        "rounds.except replaces all holidays, so the campaign would lose {lost}. List each one that stays, or \
         use {ADD} (--add-holiday). To open on such a day, use {REMOVE} (--remove-holiday {lost})"
    );
    Err(Invalid::new(Setting::Rounds.name(), detail))
}

fn take_dates(fields: &mut Map<String, Json>, field: &str) -> Result<BTreeSet<Date>, Invalid> {
    let texts = Option::<Vec<String>>::deserialize(fields.remove(field).unwrap_or_default())
        .map_err(|_| Invalid::new(field, format!("{field} must be a list of dates such as 2027-05-05")))?;
    let parse = |text: &String| {
        parse_date(text)
            .ok_or_else(|| Invalid::new(field, format!("{field} has {text:?}. Use dates such as 2027-05-05")))
    };
    texts.iter().flatten().map(parse).collect()
}

fn parse_date(text: &str) -> Option<Date> {
    Date::strptime("%F", text).ok()
}

fn is_daily(definition: &Definition) -> bool {
    definition.get(Setting::Rounds).and_then(kind_of_rounds) == Some("daily")
}

fn holidays_of(definition: &Definition) -> BTreeSet<Date> {
    let listed = definition.get(Setting::Rounds).and_then(|rounds| rounds["except"].as_array());
    listed.into_iter().flatten().filter_map(|date| parse_date(date.as_str()?)).collect()
}

/// The date in the zone of the daily rounds.
fn today_in(definition: &Definition, now: Timestamp) -> Option<Date> {
    let zone = dibs_calendar::zone(calendar::with_zone(definition)["zone"].as_str()?).ok()?;
    Some(jiff::Timestamp::from_millisecond(now.0).ok()?.to_zoned_datetime(zone).date())
}

fn join(dates: &BTreeSet<Date>) -> String {
    Vec::from_iter(dates.iter().map(Date::to_string)).join(",")
}
