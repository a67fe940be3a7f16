//! Turns decisions into rows of the ledger. Issuer and auditor use the same functions, so that they agree.

use std::sync::Arc;

use dibs_coupon::{CodeScheme, Codes};
use dibs_decide::{Campaign, CampaignIndex, ChangeKind, Event, State, Status, Win};
pub use dibs_ledger::{
    CampaignKeys, Checkout, Coupon, CouponRows, CouponTable, Insertion, KeyRows, LedgerError, Metered,
    OwnRows, Reading, ReferenceProblem, RowState, TableComparison, TableKey, Usage,
};
use dibs_ledger::{
    CampaignState, Change, ChangeDetails, CouponStatus, EventKind, OutboxRow, Renumbering, Repeat,
};
use dibs_model::{
    ClaimParams, CodeSource, Grant, GrantReason, Keys, Offset, Rank, Terms, Timestamp, UnusedCoupons,
    allotment::{Axis, Times},
};

/// Days after the closing time during which an event still tells of it.
const NEWS_DAYS: u32 = 7;
/// How the orders of the console's till begin. They only tell its requests apart, and mean nothing to the
/// shop.
const TILL_ORDERS: &str = "till-";
/// Imported codes among which the longest one is searched.
const SAMPLED_CODES: u64 = 1_000;

/// Turns an event of a campaign into changes of the ledger. The campaign's state must be the one after the
/// record.
pub(crate) fn ledger_changes(
    campaign: &Campaign,
    offset: Offset,
    event: Event,
    partition: u32,
    codes: &Codes,
    mut emit: impl FnMut(Change),
) {
    let id = || Arc::from(campaign.id().as_str());
    match event {
        Event::Campaign => {
            let row = campaign_row(campaign, partition);
            for &kind in campaign_events(campaign) {
                let round = if kind == EventKind::SoldOut { campaign.round() } else { 0 };
                emit(Change::Event(OutboxRow::of_round(offset, kind, &row, round)));
            }
            emit(Change::Campaign(row));
        }
        Event::Round { number, is_open } => {
            let kind = if is_open { EventKind::RoundOpened } else { EventKind::RoundClosed };
            emit(Change::Event(OutboxRow::of_round(
                offset,
                kind,
                &campaign_row(campaign, partition),
                number,
            )));
        }
        Event::Issue { rank } => {
            let row = coupon(campaign, rank, partition, codes);
            if let Some(kind) = event_before_issue(campaign, rank) {
                let details = details(campaign, rank);
                emit(Change::Event(OutboxRow::new(offset, kind, &Coupon { details, ..row.clone() })));
            }

            let details = ChangeDetails { grant: grant_details(campaign, rank), ..ChangeDetails::default() };
            emit(Change::Issued(Coupon { details, ..row }));
            if let Some(event) = sold_out(campaign, rank, offset, partition) {
                emit(event);
            }
        }
        Event::Queue { rank } => {
            if let Some(event) = sold_out(campaign, rank, offset, partition) {
                emit(event);
            }
        }
        Event::Hold { rank } => {
            if is_promoted(campaign, rank) {
                emit(reservation(campaign, offset, EventKind::Promoted, rank, partition));
            }
            emit(reservation(campaign, offset, EventKind::Reserved, rank, partition));
            if let Some(event) = sold_out(campaign, rank, offset, partition) {
                emit(event);
            }
        }
        Event::Release { rank, issued: true } => {
            emit(Change::Cancelled { campaign: id(), rank, details: details(campaign, rank) })
        }
        Event::Release { rank, issued: false } => {
            let is_expired = campaign.win_by_rank(rank).is_some_and(|win| win.status == Status::Expired);
            let kind = if is_expired { EventKind::Expired } else { EventKind::Cancelled };
            emit(reservation(campaign, offset, kind, rank, partition));
        }
        Event::Redeem { rank, redemption } => {
            emit(Change::Redeemed {
                campaign: id(),
                rank,
                by: redemption.by,
                at: redemption.at,
                details: details(campaign, rank),
            });
        }
        Event::Unredeem { rank } => {
            emit(Change::Unredeemed { campaign: id(), rank, order: shop_order(campaign.undone_order(rank)) })
        }
        Event::Remind { rank } => {
            let row = coupon(campaign, rank, partition, codes);
            emit(Change::Event(OutboxRow::new(offset, EventKind::Expiring, &row)));
        }
        Event::Codes { from, to } => {
            // Coupons that were issued before their codes were imported get them now.
            let ranks = (from..=to).filter_map(|number| campaign.code_numbers().rank(number));
            let issued = ranks.filter(|rank| campaign.win_by_rank(*rank).is_some_and(|win| win.issued));
            for rank in issued {
                if let Some(code) = written_code(campaign, rank, codes) {
                    emit(Change::CodeAssigned { campaign: id(), rank, code });
                }
            }
        }
    }
}

