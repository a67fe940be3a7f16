//! The store of a coupon. docs/api.md describes the rule.

use dibs_api::coupons::AtStore;
use dibs_console::{Language, Offer};
use dibs_model::{Allotment, CampaignId, Keys, Rank, limits::REDEEMER_BYTES};

use super::text::check_text;
use crate::{
    Office,
    wire::problem::{Problem, ProblemType},
};

/// Names of a choice of stores. Without them, a store that takes no part in a campaign would accept all its coupons.
const STORE_CHOICES: [&str; 6] = ["store", "shop", "branch", "매장", "지점", "점포"];

/// Refuses a coupon that is for another store. A coupon that no store can redeem passes, so that the caller gets that reason.
pub(super) fn check(app: &Office, id: &CampaignId, rank: Rank, at: AtStore) -> Result<(), Problem> {
    let Some(here) = at.redeeming_store else { return Ok(()) };
    let here = check_text("redeeming_store", here, REDEEMER_BYTES)?;
    let usable = {
        let state = app.flow.partition(id.as_str()).state();
        let now = dibs_flow::now().max(state.now());
        let campaign = state.campaign(id.as_str()).filter(|campaign| campaign.can_redeem(rank, now));
        campaign.and_then(|campaign| {
            Some((campaign.terms(&campaign.win_by_rank(rank)?)?.choice, campaign.spec().allotment.clone()))
        })
    };
    let Some((choice, allotment)) = usable else { return Ok(()) };
    let page = app.offer(id.as_str());
    let Some(store) = other_store(&here, &choice, &allotment, &page) else { return Ok(()) };
    Err(Problem::new(ProblemType::WrongStore)
        .detail(format!("the coupon is for the store {store}, and not for {here}"))
        .with(|members| members.store = Some(store.into())))
}

/// The store that the customer chose, unless it is `here`.
fn other_store<'c>(here: &str, choice: &'c Keys, allotment: &Allotment, page: &Offer) -> Option<&'c str> {
    let spellings =
        |key: &str| [key, page.name_of(key, Language::Ko), page.name_of(key, Language::En)].map(plain);
    let here = plain(here);
    let is_here = |value: &str| spellings(value).contains(&here);
    let is_of_stores = |name: &str| {
        let mut values = allotment.choices().filter(|axis| axis.name() == name).flat_map(|axis| axis.parts());
        spellings(name).iter().any(|text| STORE_CHOICES.contains(&text.as_str()))
            || values.any(|(value, _)| is_here(value))
    };
    let chosen = Vec::from_iter(choice.iter().filter(|(name, _)| is_of_stores(name)).map(|(_, value)| value));
    if chosen.iter().any(|value| is_here(value)) { None } else { chosen.first().copied() }
}

/// A name without case and spaces.
fn plain(text: &str) -> String {
    text.to_lowercase().split_whitespace().collect()
}
