//! The commands that wait for a reply, by topic. A command's timeout starts again whenever an earlier command
//! to its topic gets its first reply, so waiting for a busy service costs no attempt (docs/decisions/0061).
//!
//! Example: 1,000 commands leave at 0 s, with a timeout of 30 s. The service replies to one every 250 ms,
//! and dies at 100 s. The remaining 600 commands time out at 130 s.
//!
//! A tick can start timeouts again too. `reply_times` says when it must.
//!
//! All times are in ms.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use serde::{Deserialize, Serialize};

/// How much later than its node's clock the log may stamp a tick. Commands become due meanwhile too.
const TICK_DELAY_MS: u64 = 1_000;

/// The queues of one partition, by topic.
#[derive(Clone, Debug, Default)]
pub(crate) struct Queues(BTreeMap<String, Queue>);

#[derive(Clone, Debug, Default)]
struct Queue {
    /// By timeout. Of the commands with the same one, the oldest is due first.
    waiting: BTreeMap<u64, BTreeSet<Packed>>,
    /// The time of a first reply, by when its command was sent. Both rise, because a later reply to an
    /// earlier command replaces an entry.
    replies: BTreeMap<u64, u64>,
}

/// A command that waits for its reply.
#[derive(Clone, Copy, Debug)]
pub(crate) struct QueuedCommand {
    pub(crate) sent_at: u64,
    /// Number of its saga in the table.
    pub(crate) row: u32,
    pub(crate) step: u8,
}

/// A [`QueuedCommand`] in the order of its fields, without padding. The time has 56 bits.
type Packed = [u32; 3];

impl QueuedCommand {
    fn pack(self) -> Packed {
        let bits = u128::from(self.sent_at.min(u64::MAX >> 8)) << 40
            | u128::from(self.row) << 8
            | u128::from(self.step);
        [64, 32, 0].map(|shift| (bits >> shift) as u32)
    }

    fn unpack(packed: &Packed) -> QueuedCommand {
        let bits = packed.iter().fold(0_u128, |bits, part| bits << 32 | u128::from(*part));
        QueuedCommand { sent_at: (bits >> 40) as u64, row: (bits >> 8) as u32, step: bits as u8 }
    }
}

/// The first reply to a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FirstReply {
    pub(crate) topic: String,
    pub(crate) sent_at: u64,
    pub(crate) replied_at: u64,
}

impl Queue {
    fn latest_reply_before(&self, sent_at: u64) -> Option<u64> {
        self.replies.range(..=sent_at).next_back().map(|(_, replied_at)| *replied_at)
    }

    fn timeout_start(&self, sent_at: u64) -> u64 {
        self.latest_reply_before(sent_at).unwrap_or(0).max(sent_at)
    }

    /// The oldest command of each timeout: when it is due, its timeout, and the command.
    fn heads(&self) -> impl Iterator<Item = (u64, u64, QueuedCommand)> {
        self.waiting.iter().filter_map(|(timeout, commands)| {
            let oldest = QueuedCommand::unpack(commands.first()?);
            Some((self.timeout_start(oldest.sent_at).saturating_add(*timeout), *timeout, oldest))
        })
    }

    /// When the first command with this timeout was sent, from a time on.
    fn next_sent_at(&self, timeout: u64, from: u64) -> Option<u64> {
        let first = QueuedCommand { sent_at: from, row: 0, step: 0 }.pack();
        let next = self.waiting.get(&timeout)?.range(first..).next()?;
        Some(QueuedCommand::unpack(next).sent_at)
    }

    fn add_reply(&mut self, sent_at: u64, replied_at: u64) {
        if self.latest_reply_before(sent_at) >= Some(replied_at) {
            return;
        }
        while let Some((&later, &time)) = self.replies.range(sent_at..).next()
            && time <= replied_at
        {
            self.replies.remove(&later);
        }
        self.replies.insert(sent_at, replied_at);

        // Of the replies before the oldest waiting command, only the latest matters.
        let oldest = self.heads().map(|(_, _, command)| command.sent_at).min().unwrap_or(u64::MAX);
        while self.replies.keys().nth(1).is_some_and(|second| *second <= oldest) {
            self.replies.pop_first();
        }
    }
}

