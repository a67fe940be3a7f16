//! The brokers to compare, and the client programs that measure them.

use std::{
    fs::{self, File},
    io::Write,
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, bail, ensure};

use super::process;
use crate::server::Server;

/// How long the CPU time of an idle broker is measured.
pub(super) const IDLE_TIME: Duration = Duration::from_secs(5);
/// Size of a record in bytes.
pub(super) const RECORD_SIZE: usize = 100;

/// A broker to measure.
pub(super) struct Subject {
    pub(super) name: &'static str,
    /// Whether it is Apache Kafka.
    pub(super) kafka: bool,
    /// Additional arguments of `dibs topic create`.
    pub(super) topic: &'static [&'static str],
}

pub(super) const SUBJECTS: [Subject; 3] = [
    Subject { name: "dibs broker (synced)", kafka: false, topic: &[] },
    Subject { name: "Apache Kafka (not synced)", kafka: true, topic: &[] },
    Subject { name: "Apache Kafka, flush.messages=1", kafka: true, topic: &["--config", "flush.messages=1"] },
];

/// Client programs and their input.
pub(super) struct Tools {
    pub(super) dibs: PathBuf,
    /// The folder `interop` of this repository.
    pub(super) interop: PathBuf,
    pub(super) jars: String,
    /// File with lines of [`RECORD_SIZE`] bytes.
    pub(super) lines: PathBuf,
}

/// A running broker.
pub(super) struct Broker {
    pub(super) bootstrap: String,
    pub(super) pid: u32,
    /// Time from the start to the first acknowledged record.
    pub(super) started: Duration,
    /// The process of `dibs broker`. Apache Kafka is stopped by its script instead.
    pub(super) server: Option<Server>,
    pub(super) folder: PathBuf,
}

/// Resident memory of a broker, such as `12 MiB`.
pub(super) fn rss(broker: &Broker) -> anyhow::Result<String> {
    Ok(format!("{:.0} MiB", process::rss_mib(broker.pid)?))
}

impl Broker {
    /// Starts a broker and waits until it acknowledges a record.
    pub(super) fn start(subject: &Subject, tools: &Tools, folder: &Path) -> anyhow::Result<Broker> {
        fs::create_dir_all(folder)?;
        let begun = Instant::now();
        let mut broker = if subject.kafka {
            let script = tools.interop.join("apache-kafka");
            let bootstrap = output(Command::new(script).arg("start").arg(folder))?;
            let pid = fs::read_to_string(folder.join("pid"))?.trim().parse()?;
            Broker {
                bootstrap: bootstrap.trim().to_owned(),
                pid,
                started: Duration::ZERO,
                server: None,
                folder: folder.into(),
            }
        } else {
            let mut command = Command::new(&tools.dibs);
            command.arg("broker").arg("--data").arg(folder.join("data")).args(["--listen", "127.0.0.1:0"]);
            let server = Server::spawn(command, &folder.join("log"))?;
            let (bootstrap, pid) = (server.address.to_string(), server.pid());
            Broker { bootstrap, pid, started: Duration::ZERO, server: Some(server), folder: folder.into() }
        };
        while tools.produce_one_record(&broker).is_err() {
            ensure!(begun.elapsed() < Duration::from_secs(60), "{} does not start", subject.name);
        }
        broker.started = begun.elapsed();
        Ok(broker)
    }

    /// Measures the CPU usage of the idle broker, such as `0.3 %`.
    pub(super) fn idle_cpu(&self) -> anyhow::Result<String> {
        let before = process::cpu(self.pid)?;
        thread::sleep(IDLE_TIME);
        let share = (process::cpu(self.pid)? - before).as_secs_f64() / IDLE_TIME.as_secs_f64();
        Ok(format!("{:.1} %", share * 100.0))
    }

    pub(super) fn stop(self, tools: &Tools) -> anyhow::Result<()> {
        match self.server {
            Some(server) => server.stop(),
            None => {
                let script = tools.interop.join("apache-kafka");
                output(Command::new(script).arg("stop").arg(self.folder)).map(drop)
            }
        }
    }
}

impl Tools {
    /// Downloads Kafka's tools if necessary, and writes `records` input lines.
    pub(super) fn new(dibs: PathBuf, folder: &Path, records: u64) -> anyhow::Result<Tools> {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().context("the workspace")?;
        let interop = root.join("interop");
        let cache = dibs.parent().and_then(Path::parent).context("the target folder")?.join("interop");
        let jars = cache.join("kafka-tools-jars");
        if !jars.is_dir() {
            let to = format!("-DoutputDirectory={}", jars.display());
            let pom = interop.join("kafka-tools/pom.xml");
            output(
                Command::new("mvn")
                    .args(["-q", "-B", "dependency:copy-dependencies", &to])
                    .arg("-f")
                    .arg(pom),
            )?;
        }
        let lines = folder.join("lines");
        let mut file = std::io::BufWriter::new(File::create(&lines)?);
        for i in 0..records {
            writeln!(file, "{i:0RECORD_SIZE$}")?;
        }
        file.flush()?;
        Ok(Tools { jars: format!("{}/*", jars.display()), dibs, interop, lines })
    }

