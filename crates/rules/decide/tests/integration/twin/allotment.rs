//! Rounds, choices, limits and quantities under random schedules.

mod outlook;
mod restores;
mod twin;

use std::collections::BTreeSet;

use dibs_decide::{Admission, Claim, State};
use dibs_model::{
    Brake, CampaignSpec, ClaimParams, Command, Grant, GrantReason, Keys, RULES, Terms, Timestamp, Verdict,
    When, allotment::Reach,
};
use proptest::{option, prelude::*, sample::select, strategy::ValueTree, test_runner::TestRunner};
use serde_json::{Value, json};

use self::twin::Twin;
use crate::twin::{
    apply, record,
    schedules::{self, Step},
};

fn limit() -> impl Strategy<Value = Value> {
    select(vec![
        json!({"per": ["store"], "max": {"a": 4, "b": 1}}),
        json!({"per": ["round", "store"], "max": 2}),
        json!({"per": ["store", "item"], "max": 2}),
        json!({"per": ["item"], "max": {"mug": 5, "bag": 1}}),
        json!({"per": ["round"], "max": {"1": 2, "3": 0, "*": 4}}),
        json!({"per": ["week", "store", "item"], "max": {"a": 3, "*": 2}}),
        json!({"per": ["round"], "max": {"1": 2, "*": 4}}),
        json!({"per": ["round", "item"], "max": {"1": 0, "2": 1, "4": 0, "*": 2}}),
        json!({"per": ["region"], "max": {"north": 3, "south": 5}}),
        json!({"per": ["user", "round"], "max": 3}),
        json!({"per": ["user", "week", "item"], "max": 3}),
        json!({"per": ["user", "store"], "max": 1, "counts": "wins"}),
        json!({"per": ["user", "device"], "max": 4}),
        json!({"per": ["device"], "max": 3}),
        json!({"per": ["card"], "max": 2, "counts": "wins"}),
        json!({"per": ["card", "round"], "max": 1, "counts": "wins"}),
    ])
}

/// The twin tells limits apart by their keys.
fn limits(count: std::ops::Range<usize>) -> impl Strategy<Value = Vec<Value>> {
    proptest::collection::vec(limit(), count).prop_map(|mut limits| {
        let mut seen = BTreeSet::new();
        limits.retain(|limit| seen.insert(limit["per"].to_string()));
        limits
    })
}

/// The values that can get times. The fact needs a limit that lists it.
const TIMED_VALUES: [(&str, &str); 4] =
    [("store", "a"), ("store", "b"), ("item", "bag"), ("region", "north")];

fn choice_times() -> impl Strategy<Value = Value> {
    let time = select(vec![
        ("opens_at", 2_500),
        ("opens_at", 9_500),
        ("closes_at", 5_000),
        ("closes_at", 12_000),
        ("valid_from", 7_500),
        ("valid_until", 7_000),
        ("valid_until", 12_500),
        ("valid_until", 20_000),
    ]);
    proptest::collection::vec((select(&TIMED_VALUES[..]), time), 1..5).prop_map(|entries| {
        let mut times = json!({});
        for ((name, value), (field, at)) in entries {
            times[name][value][field] = at.into();
        }
        times
    })
}

/// A valid `create`, as the log has it.
fn create() -> impl Strategy<Value = Value> {
    let rounds = option::weighted(0.8, (select(&[3, 5][..]), 2..8));
    let ends = (select(&[0, 0, 2][..]), 0..4, 0..4, select(&["keep", "return", "forfeit"][..]));
    let numbers = (3..16, select(&[0, 3, 5, 9][..]), 1..4, select(&[0, 2, 9][..]), select(&[0, 1, 3][..]));
    let pace = option::weighted(0.4, select(&[20, 60, 90][..]));
    (rounds, limits(0..4), ends, numbers, any::<bool>(), pace, option::weighted(0.6, choice_times())).prop_filter_map(
        "an invalid definition",
        |(rounds, limits, (hold, hold_end, coupon_end, unused), (stock, per_user, quantity, waitlist, uses), again, pace, times)| {
            let rounds = rounds.map(|(open, count)| json!({"every_seconds": 5, "open_seconds": open, "count": count, "periods": {"week": 2}}));
            let create = json!({
                "type": "create", "rules": if stock % 2 == 0 { RULES } else { 10 }, "title": "t", "stock": stock, "opens_at": 1_000, "per_user_limit": per_user,
                "campaign_rounds": rounds, "campaign_choices": {"store": ["a", "b"], "item": ["mug", "bag"]}, "campaign_limits": limits,
                "max_quantity": quantity, "waitlist": waitlist, "max_redemptions": uses, "claim_again_after_cancel": again,
                "hold_seconds": hold, "hold_for_round": hold > 0 && hold_end == 0, "hold_until": (hold > 0 && hold_end == 1).then_some(9_000),
                "valid_for_round": coupon_end < 2, "valid_until": (coupon_end == 2).then_some(14_000),
                "campaign_valid_from": (stock % 3 == 0).then_some(if coupon_end < 2 { 3_500 } else { 9_000 }),
                "unused_coupons": if coupon_end < 3 || times.is_some() { unused } else { "keep" }, "pace_per_minute": pace,
                "choice_times": times,
            });
            Command::decode(create.to_string().as_bytes()).is_ok().then_some(create)
        },
    )
}

