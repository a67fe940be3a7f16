//! Coupons that staff issue, within rounds and limits.

use dibs_decide::Status;
use dibs_model::{ClaimParams, Grant};
use serde_json::json;

use super::{Asked, Twin, TwinWin, is_personal, keys_of, time_keys};

impl Twin {
    pub(super) fn grant(&mut self, user: &str, grant: &Grant) -> &'static str {
        self.claims += 1;
        let old = grant.replaces.map(|rank| rank as usize - 1);
        let mut asked = match old.map(|index| self.wins.get(index)) {
            None => self.asked_by_staff(grant.params.as_ref().unwrap()),
            Some(Some(win)) if win.status == Status::Won => win.asked.clone(),
            Some(Some(win)) if win.status.is_pending() => return "unconfirmed",
            Some(Some(win)) if win.status == Status::Redeemed => return "in_use",
            Some(_) => return "no_such_win",
        };
        let is_reissue = old.is_some() && asked.is_of(user);
        if !is_reissue {
            // Nobody else has this device or card.
            let nobody = ["device", "card"].map(|fact| (fact.into(), format!("nobody {}", self.claims)));
            asked.keys.extend(nobody.into_iter().chain([("user".into(), user.into())]));
        }
        (asked.key, asked.number) = (String::new(), self.claims);
        // An invalid choice has no times.
        let mut timed = asked.clone();
        timed.keys.retain(|name, _| name == "round" || self.is_valid(&asked));
        let end = self.expiry(&timed);
        let rivals = self.waitlist.iter().filter(|other| other.has_same(&asked, &["store", "item"]));
        let passes = rivals.take_while(|other| !other.is_of(user)).count() > 0 && !grant.skips_waitlist;
        let is_full = || !grant.adds_unit && self.full(&asked).iter().any(|(_, limit)| !is_personal(limit));
        match old {
            _ if end <= self.now.max(self.latest(&timed, "valid_from")) => return "closed",
            None if !self.is_valid(&asked) => return "invalid_wish",
            _ if self.exceeds_limit_of_user(&asked, old) => return "limit_reached",
            None if is_full() => return "sold_out",
            None if passes => return "passes_waitlist",
            None if grant.adds_unit && grant.adds_on_top => {
                self.upgrade();
                self.on_top.push(asked.clone());
                self.reached.insert("a unit on top of the limits");
            }
            None if grant.adds_unit => {
                let mut keys = asked.keys.clone();
                keys.retain(|name, _| !["user", "device", "card"].contains(&&**name));
                self.restocks.push((self.target(keys, Vec::new()), asked.quantity as i64));
            }
            None => {}
            Some(index) => {
                (self.wins[index].status, self.wins[index].is_reissued) = (Status::Cancelled, is_reissue);
                self.reached.insert("a replacement");
            }
        }
        let is_served = |other: &mut Asked| !is_reissue && other.has_same(&asked, &["user", "store", "item"]);
        self.left.extend(self.waitlist.extract_if(.., is_served));
        let status = Status::Won;
        self.wins.push(TwinWin {
            asked,
            status,
            is_issued: true,
            deadline: 0,
            end,
            replaces: old,
            is_reissued: false,
        });
        "granted"
    }

    fn asked_by_staff(&self, params: &ClaimParams) -> Asked {
        let round = self.round.max(self.number("/campaign_rounds/count").min(1));
        let given =
            params.choice.iter().chain(params.facts.iter()).map(|(name, value)| (name.into(), value.into()));
        let keys = given.chain(time_keys(round)).collect();
        Asked { keys, key: String::new(), quantity: params.quantity.into(), number: 0 }
    }

    fn is_valid(&self, asked: &Asked) -> bool {
        let is_listed = |name: &str| {
            self.create["campaign_choices"][name].as_array().unwrap().contains(&json!(asked.keys[name]))
        };
        is_listed("store") && is_listed("item") && asked.quantity <= self.number("/max_quantity") as u64
    }

    /// Counts only the wins that have their units.
    fn exceeds_limit_of_user(&self, asked: &Asked, replaced: Option<usize>) -> bool {
        let limits = self.limits().into_iter().map(|(_, limit)| limit);
        let mut of_user =
            limits.filter(|limit| keys_of(limit).contains(&"user") && !keys_of(limit).contains(&"device"));
        of_user.any(|limit| {
            let (max, _, needed) = self.counter(&limit, asked);
            let held = (0..).zip(&self.wins).filter(|(index, win)| {
                win.status.is_live()
                    && Some(*index) != replaced
                    && win.asked.has_same(asked, &keys_of(&limit))
            });
            let amount = |win: &TwinWin| if limit["counts"] == "wins" { 1 } else { win.asked.quantity };
            held.map(|(_, win)| amount(win)).sum::<u64>() + needed > max
        })
    }
}
