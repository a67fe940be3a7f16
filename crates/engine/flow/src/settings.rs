//! What all nodes that share a log must agree on: the secret and the API keys. Each setting is
//! a record of the topic `dibs.settings`; its key names the setting, and its latest value counts.

mod attachments;
mod journal;

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, RwLock, RwLockReadGuard},
};

use dibs_keys::{ApiKey, KeyRing, Role, Secret, Token, TokenHash, WrongSecret};
use dibs_log::{
    PartitionLog, Store,
    batch::BatchBuilder,
    records::{Entry, Isolation, RecordError, RecordReader},
};
use dibs_model::{KeyName, Offset, Timestamp};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use self::{attachments::Attachments, journal::Journal};
pub use self::{
    attachments::{Cancellation, LinkHolder},
    journal::{Difference, Journaled, Outcome, RequestKey, Work},
};
use crate::{
    clock::Clock,
    config::FlowConfig,
    continuity::identity::read_record,
    error::FlowError,
    storage::{
        batch_writer::{BatchWriter, WriteError},
        remote::RemoteLog,
        topics::{SETTINGS_TOPIC, create_topic},
    },
};

/// Record key of the secret's fingerprint.
const SECRET: &str = "secret";
/// Record key of the number of partitions of `dibs.claims`. Only in a cluster, where an administrator could
/// add partitions.
const PARTITIONS: &str = "partitions";
/// Record key of the time by which the test clock is ahead, in ms.
const TEST_CLOCK: &str = "test-clock";
/// Precedes the fingerprint in a log with a test clock.
const TEST_CLOCK_PREFIX: &str = "test-clock:";
/// Record key of the time at which lost commits of the database were noticed, in ms.
const LOST_COMMITS: &str = "lost-commits";
/// An API key's record key is this and the name of the API key.
const API_KEY: &str = "api-key/";
/// The record key of an API key's latest use in the console is this and its name.
const CONSOLE_USE: &str = "console-use/";
/// Minimum time between two such records of one API key. Each start reads the whole topic, so it must grow
/// slowly.
const CONSOLE_USE_SECONDS: u32 = 86_400;
/// The record key of a value that nodes share is this and its name.
const SHARED_VALUE: &str = "node/";

/// The first [`Installation::generation`] that keeps the users of several JWT issuers apart by default.
const SEPARATE_JWT_USERS: u32 = 4;

/// Value of the record `secret`, which the first start writes.
#[derive(Serialize, Deserialize)]
struct Installation {
    fingerprint: String,
    /// Grew with the releases, up to [`SEPARATE_JWT_USERS`].
    #[serde(default, rename = "defaults")]
    generation: u32,
    /// See [`Settings::webhook_salt`].
    #[serde(default)]
    webhook_salt: u32,
    /// It is in the first record, so that no crash leaves a log without its time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    test_clock_start: Option<TestClockStart>,
}

/// Where a test clock has started, if not at the real time.
#[derive(Clone, Copy, Serialize, Deserialize)]
struct TestClockStart {
    at_ms: i64,
    ahead_ms: i64,
}

impl Installation {
    fn new(secret: &Secret, config: &FlowConfig) -> Installation {
        let prefix = if config.has_test_clock { TEST_CLOCK_PREFIX } else { "" };
        Installation {
            fingerprint: format!("{prefix}{}", secret.fingerprint()),
            generation: SEPARATE_JWT_USERS,
            // The highest bit keeps it apart from every partition number.
            webhook_salt: getrandom::u32().expect("the operating system has random bytes") | 1 << 31,
            test_clock_start: config
                .test_clock_start
                .map(|at| TestClockStart { at_ms: at.0, ahead_ms: dibs_clock::ahead_ms() }),
        }
    }

    fn has_test_clock(&self) -> bool {
        self.fingerprint.starts_with(TEST_CLOCK_PREFIX)
    }

    fn has_secret(&self, secret: &Secret) -> bool {
        self.fingerprint.trim_start_matches(TEST_CLOCK_PREFIX) == secret.fingerprint()
    }
}

