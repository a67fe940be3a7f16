//! The pre-launch checks: what would make customers wait, or leave them without a response.

mod mistakes;
mod waits;

use std::{sync::Arc, time::Duration};

use axum::{Json, extract::State};
use dibs_api::{
    Time,
    campaigns::Users,
    intake::IntakeStatus,
    live::{CampaignCheck, CampaignChecks, CheckName, CheckValue},
};
use dibs_decide::{Campaign, Phase};
use dibs_flow::{
    now,
    rows::{Coupon, largest_row},
};
use dibs_health::{Activity, Report, TaskKind};
use dibs_http::{LoginHealth, READ_ONLY_LOGIN, Shop};
use dibs_model::{CampaignId, CampaignSpec, CodeSource, Timestamp};

use super::{
    ledger::{Ping, SLOW_US},
    readiness::{FREE_BYTES, claim_failure, is_backup_overdue, is_certificate_expiring},
};
use crate::{
    RouteState,
    caller::user::UserSource,
    host::{CheckFailed, DatabaseRisk, RowError, Unavailable},
    staff::{
        planning::plan,
        running::{codes, intake},
    },
    view,
    wire::{extract::Path, problem::Problem},
};

/// Difference between log and clock that customers would notice at the opening, in ms.
const CLOCK_MS: i64 = 1_000;
/// Longest wait for the inspection of the shop's table.
const TABLE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of reasons whose rejected events are counted.
const CAUSES: usize = 1_000;

pub(super) const LEFT_ALONE: &str = "Only one of several nodes still runs. Start the others. To go on with one node, \
                                     delete other-nodes.seen in its data directory";
const NO_DATA: &str = "this campaign has no data, so its coupons get no rows in the table";

/// What a check has found.
enum Finding {
    Opening {
        phase: Phase,
        opens_at: Timestamp,
    },
    Codes {
        imported: u64,
        stock: u64,
        needed: u64,
    },
    /// Only if units stay unsold for missing wins. `is_all`: no other unit is left.
    Withheld {
        units: u64,
        is_all: bool,
    },
    /// Log time never decreases. After the clock was set back, the log waits for it, and campaigns open by
    /// the log.
    Clock {
        log_ahead_ms: i64,
        /// After a jump, the server keeps its own time. If the clock is right, campaigns open late.
        jump_seconds: u64,
    },
    /// Only with HTTPS. `lasts`: it is valid now and at the next opening.
    Certificate {
        valid_until: Timestamp,
        lasts: bool,
    },
    /// Free bytes, or why they are unknown.
    Disk(Result<u64, String>),
    Database(Ping),
    /// Who says which customer claims.
    Claimers {
        proven_by: &'static str,
    },
    /// Only for a campaign whose page has texts. Without a known user, the page has no button.
    Page {
        has_button: bool,
    },
    /// `is_ready` is the response of `/readyz`.
    Log {
        is_ready: bool,
        ready: usize,
        partitions: usize,
        failure: Option<String>,
    },
    Events(Events),
    /// Only with an intake topic.
    Intake(IntakeStatus),
    /// Only with a coupon table: what it would reject.
    CouponTable(Result<(), RowError>),
    /// A risk in a coupon table that otherwise fits the campaign.
    TableWarning(String),
    /// Only for a page in use: its address for customers, and why that does not give the page.
    Link(Option<(String, Result<(), CheckFailed>)>),
    /// Only if the page needs a JWT, and cannot send customers to get one.
    SignIn,
    /// Only with JWTs.
    Login(LoginHealth),
    /// Only if the claims of identified customers get no verdict: the latest cause.
    RejectedClaims(String),
    /// Only before a draw: why the beacon would give no seed. `None` if an operator must draw.
    Beacon(Option<Result<(), CheckFailed>>),
    /// Only if coupons do not reach the ledger. `failure` holds for all of them.
    Issuing {
        refused: u64,
        failure: Option<String>,
    },
    /// Only if background tasks without a check of their own are failing. `is_vital`: every event needs one
    /// of them.
    Tasks {
        causes: Vec<String>,
        is_vital: bool,
    },
    /// Only without a cluster: time of the latest backup.
    Backup(Option<Timestamp>),
    /// Only if the log is in a database.
    Nodes {
        running: u64,
        is_left_alone: bool,
    },
    /// Only if a database has a risk that does no harm yet.
    Risk(DatabaseRisk),
    /// Only if `backend_only` keeps signed-in customers from claiming.
    ReadOnlyLogin,
}

