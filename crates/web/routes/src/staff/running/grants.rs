//! Staff issue a coupon to one user, optionally in place of an existing one (docs/decisions/0048).

use std::sync::Arc;

use dibs_api::{
    Time,
    grants::{GrantCoupon, GrantResult},
};
use dibs_decide::Campaign;
use dibs_flow::{
    Work, now,
    rows::{Coupon, CouponTable, Reading, RowState, cancelled_row, granted_row},
};
use dibs_model::{ClaimParams, CodeSource, Command, Grant, Keys, Rank, Verdict, allotment::text_of};
use serde_json::Value;
use tokio::time::timeout;

use super::{
    campaigns::no_effect,
    codes::{self, balance::check_codes},
};
use crate::{
    host::{RowError, Unavailable},
    shop::checkout::{explain_in_use, is_kept_by_shop, read_row, row_is_missing, written_row},
    table_reader::WAIT,
    view::{self, WinView},
    wire::problem::{Problem, ProblemType},
    write::{Done, PreparedWrite, Write, difference, work},
};

/// `POST /v1/campaigns/{id}/grants`: issues a coupon to one user.
pub(crate) async fn grant(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let id = &write.variable;
    let request: GrantCoupon = write.body()?;
    let user = parse_recipient(&write, &request)?;
    let grant = write.campaign(id, |campaign| read_grant(&request, campaign))??;
    let command =
        write.keyed(id, |key| Command::Grant { user: user.clone().into(), key, grant: grant.clone().into() });

    // A retry skips the checks, because its own first try could make them fail. That try may have taken the
    // last code, or written this row to the shop's table.
    let is_retry = write.has_sent(id, &command);
    if !is_retry {
        if let Some(refusal) = write.predict(id, &command)? {
            return Err(explain(&write, &grant, refusal).await);
        }
        check_code_is_left(&write, &grant)?;
    }
    let row =
        write.campaign(id, |campaign| granted_row(campaign, &user, &grant, write.app.flow.codes(), now()))?;
    let valid_until = row.valid_until.map(Time);
    let old = OldCoupon::read(&write, &grant, request.old_coupon_is_gone == Some(true)).await?;
    if !is_retry {
        check_table_accepts(&write, row, &grant, old.as_ref()).await?;
    }

    let expiries = Expiries::new(&write, valid_until, old.as_ref())?;
    let work = write.campaign(id, |campaign| describe(campaign, &grant, old.as_ref()))?;
    let to_withdraw = old.as_ref().filter(|old| !old.is_gone).map(|old| old.rank);
    let trial = dry_run(write.clone(), to_withdraw, expiries.into_result());
    let gone = old.filter(|old| old.is_gone && !is_retry).and_then(|old| old.row);
    Ok(PreparedWrite::new(work, trial, carry_out(write, command, gone, expiries)).safe_to_repeat())
}

/// The coupon that a grant replaces.
struct OldCoupon {
    rank: Rank,
    /// `None` unless the ledger has written it to the shop's table.
    row: Option<Coupon>,
    reading: Reading,
    /// Whether its row is missing, and staff have confirmed that nobody has used it or can use it.
    is_gone: bool,
}

impl OldCoupon {
    async fn read(
        write: &Write,
        grant: &Grant,
        is_confirmed_gone: bool,
    ) -> Result<Option<OldCoupon>, Problem> {
        let app = &write.app;
        let id = &write.variable;
        let Some(rank) = grant.replaces else { return Ok(None) };

        let has_table = write.campaign(id, |campaign| app.host.table_of(campaign.spec()).is_some())?;
        let row = if has_table { written_row(app, id, rank) } else { None };
        let reading = read_row(app, row.clone()).await?;
        Ok(Some(OldCoupon {
            rank,
            row,
            reading,
            is_gone: is_confirmed_gone && reading.row == RowState::Missing,
        }))
    }
}

/// The id that the user of a request has in the campaign.
fn parse_recipient(write: &Write, request: &GrantCoupon) -> Result<String, Problem> {
    match text_of(&request.user) {
        Some(user) if !request.user.is_boolean() => {
            Ok(write.app.named_user(&write.variable, &user)?.into_owned())
        }
        _ => Err(Problem::invalid("user must be a string or an integer").field("user")),
    }
}

/// What the response says about the expiry of the new coupon, and of the replaced one.
#[derive(Clone, Copy)]
struct Expiries {
    new: Option<Time>,
    replaced: Option<Time>,
}

