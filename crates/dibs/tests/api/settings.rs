//! Every setting of a campaign, on its way from the command line and the console to the log and back.

use dibs_model::{
    Rule, Setting,
    campaign::{Audience, Kind},
};
use serde_json::{Value, json};

use crate::support::{
    commands::{expect_exit, run_json, stdout},
    contract::Api,
    server::{ADMIN_KEY, Server, run_dibs},
};

/// A value that is not the default, as typed and as shown. The values of one `round` fit together.
fn sample(setting: Setting, round: u64) -> (Option<String>, Value) {
    let shown = match setting.info().kind {
        Kind::Flag => return (None, json!(true)),
        Kind::Labels => return (Some(format!("여름 {round}")), json!([format!("여름 {round}")])),
        Kind::Json => unreachable!("allotments have their own tests"),
        Kind::Object => json!({ "policy_id": round }),
        Kind::U32(min, _) => json!(u64::from(min) + round),
        Kind::U64(min, _) => json!(min + round),
        Kind::Budget(_) => json!(1 + round),
        Kind::Rate(_) => json!(round),
        Kind::Time => json!(format!("208{round}-01-01T00:00:00.000Z")),
        Kind::End => json!(format!("209{round}-01-01T00:00:00.000Z")),
        Kind::Text(_) if setting == Setting::CodePattern => json!("A-########"),
        Kind::Text(_) if setting == Setting::DrawBeacon => json!(format!("{}:0:3", "a".repeat(192))),
        Kind::Text(_) if setting == Setting::IntakeFilter => json!(format!("key={round}")),
        Kind::Text(_) if setting == Setting::Zone => {
            json!(["Asia/Seoul", "Europe/Berlin"][round as usize % 2])
        }
        Kind::Text(_) => json!(format!("text-{round}")),
        Kind::OneOf(names) => json!(names.last()),
    };
    (Some(shown.as_str().map_or(shown.to_string(), str::to_owned)), shown)
}

/// Runs `dibs campaign ACTION c` with these settings, and returns the campaign.
fn run_with(server: &Server, action: &str, settings: &[Setting], round: u64) -> Value {
    let mut args = ["campaign", action, "c", "--json", "--url", &server.url()].map(str::to_owned).to_vec();
    for setting in settings {
        args.push(format!("--{}", setting.name().replace('_', "-").replace("labels", "label")));
        args.extend(sample(*setting, round).0);
    }
    run_json(&args.iter().map(String::as_str).collect::<Vec<_>>())
}

fn value_in(campaign: &Value, setting: Setting) -> &Value {
    if setting == Setting::DrawSeconds { &campaign["draw"]["seconds"] } else { &campaign[setting.name()] }
}

fn is_of_allotment(setting: &Setting) -> bool {
    setting.info().since >= Rule::Allotment.since() && !setting.is_of_intake()
}

/// All settings, except those that need choices, or exclude a code pattern, an intake topic or a draw.
fn compatible_settings() -> Vec<Setting> {
    Setting::ALL
        .iter()
        .copied()
        .filter(|setting| {
            ![Setting::ImportedCodes, Setting::Draft, Setting::StoreChoice].contains(setting)
                && !is_of_allotment(setting)
        })
        .collect()
}

#[test]
fn every_option_of_create_and_change_reaches_the_log_and_survives_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let mut server = Server::start_in(folder.path(), &[]);
    let settings = compatible_settings();
    let mut campaign = run_with(&server, "create", &settings, 1);
    for setting in &settings {
        assert_eq!(value_in(&campaign, *setting), &sample(*setting, 1).1, "{setting:?}");
    }
    for setting in &settings {
        let changed = run_with(&server, "change", &[*setting], 2);
        for other in &settings {
            let expected =
                if other == setting { &sample(*setting, 2).1 } else { value_in(&campaign, *other) };
            assert_eq!(value_in(&changed, *other), expected, "{other:?} after a change of {setting:?}");
        }
        campaign = changed;
    }
    assert_eq!(server.stop().code(), Some(0));
    let server = Server::start_in(folder.path(), &["--admin-key", ADMIN_KEY]);
    let api = Api::new(&server.address);
    let mut restarted = api.get_as_admin("/v1/campaigns/c").expect_status(200);
    // The response to a change has no intake status.
    restarted.as_object_mut().unwrap().remove("intake").unwrap();
    assert_eq!(restarted, campaign);
    let public = api.get("/v1/campaigns/c").expect_status(200);
    for setting in settings {
        let is_hidden = setting.info().audience == Audience::Staff;
        assert_eq!(value_in(&public, setting).is_null(), is_hidden, "{setting:?}");
    }
}

