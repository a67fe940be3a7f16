//! Finds the settings with which a database can lose acknowledged commits.

use std::collections::HashMap;

use dibs_sql::SqlError;
use futures_util::future::BoxFuture;

use super::session::Database;
use crate::ClusterError;

/// `synchronous_commit` does not matter, because each write of the log sets it.
const POSTGRES: &[&str] = &["SELECT 'fsync'::text, current_setting('fsync')"];
const MYSQL: &[&str] = &[
    "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('innodb_flush_log_at_trx_commit', 'log_bin', 'sync_binlog') \
     OR Variable_name LIKE 'rpl_semi_sync%'",
    "SHOW GLOBAL STATUS LIKE 'Rpl_semi_sync%status'",
];

impl Database {
    /// Rejects an unsafe database before it gets a log. Afterwards, a restart during a rush must not fail.
    pub(super) async fn check_durability(&self, is_accepted: bool) -> Result<(), ClusterError> {
        if is_accepted {
            return Ok(());
        }
        match self.find_unsafe_settings().await? {
            Some(risk) => Err(ClusterError::UnsyncedCommits(risk)),
            None => Ok(()),
        }
    }

    /// Says what to change so that no crash or failover loses wins. `None` if no setting is known as unsafe.
    pub fn find_unsafe_settings(&self) -> BoxFuture<'_, Result<Option<String>, SqlError>> {
        Box::pin(async move {
            let mut session = self.session();
            let mut settings = HashMap::new();
            for query in if session.is_postgres() { POSTGRES } else { MYSQL } {
                for row in session.query_texts(query).await? {
                    if let [Some(name), Some(value)] = &row[..] {
                        settings.insert(name.to_lowercase(), value.to_lowercase());
                    }
                }
            }
            let remedies = remedies(&settings).join("; ");
            Ok((!remedies.is_empty()).then_some(remedies))
        })
    }
}

/// Returns one instruction for the operator for each unsafe setting of PostgreSQL, MySQL or MariaDB.
fn remedies(settings: &HashMap<String, String>) -> Vec<String> {
    let has = |name: &str, value: &str| settings.get(name).is_some_and(|actual| actual == value);
    let mut remedies = Vec::new();

    if has("fsync", "off") {
        remedies.push("set fsync = on".to_owned());
    }
    let flush = "innodb_flush_log_at_trx_commit";
    if has(flush, "0") || has(flush, "2") {
        remedies.push(format!("set {flush} = 1"));
    }
    if has("log_bin", "on") && !has("sync_binlog", "1") {
        remedies.push("set sync_binlog = 1".to_owned());
    }

    // MySQL 8.0.26 has renamed the plugin.
    for plugin in ["rpl_semi_sync_master", "rpl_semi_sync_source"] {
        if !has(&format!("{plugin}_enabled"), "on") {
            continue;
        }
        if has(&format!("{plugin}_status"), "off") {
            remedies.push("semi-synchronous replication has timed out, so repair the replica".to_owned());
        }
        if has(&format!("{plugin}_wait_point"), "after_commit") {
            remedies.push(format!("set {plugin}_wait_point = AFTER_SYNC"));
        }
    }
    remedies
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_is_unsafe_only_while_its_feature_is_in_use() {
        let advise = |settings: &str| {
            let pairs = settings.split(' ').filter_map(|pair| pair.split_once('='));
            remedies(&pairs.map(|(name, value)| (name.into(), value.into())).collect()).concat()
        };
        for (feature, setting, remedy) in [
            ("log_bin", "sync_binlog=0", "sync_binlog = 1"),
            ("rpl_semi_sync_source_enabled", "rpl_semi_sync_source_status=off", "timed out"),
            ("rpl_semi_sync_master_enabled", "rpl_semi_sync_master_wait_point=after_commit", "AFTER_SYNC"),
        ] {
            assert!(advise(&format!("{feature}=on {setting}")).contains(remedy), "{setting}");
            assert_eq!(advise(&format!("{feature}=off {setting}")), "");
        }
    }
}