fn keys<const N: usize>(pairs: [(&str, &str); N]) -> Keys {
    pairs.into_iter().collect()
}

pub(super) fn params() -> impl Strategy<Value = ClaimParams> {
    let pick = |all: &'static [&'static str]| select(all);
    let facts = (pick(&["d1", "d2", "d3"]), pick(&["c1", "c2", "c3", "d1"]), pick(&["north", "south"]));
    (
        pick(&["a", "a", "a", "b", "b", "b", "c"]),
        pick(&["mug", "bag"]),
        select(&[1, 1, 1, 2, 2, 3][..]),
        facts,
    )
        .prop_map(|(store, item, quantity, (device, card, region))| ClaimParams {
            choice: keys([("store", store), ("item", item)]),
            quantity,
            facts: keys([("device", device), ("card", card), ("region", region)]),
        })
}

fn stop() -> impl Strategy<Value = Brake> {
    let parts = [
        keys([("store", "a")]),
        keys([("item", "bag")]),
        keys([("round", "2")]),
        keys([("round", "2"), ("store", "a")]),
    ];
    (select(parts.to_vec()), 0..9).prop_map(|(per, kind)| match kind {
        0 => Brake::ClosePart { per },
        1..=3 => Brake::PausePart { per },
        _ => Brake::ResumePart { per },
    })
}

fn resize(per: impl Strategy<Value = Keys>) -> impl Strategy<Value = Brake> {
    let per = prop_oneof![per, Just(keys([("round", "2"), ("store", "a")]))];
    (-4i64..3, per, select(&[Reach::Row, Reach::Stock][..]))
        .prop_map(|(difference, per, reach)| Brake::Resize { difference, per, reach })
        .prop_filter("an invalid resize", Brake::is_valid)
}

fn set_quantity() -> impl Strategy<Value = Brake> {
    let rows = [
        (keys([("store", "a")]), None),
        (keys([]), Some(2)),
        (keys([("store", "a")]), Some(2)),
        (keys([("item", "bag")]), Some(3)),
    ];
    (option::weighted(0.65, 0u64..6), select(rows.to_vec())).prop_map(|(quantity, (per, round))| {
        let when = round.map(When::Number);
        match quantity {
            Some(quantity) => Brake::SetQuantity { quantity, per, when, zone: None },
            None => Brake::FollowLimit { per, when, zone: None },
        }
    })
}

/// A change of the choices, their times or the limits. Most of them would alter the past.
fn correction() -> impl Strategy<Value = Command<'static>> {
    let choices = select(vec![
        json!({"store": ["c", "b", "a"], "item": ["bag", "cap", "mug"]}),
        json!({"store": ["a"], "item": ["mug", "bag"]}),
    ]);
    let change = prop_oneof![
        choice_times().prop_map(|times| json!({"type": "change", "choice_times": times})),
        choices.prop_map(|choices| json!({"type": "change", "campaign_choices": choices})),
        limits(1..3).prop_map(|limits| json!({"type": "change", "campaign_limits": limits})),
    ];
    change.prop_map(|change| decode_change(&change))
}

fn decode_change(change: &Value) -> Command<'static> {
    match Command::decode(change.to_string().as_bytes()) {
        Ok(Command::Change { change, .. }) => Command::Change { change, key: "".into() },
        other => panic!("{other:?}"),
    }
}

/// Raises each limit that is one number. A random correction rarely keeps the keys of the limits.
fn raise_limits(create: &Value) -> Command<'static> {
    let mut limits = create["campaign_limits"].clone();
    for limit in limits.as_array_mut().unwrap() {
        if let Some(max) = limit["max"].as_u64() {
            limit["max"] = (max + 1).into();
        }
    }
    decode_change(&json!({"type": "change", "campaign_limits": limits}))
}