impl Queues {
    fn queue(&mut self, topic: &str) -> &mut Queue {
        if !self.0.contains_key(topic) {
            self.0.insert(topic.to_owned(), Queue::default());
        }
        self.0.get_mut(topic).expect("it was inserted")
    }

    pub(crate) fn add(&mut self, topic: &str, timeout: u64, command: QueuedCommand) {
        self.queue(topic).waiting.entry(timeout).or_default().insert(command.pack());
    }

    pub(crate) fn remove(&mut self, topic: &str, timeout: u64, command: QueuedCommand) {
        self.queue(topic).waiting.entry(timeout).or_default().remove(&command.pack());
    }

    pub(crate) fn add_reply(&mut self, topic: &str, sent_at: u64, replied_at: u64) {
        self.queue(topic).add_reply(sent_at, replied_at);
    }

    /// When the timeout of a command has last started.
    pub(crate) fn timeout_start(&self, topic: &str, sent_at: u64) -> u64 {
        self.0.get(topic).map_or(sent_at, |queue| queue.timeout_start(sent_at))
    }

    /// When the next command times out, and the number of its saga.
    pub(crate) fn next_due(&self) -> Option<(u64, u32)> {
        self.0.values().flat_map(Queue::heads).map(|(due, _, command)| (due, command.row)).min()
    }

    /// The waiting commands of each topic.
    pub(crate) fn by_topic(&self) -> impl Iterator<Item = (&str, impl Iterator<Item = QueuedCommand>)> {
        self.0.iter().map(|(topic, queue)| {
            (topic.as_str(), queue.waiting.values().flatten().map(QueuedCommand::unpack))
        })
    }

    /// The replies that a snapshot must keep.
    pub(crate) fn replies(&self) -> Vec<FirstReply> {
        let mut all = Vec::new();
        for (topic, queue) in &self.0 {
            for (&sent_at, &replied_at) in &queue.replies {
                all.push(FirstReply { topic: topic.clone(), sent_at, replied_at });
            }
        }
        all
    }

    /// Takes over the result of [`Queues::replies`].
    pub(crate) fn restore_replies(&mut self, replies: Vec<FirstReply>) {
        for FirstReply { topic, sent_at, replied_at } in replies {
            self.queue(&topic).replies.insert(sent_at, replied_at);
        }
    }

    /// Finds the replies that a tick must name at `now`, so that no command times out while it waits for its
    /// turn. `timeout_start` gets a topic and the time at which a command was sent.
    pub(crate) fn find_restarts(
        &self,
        now: u64,
        timeout_start: impl Fn(&str, u64) -> u64,
    ) -> Vec<FirstReply> {
        let mut restarts = Vec::new();
        for (topic, queue) in &self.0 {
            for tick_at in [now, now.saturating_add(TICK_DELAY_MS)] {
                for (_, timeout, oldest) in queue.heads().filter(|(due, ..)| *due <= tick_at) {
                    // The oldest commands may time out while later ones still wait for their turn.
                    let waits = |sent_at| timeout_start(topic, sent_at).saturating_add(timeout) > tick_at;
                    let waits_from = bisect(oldest.sent_at..now, waits);
                    let Some(sent_at) = queue.next_sent_at(timeout, waits_from) else { continue };

                    let replied_at = timeout_start(topic, sent_at);
                    if replied_at > queue.timeout_start(sent_at) {
                        restarts.push(FirstReply { topic: topic.clone(), sent_at, replied_at });
                    }
                }
            }
        }
        restarts.dedup();
        restarts
    }
}

/// The first time from which a condition holds, or the end of the range.
fn bisect(mut times: Range<u64>, holds: impl Fn(u64) -> bool) -> u64 {
    while !times.is_empty() {
        let middle = times.start.midpoint(times.end);
        if holds(middle) {
            times.end = middle;
        } else {
            times.start = middle + 1;
        }
    }
    times.end
}
