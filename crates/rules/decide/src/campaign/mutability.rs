//! Which settings a `change` can change now.

use dibs_model::{
    Command, Rule, Setting, SpecChange, Timestamp,
    campaign::{Changes, Value},
};

use super::Campaign;

/// How a setting can change. The new definition must be valid too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutability {
    /// To any value.
    Freely,
    /// See [`Changes::OnlyLonger`].
    OnlyMore,
    /// See [`Changes::FromNextRound`].
    FromNextRound,
    /// The state of the campaign fixes it.
    NotNow,
    /// It is fixed from the creation on.
    Never,
}

impl Campaign {
    /// How a setting can change at this time. It predicts [`Campaign::refusal`], without the cost of a new definition.
    pub fn mutability(&self, setting: Setting, now: Timestamp) -> Mutability {
        use Setting::{ChoiceTimes, Choices, Limits, MaxQuantity, OpensAt, Require, Rounds};
        let (spec, info) = (self.spec(), setting.info());
        if !spec.can_change(setting) || info.since > spec.rules || setting == OpensAt && spec.intake.is_some()
        {
            return Mutability::Never;
        }
        // These checks do not read the value.
        let change = SpecChange::new([(setting, Value::Flag(false))]);
        let is_refused = self.is_closed() && !change.is_allowed_after_closing()
            || self.safeguard(&Command::Change { change, key: "".into() }, now).is_some();
        let redivides = matches!(setting, Rounds | Choices | Limits | MaxQuantity | Require | ChoiceTimes)
            && self.win_count() > 0
            && !spec.has_begun(now);
        match info.changes {
            _ if is_refused || redivides => Mutability::NotNow,
            _ if setting == Setting::Stock && self.is_stock_fixed_by_grants() => Mutability::NotNow,
            Changes::FromNextRound if spec.has_begun(now) && self.is_correctable(setting) => {
                Mutability::FromNextRound
            }
            Changes::UntilOpening | Changes::FromNextRound if spec.has_begun(now) => Mutability::NotNow,
            Changes::UntilFirstWin if !self.can_correct_intake() => Mutability::NotNow,
            Changes::OnlyLonger if spec.has_begun(now) => Mutability::OnlyMore,
            _ => Mutability::Freely,
        }
    }

    fn is_correctable(&self, setting: Setting) -> bool {
        let allotment = &self.spec().allotment;
        let (has_rounds, has_choices) = (allotment.rounds().is_some(), allotment.choices().next().is_some());
        self.spec().has(Rule::Corrections)
            && (has_rounds && setting != Setting::Choices || has_choices && setting != Setting::Rounds)
    }
}
