//! What becomes of a win: it is confirmed, extended or cancelled.

use std::sync::Arc;

use axum::{
    extract::State,
    http::HeaderMap,
    response::{IntoResponse, Response},
};
use dibs_api::{
    Time,
    claims::{Confirm, Extend, LeftTheLine, WhichWin},
};
use dibs_decide::{NoTarget, Status};
use dibs_flow::CommandError;
use dibs_model::{Canceller, Command, Rank, Verdict, limits::HOLD_SECONDS};
use hyper::StatusCode;

use crate::{
    App,
    caller::access::Caller,
    view::{WinView, check_not_replaced, winner_erased},
    wire::{
        extract::{Body, Path, idempotency_key, parse},
        problem::{Problem, ProblemType},
        response::json_response,
        text::payment_of,
    },
};

const LATE_PAYMENT: &str = "the user has no reservation any more, and gets no coupon. If they have paid, refund them. \
    To give a payment more time, call extend before confirm_by";
const OTHER_ORDER: &str = "another order has paid for this win. Refund this one, and do not cancel the win";
const UNKNOWN_ORDER: &str = "another request has confirmed this win. If the user has paid twice, refund one payment, and do not \
    cancel the win";
const MISSING_ORDER: &str =
    "order: send the number of the order that pays, so that Dibs can tell a retry from a second payment";
const PAID_COUPON: &str = "the coupon stays valid. If another payment has failed or was refunded, nothing is left to do. \
    To refund the coupon, send the order that has paid for it as order";

/// Checks the optional rank that a body has named.
fn checked_rank(rank: Option<dibs_api::claims::Rank>) -> Result<Option<Rank>, Problem> {
    match rank.map(|rank| rank.0) {
        Some(0) => Err(Problem::invalid("ranks count from 1")),
        rank => Ok(rank),
    }
}

/// Returns the command for the log, which names the win or the place that a request means.
fn name_target<'c>(app: &App, id: &str, request: &Command<'c>) -> Result<Command<'c>, Problem> {
    let state = app.flow.partition(id).state();
    let campaign = state.campaign(id).ok_or_else(|| Problem::unknown_campaign(id))?;
    if campaign.names_erased_payment(request) {
        return Err(winner_erased());
    }
    campaign.name_target(request).map_err(|why| match why {
        NoTarget::NoWin => Problem::verdict(Verdict::NoSuchWin).detail("the user has no win. If they have paid, refund them"),
        NoTarget::SeveralWins => Problem::invalid(
            "rank: the user has had several wins, so name one. Send the rank that you stored with this payment or order, and not that of a later claim",
        )
        .field("rank"),
    })
}

/// Responds to a `confirm` or an `extend` with the win. A shop takes a payment on this response, so it fails
/// if the win is recalled, is being cancelled, or can never be confirmed.
fn respond_with_win(
    app: &App,
    caller: &Caller,
    id: &str,
    rank: Rank,
    verdict: Verdict,
) -> Result<Response, Problem> {
    let partition = app.flow.partition(id);
    let state = partition.state();
    let campaign = state.campaign(id).expect("a decided campaign exists");
    let win = campaign.win_by_rank(rank).expect("a decided win exists");

    if campaign.is_recalled(&win) {
        drop(state);
        return Err(crate::view::recalled(app, id));
    }
    if campaign.is_withdrawing_rank(rank) {
        return Err(Problem::new(ProblemType::CancellationPending));
    }
    if win.status == Status::Reserved
        && let Some(at) = campaign.valid_until(&win)
        && at <= state.now()
    {
        return Err(
            Problem::new(ProblemType::CouponExpired).with(|members| members.valid_until = Some(Time(at)))
        );
    }

    let win = WinView::for_caller(caller, campaign, win);
    drop(state);
    // `NotExtended` is no failure, so the response shows the win without that verdict.
    let verdict = Some(verdict).filter(|verdict| !matches!(verdict, Verdict::NotExtended { .. }));
    Ok(json_response(StatusCode::OK, win.to_json(&app.flow, partition, verdict)))
}

/// The rejection of a `confirm` or `extend`. A reservation that has ended with its coupon gets
/// `coupon_expired` under all rules.
fn rejected_payment(app: &App, id: &str, verdict: Verdict) -> Problem {
    let lapsed_at = |rank| app.flow.partition(id).state().campaign(id)?.lapsed_at(rank);
    let (rank, at) = match verdict {
        Verdict::CouponExpired { rank, at } => (rank, at),
        Verdict::Expired { rank } if let Some(at) = lapsed_at(rank) => (rank, at),
        other => return Problem::verdict(other),
    };
    Problem::verdict(Verdict::CouponExpired { rank, at }).with(|members| members.valid_until = Some(Time(at)))
}

