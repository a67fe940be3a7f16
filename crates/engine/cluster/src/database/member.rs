//! Shares the issuing between the nodes. Each one renews a lease row, and all derive the same assignment from
//! these rows. Their number also shares the limit of claims in flight (docs/decisions/0016).
//!
//! Two nodes can briefly disagree. The ledger does not depend on the leases: its epoch keeps a replaced node
//! from writing.

use std::{collections::BTreeSet, pin::pin, sync::Arc, time::Duration};

use dibs_flow::Flow;
use dibs_health::TaskKind;
use dibs_log::{Store, folder::OTHER_NODES_FILE};
use dibs_presses::{SharedPresses, gap_batch, now_us};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::{
    storage::{LEASE_MS, Lease, LogStorage, Place},
    tenure::{Renewal, Tenure},
    vitals::{SharedVitals, WORKED},
    witness::{Witness, nodes_seen},
};
use crate::ClusterError;

/// Time between two renewals.
const INTERVAL: Duration = Duration::from_secs(1);
/// Age in ms from which a lease counts. After an outage of the database, all nodes are back by then, and none
/// takes every partition.
const WARM_UP_MS: i64 = 900;
/// Time between two looks at the place of the log, while the database works.
const PLACE_INTERVAL: Duration = Duration::from_secs(5);
/// How long before and after its last renewal a dead node may have lost attempts, in ms.
const UNRECORDED_MS: i64 = 2_000;

/// Whether the node of a lease has yet to replay the log. Until then, it reports that it has never worked.
fn is_starting(lease: &Lease) -> bool {
    lease.reported(WORKED) == Some(0)
}

/// The leases that get partitions, in turn. The oldest is first, so a new node does not move the only
/// partition.
fn owners(leases: &[Lease]) -> Vec<&Lease> {
    let is_warm = |lease: &Lease| lease.now_ms - lease.joined_ms >= WARM_UP_MS;
    let counts = |lease: &&Lease| !lease.has_expired() && is_warm(lease) && !is_starting(lease);
    let mut owners = Vec::from_iter(leases.iter().filter(counts));
    owners.sort_by_key(|lease| (lease.joined_ms, lease.node));
    owners
}

/// Counts the nodes that have renewed their leases since this one joined. The lease that a crash of this
/// node has left is not among them.
fn count_running(leases: &[Lease], own: &Lease) -> u64 {
    let runs = |lease: &&Lease| !lease.has_expired() && lease.seen_ms >= own.joined_ms && !is_starting(lease);
    leases.iter().filter(runs).count() as u64
}

/// This node among the others.
pub(super) struct Member {
    storage: Box<dyn LogStorage>,
    node: i64,
    pub(super) presses: Option<Arc<dyn SharedPresses>>,
    assigned: BTreeSet<u32>,
    vitals: SharedVitals,
    store: Arc<Store>,
    /// When the place was last read. `None` if a failover may have changed it since.
    place_read_at: Option<Instant>,
    /// A place that the head or the data directory does not have yet.
    new_place: Option<Place>,
}

impl Member {
    pub(super) fn new(
        storage: Box<dyn LogStorage>,
        node: i64,
        vitals: SharedVitals,
        store: Arc<Store>,
    ) -> Member {
        Member {
            storage,
            node,
            presses: None,
            assigned: BTreeSet::new(),
            vitals,
            store,
            place_read_at: None,
            new_place: None,
        }
    }

    /// Learns until when the other nodes have worked. Returns false if there have been none.
    pub(super) async fn inherit_uptime(&mut self) -> Result<bool, ClusterError> {
        let leases = self.storage.members().await?;
        Ok(self.vitals.lock().inherit_uptime(&leases))
    }

