//! The hazards and mistakes that reject the write of a campaign.

use std::fs;

use serde_json::{Value, json};

use super::{WITH_LOGIN, merged, start_with_table};
use crate::support::{
    contract::{Api, Coverage},
    server::{ADMIN_KEY, Server, run_dibs},
};

const RIVAL_POLICY: usize = 3;

/// A server on which a campaign can have every hazard.
fn start_shop(flags: &[&str]) -> (Server, tempfile::TempDir) {
    let (server, folder) = start_with_table(&[flags, &["--erase-after-days=9"]].concat());
    Api::new(&server.address).post("/v1/campaigns", &safe_campaign("rival", RIVAL_POLICY)).expect_status(201);
    (server, folder)
}

fn safe_campaign(id: &str, policy: usize) -> Value {
    json!({"id": id, "stock": 10, "data": {"policy": policy}, "closes_at": "2099-01-01T00:00:00Z", "choices": {"size": ["S"]}})
}

/// Two rounds that share their stock.
fn shared_stock() -> Value {
    json!({"opens_at": "2098-01-01T00:00:00Z", "rounds": {"every_seconds": 3_600, "count": 2}})
}

/// Applies the line that a rejection suggests. Without one, its message says to remove the cause.
fn fixed(campaign: &Value, problem: &Value, policy: usize) -> Value {
    let Some(line) = problem["detail"].as_str().unwrap().split('`').nth(1) else {
        return safe_campaign(campaign["id"].as_str().unwrap(), policy);
    };
    let policy = policy.to_string();
    let values = [("FIELD", "policy"), ("VALUE", &policy), ("NUMBER", "5"), ("TIME", "2099-01-01T00:00:00Z")];
    let line = values.iter().fold(line.to_owned(), |line, (name, value)| line.replace(name, value));
    merged(campaign.clone(), &format!("{{{line}}}").parse().unwrap())
}

#[track_caller]
fn rejected(api: &Api<'_>, path: &str, body: &Value) -> Value {
    api.post(path, body).expect_problem(422, "hazardous")["hazards"].take()
}

#[test]
fn each_hazard_of_a_definition_is_rejected_until_it_is_fixed_or_accepted() {
    let (server, _folder) = start_shop(&[]);
    let api = Api::new(&server.address);
    let causes = [
        ("key_shared", json!({"data": {"policy": RIVAL_POLICY}})),
        ("rows_exist", json!({"data": {"policy": 1}})),
        ("not_enforced", json!({"max_redemptions": 5})),
        ("stock_in_first_round", shared_stock()),
        ("never_erased", json!({"closes_at": null})),
    ];
    for (policy, (id, cause)) in (10..).zip(causes) {
        let campaign = merged(safe_campaign(id, policy), &cause);
        let problem = api.post("/v1/campaigns", &campaign).expect_problem(422, "hazardous");
        assert_eq!(problem["hazards"], json!([id]));
        api.post("/v1/campaigns?dry_run=true", &fixed(&campaign, &problem, policy)).expect_status(200);

        api.post("/v1/campaigns", &merged(campaign.clone(), &json!({"accept": [id]}))).expect_status(201);
        let report = api.get_as_admin(&format!("/v1/campaigns/{id}/checks")).expect_status(200);
        let finding = &report["plan"]["mistakes"][0];
        assert_eq!(
            json!([finding["kind"], finding["severity"], report["ready"]]),
            json!([id, "info", true]),
            "{report}"
        );
        assert_eq!(finding["message"], problem["findings"][0]["message"]);

        // These writes introduce nothing.
        api.post("/v1/campaigns", &campaign).expect_status(200);
        api.post(&format!("/v1/campaigns/{id}/apply"), &campaign).expect_status(200);
        api.post(&format!("/v1/campaigns/{id}/change"), &json!({"title": "New", "stock": 9}))
            .expect_status(200);
    }

    let change = |id: &str, body| rejected(&api, &format!("/v1/campaigns/{id}/change"), &body);
    assert_eq!(change("rows_exist", json!({"data": {"policy": 2}})), json!(["rows_exist"]));
    assert_eq!(
        change("not_enforced", json!({"valid_from": "2020-01-01T00:00:00Z"})),
        json!(["not_enforced"])
    );
}

