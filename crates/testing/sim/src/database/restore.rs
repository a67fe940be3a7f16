//! An operator restores a dump. The nodes come back in any order, with kept, stale, idle and empty
//! directories. The dump can lack a whole campaign, which the application then creates again.

use std::{collections::BTreeMap, sync::Arc};

use dibs_cluster::{ClusterError, RestoredLog};
use dibs_flow::Flow;
use dibs_log::{MemoryStorage, Store, StoreConfig};
use dibs_model::{CampaignId, CampaignSpec, CodeSource, Command, Verdict};

use super::{
    fake::Dump,
    fleet::{Fleet, TICK_MS},
    incidents::claim,
};
use crate::clients::Request;

const GENERATED: &str = "generated";
const IMPORTED: &str = "imported";
/// It is created after the dump.
const LATE: &str = "late";
const CAMPAIGNS: [&str; 3] = [GENERATED, IMPORTED, LATE];
const STOCK: u64 = 14;

/// No code gets two owners, whatever the operator says. Nothing is oversold, unless that number is too low.
/// No order of starts loses a win of a directory that has come back.
pub(super) fn restore_a_dump(fleet: &mut Fleet) -> Result<(), String> {
    create_campaigns(fleet)?;
    sell_while_nodes_stop(fleet)?;
    let has_idle_directory = fleet.random.u32(..4) == 0;
    let dump =
        if has_idle_directory { dump_and_replace_only_node(fleet)? } else { fleet.database.server().dump() };
    if fleet.random.u32(..4) > 0 {
        apply_late_campaign(fleet)?;
    }
    sell_while_nodes_stop(fleet)?;

    let mut known = BTreeMap::new();
    for node in fleet.nodes() {
        known.insert(node, fleet.flow_of(node).map(sold));
        if fleet.random.u32(..3) == 0 {
            known.remove(&node);
            fleet.discard(node);
        }
        fleet.kill(node);
    }
    let told = CAMPAIGNS.map(|campaign| winners(fleet, campaign));
    fleet.log_step("the dump is restored");
    fleet.database.server().load(dump);
    fleet.ledger.fail_over(usize::MAX);

    let mut expected = [0; 3];
    for _ in 0..fleet.random.u32(..7) {
        let node = fleet.random_node();
        expected = expected.max(known.get(&node).copied().flatten().unwrap_or_default());
        if fleet.start(node).is_ok() {
            return sell_out(fleet).and(Err("a node starts on a restored log".into()));
        }
    }

    let missing_wins = fleet.random.u64(..6);
    let declared = fleet.random.bool().then_some(missing_wins);
    let is_complete = declare(fleet, declared).map_err(|error| format!("no restore is declared: {error}"))?;
    start_all(fleet)?;

    let kept = fleet.flows().map(sold).next().expect("the nodes run");
    let lost = [0, 1, 2].map(|index| told[index].saturating_sub(kept[index]));
    if (0..3).any(|index| kept[index] < expected[index]) {
        return Err(format!("a directory has come back with {expected:?} wins, and the log has {kept:?}"));
    }
    // No directory knows of a node that has run while it was idle.
    if is_complete && !has_idle_directory && lost != [0; 3] {
        return Err(format!("the directories prove that nothing is missing, and {lost:?} wins are"));
    }

    // The application repeats its `apply` at each start, and customers do not wait for the operator.
    for _ in 0..fleet.random.u32(1..3) {
        apply_late_campaign(fleet)?;
        sell_out(fleet)?;
    }
    resume_all(fleet, missing_wins)?;
    apply_late_campaign(fleet)?;
    sell_out(fleet)?;

    for (index, campaign) in CAMPAIGNS.into_iter().enumerate() {
        let (told, kept, lost) = (told[index], kept[index], lost[index]);
        let winners = winners(fleet, campaign);
        if missing_wins >= lost && winners > STOCK {
            return Err(format!("{campaign} is oversold after a restore: {winners} wins"));
        }
        if campaign != IMPORTED && winners + missing_wins + kept.saturating_sub(told) < STOCK {
            return Err(format!("{campaign} does not go on after a restore: {winners} wins"));
        }
    }
    Ok(())
}

fn create_campaigns(fleet: &mut Fleet) -> Result<(), String> {
    let imported = CampaignSpec { codes: CodeSource::Imported, ..CampaignSpec::new(IMPORTED, STOCK) };
    for (id, spec) in [(GENERATED, CampaignSpec::new(GENERATED, STOCK)), (IMPORTED, imported)] {
        fleet.send_to(0, Request::command(id.into(), Command::Create(Box::new(spec))));
    }
    fleet.pass_time(TICK_MS)?;

    let codes = Vec::from_iter((0..3 * STOCK).map(|number| format!("GIFT-{number}")));
    let id = CampaignId::new(IMPORTED).expect("valid");
    let flow = fleet.flow_of(0).expect("the fleet is healthy");
    let imported =
        flow.import_codes(&id, codes.iter().map(String::as_str)).map_err(|error| error.to_string())?;
    fleet.send_to(0, Request::command(IMPORTED.into(), Command::Codes { imported }));
    fleet.pass_time(2_000)
}

