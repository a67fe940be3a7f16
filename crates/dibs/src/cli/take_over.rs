//! `dibs take-over`: recovery of lost wins after a failover or a restore.

mod database;
mod declare;
mod resume;

use std::{
    fs::File,
    io::Read,
    path::{Path, PathBuf},
};

use anyhow::{Context, ensure};
use clap::Subcommand;
use dibs_api::operations::{LostReceipts, ReceiptOutcomes, Recovery, TakeOver, UnsettledCampaign};
use serde_json::json;

use self::database::{NodeSettings, block_on};
use super::{api_client::ApiClient, local_time::local_time, outcome::Outcome, table::format_table};

/// Receipts in one request. The longest ones still fit its 64 KiB.
const RECEIPTS_AT_ONCE: usize = 40;
/// Largest file with receipts. A million of them fit.
const MAX_FILE_BYTES: u64 = 1 << 30;

/// `dibs take-over …`
#[derive(Subcommand)]
pub(crate) enum TakeOverCommand {
    /// List campaigns that are paused after a restore. Shows how many wins each may have lost
    Show,
    /// Recover lost wins from their receipts. It is safe to repeat this
    Receipts {
        /// File with one receipt per line, or - for standard input
        file: PathBuf,
        /// Increase the stock for wins whose coupon was sold again
        #[arg(long)]
        restock: bool,
    },
    /// Resume all campaigns that a restore has paused, and let new ones open again
    Resume(resume::ResumeAll),
    /// Open a log that waits after a restore, or declare a restore that Dibs cannot see. It needs no ready
    /// node
    Declare(Box<declare::Declare>),
    /// Remove the report of lost commits from `dibs status`. Repair your own tables first
    Acknowledge(Box<NodeSettings>),
}

pub(crate) fn run(command: &TakeOverCommand, api: &ApiClient) -> anyhow::Result<Outcome> {
    match command {
        TakeOverCommand::Show => {
            let answer = api.get("/v1/take-over")?.read()?;
            if api.json { println!("{}", answer.json) } else { print!("{}", describe(&answer)) }
        }
        TakeOverCommand::Receipts { file, restock } => return send_receipts(api, file, *restock),
        TakeOverCommand::Resume(command) => return resume::run(command, api),
        TakeOverCommand::Acknowledge(node) => acknowledge(node, api)?,
        TakeOverCommand::Declare(command) => declare::run(command)?,
    }
    Ok(Outcome::Success)
}

/// A log in a database needs neither a node nor an API key for this.
fn acknowledge(node: &NodeSettings, api: &ApiClient) -> anyhow::Result<()> {
    match node.database()? {
        Some(database) => block_on(dibs_cluster::acknowledge_loss(&database))??,
        None => drop(api.post("/v1/take-over/acknowledge", None, &json!({}))?.into_body()?),
    }
    println!("`dibs status` no longer reports the commits that were lost so far");
    Ok(())
}

/// Explains to the operator what the log may have lost in its restores, and which campaigns are still paused.
fn describe(restore: &TakeOver) -> String {
    let (Some(restored), Some(until)) = (restore.restored_at, restore.complete_until) else {
        return "This log was never restored from a backup\n".into();
    };

    let mut text = format!("Restored at {}\n", local_time(restored));
    let earlier =
        restore.earlier.iter().flatten().map(|earlier| (earlier.complete_until, earlier.restored_at));
    for (from, to) in earlier.chain([(until, restored)]) {
        text += &format!("The log may lack what happened from {} to {}\n", local_time(from), local_time(to));
    }
    text += "That can be wins, payments, redemptions, cancellations, and changes to campaigns, codes, pages, links or API keys. It can also be erasures\n";
    if let Some(topics) = &restore.intake_topics {
        text += &format!(
            "Intake topics are not read again: {}. Their requests of that time may have won, and are not in the log\n",
            topics.join(", ")
        );
    }

    text += if restore.ledger_compared == Some(true) {
        "All wins in the ledger are in the log. Wins that had not reached this ledger may be missing\n"
    } else {
        "The ledger has not been compared yet, and may have more wins. If this lasts, the server's messages say why\n"
    };
    text += "If a single server was replaced but kept running, it may have given out later wins too. Their receipts are in the file copy.receipts of its data directory\n";
    text +=
        "Imported codes that were unassigned at the restore are blocked, because a lost win may have one\n";
    text += "A campaign that had ended is not listed here. Before staff grant its coupons, resume it with --missing-wins N\n";

    if restore.awaits_count {
        text += "Whole campaigns may be lost too, so a new one is paused if it could have been open, and the codes that it has by \
                 then are blocked. Create the lost ones again, and then end this with `dibs take-over resume --missing-wins N`\n";
    }

    if restore.campaigns.is_empty() {
        return text + "No campaign is paused by the restore\n";
    }
    let is_over = !restore.awaits_count && restore.campaigns.iter().all(|campaign| !campaign.waits);
    text + "\n" + &describe_campaigns(&restore.campaigns) + if is_over { AFTER_RECOVERY } else { NEXT_STEPS }
}