impl Expiries {
    fn new(write: &Write, new: Option<Time>, old: Option<&OldCoupon>) -> Result<Expiries, Problem> {
        // The shop may have changed the old expiry in its table.
        let replaced = write.campaign(&write.variable, |campaign| {
            let OldCoupon { rank, reading, .. } = old?;
            view::valid_until(campaign.valid_until(&campaign.win_by_rank(*rank)?), *reading).map(Time)
        })?;
        Ok(Expiries { new, replaced })
    }

    fn into_result(self) -> GrantResult {
        GrantResult { coupon: None, valid_until: self.new, replaced_valid_until: self.replaced }
    }
}

/// `gone` is the replaced coupon, if staff have confirmed that it is gone.
async fn carry_out(
    write: Arc<Write>,
    command: Command<'static>,
    gone: Option<Coupon>,
    expiries: Expiries,
) -> Result<Done, Problem> {
    // The issuer withdraws the old coupon, so the ledger must know this before the log has the grant.
    if let Some(coupon) = gone {
        write.app.host.shop_table.confirm_row_is_gone(coupon).await.map_err(table_is_unavailable)?;
    }
    let rank = issue(&write, &command).await?;

    let flow = &write.app.flow;
    let id = &write.variable;
    let (view, valid_until) = write.campaign(id, |campaign| {
        let win = campaign.win_by_rank(rank).expect("a granted win exists");
        (WinView::for_staff(flow, campaign, win), campaign.valid_until(&win).map(Time))
    })?;

    let coupon = Some(view.to_type(flow, flow.partition(id)));
    let result = GrantResult { coupon, valid_until, ..expiries.into_result() };
    Ok(Done::new(result).personal().changed(write.has_appended()))
}

async fn dry_run(write: Arc<Write>, replaced: Option<Rank>, preview: GrantResult) -> Result<Done, Problem> {
    let id = write.campaign(&write.variable, |campaign| campaign.id().clone())?;
    if let Some(rank) = replaced
        && is_kept_by_shop(&write.app, &id, rank).await?
    {
        return Err(explain_in_use(&write.app, id.as_str(), rank).await);
    }
    Ok(Done::new(preview))
}

fn read_grant(request: &GrantCoupon, campaign: &Campaign) -> Result<Grant, Problem> {
    let [choice, facts]: [Keys; 2] =
        [&request.choice, &request.facts].map(|keys| keys.iter().flatten().collect());
    let params = ClaimParams { choice, facts, quantity: request.quantity.unwrap_or(1) };
    let replaces = request.replaces_rank.map(|rank| rank.0);
    let adds_unit = request.add_unit == Some(true);

    if replaces.is_none() {
        if request.old_coupon_is_gone == Some(true) {
            return Err(
                Problem::invalid("old_coupon_is_gone needs replaces_rank").field("old_coupon_is_gone")
            );
        }
        check_params(campaign, &params)?;
    } else if adds_unit || params != *ClaimParams::PLAIN {
        let detail = "a replacement keeps the units and the choice of the old coupon. Leave out add_unit, choice, quantity and facts";
        return Err(Problem::invalid(detail).field("replaces_rank"));
    }

    Ok(Grant {
        reason: request.grant_reason.into(),
        replaces,
        params: Some(params).filter(|params| params != ClaimParams::PLAIN),
        adds_unit,
        skips_waitlist: request.skip_waitlist == Some(true),
        counts_from_opening: true,
        adds_on_top: adds_unit,
        // An older program stops at such a record, so only a paid coupon gets it.
        names_refund: replaces.is_some_and(|rank| campaign.paying_order(rank).is_some()),
    })
}

/// Checks the choice, the quantity and the facts of a new coupon.
fn check_params(campaign: &Campaign, params: &ClaimParams) -> Result<(), Problem> {
    let allotment = &campaign.spec().allotment;
    allotment.demand_without_persons(params).map_err(|error| Problem::invalid(&error).field(error.field))?;

    // The log must not get a fact that identifies a person.
    let is_axis = |name: &str| allotment.axes().iter().any(|axis| axis.name() == name);
    match params.facts.names().find(|name| !is_axis(name)) {
        Some(name) => {
            Err(Problem::invalid(format!("a grant needs no fact {name}. Leave it out")).field("facts"))
        }
        None => Ok(()),
    }
}

