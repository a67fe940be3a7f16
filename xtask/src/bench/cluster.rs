//! `cargo xtask bench cluster`: measures claims with one to three nodes on one Kafka cluster, next to the
//! embedded log and to Kafka itself.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, ensure};
use dibs_client::batch::Batches;

use super::{
    http::prepare,
    process,
    subject::output,
    wrk::{self, Measured, Wrk},
};
use crate::{
    server::{self, Server},
    stack::{CLAIMS_TOPIC, Installation},
};

const WARM_UP_RUNS: usize = 5;
/// Size of a claim's record in Kafka, roughly.
const RECORD_SIZE: &str = "150";

/// `cargo xtask bench cluster`
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Number of connections, each with one claim at a time
    #[arg(long, default_value_t = 96)]
    connections: u32,
    /// Seconds of load per measurement
    #[arg(long, default_value_t = 6)]
    seconds: u32,
    /// Path of the dibs binary to measure [default: built now, in the release profile]
    #[arg(long, value_name = "PATH")]
    binary: Option<PathBuf>,
}

pub(crate) fn run(args: &Args) -> anyhow::Result<()> {
    wrk::ensure_installed()?;
    let binary = server::release_binary(args.binary.as_deref())?;
    let folder = tempfile::tempdir()?;
    let mut bench = Bench { args, folder: folder.path(), runs: 0 };
    println!("{}", process::machine());
    println!("wrk, {} connections, {} s, every claim wins", args.connections, args.seconds);
    println!("| | one claim at a time: p50 | p99 | under load: claims/s | p50 | p99 | memory per node |");
    println!("| --- | ---: | ---: | ---: | ---: | ---: | ---: |");
    let embedded = Server::start(&binary, &folder.path().join("embedded"), &folder.path().join("log"))?;
    prepare(&embedded)?;
    let single = bench.run_single(&[&embedded])?;
    let load = bench.run_load(&[&embedded])?;
    print_row("embedded log", &single, &load, &[&embedded])?;
    embedded.stop()?;

    let mut installation = Installation::start(binary, folder.path())?;
    let (mut stored, mut rate) = (Vec::new(), 0.0);
    for count in 1..=3 {
        installation.start_nodes(count)?;
        let nodes: Vec<&Server> = (0..count).map(|number| installation.node(number)).collect();
        if count == 1 {
            prepare(nodes[0])?;
            // Kafka is slower before the JVM has compiled it.
            for _ in 0..WARM_UP_RUNS {
                bench.run_load(&nodes)?;
            }
        }
        let single = bench.run_single(&nodes)?;
        let before = Stored::read(&installation)?;
        let load = bench.run_load(&nodes)?;
        let name = format!("Kafka, nodes: {count}");
        print_row(&name, &single, &load, &nodes)?;
        stored.push(Stored::read(&installation)?.per_claim(&before, &name, load.requests));
        rate = load.rate;
    }
    print_kafka(&installation, rate)?;
    println!("\n| per claim under load | records | produce requests | bytes in the log |");
    println!("| --- | ---: | ---: | ---: |");
    stored.iter().for_each(|row| println!("{row}"));
    installation.stop()
}

/// Runs wrk with unique users.
struct Bench<'a> {
    args: &'a Args,
    folder: &'a Path,
    /// Number of runs so far.
    runs: usize,
}

impl Bench<'_> {
    fn run_single(&mut self, nodes: &[&Server]) -> anyhow::Result<Measured> {
        self.run(nodes, 1, 1)
    }

    fn run_load(&mut self, nodes: &[&Server]) -> anyhow::Result<Measured> {
        // Each thread has one node.
        self.run(nodes, 2 * nodes.len(), self.args.connections)
    }

    fn run(&mut self, nodes: &[&Server], threads: usize, connections: u32) -> anyhow::Result<Measured> {
        self.runs += 1;
        let servers: Vec<_> = nodes.iter().map(|node| node.address).collect();
        let (servers, seconds) = (&servers[..], self.args.seconds);
        let measured = Wrk { servers, choose: "return 'large', u", threads, connections, seconds }
            .run(self.folder, self.runs)?;
        ensure!(measured.errors == 0.0, "{} claims failed", measured.errors);
        Ok(measured)
    }
}

