//! Requests other than claims: to create, observe and check the campaign.

use std::time::{Duration, Instant, SystemTime};

use dibs_model::CampaignId;
use dibs_outbound::encode_segment;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::json;

use crate::client::{HttpClient, WireError};
use crate::config::RushConfig;
use crate::reply::Reply;
use crate::target::Target;
use crate::terms::TermsJson;
use crate::wire::{Share, WinJson};

/// Delay before the first retry.
const MIN_RETRY_DELAY: Duration = Duration::from_millis(10);
/// Longest delay before a retry. Also limits `Retry-After`.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(5);
/// Maximum number of changes that the server shows for a campaign.
const SHOWN_CHANGES: usize = 100;

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum ApiError {
    /// No response after all retries.
    #[error("{what}: {why}")]
    Unreachable {
        /// What the request does.
        what: String,
        /// Last error.
        why: String,
    },
    /// The server rejects the request.
    #[error("{what}: the server responded with {status} {body}")]
    Refused {
        /// What the request does.
        what: String,
        /// HTTP status.
        status: u16,
        /// The problem, or the start of the response body.
        body: String,
    },
    /// The response does not match `docs/api.md`.
    #[error("{what}: the response cannot be read ({why}): {body}")]
    Unreadable {
        /// What the request does.
        what: String,
        /// Parser error.
        why: String,
        /// Start of the response body.
        body: String,
    },
}

/// A campaign as the server shows it. Contains only the fields that this crate needs.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct CampaignJson {
    pub(crate) stock: u64,
    pub(crate) won: u64,
    #[serde(default)]
    pub(crate) held: u64,
    pub(crate) remaining: u64,
    pub(crate) issued: u64,
    pub(crate) opens_at: String,
    /// 0 if there is none.
    #[serde(default)]
    pub(crate) per_user_limit: u32,
    #[serde(default)]
    pub(crate) hold_seconds: u32,
    #[serde(default)]
    pub(crate) waitlist: u64,
    #[serde(default)]
    pub(crate) waitlisted: u64,
    #[serde(default)]
    pub(crate) hold_for_round: bool,
    #[serde(default)]
    pub(crate) valid_for_round: bool,
    pub(crate) pace_per_minute: Option<u64>,
    /// Only with a pace.
    pub(crate) admitted: Option<u64>,
    #[serde(default)]
    pub(crate) queued: u64,
    pub(crate) draw: Option<DrawJson>,
    /// The open or the next round.
    pub(crate) round: Option<RoundJson>,
    #[serde(flatten)]
    pub(crate) terms: TermsJson,
}

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct RoundJson {
    pub(crate) number: u32,
    opens_at: String,
}

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct DrawJson {
    pub(crate) seed_at: String,
}

/// An entry in the list of all coupons. The list lacks wins that were never confirmed.
#[derive(Debug, Deserialize)]
pub(crate) struct ListedCoupon {
    pub(crate) rank: u32,
    pub(crate) user: String,
    state: String,
    pub(crate) claimed_at: String,
    #[serde(flatten)]
    pub(crate) share: Share,
}

impl ListedCoupon {
    pub(crate) fn is_void(&self) -> bool {
        is_void(&self.state)
    }
}

fn is_void(state: &str) -> bool {
    matches!(state, "cancelled" | "expired")
}

#[derive(Deserialize)]
struct CouponPage {
    coupons: Vec<ListedCoupon>,
    next: Option<u32>,
}

impl CampaignJson {
    /// Number of coupons that the ledger will contain at the end. Unconfirmed wins have no coupon yet.
    /// With quantities, it is only a lower bound, because `won` counts units. With a pace, only the list of
    /// coupons tells it.
    pub(crate) fn issuable(&self) -> u64 {
        if self.admitted.is_some() {
            return 0;
        }
        self.won.saturating_sub(self.held).div_ceil(self.terms.max_quantity.max(1).into())
    }

    /// Time until the campaign or its next round opens. Zero if it is already open.
    pub(crate) fn opens_in(&self) -> Result<Duration, String> {
        let opens_at = self.round.as_ref().map_or(&self.opens_at, |round| &round.opens_at);
        let opens = humantime::parse_rfc3339(opens_at).map_err(|e| format!("opens_at: {e}"))?;
        Ok(opens.duration_since(SystemTime::now()).unwrap_or_default())
    }
}

/// A win as the server shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ShownWin {
    pub(crate) user: String,
    pub(crate) rank: u32,
    pub(crate) code: Option<Box<str>>,
    pub(crate) offset: u64,
    /// Whether the win is cancelled or expired.
    pub(crate) is_void: bool,
}

/// State of a user's claim.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ShownClaim {
    Win(ShownWin),
    Waitlisted,
    /// The server has no claim of this user.
    Missing,
}

/// Sends requests to the server. Retries each one for at most `patience`.
pub(crate) struct Api {
    client: HttpClient,
    patience: Duration,
}

