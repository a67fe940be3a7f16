//! What customers call: claims, the event page, and what it shows. A shop's backend can claim for them.

pub mod answer_times;
pub mod batch;
pub mod choices;
pub mod claims;
pub mod entry;
pub mod event_page;
mod params;
pub(crate) mod pictures;
pub mod presses;
pub(crate) mod rejections;
pub mod streams;
pub mod symbols;
pub mod wins;
