//! A definition in plain terms.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::findings::Finding;
pub use crate::statement_value::StatementValue;

/// What Dibs has understood of a definition.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct CampaignPlan {
    /// When it opens, how many coupons there are for whom, how often one person can win, and when coupons
    /// expire.
    pub terms: Vec<PlanStatement>,
    /// The findings about the definition.
    pub mistakes: Vec<Finding>,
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
