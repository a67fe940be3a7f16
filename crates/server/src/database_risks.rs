//! Finds what works today in the databases of a server, and will cause trouble later.

use std::{sync::Arc, time::Duration};

use dibs_api::findings::{Finding, FindingKind};
use dibs_cluster::Database;
use dibs_flow::Flow;
use dibs_health::{Activity, Report, TaskKind};
use dibs_ledger::{AnyLedger, Ledger, outbox::record_of};
use dibs_sql::{SqlError, TransientCause};
use tokio::time::timeout;

use crate::config::ServerConfig;

const TIMEOUT: Duration = Duration::from_secs(2);
/// Age from which an event counts as unread, in seconds. `dibs relay` would have deleted it by then.
const UNREAD_SECONDS: u32 = 60;

#[derive(Clone)]
pub(crate) struct DatabaseRisks {
    log: Option<Database>,
    ledger: Arc<AnyLedger>,
    /// Whether this server leaves its events in the outbox.
    leaves_events: bool,
}

impl DatabaseRisks {
    pub(crate) fn new(config: &ServerConfig, ledger: &Arc<AnyLedger>) -> DatabaseRisks {
        let leaves_events = config.events.is_none() && config.flow.stores_events;
        DatabaseRisks { log: config.log_database().cloned(), ledger: ledger.clone(), leaves_events }
    }

    /// Returns the risks of the log's commit settings and of the outbox.
    pub(crate) async fn find(self, flow: Arc<Flow>) -> Vec<Finding> {
        let (settings, unread) =
            tokio::join!(self.check_durability(), timeout(TIMEOUT, self.check_outbox(&flow)));
        settings.into_iter().chain(unread.ok().flatten()).collect()
    }

    async fn check_durability(&self) -> Option<Finding> {
        let kind = FindingKind::UnsyncedCommits;
        match timeout(TIMEOUT, self.log.as_ref()?.find_unsafe_settings()).await {
            Ok(Ok(found)) => found.map(|settings| kind.with(settings)),
            // This probe opens a connection of its own.
            Ok(Err(SqlError::Transient { cause: TransientCause::ConnectionLimit, detail })) => {
                Some(FindingKind::FewConnections.with(detail))
            }
            Ok(Err(error)) => Some(kind.unchecked(error)),
            Err(_) => Some(kind.unchecked(format!("no response within {} s", TIMEOUT.as_secs()))),
        }
    }

    /// Looks at the outbox unless a relay of this Dibs has it, which reports its own failures.
    async fn check_outbox(&self, flow: &Flow) -> Option<Finding> {
        let is_waiting = |task: &Report| task.kind == TaskKind::Relay && task.activity == Activity::Standby;
        let is_locked_out = !flow.is_in_cluster() && flow.health().reports().iter().any(is_waiting);
        let kind = match (self.leaves_events, is_locked_out) {
            (true, _) => FindingKind::UnreadEvents,
            (false, true) => FindingKind::OutboxLocked,
            (false, false) => return None,
        };
        self.has_unread_events(flow).await.then(|| kind.found())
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
