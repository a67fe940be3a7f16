//! Disturbs PostgreSQL and MariaDB while a server writes coupons into them. Afterwards every acknowledged win
//! must have exactly one coupon.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use rustix::process::Signal;

use crate::{
    Common,
    disk_full::fill,
    interop,
    judge::{Judge, wait_for_issuers},
    load::{Campaign, Load},
    server::{self, Server},
    volume::{self, Volume},
};

const DATABASES: [&str; 2] = ["postgres", "mariadb"];
const DISK_MIB: u64 = 1_024;
/// Time limit for a replaced server to notice that it was replaced.
const FENCE_TIMEOUT: Duration = Duration::from_secs(30);

/// `cargo xtask ledger-faults`
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Only test this database
    #[arg(long, value_parser = DATABASES)]
    only: Option<String>,
    #[command(flatten)]
    common: Common,
}

/// A running database server (`interop/database`).
struct Database {
    kind: &'static str,
    folder: PathBuf,
    disk: PathBuf,
    url: String,
}

type Fault = fn(&Database) -> anyhow::Result<()>;

const FAULTS: [(&str, Fault); 7] = [
    ("all connections killed", kill_connections),
    ("server restarted", restart),
    ("tables locked for 6 s", lock_tables),
    ("deadlocks with another application", deadlock),
    ("server read-only for 3 s", read_only),
    ("clock one hour back", clock_back),
    ("disk full for 3 s", fill_disk),
];

pub(crate) fn run(args: &Args) -> anyhow::Result<()> {
    if let Err(reason) = volume::enter() {
        volume::print_skipped("ledger-faults", &reason);
        return Ok(());
    }
    let binary = server::binary(args.common.binary.as_deref())?;
    for kind in DATABASES {
        if args.only.as_deref().is_none_or(|only| only == kind) {
            test(kind, &binary, &mut args.common.random()).with_context(|| format!("with {kind}"))?;
        }
    }
    Ok(())
}

fn test(kind: &'static str, binary: &Path, random: &mut fastrand::Rng) -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    fs::set_permissions(folder.path(), std::os::unix::fs::PermissionsExt::from_mode(0o755))?;
    let (image, log) = (folder.path().join("disk.img"), folder.path().join("server.log"));
    Volume::format(&image, DISK_MIB)?;
    let disk = Volume::mount(&image, &folder.path().join("disk"))?;
    let mut database =
        Database { kind, folder: disk.mounted.join("db"), disk: disk.mounted.clone(), url: String::new() };
    database.url = database.control("start")?;

    let data = folder.path().join("data");
    // The rate limit makes the processes use the schedule in the database.
    let flags = ["--partitions", "4", "--issue-rate", "20000/s", "--ledger", &database.url];
    let server = Server::start_with(binary, &data, &log, &flags)?;
    let mut judge = Judge::default();
    for (number, (name, fault)) in (1..).zip(FAULTS) {
        let campaigns = Campaign::trio(&format!("f{number}"), 20_000);
        let mut connection = server.connect()?;
        campaigns.iter().try_for_each(|c| c.create(&mut connection))?;
        let load = Load::start(server.address, &campaigns, &format!("f{number}"), random);
        thread::sleep(Duration::from_millis(300));
        fault(&database).with_context(|| name.to_owned())?;
        thread::sleep(Duration::from_millis(300));
        let result = load.stop();
        let wins = result.wins.iter().filter(|win| win.is_new).count();
        judge.check_all_issued(&server, &campaigns, result, random).with_context(|| name.to_owned())?;
        println!("{kind}: {name}: {wins} wins, {} lost", judge.lost);
    }
    let server = replace_suspended(server, binary, &data, &folder.path().join("copy"), &log, &flags)?;
    judge.check_all(&server)?;
    server.stop()?;
    rebuild(&database, binary, &folder.path().join("copy"))?;
    judge.report(&format!("{kind}: {} faults", FAULTS.len() + 1))?;
    database.control("stop").map(drop)
}

/// Suspends the server, starts another one on a copy of its data, and resumes the first one. It must notice
/// that it was replaced, write nothing, and end.
fn replace_suspended(
    old: Server,
    binary: &Path,
    data: &Path,
    copy: &Path,
    log: &Path,
    flags: &[&str],
) -> anyhow::Result<Server> {
    old.signal(Signal::STOP)?;
    let copied = Command::new("cp").arg("-r").args([data, copy]).status()?;
    ensure!(copied.success(), "the data directory cannot be copied");
    let declared = Command::new(binary)
        .args(["take-over", "declare", "--moved", "--yes", "--data"])
        .arg(copy)
        .output()?;
    ensure!(declared.status.success(), "the copy cannot be declared: {declared:?}");
    let new = Server::start_with(binary, copy, log, flags)?;
    create_everywhere(&new, "new")?;
    // From here on the new server is the issuer of every partition.
    wait_for_issuers(&mut new.connect()?)?;
    old.signal(Signal::CONT)?;
    // It can end at any of these requests.
    let _ = create_everywhere(&old, "old");
    let deadline = Instant::now() + FENCE_TIMEOUT;
    while old.connect().is_ok() {
        ensure!(Instant::now() < deadline, "the replaced server does not end within {FENCE_TIMEOUT:?}");
        thread::sleep(Duration::from_millis(50));
    }
    Ok(new)
}

