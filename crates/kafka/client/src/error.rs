//! Errors, grouped by what the user can do about them.

use std::fmt;

use futures_util::future::BoxFuture;
use kafka_protocol::ResponseError;

use crate::topic_partition::TopicPartition;

/// The future result of a call. It is boxed, so that only this crate compiles the call.
pub type ClientFuture<'a, T> = BoxFuture<'a, Result<T, ClientError>>;

/// An error code in a response, with the broker's message if it sent one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KafkaError {
    /// Error code.
    pub code: ResponseError,
    /// Message of the broker.
    pub message: Option<String>,
}

impl KafkaError {
    /// Converts the error code of a response to a `Result`. Code 0 means success.
    pub fn check(code: i16, message: Option<&str>) -> Result<(), KafkaError> {
        match ResponseError::try_from_code(code) {
            None => Ok(()),
            Some(code) => Err(KafkaError { code, message: message.map(str::to_owned) }),
        }
    }

    /// Kafka's name of the error, such as `UNKNOWN_TOPIC_OR_PARTITION`.
    pub fn name(&self) -> String {
        if let ResponseError::Unknown(code) = self.code {
            return format!("error {code}");
        }
        let mut name = String::new();
        for letter in format!("{:?}", self.code).chars() {
            if letter.is_ascii_uppercase() && !name.is_empty() {
                name.push('_');
            }
            name.push(letter.to_ascii_uppercase());
        }
        name
    }
}

impl fmt::Display for KafkaError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.message {
            Some(message) if !message.is_empty() => {
                write!(f, "{} ({})", message.trim_end_matches('.'), self.name())
            }
            _ => match description(self.code) {
                Some(description) => write!(f, "{description} ({})", self.name()),
                None => f.write_str(&self.name()),
            },
        }
    }
}

impl std::error::Error for KafkaError {}

/// Describes common errors for which brokers usually send no message.
fn description(code: ResponseError) -> Option<&'static str> {
    use ResponseError as E;
    Some(match code {
        E::UnknownTopicOrPartition => "the topic or partition does not exist",
        E::TopicAlreadyExists => "the topic already exists",
        E::InvalidTopicException => "the topic name is not valid",
        E::InvalidPartitions => "the number of partitions is not valid",
        E::InvalidReplicationFactor => "the replication factor is not valid for this cluster",
        E::MessageTooLarge => "the record is larger than the topic allows (max.message.bytes)",
        E::RecordListTooLarge => "the batch is larger than the topic allows",
        E::NotEnoughReplicas => "fewer replicas are in sync than min.insync.replicas requires",
        E::InvalidRequiredAcks => "acks must be 0, 1 or all",
        E::TopicAuthorizationFailed => "you are not authorized to use this topic",
        E::GroupAuthorizationFailed => "you are not authorized to use this group",
        E::ClusterAuthorizationFailed => "you are not authorized to do this on the cluster",
        E::NonEmptyGroup => "the group has members; stop them first",
        E::GroupIdNotFound => "the group does not exist",
        E::UnknownMemberId => "the group has members; stop them first",
        E::InconsistentGroupProtocol => "the other members of the group use a different protocol or assignor",
        E::InvalidGroupId => "the group name is not valid",
        E::GroupMaxSizeReached => "the group already has the maximum number of members",
        E::UnsupportedCompressionType => "the broker does not support this compression",
        E::UnsupportedSaslMechanism => "the broker does not enable this SASL mechanism",
        E::CorruptMessage => "the records are corrupt, or have no key in a compacted topic",
        E::InvalidRecord => "the topic rejects the record (compacted topics require keys)",
        E::OutOfOrderSequenceNumber => {
            "the broker has lost the state of this producer, so the records may have been written or not"
        }
        E::RequestTimedOut => "the broker did not finish in time",
        E::CoordinatorNotAvailable => "the group coordinator is not available",
        E::LeaderNotAvailable => "the partition currently has no leader",
        _ => return None,
    })
}