/// Why a setting cannot be stored or read. A later try may succeed.
#[derive(Debug, thiserror::Error)]
pub enum SettingsError {
    /// The record may or may not be in the log.
    #[error(transparent)]
    Write(#[from] WriteError),
    /// The topic cannot be read.
    #[error(transparent)]
    Read(#[from] RecordError),
    /// This record is no entry of the journal.
    #[error("the journal cannot be read at offset {0}")]
    Journal(Offset),
}

/// Why an API key cannot be created or revoked.
#[derive(Debug, thiserror::Error)]
pub enum KeyError {
    /// A key of this name exists.
    #[error("there is a key {0:?} already: revoke it first, or choose another name")]
    Exists(KeyName),
    /// There is no key of this name.
    #[error("there is no key {0:?}")]
    Unknown(KeyName),
    /// Without an admin key nobody could manage keys any more.
    #[error("at least one key must have the role admin: create that one first, and revoke it last")]
    NoAdmin,
    /// The log cannot be written now. Nothing has changed.
    #[error("the log cannot be written: {0}")]
    Log(SettingsError),
}

/// The settings as far as the log has them.
pub struct Settings {
    log: Arc<PartitionLog>,
    writer: BatchWriter,
    clock: Clock,
    current: RwLock<Current>,
    /// Held from a check to the commit of the record that was checked.
    change: Mutex<()>,
}

#[derive(Default)]
struct Current {
    next: Offset,
    installation: Option<Installation>,
    partitions: Option<usize>,
    /// `None` until the test clock has moved.
    test_clock_ahead_ms: Option<i64>,
    commits_lost_at: Option<Timestamp>,
    keys: KeyRing,
    /// By the name of the API key.
    console_uses: BTreeMap<String, Timestamp>,
    shared_values: BTreeMap<String, String>,
    attachments: Attachments,
    journal: Journal,
}

impl Settings {
    fn new(log: Arc<PartitionLog>, cluster: Option<Arc<dyn RemoteLog>>, clock: Clock) -> Settings {
        let writer = BatchWriter::new(log.clone(), cluster, clock.clone());
        Settings { log, writer, clock, current: RwLock::default(), change: Mutex::new(()) }
    }

    /// Reads the settings, and records the secret's fingerprint if the log has none yet.
    pub(crate) fn open(
        store: &Store,
        cluster: Option<Arc<dyn RemoteLog>>,
        secret: &Secret,
        config: &FlowConfig,
    ) -> Result<Settings, FlowError> {
        create_topic(store, SETTINGS_TOPIC, 1)?;
        let log = store.partition(SETTINGS_TOPIC, 0).expect("the topic was created");
        let settings = Settings::new(log, cluster, config.clock.clone());
        settings.catch_up()?;

        if settings.current().installation.is_none() {
            let installation = Installation::new(secret, config);
            settings.write(SECRET, Some(&installation))?;
        }

        // Another node may have been faster, with another secret.
        let has_our_secret =
            settings.current().installation.as_ref().is_some_and(|own| own.has_secret(secret));
        if has_our_secret { Ok(settings) } else { Err(WrongSecret.into()) }
    }

    /// Whether the stored user ids may be shared by several JWT issuers although no setting has said so. That
    /// was the default of release 0.1.0.
    pub fn may_share_jwt_users(&self) -> bool {
        self.current().installation.as_ref().is_some_and(|own| own.generation < SEPARATE_JWT_USERS)
    }

    /// A random number that makes the webhook ids of installations differ. 0 for one that version 0.3 or
    /// earlier has created.
    pub fn webhook_salt(&self) -> u32 {
        self.current().installation.as_ref().map_or(0, |installation| installation.webhook_salt)
    }

    /// When a database was last found to have lost commits. `None` after an operator has
    /// acknowledged that.
    pub fn commits_lost_at(&self) -> Option<Timestamp> {
        self.current().commits_lost_at
    }

    /// Sets or clears [`Settings::commits_lost_at`]. Blocks for a write.
    pub fn set_commits_lost_at(&self, at: Option<Timestamp>) -> Result<(), SettingsError> {
        self.write(LOST_COMMITS, at.map(|at| at.0).as_ref())
    }

    /// Records by how many ms the test clock is ahead. Blocks for a disk write.
    pub fn record_test_clock(&self, ahead_ms: i64) -> Result<(), SettingsError> {
        self.write(TEST_CLOCK, Some(&ahead_ms))
    }

    /// Records the number of partitions of `dibs.claims` at the first start, and refuses another one later:
    /// campaigns would belong to other partitions.
    pub(crate) fn fix_partitions(&self, count: usize) -> Result<(), FlowError> {
        if self.current().partitions.is_none() {
            self.write(PARTITIONS, Some(&count))?;
        }
        match self.current().partitions {
            Some(first) if first != count => Err(FlowError::Partitions { first, now: count }),
            _ => Ok(()),
        }
    }

    /// The value that a node has shared last under this name.
    pub fn shared_value(&self, name: &str) -> Option<String> {
        self.current().shared_values.get(name).cloned()
    }

    /// Shares a value with all nodes, also later ones, or removes it. Blocks for a write if that changes it.
    pub fn set_shared_value(&self, name: &str, value: Option<&str>) -> Result<(), SettingsError> {
        if self.shared_value(name).as_deref() == value {
            return Ok(());
        }
        self.write(&format!("{SHARED_VALUE}{name}"), value.as_ref())
    }

    /// All API keys, by name.
    pub fn keys(&self) -> Vec<ApiKey> {
        self.current().keys.iter().cloned().collect()
    }

    /// Whether there is any API key, valid or expired.
    pub fn has_keys(&self) -> bool {
        !self.current().keys.is_empty()
    }

    /// The API key of a token, unless it is unknown, revoked or expired.
    pub fn key_of(&self, token: TokenHash) -> Option<ApiKey> {
        let current = self.current();
        let key = current.keys.by_token(token)?;
        key.is_valid_at(self.clock.now()).then(|| key.clone())
    }

    /// The latest recorded use of an API key in the console.
    pub fn console_used_at(&self, name: &str) -> Option<Timestamp> {
        self.current().console_uses.get(name).copied()
    }

    /// Records that an API key has opened the console, unless a recent use is recorded. Can block for a disk
    /// write.
    pub fn record_console_use(&self, name: &str) -> Result<(), SettingsError> {
        let now = self.clock.now();
        if self.console_used_at(name).is_some_and(|at| now < at.plus_seconds(CONSOLE_USE_SECONDS)) {
            return Ok(());
        }
        self.write(&format!("{CONSOLE_USE}{name}"), Some(&now.0))
    }

    /// Creates an API key. Its token is in the result and nowhere else. `admin_exists` says that another key,
    /// which is not in the log, has the role admin. Blocks for a disk write.
    pub fn create_key(
        &self,
        name: KeyName,
        display_name: Option<String>,
        role: Role,
        expires_at: Option<Timestamp>,
        created_by: &str,
        admin_exists: bool,
    ) -> Result<(ApiKey, Token), KeyError> {
        let _change = self.change.lock().expect("no panic while locked");
        self.check_new_key(&name, role, admin_exists)?;
        let token = Token::random();
        let key = ApiKey::new(name, display_name, role, &token, self.clock.now(), expires_at, created_by);
        self.write(&format!("{API_KEY}{}", key.name), Some(&key)).map_err(KeyError::Log)?;
        Ok((key, token))
    }

    /// Revokes an API key, at once. Blocks for a disk write.
    pub fn revoke_key(&self, name: &KeyName, admin_exists: bool) -> Result<(), KeyError> {
        let _change = self.change.lock().expect("no panic while locked");
        self.check_revocation(name, admin_exists)?;
        self.write::<()>(&format!("{API_KEY}{name}"), None).map_err(KeyError::Log)
    }

    /// The rejection that [`Settings::create_key`] would give now.
    pub fn check_new_key(&self, name: &KeyName, role: Role, admin_exists: bool) -> Result<(), KeyError> {
        let keys = &self.current().keys;
        if keys.get(name).is_some() {
            return Err(KeyError::Exists(name.clone()));
        }
        let has_admin = role == Role::Admin || admin_exists || keys.has_admin_without(None, self.clock.now());
        if has_admin { Ok(()) } else { Err(KeyError::NoAdmin) }
    }

    /// The rejection that [`Settings::revoke_key`] would give now.
    pub fn check_revocation(&self, name: &KeyName, admin_exists: bool) -> Result<(), KeyError> {
        let keys = &self.current().keys;
        let key = keys.get(name).ok_or_else(|| KeyError::Unknown(name.clone()))?;
        let last_admin = key.role == Role::Admin && !keys.has_admin_without(Some(name), self.clock.now());
        if last_admin && !admin_exists && keys.len() > 1 { Err(KeyError::NoAdmin) } else { Ok(()) }
    }

    /// Waits until the replica of the topic has everything below `end`, and applies it.
    pub(crate) async fn reached(&self, end: Offset) -> Result<(), dibs_log::Closed> {
        if let Some(last) = end.checked_sub(1) {
            self.log.committed(last).await?;
        }
        if let Err(error) = self.catch_up() {
            tracing::error!(%error, "the settings cannot be read");
        }
        Ok(())
    }

    fn current(&self) -> RwLockReadGuard<'_, Current> {
        self.current.read().expect("no panic while locked")
    }

    /// Appends a setting durably, and applies it. Without a value the setting is removed.
    fn write<T: Serialize>(&self, key: &str, value: Option<&T>) -> Result<(), SettingsError> {
        let value = value.map(|v| serde_json::to_vec(v).expect("a setting is JSON"));
        self.write_bytes(key, value.as_deref())
    }

    fn write_bytes(&self, key: &str, value: Option<&[u8]>) -> Result<(), SettingsError> {
        let mut record = BatchBuilder::new();
        record.push(Some(key.as_bytes()), value);
        self.append(record)
    }

    fn append(&self, record: BatchBuilder) -> Result<(), SettingsError> {
        self.writer.write(&self.writer.encode(record))?;
        Ok(self.catch_up()?)
    }

    /// Applies the records that were committed since the last time, by this node or by another one.
    pub(crate) fn catch_up(&self) -> Result<(), RecordError> {
        self.current.write().expect("no panic while locked").catch_up(&self.log)
    }
}

impl Current {
    fn read(store: &Store) -> Result<Current, RecordError> {
        let mut current = Current::default();
        if let Some(log) = store.partition(SETTINGS_TOPIC, 0) {
            current.catch_up(&log)?;
        }
        Ok(current)
    }

