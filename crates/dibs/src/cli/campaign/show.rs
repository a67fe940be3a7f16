//! A campaign as text, with the most important fields first.

use dibs_api::quantities::Counts;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::cli::{fields::format_fields, preview::format_left};

/// The first paragraphs: state, stock and times. The remaining fields are settings.
const SUMMARY: [&[&str]; 3] = [
    &["id", "title", "state", "issuing", "grants_paused", "redemptions_stopped", "stopped_parts", "recall"],
    &[
        "stock",
        "won",
        "used",
        "left",
        "remaining",
        "held",
        "queued",
        "waitlisted",
        "issued",
        "redeemed",
        "withheld",
        "may_be_missing",
    ],
    &["opens_at", "closes_at", "ends_at", "next_opening", "round", "valid_from", "valid_until", "valid_days"],
];
/// The last paragraph: where the campaign is in the log.
const LOG_POSITION: &[&str] = &["partition", "created_offset"];

/// Formats a campaign in paragraphs: the summary, the remaining settings, and the position in the log.
pub(super) fn format_campaign(campaign: &Value) -> String {
    let mut fields = campaign.as_object().cloned().unwrap_or_default();
    // The mistakes in the plan are printed separately, as warnings.
    fields.remove("plan");
    // These fields only repeat the limits and the settings.
    fields.remove("adjusted");
    fields.remove("definition");

    // `won`, `used` and `left` are the numbers that the console shows.
    if let Some(Ok(counts)) = fields.remove("counts").map(Counts::deserialize) {
        fields.insert("won".into(), counts.won.into());
        fields.extend(counts.used.map(|used| ("used".into(), used.into())));
        fields.insert("left".into(), format_left(&counts).into());
    }

    // Formats the named fields and removes them, so that only the settings remain at the end.
    let mut take = |names: &[&str]| {
        let mut text = String::new();
        for &name in names {
            text.extend(fields.remove(name).map(|value| format_fields(&json!({ name: value }))));
        }
        text
    };
    let summary = SUMMARY.map(&mut take).join("\n");
    let position = take(LOG_POSITION);
    [summary, format_fields(&fields.into()), position].join("\n")
}
