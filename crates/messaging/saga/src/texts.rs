//! Finds and replaces the strings of sagas, for an erasure: inputs, replies and dictionaries.

use std::sync::Arc;

use crate::{
    MAX_INPUT, Machine,
    stored::{Entry, Event, StoredSaga, put_event, put_mark},
};

/// Where a string is. An event keeps its number, so a place keeps its meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TextPlace<'a> {
    /// Id of the saga. Empty for a dictionary, which is the input of a definition's first saga.
    pub saga: &'a str,
    /// 0 for the input, and from 1 for the events. For a dictionary, the number of its definition.
    pub number: usize,
}

/// Returns the text that replaces an input or a reply. `None` if it stays.
pub type ConvertText<'a> = dyn FnMut(TextPlace<'_>, &[u8]) -> Option<Vec<u8>> + 'a;

impl Machine {
    /// Calls `each` with every text.
    pub fn texts(&self, each: &mut dyn FnMut(TextPlace<'_>, &[u8])) {
        for (number, version) in self.versions.iter().enumerate() {
            each(TextPlace { saga: "", number }, &version.dictionary);
        }
        for saga in self.table.rows.iter().filter(|row| !row.is_empty()).map(|row| StoredSaga(row)) {
            let dictionary = &self.versions[usize::from(saga.header().definition)].dictionary;
            each(TextPlace { saga: saga.id(), number: 0 }, &saga.input(dictionary));
            for (number, entry) in saga.numbered_entries() {
                if let Entry::Event(event) = entry {
                    each(TextPlace { saga: saga.id(), number }, event.text);
                }
            }
        }
    }

    /// Replaces the strings for which `convert` returns another one.
    pub fn convert_texts(&mut self, convert: &mut ConvertText<'_>) {
        let mut changes = Vec::new();
        self.texts(&mut |place, text| {
            changes.extend(convert(place, text).map(|new| (place.saga.to_owned(), place.number, new)))
        });
        for (saga, number, text) in changes {
            self.replace_text(TextPlace { saga: &saga, number }, &text);
        }
    }

    /// Replaces a string, if it exists and the new one can take its place.
    pub(crate) fn replace_text(&mut self, place: TextPlace<'_>, new: &[u8]) {
        if place.saga.is_empty() {
            return self.replace_dictionary(place.number, new);
        }
        let Some(row) = self.table.find(place.saga) else { return };
        let saga = StoredSaga(self.table.get(row));
        let dictionary = &self.versions[usize::from(saga.header().definition)].dictionary;
        let replace = |number, old: &[u8]| (number == place.number && can_replace(old, new)).then_some(new);
        self.table.rows[row as usize] = encode(saga, [dictionary, dictionary], &replace);
    }

    fn replace_dictionary(&mut self, definition: usize, new: &[u8]) {
        let Some(version) = self.versions.get_mut(definition).filter(|v| can_replace(&v.dictionary, new))
        else {
            return;
        };
        let old = std::mem::replace(&mut Arc::make_mut(version).dictionary, new.to_vec());
        for row in self.table.rows.iter_mut().filter(|row| !row.is_empty()) {
            if usize::from(StoredSaga(row).header().definition) == definition {
                *row = encode(StoredSaga(row), [&old, new], &|_, _| None);
            }
        }
    }
}

/// Commands contain inputs and replies, so JSON must stay JSON.
fn can_replace(old: &[u8], new: &[u8]) -> bool {
    let is_json = |text| serde_json::from_slice::<serde::de::IgnoredAny>(text).is_ok();
    new.len() <= MAX_INPUT
        && std::str::from_utf8(new).is_ok()
        && (is_json(new) || !(old.is_empty() || is_json(old)))
}

/// Gets the number and the old text. Returns the new text.
type Replace<'a> = dyn Fn(usize, &[u8]) -> Option<&'a [u8]> + 'a;

/// Encodes a saga again, from its old dictionary to the new one.
fn encode(saga: StoredSaga<'_>, [old, new]: [&[u8]; 2], replace: &Replace<'_>) -> Box<[u8]> {
    let header = saga.header();
    let input = saga.input(old);
    let mut bytes = StoredSaga::encode(saga.id(), replace(0, &input).unwrap_or(&input), new);
    header.write(&mut bytes);

    let mut previous = header.started;
    for (number, entry) in saga.numbered_entries() {
        match entry {
            Entry::Mark(task, mark) => put_mark(&mut bytes, task, mark),
            Entry::Event(event) => {
                let text = replace(number, event.text).unwrap_or(event.text);
                put_event(&mut bytes, previous, &Event { text, ..event });
                previous = event.at;
            }
        }
    }
    bytes.into()
}
