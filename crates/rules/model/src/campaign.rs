//! The definition of a campaign, as `create` writes it to the log.
//!
//! Each [`Setting`] is defined once, in `settings.rs`. The log, the API and the command line read that table.

mod calendar;
mod change;
mod check;
mod commitment;
mod data;
mod fields;
mod info;
mod intake;
mod settings;
mod supply;
mod times;

pub use calendar::When;
pub use change::SpecChange;
pub use commitment::Commitment;
pub use fields::{CodeSource, UnusedCoupons, Validity};
pub use info::{Audience, Changes, Fallback, Kind, SettingInfo, Value};
pub use intake::{IntakeFilter, IntakeFormat, IntakeTopic, RecordPart};
pub use settings::{CampaignSpec, Setting, SettingValues};
pub use times::Opening;
