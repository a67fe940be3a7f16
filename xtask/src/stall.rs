//! Suspends the server for a while, as a debugger, a snapshot of the machine or a busy hypervisor would.

use std::{
    thread,
    time::{Duration, Instant},
};

use anyhow::ensure;
use rustix::process::Signal;

use crate::{
    Common,
    judge::Judge,
    load::{Campaign, Load},
    server::{self, Server},
};

const STALL: Duration = Duration::from_secs(5);
/// Load before and after the stall.
const LOAD_TIME: Duration = Duration::from_secs(2);

pub(crate) fn run(args: &Common) -> anyhow::Result<()> {
    let mut random = args.random();
    let binary = server::binary(args.binary.as_deref())?;
    let folder = tempfile::tempdir()?;
    let log = folder.path().join("server.log");
    let server = Server::start(&binary, &folder.path().join("data"), &log)?;
    // The stock exceeds the number of claims, so every refusal is wrong.
    let campaigns = [
        Campaign::plain("plain", 10_000_000),
        Campaign { per_user_limit: 2, ..Campaign::plain("two", 10_000_000) },
    ];
    let mut connection = server.connect()?;
    campaigns.iter().try_for_each(|c| c.create(&mut connection))?;
    let load = Load::start(server.address, &campaigns, "s", &mut random);
    thread::sleep(LOAD_TIME);
    server.signal(Signal::STOP)?;
    let stopped = Instant::now();
    thread::sleep(STALL);
    server.signal(Signal::CONT)?;
    let resumed = Instant::now();
    thread::sleep(LOAD_TIME);
    let result = load.stop();
    println!("responses by status: {:?}, {} unknown", result.statuses, result.unknown.len());
    let before = result.latencies.iter().filter(|l| l.0 < stopped).map(|l| l.1).collect();
    let after: Vec<_> = result.latencies.iter().filter(|l| l.0 >= resumed).map(|l| l.1).collect();
    let (across, after): (Vec<_>, Vec<_>) = after.into_iter().partition(|l| *l >= STALL / 2);
    for (when, latencies) in [("before", before), ("across the stall", across), ("after", after)] {
        println!("{when}: {}", quantiles(latencies));
    }
    let refused: u64 = result.statuses.iter().filter(|s| !matches!(s.0, 200 | 201)).map(|s| s.1).sum();
    let unknown = result.unknown.len();
    let mut judge = Judge::default();
    judge.check_round(&server, &campaigns, result, &mut random)?;
    judge.check_all(&server)?;
    server.stop()?;
    judge.report(&format!("stalled for {} s, {refused} refused, {unknown} unknown", STALL.as_secs()))?;
    ensure!(refused == 0 && unknown == 0, "claims failed because of the stall");
    Ok(())
}

fn quantiles(mut latencies: Vec<Duration>) -> String {
    latencies.sort_unstable();
    let Some(last) = latencies.last() else { return "no responses".into() };
    let at = |q: f64| latencies[((latencies.len() - 1) as f64 * q) as usize];
    format!("{} responses, p50 {:.1?}, p99 {:.1?}, max {last:.1?}", latencies.len(), at(0.5), at(0.99))
}
