//! Runs a Kafka broker and the commands of the Kafka tools.

use std::{
    io::{BufRead, BufReader, Write},
    path::Path,
    process::{Child, Command, Output, Stdio},
    sync::atomic::{AtomicU32, Ordering},
    time::{Duration, Instant},
};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

/// Maximum time for any step, even on a busy machine. After that, the test fails.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Creates a `dibs` command with an empty environment, so that no `DIBS_…` variable changes the test.
pub(crate) fn dibs_command(args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_dibs"));
    command.args(args).env_clear().stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// Runs a command with this standard input, and waits until it exits.
pub(crate) fn run_with_input(args: &[&str], input: &[u8]) -> Output {
    let mut child = dibs_command(args).stdin(Stdio::piped()).spawn().expect("the binary runs");
    // Ignores errors, because the command may exit before it has read everything.
    let _ = child.stdin.take().expect("piped").write_all(input);
    child.wait_with_output().expect("the command exits")
}

/// Checks the exit code of a finished command. Returns its stdout and stderr.
#[track_caller]
pub(crate) fn expect_exit(output: &Output, code: i32) -> (String, String) {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let (stdout, stderr) = (text(&output.stdout), text(&output.stderr));
    assert_eq!(output.status.code(), Some(code), "{stderr}{stdout}");
    assert!(!stderr.contains("panicked"), "{stderr}");
    (stdout, stderr)
}

/// Calls `probe` repeatedly until it returns a value. Fails after [`TIMEOUT`].
#[track_caller]
pub(crate) fn wait_until<T>(what: &str, mut probe: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if let Some(found) = probe() {
            return found;
        }
        assert!(Instant::now() < deadline, "timeout after {TIMEOUT:?}: {what}");
        std::thread::sleep(Duration::from_millis(5));
    }
}

pub(crate) struct Kafka {
    /// `None` for the broker of `DIBS_TEST_BOOTSTRAP`.
    pub(crate) process: Option<Child>,
    pub(crate) bootstrap: String,
    _folder: Option<tempfile::TempDir>,
}

impl Kafka {
    /// Starts a broker, or uses the one of `DIBS_TEST_BOOTSTRAP`.
    pub(crate) fn start() -> Kafka {
        match std::env::var("DIBS_TEST_BOOTSTRAP") {
            Ok(bootstrap) => Kafka { process: None, bootstrap, _folder: None },
            Err(_) => Kafka::start_with(&[]),
        }
    }

    /// Starts a `dibs broker` with these settings. Ignores `DIBS_TEST_BOOTSTRAP`.
    pub(crate) fn start_with(settings: &[&str]) -> Kafka {
        let folder = tempfile::tempdir().unwrap();
        let mut kafka = Kafka::start_in(folder.path(), settings);
        kafka._folder = Some(folder);
        kafka
    }

    /// Starts a `dibs broker` with an existing data directory. Ignores `DIBS_TEST_BOOTSTRAP`.
    pub(crate) fn start_in(folder: &Path, settings: &[&str]) -> Kafka {
        let mut args = vec!["broker", "--listen", "127.0.0.1:0", "--data", folder.to_str().unwrap()];
        settings.iter().for_each(|setting| args.extend(["--set", setting]));
        let mut process = dibs_command(&args).stderr(Stdio::null()).spawn().expect("the binary runs");
        let mut line = String::new();
        BufReader::new(process.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
        let bootstrap = line.trim().rsplit(' ').next().unwrap().to_owned();
        assert!(bootstrap.starts_with("127.0.0.1:"), "the broker printed {line:?}");
        Kafka { process: Some(process), bootstrap, _folder: None }
    }

    pub(crate) fn command(&self, args: &[&str]) -> Command {
        let mut all = args.to_vec();
        all.extend(["--bootstrap-server", &self.bootstrap]);
        dibs_command(&all)
    }

    /// Runs a command that must exit with this code. Returns its stdout and stderr.
    #[track_caller]
    pub(crate) fn run(&self, args: &[&str], code: i32) -> (String, String) {
        expect_exit(&self.command(args).output().unwrap(), code)
    }

    /// Runs a command that must succeed. Returns its stdout.
    #[track_caller]
    pub(crate) fn run_ok(&self, args: &[&str]) -> String {
        self.run(args, 0).0
    }

    /// Runs a command with `--json` that must succeed. Returns the JSON.
    #[track_caller]
    pub(crate) fn run_json(&self, args: &[&str]) -> Value {
        let mut all = args.to_vec();
        all.push("--json");
        let printed = self.run_ok(&all);
        serde_json::from_str(&printed).unwrap_or_else(|e| panic!("{e}: {printed}"))
    }

    /// Runs a command with `--json` that must succeed and prints one JSON value per line.
    #[track_caller]
    pub(crate) fn run_json_lines(&self, args: &[&str]) -> Vec<Value> {
        let mut all = args.to_vec();
        all.push("--json");
        self.run_ok(&all).lines().map(|l| serde_json::from_str(l).unwrap()).collect()
    }

    /// Creates a topic with a unique name.
    #[track_caller]
    pub(crate) fn create_topic(&self, partitions: u32) -> String {
        let topic = unique_name("t");
        let partitions = partitions.to_string();
        self.run_ok(&["topic", "create", "--topic", &topic, "--partitions", &partitions]);
        // In a cluster, it takes a moment until all brokers know the topic.
        wait_until("the topic is visible", || {
            self.command(&["topic", "describe", "--topic", &topic])
                .output()
                .unwrap()
                .status
                .success()
                .then_some(())
        });
        topic
    }

    /// Sends lines with `dibs produce`.
    #[track_caller]
    pub(crate) fn produce(&self, topic: &str, args: &[&str], lines: &str) {
        let mut all = vec!["produce", "--topic", topic, "--bootstrap-server", &self.bootstrap];
        all.extend(args);
        let (stdout, stderr) = expect_exit(&run_with_input(&all, lines.as_bytes()), 0);
        assert_eq!((stdout.as_str(), stderr.as_str()), ("", ""));
    }
}

impl Drop for Kafka {
    fn drop(&mut self) {
        if let Some(process) = &mut self.process {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

/// Returns a name that is unique among all tests, and among all runs with the same cluster.
pub(crate) fn unique_name(prefix: &str) -> String {
    static COUNT: AtomicU32 = AtomicU32::new(0);
    let count = COUNT.fetch_add(1, Ordering::Relaxed);
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap().as_millis();
    format!("{prefix}-{now}-{}-{count}", std::process::id())
}

/// A running command. Dropping it kills the process.
pub(crate) struct RunningCommand(Option<Child>);

impl RunningCommand {
    pub(crate) fn start(mut command: Command) -> RunningCommand {
        RunningCommand::new(command.spawn().expect("the binary runs"))
    }

    pub(crate) fn new(child: Child) -> RunningCommand {
        RunningCommand(Some(child))
    }

    /// Sends SIGINT, like Ctrl-C, and waits until the command exits.
    pub(crate) fn interrupt(mut self) -> Output {
        let child = self.0.take().unwrap();
        kill_process(Pid::from_child(&child), Signal::INT).unwrap();
        child.wait_with_output().unwrap()
    }
}

impl Drop for RunningCommand {
    fn drop(&mut self) {
        if let Some(child) = &mut self.0 {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}