/// Whether events reach their target.
struct Events {
    refused: Option<u64>,
    /// `None` if another relay publishes them. Only that one knows whether their target is away.
    failing_seconds: Option<u64>,
    /// Why they are delayed, or why that is unknown.
    error: Option<String>,
}

impl Finding {
    /// Whether the event can open despite this finding. A state that could not be read counts as a failure.
    fn is_ok(&self) -> bool {
        match *self {
            Finding::Opening { phase, .. } => {
                matches!(phase, Phase::Scheduled | Phase::Open | Phase::SoldOut)
            }
            Finding::Codes { imported, needed, .. } => imported >= needed,
            Finding::Withheld { is_all, .. } => !is_all,
            Finding::Page { has_button } => has_button,
            Finding::Certificate { lasts, .. } => lasts,
            Finding::Clock { log_ahead_ms, jump_seconds } => log_ahead_ms <= CLOCK_MS && jump_seconds == 0,
            Finding::Disk(Ok(free_bytes)) => free_bytes >= FREE_BYTES,
            Finding::Database(Ok(latency)) => latency <= SLOW_US,
            Finding::Log { is_ready, ready, partitions, .. } => is_ready && ready == partitions,
            Finding::Events(ref events) => events.refused == Some(0) && events.error.is_none(),
            Finding::Intake(ref status) => !status.is_failing(),
            Finding::CouponTable(ref fit) => fit.is_ok(),
            Finding::Login(health) => !matches!(health, LoginHealth::Refusing(_)),
            Finding::Beacon(ref answer) => !matches!(answer, Some(Err(_))),
            Finding::Issuing { ref failure, .. } => failure.is_none(),
            Finding::Tasks { is_vital, .. } => !is_vital,
            Finding::Risk(ref risk) => !risk.is_critical,
            // These are at most warnings.
            Finding::Backup(_)
            | Finding::Nodes { .. }
            | Finding::ReadOnlyLogin
            | Finding::TableWarning(_) => true,
            // A link that fails from here may work for customers: a server need not reach its own reverse
            // proxy.
            Finding::Link(_) | Finding::SignIn => true,
            Finding::Claimers { .. } => true,
            Finding::Disk(Err(_)) | Finding::Database(Err(_)) | Finding::RejectedClaims(_) => false,
        }
    }

    /// Whether a person should look at a finding that allows the opening.
    fn is_doubtful(&self) -> bool {
        match *self {
            Finding::Certificate { valid_until, .. } => is_certificate_expiring(valid_until),
            Finding::Intake(ref status) => status.problem.is_some(),
            Finding::Backup(at) => at.is_none_or(is_backup_overdue),
            Finding::Nodes { is_left_alone, .. } => is_left_alone,
            Finding::SignIn
            | Finding::Link(None | Some((_, Err(_))))
            | Finding::Login(LoginHealth::Untested | LoginHealth::Unverified)
            | Finding::Beacon(None)
            | Finding::TableWarning(_)
            | Finding::Withheld { .. }
            | Finding::Issuing { .. }
            | Finding::Tasks { .. }
            | Finding::ReadOnlyLogin
            | Finding::Risk(_) => true,
            _ => false,
        }
    }

