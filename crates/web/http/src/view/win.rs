//! A win as the API shows it.

use std::io::Write;

use dibs_api::{
    Time,
    claims::{self, CancelReason, WinState},
};
use dibs_coupon::{CodeScheme, receipt::Group};
use dibs_decide::{Campaign, Granted, Redemption, Status, Win};
use dibs_flow::{
    Cancellation, Flow, Partition, now,
    rows::{Reading, Usage},
};
use dibs_model::{
    Canceller, Offset, Rank, Terms, Timestamp, Verdict,
    command::{write_json_number, write_json_string},
};

use super::expired_rows;
use crate::caller::access::Caller;

const INFALLIBLE: &str = "writing into memory";

/// A copy of a win. Code and receipt are made from it after the state was released, because the decider needs
/// the state.
pub struct WinView {
    scheme: CodeScheme<'static>,
    code_number: Option<u32>,
    pub(crate) user: Box<str>,
    rank: Rank,
    ordinal: u32,
    pub(crate) status: Status,
    offset: Offset,
    timestamp: Timestamp,
    decided: Offset,
    issued: bool,
    confirm_by: Option<Timestamp>,
    redemption: Option<Redemption>,
    valid_until: Option<Timestamp>,
    valid_from: Option<Time>,
    are_redemptions_stopped: bool,
    recall_reason: Option<Box<str>>,
    exceeds_redemptions: bool,
    /// The `data` of the campaign as JSON, or empty.
    data: Box<str>,
    terms: Option<Terms>,
    draw_entry: Option<String>,
    /// The user's place on the waitlist for another win.
    pub(crate) waitlist_position: Option<u64>,
    /// Name of the API key that redeemed or cancelled the coupon. Shown to staff only.
    api_key: Option<Box<str>>,
    /// The order that has redeemed the coupon. Not shown to customers.
    order: Option<Box<str>>,
    /// The order that has confirmed the win. Not shown to customers and tills.
    pub confirming_order: Option<Box<str>>,
    /// Shown to staff only.
    /// The reason that staff have given.
    cancellation: Option<Cancellation>,
    /// When the log has cancelled the win, and for whom.
    cancelled: Option<dibs_decide::Cancellation>,
    /// Shown to staff only.
    grant: Option<Granted>,
    /// Rank and owner of the replacement. Shown to staff only.
    replaced_by: Option<(Rank, Box<str>)>,
    /// Whether the log would let a grant replace it. `None` in the views of others than staff.
    is_replaceable: Option<bool>,
    /// See [`claims::WinDetails::checkout_in_shop`].
    pub is_checkout_in_shop: bool,
    /// What the row in the shop's table says. `None` if this view does not read it.
    usage: Option<Usage>,
    /// The time of a use in the shop's table.
    used_in_shop_at: Option<Timestamp>,
}

/// Why staff have cancelled a win, if they have said it.
pub fn cancellation(flow: &Flow, campaign: &Campaign, win: &Win<'_>) -> Option<Cancellation> {
    if win.status != Status::Cancelled {
        return None;
    }

    let stored = flow.settings().cancellation(campaign.id().as_str(), win.rank);
    // A newer node of the cluster may know more reasons.
    stored.filter(|cancellation| CancelReason::parse(&cancellation.reason).is_some())
}

/// A status as the API calls it.
pub fn win_state(status: Status) -> WinState {
    match status {
        Status::Queued => WinState::Queued,
        Status::Reserved => WinState::Held,
        Status::Won => WinState::Won,
        Status::Redeemed => WinState::Redeemed,
        Status::Cancelled => WinState::Cancelled,
        Status::Expired => WinState::Expired,
    }
}

/// The status of a win, with what the shop's table says about an unused coupon.
pub fn status_of(in_log: Status, reading: Reading) -> Status {
    match (in_log, reading.usage) {
        (Status::Won, Usage::Used) => Status::Redeemed,
        (Status::Won, Usage::Cancelled) => Status::Cancelled,
        _ => in_log,
    }
}

/// The expiry of a coupon, which the shop may have changed in its table. A row that is marked as expired has
/// no future date.
pub fn valid_until(in_log: Option<Timestamp>, reading: Reading) -> Option<Timestamp> {
    let of_shop = reading.valid_until.filter(|_| reading.usage != Usage::Cancelled);
    of_shop
        .or(in_log)
        .filter(|end| *end != Timestamp::NEVER && (reading.usage != Usage::Expired || *end <= now()))
}

impl WinView {
    /// The win as its owner sees it.
    pub fn new(campaign: &Campaign, win: Win<'_>) -> WinView {
        WinView { terms: campaign.terms(&win), ..WinView::without_terms(campaign, win) }
    }

