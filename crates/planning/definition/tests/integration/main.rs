//! Definitions against the real rules, without a server.

mod checks;
mod event;
mod merges;
mod older;
mod promises;