    fn catch_up(&mut self, log: &Arc<PartitionLog>) -> Result<(), RecordError> {
        let mut reader = RecordReader::new(log.clone(), self.next, Isolation::All);
        reader.pass_all(|record| self.apply(record))?;
        self.next = reader.next_offset();
        Ok(())
    }

    /// Applies one record. A setting that this version does not know is left alone.
    fn apply(&mut self, record: &Entry<'_>) {
        let Some(key) = record.key.and_then(|key| std::str::from_utf8(key).ok()) else { return };

        if key == SECRET {
            // The first fingerprint of a secret counts, because coupon codes were made with that secret.
            self.installation = self.installation.take().or(decode_value(record));
        } else if key == PARTITIONS {
            self.partitions = self.partitions.or(decode_value(record));
        } else if key == LOST_COMMITS {
            self.commits_lost_at = decode_value(record).map(Timestamp);
        } else if key == TEST_CLOCK {
            self.test_clock_ahead_ms = decode_value(record).or(self.test_clock_ahead_ms);
        } else if let Some(Ok(name)) = key.strip_prefix(API_KEY).map(KeyName::new) {
            self.replace_key(&name, decode_value(record));
        } else if let Some(name) = key.strip_prefix(CONSOLE_USE) {
            if let Some(at) = decode_value(record) {
                self.console_uses.insert(name.to_owned(), Timestamp(at));
            }
        } else if let Some(name) = key.strip_prefix(SHARED_VALUE) {
            match decode_value(record) {
                Some(value) => self.shared_values.insert(name.to_owned(), value),
                None => self.shared_values.remove(name),
            };
        } else if let Some(id) = key.strip_prefix(journal::PREFIX) {
            self.journal.apply(id, record);
        } else {
            self.attachments.apply(key, record);
        }
    }

