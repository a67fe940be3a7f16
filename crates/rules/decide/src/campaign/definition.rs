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

    /// Records that people have written the same settings in another way. Returns whether they have.
    fn reword(&mut self, written: Box<str>) -> bool {
        let is_new = !written.is_empty() && written != self.spec.written;
        if is_new {
            self.first_spec.get_or_insert_with(|| self.spec.clone());
            self.spec.written = written;
        }
        is_new
    }
}

fn max_rank(spec: &CampaignSpec) -> Rank {
    match &spec.codes {
        CodeSource::Pattern(pattern) if spec.has(Rule::PatternLimitsWins) => pattern.max_rank(),
        _ => Rank::MAX,
    }
}

/// A definition is stored as its `create`, so the snapshot has every setting that the log has. The stock and
/// what was written are apart, because a `create` of older rules cannot lack the first or have the second.
impl Encoded for Definition {
    fn encode_into(&self, out: &mut Vec<u8>) {
        self.id.encode_into(out);
        for spec in [Some(&self.spec), self.first_spec.as_ref()] {
            let create = spec.map(|spec| {
                let settings = CampaignSpec { stock: Some(1), written: Box::default(), ..(**spec).clone() };
                Command::Create(settings.into()).to_json()
            });
            encode_bytes(out, &create.unwrap_or_default());
            spec.and_then(|spec| spec.stock).encode_into(out);
            spec.map(|spec| spec.written.clone()).unwrap_or_default().encode_into(out);
        }
        self.created.encode_into(out);
    }

    fn read(from: &mut Reader<'_>) -> Option<Definition> {
        let decode = |(create, stock, written)| match Command::decode(create) {
            Ok(Command::Create(spec)) => Some(Box::new(CampaignSpec { stock, written, ..*spec })),
            _ => None,
        };
        let id = from.read()?;
        let spec = decode((from.bytes()?, from.read()?, from.read()?))?;
        let first_spec = match (from.bytes()?, from.read()?, from.read()?) {
            ([], ..) => None,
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

    /// The definition of its `create`.
    pub fn first_spec(&self) -> &CampaignSpec {
        self.definition.first_spec.as_ref().unwrap_or(&self.definition.spec)
    }

    /// Offset of the `create`.
    pub fn created(&self) -> Offset {
        self.definition.created
    }

    pub(super) fn is_created_as(&self, spec: &CampaignSpec) -> bool {
        self.spec().is_same_campaign(spec) || self.first_spec().is_same_campaign(spec)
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

        let moved = self.quantities_after(change, &spec);
        let stock = self.stock_after(change, &spec, moved.as_ref());
        let is_unchanged = spec.is_same_campaign(self.spec()) && stock == self.stock;
        self.adopt_quantities(moved);
        if is_unchanged {
            let is_reworded = self.definition.reword(spec.written);
            if is_reworded && self.spec().has(Rule::RewordingIsRevision) {
                self.raise_revision(context.now);
            }
        } else {
            self.replace_definition(context, spec, stock, change.has(Setting::Stock), emit);
        }
        if change.upgrades() {
            self.upgrade();
        }
        Verdict::Done
    }

    fn replace_definition(
        &mut self,
        context: Context<'_>,
        spec: CampaignSpec,
        stock: u64,
        has_new_stock: bool,
        emit: &mut impl FnMut(Event),
    ) {
        let was_committed = self.is_committed(context.now);
        let draw_before = self.draw_schedule();
        self.set_stock(stock, context.now);
        if has_new_stock {
            self.drop_differences(context.now);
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
        if self.reopens_after(context.now).is_some() {
            self.follow_pause(context.now);
        }
        if self.spec().has(Rule::CouponsAreUsable) {
            // Units that were released after the old `valid_until` are still free.
            self.serve_waitlist(context, emit);
        }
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
        // Once customers rely on the campaign, a stopped round keeps its number.
        let zone = self.quantities.zone().filter(|_| !is_committed).cloned();
        self.move_parts(before, zone.as_ref());
        self.move_differences(&before.allotment, is_committed);
        if is_committed {
            self.renumber_sell_outs(&before.allotment);
            self.renumber_shares(&before.allotment);
            self.renumber_waitlist(&before.allotment);
            self.renumber_entries(&before.allotment);
        }
    }
}
