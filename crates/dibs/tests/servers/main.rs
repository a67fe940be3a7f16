//! Tests of the binary that need database servers. `interop/ledger` starts them.

#![allow(missing_docs, reason = "tests need no documentation for users")]

mod batch_statements;
mod cluster_erasure;
mod cluster_intake;
mod cluster_limits;
mod company_brokers;
mod database_brokers;
mod database_log;
mod database_operations;
mod findings;
mod health;
mod log_storage;
mod manners;
mod newer_records;
mod nodes;
mod pgbouncer;
mod proxy;
mod reconcile;
mod releases;
mod restores;
mod round_trips;
mod runbooks;
mod valid_coupons;

#[expect(dead_code, reason = "shared with the tests of the API")]
#[path = "../support/mod.rs"]
mod support;
