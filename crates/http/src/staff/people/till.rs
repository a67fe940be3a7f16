//! What a till sees of a customer. It sees only the members that these types name, so a new member stays hidden from it.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::Claims;

/// The owner of a coupon, without what would name them.
#[derive(Serialize)]
pub(super) struct TillPerson {
    found_by: &'static str,
    /// Only the beginning of the id.
    user: String,
    /// Other campaigns are not the business of a till.
    campaigns: [(); 0],
    /// The input of a saga names the user.
    orders: [(); 0],
    /// The campaign as everybody sees it.
    campaign: Value,
    #[serde(skip_serializing_if = "Option::is_none")]
    started_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_win_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    waitlist_position: Option<u64>,
    claims: Vec<TillClaim>,
}

/// The members of a claim that a till sees. The receipt is none of them, because it names the user.
#[derive(Deserialize, Serialize)]
struct TillClaim {
    verdict: String,
    campaign: String,
    /// Only the beginning of the id.
    #[serde(skip_deserializing)]
    user: String,
    rank: u32,
    state: String,
    claim: LogPosition,
    #[serde(skip_serializing_if = "Option::is_none")]
    decided_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    confirm_by: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    code: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    issuance: Option<Issuance>,
    #[serde(skip_serializing_if = "Option::is_none")]
    valid_until: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    has_ended: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    round: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    choice: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    quantity: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    redeemed_by: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    redeemed_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    api_key: Option<String>,
}

#[derive(Deserialize, Serialize)]
struct LogPosition {
    partition: u32,
    offset: u64,
    timestamp: String,
}

#[derive(Deserialize, Serialize)]
struct Issuance {
    state: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    position: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    eta_ms: Option<u64>,
}

impl TillPerson {
    pub(super) fn new(user: &str, found: Claims) -> TillPerson {
        let user = mask(user);
        let select =
            |claim| TillClaim { user: user.clone(), ..serde_json::from_value(claim).expect("our own JSON") };
        TillPerson {
            found_by: "code",
            campaigns: [],
            orders: [],
            campaign: found.campaign,
            started_at: found.started_at,
            last_win_at: found.last_win_at,
            waitlist_position: found.waitlist_position,
            claims: found.claims.into_iter().map(select).collect(),
            user,
        }
    }
}

/// The beginning of a user id, enough to compare it with one that the customer shows.
fn mask(user: &str) -> String {
    user.chars().take(2).chain("•••".chars()).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_new_member_of_a_claim_is_hidden_from_a_till() {
        let known = json!({
            "verdict": "won", "campaign": "summer", "user": "ji•••", "rank": 1, "state": "won",
            "claim": {"partition": 0, "offset": 1, "timestamp": "2026-07-01T12:00:00.000Z"},
            "issuance": {"state": "pending", "position": 3, "eta_ms": 12},
        });
        let mut claim = known.clone();
        claim["user"] = "jiwoo88".into();
        claim["phone"] = "010-0000-0000".into();
        claim["claim"]["address"] = "192.0.2.1".into();
        let found = Claims {
            campaign: Value::Null,
            started_at: None,
            last_win_at: None,
            waitlist_position: None,
            draw_entry: None,
            claims: vec![claim],
            events: Vec::new(),
        };
        assert_eq!(json!(TillPerson::new("jiwoo88", found))["claims"], json!([known]));
    }
}
