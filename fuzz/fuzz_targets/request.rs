//! Parses arbitrary bytes as requests of a Kafka client: frames, headers and bodies of every API in every
//! version. Parsing must not panic.
//!
//! Use the lines of `crates/kafka/broker/testdata/requests.hex` as the initial corpus.

#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    let result = dibs_broker::read_requests(data);
    // Each frame has at least 4 bytes of length and 8 bytes of header.
    assert!(result.is_err() || result.is_ok_and(|count| count * 12 <= data.len()));
    // Also tests the data inside one valid frame, because the fuzzer rarely finds the right length.
    let mut framed = (data.len() as u32).to_be_bytes().to_vec();
    framed.extend(data);
    let _ = dibs_broker::read_requests(&framed);
});
