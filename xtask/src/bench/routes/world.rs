//! Servers whose data is large in one dimension, and small in all others.

use std::{
    path::{Path, PathBuf},
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::{
    bench::process::CpuReading,
    http::{self, Connection},
    server::Server,
};

/// The campaign that the routes are asked about.
pub(super) const CAMPAIGN: &str = "main";
/// The first winner of [`CAMPAIGN`].
pub(super) const USER: &str = "kim";
pub(super) const ITEMS: [&str; 3] = ["a", "b", "c"];
/// Entries of a page. Each world has more winners than this.
pub(super) const PAGE: usize = 50;
const FEW_WINNERS: usize = 2 * PAGE;
/// Stock that the measured claims cannot exhaust.
pub(super) const PLENTY: usize = 100_000_000;
const DAY_SECONDS: u32 = 86_400;
const SETTLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Requests on different connections share a sync.
const CONNECTIONS: usize = 50;
/// Requests that one connection sends before it reads.
const PIPELINE: usize = 20;

/// What grows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Dimension {
    Campaigns,
    Stores,
    Rounds,
    Winners,
    Waiting,
    Presses,
}

impl Dimension {
    pub(super) const ALL: [Dimension; 6] =
        [Self::Campaigns, Self::Stores, Self::Rounds, Self::Winners, Self::Waiting, Self::Presses];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Campaigns => "campaigns",
            Self::Stores => "stores",
            Self::Rounds => "rounds with daily users",
            Self::Winners => "winners",
            Self::Waiting => "waiting people",
            Self::Presses => "presses of others",
        }
    }

    /// Returns the sizes of the small and the large world.
    pub(super) fn sizes(self, scale: f64) -> [usize; 2] {
        let usual = match self {
            Self::Campaigns | Self::Stores => 200.0,
            Self::Rounds => 100.0,
            Self::Winners | Self::Waiting => 10_000.0,
            Self::Presses => 20_000.0,
        };
        let small = (usual * scale).ceil().max(1.0) as usize;
        [small, 10 * small]
    }

    fn definition(self, size: usize) -> Value {
        match self {
            Self::Campaigns | Self::Winners => json!({"id": CAMPAIGN, "stock": PLENTY}),
            Self::Stores => json!({
                "id": CAMPAIGN, "stock": PLENTY, "choices": choices(size),
                "limits": [{"per": ["store", "item"], "max": PLENTY / size / ITEMS.len()}],
            }),
            Self::Rounds => json!({
                "id": CAMPAIGN, "stock": PLENTY, "rounds": {"every_seconds": DAY_SECONDS, "count": size + 1},
                "limits": [{"per": ["user", "round"], "max": 1}], "accept": ["stock_in_first_round"],
            }),
            Self::Waiting => json!({"id": CAMPAIGN, "stock": FEW_WINNERS, "waitlist": 1_000_000}),
            Self::Presses => json!({"id": CAMPAIGN, "stock": FEW_WINNERS}),
        }
    }
}

/// Returns the `choices` of a campaign with this many stores.
pub(super) fn choices(stores: usize) -> Value {
    json!({"store": Vec::from_iter((0..stores).map(|store| format!("s{store}"))), "item": ITEMS})
}

pub(super) fn post(path: &str, body: &str) -> String {
    http::request("POST", path, "application/json", body)
}

/// A server with its own data. [`World::advance`] and [`World::settle`] need a test clock.
pub(super) struct World {
    pub(super) server: Server,
    binary: PathBuf,
    flags: Vec<String>,
    /// Whether claims need a store and an item.
    has_choices: bool,
    /// The definition of [`CAMPAIGN`], with another title.
    pub(super) definition: String,
    /// The coupon code of [`USER`].
    pub(super) code: String,
    /// Number of users that [`World::new_claim`] has made up.
    new_users: usize,
    folder: TempDir,
}

impl World {
    pub(super) fn empty(binary: &Path) -> anyhow::Result<World> {
        World::with_flags(binary, &["--test-clock"])
    }

    pub(super) fn with_flags(binary: &Path, flags: &[&str]) -> anyhow::Result<World> {
        let folder = tempfile::tempdir()?;
        let flags = Vec::from_iter(flags.iter().map(ToString::to_string));
        let server = start(binary, folder.path(), &flags)?;
        Ok(World {
            server,
            binary: binary.to_owned(),
            flags,
            has_choices: false,
            definition: String::new(),
            code: String::new(),
            new_users: 0,
            folder,
        })
    }

