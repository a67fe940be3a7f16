//! `dibs take-over declare`

use std::path::PathBuf;

use anyhow::{Context, anyhow};
use dibs_api::Time;
use dibs_cluster::{Database, RestoredLog, Returned};
use dibs_server::{DatabaseRestore, data};
use dibs_takeover::{Obstacle, Settlement};

use super::database::{NodeSettings, block_on};
use crate::cli::{
    confirm::Confirm,
    local_time::local_time,
    outcome::{InvalidConfig, Refused},
    table::format_table,
};

#[derive(clap::Args)]
pub(crate) struct Declare {
    /// With --log: also resume the campaigns, and withhold N units of each. 0 needs the data directory of
    /// every node
    #[arg(long, value_name = "N")]
    missing_wins: Option<u64>,
    /// The log has only moved, and lacks nothing. No campaign pauses, and no code is set aside
    #[arg(long, conflicts_with = "missing_wins")]
    moved: bool,
    /// With --log: show what has come back, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// The data directory
    #[arg(long, env = "DIBS_DATA", value_name = "DIR", default_value = "dibs-data")]
    data: PathBuf,
    #[command(flatten)]
    node: NodeSettings,
    #[command(flatten)]
    confirm: Confirm,
}

pub(super) fn run(command: &Declare) -> anyhow::Result<()> {
    match command.node.database()? {
        Some(database) => block_on(command.declare_in_database(&database))?,
        None => command.declare_on_disk(),
    }
}

impl Declare {
    fn declare_on_disk(&self) -> anyhow::Result<()> {
        if self.missing_wins.is_some() || self.dry_run {
            let why = "--missing-wins and --dry-run need the database of the nodes, from --config or --log. With the log on disk, leave them out";
            return Err(anyhow!(why).context(InvalidConfig));
        }

        let folder = self.data.display();
        if self.moved {
            data::declare_moved(&self.data)?;
            println!("The log in {folder} goes on as it is. A server that waits for it starts by itself");
        } else {
            data::declare_restored(&self.data)?;
            println!(
                "{folder} is now marked as restored, and may lack its last wins. Start the server unless it waits, and run \
                 `dibs take-over show`"
            );
        }
        Ok(())
    }

    async fn declare_in_database(&self, database: &Database) -> anyhow::Result<()> {
        let restore = DatabaseRestore::read(database, &self.data).await?;
        if restore.log.waits {
            print!("{}", describe_returned(&restore.log));
        } else {
            println!(
                "The log is open, and no node waits for it. `dibs take-over show` lists earlier restores."
            );
        }
        let has_open_count = restore.awaits_count()?;
        if has_open_count && restore.log.waits {
            println!(
                "An earlier restore is not counted yet, and may lack wins. Its campaigns stay paused, whatever you declare here."
            );
        }
        if !restore.log.waits && self.moved {
            return Ok(());
        }
        if !restore.log.waits && self.missing_wins.is_some() {
            let why = "nothing was changed. If you have declared this restore already, you are done. Only a restore that Dibs \
                       cannot see needs this command without --missing-wins, which pauses all campaigns";
            return Err(Refused(why.into()).into());
        }
        if self.moved {
            restore.log.check_move()?;
            if self.dry_run {
                return Ok(());
            }
            self.confirm
                .ask(|| Ok("If the database lacks any win, its code is given out again. Go on?".into()))?;
            restore.accept_move().await?;
            println!("The log goes on as it is. Nodes that wait for it start by themselves");
            return Ok(());
        }

        if let (Some(0), Some(doubt)) = (self.missing_wins, restore.log.find_doubt()) {
            return Err(Refused(format!(
                "nothing was changed, because {doubt}. Start each node that has its data directory, and run this again. To go on \
                 without them, leave out --missing-wins: the campaigns then stay paused until you have counted the lost wins"
            ))
            .into());
        }
        if self.dry_run {
            return Ok(());
        }
        let question = match restore.log.waits {
            true => "A data directory that comes later cannot be written back. Open the log?",
            false => "Declare a restore anyway, and pause all campaigns?",
        };
        self.confirm.ask(|| Ok(question.into()))?;

        let ledger = self.node.open_ledger(database)?;
        let settlements = restore.declare(&ledger, self.missing_wins).await.context("the log still waits")?;
        print!("\n{}", describe_settlements(&settlements));
        if self.missing_wins != Some(0) || has_open_count {
            println!(
                "Whole campaigns may be lost too. A new one is paused if it could have been open, until `dibs take-over resume`."
            );
        }
        Ok(())
    }
}

fn describe_returned(log: &RestoredLog) -> String {
    let row = |directory: &Returned| {
        let note = match directory {
            Returned { has_diverged: true, .. } => "has other records than the log: its wins are missing",
            Returned { records: 0, .. } => "empty",
            Returned { is_witness: false, .. } => "a copy, so it may lack its end",
            _ => "",
        };
        let last =
            if directory.records > 0 { local_time(Time::from_ms(directory.last_ms)) } else { "-".into() };
        vec![directory.name.clone(), last, directory.written_back.to_string(), note.into()]
    };
    let rows = Vec::from_iter(log.returned.iter().map(row));
    let titles = ["DATA DIRECTORY", "LAST RECORD", "WRITTEN BACK", "NOTE"];
    let table = if rows.is_empty() { String::new() } else { format_table(&titles, &rows) + "\n" };

    match log.find_doubt() {
        Some(doubt) => format!("{table}Wins may be missing: {doubt}.\n"),
        None => format!("{table}No win is missing, unless another node has run since that last record.\n"),
    }
}

fn describe_settlements(settlements: &[Settlement]) -> String {
    let row = |settlement: &Settlement| {
        let state = match settlement.obstacle {
            None if settlement.withheld > 0 => {
                format!("resumed, with {} units withheld", settlement.withheld)
            }
            None => "resumed".into(),
            Some(Obstacle::Uncounted) => "paused: count its missing wins".into(),
            Some(Obstacle::EarlierRestore) => {
                "paused: count the missing wins of the earlier restore too".into()
            }
            Some(Obstacle::Payments) => "paused: confirm the lost payments of its reservations".into(),
            Some(Obstacle::Codes(count)) => {
                format!("paused: its unassigned codes are set aside, and it needs {count}")
            }
            Some(Obstacle::Staff) => "paused by staff, as before".into(),
        };
        vec![settlement.id.to_string(), state]
    };

    let mut text = "The log is open. Nodes that wait for it start by themselves.\n".to_owned();
    if !settlements.is_empty() {
        text += &format!(
            "\n{}\n",
            format_table(&["CAMPAIGN", "STATE"], &Vec::from_iter(settlements.iter().map(row)))
        );
    }
    if settlements.iter().any(|one| one.obstacle.is_some_and(|obstacle| obstacle != Obstacle::Staff)) {
        text += "Once a node is ready, `dibs take-over show` says how to resume the paused campaigns.\n";
    }
    text + "The restore has also reset your own tables. In your coupon table, mark the coupons that were used since.\n"
}
