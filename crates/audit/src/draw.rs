//! Who takes part in a draw, read from the log again. So the list does not depend on what a server remembers.

use std::sync::Arc;

use dibs_decide::{State, draw};
use dibs_flow::{CLAIMS_TOPIC, initial_state, partition_of, places};
use dibs_log::{
    Store,
    records::{Entry, Isolation, RecordError, RecordReader},
};
use dibs_model::Command;

/// The [entries](draw::entry) of a campaign's draw, in the order of the presses. Empty if there is no draw.
pub fn draw_entries(store: &Arc<Store>, campaign: &str) -> Result<Vec<String>, RecordError> {
    let is_home = |number: u32, partitions: u32| number == partition_of(campaign.as_bytes(), partitions);
    let Some(place) = places(store).find(|place| is_home(place.number, place.partitions)) else {
        return Ok(Vec::new());
    };
    let log = store.partition(CLAIMS_TOPIC, place.number).expect("the topic has this partition");
    let (mut state, mut events, mut entries) = (initial_state(), Vec::new(), Vec::new());
    RecordReader::new(log, 0, Isolation::All).pass_all(|entry| {
        // The state forgets who was not drawn.
        if is_draw(entry, campaign) {
            remember(&state, campaign, &mut entries);
        }
        place.apply(&mut state, entry, &mut events);
        events.clear();
    })?;
    remember(&state, campaign, &mut entries);
    Ok(entries)
}

fn is_draw(entry: &Entry<'_>, campaign: &str) -> bool {
    let command = || entry.value.map(Command::decode);
    entry.key == Some(campaign.as_bytes()) && matches!(command(), Some(Ok(Command::Draw { .. })))
}

fn remember(state: &State, campaign: &str, entries: &mut Vec<String>) {
    if let Some(found) = state.campaign(campaign).filter(|campaign| campaign.awaits_draw()) {
        *entries = found.draw_entries().map(|user| draw::entry(campaign, user)).collect();
    }
}
