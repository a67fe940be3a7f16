//! The rules of an allotment again, as simply as possible: every counter is a sum over all wins.

mod brakes;
mod grants;
mod pace;
mod times;

use std::collections::{BTreeMap, BTreeSet};

use dibs_decide::{Campaign, Status};
use dibs_model::{ClaimParams, Command, Counter, Keys, Shortage, Verdict, allotment::Reach};
use serde_json::{Value, json};

use crate::twin::meter::Meter;

/// A claim with a value for every key that a limit can name.
#[derive(Clone)]
struct Asked {
    keys: BTreeMap<String, String>,
    key: String,
    quantity: u64,
    /// Number of the claim among all.
    number: usize,
}

struct TwinWin {
    asked: Asked,
    status: Status,
    is_issued: bool,
    deadline: i64,
    end: i64,
    /// Index of the win that it has replaced.
    replaces: Option<usize>,
    /// Whether its owner has got a new one in its place.
    is_reissued: bool,
}

/// What a restock changes: the stock and every limit that has only these keys.
struct Target {
    keys: BTreeMap<String, String>,
    /// Keys by which a limit must count. The stock counts by none.
    required: Vec<String>,
    /// The limits at that time. Under rules 12, later ones do not change its rows.
    limits: Vec<Value>,
}

impl Target {
    fn includes(&self, per: &[&str]) -> bool {
        per.iter().all(|key| self.keys.contains_key(*key))
            && self.required.iter().all(|key| per.contains(&&**key))
    }
}

pub(super) struct Twin {
    create: Value,
    now: i64,
    /// The round of the last claim or `open`.
    round: i64,
    last_round_with_waitlist: Option<i64>,
    claims: usize,
    meter: Meter,
    wins: Vec<TwinWin>,
    waitlist: Vec<Asked>,
    /// Claims that have left the waitlist. A key is kept only if the claim left before its round ended.
    left: Vec<Asked>,
    restocks: Vec<(Target, i64)>,
    was_resized: bool,
    is_upgraded: bool,
    /// The stopped parts, and whether each has ended.
    stops: BTreeMap<Keys, bool>,
    pub(super) reached: BTreeSet<&'static str>,
}

impl Asked {
    fn is_of(&self, user: &str) -> bool {
        self.keys["user"] == user
    }

    fn has_same(&self, other: &Asked, keys: &[&str]) -> bool {
        keys.iter().all(|key| self.keys[*key] == other.keys[*key])
    }
}

fn keys_of(limit: &Value) -> Vec<&str> {
    limit["per"].as_array().unwrap().iter().map(|key| key.as_str().unwrap()).collect()
}

fn max_of(limit: &Value, keys: &BTreeMap<String, String>) -> u64 {
    let named =
        keys_of(limit).into_iter().filter(|key| *key != "week").find_map(|key| limit["max"].get(&keys[key]));
    limit["max"].as_u64().or_else(|| named.unwrap_or(&limit["max"]["*"]).as_u64()).unwrap()
}

fn is_personal(limit: &Value) -> bool {
    keys_of(limit).iter().any(|key| ["user", "device", "card"].contains(key))
}

fn time_keys(round: i64) -> [(String, String); 2] {
    [("round".into(), round.to_string()), ("week".into(), ((round + 1) / 2).to_string())]
}

impl Twin {
    pub(super) fn new(create: &Value) -> Twin {
        let (wins, waitlist, left, restocks, stops, reached) = Default::default();
        Twin {
            create: create.clone(),
            now: 0,
            round: 0,
            last_round_with_waitlist: None,
            claims: 0,
            meter: Meter::default(),
            wins,
            waitlist,
            left,
            restocks,
            was_resized: create["rules"].as_u64() >= Some(12),
            is_upgraded: create["rules"].as_u64() >= Some(12),
            stops,
            reached,
        }
    }

    fn number(&self, name: &str) -> i64 {
        self.create.pointer(name).and_then(Value::as_i64).unwrap_or(0)
    }

    fn begun(&self) -> i64 {
        (1..=self.number("/campaign_rounds/count"))
            .filter(|round| 1_000 + (round - 1) * 5_000 <= self.now)
            .count() as i64
    }

    fn round_end(&self, round: i64) -> i64 {
        if round == 0 {
            i64::MAX
        } else {
            1_000 + (round - 1) * 5_000 + self.number("/campaign_rounds/open_seconds") * 1_000
        }
    }

    fn valid_until(&self) -> i64 {
        self.create["valid_until"].as_i64().unwrap_or(i64::MAX)
    }

