//! The encoding of claims and their responses.

use std::borrow::Cow;
use std::fmt::{self, Write as _};

use dibs_model::CampaignId;
use dibs_outbound::encode_segment;
use serde::Deserialize;

use crate::outcome::Outcome;
use crate::reply::Reply;
use crate::selections::Selection;
use crate::target::{JSON, Target};
use crate::terms::Keys;

/// Creates the claim requests of one connection. Everything but the user number is prepared in advance.
pub(crate) struct ClaimRequests {
    /// The latest request. Its first `common` bytes are the same for all.
    request: String,
    common: usize,
    /// Start of the body, up to the user number: `{"user":"rush-`.
    body_start: String,
    key_count: u16,
    /// Start of each idempotency key.
    key_prefix: String,
}

impl ClaimRequests {
    /// Prepares the requests. `key_count` is the number of idempotency keys, or 0 for none.
    pub(crate) fn new(target: &Target, campaign: &CampaignId, prefix: &str, key_count: u16) -> ClaimRequests {
        // serde_json escapes the prefix and adds a closing quote. The quote belongs after the number.
        let mut body_start = format!("{{\"user\":{}", serde_json::Value::from(prefix));
        body_start.pop();
        let path = format!("/v1/campaigns/{}/claims", encode_segment(campaign.as_str()));
        let request = target.head("POST", &path) + JSON;
        ClaimRequests {
            common: request.len(),
            request,
            body_start,
            key_count,
            key_prefix: "press-".to_owned(),
        }
    }

    /// Adds header lines to all requests.
    pub(crate) fn add_headers(&mut self, lines: &str) {
        self.request.insert_str(self.common, lines);
        self.common += lines.len();
    }

    /// Makes the keys depend on the seed, as the selections do. The server rejects a known key with another
    /// selection.
    pub(crate) fn seed_keys(&mut self, seed: u64) {
        self.key_prefix = format!("press-{seed}-");
    }

    /// Creates the request for an attempt. `nth` is the number of the attempt among those of the user.
    /// `identity` is a header line, or empty. `fields` follow the user in the body.
    pub(crate) fn build(&mut self, user: u32, nth: u16, identity: &str, fields: &str) -> &[u8] {
        let ClaimRequests { request, common, body_start, key_count, key_prefix } = self;
        request.truncate(*common);
        request.push_str(identity);
        if nth < *key_count {
            let _ = write!(request, "idempotency-key: {key_prefix}{nth}\r\n");
        }
        let digits = user.max(1).ilog10() as usize + 1;
        let length = body_start.len() + digits + fields.len() + "\"}".len();
        let _ = write!(request, "content-length: {length}\r\n\r\n{body_start}{user}\"{fields}}}");
        request.as_bytes()
    }
}

/// A win in the responses to claims, claim lookups and coupon lookups.
#[derive(Debug, Deserialize)]
pub(crate) struct WinJson<'a> {
    #[serde(borrow)]
    pub(crate) user: Cow<'a, str>,
    pub(crate) rank: u32,
    #[serde(borrow, default)]
    pub(crate) state: Cow<'a, str>,
    #[serde(borrow, default)]
    pub(crate) code: Option<Cow<'a, str>>,
    pub(crate) claim: LogPositionJson,
}

/// The round, choice and facts of a win in a campaign that has them.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(crate) struct Share {
    pub(crate) round: Option<u32>,
    pub(crate) round_rank: Option<u32>,
    #[serde(flatten)]
    pub(crate) selection: Selection,
    /// Only facts with listed values.
    #[serde(default)]
    pub(crate) facts: Keys,
}

impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.round.iter().try_for_each(|round| write!(f, "round {round}, "))?;
        write!(f, "{}", self.selection)?;
        self.facts.iter().try_for_each(|(name, value)| write!(f, ", {name} {value}"))
    }
}

/// Position of the winning claim in the log.
#[derive(Debug, Deserialize)]
pub(crate) struct LogPositionJson {
    pub(crate) offset: u64,
}

