//! What a checkout does with a coupon: redeem it, undo that, or cancel it.

use std::{collections::BTreeMap, sync::Arc};

use axum::{Extension, extract::State, http::HeaderMap, response::Response};
use dibs_decide::Status;
use dibs_model::{
    Command, Timestamp, Verdict,
    limits::{ORDER_BYTES, REDEEMER_BYTES},
};
use serde::Deserialize;
use serde_json::Value;

use super::coupons::{In, find, refuse_misspelt, shown};
use crate::{
    App,
    caller::access::Caller,
    view,
    wire::{
        extract::{Body, Path, Peer, Query, parse, request_key},
        problem::Problem,
    },
};

/// A free text would collect personal data that no erasure finds.
const CANCEL_REASONS: [&str; 4] = ["customer_request", "abuse", "mistake", "other"];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Redeem {
    by: String,
    order: Option<Value>,
}

/// Which redemption an undo means. Programs may send further fields.
#[derive(Default, Deserialize)]
struct Unredeem {
    by: Option<String>,
    #[serde(flatten)]
    others: BTreeMap<String, Value>,
}

fn check_text(name: &str, text: String, max_bytes: usize) -> Result<String, Problem> {
    if text.is_empty() || text.len() > max_bytes || text.chars().any(char::is_control) {
        return Err(Problem::invalid(format!(
            "{name} must be 1 to {max_bytes} bytes without control characters"
        )));
    }
    Ok(text)
}

/// The order 4711 is the order "4711".
fn order_of(value: Value) -> Result<String, Problem> {
    match value {
        Value::String(text) => check_text("order", text, ORDER_BYTES),
        Value::Number(number) if !number.is_f64() => Ok(number.to_string()),
        _ => Err(Problem::invalid("order must be a text or a whole number")),
    }
}

/// `POST /v1/coupons/{code}/redeem`
pub(crate) async fn redeem(
    caller: Caller,
    Extension(peer): Extension<Peer>,
    State(app): State<Arc<App>>,
    Path(code): Path<String>,
    Query(within): Query<In>,
    headers: HeaderMap,
    Body(body): Body,
) -> Result<Response, Problem> {
    let request: Redeem = parse(&body)?;
    let by = check_text("by", request.by, REDEEMER_BYTES)?.into();
    let (order, key) = (request.order.map(order_of).transpose()?, request_key(&headers)?);
    let (id, rank) = find(&app, &caller, peer, &code, &within)?;
    let command = match order {
        // The order tells a retry. A key would refuse it after an undo.
        Some(order) => Command::RedeemFor { rank, by, order: order.into() },
        None => Command::Redeem { rank, by, key: key.into() },
    };
    let partition = app.flow.partition(id.as_str());
    match partition.command(id.as_str(), &command, &caller.key).await?.verdict {
        verdict @ Verdict::Redeemed { .. } => Ok(shown(&app, &id, rank, Some(verdict))),
        verdict @ Verdict::AlreadyRedeemed { at, .. } => {
            let state = partition.state();
            let current = state.campaign(id.as_str()).and_then(|c| c.redemption(rank));
            Err(already_redeemed(verdict, at, current.map(|r| (r.at, &*r.by))))
        }
        verdict @ Verdict::CouponExpired { at, .. } => {
            Err(Problem::verdict(verdict).with("valid_until", view::time(at)))
        }
        Verdict::SoldOut => Err(Problem::verdict(Verdict::SoldOut)
            .detail("as many coupons have been used as the campaign allows (max_redemptions)")),
        other => Err(Problem::verdict(other)),
    }
}

/// The refusal of a coupon that was redeemed `at` this time. `current` is the redemption now: it may have been taken back
/// since, and even be another one.
fn already_redeemed(verdict: Verdict, at: Timestamp, current: Option<(Timestamp, &str)>) -> Problem {
    let problem = Problem::verdict(verdict).with("redeemed_at", view::time(at));
    match current {
        Some((now, by)) if now == at => problem.with("redeemed_by", by),
        _ => problem,
    }
}

