//! Keeps the numbers of rounds and periods on their dates. A holiday or another first day renumbers the
//! rounds, so people must write dates before they can make such a change.

use std::collections::{BTreeMap, BTreeSet};

use dibs_calendar::{Division, Period};
use dibs_model::{CampaignSpec, Setting, allotment::Limit};
use jiff::civil::Date;
use serde_json::{Map, Value as Json, json};

use crate::{
    Definition, Invalid, Stored,
    dates::{BY, Dates, ROUND, Timed, firsts_of, is_dated, keys_of, names_in, parse_number},
    definition_of,
    merge::key_of_limit,
    written,
};

/// Where numbers are written.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    Period(String),
    /// See [`key_of_limit`].
    Limit((BTreeSet<String>, bool)),
}

/// The written numbers, each with the date on which its round or period begins.
type Numbers = BTreeMap<Place, BTreeMap<u32, Date>>;

/// Rejects a definition in which a written number gets another date, or first meets days off. `spec` is what
/// it has given.
pub(crate) fn check_numbers(
    definition: &Definition,
    spec: &CampaignSpec,
    stored: Option<&Stored>,
) -> Result<(), Invalid> {
    let Some(new) = Dates::of(definition, spec) else { return Ok(()) };
    let before = stored.map(definition_of);
    let old = stored.zip(before.as_ref()).and_then(|(stored, before)| Dates::of(before, &stored.spec));
    let begun = stored.and_then(|stored| stored.committed_rounds).unwrap_or(0);
    let old_numbers = old.as_ref().map(|old| old.numbers(0)).unwrap_or_default();

    for (place, numbers) in new.numbers(begun) {
        let earlier = old.as_ref().zip(old_numbers.get(&place));
        // The writer has meant the dates that the numbers had then.
        let meant = earlier.map(|(old, _)| old).filter(|old| old.written(&place) == new.written(&place));
        let rejection = |why: &str| meant.unwrap_or(&new).rejection(&place, why);

        if let Some((old, dates)) = earlier {
            let both = numbers.iter().filter_map(|(number, to)| Some((number, dates.get(number)?, to)));
            let mut moved = both.filter(|(_, from, to)| from != to);
            // Days of another number of rounds have other first rounds, and are days all the same.
            let are_days = old.is_by_day(&place) && new.is_by_day(&place);
            if let Some((number, from, to)) = moved.next().filter(|_| !are_days) {
                return Err(rejection(&format!("the number {number} would move from {from} to {to}")));
            }
        }

        let had_days_off = earlier.is_some_and(|(old, _)| old.schedule.has_days_off());
        if new.schedule.has_days_off() && !had_days_off && !new.is_by_day(&place) {
            return Err(rejection("its numbers count rounds, and days off have none"));
        }
    }
    Ok(())
}

/// Rejects a change that would move the own quantity of a row to other dates. The log keeps it by date only
/// in a limit that counts in each round, and otherwise by the number of its period.
pub(crate) fn check_own_quantities(
    definition: &Definition,
    spec: &CampaignSpec,
    stored: &Stored,
) -> Result<(), Invalid> {
    let before = definition_of(stored);
    let Some((old, new)) = Dates::of(&before, &stored.spec).zip(Dates::of(definition, spec)) else {
        return Ok(());
    };

    for &(index, number) in &stored.own_periods {
        let limit = &stored.spec.allotment.limits()[usize::from(index)];
        let has_same_keys =
            |other: &&Limit| BTreeSet::from_iter(other.per()) == BTreeSet::from_iter(limit.per());
        let Some(changed) = spec.allotment.limits().iter().find(has_same_keys) else { continue };
        let Some(key) = limit.per().iter().find(|key| old.periods.contains_key(key.as_str())) else {
            continue;
        };
        let date_in =
            |dates: &Dates<'_>| Some(dates.periods.get(key.as_str())?.get(number as usize - 1)?.date());
        let Some(date) = date_in(&old) else { continue };

        let why = if limit.is_per_round() {
            let is_kept = changed.is_per_round() || changed.first_round(number) == Some(number);
            let cure = format!("Let it follow its limit, and write {date} into the limit's max");
            (!is_kept).then(|| format!("which needs one round in each {key}. {cure}"))
        } else {
            // A restock before the opening goes to the first period, whenever that is.
            let moved_to = date_in(&new).filter(|moved| *moved != date && number > 1);
            moved_to.map(|moved| format!("which would move to {moved}. Keep the days before it"))
        };
        if let Some(why) = why {
            return Err(Invalid::within(
                Setting::Rounds,
                format!("the {key} of {date} has its own quantity, {why}"),
            ));
        }
    }
    Ok(())
}

/// Whether the same list of first rounds gets a last period that is longer than any was. Its limit would not
/// reset in the added days.
pub fn lengthens_last_period(before: &CampaignSpec, after: &CampaignSpec) -> bool {
    let Some(definition) = written::read(after) else { return false };
    let Some((old, new)) = Dates::of(&definition, before).zip(Dates::of(&definition, after)) else {
        return false;
    };
    let is_in_limit =
        |name: &str| before.allotment.limits().iter().any(|limit| limit.per().iter().any(|key| key == name));

    let mut lists =
        new.written_periods().filter(|(name, json)| json.is_array() && !is_dated(json) && is_in_limit(name));
    lists.any(|(name, _)| {
        let [old, new] = [&old, &new].map(|dates| &dates.periods[name]);
        let longest = old.iter().map(|period| period.rounds.len()).max();
        old.len() > 1 && old.len() == new.len() && new.last().map(|last| last.rounds.len()) > longest
    })
}

