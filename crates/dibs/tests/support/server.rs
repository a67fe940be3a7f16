//! Runs the real binary, as a command or as a server.

use std::{
    io::{BufRead, BufReader},
    path::{Path, PathBuf},
    process::{Child, ChildStdout, Command, ExitStatus, Output, Stdio},
    time::{Duration, Instant},
};

use rustix::process::{Pid, Resource, Rlimit, Signal, getrlimit, kill_process, setrlimit};

use super::http::{Connection, TIMEOUT};

pub(crate) const ADMIN_KEY: &str = "0123456789abcdef";

/// For a test whose rounds need no limit of their own.
pub(crate) const ACCEPT_SHARED_STOCK: &str = "--accept=stock_in_first_round";

/// Creates a `dibs` command with an empty environment, so that no `DIBS_…` variable changes the test.
pub(crate) fn dibs_command(args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_dibs"));
    command.args(args).env_clear().stdin(Stdio::null());
    command
}

/// Runs a `dibs` command and waits until it exits.
pub(crate) fn run_dibs(args: &[&str]) -> Output {
    dibs_command(args).output().expect("the binary runs")
}

/// Returns the path of a file in `tests/data`. Absolute paths stay unchanged.
pub(crate) fn fixture(name: &str) -> String {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data").join(name).to_str().unwrap().to_owned()
}

