//! Nodes whose log is in a database. They run the real follower, lease and repair, on a `fake` of the SQL.
//!
//! `fleet` runs the nodes. This file has the random schedule, and `incidents` has one story for each promise
//! of this mode. `restore` has the longest. `lone_node` is a world of its own.

mod fake;
mod fleet;
mod incidents;
mod lone_node;
mod restore;

use std::sync::Arc;

pub use self::fake::FakeDatabase;
use self::{fake::Condition, fleet::Fleet};
use crate::{Mutation, Summary, Violation, clients::Clients};

pub(crate) fn run(seed: u64, mutation: Mutation) -> Result<Summary, Violation> {
    run_story(seed, mutation, run_schedule)
}

pub(crate) fn run_lone_node(seed: u64, mutation: Mutation) -> Result<Summary, Violation> {
    run_story(seed, mutation, lone_node::come_and_go)
}

fn run_story(
    seed: u64,
    mutation: Mutation,
    story: fn(&mut Fleet) -> Result<(), String>,
) -> Result<Summary, Violation> {
    // By default, the order of tasks depends on how often the runtime has been idle, and so on the speed of
    // its blocking threads.
    let runtime = tokio::runtime::Builder::new_current_thread()
        .global_queue_interval(1)
        .enable_time()
        .start_paused(true)
        .build();
    let runtime = Arc::new(runtime.expect("a runtime starts"));
    let _entered = runtime.enter();
    let mut fleet = Fleet::new(runtime.clone(), seed, mutation);
    match story(&mut fleet) {
        Ok(()) => Ok(fleet.clients.totals()),
        Err(what) => Err(Violation { seed, what, transcript: fleet.clients.transcript }),
    }
}

fn run_schedule(fleet: &mut Fleet) -> Result<(), String> {
    fleet.heal()?;
    incidents::create_campaigns(fleet)?;
    for index in 0..fleet.clients.campaigns.len() {
        fleet.send(|clients| clients.creation(index, false));
    }
    for _ in 0..3 {
        for _ in 0..fleet.random.u32(40..120) {
            step(fleet)?;
        }
        fleet.heal()?;
        match fleet.random.u32(..5) {
            0 | 1 => incidents::pay_during_outage(fleet)?,
            2 | 3 => incidents::lose_the_end(fleet)?,
            _ => incidents::compare_backlogs(fleet)?,
        }
    }
    fleet.heal()?;
    match fleet.random.u32(..4) {
        0 => incidents::move_the_log(fleet),
        1 => incidents::diverge(fleet),
        _ => restore::restore_a_dump(fleet),
    }
}

fn step(fleet: &mut Fleet) -> Result<(), String> {
    let node = fleet.random_node();
    match fleet.random.u32(..100) {
        0..34 => fleet.send(Clients::next_claim),
        34..44 => fleet.send(Clients::next_command),
        44..52 => fleet.send(Clients::next_query),
        52 | 53 => fleet.import_codes(node),
        54..84 => {
            let most = [20, 20, 50, 100, 100, 1_000, 8_000][fleet.random.usize(..7)];
            let ms = fleet.random.u64(1..most);
            fleet.pass_time(ms)?;
        }
        84 | 85 => fleet.begin_outage(),
        86..90 => fleet.set_condition(Condition::Flaky),
        90..93 => fleet.set_condition(Condition::Healthy),
        93 | 94 => fleet.crash(node),
        95..99 => drop(fleet.start(node)),
        _ => fleet.cut(node),
    }
    Ok(())
}