/// The definition of a campaign with dates in place of the numbers of rounds and periods. `None` if it has no
/// such numbers.
pub fn in_dates(stored: &Stored) -> Option<Definition> {
    let definition = definition_of(stored);
    let dates = Dates::of(&definition, &stored.spec)?;
    let mut converted = definition.clone();
    converted.set(Setting::Limits, dates.limits_in_dates());

    let mut rounds = definition.get(Setting::Rounds)?.as_object()?.clone();
    let periods = dates.written_periods().filter_map(|(name, json)| match is_dated(json) {
        true => Some((name.into(), json.clone())),
        false => Some((name.into(), dates.period_in_dates(name)?)),
    });
    let periods = Map::from_iter(periods);
    rounds.remove("periods");
    if !periods.is_empty() {
        rounds.insert("periods".into(), periods.into());
    }
    converted.set(Setting::Rounds, Some(rounds.into()));

    (converted != definition).then_some(converted)
}

impl Dates<'_> {
    /// Leaves out the numbers of what begins in the first `begun` rounds, which cannot move.
    fn numbers(&self, begun: u32) -> Numbers {
        let mut numbers = Numbers::new();
        for (name, json) in self.written_periods().filter(|(_, json)| !is_dated(json)) {
            let later = self.periods[name].iter().filter(|period| period.rounds.start > begun.max(1));
            let firsts = BTreeMap::from_iter(later.map(|period| (period.rounds.start, period.date())));
            // A length also gives the periods of days that are added later.
            if json.is_number() || !firsts.is_empty() {
                numbers.insert(Place::Period(name.into()), firsts);
            }
        }

        self.visit_maximums(|timed| {
            for (number, period) in self.numbered_periods(&timed) {
                if period.rounds.start > begun {
                    let place = Place::Limit(key_of_limit(timed.limit));
                    numbers.entry(place).or_default().insert(number, period.date());
                }
            }
        });
        numbers
    }

    fn numbered_periods<'t>(&'t self, timed: &'t Timed<'_>) -> impl Iterator<Item = (u32, &'t Period)> {
        let numbers = names_in(timed.fields).filter_map(parse_number);
        numbers.filter_map(|number| Some((number, self.periods[timed.key].get(number as usize - 1)?)))
    }

    /// Whether it is a period with as many rounds as each day has. No day off can shift that.
    fn is_by_day(&self, place: &Place) -> bool {
        matches!(place, Place::Period(_)) && self.written(place) == Some(&json!(self.schedule.daily.len()))
    }

    fn written(&self, place: &Place) -> Option<&Json> {
        match place {
            Place::Period(name) => self.written_periods().find(|(own, _)| own == name).map(|(_, json)| json),
            Place::Limit(key) => self.limits().iter().find(|limit| key_of_limit(limit) == *key),
        }
    }

    fn rejection(&self, place: &Place, why: &str) -> Invalid {
        match place {
            Place::Period(name) => {
                let remove = format!("remove it, so that limits count per {name} of the calendar");
                let cure = match self.period_in_dates(name) {
                    None => format!("Instead, {remove}"),
                    Some(dates) if Division::of_calendar(name).is_some() => {
                        format!("Write it in dates, as {}, or {remove}", json!({name: dates}))
                    }
                    Some(dates) => format!("Write it in dates: {}", json!({name: dates})),
                };
                Invalid::within(Setting::Rounds, format!("the period {name}: {why}. {cure}"))
            }
            Place::Limit(key) => {
                let limits = self.limits_in_dates().unwrap_or_default();
                let mut limits = limits.as_array().into_iter().flatten();
                let limit = limits.find(|limit| key_of_limit(limit) == *key).unwrap_or_default();
                let keys = Vec::from_iter(keys_of(limit)).join(", ");
                Invalid::within(
                    Setting::Limits,
                    format!("the limit per {keys}: {why}. Write it in dates: {limit}"),
                )
            }
        }
    }

    /// The first day of each period. `None` if the calendar's period of that name is the same.
    fn period_in_dates(&self, name: &str) -> Option<Json> {
        let periods = &self.periods[name];
        let calendar = Division::of_calendar(name).map(|division| self.rounds.divide(&division));
        if calendar.is_some_and(|calendar| firsts_of(&calendar) == firsts_of(periods)) {
            return None;
        }
        Some(periods.iter().map(|period| period.name.to_string()).collect())
    }

    fn limits_in_dates(&self) -> Option<Json> {
        let rename = |timed: Timed<'_>| {
            let mut fields = timed.fields.clone();
            for (number, period) in self.numbered_periods(&timed) {
                let name = if timed.key == ROUND { self.rounds.name_of(number) } else { period.name };
                let max = fields.remove(&number.to_string()).unwrap_or_default();
                fields.insert(name.to_string(), max);
            }
            // A date could also be the value of another key.
            if fields != *timed.fields && keys_of(timed.limit).any(|key| key != timed.key && key != "user") {
                fields.insert(BY.into(), timed.key.into());
            }
            Ok(fields.into())
        };
        self.map_maximums(rename).ok()?
    }
}
