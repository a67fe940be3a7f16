//! The rules of a draw against the check that anybody can make from its public list.

use std::{assert_matches, collections::BTreeSet};

use dibs_audit::draw::OrderCheck;
use dibs_decide::{Record, State};
use dibs_model::{ClaimParams, Keys, Timestamp, limits::DRAWN_CLAIMS};
use proptest::{collection::vec, prelude::*};
use serde_json::{Value as Json, json};

use super::*;
use crate::staff::planning::edits::spec_of_new;

const SIZES: [&str; 3] = ["260", "2 7=0%", "280"];
const GRADES: [&str; 2] = ["gold", "basic"];

fn spec_of(definition: Json) -> Result<CampaignSpec, Problem> {
    Ok(spec_of_new(definition)?)
}

/// One campaign whose entries are open.
struct Event {
    state: State,
    now: Timestamp,
}

impl Event {
    fn new(mut definition: Json) -> Event {
        for (name, value) in
            [("id", json!("c")), ("opens_at", json!("2030-01-01T00:00:00Z")), ("draw_seconds", json!(10))]
        {
            definition[name] = value;
        }
        let spec = spec_of(definition).unwrap();
        let mut event = Event { state: State::new(1), now: spec.opens_at };
        assert_eq!(event.apply(&Command::Create(spec.into())), Verdict::Created);
        event
    }

    fn apply(&mut self, command: &Command<'_>) -> Verdict {
        let json = command.to_json();
        self.state.apply_record(Record::new(self.state.next_offset(), self.now, b"c", &json), &mut Vec::new())
    }

    fn campaign(&self) -> &Campaign {
        self.state.campaign("c").unwrap()
    }

    fn claim(&mut self, user: &str, params: ClaimParams) -> Verdict {
        self.apply(&Command::Claim { user: user.into(), key: "".into(), params: Some(params.into()) })
    }

    fn cancel(&mut self, user: &str) -> Verdict {
        self.apply(&Command::cancel(user, None, ""))
    }

    fn end_entries(&mut self) {
        self.now = self.campaign().spec().opens_at.plus_seconds(60);
    }

    fn draw(&mut self, seed: &str) {
        self.end_entries();
        assert_eq!(self.apply(&Command::Draw { seed: seed.into(), signature: "".into() }), Verdict::Done);
    }

    fn restart(&mut self) {
        self.state = State::restore(&self.state.snapshot(), 2).unwrap();
    }

    fn list(&self) -> Vec<String> {
        self.campaign().draw_list(self.campaign().draw_number()).into_lines().collect()
    }

    /// Repeats the draw from its list, as `dibs audit --draw` does.
    fn assert_verifiable(&self) {
        let (campaign, list) = (self.campaign(), self.list());
        let drawn = campaign.drawn(campaign.draw_number()).unwrap();
        let mut check = OrderCheck::new(&drawn.seed, list.iter().map(String::as_str), drawn.winners);
        assert_eq!(check.winners(), drawn.winners, "{list:?}");
        for win in campaign.wins_after(0) {
            assert!(
                check.accept(win.rank.into(), campaign.draw_entry_of(&win).as_deref()),
                "{win:?} {list:?}"
            );
        }
    }

    fn holders(&self) -> Vec<String> {
        self.campaign().wins_after(0).filter(|win| win.status.is_live()).map(|win| win.user.into()).collect()
    }
}

fn params(size: usize, quantity: u32, card: &str, grade: usize) -> ClaimParams {
    let facts = Keys::from_iter([("card", card), ("grade", GRADES[grade])]);
    ClaimParams { choice: Keys::from_iter([("size", SIZES[size])]), quantity, facts }
}

