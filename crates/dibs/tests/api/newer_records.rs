//! A log with a record of a newer Dibs.

use dibs_flow::{CLAIMS_TOPIC, OWN_RECORD};
use dibs_model::RULES;
use rusqlite::Connection as Db;
use serde_json::json;

use crate::support::{
    commands::{expect_exit, run_tool, stdout},
    contract::Api,
    producer::{Message, Producer, message},
    server::{Server, run_dibs, wait_until},
};

const KAFKA: [&str; 2] = ["--kafka-listen", "127.0.0.1:0"];
const ADVICE: &str = "Upgrade Dibs";

fn command(kind: &str, rules: u32) -> Message {
    let value = format!(r#"{{"type":"{kind}","rules":{rules},"title":"t","stock":5,"user":"kim"}}"#);
    Message { key: Some(b"c".into()), ..message(value) }
}

fn create(server: &Server) {
    Api::new(&server.address).post("/v1/campaigns", &json!({"id": "c", "stock": 5})).expect_status(201);
    server.wait_for_ledger();
}

fn read_number(server: &Server, sql: &str) -> u32 {
    Db::open(server.folder().join("ledger.db")).unwrap().query_row(sql, [], |row| row.get(0)).unwrap()
}

#[test]
fn every_reader_stops_at_a_record_of_a_newer_release() {
    for kind in ["create", "claim", "unknown_command"] {
        let mut server = Server::start(&[]);
        create(&server);
        server.stop();
        let store = dibs_server::data::open_existing(server.folder()).unwrap();
        let log = store.partition(CLAIMS_TOPIC, 0).unwrap();
        log.append_with(Some(b"c"), command(kind, RULES + 1).value.as_deref(), &[OWN_RECORD]).unwrap();
        log.append(Some(b"c"), Some(br#"{"type":"claim","user":"lee"}"#)).unwrap();
        log.commit(dibs_flow::real_now().0).unwrap();
        store.close().unwrap();
        drop((log, store));

        let data = server.folder().to_str().unwrap();
        let expect_advice = |args: &[&str], code| {
            let output = run_dibs(args);
            let text = expect_exit(&output, code) + &stdout(&output);
            assert!(text.contains(ADVICE) && !text.contains("Restore"), "{kind} {args:?}: {text}");
        };
        let serve = ["serve", "--listen", "127.0.0.1:0", "--data", data];
        expect_advice(&["audit", "--data", data], 1);
        expect_advice(&serve, 3);
        expect_advice(&["replay", "--data", data, "--into", &format!("sqlite:{data}/new.db")], 3);
        assert!(!server.folder().join("new.db").exists());
        expect_advice(&["erase", "--data", data, "--user", "lee"], 3);
        let mut target = Server::start(&KAFKA);
        expect_advice(
            &["migrate", "--from", data, "--to", &format!("kafka://{}", target.kafka_address())],
            3,
        );
        expect_exit(&run_dibs(&["take-over", "declare", "--data", data]), 0);
        expect_advice(&serve, 3);
        assert_eq!(read_number(&server, "SELECT count(*) FROM coupons"), 0);
    }
}

#[test]
fn high_rules_from_another_producer_are_dead_lettered() {
    let mut server = Server::start(&KAFKA);
    let kafka = server.kafka_address();
    // Earlier releases have dead-lettered the first one too.
    let records = [command("create", RULES), command("create", RULES + 1), command("unknown", RULES + 1)];
    Producer::connect(&kafka).send(CLAIMS_TOPIC, records);
    wait_until("the records are issued", || {
        (read_number(&server, "SELECT coalesce(max(next_offset), 0) FROM progress") >= 3).then_some(())
    });
    Api::new(&server.address).get("/v1/campaigns/c").expect_status(404);
    let consume = ["consume", "--topic", "dibs.claims-dlt", "--from-beginning", "--max-messages", "3"];
    assert_eq!(run_tool(&kafka, &consume, "").lines().count(), 3);
    server.kill();
    expect_exit(&run_dibs(&["audit", "--data", server.folder().to_str().unwrap()]), 0);
    create(&Server::start_in(server.folder(), &[]));
}

#[test]
fn a_resize_or_a_leave_from_another_producer_is_dead_lettered() {
    let mut server = Server::start(&KAFKA);
    let kafka = server.kafka_address();
    create(&server);

    let resize = |rules| {
        format!(r#"{{"type":"brake",{rules}"brake":"resize","difference":-2,"per":{{}},"reach":"stock"}}"#)
    };
    let leave = |rules| format!(r#"{{"type":"leave",{rules}"user":"kim"}}"#);
    let records = [resize(""), resize(r#""rules":11,"#), leave(""), leave(r#""rules":12,"#)]
        .map(|command| Message { key: Some(b"c".into()), ..message(command) });
    Producer::connect(&kafka).send(CLAIMS_TOPIC, records);

    let consume = ["consume", "--topic", "dibs.claims-dlt", "--from-beginning", "--max-messages", "4"];
    assert_eq!(run_tool(&kafka, &consume, "").lines().count(), 4);
    assert_eq!(Api::new(&server.address).get("/v1/campaigns/c").json()["stock"], 5);
}
