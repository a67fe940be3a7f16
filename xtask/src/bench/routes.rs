//! `cargo xtask bench routes`: measures how the cost of each route grows at ten times the size.
//!
//! `table` makes requests from the server's OpenAPI document, so a new route is measured or named as left
//! out. `world` builds a small and a large server for each dimension, and `cost` measures them. `shop_table`
//! measures the work of the database instead. `round_trips` counts what a caller waits for if the database is
//! far away, also for the writes of `calls`.

mod calls;
mod cost;
mod round_trips;
mod shop_table;
mod table;
mod world;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use anyhow::Context;

use super::process;
use crate::server;
use cost::Cost;
use table::{Route, Table};
use world::{Dimension, World};

/// Rows that grow by more than this factor are printed.
const NOTABLE_RATIO: f64 = 2.0;
/// Operations whose growth has a goal. Their rows are always printed.
const GOALS: [(&str, Dimension); 3] = [
    ("audit", Dimension::Rounds),
    ("listWinners", Dimension::Winners),
    ("listPressesOfUser", Dimension::Presses),
];
/// Operations with which a page follows a campaign.
const WATCHERS: [&str; 3] = ["showCampaign", "showLive", "watchCampaign"];
const DEADLINE: &str = "a payment deadline with waitlists";
const START: &str = "the start after a kill";

/// `cargo xtask bench routes`
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Measure this program instead of building one
    #[arg(long, value_name = "PATH")]
    binary: Option<PathBuf>,
    /// Only measure and print rows whose "WORK, by DIMENSION" contains this text, such as "by stores",
    /// "by foreign rows" or "/winners". Can be repeated
    #[arg(long, value_name = "TEXT")]
    only: Vec<String>,
    /// Also print the rows that grow by a factor of 2 or less, or that wait for no round trip
    #[arg(long)]
    all: bool,
    /// Factor for the sizes of all worlds. A campaign has at most 10,000 stores, which is reached at 5
    #[arg(long, value_name = "F", default_value_t = 1.0)]
    scale: f64,
    /// Only count the round trips to a database that is this far away, such as 5ms
    #[arg(long, value_name = "ROUND_TRIP", value_parser = humantime::parse_duration, conflicts_with = "scale")]
    distance: Option<Duration>,
    /// The databases in which round trips are counted
    #[arg(long, value_delimiter = ',', default_value = "postgres,mysql", requires = "distance")]
    databases: Vec<round_trips::Database>,
    /// Number of requests of which the median counts, with and without the distance
    #[arg(long, default_value_t = 7, value_parser = clap::value_parser!(u32).range(1..), requires = "distance")]
    samples: u32,
}

impl Args {
    fn wants(&self, work: &str, dimension: Dimension) -> bool {
        self.wants_by(work, dimension.name())
    }

    fn wants_by(&self, work: &str, dimension: &str) -> bool {
        self.wants_row(&format!("{work}, by {dimension}"))
    }

    fn wants_row(&self, name: &str) -> bool {
        self.only.is_empty() || self.only.iter().any(|text| name.contains(text))
    }

    fn prints_all(&self) -> bool {
        self.all || !self.only.is_empty()
    }
}

/// One piece of work, in the small and the large world of a dimension.
struct Row {
    work: String,
    dimension: Dimension,
    costs: [Cost; 2],
    has_goal: bool,
}

#[derive(Default)]
struct Results {
    rows: Vec<Row>,
    /// Longest wait of a claim in another campaign during the payment deadline.
    waits: Option<[Duration; 2]>,
}

pub(crate) fn run(args: &Args) -> anyhow::Result<()> {
    let binary = server::release_binary(args.binary.as_deref())?;
    let table = Table::read(&World::empty(&binary)?.call("GET", "/v1/openapi.json", None)?)?;
    if let Some(distance) = args.distance {
        return round_trips::run(args, &binary, &table, distance);
    }

    let mut results = Results::default();
    for dimension in Dimension::ALL {
        let rows =
            walk(args, &binary, &table, dimension).with_context(|| format!("by {}", dimension.name()))?;
        results.rows.extend(rows);
        if dimension == Dimension::Stores && args.wants(DEADLINE, dimension) {
            let [small, large] =
                both(dimension.sizes(args.scale), |stores| cost::of_deadline(&binary, stores))?;
            results.rows.push(Row {
                work: DEADLINE.to_owned(),
                dimension,
                costs: [small.0, large.0],
                has_goal: true,
            });
            results.waits = Some([small.1, large.1]);
        }
    }
    print_rows(args, &results);
    if table.routes.iter().any(|route| args.wants_by(&route.name(), shop_table::NAME)) {
        shop_table::run(args, &binary, &table).context(shop_table::NAME)?;
    }
    print_gaps(&table, &results.rows);
    Ok(())
}

fn both<T, U>(
    [small, large]: [T; 2],
    mut measure: impl FnMut(T) -> anyhow::Result<U>,
) -> anyhow::Result<[U; 2]> {
    Ok([measure(small)?, measure(large)?])
}

