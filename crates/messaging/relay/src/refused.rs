//! Events that the target rejects. Each holds back the later events of its aggregate.

use std::{
    collections::{HashMap, HashSet},
    time::Duration,
};

use metrics::gauge;
use tokio::time::Instant;

use crate::{Event, errors::BlockedEvent, source::Source, throttle::Throttle};

/// Longest delay before a rejected event is tried again. The first one is a second, and it doubles.
const MAX_BACKOFF: Duration = Duration::from_secs(300);
/// How often the list is read, to find events that someone has taken off it.
const READ_LIST_EVERY: Duration = Duration::from_secs(1);

/// The rejected events, by their aggregates.
#[derive(Default)]
pub(crate) struct Refused {
    by_aggregate: HashMap<String, Refusal>,
    /// Rejections and their ends that are not in the list yet.
    added: Vec<BlockedEvent>,
    removed: Vec<String>,
    /// Further rejections of listed events.
    repeated: Vec<BlockedEvent>,
    /// Whether the list exists in the database.
    has_list: bool,
    list_read_at: Option<Instant>,
    warnings: Throttle,
}

struct Refusal {
    /// Id of the row.
    row: String,
    attempts: i64,
    retry_at: Instant,
    /// Whether the event is in the list that people can see and change.
    is_listed: bool,
}

impl Refused {
    /// Takes over the events that an earlier relay has listed. All of them are tried again now.
    pub(crate) async fn adopt_listed(&mut self, source: &mut Source) {
        let mut created = source.create_errors().await;
        if created.is_err() {
            created = source.create_errors().await;
        }
        let listed = match created {
            Ok(()) => source.read_errors().await,
            Err(error) => Err(error),
        };
        self.has_list = listed.is_ok();
        let listed = listed.unwrap_or_else(|error| {
            self.warn_unlisted(&error);
            Vec::new()
        });
        for event in listed {
            let refusal = Refusal {
                row: event.id,
                attempts: event.attempts,
                retry_at: Instant::now(),
                is_listed: true,
            };
            self.by_aggregate.entry(event.aggregate).or_insert(refusal);
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.by_aggregate.len()
    }

    /// The aggregates whose event is not tried again now.
    pub(crate) fn waiting_aggregates(&self) -> HashSet<String> {
        let now = Instant::now();
        let waiting = self.by_aggregate.iter().filter(|(_, refusal)| refusal.retry_at > now);
        waiting.map(|(aggregate, _)| aggregate.clone()).collect()
    }

    /// The rows that are tried again now.
    pub(crate) fn due_rows(&self) -> HashSet<String> {
        let now = Instant::now();
        let due = self.by_aggregate.values().filter(|refusal| refusal.retry_at <= now);
        due.map(|refusal| refusal.row.clone()).collect()
    }

    /// Holds back the events of an aggregate until its first one is accepted or skipped.
    pub(crate) fn refuse(&mut self, event: Event, reason: String) {
        let earlier = self.by_aggregate.get(&event.aggregate).filter(|earlier| earlier.row == event.row.id);
        let attempts = earlier.map_or(0, |earlier| earlier.attempts) + 1;
        let is_listed = earlier.is_some_and(|earlier| earlier.is_listed);
        // The aggregate can be a user id, which an erasure could not remove from these messages.
        tracing::warn!(event = event.row.id, reason, attempts, "an event is rejected");
        let backoff = Duration::from_secs(1 << (attempts - 1).min(16)).min(MAX_BACKOFF);
        let refusal = Refusal {
            row: event.row.id.clone(),
            attempts,
            retry_at: Instant::now() + backoff,
            is_listed: self.has_list,
        };
        self.by_aggregate.insert(event.aggregate.clone(), refusal);
        let failed_at = jiff::Timestamp::now().to_string();
        let changes = if is_listed { &mut self.repeated } else { &mut self.added };
        changes.push(BlockedEvent {
            id: event.row.id,
            aggregate: event.aggregate,
            reason,
            attempts,
            failed_at,
        });
    }

    /// Releases the later events of an aggregate, if it was this event that held them back.
    pub(crate) fn accept(&mut self, event: &Event) {
        if self.by_aggregate.get(&event.aggregate).is_some_and(|refusal| refusal.row == event.row.id) {
            self.by_aggregate.remove(&event.aggregate);
            self.removed.push(event.row.id.clone());
        }
    }

    /// Forgets events whose rows are gone.
    pub(crate) fn forget(&mut self, rows: HashSet<String>) {
        if !rows.is_empty() {
            self.by_aggregate.retain(|_, refusal| !rows.contains(&refusal.row));
            self.removed.extend(rows);
        }
    }

    /// Writes the changes to the list. The relay also works without it.
    pub(crate) async fn write_list(&mut self, source: &mut Source) {
        gauge!("dibs_relay_blocked").set(self.by_aggregate.len() as f64);
        self.write_repeated(source).await;

        let added = std::mem::take(&mut self.added);
        let removed = std::mem::take(&mut self.removed);
        if !self.has_list || (added.is_empty() && removed.is_empty()) {
            return;
        }
        if let Err(error) = source.change_errors(&added, &removed).await {
            self.warn_unlisted(&error);
            for event in added {
                if let Some(refusal) = self.by_aggregate.get_mut(&event.aggregate) {
                    refusal.is_listed = false;
                }
            }
        }
    }

    fn warn_unlisted(&mut self, error: &dibs_sql::SqlError) {
        if self.warnings.admit(error, std::time::Instant::now()) {
            tracing::warn!(%error, "rejected events cannot be listed");
        }
    }

    /// Never adds a row. Someone may have deleted it during the delivery, and that retry is still to come.
    async fn write_repeated(&mut self, source: &mut Source) {
        let repeated = std::mem::take(&mut self.repeated);
        if repeated.is_empty() {
            return;
        }
        if let Err(error) = source.update_errors(&repeated).await {
            self.warn_unlisted(&error);
        }
    }

    /// Releases aggregates whose event someone has taken off the list.
    pub(crate) async fn release_unlisted(&mut self, source: &mut Source) {
        let is_due = self.list_read_at.is_none_or(|at| at.elapsed() >= READ_LIST_EVERY);
        if !is_due || !self.by_aggregate.values().any(|refusal| refusal.is_listed) {
            return;
        }
        self.list_read_at = Some(Instant::now());
        if let Ok(listed) = source.read_errors().await {
            let listed: HashSet<String> = listed.into_iter().map(|event| event.id).collect();
            self.by_aggregate.retain(|_, refusal| !refusal.is_listed || listed.contains(&refusal.row));
        }
    }
}
