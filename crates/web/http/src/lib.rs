//! The transport of the HTTP API, and what customers call. Claims are the hot path: `server` reads plain
//! requests without hyper, and answers claims beneath the router. `dibs-routes` has that router, and the
//! handlers of staff and shop.
//!
//! Each module uses only those after it in this order: `server`, `customers`, `caller`, `view`, `wire`.

pub mod caller;
pub mod customers;
mod server;
pub mod view;
pub mod wire;

use std::{
    sync::{
        Arc, RwLock,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use caller::known_users::GrantIndexes;
pub use caller::{
    customer_rights::CUSTOMERS_COULD_CLAIM,
    jwt::{JwtConfig, KeySource, KeyUrl, LoginHealth, Verifier},
    origin::WebOrigin,
    port::Port,
    user::UserSource,
};
pub use customers::presses::Presses;
use customers::{answer_times::AnswerTimes, pictures::Pictures, rejections::Rejections, streams::Streams};
use dibs_console::Offer;
pub use dibs_console::Shop;
use dibs_flow::{Answer, Flow, Line, Settings, SettingsError};
use dibs_keys::{Secret, TokenHash};
use dibs_model::{Command, Offset, Verdict};
use ipnet::IpNet;
pub use server::{
    Endpoint,
    limiter::Capacity,
    pause::{SHORT_PAUSE, serve_pause},
    serve,
    tls::Tls,
};
use tokio::sync::watch;
use view::draw::Verifications;
use wire::problem::{Problem, ProblemType};

/// Recent claims that mean a rush.
const RUSH_CLAIMS: u64 = 500;
/// Largest body of a request, in bytes.
pub const BODY_BYTES: usize = 64 * 1024;

/// Limits on how long a client may take. A slow client occupies a connection and memory.
pub struct Timeouts {
    /// Time for the first request of a connection to arrive. Later, the connection is closed after 62 times
    /// as long without a request.
    pub idle: Duration,
    /// Time for a body to arrive, after the headers.
    pub body: Duration,
    /// Time for the body of a code import to arrive. It may be a thousand times as large.
    pub import: Duration,
}

impl Default for Timeouts {
    fn default() -> Timeouts {
        Timeouts {
            idle: Duration::from_secs(15),
            body: Duration::from_secs(10),
            import: Duration::from_secs(300),
        }
    }
}

/// Settings of the API.
pub struct ApiConfig {
    /// Where the user of a request is named.
    pub users: UserSource,
    /// Who may name a user in a header, apart from this machine.
    pub trusted_proxies: Vec<IpNet>,
    /// An API key with the role admin that is not in the log.
    pub admin_key: Option<String>,
    /// How long a client may take.
    pub timeouts: Timeouts,
    /// Largest number of open event streams.
    pub event_streams: usize,
    /// Web pages of other sites that may use the API.
    pub allowed_origins: Vec<WebOrigin>,
    /// Why the shop's table lets no coupon be cancelled, and what to add to its mapping.
    pub cancellation_obstacle: Option<&'static str>,
}

/// State of the transport, and of the handlers of customers.
pub struct App {
    /// The log, and the state of all campaigns.
    pub flow: Arc<Flow>,
    /// The order of arrival, over all ports.
    line: Arc<Line>,
    /// `None` if attempts are not recorded.
    pub presses: Option<Presses>,
    /// Where the user of a request is named.
    pub users: UserSource,
    trusted_proxies: Vec<IpNet>,
    admin_key: RwLock<Option<TokenHash>>,
    /// Signs links for a wall, and hides idempotency keys. All nodes have the same one.
    pub secret: Secret,
    allowed_origins: Vec<WebOrigin>,
    cancellation_obstacle: Option<&'static str>,
    /// How long a client may take.
    pub timeouts: Timeouts,
    /// The open event streams.
    pub streams: Streams,
    stop: watch::Receiver<bool>,
    is_stop_announced: AtomicBool,
    /// How long the latest claims have taken.
    pub answer_times: AnswerTimes,
    rejections: Rejections,
    verifications: Verifications,
    /// The defaults of all event pages.
    pub shop: Shop,
    pictures: Pictures,
    grant_indexes: GrantIndexes,
    /// The certificate, if a port has HTTPS.
    pub tls: Option<Tls>,
}

impl App {
    /// Creates the state that the handlers of customers share. `stop` ends event streams when the server
    /// stops.
    pub fn new(flow: Arc<Flow>, secret: Secret, config: ApiConfig, stop: watch::Receiver<bool>) -> App {
        if let UserSource::Jwt(verifier) = &config.users {
            verifier.register_metrics();
        }

        App {
            flow,
            line: Arc::default(),
            presses: None,
            users: config.users,
            trusted_proxies: config.trusted_proxies,
            admin_key: RwLock::new(config.admin_key.as_deref().map(TokenHash::of)),
            secret,
            allowed_origins: config.allowed_origins,
            cancellation_obstacle: config.cancellation_obstacle,
            timeouts: config.timeouts,
            streams: Streams::new(config.event_streams),
            stop,
            is_stop_announced: AtomicBool::new(false),
            answer_times: AnswerTimes::new(Instant::now()),
            rejections: Rejections::default(),
            verifications: Verifications::default(),
            shop: Shop::default(),
            pictures: Pictures::default(),
            grant_indexes: GrantIndexes::default(),
            tls: None,
        }
    }

    /// Whether the server has answered many claims in the last seconds.
    pub fn is_in_rush(&self) -> bool {
        self.answer_times.summary(Instant::now()).is_some_and(|latest| latest.count >= RUSH_CLAIMS)
    }

    /// Asks load balancers to send no more requests, because the server stops soon.
    pub fn announce_stop(&self) {
        self.is_stop_announced.store(true, Ordering::Relaxed);
    }

    /// Whether [`App::announce_stop`] was called.
    pub fn is_stop_announced(&self) -> bool {
        self.is_stop_announced.load(Ordering::Relaxed)
    }

    /// Presents the event page as this shop's.
    pub fn with_shop(self, shop: Shop) -> App {
        App { shop, ..self }
    }

    /// Records the attempts of this server.
    pub fn with_presses(self, presses: Option<Presses>) -> App {
        App { presses, ..self }
    }

    /// Lets checks and metrics report the certificate.
    pub fn with_tls(self, tls: Option<Tls>) -> App {
        App { tls, ..self }
    }

    /// Replaces the configured admin key. The old one is invalid at once.
    pub fn set_admin_key(&self, key: Option<&str>) {
        *self.admin_key.write().expect("no panic while locked") = key.map(TokenHash::of);
    }

    /// The key of `--admin-key`.
    pub fn admin_key(&self) -> Option<TokenHash> {
        *self.admin_key.read().expect("no panic while locked")
    }

    /// Appends a command to a campaign's log, and waits for its verdict. Also returns the offset of its
    /// record.
    ///
    /// A campaign with an older rules version accepts some harmful commands that the newest rules refuse.
    /// Those are refused here, without a record, so the offset is `None`.
    pub async fn send(
        &self,
        id: &str,
        command: &Command<'_>,
        actor: &str,
        revision: Option<u64>,
    ) -> Result<(Verdict, Option<Offset>), Problem> {
        let partition = self.flow.partition(id);
        let refusal = {
            let state = partition.state();
            match state.campaign(id) {
                None if matches!(command, Command::Create(_)) => None,
                None => return Err(Problem::unknown_campaign(id)),
                Some(campaign) => campaign.missing_safeguard(command, dibs_flow::now().max(state.now())),
            }
        };
        if let Some(verdict) = refusal {
            return Ok((verdict, None));
        }

        let Answer { verdict, offset, .. } = partition.command_at(id, command, actor, revision).await?;
        let is_cancel = matches!(command, Command::Cancel { .. });
        let verdict = if is_cancel { partition.finish_cancel(id, verdict).await } else { verdict };
        Ok((verdict, Some(offset)))
    }

    /// Adds what the mapping of the shop's table lacks to the rejection of a cancellation or a replacement.
    pub fn with_cancellation_obstacle(&self, rejection: Problem) -> Problem {
        match self.cancellation_obstacle {
            Some(obstacle) if rejection.is(ProblemType::InUse) => rejection
                .detail(obstacle)
                .with(|members| members.title = "Dibs cannot cancel rows of your coupon table".into()),
            _ => rejection,
        }
    }

    /// What the page of a campaign says and shows.
    pub fn offer(&self, id: &str) -> Offer {
        self.shop.offer(id, self.flow.settings().page(id).1.as_deref())
    }

    /// Reads or writes settings on a thread that may wait for the disk.
    pub async fn with_settings<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Settings) -> Result<T, SettingsError> + Send + 'static,
    ) -> Result<T, Problem> {
        let flow = self.flow.clone();
        let done = tokio::task::spawn_blocking(move || work(flow.settings()));
        done.await.expect("settings do not panic").map_err(|error| match error {
            SettingsError::Write(error) if error.is_too_large => {
                Problem::new(ProblemType::TooLarge).detail(error)
            }
            error => Problem::unavailable(error),
        })
    }

    /// Whether only staff may know of this campaign.
    pub fn is_draft(&self, id: &str) -> bool {
        self.flow.partition(id).state().is_draft(id)
    }

    /// Waits until the server is told to stop.
    pub async fn stopping(&self) {
        let mut stop = self.stop.clone();
        // An error means that the sender was dropped, which also ends the server.
        let _ = stop.wait_for(|is_stopped| *is_stopped).await;
    }
}