/// The verdict, which every response to a claim contains.
#[derive(Debug, Deserialize)]
pub(crate) struct VerdictJson<'a> {
    #[serde(borrow, default)]
    pub(crate) verdict: Option<Cow<'a, str>>,
}

/// Returns the outcome of a claim request. The response is unexpected if status and verdict do not match.
pub(crate) fn outcome_of(reply: &Reply) -> Outcome {
    let (expected, outcome) = match reply.status {
        201 => ("won", Outcome::Won),
        200 => ("already_won", Outcome::AlreadyWon),
        202 => ("waitlisted", Outcome::Waitlisted),
        409 => ("sold_out", Outcome::SoldOut),
        425 => ("not_open", Outcome::NotOpen),
        423 => ("paused", Outcome::Paused),
        410 => ("closed", Outcome::Closed),
        404 => ("unknown_campaign", Outcome::UnknownCampaign),
        403 if is_not_eligible(&reply.body) => return Outcome::NotEligible,
        429 => return Outcome::Throttled,
        500..=599 => return Outcome::Unavailable,
        _ => return Outcome::Unexpected,
    };

    match serde_json::from_slice::<VerdictJson<'_>>(&reply.body) {
        Ok(json) if json.verdict.as_deref() == Some(expected) => outcome,
        Ok(json) if reply.status == 409 => match json.verdict.as_deref() {
            Some("limit_reached") => Outcome::LimitReached,
            // The round opens when the draw of the previous one is done.
            Some("draw_pending") => Outcome::NotOpen,
            _ => Outcome::Unexpected,
        },
        _ => Outcome::Unexpected,
    }
}

/// Why the server rejects the user ID of a claim, if it does.
pub(crate) fn rejection_of_user(body: &[u8]) -> Option<String> {
    let problem: serde_json::Value = serde_json::from_slice(body).ok()?;
    let is_about_user = problem["type"] == "urn:dibs:problem:invalid_request" && problem["field"] == "user";
    is_about_user.then(|| problem["detail"].as_str().unwrap_or_default().to_owned())
}

fn is_not_eligible(body: &[u8]) -> bool {
    serde_json::from_slice(body)
        .is_ok_and(|json: serde_json::Value| json["type"] == "urn:dibs:problem:not_eligible")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reply(status: u16, body: &'static str) -> Reply {
        Reply { status, body: body.into(), ..Reply::default() }
    }

    #[test]
    fn outcome_requires_matching_status_and_verdict() {
        assert_eq!(outcome_of(&reply(409, r#"{"verdict":"sold_out"}"#)), Outcome::SoldOut);
        assert_eq!(outcome_of(&reply(409, r#"{"verdict":"won"}"#)), Outcome::Unexpected);
        assert_eq!(outcome_of(&reply(201, "nonsense")), Outcome::Unexpected);
        assert_eq!(outcome_of(&reply(503, "")), Outcome::Unavailable);
        assert_eq!(outcome_of(&reply(302, "")), Outcome::Unexpected);
    }

    #[test]
    fn claim_bodies_are_valid_json_for_any_user_prefix() {
        let target = Target::parse("http://h:1/base/", None).unwrap();
        let mut requests = ClaimRequests::new(&target, &CampaignId::new("c").unwrap(), "김\"\\", 2);
        for user in [0, u32::MAX] {
            let request = std::str::from_utf8(requests.build(user, 1, "", "")).unwrap();
            let (head, body) = request.split_once("\r\n\r\n").unwrap();
            assert!(head.starts_with("POST /base/v1/campaigns/c/claims HTTP/1.1\r\n"), "{head}");
            assert!(head.ends_with(&format!("idempotency-key: press-1\r\ncontent-length: {}", body.len())));
            let json: serde_json::Value = serde_json::from_str(body).unwrap();
            assert_eq!(json["user"], format!("김\"\\{user}"));
        }
    }

    #[test]
    fn encode_segment_keeps_only_unreserved_characters() {
        assert_eq!(encode_segment("a/b c%김"), "a%2Fb%20c%25%EA%B9%80");
        assert_eq!(encode_segment("SUMMER-28T5_x.~"), "SUMMER-28T5_x.~");
    }
}
