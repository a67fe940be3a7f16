//! What customers call: claims, the event page, and what it shows. A shop's backend can claim for them.

pub(crate) mod answer_times;
pub(crate) mod choices;
pub(crate) mod claims;
pub(crate) mod event_page;
pub(crate) mod pictures;
pub(crate) mod presses;
pub(crate) mod streams;
pub(crate) mod symbols;
mod wishes;
