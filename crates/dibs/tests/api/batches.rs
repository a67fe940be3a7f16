//! A claim in a batch gets what it would get alone.

use serde_json::{Value, json};

use crate::support::{
    contract::Api,
    server::{ADMIN_KEY, Server},
};

fn send(api: &Api<'_>, claims: impl IntoIterator<Item = Value>) -> Vec<Value> {
    let batch = json!({ "claims": Value::from_iter(claims) });
    serde_json::from_value(api.post("/v1/claims", &batch).expect_status(200)["results"].take()).unwrap()
}

pub(crate) fn check_answers(api: &Api<'_>) {
    let claim = json!({"campaign": "none", "claim": {"user": 1}});
    assert_eq!(send(api, [claim.clone()])[0]["status"], 404);
    for count in [0, 257] {
        api.post("/v1/claims", &json!({"claims": vec![&claim; count]}))
            .expect_problem(422, "invalid_request");
    }
}

#[test]
fn a_batch_has_the_results_of_its_claims_one_after_the_other() {
    let claims = [
        ("plain", "a", json!({"user": "kim"})),
        ("plain", "b", json!({"user": "kim"})),
        ("none", "c", json!({"user": "kim"})),
        ("plain", "d", json!({"user": 7, "channel": "app"})),
        ("plain", "e", json!({"user": "lee"})),
        ("plain", "f", json!({"user": "park"})),
        ("sizes", "g", json!({"user": "kim", "choice": {"size": "XXL"}})),
        ("sizes", "h", json!({"user": "kim", "choice": {"size": "S"}})),
        ("sizes", "h", json!({"user": "kim", "choice": {"size": "M"}})),
        ("plain", &"k".repeat(65), json!({"user": "kim"})),
    ];
    let servers = [(); 2].map(|()| Server::start(&["--admin-key", ADMIN_KEY]));
    let [single, batched] = servers.each_ref().map(|server| Api::new(&server.address));
    for api in [&single, &batched] {
        api.post("/v1/campaigns", &json!({"id": "plain", "stock": 2, "waitlist": 1})).expect_status(201);
        api.post("/v1/campaigns", &json!({"id": "sizes", "stock": 9, "choices": {"size": ["S", "M"]}}))
            .expect_status(201);
    }
    // The second pass is a retry of everything.
    for first_claim in [json!([201, null]), json!([200, true])] {
        let entries = claims
            .iter()
            .map(|(id, key, claim)| json!({"campaign": id, "idempotency_key": key, "claim": claim}));
        let results = send(&batched, entries);
        let [first, second] =
            [0, 1].map(|at| json!([results[at]["status"], results[at]["claim"]["replayed"]]));
        assert_eq!((first, second, results.len()), (first_claim, json!([200, null]), claims.len()));
        for ((id, key, claim), result) in claims.iter().zip(&results) {
            let alone = single.post_with_key(&format!("/v1/campaigns/{id}/claims"), key, claim);
            assert_eq!(result["status"], alone.status, "{claim}");
            let body = &result[if alone.status < 300 { "claim" } else { "problem" }];
            for field in ["verdict", "type", "rank", "position", "replayed", "detail"] {
                assert_eq!(body[field], alone.json()[field], "{field} of {claim}");
            }
        }
    }
}

#[test]
fn the_first_claims_of_a_full_batch_win() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 100})).expect_status(201);
    let results = send(&api, (1..=256).map(|user| json!({"campaign": "c", "claim": {"user": user}})));
    let ranks = Vec::from_iter(results.iter().map(|result| result["claim"]["rank"].as_u64()));
    assert_eq!(ranks, Vec::from_iter((1..=256).map(|rank| (rank <= 100).then_some(rank))));
    assert!(results[100..].iter().all(|result| result["problem"]["verdict"] == "sold_out"));
}

#[test]
fn the_estimate_of_a_row_includes_the_backlog_of_another_campaign() {
    let server = Server::start(&["--issue-rate", "1/s"]);
    let api = Api::new(&server.address);
    for id in ["big", "small"] {
        api.post("/v1/campaigns", &json!({"id": id, "stock": 256})).expect_status(201);
    }
    send(&api, (0..256).map(|user| json!({"campaign": "big", "claim": {"user": user}})));
    let of_win = api.claim("small", "kim").expect_status(201)["issuance"].take();
    let of_campaign = api.get("/v1/campaigns/small/live").expect_status(200)["ledger"].take();
    for estimate in [of_win, of_campaign] {
        assert!(estimate["eta_ms"].as_u64() > Some(100_000), "{estimate}");
    }
}