/// Lets this process open as many files as the system allows, and returns their number.
pub(crate) fn allow_all_files() -> u64 {
    /// The fallback for macOS, which reports no maximum and can reject more than this.
    const OPEN_MAX: u64 = 10_240;
    let limit = getrlimit(Resource::Nofile);
    let raise = |current| setrlimit(Resource::Nofile, Rlimit { current, ..limit });
    raise(limit.maximum).or_else(|_| raise(Some(OPEN_MAX))).unwrap();
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

/// Only Linux can change the limit of another process. Mark a test that calls this as ignored elsewhere.
pub(crate) fn limit_file_size(server: &Server, bytes: &str) {
    let arguments = [format!("--pid={}", server.pid().as_raw_nonzero()), format!("--fsize={bytes}:")];
    assert!(Command::new("prlimit").args(arguments).status().expect("prlimit is in util-linux").success());
}

/// The files in a folder that contain a text.
pub(crate) fn files_with(path: &Path, text: &str) -> Vec<PathBuf> {
    if path.is_dir() {
        return path.read_dir().unwrap().flat_map(|entry| files_with(&entry.unwrap().path(), text)).collect();
    }
    let bytes = std::fs::read(path).unwrap_or_default();
    String::from_utf8_lossy(&bytes).contains(text).then(|| path.into()).into_iter().collect()
}

/// Calls `probe` repeatedly until it returns a value. Fails after [`TIMEOUT`].
#[track_caller]
pub(crate) fn wait_until<T>(what: &str, mut probe: impl FnMut() -> Option<T>) -> T {
    let started = Instant::now();
    loop {
        if let Some(found) = probe() {
            return found;
        }
        assert!(started.elapsed() < TIMEOUT, "timeout after {TIMEOUT:?}: {what}");
        // A long wait polls less often, and leaves the CPU to other tests.
        std::thread::sleep(
            (started.elapsed() / 10).clamp(Duration::from_millis(5), Duration::from_millis(50)),
        );
    }
}

/// Waits until a server's ledger has processed the whole log. Its threads have a low priority, so a busy
/// machine can delay them by seconds.
#[track_caller]
pub(crate) fn wait_for_issuer(address: &str) {
    let headers = [("authorization", &*format!("Bearer {ADMIN_KEY}"))];
    wait_until("the ledger has no backlog", || {
        let ledger = Connection::open(address).request("GET", "/v1/ledger", &headers, b"").json();
        (ledger["records_behind"] == 0).then_some(())
    });
}

pub(crate) struct Server {
    process: Child,
    stdout: BufReader<ChildStdout>,
    /// Host and port.
    pub(crate) address: String,
    folder: PathBuf,
    /// The server's stderr.
    log: tempfile::NamedTempFile,
    /// Deletes a temporary data directory when the server is dropped.
    _temporary: Option<tempfile::TempDir>,
}

impl Server {
    /// Starts a server with a temporary data directory.
    pub(crate) fn start(args: &[&str]) -> Server {
        let temporary = tempfile::tempdir().unwrap();
        let mut server = Server::start_in(temporary.path(), args);
        server._temporary = Some(temporary);
        server
    }

    pub(crate) fn start_in(folder: &Path, args: &[&str]) -> Server {
        Server::start_with_env(folder, args, &[])
    }

    /// The variable `FILES` limits the open files, and `PROGRAM` names another program file.
    pub(crate) fn start_with_env(folder: &Path, args: &[&str], env: &[(&str, &str)]) -> Server {
        let mut all_args = vec!["serve", "--listen", "127.0.0.1:0", "--data", folder.to_str().unwrap()];
        all_args.extend(args);
        let log = tempfile::NamedTempFile::new().unwrap();
        // Without this trap, writing to a file at its size limit would kill the server. With it, the write
        // fails like on a full disk.
        let mut command = Command::new("sh");
        let script = r#"trap "" XFSZ; [ -z "$FILES" ] || ulimit -n "$FILES"; exec "${PROGRAM:-$0}" "$@""#;
        command.args(["-c", script, env!("CARGO_BIN_EXE_dibs")]).args(all_args);
        command.env_clear().envs(env.iter().copied());
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(log.reopen().unwrap());
        let mut process = command.spawn().expect("the binary runs");
        let mut stdout = BufReader::new(process.stdout.take().unwrap());
        let mut line = String::new();
        stdout.read_line(&mut line).unwrap();
        let address = line.trim().rsplit("://").next().unwrap().to_owned();
        let stderr = std::fs::read_to_string(log.path()).unwrap();
        assert!(address.starts_with("127.0.0.1:"), "the server printed {line:?}: {stderr}");
        Server { process, stdout, address, folder: folder.to_owned(), log, _temporary: None }
    }

    /// Returns host and port of the Kafka listener. Can be called once.
    pub(crate) fn kafka_address(&mut self) -> String {
        let mut line = String::new();
        self.stdout.read_line(&mut line).unwrap();
        line.trim().rsplit("kafka://").next().unwrap().to_owned()
    }

    /// Returns host and port of `--public-listen`. Can be called once, after [`Server::kafka_address`] if
    /// there is one.
    pub(crate) fn public_address(&mut self) -> String {
        let mut line = String::new();
        self.stdout.read_line(&mut line).unwrap();
        line.trim().rsplit("://").next().unwrap().to_owned()
    }

    /// Returns the server's stderr so far.
    pub(crate) fn log(&self) -> String {
        std::fs::read_to_string(self.log.path()).unwrap()
    }

    /// Waits until the server's stderr contains a text.
    #[track_caller]
    pub(crate) fn wait_for_log(&self, text: &str) {
        wait_until(text, || self.log().contains(text).then_some(()));
    }

    /// Waits until the server accepts claims, such as after the pause for an erasure.
    #[track_caller]
    pub(crate) fn wait_until_ready(&self) {
        wait_until("the server is ready", || {
            let mut connection = Connection::open(&self.address);
            connection.try_send("GET /readyz HTTP/1.1\r\nhost: localhost\r\n\r\n");
            (connection.read_response()?.status == 200).then_some(())
        });
    }

    /// Waits until the ledger has processed the whole log. A stop, and a resume after a restore, wait for
    /// less time.
    #[track_caller]
    pub(crate) fn wait_for_ledger(&self) {
        self.wait_until_ready();
        wait_for_issuer(&self.address);
    }

    /// Opens the SQLite ledger in the data directory, once it has processed the whole log.
    #[track_caller]
    pub(crate) fn ledger(&self) -> rusqlite::Connection {
        self.wait_for_ledger();
        let ledger = rusqlite::Connection::open(self.folder.join("ledger.db")).unwrap();
        ledger.busy_timeout(TIMEOUT).unwrap();
        ledger
    }

    pub(crate) fn send_sighup(&self) {
        kill_process(self.pid(), Signal::HUP).unwrap();
    }

    pub(crate) fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    pub(crate) fn pid(&self) -> Pid {
        Pid::from_child(&self.process)
    }

    pub(crate) fn send_sigterm(&self) {
        kill_process(self.pid(), Signal::TERM).unwrap();
    }

    pub(crate) fn wait(&mut self) -> ExitStatus {
        let process = &mut self.process;
        wait_until("the server exits", || process.try_wait().unwrap())
    }

    /// Sends SIGTERM and waits until the server exits.
    pub(crate) fn stop(&mut self) -> ExitStatus {
        self.send_sigterm();
        self.wait()
    }

    /// Ends the server as a crash does.
    pub(crate) fn kill(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }

    /// Returns the resident memory in bytes.
    pub(crate) fn memory(&self) -> u64 {
        let pid = self.process.id();
        if !cfg!(target_os = "linux") {
            return self.inspect("ps", &["-o", "rss="]).trim().parse::<u64>().unwrap() * 1024;
        }
        let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
        let line = status.lines().find(|l| l.starts_with("VmRSS:")).unwrap();
        line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() * 1024
    }

    /// Returns the number of open files and connections.
    pub(crate) fn open_files(&self) -> usize {
        if !cfg!(target_os = "linux") {
            let fields = self.inspect("lsof", &["-nP", "-Ff"]);
            return fields.lines().filter_map(|line| line.strip_prefix('f')?.parse::<u32>().ok()).count();
        }
        std::fs::read_dir(format!("/proc/{}/fd", self.process.id())).unwrap().count()
    }

    /// Returns what a tool prints about this process. For systems without `/proc`.
    fn inspect(&self, tool: &str, args: &[&str]) -> String {
        let output = Command::new(tool).args(args).args(["-p", &self.process.id().to_string()]).output();
        String::from_utf8(output.expect(tool).stdout).unwrap()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
    }
}
