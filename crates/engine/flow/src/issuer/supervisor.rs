//! Runs an issuer for each partition that this process issues: all of them, or those that a consumer group
//! assigns.

use std::{
    collections::BTreeSet,
    sync::{Arc, atomic::Ordering},
    thread,
    time::Duration,
};

use dibs_coupon::Codes;
use dibs_ledger::Ledger;
use tokio::{runtime::Builder, sync::watch, task::JoinSet};

use super::{
    IssueError, Issuer, IssuerStorage, RunMode,
    backoff::Backoff,
    other_node::{LEDGER_POLL, follow_ledger, read_ledger},
    run_mode::stop_requested,
    throttle::Throttle,
};
use crate::{continuity::identity::Mismatch, error::FlowError, partition::Partition, storage::snapshot};

/// Delay before a node takes back a partition that is assigned to it and that another node has taken over.
/// That node was slow to learn that it had lost the partition. The consumer group tells it within 6 s.
const TAKE_BACK_DELAY: Duration = Duration::from_secs(10);

/// How often a single server that was fenced looks whether another log has continued its ledger.
const FENCED_POLL: Duration = Duration::from_millis(100);
/// How often an issuer looks whether the failover has rewound the ledger.
const TAKE_OVER_POLL: Duration = Duration::from_millis(500);

/// What the issuers of a process share.
pub(crate) struct Supervisor<L> {
    pub(crate) ledger: Arc<L>,
    pub(crate) codes: Arc<Codes>,
    pub(crate) throttle: Arc<Throttle>,
    pub(crate) storage: IssuerStorage,
    /// Takes the error after which the process must end.
    pub(crate) failed: watch::Sender<Option<String>>,
}

impl<L> Clone for Supervisor<L> {
    fn clone(&self) -> Self {
        Supervisor {
            ledger: self.ledger.clone(),
            codes: self.codes.clone(),
            throttle: self.throttle.clone(),
            storage: self.storage.clone(),
            failed: self.failed.clone(),
        }
    }
}

impl<L: Ledger> Supervisor<L> {
    /// Starts a thread with a low priority that issues the assigned partitions until it is told to finish.
    pub(crate) fn start(
        self,
        partitions: &[Arc<Partition>],
        assigned: &watch::Receiver<BTreeSet<u32>>,
        mut mode: watch::Receiver<RunMode>,
    ) -> Result<(), FlowError> {
        let issuers = Vec::from_iter(
            partitions
                .iter()
                .map(|partition| self.clone().issue(partition.clone(), assigned.clone(), mode.clone())),
        );
        let run_issuers = async move {
            let issuers = JoinSet::from_iter(issuers);
            tokio::select! {
                _ = issuers.join_all() => {}
                _ = mode.wait_for(|mode| *mode == RunMode::Abort) => {}
            }
        };

        // A runtime of their own, because its thread must yield the processor to claims.
        let runtime = Builder::new_current_thread().enable_time().build().map_err(FlowError::Thread)?;
        let thread = thread::Builder::new().name("dibs-issue".into());
        let spawned = thread.spawn(move || {
            dibs_ledger::lower_thread_priority();
            runtime.block_on(run_issuers);
        });
        spawned.map(drop).map_err(FlowError::Thread)
    }

    /// Issues one partition whenever it is assigned. After an error, a new issuer continues where the ledger
    /// stands. Claims are decided all the time.
    pub(crate) async fn issue(
        self,
        partition: Arc<Partition>,
        mut assigned: watch::Receiver<BTreeSet<u32>>,
        mut mode: watch::Receiver<RunMode>,
    ) {
        let number = partition.number;
        let task = &partition.issuance.task;
        let _running = task.running();
        let mut backoff = Backoff::new();

        loop {
            // While another node issues the partition, this one only follows its progress.
            tokio::select! {
                // Check the assignment first, so that an assigned partition is written even if the process
                // stops at once.
                biased;
                _ = assigned.wait_for(|numbers| numbers.contains(&number)) => {}
                () = stop_requested(&mut mode) => return,
                never = follow_ledger(&*self.ledger, &partition) => never,
            }

            partition.is_active.store(true, Ordering::Release);
            match self.run_while_assigned(&partition, &mut assigned, &mut mode).await {
                None => tracing::debug!(partition = number, "another node issues this partition now"),
                Some(Ok(())) => return,
                Some(Err(error)) => {
                    report_interruption(&partition, &error);
                    tokio::select! {
                        _ = assigned.wait_for(|numbers| !numbers.contains(&number)) => {}
                        () = self.recover(&partition, &error, &mut backoff) => {}
                        () = stop_requested(&mut mode) => return,
                    }
                }
            }
            partition.is_active.store(false, Ordering::Release);

            // Report the task as standing by only if the ledger is up to date. Otherwise a failure stays
            // visible until another node makes progress.
            let is_assigned = assigned.borrow().contains(&number);
            if !is_assigned && partition.issuance.next_offset() >= partition.high_watermark() {
                task.stand_by();
            }
        }
    }

