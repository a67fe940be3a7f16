//! `cargo xtask bench round`: where the time of a win goes when the log is in a database.
//!
//! A node logs the time of each part of its rounds. A plain writer inserts rows of the same size at the same
//! pace, and so shows what the database and the machine cost without Dibs.

use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Command,
    thread,
    time::{Duration, Instant},
};

use anyhow::ensure;
use dibs_sql::{Connection, Dialect, Sql, Value};
use serde_json::json;
use tokio::runtime::Runtime;

use super::{process, spread::Spread, spring::crowd};
use crate::{
    interop::Service,
    server::{self, Server},
};

/// People who claim within one second. All of them win.
const PEOPLE: usize = 1_000;
/// What a block takes for itself and for each claim, in bytes.
const BLOCK_BYTES: usize = 110;
const CLAIM_BYTES: usize = 70;
/// Lets the issuer write the coupons of a crowd before the next one.
const REST: Duration = Duration::from_millis(1_500);
/// The fields of the node's log lines, and their rows in the table.
const PARTS: [(&str, &str); 2] =
    [("round_us=", "… its append and read"), ("commit_us=", "… its sync of the data directory")];
const WIN: &str = "Dibs, from a claim to its win";
const PLAIN_WIN: &str = "plain writer, from a claim to its commit";
const PLAIN_INSERT: &str = "… its `INSERT`";

/// `cargo xtask bench round`
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Number of runs
    #[arg(long, default_value_t = 11, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
    /// Path of the dibs binary [default: built now, in the release profile]
    #[arg(long, value_name = "PATH")]
    binary: Option<PathBuf>,
}

/// The times of each row of the table, for each run.
type Runs = BTreeMap<&'static str, Vec<Vec<Duration>>>;

pub(crate) fn run(args: &Args) -> anyhow::Result<()> {
    let binary = server::release_binary(args.binary.as_deref())?;
    let folder = tempfile::tempdir()?;
    // PostgreSQL runs as another user.
    fs::set_permissions(folder.path(), fs::Permissions::from_mode(0o755))?;

    println!(
        "Medians and ranges of {} runs, in ms. {PEOPLE} people win in 1 s. {}.\n",
        args.rounds,
        process::machine()
    );
    println!("| log in | time of | p50 | p99 | longest |\n| --- | --- |{}", " ---: |".repeat(3));
    let mysql = Service::mysql(folder.path().join("mysql"))?;
    print_rows("MySQL", &compare(&binary, &mysql.url, &folder.path().join("on-mysql"), args.rounds)?);
    drop(mysql);

    let postgres = Service::postgres(folder.path().join("postgres"))?;
    print_rows("PostgreSQL", &compare(&binary, &postgres.url, &folder.path().join("on-pg"), args.rounds)?);
    Ok(())
}

fn compare(binary: &Path, url: &str, data: &Path, rounds: u32) -> anyhow::Result<Runs> {
    let log = data.with_extension("log");
    let mut command = Command::new(binary);
    command.args(["serve", "--listen", "127.0.0.1:0", "--secret", &"ab".repeat(32), "--log", url]);
    command.arg("--data").arg(data);
    command.env("RUST_LOG", "dibs_cluster::database::follower=trace,dibs_flow::decider=trace");
    let node = Server::spawn(command, &log)?;
    node.await_ready()?;
    let mut writer = PlainWriter::connect(url)?;

    let mut runs = Runs::new();
    for round in 0..rounds {
        let mut is_plain = [true, false];
        fastrand::shuffle(&mut is_plain);
        for is_plain in is_plain {
            let rows = if is_plain { writer.run()? } else { run_node(&node, &log, &format!("e{round}"))? };
            for (name, times) in rows {
                runs.entry(name).or_default().push(times);
            }
            thread::sleep(REST);
        }
    }
    Ok(runs)
}

type Rows = Vec<(&'static str, Vec<Duration>)>;

fn run_node(node: &Server, log: &Path, campaign: &str) -> anyhow::Result<Rows> {
    let definition = json!({"id": campaign, "stock": PEOPLE});
    node.connect()?.call("POST", "/v1/campaigns", "", Some(&definition))?;

    let logged = fs::metadata(log)?.len() as usize;
    let crowd = crowd::send(node.address, campaign, PEOPLE)?;
    ensure!(crowd.wins == PEOPLE, "{} people have won", crowd.wins);
    let lines = fs::read_to_string(log)?.split_off(logged);

    let mut rows = vec![(WIN, crowd.times)];
    for (field, name) in PARTS {
        let micros = lines.split_whitespace().filter_map(|word| word.strip_prefix(field)?.parse().ok());
        let times = Vec::from_iter(micros.map(Duration::from_micros));
        ensure!(!times.is_empty(), "the node has logged no {field}");
        rows.push((name, times));
    }
    Ok(rows)
}

/// Commits one row at a time, with all claims that are due.
struct PlainWriter {
    runtime: Runtime,
    connection: Connection,
    rows: i64,
}

impl PlainWriter {
    fn connect(url: &str) -> anyhow::Result<PlainWriter> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let url = url.parse().map_err(anyhow::Error::msg)?;
        let mut connection = runtime.block_on(Connection::open(&url, None))?;

        let bytes = if connection.dialect() == Dialect::Postgres { "BYTEA" } else { "LONGBLOB" };
        let create =
            format!("CREATE TABLE plain (number BIGINT PRIMARY KEY, tag BIGINT UNIQUE, content {bytes})");
        runtime.block_on(connection.run(&create))?;
        Ok(PlainWriter { runtime, connection, rows: 0 })
    }

    fn run(&mut self) -> anyhow::Result<Rows> {
        let start = Instant::now();
        let due = |person: usize| start + Duration::from_secs_f64(person as f64 / PEOPLE as f64);
        let mut waits = Vec::new();
        let mut inserts = Vec::new();

        while waits.len() < PEOPLE {
            let first = waits.len();
            thread::sleep(due(first).saturating_duration_since(Instant::now()));
            let began = Instant::now();
            let claims = (first..PEOPLE).take_while(|person| due(*person) <= began).count();

            self.insert(BLOCK_BYTES + claims * CLAIM_BYTES)?;
            inserts.push(began.elapsed());
            waits.extend((first..first + claims).map(|person| due(person).elapsed()));
        }
        Ok(vec![(PLAIN_WIN, waits), (PLAIN_INSERT, inserts)])
    }

    fn insert(&mut self, bytes: usize) -> anyhow::Result<()> {
        self.rows += 1;
        let content = Vec::from_iter(std::iter::repeat_with(|| fastrand::u8(..)).take(bytes));
        let sql = Sql::new("INSERT INTO plain VALUES (").param(self.rows).text(", ");
        let sql = sql.param(fastrand::i64(0..)).text(", ").param(Value::Bytes(content)).text(")");
        self.runtime.block_on(self.connection.execute(&sql))?;
        Ok(())
    }
}

fn print_rows(database: &str, runs: &Runs) {
    let names = [WIN].into_iter().chain(PARTS.map(|(_, name)| name)).chain([PLAIN_WIN, PLAIN_INSERT]);
    for name in names {
        let [p50, p99, longest] = [50, 99, 100]
            .map(|percent| Spread::of(runs[name].iter().map(|times| crowd::percentile_ms(times, percent))));
        println!("| {database} | {name} | {p50:.1} | {p99:.1} | {longest:.1} |");
    }
}
