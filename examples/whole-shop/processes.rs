//! The `dibs` processes of the example, and their temporary folder.

use std::{
    collections::BTreeMap,
    env,
    fs::{self, File},
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::{Mutex, MutexGuard},
    thread,
    time::Duration,
};

use anyhow::{Context, ensure};

const POLL: Duration = Duration::from_millis(20);
/// Lines of each log that are printed after a failure.
const LOG_LINES: usize = 10;

pub(crate) struct Processes {
    program: PathBuf,
    folder: PathBuf,
    /// By name. `None` after the clean-up, so that nothing starts later.
    children: Mutex<Option<BTreeMap<String, Child>>>,
}

impl Processes {
    /// Uses the program that the variable `DIBS` names, or else builds it.
    pub(crate) fn new() -> anyhow::Result<Processes> {
        let program = match env::var_os("DIBS") {
            Some(program) => fs::canonicalize(program).context("DIBS names no file")?,
            None => build()?,
        };
        let folder = tempfile::Builder::new().prefix("dibs-whole-shop-").tempdir()?.keep();
        Ok(Processes { program, folder, children: Mutex::new(Some(BTreeMap::new())) })
    }

    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    fn children(&self) -> MutexGuard<'_, Option<BTreeMap<String, Child>>> {
        self.children.lock().expect("no holder panics")
    }

    /// Starts a command. Its first argument is its name, and that of its files.
    pub(crate) fn start(&self, arguments: &[&str]) -> anyhow::Result<()> {
        let name = arguments[0];
        let mut children = self.children();
        let children = children.as_mut().context("the example has stopped")?;

        let mut command = Command::new(&self.program);
        command.args(arguments).current_dir(&self.folder).stdin(Stdio::null());
        command.stdout(File::create(self.folder.join(format!("{name}.out")))?);
        command.stderr(File::create(self.folder.join(format!("{name}.log")))?);
        // Your own settings must not lead it to a real server or database.
        for (variable, _) in
            env::vars_os().filter(|(variable, _)| variable.as_encoded_bytes().starts_with(b"DIBS_"))
        {
            command.env_remove(variable);
        }

        // In a group of its own, so that Ctrl-C reaches only this program, which then cleans up.
        children.insert(name.to_owned(), command.process_group(0).spawn()?);
        Ok(())
    }

    /// Runs a command to its end. Returns its exit code and its output.
    pub(crate) fn run(&self, arguments: &[&str]) -> anyhow::Result<(i32, String)> {
        let name = arguments[0];
        self.start(arguments)?;
        loop {
            if let Some(code) = self.exit_code(name)? {
                return Ok((code, fs::read_to_string(self.folder.join(format!("{name}.out")))?));
            }
            thread::sleep(POLL);
        }
    }

    /// `None` while the command runs.
    pub(crate) fn exit_code(&self, name: &str) -> anyhow::Result<Option<i32>> {
        let mut children = self.children();
        let child = children.as_mut().and_then(|children| children.get_mut(name));
        Ok(child.context("the example has stopped")?.try_wait()?.map(|status| status.code().unwrap_or(-1)))
    }

    /// Ends a command with SIGKILL, so that it saves nothing.
    pub(crate) fn kill(&self, name: &str) {
        self.children().as_mut().and_then(|children| children.remove(name)).into_iter().for_each(end);
    }

    /// The last lines of each log.
    pub(crate) fn read_logs(&self) -> String {
        let mut lines = String::new();
        for name in self.children().iter().flat_map(BTreeMap::keys) {
            let log = fs::read_to_string(self.folder.join(format!("{name}.log"))).unwrap_or_default();
            for line in log.lines().skip(log.lines().count().saturating_sub(LOG_LINES)) {
                lines += &format!("dibs {name}: {line}\n");
            }
        }
        lines
    }

    pub(crate) fn clean_up(&self) {
        self.children().take().into_iter().flat_map(BTreeMap::into_values).for_each(end);
        if let Err(error) = fs::remove_dir_all(&self.folder) {
            eprintln!("whole-shop: cannot delete {}: {error}", self.folder.display());
        }
    }
}

fn end(mut child: Child) {
    // Both fail only if it has ended already.
    let _ = child.kill();
    let _ = child.wait();
}

/// Builds `dibs` with the profile of this example, and so from the same libraries.
fn build() -> anyhow::Result<PathBuf> {
    let example = env::current_exe()?;
    let profile = example.ancestors().nth(2).context("the example is not in cargo's target folder")?;

    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["build", "--bin", "dibs"]).current_dir(env!("CARGO_MANIFEST_DIR"));
    cargo.args(profile.ends_with("release").then_some("--release"));
    // `cargo run` sets these, and a build script that watches one would run again.
    for (variable, _) in env::vars_os() {
        let name = variable.to_string_lossy();
        if name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_") {
            cargo.env_remove(&variable);
        }
    }

    ensure!(cargo.status()?.success(), "cannot build dibs");
    Ok(profile.join("dibs"))
}
