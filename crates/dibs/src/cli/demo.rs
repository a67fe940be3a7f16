//! `dibs demo`: starts a server, sends the claims of many users, and checks the result.

mod cluster;

use std::{
    fs::DirBuilder,
    io::{BufRead, BufReader, IsTerminal},
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::Duration,
};

use anyhow::{Context, bail};
use dibs_api::findings::FindingKind;
use dibs_rush::{DemoArgs, Row, ServerHandle, progress_for};
use serde_json::json;

use self::cluster::{DemoTables, Killer};
use super::{
    api_client::ApiClient,
    audit,
    outcome::{InvalidConfig, Outcome},
    process::StopSignals,
};

/// Time until the campaign opens.
const OPENS_IN: Duration = Duration::from_secs(2);
/// Time until the campaign opens in a terminal, where the user needs time to open the console.
const OPENS_IN_FOR_PEOPLE: Duration = Duration::from_secs(10);
const TEST_CLOCK: &str = "--test-clock";

/// `dibs demo`
#[derive(clap::Args)]
pub(crate) struct DemoCommand {
    #[command(flatten)]
    rush: DemoArgs,

    /// Show a failover between two nodes with their log in this database. Use postgres://USER@HOST/DATABASE
    /// or mysql://USER@HOST/DATABASE. The demo kills one node under load. It creates its own tables, and
    /// deletes them
    #[arg(long, value_name = "URL", conflicts_with_all = ["draw", "keep"])]
    log: Option<String>,

    /// Print only the report, as JSON
    #[arg(long)]
    json: bool,

    /// Arguments for `dibs serve`, such as -- --partitions 4
    #[arg(last = true, value_name = "ARGUMENT")]
    serve: Vec<String>,
}

impl DemoCommand {
    /// Whether the demo is interactive. Then the server runs until Ctrl-C.
    fn has_audience(&self) -> bool {
        !self.json && std::io::stdout().is_terminal()
    }
}

/// A `dibs serve` process. Dropping it kills the process.
struct ServerProcess {
    process: Child,
    url: String,
}

impl ServerProcess {
    /// Starts `dibs serve` as a child process on a free port, and waits until it listens. With `tables`, it
    /// is a node whose log is in a database.
    async fn start(
        data: &Path,
        arguments: &[String],
        tables: Option<&DemoTables>,
    ) -> anyhow::Result<ServerProcess> {
        let mut command = Command::new(dibs_server::own_program());
        // The `DIBS_…` variables are meant for other servers, whose database the demo must not touch.
        for (name, _) in std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"DIBS_"))
        {
            command.env_remove(name);
        }

        let process = command
            .args(["serve", "--listen", "127.0.0.1:0", "--data"])
            .arg(data)
            .args(arguments)
            .envs(tables.iter().flat_map(|tables| tables.variables()))
            // Nobody needs the notice that this server has no admin key.
            .env("RUST_LOG", "warn,dibs_server::config=error")
            // A rehearsal copies a campaign whose shop has accepted this.
            .env("DIBS_ACCEPT", FindingKind::StockInFirstRound.name())
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn()
            .context("cannot start the server")?;
        let mut server = ServerProcess { process, url: String::new() };

        // The system chooses the port, and the server prints it in its first line.
        let mut output = BufReader::new(server.process.stdout.take().expect("piped"));
        let mut line = String::new();
        let line = tokio::task::spawn_blocking(move || output.read_line(&mut line).map(|_| line)).await??;
        match line.trim().strip_prefix("dibs is listening on ") {
            Some(url) => {
                server.url = url.to_owned();
                Ok(server)
            }
            None => bail!("the server did not start ({})", server.process.wait()?),
        }
    }

    /// Stops the server with SIGTERM and waits until it has exited.
    fn stop(mut self) -> anyhow::Result<()> {
        let pid = rustix::process::Pid::from_child(&self.process);
        rustix::process::kill_process(pid, rustix::process::Signal::TERM)?;
        let status = self.process.wait()?;
        if status.success() { Ok(()) } else { bail!("the server failed while stopping ({status})") }
    }
}