    /// Converts the finding to the API's form: a name, the outcome, and the measured values.
    fn into_api(self) -> CampaignCheck {
        let ok = self.is_ok();
        let warning = ok && self.is_doubtful();

        let none = CheckValue::default();
        let (name, value) = match self {
            Finding::CouponTable(fit) => {
                (CheckName::CouponTable, CheckValue { error: message_of(fit), ..none })
            }
            Finding::TableWarning(why) => (CheckName::CouponTable, CheckValue { error: Some(why), ..none }),
            Finding::Intake(status) => (
                CheckName::Intake,
                CheckValue { error: status.problem.clone(), intake: Some(status), ..none },
            ),
            Finding::SignIn => (CheckName::SignIn, none),
            Finding::Link(followed) => {
                let (url, page) = followed.unzip();
                (CheckName::Link, CheckValue { url, error: page.and_then(message_of), ..none })
            }
            Finding::Opening { phase, opens_at } => {
                let state = Some(view::campaign_state(phase));
                (CheckName::Opening, CheckValue { state, opens_at: Some(Time(opens_at)), ..none })
            }
            Finding::Codes { imported, stock, needed } => {
                let missing_codes = (needed > imported).then(|| needed - imported);
                (
                    CheckName::Codes,
                    CheckValue { imported: Some(imported), stock: Some(stock), missing_codes, ..none },
                )
            }
            Finding::Withheld { units, .. } => {
                (CheckName::Withheld, CheckValue { withheld: Some(units), ..none })
            }
            Finding::Page { has_button } => {
                (CheckName::Page, CheckValue { has_button: Some(has_button), ..none })
            }
            Finding::Clock { log_ahead_ms, jump_seconds } => {
                let jump_seconds = Some(jump_seconds).filter(|seconds| *seconds > 0);
                (CheckName::Clock, CheckValue { log_ahead_ms: Some(log_ahead_ms), jump_seconds, ..none })
            }
            Finding::Certificate { valid_until, .. } => {
                (CheckName::Certificate, CheckValue { valid_until: Some(Time(valid_until)), ..none })
            }
            Finding::Disk(free) => {
                (CheckName::Disk, CheckValue { free_bytes: free.clone().ok(), error: free.err(), ..none })
            }
            Finding::Database(ping) => (
                CheckName::Database,
                CheckValue { latency_us: ping.clone().ok(), error: message_of(ping), ..none },
            ),
            Finding::Claimers { proven_by } => {
                (CheckName::Claimers, CheckValue { proven_by: Some(proven_by), ..none })
            }
            Finding::Log { ready, partitions, failure: error, .. } => (
                CheckName::Log,
                CheckValue { ready: Some(ready), partitions: Some(partitions), error, ..none },
            ),
            Finding::Login(LoginHealth::Refusing(why)) => {
                (CheckName::Login, CheckValue { error: Some(why.to_owned()), ..none })
            }
            Finding::RejectedClaims(why) => (CheckName::Login, CheckValue { error: Some(why), ..none }),
            Finding::Login(health) => {
                (CheckName::Login, CheckValue { is_tested: Some(health == LoginHealth::Working), ..none })
            }
            Finding::Beacon(answer) => {
                let draws_by_itself = Some(answer.is_some());
                (
                    CheckName::Beacon,
                    CheckValue { draws_by_itself, error: answer.and_then(message_of), ..none },
                )
            }
            Finding::Issuing { refused, failure: error } => {
                (CheckName::Issuing, CheckValue { refused: Some(refused), error, ..none })
            }
            Finding::Tasks { causes, .. } => {
                (CheckName::Tasks, CheckValue { error: Some(causes.join("; ")), ..none })
            }
            Finding::Risk(risk) => (risk.check, CheckValue { error: Some(risk.message), ..none }),
            Finding::ReadOnlyLogin => {
                (CheckName::Login, CheckValue { error: Some(READ_ONLY_LOGIN.to_owned()), ..none })
            }
            Finding::Nodes { running, is_left_alone } => {
                let error = is_left_alone.then(|| LEFT_ALONE.to_owned());
                (CheckName::Nodes, CheckValue { nodes: Some(running), error, ..none })
            }
            Finding::Backup(at) => (CheckName::Backup, CheckValue { backed_up_at: at.map(Time), ..none }),
            Finding::Events(Events { refused, failing_seconds, error }) => {
                (CheckName::Events, CheckValue { refused, failing_seconds, error, ..none })
            }
        };

        CampaignCheck { name, ok, warning, value }
    }
}

fn message_of<T>(result: Result<T, impl ToString>) -> Option<String> {
    result.err().map(|error| error.to_string())
}

