//! `cargo xtask bench logs`: sends the same crowd to each kind of log, and measures what it costs the shop's
//! database.

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Command,
    thread,
    time::{Duration, SystemTime},
};

use anyhow::{Context, ensure};
use humantime::format_rfc3339_millis;
use serde_json::{Value, json};

use super::{
    crowd_setup::{STOCK, spread},
    process,
    subject::output,
};
use crate::{
    interop::Service,
    proxy::{Proxy, most_per_second},
    server::{self, Server},
    stack::KafkaCluster,
};

/// Time for the crowd to connect, and for the nodes to share the partitions.
const OPENS_IN: Duration = Duration::from_secs(7);
/// What the second node's way to the database adds to each statement.
const DISTANCE: Duration = Duration::from_millis(2);
/// The shop's load: `pgbench -c 8 -R 300`. It covers the connecting, the rush and the writing of the coupons.
const PGBENCH: [&str; 7] = ["-n", "-c", "8", "-R", "300", "-T", "12"];

/// `cargo xtask bench logs`
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Number of people who claim within one second
    #[arg(long, default_value_t = 15_000)]
    people: u32,
    /// Number of runs for each row
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Path of the dibs binary [default: built now, in the release profile]
    #[arg(long, value_name = "PATH")]
    binary: Option<PathBuf>,
}

struct Bench {
    binary: PathBuf,
    folder: PathBuf,
    people: u32,
    /// Numbers the installations, so that each has its own folders and tables.
    installations: usize,
}

pub(crate) fn run(args: &Args) -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    // PostgreSQL runs as another user.
    fs::set_permissions(folder.path(), fs::Permissions::from_mode(0o755))?;
    let binary = server::release_binary(args.binary.as_deref())?;
    let mut bench = Bench { binary, folder: folder.path().to_owned(), people: args.people, installations: 0 };
    let postgres = Service::postgres(folder.path().join("postgres"))?;
    println!(
        "{} people in 1 s, {STOCK} coupons. {}. Median (range) of {} runs.\n",
        args.people,
        process::machine(),
        args.rounds
    );
    bench.compare_logs(&postgres.url, args.rounds)?;
    bench.measure_distance(&postgres.url, args.rounds)?;
    bench.measure_shop(&postgres.url, args.rounds)
}

impl Bench {
    /// Starts a new installation with a node for each URL of the log. Without any, it has one server.
    fn start(&mut self, logs: &[&str], ledger: Option<&str>) -> anyhow::Result<Vec<Server>> {
        self.installations += 1;
        let (name, secret) = (format!("i{}_", self.installations), "ab".repeat(32));
        let own = |url: &str| match url.split(':').next() {
            Some("postgres") => format!("{url}?schema={name}"),
            Some("mysql") => format!("{url}?prefix={name}"),
            _ => url.to_owned(),
        };
        let start = |number: usize| {
            let mut flags = vec!["--secret".to_owned(), secret.clone()];
            flags.extend(logs.get(number).map(|log| format!("--log={}", own(log))));
            flags.extend(ledger.map(|ledger| format!("--ledger={}", own(ledger))));
            let data = self.folder.join(format!("{name}{number}"));
            Server::start_with(
                &self.binary,
                &data,
                &data.with_extension("log"),
                &Vec::from_iter(flags.iter().map(String::as_str)),
            )
        };
        (0..logs.len().max(1)).map(start).collect()
    }

    /// Lets a number of people claim at these nodes, and returns the report.
    fn rush(&self, campaign: &str, nodes: &[Server], people: u32, flags: &[&str]) -> anyhow::Result<Value> {
        let urls = Vec::from_iter(nodes.iter().map(|node| format!("http://{}", node.address)));
        let mut rush = Command::new(&self.binary);
        rush.args(["rush", "--json", "--mode", "crowd", "--within", "1s", "--campaign", campaign])
            .args(flags);
        rush.args(["--users", &people.to_string(), "--url", &urls[0], "--public-url", &urls.join(",")]);
        Ok(serde_json::from_str(&output(&mut rush)?)?)
    }

    fn compare_logs(&mut self, postgres: &str, rounds: usize) -> anyhow::Result<()> {
        let (mariadb, kafka) = (
            Service::mariadb(self.folder.join("mariadb"))?,
            KafkaCluster::start(&self.folder.join("kafka"))?,
        );
        let kafka = (format!("kafka://{}", kafka.bootstrap), kafka);
        let rows = [
            ("embedded, 1 server", self.start(&[], Some(postgres))?),
            ("PostgreSQL, 2 nodes", self.start(&[postgres; 2], None)?),
            ("MariaDB, 2 nodes", self.start(&[mariadb.url.as_str(); 2], None)?),
            ("Kafka, 2 nodes", self.start(&[kafka.0.as_str(); 2], Some(postgres))?),
        ];
        let mut reports = vec![Vec::new(); rows.len()];
        // Alternates, so that a slow minute of the machine meets all rows. The first round warms Kafka up.
        for round in 0..=rounds {
            for ((name, nodes), reports) in rows.iter().zip(&mut reports) {
                let report = self.rush(&create(&nodes[0], round)?, nodes, self.people, &[]).context(*name)?;
                reports.extend((round > 0).then_some(report));
            }
        }
        println!(
            "| log | p50, ms | p99, ms | of the first {STOCK}, lost | lead of a loser, ms |\n| --- |{}",
            " ---: |".repeat(4)
        );
        for ((name, _), reports) in rows.iter().zip(&reports) {
            let columns = [
                ("/latency/p50_us", 1e3),
                ("/latency/p99_us", 1e3),
                ("/crowd/passed", 1.0),
                ("/crowd/passed_by_us", 1e3),
            ];
            let cell = |(pointer, unit): (&str, f64)| {
                spread(reports.iter().filter_map(|run| Some(run.pointer(pointer)?.as_f64()? / unit)), 0)
            };
            println!("| {name} | {} |", columns.map(cell).join(" | "));
        }
        Ok(())
    }