fn describe_campaigns(campaigns: &[UnsettledCampaign]) -> String {
    let rows = Vec::from_iter(campaigns.iter().map(|campaign| {
        let state = if campaign.waits { "paused" } else { "not paused" };
        vec![
            campaign.id.clone(),
            state.into(),
            campaign.may_be_missing.to_string(),
            campaign.withheld.to_string(),
        ]
    }));
    let mut text = format_table(&["CAMPAIGN", "STATE", "WINS MISSING AT MOST", "KEPT UNSOLD"], &rows);

    for UnsettledCampaign { id, missing_codes, .. } in campaigns {
        if *missing_codes > 0 {
            text += &format!(
                "{id} needs {missing_codes} new codes. Those of earlier files may have been given out: do not import them again\n"
            );
        }
    }
    text
}

const AFTER_RECOVERY: &str = "
The recovery has ended. A lower number puts unsold units on sale: dibs campaign resume CAMPAIGN --missing-wins N
";

const NEXT_STEPS: &str = "
WINS MISSING AT MOST is the worst case: all unsold or reserved units. It does not mean that any win was lost.
Units that you add now raise it, because the lost records may have added and sold them too.
A win with the quantity 3 counts as 3.

If `dibs take-over declare` has said that no win is missing, N is 0, and you can skip steps 1 and 2.

The steps (docs/disaster-recovery.md):
1. Create lost campaigns again. Repeat lost payments, redemptions and cancellations. Each cancellation raises the worst case.
   Also repeat lost revocations of API keys and links, and lost erasures.
2. Recover the wins that have a receipt: dibs take-over receipts FILE
3. A campaign with a partner's codes needs new ones, because a lost winner may have any unassigned code.
   Only if no win is missing, release the old ones with `dibs campaign remove-codes CAMPAIGN FILE`, and import them again.
4. Resume each campaign, and keep N units unsold for the wins that are still missing:
   dibs campaign resume CAMPAIGN --missing-wins N
   This protects the stock and the limits of choices and rounds, but not a limit per person.
5. End the recovery. This resumes the campaigns that are still paused, each with the same N:
   dibs take-over resume --missing-wins N
";

/// Sends the receipts in a file, one on each line, so that the server recovers the wins that a restore has
/// lost. The outcome is a failure if the server rejects any receipt.
fn send_receipts(api: &ApiClient, file: &Path, restock: bool) -> anyhow::Result<Outcome> {
    let text = read_text(file).with_context(|| format!("cannot read {}", file.display()))?;

    // Spreadsheets and `jq` put quotes around strings.
    let text = text.replace("\r\n", "\n");
    let lines =
        text.split(['\n', '\r']).map(|line| line.trim_matches(|c: char| c.is_whitespace() || c == '"'));
    // Each receipt keeps its line number for the messages.
    let receipts: Vec<(usize, &str)> = (1..).zip(lines).filter(|(_, line)| !line.is_empty()).collect();
    ensure!(!receipts.is_empty(), "{} has no receipt", file.display());

    let mut outcomes = Vec::with_capacity(receipts.len());
    for group in receipts.chunks(RECEIPTS_AT_ONCE) {
        let request =
            LostReceipts { receipts: group.iter().map(|(_, receipt)| (*receipt).into()).collect(), restock };
        let response = api.post("/v1/take-over/receipts", None, &request)?.read::<ReceiptOutcomes>()?;
        outcomes.extend(response.typed.receipts);
    }

    let count = |wanted| outcomes.iter().filter(|receipt| receipt.outcome == wanted).count();
    let recovered = count(Recovery::Recovered);
    let known = count(Recovery::Known);
    let refused = receipts.len() - recovered - known;

    if api.json {
        println!("{}", json!(ReceiptOutcomes { receipts: outcomes }));
    } else {
        for ((line, _), outcome) in receipts.iter().zip(&outcomes) {
            if let Some(detail) = &outcome.detail {
                eprintln!("line {line}: {detail}");
            }
        }
        let verb = if api.dry_run { "would be recovered" } else { "recovered" };
        println!("{recovered} wins {verb}, {known} known already, {refused} rejected");
    }
    Ok(if refused == 0 { Outcome::Success } else { Outcome::Failure })
}

fn read_text(file: &Path) -> anyhow::Result<String> {
    let from: Box<dyn Read> =
        if file.as_os_str() == "-" { Box::new(std::io::stdin()) } else { Box::new(File::open(file)?) };
    let mut bytes = Vec::new();
    from.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)?;
    ensure!(bytes.len() as u64 <= MAX_FILE_BYTES, "it has more than {} MB: split it", MAX_FILE_BYTES >> 20);
    dibs_setting_file::decode(&bytes).context("it is not a text in UTF-8 with one receipt on each line")
}