    /// Renews the lease during a step of the start, so that the node may append. It gets no partition yet.
    pub(super) async fn keep_lease_during<T>(&mut self, step: impl Future<Output = T>) -> T {
        let mut step = pin!(step);
        loop {
            let began = Instant::now();
            let is_sealed = self.vitals.lock().is_sealed;
            let renewal = async {
                if is_sealed {
                    return;
                }
                match self.renew_lease(&format!("{WORKED}:0")).await {
                    Ok(leases) => _ = self.vitals.lock().inherit_uptime(&leases),
                    Err(error) => tracing::debug!(%error, "the lease was not renewed"),
                }
            };

            // The renewal is never cancelled, because it could then commit after a later one.
            if let ((), Ok(result)) = tokio::join!(renewal, timeout_at(began + INTERVAL, &mut step)) {
                return result;
            }
        }
    }

    /// Waits until the other nodes know this one, if there are any.
    pub(super) async fn wait_for_others(&mut self) {
        let wait = self.vitals.lock().tenure.remaining_wait();
        if !wait.is_zero() {
            self.keep_lease_during(sleep(wait)).await;
        }
    }

    /// Renews the lease, and assigns partitions to the pipeline, which must have replayed the log.
    pub(super) async fn take_part(&mut self, flow: &Flow) -> ! {
        let task = flow.health().register(TaskKind::Lease, "");
        let _running = task.running();
        let mut renewed_at = Instant::now();
        loop {
            let began = Instant::now();
            // The replica may have records that the log lacks. They must not reach the ledger.
            let is_sealed = self.vitals.lock().is_sealed;
            if !is_sealed {
                match task.track(self.renew(flow, began)).await {
                    Ok(()) => {
                        self.record_absence(renewed_at.elapsed());
                        renewed_at = Instant::now();
                        if let Err(error) = self.watch_place().await {
                            tracing::warn!(%error, "the place of the log is not checked");
                        }
                    }
                    // The follower logs a database that is down.
                    Err(error) => {
                        tracing::debug!(%error, "the lease was not renewed");
                        (self.place_read_at, self.new_place) = (None, None);
                        flow.share_limit(1);
                    }
                }
            }
            if is_sealed || renewed_at.elapsed().as_millis() as i64 >= LEASE_MS {
                self.assign(flow, BTreeSet::new());
            }
            sleep_until(began + INTERVAL).await;
        }
    }

    /// Records a gap in the attempts if the lease had expired. A load balancer may have turned customers away
    /// meanwhile, without a request to this node.
    fn record_absence(&self, since_renewal: Duration) {
        let absent_ms = since_renewal.as_millis() as i64;
        if absent_ms >= LEASE_MS
            && let Some(presses) = &self.presses
        {
            let now_ms = now_us() / 1_000;
            presses.push(gap_batch(now_ms - absent_ms, now_ms));
        }
    }

    /// Vouches for the log in a new place, once the follower has found there all that this node has read.
    async fn watch_place(&mut self) -> Result<(), ClusterError> {
        if let Some(place) = self.new_place {
            let is_whole = {
                let vitals = self.vitals.lock();
                !vitals.is_sealed && vitals.read_at > self.place_read_at
            };
            if is_whole {
                self.storage.store_place(place).await?;
                let witness = Witness::load(&self.store).unwrap_or_default();
                Witness { place: Some(place), ..witness }.save(&self.store)?;
                self.new_place = None;
                tracing::info!("the log is in another place, as after a failover, and has lost nothing");
            }
        } else if self.place_read_at.is_none_or(|at| at.elapsed() >= PLACE_INTERVAL) {
            let places = self.storage.find_places().await?;
            self.place_read_at = Some(Instant::now());
            let known = [places.stored, Witness::load(&self.store).and_then(|witness| witness.place)];
            self.new_place = (known != [Some(places.current); 2]).then_some(places.current);
        }
        Ok(())
    }

    /// Gives up the lease, so that other nodes take over at once.
    pub(super) async fn leave(&mut self, flow: &Flow) -> Result<(), ClusterError> {
        // Nobody waits for a node that has left.
        self.vitals.lock().tenure = Tenure::default();
        let report = self.report(flow);
        self.storage.leave(self.node, &report).await
    }

