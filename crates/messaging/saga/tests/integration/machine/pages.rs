//! Pages of the list, compared with a look at every saga.

use dibs_saga::{Cursor, Filter, LogRecord, SagaState};

use crate::machine::log::{Log, machine};

#[test]
fn pages_and_counts_stay_exact_while_sagas_start_end_and_are_removed() {
    let (mut log, mut rng) = (Log::default(), fastrand::Rng::with_seed(1));
    let mut machine = machine(
        &mut log,
        "[saga.s]\nkeep = \"1h\"\nstep = [{ name = \"pay\", command = \"p\", timeout = \"9days\" }]",
    );
    for n in 0..8_000_u64 {
        let time = n / 7 * 10_000;
        log.append(time, &LogRecord::start("s", &n.to_string(), b"{}".into()));
        let reply =
            rng.choice(["{}", "{}", r#"{"error":"bank closed"}"#, r#"{"error":"bank busy"}"#]).unwrap();
        log.append(time, &LogRecord::reply(&format!("{}/pay/execute/1", rng.u64(..=n)), reply.into()));
        log.append(time, &LogRecord::tick());
        log.read(machine.next_offset(), 3, |record| machine.apply(record, None));
        if n < 1_500 || n % 100 > 0 {
            continue;
        }
        let state = rng.choice([None, Some(SagaState::Running), Some(SagaState::Completed)]).unwrap();
        let started_before = rng.bool().then(|| rng.u64(..time));
        let error = rng.choice([None, Some("bank"), Some("closed")]).unwrap().map(str::to_owned);
        let mut all: Vec<_> =
            (0..=n).filter_map(|id| Some(machine.history(&id.to_string())?.summary)).collect();
        all.retain(|s| {
            state.is_none_or(|state| s.state == state) && s.started <= started_before.unwrap_or(time)
        });
        all.retain(|s| error.as_ref().is_none_or(|text| s.error.as_ref().is_some_and(|e| e.contains(text))));
        all.sort_by_key(|saga| (saga.started, saga.id.clone()));
        let (filter, mut after) = (Filter { state, error, started_before, ..Filter::default() }, None);
        for (number, page) in all.chunks(200).enumerate() {
            assert_eq!(
                machine.select(&filter, after.as_ref(), 200),
                (all.len() - number * 200, page.to_vec())
            );
            after = page.last().map(|last| Cursor { started: last.started, id: last.id.clone() });
        }
    }
    assert!((3_000..7_000).contains(&machine.len()), "{}", machine.len());
}
