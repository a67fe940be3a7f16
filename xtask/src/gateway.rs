//! `cargo xtask gateway`: a crowd presses at once through `deploy/nginx.conf`. Each press must get its
//! verdict at the first try.

use std::{path::PathBuf, process::Command};

use anyhow::{Context, ensure};
use serde_json::Value;

use crate::{bench::subject::output, nginx::Nginx, server};

const PEOPLE: u64 = 2_000;
const STOCK: u64 = 1_000;
const IDENTITY: [&str; 4] = [
    "--admin-key",
    "key-of-the-gateway-test",
    "--jwt-hmac-secret-file",
    concat!(env!("CARGO_MANIFEST_DIR"), "/../crates/dibs/tests/data/hs256.txt"),
];

/// `cargo xtask gateway`
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Path of the dibs binary to test [default: built now, in the dev profile]
    #[arg(long, value_name = "PATH")]
    binary: Option<PathBuf>,
}

pub(crate) fn run(args: &Args) -> anyhow::Result<()> {
    let (dibs, folder) = (server::binary(args.binary.as_deref())?, tempfile::tempdir()?);
    let mut serve = Command::new(&dibs);
    serve.args(["serve", "--listen", "127.0.0.1:0", "--data"]).arg(folder.path().join("data")).args(IDENTITY);
    serve.arg("--jwt-user-claim=sub");
    // On a busy machine, a slow disk must not cause a 429.
    serve.args(["--hold-ms", "60000"]);
    let (server, nginx) = Nginx::start_with_server(serve, folder.path())?;
    let mut rush = Command::new(&dibs);
    rush.args("rush --json --campaign c --mode crowd --within 0s --opens-in 0s".split(' ')).args(IDENTITY);
    rush.args(["--users", &PEOPLE.to_string(), "--create-stock", &STOCK.to_string()]);
    rush.args(["--url", &format!("http://{}", server.address)]);
    nginx.receive_crowd_of(&mut rush);
    let report = output(&mut rush);
    // nginx tells only here that it has closed the connections of open pages.
    let errors = nginx.read_errors()?;
    let complaint = errors.lines().find(|line| line.contains("not enough") || line.contains("Too many open"));
    ensure!(complaint.is_none(), "nginx has reached a limit: {}", complaint.unwrap_or_default());
    let report: Value = serde_json::from_str(&report.with_context(|| errors.clone())?)?;
    for (figure, expected) in [
        ("/connections", PEOPLE),
        ("/pages/opened", PEOPLE),
        ("/pages/failed", 0),
        ("/retries", 0),
        ("/statuses/201", STOCK),
        ("/statuses/409", PEOPLE - STOCK),
    ] {
        let is_right = report.pointer(figure).and_then(Value::as_u64) == Some(expected);
        ensure!(is_right, "{figure} is not {expected}: {report}\n{errors}");
    }
    server.stop()?;
    println!("all {PEOPLE} presses got a verdict at the first try, and {STOCK} won");
    Ok(())
}
