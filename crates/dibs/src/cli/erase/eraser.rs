//! Erases users in a data folder that nothing else uses, and in the ledger.

use std::{fs::File, path::PathBuf};

use anyhow::{Context, anyhow, bail, ensure};
use dibs_audit::decide_log;
use dibs_backup::Conversion;
use dibs_decide::{Listing, State, Summary};
use dibs_flow::{
    CLAIMS_TOPIC,
    erasure::{Erasure, Selection},
    now, places,
};
use dibs_ledger::{AnyLedger, Ledger, Renamer, ServerOptions};
use dibs_log::{OpenError, Store, StoreConfig};
use dibs_model::alias::is_alias;
use dibs_sql::{Connection, DatabaseUrl};
use serde::{Deserialize, Serialize};

use super::topics::{Converter, Report};
use crate::{
    cli::{ledger::open_ledger, relay::outbox_of},
    config::ServerConfig,
    data,
};

/// No pause begins this long before an opening.
pub(super) const QUIET_MINUTES: u32 = 10;

/// Whose ids are erased.
#[derive(Default, clap::Args, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Request {
    /// Erase this user in all campaigns. Can be repeated
    #[arg(long, value_name = "USER", group = "whom")]
    pub(super) user: Vec<String>,

    /// Erase all users of this closed campaign. Can be repeated
    #[arg(long, value_name = "ID", group = "whom")]
    pub(super) campaign: Vec<String>,

    /// Erase all users of the campaigns that closed at least this many days ago
    #[arg(long, value_name = "DAYS", group = "whom")]
    pub(super) after_days: Option<u16>,

    /// Member of your JSON that names a user in sagas and dead letters, beside user, userId and user_id. Can be repeated
    #[arg(long, value_name = "NAME")]
    pub(super) member: Vec<String>,

    /// In a Kafka cluster: delete all records of this topic up to the last one that names the users, such as the events in
    /// dibs.coupons. Can be repeated
    #[arg(long, value_name = "TOPIC")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) truncate: Vec<String>,

    /// Show what would be erased, and change nothing
    #[arg(long)]
    pub(super) dry_run: bool,
}

impl Request {
    /// Refuses campaigns that do not exist or are not closed.
    pub(super) fn check_campaigns(&self, find: impl Fn(&str) -> Option<Summary>) -> anyhow::Result<()> {
        for id in &self.campaign {
            if find(id).with_context(|| format!("there is no campaign {id:?}"))?.closes_at > now() {
                bail!(
                    "{id} is not closed, so all its winners could win again. Run `dibs campaign close {id}` first"
                );
            }
        }
        Ok(())
    }

    /// Refuses what only a cluster needs.
    pub(super) fn check_for_folder(&self) -> anyhow::Result<()> {
        ensure!(
            self.truncate.is_empty(),
            "--truncate is for a running node of a Kafka cluster. Here, events are converted without it"
        );
        Ok(())
    }

    /// Selects the users, and makes the key of their aliases. `states` are those of all partitions.
    pub(super) fn erasure(&self, states: &[&State]) -> anyhow::Result<Erasure> {
        self.check_campaigns(|id| states.iter().find_map(|state| Some(state.campaign(id)?.summary())))?;
        let is_due = |c: &&Listing| {
            self.after_days.is_some_and(|days| c.summary().closes_at.plus_days(days.into()) <= now())
        };
        let due =
            states.iter().flat_map(|state| state.campaigns()).filter(is_due).map(|c| c.id().to_string());
        let selection = Selection {
            users: self.user.iter().cloned().collect(),
            campaigns: due.chain(self.campaign.iter().cloned()).collect(),
            members: self.member.clone(),
        };
        Ok(Erasure::new(selection, states))
    }
}

/// Result of an erasure.
#[derive(Serialize, Deserialize)]
pub(super) struct Erased {
    pub(super) report: Report,
    /// A sentence for people.
    pub(super) result: String,
}

/// A data folder and its ledger.
#[derive(Clone)]
pub(in crate::cli) struct Eraser {
    pub(super) folder: PathBuf,
    pub(super) url: DatabaseUrl,
    pub(super) password: Option<String>,
}

impl Eraser {
    pub(in crate::cli) fn of(server: &ServerConfig) -> Eraser {
        Eraser {
            folder: server.data.clone(),
            url: server.ledger.clone(),
            password: server.ledger_server.password.clone(),
        }
    }

    /// Makes `dibs backup` wait until the returned file is dropped.
    pub(super) async fn hold_backups(&self) -> anyhow::Result<File> {
        let conversion = Conversion::of(&self.folder);
        Ok(tokio::task::spawn_blocking(move || conversion.hold_copies()).await??)
    }

    pub(super) async fn open_ledger(&self) -> anyhow::Result<AnyLedger> {
        let options = ServerOptions { password: self.password.clone(), ..ServerOptions::default() };
        let ledger = open_ledger(&self.url, &options)?;
        ledger.ready().await.context("cannot open the ledger")?;
        Ok(ledger)
    }

