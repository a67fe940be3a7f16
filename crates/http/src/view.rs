//! Campaigns, wins and times as the API shows them.

use dibs_decide::{Campaign, Redemption, Status, Win};
use dibs_flow::{Flow, Partition, now};
use dibs_model::{CampaignId, CodeSource, Offset, Rank, Timestamp, Verdict, command::write_json_string};
use serde_json::{Value, json};

use super::draw;

/// Formats a time as RFC 3339 in UTC with milliseconds.
pub(crate) fn time(t: Timestamp) -> String {
    jiff::Timestamp::from_millisecond(t.0).map_or_else(|_| "never".into(), |t| format!("{t:.3}"))
}

/// Parses RFC 3339.
pub(crate) fn parse_time(text: &str) -> Result<Timestamp, String> {
    text.parse::<jiff::Timestamp>()
        .map(|t| Timestamp(t.as_millisecond()))
        .map_err(|_| format!("{text:?} is not a time; write it as 2026-07-01T12:00:00Z"))
}

/// A campaign as JSON. `issued` is the number of its coupons in the ledger.
pub(crate) fn campaign(c: &Campaign, partition: u32, issued: u64, decided: Timestamp) -> Value {
    let spec = c.spec();
    let mut shown = json!({
        "id": c.id().as_str(),
        "title": &*spec.title,
        "state": c.display_phase_at(now().max(decided)).name(),
        "stock": c.stock(),
        "won": c.live(),
        "held": c.reserved(),
        "remaining": c.free(),
        "issued": issued,
        "waitlisted": c.waiting(),
        "opens_at": time(spec.opens_at),
        "per_user_limit": spec.per_user_limit,
        "hold_seconds": spec.hold_seconds,
        "waitlist": spec.waitlist,
        "partition": partition,
        "created_offset": c.created(),
    });
    if spec.claim_again_after_cancel {
        shown["claim_again_after_cancel"] = true.into();
    }
    if spec.service_confirms {
        shown["service_confirms"] = true.into();
    }
    if spec.closes_at != Timestamp::NEVER {
        shown["closes_at"] = time(spec.closes_at).into();
    }
    if spec.validity.until != Timestamp::NEVER {
        shown["valid_until"] = time(spec.validity.until).into();
    }
    for (name, days) in [("valid_days", spec.validity.days), ("remind_days", spec.validity.remind_days)] {
        if days > 0 {
            shown[name] = days.into();
        }
    }
    if let Some(draw) = draw::shown(c) {
        shown["draw"] = draw;
    }
    if !spec.labels.is_empty() {
        shown["labels"] = spec.labels.split(',').collect();
    }
    match &spec.codes {
        CodeSource::Pattern(pattern) => shown["code_pattern"] = pattern.as_str().into(),
        CodeSource::Imported => shown["imported_codes"] = true.into(),
    }
    if let Some(intake) = &spec.intake {
        shown["intake_topic"] = (&*intake.topic).into();
        shown["intake_format"] = intake.format.name().into();
        shown["intake_from_start"] = (!intake.since_opening).into();
    }
    shown
}

/// A copy of a win. Code and receipt are made from it after the state was released, because the decider needs the
/// state.
pub(crate) struct WinView {
    campaign: CampaignId,
    codes: CodeSource,
    code_number: Option<u32>,
    pub(crate) user: Box<str>,
    rank: Rank,
    pub(crate) status: Status,
    offset: Offset,
    timestamp: Timestamp,
    decided: Offset,
    issued: bool,
    confirm_by: Option<Timestamp>,
    redemption: Option<Redemption>,
    valid_until: Option<Timestamp>,
    /// The user's place on the waitlist for another win.
    pub(crate) waitlist_position: Option<u64>,
    /// Name of the API key that redeemed or cancelled the coupon. Shown to staff only.
    pub(crate) api_key: Option<Box<str>>,
}

impl WinView {
    pub(crate) fn new(campaign: &Campaign, win: Win<'_>) -> WinView {
        WinView {
            campaign: campaign.id().clone(),
            codes: campaign.spec().codes.clone(),
            code_number: campaign.code_number(win.rank),
            user: win.user.into(),
            rank: win.rank,
            status: win.status,
            offset: win.offset,
            timestamp: win.timestamp,
            decided: win.decided,
            issued: win.issued,
            confirm_by: campaign.confirm_by(win.rank),
            redemption: campaign.redemption(win.rank).cloned(),
            valid_until: campaign.valid_until(&win),
            waitlist_position: None,
            api_key: None,
        }
    }

