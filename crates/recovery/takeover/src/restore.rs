//! The first and last steps of a failover: hold back the sales of campaigns, and resume them.

use std::{fmt::Display, sync::Arc};

use dibs_coupon::CodeLists;
use dibs_decide::{Campaign, Listing, State};
use dibs_flow::{
    ACTOR_HEADER, CLAIMS_TOPIC, CODES_TOPIC, CommandError, Flow, Place, header_for, latest_state,
    partition_of, places,
};
use dibs_log::{Store, batch::Header};
use dibs_model::{CampaignId, CampaignSpec, CodeSource, Command, LostRanks, Rank, Timestamp};

use crate::{TakeOverError, commands::ACTOR};

/// Ranks that are set aside for restocks and cancellations in the lost end, however young the backup is.
const SPARE_RANKS: u64 = 100_000;
/// One more rank is set aside for each millisecond of the backup's age, modulo this. So two restores of it
/// use different ranks.
const RANKS_FOR_AGE: u64 = 100_000_000;

/// A campaign that may lack wins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unsettled {
    /// The campaign.
    pub id: CampaignId,
    /// Whether it gives out no unit until an operator declares how many wins are missing.
    pub waits: bool,
    /// Maximum number of wins that can be missing, unless the lost end had a restock or a cancellation.
    pub may_be_missing: u64,
    /// Units that are kept for missing wins.
    pub withheld: u64,
    /// Imported codes that its free units lack.
    pub missing_codes: u64,
}

/// What a declared restore has done with a campaign.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settlement {
    /// The campaign.
    pub id: CampaignId,
    /// Why it stays paused. `None` if it goes on.
    pub obstacle: Option<Obstacle>,
    /// Units that it keeps for missing wins, if it goes on.
    pub withheld: u64,
}

/// Why a campaign stays paused after a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// Nobody has said how many wins are missing.
    Uncounted,
    /// It still waits for the count of an earlier restore.
    EarlierRestore,
    /// Its reservations may have been paid in the lost records.
    Payments,
    /// It lacks this many imported codes.
    Codes(u64),
    /// Staff had paused it.
    Staff,
}

/// Records in a log that it was restored from a backup. Blocks.
/// The backup was complete up to `since`, or up to its last record if that is later.
///
/// Call it before anything else appends, or a rank and its code can be issued twice.
/// Example: the backup ends at rank 60, and rank 61 is lost. Even an `expire` could give rank 61 to a
/// waitlisted user.
pub fn record_restore(
    store: &Arc<Store>,
    since: Option<Timestamp>,
    now: Timestamp,
) -> Result<(), TakeOverError> {
    for place in places(store) {
        let state = latest_state(store, place, now)?;

        // The log's time never goes back.
        let since = since.map_or(state.now(), |since| since.max(state.now()));
        let now = now.max(state.now());
        let mut commands = vec![(String::new(), Command::Restore { since, awaits_count: true })];

        // Each campaign that may lack wins stops selling until it is settled. That includes a sold-out one,
        // because a cancellation or a return could oversell it. Example: 100 of 100 units are sold. In the
        // lost records, rank 7 was cancelled and rank 101 won its unit. If rank 7 is cancelled again here,
        // that unit must not go on sale.
        for listing in state.campaigns().iter().filter(|listing| may_have_lost_wins(listing, since)) {
            let campaign: &Campaign = listing.load();
            let to = last_lost_rank(campaign, campaign.last_used_rank(), since, now);
            // The older rules would sell the units of a repeated restock.
            if !campaign.is_upgraded() {
                commands.push((campaign.id().to_string(), Command::Upgrade));
            }
            commands.push((campaign.id().to_string(), Command::SetAside(LostRanks { to, wait: true })));
        }
        commands.extend(set_early_codes_aside(store, place, &state)?);

        append(store, place, commands, now)?;
    }
    Ok(())
}

/// Ends the wait of the campaigns that need nothing but the number of their missing wins, in a log that no
/// server uses. Call it after [`record_restore`]. Blocks.
pub fn record_settlements(
    store: &Arc<Store>,
    missing_wins: Option<u64>,
    now: Timestamp,
) -> Result<Vec<Settlement>, TakeOverError> {
    let mut settlements = Vec::new();
    for place in places(store) {
        let state = latest_state(store, place, now)?;
        let (of_partition, commands) = plan_settlements(&state, missing_wins, now);
        settlements.extend(of_partition);
        append(store, place, commands, now.max(state.now()))?;
    }

    settlements.sort_by(|left, right| left.id.cmp(&right.id));
    Ok(settlements)
}

/// Does the same as [`record_settlements`] in a server that runs.
pub async fn settle_all(flow: &Flow, missing_wins: u64) -> Result<(), CommandError> {
    flow.replayed().await;
    for partition in flow.partitions() {
        let (_, commands) = plan_settlements(&partition.state(), Some(missing_wins), flow.clock().now());
        for (id, command) in commands {
            partition.command(&id, &command, ACTOR).await?;
        }
    }
    Ok(())
}