fn sneakers(stock: u32, [per_size, per_grade]: [u32; 2]) -> Json {
    json!({"stock": stock, "max_quantity": 3, "choices": {"size": SIZES}, "require": {"grade": GRADES}, "limits": [
        {"per": ["size"], "max": per_size}, {"per": ["grade"], "max": per_grade}, {"per": ["card"], "max": 1, "counts": "wins"},
    ]})
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn anybody_can_repeat_a_draw_and_each_card_has_one_entry(
        (stock, maxes) in (1..20_u32, [1..8_u32, 1..12_u32]),
        presses in vec((0..30_u8, 0..3_usize, 1..=3_u32, 0..25_u8, 0..2_usize, prop::bool::weighted(0.1)), 1..60),
        (late, returns, seed) in (0..8_usize, vec(0..99_usize, 0..6), "[0-9a-f]{16}"),
    ) {
        let mut event = Event::new(sneakers(stock, maxes));
        let (mut waiting, mut published) = (Vec::<(String, u8)>::new(), None);
        for (index, (user, size, quantity, card, grade, leaves)) in presses.iter().copied().enumerate() {
            let (user, is_late) = (format!("u{user}"), index + late >= presses.len());
            if is_late {
                event.end_entries();
                published.get_or_insert_with(|| event.list());
            }
            let is_free = waiting.iter().all(|(own, used)| *own != user && *used != card);
            let before = event.campaign().waiting();
            let verdict = event.claim(&user, params(size, quantity, &card.to_string(), grade));
            prop_assert_eq!(event.campaign().waiting(), before + u64::from(is_free), "{:?}", verdict);
            waiting.extend(is_free.then(|| (user.clone(), card)));
            if leaves && !is_late {
                event.cancel(&user);
                waiting.retain(|(own, _)| *own != user);
                event.restart();
            }
        }
        let published = published.unwrap_or_else(|| event.list());
        event.draw(&seed);
        prop_assert_eq!(event.list(), published);
        prop_assert_eq!(event.campaign().waiting() + u64::from(event.campaign().win_count()), waiting.len() as u64);
        for index in returns {
            let holders = event.holders();
            if let Some(user) = holders.get(index % holders.len().max(1)) {
                event.cancel(user);
            }
        }
        event.restart();
        event.assert_verifiable();
    }
}

#[test]
fn a_long_list_is_drawn_in_steps_through_restarts_and_late_claims() {
    let mut event = Event::new(sneakers(900, [400, 600]));
    for user in 0..2 * DRAWN_CLAIMS + 7 {
        event.claim(
            &format!("u{user}"),
            params(user % 3, 1 + user as u32 % 2, &user.to_string(), user / 7 % 2),
        );
    }
    event.draw("0123456789abcdef");
    let mut steps = 0;
    while event.campaign().is_due_to_sweep(0) {
        assert_eq!((event.campaign().win_count(), event.cancel("u1")), (0, Verdict::DrawPending));
        assert_matches!(event.claim("twin", params(0, 1, "1", 0)), Verdict::LimitReached(_));
        event.claim(&format!("late{steps}"), params(0, 1, &format!("late{steps}"), 0));
        event.restart();
        event.apply(&Command::Sweep { names_refunds: false });
        steps += 1;
    }
    assert!(steps > 1 && event.campaign().live() == 900);
    event.assert_verifiable();
    let positions =
        Vec::from_iter((0..steps).map(|step| event.campaign().position_of(&format!("late{step}")).unwrap()));
    assert!(positions.is_sorted() && positions[0] > 3_000, "{positions:?}");
}

/// 2,000 people, and 100 bots with ten accounts and one card each. The bots press first, and again after each
/// return. Three rounds of an hour, with two pairs of each size in the whole event.
fn three_rounds() -> Event {
    let rounds = json!({"every_seconds": 3_600, "count": 3});
    Event::new(
        json!({"stock": 6, "choices": {"size": SIZES}, "rounds": rounds, "limits": [{"per": ["size"], "max": 2}]}),
    )
}

fn size(index: usize) -> ClaimParams {
    ClaimParams { choice: Keys::from_iter([("size", SIZES[index])]), quantity: 1, facts: Keys::new() }
}

