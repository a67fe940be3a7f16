//! Runs the simulation with many seeds. `SEEDS=100000` sets their number. `SEED=17` repeats one seed and
//! prints its transcript on failure.

use std::{
    ops::Range,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    thread,
};

use dibs_sim::{Mutation, Summary, Violation, run, run_cluster, run_lone_node, run_on_database};

/// The server's allocator. The system's would take a tenth of the time.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// A kind of world.
#[derive(Clone, Copy)]
struct World {
    run: fn(u64, Mutation) -> Result<Summary, Violation>,
    full_count: u32,
}

impl World {
    /// The seeds of an ordinary run. Each planted bug must show among them.
    fn usual_seeds(self) -> Range<u64> {
        0..dibs_cases::count(self.full_count).into()
    }
}

/// One server with the log in its data directory.
const SERVER: World = World { run: |seed, mutation| block_on(run(seed, mutation)), full_count: 2_000 };

/// Several servers with the log in a Kafka cluster.
const CLUSTER: World =
    World { run: |seed, mutation| block_on(run_cluster(seed, mutation)), full_count: 1_200 };

/// Several servers with the log in a database.
const DATABASE: World = World { run: run_on_database, full_count: 500 };

/// One of them runs alone, while others come and go.
const LONE_NODE: World = World { run: run_lone_node, full_count: 400 };

fn block_on<T>(world: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    runtime.expect("a runtime starts").block_on(world)
}

/// Runs the seeds on all cores until `each` returns false or all are done.
fn worlds(
    world: World,
    seeds: Range<u64>,
    mutation: Mutation,
    mut each: impl FnMut(Result<Summary, Violation>) -> bool,
) {
    let (next, (results, inbox)) = (AtomicU64::new(seeds.start), std::sync::mpsc::sync_channel(64));
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, usize::from) {
            let (next, results) = (&next, results.clone());
            scope.spawn(move || {
                loop {
                    let seed = next.fetch_add(1, Relaxed);
                    if seed >= seeds.end || results.send((world.run)(seed, mutation)).is_err() {
                        return;
                    }
                }
            });
        }
        drop(results);
        for result in inbox {
            if !each(result) {
                return;
            }
        }
    });
}

/// Runs worlds without a deliberate bug.
fn run_healthy(world: World) {
    let (mut number, mut total) = (0, Summary::default());
    let seeds = dibs_cases::seeds(world.full_count);
    worlds(world, seeds, Mutation::None, |result| {
        number += 1;
        total += result.unwrap_or_else(|violation| panic!("\n{violation}"));
        true
    });
    println!("{number} worlds: {total:?}");
    // The test is useless if clients win nothing or no faults happen.
    let is_useful = total.wins > number && total.unknown > number && total.restarts > number;
    let has_rare_commands =
        total.draws.min(total.changes).min(total.reminders).min(total.admissions) > number / 50;
    assert!(is_useful && has_rare_commands || dibs_cases::single_seed().is_some());
}

#[test]
fn nothing_acknowledged_is_ever_lost() {
    run_healthy(SERVER);
}

#[test]
fn nodes_never_contradict_each_other() {
    run_healthy(CLUSTER);
}

#[test]
fn nodes_on_a_database_keep_their_promises() {
    run_healthy(DATABASE);
}

/// With this seed, a partition moves to another node just before the ledger rejects all writes.
#[test]
fn a_node_that_cannot_acquire_the_ledger_counts_the_last_rows_of_its_predecessor() {
    run_on_database(513_643_599, Mutation::None).unwrap_or_else(|violation| panic!("\n{violation}"));
}

