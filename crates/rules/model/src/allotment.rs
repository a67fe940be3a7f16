//! How a campaign divides its stock: rounds, choices, limits and quantities, and who may claim.
//!
//! A key of a limit is one of three things:
//!
//! - a time: `round`, or the name of a longer period such as `week`;
//! - an [`Axis`]: a choice, or a fact whose values the definition lists;
//! - a person: `user`, or any other fact.
//!
//! One value of each axis makes a *combination*, such as the store "gangnam" with the size "M". It is encoded
//! as one number, with a digit for each axis.
//!
//! A *period* is the run of rounds in which a limit counts before it resets. For a limit per `round`, each
//! round is a period. Periods count from 1, and a limit without a time has only period 0.

mod adjusted;
mod axis;
mod correction;
mod json;
mod limit;
mod require;
mod rounds;
#[cfg(test)]
mod tests;
mod times;

use alloc::{boxed::Box, format, string::String, vec::Vec};

use serde::{Deserialize, Serialize};

pub(crate) use self::correction::Kept;
use self::times::Timetable;
pub use self::{
    axis::Axis,
    json::text_of,
    limit::Limit,
    require::{Condition, Identifier},
    rounds::Rounds,
    times::Times,
};
use crate::{ClaimParams, Keys, SpecError, limits};

/// The settings `rounds`, `choices`, `limits`, `max_quantity`, `require` and `choice_times`, checked against
/// each other.
#[derive(Debug)]
pub struct Allotment {
    /// The JSON of rounds, choices, limits, conditions and times. Everything below follows from it.
    texts: [Box<str>; 5],
    max_quantity: u32,
    rounds: Option<Rounds>,
    /// The choices, then the listed facts.
    axes: Vec<Axis>,
    /// The facts that identify a person.
    persons: Vec<Box<str>>,
    limits: Vec<Limit>,
    conditions: Vec<Condition>,
    timetable: Timetable,
}

impl PartialEq for Allotment {
    fn eq(&self, other: &Allotment) -> bool {
        (&self.texts, self.max_quantity) == (&other.texts, other.max_quantity)
    }
}

impl Eq for Allotment {}

/// Claim parameters that are valid for their campaign.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Demand<'a> {
    /// Its choice and its listed facts.
    pub combination: u32,
    /// Number of units.
    pub quantity: u32,
    /// The values of [`Allotment::persons`], and then empty strings.
    pub persons: [&'a str; limits::FACTS],
}

impl Demand<'_> {
    /// One unit, without a choice.
    pub const PLAIN: Demand<'static> = Demand { combination: 0, quantity: 1, persons: [""; limits::FACTS] };
}

/// Why claim parameters are invalid for their campaign.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{problem}")]
pub struct ParamsError {
    /// `choice`, `quantity` or `facts`.
    pub field: &'static str,
    /// What is wrong, and what would be right.
    pub problem: String,
}

/// A counter of a limit: the index of the limit, its [period](Limit::period) and its
/// [combination](Limit::combination).
pub type CounterId = (u8, u32, u32);

/// How far a `resize` goes, such as that of one store on one day.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reach {
    /// Only the limits that count by this store and this day.
    Row,
    /// Also the wider limits, such as that of the whole day, and the stock.
    Stock,
}

/// A round, a value of a choice, or that value in that round. The default is the whole campaign.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Part {
    /// 0 for all rounds.
    pub round: u32,
    /// The index of a choice, and what its value adds to a combination. `None` for all values.
    pub value: Option<(u8, u32)>,
}

impl Part {
    /// This part, its whole round, and its value in all rounds.
    pub fn and_wider(self) -> [Part; 3] {
        [self, Part { value: None, ..self }, Part { round: 0, ..self }]
    }

    /// The combination of its value, and a bit for the axis of that value.
    pub fn fixed_combination(self) -> (u32, u32) {
        self.value.map_or((0, 0), |(axis, combination)| (combination, 1 << axis))
    }
}

/// Names of the settings in [`Allotment::texts`].
const FIELDS: [&str; 5] = ["rounds", "choices", "limits", "require", "choice_times"];

/// Returns a function that makes a problem an error of this setting.
fn error_in(field: &'static str) -> impl Fn(String) -> SpecError {
    move |problem| SpecError::Text { field, problem: format!("{field}: {problem}").into() }
}

fn parse_json(field: &'static str, text: &str) -> Result<Option<serde_json::Value>, SpecError> {
    json::parse(text).map_err(error_in(field))
}

