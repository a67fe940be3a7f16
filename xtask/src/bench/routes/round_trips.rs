//! Counts the round trips to the database that the caller of each route waits for.
//!
//! One node has its log, its ledger and the shop's table behind a proxy. Each request is timed with and
//! without the proxy's delay. The difference, divided by the delay, is the number of round trips. It includes
//! those of other work that the request waits for.

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::Path,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use dibs_sql::{Connection, DatabaseUrl};
use serde_json::Value;

use super::{
    Args,
    calls::{self, Call},
    cost, shop_table,
    table::{Route, Table},
    world::World,
};
use crate::{
    bench::{process, spread::Spread},
    http,
    interop::Service,
    proxy::Proxy,
};

const THREADS: usize = 100;
const AMONG_THREADS: &str = "a win among 100 threads";
/// Rows with fewer round trips wait for none.
const NOISE: f64 = 0.5;

#[derive(Clone, Copy, Debug, PartialEq, clap::ValueEnum)]
pub(super) enum Database {
    Postgres,
    Mysql,
    Mariadb,
}

impl Database {
    fn name(self) -> &'static str {
        match self {
            Database::Postgres => "PostgreSQL",
            Database::Mysql => "MySQL",
            Database::Mariadb => "MariaDB",
        }
    }

    /// Starts the server, and creates the shop's table.
    fn start(self, folder: &Path) -> anyhow::Result<Service> {
        let folder = folder.join("database");
        let service = match self {
            Database::Postgres => Service::postgres(folder)?,
            Database::Mysql => Service::mysql(folder)?,
            Database::Mariadb => Service::mariadb(folder)?,
        };

        let mut create = shop_table::CREATE_TABLE.to_owned();
        if self == Database::Postgres {
            create = create.replace("BIGINT AUTO_INCREMENT", "BIGSERIAL").replace("DATETIME", "TIMESTAMP");
        }
        let url: DatabaseUrl = service.url.parse().map_err(anyhow::Error::msg)?;
        tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
            let mut connection = Connection::open(&url, None).await?;
            connection.query_texts(&create).await?;
            connection.query_texts(shop_table::CREATE_INDEX).await?;
            Ok(service)
        })
    }

    /// Returns the query of a URL that gives an installation its own tables.
    fn place(self, name: &str) -> String {
        if self == Database::Postgres { format!("schema={name}") } else { format!("prefix={name}_") }
    }
}

/// The median times of one request in one database, in ms.
struct Row {
    name: String,
    near: f64,
    far: f64,
}

struct Walk<'a> {
    args: &'a Args,
    distance: Duration,
    proxy: Proxy,
    rows: Vec<Row>,
}

pub(super) fn run(args: &Args, binary: &Path, table: &Table, distance: Duration) -> anyhow::Result<()> {
    ensure!(!distance.is_zero(), "round trips need a distance above 0");
    let mut columns = Vec::new();
    for &database in &args.databases {
        let began = Instant::now();
        columns.push(walk_database(args, binary, table, distance, database).context(database.name())?);
        eprintln!("{}: measured in {:.0?}", database.name(), began.elapsed());
    }
    print(args, &columns, distance);
    Ok(())
}

fn walk_database(
    args: &Args,
    binary: &Path,
    table: &Table,
    distance: Duration,
    database: Database,
) -> anyhow::Result<Vec<Row>> {
    let folder = tempfile::tempdir()?;
    // PostgreSQL runs as another user.
    fs::set_permissions(folder.path(), fs::Permissions::from_mode(0o755))?;
    let service = database.start(folder.path())?;
    let mapping = folder.path().join("table.toml");
    fs::write(&mapping, shop_table::MAPPING)?;
    let mut walk =
        Walk { args, distance, proxy: Proxy::start(&service.url, Duration::ZERO)?, rows: Vec::new() };

    let mut world =
        walk.start_node(binary, &database.place("dibs"), &["--coupon-table", &mapping.to_string_lossy()])?;
    // The calls have the claim.
    for route in table.routes.iter().filter(|route| !route.is_claim()) {
        walk.measure_route(&mut world, route)?;
    }
    for call in &calls::WITH_SHOP_TABLE {
        walk.measure_call(&world, call)?;
    }
    walk.measure_threads(&world)?;
    drop(world);

    if calls::WITHOUT_SHOP_TABLE.iter().any(|call| args.wants_row(call.name)) {
        let world = walk.start_node(binary, &database.place("plain"), &[])?;
        for call in &calls::WITHOUT_SHOP_TABLE {
            walk.measure_call(&world, call)?;
        }
    }
    Ok(walk.rows)
}

