//! What the tests of the API and of the nodes share. It has no tests of its own.

pub(crate) mod broker;
pub(crate) mod checks;
mod clock;
pub(crate) mod commands;
pub(crate) mod contract;
#[allow(dead_code, reason = "each test program uses a part of it")]
pub(crate) mod coupon_history;
pub(crate) mod endpoint;
pub(crate) mod events;
pub(crate) mod folders;
pub(crate) mod http;
pub(crate) mod https;
pub(crate) mod intake;
pub(crate) mod ledger;
pub(crate) mod links;
pub(crate) mod producer;
pub(crate) mod released_answers;
pub(crate) mod saga_shop;
pub(crate) mod server;
pub(crate) mod staff;
pub(crate) mod target;
pub(crate) mod tokens;