    /// The JSON of a win that was just decided. Its group has its terms and its receipt.
    pub(crate) fn json_of_new(
        flow: &Flow,
        partition: &Partition,
        (id, rank): (&str, Rank),
        (group, index): (&Group, u32),
    ) -> Vec<u8> {
        let win = {
            let state = partition.state();
            let campaign = state.campaign(id).expect("a decided campaign exists");
            WinView::without_terms(campaign, campaign.win_by_rank(rank).expect("a decided win exists"))
        };
        // A new coupon is unused, which saves the lookup of an expired row.
        let win = WinView { usage: Some(Usage::Unused), ..win };
        win.json_with_receipt(flow, partition, "won", group.terms(index), |out| {
            group.write_receipt(index, flow.receipt_signer(), out)
        })
    }

    /// Copies what every caller may see of a win out of the campaign. The fields for its terms, for staff and
    /// from the shop's table stay empty.
    fn without_terms(campaign: &Campaign, win: Win<'_>) -> WinView {
        WinView {
            scheme: CodeScheme::of(campaign).into_owned(),
            code_number: campaign.code_number(win.rank),
            user: dibs_model::alias::without_entry(win.user).into(),
            rank: win.rank,
            ordinal: win.ordinal,
            status: win.status,
            offset: win.offset,
            timestamp: win.timestamp,
            decided: win.decided,
            issued: win.issued,
            // Up to rules 9, a reservation can outlive its coupon, but cannot be confirmed then.
            confirm_by: campaign
                .confirm_by(win.rank)
                .map(|at| at.min(campaign.valid_until(&win).unwrap_or(at))),
            redemption: campaign.redemption(win.rank).cloned(),
            valid_until: if campaign.awaits_validity(&win) { None } else { campaign.valid_until(&win) },
            valid_from: campaign.valid_from(&win).map(Time),
            are_redemptions_stopped: win.status == Status::Won && campaign.are_redemptions_stopped(),
            recall_reason: campaign.recall_reason().filter(|_| campaign.is_recalled(&win)).map(Into::into),
            exceeds_redemptions: win.status == Status::Won && campaign.exceeds_redemptions(win.rank),
            data: campaign.spec().data.clone(),
            terms: None,
            draw_entry: campaign.draw_entry_of(&win),
            waitlist_position: None,
            api_key: None,
            order: None,
            confirming_order: None,
            cancellation: None,
            cancelled: None,
            grant: None,
            replaced_by: None,
            is_replaceable: None,
            is_checkout_in_shop: false,
            usage: None,
            used_in_shop_at: None,
        }
    }

    /// The win as a caller of a user's routes sees it. Only the shop sees the orders, because a personal link
    /// can be passed on.
    pub fn for_caller(caller: &Caller, campaign: &Campaign, win: Win<'_>) -> WinView {
        if caller.is_shop() { WinView::with_orders(campaign, win) } else { WinView::new(campaign, win) }
    }

    fn with_orders(campaign: &Campaign, win: Win<'_>) -> WinView {
        WinView {
            order: campaign.order(win.rank).map(Into::into),
            confirming_order: campaign.confirming_order(win.rank).map(Into::into),
            ..WinView::new(campaign, win)
        }
    }

    /// Also has who used or cancelled the coupon, and why, and the order of an earlier owner.
    pub fn for_staff(flow: &Flow, campaign: &Campaign, win: Win<'_>) -> WinView {
        WinView {
            api_key: campaign.actor(win.rank).map(Into::into),
            cancellation: cancellation(flow, campaign, &win),
            cancelled: campaign.cancellation(win.rank).filter(|_| win.status == Status::Cancelled),
            grant: campaign.granted(win.rank),
            replaced_by: campaign
                .replaced_by(win.rank)
                .and_then(|new| Some((new, campaign.win_by_rank(new)?.user.into()))),
            confirming_order: campaign.paying_order(win.rank).map(Into::into),
            is_replaceable: Some(campaign.is_replaceable(&win, now())),
            ..WinView::with_orders(campaign, win)
        }
    }

    /// The code of its coupon. `None` until one is issued.
    pub fn code(&self, flow: &Flow) -> Option<String> {
        if !self.issued {
            return None;
        }
        flow.codes().code_of(&self.scheme, self.code_number?)
    }

    /// Shows what the shop's table says about an unused coupon.
    pub fn apply_reading(&mut self, reading: Reading) {
        if self.status != Status::Won {
            return;
        }
        self.valid_until = valid_until(self.valid_until, reading);
        self.usage = Some(reading.usage);
        self.status = status_of(self.status, reading);
        if self.status != Status::Won {
            self.are_redemptions_stopped = false;
            self.exceeds_redemptions = false;
        }
        if self.status == Status::Redeemed {
            self.used_in_shop_at = reading.used_at;
            self.recall_reason = None;
        }
    }

