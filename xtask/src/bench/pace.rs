//! `cargo xtask bench pace`: compares a rush with and without a pace, and watches the queue through
//! `kill -9`.

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Command,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use serde_json::{Value, json};

use super::{crowd_setup::spread, process, subject::output};
use crate::{
    interop::Service,
    server::{self, Server},
};

const STOCK: u64 = 10_000;
const PER_SECOND: u64 = 200;
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const WINDOW: Duration = Duration::from_secs(10);
/// Time after which a queue that has not emptied fails the run.
const PATIENCE: Duration = Duration::from_secs(180);
/// Time between `kill -9` and the restart.
const DOWNTIME: Duration = Duration::from_secs(3);

/// `cargo xtask bench pace`
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Number of people who claim
    #[arg(long, default_value_t = 100_000)]
    people: u32,
    /// Number of rushes with and without a pace
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Path of the dibs binary [default: built now, in the release profile]
    #[arg(long, value_name = "PATH")]
    binary: Option<PathBuf>,
}

pub(crate) fn run(args: &Args) -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    // PostgreSQL runs as another user.
    fs::set_permissions(folder.path(), fs::Permissions::from_mode(0o755))?;
    let binary = server::release_binary(args.binary.as_deref())?;
    let start = |name: &str, flags: &[&str]| {
        let data = folder.path().join(name);
        Server::start_with(&binary, &data, &data.with_extension("log"), flags)
    };
    println!(
        "{} people, {STOCK} units, {PER_SECOND} winners a second. {}.\n",
        args.people,
        process::machine()
    );
    compare_rushes(&binary, &start("single", &[])?, args)?;

    let postgres = Service::postgres(folder.path().join("postgres"))?;
    let flags = ["--secret", &"ab".repeat(32), "--log", &postgres.url];
    let start_nodes =
        || ["a", "b", "c"].into_iter().map(|name| start(name, &flags)).collect::<anyhow::Result<Vec<_>>>();
    let nodes = start_nodes()?;
    rush(&binary, &nodes, "queue", Some(0), args.people)?;
    let pace = json!({"pace_per_minute": PER_SECOND * 60});
    let mut seen = vec![(Instant::now(), 0)];
    nodes[0].connect()?.call("POST", "/v1/campaigns/queue/change", "", Some(&pace))?;
    watch(&nodes[1], STOCK / 2, &mut seen)?;
    println!(
        "\n| 3 nodes on PostgreSQL | most admitted in 10 s | largest error of the first estimate, s |\n| --- | ---: | ---: |"
    );
    report("steady", &seen)?;
    nodes.into_iter().try_for_each(Server::kill)?;
    thread::sleep(DOWNTIME);
    watch(&start_nodes()?[2], STOCK, &mut seen)?;
    report("through kill -9 of all nodes", &seen)
}

fn compare_rushes(binary: &Path, server: &Server, args: &Args) -> anyhow::Result<()> {
    let mut rows = [("without", None, Vec::new()), ("with", Some(PER_SECOND * 60), Vec::new())];
    // Alternates, so that a slow minute of the machine meets both rows.
    for round in 0..args.rounds {
        for (name, pace, reports) in &mut rows {
            reports.push(rush(
                binary,
                std::slice::from_ref(server),
                &format!("{name}-{round}"),
                *pace,
                args.people,
            )?);
        }
    }
    println!("| 1 server | everybody has a verdict after, ms | p99, ms |\n| --- | ---: | ---: |");
    for (name, _, reports) in rows {
        let elapsed = reports.iter().filter_map(|run| run["elapsed_ms"].as_f64());
        let p99 = reports.iter().filter_map(|run| Some(run["latency"]["p99_us"].as_f64()? / 1e3));
        println!("| {name} a pace | {} | {} |", spread(elapsed, 0), spread(p99, 0));
    }
    Ok(())
}

/// Creates a campaign, lets everybody claim once, and returns the report. Fails unless the result is exact.
fn rush(binary: &Path, nodes: &[Server], id: &str, pace: Option<u64>, people: u32) -> anyhow::Result<Value> {
    let definition = json!({"id": id, "stock": STOCK, "pace_per_minute": pace});
    let reply = nodes[0].connect()?.call("POST", "/v1/campaigns", "", Some(&definition))?;
    ensure!(reply.status == 201, "the campaign was not created: {}", reply.body);
    let urls = Vec::from_iter(nodes.iter().map(|node| format!("http://{}", node.address)));
    let mut rush = Command::new(binary);
    rush.args(["rush", "--json", "--press", "1", "--campaign", id, "--users", &people.to_string()]);
    rush.args(["--url", &urls[0], "--public-url", &urls.join(",")]);
    Ok(serde_json::from_str(&output(&mut rush)?)?)
}

/// Records `admitted` as customers see it, until it has reached `last`.
fn watch(node: &Server, last: u64, seen: &mut Vec<(Instant, u64)>) -> anyhow::Result<()> {
    let (mut connection, start) = (node.connect()?, Instant::now());
    while seen.last().is_none_or(|(_, admitted)| *admitted < last) {
        ensure!(start.elapsed() < PATIENCE, "the queue stands still");
        let status = connection.call("GET", "/v1/campaigns/queue/status", "", None)?.body;
        seen.push((
            Instant::now(),
            status["admitted"].as_u64().with_context(|| format!("no status: {status}"))?,
        ));
        thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

fn report(name: &str, seen: &[(Instant, u64)]) -> anyhow::Result<()> {
    let in_window = |(at, admitted): &(Instant, u64)| {
        seen[seen.partition_point(|(later, _)| *later <= *at + WINDOW) - 1].1 - admitted
    };
    let most = seen.iter().map(in_window).max().unwrap_or(0);
    let error = |(at, admitted): &(Instant, u64)| {
        ((*at - seen[0].0).as_secs_f64() - *admitted as f64 / PER_SECOND as f64).abs()
    };
    println!("| {name} | {most} | {:.1} |", seen.iter().map(error).fold(0.0, f64::max));
    ensure!(most <= (WINDOW.as_secs() + 1) * PER_SECOND, "more winners were admitted than the pace allows");
    Ok(())
}
