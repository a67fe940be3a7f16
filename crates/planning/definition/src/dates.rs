//! Periods and maximums in dates, for daily rounds. The log has only the numbers of rounds and periods.

mod owner;

use std::collections::{BTreeMap, BTreeSet};

use dibs_calendar::{
    DailySchedule, Division, LocalRounds, Moment, Period, RoundsSetting, WEEKDAYS, find_period,
};
use dibs_model::{
    CampaignSpec, Setting,
    campaign::{SettingValues, Value},
    limits::ALLOTMENT_BYTES,
};
use serde::Deserialize;
use serde_json::{Map, Value as Json, json};

pub(crate) use self::owner::{BY, names_in};
use self::owner::{OTHERS, Owners};
use crate::{Definition, Invalid, calendar};

/// The key of a limit that counts in each round.
pub(crate) const ROUND: &str = "round";

/// A definition with daily rounds, beside the rounds that its campaign really has.
pub(crate) struct Dates<'a> {
    definition: &'a Definition,
    pub(crate) schedule: DailySchedule,
    pub(crate) rounds: LocalRounds,
    /// The written periods, and those of the calendar that a limit names.
    pub(crate) periods: BTreeMap<&'a str, Vec<Period>>,
    owners: Owners<'a>,
}

/// An object of `max` whose names stand for rounds or periods.
pub(crate) struct Timed<'a> {
    pub(crate) limit: &'a Json,
    /// `round`, or the name of the period.
    pub(crate) key: &'a str,
    pub(crate) fields: &'a Map<String, Json>,
}

/// How narrowly a name selects a period. The narrowest one gives the maximum.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum Precision {
    Weekday,
    Date,
    TimeOrNumber,
}

/// Gives `values` the periods and the limits of a definition in numbers, which follow the rounds in `values`.
/// `stored` is the campaign, if it exists.
pub(crate) fn to_numbers(
    values: &mut SettingValues,
    definition: &Definition,
    stored: Option<&CampaignSpec>,
) -> Result<(), Invalid> {
    let Some(mut rounds) = RoundsSetting::find(values) else { return Ok(()) };
    let Some(dates) = Dates::read(definition, &rounds, stored)? else { return Ok(()) };

    let periods = dates.periods_for_log(stored);
    if rounds.periods != periods {
        rounds.periods = periods;
        values.insert(Setting::Rounds, rounds.to_log());
    }

    let mut bytes = 0;
    let limits = dates.map_maximums(|timed| dates.number_maximums(&timed, &mut bytes))?;
    if let Some(limits) = limits.filter(|limits| Some(limits) != definition.get(Setting::Limits)) {
        values.insert(Setting::Limits, Value::json(&limits));
    }
    Ok(())
}

/// Whether a `max` of the definition has a date or a weekday. `spec` is its campaign.
pub(crate) fn has_dated_maximums(definition: &Definition, spec: &CampaignSpec) -> bool {
    let mut is_dated = false;
    if let Some(dates) = Dates::of(definition, spec) {
        dates.visit_maximums(|timed| {
            is_dated |= names_in(timed.fields).any(|name| parse_number(name).is_none())
        });
    }
    is_dated
}

/// See [`unused_dates`](crate::checks::unused_dates).
pub(crate) fn find_unused(definition: &Definition, spec: &CampaignSpec) -> Vec<String> {
    let Some(dates) = Dates::of(definition, spec) else { return Vec::new() };

    let mut unused = Vec::new();
    for (name, json) in dates.written_periods() {
        if let Ok(Some(Division::From(moments))) = parse_division(name, json) {
            unused.extend(
                moments.into_iter().filter(|moment| find_period(&dates.periods[name], *moment).is_none()),
            );
        }
    }
    dates.visit_maximums(|timed| {
        let moments = names_in(timed.fields).filter_map(Moment::parse);
        unused.extend(moments.filter(|moment| dates.periods_at(timed.key, *moment).is_empty()));
    });

    let holidays = BTreeSet::from_iter(dates.schedule.split_holidays().0);
    unused.retain(|moment| !holidays.contains(&moment.start().date()));
    Vec::from_iter(BTreeSet::from_iter(unused.iter().map(Moment::to_string)))
}

impl<'a> Dates<'a> {
    /// `None` unless the definition has daily rounds. `rounds` are those of the log.
    fn read(
        definition: &'a Definition,
        rounds: &RoundsSetting,
        stored: Option<&'a CampaignSpec>,
    ) -> Result<Option<Dates<'a>>, Invalid> {
        let Ok(schedule) = DailySchedule::deserialize(calendar::with_zone(definition)) else {
            return Ok(None);
        };
        let Some(starts) = &rounds.starts else { return Ok(None) };
        let invalid = |why| Invalid::within(Setting::Rounds, why);

        let rounds = LocalRounds::new(&schedule.zone, starts).map_err(invalid)?;
        let periods = BTreeMap::from([(ROUND, rounds.divide(&Division::Every(1)))]);
        let mut dates =
            Dates { definition, schedule, rounds, periods, owners: Owners::new(definition, stored) };

