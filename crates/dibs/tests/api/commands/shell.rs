//! Runs commands in a folder of their own, and remembers those that succeeded.

use std::{
    fs::{self, File},
    io::{BufRead, BufReader},
    path::PathBuf,
    process::{Child, Command, Output, Stdio},
    sync::Mutex,
};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::support::{
    contract::Api,
    server::{dibs_command, wait_until},
};

pub(super) struct Shell {
    folder: tempfile::TempDir,
    succeeded: Mutex<Vec<String>>,
    /// Address of the server whose writes must have a dry run.
    watched: Mutex<Option<String>>,
}

impl Shell {
    pub(super) fn new() -> Shell {
        Shell { folder: tempfile::tempdir().unwrap(), succeeded: Mutex::default(), watched: Mutex::default() }
    }

    /// From now on, a line that adds to this server's journal must first succeed with `--dry-run`, and add
    /// nothing.
    pub(super) fn require_dry_runs(&self, url: &str) {
        *self.watched.lock().unwrap() = Some(url.trim_start_matches("http://").to_owned());
    }

    fn output(&self, line: &str) -> Output {
        let run = |line: &str| self.command(line).output().unwrap();
        let watched = self.watched.lock().unwrap().clone();
        // The journal also records exports, and the campaign of a load test. `show` only saves time.
        let is_exempt = ["campaign codes ", "rush ", " show "].iter().any(|words| line.contains(words));
        let Some(address) = watched.filter(|address| line.contains(address) && !is_exempt) else {
            return run(line);
        };
        let api = Api::new(&address);
        let last_write =
            || api.get_as_admin("/v1/journal?limit=1").expect_status(200)["entries"][0]["request_id"].clone();
        let before = last_write();
        let dry_run = run(&format!("{line} --dry-run"));
        assert_eq!(last_write(), before, "dibs {line} --dry-run has written");
        let output = run(line);
        assert!(dry_run.status.success() || last_write() == before, "dibs {line} --dry-run: {dry_run:?}");
        assert!(
            !dry_run.status.success() || dry_run.stdout != output.stdout,
            "dibs {line} --dry-run looks real"
        );
        output
    }

    /// The lines that ended with exit code 0.
    pub(super) fn succeeded(&self) -> Vec<String> {
        self.succeeded.lock().unwrap().clone()
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(super) fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).unwrap();
    }

    /// A line is what follows `dibs`. Its arguments have no spaces, and it can end with `< FILE`.
    fn command(&self, line: &str) -> Command {
        let (args, input) = line.split_once(" < ").map_or((line, None), |(args, file)| (args, Some(file)));
        let mut command = dibs_command(&args.split(' ').collect::<Vec<_>>());
        command.current_dir(self.folder.path());
        if let Some(file) = input {
            command.stdin(File::open(self.path(file)).unwrap());
        }
        command
    }

    /// Runs a line that must succeed. Returns its standard output.
    #[track_caller]
    pub(super) fn run(&self, line: &str) -> String {
        let output = self.output(line);
        assert!(output.status.success(), "dibs {line}: {output:?}");
        let is_json =
            [&b"{\""[..], b"{\n", b"[{", b"[\"", b"[]"].iter().any(|start| output.stdout.starts_with(start));
        // `receipt verify` writes JSON to a pipe.
        let is_asked = line.contains("--json") || line.starts_with("receipt verify");
        assert!(!is_json || is_asked, "dibs {line} prints JSON: {output:?}");
        let says_dry_run = String::from_utf8_lossy(&output.stderr).contains("This is a dry run");
        assert_eq!(says_dry_run, line.contains("--dry-run"), "dibs {line}: {output:?}");
        self.succeeded.lock().unwrap().push(line.to_owned());
        String::from_utf8(output.stdout).unwrap()
    }

    /// Runs a line that must succeed and print this text.
    #[track_caller]
    pub(super) fn expect(&self, line: &str, text: &str) {
        let printed = self.run(line);
        assert!(printed.contains(text), "dibs {line} printed no {text:?}: {printed}");
    }

    /// Repeats a line until it succeeds. Returns its standard output.
    #[track_caller]
    pub(super) fn retry(&self, line: &str) -> String {
        let output =
            wait_until(line, || self.command(line).output().ok().filter(|output| output.status.success()));
        self.succeeded.lock().unwrap().push(line.to_owned());
        String::from_utf8(output.stdout).unwrap()
    }

    #[track_caller]
    pub(super) fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.run(&format!("{line} --json"))).unwrap()
    }

    /// Starts a command that runs until it is stopped.
    pub(super) fn start(&self, line: &str) -> Running<'_> {
        let log = tempfile::NamedTempFile::new().unwrap();
        let process =
            self.command(line).stdout(Stdio::piped()).stderr(log.reopen().unwrap()).spawn().unwrap();
        Running { shell: self, line: line.to_owned(), process, log }
    }
}

pub(super) struct Running<'a> {
    shell: &'a Shell,
    line: String,
    process: Child,
    /// Its standard error, which a failing test prints.
    log: tempfile::NamedTempFile,
}

impl Running<'_> {
    /// The address at the end of the first line. Can be called once.
    pub(super) fn address(&mut self) -> String {
        let mut line = String::new();
        BufReader::new(self.process.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
        let address = line.trim().rsplit(' ').next().unwrap();
        assert!(address.contains("127.0.0.1:"), "dibs {} printed {line:?}", self.line);
        address.to_owned()
    }

    /// What it has written to standard error so far.
    pub(super) fn log(&self) -> String {
        fs::read_to_string(self.log.path()).unwrap_or_default()
    }

    /// Waits until the command ends because of its settings. Returns its standard error.
    pub(super) fn wait_for_rejection(&mut self) -> String {
        let status = wait_until("the command exits", || self.process.try_wait().unwrap());
        assert_eq!(status.code(), Some(2), "dibs {}", self.line);
        self.log()
    }

    /// Sends SIGTERM. The command must end with success.
    pub(super) fn stop(mut self) {
        kill_process(Pid::from_child(&self.process), Signal::TERM).unwrap();
        let status = wait_until("the command exits", || self.process.try_wait().unwrap());
        assert!(status.success(), "dibs {}: {status}", self.line);
        self.shell.succeeded.lock().unwrap().push(self.line.clone());
    }
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
        if std::thread::panicking() {
            eprintln!("dibs {}:\n{}", self.line, self.log());
        }
    }
}
