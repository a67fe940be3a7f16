//! Recovers the lost wins that customers prove with their receipts.

use std::sync::Arc;

use dibs_coupon::receipt::{ReceiptError, ReceiptSigner, SignedWin, verify};
use dibs_decide::{Campaign, Listing, State};
use dibs_flow::{BoxFuture, CommandError, Flow, latest_state, places};
use dibs_log::Store;
use dibs_model::{Command, LostWin, Offset, Timestamp, Verdict};

use crate::TakeOverError;

/// What became of a receipt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReceiptOutcome {
    /// The log has its win again.
    Recovered,
    /// The log had its win already.
    Known,
    /// It is not a valid receipt of this installation.
    Invalid(ReceiptError),
    /// The log does not have its campaign.
    UnknownCampaign,
    /// Its rank is not one that a restore has set aside, or its whole campaign was lost.
    NotLost,
    /// All units are taken, and the stock may not grow.
    SoldOut,
}

/// The outcome of a receipt, with its win if it is valid.
pub type CheckedReceipt = (ReceiptOutcome, Option<SignedWin>);

/// Adds the wins of these receipts to the log. With `may_restock`, the stock grows for those whose unit was
/// sold again.
///
/// `actor` is the name of the API key, or empty. With `None`, it is a dry run: it adds nothing, and counts
/// earlier receipts for the stock, but not for the limits.
pub fn take_back_receipts<'a>(
    flow: &'a Flow,
    receipts: &'a [String],
    may_restock: bool,
    actor: Option<&'a str>,
) -> BoxFuture<'a, Result<Vec<CheckedReceipt>, CommandError>> {
    Box::pin(async move {
        let public_key = flow.receipt_signer().public_key();
        let mut outcomes = Vec::with_capacity(receipts.len());
        for receipt in receipts {
            outcomes.push(match verify(receipt, &public_key) {
                Ok(win) => match take_back(flow, &win, may_restock, actor).await? {
                    ReceiptOutcome::Recovered if actor.is_none() => {
                        (after_earlier(flow, &win, may_restock, &outcomes), Some(win))
                    }
                    outcome => (outcome, Some(win)),
                },
                Err(error) => (ReceiptOutcome::Invalid(error), None),
            });
        }
        Ok(outcomes)
    })
}

/// Predicts the outcome of a recoverable win in a dry run, as if the earlier receipts had been applied.
fn after_earlier(
    flow: &Flow,
    win: &SignedWin,
    may_restock: bool,
    earlier: &[CheckedReceipt],
) -> ReceiptOutcome {
    let taken = earlier.iter().filter(|(outcome, _)| *outcome == ReceiptOutcome::Recovered);
    let taken = taken.filter_map(|(_, other)| other.as_ref()).filter(|other| other.campaign == win.campaign);
    if taken.clone().any(|other| other.rank == win.rank) {
        return ReceiptOutcome::Known;
    }
    let units: u64 =
        taken.chain([win]).map(|win| win.terms.as_ref().map_or(1, |terms| u64::from(terms.quantity))).sum();
    let state = flow.partition(&win.campaign).state();
    let fits =
        state.campaign(&win.campaign).is_some_and(|campaign| campaign.live() + units <= campaign.stock());
    if fits || may_restock { ReceiptOutcome::Recovered } else { ReceiptOutcome::SoldOut }
}

/// The outcome of a receipt that needs no command.
fn find_refusal(state: &State, win: &SignedWin) -> Option<ReceiptOutcome> {
    let Some(campaign) = state.campaign(&win.campaign) else { return Some(ReceiptOutcome::UnknownCampaign) };
    if win.is_in(campaign) {
        return Some(ReceiptOutcome::Known);
    }

    // A campaign that was created again has other codes, so the winner would get a second one. One that the
    // ledger's rows have brought back is closed.
    let restore = state.restores().find(|restore| restore.timeline == campaign.timeline());
    let is_of_lost_campaign =
        !campaign.is_closed() && restore.is_some_and(|restore| win.timestamp < restore.at.0);
    (is_of_lost_campaign || campaign.win_by_rank(win.rank).is_some()).then_some(ReceiptOutcome::NotLost)
}

/// Recovers the win that a verified receipt proves, unless the log has it or has given its rank to another
/// win. With `may_restock`, the stock grows if no unit is free.
async fn take_back(
    flow: &Flow,
    win: &SignedWin,
    may_restock: bool,
    actor: Option<&str>,
) -> Result<ReceiptOutcome, CommandError> {
    let partition = flow.partition(&win.campaign);
    let refusal = find_refusal(&partition.state(), win);
    if let Some(outcome) = refusal {
        return Ok(outcome);
    }

    let lost = LostWin {
        user: win.user.as_str().into(),
        rank: win.rank,
        offset: win.offset,
        claimed_at: win.timestamp,
        confirmed: false,
        may_restock,
        code_number: None,
        by: None,
        redeemed_at: None,
        terms: win.terms.clone(),
        coupon_expiry: None,
        counts_from_opening: true,
    };
    let command = Command::Recover(Box::new(lost));

    // Without an actor, this is a dry run.
    let verdict = match actor {
        Some(actor) => partition.command(&win.campaign, &command, actor).await?.verdict,
        None => {
            let state = partition.state();
            let campaign = state.campaign(&win.campaign);
            let refusal =
                campaign.and_then(|campaign| campaign.refusal(&command, dibs_flow::now(), state.timeline()));
            refusal.unwrap_or(Verdict::Done)
        }
    };
    Ok(match verdict {
        Verdict::Done => ReceiptOutcome::Recovered,
        Verdict::SoldOut => ReceiptOutcome::SoldOut,
        _ => ReceiptOutcome::NotLost,
    })
}

/// Signs the wins that the ledger may lack, for the server that continues it. Blocks.
///
/// Before the issuer has started, these are all live wins of the campaigns in memory.
pub fn sign_unissued_wins(flow: &Flow) -> Vec<String> {
    let mut receipts = Vec::new();
    for partition in flow.partitions() {
        let state = partition.state();
        let from = partition.issuance.next_offset();
        for campaign in state.campaigns().iter().filter(|listing| listing.is_in_memory()).map(Listing::load) {
            receipts.extend(sign_wins(campaign, partition.number, from, flow.receipt_signer()));
        }
    }
    receipts
}

/// Signs all valid wins of the campaigns that are not old, in a log that no server uses. Blocks.
pub fn sign_current_wins(
    store: &Arc<Store>,
    signer: &ReceiptSigner,
    now: Timestamp,
) -> Result<Vec<String>, TakeOverError> {
    let mut receipts = Vec::new();
    for place in places(store) {
        for listing in latest_state(store, place, now)?.current_after("", now) {
            receipts.extend(sign_wins(listing.load(), place.number, 0, signer));
        }
    }
    Ok(receipts)
}

/// Signs the live wins that the log has decided from an offset on.
pub(crate) fn sign_wins(
    campaign: &Campaign,
    partition: u32,
    from: Offset,
    signer: &ReceiptSigner,
) -> impl Iterator<Item = String> {
    campaign.wins_after(0).filter(move |win| win.decided >= from && win.status.is_live()).map(move |win| {
        signer.sign(&SignedWin {
            campaign: campaign.id().to_string(),
            user: win.user.into(),
            partition,
            offset: win.offset,
            timestamp: win.timestamp.0,
            rank: win.rank,
            terms: campaign.terms(&win),
        })
    })
}