impl Api {
    pub(crate) fn new(target: &Target, patience: Duration) -> Api {
        Api { client: HttpClient::new(target), patience }
    }

    /// Connects without retries. A failure at the start means a wrong address, not a restart.
    pub(crate) async fn connect(&mut self) -> Result<(), WireError> {
        self.client.connect().await
    }

    pub(crate) async fn create(&mut self, id: &CampaignId, body: &str) -> Result<(), ApiError> {
        let reply = self.call("POST", "/v1/campaigns", Some(body)).await?;
        match reply.status {
            200 | 201 => Ok(()),
            _ => Err(refused(&format!("create the campaign {id}"), &reply)),
        }
    }

    /// Moves the test clock to this time.
    pub(crate) async fn advance_clock(&mut self, to: &str) -> Result<(), ApiError> {
        let reply = self.call("POST", "/v1/clock/advance", Some(&json!({"to": to}).to_string())).await?;
        if reply.status == 200 { Ok(()) } else { Err(refused("advance the test clock", &reply)) }
    }

    pub(crate) async fn remove_pace(&mut self, id: &CampaignId) -> Result<(), ApiError> {
        let path = format!("/v1/campaigns/{}/change", encode_segment(id.as_str()));
        let reply = self.call("POST", &path, Some(r#"{"pace_per_minute":null}"#)).await?;
        if reply.status == 200 { Ok(()) } else { Err(refused(&format!("remove the pace of {id}"), &reply)) }
    }

    /// Draws with this seed, unless the server has drawn with that of its beacon.
    pub(crate) async fn draw(&mut self, id: &CampaignId, seed: &str) -> Result<(), ApiError> {
        let path = format!("/v1/campaigns/{}/draw", encode_segment(id.as_str()));
        let reply = self.call("POST", &path, Some(&json!({"seed": seed}).to_string())).await?;
        let is_drawn = reply.status == 200 || excerpt(&reply.body).contains("urn:dibs:problem:no_draw");
        if is_drawn { Ok(()) } else { Err(refused(&format!("draw the campaign {id}"), &reply)) }
    }

    pub(crate) async fn campaign(&mut self, id: &CampaignId) -> Result<CampaignJson, ApiError> {
        self.read(id, "", "the campaign").await
    }

    /// Returns all coupons, by rank.
    pub(crate) async fn coupons(&mut self, id: &CampaignId) -> Result<Vec<ListedCoupon>, ApiError> {
        let mut coupons = Vec::new();
        let mut after = Some(0);
        while let Some(rank) = after {
            let page: CouponPage =
                self.read(id, &format!("/coupons?limit=1000&after={rank}"), "the coupons of").await?;
            coupons.extend(page.coupons);
            after = page.next.filter(|next| *next > rank);
        }
        Ok(coupons)
    }

    /// Returns whether the campaign may have had a restock. The server shows only the latest changes.
    pub(crate) async fn is_restocked(&mut self, id: &CampaignId) -> Result<bool, ApiError> {
        let shown: serde_json::Value = self.read(id, "/changes", "the changes of").await?;
        let changes = shown["changes"].as_array().map_or(&[][..], Vec::as_slice);
        Ok(changes.len() >= SHOWN_CHANGES || changes.iter().any(|change| change["change"] == "restock"))
    }

    /// Reads a path below the campaign. `what` stands before the id in an error.
    async fn read<T: DeserializeOwned>(
        &mut self,
        id: &CampaignId,
        rest: &str,
        what: &str,
    ) -> Result<T, ApiError> {
        let path = format!("/v1/campaigns/{}{rest}", encode_segment(id.as_str()));
        let reply = self.call("GET", &path, None).await?;
        let what = format!("read {what} {id}");
        if reply.status == 200 { parse(&what, &reply) } else { Err(refused(&what, &reply)) }
    }

    /// Returns the claim of the user with this number.
    pub(crate) async fn claim_of(
        &mut self,
        config: &RushConfig,
        number: u32,
    ) -> Result<ShownClaim, ApiError> {
        let user = config.user(number);
        let campaign = encode_segment(config.campaign.as_str());
        let segment = encode_segment(&user);
        let path = format!("/v1/campaigns/{campaign}/claims/{segment}");
        let reply = self.call_with(&config.identify(number), "GET", &path, None).await?;
        let what = format!("read the claim of {user}");
        match reply.status {
            404 => Ok(ShownClaim::Missing),
            200 => match parse::<VerdictOnly>(&what, &reply)?.verdict.as_deref() {
                Some("waitlisted") => Ok(ShownClaim::Waitlisted),
                _ => Ok(ShownClaim::Win(parse_win(&what, &reply)?)),
            },
            _ => Err(refused(&what, &reply)),
        }
    }

    /// Returns the win with this coupon code. `None` if the server does not know the code.
    pub(crate) async fn coupon(&mut self, id: &CampaignId, code: &str) -> Result<Option<ShownWin>, ApiError> {
        let path = format!("/v1/coupons/{}?campaign={}", encode_segment(code), encode_segment(id.as_str()));
        let reply = self.call("GET", &path, None).await?;
        let what = format!("read the coupon {code}");
        match reply.status {
            404 => Ok(None),
            200 => Ok(Some(parse_win(&what, &reply)?)),
            _ => Err(refused(&what, &reply)),
        }
    }

    async fn call(&mut self, method: &str, path: &str, body: Option<&str>) -> Result<Reply, ApiError> {
        self.call_with("", method, path, body).await
    }

    /// `identity` names a user. An admin key takes its place.
    async fn call_with(
        &mut self,
        identity: &str,
        method: &str,
        path: &str,
        body: Option<&str>,
    ) -> Result<Reply, ApiError> {
        let start = Instant::now();
        let request = self.client.target().request(method, path, identity, body);
        for attempt in 0.. {
            let (why, retry_after) = match self.client.send(request.as_bytes()).await {
                Ok(reply) if reply.status != 429 && reply.status < 500 => return Ok(reply),
                Ok(reply) => (format!("the server responded with {}", reply.status), reply.retry_after),
                Err(error) => (error.to_string(), None),
            };
            let delay = retry_delay(attempt, retry_after, fastrand::f64());
            if start.elapsed() + delay > self.patience {
                return Err(ApiError::Unreachable { what: format!("{method} {path}"), why });
            }
            tokio::time::sleep(delay).await;
        }
        unreachable!("the loop ends when patience is over")
    }
}

/// Returns the delay before the next attempt: `Retry-After`, or twice as long after each attempt. `jitter` (0
/// to 1) spreads the retries of clients that were refused at the same time.
pub(crate) fn retry_delay(attempt: u32, retry_after: Option<Duration>, jitter: f64) -> Duration {
    let base = match retry_after {
        Some(requested) => requested,
        None => MIN_RETRY_DELAY * 2u32.pow(attempt.min(7)),
    };
    (base.mul_f64(1.0 + jitter / 2.0)).min(MAX_RETRY_DELAY).max(MIN_RETRY_DELAY)
}

/// Only the verdict, as an owned string.
#[derive(Deserialize)]
struct VerdictOnly {
    #[serde(default)]
    verdict: Option<String>,
}

fn parse_win(what: &str, reply: &Reply) -> Result<ShownWin, ApiError> {
    let win: WinJson<'_> = serde_json::from_slice(&reply.body).map_err(|e| unreadable(what, &e, reply))?;
    Ok(ShownWin {
        user: win.user.into_owned(),
        rank: win.rank,
        code: win.code.map(|code| code.into()),
        offset: win.claim.offset,
        is_void: is_void(&win.state),
    })
}

fn parse<T: DeserializeOwned>(what: &str, reply: &Reply) -> Result<T, ApiError> {
    serde_json::from_slice(&reply.body).map_err(|e| unreadable(what, &e, reply))
}

fn refused(what: &str, reply: &Reply) -> ApiError {
    ApiError::Refused { what: what.to_owned(), status: reply.status, body: describe_problem(&reply.body) }
}

/// The whole message of a problem, or the start of another body.
fn describe_problem(body: &[u8]) -> String {
    let problem: serde_json::Value = serde_json::from_slice(body).unwrap_or_default();
    let (Some(kind), Some(detail)) = (problem["type"].as_str(), problem["detail"].as_str()) else {
        return excerpt(body);
    };
    let name = kind.trim_start_matches("urn:dibs:problem:");
    let lacks_data =
        problem["findings"].as_array().into_iter().flatten().any(|found| found["kind"] == "data_missing");
    let advice = if lacks_data { "\nFor `dibs rush`, that flag is --create-data" } else { "" };
    format!("{name}: {detail}{advice}")
}

fn unreadable(what: &str, why: &serde_json::Error, reply: &Reply) -> ApiError {
    ApiError::Unreadable { what: what.to_owned(), why: why.to_string(), body: excerpt(&reply.body) }
}

/// Returns the first 200 bytes of a body as text.
pub(crate) fn excerpt(body: &[u8]) -> String {
    String::from_utf8_lossy(&body[..body.len().min(200)]).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_delay_grows_up_to_a_maximum() {
        assert_eq!(retry_delay(0, None, 0.0), Duration::from_millis(10));
        assert_eq!(retry_delay(3, None, 0.0), Duration::from_millis(80));
        assert_eq!(retry_delay(99, None, 0.0), Duration::from_millis(1_280));
        assert_eq!(retry_delay(0, Some(Duration::from_secs(1)), 1.0), Duration::from_millis(1_500));
        assert_eq!(retry_delay(0, Some(Duration::from_secs(999)), 0.0), MAX_RETRY_DELAY);
        assert_eq!(retry_delay(0, Some(Duration::ZERO), 0.0), MIN_RETRY_DELAY);
    }
}
