//! Reads the events of coupons, receives webhooks, and writes dead letters.

use std::{
    io::{Read, Write},
    net::TcpListener,
    sync::{
        Arc,
        atomic::{AtomicU16, Ordering},
    },
};

use serde_json::Value;

use super::{
    commands::{run_tool, stdout},
    server::{run_dibs, wait_until},
};

const TIMEOUT: &str = "kafka_dlt-exception-fqcn:java.net.SocketTimeoutException";

const REFUSED: &str =
    "kafka_dlt-exception-fqcn:shop.RefusedException,kafka_dlt-exception-message:no balance,shop:7";

/// Reads the first events of `dibs.coupons`. Waits until they and their topic exist.
pub(crate) fn read_events(kafka: &str, count: usize) -> Vec<Value> {
    let max = count.to_string();
    let args =
        ["consume", "--bootstrap-server", kafka, "--topic", "dibs.coupons", "--from-beginning", "--json"];
    wait_until("all events", || {
        let output = run_dibs(&[&args[..], &["--timeout-ms", "1000", "--max-messages", &max]].concat());
        let events: Vec<Value> =
            stdout(&output).lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        (events.len() == count).then_some(events)
    })
}

pub(crate) fn header<'a>(record: &'a Value, name: &str) -> &'a str {
    let headers = record["headers"].as_array().unwrap();
    headers.iter().find(|header| header[0] == name).unwrap()[1].as_str().unwrap()
}

/// Answers every webhook with the current status, until the test ends. 429 asks for a pause of an hour.
pub(crate) fn serve_webhooks(listener: TcpListener, status: Arc<AtomicU16>) {
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.unwrap();
            let (mut request, mut part) = (Vec::new(), [0; 4_096]);
            // The body is one JSON object. The sender may hang up while this machine is busy, and then tries
            // again.
            while !request.ends_with(b"}") {
                match stream.read(&mut part) {
                    Ok(read @ 1..) => request.extend_from_slice(&part[..read]),
                    _ => break,
                }
            }
            let status = status.load(Ordering::SeqCst);
            let pause = if status == 429 { "retry-after: 3600\r\n" } else { "" };
            let _ = write!(
                stream,
                "HTTP/1.1 {status} X\r\n{pause}content-length: 0\r\nconnection: close\r\n\r\n"
            );
        }
    });
}

/// Creates the topic `orders` and four dead letters of it.
pub(crate) fn create_letters(kafka: &str) {
    for topic in ["orders", "orders-dlt"] {
        run_tool(kafka, &["topic", "create", "--topic", topic, "--partitions", "1"], "");
    }
    let letters = format!(
        "{TIMEOUT}\tkim\t{{\"n\":1}}\n{REFUSED}\tlee\t{{\"n\":2}}\n{TIMEOUT}\tkim\t{{\"n\":3}}\n{TIMEOUT}\than\tnot JSON\n"
    );
    let produce = ["produce", "--topic", "orders-dlt", "--property", "parse.key=true", "--property"];
    run_tool(kafka, &[&produce[..], &["parse.headers=true"]].concat(), &letters);
}