    pub(super) fn build(binary: &Path, dimension: Dimension, size: usize) -> anyhow::Result<World> {
        let mut world = World::empty(binary)?;
        world.has_choices = dimension == Dimension::Stores;
        world.open_campaign(dimension.definition(size))?;
        let claims = format!("/v1/campaigns/{CAMPAIGN}/claims");
        let users = |count| (1..count).map(|user| post(&claims, &world.claim_body(&format!("u{user}"))));
        let mut load = Load::open(&world.server)?;
        load.send(users(FEW_WINNERS), 201)?;
        match dimension {
            Dimension::Stores => {}
            Dimension::Campaigns => {
                let create = |number| post("/v1/campaigns", &format!(r#"{{"id":"c{number}","stock":10}}"#));
                load.send((1..size).map(create), 201)?;
                let win = |number| {
                    post(&format!("/v1/campaigns/c{number}/claims"), &world.claim_body(&format!("w{number}")))
                };
                load.send((1..size).map(win), 201)?;
            }
            Dimension::Rounds => {
                let day: Vec<String> =
                    users(FEW_WINNERS).chain([post(&claims, &world.claim_body(USER))]).collect();
                for _ in 1..size {
                    world.advance(DAY_SECONDS)?;
                    load.send(day.iter().cloned(), 201)?;
                }
            }
            Dimension::Winners => load.send(users(size).skip(FEW_WINNERS - 1), 201)?,
            Dimension::Waiting => load.send(users(FEW_WINNERS + size).skip(FEW_WINNERS - 1), 202)?,
            Dimension::Presses => load.send(users(FEW_WINNERS + size).skip(FEW_WINNERS - 1), 409)?,
        }
        world.settle()?;
        Ok(world)
    }

    /// Creates [`CAMPAIGN`], and lets [`USER`] win.
    pub(super) fn open_campaign(&mut self, mut definition: Value) -> anyhow::Result<()> {
        self.call("POST", "/v1/campaigns", Some(&definition))?;
        definition["title"] = "New".into();
        self.definition = definition.to_string();
        let claims = format!("/v1/campaigns/{CAMPAIGN}/claims");
        let win = self.call("POST", &claims, Some(&serde_json::from_str(&self.claim_body(USER))?))?;
        self.code = win["code"].as_str().context("the first claim has no code")?.to_owned();
        Ok(())
    }

    fn claim_body(&self, user: &str) -> String {
        let choice = if self.has_choices { r#","choice":{"store":"s0","item":"a"}"# } else { "" };
        format!(r#"{{"user":"{user}"{choice}}}"#)
    }

    /// Returns the request of a user who has not pressed yet.
    pub(super) fn new_claim(&mut self) -> String {
        self.new_users += 1;
        post(&format!("/v1/campaigns/{CAMPAIGN}/claims"), &self.claim_body(&format!("new{}", self.new_users)))
    }

    pub(super) fn connect(&self) -> anyhow::Result<Connection> {
        let mut connection = self.server.connect()?;
        connection.wait_longer()?;
        Ok(connection)
    }

    /// Sends a request that must succeed.
    pub(super) fn call(&self, method: &str, path: &str, body: Option<&Value>) -> anyhow::Result<Value> {
        let reply = self.connect()?.call(method, path, "", body)?;
        ensure!(reply.status < 300, "{method} {path} was answered with {}: {}", reply.status, reply.body);
        Ok(reply.body)
    }

    /// Moves the clock, and waits for everything that becomes due and for the ledger.
    pub(super) fn advance(&self, seconds: u32) -> anyhow::Result<()> {
        self.call("POST", "/v1/clock/advance", Some(&json!({"seconds": seconds}))).map(drop)
    }

    pub(super) fn wait_for_ledger(&self) -> anyhow::Result<()> {
        let began = Instant::now();
        while self.call("GET", "/v1/ledger", None)?["records_behind"] != 0 {
            ensure!(
                began.elapsed() < SETTLE_TIMEOUT,
                "the ledger does not catch up within {SETTLE_TIMEOUT:?}"
            );
            thread::sleep(Duration::from_millis(30));
        }
        Ok(())
    }

    /// Waits for the ledger, and then until work in the background has ended.
    pub(super) fn settle(&self) -> anyhow::Result<()> {
        /// Longer than the interval at which presses are recorded.
        const CALM: Duration = Duration::from_millis(300);
        let began = Instant::now();
        self.wait_for_ledger()?;
        self.advance(0)?;
        loop {
            let before = self.read_cpu()?;
            thread::sleep(CALM);
            if self.read_cpu()?.since(&before) < CALM / 20 {
                return Ok(());
            }
            ensure!(began.elapsed() < SETTLE_TIMEOUT, "the server is still busy after {SETTLE_TIMEOUT:?}");
        }
    }

    pub(super) fn read_cpu(&self) -> anyhow::Result<CpuReading> {
        // The kernel updates the time of a thread when it stops running.
        thread::sleep(Duration::from_micros(500));
        CpuReading::take(self.server.pid())
    }

    /// Kills the server with SIGKILL, and starts it again.
    pub(super) fn kill_and_start(self) -> anyhow::Result<World> {
        self.server.kill()?;
        Ok(World { server: start(&self.binary, self.folder.path(), &self.flags)?, ..self })
    }
}

fn start(binary: &Path, folder: &Path, flags: &[String]) -> anyhow::Result<Server> {
    Server::start_with(
        binary,
        &folder.join("data"),
        &folder.join("log"),
        &Vec::from_iter(flags.iter().map(String::as_str)),
    )
}

/// Connections that fill a world.
pub(super) struct Load(Vec<Connection>);

impl Load {
    pub(super) fn open(server: &Server) -> anyhow::Result<Load> {
        (0..CONNECTIONS).map(|_| server.connect()).collect::<Result<_, _>>().map(Load)
    }

    /// Sends requests, each of which must get this status.
    pub(super) fn send(&mut self, requests: impl Iterator<Item = String>, status: u16) -> anyhow::Result<()> {
        let requests: Vec<String> = requests.collect();
        for wave in requests.chunks(CONNECTIONS * PIPELINE) {
            let shares = wave.chunks(wave.len().div_ceil(CONNECTIONS));
            for (connection, share) in self.0.iter_mut().zip(shares.clone()) {
                connection.send(&share.concat())?;
            }
            for (connection, share) in self.0.iter_mut().zip(shares) {
                for request in share {
                    let head = connection.read_head()?;
                    let body = connection.read_body(&head)?;
                    let body = String::from_utf8_lossy(&body);
                    ensure!(head.status == status, "{request}\nwas answered with {}: {body}", head.status);
                }
            }
        }
        Ok(())
    }
}
