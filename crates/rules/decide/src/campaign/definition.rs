//! The definition of a campaign, and `change`.

use alloc::{boxed::Box, vec::Vec};

use dibs_model::{
    CampaignId, CampaignSpec, CodeSource, Command, Offset, Rank, Rule, Setting, SpecChange, Timestamp,
    Verdict,
};

use super::{Campaign, history::ChangeKind};
use crate::{
    encoding::{Encoded, Reader, encode_bytes},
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
        Definition { id, max_rank: max_rank(&spec), spec, first_spec: None, created }
    }
}

fn max_rank(spec: &CampaignSpec) -> Rank {
    match &spec.codes {
        CodeSource::Pattern(pattern) if spec.has(Rule::PatternLimitsWins) => pattern.max_rank(),
        _ => Rank::MAX,
    }
}

/// A definition is stored as its `create`, so the snapshot has every setting that the log has.
impl Encoded for Definition {
    fn encode_into(&self, out: &mut Vec<u8>) {
        self.id.encode_into(out);
        for spec in [Some(&self.spec), self.first_spec.as_ref()] {
            encode_bytes(out, &spec.map_or(Vec::new(), |spec| Command::Create(spec.clone()).to_json()));
        }
        self.created.encode_into(out);
    }

    fn read(from: &mut Reader<'_>) -> Option<Definition> {
        let decode = |create| match Command::decode(create) {
            Ok(Command::Create(spec)) => Some(spec),
            _ => None,
        };
        let id = from.read()?;
        let spec = decode(from.bytes()?)?;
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

    /// Applies a `change`. One that leaves all settings as they are has no history entry and no event.
    pub(super) fn change(
        &mut self,
        context: Context<'_>,
        change: &SpecChange,
        key: &str,
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        let is_retry = self.requests.operators.get(Action::Change, "", key).is_some();
        if is_retry {
            return Verdict::Done;
        }
        let spec = match self.changed_spec(change, context.now) {
            Ok(spec) => spec,
            Err((obstacle, _)) => return obstacle.verdict(),
        };
        self.requests.operators.insert(Action::Change, "", key, NO_RANK);

        let stock = if change.has(Setting::Stock) { spec.stock } else { self.stock };
        if spec == *self.spec() && stock == self.stock {
            return Verdict::Done;
        }

        let was_committed = self.is_committed(context.now);
        let draw_before = self.draw_schedule();
        if change.has(Setting::Stock) {
            self.set_stock(stock, context.now);
        }
        self.replace_spec(spec, was_committed, context.now);
        self.record_change(context, ChangeKind::Change);
        emit(Event::Campaign);

        if self.spec().has(Rule::Replanning) {
            self.follow_new_rounds(context.now, emit);
            if !was_committed && draw_before != self.draw_schedule() {
                self.forget_draws();
            }
        }
        if self.spec().has(Rule::CouponsAreUsable) {
            // Units that were released after the old `valid_until` are still free.
            self.serve_waitlist(context, emit);
        }
        Verdict::Done
    }

    /// Sets a new definition, and updates the state that derives from the changed settings.
    /// `was_committed` says whether customers already relied on the old one (see [`Campaign::is_committed`]).
    fn replace_spec(&mut self, spec: CampaignSpec, was_committed: bool, now: Timestamp) {
        let before = core::mem::replace(&mut *self.definition.spec, spec);
        self.definition.max_rank = max_rank(self.spec());
        self.reschedule(&before, now);

        if before.validity != self.spec().validity {
            self.restart_reminders(before.validity);
            self.restart_returns();
        }

        let has_new_allotment = before.allotment != self.spec().allotment;
        if has_new_allotment {
            self.move_to_new_combinations(&before, was_committed);
            self.record_added_values(&before.allotment, now);
        }

        // These settings decide whether an expired or cancelled win still counts for its owner.
        let has_new_returns = before.unused_coupons != self.spec().unused_coupons;
        let has_new_cancel_rule = before.claim_again_after_cancel != self.spec().claim_again_after_cancel;
        if has_new_allotment || has_new_returns || has_new_cancel_rule {
            self.recount();
        }

        // Reminders and returns also depend on these settings.
        let moves_schedule = has_new_allotment || has_new_returns || before.opens_at != self.spec().opens_at;
        if moves_schedule || self.spec().moves_expiries_of(&before) {
            self.follow_openings();
            self.reschedule_dated();
            self.reschedule_shortened();
        }

        self.definition.first_spec.get_or_insert_with(|| before.into());
    }

    /// A new allotment numbers its combinations differently. It has all values that customers rely on.
    fn move_to_new_combinations(&mut self, before: &CampaignSpec, is_committed: bool) {
        self.move_parts(&before.allotment);
        if is_committed {
            self.renumber_restocks(&before.allotment);
            self.renumber_sell_outs(&before.allotment);
            self.renumber_shares(&before.allotment);
            self.renumber_waitlist(&before.allotment);
            self.renumber_entries(&before.allotment);
        } else {
            self.move_restocks();
        }
    }
}
