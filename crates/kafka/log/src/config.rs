//! Settings of topics, with Kafka's names and values, and of the store.

use std::collections::BTreeMap;

use crate::{MAX_MESSAGE_BYTES, OpenError};

/// Type and range of a setting's value.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ConfigKind {
    /// A 32-bit integer in a range, both ends included.
    Int(i32, i32),
    /// A 64-bit integer in a range, both ends included.
    Long(i64, i64),
    /// A number in a range, both ends included.
    Double(f64, f64),
    /// `true` or `false`.
    Boolean,
    /// Exactly one of these words.
    Word(&'static [&'static str]),
    /// One or more of these words, separated by commas.
    Words(&'static [&'static str]),
    /// Any words, separated by commas.
    List,
}

/// One of Kafka's topic settings.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ConfigKey {
    /// Name of the setting, such as `retention.ms`.
    pub name: &'static str,
    /// Type and range of its value.
    pub kind: ConfigKind,
    /// Default value in Apache Kafka 4.
    pub default: &'static str,
    /// Kafka's broker setting that changes the default. Empty if there is none.
    pub server: &'static str,
    /// Whether Dibs uses the setting. The others are only stored, for clients that set them.
    pub used: bool,
}

const fn key(
    name: &'static str,
    kind: ConfigKind,
    default: &'static str,
    server: &'static str,
    used: bool,
) -> ConfigKey {
    ConfigKey { name, kind, default, server, used }
}

const CODECS: &[&str] = &["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"];
const FOREVER: &str = "9223372036854775807";

/// All topic settings of Apache Kafka 4, sorted by name.
pub const TOPIC_CONFIGS: &[ConfigKey] = {
    use ConfigKind::*;
    const NATURAL: ConfigKind = Long(0, i64::MAX);
    const POSITIVE: ConfigKind = Long(1, i64::MAX);
    const ANY: ConfigKind = Long(i64::MIN, i64::MAX);
    &[
        key("cleanup.policy", Words(&["compact", "delete"]), "delete", "log.cleanup.policy", true),
        key("compression.gzip.level", Int(-1, 9), "-1", "compression.gzip.level", false),
        key("compression.lz4.level", Int(1, 17), "9", "compression.lz4.level", false),
        key("compression.type", Word(CODECS), "producer", "compression.type", true),
        key("compression.zstd.level", Int(-131_072, 22), "3", "compression.zstd.level", false),
        key("delete.retention.ms", NATURAL, "86400000", "log.cleaner.delete.retention.ms", true),
        key("file.delete.delay.ms", NATURAL, "60000", "log.segment.delete.delay.ms", false),
        key("flush.messages", POSITIVE, FOREVER, "log.flush.interval.messages", false),
        key("flush.ms", NATURAL, FOREVER, "log.flush.interval.ms", false),
        key("follower.replication.throttled.replicas", List, "", "", false),
        key("index.interval.bytes", Int(0, i32::MAX), "4096", "log.index.interval.bytes", true),
        key("leader.replication.throttled.replicas", List, "", "", false),
        key("local.retention.bytes", Long(-2, i64::MAX), "-2", "log.local.retention.bytes", false),
        key("local.retention.ms", Long(-2, i64::MAX), "-2", "log.local.retention.ms", false),
        key("max.compaction.lag.ms", POSITIVE, FOREVER, "log.cleaner.max.compaction.lag.ms", true),
        key("max.message.bytes", Int(0, MAX_MESSAGE_BYTES as i32), "1048588", "message.max.bytes", true),
        key("message.timestamp.after.max.ms", NATURAL, "3600000", "log.message.timestamp.after.max.ms", true),
        key("message.timestamp.before.max.ms", NATURAL, FOREVER, "log.message.timestamp.before.max.ms", true),
        key(
            "message.timestamp.type",
            Word(&["CreateTime", "LogAppendTime"]),
            "CreateTime",
            "log.message.timestamp.type",
            true,
        ),
        key("min.cleanable.dirty.ratio", Double(0.0, 1.0), "0.5", "log.cleaner.min.cleanable.ratio", true),
        key("min.compaction.lag.ms", NATURAL, "0", "log.cleaner.min.compaction.lag.ms", true),
        key("min.insync.replicas", Int(1, i32::MAX), "1", "min.insync.replicas", false),
        key("preallocate", Boolean, "false", "log.preallocate", false),
        key("remote.log.copy.disable", Boolean, "false", "", false),
        key("remote.log.delete.on.disable", Boolean, "false", "", false),
        key("remote.storage.enable", Boolean, "false", "", false),
        key("retention.bytes", ANY, "-1", "log.retention.bytes", true),
        key("retention.ms", Long(-1, i64::MAX), "604800000", "log.retention.ms", true),
        key("segment.bytes", Int(1 << 20, i32::MAX), "1073741824", "log.segment.bytes", true),
        key("segment.index.bytes", Int(4, i32::MAX), "10485760", "log.index.size.max.bytes", false),
        key("segment.jitter.ms", NATURAL, "0", "log.roll.jitter.ms", false),
        key("segment.ms", POSITIVE, "604800000", "log.roll.ms", true),
        key("unclean.leader.election.enable", Boolean, "false", "unclean.leader.election.enable", false),
    ]
};

