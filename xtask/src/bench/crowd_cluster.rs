//! `cargo xtask bench crowd --cluster`: sends a crowd to 1, 2 and 3 nodes on three Kafka brokers, and to as
//! many nodes of the [bound](super::bound_node).

use std::{
    path::{Path, PathBuf},
    process::Command,
    thread,
    time::{Duration, Instant, SystemTime},
};

use anyhow::{Context, ensure};
use humantime::format_rfc3339_millis;
use serde_json::{Value, json};

use super::{
    bound_node,
    crowd_setup::{STOCK, TOKEN_KEYS, file, spread},
    process::{self, CpuReading},
    subject::output,
};
use crate::{server::Server, stack::Installation};

const MOST_NODES: usize = 3;
/// Time for the pages to load, and for the issuers to share the partitions with a new node.
const OPENS_IN: Duration = Duration::from_secs(16);
/// The bound serves no pages.
const BOUND_OPENS_IN: Duration = Duration::from_secs(6);
const WITHIN: Duration = Duration::from_secs(1);
/// The counters are read this long before the opening, so that the reading delays no press.
const MARGIN: Duration = Duration::from_millis(100);
/// Delay between two looks at whether all presses have their answer.
const POLL_INTERVAL: Duration = Duration::from_millis(25);
const SECRET_FLAG: &str = "--jwt-hmac-secret-file";

/// The figures of one run.
struct Measured {
    report: Value,
    /// Processor time of all nodes for each person: connection, page and press.
    person_us: f64,
    /// What the nodes did from the opening to the last answer.
    rush: Work,
}

impl Measured {
    /// Returns `None` if pages still loaded after the opening. The presses then began later, and the work
    /// includes pages.
    fn presses_only(&self) -> Option<&Work> {
        let number = |pointer| self.report.pointer(pointer).and_then(Value::as_u64);
        let pressing = Duration::from_millis(number("/crowd/pressed_within_ms")?);
        let longest_wait = Duration::from_micros(number("/latency/max_us")?);
        (self.rush.time < pressing + longest_wait + 4 * MARGIN).then_some(&self.rush)
    }
}

struct Work {
    time: Duration,
    cpu: Duration,
    /// `None` if the nodes do not count them.
    kafka_requests: Option<f64>,
}

pub(super) fn run(binary: PathBuf, rounds: usize, people: u32) -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    eprintln!("starting Kafka and PostgreSQL");
    let mut installation = Installation::start(binary, folder.path())?;
    installation.node_flags =
        vec!["--jwt-user-claim=sub".to_owned(), SECRET_FLAG.to_owned(), secret().display().to_string()];
    let mut bench = Bench { installation, folder: folder.path(), people, campaigns: 0 };
    eprintln!("warming Kafka up");
    bench.warm_up()?;
    let mut rows: [[Vec<Measured>; 2]; MOST_NODES] = Default::default();
    // Alternates, so that a slow minute of the machine meets all rows.
    for round in 1..=rounds {
        if round > 1 {
            bench.installation.remove_nodes()?;
        }
        for (count, [bound, dibs]) in (1..).zip(&mut rows) {
            eprintln!("round {round}, nodes: {count}");
            bound.push(bench.measure_bound(count).with_context(|| format!("bound, nodes: {count}"))?);
            dibs.push(bench.measure_dibs(count).with_context(|| format!("Dibs, nodes: {count}"))?);
        }
    }
    print(&rows, rounds, people);
    bench.installation.stop()
}

fn secret() -> PathBuf {
    file(TOKEN_KEYS, "hs256.txt")
}

struct Bench<'a> {
    installation: Installation,
    folder: &'a Path,
    people: u32,
    /// Number of campaigns so far.
    campaigns: usize,
}

