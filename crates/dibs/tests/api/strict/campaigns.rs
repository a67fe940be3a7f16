//! The hazards that reject the write of a campaign.

use std::fs;

use dibs_api::hazards::{Hazard, Scope};
use serde_json::{Value, json};

use super::{MAPPING, STATUS, hazards_of, named_in, shop_folder, suggested_line};
use crate::support::{
    contract::{Api, Coverage},
    server::{ADMIN_KEY, Server, run_dibs, wait_until},
};

const WITH_LOGIN: [&str; 3] = ["--admin-key", ADMIN_KEY, "--links-only"];
const RIVAL_POLICY: usize = 3;

/// A server on which a campaign can have every hazard.
fn start_shop(level: &str) -> (Server, tempfile::TempDir) {
    let folder = shop_folder();
    let [ledger, mapping] =
        ["shop.db", "table.toml"].map(|name| folder.path().join(name).to_str().unwrap().to_owned());
    fs::write(&mapping, format!("{MAPPING}{STATUS}version = 'version'\nsize = 'choice.size'")).unwrap();
    let flags = ["--ledger", &ledger, "--coupon-table", &mapping, "--erase-after-days=9", "--strict", level];
    let server = Server::start(&[&flags[..], &WITH_LOGIN].concat());
    Api::new(&server.address).post("/v1/campaigns", &safe_campaign("rival", RIVAL_POLICY)).expect_status(201);
    (server, folder)
}

fn safe_campaign(id: &str, policy: usize) -> Value {
    json!({"id": id, "stock": 10, "data": {"policy": policy}, "closes_at": "2099-01-01T00:00:00Z", "choices": {"size": ["S"]}})
}

fn merged(mut object: Value, more: &Value) -> Value {
    object.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    object
}

/// The fields that give a safe campaign a hazard.
fn cause_of(hazard: Hazard) -> Value {
    match hazard {
        Hazard::CustomersConfirm => json!({"hold_seconds": 60, "service_cancels": true}),
        Hazard::CustomersCancel => json!({"hold_seconds": 60, "service_confirms": true}),
        Hazard::NothingToConfirm => json!({"service_confirms": true, "service_cancels": true}),
        Hazard::DataMissing => json!({"data": null}),
        Hazard::KeyRepeats => json!({"per_user_limit": 2}),
        Hazard::KeyRepeatsAfterCancel => json!({"claim_again_after_cancel": true}),
        Hazard::KeyShared => json!({"data": {"policy": RIVAL_POLICY}}),
        Hazard::RowsExist => json!({"data": {"policy": 1}}),
        Hazard::RowsRejected => json!({"choices": null}),
        Hazard::NotEnforced => json!({"max_redemptions": 5}),
        Hazard::CancelledWinsAgain => {
            json!({"limits": [{"per": ["card"], "max": 1}], "accept": ["key_repeats_after_cancel"]})
        }
        Hazard::StockInFirstRound => json!({"rounds": {"every_seconds": 3_600, "count": 2}}),
        Hazard::OpenOnDaysOff => json!({
            "rounds": {"daily": ["10:00"], "zone": "Asia/Seoul", "from": "2098-01-01", "days": 7, "weekdays": ["mon", "fri"]},
            "limits": [{"per": ["round"], "max": 5}],
        }),
        Hazard::NeverErased => json!({"closes_at": null}),
        other => panic!("{other:?} needs a case"),
    }
}

fn warnings(api: &Api<'_>, campaign: &Value) -> Vec<Hazard> {
    named_in(&api.post("/v1/campaigns?dry_run=true", campaign).expect_status(200)["plan"].to_string())
}

#[track_caller]
fn rejected(api: &Api<'_>, path: &str, body: &Value) -> Value {
    api.post(path, body).expect_problem(422, "hazardous")["hazards"].take()
}

