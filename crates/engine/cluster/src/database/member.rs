//! Shares the issuing between the nodes. Each one renews a lease row, and all derive the same assignment from these rows.
//!
//! Two nodes can briefly disagree. The ledger does not depend on the leases: its epoch keeps a replaced node from writing.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use dibs_flow::Flow;
use dibs_health::TaskKind;
use dibs_presses::{SharedPresses, gap_batch};
use dibs_sql::{Sql, SqlError, Value};
use tokio::time::{Instant, sleep};

use super::{
    schema::NODES,
    session::{Row, Session, numbers, random_id},
};

/// Time between two renewals.
const INTERVAL: Duration = Duration::from_secs(1);
/// Time without a renewal after which a node counts as dead.
const LEASE: Duration = Duration::from_secs(4);
/// Age in ms from which a lease counts. After an outage of the database, all nodes are back by then, and none takes every partition.
const WARM_UP_MS: i64 = 900;
/// How long before and after its last renewal a dead node may have lost attempts, in ms.
const UNRECORDED_MS: i64 = 2_000;

/// A row of the table.
struct Lease {
    id: i64,
    joined_ms: i64,
    seen_ms: i64,
    /// The time of the database when the row was read.
    now_ms: i64,
    /// How far the ledger is in the node's partitions, as `PARTITION:OFFSET` separated by spaces.
    issued: String,
}

impl Lease {
    fn of(mut row: Row) -> Result<Lease, SqlError> {
        let [id, joined_ms, seen_ms, now_ms] = numbers(&row)?;
        Ok(Lease {
            id,
            joined_ms,
            seen_ms,
            now_ms,
            issued: row.pop().and_then(Value::into_text).unwrap_or_default(),
        })
    }

    fn has_expired(&self) -> bool {
        self.now_ms - self.seen_ms >= LEASE.as_millis() as i64
    }

    fn issued(&self, partition: u32) -> Option<u64> {
        let prefix = format!("{partition}:");
        self.issued.split(' ').find_map(|entry| entry.strip_prefix(&prefix)?.parse().ok())
    }
}

/// The leases that get partitions, in turn. The oldest is first, so a new node does not move the only partition.
fn owners(leases: &[Lease]) -> Vec<&Lease> {
    let counts = |lease: &&Lease| !lease.has_expired() && lease.now_ms - lease.joined_ms >= WARM_UP_MS;
    let mut owners = Vec::from_iter(leases.iter().filter(counts));
    owners.sort_by_key(|lease| (lease.joined_ms, lease.id));
    owners
}

/// Whether any node has a lease that has not expired.
pub(super) async fn any_is_running(session: &mut Session) -> Result<bool, SqlError> {
    Ok(read_leases(session).await?.iter().any(|lease| !lease.has_expired()))
}

async fn read_leases(session: &mut Session) -> Result<Vec<Lease>, SqlError> {
    let sql =
        format!("SELECT id, joined_ms, seen_ms, {}, issued FROM {}", session.now_ms(), session.table(NODES));
    session.query(&Sql::new(sql)).await?.into_iter().map(Lease::of).collect()
}

/// This node among the others.
pub(super) struct Member {
    session: Session,
    id: i64,
    presses: Option<Arc<dyn SharedPresses>>,
    assigned: BTreeSet<u32>,
    /// Takes the number of leases that have not expired.
    running_nodes: Arc<AtomicU64>,
}

impl Member {
    pub(super) fn new(
        session: Session,
        presses: Option<Arc<dyn SharedPresses>>,
        running_nodes: Arc<AtomicU64>,
    ) -> Member {
        Member { session, id: random_id(), presses, assigned: BTreeSet::new(), running_nodes }
    }

    /// Renews the lease, and assigns partitions to the pipeline. Starts when that has replayed the log.
    pub(super) async fn take_part(&mut self, flow: &Flow) -> ! {
        flow.replayed().await;
        let task = flow.health().register(TaskKind::Lease, "");
        let _running = task.running();
        let mut renewed_at = Instant::now();
        loop {
            match task.track(self.step(flow)).await {
                Ok(()) => renewed_at = Instant::now(),
                // The follower logs a database that is down.
                Err(error) => tracing::debug!(%error, "the lease was not renewed"),
            }
            if renewed_at.elapsed() >= LEASE {
                self.assign(flow, BTreeSet::new());
            }
            sleep(INTERVAL).await;
        }
    }

