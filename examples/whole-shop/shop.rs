//! Sets up the shop: its tables, Dibs, the relay and the services.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{Read, Write},
    net::{TcpListener, TcpStream},
    os::unix::fs::OpenOptionsExt,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, anyhow, bail, ensure};
use dibs_outbound::{Client, Options};
use dibs_sql::{DatabaseUrl, Dialect};
use serde_json::Value;

use crate::{
    clients::database::Database,
    processes::Processes,
    services::{self, Handled},
};

/// Time in which Dibs may write the coupons of one rush, in seconds.
const WRITING_SECONDS: i64 = 4;
const POLL: Duration = Duration::from_millis(20);
/// Longest time that a count may stay the same, while the story waits for it.
const PATIENCE: Duration = Duration::from_secs(60);

pub(crate) struct Shop {
    pub(crate) crowd: i64,
    pub(crate) stock: i64,
    /// Rows per second that Dibs may write.
    pub(crate) issue_rate: i64,
    pub(crate) db: Database,
    /// The URL of the database, as the commands get it.
    pub(crate) database: String,
    /// The address of the HTTP API.
    pub(crate) url: String,
    pub(crate) broker: String,
    pub(crate) processes: Arc<Processes>,
    /// Whether the log is in the shop's database. Otherwise it is on disk, beside the built-in broker.
    has_database_log: bool,
    handled: BTreeMap<&'static str, Handled>,
}

impl Shop {
    /// `broken` names a service that loses its writes.
    pub(crate) fn open(
        processes: Arc<Processes>,
        database: Option<&str>,
        crowd: i64,
        broken: Option<&str>,
    ) -> anyhow::Result<Shop> {
        let folder = processes.folder();
        fs::write(folder.join("table.toml"), include_str!("table.toml"))?;
        fs::write(folder.join("sagas.toml"), include_str!("sagas.toml"))?;
        let database = match database {
            Some(url) => url.to_owned(),
            None => {
                fs::write(folder.join("shop.db"), "")?;
                format!("sqlite:{}", folder.join("shop.db").display())
            }
        };

        let address = parse(&database)?;
        let mut db = Database::open(&address).context("cannot open the shop's database")?;
        check_empty(&mut db, address.dialect())?;
        create_tables(&mut db, address.dialect())?;

        let [http, broker] = find_free_addresses()?;
        let stock = crowd / 10;
        let issue_rate = stock / WRITING_SECONDS;
        let url = format!("http://{http}");
        let has_database_log = address.dialect() != Dialect::Sqlite;
        let mut shop = Shop {
            crowd,
            stock,
            issue_rate,
            db,
            database,
            url,
            broker,
            processes,
            has_database_log,
            handled: BTreeMap::new(),
        };

        if has_database_log {
            shop.prepare_node()?;
        }
        shop.start_dibs()?;
        for service in services::ALL {
            let handled = service.start(shop.broker.clone(), address.clone(), broken == Some(service.name));
            shop.handled.insert(service.name, handled);
        }
        shop.dibs(&["topic", "create", "--topic", "outbox.event.order", "--bootstrap-server", &shop.broker])?;
        Ok(shop)
    }

    /// Creates the secret, and starts a broker in place of the shop's Kafka.
    fn prepare_node(&self) -> anyhow::Result<()> {
        let mut secret = [0; 32];
        File::open("/dev/urandom")?.read_exact(&mut secret)?;
        let hex = String::from_iter(secret.map(|byte| format!("{byte:02x}")));
        let mut options = File::options();
        options.write(true).create_new(true).mode(0o600);
        options.open(self.processes.folder().join("secret"))?.write_all(hex.as_bytes())?;

        self.processes.start(&["broker", "--listen", &self.broker, "--data", "broker"])?;
        while TcpStream::connect(&self.broker).is_err() {
            ensure!(self.processes.exit_code("broker")?.is_none(), "dibs broker has exited");
            thread::sleep(POLL);
        }
        Ok(())
    }

    /// Starts the server and the relay, and waits until the server answers claims.
    pub(crate) fn start_dibs(&mut self) -> anyhow::Result<()> {
        let listen = self.url.trim_start_matches("http://");
        let rate = format!("{}/s", self.issue_rate);
        let events = format!("kafka://{}/dibs.coupons", self.broker);
        let deployment: &[&str] = if self.has_database_log {
            &["--log", &self.database, "--secret-file", "secret", "--events", &events]
        } else {
            &["--ledger", &self.database, "--kafka-listen", &self.broker]
        };
        let serve = [
            &["serve", "--listen", listen, "--sagas", "sagas.toml"][..],
            &["--coupon-table", "table.toml", "--issue-rate", &rate],
            deployment,
        ];
        self.processes.start(&serve.concat())?;
        self.processes.start(&[
            "relay",
            "--from",
            &self.database,
            "--table",
            "shop_outbox",
            "--to",
            &self.broker,
        ])?;

        self.wait_for(1, "the start of Dibs", |shop| Ok(shop.get("/v1/sagas?limit=1").is_ok().into()))
    }

