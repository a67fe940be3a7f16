//! Lets the sagas read and cancel coupons.

use std::sync::Arc;

use dibs_decide::{Campaign, Status, Win};
use dibs_flow::{Answer, Flow, Spelling};
use dibs_model::{CampaignId, Canceller, Command, UserId, Verdict, alias::is_alias};
use dibs_saga::{
    Coupon, CouponState,
    runtime::{CancelCoupon, CancelError, ListEndedWins, ReadCoupons},
};

/// Who cancels the coupons of failed sagas. The log records it like the name of an API key.
const SAGA_ACTOR: &str = "saga";
/// Ended wins of one partition that are listed under one lock.
const WINS_AT_ONCE: usize = 1_000;

/// Returns the function that gives up the coupon of a failed saga.
pub(crate) fn cancel_coupon(flow: Arc<Flow>) -> CancelCoupon {
    Arc::new(move |coupon| {
        let flow = flow.clone();
        Box::pin(async move { cancel(&flow, coupon).await })
    })
}

/// Cancels a coupon for a saga that gives it up. Succeeds also if the coupon was cancelled before, or has
/// expired.
async fn cancel(flow: &Flow, coupon: Coupon) -> Result<(), CancelError> {
    CampaignId::check(&coupon.campaign).map_err(|error| CancelError::Refused(error.to_string()))?;
    UserId::check(&coupon.user).map_err(|error| CancelError::Refused(error.to_string()))?;
    let partition = flow.partition(&coupon.campaign);

    flow.replayed().await;
    flow.catch_up(None).await.map_err(|error| CancelError::Unavailable(error.to_string()))?;
    if is_lost(flow, &coupon) {
        return Err(CancelError::Refused("the restored log lacks the win, so nothing was cancelled".into()));
    }

    let user = partition
        .state()
        .campaign(&coupon.campaign)
        .and_then(|campaign| Some(find_win(campaign, &coupon)?.user.to_owned()));
    let user = user.unwrap_or(coupon.user).into();

    // With a rank, a repeated command has no further effect.
    let command = Command::Cancel {
        user,
        rank: Some(coupon.rank),
        key: "".into(),
        by: Some(Canceller::Saga),
        order: None,
        names_refund: true,
    };
    let answer = partition.command(&coupon.campaign, &command, SAGA_ACTOR).await;
    let Answer { verdict, .. } = answer.map_err(|error| CancelError::Unavailable(error.to_string()))?;

    match partition.finish_cancel(&coupon.campaign, verdict).await {
        // The unit of an expired win has already gone to the next user.
        Verdict::Expired { .. } => Ok(()),
        // The log also answers "cancelled" for a coupon that was replaced. Then its replacement may still be
        // valid.
        Verdict::Cancelled => match partition.live_successor(&coupon.campaign, coupon.rank) {
            Some((rank, _)) => Err(CancelError::Refused(format!("the coupon: replaced by rank {rank}"))),
            None => Ok(()),
        },
        Verdict::Withdrawing { .. } => {
            Err(CancelError::Unavailable("the coupon table does not respond".into()))
        }
        refusal => Err(CancelError::Refused(format!("the coupon: {}", refusal.name()))),
    }
}

/// Returns the function that tells whether the log responds.
pub(crate) fn can_read_coupons(flow: Arc<Flow>) -> Arc<dyn Fn() -> bool + Send + Sync> {
    Arc::new(move || flow.is_replayed())
}

/// Whether a restore has lost a win. A campaign that was lost too can be created again, so the same user can
/// have the same rank from a later claim.
fn is_lost(flow: &Flow, coupon: &Coupon) -> bool {
    let state = flow.partition(&coupon.campaign).state();
    let claimed_at = coupon.claimed_at.as_i64();
    let precedes_restore = state.restores().any(|restore| claimed_at.is_none_or(|at| at <= restore.at.0));
    if !precedes_restore {
        return false;
    }

    let win = state.campaign(&coupon.campaign).and_then(|campaign| find_win(campaign, coupon));
    win.is_none_or(|win| claimed_at.is_some_and(|at| at != win.timestamp.0))
}

/// Returns the function that lists the wins that may have ended.
pub(crate) fn list_ended_wins(flow: Arc<Flow>) -> ListEndedWins {
    Arc::new(move |position| {
        position.resize(flow.partitions().len(), 0);
        let mut ended = Vec::new();
        for (partition, known) in flow.partitions().iter().zip(position) {
            for (campaign, rank) in partition.state().ended_wins(*known).take(WINS_AT_ONCE) {
                ended.push((campaign.to_string(), rank));
                *known += 1;
            }
        }
        ended
    })
}

/// Returns the function that tells what has become of coupons.
pub(crate) fn read_coupons(flow: Arc<Flow>) -> ReadCoupons {
    Arc::new(move |coupons| {
        let flow = flow.clone();
        Box::pin(async move {
            flow.replayed().await;
            flow.catch_up(None).await.map_err(|error| error.to_string())?;
            for partition in flow.partitions() {
                partition.catch_up_with_issuer().await;
            }

            let read =
                |coupon| if is_lost(&flow, coupon) { CouponState::Lost } else { state_of(&flow, coupon) };
            Ok(coupons.iter().map(read).collect())
        })
    })
}

fn state_of(flow: &Flow, coupon: &Coupon) -> CouponState {
    let state = flow.partition(&coupon.campaign).state();
    let Some(campaign) = state.campaign(&coupon.campaign) else { return CouponState::Foreign };
    let Some(win) = find_win(campaign, coupon) else { return CouponState::Foreign };

    let current = campaign.win_by_rank(campaign.last_replacement(win.rank)).unwrap_or(win);
    match current.status {
        _ if campaign.is_withdrawing_rank(current.rank) => CouponState::Withdrawing,
        Status::Cancelled => {
            let cancellation = campaign.cancellation(current.rank);
            CouponState::Cancelled {
                at: cancellation.map_or(0, |cancellation| cancellation.at.0.cast_unsigned()),
                by: cancellation.and_then(|cancellation| cancellation.by).map(Canceller::name),
            }
        }
        Status::Expired => CouponState::Expired,
        _ if current.rank == coupon.rank => CouponState::NotCancelled,
        _ => CouponState::ReplacedBy(current.rank),
    }
}

/// The win that a saga names. A topic can have the events of another installation, with the same campaign and
/// rank, so the user must match too.
///
/// An erasure replaces user ids by aliases. In a cluster, it reaches the saga later, and a repeated erasure
/// gives the saga another alias. So a win with an alias matches any user.
fn find_win<'c>(campaign: &'c Campaign, coupon: &Coupon) -> Option<Win<'c>> {
    let spelling = Spelling::new(&coupon.user);
    campaign
        .win_by_rank(coupon.rank)
        .filter(|win| win.user == spelling.in_campaign(campaign) || is_alias(win.user))
}
