//! Moves an installation from a data directory to a cluster while users claim. Afterwards the nodes must know
//! every acknowledged win, with the same rank and code. The way back must give a log that agrees with the
//! ledger.

use std::{
    path::Path,
    process::{Command, Stdio},
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use serde_json::json;

use crate::{
    Common,
    judge::Judge,
    load::{Campaign, Load},
    server::{self, Server},
    stack::Installation,
};

/// Time until the first migration is killed.
const INTERRUPTION: Duration = Duration::from_secs(1);

pub(super) fn run(common: &Common) -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let mut random = common.random();
    let mut installation = Installation::start(server::binary(common.binary.as_deref())?, folder.path())?;
    let data = folder.path().join("embedded");
    let secret = installation.secret.display().to_string();
    let flags = ["--partitions", "4", "--secret-file", &secret];
    let server =
        Server::start_with(&installation.binary, &data, &folder.path().join("embedded.log"), &flags)?;
    let campaigns = Campaign::trio("moved", 20_000);
    let mut connection = server.connect()?;
    campaigns.iter().try_for_each(|c| c.create(&mut connection))?;
    let load = Load::start(server.address, &campaigns, "moved", &mut random);
    let cluster = format!("kafka://{}", installation.kafka.bootstrap);
    thread::sleep(Duration::from_secs(2));
    let mut interrupted = migrate(&installation, &data, &cluster).stdout(Stdio::null()).spawn()?;
    thread::sleep(INTERRUPTION);
    interrupted.kill()?;
    interrupted.wait()?;
    complete(migrate(&installation, &data, &cluster))?;
    thread::sleep(Duration::from_secs(1));
    let mut judge = Judge::default();
    judge.check_round(&server, &campaigns, load.stop(), &mut random)?;
    server.stop()?;
    let start = Instant::now();
    complete(migrate(&installation, &data, &cluster))?;
    let old_log = folder.path().join("restarted.log");
    let restarted = Server::start_with(&installation.binary, &data, &old_log, &flags);
    ensure!(restarted.is_err(), "the old server starts beside the nodes");
    ensure!(std::fs::read_to_string(old_log)?.contains("only a replica"), "it fails for another reason");
    installation.start_nodes(3)?;
    println!("handed over in {:.1?}", start.elapsed());
    judge.check_all(installation.node(0))?;
    judge.check_all(installation.node(2))?;

    let copy = folder.path().join("copy");
    complete(migrate(&installation, Path::new(&cluster), &copy.display().to_string()))?;
    let mut audit = Command::new(&installation.binary);
    audit.args(["audit", "--secret", std::fs::read_to_string(&installation.secret)?.trim(), "--data"]);
    audit.arg(&copy).args(["--ledger", &installation.database.url]);
    complete(audit)?;
    erase(&mut installation, &copy, &cluster)?;
    judge.check_all(installation.node(0))?;
    installation.stop()?;
    judge.report("moved to a cluster and back")
}

/// Erases a winner with the steps of docs/privacy.md.
fn erase(installation: &mut Installation, copy: &Path, cluster: &str) -> anyhow::Result<()> {
    let mut node = installation.node(0).connect()?;
    node.call("POST", "/v1/campaigns", "", Some(&json!({"id": "private", "stock": 1})))?;
    let won = node.call("POST", "/v1/campaigns/private/claims", "", Some(&json!({"user": "kim"})))?.body;
    crate::judge::wait_for_issuers(&mut node)?;
    installation.remove_nodes()?;
    let dibs = |args: &[&str]| {
        let mut command = Command::new(&installation.binary);
        command.args(args);
        complete(command)
    };
    let folder = copy.display().to_string();
    let erase = [
        "erase",
        "--cluster-copy",
        "--data",
        &folder,
        "--ledger",
        &installation.database.url,
        "--user",
        "kim",
    ];
    ensure!(dibs(&erase).is_err(), "an old copy was erased");
    dibs(&["migrate", "--from", cluster, "--to", &folder])?;
    dibs(&erase)?;
    for topic in ["dibs.claims", "dibs.claims-dlt"] {
        dibs(&["topic", "delete", "--bootstrap-server", &installation.kafka.bootstrap, "--topic", topic])?;
        // Brokers learn of the deletion one after the other.
        for broker in installation.kafka.bootstrap.split(',') {
            let is_gone =
                |_| dibs(&["topic", "describe", "--bootstrap-server", broker, "--topic", topic]).is_err();
            ensure!((0..1_000).any(is_gone), "{broker} still has {topic}");
        }
    }
    dibs(&["migrate", "--from", &folder, "--to", cluster])?;
    installation.start_nodes(1)?;
    let path = format!("/v1/coupons/{}?campaign=private", won["code"].as_str().context("no win")?);
    let coupon = installation.node(0).connect()?.call("GET", &path, "", None)?.body;
    ensure!(
        coupon["user"].as_str().is_some_and(|user| user.starts_with("erased:")),
        "the winner stays: {coupon}"
    );
    Ok(())
}

fn migrate(installation: &Installation, from: &Path, to: &str) -> Command {
    let mut command = Command::new(&installation.binary);
    command.arg("migrate").arg("--from").arg(from).args(["--to", to]);
    command
}

/// Runs a command, and prints its output.
fn complete(mut command: Command) -> anyhow::Result<()> {
    let output = command.output().context("cannot run dibs")?;
    print!("{}", String::from_utf8_lossy(&output.stdout));
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}