/// Measures everything that uses the two worlds of a dimension.
fn walk(args: &Args, binary: &Path, table: &Table, dimension: Dimension) -> anyhow::Result<Vec<Row>> {
    let after_win = |route: &Route| format!("sent after one win: {}", route.name());
    let routes: Vec<&Route> =
        table.routes.iter().filter(|route| args.wants(&route.name(), dimension)).collect();
    let is_watcher =
        |route: &&Route| dimension == Dimension::Stores && WATCHERS.contains(&route.operation.as_str());
    let watchers: Vec<&Route> = table
        .routes
        .iter()
        .filter(is_watcher)
        .filter(|route| args.wants(&after_win(route), dimension))
        .collect();
    let restarts = dimension == Dimension::Rounds && args.wants(START, dimension);
    let mut rows = Vec::new();
    if routes.is_empty() && watchers.is_empty() && !restarts {
        return Ok(rows);
    }
    let began = Instant::now();
    let mut worlds = both(dimension.sizes(args.scale), |size| World::build(binary, dimension, size))?;
    eprintln!("{}: built in {:.1?}", dimension.name(), began.elapsed());
    for route in routes {
        let costs =
            both(worlds.each_mut(), |world| cost::of_route(world, route)).with_context(|| route.name())?;
        let has_goal = !route.is_variant && GOALS.contains(&(route.operation.as_str(), dimension));
        rows.push(Row { work: route.name(), dimension, costs, has_goal });
    }
    for route in watchers {
        let costs = both(worlds.each_mut(), |world| cost::after_win(world, route))
            .with_context(|| after_win(route))?;
        rows.push(Row { work: after_win(route), dimension, costs, has_goal: true });
    }
    if restarts {
        let costs = both(worlds, cost::of_start_after_kill).context(START)?;
        rows.push(Row { work: START.to_owned(), dimension, costs, has_goal: true });
    }
    Ok(rows)
}

impl Row {
    fn cpu(&self) -> Option<[Duration; 2]> {
        Some([self.costs[0].cpu?, self.costs[1].cpu?])
    }

    fn bytes(&self) -> Option<[usize; 2]> {
        Some([self.costs[0].bytes?, self.costs[1].bytes?])
    }

    /// Returns the growth of processor time and of bytes.
    fn ratios(&self) -> [Option<f64>; 2] {
        [
            self.cpu().map(|[small, large]| large.div_duration_f64(small)),
            self.bytes().map(|[small, large]| large.max(1) as f64 / small.max(1) as f64),
        ]
    }

    /// Returns the status with which either world refuses the request.
    fn refusal(&self) -> Option<u16> {
        self.costs.iter().filter_map(|cost| cost.status).find(|status| *status >= 400)
    }
}

fn print_rows(args: &Args, results: &Results) {
    println!(
        "{}. Processor time of the server and size of the answer, at ten times the size.\n",
        process::machine()
    );
    println!("| work | by | CPU | ratio | bytes | ratio |");
    println!("| --- | --- | ---: | ---: | ---: | ---: |");
    let is_notable =
        |row: &Row| row.has_goal || row.ratios().into_iter().flatten().any(|ratio| ratio > NOTABLE_RATIO);
    let (shown, hidden): (Vec<&Row>, Vec<&Row>) =
        results.rows.iter().partition(|row| args.prints_all() || is_notable(row));
    for row in shown {
        let [small, large] = row.dimension.sizes(args.scale);
        let [cpu_ratio, bytes_ratio] =
            row.ratios().map(|ratio| ratio.map_or(String::new(), |ratio| format!("{ratio:.1} ×")));
        let cpu = row.cpu().map_or(String::new(), |[small, large]| format!("{small:.1?} → {large:.1?}"));
        let bytes = row.bytes().map_or(String::new(), |[small, large]| format!("{small} → {large}"));
        let refusal = row.refusal().map_or(String::new(), |status| format!(" ({status})"));
        let (work, by) = (&row.work, row.dimension.name());
        println!(
            "| {work}{refusal} | {by}, {small} → {large} | {cpu} | {cpu_ratio} | {bytes} | {bytes_ratio} |"
        );
    }
    println!();
    if let Some([small, large]) = results.waits {
        println!(
            "During the deadline, a claim in another campaign waited at most {small:.1?} → {large:.1?}."
        );
    }
    if !hidden.is_empty() {
        println!(
            "{} further rows grow by a factor of {NOTABLE_RATIO} or less. `--all` prints them.",
            hidden.len()
        );
    }
}

/// Names the operations whose work was not measured.
fn print_gaps(table: &Table, rows: &[Row]) {
    let mut gaps: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (operation, reason) in &table.left_out {
        gaps.entry(reason).or_default().insert(operation);
    }
    for row in rows {
        if rows.iter().filter(|other| other.work == row.work).all(|other| other.refusal().is_some()) {
            gaps.entry("Every world refuses it, so only the refusal is measured")
                .or_default()
                .insert(&row.work);
        }
    }
    println!("\nLeft out:\n");
    for (reason, operations) in gaps {
        println!("- {reason}: {}.", Vec::from_iter(operations).join(", "));
    }
}
