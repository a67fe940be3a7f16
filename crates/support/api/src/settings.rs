//! The settings of a campaign. Their schemas come from the table in `dibs_model`.

use std::{borrow::Cow, collections::BTreeMap};

use dibs_model::{
    Setting, Timestamp,
    campaign::{Fallback, Kind},
    limits,
};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use serde_with::skip_serializing_none;

use crate::{Time, findings::Acceptance, schema};

/// Values by their settings. `PLACE` tells which settings can occur.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Settings<const PLACE: u8>(BTreeMap<String, Value>);

/// The place of the settings that a campaign shows.
pub const IN_ANSWER: u8 = 0;
/// The place of those that a new campaign takes.
pub const IN_CREATION: u8 = 1;
/// The place of those that can change.
pub const IN_CHANGE: u8 = 2;
/// The place of those that people have written.
pub const IN_DEFINITION: u8 = 3;

/// The settings in a response.
pub type ShownSettings = Settings<IN_ANSWER>;
/// The settings of a new campaign.
pub type NewSettings = Settings<IN_CREATION>;
/// The settings that get new values.
pub type ChangeCampaign = Settings<IN_CHANGE>;
/// The settings as people have written them.
pub type WrittenSettings = Settings<IN_DEFINITION>;

impl<const PLACE: u8> Settings<PLACE> {
    /// The settings that can occur.
    pub fn all() -> impl Iterator<Item = Setting> {
        Setting::ALL.iter().copied().filter(|setting| Self::has(*setting))
    }

    /// Whether a setting can occur.
    pub fn has(setting: Setting) -> bool {
        match PLACE {
            // A campaign has its stock with the restocks, and its `draw` has the seconds.
            IN_ANSWER => !matches!(setting, Setting::Stock | Setting::DrawSeconds),
            // Only `publish` ends a draft, so a copy of its definition does not tell.
            IN_DEFINITION => setting != Setting::Draft,
            _ => true,
        }
    }

    /// Whether a setting is present, even as `null`.
    pub fn contains(&self, setting: Setting) -> bool {
        self.0.contains_key(setting.name())
    }

    /// `null` for a setting that is absent.
    pub fn get(&self, setting: Setting) -> &Value {
        self.0.get(setting.name()).unwrap_or(&Value::Null)
    }

    /// The value of a setting that is a time.
    pub fn time(&self, setting: Setting) -> Option<Timestamp> {
        Time::parse(self.get(setting).as_str()?).ok()
    }

    /// Gives a setting a value.
    pub fn set(&mut self, setting: Setting, value: Value) {
        self.0.insert(setting.name().into(), value);
    }

    /// Makes a setting absent.
    pub fn remove(&mut self, setting: Setting) {
        self.0.remove(setting.name());
    }

    fn is_required(setting: Setting) -> bool {
        PLACE == IN_ANSWER && matches!(setting.info().default, Fallback::Required | Fallback::Stated(_))
    }
}

impl<const PLACE: u8> FromIterator<(Setting, Value)> for Settings<PLACE> {
    fn from_iter<I: IntoIterator<Item = (Setting, Value)>>(values: I) -> Self {
        Settings(values.into_iter().map(|(setting, value)| (setting.name().into(), value)).collect())
    }
}

impl<const PLACE: u8> JsonSchema for Settings<PLACE> {
    fn schema_name() -> Cow<'static, str> {
        match PLACE {
            IN_CHANGE => "ChangeCampaign",
            IN_DEFINITION => "Definition",
            _ => "Settings",
        }
        .into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let mut members = BTreeMap::new();
        for setting in Self::all() {
            let mut member = schema_of(setting, generator);
            let rule = match setting.info().changes.summary() {
                Some(rule) if PLACE == IN_CHANGE => format!(" Changes {rule}."),
                _ => String::new(),
            };
            member["description"] = format!("{}{rule}", describe(setting)).into();
            if PLACE == IN_CHANGE && setting.info().kind.null().is_some() {
                member[schema::NULL_MEANING] = "`null` removes it.".into();
            }
            members.insert(setting.name(), member);
        }
        if PLACE == IN_CHANGE {
            let names = json!({ "type": "string", "enum": Vec::from_iter(WrittenSettings::all().map(Setting::name)) });
            let description = "Settings to take out of the definition, so that they get their defaults.";
            members.insert("unset", json!({ "type": "array", "items": names, "description": description }));
            members.extend(single_edits(generator));
        }
        if matches!(PLACE, IN_CREATION | IN_CHANGE) {
            members.insert(
                "accept",
                Acceptance::json_schema(generator).to_value()["properties"]["accept"].take(),
            );
        }

