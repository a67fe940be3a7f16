//! Tests of the HTTP API and the command line. They run the real binary on real files.
//!
//! Every response is validated with `openapi.json` of `dibs-http` ([`contract`]). The test in [`scenario`] fails if a
//! documented response never occurs.

#![allow(missing_docs, reason = "tests need no documentation for users")]

mod alerts;
mod apply;
mod audit;
mod backup;
mod brakes;
mod can_change;
mod checkout;
mod checks;
mod cli;
mod clock;
mod commands;
mod connections;
mod console;
mod contract;
mod coupon_table;
mod crowd;
mod dead_letters;
mod drafts;
mod draws;
mod endpoint;
mod erase;
mod event_page;
mod events;
mod gateway;
mod http;
mod https;
mod invalid_requests;
mod limits;
mod link_lists;
mod links;
mod lists;
mod login;
mod logs;
mod lost_wins;
mod memory;
mod offers;
mod old_campaigns;
mod operate;
mod order;
mod outbound;
mod outbox;
mod overload;
mod pages;
mod partner_codes;
mod plans;
mod presses;
mod protections;
mod real_events;
mod releases;
mod results;
mod retries;
mod roles;
mod rounds;
mod sagas;
mod scenario;
mod scripts;
mod secrets;
mod server;
mod settings;
mod shop_checkout;
mod take_over;
mod target;
mod terminal;
mod test_clock;
mod traces;
mod users;
mod variables;
mod writes;