/// `POST …/confirm`: turns a reservation into a coupon, usually after its payment.
pub async fn confirm(
    caller: Caller,
    State(app): State<Arc<App>>,
    Path((id, user)): Path<(String, String)>,
    headers: HeaderMap,
    Body(body): Body,
) -> Result<Response, Problem> {
    let user = caller.user_in(&app, &id, &user)?;
    let request: Confirm = if body.is_empty() { Confirm::default() } else { parse(&body)? };
    let rank = checked_rank(request.rank)?;
    let key = idempotency_key(&headers)?;
    let order = request.order.map(payment_of).transpose()?.unwrap_or_default();

    app.check_customer_may_act(&caller, &id)?;
    // With `service_confirms`, only the shop may confirm, and not the customer.
    let partition = app.flow.partition(&id);
    let service_confirms = {
        let state = partition.state();
        state.campaign(&id).ok_or_else(|| Problem::unknown_campaign(&id))?.spec().service_confirms
    };
    if service_confirms {
        caller.must_act_for_users()?;
    }
    if order.is_empty() && !caller.is_customer() {
        return Err(Problem::invalid(MISSING_ORDER).field("order"));
    }

    let command = Command::Confirm { user: user.into(), rank, key: key.into(), order: order.as_str().into() };
    let command = name_target(&app, &id, &command)?;
    if let Command::Confirm { user, rank: Some(rank), .. } = &command {
        if awaits_recall(&app, &id, *rank, &order) {
            return Err(Problem::new(ProblemType::CancellationPending));
        }
        if is_paid_by_earlier_owner(&app, &id, (user, *rank), &order) {
            check_order_is_open(&app, &caller, &id, (user, *rank), &order)?;
            return Err(Problem::new(ProblemType::AlreadyConfirmed).detail(OTHER_ORDER));
        }
    }

    let (verdict, _) = app.send(&id, &command, &caller.key, None).await?;
    if let Command::Confirm { user, rank: Some(rank), .. } = &command {
        check_order_is_open(&app, &caller, &id, (user, *rank), &order)?;
    }

    match verdict {
        Verdict::Confirmed { rank } if let Some(advice) = other_payment(&app, &id, rank, key, &order) => {
            Err(Problem::new(ProblemType::AlreadyConfirmed).detail(advice))
        }
        Verdict::Recalled => Err(crate::view::recalled(&app, &id)),
        verdict @ Verdict::Confirmed { rank } => respond_with_win(&app, &caller, &id, rank, verdict),
        unpaid @ (Verdict::Expired { .. } | Verdict::NoSuchWin) => {
            Err(rejected_payment(&app, &id, unpaid).detail(LATE_PAYMENT))
        }
        other => Err(rejected_payment(&app, &id, other)),
    }
}

/// Whether this order has paid for a coupon that a recall has yet to cancel. The shop must not refund it now,
/// because the event `cancelled` will ask for that.
fn awaits_recall(app: &App, id: &str, rank: Rank, order: &str) -> bool {
    let state = app.flow.partition(id).state();
    let Some(campaign) = state.campaign(id) else { return false };
    let has_paid = campaign.paying_order(rank) == Some(order) && !campaign.is_refunded(rank, order);
    has_paid && campaign.win_by_rank(rank).is_some_and(|win| campaign.is_recalled(&win))
}

/// Whether this is a second payment for a coupon that was transferred to its user. The log would take it for
/// the first. No other payment can land meanwhile, because the earlier owner's coupon is cancelled.
fn is_paid_by_earlier_owner(app: &App, id: &str, (user, rank): (&str, Rank), order: &str) -> bool {
    let state = app.flow.partition(id).state();
    let Some(campaign) = state.campaign(id) else { return false };
    !order.is_empty()
        && campaign.win_by_rank(rank).is_some_and(|win| win.user == user)
        && campaign.confirming_order(rank).is_none()
        && campaign.paying_order(rank).is_some_and(|paying| paying != order)
}

/// Rejects a payment that the shop must neither deliver nor refund: it is refunded already, or it has paid
/// for a coupon that staff have replaced.
fn check_order_is_open(
    app: &App,
    caller: &Caller,
    id: &str,
    (user, rank): (&str, Rank),
    order: &str,
) -> Result<(), Problem> {
    let has_paid = {
        let state = app.flow.partition(id).state();
        let campaign = state.campaign(id).ok_or_else(|| Problem::unknown_campaign(id))?;
        if campaign.win_by_rank(rank).is_none_or(|win| win.user != user) {
            return Ok(());
        }
        if campaign.is_refunded(rank, order) {
            return Err(Problem::new(ProblemType::Refunded));
        }
        campaign.confirming_order(rank) == Some(order)
    };
    if has_paid { check_not_replaced(app, caller, id, rank) } else { Ok(()) }
}