/// Node 0 runs alone, and stops after the dump. Node 1 takes its place, and leaves no trace in that dump.
fn dump_and_replace_only_node(fleet: &mut Fleet) -> Result<Dump, String> {
    fleet.nodes().for_each(|node| fleet.discard(node));
    start_alone(fleet, 0)?;
    fleet.kill(0);
    // Its last statements arrive.
    fleet.pass_time(3_000)?;
    let dump = fleet.database.server().dump();
    start_alone(fleet, 1).map(|()| dump)
}

fn start_alone(fleet: &mut Fleet, node: usize) -> Result<(), String> {
    fleet.start(node)?;
    fleet.run_until("a new node does not become ready", |fleet| fleet.flows().all(Flow::is_ready))
}

fn apply_late_campaign(fleet: &mut Fleet) -> Result<(), String> {
    send(fleet, LATE, Command::Create(Box::new(CampaignSpec::new(LATE, STOCK))));
    fleet.pass_time(5 * TICK_MS)
}

/// Does what `dibs take-over resume` does.
fn resume_all(fleet: &mut Fleet, units: u64) -> Result<(), String> {
    fleet.log_step(&format!("the operator resumes with {units} missing wins"));
    let unsettled = dibs_takeover::unsettled(fleet.flows().next().expect("the nodes run"));
    for campaign in unsettled.iter().filter(|campaign| campaign.waits && campaign.missing_codes == 0) {
        send(fleet, campaign.id.as_str(), Command::Settle { units, covers_limits: true });
    }
    // It reaches the partition of this campaign.
    send(fleet, LATE, Command::Counted);
    fleet.pass_time(5 * TICK_MS)
}

fn send(fleet: &mut Fleet, campaign: &str, command: Command<'static>) {
    let node = fleet.nodes().find(|node| fleet.flow_of(*node).is_some());
    fleet.send_to(node.unwrap_or(0), Request::command(campaign.into(), command));
}

/// The directory of a node that stops here is stale.
fn sell_while_nodes_stop(fleet: &mut Fleet) -> Result<(), String> {
    for _ in 0..fleet.random.u32(..7) {
        sell_once(fleet)?;
        if fleet.random.u32(..8) == 0 && fleet.flows().count() > 1 {
            let node = fleet.random_node();
            fleet.kill(node);
        }
    }
    Ok(())
}

fn sell_once(fleet: &mut Fleet) -> Result<(), String> {
    for campaign in CAMPAIGNS {
        let node = fleet.random_node();
        claim(fleet, node, campaign);
    }
    fleet.pass_time(30)
}

/// Does what `dibs take-over declare` does. Returns whether the directories prove that nothing is missing.
fn declare(fleet: &mut Fleet, missing_wins: Option<u64>) -> Result<bool, Box<dyn std::error::Error>> {
    fleet.log_step(&format!("the operator declares {missing_wins:?} missing wins"));
    let store = Arc::new(Store::open(Arc::new(MemoryStorage::new(0)), StoreConfig::default())?);
    let mut log = fleet.runtime.block_on(RestoredLog::read(fleet.database.connect(usize::MAX), &store))?;
    let is_complete = log.find_doubt().is_none();

    fleet.runtime.block_on(log.seal())?;
    dibs_takeover::record_restore(&store, None, log.time())?;
    fleet.runtime.block_on(log.record_outage())?;
    dibs_takeover::record_settlements(&store, missing_wins, log.time())?;
    fleet.runtime.block_on(log.open())?;
    Ok(is_complete)
}

/// A node whose directory comes too late gets an empty one.
fn start_all(fleet: &mut Fleet) -> Result<(), String> {
    for node in fleet.nodes() {
        if fleet.start(node) == Err(ClusterError::Forked.to_string()) {
            fleet.discard(node);
        }
        fleet.start(node)?;
    }
    fleet
        .run_until("the nodes do not become ready after a restore", |fleet| fleet.flows().all(Flow::is_ready))
}

/// Claims more than the stock, and compares the codes that clients have ever been told.
fn sell_out(fleet: &mut Fleet) -> Result<(), String> {
    fleet.run_until("a node that has started does not become ready", |fleet| {
        fleet.flows().all(Flow::is_ready)
    })?;
    for _ in 0..2 * STOCK {
        sell_once(fleet)?;
    }
    fleet.pass_time(1_000)?;

    let mut owners = BTreeMap::new();
    for answer in
        fleet.clients.history.answered.iter().filter(|answer| CAMPAIGNS.contains(&&*answer.campaign))
    {
        if let Some(code) = &answer.code
            && owners.insert(code, &answer.claim).is_some()
        {
            return Err(format!("the code {code} has two owners"));
        }
    }
    Ok(())
}

/// The wins of each campaign that a node has.
fn sold(flow: &Flow) -> [u64; 3] {
    CAMPAIGNS.map(|id| flow.partition(id).state().campaign(id).map_or(0, |campaign| campaign.live()))
}

/// The wins that clients were told.
fn winners(fleet: &Fleet, campaign: &str) -> u64 {
    let answers = fleet.clients.history.answered.iter();
    answers.filter(|one| *one.campaign == *campaign && matches!(one.verdict, Verdict::Won { .. })).count()
        as u64
}
