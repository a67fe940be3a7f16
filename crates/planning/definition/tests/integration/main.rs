//! Definitions against the real rules, without a server.

mod checks;
mod date_histories;
mod dates;
mod event;
mod merges;
mod older;
mod promises;