/// What to do if a request with another idempotency key or order has confirmed the win.
fn other_payment(app: &App, id: &str, rank: Rank, key: &str, order: &str) -> Option<&'static str> {
    let state = app.flow.partition(id).state();
    let campaign = state.campaign(id).filter(|campaign| campaign.is_confirmed_by_other(rank, key, order))?;
    let is_known = !order.is_empty() && campaign.confirming_order(rank).is_some();
    Some(if is_known { OTHER_ORDER } else { UNKNOWN_ORDER })
}

/// `POST …/extend`: gives a reservation more time to be confirmed.
pub async fn extend(
    caller: Caller,
    State(app): State<Arc<App>>,
    Path((id, user)): Path<(String, String)>,
    headers: HeaderMap,
    Body(body): Body,
) -> Result<Response, Problem> {
    let user = caller.user_in(&app, &id, &user)?;
    let request: Extend = parse(&body)?;
    let rank = checked_rank(request.rank)?;
    let seconds = request.hold_seconds;
    if !(1..=HOLD_SECONDS).contains(&seconds) {
        return Err(
            Problem::invalid(format!("hold_seconds must be 1 to {HOLD_SECONDS}")).field("hold_seconds")
        );
    }

    let command =
        Command::Extend { user: user.into(), rank, seconds, key: idempotency_key(&headers)?.into() };
    let (verdict, _) = app.send(&id, &name_target(&app, &id, &command)?, &caller.key, None).await?;
    match verdict {
        verdict @ (Verdict::Extended { rank }
        | Verdict::NotExtended { rank }
        | Verdict::Confirmed { rank }) => respond_with_win(&app, &caller, &id, rank, verdict),
        other => Err(rejected_payment(&app, &id, other)),
    }
}

/// `POST …/cancel`: gives up a win, or a place on the waitlist.
pub async fn cancel(
    caller: Caller,
    State(app): State<Arc<App>>,
    Path((id, user)): Path<(String, String)>,
    headers: HeaderMap,
    Body(body): Body,
) -> Result<Response, Problem> {
    app.check_customer_may_act(&caller, &id)?;
    let user = caller.user_in(&app, &id, &user)?;
    let which: WhichWin = if body.is_empty() { WhichWin::default() } else { parse(&body)? };
    let key = idempotency_key(&headers)?;
    let by = if caller.proven_user().is_some() { Canceller::Customer } else { Canceller::Backend };
    let order = match which.order {
        Some(order) => {
            // Only the shop knows whether it has refunded an order.
            caller.must_act_for_users()?;
            Some(payment_of(order)?)
        }
        // The campaign's settings say whether customers can cancel a paid coupon.
        None if caller.is_customer() => None,
        None => Some(String::new()),
    };
    let request = Command::Cancel {
        user: user.as_str().into(),
        rank: checked_rank(which.rank)?,
        key: key.into(),
        by: Some(by),
        order: order.map(Into::into),
        names_refund: true,
    };

    let mut command = name_target(&app, &id, &request)?;
    let (mut verdict, _) = app.send(&id, &command, &caller.key, None).await?;
    if matches!(command, Command::Leave { .. }) && verdict == Verdict::NoSuchWin {
        // The user's turn has come meanwhile. Answer as if the request had arrived after that.
        command = name_target(&app, &id, &request)?;
        (verdict, _) = app.send(&id, &command, &caller.key, None).await?;
    }
    if verdict == Verdict::WrongOrder {
        return Err(Problem::verdict(verdict).detail(PAID_COUPON));
    }
    if verdict != Verdict::Cancelled {
        return Err(app.with_cancellation_obstacle(Problem::verdict(verdict)));
    }

    // Find the cancelled win for the response. If there is none, the user has left the waitlist.
    let partition = app.flow.partition(&id);
    let cancelled = {
        let state = partition.state();
        let campaign = state.campaign(&id).ok_or(CommandError::Unknown)?;
        let win = match command {
            Command::Cancel { rank: Some(rank), .. } => campaign.win_by_rank(rank),
            Command::Cancel { rank: None, .. } => campaign.cancelled_win(&user, key),
            _ => None,
        };
        win.map(|win| (win.rank, WinView::for_caller(&caller, campaign, win)))
    };
    let Some((rank, win)) = cancelled else { return Ok(left_waitlist(&id, &user)) };

    check_not_replaced(&app, &caller, &id, rank)?;
    Ok(json_response(StatusCode::OK, win.to_json(&app.flow, partition, Some(Verdict::Cancelled))))
}

/// The response to a `cancel` that gave up a place on the waitlist, so that there is no win to show.
fn left_waitlist(campaign: &str, user: &str) -> Response {
    axum::Json(LeftTheLine { verdict: "cancelled", campaign: campaign.into(), user: user.into() })
        .into_response()
}
