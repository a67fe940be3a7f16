//! Topics that must not lose a record: the settings that they need, their creation, and their check.

use crate::{ClientError, ClientFuture, Cluster, ConfigEntry, NewTopic, ResponseError, TopicDescription};

/// Name and value of a topic setting.
pub type TopicSetting = (&'static str, &'static str);

/// Replicas of each partition, if the cluster has as many brokers.
pub const REPLICAS: usize = 3;
/// Which time a record has: the one of the broker, or the one that the producer has set.
pub const TIMESTAMP_TYPE: &str = "message.timestamp.type";
/// Gives records the time of the broker.
pub const BROKER_TIME: TopicSetting = (TIMESTAMP_TYPE, "LogAppendTime");

/// Required only with at least [`REPLICAS`] brokers.
const MIN_IN_SYNC: &str = "min.insync.replicas";
const REQUIRED: [TopicSetting; 5] = [
    ("cleanup.policy", "delete"),
    (MIN_IN_SYNC, "2"),
    ("retention.bytes", "-1"),
    ("retention.ms", "-1"),
    ("unclean.leader.election.enable", "false"),
];
/// Settings that some services do not let their users set.
const SET_BY_SERVICES: [&str; 2] = [MIN_IN_SYNC, "unclean.leader.election.enable"];

/// A topic that must not lose a record.
#[derive(Clone, Copy, Debug)]
pub struct DurableTopic<'a> {
    /// Topic name.
    pub name: &'a str,
    /// What it needs beside the settings of all durable topics.
    pub settings: &'a [TopicSetting],
}

/// How a topic differs from what a [`DurableTopic`] needs.
#[derive(Debug, Default)]
pub struct TopicCheck {
    /// A line for each wrong setting, with the command that fixes it.
    pub wrong: Vec<String>,
    /// The required settings that the cluster does not reveal, as `name=value`.
    pub unknown: Vec<String>,
}

impl DurableTopic<'_> {
    /// Returns the topic, and creates it if it is missing. It does not check one that exists.
    ///
    /// # Errors
    /// If the cluster cannot be reached, or rejects the topic.
    pub fn ensure<'a>(&'a self, cluster: &'a Cluster, partitions: i32) -> ClientFuture<'a, TopicDescription> {
        Box::pin(async move {
            // An administrator may have created it for a user who cannot.
            if let Some(found) = cluster.find_topic(self.name).await? {
                return Ok(found);
            }

            let required = self.required(cluster.nodes().len());
            let mut topic = NewTopic {
                name: self.name.to_owned(),
                partitions: Some(partitions),
                configs: required.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
                ..NewTopic::default()
            };
            match cluster.ensure_replicated_topic(topic.clone()).await {
                Err(error) if rejects_settings(&error) => {
                    // Managed services set these themselves.
                    topic.configs.retain(|(name, _)| !SET_BY_SERVICES.contains(&name.as_str()));
                    cluster.ensure_replicated_topic(topic).await
                }
                created => created,
            }
        })
    }

    /// Checks the settings and the replicas of the topic, which `found` describes. Settings that this user
    /// may not read are unknown.
    ///
    /// # Errors
    /// If a retry may succeed.
    pub fn check<'a>(
        &'a self,
        cluster: &'a Cluster,
        found: &'a TopicDescription,
    ) -> ClientFuture<'a, TopicCheck> {
        Box::pin(async move {
            let settings = match cluster.topic_configs(self.name).await {
                Ok(settings) => settings,
                Err(error) if error.is_transient() => return Err(error),
                Err(error) => {
                    tracing::debug!(topic = self.name, %error, "the settings of the topic cannot be read");
                    Vec::new()
                }
            };
            // Brokers that are down do not count.
            Ok(self.compare(&settings, found.replicas(), cluster.nodes().len()))
        })
    }

    /// The settings that it needs in a cluster of this size.
    fn required(&self, brokers: usize) -> impl Iterator<Item = TopicSetting> {
        let common =
            REQUIRED.into_iter().filter(move |(name, _)| *name != MIN_IN_SYNC || brokers >= REPLICAS);
        common.chain(self.settings.iter().copied())
    }

    fn compare(&self, settings: &[ConfigEntry], replicas: usize, brokers: usize) -> TopicCheck {
        let topic = self.name;
        let value_of = |name: &str| settings.iter().find(|setting| setting.name == name)?.value.as_deref();

        let mut check = TopicCheck::default();
        for (name, expected) in self.required(brokers) {
            let Some(value) = value_of(name) else {
                check.unknown.push(format!("{name}={expected}"));
                continue;
            };
            let is_right = match name {
                MIN_IN_SYNC => value.parse().is_ok_and(|replicas: u32| replicas >= 2),
                _ => value == expected,
            };
            if !is_right {
                check.wrong.push(format!(
                    "{topic}: {name}={value}. kafka-configs.sh --bootstrap-server … --alter --entity-type topics \
                     --entity-name {topic} --add-config {name}={expected}"
                ));
            }
        }

        let needed = brokers.min(REPLICAS);
        if replicas < needed {
            check.wrong.push(format!(
                "{topic}: {replicas} replicas instead of {needed}. kafka-reassign-partitions.sh adds replicas"
            ));
        }
        check
    }
}