/// The entry for the journal, which names no user.
fn describe(campaign: &Campaign, grant: &Grant, old: Option<&OldCoupon>) -> Work {
    let units = match grant.replaces {
        Some(rank) => campaign.win_by_rank(rank).map_or(0, |win| campaign.quantity(&win)),
        None => grant.params.as_ref().map_or(1, |params| params.quantity),
    };
    let mut changes = vec![difference("grant_reason", Value::Null, grant.reason.name())];
    if grant.adds_unit {
        changes.push(difference("stock", campaign.stock(), campaign.stock() + u64::from(units)));
    }
    if grant.skips_waitlist {
        changes.push(difference("skip_waitlist", false, true));
    }
    if old.is_some_and(|old| old.is_gone) {
        changes.push(difference("old_coupon_is_gone", false, true));
    }
    Work {
        subject: grant.replaces.map(|rank| rank.to_string()),
        count: Some(units.into()),
        changes,
        ..work("grant", Some(campaign.id().as_str()))
    }
}

/// A grant needs its code now. If it takes no free unit, that must be a spare one.
fn check_code_is_left(write: &Write, grant: &Grant) -> Result<(), Problem> {
    let needed = write.campaign(&write.variable, |campaign| {
        let is_imported = campaign.spec().codes == CodeSource::Imported;
        is_imported.then(|| (campaign.id().clone(), campaign.code_numbers().given() + 1))
    })?;
    if needed.is_some_and(|(id, needed)| codes::count(&write.app, &id) < needed) {
        return Err(Problem::new(ProblemType::CodesMissing)
            .detail("every imported code is given out or removed. Import another one first"));
    }

    let takes_free_unit = grant.replaces.is_none() && !grant.adds_unit;
    check_codes(&write.app, &write.variable, None, |balance| {
        balance.promised += 1;
        balance.free = balance.free.saturating_sub(takes_free_unit.into());
    })?;
    Ok(())
}

/// Whether an earlier coupon of the user has the key of a new one in the shop's table.
#[derive(PartialEq, Eq)]
enum KeyUse {
    Free,
    /// A cancelled or missing coupon has it, and only the table knows whether that has a row.
    OfCancelled,
    Taken,
}

/// `missing` is the rank of the replaced coupon, if the table lacks its row.
fn find_key_use(
    campaign: &Campaign,
    table: &CouponTable,
    user: &str,
    grant: &Grant,
    missing: Option<Rank>,
) -> KeyUse {
    let replaced = grant.replaces.and_then(|rank| campaign.terms(&campaign.win_by_rank(rank)?));
    let (round, choice) = match &replaced {
        Some(terms) => (terms.round.unwrap_or(0), &terms.choice),
        None => (campaign.draw_number(), &grant.params.as_ref().unwrap_or(ClaimParams::PLAIN).choice),
    };

    let coupons = || campaign.wins_of(user).filter(|win| win.issued);
    let collides = coupons().any(|win| {
        let earlier = campaign.terms(&win).map(|terms| terms.choice).unwrap_or_default();
        table.key.is_same_for_user((round, choice), (campaign.round_of(&win), &earlier))
    });

    if !collides {
        KeyUse::Free
    } else if table.tells_wins_apart()
        && coupons().all(|win| !win.status.is_live() || Some(win.rank) == missing)
    {
        KeyUse::OfCancelled
    } else {
        KeyUse::Taken
    }
}

/// Rejects a coupon whose row the shop's table rejects, or cannot be asked about.
async fn check_table_accepts(
    write: &Write,
    new: Coupon,
    grant: &Grant,
    old: Option<&OldCoupon>,
) -> Result<(), Problem> {
    let app = &write.app;
    let id = &write.variable;
    let missing = old.filter(|old| old.reading.row == RowState::Missing);
    let key_use = write.campaign(id, |campaign| {
        let table = app.host.table_of(campaign.spec())?;
        Some(find_key_use(campaign, table, &new.user, grant, missing.map(|old| old.rank)))
    })?;
    let Some(key_use) = key_use else { return Ok(()) };
    match (&key_use, missing) {
        (KeyUse::Taken, None) => return Err(key_is_taken()),
        (KeyUse::Taken, Some(old)) => return Err(key_of_missing_row_is_taken(id, old.rank)),
        (KeyUse::OfCancelled, Some(old)) if !old.is_gone => return Err(row_is_missing()),
        _ => {}
    }

    // A unique index may leave out cancelled rows.
    let old = old.and_then(|old| old.row.clone()).map(|old| cancelled_row(old, new.timestamp));
    let rows = old.into_iter().chain([new]).collect();
    let tried = timeout(WAIT, app.host.shop_table.try_rows(rows)).await;

    let tried = tried.unwrap_or_else(|_| Err(Unavailable::after(WAIT).into()));
    tried.map_err(|error| explain_row_error(error, key_use))
}