/// `POST /v1/coupons/{code}/unredeem`
pub(crate) async fn unredeem(
    caller: Caller,
    Extension(peer): Extension<Peer>,
    State(app): State<Arc<App>>,
    Path(code): Path<String>,
    Query(within): Query<In>,
    headers: HeaderMap,
    Body(body): Body,
) -> Result<Response, Problem> {
    let is_object = body.trim_ascii_start().starts_with(b"{");
    let Unredeem { by, mut others } = if is_object { parse(&body)? } else { Unredeem::default() };
    // An order that is null is a mistake, and must not undo every order.
    let order = others.remove("order").map(order_of).transpose()?;
    refuse_misspelt(others.keys(), "the body has order and by, and the query has user")?;
    let (by, key) = (by.map(|by| check_text("by", by, REDEEMER_BYTES)).transpose()?, request_key(&headers)?);
    let (id, rank) = find(&app, &caller, peer, &code, &within)?;
    let names_order = order.is_some();
    let command = match (order, by) {
        (Some(order), _) => Command::UnredeemFor { rank, by: "".into(), order: order.into(), key: "".into() },
        (None, Some(by)) => Command::UnredeemFor { rank, by: by.into(), order: "".into(), key: key.into() },
        (None, None) => Command::Unredeem { rank, key: key.into() },
    };
    match app.flow.partition(id.as_str()).command(id.as_str(), &command, &caller.key).await?.verdict {
        verdict @ Verdict::Unredeemed { .. } => Ok(shown(&app, &id, rank, Some(verdict))),
        // The order does not have the coupon, which is what a rollback wants.
        Verdict::NotRedeemed if names_order => Ok(shown(&app, &id, rank, Some(Verdict::NotRedeemed))),
        other => Err(Problem::verdict(other)),
    }
}

/// The reason for a cancellation. Programs may send any body here.
fn reason_in(body: &[u8]) -> Result<Option<&'static str>, Problem> {
    let body: Value = parse(body).unwrap_or_default();
    let known = CANCEL_REASONS.into_iter().find(|reason| body["cancel_reason"] == *reason);
    if known.is_none() && !body["cancel_reason"].is_null() {
        return Err(Problem::invalid(format!("cancel_reason must be one of: {}", CANCEL_REASONS.join(", "))));
    }
    Ok(known)
}

/// `POST /v1/coupons/{code}/cancel`
pub(crate) async fn cancel(
    caller: Caller,
    Extension(peer): Extension<Peer>,
    State(app): State<Arc<App>>,
    Path(code): Path<String>,
    Query(within): Query<In>,
    Body(body): Body,
) -> Result<Response, Problem> {
    let reason = reason_in(&body)?;
    let (id, rank) = find(&app, &caller, peer, &code, &within)?;
    let partition = app.flow.partition(id.as_str());
    let (user, status) = {
        let state = partition.state();
        let win = state.campaign(id.as_str()).and_then(|campaign| campaign.win_by_rank(rank));
        win.map(|win| (win.user.to_owned(), win.status)).expect("a found win exists")
    };
    if let Some(reason) = reason.filter(|_| status == Status::Won) {
        let campaign = id.clone();
        app.with_settings(move |settings| settings.set_cancellation(campaign.as_str(), rank, reason)).await?;
    }
    let command = Command::Cancel { user: user.into(), rank: Some(rank), key: "".into() };
    match partition.command(id.as_str(), &command, &caller.key).await?.verdict {
        Verdict::Cancelled => Ok(shown(&app, &id, rank, Some(Verdict::Cancelled))),
        other => Err(Problem::verdict(other)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_redemption_that_was_taken_back_meanwhile_has_no_redeemer() {
        let (rank, at) = (1, Timestamp(1_000));
        let shown = |current| {
            let problem = already_redeemed(Verdict::AlreadyRedeemed { rank, at }, at, current);
            let body: Value = serde_json::from_slice(&problem.body()).unwrap();
            (body["redeemed_at"].is_string(), body["redeemed_by"].as_str().map(str::to_owned))
        };
        assert_eq!(shown(Some((at, "till 1"))), (true, Some("till 1".into())));
        assert_eq!(shown(None), (true, None));
        assert_eq!(shown(Some((Timestamp(2_000), "till 2"))), (true, None));
    }
}