#[test]
fn each_broken_promise_of_nodes_on_a_database_is_found_out() {
    for (mutation, violation) in [
        (Mutation::WritesUnchecked, "is ready, and cannot write"),
        (Mutation::SealIgnored, "after the seal"),
        (Mutation::ReadPrecedesCommit, "after the seal"),
        (Mutation::LossKeptOnNode, "has seen a loss"),
        (Mutation::DeadlineIgnored, "expired in an outage"),
        (Mutation::DeadNodesForgotten, "expired in an outage"),
        (Mutation::ProgressUnshared, "do not report the same"),
        (Mutation::PlaceIgnored, "has two owners"),
    ] {
        find_violation(DATABASE, mutation, |what| what.contains(violation));
    }
}

#[test]
fn a_lone_node_asks_nobody_and_misses_no_acknowledged_win() {
    worlds(LONE_NODE, dibs_cases::seeds(LONE_NODE.full_count), Mutation::None, |result| {
        let summary = result.unwrap_or_else(|violation| panic!("\n{violation}"));
        assert!(summary.wins > 0, "{summary:?}");
        true
    });
}

#[test]
fn a_node_that_only_believes_to_be_alone_is_found_out() {
    for mutation in [Mutation::JoinUnannounced, Mutation::LeaseExpiresEarly] {
        find_violation(LONE_NODE, mutation, |what| what.contains("is not found"));
    }
}

/// Returns the first violation that the mutation causes and `is_meant` accepts.
fn find_violation(world: World, mutation: Mutation, mut is_meant: impl FnMut(&str) -> bool) {
    let mut found = None;
    worlds(world, world.usual_seeds(), mutation, |result| {
        found = result.err().filter(|violation| is_meant(&violation.what));
        found.is_none()
    });
    let violation = found.unwrap_or_else(|| panic!("the worlds with {mutation:?} did not show its fault"));
    println!("{mutation:?}: SEED={} {}", violation.seed, violation.what);
}

/// The simulation must detect this: the disk loses acknowledged records.
#[test]
fn a_disk_that_does_not_sync_is_found_out() {
    find_violation(SERVER, Mutation::FsyncIgnored, |what| what.starts_with("lost: a client was told"));
}

/// The simulation must detect this: a replaced issuer writes rows a second time.
#[test]
fn a_ledger_without_fencing_is_found_out() {
    for world in [SERVER, CLUSTER] {
        find_violation(world, Mutation::EpochIgnored, |what| what.contains("ledger"));
    }
}

/// The simulation must detect this: a caller gets the verdict of another record.
#[test]
fn nodes_without_tickets_are_found_out() {
    find_violation(CLUSTER, Mutation::TicketsIgnored, |what| what.ends_with("is another's"));
}

/// The simulation must detect this: a node that is behind does not find what another one has acknowledged.
#[test]
fn nodes_that_answer_from_an_old_copy_are_found_out() {
    let mut missing = vec!["is not found", "is unknown", "its retry is told"];
    worlds(CLUSTER, CLUSTER.usual_seeds(), Mutation::EndIgnored, |result| {
        if let Err(violation) = result {
            missing.retain(|fault| !violation.what.contains(fault));
        }
        !missing.is_empty()
    });
    assert_eq!(missing, [""; 0], "the worlds with old copies did not show these faults");
}

/// The simulation must detect this: under rules 1 a late retry changes something.
#[test]
fn simulation_detects_the_faults_of_rules_1() {
    let mut missing = vec!["the retry", "not open yet", "has no codes for"];
    worlds(SERVER, SERVER.usual_seeds(), Mutation::OldRules, |result| {
        if let Err(violation) = result {
            missing.retain(|fault| !violation.what.contains(fault));
        }
        !missing.is_empty()
    });
    assert_eq!(missing, [""; 0], "the worlds with the old rules did not show these faults");
}

#[test]
fn same_seed_gives_the_same_summary() {
    for seed in dibs_cases::seeds(40) {
        for world in [SERVER, CLUSTER, DATABASE] {
            let again =
                || (world.run)(seed, Mutation::None).unwrap_or_else(|violation| panic!("\n{violation}"));
            assert_eq!(again(), again());
        }
    }
}
