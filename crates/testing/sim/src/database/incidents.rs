//! Incidents with random details. Each begins on a healthy fleet, and checks one promise.

use dibs_cluster::{ClusterError, storage::LogState};
use dibs_decide::Status;
use dibs_flow::Flow;
use dibs_model::{CampaignSpec, Command, Timestamp};

use super::{
    fake::Condition,
    fleet::{Fleet, TICK_MS},
};
use crate::{
    clients::Request,
    commands::{BEGIN, DAY_MS},
    ledger::Fault,
};

/// A campaign whose wins are coupons at once.
pub(super) const SALE: &str = "sale";
/// A campaign with reservations of [`HOLD_MS`].
const SEATS: &str = "seats";
const HOLD_MS: u64 = 8_000;

pub(super) fn create_campaigns(fleet: &mut Fleet) -> Result<(), String> {
    for (id, hold_ms) in [(SALE, 0), (SEATS, HOLD_MS)] {
        let mut spec = CampaignSpec { hold_seconds: hold_ms as u32 / 1_000, ..CampaignSpec::new(id, 1_000) };
        // The clock of a database never jumps, so other coupons hardly reach their reminders.
        spec.validity.until = Timestamp(BEGIN + DAY_MS + 60_000);
        spec.validity.remind_days = 1;
        fleet.send_to(0, Request::command(id.into(), Command::Create(Box::new(spec))));
    }
    fleet.pass_time(TICK_MS)
}

/// Sends the claim of a new user, and returns that user.
pub(super) fn claim(fleet: &mut Fleet, node: usize, campaign: &str) -> String {
    let user = format!("buyer{}", fleet.random.u32(..));
    let claim = Command::Claim { user: user.clone().into(), key: "".into(), params: None };
    fleet.send_to(node, Request::command(campaign.into(), claim));
    user
}

/// Sells a few coupons on random nodes. Some nodes have not read the last one yet.
fn sell(fleet: &mut Fleet) -> Result<(), String> {
    for _ in 0..fleet.random.u32(1..5) {
        let node = fleet.random_node();
        claim(fleet, node, SALE);
        fleet.pass_time(30)?;
    }
    Ok(())
}

/// An outage costs no reservation its time, even if the platform replaces every node meanwhile.
pub(super) fn pay_during_outage(fleet: &mut Fleet) -> Result<(), String> {
    let user = claim(fleet, 0, SEATS);
    let status = |fleet: &Fleet| {
        let of_node =
            |flow: &Flow| Some(flow.partition(SEATS).state().campaign(SEATS)?.wins_of(&user).next()?.status);
        fleet.flows().filter_map(of_node).find(|status| *status != Status::Reserved)
    };
    let confirm = Request::command(
        SEATS.into(),
        Command::Confirm { user: user.clone().into(), rank: None, key: "".into(), order: "".into() },
    );
    let left_ms = fleet.random.u64(2_600..6_000);
    fleet.pass_time(HOLD_MS - left_ms)?;
    fleet.begin_outage();
    let replaces_nodes = fleet.random.bool();
    for _ in 0..fleet.random.u32(3..25) {
        if fleet.random.bool() {
            fleet.send(|_| confirm.clone());
        }
        fleet.pass_time(1_000)?;
    }
    if replaces_nodes {
        fleet.nodes().for_each(|node| fleet.discard(node));
    }
    fleet.set_condition(Condition::Healthy);
    fleet.nodes().try_for_each(|node| fleet.start(node))?;
    for _ in 0..100 {
        fleet.send(|_| confirm.clone());
        fleet.pass_time(TICK_MS)?;
        match status(fleet) {
            Some(status) if status.is_live() => return Ok(()),
            Some(_) => return Err(format!("a reservation with {left_ms} ms left has expired in an outage")),
            None => {}
        }
    }
    Err("a payment is never confirmed".into())
}

