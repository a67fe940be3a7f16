//! The HTTP API. `routes` has the table of routes, and `write` carries out what staff change. Claims are the hot path: `server` reads
//! plain requests without hyper, and answers claims beneath the router.
//!
//! The handlers are in `staff`, `shop` and `customers`, by who calls them. Each module uses only those after it in this order:
//! `server`, `routes`, `staff`, `shop`, `customers`, `write`, `caller`, `view`, `wire`, `host`.

mod caller;
mod customers;
mod host;
mod routes;
mod server;
mod shop;
mod staff;
mod view;
mod wire;
mod write;

use std::{
    sync::{Arc, OnceLock, RwLock},
    time::{Duration, Instant},
};

pub use caller::{
    jwt::{JwtConfig, KeySource, KeyUrl, Verifier},
    origin::WebOrigin,
    port::Port,
    user::UserSource,
};
pub use customers::presses::Presses;
use customers::{answer_times::AnswerTimes, pictures::Pictures, streams::Streams};
use dibs_audit::{Audit, AuditError};
use dibs_client::ClientConfig;
use dibs_console::Offer;
pub use dibs_console::Shop;
use dibs_flow::{Answer, Flow, Line, Settings};
use dibs_keys::TokenHash;
use dibs_model::{Command, Offset, Verdict};
use dibs_saga::runtime::Sagas;
use futures_util::future::BoxFuture;
pub use host::{Advanced, ErasureQueue, ErasureState, Host, Misfit, RehearsalResult, Rehearse, TestClock};
pub use routes::{RouteKind, route_table};
pub use server::{
    Endpoint,
    pause::{SHORT_PAUSE, serve_pause},
    room::Capacity,
    serve,
    tls::Tls,
};
use shop::guesses::Guesses;
pub use staff::prometheus::Metrics;
use staff::{dead_letters::DeadLetters, ledger::LedgerPing, live::Proofs, ops::Audits};
use tokio::sync::{Mutex, watch};
use view::draw::Verifications;
use wire::problem::Problem;
use write::Turns;

/// Recent claims that mean a rush.
const RUSH_CLAIMS: u64 = 500;
/// Largest body of a request, in bytes.
const BODY_BYTES: usize = 64 * 1024;
/// Largest body of a code import, in bytes.
pub const IMPORT_BYTES: usize = 64 * 1024 * 1024;

/// Limits on how long a client may take. A slow client occupies a connection and memory.
pub struct Timeouts {
    /// Time for the first request of a connection to arrive. Later, the connection is closed after six times as long without a request.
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
    /// Whether claiming, confirming and cancelling need an API key.
    pub is_backend_only: bool,
    /// An API key with the role admin that is not in the log.
    pub admin_key: Option<String>,
    /// How long a client may take.
    pub timeouts: Timeouts,
    /// Largest number of open event streams.
    pub event_streams: usize,
    /// Web pages of other sites that may use the API.
    pub allowed_origins: Vec<WebOrigin>,
}

/// Compares log and ledger. A function, so that the API does not depend on a database.
pub type Auditor = Box<dyn Fn() -> BoxFuture<'static, Result<Audit, AuditError>> + Send + Sync>;

/// State that all handlers share.
pub struct App {
    flow: Arc<Flow>,
    /// The order of arrival, over all ports.
    line: Arc<Line>,
    auditor: Auditor,
    /// `None` if the server runs no sagas.
    sagas: Option<Sagas>,
    /// `None` if presses are not recorded.
    presses: Option<Presses>,
    users: UserSource,
    is_backend_only: bool,
    admin_key: RwLock<Option<TokenHash>>,
    allowed_origins: Vec<WebOrigin>,
    timeouts: Timeouts,
    streams: Streams,
    guesses: Guesses,
    dead_letters: DeadLetters,
    metrics: Metrics,
    stop: watch::Receiver<bool>,
    /// `None` only in tests.
    host: Option<Host>,
    ledger: LedgerPing,
    answer_times: AnswerTimes,
    proofs: Proofs,
    verifications: Verifications,
    audits: Audits,
    turns: Turns,
    shop: Shop,
    pictures: Pictures,
    /// Set when a port with HTTPS is served.
    tls: OnceLock<Tls>,
    reading_codes: Arc<Mutex<()>>,
    /// Only one rehearsal runs at a time.
    rehearsing: Mutex<()>,
}

impl App {
    /// `kafka` has the dead letters. `stop` ends event streams when the server stops.
    pub fn new(
        flow: Arc<Flow>,
        auditor: Auditor,
        kafka: ClientConfig,
        config: ApiConfig,
        metrics: Metrics,
        stop: watch::Receiver<bool>,
    ) -> App {
        if let UserSource::Jwt(verifier) = &config.users
            && flow.settings().defaults() < 1
        {
            verifier.accept_any_audience();
        }
        let app = App {
            flow,
            line: Arc::default(),
            auditor,
            sagas: None,
            presses: None,
            users: config.users,
            is_backend_only: config.is_backend_only,
            admin_key: RwLock::default(),
            allowed_origins: config.allowed_origins,
            timeouts: config.timeouts,
            streams: Streams::new(config.event_streams),
            guesses: Guesses::default(),
            dead_letters: DeadLetters::new(kafka),
            metrics,
            stop,
            host: None,
            ledger: LedgerPing::default(),
            answer_times: AnswerTimes::new(Instant::now()),
            proofs: Proofs::default(),
            verifications: Verifications::default(),
            audits: Audits::default(),
            turns: Turns::default(),
            shop: Shop::default(),
            pictures: Pictures::default(),
            tls: OnceLock::new(),
            reading_codes: Arc::default(),
            rehearsing: Mutex::default(),
        };
        app.set_admin_key(config.admin_key.as_deref());
        app
    }

