//! Writes the setting `limits` with other maximums for single counters, such as those after a restock.

use alloc::{collections::BTreeMap, string::ToString, vec::Vec};

use serde_json::{Map, Value as Json, json};

use super::{
    Allotment, CounterId, Limit,
    axis::Digit,
    limit::{BY, Max, OTHERS},
};

/// A key of a limit, and the index of its value. `None` is the period.
type KeyValue = (Option<Digit>, u32);

impl Allotment {
    /// Its limits as JSON, in which these counters have these maximums. Other limits stay as they were
    /// written.
    pub fn limits_with(&self, maximums: impl IntoIterator<Item = (CounterId, u32)>) -> Json {
        let mut changed = BTreeMap::new();
        for ((index, period, combination), number) in maximums {
            let limit = &self.limits[usize::from(index)];
            let max = changed.entry(usize::from(index)).or_insert_with(|| limit.max.clone());
            set_number(max, self.key_values(limit, period, combination), number);
        }

        let mut limits: Json = serde_json::from_str(&self.texts[2]).unwrap_or_default();
        for (index, max) in changed {
            limits[index]["max"] = self.max_to_json(&self.limits[index], &max);
        }
        limits
    }

    fn key_values(&self, limit: &Limit, period: u32, combination: u32) -> Vec<KeyValue> {
        let time = (period > 0).then_some((None, period));
        let digits = limit.axes().map(|axis| self.axes[axis].digit());
        time.into_iter().chain(digits.map(|digit| (Some(digit), digit.index_in(combination)))).collect()
    }

    /// Writes a maximum as the definition has it: a number, or an object with a maximum for each value of one
    /// key. That key is an axis, or the limit's period if `axis` is `None`.
    fn max_to_json(&self, limit: &Limit, max: &Max) -> Json {
        let (axis, values, others) = match max {
            Max::Number(number) => return json!(number),
            Max::ByValue { axis, values, others } => (axis, values, others),
        };
        let key = match axis {
            Some(digit) => Some(self.axes[digit.axis].name()),
            None => self.period_key(limit),
        };

        let mut object = Map::from_iter([(BY.into(), json!(key))]);
        for (index, max) in values {
            let name = match axis {
                Some(digit) => self.axes[digit.axis].value_in(index * digit.stride).to_string(),
                None => index.to_string(),
            };
            object.insert(name, self.max_to_json(limit, max));
        }

        let lists_all_values = axis.is_some_and(|digit| values.len() == digit.len as usize);
        if !lists_all_values {
            object.insert(OTHERS.into(), self.max_to_json(limit, others));
        }
        object.into()
    }

    /// The key of a limit that names its period, such as `round` or `week`.
    pub fn period_key<'a>(&self, limit: &'a Limit) -> Option<&'a str> {
        let rounds = self.rounds.as_ref()?;
        limit
            .per()
            .iter()
            .map(|key| &**key)
            .find(|key| *key == "round" || rounds.period_names().any(|name| name == *key))
    }
}

/// Sets the maximum of one counter. `keys` are those that the levels above `max` have not named.
fn set_number(max: &mut Max, mut keys: Vec<KeyValue>, number: u32) {
    match max {
        Max::Number(own) if keys.is_empty() => *own = number,
        Max::Number(_) => {
            *max = Max::ByValue { axis: keys[0].0, values: BTreeMap::new(), others: max.clone().into() };
            set_number(max, keys, number);
        }
        Max::ByValue { axis, values, others } => {
            let position = keys.iter().position(|(key, _)| key == axis).expect("max names only its keys");
            let (_, value) = keys.remove(position);
            set_number(values.entry(value).or_insert_with(|| Max::clone(others)), keys, number);
        }
    }
}
