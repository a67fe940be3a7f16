//! What a data directory remembers of its ledger and its coupon table. Copies of the folder remember it too.
//!
//! A part of this memory is also in the log. So a node on an empty folder has it, and so does a log that has
//! moved.

use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use dibs_flow::Flow;
use dibs_log::{
    Store,
    folder::{COUPON_TABLE_FILE, LEDGER_FILE, MOVED_FILE, OTHER_LEDGER_FILE, PROTECTIONS_FILE, TOPICS_FILE},
};
use dibs_sql::DatabaseUrl;

use crate::{config::ServerConfig, error::InvalidConfig};

/// The files that the log remembers too.
const SHARED_FILES: [&str; 2] = [COUPON_TABLE_FILE, PROTECTIONS_FILE];

/// Whether the folder has a coupon table of the shop.
pub fn has_coupon_table(folder: &Path) -> bool {
    folder.join(COUPON_TABLE_FILE).exists()
}

/// Whether the last server of this log has filled a coupon table of the shop, on any node.
pub fn has_filled_table(store: &Store) -> anyhow::Result<bool> {
    Ok(store.get(COUPON_TABLE_FILE)?.is_some()
        || dibs_flow::read_shared_value(store, COUPON_TABLE_FILE)?.is_some())
}

/// The file of `--coupon-table` that the folder's last server has used.
pub fn coupon_table_file(folder: &Path) -> Option<PathBuf> {
    std::fs::read_to_string(folder.join(COUPON_TABLE_FILE)).ok().map(PathBuf::from)
}

/// Whether a folder has a log whose coupons are not in its default ledger.
pub fn has_ledger_elsewhere(folder: &Path) -> bool {
    let has = |name| folder.join(name).exists();
    has(TOPICS_FILE) && (!has(LEDGER_FILE) || has(OTHER_LEDGER_FILE))
}

/// The ledger of the folder's last server, if that is an SQLite file other than the default one.
pub fn sqlite_ledger_elsewhere(folder: &Path) -> Option<PathBuf> {
    match std::fs::read_to_string(folder.join(OTHER_LEDGER_FILE)).ok()?.parse().ok()? {
        DatabaseUrl::Sqlite(file) => Some(file),
        _ => None,
    }
}

/// The URL of the ledger of the folder's last server, without its password. It is empty if an earlier release
/// has not recorded it. `None` if no server has used the folder.
pub fn last_ledger(folder: &Path) -> Option<String> {
    let own = folder.join(LEDGER_FILE);
    let other = std::fs::read_to_string(folder.join(OTHER_LEDGER_FILE)).ok();
    other.or_else(|| own.exists().then(|| own.display().to_string()))
}

/// The ledger for a command that names none. Fails if the folder's coupons are in another one.
pub fn default_ledger(folder: &Path) -> anyhow::Result<DatabaseUrl> {
    let own = folder.join(LEDGER_FILE);
    if let Ok(url) = std::fs::read_to_string(folder.join(OTHER_LEDGER_FILE)) {
        let other = if url.is_empty() { "another ledger" } else { &url };
        bail!(
            "the coupons of {} are in {other}: set --ledger as for `dibs serve`. To use the folder's own ledger instead, set --ledger {}",
            folder.display(),
            own.display()
        );
    }
    Ok(DatabaseUrl::Sqlite(own))
}

/// The ledger of the folder's last server, unless it is this one or no longer exists.
pub fn other_ledger(folder: &Path, given: &DatabaseUrl) -> Option<String> {
    let used = match std::fs::read_to_string(folder.join(OTHER_LEDGER_FILE)) {
        Ok(name) => name.parse().ok()?,
        Err(_) if matches!(given, DatabaseUrl::Sqlite(_)) => DatabaseUrl::Sqlite(folder.join(LEDGER_FILE)),
        // Earlier releases have not recorded their database server.
        Err(_) => return None,
    };
    let place = |url: &DatabaseUrl| match url {
        DatabaseUrl::Sqlite(file) => Some(file.canonicalize().ok()?.display().to_string()),
        server => Some(server.to_string()),
    };
    place(&used).filter(|used| Some(used) != place(given).as_ref())
}

