//! `dibs audit --draw`: verifies the seed of a draw, and compares its order with the wins.

use anyhow::{Context, bail};
use dibs_api::{
    campaigns::{BeaconKind, Campaign, Draw, Verification},
    results::{WinnerPage, WinnerState},
};
use dibs_audit::draw::OrderCheck;
use dibs_beacon::verify_seed;
use dibs_model::{Beacon, Setting};

use crate::cli::{
    api_client::{ApiClient, encode_segment},
    outcome::Outcome,
};

pub(super) const TOO_LATE: &str =
    "the draw came after the end of its coupons or reservations, so nobody has won with it";

/// Audits the draw of a campaign, and prints the result. It fails for a wrong or missing signature of the
/// seed, a wrong order of the wins, or a draw that was too late.
pub(crate) fn run(api: &ApiClient, id: &str, round: Option<u32>) -> anyhow::Result<Outcome> {
    let path = format!("/v1/campaigns/{}", encode_segment(id));
    let campaign = api.get(&format!("{path}{}", round_query(round)))?.read::<Campaign>()?;
    let Some(draw @ Draw { seed: Some(seed), .. }) = &campaign.draw else {
        bail!("{id} was not drawn yet. `dibs campaign draw {id}` tells when it can be")
    };
    let winners = draw.winners.context("the server is older than this program")?;

    let verification = verify(&campaign, draw, seed).context("the server has sent no valid draw")?;
    let is_forged = verification == Verification::NotVerified && draw.signature.is_some();
    let mut differences = u64::from(is_forged);

    // The seed and the public list of entries give the order that the wins must have.
    let list = api.get(&format!("{path}/draw/entries{}", round_query(draw.campaign_round)))?.into_body()?;
    let list = list.as_str().context("the server has sent no list")?;
    let mut order = OrderCheck::new(seed, list.lines(), winners);
    if draw.too_late.is_some() {
        differences += 1;
        println!("{TOO_LATE}");
    }
    if order.winners() != winners {
        differences += 1;
        println!("the list has {} winners, and the server names {winners}", order.winners());
    }

    let WinCounts { coupons, reservations, out_of_order } =
        compare_wins(api, &path, draw, |place, entry| order.accept(place, entry))?;
    differences += out_of_order;
    if coupons + reservations < winners {
        differences += 1;
        println!("the draw has {winners} winners, and only {} have a win", coupons + reservations);
    }

    println!("seed             {seed}");
    println!("public value     {}", draw.seed_url);
    println!("signature        {}", describe_origin(verification, is_forged));
    println!("entries          {}", order.entries());
    println!("coupons          {coupons}");
    println!("reservations     {reservations}");
    println!("differences      {differences}");
    let is_signed = verification != Verification::NotVerified;
    Ok(if is_signed && differences == 0 { Outcome::Success } else { Outcome::Failure })
}

fn round_query(round: Option<u32>) -> String {
    round.map_or(String::new(), |round| format!("?round={round}"))
}

/// The wins of a draw.
#[derive(Default)]
struct WinCounts {
    coupons: u64,
    reservations: u64,
    out_of_order: u64,
}

/// Reads and counts the wins of a draw's round. `is_in_order` gets each win's place in the draw and its
/// entry, and says whether they match. Wins that do not match are printed.
fn compare_wins(
    api: &ApiClient,
    path: &str,
    draw: &Draw,
    mut is_in_order: impl FnMut(u64, Option<&str>) -> bool,
) -> anyhow::Result<WinCounts> {
    let mut counts = WinCounts::default();
    // A win's place in the draw is its rank, minus the ranks before the draw and those of grants.
    let mut ranks_outside_draw = draw.first_rank.map_or(0, |first| first.saturating_sub(1));
    let mut after = ranks_outside_draw;

    loop {
        let page = api.get(&format!("{path}/winners?limit=1000&after={after}"))?.read::<WinnerPage>()?;
        for win in page.winners.iter().filter(|win| win.terms.round == draw.campaign_round) {
            // Staff choose who gets a grant, so it has no place in the order of the draw.
            if win.grant_reason.is_some() {
                ranks_outside_draw += 1;
                continue;
            }

            if win.draw_entry.is_some() {
                match win.state {
                    WinnerState::Queued | WinnerState::Held | WinnerState::Lapsed => counts.reservations += 1,
                    _ => counts.coupons += 1,
                }
            }

            let place = win.rank.saturating_sub(ranks_outside_draw);
            if !is_in_order(place.into(), win.draw_entry.as_deref()) {
                counts.out_of_order += 1;
                println!("rank {} belongs to another entry than {}", win.rank, win.user);
            }
        }

        let Some(next) = page.next else { return Ok(counts) };
        after = next;
    }
}

fn describe_origin(verification: Verification, is_forged: bool) -> &'static str {
    match verification {
        Verification::Verified => "verified: drand has signed the seed",
        Verification::OtherBeacon => {
            "other beacon: not the public drand. Whoever has its key knew the seed before"
        }
        Verification::NotVerified if is_forged => "NOT verified: the beacon has not made this signature",
        Verification::NotVerified => {
            "NOT verified: the seed has no signature, so somebody may have chosen it. Add the beacon's with \
             `dibs campaign draw CAMPAIGN --signature`"
        }
    }
}

/// Computes the round and verifies it here, without the server's own result.
fn verify(campaign: &Campaign, draw: &Draw, seed: &str) -> Option<Verification> {
    let beacon = match draw.beacon {
        BeaconKind::Drand => Beacon::DRAND,
        BeaconKind::Other => Beacon::parse(campaign.settings.get(Setting::DrawBeacon).as_str()?)?,
    };
    let round = beacon.round_after(draw.until.0).number;
    Some(verify_seed(beacon, round, seed, draw.signature.as_deref().unwrap_or_default()))
}
