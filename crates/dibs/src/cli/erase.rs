//! `dibs erase`: replaces user ids by aliases in the data folder and the ledger (docs/privacy.md).

mod topics;

use std::{os::unix::fs::MetadataExt, path::PathBuf};

use anyhow::{Context, anyhow, bail};
use dibs_backup::Conversion;
use dibs_cluster::COPIED_TOPICS_FILE;
use dibs_decide::{Campaign, State};
use dibs_flow::{
    audit::decide_log,
    erasure::{Erasure, Selection},
    now, places,
};
use dibs_ledger::{AnyLedger, Ledger, Renamer};
use dibs_log::{OpenError, Store, StoreConfig};
use dibs_model::{Timestamp, UserId, alias::is_alias};
use dibs_sql::{Connection, DatabaseUrl};

use self::topics::{Converter, Report};
use super::{
    ledger::LedgerLogin,
    outcome::{InvalidConfig, Outcome},
    relay::outbox_of,
    table::format_table,
};
use crate::data;

/// `dibs erase`
#[derive(clap::Args)]
#[command(group = clap::ArgGroup::new("whom").required(true).multiple(true))]
pub(crate) struct EraseCommand {
    /// Erase this user in all campaigns. Can be repeated
    #[arg(long, value_name = "USER", group = "whom")]
    user: Vec<String>,

    /// Erase all users of this closed campaign. Can be repeated
    #[arg(long, value_name = "ID", group = "whom")]
    campaign: Vec<String>,

    /// Erase all users of the campaigns that closed at least this many days ago
    #[arg(long, value_name = "DAYS", group = "whom")]
    after_days: Option<u16>,

    /// Member of your JSON that names a user in sagas and dead letters, beside user, userId and user_id. Can be repeated
    #[arg(long, value_name = "NAME")]
    member: Vec<String>,

    /// Show what would be erased, and change nothing
    #[arg(long)]
    dry_run: bool,

    /// Data folder. Stop the server that uses it first
    #[arg(long, env = "DIBS_DATA", value_name = "DIR", default_value = "dibs-data")]
    data: PathBuf,

    /// URL of the ledger, as for `dibs serve` [default: ledger.db in the data folder]
    #[arg(long, env = "DIBS_LEDGER", value_name = "URL", hide_env_values = true)]
    ledger: Option<String>,

    #[command(flatten)]
    login: LedgerLogin,
}

pub(crate) fn run(command: &EraseCommand) -> anyhow::Result<Outcome> {
    let url = command.check().context(InvalidConfig)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let ledger = command.login.open(&url).await?;
        let outcome = command.erase(&ledger, &url).await;
        ledger.close().await;
        outcome
    })
}

impl EraseCommand {
    /// Refuses what cannot work. Returns where the ledger is.
    fn check(&self) -> anyhow::Result<DatabaseUrl> {
        self.user
            .iter()
            .try_for_each(|user| UserId::check(user).map_err(|error| anyhow!("--user: {error}")))?;
        let folder = self.data.display();
        let log = self.data.join(dibs_log::TOPICS_FILE).metadata();
        let owner =
            log.with_context(|| format!("{folder} is no data folder that you can read: set --data"))?.uid();
        if owner != rustix::process::geteuid().as_raw() {
            bail!(
                "the new files would belong to you, and the server could not read them. Run this as the owner of {folder}: sudo -u '#{owner}' dibs erase …"
            );
        }
        if self.data.join(COPIED_TOPICS_FILE).exists() {
            bail!(
                "{folder} is a copy of a Kafka cluster, whose records cannot be changed. See docs/privacy.md"
            );
        }
        let url = match &self.ledger {
            Some(url) => url.parse().map_err(|error| anyhow!("--ledger: {error}"))?,
            None => DatabaseUrl::Sqlite(self.data.join("ledger.db")),
        };
        if matches!(&url, DatabaseUrl::Sqlite(file) if !file.is_file()) {
            bail!("the ledger {url} does not exist: set --ledger as for `dibs serve`");
        }
        Ok(url)
    }

