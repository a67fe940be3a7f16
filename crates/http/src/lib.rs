//! The HTTP API. The table of routes is here; `caller::access` decides who may call them. Claims are the hot path: `server` reads
//! plain requests without hyper, and answers claims beneath the router.
//!
//! The handlers are in `staff`, `shop` and `customers`, by who calls them. Each module uses only those after it in this order:
//! `server`, `staff`, `shop`, `customers`, `caller`, `view`, `wire`, `host`.

mod caller;
mod customers;
mod host;
mod server;
mod shop;
mod staff;
mod view;
mod wire;

use std::{
    sync::{Arc, OnceLock, RwLock},
    time::{Duration, Instant},
};

use axum::{
    Router,
    body::Body,
    extract::DefaultBodyLimit,
    http::{HeaderMap, Uri},
    middleware,
    response::{IntoResponse, Redirect, Response},
    routing::{MethodRouter, delete, get, post, put},
};
use caller::{
    access::{self, ACT_FOR_USER, ADMINISTER, Access, CANCEL, OPERATE, READ, READ_USER, REDEEM},
    session, wall_pass,
};
pub use caller::{
    jwt::{JwtConfig, KeySource, KeyUrl, Verifier},
    origin::WebOrigin,
    port::Port,
    user::UserSource,
};
pub use customers::presses::Presses;
use customers::{
    answer_times::AnswerTimes,
    claims, event_page,
    pictures::Pictures,
    streams::{self, Streams},
    symbols,
};
use dibs_audit::{Audit, AuditError};
use dibs_client::ClientConfig;
use dibs_console::Offer;
pub use dibs_console::Shop;
use dibs_flow::{Flow, Line, Settings};
use dibs_keys::TokenHash;
use dibs_model::{Command, Verdict};
use dibs_saga::runtime::Sagas;
use futures_util::future::BoxFuture;
pub use host::{Advanced, ErasureQueue, ErasureState, Host, Misfit, RehearsalResult, Rehearse, TestClock};
use hyper::StatusCode;
pub use server::{
    Endpoint,
    pause::{SHORT_PAUSE, serve_pause},
    room::Capacity,
    serve,
    tls::Tls,
};
use shop::{checkout, coupons, guesses::Guesses};
pub use staff::prometheus::Metrics;
use staff::{
    actions::{self, Actions},
    api_keys, campaigns, checks, clock, codes,
    dead_letters::{self, DeadLetters},
    draw, erasures,
    ledger::{self, LedgerPing},
    live::{self, Proofs},
    ops::{self, Audits},
    overview, pages, people, plans, refused_events, rehearsal, results, sagas, take_over, winners,
};
use tokio::sync::{Mutex, watch};
use view::draw::Verifications;
use wire::problem::Problem;

