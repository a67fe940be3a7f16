//! Brokers, topics and partitions as the cluster describes them.

use kafka_protocol::messages::{
    BrokerId, metadata_response::MetadataResponseBroker, metadata_response::MetadataResponseTopic,
};

use crate::error::KafkaError;

/// A broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// Broker id.
    pub id: i32,
    /// Advertised host and port.
    pub address: String,
}

impl From<&MetadataResponseBroker> for Node {
    fn from(broker: &MetadataResponseBroker) -> Node {
        let is_ipv6 = broker.host.contains(':');
        let host = if is_ipv6 { format!("[{}]", &*broker.host) } else { broker.host.to_string() };
        Node { id: broker.node_id.0, address: format!("{host}:{}", broker.port) }
    }
}

/// Description of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicDescription {
    /// Topic name.
    pub name: String,
    /// Topic id. Absent if the brokers do not support topic ids.
    pub id: Option<uuid::Uuid>,
    /// Whether Kafka uses the topic itself, such as `__consumer_offsets`.
    pub internal: bool,
    /// Partitions, sorted by number.
    pub partitions: Vec<PartitionDescription>,
}

impl TopicDescription {
    /// Number of replicas that each partition has at least.
    pub fn replicas(&self) -> usize {
        self.partitions.iter().map(|partition| partition.replicas.len()).min().unwrap_or(0)
    }
}

/// Description of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionDescription {
    /// Partition number, from 0.
    pub index: i32,
    /// Broker that leads the partition. Absent while the partition has no leader.
    pub leader: Option<i32>,
    /// Leader epoch. It increases with each election. −1 if the broker does not report it.
    pub leader_epoch: i32,
    /// Brokers with a replica, the preferred leader first.
    pub replicas: Vec<i32>,
    /// Brokers whose replica is in sync.
    pub isr: Vec<i32>,
}

/// Converts a topic of a metadata response. The error contains the topic name.
pub(crate) fn topic_from_response(
    topic: &MetadataResponseTopic,
) -> Result<TopicDescription, (String, KafkaError)> {
    let name = topic.name.as_ref().map(|n| n.0.to_string()).unwrap_or_default();
    KafkaError::check(topic.error_code, None).map_err(|error| (name.clone(), error))?;
    let ids = |nodes: &[BrokerId]| nodes.iter().map(|n| n.0).collect();
    let mut partitions: Vec<PartitionDescription> = topic
        .partitions
        .iter()
        .map(|p| PartitionDescription {
            index: p.partition_index,
            leader: (p.leader_id.0 >= 0).then_some(p.leader_id.0),
            leader_epoch: p.leader_epoch,
            replicas: ids(&p.replica_nodes),
            isr: ids(&p.isr_nodes),
        })
        .collect();
    partitions.sort_by_key(|p| p.index);
    let id = (!topic.topic_id.is_nil()).then_some(topic.topic_id);
    Ok(TopicDescription { name, id, internal: topic.is_internal, partitions })
}
