//! Disturbs three nodes whose log is in a database with a synchronous replica. Clients claim, pay and redeem
//! at all nodes. Afterwards every acknowledged step must be there, whichever node is asked.

mod faults;
mod servers;

use std::{
    fs,
    net::SocketAddr,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::Duration,
};

use anyhow::{Context, ensure};

use self::{
    faults::{FAULTS, Fault, UPGRADE},
    servers::{Kind, Servers},
};
use super::nodes::longest_gap;
use crate::{
    Common,
    http::Connection,
    judge::Judge,
    load::{Campaign, Claim, Load, LoadResult},
    proxy::{Proxy, most_per_second},
    server::{self, Server},
};

const NODES: usize = 3;
/// Load before and after a fault.
const MARGIN: Duration = Duration::from_secs(2);
/// Most statements that a node may run for the log in one second. The average over ten minutes is longer than
/// a run, so the tests of the follower's budget check it.
const MOST_STATEMENTS: usize = 2_100;
const MOST_IDLE_STATEMENTS: usize = 5;
const IDLE_SECONDS: u64 = 10;

/// `cargo xtask failover database`
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The database that has the log
    #[arg(long, value_enum, default_value = "postgres")]
    kind: Kind,
    /// Only run the faults whose names contain this text. Can be repeated
    #[arg(long)]
    only: Vec<String>,
    /// Only run a few short faults
    #[arg(long)]
    quick: bool,
    /// Start the nodes with this earlier release, and upgrade them one at a time before the faults
    #[arg(long, value_name = "PATH")]
    upgrade_from: Option<PathBuf>,
    #[command(flatten)]
    common: Common,
}

/// The nodes, each with its own way to the database.
struct Cluster {
    /// `None` while a node is down. Stopped before the database.
    nodes: Vec<Option<Server>>,
    addresses: Vec<SocketAddr>,
    proxies: Vec<Proxy>,
    servers: Servers,
    /// The program of the next start.
    binary: PathBuf,
    folder: PathBuf,
}

impl Cluster {
    fn start(binary: PathBuf, kind: Kind, folder: &Path) -> anyhow::Result<Cluster> {
        // PostgreSQL runs as another user.
        fs::set_permissions(folder, fs::Permissions::from_mode(0o755))?;
        let servers = Servers::start(kind, folder)?;
        let proxies = (0..NODES)
            .map(|_| Proxy::count_statements(&servers.url, Duration::ZERO))
            .collect::<Result<_, _>>()?;
        let (nodes, addresses) =
            ((0..NODES).map(|_| None).collect(), vec![([127, 0, 0, 1], 0).into(); NODES]);
        let mut cluster = Cluster { nodes, addresses, proxies, servers, binary, folder: folder.to_owned() };
        (0..NODES).try_for_each(|number| cluster.start_node(number))?;
        Ok(cluster)
    }

    /// A restarted node keeps its address.
    fn start_node(&mut self, number: usize) -> anyhow::Result<()> {
        let (data, secret) = (self.data(number), "ab".repeat(32));
        let (log, address) = (data.with_extension("log"), self.addresses[number].to_string());
        let flags = ["--log", &self.proxies[number].url, "--secret", &secret, "--partitions", "3"];
        let node = Server::start_at(&self.binary, &data, &log, &address, &flags)
            .with_context(|| fs::read_to_string(&log).unwrap_or_default())?;
        self.addresses[number] = node.address;
        self.nodes[number] = Some(node);
        Ok(())
    }

    fn data(&self, number: usize) -> PathBuf {
        self.folder.join(format!("node-{number}"))
    }

    fn node(&self, number: usize) -> &Server {
        self.nodes[number].as_ref().expect("every fault starts its nodes again")
    }

    fn take_node(&mut self, number: usize) -> anyhow::Result<Server> {
        self.nodes[number].take().context("the node is down")
    }
}

pub(super) fn run(args: &Args) -> anyhow::Result<()> {
    let is_chosen = |fault: &&Fault| {
        let is_named = args.only.is_empty() || args.only.iter().any(|only| fault.name.contains(only));
        is_named && (fault.is_quick || !args.quick)
    };
    let chosen: Vec<_> =
        args.upgrade_from.iter().map(|_| &UPGRADE).chain(FAULTS.iter().filter(is_chosen)).collect();
    ensure!(!chosen.is_empty(), "no fault matches --only {}", args.only.join(", "));
    let (folder, mut random) = (tempfile::tempdir()?, args.common.random());
    let binary = server::binary(args.common.binary.as_deref())?;
    let first = args.upgrade_from.as_ref().unwrap_or(&binary).clone();
    let mut cluster = Cluster { binary, ..Cluster::start(first, args.kind, folder.path())? };
    let mut judge = Judge::default();
    println!(
        "| fault | wins | longest time without a win | until its coupons were written | failed after a retry |"
    );
    println!("| --- | ---: | ---: | ---: | ---: |");
    for (number, fault) in chosen.iter().enumerate() {
        test(fault, number, &mut cluster, &mut judge, &mut random).context(fault.name)?;
    }
    judge.check_all(cluster.node(1))?;
    if args.kind == Kind::Postgres && !args.quick {
        check_statements(&cluster)?;
    }
    cluster.nodes.drain(..).flatten().try_for_each(Server::stop)?;
    judge.report(&format!("{} faults", chosen.len()))
}