    /// Refuses the ledger of another server, because the right one would keep the ids.
    async fn check_ledger(&self, store: &Store, ledger: &AnyLedger) -> anyhow::Result<()> {
        for place in places(store) {
            let Some(next) = ledger.next_offset(place.number).await? else {
                bail!("this server has never written to {}: set --ledger as for `dibs serve`", self.url);
            };
            if store.partition(CLAIMS_TOPIC, place.number).is_none_or(|log| log.high_watermark() < next) {
                bail!(
                    "{} has newer records than this folder. Stop its servers, and use their latest log",
                    self.url
                );
            }
        }
        Ok(())
    }

    pub(super) async fn erase(&self, request: &Request) -> anyhow::Result<Erased> {
        if !request.dry_run {
            self.finish_interrupted().await?;
        }
        let store = data::open_existing(&self.folder).map_err(|error| match error.downcast_ref() {
            Some(OpenError::Locked { .. }) => anyhow!(
                "a process uses {} and does not answer. Run this in the server's container. Stop it first if that does not help",
                self.folder.display()
            ),
            _ => error,
        })?;
        let conversion = Conversion::of(&self.folder);
        let report = self.convert(request, &store, &conversion).await;
        let ended =
            if report.is_ok() && !request.dry_run { conversion.commit() } else { conversion.discard() };
        store.close()?;
        ended?;
        let report = report.context("nothing was erased")?;
        let rows = if request.dry_run { 0 } else { self.finish(&conversion).await? };
        Ok(Erased { report, result: self.describe(request, rows) })
    }

    /// Tells people the result of an erasure that has changed this many rows.
    pub(super) fn describe(&self, request: &Request, rows: usize) -> String {
        match request.dry_run {
            true => "This was a dry run. Nothing was changed.".into(),
            false => format!("Rows changed in {}: {rows}. Earlier backups still have the ids.", self.url),
        }
    }

    /// Writes converted copies of the log files.
    async fn convert(
        &self,
        request: &Request,
        store: &Store,
        conversion: &Conversion,
    ) -> anyhow::Result<Report> {
        let ledger = self.open_ledger().await?;
        let checked = self.check_ledger(store, &ledger).await;
        ledger.close().await;
        checked?;
        let erasure = request.erasure(&decide_log(store)?.iter().collect::<Vec<_>>())?;
        let mut converter = Converter::of_folder(store, &erasure)?;
        conversion.prepare(&mut |topic, partition, batch| converter.convert(topic, partition, batch))?;
        Ok(converter.report)
    }

    /// Finishes an erasure that was committed and then interrupted, if there is one.
    pub(in crate::cli) async fn finish_interrupted(&self) -> anyhow::Result<()> {
        let conversion = Conversion::of(&self.folder);
        if conversion.is_committed() {
            tracing::warn!("finishing an interrupted erasure");
            self.finish(&conversion).await?;
        }
        Ok(())
    }

    /// Puts the converted files in place, and updates the ledger. Returns the number of changed rows.
    async fn finish(&self, conversion: &Conversion) -> anyhow::Result<usize> {
        let finish = async {
            conversion.replace_files()?;
            let ledger = self.open_ledger().await?;
            let store = data::open_while_converted(&self.folder, StoreConfig::default())?;
            let rows = self.update_ledger(&store, &ledger).await;
            ledger.close().await;
            let rows = rows.and_then(|rows| Ok(conversion.end().map(|()| rows)?));
            store.close()?;
            rows
        };
        finish.await.context("the erasure is not finished. Remove this cause, and the server finishes it before it answers claims")
    }

    /// Gives the ledger the names that the log has now.
    async fn update_ledger(&self, store: &Store, ledger: &AnyLedger) -> anyhow::Result<usize> {
        self.check_ledger(store, ledger).await?;
        // No node may continue this log from its cluster any more.
        store.remove(dibs_cluster::COPIED_TOPICS_FILE)?;
        self.rename_winners(ledger, &(0..).zip(&decide_log(store)?).collect::<Vec<_>>()).await
    }

    /// Gives the ledger the aliases in the states of these partitions. Returns the number of changed rows.
    pub(super) async fn rename_winners(
        &self,
        ledger: &AnyLedger,
        states: &[(u32, &State)],
    ) -> anyhow::Result<usize> {
        let url = &self.url;
        let mut db = Connection::open(url, self.password.as_deref()).await?;
        let (mut renamer, mut rows) = (Renamer { ledger, url, db: &mut db }, 0);
        for &(partition, state) in states {
            let new_name = |campaign: &str, rank, claimed_at| {
                let win = state.campaign(campaign)?.win_by_rank(rank)?;
                (is_alias(win.user) && win.timestamp == claimed_at).then_some(win.user)
            };
            rows += renamer.rename(partition, &new_name).await?;
        }
        // The list of refused events names their users.
        dibs_relay::Errors::clear(renamer.db, &outbox_of(url, None)).await?;
        renamer.finish().await?;
        Ok(rows)
    }
}
