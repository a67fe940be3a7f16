//! A complete broker over a disk with write errors. Readers must see each transaction as a whole or not at
//! all, and all acknowledged records.

use std::{collections::BTreeMap, sync::Arc};

use dibs_log::{
    Aborted, AppendError, Call, Marker, MemoryStorage, ProducerError, Store, StoreConfig,
    batch::{Batch, BatchBuilder, Batches},
};
use kafka_protocol::ResponseError;

use super::TransactionCoordinator;
use crate::{
    BrokerConfig,
    server::Broker,
    topics::Partition,
    txn::{EPOCH_BUMP, End, Producer},
};

const ID: &str = "pay";
const PARTITIONS: i32 = 2;

/// The outcome of a transaction, as its producer knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Committed,
    Aborted,
    Unknown,
}

struct Client {
    transactions: Arc<TransactionCoordinator>,
    partitions: Vec<Partition>,
    epoch_per_transaction: bool,
    producer: Producer,
    sequences: [i32; PARTITIONS as usize],
}

impl Client {
    /// Retries until it succeeds. Disk errors are temporary here.
    async fn init(&mut self) {
        loop {
            let mut new_id = || self.transactions.new_producer_id();
            let init = self
                .transactions
                .with(ID, |shard, now, fx| shard.init(now, ID, 60_000, None, &mut new_id, fx));
            if let Ok(Ok(producer)) = init.await {
                (self.producer, self.sequences) = (producer, [0; PARTITIONS as usize]);
                return;
            }
            tokio::task::yield_now().await;
        }
    }

    /// Appends a value as the Produce handler does. Returns whether it is durable.
    async fn produce(&mut self, p: usize, value: u64) -> bool {
        let (partition, producer) = (self.partitions[p].clone(), self.producer);
        let topic_partition = ("t".to_owned(), p as i32);
        let mut batch = BatchBuilder::new();
        batch.push(None, Some(&value.to_be_bytes()));
        batch.producer(producer.id, producer.epoch, self.sequences[p]);
        batch.transactional();
        let batch = batch.finish(crate::clock::wall_ms());
        if !self.epoch_per_transaction {
            let added = std::slice::from_ref(&topic_partition);
            if self.transactions.add_partitions(ID, producer, added, 0).await.is_err() {
                return false;
            }
        }
        let mut appended = partition.append(&batch);
        if let Err(AppendError::Producer(ProducerError::NotInTransaction { .. })) = appended {
            let version = self.epoch_per_transaction.then_some(EPOCH_BUMP);
            let append = || partition.append_verified(&batch);
            match self
                .transactions
                .append_in_transaction(ID, producer, &topic_partition, version, append)
                .await
            {
                Ok(done) => appended = done,
                Err(_) => return false,
            }
        }
        self.sequences[p] += 1;
        match appended {
            Ok(appended) => partition.durable(appended).await.is_ok(),
            Err(_) => false,
        }
    }

    async fn end(&mut self, commit: bool) -> Outcome {
        let mut new_id = || self.transactions.new_producer_id();
        let end = End { id: ID, producer: self.producer, commit, bumps: self.epoch_per_transaction };
        let ended = loop {
            let end = self.transactions.with(ID, |shard, now, fx| shard.end(now, end, &mut new_id, fx)).await;
            if end != Ok(Err(ResponseError::ConcurrentTransactions)) {
                break end;
            }
            tokio::task::yield_now().await;
        };
        match ended {
            Ok(Ok(next)) => {
                if next != self.producer {
                    (self.producer, self.sequences) = (next, [0; PARTITIONS as usize]);
                }
                if commit { Outcome::Committed } else { Outcome::Aborted }
            }
            Ok(Err(e)) => {
                assert_eq!(
                    e,
                    ResponseError::InvalidTxnState,
                    "only the end of an empty transaction is rejected"
                );
                Outcome::Aborted
            }
            Err(_) => {
                self.init().await;
                Outcome::Unknown
            }
        }
    }
}

