//! After an accepted change of a running campaign, what it promised is possible. Real claims tell what is
//! possible.

use std::{assert_matches, cell::LazyCell};

use dibs_calendar::Time;
use dibs_decide::{Record, State};
use dibs_model::{CampaignSpec, ClaimParams, Command, Keys, Setting, Timestamp, Verdict, campaign::Changes};
use proptest::{collection::vec, option, prelude::*, sample::select};
use serde_json::{Value as Json, json};

use crate::event::{Event, created};

/// Every time in a definition is a whole number of these steps after the opening.
const STEP_SECONDS: i64 = 43_200;
/// No definition has a time after this step.
const LAST_STEP: i64 = 12;
const STORES: [&str; 3] = ["a", "b", "c"];

fn at(step: i64) -> Timestamp {
    Timestamp(1_900_000_000_000 + step * STEP_SECONDS * 1_000)
}

fn end() -> BoxedStrategy<Json> {
    option::weighted(0.7, 1..=LAST_STEP).prop_map(|step| json!(step.map(|step| Time(at(step))))).boxed()
}

fn rounds() -> BoxedStrategy<Json> {
    let rounds = |(count, is_short): (u32, bool)| match is_short {
        true => json!({"every_seconds": 2 * STEP_SECONDS, "count": count, "open_seconds": STEP_SECONDS}),
        false => json!({"every_seconds": 2 * STEP_SECONDS, "count": count}),
    };
    (2..=5_u32, any::<bool>()).prop_map(rounds).boxed()
}

fn limits() -> BoxedStrategy<Json> {
    let max = |(kind, first, second): (u8, u32, u32)| match kind {
        0 => json!(first + 1),
        // A round without units could get them from a restock, so no change for it is idle.
        1 => json!({"by": "round", "2": first + 1, "*": second + 1}),
        2 => json!({"by": "store", "a": first + 1, "b": second}),
        _ => json!({"by": "store", "a": first + 1, "*": second}),
    };
    (0..4_u8, 0..3_u32, 0..3_u32)
        .prop_map(move |kind| json!([{"per": ["round", "store"], "max": max(kind)}]))
        .boxed()
}

/// New values of a setting that promises something to customers, and can change after the opening.
fn values_of(setting: Setting) -> Option<BoxedStrategy<Json>> {
    let number = |most: u64| (1..=most).prop_map(Json::from).boxed();
    match setting {
        Setting::ClosesAt | Setting::ValidUntil | Setting::CancelUntil => Some(end()),
        Setting::Rounds => Some(rounds()),
        Setting::Choices => Some(Just(json!({"store": STORES})).boxed()),
        Setting::Limits => Some(limits()),
        Setting::ValidDays | Setting::RemindDays | Setting::Waitlist | Setting::MaxRedemptions => {
            Some(number(4))
        }
        Setting::ServiceCancels => Some(any::<bool>().prop_map(Json::from).boxed()),
        Setting::Title
        | Setting::Zone
        | Setting::StoreChoice
        | Setting::CustomersClaim
        | Setting::Note
        | Setting::Labels
        | Setting::Data
        | Setting::ChoiceTimes
        | Setting::Require
        | Setting::OfferSeconds
        | Setting::PacePerMinute => None,
        _ => {
            assert_matches!(
                setting.info().changes,
                Changes::DownToTaken
                    | Changes::OnlyOn
                    | Changes::OnlyHigher
                    | Changes::UntilFirstClaim
                    | Changes::UntilFirstWin,
                "{setting:?} needs values"
            );
            None
        }
    }
}

fn members() -> impl Strategy<Value = (Setting, Json)> {
    let settings =
        Vec::from_iter(Setting::ALL.iter().copied().filter(|setting| values_of(*setting).is_some()));
    select(settings).prop_flat_map(|setting| (Just(setting), values_of(setting).unwrap()))
}

/// What the rules give to claims for one store at one time.
#[derive(Debug, PartialEq)]
struct Chance {
    step: i64,
    store: &'static str,
    wins: usize,
    waiting: usize,
    coupon_end: Option<Timestamp>,
}

