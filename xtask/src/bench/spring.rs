//! `cargo xtask bench spring`: one Spring controller in front of Dibs, of Redis and Kafka, and of plain SQL.
//! It is in `clients/java/bench`.

mod backend;
mod chart;
pub(super) mod crowd;
mod faults;
mod report;
mod stack;

use std::{
    path::PathBuf,
    thread,
    time::{Duration, Instant},
};

use anyhow::ensure;
use clap::{ValueEnum, builder::RangedU64ValueParser};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use self::{
    backend::Backend,
    crowd::People,
    report::{CrowdRun, Run, Subject},
    stack::{Program, Shop, Stack},
};
use super::wrk::{self, Wrk};
use crate::server;

/// Coupons of each event. The shop has the same constant.
const STOCK: usize = 1_000;
/// The usual crowd, and a small one in which everybody wins.
const PEOPLE: usize = 8_000;
const FEW_PEOPLE: usize = 1_000;
const CONNECTIONS: u32 = 256;
/// Connections and seconds of one measurement.
const FULL_LOAD: (u32, u32) = (CONNECTIONS, 4);
/// The first load of a JVM leaves processor time for its compiler.
const LIGHT_CONNECTIONS: u32 = 6;
const LIGHT_SECONDS: u32 = 70;
/// A JVM is warm after this many events in a row that are at most [`GAIN`] times as fast as the best earlier
/// one.
const STEADY_EVENTS: u32 = 3;
const GAIN: f64 = 1.05;
const MIN_WARM_UPS: usize = 6;
const MAX_WARM_UPS: usize = 30;

/// `cargo xtask bench spring`
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Number of rounds. Each runs all backends, in a random order
    #[arg(long, default_value_t = 11, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
    /// Measure only these backends. The ratios refer to redis-script and redis-durable, or else to the first
    /// one. With redis, faults are measured too
    #[arg(long, value_delimiter = ',', value_name = "BACKEND")]
    only: Vec<Backend>,
    /// The sizes of the crowds
    #[arg(long, value_delimiter = ',', default_values_t = [FEW_PEOPLE, PEOPLE])]
    #[arg(value_parser = RangedU64ValueParser::<usize>::new().range(1..))]
    people: Vec<usize>,
    /// Do not measure the requests per second when sold out
    #[arg(long, conflicts_with = "chart")]
    skip_rate: bool,
    /// Warm each JVM up for about this long [default: until its rate is steady, which takes minutes]
    #[arg(long, value_name = "SECONDS")]
    warm_up: Option<u32>,
    /// Put the databases, Redis and Kafka this far away, such as 2ms. Dibs stays next to the shop
    #[arg(long, value_name = "ROUND_TRIP", value_parser = humantime::parse_duration)]
    distance: Option<Duration>,
    /// Path of the dibs binary [default: built now, in the release profile]
    #[arg(long, value_name = "PATH")]
    binary: Option<PathBuf>,
    /// Also run each backend with Dibs on this earlier program, and compare the two in each round
    #[arg(long, value_name = "PATH", conflicts_with = "chart")]
    before: Option<PathBuf>,
    /// Draw the medians into this SVG file, with the p99 of the last crowd
    #[arg(long, value_name = "FILE")]
    chart: Option<PathBuf>,
}

pub(crate) fn run(args: &Args) -> anyhow::Result<()> {
    wrk::ensure_installed()?;
    let files = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: files.maximum, ..files })?;

    let backends = if args.only.is_empty() { Backend::value_variants() } else { &args.only };
    let mut programs =
        vec![Program { binary: server::release_binary(args.binary.as_deref())?, is_earlier: false }];
    if let Some(before) = &args.before {
        programs.push(Program { binary: server::binary(Some(before))?, is_earlier: true });
    }

    let stack = Stack::start(backends, args.distance)?;
    let mut shops = Vec::new();
    for &backend in backends {
        for program in programs.iter().filter(|program| backend.has_dibs() || !program.is_earlier) {
            let shop = stack.start_shop(backend, program.clone())?;
            match args.warm_up {
                _ if backend == Backend::Direct => {}
                Some(0) => {}
                Some(seconds) => warm_up_for(&stack, &shop, seconds)?,
                None => warm_up_until_steady(&stack, &shop)?,
            }
            eprintln!("ready: {}", shop.name());
            shops.push(shop);
        }
    }

    let subjects = measure_rounds(args, &stack, &shops)?;
    report::print(&subjects, &args.people, args.distance);
    if let (Some(file), Some(&people)) = (&args.chart, args.people.last()) {
        std::fs::write(file, chart::draw(&report::bars(&subjects), people))?;
    }
    if !backends.contains(&Backend::Redis) {
        return Ok(());
    }

    shops.retain(|shop| matches!(shop.backend, Backend::Redis | Backend::Dibs) && !shop.program.is_earlier);
    faults::compare(&stack, shops)
}

