//! Who changed what, and what a write would do.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_with::skip_serializing_none;

use crate::Time;

/// A field before and after a write. In the journal, a value above 8 KiB is `{"omitted_bytes":N}`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Difference {
    /// Its name.
    pub field: String,
    /// `null` if it had no value.
    pub from: Value,
    /// `null` if it has no value.
    pub to: Value,
}

/// What a write does.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Trial {
    /// Such as `restock`, `page` or `revoke_key`. Later versions can add names.
    pub action: String,
    /// ID of its campaign.
    pub campaign: Option<String>,
    /// An API key, a topic, a picture, an event, the name of a saga, or the rank of a coupon.
    pub subject: Option<String>,
    /// Number of units, codes, records, sagas or wins.
    pub count: Option<u64>,
    /// For an emergency control: number of people who have a coupon or a place on the waitlist that it
    /// concerns.
    pub people: Option<u64>,
    /// True if `count` and `people` of a recall are unknown, because the shop's table could not be read.
    pub use_unknown: Option<bool>,
    /// For a recall: number of coupons that it cannot cancel, because your coupon table lacks their rows or
    /// has an undeclared status. Absent unless the rows were counted.
    pub not_found: Option<u64>,
    /// For a recall or the dry run of a cancellation: number of sagas that it undoes. Absent if the server
    /// runs none, or cannot count them.
    pub sagas: Option<u64>,
    /// For a cancellation or a recall: number of `cancelled` events with `refund_due` that it causes.
    pub refunds: Option<u64>,
    /// The fields that get another value.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<Difference>,
    /// The hazards that the campaign has, and that the request names in `accept`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accepted_hazards: Vec<String>,
}

names! {
    /// Whether a write has taken effect.
    WriteOutcome { Done = "done", Unknown = "unknown" }
}

/// Selects a campaign.
#[derive(Deserialize, JsonSchema)]
pub struct OfCampaign {
    /// Only entries of this campaign.
    pub campaign: Option<String>,
}

/// A page of the journal.
#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
pub struct Journal {
    /// Newest first.
    pub entries: Vec<JournalEntry>,
    /// Use as `after` for the next page. Absent on the last page.
    pub next: Option<u64>,
}

/// A write of staff.
#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
pub struct JournalEntry {
    /// When it began.
    pub at: Time,
    /// Name of the API key. Absent if none was needed.
    pub api_key: Option<String>,
    /// Identifies the request.
    pub request_id: String,
    /// `unknown`: It still runs, or has ended with a crash or a failure.
    pub outcome: WriteOutcome,
    /// What it does.
    #[serde(flatten)]
    pub work: Trial,
}

/// When something was done, and by whom.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Signature {
    /// When it was done.
    pub at: Time,
    /// Name of the API key. Absent if none was needed.
    pub api_key: Option<String>,
    /// Identifies the request.
    pub request_id: Option<String>,
    /// `unknown`: It still runs, or has ended with a crash or a failure.
    pub outcome: Option<WriteOutcome>,
}

/// What has happened to a campaign.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct CampaignChanges {
    /// The last 100 changes of the campaign, the last 100 of its page and coupons, and when it sold out.
    /// Oldest first.
    pub changes: Vec<CampaignChange>,
    /// When the campaign first sold out. It stays when units come back or are added.
    pub first_sold_out_at: Option<Time>,
    /// The `display_name` of each API key in `changes` that has one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub display_names: BTreeMap<String, String>,
}

