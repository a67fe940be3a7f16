//! The definition of a campaign, as `create` writes it to the log.
//!
//! Each [`Setting`] is defined once, in `settings.rs`. The log, the API and the command line read that table.

mod change;
mod check;
mod data;
mod error;
mod fields;
mod info;
mod settings;

pub use change::SpecChange;
pub use error::SpecError;
pub use fields::{CodeSource, IntakeFormat, IntakeTopic, Validity};
pub use info::{Audience, Changes, Fallback, Kind, SettingInfo, Value};
pub use settings::{CampaignSpec, Setting, SettingValues};