/// The event that says how a win became a coupon. A direct win and a grant have none.
fn event_before_issue(campaign: &Campaign, rank: Rank) -> Option<EventKind> {
    if campaign.granted(rank).is_some() {
        None
    } else if campaign.spec().hold_seconds > 0 {
        Some(EventKind::Confirmed)
    } else {
        is_promoted(campaign, rank).then_some(EventKind::Promoted)
    }
}

/// Adds the outbox rows for an event of a campaign. The state must be the one after the record.
pub fn push_outbox_rows(
    state: &State,
    index: CampaignIndex,
    offset: Offset,
    event: Event,
    partition: u32,
    codes: &Codes,
    rows: &mut Vec<OutboxRow>,
) {
    let campaign = state.at(index);
    let renumbering = renumbering(state, index, &event);
    ledger_changes(campaign, offset, event, partition, codes, |change| {
        rows.extend(event_of(&change, campaign, offset, partition, codes).map(|row| renumbering.apply(row)));
    });
}

/// The ids of the outbox rows for an event of a campaign. The state must be the one after the record.
pub(crate) fn renumbering(state: &State, index: CampaignIndex, event: &Event) -> Renumbering {
    let issued = match event {
        Event::Issue { rank } if state.timeline() > 0 => lost_claim(state, state.at(index), *rank),
        _ => None,
    };
    Renumbering { timeline: state.timeline(), issued }
}

/// What stands for the offset in the id of the event that has issued a coupon.
pub(crate) fn issued_event_offset(state: &State, campaign: &Campaign, win: &Win<'_>) -> Offset {
    let timeline =
        state.restores().rfind(|restore| restore.offset < win.decided).map_or(0, |restore| restore.timeline);
    Renumbering { timeline, issued: lost_claim(state, campaign, win.rank) }
        .offset(win.decided, EventKind::Issued)
}

/// Timeline and offset that the claim of a coupon had, if a `recover` has issued the coupon.
fn lost_claim(state: &State, campaign: &Campaign, rank: Rank) -> Option<(u32, Offset)> {
    let lost_offset = campaign.lost_offset(rank)?;
    let win = campaign.win_by_rank(rank).filter(|win| win.offset == win.decided)?;
    // A claim from before the restore won from the waitlist. The offset of the lost record that issued it is
    // unknown.
    state.restores().find(|restore| restore.offset <= lost_offset && restore.offset < win.offset)?;
    let earlier = state.restores().rfind(|restore| restore.at < win.timestamp && restore.offset < win.offset);
    Some((earlier.map_or(0, |restore| restore.timeline), lost_offset))
}

/// The event of a change, as the ledger writes it to the outbox. The campaign's state must be the one after
/// the record.
pub(crate) fn event_of(
    change: &Change,
    campaign: &Campaign,
    offset: Offset,
    partition: u32,
    codes: &Codes,
) -> Option<OutboxRow> {
    Some(match change {
        Change::Event(row) => row.clone(),
        Change::Issued(new) => OutboxRow::new(offset, EventKind::Issued, new),
        _ => OutboxRow::new(
            offset,
            change.event_kind()?,
            &row_with_details(campaign, change.rank()?, partition, codes)?,
        ),
    })
}

/// Returns the coupon row for the current state of a win, or `None` if the win has no coupon.
pub fn current_row(campaign: &Campaign, rank: Rank, partition: u32, codes: &Codes) -> Option<Coupon> {
    let win = campaign.win_by_rank(rank).filter(|win| win.issued)?;
    let mut row = coupon(campaign, rank, partition, codes);
    row.status = match win.status {
        Status::Redeemed => CouponStatus::Redeemed,
        Status::Cancelled | Status::Expired => CouponStatus::Cancelled,
        _ => CouponStatus::Issued,
    };
    if let Some(redemption) = campaign.redemption(rank) {
        row.redeemed_by = Some(redemption.by.clone());
        row.redeemed_at = Some(redemption.at);
    }
    Some(row)
}