#[test]
fn a_mistake_that_nobody_intends_cannot_be_accepted() {
    let (server, _folder) = start_shop(&[]);
    let api = Api::new(&server.address);
    let causes = [
        ("data_missing", json!({"data": null}), "data"),
        ("key_repeats", json!({"per_user_limit": 2}), "per_user_limit"),
        ("key_repeats_after_cancel", json!({"claim_again_after_cancel": true}), "claim_again_after_cancel"),
        ("rows_rejected", json!({"choices": null}), "data"),
    ];
    for (policy, (id, cause, field)) in (10..).zip(causes) {
        let campaign = merged(safe_campaign(id, policy), &cause);
        let problem = api.post("/v1/campaigns", &campaign).expect_problem(422, "invalid_request");
        assert_eq!([&problem["findings"][0]["kind"], &problem["field"]], [id, field]);

        let accepting = merged(campaign.clone(), &json!({"accept": [id]}));
        assert!(api.post("/v1/campaigns", &accepting).text().contains("is no hazard"), "{id}");

        // A draft can have it until its publication.
        api.post("/v1/campaigns", &merged(campaign.clone(), &json!({"draft": true}))).expect_status(201);
        api.post(&format!("/v1/campaigns/{id}/publish"), &json!({})).expect_problem(422, "invalid_request");
        let renamed = merged(fixed(&campaign, &problem, policy), &json!({"id": format!("{id}-fixed")}));
        api.post("/v1/campaigns", &renamed).expect_status(201);
    }
}

#[test]
fn a_unique_index_that_lacks_the_round_of_the_key_is_found_before_the_second_day() {
    let folder = tempfile::tempdir().unwrap();
    let [file, mapping] = ["shop.db", "table.toml"].map(|name| folder.path().join(name));
    let shop = rusqlite::Connection::open(&file).unwrap();
    shop.busy_timeout(crate::support::http::TIMEOUT).unwrap();
    let table = "CREATE TABLE wallet (member TEXT, sale TEXT, day INT); CREATE UNIQUE INDEX once ON wallet (member, sale)";
    shop.execute_batch(table).unwrap();
    let columns = "columns = { member = 'user', sale = 'campaign', day = 'round' }";
    let text =
        format!("table = 'wallet'\nkey = ['member', 'sale', 'day']\ncheckout_in_shop = false\n{columns}");
    fs::write(&mapping, text).unwrap();
    let flags =
        [format!("--ledger=sqlite:{}", file.display()), format!("--coupon-table={}", mapping.display())];
    let server = Server::start(&[&flags[0], &flags[1]]);
    let api = Api::new(&server.address);

    let limits = json!([{"per": ["round"], "max": 9}, {"per": ["user", "round"], "max": 1}]);
    let daily = json!({"id": "daily", "rounds": {"every_seconds": 86_400, "count": 3}, "limits": limits});
    let finding =
        api.post("/v1/campaigns", &daily).expect_problem(422, "invalid_request")["findings"][0].take();
    assert!(finding["kind"] == "key_repeats" && finding.to_string().contains("index once"), "{finding}");
    api.post("/v1/campaigns", &json!({"id": "single", "stock": 9})).expect_status(201);

    shop.execute_batch("DROP INDEX once; CREATE UNIQUE INDEX once ON wallet (member, sale, day)").unwrap();
    api.post("/v1/campaigns", &daily).expect_status(201);
}

#[test]
fn the_server_accepts_a_hazard_for_all_campaigns() {
    let (server, _folder) = start_shop(&["--accept=stock_in_first_round"]);
    let campaign = merged(safe_campaign("c", 10), &shared_stock());
    Api::new(&server.address).post("/v1/campaigns", &campaign).expect_status(201);

    let output = run_dibs(&["serve", "--print-config", "--accept=no_login"]);
    assert!(String::from_utf8_lossy(&output.stderr).contains("is no hazard"), "{output:?}");
}

