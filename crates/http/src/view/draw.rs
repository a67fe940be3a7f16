//! The draw as a part of a campaign. docs/draw.md explains it.

use dibs_decide::{Campaign, Summary};
use dibs_flow::now;
use dibs_model::{CampaignSpec, Timestamp};
use serde_json::{Value, json};

use super::time::time;

/// drand's network "quicknet": <https://docs.drand.love/blog/2023/10/16/quicknet-is-live/>
const BEACON: &str =
    "https://api.drand.sh/52db9ba70e0cc0f6eaf7803dd07447a1f5477735fd3f661792ba94600c84e971/public/";
/// Time of its first value, in ms.
const BEACON_START: i64 = 1_692_803_367_000;
/// Time between two values, in ms.
const BEACON_PERIOD: i64 = 3_000;
/// Time between the end of the presses and the value, in ms. The clocks of server and beacon can differ.
const MARGIN: i64 = 10_000;

/// The first value of the beacon that nobody can know while people press.
fn round_after(end: Timestamp) -> i64 {
    (end.0 + MARGIN - BEACON_START).div_euclid(BEACON_PERIOD).max(0) + 2
}

/// The states of a draw.
pub(crate) const STATES: [&str; 3] = ["open", "due", "drawn"];

/// The state of the draw. `None` if nothing is drawn.
pub(crate) fn state(spec: &CampaignSpec, summary: Summary) -> Option<&'static str> {
    let end = spec.draw_end()?;
    let [open, due, drawn] = STATES;
    match summary {
        Summary { is_drawn: true, .. } => Some(drawn),
        Summary { is_closed: true, .. } => None,
        _ if now() < end => Some(open),
        _ => Some(due),
    }
}

/// The draw as a part of the campaign. `None` if nothing is drawn.
pub(crate) fn shown(campaign: &Campaign) -> Option<Value> {
    let (end, state) = (campaign.spec().draw_end()?, state(campaign.spec(), campaign.summary())?);
    let round = round_after(end);
    let mut shown = json!({
        "seconds": campaign.spec().draw_seconds, "until": time(end), "state": state,
        "round": round, "seed_at": time(Timestamp(BEACON_START + (round - 1) * BEACON_PERIOD)),
        "seed_url": format!("{BEACON}{round}"),
    });
    if let Some(seed) = campaign.draw_seed() {
        shown["seed"] = seed.into();
    }
    Some(shown)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The value of round 27946612 came at midnight of 20 April 2026.
    #[test]
    fn the_value_of_the_beacon_comes_after_the_presses() {
        let midnight: jiff::Timestamp = "2026-04-20T00:00:00Z".parse().unwrap();
        let end = |before_ms: i64| Timestamp(midnight.as_millisecond() - MARGIN - before_ms);
        assert_eq!(round_after(end(1)), 27_946_612);
        assert_eq!(round_after(end(BEACON_PERIOD)), 27_946_612);
        assert_eq!(round_after(end(0)), 27_946_613);
    }
}
