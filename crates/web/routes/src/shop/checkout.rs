//! What a checkout does with a coupon: redeem it, undo that, or cancel it.

use std::sync::Arc;

use axum::{Extension, extract::State, http::HeaderMap, response::Response};
use dibs_api::{
    Time,
    claims::CancelReason,
    coupons::{AtStore, CancelCoupon, CouponScope, Redeem, Unredeem},
};
use dibs_decide::{Campaign, Status, Till};
use dibs_flow::{
    Outcome, Work, now,
    rows::{Checkout, Coupon, Reading, RowState, Usage, row_with_details},
};
use dibs_model::{CampaignId, Canceller, Command, Rank, Timestamp, Verdict, limits::REDEEMER_BYTES};
use hyper::{Method, StatusCode};

use super::{
    coupons::{find, shown},
    stores,
};
use crate::{
    RouteState,
    caller::access::{Caller, GRANT},
    table_reader::{Demand, WAIT},
    view::{self, expired_rows},
    wire::{
        extract::{Body, Path, Peer, Query, idempotency_key, parse},
        problem::{Problem, ProblemType},
        response::json_response,
        text::{check_text, order_of, payment_of},
    },
    write::{Done, PreparedWrite, Write, difference, work},
    write_log::WriteLog,
};

/// `POST /v1/coupons/{code}/redeem`: marks a coupon as used, and responds with it.
pub(crate) async fn redeem(
    caller: Caller,
    Extension(peer): Extension<Peer>,
    State(app): State<Arc<RouteState>>,
    Path(code): Path<String>,
    (Query(within), Query(at)): (Query<CouponScope>, Query<AtStore>),
    headers: HeaderMap,
    Body(body): Body,
) -> Result<Response, Problem> {
    let log = WriteLog::new(Method::POST, "/v1/coupons/{code}/redeem");
    let redemption = async {
        let request: Redeem = parse(&body)?;
        let by = check_text("by", request.by, REDEEMER_BYTES)?.into();
        let order = request.order.map(order_of).transpose()?;
        let key = idempotency_key(&headers)?;

        let (id, rank) = find(&app, &caller, peer, &code, &within)?;
        log.set_campaign(id.as_str());
        stores::check_is_named(&app, &caller, &id, &at)?;
        stores::check(&app, &id, rank, &at)?;

        let sender = Some((*caller.key).into());
        let command = match order {
            // The order number identifies a retry, so the idempotency key is left out. With the key, the log
            // would reject a new redemption after an undo.
            Some(order) => Command::RedeemFor { rank, by, order: order.into(), sender },
            None => Command::Redeem { rank, by, key: key.into(), sender },
        };
        let verdict = send_redemption(&app, &caller, &id, rank, &command).await?;

        // The first check skips a coupon that is already redeemed. So check the store again: another store
        // may have repeated the right store's request, and the log accepts that as a retry.
        stores::check_any(&app, &id, rank, &at)?;
        Ok::<_, Problem>(shown(&app, &caller, &id, rank, Some(verdict)))
    };

    let coupon = redemption.await.map_err(|problem| log.rejected(problem))?;
    log.carried_out();
    Ok(json_response(StatusCode::OK, coupon))
}

/// Sends a redemption unless the shop's table forbids it. Any verdict but `Redeemed` becomes a problem.
async fn send_redemption(
    app: &Arc<RouteState>,
    caller: &Caller,
    id: &CampaignId,
    rank: Rank,
    command: &Command<'_>,
) -> Result<Verdict, Problem> {
    let verdict = match check_table(app, id, rank)? {
        Some(refusal) => refusal,
        None => app.flow.partition(id.as_str()).command(id.as_str(), command, &caller.key).await?.verdict,
    };
    match verdict {
        Verdict::Redeemed { .. } => Ok(verdict),
        refusal => Err(explain_redemption(app, id, rank, refusal)),
    }
}