impl TopicCheck {
    /// Logs the settings of `topic` that an operator must check by hand.
    pub fn warn_of_unknown(&self, topic: &str) {
        if !self.unknown.is_empty() {
            let unknown = self.unknown.join(", ");
            tracing::warn!(topic, "the cluster does not tell these settings. Dibs needs {unknown}");
        }
    }
}

impl Cluster {
    /// Like [`Cluster::ensure_topic`], with [`REPLICAS`] replicas, or one on each broker of a smaller
    /// cluster. The brokers' own default is often a single replica.
    ///
    /// # Errors
    /// [`ClientError::Kafka`] if the cluster rejects the request.
    pub fn ensure_replicated_topic(&self, mut topic: NewTopic) -> ClientFuture<'_, TopicDescription> {
        Box::pin(async move {
            // The metadata omits a broker that is down, so only the controller knows the cluster's size.
            topic.replication_factor = Some(REPLICAS as i16);
            match self.ensure_topic(&topic).await {
                Err(error) if error.kafka() == Some(ResponseError::InvalidReplicationFactor) => {
                    topic.replication_factor = Some(self.nodes().len().clamp(1, REPLICAS) as i16);
                    self.ensure_topic(&topic).await
                }
                created => created,
            }
        })
    }
}

fn rejects_settings(error: &ClientError) -> bool {
    matches!(error.kafka(), Some(ResponseError::InvalidConfig | ResponseError::PolicyViolation))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOPIC: DurableTopic<'static> = DurableTopic { name: "t", settings: &[] };

    fn entry((name, value): TopicSetting) -> ConfigEntry {
        ConfigEntry { name: name.to_owned(), value: Some(value.to_owned()), own: true }
    }

    /// Redpanda has no `min.insync.replicas` and no `unclean.leader.election.enable`.
    #[test]
    fn only_a_setting_with_another_value_is_wrong() {
        let mut settings: Vec<ConfigEntry> =
            REQUIRED.into_iter().filter(|(name, _)| !SET_BY_SERVICES.contains(name)).map(entry).collect();
        let check = TOPIC.compare(&settings, 3, 3);
        assert_eq!(check.unknown, ["min.insync.replicas=2", "unclean.leader.election.enable=false"]);
        assert!(check.wrong.is_empty(), "{check:?}");

        settings.push(entry((MIN_IN_SYNC, "1")));
        assert!(TOPIC.compare(&settings, 3, 3).wrong[0].contains("min.insync.replicas=1"));
    }

    #[test]
    fn a_topic_needs_a_replica_on_each_broker_up_to_three() {
        let settings = REQUIRED.map(entry);
        assert!(TOPIC.compare(&settings, 1, 5).wrong[0].contains("1 replicas instead of 3"));
        assert!(TOPIC.compare(&settings, 1, 1).wrong.is_empty());
    }
}
