//! Compares the responses of a server with those that an earlier release gave for the same data.

use serde_json::Value;

use super::{
    http::Connection,
    server::{Server, wait_until},
};

/// Whether `now` has everything that `then` has. Later releases may add members, and entries to a list.
pub(crate) fn contains(now: &Value, then: &Value) -> bool {
    match (now, then) {
        (Value::Object(now), Value::Object(then)) => {
            then.iter().all(|(name, then)| now.get(name).is_some_and(|now| contains(now, then)))
        }
        (Value::Array(now), Value::Array(then)) => {
            let mut now = now.iter();
            then.iter().all(|then| now.any(|now| contains(now, then)))
        }
        _ => now == then,
    }
}

/// Corrects the wrong results in the answers.
fn corrected(server: &Server, path: &str, token: &str, mut body: Value) -> Value {
    // Up to 0.8.0, a campaign that opens at once had opened in 1970.
    if body["opens_at"] == "1970-01-01T00:00:00.000Z" {
        let changes = format!("{path}/changes");
        let history =
            Connection::open(&server.address).request("GET", &changes, &[("authorization", token)], b"");
        body["opens_at"] = history.json()["changes"][0]["at"].clone();
    }
    // Up to 0.7.0, the unknown uses of a partner's codes were 0.
    if path == "/v1/campaigns/partner"
        && let Some(Value::Object(counts)) = body.get_mut("counts")
    {
        counts.remove("used");
        counts.remove("may_be_used_elsewhere");
    }
    // Up to 0.3.0, a campaign sold out when its last winner from the waitlist paid, not when she won.
    if matches!(path, "/v1/campaigns/expired/changes" | "/v1/campaigns/paid/changes") {
        let winners = Connection::open(&server.address).request(
            "GET",
            &path.replace("changes", "winners"),
            &[("authorization", token)],
            b"",
        );
        for line in
            body["changes"].as_array_mut().unwrap().iter_mut().filter(|line| line["change"] == "sold_out")
        {
            line["at"] = winners.json()["winners"].as_array().unwrap().last().unwrap()["won_at"].clone();
        }
    }
    body
}

pub(crate) fn expect_answers(server: &Server, answers: &[Value]) {
    for answer in answers.iter().filter(|answer| answer.get("get").is_some()) {
        let path = answer["get"].as_str().unwrap();
        let token = format!("Bearer {}", answer["token"].as_str().unwrap());
        let get = || {
            let mut connection = Connection::open(&server.address);
            let response = connection.request("GET", path, &[("authorization", &token)], b"");
            (response.status != 503).then_some(response)
        };
        let now = wait_until(path, get);
        assert_eq!(answer["status"], now.status, "{path}: {}", now.text());
        let (now, then) = (now.json(), &corrected(server, path, &token, answer["body"].clone()));
        assert!(contains(&now, then), "{path}\nnow:  {now}\nthen: {then}");
    }
}
