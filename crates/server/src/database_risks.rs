//! Finds what works today in the databases of a server, and will cause trouble later.

use std::{sync::Arc, time::Duration};

use dibs_api::{hazards::Hazard, live::CheckName};
use dibs_cluster::Database;
use dibs_flow::Flow;
use dibs_health::{Activity, Report, TaskKind};
use dibs_ledger::{AnyLedger, Ledger, outbox::record_of};
use dibs_routes::DatabaseRisk;
use tokio::time::timeout;

use crate::config::ServerConfig;

const TIMEOUT: Duration = Duration::from_secs(2);
/// Age from which an event counts as unread, in seconds. `dibs relay` would have deleted it by then.
const UNREAD_SECONDS: u32 = 60;
const UNREAD: &str = "Nobody removes events from the table outbox, so it grows for ever. Publish them with --events or `dibs relay`, \
                      or set --discard-events and empty the table";
const LOCKED: &str = "Events wait in the outbox, because another process has its lock and does not publish them. Stop that process";

#[derive(Clone)]
pub(crate) struct DatabaseRisks {
    log: Option<Database>,
    ledger: Arc<AnyLedger>,
    /// Whether this server leaves its events in the outbox.
    leaves_events: bool,
    accepts_unsynced_commits: bool,
}

impl DatabaseRisks {
    pub(crate) fn new(config: &ServerConfig, ledger: &Arc<AnyLedger>) -> DatabaseRisks {
        let leaves_events = config.events.is_none() && config.flow.stores_events;
        let accepts_unsynced_commits = config.accepted.contains(&Hazard::UnsyncedCommits);
        DatabaseRisks {
            log: config.log_database().cloned(),
            ledger: ledger.clone(),
            leaves_events,
            accepts_unsynced_commits,
        }
    }

    /// Returns the risks of the log's commit settings and of the outbox.
    pub(crate) async fn find(self, flow: Arc<Flow>) -> Vec<DatabaseRisk> {
        let (settings, unread) =
            tokio::join!(self.check_durability(), timeout(TIMEOUT, self.check_outbox(&flow)));
        let outbox = unread.ok().flatten().map(|message| DatabaseRisk {
            check: CheckName::Outbox,
            message: message.to_owned(),
            is_critical: false,
        });
        settings.into_iter().chain(outbox).collect()
    }

    async fn check_durability(&self) -> Option<DatabaseRisk> {
        let risk = |message, is_critical| DatabaseRisk { check: CheckName::Durability, message, is_critical };
        let cause = match timeout(TIMEOUT, self.log.as_ref()?.find_unsafe_settings()).await {
            Ok(Ok(found)) => return found.map(|message| risk(message, !self.accepts_unsynced_commits)),
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("no response within {} s", TIMEOUT.as_secs()),
        };
        Some(risk(format!("The commit settings of the database are unknown: {cause}"), false))
    }

    /// Looks at the outbox unless a relay of this Dibs has it, which reports its own failures.
    async fn check_outbox(&self, flow: &Flow) -> Option<&'static str> {
        let is_waiting = |task: &Report| task.kind == TaskKind::Relay && task.activity == Activity::Standby;
        let is_locked_out = !flow.is_in_cluster() && flow.health().reports().iter().any(is_waiting);
        let risk = self.leaves_events.then_some(UNREAD).or(is_locked_out.then_some(LOCKED))?;
        self.has_unread_events(flow).await.then_some(risk)
    }

    /// Another check reports a ledger that does not respond.
    async fn has_unread_events(&self, flow: &Flow) -> bool {
        for partition in flow.partitions() {
            let oldest = self.ledger.outbox(partition.number, "", 1).await.unwrap_or_default().pop();
            let time = oldest.and_then(|row| partition.time_of(record_of(&row.id)?.1));
            if time.is_some_and(|time| time.plus_seconds(UNREAD_SECONDS) < flow.clock().now()) {
                return true;
            }
        }
        false
    }
}