/// What the checks need of a campaign. It is a copy, because the decider waits while the state is locked.
struct NextOpening {
    id: CampaignId,
    spec: CampaignSpec,
    phase: Phase,
    opens_at: Timestamp,
    stock: u64,
    /// `None` unless the codes are imported.
    needed_codes: Option<u64>,
    log_time: Timestamp,
    largest_coupon: Coupon,
    will_draw: bool,
}

impl NextOpening {
    fn read(app: &RouteState, id: &str) -> Result<NextOpening, Problem> {
        let state = app.flow.partition(id).state();
        let campaign: &Campaign = state.campaign(id).ok_or_else(|| Problem::unknown_campaign(id))?;
        let spec = campaign.spec();

        let round = spec.round_to_claim(campaign.after_pause(now()));
        let opens_at = campaign.after_pause(spec.round_start(round));
        let draws_each_round = spec.allotment.rounds().is_some() && spec.draw_seconds > 0;

        Ok(NextOpening {
            id: campaign.id().clone(),
            spec: spec.clone(),
            phase: campaign.display_phase_at(now().max(state.now())),
            opens_at,
            stock: campaign.stock(),
            needed_codes: (spec.codes == CodeSource::Imported).then(|| campaign.needed_codes()),
            log_time: state.now(),
            largest_coupon: largest_row(campaign, app.flow.codes(), opens_at.max(now())),
            will_draw: campaign.awaits_draw() || draws_each_round,
        })
    }
}

/// `GET /v1/campaigns/{id}/checks`: runs all pre-launch checks for the next opening of a campaign.
pub(crate) async fn show(
    State(app): State<Arc<RouteState>>,
    Path(id): Path<String>,
) -> Result<Json<CampaignChecks>, Problem> {
    let opening = NextOpening::read(&app, &id)?;
    let mut findings = check_campaign(&app, &opening);
    findings.extend(check_server(&app, &opening).await);

    // Each of these can wait for another system, so they run at the same time.
    let draw = opening.will_draw.then(|| opening.spec.clone());
    let (table, plan, beacon, link, intake, risks) = tokio::join!(
        coupon_table(&app, &opening.spec, opening.largest_coupon),
        plan::of_campaign(&app, &id, &opening.spec),
        beacon(&app, draw),
        link(&app, &id),
        intake::fetch_status(&app, &id),
        app.host.ledger.find_risks()
    );

    // The response lists the checks in this order.
    findings.extend(intake.map(Finding::Intake));
    findings.extend(table);
    findings.extend(link);
    findings.extend(login(&app, &id));
    findings.extend(beacon);
    findings.extend(check_operation(&app));
    findings.extend(risks.into_iter().map(Finding::Risk));

    let mut checks = Vec::from_iter(findings.into_iter().map(Finding::into_api));
    checks.extend(waits::warnings(&app, &id));
    mistakes::add_to(&mut checks, &plan.mistakes);

    let ready = checks.iter().all(|check| check.ok);
    Ok(Json(CampaignChecks { at: Time(now()), ready, checks, plan }))
}

/// Checks the state, the codes, the stock and the page of a campaign.
fn check_campaign(app: &RouteState, opening: &NextOpening) -> Vec<Finding> {
    let id = opening.id.as_str();
    let mut findings = vec![Finding::Opening { phase: opening.phase, opens_at: opening.opens_at }];

    if let Some(needed) = opening.needed_codes {
        findings.push(Finding::Codes {
            imported: codes::count(app, &opening.id),
            stock: opening.stock,
            needed,
        });
    }
    findings.extend(withheld(app, id));
    if !app.is_backend_only() && app.flow.settings().page(id).1.is_some() {
        findings.push(Finding::Page { has_button: app.page_users() != Users::Body });
    }
    findings
}

