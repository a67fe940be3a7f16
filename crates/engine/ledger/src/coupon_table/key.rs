//! The key of the shop's table, and when two coupons can have the same one.

use std::collections::BTreeSet;

use dibs_model::{CampaignSpec, Keys, alias::is_alias, allotment::Limit};
use serde_json::Value as Json;

use super::source::{Source, scalar_text};
use crate::rows::Coupon;

/// What goes into the columns that identify the row of a coupon.
#[derive(Clone, Debug)]
pub struct TableKey(Vec<Source>);

/// The keys that the coupons of one campaign can have: the possible values of some key columns, by their
/// index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CampaignKeys(pub(super) Vec<(usize, BTreeSet<String>)>);

impl CampaignKeys {
    /// Whether the values of a row can fit both campaigns, such as a policy that they share.
    pub fn overlaps(&self, other: &CampaignKeys) -> bool {
        let mut columns = self.0.iter().zip(&other.0);
        columns.all(|((_, own), (_, theirs))| !own.is_disjoint(theirs))
    }

    /// Adds the values of another campaign.
    #[must_use]
    pub fn union(mut self, other: CampaignKeys) -> CampaignKeys {
        for ((_, own), (_, theirs)) in self.0.iter_mut().zip(other.0) {
            own.extend(theirs);
        }
        self
    }
}

impl TableKey {
    /// Checks that a key never changes, and that it differs between users and between campaigns.
    pub(super) fn new(columns: &[(String, Source)]) -> Result<TableKey, String> {
        use Source::{Campaign, Choice, Code, Constant, DataField, Rank, Round, User};
        let is_fixed = |source: &Source| {
            matches!(source, User | Campaign | Rank | Code | Round | Choice(_) | DataField(_) | Constant(_))
        };
        if let Some((name, _)) = columns.iter().find(|(_, source)| !is_fixed(source)) {
            return Err(format!(
                "key: {name} must be filled with user, campaign, rank, code, round, choice.NAME, data.NAME or a value"
            ));
        }

        let key = TableKey(columns.iter().map(|(_, source)| source.clone()).collect());
        let names_winner = key.has(&User) || key.has(&Rank);
        if key.has(&Code) || names_winner && key.names_campaign() {
            return Ok(key);
        }
        Err("key must identify one coupon: by code, or by user or rank together with campaign, data.NAME or choice.NAME"
            .into())
    }

    /// Number of columns.
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn has(&self, source: &Source) -> bool {
        self.0.contains(source)
    }

    /// The indexes of the columns whose values tell the campaign of a row.
    pub(super) fn campaign_columns(&self) -> impl Iterator<Item = usize> {
        use Source::{Campaign, Choice, DataField};
        (0..self.len()).filter(|index| matches!(self.0[*index], Campaign | DataField(_) | Choice(_)))
    }

    fn names_campaign(&self) -> bool {
        self.campaign_columns().next().is_some()
    }

    /// Whether it has the code, which no row from before a win can have.
    pub fn has_code(&self) -> bool {
        self.has(&Source::Code)
    }

    /// Whether an erasure has replaced a value of a coupon's key. The shop's row still has the old one.
    pub(super) fn is_erased_in(&self, coupon: &Coupon) -> bool {
        self.has(&Source::User) && is_alias(&coupon.user)
    }

    /// Whether it names the winner instead of the win.
    pub fn is_per_user(&self) -> bool {
        !self.has(&Source::Rank) && !self.has(&Source::Code)
    }

    /// Whether two coupons of one user and campaign have the same key. Each is given by its round and its
    /// choice.
    pub fn is_same_for_user(
        &self,
        (round, choice): (u32, &Keys),
        (other_round, other_choice): (u32, &Keys),
    ) -> bool {
        self.0.iter().all(|source| match source {
            Source::Rank | Source::Code => false,
            Source::Round => round == other_round,
            Source::Choice(name) => choice.get(name) == other_choice.get(name),
            _ => true,
        })
    }

    /// Whether a user can have two coupons of a campaign with the same key, although none was given back.
    pub fn can_repeat_in(&self, spec: &CampaignSpec) -> bool {
        let allotment = &spec.allotment;
        let has_choices = allotment.choices().all(|axis| self.has(&Source::Choice(axis.name().into())));
        let allows_one_per_key = |limit: &Limit| {
            let has_period = limit.period(1) > 0;
            limit.names_user()
                && limit.persons().is_empty()
                && limit.common_max() == Some(1)
                && (!has_period || self.has(&Source::Round))
                && limit.axes().all(|axis| has_choices && !allotment.axes()[axis].is_fact())
        };
        self.is_per_user() && spec.per_user_limit != 1 && !allotment.limits().iter().any(allows_one_per_key)
    }

    /// The keys of a campaign. `None` if a key does not tell its campaign.
    pub fn of_campaign(&self, id: &str, spec: &CampaignSpec) -> Option<CampaignKeys> {
        let data = spec.data.parse::<Json>().unwrap_or_default();
        let values = |source: &Source| match source {
            Source::Campaign => Some(BTreeSet::from([id.to_owned()])),
            Source::Constant(value) => Some(BTreeSet::from([value.clone()])),
            Source::DataField(name) => Some(BTreeSet::from_iter(scalar_text(&data[name]))),
            Source::Choice(name) => {
                let choices = spec.allotment.choices().filter(|axis| axis.name() == name);
                Some(choices.flat_map(|axis| axis.parts()).map(|(value, _)| value.to_owned()).collect())
            }
            _ => None,
        };
        let columns = self.0.iter().enumerate().filter_map(|(index, source)| Some((index, values(source)?)));
        self.names_campaign().then(|| CampaignKeys(columns.collect()))
    }

    /// Returns a test of whether a coupon of another campaign can have the same key as one of `own`. That
    /// needs a key which tells campaigns apart only by their `data` or their choices.
    pub fn collides_with(&self, own: &CampaignSpec) -> impl Fn(&CampaignSpec) -> bool {
        let data_of = |spec: &CampaignSpec| spec.data.parse::<Json>().unwrap_or_default();
        let own_data = data_of(own);
        move |other| {
            self.0.iter().all(|source| match source {
                Source::Campaign | Source::Code => false,
                Source::DataField(name) => scalar_text(&own_data[name]) == scalar_text(&data_of(other)[name]),
                Source::Choice(name) => {
                    let [own, theirs] =
                        [own, other].map(|spec| spec.allotment.choices().find(|axis| axis.name() == name));
                    own.zip(theirs).is_some_and(|(own, theirs)| {
                        own.parts().any(|(value, _)| theirs.index_of(value).is_some())
                    })
                }
                _ => true,
            })
        }
    }
}
