//! The outbox, in the format of Debezium's outbox event router. Every change that matters to others adds a
//! row in the same transaction. A relay publishes the rows to a topic. docs/events.md describes the events.

use std::{borrow::Cow, collections::BTreeMap};

use dibs_model::{Canceller, GrantReason, Offset, Partition, Rank, Terms, Timestamp, alias};
use serde::{Deserialize, Serialize};

use crate::rows::{Campaign, Coupon};

/// One event, as stored in the table `outbox`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutboxRow {
    /// An [`event_id`]. A rebuilt ledger has the same ids, so consumers can drop duplicates.
    pub id: Box<str>,
    /// [`COUPON`] or [`CAMPAIGN`].
    pub aggregatetype: Box<str>,
    /// Record key: the user id, or the campaign id for events of a campaign. It keeps the events of one user
    /// in order.
    pub aggregateid: Box<str>,
    /// Name of the [`EventKind`].
    pub kind: Box<str>,
    /// The coupon, the win or the campaign after the change, as JSON.
    pub payload: Box<str>,
}

/// `aggregatetype` of events about a coupon or a win.
pub const COUPON: &str = "coupon";
/// `aggregatetype` of events about a campaign.
pub const CAMPAIGN: &str = "campaign";

impl OutboxRow {
    /// Creates the row for an event of a coupon. `coupon` must already contain the change.
    pub fn new(offset: Offset, kind: EventKind, coupon: &Coupon) -> OutboxRow {
        OutboxRow::with_payload(offset, kind, coupon, &Payload::of_change(kind, coupon))
    }

    /// Creates the row for an event of a win that may have no coupon yet. `confirm_by` is the deadline of a
    /// reservation.
    pub fn of_win(
        offset: Offset,
        kind: EventKind,
        win: &Coupon,
        status: &str,
        confirm_by: Option<Timestamp>,
    ) -> OutboxRow {
        let payload = Payload {
            status: status.into(),
            confirm_by: confirm_by.map(|at| at.0),
            ..Payload::with_details(kind, win)
        };
        OutboxRow::with_payload(offset, kind, win, &payload)
    }

    fn with_payload(offset: Offset, kind: EventKind, win: &Coupon, payload: &Payload<'_>) -> OutboxRow {
        OutboxRow {
            id: event_id(win.partition, offset, kind, win.rank),
            aggregatetype: COUPON.into(),
            aggregateid: win.user.clone(),
            kind: kind.name().into(),
            payload: to_json(payload),
        }
    }

    /// The same event with the name that `new_name` gives to its winner. `None` if it has no new name, or no
    /// winner.
    pub(crate) fn renamed(&self, new_name: &crate::rename::NewName<'_>) -> Option<OutboxRow> {
        let payload: Payload<'_> = serde_json::from_str(&self.payload).ok()?;
        let user = new_name(&payload.campaign, payload.rank, Timestamp(payload.claimed_at))
            .filter(|new| *new != payload.user)?;
        let redeemed_by = match &payload.redeemed_by {
            Some(by) if alias::names_owner(by, &payload.user) => Some(alias::REDEEMER.into()),
            other => other.clone(),
        };
        let erased_order = payload.order.as_ref().map(|_| alias::REDEEMER.into());
        let payload = to_json(&Payload { user: user.into(), redeemed_by, order: erased_order, ..payload });
        Some(OutboxRow { aggregateid: user.into(), payload, ..self.clone() })
    }

    /// The same event with a `traceparent` in its payload, if there is one.
    pub(crate) fn with_trace(self, trace: Option<&[(&str, String)]>) -> OutboxRow {
        let Some(trace) = trace else { return self };
        let mut payload = self.payload.into_boxed_bytes().into_vec();
        add_trace(&mut payload, trace);
        OutboxRow { payload: String::from_utf8(payload).expect("JSON is UTF-8").into(), ..self }
    }