        for (name, json) in dates.written_periods() {
            // The model rejects what is no division.
            let division = parse_division(name, json).map_err(invalid)?;
            dates.periods.insert(name, division.map(|by| dates.rounds.divide(&by)).unwrap_or_default());
        }
        for key in dates.limits().iter().flat_map(keys_of) {
            if let Some(division) = Division::of_calendar(key)
                && !dates.periods.contains_key(key)
                && dates.owners.is_free(key)?
            {
                dates.periods.insert(key, dates.rounds.divide(&division));
            }
        }
        Ok(Some(dates))
    }

    /// For a definition that has given this spec.
    pub(crate) fn of(definition: &'a Definition, spec: &'a CampaignSpec) -> Option<Dates<'a>> {
        Dates::read(definition, &RoundsSetting::find(&spec.values())?, Some(spec)).ok()?
    }

    pub(crate) fn written_periods(&self) -> impl Iterator<Item = (&'a str, &'a Json)> + use<'a> {
        let periods = self.definition.get(Setting::Rounds).and_then(|rounds| rounds["periods"].as_object());
        periods.into_iter().flatten().map(|(name, json)| (name.as_str(), json))
    }

    pub(crate) fn limits(&self) -> &'a [Json] {
        self.definition.limits()
    }

    /// The field `periods` of the log.
    fn periods_for_log(&self, stored: Option<&CampaignSpec>) -> Option<Json> {
        let written = self.definition.get(Setting::Rounds).and_then(|rounds| rounds.get("periods"));
        if written.is_some_and(|periods| !periods.is_object()) {
            return written.cloned();
        }
        let stored = stored.and_then(|spec| RoundsSetting::find(&spec.values())?.periods).unwrap_or_default();

        let mut all = written.cloned();
        for (&name, periods) in self.periods.iter().filter(|(name, _)| **name != ROUND) {
            let own = written.and_then(|periods| periods.get(name));
            if own.is_some_and(|json| !is_dated(json)) {
                continue;
            }

            // The same periods in other words are no change. A number lets rows have their own quantities.
            let length = (name == "day").then(|| json!(periods[0].rounds.len()));
            let is_same = |json: &Json| {
                let division = parse_division(name, json).ok().flatten();
                division
                    .is_some_and(|division| firsts_of(&self.rounds.divide(&division)) == firsts_of(periods))
            };
            let json = [stored.get(name).cloned(), length].into_iter().flatten().find(is_same);
            all.get_or_insert_default()[name] = json.unwrap_or_else(|| firsts_of(periods).into());
        }
        all
    }

    /// The written limits, with what `rewrite` makes of each [`Timed`] object.
    pub(crate) fn map_maximums(
        &self,
        mut rewrite: impl FnMut(Timed<'_>) -> Result<Json, String>,
    ) -> Result<Option<Json>, Invalid> {
        let Some(mut limits) = self.definition.get(Setting::Limits).cloned() else { return Ok(None) };
        for (index, limit) in self.limits().iter().enumerate() {
            let keys = Vec::from_iter(keys_of(limit));
            if let Some(max) = limit.get("max") {
                limits[index]["max"] = self.map_max(limit, max, &keys, &mut rewrite).map_err(|why| {
                    Invalid::within(Setting::Limits, format!("the limit per {}: {why}", keys.join(", ")))
                })?;
            }
        }
        Ok(Some(limits))
    }

    /// `keys` are those that the objects around `max` have not named.
    fn map_max(
        &self,
        limit: &Json,
        max: &Json,
        keys: &[&str],
        rewrite: &mut impl FnMut(Timed<'_>) -> Result<Json, String>,
    ) -> Result<Json, String> {
        let period = keys.iter().find_map(|key| Some((*key, self.periods.get(key)?.len())));
        let Some((fields, (key, count))) = max.as_object().zip(period) else { return Ok(max.clone()) };

        let owner = self.owners.find(fields, keys, (key, count))?;
        if owner == key {
            return rewrite(Timed { limit, key, fields });
        }
        let rest = Vec::from_iter(keys.iter().copied().filter(|other| *other != owner));
        let inner =
            fields.iter().map(|(name, max)| Ok((name.clone(), self.map_max(limit, max, &rest, rewrite)?)));
        inner.collect::<Result<Map<_, _>, _>>().map(Json::from)
    }

    pub(crate) fn visit_maximums(&self, mut visit: impl FnMut(Timed<'_>)) {
        // A definition that has given a spec has no error.
        let _ = self.map_maximums(|timed| {
            visit(timed);
            Ok(Json::Null)
        });
    }

    /// Replaces dates and weekdays by the numbers of their periods. `bytes` counts the size of all results.
    fn number_maximums(&self, timed: &Timed<'_>, bytes: &mut usize) -> Result<Json, String> {
        let Timed { key, fields, .. } = *timed;
        if names_in(fields).all(|name| parse_number(name).is_some()) {
            return Ok(fields.clone().into());
        }

        let others = fields.get(OTHERS);
        let mut numbered = Map::new();
        for (index, name) in self.name_each_period(timed)?.into_iter().enumerate() {
            let max = name.map(|name| &fields[name]).or(others).ok_or_else(|| {
                let day = self.rounds.name_of(self.periods[key][index].rounds.start);
                format!("max has no number for {day}. Add \"{OTHERS}\" for all that it does not name")
            })?;
            if Some(max) == others {
                continue;
            }

            *bytes += max.to_string().len();
            if *bytes > ALLOTMENT_BYTES {
                let most = ALLOTMENT_BYTES / 1024;
                return Err(format!("its dates and weekdays repeat more than {most} KiB of maximums"));
            }
            numbered.insert((index + 1).to_string(), max.clone());
        }

        if let (true, Some(others)) = (numbered.is_empty(), others) {
            return Ok(others.clone());
        }
        numbered.insert(BY.into(), key.into());
        numbered.extend(others.map(|others| (OTHERS.into(), others.clone())));
        Ok(numbered.into())
    }

    /// For each period, the narrowest name that selects it.
    fn name_each_period<'t>(&self, timed: &Timed<'t>) -> Result<Vec<Option<&'t str>>, String> {
        let mut chosen: Vec<Option<(Precision, &str)>> = vec![None; self.periods[timed.key].len()];
        for name in names_in(timed.fields) {
            let (precision, indexes) = self.select(timed.key, name)?;
            for index in indexes {
                match chosen[index] {
                    Some((narrower, _)) if narrower > precision => {}
                    Some((same, other)) if same == precision => {
                        return Err(format!("{other:?} and {name:?} name the same {}. Keep one", timed.key));
                    }
                    _ => chosen[index] = Some((precision, name)),
                }
            }
        }
        Ok(chosen.into_iter().map(|chosen| Some(chosen?.1)).collect())
    }

    /// The indexes of the periods that a name in `max` selects.
    fn select(&self, key: &str, name: &str) -> Result<(Precision, Vec<usize>), String> {
        let periods = &self.periods[key];
        if let Some(number) = parse_number(name).filter(|number| *number as usize <= periods.len()) {
            return Ok((Precision::TimeOrNumber, vec![number as usize - 1]));
        }

        if WEEKDAYS.contains(&name) {
            if key != ROUND && key != "day" {
                return Err(format!("max names {name:?}, but only a limit per round or day takes weekdays"));
            }
            let days = periods.iter().enumerate().filter(|(_, period)| period.weekday() == name);
            return Ok((Precision::Weekday, days.map(|(index, _)| index).collect()));
        }

        let moment = Moment::parse(name).ok_or_else(|| {
            let weekdays = WEEKDAYS.join(", ");
            format!(
                "max names {name:?}. Use a date such as 2027-05-05 or 2027-05-05T14:00, or one of {weekdays}"
            )
        })?;
        let indexes = self.periods_at(key, moment);
        if matches!(moment, Moment::Date(_)) {
            return Ok((Precision::Date, indexes));
        }
        let is_part = |index: &usize| {
            periods[*index].name != moment && periods[*index].rounds != self.rounds.rounds_at(moment)
        };
        if indexes.iter().any(is_part) {
            return Err(format!("{name:?} is only a part of its {key}. Write the date, or count per round"));
        }
        Ok((Precision::TimeOrNumber, indexes))
    }

    /// The indexes of the rounds at a moment, or that of the period which has it.
    fn periods_at(&self, key: &str, moment: Moment) -> Vec<usize> {
        if key == ROUND {
            return self.rounds.rounds_at(moment).map(|round| round as usize - 1).collect();
        }
        Vec::from_iter(find_period(&self.periods[key], moment))
    }
}

