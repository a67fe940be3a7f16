//! `cargo xtask bench spring`: one Spring controller in front of Dibs, of Redis and Kafka, and of plain SQL.
//! It is in `clients/java/bench`.

mod chart;
pub(super) mod crowd;
mod faults;
mod stack;

use std::{path::PathBuf, thread, time::Duration};

use anyhow::ensure;
use clap::ValueEnum;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use self::stack::{Backend, Shop, Stack};
use super::{
    process,
    spread::Spread,
    wrk::{self, Wrk},
};
use crate::server;

/// Coupons of each event. The shop has the same constant.
const STOCK: usize = 1_000;
/// The usual crowd, and a small one in which everybody wins.
const PEOPLE: usize = 8_000;
const FEW_PEOPLE: usize = 1_000;
/// A crowd saturates the machine if its processors are this busy. The p99 then measures a backlog.
const SATURATED: f64 = 0.95;
const CONNECTIONS: u32 = 256;
/// Connections and seconds of one measurement.
const FULL_LOAD: (u32, u32) = (CONNECTIONS, 4);
/// The first load of a JVM leaves processor time for its compiler.
const LIGHT_LOAD: (u32, u32) = (6, 70);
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
    /// Measure only these backends. The ratios refer to redis-script, or else to the first one. With redis,
    /// faults are measured too
    #[arg(long, value_delimiter = ',', value_name = "BACKEND")]
    only: Vec<Backend>,
    /// Path of the dibs binary [default: built now, in the release profile]
    #[arg(long, value_name = "PATH")]
    binary: Option<PathBuf>,
    /// Draw the medians into this SVG file
    #[arg(long, value_name = "FILE")]
    chart: Option<PathBuf>,
}

pub(crate) fn run(args: &Args) -> anyhow::Result<()> {
    wrk::ensure_installed()?;
    let files = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: files.maximum, ..files })?;
    let stack = Stack::start(server::release_binary(args.binary.as_deref())?)?;
    let mut shops = Vec::new();
    let backends = if args.only.is_empty() { Backend::value_variants() } else { &args.only };
    for &backend in backends {
        let shop = stack.start_shop(backend)?;
        if backend != Backend::Direct {
            warm_up(&stack, &shop)?;
        }
        shops.push(shop);
    }
    let bars = compare_speed(&stack, &shops, args.rounds)?;
    if let Some(file) = &args.chart {
        std::fs::write(file, chart::draw(&bars))?;
    }
    if !backends.contains(&Backend::Redis) {
        return Ok(());
    }

    shops.retain(|shop| matches!(shop.backend, Backend::Redis | Backend::Dibs));
    faults::compare(&stack, shops)
}

fn warm_up(stack: &Stack, shop: &Shop) -> anyhow::Result<()> {
    // A cold JVM misses the time limit of wrk.
    drop(measure_rate(stack, shop, &stack.open_event(shop)?, LIGHT_LOAD));
    let (mut rates, mut steady) = (Vec::new(), 0);
    while rates.len() < MIN_WARM_UPS || steady < STEADY_EVENTS {
        ensure!(rates.len() < MAX_WARM_UPS, "the rate does not settle: {rates:.0?}");
        let rate = measure_rate(stack, shop, &stack.open_event(shop)?, FULL_LOAD).unwrap_or(0.0);
        steady = if rates.iter().any(|earlier| rate < GAIN * earlier) { steady + 1 } else { 0 };
        rates.push(rate);
        if rates.len() % 2 == 0 {
            crowd::send(shop.address, &stack.open_event(shop)?, PEOPLE)?;
        }
        wait_for_compiler(shop)?;
    }
    eprintln!("warm-up, {}: {rates:.0?}", shop.backend.name());
    Ok(())
}

