//! `cargo xtask bench load-balancer`: sends the same crowd to two nodes on PostgreSQL, directly and through
//! HAProxy.

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::Context;
use serde_json::Value;

use super::{
    crowd_setup::{STOCK, TOKEN_KEYS, file, spread},
    process,
    subject::output,
};
use crate::{
    interop::Service,
    server::{self, CERTIFICATES, Server},
    stack::{CustomersTls, LoadBalancer},
};

/// `cargo xtask bench load-balancer`
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Number of people who claim within one second. HAProxy needs two open files for each
    #[arg(long, default_value_t = 8_000)]
    people: u32,
    /// Load the pages just before the opening, as `dibs rush --late-pages` does
    #[arg(long)]
    late_pages: bool,
    /// Number of runs for each row
    #[arg(long, default_value_t = 5)]
    rounds: usize,
    /// Path of the dibs binary [default: built now, in the release profile]
    #[arg(long, value_name = "PATH")]
    binary: Option<PathBuf>,
}

/// One way from the customers to the nodes.
struct Row<'a> {
    name: &'static str,
    /// Creates the campaigns, and lists their coupons.
    node: &'a Server,
    public_url: String,
    reports: Vec<Value>,
}

pub(crate) fn run(args: &Args) -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    // PostgreSQL runs as another user.
    fs::set_permissions(folder.path(), fs::Permissions::from_mode(0o755))?;
    let binary = server::release_binary(args.binary.as_deref())?;
    let postgres = Service::postgres(folder.path().join("postgres"))?;
    let start = |schema: &str, number: u8, more: &[&str]| {
        let log = format!("--log={}?schema={schema}", postgres.url);
        let flags = [&log, "--secret", &"ab".repeat(32), "--public-listen", "127.0.0.1:0", &login_flag()];
        let data = folder.path().join(format!("{schema}{number}"));
        Server::start_with(
            &binary,
            &data,
            &data.with_extension("log"),
            &[&flags[..], &["--jwt-user-claim=sub"], more].concat(),
        )
    };
    let certificate = format!("--public-tls-cert={CERTIFICATES}/localhost.pem");
    let key = format!("--public-tls-key={CERTIFICATES}/localhost.key.pem");
    let tls_nodes = [start("tls", 1, &[&certificate, &key])?, start("tls", 2, &[&certificate, &key])?];
    let plain_nodes = [start("plain", 1, &[])?, start("plain", 2, &[])?];

    let passing = start_balancer(&folder.path().join("passing"), &tls_nodes, CustomersTls::Nodes)?;
    let terminating =
        start_balancer(&folder.path().join("terminating"), &plain_nodes, CustomersTls::LoadBalancer)?;

    let node_urls =
        tls_nodes.iter().filter_map(|node| Some(format!("https://localhost:{}", node.public?.port())));
    let tcp_url =
        |balancer: &LoadBalancer| balancer.public_url.clone().context("the nodes have no public port");
    let mut rows = [
        ("to the nodes, which do TLS", &tls_nodes[0], Vec::from_iter(node_urls).join(",")),
        ("through the TCP port, to nodes that do TLS", &tls_nodes[0], tcp_url(&passing)?),
        ("through the TCP port, which does TLS", &plain_nodes[0], tcp_url(&terminating)?),
        ("through the HTTP port, without TLS", &plain_nodes[0], format!("http://{}", terminating.address)),
    ]
    .map(|(name, node, public_url)| Row { name, node, public_url, reports: Vec::new() });

    // Alternates, so that a slow minute of the machine meets all rows.
    for round in 1..=args.rounds {
        for (number, row) in rows.iter_mut().enumerate() {
            eprintln!("round {round}: {}", row.name);
            let report = rush(&binary, row, &format!("crowd-{round}-{number}"), args);
            row.reports.push(report.context(row.name)?);
        }
    }
    print_table(args, &rows);
    Ok(())
}

fn start_balancer(folder: &Path, nodes: &[Server; 2], tls: CustomersTls) -> anyhow::Result<LoadBalancer> {
    fs::create_dir(folder)?;
    LoadBalancer::start(folder, &nodes.each_ref(), tls)?.context("install the package haproxy")
}

fn login_flag() -> String {
    format!("--jwt-hmac-secret-file={}", file(TOKEN_KEYS, "hs256.txt").display())
}

/// Sends the crowd to a new campaign, and returns the report.
fn rush(binary: &Path, row: &Row<'_>, campaign: &str, args: &Args) -> anyhow::Result<Value> {
    let mut rush = Command::new(binary);
    rush.args(["rush", "--json", "--mode", "crowd", "--within", "1s", "--users", &args.people.to_string()]);
    rush.args(args.late_pages.then_some("--late-pages"));
    // Leaves time for the TLS handshakes, and for the nodes to share the partitions.
    rush.args(["--campaign", campaign, "--create-stock", &STOCK.to_string(), "--opens-in", "15s"]);
    rush.args(["--url", &format!("http://{}", row.node.address), "--public-url", &row.public_url]);
    rush.arg(login_flag()).env("SSL_CERT_FILE", format!("{CERTIFICATES}/ca.pem"));
    Ok(serde_json::from_str(&output(&mut rush)?)?)
}

fn print_table(Args { people, rounds, .. }: &Args, rows: &[Row<'_>]) {
    println!(
        "{people} people in 1 s, {STOCK} coupons. {}. Median (range) of {rounds} runs.\n",
        process::machine()
    );
    println!(
        "| customers connect | p50, ms | p99, ms | × the direct p99 | of the first {STOCK}, lost | lead of a loser, ms |"
    );
    println!("| --- |{}", " ---: |".repeat(5));
    let p99 = |report: &Value| report["latency"]["p99_us"].as_f64();
    for Row { name, reports, .. } in rows {
        let cell = |pointer, unit: f64| {
            spread(reports.iter().filter_map(|run| Some(run.pointer(pointer)?.as_f64()? / unit)), 0)
        };
        let pairs = reports.iter().zip(&rows[0].reports);
        let cells = [
            cell("/latency/p50_us", 1e3),
            cell("/latency/p99_us", 1e3),
            spread(pairs.filter_map(|(own, direct)| Some(p99(own)? / p99(direct)?)), 1),
            cell("/crowd/passed", 1.0),
            cell("/crowd/passed_by_us", 1e3),
        ];
        println!("| {name} | {} |", cells.join(" | "));
    }
}