    fn replace_key(&mut self, name: &KeyName, key: Option<ApiKey>) {
        // A new key can have the name of a revoked one.
        self.console_uses.remove(name.as_str());
        match key {
            Some(key) if key.name == *name => self.keys.insert(key),
            // An unreadable key must not keep the rights of the one that it replaces.
            _ => self.keys.remove(name),
        }
    }
}

/// `None` if the record removes its setting, or if it cannot be read.
fn decode_value<T: DeserializeOwned>(record: &Entry<'_>) -> Option<T> {
    serde_json::from_slice(record.value?).ok()
}

/// Encodes the record that sets or clears [`Settings::commits_lost_at`].
pub fn lost_commits_batch(at: Option<Timestamp>) -> Vec<u8> {
    let mut batch = BatchBuilder::new();
    batch.push(Some(LOST_COMMITS.as_bytes()), at.map(|at| at.0.to_string().into_bytes()).as_deref());
    batch.finish(0)
}

impl From<SettingsError> for FlowError {
    fn from(error: SettingsError) -> FlowError {
        FlowError::Write(error.to_string())
    }
}

/// Rejects a secret that is not the log's. A log without a fingerprint accepts every secret.
pub(crate) fn check_secret(store: &Store, secret: &Secret) -> Result<(), FlowError> {
    match read_fingerprint(store)? {
        Some(recorded) if recorded != secret.fingerprint() => Err(WrongSecret.into()),
        _ => Ok(()),
    }
}

/// The fingerprint of a log's secret, by which a ledger names its installation.
pub fn read_fingerprint(store: &Store) -> Result<Option<String>, FlowError> {
    Ok(Current::read(store)?
        .installation
        .map(|recorded| recorded.fingerprint.trim_start_matches(TEST_CLOCK_PREFIX).into()))
}

/// Like [`Settings::shared_value`], for a log that no pipeline has opened.
pub fn read_shared_value(store: &Store, name: &str) -> Result<Option<String>, RecordError> {
    Ok(Current::read(store)?.shared_values.remove(name))
}

/// Like [`Settings::set_shared_value`], for a log that no pipeline has opened.
pub fn write_shared_value(store: &Store, name: &str, value: &str) -> Result<(), SettingsError> {
    let Some(log) = store.partition(SETTINGS_TOPIC, 0) else { return Ok(()) };
    let settings = Settings::new(log, None, Clock::default());
    settings.catch_up()?;
    settings.set_shared_value(name, Some(value))
}

/// Whether a log has made personal links.
pub fn has_made_links(store: &Store) -> Result<bool, RecordError> {
    Ok(!Current::read(store)?.attachments.link_kinds.is_empty())
}

/// By how many ms the test clock of a log is ahead. `None` if the log has no test clock.
pub fn read_test_clock(store: &Store) -> Result<Option<i64>, RecordError> {
    // The first record tells, so a real log is not read to its end.
    let Some(installation) = read_installation(store)?.filter(Installation::has_test_clock) else {
        return Ok(None);
    };
    let at_start = installation.test_clock_start.map_or(0, |start| start.ahead_ms);
    Ok(Some(Current::read(store)?.test_clock_ahead_ms.unwrap_or(at_start)))
}

/// The [start](FlowConfig::test_clock_start) with which a log was created.
pub fn read_test_clock_start(store: &Store) -> Result<Option<Timestamp>, RecordError> {
    let start = read_installation(store)?.and_then(|installation| installation.test_clock_start);
    Ok(start.map(|start| Timestamp(start.at_ms)))
}

fn read_installation(store: &Store) -> Result<Option<Installation>, RecordError> {
    let Some(log) = store.partition(SETTINGS_TOPIC, 0) else { return Ok(None) };
    Ok(read_record(&log, 0, |record| serde_json::from_slice(record.value?).ok())?.flatten())
}