fn warm_up_lightly(stack: &Stack, shop: &Shop, seconds: u32) -> anyhow::Result<()> {
    // A cold JVM misses the time limit of wrk.
    drop(measure_rate(stack, shop, &stack.open_event(shop)?, (LIGHT_CONNECTIONS, seconds)));
    Ok(())
}

fn warm_up_for(stack: &Stack, shop: &Shop, seconds: u32) -> anyhow::Result<()> {
    let end = Instant::now() + Duration::from_secs(seconds.into());
    warm_up_lightly(stack, shop, seconds.div_ceil(2))?;
    while Instant::now() < end {
        crowd::send(shop.address, &stack.open_event(shop)?, PEOPLE)?;
        wait_until_idle(stack, shop)?;
    }
    Ok(())
}

fn warm_up_until_steady(stack: &Stack, shop: &Shop) -> anyhow::Result<()> {
    warm_up_lightly(stack, shop, LIGHT_SECONDS)?;
    let (mut rates, mut steady) = (Vec::new(), 0);
    while rates.len() < MIN_WARM_UPS || steady < STEADY_EVENTS {
        ensure!(rates.len() < MAX_WARM_UPS, "the rate does not settle: {rates:.0?}");
        let rate = measure_rate(stack, shop, &stack.open_event(shop)?, FULL_LOAD).unwrap_or(0.0);
        steady = if rates.iter().any(|earlier| rate < GAIN * earlier) { steady + 1 } else { 0 };
        rates.push(rate);
        if rates.len() % 2 == 0 {
            crowd::send(shop.address, &stack.open_event(shop)?, PEOPLE)?;
        }
        wait_until_idle(stack, shop)?;
    }
    eprintln!("warm-up, {}: {rates:.0?}", shop.name());
    Ok(())
}

/// Waits for the rows of the coupons, and for the JVM's compiler, which falls behind under load.
fn wait_until_idle(stack: &Stack, shop: &Shop) -> anyhow::Result<()> {
    const STEP: Duration = Duration::from_millis(300);
    loop {
        let before = stack.read_cpu(shop)?;
        thread::sleep(STEP);
        if stack.read_cpu(shop)?.saturating_sub(before) < STEP / 5 {
            return Ok(());
        }
    }
}

fn measure_rate(
    stack: &Stack,
    shop: &Shop,
    campaign: &str,
    (connections, seconds): (u32, u32),
) -> anyhow::Result<f64> {
    let choose = format!(r#"return "{campaign}", u, "Content-Type: application/json\r\n""#);
    let load = Wrk { servers: &[shop.address], choose: &choose, threads: 1, connections, seconds };
    let measured = load.run(stack.folder.path(), 0)?;
    // wrk counts the 409 of Dibs as an error.
    let expected = if shop.backend == Backend::Direct { measured.requests } else { 0.0 };
    ensure!(
        measured.errors == expected,
        "{} of {} requests were rejected",
        measured.errors,
        measured.requests
    );
    Ok(measured.rate)
}

/// Measures the shops in a new random order in each round, so that none always follows the same one.
fn measure_rounds<'a>(args: &Args, stack: &Stack, shops: &'a [Shop]) -> anyhow::Result<Vec<Subject<'a>>> {
    let mut subjects = Vec::from_iter(shops.iter().map(|shop| Subject { shop, runs: Vec::new() }));
    let mut order = Vec::from_iter(0..shops.len());
    for round in 1..=args.rounds {
        let began = Instant::now();
        fastrand::shuffle(&mut order);
        for &index in &order {
            subjects[index].runs.push(measure_shop(args, stack, &shops[index])?);
        }
        eprintln!("round {round} of {}: {:.0?}", args.rounds, began.elapsed());
    }
    Ok(subjects)
}

fn measure_shop(args: &Args, stack: &Stack, shop: &Shop) -> anyhow::Result<Run> {
    let mut run = Run { crowds: Vec::new(), rate: None };
    for &size in &args.people {
        run.crowds.push(measure_crowd(stack, shop, size)?);
    }
    if args.skip_rate {
        return Ok(run);
    }

    let sold_out = stack.open_event(shop)?;
    crowd::send(shop.address, &sold_out, STOCK)?;
    wait_until_idle(stack, shop)?;
    run.rate = Some(measure_rate(stack, shop, &sold_out, FULL_LOAD)?);
    wait_until_idle(stack, shop)?;
    Ok(run)
}

fn measure_crowd(stack: &Stack, shop: &Shop, size: usize) -> anyhow::Result<CrowdRun> {
    let mut people = People::connect(shop.address, &stack.open_event(shop)?, size)?;

    // The processor time includes the rows of the coupons, and leaves out the connections.
    let before = stack.read_cpu(shop)?;
    let crowd = people.claim()?;
    wait_until_idle(stack, shop)?;
    let cpu = stack.read_cpu(shop)?.saturating_sub(before);
    ensure!(crowd.wins == size.min(STOCK) || shop.backend.is_baseline(), "{} people have won", crowd.wins);

    drop(people);
    wait_until_idle(stack, shop)?;
    Ok(CrowdRun { crowd, cpu })
}