    /// Runs one of Kafka's Java tools and returns its output.
    pub(super) fn run_java(&self, class: &str, args: &[&str]) -> anyhow::Result<String> {
        let class = format!("org.apache.kafka.tools.{class}");
        output(Command::new("java").args(["-Xmx512m", "-cp", &self.jars, &class]).args(args))
    }

    /// Runs `dibs perf` on the topic `latency` and returns its output.
    pub(super) fn run_perf(&self, broker: &Broker, args: &[&str]) -> anyhow::Result<String> {
        let server = ["--bootstrap-server", &broker.bootstrap, "--topic", "latency"];
        output(Command::new(&self.dibs).arg("perf").args(args).args(server))
    }

    /// Creates a topic. `more` contains additional arguments.
    pub(super) fn create_topic(
        &self,
        broker: &Broker,
        name: &str,
        partitions: u32,
        more: &[&str],
    ) -> anyhow::Result<()> {
        // Apache Kafka's default policy rejects more partitions in one request.
        const STEP: u32 = 5_000;
        let (mut created, mut subcommand) = (0, [&["create"][..], more].concat());
        while created < partitions {
            created = partitions.min(created + STEP);
            let mut command = Command::new(&self.dibs);
            command.arg("topic").args(&subcommand).args([
                "--bootstrap-server",
                &broker.bootstrap,
                "--topic",
                name,
            ]);
            // Apache Kafka needs minutes for thousands of partitions.
            command.args(["--command-property", "request.timeout.ms=600000"]);
            command.args(["--partitions", &created.to_string()]);
            let begun = Instant::now();
            // Apache Kafka's brokers see a new topic with a delay.
            while let Err(e) = output(&mut command) {
                ensure!(subcommand == ["alter"] && begun.elapsed() < Duration::from_secs(60), e);
                thread::sleep(Duration::from_millis(100));
            }
            subcommand = vec!["alter"];
        }
        Ok(())
    }

    fn produce_one_record(&self, broker: &Broker) -> anyhow::Result<()> {
        let mut command = Command::new(&self.dibs);
        command.args(["produce", "--bootstrap-server", &broker.bootstrap, "--topic", "first"]);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
        child.stdin.take().context("a pipe")?.write_all(b"first\n")?;
        ensure!(child.wait()?.success(), "the record was not acknowledged");
        Ok(())
    }
}

/// Runs a command and returns its standard output.
///
/// # Errors
/// If the command fails.
pub(crate) fn output(command: &mut Command) -> anyhow::Result<String> {
    let Output { status, stdout, stderr } =
        command.stdin(Stdio::null()).output().with_context(|| format!("{command:?}"))?;
    let text = String::from_utf8_lossy_owned(stdout);
    if !status.success() {
        bail!("{command:?}: {status}\n{text}{}", String::from_utf8_lossy(&stderr));
    }
    Ok(text)
}

/// Returns the rate from the last line of a performance tool's output.
pub(super) fn records_per_second(output: &str) -> anyhow::Result<f64> {
    let last = output.lines().rfind(|l| l.contains("99.9th")).context("the output has no summary")?;
    number_before(last, " records/sec").context("no records/sec")
}

/// Returns the number before `word`.
fn number_before(text: &str, word: &str) -> Option<f64> {
    text.split(word).next()?.rsplit([' ', ',']).next()?.parse().ok()
}

/// Returns two percentiles from the last line that contains them, in ms. The tools print `0.39 ms 50th` or
/// `50th = 0.39`.
pub(super) fn percentiles(output: &str, names: [&str; 2]) -> anyhow::Result<String> {
    let line = output.lines().rfind(|l| l.contains(names[1])).context("no percentiles")?;
    let value = |name: &str| {
        let after =
            line.split(&format!("{name} = ")).nth(1).and_then(|t| t.split([',', ' ']).next()?.parse().ok());
        after.or_else(|| number_before(line, &format!(" ms {name}"))).context("no percentile")
    };
    let (first, second): (f64, f64) = (value(names[0])?, value(names[1])?);
    Ok(format!("{first:.2} / {second:.2} ms"))
}
