//! `dibs audit`: decides all claims again from the log and compares the result with the ledger.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::{Context, bail};
use dibs_audit::{Audit, audit, check_receipts};
use dibs_backup::Scratch;
use dibs_coupon::receipt::ReceiptSigner;
use dibs_decide::draw;
use dibs_flow::load_codes;
use dibs_keys::Secret;
use dibs_ledger::{AnyLedger, Ledger, ServerOptions};
use dibs_log::Store;
use dibs_server::{data, open_ledger};
use dibs_sql::DatabaseUrl as LedgerUrl;
use serde_json::Value;

use super::{
    api_client::{ApiClient, encode_segment},
    ledger::LedgerLogin,
    outcome::Outcome,
    process::raise_open_file_limit,
    secret::InstallationSecret,
};

/// The SQLite ledger in a data folder.
const LEDGER_FILE: &str = "ledger.db";

/// `dibs audit`
#[derive(clap::Args)]
pub(crate) struct AuditCommand {
    /// Data folder to audit. Stop the server that uses it first. Without --data, a running server audits itself
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,

    /// With --data: URL of the ledger, as for `dibs serve` [default: ledger.db in the data folder]
    #[arg(long, value_name = "URL", requires = "data")]
    ledger: Option<LedgerUrl>,

    #[command(flatten)]
    login: LedgerLogin,

    /// With --data: file with receipts to check against the log, one per line
    #[arg(long, value_name = "FILE", requires = "data")]
    receipts: Option<PathBuf>,

    /// Computes the draw of a campaign again, and compares it with the coupons that a running server has issued
    #[arg(long, value_name = "CAMPAIGN", conflicts_with = "data")]
    draw: Option<String>,

    #[command(flatten)]
    secret: InstallationSecret,

    #[command(flatten)]
    api: ApiClient,
}

pub(crate) fn run(command: &AuditCommand) -> anyhow::Result<Outcome> {
    if let Some(campaign) = &command.draw {
        return audit_draw(&command.api, campaign);
    }
    let report = match &command.data {
        Some(folder) => report_of(&audit_folder(command, folder)?)?,
        None => command.api.audit()?.into_body()?,
    };
    if command.api.json {
        println!("{report}");
    } else {
        print_report(&report);
    }
    Ok(if report["exact"] == true { Outcome::Success } else { Outcome::Failure })
}

/// Sorts the entries as docs/draw.md says. The coupons must have their ranks in this order.
fn audit_draw(api: &ApiClient, id: &str) -> anyhow::Result<Outcome> {
    let path = format!("/v1/campaigns/{}", encode_segment(id));
    let shown = api.get(&path)?.into_body()?["draw"].clone();
    let Some(seed) = shown["seed"].as_str() else {
        bail!("{id} was not drawn yet. `dibs campaign draw {id}` tells when it can be")
    };
    let list = api.get(&format!("{path}/draw/entries"))?.into_body()?;
    let list = list.as_str().context("the server has sent no list")?;
    let mut entries: Vec<_> = list.lines().map(|entry| (draw::score(seed, entry), entry)).collect();
    entries.sort_unstable();
    let (mut coupons, mut differences, mut after) = (0, 0, 0);
    loop {
        let page = api.get(&format!("{path}/coupons?limit=1000&after={after}"))?.into_body()?;
        for coupon in page["coupons"].as_array().into_iter().flatten() {
            let (rank, user) = (coupon["rank"].as_u64().unwrap_or(0), coupon["user"].as_str().unwrap_or(""));
            // Later ranks belong to people who pressed after the draw's end.
            if let Some((_, entry)) = entries.get((rank as usize).wrapping_sub(1)) {
                coupons += 1;
                if *entry != draw::entry(id, user) {
                    differences += 1;
                    println!("rank {rank} belongs to another entry than {user}");
                }
            }
        }
        let Some(next) = page["next"].as_u64() else { break };
        after = next;
    }
    println!("seed             {seed}");
    println!("public value     {}", shown["seed_url"].as_str().unwrap_or_default());
    println!("entries          {}", entries.len());
    println!("coupons          {coupons}");
    println!("differences      {differences}");
    Ok(if differences == 0 { Outcome::Success } else { Outcome::Failure })
}

fn print_report(report: &Value) {
    for name in [
        "records",
        "campaigns",
        "coupons",
        "rows",
        "events",
        "published",
        "not_yet_issued",
        "receipts",
        "differences",
    ] {
        println!("{:<16} {}", name.replace('_', " "), report[name]);
    }
    let texts = |name: &str| report[name].as_array().into_iter().flatten().filter_map(Value::as_str);
    texts("named").for_each(|difference| println!("  {difference}"));
    texts("not_compared").for_each(|part| println!("not compared: {part}"));
    println!("{}", summary(report));
}

/// Returns the result of an audit in one sentence.
pub(crate) fn summary(report: &Value) -> String {
    if report["exact"] == true {
        "exact: the ledger says what the log says".into()
    } else {
        format!("NOT exact: {} differences", report["differences"])
    }
}

fn report_of(audit: &Audit) -> anyhow::Result<Value> {
    let mut report = serde_json::to_value(audit)?;
    report["exact"] = audit.is_exact().into();
    Ok(report)
}

/// Audits a data folder that no server uses. A copy stays unchanged.
fn audit_folder(command: &AuditCommand, folder: &Path) -> anyhow::Result<Audit> {
    raise_open_file_limit();
    let (store, view) = data::open_to_read(folder)?;
    let secret = command.secret.load(&store)?;
    let own = folder.join(LEDGER_FILE);
    let mut url = command.ledger.clone().unwrap_or_else(|| LedgerUrl::Sqlite(own.clone()));
    if let LedgerUrl::Sqlite(path) = &url
        && !path.is_file()
    {
        bail!("the ledger {url} does not exist. `dibs replay` builds one from the log");
    }
    let is_own =
        matches!(&url, LedgerUrl::Sqlite(path) if path.canonicalize().ok() == own.canonicalize().ok());
    let mut scratch = None;
    if let Some(view) = view.filter(|_| is_own) {
        let copy = scratch.insert(Scratch::new()?).path().join(LEDGER_FILE);
        view.copy_ledger(&copy)?;
        url = LedgerUrl::Sqlite(copy);
    }
    let mut result = compare(&store, &secret, command.login.open(&url))?;
    if let Some(file) = &command.receipts {
        let text =
            std::fs::read_to_string(file).with_context(|| format!("cannot read {}", file.display()))?;
        let key = ReceiptSigner::new(&secret).public_key();
        check_receipts(&store, text.lines(), &key, &mut result)?;
    }
    store.close()?;
    Ok(result)
}

/// Audits a folder that is deleted afterwards, and prints the result. Without a ledger, only the log is decided.
pub(super) fn audit_scratch(store: &Arc<Store>, secret: &Secret, folder: &Path) -> anyhow::Result<Audit> {
    let audit = compare(store, secret, async {
        let ledger = open_ledger(&LedgerUrl::Sqlite(folder.join(LEDGER_FILE)), &ServerOptions::default())?;
        ledger.ready().await.context("cannot open the copied ledger")?;
        Ok(ledger)
    })?;
    print_report(&report_of(&audit)?);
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
        let result = audit(store, &ledger, &codes).await;
        ledger.close().await;
        Ok(result?)
    })
}