/// Creates enough campaigns that every partition has one to issue.
fn create_everywhere(server: &Server, name: &str) -> anyhow::Result<()> {
    let mut connection = server.connect()?;
    (0..16).try_for_each(|number| {
        let id = format!("{name}-{number}");
        Campaign::plain(id, 9).create(&mut connection)
    })
}

/// Builds the ledger again in other tables, as for a move to another database, and audits it.
fn rebuild(database: &Database, binary: &Path, data: &Path) -> anyhow::Result<()> {
    let url = format!("{}?{}", database.url, database.choose("schema=rebuilt", "prefix=rebuilt_"));
    for (command, flag) in [("replay", "--into"), ("audit", "--ledger")] {
        let output = Command::new(binary).arg(command).arg("--data").arg(data).args([flag, &url]).output()?;
        let text =
            String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "dibs {command} fails: {text}");
        println!("{}: {command}: {}", database.kind, text.lines().last().unwrap_or_default());
    }
    Ok(())
}

impl Database {
    /// Runs `interop/database start` or `stop`. Returns its output.
    fn control(&self, action: &str) -> anyhow::Result<String> {
        let start = [action, self.kind];
        let arguments = if action == "start" { &start[..] } else { &start[..1] };
        interop::run("database", arguments, &self.folder, &[])
    }

    fn is_postgres(&self) -> bool {
        self.kind == "postgres"
    }

    /// Runs SQL statements as the administrator.
    fn admin(&self, sql: &str) -> anyhow::Result<()> {
        let port = fs::read_to_string(self.folder.join("port"))?;
        let port = port.trim();
        let mut command = if self.is_postgres() {
            let mut psql = Command::new("psql");
            psql.args(["-q", "-h", "127.0.0.1", "-p", port, "-U", "postgres", "-d", "dibs", "-c", sql]);
            psql
        } else {
            let mut mariadb = Command::new("mariadb");
            mariadb.args(["--no-defaults", "-h", "127.0.0.1", "-P", port, "-u", "root", "dibs", "-e", sql]);
            mariadb
        };
        let output = command.output().with_context(|| format!("cannot run {command:?}"))?;
        ensure!(output.status.success(), "{sql}: {}", String::from_utf8_lossy(&output.stderr));
        Ok(())
    }

    fn choose(&self, postgres: &'static str, mariadb: &'static str) -> &'static str {
        if self.is_postgres() { postgres } else { mariadb }
    }
}

fn kill_connections(database: &Database) -> anyhow::Result<()> {
    for _ in 0..10 {
        database.admin(database.choose(
            "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'dibs'",
            "KILL USER dibs",
        ))?;
        thread::sleep(Duration::from_millis(100));
    }
    Ok(())
}

fn restart(database: &Database) -> anyhow::Result<()> {
    database.control("stop")?;
    thread::sleep(Duration::from_secs(1));
    database.control("start").map(drop)
}

/// Locks the tables in the order of the ledger. In another order, the database could end this transaction as
/// a deadlock.
fn lock_tables(database: &Database) -> anyhow::Result<()> {
    database.admin(database.choose(
        "BEGIN; LOCK TABLE progress, coupons; SELECT pg_sleep(6); ROLLBACK",
        "LOCK TABLES coupons WRITE, progress WRITE; SELECT SLEEP(6); UNLOCK TABLES",
    ))
}

/// Locks the rows in the opposite order. The database ends one of the two transactions, so errors are
/// expected here.
fn deadlock(database: &Database) -> anyhow::Result<()> {
    for _ in 0..6 {
        let _ = database.admin(database.choose(
            "BEGIN; UPDATE campaign_counts SET issued = issued; SELECT pg_sleep(0.1); \
             UPDATE progress SET epoch = epoch; COMMIT",
            "START TRANSACTION; UPDATE campaign_counts SET issued = issued + 0 * SLEEP(0.01); \
             SELECT * FROM campaign_counts FOR UPDATE; SELECT * FROM progress FOR UPDATE; COMMIT",
        ));
    }
    Ok(())
}

fn read_only(database: &Database) -> anyhow::Result<()> {
    let set = |on: bool| {
        if !database.is_postgres() {
            return database.admin(if on {
                "SET GLOBAL read_only = ON"
            } else {
                "SET GLOBAL read_only = OFF"
            });
        }
        database.admin(if on {
            "ALTER ROLE dibs SET default_transaction_read_only = on"
        } else {
            "ALTER ROLE dibs RESET default_transaction_read_only"
        })?;
        kill_connections(database)
    };
    set(true)?;
    thread::sleep(Duration::from_secs(3));
    set(false)
}

/// Issuing must not wait for an hour.
fn clock_back(database: &Database) -> anyhow::Result<()> {
    database.admin("UPDATE issue_schedule SET next_at_us = next_at_us + 3600000000")
}

/// The database server may exit because of the full disk.
fn fill_disk(database: &Database) -> anyhow::Result<()> {
    let ballast = database.disk.join("ballast");
    fill(&ballast)?;
    thread::sleep(Duration::from_secs(3));
    fs::remove_file(&ballast)?;
    thread::sleep(Duration::from_secs(1));
    if database.admin("SELECT 1").is_err() {
        database.control("start")?;
    }
    Ok(())
}
