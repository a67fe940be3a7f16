//! Limits: their keys, and their maximum for each value.
//!
//! A limit counts `per` some keys: the user, a period, a choice, or a fact. A *fact* is something that a
//! claim states about the customer, such as a membership tier or a card.

use alloc::{
    boxed::Box,
    collections::{BTreeMap, BTreeSet},
    format,
    string::String,
    vec::Vec,
};

use serde_json::{Map, Value as Json};

use super::{
    axis::{Axis, Digit, some_of},
    json::{Parsed, number, object, word, words},
    require::Condition,
    rounds::{Periods, Rounds},
};
use crate::limits;

/// Stands for all values that `max` does not name.
pub(super) const OTHERS: &str = "*";
/// With a string, it names the key whose values an object of `max` lists. With a number or an object, it is
/// such a value.
pub(super) const BY: &str = "by";
const MOST_KEYS: usize = 8;
/// Most counters of one period that are listed one by one. Verdicts depend on it.
const LISTED_COUNTERS: u64 = 100_000;

/// A counter for each combination of the values of some keys.
#[derive(Debug)]
pub struct Limit {
    per: Vec<String>,
    period: Option<Periods>,
    /// Index and digit of each axis.
    axes: Vec<(usize, Digit)>,
    names_user: bool,
    /// Indexes of its facts that identify a person. Without `user`, there is at most one.
    persons: Vec<usize>,
    pub(super) counts_wins: bool,
    pub(super) max: Max,
    /// The sum of all counters, if it is the same in every round.
    capacity: Option<u64>,
    /// The last period that `max` names, or 0.
    last_named_period: u32,
    /// Two keys whose values an object of `max` could name. It counts by the first.
    rivals: Option<[String; 2]>,
}

#[derive(Clone, Debug)]
pub(super) enum Max {
    Number(u32),
    /// By the index of a value, or without an axis by the period. `others` is 0 if every value has an entry.
    ByValue {
        axis: Option<Digit>,
        values: BTreeMap<u32, Max>,
        others: Box<Max>,
    },
}

impl Limit {
    /// Names of its keys.
    pub fn per(&self) -> &[String] {
        &self.per
    }

    /// Whether `user` is one of its keys.
    pub fn names_user(&self) -> bool {
        self.names_user
    }

    /// Indexes of its keys in [`Allotment::persons`](super::Allotment::persons).
    pub fn persons(&self) -> &[usize] {
        &self.persons
    }

    /// Indexes of its keys in [`Allotment::axes`](super::Allotment::axes).
    pub fn axes(&self) -> impl Iterator<Item = usize> {
        self.axes.iter().map(|(index, _)| *index)
    }

    /// Whether it names a person.
    pub fn is_personal(&self) -> bool {
        self.names_user || !self.persons.is_empty()
    }

    /// What a win adds to its counter.
    pub fn amount(&self, quantity: u32) -> u32 {
        if self.counts_wins { 1 } else { quantity }
    }

    /// The period in which a win of this round counts. 0 if the limit never resets.
    pub fn period(&self, round: u32) -> u32 {
        self.period.as_ref().map_or(0, |period| period.of(round))
    }

    /// The next round in which its counters begin again.
    pub fn next_round(&self, round: u32) -> Option<u32> {
        self.period.as_ref()?.next(round)
    }

    /// The first round of a period.
    pub fn first_round(&self, period: u32) -> Option<u32> {
        self.period.as_ref()?.first_round(period)
    }

    /// Whether its counters begin again in every round.
    pub fn is_per_round(&self) -> bool {
        matches!(self.period, Some(Periods::Every(1)))
    }

    /// The periods that have maximums of their own.
    pub fn named_periods(&self) -> BTreeSet<u32> {
        let mut periods = BTreeSet::new();
        self.max.collect_periods(&mut periods);
        periods
    }

    /// The part of a combination that it counts by.
    pub fn combination(&self, combination: u32) -> u32 {
        self.axes.iter().map(|(_, digit)| digit.index_in(combination) * digit.stride).sum()
    }

