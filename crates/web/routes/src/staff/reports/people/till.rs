//! What a till sees of a customer. Every field is named here, so a new one does not compile before somebody
//! has decided about it.

use dibs_api::{
    claims::{Terms, WinDetails},
    people::{FoundBy, Person, PersonClaim, PersonInCampaign},
};

/// Returns what a point of sale (till) may see of a coupon's owner. The user id is masked, and all that would
/// reveal it is left out.
pub(super) fn person(user: &str, found: PersonInCampaign) -> Person {
    // Enough to compare it with the id that the customer shows.
    let user: String = user.chars().take(2).chain("•••".chars()).collect();
    let in_campaign = PersonInCampaign {
        campaign: found.campaign,
        started_at: found.started_at,
        last_win_at: found.last_win_at,
        first_sold_out_at: found.first_sold_out_at,
        waitlist_position: found.waitlist_position,
        draw_entry: None,
        link: None,
        claims: found.claims.into_iter().map(|found| claim(&user, found)).collect(),
    };
    Person {
        found_by: FoundBy::Code,
        user,
        // Other campaigns are not the business of a till.
        campaigns: Vec::new(),
        presses_searched: None,
        has_intake: None,
        in_campaign: Some(in_campaign),
        // The input of a saga names the user.
        orders: Vec::new(),
        similar: None,
        user_of_order: None,
    }
}

/// Returns what a point of sale may see of a win. `user` is the masked id.
fn claim(user: &str, PersonClaim { details: win, decided_at, .. }: PersonClaim) -> PersonClaim {
    let Terms { round, choice, quantity, .. } = win.terms;
    let details = WinDetails {
        verdict: win.verdict,
        replayed: None,
        campaign: win.campaign,
        user: user.into(),
        rank: win.rank,
        state: win.state,
        terms: Terms { round, round_rank: None, choice, quantity, facts: None },
        queue_number: win.queue_number,
        confirm_by: win.confirm_by,
        code: win.code,
        claim: win.claim,
        issuance: win.issuance,
        valid_until: win.valid_until,
        has_ended: win.has_ended,
        valid_from: win.valid_from,
        not_yet_valid: win.not_yet_valid,
        redemptions_stopped: win.redemptions_stopped,
        recall_reason: win.recall_reason,
        exceeds_redemptions: win.exceeds_redemptions,
        checkout_in_shop: win.checkout_in_shop,
        use_unknown: win.use_unknown,
        data: None,
        draw_entry: None,
        redeemed_by: win.redeemed_by,
        grant_reason: None,
        replaces_rank: None,
        replaced_by_rank: None,
        replaced_by_user: None,
        redeemed_at: win.redeemed_at,
        order: None,
        confirming_order: None,
        api_key: win.api_key,
        cancel_reason: None,
        cancelled_at: None,
        cancelled_by: None,
        can_cancel: win.can_cancel,
        can_replace: None,
        waitlist_position: None,
    };
    // The receipt names the user.
    PersonClaim { details, receipt: None, decided_at }
}
