//! Requests as the serializers of Spring, NestJS, .NET and Python write them. Each one wins for the right
//! user, or is a visible error.
//!
//! A model wrote and labelled these samples. `interop/spring-intake` runs a real producer.

use Outcome::{Invalid, Skipped, Wins};
use serde_json::{Value, json};

use crate::support::{
    intake::Shop,
    producer::{Message, message},
};

/// What becomes of the request of user 11.
enum Outcome {
    Wins,
    Skipped,
    /// A part of `last_error`.
    Invalid(&'static str),
}

fn declared(filter: &str, user_field: &str) -> Value {
    json!({"intake_filter": filter, "intake_user_field": user_field})
}

fn usual() -> Value {
    declared("field:couponId=1", "")
}

fn format(name: &str) -> Value {
    json!({"intake_format": name})
}

fn keyed(key: impl AsRef<[u8]>) -> Message {
    Message { key: Some(key.as_ref().into()), ..message("11") }
}

fn with_header(value: &str) -> Message {
    Message { header: Some(("coupon", value.into())), ..message("11") }
}

/// Sends each message to a campaign and a topic of its own.
fn walk(shapes: &[(Value, Message, Outcome)]) {
    let shop = Shop::start();
    for (number, (settings, message, _)) in shapes.iter().enumerate() {
        let id = format!("shape-{number}");
        let mut settings = settings.clone();
        settings["intake_topic"] = id.as_str().into();
        shop.producer.create_topic(&id, 1);
        shop.create(&id, &settings);
        shop.producer.send(&id, [message.clone()]);
    }
    for (number, (_, _, outcome)) in shapes.iter().enumerate() {
        let id = format!("shape-{number}");
        let status = shop.drain(&id);
        let (count, state, winners) = match outcome {
            Wins => ("accepted", "ok", &["11"][..]),
            Skipped => ("skipped", "no_match", &[][..]),
            Invalid(_) => ("dead_lettered", "all_invalid", &[][..]),
        };
        assert!(status[count] == 1 && status["read"] == 1 && status["state"] == state, "{id}: {status}");
        assert_eq!(shop.winners(&id), winners, "{id}");
        if let Invalid(error) = outcome {
            assert!(status["last_error"].as_str().unwrap().contains(error), "{id}: {status}");
            assert!(shop.is_failing(&id), "{id}");
        }
    }
}

#[test]
fn messages_of_spring_win_for_their_user_or_are_visible_errors() {
    let serialized_twice = || message(r#""{\"couponId\":1,\"userId\":11}""#);
    walk(&[
        (usual(), message(r#"{"couponId":1,"userId":11,"at":[2026,7,1,10,0]}"#), Wins),
        (usual(), message(r#"{"couponId":10,"userId":11}"#), Skipped),
        (usual(), message(r#"{"couponId":2,"memberId":11}"#), Skipped),
        (usual(), message(r#"{"couponId":1,"memberId":11}"#), Invalid("found: couponId, memberId")),
        (declared("", "memberId"), message(r#"{"userId":5,"memberId":11}"#), Wins),
        (usual(), message(r#"{"couponId":1,"userId":null}"#), Invalid("userId must be")),
        (usual(), message(r#"{"couponId":null,"userId":11}"#), Invalid("couponId must be")),
        (usual(), serialized_twice(), Wins),
        (format("string"), serialized_twice(), Wins),
        (usual(), message("CouponRequest[couponId=1, userId=11]"), Invalid("not a JSON object")),
        (usual(), message(r#"["shop.Request",{"couponId":1,"userId":11}]"#), Invalid("JSON object")),
        (format("long"), message(11_i64.to_be_bytes()), Wins),
        (format("string"), message(11_i64.to_be_bytes()), Invalid("intake_format long")),
        (format("string"), message(11_i32.to_be_bytes()), Invalid("not text")),
        (format("long"), message("20260011"), Invalid("intake_format string")),
        (declared("key=1", ""), keyed("1"), Wins),
        (declared("key=1", ""), keyed(1_i64.to_be_bytes()), Wins),
        (declared("key=1", ""), keyed(2_i64.to_be_bytes()), Skipped),
        (declared("header:coupon=A", ""), with_header("\"A\""), Wins),
    ]);
}

#[test]
fn messages_of_nestjs_win_for_their_user_or_are_visible_errors() {
    let envelope = || message(r#"{"pattern":"issue","data":{"couponId":"1","user":{"id":"11"}}}"#);
    walk(&[
        (usual(), message(r#"{"couponId":"1","userId":"11"}"#), Wins),
        (declared("field:data.couponId=1", "data.user.id"), envelope(), Wins),
        (usual(), envelope(), Invalid("found: data, pattern")),
        // Confluent's serializers: a zero byte, the schema id, and then Avro or JSON.
        (format("string"), message(b"\0\0\0\0\x07\x02\xce\x49"), Invalid("cannot read Avro")),
        (format("string"), message(b"\0\0\0\0\x07\x06kim"), Invalid("registry. Send a string")),
        (format("long"), message(b"\0\0\0\0\x07\x06kim"), Invalid("cannot read Avro")),
        (format("json"), message(b"\0\0\0\0\x07{\"user\":11}"), Invalid("schema registry")),
        (format("string"), message("[object Object]"), Invalid("not JSON")),
        (usual(), message(r#"{"couponId":1,"userId":1e+21}"#), Invalid("userId must be")),
        (declared("header:coupon=1", ""), with_header("1"), Wins),
        (declared("header:coupon=1", ""), with_header("2"), Skipped),
        (declared("header:Coupon=1", ""), with_header("1"), Invalid("no header Coupon")),
    ]);
}

#[test]
fn messages_of_dotnet_win_for_their_user_or_are_visible_errors() {
    let json = "{\r\n  \"CouponId\": 1,\r\n  \"UserId\": 11\r\n}";
    let pascal = || declared("field:CouponId=1", "UserId");
    let utf16 = Vec::from_iter(json.encode_utf16().flat_map(u16::to_le_bytes));
    walk(&[
        (pascal(), message(json), Wins),
        (usual(), message(json), Invalid("found: CouponId, UserId")),
        (format("string"), message("\u{feff}{\"userId\":11}"), Wins),
        (pascal(), message(utf16), Invalid("not JSON")),
        // The wire format of a schema registry.
        (pascal(), message([b"\0\0\0\0\x01", json.as_bytes()].concat()), Invalid("schema registry")),
        (declared("key=1", ""), keyed(1_i32.to_be_bytes()), Wins),
        (declared("key=1", ""), message("11"), Invalid("no key")),
    ]);
}

#[test]
fn messages_of_python_win_for_their_user_or_are_visible_errors() {
    walk(&[
        (declared("field:coupon=여름", ""), message(r#"{"coupon": "\uc5ec\ub984", "user_id": 11}"#), Wins),
        (format("string"), message("{'user_id': 11}"), Invalid("not JSON")),
        (format("json"), message(r#"{"user_id": 11.0}"#), Invalid("user_id must be")),
        (format("json"), message(r#"{"user_id": NaN}"#), Invalid("not JSON")),
        (format("string"), message(b"\x80\x04K\x0b."), Invalid("not text")),
        (format("json"), Message::default(), Invalid("null")),
        (format("json"), message("11\n"), Wins),
    ]);
}
