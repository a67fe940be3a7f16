//! The checks before an opening: what would make customers wait, or leave them without an answer.

use std::{sync::Arc, time::Duration};

use axum::{Json, extract::State};
use dibs_api::{
    Time,
    campaigns::Users,
    live::{CampaignCheck, CampaignChecks, CheckName, CheckValue},
};
use dibs_decide::Phase;
use dibs_flow::{now, rows::largest_row};
use dibs_model::{CodeSource, Timestamp};

use super::{codes, ledger::Ping};
use crate::{
    Office,
    caller::user::UserSource,
    view,
    wire::{extract::Path, problem::Problem},
};

/// Free bytes below which a disk could fill up during an event. A million claims take about 200 MB.
const FREE_BYTES: u64 = 1 << 30;
/// Difference between log and clock that customers would notice at the opening, in ms.
const CLOCK_MS: i64 = 1_000;
/// Latency of the database above which coupons are written later than usual, in µs.
const LEDGER_US: u64 = 100_000;
/// Longest wait for the list of refused events.
const LIST_TIMEOUT: Duration = Duration::from_secs(2);
/// Longest wait for the inspection of the shop's table.
const TABLE_TIMEOUT: Duration = Duration::from_secs(5);
/// Most reasons whose refused events are counted.
const CAUSES: usize = 1_000;

/// What a check has found.
enum Finding {
    Opening {
        phase: Phase,
        opens_at: Timestamp,
    },
    Codes {
        imported: u64,
        stock: u64,
    },
    /// Log time never decreases. After the clock was set back, the log waits for it, and campaigns open by the log.
    Clock {
        log_ahead_ms: i64,
    },
    /// Only with HTTPS. `lasts`: it is valid now and at the next opening.
    Certificate {
        valid_until: Timestamp,
        lasts: bool,
    },
    /// Free bytes, or why they are unknown.
    Disk(Result<u64, String>),
    Database(Ping),
    /// Who says which customer claims. All of them are right in some network, so a person must judge it.
    Claimers {
        proven_by: &'static str,
    },
    /// Only for a campaign whose page has texts. Without a known user, the page has no button.
    Page {
        has_button: bool,
    },
    /// `is_ready` is the answer of `/readyz`.
    Log {
        is_ready: bool,
        ready: usize,
        partitions: usize,
    },
    Events(Events),
    /// Only with a coupon table: what it would refuse.
    CouponTable(Result<(), String>),
    /// Only if customers can cancel with their own login, at any time.
    Cancellation,
}

/// Whether events reach their target.
enum Events {
    /// This server publishes none.
    Off,
    /// This node publishes them.
    Here { refused: u64, failing_seconds: u64 },
    /// Another relay publishes them. The ledger lists the refused ones, but only that relay knows if its target is away.
    Elsewhere { refused: u64 },
    /// Why the state is unknown.
    Unknown(String),
}

impl Finding {
    /// Whether the event can open like this. What is unknown is never good.
    fn is_ok(&self) -> bool {
        match *self {
            Finding::Opening { phase, .. } => {
                matches!(phase, Phase::Scheduled | Phase::Open | Phase::SoldOut)
            }
            Finding::Codes { imported, stock } => imported >= stock,
            Finding::Page { has_button } => has_button,
            Finding::Certificate { lasts, .. } => lasts,
            Finding::Clock { log_ahead_ms } => log_ahead_ms <= CLOCK_MS,
            Finding::Disk(Ok(free_bytes)) => free_bytes >= FREE_BYTES,
            Finding::Database(Ok(latency)) => latency <= LEDGER_US,
            Finding::Log { is_ready, ready, partitions } => is_ready && ready == partitions,
            Finding::Events(Events::Here { refused, failing_seconds }) => {
                refused == 0 && failing_seconds == 0
            }
            Finding::Events(Events::Elsewhere { refused }) => refused == 0,
            Finding::CouponTable(ref fit) => fit.is_ok(),
            Finding::Cancellation | Finding::Claimers { .. } | Finding::Events(Events::Off) => true,
            Finding::Disk(Err(_)) | Finding::Database(Err(_)) | Finding::Events(Events::Unknown(_)) => false,
        }
    }

    fn check(self) -> CampaignCheck {
        let (ok, none) = (self.is_ok(), CheckValue::default());
        let events = |refused, failing_seconds| CheckValue {
            refused: Some(refused),
            failing_seconds,
            ..CheckValue::default()
        };
        let warning = matches!(self, Finding::Cancellation);
        let (name, value) = match self {
            Finding::CouponTable(fit) => (CheckName::CouponTable, CheckValue { error: fit.err(), ..none }),
            Finding::Cancellation => {
                (CheckName::Cancellation, CheckValue { is_unlimited: Some(true), ..none })
            }
            Finding::Opening { phase, opens_at } => {
                let state = Some(view::campaign_state(phase));
                (CheckName::Opening, CheckValue { state, opens_at: Some(Time(opens_at)), ..none })
            }
            Finding::Codes { imported, stock } => {
                (CheckName::Codes, CheckValue { imported: Some(imported), stock: Some(stock), ..none })
            }
            Finding::Page { has_button } => {
                (CheckName::Page, CheckValue { has_button: Some(has_button), ..none })
            }
            Finding::Clock { log_ahead_ms } => {
                (CheckName::Clock, CheckValue { log_ahead_ms: Some(log_ahead_ms), ..none })
            }
            Finding::Certificate { valid_until, .. } => {
                (CheckName::Certificate, CheckValue { valid_until: Some(Time(valid_until)), ..none })
            }
            Finding::Disk(free) => {
                (CheckName::Disk, CheckValue { free_bytes: free.clone().ok(), error: free.err(), ..none })
            }
            Finding::Database(ping) => {
                (CheckName::Database, CheckValue { latency_us: ping.clone().ok(), error: ping.err(), ..none })
            }
            Finding::Claimers { proven_by } => {
                (CheckName::Claimers, CheckValue { proven_by: Some(proven_by), ..none })
            }
            Finding::Log { ready, partitions, .. } => {
                (CheckName::Log, CheckValue { ready: Some(ready), partitions: Some(partitions), ..none })
            }
            Finding::Events(Events::Off) => (CheckName::Events, events(0, Some(0))),
            Finding::Events(Events::Here { refused, failing_seconds }) => {
                (CheckName::Events, events(refused, Some(failing_seconds)))
            }
            Finding::Events(Events::Elsewhere { refused }) => (CheckName::Events, events(refused, None)),
            Finding::Events(Events::Unknown(error)) => {
                (CheckName::Events, CheckValue { error: Some(error), ..none })
            }
        };
        CampaignCheck { name, ok, warning, value }
    }
}

