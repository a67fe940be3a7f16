//! Sends commands to the services, and gives up coupons.

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
};

use dibs_client::ClientError;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::{
    sync::mpsc,
    task::JoinSet,
    time::{Instant, sleep_until},
};

use super::{
    CancelCoupon, CancelError,
    node::Node,
    topic_queue::{Delivery, TopicQueue},
};
use crate::{Command, Coupon, LogRecord, SAGAS_TOPIC, Target};

/// Coupons that are given up at the same time.
const MAX_COUPONS: usize = 256;

/// The commands of some records.
pub(crate) struct Work {
    pub(crate) partition: usize,
    /// Offset after the last of the records.
    pub(crate) next: u64,
    pub(crate) commands: Vec<Command>,
}

struct Sender {
    node: Arc<Node>,
    cancel_coupon: CancelCoupon,
    topics: BTreeMap<String, TopicQueue>,
    /// At most one for each topic, so that no topic waits for another one.
    deliveries: JoinSet<Delivery>,
    /// Offset after the last record whose commands have arrived here, by partition.
    reached: BTreeMap<usize, u64>,
    coupons: JoinSet<()>,
}

/// Sends commands until the queue is closed.
pub(crate) async fn send_commands(
    node: Arc<Node>,
    cancel_coupon: CancelCoupon,
    mut queue: mpsc::Receiver<Work>,
) -> ClientError {
    let mut sender = Sender::new(node, cancel_coupon);
    loop {
        let retry_at = sender.topics.values().filter_map(TopicQueue::retry_at).min();
        tokio::select! {
            work = queue.recv(), if sender.has_capacity() => match work {
                Some(work) => sender.accept(work).await,
                None => return ClientError::Disconnected { address: SAGAS_TOPIC.to_owned() },
            },
            Some(delivered) = sender.deliveries.join_next() => match delivered {
                Ok(delivery) => sender.complete(delivery),
                Err(error) => return ClientError::Malformed(format!("sending commands failed: {error}")),
            },
            () = sleep_until(retry_at.unwrap_or_else(Instant::now)), if retry_at.is_some() => {}
        }

        // The commands of several records leave together.
        while sender.has_capacity()
            && let Ok(work) = queue.try_recv()
        {
            sender.accept(work).await;
        }

        sender.start_deliveries();
        sender.publish_positions();
    }
}

impl Sender {
    fn new(node: Arc<Node>, cancel_coupon: CancelCoupon) -> Sender {
        Sender {
            node,
            cancel_coupon,
            topics: BTreeMap::new(),
            deliveries: JoinSet::new(),
            reached: BTreeMap::new(),
            coupons: JoinSet::new(),
        }
    }

    fn has_capacity(&self) -> bool {
        self.topics.values().all(TopicQueue::has_capacity)
    }

    async fn accept(&mut self, work: Work) {
        self.reached.insert(work.partition, work.next);
        for command in work.commands {
            match &command.target {
                Target::Topic(topic) | Target::Outcome { topic, .. } => match self.topics.get_mut(topic) {
                    Some(queue) => queue.push(work.partition, command),
                    None => self
                        .topics
                        .entry(topic.clone())
                        .or_insert(TopicQueue::new(&self.node, topic))
                        .push(work.partition, command),
                },
                Target::Coupon => self.give_up_coupon(work.partition, command).await,
            }
        }
    }

    fn start_deliveries(&mut self) {
        let now = Instant::now();
        for (topic, queue) in &mut self.topics {
            if queue.is_due(now) {
                self.deliveries.spawn(queue.send(&self.node, topic));
            }
        }
    }

    fn complete(&mut self, delivery: Delivery) {
        if let Some(queue) = self.topics.get_mut(&delivery.topic) {
            queue.complete(delivery);
        }
    }

    /// Tells up to which offset all commands were sent. Another node goes on from there.
    fn publish_positions(&self) {
        let mut sent = self.reached.clone();
        for (partition, offset) in self.topics.values().flat_map(TopicQueue::first_unsent) {
            sent.entry(partition).and_modify(|next| *next = offset.min(*next));
        }
        for (partition, next) in sent {
            self.node.partitions[partition].sent.store(next, Ordering::Release);
        }
    }