pub(crate) fn keys_of(limit: &Json) -> impl Iterator<Item = &str> {
    limit["per"].as_array().into_iter().flatten().filter_map(Json::as_str)
}

pub(crate) fn firsts_of(periods: &[Period]) -> Vec<u32> {
    periods.iter().map(|period| period.rounds.start).collect()
}

/// Reads the number of a round or a period, as the model does.
pub(crate) fn parse_number(name: &str) -> Option<u32> {
    if name.starts_with(['0', '+']) { None } else { name.parse().ok() }
}

pub(crate) fn is_dated(period: &Json) -> bool {
    period.as_array().is_some_and(|firsts| firsts.iter().any(Json::is_string))
}

/// Reads one of `periods`. `None` for numbers that the model rejects.
fn parse_division(name: &str, json: &Json) -> Result<Option<Division>, String> {
    if !is_dated(json) {
        let length = u32::deserialize(json).ok().filter(|length| *length > 0);
        let firsts = Vec::<u32>::deserialize(json).ok().filter(|firsts| firsts.is_sorted());
        return Ok(length.map(Division::Every).or(firsts.map(Division::Firsts)));
    }

    let texts = json.as_array().into_iter().flatten();
    let moments: Option<Vec<Moment>> = texts.map(|text| Moment::parse(text.as_str()?)).collect();
    match moments.filter(|moments| moments.is_sorted_by(|earlier, later| earlier.start() < later.start())) {
        Some(moments) => Ok(Some(Division::From(moments))),
        None => Err(format!(
            r#"{name} must list the first day of each period in order, such as ["2027-05-01","2027-05-11"]"#
        )),
    }
}