/// Checks what a claim needs on its way from the connection to the ledger.
async fn check_server(app: &RouteState, opening: &NextOpening) -> Vec<Finding> {
    let mut findings = Vec::new();
    if let Some(valid) = app.tls.as_ref().map(|tls| tls.validity()) {
        let lasts = valid.contains(&dibs_flow::real_now()) && opening.opens_at <= *valid.end();
        findings.push(Finding::Certificate { valid_until: *valid.end(), lasts });
    }

    let jump_seconds = (dibs_clock::jump_ms() / 1_000) as u64;
    findings.extend([
        Finding::Clock { log_ahead_ms: (opening.log_time.0 - now().0).max(0), jump_seconds },
        Finding::Disk(app.host.machine.free_bytes().map_err(|error| error.to_string())),
        Finding::Database(app.ledger.ping(app).await),
        claimers(app),
        log(app),
        Finding::Events(events(app).await),
    ]);
    findings
}

/// Whether this node has run beside others, and is now the only one.
pub(super) fn is_left_alone(app: &RouteState) -> bool {
    app.host.machine.running_nodes() == Some(1) && app.host.machine.has_seen_other_nodes()
}

/// Checks the background tasks, and whether the server would survive a failure.
fn check_operation(app: &RouteState) -> Vec<Finding> {
    let backup = (!app.flow.is_in_cluster()).then(|| Finding::Backup(app.host.machine.last_backup()));
    let nodes = app
        .host
        .machine
        .running_nodes()
        .map(|running| Finding::Nodes { running, is_left_alone: is_left_alone(app) });
    [issuing(app), tasks(app), backup, nodes].into_iter().flatten().collect()
}

fn withheld(app: &RouteState, id: &str) -> Option<Finding> {
    let state = app.flow.partition(id).state();
    let campaign = state.campaign(id)?;
    let units = campaign.withheld();
    (units > 0).then(|| Finding::Withheld { units, is_all: units >= campaign.uncertain_units() })
}

/// Whether the columns of the shop's table fit the largest coupon.
async fn coupon_table(app: &RouteState, spec: &CampaignSpec, largest: Coupon) -> Option<Finding> {
    let table = app.host.coupon_table.as_ref()?;
    let inspected = tokio::time::timeout(TABLE_TIMEOUT, app.host.shop_table.inspect(largest)).await;

    let warning = if table.skips(&spec.data) {
        Some(NO_DATA)
    } else {
        table.status_warning().or(table.cancellation_obstacle())
    };
    Some(match inspected {
        Ok(Ok(())) => warning.map_or(Finding::CouponTable(Ok(())), |why| Finding::TableWarning(why.into())),
        Ok(Err(error)) => Finding::CouponTable(Err(error)),
        Err(_) => Finding::CouponTable(Err(Unavailable::after(TABLE_TIMEOUT).into())),
    })
}

/// Follows the link that customers get.
async fn link(app: &RouteState, id: &str) -> Vec<Finding> {
    let offer = app.offer(id);
    if app.is_backend_only() || offer.url.is_none() && app.flow.settings().page(id).1.is_none() {
        return Vec::new();
    }

    let followed = match offer.url {
        Some(url) => {
            let page = app.host.machine.follow_link(url.clone(), Shop::page_fingerprint(id)).await;
            Some((url, page))
        }
        None => None,
    };

    let lacks_sign_in = matches!(app.users, UserSource::Jwt(_)) && offer.sign_in_page.is_none();
    [Finding::Link(followed)].into_iter().chain(lacks_sign_in.then_some(Finding::SignIn)).collect()
}

fn claimers(app: &RouteState) -> Finding {
    let proven_by = match app.users {
        // A login then lets customers read their coupons, but not claim.
        _ if app.is_backend_only() => "backend",
        UserSource::Header(_) => "gateway",
        UserSource::Jwt(_) => "jwt",
        UserSource::Link => "link",
        UserSource::Body | UserSource::Demo => "request",
    };
    Finding::Claimers { proven_by }
}

fn log(app: &RouteState) -> Finding {
    let partitions = app.flow.partitions();
    let ready = partitions.iter().filter(|partition| partition.is_ready()).count();
    let is_ready = app.flow.is_ready();
    Finding::Log {
        is_ready,
        ready,
        partitions: partitions.len(),
        failure: if is_ready { None } else { claim_failure(app) },
    }
}