fn command() -> impl Strategy<Value = Command<'static>> {
    let (user, rank) = (|| (0..6).prop_map(|user| format!("u{user}")), || 1u32..12);
    let per = select(vec![
        keys([]),
        keys([("store", "b")]),
        keys([("store", "a"), ("item", "mug")]),
        keys([("round", "2")]),
    ]);
    let key = select(&["", "", "k1", "k2", "k3"][..]);
    prop_oneof![
        26 => (user(), key, params()).prop_map(|(user, key, params)| Command::Claim { user: user.into(), key: key.into(), params: Some(params.into()) }),
        10 => (user(), option::of(rank())).prop_map(|(user, rank)| Command::cancel(user, rank, "")),
        4 => (user(), option::of(rank())).prop_map(|(user, rank)| Command::confirm(user, rank, "")),
        2 => rank().prop_map(|rank| Command::Expire { rank }),
        4 => rank().prop_map(|rank| Command::redeem(rank, "till", "")),
        2 => rank().prop_map(|rank| Command::Unredeem { rank, key: "".into() }),
        1 => (1u64..3, per.clone()).prop_map(|(units, per)| Command::Brake { brake: Brake::Reduce { units, per }, key: "".into() }),
        2 => resize(per.clone()).prop_map(|brake| Command::Brake { brake, key: "".into() }),
        5 => set_quantity().prop_map(|brake| Command::Brake { brake, key: "".into() }),
        2 => stop().prop_map(|brake| Command::Brake { brake, key: "".into() }),
        2 => correction(),
        5 => (user(), option::of(rank()), params(), any::<[bool; 3]>()).prop_map(|(user, replaces, params, [adds_unit, skips_waitlist, adds_on_top])| {
            let grant = Grant { reason: GrantReason::Other, replaces, params: Some(params), adds_unit, skips_waitlist, counts_from_opening: true, adds_on_top, names_refund: false };
            Command::Grant { user: user.into(), key: "".into(), grant: grant.into() }
        }),
        1 => (1u64..4, per).prop_map(|(units, per)| Command::Restock { units, key: "".into(), per }),
        1 => Just(Command::Open),
        5 => Just(Command::Dequeue { counts_from_admission: false }),
    ]
}