/// Decides which waiting campaigns of a partition go on, and returns the commands for that. The number
/// speaks only for the latest restore.
fn plan_settlements(
    state: &State,
    missing_wins: Option<u64>,
    now: Timestamp,
) -> (Vec<Settlement>, Vec<(String, Command<'static>)>) {
    let mut settlements = Vec::new();
    let mut commands = Vec::new();
    let earlier = Vec::from_iter(state.restores().rev().skip(1));
    for Unsettled { id, missing_codes, .. } in unsettled_in(state, now).filter(|campaign| campaign.waits) {
        let campaign = state.campaign(id.as_str()).expect("it is listed");
        let units = missing_wins.map(|units| units_to_withhold(state, campaign, units));
        let obstacle = match units {
            _ if !earlier.is_empty() && !campaign.began_to_wait_in(state.timeline()) => {
                Some(Obstacle::EarlierRestore)
            }
            None => Some(Obstacle::Uncounted),
            // Its winners would get no code, or that of a lost win which is recovered later.
            Some(_) if missing_codes > 0 => Some(Obstacle::Codes(missing_codes)),
            // Payments may be lost with the wins, and their reservations would then expire.
            Some(1..) if campaign.pending_units() > 0 => Some(Obstacle::Payments),
            Some(units) => {
                commands.push((id.to_string(), Command::Settle { units, covers_limits: true }));
                campaign.is_paused_by_staff(now).then_some(Obstacle::Staff)
            }
        };
        let withheld = units.unwrap_or(0).min(campaign.uncertain_units());
        settlements.push(Settlement { id, obstacle, withheld });
    }

    // If any win is missing, its whole campaign may be missing too.
    let are_earlier_counted = earlier.iter().all(|restore| !restore.awaits_count);
    if missing_wins == Some(0) && state.awaits_count() && are_earlier_counted {
        commands.push((String::new(), Command::Counted));
    }
    (settlements, commands)
}

/// Whether new campaigns wait, because nobody has counted what a restore has lost.
pub fn awaits_count(flow: &Flow) -> bool {
    flow.partitions().iter().any(|partition| partition.state().awaits_count())
}

/// Whether a restore holds back the campaign with this id and definition, or will once it is created.
pub fn is_held_back(flow: &Flow, id: &str, spec: &CampaignSpec) -> bool {
    let state = flow.partition(id).state();
    match state.campaign(id) {
        Some(campaign) => campaign.awaits_settlement() && !campaign.is_closed(),
        None => state.may_repeat_lost_campaign(spec, dibs_flow::now()),
    }
}

/// Returns the command that must precede the creation of a campaign that the lost records may have had too.
/// It sets aside the codes that were imported for it, because the same file may have been imported then.
pub fn codes_of_lost_campaign(flow: &Flow, id: &CampaignId, spec: &CampaignSpec) -> Option<Command<'static>> {
    let to = u32::try_from(flow.codes().imported(id)).unwrap_or(u32::MAX);
    let is_new = flow.partition(id.as_str()).state().listing(id.as_str()).is_none();
    let is_needed = is_new && spec.codes == CodeSource::Imported && to > 0;
    (is_needed && is_held_back(flow, id.as_str(), spec)).then_some(Command::RemoveCodes { from: 1, to })
}

/// Returns the command that must follow that creation. It sets aside the ranks of the lost campaign.
pub fn ranks_of_lost_campaign(flow: &Flow, id: &CampaignId) -> Option<Command<'static>> {
    let state = flow.partition(id.as_str()).state();
    let restore = state.restores().next_back()?;
    let campaign = state.campaign(id.as_str())?;
    let to = last_lost_rank(campaign, 0, restore.since, restore.at);
    let is_needed = campaign.awaits_settlement() && campaign.last_used_rank() == 0;
    is_needed.then_some(Command::SetAside(LostRanks { to, wait: true }))
}

/// Ends [`awaits_count`]. Campaigns that wait already go on waiting.
pub async fn record_count(flow: &Flow, actor: &str) -> Result<(), CommandError> {
    for partition in flow.partitions() {
        if partition.state().awaits_count() {
            partition.command("", &Command::Counted, actor).await?;
        }
    }
    Ok(())
}

