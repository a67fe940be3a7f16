//! Clients that send claims, retry them, and record the responses.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use anyhow::ensure;
use serde_json::{Value, json};

use crate::http::{Connection, Reply};

/// Number of clients. Each has one connection and one claim in flight.
const CLIENTS: u64 = 8;
/// Delay before a retry.
const RETRY_DELAY: Duration = Duration::from_millis(5);

/// Settings of a campaign.
#[derive(Clone, Debug)]
pub(crate) struct Campaign {
    pub(crate) id: String,
    pub(crate) stock: u64,
    pub(crate) per_user_limit: u32,
    /// Seconds within which a win must be confirmed. 0 if wins need no confirmation.
    pub(crate) hold_seconds: u32,
    pub(crate) waitlist: u64,
    /// Whether the load cancels some of its reservations.
    pub(crate) cancels: bool,
}

impl Campaign {
    /// Returns a campaign with one coupon for each user.
    pub(crate) fn plain(id: impl Into<String>, stock: u64) -> Campaign {
        Campaign { id: id.into(), stock, per_user_limit: 1, hold_seconds: 0, waitlist: 0, cancels: true }
    }

    /// Returns three kinds of campaigns: plain, with two coupons per user, and with confirmation and a
    /// waitlist.
    pub(crate) fn trio(name: &str, stock: u64) -> Vec<Campaign> {
        let plain = Campaign::plain(format!("plain-{name}"), stock);
        let two = Campaign { id: format!("two-{name}"), per_user_limit: 2, ..plain.clone() };
        let held = Campaign {
            id: format!("held-{name}"),
            stock: stock / 10,
            hold_seconds: 2,
            waitlist: stock / 20,
            ..plain.clone()
        };
        vec![plain, two, held]
    }

    pub(crate) fn create(&self, connection: &mut Connection) -> anyhow::Result<()> {
        let body = json!({
            "id": self.id, "stock": self.stock, "per_user_limit": self.per_user_limit,
            "hold_seconds": self.hold_seconds, "waitlist": self.waitlist,
        });
        let reply = connection.call("POST", "/v1/campaigns", "", Some(&body))?;
        ensure!(
            reply.status == 201,
            "creating campaign {} fails with {} {}",
            self.id,
            reply.status,
            reply.body
        );
        Ok(())
    }
}

/// A claim of one user.
#[derive(Clone, Debug)]
pub(crate) struct Claim {
    pub(crate) campaign: Arc<Campaign>,
    pub(crate) user: String,
    /// `Idempotency-Key`, empty for none.
    pub(crate) key: &'static str,
}

impl Claim {
    pub(crate) fn send(&self, connection: &mut Connection) -> std::io::Result<Reply> {
        let path = format!("/v1/campaigns/{}/claims", self.campaign.id);
        connection.call("POST", &path, self.key, Some(&json!({"user": self.user})))
    }
}

/// An acknowledged win.
#[derive(Clone, Debug)]
pub(crate) struct Win {
    pub(crate) claim: Claim,
    pub(crate) rank: u64,
    /// Coupon code. Absent until the win is confirmed.
    pub(crate) code: Option<String>,
    /// Whether a redemption was acknowledged.
    pub(crate) is_redeemed: bool,
    /// When the response was read.
    pub(crate) at: Instant,
    /// Whether this claim won. Otherwise the user had already won before.
    pub(crate) is_new: bool,
}

/// Responses that the clients received.
#[derive(Default)]
pub(crate) struct LoadResult {
    pub(crate) wins: Vec<Win>,
    /// Claims without a final response.
    pub(crate) unknown: Vec<Claim>,
    pub(crate) statuses: BTreeMap<u16, u64>,
    /// Number of responses with status 429 or 503 that lack `Retry-After`.
    pub(crate) no_retry_after: u64,
    /// When each response was read, and how long it took.
    pub(crate) latencies: Vec<(Instant, Duration)>,
}

impl LoadResult {
    pub(crate) fn merge(mut self, other: LoadResult) -> LoadResult {
        self.wins.extend(other.wins);
        self.unknown.extend(other.unknown);
        self.latencies.extend(other.latencies);
        self.no_retry_after += other.no_retry_after;
        for (status, count) in other.statuses {
            *self.statuses.entry(status).or_default() += count;
        }
        self
    }
}

/// Running clients.
pub(crate) struct Load {
    stop: Arc<AtomicBool>,
    claims: Arc<AtomicU64>,
    clients: Vec<JoinHandle<LoadResult>>,
}

impl Load {
    /// Starts clients that claim from these campaigns. User names begin with `name`.
    pub(crate) fn start(
        address: SocketAddr,
        campaigns: &[Campaign],
        name: &str,
        random: &mut fastrand::Rng,
    ) -> Load {
        let stop = Arc::new(AtomicBool::new(false));
        let claims = Arc::new(AtomicU64::new(0));
        let campaigns: Vec<_> = campaigns.iter().cloned().map(Arc::new).collect();
        let client = |number: u64| {
            let client = Client {
                address,
                connection: None,
                campaigns: campaigns.clone(),
                name: format!("{name}-{number}"),
                shared: format!("{name}-shared"),
                random: random.fork(),
                claims: 0,
                all_claims: claims.clone(),
                result: LoadResult::default(),
            };
            let stop = stop.clone();
            thread::spawn(move || client.run(&stop))
        };
        let clients = (0..CLIENTS).map(client).collect();
        Load { stop, claims, clients }
    }

