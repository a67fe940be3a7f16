//! Random campaigns and commands. A new setting or command does not compile until it has values here.

use std::borrow::Cow;

use dibs_model::{
    Brake, CampaignSpec, Canceller, Command, CommandKind, Grant, GrantReason, Keys, LostRanks, LostWin,
    RULES, Rule, Setting, SpecChange, Timestamp,
    allotment::Reach,
    campaign::{SettingValues, Value},
};
use proptest::{option, prelude::*, sample::select, strategy::Union};

use crate::twin::plain::DAY_MS;

/// Values of a setting. A few are out of range.
pub(crate) fn value(setting: Setting) -> BoxedStrategy<Value> {
    let number = |all: &'static [u64]| select(all).prop_map(Value::Number).boxed();
    let text = |all: &'static [&str]| select(all).prop_map(Value::text).boxed();
    let time = |unit: i64, from: i64, to: i64| (from..to).prop_map(move |n| Value::Time(Timestamp(n * unit)));
    let json =
        |all: &'static [&str]| select(all).prop_map(|text| Value::json(&text.parse().unwrap())).boxed();
    let never = || Just(Value::Time(Timestamp::NEVER));
    match setting {
        Setting::Title => text(&["t", "new"]),
        Setting::Stock => number(&[0, 1, 1, 2, 2, 3, 3, 4, 5, 5]),
        Setting::OpensAt => time(1_000, 0, 12).boxed(),
        Setting::ClosesAt => prop_oneof![3 => time(1_000, 15, 60), 1 => never()].boxed(),
        Setting::PerUserLimit => number(&[1, 2, 3]),
        // The first has enough codes for a stock of 32.
        Setting::CodePattern => text(&["A-#####", "####-####"]),
        Setting::HoldSeconds => number(&[0, 0, 0, 0, 1, 2, 9]),
        Setting::Waitlist => number(&[0, 1, 2, 3]),
        Setting::OfferSeconds => number(&[0, 0, 0, 4]),
        Setting::PacePerMinute => {
            prop_oneof![1 => Just(Value::UNLIMITED), 2 => number(&[0, 7, 20, 90])].boxed()
        }
        Setting::IntakeTopic => text(&["users", "members"]),
        Setting::IntakeFilter => text(&["", "", "", "key=1", "field:coupon=1"]),
        Setting::IntakeUserField => text(&["", "", "", "member"]),
        Setting::IntakeFormat => text(&["string", "long", "json"]),
        Setting::ImportedCodes
        | Setting::IntakeFromStart
        | Setting::ClaimAgainAfterCancel
        | Setting::ServiceConfirms
        | Setting::ServiceCancels => any::<bool>().prop_map(Value::Flag).boxed(),
        Setting::ValidUntil => prop_oneof![never(), time(1_000, 10, 60), time(DAY_MS / 2, 1, 9)].boxed(),
        Setting::ValidDays => number(&[0, 0, 1, 2, 3]),
        Setting::RemindDays => number(&[0, 1, 1, 2]),
        Setting::DrawSeconds => number(&[0, 0, 0, 2, 6]),
        // With the public drand, a draw under rules 5 would have to wait until 2023.
        Setting::DrawBeacon => select(&[1, 3][..])
            .prop_map(|period| Value::text(format!("{}:0:{period}", "a".repeat(192))))
            .boxed(),
        // `allotment` has a twin for these. Here they meet all other commands, under the invariants alone.
        Setting::Rounds => json(&[
            "{}",
            r#"{"every_seconds":20,"open_seconds":8,"count":500}"#,
            r#"{"at":[12000,15000,40000]}"#,
            r#"{"at":[12000,15000,70000],"midnight_zone":"Z 0:1439"}"#,
        ]),
        Setting::Choices => json(&["{}", r#"{"store":["a","b"]}"#]),
        Setting::Limits => json(&[
            "{}",
            r#"[{"per":["store"],"max":2}]"#,
            r#"[{"per":["round"],"max":2},{"per":["device"],"max":2}]"#,
        ]),
        Setting::ChoiceTimes => json(&[
            "{}",
            "{}",
            r#"{"store":{"a":{"opens_at":15000},"b":{"closes_at":14000,"valid_until":30000}}}"#,
            r#"{"store":{"a":{"valid_from":14000,"valid_until":90000000},"b":{"valid_until":35000}}}"#,
        ]),
        Setting::Require => json(&["{}", r#"{"grade":"gold"}"#]),
        Setting::MaxQuantity => number(&[1, 1, 2]),
        Setting::ValidZone => text(&["", "Asia/Seoul 0:540"]),
        Setting::HoldUntil | Setting::CancelUntil | Setting::ValidFrom => {
            prop_oneof![3 => never(), 1 => time(1_000, 12, 30)].boxed()
        }
        Setting::HoldForRound | Setting::ValidForRound => {
            prop::bool::weighted(0.2).prop_map(Value::Flag).boxed()
        }
        Setting::UnusedCoupons => text(&["keep", "keep", "return", "forfeit"]),
        Setting::MaxRedemptions => number(&[0, 1, 2]),
        Setting::Draft => prop::bool::weighted(0.1).prop_map(Value::Flag).boxed(),
        Setting::Zone => text(&["", "Asia/Seoul"]),
        Setting::StoreChoice => text(&["", "store"]),
        Setting::CustomersClaim => any::<bool>().prop_map(Value::Flag).boxed(),
        Setting::Note => text(&["", "for \"VIPs\""]),
        Setting::Labels => text(&["", "app", "app,여름"]),
        Setting::Data => text(&["", r#"{"a":1}"#, r#"{"a":2}"#, r#"{"a":1,"b":"여름"}"#]),
    }
}

/// The settings of an allotment, or all others.
pub(crate) fn settings(of_allotment: bool) -> impl Iterator<Item = Setting> {
    Setting::ALL.iter().copied().filter(move |setting| {
        ((Rule::Allotment.since()..Rule::DeclaredIntake.since()).contains(&setting.info().since)
            || *setting == Setting::ChoiceTimes)
            == of_allotment
    })
}

/// A change of all settings of an allotment. It need not be valid.
pub(crate) fn allotment() -> impl Strategy<Value = SpecChange> {
    settings(true)
        .map(|setting| (Just(setting), value(setting)))
        .collect::<Vec<_>>()
        .prop_map(SpecChange::new)
}

/// A valid definition with any version of the rules, without an allotment.
pub(crate) fn spec() -> impl Strategy<Value = CampaignSpec> {
    let values: Vec<_> = settings(false).map(|setting| (Just(setting), value(setting))).collect();
    (prop_oneof![3 => 1..RULES, 1 => Just(RULES)], values, 0..6).prop_filter_map(
        "an invalid definition",
        |(rules, values, intake)| {
            let mut values: SettingValues = values.into_iter().collect();
            if values[&Setting::ImportedCodes] == Value::Flag(true) {
                values.remove(&Setting::CodePattern);
            }
            if rules < Rule::WaitlistOffers.since() {
                values.remove(&Setting::OfferSeconds);
                values.remove(&Setting::PacePerMinute);
            }
            let has_intake = intake < if rules >= Rule::DeclaredIntake.since() { 5 } else { 1 };
            values.retain(|setting, _| has_intake || !setting.is_of_intake());
            CampaignSpec::from_values(rules, values).ok().filter(|spec| spec.check().is_ok())
        },
    )
}

fn change() -> impl Strategy<Value = SpecChange> {
    // Few campaigns can change their intake, so mixing these settings in would get most other changes
    // rejected.
    prop_oneof![3 => change_of(false), 1 => change_of(true)]
}

fn change_of(intake: bool) -> impl Strategy<Value = SpecChange> {
    let changeable = settings(false).filter(|setting| setting.is_of_intake() == intake);
    let entry = Union::new(changeable.map(|setting| (Just(setting), value(setting))));
    proptest::collection::vec(entry, 1..4).prop_map(SpecChange::new)
}

fn resume() -> impl Strategy<Value = Command<'static>> {
    let at = option::weighted(0.15, (1..40_i64).prop_map(|seconds| Timestamp(seconds * 1_000)));
    (key(), at).prop_map(|(key, at)| Command::Resume { key, at })
}

fn user() -> impl Strategy<Value = Cow<'static, str>> {
    (0u8..8).prop_map(|u| format!("u{u}").into())
}

fn text(all: &'static [&'static str]) -> impl Strategy<Value = Cow<'static, str>> {
    select(all).prop_map(Into::into)
}

fn key() -> impl Strategy<Value = Cow<'static, str>> {
    text(&["", "k1", "k2"])
}

/// Like [`commands_of`], for what becomes of a win.
fn commands_of_win(kind: CommandKind) -> (u32, BoxedStrategy<Command<'static>>) {
    let rank = || prop_oneof![1u32..4, 1u32..9];
    let which = || (user(), option::of(rank()), key());
    let till = || {
        (
            prop_oneof![Just(1), rank()],
            text(&["pos", "pos", "web"]),
            option::weighted(0.8, text(&["north", "south"])),
        )
    };
    match kind {
        CommandKind::Confirm => (
            24,
            (which(), text(&["", "A", "B"]))
                .prop_map(|((user, rank, key), order)| Command::Confirm { user, rank, key, order })
                .boxed(),
        ),
        CommandKind::Extend => (
            28,
            (which(), select(&[1, 1, 3, 9, 3_601, 2_592_003][..]))
                .prop_map(|((user, rank, key), seconds)| Command::Extend { user, rank, seconds, key })
                .boxed(),
        ),
        CommandKind::Cancel => {
            (
                24,
                (
                    which(),
                    option::of(select(
                        &[
                            Canceller::Customer,
                            Canceller::Backend,
                            Canceller::Staff,
                            Canceller::StaffForAbuse,
                        ][..],
                    )),
                    option::of(text(&["", "A", "B"])),
                    any::<bool>(),
                )
                    .prop_map(|((user, rank, key), by, order, names_refund)| Command::Cancel {
                        user,
                        rank,
                        key,
                        by,
                        order,
                        names_refund,
                    })
                    .boxed(),
            )
        }
        CommandKind::Checkout => {
            (6, prop::bool::weighted(0.7).prop_map(|is_in_shop| Command::Checkout { is_in_shop }).boxed())
        }
        CommandKind::Release => (20, rank().prop_map(|rank| Command::Release { rank }).boxed()),
        CommandKind::Keep => (6, rank().prop_map(|rank| Command::Keep { rank }).boxed()),
        CommandKind::Expire => (24, rank().prop_map(|rank| Command::Expire { rank }).boxed()),
        CommandKind::Redeem => (
            16,
            (till(), key())
                .prop_map(|((rank, by, sender), key)| Command::Redeem { rank, by, key, sender })
                .boxed(),
        ),
        CommandKind::Unredeem => {
            (8, (rank(), key()).prop_map(|(rank, key)| Command::Unredeem { rank, key }).boxed())
        }
        CommandKind::RedeemFor => (
            20,
            (till(), text(&["A", "A", "B"]))
                .prop_map(|((rank, by, sender), order)| Command::RedeemFor { rank, by, order, sender })
                .boxed(),
        ),
        CommandKind::UnredeemFor => {
            let fields =
                (till(), text(&["", "", "pos", "web"]), text(&["", "A", "A", "B"]), key(), any::<bool>());
            (
                12,
                fields
                    .prop_map(|((rank, _, sender), by, order, key, is_order_exact)| Command::UnredeemFor {
                        rank,
                        by,
                        order,
                        key,
                        sender,
                        is_order_exact,
                    })
                    .boxed(),
            )
        }
        _ => unreachable!("{kind:?} concerns the campaign"),
    }
}

/// Commands of one kind, and their weight among all commands.
fn commands_of(kind: CommandKind) -> (u32, BoxedStrategy<Command<'static>>) {
    match kind {
        CommandKind::Create => (1, spec().prop_map(|spec| Command::Create(Box::new(spec))).boxed()),
        CommandKind::Claim => {
            (96, (user(), key()).prop_map(|(user, key)| Command::Claim { user, key, params: None }).boxed())
        }
        CommandKind::Leave => {
            (8, (user(), key()).prop_map(|(user, key)| Command::Leave { user, key }).boxed())
        }
        CommandKind::Confirm
        | CommandKind::Extend
        | CommandKind::Cancel
        | CommandKind::Checkout
        | CommandKind::Release
        | CommandKind::Keep
        | CommandKind::Expire
        | CommandKind::Redeem
        | CommandKind::Unredeem
        | CommandKind::RedeemFor
        | CommandKind::UnredeemFor => commands_of_win(kind),
        CommandKind::Restock => {
            let units = prop_oneof![1u64..4, 20u64..40];
            (
                8,
                (units, key())
                    .prop_map(|(units, key)| Command::Restock { units, key, per: Keys::new() })
                    .boxed(),
            )
        }
        CommandKind::Codes => (8, (0u64..9).prop_map(|imported| Command::Codes { imported }).boxed()),
        CommandKind::Upgrade => (6, Just(Command::Upgrade).boxed()),
        CommandKind::RemoveCodes => (
            8,
            (1u32..9, 0u32..3)
                .prop_map(|(from, more)| Command::RemoveCodes { from, to: from + more })
                .boxed(),
        ),
        CommandKind::Change => {
            (20, (change(), key()).prop_map(|(change, key)| Command::Change { change, key }).boxed())
        }
        CommandKind::Pause => (8, key().prop_map(|key| Command::Pause { key }).boxed()),
        CommandKind::Resume => (23, resume().boxed()),
        CommandKind::Brake => {
            (10, (brake(), key()).prop_map(|(brake, key)| Command::Brake { brake, key }).boxed())
        }
        CommandKind::Dequeue => (
            8,
            proptest::bool::weighted(0.3)
                .prop_map(|counts_from_admission| Command::Dequeue { counts_from_admission })
                .boxed(),
        ),
        CommandKind::Sweep => {
            (8, any::<bool>().prop_map(|names_refunds| Command::Sweep { names_refunds }).boxed())
        }
        CommandKind::Grant => (16, grant().boxed()),
        CommandKind::DeleteDraft => (1, Just(Command::DeleteDraft).boxed()),
        CommandKind::Outage => {
            (12, (0i64..40_000).prop_map(|since| Command::Outage { since: Timestamp(since) }).boxed())
        }
        CommandKind::Open => (4, Just(Command::Open).boxed()),
        CommandKind::End => (4, Just(Command::End).boxed()),
        CommandKind::Remind => (16, Just(Command::Remind).boxed()),
        CommandKind::Draw => (
            12,
            "0123456789abcde[a-f]"
                .prop_map(|seed| Command::Draw { seed: seed.into(), signature: "".into() })
                .boxed(),
        ),
        CommandKind::Close => (1, key().prop_map(|key| Command::Close { key }).boxed()),
        CommandKind::Restore => {
            (1, Just(Command::Restore { since: Timestamp(0), awaits_count: false }).boxed())
        }
        CommandKind::Counted => (1, Just(Command::Counted).boxed()),
        CommandKind::SetAside => (
            4,
            (1u32..10, any::<bool>())
                .prop_map(|(to, wait)| Command::SetAside(LostRanks { to, wait }))
                .boxed(),
        ),
        CommandKind::Recover => (16, lost_win().prop_map(|win| Command::Recover(Box::new(win))).boxed()),
        CommandKind::Settle => (
            8,
            select(&[0, 0, 0, 1, 9][..])
                .prop_map(|units| Command::Settle { units, covers_limits: true })
                .boxed(),
        ),
    }
}

fn grant() -> impl Strategy<Value = Command<'static>> {
    (user(), key(), option::of(1u32..5), any::<[bool; 4]>()).prop_map(
        |(user, key, replaces, [adds_unit, skips_waitlist, counts_from_opening, is_newest])| {
            let grant = Grant {
                reason: GrantReason::Other,
                replaces,
                params: None,
                adds_unit,
                skips_waitlist,
                counts_from_opening,
                adds_on_top: counts_from_opening && is_newest && replaces.is_none(),
                names_refund: counts_from_opening && is_newest && replaces.is_some(),
            };
            Command::Grant { user, key, grant: grant.into() }
        },
    )
}

