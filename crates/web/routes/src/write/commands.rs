//! How a write sends commands to a campaign, or predicts their verdicts for a dry run.

use std::{
    borrow::Cow,
    sync::{Arc, atomic::Ordering},
};

use dibs_api::campaigns as api;
use dibs_decide::{Campaign, Win};
use dibs_flow::Work;
use dibs_model::{Command, Keys, Verdict};

use super::{Done, PreparedWrite, Write};
use crate::{RouteState, quantities::preview, view::Detail, wire::problem::Problem};

/// Wins that are visited while the decider waits.
const VISITED_WINS: usize = 5_000;

impl PreparedWrite {
    /// Prepares commands to the campaign of the path, and responds with that campaign. `explain` describes a
    /// rejection.
    pub(crate) fn of_commands(
        write: &Arc<Write>,
        work: Work,
        commands: Vec<Command<'static>>,
        explain: impl Fn(Verdict) -> Problem + Send + Sync + 'static,
    ) -> PreparedWrite {
        let shared = Arc::new((write.clone(), commands, explain));
        let step = |is_dry_run| {
            let shared = shared.clone();
            async move {
                let (write, commands, explain) = &*shared;
                let id = &write.variable;
                for command in commands {
                    if let Some(refusal) = write.send_or_predict(id, command, is_dry_run).await? {
                        return Err(explain(refusal));
                    }
                }
                write.respond_with(id, RouteState::show_without_rows)
            }
        };

        PreparedWrite::new(work, step(true), step(false)).safe_to_repeat()
    }

    /// Adds to the dry run what a command would do to the quantities. `per` has the keys that it names.
    pub(crate) fn with_preview(
        self,
        write: &Arc<Write>,
        command: Command<'static>,
        per: Keys,
    ) -> PreparedWrite {
        let app = write.app.clone();
        let id = write.variable.clone();
        let checks = self.trial;

        let trial = async move {
            let done = checks.await?;
            let preview = app.scan(move |app| preview::compute(app, &id, &command, &per)).await?;
            Ok(done.with_preview(&preview))
        };
        PreparedWrite { trial: Box::pin(trial), ..self }
    }
}

impl Write {
    /// Reads a campaign. The decider waits meanwhile.
    pub(crate) fn campaign<T>(&self, id: &str, read: impl FnOnce(&Campaign) -> T) -> Result<T, Problem> {
        self.app.read_campaign(id, |campaign, _| read(campaign))
    }