#[test]
fn each_hazard_of_a_campaign_warns_is_rejected_and_can_be_fixed_or_accepted() {
    let shops = ["0", "1"].map(start_shop);
    let [lax, strict] = shops.each_ref().map(|(server, _)| Api::new(&server.address));
    // Only a change can shift periods, so that hazard has its own test.
    let of_definitions = hazards_of(Scope::Campaign).filter(|hazard| *hazard != Hazard::PeriodsShifted);
    for (policy, hazard) in (10..).zip(of_definitions) {
        let (id, check) = (hazard.info().name, hazard.info().check);
        let campaign = merged(safe_campaign(id, policy), &cause_of(hazard));
        // Without strict mode, a plan does not wait long for a busy table.
        wait_until(id, || (warnings(&lax, &campaign) == [hazard]).then_some(()));
        lax.post("/v1/campaigns", &campaign).expect_status(201);
        let report = wait_until(id, || {
            let report = lax.get_as_admin(&format!("/v1/campaigns/{id}/checks")).expect_status(200);
            named_in(&report["plan"].to_string()).contains(&hazard).then_some(report)
        });
        if let Some(name) = check {
            let check =
                report["checks"].as_array().unwrap().iter().find(|check| check["name"] == name.name());
            assert!(check.is_some_and(|check| check["warning"] == true || check["ok"] == false), "{report}");
        }

        let problem = strict.post("/v1/campaigns", &campaign).expect_problem(422, "hazardous");
        assert_eq!(problem["hazards"], json!([id]));
        let line = suggested_line(problem["detail"].as_str().unwrap());
        let fields = line.map(|line| {
            format!("{{{}}}", line.replace("VALUE", &policy.to_string())).parse::<Value>().unwrap()
        });
        let fixed = match (hazard, fields) {
            (Hazard::OpenOnDaysOff, Some(fields)) => {
                merged(campaign.clone(), &json!({"rounds": merged(campaign["rounds"].clone(), &fields)}))
            }
            (_, Some(fields)) => merged(campaign.clone(), &fields),
            // The message says to remove the cause.
            (_, None) => safe_campaign(id, policy),
        };
        assert_eq!(warnings(&strict, &fixed), [], "{id}");

        let accepted =
            Value::from_iter(campaign["accept"].as_array().into_iter().flatten().cloned().chain([id.into()]));
        strict
            .post("/v1/campaigns", &merged(campaign.clone(), &json!({"accept": accepted})))
            .expect_status(201);
        // These writes introduce nothing.
        strict.post("/v1/campaigns", &campaign).expect_status(200);
        strict.post(&format!("/v1/campaigns/{id}/apply"), &campaign).expect_status(200);
        strict
            .post(&format!("/v1/campaigns/{id}/change"), &json!({"title": "New", "stock": 9}))
            .expect_status(200);
    }
    let change = |id: &str, body| rejected(&strict, &format!("/v1/campaigns/{id}/change"), &body);
    assert_eq!(change("rows_exist", json!({"data": {"policy": 2}})), json!(["rows_exist"]));
    assert_eq!(
        change("not_enforced", json!({"valid_from": "2020-01-01T00:00:00Z"})),
        json!(["not_enforced"])
    );
}

/// Each write of a definition rejects what it introduces, all in one response.
pub(crate) fn check_answers(coverage: &Coverage) {
    let server = Server::start(&[&WITH_LOGIN[..], &["--strict=1"]].concat());
    let api = Api::with_coverage(&server.address, coverage);
    let paid = |id: &str| json!({"id": id, "stock": 1, "hold_seconds": 60});
    api.post("/v1/campaigns", &json!({"id": "free", "stock": 1})).expect_status(201);
    api.post("/v1/campaigns", &merged(paid("draft"), &json!({"draft": true}))).expect_status(201);
    let both = json!(["customers_confirm", "customers_cancel"]);
    for (path, body) in [
        ("/v1/campaigns", paid("a")),
        ("/v1/campaigns/b/apply", paid("b")),
        ("/v1/campaigns/free/change", json!({"hold_seconds": 60})),
        ("/v1/campaigns/draft/publish", json!({})),
    ] {
        let accepting = |names: &Value| merged(body.clone(), &json!({"accept": names}));
        assert_eq!(rejected(&api, &format!("{path}?dry_run=true"), &body), both);
        assert_eq!(rejected(&api, path, &accepting(&json!([both[0]]))), json!([both[1]]));
        api.post(path, &accepting(&json!(["all"]))).expect_problem(422, "invalid_request");
        assert!(api.post(path, &accepting(&both)).status < 300, "{path}");
    }
}

#[test]
fn plan_checks_and_command_line_agree_on_what_customers_can_do() {
    let (open, guarded): (&[&str], &[&str]) = (&[], &["--service-confirms", "--service-cancels"]);
    let backend = ["--admin-key", ADMIN_KEY, "--user-header=x-user", "--backend-only"];
    let accepting =
        [&WITH_LOGIN[..], &["--strict=1", "--accept=customers_confirm,customers_cancel"]].concat();
    let cases: [(&[&str], _, &[Hazard]); 5] = [
        (&WITH_LOGIN, open, &[Hazard::CustomersConfirm, Hazard::CustomersCancel]),
        (&WITH_LOGIN, guarded, &[]),
        (&["--strict=1", "--accept=no_login,no_admin_key"], guarded, &[Hazard::NoLogin, Hazard::NoAdminKey]),
        (&backend, open, &[]),
        (&accepting, open, &[]),
    ];
    for (settings, flags, expected) in cases {
        let server = Server::start(settings);
        let create = [
            "campaign",
            "create",
            "c",
            "--stock=1",
            "--hold-seconds=60",
            "--url",
            &server.url(),
            "--admin-key",
            ADMIN_KEY,
        ];
        let output = run_dibs(&[&create[..], flags].concat());
        let mut report = Api::new(&server.address).get_as_admin("/v1/campaigns/c/checks").expect_status(200);
        report["checks"]
            .as_array_mut()
            .unwrap()
            .retain(|check| check["name"] == "confirmation" || check["name"] == "cancellation");
        for text in [
            String::from_utf8(output.stderr).unwrap(),
            report["plan"].to_string(),
            report["checks"].to_string(),
        ] {
            assert_eq!(named_in(&text), expected, "{settings:?}: {text}");
        }
    }
}

