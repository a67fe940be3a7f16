//! Keeps a reader of shared brokers to the dead-lettered records of its own topics.

use std::collections::BTreeSet;

use dibs_client::TopicDescription;

use crate::{
    failure::{is_dead_letter_topic, is_separator},
    letter::Letter,
};

/// The topics whose dead-lettered records a reader may see. Each is an original topic or a dead-letter topic.
#[derive(Clone, Debug)]
pub struct Scope(pub BTreeSet<String>);

impl Scope {
    /// Whether a dead-letter topic can have records of the scope, so that it must be read. `all` has the
    /// topics of the cluster.
    pub fn covers(&self, dead_letter_topic: &str, all: &[TopicDescription]) -> bool {
        // `orders-eu-dlt` belongs to the topic `orders-eu`, if there is one, and not to `orders`.
        let has_closer_topic = |own: &str| {
            let mut others = all.iter().map(|topic| topic.name.as_str()).filter(|name| *name != own);
            others.any(|other| {
                mentions(dead_letter_topic, other) && mentions(other, own) && !is_dead_letter_topic(other)
            })
        };
        self.0.iter().any(|own| mentions(dead_letter_topic, own) && !has_closer_topic(own))
    }

    /// Whether a record is in the scope. A dead-letter topic can mix those of several topics.
    pub(crate) fn contains(&self, letter: &Letter) -> bool {
        self.0.iter().any(|topic| letter.is_of(topic))
    }
}

/// Whether `name` contains `topic` as whole words.
fn mentions(name: &str, topic: &str) -> bool {
    name.match_indices(topic).any(|(start, _)| {
        let before = name[..start].chars().next_back();
        let after = name[start + topic.len()..].chars().next();
        before.is_none_or(is_separator) && after.is_none_or(is_separator)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scope_covers_the_dead_letter_topics_that_name_its_topics() {
        let describe = |name: &str| TopicDescription {
            name: name.to_owned(),
            id: None,
            internal: false,
            partitions: Vec::new(),
        };
        let all = ["orders", "orders-dlt", "orders-eu", "billing"].map(describe);
        let scope = Scope(["orders".to_owned(), "mail-dlq".to_owned()].into());

        for name in ["orders-dlt", "dlq.orders", "orders.billing.dlq", "error.orders.mail", "mail-dlq"] {
            assert!(scope.covers(name, &all), "{name}");
        }
        for name in ["billing-dlq", "reorders-dlt", "orders-eu-dlt", "orders-eu.mail.dlq", "email-dlq"] {
            assert!(!scope.covers(name, &all), "{name}");
        }
    }
}