fn brake() -> impl Strategy<Value = Brake> {
    let store = || Keys::from_iter([("store", "a")]);
    prop_oneof![
        3 => Just(Brake::StopRedemptions),
        4 => Just(Brake::ResumeRedemptions),
        2 => select(&["a wrong price", "a leak"][..]).prop_map(|reason| Brake::Recall { reason: reason.into() }),
        2 => select(vec![Brake::PausePart { per: store() }, Brake::ResumePart { per: store() }, Brake::ClosePart { per: store() }]),
        3 => (1u64..3).prop_map(|units| Brake::Reduce { units, per: Keys::new() }),
        1 => (-2i64..0).prop_map(|difference| Brake::Resize { difference, per: Keys::new(), reach: Reach::Stock }),
    ]
}

fn lost_win() -> impl Strategy<Value = LostWin> {
    let fields = (0u8..8, 1u32..9, 0i64..9_000, any::<[bool; 4]>(), option::of(1u32..9));
    fields.prop_map(
        |(
            user,
            rank,
            claimed_at,
            [confirmed, may_restock, is_redeemed, counts_from_opening],
            code_number,
        )| LostWin {
            user: format!("u{user}").into(),
            rank,
            offset: 1,
            claimed_at,
            confirmed,
            may_restock,
            code_number,
            by: is_redeemed.then(|| "till".into()),
            redeemed_at: Some(claimed_at),
            terms: None,
            coupon_expiry: (counts_from_opening && confirmed).then_some(claimed_at + 3 * 86_400_000),
            counts_from_opening,
        },
    )
}

pub(crate) fn command() -> impl Strategy<Value = Command<'static>> {
    Union::new_weighted(CommandKind::ALL.iter().map(|kind| commands_of(*kind)).collect())
}

/// A command in a log.
#[derive(Clone, Debug)]
pub(crate) struct Step {
    pub(crate) offset: u64,
    pub(crate) time: i64,
    pub(crate) command: Command<'static>,
}

/// A `create` and commands after it. The broker's clock sometimes goes back, and some pauses are outages.
/// From some step on, hours pass between two commands, so that coupons expire.
pub(crate) fn schedule() -> impl Strategy<Value = Vec<Step>> {
    let steps = proptest::collection::vec(
        (prop_oneof![20 => -600i64..1_400, 1 => 2_000i64..3_000], 1u64..3, command()),
        1..120,
    );
    (spec(), steps, 20usize..140).prop_map(|(spec, steps, slow_from)| {
        let (mut offset, mut time) = (0, 0);
        let mut all = vec![Step { offset, time, command: Command::Create(Box::new(spec)) }];
        for (i, (pause, gap, command)) in steps.into_iter().enumerate() {
            time += if i < slow_from { pause } else { pause * 15_000 };
            offset += gap;
            all.push(Step { offset, time, command });
        }
        all
    })
}
