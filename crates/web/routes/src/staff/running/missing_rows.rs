//! An operator decides about the coupons whose rows the shop's table lacks (docs/decisions/0060).

use std::{ops::RangeInclusive, sync::Arc, time::Duration};

use dibs_api::{
    claims,
    table_rows::{DecideMissingRows, DecidedRows, RowDecision},
};
use dibs_decide::Status;
use dibs_flow::{
    Work,
    rows::{Coupon, row_with_details},
};
use dibs_model::Rank;
use tokio::time::Instant;

use super::campaigns::no_effect;
use crate::{
    host::{RowError, Unavailable},
    wire::problem::{Problem, ProblemType},
    write::{Done, PreparedWrite, Write, work},
};

/// Time after which a request stops inserting, and tells the caller where to continue.
const TIME_PER_REQUEST: Duration = Duration::from_secs(3);

/// `POST /v1/campaigns/{id}/missing-rows`: inserts the missing rows of a campaign, or leaves them out.
pub(crate) async fn decide(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let id = &write.variable;
    let DecideMissingRows { decision, only_rank, after } = write.body()?;
    let (has_table, is_recalled) = write.campaign(id, |campaign| {
        (write.app.host.table_of(campaign.spec()).is_some(), campaign.recall_reason().is_some())
    })?;
    if !has_table {
        return Err(no_effect("the coupons of this campaign go into no coupon table"));
    }

    let action = match decision {
        RowDecision::Insert if is_recalled => {
            let why =
                "the coupons of this campaign are recalled, and new rows would be usable. Leave them out";
            return Err(no_effect(why));
        }
        RowDecision::LeaveOut if only_rank.is_some() => {
            return Err(Problem::invalid("only_rank needs the decision insert").field("decision"));
        }
        RowDecision::Insert => "insert_rows",
        RowDecision::LeaveOut => "leave_out_rows",
    };
    let ranks = match only_rank {
        Some(claims::Rank(rank)) => rank..=rank,
        None => after.map_or(1, |rank| rank.0.saturating_add(1))..=Rank::MAX,
    };

    let work = Work { subject: only_rank.map(|rank| rank.0.to_string()), ..work(action, Some(id)) };
    let step = |is_dry_run| carry_out(write.clone(), decision, ranks.clone(), is_dry_run);
    Ok(PreparedWrite::new(work, step(true), step(false)))
}

/// Either decision also cancels the usable rows of cancelled coupons, which can do no harm.
async fn carry_out(
    write: Arc<Write>,
    decision: RowDecision,
    mut ranks: RangeInclusive<Rank>,
    is_dry_run: bool,
) -> Result<Done, Problem> {
    let deadline = Instant::now() + TIME_PER_REQUEST;
    let mut result = DecidedRows::default();
    while let Some((coupons, last)) = next_coupons(&write, decision, &ranks)? {
        if decision == RowDecision::Insert {
            result.waiting += count_waiting(&write, &(*ranks.start()..=last))?;
        }
        insert_each(&write, coupons, is_dry_run, &mut result).await.map_err(explain)?;
        ranks = last.saturating_add(1)..=*ranks.end();
        if Instant::now() >= deadline && !ranks.is_empty() {
            result.next = Some(claims::Rank(last));
            break;
        }
    }

    if result.next.is_none() && decision == RowDecision::LeaveOut {
        result.rows = leave_out(&write, is_dry_run).await.map_err(explain)?;
    }
    if result.next.is_none() && !is_dry_run {
        write.app.refresh_after_repair(&write.variable).await;
    }
    let changed = result.rows + result.marked;
    Ok(Done::new(result).count(changed))
}

/// Leaves out the undecided rows, and returns their number.
async fn leave_out(write: &Write, is_dry_run: bool) -> Result<u64, Unavailable> {
    let table = &write.app.host.shop_table;
    let rows = table.count_undecided_rows(Some(&write.variable)).await.result;
    let rows = rows.map_err(Unavailable::new)?.into_values().sum();
    if !is_dry_run {
        table.leave_out_rows(&write.variable).await?;
    }
    Ok(rows)
}

/// The coupons of the next transaction, and the last rank that it covers. `None` if no win is left.
fn next_coupons(
    write: &Write,
    decision: RowDecision,
    ranks: &RangeInclusive<Rank>,
) -> Result<Option<(Vec<Coupon>, Rank)>, Problem> {
    let app = &write.app;
    let id = &write.variable;
    let limit = app.host.shop_table.max_inserted_rows();
    write.campaign(id, |campaign| {
        let wins =
            campaign.wins_after(ranks.start().saturating_sub(1)).take_while(|win| ranks.contains(&win.rank));
        let batch = Vec::from_iter(wins.take(limit));

        // A recall can begin between two transactions, and a withdrawal may already have seen that the row
        // is missing. A cancelled coupon never gets a new row.
        let may_insert = decision == RowDecision::Insert && campaign.recall_reason().is_none();
        let wanted = batch.iter().filter(|win| {
            win.status == Status::Cancelled || may_insert && !campaign.is_withdrawing_rank(win.rank)
        });
        let partition = app.flow.partition(id).number;
        let coupons =
            wanted.filter_map(|win| row_with_details(campaign, win.rank, partition, app.flow.codes()));
        Some((coupons.collect(), batch.last()?.rank))
    })
}

/// Counts the valid wins of these ranks that the ledger does not have yet.
fn count_waiting(write: &Write, ranks: &RangeInclusive<Rank>) -> Result<u64, Problem> {
    let id = &write.variable;
    let issuance = &write.app.flow.partition(id).issuance;
    let ledger_end = issuance.next_offset();
    let valid: Vec<_> = write.campaign(id, |campaign| {
        let wins =
            campaign.wins_after(ranks.start().saturating_sub(1)).take_while(|win| ranks.contains(&win.rank));
        wins.filter(|win| win.status.is_live())
            .map(|win| (win.rank, win.issued && win.decided < ledger_end))
            .collect()
    })?;
    Ok(valid.into_iter().filter(|(rank, is_due)| !is_due || issuance.is_refused(id, *rank)).count() as u64)
}

/// Inserts the missing rows of some coupons. After a rejection it tries each alone, so that one row does not
/// keep the others out.
async fn insert_each(
    write: &Write,
    coupons: Vec<Coupon>,
    is_dry_run: bool,
    result: &mut DecidedRows,
) -> Result<(), Unavailable> {
    let mut parts = Vec::from_iter((!coupons.is_empty()).then_some(coupons));
    while let Some(part) = parts.pop() {
        match write.app.host.shop_table.insert_missing_rows(part.clone(), is_dry_run).await {
            Ok(insertion) => {
                result.rows += insertion.inserted;
                result.waiting += insertion.unwritten;
                result.marked += insertion.marked;
                result.rejected += insertion.keys_taken;
                if insertion.keys_taken > 0 {
                    result.reason.get_or_insert_with(|| "another row has the coupon's key".into());
                }
            }
            Err(RowError::Unavailable(why)) => return Err(why),
            Err(_) if part.len() > 1 => parts.extend(part.into_iter().rev().map(|coupon| vec![coupon])),
            Err(rejection) => {
                result.rejected += 1;
                result.reason.get_or_insert_with(|| format!("rank {}: {rejection}", part[0].rank));
            }
        }
    }
    Ok(())
}

fn explain(why: Unavailable) -> Problem {
    Problem::new(ProblemType::LedgerUnavailable).detail(format!("{why}. It is safe to repeat this request"))
}
