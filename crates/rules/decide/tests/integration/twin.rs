//! Compares `decide` with a second, deliberately simple implementation of the same rules (the twin). For any
//! order of commands, both must return the same verdicts.

mod allotment;
mod meter;
mod plain;
mod replanning;
mod schedules;

use std::collections::BTreeSet;

use dibs_decide::{Campaign, Event, LatestClaim, NoTarget, Record, State, Status, Win};
use dibs_model::{CampaignSpec, CodeSource, Command, LostWin, Setting, Timestamp, Verdict};
use proptest::{prelude::*, strategy::ValueTree, test_runner::TestRunner};

use self::{
    plain::Twin,
    schedules::{Step, command, schedule, spec},
};

fn record(offset: u64, time: i64, value: &[u8]) -> Record<'_> {
    Record::new(offset, Timestamp(time), b"c", value)
}

/// Totals that can change without an event.
fn totals(c: &Campaign) -> (u64, u64, u64) {
    (c.waiting(), c.live(), c.stock())
}

/// Replaces the idempotency key, if the command has one.
fn with_key(mut command: Command<'static>, new: String) -> Command<'static> {
    match &mut command {
        Command::Claim { key, .. }
        | Command::Confirm { key, .. }
        | Command::Extend { key, .. }
        | Command::Grant { key, .. }
        | Command::Cancel { key, .. }
        | Command::Leave { key, .. }
        | Command::Redeem { key, .. }
        | Command::Unredeem { key, .. }
        | Command::UnredeemFor { key, .. }
        | Command::Restock { key, .. }
        | Command::Change { key, .. }
        | Command::Brake { key, .. }
        | Command::Pause { key }
        | Command::Resume { key, .. }
        | Command::Close { key } => *key = new.into(),
        Command::Create(_)
        | Command::Expire { .. }
        | Command::Codes { .. }
        | Command::Upgrade
        | Command::RemoveCodes { .. }
        | Command::Open
        | Command::End
        | Command::Remind
        | Command::Sweep { .. }
        | Command::Dequeue { .. }
        | Command::RedeemFor { .. }
        | Command::Checkout { .. }
        | Command::Release { .. }
        | Command::Keep { .. }
        | Command::Restore { .. }
        | Command::Counted
        | Command::Outage { .. }
        | Command::DeleteDraft
        | Command::SetAside(_)
        | Command::Recover(_)
        | Command::Settle { .. }
        | Command::Draw { .. } => {}
    }
    command
}

/// Checks the invariants that must hold after every command (ARCHITECTURE: invariants 5 and 6).
fn check_invariants(state: &State, issued: &[bool], recovered: &BTreeSet<u32>) {
    let Some(c) = state.campaign("c") else { return };
    assert!(c.live() <= c.stock(), "oversold");
    assert_eq!(c.live(), c.wins_after(0).filter(|win| win.status.is_live()).count() as u64);
    for rank in (1..=c.ranks()).filter(|rank| !c.is_set_aside(*rank)) {
        let win = c.win_by_rank(rank).expect("ranks are contiguous from 1");
        // A recovered win is a fact, whatever the limit is.
        let counts_for_ever = |w: &Win<'_>| c.spec().rules < 3 && c.grant_count() == 0 && !w.status.is_live();
        let counts = |w: &Win<'_>| (w.status.is_live() || counts_for_ever(w)) && !recovered.contains(&w.rank);
        let same = c.wins_of(win.user).filter(counts).count();
        assert!(same <= c.spec().per_user_limit as usize, "{} has {same}", win.user);
        let coupon = matches!(win.status, Status::Won | Status::Redeemed);
        assert!(!coupon || issued[rank as usize], "rank {rank} has a coupon that was never issued");
    }
}

/// Applies a step to the state. Returns its verdict and its events.
fn apply(state: &mut State, step: &Step) -> (Verdict, Vec<Event>) {
    let mut events = Vec::new();
    let verdict = state.apply_record(record(step.offset, step.time, &step.command.to_json()), &mut events);
    (verdict, events.into_iter().map(|(_, event)| event).collect())
}

/// Compares what verdicts do not show.
fn compare_states(state: &State, twin: &Twin) {
    let campaign = state.campaign("c").unwrap();
    assert_eq!(Some(campaign.spec()), twin.spec.as_ref());
    let positions = twin.waitlist.iter().map(|(user, ..)| campaign.position_of(user));
    assert!(positions.eq((1..=campaign.waiting()).map(Some)), "the waitlist is {:?}", twin.waitlist);
    assert!(!twin.is_anything_due() || state.due(state.now()).count() == 1, "the decider would not wake up");
    let deadline = |win: Win<'_>| Some((win.rank, campaign.confirm_by(win.rank)?.0));
    assert_eq!(Vec::from_iter(campaign.wins_after(0).filter_map(deadline)), twin.deadlines());
    let expiry = |win: Win<'_>| campaign.valid_until(&win).unwrap_or(Timestamp::NEVER).0;
    assert!(campaign.wins_after(0).all(|win| expiry(win) == twin.expiry_of(win.rank)));
    let queued = Vec::from_iter(campaign.wins_after(0).filter(|win| win.status == Status::Queued));
    assert_eq!(Vec::from_iter(queued.iter().map(|win| win.rank as usize - 1)), twin.queue());
    assert_eq!(campaign.queued(), queued.len() as u64);
    assert_eq!(campaign.admitted(), queued.first().map_or(campaign.win_count(), |win| win.ordinal - 1));
    assert_eq!(state.with_intake().count(), campaign.spec().intake.iter().count());
    assert_eq!(state.has_deadlines(), !twin.deadlines().is_empty() || twin.has_draw_to_come());
    assert!(campaign.deadlines().is_sorted_by_key(|(_, at)| at), "a reservation would expire late");
    assert_eq!(
        BTreeSet::from_iter(state.withdrawing().flat_map(Campaign::withdrawals).map(|(rank, _)| rank)),
        twin.withdrawing
    );
    if campaign.spec().codes == CodeSource::Imported {
        let given =
            (1..=campaign.ranks()).filter_map(|r| Some((campaign.code_number(r)?.into(), r as usize)));
        assert_eq!(given.collect::<BTreeSet<_>>(), twin.given.iter().copied().collect());
        assert_eq!(campaign.spent_units(), twin.spent());
    }
}

/// The changes, verdicts and situations that the schedules must reach.
fn goals() -> Vec<&'static str> {
    let changes = schedules::settings(false).map(Setting::name);
    let others = [
        "a numbered draw",
        "a late restock",
        "a draw with two winners",
        "a reminder",
        "an end",
        "a recovered win",
        "draw_pending",
        "coupon_expired",
        "expired",
        "extended",
        "hold_limit",
        "not_extended",
        "not_cancellable",
        "wrong_order",
        "a release",
        "a sweep",
        "a spent unit",
        "a unit that is spent afterwards",
        "an admission",
        "queued",
        "recalled",
        "redemptions_stopped",
        "a blocked order",
        "a deletion",
        "an outage",
        "a replacement",
        "a replacement after a withdrawal",
        "passes_waitlist",
    ];
    changes.chain(others).collect()
}