    async fn erase(&self, ledger: &AnyLedger, url: &DatabaseUrl) -> anyhow::Result<Outcome> {
        let conversion = Conversion::of(&self.data);
        if conversion.is_committed() && !self.dry_run {
            println!("An interrupted erasure is finished first.");
            self.finish(&conversion, ledger, url).await?;
        }
        let store = data::open_existing(&self.data).map_err(|error| match error.downcast_ref() {
            Some(OpenError::Locked { .. }) => {
                anyhow!("a server uses {}. Stop it, erase, and start it again", self.data.display())
            }
            _ => error,
        })?;
        for place in places(&store) {
            if ledger.next_offset(place.number).await?.is_none() {
                bail!("this server has never written to {url}: set --ledger as for `dibs serve`");
            }
        }
        let report = self.convert(&store, &conversion);
        if report.is_ok() && !self.dry_run {
            conversion.commit()?
        } else {
            conversion.discard()?
        }
        store.close()?;
        let report = report.context("nothing was erased")?;
        if self.dry_run {
            return Ok(print(&report, "This was a dry run. Nothing was changed."));
        }
        let rows = self.finish(&conversion, ledger, url).await;
        let rows =
            rows.context("the erasure is not finished, and no server starts until you run it again")?;
        Ok(print(&report, &format!("Rows changed in {url}: {rows}. Earlier backups still have the ids.")))
    }

    /// Writes converted copies of the log files.
    fn convert(&self, store: &Store, conversion: &Conversion) -> anyhow::Result<Report> {
        let erasure = {
            let states = decide_log(store)?;
            Erasure::new(self.selection(&states)?, &states)
        };
        let mut converter = Converter::new(store, &erasure)?;
        conversion.prepare(&mut |topic, partition, batch| converter.convert(topic, partition, batch))?;
        Ok(converter.report)
    }

    fn selection(&self, states: &[State]) -> anyhow::Result<Selection> {
        for id in &self.campaign {
            let campaign = states.iter().find_map(|state| state.campaign(id));
            if closed_at(campaign.with_context(|| format!("there is no campaign {id:?}"))?).is_none() {
                bail!(
                    "{id} is not closed, so all its winners could win again. Run `dibs campaign close {id}` first"
                );
            }
        }
        let is_due = |c: &&Campaign| {
            closed_at(c).zip(self.after_days).is_some_and(|(at, days)| at.plus_days(days.into()) <= now())
        };
        let due = states.iter().flat_map(State::campaigns).filter(is_due).map(|c| c.id().to_string());
        Ok(Selection {
            users: self.user.iter().cloned().collect(),
            campaigns: due.chain(self.campaign.iter().cloned()).collect(),
            members: self.member.clone(),
        })
    }

    /// Puts the converted files in place, and gives the ledger the names that the log has now. Returns the number of changed rows.
    async fn finish(
        &self,
        conversion: &Conversion,
        ledger: &AnyLedger,
        url: &DatabaseUrl,
    ) -> anyhow::Result<usize> {
        conversion.replace_files()?;
        let store = data::open_while_converted(&self.data, StoreConfig::default())?;
        let states = decide_log(&store)?;
        let mut db = Connection::open(url, self.login.password()?.as_deref()).await?;
        // The list of refused events names their users.
        dibs_relay::Errors::clear(&mut db, &outbox_of(url, None)).await?;
        let (mut renamer, mut rows) = (Renamer { ledger, url, db: &mut db }, 0);
        for (partition, state) in (0..).zip(&states) {
            let new_name = |campaign: &str, rank, claimed_at| {
                let win = state.campaign(campaign)?.win_by_rank(rank)?;
                (is_alias(win.user) && win.timestamp == claimed_at).then_some(win.user)
            };
            rows += renamer.rename(partition, &new_name).await?;
        }
        renamer.finish().await?;
        conversion.end()?;
        store.close()?;
        Ok(rows)
    }
}

/// When a campaign closed, by its time or by an operator. `None` if it has not.
fn closed_at(campaign: &Campaign) -> Option<Timestamp> {
    let close = campaign.changes().find(|change| change.kind == dibs_decide::ChangeKind::Close);
    // The campaign remembers only its latest changes.
    let closed = campaign.is_closed().then(|| close.map_or(campaign.touched_at(), |change| change.at));
    Some(closed.unwrap_or(Timestamp::NEVER).min(campaign.spec().closes_at)).filter(|at| *at <= now())
}

fn print(report: &Report, result: &str) -> Outcome {
    let rows: Vec<_> = report
        .iter()
        .map(|(topic, n)| vec![topic.clone(), n.erased.to_string(), n.left.to_string()])
        .collect();
    if rows.is_empty() {
        println!("No record names these users.");
    } else {
        print!("{}", format_table(&["TOPIC", "ERASED", "LEFT"], &rows));
    }
    println!("{result}");
    if report.values().all(|records| records.left == 0) {
        return Outcome::Success;
    }
    println!("LEFT counts records that still contain the id, or cannot be read.");
    println!(
        "In sagas and dead letters, name the JSON member with --member. Give your own topics a retention.ms."
    );
    Outcome::Failure
}