    /// Visits the wins of the campaign in the path, by rank. The decider runs between batches.
    pub(crate) async fn visit_wins(&self, mut visit: impl FnMut(&Campaign, &Win<'_>)) -> Result<(), Problem> {
        let mut after = Some(0);
        while let Some(rank) = after.take() {
            self.campaign(&self.variable, |campaign| {
                for win in campaign.wins_after(rank).take(VISITED_WINS) {
                    after = Some(win.rank);
                    visit(campaign, &win);
                }
            })?;
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    /// Gives a command the idempotency key of this write, which differs for each caller.
    pub(crate) fn keyed(
        &self,
        id: &str,
        command: impl Fn(Cow<'static, str>) -> Command<'static>,
    ) -> Command<'static> {
        let Some(key) = &self.key else { return command("".into()) };
        // Up to format 4, the log got the key as it was sent.
        let as_sent = command(key.given.clone().into());
        let is_known = self.campaign(id, |campaign| campaign.is_retry(&as_sent).is_some()).unwrap_or(false);
        if is_known { as_sent } else { command(key.digest.clone().into()) }
    }

    /// Rejects a write without an idempotency key, if its retry would count a second time.
    pub(crate) fn require_key(&self) -> Result<(), Problem> {
        if self.key.is_some() || self.dry_run == Some(true) {
            return Ok(());
        }
        Err(Problem::invalid(
            "send a unique Idempotency-Key header, and the same one with each retry. Without it, a retry would change the stock twice",
        ))
    }

    /// Whether the log has accepted this command of an earlier try.
    pub(crate) fn has_sent(&self, id: &str, command: &Command<'_>) -> bool {
        // A change is computed from the state, so its retry can differ.
        let is_retry = |campaign: &Campaign| {
            campaign.is_retry(command).is_some_and(|is_same| is_same || self.is_resumed())
        };
        let is_in_log = self.campaign(id, is_retry).unwrap_or(false);
        self.is_in_log.store(is_in_log, Ordering::Relaxed);
        is_in_log
    }

    /// The revision of a campaign. 0 if it does not exist.
    pub(crate) fn revision(&self, id: &str) -> u64 {
        self.campaign(id, Campaign::revision).unwrap_or(0)
    }

    /// Checks `If-Match` for a write that sends no command, unless an earlier try may have caused the new
    /// revision.
    pub(crate) fn check_idle(&self, revision: u64) -> Result<(), Problem> {
        if self.is_resumed() { Ok(()) } else { self.expect_revision(revision).map(drop) }
    }

    /// The rejection that [`Write::send`] would return now.
    pub(crate) fn predict(&self, id: &str, command: &Command<'_>) -> Result<Option<Verdict>, Problem> {
        if self.has_sent(id, command) {
            return Ok(None);
        }
        self.expect_revision(self.revision(id))?;
        let now = dibs_flow::now().max(self.app.flow.partition(id).state().now());
        let timeline = self.app.flow.partition(id).state().timeline();
        self.campaign(id, |campaign| campaign.refusal(command, now, timeline))
    }

    /// Sends a command, which the log compares with `If-Match`. Returns its rejection.
    pub(crate) async fn send(&self, id: &str, command: &Command<'_>) -> Result<Option<Verdict>, Problem> {
        if self.has_sent(id, command) {
            return Ok(None);
        }
        Ok(Some(self.append(id, command).await?).filter(|verdict| !verdict.is_accepted()))
    }

    /// [`Write::send`], or [`Write::predict`] for a dry run.
    pub(crate) async fn send_or_predict(
        &self,
        id: &str,
        command: &Command<'_>,
        is_dry_run: bool,
    ) -> Result<Option<Verdict>, Problem> {
        if is_dry_run { self.predict(id, command) } else { self.send(id, command).await }
    }

    /// Appends a command and returns its verdict. Unlike [`Write::send`], it appends again on a retry.
    pub(crate) async fn append(&self, id: &str, command: &Command<'_>) -> Result<Verdict, Problem> {
        self.append_at(id, command, self.expect_revision(self.revision(id))?).await
    }

    /// Appends a command that the log applies only at this revision, if one is given.
    pub(crate) async fn append_at(
        &self,
        id: &str,
        command: &Command<'_>,
        revision: Option<u64>,
    ) -> Result<Verdict, Problem> {
        let (verdict, offset) = self.app.send(id, command, &self.caller.key, revision).await?;
        // The journal keeps the range from the first offset to the last. With a stale command, that range
        // would include the write that has come first.
        if verdict != Verdict::Stale {
            self.offsets.lock().expect("no panic while locked").extend(offset);
        }
        Ok(verdict)
    }

    /// Whether the log has a command of this try.
    pub(crate) fn has_appended(&self) -> bool {
        !self.offsets.lock().expect("no panic while locked").is_empty()
    }

    /// Whether a command of this try is among the changes of a campaign.
    pub(crate) fn has_changed(&self, id: &str) -> bool {
        let offsets = self.offsets.lock().expect("no panic while locked").clone();
        self.campaign(id, |campaign| campaign.changes().any(|change| offsets.contains(&change.offset)))
            .unwrap_or(false)
    }

    /// The campaign as it is now, as the response.
    pub(crate) fn show_campaign(&self, id: &str) -> Result<Done, Problem> {
        self.respond_with(id, RouteState::show_campaign)
    }

    fn respond_with(
        &self,
        id: &str,
        show: fn(&RouteState, &str, Detail) -> Result<api::Campaign, Problem>,
    ) -> Result<Done, Problem> {
        // The revision comes first, so that it is never newer than what the caller sees.
        let revision = self.revision(id);
        Ok(Done::new(show(&self.app, id, Detail::STAFF)?).revision(revision).changed(self.has_changed(id)))
    }
}