/// `GET /v1/campaigns/{id}/checks`
pub(crate) async fn show(
    State(app): State<Arc<Office>>,
    Path(id): Path<String>,
) -> Result<Json<CampaignChecks>, Problem> {
    let (phase, opens_at, codes_needed, log_time, largest, is_cancellable) = {
        let state = app.flow.partition(&id).state();
        let campaign = state.campaign(&id).ok_or_else(|| Problem::unknown_campaign(&id))?;
        let phase = campaign.display_phase_at(now().max(state.now()));
        let opens_at = campaign.spec().round_start(campaign.spec().round_to_claim(now()));
        let needs_codes = campaign.spec().codes == CodeSource::Imported;
        let codes_needed = needs_codes.then(|| (campaign.id().clone(), campaign.stock()));
        let largest = largest_row(campaign, app.flow.codes(), opens_at.max(now()));
        let is_cancellable =
            !campaign.spec().service_cancels && campaign.spec().cancel_until == Timestamp::NEVER;
        (phase, opens_at, codes_needed, state.now(), largest, is_cancellable)
    };
    let mut findings = vec![Finding::Opening { phase, opens_at }];
    if let Some((id, stock)) = codes_needed {
        findings.push(Finding::Codes { imported: codes::count(&app, &id), stock });
    }
    if app.flow.settings().page(&id).1.is_some() {
        findings.push(Finding::Page { has_button: app.page_users() != Users::Body });
    }
    if let Some(valid) = app.tls.get().map(|tls| tls.validity()) {
        let lasts = valid.contains(&dibs_flow::real_now()) && opens_at <= *valid.end();
        findings.push(Finding::Certificate { valid_until: *valid.end(), lasts });
    }
    findings.extend([
        Finding::Clock { log_ahead_ms: (log_time.0 - now().0).max(0) },
        Finding::Disk((app.host.free_bytes)().map_err(|error| error.to_string())),
        Finding::Database(app.ledger.ping(&app).await),
        claimers(&app),
        log(&app),
        Finding::Events(events(&app).await),
    ]);
    let inspected = tokio::time::timeout(TABLE_TIMEOUT, (app.host.inspect_table)(largest)).await;
    let unanswered = |_| Some(Err(format!("no answer within {} s", TABLE_TIMEOUT.as_secs())));
    findings.extend(inspected.unwrap_or_else(unanswered).map(Finding::CouponTable));
    let has_logins = matches!(app.users, UserSource::Header(_) | UserSource::Jwt(_));
    findings.extend((is_cancellable && has_logins).then_some(Finding::Cancellation));
    let ready = findings.iter().all(Finding::is_ok);
    Ok(Json(CampaignChecks {
        at: Time(now()),
        ready,
        checks: findings.into_iter().map(Finding::check).collect(),
    }))
}

fn claimers(app: &Office) -> Finding {
    let proven_by = match app.users {
        UserSource::Header(_) => "gateway",
        UserSource::Jwt(_) => "jwt",
        UserSource::Body | UserSource::Demo => "request",
    };
    Finding::Claimers { proven_by }
}

fn log(app: &Office) -> Finding {
    let partitions = app.flow.partitions();
    let ready = partitions.iter().filter(|partition| partition.is_ready()).count();
    Finding::Log { is_ready: app.flow.is_ready(), ready, partitions: partitions.len() }
}

async fn events(app: &Office) -> Events {
    let Some(list) = &app.host.refused_events else {
        return Events::Off;
    };
    let gauge = |name| app.metrics.gauge(name);
    match (gauge("dibs_relay_active"), gauge("dibs_relay_blocked"), gauge("dibs_relay_failing_seconds")) {
        (Some(0.0), ..) => match tokio::time::timeout(LIST_TIMEOUT, list.causes(CAUSES)).await {
            Ok(Ok(causes)) => {
                Events::Elsewhere { refused: causes.iter().map(|cause| cause.count as u64).sum() }
            }
            Ok(Err(error)) => Events::Unknown(error.to_string()),
            Err(_) => Events::Unknown(format!("no answer within {} s", LIST_TIMEOUT.as_secs())),
        },
        (Some(_), Some(refused), Some(failing)) => {
            // The gauge changes only with an attempt. After the first failure, it stays near 0 for a whole `Retry-After`.
            let failing_seconds = if failing > 0.0 { (failing as u64).max(1) } else { 0 };
            Events::Here { refused: refused as u64, failing_seconds }
        }
        _ => Events::Unknown(
            "the outbox has not been read yet: the log of this server names the cause".to_owned(),
        ),
    }
}