/// Recent claims that mean a rush.
const RUSH_CLAIMS: u64 = 500;
/// Largest body of a request, in bytes.
const BODY_BYTES: usize = 64 * 1024;
/// Largest body with the definition of a campaign, in bytes. It has room for the spaces of a file.
const DEFINITION_BYTES: usize = 1024 * 1024;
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
    actions: Actions,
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
            actions: Actions::new(),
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

    /// Sends a command to a campaign. Refuses it here if only the campaign's older rules would accept it.
    pub(crate) async fn send(
        &self,
        id: &str,
        command: &Command<'_>,
        actor: &str,
    ) -> Result<Verdict, Problem> {
        let partition = self.flow.partition(id);
        let refusal = {
            let state = partition.state();
            let campaign = state.campaign(id).ok_or_else(|| Problem::unknown_campaign(id))?;
            campaign.missing_safeguard(command, dibs_flow::now().max(state.now()))
        };
        match refusal {
            Some(verdict) => Ok(verdict),
            None => Ok(partition.command(id, command, actor).await?.verdict),
        }
    }

    /// What the page of a campaign says and shows.
    pub(crate) fn offer(&self, id: &str) -> Offer {
        self.shop.offer(id, self.flow.settings().page(id).as_deref())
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

/// A path with a method, and who may call it.
type Route = (Access, &'static str, MethodRouter<Arc<App>>);

/// Every route. Claims come here only if their path is percent-encoded.
fn routes() -> impl Iterator<Item = Route> {
    campaign_routes().into_iter().chain(other_routes())
}

fn campaign_routes() -> Vec<Route> {
    use Access::{Anyone, Key, User};
    let (import, definition) = (DefaultBodyLimit::max(IMPORT_BYTES), DefaultBodyLimit::max(DEFINITION_BYTES));
    let picture = DefaultBodyLimit::max(pages::PICTURE_BYTES);
    vec![
        (Key(OPERATE), "/v1/campaigns", post(plans::create).layer(definition)),
        (Anyone, "/v1/campaigns", get(campaigns::list)),
        (Anyone, "/v1/campaigns/{id}", get(campaigns::show)),
        (Key(OPERATE), "/v1/campaigns/{id}/change", post(plans::change).layer(definition)),
        (Key(OPERATE), "/v1/campaigns/{id}/apply", post(plans::apply).layer(definition)),
        (Key(OPERATE), "/v1/campaigns/{id}/publish", post(plans::publish)),
        (Key(OPERATE), "/v1/campaigns/{id}/draw", post(draw::draw)),
        (Key(READ_USER), "/v1/campaigns/{id}/draw/entries", get(draw::entries)),
        (Key(OPERATE), "/v1/campaigns/{id}/restock", post(campaigns::restock)),
        (Key(OPERATE), "/v1/campaigns/{id}/pause", post(campaigns::pause)),
        (Key(OPERATE), "/v1/campaigns/{id}/resume", post(campaigns::resume)),
        (Key(OPERATE), "/v1/campaigns/{id}/close", post(campaigns::close)),
        (Key(OPERATE), "/v1/campaigns/{id}/codes", post(codes::import).layer(import)),
        (Key(OPERATE), "/v1/campaigns/{id}/codes", get(codes::list)),
        (Key(OPERATE), "/v1/campaigns/{id}/codes/remove", post(codes::remove).layer(import)),
        (Key(READ_USER), "/v1/campaigns/{id}/changes", get(campaigns::changes)),
        (Anyone, "/v1/campaigns/{id}/status", get(event_page::status)),
        (Anyone, "/v1/campaigns/{id}/choices", get(customers::choices::show)),
        (Anyone, "/e/{id}", get(event_page::show).post(event_page::press)),
        (Anyone, "/v1/campaigns/{id}/opening", get(customers::presses::opening)),
        (Key(READ_USER), "/v1/campaigns/{id}/presses", get(staff::presses::of_user)),
        (Key(READ_USER), "/v1/campaigns/{id}/coupons", get(coupons::of_campaign)),
        (Anyone, "/v1/campaigns/{id}/events", get(streams::events)),
        (claims::ACCESS, "/v1/campaigns/{id}/claims", post(claims::routed)),
        (User(READ_USER), "/v1/campaigns/{id}/claims/{user}", get(claims::show)),
        (User(ACT_FOR_USER), "/v1/campaigns/{id}/claims/{user}/confirm", post(claims::confirm)),
        (User(ACT_FOR_USER), "/v1/campaigns/{id}/claims/{user}/cancel", post(claims::cancel)),
        (Key(READ_USER), "/v1/campaigns/{id}/live", get(live::show)),
        (Key(OPERATE), "/v1/campaigns/{id}/proof", post(live::prove)),
        (Key(OPERATE), "/v1/campaigns/{id}/rehearsal", post(rehearsal::rehearse)),
        (Key(READ_USER), "/v1/campaigns/{id}/wall-pass", get(wall_pass::show)),
        (Key(READ_USER), "/v1/campaigns/{id}/checks", get(checks::show)),
        (Key(READ), "/v1/campaigns/{id}/page", get(pages::show)),
        (Key(OPERATE), "/v1/campaigns/{id}/page", put(pages::replace)),
        (Key(OPERATE), "/v1/pictures", post(pages::add_picture).layer(picture)),
        (Key(OPERATE), "/v1/code-files", post(codes::preview).layer(import)),
        (Key(READ_USER), "/v1/campaigns/{id}/results", get(results::show)),
        (Key(READ_USER), "/v1/campaigns/{id}/winners", get(winners::list)),
        (Key(READ_USER), "/v1/campaigns/{id}/winners.xlsx", get(winners::export)),
        (Anyone, "/v1/symbols", post(symbols::make)),
    ]
}

fn other_routes() -> Vec<Route> {
    use Access::{Always, Anyone, Key, User};
    vec![
        (Key(READ), "/v1/coupons/{code}", get(coupons::show)),
        (Key(REDEEM), "/v1/coupons/{code}/redeem", post(checkout::redeem)),
        (Key(REDEEM), "/v1/coupons/{code}/unredeem", post(checkout::unredeem)),
        (Key(CANCEL), "/v1/coupons/{code}/cancel", post(checkout::cancel)),
        (User(READ_USER), "/v1/users/{user}/coupons", get(coupons::of_user)),
        (Key(ADMINISTER), "/v1/api-keys", post(api_keys::create)),
        (Key(ADMINISTER), "/v1/api-keys", get(api_keys::list)),
        (Key(ADMINISTER), "/v1/api-keys/{name}", delete(api_keys::revoke)),
        (Key(OPERATE), "/v1/dead-letters", get(dead_letters::list)),
        (Key(OPERATE), "/v1/dead-letters/{topic}", get(dead_letters::show)),
        (Key(OPERATE), "/v1/dead-letters/{topic}/replay", post(dead_letters::replay)),
        (Key(OPERATE), "/v1/dead-letters/{topic}/drop", post(dead_letters::drop)),
        (Key(READ_USER), "/v1/sagas", get(sagas::list)),
        (Key(OPERATE), "/v1/sagas", post(sagas::act)),
        (Key(ACT_FOR_USER), "/v1/sagas/{saga}", post(shop::sagas::start)),
        (Key(READ_USER), "/v1/sagas/{saga}", get(sagas::show)),
        (Key(READ_USER), "/v1/take-over", get(take_over::show)),
        (Key(OPERATE), "/v1/take-over/receipts", post(take_over::receipts)),
        (Key(OPERATE), "/v1/audit", post(ops::audit)),
        (Key(READ_USER), "/v1/overview", get(overview::show)),
        (Key(READ), "/v1/people", get(people::find)),
        (Key(OPERATE), "/v1/refused-events", get(refused_events::list)),
        (Key(OPERATE), "/v1/refused-events", post(refused_events::retry)),
        (Key(OPERATE), "/v1/refused-events/{id}", get(refused_events::show)),
        (Key(OPERATE), "/v1/refused-events/{id}", delete(refused_events::skip)),
        (Key(READ_USER), "/v1/ledger", get(ledger::show)),
        (Key(READ_USER), "/v1/actions", get(actions::list)),
        (Anyone, "/v1/session", post(session::sign_in)),
        (Anyone, "/v1/session", get(session::show)),
        (Anyone, "/v1/session", delete(session::sign_out)),
        (Always, "/v1/clock", get(clock::show)),
        (Key(OPERATE), "/v1/clock/advance", post(clock::advance)),
        (Always, "/v1/keys", get(ops::keys)),
        (Always, "/v1/openapi.json", get(ops::openapi)),
        (Always, "/healthz", get(ops::health)),
        (Always, "/readyz", get(ops::ready)),
        (Always, "/metrics", get(ops::metrics)),
        (Key(OPERATE), "/v1/erasures", post(erasures::start)),
        (Key(OPERATE), "/v1/erasures/{id}", get(erasures::show)),
    ]
}

/// The files of the console. Everybody may read them, because the data come from the routes above.
async fn console(uri: Uri, headers: HeaderMap) -> Response {
    let Some(file) = uri.path().strip_prefix("/console/") else {
        // Relative, because a gateway may add a prefix.
        return Redirect::permanent("console/").into_response();
    };
    match dibs_console::respond(file, &headers) {
        Some(response) => response.map(Body::new),
        None => Problem::no_such_route().into_response(),
    }
}

pub(crate) fn router(app: &Arc<App>, port: Port) -> Router {
    let mut router = Router::new();
    for (access, path, handler) in routes().filter(|(_, path, _)| port.serves(path)) {
        let access = port.restrict(access);
        let authorize = middleware::from_fn_with_state((app.clone(), access, path), access::authorize);
        router = router.route(path, handler.route_layer(authorize));
    }
    let console_paths: &[&str] = match port {
        Port::Main => &["/console", "/console/", "/console/{*file}"],
        // The event page has the same icon.
        Port::Public => &["/console/icon.svg"],
    };
    for path in console_paths {
        router = router.route(path, get(console));
    }
    router
        .fallback(event_page::file)
        .method_not_allowed_fallback(|| async {
            Problem::new(StatusCode::METHOD_NOT_ALLOWED, "method_not_allowed", "This route has other methods")
        })
        .layer(DefaultBodyLimit::max(BODY_BYTES))
        .with_state(app.clone())
}
