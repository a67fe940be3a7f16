//! `cargo xtask bench http`: measures Dibs and servers with a constant response, under the same load
//! (wrk) on the same processors.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use anyhow::ensure;
use serde_json::json;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    runtime::Runtime,
};

use super::{
    limits, process,
    wrk::{self, Measured, Wrk},
};
use crate::server::{self, Server};

/// Stock of the campaign that never sells out.
const LARGE: u64 = 100_000_000;

/// `cargo xtask bench http`
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Number of connections, each with one request at a time
    #[arg(long, default_value_t = 256)]
    connections: u32,
    /// Seconds of load per server and round
    #[arg(long, default_value_t = 6)]
    seconds: u32,
    /// Number of rounds. The table shows the median
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Only measure axum and servers whose name contains this text
    #[arg(long, default_value = "", hide_default_value = true)]
    only: String,
    /// Number of event streams that watch the campaign with the winners. Needs as many file descriptors
    /// (`ulimit -n`)
    #[arg(long, default_value_t = 0)]
    watchers: u32,
    /// Measure this program instead of building one
    #[arg(long)]
    binary: Option<PathBuf>,
    /// Only compare campaigns with limits to plain ones: wins with three limits, and a store that is sold out
    #[arg(long, conflicts_with_all = ["only", "watchers", "all"])]
    limits: bool,
    /// Only compare plain campaigns to those of this earlier program. Can be combined with --limits
    #[arg(long, value_name = "PATH", conflicts_with_all = ["only", "watchers", "all"])]
    before: Option<PathBuf>,
    /// Print every round
    #[arg(long)]
    all: bool,
}

/// A server with one kind of load.
struct Subject {
    name: &'static str,
    server: usize,
    /// Lua code that returns campaign and user of request `n`. `u` is a unique number.
    choose: &'static str,
}

const AXUM: usize = 0;
const HYPER: usize = 1;
const PER_CORE: usize = 2;
const LOOP: usize = 3;
const DURABLE: usize = 4;
const DIBS: usize = 5;

const SUBJECTS: [Subject; 9] = [
    Subject { name: "constant answer, axum", server: AXUM, choose: "return 'sold-out', u" },
    Subject { name: "constant answer, hyper", server: HYPER, choose: "return 'sold-out', u" },
    Subject {
        name: "constant answer, hyper, a runtime per core",
        server: PER_CORE,
        choose: "return 'sold-out', u",
    },
    Subject { name: "constant answer, nothing parsed", server: LOOP, choose: "return 'sold-out', u" },
    Subject { name: "constant answer, nothing parsed, synced", server: DURABLE, choose: "return 'large', u" },
    Subject { name: "Dibs, sold out", server: DIBS, choose: "return 'sold-out', u" },
    Subject { name: "Dibs, every claim wins", server: DIBS, choose: "return 'large', u" },
    Subject { name: "Dibs, already won", server: DIBS, choose: "return 'large', n % 1000" },
    Subject {
        name: "Dibs, mixed (1 in 10 wins, 1 has won, 8 sold out)",
        server: DIBS,
        choose: "if n % 10 == 0 then return 'large', u elseif n % 10 == 1 then return 'large', n % 1000 \
                 else return 'sold-out', u end",
    },
];

/// Results of one round.
#[derive(Clone, Copy)]
struct Figures {
    /// Requests per second.
    rate: f64,
    p50: Duration,
    p99: Duration,
    /// CPU time of the server per request.
    cpu: Duration,
    /// Resident memory in MiB.
    rss: f64,
}