/// The comparison with the twin is useless for what the schedules never reach.
#[test]
fn schedules_reach_draws_reminders_ends_and_every_change() {
    let (mut runner, schedules) = (TestRunner::deterministic(), schedule());
    let mut reached = BTreeSet::new();
    let mut missing = goals();
    // The full count of `decide_equals_its_twin`.
    for _ in 0..2_000 {
        missing.retain(|name| !reached.contains(name));
        if missing.is_empty() {
            break;
        }
        let mut state = State::new(7);
        for step in schedules.new_tree(&mut runner).unwrap().current() {
            let deadline = state.campaign("c").and_then(Campaign::first_deadline);
            let spent = state.campaign("c").map_or(0, Campaign::spent_units);
            let (verdict, events) = apply(&mut state, &step);
            reached.insert(verdict.name());
            let Some(campaign) = state.campaign("c") else {
                reached.insert("a deletion");
                break;
            };
            let is_new = campaign.spec().rules >= 5;
            match &step.command {
                Command::Draw { .. } if is_new && events.len() > 2 => reached.extend(["a numbered draw"]),
                Command::Restock { .. } if verdict == Verdict::DrawPending => {
                    reached.extend(["a late restock"])
                }
                Command::Draw { .. } if events.len() > 2 => reached.extend(["a draw with two winners"]),
                Command::Remind if !events.is_empty() => reached.extend(["a reminder"]),
                Command::Recover(_) if !events.is_empty() => reached.extend(["a recovered win"]),
                Command::Release { rank } if !events.is_empty() && campaign.replaced_by(*rank).is_some() => {
                    reached.extend(["a replacement after a withdrawal"])
                }
                Command::Release { .. } if !events.is_empty() => reached.extend(["a release"]),
                Command::RedeemFor { .. } if verdict == Verdict::NotRedeemed => {
                    reached.extend(["a blocked order"])
                }
                Command::Cancel { .. } if campaign.spent_units() > spent => reached.extend(["a spent unit"]),
                Command::Upgrade if campaign.spent_units() > spent => {
                    reached.extend(["a unit that is spent afterwards"])
                }
                Command::Sweep { .. } if !events.is_empty() => reached.extend(["a sweep"]),
                Command::Dequeue { .. } if !events.is_empty() => reached.extend(["an admission"]),
                Command::End if !events.is_empty() => reached.extend(["an end"]),
                Command::Outage { .. } if campaign.first_deadline() != deadline => {
                    reached.extend(["an outage"])
                }
                Command::Grant { grant, .. } if grant.replaces.is_some() && !events.is_empty() => {
                    reached.extend(["a replacement"])
                }
                Command::Change { change, .. } if !events.is_empty() => {
                    reached.extend(change.values().keys().map(|setting| setting.name()));
                }
                _ => {}
            }
        }
    }
    assert_eq!(missing, [""; 0]);
}

