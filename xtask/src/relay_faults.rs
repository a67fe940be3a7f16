//! Kills relays, the database and the broker while a service writes orders with their events. Afterwards
//! every committed order must have its event in the topic, and no other event may be there.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    ops::ControlFlow,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::atomic::{AtomicBool, Ordering},
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use dibs_client::{ClientConfig, Cluster, Fetcher, FetcherConfig, OffsetSpec, Properties, TopicPartition};
use rustix::process::{Pid, Signal, kill_process};

use crate::{Rounds, interop::Service, server, server::Server};

const WRITERS: u32 = 4;
/// Orders in one transaction.
const ORDERS: u32 = 20;
const TOPIC: &str = "outbox.event.order";
/// Time for the relays to publish everything after the last fault.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(60);

const TABLES: &str = "CREATE TABLE orders (id text PRIMARY KEY, writer int, number int); CREATE TABLE outbox (id uuid PRIMARY \
                      KEY DEFAULT gen_random_uuid(), aggregatetype text, aggregateid text, type text, payload json, \
                      created_at timestamptz DEFAULT clock_timestamp())";

/// A relay process.
struct Relay(Child);

impl Relay {
    fn start(binary: &Path, database: &str, broker: &str, log: &Path) -> anyhow::Result<Relay> {
        let log = std::fs::File::options().create(true).append(true).open(log)?;
        let mut command = Command::new(binary);
        command.args(["relay", "--from", database, "--to", broker]);
        Ok(Relay(command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log).spawn()?))
    }

    fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        Ok(kill_process(Pid::from_child(&self.0), signal)?)
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        // Fails if the process has already exited.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

pub(crate) fn run(args: &Rounds) -> anyhow::Result<()> {
    let mut random = args.common.random();
    let binary = server::binary(args.common.binary.as_deref())?;
    let folder = tempfile::tempdir()?;
    std::fs::set_permissions(folder.path(), std::os::unix::fs::PermissionsExt::from_mode(0o755))?;
    let database = Service::postgres(folder.path().join("postgres"))?;
    query(&database.url, TABLES)?;
    let (data, log): (PathBuf, PathBuf) = (folder.path().join("broker"), folder.path().join("log"));
    let mut broker = Some(start_broker(&binary, &data, &log, "127.0.0.1:0")?);
    let address = broker.as_ref().map(|broker| broker.address.to_string()).unwrap_or_default();
    let start_relay = || Relay::start(&binary, &database.url, &address, &log);
    let mut relays = [start_relay()?, start_relay()?];
    let stop = AtomicBool::new(false);
    let relays = thread::scope(|scope| {
        for writer in 0..WRITERS {
            let (url, stop, random) = (&database.url, &stop, fastrand::Rng::with_seed(random.u64(..)));
            scope.spawn(move || write_orders(url, writer, stop, random));
        }
        let mut disturb = || {
            for round in 1..=args.rounds {
                thread::sleep(Duration::from_millis(random.u64(100..1_000)));
                let relay = random.usize(..relays.len());
                match round % 5 {
                    0 => {
                        database.signal(Signal::KILL)?;
                        database.start()?;
                    }
                    1 => {
                        broker.take().map_or(Ok(()), Server::kill)?;
                        broker = Some(start_broker(&binary, &data, &log, &address)?);
                    }
                    4 => {
                        limit_files(broker.as_ref(), Some(0))?;
                        thread::sleep(Duration::from_millis(random.u64(1_000..3_000)));
                        limit_files(broker.as_ref(), None)?;
                    }
                    2 => {
                        relays[relay].signal(Signal::STOP)?;
                        thread::sleep(Duration::from_millis(random.u64(1_000..8_000)));
                        relays[relay].signal(Signal::CONT)?;
                    }
                    _ => relays[relay] = start_relay()?,
                }
            }
            anyhow::Ok(())
        };
        let disturbed = disturb();
        stop.store(true, Ordering::Release);
        disturbed.map(|()| relays)
    })?;
    wait_until_published(&database.url)?;
    drop(relays);
    let committed = query(&database.url, "SELECT id, writer, number FROM orders")?;
    check(&committed, &read_topic(&address)?, args.rounds)
}

