//! Random campaigns and commands. A new setting or command does not compile until it has values here.

use dibs_model::{
    Brake, CampaignSpec, Canceller, ClaimParams, Command, CommandKind, Grant, GrantReason, Keys, LostRanks,
    LostWin, RULES, Rule, Setting, SpecChange, Timestamp, When,
    allotment::Reach,
    campaign::{SettingValues, Value},
    limits::MAX_CLOCK_SKEW_MS,
};
use fastrand::Rng;

use crate::mutation::Mutation;

/// Start time of every world, in milliseconds since the Unix epoch.
pub const BEGIN: i64 = 1_700_000_000_000;
pub(crate) const DAY_MS: i64 = 86_400_000;

fn pick<T: Copy>(random: &mut Rng, all: &[T]) -> T {
    all[random.usize(..all.len())]
}

const ROUNDS: &[&str] = &[
    "{}",
    r#"{"every_seconds":3}"#,
    r#"{"every_seconds":5,"open_seconds":3,"periods":{"week":2}}"#,
    // This zone's midnight is 40 s after `BEGIN`.
    r#"{"every_seconds":30,"midnight_zone":"Z 0:106"}"#,
];
const LIMITS: &[&str] = &[
    "{}",
    r#"[{"per":["store"],"max":{"a":3,"b":1}},{"per":["device"],"max":2}]"#,
    r#"[{"per":["round","store"],"max":2},{"per":["user","round"],"max":2}]"#,
    r#"[{"per":["round"],"max":3},{"per":["device","week"],"max":2},{"per":["user","store"],"max":2}]"#,
];

fn json(random: &mut Rng, all: &[&str]) -> Value {
    Value::json(&pick(random, all).parse().expect("these texts are JSON"))
}

