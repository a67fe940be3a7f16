//! Creates, changes and deletes topics.

use dibs_log::batch::{DEAD_LETTER_RETENTION, DEAD_LETTER_SUFFIX};
use kafka_protocol::messages::{
    BrokerId, CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest, DescribeConfigsRequest,
    IncrementalAlterConfigsRequest,
    create_partitions_request::{CreatePartitionsAssignment, CreatePartitionsTopic},
    create_topics_request::{CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig},
    describe_configs_request::DescribeConfigsResource,
    describe_configs_response::DescribeConfigsResourceResult,
    incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig},
};

use crate::{
    ClientError, ClientFuture, Cluster, ResponseError, TopicDescription,
    strings::{text, topic_name},
};

/// Resource type of topics in DescribeConfigs and AlterConfigs.
const TOPIC_RESOURCE: i8 = 2;
/// Source of a setting that is set on the topic.
const DYNAMIC_TOPIC_CONFIG: i8 = 1;

/// A topic to create.
#[derive(Clone, Debug, Default)]
pub struct NewTopic {
    /// Topic name.
    pub name: String,
    /// Number of partitions. Defaults to the broker's `num.partitions`.
    pub partitions: Option<i32>,
    /// Number of replicas. Defaults to the broker's `default.replication.factor`.
    pub replication_factor: Option<i16>,
    /// Replicas of each partition as broker ids. If not empty, it replaces `partitions` and
    /// `replication_factor`.
    pub assignment: Vec<Vec<i32>>,
    /// Topic settings as names and values.
    pub configs: Vec<(String, String)>,
}

/// A topic setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigEntry {
    /// Setting name.
    pub name: String,
    /// Value. Absent if it is a secret.
    pub value: Option<String>,
    /// Whether the value is set on the topic, instead of inherited from the broker.
    pub own: bool,
}

/// A change to a topic setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConfigChange {
    /// Sets a value, given as name and value.
    Set(String, String),
    /// Resets a setting to the broker's default.
    Delete(String),
}

impl Cluster {
    /// Creates a topic.
    ///
    /// # Errors
    /// [`ClientError::Kafka`] if the cluster rejects the request.
    pub fn create_topic<'a>(&'a self, topic: &'a NewTopic) -> ClientFuture<'a, ()> {
        Box::pin(async move {
            let request = CreateTopicsRequest::default()
                .with_topics(vec![creatable_topic(topic)])
                .with_timeout_ms(self.broker_timeout_ms());

            self.call_controller(&request, |response| {
                let result = response.topics.first().ok_or_else(empty_response)?;
                ClientError::check(subject(&topic.name), result.error_code, result.error_message.as_deref())
            })
            .await
        })
    }

    /// Creates a topic unless it exists, and waits until the brokers know it.
    ///
    /// # Errors
    /// [`ClientError::Kafka`] if the cluster rejects the request.
    pub fn ensure_topic<'a>(&'a self, topic: &'a NewTopic) -> ClientFuture<'a, TopicDescription> {
        Box::pin(async move {
            match self.create_topic(topic).await {
                Err(error) if error.kafka() == Some(ResponseError::TopicAlreadyExists) => {}
                created => created?,
            }
            self.topic(&topic.name, true).await
        })
    }

    /// Describes the dead-letter topic of `original`. Creates it with as many partitions, unless it exists.
    ///
    /// # Errors
    /// If `original` does not exist, or if the cluster rejects the request.
    pub fn dead_letter_topic<'a>(&'a self, original: &'a str) -> ClientFuture<'a, TopicDescription> {
        self.prefixed_dead_letter_topic("", original)
    }