    /// Gives up the lease, so that other nodes take over at once.
    pub(super) async fn leave(&mut self) -> Result<(), SqlError> {
        let sql = Sql::new(format!("DELETE FROM {} WHERE id = ", self.session.table(NODES))).param(self.id);
        self.session.execute(&sql).await.map(drop)
    }

    async fn step(&mut self, flow: &Flow) -> Result<(), SqlError> {
        self.renew(flow).await?;
        let leases = read_leases(&mut self.session).await?;
        self.running_nodes
            .store(leases.iter().filter(|lease| !lease.has_expired()).count() as u64, Ordering::Relaxed);
        let (owners, mut own) = (owners(&leases), BTreeSet::new());
        for (partition, owner) in flow.partitions().iter().zip(owners.iter().cycle()) {
            if owner.id == self.id {
                own.insert(partition.number);
            } else if let Some(next) = owner.issued(partition.number) {
                partition.follow_issuer(next);
            }
        }
        self.assign(flow, own);
        if owners.iter().any(|owner| owner.id == self.id) {
            for dead in leases.iter().filter(|lease| lease.has_expired()) {
                self.remove(dead).await?;
            }
        }
        Ok(())
    }

    /// A node whose lease has expired joins as the newest one, because another node may have its partitions.
    async fn renew(&mut self, flow: &Flow) -> Result<(), SqlError> {
        let own = flow
            .partitions()
            .iter()
            .filter(|p| self.assigned.contains(&p.number) && p.issuance.next_offset() > 0);
        let issued =
            Vec::from_iter(own.map(|p| format!("{}:{}", p.number, p.issuance.next_offset()))).join(" ");
        let (table, now) = (self.session.table(NODES), self.session.now_ms());
        let renew = Sql::new(format!("UPDATE {table} SET seen_ms = {now}, issued = ")).param(issued);
        let renew =
            renew.text(&format!(" WHERE seen_ms > {now} - {} AND id = ", LEASE.as_millis())).param(self.id);
        if self.session.execute(&renew).await? == 0 {
            self.assign(flow, BTreeSet::new());
            self.leave().await?;
            let join = Sql::new(format!("INSERT INTO {table} VALUES ("))
                .param(self.id)
                .text(&format!(", {now}, {now}, '')"));
            self.session.execute(&join).await?;
        }
        Ok(())
    }

    /// Deletes the lease of a dead node, and records that its last attempts may be missing.
    async fn remove(&mut self, dead: &Lease) -> Result<(), SqlError> {
        let sql = Sql::new(format!("DELETE FROM {} WHERE id = ", self.session.table(NODES))).param(dead.id);
        if self.session.execute(&sql.text(" AND seen_ms = ").param(dead.seen_ms)).await? == 1
            && let Some(presses) = &self.presses
        {
            presses.push(gap_batch(dead.seen_ms - UNRECORDED_MS, dead.seen_ms + UNRECORDED_MS));
        }
        Ok(())
    }

    fn assign(&mut self, flow: &Flow, partitions: BTreeSet<u32>) {
        if partitions != self.assigned {
            tracing::info!(?partitions, "issuing");
            flow.assign(partitions.clone());
            self.assigned = partitions;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_live_nodes_own_the_first_partitions() {
        let lease = |(id, joined_ms, seen_ms)| Lease {
            id,
            joined_ms,
            seen_ms,
            now_ms: 100_000,
            issued: String::new(),
        };
        let (dead, new) = ((1, 0, 96_000), (2, 99_500, 99_500));
        let leases = [dead, new, (3, 50_000, 96_001), (4, 10_000, 99_000)].map(lease);
        assert_eq!(Vec::from_iter(owners(&leases).iter().map(|lease| lease.id)), [4, 3]);
    }
}
