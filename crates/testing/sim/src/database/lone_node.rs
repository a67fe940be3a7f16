//! A node runs alone, while others join, are suspended, or renew their leases slowly.

use dibs_model::Verdict;

use super::{
    fleet::{Fleet, TICK_MS},
    incidents::{SALE, claim, create_campaigns},
};
use crate::clients::{Action, Request};

/// Time between two looks for new wins, in ms. It is far below the idle poll of a node.
const STEP_MS: u64 = 20;

/// A lone node asks the database nothing, and still knows each win that another node has acknowledged.
pub(super) fn come_and_go(fleet: &mut Fleet) -> Result<(), String> {
    fleet.heal()?;
    create_campaigns(fleet)?;
    fleet.nodes().skip(1).for_each(|node| fleet.kill(node));
    fleet.pass_time(7_000)?;
    expect_no_reads(fleet)?;

    let ms = fleet.random.u64(1..1_000);
    fleet.pass_time(ms)?;
    fleet.start(1)?;
    sell_and_ask(fleet, 1, 3_000)?;

    for _ in 0..2 {
        // Its lease may expire, so that the other node runs alone for a while.
        let node = fleet.random.usize(..2);
        let ms = fleet.random.u64(1_000..7_000);
        claim(fleet, node, SALE);
        if fleet.random.bool() {
            let head_start = fleet.random.u64(1..5);
            fleet.pass_time(head_start)?;
            fleet.set_paused(node, true);
            sell_and_ask(fleet, 1 - node, ms)?;
            fleet.set_paused(node, false);
            ask_for_latest_wins(fleet, fleet.clients.history.answered.len().saturating_sub(3));
        } else {
            fleet.log_step(&format!("the commits of node {node} take up to {ms} ms"));
            fleet.database.server().slow.insert(node, ms);
            sell_and_ask(fleet, node, 8_000)?;
            fleet.database.server().slow.clear();
        }
        sell_and_ask(fleet, node, 3_000)?;
    }
    fleet.heal()
}

fn expect_no_reads(fleet: &mut Fleet) -> Result<(), String> {
    for _ in 0..30 {
        // No time passes during a question, so no statement can have had a reply.
        let answers = fleet.clients.summary.answers;
        ask(fleet, 0, "nobody");
        if fleet.clients.summary.answers == answers {
            return Err("a lone node asks the database before it answers".into());
        }
        fleet.pass_time(TICK_MS)?;
    }
    Ok(())
}

/// Claims on one node now and then. As soon as a claim wins, its user asks all nodes for the coupon.
fn sell_and_ask(fleet: &mut Fleet, node: usize, ms: u64) -> Result<(), String> {
    for step in 0..ms / STEP_MS {
        // After a second without a block, nodes poll slowly.
        if step % (12 * TICK_MS / STEP_MS) == 0 {
            claim(fleet, node, SALE);
        }

        let known = fleet.clients.history.answered.len();
        fleet.pass_time(STEP_MS)?;
        ask_for_latest_wins(fleet, known);
    }
    Ok(())
}

fn ask_for_latest_wins(fleet: &mut Fleet, first_answer: usize) {
    let answers = fleet.clients.history.answered[first_answer..].iter();
    let wins = answers.filter(|one| *one.campaign == *SALE && matches!(one.verdict, Verdict::Won { .. }));
    let winners = Vec::from_iter(wins.filter_map(|win| win.claim.clone()));
    for (user, _) in winners {
        fleet.nodes().for_each(|node| ask(fleet, node, &user));
    }
}

fn ask(fleet: &mut Fleet, node: usize, user: &str) {
    fleet.send_to(node, Request { campaign: SALE.into(), action: Action::Show { user: user.into() } });
}