fn schedule() -> impl Strategy<Value = (Value, Vec<(i64, Command<'static>)>)> {
    let pause = prop_oneof![30 => 0i64..500, 1 => 1_000i64..12_000];
    let steps = proptest::collection::vec((pause, command()), 1..150);
    (create(), steps, 0usize..300).prop_map(|(create, mut steps, raised_at)| {
        if raised_at < steps.len() && create["campaign_limits"] != json!([]) {
            steps.insert(raised_at, (0, raise_limits(&create)));
        }
        (create, steps)
    })
}

/// Runs a schedule in `decide` and in the twin. Returns what it has reached.
fn compare(create: &Value, steps: Vec<(i64, Command<'static>)>, cut: usize) -> BTreeSet<&'static str> {
    let (mut state, mut twin, mut reached) = (State::new(7), Twin::new(create), BTreeSet::new());
    assert_eq!(
        state.apply_record(record(0, 0, create.to_string().as_bytes()), &mut Vec::new()),
        Verdict::Created
    );
    let mut time = 0;
    for (offset, (pause, command)) in (1..).zip(steps) {
        time += pause;
        // The twin knows neither grants before the opening, nor restocks whose limit is removed.
        let campaign = state.campaign("c").unwrap();
        let has_plans = !campaign.has_participants() && campaign.quantities().differences().next().is_some();
        if (time < 1_000 || has_plans) && matches!(command, Command::Change { .. }) {
            continue;
        }
        let gate = gate_refusal(&state, &command, Timestamp(time));
        let (verdict, _) = apply(&mut state, &Step { offset, time, command: command.clone() });
        twin.check(time, &command, verdict);
        assert!(
            gate.is_none_or(|refusal| refusal == verdict),
            "the gate would answer {gate:?} to {command:?}"
        );
        twin.compare(state.campaign("c").unwrap());
        let wins = state.campaign("c").unwrap().wins_after(0).filter(|win| !win.key.is_empty());
        let mut keys = BTreeSet::new();
        assert!(wins.into_iter().all(|win| keys.insert((win.user, win.key))), "one key has won twice");
        reached.insert(verdict.name());
        if offset as usize == cut {
            outlook::hold_against_claims(&state);
            let bytes = state.snapshot();
            state = State::restore(&bytes, 8).unwrap();
            assert_eq!(state.snapshot(), bytes);
        }
    }
    outlook::hold_against_claims(&state);
    reached.extend(twin.reached);
    reached
}

fn gate_refusal(state: &State, command: &Command<'_>, now: Timestamp) -> Option<Verdict> {
    let Command::Claim { user, key, params } = command else { return None };
    let campaign = state.campaign("c").filter(|campaign| now < campaign.next_chance())?;
    match campaign.admit(Claim { user, key, params: params.as_deref() }, now) {
        Admission::Refuse(verdict) => Some(verdict),
        Admission::Win | Admission::Waitlist => None,
    }
}

#[test]
fn schedules_reach_every_answer_and_every_way_back() {
    let (mut runner, schedules) = (TestRunner::deterministic(), schedule());
    let mut reached = BTreeSet::new();
    for _ in 0..2_000 {
        let (create, steps) = schedules.new_tree(&mut runner).unwrap().current();
        reached.extend(compare(&create, steps, 0));
    }
    let wanted = [
        "won",
        "already_won",
        "sold_out",
        "limit_reached",
        "waitlisted",
        "not_open",
        "closed",
        "invalid_wish",
        "idempotency_key_reused",
        "restocked",
        "expired",
        "a return",
        "queued",
        "a queued win that expires",
        "a promotion",
        "a claim that is passed",
        "a claim that is dropped",
        "the last redemption",
        "paused",
        "not_yet_valid",
        "a reduction",
        "a resized row",
        "an own quantity",
        "a row that follows its limit again",
        "a unit on top of the limits",
        "an own quantity under a new limit",
        "an ended part",
        "a correction",
        "new times",
        "a place for an expired value",
        "granted",
        "passes_waitlist",
        "a replacement",
    ];
    assert_eq!(wanted.into_iter().filter(|name| !reached.contains(name)).collect::<Vec<_>>(), [""; 0]);
}

/// Gives a claim or a recovered win what the campaign asks for.
pub(super) fn with_params(
    mut command: Command<'static>,
    spec: &CampaignSpec,
    mut params: ClaimParams,
) -> Command<'static> {
    let is_known = |name: &str| spec.allotment.choices().any(|axis| axis.name() == name);
    params.choice = params.choice.iter().filter(|(name, _)| is_known(name)).collect();
    params.quantity = params.quantity.min(2);
    match &mut command {
        Command::Claim { params: own, .. } => *own = Some(params.into()),
        Command::Grant { grant, .. } => grant.params = Some(params),
        Command::Recover(lost) => {
            let round = spec.allotment.rounds().map(|_| 1 + lost.rank % 2);
            lost.terms = Some(Terms {
                round,
                round_rank: round,
                choice: params.choice,
                quantity: params.quantity,
                facts: Keys::new(),
            });
        }
        _ => {}
    }
    command
}

proptest! {
    #![proptest_config(ProptestConfig { cases: dibs_cases::count(400), ..ProptestConfig::default() })]
    #[test]
    fn decide_equals_the_twin_of_allotments((create, steps) in schedule(), cut in 0usize..150) {
        compare(&create, steps, cut);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: dibs_cases::count(300), ..ProptestConfig::default() })]
    /// Draws, restores, changes and all other commands meet an allotment. The counters of a snapshot are
    /// computed from its wins.
    #[test]
    fn counters_follow_the_wins_under_all_commands(
        steps in schedules::schedule(),
        changes in proptest::collection::vec(schedules::allotment(), 6),
        params in proptest::collection::vec(params(), 120),
    ) {
        let Command::Create(spec) = &steps[0].command else { unreachable!("a schedule begins so") };
        let plain = CampaignSpec { rules: RULES, ..(**spec).clone() };
        let spec = changes.iter().find_map(|change| change.apply(&plain).ok()).unwrap_or(plain);
        let mut state = State::new(7);
        apply(&mut state, &Step { command: Command::Create(spec.clone().into()), ..steps[0] });
        for (i, (step, params)) in steps[1..].iter().zip(params).enumerate() {
            let change = || Command::Change { change: changes[i / 4].clone(), key: "".into() };
            let command = if i % 4 == 3 && i < 12 { change() } else { with_params(step.command.clone(), &spec, params) };
            let step = Step { command, ..*step };
            let mut restored = State::restore(&state.snapshot(), 8).unwrap();
            prop_assert_eq!(apply(&mut state, &step), apply(&mut restored, &step));
            let Some(campaign) = state.campaign("c") else { break };
            let live = campaign.wins_after(0).filter(|win| win.status.is_live());
            prop_assert_eq!(live.map(|win| u64::from(campaign.quantity(&win))).sum::<u64>(), campaign.live());
            prop_assert!(campaign.live() <= campaign.stock());
            let is_caught_up = !matches!(step.command, Command::Open) || !campaign.is_behind(state.now());
            prop_assert!(is_caught_up, "the decider would send open for ever");
        }
    }
}
