//! The names of the files in a data directory, and how a file is replaced. The names are a format.

use std::{
    fs::{self, File},
    hash::{BuildHasher, RandomState},
    io::{self, Write},
    os::unix::fs::OpenOptionsExt,
    path::Path,
};

// The log, beside the folders of its partitions

/// The catalog of topics. Every data directory has it.
pub const TOPICS_FILE: &str = "topics";
/// Locked while a process uses the folder.
pub const LOCK_FILE: &str = ".lock";
/// Describes the log files after a clean stop.
pub const CLEAN_SHUTDOWN_FILE: &str = "clean-shutdown";
/// The recovery point of each partition. Everything below it is durable and was checked.
pub const RECOVERY_POINTS: &str = "recovery-point-offset-checkpoint";
/// The log start of each partition from which records were deleted.
pub const LOG_STARTS: &str = "log-start-offset-checkpoint";
/// The offset up to which each partition is compacted.
pub const CLEANED: &str = "cleaner-offset-checkpoint";
/// The offset below which compaction may have removed records. Never less than the one in [`CLEANED`].
pub const GAPS: &str = "gap-offset-checkpoint";

// The broker

/// Kafka's cluster id.
pub const CLUSTER_ID_FILE: &str = "cluster.id";
/// A line `user mechanism iterations salt stored-key server-key` for each SCRAM login. User, salt and keys
/// are in base64.
pub const SCRAM_FILE: &str = "scram.credentials";
/// The first producer id that is not reserved.
pub const PRODUCER_IDS_FILE: &str = "producer.ids";
/// File with all quotas. Each line has the fields `quota value entity…`. An entity has the form `type=name`,
/// with the name in base64, or `type=` for the default entity.
pub const QUOTAS_FILE: &str = "quotas";
/// File with the changes. Each line is `broker NAME VALUE`, `brokers NAME VALUE` or `group GROUP NAME VALUE`,
/// with the group and the value in Base64.
pub const BROKER_SETTINGS_FILE: &str = "settings";
/// File with all ACLs. Each line has the fields `resource pattern operation permission name principal host`.
/// The last three are in base64.
pub const ACLS_FILE: &str = "acls";

// The server

/// The secret, unless a setting has it.
pub const SECRET_FILE: &str = "secret.key";
/// The default ledger.
pub const LEDGER_FILE: &str = "ledger.db";
/// Only on a node of a cluster: a line `topic id` for each copied topic.
pub const COPIED_TOPICS_FILE: &str = "copied.topics";
/// Only on a node whose log is in a database: how far the copy is.
pub const COPIED_POSITION_FILE: &str = "copied.position";
/// Only on such a node: where it has last seen the log.
pub const WITNESS_FILE: &str = "copied.witness";
/// Only on such a node: the largest number of nodes that have run, once another one has run beside it. An
/// operator deletes it to go on with fewer.
pub const OTHER_NODES_FILE: &str = "other-nodes.seen";
/// The time at which a server last used the folder.
pub const LAST_SEEN: &str = "last-seen";
/// The latest keys of the identity provider.
pub const JWT_KEYS_FILE: &str = "jwt.keys";
/// The state of the writer of attempts. Exists only after a process has recorded all of them.
pub const PRESSES_FILE: &str = "presses.state";
/// A line `campaign partition topic-id offset progress` for each partition of an intake topic.
pub const INTAKE_FILE: &str = "intake.positions";

// What a server must not forget at its next start

/// Exists if the latest server has used another ledger than the folder's own. It has that URL, or is empty up
/// to format 4.
pub const OTHER_LEDGER_FILE: &str = "ledger.unused";
/// Exists if a server has written a coupon table of the shop, and none has given it up. It has the path of
/// the settings.
pub const COUPON_TABLE_FILE: &str = "coupon-table.used";
/// Exists if the ledger keeps the end of the log. It has the key, because `dibs erase` may lack the secret.
pub const TAIL_KEY_FILE: &str = "tail.key";
/// Exists after another server has taken over, until a ledger proves to belong to the log.
pub const REPLACED_FILE: &str = "replaced";
/// Exists while the log belongs to the nodes of a cluster, and this folder is only a copy. It says where the
/// log is.
pub const MOVED_FILE: &str = "moved";
/// The protections of the latest start or reload.
pub const PROTECTIONS_FILE: &str = "protections";

// Erasures

/// The latest erasure at the end of the retention period. Without it, the server only erases once more.
pub const ERASURE_FILE: &str = "erasure.state";
/// Exists while free pages or the write-ahead log of an SQLite ledger may have erased ids.
pub const OLD_PAGES_FILE: &str = "erasure.old-pages";
/// Folder of the files that a conversion is writing.
pub const CONVERTING: &str = ".converting";
/// The same folder when all files are complete.
pub const CONVERTED: &str = ".converted";
/// A line `number id` for each recent conversion, with the last one first.
pub const GENERATION: &str = ".generation";

// Copies

/// What a copied folder remembers of its source.
pub const COPY_STATE: &str = "copy.state";
/// [`COPY_STATE`] after a failover, until the log has recorded it.
pub const RESTORED: &str = "copy.restored";
/// Folder with the files of a round that is not complete.
pub const INCOMING: &str = "copy.incoming";
/// The same folder after its restore point is written, until its files are in their places.
pub const READY: &str = "copy.ready";
/// The receipts of wins that the ledger may lack, for the server that continues it.
pub const RECEIPTS_FILE: &str = "copy.receipts";
/// Shows whether the files of this folder were copied by another program.
pub const STAMP_FILE: &str = "copy.stamp";
/// The restore point of the latest successful copy of this folder.
pub const LAST_COPY: &str = ".last-copy";
/// The latest restore point of `dibs backup --follow`. An operator deletes it when no standby follows any
/// more.
pub const LAST_FOLLOWED: &str = ".last-followed";

// For each partition of `dibs.claims`

/// The snapshot of its state.
pub fn snapshot_file(partition: u32) -> String {
    format!("decider-{partition}.snapshot")
}

/// Whether a name is that of a [`snapshot_file`], or of one that was being written.
pub fn is_snapshot_file(name: &str) -> bool {
    name.starts_with("decider-") && name.contains(".snapshot")
}

/// Names the records whose events the ledger has left to the issuer. It belongs to one state of the ledger.
pub fn transit_file(partition: u32) -> String {
    format!("events-{partition}.transit")
}

/// Whether a name is that of a [`transit_file`].
pub fn is_transit_file(name: &str) -> bool {
    name.starts_with("events-") && name.ends_with(".transit")
}

/// An offset that the ledger has reached. If the ledger is behind it, its database has lost commits.
pub fn position_file(partition: u32) -> String {
    format!("issuer-{partition}.position")
}

/// The offset before which every event is published.
pub fn published_file(partition: u32) -> String {
    format!("events-{partition}.published")
}

/// The mode of a file that only its owner can access.
pub const PRIVATE: u32 = 0o600;

/// Replaces a small file atomically and durably. Several processes may do so at once. With an open log, use
/// [`Store::put_file`](crate::Store::put_file).
pub fn replace_file(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    let mut new = path.as_os_str().to_owned();
    new.push(format!(".{:016x}.tmp", RandomState::new().hash_one(std::process::id())));
    let mut file = File::options().write(true).create_new(true).mode(mode).open(&new)?;
    let written = file.write_all(bytes).and_then(|()| file.sync_all()).and_then(|()| fs::rename(&new, path));
    written.inspect_err(|_| drop(fs::remove_file(&new)))?;
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
    File::open(folder.unwrap_or(Path::new(".")))?.sync_all()
}
