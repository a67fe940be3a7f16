//! Rules at their exact limits, and queries on a campaign.

use std::assert_matches;

use dibs_decide::{Campaign, CampaignChange, ChangeKind, LatestClaim, Phase, Record, State, Status};
use dibs_model::{
    Timestamp, Verdict,
    limits::{CHANGES, REQUEST_KEYS, RESTOCK_KEYS, STOCK},
};

/// A partition with the single campaign `c`.
struct Log(State);

impl Log {
    fn new(create: &str) -> Log {
        let mut log = Log(State::new(1));
        assert_eq!(log.apply(0, "not a command"), Verdict::Malformed);
        assert_eq!(log.apply(0, &format!(r#"{{"type":"create","title":"t",{create}}}"#)), Verdict::Created);
        log
    }

    fn apply(&mut self, time: i64, value: &str) -> Verdict {
        self.apply_as("", time, value)
    }

    fn apply_as(&mut self, actor: &str, time: i64, value: &str) -> Verdict {
        let (offset, timestamp) = (self.0.next_offset(), Timestamp(time));
        let (key, value) = (Some(&b"c"[..]), Some(value.as_bytes()));
        self.0.apply_record(Record { offset, timestamp, key, value, actor, revision: None }, &mut Vec::new())
    }

    fn campaign(&self) -> &Campaign {
        self.0.campaign("c").unwrap()
    }

    fn restart(&mut self) {
        self.0 = State::restore(&self.0.snapshot(), 2).unwrap();
    }
}

fn claim(user: impl std::fmt::Display) -> String {
    format!(r#"{{"type":"claim","user":"{user}"}}"#)
}

#[test]
fn reservation_is_valid_until_its_deadline_inclusive() {
    for rules in [1, 2] {
        let mut log = Log::new(&format!(r#""rules":{rules},"stock":3,"hold_seconds":10"#));
        for user in ["ann", "bob", "cho"] {
            log.apply(5, &claim(user));
        }
        assert_eq!(log.campaign().first_deadline(), Some((1, Timestamp(10_005))));
        assert_eq!(log.apply(10_005, r#"{"type":"expire","rank":1}"#), Verdict::NotExpired);
        assert_eq!(log.apply(10_005, r#"{"type":"confirm","user":"ann"}"#), Verdict::Confirmed { rank: 1 });
        assert_eq!(log.apply(10_006, r#"{"type":"confirm","user":"bob"}"#), Verdict::Expired { rank: 2 });
        assert_eq!(log.apply(10_006, r#"{"type":"expire","rank":3}"#), Verdict::Expired { rank: 3 });
    }
}

#[test]
fn released_units_count_towards_the_stock_limit() {
    let mut log = Log::new(r#""stock":2"#);
    log.apply(1, &claim("ann"));
    log.apply(1, &claim("bob"));
    log.apply(1, r#"{"type":"cancel","user":"ann"}"#);
    let restock = |units| format!(r#"{{"type":"restock","units":{units}}}"#);
    assert_eq!(log.apply(2, &restock(STOCK - 2)), Verdict::StockLimit);
    assert_eq!(log.apply(2, &restock(STOCK - 3)), Verdict::Restocked { stock: STOCK - 1 });
    assert_eq!(log.apply(2, &restock(1)), Verdict::StockLimit);
}

#[test]
fn restock_with_a_known_request_key_adds_nothing() {
    let mut log = Log::new(r#""stock":1"#);
    let restock = |key| format!(r#"{{"type":"restock","units":1,"key":"k{key}"}}"#);
    for key in 0..=RESTOCK_KEYS {
        assert_eq!(log.apply(1, &restock(key)), Verdict::Restocked { stock: key as u64 + 2 });
    }
    assert_eq!(log.apply(1, &restock(1)), Verdict::Restocked { stock: 3 });
    assert_eq!(log.campaign().restocked("k1"), Some(3));
    assert_eq!((log.campaign().restocked("k0"), log.campaign().restocked("")), (None, None));
    assert_eq!(log.apply(1, &restock(0)), Verdict::Restocked { stock: RESTOCK_KEYS as u64 + 3 });
}

#[test]
fn user_requests_do_not_displace_operator_requests() {
    let mut log = Log::new(r#""rules":2,"stock":1"#);
    log.apply(1, &claim("ann"));
    log.apply(1, r#"{"type":"pause","key":"p"}"#);
    log.apply(1, r#"{"type":"resume","key":"r"}"#);
    let cancel = |key| format!(r#"{{"type":"cancel","user":"ann","key":"k{key}"}}"#);
    for key in 0..=REQUEST_KEYS {
        assert_eq!(log.apply(1, &cancel(key)), Verdict::Cancelled);
    }
    assert_eq!(log.apply(1, r#"{"type":"pause","key":"p"}"#), Verdict::Done);
    assert!(!log.campaign().is_paused());
    // Ann wins again. Stored idempotency keys still refer to her first win. The forgotten key counts as new
    // and refers to her latest win.
    let mut log = Log::new(r#""rules":2,"stock":2,"per_user_limit":2"#);
    log.apply(1, &claim("ann"));
    for key in 0..=REQUEST_KEYS {
        log.apply(1, &cancel(key));
    }
    log.apply(2, r#"{"type":"claim","user":"ann","key":"2"}"#);
    log.apply(3, &cancel(1));
    assert_eq!(log.campaign().win_by_rank(2).unwrap().status, Status::Won);
    log.apply(3, &cancel(0));
    assert_eq!(log.campaign().win_by_rank(2).unwrap().status, Status::Cancelled);
}

#[test]
fn history_names_the_api_key_of_every_change() {
    for rules in [1, 2] {
        let mut log = Log::new(&format!(r#""rules":{rules},"stock":3,"imported_codes":true"#));
        for line in [
            r#"{"type":"restock","units":2,"key":"r"}"#,
            r#"{"type":"codes","imported":5}"#,
            r#"{"type":"pause"}"#,
            r#"{"type":"resume"}"#,
            r#"{"type":"close"}"#,
        ] {
            // The repeated command changes nothing and must not appear in the history.
            log.apply_as("shop", 7, line);
            log.apply_as("shop", 7, line);
        }
        log.restart();
        assert_eq!(log.campaign().imported_codes(), 5);
        let changes: Vec<CampaignChange> =
            log.campaign().changes().map(|change| CampaignChange { offset: 0, ..change.clone() }).collect();
        let change = |kind| CampaignChange {
            offset: 0,
            at: Timestamp(7),
            kind,
            actor: "shop".into(),
            per: Default::default(),
            round_start: None,
        };
        let created = CampaignChange {
            offset: 0,
            at: Timestamp(0),
            kind: ChangeKind::Create,
            actor: "".into(),
            per: Default::default(),
            round_start: None,
        };
        let expected = [
            created,
            change(ChangeKind::Restock { units: 2 }),
            change(ChangeKind::Codes { imported: 5 }),
            change(ChangeKind::Pause),
            change(ChangeKind::Resume),
            change(ChangeKind::Close),
        ];
        assert_eq!(changes, expected);
        let names: Vec<_> = changes.iter().map(|c| c.kind.name()).collect();
        assert_eq!(names, ["create", "restock", "codes", "pause", "resume", "close"]);
    }
}

#[test]
fn history_keeps_the_latest_changes() {
    let mut log = Log::new(r#""stock":1"#);
    for _ in 0..CHANGES {
        log.apply(1, r#"{"type":"restock","units":1}"#);
    }
    assert_eq!(log.campaign().changes().len(), CHANGES);
    assert!(log.campaign().changes().all(|c| c.kind == ChangeKind::Restock { units: 1 }));
}

#[test]
fn win_names_the_api_key_that_redeemed_or_cancelled_it() {
    let mut log = Log::new(r#""stock":4"#);
    for user in ["ann", "bob", "cho", "dan"] {
        log.apply_as("app", 1, &claim(user));
    }
    log.apply_as("till 7", 2, r#"{"type":"redeem","rank":1,"by":"kim"}"#);
    log.apply_as("desk", 2, r#"{"type":"cancel","user":"bob"}"#);
    log.apply_as("till 7", 2, r#"{"type":"redeem","rank":3,"by":"kim"}"#);
    log.apply_as("desk", 2, r#"{"type":"unredeem","rank":3}"#);
    log.apply_as("", 2, r#"{"type":"cancel","user":"dan"}"#);
    log.restart();
    assert!((1..=4).all(|rank| log.campaign().win_by_rank(rank).unwrap().issued));
    let actors = [1, 2, 3, 4].map(|rank| log.campaign().actor(rank).map(str::to_owned));
    assert_eq!(actors, [Some("till 7".into()), Some("desk".into()), None, None]);
}

#[test]
fn latest_claim_reports_its_state() {
    for rules in [1, 2] {
        let mut log = Log::new(&format!(r#""rules":{rules},"stock":1,"per_user_limit":2,"waitlist":3"#));
        assert!(log.campaign().latest_claim("ann").is_none());
        log.apply(1, &claim("ann"));
        let has_won = |log: &Log| matches!(log.campaign().latest_claim("ann"), Some(LatestClaim::Won(win)) if win.rank == 1);
        assert!(has_won(&log));
        log.apply(1, &claim("bob"));
        log.apply(1, r#"{"type":"claim","user":"ann","key":"2"}"#);
        assert_eq!(log.campaign().latest_claim("ann"), Some(LatestClaim::Waiting { position: 2 }));
        log.apply(2, r#"{"type":"cancel","user":"ann"}"#);
        log.restart();
        assert_eq!(log.campaign().latest_claim("ann"), Some(LatestClaim::Left));
        assert_eq!(log.campaign().cancelled_win("ann", ""), None);
        log.apply(2, r#"{"type":"cancel","user":"ann","rank":1}"#);
        // Bob came from the waitlist and has rank 2.
        log.apply(3, r#"{"type":"cancel","user":"bob"}"#);
        assert_eq!(log.campaign().cancelled_win("bob", "").unwrap().rank, 2);
    }
}

#[test]
fn cancelled_win_is_found_by_request_key() {
    let mut log = Log::new(r#""rules":2,"stock":1,"per_user_limit":3,"waitlist":3"#);
    log.apply(1, &claim("ann"));
    log.apply(1, r#"{"type":"claim","user":"ann","key":"2"}"#);
    log.apply(2, r#"{"type":"cancel","user":"ann","key":"line"}"#);
    log.apply(2, r#"{"type":"cancel","user":"ann","rank":1}"#);
    log.apply(3, r#"{"type":"claim","user":"ann","key":"3"}"#);
    log.apply(4, r#"{"type":"cancel","user":"ann","key":"win"}"#);
    log.apply(5, r#"{"type":"claim","user":"ann","key":"4"}"#);
    let cancelled_rank = |key| log.campaign().cancelled_win("ann", key).map(|win| win.rank);
    assert_eq!(
        [cancelled_rank("line"), cancelled_rank("win"), cancelled_rank("new")],
        [None, Some(2), Some(3)]
    );
}

#[test]
fn display_phase_shows_pause_and_close_before_the_opening() {
    for rules in [1, 2] {
        let mut log = Log::new(&format!(r#""rules":{rules},"stock":1,"opens_at":100,"closes_at":200"#));
        let display_phase = |log: &Log, time| log.campaign().display_phase_at(Timestamp(time));
        assert_eq!(
            [99, 100, 199, 200].map(|t| display_phase(&log, t).name()),
            ["scheduled", "open", "open", "closed"]
        );
        log.apply(1, r#"{"type":"pause"}"#);
        assert_eq!([99, 100, 200].map(|t| display_phase(&log, t).name()), ["paused", "paused", "closed"]);
        assert_eq!(log.campaign().phase_at(Timestamp(99)), [Phase::Scheduled, Phase::Paused][rules - 1]);
        assert_eq!(log.campaign().phase_at(Timestamp(200)), [Phase::Paused, Phase::Closed][rules - 1]);
        log.apply(1, r#"{"type":"close"}"#);
        assert_eq!(display_phase(&log, 99), Phase::Closed);
    }
}

#[test]
fn campaign_totals_follow_its_commands() {
    let mut log = Log::new(r#""stock":3,"hold_seconds":10,"waitlist":2"#);
    for user in ["ann", "bob", "cho", "dan", "eve"] {
        log.apply(5, &claim(user));
    }
    log.apply(6, r#"{"type":"confirm","user":"ann"}"#);
    log.apply(7, r#"{"type":"redeem","rank":1,"by":"till"}"#);
    let c = log.campaign();
    assert_eq!((c.id().as_str(), c.created(), c.stock(), c.free()), ("c", 1, 3, 0));
    assert_eq!(
        (c.live(), c.reserved(), c.ranks(), c.waiting(), c.has_waitlist_capacity()),
        (3, 2, 3, 2, false)
    );
    assert_eq!((c.position_of("dan"), c.position_of("ann")), (Some(1), None));
    assert!(!c.is_closed() && !c.is_paused());
    assert_eq!([1, 2].map(|rank| c.win_by_rank(rank).unwrap().issued), [true, false]);
    assert_eq!((c.confirm_by(1), c.confirm_by(2)), (None, Some(Timestamp(10_005))));
    assert_eq!(c.deadlines().map(|(rank, _)| rank).collect::<Vec<_>>(), [2, 3]);
    assert_eq!(c.redemption(1).map(|r| (&*r.by, r.at)), Some(("till", Timestamp(7))));
    assert_eq!(c.display_phase_at(Timestamp(7)).name(), "sold_out");
    assert_eq!((log.0.now(), log.0.next_offset(), log.0.campaigns().len()), (Timestamp(7), 9, 1));
    log.apply(8, r#"{"type":"pause"}"#);
    assert!(!log.campaign().is_closed() && log.campaign().is_paused());
    log.apply(8, r#"{"type":"close"}"#);
    assert!(log.campaign().is_closed());
    let names = [Status::Reserved, Status::Won, Status::Redeemed, Status::Cancelled, Status::Expired]
        .map(Status::name);
    assert_eq!(names, ["held", "won", "redeemed", "cancelled", "expired"]);
}

#[test]
#[should_panic(expected = "offset 0 comes after 1 has been applied")]
fn repeated_offset_panics() {
    let mut state = State::new(1);
    let record =
        Record { offset: 0, timestamp: Timestamp(0), key: None, value: None, actor: "", revision: None };
    state.apply_record(record, &mut Vec::new());
    state.apply_record(record, &mut Vec::new());
}

#[test]
fn a_reduction_of_one_store_never_takes_from_another_after_a_lower_limit() {
    let limits = |max: &str| format!(r#""campaign_limits":[{{"per":["round","store"],"max":{max}}}]"#);
    let rounds = r#""campaign_rounds":{"every_seconds":60,"count":2},"campaign_choices":{"store":["a","b"]}"#;
    let mut log = Log::new(&format!(r#""rules":7,"stock":40,{rounds},{}"#, limits("10")));
    let reduce = r#"{"type":"brake","brake":"reduce","units":8,"per":{"round":"2","store":"a"}}"#;
    let change = format!(r#"{{"type":"change",{}}}"#, limits(r#"{"by":"round","1":10,"*":3}"#));
    assert_eq!([log.apply(1, reduce), log.apply(1, &change)], [Verdict::Done; 2]);
    assert_eq!((log.campaign().available(2), log.campaign().left(Timestamp(0), 2).all), (3, 3));
}

/// The hall is large, so that work for each seat at each win would exceed the time limit of the stage.
#[test]
fn a_hall_with_a_closed_row_sells_out_with_its_last_open_seat() {
    const SIDE: u64 = 500;
    let names = serde_json::json!(Vec::from_iter((0..SIDE).map(|number| number.to_string())));
    let choices = format!(r#""campaign_choices":{{"row":{names},"seat":{names}}}"#);
    let limits = r#""campaign_limits":[{"per":["row","seat"],"max":1}]"#;
    let mut log = Log::new(&format!(r#""rules":10,"stock":{},{choices},{limits}"#, SIDE * SIDE));
    assert_eq!(log.apply(1, r#"{"type":"brake","brake":"close_part","per":{"row":"0"}}"#), Verdict::Done);

    for number in SIDE..SIDE * SIDE {
        let choice = format!(r#"{{"row":"{}","seat":"{}"}}"#, number / SIDE, number % SIDE);
        let claim = format!(r#"{{"type":"claim","user":"{number}","claim_wish":{{"choice":{choice}}}}}"#);
        assert_matches!(log.apply(number as i64, &claim), Verdict::Won { .. });
    }
    let last = (SIDE * SIDE - 1) as i64;
    assert_eq!(log.apply(last + 1, &format!(r#"{{"type":"cancel","user":"{SIDE}"}}"#)), Verdict::Cancelled);

    let sell_out = log.campaign().first_sell_out(Timestamp(last + 1));
    assert_eq!(sell_out, Some((Timestamp(last), SIDE * (SIDE - 1))));
}