    /// The event as the log describes it. Only an issuer with a collector adds a trace.
    #[must_use]
    pub fn without_trace(self) -> OutboxRow {
        let is_last = |(_, trace): &(&str, &str)| {
            serde_json::from_str::<DataFields>(&format!(r#"{{"":{trace}"#)).is_ok()
        };
        match self.payload.rsplit_once(TRACE_FIELD).filter(is_last) {
            Some((rest, _)) => OutboxRow { payload: format!("{rest}}}").into(), ..self },
            None => self,
        }
    }

    /// The event as earlier releases wrote it: `cancelled` and `unredeemed` had no order. `None` for other
    /// events.
    pub fn without_later_order(&self) -> Option<OutboxRow> {
        [EventKind::Cancelled, EventKind::Unredeemed].into_iter().find(|kind| kind.name() == &*self.kind)?;
        let payload: Payload<'_> = serde_json::from_str(&self.payload).ok()?;
        Some(OutboxRow { payload: to_json(&Payload { order: None, ..payload }), ..self.clone() })
    }

    /// Whether this is the `cancelled` event of a replaced coupon. Earlier releases gave it the order that
    /// paid.
    pub fn is_of_replacement(&self) -> bool {
        serde_json::from_str::<Payload<'_>>(&self.payload)
            .is_ok_and(|payload| payload.cancelled_by.as_deref() == Some(Canceller::Grant.name()))
    }

    /// Creates the row for an event of a campaign. `campaign` must already contain the change.
    pub fn of_campaign(offset: Offset, kind: EventKind, campaign: &Campaign) -> OutboxRow {
        OutboxRow::of_round(offset, kind, campaign, 0)
    }

    /// The same for an event of one round. 0 is no round.
    pub fn of_round(offset: Offset, kind: EventKind, campaign: &Campaign, round: u32) -> OutboxRow {
        let payload = CampaignPayload {
            campaign: Cow::Borrowed(&campaign.id),
            title: Cow::Borrowed(&campaign.title),
            stock: campaign.stock,
            state: campaign.state.name().into(),
            opens_at: campaign.opens_at.0,
            closes_at: Some(campaign.closes_at).filter(|at| *at != Timestamp::NEVER).map(|at| at.0),
            partition: campaign.partition,
            offset,
            round: Some(round).filter(|round| *round > 0),
            data: data_fields(campaign.data.as_deref()),
            traceparent: None,
            tracestate: None,
        };
        OutboxRow {
            id: event_id(campaign.partition, offset, kind, round),
            aggregatetype: CAMPAIGN.into(),
            aggregateid: (*campaign.id).into(),
            kind: kind.name().into(),
            payload: to_json(&payload),
        }
    }
}

/// Type of an event. Its number is part of the [`event_id`]: the events of one record are in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EventKind {
    /// The campaign was created.
    Created = 1,
    /// The campaign's stock changed, or it was paused or resumed.
    Changed = 2,
    /// The opening time of the campaign has come.
    Opened = 3,
    /// The user or an operator gave up the win. Its unit is free again.
    Cancelled = 4,
    /// The reservation was not confirmed in time. Its unit is free again.
    Expired = 5,
    /// A user on the waitlist got a free unit. `Reserved` or `Issued` follows.
    Promoted = 6,
    /// The user won and must confirm it in time.
    Reserved = 7,
    /// The reservation was confirmed. `Issued` follows.
    Confirmed = 8,
    /// The coupon was issued.
    Issued = 9,
    /// An imported code arrived for the coupon.
    CodeAssigned = 10,
    /// The coupon was redeemed.
    Redeemed = 11,
    /// The redemption was undone.
    Unredeemed = 12,
    /// The last free unit of the campaign or of a round was won.
    SoldOut = 13,
    /// The campaign was closed for good, or its closing time has come.
    Closed = 14,
    /// The coupon was not redeemed and ends soon.
    Expiring = 15,
    /// A round has ended. Ids have one digit for the kind, so both events of rounds have 0 there. They differ
    /// in their round.
    RoundClosed = 16,
    /// A round has begun.
    RoundOpened = 32,
}

impl EventKind {
    /// Every kind.
    pub const ALL: [EventKind; 17] = [
        EventKind::Created,
        EventKind::Changed,
        EventKind::Opened,
        EventKind::Cancelled,
        EventKind::Expired,
        EventKind::Promoted,
        EventKind::Reserved,
        EventKind::Confirmed,
        EventKind::Issued,
        EventKind::CodeAssigned,
        EventKind::Redeemed,
        EventKind::Unredeemed,
        EventKind::SoldOut,
        EventKind::Closed,
        EventKind::Expiring,
        EventKind::RoundClosed,
        EventKind::RoundOpened,
    ];

