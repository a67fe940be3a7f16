//! The commands that the decider appends by itself. Nobody waits for their verdicts, and one that fails is
//! sent again later.

use std::{sync::atomic::Ordering, time::Duration};

use dibs_decide::{Campaign, Status};
use dibs_model::{CampaignId, Command, Timestamp};
use tokio::time::Instant;

use crate::partition::{Partition, due::due_commands};

/// Time after which a command that has not come back from the log is sent again.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(2);

/// Shortest time between two checks of opening times and deadlines, in ms.
const CHECK_INTERVAL_MS: i64 = 10;

/// Remembers when each kind of command was sent, so that none floods the log.
pub(super) struct OwnCommands {
    /// Time of the last check for due commands, by this node's clock.
    checked_at: Timestamp,
    last_due: Option<SentCommand>,
    checkout_sent_at: Option<Instant>,
    /// The campaigns that needed an `upgrade` at the start, and still do.
    outdated: Vec<CampaignId>,
    upgrade_sent_at: Option<Instant>,
    probe_sent_at: Option<Instant>,
}

struct SentCommand {
    campaign: CampaignId,
    command: Command<'static>,
    at: Instant,
}

impl OwnCommands {
    pub(super) fn new() -> OwnCommands {
        OwnCommands {
            checked_at: Timestamp(i64::MIN),
            last_due: None,
            checkout_sent_at: None,
            outdated: Vec::new(),
            upgrade_sent_at: None,
            probe_sent_at: None,
        }
    }

    /// Appends the commands that are due by this node's clock.
    pub(super) fn send_due(&mut self, partition: &Partition) {
        // A range, because the clock may have been set back.
        let now = partition.clock.now();
        let was_just_checked = (0..CHECK_INTERVAL_MS).contains(&now.0.saturating_sub(self.checked_at.0));

        // An outage extends the deadlines, so the log must have it before any `expire`.
        let is_on_duty = partition.is_active.load(Ordering::Acquire) && !partition.outages.is_pending();
        if was_just_checked || !is_on_duty || self.awaits_last_due(partition) {
            return;
        }

        self.checked_at = now;
        self.declare_checkout(partition);
        self.upgrade_campaigns(partition);

        let state = partition.state();
        for (id, command) in due_commands(&state, now, partition.issuance.next_offset()) {
            if partition.append_queue().send(id.as_str(), &command).is_ok() {
                self.last_due = Some(SentCommand { campaign: id.clone(), command, at: Instant::now() });
            }
        }
    }

    /// Whether the cluster has yet to return the last due command. Until then, the state still calls it due.
    fn awaits_last_due(&self, partition: &Partition) -> bool {
        let Some(sent) = &self.last_due else { return false };
        if partition.cluster.is_none() || sent.at.elapsed() >= COMMAND_TIMEOUT {
            return false;
        }

        let state = partition.state();
        let campaign = state.campaign(sent.campaign.as_str());
        campaign.is_some_and(|campaign| self.is_still_due(&sent.command, campaign, partition))
    }

    fn is_still_due(&self, command: &Command<'_>, campaign: &Campaign, partition: &Partition) -> bool {
        match command {
            Command::Expire { rank } => {
                campaign.win_by_rank(*rank).is_some_and(|win| win.status == Status::Reserved)
            }
            Command::End => !campaign.has_ended(),
            Command::Close { .. } => !campaign.is_closed(),
            Command::Sweep { .. } => campaign.is_due_to_sweep(partition.issuance.next_offset()),
            Command::Dequeue { .. } => campaign.is_due_to_dequeue(self.checked_at),
            Command::Remind => campaign.is_due_to_remind(self.checked_at),
            // Only `open` is left.
            _ => campaign.is_due_to_open(self.checked_at) || campaign.is_behind(self.checked_at),
        }
    }

    /// Appends what the log must have before this node takes its first command.
    pub(super) fn send_first(&mut self, partition: &Partition) {
        self.declare_checkout(partition);

        self.outdated = {
            let state = partition.state();
            let outdated = state.campaigns().iter().filter(|campaign| campaign.summary().needs_upgrade);
            outdated.map(|campaign| campaign.id().clone()).collect()
        };
        self.upgrade_campaigns(partition);
    }

    fn upgrade_campaigns(&mut self, partition: &Partition) {
        if self.outdated.is_empty() || is_recent(self.upgrade_sent_at) {
            return;
        }

        self.upgrade_sent_at = Some(Instant::now());
        self.outdated.retain(|id| {
            partition.state().listing(id.as_str()).is_some_and(|campaign| campaign.summary().needs_upgrade)
        });
        for id in &self.outdated {
            let _ = partition.append_queue().send(id.as_str(), &Command::Upgrade);
        }
    }

    /// Appends a `checkout` if the log's checkout mode differs from the configured one.
    fn declare_checkout(&mut self, partition: &Partition) {
        let Some(is_in_shop) = partition.is_checkout_in_shop else { return };
        if partition.state().is_checkout_in_shop() == is_in_shop || is_recent(self.checkout_sent_at) {
            return;
        }

        self.checkout_sent_at = Some(Instant::now());
        let _ = partition.append_queue().send("", &Command::Checkout { is_in_shop });
    }

    /// After abandoned commands, sends one without effect now and then.
    ///
    /// Its answer shows that the log takes commands again. Without it, a node that gets no claims would never
    /// become ready or healthy.
    pub(super) fn probe_if_in_doubt(&mut self, partition: &Partition) {
        if is_recent(self.probe_sent_at) || !is_log_in_doubt(partition) {
            return;
        }
        self.probe_sent_at = Some(Instant::now());

        // An `open` changes nothing unless it is due. But it needs a campaign.
        let any_campaign = partition.state().campaigns().first().map(|campaign| campaign.id().clone());
        let mut append_queue = partition.append_queue();
        match any_campaign {
            Some(id) => {
                let _ = append_queue.command(id.as_str(), &Command::Open, "");
            }
            None => append_queue.end_silence(),
        }
    }

    /// Delays the next probe, because a commit has just shown that the log fails.
    pub(super) fn postpone_probe(&mut self) {
        self.probe_sent_at = Some(Instant::now());
    }
}

fn is_recent(sent_at: Option<Instant>) -> bool {
    sent_at.is_some_and(|at| at.elapsed() <= COMMAND_TIMEOUT)
}

/// Whether the last commands have failed, and no other one is about to show the state of the log.
fn is_log_in_doubt(partition: &Partition) -> bool {
    if partition.cluster.is_none() {
        return partition.task.failing_for().is_some();
    }
    let append_queue = partition.append_queue();
    append_queue.silent_since().is_some() && append_queue.len() == 0
}
