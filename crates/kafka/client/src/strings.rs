//! Conversions to the string types of the Kafka codec.

use kafka_protocol::{
    messages::{GroupId, TopicName},
    protocol::StrBytes,
};

pub(crate) fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

pub(crate) fn topic_name(name: &str) -> TopicName {
    TopicName(text(name))
}

pub(crate) fn group_id(group: &str) -> GroupId {
    GroupId(text(group))
}