/// Each write of a definition rejects what it introduces, all in one response.
pub(crate) fn check_answers(coverage: &Coverage) {
    let server = Server::start(&[&WITH_LOGIN[..], &["--erase-after-days=9"]].concat());
    let api = Api::with_coverage(&server.address, coverage);
    let endless =
        json!({"opens_at": "2098-01-01T00:00:00Z", "rounds": {"every_seconds": 3_600}, "closes_at": null});
    let risky = |id: &str| merged(json!({"id": id, "stock": 1}), &endless);
    api.post("/v1/campaigns", &safe_campaign("safe", 1)).expect_status(201);
    api.post("/v1/campaigns", &merged(risky("draft"), &json!({"draft": true}))).expect_status(201);

    let both = json!(["stock_in_first_round", "never_erased"]);
    for (path, body) in [
        ("/v1/campaigns", risky("a")),
        ("/v1/campaigns/b/apply", risky("b")),
        ("/v1/campaigns/safe/change", endless.clone()),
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
fn each_command_that_writes_a_definition_takes_accept() {
    let server = Server::start(&[&WITH_LOGIN[..], &["--erase-after-days=9"]].concat());
    let file = server.folder().join("endless.toml");
    fs::write(&file, "id = 'endless'\nstock = 1").unwrap();
    let run = |line: &str| {
        let line = format!("campaign {line} --yes --url {} --admin-key {ADMIN_KEY}", server.url());
        run_dibs(&Vec::from_iter(line.split(' '))).status.code().unwrap()
    };
    let safe = ["create ending --stock=1 --closes-at=2099-01-01T00:00:00Z", "create draft --stock=1 --draft"];
    assert_eq!(safe.map(run), [0, 0]);

    let apply = format!("apply {}", file.display());
    for line in ["create a --stock=1", "change ending --closes-at=never", "publish draft", &apply] {
        assert_eq!([run(line), run(&format!("{line} --accept never_erased"))], [1, 0], "{line}");
    }
}

#[test]
fn added_days_that_all_join_the_last_listed_period_are_rejected_until_that_is_accepted() {
    let (server, _folder) = start_shop(&[]);
    let api = Api::new(&server.address);
    let rounds = |days: u32| json!({"daily": ["11:00"], "zone": "Asia/Seoul", "from": "2098-01-01", "days": days, "periods": {"pair": [1, 3]}});
    let rules = json!({"rounds": rounds(3), "limits": [{"per": ["pair"], "max": 5}]});
    api.post("/v1/campaigns", &merged(safe_campaign("c", 10), &rules)).expect_status(201);
    api.post("/v1/campaigns/c/change", &json!({"rounds": rounds(4)})).expect_status(200);

    let mut change = json!({"rounds": rounds(6)});
    change["accept"] = rejected(&api, "/v1/campaigns/c/change", &change);
    assert_eq!(change["accept"], json!(["periods_shifted"]));
    api.post("/v1/campaigns/c/change", &change).expect_status(200);
}

#[test]
fn the_history_names_the_accepted_hazards_that_a_campaign_has() {
    let server = Server::start(&WITH_LOGIN);
    let api = Api::new(&server.address);
    let accept = json!({"accept": ["stock_in_first_round", "never_erased"]});
    let risky = merged(shared_stock(), &accept);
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
        assert_eq!(accepted, [&json!(["stock_in_first_round"])], "{id}: {history}");
    }
}

#[test]
fn imported_codes_are_a_hazard_with_any_choice_but_the_store() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    let partner = |id: &str, more: Value| {
        merged(json!({"id": id, "stock": 2, "imported_codes": true, "accept": ["codes_missing"]}), &more)
    };
    let two = json!(["a", "b"]);
    for (id, safe) in [
        ("named", json!({"choices": {"store": two}})),
        ("declared", json!({"choices": {"cinema": two}, "store_choice": "cinema"})),
        ("single", json!({"choices": {"gift": ["a"]}})),
    ] {
        api.post("/v1/campaigns", &partner(id, safe)).expect_status(201);
    }

    let hazard = json!(["codes_ignore_choice"]);
    let gifts = partner("gifts", json!({"choices": {"store": two, "gift": two}}));
    assert_eq!(rejected(&api, "/v1/campaigns", &gifts), hazard);
    let second_gift = json!({"choices": {"gift": two}, "accept": ["codes_missing"]});
    assert_eq!(rejected(&api, "/v1/campaigns/single/change", &second_gift), hazard);

    let accepted = merged(gifts.clone(), &json!({"accept": ["codes_missing", "codes_ignore_choice"]}));
    api.post("/v1/campaigns/gifts/apply", &accepted).expect_status(200);
    api.post("/v1/campaigns/gifts/apply", &gifts).expect_status(200);
    api.post("/v1/campaigns/gifts/change", &json!({"title": "Gifts"})).expect_status(200);
}