/// The flags without which no server starts on a folder, with their last values. A URL lacks its password.
pub fn needed_flags(folder: &Path) -> Vec<(&'static str, String)> {
    let flag = |(file, name, unknown): (&str, &'static str, &str)| {
        let value = std::fs::read_to_string(folder.join(file)).ok()?;
        Some((name, if value.is_empty() { unknown.to_owned() } else { value }))
    };
    [(OTHER_LEDGER_FILE, "ledger", "URL"), (COUPON_TABLE_FILE, "coupon-table", "FILE")]
        .into_iter()
        .filter_map(flag)
        .collect()
}

/// Rejects a folder whose log has moved, and settings that do not mention its ledger or its coupon table.
/// Changes nothing.
pub(crate) fn check(config: &ServerConfig) -> anyhow::Result<()> {
    if let (None, Ok(url)) = (&config.cluster, std::fs::read_to_string(config.data.join(MOVED_FILE))) {
        bail!(
            "{} is only a replica of the log in {url}. On its own, this server would give out the same coupons as the nodes there. Start \
             with --log, or move the log with `dibs migrate` (docs/database-log.md)",
            config.data.display()
        );
    }
    if config.has_default_ledger {
        default_ledger(&config.data)?;
    }
    check_coupon_table(config)?;
    if has_own_ledger(config) && has_ledger_elsewhere(&config.data) {
        tracing::warn!(
            "the coupons of this log are not in {LEDGER_FILE} yet. If you use a database server, add --ledger"
        );
    }
    Ok(())
}

fn check_coupon_table(config: &ServerConfig) -> anyhow::Result<()> {
    if has_coupon_table(&config.data) && config.flow.is_checkout_in_shop.is_none() {
        bail!(
            "{} fills a coupon table of your shop: set --coupon-table. To give that table up, start once with \
             --coupon-table off --drop-protections. It then gets no more changes, and cancellations no longer ask it",
            config.data.display()
        );
    }
    Ok(())
}

/// Whether the latest server on the folder has used this shared ledger. `None` if the folder names none.
pub(crate) fn has_same_ledger(config: &ServerConfig) -> Option<bool> {
    std::fs::read_to_string(config.data.join(OTHER_LEDGER_FILE)).ok().map(|name| name == config.ledger_name)
}

pub(crate) fn has_own_ledger(config: &ServerConfig) -> bool {
    // The file may not exist yet.
    let resolved = |file: &Path| file.canonicalize().or_else(|_| std::path::absolute(file)).ok();
    matches!(&config.ledger, DatabaseUrl::Sqlite(file) if resolved(file) == resolved(&config.data.join(LEDGER_FILE)))
}

/// Records the ledger and the coupon table of a server whose ledger has not been rejected.
pub(crate) fn save_ledger_and_table_names(store: &Store, config: &ServerConfig) -> anyhow::Result<()> {
    let files = [
        (OTHER_LEDGER_FILE, (!has_own_ledger(config)).then(|| config.ledger_name.clone())),
        (COUPON_TABLE_FILE, config.coupon_table_file.as_ref().map(|file| file.display().to_string())),
    ];
    for (name, text) in files {
        let written = store.get(name).and_then(|old| match text.map(String::into_bytes) {
            new if new == old => Ok(()),
            Some(new) => store.put_file(name, &new),
            None => store.remove(name),
        });
        written.with_context(|| format!("cannot change {name} in {}", config.data.display()))?;
    }
    Ok(())
}

/// Gives the folder the shared files that it lacks, and rejects settings that do not fit them.
pub(crate) fn adopt_shared(flow: &Flow, config: &ServerConfig) -> anyhow::Result<()> {
    for name in SHARED_FILES {
        if let (None, Some(shared)) = (flow.store().get(name)?, flow.settings().shared_value(name)) {
            flow.store().put_file(name, shared.as_bytes())?;
        }
    }
    check_coupon_table(config).context(InvalidConfig)
}

/// Records in the log whether the folder has a coupon table.
pub(crate) fn share_coupon_table(flow: &Flow) -> anyhow::Result<()> {
    let bytes = flow.store().get(COUPON_TABLE_FILE)?;
    let text = bytes.as_deref().map(String::from_utf8_lossy);
    Ok(flow.settings().set_shared_value(COUPON_TABLE_FILE, text.as_deref())?)
}
