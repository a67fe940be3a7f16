//! The probes for what only matters, or can only be tried, before an opening.

use dibs_api::{
    campaigns::Users,
    findings::{Finding, FindingKind as Kind},
};
use dibs_http::{LoginHealth, Shop, UserSource};

use super::{Subject, campaign::has_page_for_customers, node::is_expiring};
use crate::{RouteState, staff::planning::plan};

/// Returns findings about the campaign, and about the server.
pub(super) async fn find(app: &RouteState, subject: &Subject) -> Vec<Finding> {
    let id = subject.id.as_str();

    // Each of these can wait for another system, so they run at the same time.
    let (in_rows, in_beacon, in_page) = tokio::join!(
        plan::find_in_rows(app, id, &subject.spec),
        find_in_beacon(app, subject),
        find_in_page(app, subject),
    );
    let of_campaign = in_rows.into_iter().chain(in_beacon).chain(find_in_certificate(app, subject));
    let mut found = Vec::from_iter(of_campaign.map(|finding| finding.of(id)));
    found.extend(in_page);
    found.extend(find_in_mapping(app, subject));

    if !app.flow.is_in_cluster() && app.host.machine.last_backup().is_none() {
        found.push(Kind::NoBackup.found());
    }
    if matches!(&app.users, UserSource::Jwt(verifier) if verifier.health() == LoginHealth::Untested) {
        found.push(Kind::LoginUntested.with("no token has arrived since the start"));
    }
    found
}

/// A certificate that lasts more than a week is usually renewed in time.
fn find_in_certificate(app: &RouteState, subject: &Subject) -> Option<Finding> {
    let expiry = *app.tls.as_ref()?.validity().end();
    (is_expiring(expiry) && expiry < subject.opens_at).then(|| Kind::CertificateBeforeOpening.found())
}

fn find_in_mapping(app: &RouteState, subject: &Subject) -> Option<Finding> {
    let table = app.host.table_of(&subject.spec)?;
    table.status_warning().or(table.cancellation_obstacle()).map(|why| Kind::TableMapping.with(why))
}

async fn find_in_beacon(app: &RouteState, subject: &Subject) -> Option<Finding> {
    if !subject.will_draw {
        return None;
    }
    let Some(beacon) = &app.host.beacon else { return Some(Kind::NoBeacon.found()) };
    beacon.check(subject.spec.clone()).await.err().map(|why| Kind::Beacon.with(why))
}

/// Follows the link that customers get. One that fails from here may work for them, because a server need
/// not reach its own reverse proxy.
async fn find_in_page(app: &RouteState, Subject { id, spec, .. }: &Subject) -> Vec<Finding> {
    let id = id.as_str();
    if !has_page_for_customers(app, id, spec) {
        return Vec::from_iter(app.keeps_customers_out(spec).then(|| Kind::BackendClaims.found().of(id)));
    }

    let offer = app.offer(id);
    let has_texts = app.flow.settings().page(id).1.is_some();
    let mut found = Vec::new();
    if offer.url.is_none() && !has_texts {
        return found;
    }

    if has_texts && app.page_users() == Users::Body {
        found.push(Kind::NoButton.found());
    }
    if matches!(app.users, UserSource::Jwt(_)) && offer.sign_in_page.is_none() {
        found.push(Kind::NoSignIn.found().of(id));
    }
    match offer.url {
        None => found.push(Kind::NoAddress.found()),
        Some(url) => {
            if let Err(why) = app.host.machine.follow_link(url.clone(), Shop::page_fingerprint(id)).await {
                found.push(Kind::Link.with(format!("{url} ({why})")).of(id));
            }
        }
    }
    found
}
