//! Settings of the broker, of topics and of groups. They have the same names as in Kafka.

mod broker;
mod group;
mod names;
mod security;
mod topic;
mod value;

pub(crate) use broker::ConfigSource;
pub use broker::{BrokerConfig, ConfigError, Listener};
pub(crate) use group::{GROUP_SETTINGS, GroupSetting, HEARTBEAT, SESSION, check_group};
pub(crate) use names::{BROKER_SETTINGS, DynamicScope, setting, value_type};
pub(crate) use topic::{TOPIC_SETTINGS, TopicConfig, TopicSetting, topic_setting};
pub(crate) use value::{Type, check};
