//! Whether a `change` is allowed, and why not (docs/decisions/0054). The log, the API and `can_change` all
//! ask here.

use dibs_model::{
    CampaignSpec, CodeSource, Rule, Setting, SpecChange, Timestamp, Verdict, campaign::Changes, limits::STOCK,
};

use super::{Campaign, quantities::Quantities};

/// Why a setting cannot get a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Obstacle {
    /// The campaign was closed, or has ended.
    Closed,
    /// The entries of a draw are fixed, and the setting would affect its result.
    DrawPending,
    /// The settings contradict each other.
    Invalid,
    /// Only campaigns with newer rules can do this.
    OlderRules,
    /// Coupons that were granted before the opening depend on the setting.
    Granted,
    /// A restore may have lost wins that depend on the setting.
    WinsMayBeMissing,
    /// Wins, draw entries or waitlist places depend on the setting.
    Claimed,
    /// The setting can only grow, or be turned on.
    OnlyMore,
    /// Existing wins would exceed the new value. They take this amount.
    Taken(u64),
    /// There are not enough ranks or safe codes for the stock.
    StockLimit,
    /// A row with the quantity 0 would lose its limit, and so would open.
    ShutRow,
}

impl Obstacle {
    /// The verdict of the `change`.
    pub fn verdict(self) -> Verdict {
        match self {
            Obstacle::Closed => Verdict::Closed,
            Obstacle::DrawPending => Verdict::DrawPending,
            Obstacle::StockLimit => Verdict::StockLimit,
            _ => Verdict::Conflict,
        }
    }
}

/// Why a `change` is rejected, and the setting that causes it.
pub type ChangeRejection = (Obstacle, Setting);

/// How a setting can change. The new definition must be valid too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutability {
    /// To any value that the existing wins fit.
    Freely,
    /// See [`Obstacle::OnlyMore`].
    OnlyMore,
    /// See [`Changes::ByPart`].
    FromNextRound,
    /// The state of the campaign fixes it.
    NotNow(Obstacle),
    /// It is fixed from the creation on.
    Never,
}

impl Campaign {
    /// Returns the changed definition, or why the change is rejected at this time.
    pub fn check_change(&self, change: &SpecChange, now: Timestamp) -> Result<CampaignSpec, ChangeRejection> {
        match self.safeguard_change(change, now) {
            Some(rejection) => Err(rejection),
            None => self.changed_spec(change, now),
        }
    }

    /// The part of [`Campaign::check_change`] that does not depend on the new value.
    pub fn mutability(&self, setting: Setting, now: Timestamp) -> Mutability {
        if self.is_fixed_at_creation(setting) || setting.info().since > self.spec().rules {
            return Mutability::Never;
        }
        if let Some(obstacle) = self.safeguard_setting(setting, now) {
            return Mutability::NotNow(obstacle);
        }

        match self.restriction(setting, now) {
            Mutability::FromNextRound if !self.has_parts_for(setting) => {
                Mutability::NotNow(self.why_bound(now))
            }
            restriction => restriction,
        }
    }

    /// The safeguards are a separate step, because the log applies them only from rules 5 on.
    pub(super) fn safeguard_change(&self, change: &SpecChange, now: Timestamp) -> Option<ChangeRejection> {
        change
            .values()
            .keys()
            .filter_map(|setting| Some((self.safeguard_setting(*setting, now)?, *setting)))
            .min()
    }

    fn safeguard_setting(&self, setting: Setting, now: Timestamp) -> Option<Obstacle> {
        let spec = self.spec();
        if now >= self.closes_at() && !spec.has(Rule::Replanning) && !self.outlives_closing(setting) {
            return Some(Obstacle::Closed);
        }

        let affects_draw = match setting {
            Setting::Waitlist => true,
            Setting::Rounds | Setting::Choices | Setting::Limits | Setting::ChoiceTimes => {
                spec.has(Rule::WholeDraws)
            }
            // A draw skips entrants who have reached their limit.
            Setting::PerUserLimit | Setting::ClaimAgainAfterCancel | Setting::Require => {
                spec.has(Rule::Replanning)
            }
            Setting::Stock => spec.has(Rule::ReversibleChanges),
            _ => false,
        };
        (affects_draw && self.is_list_fixed(now)).then_some(Obstacle::DrawPending)
    }