    /// Sends half of the crowd to a node that is further from the database.
    fn measure_distance(&mut self, postgres: &str, rounds: usize) -> anyhow::Result<()> {
        let proxies = [
            Proxy::count_statements(postgres, Duration::ZERO)?,
            Proxy::count_statements(postgres, DISTANCE)?,
        ];
        let nodes = self.start(&[&proxies[0].url, &proxies[1].url], None)?;
        let mut shares = Vec::new();
        for round in 0..rounds {
            let campaign = create(&nodes[0], round)?;
            let winners = |number: usize| {
                let flags = ["--no-check", "--user-prefix", ["near-", "far-"][number]];
                let report = self.rush(&campaign, &nodes[number..=number], self.people / 2, &flags)?;
                report["crowd"]["winners"].as_f64().context("the report has no winners")
            };
            let (near, far) = thread::scope(|scope| {
                let far = scope.spawn(|| winners(1));
                anyhow::Ok((winners(0)?, far.join().expect("running a command does not panic")?))
            })?;
            shares.push(100.0 * far / (near + far));
        }
        let statements =
            proxies.iter().map(|proxy| most_per_second(&proxy.take_statements())).max().unwrap_or(0);
        println!(
            "\nA node that is {DISTANCE:?} further from PostgreSQL gets {} % of the wins.",
            spread(shares.into_iter(), 0)
        );
        println!("A node ran at most {statements} statements for the log in one second.");
        Ok(())
    }

    fn measure_shop(&mut self, postgres: &str, rounds: usize) -> anyhow::Result<()> {
        output(Command::new("pgbench").args(["-i", "-q", "-s", "10", postgres]))?;
        let (single, shared) = (self.start(&[], Some(postgres))?, self.start(&[postgres; 2], None)?);
        let rows = [
            ("alone", None),
            ("beside a rush on one server", Some(&single)),
            ("beside a rush on two nodes", Some(&shared)),
        ];
        let mut results = vec![Vec::new(); rows.len()];
        for round in 0..rounds {
            for ((_, nodes), results) in rows.iter().zip(&mut results) {
                results.push(thread::scope(|scope| {
                    let pgbench = scope.spawn(|| pgbench_p99(postgres, &self.folder));
                    nodes
                        .map(|nodes| self.rush(&create(&nodes[0], round)?, nodes, self.people, &[]))
                        .transpose()?;
                    pgbench.join().expect("running a command does not panic")
                })?);
            }
        }
        println!("\n| pgbench {} | p99, ms |\n| --- | ---: |", PGBENCH[1..].join(" "));
        rows.iter()
            .zip(results)
            .for_each(|((name, _), p99)| println!("| {name} | {} |", spread(p99.into_iter(), 0)));
        Ok(())
    }
}

/// Creates a campaign that opens soon, and returns its id.
fn create(node: &Server, round: usize) -> anyhow::Result<String> {
    let (id, opening) = (format!("crowd-{round}"), format_rfc3339_millis(SystemTime::now() + OPENS_IN));
    let definition = json!({"id": id, "stock": STOCK, "opens_at": opening.to_string()});
    let reply = node.connect()?.call("POST", "/v1/campaigns", "", Some(&definition))?;
    ensure!(reply.status == 201, "the campaign was not created: {}", reply.body);
    Ok(id)
}

/// Runs pgbench, and returns the 99th percentile of its transactions in ms.
fn pgbench_p99(url: &str, folder: &Path) -> anyhow::Result<f64> {
    let logs = tempfile::tempdir_in(folder)?;
    output(Command::new("pgbench").args(PGBENCH).args(["--log", url]).current_dir(&logs))?;
    let log =
        fs::read_to_string(logs.path().read_dir()?.next().context("pgbench has written no log")??.path())?;
    // The third column is the time in µs.
    let mut times =
        Vec::from_iter(log.lines().filter_map(|line| line.split(' ').nth(2)?.parse::<f64>().ok()));
    times.sort_by(f64::total_cmp);
    Ok(times.get(times.len() * 99 / 100).context("pgbench has logged no transaction")? / 1e3)
}
