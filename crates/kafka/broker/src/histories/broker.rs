//! The broker without sockets and threads: requests go straight to its handlers.

use std::{
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
};

use bytes::BytesMut;
use dibs_log::{PartitionLog, Store};
use kafka_protocol::{
    messages::{FetchRequest, RequestHeader, TopicName, fetch_request::*, fetch_response::PartitionData},
    protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes},
};
use tokio::task::JoinHandle;

use crate::{BrokerConfig, api, client::Client, clock, security::sasl::Auth, shared::Shared, topics::Topics};

pub(super) const TOPIC: &str = "t";
pub(super) const PARTITIONS: usize = 2;

pub(super) fn text(s: &str) -> StrBytes {
    StrBytes::from_string(s.to_owned())
}

pub(super) fn topic_name(s: &str) -> TopicName {
    TopicName(text(s))
}

/// One run of the broker, from its start to its end or crash.
pub(super) struct TestBroker {
    pub(super) shared: Arc<Shared>,
    pub(super) store: Arc<Store>,
    client: Arc<Client>,
}

impl TestBroker {
    pub(super) fn start(store: Store) -> TestBroker {
        let store = Arc::new(store);
        let settings =
            [("listeners", "PLAINTEXT://127.0.0.1:0"), ("transaction.state.log.num.partitions", "1")];
        let config = BrokerConfig::new(settings).expect("the settings are valid");
        let topics = Arc::new(Topics::uncommitted(store.clone(), Vec::new()));
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 9092));
        let shared = Arc::new(Shared::open(&config, topics, vec![address]).expect("the files are intact"));
        let client = Arc::new(Client::new("/127.0.0.1".into(), 0, address, Auth::open(None)));
        TestBroker { shared, store, client }
    }

    /// Starts a request as if it had come over a connection. A task of its own waits for the response.
    pub(super) fn ask<R: Request, T: Send + 'static>(
        &self,
        request: &R,
        version: i16,
        read: impl FnOnce(R::Response) -> T + Send + 'static,
    ) -> JoinHandle<Option<T>> {
        let mut frame = BytesMut::new();
        let header = RequestHeader::default().with_request_api_key(R::KEY).with_request_api_version(version);
        header.encode(&mut frame, R::header_version(version)).expect("the header is valid");
        request.encode(&mut frame, version).expect("the request is valid");
        let answering = api::begin(&self.shared, &self.client, frame.freeze());
        tokio::spawn(async move {
            let mut bytes = answering.ok()?.future.await.ok()??.flat();
            // Skips the length and the correlation id, and from header version 1 on the empty tag section.
            let tags = usize::from(<R::Response as HeaderVersion>::header_version(version) >= 1);
            let _ = bytes.split_to(8 + tags);
            let response = <R::Response as Decodable>::decode(&mut bytes, version);
            Some(read(response.expect("the response is valid")))
        })
    }

    pub(super) async fn fetch(
        &self,
        partition: usize,
        from: u64,
        committed: bool,
        max_bytes: i32,
    ) -> Option<PartitionData> {
        let wanted = FetchPartition::default()
            .with_partition(partition as i32)
            .with_fetch_offset(from as i64)
            .with_partition_max_bytes(max_bytes);
        let wanted = FetchTopic::default().with_topic(topic_name(TOPIC)).with_partitions(vec![wanted]);
        let request = FetchRequest::default()
            .with_max_bytes(1 << 20)
            .with_isolation_level(i8::from(committed))
            .with_topics(vec![wanted]);
        let answer = self.ask(&request, 12, |mut r| r.responses.pop()?.partitions.pop());
        answer.await.ok().flatten().flatten()
    }

    /// The partitions of all topics, including the broker's own.
    pub(super) fn partitions(&self) -> Vec<Arc<PartitionLog>> {
        self.store.all_topics().iter().flat_map(|topic| topic.partitions().to_vec()).collect()
    }

    pub(super) fn commit_all(&self) {
        self.partitions().iter().for_each(|log| self.commit(log));
    }

    /// Commits a partition. After a failed commit it resets the log, as the committer threads do.
    pub(super) fn commit(&self, log: &PartitionLog) {
        if log.commit(clock::wall_ms()).is_err() {
            let _ = log.reset();
        }
    }

    pub(super) fn log(&self, partition: usize) -> Arc<PartitionLog> {
        let topic = self.store.topic(TOPIC).expect("the topic exists");
        topic.partition(partition as u32).expect("the partition exists").clone()
    }
}