    /// Renews the lease, and returns all leases.
    async fn renew_lease(&mut self, report: &str) -> Result<Vec<Lease>, ClusterError> {
        let began = Instant::now();
        self.storage.renew(self.node, report).await?;
        let leases = self.storage.members().await?;

        let has_others = leases.iter().any(|lease| lease.node != self.node && !lease.has_expired());
        self.vitals.lock().tenure.record_renewal(Renewal { began, ended: Instant::now(), has_others });
        Ok(leases)
    }

    /// Renews the lease, and derives this node's partitions from all leases.
    async fn renew(&mut self, flow: &Flow, began: Instant) -> Result<(), ClusterError> {
        if self.vitals.lock().renewed_at.is_none() {
            // This is the first renewal. Other nodes may have served while this one replayed the log, and
            // that time is no outage.
            self.inherit_uptime().await?;
        }

        let leases = self.renew_lease(&self.report(flow)).await?;
        if let Some(own_lease) = leases.iter().find(|lease| lease.node == self.node) {
            self.vitals.lock().record_renewal(began, own_lease.seen_ms);
            let nodes = count_running(&leases, own_lease);
            self.record_running(nodes);
            flow.share_limit(nodes);
        }

        // The owners are the nodes that get partitions. Only they remove expired leases.
        let owners = owners(&leases);
        self.share_partitions(flow, &owners);

        if owners.iter().any(|owner| owner.node == self.node) {
            for dead in leases.iter().filter(|lease| lease.has_expired()) {
                self.remove(dead).await?;
            }
        }
        Ok(())
    }

    /// Notes in the data directory when another node appears. So its loss is reported after a restart too.
    fn record_running(&self, nodes: u64) {
        let has_grown = nodes > self.vitals.lock().running_nodes;
        if has_grown
            && nodes > nodes_seen(&self.store)
            && let Err(error) = self.store.put_file(OTHER_NODES_FILE, format!("{nodes}\n").as_bytes())
        {
            tracing::warn!(%error, "cannot write {OTHER_NODES_FILE}, so the loss of a node may not be reported");
        }
        self.vitals.lock().running_nodes = nodes;
    }

    /// Gives the partitions to the owners in turn. Of those of other nodes, it learns how far the ledger is.
    fn share_partitions(&mut self, flow: &Flow, owners: &[&Lease]) {
        let mut own = BTreeSet::new();
        for (partition, owner) in flow.partitions().iter().zip(owners.iter().cycle()) {
            if owner.node == self.node {
                own.insert(partition.number);
            } else if let Some(next) = owner.reported(&partition.number.to_string()) {
                partition.follow_issuer(next.cast_unsigned());
            }
        }
        self.assign(flow, own);
    }

    /// Says until when this node has worked, and how far the ledger is in each of its partitions.
    fn report(&self, flow: &Flow) -> String {
        let mut entries = Vec::new();
        for partition in flow.partitions() {
            if self.assigned.contains(&partition.number) && partition.issuance.next_offset() > 0 {
                entries.push(format!("{}:{}", partition.number, partition.issuance.next_offset()));
            }
        }
        entries.push(format!("{WORKED}:{}", self.vitals.lock().worked_ms));
        entries.join(" ")
    }

    /// Deletes an expired lease. If its node has crashed, records that its last attempts may be missing.
    async fn remove(&mut self, dead: &Lease) -> Result<(), ClusterError> {
        if self.storage.remove(dead).await?
            && dead.seen_ms > 0
            && !is_starting(dead)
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
        let lease = |(node, joined_ms, seen_ms)| Lease {
            node,
            joined_ms,
            seen_ms,
            now_ms: 100_000,
            report: String::new(),
        };
        let (dead, new) = ((1, 0, 96_000), (2, 99_500, 99_500));
        let leases = [dead, new, (3, 50_000, 96_001), (4, 10_000, 99_000)].map(lease);
        assert_eq!(Vec::from_iter(owners(&leases).iter().map(|lease| lease.node)), [4, 3]);
    }
}
