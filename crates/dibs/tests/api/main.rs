//! Tests of the HTTP API and the command line. They run the real binary on real files.
//!
//! Every response is validated with `openapi.json` of `dibs-http` ([`support::contract`]). The test in
//! [`scenario`] fails if a documented response never occurs.

#![allow(missing_docs, reason = "tests need no documentation for users")]

mod alerts;
mod apply;
mod audit;
mod availability;
mod backup;
mod batches;
mod brakes;
mod calendars;
mod can_change;
mod checkout;
mod choice_times;
mod cli;
mod clock;
mod commands;
mod connections;
mod console;
mod coupon_table;
mod crowd;
mod dead_letters;
mod definitions;
mod drafts;
mod draws;
mod erase;
mod event_metrics;
mod event_page;
mod events;
mod findings;
mod gateway;
mod generated_clients;
mod grants;
mod health;
mod https;
mod intake;
mod intake_results;
mod intake_shapes;
mod invalid_requests;
mod kafka;
mod limits;
mod link_lists;
mod links;
mod lists;
mod login;
mod logs;
mod longer_validity;
mod lost_wins;
mod memory;
mod newer_records;
mod offers;
mod old_campaigns;
mod openapi;
mod operate;
// It reads the states of threads in /proc.
#[cfg(target_os = "linux")]
mod order;
mod orders;
mod outbound;
mod outbox;
mod overload;
mod pace;
mod pages;
mod participants;
mod partner_codes;
mod payments;
mod plans;
mod presses;
mod quantities;
mod ranks;
mod real_events;
mod refunds;
mod releases;
mod replanning;
mod results;
mod retries;
mod roles;
mod rounds;
mod safety;
mod sagas;
mod scenario;
mod scripts;
mod second_claims;
mod secrets;
mod sessions;
mod settings;
mod shop_checkout;
mod staff_views;
mod take_over;
mod terminal;
mod test_clock;
mod test_database;
mod traces;
mod users;
mod valid_coupons;
mod variables;
mod writes;

#[path = "../support/mod.rs"]
mod support;