    /// Whether the server has answered many claims in the last seconds.
    pub fn is_in_rush(&self) -> bool {
        self.answer_times.summary(Instant::now()).is_some_and(|latest| latest.count >= RUSH_CLAIMS)
    }

    /// Adds the sagas of this server.
    pub fn with_sagas(self, sagas: Option<Sagas>) -> App {
        App { sagas, ..self }
    }

    /// Adds the functions of the server.
    pub fn with_host(self, host: Host) -> App {
        App { host: Some(host), ..self }
    }

    /// Presents the event page as this shop's.
    pub fn with_shop(self, shop: Shop) -> App {
        App { shop, ..self }
    }

    /// Records the presses of this server.
    pub fn with_presses(self, presses: Option<Presses>) -> App {
        App { presses, ..self }
    }

    /// Replaces the configured admin key. The old one is invalid at once.
    pub fn set_admin_key(&self, key: Option<&str>) {
        *self.admin_key.write().expect("no panic while locked") = key.map(TokenHash::of);
    }

    fn admin_key(&self) -> Option<TokenHash> {
        *self.admin_key.read().expect("no panic while locked")
    }

    /// Sends a command to a campaign. Refuses it here if only the campaign's older rules would accept it. Returns the verdict, and
    /// the offset if the log has the command.
    pub(crate) async fn send(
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
        Ok((verdict, Some(offset)))
    }

    /// What the page of a campaign says and shows.
    pub(crate) fn offer(&self, id: &str) -> Offer {
        self.shop.offer(id, self.flow.settings().page(id).1.as_deref())
    }

    /// Reads or writes settings on a thread that may wait for the disk.
    pub(crate) async fn with_settings<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Settings) -> Result<T, String> + Send + 'static,
    ) -> Result<T, Problem> {
        let flow = self.flow.clone();
        let done = tokio::task::spawn_blocking(move || work(flow.settings()));
        done.await.expect("settings do not panic").map_err(Problem::unavailable)
    }

    /// `None` if the time is real.
    pub(crate) fn test_clock(&self) -> Option<&TestClock> {
        self.host.as_ref()?.test_clock.as_ref()
    }

    /// Whether only staff may know of this campaign.
    pub(crate) fn is_draft(&self, id: &str) -> bool {
        self.flow.partition(id).state().is_draft(id)
    }

    /// Waits until the server is told to stop.
    pub(crate) async fn stopping(&self) {
        let mut stop = self.stop.clone();
        // An error means that the sender was dropped, which also ends the server.
        let _ = stop.wait_for(|s| *s).await;
    }

    /// The metrics as Prometheus text. Gauges are read at this moment.
    pub(crate) fn render_metrics(&self) -> String {
        use std::fmt::Write;
        let mut text = self.metrics.render();
        let mut gauge = |name: &str, help: &str, value: &dyn Fn(&dibs_flow::Partition) -> u64| {
            let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} gauge");
            for p in self.flow.partitions() {
                let _ = writeln!(text, "{name}{{partition=\"{}\"}} {}", p.number, value(p));
            }
        };
        gauge("dibs_log_high_watermark", "Offset after the last durable record.", &|p| p.high_watermark());
        gauge("dibs_decided_offset", "Offset after the last decided record.", &|p| p.state().next_offset());
        gauge("dibs_issued_offset", "Offset up to which the ledger is written.", &|p| {
            p.issuance.next_offset()
        });
        gauge("dibs_issue_lag_records", "Decided records that the issuer has not read.", &|p| {
            p.state().next_offset().saturating_sub(p.issuance.next_offset())
        });
        gauge("dibs_in_flight", "Commands appended and not decided.", &|p| p.in_flight());
        gauge("dibs_issuing_stalled", "1 when no coupons reach the ledger.", &|p| {
            p.issuance.is_stalled().into()
        });
        gauge("dibs_coupons_refused", "Coupons that wait because the database refuses their rows.", &|p| {
            p.issuance.refused_count()
        });
        gauge("dibs_issuer_fenced", "1 when another issuer has taken over.", &|p| {
            p.issuance.is_fenced().into()
        });
        gauge(
            "dibs_draw_overdue_seconds",
            "Longest time for which a draw has waited since its round.",
            &|p| {
                let now = dibs_flow::now();
                p.state()
                    .due_draws(now)
                    .map(|(_, round)| now.0.abs_diff(round.at.0) / 1_000)
                    .max()
                    .unwrap_or(0)
            },
        );
        self.render_server_metrics(&mut text);
        text
    }

    fn render_server_metrics(&self, text: &mut String) {
        let mut gauge = |name: &str, help: &str, value: i64| {
            text.push_str(&format!("# HELP {name} {help}\n# TYPE {name} gauge\n{name} {value}\n"));
        };
        let waiting = dibs_takeover::unsettled(&self.flow).iter().filter(|campaign| campaign.waits).count();
        gauge("dibs_restore_waiting_campaigns", "Campaigns that are paused since a restore.", waiting as i64);
        if let Some(tls) = self.tls.get() {
            let left = (tls.validity().end().0 - dibs_flow::real_now().0) / 1_000;
            gauge("dibs_certificate_valid_seconds", "Time until the certificate of HTTPS expires.", left);
        }
        if let Some(at) = self.host.as_ref().and_then(|host| (host.last_backup)()) {
            let age = (dibs_flow::real_now().0 - at.0).max(0) / 1_000;
            gauge("dibs_backup_age_seconds", "Age of the latest successful backup.", age);
        }
    }
}
