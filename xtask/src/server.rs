//! Runs `dibs` as a child process, which is killed when xtask exits.

use std::{
    fs::File,
    io::{BufRead, BufReader},
    net::SocketAddr,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, bail, ensure};
use rustix::process::{Pid, Signal, kill_process};

use crate::http::Connection;

/// Folder with a certificate for localhost, its key and its CA.
pub(crate) const CERTIFICATES: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../crates/engine/cluster/testdata");
/// Time limit for the start of a server.
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// A running server. Dropping it kills the process.
pub(crate) struct Server {
    child: Child,
    /// Its output. `None` once it was told to exit.
    log: Option<PathBuf>,
    pub(crate) address: SocketAddr,
    /// The address of `--public-listen`.
    pub(crate) public: Option<SocketAddr>,
}

/// Returns the binary to test. Builds it if `given` is `None`.
pub(crate) fn binary(given: Option<&Path>) -> anyhow::Result<PathBuf> {
    match given {
        None => build("dibs", "dibs", &["--profile", "test", "--bin", "dibs"]),
        Some(path) => {
            ensure!(path.is_file(), "there is no binary {}", path.display());
            path.canonicalize().context("cannot find the binary")
        }
    }
}

/// Returns the binary to measure. Builds it in the release profile if `given` is `None`.
pub(crate) fn release_binary(given: Option<&Path>) -> anyhow::Result<PathBuf> {
    match given {
        None => build("dibs", "dibs", &["--release", "--bin", "dibs"]),
        given => binary(given),
    }
}

/// Builds one executable of a package, and returns its path.
pub(crate) fn build(package: &str, name: &str, flags: &[&str]) -> anyhow::Result<PathBuf> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let built = Command::new(cargo)
        .args(["build", "--package", package, "--message-format=json-render-diagnostics"])
        .args(flags)
        .stderr(Stdio::inherit())
        .output()
        .context("cannot run cargo")?;
    ensure!(built.status.success(), "{name} does not build");
    let mut artifacts = built.stdout.split(|b| *b == b'\n').filter_map(|line| {
        let message: serde_json::Value = serde_json::from_slice(line).ok()?;
        (message["target"]["name"] == name).then(|| message["executable"].as_str().map(PathBuf::from))?
    });
    artifacts.next_back().with_context(|| format!("cargo did not report the path of {name}"))
}

/// Parses the address at the end of a line, with or without a scheme.
fn parse_address(line: &str) -> anyhow::Result<SocketAddr> {
    line.rsplit("://").next().unwrap_or_default().parse().context("the server prints an invalid address")
}

impl Server {
    /// Starts `dibs serve` on a data directory and waits until it is ready. Appends its output to `log`.
    pub(crate) fn start(binary: &Path, data: &Path, log: &Path) -> anyhow::Result<Server> {
        Server::start_with(binary, data, log, &[])
    }

    /// Like [`Server::start`], with further flags.
    pub(crate) fn start_with(
        binary: &Path,
        data: &Path,
        log: &Path,
        flags: &[&str],
    ) -> anyhow::Result<Server> {
        Server::start_at(binary, data, log, "127.0.0.1:0", flags)
    }

    /// Like [`Server::start_with`], at an address.
    pub(crate) fn start_at(
        binary: &Path,
        data: &Path,
        log: &Path,
        address: &str,
        flags: &[&str],
    ) -> anyhow::Result<Server> {
        let mut command = Command::new(binary);
        command.args(["serve", "--listen", address, "--data"]).arg(data).args(flags);
        let server = Server::spawn(command, log)?;
        server.await_ready()?;
        Ok(server)
    }

    /// Waits until the server accepts claims.
    pub(crate) fn await_ready(&self) -> anyhow::Result<()> {
        let deadline = Instant::now() + START_TIMEOUT;
        while self.connect()?.call("GET", "/readyz", "", None)?.status != 200 {
            ensure!(Instant::now() < deadline, "the server is not ready within {START_TIMEOUT:?}");
            thread::sleep(Duration::from_millis(2));
        }
        Ok(())
    }

    /// Starts any server that prints its address in the first line of output.
    pub(crate) fn spawn(mut command: Command, log: &Path) -> anyhow::Result<Server> {
        let stderr = File::options().create(true).append(true).open(log)?;
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(stderr);
        let mut child = command.spawn().with_context(|| format!("cannot run {command:?}"))?;
        let mut line = String::new();
        let mut stdout = BufReader::new(child.stdout.take().expect("it is piped"));
        // Created before the output is read, so that an error kills the process.
        let mut server = Server { child, log: None, address: ([127, 0, 0, 1], 0).into(), public: None };
        stdout.read_line(&mut line)?;
        let Some((_, address)) = line.trim().split_once(" is listening on ") else {
            let output = std::fs::read_to_string(log).unwrap_or_default();
            bail!("the server does not start: {}", output.lines().last().unwrap_or("it prints nothing"));
        };
        server.address = parse_address(address)?;
        if command.get_args().any(|flag| flag == "--public-listen") {
            let line = stdout.lines().map_while(Result::ok).find(|line| line.contains("customers"));
            server.public = Some(parse_address(&line.context("the server prints no public address")?)?);
        }
        server.log = Some(log.to_owned());
        Ok(server)
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    pub(crate) fn connect(&self) -> anyhow::Result<Connection> {
        Connection::open(self.address).context("cannot connect to the server")
    }

    /// Sends SIGKILL and waits for the process to exit.
    pub(crate) fn kill(mut self) -> anyhow::Result<()> {
        self.log = None;
        self.child.kill()?;
        self.child.wait()?;
        Ok(())
    }

    /// Sends SIGTERM and waits for the process to exit.
    ///
    /// # Errors
    /// If the exit status is not 0.
    pub(crate) fn stop(mut self) -> anyhow::Result<()> {
        let log = self.log.take();
        self.signal(Signal::TERM)?;
        let status = self.child.wait()?;
        if status.success() {
            return Ok(());
        }
        let output = log.and_then(|log| std::fs::read_to_string(log).ok()).unwrap_or_default();
        let lines: Vec<&str> = output.lines().collect();
        bail!("the server exited with {status}: {}", lines[lines.len().saturating_sub(30)..].join("\n"))
    }

    pub(crate) fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        kill_process(Pid::from_child(&self.child), signal).context("cannot signal the server")
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if let (Some(log), Ok(Some(status))) = (&self.log, self.child.try_wait()) {
            let output = std::fs::read_to_string(log).unwrap_or_default();
            let errors: Vec<&str> = output.lines().filter(|line| line.contains(" ERROR ")).collect();
            eprintln!("a server exited by itself with {status}: {errors:#?}");
        }
        // Fails if the process has already exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