/// Checks the size of all texts together, and blames the longest.
fn check_size(texts: &[Box<str>; 5]) -> Result<(), SpecError> {
    if texts.iter().map(|text| text.len()).sum::<usize>() <= limits::ALLOTMENT_BYTES {
        return Ok(());
    }

    let longest = (0..FIELDS.len()).max_by_key(|index| texts[*index].len()).unwrap_or(0);
    let most = limits::ALLOTMENT_BYTES / 1024;
    let problem = format!("rounds, choices, limits, require and choice_times can have {most} KiB together");
    Err(error_in(FIELDS[longest])(problem))
}

impl Allotment {
    /// Parses the JSON of the [`FIELDS`]. Each setting can name the keys of those that are parsed before it.
    pub(crate) fn new(texts: [Box<str>; 5], max_quantity: u32) -> Result<Allotment, SpecError> {
        check_size(&texts)?;
        let [rounds, choices, limits, require, times] = &texts;

        let rounds = parse_json("rounds", rounds)?;
        let rounds = rounds.as_ref().map(Rounds::parse).transpose().map_err(error_in("rounds"))?;
        let choices = parse_json("choices", choices)?;
        let axes = axis::parse_choices(choices.as_ref(), rounds.as_ref()).map_err(error_in("choices"))?;
        let require = parse_json("require", require)?;
        let conditions = require::parse(require.as_ref(), &axes).map_err(error_in("require"))?;

        // Limits and times can name facts, which become further axes or persons.
        let mut keys =
            limit::KeySet { rounds: rounds.as_ref(), conditions: &conditions, axes, persons: Vec::new() };
        let limits = parse_json("limits", limits)?;
        let limits = keys.parse_limits(limits.as_ref()).map_err(error_in("limits"))?;
        let times = parse_json("choice_times", times)?;
        keys.add_timed_facts(times.as_ref()).map_err(error_in("choice_times"))?;
        let limit::KeySet { axes, persons, .. } = keys;
        let timetable = Timetable::parse(times.as_ref(), &axes).map_err(error_in("choice_times"))?;

        if limits.iter().any(|limit| limit.forbids(max_quantity)) {
            return Err(SpecError::Combination {
                field: "max_quantity",
                problem: "is more than a limit allows one person",
            });
        }
        Ok(Allotment { texts, max_quantity, rounds, axes, persons, limits, conditions, timetable })
    }

    pub(crate) fn texts(&self) -> [&str; 5] {
        self.texts.each_ref().map(|text| &**text)
    }

    /// Whether the campaign has no rounds, choices, `limits` or quantities. It can still have
    /// `per_user_limit` and `require`.
    pub fn is_plain(&self) -> bool {
        self.rounds.is_none() && self.axes.is_empty() && self.limits.is_empty() && self.max_quantity == 1
    }

    /// Maximum number of units of one claim.
    pub fn max_quantity(&self) -> u32 {
        self.max_quantity
    }

    /// `None` if the campaign opens once.
    pub fn rounds(&self) -> Option<&Rounds> {
        self.rounds.as_ref()
    }

    /// The choices, then the facts whose values the definition lists.
    pub fn axes(&self) -> &[Axis] {
        &self.axes
    }

    /// The choices.
    pub fn choices(&self) -> impl Iterator<Item = &Axis> {
        self.axes.iter().filter(|axis| !axis.is_fact())
    }

    /// Names of the facts that identify a person.
    pub fn persons(&self) -> &[Box<str>] {
        &self.persons
    }

    /// The limits, in the order of the definition.
    pub fn limits(&self) -> &[Limit] {
        &self.limits
    }

    /// What `require` asks of the facts.
    pub fn conditions(&self) -> &[Condition] {
        &self.conditions
    }

    /// Whether a claim needs facts.
    pub fn needs_facts(&self) -> bool {
        !self.conditions.is_empty() || !self.persons.is_empty() || self.axes.iter().any(Axis::is_fact)
    }

    /// The part of a combination that the customer has chosen.
    pub fn choice_in(&self, combination: u32) -> u32 {
        combination % self.choice_count()
    }

    /// Number of different choices.
    pub fn choice_count(&self) -> u32 {
        self.choices().map(Axis::len).product()
    }

