//! `dibs replay`: rebuilds the ledger from the log.

use std::{path::PathBuf, sync::Arc};

use anyhow::bail;
use dibs_flow::{CLAIMS_TOPIC, Issuer, Throttle, check_log_version, load_codes, note_earlier_rows, places};
use dibs_ledger::{Ledger, Waiting};
use dibs_server::{config::read_coupon_table, data, memory};
use dibs_sql::DatabaseUrl as LedgerUrl;

use super::{
    config_file::ConfigFile, ledger::LedgerLogin, process::raise_open_file_limit, secret::InstallationSecret,
};

/// `dibs replay`
#[derive(clap::Args)]
pub(crate) struct ReplayCommand {
    /// Data directory with the log. Stop the server that uses it first
    #[arg(long, env = "DIBS_DATA", value_name = "DIR", default_value = "dibs-data")]
    data: PathBuf,

    /// URL of the new ledger: sqlite:PATH, postgres://USER@HOST/DATABASE or mysql://USER@HOST/DATABASE. It
    /// must not contain coupons
    #[arg(long, value_name = "URL")]
    into: LedgerUrl,

    /// File with the settings of your coupon table, as for `dibs serve`. Missing rows are reported, and
    /// only a new table gets them. `off` overrides a configuration file
    #[arg(long, env = "DIBS_COUPON_TABLE", value_name = "FILE")]
    coupon_table: Option<PathBuf>,

    #[command(flatten)]
    login: LedgerLogin,

    #[command(flatten)]
    secret: InstallationSecret,

    #[command(flatten)]
    _config: ConfigFile,
}

pub(crate) fn run(mut command: ReplayCommand) -> anyhow::Result<()> {
    command.coupon_table.take_if(|file| file.as_os_str() == "off");
    raise_open_file_limit();
    let (store, _) = data::open_to_read(&command.data)?;
    // First, so that no incomplete ledger is left.
    check_log_version(&store)?;
    let secret = command.secret.load(&store)?;
    let codes = Arc::new(load_codes(&store, &secret)?);

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(rebuild_ledger(&command, &store, codes))?;
    store.close()?;
    Ok(())
}

/// Decides the whole log again, and writes its coupons into an empty ledger. Fails at the end if the database
/// has rejected some of them, or if the shop's table lacks their rows.
async fn rebuild_ledger(
    command: &ReplayCommand,
    store: &dibs_log::Store,
    codes: Arc<dibs_coupon::Codes>,
) -> anyhow::Result<()> {
    // The coupons of a test must not reach a real table of the shop.
    let has_test_clock = dibs_flow::read_test_clock(store)?.is_some();
    if has_test_clock && let Some(file) = &command.coupon_table {
        let table = read_coupon_table(file)?;
        let password = command.login.password()?;
        dibs_server::check_table_for_tests(&command.into, password.as_ref(), &table).await?;
    }
    let ledger = Arc::new(command.login.open(&command.into, command.coupon_table.as_deref()).await?);

    let has_filled_table = memory::has_filled_table(store)?;
    let mut coupons = 0;
    let mut rejected = Vec::new();
    // A "place" identifies one partition of the claims topic.
    for place in places(store) {
        if ledger.next_offset(place.number).await?.is_some_and(|next| next > 0) {
            bail!("{} is not empty. A replay never overwrites a ledger: choose another one", command.into);
        }

        let log = store.partition(CLAIMS_TOPIC, place.number).expect("the topic has this partition");
        if has_filled_table {
            note_earlier_rows(&*ledger, place.number, log.high_watermark()).await?;
        }
        let unlimited = Arc::new(Throttle::new(None, None));
        let issuer = Issuer::start(place, log, ledger.clone(), codes.clone(), unlimited, None, None).await?;
        coupons += issuer.run_to_end().await?;
        rejected.extend(ledger.waiting(place.number).await?);
    }

    let written = coupons - rejected.len() as u64;
    println!("{written} coupons of {} partitions written into {}", places(store).count(), command.into);
    let undecided = ledger.count_undecided_rows(None).await.result?;
    ledger.close().await;

    if let Some(Waiting { campaign, rank, reason }) = rejected.first() {
        bail!(
            "the database rejects {} coupons, such as {campaign} rank {rank}: {reason}. A server with this ledger writes \
             them when the cause is gone",
            rejected.len()
        );
    }
    if let Some((campaign, _)) = undecided.first_key_value() {
        bail!(
            "the ledger is complete, but your coupon table lacks the rows of {} coupons, such as some of {campaign}. You may have \
             deleted them, so they were not inserted. Start the server with this ledger, and decide with `dibs campaign missing-rows \
             {campaign}`",
            undecided.values().sum::<u64>()
        );
    }
    Ok(())
}
