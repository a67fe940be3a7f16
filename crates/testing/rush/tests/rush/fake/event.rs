//! A campaign with rounds, choices, limits and quantities, as in `docs/limits.md`. It can simulate bugs.

use std::time::{Duration, SystemTime};

use serde_json::{Value, json};

/// Bug, or action of an operator, to simulate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Twist {
    None,
    /// Actions, which are no problems.
    Restocks,
    CancelsAWin,
    /// Bugs. A text names a key of the limit.
    Exceeds(&'static str),
    RefusesEarly(&'static str),
    ExceedsTheStock,
    RefusesWithStockLeft,
    WaitlistsWithCapacity,
    NamesAnUnknownLimit,
    KeepsCountersOfEarlierRounds,
    GivesFewerUnits,
    ListsAnotherChoice,
    ListsAnotherFact,
    ListsNoThirdRank,
    ShowsTheNextRound,
    RepeatsARoundRank,
    SkipsARank,
    ForgetsRetries,
    CountsWinsAsUnits,
    LedgerLacksARow,
    IgnoresRequire,
    RefusesEligibleUsers,
}

pub(super) struct Event {
    twist: Twist,
    definition: Value,
    /// Each is the response to its claim, with `key` and all `sent_facts`.
    wins: Vec<Value>,
}

fn quantity(win: &Value) -> u64 {
    win["quantity"].as_u64().unwrap()
}

fn time(at: SystemTime) -> String {
    humantime::format_rfc3339_millis(at).to_string()
}

fn value_of<'a>(win: &'a Value, key: &str) -> &'a Value {
    [win, &win["choice"], &win["sent_facts"]].into_iter().find_map(|part| part.get(key)).unwrap()
}

impl Event {
    pub(super) fn new(twist: Twist, definition: Value) -> Event {
        Event { twist, definition, wins: Vec::new() }
    }

    /// `path` follows the id of the campaign.
    pub(super) fn answer(&mut self, path: &[&str], query: &str, key: &str, body: &[u8]) -> (u16, Value) {
        match path {
            [] => (200, self.show()),
            ["claims"] => self.claim(&serde_json::from_slice(body).unwrap(), key),
            ["coupons"] => (200, self.list(query.rsplit_once("after=").unwrap().1.parse().unwrap())),
            ["changes"] if self.twist == Twist::Restocks => {
                (200, json!({"changes": [{"change": "restock"}]}))
            }
            ["changes"] => (200, json!({"changes": []})),
            _ => (404, json!({})),
        }
    }

    pub(super) fn coupon(&self, code: &str) -> (u16, Value) {
        self.wins.iter().find(|win| win["code"] == code).map_or((404, json!({})), |win| (200, win.clone()))
    }

    fn live(&self) -> impl Iterator<Item = &Value> {
        self.wins.iter().filter(|win| win["state"] != "cancelled")
    }

    fn start_of(&self, round: u64) -> SystemTime {
        let first = humantime::parse_rfc3339(self.definition["opens_at"].as_str().unwrap()).unwrap();
        first
            + Duration::from_secs(self.definition["rounds"]["every_seconds"].as_u64().unwrap() * (round - 1))
    }

    /// The last round stays open, so that a slow machine changes no result.
    fn round_at(&self, now: SystemTime) -> u64 {
        let count = self.definition["rounds"]["count"].as_u64().unwrap();
        (1..=count).rfind(|round| self.start_of(*round) <= now).unwrap_or(1)
    }

    fn show(&self) -> Value {
        let units: u64 = self.live().map(quantity).sum();
        let rows = self.wins.iter().filter(|win| win["code"].is_string()).count() as u64;
        let won = if self.twist == Twist::CountsWinsAsUnits { rows } else { units };
        let round = self.round_at(SystemTime::now());
        let mut shown = self.definition.clone();
        shown["won"] = won.into();
        shown["held"] = if shown["hold_seconds"].is_null() { 0 } else { won }.into();
        shown["remaining"] = shown["stock"].as_u64().unwrap().saturating_sub(won).into();
        shown["issued"] = rows.saturating_sub(u64::from(self.twist == Twist::LedgerLacksARow)).into();
        shown["round"] = json!({"number": round, "opens_at": time(self.start_of(round))});
        shown
    }

    /// Pages have 7 coupons.
    fn list(&self, after: usize) -> Value {
        let mut coupons: Vec<Value> = self.wins.iter().skip(after).take(7).cloned().collect();
        coupons.retain(|win| {
            win["code"].is_string() && (self.twist != Twist::ListsNoThirdRank || win["rank"] != 3)
        });
        for coupon in coupons.iter_mut().filter(|coupon| coupon["rank"] == 3) {
            match self.twist {
                Twist::ListsAnotherChoice => coupon["choice"]["store"] = "elsewhere".into(),
                Twist::ListsAnotherFact => coupon["facts"]["grade"] = "other".into(),
                _ => {}
            }
        }
        json!({"coupons": coupons, "next": (after + 7 < self.wins.len()).then_some(after + 7)})
    }

