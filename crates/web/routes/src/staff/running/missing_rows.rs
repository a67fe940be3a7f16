//! An operator decides about the coupons whose rows the shop's table lacks (docs/decisions/0060).

use std::{ops::RangeInclusive, sync::Arc, time::Duration};

use dibs_api::{
    claims,
    table_rows::{DecideMissingRows, DecidedRows, RowDecision},
};
use dibs_decide::{Status, Win};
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
    let has_table = write.campaign(id, |campaign| write.app.host.table_of(campaign.spec()).is_some())?;
    if !has_table {
        return Err(no_effect("the coupons of this campaign go into no coupon table"));
    }

    if decision == RowDecision::LeaveOut {
        if only_rank.is_some() || after.is_some() {
            return Err(Problem::invalid("only_rank and after need the decision insert").field("decision"));
        }
        let step = |is_dry_run| leave_out(write.clone(), is_dry_run);
        return Ok(PreparedWrite::new(work("leave_out_rows", Some(id)), step(true), step(false)));
    }

    let ranks = match only_rank {
        Some(claims::Rank(rank)) => rank..=rank,
        None => after.map_or(1, |rank| rank.0.saturating_add(1))..=Rank::MAX,
    };
    let work = Work { subject: only_rank.map(|rank| rank.0.to_string()), ..work("insert_rows", Some(id)) };
    let step = |is_dry_run| insert(write.clone(), ranks.clone(), is_dry_run);
    Ok(PreparedWrite::new(work, step(true), step(false)))
}

async fn leave_out(write: Arc<Write>, is_dry_run: bool) -> Result<Done, Problem> {
    let id = &write.variable;
    let table = &write.app.host.shop_table;
    let rows: u64 = table.count_undecided_rows(Some(id)).await.map_err(explain)?.into_values().sum();
    if !is_dry_run {
        table.leave_out_rows(id).await.map_err(explain)?;
        write.app.refresh_undecided(id).await;
    }
    Ok(Done::new(DecidedRows { rows, ..DecidedRows::default() }).count(rows))
}

async fn insert(
    write: Arc<Write>,
    mut ranks: RangeInclusive<Rank>,
    is_dry_run: bool,
) -> Result<Done, Problem> {
    let deadline = Instant::now() + TIME_PER_REQUEST;
    let mut result = DecidedRows::default();
    let is_first_request = *ranks.start() == 1;
    while let Some((coupons, last)) = next_coupons(&write, &ranks)? {
        insert_each(&write, coupons, is_dry_run, &mut result).await.map_err(explain)?;
        ranks = last.saturating_add(1)..=*ranks.end();
        if Instant::now() >= deadline && !ranks.is_empty() {
            result.next = Some(claims::Rank(last));
            break;
        }
    }

    let changed = result.rows + result.marked;
    let is_recalled = write.campaign(&write.variable, |campaign| campaign.recall_reason().is_some())?;
    if is_recalled && is_first_request && result.next.is_none() && changed == 0 {
        return Err(no_effect(
            "the coupons of this campaign are recalled, and new rows would be usable. Leave them out",
        ));
    }
    if !is_dry_run && result.next.is_none() {
        write.app.refresh_undecided(&write.variable).await;
    }
    Ok(Done::new(result).count(changed))
}

/// The coupons of the next transaction, and the last rank that it covers. `None` if no win is left.
fn next_coupons(write: &Write, ranks: &RangeInclusive<Rank>) -> Result<Option<(Vec<Coupon>, Rank)>, Problem> {
    let app = &write.app;
    let id = &write.variable;
    let limit = app.host.shop_table.max_inserted_rows();
    write.campaign(id, |campaign| {
        let wins =
            campaign.wins_after(ranks.start().saturating_sub(1)).take_while(|win| ranks.contains(&win.rank));
        let batch = Vec::from_iter(wins.take(limit));

        // A withdrawal may already have seen that the row is missing. A recall can begin between two
        // transactions, and no usable row is inserted after it.
        let is_recalled = campaign.recall_reason().is_some();
        let is_leaving = |win: &Win<'_>| {
            campaign.is_withdrawing_rank(win.rank)
                || is_recalled && !matches!(win.status, Status::Cancelled | Status::Redeemed)
        };
        let staying = batch.iter().filter(|win| !is_leaving(win));
        let partition = app.flow.partition(id).number;
        let coupons =
            staying.filter_map(|win| row_with_details(campaign, win.rank, partition, app.flow.codes()));
        Some((coupons.collect(), batch.last()?.rank))
    })
}

/// Inserts the missing rows of some coupons. After a rejection it tries each alone, so that one row does not
/// keep the others out.
async fn insert_each(
    write: &Write,
    coupons: Vec<Coupon>,
    is_dry_run: bool,
    result: &mut DecidedRows,
) -> Result<(), Unavailable> {
    let mut parts = vec![coupons];
    while let Some(part) = parts.pop() {
        match write.app.host.shop_table.insert_missing_rows(part.clone(), is_dry_run).await {
            Ok(insertion) => {
                result.rows += insertion.inserted;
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