/// Says why a coupon was not redeemed.
fn explain_redemption(app: &RouteState, id: &CampaignId, rank: Rank, verdict: Verdict) -> Problem {
    match verdict {
        Verdict::AlreadyRedeemed { at, .. } => {
            let state = app.flow.partition(id.as_str()).state();
            let current = state.campaign(id.as_str()).and_then(|campaign| campaign.redemption(rank));
            already_redeemed(verdict, at, current.map(|redemption| (redemption.at, &*redemption.by)))
        }
        Verdict::Recalled => view::recalled(app, id.as_str()),
        Verdict::NotYetValid { at } => {
            Problem::verdict(verdict).with(|members| members.valid_from = Some(Time(at)))
        }
        Verdict::CouponExpired { at, .. } => {
            Problem::verdict(verdict).with(|members| members.valid_until = Some(Time(at)))
        }
        Verdict::NotRedeemed => {
            Problem::verdict(verdict).detail("this redemption was undone, or its undo has arrived first")
        }
        Verdict::SoldOut => Problem::verdict(verdict)
            .detail("as many coupons have been used as the campaign allows (max_redemptions)"),
        _ => Problem::verdict(verdict),
    }
}

/// Keeps a redemption from spending a coupon that the shop's table can spend too. Returns the log's
/// rejection, if that says more.
///
/// A coupon that is no longer unused in the log passes, so that the retry of a logged redemption gets its
/// response.
fn check_table(app: &RouteState, id: &CampaignId, rank: Rank) -> Result<Option<Verdict>, Problem> {
    let (checkout, refusal) = {
        let state = app.flow.partition(id.as_str()).state();
        let campaign = state.campaign(id.as_str()).expect("a found campaign exists");
        if campaign.win_by_rank(rank).is_none_or(|win| win.status != Status::Won) {
            return Ok(None);
        }
        (app.host.checkout_of(campaign.spec()), campaign.refuse_redemption(rank, now().max(state.now())))
    };

    match (checkout, refusal) {
        (Checkout::Shop, Some(refusal)) => Ok(Some(refusal)),
        (Checkout::Shop, None) => Err(Problem::new(ProblemType::CheckoutInShop).detail(
            "use the coupon in the shop's checkout. To redeem coupons through Dibs instead, set checkout_in_shop = false in \
             the mapping of the coupon table",
        )),
        // The log is going to reject it, whatever its row says.
        (Checkout::Dibs, Some(_)) => Ok(None),
        (Checkout::Dibs, None) => check_kept_expiry(app, id, rank).map(|()| None),
    }
}

/// Rejects a coupon whose row the shop had expired before an extension, which leaves such a row as it is.
/// The settings have these rows, so this needs no call to the database.
fn check_kept_expiry(app: &RouteState, id: &CampaignId, rank: Rank) -> Result<(), Problem> {
    match expired_rows::expiry(app.flow.settings(), id.as_str(), rank) {
        Some(at) if at <= now() => {
            Err(Problem::new(ProblemType::CouponExpired).with(|members| members.valid_until = Some(Time(at))))
        }
        _ => Ok(()),
    }
}

/// What the row says about a coupon that the log knows as unused.
async fn read_current_usage(app: &Arc<RouteState>, id: &CampaignId, rank: Rank) -> Usage {
    let usage = read_usage(app, id, rank).await;
    if usage != Usage::Used {
        return usage;
    }

    // The row may still show a redemption that the log has undone. Wait until the issuer has written
    // everything that is in the log now, and read the row again.
    let partition = app.flow.partition(id.as_str());
    let end = partition.state().next_offset();
    let is_written = tokio::time::timeout(WAIT, partition.issuance.reached(end)).await.is_ok();
    if is_written { read_usage(app, id, rank).await } else { Usage::Unknown }
}

async fn read_usage(app: &Arc<RouteState>, id: &CampaignId, rank: Rank) -> Usage {
    let coupon = {
        let state = app.flow.partition(id.as_str()).state();
        state
            .campaign(id.as_str())
            .and_then(|campaign| app.coupon_to_read(campaign, &campaign.win_by_rank(rank)?))
    };
    read_row(app, coupon).await.map_or(Usage::Unknown, |reading| reading.usage)
}