    /// Stable name, as stored in the column `type`.
    pub fn name(self) -> &'static str {
        match self {
            EventKind::Created => "created",
            EventKind::Changed => "changed",
            EventKind::Opened => "opened",
            EventKind::Cancelled => "cancelled",
            EventKind::Expired => "expired",
            EventKind::Promoted => "promoted",
            EventKind::Reserved => "reserved",
            EventKind::Confirmed => "confirmed",
            EventKind::Issued => "issued",
            EventKind::CodeAssigned => "code_assigned",
            EventKind::Redeemed => "redeemed",
            EventKind::Unredeemed => "unredeemed",
            EventKind::SoldOut => "sold_out",
            EventKind::Closed => "closed",
            EventKind::Expiring => "expiring",
            EventKind::RoundClosed => "round_closed",
            EventKind::RoundOpened => "round_opened",
        }
    }
}

/// Id of an event: `pppppppp-oooooooooooooooo-k-rrrrrrrr` in lower-case hexadecimal, 36 characters. The parts
/// are the partition, the offset of the record, the event kind and the rank or the round. Within a partition,
/// the ids sort in the order of the log.
pub fn event_id(partition: Partition, offset: Offset, kind: EventKind, rank: Rank) -> Box<str> {
    let mut id = String::with_capacity(EVENT_ID_BYTES);
    write_event_id(&mut id, partition, offset, kind, rank);
    id.into()
}

/// Whether a text has the form of an [`event_id`], which neither a number nor a UUID has.
pub fn is_event_id(text: &str) -> bool {
    text.split('-').map(str::len).eq([8, 16, 1, 8])
}

/// The id that a webhook gets: an [`event_id`] whose first part is mixed with the installation's salt. Length
/// and order stay.
pub fn webhook_id(event_id: &str, salt: u32) -> String {
    match record_of(event_id).zip(event_id.split_once('-')) {
        Some(((partition, _), (_, rest))) => format!("{:08x}-{rest}", partition ^ salt),
        None => event_id.to_owned(),
    }
}

/// The record that has caused an event: its partition and offset. `None` if the text is no [`event_id`].
pub fn record_of(event_id: &str) -> Option<(Partition, Offset)> {
    let mut parts = event_id.split('-');
    let partition = Partition::from_str_radix(parts.next()?, 16).ok()?;
    let offset = Offset::from_str_radix(parts.next()?, 16).ok()?;
    Some((partition, if offset < FIRST_WITH_TIMELINE { offset } else { offset % TIMELINE }))
}

/// What each timeline adds to the offset in an [`event_id`]. In a restored log with more records, ids stay
/// unique, but [`record_of`] names an earlier record.
const TIMELINE: u64 = 1 << 32;
/// Offsets never get this far, and timelines begin above it, because they are seconds since 1970.
const FIRST_WITH_TIMELINE: u64 = 1 << 60;

/// Gives the events of a record in a restored log other ids than those of the records that were lost. The
/// default changes nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Renumbering {
    /// Timeline of the record. It grows with each restore.
    pub timeline: u32,
    /// Timeline and offset of the lost claim that the record recovers. Its event `issued` keeps its id, so
    /// that consumers know it.
    pub issued: Option<(u32, Offset)>,
}

impl Renumbering {
    /// What stands for the offset of the record in the id of an event.
    pub fn offset(self, record: Offset, kind: EventKind) -> Offset {
        let (timeline, offset) = match self.issued {
            Some(lost_claim) if kind == EventKind::Issued => lost_claim,
            _ => (self.timeline, record),
        };
        (u64::from(timeline) * TIMELINE).wrapping_add(offset)
    }

    /// Changes the id of an event of the record.
    pub fn apply(self, event: OutboxRow) -> OutboxRow {
        if self == Renumbering::default() {
            return event;
        }
        let (partition, record) = record_of(&event.id).expect("an event id names its record");
        let kind =
            if *event.kind == *EventKind::Issued.name() { EventKind::Issued } else { EventKind::Changed };
        let (_, kind_and_rank) = event.id.split_at(EVENT_ID_BYTES - "-k-rrrrrrrr".len());
        let id = format!("{partition:08x}-{:016x}{kind_and_rank}", self.offset(record, kind));
        OutboxRow { id: id.into(), ..event }
    }
}

/// Length of an [`event_id`].
pub const EVENT_ID_BYTES: usize = 36;

/// Exclusive bounds of all event ids of a partition.
pub(crate) fn id_range(partition: Partition) -> (String, String) {
    (format!("{partition:08x}-"), format!("{partition:08x}."))
}