    /// Number of claims that got a final response so far.
    pub(crate) fn claims(&self) -> u64 {
        self.claims.load(Relaxed)
    }

    /// Stops the clients after their current claim, and merges their results.
    pub(crate) fn stop(self) -> LoadResult {
        self.stop.store(true, Relaxed);
        let results = self.clients.into_iter().map(|client| client.join().expect("clients do not panic"));
        results.reduce(LoadResult::merge).unwrap_or_default()
    }
}

struct Client {
    address: SocketAddr,
    connection: Option<Connection>,
    campaigns: Vec<Arc<Campaign>>,
    name: String,
    /// Name prefix of users that claim on several connections at once.
    shared: String,
    random: fastrand::Rng,
    /// Number of new claims so far.
    claims: u64,
    /// Number of final responses of all clients.
    all_claims: Arc<AtomicU64>,
    result: LoadResult,
}

impl Client {
    fn run(mut self, stop: &AtomicBool) -> LoadResult {
        while !stop.load(Relaxed) {
            let claim = self.next_claim();
            if self.send(claim) {
                self.all_claims.fetch_add(1, Relaxed);
            } else {
                thread::sleep(RETRY_DELAY);
            }
        }
        self.result
    }

    /// Returns a claim of a new user, of an earlier user, or of a user that other clients use too.
    fn next_claim(&mut self) -> Claim {
        let campaign = self.campaigns[self.random.usize(..self.campaigns.len())].clone();
        self.claims += 1;
        let user = match self.random.u32(..10) {
            0 => format!("{}-{}", self.shared, self.random.u32(..200)),
            1 | 2 => format!("{}-{}", self.name, self.random.u64(..self.claims)),
            _ => format!("{}-{}", self.name, self.claims),
        };
        let key = match *campaign {
            Campaign { per_user_limit: 2.., .. } => ["k1", "k2", "k3"][self.random.usize(..3)],
            // Without a key, a claim after an expired win is a new one, so the judge would not see that win
            // again.
            Campaign { hold_seconds: 1.., .. } => "k1",
            _ => "",
        };
        Claim { campaign, user, key }
    }

    /// Sends a claim. Returns whether the response is final.
    fn send(&mut self, claim: Claim) -> bool {
        let connection = match self.connection.take() {
            Some(connection) => Ok(connection),
            None => Connection::open(self.address),
        };
        // Without a connection no claim was sent.
        let Ok(mut connection) = connection else { return false };
        let start = Instant::now();
        let Ok(reply) = claim.send(&mut connection) else {
            self.result.unknown.push(claim);
            return false;
        };
        let at = Instant::now();
        self.result.latencies.push((at, at - start));
        *self.result.statuses.entry(reply.status).or_default() += 1;
        let win = parse_win(&claim, &reply, at);
        if matches!(reply.status, 429 | 503) {
            self.result.no_retry_after += u64::from(!reply.retry_after);
            self.result.unknown.push(claim.clone());
        }
        self.connection = Some(connection);
        if let Some(mut win) = win {
            if win.is_new {
                self.follow_up(&mut win);
            }
            self.result.wins.push(win);
        }
        !matches!(reply.status, 429 | 503)
    }

    /// Confirms half of the reservations, cancels a quarter, and lets the others expire. Redeems a tenth of
    /// the other coupons. Adds what the server has acknowledged to the win.
    fn follow_up(&mut self, win: &mut Win) {
        let Claim { campaign, user, .. } = &win.claim;
        let of_claim = |action| format!("/v1/campaigns/{}/claims/{user}/{action}", campaign.id);
        let which = json!({"rank": win.rank});
        match (&win.code, self.random.u32(..20)) {
            (None, 0..10) => {
                let confirmed =
                    self.post(&of_claim("confirm"), Some(&json!({"rank": win.rank, "order": win.rank})));
                win.code = confirmed.and_then(|reply| Some(reply.body["code"].as_str()?.to_owned()));
            }
            (None, 10..15) if campaign.cancels => drop(self.post(&of_claim("cancel"), Some(&which))),
            (Some(code), 0..2) => {
                let path = format!("/v1/coupons/{code}/redeem?campaign={}", campaign.id);
                win.is_redeemed = self.post(&path, Some(&json!({"by": "till"}))).is_some();
            }
            _ => {}
        }
    }

    /// Returns the response if it is a success.
    fn post(&mut self, path: &str, body: Option<&Value>) -> Option<Reply> {
        let mut connection = self.connection.take()?;
        let reply = connection.call("POST", path, "", body).ok()?;
        self.connection = Some(connection);
        (reply.status == 200).then_some(reply)
    }
}

/// Returns the win in a response, if there is one.
pub(crate) fn parse_win(claim: &Claim, reply: &Reply, at: Instant) -> Option<Win> {
    if !matches!(reply.status, 200 | 201) {
        return None;
    }
    let rank = reply.body["rank"].as_u64()?;
    let code = reply.body["code"].as_str().map(String::from);
    let is_redeemed = reply.body["state"] == "redeemed";
    Some(Win { claim: claim.clone(), rank, code, is_redeemed, at, is_new: reply.body["verdict"] == "won" })
}
