//! Tests of the Kafka tools (`dibs topic`, `produce`, `consume`, `group` and `perf`) with the real binary.
//!
//! Each test starts its own `dibs broker`. With `DIBS_TEST_BOOTSTRAP=HOST:PORT`, all tests use that broker
//! instead, for example Apache Kafka (`interop/apache-kafka start DIR`).

mod consume;
mod dead_letters;
mod errors;
mod groups;
mod own_topics;
mod perf;
mod reconcile;
mod topics;
