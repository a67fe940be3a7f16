//! Options of `dibs campaign change` that edit one limit or one holiday.

use serde::Serialize;
use serde_json::Value;

/// The fields have their names in the request.
#[derive(clap::Args, Serialize, Default)]
pub(super) struct SingleEdits {
    /// Replace the limit with the same per and counts, such as {"per":["round"],"max":150}. Repeat the option
    /// for more limits
    #[arg(long = "set-limit", value_name = "JSON", value_parser = parse_json, conflicts_with = "limits")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    set_limits: Vec<Value>,
    /// Add a limit, such as {"per":["user","week"],"max":1}
    #[arg(long = "add-limit", value_name = "JSON", value_parser = parse_json, conflicts_with = "limits")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    add_limits: Vec<Value>,
    /// Remove the limit with this per and counts, such as {"per":["user","round"]}
    #[arg(long = "remove-limit", value_name = "JSON", value_parser = parse_json, conflicts_with = "limits")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    remove_limits: Vec<Value>,
    /// Add days without rounds, such as 2027-05-05. The other holidays stay
    #[arg(long = "add-holiday", value_name = "DATES", value_delimiter = ',', conflicts_with = "except")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    add_holidays: Vec<String>,
    /// Give these holidays their rounds again
    #[arg(long = "remove-holiday", value_name = "DATES", value_delimiter = ',', conflicts_with = "except")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    remove_holidays: Vec<String>,
}

impl SingleEdits {
    pub(super) fn is_given(&self) -> bool {
        [&self.set_limits, &self.add_limits, &self.remove_limits].iter().any(|limits| !limits.is_empty())
            || self.has_holidays()
    }

    pub(super) fn has_holidays(&self) -> bool {
        !self.add_holidays.is_empty() || !self.remove_holidays.is_empty()
    }
}

/// Reads the JSON of an option.
pub(super) fn parse_json(text: &str) -> Result<Value, String> {
    if let Some(place) = dibs_api::find_repeated_name(text.as_bytes()) {
        return Err(format!("it has {place} twice"));
    }
    serde_json::from_str(text).map_err(|error| error.to_string())
}
