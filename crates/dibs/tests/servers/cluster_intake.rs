//! An intake topic in a cluster of three nodes.

use serde_json::{Value, json};

use crate::{
    cluster_limits::{Cluster, call},
    support::{
        producer::{Producer, message},
        server::{Server, wait_until},
    },
};

fn wait_for_status(node: &Server, state: &str) -> Value {
    let mut previous = Value::Null;
    wait_until(state, || {
        let status = call(node, "GET", "/v1/campaigns/c", "").json()["intake"].clone();
        if status != previous {
            println!("{}: {status}", node.address);
            previous = status.clone();
        }
        (status["state"] == state && status["lag"] == 0).then_some(status)
    })
}

#[test]
fn every_node_reports_the_intake_and_a_correction_keeps_the_order() {
    let Cluster { nodes, kafka } = &Cluster::start();
    let producer = Producer::connect(&kafka.bootstrap);
    producer.create_topic("requests", 3);
    let campaign =
        json!({"id": "c", "stock": 50, "intake_topic": "request", "intake_filter": "field:couponId=0"});
    call(&nodes[0], "POST", "/v1/campaigns", &campaign.to_string()).expect_status(201);
    producer.send(
        "requests",
        (0..300).map(|user| message(json!({"couponId": user % 2, "memberId": user}).to_string())),
    );
    assert_eq!(wait_for_status(&nodes[1], "no_topic")["similar_topic"], "requests");

    call(&nodes[1], "POST", "/v1/campaigns/c/change", r#"{"intake_topic":"requests"}"#).expect_status(200);
    for node in nodes {
        let status = wait_for_status(node, "all_invalid");
        assert!(status["dead_lettered"] == 150 && status["skipped"] == 150, "{status}");
        assert!(status["last_error"].as_str().unwrap().contains("memberId"), "{status}");
    }

    let Producer { cluster, runtime } = &producer;
    let outdated = runtime.block_on(cluster.committed("dibs-intake-c", None)).unwrap();

    call(&nodes[2], "POST", "/v1/campaigns/c/change", r#"{"intake_user_field":"memberId"}"#)
        .expect_status(200);
    for node in nodes {
        assert_eq!(wait_for_status(node, "ok")["accepted"], 150);
    }
    // After a rebalance, the commit of the former node can arrive last.
    runtime.block_on(cluster.commit_for_ever("dibs-intake-c", &outdated)).unwrap();
    for node in nodes {
        assert_eq!(wait_for_status(node, "ok")["accepted"], 150);
    }
    for rank in 1..=50 {
        let win = call(&nodes[0], "GET", &format!("/v1/campaigns/c/claims/{}", 2 * (rank - 1)), "");
        assert_eq!(win.json()["rank"], rank);
    }
    for node in nodes {
        wait_until("every node tells the last user that it has lost", || {
            (call(node, "GET", "/v1/campaigns/c/claims/298", "").json()["rejection"]["verdict"] == "sold_out")
                .then_some(())
        });
    }
}

#[test]
fn losers_share_their_questions_for_the_end_of_the_log() {
    const USERS: u64 = 10_000;
    let Cluster { nodes, kafka } = &Cluster::start();
    let producer = Producer::connect(&kafka.bootstrap);
    producer.create_topic("requests", 1);
    call(&nodes[0], "POST", "/v1/campaigns", r#"{"id":"c","stock":1,"intake_topic":"requests"}"#)
        .expect_status(201);
    producer.send("requests", (0..USERS).map(|user| message(user.to_string())));
    assert_eq!(wait_for_status(&nodes[0], "ok")["accepted"], USERS);
    for node in nodes {
        let metrics = call(node, "GET", "/metrics", "");
        let requests =
            metrics.text().lines().find_map(|line| line.strip_prefix("dibs_kafka_requests_total ")).unwrap();
        assert!(requests.parse::<u64>().unwrap() < USERS / 2, "{requests} requests to Kafka");
    }
}