pub(crate) fn write_event_id(
    into: &mut String,
    partition: Partition,
    offset: Offset,
    kind: EventKind,
    rank: Rank,
) {
    into.clear();
    push_hex(into, u64::from(partition), 8);
    into.push('-');
    push_hex(into, offset, 16);
    into.push('-');
    push_hex(into, kind as u64, 1);
    into.push('-');
    push_hex(into, u64::from(rank), 8);
}

fn push_hex(into: &mut String, value: u64, digits: u32) {
    for place in (0..digits).rev() {
        into.push(char::from(b"0123456789abcdef"[(value >> (4 * place)) as usize & 15]));
    }
}

/// A coupon or a win in the column `payload`. Times are in ms since the Unix epoch.
#[derive(Serialize, Deserialize)]
struct Payload<'a> {
    campaign: Cow<'a, str>,
    rank: Rank,
    user: Cow<'a, str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    code: Option<Cow<'a, str>>,
    status: Cow<'a, str>,
    partition: Partition,
    offset: Offset,
    claimed_at: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    confirm_by: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    redeemed_by: Option<Cow<'a, str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    redeemed_at: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    order: Option<Cow<'a, str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cancelled_by: Option<Cow<'a, str>>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    refund_due: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    grant_reason: Option<GrantReason>,
    #[serde(skip_serializing_if = "Option::is_none")]
    replaces_rank: Option<Rank>,
    #[serde(skip_serializing_if = "Option::is_none")]
    valid_until: Option<i64>,
    #[serde(flatten)]
    terms: Option<Cow<'a, Terms>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<DataFields>,
    #[serde(skip_serializing_if = "Option::is_none")]
    traceparent: Option<Cow<'a, str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tracestate: Option<Cow<'a, str>>,
}

/// A campaign in the column `payload`.
#[derive(Serialize, Deserialize)]
struct CampaignPayload<'a> {
    campaign: Cow<'a, str>,
    title: Cow<'a, str>,
    stock: u64,
    state: Cow<'a, str>,
    opens_at: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    closes_at: Option<i64>,
    partition: Partition,
    offset: Offset,
    #[serde(skip_serializing_if = "Option::is_none")]
    round: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<DataFields>,
    #[serde(skip_serializing_if = "Option::is_none")]
    traceparent: Option<Cow<'a, str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tracestate: Option<Cow<'a, str>>,
}

/// The `data` of a campaign. Its fields are sorted, so their order does not depend on the database.
type DataFields = BTreeMap<String, serde_json::Value>;

fn data_fields(data: Option<&str>) -> Option<DataFields> {
    serde_json::from_str(data?).ok()
}

impl Payload<'_> {
    /// The events of later changes have no end, because the row may have an old one at that time.
    fn of_change(kind: EventKind, coupon: &Coupon) -> Payload<'_> {
        use EventKind::{Cancelled, CodeAssigned, Redeemed, Unredeemed};
        let mut payload = Payload::with_details(kind, coupon);
        if matches!(kind, Redeemed | Unredeemed | Cancelled | CodeAssigned) {
            payload.valid_until = None;
        }
        payload
    }

    /// The payload with the details that this kind of event carries. The order of an erased winner is hidden,
    /// because it would lead to that person.
    fn with_details(kind: EventKind, coupon: &Coupon) -> Payload<'_> {
        let order = match kind {
            // A replacement is no refund.
            EventKind::Cancelled if coupon.details.is_replaced => None,
            EventKind::Confirmed | EventKind::Cancelled => coupon.details.confirming_order.as_deref(),
            EventKind::Redeemed => coupon.details.order.as_deref(),
            EventKind::Unredeemed => coupon.details.undone_order.as_deref(),
            _ => None,
        };
        let cancelled_by = if kind == EventKind::Cancelled { coupon.details.cancelled_by } else { None };
        let grant = if kind == EventKind::Issued { coupon.details.grant } else { None };

        Payload {
            grant_reason: grant.map(|(reason, _)| reason),
            replaces_rank: grant.and_then(|(_, replaces)| replaces),
            order: order
                .map(|order| if alias::is_alias(&coupon.user) { alias::REDEEMER } else { order }.into()),
            cancelled_by: cancelled_by.map(Canceller::name).map(Cow::Borrowed),
            refund_due: kind == EventKind::Cancelled && coupon.details.is_refund_due,
            ..Payload::of(coupon)
        }
    }

    fn of(coupon: &Coupon) -> Payload<'_> {
        Payload {
            campaign: Cow::Borrowed(&coupon.campaign),
            rank: coupon.rank,
            user: Cow::Borrowed(&coupon.user),
            code: coupon.code.as_deref().map(Cow::Borrowed),
            status: Cow::Borrowed(coupon.status.name()),
            partition: coupon.partition,
            offset: coupon.offset,
            claimed_at: coupon.timestamp.0,
            confirm_by: None,
            redeemed_by: coupon.redeemed_by.as_deref().map(Cow::Borrowed),
            redeemed_at: coupon.redeemed_at.map(|at| at.0),
            order: None,
            cancelled_by: None,
            refund_due: false,
            grant_reason: None,
            replaces_rank: None,
            valid_until: coupon.valid_until.map(|at| at.0),
            terms: coupon.terms.as_deref().map(Cow::Borrowed),
            data: data_fields(coupon.data.as_deref()),
            traceparent: None,
            tracestate: None,
        }
    }
}