    /// The stock and `per_user_limit` are limits too.
    fn limits(&self) -> Vec<(Counter, Value)> {
        let listed = (0..).zip(self.create["campaign_limits"].as_array().unwrap().clone());
        let mut all: Vec<_> = listed.map(|(index, limit)| (Counter::Limit(index), limit)).collect();
        all.push((Counter::Stock, json!({"per": [], "max": self.number("/stock")})));
        if self.number("/per_user_limit") > 0 {
            all.push((Counter::PerUser, json!({"per": ["user"], "max": self.number("/per_user_limit")})));
        }
        all
    }

    fn counts_for_owner(&self, win: &TwinWin) -> bool {
        match win.status {
            Status::Cancelled => {
                win.is_issued && !win.is_reissued && self.create["claim_again_after_cancel"] == false
            }
            Status::Expired => win.is_issued && self.create["unused_coupons"] == "forfeit",
            _ => true,
        }
    }

    /// Maximum and use of the counter that a claim touches, and what the claim needs.
    fn counter(&self, limit: &Value, asked: &Asked) -> (u64, u64, u64) {
        let per = keys_of(limit);
        let amount = |asked: &Asked| if limit["counts"] == "wins" { 1 } else { asked.quantity };
        let counts = |win: &&TwinWin| {
            if is_personal(limit) { self.counts_for_owner(win) } else { win.status.is_live() }
        };
        let used = self
            .wins
            .iter()
            .filter(counts)
            .filter(|win| win.asked.has_same(asked, &per))
            .map(|win| amount(&win.asked));
        let earlier = |target: &Target| target.limits.iter().find(|old| old["per"] == limit["per"]).cloned();
        let raises = |target: &Target| {
            target.includes(&per)
                && per.iter().all(|key| target.keys[*key] == asked.keys[*key])
                && (!self.is_upgraded || earlier(target).is_some())
        };
        let restocks = || self.restocks.iter().filter(|(target, _)| raises(target));
        let restocked: i64 = restocks().map(|(_, units)| units).sum();

        let first_limit =
            restocks().next().filter(|_| self.is_upgraded).and_then(|(target, _)| earlier(target));
        let max = max_of(first_limit.as_ref().unwrap_or(limit), &asked.keys);
        (max.saturating_add_signed(restocked), used.sum(), amount(asked))
    }

    fn full(&self, asked: &Asked) -> Vec<(Counter, Value)> {
        let is_full = |(_, limit): &(Counter, Value)| {
            let (max, used, needed) = self.counter(limit, asked);
            used + needed > max
        };
        self.limits().into_iter().filter(is_full).collect()
    }

    fn win(&mut self, asked: Asked) -> u32 {
        let is_first = self.first_queued().is_none();
        let end = self.expiry(&asked);
        self.wins.push(TwinWin {
            asked,
            status: Status::Queued,
            is_issued: false,
            deadline: 0,
            end,
            replaces: None,
            is_reissued: false,
        });
        if is_first {
            self.admit_first();
        }
        self.wins.len() as u32
    }

    fn have_wins_ended(&self) -> bool {
        let ends_with_round = self.create["hold_for_round"] == true || self.create["valid_for_round"] == true;
        ends_with_round && self.now >= self.round_end(self.round)
    }

    fn serve(&mut self) {
        if self.begun() != self.round || self.now >= self.valid_until() || self.have_wins_ended() {
            return;
        }
        while let Some(place) = self.waitlist.iter().position(|asked| self.can_be_served(asked)) {
            let asked = self.waitlist.remove(place);
            self.reached.extend((place > 0).then_some("a claim that is passed"));
            if self.full(&asked).is_empty() {
                self.reached.insert("a promotion");
                self.win(asked);
            } else {
                self.reached.insert("a claim that is dropped");
                self.left.push(asked);
            }
        }
    }

    fn catch_up(&mut self) {
        self.end_expired_places();
        let (is_new_round, returns) = (self.begun() > self.round, self.create["unused_coupons"] != "keep");
        while is_new_round && self.expire_first() {}
        for win in &mut self.wins {
            let has_ended = win.status == Status::Won && returns && win.end <= self.now;
            self.reached.extend(has_ended.then_some("a return"));
            if has_ended
                || win.status == Status::Reserved && is_new_round && win.deadline.min(win.end) < self.now
            {
                win.status = Status::Expired;
            }
        }
        if is_new_round || self.have_wins_ended() {
            self.left.extend(self.waitlist.drain(..).map(|asked| Asked { key: String::new(), ..asked }));
            self.round = self.begun();
        }
        self.serve();
    }

