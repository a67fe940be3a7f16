//! Applies a campaign's kind of id, so that all spellings of a phone number or an address name one user.

use std::{borrow::Cow, cell::OnceCell, collections::HashMap};

use dibs_api::links::IdKind;

use super::{person::person_of, user::UserSource};
use crate::{App, wire::problem::Problem};

/// The users to whom staff have given a link or a coupon of one campaign.
pub struct KnownUsers<'a> {
    app: &'a App,
    campaign: &'a str,
    kind: IdKind,
    /// The user id of each person with a grant. A grant from before the first link has the id as it was typed.
    granted: OnceCell<HashMap<String, String>>,
}

impl<'a> KnownUsers<'a> {
    /// Reads ids as this kind.
    pub fn new(app: &'a App, campaign: &'a str, kind: IdKind) -> KnownUsers<'a> {
        KnownUsers { app, campaign, kind, granted: OnceCell::new() }
    }

    /// The user id that this person already has. It locks the state of the partition.
    pub fn find(&self, given: &str) -> Option<String> {
        let granted = || self.granted.get_or_init(|| self.read_grants());
        self.app
            .link_holder(self.campaign, given)
            .or_else(|| granted().get(&person_of(self.kind, given)?).cloned())
    }

    fn read_grants(&self) -> HashMap<String, String> {
        let state = self.app.flow.partition(self.campaign).state();
        let wins = state.campaign(self.campaign).into_iter().flat_map(|campaign| campaign.granted_wins());
        wins.filter_map(|win| Some((person_of(self.kind, win.user)?, win.user.to_owned()))).collect()
    }
}

impl App {
    /// Validates a user id that a body, a path or a query names. Returns the id of this user in a campaign.
    pub fn named_user<'u>(&self, campaign: &str, given: &'u str) -> Result<Cow<'u, str>, Problem> {
        let user = self.flow.user_id(campaign, given).map_err(Problem::invalid)?;
        let has_claim = || {
            let state = self.flow.partition(campaign).state();
            state.campaign(campaign).is_some_and(|campaign| campaign.latest_claim(&user).is_some())
        };
        let Some(kind) = self.link_kind(campaign).filter(|_| !has_claim()) else { return Ok(user) };
        // Without --links-only, an unknown id stays as written, because a login or a backend may use that spelling.
        let respelt = || person_of(kind, &user).filter(|_| matches!(self.users, UserSource::Link));
        match KnownUsers::new(self, campaign, kind).find(&user).or_else(respelt) {
            Some(other) => {
                Ok(self.flow.user_id(campaign, &other).map_err(Problem::invalid)?.into_owned().into())
            }
            None => Ok(user),
        }
    }
}
