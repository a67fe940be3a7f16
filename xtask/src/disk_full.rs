//! Fills the disk under load, then frees space. The server must refuse claims, start on a full disk, and
//! recover.

use std::{
    fs::{self, File},
    io::Write,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};

use crate::{
    Common,
    judge::Judge,
    load::{Campaign, Load},
    server::{self, Server},
    volume::{self, Volume},
};

const DISK_MIB: u64 = 64;
/// Time limit for the server to recover after space is free.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) fn run(args: &Common) -> anyhow::Result<()> {
    if let Err(reason) = volume::enter() {
        volume::print_skipped("disk-full", &reason);
        return Ok(());
    }
    let mut random = args.random();
    let binary = server::binary(args.binary.as_deref())?;
    let folder = tempfile::tempdir()?;
    let (image, log) = (folder.path().join("disk.img"), folder.path().join("server.log"));
    Volume::format(&image, DISK_MIB)?;
    let disk = Volume::mount(&image, &folder.path().join("disk"))?;
    let server = Server::start(&binary, &disk.mounted.join("data"), &log)?;
    let campaigns = Campaign::trio("full", 1_000_000);
    let mut connection = server.connect()?;
    campaigns.iter().try_for_each(|c| c.create(&mut connection))?;
    let load = Load::start(server.address, &campaigns, "f", &mut random);
    thread::sleep(Duration::from_millis(500));
    // Another file takes all free space.
    let ballast = disk.mounted.join("ballast");
    fill(&ballast)?;
    thread::sleep(Duration::from_secs(4));
    let full = load.stop();
    println!("while it filled up: {:?}", full.statuses);
    let refused = full.statuses.get(&503).copied().unwrap_or(0);
    ensure!(refused > 0, "no claim was refused on the full disk");
    ensure!(full.no_retry_after == 0, "{} responses with 503 or 429 lack Retry-After", full.no_retry_after);
    let others = full.statuses.keys().find(|s| !matches!(s, 200 | 201 | 202 | 409 | 429 | 503));
    ensure!(others.is_none(), "unexpected status {others:?}");
    // The server must also start without free space.
    server.kill()?;
    let server =
        Server::start(&binary, &disk.mounted.join("data"), &log).context("while the disk is full")?;
    let mut connection = server.connect()?;
    fs::remove_file(&ballast)?;
    let freed = Instant::now();
    let probe = Campaign::plain("after", 10);
    while let Err(error) = probe.create(&mut connection) {
        ensure!(freed.elapsed() < RECOVERY_TIMEOUT, "the server does not recover: {error}");
        thread::sleep(Duration::from_millis(20));
    }
    println!("accepts claims again {:.1?} after space was freed", freed.elapsed());
    let mut judge = Judge::default();
    judge.check_round(&server, &campaigns, full, &mut random)?;
    let load = Load::start(server.address, &campaigns, "g", &mut random);
    thread::sleep(Duration::from_millis(500));
    let recovered = load.stop();
    ensure!(!recovered.statuses.contains_key(&503), "still refuses claims: {:?}", recovered.statuses);
    judge.check_round(&server, &[], recovered, &mut random)?;
    judge.check_all(&server)?;
    server.kill()?;
    let server = Server::start(&binary, &disk.mounted.join("data"), &log).context("after the full disk")?;
    judge.check_all(&server)?;
    server.stop()?;
    judge.report(&format!("a full disk, {refused} claims answered 503"))
}

/// Writes a file until the disk is full.
pub(crate) fn fill(path: &std::path::Path) -> anyhow::Result<()> {
    let mut file = File::create(path)?;
    for size in [1 << 20, 1 << 12, 1] {
        let piece = vec![1; size];
        while file.write_all(&piece).is_ok() {}
    }
    let _ = file.sync_all();
    Ok(())
}
