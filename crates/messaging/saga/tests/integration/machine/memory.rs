//! How much memory a waiting saga needs.

use dibs_saga::LogRecord;

use crate::machine::log::{Log, machine};

/// An eighth of a million. All tables then have the same relative free space as with a million. `SAGAS`
/// changes the number.
const SAGAS: usize = 125_000;

const DEFINITION: &str = r#"
[saga.fulfil]
[[saga.fulfil.step]]
name = "charge"
command = "payments.commands"
compensate = "payments.commands"
[[saga.fulfil.step]]
name = "ship"
command = "shipping.commands"
timeout = "2h"
"#;

#[test]
fn a_saga_that_waits_for_two_hours_needs_less_than_220_bytes() {
    let mut log = Log::default();
    let mut machine = machine(&mut log, DEFINITION);
    let upgrade = log.append(0, &LogRecord::upgrade());
    log.read(upgrade, 1, |record| machine.apply(record, None));
    let next = log.end();
    log.delete(next);
    let sagas = std::env::var("SAGAS").map_or(SAGAS, |n| n.parse().expect("a number"));
    let start_saga = |i: u64| {
        // An event id and a coupon as in dibs.coupons.
        let (time, id) = (1_760_000_000_000 + i / 5, format!("fulfil:00000000-{:016}-9-{i:08}", 3 * i));
        let coupon = format!(
            r#"{{"campaign":"summer","rank":{i},"user":"u-{}","code":"{:04X}-{:04X}-{:04X}","status":"issued","partition":0,"offset":{},"claimed_at":{time}}}"#,
            i * 7_919 % 10_000_000,
            i * 31 % 65_536,
            i * 7_907 % 65_536,
            i * 104_729 % 65_536,
            i * 3,
        );
        log.append(time, &LogRecord::start("fulfil", &id, coupon.into_bytes()));
        log.append(
            time + 10,
            &LogRecord::reply(&format!("{id}/charge/execute/1"), b"{\"points\":500}".into()),
        );
        log.read(next + 2 * i, 2, |record| machine.apply(record, None));
        let end = log.end();
        log.delete(end);
    };
    let each =
        allocation_counter::measure(|| (0..sagas as u64).for_each(start_saga)).bytes_current as usize / sagas;
    println!("{each} bytes for each of {sagas} sagas");
    assert_eq!(machine.len(), sagas);
    assert!(each < 220, "{each} bytes for each saga");
}