fn start_broker(binary: &Path, data: &Path, log: &Path, address: &str) -> anyhow::Result<Server> {
    let mut command = Command::new("sh");
    // Without this trap, a write beyond the limit of `limit_files` would kill the broker.
    command.args(["-c", r#"trap "" XFSZ; exec "$0" "$@""#]).arg(binary);
    command.args(["broker", "--listen", address, "--data"]).arg(data);
    Server::spawn(command, log)
}

/// Limits the size of files that the broker writes. Beyond it, writes fail as on a full disk.
fn limit_files(broker: Option<&Server>, bytes: Option<u64>) -> anyhow::Result<()> {
    let pid = broker.context("the broker does not run")?.pid();
    let bytes = bytes.map_or("unlimited".to_owned(), |bytes| bytes.to_string());
    // Only Linux has the system call. With its command, xtask still compiles elsewhere.
    let status = Command::new("prlimit").args([format!("--pid={pid}"), format!("--fsize={bytes}:")]).status();
    ensure!(status.context("cannot run prlimit, which is in util-linux")?.success(), "prlimit fails");
    Ok(())
}

/// Runs SQL with `psql`. Returns the rows, with `|` between columns.
fn query(url: &str, sql: &str) -> anyhow::Result<Vec<String>> {
    let output = Command::new("psql").args([url, "-qAt", "-v", "ON_ERROR_STOP=1", "-c", sql]).output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?.lines().map(str::to_owned).collect())
}

/// Writes orders with their events. Some transactions are rolled back, and some commit late.
fn write_orders(url: &str, writer: u32, stop: &AtomicBool, mut random: fastrand::Rng) {
    let mut number = 0;
    while !stop.load(Ordering::Acquire) {
        let end = if random.u8(..5) == 0 { "ROLLBACK" } else { "COMMIT" };
        let wait = if random.u8(..20) == 0 { "SELECT pg_sleep(2);" } else { "" };
        let orders = format!(
            "SELECT '{writer}-' || n AS id, {writer} AS writer, n AS number FROM generate_series({}, {}) n",
            number + 1,
            number + ORDERS
        );
        let sql = format!(
            "BEGIN; INSERT INTO orders {orders}; INSERT INTO outbox (aggregatetype, aggregateid, type, payload) SELECT \
             'order', 'writer-' || writer, id, json_build_object('number', number) FROM ({orders}) o ORDER BY number; \
             {wait} {end}"
        );
        // The database may be down. Whether the transaction was committed is found out in the table.
        let _ = query(url, &sql);
        number += ORDERS;
    }
}

fn wait_until_published(url: &str) -> anyhow::Result<()> {
    let deadline = Instant::now() + DRAIN_TIMEOUT;
    while query(url, "SELECT count(*) FROM outbox")? != ["0"] {
        ensure!(Instant::now() < deadline, "events are still in the outbox after {DRAIN_TIMEOUT:?}");
        thread::sleep(Duration::from_millis(50));
    }
    Ok(())
}

/// Reads the types of all events, in their order.
fn read_topic(address: &str) -> anyhow::Result<Vec<String>> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let cluster = Cluster::connect(ClientConfig::new(Some(address), &mut Properties::default())?).await?;
        let partition = TopicPartition::new(TOPIC, 0);
        let queries = [(partition.clone(), OffsetSpec::Latest)];
        let ends = cluster.offsets(&queries, dibs_client::Isolation::ReadUncommitted).await?;
        let end = ends.into_iter().find_map(|(_, found)| found).context("the topic has no end")?.offset;
        let mut fetcher =
            Fetcher::new(cluster.clone(), FetcherConfig::new(&mut Properties::default(), None)?);
        fetcher.assign([(partition, Ok(0))]);
        let (mut events, mut next) = (Vec::new(), 0);
        while next < end {
            let fetched = fetcher.next().await?;
            fetched.for_each(|_, record| {
                let kind = record.headers.iter().find(|header| header.name == "ce_type");
                let kind = kind.and_then(|header| header.value).unwrap_or_default();
                events.push(String::from_utf8_lossy(kind).into_owned());
                ControlFlow::Continue(())
            })?;
            next = fetched.next;
        }
        Ok(events)
    })
}

/// Compares the committed orders with the events.
fn check(committed: &[String], events: &[String], rounds: u32) -> anyhow::Result<()> {
    let ids: HashSet<&str> = committed.iter().filter_map(|row| row.split('|').next()).collect();
    let (mut seen, mut last) = (HashMap::<&str, u32>::new(), BTreeMap::<&str, u32>::new());
    let (mut unexpected, mut out_of_order) = (0, 0);
    for event in events {
        unexpected += usize::from(!ids.contains(&**event));
        let times = seen.entry(event).or_default();
        *times += 1;
        if *times == 1
            && let Some((writer, number)) = event.split_once('-')
        {
            let number: u32 = number.parse()?;
            let before = last.insert(writer, number).unwrap_or(0);
            if before > number {
                println!("event {number} of writer {writer} follows its event {before}");
                out_of_order += 1;
            }
        }
    }
    let lost = ids.iter().filter(|id| !seen.contains_key(*id)).count();
    let duplicates = events.len() - seen.len();
    println!(
        "{rounds} faults: {} events committed, {lost} lost, {unexpected} that were rolled back, {out_of_order} out of order, \
         {duplicates} published twice",
        ids.len()
    );
    ensure!(lost + unexpected + out_of_order == 0, "the topic differs from the database");
    Ok(())
}
