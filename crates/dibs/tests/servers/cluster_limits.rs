//! Choices, limits and `require` on three nodes, with `dibs broker` as their Kafka.

use std::{collections::BTreeMap, sync::Barrier, thread};

use serde_json::{Value, json};

use crate::support::{
    broker::Kafka,
    http::{Connection, Response},
    server::{Server, wait_until},
};

/// Connections to each node that press at the same time.
const CONNECTIONS: usize = 8;
/// Every fifth user is a guest.
const USERS: usize = 120;

pub(crate) struct Cluster {
    pub(crate) nodes: [Server; 3],
    pub(crate) kafka: Kafka,
}

/// An example event, and what its claims ask for.
struct Event {
    definition: Value,
    choice: &'static str,
    quantity: u64,
    /// Units for each value of the choice.
    per_value: u64,
    per_user: u64,
}

struct Answer {
    user: usize,
    value: String,
    status: u16,
    body: Value,
}

fn is_guest(user: usize) -> bool {
    user.is_multiple_of(5)
}

pub(crate) fn call(node: &Server, method: &str, path: &str, body: &str) -> Response {
    Connection::open(&node.address).request(method, path, &[], body.as_bytes())
}

impl Cluster {
    pub(crate) fn start() -> Cluster {
        let database =
            std::env::var("DIBS_TEST_POSTGRES").expect("run interop/ledger, which sets the variable");
        let ledger = format!("{database}?schema=l{}_", getrandom::u32().unwrap());
        let kafka = Kafka::start_with(&["group.initial.rebalance.delay.ms=0"]);
        let (log, secret) = (format!("kafka://{}", kafka.bootstrap), "ab".repeat(32));
        let nodes = [(); 3].map(|()| {
            let node = Server::start(&[
                "--log",
                &log,
                "--secret",
                &secret,
                "--ledger",
                &ledger,
                "--partitions",
                "2",
            ]);
            wait_until("the node is ready", || {
                (call(&node, "GET", "/readyz", "").status == 200).then_some(())
            });
            node
        });
        Cluster { nodes, kafka }
    }

    /// Creates the campaign on one node. As soon as that has answered, each user presses each value, on
    /// different nodes.
    fn create_and_press(&self, creator: usize, id: &str, event: &Event) -> Vec<Answer> {
        let values = event.definition["choices"][event.choice].as_array().unwrap();
        let presses: Vec<_> =
            (0..USERS).flat_map(|user| values.iter().map(move |value| (user, value))).collect();
        let (path, threads) = (format!("/v1/campaigns/{id}/claims"), CONNECTIONS * self.nodes.len());
        let created = Barrier::new(threads + 1);
        let press = |first: usize, mut connection: Connection| {
            created.wait();
            let send = |&(user, value): &(usize, &Value)| {
                let claim = json!({"user": format!("u{user}"), "choice": {event.choice: value}, "quantity": event.quantity,
                    "facts": {"guest": is_guest(user)}});
                let response = wait_until("a verdict", || {
                    let response = connection.request("POST", &path, &[], claim.to_string().as_bytes());
                    (!matches!(response.status, 429 | 503)).then_some(response)
                });
                Answer {
                    user,
                    value: value.as_str().unwrap().to_owned(),
                    status: response.status,
                    body: response.json(),
                }
            };
            presses.iter().skip(first).step_by(threads).map(send).collect::<Vec<_>>()
        };
        let mut definition = event.definition.clone();
        definition["id"] = id.into();
        let connections: Vec<_> =
            self.nodes.iter().cycle().take(threads).map(|node| Connection::open(&node.address)).collect();
        thread::scope(|scope| {
            let press = &press;
            let pressing: Vec<_> = (0..)
                .zip(connections)
                .map(|(first, connection)| scope.spawn(move || press(first, connection)))
                .collect();
            let response = call(&self.nodes[creator], "POST", "/v1/campaigns", &definition.to_string());
            created.wait();
            response.expect_status(201);
            pressing.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
        })
    }

