//! When a node is ready.

use dibs_health::TaskKind;
use dibs_http::UserSource;

use crate::RouteState;

pub(super) fn is_ready(app: &RouteState) -> bool {
    app.flow.was_replayed() && claim_failure(app).is_none()
}

/// Why this node cannot answer claims. `None` if it can, or will as soon as it has replayed the log.
pub(super) fn claim_failure(app: &RouteState) -> Option<String> {
    if let Some(failure) = app.flow.claim_failure() {
        return Some(failure);
    }
    if app.flow.health().is_stuck(TaskKind::Decider) {
        return Some("writing the log makes no progress: check the disk".to_owned());
    }
    let lacks_keys = matches!(&app.users, UserSource::Jwt(verifier) if !verifier.has_keys());
    lacks_keys.then(|| "the keys of users' JWTs were not fetched yet".to_owned())
}

pub(super) fn why_not_ready(app: &RouteState) -> Option<String> {
    claim_failure(app)
        .or_else(|| (!app.flow.was_replayed()).then(|| "the server is replaying its log".to_owned()))
}
