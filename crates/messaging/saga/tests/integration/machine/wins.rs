//! Which sagas a win concerns, and which cancellations undo them.

use dibs_saga::{Action, CouponState, LogRecord, Machine};

use crate::machine::log::{Log, machine};

const DEFINITION: &str = r#"
[saga.s]
keep = "1h"
step = [{ name = "charge", command = "t", compensate = "t" }]
"#;
const UPGRADED_AT: u64 = 5_000;

fn start(id: &str, input: &str) -> LogRecord {
    LogRecord::start("s", id, input.into())
}

/// Applies records at one time, and restores the machine from its snapshot.
fn apply(log: &mut Log, machine: &mut Machine, time: u64, records: &[LogRecord]) {
    for record in records {
        let offset = log.append(time, record);
        log.read(offset, 1, |record| machine.apply(record, None));
    }
    *machine = Machine::restore(&machine.snapshot(100).concat()).unwrap();
}

#[test]
fn a_cancellation_from_before_the_upgrade_only_keeps_a_saga_from_going_on() {
    let mut log = Log::default();
    let mut machine = machine(&mut log, DEFINITION);
    let earlier = ["completed", "running", "withheld"].map(|id| start(id, "{}"));
    apply(&mut log, &mut machine, 1_000, &earlier);
    apply(&mut log, &mut machine, 2_000, &[LogRecord::act(Action::Done, "completed", "kim")]);
    let withheld = LogRecord::withheld("withheld", "withheld/charge/execute/1", false);
    apply(&mut log, &mut machine, 6_000, &[LogRecord::upgrade_since(UPGRADED_AT), withheld]);
    // Another node starts later.
    apply(&mut log, &mut machine, 9_000, &[LogRecord::upgrade_since(9_000)]);

    let undone = |at, by| {
        let is_undone = |id| machine.win_record(id, CouponState::Cancelled { at, by }).is_some();
        ["completed", "running", "withheld"].map(is_undone)
    };
    assert_eq!(undone(UPGRADED_AT - 1, Some("staff")), [false, false, true]);
    assert_eq!(undone(UPGRADED_AT, Some("staff")), [true, true, true]);
    // A restore has found a cancelled row, which a replacement leaves too.
    assert_eq!(undone(UPGRADED_AT, None), [false, false, true]);
}

#[test]
fn a_win_concerns_the_kept_sagas_that_name_it_and_are_not_undone() {
    let mut log = Log::default();
    let mut machine = machine(&mut log, DEFINITION);
    let win = r#"{"campaign":"c","user":"kim","rank":7}"#;
    let records = [
        LogRecord::upgrade(),
        start("completed", win),
        LogRecord::act(Action::Done, "completed", "kim"),
        start("running", win),
        start("undone", win),
        LogRecord::act(Action::Compensate, "undone", "kim"),
        start("other rank", &win.replace('7', "8")),
        start("other campaign", &win.replace("\"c\"", "\"d\"")),
        start("refund", &win.replace('}', r#","status":"cancelled"}"#)),
        start("reminder", &win.replace('}', r#","status":"expired"}"#)),
    ];
    apply(&mut log, &mut machine, 1_000, &records);
    let ids = |machine: &Machine| Vec::from_iter(machine.undoable_followers("c", 7).map(|saga| saga.id));
    assert_eq!(ids(&machine), ["completed", "running"]);

    apply(&mut log, &mut machine, 3_601_000, &[LogRecord::tick(), start("in its row", "{}")]);
    assert_eq!(ids(&machine), ["running"]);
}