fn explain_row_error(error: RowError, key_use: KeyUse) -> Problem {
    match error {
        RowError::KeyTaken(_) if key_use == KeyUse::OfCancelled => key_is_taken(),
        RowError::KeyTaken(cause) => {
            Problem::new(ProblemType::RowRefused).detail(format!("{cause}. Nothing was changed"))
        }
        RowError::Rejected(reason) => Problem::new(ProblemType::RowRefused).detail(format!(
            "{reason}. Nothing was changed. Check that the user id is that of a member of your shop"
        )),
        RowError::Unavailable(why) => table_is_unavailable(why),
    }
}

fn table_is_unavailable(why: Unavailable) -> Problem {
    Problem::new(ProblemType::LedgerUnavailable)
        .detail(format!("your coupon table cannot be checked, so nothing was granted: {why}"))
}

fn key_of_missing_row_is_taken(id: &str, rank: Rank) -> Problem {
    Problem::new(ProblemType::RowExists).detail(format!(
        "your coupon table lacks this coupon's row, but cannot tell a second coupon of this user from the first. If the coupon \
         is neither used nor moved, insert its row again: dibs campaign missing-rows {id} --insert --rank {rank}"
    ))
}

fn key_is_taken() -> Problem {
    Problem::new(ProblemType::RowExists).detail(
        "your coupon table has one row for each user and campaign, and this user has had a coupon of this campaign. Grant one from \
         another campaign, or see \"Change the key\" in docs/coupon-table.md",
    )
}

/// Sends the grant, unless an earlier attempt has. Waits for the shop's table to cancel a replaced coupon.
async fn issue(write: &Write, command: &Command<'_>) -> Result<Rank, Problem> {
    let id = &write.variable;
    let Command::Grant { user, key, grant } = command else { unreachable!("it is a grant") };

    let earlier = write.campaign(id, |campaign| campaign.earlier_grant(user, key, grant))?;
    let mut verdict = match earlier {
        Some(verdict) if write.has_sent(id, command) => verdict,
        _ => write.append(id, command).await?,
    };

    if let Verdict::Withdrawing { rank } = verdict {
        write.app.flow.partition(id).finish_cancel(id, verdict).await;
        verdict = write.campaign(id, |campaign| campaign.replacement_verdict(rank, user))?;
    }

    match verdict {
        Verdict::Granted { rank } => Ok(rank),
        refusal => Err(explain(write, grant, refusal).await),
    }
}

/// Explains why the log refuses a grant, and what staff can do about it.
async fn explain(write: &Write, grant: &Grant, refusal: Verdict) -> Problem {
    let id = &write.variable;
    let problem = Problem::verdict(refusal);
    match refusal {
        Verdict::SoldOut => problem.detail("no unit is free. To add one to the stock, use --add-unit (add_unit)"),
        Verdict::PassesWaitlist { people } => {
            problem.detail(format!("people ahead on the waitlist: {people}. To pass them, use --skip-waitlist (skip_waitlist)"))
        }
        Verdict::LimitReached(_) => problem.detail(
            "the user has as many coupons as the campaign allows. Replace one of them with --replaces (replaces_rank)",
        ),
        Verdict::NotOpen => no_effect("the campaign is a draft. Publish it first"),
        Verdict::Paused => Problem::new(ProblemType::WinsMayBeMissing).detail(format!(
            "a restore may have lost coupons of this campaign. First run `dibs campaign resume {id} --missing-wins N`, \
             where N is the number of lost units"
        )),
        Verdict::Closed => {
            problem.detail("a coupon issued now would already have expired. Extend the validity first")
        }
        Verdict::Conflict => no_effect("this coupon is being cancelled").field("replaces_rank"),
        Verdict::NoSuchWin => {
            problem.detail("there is no unused coupon with this rank, so no new coupon was issued")
        }
        Verdict::InUse if let Some(rank) = grant.replaces => explain_in_use(&write.app, id, rank).await,
        Verdict::Unconfirmed => problem.detail("a reservation cannot be replaced. Confirm or cancel it"),
        _ => problem,
    }
}