/// The values that a reader of committed records sees.
fn read_committed(partition: &Partition) -> Vec<u64> {
    let end = partition.high_watermark();
    assert_eq!(partition.last_stable(), end, "a transaction never ends");
    let (mut at, mut values) = (0, Vec::new());
    let aborted = partition.aborted(0, end).unwrap();
    while at < end {
        let mut bytes = Vec::new();
        partition.read(at, end, 1 << 20, &mut bytes).unwrap();
        for batch in Batches::new(&bytes).map(Result::unwrap) {
            at = batch.header.next_offset();
            if Marker::of(&batch).is_none() && !aborted.iter().any(|a| contains_batch(a, &batch)) {
                let value = batch.records().unwrap().next().unwrap().unwrap().value.unwrap();
                values.push(u64::from_be_bytes(value.try_into().unwrap()));
            }
        }
    }
    values
}

fn contains_batch(aborted: &Aborted, batch: &Batch<'_>) -> bool {
    let at = batch.header.base_offset;
    aborted.producer_id == batch.header.producer_id
        && (aborted.first_offset..aborted.last_offset).contains(&at)
}

async fn run_seed(seed: u64) -> usize {
    let mut rng = fastrand::Rng::with_seed(seed);
    let storage = MemoryStorage::new(seed);
    let store = Arc::new(Store::open(Arc::new(storage.clone()), StoreConfig::default()).unwrap());
    store.create_topic("t", PARTITIONS as u32).unwrap();
    let settings = [("listeners", "PLAINTEXT://127.0.0.1:0"), ("transaction.state.log.num.partitions", "1")];
    let broker = Broker::start(store.clone(), BrokerConfig::new(settings).unwrap()).await.unwrap();
    let topics = broker.shared().topics.clone();
    let mut client = Client {
        transactions: broker.shared().transactions.clone(),
        partitions: (0..PARTITIONS).map(|p| topics.partition("t", p).unwrap()).collect(),
        epoch_per_transaction: seed.is_multiple_of(2),
        producer: Producer { id: -1, epoch: -1 },
        sequences: [0; PARTITIONS as usize],
    };
    client.init().await;
    let (mut outcomes, mut written) = (Vec::new(), BTreeMap::<(usize, usize), Vec<u64>>::new());
    for transaction in 0..25 {
        if rng.u8(..3) == 0 {
            storage.fail(Call::Write, rng.u64(1..12), rng.u64(1..3), 28);
        }
        let mut whole = true;
        for i in 0..rng.u64(1..5) {
            let (p, value) = (rng.usize(..PARTITIONS as usize), transaction as u64 * 100 + i);
            if !client.produce(p, value).await {
                whole = false;
                break;
            }
            written.entry((p, transaction)).or_default().push(value);
        }
        let commit = whole && rng.u8(..4) > 0;
        outcomes.push(client.end(commit).await);
        if !whole {
            // Some records may be lost or still pending. The client starts a new epoch, as Kafka's clients
            // do.
            client.init().await;
        }
    }
    storage.heal();
    client.init().await;
    for (p, partition) in client.partitions.iter().enumerate() {
        let found = read_committed(partition);
        for (transaction, outcome) in outcomes.iter_mut().enumerate() {
            let expected = written.get(&(p, transaction)).cloned().unwrap_or_default();
            let is_in = |value: &&u64| (**value / 100) as usize == transaction;
            let visible: Vec<u64> = found.iter().filter(is_in).copied().collect();
            if *outcome == Outcome::Unknown && !(expected.is_empty() && visible.is_empty()) {
                *outcome = if visible.is_empty() { Outcome::Aborted } else { Outcome::Committed };
            }
            match outcome {
                Outcome::Aborted => assert!(visible.is_empty(), "{transaction} was aborted: {visible:?}"),
                _ => assert_eq!(visible, expected, "{transaction} in partition {p}"),
            }
        }
    }
    broker.stop().await;
    outcomes.iter().filter(|outcome| **outcome == Outcome::Committed).count()
}

#[tokio::test(flavor = "multi_thread")]
async fn write_errors_never_tear_a_transaction() {
    let mut committed = 0;
    for seed in dibs_cases::seeds(20) {
        let run = tokio::spawn(run_seed(seed));
        committed += run.await.unwrap_or_else(|e| panic!("SEED={seed} repeats this run: {e}"));
    }
    assert!(committed > 0, "nothing was committed");
}
