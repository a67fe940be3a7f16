//! `dibs audit`: decides all claims again from the log and compares the result with the ledger.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::{Context, bail};
use dibs_api::{operations, table_rows::TableRows};
use dibs_audit::{Audit, audit, check_receipts};
use dibs_backup::Scratch;
use dibs_coupon::receipt::ReceiptSigner;
use dibs_flow::load_codes;
use dibs_keys::Secret;
use dibs_ledger::{AnyLedger, Ledger, ServerOptions};
use dibs_log::{OpenError, Store, folder::LEDGER_FILE};
use dibs_server::{
    data::{self},
    memory, open_ledger,
};
use dibs_sql::DatabaseUrl as LedgerUrl;
use serde_json::json;

use super::{
    api_client::ApiClient, campaign::draw_audit, ledger::LedgerLogin, outcome::Outcome,
    process::raise_open_file_limit, secret::InstallationSecret,
};

/// Maximum number of campaigns whose counts the last line gives.
const SUMMARY_CAMPAIGNS: usize = 3;

/// `dibs audit`
#[derive(clap::Args)]
pub(crate) struct AuditCommand {
    /// Data directory to audit. Stop the server that uses it first. Without --data, a running server audits
    /// itself
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,

    /// With --data: URL of the ledger, as for `dibs serve` [default: ledger.db in the data directory]
    #[arg(long, value_name = "URL", requires = "data")]
    ledger: Option<LedgerUrl>,

    #[command(flatten)]
    login: LedgerLogin,

    /// With --data: file with the settings of your coupon table, as for `dibs serve`. The table is compared
    /// too
    #[arg(long, env = "DIBS_COUPON_TABLE", value_name = "FILE")]
    coupon_table: Option<PathBuf>,

    /// With --data: file with receipts to check against the log, one per line
    #[arg(long, value_name = "FILE", requires = "data")]
    receipts: Option<PathBuf>,

    /// Recompute a campaign's draw. Compares it with the coupons that a running server has issued
    #[arg(long, value_name = "CAMPAIGN", conflicts_with = "data")]
    draw: Option<String>,

    /// The round of that draw [default: the latest]
    #[arg(long, value_name = "N", requires = "draw")]
    round: Option<u32>,

    #[command(flatten)]
    secret: InstallationSecret,

    #[command(flatten)]
    api: ApiClient,
}

pub(crate) fn run(command: &AuditCommand) -> anyhow::Result<Outcome> {
    if let Some(campaign) = &command.draw {
        return draw_audit::run(&command.api, campaign, command.round);
    }
    let report = match &command.data {
        Some(folder) => audit_folder(command, folder)?.shown(),
        None => command.api.audit()?.typed,
    };
    if command.api.json {
        println!("{}", json!(report));
    } else {
        print_report(&report);
    }
    Ok(if report.exact { Outcome::Success } else { Outcome::Failure })
}

/// Prints the counts of an audit, its findings, and a summary line.
fn print_report(report: &operations::Audit) {
    for (name, count) in [
        ("records", report.records),
        ("campaigns", report.campaigns),
        ("coupons", report.coupons),
        ("rows", report.rows),
        ("events", report.events),
        ("published", report.published),
        ("not yet issued", report.not_yet_issued),
        ("used in shop", report.used_in_shop),
        ("receipts", report.receipts),
        ("differences", report.differences),
    ] {
        println!("{name:<16} {count}");
    }
    for difference in &report.named {
        println!("  {difference}");
    }

    if report.granted > 0 {
        println!("{:<16} {}", "granted", report.granted);
    }
    if report.changed_in_shop > 0 {
        println!("{:<16} {}", "changed in shop", report.changed_in_shop);
        for change in &report.shop_changes {
            println!("  {change}");
        }
    }

    let differing = Vec::from_iter(report.table_rows.iter().filter(|rows| rows.differs()));
    if differing.len() > SUMMARY_CAMPAIGNS {
        for rows in differing {
            println!("coupon table: {rows}");
        }
    }
    for part in &report.left_out {
        println!("left out: {part}");
    }
    for part in &report.not_compared {
        println!("not compared: {part}");
    }
    for coupon in &report.beyond_limits {
        println!("since a take-over: {coupon}");
    }
    println!("{}", summary(report));
}

/// Returns the result of an audit in one line.
pub(crate) fn summary(report: &operations::Audit) -> String {
    describe_ledger(report) + &describe_table(&report.table_rows)
}

/// What the counts of the shop's table add to the last line. Empty if every row has its coupon.
fn describe_table(campaigns: &[TableRows]) -> String {
    let differing = Vec::from_iter(campaigns.iter().filter(|rows| rows.differs()));
    let mut parts = Vec::from_iter(differing.iter().take(SUMMARY_CAMPAIGNS).map(ToString::to_string));
    if differing.len() > SUMMARY_CAMPAIGNS {
        parts.push(format!("{} more campaigns are listed above", differing.len() - SUMMARY_CAMPAIGNS));
    }
    if let Some(why) = campaigns.iter().find_map(|rows| rows.not_counted.as_deref()) {
        parts.push(format!("the number of other rows is old or unknown: {why}"));
    }
    if parts.is_empty() { String::new() } else { format!(". In your coupon table, {}", parts.join("; ")) }
}

