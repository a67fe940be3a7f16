//! What staff call, with the console, the command line or their monitoring.

pub(crate) mod api_keys;
pub(crate) mod campaigns;
pub(crate) mod checks;
pub(crate) mod clock;
pub(crate) mod codes;
pub(crate) mod dead_letters;
mod definition;
pub(crate) mod draw;
pub(crate) mod erasures;
mod gauges;
pub(crate) mod journal;
pub(crate) mod ledger;
pub(crate) mod live;
pub(crate) mod ops;
pub(crate) mod overview;
pub(crate) mod pages;
pub(crate) mod people;
pub(crate) mod plans;
pub(crate) mod presses;
pub(crate) mod prometheus;
pub(crate) mod refused_events;
pub(crate) mod rehearsal;
pub(crate) mod results;
pub(crate) mod sagas;
pub(crate) mod session;
pub(crate) mod take_over;
pub(crate) mod winners;
