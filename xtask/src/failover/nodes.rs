//! Disturbs a whole installation under load: three Kafka brokers, three Dibs nodes and PostgreSQL.
//! Clients claim at all nodes, also for the same users. Afterwards every acknowledged win must have exactly
//! one coupon, whichever node is asked.

use std::{
    collections::{HashMap, HashSet},
    path::Path,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};

use super::{
    faults::{FAULTS, Fault},
    plain_producers::PlainProducers,
};
use crate::{
    Common,
    judge::Judge,
    load::{Campaign, Load, LoadResult},
    server,
    stack::{Installation, NODES},
    volume::{self, Volume},
};

const DIBS_NODES: usize = 3;
/// Load before and after a fault.
const MARGIN: Duration = Duration::from_secs(2);
/// Size of the disk that one broker has for itself.
const DISK_MIB: u64 = 1_024;

/// `cargo xtask failover nodes`
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Only run the faults whose names contain this text. Can be repeated
    #[arg(long)]
    only: Vec<String>,
    /// Only run a few short faults
    #[arg(long)]
    quick: bool,
    #[command(flatten)]
    common: Common,
}

pub(super) fn run(args: &Args) -> anyhow::Result<()> {
    let no_root = volume::enter().err();
    let is_chosen = |fault: &&Fault| {
        let is_named = args.only.is_empty() || args.only.iter().any(|only| fault.name.contains(only));
        is_named && (fault.is_quick || !args.quick)
    };
    let (skipped, chosen): (Vec<_>, Vec<_>) =
        FAULTS.iter().filter(is_chosen).partition(|fault| fault.needs_root && no_root.is_some());
    ensure!(chosen.len() + skipped.len() > 0, "no fault matches --only {}", args.only.join(", "));
    let folder = tempfile::tempdir()?;
    let mut random = args.common.random();
    let binary = server::binary(args.common.binary.as_deref())?;
    let _disk = match no_root {
        None => Some(mount_disk(folder.path())?),
        Some(_) => None,
    };
    let mut installation = Installation::start(binary, folder.path())?;
    installation.start_nodes(DIBS_NODES)?;
    let mut judge = Judge::default();
    println!(
        "| fault | wins | longest time without a win | … without an acknowledgement of a plain producer | ratio |"
    );
    println!("| --- | ---: | ---: | ---: | ---: |");
    for (number, fault) in chosen.iter().enumerate() {
        test(fault, number, &mut installation, &mut judge, &mut random).context(fault.name)?;
    }
    judge.check_all(installation.node(1))?;
    installation.stop()?;
    if let Some(reason) = no_root {
        skipped.iter().for_each(|fault| volume::print_skipped(fault.name, &reason));
    }
    judge.report(&format!("{} faults", chosen.len()))
}

/// Gives the last broker its own disk, which a fault can fill.
fn mount_disk(folder: &Path) -> anyhow::Result<Volume> {
    let image = folder.join("disk.img");
    Volume::format(&image, DISK_MIB)?;
    Volume::mount(&image, &folder.join("kafka").join(NODES.to_string()))
}

fn test(
    fault: &Fault,
    number: usize,
    installation: &mut Installation,
    judge: &mut Judge,
    random: &mut fastrand::Rng,
) -> anyhow::Result<()> {
    let name = format!("f{number}");
    (fault.prepare)(installation)?;
    let campaigns = (fault.campaigns)(&name);
    let mut connection = installation.node(0).connect()?;
    campaigns.iter().try_for_each(|c| c.create(&mut connection))?;
    let producers = PlainProducers::start(installation, &name)?;
    let start = |address| Load::start(address, &campaigns, &name, random);
    let loads: Vec<Load> = installation.addresses().into_iter().map(start).collect();
    thread::sleep(MARGIN);
    (fault.run)(installation)?;
    thread::sleep(MARGIN);
    while loads.iter().map(Load::claims).sum::<u64>() < fault.claims {
        thread::sleep(Duration::from_millis(10));
    }
    let result = loads.into_iter().map(Load::stop).reduce(LoadResult::merge).expect("there are nodes");
    let plain_gap = producers.stop(installation)?;
    // Clients that claim for the same user at the same time share a win.
    let wins: HashSet<_> =
        result.wins.iter().filter(|w| w.is_new).map(|w| (w.claim.campaign.id.clone(), w.rank)).collect();
    let (wins, gap) = (wins.len(), longest_gap(&result, &campaigns));
    // Asks a node that did not acknowledge most of the wins.
    let other = installation.node(number % installation.node_count());
    judge.check_all_issued(other, &campaigns, result, random)?;
    if fault.claims > 0 {
        ensure_sold_out(&mut other.connect()?, &campaigns)?;
    }
    let ratio = gap.as_secs_f64() / plain_gap.as_secs_f64();
    println!("| {} | {wins} | {gap:.2?} | {plain_gap:.2?} | {ratio:.2} |", fault.name);
    Ok(())
}

/// The longest time between two wins of one of these campaigns. Leaves out those with reservations, because
/// their stock is mostly reserved.
pub(super) fn longest_gap(result: &LoadResult, campaigns: &[Campaign]) -> Duration {
    let counts = |id: &str| campaigns.iter().any(|campaign| campaign.id == id && campaign.hold_seconds == 0);
    let mut times: HashMap<&str, Vec<Instant>> = HashMap::new();
    for win in result.wins.iter().filter(|win| win.is_new && counts(&win.claim.campaign.id)) {
        times.entry(&win.claim.campaign.id).or_default().push(win.at);
    }
    let longest = |times: &mut Vec<Instant>| {
        times.sort_unstable();
        times.windows(2).map(|pair| pair[1] - pair[0]).max()
    };
    times.values_mut().filter_map(longest).max().unwrap_or_default()
}

fn ensure_sold_out(connection: &mut crate::http::Connection, campaigns: &[Campaign]) -> anyhow::Result<()> {
    for campaign in campaigns {
        let shown = connection.call("GET", &format!("/v1/campaigns/{}", campaign.id), "", None)?;
        ensure!(shown.body["won"] == campaign.stock, "{} is not sold out: {}", campaign.id, shown.body);
    }
    Ok(())
}
