//! `cargo xtask bench crowd`: sends the crowd of `dibs rush --mode crowd` to the bound and to Dibs, on the
//! same processors.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::Value;

use super::{
    bound::Bound,
    crowd_cluster,
    crowd_setup::{STOCK, TOKEN_KEYS, file, spread},
    process,
    subject::output,
};
use crate::{
    nginx::Nginx,
    server::{self, CERTIFICATES, Server},
};

/// Time for the pages to load.
const OPENS_IN: Duration = Duration::from_secs(5);
const ADMIN_KEY: &str = "key-of-the-crowd-benchmark";

/// `cargo xtask bench crowd`
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Number of runs of each row
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Only measure rows that contain this text
    #[arg(long, default_value = "", hide_default_value = true)]
    only: String,
    /// Measure this program instead of building one
    #[arg(long)]
    binary: Option<PathBuf>,
    /// Also measure this earlier program, without nginx
    #[arg(long, value_name = "PATH")]
    before: Option<PathBuf>,
    /// Measure 1, 2 and 3 nodes on three Kafka brokers instead, each next to its bound
    #[arg(long, conflicts_with_all = ["only", "before"])]
    cluster: bool,
    /// With --cluster: number of people, who press within 1 s
    #[arg(long, value_name = "N", default_value_t = 15_000, requires = "cluster")]
    people: u32,
}

/// What the crowd connects to.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Way {
    Bound,
    Direct,
    /// The program of `--before`.
    Earlier,
    Tls,
    EarlierTls,
    /// HTTPS to nginx with `deploy/nginx.conf`.
    Nginx,
}

impl Way {
    /// The same way to the program of `--before`.
    fn earlier(self) -> Option<Way> {
        match self {
            Way::Direct => Some(Way::Earlier),
            Way::Tls => Some(Way::EarlierTls),
            _ => None,
        }
    }

    fn has_tls(self) -> bool {
        matches!(self, Way::Tls | Way::EarlierTls)
    }
}

/// The way, the algorithm of the tokens, the number of people, and the time in which they press.
type Row = (Way, &'static str, u32, &'static str);

const ROWS: [Row; 12] = [
    (Way::Bound, "HS256", 15_000, "1s"),
    (Way::Direct, "HS256", 15_000, "1s"),
    (Way::Direct, "ES256", 15_000, "1s"),
    (Way::Tls, "ES256", 15_000, "1s"),
    (Way::Nginx, "ES256", 15_000, "1s"),
    (Way::Bound, "HS256", 19_000, "1s"),
    (Way::Direct, "HS256", 19_000, "1s"),
    (Way::Direct, "ES256", 19_000, "1s"),
    (Way::Bound, "HS256", 15_000, "0s"),
    (Way::Direct, "HS256", 15_000, "0s"),
    (Way::Direct, "ES256", 15_000, "0s"),
    (Way::Tls, "ES256", 15_000, "0s"),
];

fn name((way, token, people, within): Row) -> String {
    let way = match way {
        Way::Bound => "baseline",
        Way::Direct => "Dibs",
        Way::Earlier => "earlier Dibs",
        Way::Tls => "Dibs with HTTPS",
        Way::EarlierTls => "earlier Dibs with HTTPS",
        Way::Nginx => "Dibs behind nginx with HTTPS",
    };
    let pace = if within == "0s" { "at once" } else { "in 1 s" };
    format!("{people} {pace}, {token}: {way}")
}

/// The figures of one run.
struct Measured {
    report: Value,
    /// Growth of the server's memory for each open page.
    page_kb: Option<f64>,
    /// Processor time of the server for each person: connection, page and press.
    person_us: Option<f64>,
}

pub(crate) fn run(args: &Args) -> anyhow::Result<()> {
    let files = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: files.maximum, ..files })?;
    ensure!(
        files.maximum.is_none_or(|most| most >= 20_000),
        "each process needs 20,000 files: raise `ulimit -Hn`"
    );
    let dibs = server::release_binary(args.binary.as_deref())?;
    if args.cluster {
        return crowd_cluster::run(dibs, args.rounds, args.people);
    }
    let before = args.before.as_deref().map(|path| server::binary(Some(path))).transpose()?;
    let with_earlier = |row @ (way, token, people, within): Row| {
        // Earlier programs may take only 16,384 connections.
        let earlier = way.earlier().filter(|_| before.is_some() && people <= 16_000);
        [row].into_iter().chain(earlier.map(|way| (way, token, people, within)))
    };
    let wanted = ROWS.into_iter().filter(|row| name(*row).contains(&args.only)).flat_map(with_earlier);
    let mut rows: Vec<_> = wanted.map(|row| (row, Vec::new())).collect();
    // Alternates, so that a slow minute of the machine meets all rows.
    for round in 1..=args.rounds {
        for (row, runs) in &mut rows {
            eprintln!("round {round}: {}", name(*row));
            let serving =
                before.as_ref().filter(|_| matches!(row.0, Way::Earlier | Way::EarlierTls)).unwrap_or(&dibs);
            runs.push(measure(*row, &dibs, serving).with_context(|| name(*row))?);
        }
    }
    println!(
        "{STOCK} coupons, {}, shared with the load. Median (range) of {} runs.\n",
        process::machine(),
        args.rounds
    );
    println!(
        "| crowd | sent in, ms | p50, ms | p99, ms | of the first {STOCK}, lost | KB per open page | CPU per person, µs |"
    );
    println!("| --- | ---: | ---: | ---: | ---: | ---: | ---: |");
    for (row, runs) in rows {
        let of = |pointer: &str, unit: f64, digits| {
            spread(runs.iter().filter_map(|run| Some(run.report.pointer(pointer)?.as_f64()? / unit)), digits)
        };
        let cells = [
            of("/crowd/pressed_within_ms", 1.0, 0),
            of("/latency/p50_us", 1_000.0, 1),
            of("/latency/p99_us", 1_000.0, 1),
            of("/crowd/passed", 1.0, 0),
            spread(runs.iter().filter_map(|run| run.page_kb), 1),
            spread(runs.iter().filter_map(|run| run.person_us), 0),
        ];
        println!("| {} | {} |", name(row), cells.join(" | "));
    }
    Ok(())
}