fn test(
    fault: &Fault,
    number: usize,
    cluster: &mut Cluster,
    judge: &mut Judge,
    random: &mut fastrand::Rng,
) -> anyhow::Result<()> {
    let name = format!("f{number}");
    let mut campaigns = Campaign::trio(&name, 100_000);
    // This one sells out during the fault.
    campaigns.push(Campaign { id: format!("few-{name}"), stock: 500, ..campaigns[0].clone() });
    for campaign in &mut campaigns {
        campaign.cancels = fault.allows_cancel;
    }
    let mut connection = cluster.node(0).connect()?;
    campaigns.iter().try_for_each(|campaign| campaign.create(&mut connection))?;
    let addresses = cluster.addresses.clone();
    let loads =
        Vec::from_iter(addresses.iter().map(|address| Load::start(*address, &campaigns, &name, random)));
    let stop = AtomicBool::new(false);
    let (waited, failed) = thread::scope(|scope| {
        let retrying = scope.spawn(|| count_failures(&addresses, &campaigns[0], &stop));
        thread::sleep(MARGIN);
        let waited = (fault.run)(cluster).and_then(|waited| {
            (0..NODES).try_for_each(|number| cluster.node(number).await_ready())?;
            thread::sleep(MARGIN);
            Ok(waited)
        });
        stop.store(true, Ordering::Relaxed);
        (waited, retrying.join().expect("the client does not panic"))
    });
    let result = loads.into_iter().map(Load::stop).reduce(LoadResult::merge).expect("there are nodes");
    let waited = waited?.map_or(String::new(), |waited| format!("{waited:.1?}"));
    let wins = result.wins.iter().filter(|win| win.is_new).count();
    // A suspended node tells its winners late, long after the last campaign has sold out.
    let gap = longest_gap(&result, &campaigns[..campaigns.len() - 1]);
    println!("| {} | {wins} | {gap:.2?} | {waited} | {failed} |", fault.name);
    ensure!(failed == 0 || !fault.is_invisible, "{failed} claims have failed at two nodes");
    judge.check_all_issued(cluster.node(number % NODES), &campaigns, result, random)
}

/// Claims as a load balancer does: at each node in turn, and once more at the next one. Returns how many
/// claims got no verdict.
fn count_failures(nodes: &[SocketAddr], campaign: &Campaign, stop: &AtomicBool) -> usize {
    let campaign = Arc::new(campaign.clone());
    let has_failed = |number: &usize| {
        let claim = Claim { campaign: campaign.clone(), user: format!("retried-{number}"), key: "" };
        let is_answered = |attempt: usize| {
            let sent = Connection::open(nodes[attempt % nodes.len()]).and_then(|mut to| claim.send(&mut to));
            sent.is_ok_and(|reply| matches!(reply.status, 200 | 201))
        };
        let is_answered = is_answered(*number) || is_answered(number + 1);
        thread::sleep(Duration::from_millis(5));
        !is_answered
    };
    (0..).take_while(|_| !stop.load(Ordering::Relaxed)).filter(has_failed).count()
}

/// Checks the load that the log has put on the database so far, and that of idle nodes.
fn check_statements(cluster: &Cluster) -> anyhow::Result<()> {
    // Nodes read more often for a second after the last record, and the last reservations still expire.
    thread::sleep(2 * MARGIN);
    let busy =
        cluster.proxies.iter().map(|proxy| most_per_second(&proxy.take_statements())).max().unwrap_or(0);
    thread::sleep(Duration::from_secs(IDLE_SECONDS));
    let idle = cluster.proxies.iter().map(|proxy| proxy.take_statements().len()).max().unwrap_or(0);
    println!(
        "statements of a node for the log: at most {busy} in one second, and {idle} in {IDLE_SECONDS} idle seconds"
    );
    ensure!(
        busy <= MOST_STATEMENTS && idle <= MOST_IDLE_STATEMENTS * IDLE_SECONDS as usize,
        "these are too many"
    );
    Ok(())
}
