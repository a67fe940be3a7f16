//! Parts, reductions and corrections in the twin. It knows combinations only by their names.

use std::collections::{BTreeMap, BTreeSet};

use dibs_decide::Status;
use dibs_model::{
    Brake, Command, Keys, Setting, SpecChange, When, allotment::Reach, campaign::Value as SettingValue,
};
use serde_json::{Value, json};

use super::{Asked, Target, Twin, is_personal, keys_of, max_of};

type Values = BTreeMap<String, String>;

fn is_within(part: &Keys, values: &Values) -> bool {
    part.iter().all(|(name, value)| values.get(name).is_some_and(|own| own == value))
}

impl Twin {
    /// Whether the parts that have these values have ended. `None` if none of them is stopped.
    pub(super) fn stop(&self, values: &Values) -> Option<bool> {
        self.stops.iter().filter(|(part, _)| is_within(part, values)).map(|(_, has_ended)| *has_ended).max()
    }

    pub(super) fn round_to_claim(&self) -> i64 {
        let is_between = self.begun() == 0 || self.now >= self.round_end(self.begun());
        self.begun() + i64::from(is_between && self.number("/campaign_rounds/count") > 0)
    }

    pub(super) fn brake(&mut self, brake: &Brake) -> &'static str {
        let (per, has_ended) = match brake {
            Brake::Reduce { units, per } => {
                let verdict = self.restock(-(*units as i64), per, None);
                self.reached.extend((verdict == "restocked").then_some("a reduction"));
                return if verdict == "restocked" { "done" } else { verdict };
            }
            Brake::Resize { difference, per, reach } => {
                let verdict = self.restock(*difference, per, Some(*reach));
                self.reached
                    .extend((verdict == "restocked" && *reach == Reach::Row).then_some("a resized row"));
                return if verdict == "restocked" { "done" } else { verdict };
            }
            Brake::SetQuantity { quantity, per, when, .. } => {
                return self.set_quantity(Some(*quantity), per, *when);
            }
            Brake::FollowLimit { per, when, .. } => return self.set_quantity(None, per, *when),
            Brake::PausePart { per } => (per, Some(false)),
            Brake::ClosePart { per } => (per, Some(true)),
            Brake::ResumePart { per } => (per, None),
            _ => unreachable!("the other twin has it"),
        };
        let rounds = self.round_to_claim().max(1)..=self.number("/campaign_rounds/count");
        let values: Values = per.iter().map(|(name, value)| (name.into(), value.into())).collect();
        match has_ended {
            _ if self.is_over() => return "closed",
            _ if per.get("round").is_some_and(|round| !rounds.contains(&round.parse().unwrap())) => {
                return "invalid_wish";
            }
            None | Some(false) if self.stop(&values) == Some(true) => return "closed",
            None if self.stops.keys().any(|part| part != per && is_within(part, &values)) => {
                return "conflict";
            }
            None => _ = self.stops.remove(per),
            Some(has_ended) => _ = self.stops.insert(per.clone(), has_ended),
        }
        if has_ended == Some(true) {
            self.reached.insert("an ended part");
            for asked in self.waitlist.extract_if(.., |asked| is_within(per, &asked.keys)) {
                self.left.push(asked);
            }
        }
        self.serve();
        "done"
    }

    /// Without a quantity, the row follows its limit again.
    fn set_quantity(&mut self, quantity: Option<u64>, per: &Keys, when: Option<When>) -> &'static str {
        let mut keys: Values = per.iter().map(|(name, value)| (name.into(), value.into())).collect();
        if self.is_over() {
            return "closed";
        }
        if let Some(When::Number(round)) = when {
            if i64::from(round) > self.number("/campaign_rounds/count") {
                return "invalid_wish";
            }
            if self.now >= self.round_end(round.into()) {
                return "closed";
            }
            keys.insert("round".into(), round.to_string());
        }

        let shared = Vec::from_iter(
            self.limits().into_iter().map(|(_, limit)| limit).filter(|limit| !is_personal(limit)),
        );
        let has_keys = |limit: &&Value| {
            keys_of(limit).len() == keys.len() && keys_of(limit).iter().all(|key| keys.contains_key(*key))
        };
        let Some(quantity) = quantity else {
            let is_whole_round = per.is_empty() && !shared.iter().any(|limit| has_keys(&limit));
            let is_meant =
                |limit: &&Value| has_keys(limit) || is_whole_round && keys_of(limit).contains(&"round");
            let limits = Vec::from_iter(shared.iter().filter(is_meant));
            return if limits.is_empty() && !is_whole_round {
                "invalid_wish"
            } else {
                self.follow(&limits, &keys)
            };
        };
        let per_round = shared
            .iter()
            .filter(|limit| keys_of(limit).contains(&"round") && per.is_empty() && quantity == 0);
        let smallest = per_round.min_by_key(|limit| self.rows_of(limit, &keys).len());
        let Some(limit) = shared.iter().find(has_keys).or(smallest) else { return "invalid_wish" };

        let rows = self.rows_of(limit, &keys);
        if rows.iter().any(|row| quantity < self.counter(limit, row).1) {
            return "conflict";
        }
        self.upgrade();
        for row in rows {
            self.set_row(limit, row, quantity);
        }
        self.reached.insert("an own quantity");
        self.serve();
        "done"
    }

    fn follow(&mut self, limits: &[&Value], keys: &Values) -> &'static str {
        let mut own = Vec::new();
        for limit in limits {
            for row in self.rows_of(limit, keys) {
                let (max, used, _) = self.counter(limit, &row);
                let of_limit = max_of(limit, &row.keys) + self.units_on_top(limit, &row);
                if self.has_own_quantity(limit, &row) || max != of_limit {
                    if used > of_limit {
                        return "conflict";
                    }
                    own.push(row.keys);
                }
            }
        }

        if !own.is_empty() {
            self.upgrade();
            self.restocks.iter_mut().for_each(|(target, _)| target.undone.extend(own.clone()));
            self.reached.insert("a row that follows its limit again");
            self.serve();
        }
        "done"
    }

    /// The rows of a limit that have these values.
    fn rows_of(&self, limit: &Value, given: &Values) -> Vec<Asked> {
        let mut rows = vec![given.clone()];
        for key in keys_of(limit).into_iter().filter(|key| !given.contains_key(*key)) {
            let values = self.create["campaign_choices"][key].as_array().unwrap();
            let with = |row: &Values, value: &Value| {
                row.clone().into_iter().chain([(key.into(), value.as_str().unwrap().into())]).collect()
            };
            rows = rows.iter().flat_map(|row| values.iter().map(|value| with(row, value))).collect();
        }
        rows.into_iter().map(|keys| Asked { keys, key: String::new(), quantity: 1, number: 0 }).collect()
    }

    fn set_row(&mut self, limit: &Value, row: Asked, quantity: u64) {
        let difference = quantity as i64 - self.counter(limit, &row).0 as i64;
        self.restocks.push((self.target(row.keys.clone(), row.keys.into_keys().collect()), difference));
    }

    fn has_own_quantity(&self, limit: &Value, row: &Asked) -> bool {
        let is_of_row = |target: &Target| {
            target.includes(&keys_of(limit))
                && !target.is_undone_for(&keys_of(limit), &row.keys)
                && row.keys.iter().all(|(key, value)| target.keys.get(key) == Some(value))
        };
        self.is_upgraded && self.restocks.iter().any(|(target, _)| is_of_row(target))
    }

    /// The keys of each limit per round, with the rounds that an own quantity has left without units.
    fn holidays(&self) -> Vec<(Value, Values)> {
        let mut holidays = Vec::new();
        for (_, limit) in self
            .limits()
            .into_iter()
            .filter(|(_, limit)| !is_personal(limit) && keys_of(limit).contains(&"round"))
        {
            for round in 1..=self.number("/campaign_rounds/count") {
                let keys = Values::from([("round".into(), round.to_string())]);
                let rows = self.rows_of(&limit, &keys);
                if rows.iter().all(|row| self.counter(&limit, row).0 == 0)
                    && rows.iter().any(|row| self.has_own_quantity(&limit, row))
                {
                    holidays.push((limit["per"].clone(), keys));
                }
            }
        }
        holidays
    }

    /// Turns what differs from its limit into own quantities.
    pub(super) fn upgrade(&mut self) {
        if self.is_upgraded {
            return;
        }

        let mut own = BTreeMap::new();
        for (_, limit) in self.limits() {
            let per = keys_of(&limit);
            for (target, _) in self.restocks.iter().filter(|(target, _)| target.includes(&per)) {
                let keys =
                    Values::from_iter(per.iter().map(|key| ((*key).into(), target.keys[*key].clone())));
                let asked = Asked { keys: keys.clone(), key: String::new(), quantity: 1, number: 0 };
                own.insert(keys, self.counter(&limit, &asked).0 as i64 - max_of(&limit, &asked.keys) as i64);
            }
        }

        own.retain(|_, difference| *difference != 0);
        let restock =
            |(keys, units): (Values, i64)| (self.target(keys.clone(), keys.into_keys().collect()), units);
        self.restocks = own.into_iter().map(restock).collect();
        (self.is_upgraded, self.was_resized) = (true, true);
    }

    /// Whether the stock and each limit of the target have so many free units.
    pub(super) fn can_lose(&self, units: u64, target: &Target) -> bool {
        let asked = Asked { keys: target.keys.clone(), key: String::new(), quantity: units, number: 0 };
        let limits = self.limits();
        let mut lowered = limits.iter().filter(|(_, limit)| target.includes(&keys_of(limit)));
        lowered.all(|(_, limit)| {
            let (max, used, _) = self.counter(limit, &asked);
            used + units <= max && (units < max || !keys_of(limit).is_empty())
        })
    }

    pub(super) fn correct(&mut self, change: &SpecChange) -> &'static str {
        let mut changed = self.create.clone();
        for (setting, value) in change.values() {
            let SettingValue::Text(json) = value else { unreachable!("it is JSON") };
            let prefix = if *setting == Setting::ChoiceTimes { "" } else { "campaign_" };
            changed[format!("{prefix}{}", setting.name())] = json.parse().unwrap();
        }
        if Command::decode(changed.to_string().as_bytes()).is_err()
            || self.last_claimed_round().is_some()
                && !(self.keeps_the_past(&changed) && self.keeps_times(&changed))
        {
            return "conflict";
        }
        self.reached.extend((changed != self.create && !self.wins.is_empty()).then_some("a correction"));
        self.reached.extend((changed["choice_times"] != self.create["choice_times"]).then_some("new times"));
        let is_new_limit = changed["campaign_limits"] != self.create["campaign_limits"];
        let has_own = self.is_upgraded && self.restocks.iter().any(|(target, _)| !target.required.is_empty());
        self.reached.extend((is_new_limit && has_own).then_some("an own quantity under a new limit"));
        let holidays = if changed == self.create { Vec::new() } else { self.holidays() };
        self.create = changed;
        for (per, round) in holidays {
            let Some((_, limit)) = self.limits().into_iter().find(|(_, limit)| limit["per"] == per) else {
                continue;
            };
            for row in self.rows_of(&limit, &round) {
                if !self.has_own_quantity(&limit, &row) {
                    self.set_row(&limit, row, 0);
                }
            }
        }
        for index in (0..self.restocks.len()).filter(|_| !self.is_upgraded).collect::<Vec<_>>() {
            if self.restocks[index].0.keys.get("store").is_some_and(|store| !self.has_store(store)) {
                self.restocks[index].0.keys.remove("store");
            }
        }
        for index in 0..self.wins.len() {
            let has_returned = self.wins[index].status == Status::Expired && self.wins[index].is_issued;
            if !has_returned {
                self.wins[index].end = self.expiry(&self.wins[index].asked);
            }
        }
        self.serve();
        "done"
    }

    pub(super) fn has_store(&self, store: &str) -> bool {
        self.create["campaign_choices"]["store"].as_array().unwrap().contains(&json!(store))
    }

    fn last_claimed_round(&self) -> Option<i64> {
        self.wins
            .iter()
            .map(|win| win.asked.keys["round"].parse().unwrap())
            .chain(self.last_round_with_waitlist)
            .max()
    }

    pub(super) fn is_claimed(&self, name: &str, value: &str) -> bool {
        let mut claims = self.wins.iter().map(|win| &win.asked).chain(&self.waitlist).peekable();
        claims.peek().is_none() || claims.any(|asked| asked.keys[name] == value)
    }

    fn keeps_the_past(&self, changed: &Value) -> bool {
        let list = |json: &Value| json.as_array().unwrap().clone();
        let (old, new) = (list(&self.create["campaign_limits"]), list(&changed["campaign_limits"]));
        let facts = |limits: &[Value]| {
            BTreeSet::from_iter(
                limits
                    .iter()
                    .flat_map(keys_of)
                    .filter(|key| ["device", "card", "region"].contains(key))
                    .map(String::from),
            )
        };
        let claimed = |name: &str, all: &Value| {
            Vec::from_iter(
                list(all).into_iter().filter(|value| self.is_claimed(name, value.as_str().unwrap())),
            )
        };
        let values = |name: &str| claimed(name, &self.create["campaign_choices"][name]);
        let is_kept = |(old, new): (&Value, &Value)| {
            (keys_of(old), &old["counts"]) == (keys_of(new), &new["counts"])
                && self.wins.iter().all(|win| {
                    let max = self.counter(new, &win.asked).0;
                    let same = self
                        .wins
                        .iter()
                        .filter(|own| own.status.is_live() && own.asked.has_same(&win.asked, &keys_of(new)));
                    let used: u64 =
                        same.map(|own| if new["counts"] == "wins" { 1 } else { own.asked.quantity }).sum();
                    used <= max || self.counter(old, &win.asked).0 <= max
                })
        };
        ["store", "item"].iter().all(|name| {
            values(name).iter().all(|value| list(&changed["campaign_choices"][name]).contains(value))
        }) && (old.len(), facts(&old)) == (new.len(), facts(&new))
            && old.iter().zip(&new).all(is_kept)
    }
}