    /// The win as JSON with a receipt of its own. Without a verdict, the member `verdict` shows the state of the
    /// win.
    pub(crate) fn to_json(&self, flow: &Flow, partition: &Partition, verdict: Option<Verdict>) -> Vec<u8> {
        let receipt = flow.receipt_signer().sign(&dibs_coupon::receipt::SignedWin {
            campaign: self.campaign.as_str().into(),
            user: self.user.as_ref().into(),
            partition: partition.number,
            offset: self.offset,
            timestamp: self.timestamp.0,
            rank: self.rank,
        });
        let verdict =
            verdict.map_or(if self.status == Status::Reserved { "held" } else { "won" }, Verdict::name);
        self.with_receipt(flow, partition, verdict, &receipt)
    }

    /// The win as JSON. Written by hand, because this is the response of the hot path.
    pub(crate) fn with_receipt(
        &self,
        flow: &Flow,
        partition: &Partition,
        verdict: &str,
        receipt: &str,
    ) -> Vec<u8> {
        use std::io::Write;
        const INFALLIBLE: &str = "writing into memory";
        let mut out = Vec::with_capacity(1_024);
        out.extend_from_slice(br#"{"verdict":""#);
        out.extend_from_slice(verdict.as_bytes());
        out.extend_from_slice(br#"","campaign":"#);
        write_json_string(self.campaign.as_str(), &mut out);
        out.extend_from_slice(br#","user":"#);
        write_json_string(&self.user, &mut out);
        write!(out, r#","rank":{},"state":"{}""#, self.rank, self.status.name()).expect(INFALLIBLE);
        if let Some(deadline) = self.confirm_by {
            write!(out, r#","confirm_by":"{}""#, time(deadline)).expect(INFALLIBLE);
        }
        if self.issued
            && let Some(number) = self.code_number
            && let Some(code) = flow.codes().code_of(&self.campaign, &self.codes, number)
        {
            out.extend_from_slice(br#","code":"#);
            write_json_string(&code, &mut out);
        }
        let (partition_number, offset, timestamp) = (partition.number, self.offset, time(self.timestamp));
        write!(
            out,
            r#","claim":{{"partition":{partition_number},"offset":{offset},"timestamp":"{timestamp}"}}"#
        )
        .expect(INFALLIBLE);
        if self.issued {
            self.write_issuance(flow, partition, &mut out);
        }
        if let Some(end) = self.valid_until {
            write!(out, r#","valid_until":"{}""#, time(end)).expect(INFALLIBLE);
        }
        if let Some(used) = &self.redemption {
            out.extend_from_slice(br#","redeemed_by":"#);
            write_json_string(&used.by, &mut out);
            write!(out, r#","redeemed_at":"{}""#, time(used.at)).expect(INFALLIBLE);
        }
        if let Some(key) = &self.api_key {
            out.extend_from_slice(br#","api_key":"#);
            write_json_string(key, &mut out);
        }
        if let Some(position) = self.waitlist_position {
            write!(out, r#","waitlist_position":{position}"#).expect(INFALLIBLE);
        }
        out.extend_from_slice(br#","receipt":""#);
        out.extend_from_slice(receipt.as_bytes());
        out.extend_from_slice(br#""}"#);
        out
    }

    /// Writes whether the coupon is in the ledger, or how soon it will be.
    fn write_issuance(&self, flow: &Flow, partition: &Partition, out: &mut Vec<u8>) {
        use std::io::Write;
        if self.decided < partition.issuance.next_offset() {
            out.extend_from_slice(br#","issuance":{"state":"issued"}"#);
            return;
        }
        let issued = partition.issuance.issued(self.campaign.as_str());
        let position = u64::from(self.rank).saturating_sub(issued).max(1);
        write!(out, r#","issuance":{{"state":"pending","position":{position}"#).expect("writing into memory");
        if let Some(rate) = flow.issue_rate(partition) {
            write!(out, r#","eta_ms":{}"#, position * 1_000 / rate).expect("writing into memory");
        }
        out.push(b'}');
    }
}