    /// Number of its counters in one period.
    pub fn combination_count(&self) -> u64 {
        self.axes.iter().map(|(_, digit)| u64::from(digit.len)).product()
    }

    /// The combination of each of those counters. `None` if they are too many.
    pub fn combinations(&self) -> Option<impl Iterator<Item = u32>> {
        let count = Some(self.combination_count()).filter(|count| *count <= LISTED_COUNTERS)?;
        Some((0..count as u32).map(|mut number| {
            let mut combination = 0;
            for (_, digit) in &self.axes {
                combination += number % digit.len * digit.stride;
                number /= digit.len;
            }
            combination
        }))
    }

    /// The maximum of all its counters, unless it differs by value.
    pub fn common_max(&self) -> Option<u32> {
        if let Max::Number(max) = self.max { Some(max) } else { None }
    }

    /// The maximum of a counter, without restocks.
    pub fn max(&self, period: u32, combination: u32) -> u32 {
        let mut max = &self.max;
        loop {
            match max {
                Max::Number(number) => return *number,
                Max::ByValue { axis, values, others } => {
                    max = values
                        .get(&axis.map_or(period, |digit| digit.index_in(combination)))
                        .unwrap_or(others);
                }
            }
        }
    }

    /// Whether all later periods have the maximums of this one.
    pub fn is_constant_from(&self, period: u32) -> bool {
        period > self.last_named_period
    }

    /// The sum of the maximums of a period, without restocks.
    pub fn capacity(&self, period: u32) -> u64 {
        self.capacity.unwrap_or_else(|| self.max.sum(period, self.combination_count()))
    }

    /// What to do if `max` can be read in two ways.
    pub fn ambiguity(&self) -> Option<String> {
        let [first, second] = self.rivals.as_ref()?;
        let per = self.per.join(", ");
        Some(format!(
            "the limit per {per}: max can name values of {first} or of {second}. \
             Add \"{BY}\":\"{first}\" or \"{BY}\":\"{second}\" to it"
        ))
    }

    /// Whether no person can ever get so many units.
    pub(super) fn forbids(&self, quantity: u32) -> bool {
        self.is_personal() && matches!(self.max, Max::Number(max) if max < self.amount(quantity))
    }
}

impl Max {
    /// No claim can exceed it.
    pub(super) const UNLIMITED: Max = Max::Number(limits::STOCK as u32);

    fn sum(&self, period: u32, combinations: u64) -> u64 {
        match self {
            Max::Number(number) => u64::from(*number) * combinations,
            Max::ByValue { axis: None, values, others } => {
                values.get(&period).unwrap_or(others).sum(period, combinations)
            }
            Max::ByValue { axis: Some(digit), values, others } => {
                let each = combinations / u64::from(digit.len);
                let unnamed = u64::from(digit.len) - values.len() as u64;
                values.values().map(|max| max.sum(period, each)).sum::<u64>()
                    + unnamed * others.sum(period, each)
            }
        }
    }

    /// Whether a counter of this period and this value of an axis is above 0.
    pub(super) fn allows(&self, period: u32, fixed @ (fixed_axis, value): (usize, u32)) -> bool {
        let (axis, values, others) = match self {
            Max::Number(number) => return *number > 0,
            Max::ByValue { axis, values, others } => (axis, values, &**others),
        };
        match axis {
            None => values.get(&period).unwrap_or(others).allows(period, fixed),
            Some(digit) if digit.axis == fixed_axis => {
                values.get(&value).unwrap_or(others).allows(period, fixed)
            }
            Some(digit) => {
                let unnamed = (values.len() < digit.len as usize).then_some(others);
                values.values().chain(unnamed).any(|max| max.allows(period, fixed))
            }
        }
    }

    fn collect_periods(&self, periods: &mut BTreeSet<u32>) {
        let Max::ByValue { axis, values, others } = self else { return };
        if axis.is_none() {
            periods.extend(values.keys());
        }
        for max in values.values().chain([&**others]) {
            max.collect_periods(periods);
        }
    }