fn login(app: &RouteState, id: &str) -> Option<Finding> {
    if let Some(cause) = app.rejected_campaigns().remove(id) {
        return Some(Finding::RejectedClaims(cause));
    }

    let health = match &app.users {
        UserSource::Jwt(verifier) if verifier.has_keys() => Some(verifier.health()),
        UserSource::Jwt(_) => {
            Some(LoginHealth::Refusing("the keys of the identity provider were not fetched yet"))
        }
        _ => None,
    };
    let is_refusing = matches!(health, Some(LoginHealth::Refusing(_)));
    if app.is_backend_only() && app.users.is_login() && !is_refusing {
        return Some(Finding::ReadOnlyLogin);
    }
    health.map(Finding::Login)
}

/// `draw` is the definition of a campaign that has a draw to come.
async fn beacon(app: &RouteState, draw: Option<CampaignSpec>) -> Option<Finding> {
    let spec = draw?;
    let Some(beacon) = &app.host.beacon else { return Some(Finding::Beacon(None)) };
    Some(Finding::Beacon(Some(beacon.check(spec).await)))
}

fn issuing(app: &RouteState) -> Option<Finding> {
    let refused: u64 = app.flow.partitions().iter().map(|partition| partition.issuance.refused_count()).sum();
    let failure = app.flow.health().failure(TaskKind::Issuer).map(|failure| failure.cause);
    (refused > 0 || failure.is_some()).then_some(Finding::Issuing { refused, failure })
}

fn tasks(app: &RouteState) -> Option<Finding> {
    use TaskKind::{Decider, Follower, Issuer, Lease, Relay, Sagas};
    let mut causes = Vec::new();
    let mut is_vital = false;
    // The oldest failure of a kind can be a mere symptom, so all failures are listed.
    for Report { kind, failure, .. } in app.flow.health().reports() {
        if let Some(failure) = failure
            && !matches!(kind, Issuer | Relay)
        {
            causes.push(format!("{}: {}", kind.effect(), failure.cause));
            is_vital |= matches!(kind, Decider | Follower | Lease | Sagas);
        }
    }
    causes.dedup();
    (!causes.is_empty()).then_some(Finding::Tasks { causes, is_vital })
}

async fn events(app: &RouteState) -> Events {
    let relay = app.flow.health().reports().into_iter().find(|report| report.kind == TaskKind::Relay);
    let (Some(list), Some(relay)) = (&app.host.refused_events, relay) else {
        return Events { refused: Some(0), failing_seconds: Some(0), error: None };
    };

    let causes = list.causes(CAUSES).await.map_err(|error| error.to_string());
    let refused = causes.map(|causes| causes.iter().map(|cause| cause.count as u64).sum());

    let (failing_seconds, error) = match (app.flow.health().failure(TaskKind::Relay), relay.activity) {
        (Some(failure), _) => (Some(failure.duration.as_secs().max(1)), Some(failure.cause)),
        (None, Activity::Starting) => (None, Some("the outbox has not been read yet".to_owned())),
        (None, Activity::Standby) => (None, None),
        (None, Activity::Idle | Activity::Working(_)) => (Some(0), None),
    };
    Events { refused: refused.clone().ok(), failing_seconds, error: error.or(refused.err()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a finding is good, and whether it warns.
    fn verdict(finding: Finding) -> (bool, bool) {
        let check = finding.into_api();
        (check.ok, check.warning)
    }

    #[test]
    fn a_certificate_warns_in_its_last_week() {
        let left =
            |days| Finding::Certificate { valid_until: dibs_flow::real_now().plus_days(days), lasts: true };
        assert_eq!([1, 30].map(left).map(verdict), [(true, true), (true, false)]);
    }

    #[test]
    fn a_backup_of_last_week_warns() {
        let at = Timestamp(dibs_flow::real_now().0 - 7 * 86_400_000);
        assert_eq!(verdict(Finding::Backup(Some(at))), (true, true));
    }

    #[test]
    fn a_clock_that_has_jumped_is_not_good() {
        assert_eq!(verdict(Finding::Clock { log_ahead_ms: 0, jump_seconds: 200_000 }), (false, false));
    }
}