/// Like [`current_row`], with what events and the shop's table carry too.
pub fn row_with_details(campaign: &Campaign, rank: Rank, partition: u32, codes: &Codes) -> Option<Coupon> {
    Some(Coupon { details: details(campaign, rank), ..current_row(campaign, rank, partition, codes)? })
}

fn details(campaign: &Campaign, rank: Rank) -> ChangeDetails {
    let cancellation = if campaign.is_withdrawing_rank(rank) { None } else { campaign.cancellation(rank) };
    ChangeDetails {
        order: shop_order(campaign.published_order(rank)),
        confirming_order: campaign.paying_order(rank).map(Into::into),
        undone_order: shop_order(campaign.undone_order(rank)),
        cancelled_at: cancellation.map(|cancellation| cancellation.at),
        cancelled_by: cancellation.and_then(|cancellation| cancellation.by),
        is_refund_due: campaign.is_refund_due(rank),
        is_replaced: campaign.replaced_by(rank).is_some(),
        grant: grant_details(campaign, rank),
    }
}

fn grant_details(campaign: &Campaign, rank: Rank) -> Option<(GrantReason, Option<Rank>)> {
    campaign.granted(rank).map(|grant| (grant.reason, grant.replaces))
}

/// The order of a redemption, unless the console's till has made it up.
fn shop_order(order: Option<&str>) -> Option<Box<str>> {
    order.filter(|order| !order.starts_with(TILL_ORDERS)).map(Into::into)
}

/// Builds a sample coupon with the longest values that a win at this time can have. It serves to check that
/// the columns of the shop's table are wide enough. It has no user.
pub fn largest_row(campaign: &Campaign, codes: &Codes, at: Timestamp) -> Coupon {
    let spec = campaign.spec();
    let rank = campaign.stock().max(campaign.ranks().into()) as Rank;

    let round = spec.allotment.rounds().map(|_| spec.round_to_claim(at));
    let terms = Terms {
        round,
        round_rank: round.map(|_| 1),
        choice: spec.allotment.choices().filter_map(longest_value).collect(),
        quantity: spec.allotment.max_quantity(),
        facts: Keys::new(),
    };
    let valid_until = spec.coupon_end(round.unwrap_or(0), at).min(spec.allotment.span().valid_until);

    // Imported codes differ in length, so the longest of a sample stands for all.
    let sampled = (1..=codes.imported(campaign.id()).min(SAMPLED_CODES) as u32).chain([rank]);
    let sampled_codes = sampled.filter_map(|number| codes.code_of(&CodeScheme::of(campaign), number));
    let longest_code = sampled_codes.max_by_key(|code| code.chars().count());

    Coupon {
        campaign: campaign.id().as_str().into(),
        rank,
        user: "".into(),
        code: longest_code.map(Into::into),
        status: CouponStatus::Issued,
        partition: 0,
        offset: 0,
        timestamp: at,
        redeemed_by: None,
        redeemed_at: None,
        valid_until: (valid_until != Timestamp::NEVER).then_some(valid_until),
        terms: Some(Box::new(terms)),
        data: data_of(campaign),
        details: ChangeDetails::default(),
    }
}

/// The name of a choice, and its longest value.
fn longest_value(axis: &Axis) -> Option<(String, String)> {
    let value = axis.parts().map(|(value, _)| value).max_by_key(|value| value.chars().count())?;
    Some((axis.name().to_owned(), value.to_owned()))
}