#[test]
fn each_command_that_writes_a_definition_takes_accept() {
    let server = Server::start(&[&WITH_LOGIN[..], &["--strict=1"]].concat());
    let file = server.folder().join("paid.toml");
    fs::write(&file, "id = 'paid'\nstock = 1\nhold_seconds = 60").unwrap();
    let run = |line: &str| {
        let line = format!("campaign {line} --yes --url {} --admin-key {ADMIN_KEY}", server.url());
        run_dibs(&Vec::from_iter(line.split(' '))).status.code().unwrap()
    };
    assert_eq!(
        ["create free --stock=1", "create draft --stock=1 --hold-seconds=60 --draft"].map(run),
        [0, 0]
    );
    let apply = format!("apply {}", file.display());
    for line in
        ["create a --stock=1 --hold-seconds=60", "change free --hold-seconds=60", "publish draft", &apply]
    {
        assert_eq!(
            [run(line), run(&format!("{line} --accept customers_confirm,customers_cancel"))],
            [1, 0],
            "{line}"
        );
    }
}

#[test]
fn strict_mode_takes_every_recipe() {
    let server = Server::start(&[&WITH_LOGIN[..], &["--strict=1"]].concat());
    for file in fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/events")).unwrap() {
        let recipe: Value = fs::read_to_string(file.unwrap().path()).unwrap().parse().unwrap();
        // A draft needs no imported codes yet.
        let draft = merged(recipe, &json!({"draft": true}));
        assert_eq!(warnings(&Api::new(&server.address), &draft), [], "{}", draft["id"]);
    }
}

#[test]
fn a_change_that_shifts_periods_warns_is_rejected_and_can_be_accepted() {
    let shops = ["0", "1"].map(start_shop);
    let [lax, strict] = shops.each_ref().map(|(server, _)| Api::new(&server.address));
    let rounds = |times: usize, days: u32, period: Value| {
        json!({"daily": (["11:00", "15:00", "18:00"][..times]), "zone": "Asia/Seoul", "from": "2098-01-01",
            "days": days, "periods": {"period": period}})
    };
    let cases = [
        (rounds(2, 4, json!(2)), rounds(3, 4, json!(2)), true),
        (rounds(2, 4, json!(2)), rounds(1, 4, json!(2)), true),
        (rounds(1, 12, json!(6)), rounds(2, 12, json!(6)), true),
        (rounds(2, 2, json!([1, 3])), rounds(2, 4, json!([1, 3])), true),
        (rounds(2, 2, json!([1, 3])), rounds(2, 4, json!([1, 3, 5, 7])), false),
        (rounds(2, 4, json!(2)), rounds(3, 4, json!(3)), false),
        (rounds(1, 5, json!(7)), rounds(1, 20, json!(7)), false),
        (rounds(1, 20, json!(7)), rounds(1, 5, json!(7)), false),
    ];
    for (policy, (before, after, is_shifted)) in (10..).zip(cases) {
        let id = format!("c{policy}");
        let rules = json!({"rounds": before, "limits": [{"per": ["period"], "max": 5}]});
        for api in [&lax, &strict] {
            api.post("/v1/campaigns", &merged(safe_campaign(&id, policy), &rules)).expect_status(201);
        }
        let (path, mut change) = (format!("/v1/campaigns/{id}/change"), json!({"rounds": after}));
        let plan = lax.post(&format!("{path}?dry_run=true"), &change).expect_status(200)["plan"].to_string();
        assert_eq!(named_in(&plan).contains(&Hazard::PeriodsShifted), is_shifted, "{before} to {after}");
        if is_shifted {
            change["accept"] = rejected(&strict, &path, &change);
        }
        strict.post(&path, &change).expect_status(200);
    }
}

#[test]
fn the_history_names_the_accepted_hazards_that_a_campaign_has() {
    let server = Server::start(&WITH_LOGIN);
    let api = Api::new(&server.address);
    let accept = json!({"accept": ["customers_confirm", "never_erased"]});
    let risky = merged(cause_of(Hazard::CustomersConfirm), &accept);
    let definition = |id: &str| merged(safe_campaign(id, 1), &risky);

    api.post("/v1/campaigns", &definition("created")).expect_status(201);
    api.post("/v1/campaigns", &safe_campaign("changed", 1)).expect_status(201);
    api.post("/v1/campaigns/changed/change", &risky).expect_status(200);
    api.post("/v1/campaigns", &safe_campaign("applied", 1)).expect_status(201);
    api.post("/v1/campaigns/applied/apply", &definition("applied")).expect_status(200);
    let draft = merged(definition("published"), &json!({"draft": true, "accept": []}));
    api.post("/v1/campaigns", &draft).expect_status(201);
    api.post("/v1/campaigns/published/publish", &accept).expect_status(200);

    for id in ["created", "changed", "applied", "published"] {
        let history = api.get_as_admin(&format!("/v1/campaigns/{id}/changes")).expect_status(200);
        let changes = history["changes"].as_array().unwrap();
        let accepted = Vec::from_iter(changes.iter().filter_map(|change| change.get("accepted_hazards")));
        assert_eq!(accepted, [&json!(["customers_confirm"])], "{id}: {history}");
    }
}
