//! The shops, and the servers behind them.

use std::{cell::Cell, fs, net::SocketAddr, os::unix::fs::PermissionsExt, path::PathBuf, process::Command};

use anyhow::{Context, ensure};
use rustix::process::Signal;
use serde_json::json;
use tempfile::TempDir;

use super::STOCK;
use crate::{
    interop::{self, Service},
    server::Server,
};

const KEY: &str = "0123456789abcdef";

#[derive(Clone, Copy, Debug, PartialEq, clap::ValueEnum)]
pub(super) enum Backend {
    Redis,
    RedisScript,
    Sql,
    Dibs,
    DibsOnMysql,
    DibsOnPostgres,
    /// No shop is in between.
    Direct,
    Waiting,
    Nothing,
}

impl Backend {
    /// Whether it only shows the limit of any backend.
    pub(super) fn is_baseline(self) -> bool {
        matches!(self, Backend::Waiting | Backend::Nothing)
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Backend::Redis => "Spring, Redis and Kafka",
            Backend::RedisScript => "Spring, Redis (Lua) and Kafka",
            Backend::Sql => "Spring and one SQL transaction",
            Backend::Dibs => "Spring and Dibs",
            Backend::DibsOnMysql => "Spring and Dibs, log in MySQL",
            Backend::DibsOnPostgres => "Spring and Dibs, log in PostgreSQL",
            Backend::Direct => "Dibs directly",
            Backend::Waiting => "Spring, sleeping for 1 ms",
            Backend::Nothing => "Spring, doing nothing",
        }
    }
}

pub(super) struct Shop {
    pub(super) backend: Backend,
    pub(super) address: SocketAddr,
    /// The process that customers call.
    pub(super) front: Server,
    dibs: Option<Server>,
}

pub(super) struct Stack {
    binary: PathBuf,
    events: Cell<u32>,
    pub(super) postgres: Service,
    mysql: Service,
    redis: Service,
    kafka: Service,
    pub(super) folder: TempDir,
}

fn library() -> PathBuf {
    interop::folder().with_file_name("clients").join("java")
}

impl Stack {
    /// Builds the shop, and starts the servers that all shops share.
    pub(super) fn start(binary: PathBuf) -> anyhow::Result<Stack> {
        for (project, goal) in [(library(), "install"), (library().join("bench"), "package")] {
            let built = Command::new("mvn")
                .args(["-q", "-B", "-Dmaven.test.skip", goal])
                .current_dir(project)
                .status();
            ensure!(built.context("cannot run Maven")?.success(), "the shop does not build");
        }
        let folder = tempfile::tempdir()?;
        // PostgreSQL runs as another user.
        fs::set_permissions(folder.path(), fs::Permissions::from_mode(0o755))?;
        Ok(Stack {
            binary,
            events: Cell::new(0),
            postgres: Service::postgres(folder.path().join("postgres"))?,
            mysql: Service::mysql(folder.path().join("mysql"))?,
            redis: Service::redis(folder.path().join("redis"))?,
            kafka: Service::kafka(folder.path().join("kafka"))?,
            folder,
        })
    }

    pub(super) fn start_shop(&self, backend: Backend) -> anyhow::Result<Shop> {
        let mut dibs = self.start_dibs(backend, "127.0.0.1:0")?;
        let front = match dibs.take_if(|_| backend == Backend::Direct) {
            Some(dibs) => dibs,
            None => self.start_jvm(backend, dibs.as_ref(), 0)?,
        };
        Ok(Shop { backend, address: front.address, front, dibs })
    }

    /// Returns the id of a new campaign.
    pub(super) fn open_event(&self, shop: &Shop) -> anyhow::Result<String> {
        let id = format!("e{}", self.events.replace(self.events.get() + 1));
        let (path, body) = match shop.backend {
            Backend::Direct => ("/v1/campaigns".to_owned(), Some(json!({"id": id, "stock": STOCK}))),
            _ => (format!("/v1/campaigns/{id}"), None),
        };
        let status = shop.front.connect()?.call("POST", &path, "", body.as_ref())?.status;
        ensure!(status < 300, "the shop cannot open an event: status {status}");
        Ok(id)
    }