    /// Applies a command, and fails unless `decide` has given the same verdict.
    pub(super) fn check(&mut self, now: i64, command: &Command<'_>, verdict: Verdict) {
        self.now = now;
        if matches!(command, Command::Claim { .. } | Command::Open) {
            self.catch_up();
        }
        let expected = match command {
            Command::Claim { user, key, params } => self.claim(user, key, params.as_ref().unwrap(), verdict),
            Command::Cancel { user, rank, .. } => self.cancel(user, *rank),
            Command::Confirm { user, rank, .. } => self.confirm(user, *rank),
            Command::Expire { rank } => self.expire(*rank as usize - 1),
            Command::Redeem { rank, .. } => self.redeem(*rank as usize - 1),
            Command::Unredeem { rank, .. } => self.unredeem(*rank as usize - 1),
            Command::Restock { units, per, .. } => self.restock(*units as i64, per, None),
            Command::Brake { brake, .. } => self.brake(brake),
            Command::Change { change, .. } => self.correct(change),
            Command::Grant { user, grant, .. } => self.grant(user, grant),
            Command::Dequeue => self.dequeue(),
            _ => "done",
        };
        assert_eq!(verdict.name(), expected, "{command:?} at {now}: {verdict:?}");
    }

    fn is_over(&self) -> bool {
        self.now >= self.round_end(self.number("/campaign_rounds/count"))
    }

