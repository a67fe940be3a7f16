//! What a definition must know of an existing campaign.

use std::collections::BTreeSet;

use dibs_decide::{Campaign, Mutability};
use dibs_model::{
    CampaignSpec, Setting, SpecChange, Timestamp,
    allotment::Part,
    campaign::{SettingValues, Value},
};

use crate::Invalid;

/// A copy from a campaign, so that the decider need not wait for the work on its definition.
#[derive(Clone)]
pub struct Stored {
    /// Its present spec.
    pub spec: CampaignSpec,
    /// The spec of its creation.
    pub(crate) first: CampaignSpec,
    /// Its stock, with restocks and reductions.
    pub total: u64,
    /// The number of rounds that must stay. `None` while the campaign can change freely.
    pub(crate) committed_rounds: Option<u32>,
    /// The round that takes claims now.
    pub(crate) open_round: Option<u32>,
    /// The periods in which a row has its own quantity, each with the index of its limit.
    pub(crate) own_periods: BTreeSet<(u8, u32)>,
    /// The settings that cannot change in its present state.
    fixed_now: BTreeSet<Setting>,
    /// Those that its rules have fixed at the creation.
    fixed_for_ever: BTreeSet<Setting>,
}

impl Stored {
    /// Copies it.
    pub fn new(campaign: &Campaign, now: Timestamp) -> Stored {
        let quantities = campaign.quantities();
        let counters = quantities.differences().map(|(counter, _)| counter);
        let own = counters.filter(|counter @ (_, period, _)| *period > 0 && quantities.has_own(*counter));

        let mut stored = Stored {
            spec: campaign.spec().clone(),
            first: campaign.first_spec().clone(),
            total: campaign.stock(),
            committed_rounds: campaign.is_committed(now).then(|| campaign.committed_rounds(now)),
            open_round: open_round(campaign, now),
            own_periods: own.map(|(limit, period, _)| (limit, period)).collect(),
            fixed_now: BTreeSet::new(),
            fixed_for_ever: BTreeSet::new(),
        };
        for &setting in Setting::ALL {
            match campaign.mutability(setting, now) {
                Mutability::NotNow(_) => _ = stored.fixed_now.insert(setting),
                Mutability::Never => _ = stored.fixed_for_ever.insert(setting),
                Mutability::Freely | Mutability::OnlyMore | Mutability::FromNextRound => {}
            }
        }
        stored
    }

    /// The campaign as it was created.
    pub(crate) fn at_creation(&self) -> Stored {
        Stored {
            spec: self.first.clone(),
            committed_rounds: None,
            open_round: None,
            own_periods: BTreeSet::new(),
            ..self.clone()
        }
    }

    pub(crate) fn is_fixed(&self, setting: Setting) -> bool {
        self.fixed_now.contains(&setting) || self.fixed_for_ever.contains(&setting)
    }

    /// Its settings, with restocks and reductions in the stock.
    pub fn current_values(&self) -> SettingValues {
        let mut values = self.spec.values();
        if self.spec.stock.is_some() {
            values.insert(Setting::Stock, Value::Number(self.total));
        }
        values
    }

    /// The change that gives the campaign this spec. It also has the `named` settings whose values stay, so a
    /// named `stock` sets the total after a restock. Fixed ones are left out, because a form sends all its
    /// fields.
    pub fn change_to(&self, spec: &CampaignSpec, named: &[Setting]) -> Result<SpecChange, Invalid> {
        if self.spec.intake.is_some() && spec.intake.is_none() {
            let detail = "intake_topic cannot be removed. Keep it, or choose another id";
            return Err(Invalid { is_conflict: true, ..Invalid::new(Setting::IntakeTopic.name(), detail) });
        }

        let old = self.spec.values();
        let current = self.current_values();
        let mut values = spec.values();
        values.retain(|setting, value| {
            let is_repeated = self.fixed_now.contains(setting) && current.get(setting) == Some(value);
            (old.get(setting) != Some(value) || named.contains(setting)) && !is_repeated
        });
        Ok(SpecChange::new(values).written_as(spec.written.clone()))
    }
}

fn open_round(campaign: &Campaign, now: Timestamp) -> Option<u32> {
    let spec = campaign.spec();
    let round = spec.round_at(now);
    let is_in_time = round > 0 && now < spec.round_end(round).min(spec.closes_at);
    let is_ended =
        campaign.is_closed() || campaign.part_ended_at(Part { round, ..Part::default() }).is_some();
    (is_in_time && !is_ended).then_some(round)
}
