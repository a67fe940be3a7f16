//! A campaign as people write it, and its way to the spec that the log needs
//! (docs/decisions/0066).
//!
//! People write a [`Definition`]: "daily at 10:00 in Seoul, seven days, 100 a day". The log needs a
//! [`CampaignSpec`](dibs_model::CampaignSpec): instants, numbers and flags, with the past in them.
//! [`compile`] gives the spec of a definition, and [`definition_of`] gives the definition back. Start there.
//!
//! An [`Edit`] and [`merge_file`] turn one definition into the next. This crate does no I/O and reads no
//! clock.

mod calendar;
pub mod checks;
mod choice_times;
mod compile;
mod dates;
mod defaults;
mod definition;
mod differences;
mod edit;
mod file;
mod invalid;
mod merge;
mod numbers;
mod older;
mod past;
mod stored;
mod toml_file;
mod values;
mod written;
mod zones;

pub use self::{
    compile::{compile, compile_creation},
    defaults::Context,
    definition::Definition,
    differences::Difference,
    edit::{Edit, UNSET},
    file::{Merged, PreviousFile, merge_file},
    invalid::{Invalid, Obstacle},
    numbers::{in_dates, lengthens_last_period},
    stored::Stored,
    toml_file::toml_as_json,
    values::json_of,
    written::{definition_of, is_written_alike, list_written_edits},
    zones::{zone_for_log, zone_of_rounds},
};