#[test]
fn a_coupon_of_an_earlier_round_that_comes_back_does_not_change_a_fixed_list() {
    let mut event = three_rounds();
    event.claim("first", size(0));
    event.draw("0123456789abcdef");
    event.now = event.campaign().spec().opens_at.plus_seconds(3_600);
    for user in ["ann", "bob", "cho"] {
        event.claim(user, size(0));
    }
    event.now = event.now.plus_seconds(60);
    let published = event.list();
    event.cancel("first");
    event.restart();
    assert_eq!(event.list(), published);
    event.apply(&Command::Draw { seed: "fedcba9876543210".into(), signature: "".into() });
    assert_eq!((event.list(), event.campaign().drawn(2).unwrap().winners), (published, 1));
    assert_eq!(event.holders().len(), 2, "the next in the drawn order gets the returned pair");
}

#[test]
fn a_round_that_waits_for_an_earlier_draw_is_never_won_by_speed() {
    for late in [3_599, 3_600, 3_605, 3_610, 5_000, 7_189, 7_195, 7_200, 7_300] {
        let mut event = three_rounds();
        event.claim("first", size(0));
        event.now = event.now.plus_seconds(late);
        event.apply(&Command::Draw { seed: "0123456789abcdef".into(), signature: "".into() });
        event.restart();
        event.now = event.now.max(event.campaign().spec().opens_at.plus_seconds(3_600));
        let (fastest, start) = (event.claim("script", size(1)), event.now);
        event.now = start.plus_seconds(9);
        let slow = event.claim("person", size(1));
        assert_eq!(event.holders(), ["first"], "{late}");
        let has_entries = event.list().iter().filter(|line| line.contains('#')).count();
        assert_eq!(has_entries, if late == 7_195 { 1 } else { 2 }, "{late}: {fastest:?} {slow:?}");
    }
}

#[test]
fn scripts_with_ten_accounts_get_their_fair_share() {
    let (mut of_scripts, mut all) = (0, 0);
    let with_card =
        |card: &str| ClaimParams { facts: Keys::from_iter([("card", card)]), ..ClaimParams::default() };
    let press_scripts = |event: &mut Event| {
        for account in 0..1_000 {
            event.claim(&format!("script{account}"), with_card(&format!("script{}", account / 10)));
        }
    };
    for run in 0..20 {
        let mut event = Event::new(json!({"stock": 100, "limits": [{"per": ["card"], "max": 1}]}));
        press_scripts(&mut event);
        for person in (0..2_000).map(|person| format!("person{person}")) {
            event.claim(&person, with_card(&person));
        }
        event.draw(&format!("{run:016}"));
        for user in &event.holders()[..20] {
            event.cancel(user);
            press_scripts(&mut event);
        }
        event.assert_verifiable();
        all += event.campaign().win_count() as usize;
        of_scripts += event.campaign().wins_after(0).filter(|win| win.user.starts_with("script")).count();
    }
    println!("bots have {of_scripts} of {all} wins");
    assert!(all == 20 * 120 && of_scripts * 100 <= all * 6, "{of_scripts} of {all}");
}

#[test]
fn every_recipe_accepts_a_draw() {
    let mut refused = BTreeSet::new();
    let files = Vec::from_iter(
        std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../examples/events")).unwrap(),
    );
    let paths = files
        .into_iter()
        .map(|file| file.unwrap().path())
        .filter(|path| path.extension() == Some("json".as_ref()));
    let recipes = Vec::from_iter(paths);
    for path in &recipes {
        let mut definition: Json = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
        definition.as_object_mut().unwrap().remove("page");
        definition["draw_seconds"] = 10.into();
        // Each opening needs a round for its draw.
        if definition["id"] == "marathon" {
            definition["rounds"] = json!({"every_seconds": 86_400, "count": 3});
        }
        if definition["rounds"].is_null() {
            definition.as_object_mut().unwrap().entry("opens_at").or_insert("2030-01-01T00:00:00Z".into());
        }
        refused.extend(spec_of(definition).err().map(|problem| format!("{}: {problem:?}", path.display())));
    }
    assert!(recipes.len() >= 21 && refused.is_empty(), "{refused:#?}");
}
