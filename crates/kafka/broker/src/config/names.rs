//! Definitions of Kafka's broker settings. They include the settings that have no effect here and those that
//! can be changed at run time.

use std::collections::{BTreeMap, BTreeSet};

use super::{security, topic::TOPIC_SETTINGS, value::Type};

/// Definition of one broker setting.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BrokerSetting {
    pub(crate) name: &'static str,
    pub(crate) kind: Type,
    pub(crate) default: &'static str,
    pub(crate) doc: &'static str,
}

const MAX: i64 = i64::MAX;
const INT: i64 = i32::MAX as i64;

macro_rules! settings {
    ($($name:literal, $kind:expr, $default:literal, $doc:literal;)*) => {
        /// Broker settings that have an effect and are not defaults for a topic setting.
        pub(crate) const BROKER_SETTINGS: &[BrokerSetting] =
            &[$(BrokerSetting { name: $name, kind: $kind, default: $default, doc: $doc },)*];
    };
}

settings! {
    "add.partitions.to.txn.retry.backoff.max.ms", Type::Int(0, INT), "100",
        "Maximum time that a new transaction waits for the end of the producer's previous one, in ms.";
    "allow.everyone.if.no.acl.found", Type::Bool, "false",
        "Whether resources without any ACL are accessible to everyone. Needs an authorizer.";
    "advertised.listeners", Type::List, "", "Addresses that clients connect to, if they differ from listeners.";
    "authorizer.class.name", Type::Text, "",
        "Set to org.apache.kafka.metadata.authorizer.StandardAuthorizer to enforce access control lists.";
    "auto.create.topics.enable", Type::Bool, "true", "Whether a metadata request creates missing topics.";
    "broker.id", Type::Int(0, INT), "1", "Id of the broker. node.id takes precedence.";
    "node.id", Type::Int(0, INT), "1", "Id of the broker.";
    "connection.failed.authentication.delay.ms", Type::Int(0, INT), "100",
        "Delay before the response to a failed authentication, in ms.";
    "connections.max.idle.ms", Type::Long(1, MAX), "600000", "Time after which an idle connection is closed, in ms.";
    "connections.max.reauth.ms", Type::Long(0, MAX), "0",
        "Time after which SASL clients must authenticate again, in ms; 0 means never.";
    "default.replication.factor", Type::Int(1, INT), "1",
        "Number of replicas of each new partition. Always 1, because there is one broker.";
    "delete.topic.enable", Type::Bool, "true", "Whether topics can be deleted.";
    "fetch.max.bytes", Type::Int(1024, INT), "57671680", "Maximum size of the records in a fetch response, in bytes.";
    "group.consumer.assignors", Type::List, "uniform,range",
        "Assignors of the consumer protocol. The first one is the default for groups that do not choose.";
    "group.consumer.heartbeat.interval.ms", Type::Int(1, INT), "5000",
        "Interval between heartbeats of a member of the consumer protocol, in ms.";
    "group.consumer.max.heartbeat.interval.ms", Type::Int(1, INT), "15000",
        "Maximum heartbeat interval that a group can set, in ms.";
    "group.consumer.max.session.timeout.ms", Type::Int(1, INT), "60000",
        "Maximum session timeout that a group can set, in ms.";
    "group.consumer.max.size", Type::Int(1, INT), "2147483647",
        "Maximum number of members of a group that uses the consumer protocol.";
    "group.consumer.migration.policy", Type::OneOf(&["disabled", "upgrade", "downgrade", "bidirectional"]),
        "bidirectional",
        "Whether groups can switch between the classic and the consumer protocol without stopping all members.";
    "group.consumer.min.heartbeat.interval.ms", Type::Int(1, INT), "5000",
        "Minimum heartbeat interval that a group can set, in ms.";
    "group.consumer.min.session.timeout.ms", Type::Int(1, INT), "45000",
        "Minimum session timeout that a group can set, in ms.";
    "group.consumer.regex.refresh.interval.ms", Type::Int(1, INT), "600000",
        "Interval at which regex subscriptions are evaluated again even if no topic has changed, in ms.";
    "group.consumer.session.timeout.ms", Type::Int(1, INT), "45000",
        "Time after which a member of the consumer protocol without heartbeats is removed, in ms.";
    "group.initial.rebalance.delay.ms", Type::Int(0, INT), "0",
        "How long a new group waits for more members before its first rebalance, in ms.";
    "group.max.session.timeout.ms", Type::Int(1, INT), "1800000",
        "Maximum session timeout of a member of a classic group, in ms.";
    "group.max.size", Type::Int(1, INT), "2147483647", "Maximum number of members of a classic group.";
    "group.min.session.timeout.ms", Type::Int(1, INT), "6000",
        "Minimum session timeout of a member of a classic group, in ms.";
    "listener.security.protocol.map", Type::Text,
        "PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL",
        "Security protocol of each listener, as NAME:PROTOCOL,NAME:PROTOCOL.";
    "listeners", Type::List, "PLAINTEXT://127.0.0.1:9092", "Addresses on which the broker accepts connections.";
    "log.cleaner.backoff.ms", Type::Long(0, MAX), "15000",
        "Interval at which topics are checked for compaction, in ms.";
    "log.retention.check.interval.ms", Type::Long(1, MAX), "300000",
        "Interval at which topics are checked for old segments to delete, in ms.";
    "producer.id.expiration.ms", Type::Int(1, INT), "86400000",
        "Time after which a partition forgets an inactive producer id, in ms.";
    "max.connection.creation.rate", Type::Int(0, INT), "2147483647", "Maximum number of new connections per second.";
    "max.connections", Type::Int(0, INT), "2147483647", "Maximum number of open connections.";
    "max.connections.per.ip", Type::Int(0, INT), "2147483647",
        "Maximum number of open connections from one IP address.";
    "max.connections.per.ip.overrides", Type::Text, "",
        "Exceptions to max.connections.per.ip, as ADDRESS:NUMBER,ADDRESS:NUMBER. Host names are allowed.";
    "max.incremental.fetch.session.cache.slots", Type::Int(0, INT), "1000",
        "Maximum number of incremental fetch sessions.";
    "max.request.partition.size.limit", Type::Int(1, INT), "2000",
        "Maximum number of partitions in a DescribeTopicPartitions response.";
    "num.partitions", Type::Int(1, INT), "1",
        "Number of partitions of topics that are created automatically or without a number.";
    "offset.metadata.max.bytes", Type::Int(0, INT), "4096",
        "Maximum size of the metadata of a committed offset, in bytes.";
    "offsets.retention.check.interval.ms", Type::Long(1, MAX), "600000",
        "Interval at which expired offsets are removed, in ms.";
    "offsets.retention.minutes", Type::Int(1, INT), "10080",
        "How long the offsets of an inactive group are kept, in minutes.";
    "offsets.topic.num.partitions", Type::Int(1, 10_000), "50", "Number of partitions of __consumer_offsets.";
    "offsets.topic.replication.factor", Type::Int(1, INT), "1",
        "Number of replicas of __consumer_offsets. Always 1, because there is one broker.";
    "offsets.topic.segment.bytes", Type::Int(1, INT), "104857600",
        "Maximum segment size of __consumer_offsets, in bytes.";
    "plain.sasl.jaas.config", Type::Password, "",
        "Users of the SASL mechanism PLAIN: PlainLoginModule required user_NAME=\"PASSWORD\" …;";
    "quota.window.num", Type::Int(1, INT), "11",
        "Number of quota windows. A client can use the quota of all windows but one in a single burst.";
    "quota.window.size.seconds", Type::Int(1, INT), "1", "Length of a quota window, in seconds.";
    "sasl.enabled.mechanisms", Type::SomeOf(&["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]), "",
        "SASL mechanisms that clients can use.";
    "ssl.client.auth", Type::OneOf(&["none", "requested", "required"]), "none",
        "Whether clients need a certificate.";
    "ssl.keystore.certificate.chain", Type::Password, "", "Certificate chain of the server, in PEM format.";
    "ssl.keystore.key", Type::Password, "", "Private key of the server, in PEM format.";
    "ssl.keystore.location", Type::Text, "", "PEM file with the server's private key and certificate chain.";
    "ssl.keystore.type", Type::Text, "JKS", "Format of the key store. Must be PEM.";
    "ssl.truststore.certificates", Type::Password, "",
        "CA certificates for verifying client certificates, in PEM format.";
    "ssl.truststore.location", Type::Text, "", "PEM file with the CA certificates for verifying client certificates.";
    "ssl.truststore.type", Type::Text, "JKS", "Format of the trust store. Must be PEM.";
    "super.users", Type::Text, "",
        "Users that are allowed to do everything, as User:NAME;User:NAME. Needs an authorizer.";
    "socket.request.max.bytes", Type::Int(1024, INT), "104857600", "Maximum size of a request, in bytes.";
    "transaction.abort.timed.out.transaction.cleanup.interval.ms", Type::Int(1, INT), "10000",
        "Interval at which timed-out transactions are aborted, in ms.";
    "transaction.max.timeout.ms", Type::Int(1, INT), "900000",
        "Maximum transaction timeout that a producer can request, in ms.";
    "transaction.remove.expired.transaction.cleanup.interval.ms", Type::Int(1, INT), "3600000",
        "Interval at which expired transactional ids are removed, in ms.";
    "transaction.state.log.num.partitions", Type::Int(1, 10_000), "50",
        "Number of partitions of __transaction_state.";
    "transaction.state.log.replication.factor", Type::Int(1, INT), "1",
        "Number of replicas of __transaction_state. Always 1, because there is one broker.";
    "transaction.state.log.segment.bytes", Type::Int(1, INT), "104857600",
        "Maximum segment size of __transaction_state, in bytes.";
    "transactional.id.expiration.ms", Type::Int(1, INT), "604800000",
        "Time after which an inactive transactional id is removed, in ms.";
}

/// Kafka's settings that are accepted but have no effect here. They configure clusters, controllers, thread
/// pools, socket buffers, Java plug-ins and ZooKeeper.
const WITHOUT_EFFECT: &str = "\
    add.partitions.to.txn.retry.backoff.ms advertised.host.name advertised.port \
    alter.config.policy.class.name alter.log.dirs.replication.quota.window.num \
    alter.log.dirs.replication.quota.window.size.seconds auto.leader.rebalance.enable background.threads \
    broker.heartbeat.interval.ms broker.id.generation.enable broker.rack broker.session.timeout.ms \
    client.quota.callback.class control.plane.listener.name \
    controlled.shutdown.enable controller.listener.names controller.quorum.append.linger.ms \
    controller.quorum.bootstrap.servers controller.quorum.election.backoff.max.ms \
    controller.quorum.election.timeout.ms controller.quorum.fetch.timeout.ms \
    controller.quorum.request.timeout.ms controller.quorum.retry.backoff.ms controller.quorum.voters \
    controller.quota.window.num controller.quota.window.size.seconds controller.socket.timeout.ms \
    create.topic.policy.class.name delegation.token.expiry.check.interval.ms \
    delegation.token.expiry.time.ms delegation.token.master.key delegation.token.max.lifetime.ms \
    delegation.token.secret.key delete.records.purgatory.purge.interval.requests early.start.listeners \
    fetch.purgatory.purge.interval.requests group.coordinator.append.linger.ms \
    group.coordinator.rebalance.protocols group.coordinator.threads group.share.assignors \
    group.share.delivery.count.limit group.share.heartbeat.interval.ms group.share.max.heartbeat.interval.ms \
    group.share.max.record.lock.duration.ms group.share.max.session.timeout.ms \
    group.share.max.share.sessions group.share.max.size group.share.min.heartbeat.interval.ms \
    group.share.min.record.lock.duration.ms group.share.min.session.timeout.ms \
    group.share.partition.max.record.locks group.share.record.lock.duration.ms \
    group.share.session.timeout.ms group.streams.heartbeat.interval.ms \
    group.streams.max.heartbeat.interval.ms group.streams.max.session.timeout.ms group.streams.max.size \
    group.streams.max.standby.replicas group.streams.min.heartbeat.interval.ms \
    group.streams.min.session.timeout.ms group.streams.num.standby.replicas group.streams.session.timeout.ms \
    host.name initial.broker.registration.timeout.ms inter.broker.listener.name \
    inter.broker.protocol.version kafka.metrics.polling.interval.secs kafka.metrics.reporters \
    leader.imbalance.check.interval.seconds log.cleaner.dedupe.buffer.size \
    log.cleaner.enable log.cleaner.io.buffer.load.factor log.cleaner.io.buffer.size \
    log.cleaner.io.max.bytes.per.second log.cleaner.threads log.dir log.dir.failure.timeout.ms log.dirs \
    log.flush.offset.checkpoint.interval.ms log.flush.scheduler.interval.ms \
    log.flush.start.offset.checkpoint.interval.ms log.message.downconversion.enable \
    log.message.format.version log.message.timestamp.difference.max.ms metadata.log.dir \
    metadata.log.max.record.bytes.between.snapshots metadata.log.max.snapshot.interval.ms \
    metadata.log.segment.bytes metadata.log.segment.ms metadata.max.idle.interval.ms \
    metadata.max.retention.bytes metadata.max.retention.ms metric.reporters metrics.num.samples \
    metrics.recording.level metrics.sample.window.ms num.io.threads num.network.threads \
    num.recovery.threads.per.data.dir num.replica.alter.log.dirs.threads num.replica.fetchers \
    offsets.commit.required.acks offsets.commit.timeout.ms offsets.load.buffer.size \
    offsets.topic.compression.codec password.encoder.secret port \
    principal.builder.class process.roles producer.purgatory.purge.interval.requests \
    queued.max.request.bytes queued.max.requests remote.fetch.max.wait.ms \
    remote.list.offsets.request.timeout.ms remote.log.index.file.cache.total.size.bytes \
    remote.log.manager.copier.thread.pool.size remote.log.manager.copy.max.bytes.per.second \
    remote.log.manager.copy.quota.window.num remote.log.manager.copy.quota.window.size.seconds \
    remote.log.manager.expiration.thread.pool.size remote.log.manager.fetch.max.bytes.per.second \
    remote.log.manager.fetch.quota.window.num remote.log.manager.fetch.quota.window.size.seconds \
    remote.log.manager.task.interval.ms remote.log.manager.thread.pool.size \
    remote.log.metadata.custom.metadata.max.bytes remote.log.metadata.manager.class.name \
    remote.log.metadata.manager.class.path remote.log.metadata.manager.impl.prefix \
    remote.log.metadata.manager.listener.name remote.log.reader.max.pending.tasks remote.log.reader.threads \
    remote.log.storage.manager.class.name remote.log.storage.manager.class.path \
    remote.log.storage.manager.impl.prefix remote.log.storage.system.enable replica.fetch.backoff.ms \
    replica.fetch.max.bytes replica.fetch.min.bytes replica.fetch.response.max.bytes \
    replica.fetch.wait.max.ms replica.high.watermark.checkpoint.interval.ms replica.lag.time.max.ms \
    replica.selector.class replica.socket.receive.buffer.bytes replica.socket.timeout.ms \
    replication.quota.window.num replication.quota.window.size.seconds request.timeout.ms \
    reserved.broker.max.id sasl.client.callback.handler.class sasl.jaas.config sasl.kerberos.kinit.cmd \
    sasl.kerberos.min.time.before.relogin sasl.kerberos.principal.to.local.rules sasl.kerberos.service.name \
    sasl.kerberos.ticket.renew.jitter sasl.kerberos.ticket.renew.window.factor \
    sasl.login.callback.handler.class sasl.login.class sasl.login.connect.timeout.ms \
    sasl.login.read.timeout.ms sasl.login.refresh.buffer.seconds sasl.login.refresh.min.period.seconds \
    sasl.login.refresh.window.factor sasl.login.refresh.window.jitter sasl.login.retry.backoff.max.ms \
    sasl.login.retry.backoff.ms sasl.mechanism.controller.protocol sasl.mechanism.inter.broker.protocol \
    sasl.oauthbearer.assertion.algorithm sasl.oauthbearer.assertion.claim.aud \
    sasl.oauthbearer.assertion.claim.exp.seconds sasl.oauthbearer.assertion.claim.iss \
    sasl.oauthbearer.assertion.claim.jti.include sasl.oauthbearer.assertion.claim.nbf.seconds \
    sasl.oauthbearer.assertion.claim.sub sasl.oauthbearer.assertion.file \
    sasl.oauthbearer.assertion.private.key.file sasl.oauthbearer.assertion.private.key.passphrase \
    sasl.oauthbearer.assertion.template.file sasl.oauthbearer.client.credentials.client.id \
    sasl.oauthbearer.client.credentials.client.secret sasl.oauthbearer.clock.skew.seconds \
    sasl.oauthbearer.expected.audience sasl.oauthbearer.expected.issuer \
    sasl.oauthbearer.jwks.endpoint.refresh.ms sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms \
    sasl.oauthbearer.jwks.endpoint.retry.backoff.ms sasl.oauthbearer.jwks.endpoint.url \
    sasl.oauthbearer.jwt.retriever.class sasl.oauthbearer.jwt.validator.class sasl.oauthbearer.scope \
    sasl.oauthbearer.scope.claim.name sasl.oauthbearer.sub.claim.name sasl.oauthbearer.token.endpoint.url \
    sasl.server.callback.handler.class sasl.server.max.receive.size security.inter.broker.protocol \
    security.providers share.coordinator.append.linger.ms share.coordinator.load.buffer.size \
    share.coordinator.snapshot.update.records.per.snapshot share.coordinator.state.topic.compression.codec \
    share.coordinator.state.topic.min.isr share.coordinator.state.topic.num.partitions \
    share.coordinator.state.topic.replication.factor share.coordinator.state.topic.segment.bytes \
    share.coordinator.threads share.coordinator.write.timeout.ms \
    share.fetch.purgatory.purge.interval.requests socket.connection.setup.timeout.max.ms \
    socket.connection.setup.timeout.ms socket.listen.backlog.size socket.receive.buffer.bytes \
    socket.send.buffer.bytes ssl.allow.dn.changes ssl.allow.san.changes ssl.cipher.suites \
    ssl.enabled.protocols ssl.endpoint.identification.algorithm ssl.engine.factory.class ssl.key.password \
    ssl.keymanager.algorithm ssl.keystore.password ssl.principal.mapping.rules ssl.protocol ssl.provider \
    ssl.secure.random.implementation ssl.trustmanager.algorithm ssl.truststore.password telemetry.max.bytes \
    transaction.partition.verification.enable transaction.state.log.load.buffer.size \
    transaction.state.log.min.isr \
    transaction.two.phase.commit.enable zookeeper.connect zookeeper.connection.timeout.ms \
    zookeeper.session.timeout.ms zookeeper.set.acl";

/// Settings without effect that Kafka allows to change at run time. Security settings are not listed.
const DYNAMIC_WITHOUT_EFFECT: &str = "\
    background.threads log.cleaner.dedupe.buffer.size log.cleaner.io.buffer.load.factor \
    log.cleaner.io.buffer.size log.cleaner.io.max.bytes.per.second log.cleaner.threads metric.reporters \
    num.io.threads num.network.threads num.recovery.threads.per.data.dir num.replica.fetchers \
    remote.fetch.max.wait.ms remote.list.offsets.request.timeout.ms \
    remote.log.index.file.cache.total.size.bytes remote.log.manager.copier.thread.pool.size \
    remote.log.manager.copy.max.bytes.per.second remote.log.manager.expiration.thread.pool.size \
    remote.log.manager.fetch.max.bytes.per.second remote.log.reader.threads \
    transaction.partition.verification.enable";

/// Converts settings in hours or minutes, such as `log.retention.hours`, to the corresponding setting in ms.
/// A value in ms takes precedence.
pub(super) fn convert_to_ms(set: &mut BTreeMap<String, String>) {
    for (from, to, unit) in CONVERTED_TO_MS {
        if let Some(n) = set.get(*from).and_then(|v| v.parse::<i64>().ok())
            && !set.contains_key(*to)
        {
            set.insert((*to).to_owned(), if n < 0 { n } else { n.saturating_mul(*unit) }.to_string());
        }
    }
}

const CONVERTED_TO_MS: &[(&str, &str, i64)] = &[
    ("log.retention.minutes", "log.retention.ms", 60_000),
    ("log.retention.hours", "log.retention.ms", 3_600_000),
    ("log.roll.hours", "log.roll.ms", 3_600_000),
    ("log.roll.jitter.hours", "log.roll.jitter.ms", 3_600_000),
];

/// Returns the definition of a setting that has an effect here. The name may have a listener prefix.
pub(crate) fn setting(name: &str) -> Option<BrokerSetting> {
    let name = security::without_listener(name);
    if let Some(own) = BROKER_SETTINGS.iter().find(|setting| setting.name == name) {
        return Some(*own);
    }

    // The broker's default for a topic setting has a name of its own.
    let of_topic = TOPIC_SETTINGS.iter().find(|setting| setting.broker == Some(name))?;
    Some(BrokerSetting {
        name: of_topic.broker?,
        kind: of_topic.kind,
        default: of_topic.default,
        doc: of_topic.doc,
    })
}

/// Whether a setting has an effect here. Replication factors have none because there is only one broker.
/// Tools read them before they create topics.
pub(crate) fn has_effect(name: &str) -> bool {
    !name.ends_with("replication.factor") && (setting(name).is_some() || is_converted(name))
}

fn is_converted(name: &str) -> bool {
    CONVERTED_TO_MS.iter().any(|c| c.0 == name)
}

/// The type of any of Kafka's settings, including those without effect here.
pub(crate) fn value_type(name: &str) -> Option<Type> {
    let converted = || is_converted(name).then_some(Type::Int(-1, INT));
    setting(name).map(|s| s.kind).or_else(converted).or_else(|| type_without_effect(name))
}

fn type_without_effect(name: &str) -> Option<Type> {
    let name = security::without_mechanism(security::without_listener(name));
    let secret = ["password", "secret", "jaas", "passphrase"].iter().any(|word| name.contains(word));
    let is_known = WITHOUT_EFFECT.split(' ').any(|known| known == name);
    is_known.then_some(if secret { Type::Password } else { Type::Text })
}

/// The scope in which a setting can be changed at run time (KIP-226).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DynamicScope {
    /// Only for a single broker. This applies to security settings.
    Broker,
    /// For a single broker or for all brokers.
    Cluster,
}

impl DynamicScope {
    /// Returns `None` if the setting cannot be changed at run time. Same as in Kafka, except that listeners
    /// cannot be changed here.
    pub(crate) fn of(name: &str) -> Option<DynamicScope> {
        let name = security::without_mechanism(security::without_listener(name));
        let starts_with_any = |prefixes: &[&str]| prefixes.iter().any(|prefix| name.starts_with(prefix));
        if starts_with_any(&["ssl.principal.mapping", "ssl.allow."]) {
            return None;
        }

        let is_security_setting = starts_with_any(&["ssl.", "sasl.kerberos.", "sasl.login.refresh."])
            || ["principal.builder.class", "sasl.enabled.mechanisms", "sasl.jaas.config"].contains(&name)
            || name == "sasl.mechanism.inter.broker.protocol";
        if is_security_setting {
            return Some(DynamicScope::Broker);
        }

        let is_dynamic = name.starts_with("max.connection")
            || ["log.cleaner.backoff.ms", "producer.id.expiration.ms"].contains(&name)
            || TOPIC_SETTINGS.iter().any(|setting| setting.broker == Some(name))
            || DYNAMIC_WITHOUT_EFFECT.split(' ').any(|known| known == name);
        is_dynamic.then_some(DynamicScope::Cluster)
    }
}

/// Suggests the known name that is most similar to an unknown one.
pub(crate) fn suggest(name: &str) -> Option<String> {
    let own = BROKER_SETTINGS.iter().map(|s| s.name);
    let topics = TOPIC_SETTINGS.iter().filter_map(|s| s.broker);
    // The most common mistake is to use the name of the topic setting.
    if let Some(setting) = TOPIC_SETTINGS.iter().find(|s| s.name == name) {
        return setting.broker.map(str::to_owned);
    }
    let names: BTreeSet<&str> = own.chain(topics).chain(CONVERTED_TO_MS.iter().map(|c| c.0)).collect();
    let (distance, best) = names.into_iter().map(|n| (strsim::levenshtein(name, n), n)).min()?;
    (distance <= 2 + name.len() / 6).then(|| best.to_owned())
}
