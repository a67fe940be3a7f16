//! The shops, and the servers behind them.

use std::{
    cell::Cell,
    fs,
    net::SocketAddr,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use anyhow::{Context, ensure};
use rustix::process::Signal;
use serde_json::json;
use tempfile::TempDir;

use super::{STOCK, backend::Backend};
use crate::{
    bench::process,
    interop::{self, Service},
    proxy::Proxy,
    server::Server,
};

const KEY: &str = "0123456789abcdef";
/// The safest settings of Redis. Without them it stores nothing, which is its fastest.
const DURABLE_REDIS: &str = "appendonly yes\nappendfsync always\n";

/// A build of Dibs.
#[derive(Clone)]
pub(super) struct Program {
    pub(super) binary: PathBuf,
    /// Whether it is the one of `--before`.
    pub(super) is_earlier: bool,
}

pub(super) struct Shop {
    pub(super) backend: Backend,
    pub(super) program: Program,
    pub(super) address: SocketAddr,
    /// The process that customers call.
    pub(super) front: Server,
    dibs: Option<Server>,
}

impl Shop {
    pub(super) fn name(&self) -> String {
        format!("{}{}", self.backend.name(), if self.program.is_earlier { ", before" } else { "" })
    }
}

/// A server that shops and nodes reach at the distance.
pub(super) struct Remote {
    pub(super) service: Service,
    url: String,
}

impl Remote {
    fn new(service: Service, distance: Option<Duration>) -> anyhow::Result<Remote> {
        let url = match distance {
            Some(distance) => Proxy::start(&service.url, distance)?.url,
            None => service.url.clone(),
        };
        Ok(Remote { service, url })
    }

    /// Clients connect to the address that the broker advertises, so its proxy must start first.
    fn kafka(folder: PathBuf, distance: Option<Duration>) -> anyhow::Result<Remote> {
        let Some(distance) = distance else { return Remote::new(Service::kafka(folder)?, None) };
        let proxy = Proxy::listen(distance)?;
        let service = Service::kafka_behind(folder, &proxy.url)?;
        proxy.redirect(&service.url)?;
        Ok(Remote { service, url: proxy.url })
    }

    fn durable_redis(folder: PathBuf, distance: Option<Duration>) -> anyhow::Result<Remote> {
        fs::create_dir(&folder)?;
        configure_durable_redis(&folder)?;
        Remote::new(Service::redis(folder)?, distance)
    }
}

fn configure_durable_redis(folder: &Path) -> anyhow::Result<()> {
    Ok(fs::write(folder.join("redis.conf"), DURABLE_REDIS)?)
}

/// The servers that the shops share. One that no shop needs is `None`.
pub(super) struct Stack {
    events: Cell<u32>,
    pub(super) postgres: Remote,
    mysql: Option<Remote>,
    redis: Option<Remote>,
    durable_redis: Option<Remote>,
    kafka: Option<Remote>,
    pub(super) folder: TempDir,
}

fn library() -> PathBuf {
    interop::folder().with_file_name("clients").join("java")
}

impl Stack {
    /// Builds the shop, and starts the servers of these backends.
    pub(super) fn start(backends: &[Backend], distance: Option<Duration>) -> anyhow::Result<Stack> {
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
        let path = |name| folder.path().join(name);
        let mut stack = Stack {
            events: Cell::new(0),
            postgres: Remote::new(Service::postgres(path("postgres"))?, distance)?,
            mysql: None,
            redis: None,
            durable_redis: None,
            kafka: None,
            folder,
        };

        let path = |name| stack.folder.path().join(name);
        if backends.contains(&Backend::DibsOnMysql) {
            stack.mysql = Some(Remote::new(Service::mysql(path("mysql"))?, distance)?);
        }
        if backends.contains(&Backend::Redis) || backends.contains(&Backend::RedisScript) {
            stack.redis = Some(Remote::new(Service::redis(path("redis"))?, distance)?);
        }
        if backends.contains(&Backend::RedisDurable) {
            stack.durable_redis = Some(Remote::durable_redis(path("durable-redis"), distance)?);
        }
        if backends.iter().any(|backend| backend.has_redis()) {
            stack.kafka = Some(Remote::kafka(path("kafka"), distance)?);
        }
        Ok(stack)
    }

    pub(super) fn start_shop(&self, backend: Backend, program: Program) -> anyhow::Result<Shop> {
        let mut dibs = self.start_dibs(backend, &program, "127.0.0.1:0")?;
        let front = match dibs.take_if(|_| backend == Backend::Direct) {
            Some(dibs) => dibs,
            None => self.start_jvm(backend, dibs.as_ref(), 0)?,
        };
        Ok(Shop { backend, program, address: front.address, front, dibs })
    }

    /// Returns the processor time so far of a shop and of all servers behind it, without the proxies.
    pub(super) fn read_cpu(&self, shop: &Shop) -> anyhow::Result<Duration> {
        let postgres = Some(&self.postgres);
        let remotes = match shop.backend {
            Backend::Redis | Backend::RedisScript | Backend::RedisDurable => {
                vec![self.redis_of(shop.backend), self.kafka.as_ref(), postgres]
            }
            Backend::Sql | Backend::Dibs | Backend::DibsOnPostgres | Backend::Direct => vec![postgres],
            Backend::DibsOnMysql => vec![self.mysql.as_ref()],
            Backend::Waiting | Backend::Nothing => Vec::new(),
        };

        let mut total = process::cpu(shop.front.pid())?;
        if let Some(dibs) = &shop.dibs {
            total += process::cpu(dibs.pid())?;
        }
        for remote in remotes.into_iter().flatten() {
            total += process::cpu_with_children(remote.service.pid()?)?;
        }
        Ok(total)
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
        Ok(Shop { dibs: self.start_dibs(shop.backend, &shop.program, &address)?, ..shop })
    }

    /// Restarts the Redis that has stored nothing with its safest settings.
    pub(super) fn make_redis_durable(&self) -> anyhow::Result<()> {
        configure_durable_redis(&self.folder.path().join("redis"))?;
        self.crash_redis()
    }

    fn crash_redis(&self) -> anyhow::Result<()> {
        let redis = &self.redis.as_ref().context("Redis is not started")?.service;
        redis.signal(Signal::KILL)?;
        redis.start().map(drop)
    }

    fn redis_of(&self, backend: Backend) -> Option<&Remote> {
        if backend == Backend::RedisDurable { self.durable_redis.as_ref() } else { self.redis.as_ref() }
    }

    fn start_dibs(
        &self,
        backend: Backend,
        program: &Program,
        address: &str,
    ) -> anyhow::Result<Option<Server>> {
        // Both programs use the same database server.
        let prefix = if program.is_earlier { "before_" } else { "" };
        let in_postgres = |schema| format!("{}?schema={prefix}{schema}", self.postgres.url);
        let (flag, url) = match backend {
            Backend::Dibs => ("--ledger", in_postgres("ledger")),
            Backend::Direct => ("--ledger", in_postgres("direct")),
            Backend::DibsOnPostgres => ("--log", in_postgres("log")),
            Backend::DibsOnMysql => {
                let mysql = self.mysql.as_ref().context("MySQL is not started")?;
                ("--log", format!("{}?prefix={prefix}dibs_", mysql.url))
            }
            _ => return Ok(None),
        };
        let data = self.folder.path().join(format!("{prefix}{backend:?}"));
        // Like Redis, it gets a session of its own, and so its own share of the processors.
        let mut command = Command::new("setsid");
        command.args(["setpriv", "--pdeathsig", "KILL"]).arg(&program.binary);
        command.args(["serve", "--listen", address, "--secret", &"ab".repeat(32)]);
        if backend != Backend::Direct {
            command.args(["--admin-key", KEY]);
        }
        command.args([flag, &url, "--data"]).arg(&data);
        let server = Server::spawn(command, &data.with_extension("log"))?;
        server.await_ready()?;
        Ok(Some(server))
    }

    fn start_jvm(&self, backend: Backend, dibs: Option<&Server>, port: u16) -> anyhow::Result<Server> {
        let database = self.postgres.url.replace("postgres://dibs@", "jdbc:postgresql://");
        let mut command = Command::new("java");
        command.args(["-Xms1g", "-Xmx1g", "-jar"]).arg(library().join("bench/target/bench.jar")).args([
            format!("--server.port={port}"),
            format!("--spring.profiles.active={}", backend.profile()),
            format!("--spring.datasource.url={database}?user=dibs"),
            format!("--spring.kafka.template.default-topic={backend:?}"),
            format!("--lua={}", backend != Backend::Redis),
            format!("--await-kafka={}", backend == Backend::RedisDurable),
            format!("--dibs.key={KEY}"),
        ]);
        if backend == Backend::RedisDurable {
            // By default, the producer would let each winner wait for 5 ms.
            command.arg("--spring.kafka.producer.properties.linger.ms=0");
        }
        command.args(self.redis_of(backend).map(|redis| format!("--spring.data.redis.url={}", redis.url)));
        command
            .args(self.kafka.iter().map(|kafka| format!("--spring.kafka.bootstrap-servers={}", kafka.url)));
        command.args(dibs.map(|dibs| format!("--dibs.url=http://{}", dibs.address)));
        Server::spawn(command, &self.folder.path().join("shops.log"))
    }
}
