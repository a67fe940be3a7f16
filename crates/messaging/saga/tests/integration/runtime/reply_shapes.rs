//! Replies as services in Spring, NestJS, .NET and Python send them. Each one is understood, or visible as an
//! error.
//!
//! `interop/sagas` runs real services.

use std::sync::Arc;

use dibs_saga::{
    Direction, EventKind, ReplyProtocol, SagaState, parse_definitions,
    runtime::{SagaConfig, start},
};
use tokio::sync::watch;

use self::Expected::{Fails, Refuses, Ships};
use crate::runtime::{Reply, broker, config, reach, serve, serve_with};

const PAID: &str = r#"success = { field = "status", equals = "PAID" }"#;
const FLAG: &str = r#"success = { field = "success", equals = true }"#;
const VOID: &str = r#"success = { body = "" }"#;
const TEXT: &str = r#"success = { body = "OK" }, refused = { body = "NO" }"#;
/// A definition of an earlier release.
const UNDECLARED: &str = r#"refused = { field = "refused" }"#;

/// What follows from the replies to a payment. A failure has a part of the cause that the history must show.
#[derive(Clone, Copy)]
enum Expected {
    Ships,
    Refuses(&'static str),
    Fails(&'static str),
}

/// The `reply` of the step, what the service sends for one command, and what must follow.
type Shape = (&'static str, Vec<Reply>, Expected);

fn body(text: &str) -> Vec<Reply> {
    vec![(Some(text.to_owned()), Vec::new())]
}

fn with_header(text: &str, name: &'static str, value: &'static str) -> Vec<Reply> {
    vec![(Some(text.to_owned()), vec![(name, value)])]
}

/// Runs one saga for each shape.
async fn walk(topic: &'static str, protocol: ReplyProtocol, shapes: Vec<Shape>) {
    let protocol_name = serde_json::to_string(&protocol).unwrap();
    let define = |(number, (rules, ..)): (usize, &Shape)| {
        format!(
            r#"[[saga.{topic}-{number}.step]]
            name = "charge"
            command = "{topic}"
            compensate = "accepts"
            retries = 1
            reply = {{ protocol = {protocol_name}, {rules} }}
            compensate_reply = {{ protocol = "spring", success = {{ body = "{{}}" }} }}
            [[saga.{topic}-{number}.step]]
            name = "ship"
            command = "accepts"
            "#
        )
    };
    let definitions = parse_definitions(&String::from_iter(shapes.iter().enumerate().map(define))).unwrap();
    let (broker, client) = broker().await;
    let (stop, stopped) = watch::channel(false);
    let (sagas, running) =
        start(SagaConfig { definitions, ..config(&client, &Arc::default()) }, stopped).await.unwrap();
    let script = shapes.clone();
    tokio::spawn(serve(client.clone(), "accepts", |_| "{}".to_owned()));
    tokio::spawn(serve_with(client, topic, protocol, move |command| {
        script[command["input"].as_u64().unwrap() as usize].1.clone()
    }));
    for number in 0..shapes.len() {
        sagas.start(&format!("{topic}-{number}"), "a", number.to_string().into()).await.unwrap();
    }
    for (number, (rules, replies, expected)) in shapes.iter().enumerate() {
        let (state, kinds, cause) = match *expected {
            Ships => (SagaState::Completed, &[EventKind::Done][..], ""),
            Refuses(cause) => (SagaState::Compensated, &[EventKind::Refused][..], cause),
            Fails(cause) => (
                SagaState::Compensated,
                &[EventKind::Failed, EventKind::Failed, EventKind::GaveUp][..],
                cause,
            ),
        };
        let id = format!("{topic}-{number}:a");
        reach(&sagas, &id, state).await;
        let history = sagas.history(&id).await.unwrap().unwrap().entries;
        let context = format!("{rules}: {replies:?}: {history:?}");
        let charge = history.iter().filter(|entry| entry.step == "charge" && entry.kind != EventKind::Sent);
        let (results, undone): (Vec<_>, Vec<_>) =
            charge.partition(|entry| entry.direction == Direction::Execute);
        assert_eq!(Vec::from_iter(results.iter().map(|entry| entry.kind)), kinds, "{context}");
        assert!(results[0].text.contains(cause), "{context}");
        assert_eq!(!undone.is_empty(), matches!(expected, Fails(_)), "{context}");
        assert_eq!(history.iter().any(|entry| entry.step == "ship"), matches!(expected, Ships), "{context}");
    }
    stop.send_replace(true);
    running.await.unwrap();
    broker.stop().await;
}

fn spring() -> Vec<Shape> {
    let typed = |json| with_header(json, "__TypeId__", "shop.Reply");
    // A JSON message converter in front of a `JsonSerializer`.
    let twice = |json| with_header(&serde_json::to_string(json).unwrap(), "__TypeId__", "java.lang.String");
    let nested = r#"success = { field = "data.status", equals = "PAID" }"#;
    let either = r#"success = { field = "success" }, refused = { field = "success", equals = false }"#;
    let header = r#"success = { header = "outcome", equals = "SUCCESS" }"#;
    vec![
        (PAID, typed(r#"{"status":"PAID","refused":null,"error":null}"#), Ships),
        (PAID, typed(r#"{"status":null,"refused":"no points"}"#), Refuses("no points")),
        (
            PAID,
            typed(r#"{"status":"FAILED"}"#),
            Fails(r#"expected field status = PAID, got {"status":"FAILED"}"#),
        ),
        (PAID, twice(r#"{"status":"PAID"}"#), Ships),
        (PAID, twice(r#"{"status":"FAILED","userId":7}"#), Fails(r#""userId":7"#)),
        (PAID, twice(r#"{"refused":"no points"}"#), Refuses("no points")),
        (UNDECLARED, twice(r#"{"refused":"no points"}"#), Refuses("no points")),
        // Bytes in front of a `JsonSerializer` become Base64.
        (PAID, body(r#""eyJzdGF0dXMiOiJQQUlEIn0=""#), Fails("eyJzdGF0")),
        (PAID, body("Reply[status=PAID]"), Fails("no JSON: Reply[status=PAID]")),
        // `KafkaNull`.
        (PAID, vec![(None, Vec::new())], Fails("got an empty reply")),
        (FLAG, typed(r#"{"success":true}"#), Ships),
        (FLAG, typed(r#"{"success":false,"message":"잔액 부족"}"#), Fails("잔액 부족")),
        (either, typed(r#"{"success":false}"#), Refuses(r#"{"success":false}"#)),
        (nested, typed(r#"{"code":200,"data":{"status":"PAID"}}"#), Ships),
        (nested, typed(r#"{"code":500,"data":null}"#), Fails("500")),
        (TEXT, body("OK"), Ships),
        (TEXT, body(r#""OK""#), Ships),
        (TEXT, body("NO"), Refuses("NO")),
        (TEXT, body("NOT OK"), Fails("NOT OK")),
        (header, with_header("{}", "outcome", "SUCCESS"), Ships),
        (header, with_header("{}", "outcome", "FAILURE"), Fails("FAILURE")),
        (header, body("{}"), Fails("no such header")),
    ]
}

/// `System.Text.Json` keeps the capitals of names, writes enums as numbers, and escapes everything but ASCII.
fn dotnet() -> Vec<Shape> {
    let pascal = r#"success = { field = "Status", equals = 0 }, refused = { field = "Refused" }"#;
    vec![
        (PAID, body(r#"{"Status":"PAID","Refused":null}"#), Fails(r#""Status":"PAID""#)),
        (PAID, body(r#"{"Status":null,"Refused":"no points"}"#), Fails("no points")),
        (pascal, body("{\r\n  \"Status\": 0,\r\n  \"Refused\": null\r\n}"), Ships),
        (pascal, body(r#"{"Status":2,"Refused":null}"#), Fails(r#""Status":2"#)),
        (pascal, body(r#"{"Status":0,"Refused":"\uBD80\uC871"}"#), Refuses("부족")),
        (pascal, body(r#""{\u0022Refused\u0022:\u0022no\u0022}""#), Refuses("no")),
        // A class with fields instead of properties.
        (pascal, body("{}"), Fails("got {}")),
        // A `StreamWriter` with `Encoding.UTF8`.
        (pascal, body("\u{feff}{\"Status\":0}"), Fails("<BOM>")),
        (PAID, body(r#"{"title":"Card declined","status":402}"#), Fails("Card declined")),
    ]
}

fn python() -> Vec<Shape> {
    vec![
        (FLAG, body(r#"{"success": true, "error": null}"#), Ships),
        (FLAG, body(r#"{"success": false, "detail": "\ubd80\uc871"}"#), Fails("부족")),
        (FLAG, body(r#"{"error": "KeyError('user')"}"#), Fails("KeyError")),
        (FLAG, body(r#""{\"success\": false}""#), Fails(r#"{"success":false}"#)),
        // `json.dumps` of `None`, of a tuple and of `nan`, and `str` of a `dict`.
        (FLAG, body("null"), Fails("got null")),
        (FLAG, body(r#"[{"success": true}, 500]"#), Fails("500")),
        (FLAG, body(r#"{"success": true, "sum": NaN}"#), Fails("no JSON")),
        (FLAG, body("{'success': True}"), Fails("no JSON: {'success': True}")),
        (FLAG, body("Traceback (most recent call last):\nKeyError"), Fails("last): KeyError")),
        (FLAG, body(&format!(r#"{{"success": true, "pdf": "{}"}}"#, "A".repeat(20_000))), Fails("more than")),
    ]
}

fn nestjs() -> Vec<Shape> {
    let disposed = ("kafka_nest-is-disposed", "\0");
    let returns = |text| with_header(text, disposed.0, disposed.1);
    let ends = || vec![(None, vec![disposed])];
    let exception = ("kafka_nest-err", r#"{"status":"error","message":"Internal server error"}"#);
    let throws = || vec![(None, vec![exception, disposed])];
    let boolean = "success = { body = true }";
    vec![
        (PAID, returns(r#"{"status":"PAID"}"#), Ships),
        (PAID, returns(r#"{"refused":"no points"}"#), Refuses("no points")),
        (TEXT, returns("OK"), Ships),
        (boolean, returns("true"), Ships),
        (boolean, returns("false"), Fails("expected body true, got false")),
        (PAID, ends(), Fails("got an empty reply")),
        (VOID, ends(), Ships),
        (UNDECLARED, ends(), Ships),
        (PAID, throws(), Fails("Internal server error")),
        (VOID, throws(), Fails("Internal server error")),
        (UNDECLARED, throws(), Fails("Internal server error")),
        (r#"refused = { header = "kafka_nest-err" }"#, throws(), Refuses("Internal server error")),
        // An `Observable` that completes after its value.
        (PAID, [body(r#"{"status":"PAID"}"#), ends()].concat(), Ships),
        (VOID, [body(r#"{"status":"FAILED"}"#), ends()].concat(), Fails("FAILED")),
        (UNDECLARED, [body(r#"{"error":"busy"}"#), ends()].concat(), Fails("busy")),
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replies_of_spring_dotnet_and_python_are_understood_or_visible_as_errors() {
    walk("pay", ReplyProtocol::Spring, [spring(), dotnet(), python()].concat()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replies_of_nestjs_are_understood_or_visible_as_errors() {
    walk("nest-pay", ReplyProtocol::NestJs, nestjs()).await;
}