    /// [`Campaign::check_change`] without the safeguards. The order of the checks decides the verdicts of old
    /// logs.
    pub(super) fn changed_spec(
        &self,
        change: &SpecChange,
        now: Timestamp,
    ) -> Result<CampaignSpec, ChangeRejection> {
        let mut given = change.values().keys().copied();
        if let Some(setting) =
            given.find(|setting| self.restriction(*setting, now) == Mutability::NotNow(Obstacle::Closed))
        {
            return Err((Obstacle::Closed, setting));
        }

        let changed = change
            .apply(self.spec())
            .map_err(|error| (Obstacle::Invalid, Setting::parse(error.field()).unwrap_or(Setting::Title)))?;

        if changed.stock.is_none() && !self.is_upgraded_by(change) {
            return Err((Obstacle::Invalid, Setting::Stock));
        }

        let moved = self.quantities_after(change, &changed);
        let rejection = self
            .restricted_setting(change, &changed, now)
            .or_else(|| self.opened_row(change, &changed))
            .or_else(|| self.exceeded_limit(change, &changed, moved.as_ref(), now))
            .or_else(|| self.stock_obstacle(change, &changed, moved.as_ref(), now));
        rejection.map_or(Ok(changed), Err)
    }

    fn opened_row(&self, change: &SpecChange, changed: &CampaignSpec) -> Option<ChangeRejection> {
        if !change.has(Setting::Limits) || !self.is_upgraded_by(change) {
            return None;
        }
        let renamed = self.renamed_quantities(change.zone());
        let opens = renamed.as_ref().unwrap_or(&self.quantities).would_open_row(self.spec(), changed);
        opens.then_some((Obstacle::ShutRow, Setting::Limits))
    }

    /// Finds a setting that the state of the campaign forbids to change in this way, and the obstacle.
    /// `changed` is the definition with `change` applied. Returns `None` if no setting is forbidden.
    fn restricted_setting(
        &self,
        change: &SpecChange,
        changed: &CampaignSpec,
        now: Timestamp,
    ) -> Option<ChangeRejection> {
        let old = self.spec().values();
        let new = changed.values();
        let differs = |setting: &Setting| old.get(setting) != new.get(setting);

        // Each setting has its own rule for when it can change.
        let by_restriction = change.values().iter().filter_map(|(&setting, value)| {
            if !differs(&setting) && self.can_repeat(setting, now) {
                return None;
            }
            let obstacle = match self.restriction(setting, now) {
                Mutability::Never => Obstacle::OlderRules,
                Mutability::NotNow(obstacle) => obstacle,
                Mutability::OnlyMore if setting.is_less(value, &old[&setting]) => Obstacle::OnlyMore,
                Mutability::OnlyMore | Mutability::Freely | Mutability::FromNextRound => return None,
            };
            Some((obstacle, setting))
        });

        // The new definition must also keep what customers rely on (see `commitment`). Changing one setting
        // can break a promise about another setting. The rejection then names the setting in the request.
        let by_promise = self.broken_promise(change, changed, now).map(|broken| {
            let mut differing = change.values().keys().copied().filter(differs);
            let cause = if change.has(broken) {
                broken
            } else {
                differing.find(|setting| setting.is_of_allotment()).unwrap_or(broken)
            };
            (self.why_bound(now), cause)
        });

        // Report the first rejection, but `per_user_limit` only if there is no other. Its new value may only
        // be a consequence of the new `limits`.
        by_restriction.chain(by_promise).min_by_key(|(_, setting)| *setting == Setting::PerUserLimit)
    }

    /// Whether a change may name a fixed setting with its current value.
    fn can_repeat(&self, setting: Setting, now: Timestamp) -> bool {
        setting.is_of_intake()
            || (setting == Setting::OpensAt || setting.is_of_allotment()) && !self.is_committed(now)
    }

    /// Checks the stock of the `changed` definition, and returns what forbids it, if anything.
    /// A new total follows the rules of `restock` and `reduce`.
    fn stock_obstacle(
        &self,
        change: &SpecChange,
        changed: &CampaignSpec,
        moved: Option<&Quantities>,
        now: Timestamp,
    ) -> Option<ChangeRejection> {
        let stock = self.stock_after(change, changed, moved);
        // The check of the definition did not include restocks and own quantities.
        let lacks_codes =
            matches!(&changed.codes, CodeSource::Pattern(pattern) if pattern.check_stock(stock).is_err());
        if changed.stock.is_some() && !change.has(Setting::Stock) {
            let has_new_pattern = changed.codes != self.spec().codes;
            return (has_new_pattern && lacks_codes).then_some((Obstacle::StockLimit, Setting::CodePattern));
        }

        // The stock cannot fall below the units of live and spent wins. A running campaign also needs the
        // units that are withheld for wins lost in a restore.
        let is_running = self.is_committed(now);
        let withheld = if is_running { self.withheld() } else { 0 };
        let used_units = self.stock.min(self.live() + self.spent_units() + withheld);
        let is_restock = is_running && stock > self.stock;

        let obstacle = if stock < used_units {
            Obstacle::Taken(used_units)
        } else if is_restock && now >= changed.ends_at() {
            Obstacle::Closed
        } else if lacks_codes || stock > STOCK || is_restock && !self.has_ranks_for(stock) {
            Obstacle::StockLimit
        } else {
            return None;
        };
        Some((obstacle, Setting::Stock))
    }

