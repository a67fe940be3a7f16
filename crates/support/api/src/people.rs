//! What support can find out about a customer.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::{Time, campaigns::Campaign, claims::WinDetails, sagas::Saga, schema::user_id};

/// Searches a customer.
#[derive(Deserialize, JsonSchema)]
pub struct PersonSearch {
    /// User id, coupon code or order number.
    pub find: String,
    /// Show the claims in this campaign.
    pub campaign: Option<String>,
}

names! {
    /// The kind of value that the search has matched.
    FoundBy { User = "user", Code = "code", Order = "order" }
}

/// A customer, and what happened to their claims in one campaign.
#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
pub struct Person {
    /// What the searched text is.
    pub found_by: FoundBy,
    /// Another customer, who has an order with the searched text as its number.
    pub user_of_order: Option<String>,
    /// The user id. For the role `till`, only its beginning.
    pub user: String,
    /// At most 20 campaigns: first those in which the user has a place, then those with a personal link, then
    /// those that opened last.
    pub campaigns: Vec<CampaignOfPerson>,
    /// Whether the attempts of all campaigns were searched. If not, the user may have claimed in a campaign
    /// that is not listed.
    pub presses_searched: Option<bool>,
    /// True if a campaign takes claims from a Kafka topic, whose unread records are not searched. Otherwise
    /// absent.
    pub has_intake: Option<bool>,
    /// Absent if there is no campaign.
    #[serde(flatten)]
    pub in_campaign: Option<PersonInCampaign>,
    /// The sagas that these coupons have started, with their histories.
    pub orders: Vec<Saga>,
    /// If the user has no win: winners whose ids differ by one character.
    pub similar: Option<Vec<String>>,
}

/// A campaign in which a customer may have claimed.
#[derive(Serialize, JsonSchema)]
pub struct CampaignOfPerson {
    /// Its ID.
    pub id: String,
    /// Its title.
    pub title: String,
    /// Its first opening. A copy can have the same title.
    pub opens_at: Time,
    /// Whether the user has a win or a place on the waitlist.
    pub has_place: bool,
    /// Whether an attempt of the user is recorded.
    pub has_pressed: bool,
    /// Whether a personal link was made for the user.
    pub has_link: bool,
}

/// A campaign, and the claims of a customer in it.
#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
pub struct PersonInCampaign {
    /// As everybody sees it.
    pub campaign: Campaign,
    /// When the first claim could win.
    pub started_at: Option<Time>,
    /// When the latest winner claimed.
    pub last_win_at: Option<Time>,
    /// When the campaign first sold out. It stays when units come back or are added.
    pub first_sold_out_at: Option<Time>,
    /// The place on the waitlist.
    pub waitlist_position: Option<u64>,
    /// The entry of the user in the current draw, before and after it.
    pub draw_entry: Option<String>,
    /// The user's personal link. Absent if the campaign has no personal links.
    pub link: Option<PersonLink>,
    /// The user's latest 20 wins in this campaign, newest first.
    pub claims: Vec<PersonClaim>,
}

/// The state of a customer's personal link. The link itself is a credential, so only `POST …/links` returns
/// it.
#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
pub struct PersonLink {
    /// Whether a link was made for this customer.
    pub exists: bool,
    /// Time of the latest withdrawal. Links that were made before it are rejected.
    pub withdrawn_at: Option<Time>,
}

/// A win as support sees it.
#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
pub struct PersonClaim {
    /// The win.
    #[serde(flatten)]
    pub details: WinDetails,
    /// Signed proof of the win. The role `till` does not get it, because it names the user.
    pub receipt: Option<String>,
    /// When the coupon was issued, if that was later than the claim.
    pub decided_at: Option<Time>,
}

/// Selects a user.
#[derive(Deserialize, JsonSchema)]
pub struct OfUser {
    /// ID of the user.
    #[schemars(transform = user_id)]
    pub user: String,
}

/// A page of a user's attempts in a campaign.
#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
pub struct PressesOfUser {
    /// In the order of their arrival.
    pub presses: Vec<PressOfUser>,
    /// Since when all attempts are recorded, up to the end of the campaign. Before this time, some may be
    /// missing. `null` if none are recorded, or if the campaign has an intake topic, whose records are not
    /// listed.
    #[serialize_always]
    pub complete_since: Option<Time>,
    /// Use as `after` for the next page. Absent on the last page.
    pub next: Option<u32>,
}

/// Attempts in a row that got the same response.
#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
pub struct PressOfUser {
    /// When the first of them arrived.
    pub at: Time,
    /// When the last of them arrived.
    pub last_at: Time,
    /// Position in the order of arrival. Absent if the attempt did not compete for a coupon, for example
    /// before the opening.
    pub number: Option<u64>,
    /// Their response. `token_expired`, `link_ended` and `link_withdrawn` are refusals of the customer's
    /// token, also before an attempt.
    pub verdict: String,
    /// With `limit_reached`: the facts, such as a card, with which somebody else had won or entered the draw.
    pub used_by_other: Option<Vec<String>>,
    /// With `not_eligible`: the name of the fact that was missing or not allowed.
    pub fact: Option<String>,
    /// What the first of them chose.
    pub choice: Option<std::collections::BTreeMap<String, String>>,
    /// With `sold_out`, for the first 20 entries of a page: when the last unit for this attempt went.
    pub sold_out_at: Option<Time>,
    /// Number of attempts.
    pub count: u64,
}
