//! The metrics that show an event.

use serde_json::json;

use crate::support::{
    contract::Api,
    http::Connection,
    server::{ADMIN_KEY, Server, wait_until},
};

#[test]
fn metrics_have_the_latency_of_claims_and_the_stock_of_open_campaigns() {
    let server = Server::start(&["--admin-key", ADMIN_KEY]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 5})).expect_status(201);
    api.post("/v1/campaigns", &json!({"id": "surprise", "stock": 5, "opens_at": "2090-01-01T00:00:00Z"}))
        .expect_status(201);
    for user in ["kim", "lee", "kim"] {
        api.claim("c", user);
    }
    let expected = [
        r#"dibs_campaign_stock{campaign="c"} 5"#,
        r#"dibs_campaign_remaining{campaign="c"} 3"#,
        r#"dibs_campaign_won{campaign="c"} 2"#,
        r#"dibs_campaign_issued{campaign="c"} 2"#,
        r#"dibs_claim_duration_seconds_bucket{le="+Inf"} 3"#,
        "dibs_claim_duration_seconds_count 3",
    ];
    for line in expected {
        wait_until(line, || api.get("/metrics").text().lines().any(|found| found == line).then_some(()));
    }
    assert!(!api.get("/metrics").text().contains("surprise"));
    assert!(api.get_as_admin("/metrics").text().contains("surprise"));
}

#[test]
fn at_most_200_campaigns_have_series_and_running_ones_come_first() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "running", "stock": 5})).expect_status(201);
    for number in 0..204 {
        let campaign = json!({"id": format!("c{number}"), "stock": 5, "opens_at": "2090-01-01T00:00:00Z"});
        api.post("/v1/campaigns", &campaign).expect_status(201);
    }
    let metrics = api.get("/metrics");
    assert_eq!(metrics.text().matches("dibs_campaign_stock{").count(), 200);
    assert!(metrics.text().contains("\"running\"") && metrics.text().contains("dibs_campaigns_omitted 5\n"));
}

#[test]
fn every_entry_of_a_claim_checks_origin_and_user_and_is_timed() {
    let server = Server::start(&["--admin-key", ADMIN_KEY, "--user-header", "x-user"]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "customers_claim": true, "stock": 9})).expect_status(201);
    // A request of this size is too large for the short path.
    let padded = format!("{{{}}}", " ".repeat(9_000));
    let entries = [
        ("short", "/v1/campaigns/c/claims", "{}"),
        ("hyper", "/v1/campaigns/c/claims", &padded),
        ("router", "/v1/campaigns/%63/claims", "{}"),
        ("form", "/e/c", ""),
    ];
    let send = |path: &str, headers: &[(&str, &str)], body: &str| {
        Connection::open(&server.address).request("POST", path, headers, body.as_bytes())
    };
    for (user, path, body) in entries {
        assert!(send(path, &[("x-user", user)], body).status < 300, "{user}");
    }
    assert!(api.get("/metrics").text().contains("dibs_claim_duration_seconds_count 4\n"));
    for (entry, path, body) in entries {
        assert_eq!(
            send(path, &[("x-user", "lee"), ("origin", "https://other.example")], body).status,
            403,
            "{entry}"
        );
        send(path, &[], body);
    }
    assert_eq!(api.get_as_admin("/v1/campaigns/c").expect_status(200)["remaining"], 5);
}