fn describe_ledger(report: &operations::Audit) -> String {
    if report.differences > 0 {
        format!("NOT exact: {} differences", report.differences)
    } else if !report.beyond_limits.is_empty() {
        "no differences, but coupons exceed a limit".into()
    } else if !report.not_compared.is_empty() {
        "no differences, but not everything was compared".into()
    } else if report.not_yet_issued > 0 {
        format!("no differences, but {} coupons are not in the ledger yet", report.not_yet_issued)
    } else {
        "exact: the ledger says what the log says".into()
    }
}

/// Audits a data directory that no server uses. A backup is not modified.
fn audit_folder(command: &AuditCommand, folder: &Path) -> anyhow::Result<Audit> {
    raise_open_file_limit();
    // Only a backup has a view, which lets it be read without changes.
    let (store, view) = data::open_to_read(folder).map_err(|error| match error.downcast_ref() {
        Some(OpenError::Locked { .. }) => error.context("to audit a running server, omit --data"),
        _ => error,
    })?;
    let secret = command.secret.load(&store)?;

    let mut url = match &command.ledger {
        Some(url) => url.clone(),
        None => memory::default_ledger(folder)?,
    };
    if let LedgerUrl::Sqlite(path) = &url
        && !path.is_file()
    {
        bail!("the ledger {url} does not exist. `dibs replay` builds one from the log");
    }

    // Opening a SQLite file can change it, so the ledger of a backup is audited in a copy.
    let folder_ledger = folder.join(LEDGER_FILE).canonicalize().ok();
    let is_folder_ledger =
        matches!(&url, LedgerUrl::Sqlite(path) if path.canonicalize().ok() == folder_ledger);
    // The temporary folder must live until the audit is done.
    let mut scratch = None;
    if is_folder_ledger && let Some(view) = view {
        let copy = scratch.insert(Scratch::new(folder)?).path().join(LEDGER_FILE);
        view.copy_ledger(&copy)?;
        url = LedgerUrl::Sqlite(copy);
    }

    let mut result = compare(&store, &secret, command.login.open(&url, command.coupon_table.as_deref()))?;
    if command.coupon_table.is_none() && memory::has_coupon_table(folder) {
        result.not_compared.push("the coupon table that this folder has filled. Add --coupon-table".into());
    }
    if let Some(file) = &command.receipts {
        let bytes = std::fs::read(file).with_context(|| format!("cannot read {}", file.display()))?;
        let text = dibs_setting_file::decode(&bytes)
            .with_context(|| format!("{} is not UTF-8. Save it as UTF-8", file.display()))?;
        let key = ReceiptSigner::new(&secret).public_key();
        check_receipts(&store, text.lines(), &key, &mut result)?;
    }

    if !result.agrees() && data::needs_tail(folder) {
        eprintln!(
            "This folder is a backup, so its ledger can have later wins, which show as differences. \
             Start the server, which recovers them from the ledger, and then audit again"
        );
    }
    store.close()?;
    Ok(result)
}

/// Audits a temporary folder that was restored from a backup, and prints the result. If the backup has no
/// ledger, the claims are only decided again from the log.
pub(super) fn audit_scratch(store: &Arc<Store>, secret: &Secret, folder: &Path) -> anyhow::Result<Audit> {
    let has_ledger = folder.join(LEDGER_FILE).exists();
    let audit = compare(store, secret, async {
        let ledger =
            open_ledger(&LedgerUrl::Sqlite(folder.join(LEDGER_FILE)), &ServerOptions::default(), None)?;
        ledger.ready().await.context("cannot open the copied ledger")?;
        Ok(ledger)
    })?;

    let mut report = audit.shown();
    if !has_ledger && audit.agrees() {
        println!(
            "The log in the backup has {} records and {} coupons",
            report.records, report.not_yet_issued
        );
        println!(
            "The backup has no ledger, so your coupon database was not compared. Back it up with its own tools"
        );
        return Ok(audit);
    }

    if memory::has_coupon_table(folder) {
        report
            .not_compared
            .push("the coupon table of your shop. `dibs audit` compares it on the running server".into());
    }
    print_report(&report);
    Ok(audit)
}

fn compare(
    store: &Arc<Store>,
    secret: &Secret,
    ledger: impl Future<Output = anyhow::Result<AnyLedger>>,
) -> anyhow::Result<Audit> {
    let codes = load_codes(store, secret)?;
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let ledger = ledger.await?;
        let mut result = audit(store, &ledger, &codes).await;
        if let Ok(audit) = &mut result {
            add_other_rows(audit, &ledger).await;
        }
        ledger.close().await;
        Ok(result?)
    })
}

/// Counts the rows of the shop's table that belong to no coupon. A failure leaves them unknown.
async fn add_other_rows(audit: &mut Audit, ledger: &AnyLedger) {
    let others = ledger.count_key_rows(&audit.own_rows, AnyLedger::QUERY_LIMIT).await.result;
    for rows in &mut audit.table_rows {
        match &others {
            Ok(others) => rows.other_rows = others.get(&*rows.campaign).map(|rows| rows.others),
            Err(error) => rows.not_counted = Some(error.to_string()),
        }
    }
}