const ALWAYS_JSON: &str = "a flat struct of strings and numbers is always JSON";

fn to_json(payload: &impl Serialize) -> Box<str> {
    // Room for the usual payload, so that it is not moved while it grows.
    let mut json = Vec::with_capacity(256);
    serde_json::to_writer(&mut json, payload).expect(ALWAYS_JSON);
    String::from_utf8(json).expect("JSON is UTF-8").into()
}

/// Writes the current state of the coupon as JSON.
pub(crate) fn write_payload(into: &mut Vec<u8>, kind: EventKind, coupon: &Coupon) {
    into.clear();
    serde_json::to_writer(into, &Payload::of_change(kind, coupon)).expect(ALWAYS_JSON);
}

/// Begins the last fields of a payload that has a trace.
const TRACE_FIELD: &str = r#","traceparent":"#;

/// Adds the fields of a trace to the end of a payload.
pub(crate) fn add_trace(payload: &mut Vec<u8>, trace: &[(&str, String)]) {
    payload.pop();
    for (name, value) in trace {
        payload.extend_from_slice(format!(r#","{name}":"#).as_bytes());
        serde_json::to_writer(&mut *payload, value).expect(ALWAYS_JSON);
    }
    payload.push(b'}');
}

/// Returns a payload with the order of fields and the spaces that this module writes. `None` if it is not a
/// payload.
///
/// MySQL changes both in JSON values.
pub fn normalize_payload(json: &str) -> Option<String> {
    if let Ok(payload) = serde_json::from_str::<Payload<'_>>(json) {
        return serde_json::to_string(&payload).ok();
    }
    let payload: CampaignPayload<'_> = serde_json::from_str(json).ok()?;
    serde_json::to_string(&payload).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_payload_that_mysql_has_reordered_is_normalized() {
        let stored = r#"{"code": "C-1", "rank": 1, "user": "김 \"u\"", "offset": 10, "status": "issued", "campaign": "c", "partition": 3, "claimed_at": 5}"#;
        let written = r#"{"campaign":"c","rank":1,"user":"김 \"u\"","code":"C-1","status":"issued","partition":3,"offset":10,"claimed_at":5}"#;
        assert_eq!(normalize_payload(stored).unwrap(), written);
        assert_eq!(normalize_payload("[]"), None);
    }

    #[test]
    fn event_ids_sort_in_log_order() {
        let id = event_id(3, 0x1234, EventKind::Redeemed, 17);
        assert_eq!(&*id, "00000003-0000000000001234-b-00000011");
        assert_eq!(
            [0, 0x8000_0010].map(|salt| webhook_id(&id, salt)),
            [&*id, "80000013-0000000000001234-b-00000011"]
        );
        assert_eq!(id.len(), EVENT_ID_BYTES);
        assert_eq!((record_of(&id), record_of("17")), (Some((3, 0x1234)), None));
        let ids = [
            event_id(3, 0, EventKind::CodeAssigned, u32::MAX),
            event_id(3, 9, EventKind::Cancelled, 1),
            event_id(3, 9, EventKind::Issued, 1),
            event_id(3, 9, EventKind::Issued, 2),
            event_id(3, 10, EventKind::Issued, 1),
            event_id(3, u64::MAX, EventKind::Issued, 1),
        ];
        assert!(ids.is_sorted());
        let (low, high) = id_range(3);
        assert!(ids.iter().all(|id| **id > *low && **id < *high));
        assert!(
            *event_id(4, 0, EventKind::Created, 0) > *high
                && *event_id(2, u64::MAX, EventKind::Issued, 9) < *low
        );
    }
}
