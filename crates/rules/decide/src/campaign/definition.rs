//! The definition of a campaign, and `change`.

use alloc::{boxed::Box, vec::Vec};

use dibs_model::{
    CampaignId, CampaignSpec, CodeSource, Command, Offset, Rank, Rule, Setting, SpecChange, Timestamp,
    Verdict,
};

use super::{Campaign, history::ChangeKind};
use crate::{
    encoding::{Encoded, Reader, put_bytes},
    event::Event,
    record::Context,
    requests::{Action, NO_RANK},
};

pub(super) struct Definition {
    id: CampaignId,
    pub(super) spec: Box<CampaignSpec>,
    /// Definition before the first change. A repeated `create` is compared with it, too.
    first_spec: Option<Box<CampaignSpec>>,
    created: Offset,
    /// Highest rank with a unique code. Unlimited under rules 1.
    pub(super) max_rank: Rank,
}

impl Definition {
    pub(super) fn new(id: CampaignId, spec: Box<CampaignSpec>, created: Offset) -> Definition {
        let max_rank = match &spec.codes {
            CodeSource::Pattern(pattern) if spec.has(Rule::PatternLimitsWins) => pattern.max_rank(),
            _ => Rank::MAX,
        };
        Definition { id, spec, first_spec: None, created, max_rank }
    }
}

/// A definition is stored as its `create`, so the snapshot has every setting that the log has.
impl Encoded for Definition {
    fn put(&self, out: &mut Vec<u8>) {
        self.id.put(out);
        for spec in [Some(&self.spec), self.first_spec.as_ref()] {
            put_bytes(out, &spec.map_or(Vec::new(), |spec| Command::Create(spec.clone()).to_json()));
        }
        self.created.put(out);
    }

    fn read(from: &mut Reader<'_>) -> Option<Definition> {
        let decode = |create| match Command::decode(create) {
            Ok(Command::Create(spec)) => Some(spec),
            _ => None,
        };
        let (id, spec) = (from.read()?, decode(from.bytes()?)?);
        let first_spec = match from.bytes()? {
            [] => None,
            create => Some(decode(create)?),
        };
        Some(Definition { first_spec, ..Definition::new(id, spec, from.read()?) })
    }
}

impl Campaign {
    /// Campaign id.
    pub fn id(&self) -> &CampaignId {
        &self.definition.id
    }

    /// Definition of the campaign.
    pub fn spec(&self) -> &CampaignSpec {
        &self.definition.spec
    }

    /// Offset of the `create`.
    pub fn created(&self) -> Offset {
        self.definition.created
    }

    pub(super) fn is_created_as(&self, spec: &CampaignSpec) -> bool {
        [Some(self.spec()), self.definition.first_spec.as_deref()]
            .into_iter()
            .flatten()
            .any(|own| own.is_same_campaign(spec))
    }

    pub(super) fn changed_spec(&self, change: &SpecChange, now: Timestamp) -> Result<CampaignSpec, Verdict> {
        if self.is_closed() && !change.is_allowed_after_closing() {
            return Err(Verdict::Closed);
        }
        let spec = change.apply(self.spec()).map_err(|_| Verdict::Conflict)?;
        let has_begun = self.spec().has_begun(now);
        let is_late = has_begun
            && change.fixed_setting(self.spec()).or_else(|| self.broken_promise(&spec, now)).is_some();
        // The records of an intake topic are read from the opening time on.
        let moves_intake = spec.intake.is_some() && spec.opens_at != self.spec().opens_at;
        // Grants and recovered wins can exist before the opening, so a lower stock could oversell.
        // Example: the stock is 10, and staff have granted 5 coupons.
        // A change to 5 is accepted, and a change to 4 is rejected.
        let oversells =
            change.has(Setting::Stock) && (spec.stock < self.live() || self.is_stock_fixed_by_grants());
        let redivides = !has_begun && spec.allotment != self.spec().allotment && self.win_count() > 0;
        let is_late_for_intake = spec.intake != self.spec().intake && !self.can_correct_intake();
        if is_late || moves_intake || oversells || redivides || is_late_for_intake {
            Err(Verdict::Conflict)
        } else {
            Ok(spec)
        }
    }

    /// Whether the intake settings can change now. The topic is then read again, so no claim may have won or be waiting.
    pub(super) fn can_correct_intake(&self) -> bool {
        // Ranks that a restore has set aside may belong to lost wins.
        self.spec().can_change(Setting::IntakeTopic) && self.last_used_rank() == 0 && self.waiting() == 0
    }

    /// Like [`CampaignSpec::broken_promise`]. A round that was stopped, restocked or reduced must also keep its number.
    pub fn broken_promise(&self, changed: &CampaignSpec, now: Timestamp) -> Option<Setting> {
        let spec = self.spec();
        let mut marked =
            self.stopped_parts().map(|(part, _)| part.round).chain(self.restocked_rounds(spec.round_at(now)));
        let is_moved = spec.allotment != changed.allotment
            && marked.any(|round| round > 0 && !spec.keeps_round(changed, round));
        spec.broken_promise(changed, now)
            .or(is_moved.then_some(Setting::Rounds))
            .or_else(|| self.shortens_early_coupon(&changed.allotment, now).then_some(Setting::ChoiceTimes))
    }

    pub(super) fn change(
        &mut self,
        context: Context<'_>,
        change: &SpecChange,
        key: &str,
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        if self.requests.operators.get(Action::Change, "", key).is_some() {
            return Verdict::Done;
        }
        let spec = match self.changed_spec(change, context.now) {
            Ok(spec) => spec,
            Err(refusal) => return refusal,
        };
        self.requests.operators.insert(Action::Change, "", key, NO_RANK);
        let stock = if change.has(Setting::Stock) { spec.stock } else { self.stock };
        if (&spec, stock) != (self.spec(), self.stock) {
            let before = core::mem::replace(&mut *self.definition.spec, spec);
            self.stock = stock;
            self.forget_end_if_extended(context.now);
            if before.validity != self.spec().validity {
                self.restart_reminders(before.validity);
                self.restart_returns();
            }
            if change.has(Setting::Stock) {
                self.forget_restocked_counters();
            }
            if before.allotment != self.spec().allotment {
                self.move_to_new_cells(&before, context.now);
            }
            if (&before.allotment, before.unused_coupons)
                != (&self.spec().allotment, self.spec().unused_coupons)
            {
                self.recount();
            }
            if self.spec().moves_expiries_of(&before) {
                self.reschedule_dated();
            }
            self.definition.first_spec.get_or_insert_with(|| before.into());
            self.record_change(context, ChangeKind::Change);
            emit(Event::Campaign);
            if self.spec().has(Rule::CouponsAreUsable) {
                // Units that were released after the old `valid_until` are still free.
                self.serve_waitlist(context, emit);
            }
        }
        Verdict::Done
    }

    /// A new allotment numbers its cells differently. After the opening, it has all values of the old one.
    fn move_to_new_cells(&mut self, before: &CampaignSpec, now: Timestamp) {
        self.move_parts(&before.allotment);
        if before.has_begun(now) {
            self.renumber_restocks(&before.allotment);
            self.renumber_shares(&before.allotment);
            self.renumber_waitlist(&before.allotment);
            self.renumber_entries(&before.allotment);
        } else {
            self.move_restocks();
        }
    }
}