/// Builds a sample of the coupon that a grant would issue at this time, to check it against the shop's table.
/// It has the last rank and code, so that a concurrent claim does not get the same ones.
pub fn granted_row(campaign: &Campaign, user: &str, grant: &Grant, codes: &Codes, at: Timestamp) -> Coupon {
    let spec = campaign.spec();
    let rank = (campaign.stock() as Rank).max(campaign.ranks() + 1);

    // A replacement inherits the terms of the old coupon.
    let terms = match grant.replaces {
        Some(old) => campaign.win_by_rank(old).and_then(|win| campaign.terms(&win)),
        None => {
            let ClaimParams { choice, facts, quantity } =
                grant.params.as_ref().unwrap_or(ClaimParams::PLAIN).clone();
            let round = Some(campaign.draw_number()).filter(|round| *round > 0);
            Some(Terms { round, round_rank: round.map(|_| rank), choice, quantity, facts })
        }
    };

    // The coupon expires with its round or with its chosen value, whichever is first.
    let round = terms.as_ref().and_then(|terms| terms.round).unwrap_or(0);
    let combination =
        terms.as_ref().and_then(|terms| spec.allotment.combination(&terms.choice, &terms.facts).ok());
    let times = combination.map_or(Times::ALWAYS, |combination| spec.allotment.times_of(combination));
    let valid_until = spec.coupon_end(round, at.max(spec.first_opening(times))).min(times.valid_until);

    let code_number =
        if spec.codes == CodeSource::Imported { codes.imported(campaign.id()) as u32 } else { rank };
    Coupon {
        campaign: campaign.id().as_str().into(),
        rank,
        user: user.into(),
        code: codes.code_of(&CodeScheme::of(campaign), code_number).map(Into::into),
        status: CouponStatus::Issued,
        partition: 0,
        offset: 0,
        timestamp: at,
        redeemed_by: None,
        redeemed_at: None,
        valid_until: (valid_until != Timestamp::NEVER).then_some(valid_until),
        terms: terms.map(Box::new),
        data: data_of(campaign),
        details: ChangeDetails::default(),
    }
}

/// A coupon as it is after a cancellation at this time.
pub fn cancelled_row(coupon: Coupon, at: Timestamp) -> Coupon {
    Coupon {
        status: CouponStatus::Cancelled,
        details: ChangeDetails { cancelled_at: Some(at), ..coupon.details },
        ..coupon
    }
}

/// Returns the kinds of events that the latest change of a campaign publishes.
fn campaign_events(campaign: &Campaign) -> &'static [EventKind] {
    let Some(change) = campaign.changes().last() else { return &[EventKind::Changed] };

    match change.kind {
        ChangeKind::Create if campaign.has_opened() => &[EventKind::Created, EventKind::Opened],
        ChangeKind::Create => &[EventKind::Created],
        ChangeKind::Open => &[EventKind::Opened],
        ChangeKind::Draw if campaign.available(campaign.round()) == 0 => {
            &[EventKind::Changed, EventKind::SoldOut]
        }
        ChangeKind::Close => &[EventKind::Closed],
        ChangeKind::Recall => {
            // A recall of a running campaign closes it first, in the same record.
            let previous = campaign.changes().rev().nth(1);
            let has_closed = previous.is_some_and(|previous| previous.offset == change.offset);
            if has_closed { &[EventKind::Closed] } else { &[EventKind::Changed] }
        }
        ChangeKind::End => {
            // Older releases recorded no `end`. After an upgrade, campaigns that closed long ago must not
            // emit an event.
            let is_recent = change.at < campaign.spec().ends_at().plus_days(NEWS_DAYS);
            if is_recent { &[EventKind::Closed] } else { &[] }
        }
        _ => &[EventKind::Changed],
    }
}

/// Whether the win got a unit that became free after its claim.
fn is_promoted(campaign: &Campaign, rank: Rank) -> bool {
    campaign.win_by_rank(rank).is_some_and(|win| win.is_promoted)
}

/// An event if the claim at `offset` has won the last free unit of the campaign or of its round.
fn sold_out(campaign: &Campaign, rank: Rank, offset: Offset, partition: u32) -> Option<Change> {
    let has_taken_free_unit = match campaign.granted(rank) {
        Some(grant) => grant.replaces.is_none() && !grant.has_added_unit && campaign.has_opened(),
        None => campaign.win_by_rank(rank).is_some_and(|win| win.offset == offset),
    };
    if !has_taken_free_unit || campaign.available(campaign.round()) > 0 {
        return None;
    }
    let row = campaign_row(campaign, partition);
    Some(Change::Event(OutboxRow::of_round(offset, EventKind::SoldOut, &row, campaign.round())))
}

/// An event of a win that has no coupon.
fn reservation(campaign: &Campaign, offset: Offset, kind: EventKind, rank: Rank, partition: u32) -> Change {
    let win = Coupon { details: details(campaign, rank), ..win_row(campaign, rank, partition, None) };
    let status = match kind {
        EventKind::Promoted | EventKind::Reserved => EventKind::Reserved.name(),
        kind => kind.name(),
    };
    Change::Event(OutboxRow::of_win(offset, kind, &win, status, campaign.confirm_by(rank)))
}

