//! Benchmarks. Each one measures Dibs and other servers in the same run, because results differ between
//! machines.

mod bound;
pub(crate) mod bound_node;
pub(crate) mod broker;
pub(crate) mod cluster;
pub(crate) mod crowd;
mod crowd_cluster;
mod crowd_setup;
pub(crate) mod extras;
pub(crate) mod growth;
pub(crate) mod http;
pub(crate) mod ledger;
mod limits;
pub(crate) mod load_balancer;
pub(crate) mod logs;
pub(crate) mod pace;
pub(crate) mod process;
pub(crate) mod reconcile;
pub(crate) mod relay;
pub(crate) mod round;
pub(crate) mod routes;
mod spread;
pub(crate) mod spring;
pub(crate) mod subject;
mod wrk;