/// Attempts in a new campaign for each step and store, so that no attempt uses the units of another one.
fn chances(spec: &CampaignSpec) -> Vec<Chance> {
    let try_claims = |(step, store, now)| {
        let mut state = State::new(1);
        let mut apply = |command: Command<'_>| {
            let json = command.to_json();
            state.apply_record(Record::new(state.next_offset(), now, b"c", &json), &mut Vec::new())
        };
        assert_eq!(apply(Command::Create(spec.clone().into())), Verdict::Created);
        let verdicts = Vec::from_iter((0..8).map(|user| {
            let params =
                ClaimParams { choice: Keys::from_iter([("store", store)]), ..ClaimParams::default() };
            apply(Command::Claim {
                user: format!("u{user}").into(),
                key: "".into(),
                params: Some(params.into()),
            })
        }));
        let count = |is_counted: fn(&&Verdict) -> bool| verdicts.iter().filter(is_counted).count();
        let campaign = state.campaign("c").unwrap();
        Chance {
            step,
            store,
            wins: count(|verdict| matches!(verdict, Verdict::Won { .. })),
            waiting: count(|verdict| matches!(verdict, Verdict::Waitlisted { .. })),
            coupon_end: campaign.nth_win(1).map(|win| campaign.valid_until(&win).unwrap_or(Timestamp::NEVER)),
        }
    };
    // The last win of a step has the latest end.
    let moments =
        (0..=LAST_STEP + 1).flat_map(|step| [(step, at(step)), (step, Timestamp(at(step + 1).0 - 1))]);
    moments.flat_map(|(step, now)| STORES.map(|store| (step, store, now))).map(try_claims).collect()
}

/// Whether the new value of a setting does what its name says. `step` is the time of the change.
fn is_kept(setting: Setting, spec: &CampaignSpec, before: &CampaignSpec, step: i64) -> bool {
    let (new, old) = (LazyCell::new(|| chances(spec)), LazyCell::new(|| chances(before)));
    let now = at(step);
    let coming = || new.iter().zip(&*old).filter(|(chance, _)| chance.step >= step);
    let is_open = |chance: &Chance| chance.wins > 0;
    let gains_time = || coming().any(|(new, old)| is_open(new) && !is_open(old));
    let has_coupons = || spec.waitlist > 0 || new.iter().any(|chance| chance.coupon_end > Some(now));
    let count = |spec: &CampaignSpec| spec.allotment.rounds().unwrap().count();
    // An earlier end promises nothing new.
    match setting {
        Setting::ClosesAt => {
            spec.closes_at <= before.closes_at || spec.closes_at == Timestamp::NEVER || gains_time()
        }
        Setting::Rounds if count(spec) < count(before) => true,
        Setting::Rounds | Setting::Limits => coming().any(|(new, old)| new != old),
        Setting::Choices => coming().any(|(chance, _)| chance.store == "c" && is_open(chance)),
        Setting::ValidUntil | Setting::ValidDays => *new != *old,
        Setting::RemindDays | Setting::MaxRedemptions => has_coupons(),
        Setting::Waitlist => {
            spec.waitlist < before.waitlist || coming().any(|(new, old)| new.waiting > old.waiting)
        }
        Setting::CancelUntil => {
            spec.cancel_until <= now || spec.cancel_until == Timestamp::NEVER || !spec.service_cancels
        }
        Setting::ServiceCancels => spec.service_cancels || spec.lets_customers_cancel(now),
        _ => unreachable!("it has no values"),
    }
}

/// The definition after a change that the API and the log accept.
fn accepted(spec: &CampaignSpec, (setting, value): &(Setting, Json), now: Timestamp) -> Option<CampaignSpec> {
    let mut event = Event::of_spec(spec);
    event.now = now;
    // After a restore, every round and value counts as won.
    assert!(event.append(br#"{"type":"set_aside","to":1,"wait":true}"#).is_accepted());

    let (change, changed) = event.check(json!({setting.name(): value})).ok()?;
    event.campaign().check_change(&change, now).is_ok().then_some(changed)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: dibs_cases::count(1_000), max_shrink_iters: 100, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn an_accepted_change_has_its_effect(
        (rounds, limits, given) in (rounds(), limits(), vec(members(), 0..5)),
        changes in vec((0..4_i64, members()), 1..5),
    ) {
        let mut definition = json!({"id": "c", "stock": 999, "opens_at": Time(at(0)), "rounds": rounds,
            "choices": {"store": STORES[..2]}, "limits": limits});
        for (setting, value) in given.into_iter().filter(|(setting, _)| *setting != Setting::Choices) {
            definition[setting.name()] = value;
        }
        let Ok(mut spec) = created(definition, None) else { return Ok(()) };
        let mut step = 0;
        for (later, member) in changes {
            step += later;
            let Some(changed) = accepted(&spec, &member, at(step)) else { continue };
            let is_same = changed.values().get(&member.0) == spec.values().get(&member.0);
            prop_assert!(is_same || is_kept(member.0, &changed, &spec, step), "{member:?} at step {step}");
            spec = changed;
        }
    }
}
