use core::assert_matches;

use alloc::{
    boxed::Box,
    string::{String, ToString},
};

use proptest::prelude::*;

use super::*;
use crate::{
    IntakeFormat, IntakeTopic, RULES, Setting, Timestamp, Validity,
    campaign::{Kind, Value},
    limits,
};

#[test]
#[expect(clippy::too_many_lines, reason = "it is one table, with a row for each sample")]
fn command_json_equals_the_stored_samples() {
    let opens_at = Timestamp(1_700_000_000_000);
    let spec = CampaignSpec { rules: 1, opens_at, ..CampaignSpec::new("Summer", 1_000) };
    let long = IntakeTopic { since_opening: false, ..IntakeTopic::new("coupon_create", IntakeFormat::Long) };
    let since_opening = Some(IntakeTopic { since_opening: true, ..long.clone() });
    let lines = [
        Command::Create(Box::new(spec.clone())),
        Command::Create(Box::new(CampaignSpec { intake: Some(long), ..spec.clone() })),
        Command::claim("u", ""),
        Command::claim("u\"", "k"),
        Command::confirm("u", Some(3), ""),
        Command::cancel("u", None, ""),
        Command::Expire { rank: 3 },
        Command::Open,
        Command::redeem(3, "till 7", ""),
        Command::Unredeem { rank: 3, key: "".into() },
        Command::restock(10, "r1"),
        Command::Codes { imported: 5 },
        Command::Pause { key: "".into() },
        Command::Resume { at: None, key: "".into() },
        Command::Close { key: "".into() },
        Command::Create(Box::new(CampaignSpec { rules: 2, service_confirms: true, ..spec.clone() })),
        Command::confirm("u", None, "k"),
        Command::cancel("u", Some(3), "k"),
        Command::Unredeem { rank: 3, key: "k".into() },
        Command::Pause { key: "k".into() },
        Command::Resume { at: None, key: "k".into() },
        Command::Close { key: "k".into() },
        Command::Create(Box::new(CampaignSpec { rules: 3, claim_again_after_cancel: true, ..spec.clone() })),
        Command::RemoveCodes { from: 1, to: 500 },
        Command::Create(Box::new(CampaignSpec { intake: since_opening, ..spec.clone() })),
        Command::Change {
            key: "k".into(),
            change: SpecChange::new([
                (Setting::Title, Value::text("Autumn")),
                (Setting::Stock, Value::Number(5)),
                (Setting::OpensAt, Value::Time(Timestamp(1))),
                (Setting::ClosesAt, Value::Time(Timestamp(2))),
                (Setting::PerUserLimit, Value::Number(3)),
                (Setting::HoldSeconds, Value::Number(4)),
                (Setting::Waitlist, Value::Number(6)),
            ]),
        },
        Command::Draw { seed: "0123456789abcdef".into(), signature: "".into() },
        Command::Create(Box::new(CampaignSpec {
            draw_seconds: 10,
            validity: Validity { until: Timestamp(1_800_000_000_000), days: 7, remind_days: 3 },
            note: "for \"VIPs\"".into(),
            labels: "app,여름".into(),
            ..spec
        })),
        Command::Change {
            key: "".into(),
            change: SpecChange::new([
                (Setting::ValidUntil, Value::Time(Timestamp(1_900_000_000_000))),
                (Setting::ValidDays, Value::Number(8)),
                (Setting::RemindDays, Value::Number(0)),
                (Setting::Note, Value::text("")),
                (Setting::Labels, Value::text("app")),
            ]),
        },
        Command::End,
        Command::Remind,
        Command::Draw { seed: "0123456789abcdef".into(), signature: "b446".into() },
        Command::Restore { since: opens_at, awaits_count: false },
        Command::SetAside(LostRanks { to: 101_000, wait: true }),
        Command::Recover(Box::new(LostWin {
            terms: None,
            coupon_expiry: None,
            counts_from_opening: false,
            user: "u".into(),
            rank: 7,
            offset: 9,
            claimed_at: opens_at.0,
            confirmed: true,
            may_restock: false,
            code_number: Some(5),
            by: Some("till 7".into()),
            redeemed_at: Some(opens_at.0 + 1),
        })),
        Command::Settle { units: 3, covers_limits: false },
        Command::RedeemFor { rank: 3, by: "web".into(), order: "A-1".into(), sender: None },
        Command::UnredeemFor {
            rank: 3,
            by: "".into(),
            order: "A-1".into(),
            key: "".into(),
            sender: None,
            is_order_exact: false,
        },
        Command::Confirm { user: "u".into(), rank: None, key: "".into(), order: "A-1".into() },
        Command::Extend { user: "u".into(), rank: Some(3), seconds: 300, key: "k".into() },
        Command::Cancel {
            user: "u".into(),
            rank: None,
            key: "".into(),
            by: Some(Canceller::Customer),
            order: None,
            names_refund: false,
        },
        Command::Checkout { is_in_shop: true },
        Command::Release { rank: 3 },
        Command::Keep { rank: 3 },
        Command::RedeemFor { rank: 3, by: "web".into(), order: "A-1".into(), sender: Some("".into()) },
        Command::Upgrade,
        Command::Cancel {
            user: "u".into(),
            rank: Some(3),
            key: "".into(),
            by: Some(Canceller::BackendForAbuse),
            order: Some("A-1".into()),
            names_refund: true,
        },
        Command::Confirm { user: "u".into(), rank: Some(3), key: "".into(), order: "p".repeat(65).into() },
        Command::Sweep { names_refunds: true },
    ]
    .map(|c| String::from_utf8(c.to_json()).unwrap());
    assert_eq!(lines.join("\n"), include_str!("../../testdata/commands.jsonl").trim_end());
    for line in &lines {
        assert_eq!(Command::decode(line.as_bytes()).unwrap().to_json(), line.as_bytes());
    }
}