/// One change of a campaign.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct CampaignChange {
    /// `sold_out`: The last free coupon was won. Only listed while no coupon is free. `set_aside`: The
    /// campaign began to wait after a restore. `recover`: Lost wins were recovered. `settle`: The wait ended.
    #[schemars(extend("x-extensible-enum" = CHANGES))]
    pub change: String,
    /// Who made it.
    #[serde(flatten)]
    pub signature: Signature,
    /// For `restock`: number of added coupons. For `reduce`: of removed ones. For `recover`: number of wins.
    /// For `settle`: coupons that stay unsold. For `make_links` and `withdraw_links`: number of links.
    pub units: Option<u64>,
    /// For `restock`, `reduce` and a part: the keys that it has named.
    pub per: Option<BTreeMap<String, String>>,
    /// If `per` names a round: its start at the time of this change.
    pub round_starts_at: Option<Time>,
    /// For `codes`: number of imported codes after this change.
    pub imported: Option<u64>,
    /// For `remove_codes`: number of removed codes after this change.
    pub removed: Option<u64>,
    /// For `unredeem` and `cancel`: the coupon.
    pub rank: Option<u32>,
    /// The coupons that it concerns. A replacement lists the old one first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub coupons: Vec<ChangedCoupon>,
    /// For `cancel`: the `cancel_reason` that staff have given.
    pub cancel_reason: Option<String>,
    /// The fields that got another value.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<Difference>,
    /// The hazards that the campaign has, and that the request names in `accept`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accepted_hazards: Vec<String>,
}

/// A coupon in the history of a campaign.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct ChangedCoupon {
    /// Its rank.
    pub rank: u32,
    /// Its owner.
    pub user: String,
    /// Absent for a win that never had a code.
    pub code: Option<String>,
}

impl CampaignChange {
    /// A change without details.
    pub fn new(change: &str, signature: Signature) -> CampaignChange {
        let change = change.into();
        CampaignChange {
            change,
            signature,
            units: None,
            per: None,
            round_starts_at: None,
            imported: None,
            removed: None,
            rank: None,
            coupons: Vec::new(),
            cancel_reason: None,
            changes: Vec::new(),
            accepted_hazards: Vec::new(),
        }
    }
}

const CHANGES: [&str; 30] = [
    "create",
    "open",
    "sold_out",
    "change",
    "draw",
    "restock",
    "pause",
    "resume",
    "end",
    "close",
    "codes",
    "remove_codes",
    "set_aside",
    "recover",
    "settle",
    "stop_redemptions",
    "resume_redemptions",
    "recall",
    "pause_part",
    "resume_part",
    "close_part",
    "reduce",
    "page",
    "unredeem",
    "cancel",
    "grant",
    "make_links",
    "withdraw_links",
    "download_winners",
    "download_codes",
];

/// Recent actions of staff.
#[derive(Serialize, JsonSchema)]
pub struct Actions {
    /// A day ago.
    pub since: Time,
    /// The latest 100 actions since then.
    pub actions: Vec<Action>,
}

/// Something that a person did.
#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
pub struct Action {
    /// What was done.
    #[schemars(extend("x-extensible-enum" = ACTIONS))]
    pub action: String,
    /// Who did it.
    #[serde(flatten)]
    pub signature: Signature,
    /// The campaign, event, topic, API key, picture or name of a saga.
    pub subject: Option<String>,
    /// Number of changed things.
    pub count: Option<u64>,
}

const ACTIONS: &[&str] = &[
    "create",
    "restock",
    "pause",
    "resume",
    "close",
    "codes",
    "remove_codes",
    "set_aside",
    "recover",
    "settle",
    "stop_redemptions",
    "resume_redemptions",
    "recall",
    "pause_part",
    "resume_part",
    "close_part",
    "reduce",
    "change",
    "draw",
    "retry_events",
    "skip_event",
    "replay_letters",
    "drop_letters",
    "retry_saga",
    "skip_saga",
    "done_saga",
    "compensate_saga",
    "rehearse",
    "page",
    "unredeem",
    "cancel",
    "picture",
    "create_key",
    "revoke_key",
    "ask_erasure",
    "erase",
    "pause_topic",
    "resume_topic",
    "advance_clock",
    "finish_recovery",
    "acknowledge_loss",
    "grant",
    "delete_draft",
    "download_winners",
    "download_codes",
];
