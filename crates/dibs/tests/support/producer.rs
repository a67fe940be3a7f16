//! Writes records with exact bytes, partitions and timestamps.

use dibs_client::{
    ClientConfig, Cluster, ConfigChange, NewTopic, Properties, TopicPartition,
    batch::{BatchBuilder, Header},
};
use tokio::runtime::Runtime;

use super::server::wait_until;

#[derive(Clone, Default)]
pub(crate) struct Message {
    pub(crate) key: Option<Vec<u8>>,
    pub(crate) value: Option<Vec<u8>>,
    pub(crate) header: Option<(&'static str, Vec<u8>)>,
}

pub(crate) fn message(value: impl AsRef<[u8]>) -> Message {
    Message { value: Some(value.as_ref().into()), ..Message::default() }
}

pub(crate) struct Producer {
    pub(crate) cluster: Cluster,
    pub(crate) runtime: Runtime,
}

impl Producer {
    pub(crate) fn connect(address: &str) -> Producer {
        let runtime = Runtime::new().unwrap();
        let config = ClientConfig::new(Some(address), &mut Properties::default()).unwrap();
        Producer { cluster: runtime.block_on(Cluster::connect(config)).unwrap(), runtime }
    }

    pub(crate) fn create_topic(&self, name: &str, partitions: i32) {
        let topic = NewTopic { name: name.into(), partitions: Some(partitions), ..NewTopic::default() };
        self.runtime.block_on(self.cluster.ensure_topic(&topic)).unwrap();
    }

    pub(crate) fn delete_topic(&self, name: &str) {
        self.runtime.block_on(self.cluster.delete_topic(name)).unwrap();
    }

    pub(crate) fn has_topic(&self, name: &str) -> bool {
        self.runtime.block_on(self.cluster.find_topic(name)).unwrap().is_some()
    }

    /// Makes a topic reject every record, or accept them again.
    pub(crate) fn block_topic(&self, name: &str, is_blocked: bool) {
        wait_until(name, || self.has_topic(name).then_some(()));
        let limit =
            ConfigChange::Set("max.message.bytes".into(), if is_blocked { "1" } else { "1000000" }.into());
        self.runtime.block_on(self.cluster.alter_topic_configs(name, &[limit])).unwrap();
    }

    /// Sends the messages round-robin to all partitions, with rising timestamps.
    pub(crate) fn send(&self, topic: &str, messages: impl IntoIterator<Item = Message>) {
        let partitions = self.runtime.block_on(self.cluster.topic(topic, false)).unwrap().partitions.len();
        let timed = Vec::from_iter((dibs_flow::real_now().0..).zip(messages));
        for round in timed.chunks(1_000 * partitions) {
            for partition in 0..partitions.min(round.len()) {
                let mut batch = BatchBuilder::new();
                for (timestamp, Message { key, value, header }) in
                    round[partition..].iter().step_by(partitions)
                {
                    let header = header.as_ref().map(|(name, value)| Header { name, value: Some(value) });
                    batch.push_at_with(*timestamp, key.as_deref(), value.as_deref(), header.as_slice());
                }
                let target = TopicPartition::new(topic, partition as i32);
                self.runtime
                    .block_on(self.cluster.write_batch(&target, batch.finish_with(0).unwrap().into()))
                    .unwrap();
            }
        }
    }
}
