//! Counts records by original topic and cause.

use std::collections::{BTreeMap, BTreeSet};

use dibs_api::{Time, events::DeadLetterGroup};

use crate::letter::Letter;

/// Longest cause and message in a group, in characters. Headers can be a megabyte long.
const TEXT_CHARS: usize = 500;
/// Maximum number of consumer groups that a group names.
const CONSUMER_GROUPS: usize = 20;

/// Records with the same original topic and cause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Group {
    /// The topic of the original records.
    pub topic: String,
    /// Class of the exception.
    pub cause: String,
    /// Number of records.
    pub count: u64,
    /// Earliest timestamp, in ms since 1970.
    pub first: i64,
    /// The dead-letter topic of the earliest record.
    pub topic_of_first: String,
    /// Latest timestamp, in ms since 1970.
    pub last: i64,
    /// Message of the latest record.
    pub message: String,
    /// The consumer groups that failed, as far as headers name them.
    pub consumer_groups: BTreeSet<String>,
}

impl Group {
    /// The group for scripts.
    pub fn shown(&self) -> DeadLetterGroup {
        DeadLetterGroup {
            topic: self.topic.clone(),
            cause: self.cause.clone(),
            count: self.count,
            first: Time::from_ms(self.first),
            last: Time::from_ms(self.last),
            message: self.message.clone(),
        }
    }
}

/// Groups of records, in the order of topic and cause.
#[derive(Debug)]
pub struct Groups {
    groups: BTreeMap<(String, String), Group>,
    /// Largest number of groups.
    limit: usize,
}

impl Groups {
    /// Starts without records. `limit` is the largest number of groups.
    pub fn new(limit: usize) -> Groups {
        Groups { groups: BTreeMap::new(), limit }
    }

    /// Counts a record, unless this needs too many groups. Returns whether it was counted.
    pub fn add(&mut self, letter: &Letter) -> bool {
        let topic = letter.topic();
        let cause = shorten(letter.cause());
        let key = (topic.to_owned(), cause.to_owned());
        if self.groups.len() >= self.limit && !self.groups.contains_key(&key) {
            return false;
        }

        let time = letter.timestamp;
        let group = self.groups.entry(key).or_insert_with(|| Group {
            topic: topic.to_owned(),
            cause: cause.to_owned(),
            count: 0,
            first: time,
            topic_of_first: letter.partition.topic.clone(),
            last: time,
            message: String::new(),
            consumer_groups: BTreeSet::new(),
        });

        if group.consumer_groups.len() < CONSUMER_GROUPS {
            group.consumer_groups.extend(letter.consumer_group().map(|name| shorten(name).to_owned()));
        }
        group.count += 1;
        if time < group.first {
            group.first = time;
            group.topic_of_first.clone_from(&letter.partition.topic);
        }
        if time >= group.last {
            group.last = time;
            group.message = shorten(letter.message()).to_owned();
        }
        true
    }

    /// The groups.
    pub fn iter(&self) -> impl Iterator<Item = &Group> {
        self.groups.values()
    }
}

impl<'a> Extend<&'a Letter> for Groups {
    /// Counts records, except those that need too many groups.
    fn extend<T: IntoIterator<Item = &'a Letter>>(&mut self, letters: T) {
        for letter in letters {
            self.add(letter);
        }
    }
}

pub(crate) fn shorten(text: &str) -> &str {
    text.char_indices().nth(TEXT_CHARS).map_or(text, |(end, _)| &text[..end])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::letter::tests::letter;

    #[test]
    fn a_group_has_the_time_span_and_the_latest_message_of_its_letters() {
        let mut groups = Groups::new(1);
        for (timestamp, cause, message) in [(5, "a", "old"), (9, "a", "new"), (1, "a", "first"), (2, "b", "")]
        {
            let headers = [("kafka_dlt-exception-fqcn", cause), ("kafka_dlt-exception-message", message)];
            let letter =
                Letter { timestamp, ..letter("k", &headers.map(|(name, value)| (name, value.as_bytes()))) };
            assert_eq!(groups.add(&letter), cause == "a");
        }
        let found: Vec<_> =
            groups.iter().map(|g| (&*g.cause, g.count, g.first, g.last, &*g.message)).collect();
        assert_eq!(found, [("a", 3, 1, 9, "new")]);
    }
}