/// Why a call to a cluster failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ClientError {
    /// Cannot connect to a bootstrap address.
    #[error(
        "cannot reach {address}: {why}. Is a broker running there? --bootstrap-server takes HOST:PORT of one of its listeners"
    )]
    Unreachable {
        /// Host and port.
        address: String,
        /// Reason that the operating system gives.
        why: String,
    },
    /// Cannot connect to the advertised address of a broker.
    #[error(
        "the cluster says that broker {node} is at {address}, and that address cannot be reached from here: {why}. If the broker is running, set its advertised.listeners to an address that clients can reach, such as advertised.listeners=PLAINTEXT://HOST:PORT"
    )]
    Advertised {
        /// Broker id.
        node: i32,
        /// Advertised host and port.
        address: String,
        /// Reason that the operating system gives.
        why: String,
    },
    /// The server accepts connections, but does not speak Kafka with the configured security protocol.
    #[error("{address} does not respond as a Kafka broker does: {why}")]
    NotKafka {
        /// Host and port.
        address: String,
        /// What happened, and which setting may help.
        why: String,
    },
    /// The connection closed before the response arrived.
    #[error("{address} closed the connection before it answered")]
    Disconnected {
        /// Host and port.
        address: String,
    },
    /// No response in time.
    #[error("no response within {seconds} s: {what}")]
    Timeout {
        /// The request.
        what: String,
        /// Time limit in seconds.
        seconds: u64,
    },
    /// The client does not support any API version of the broker.
    #[error("{address} has no compatible version of {api}: this client supports {}, the broker {}", version_range(*ours), theirs.map_or("none".into(), version_range))]
    Unsupported {
        /// Host and port.
        address: String,
        /// API name.
        api: &'static str,
        /// First and last version that the client supports.
        ours: (i16, i16),
        /// First and last version that the broker supports. Absent if it does not have the API.
        theirs: Option<(i16, i16)>,
    },
    /// The broker returned an error code.
    #[error("{what}: {error}")]
    Kafka {
        /// Subject of the request, such as `topic orders`.
        what: String,
        /// The error.
        error: KafkaError,
    },
    /// The record was not sent, because the broker rejected an earlier one (see
    /// [`ProducerConfig::holds_back`](crate::ProducerConfig::holds_back)).
    #[error("not sent, because an earlier record was rejected")]
    HeldBack,
    /// Records that this client has read are no longer in the log, for example after an unclean leader
    /// election. Other records may have taken their offsets.
    #[error(
        "partition {partition} was truncated to offset {offset}: later records that were read are no longer in the log"
    )]
    Truncated {
        /// Partition.
        partition: TopicPartition,
        /// First offset whose record is gone or may differ.
        offset: i64,
    },
    /// The broker rejected the login.
    #[error("{address} rejects the login: {why}")]
    Login {
        /// Host and port.
        address: String,
        /// Reason.
        why: String,
    },
    /// A response that violates the protocol.
    #[error("the broker sent an invalid response: {0}")]
    Malformed(String),
    /// An invalid or unsupported setting.
    #[error("{0}")]
    Config(String),
}

/// Formats a range of API versions, such as `0 to 4`.
fn version_range((first, last): (i16, i16)) -> String {
    format!("{first} to {last}")
}

impl ClientError {
    /// Converts the error code of a response about `what` to a `Result`. Code 0 means success.
    pub(crate) fn check(
        what: impl Into<String>,
        code: i16,
        message: Option<&str>,
    ) -> Result<(), ClientError> {
        KafkaError::check(code, message).map_err(|error| ClientError::Kafka { what: what.into(), error })
    }

    /// Error code of the broker, if this is [`ClientError::Kafka`].
    pub fn kafka(&self) -> Option<ResponseError> {
        match self {
            ClientError::Kafka { error, .. } => Some(error.code),
            _ => None,
        }
    }

    /// Returns whether a retry may succeed, perhaps at another broker.
    pub fn is_transient(&self) -> bool {
        match self {
            ClientError::Disconnected { .. }
            | ClientError::Advertised { .. }
            | ClientError::Timeout { .. } => true,
            ClientError::Kafka { error, .. } => is_transient(error.code),
            _ => false,
        }
    }
}

/// Why a connection could not be opened.
#[derive(Debug)]
pub(crate) enum OpenError {
    /// No TCP connection, or no response in time. Contains the reason.
    Unreachable(String),
    /// The server closed the connection during the handshake. It does not speak the configured protocol, or
    /// it is shutting down. Contains the error for the first case.
    Closed(ClientError),
    /// The server answered, but the connection cannot be used.
    Other(ClientError),
}

/// Returns whether the error is temporary or means that another broker is responsible.
///
/// Excludes missing topics and partitions. Depending on the call, they may be permanent, so the caller
/// decides.
pub(crate) fn is_transient(code: ResponseError) -> bool {
    use ResponseError as E;
    matches!(
        code,
        E::LeaderNotAvailable
            | E::NotLeaderOrFollower
            | E::NotController
            | E::RequestTimedOut
            // Damaged on the way.
            | E::CorruptMessage
            | E::BrokerNotAvailable
            | E::ReplicaNotAvailable
            | E::NetworkException
            | E::CoordinatorLoadInProgress
            | E::CoordinatorNotAvailable
            | E::NotCoordinator
            | E::KafkaStorageError
            | E::FencedLeaderEpoch
            | E::UnknownLeaderEpoch
            | E::OffsetNotAvailable
            | E::ListenerNotFound
            | E::UnstableOffsetCommit
            | E::ThrottlingQuotaExceeded
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_returns_kafkas_error_name() {
        let name = |code| KafkaError { code, message: None }.name();
        assert_eq!(name(ResponseError::UnknownTopicOrPartition), "UNKNOWN_TOPIC_OR_PARTITION");
        assert_eq!(name(ResponseError::NonEmptyGroup), "NON_EMPTY_GROUP");
        assert_eq!(name(ResponseError::Unknown(999)), "error 999");
    }

    #[test]
    fn display_prefers_the_message_of_the_broker() {
        let error = KafkaError { code: ResponseError::InvalidConfig, message: Some("no such thing.".into()) };
        assert_eq!(error.to_string(), "no such thing (INVALID_CONFIG)");
    }
}