impl Drop for ServerProcess {
    fn drop(&mut self) {
        // Waits, because the data directory can only be deleted when the process no longer writes to it.
        // After `stop`, both calls do nothing.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// A new data directory that only this user can read. Dropping it deletes it, unless it is kept.
struct DemoFolder {
    path: PathBuf,
    is_kept: bool,
}

impl DemoFolder {
    fn create() -> anyhow::Result<DemoFolder> {
        let path = std::env::temp_dir().join(format!("dibs-demo-{:016x}", getrandom::u64()?));
        DirBuilder::new().mode(0o700).create(&path)?;
        Ok(DemoFolder { path, is_kept: false })
    }
}

impl Drop for DemoFolder {
    fn drop(&mut self) {
        if !self.is_kept {
            let _ = std::fs::remove_dir_all(&self.path);
        }
    }
}

/// Runs the demo in a temporary folder, and cleans up afterwards. With `--keep` or on a terminal, the server
/// runs until Ctrl-C. With `is_verbose`, prints the whole report of `dibs rush`.
pub(crate) fn run(command: &DemoCommand, is_verbose: bool) -> anyhow::Result<Outcome> {
    let mut folder = DemoFolder::create().context("cannot create a data directory")?;
    let tables =
        command.log.as_deref().map(DemoTables::new).transpose().context("--log").context(InvalidConfig)?;

    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let result = runtime.block_on(async {
        let mut stop_signals = StopSignals::new()?;
        let (server, outcome) = tokio::select! {
            result = run_demo(command, &folder.path, tables.as_ref(), is_verbose) => result?,
            // Returning drops the server process and the data directory.
            () = stop_signals.recv() => bail!("interrupted; the server was stopped and its data deleted"),
        };
        if command.rush.keep || command.has_audience() {
            stop_signals.recv().await;
        }
        Ok((server, outcome))
    });

    // The server must stop before its tables are deleted.
    folder.is_kept = command.rush.keep && result.is_ok();
    let outcome = result.and_then(|(server, outcome)| server.stop().map(|()| outcome));
    if let Some(Err(error)) = tables.map(|tables| runtime.block_on(tables.delete())) {
        tracing::warn!("{error:#}");
    }

    // Does not wait for requests that are still open after an interruption.
    runtime.shutdown_background();
    outcome
}

/// Starts a server, sends it the claims, audits it and prints the report. Returns the running server.
async fn run_demo(
    command: &DemoCommand,
    folder: &Path,
    tables: Option<&DemoTables>,
    is_verbose: bool,
) -> anyhow::Result<(ServerProcess, Outcome)> {
    let mut arguments = command.serve.clone();
    // A test clock lets the demo skip the time until the draw.
    if command.rush.scripts.draw && !arguments.iter().any(|argument| argument == TEST_CLOCK) {
        arguments.push(TEST_CLOCK.to_owned());
    }

    // With a log in a database there are two nodes, and one is killed during the rush. That is the older one,
    // because it writes the coupons.
    let mut victim = None;
    let mut data = folder.to_owned();
    if tables.is_some() {
        victim = Some(ServerProcess::start(&folder.join("1"), &arguments, tables).await?);
        data = folder.join("2");
    }
    let server = ServerProcess::start(&data, &arguments, tables).await?;
    if !command.json {
        announce(&command.rush, &server, victim.is_some());
    }

    let other_url = victim.as_ref().map(|victim| victim.url.clone());
    let handle =
        ServerHandle { url: server.url.clone(), other_url, admin_key: None, pid: server.process.id() };
    let opens_in = if command.has_audience() { OPENS_IN_FOR_PEOPLE } else { OPENS_IN };
    let progress = progress_for(command.json);
    let killer = Killer::new(&*progress, victim);
    let report = dibs_rush::demo(&command.rush, opens_in, &handle, &killer).await?;
    let killed_after = tables.is_some().then(|| killer.killed_after());

    let api = ApiClient {
        url: server.url.clone(),
        admin_key: None,
        json: false,
        dry_run: false,
        _config: Default::default(),
    };
    let audit_report = tokio::task::spawn_blocking(move || api.audit()).await??.typed;
    let exact = report.exact && audit_report.exact;

    if command.json {
        let mut result = json!({ "report": report, "audit": audit_report, "exact": exact });
        if let Some(claims) = killed_after {
            result["node_killed_after_claims"] = claims.into();
        }
        print!("{result}\n{}", next_steps(command, folder));
    } else {
        let audit = Row::judged("audit", audit::summary(&audit_report), audit_report.exact);
        let rows = Vec::from_iter(killed_after.map(kill_row).into_iter().chain([audit]));
        let format = if is_verbose { dibs_rush::table } else { dibs_rush::summary };
        print!("{}{}", next_steps(command, folder), format(&report, &rows, dibs_rush::has_colour()));
    }
    Ok((server, if exact { Outcome::Success } else { Outcome::Failure }))
}

/// `claims` were sent before the kill.
fn kill_row(claims: Option<u64>) -> Row {
    let when = claims.map(|claims| format!("after {} claims", dibs_rush::count(claims)));
    Row::new("node killed", when.unwrap_or_else(|| "no, the rush was too short".to_owned()))
}

fn announce(rush: &DemoArgs, server: &ServerProcess, has_second_node: bool) {
    let users = dibs_rush::count(rush.users);
    let stock = dibs_rush::count(rush.stock);
    eprintln!("Watch it live: {}/console/live\n", server.url);
    if rush.crowd {
        eprintln!("{users} users claim within one second for {stock} coupons.");
    } else {
        eprintln!("{users} users claim {} times for {stock} coupons, and some try too early.", rush.press);
        eprintln!("The demo drops some connections on purpose, to show that retries are safe.");
    }
    if has_second_node {
        eprintln!("Half of the users claim at a second node, which is killed during the rush.");
    }
    if let Some(scripts) = rush.scripts.scripts {
        eprintln!("{} bots claim before them.", dibs_rush::count(scripts));
    }
}

/// Empty unless the server keeps running.
fn next_steps(command: &DemoCommand, data: &Path) -> String {
    if !command.rush.keep && !command.has_audience() {
        return String::new();
    }
    let fate = if command.rush.keep { "stays" } else { "is deleted" };
    format!(
        "\nThe link above replays the opening in slow motion.\n\
         The data in {} {fate} at the end.\n\
         The server keeps running until you press Ctrl-C.\n",
        data.display()
    )
}
