//! Decides which events start which sagas.

use std::{collections::BTreeMap, ops::ControlFlow, sync::Arc, time::Duration};

use dibs_client::{
    ClientError, FetchedBatches, TopicPartition,
    batch::{BatchBuilder, Failure, Record},
};
use dibs_health::Task;
use serde_json::Value;

use super::{coupons::ReadCoupons, issued_starts::IssuedStarts, node::Node};
use crate::{
    Coupon, CouponState, Definition, LogRecord, MAX_INPUT, StartEvent, check_id, definition::ISSUED,
    reply::has_mark, stored::StoredSaga,
};

/// Size at which a batch of dead letters is full.
const BATCH_BYTES: usize = 256 * 1024;
/// Delay before the coupons are read again.
const RETRY: Duration = Duration::from_millis(500);

/// Causes of dead-lettered events that only an operator can turn into sagas.
const REPLACED_COUPON: &str = "dibs.ReplacedCoupon";
const FOREIGN_COUPON: &str = "dibs.ForeignCoupon";
const REUSED_EVENT_ID: &str = "dibs.ReusedEventId";

/// Takes the id of an event.
pub type IsEarlierEvent = Arc<dyn Fn(&str) -> bool + Send + Sync>;

/// Whether a replay would dead-letter an event with this cause again. Its message says what to do instead.
pub fn is_start_failure(cause: &str) -> bool {
    [REPLACED_COUPON, FOREIGN_COUPON, REUSED_EVENT_ID].contains(&cause)
}

pub(crate) struct StartRules {
    pub(crate) definitions: Vec<Definition>,
    pub(crate) read_coupons: ReadCoupons,
    pub(crate) event_topics: Vec<String>,
    pub(crate) is_earlier_event: IsEarlierEvent,
    pub(crate) issued_starts: IssuedStarts,
}

/// What some events lead to.
#[derive(Default)]
pub(crate) struct Starts {
    /// Each with the offset of its event.
    pub(crate) records: Vec<(u64, LogRecord)>,
    /// The events that should start a saga, and cannot.
    pub(crate) dead_letters: Vec<BatchBuilder>,
}

impl StartRules {
    pub(crate) async fn apply(
        &self,
        node: &Node,
        fetched: &FetchedBatches,
        task: &Task,
    ) -> Result<Starts, ClientError> {
        let coupons = self.read_issued_coupons(fetched, task).await?;
        self.issued_starts.forget_applied(node);
        let mut starts = Starts::default();
        fetched.for_each(|_, event| {
            self.apply_event(node, &fetched.partition, event, coupons.get(&event.offset), &mut starts);
            ControlFlow::Continue(())
        })?;
        Ok(starts)
    }

