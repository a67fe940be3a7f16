//! `cargo xtask stack`: runs a whole installation on loopback addresses until Ctrl-C or SIGTERM.

mod installation;
mod kafka_cluster;
mod load_balancer;

use std::{
    fs,
    path::{Path, PathBuf},
};

use tokio::{
    runtime::Runtime,
    signal::unix::{Signal, SignalKind, signal},
};

pub(crate) use installation::{CLAIMS_TOPIC, Installation};
pub(crate) use kafka_cluster::{KafkaCluster, NODES};
pub(crate) use load_balancer::{CustomersTls, LoadBalancer};

use crate::server::{self, CERTIFICATES};

/// `cargo xtask stack`
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Number of Dibs nodes
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u8).range(1..=9))]
    nodes: u8,
    /// Keep the data in this folder, and use it again at the next start. As root, choose a folder that the
    /// user postgres can reach
    #[arg(long, value_name = "DIR")]
    keep: Option<PathBuf>,
    /// Also serve customers over HTTPS, and identify them by JWTs that are signed with the secret in this
    /// file
    #[arg(long, value_name = "FILE")]
    jwt_hmac_secret_file: Option<String>,
    /// Path of the dibs binary to run [default: built now, in the dev profile]
    #[arg(long, value_name = "PATH")]
    binary: Option<PathBuf>,
}

pub(crate) fn run(args: &Args) -> anyhow::Result<()> {
    let binary = server::binary(args.binary.as_deref())?;
    let runtime = Runtime::new()?;
    // Created first, so that a signal during the start also stops everything.
    let signals = {
        let _context = runtime.enter();
        [signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?]
    };
    let temporary = tempfile::tempdir()?;
    let folder = match &args.keep {
        Some(folder) => {
            fs::create_dir_all(folder)?;
            folder.canonicalize()?
        }
        None => temporary.path().to_owned(),
    };
    println!("Starting Kafka, PostgreSQL and Dibs. This takes about 20 s.");
    let mut installation = Installation::start(binary, &folder)?;
    let login = args.jwt_hmac_secret_file.as_ref().map(|file| format!("--jwt-hmac-secret-file={file}"));
    if let Some(login) = &login {
        installation
            .node_flags
            .extend(["--public-listen", "127.0.0.1:0", "--jwt-user-claim=sub", login].map(String::from));
    }
    installation.start_nodes(args.nodes.into())?;
    let nodes = Vec::from_iter((0..installation.node_count()).map(|number| installation.node(number)));
    let balancer = LoadBalancer::start(&folder, &nodes, CustomersTls::Nodes)?;
    print_addresses(&installation, balancer.as_ref(), login.as_deref(), &folder);
    runtime.block_on(first(signals));
    println!("Stopping.");
    drop(balancer);
    installation.stop()
}

/// Waits for the first of two signals.
async fn first([mut interrupt, mut terminate]: [Signal; 2]) {
    tokio::select! {
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
}

fn print_addresses(
    installation: &Installation,
    balancer: Option<&LoadBalancer>,
    login: Option<&str>,
    folder: &Path,
) {
    let nodes = installation.addresses();
    println!();
    for (number, node) in nodes.iter().enumerate() {
        println!("Dibs {}         http://{node}", number + 1);
    }
    match balancer {
        Some(LoadBalancer { address, .. }) => println!("load balancer  http://{address}"),
        None => println!("load balancer  none: install the package haproxy"),
    }
    let public_url = balancer.and_then(|balancer| balancer.public_url.as_ref());
    if let Some(url) = public_url {
        println!("customers      {url}");
    }
    let (bootstrap, ledger) = (&installation.kafka.bootstrap, &installation.database.url);
    println!("Kafka          {bootstrap}");
    println!("PostgreSQL     {ledger}");
    println!("data and logs  {}", folder.display());
    let (dibs, url) = (installation.binary.display(), balancer.map_or(nodes[0], |balancer| balancer.address));
    println!("\nTry:");
    let mut rush =
        format!("{dibs} rush --url http://{url} --campaign summer --create-stock 1000 --users 20000");
    if let Some(login) = login {
        rush = format!("{rush} {login}");
    }
    if let Some(url) = public_url {
        rush = format!("SSL_CERT_FILE={CERTIFICATES}/ca.pem {rush} --public-url {url}");
    }
    println!("  {rush}");
    println!("  psql {ledger} -c 'SELECT count(*) FROM coupons'");
    println!("  {dibs} group describe --bootstrap-server {bootstrap} --group dibs-issuer");
    println!("\nCtrl-C stops everything.");
}