#[test]
fn the_json_of_commands_that_respect_orders_is_a_format() {
    for line in [
        r#"{"type":"cancel","rules":13,"user":"u","rank":3,"cancelled_by":"backend","cancel_order":""}"#,
        r#"{"type":"cancel","rules":13,"user":"u","cancelled_by":"staff","cancel_order":"A-1","for_abuse":true}"#,
        r#"{"type":"unredeem_for","rules":13,"rank":3,"by":"web"}"#,
    ] {
        assert_eq!(Command::decode(line.as_bytes()).unwrap().to_json(), line.as_bytes());
    }
    let unmarked = br#"{"type":"cancel","user":"u","cancel_order":7}"#;
    assert_eq!(Command::decode(unmarked), Ok(Command::cancel("u", None, "")));
}

#[test]
fn the_json_of_commands_that_count_a_restore_is_a_format() {
    for (line, command) in [
        (
            r#"{"type":"restore","rules":13,"since":5}"#,
            Command::Restore { since: Timestamp(5), awaits_count: true },
        ),
        (r#"{"type":"counted","rules":13}"#, Command::Counted),
        (r#"{"type":"settle","rules":13,"units":3}"#, Command::Settle { units: 3, covers_limits: true }),
    ] {
        assert_eq!(command.to_json(), line.as_bytes());
        assert_eq!(Command::decode(line.as_bytes()), Ok(command));
    }
    assert!(Command::decode(br#"{"type":"counted"}"#).is_err());
}

#[test]
fn the_json_of_brakes_is_a_format() {
    for line in [
        r#"{"type":"brake","brake":"stop_redemptions","key":"k"}"#,
        r#"{"type":"brake","brake":"resume_redemptions"}"#,
        r#"{"type":"brake","brake":"recall","reason":"가격 오류"}"#,
        r#"{"type":"brake","brake":"pause_part","per":{"store":"a"}}"#,
        r#"{"type":"brake","brake":"resume_part","per":{"round":"2"}}"#,
        r#"{"type":"brake","brake":"close_part","per":{"round":"2","store":"a"}}"#,
        r#"{"type":"brake","brake":"reduce","units":5,"per":{}}"#,
        r#"{"type":"sweep"}"#,
        r#"{"type":"dequeue"}"#,
        r#"{"type":"dequeue","rules":13}"#,
        r#"{"type":"brake","rules":13,"brake":"follow_limit","per":{"store":"a"}}"#,
    ] {
        assert_eq!(Command::decode(line.as_bytes()).unwrap().to_json(), line.as_bytes());
    }
    for wrong in [r#""recall","reason":"""#, r#""reduce","units":0,"per":{}"#, r#""halt""#] {
        assert!(Command::decode(alloc::format!(r#"{{"type":"brake","brake":{wrong}}}"#).as_bytes()).is_err());
    }
}

#[test]
fn the_json_of_grants_deletions_and_outages_is_a_format() {
    for line in [
        r#"{"type":"grant","user":"u","reason":"leaked_code","replaces":3,"adds_unit":false,"skips_waitlist":false,"key":"k"}"#,
        r#"{"type":"grant","user":"u","reason":"sponsor","wish":{"choice":{"store":"a"},"quantity":2},"adds_unit":true,"skips_waitlist":true}"#,
        r#"{"type":"grant","rules":12,"user":"u","reason":"sponsor","adds_unit":false,"skips_waitlist":false}"#,
        r#"{"type":"cancel","rules":12,"user":"u","rank":3,"cancelled_by":"staff"}"#,
        r#"{"type":"leave","rules":12,"user":"u","key":"k"}"#,
        r#"{"type":"delete_draft"}"#,
        r#"{"type":"outage","since":1800000000000}"#,
    ] {
        assert_eq!(Command::decode(line.as_bytes()).unwrap().to_json(), line.as_bytes());
    }
    for reason in GrantReason::ALL {
        assert_eq!(serde_json::to_value(reason).unwrap(), reason.name());
    }
    assert!(Command::decode(br#"{"type":"grant","user":"u","reason":"a friend of Kim"}"#).is_err());
}

#[test]
fn decode_errors_name_the_problem() {
    let wrong = |json: &str| Command::decode(json.as_bytes()).unwrap_err().to_string();
    assert_eq!(wrong(r#"{"type":"claim"}"#), "user is missing or out of range");
    assert_eq!(wrong(r#"{"type":"claim","user":""}"#), "user id is empty");
    assert_eq!(wrong(r#"{"type":"clam","user":"u"}"#), r#"there is no command "clam""#);
    assert!(wrong("[]").starts_with("not a command"));
    assert!(wrong("").starts_with("not a command"));
    assert!(Command::decode(br#"{"type":"claim","user":"u","user":"v"}"#).is_err());
    assert!(Command::decode(&[0xff; 9]).is_err());
    let huge = alloc::format!(r#"{{"type":"claim","user":"u","x":"{}"}}"#, "y".repeat(5_000));
    assert!(wrong(&huge).contains("at most 4096 bytes"));
}

#[test]
fn fields_of_newer_commands_stay_unknown_in_older_ones() {
    let claim = br#"{"type":"claim","user":"u","offset":"x","since":[],"wait":1,"claimed_at":"today"}"#;
    assert_eq!(Command::decode(claim), Ok(Command::claim("u", "")));
}

#[test]
fn create_without_rules_version_means_version_1() {
    let rules = |json: &str| match Command::decode(json.as_bytes()) {
        Ok(Command::Create(spec)) => Ok(spec.rules),
        other => Err(other.unwrap_err().to_string()),
    };
    assert_eq!(rules(r#"{"type":"create","title":"t","stock":1}"#), Ok(1));
    assert_eq!(rules(r#"{"type":"create","rules":2,"title":"t","stock":1}"#), Ok(2));
    for unknown in [0, 15] {
        let json = alloc::format!(r#"{{"type":"create","rules":{unknown},"title":"t","stock":1}}"#);
        assert_eq!(rules(&json), Err(alloc::format!("rules is {unknown}, it must be 1 to 14")));
    }
}

/// Old logs can contain such records: these commands had no idempotency key in the first version.
#[test]
fn invalid_request_key_is_ignored_only_where_old_logs_may_contain_one() {
    let key = "k".repeat(limits::REQUEST_KEY_BYTES + 1);
    let json = alloc::format!(r#"{{"type":"pause","key":"{key}"}}"#);
    assert_eq!(Command::decode(json.as_bytes()), Ok(Command::Pause { key: "".into() }));
    let json = alloc::format!(r#"{{"type":"claim","user":"u","key":"{key}"}}"#);
    assert!(Command::decode(json.as_bytes()).is_err());
}

/// Every character of a string may be escaped. Strings have no control characters, so an escape has two
/// bytes.
#[test]
fn the_longest_create_fits_into_a_command() {
    let longest = |kind| match kind {
        Kind::Flag
        | Kind::U32(..)
        | Kind::U64(..)
        | Kind::Rate(_)
        | Kind::Budget(_)
        | Kind::Time
        | Kind::End => 20,
        Kind::Text(bytes) => 2 * bytes,
        Kind::OneOf(names) => names.iter().map(|name| name.len()).max().unwrap(),
        Kind::Labels => 2 * limits::LABELS * (limits::LABEL_BYTES + 1),
        // `check` refuses data that does not fit.
        Kind::Object | Kind::Json => 0,
    };
    // A beacon has only digits and colons, which need no escapes.
    let saved = limits::BEACON_BYTES;
    let member = |setting: &Setting| r#","":"""#.len() + setting.name().len() + longest(setting.info().kind);
    let frame = r#"{"type":"create","rules":99}"#.len();
    // A record with one of these may be larger.
    let of_rules_13 = [Setting::Zone, Setting::StoreChoice, Setting::CustomersClaim];
    assert!(
        frame
            + Setting::ALL
                .iter()
                .filter(|s| s.info().since < crate::Rule::Allotment.since() && !of_rules_13.contains(s))
                .map(member)
                .sum::<usize>()
            - saved
            <= limits::COMMAND_BYTES
    );
}

#[test]
fn params_and_allotments_have_their_format_and_other_commands_stay_small() {
    for json in [
        r#"{"type":"claim","user":"u","key":"k","claim_wish":{"choice":{"store":"a"},"quantity":2,"facts":{"device":"d"}}}"#,
        r#"{"type":"restock","units":1,"restock_per":{"store":"a"}}"#,
        r#"{"type":"change","campaign_rounds":{},"campaign_choices":{"store":["a"]},"campaign_draft":true}"#,
    ] {
        assert_eq!(Command::decode(json.as_bytes()).unwrap().to_json(), json.as_bytes());
    }
    let foreign = br#"{"type":"claim","user":"u","choice":1,"quantity":"x","limits":2,"draft":3}"#;
    assert_eq!(Command::decode(foreign), Ok(Command::claim("u", "")));
    let padded = |fields: &str| alloc::format!(r#"{{{fields}{}}}"#, " ".repeat(limits::COMMAND_BYTES));
    assert!(Command::decode(padded(r#""type":"change","max_quantity":1"#).as_bytes()).is_ok());
    for fields in [r#""type":"change","title":"t""#, r#""type":"pause","max_quantity":1"#] {
        assert_matches!(Command::decode(padded(fields).as_bytes()), Err(Malformed::TooLarge(_)));
    }
}

#[test]
fn a_member_data_of_another_producer_is_ignored() {
    assert_eq!(Command::decode(br#"{"type":"pause","data":{"a":1}}"#), Ok(Command::Pause { key: "".into() }));
}

#[test]
fn a_change_has_its_intake_settings_in_an_object_of_their_own() {
    let json = br#"{"type":"change","title":"t","change_intake":{"intake_format":"long","intake_from_start":true,"intake_filter":""}}"#;
    assert_eq!(Command::decode(json).unwrap().to_json(), json);
    let ignored = Command::decode(br#"{"type":"change","intake_format":"long"}"#).unwrap();
    assert_eq!(ignored.to_json(), br#"{"type":"change"}"#);
    assert!(Command::decode(br#"{"type":"change","change_intake":{"stock":1}}"#).is_err());
}

#[test]
fn settings_have_different_names_and_known_rules() {
    for setting in Setting::ALL {
        assert_eq!(Setting::parse(setting.name()), Some(*setting));
        assert!((1..=RULES).contains(&setting.info().since), "{setting:?}");
    }
}

/// Any client can write to the log, so these verdicts are part of its format.
#[test]
fn a_setting_of_the_wrong_type_makes_any_command_malformed() {
    let decodes = |members: &str| Command::decode(alloc::format!("{{{members}}}").as_bytes()).is_ok();
    assert!(decodes(r#""type":"pause","stock":null,"intake_from_start":7"#));
    assert!(decodes(r#""type":"change","stock":4294967296,"code_pattern":"?""#));
    for members in [
        r#""type":"pause","stock":"many""#,
        r#""type":"pause","stock":null,"stock":1"#,
        r#""type":"change","hold_seconds":4294967296"#,
    ] {
        assert!(!decodes(members), "{members}");
    }
}

proptest! {
    /// Compares the fast path with the JSON parser. A space in the JSON forces the parser.
    #[test]
    fn fast_path_and_json_parser_decode_the_same_claim(user in "[ -~]{1,40}|\\PC{1,20}", key in "[ -~]{0,20}") {
        let json = Command::claim(user.as_str(), key.as_str()).to_json();
        let mut spaced = json.clone();
        spaced.insert(1, b' ');
        let direct = Command::decode(&json);
        prop_assert_eq!(&direct, &Command::decode(&spaced));
        prop_assert_eq!(direct.unwrap(), Command::claim(user.as_str(), key.as_str()));
    }

    /// Decoding never panics, and every decoded command survives another round trip.
    #[test]
    fn any_bytes_decode_without_panic_and_survive_a_round_trip(value in proptest::collection::vec(any::<u8>(), 0..200)) {
        if let Ok(command) = Command::decode(&value) {
            let json = command.to_json();
            prop_assert_eq!(&Command::decode(&json).unwrap(), &command);
        }
    }
}