    /// The win as JSON with a receipt of its own. Without a verdict, the field `verdict` shows the state of
    /// the win.
    pub fn to_json(&self, flow: &Flow, partition: &Partition, verdict: Option<Verdict>) -> Vec<u8> {
        let receipt = flow.receipt_signer().sign(&dibs_coupon::receipt::SignedWin {
            campaign: self.scheme.campaign().as_str().into(),
            user: self.user.as_ref().into(),
            partition: partition.number,
            offset: self.offset,
            timestamp: self.timestamp.0,
            rank: self.rank,
            terms: self.terms.clone(),
        });

        let verdict = match verdict {
            Some(verdict) => verdict.name(),
            None if self.status.is_pending() => self.status.name(),
            None => "won",
        };
        let mut fields = Vec::new();
        if let Some(terms) = &self.terms {
            terms.write_fields(&mut fields);
        }
        self.json_with_receipt(flow, partition, verdict, &fields, |out| {
            out.extend_from_slice(receipt.as_bytes())
        })
    }

    /// The win as a part of a larger response.
    pub fn to_type(&self, flow: &Flow, partition: &Partition) -> claims::Win {
        serde_json::from_slice(&self.to_json(flow, partition, None))
            .expect("the tests hold this JSON against its type")
    }

    /// Returns the JSON of a [`claims::Win`]. It is written by hand for speed, because this is the response
    /// of the hot path. `terms` has finished JSON fields, which are inserted as they are.
    fn json_with_receipt(
        &self,
        flow: &Flow,
        partition: &Partition,
        verdict: &str,
        terms: &[u8],
        write_receipt: impl FnOnce(&mut Vec<u8>),
    ) -> Vec<u8> {
        let mut out = Vec::with_capacity(1_280);

        out.extend_from_slice(br#"{"verdict":""#);
        out.extend_from_slice(verdict.as_bytes());
        out.extend_from_slice(br#"","campaign":"#);
        write_json_string(self.scheme.campaign().as_str(), &mut out);
        out.extend_from_slice(br#","user":"#);
        write_json_string(&self.user, &mut out);
        write_json_number(r#","rank":"#, self.rank, &mut out);
        out.extend_from_slice(br#","state":"#);
        write_json_string(self.status.name(), &mut out);
        out.extend_from_slice(terms);

        if self.status == Status::Queued {
            write_json_number(r#","queue_number":"#, self.ordinal, &mut out);
        }
        if let Some(deadline) = self.confirm_by {
            write!(out, r#","confirm_by":"{}""#, Time(deadline)).expect(INFALLIBLE);
        }
        if let Some(code) = self.code(flow) {
            out.extend_from_slice(br#","code":"#);
            write_json_string(&code, &mut out);
        }

        // The record of the claim in the log.
        write_json_number(r#","claim":{"partition":"#, partition.number, &mut out);
        write_json_number(r#","offset":"#, self.offset, &mut out);
        Time(self.timestamp).write_after(r#","timestamp":"#, &mut out);
        out.push(b'}');

        if self.issued {
            self.write_issuance(flow, partition, &mut out);
        }
        self.write_validity(flow, &mut out);

        if !self.data.is_empty() {
            write!(out, r#","data":{}"#, self.data).expect(INFALLIBLE);
        }
        if let Some(entry) = &self.draw_entry {
            out.extend_from_slice(br#","draw_entry":"#);
            write_json_string(entry, &mut out);
        }
        if let Some(used) = &self.redemption {
            out.extend_from_slice(br#","redeemed_by":"#);
            write_json_string(&used.by, &mut out);
            write!(out, r#","redeemed_at":"{}""#, Time(used.at)).expect(INFALLIBLE);
        }
        self.write_for_staff(&mut out);
        if let Some(position) = self.waitlist_position {
            write!(out, r#","waitlist_position":{position}"#).expect(INFALLIBLE);
        }

        out.extend_from_slice(br#","receipt":""#);
        write_receipt(&mut out);
        out.extend_from_slice(br#""}"#);
        out
    }

    /// Writes the JSON fields that say when the coupon can be used, and what prevents its use.
    fn write_validity(&self, flow: &Flow, out: &mut Vec<u8>) {
        if let Some(from) = self.valid_from {
            write!(out, r#","valid_from":"{from}""#).expect(INFALLIBLE);
            if self.status == Status::Won && now() < from.0 {
                out.extend_from_slice(br#","not_yet_valid":true"#);
            }
        }

        let valid_until = self.actual_expiry(flow);
        if let Some(end) = valid_until {
            write!(out, r#","valid_until":"{}""#, Time(end)).expect(INFALLIBLE);
        }
        let is_overdue = self.status == Status::Won && valid_until.is_some_and(|end| end <= now());
        if is_overdue || self.usage == Some(Usage::Expired) {
            out.extend_from_slice(br#","has_ended":true"#);
        }
        if self.exceeds_redemptions {
            out.extend_from_slice(br#","exceeds_redemptions":true"#);
        }

        if let Some(is_replaceable) = self.is_replaceable {
            self.write_actions(is_replaceable, is_overdue, out);
        }

        // What the shop's table says.
        if self.is_checkout_in_shop {
            out.extend_from_slice(br#","checkout_in_shop":true"#);
        }
        if self.usage == Some(Usage::Unknown) {
            out.extend_from_slice(br#","use_unknown":true"#);
        }
        if let Some(at) = self.used_in_shop_at {
            Time(at).write_after(r#","redeemed_at":"#, out);
        }

        // The emergency controls.
        if self.are_redemptions_stopped {
            out.extend_from_slice(br#","redemptions_stopped":true"#);
        }
        if let Some(reason) = &self.recall_reason {
            out.extend_from_slice(br#","recall_reason":"#);
            write_json_string(reason, out);
        }
    }

    /// Writes what staff can do with the coupon. An expired one needs no cancellation, but can be replaced.
    fn write_actions(&self, is_replaceable: bool, is_overdue: bool, out: &mut Vec<u8>) {
        let is_unused = self.status == Status::Won
            && self.usage.is_none_or(|usage| usage == Usage::Unused)
            && self.recall_reason.is_none();

        if is_unused && !is_overdue {
            out.extend_from_slice(br#","can_cancel":true"#);
        }
        if is_unused && is_replaceable {
            out.extend_from_slice(br#","can_replace":true"#);
        }
    }

    /// When the coupon expires. An extension may have left its row in the shop's table with the earlier date.
    fn actual_expiry(&self, flow: &Flow) -> Option<Timestamp> {
        let mut end = self.valid_until;

        // If this view has read the row, the kept date counts only after it has passed.
        if self.status == Status::Won
            && self.usage != Some(Usage::Unused)
            && let Some(kept) =
                expired_rows::expiry(flow.settings(), self.scheme.campaign().as_str(), self.rank)
            && (self.usage.is_none() || kept <= now())
        {
            end = Some(kept);
        }
        end.filter(|end| *end != Timestamp::NEVER)
    }

    /// Writes the JSON fields about the order, the cancellation and the grant of a win, as far as they are
    /// set.
    fn write_for_staff(&self, out: &mut Vec<u8>) {
        let reason_given_at = self.cancellation.as_ref().map(|cancellation| Timestamp(cancellation.at));
        let cancelled_at = reason_given_at.or(self.cancelled.map(|cancelled| cancelled.at));
        let cancelled_at = cancelled_at.map(|at| Time(at).to_string());
        let cancelled_by = self.cancelled.and_then(|cancelled| cancelled.by).map(Canceller::name);
        let fields = [
            (r#","order":"#, self.order.as_deref()),
            (r#","confirming_order":"#, self.confirming_order.as_deref()),
            (r#","api_key":"#, self.api_key.as_deref()),
            (r#","cancel_reason":"#, self.cancellation.as_ref().map(|cancellation| &*cancellation.reason)),
            (r#","cancelled_at":"#, cancelled_at.as_deref()),
            (r#","cancelled_by":"#, cancelled_by),
            (r#","grant_reason":"#, self.grant.map(|grant| grant.reason.name())),
        ];
        for (name, text) in fields.into_iter().filter_map(|(name, text)| Some((name, text?))) {
            out.extend_from_slice(name.as_bytes());
            write_json_string(text, out);
        }

        if let Some(rank) = self.grant.and_then(|grant| grant.replaces) {
            write_json_number(r#","replaces_rank":"#, rank, out);
        }
        if let Some((rank, user)) = &self.replaced_by {
            write_json_number(r#","replaced_by_rank":"#, *rank, out);
            out.extend_from_slice(br#","replaced_by_user":"#);
            write_json_string(user, out);
        }
    }

    /// Writes whether the coupon is in the ledger, or how soon it will be.
    fn write_issuance(&self, flow: &Flow, partition: &Partition, out: &mut Vec<u8>) {
        if self.decided < partition.issuance.next_offset() {
            out.extend_from_slice(
                if partition.issuance.is_refused(self.scheme.campaign().as_str(), self.rank) {
                    br#","issuance":{"state":"pending","position":1,"refused":true}"#
                } else {
                    br#","issuance":{"state":"issued"}"#
                },
            );
            return;
        }

        let issued = partition.issuance.issued(self.scheme.campaign().as_str());
        let position = u64::from(self.ordinal).saturating_sub(issued).max(1);
        write_json_number(r#","issuance":{"state":"pending","position":"#, position, out);
        if let Some(rate) = flow.issue_rate(partition) {
            write_json_number(r#","eta_ms":"#, partition.issuance.eta_ms(self.decided, position, rate), out);
        }
        out.push(b'}');
    }
}
