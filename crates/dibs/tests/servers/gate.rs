//! What a node of a cluster logs about the Redis of `--gate`.

use std::{
    io::{Read, Write},
    net::TcpListener,
    thread,
};

use crate::support::{broker::Kafka, server::Server};

#[test]
fn a_wrong_password_is_logged_with_the_reason_of_redis() {
    let redis = TcpListener::bind("127.0.0.1:0").unwrap();
    let gate = format!("redis://:secret-word@{}", redis.local_addr().unwrap());
    thread::spawn(move || {
        for mut stream in redis.incoming().map(Result::unwrap) {
            while stream.read(&mut [0; 1_024]).is_ok_and(|bytes| bytes > 0) {
                let _ =
                    stream.write_all(b"-WRONGPASS invalid username-password pair or user is disabled.\r\n");
            }
        }
    });
    let database = std::env::var("DIBS_TEST_POSTGRES").expect("run interop/ledger, which sets the variable");
    let ledger = format!("{database}?schema=g{}_", getrandom::u32().unwrap());
    let kafka = Kafka::start_with(&["group.initial.rebalance.delay.ms=0"]);
    let (log, secret) = (format!("kafka://{}", kafka.bootstrap), "ab".repeat(32));
    let node = Server::start(&["--log", &log, "--secret", &secret, "--ledger", &ledger, "--gate", &gate]);
    node.wait_for_log("WRONGPASS invalid username-password pair");
    let log = node.log();
    assert!(log.contains("Redis refuses to count the nodes") && !log.contains("secret-word"), "{log}");
}