    fn last_named_period(&self) -> u32 {
        let Max::ByValue { axis, values, others } = self else { return 0 };
        let own = if axis.is_none() { values.keys().next_back().copied().unwrap_or(0) } else { 0 };
        values.values().chain([&**others]).map(Max::last_named_period).fold(own, u32::max)
    }

    pub(super) fn depends_on_time(&self) -> bool {
        self.last_named_period() > 0
    }
}

/// The keys that limits can name. Parsing the limits adds their facts.
pub(super) struct KeySet<'a> {
    pub(super) rounds: Option<&'a Rounds>,
    pub(super) conditions: &'a [Condition],
    pub(super) axes: Vec<Axis>,
    pub(super) persons: Vec<Box<str>>,
}

impl KeySet<'_> {
    pub(super) fn parse_limits(&mut self, json: Option<&Json>) -> Parsed<Vec<Limit>> {
        let Some(json) = json else { return Ok(Vec::new()) };
        let most = limits::LIMITS;
        let list = json.as_array().filter(|list| list.len() <= most);
        let list = list.ok_or_else(|| format!("expected a list of up to {most} limits"))?;

        let mut entries = Vec::new();
        for entry in list {
            let fields = object(entry, &["per", "max", "counts"])?;
            entries.push((words(&entry["per"], "per", MOST_KEYS)?, fields));
        }

        // One limit can list the values of a fact that another one names, so all facts come first.
        self.add_facts(&entries)?;

        let mut parsed = Vec::new();
        for (per, fields) in entries {
            let name = format!("the limit per {}", per.join(", "));
            parsed.push(self.parse_limit(per, fields).map_err(|problem| format!("{name}: {problem}"))?);
        }
        Ok(parsed)
    }

    fn period(&self, key: &str) -> Option<Periods> {
        self.rounds?.period(key)
    }

    fn axis(&self, key: &str) -> Option<(usize, &Axis)> {
        self.axes.iter().enumerate().find(|(_, axis)| axis.name() == key)
    }

    /// Registers the facts that the limits name. `entries` has the `per` keys and the fields of each limit.
    ///
    /// A fact becomes an axis if `require` or a `max` lists its values, as for a tier. Otherwise it
    /// identifies a person, as a card does.
    fn add_facts(&mut self, entries: &[(Vec<String>, &Map<String, Json>)]) -> Parsed<()> {
        const IS_FACT: bool = true;

        // Each key that is not known yet is a fact. It starts without values.
        let mut facts: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
        for key in entries.iter().flat_map(|(per, _)| per) {
            if key != "user" && self.period(key).is_none() && self.axis(key).is_none() {
                self.check_fact_name(key)?;
                facts.entry(key).or_default();
            }
        }

        // A fact whose values `require` lists becomes an axis at once. It leaves `facts`, so that no `max`
        // can add values to it.
        for condition in self.conditions {
            let Some(values) = condition.values() else { continue };
            let is_named_by_limit = facts.remove(condition.fact()).is_some();
            if is_named_by_limit {
                Axis::push(&mut self.axes, condition.fact(), IS_FACT, values.iter().cloned().collect())?;
            }
        }

        // The other facts get the values that the maximums list, if any.
        for (per, fields) in entries {
            if let Some(max) = fields.get("max") {
                self.collect_values(per, max, &mut facts);
            }
        }

        for (name, values) in facts {
            for value in &values {
                word(value)?;
            }
            if values.is_empty() {
                self.persons.push(name.into());
            } else {
                Axis::push(&mut self.axes, name, IS_FACT, values.into_iter().collect())?;
            }
        }
        self.check_fact_count()
    }

    /// A fact that `require` lists is also an axis if only `choice_times` names it.
    pub(super) fn add_timed_facts(&mut self, times: Option<&Json>) -> Parsed<()> {
        for condition in self.conditions {
            let fact = condition.fact();
            let is_new = times.is_some_and(|times| times.get(fact).is_some()) && self.axis(fact).is_none();
            if is_new && let Some(values) = condition.values() {
                Axis::push(&mut self.axes, fact, true, values.iter().cloned().collect())?;
            }
        }
        self.check_fact_count()
    }

    fn check_fact_count(&self) -> Parsed<()> {
        if self.persons.len().max(self.axes.iter().filter(|axis| axis.is_fact()).count()) > limits::FACTS {
            return Err(format!("they can name {0} facts with listed values and {0} others", limits::FACTS));
        }
        Ok(())
    }

    /// A misspelt key would be a fact that no customer has.
    fn check_fact_name(&self, key: &str) -> Parsed<()> {
        if key == "round" {
            return Err("a limit per round needs rounds".into());
        }

        let periods = self.rounds.into_iter().flat_map(Rounds::period_names);
        let mut known = ["user", "round"].into_iter().chain(periods).chain(self.axes.iter().map(Axis::name));
        if let Some(meant) = known.find(|known| is_misspelling(key, known)) {
            return Err(format!("there is no key {key:?}. Do you mean {meant}?"));
        }

        if matches!(key, "day" | "week" | "month") {
            return Err(format!(
                "a limit per {key} needs daily rounds. With other rounds, add periods to them, such as {{\"week\":7}}"
            ));
        }
        Ok(())
    }

    /// Collects the values that `max` lists for facts. Without `by`, names that no key has belong to the
    /// first fact.
    fn collect_values(&self, per: &[String], max: &Json, facts: &mut BTreeMap<&str, BTreeSet<String>>) {
        let Some(fields) = max.as_object() else { return };
        let is_known = names_in(fields).any(|name| per.iter().any(|key| self.index_of(key, name).is_some()));
        let first = per.iter().map(String::as_str).find(|key| !is_known && facts.contains_key(key));
        if let Some(values) = named_key(fields).or(first).and_then(|fact| facts.get_mut(fact)) {
            values.extend(names_in(fields).cloned());
        }
        for max in fields.values() {
            self.collect_values(per, max, facts);
        }
    }

    /// Index of a value of an axis, or number of a period.
    fn index_of(&self, key: &str, value: &str) -> Option<u32> {
        match self.axis(key) {
            Some((_, axis)) => axis.index_of(value),
            None => value.parse().ok().filter(|period| {
                (1..=self.value_count(key)).contains(period) && !value.starts_with(['0', '+'])
            }),
        }
    }

    fn value_count(&self, key: &str) -> u32 {
        let periods = || Some(self.period(key)?.of(self.rounds?.count()));
        self.axis(key).map(|(_, axis)| axis.len()).or_else(periods).unwrap_or(0)
    }

    /// Parses one limit from its `per` keys and its other fields. Its facts must be registered already.
    fn parse_limit(&self, per: Vec<String>, fields: &Map<String, Json>) -> Parsed<Limit> {
        let mut periods = per.iter().filter_map(|key| self.period(key));
        let period = periods.next();
        let axes =
            per.iter().filter_map(|key| self.axis(key)).map(|(index, axis)| (index, axis.digit())).collect();
        let persons: Vec<usize> =
            per.iter().filter_map(|key| self.persons.iter().position(|fact| **fact == **key)).collect();
        let names_user = per.iter().any(|key| key == "user");

        let counts_wins = match fields.get("counts").map(Json::as_str) {
            None | Some(Some("units")) => false,
            Some(Some("wins")) if names_user || !persons.is_empty() => true,
            _ => return Err("counts must be units, or wins if the limit names a person".into()),
        };
        let has_duplicate = BTreeSet::from_iter(&per).len() < per.len();
        let has_second_period = periods.next().is_some();
        if has_duplicate || has_second_period {
            return Err("name each key once, and only one of round and the periods".into());
        }
        if !names_user && persons.len() > 1 {
            return Err("give each fact that identifies a person a limit of its own".into());
        }

        let keys: Vec<&str> = per.iter().map(String::as_str).collect();
        // `parse_max` sets this if the names in `max` fit two keys equally well.
        let mut rivals = None;
        let max = self.parse_max(fields.get("max").ok_or("max is missing")?, &keys, &mut rivals)?;
        if matches!(max, Max::Number(0)) {
            return Err("with max 0, nobody could win".into());
        }

        let mut limit = Limit {
            per,
            period,
            axes,
            names_user,
            persons,
            counts_wins,
            last_named_period: max.last_named_period(),
            max,
            capacity: None,
            rivals,
        };
        // The capacity is the same in every period then, so it is computed once.
        if !limit.max.depends_on_time() {
            limit.capacity = Some(limit.capacity(0));
        }
        Ok(limit)
    }

    /// Parses a number, or an object with a maximum for each value of one key. Objects can nest.
    fn parse_max(&self, json: &Json, keys: &[&str], rivals: &mut Option<[String; 2]>) -> Parsed<Max> {
        let Some(fields) = json.as_object() else {
            return number(json, "max", 0..=limits::STOCK as u32).map(Max::Number);
        };
        let key = self.key_of_max(fields, keys, rivals)?;

        let rest: Vec<&str> = keys.iter().copied().filter(|other| *other != key).collect();
        let mut values = BTreeMap::new();
        for name in names_in(fields) {
            let index = self
                .index_of(key, name)
                .ok_or_else(|| format!("max names {name:?}, which is no value of {key}"))?;
            values.insert(index, self.parse_max(&fields[name], &rest, rivals)?);
        }

        let others = match fields.get(OTHERS) {
            Some(others) => self.parse_max(others, &rest, rivals)?,
            None if values.len() as u32 == self.value_count(key) => Max::Number(0),
            None => {
                return Err(format!("max must name every value of {key}, or \"{OTHERS}\" for the others"));
            }
        };
        Ok(Max::ByValue { axis: self.axis(key).map(|(_, axis)| axis.digit()), values, others: others.into() })
    }

    /// Finds the key by which an object of `max` is divided, such as `store` for `{"gangnam": 10}`.
    ///
    /// It is the key in the field `by`, or else the first of `keys` that has the most of the object's names
    /// as values. If another key has all those names too, the object is ambiguous, and both keys go into
    /// `rivals`.
    fn key_of_max<'k>(
        &self,
        fields: &Map<String, Json>,
        keys: &[&'k str],
        rivals: &mut Option<[String; 2]>,
    ) -> Parsed<&'k str> {
        let by = named_key(fields);
        if let Some(by) = by.filter(|by| !keys.contains(by)) {
            return Err(format!("{BY} is {by:?}, and must be one of: {}", some_of(keys.iter().copied())));
        }

        let name_count = names_in(fields).count();
        let candidates = || keys.iter().copied().filter(|key| by.is_none_or(|by| by == *key));
        let matches = |key: &&str| names_in(fields).filter(|name| self.index_of(key, name).is_some()).count();

        // `max_by_key` takes the last of equals, so the order is reversed.
        let key = match candidates().rev().max_by_key(matches) {
            Some(key) if name_count > 0 => key,
            _ => return Err("max must be a number, or name the values of one of its keys".into()),
        };
        if let Some(rival) = candidates().find(|other| *other != key && matches(other) == name_count) {
            rivals.get_or_insert([key.into(), rival.into()]);
        }
        Ok(key)
    }
}

/// Whether a key differs from a known one only in case, a plural, the order of its letters, or one letter.
fn is_misspelling(key: &str, known: &str) -> bool {
    let key = sorted_letters(key);
    let known = sorted_letters(known);
    key == known || lacks_one_letter(&key, &known) || known.len() >= 4 && lacks_one_letter(&known, &key)
}

fn sorted_letters(text: &str) -> Vec<char> {
    let mut letters: Vec<char> = text.to_lowercase().trim_end_matches('s').chars().collect();
    letters.sort_unstable();
    letters
}

fn lacks_one_letter(short: &[char], long: &[char]) -> bool {
    long.len() >= 4 && (0..long.len()).any(|gone| [&long[..gone], &long[gone + 1..]].concat() == short)
}

fn named_key(max: &Map<String, Json>) -> Option<&str> {
    max.get(BY)?.as_str()
}

/// The values that an object of `max` names.
fn names_in(max: &Map<String, Json>) -> impl Iterator<Item = &String> {
    max.keys().filter(|name| *name != OTHERS && (*name != BY || named_key(max).is_none()))
}