/// Under load, the compiler shares two cores with 200 threads, and falls behind.
fn wait_for_compiler(shop: &Shop) -> anyhow::Result<()> {
    const STEP: Duration = Duration::from_millis(300);
    loop {
        let before = process::cpu(shop.front.pid())?;
        thread::sleep(STEP);
        if process::cpu(shop.front.pid())? - before < STEP / 5 {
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

/// The figures of one backend in one round.
struct Run {
    rate: f64,
    p99: f64,
    p99_of_few: f64,
    is_saturated: bool,
}

/// Measures the backends in a new random order in each round, so that none always follows the same one.
fn compare_speed(stack: &Stack, shops: &[Shop], rounds: u32) -> anyhow::Result<Vec<chart::Bars>> {
    let mut runs = Vec::from_iter(shops.iter().map(|_| Vec::new()));
    let mut order = Vec::from_iter(0..shops.len());
    for _ in 0..rounds {
        fastrand::shuffle(&mut order);
        for &index in &order {
            runs[index].push(measure_shop(stack, &shops[index])?);
        }
    }
    print_speed(shops, &runs);

    let mut bars = Vec::new();
    for (shop, runs) in shops.iter().zip(&runs).filter(|(shop, _)| !shop.backend.is_baseline()) {
        let rate = Spread::of(runs.iter().map(|run| run.rate));
        let p99 = Spread::of(runs.iter().map(|run| run.p99));
        bars.push((shop.backend, [rate.median, p99.median]));
    }
    Ok(bars)
}

fn measure_shop(stack: &Stack, shop: &Shop) -> anyhow::Result<Run> {
    let few = send_crowd(shop, &stack.open_event(shop)?, FEW_PEOPLE)?;
    let campaign = stack.open_event(shop)?;
    let crowd = send_crowd(shop, &campaign, PEOPLE)?;
    let rate = measure_rate(stack, shop, &campaign, FULL_LOAD)?;
    wait_for_compiler(shop)?;

    Ok(Run {
        rate,
        p99: crowd::percentile_ms(&crowd.times, 99),
        p99_of_few: crowd::percentile_ms(&few.times, 99),
        is_saturated: crowd.peak_load >= SATURATED,
    })
}

/// The machine drifts between rounds, so each ratio compares two runs of the same round.
fn print_speed(shops: &[Shop], runs: &[Vec<Run>]) {
    let rival = shops.iter().position(|shop| shop.backend == Backend::RedisScript).unwrap_or(0);
    let rounds = runs[rival].len();
    println!(
        "Medians and ranges of {rounds} rounds. A ratio is the median of the rounds' ratios to \"{}\". {}.\n",
        shops[rival].backend.name(),
        process::machine()
    );
    println!(
        "| customers call | requests/s when sold out | ratio | p99 of {PEOPLE} people, ms | ratio | saturated \
         | p99 of {FEW_PEOPLE} people, ms | ratio |"
    );
    println!("| --- |{}", " ---: |".repeat(7));

    for (shop, own) in shops.iter().zip(runs) {
        let compare = |figure: fn(&Run) -> f64, digits: usize| {
            let ratios = own.iter().zip(&runs[rival]).map(|(own, rival)| figure(own) / figure(rival));
            format!("{:.digits$} | {:.2}", Spread::of(own.iter().map(figure)), Spread::of(ratios))
        };
        println!(
            "| {} | {} | {} | {} of {rounds} | {} |",
            shop.backend.name(),
            compare(|run| run.rate, 0),
            compare(|run| run.p99, 0),
            own.iter().filter(|run| run.is_saturated).count(),
            compare(|run| run.p99_of_few, 1),
        );
    }
}

fn send_crowd(shop: &Shop, campaign: &str, size: usize) -> anyhow::Result<crowd::Crowd> {
    let crowd = crowd::send(shop.address, campaign, size)?;
    ensure!(crowd.wins == STOCK || shop.backend.is_baseline(), "{} people have won", crowd.wins);
    wait_for_compiler(shop)?;
    Ok(crowd)
}