    fn claim(&mut self, claim: &Value, key: &str) -> (u16, Value) {
        let (now, facts) = (SystemTime::now(), &claim["facts"]);
        let is_eligible = self.definition["require"]["grade"].as_array().unwrap().contains(&facts["grade"]);
        if (!is_eligible && self.twist != Twist::IgnoresRequire) || self.twist == Twist::RefusesEligibleUsers
        {
            return (403, json!({"type": "urn:dibs:problem:not_eligible"}));
        }
        if now < self.start_of(1) {
            return (425, json!({"verdict": "not_open"}));
        }
        let (round, count) = (self.round_at(now), self.wins.len());
        let mut win = json!({"verdict": "won", "state": "won", "user": claim["user"], "key": key, "round": round,
            "rank": count + 1, "round_rank": self.wins.iter().filter(|win| win["round"] == round).count() + 1,
            "choice": claim["choice"], "quantity": claim["quantity"], "facts": {"grade": facts["grade"]}, "sent_facts": facts,
            "code": self.definition["hold_seconds"].is_null().then(|| format!("CODE-{count}")),
            "claim": {"offset": count}, "claimed_at": time(now)});
        let same: &[&str] =
            if key.is_empty() { &["user", "round", "choice", "quantity"] } else { &["user", "key"] };
        let earlier = self.wins.iter().find(|earlier| same.iter().all(|field| earlier[field] == win[field]));
        if let Some(mut earlier) = earlier.filter(|_| self.twist != Twist::ForgetsRetries).cloned() {
            earlier["verdict"] = "already_won".into();
            return (200, earlier);
        }
        if let Some(refusal) = self.refuse(&win, round) {
            if self.twist == Twist::CancelsAWin && count > 0 {
                self.wins[0]["state"] = "cancelled".into();
            }
            return refusal;
        }
        match self.twist {
            Twist::GivesFewerUnits => win["quantity"] = 1.into(),
            Twist::ShowsTheNextRound if count == 2 => win["round"] = (round + 1).into(),
            Twist::RepeatsARoundRank if count == 2 => win["round_rank"] = 2.into(),
            Twist::SkipsARank if count >= 2 => win["rank"] = (count + 2).into(),
            _ => {}
        }
        self.wins.push(win.clone());
        (201, win)
    }

    fn refuse(&self, win: &Value, round: u64) -> Option<(u16, Value)> {
        for limit in self.definition["limits"].as_array().unwrap() {
            let per: Vec<&str> =
                limit["per"].as_array().unwrap().iter().map(|key| key.as_str().unwrap()).collect();
            let is_personal = per.contains(&"user") || per.contains(&"device");
            let max = limit["max"]
                .as_u64()
                .or_else(|| limit["max"][win["choice"]["store"].as_str()?].as_u64())
                .unwrap();
            let max = match self.twist {
                Twist::Exceeds(key) if per.contains(&key) => max + 2,
                Twist::RefusesEarly(key) if per.contains(&key) => max - 2,
                Twist::Restocks if !is_personal => max + 2,
                Twist::WaitlistsWithCapacity if !is_personal => max - 2,
                _ => max,
            };
            let is_ignored = |key: &str| key == "round" && self.twist == Twist::KeepsCountersOfEarlierRounds;
            let is_same = |other: &&Value| {
                per.iter().all(|key| is_ignored(key) || value_of(other, key) == value_of(win, key))
            };
            let amount = |win: &Value| if limit["counts"] == "wins" { 1 } else { quantity(win) };
            if self.live().filter(is_same).map(amount).sum::<u64>() + amount(win) <= max {
                continue;
            }
            let has_next = per.contains(&"round") && self.definition["rounds"]["count"] != round;
            let per = if self.twist == Twist::NamesAnUnknownLimit { vec!["moon"] } else { per };
            let verdict = if is_personal { "limit_reached" } else { "sold_out" };
            return Some(match self.twist {
                Twist::WaitlistsWithCapacity if !is_personal => (202, json!({"verdict": "waitlisted"})),
                _ => (
                    409,
                    json!({"verdict": verdict, "limit": {"per": per}, "next_round": has_next.then_some(round + 1)}),
                ),
            });
        }
        let stock = self.definition["stock"].as_u64().unwrap();
        let stock = match self.twist {
            Twist::ExceedsTheStock => stock + 2,
            Twist::RefusesWithStockLeft => stock - 2,
            _ => stock,
        };
        let is_full = self.live().map(quantity).sum::<u64>() + quantity(win) > stock;
        is_full.then(|| (409, json!({"verdict": "sold_out", "limit": {"per": []}})))
    }
}