        let required =
            Vec::from_iter(Self::all().filter(|setting| Self::is_required(*setting)).map(Setting::name));
        let mut schema = json_schema!({ "type": "object", "properties": members, "required": required });
        if PLACE == IN_CHANGE {
            schema.insert("additionalProperties".into(), false.into());
            schema.insert(
                "description".into(),
                "`null` removes a deadline, the pace or the stock, and keeps every other setting.".into(),
            );
        }
        if PLACE == IN_DEFINITION {
            let description =
                "The settings as they were written, without defaults and without the values of past rounds.";
            schema.insert("description".into(), description.into());
        }
        schema
    }
}

/// The fields of a change that edit one limit or one holiday, and keep the others.
fn single_edits(generator: &mut SchemaGenerator) -> [(&'static str, Value); 5] {
    let list = |items: Value, description: &str| json!({ "type": "array", "items": items, "description": description });
    let date = json!({ "type": "string" });
    [
        (
            "set_limits",
            list(
                generator.subschema_for::<Limit>().into(),
                "Each replaces the limit with the same `per` and `counts`. The other limits stay.",
            ),
        ),
        ("add_limits", list(generator.subschema_for::<Limit>().into(), "Limits to add.")),
        ("remove_limits", list(generator.subschema_for::<LimitName>().into(), "Limits to remove.")),
        (
            "add_holidays",
            list(date.clone(), "Dates without daily rounds, such as `2027-05-05`. The other holidays stay."),
        ),
        ("remove_holidays", list(date, "Holidays that get their daily rounds again.")),
    ]
}

/// Identifies one limit of a campaign.
#[derive(JsonSchema)]
#[schemars(deny_unknown_fields)]
#[expect(dead_code, reason = "only its schema is used")]
struct LimitName {
    /// Its keys, in any order.
    per: Vec<String>,
    /// What it counts. The default is `units`.
    #[schemars(extend("enum" = ["units", "wins"]), skip_serializing_if = "Option::is_none")]
    counts: Option<String>,
}

/// The times of one value. They narrow those of the campaign.
#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
struct ChoiceTimes {
    /// Earlier claims get `not_open`.
    opens_at: Option<Time>,
    /// From this time on, claims get `closed`.
    closes_at: Option<Time>,
    /// Time from which its coupons can be redeemed.
    valid_from: Option<Time>,
    /// Expiry of its coupons. The value also closes then.
    valid_until: Option<Time>,
}

/// Caps the units for each combination of its keys.
#[derive(JsonSchema)]
#[schemars(deny_unknown_fields)]
#[expect(dead_code, reason = "only its schema is used: the model reads limits")]
struct Limit {
    /// Its keys: `user`, `round`, periods, choices and facts.
    per: Vec<String>,
    /// A number, or an object with one for each value of a key.
    max: Maximum,
    /// What it counts. The default is `units`.
    #[schemars(extend("enum" = ["units", "wins"]), skip_serializing_if = "Option::is_none")]
    counts: Option<String>,
}

/// Units for all values of the keys, or for each value of one of them.
#[derive(JsonSchema)]
#[schemars(untagged)]
#[expect(dead_code, reason = "only its schema is used")]
enum Maximum {
    Units(u32),
    ByValue(BTreeMap<String, Value>),
}

/// When a campaign opens again.
#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
#[schemars(deny_unknown_fields, title = "Rounds")]
struct Rounds {
    /// Time from the start of a round to that of the next one.
    every_seconds: Option<u32>,
    /// With `every_seconds`: number of rounds.
    count: Option<u32>,
    /// The start of each round.
    at: Option<Vec<Time>>,
    /// Local times of each day, such as `10:00`. Responses have `at` too.
    daily: Option<Vec<String>>,
    /// With `daily`: its time zone, if that is not the campaign's `zone`.
    zone: Option<String>,
    /// With `daily`: the first day, such as `2027-05-01`.
    from: Option<String>,
    /// With `daily`: number of calendar days.
    days: Option<u32>,
    /// With `daily`: the days that have rounds, of `mon`, `tue`, `wed`, `thu`, `fri`, `sat` and `sun`. The
    /// default is all.
    weekdays: Option<Vec<String>>,
    /// With `daily`: dates without rounds, such as `2027-05-05`.
    except: Option<Vec<String>>,
    /// How long each round is open. Without it, a round lasts until the next one, and a daily round until
    /// midnight at the latest.
    open_seconds: Option<u32>,
    /// No round stays open beyond midnight in this time zone, such as `Asia/Seoul`.
    midnight_zone: Option<String>,
    /// Keys for groups of rounds: their length, or the first round of each group.
    periods: Option<BTreeMap<String, Value>>,
}

/// What a fact must be: a value, one of some values, or within a range.
#[derive(JsonSchema)]
#[schemars(untagged)]
#[expect(dead_code, reason = "only its schema is used")]
enum Condition {
    Text(String),
    Number(i64),
    Flag(bool),
    // Some generators cannot read `"items": true`.
    #[schemars(extend("items" = {}))]
    OneOf(Vec<Value>),
    Range(Range),
}

/// Bounds of a fact, the values that it must not have, or its kind.
#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
struct Range {
    /// Smallest allowed number.
    min: Option<i64>,
    /// Largest allowed number.
    max: Option<i64>,
    /// A value, or a list of values.
    not: Option<Value>,
    /// Its spellings count as one person.
    #[schemars(extend("enum" = ["email", "phone"]))]
    is: Option<String>,
    /// With `phone`: the country of a number that names none, such as 82.
    calling_code: Option<u32>,
}

fn schema_of(setting: Setting, generator: &mut SchemaGenerator) -> Value {
    let text = |min: usize, max: usize, pattern: &str| json!({ "type": "string", "minLength": min, "maxLength": max, "pattern": pattern });
    let scalar = json!({ schema::ACCEPTED_TYPES: ["string", "integer", "boolean"] });

    match (setting.info().kind, setting) {
        (Kind::Flag, _) => json!({ "type": "boolean" }),
        (Kind::U32(min, max), _) => json!({ "type": "integer", "minimum": min, "maximum": max }),
        (Kind::U64(min, max), _) => json!({ "type": "integer", "minimum": min, "maximum": max }),
        (Kind::Budget(max), _) => json!({ "type": "integer", "minimum": 1, "maximum": max }),
        (Kind::Rate(max), _) => json!({ "type": "integer", "minimum": 0, "maximum": max }),
        (Kind::Time | Kind::End, _) => generator.subschema_for::<Time>().into(),
        (Kind::Text(bytes), Setting::Title) => text(1, bytes, schema::ONE_LINE),
        (Kind::Text(bytes), Setting::IntakeTopic) => text(1, bytes, "^[A-Za-z0-9._-]+$"),
        (Kind::Text(bytes), Setting::DrawBeacon) => text(0, bytes, "^([0-9a-f]{192}:[0-9]+:[0-9]+)?$"),
        (Kind::Text(bytes), _) => text(0, bytes, schema::ONE_LINE),
        (Kind::OneOf(names), _) => json!({ "type": "string", "enum": names }),
        (Kind::Object, _) => {
            json!({ "type": "object", "additionalProperties": scalar })
        }
        (Kind::Json, Setting::Limits) => {
            json!({ "type": "array", "items": generator.subschema_for::<Limit>(), "maxItems": limits::LIMITS })
        }
        (Kind::Json, Setting::Rounds) => Rounds::json_schema(generator).into(),
        (Kind::Json, Setting::Choices) => {
            json!({ "type": "object", "additionalProperties": { "type": "array", "items": scalar } })
        }
        (Kind::Json, Setting::ChoiceTimes) => {
            let values =
                json!({ "type": "object", "additionalProperties": generator.subschema_for::<ChoiceTimes>() });
            json!({ "type": "object", "additionalProperties": values })
        }
        (Kind::Json, _) => {
            json!({ "type": "object", "additionalProperties": generator.subschema_for::<Condition>() })
        }
        (Kind::Labels, _) => {
            const VISIBLE: &str = r"^[^,\u0000-\u001f\u007f-\u009f]*[^,\s\u0000-\u001f\u007f-\u009f][^,\u0000-\u001f\u007f-\u009f]*$";
            json!({ "type": "array", "items": text(1, limits::LABEL_BYTES, VISIBLE), "maxItems": limits::LABELS })
        }
    }
}

#[expect(clippy::too_many_lines, reason = "it is one table, with a row for each setting")]
fn describe(setting: Setting) -> &'static str {
    match setting {
        Setting::Title => "Title to display. The default is the ID.",
        Setting::Stock => "Number of coupons. In a change, it replaces earlier restocks.",
        Setting::Zone => {
            "The time zone of daily times, dates and `valid_days`, such as `Asia/Seoul`. Daily rounds need one."
        }
        Setting::OpensAt => "Time of the first possible win.",
        Setting::ClosesAt => {
            "Time from which claims are refused. Without it, the campaign does not close by itself."
        }
        Setting::PerUserLimit => {
            "Maximum number of units per user. The default is `max_quantity`. If a limit names `user`, there is no default, and 0 \
             means none. Cancelled coupons count, unless `claim_again_after_cancel` is set."
        }
        Setting::Rounds => {
            "`every_seconds` and `count`, a list of times `at`, or `daily` with `from` and `days`. Optionally `open_seconds` \
             and `periods`. docs/limits.md explains them."
        }
        Setting::Choices => r#"A list of values for each choice, such as `{"item":["mug","bag"]}`."#,
        Setting::Limits => "A claim wins only if all of these have room.",
        Setting::ChoiceTimes => {
            "Times of single values, by the name of a choice or a listed fact, and then by value. A change replaces all of them. If \
             a value, such as a store, already has winners, you cannot move its opening or shorten the validity of its coupons."
        }
        Setting::MaxQuantity => "Maximum number of units of one claim.",
        Setting::Require => {
            "For each fact: a value, a list of values, `min` and `max`, `not`, or `is`. Only staff see it."
        }
        Setting::StoreChoice => {
            "The choice whose value is the only store that can redeem a coupon. The default is a choice called `store`, `shop` or \
             `branch`, or their Korean words."
        }
        Setting::CodePattern => {
            "Format of the codes. Each `#` becomes an unpredictable character. Absent with `imported_codes`."
        }
        Setting::ImportedCodes => "Uses the imported codes, in their order.",
        Setting::HoldSeconds => {
            "Seconds in which a win must be confirmed. 0 means that no confirmation is needed."
        }
        Setting::HoldUntil => "Every reservation lasts at least until this time.",
        Setting::HoldForRound => "Reservations expire with their round at the latest.",
        Setting::Waitlist => "Maximum number of claims on the waitlist.",
        Setting::PacePerMinute => {
            "Wins that are admitted per minute. The others are `queued`, and keep their units. 0 holds all. Without it, every win is admitted at once."
        }
        Setting::OfferSeconds => {
            "Seconds in which a win from the waitlist must be confirmed. 0 means `hold_seconds`, which the winners of a draw always have."
        }
        Setting::IntakeTopic => {
            "Kafka topic whose records are claims. The intake settings can change until the first win."
        }
        Setting::IntakeFilter => {
            "Selects the records of this campaign, such as `field:couponId=1`, `header:coupon=1` or `key=1`. Only staff see it."
        }
        Setting::IntakeUserField => {
            "JSON field with the user ID, such as `memberId` or `member.id`. The default is `user`, `userId` or `user_id`. Only staff see it."
        }
        Setting::IntakeFormat => {
            "Format of the user IDs in the intake topic: text (or JSON that is recognised), a Java long or JSON."
        }
        Setting::IntakeFromStart => {
            "Whether records from before the creation and opening of the campaign are claims too."
        }
        Setting::ClaimAgainAfterCancel => {
            "A user may claim again after a cancelled coupon. An expired or cancelled reservation never prevents another win."
        }
        Setting::CustomersClaim => {
            "Signed-in customers can claim for themselves. By default, only your backend, personal links and the intake topic can."
        }
        Setting::ServiceConfirms => {
            "Wins can only be confirmed with an API key that has the role `service`. The default is true."
        }
        Setting::ServiceCancels => {
            "Customers cannot cancel their coupons. They can still give up a reservation or a place on the waitlist. The default is \
             true, unless there is a `cancel_until`."
        }
        Setting::CancelUntil => "Time from which customers cannot cancel their coupons any more.",
        Setting::ValidUntil => "Time from which coupons cannot be redeemed any more.",
        Setting::ValidDays => {
            "Days after the win in which a coupon can be redeemed, with `zone` from the day of the win to midnight, and else of 24 hours \
             each. 0 means no limit. With `valid_until`, the earlier end counts."
        }
        Setting::RemindDays => {
            "Days between the event `expiring` of an unused coupon and its end. 0 means no event. The default is 3."
        }
        Setting::ValidZone => {
            "The time zone of `valid_days`, if that is not `zone`. With an empty string, each day has 24 hours."
        }
        Setting::ValidFrom => "Time from which coupons can be redeemed. Without it, they can be at once.",
        Setting::ValidForRound => "Coupons expire with their round.",
        Setting::UnusedCoupons => {
            "Whether a coupon that expires unused can be won again. With `forfeit`, it still counts for its owner."
        }
        Setting::MaxRedemptions => "Number of units that can be redeemed. 0 means all.",
        Setting::DrawSeconds => {
            "Seconds after the opening in which the order of claims does not matter. A draw decides it. 0 means that nothing is \
             drawn. Needs `opens_at`."
        }
        Setting::DrawBeacon => {
            "Another chain than the public drand for the draw, as `PUBLIC_KEY:GENESIS_TIME:PERIOD`."
        }
        Setting::Data => {
            "An object of your own, of up to 512 bytes. Coupons, events and your coupon table carry it. In a campaign, only staff see \
             it. After the first win, it can only get more fields."
        }
        Setting::Draft => "Only staff see a draft. It neither opens nor ends until it is published.",
        Setting::Note => "Note for colleagues. Only staff see it.",
        Setting::Labels => "Strings to find the campaign by. A change replaces all of them.",
    }
}
