//! A whole shop around Dibs, in seven acts. README.md says how to run it, and what to read first.

mod clients;
mod crowd;
mod processes;
mod services;
mod shop;
mod story;
mod tally;

use std::{io::IsTerminal, process::ExitCode, sync::Arc, thread};

use clap::{Parser, builder::PossibleValuesParser};
use tokio::{
    signal::unix::{SignalKind, signal},
    sync::oneshot,
};

use crate::{clients::RUNTIME, processes::Processes, shop::Shop};

/// The exit code of a program that Ctrl-C has ended.
const INTERRUPTED: u8 = 130;

/// Runs a whole shop around Dibs, and checks that its numbers add up
#[derive(Parser)]
#[command(name = "whole-shop")]
struct Options {
    /// An empty database for the shop and the log, such as postgres://USER@HOST/DATABASE or mysql://…
    /// [default: a temporary SQLite file, and the log on disk]
    database: Option<String>,

    /// Number of people who want a coupon. A tenth of them get one
    #[arg(long, default_value_t = 3_000, value_parser = clap::value_parser!(i64).range(400..=20_000))]
    crowd: i64,

    /// Let this service lose its writes, so that the numbers do not add up
    #[arg(long = "break", value_name = "SERVICE", value_parser = PossibleValuesParser::new(services::ALL.map(|service| service.name)))]
    broken: Option<String>,
}

fn main() -> ExitCode {
    match run(Options::parse()) {
        Ok(code) => code,
        Err(error) => {
            eprintln!("whole-shop: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(options: Options) -> anyhow::Result<ExitCode> {
    let processes = Arc::new(Processes::new()?);
    let result = RUNTIME.block_on(tell_until_stopped(options, processes.clone()));
    // Printing fails if the output was closed, so it comes last.
    let logs = processes.read_logs();
    processes.clean_up();
    if result.is_err() {
        eprint!("{logs}");
    }
    result
}

async fn tell_until_stopped(options: Options, processes: Arc<Processes>) -> anyhow::Result<ExitCode> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut hangup = signal(SignalKind::hangup())?;
    let mut stopped = async || {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
            _ = hangup.recv() => {}
        }
    };

    let (report, told) = oneshot::channel();
    thread::spawn(move || report.send(tell(&options, processes)));
    let (adds_up, console) = tokio::select! {
        told = told => match told {
            Ok(told) => told?,
            // The story has panicked, and said why.
            Err(_) => return Ok(ExitCode::FAILURE),
        },
        () = stopped() => return Ok(ExitCode::from(INTERRUPTED)),
    };

    if std::io::stdout().is_terminal() {
        println!("\nThe shop is still running. Its console is at {console}. Press Ctrl-C to stop it.");
        stopped().await;
    }
    Ok(if adds_up { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Returns whether everything adds up, and the address of the console.
fn tell(options: &Options, processes: Arc<Processes>) -> anyhow::Result<(bool, String)> {
    let mut shop =
        Shop::open(processes, options.database.as_deref(), options.crowd, options.broken.as_deref())?;
    let facts = story::tell(&mut shop)?;
    Ok((tally::check(&mut shop, &facts)?, format!("{}/console/", shop.url)))
}