fn measure((way, token, people, within): Row, dibs: &Path, serving: &Path) -> anyhow::Result<Measured> {
    let folder = tempfile::tempdir_in(dibs.parent().context("the program is in a folder")?)?;
    let (mut rush, mut serve) = (Command::new(dibs), Command::new(serving));
    rush.args([
        "rush",
        "--json",
        "--campaign",
        "c",
        "--mode",
        "crowd",
        "--within",
        within,
        "--users",
        &people.to_string(),
    ]);
    serve.args(["serve", "--listen", "127.0.0.1:0", "--data"]).arg(folder.path().join("data"));
    serve.arg("--jwt-user-claim=sub");
    if token == "ES256" {
        rush.arg("--jwt-signing-key").arg(file(TOKEN_KEYS, "p256.pem"));
        serve.arg("--jwt-key").arg(file(TOKEN_KEYS, "p256.pub.pem"));
    } else {
        for command in [&mut rush, &mut serve] {
            command.arg("--jwt-hmac-secret-file").arg(file(TOKEN_KEYS, "hs256.txt"));
        }
    }
    if way == Way::Bound {
        let bound = Bound::start(STOCK)?;
        let report = output(rush.args(["--no-check", "--url", &format!("http://{}", bound.address)]))?;
        bound.stop()?;
        return Ok(Measured { report: serde_json::from_str(&report)?, page_kb: None, person_us: None });
    }
    if way.has_tls() {
        serve.arg("--tls-cert").arg(format!("{CERTIFICATES}/localhost.pem"));
        serve.arg("--tls-key").arg(format!("{CERTIFICATES}/localhost.key.pem"));
        rush.env("SSL_CERT_FILE", format!("{CERTIFICATES}/ca.pem"));
    }
    serve.args(["--admin-key", ADMIN_KEY]);
    let (server, nginx) = if way == Way::Nginx {
        let (server, nginx) = Nginx::start_with_server(serve, folder.path())?;
        nginx.receive_crowd_of(&mut rush);
        (server, Some(nginx))
    } else {
        (Server::spawn(serve, &folder.path().join("log"))?, None)
    };
    let url = match way.has_tls() {
        true => format!("https://localhost:{}", server.address.port()),
        false => format!("http://{}", server.address),
    };
    rush.args(["--url", &url, "--admin-key", ADMIN_KEY, "--create-stock", &STOCK.to_string()]);
    rush.args(["--opens-in", &format!("{}s", OPENS_IN.as_secs())]);
    let (report, page_kb) = thread::scope(|scope| {
        let rush = scope.spawn(|| output(&mut rush));
        let page_kb =
            nginx.is_none().then(|| memory_per_page(server.pid(), people, || rush.is_finished())).flatten();
        (rush.join().expect("running a command does not panic"), page_kb)
    });
    let person_us = Some(process::cpu(server.pid())?.as_secs_f64() * 1e6 / f64::from(people));
    server.stop()?;
    Ok(Measured { report: serde_json::from_str(&report?)?, page_kb, person_us })
}

/// Compares the memory without a connection to that when all pages are open. `None` if they never are.
fn memory_per_page(pid: u32, people: u32, has_ended: impl Fn() -> bool) -> Option<f64> {
    let (empty, mut before) = (process::rss_mib(pid).ok()?, 0.0);
    let began = Instant::now();
    while !has_ended() && began.elapsed() < 4 * OPENS_IN {
        thread::sleep(Duration::from_millis(100));
        let now = process::rss_mib(pid).ok()?;
        // Counting the files takes long, so it waits until the memory grows slowly or the opening is near.
        let is_calm = now - before < 0.1 || began.elapsed() > OPENS_IN;
        if is_calm && fs::read_dir(format!("/proc/{pid}/fd")).ok()?.count() >= people as usize {
            return Some((now - empty) * 1024.0 * 1024.0 / 1_000.0 / f64::from(people));
        }
        before = now;
    }
    None
}