/// The row of a campaign.
pub fn campaign_row(campaign: &Campaign, partition: u32) -> dibs_ledger::Campaign {
    let is_paused = campaign.is_paused() || campaign.reopens_at().is_some() || campaign.spec().draft;
    let state = match (campaign.is_closed() || campaign.has_ended(), is_paused) {
        (true, _) => CampaignState::Closed,
        (false, true) => CampaignState::Paused,
        (false, false) => CampaignState::Active,
    };
    dibs_ledger::Campaign {
        id: campaign.id().as_str().into(),
        title: campaign.spec().title.clone(),
        stock: campaign.stock(),
        state,
        opens_at: campaign.spec().opens_at,
        closes_at: campaign.spec().closes_at,
        partition,
        created_offset: campaign.created(),
        valid_until: campaign.spec().validity.until,
        valid_days: campaign.spec().validity.days,
        data: data_of(campaign),
    }
}

fn data_of(campaign: &Campaign) -> Option<Arc<str>> {
    Some(&*campaign.spec().data).filter(|data| !data.is_empty()).map(Arc::from)
}

/// Tells whether the winner of a coupon has an earlier coupon of the same round, of the same choice, or of
/// both. Cancelled coupons count too. Returns `None` if this is the user's first coupon.
///
/// The ledger needs this for a shop's table whose key is per user, where two such coupons can have the same
/// key.
pub(crate) fn repeat_of(campaign: &Campaign, rank: Rank) -> Option<Repeat> {
    let spec = campaign.spec();
    let can_win_twice = spec.per_user_limit != 1
        || campaign.grant_count() > 0
        || spec.claim_again_after_cancel
        || spec.unused_coupons == UnusedCoupons::Return;
    if !can_win_twice {
        return None;
    }

    let win = campaign.win_by_rank(rank)?;
    let earlier_wins = campaign
        .wins_of(win.user)
        .filter(|other| other.issued && (other.decided, other.rank) < (win.decided, rank));

    // Compare with each earlier coupon alone, and then merge the results.
    let compare = |other: Win<'_>| {
        let is_same_round = campaign.round_of(&other) == campaign.round_of(&win);
        let is_same_choice = campaign.has_same_choice(&other, &win);
        let is_cancelled = !other.status.is_live();
        Repeat {
            round: is_same_round,
            choice: is_same_choice,
            both: is_same_round && is_same_choice,
            are_all_cancelled: is_cancelled,
        }
    };
    earlier_wins.map(compare).reduce(|a, b| Repeat {
        round: a.round || b.round,
        choice: a.choice || b.choice,
        both: a.both || b.both,
        are_all_cancelled: a.are_all_cancelled && b.are_all_cancelled,
    })
}

/// The row of a coupon, as it is when it is issued.
pub(crate) fn coupon(campaign: &Campaign, rank: Rank, partition: u32, codes: &Codes) -> Coupon {
    win_row(campaign, rank, partition, written_code(campaign, rank, codes))
}

fn win_row(campaign: &Campaign, rank: Rank, partition: u32, code: Option<Box<str>>) -> Coupon {
    let win = campaign.win_by_rank(rank).expect("events are about wins that exist");
    Coupon {
        campaign: campaign.id().as_str().into(),
        rank,
        user: dibs_model::alias::without_entry(win.user).into(),
        code,
        status: CouponStatus::Issued,
        partition,
        offset: win.offset,
        timestamp: win.timestamp,
        redeemed_by: None,
        redeemed_at: None,
        valid_until: campaign.valid_until(&win),
        terms: campaign.terms(&win).map(Box::new),
        data: data_of(campaign),
        details: ChangeDetails::default(),
    }
}

/// The code that the ledger has at this point of the log. An imported one is written once the log has said
/// that it is there, so that a replay writes the same rows and events, however long the list has become
/// since.
fn written_code(campaign: &Campaign, rank: Rank, codes: &Codes) -> Option<Box<str>> {
    let imported = campaign.spec().codes == CodeSource::Imported;
    let number =
        campaign.code_number(rank).filter(|n| !imported || u64::from(*n) <= campaign.imported_codes())?;
    codes.code_of(&CodeScheme::of(campaign), number).map(Into::into)
}