    /// Validates claim parameters.
    pub fn demand<'a>(&self, params: &'a ClaimParams) -> Result<Demand<'a>, ParamsError> {
        let mut demand: Demand<'a> = self.demand_without_persons(params)?;
        for (person, name) in demand.persons.iter_mut().zip(&self.persons) {
            let value = params.facts.get(name).filter(|value| (1..=limits::KEY_BYTES).contains(&value.len()));
            *person = value.ok_or_else(|| ParamsError {
                field: "facts",
                problem: format!("the fact {name} is missing"),
            })?;
        }
        Ok(demand)
    }

    /// Validates claim parameters, apart from the facts that identify a person.
    pub fn demand_without_persons(&self, params: &ClaimParams) -> Result<Demand<'static>, ParamsError> {
        let combination = self.combination(&params.choice, &params.facts)?;
        self.check_quantity(params.quantity)?;
        Ok(Demand { combination, quantity: params.quantity, ..Demand::PLAIN })
    }

    /// Validates claim parameters that may lack choices and facts. Also returns a bit for each axis that has
    /// a value. The other axes add nothing to the combination.
    pub fn partial_demand<'a>(&self, params: &'a ClaimParams) -> Result<(Demand<'a>, u32), ParamsError> {
        let given =
            |axis: &Axis| if axis.is_fact() { &params.facts } else { &params.choice }.get(axis.name());
        let axes = (0..).zip(&self.axes);
        let fixed = axes.filter(|(_, axis)| given(axis).is_some()).map(|(index, _)| 1_u32 << index).sum();

        let combination = self.combination_in(&params.choice, &params.facts, fixed)?;
        self.check_quantity(params.quantity)?;

        let mut demand: Demand<'a> = Demand { combination, quantity: params.quantity, ..Demand::PLAIN };
        for (person, name) in demand.persons.iter_mut().zip(&self.persons) {
            *person = params.facts.get(name).unwrap_or_default();
        }
        Ok((demand, fixed))
    }

    fn check_quantity(&self, quantity: u32) -> Result<(), ParamsError> {
        if !(1..=self.max_quantity).contains(&quantity) {
            let problem = format!("quantity must be 1 to {}", self.max_quantity);
            return Err(ParamsError { field: "quantity", problem });
        }
        Ok(())
    }

    /// The combination of a choice and its listed facts.
    pub fn combination(&self, choice: &Keys, facts: &Keys) -> Result<u32, ParamsError> {
        self.combination_in(choice, facts, u32::MAX)
    }

    /// The combination of the axes that have a bit in `fixed`.
    fn combination_in(&self, choice: &Keys, facts: &Keys, fixed: u32) -> Result<u32, ParamsError> {
        if let Some(unknown) = choice.names().find(|name| self.choices().all(|axis| axis.name() != *name)) {
            let known = axis::some_of(self.choices().map(Axis::name));
            let problem = format!("the campaign has no choice {unknown:?}. Its choices: {known}");
            return Err(ParamsError { field: "choice", problem });
        }

        let mut combination = 0;
        for (_, axis) in (0..).zip(&self.axes).filter(|(index, _)| fixed & 1_u32 << index != 0) {
            let (field, given) = if axis.is_fact() { ("facts", facts) } else { ("choice", choice) };
            combination +=
                axis.part(given.get(axis.name())).map_err(|problem| ParamsError { field, problem })?;
        }
        Ok(combination)
    }

    /// The choice and the listed facts of a combination.
    pub fn keys_of(&self, combination: u32) -> (Keys, Keys) {
        let keys = |are_facts: bool| {
            let axes = self.axes.iter().filter(|axis| axis.is_fact() == are_facts);
            axes.map(|axis| (axis.name(), axis.value_in(combination))).collect()
        };
        (keys(false), keys(true))
    }

    /// Parses which part of a campaign is meant, such as `store=gangnam`, `round=3`, or both. Rejects rounds
    /// before `first_round`.
    pub fn part(&self, per: &Keys, first_round: u32) -> Result<Part, String> {
        let mut part = Part::default();
        for (name, value) in per.iter() {
            let choice = (0..).zip(self.choices()).find(|(_, axis)| axis.name() == name);
            match (choice, &self.rounds) {
                (Some((index, axis)), _) if part.value.is_none() => {
                    part.value = Some((index, axis.part(Some(value))?))
                }
                (Some(_), _) => return Err("name the value of only one choice".into()),
                (None, Some(rounds)) if name == "round" => part.round = rounds.coming(value, first_round)?,
                (None, rounds) => {
                    let known =
                        axis::some_of(self.choices().map(Axis::name).chain(rounds.as_ref().map(|_| "round")));
                    return Err(format!("the campaign has no key {name:?}. Its keys: {known}"));
                }
            }
        }

        if part == Part::default() {
            return Err("name a value of a choice, a round, or both".into());
        }
        Ok(part)
    }

    /// The keys that name a part.
    pub fn keys_of_part(&self, Part { round, value }: Part) -> Keys {
        let value = value.map(|(axis, combination)| (&self.axes[usize::from(axis)], combination));
        let value = value.map(|(axis, combination)| (axis.name(), axis.value_in(combination).into()));
        value.into_iter().chain((round > 0).then(|| ("round", format!("{round}")))).collect()
    }

    /// The counters that a restock raises: that of each limit without a person whose keys all have a value.
    /// `round` stands in for a round that `per` does not name.
    pub fn counters_of(&self, per: &Keys, round: u32) -> Result<Vec<CounterId>, String> {
        let round = match (per.get("round"), &self.rounds) {
            (Some(given), Some(rounds)) => rounds.coming(given, round)?,
            _ => round,
        };
        let given = self.axes.iter().filter_map(|axis| Some(axis.part(Some(per.get(axis.name())?))));
        let combination = given.sum::<Result<u32, String>>()?;

        let raised: Vec<(u8, &Limit)> =
            (0..).zip(&self.limits).filter(|(_, limit)| self.is_named_by(limit, per)).collect();

        // A key that selects no counter would be ignored, and the units would go elsewhere.
        for name in per.names() {
            if !raised.iter().any(|(_, limit)| self.counts_by(limit, name, round)) {
                return Err(format!(
                    "no limit counts by {name:?} with only these keys. Name the choices of a limit without a person"
                ));
            }
        }

        let counters =
            raised.iter().map(|(index, limit)| (*index, limit.period(round), limit.combination(combination)));
        Ok(counters.collect())
    }

    /// The counters of a row in a round: that of each limit without a person that counts by exactly its
    /// values, and by the round unless that is 0.
    pub fn counters_of_row(&self, values: &Keys, round: u32) -> Result<Vec<CounterId>, String> {
        let mut combination = 0;
        for (name, value) in values.iter() {
            let axis = self.axes.iter().find(|axis| axis.name() == name);
            combination +=
                axis.ok_or_else(|| format!("the campaign has no key {name:?}"))?.part(Some(value))?;
        }

        let is_of_row = |(_, limit): &(u8, &Limit)| {
            !limit.is_personal()
                && limit.per().len() == values.len() + usize::from(round > 0)
                && (round == 0 || limit.is_per_round())
                && values.names().all(|name| self.counts_by(limit, name, round))
        };
        let limits = (0..).zip(&self.limits).filter(is_of_row);
        let counters = Vec::from_iter(limits.map(|(index, limit)| (index, limit.period(round), combination)));
        if counters.is_empty() {
            return Err(
                "this row has no quantity of its own. Name exactly the keys of a limit without a person. Only 0 works for a whole day"
                    .into(),
            );
        }
        Ok(counters)
    }

    /// All counters that the smallest limit per round has in a round. With 0 in each, it does not open.
    pub fn counters_of_round(&self, round: u32) -> Result<Vec<CounterId>, String> {
        let per_round =
            (0..).zip(&self.limits).filter(|(_, limit)| !limit.is_personal() && limit.is_per_round());
        let smallest = per_round.min_by_key(|(_, limit)| limit.combination_count());
        let (index, limit) = smallest.ok_or("no limit without a person counts by round")?;
        let combinations = limit.combinations().ok_or("this round has too many rows. Close it instead")?;
        Ok(combinations.map(|combination| (index, round, combination)).collect())
    }

    /// Those of [`Allotment::counters_of`] that lie within a reach.
    pub fn counters_within(&self, reach: Reach, per: &Keys, round: u32) -> Result<Vec<CounterId>, String> {
        let mut counters = self.counters_of(per, round)?;
        if reach == Reach::Stock {
            return Ok(counters);
        }

        counters.retain(|(index, ..)| {
            let limit = &self.limits[usize::from(*index)];
            per.names().all(|key| {
                if key == "round" { limit.is_per_round() } else { self.counts_by(limit, key, round) }
            })
        });
        if counters.is_empty() {
            return Err("no limit without a person counts by all of these keys".into());
        }
        Ok(counters)
    }

    /// Whether the keys of a restock select one counter of a limit.
    fn is_named_by(&self, limit: &Limit, per: &Keys) -> bool {
        !per.is_empty()
            && !limit.is_personal()
            && limit.axes().all(|axis| per.get(self.axes[axis].name()).is_some())
    }

    fn counts_by(&self, limit: &Limit, key: &str, round: u32) -> bool {
        match key {
            "round" => limit.period(round) > 0,
            _ => limit.axes().any(|axis| self.axes[axis].name() == key),
        }
    }
}
