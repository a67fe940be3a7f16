//! The table of settings. A new setting is one more entry (HACKING: adding a setting).

use alloc::{borrow::Cow, boxed::Box, collections::BTreeMap, sync::Arc};

use super::{
    fields::{CodeSource, Field, UnusedCoupons, Validity},
    info::{Audience, Changes, Fallback, Kind, SettingInfo, Value},
    intake::{IntakeFormat, IntakeTopic},
};
use crate::{Allotment, Beacon, RULES, Rule, Salt, SpecError, Timestamp, Zone, limits};

/// Values of some settings, in the order of the table.
pub type SettingValues = BTreeMap<Setting, Value>;

/// Defines [`CampaignSpec`] and [`Setting`] from one table, so that no field can lack its way into the log. A
/// field has one or more settings, in the order of its [`Field`] implementation.
macro_rules! settings {
    ($($(#[$doc:meta])+ $field:ident: $type:ty { $($setting:ident $info:tt)+ })+) => {
        /// The definition of a campaign. Only `change` can change it. The commands `restock`, `pause`,
        /// `resume` and `close` change the rest.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub struct CampaignSpec {
            /// Version of the rules for this campaign, 1 to [`RULES`].
            pub rules: u32,
            /// See [`Rule::Salted`]. It is no setting, so no request, response or event has it.
            pub salt: Option<Salt>,
            /// Which settings people have written, as a JSON object that `dibs-definition` reads. No verdict
            /// depends on it. Empty if the latest `create` or `change` has not said so.
            pub written: Box<str>,
            $($(#[$doc])+ pub $field: $type,)+
        }

        /// A part of the definition of a campaign.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Setting {
            $($(#[doc = concat!("Part of [`CampaignSpec::", stringify!($field), "`].")] $setting,)+)+
        }

        impl Setting {
            /// All settings, in the order in which `create` writes them.
            pub const ALL: &[Setting] = &[$($(Setting::$setting,)+)+];

            /// Its entry in the table.
            pub fn info(self) -> &'static SettingInfo {
                match self {
                    $($(Setting::$setting => {
                        static INFO: SettingInfo = SettingInfo $info;
                        &INFO
                    })+)+
                }
            }
        }

        impl CampaignSpec {
            /// Builds a definition from values and defaults. The caller must still
            /// [check](CampaignSpec::check) it.
            pub fn from_values(rules: u32, mut given: SettingValues) -> Result<CampaignSpec, SpecError> {
                Ok(CampaignSpec {
                    rules,
                    salt: None,
                    written: Box::default(),
                    $($field: Field::from_values([$(Setting::$setting.take_from(&mut given)?),+])?,)+
                })
            }

            /// The settings that have a value.
            pub fn values(&self) -> SettingValues {
                let mut all = SettingValues::new();
                $(for (setting, value) in [$(Setting::$setting),+].into_iter().zip(self.$field.to_values()) {
                    all.extend(value.map(|value| (setting, value)));
                })+
                all
            }
        }
    };
}

const NO: Fallback = Fallback::Implied(Value::Flag(false));
const ZERO: Fallback = Fallback::Implied(Value::Number(0));
const NEVER: Fallback = Fallback::Implied(Value::Time(Timestamp::NEVER));
const EMPTY: Fallback = Fallback::Implied(Value::Text(Cow::Borrowed("")));

settings! {
    /// Title for people.
    title: Box<str> {
        Title {
            name: "title",
            help: "Title to display",
            kind: Kind::Text(limits::TITLE_BYTES),
            default: Fallback::Required,
            changes: Changes::Always,
            since: 1,
            audience: Audience::Public,
        }
    }

    /// Most coupons in all, without later restocks and reductions. `None` for the sum of the rows.
    stock: Option<u64> {
        Stock {
            name: "stock",
            help: "Most coupons in all. Without it, the total is the sum of the limits of all rounds and choices",
            kind: Kind::Budget(limits::STOCK),
            default: Fallback::Implied(Value::UNLIMITED),
            changes: Changes::DownToTaken,
            since: 1,
            audience: Audience::Public,
        }
    }

    /// The name of the zone whose calendar the definition means. Empty if there is none. Verdicts depend only
    /// on the rounds and the `valid_zone` that follow from it.
    zone: Box<str> {
        Zone {
            name: "zone",
            help: "Time zone of daily times, dates and --valid-days, such as Asia/Seoul",
            kind: Kind::Text(limits::ZONE_BYTES),
            default: EMPTY,
            changes: Changes::Always,
            since: 1,
            audience: Audience::Public,
        }
    }

    /// First time at which a claim can win.
    opens_at: Timestamp {
        OpensAt {
            name: "opens_at",
            help: "Time of the first possible claim, such as 2026-07-01T21:00:00+09:00, or now",
            kind: Kind::Time,
            default: Fallback::Stated(Value::Time(Timestamp(0))),
            changes: Changes::UntilFirstClaim,
            since: 1,
            audience: Audience::Public,
        }
    }

    /// First time at which a claim can no longer win. [`Timestamp::NEVER`] if the campaign has no end.
    closes_at: Timestamp {
        ClosesAt {
            name: "closes_at",
            help: "Time from which claims are refused, such as 2026-07-02T00:00:00+09:00, or never",
            kind: Kind::End,
            default: NEVER,
            changes: Changes::UntilClosed,
            since: 1,
            audience: Audience::Public,
        }
    }

    /// Number of units per user. 0 if a limit that names `user` takes its place. See [`Rule::SecondChance`]
    /// for those that were cancelled or have expired.
    per_user_limit: u32 {
        PerUserLimit {
            name: "per_user_limit",
            help: "Maximum number of coupons per user. 0 only together with a limit that names user",
            kind: Kind::U32(0, limits::PER_USER),
            default: Fallback::Stated(Value::Number(1)),
            changes: Changes::DownToTaken,
            since: 1,
            audience: Audience::Public,
        }
    }

    /// Rounds, choices, limits and quantities, and who may claim.
    allotment: Arc<Allotment> {
        Rounds {
            name: "rounds",
            help: "Times at which the campaign opens again, such as {\"every_seconds\":86400,\"count\":14}",
            kind: Kind::Json,
            default: EMPTY,
            changes: Changes::ByPart,
            since: Rule::Allotment.since(),
            audience: Audience::Public,
        }
        Choices {
            name: "choices",
            help: "What customers choose from, such as {\"item\":[\"mug\",\"bag\"]}",
            kind: Kind::Json,
            default: EMPTY,
            changes: Changes::ByPart,
            since: Rule::Allotment.since(),
            audience: Audience::Public,
        }
        Limits {
            name: "limits",
            help: "Units per round, choice, user or fact, such as [{\"per\":[\"round\",\"item\"],\"max\":20}]",
            kind: Kind::Json,
            default: EMPTY,
            changes: Changes::ByPart,
            since: Rule::Allotment.since(),
            audience: Audience::Public,
        }
        MaxQuantity {
            name: "max_quantity",
            help: "Maximum number of units that one claim can ask for",
            kind: Kind::U32(1, limits::PER_USER),
            default: Fallback::Implied(Value::Number(1)),
            changes: Changes::DownToTaken,
            since: Rule::Allotment.since(),
            audience: Audience::Public,
        }
        Require {
            name: "require",
            help: "Facts that a customer must have, such as {\"grade\":[\"gold\",\"vip\"]}",
            kind: Kind::Json,
            default: EMPTY,
            changes: Changes::UntilClosed,
            since: Rule::Allotment.since(),
            audience: Audience::Staff,
        }
        ChoiceTimes {
            name: "choice_times",
            help: "Opening, closing and validity of single values, such as {\"course\":{\"full\":{\"opens_at\":\"2027-05-02T10:00:00+09:00\"}}}",
            kind: Kind::Json,
            default: EMPTY,
            changes: Changes::OnlyLonger,
            since: Rule::ChoiceTimes.since(),
            audience: Audience::Public,
        }
    }

    /// The choice whose value is the store that redeems a coupon. Empty if its name tells. The API enforces
    /// it.
    store_choice: Box<str> {
        StoreChoice {
            name: "store_choice",
            help: "Choice that names the only store at which a coupon can be used [default: one called store, shop or branch]",
            kind: Kind::Text(limits::KEY_BYTES),
            default: EMPTY,
            changes: Changes::Always,
            since: 1,
            audience: Audience::Public,
        }
    }

    /// Source of the coupon codes.
    codes: CodeSource {
        CodePattern {
            name: "code_pattern",
            help: "Format of the coupon codes. Each # becomes an unpredictable character [default: ####-####-####]",
            kind: Kind::Text(limits::CODE_BYTES),
            default: Fallback::Unset,
            changes: Changes::UntilFirstWin,
            since: 1,
            audience: Audience::Public,
        }
        ImportedCodes {
            name: "imported_codes",
            help: "Use the imported codes, in the order of their import",
            kind: Kind::Flag,
            default: NO,
            changes: Changes::UntilFirstWin,
            since: 1,
            audience: Audience::Public,
        }
    }

    /// Seconds within which a win must be confirmed. 0 if wins need no confirmation.
    hold_seconds: u32 {
        HoldSeconds {
            name: "hold_seconds",
            help: "Seconds in which the user must confirm a win. After that, another user can win the coupon. 0: no confirmation",
            kind: Kind::U32(0, limits::HOLD_SECONDS),
            default: Fallback::Stated(Value::Number(0)),
            changes: Changes::OnlyHigher,
            since: 1,
            audience: Audience::Public,
        }
    }

    /// No reservation expires before this time. [`Timestamp::NEVER`] if there is no such time.
    hold_until: Timestamp {
        HoldUntil {
            name: "hold_until",
            help: "Time until which every winner can confirm, such as a day for payments. Later wins have --hold-seconds",
            kind: Kind::End,
            default: NEVER,
            changes: Changes::UntilFirstClaim,
            since: Rule::Allotment.since(),
            audience: Audience::Public,
        }
    }

    /// Whether a reservation ends with its round at the latest.
    hold_for_round: bool {
        HoldForRound {
            name: "hold_for_round",
            help: "Let unconfirmed wins expire with their round",
            kind: Kind::Flag,
            default: NO,
            changes: Changes::UntilFirstClaim,
            since: Rule::Allotment.since(),
            audience: Audience::Public,
        }
    }

    /// Capacity of the waitlist of each choice, in claims. 0 if there is no waitlist.
    waitlist: u64 {
        Waitlist {
            name: "waitlist",
            help: "Maximum number of users who wait for a coupon after all are taken",
            kind: Kind::U64(0, limits::WAITLIST),
            default: Fallback::Stated(Value::Number(0)),
            changes: Changes::UntilClosed,
            since: 1,
            audience: Audience::Public,
        }
    }

    /// Seconds within which a win from the waitlist must be confirmed. 0 if it has `hold_seconds` too.
    offer_seconds: u32 {
        OfferSeconds {
            name: "offer_seconds",
            help: "Seconds in which a user from the waitlist must confirm, such as 43200. 0: as --hold-seconds",
            kind: Kind::U32(0, limits::HOLD_SECONDS),
            default: ZERO,
            changes: Changes::UntilClosed,
            since: Rule::WaitlistOffers.since(),
            audience: Audience::Public,
        }
    }

    /// Wins that are admitted per minute. `None` admits every win at once.
    pace_per_minute: Option<u32> {
        PacePerMinute {
            name: "pace_per_minute",
            help: "Winners that get their coupon per minute, while the others wait in a queue. 0 holds all, and unlimited admits all",
            kind: Kind::Rate(limits::PACE_PER_MINUTE),
            default: Fallback::Implied(Value::UNLIMITED),
            changes: Changes::Always,
            since: Rule::PacedWins.since(),
            audience: Audience::Public,
        }
    }

    /// Topic of the shop that also supplies claims.
    intake: Option<IntakeTopic> {
        IntakeTopic {
            name: "intake_topic",
            help: "Kafka topic whose records are claims, from the creation and opening of the campaign on",
            kind: Kind::Text(limits::INTAKE_TOPIC_BYTES),
            default: Fallback::Unset,
            changes: Changes::UntilFirstWin,
            since: 1,
            audience: Audience::Public,
        }
        IntakeFormat {
            name: "intake_format",
            help: "Format of the user IDs in the intake topic: text, a Java Long (8 bytes) or JSON [default: string]",
            kind: Kind::OneOf(&IntakeFormat::NAMES),
            default: Fallback::Unset,
            changes: Changes::UntilFirstWin,
            since: 1,
            audience: Audience::Public,
        }
        IntakeFromStart {
            name: "intake_from_start",
            help: "Also take the claims that are already in the intake topic",
            kind: Kind::Flag,
            default: Fallback::Unset,
            changes: Changes::UntilFirstWin,
            since: 1,
            audience: Audience::Public,
        }
        IntakeFilter {
            name: "intake_filter",
            help: "Take only these records of the intake topic, such as field:couponId=1, header:coupon=1 or key=1",
            kind: Kind::Text(limits::INTAKE_SELECTOR_BYTES),
            default: EMPTY,
            changes: Changes::UntilFirstWin,
            since: Rule::DeclaredIntake.since(),
            audience: Audience::Staff,
        }
        IntakeUserField {
            name: "intake_user_field",
            help: "JSON field with the user ID, such as memberId or member.id [default: user, userId or user_id]",
            kind: Kind::Text(limits::INTAKE_SELECTOR_BYTES),
            default: EMPTY,
            changes: Changes::UntilFirstWin,
            since: Rule::DeclaredIntake.since(),
            audience: Audience::Staff,
        }
    }

    /// Whether a cancelled coupon does not count towards `per_user_limit`.
    claim_again_after_cancel: bool {
        ClaimAgainAfterCancel {
            name: "claim_again_after_cancel",
            help: "Let a user claim again after a cancelled coupon",
            kind: Kind::Flag,
            default: NO,
            changes: Changes::DownToTaken,
            since: Rule::SecondChance.since(),
            audience: Audience::Public,
        }
    }

    /// Whether customers may claim with their own login. `None` in a campaign from before this setting, which
    /// follows the installation. The API enforces it.
    customers_claim: Option<bool> {
        CustomersClaim {
            name: "customers_claim",
            help: "Let signed-in customers claim for themselves, such as on the event page. Otherwise only your backend claims",
            kind: Kind::Flag,
            default: Fallback::Unset,
            changes: Changes::Always,
            since: 1,
            audience: Audience::Public,
        }
    }

    /// Whether only a backend with the role `service` may confirm a reservation. The API enforces it.
    service_confirms: bool {
        ServiceConfirms {
            name: "service_confirms",
            help: "Allow only API keys with the role service to confirm wins [default: true]",
            kind: Kind::Flag,
            default: NO,
            changes: Changes::OnlyOn,
            since: 1,
            audience: Audience::Public,
        }
    }

    /// Whether customers cannot cancel their coupons. They can always give up a reservation or a place on the
    /// waitlist.
    service_cancels: bool {
        ServiceCancels {
            name: "service_cancels",
            help: "Do not let customers cancel coupons. They can still give up unconfirmed wins [default: true, unless there is --cancel-until]",
            kind: Kind::Flag,
            default: NO,
            changes: Changes::Always,
            since: 1,
            audience: Audience::Public,
        }
    }

    /// First time at which customers can no longer cancel their coupons. [`Timestamp::NEVER`] if there is
    /// none.
    cancel_until: Timestamp {
        CancelUntil {
            name: "cancel_until",
            help: "Time from which only API keys can cancel coupons, such as 2026-08-31T00:00:00+09:00, or never",
            kind: Kind::End,
            default: NEVER,
            changes: Changes::Always,
            since: 1,
            audience: Audience::Public,
        }
    }

    /// How long coupons can be redeemed.
    validity: Validity {
        ValidUntil {
            name: "valid_until",
            help: "Time from which coupons cannot be used any more, such as 2026-09-01T00:00:00+09:00, or never",
            kind: Kind::End,
            default: NEVER,
            changes: Changes::OnlyLonger,
            since: 1,
            audience: Audience::Public,
        }
        ValidDays {
            name: "valid_days",
            help: "Number of days after the win in which a coupon can be used. 0: no limit",
            kind: Kind::U32(0, limits::VALID_DAYS),
            default: ZERO,
            changes: Changes::OnlyLonger,
            since: 1,
            audience: Audience::Public,
        }
        RemindDays {
            name: "remind_days",
            help: "Number of days between the event that reminds of an unused coupon and its end. 0: no event",
            kind: Kind::U32(0, limits::VALID_DAYS),
            default: ZERO,
            changes: Changes::Always,
            since: 1,
            audience: Audience::Public,
        }
    }

    /// The zone whose days `valid_days` counts.
    valid_zone: Option<Zone> {
        ValidZone {
            name: "valid_zone",
            help: "Time zone at whose midnight coupons expire. The day of the win is the first of --valid-days. \"\": days of 24 hours [default: --zone]",
            kind: Kind::Text(limits::ZONE_BYTES),
            default: EMPTY,
            changes: Changes::UntilFirstWin,
            since: Rule::LocalValidity.since(),
            audience: Audience::Public,
        }
    }

    /// First time at which a coupon can be redeemed. [`Timestamp::NEVER`] if there is no such time, and it
    /// can be at once.
    valid_from: Timestamp {
        ValidFrom {
            name: "valid_from",
            help: "Time from which coupons can be used, such as 2026-07-02T00:00:00+09:00 [default: at once]",
            kind: Kind::End,
            default: NEVER,
            changes: Changes::UntilFirstWin,
            since: Rule::LocalValidity.since(),
            audience: Audience::Public,
        }
    }

    /// Whether a coupon expires with its round.
    valid_for_round: bool {
        ValidForRound {
            name: "valid_for_round",
            help: "Let coupons expire with their round",
            kind: Kind::Flag,
            default: NO,
            changes: Changes::UntilFirstWin,
            since: Rule::Allotment.since(),
            audience: Audience::Public,
        }
    }

    /// What becomes of a coupon that expires unused.
    unused_coupons: UnusedCoupons {
        UnusedCoupons {
            name: "unused_coupons",
            help: "Whether a coupon that expires unused can be won again. With forfeit, it still counts for its owner [default: keep]",
            kind: Kind::OneOf(&UnusedCoupons::NAMES),
            default: Fallback::Implied(Value::Text(Cow::Borrowed("keep"))),
            changes: Changes::UntilFirstWin,
            since: Rule::Allotment.since(),
            audience: Audience::Public,
        }
    }

    /// Number of units that can be redeemed. 0 if all can.
    max_redemptions: u64 {
        MaxRedemptions {
            name: "max_redemptions",
            help: "Number of coupons that can be used, if fewer than are given out. 0: all",
            kind: Kind::U64(0, limits::STOCK),
            default: ZERO,
            changes: Changes::OnlyLonger,
            since: Rule::Allotment.since(),
            audience: Audience::Public,
        }
    }

    /// Seconds after the opening in which the order of attempts does not matter: a draw decides it. 0 if
    /// nothing is drawn.
    draw_seconds: u32 {
        DrawSeconds {
            name: "draw_seconds",
            help: "Seconds after the opening in which it does not matter who is faster. A draw decides. 0: no draw",
            kind: Kind::U32(0, limits::DRAW_SECONDS),
            default: ZERO,
            changes: Changes::UntilFirstClaim,
            since: 1,
            audience: Audience::Public,
        }
    }

    /// The chain whose round is the seed of the draw. Empty for the public drand. See
    /// [`CampaignSpec::beacon`].
    draw_beacon: Box<str> {
        DrawBeacon {
            name: "draw_beacon",
            help: "Another chain than the public drand for the draw, as PUBLIC_KEY:GENESIS_TIME:PERIOD. The draw then says so",
            kind: Kind::Text(limits::BEACON_BYTES),
            default: EMPTY,
            changes: Changes::UntilFirstClaim,
            since: Rule::OwnBeacon.since(),
            audience: Audience::Public,
        }
    }

    /// A JSON object of the shop, which coupons and events carry. Empty if there is none.
    data: Box<str> {
        Data {
            name: "data",
            help: "JSON object that coupons, events and your coupon table carry, such as {\"policy_id\":17}. Winners see it",
            kind: Kind::Object,
            default: EMPTY,
            changes: Changes::OnlyLonger,
            since: 1,
            audience: Audience::Staff,
        }
    }

    /// Whether only staff know of the campaign. A draft neither opens nor ends.
    draft: bool {
        Draft {
            name: "draft",
            help: "Keep the campaign from customers until `dibs campaign publish`",
            kind: Kind::Flag,
            default: NO,
            changes: Changes::UntilFirstClaim,
            since: 1,
            audience: Audience::Staff,
        }
    }

    /// Note for colleagues.
    note: Box<str> {
        Note {
            name: "note",
            help: "Note for colleagues. Customers do not see it",
            kind: Kind::Text(limits::NOTE_BYTES),
            default: EMPTY,
            changes: Changes::Always,
            since: 1,
            audience: Audience::Staff,
        }
    }

    /// Labels to find the campaign by, separated by commas.
    labels: Box<str> {
        Labels {
            name: "labels",
            help: "Label to find the campaign by. Customers do not see it. Repeat the option for more labels",
            kind: Kind::Labels,
            default: EMPTY,
            changes: Changes::Always,
            since: 1,
            audience: Audience::Staff,
        }
    }
}

impl Setting {
    /// Name in the API.
    pub fn name(self) -> &'static str {
        self.info().name
    }

    /// Name in the log. Other producers may have written fields with common names and any type, which must
    /// stay ignored.
    pub(crate) fn name_in_log(self) -> &'static str {
        match self {
            Setting::Data => "campaign_data",
            Setting::Draft => "campaign_draft",
            Setting::Rounds => "campaign_rounds",
            Setting::Choices => "campaign_choices",
            Setting::Limits => "campaign_limits",
            Setting::Require => "campaign_require",
            Setting::ValidFrom => "campaign_valid_from",
            Setting::ValidZone => "campaign_valid_zone",
            Setting::Zone => "campaign_zone",
            Setting::StoreChoice => "campaign_store_choice",
            Setting::CustomersClaim => "campaign_customers_claim",
            _ => self.name(),
        }
    }

    /// Finds a setting by its name.
    pub fn parse(name: &str) -> Option<Setting> {
        Setting::ALL.iter().copied().find(|setting| setting.name() == name)
    }

    /// Whether it is part of [`CampaignSpec::intake`].
    pub fn is_of_intake(self) -> bool {
        (Setting::IntakeTopic..=Setting::IntakeUserField).contains(&self)
    }

    /// Whether it is part of [`CampaignSpec::allotment`].
    pub fn is_of_allotment(self) -> bool {
        (Setting::Rounds..=Setting::ChoiceTimes).contains(&self)
    }

    /// Takes its value out of the given ones, or returns its default.
    fn take_from(self, given: &mut SettingValues) -> Result<Option<Value>, SpecError> {
        match (given.remove(&self), &self.info().default) {
            (None, Fallback::Required) => Err(SpecError::Missing(self.name())),
            (value, default) => Ok(value.or_else(|| default.value().cloned())),
        }
    }
}

impl CampaignSpec {
    /// A definition with the newest rules and all defaults.
    pub fn new(title: &str, stock: u64) -> CampaignSpec {
        let given = [(Setting::Title, Value::text(title)), (Setting::Stock, Value::Number(stock))];
        CampaignSpec::from_values(RULES, given.into()).expect("all other settings have defaults")
    }

    /// The values that the log and the API state: all but [implied](Fallback::Implied) defaults.
    pub fn stated_values(&self) -> SettingValues {
        let mut values = self.values();
        values
            .retain(|setting, value| !matches!(&setting.info().default, Fallback::Implied(v) if v == value));
        values
    }

    /// Whether the campaign's version of the rules has this behaviour.
    pub fn has(&self, rule: Rule) -> bool {
        self.rules >= rule.since()
    }

    /// Whether customers can cancel their coupons at this time.
    pub fn lets_customers_cancel(&self, now: Timestamp) -> bool {
        !self.service_cancels && now < self.cancel_until
    }

    /// Whether the campaign has this label.
    pub fn has_label(&self, label: &str) -> bool {
        self.labels.split(',').any(|own| own == label)
    }

    /// The beacon of the draw.
    pub fn beacon(&self) -> Beacon<'_> {
        if !self.has(Rule::OwnBeacon) {
            return Beacon::DRAND;
        }
        Beacon::parse(&self.draw_beacon).unwrap_or(Beacon::DRAND)
    }

    /// Compares only the settings. The retry of a `create` has another salt, and after an upgrade also newer
    /// rules.
    pub fn is_same_campaign(&self, other: &CampaignSpec) -> bool {
        *self
            == CampaignSpec {
                rules: self.rules,
                salt: self.salt,
                written: self.written.clone(),
                ..other.clone()
            }
    }
}
