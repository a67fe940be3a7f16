//! Settings of groups. A group's own value takes precedence over the broker's setting (KIP-848).

use super::{TopicConfig, broker::ConsumerGroupConfig, check, value::Type};

/// Definition of one group setting.
#[derive(Debug)]
pub(crate) struct GroupSetting {
    pub(crate) name: &'static str,
    pub(crate) kind: Type,
    pub(crate) doc: &'static str,
    /// The value for groups that do not set it themselves.
    pub(crate) default: fn(&ConsumerGroupConfig) -> String,
}

const POSITIVE: Type = Type::Int(1, i32::MAX as i64);

/// Name of the setting for the interval between heartbeats.
pub(crate) const HEARTBEAT: &str = "consumer.heartbeat.interval.ms";
/// Name of the setting for the time after which a member without heartbeats is removed.
pub(crate) const SESSION: &str = "consumer.session.timeout.ms";

/// Definitions of all group settings, sorted by name. Settings of share and streams groups are accepted and
/// stored, but have no effect because these groups are not supported.
pub(crate) const GROUP_SETTINGS: &[GroupSetting] = &[
    GroupSetting {
        name: HEARTBEAT,
        kind: POSITIVE,
        doc: "Interval between heartbeats of a member of the consumer protocol, in ms.",
        default: |consumer| consumer.heartbeat_ms.to_string(),
    },
    GroupSetting {
        name: SESSION,
        kind: POSITIVE,
        doc: "Time after which a member of the consumer protocol without heartbeats is removed, in ms.",
        default: |consumer| consumer.session_ms.to_string(),
    },
    unused("share.auto.offset.reset", Type::Text, |_| "latest".into()),
    unused("share.heartbeat.interval.ms", POSITIVE, |_| "5000".into()),
    unused("share.isolation.level", Type::OneOf(&["read_committed", "read_uncommitted"]), |_| {
        "read_uncommitted".into()
    }),
    unused("share.record.lock.duration.ms", Type::Int(1000, i32::MAX as i64), |_| "30000".into()),
    unused("share.session.timeout.ms", POSITIVE, |_| "45000".into()),
    unused("streams.heartbeat.interval.ms", POSITIVE, |_| "5000".into()),
    unused("streams.num.standby.replicas", Type::Int(0, i32::MAX as i64), |_| "0".into()),
    unused("streams.session.timeout.ms", POSITIVE, |_| "45000".into()),
];

const fn unused(name: &'static str, kind: Type, default: fn(&ConsumerGroupConfig) -> String) -> GroupSetting {
    GroupSetting {
        name,
        kind,
        default,
        doc: "Has no effect here: share and streams groups are not supported.",
    }
}

/// Checks the settings of a group. The error message has the same text as in Kafka.
pub(crate) fn check_group(overrides: &TopicConfig, broker: &ConsumerGroupConfig) -> Result<(), String> {
    for (name, value) in overrides {
        let setting = GROUP_SETTINGS.iter().find(|setting| setting.name == name);
        let setting = setting.ok_or_else(|| format!("Unknown group config name: {name}"))?;
        check(name, setting.kind, value)?;
    }

    let value_of = |name, default: i64| {
        overrides.get(name).and_then(|value| value.trim().parse().ok()).unwrap_or(default)
    };
    let heartbeat = value_of(HEARTBEAT, i64::from(broker.heartbeat_ms));
    let session = value_of(SESSION, broker.session_ms as i64);
    check_bounds(HEARTBEAT, heartbeat, broker.heartbeat_bounds)?;
    check_bounds(SESSION, session, broker.session_bounds)?;

    if session <= heartbeat {
        return Err(format!("{SESSION} must be greater than {HEARTBEAT}"));
    }
    Ok(())
}

/// Checks a group's value against the broker's bounds.
fn check_bounds(name: &str, value: i64, (min, max): (i64, i64)) -> Result<(), String> {
    if !(min..=max).contains(&value) {
        return Err(format!("{name} must be in the range {min} to {max} inclusive."));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::BrokerConfig;

    #[test]
    fn group_timeouts_must_be_within_the_brokers_limits() {
        let broker = BrokerConfig::default().consumer;
        let check = |pairs: &[(&str, &str)]| {
            let overrides = pairs.iter().map(|(n, v)| ((*n).to_owned(), (*v).to_owned())).collect();
            check_group(&overrides, &broker)
        };
        assert_eq!(check(&[(HEARTBEAT, "6000"), (SESSION, "50000")]), Ok(()));
        assert_eq!(check(&[("share.isolation.level", "read_committed")]), Ok(()));
        let wrong = |pairs: &[(&str, &str)], word: &str| {
            let why = check(pairs).unwrap_err();
            assert!(why.contains(word), "{why}");
        };
        wrong(&[(SESSION, "1")], "session.timeout.ms must be in the range 45000 to 60000");
        wrong(&[(SESSION, "60001")], "session.timeout.ms must be in the range 45000 to 60000");
        wrong(&[(HEARTBEAT, "4999")], "heartbeat.interval.ms must be in the range 5000 to 15000");
        wrong(&[(HEARTBEAT, "soon")], "Not a number of type INT");
        wrong(&[("nope", "1")], "Unknown group config name: nope");
    }
}