pub(crate) fn run(args: &Args) -> anyhow::Result<()> {
    wrk::ensure_installed()?;
    let build = || server::build("dibs", "dibs", &["--release", "--bin", "dibs"]);
    let dibs = args.binary.clone().map_or_else(build, Ok)?;
    if args.limits || args.before.is_some() {
        let runs = limits::Runs { connections: args.connections, seconds: args.seconds, rounds: args.rounds };
        return limits::run(&dibs, args.limits, args.before.as_deref(), &runs);
    }
    // With both packages, the libraries have the features of the program and are not built again.
    let constant =
        server::build("dibs-http", "constant", &["--release", "--package", "dibs", "--example", "constant"])?;
    let folder = tempfile::tempdir()?;
    let log = folder.path().join("log");
    let constant_server = |kind: &str| {
        let mut command = Command::new(&constant);
        command.args([kind, "127.0.0.1:0"]).current_dir(folder.path());
        Server::spawn(command, &log)
    };
    let servers = [
        constant_server("axum")?,
        constant_server("hyper")?,
        constant_server("per-core")?,
        constant_server("loop")?,
        constant_server("durable")?,
        Server::start(&dibs, &folder.path().join("data"), &log)?,
    ];
    prepare(&servers[DIBS])?;
    let _watching = watch(servers[DIBS].address, args.watchers)?;
    println!("{}", process::machine());
    println!(
        "wrk, {} connections, {} s, median of {}, {} event streams",
        args.connections, args.seconds, args.rounds, args.watchers
    );
    let mut rounds: Vec<Vec<Figures>> = SUBJECTS.iter().map(|_| Vec::new()).collect();
    for round in 0..args.rounds {
        for (i, subject) in SUBJECTS.iter().enumerate() {
            if i != AXUM && !subject.name.contains(&args.only) {
                continue;
            }
            wait_until_idle(&servers[DIBS])?;
            let run = round * SUBJECTS.len() + i;
            rounds[i].push(measure(&servers[subject.server], subject, folder.path(), run, args)?);
            if args.all {
                println!("round {}: {}", round + 1, row(subject.name, rounds[i][round], rounds[AXUM][round]));
            }
        }
    }
    println!("| server | requests/s | × axum | p50 | p99 | CPU a request | RSS |");
    println!("| --- | ---: | ---: | ---: | ---: | ---: | ---: |");
    let median = |figures: &mut Vec<Figures>| {
        figures.sort_by(|a, b| a.rate.total_cmp(&b.rate));
        figures[figures.len() / 2]
    };
    let axum = median(&mut rounds[AXUM].clone());
    for (subject, figures) in SUBJECTS.iter().zip(&mut rounds).filter(|(_, figures)| !figures.is_empty()) {
        println!("{}", row(subject.name, median(figures), axum));
    }
    let [.., dibs] = servers;
    dibs.stop()
}

/// Waits until Dibs has written its coupons and presses. Otherwise this work would slow down the next
/// measurement.
pub(super) fn wait_until_idle(dibs: &Server) -> anyhow::Result<()> {
    loop {
        let before = process::cpu(dibs.pid())?;
        std::thread::sleep(Duration::from_millis(500));
        if process::cpu(dibs.pid())? - before < Duration::from_millis(50) {
            return Ok(());
        }
    }
}

fn row(name: &str, f: Figures, axum: Figures) -> String {
    let ratio = f.rate / axum.rate;
    let Figures { rate, p50, p99, cpu, rss } = f;
    format!("| {name} | {rate:.0} | {ratio:.2} | {p50:.2?} | {p99:.2?} | {cpu:.1?} | {rss:.0} MiB |")
}

/// Creates one campaign that is sold out, and one that never sells out.
pub(super) fn prepare(dibs: &Server) -> anyhow::Result<()> {
    let mut connection = dibs.connect()?;
    for (id, stock) in [("sold-out", 1), ("large", LARGE)] {
        let body = json!({ "id": id, "stock": stock });
        let reply = connection.call("POST", "/v1/campaigns", "", Some(&body))?;
        ensure!(reply.status == 201, "creating campaign {id} fails with {}", reply.status);
    }
    let first = json!({ "user": "first" });
    connection.call("POST", "/v1/campaigns/sold-out/claims", "", Some(&first))?;
    Ok(())
}

/// Opens event streams, and reads them until the runtime is dropped.
fn watch(server: SocketAddr, count: u32) -> anyhow::Result<Runtime> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_io().build()?;
    runtime.block_on(async {
        for _ in 0..count {
            let mut stream = TcpStream::connect(server).await?;
            stream.write_all(b"GET /v1/campaigns/large/events HTTP/1.1\r\nHost: localhost\r\n\r\n").await?;
            let mut buffer = [0; 1_024];
            let size = stream.read(&mut buffer).await?;
            ensure!(
                buffer[..size].starts_with(b"HTTP/1.1 200"),
                "{}",
                String::from_utf8_lossy(&buffer[..size])
            );
            tokio::spawn(async move { while let Ok(1..) = stream.read(&mut buffer).await {} });
        }
        Ok(())
    })?;
    Ok(runtime)
}

fn measure(
    server: &Server,
    subject: &Subject,
    folder: &Path,
    run: usize,
    args: &Args,
) -> anyhow::Result<Figures> {
    let before = process::cpu(server.pid())?;
    let servers = [server.address];
    let (connections, seconds) = (args.connections, args.seconds);
    let wrk = Wrk { servers: &servers, choose: subject.choose, threads: 2, connections, seconds };
    let Measured { requests, rate, p50, p99, .. } = wrk.run(folder, run)?;
    let cpu = (process::cpu(server.pid())? - before).div_f64(requests);
    Ok(Figures { rate, p50, p99, cpu, rss: process::rss_mib(server.pid())? })
}
