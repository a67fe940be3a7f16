//! What an operator asks to erase.

use std::collections::{BTreeSet, HashSet};

use anyhow::{Context, bail, ensure};
use dibs_decide::{Listing, State, Summary};
use dibs_flow::now;
use serde::{Deserialize, Serialize};

/// No pause begins this long before an opening.
pub const QUIET_MINUTES: u32 = 10;

/// Whose ids are erased. `dibs erase` sends it to a running server as JSON.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Request {
    /// These users, in all campaigns.
    pub user: Vec<String>,
    /// All users of these closed campaigns.
    pub campaign: Vec<String>,
    /// All users of the campaigns that closed at least this many days ago.
    pub after_days: Option<u16>,
    /// Further members of JSON objects that name a user.
    pub member: Vec<String>,
    /// Topics of a cluster whose records are deleted, up to the last one that names the users.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub truncate: Vec<String>,
    /// Only reports what would be erased.
    pub dry_run: bool,
}

/// Whose ids are erased, with the campaigns that are due.
#[derive(Default)]
pub(crate) struct Selection {
    /// These users, in all campaigns.
    pub(crate) users: HashSet<String>,
    /// All users of these campaigns.
    pub(crate) campaigns: HashSet<String>,
    /// Further members of JSON objects that name a user.
    pub(crate) members: Vec<String>,
    /// See [`skipped_campaigns`].
    pub(crate) skipped: BTreeSet<String>,
}

impl Selection {
    pub(crate) fn contains(&self, campaign: &str, user: &str) -> bool {
        self.users.contains(user) || self.campaigns.contains(campaign)
    }
}

impl Request {
    /// Rejects campaigns that do not exist or are not closed.
    pub fn check_campaigns(&self, find: impl Fn(&str) -> Option<Summary>) -> anyhow::Result<()> {
        for id in &self.campaign {
            if find(id).with_context(|| format!("there is no campaign {id:?}"))?.closes_at > now() {
                bail!(
                    "{id} is not closed, so all its winners could win again. Run `dibs campaign close {id}` first"
                );
            }
        }
        Ok(())
    }

    /// Rejects what only a Kafka cluster needs.
    pub fn check_without_kafka(&self) -> anyhow::Result<()> {
        ensure!(
            self.truncate.is_empty(),
            "--truncate is for a running node with Kafka brokers. Here, events are converted without it"
        );
        Ok(())
    }

    /// Selects the users. `states` are those of all partitions.
    pub(crate) fn select(&self, states: &[State]) -> anyhow::Result<Selection> {
        self.check_campaigns(|id| states.iter().find_map(|state| Some(state.campaign(id)?.summary())))?;
        let is_due = |c: &&Listing| {
            self.after_days.is_some_and(|days| c.summary().closes_at.plus_days(days.into()) <= now())
        };
        let due = states.iter().flat_map(State::campaigns).filter(is_due).map(|c| c.id().to_string());
        let skipped = |days| states.iter().flat_map(move |state| skipped_campaigns(state, days));
        Ok(Selection {
            users: self.user.iter().cloned().collect(),
            campaigns: due.chain(self.campaign.iter().cloned()).collect(),
            members: self.member.clone(),
            skipped: self.after_days.into_iter().flat_map(skipped).collect(),
        })
    }
}

/// The campaigns that opened at least this many days ago, and keep their user ids because they are not
/// closed.
pub fn skipped_campaigns(state: &State, days: u16) -> impl Iterator<Item = String> {
    let is_skipped = move |campaign: &&Listing| {
        let Summary { started_at, touched_at, closes_at, .. } = campaign.summary();
        !campaign.spec().draft
            && now() < closes_at
            && started_at.unwrap_or(touched_at).plus_days(days.into()) <= now()
    };
    state.campaigns().iter().filter(is_skipped).map(|campaign| campaign.id().to_string())
}