/// Times for the stores, or none.
fn random_times(random: &mut Rng) -> Value {
    let mut of_store = || {
        let fields = [
            ("opens_at", [3_000, 8_000]),
            ("closes_at", [9_000, 20_000]),
            ("valid_from", [2_000, 7_000]),
            ("valid_until", [12_000, DAY_MS + 9_000]),
        ];
        let given = fields.iter().filter_map(|(name, times)| {
            Some(format!(r#""{name}":{}"#, BEGIN + times.get(random.usize(..4))?))
        });
        Vec::from_iter(given).join(",")
    };
    let times = format!(r#"{{"store":{{"a":{{{}}},"b":{{{}}}}}}}"#, of_store(), of_store());
    json(random, &["{}", &times])
}

/// Claim parameters that usually fit the definition.
pub fn random_params(random: &mut Rng, spec: &CampaignSpec) -> Option<Box<ClaimParams>> {
    let mut keys = |name: &str, all: &[&str]| (name.to_owned(), pick(random, all).to_owned());
    let choice = spec.allotment.choices().map(|axis| keys(axis.name(), &["a", "b"])).collect();
    let facts =
        spec.allotment.persons().iter().map(|name| keys(name, &["d1", "d2", "d3", "d4", "d5"])).collect();
    let quantity = random.u32(1..=spec.allotment.max_quantity()) + u32::from(random.u32(..30) == 0);
    Some(Box::new(ClaimParams { choice, quantity, facts })).filter(|params| **params != *ClaimParams::PLAIN)
}

fn random_value(random: &mut Rng, setting: Setting) -> Value {
    const NEVER: i64 = Timestamp::NEVER.0;
    let time = |ms| Value::Time(Timestamp(ms));
    match setting {
        Setting::Title => Value::text(pick(random, &["t", "여름"])),
        Setting::Stock => Value::Number(random.u64(1..12)),
        Setting::OpensAt => time(BEGIN + pick(random, &[-MAX_CLOCK_SKEW_MS, 0, 3_000])),
        Setting::ClosesAt => time(pick(random, &[BEGIN + 30_000, NEVER, NEVER, NEVER])),
        Setting::PerUserLimit => Value::Number(random.u64(1..4)),
        // The first has enough codes for a stock of 32.
        Setting::CodePattern => Value::text(pick(random, &["#####", "####-####-####", "####-####-####"])),
        Setting::ImportedCodes => Value::Flag(random.u32(..4) == 0),
        Setting::HoldSeconds | Setting::Waitlist => Value::Number(pick(random, &[0, 0, 1, 4])),
        Setting::OfferSeconds => Value::Number(pick(random, &[0, 0, 0, 6])),
        Setting::PacePerMinute if random.u32(..3) == 0 => Value::UNLIMITED,
        Setting::PacePerMinute => Value::Number(pick(random, &[0, 12, 30, 30, 90])),
        // Nobody reads the topic. Up to rules 8, it fixes the opening time.
        Setting::IntakeTopic => Value::text("users"),
        Setting::IntakeFilter => Value::text(pick(random, &["", "key=1"])),
        Setting::IntakeUserField => Value::text(pick(random, &["", "member"])),
        Setting::IntakeFormat => Value::text(pick(random, &["string", "long", "json"])),
        Setting::IntakeFromStart
        | Setting::ClaimAgainAfterCancel
        | Setting::ServiceConfirms
        | Setting::ServiceCancels => Value::Flag(random.bool()),
        Setting::ValidUntil => time(pick(
            random,
            &[BEGIN + 4_000, BEGIN + DAY_MS + 4_000, BEGIN + DAY_MS + 12_000, NEVER, NEVER],
        )),
        Setting::ValidDays => Value::Number(pick(random, &[0, 0, 1, 2])),
        Setting::RemindDays => Value::Number(pick(random, &[0, 1, 1, 1])),
        Setting::DrawSeconds => Value::Number(pick(random, &[0, 0, 0, 2])),
        Setting::DrawBeacon if random.bool() => Value::text(format!("{}:0:1", "a".repeat(192))),
        Setting::DrawBeacon => Value::text(""),
        Setting::Rounds => json(random, ROUNDS),
        Setting::Choices => json(random, &["{}", r#"{"store":["a","b"]}"#, r#"{"store":["c","a","b"]}"#]),
        Setting::ChoiceTimes => random_times(random),
        Setting::Limits => json(random, LIMITS),
        // It is checked before the log.
        Setting::Require => json(random, &["{}", r#"{"grade":["gold"]}"#]),
        Setting::MaxQuantity => Value::Number(pick(random, &[1, 1, 2])),
        Setting::ValidZone => Value::text(pick(random, &["", "Asia/Seoul 0:540"])),
        Setting::HoldUntil | Setting::CancelUntil | Setting::ValidFrom => {
            time(pick(random, &[BEGIN + 6_000, NEVER, NEVER, NEVER]))
        }
        Setting::HoldForRound | Setting::ValidForRound => Value::Flag(random.u32(..3) == 0),
        Setting::UnusedCoupons => Value::text(pick(random, &["keep", "keep", "return", "forfeit"])),
        Setting::MaxRedemptions => Value::Number(pick(random, &[0, 0, 2])),
        Setting::Draft => Value::Flag(random.u32(..12) == 0),
        // No verdict depends on these, so they need no random number.
        Setting::Zone => Value::text("Asia/Seoul"),
        Setting::StoreChoice => Value::text("store"),
        Setting::CustomersClaim => Value::Flag(true),
        Setting::Note => Value::text(pick(random, &["", "for \"VIPs\""])),
        Setting::Labels => Value::text(pick(random, &["", "app,web"])),
        Setting::Data => Value::text(pick(random, &["", r#"{"a":1}"#, r#"{"a":1,"b":"여름"}"#])),
    }
}

/// A valid definition. A third of them have settings of an allotment.
pub fn random_spec(random: &mut Rng, mutation: Mutation) -> CampaignSpec {
    let is_allotted = mutation != Mutation::OldRules && random.u32(..3) == 0;
    loop {
        let mut values: SettingValues = Setting::ALL.iter().map(|s| (*s, random_value(random, *s))).collect();
        if values[&Setting::ImportedCodes] == Value::Flag(true) {
            values.remove(&Setting::CodePattern);
        }
        if random.u32(..6) > 0 {
            values.retain(|setting, _| !setting.is_of_intake());
        }
        values.retain(|setting, _| is_allotted || setting.info().since < Rule::Allotment.since());
        // One fault of rules 1 needs a pause or a close before the opening.
        if mutation == Mutation::OldRules && random.u32(..4) == 0 {
            values.insert(Setting::OpensAt, Value::Time(Timestamp(BEGIN + 3_600_000)));
        }
        let rules = match mutation {
            Mutation::OldRules => 1,
            _ if is_allotted => RULES,
            _ => random.u32(1..=RULES),
        };
        if let Some(spec) = CampaignSpec::from_values(rules, values).ok().filter(|spec| spec.check().is_ok())
        {
            return spec;
        }
    }
}

fn random_change(random: &mut Rng) -> SpecChange {
    let count = random.usize(1..3);
    SpecChange::new((0..count).map(|_| {
        let setting = pick(random, Setting::ALL);
        (setting, random_value(random, setting))
    }))
}

/// How often clients send a kind of command, compared with the others. Most claims, and most commands that
/// time causes, come on top.
fn weight(kind: CommandKind) -> usize {
    match kind {
        CommandKind::Confirm => 20,
        CommandKind::Draw => 16,
        CommandKind::Cancel => 15,
        CommandKind::Redeem | CommandKind::Change => 12,
        CommandKind::Unredeem | CommandKind::Restock | CommandKind::Resume => 8,
        CommandKind::RedeemFor
        | CommandKind::UnredeemFor
        | CommandKind::Extend
        | CommandKind::Checkout
        | CommandKind::Pause
        | CommandKind::Brake
        | CommandKind::Grant
        | CommandKind::Recover
        | CommandKind::Settle => 4,
        CommandKind::Expire | CommandKind::RemoveCodes => 3,
        // Each start of a node appends it for the campaigns that lack it, so a run has both rules.
        CommandKind::Upgrade => 0,
        // It follows only a real restore, as in `database/restore.rs`.
        CommandKind::Counted => 0,
        CommandKind::Create
        | CommandKind::Claim
        | CommandKind::Leave
        | CommandKind::Codes
        | CommandKind::Open
        | CommandKind::End
        | CommandKind::Remind
        | CommandKind::Sweep
        | CommandKind::Dequeue
        | CommandKind::Release
        | CommandKind::Keep
        | CommandKind::Restore
        | CommandKind::Outage
        | CommandKind::DeleteDraft
        | CommandKind::SetAside
        | CommandKind::Close => 1,
    }
}

/// A command of any kind. `None` stands for a `create`, because the caller has the definition.
pub fn random_command(random: &mut Rng, user: String) -> Option<Command<'static>> {
    let kinds = CommandKind::ALL.iter().flat_map(|kind| std::iter::repeat_n(*kind, weight(*kind)));
    let kind = pick(random, &kinds.collect::<Vec<_>>());
    let user = user.into();
    let key = pick(random, &["", "k1", "k2", "k3"]).into();
    let rank = random.u32(1..12);
    let order = pick(random, &["A", "B"]).into();
    let sender = pick(random, &[None, Some("north"), Some("south")]).map(Into::into);
    Some(match kind {
        CommandKind::Create => return None,
        CommandKind::Claim => Command::Claim { user, key, params: None },
        CommandKind::Confirm => Command::Confirm { user, rank: None, key, order },
        CommandKind::Extend => {
            Command::Extend { user, rank: None, seconds: pick(random, &[2, 5, 9_000]), key }
        }
        CommandKind::Cancel | CommandKind::Leave => {
            let by = random.bool().then(|| pick(random, &Canceller::ALL));
            match random.bool().then_some(rank) {
                None if kind == CommandKind::Leave => Command::Leave { user, key },
                rank => Command::Cancel {
                    user,
                    rank,
                    key,
                    by,
                    order: pick(random, &[None, Some(""), Some("A")]).map(Into::into),
                    names_refund: by == Some(Canceller::BackendForAbuse) || random.bool(),
                },
            }
        }
        CommandKind::Checkout => Command::Checkout { is_in_shop: random.u32(..4) > 0 },
        CommandKind::Release => Command::Release { rank },
        CommandKind::Keep => Command::Keep { rank },
        CommandKind::Expire => Command::Expire { rank },
        CommandKind::Redeem => Command::Redeem { rank, by: user, key, sender },
        CommandKind::Unredeem => Command::Unredeem { rank, key },
        CommandKind::RedeemFor => Command::RedeemFor { rank, by: user, order, sender },
        CommandKind::UnredeemFor => {
            let order = if random.bool() { order } else { "".into() };
            Command::UnredeemFor { rank, by: "".into(), order, key, sender, is_order_exact: random.bool() }
        }
        // The large value exceeds the number of codes of some patterns.
        CommandKind::Restock => {
            let per = Keys::from_iter((random.u32(..4) == 0).then_some(("store", "b")));
            Command::Restock { units: pick(random, &[1, 1, 1, 2, 2, 3, 3, 2_000_000]), key, per }
        }
        // A node that is behind reports fewer codes. Imports report the true number.
        CommandKind::Codes => Command::Codes { imported: 0 },
        CommandKind::Upgrade => Command::Upgrade,
        CommandKind::RemoveCodes => Command::RemoveCodes { from: rank, to: rank + random.u32(..3) },
        CommandKind::Change => Command::Change { change: random_change(random), key },
        CommandKind::Pause => Command::Pause { key },
        CommandKind::Resume => Command::Resume {
            key,
            at: (random.u32(..4) == 0).then(|| Timestamp(BEGIN + random.i64(0..20_000))),
        },
        CommandKind::Brake => Command::Brake { brake: random_brake(random), key },
        CommandKind::Sweep => Command::Sweep { names_refunds: random.bool() },
        CommandKind::Dequeue => Command::Dequeue { counts_from_admission: rank > 3 },
        CommandKind::Grant => {
            let grant = Grant {
                reason: pick(random, &GrantReason::ALL),
                replaces: random.bool().then_some(rank.div_ceil(3)),
                params: None,
                adds_unit: random.bool(),
                skips_waitlist: random.bool(),
                counts_from_opening: rank > 3,
                adds_on_top: rank > 4,
                names_refund: false,
            };
            Command::Grant { user, key, grant: grant.into() }
        }
        CommandKind::DeleteDraft => Command::DeleteDraft,
        CommandKind::Outage => Command::Outage { since: Timestamp(BEGIN) },
        CommandKind::Open => Command::Open,
        CommandKind::End => Command::End,
        CommandKind::Remind => Command::Remind,
        CommandKind::Draw => {
            Command::Draw { seed: format!("{:016x}", random.u32(..3)).into(), signature: "".into() }
        }
        CommandKind::Close => Command::Close { key },
        CommandKind::Restore => Command::Restore { since: Timestamp(BEGIN), awaits_count: false },
        CommandKind::Counted => Command::Counted,
        CommandKind::SetAside => Command::SetAside(LostRanks { to: rank, wait: random.bool() }),
        CommandKind::Recover => Command::Recover(Box::new(lost_win(random, rank))),
        CommandKind::Settle => Command::Settle { units: pick(random, &[0, 0, 1]), covers_limits: true },
    })
}

fn random_brake(random: &mut Rng) -> Brake {
    let per = Keys::from_iter(pick(
        random,
        &[None, Some(("store", "a")), Some(("store", "a")), Some(("round", "2"))],
    ));
    match random.u32(..14) {
        0 => Brake::Recall { reason: "a wrong price".into() },
        1 => Brake::StopRedemptions,
        2 | 3 => Brake::ResumeRedemptions,
        4 | 5 => Brake::PausePart { per },
        6..=8 => Brake::ResumePart { per },
        9 => Brake::ClosePart { per },
        10 if !per.is_empty() => {
            Brake::Resize { difference: pick(random, &[-2, -1, 1]), per, reach: Reach::Row }
        }
        11 | 12 => {
            let when = per.get("round").map(|_| When::Number(2));
            let per = if when.is_some() { Keys::new() } else { per };
            match random.u64(..8) {
                7 => Brake::FollowLimit { per, when, zone: None },
                quantity => Brake::SetQuantity { quantity, per, when, zone: None },
            }
        }
        _ => Brake::Reduce { units: 1, per },
    }
}

/// A win of a user who sends no claims, so that the limit per user holds.
fn lost_win(random: &mut Rng, rank: u32) -> LostWin {
    LostWin {
        user: format!("lost-{rank}").into(),
        rank,
        offset: random.u64(..100),
        claimed_at: BEGIN,
        confirmed: random.bool(),
        may_restock: false,
        code_number: None,
        by: random.bool().then(|| "till".into()),
        redeemed_at: Some(BEGIN),
        terms: None,
        coupon_expiry: (rank > 4).then_some(BEGIN + 2 * DAY_MS),
        counts_from_opening: rank > 3,
    }
}