impl Bench<'_> {
    /// Sends records through Kafka one by one, and then a crowd, so that the JVM compiles the path of a
    /// request.
    fn warm_up(&mut self) -> anyhow::Result<()> {
        let Installation { kafka, runtime, binary, .. } = &self.installation;
        runtime.block_on(kafka.create_topic(bound_node::TOPIC, 1))?;
        let mut perf = Command::new(binary);
        perf.args(["perf", "latency", "--topic", bound_node::TOPIC, "--bootstrap-server", &kafka.bootstrap]);
        output(perf.args(["--num-records", &self.people.div_ceil(2).to_string(), "--record-size", "150"]))?;
        self.measure_dibs(1).map(drop)
    }

    fn measure_dibs(&mut self, count: usize) -> anyhow::Result<Measured> {
        self.installation.start_nodes(count)?;
        self.campaigns += 1;
        let campaign = format!("crowd-{}", self.campaigns);
        let opening = SystemTime::now() + OPENS_IN;
        let nodes: Vec<&Server> = (0..count).map(|number| self.installation.node(number)).collect();
        let definition =
            json!({"id": campaign, "stock": STOCK, "opens_at": format_rfc3339_millis(opening).to_string()});
        create(nodes[0], &definition)?;
        // A first write opens the connections of a node's producer, as the bound does at its start.
        for (number, node) in nodes.iter().enumerate() {
            create(node, &json!({"id": format!("{campaign}-warm-{number}"), "stock": 1}))?;
        }
        self.measure(&nodes, opening, &["--campaign", &campaign])
    }

    fn measure_bound(&self, count: usize) -> anyhow::Result<Measured> {
        let opening = SystemTime::now() + BOUND_OPENS_IN;
        let start = |_| {
            let mut command = Command::new(std::env::current_exe()?);
            command.args(["bench", "bound-node", "--bootstrap", &self.installation.kafka.bootstrap]);
            command.args(["--opens-at", &format_rfc3339_millis(opening).to_string()]);
            Server::spawn(command, &self.folder.join("bound.log"))
        };
        let nodes: Vec<Server> = (0..count).map(start).collect::<Result<_, _>>()?;
        let measured = self.measure(&Vec::from_iter(&nodes), opening, &["--campaign", "c", "--no-check"])?;
        let winners = &measured.report["crowd"]["winners"];
        ensure!(*winners == STOCK.min(self.people.into()), "the bound has {winners} winners");
        Ok(measured)
    }

    fn measure(&self, nodes: &[&Server], opening: SystemTime, flags: &[&str]) -> anyhow::Result<Measured> {
        let urls: Vec<String> = nodes.iter().map(|node| format!("http://{}", node.address)).collect();
        let mut rush = Command::new(&self.installation.binary);
        rush.args(["rush", "--json", "--mode", "crowd", "--within", &format!("{}s", WITHIN.as_secs())]);
        rush.args(["--users", &self.people.to_string(), "--url", &urls[0], "--public-url", &urls.join(",")]);
        rush.args(flags).arg(SECRET_FLAG).arg(secret());
        let all_answers = Counters::read(nodes)?.answers + f64::from(self.people);
        let before = read_cpu(nodes)?;
        let (report, watched) = thread::scope(|scope| {
            let rush = scope.spawn(|| output(&mut rush));
            let watched = watch(nodes, opening, all_answers, || rush.is_finished());
            (rush.join().expect("running a command does not panic"), watched)
        });
        let report = serde_json::from_str(&report?)?;
        let (rush, after) = watched?;
        let person_us = cpu_between(&before, &after).as_secs_f64() * 1e6 / f64::from(self.people);
        Ok(Measured { report, person_us, rush })
    }
}

fn create(node: &Server, definition: &Value) -> anyhow::Result<()> {
    let reply = node.connect()?.call("POST", "/v1/campaigns", "", Some(definition))?;
    ensure!(reply.status == 201, "the campaign was not created: {}", reply.body);
    Ok(())
}

/// Measures the nodes from the opening until their metrics count `all_answers`. Also returns their processor
/// time at that moment.
fn watch(
    nodes: &[&Server],
    opening: SystemTime,
    all_answers: f64,
    has_ended: impl Fn() -> bool,
) -> anyhow::Result<(Work, Vec<CpuReading>)> {
    thread::sleep((opening - MARGIN).duration_since(SystemTime::now()).unwrap_or_default());
    let began = Instant::now();
    let first = Counters::read(nodes)?;
    let before = read_cpu(nodes)?;
    thread::sleep((opening + WITHIN).duration_since(SystemTime::now()).unwrap_or_default());
    loop {
        thread::sleep(POLL_INTERVAL);
        let after = read_cpu(nodes)?;
        let last = Counters::read(nodes)?;
        if last.answers >= all_answers || has_ended() {
            if last.answers < all_answers {
                eprintln!(
                    "the metrics lack {} answers, so the nodes were measured until the load ended",
                    all_answers - last.answers
                );
            }
            let kafka_requests =
                last.kafka_requests.zip(first.kafka_requests).map(|(last, first)| last - first);
            return Ok((
                Work { time: began.elapsed(), cpu: cpu_between(&before, &after), kafka_requests },
                after,
            ));
        }
    }
}

