//! When the services have replied. A node computes from this which commands still wait for their turn, and
//! says so in a tick (docs/decisions/0061). The machine itself decides nothing by it.
//!
//! A topic is not one queue. A consumer handles all that it has fetched of one partition before the next, so
//! later commands can come first. But it has fetched them by the time of its last reply to an earlier
//! command. From then on, a command waits no longer than those later ones do.
//!
//! Example: a command leaves at 0 s, and the last earlier one gets its reply at 20 s. A command of another
//! partition leaves at 15 s, and gets its reply at 80 s. So the timeout of the first one starts at 80 s.
//! A command that leaves at 70 s and gets its reply at 71 s would move that start only to 21 s.
//!
//! All times are in ms.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Commands that leave within one such interval count as simultaneous.
const INTERVAL_MS: u64 = 1_000;
/// Maximum number of intervals that are kept for a topic. The oldest ones are dropped.
const MAX_INTERVALS: usize = 3_600;

/// For each topic, the time of the latest first reply, by the interval in which its command was sent.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct ReplyTimes(BTreeMap<String, BTreeMap<u64, u64>>);

impl ReplyTimes {
    pub(crate) fn add(&mut self, topic: &str, sent_at: u64, replied_at: u64) {
        let replies = match self.0.get_mut(topic) {
            Some(replies) => replies,
            None => self.0.entry(topic.to_owned()).or_default(),
        };

        // This is the latest reply, so those to later commands cannot start a timeout any later.
        let interval = sent_at - sent_at % INTERVAL_MS;
        while replies.last_key_value().is_some_and(|(last, _)| *last >= interval) {
            replies.pop_last();
        }
        replies.insert(interval, replied_at);

        if replies.len() > MAX_INTERVALS {
            replies.pop_first();
        }
    }
}

/// When the timeout of a command starts, given the replies in all `partitions` of `dibs.sagas`. It is never
/// earlier for a later command.
pub(crate) fn timeout_start(partitions: &[&ReplyTimes], topic: &str, sent_at: u64) -> u64 {
    let replies = || partitions.iter().filter_map(|times| times.0.get(topic));

    let earlier = replies().filter_map(|replies| replies.range(..=sent_at).next_back());
    let last_earlier_reply = earlier.map(|(_, replied_at)| *replied_at).fold(sent_at, u64::max);

    let later = replies().flat_map(|replies| replies.range(sent_at..));
    let waits =
        later.map(|(sent_at, replied_at)| replied_at.saturating_sub(last_earlier_reply.max(*sent_at)));
    last_earlier_reply.saturating_add(waits.max().unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_topic_keeps_only_its_latest_intervals() {
        let mut times = ReplyTimes::default();
        for sent_at in (0..5_000_000).step_by(250) {
            times.add("t", sent_at, sent_at + 10);
        }
        assert_eq!(times.0["t"].len(), MAX_INTERVALS);
        assert_eq!(times.0["t"].last_key_value(), Some((&4_999_000, &4_999_760)));
    }
}
