//! A definition in plain terms.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

pub use crate::statement_value::StatementValue;
use crate::{Time, findings::Finding, journal::Difference};

/// What Dibs has understood of a definition.
#[skip_serializing_none]
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct CampaignPlan {
    /// When it opens, how many coupons there are for whom, how often one person can win, and when coupons
    /// expire.
    pub terms: Vec<PlanStatement>,
    /// The findings about the definition.
    pub mistakes: Vec<Finding>,
    /// What the next winner would get. Absent if nobody can win any more.
    pub next_win: Option<PlannedWin>,
    /// Its days.
    pub calendar: Option<CampaignCalendar>,
    /// For a `change`: the single values that it alters in the written `rounds` and `limits`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub edits: Vec<Difference>,
}

/// When a campaign opens and ends, and on which days.
#[skip_serializing_none]
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct CampaignCalendar {
    /// The first time at which a claim can win. Absent if it opens at once.
    pub opens_at: Option<Time>,
    /// The end of the claims, by `closes_at`, the last round and `choice_times`. Absent if there is none.
    pub closes_at: Option<Time>,
    /// Number of rounds that begin before `closes_at` and `valid_until`. Absent without rounds, or if they
    /// have no end.
    pub round_count: Option<u32>,
    /// Only if the rounds repeat on several days. The fields below are absent without it.
    pub rounds_per_day: Option<u32>,
    /// The openings of the first day, if a day has at most four. After a change, they have the new hours.
    pub daily: Option<Vec<Time>>,
    /// When the last round begins.
    pub last_opening: Option<Time>,
    /// True if the last round is still open when another day would have begun. Otherwise absent.
    pub outlasts_last_day: Option<bool>,
    /// The time zone of a daily schedule.
    pub zone: Option<String>,
    /// The weekdays that have rounds. Absent means all.
    pub weekdays: Option<Vec<String>>,
    /// The dates of `except` between the first and the last day.
    pub holidays: Option<Vec<String>>,
}

/// The times of a win at the next opening, or now if the campaign is open.
#[skip_serializing_none]
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct PlannedWin {
    /// The values that it has chosen: of each choice, the first that can still be won.
    pub choice: BTreeMap<String, String>,
    /// When the claim is made.
    pub claimed_at: Time,
    /// When it wins. With a draw, that is the time of the seed.
    pub won_at: Time,
    /// End of the entries of its draw.
    pub draw_until: Option<Time>,
    /// Last time at which its reservation can be confirmed.
    pub confirm_by: Option<Time>,
    /// Time from which its coupon can be redeemed.
    pub valid_from: Option<Time>,
    /// Expiry of its coupon.
    pub valid_until: Option<Time>,
    /// When the round after its own begins.
    pub next_round_at: Option<Time>,
}

/// One sentence of a plan.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct PlanStatement {
    /// What it is about. Later versions can add kinds.
    pub kind: StatementKind,
    /// The sentence in English, with times in UTC. Its wording can change.
    pub text: String,
    /// The values in the sentence.
    pub value: StatementValue,
}

names! {
    /// What a sentence is about.
    StatementKind {
        Opens = "opens", Rounds = "rounds", Closes = "closes", Draw = "draw", Units = "units", Restocked = "restocked",
        Limit = "limit", Adjusted = "adjusted", Audience = "audience", PerPerson = "per_person", Hold = "hold", AfterCancel = "after_cancel",
        CouponEnd = "coupon_end", Redemptions = "redemptions", Extension = "extension",
    }
}
