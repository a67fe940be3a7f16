//! Applies a campaign's kind of id, so that all spellings of a phone number or an address name one user.

use std::{
    borrow::Cow,
    collections::{BTreeMap, HashMap},
    hash::{BuildHasher, RandomState},
    sync::Mutex,
};

use dibs_api::links::IdKind;
use dibs_decide::Campaign;
use dibs_model::{Offset, Rank};

use super::{person::person_of, user::UserSource};
use crate::{App, wire::problem::Problem};

/// The grants of each campaign with links. A grant from before the first link has the id as it was typed.
#[derive(Default)]
pub(crate) struct GrantIndexes(Mutex<BTreeMap<(String, IdKind), GrantIndex>>);

/// Finds a person's grant, so that a claim does not scan all of them.
#[derive(Default)]
struct GrantIndex {
    /// Grants before this offset are indexed.
    end: Offset,
    /// Rank by the hash of the person's id, so that no erased id stays in memory. An entry may be outdated.
    ranks: HashMap<u64, Rank>,
    hasher: RandomState,
}

impl GrantIndex {
    fn find(&mut self, campaign: &Campaign, kind: IdKind, person: &str) -> Option<String> {
        let added: Vec<_> = campaign.granted_wins().rev().take_while(|win| win.offset >= self.end).collect();
        for win in added.iter().rev() {
            if let Some(holder) = person_of(kind, win.user) {
                self.ranks.insert(self.hasher.hash_one(holder), win.rank);
            }
            self.end = win.offset + 1;
        }

        let rank = *self.ranks.get(&self.hasher.hash_one(person))?;
        let win = campaign.win_by_rank(rank)?;
        (person_of(kind, win.user)? == person).then(|| win.user.to_owned())
    }
}

impl App {
    /// The user id under which staff have given this person a link or a coupon. It locks the state of the
    /// partition.
    pub fn known_user(&self, campaign: &str, kind: IdKind, given: &str) -> Option<String> {
        self.link_holder(campaign, given).or_else(|| {
            let person = person_of(kind, given)?;
            let state = self.flow.partition(campaign).state();
            let found = state.campaign(campaign).filter(|found| found.granted_wins().next().is_some())?;
            let mut indexes = self.grant_indexes.0.lock().expect("no panic while locked");
            indexes.entry((campaign.to_owned(), kind)).or_default().find(found, kind, &person)
        })
    }

    /// Validates a user id that a body, a path or a query names. Returns the id of this user in a campaign.
    pub fn named_user<'u>(&self, campaign: &str, given: &'u str) -> Result<Cow<'u, str>, Problem> {
        let user = self.flow.user_id(campaign, given).map_err(Problem::invalid)?;
        let Some(kind) = self.link_kind(campaign) else { return Ok(user) };
        if self.has_claim(campaign, &user) {
            return Ok(user);
        }

        // Without --links-only, an unknown id stays as written, because a login or a backend may use that
        // spelling.
        let mut respelled = self.known_user(campaign, kind, &user);
        if respelled.is_none() && matches!(self.users, UserSource::Link) {
            respelled = person_of(kind, &user);
        }
        let Some(respelled) = respelled else { return Ok(user) };

        let user = self.flow.user_id(campaign, &respelled).map_err(Problem::invalid)?;
        Ok(user.into_owned().into())
    }

    /// Rejects a user who could win, but get no row in the shop's table. Whatever lets a user win asks here.
    pub fn check_user_fits(&self, campaign: &str, user: &str) -> Result<(), Problem> {
        let Some(misfit) = self.flow.user_misfit(campaign, user) else { return Ok(()) };
        Err(Problem::invalid(misfit).field("user"))
    }

    fn has_claim(&self, campaign: &str, user: &str) -> bool {
        let state = self.flow.partition(campaign).state();
        state.campaign(campaign).is_some_and(|campaign| campaign.latest_claim(user).is_some())
    }
}
