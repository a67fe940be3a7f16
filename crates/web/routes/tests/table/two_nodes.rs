//! Writes that two nodes plan from the same state of a campaign.
//!
//! Both nodes read one log, and each has its own locks. A write is planned in the task of its request, and
//! carried out in another. These tests have one thread, so both plans come before either command.

use std::{net::Ipv4Addr, sync::Arc};

use axum::{Router, body::Body, extract::Request};
use dibs_flow::{Flow, FlowConfig};
use dibs_http::wire::extract::Peer;
use dibs_keys::Secret;
use http_body_util::BodyExt;
use serde_json::{Value, json};
use tokio::sync::watch;
use tower::ServiceExt;

use crate::{new_store, router_of};

struct Nodes {
    flow: Arc<Flow>,
    routers: [Router; 2],
    _stop: watch::Sender<bool>,
}

fn lunch() -> Value {
    json!({
        "id": "c",
        "zone": "UTC",
        "rounds": {"daily": ["10:00"], "from": "2060-05-01", "days": 7},
        "limits": [{"per": ["round"], "max": 40}],
    })
}

impl Nodes {
    async fn with_campaign(definition: Value) -> Nodes {
        let flow = Arc::new(Flow::start(new_store(), &Secret::new([1; 32]), &FlowConfig::default()).unwrap());
        flow.replayed().await;
        let (stop, stopped) = watch::channel(false);
        let routers = [(); 2].map(|()| router_of(flow.clone(), stopped.clone()));

        let nodes = Nodes { flow, routers, _stop: stop };
        let (status, body) = nodes.send(0, post("/v1/campaigns", &definition)).await;
        assert_eq!(status, 201, "{body}");
        nodes
    }

    async fn send(&self, node: usize, mut request: Request) -> (u16, Value) {
        request.extensions_mut().insert(Peer(Ipv4Addr::LOCALHOST.into()));
        let response = self.routers[node].clone().oneshot(request).await.unwrap();
        let status = response.status().as_u16();
        let body = response.into_body().collect().await.unwrap().to_bytes();
        (status, serde_json::from_slice(&body).unwrap())
    }

    /// Sends one request to each node, and returns their statuses in ascending order.
    async fn race(&self, first: Request, second: Request) -> [u16; 2] {
        let (first, second) = tokio::join!(self.send(0, first), self.send(1, second));
        let mut statuses = [first.0, second.0];
        statuses.sort_unstable();
        statuses
    }

    async fn get(&self, path: &str) -> Value {
        self.send(0, Request::get(path).body(Body::empty()).unwrap()).await.1
    }

    async fn definition(&self) -> Value {
        self.get("/v1/campaigns/c").await["definition"].take()
    }
}

fn post(path: &str, body: &Value) -> Request {
    Request::post(path).body(body.to_string().into()).unwrap()
}

fn change(body: Value) -> Request {
    post("/v1/campaigns/c/change", &body)
}

#[tokio::test]
async fn the_definition_keeps_the_settings_of_both_changes() {
    let nodes = Nodes::with_campaign(lunch()).await;
    let statuses = nodes.race(change(json!({"title": "Lunch"})), change(json!({"valid_days": 3}))).await;
    assert_eq!(statuses, [200, 200]);

    let definition = nodes.definition().await;
    assert_eq!((&definition["title"], &definition["valid_days"]), (&json!("Lunch"), &json!(3)));
}

#[tokio::test]
async fn the_history_has_the_values_that_a_replanned_change_has_replaced() {
    let nodes = Nodes::with_campaign(lunch()).await;
    assert_eq!(nodes.race(change(json!({"title": "A"})), change(json!({"title": "B"}))).await, [200, 200]);

    let history = nodes.get("/v1/campaigns/c/changes").await;
    let titles = history["changes"].as_array().unwrap().iter().filter(|entry| entry["change"] == "change");
    let [one, other] = Vec::from_iter(titles.map(|entry| &entry["changes"][0])).try_into().unwrap();
    assert!(one["to"] == other["from"] || other["to"] == one["from"], "{history}");
}

#[tokio::test]
async fn a_publication_and_a_change_both_take_effect() {
    let nodes = Nodes::with_campaign(json!({"id": "c", "stock": 5, "draft": true})).await;
    let publish = || post("/v1/campaigns/c/publish", &json!({}));
    assert_eq!(nodes.race(change(json!({"title": "Lunch"})), publish()).await, [200, 200]);

    let campaign = nodes.get("/v1/campaigns/c").await;
    assert_eq!((&campaign["state"], &campaign["definition"]["title"]), (&json!("open"), &json!("Lunch")));
}

#[tokio::test]
async fn two_replicas_of_a_shop_can_apply_one_file_at_once() {
    let nodes = Nodes::with_campaign(lunch()).await;
    let mut file = lunch();
    file["title"] = "Lunch".into();
    assert_eq!(nodes.race(post("/v1/apply", &file), post("/v1/apply", &file)).await, [200, 200]);
}

#[tokio::test]
async fn a_change_with_a_revision_is_not_planned_again() {
    let nodes = Nodes::with_campaign(lunch()).await;
    let revision = nodes.flow.partition("c").state().campaign("c").unwrap().revision();
    let [first, second] = ["A", "B"].map(|title| {
        let mut request = change(json!({"title": title}));
        request.headers_mut().insert("if-match", revision.into());
        request
    });
    assert_eq!(nodes.race(first, second).await, [200, 412]);
}

#[tokio::test]
async fn two_edits_of_single_limits_both_take_effect() {
    let nodes = Nodes::with_campaign(lunch()).await;
    let limits = [json!({"per": ["round"], "max": 60}), json!({"per": ["user", "round"], "max": 1})];
    let first = change(json!({"set_limits": [limits[0]]}));
    let second = change(json!({"add_limits": [limits[1]]}));
    assert_eq!(nodes.race(first, second).await, [200, 200]);
    assert_eq!(nodes.definition().await["limits"], json!(limits));
}

#[tokio::test]
async fn two_added_holidays_both_take_effect() {
    let nodes = Nodes::with_campaign(lunch()).await;
    let dates = ["2060-05-03", "2060-05-05"];
    let [first, second] = dates.map(|date| change(json!({"add_holidays": [date]})));
    assert_eq!(nodes.race(first, second).await, [200, 200]);
    assert_eq!(nodes.definition().await["rounds"]["except"], json!(dates));
}

#[tokio::test]
async fn a_setting_that_is_written_with_its_default_value_stays_written() {
    let nodes = Nodes::with_campaign(json!({"id": "c", "stock": 5})).await;
    let statuses = nodes.race(change(json!({"per_user_limit": 1})), change(json!({"waitlist": 0}))).await;
    assert_eq!(statuses, [200, 200]);
    assert_eq!(nodes.definition().await, json!({"stock": 5, "per_user_limit": 1, "waitlist": 0}));
}
