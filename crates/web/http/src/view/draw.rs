//! The draw as a part of a campaign. docs/draw.md explains it.

use std::{collections::HashMap, sync::RwLock};

use dibs_api::{
    Time,
    campaigns::{BeaconKind, Draw, DrawState, Verification},
};
use dibs_beacon::verify_seed;
use dibs_decide::{Campaign, Summary};
use dibs_flow::{Partition, now};
use dibs_model::{Beacon, CampaignSpec};

/// The state of the draw. `None` if nothing is drawn.
pub fn state(spec: &CampaignSpec, summary: Summary) -> Option<DrawState> {
    let end = summary.draw_end?;
    match summary {
        Summary { is_drawn: true, .. } => Some(DrawState::Drawn),
        Summary { is_closed: true, .. } => None,
        _ if spec.draft || now() < end => Some(DrawState::Open),
        _ => Some(DrawState::Due),
    }
}

/// Describes the draw of the campaign's round `number`, without its verification. `None` if nothing is drawn
/// in that round.
pub(crate) fn shown(campaign: &Campaign, number: u32) -> Option<Draw> {
    let spec = campaign.spec();
    let drawn = campaign.drawn(number);
    let state = if number == campaign.draw_number() {
        state(spec, campaign.summary())?
    } else if drawn.is_some() {
        DrawState::Drawn
    } else {
        return None;
    };

    let end = campaign.draw_end_of(number)?;
    // This is a round of the beacon, and not of the campaign.
    let seed_round = campaign.seed_round(number)?;
    // Only drand has a known address. For another beacon, `seed_url` is only a path.
    let (beacon, url) = if spec.beacon() == Beacon::DRAND {
        (BeaconKind::Drand, Beacon::DRAND_URL)
    } else {
        (BeaconKind::Other, "")
    };
    let first_win = drawn.and_then(|drawn| campaign.nth_win(drawn.earlier_wins + 1));

    Some(Draw {
        seconds: spec.draw_seconds,
        until: Time(end),
        state,
        entries: campaign.entry_count(number),
        round: seed_round.number,
        seed_at: Time(seed_round.at),
        seed_url: format!("{url}/public/{}", seed_round.number),
        beacon,
        seed: drawn.map(|drawn| drawn.seed.to_string()),
        signature: drawn.map(|drawn| drawn.signature.to_string()).filter(|signature| !signature.is_empty()),
        verification: None,
        first_rank: first_win.map(|win| win.rank).filter(|rank| *rank > 1),
        winners: drawn.map(|drawn| drawn.winners),
        too_late: drawn.is_some_and(|drawn| drawn.is_too_late).then_some(true),
        campaign_round: (number > 0).then_some(number),
    })
}

/// Results for the signatures in the log.
#[derive(Default)]
pub(crate) struct Verifications(RwLock<HashMap<SignedSeed, Verification>>);

/// All inputs of a verification. A campaign can draw a round again if nobody has entered it, so its id is no
/// key.
#[derive(PartialEq, Eq, Hash)]
struct SignedSeed {
    public_key: String,
    round: u64,
    seed: Box<str>,
    signature: Box<str>,
}

impl Verifications {
    /// Checks the beacon's signature of the seed with which a round was drawn, by default the current round.
    /// `None` before its draw. The result is cached.
    ///
    /// Any Kafka client can append a `draw`, so a seed in the log proves nothing. The caller must not hold
    /// the state's lock, because the decider would wait for the slow first verification.
    pub(crate) fn verify(
        &self,
        partition: &Partition,
        id: &str,
        number: Option<u32>,
    ) -> Option<Verification> {
        let (key, spec) = {
            let state = partition.state();
            let campaign = state.campaign(id)?;
            let number = number.unwrap_or(campaign.draw_number());
            let drawn = campaign.drawn(number)?;
            if drawn.signature.is_empty() {
                return Some(Verification::NotVerified);
            }

            let key = SignedSeed {
                public_key: campaign.spec().beacon().key.into(),
                round: campaign.seed_round(number)?.number,
                seed: drawn.seed.clone(),
                signature: drawn.signature.clone(),
            };
            // Only try the cache's lock here. Waiting for it would keep the state locked during another
            // verification.
            if let Some(known) = self.0.try_read().ok().and_then(|known| known.get(&key).copied()) {
                return Some(known);
            }
            (key, campaign.spec().clone())
        };

        // The cache stays locked during the verification, so that all pages that wait for the result share
        // one.
        let mut known = self.0.write().expect("no panic while locked");
        let verification = known
            .entry(key)
            .or_insert_with_key(|key| verify_seed(spec.beacon(), key.round, &key.seed, &key.signature));
        Some(*verification)
    }
}
