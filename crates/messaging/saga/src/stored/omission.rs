//! Leaves attempts out of a history that would grow for as long as a service is broken.
//!
//! Marks count the events in their place. So the other attempts keep their numbers, and the other strings
//! their [places](crate::TextPlace), which an erasure may have read before.

use super::{Entry, EventKind, Mark, StoredSaga, Task, put_event, put_mark};

impl<'a> StoredSaga<'a> {
    /// The entries, each with the number of events up to it, including the omitted ones.
    pub(crate) fn numbered_entries(self) -> impl Iterator<Item = (usize, Entry<'a>)> {
        self.entries().scan(0_usize, |number, entry| {
            *number = number.saturating_add(match entry {
                Entry::Event(_) => 1,
                Entry::Mark(_, Mark::OmittedAttempts(count) | Mark::OmittedEvents(count)) => count as usize,
                Entry::Mark(..) => 0,
            });
            Some((*number, entry))
        })
    }

    /// Number of omitted attempts of all commands.
    pub(crate) fn omitted_attempts(self) -> u64 {
        let counts = self.entries().map(|entry| match entry {
            Entry::Mark(_, Mark::OmittedAttempts(count)) => count,
            _ => 0,
        });
        counts.fold(0, u64::saturating_add)
    }

    /// The number of each attempt of a command that is not omitted, and when it was sent, in ms.
    fn attempts(self, task: Task) -> impl Iterator<Item = (u64, u64)> {
        let mut number = 0_u64;
        self.entries().filter_map(move |entry| match entry {
            Entry::Event(event) if event.task == task && event.kind == EventKind::Sent => {
                number = number.saturating_add(1);
                Some((number, event.at))
            }
            Entry::Mark(own, Mark::OmittedAttempts(count)) if own == task => {
                number = number.saturating_add(count);
                None
            }
            _ => None,
        })
    }

    /// When an attempt was sent, in ms. `None` if it was not, or is omitted.
    pub(crate) fn sent_at(self, task: Task, attempt: u32) -> Option<u64> {
        self.attempts(task).find(|(number, _)| *number == u64::from(attempt)).map(|(_, at)| at)
    }

    /// Returns the bytes without one attempt of a command: the one after the first `kept` of those that it
    /// still has.
    pub(crate) fn omit_attempt(self, task: Task, kept: usize) -> Vec<u8> {
        let attempt = self.attempts(task).nth(kept).map_or(0, |(number, _)| number);
        let mut bytes = self.head().to_vec();
        let mut previous = self.header().started;
        let mut sent = 0;
        // The marks since the last event that stays.
        let mut marks = Vec::new();

        for entry in self.entries() {
            let event = match entry {
                Entry::Event(event) => event,
                _ if entry == Entry::Mark(task, Mark::Answered(attempt)) => continue,
                Entry::Mark(own, mark) => {
                    merge(&mut marks, own, mark);
                    continue;
                }
            };

            sent += usize::from(event.task == task && event.kind == EventKind::Sent);
            let is_of_attempt = event.task == task && sent == kept + 1;
            match event.kind {
                EventKind::Sent if is_of_attempt => merge(&mut marks, task, Mark::OmittedAttempts(1)),
                EventKind::Failed | EventKind::TimedOut | EventKind::Held | EventKind::Withheld
                    if is_of_attempt =>
                {
                    merge(&mut marks, task, Mark::OmittedEvents(1));
                }
                _ => {
                    put_marks(&mut bytes, &mut marks);
                    put_event(&mut bytes, previous, &event);
                    previous = event.at;
                }
            }
        }
        put_marks(&mut bytes, &mut marks);
        bytes
    }
}

/// Adds a mark to those between two events. Amounts of the same kind become one.
fn merge(marks: &mut Vec<(Task, Mark)>, task: Task, new: Mark) {
    for (_, mark) in marks.iter_mut().filter(|(own, _)| *own == task) {
        if let (Mark::Waited(sum), Mark::Waited(more))
        | (Mark::Unsent(sum), Mark::Unsent(more))
        | (Mark::OmittedAttempts(sum), Mark::OmittedAttempts(more))
        | (Mark::OmittedEvents(sum), Mark::OmittedEvents(more)) = (mark, new)
        {
            *sum = sum.saturating_add(more);
            return;
        }
    }
    marks.push((task, new));
}

fn put_marks(bytes: &mut Vec<u8>, marks: &mut Vec<(Task, Mark)>) {
    for (task, mark) in marks.drain(..) {
        put_mark(bytes, task, mark);
    }
}