fn read_cpu(nodes: &[&Server]) -> anyhow::Result<Vec<CpuReading>> {
    nodes.iter().map(|node| CpuReading::take(node.pid())).collect()
}

fn cpu_between(before: &[CpuReading], after: &[CpuReading]) -> Duration {
    after.iter().zip(before).map(|(after, before)| after.since(before)).sum()
}

/// Metrics of all nodes together.
struct Counters {
    answers: f64,
    kafka_requests: Option<f64>,
}

impl Counters {
    fn read(nodes: &[&Server]) -> anyhow::Result<Counters> {
        let read = |node: &&Server| anyhow::Ok(node.connect()?.text("/metrics")?);
        let pages: Vec<String> = nodes.iter().map(read).collect::<Result<_, _>>()?;
        // Each node decides the records of all nodes.
        let decided = sum(&pages[..1], "dibs_verdicts_total").unwrap_or(0.0);
        let refused = sum(&pages, "dibs_gate_refusals_total").unwrap_or(0.0);
        Ok(Counters { answers: decided + refused, kafka_requests: sum(&pages, "dibs_kafka_requests_total") })
    }
}

/// Adds a metric up over all pages and labels. `None` if no page has it.
fn sum(pages: &[String], metric: &str) -> Option<f64> {
    let lines = pages.iter().flat_map(|page| page.lines()).filter(|line| line.starts_with(metric));
    lines.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).reduce(|all, next| all + next)
}

fn print(rows: &[[Vec<Measured>; 2]], rounds: usize, people: u32) {
    println!(
        "{people} people in 1 s, HS256, {STOCK} coupons. {}, shared with Kafka, PostgreSQL and the load. \
         Median (range) of {rounds} runs.",
        process::machine()
    );
    println!(
        "The last two columns count from the opening to the last answer, which is the time in the column before."
    );
    let late = rows.iter().flatten().flatten().filter(|run| run.presses_only().is_none()).count();
    if late > 0 {
        println!("They leave out {late} runs in which pages still loaded after the opening.");
    }
    if std::env::current_exe().is_ok_and(|path| path.ends_with("debug/xtask")) {
        println!(
            "The baseline is not optimised. For that, run `cargo run --release -p xtask -- bench crowd --cluster`."
        );
    }
    println!(
        "\n| nodes | p50, ms | p99, ms | of the first {STOCK}, lost | lead of a loser, ms | CPU per person, µs | counted for, ms \
         | CPU per claim, µs | requests to Kafka per 1,000 claims |"
    );
    println!("| --- |{}", " ---: |".repeat(8));
    let people = f64::from(people);
    for (count, pair) in (1..).zip(rows) {
        for (name, runs) in ["baseline", "Dibs"].into_iter().zip(pair) {
            let of = |pointer: &str, unit: f64, digits| {
                spread(
                    runs.iter().filter_map(|run| Some(run.report.pointer(pointer)?.as_f64()? / unit)),
                    digits,
                )
            };
            let works = || runs.iter().filter_map(Measured::presses_only);
            let cells = [
                of("/latency/p50_us", 1_000.0, 1),
                of("/latency/p99_us", 1_000.0, 1),
                of("/crowd/passed", 1.0, 0),
                of("/crowd/passed_by_us", 1_000.0, 1),
                spread(runs.iter().map(|run| run.person_us), 0),
                spread(runs.iter().map(|run| run.rush.time.as_secs_f64() * 1e3), 0),
                spread(works().map(|work| work.cpu.as_secs_f64() * 1e6 / people), 0),
                spread(works().filter_map(|work| Some(work.kafka_requests? * 1e3 / people)), 0),
            ];
            println!("| {count}: {name} | {} |", cells.join(" | "));
        }
    }
}