    /// How a setting can change at this time, apart from the safeguards.
    fn restriction(&self, setting: Setting, now: Timestamp) -> Mutability {
        if self.is_closed() && !self.outlives_closing(setting) {
            return Mutability::NotNow(Obstacle::Closed);
        }
        if self.is_fixed_at_creation(setting) {
            return Mutability::Never;
        }
        if self.is_fixed_by_grants(setting) && !self.is_committed(now) {
            return Mutability::NotNow(Obstacle::Granted);
        }
        if !self.is_bound(setting, now) {
            return Mutability::Freely;
        }

        match self.rule_of(setting) {
            Changes::UntilFirstClaim if matches!(setting, Setting::Stock | Setting::ServiceConfirms) => {
                Mutability::NotNow(Obstacle::OlderRules)
            }
            Changes::UntilFirstWin | Changes::UntilFirstClaim => Mutability::NotNow(self.why_bound(now)),
            Changes::OnlyHigher | Changes::OnlyLonger | Changes::OnlyOn => Mutability::OnlyMore,
            Changes::ByPart => Mutability::FromNextRound,
            Changes::DownToTaken | Changes::UntilClosed | Changes::Always => Mutability::Freely,
        }
    }

    /// The entry in the table of settings, unless this campaign has older rules or lacks the state for it.
    fn rule_of(&self, setting: Setting) -> Changes {
        let spec = self.spec();
        let changes = setting.info().changes;

        let is_fixed = match (setting, changes) {
            (Setting::Stock | Setting::ServiceConfirms, _) => !spec.has(Rule::ReversibleChanges),
            (_, Changes::ByPart) => !spec.has(Rule::Corrections),
            (Setting::Require, _) | (_, Changes::OnlyHigher | Changes::DownToTaken)
                if !spec.has(Rule::Replanning) =>
            {
                true
            }
            (Setting::HoldSeconds, _) => spec.hold_seconds == 0,
            // Plain wins have no quantity, and the public list of a draw has one only if it can be above 1.
            (Setting::MaxQuantity, _) => spec.allotment.is_plain() || spec.draw_seconds > 0,
            _ => false,
        };
        if is_fixed {
            return Changes::UntilFirstClaim;
        }

        let is_limit = matches!(changes, Changes::DownToTaken) && setting != Setting::Stock;
        if is_limit && !self.can_lower_limits() { Changes::OnlyHigher } else { changes }
    }

    /// Whether a setting can change after the campaign was closed. Its coupons and reservations live on.
    fn outlives_closing(&self, setting: Setting) -> bool {
        matches!(self.rule_of(setting), Changes::Always | Changes::OnlyLonger | Changes::OnlyOn)
    }

    /// Whether the rules of this campaign never let a setting change.
    pub fn is_fixed_at_creation(&self, setting: Setting) -> bool {
        let spec = self.spec();
        match setting {
            _ if spec.has(Rule::Replanning) => false,
            _ if setting.is_of_intake() => spec.intake.is_none() || !spec.has(Rule::DeclaredIntake),
            Setting::OpensAt => spec.intake.is_some(),
            _ => setting.was_fixed_at_creation(),
        }
    }

    fn is_fixed_by_grants(&self, setting: Setting) -> bool {
        match setting {
            Setting::Stock => self.do_grants_need_restocks() && !self.spec().has(Rule::ReversibleChanges),
            _ => setting.is_of_allotment() && self.win_count() > 0,
        }
    }

    /// Whether the entry of a setting in the table applies. Until then, it changes freely.
    fn is_bound(&self, setting: Setting, now: Timestamp) -> bool {
        match setting.info().changes {
            // The topic is read again, so no claim may have won or be waiting.
            _ if setting.is_of_intake() => self.last_used_rank() > 0 || self.waiting() > 0,
            Changes::UntilFirstWin | Changes::OnlyLonger
                if self.spec().has(Rule::Replanning) && self.win_count() > 0 =>
            {
                true
            }
            _ => self.is_committed(now),
        }
    }

    fn why_bound(&self, now: Timestamp) -> Obstacle {
        match (self.has_participants(), self.spec().has_begun(now)) {
            (true, false) => Obstacle::Granted,
            _ if !self.spec().has(Rule::Replanning) => Obstacle::OlderRules,
            (true, true) => Obstacle::Claimed,
            (false, _) => Obstacle::WinsMayBeMissing,
        }
    }

    fn has_parts_for(&self, setting: Setting) -> bool {
        let allotment = &self.spec().allotment;
        let has_rounds = allotment.rounds().is_some();
        let has_choices = allotment.choices().next().is_some();
        match setting {
            Setting::Rounds => has_rounds,
            Setting::Choices => has_choices,
            _ => {
                has_rounds
                    || has_choices
                    || self.spec().has(Rule::Replanning) && !allotment.limits().is_empty()
            }
        }
    }
}