    pub(crate) fn connect(&self) -> anyhow::Result<Database> {
        Ok(Database::open(&parse(&self.database)?)?)
    }

    pub(crate) fn get(&self, path: &str) -> anyhow::Result<Value> {
        let response = client(&self.url)?.get(path, &[])?;
        ensure!(response.status() == 200, "GET {path} gets the status {}", response.status());
        Ok(serde_json::from_slice(&response.read(1 << 20)?)?)
    }

    /// Runs a command that must succeed, and returns its output.
    pub(crate) fn dibs(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let (code, output) = self.processes.run(arguments)?;
        ensure!(code == 0, "dibs {} exits with {code}", arguments[0]);
        Ok(output)
    }

    /// Counts the sagas in these states.
    pub(crate) fn count_sagas(&self, states: &[&str]) -> anyhow::Result<i64> {
        let count = |state| {
            Ok(self.get(&format!("/v1/sagas?limit=1&state={state}"))?["matching"].as_i64().unwrap_or(0))
        };
        states.iter().map(count).sum()
    }

    /// Counts the different events of one type that a service has handled.
    pub(crate) fn count_handled(&self, service: &str, kind: &str) -> i64 {
        let handled = self.handled[service].lock().expect("no holder panics");
        handled.keys().filter(|(own, _)| own == kind).count() as i64
    }

    /// Counts the events that a service has got more than once.
    pub(crate) fn count_duplicates(&self, service: &str) -> usize {
        self.handled[service].lock().expect("no holder panics").values().filter(|times| **times > 1).count()
    }

    /// Waits until a count has reached `goal`. Fails if it stalls, or if Dibs has ended.
    pub(crate) fn wait_for(
        &mut self,
        goal: i64,
        what: &str,
        mut count: impl FnMut(&mut Shop) -> anyhow::Result<i64>,
    ) -> anyhow::Result<()> {
        let mut latest = (0, Instant::now());
        loop {
            for name in ["serve", "relay"] {
                if let Some(code) = self.processes.exit_code(name)? {
                    bail!("dibs {name} has exited with {code}");
                }
            }
            match count(self)? {
                reached if reached >= goal => return Ok(()),
                reached if reached != latest.0 => latest = (reached, Instant::now()),
                reached => {
                    ensure!(latest.1.elapsed() < PATIENCE, "{what}: {reached} of {goal}, and no progress")
                }
            }
            thread::sleep(POLL);
        }
    }
}

pub(crate) fn client(url: &str) -> anyhow::Result<Client> {
    Ok(Client::new(url, Options::default())?)
}

fn parse(url: &str) -> anyhow::Result<DatabaseUrl> {
    url.parse().map_err(|error| anyhow!("the URL of the database is invalid: {error}"))
}

/// The shop and Dibs create many tables, which nobody wants between their own.
fn check_empty(db: &mut Database, dialect: Dialect) -> anyhow::Result<()> {
    let tables = db.count(match dialect {
        Dialect::Postgres => "information_schema.tables WHERE table_schema = current_schema()",
        Dialect::Mysql | Dialect::MariaDb => "information_schema.tables WHERE table_schema = DATABASE()",
        Dialect::Sqlite => "sqlite_master WHERE type = 'table'",
    })?;
    ensure!(tables == 0, "the example needs an empty database, and this one has tables. Create a new one");
    Ok(())
}

fn create_tables(db: &mut Database, dialect: Dialect) -> anyhow::Result<()> {
    let serial_key = match dialect {
        Dialect::Postgres => "BIGINT GENERATED ALWAYS AS IDENTITY PRIMARY KEY",
        Dialect::Mysql | Dialect::MariaDb => "BIGINT AUTO_INCREMENT PRIMARY KEY",
        Dialect::Sqlite => {
            db.text("PRAGMA journal_mode = WAL", &[])?;
            "INTEGER PRIMARY KEY AUTOINCREMENT"
        }
    };
    for statement in include_str!("schema.sql").replace("SERIAL_KEY", serial_key).split_terminator(";\n") {
        db.execute(statement, &[])?;
    }
    Ok(())
}

/// Dibs needs the same two ports after its crash. So they are below those that the system gives to outgoing
/// connections.
fn find_free_addresses() -> anyhow::Result<[String; 2]> {
    let addresses = (fastrand::u16(20_000..30_000)..32_000).map(|port| format!("127.0.0.1:{port}"));
    let free = Vec::from_iter(addresses.filter(|address| TcpListener::bind(address).is_ok()).take(2));
    free.try_into().map_err(|_| anyhow!("no two ports are free"))
}