impl Walk<'_> {
    fn start_node(&self, binary: &Path, place: &str, flags: &[&str]) -> anyhow::Result<World> {
        let log = format!("{}?{place}", self.proxy.url);
        let secret = "ab".repeat(32);
        let flags = [&["--log", &log, "--secret", &secret, "--discard-events"], flags].concat();
        let mut world = World::with_flags(binary, &flags)?;
        calls::open_campaigns(&mut world)?;
        Ok(world)
    }

    fn measure_route(&mut self, world: &mut World, route: &Route) -> anyhow::Result<()> {
        let name = format!("{} {}", route.operation, route.name());
        if !self.args.wants_row(&name) {
            return Ok(());
        }

        let request = route.request(world);
        let (status, _) = cost::exchange(&mut world.connect()?, &request, route.is_stream)?;
        let name = if status >= 400 { format!("{name} ({status})") } else { name };
        self.measure(&name, || {
            let mut connection = world.connect()?;
            let began = Instant::now();
            let (later, _) = cost::exchange(&mut connection, &request, route.is_stream)?;
            let time = began.elapsed();
            ensure!(later == status, "the status has changed from {status} to {later}");
            Ok(vec![time])
        })
    }

    fn measure_call(&mut self, world: &World, call: &Call) -> anyhow::Result<()> {
        if !self.args.wants_row(call.name) {
            return Ok(());
        }

        let distance = self.distance;
        self.measure(call.name, || {
            let user = new_id();
            let request = (call.prepare)(world, &user)?;
            // The call must find the node idle, and must not keep step with its timers.
            world.wait_for_ledger()?;
            thread::sleep(distance.mul_f64(2.0 + 2.0 * fastrand::f64()));
            Ok(vec![time_post(&mut world.connect()?, request, call.status)?])
        })
    }

    /// Each thread claims again as soon as it has won.
    fn measure_threads(&mut self, world: &World) -> anyhow::Result<()> {
        const WINS: usize = 6;
        if !self.args.wants_row(AMONG_THREADS) {
            return Ok(());
        }

        let claim_in_turn = || {
            let mut connection = world.connect()?;
            let win = |_| time_post(&mut connection, calls::claim(calls::CROWDED, &new_id()), 201);
            let mut times = (0..WINS).map(win).collect::<anyhow::Result<Vec<_>>>()?;
            // During the first win, the other threads only start.
            anyhow::Ok(times.split_off(1))
        };
        self.measure(AMONG_THREADS, || {
            thread::scope(|scope| {
                let threads = Vec::from_iter((0..THREADS).map(|_| scope.spawn(claim_in_turn)));
                let mut times = Vec::new();
                for thread in threads {
                    times.extend(thread.join().expect("claiming does not panic")?);
                }
                Ok(times)
            })
        })
    }

    /// Adds a row. `sample` returns the times of one or more requests.
    fn measure(
        &mut self,
        name: &str,
        sample: impl Fn() -> anyhow::Result<Vec<Duration>>,
    ) -> anyhow::Result<()> {
        let median_at = |round_trip| {
            self.proxy.set_round_trip(round_trip);
            let mut times = Vec::new();
            for _ in 0..self.args.samples {
                times.extend(sample().with_context(|| name.to_owned())?);
                // After a read of the shop's table, the server pauses for three times its duration.
                thread::sleep(3 * times[times.len() - 1]);
            }
            anyhow::Ok(Spread::of(times.iter().map(|time| time.as_secs_f64() * 1e3)).median)
        };
        let near = median_at(Duration::ZERO)?;
        let far = median_at(self.distance)?;

        self.proxy.set_round_trip(Duration::ZERO);
        self.rows.push(Row { name: name.to_owned(), near, far });
        Ok(())
    }
}

fn new_id() -> String {
    format!("u{:x}", fastrand::u64(..))
}

fn time_post(
    connection: &mut http::Connection,
    (path, body): (String, Value),
    status: u16,
) -> anyhow::Result<Duration> {
    // A dry run takes no idempotency key, and a batch has one in each claim.
    let key = if path.contains("dry_run") || path == "/v1/claims" { String::new() } else { new_id() };
    let began = Instant::now();
    let reply = connection.call("POST", &path, &key, Some(&body))?;
    let time = began.elapsed();
    ensure!(reply.status == status, "POST {path} was answered with {}: {}", reply.status, reply.body);
    Ok(time)
}

/// Prints one column for each database, and the rows with the most round trips first.
fn print(args: &Args, columns: &[Vec<Row>], distance: Duration) {
    let round_trips = |row: &Row| (row.far - row.near).max(0.0) / (distance.as_secs_f64() * 1e3);
    let most = |rows: &[&Row]| rows.iter().map(|row| round_trips(row)).fold(0.0, f64::max);
    let across = |index: usize| Vec::from_iter(columns.iter().map(|column| &column[index]));
    let (mut shown, hidden): (Vec<_>, Vec<_>) =
        (0..columns[0].len()).map(across).partition(|rows| args.prints_all() || most(rows) >= NOISE);
    shown.sort_by(|a, b| most(b).total_cmp(&most(a)));

    println!(
        "{}. Round trips, from the medians of {} requests without and with a distance of {distance:?}.\n",
        process::machine(),
        args.samples
    );
    let heads = Vec::from_iter(args.databases.iter().map(|database| format!("{} | ms", database.name())));
    println!("| call | {} |\n| --- |{}", heads.join(" | "), " ---: |".repeat(2 * columns.len()));
    for rows in shown {
        let cells =
            rows.iter().map(|row| format!("{:.1} | {:.1} → {:.1}", round_trips(row), row.near, row.far));
        println!("| {} | {} |", rows[0].name, Vec::from_iter(cells).join(" | "));
    }
    if !hidden.is_empty() {
        println!("\n{} further routes wait for no round trip. `--all` prints them.", hidden.len());
    }
}