/// Why a setting is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// Kafka has no topic setting with this name.
    #[error("Kafka has no topic setting {0:?}")]
    Unknown(String),
    /// The value has the wrong type or is out of range.
    #[error("Invalid value {value} for configuration {name}: {what}")]
    Value {
        /// Name of the setting.
        name: &'static str,
        /// The rejected value.
        value: String,
        /// What the value must be, in Kafka's words.
        what: String,
    },
}

impl ConfigKey {
    /// Finds a setting by name.
    pub fn find(name: &str) -> Option<&'static ConfigKey> {
        TOPIC_CONFIGS.binary_search_by(|key| key.name.cmp(name)).ok().map(|i| &TOPIC_CONFIGS[i])
    }

    /// Checks a value of this setting.
    pub fn check(&self, value: &str) -> Result<(), ConfigError> {
        let checked = match self.kind {
            ConfigKind::Int(low, high) => check_number(value, low, high),
            ConfigKind::Long(low, high) => check_number(value, low, high),
            ConfigKind::Double(low, high) => check_number(value, low, high),
            ConfigKind::Boolean => check_word(&value.trim().to_ascii_lowercase(), &["true", "false"]),
            ConfigKind::Word(words) => check_word(value, words),
            ConfigKind::Words(words) => value.split(',').try_for_each(|word| check_word(word.trim(), words)),
            ConfigKind::List if value.chars().any(char::is_control) => Err("No list".to_owned()),
            ConfigKind::List => Ok(()),
        };
        checked.map_err(|what| ConfigError::Value { name: self.name, value: value.to_owned(), what })
    }
}

fn check_number<T>(value: &str, low: T, high: T) -> Result<(), String>
where
    T: std::str::FromStr + PartialOrd + std::fmt::Display,
{
    match value.trim().parse::<T>() {
        Err(_) => Err("Not a number of the right size".to_owned()),
        Ok(number) if number < low => Err(format!("Value must be at least {low}")),
        Ok(number) if number > high => Err(format!("Value must be no more than {high}")),
        Ok(_) => Ok(()),
    }
}

fn check_word(value: &str, allowed: &[&str]) -> Result<(), String> {
    if allowed.contains(&value) {
        Ok(())
    } else {
        Err(format!("String must be one of: {}", allowed.join(", ")))
    }
}

/// Where the timestamps of records come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimestampType {
    /// The producer sets them.
    CreateTime,
    /// The log sets them to the time of the commit.
    LogAppendTime,
}

/// The effective configuration of a topic.
#[derive(Clone, Debug, PartialEq)]
pub struct TopicConfig {
    /// Where the timestamps of records come from.
    pub timestamp_type: TimestampType,
    /// How far (ms) a producer's timestamp may be in the future.
    pub timestamp_after_max_ms: i64,
    /// How far (ms) a producer's timestamp may be in the past.
    pub timestamp_before_max_ms: i64,
    /// Largest batch, in bytes, including its header.
    pub max_message_bytes: usize,
    /// Codec of all batches: 0 none, 1 gzip, 2 snappy, 3 lz4, 4 zstd. `None` keeps the producer's codec.
    pub codec: Option<u8>,
    /// Largest segment, in bytes.
    pub segment_bytes: u64,
    /// Largest time span of a segment, in ms. In a compacted topic it is at most `max_compaction_lag_ms`,
    /// because the active segment is never compacted (KIP-354).
    pub segment_ms: i64,
    /// Approximate number of bytes between two index entries.
    pub index_interval_bytes: u64,
    /// Whether old segments are deleted.
    pub delete: bool,
    /// Whether old records are deleted when a newer one has the same key.
    pub compact: bool,
    /// Age (ms) at which a segment is deleted. `None` means never.
    pub retention_ms: Option<i64>,
    /// Size of a partition, in bytes, above which old segments are deleted. `None` means no limit.
    pub retention_bytes: Option<u64>,
    /// Time (ms) from the first compaction of a tombstone until its deletion.
    pub delete_retention_ms: i64,
    /// Age (ms) below which a record is not compacted.
    pub min_compaction_lag_ms: i64,
    /// Age (ms) at which a record is compacted even if `min_cleanable_ratio` is not reached.
    pub max_compaction_lag_ms: i64,
    /// Share of uncompacted bytes that triggers a compaction, from 0 to 1.
    pub min_cleanable_ratio: f64,
}