/// The rejection of a coupon that was redeemed `at` this time. `current` is the redemption now: it may have
/// been taken back since, and even be another one.
fn already_redeemed(verdict: Verdict, at: Timestamp, current: Option<(Timestamp, &str)>) -> Problem {
    Problem::verdict(verdict).with(|members| {
        members.redeemed_at = Some(Time(at));
        members.redeemed_by = current.filter(|(since, _)| *since == at).map(|(_, by)| by.into());
    })
}

/// `POST /v1/coupons/{code}/unredeem`: undoes the redemption of a coupon.
pub(crate) async fn unredeem(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let Unredeem { by, order } = write.optional_body()?;
    let order = order.map(order_of).transpose()?;
    let by = by.map(|by| check_text("by", by, REDEEMER_BYTES)).transpose()?;

    let (id, rank) = find(&write.app, &write.caller, write.peer, &write.variable, &write.query()?)?;
    write.log.set_campaign(id.as_str());

    // Answer the retry of a finished undo from the journal. The log could not recognise the retry after an
    // erasure, because it forgets the idempotency keys of an erased owner.
    let is_done_already = write.first.as_ref().is_some_and(|first_try| first_try.outcome == Outcome::Done);
    if order.is_none() && is_done_already {
        let answer =
            Done::of_json(shown(&write.app, &write.caller, &id, rank, Some(Verdict::Unredeemed { rank })));
        return Ok(PreparedWrite::idle(work_on(&write, "unredeem", &id, rank, None)?, answer).forget_answer());
    }

    let command = undo_command(&write, &id, rank, order.clone(), by.clone());
    if !write.has_sent(id.as_str(), &command) {
        check_use_is_in_log(&write.app, &id, rank, order.as_deref()).await?;
    }
    let refusal = write.predict(id.as_str(), &command)?;
    let new_status = refusal.is_none().then_some(Status::Won);
    let work = work_on(&write, "unredeem", &id, rank, new_status)?;

    let undo = Arc::new(Undo { write, id, rank, order, by, command });
    let step = |is_dry_run| undo.clone().run(is_dry_run);
    let dry_run = step(true);
    let effect = step(false);
    Ok(PreparedWrite::new(work, dry_run, effect).forget_answer())
}

/// Rejects the undo of a use that the shop records in its own table. Dibs would call the coupon unused, and
/// its row would stay used.
async fn check_use_is_in_log(
    app: &Arc<RouteState>,
    id: &CampaignId,
    rank: Rank,
    order: Option<&str>,
) -> Result<(), Problem> {
    let (checkout, is_unused_in_log, is_retry) = app.read_campaign(id.as_str(), |campaign, _| {
        let is_unused = campaign.win_by_rank(rank).is_some_and(|win| win.status == Status::Won);
        (
            app.host.checkout_of(campaign.spec()),
            is_unused,
            order.is_some() && order == campaign.undone_order(rank),
        )
    })?;
    if checkout == Checkout::Dibs || !is_unused_in_log {
        return Ok(());
    }

    // The retry of an undo is right unless the shop has used the coupon since.
    if is_retry && read_current_usage(app, id, rank).await != Usage::Used {
        return Ok(());
    }
    Err(Problem::new(ProblemType::CheckoutInShop).detail(
        "Dibs has not redeemed this coupon, so it cannot undo its use. Reset its row in your coupon table. See \"Refund an order\" \
         in docs/coupon-table.md",
    ))
}

fn undo_command(
    write: &Write,
    id: &CampaignId,
    rank: Rank,
    order: Option<String>,
    by: Option<String>,
) -> Command<'static> {
    write.keyed(id.as_str(), |key| match (order.clone(), by.clone()) {
        // The order tells a retry. A key would keep it from undoing a second redemption.
        (Some(order), by) => Command::UnredeemFor {
            rank,
            by: by.unwrap_or_default().into(),
            order: order.into(),
            key: "".into(),
            sender: Some(write.caller.key.to_string().into()),
            is_order_exact: false,
        },
        (None, by) => Command::UnredeemFor {
            rank,
            by: by.unwrap_or_default().into(),
            order: "".into(),
            key,
            sender: None,
            is_order_exact: true,
        },
    })
}