#[test]
fn the_unit_that_was_kept_for_a_reservation_goes_to_the_waitlist() {
    let mut state = State::new(7);
    let base = spec().new_tree(&mut TestRunner::deterministic()).unwrap().current();
    let (opens_at, closes_at) = (Timestamp(0), Timestamp::NEVER);
    let timing =
        CampaignSpec { opens_at, closes_at, draw_seconds: 0, hold_seconds: 60, draft: false, ..base };
    let claim = |user: &'static str| Command::claim(user, "");
    let lost = LostWin {
        user: "first".into(),
        rank: 1,
        offset: 1,
        claimed_at: 0,
        confirmed: true,
        may_restock: false,
        code_number: None,
        by: None,
        redeemed_at: None,
        terms: None,
        coupon_expiry: None,
        counts_from_opening: false,
    };
    let commands = [
        Command::Create(Box::new(CampaignSpec { stock: Some(2), waitlist: 1, ..timing })),
        claim("first"),
        Command::Settle { units: 1, covers_limits: true },
        claim("second"),
    ];
    for (offset, command) in (0..).zip(commands) {
        apply(&mut state, &Step { offset, time: 0, command });
    }
    assert_eq!(totals(state.campaign("c").unwrap()), (1, 1, 2));
    apply(&mut state, &Step { offset: 4, time: 0, command: Command::Recover(Box::new(lost)) });
    assert_eq!(totals(state.campaign("c").unwrap()), (0, 2, 2));
}