    /// Like [`Cluster::dead_letter_topic`], with a prefix before the usual name.
    ///
    /// # Errors
    /// If `original` does not exist, or if the cluster rejects the request.
    pub fn prefixed_dead_letter_topic<'a>(
        &'a self,
        prefix: &'a str,
        original: &'a str,
    ) -> ClientFuture<'a, TopicDescription> {
        Box::pin(async move {
            let name = format!("{prefix}{original}{DEAD_LETTER_SUFFIX}");
            if let Some(found) = self.find_topic(&name).await? {
                return Ok(found);
            }
            let partitions = Some(self.topic(original, false).await?.partitions.len() as i32);
            let (setting, value) = DEAD_LETTER_RETENTION;
            let configs = vec![(setting.to_owned(), value.to_owned())];
            self.ensure_replicated_topic(NewTopic { name, partitions, configs, ..NewTopic::default() }).await
        })
    }

    /// Deletes a topic.
    ///
    /// # Errors
    /// [`ClientError::Kafka`] if the cluster rejects the request.
    pub fn delete_topic<'a>(&'a self, name: &'a str) -> ClientFuture<'a, ()> {
        Box::pin(async move {
            let request = DeleteTopicsRequest::default()
                .with_topic_names(vec![topic_name(name)])
                .with_timeout_ms(self.broker_timeout_ms());
            self.call_controller(&request, |response| {
                let result = response.responses.first().ok_or_else(empty_response)?;
                ClientError::check(subject(name), result.error_code, result.error_message.as_deref())
            })
            .await
        })
    }

    /// Increases the number of partitions to `count`. `assignment` contains the replicas of each new
    /// partition as broker ids. If it is empty, the cluster chooses them.
    ///
    /// # Errors
    /// [`ClientError::Kafka`] if the cluster rejects the request.
    pub fn create_partitions<'a>(
        &'a self,
        name: &'a str,
        count: i32,
        assignment: &'a [Vec<i32>],
    ) -> ClientFuture<'a, ()> {
        Box::pin(async move {
            let replicas = |brokers: &Vec<i32>| {
                CreatePartitionsAssignment::default()
                    .with_broker_ids(brokers.iter().copied().map(BrokerId).collect())
            };
            let assignments = (!assignment.is_empty()).then(|| assignment.iter().map(replicas).collect());
            let topic = CreatePartitionsTopic::default()
                .with_name(topic_name(name))
                .with_count(count)
                .with_assignments(assignments);

            let request = CreatePartitionsRequest::default()
                .with_topics(vec![topic])
                .with_timeout_ms(self.broker_timeout_ms());

            self.call_controller(&request, |response| {
                let result = response.results.first().ok_or_else(empty_response)?;
                ClientError::check(subject(name), result.error_code, result.error_message.as_deref())
            })
            .await
        })
    }

    /// Returns all settings of a topic, sorted by name.
    ///
    /// # Errors
    /// [`ClientError::Kafka`] if the topic does not exist or the user may not read its settings.
    pub fn topic_configs<'a>(&'a self, name: &'a str) -> ClientFuture<'a, Vec<ConfigEntry>> {
        Box::pin(async move {
            let resource = DescribeConfigsResource::default()
                .with_resource_type(TOPIC_RESOURCE)
                .with_resource_name(text(name))
                .with_configuration_keys(None);
            let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
            let response = self.call_any(&request).await?;
            let result = response.results.first().ok_or_else(empty_response)?;
            ClientError::check(subject(name), result.error_code, result.error_message.as_deref())?;
            let entry = |c: &DescribeConfigsResourceResult| ConfigEntry {
                name: c.name.to_string(),
                value: c.value.as_ref().map(|v| v.to_string()),
                own: c.config_source == DYNAMIC_TOPIC_CONFIG,
            };
            let mut entries: Vec<_> = result.configs.iter().map(entry).collect();
            entries.sort_by(|a, b| a.name.cmp(&b.name));
            Ok(entries)
        })
    }

    /// Changes settings of a topic. The cluster applies all changes or none.
    ///
    /// # Errors
    /// [`ClientError::Kafka`] if the cluster rejects the request.
    pub fn alter_topic_configs<'a>(
        &'a self,
        name: &'a str,
        changes: &'a [ConfigChange],
    ) -> ClientFuture<'a, ()> {
        Box::pin(async move {
            let resource = AlterConfigsResource::default()
                .with_resource_type(TOPIC_RESOURCE)
                .with_resource_name(text(name))
                .with_configs(changes.iter().map(alterable_config).collect());
            let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);

            self.call_controller(&request, |response| {
                let result = response.responses.first().ok_or_else(empty_response)?;
                ClientError::check(subject(name), result.error_code, result.error_message.as_deref())
            })
            .await
        })
    }

    /// Time limit that the broker gets for a request, in ms. It equals
    /// [`ClientConfig::request_timeout`](crate::ClientConfig::request_timeout).
    fn broker_timeout_ms(&self) -> i32 {
        i32::try_from(self.config().request_timeout.as_millis()).unwrap_or(i32::MAX)
    }
}

fn creatable_topic(topic: &NewTopic) -> CreatableTopic {
    let assignments = topic.assignment.iter().zip(0..).map(|(brokers, index)| {
        CreatableReplicaAssignment::default()
            .with_partition_index(index)
            .with_broker_ids(brokers.iter().copied().map(BrokerId).collect())
    });
    let configs = topic.configs.iter().map(|(name, value)| {
        CreatableTopicConfig::default().with_name(text(name)).with_value(Some(text(value)))
    });

    // −1 means the broker's default. An assignment implies both numbers, and Kafka then requires −1.
    let (partitions, replication_factor) = if topic.assignment.is_empty() {
        (topic.partitions.unwrap_or(-1), topic.replication_factor.unwrap_or(-1))
    } else {
        (-1, -1)
    };

    CreatableTopic::default()
        .with_name(topic_name(&topic.name))
        .with_num_partitions(partitions)
        .with_replication_factor(replication_factor)
        .with_assignments(assignments.collect())
        .with_configs(configs.collect())
}

fn alterable_config(change: &ConfigChange) -> AlterableConfig {
    const DELETE: i8 = 1;
    match change {
        ConfigChange::Set(name, value) => {
            AlterableConfig::default().with_name(text(name)).with_value(Some(text(value)))
        }
        ConfigChange::Delete(name) => {
            AlterableConfig::default().with_name(text(name)).with_config_operation(DELETE).with_value(None)
        }
    }
}

fn subject(topic: &str) -> String {
    format!("topic {topic}")
}

fn empty_response() -> ClientError {
    ClientError::Malformed("a response without a result".into())
}
