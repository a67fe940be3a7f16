//! Erases users in a data folder that nothing else uses, and in the ledger.

use std::{
    fs::File,
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::{Context, anyhow, bail};
use dibs_audit::decide_log;
use dibs_backup::Conversion;
use dibs_decide::State;
use dibs_flow::{CLAIMS_TOPIC, places};
use dibs_ledger::{AnyLedger, Ledger, Renamer, ServerOptions};
use dibs_log::{OpenError, Store};
use dibs_model::alias::is_alias;
use dibs_relay::Outbox;
use dibs_sql::{Connection, DatabaseUrl};
use futures_util::future::LocalBoxFuture;

use crate::{
    report::{Erased, Report},
    request::Request,
    topics::Converter,
};

/// Opens the log in a data folder, and locks the folder.
pub type OpenLog = fn(&Path) -> anyhow::Result<Arc<Store>>;

/// A data folder and its ledger.
#[derive(Clone)]
pub struct Eraser {
    /// The data folder.
    pub folder: PathBuf,
    /// Opens the log before a conversion.
    pub open: OpenLog,
    /// Opens the log after the commit of a conversion, when no server may use it.
    pub open_while_converted: OpenLog,
    /// Where the ledger is.
    pub url: DatabaseUrl,
    /// Password for the ledger.
    pub password: Option<String>,
    /// The outbox of the ledger.
    pub outbox: Outbox,
}

impl Eraser {
    /// Makes `dibs backup` wait until the returned file is dropped.
    pub fn hold_backups(&self) -> LocalBoxFuture<'_, anyhow::Result<File>> {
        Box::pin(async move {
            let conversion = Conversion::of(&self.folder);
            Ok(tokio::task::spawn_blocking(move || conversion.hold_copies()).await??)
        })
    }

    pub(crate) async fn open_ledger(&self) -> anyhow::Result<AnyLedger> {
        let options = ServerOptions { password: self.password.clone(), ..ServerOptions::default() };
        let ledger = AnyLedger::open_later(&self.url, &options)
            .map_err(|error| anyhow!("the ledger {}: {error}", self.url))?;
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

    /// Erases in the folder and in the ledger. Fails if a process uses the folder.
    pub fn erase<'a>(&'a self, request: &'a Request) -> LocalBoxFuture<'a, anyhow::Result<Erased>> {
        Box::pin(async move {
            if !request.dry_run {
                self.finish_interrupted().await?;
            }
            let store = (self.open)(&self.folder).map_err(|error| match error.downcast_ref() {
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
        })
    }

    /// Tells people the result of an erasure that has changed this many rows.
    pub(crate) fn describe(&self, request: &Request, rows: usize) -> String {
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
    pub fn finish_interrupted(&self) -> LocalBoxFuture<'_, anyhow::Result<()>> {
        Box::pin(async move {
            let conversion = Conversion::of(&self.folder);
            if conversion.is_committed() {
                tracing::warn!("finishing an interrupted erasure");
                self.finish(&conversion).await?;
            }
            Ok(())
        })
    }

    /// Puts the converted files in place, and updates the ledger. Returns the number of changed rows.
    async fn finish(&self, conversion: &Conversion) -> anyhow::Result<usize> {
        let finish = async {
            conversion.replace_files()?;
            let ledger = self.open_ledger().await?;
            let store = (self.open_while_converted)(&self.folder)?;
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
    pub(crate) async fn rename_winners(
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
        dibs_relay::Errors::clear(renamer.db, &self.outbox).await?;
        renamer.finish().await?;
        Ok(rows)
    }
}
