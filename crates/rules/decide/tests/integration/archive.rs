//! Archiving a campaign frees its memory and changes nothing else.

use std::sync::{Arc, Mutex};

use dibs_decide::{Archive, CampaignIndex, Event, Record, State};
use dibs_model::{Timestamp, Verdict};
use proptest::prelude::*;

#[derive(Default)]
struct Disk {
    bytes: Mutex<Vec<u8>>,
    is_full: bool,
}

impl Archive for Disk {
    fn append(&self, more: &[u8]) -> Option<u64> {
        let mut bytes = self.bytes.lock().unwrap();
        bytes.extend(more);
        (!self.is_full).then(|| (bytes.len() - more.len()) as u64)
    }

    fn read(&self, position: u64, out: &mut [u8]) {
        out.copy_from_slice(&self.bytes.lock().unwrap()[position as usize..][..out.len()]);
    }
}

fn day(number: u32) -> Timestamp {
    Timestamp(1).plus_days(number)
}

fn apply(state: &mut State, timestamp: Timestamp, members: &str) -> (Verdict, Vec<(CampaignIndex, Event)>) {
    let (value, mut events) = (format!("{{\"type\":{members}}}"), Vec::new());
    let record =
        Record { actor: "shop", ..Record::new(state.next_offset(), timestamp, b"c", value.as_bytes()) };
    let verdict = state.apply_record(record, &mut events);
    assert_ne!(verdict, Verdict::Malformed, "{value}");
    (verdict, events)
}

/// `u0` has the only unit, and `u1` waits.
fn sold_out(hold: u32) -> State {
    let mut state = State::new(1);
    let create = format!(r#""create","rules":4,"title":"t","stock":1,"waitlist":2,"hold_seconds":{hold}"#);
    for command in [&*create, r#""claim","user":"u0""#, r#""claim","user":"u1""#] {
        apply(&mut state, day(0), command);
    }
    state
}

fn stays(state: &mut State, now: Timestamp) -> bool {
    state.archive_idle(&(Arc::new(Disk::default()) as _), now, 0);
    state.campaigns()[0].is_in_memory()
}

#[test]
fn a_campaign_leaves_memory_30_days_after_its_last_command() {
    let mut state = sold_out(0);
    assert_eq!([29, 30].map(|n| stays(&mut state, day(n))), [true, false]);
    apply(&mut state, day(40), r#""redeem","rank":1,"by":"till""#);
    assert_eq!([69, 70].map(|n| stays(&mut state, day(n))), [true, false]);
    assert!(stays(&mut sold_out(60), day(70)), "a reservation is due");
}

#[test]
fn an_old_campaign_is_current_again_after_a_restock() {
    let is_current = |state: &State, today| state.current_after("", day(today)).count() == 1;
    let mut state = sold_out(0);
    assert_eq!([29, 30].map(|today| is_current(&state, today)), [true, false]);
    assert!(!stays(&mut state, day(30)) && !is_current(&state, 30));
    apply(&mut state, day(40), r#""restock","units":5"#);
    assert!(is_current(&state, 400), "it is open");
}

#[test]
fn only_a_search_for_its_own_users_loads_a_campaign_for_one_pass() {
    let mut state = sold_out(0);
    assert!(!stays(&mut state, day(30)));
    assert!(state.campaigns()[0].load_for("other").is_none());
    assert_eq!(state.campaigns()[0].load_for("u1").unwrap().position_of("u1"), Some(1));
    assert_eq!([30, 30].map(|n| stays(&mut state, day(n))), [true, false]);
}

#[test]
fn a_start_archives_old_campaigns_unless_the_disk_is_full() {
    for is_full in [false, true] {
        let disk: Arc<dyn Archive> = Arc::new(Disk { is_full, ..Disk::default() });
        let state = State::restore_with(&sold_out(0).snapshot(), 2, Some((&disk, day(30)))).unwrap();
        assert_eq!(state.campaigns()[0].is_in_memory(), is_full);
    }
}

#[test]
#[should_panic(expected = "the disk has damaged")]
fn a_damaged_archive_gives_no_verdict() {
    let (mut state, disk) = (sold_out(0), Arc::new(Disk::default()));
    state.archive_idle(&(disk.clone() as _), day(30), 0);
    disk.bytes.lock().unwrap()[4] ^= 1;
    state.campaign("c");
}

const COMMAND: &str = concat!(
    r#""(claim|cancel|confirm)","user":"u[0-4]","key":"[ab]"|"redeem","rank":[1-4],"by":"t","key":"[ab]"|"#,
    r#""(unredeem|expire)","rank":[1-4]|"restock","units":1,"key":"[ab]"|"(pause|resume|open|remind|close)""#
);

proptest! {
    #[test]
    fn archiving_changes_no_verdict_event_or_snapshot(hold in 0..2u32, steps in prop::collection::vec((COMMAND, 0..2u32), 1..40)) {
        let (mut plain, mut archived, mut today) = (sold_out(hold), sold_out(hold), 0);
        for (command, months) in steps {
            today += months * 30;
            stays(&mut archived, day(today));
            prop_assert_eq!(archived.snapshot(), plain.snapshot());
            let (campaign, summary) = (plain.at(0), archived.campaigns()[0].summary());
            prop_assert_eq!(summary, campaign.summary());
            let issued = (1..=campaign.ranks()).filter(|rank| campaign.win_by_rank(*rank).unwrap().issued);
            prop_assert_eq!(summary.coupons, issued.count() as u64);
            prop_assert_eq!(apply(&mut archived, day(today), &command), apply(&mut plain, day(today), &command));
        }
    }
}