impl TopicConfig {
    /// Resolves the configuration of a topic. The first source with a value wins: the topic's own settings in
    /// `set`, then `defaults`, then the store, then Kafka's defaults. All values must be valid.
    pub(crate) fn resolve(
        set: &BTreeMap<String, String>,
        defaults: &BTreeMap<String, String>,
        store: &StoreConfig,
    ) -> TopicConfig {
        let explicit = |name: &str| set.get(name).or_else(|| defaults.get(name));
        let value = |name: &str| match explicit(name) {
            Some(value) => value.trim(),
            None => ConfigKey::find(name).map_or("", |key| key.default).trim(),
        };
        let long = |name: &str| value(name).parse::<i64>().unwrap_or(0);
        // For the settings whose default comes from the store, not from Kafka.
        let long_or = |name: &str, default: u64| explicit(name).map_or(default, |_| long(name) as u64);

        let compact = value("cleanup.policy").contains("compact");
        let max_compaction_lag_ms = long("max.compaction.lag.ms");
        // The active segment is never compacted, so it must be closed within the maximum compaction lag.
        let max_segment_ms = if compact { max_compaction_lag_ms } else { i64::MAX };

        TopicConfig {
            timestamp_type: match value("message.timestamp.type") {
                "LogAppendTime" => TimestampType::LogAppendTime,
                _ => TimestampType::CreateTime,
            },
            timestamp_after_max_ms: long("message.timestamp.after.max.ms"),
            timestamp_before_max_ms: long("message.timestamp.before.max.ms"),
            max_message_bytes: long_or("max.message.bytes", store.max_batch_bytes as u64) as usize,
            codec: match value("compression.type") {
                "uncompressed" => Some(0),
                "gzip" => Some(1),
                "snappy" => Some(2),
                "lz4" => Some(3),
                "zstd" => Some(4),
                _ => None,
            },
            segment_bytes: long_or("segment.bytes", store.segment_bytes),
            segment_ms: long("segment.ms").min(max_segment_ms),
            index_interval_bytes: long_or("index.interval.bytes", store.index_interval_bytes),
            delete: value("cleanup.policy").contains("delete"),
            compact,
            retention_ms: Some(long("retention.ms")).filter(|&ms| ms >= 0),
            retention_bytes: u64::try_from(long("retention.bytes")).ok(),
            delete_retention_ms: long("delete.retention.ms"),
            min_compaction_lag_ms: long("min.compaction.lag.ms"),
            max_compaction_lag_ms,
            min_cleanable_ratio: value("min.cleanable.dirty.ratio").parse().unwrap_or(0.5),
        }
    }
}

/// Configuration of a store. The defaults fit nearly all uses.
#[derive(Clone, Debug)]
pub struct StoreConfig {
    /// Largest segment, in bytes, unless the topic sets `segment.bytes`. At most `i32::MAX`.
    pub segment_bytes: u64,
    /// Approximate number of bytes between two index entries, unless the topic sets `index.interval.bytes`.
    pub index_interval_bytes: u64,
    /// Limit of pending bytes in a partition. Appends above it fail with
    /// [`AppendError::Full`](crate::AppendError::Full).
    pub max_pending_bytes: usize,
    /// Largest batch, in bytes, including its header, unless the topic sets `max.message.bytes`. At most
    /// [`MAX_MESSAGE_BYTES`].
    pub max_batch_bytes: usize,
    /// Number of written bytes after which a partition's recovery point moves. A start after a crash reads
    /// about this many bytes at most.
    pub checkpoint_bytes: u64,
    /// Whether records are synced to disk before they can be read. Only a copy of a replicated log can do
    /// without it. Such a copy may be [damaged](crate::OpenError::Damaged) after a power cut.
    pub sync_writes: bool,
    /// Number of segments that may keep their files open. Each has up to 4 files.
    pub max_open_segments: usize,
    /// Number of different keys that one round of compaction handles. Each takes about 50 bytes of memory.
    pub max_compaction_keys: usize,
    /// Default topic settings, by Kafka's names. [`Store::set_defaults`](crate::Store::set_defaults) replaces
    /// them.
    pub defaults: BTreeMap<String, String>,
}

