//! A restore loses wins, and the operator declares their true number. No shared limit is exceeded afterwards.

use std::collections::BTreeMap;

use dibs_decide::State;
use dibs_model::{ClaimParams, Command, LostRanks, Timestamp, Verdict, allotment::CounterId};
use proptest::{collection::vec, prelude::*};
use serde_json::Value;

use super::{create, outlook, params};
use crate::twin::{apply, record, schedules::Step};

/// A log, and what all its timelines have given out.
struct History {
    state: State,
    time: i64,
    users: u32,
    won: BTreeMap<CounterId, u64>,
}

impl History {
    fn apply(&mut self, command: Command<'static>) -> Verdict {
        let step = Step { offset: self.state.next_offset(), time: self.time, command };
        apply(&mut self.state, &step).0
    }

    /// Lets a new user claim after each pause. Returns the units that they win.
    fn sell(&mut self, claims: &[(i64, ClaimParams)]) -> u64 {
        let mut units = 0;
        for (pause, params) in claims {
            self.time += pause;
            self.users += 1;
            let user = format!("u{}", self.users).into();
            let claim = Command::Claim { user, key: "".into(), params: Some(params.clone().into()) };
            if let Verdict::Won { .. } = self.apply(claim) {
                self.count(params);
                units += u64::from(params.quantity);
            }
        }
        units
    }

    fn count(&mut self, params: &ClaimParams) {
        let campaign = self.state.campaign("c").unwrap();
        let allotment = &campaign.spec().allotment;
        let round = campaign.spec().round_at(Timestamp(self.time));
        let combination = allotment.demand(params).unwrap().combination;
        for (index, limit) in (0..).zip(allotment.limits()).filter(|(_, limit)| !limit.is_personal()) {
            let counter = (index, limit.period(round), limit.combination(combination));
            let won = self.won.entry(counter).or_default();
            *won += u64::from(params.quantity);
            assert!(*won <= campaign.max_of(counter), "{counter:?} has given out {won} units");
        }
    }

    fn restore(&mut self, backup: &[u8], units: u64) {
        self.state = State::restore(backup, 8).unwrap();
        let to = self.users + 1;
        for command in [
            Command::Restore { since: self.state.now(), awaits_count: true },
            Command::SetAside(LostRanks { to, wait: true }),
            Command::Settle { units, covers_limits: true },
        ] {
            assert_eq!(self.apply(command), Verdict::Done);
        }
    }
}

/// A definition in which no unit comes back, and no win comes later than its claim.
fn without_returns(mut create: Value) -> Value {
    let settings = create.as_object_mut().unwrap();
    settings.retain(|name, _| {
        !name.starts_with("hold_") && !["waitlist", "pace_per_minute", "unused_coupons"].contains(&&**name)
    });
    create
}

proptest! {
    #![proptest_config(ProptestConfig { cases: dibs_cases::count(3_000), ..ProptestConfig::default() })]
    #[test]
    fn lost_and_new_wins_together_fit_every_shared_limit(
        create in create().prop_map(without_returns),
        restores in vec(vec(vec((0i64..900, params()), 0..6), 3), 1..3),
    ) {
        let mut history = History { state: State::new(7), time: 0, users: 0, won: BTreeMap::new() };
        let created = history.state.apply_record(record(0, 0, create.to_string().as_bytes()), &mut Vec::new());
        prop_assert_eq!(created, Verdict::Created);

        for claims in restores {
            history.sell(&claims[0]);
            let backup = history.state.snapshot();
            let lost = history.sell(&claims[1]);
            history.restore(&backup, lost);
            outlook::hold_against_claims(&history.state);
            history.sell(&claims[2]);
        }
    }
}
