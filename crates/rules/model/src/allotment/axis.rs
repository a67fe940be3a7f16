//! Choices, and facts whose values the definition lists.

use alloc::{boxed::Box, format, string::String, vec::Vec};
use core::hash::BuildHasher;

use foldhash::quality::FixedState;
use hashbrown::HashTable;
use serde_json::Value as Json;

use super::{
    json::{Parsed, word, words},
    rounds::Rounds,
};
use crate::limits;

/// A key with a list of values.
#[derive(Debug)]
pub struct Axis {
    name: Box<str>,
    is_fact: bool,
    /// In the order of the definition.
    values: Vec<String>,
    /// Indexes of the values, by the hashes of their strings. Never iterated.
    indexes: HashTable<u32>,
    /// What the next value adds to a combination: the number of combinations of all earlier axes.
    stride: u32,
    /// Its index among the axes.
    place: usize,
}

impl Axis {
    /// Adds an axis to a list.
    pub(super) fn push(axes: &mut Vec<Axis>, name: &str, is_fact: bool, values: Vec<String>) -> Parsed<()> {
        let mut indexes = HashTable::with_capacity(values.len());
        for (index, value) in (0_u32..).zip(&values) {
            if indexes.find(hash(value), |other| values[*other as usize] == *value).is_some() {
                return Err(format!("{name} has the value {value:?} twice"));
            }
            indexes.insert_unique(hash(value), index, |other| hash(&values[*other as usize]));
        }

        let stride = axes.last().map_or(1, |last| last.stride * last.len());
        if u64::from(stride) * values.len() as u64 > limits::STOCK {
            return Err(format!(
                "all choices and listed facts can have {} combinations at most",
                limits::STOCK
            ));
        }
        axes.push(Axis { name: name.into(), is_fact, values, indexes, stride, place: axes.len() });
        Ok(())
    }

    /// Name of the key.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Whether the value comes from the token or the backend, and not from the customer.
    pub fn is_fact(&self) -> bool {
        self.is_fact
    }

    /// The values, each with what it adds to a combination.
    pub fn parts(&self) -> impl Iterator<Item = (&str, u32)> {
        (0..).zip(&self.values).map(|(index, value)| (&**value, index * self.stride))
    }

    /// What the value with this index adds to a combination.
    pub fn nth_part(&self, index: u32) -> u32 {
        index * self.stride
    }

    /// What a value adds to a combination.
    pub fn part(&self, value: Option<&str>) -> Result<u32, String> {
        match value.and_then(|value| self.index_of(value)) {
            Some(index) => Ok(index * self.stride),
            None => {
                let values = some_of(self.values.iter().map(String::as_str));
                Err(format!("{} must be one of: {values}", self.name))
            }
        }
    }

    /// Index of a value in the list.
    pub fn index_of(&self, value: &str) -> Option<u32> {
        self.indexes.find(hash(value), |index| self.values[*index as usize] == value).copied()
    }

    /// Index of its value in a combination.
    pub fn index_in(&self, combination: u32) -> u32 {
        self.digit().index_in(combination)
    }

    /// What its value adds to a combination.
    pub fn part_in(&self, combination: u32) -> u32 {
        self.index_in(combination) * self.stride
    }

    /// Number of its values.
    #[expect(clippy::len_without_is_empty, reason = "an axis has values")]
    pub fn len(&self) -> u32 {
        self.values.len() as u32
    }

    pub(super) fn digit(&self) -> Digit {
        Digit { stride: self.stride, len: self.len(), axis: self.place }
    }

    /// Its value in a combination.
    pub fn value_in(&self, combination: u32) -> &str {
        &self.values[self.index_in(combination) as usize]
    }
}

/// The seed is fixed, because only the definition adds values.
fn hash(value: &str) -> u64 {
    FixedState::default().hash_one(value)
}

/// The place of an axis in a combination.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Digit {
    pub(super) stride: u32,
    pub(super) len: u32,
    /// Index of the axis.
    pub(super) axis: usize,
}

impl Digit {
    pub(super) fn index_in(self, combination: u32) -> u32 {
        combination / self.stride % self.len
    }
}

/// The first words of a list, for a message.
pub(super) fn some_of<'a>(mut words: impl Iterator<Item = &'a str>) -> String {
    let mut first: Vec<&str> = words.by_ref().take(5).collect();
    first.extend(words.next().map(|_| "…"));
    if first.is_empty() { "none".into() } else { first.join(", ") }
}

pub(super) fn parse_choices(json: Option<&Json>, rounds: Option<&Rounds>) -> Parsed<Vec<Axis>> {
    let mut axes = Vec::new();
    let Some(json) = json else { return Ok(axes) };

    let most = limits::CHOICES;
    let fields = json.as_object().filter(|fields| fields.len() <= most);
    let fields = fields.ok_or_else(|| format!("expected an object with up to {most} lists of values"))?;

    for (name, values) in fields {
        if matches!(word(name)?, "user" | "round")
            || rounds.is_some_and(|rounds| rounds.period(name).is_some())
        {
            return Err(format!("{name} is already a key. Choose another name"));
        }
        Axis::push(&mut axes, name, false, words(values, name, limits::VALUES)?)?;
    }
    Ok(axes)
}