impl Default for StoreConfig {
    fn default() -> Self {
        StoreConfig {
            segment_bytes: 1 << 30,
            index_interval_bytes: 4096,
            max_pending_bytes: 64 << 20,
            max_batch_bytes: 1_048_588,
            checkpoint_bytes: 64 << 20,
            sync_writes: true,
            max_open_segments: 256,
            max_compaction_keys: 2_000_000,
            defaults: BTreeMap::new(),
        }
    }
}

impl StoreConfig {
    pub(crate) fn check(&self) -> Result<(), OpenError> {
        let wrong = if self.segment_bytes > i32::MAX as u64 {
            "segment_bytes must be less than 2 GiB"
        } else if self.max_batch_bytes > MAX_MESSAGE_BYTES {
            "max_batch_bytes must be at most 100 MiB"
        } else if self.max_batch_bytes > self.max_pending_bytes {
            "max_batch_bytes must be at most max_pending_bytes"
        } else {
            return Ok(check(&self.defaults)?);
        };
        Err(OpenError::Config(wrong))
    }
}

/// Checks settings by name and value.
pub(crate) fn check(configs: &BTreeMap<String, String>) -> Result<(), ConfigError> {
    configs.iter().try_for_each(|(name, value)| match ConfigKey::find(name) {
        Some(key) => key.check(value),
        None => Err(ConfigError::Unknown(name.clone())),
    })
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn topic_settings_are_sorted_and_their_defaults_are_valid() {
        assert!(TOPIC_CONFIGS.windows(2).all(|pair| pair[0].name < pair[1].name));
        for key in TOPIC_CONFIGS {
            assert_eq!(ConfigKey::find(key.name), Some(key));
            assert_eq!(key.check(key.default), Ok(()));
        }
    }

    #[test]
    fn settings_of_the_wrong_type_or_range_are_rejected() {
        let check = |name: &str, value: &str| check(&BTreeMap::from([(name.to_owned(), value.to_owned())]));
        for (name, value) in [
            ("retention.ms", "-1"),
            ("cleanup.policy", "compact, delete"),
            ("min.cleanable.dirty.ratio", "0.01"),
            ("segment.bytes", "1048576"),
            ("preallocate", "TRUE"),
            ("leader.replication.throttled.replicas", "*"),
        ] {
            assert_eq!(check(name, value), Ok(()), "{name}");
        }
        for (name, value) in [
            ("retention.ms", "-2"),
            ("retention.ms", "soon"),
            ("cleanup.policy", "compact,forget"),
            ("cleanup.policy", ""),
            ("min.cleanable.dirty.ratio", "1.1"),
            ("segment.bytes", "14"),
            ("segment.bytes", "3000000000"),
            ("compression.type", "brotli"),
            ("preallocate", "maybe"),
        ] {
            assert_matches!(check(name, value), Err(ConfigError::Value { .. }), "{name}={value}");
        }
        assert_eq!(check("retention.hours", "1"), Err(ConfigError::Unknown("retention.hours".to_owned())));
    }

    #[test]
    fn topic_settings_override_defaults_and_defaults_override_the_store() {
        let map = |pairs: &[(&str, &str)]| -> BTreeMap<String, String> {
            pairs.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect()
        };
        let store = StoreConfig { segment_bytes: 5_000, ..StoreConfig::default() };
        let config = TopicConfig::resolve(&map(&[]), &map(&[]), &store);
        assert_eq!((config.segment_bytes, config.retention_ms), (5_000, Some(604_800_000)));
        assert_eq!((config.delete, config.compact, config.retention_bytes), (true, false, None));
        assert_eq!((config.timestamp_type, config.codec), (TimestampType::CreateTime, None));
        let defaults = map(&[("segment.bytes", "2000000"), ("retention.ms", "7")]);
        let set = map(&[("retention.ms", "-1"), ("cleanup.policy", "compact"), ("compression.type", "zstd")]);
        let config = TopicConfig::resolve(&set, &defaults, &store);
        assert_eq!((config.segment_bytes, config.retention_ms), (2_000_000, None));
        assert_eq!((config.delete, config.compact, config.codec), (false, true, Some(4)));
    }
}