    /// Adds to `starts` a start record for each saga whose definition selects `event`, or a dead-lettered
    /// record if a saga cannot start. `coupon` has the coupon and its present state, if the event says that
    /// one was issued.
    fn apply_event(
        &self,
        node: &Node,
        partition: &TopicPartition,
        event: &Record<'_>,
        coupon: Option<&(Coupon, CouponState)>,
        starts: &mut Starts,
    ) {
        if event_id(event).is_some_and(&*self.is_earlier_event) {
            return;
        }

        // An event is dead-lettered once, however many sagas fail to start.
        let mut failure = None;
        for (name, start) in self.subscribers(partition, event) {
            let value = event.value.filter(|value| value.len() <= MAX_INPUT);
            let Some(json) = value.and_then(|value| serde_json::from_slice(value).ok()) else {
                let message = format!("no saga can start: the value is no JSON of at most {MAX_INPUT} bytes");
                failure = Some(("dibs.MalformedEvent", message));
                break;
            };
            if !is_selected(start, event, &json) {
                continue;
            }

            let id = saga_id(name, partition, event);
            if let Some((win, _)) = coupon
                && !self.issued_starts.admit(node, &id, win)
            {
                continue;
            }

            match coupon.map(|(_, state)| state) {
                Some(CouponState::Foreign) if self.is_from_intruder(partition, event) => {
                    let message = format!(
                        "this log has no such win, so the saga {name} did not start. Another installation, such as \
                         staging, publishes to this topic. Give it a topic of its own, and drop this record"
                    );
                    failure = Some((FOREIGN_COUPON, message));
                }
                // The saga of a lost win stops before its first command, where an operator sees it. That of a
                // withdrawing one waits there.
                None
                | Some(
                    CouponState::NotCancelled
                    | CouponState::Foreign
                    | CouponState::Lost
                    | CouponState::Withdrawing,
                ) => starts.records.push((event.offset, start_record(name, &id, event))),
                // The coupon was replaced, and this saga does not start for replacements. So neither the old
                // nor the new coupon would start it, and the customer would keep the new one without paying.
                // An operator must decide.
                Some(CouponState::ReplacedBy(rank))
                    if start.replacements == Some(false) && !node.has_saga(&id) =>
                {
                    let message = format!(
                        "rank {rank} has replaced this coupon, so the saga {name} did not start. \
                         Unless it ran earlier, start it with `dibs saga start`. Then drop this record"
                    );
                    failure = Some((REPLACED_COUPON, message));
                }
                Some(CouponState::Cancelled { .. } | CouponState::Expired | CouponState::ReplacedBy(_)) => {}
            }
        }

        if let Some((class, message)) = failure {
            starts.add_dead_letter(partition, event, class, &message);
        }
    }

    /// Whether a Dibs has published the event of a foreign coupon among the events of this installation. A
    /// saga may well read the topic of another one on purpose.
    fn is_from_intruder(&self, partition: &TopicPartition, event: &Record<'_>) -> bool {
        let is_from_dibs = header(event, "ce_source").is_some_and(|source| source.starts_with("dibs/"));
        is_from_dibs && self.event_topics.iter().any(|topic| **topic == *partition.topic)
    }

    /// Name and start of the sagas that read an event's topic and type.
    fn subscribers(
        &self,
        partition: &TopicPartition,
        event: &Record<'_>,
    ) -> impl Iterator<Item = (&str, &StartEvent)> {
        let starts = self.definitions.iter().filter_map(|saga| Some((&*saga.name, saga.start.as_ref()?)));
        starts.filter(move |(_, start)| *start.topic == *partition.topic && has_type(start, event))
    }

    /// Returns the coupons of all `issued` events with their states, by offset. Retries until it has them.
    async fn read_issued_coupons(
        &self,
        fetched: &FetchedBatches,
        task: &Task,
    ) -> Result<BTreeMap<u64, (Coupon, CouponState)>, ClientError> {
        let mut coupons = BTreeMap::new();
        fetched.for_each(|_, event| {
            if header(event, "ce_type") == Some(ISSUED)
                && let Ok(coupon) = serde_json::from_slice::<Coupon>(event.value.unwrap_or_default())
            {
                coupons.insert(event.offset, coupon);
            }
            ControlFlow::Continue(())
        })?;
        if coupons.is_empty() {
            return Ok(BTreeMap::new());
        }

        loop {
            match (self.read_coupons)(coupons.values().cloned().collect()).await {
                Ok(states) => {
                    let with_states = coupons.into_iter().zip(states);
                    return Ok(with_states.map(|((offset, win), state)| (offset, (win, state))).collect());
                }
                Err(error) => task.fail(error),
            }
            tokio::time::sleep(RETRY).await;
        }
    }
}

impl Starts {
    fn add_dead_letter(&mut self, source: &TopicPartition, event: &Record<'_>, class: &str, message: &str) {
        if self.dead_letters.last().is_none_or(|batch| batch.size() >= BATCH_BYTES) {
            self.dead_letters.push(BatchBuilder::new());
        }
        let failure = Failure {
            topic: &source.topic,
            partition: source.partition,
            timestamp_type: None,
            class,
            message,
        };
        self.dead_letters.last_mut().expect("was added above").push_dead_letter(event, &failure);
    }
}

