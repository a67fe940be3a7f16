//! Prints the figures of all rounds, and the ratios between the shops.

use std::time::Duration;

use super::{
    backend::Backend,
    chart::Bars,
    crowd::{Crowd, percentile_ms},
    stack::Shop,
};
use crate::bench::{process, spread::Spread};

/// A crowd saturates the machine if its processors are this busy. The p99 then measures a backlog.
const SATURATED: f64 = 0.95;
const RIVALS: [Backend; 2] = [Backend::RedisScript, Backend::RedisDurable];

/// A shop with its run of each round.
pub(super) struct Subject<'a> {
    pub(super) shop: &'a Shop,
    pub(super) runs: Vec<Run>,
}

pub(super) struct Run {
    /// One for each size.
    pub(super) crowds: Vec<CrowdRun>,
    /// Requests per second when sold out, unless that is skipped.
    pub(super) rate: Option<f64>,
}

pub(super) struct CrowdRun {
    pub(super) crowd: Crowd,
    /// Processor time of the shop and of all servers behind it.
    pub(super) cpu: Duration,
}

impl Subject<'_> {
    fn rates(&self) -> Vec<f64> {
        self.runs.iter().filter_map(|run| run.rate).collect()
    }

    /// Returns p50, p90, p99 and processor time of one size of crowd, in ms, each for all rounds.
    fn figures(&self, size: usize) -> [Vec<f64>; 4] {
        let runs = self.runs.iter().map(|run| &run.crowds[size]);
        let percentile = |percent| runs.clone().map(|run| percentile_ms(&run.crowd.times, percent)).collect();
        let cpu = runs.clone().map(|run| run.cpu.as_secs_f64() * 1e3).collect();
        [percentile(50), percentile(90), percentile(99), cpu]
    }
}

pub(super) fn print(subjects: &[Subject], sizes: &[usize], distance: Option<Duration>) {
    println!("Medians and ranges of {} rounds. {}.", subjects[0].runs.len(), process::machine());
    if let Some(distance) = distance {
        println!("A round trip to a database, to Redis or to Kafka takes {distance:?} longer.");
    }
    println!(
        "A ratio compares two runs of the same round. After it stand the rounds in which it is below 1."
    );

    for (index, people) in sizes.iter().enumerate() {
        print_crowd(subjects, index, *people);
    }
    if !subjects[0].rates().is_empty() {
        print_rates(subjects);
    }
}

fn print_crowd(subjects: &[Subject], size: usize, people: usize) {
    println!("\n| {people} people call | p50, ms | p90, ms | p99, ms | CPU of the stack, ms | saturated |");
    println!("| --- |{}", " ---: |".repeat(5));
    for subject in subjects {
        let [p50, p90, p99, cpu] = subject.figures(size).map(|values| Spread::of(values.into_iter()));
        let saturated =
            subject.runs.iter().filter(|run| run.crowds[size].crowd.peak_load >= SATURATED).count();
        let (name, rounds) = (subject.shop.name(), subject.runs.len());
        println!("| {name} | {p50:.1} | {p90:.1} | {p99:.1} | {cpu:.0} | {saturated} of {rounds} |");
    }

    for (subject, other) in pairs(subjects) {
        let figures = subject.figures(size).into_iter().zip(other.figures(size));
        let ratios = Vec::from_iter(figures.map(|(own, others)| format_ratio(&own, &others)));
        println!("| {} ÷ {} | {} | |", subject.shop.name(), other.shop.name(), ratios.join(" | "));
    }
}

fn print_rates(subjects: &[Subject]) {
    println!("\n| customers call | requests/s when sold out |\n| --- | ---: |");
    for subject in subjects {
        println!("| {} | {} |", subject.shop.name(), Spread::of(subject.rates().into_iter()));
    }
    for (subject, other) in pairs(subjects) {
        let ratio = format_ratio(&subject.rates(), &other.rates());
        println!("| {} ÷ {} | {ratio} |", subject.shop.name(), other.shop.name());
    }
}

/// Pairs each shop with the rivals, and with itself on the earlier program.
fn pairs<'a>(subjects: &'a [Subject<'a>]) -> Vec<(&'a Subject<'a>, &'a Subject<'a>)> {
    let mut rivals = Vec::from_iter(subjects.iter().map(|subject| subject.shop.backend));
    if rivals.iter().any(|backend| RIVALS.contains(backend)) {
        rivals.retain(|backend| RIVALS.contains(backend));
    } else {
        rivals.truncate(1);
    }

    let mut pairs = Vec::new();
    for subject in subjects.iter().filter(|subject| !subject.shop.program.is_earlier) {
        let backend = subject.shop.backend;
        for other in subjects {
            let is_compared = if other.shop.program.is_earlier {
                other.shop.backend == backend
            } else {
                rivals.contains(&other.shop.backend) && !rivals.contains(&backend)
            };
            if is_compared {
                pairs.push((subject, other));
            }
        }
    }
    pairs
}

/// The machine drifts between rounds, so each ratio compares two runs of the same round.
fn format_ratio(own: &[f64], others: &[f64]) -> String {
    let ratios = own.iter().zip(others).map(|(own, other)| own / other);
    let lower = ratios.clone().filter(|ratio| *ratio < 1.0).count();
    format!("{:.2}, {lower} of {}", Spread::of(ratios), own.len())
}

/// Returns the medians of the rate, and of the last crowd's p99. The rate must be measured.
pub(super) fn bars(subjects: &[Subject]) -> Vec<Bars> {
    let mut bars = Vec::new();
    for subject in subjects.iter().filter(|subject| !subject.shop.backend.is_baseline()) {
        let [_, _, p99, _] = subject.figures(subject.runs[0].crowds.len() - 1);
        let medians = [subject.rates(), p99].map(|values| Spread::of(values.into_iter()).median);
        bars.push((subject.shop.backend, medians));
    }
    bars
}
