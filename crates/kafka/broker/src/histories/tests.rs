use std::{
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    thread,
};

use super::{
    checker::{Kind, check},
    history::{Batch, Event, Fetched, History, Item},
    simulation::{Simulation, Summary},
};

/// Prints the seed when a run panics.
struct NameOnPanic(u64);

impl Drop for NameOnPanic {
    fn drop(&mut self) {
        if thread::panicking() {
            eprintln!("SEED={} cargo test -p dibs-broker histories repeats this run", self.0);
        }
    }
}

fn run_seed(seed: u64, verbose: bool) -> Summary {
    let _named = NameOnPanic(seed);
    let mut simulation = Simulation::new(seed);
    let result = simulation.run();
    if verbose {
        let history = &simulation.workload.history;
        history.batches.iter().enumerate().for_each(|(i, batch)| println!("batch {i}: {batch:?}"));
        history.events.iter().enumerate().for_each(|(i, event)| println!("event {i}: {event:?}"));
    }
    result.unwrap_or_else(|violation| panic!("{:?}: {}", violation.kind, violation.details))
}

#[test]
fn one_log_explains_everything_that_clients_see() {
    if let Some(seed) = dibs_cases::single_seed() {
        println!("{:?}", run_seed(seed, true));
        return;
    }
    let (next, seeds) = (AtomicU64::new(0), dibs_cases::seeds(1_500).end);
    let run = || {
        let mut total = Summary::default();
        while let seed @ 0.. = next.fetch_add(1, Relaxed)
            && seed < seeds
        {
            let one = run_seed(seed, false);
            total.batches += one.batches;
            total.acked += one.acked;
            total.committed += one.committed;
            total.aborted += one.aborted;
            total.fetched += one.fetched;
            total.restarts += one.restarts;
            total.segments += one.segments;
        }
        println!("{total:?}");
        total
    };
    let totals = thread::scope(|scope| {
        let threads = thread::available_parallelism().map_or(1, usize::from);
        let running: Vec<_> = (0..threads).map(|_| scope.spawn(run)).collect();
        running.into_iter().map(|one| one.join().expect("a seed failed")).collect::<Vec<_>>()
    });
    // A run in which nothing happens proves nothing.
    let least = |s: &Summary| [s.acked, s.committed, s.aborted, s.restarts, s.segments, s.fetched];
    let sums = totals.iter().map(least).fold([0; 6], |sums, one| std::array::from_fn(|i| sums[i] + one[i]));
    assert!(sums.iter().all(|sum| *sum as u64 >= seeds), "{totals:?}");
}

#[test]
fn a_seed_always_gives_the_same_history() {
    for seed in 0..20 {
        let run = || {
            let mut simulation = Simulation::new(seed);
            let is_ok = simulation.run().is_ok();
            (is_ok, format!("{:?}", simulation.workload.history))
        };
        assert_eq!(run(), run(), "{seed}");
    }
}

fn idempotent(values: std::ops::Range<u64>, transaction: Option<usize>) -> Batch {
    Batch { partition: 0, values, producer: Some(1), transaction }
}

fn fetched(committed: bool, end: u64, items: &[(u64, Item)]) -> Event {
    let from = items.first().map_or(end, |(offset, _)| *offset);
    let items = items.to_vec();
    let (partition, start) = (0, 0);
    Event::Fetched(Fetched {
        partition,
        from,
        committed,
        start,
        high_watermark: end,
        last_stable: end,
        items,
    })
}

/// A valid history: two batches of a producer, then a transaction of two batches.
fn valid() -> History {
    use Item::*;
    let all = [Record(0), Record(1), Record(2), Record(3), Record(4), Control];
    let end: Vec<_> = (0..).zip(all).collect();
    History {
        batches: vec![
            idempotent(0..2, None),
            idempotent(2..3, None),
            idempotent(3..4, Some(1)),
            idempotent(4..5, Some(1)),
        ],
        events: vec![
            Event::Sent(0),
            Event::Sent(1),
            Event::Acked { batch: 0, base: 0 },
            fetched(false, 3, &end[..3]),
            Event::Sent(1),
            Event::Acked { batch: 1, base: 2 },
            Event::Sent(2),
            Event::Acked { batch: 2, base: 3 },
            Event::Sent(3),
            Event::Acked { batch: 3, base: 4 },
            Event::EndRequested { transaction: 1, commit: true },
            fetched(true, 6, &end),
            Event::Ended { transaction: 1, commit: true },
        ],
        end: vec![end],
    }
}