/// Dead-letters the events whose saga has another input, because an earlier event had the same id. `started`
/// has the offset and the saga's id of each start.
///
/// Call it once the node has applied these starts. Only the log knows which of two events came first.
pub(crate) fn find_reused_ids(
    node: &Node,
    fetched: &FetchedBatches,
    started: &[(u64, String)],
) -> Result<Vec<BatchBuilder>, ClientError> {
    let mut found = Starts::default();
    let mut started = started.iter().peekable();
    fetched.for_each(|_, event| {
        let mut reused = None;
        while let Some((_, id)) = started.next_if(|(offset, _)| *offset == event.offset) {
            reused = reused.or(has_other_input(node, id, event.value.unwrap_or_default()).then_some(id));
        }

        if let Some(id) = reused {
            let message = format!(
                "an earlier event with the same id and another value has started the saga {id}. Start this one with \
                 `dibs saga start` and another key. Then drop this record, and give your events unique ids"
            );
            found.add_dead_letter(&fetched.partition, event, REUSED_EVENT_ID, &message);
        }
        ControlFlow::Continue(())
    })?;
    Ok(found.dead_letters)
}

fn has_other_input(node: &Node, id: &str, value: &[u8]) -> bool {
    let replica = node.partitions[node.partition_of(id)].read();
    let Some(row) = replica.machine.table.find(id) else { return false };
    let saga = StoredSaga(replica.machine.table.get(row));
    let input = replica.machine.input_of(saga);

    // A sender that repeats an event may format its JSON in another way.
    let parse = |json| serde_json::from_slice::<Value>(json).ok();
    input != value.trim_ascii() && parse(&input) != parse(value) && !is_same_win(&input, value)
}

/// The event of a win that is recovered after a restore keeps its id, and has another offset.
fn is_same_win(input: &[u8], event: &[u8]) -> bool {
    let parse = |json| serde_json::from_slice::<Coupon>(json).ok().filter(|win| win.claimed_at.is_i64());
    parse(input).is_some_and(|win| Some(win) == parse(event))
}

/// Whether a start includes the type of an event.
pub(super) fn has_type(start: &StartEvent, event: &Record<'_>) -> bool {
    start.event_type.is_none() || start.event_type.as_deref() == header(event, "ce_type")
}

/// Whether a start includes the campaign of an event, and the origin of its coupon.
fn is_selected(start: &StartEvent, event: &Record<'_>, json: &Value) -> bool {
    let counts = match (&json["grant_reason"], &json["replaces_rank"]) {
        (Value::Null, Value::Null) => None,
        (_, Value::Null) => start.grants,
        _ => start.replacements,
    };
    counts != Some(false) && start.campaigns.iter().all(|mark| has_mark(event, json, mark))
}

/// It is the same if the sender repeats the event.
fn event_id<'a>(event: &Record<'a>) -> Option<&'a str> {
    header(event, "ce_id").or_else(|| header(event, "id"))
}

fn saga_id(name: &str, partition: &TopicPartition, event: &Record<'_>) -> String {
    let id = event_id(event).map(|id| format!("{name}:{id}")).filter(|id| check_id(id).is_ok());
    id.unwrap_or_else(|| format!("{name}:{partition}-{}", event.offset))
}

fn start_record(name: &str, id: &str, event: &Record<'_>) -> LogRecord {
    let mut start = LogRecord::start(name, id, event.value.unwrap_or_default().to_vec());
    if dibs_trace::is_on() {
        for name in [dibs_trace::HEADER, dibs_trace::STATE_HEADER] {
            start.headers.extend(header(event, name).map(|value| (name, value.into())));
        }
    }
    start
}

fn header<'a>(record: &Record<'a>, name: &str) -> Option<&'a str> {
    let found = record.headers.iter().find(|header| header.name == name)?;
    std::str::from_utf8(found.value?).ok()
}
