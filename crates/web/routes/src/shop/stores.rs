//! The store of a coupon. docs/reference/http-details.md describes the rule.

use dibs_api::coupons::AtStore;
use dibs_console::{Language, Offer};
use dibs_keys::Role;
use dibs_model::{CampaignId, CampaignSpec, Keys, Rank, allotment::Axis, limits::REDEEMER_BYTES};

use crate::{
    RouteState,
    caller::access::Caller,
    wire::{
        problem::{Problem, ProblemType},
        text::check_text,
    },
};

/// The names of the choice of stores, in a campaign without `store_choice`.
const STORE_CHOICES: [&str; 6] = ["store", "shop", "branch", "매장", "지점", "점포"];

/// Rejects a POS that redeems without saying where it is, if the campaign's coupons belong to stores.
pub(super) fn check_is_named(
    app: &RouteState,
    caller: &Caller,
    id: &CampaignId,
    at: &AtStore,
) -> Result<(), Problem> {
    if at.redeeming_store.is_some() || caller.role() != Some(Role::Till) {
        return Ok(());
    }
    let spec = app.read_campaign(id.as_str(), |campaign, _| campaign.spec().clone())?;
    if store_choices(&spec, &app.offer(id.as_str())).is_empty() {
        return Ok(());
    }
    let detail =
        "each coupon of this campaign is for one store. Name yours in the query, as ?redeeming_store=NAME";
    Err(Problem::invalid(detail).field("redeeming_store"))
}

/// Rejects a coupon that is for another store. A coupon that no store can redeem passes, so that the caller
/// gets that reason.
pub(super) fn check(app: &RouteState, id: &CampaignId, rank: Rank, at: &AtStore) -> Result<(), Problem> {
    if let Some(here) = &at.redeeming_store {
        check_text("redeeming_store", here.clone(), REDEEMER_BYTES)?;
    }

    let is_usable = {
        let state = app.flow.partition(id.as_str()).state();
        state
            .campaign(id.as_str())
            .is_some_and(|campaign| campaign.can_redeem(rank, dibs_flow::now().max(state.now())))
    };
    if is_usable { check_any(app, id, rank, at) } else { Ok(()) }
}

/// Like [`check`], whatever the state of the coupon.
pub(super) fn check_any(app: &RouteState, id: &CampaignId, rank: Rank, at: &AtStore) -> Result<(), Problem> {
    let chosen = app.flow.partition(id.as_str()).state().campaign(id.as_str()).and_then(|campaign| {
        Some((campaign.terms(&campaign.win_by_rank(rank)?)?.choice, campaign.spec().clone()))
    });
    let (Some(here), Some((choice, spec))) = (&at.redeeming_store, chosen) else { return Ok(()) };

    let page = app.offer(id.as_str());
    let Some(store) = other_store(here, &choice, &spec, &page) else { return Ok(()) };
    Err(Problem::new(ProblemType::WrongStore)
        .detail(format!("the coupon is for the store {store}, and not for {here}"))
        .with(|members| members.store = Some(store.into())))
}

/// The choice that the campaign declares as its store, or else those that have such a name.
pub(crate) fn store_choices<'s>(spec: &'s CampaignSpec, page: &Offer) -> Vec<&'s str> {
    if !spec.store_choice.is_empty() {
        return vec![&spec.store_choice];
    }
    let is_named_so =
        |name: &&str| spellings(name, page).iter().any(|text| STORE_CHOICES.contains(&text.as_str()));
    spec.allotment.choices().map(Axis::name).filter(is_named_so).collect()
}

fn spellings(key: &str, page: &Offer) -> [String; 3] {
    [key, page.name_of(key, Language::Ko), page.name_of(key, Language::En)].map(plain)
}

/// The store that the customer chose, unless it is `here`.
fn other_store<'c>(here: &str, choice: &'c Keys, spec: &CampaignSpec, page: &Offer) -> Option<&'c str> {
    let here = plain(here);
    let is_here = |value: &str| spellings(value, page).contains(&here);

    let mut names = store_choices(spec, page);
    // Only then, because another choice, such as a region, can have a value with the name of a store.
    if names.is_empty() {
        let listing = spec.allotment.choices().filter(|axis| axis.parts().any(|(value, _)| is_here(value)));
        names.extend(listing.map(Axis::name));
    }

    let chosen =
        Vec::from_iter(choice.iter().filter(|(name, _)| names.contains(name)).map(|(_, value)| value));
    if chosen.iter().any(|value| is_here(value)) { None } else { chosen.first().copied() }
}

/// A name without case and spaces, with composed letters.
fn plain(text: &str) -> String {
    dibs_flow::Spelling::new(text).canonical().to_lowercase().split_whitespace().collect()
}