/// Corrupts the valid history and returns the violation that the checker finds.
fn violation_after(corrupt: impl FnOnce(&mut History)) -> Kind {
    let mut history = valid();
    check(&history).expect("the history is valid");
    corrupt(&mut history);
    check(&history).expect_err("the history is invalid").kind
}

#[test]
fn finds_lost_records() {
    assert_eq!(violation_after(|h| h.end[0].truncate(2)), Kind::Lost);
    assert_eq!(violation_after(|h| h.events.insert(10, fetched(false, 2, &[]))), Kind::Lost);
    assert_eq!(
        violation_after(|h| h.events.insert(10, Event::OutOfRange { partition: 0, from: 1 })),
        Kind::Lost
    );
    assert_eq!(
        violation_after(|h| h.events.insert(10, Event::Deleted { partition: 0, start: 1 })),
        Kind::Lost
    );
}

#[test]
fn finds_duplicates() {
    let twice = |h: &mut History| h.end[0].push((6, Item::Record(2)));
    assert_eq!(violation_after(twice), Kind::Duplicated);
    assert_eq!(violation_after(|h| h.events.push(Event::Acked { batch: 1, base: 6 })), Kind::Duplicated);
    // Without idempotence, a batch may be in the log as often as it was sent.
    let not_idempotent = |h: &mut History| {
        h.batches[1].producer = None;
        twice(h);
    };
    let mut history = valid();
    not_idempotent(&mut history);
    check(&history).expect("the batch was sent twice");
    assert_eq!(
        violation_after(|h| {
            not_idempotent(h);
            h.end[0].push((7, Item::Record(2)));
        }),
        Kind::Duplicated
    );
}

#[test]
fn finds_reordered_and_missing_batches() {
    let without_answers = |h: &mut History| {
        h.events.clear();
        h.events.extend((0..4).map(Event::Sent));
        h.events.push(Event::EndRequested { transaction: 1, commit: true });
    };
    let swapped = |h: &mut History| {
        without_answers(h);
        h.end[0] = (0..).zip([2, 0, 1].map(Item::Record)).collect();
    };
    assert_eq!(violation_after(swapped), Kind::Reordered);
    let skipped = |h: &mut History| {
        without_answers(h);
        h.end[0] = (0..).zip([0, 1, 3, 4].map(Item::Record)).collect();
    };
    assert_eq!(violation_after(skipped), Kind::Gap);
}

#[test]
fn finds_changed_and_invented_records() {
    assert_eq!(violation_after(|h| h.end[0][1].1 = Item::Record(2)), Kind::Changed);
    assert_eq!(violation_after(|h| h.end[0][1].1 = Item::Control), Kind::Changed);
    assert_eq!(violation_after(|h| h.end[0].push((6, Item::Record(9)))), Kind::Invented);
    assert_eq!(violation_after(|h| h.events[0] = Event::Sent(1)), Kind::Invented);
}

#[test]
fn finds_missing_offsets() {
    assert_eq!(violation_after(|h| h.end[0].retain(|(offset, _)| *offset != 4)), Kind::Gap);
    let of_three = [(0, Item::Record(0)), (2, Item::Record(2))];
    assert_eq!(violation_after(|h| h.events[3] = fetched(false, 3, &of_three)), Kind::Gap);
    let mut late = fetched(false, 3, &[(1, Item::Record(1)), (2, Item::Record(2))]);
    if let Event::Fetched(fetched) = &mut late {
        fetched.from = 0;
    }
    assert_eq!(violation_after(|h| h.events[3] = late), Kind::Gap);
}

#[test]
fn finds_uncommitted_and_torn_transactions() {
    // Visible before the producer asks for the commit.
    assert_eq!(violation_after(|h| h.events.swap(10, 11)), Kind::Uncommitted);
    assert_eq!(
        violation_after(|h| h.events[12] = Event::Ended { transaction: 1, commit: false }),
        Kind::Uncommitted
    );
    // A committed record that readers are told to skip.
    assert_eq!(violation_after(|h| h.end[0][3].1 = Item::Aborted(3)), Kind::Changed);
    let one_part = |h: &mut History| {
        h.events.truncate(11);
        h.end[0][3].1 = Item::Aborted(3);
    };
    assert_eq!(violation_after(one_part), Kind::Torn);
    let left_out = |h: &mut History| {
        h.events.remove(11);
        h.end[0][3].1 = Item::Aborted(3);
    };
    assert_eq!(violation_after(left_out), Kind::Lost);
}
