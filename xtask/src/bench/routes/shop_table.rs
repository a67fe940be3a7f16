//! Measures what each route and command costs the shop's database: its statements, and the rows that it reads
//! in the coupon table. MariaDB counts both.

use std::{
    fs,
    path::Path,
    process::Command,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use dibs_sql::{Connection, DatabaseUrl};
use serde_json::json;
use tokio::runtime::Runtime;

use super::{
    Args, cost,
    table::Table,
    world::{CAMPAIGN, Load, USER, World, post},
};
use crate::interop::Service;

pub(super) const NAME: &str = "foreign rows";
const USUAL_ROWS: f64 = 200_000.0;
/// Coupons of the open campaign, and of the recalled one.
const COUPONS: usize = 5_000;
const SCHEDULED: usize = 10;
const RECALLED: &str = "recalled";
/// Longer than the time for which claims count as a rush.
const RUSH: Duration = Duration::from_secs(12);
/// Time without a statement after which a request has no work left.
const QUIET: Duration = Duration::from_millis(100);

pub(super) const MAPPING: &str = r#"
table = "member_coupon"
key = ["member_id", "coupon_policy_id"]
time_zone = "UTC"
checkout_updates_conditionally = true
[columns]
member_id = "user"
coupon_policy_id = "data.policy_id"
status = { issued = "UNUSED", used = "USED", cancelled = "CANCELLED" }
issued_at = "claimed_at"
"#;

/// The table of [`MAPPING`], in MySQL and MariaDB.
pub(super) const CREATE_TABLE: &str = "CREATE TABLE member_coupon (id BIGINT AUTO_INCREMENT PRIMARY KEY, \
     member_id VARCHAR(20) NOT NULL, coupon_policy_id BIGINT NOT NULL, status VARCHAR(20) NOT NULL, \
     issued_at DATETIME(6) NOT NULL, UNIQUE (member_id, coupon_policy_id))";
pub(super) const CREATE_INDEX: &str = "CREATE INDEX by_policy ON member_coupon (coupon_policy_id)";

/// The commands that change nothing. All others send a route that is measured as a dry run.
const COMMANDS: [&str; 9] = [
    "status",
    "audit",
    "campaign list",
    "campaign show main",
    "campaign show recalled",
    "campaign winners main",
    "campaign missing-rows main",
    "campaign recall main --reason mistake --dry-run",
    r#"campaign create new --stock 10 --data {"policy_id":99} --dry-run"#,
];

#[derive(Clone, Copy, PartialEq, Eq)]
struct Work {
    statements: u64,
    rows: u64,
}

struct Database {
    connection: Connection,
    runtime: Runtime,
    service: Service,
    /// Statements of this connection, which are left out.
    own_statements: u64,
}

impl Database {
    fn start(folder: &Path) -> anyhow::Result<Database> {
        let service = Service::mariadb_with(folder.join("mariadb"), &["userstat=1"])?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let url: DatabaseUrl = service.url.parse().map_err(anyhow::Error::msg)?;
        let connection = runtime.block_on(Connection::open(&url, None))?;
        Ok(Database { connection, runtime, service, own_statements: 0 })
    }

    fn run(&mut self, sql: &str) -> anyhow::Result<Vec<u64>> {
        self.own_statements += 1;
        let values = self.runtime.block_on(self.connection.query_texts(sql))?.concat();
        Ok(values.into_iter().map(|value| value.and_then(|text| text.parse().ok()).unwrap_or(0)).collect())
    }

    /// The work so far. `None` while a statement runs, because its rows count only at its end.
    fn read_work(&mut self) -> anyhow::Result<Option<Work>> {
        let values = self.run(
            "SELECT (SELECT variable_value FROM information_schema.global_status WHERE variable_name = 'QUESTIONS'), \
             (SELECT SUM(rows_read) FROM information_schema.table_statistics WHERE table_name = 'member_coupon'), \
             (SELECT count(*) FROM information_schema.processlist WHERE info IS NOT NULL AND id <> CONNECTION_ID())",
        )?;
        Ok((values[2] == 0).then(|| Work { statements: values[0] - self.own_statements, rows: values[1] }))
    }

    /// Waits until the database has been idle for this long.
    fn wait_for_quiet(&mut self, quiet: Duration) -> anyhow::Result<Work> {
        let mut last = self.read_work()?;
        loop {
            thread::sleep(quiet);
            let work = self.read_work()?;
            match work {
                // The issuers check their position by themselves.
                Some(work) if last.is_some_and(|last| last.rows == work.rows) => return Ok(work),
                _ => last = work,
            }
        }
    }

    /// Includes what goes on after the response.
    fn measure(&mut self, request: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<Work> {
        let before = self.wait_for_quiet(Duration::ZERO)?;
        let began = Instant::now();
        request()?;
        let mut after = self.wait_for_quiet(QUIET)?;
        if after.rows > before.rows {
            // After a read, the server pauses for three times its duration.
            after = self.wait_for_quiet(began.elapsed().min(Duration::from_secs(2)) * 3)?;
        }
        Ok(Work { statements: after.statements - before.statements, rows: after.rows - before.rows })
    }
}

/// Prints one column for each size, without and with the index.
pub(super) fn run(args: &Args, binary: &Path, table: &Table) -> anyhow::Result<()> {
    let small = (USUAL_ROWS * args.scale).ceil() as usize;
    let mut columns = Vec::new();
    for rows in [small, 10 * small] {
        let folder = tempfile::tempdir()?;
        let mut database = Database::start(folder.path())?;
        let mut world = build(binary, &mut database, folder.path(), rows)?;
        columns.push(walk(args, binary, table, &mut world, &mut database)?);

        database.run(CREATE_INDEX)?;
        // A new process has forgotten its pauses.
        world = world.kill_and_start()?;
        world.settle()?;
        columns.push(walk(args, binary, table, &mut world, &mut database)?);
    }

    println!("\nStatements, and rows read in the shop's table. The campaign has {COUPONS} coupons.\n");
    println!("| work | {small} {NAME} | with the index | {} {NAME} | with the index |", 10 * small);
    println!("| --- | ---: | ---: | ---: | ---: |");
    let mut hidden = 0;
    for (index, (name, _)) in columns[0].iter().enumerate() {
        let works = Vec::from_iter(columns.iter().map(|column| column[index].1));
        if args.all || works.iter().any(|work| work.rows > 0) {
            let cells = works.iter().map(|work| format!("{}, {}", work.statements, work.rows));
            println!("| {name} | {} |", Vec::from_iter(cells).join(" | "));
        } else {
            hidden += 1;
        }
    }
    if hidden > 0 {
        println!("\n{hidden} further routes and commands read no row. `--all` prints them.");
    }
    Ok(())
}

/// A shop with an open campaign, a recalled one, and some that are scheduled.
fn build(binary: &Path, database: &mut Database, folder: &Path, rows: usize) -> anyhow::Result<World> {
    database.run(CREATE_TABLE)?;
    let mapping = folder.join("table.toml");
    fs::write(&mapping, MAPPING)?;
    let ledger = format!("{}?prefix=dibs_", database.service.url);
    let flags = [
        "--test-clock",
        "--ledger",
        &ledger,
        "--coupon-table",
        &mapping.to_string_lossy(),
        "--discard-events",
    ];
    let mut world = World::with_flags(binary, &flags)?;

    let campaign = |id: &str, policy| json!({"id": id, "stock": 2 * COUPONS, "data": {"policy_id": policy}});
    for number in 0..SCHEDULED {
        let mut scheduled = campaign(&format!("week-{number}"), 10 + number);
        scheduled["opens_at"] = "2099-01-01T00:00:00Z".into();
        world.call("POST", "/v1/campaigns", Some(&scheduled))?;
    }
    world.call("POST", "/v1/campaigns", Some(&campaign(RECALLED, 2)))?;
    world.open_campaign(campaign(CAMPAIGN, 1))?;
    for id in [CAMPAIGN, RECALLED] {
        let claim =
            |user| post(&format!("/v1/campaigns/{id}/claims"), &format!(r#"{{"user":"{USER}{user}"}}"#));
        Load::open(&world.server)?.send((1..COUPONS).map(claim), 201)?;
    }
    let rush_ends = Instant::now() + RUSH;
    world.settle()?;
    world.call(
        "POST",
        &format!("/v1/campaigns/{RECALLED}/recall"),
        Some(&json!({"recall_reason": "A mistake"})),
    )?;
    world.settle()?;

    // A test clock does not start beside the rows of others.
    database.run(&format!(
        "INSERT INTO member_coupon SELECT NULL, LPAD(seq DIV 10, 9, 0), 1000 + seq % 10 + seq DIV 10 % 50 * 10, 'USED', NOW() FROM seq_1_to_{rows}"
    ))?;
    database.run("ANALYZE TABLE member_coupon")?;
    thread::sleep(rush_ends.saturating_duration_since(Instant::now()));
    Ok(world)
}

fn walk(
    args: &Args,
    binary: &Path,
    table: &Table,
    world: &mut World,
    database: &mut Database,
) -> anyhow::Result<Vec<(String, Work)>> {
    let mut measured = Vec::new();
    for command in COMMANDS.iter().filter(|command| args.wants_by(command, NAME)) {
        let run = || {
            let url = format!("http://{}", world.server.address);
            let output = Command::new(binary).args(command.split(' ')).args(["--url", &url]).output()?;
            let error = String::from_utf8_lossy(&output.stderr);
            ensure!(matches!(output.status.code(), Some(0 | 1)), "{error}");
            Ok(())
        };
        measured.push((format!("`dibs {command}`"), database.measure(run).context(*command)?));
    }

    for route in table.routes.iter().filter(|route| args.wants_by(&route.name(), NAME)) {
        let request = route.request(world);
        let send = || cost::exchange(&mut world.connect()?, &request, route.is_stream).map(drop);
        measured.push((route.name(), database.measure(send).with_context(|| route.name())?));
    }
    Ok(measured)
}