    fn claim(&mut self, user: &str, key: &str, params: &ClaimParams, verdict: Verdict) -> &'static str {
        self.claims += 1;
        let given = params
            .choice
            .iter()
            .chain(params.facts.iter())
            .map(|(name, value)| (name.to_string(), value.to_string()));
        let keys = given.chain(time_keys(self.round)).chain([("user".into(), user.into())]).collect();
        let asked = Asked { keys, key: key.into(), quantity: params.quantity.into(), number: self.claims };
        let is_between = self.now < 1_000 || self.now >= self.round_end(self.round);
        let is_same = |other: &Asked| {
            other.has_same(&asked, &["user", "round", "store", "item"]) && other.quantity == asked.quantity
        };
        let has_same_params =
            |other: &Asked| other.has_same(&asked, &["store", "item"]) && other.quantity == asked.quantity;
        let has_key = |other: &Asked| !key.is_empty() && other.is_of(user) && other.key == key;
        let is_repeated = |win: &TwinWin| {
            key.is_empty() && !is_between && is_same(&win.asked) && self.counts_for_owner(win)
        };
        let is_listed = |(name, value): (&str, &str)| {
            self.create["campaign_choices"][name].as_array().unwrap().contains(&json!(value))
        };
        if !params.choice.iter().all(is_listed) {
            return "invalid_wish";
        }
        let full = self.full(&asked);
        if let Verdict::Full(shortage) | Verdict::LimitReached(shortage) = verdict {
            self.check_shortage(&asked, shortage);
        }
        let stop = self.stop(&asked.keys);
        let rivals = self.waitlist.iter().filter(|other| other.has_same(&asked, &["store", "item"])).count();
        match self.waitlist.iter().find(|other| other.is_of(user)) {
            _ if params.quantity > self.number("/max_quantity") as u32 => "invalid_wish",
            _ if self.wins.iter().any(|win| has_key(&win.asked) && !has_same_params(&win.asked)) => {
                "idempotency_key_reused"
            }
            _ if self.wins.iter().any(|win| has_key(&win.asked) || is_repeated(win)) => "already_won",
            _ if self.left.iter().any(has_key) => "cancelled",
            _ if self.is_over() || self.now >= self.valid_until() || self.has_closed(&asked) => "closed",
            _ if is_between || self.now < self.latest(&asked, "opens_at") => "not_open",
            Some(own) if has_key(own) && has_same_params(own) => "waitlisted",
            Some(own) if has_key(own) => "idempotency_key_reused",
            _ if stop == Some(false) => "paused",
            _ if full.iter().any(|(_, limit)| is_personal(limit)) => "limit_reached",
            _ if self.has_zero_limit(&asked) && self.next_round(&asked).is_some() => "not_open",
            _ if stop == Some(true) => "sold_out",
            _ if full.is_empty() => {
                assert_eq!(verdict, Verdict::Won { rank: self.win(asked) });
                "won"
            }
            _ if self.was_resized && self.has_zero_limit(&asked) => "sold_out",
            Some(own) if is_same(own) => "waitlisted",
            None if rivals < self.number("/waitlist") as usize => {
                self.waitlist.push(asked);
                self.last_round_with_waitlist = Some(self.round);
                "waitlisted"
            }
            _ => "sold_out",
        }
    }

    fn check_shortage(&self, asked: &Asked, shortage: Shortage) {
        let full = self.full(asked);
        let (max, used, _) = match full.iter().find(|(counter, _)| *counter == shortage.counter) {
            Some((_, limit)) => self.counter(limit, asked),
            None if matches!(shortage.counter, Counter::Part { .. })
                && self.stop(&asked.keys) == Some(true) =>
            {
                (0, 0, 0)
            }
            None => panic!("{shortage:?} names a counter that has room"),
        };
        assert_eq!((u64::from(shortage.max), u64::from(shortage.left)), (max, max.saturating_sub(used)));
        assert_eq!(i64::from(shortage.next_round), self.next_round(asked).unwrap_or(0));
    }

    fn latest_win(&self, user: &str) -> Option<usize> {
        self.wins.iter().rposition(|win| win.asked.is_of(user))
    }

    /// Whether one of these claims is later than the latest win of the user.
    fn has_later(&self, claims: &[Asked], user: &str) -> bool {
        let won = self.latest_win(user).map_or(0, |index| self.wins[index].asked.number);
        claims.iter().any(|asked| asked.is_of(user) && asked.number > won)
    }

    fn own_win(&self, user: &str, rank: Option<u32>) -> Option<usize> {
        let ranked = |rank: u32| {
            Some(rank as usize - 1).filter(|i| self.wins.get(*i).is_some_and(|win| win.asked.is_of(user)))
        };
        rank.map_or(self.latest_win(user), ranked)
    }

    fn cancel(&mut self, user: &str, rank: Option<u32>) -> &'static str {
        if rank.is_none()
            && (self.waitlist.iter().any(|asked| asked.is_of(user))
                || self.latest_win(user).is_some() && self.has_later(&self.left, user))
        {
            let place = self.waitlist.iter().position(|asked| asked.is_of(user));
            self.claims += 1;
            self.left.extend(place.map(|place| Asked { number: self.claims, ..self.waitlist.remove(place) }));
            return "cancelled";
        }
        let Some(index) = self.own_win(user, rank) else { return "no_such_win" };
        match self.wins[index].status {
            Status::Redeemed => "in_use",
            Status::Expired => "expired",
            Status::Cancelled => "cancelled",
            Status::Queued | Status::Reserved | Status::Won => {
                self.wins[index].status = Status::Cancelled;
                self.serve();
                "cancelled"
            }
        }
    }

    fn confirm(&mut self, user: &str, rank: Option<u32>) -> &'static str {
        let index =
            self.own_win(user, rank).filter(|_| rank.is_some() || !self.has_later(&self.waitlist, user));
        let Some((index, win)) = index.map(|index| (index, &mut self.wins[index])) else {
            return "no_such_win";
        };
        match win.status {
            Status::Queued => "queued",
            Status::Reserved if win.deadline.min(win.end) < self.now => self.expire(index),
            Status::Reserved if win.end <= self.now => "coupon_expired",
            Status::Reserved => {
                (win.status, win.is_issued) = (Status::Won, true);
                "confirmed"
            }
            Status::Won | Status::Redeemed => "confirmed",
            Status::Expired => "expired",
            Status::Cancelled => "no_such_win",
        }
    }

    fn expire(&mut self, index: usize) -> &'static str {
        let is_overdue =
            |win: &&mut TwinWin| win.status == Status::Reserved && win.deadline.min(win.end) < self.now;
        let Some(win) = self.wins.get_mut(index).filter(is_overdue) else { return "not_expired" };
        win.status = Status::Expired;
        self.serve();
        "expired"
    }

    fn redeem(&mut self, index: usize) -> &'static str {
        let used: u64 =
            self.wins.iter().filter(|win| win.status == Status::Redeemed).map(|win| win.asked.quantity).sum();
        let (most, from) = (self.number("/max_redemptions") as u64, self.number("/campaign_valid_from"));
        let from = self.wins.get(index).map_or(from, |win| from.max(self.latest(&win.asked, "valid_from")));
        let Some(win) = self.wins.get_mut(index) else { return "no_such_win" };
        match win.status {
            Status::Expired if win.is_issued => "coupon_expired",
            Status::Won if win.end <= self.now => "coupon_expired",
            Status::Won if self.now < from => "not_yet_valid",
            Status::Won if most > 0 && used + win.asked.quantity > most => {
                self.reached.insert("the last redemption");
                "sold_out"
            }
            Status::Won => {
                win.status = Status::Redeemed;
                "redeemed"
            }
            Status::Redeemed => "already_redeemed",
            Status::Queued | Status::Reserved => "unconfirmed",
            Status::Cancelled | Status::Expired => "no_such_win",
        }
    }

    fn unredeem(&mut self, index: usize) -> &'static str {
        match self.wins.get_mut(index) {
            Some(win) if win.status == Status::Redeemed => {
                win.status = Status::Won;
                "unredeemed"
            }
            Some(win) if win.status == Status::Won => "not_redeemed",
            _ => "no_such_win",
        }
    }

    fn target(&self, keys: BTreeMap<String, String>, required: Vec<String>) -> Target {
        Target { keys, required, limits: self.limits().into_iter().map(|(_, limit)| limit).collect() }
    }

    /// Only a resize has a `reach`.
    fn restock(&mut self, units: i64, per: &Keys, reach: Option<Reach>) -> &'static str {
        let next = self.round_to_claim();
        let round = per.get("round").map_or(next, |round| round.parse().unwrap());
        let given = per.iter().map(|(name, value)| (name.to_string(), value.to_string()));
        let keys: BTreeMap<_, _> =
            given.chain(time_keys(round).into_iter().filter(|_| !per.is_empty())).collect();
        let limits = self.limits();
        let raised = || {
            limits
                .iter()
                .map(|(_, limit)| keys_of(limit))
                .filter(|per| per.iter().all(|key| keys.contains_key(*key)))
        };
        let is_used =
            |name: &str| raised().any(|per| per.contains(&name) || name == "round" && per.contains(&"week"));
        if self.is_over() {
            return "closed";
        }
        if units < 0 && self.now < 1_000 && reach.is_none() {
            return "conflict";
        }
        if round < next
            || !per.names().all(is_used)
            || per.get("store").is_some_and(|store| !self.has_store(store))
        {
            return "invalid_wish";
        }
        let required = per.names().filter(|_| reach == Some(Reach::Row)).map(String::from).collect();
        let target = self.target(keys.clone(), required);
        if !raised().any(|per| target.includes(&per)) {
            return "invalid_wish";
        }
        if units < 0 && !self.can_lose(units.unsigned_abs(), &target) {
            return "conflict";
        }
        self.restocks.push((target, units));
        self.was_resized |= reach.is_some();
        self.serve();
        "restocked"
    }

    /// Compares what verdicts do not show.
    pub(super) fn compare(&self, campaign: &Campaign) {
        assert_eq!(
            (campaign.win_count() as usize, campaign.waiting() as usize),
            (self.wins.len(), self.waitlist.len())
        );
        for (index, (own, win)) in self.wins.iter().zip(campaign.wins_after(0)).enumerate() {
            let terms = campaign.terms(&win).unwrap();
            let original = std::iter::successors(Some(index), |index| self.wins[*index].replaces).last();
            let in_round = self.wins[..=original.unwrap()]
                .iter()
                .filter(|other| other.replaces.is_none() && other.asked.has_same(&own.asked, &["round"]))
                .count();
            assert_eq!(
                (win.user, win.status, u64::from(terms.quantity)),
                (&*own.asked.keys["user"], own.status, own.asked.quantity)
            );
            assert_eq!(terms.round.unwrap_or(0).to_string(), own.asked.keys["round"]);
            assert_eq!(terms.round_rank, terms.round.map(|_| in_round as u32));
            assert!(
                terms.choice.len() == 2
                    && terms
                        .choice
                        .iter()
                        .chain(terms.facts.iter())
                        .all(|(name, value)| own.asked.keys[name] == value)
            );
            assert_eq!(campaign.valid_until(&win).map_or(i64::MAX, |end| end.0), own.end);
            assert!(
                campaign.confirm_by(win.rank).is_none_or(|deadline| deadline.0 == own.deadline.min(own.end))
            );
        }
        for (place, asked) in self.waitlist.iter().enumerate() {
            let position = self.waitlist[..=place]
                .iter()
                .filter(|other| other.has_same(asked, &["store", "item"]))
                .count();
            assert_eq!(campaign.position_of(&asked.keys["user"]), Some(position as u64));
        }
    }
}