fn due_refunds(state: &State) -> Vec<u32> {
    let Some(campaign) = state.campaign("c") else { return Vec::new() };
    campaign.wins_after(0).map(|win| win.rank).filter(|rank| campaign.is_refund_due(*rank)).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: dibs_cases::count(2_000), ..ProptestConfig::default() })]
    #[test]
    fn decide_equals_its_twin(steps in schedule(), cut in 0usize..120) {
        let mut state = State::new(7);
        let (mut twin, mut recovered) = (Twin::default(), BTreeSet::new());
        let (mut issued, mut coded, mut late) = (vec![false; 200], vec![false; 200], vec![false; 200]);
        for (i, step) in steps.iter().enumerate() {
            let (last_given, codes) = (twin.last_given(), twin.codes);
            let (verdict, events) = apply(&mut state, step);
            prop_assert_eq!(verdict, twin.apply(step.time, &step.command), "{:?}", step);
            prop_assert_eq!(due_refunds(&state), twin.due_refunds(), "{:?}", step);
            let mut notices = Vec::new();
            for event in events {
                match event {
                    Event::Issue { rank } => {
                        prop_assert!(!std::mem::replace(&mut issued[rank as usize], true), "issued twice");
                    }
                    Event::Codes { from, to } => {
                        for number in from..=to {
                            prop_assert!(!std::mem::replace(&mut coded[number as usize], true), "two codes");
                        }
                    }
                    Event::Campaign | Event::Remind { .. } => notices.push(event),
                    _ => {}
                }
            }
            prop_assert_eq!(&notices, &twin.events, "{:?}", step);
            // Only codes that arrive after the win cause an event. Other codes are issued with the coupon.
            for number in codes + 1..=twin.codes.min(last_given) {
                late[number as usize] = true;
            }
            prop_assert_eq!(&coded, &late);
            if (&step.command, verdict) == (&Command::DeleteDraft, Verdict::Done) {
                prop_assert!(State::restore(&state.snapshot(), 8).unwrap().campaign("c").or(state.campaign("c")).is_none());
                break;
            }
            compare_states(&state, &twin);
            if let (Command::Recover(lost), Verdict::Done) = (&step.command, verdict) {
                recovered.insert(lost.rank);
            }
            check_invariants(&state, &issued, &recovered);
            if i == cut {
                // Restores the state from a snapshot in the middle of the test.
                let bytes = state.snapshot();
                state = State::restore(&bytes, 8).unwrap();
                prop_assert_eq!(&state.snapshot(), &bytes);
            }
        }
    }

    #[test]
    fn a_trial_predicts_the_verdict_of_every_command_of_staff(steps in schedule()) {
        let mut state = State::new(7);
        for mut step in steps {
            // A dry run is for the newest rules, also if a deleted draft is created again.
            if let Command::Create(spec) = &mut step.command {
                spec.rules = dibs_model::RULES;
            }
            let now = state.now().max(Timestamp(step.time));
            let predicted = state.campaign("c").and_then(|campaign| campaign.refusal(&step.command, now, state.timeline()));
            let (verdict, _) = apply(&mut state, &step);
            let kinds = ["grant", "delete_draft", "brake", "restock", "change", "draw", "pause", "resume", "close", "settle", "recover", "unredeem", "unredeem_for"];
            if kinds.contains(&step.command.kind().name()) || matches!(step.command, Command::Cancel { rank: Some(_), .. }) {
                let accepted = ["done", "granted", "restocked", "cancelled", "cancellation_pending", "unredeemed", "unknown_campaign"].contains(&verdict.name());
                prop_assert_eq!(predicted, (!accepted).then_some(verdict), "{:?}", step);
            }
        }
    }

    /// The request is named after `read` steps, and `delay` further steps overtake it.
    #[test]
    fn a_named_command_changes_no_other_win(steps in schedule(), read in 1usize..120, delay in 0usize..20) {
        let (before, after) = steps.split_at(read.min(steps.len()));
        let mut state = State::new(7);
        before.iter().for_each(|step| drop(apply(&mut state, step)));
        let Some(campaign) = state.campaign("c") else { return Ok(()) };

        let mut named = Vec::new();
        for user in (0..8).map(|number| format!("u{number}")) {
            let ranks = Vec::from_iter(campaign.wins_of(&user).map(|win| win.rank));
            let extend = Command::Extend { user: user.clone().into(), rank: None, seconds: 9, key: "".into() };
            for request in [Command::confirm(user.clone(), None, ""), extend, Command::cancel(user.clone(), None, "")] {
                match campaign.name_target(&request) {
                    Ok(command @ Command::Leave { .. }) => named.push((user.clone(), None, command)),
                    Ok(command) => {
                        prop_assert_eq!(ranks.len(), 1, "{:?}", command);
                        named.push((user.clone(), Some(ranks[0]), command));
                    }
                    Err(why) => prop_assert!(why == NoTarget::NoWin || ranks.len() > 1),
                }
            }
        }

        after.iter().take(delay).for_each(|step| drop(apply(&mut state, step)));
        for (user, target, command) in named {
            let others = |state: &State| {
                let Some(campaign) = state.campaign("c") else { return Vec::new() };
                let wins = campaign.wins_of(&user).filter(|win| Some(win.rank) != target);
                Vec::from_iter(wins.map(|win| (win.rank, win.status, campaign.confirm_by(win.rank))))
            };
            let untouched = others(&state);
            let step = Step { offset: state.next_offset(), time: 0, command };
            apply(&mut state, &step);
            // A unit that returns can give the user another win.
            prop_assert!(others(&state).ends_with(&untouched), "{:?}", step);
        }
    }

    #[test]
    fn a_command_for_an_earlier_revision_changes_nothing(steps in schedule(), lags in proptest::collection::vec(0u64..2, 120)) {
        let mut state = State::new(7);
        apply(&mut state, &steps[0]);
        let revised = |state: &State, command: &Command<'_>| {
            // A failover sets codes aside and gives them back, as wins would use them.
            let is_take_over = matches!(command, Command::SetAside(_) | Command::Recover(_) | Command::Settle { .. });
            let removed = state.code_numbers("c").filter(|_| !is_take_over).map(dibs_decide::CodeNumbers::removed);
            state.campaign("c").map(|campaign| (campaign.spec().clone(), campaign.stock(), campaign.imported_codes(), removed))
        };
        for (step, lag) in steps[1..].iter().zip(lags) {
            let Some(campaign) = state.campaign("c") else { break };
            let (revision, before) = (campaign.revision(), revised(&state, &step.command));
            let is_checked = campaign.is_retry(&step.command).is_none() && !matches!(step.command, Command::Restore { .. } | Command::Counted | Command::Checkout { .. } | Command::Outage { .. });
            let (json, mut events) = (step.command.to_json(), Vec::new());
            let record = Record { revision: Some(revision - lag), ..record(step.offset, step.time, &json) };
            let verdict = state.apply_record(record, &mut events);
            prop_assert!(!is_checked || (verdict == Verdict::Stale) == (lag > 0), "{:?}", step);
            prop_assert!(verdict != Verdict::Stale || events.is_empty());
            let Some(campaign) = state.campaign("c") else { break };
            prop_assert_eq!(before != revised(&state, &step.command), campaign.revision() != revision);
        }
    }

    /// Leaves out the settings that the campaign's rules are too old for.
    #[test]
    fn a_setting_has_no_effect_before_its_version_of_the_rules(steps in schedule()) {
        let Command::Create(spec) = &steps[0].command else { unreachable!("a schedule begins so") };
        let mut values = spec.values();
        values.retain(|setting, _| setting.info().since <= spec.rules);
        let plain = Command::Create(Box::new(CampaignSpec::from_values(spec.rules, values).unwrap()));
        let (mut with, mut without) = (State::new(7), State::new(7));
        apply(&mut with, &steps[0]);
        apply(&mut without, &Step { command: plain, ..steps[0] });
        for step in steps.iter().filter(|step| !matches!(step.command, Command::Create(_))) {
            prop_assert_eq!(apply(&mut with, step), apply(&mut without, step));
        }
    }

    /// From rules 2 on, a retry with the same idempotency key never changes anything, no matter what happened
    /// in between.
    #[test]
    fn retry_with_the_same_request_key_changes_nothing(
        spec in spec(),
        steps in proptest::collection::vec((0i64..1_000, command(), any::<proptest::sample::Index>()), 1..80),
    ) {
        let (mut state, mut time) = (State::new(7), 0);
        let has_effect = |state: &mut State, time: i64, command: &Command<'static>| {
            let before = state.campaign("c").map(totals);
            let (_, events) = apply(state, &Step { offset: state.next_offset(), time, command: command.clone() });
            !events.is_empty() || before != state.campaign("c").map(totals)
        };
        has_effect(&mut state, 0, &Command::Create(Box::new(CampaignSpec { rules: spec.rules.max(2), ..spec })));
        let mut effective = Vec::new();
        for (i, (step, command, retried)) in steps.into_iter().enumerate() {
            time += step;
            let command = with_key(command, format!("request-{i}"));
            let is_effective = has_effect(&mut state, time, &command);
            if state.campaign("c").is_none() {
                break;
            }
            if is_effective && matches!(command, Command::Draw { .. }) {
                // A claim that loses the draw is refused. Like every refused claim, it can be tried again.
                let campaign = state.campaign("c").unwrap();
                let has_lost = |user: &str| matches!(campaign.latest_claim(user), None | Some(LatestClaim::Left));
                effective.retain(|c| !matches!(c, Command::Claim { user, .. } if has_lost(user)));
            }
            if is_effective && state.campaign("c").is_some_and(Campaign::awaits_draw) {
                // A change has replaced a draw that nobody had entered.
                effective.retain(|c| !matches!(c, Command::Draw { .. }));
            }
            // Without an idempotency key, a second command is no retry.
            let is_unkeyed = matches!(
                command,
                Command::RedeemFor { .. }
                    | Command::Release { .. }
                    | Command::Remind
                    | Command::Sweep { .. }
                    | Command::Dequeue { .. }
                    | Command::Open
                    | Command::End
                    | Command::SetAside(_)
                    | Command::Recover(_)
                    | Command::Settle { .. }
            );
            if is_effective && !is_unkeyed {
                effective.push(command);
            }
            if !effective.is_empty() {
                let command = retried.get(&effective);
                prop_assert!(!has_effect(&mut state, time, command), "a retry of {:?} changed something", command);
            }
        }
    }

    /// Flips one random bit.
    #[test]
    fn a_damaged_snapshot_is_refused(bit in any::<proptest::sample::Index>()) {
        let mut state = State::new(1);
        let mut events = Vec::new();
        for (offset, value) in include_str!("../../../model/testdata/commands.jsonl").lines().enumerate() {
            state.apply_record(record(offset as u64, 1, value.as_bytes()), &mut events);
        }
        let mut bytes = state.snapshot();
        let bit = bit.index(bytes.len() * 8);
        bytes[bit / 8] ^= 1 << (bit % 8);
        prop_assert!(State::restore(&bytes, 1).is_err());
    }
}