/// A checked request to undo a redemption.
struct Undo {
    write: Arc<Write>,
    id: CampaignId,
    rank: Rank,
    order: Option<String>,
    by: Option<String>,
    command: Command<'static>,
}

impl Undo {
    async fn run(self: Arc<Undo>, is_dry_run: bool) -> Result<Done, Problem> {
        let Undo { write, id, rank, command, .. } = &*self;
        let refusal = write.send_or_predict(id.as_str(), command, is_dry_run).await?;
        let is_free_of_order = self.is_free_of_order()?;

        let verdict = match refusal {
            None if is_dry_run => None,
            None => Some(Verdict::Unredeemed { rank: *rank }),
            // The order does not have the coupon, which is what a rollback wants.
            Some(Verdict::NotRedeemed) if is_free_of_order => Some(Verdict::NotRedeemed),
            Some(Verdict::WrongOrder) => {
                let why =
                    "order: an order has redeemed the coupon. Send the order that you roll back or refund";
                return Err(Problem::invalid(why).field("order"));
            }
            Some(other) => return Err(Problem::verdict(other)),
        };

        let response = Done::of_json(shown(&write.app, &write.caller, id, *rank, verdict));
        Ok(response.changed(refusal.is_none() && write.has_appended()))
    }

    /// Whether the request names an order, and that order does not have the coupon.
    fn is_free_of_order(&self) -> Result<bool, Problem> {
        let till = Till { by: self.by.as_deref().unwrap_or_default(), sender: Some(&self.write.caller.key) };
        self.write.campaign(self.id.as_str(), |campaign| {
            self.order.as_ref().is_some_and(|order| campaign.is_free_of_order(self.rank, till, order))
        })
    }
}

/// Work that gives a coupon another status, or leaves it as it is. The rank names the coupon, and no erasure
/// needs to change that.
fn work_on(
    write: &Write,
    action: &str,
    id: &CampaignId,
    rank: Rank,
    to: Option<Status>,
) -> Result<Work, Problem> {
    let from = write.campaign(id.as_str(), |campaign| campaign.win_by_rank(rank).map(|win| win.status))?;
    let changes = from
        .zip(to)
        .filter(|(from, to)| from != to)
        .map(|(from, to)| difference("state", from.name(), to.name()));
    Ok(Work {
        subject: Some(rank.to_string()),
        changes: changes.into_iter().collect(),
        ..work(action, Some(id.as_str()))
    })
}

