//! A small Kafka client for the command line tools. Supports single brokers and clusters from Kafka 2.4 on.
//!
//! In reading order:
//!
//! - [`Properties`] and [`ClientConfig`]: settings.
//! - `connection`: a socket with request framing and API versions. `tls`, `sasl` and `login` secure it.
//! - [`Cluster`]: routes requests to the right broker and retries them.
//! - `admin`, `offsets` and `groups`: calls with one request and one result.
//! - [`DurableTopic`]: the settings of a topic that must not lose a record.
//! - [`Producer`]: batches, idempotence, and retries in order.
//! - [`Fetcher`]: records of assigned partitions.
//! - [`TopicReader`]: what topics contain at the moment.
//! - [`GroupMember`]: the classic consumer group protocol.
//!
//! The client runs on the caller's tokio runtime and starts no threads. A `current_thread` runtime is enough.
//! Producer and fetcher only send requests while the caller awaits one of their methods.
//!
//! Record batches are encoded and decoded by the `batch` module of `dibs-log`.

mod admin;
mod any_broker;
mod batch_writer;
mod broker_link;
mod cluster;
mod config;
mod connection;
mod consumer_protocol;
mod durable;
mod error;
mod fetched;
mod fetcher;
mod groups;
mod login;
mod member;
mod metadata;
mod offsets;
mod producer;
mod properties;
mod queue;
mod sasl;
pub mod similar;
mod strings;
mod tls;
mod topic_partition;
mod topic_reader;
mod versions;

pub use admin::{ConfigChange, ConfigEntry, NewTopic};
pub use cluster::Cluster;
pub use config::{Acks, ClientConfig, Codec, Isolation, ProducerConfig};
pub use connection::requests_sent;
pub use dibs_log::{batch, partition_for_key};
pub use durable::{BROKER_TIME, DurableTopic, REPLICAS, TIMESTAMP_TYPE, TopicCheck, TopicSetting};
pub use error::{ClientError, ClientFuture, KafkaError};
pub use fetched::FetchedBatches;
pub use fetcher::{Fetcher, FetcherConfig, OffsetReset};
pub use groups::{CommittedOffset, GroupDescription, ListedGroup, MemberDescription};
pub use kafka_protocol::ResponseError;
pub use member::{GroupMember, MemberConfig, Rebalance};
pub use metadata::{Node, PartitionDescription, TopicDescription};
pub use offsets::{FoundOffset, OffsetSpec};
pub use producer::{Delivery, Producer, ProducerRecord};
pub use properties::Properties;
pub use topic_partition::TopicPartition;
pub use topic_reader::TopicReader;

#[cfg(test)]
mod tests {
    use super::*;

    fn assert_send<T: Send>(_: impl FnOnce() -> T) {}

    /// Only compiled: checks that all futures can run with `tokio::spawn`.
    #[test]
    fn all_futures_are_send() {
        fn cluster(c: &'static Cluster, config: ClientConfig, topic: &'static NewTopic) {
            assert_send(|| Cluster::connect(config));
            assert_send(|| c.topics(None, false));
            assert_send(|| c.topic("", true));
            assert_send(|| c.offsets(&[], Isolation::ReadCommitted));
            assert_send(|| c.create_topic(topic));
            assert_send(|| c.delete_topic(""));
            assert_send(|| c.create_partitions("", 1, &[]));
            assert_send(|| c.topic_configs(""));
            assert_send(|| c.alter_topic_configs("", &[]));
            assert_send(|| c.list_groups());
            assert_send(|| c.describe_group(""));
            assert_send(|| c.committed("", None));
            assert_send(|| c.delete_group(""));
            assert_send(|| c.delete_offsets("", &[]));
        }
        fn producer(p: &'static mut Producer) {
            assert_send(|| async move {
                p.turn().await?;
                p.drive().await?;
                p.flush().await
            });
        }
        fn fetcher(f: &'static mut Fetcher) {
            assert_send(|| f.next());
        }
        fn member(mut m: GroupMember, offsets: &'static std::collections::BTreeMap<TopicPartition, i64>) {
            assert_send(|| async move {
                m.join(&[]).await?;
                m.rebalance().await;
                m.commit(offsets).await?;
                m.leave().await
            });
        }
        let _ = (cluster, producer, fetcher, member);
    }
}
