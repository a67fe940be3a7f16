//! Random definitions and changes. A new setting does not compile before it has values here.

use dibs_api::Time;
use dibs_model::Setting;
use serde_json::{Value, json};

use super::History;

/// A time is at most this far ahead, or after the end of the history.
pub(super) const NEAR_TICKS: u32 = 2;
const FAR_SECONDS: u32 = 25 * 86_400;

impl History {
    pub(super) fn random_definition(&mut self, id: &str) -> Value {
        use Setting::{Choices, Draft, HoldSeconds, Rounds, ValidDays, ValidUntil, Waitlist};
        let mut definition = json!({ "id": id, "stock": self.random_value(Setting::Stock) });
        let groups: [&[Setting]; 6] = [
            &[HoldSeconds, ValidUntil],
            &[HoldSeconds, Rounds],
            &[ValidDays],
            &[Choices],
            &[Waitlist],
            &[Draft],
        ];
        for group in groups {
            if self.random.u32(..3) == 0 {
                group.iter().for_each(|setting| definition[setting.name()] = self.random_value(*setting));
            }
        }
        definition
    }

    fn random_seconds(&mut self) -> u32 {
        self.random.choice([self.seconds(1), self.seconds(NEAR_TICKS), FAR_SECONDS]).unwrap()
    }

    fn random_time(&mut self) -> Time {
        Time(self.now().plus_seconds(self.random_seconds()))
    }

    pub(super) fn random_value(&mut self, setting: Setting) -> Value {
        let number = self.random.u32(1..=3);
        match setting {
            Setting::Title | Setting::Note | Setting::IntakeTopic | Setting::IntakeUserField => {
                json!(format!("text{number}"))
            }
            Setting::Stock | Setting::Waitlist | Setting::MaxRedemptions => json!(number * 3),
            Setting::PerUserLimit | Setting::MaxQuantity | Setting::ValidDays | Setting::RemindDays => {
                json!(number)
            }
            Setting::OpensAt => json!(Time(self.now().plus_seconds(self.seconds(1)))),
            Setting::ClosesAt
            | Setting::HoldUntil
            | Setting::CancelUntil
            | Setting::ValidUntil
            | Setting::ValidFrom => {
                json!(self.random_time())
            }
            Setting::HoldSeconds | Setting::OfferSeconds => json!(self.random_seconds()),
            Setting::DrawSeconds => json!(self.seconds(number / 3)),
            Setting::Rounds => {
                json!({ "every_seconds": 86_400, "open_seconds": 60_000, "count": number + 1 })
            }
            Setting::Choices => json!({ "item": ["mug", "bag", format!("cap{number}")] }),
            Setting::Limits => json!([{ "per": [self.random.choice(["item", "round"])], "max": number }]),
            Setting::Require => json!({ "grade": ["gold"] }),
            Setting::ChoiceTimes => json!({ "item": { "mug": { "valid_until": self.random_time() } } }),
            Setting::CodePattern => json!(format!("SALE-######-{}", "#".repeat(number as usize))),
            Setting::PacePerMinute => json!(number * 6_000),
            Setting::IntakeFormat => json!("json"),
            Setting::IntakeFilter => json!(format!("key={number}")),
            Setting::Zone | Setting::ValidZone => json!("Asia/Seoul"),
            Setting::StoreChoice => json!("item"),
            Setting::UnusedCoupons => json!(self.random.choice(["return", "forfeit"])),
            Setting::DrawBeacon => json!(format!("{}:1:3", "a".repeat(192))),
            Setting::Data => json!({ "policy_id": number }),
            Setting::Labels => json!([format!("label{number}")]),
            Setting::ImportedCodes
            | Setting::HoldForRound
            | Setting::IntakeFromStart
            | Setting::ClaimAgainAfterCancel
            | Setting::CustomersClaim
            | Setting::ServiceConfirms
            | Setting::ServiceCancels
            | Setting::ValidForRound
            | Setting::Draft => json!(self.random.bool()),
        }
    }
}