/// `POST /v1/coupons/{code}/cancel`: staff or the backend cancel an unused coupon.
pub(crate) async fn cancel(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let CancelCoupon { cancel_reason: reason, order } = write.optional_body()?;
    let is_staff = write.caller.role().is_some_and(|role| GRANT.contains(&role));
    let order = match order {
        Some(order) => Some(payment_of(order)?.into()),
        // Staff decide about a paid coupon themselves. A backend may only be late with a failed payment.
        None if is_staff => None,
        None => Some("".into()),
    };
    let (id, rank) = find(&write.app, &write.caller, write.peer, &write.variable, &write.query()?)?;
    write.log.set_campaign(id.as_str());
    let win = write.campaign(id.as_str(), |campaign| {
        campaign.win_by_rank(rank).map(|win| (win.user.to_owned(), win.status))
    })?;
    let (user, status) = win.expect("a found win exists");

    let by = match (is_staff, reason) {
        (true, Some(CancelReason::Abuse)) => Canceller::StaffForAbuse,
        (true, _) => Canceller::Staff,
        (false, Some(CancelReason::Abuse)) => Canceller::BackendForAbuse,
        (false, _) => Canceller::Backend,
    };
    let earlier = write.campaign(id.as_str(), |campaign| campaign.cancellation(rank))?;
    if by.is_for_abuse() && earlier.is_some_and(|earlier| !earlier.by.is_some_and(Canceller::is_for_abuse)) {
        return Err(Problem::new(ProblemType::NoEffect).detail(
            "the coupon was cancelled for another reason, which has freed the limits of its user. That cannot be changed",
        ));
    }

    let command = Command::Cancel {
        user: user.into(),
        rank: Some(rank),
        key: "".into(),
        by: Some(by),
        order,
        names_refund: true,
    };
    if !is_staff && write.campaign(id.as_str(), |campaign| campaign.names_erased_payment(&command))? {
        return Err(view::winner_erased());
    }
    let predicted_refusal = write.predict(id.as_str(), &command)?;
    let dry_run = try_cancellation(write.clone(), id.clone(), rank, status, predicted_refusal);
    let refunds = write.campaign(id.as_str(), |campaign| campaign.would_owe_refund(&command).into())?;
    let sagas = count_sagas(&write, &id, rank).await?;
    let work = Work {
        refunds: Some(refunds),
        sagas,
        ..work_on(&write, "cancel", &id, rank, Some(Status::Cancelled))?
    };

    let effect = async move {
        if status == Status::Won
            && predicted_refusal != Some(Verdict::WrongOrder)
            && let Some(reason) = reason
        {
            store_reason(&write.app, id.clone(), rank, reason).await?;
        }

        let refusal = write.send(id.as_str(), &command).await?;
        reject_cancellation(&write.app, &id, rank, refusal).await?;
        view::check_not_replaced(&write.app, &write.caller, id.as_str(), rank)?;

        let coupon = shown(&write.app, &write.caller, &id, rank, Some(Verdict::Cancelled));
        Ok(Done::of_json(coupon).changed(status != Status::Cancelled))
    };
    Ok(PreparedWrite::new(work, dry_run, effect).forget_answer())
}

/// Counts the sagas that the cancellation of a coupon undoes, for a dry run. The cancellation itself must not
/// wait for them.
async fn count_sagas(write: &Write, id: &CampaignId, rank: Rank) -> Result<Option<u64>, Problem> {
    let Some(sagas) = write.app.host.sagas.as_ref().filter(|_| write.dry_run == Some(true)) else {
        return Ok(None);
    };
    let ranks = write.campaign(id.as_str(), |campaign| Vec::from_iter(campaign.with_replaced_ranks(rank)))?;
    Ok(sagas.count_undoable(id.as_str(), &ranks).await.ok())
}

/// The dry run of a cancellation. The log cannot predict what the shop's table does, so this reads the row.
async fn try_cancellation(
    write: Arc<Write>,
    id: CampaignId,
    rank: Rank,
    status: Status,
    refusal: Option<Verdict>,
) -> Result<Done, Problem> {
    reject_cancellation(&write.app, &id, rank, refusal).await?;
    if write.campaign(id.as_str(), |campaign| is_being_replaced(campaign, rank))? {
        return Err(Problem::new(ProblemType::CancellationPending));
    }
    view::check_not_replaced(&write.app, &write.caller, id.as_str(), rank)?;

    if status == Status::Won && is_kept_by_shop(&write.app, &id, rank).await? {
        return Err(explain_in_use(&write.app, id.as_str(), rank).await);
    }
    Ok(Done::of_json(shown(&write.app, &write.caller, &id, rank, None)))
}

async fn store_reason(
    app: &RouteState,
    id: CampaignId,
    rank: Rank,
    reason: CancelReason,
) -> Result<(), Problem> {
    app.with_settings(move |settings| settings.set_cancellation(id.as_str(), rank, reason.name())).await
}

async fn reject_cancellation(
    app: &Arc<RouteState>,
    id: &CampaignId,
    rank: Rank,
    refusal: Option<Verdict>,
) -> Result<(), Problem> {
    match refusal {
        None => Ok(()),
        Some(Verdict::InUse) => Err(explain_in_use(app, id.as_str(), rank).await),
        Some(Verdict::WrongOrder) => Err(Problem::verdict(Verdict::WrongOrder).detail(
            "send the order that has paid for the coupon as order. An API key with the role support can leave it out",
        )),
        Some(other) => Err(Problem::verdict(other)),
    }
}