    /// Kills the Spring application, and starts it again.
    pub(super) fn crash_shop(&self, shop: Shop) -> anyhow::Result<Shop> {
        shop.front.kill()?;
        Ok(Shop { front: self.start_jvm(shop.backend, shop.dibs.as_ref(), shop.address.port())?, ..shop })
    }

    /// Kills what counts the coupons, and starts it again.
    pub(super) fn crash_counter(&self, shop: Shop) -> anyhow::Result<Shop> {
        let Some(dibs) = shop.dibs else {
            self.crash_redis()?;
            return Ok(shop);
        };
        let address = dibs.address.to_string();
        dibs.kill()?;
        Ok(Shop { dibs: self.start_dibs(shop.backend, &address)?, ..shop })
    }

    /// Restarts Redis with its safest settings. Until then it stores nothing, which is its fastest.
    pub(super) fn make_redis_durable(&self) -> anyhow::Result<()> {
        fs::write(self.folder.path().join("redis/redis.conf"), "appendonly yes\nappendfsync always\n")?;
        self.crash_redis()
    }

    fn crash_redis(&self) -> anyhow::Result<()> {
        self.redis.signal(Signal::KILL)?;
        self.redis.start().map(drop)
    }

    fn start_dibs(&self, backend: Backend, address: &str) -> anyhow::Result<Option<Server>> {
        let flags = match backend {
            Backend::Dibs => ["--ledger".to_owned(), format!("{}?schema=ledger", self.postgres.url)],
            Backend::Direct => ["--ledger".to_owned(), format!("{}?schema=direct", self.postgres.url)],
            Backend::DibsOnMysql => ["--log".to_owned(), self.mysql.url.clone()],
            Backend::DibsOnPostgres => ["--log".to_owned(), format!("{}?schema=log", self.postgres.url)],
            _ => return Ok(None),
        };
        let data = self.folder.path().join(format!("{backend:?}"));
        // Like Redis, it gets a session of its own, and so its own share of the processors.
        let mut command = Command::new("setsid");
        command.args(["setpriv", "--pdeathsig", "KILL"]).arg(&self.binary);
        command.args(["serve", "--listen", address, "--secret", &"ab".repeat(32)]);
        if backend != Backend::Direct {
            command.args(["--admin-key", KEY]);
        }
        command.args(flags).arg("--data").arg(&data);
        let server = Server::spawn(command, &data.with_extension("log"))?;
        server.await_ready()?;
        Ok(Some(server))
    }

    fn start_jvm(&self, backend: Backend, dibs: Option<&Server>, port: u16) -> anyhow::Result<Server> {
        let profile = match backend {
            Backend::Redis | Backend::RedisScript => "redis",
            Backend::Dibs | Backend::DibsOnMysql | Backend::DibsOnPostgres | Backend::Direct => "dibs",
            Backend::Sql => "sql",
            Backend::Waiting => "waiting",
            Backend::Nothing => "nothing",
        };
        let database = self.postgres.url.replace("postgres://dibs@", "jdbc:postgresql://");
        let mut command = Command::new("java");
        command.args(["-Xms1g", "-Xmx1g", "-jar"]).arg(library().join("bench/target/bench.jar")).args([
            format!("--server.port={port}"),
            format!("--spring.profiles.active={profile}"),
            format!("--spring.datasource.url={database}?user=dibs"),
            format!("--spring.data.redis.url={}", self.redis.url),
            format!("--spring.kafka.bootstrap-servers={}", self.kafka.url),
            format!("--spring.kafka.template.default-topic={backend:?}"),
            format!("--lua={}", backend == Backend::RedisScript),
            format!("--dibs.key={KEY}"),
        ]);
        command.args(dibs.map(|dibs| format!("--dibs.url=http://{}", dibs.address)));
        Server::spawn(command, &self.folder.path().join("shops.log"))
    }
}