#[test]
fn change_moves_the_opening_removes_ends_and_labels_and_needs_an_option() {
    let server = Server::start(&[]);
    let removable = [Setting::ClosesAt, Setting::ValidUntil, Setting::Labels, Setting::Note];
    run_with(&server, "create", &[&[Setting::Stock, Setting::OpensAt], &removable[..]].concat(), 1);
    assert_eq!(
        run_with(&server, "change", &[Setting::OpensAt], 2)["opens_at"],
        sample(Setting::OpensAt, 2).1
    );
    let change = ["campaign", "change", "c", "--json", "--url", &server.url()];
    let ends = ["--closes-at", "never", "--valid-until", "never"];
    let campaign = run_json(&[&change[..], &ends, &["--label", "", "--note", ""]].concat());
    assert!(removable.iter().all(|setting| value_in(&campaign, *setting).is_null()), "{campaign}");
    assert!(expect_exit(&run_dibs(&change), 2).contains("give at least one setting"));
}

/// Runs `dibs campaign …`, checks its exit code, and returns all that it prints.
fn type_command(server: &Server, line: &str, code: i32) -> String {
    let url = server.url();
    let output =
        run_dibs(&["campaign", "--url", &url].into_iter().chain(line.split(' ')).collect::<Vec<_>>());
    expect_exit(&output, code) + &stdout(&output)
}

#[test]
fn a_reminder_comes_with_the_first_end_of_coupons_and_goes_with_the_last() {
    let server = Server::start(&[]);
    type_command(&server, "create c --stock 1 --opens-at 2090-01-01T00:00:00Z", 0);
    for (change, days) in [
        ("--valid-days 10", json!(3)),
        ("--remind-days 0", Value::Null),
        ("--valid-days 20", Value::Null),
        ("--valid-days 0", Value::Null),
        ("--valid-until 2091-01-01T00:00:00Z --remind-days 5", json!(5)),
        ("--valid-until never", Value::Null),
        ("--valid-days 9", json!(5)),
    ] {
        let shown = type_command(&server, &format!("change c --json {change}"), 0);
        assert_eq!(serde_json::from_str::<Value>(&shown).unwrap()["remind_days"], days, "{change}");
    }
}

#[test]
fn mistakes_in_a_plan_get_a_warning_or_a_refusal_with_the_next_step() {
    let server = Server::start(&[]);
    for (line, code, text) in [
        ("create c --stock 5 --opens-at 2090-01-01T00:00:00Z --valid-days 9", 0, "scheduled"),
        ("create c --stock 6 --opens-at 2090-01-01T00:00:00Z --valid-days 9", 1, "it differs in stock."),
        ("change c --opens-at 2090-01-01T10:00", 1, "+09:00 for Korea"),
        ("change c --opens-at 2020-01-01T00:00:00Z", 2, "use --opens-at now"),
        ("change c --opens-at now", 0, " open\n"),
        ("grant c kim --reason other", 0, "kim"),
        ("grant c lee --reason other", 0, "lee"),
        ("change c --stock 1", 1, "Set it to at least 2"),
        ("change c --valid-days 8", 1, "Coupons can only become valid for longer"),
        ("close c", 0, "closed"),
        (
            "change c --waitlist 9",
            1,
            "Only these can still change: title, zone, choice_times, store_choice, pace_per_minute, customers_claim",
        ),
        ("create i --stock 1 --opens-at 2090-01-01T00:00:00Z --intake-topic users", 0, "scheduled"),
        ("change i --opens-at now", 0, " open\n"),
        (
            "create old --stock 1 --opens-at now --valid-until 2020-01-01T00:00:00Z",
            0,
            "the end is in the past: valid_until",
        ),
        ("create over --stock 1 --closes-at 2020-01-01T00:00:00Z", 0, "Nobody can win"),
        (
            "create e --stock 1 --valid-until 2090-01-01T00:00:00Z --closes-at 2091-01-01T00:00:00Z",
            0,
            "before the campaign closes",
        ),
        ("create unpaid --stock 1 --service-confirms", 1, "no effect without a time to pay"),
    ] {
        let said = type_command(&server, line, code);
        assert!(said.contains(text), "{line}: {said}");
    }
}

#[test]
fn the_editor_of_the_console_knows_every_setting_for_marketers() {
    let folder = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../web/console/web")).unwrap();
    let files = folder
        .map(|file| file.unwrap())
        .filter(|file| file.file_name().to_string_lossy().starts_with("editor"));
    let editor: String = files.map(|file| std::fs::read_to_string(file.path()).unwrap()).collect();
    for name in Setting::ALL.iter().filter(|setting| !setting.is_of_intake()).map(|setting| setting.name()) {
        assert!(editor.contains(name), "the editor needs a question for {name}");
    }
}
