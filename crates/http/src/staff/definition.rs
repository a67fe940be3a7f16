//! The definition of a campaign and its changes, as people write them.

use dibs_model::{
    CampaignId, CampaignSpec, CodeSource, IntakeFormat, IntakeTopic, Pattern, RULES, SpecChange, Timestamp,
    Validity,
};
use serde::{Deserialize, Deserializer};

use crate::{view, wire::problem::Problem};

/// Days before the end of a coupon at which an event reminds of it, unless the definition says otherwise.
const REMIND_DAYS: u32 = 3;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Create {
    pub(crate) id: String,
    title: Option<String>,
    stock: u64,
    opens_at: Option<String>,
    closes_at: Option<String>,
    per_user_limit: Option<u32>,
    code_pattern: Option<String>,
    #[serde(default)]
    imported_codes: bool,
    #[serde(default)]
    hold_seconds: u32,
    #[serde(default)]
    waitlist: u64,
    intake_topic: Option<String>,
    intake_format: Option<String>,
    intake_from_start: Option<bool>,
    #[serde(default)]
    claim_again_after_cancel: bool,
    #[serde(default)]
    service_confirms: bool,
    #[serde(default)]
    draw_seconds: u32,
    valid_until: Option<String>,
    #[serde(default)]
    valid_days: u32,
    remind_days: Option<u32>,
    #[serde(default)]
    note: String,
    #[serde(default)]
    labels: Vec<String>,
}

impl Create {
    /// The definition. An `existing` campaign with this id sets defaults that were different in earlier releases, so that
    /// a retry describes the same campaign.
    pub(crate) fn spec(self, existing: Option<&CampaignSpec>) -> Result<(CampaignId, CampaignSpec), Problem> {
        let id = CampaignId::new(&self.id).map_err(Problem::invalid)?;
        let codes = match (&self.code_pattern, self.imported_codes) {
            (Some(_), true) => {
                return Err(Problem::invalid("code_pattern and imported_codes exclude each other"));
            }
            (None, true) => CodeSource::Imported,
            (None, false) => CodeSource::Pattern(Pattern::default()),
            (Some(pattern), false) => CodeSource::Pattern(Pattern::new(pattern).map_err(Problem::invalid)?),
        };
        let format = self.intake_format.as_deref().map(|name| {
            let wrong = || Problem::invalid("intake_format must be string, long or json");
            IntakeFormat::parse(name).ok_or_else(wrong)
        });
        let existing = existing.and_then(|spec| spec.intake.as_ref());
        let from_start = self.intake_from_start.or(existing.map(|intake| !intake.since_opening));
        let intake = match (self.intake_topic, format.transpose()?) {
            (None, Some(_)) => return Err(Problem::invalid("intake_format needs an intake_topic")),
            (None, None) if self.intake_from_start.is_some() => {
                return Err(Problem::invalid("intake_from_start needs an intake_topic"));
            }
            (topic, format) => topic.map(|topic| IntakeTopic {
                topic: topic.into(),
                format: format.unwrap_or_default(),
                since_opening: !from_start.unwrap_or(false),
            }),
        };
        if self.draw_seconds > 0 && self.opens_at.is_none() {
            return Err(invalid_field(
                "opens_at",
                "a draw needs opens_at, so that people know when to press",
            ));
        }
        let ends = self.valid_until.is_some() || self.valid_days > 0;
        let spec = CampaignSpec {
            rules: RULES,
            title: self.title.unwrap_or(self.id).into(),
            stock: self.stock,
            // The default must be constant: with the current time, a retry would describe another campaign.
            opens_at: self.opens_at.map_or(Ok(Timestamp(0)), |text| time("opens_at", &text))?,
            closes_at: self.closes_at.map_or(Ok(Timestamp::NEVER), |text| time("closes_at", &text))?,
            per_user_limit: self.per_user_limit.unwrap_or(1),
            codes,
            hold_seconds: self.hold_seconds,
            waitlist: self.waitlist,
            intake,
            claim_again_after_cancel: self.claim_again_after_cancel,
            service_confirms: self.service_confirms,
            draw_seconds: self.draw_seconds,
            validity: Validity {
                until: self.valid_until.map_or(Ok(Timestamp::NEVER), |text| time("valid_until", &text))?,
                days: self.valid_days,
                remind_days: self.remind_days.unwrap_or(if ends { REMIND_DAYS } else { 0 }),
            },
            note: self.note.into(),
            labels: joined(&self.labels)?,
        };
        spec.check().map_err(|error| invalid_field(error.field(), &error))?;
        Ok((id, spec))
    }
}

/// Labels as the log has them.
fn joined(labels: &[String]) -> Result<Box<str>, Problem> {
    let mut joined: Vec<&str> = Vec::new();
    for label in labels.iter().map(|label| label.trim()) {
        if label.is_empty() || label.contains(',') {
            return Err(Problem::invalid("a label must not be empty, and cannot have a comma"));
        }
        if !joined.contains(&label) {
            joined.push(label);
        }
    }
    Ok(joined.join(",").into())
}

fn time(field: &str, text: &str) -> Result<Timestamp, Problem> {
    view::parse_time(text).map_err(|e| invalid_field(field, format!("{field}: {e}")))
}

/// Names the wrong member, so that a form can show the problem beside it.
pub(crate) fn invalid_field(field: &str, detail: impl ToString) -> Problem {
    Problem::invalid(detail).with("field", field)
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Change {
    title: Option<String>,
    stock: Option<u64>,
    opens_at: Option<String>,
    /// `null` removes the closing time.
    #[serde(default, deserialize_with = "given")]
    closes_at: Option<Option<String>>,
    per_user_limit: Option<u32>,
    hold_seconds: Option<u32>,
    waitlist: Option<u64>,
    draw_seconds: Option<u32>,
    /// `null` removes the end.
    #[serde(default, deserialize_with = "given")]
    valid_until: Option<Option<String>>,
    valid_days: Option<u32>,
    remind_days: Option<u32>,
    note: Option<String>,
    labels: Option<Vec<String>>,
}

fn given<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Option<String>>, D::Error> {
    Option::deserialize(deserializer).map(Some)
}

impl Change {
    pub(crate) fn spec(self) -> Result<SpecChange, Problem> {
        Ok(SpecChange {
            title: self.title.map(Into::into),
            stock: self.stock,
            opens_at: self.opens_at.map(|text| time("opens_at", &text)).transpose()?,
            closes_at: end("closes_at", self.closes_at)?,
            per_user_limit: self.per_user_limit,
            hold_seconds: self.hold_seconds,
            waitlist: self.waitlist,
            draw_seconds: self.draw_seconds,
            valid_until: end("valid_until", self.valid_until)?,
            valid_days: self.valid_days,
            remind_days: self.remind_days,
            note: self.note.map(Into::into),
            labels: self.labels.map(|labels| joined(&labels)).transpose()?,
        })
    }
}

/// A time that `null` removes.
fn end(field: &str, given: Option<Option<String>>) -> Result<Option<Timestamp>, Problem> {
    given.map(|text| text.map_or(Ok(Timestamp::NEVER), |text| time(field, &text))).transpose()
}