/// Explains why a coupon that is in use cannot be cancelled or replaced. The advice depends on who has
/// recorded the use: the log, where `unredeem` can undo it, or the shop's table.
pub(crate) async fn explain_in_use(app: &Arc<RouteState>, id: &str, rank: Rank) -> Problem {
    let problem = Problem::verdict(Verdict::InUse);
    let coupon = written_row(app, id, rank);
    let is_redeemed = app
        .flow
        .partition(id)
        .state()
        .campaign(id)
        .is_some_and(|campaign| campaign.redemption(rank).is_some());

    if is_redeemed {
        return app.with_cancellation_obstacle(
            problem.detail("the coupon is redeemed. Undo its use first, with unredeem"),
        );
    }

    let reading = read_row(app, coupon).await.unwrap_or(Reading::UNKNOWN);
    let detail = match (reading.row, reading.usage) {
        (RowState::Missing, _) => return row_is_missing(),
        (RowState::Refunded, _) => {
            "the status of its row says unused, but the row still has the time or the order of a use. If you have refunded that \
             order, clear those columns, and try again"
        }
        (_, Usage::Used) => "your shop has used the coupon in its own table",
        (_, Usage::Expired) => {
            "your shop has marked the coupon's row as expired, and Dibs leaves such a row as it is. Set that row's status back to \
             unused, and try again"
        }
        _ => {
            "your coupon table does not show the coupon as unused. `dibs audit` lists what has happened to its row"
        }
    };
    app.with_cancellation_obstacle(problem.detail(detail))
}

/// The rejection of a coupon that may have been used before its row left the shop's table.
pub(crate) fn row_is_missing() -> Problem {
    Problem::new(ProblemType::InUse)
        .detail(
            "your coupon table lacks its row, which may be used, archived or moved to another member. If you have \
             checked that it is none of these, grant a replacement with --old-coupon-is-gone (old_coupon_is_gone)",
        )
        .with(|members| {
            members.title = "The coupon may have been used".into();
            members.row_missing = Some(true);
        })
}

/// Whether the replacement of a coupon waits for the shop's table.
fn is_being_replaced(campaign: &Campaign, rank: Rank) -> bool {
    campaign.is_withdrawing_rank(rank)
        && campaign.cancellation(rank).is_some_and(|cancellation| cancellation.by == Some(Canceller::Grant))
}

/// Whether the shop's table would refuse to withdraw a coupon.
pub(crate) async fn is_kept_by_shop(
    app: &Arc<RouteState>,
    id: &CampaignId,
    rank: Rank,
) -> Result<bool, Problem> {
    let is_checkout_in_shop = app.flow.partition(id.as_str()).state().is_checkout_in_shop();
    let coupon = if is_checkout_in_shop { written_row(app, id.as_str(), rank) } else { None };
    Ok(read_row(app, coupon).await?.is_kept)
}

/// A coupon, if the ledger has it.
pub(crate) fn written_row(app: &RouteState, id: &str, rank: Rank) -> Option<Coupon> {
    let partition = app.flow.partition(id);
    let coupon = {
        let state = partition.state();
        let campaign = state.campaign(id)?;
        campaign.win_by_rank(rank).filter(|win| win.decided < partition.issuance.next_offset())?;
        row_with_details(campaign, rank, partition.number, app.flow.codes())
    };
    if partition.issuance.is_refused(id, rank) { None } else { coupon }
}

/// What the shop's table says about a coupon, for the check of a write.
pub(crate) async fn read_row(app: &Arc<RouteState>, coupon: Option<Coupon>) -> Result<Reading, Problem> {
    let readings = app.try_read_uses(&[coupon], Demand::Now).await;
    Ok(readings.map_err(|why| Problem::new(ProblemType::LedgerUnavailable).detail(why))?[0])
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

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
