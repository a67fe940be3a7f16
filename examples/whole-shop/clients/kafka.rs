//! A member of a consumer group, with the headers that Spring Kafka uses for replies and dead letters.

use std::{collections::BTreeMap, ops::ControlFlow, time::SystemTime};

use anyhow::{Context, bail};
use dibs_client::{
    ClientConfig, Cluster, Fetcher, FetcherConfig, GroupMember, MemberConfig, NewTopic, OffsetSpec,
    Properties, TopicPartition,
    batch::{BatchBuilder, Header},
};
use serde::de::{DeserializeOwned, Error};
use serde_json::Value;

use super::RUNTIME;

/// A record of a topic.
pub(crate) struct Message {
    partition: TopicPartition,
    pub(crate) offset: i64,
    key: Option<Vec<u8>>,
    value: Vec<u8>,
    headers: BTreeMap<String, Vec<u8>>,
}

impl Message {
    /// The text of a header. Empty if there is none.
    pub(crate) fn header(&self, name: &str) -> &str {
        self.headers.get(name).and_then(|value| str::from_utf8(value).ok()).unwrap_or_default()
    }

    /// The id of an event. Without one, it is malformed.
    pub(crate) fn event_id(&self) -> serde_json::Result<&str> {
        Some(self.header("id")).filter(|id| !id.is_empty()).ok_or_else(|| Error::missing_field("id"))
    }

    pub(crate) fn json<T: DeserializeOwned>(&self) -> serde_json::Result<T> {
        serde_json::from_slice(&self.value)
    }
}

pub(crate) struct Consumer {
    cluster: Cluster,
    member: GroupMember,
    fetcher: Fetcher,
}

impl Consumer {
    /// Joins a group, and continues at its committed offsets. Creates the topic if it is missing.
    pub(crate) fn join(broker: &str, group: &str, topic: &str) -> anyhow::Result<Consumer> {
        RUNTIME.block_on(async {
            let cluster =
                Cluster::connect(ClientConfig::new(Some(broker), &mut Properties::default())?).await?;
            cluster.ensure_topic(&NewTopic { name: topic.into(), ..NewTopic::default() }).await?;
            let mut member = GroupMember::new(cluster.clone(), MemberConfig::of_node(group));
            let partitions = member.join(&[topic.to_owned()]).await?;
            let committed = cluster.committed(group, Some(&partitions)).await?;

            let config = FetcherConfig::new(&mut Properties::default(), None)?;
            let mut fetcher = Fetcher::new(cluster.with_own_connections(), config);
            fetcher.assign(partitions.into_iter().map(|partition| {
                let start = committed.get(&partition).map(|commit| commit.offset).ok_or(OffsetSpec::Earliest);
                (partition, start)
            }));
            Ok(Consumer { cluster, member, fetcher })
        })
    }

    /// Waits for the next messages of one partition. Fails if the consumer must join its group again.
    pub(crate) fn poll(&mut self) -> anyhow::Result<Vec<Message>> {
        let fetched = RUNTIME.block_on(async {
            tokio::select! {
                fetched = self.fetcher.next() => Ok(fetched?),
                _ = self.member.rebalance() => bail!("the group rebalances"),
            }
        })?;

        let mut messages = Vec::new();
        fetched.for_each(|_, record| {
            let headers = record.headers.iter();
            messages.push(Message {
                partition: fetched.partition.clone(),
                offset: record.offset.cast_signed(),
                key: record.key.map(Vec::from),
                value: record.value.unwrap_or_default().into(),
                headers: headers
                    .map(|header| (header.name.into(), header.value.unwrap_or_default().into()))
                    .collect(),
            });
            ControlFlow::Continue(())
        })?;
        Ok(messages)
    }

    /// Tells the group that this message, and all before it, are handled.
    pub(crate) fn commit(&self, message: &Message) -> anyhow::Result<()> {
        let offsets = BTreeMap::from([(message.partition.clone(), message.offset + 1)]);
        Ok(RUNTIME.block_on(self.member.commit(&offsets))?)
    }

    /// Replies to the command of a saga, as Spring's `@SendTo` does.
    pub(crate) fn reply(&self, command: &Message, reply: &Value) -> anyhow::Result<()> {
        let partition =
            command.headers.get("kafka_replyPartition").context("a command names its partition")?;
        let partition = i32::from_be_bytes(partition[..].try_into()?);
        let target = TopicPartition::new(command.header("kafka_replyTopic"), partition);

        let correlation = ("kafka_correlationId", command.header("kafka_correlationId").as_bytes());
        self.send(&target, None, reply.to_string().as_bytes(), [correlation].into_iter())
    }

    /// Copies a message to its dead-letter topic, as Spring's `DeadLetterPublishingRecoverer` does.
    pub(crate) fn dead_letter(&self, message: &Message, cause: &str) -> anyhow::Result<()> {
        let TopicPartition { topic, partition } = &message.partition;
        let target =
            TopicPartition::new(&RUNTIME.block_on(self.cluster.dead_letter_topic(topic))?.name, *partition);

        let (partition, offset) = (partition.to_be_bytes(), message.offset.to_be_bytes());
        let failure = [
            ("kafka_dlt-original-topic", topic.as_bytes()),
            ("kafka_dlt-original-partition", &partition),
            ("kafka_dlt-original-offset", &offset),
            ("kafka_dlt-exception-fqcn", b"shop.MalformedMessage"),
            ("kafka_dlt-exception-message", cause.as_bytes()),
        ];
        let original = message.headers.iter().map(|(name, value)| (name.as_str(), value.as_slice()));
        self.send(&target, message.key.as_deref(), &message.value, original.chain(failure))
    }

    fn send<'h>(
        &self,
        target: &TopicPartition,
        key: Option<&[u8]>,
        value: &[u8],
        headers: impl Iterator<Item = (&'h str, &'h [u8])>,
    ) -> anyhow::Result<()> {
        let headers = Vec::from_iter(headers.map(|(name, value)| Header { name, value: Some(value) }));
        let mut batch = BatchBuilder::new();
        batch.push_with(key, Some(value), &headers);

        let now_ms = SystemTime::UNIX_EPOCH.elapsed()?.as_millis().try_into()?;
        RUNTIME.block_on(self.cluster.write_batch(target, batch.finish(now_ms).into()))?;
        Ok(())
    }
}