/// The nodes write a lost end back, and nodes that replace them still report the loss.
pub(super) fn lose_the_end(fleet: &mut Fleet) -> Result<(), String> {
    let before = fleet.database.server().blocks.len();
    let wins = fleet.clients.summary.wins;
    while fleet.clients.summary.wins == wins {
        sell(fleet)?;
    }
    let kept = before.saturating_sub([0, 0, 1, 5, 1_000][fleet.random.usize(..5)]).max(1);
    fleet.log_step(&format!("the database keeps {kept} blocks"));
    let lost_at = Some(Timestamp(fleet.database.server().now_ms()));
    fleet.database.server().fail_over(kept);
    fleet.pass_time(700)?;
    fleet.set_condition(Condition::Flaky);
    let is_reported = |fleet: &Fleet| {
        fleet.flows().all(|flow| flow.is_ready() && flow.settings().commits_lost_at() >= lost_at)
    };
    fleet.run_until("a lost end is not written back", is_reported)?;
    fleet.heal()?;
    fleet
        .run_until("no node vouches for a failover", |fleet| !fleet.database.server().places.has_changed())?;
    fleet.nodes().for_each(|node| fleet.discard(node));
    fleet.heal()?;
    fleet.run_until("a repaired loss is forgotten", is_reported)
}

/// All nodes report the same number of coupons while the ledger is behind.
pub(super) fn compare_backlogs(fleet: &mut Fleet) -> Result<(), String> {
    sell(fleet)?;
    fleet.pass_time(TICK_MS)?;
    fleet.ledger.plan([Fault::Fail; 200]);
    sell(fleet)?;
    fleet.pass_time(4_000)?;
    fleet.ledger.plan([]);
    let issued = Vec::from_iter(fleet.flows().map(|flow| flow.partition(SALE).issuance.issued(SALE)));
    if issued.iter().any(|count| *count != issued[0]) {
        return Err(format!("the nodes do not report the same coupons: {issued:?}"));
    }
    Ok(())
}

/// Nothing is decided after a seal, also by a node that had lost its lease, or whose append was on its way.
pub(super) fn move_the_log(fleet: &mut Fleet) -> Result<(), String> {
    fleet.cut(0);
    let stall_ms = fleet.random.u64(..6_000);
    fleet.pass_time(stall_ms)?;
    fleet.set_condition(Condition::Locked);
    claim(fleet, 1, SALE);
    fleet.pass_time(TICK_MS)?;

    fleet.log_step("the log moves to a single server");
    fleet.database.server().state = LogState::Moved;
    fleet.set_condition(Condition::Healthy);
    fleet.database.server().cut.clear();
    expect_no_wins(fleet, "a claim wins after the seal")
}

/// An empty node sells on a log that was rolled back in place. The other nodes then seal it, for their
/// successors too.
pub(super) fn diverge(fleet: &mut Fleet) -> Result<(), String> {
    let kept = fleet.database.server().blocks.len();
    claim(fleet, 1, SALE);
    fleet.pass_time(1_000)?;
    fleet.discard(0);
    fleet.nodes().skip(1).for_each(|node| fleet.cut(node));
    fleet.database.server().roll_back(kept);
    fleet.ledger.fail_over(usize::MAX);
    fleet.start(0)?;
    fleet.run_until("an empty node does not start", |fleet| fleet.flow_of(0).is_some_and(Flow::is_ready))?;
    claim(fleet, 0, SALE);
    let unnoticed_ms = fleet.random.u64(500..8_000);
    fleet.pass_time(unnoticed_ms)?;
    fleet.database.server().cut.clear();
    fleet.pass_time(1_000)?;
    expect_no_wins(fleet, "a node sells although another one has seen a loss")?;
    fleet.nodes().for_each(|node| fleet.discard(node));
    match fleet.start(0) {
        Err(why) if why == ClusterError::Waits.to_string() => Ok(()),
        started => Err(format!("a new node does not know that another one has seen a loss: {started:?}")),
    }
}

fn expect_no_wins(fleet: &mut Fleet, violation: &str) -> Result<(), String> {
    let wins = fleet.clients.summary.wins;
    for _ in 0..8 {
        sell(fleet)?;
        fleet.pass_time(500)?;
    }
    if fleet.clients.summary.wins > wins || fleet.flows().any(Flow::is_ready) {
        Err(violation.into())
    } else {
        Ok(())
    }
}