fn print_row(name: &str, single: &Measured, load: &Measured, nodes: &[&Server]) -> anyhow::Result<()> {
    let memory = nodes.iter().map(|node| process::rss_mib(node.pid())).sum::<anyhow::Result<f64>>()?;
    println!(
        "| {name} | {:.2?} | {:.2?} | {:.0} | {:.2?} | {:.2?} | {:.0} MiB |",
        single.p50,
        single.p99,
        load.rate,
        load.p50,
        load.p99,
        memory / nodes.len() as f64
    );
    Ok(())
}

/// Prints how long Kafka needs to store a record on two nodes and to return it to a consumer. Then prints the
/// time to store records at the given rate.
fn print_kafka(installation: &Installation, rate: f64) -> anyhow::Result<()> {
    let perf = |tool: &str, records: f64, more: &[&str]| {
        let topic = format!("bench-{tool}");
        installation.runtime.block_on(installation.kafka.create_topic(&topic, 1))?;
        let mut command = Command::new(&installation.binary);
        command.args(["perf", tool, "--json", "--topic", &topic, "--record-size", RECORD_SIZE]);
        command.args(["--num-records", &format!("{records:.0}")]);
        command.args(["--bootstrap-server", &installation.kafka.bootstrap]).args(more);
        let result: serde_json::Value = serde_json::from_str(&output(&mut command)?)?;
        let latency = |name: &str| result["latency_ms"][name].as_f64().context("no latency");
        Ok::<_, anyhow::Error>((latency("p50")?, latency("p99")?))
    };
    let (p50, p99) = perf("latency", 2_000.0, &[])?;
    let throughput = format!("{rate:.0}");
    let props = ["--throughput", &throughput, "--producer-props", "acks=all", "linger.ms=0"];
    let (load_p50, load_p99) = perf("produce", 6.0 * rate, &props)?;
    println!("| Kafka itself | {p50:.2}ms | {p99:.2}ms | {rate:.0} | {load_p50:.2}ms | {load_p99:.2}ms | |");
    Ok(())
}

/// What one broker has stored of the claims.
#[derive(Default)]
struct Stored {
    records: usize,
    /// Each produce request for one partition contains one batch.
    batches: usize,
    bytes: usize,
}

impl Stored {
    fn read(installation: &Installation) -> anyhow::Result<Stored> {
        installation.await_replicas()?;
        let mut stored = Stored::default();
        for partition in fs::read_dir(installation.kafka.node(1).join("log"))? {
            let partition = partition?;
            if !partition.file_name().to_string_lossy().starts_with(CLAIMS_TOPIC) {
                continue;
            }
            for file in fs::read_dir(partition.path())? {
                let path = file?.path();
                if path.extension().is_some_and(|extension| extension == "log") {
                    stored.add(&fs::read(path)?)?;
                }
            }
        }
        Ok(stored)
    }

    fn add(&mut self, segment: &[u8]) -> anyhow::Result<()> {
        for batch in Batches::new(segment) {
            self.records += batch?.header.records_count as usize;
            self.batches += 1;
        }
        self.bytes += segment.len();
        Ok(())
    }

    /// Returns the row of a table.
    fn per_claim(&self, before: &Stored, name: &str, claims: f64) -> String {
        let each = |after: usize, before: usize| (after - before) as f64 / claims;
        let (records, requests) = (each(self.records, before.records), each(self.batches, before.batches));
        format!("| {name} | {records:.2} | {requests:.3} | {:.0} |", each(self.bytes, before.bytes))
    }
}