    /// Runs one issuer until it ends. Returns `None` if the partition moves to another node first.
    async fn run_while_assigned(
        &self,
        partition: &Partition,
        assigned: &mut watch::Receiver<BTreeSet<u32>>,
        mode: &mut watch::Receiver<RunMode>,
    ) -> Option<Result<(), IssueError>> {
        let has_moved =
            async { assigned.wait_for(|numbers| !numbers.contains(&partition.number)).await.is_ok() };
        tokio::select! {
            biased;
            true = has_moved => None,
            ended = self.run_issuer(partition, mode) => Some(ended),
        }
    }

    /// Waits until another issuer may continue after an error. Never returns after a permanent error.
    async fn recover(&self, partition: &Partition, error: &IssueError, backoff: &mut Backoff) {
        match error {
            // The failover gives the log the lost wins, and rewinds the ledger.
            IssueError::Mismatch(mismatch) if partition.is_restored_from(mismatch).await => {
                tokio::time::sleep(TAKE_OVER_POLL).await;
            }
            IssueError::Mismatch(mismatch) => self.fail(partition, mismatch.clone()).await,
            IssueError::Replaced(_) => {
                partition.issuance.set_fenced(true);
                if partition.cluster.is_none() {
                    self.fail_when_continued(partition).await;
                }
                tokio::time::sleep(TAKE_BACK_DELAY).await;
            }
            _ => backoff.wait().await,
        }
    }

    /// Waits until another log has continued the ledger, and then stops the process. Never returns.
    ///
    /// A single server never reacquires its ledger. The other server has its own log, and may have sold the
    /// same units. Example: both logs share ranks 1 to 60, and each has given rank 61 to a different user.
    async fn fail_when_continued(&self, partition: &Partition) {
        loop {
            tokio::time::sleep(FENCED_POLL).await;
            let comparison = partition.compare_ledger(&*self.ledger, &self.codes.installation()).await;
            if let Ok(Some(mismatch)) = comparison {
                self.fail(partition, mismatch).await;
            }
        }
    }

    /// Stops the process, because it would issue ranks and codes twice. Never returns.
    ///
    /// Example: this log ends at rank 60, and another server has written ranks 61 to 70 to the ledger.
    /// The next winner here would get rank 61 too.
    async fn fail(&self, partition: &Partition, mismatch: Mismatch) {
        let mismatch =
            mismatch.explain(&partition.state(), partition.clock.now()).remember(&self.storage.store);
        self.failed.send_replace(Some(mismatch.to_string()));
        std::future::pending().await
    }

    /// Starts an issuer, and runs it until it ends.
    async fn run_issuer(
        &self,
        partition: &Partition,
        mode: &mut watch::Receiver<RunMode>,
    ) -> Result<(), IssueError> {
        let is_in_cluster = partition.cluster.is_some();
        if is_in_cluster {
            // The ledger may be ahead of this replica of the log.
            partition.ready().await;
        }

        partition.issuance.task.begin();
        if is_in_cluster {
            // The start can take long, so read the ledger's progress for the status first. `read_ledger`
            // reports its own errors.
            let _ = read_ledger(&*self.ledger, partition).await;
        }

        // The issuer on another node can go on writing until this one has acquired the ledger. Keep showing
        // its progress until then.
        let follow_previous = async {
            tokio::time::sleep(LEDGER_POLL).await;
            follow_ledger(&*self.ledger, partition).await
        };
        let issuer = tokio::select! {
            biased;
            issuer = self.issuer(partition) => issuer?,
            never = follow_previous, if is_in_cluster => never,
        };
        issuer.run(partition, mode).await
    }

    /// Starts the issuer of a partition, from its snapshot if there is one.
    pub(crate) fn issuer(
        &self,
        partition: &Partition,
    ) -> impl Future<Output = Result<Issuer<L>, IssueError>> + Send + use<L> {
        // In a cluster, another node may have written any record.
        let known_end =
            partition.cluster.is_none().then(|| partition.first_end.max(partition.issuance.next_offset()));
        let task = partition.issuance.task.clone();

        let Supervisor { ledger, codes, throttle, storage, failed: _ } = self.clone();
        let earlier_rows_end = partition.end_of_earlier_rows(ledger.table_settings().is_some());
        let last_position = partition.issuance.last_position();
        let storage = IssuerStorage { known_end, earlier_rows_end, last_position, task, ..storage };
        let place = partition.place;
        let log = partition.log.clone();
        async move {
            let state = snapshot::load(&storage.store, place.number, &log, storage.clock.now());
            Issuer::start(place, log, ledger, codes, throttle, state, Some(storage)).await
        }
    }
}

fn report_interruption(partition: &Partition, error: &IssueError) {
    // The failover or the end of the process reports a mismatch.
    if !matches!(error, IssueError::Mismatch(_)) {
        tracing::error!(partition = partition.number, %error, "issuing was interrupted");
    }
    partition.issuance.task.fail(error);
}
