//! Takes back the wins that customers prove with their receipts.

use dibs_coupon::receipt::{ReceiptError, SignedWin, verify};
use dibs_flow::{BoxFuture, CommandError, Flow};
use dibs_model::{Command, LostWin, Verdict};

/// What became of a receipt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReceiptOutcome {
    /// The log has its win again.
    Recovered,
    /// The log had its win already.
    Known,
    /// It is no receipt of this installation.
    Invalid(ReceiptError),
    /// The log does not have its campaign.
    UnknownCampaign,
    /// Its rank is not one that a restore has set aside.
    NotLost,
    /// All units are taken, and the stock may not grow.
    SoldOut,
}

/// The outcome of a receipt, with its win if it is valid.
pub type CheckedReceipt = (ReceiptOutcome, Option<SignedWin>);

/// Adds the wins of these receipts to the log. With `may_restock`, the stock grows for those whose unit was sold again.
///
/// `actor` is the name of the API key, or empty. With `None`, it is a trial: it judges each receipt alone, and adds nothing.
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
                Ok(win) => (take_back(flow, &win, may_restock, actor).await?, Some(win)),
                Err(error) => (ReceiptOutcome::Invalid(error), None),
            });
        }
        Ok(outcomes)
    })
}

async fn take_back(
    flow: &Flow,
    win: &SignedWin,
    may_restock: bool,
    actor: Option<&str>,
) -> Result<ReceiptOutcome, CommandError> {
    let partition = flow.partition(&win.campaign);
    let refusal = match partition.state().campaign(&win.campaign) {
        None => Some(ReceiptOutcome::UnknownCampaign),
        Some(campaign) if win.is_in(campaign) => Some(ReceiptOutcome::Known),
        Some(campaign) if campaign.win_by_rank(win.rank).is_some() => Some(ReceiptOutcome::NotLost),
        Some(_) => None,
    };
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
    };
    let command = Command::Recover(Box::new(lost));
    let foresee = || partition.state().campaign(&win.campaign)?.refusal(&command, dibs_flow::now());
    let verdict = match actor {
        Some(actor) => partition.command(&win.campaign, &command, actor).await?.verdict,
        None => foresee().unwrap_or(Verdict::Done),
    };
    Ok(match verdict {
        Verdict::Done => ReceiptOutcome::Recovered,
        Verdict::SoldOut => ReceiptOutcome::SoldOut,
        _ => ReceiptOutcome::NotLost,
    })
}
