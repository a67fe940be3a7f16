//! Other servers, which the scripts in `interop/` start and stop.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context, ensure};
use rustix::process::{Pid, Signal, kill_process};

/// Returns the folder `interop` of this repository.
pub(crate) fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).with_file_name("interop")
}

/// Runs a script, such as `interop/database start postgres FOLDER SETTINGS`. Returns its output.
pub(crate) fn run(script: &str, action: &[&str], folder: &Path, settings: &[&str]) -> anyhow::Result<String> {
    let output = Command::new(self::folder().join(script))
        .args(action)
        .arg(folder)
        .args(settings)
        .stderr(Stdio::inherit())
        .output()?;
    ensure!(output.status.success(), "interop/{script} {} failed", action.join(" "));
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

/// Sends a signal to the server in a folder.
pub(crate) fn signal(folder: &Path, signal: Signal) -> anyhow::Result<()> {
    kill_process(Pid::from_raw(read_pid(folder)?.try_into()?).context("an invalid pid")?, signal)?;
    Ok(())
}

fn read_pid(folder: &Path) -> anyhow::Result<u32> {
    Ok(fs::read_to_string(folder.join("pid"))?.trim().parse()?)
}

/// A database, Redis or Kafka server. Dropping it stops the server.
pub(crate) struct Service {
    script: &'static str,
    start: &'static [&'static str],
    folder: PathBuf,
    pub(crate) url: String,
}

impl Service {
    pub(crate) fn postgres(folder: PathBuf) -> anyhow::Result<Service> {
        Service::launch("database", &["start", "postgres"], folder)
    }

    pub(crate) fn mariadb(folder: PathBuf) -> anyhow::Result<Service> {
        Service::launch("database", &["start", "mariadb"], folder)
    }

    /// Its settings last until it is stopped.
    pub(crate) fn mariadb_with(folder: PathBuf, settings: &[&str]) -> anyhow::Result<Service> {
        let start = &["start", "mariadb"];
        let url = run("database", start, &folder, settings)?;
        Ok(Service { script: "database", start, folder, url })
    }

    pub(crate) fn mysql(folder: PathBuf) -> anyhow::Result<Service> {
        Service::launch("database", &["start", "mysql"], folder)
    }

    pub(crate) fn kafka(folder: PathBuf) -> anyhow::Result<Service> {
        Service::launch("apache-kafka", &["start"], folder)
    }

    /// It tells its clients to connect to this address. Its URL stays its own.
    pub(crate) fn kafka_behind(folder: PathBuf, proxy: &str) -> anyhow::Result<Service> {
        let start = &["start"];
        let url =
            run("apache-kafka", start, &folder, &[&format!("advertised.listeners=PLAINTEXT://{proxy}")])?;
        Ok(Service { script: "apache-kafka", start, folder, url })
    }

    pub(crate) fn redis(folder: PathBuf) -> anyhow::Result<Service> {
        Service::launch("redis", &["start"], folder)
    }

    fn launch(
        script: &'static str,
        start: &'static [&'static str],
        folder: PathBuf,
    ) -> anyhow::Result<Service> {
        let mut service = Service { script, start, folder, url: String::new() };
        service.url = service.start()?;
        Ok(service)
    }

    /// Starts the server again, with the same data and address.
    pub(crate) fn start(&self) -> anyhow::Result<String> {
        run(self.script, self.start, &self.folder, &[])
    }

    pub(crate) fn pid(&self) -> anyhow::Result<u32> {
        read_pid(&self.folder)
    }

    pub(crate) fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        self::signal(&self.folder, signal)
    }

    pub(crate) fn stop(&self) -> anyhow::Result<()> {
        run(self.script, &["stop"], &self.folder, &[]).map(drop)
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        if self.folder.join("pid").exists()
            && let Err(error) = self.stop()
        {
            eprintln!("the server in {} was not stopped: {error}", self.folder.display());
        }
    }
}