    /// Cancels the coupon of a failed saga in a background task. The result is appended to the saga's
    /// partition as a reply, like that of a service.
    async fn give_up_coupon(&mut self, partition: usize, command: Command) {
        // Waits for room among the running cancellations, and removes those that have ended.
        while self.coupons.len() >= MAX_COUPONS {
            self.coupons.join_next().await;
        }
        while self.coupons.try_join_next().is_some() {}

        let node = self.node.clone();
        let cancel = self.cancel_coupon.clone();
        node.cancellations_begun.fetch_add(1, Ordering::AcqRel);
        self.coupons.spawn(async move {
            let reply = match coupon_of(&command.value) {
                Ok(Some(coupon)) => match cancel(coupon).await {
                    Ok(()) => json!({}),
                    Err(CancelError::Refused(reason)) => json!({ "refused": reason }),
                    Err(CancelError::Unavailable(reason)) => json!({ "error": reason }),
                },
                // The saga has no coupon, which counts as a success.
                Ok(None) => json!({ "coupon": null }),
                Err(reason) => json!({ "refused": reason }),
            };

            let record = LogRecord::reply(&command.correlation, reply.to_string().into_bytes());
            if let Err(error) = node.writer.append(partition, record).await {
                // The command times out and is repeated.
                tracing::warn!(saga = command.saga, %error, "the result of a cancelled coupon was not written");
            }
            node.cancellations_ended.fetch_add(1, Ordering::AcqRel);
        });
    }
}

/// The coupon in the input of a saga. `None` if the saga has started without one, so that there is nothing to
/// give up.
fn coupon_of(command: &[u8]) -> Result<Option<Coupon>, String> {
    #[derive(Deserialize)]
    struct Body {
        input: Value,
    }
    let Body { input } = serde_json::from_slice(command).map_err(|error| error.to_string())?;
    if input.get("campaign").is_none() && input.get("rank").is_none() {
        return Ok(None);
    }
    let coupon = serde_json::from_value(input);
    coupon
        .map(Some)
        .map_err(|error| format!("the input needs campaign, user and rank of the coupon: {error}"))
}

#[cfg(test)]
mod tests {
    use dibs_broker::{Broker, BrokerConfig};
    use dibs_client::{ClientConfig, Cluster};
    use dibs_log::{MemoryStorage, Store, StoreConfig};

    use super::*;
    use crate::{
        Direction, Machine, ReplyProtocol,
        runtime::{ReadCoupons, log_writer::log_writer, topics, win_watcher::WinWatcher},
    };

    #[tokio::test]
    async fn a_topic_that_hangs_delays_only_its_own_commands() {
        let store = Store::open(Arc::new(MemoryStorage::new(1)), StoreConfig::default()).unwrap();
        let broker =
            Broker::start_beside(Arc::new(store), BrokerConfig::in_process(), Vec::new()).await.unwrap();
        let connector = broker.in_process();
        let cluster = Cluster::connect(ClientConfig::in_process(move || connector.connect())).await.unwrap();
        let (writer, _writing) = log_writer(cluster.clone(), &topics::prepare(&cluster).await.unwrap());
        let read_coupons: ReadCoupons = Arc::new(|_| Box::pin(async { Ok(Vec::new()) }));
        let node = Arc::new(Node::new(
            cluster,
            writer,
            vec![Machine::default()],
            WinWatcher::new(read_coupons, Arc::new(|_| Vec::new())),
            &[],
            0,
            dibs_health::Health::default(),
        ));
        let mut sender = Sender::new(node.clone(), Arc::new(|_| Box::pin(async { Ok(()) })));
        let command = |topic: &str, offset| Command {
            target: Target::Topic(topic.to_owned()),
            saga: "fulfil:1".to_owned(),
            correlation: "fulfil:1/charge/execute/1".to_owned(),
            direction: Direction::Execute,
            protocol: ReplyProtocol::Spring,
            value: b"{}".to_vec(),
            offset,
            may_have_left: false,
        };
        sender.accept(Work { partition: 0, next: 5, commands: vec![command("hangs", 4)] }).await;
        // Nobody runs this delivery, so it never ends.
        drop(sender.topics.get_mut("hangs").unwrap().send(&node, "hangs"));
        let commands = vec![command("works", 6), command("hangs", 6)];
        sender.accept(Work { partition: 0, next: 7, commands }).await;
        sender.start_deliveries();
        let delivery = sender.deliveries.join_next().await.unwrap().unwrap();
        assert_eq!(delivery.topic, "works");
        sender.complete(delivery);
        assert!(sender.deliveries.is_empty());
        sender.publish_positions();
        assert_eq!(node.sent(0), 4);
        broker.stop().await;
    }

    #[test]
    fn an_input_has_a_complete_coupon_or_none() {
        let coupon = |input: &str| coupon_of(format!(r#"{{"key":"k","input":{input}}}"#).as_bytes());
        let expected =
            Coupon { campaign: "summer".into(), user: "kim".into(), rank: 7, claimed_at: Value::Null };
        assert_eq!(coupon(r#"{"campaign":"summer","user":"kim","rank":7,"code":"A"}"#), Ok(Some(expected)));
        for none in [r#"{"user":"kim"}"#, "{}", "[]", "7"] {
            assert_eq!(coupon(none), Ok(None), "{none}");
        }
        for incomplete in
            [r#"{"campaign":"summer","user":"kim"}"#, r#"{"campaign":"c","user":"u","rank":"7"}"#]
        {
            assert!(coupon(incomplete).unwrap_err().contains("rank"), "{incomplete}");
        }
    }
}