/// Commits commands, each for the campaign with this id.
fn append(
    store: &Store,
    place: Place,
    commands: Vec<(String, Command<'_>)>,
    now: Timestamp,
) -> Result<(), CommandError> {
    let log = store.partition(CLAIMS_TOPIC, place.number).expect("the topic has this partition");
    let failed = |error: &dyn Display| CommandError::Unavailable(error.to_string().into());
    let actor = [Header { name: ACTOR_HEADER, value: Some(ACTOR.as_bytes()) }];
    for (id, command) in commands {
        let value = command.to_json();
        let headers = Vec::from_iter(actor.into_iter().chain(header_for(&value)));
        log.append_with(Some(id.as_bytes()), Some(&value), &headers).map_err(|error| failed(&error))?;
    }
    log.commit(now.0).map(drop).map_err(|error| failed(&error))
}

/// Returns the commands that set aside the codes of campaigns that do not exist yet, so that no code is
/// issued twice.
///
/// Example: the backup has 100 imported codes. The lost records created their campaign, and issued 30 of
/// them. The backup cannot tell how many, so all 100 are set aside.
fn set_early_codes_aside(
    store: &Store,
    place: Place,
    state: &State,
) -> Result<Vec<(String, Command<'static>)>, TakeOverError> {
    let Some(log) = store.partition(CODES_TOPIC, 0) else { return Ok(Vec::new()) };
    let is_early =
        |id: &str| partition_of(id, place.partitions) == place.number && state.listing(id).is_none();
    let lengths = CodeLists::read_lengths(log, is_early)?;
    Ok(lengths.into_iter().map(|(id, to)| (id, Command::RemoveCodes { from: 1, to })).collect())
}

/// Whether the campaign could give out a unit after this time. The lost end may have moved its opening.
fn may_have_lost_wins(campaign: &Listing, since: Timestamp) -> bool {
    let summary = campaign.summary();
    // The waitlist and reservations outlast the closing time.
    let has_open_claims =
        || campaign.is_in_memory() && campaign.load().waiting() + campaign.load().pending_units() > 0;
    !summary.is_closed && (since < summary.closes_at || has_open_claims())
}

/// Returns the ranks that an ended campaign must set aside before its next grant. `None` if it cannot lack a
/// grant.
///
/// [`record_restore`] skips ended campaigns, because a log can have thousands. But staff can still grant
/// their coupons.
pub fn ranks_of_lost_grants(state: &State, id: &str) -> Option<LostRanks> {
    let restore = state.restores().next_back()?;
    let campaign = state.campaign(id)?;
    let to = last_lost_rank(campaign, campaign.last_used_rank(), restore.since, restore.at);
    campaign.may_reuse_lost_rank(restore.timeline).then_some(LostRanks { to, wait: true })
}

/// Highest rank that the lost records can have used. New wins start above it, so that they never get the code
/// of a lost win.
///
/// Example: the last `known` rank is 60, the stock is 100, and the backup is 5,000 ms old.
/// With a long code pattern, the result is 60 + 100 + 100,000 spare ranks + 5,000 = 105,160.
pub(crate) fn last_lost_rank(campaign: &Campaign, known: Rank, since: Timestamp, now: Timestamp) -> Rank {
    // A short code pattern needs ranks for new wins too.
    let max_ranks = (campaign.unused_ranks() / 2).max(campaign.stock());
    let fixed = (campaign.stock() + SPARE_RANKS).min(max_ranks);
    let age = now.0.saturating_sub(since.0).max(0).cast_unsigned();
    let ranks = fixed + age % (max_ranks - fixed).clamp(1, RANKS_FOR_AGE);
    Rank::try_from(u64::from(known) + ranks).unwrap_or(Rank::MAX)
}

/// The campaigns that wait after a restore, or keep units for missing wins.
pub fn unsettled(flow: &Flow) -> Vec<Unsettled> {
    let now = flow.clock().now();
    let mut all = Vec::new();
    for partition in flow.partitions() {
        all.extend(unsettled_in(&partition.state(), now));
    }
    all.sort_by(|a, b| a.id.cmp(&b.id));
    all
}

fn unsettled_in(state: &State, now: Timestamp) -> impl Iterator<Item = Unsettled> {
    let current = state.current_after("", now).take_while(|_| state.timeline() > 0);
    let campaigns = current.filter(|c| c.summary().misses_wins && !c.summary().is_closed).map(Listing::load);
    campaigns.map(|campaign| Unsettled {
        id: campaign.id().clone(),
        waits: campaign.awaits_settlement(),
        may_be_missing: campaign.uncertain_units(),
        withheld: campaign.withheld(),
        missing_codes: missing_codes(campaign),
    })
}

fn missing_codes(campaign: &Campaign) -> u64 {
    let usable = campaign.imported_codes().saturating_sub(campaign.code_numbers().removed());
    if campaign.spec().codes == CodeSource::Imported {
        campaign.needed_codes().saturating_sub(usable)
    } else {
        0
    }
}

/// A campaign withholds nothing if, by its schedule in the backup, no claim could win before the restore.
fn units_to_withhold(state: &State, campaign: &Campaign, units: u64) -> u64 {
    let restored_at = state.restores().next_back().map_or(state.now(), |restore| restore.at);
    let was_winnable = !campaign.spec().draft && campaign.spec().is_winnable_by(restored_at);
    // One that the backup lacks waits only if it could have been open.
    let is_repeated = campaign.timeline() == state.timeline();
    if was_winnable || is_repeated { units } else { 0 }
}