    /// Runs the event once for each node as its creator.
    fn check(&self, event: &Event) {
        for creator in 0..self.nodes.len() {
            let id = format!("event-{creator}");
            let (units, waiting) = check_answers(event, &self.create_and_press(creator, &id, event));
            for node in &self.nodes {
                wait_until("the node shows all wins and the waitlist", || {
                    let shown = call(node, "GET", &format!("/v1/campaigns/{id}"), "").json();
                    (shown["won"] == units && shown["waitlisted"] == waiting).then_some(())
                });
            }
        }
        let audit = wait_until("the ledger has all coupons", || {
            let audit = call(&self.nodes[0], "POST", "/v1/audit", "");
            (audit.status == 200 && audit.json()["not_yet_issued"] == 0).then(|| audit.json())
        });
        assert_eq!(audit["exact"], true, "{audit}");
    }
}

/// Returns the units that were won, and the number of places on the waitlists.
fn check_answers(event: &Event, answers: &[Answer]) -> (u64, usize) {
    let (mut by_value, mut by_user) = (BTreeMap::<&str, u64>::new(), BTreeMap::<usize, u64>::new());
    let (mut ranks, mut waiting) = (Vec::new(), 0);
    for Answer { user, value, status, body } in answers {
        if is_guest(*user) {
            assert_eq!((*status, &body["fact"]), (403, &json!("guest")), "{body}");
            continue;
        }
        match body["verdict"].as_str() {
            // `already_won` answers a press that was repeated after 503.
            Some("won" | "already_won") => {
                assert!(
                    body["choice"][event.choice] == *value && body["quantity"] == event.quantity,
                    "{body}"
                );
                *by_value.entry(value).or_default() += event.quantity;
                *by_user.entry(*user).or_default() += event.quantity;
                ranks.push(body["rank"].as_u64().unwrap());
            }
            Some("waitlisted") => waiting += 1,
            Some("sold_out" | "limit_reached") => {}
            _ => panic!("u{user} got {status} {body}"),
        }
    }
    let values = event.definition["choices"][event.choice].as_array().unwrap().len();
    assert_eq!(by_value.values().copied().collect::<Vec<_>>(), vec![event.per_value; values]);
    assert!(by_user.values().all(|units| *units <= event.per_user), "{by_user:?}");
    for answer in answers.iter().filter(|answer| answer.body["verdict"] == "limit_reached") {
        assert_eq!(by_user.get(&answer.user), Some(&event.per_user), "{}", answer.body);
    }
    ranks.sort_unstable();
    assert_eq!(ranks, (1..=ranks.len() as u64).collect::<Vec<_>>());
    assert!(waiting > 0);
    (by_value.values().sum(), waiting)
}

#[test]
fn three_nodes_fill_each_run_of_a_workshop_with_different_members() {
    let mut definition: Value =
        serde_json::from_str(include_str!("../../../../examples/events/workshop.json")).unwrap();
    definition["require"] = json!({"guest": {"not": true}});
    Cluster::start().check(&Event { definition, choice: "run", quantity: 1, per_value: 30, per_user: 1 });
}

#[test]
fn three_nodes_keep_the_limits_of_each_train_and_each_member() {
    let mut definition: Value =
        serde_json::from_str(include_str!("../../../../examples/events/trains.json")).unwrap();
    definition.as_object_mut().unwrap().remove("opens_at");
    definition["limits"][0]["max"] = 120.into();
    Cluster::start().check(&Event { definition, choice: "train", quantity: 6, per_value: 120, per_user: 12 });
}

#[test]
fn codes_that_all_nodes_import_at_once_go_to_one_campaign_at_most() {
    let cluster = Cluster::start();
    for round in 0..10 {
        let file = Vec::from_iter((0..200).map(|number| format!("GIFT-{round}X{number:03}"))).join("\n");
        let path = |node: usize| format!("/v1/campaigns/c{round}-{node}/codes");
        let import = &|node: usize| call(&cluster.nodes[node], "POST", &path(node), &file).status;
        let mut statuses = thread::scope(|scope| {
            [0, 1, 2].map(|node| scope.spawn(move || import(node))).map(|importing| importing.join().unwrap())
        });
        if statuses == [409; 3] {
            statuses[0] = wait_until("the node sees the undone imports", || {
                Some(import(0)).filter(|status| *status != 409)
            });
        }
        let total = |node: usize| call(&cluster.nodes[node], "GET", &path(node), "").json()["total"].as_u64();
        let mut results = [0, 1, 2].map(|node| (statuses[node], total(node).unwrap_or(0)));
        results.sort_unstable();
        assert_eq!(results, [(200, 200), (409, 0), (409, 0)]);
    }
}
