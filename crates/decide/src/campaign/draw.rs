//! The draw. Until it happens, claims wait on the waitlist, and it then decides their order.

use alloc::boxed::Box;

use dibs_model::{Timestamp, Verdict};

use super::{Campaign, history::ChangeKind};
use crate::{
    draw::{entry, score},
    encoding::encode_fields,
    event::Event,
    queue::WaitingClaim,
    record::Context,
};

#[derive(Default)]
pub(super) struct Draw {
    /// Empty until the draw has happened.
    seed: Box<str>,
}

encode_fields!(Draw { seed });

impl Campaign {
    /// Whether claims wait for a draw.
    pub fn awaits_draw(&self) -> bool {
        self.spec().draw_seconds > 0 && self.draw.seed.is_empty()
    }

    /// Seed of the draw, once it has happened.
    pub fn draw_seed(&self) -> Option<&str> {
        Some(&*self.draw.seed).filter(|seed| !seed.is_empty())
    }

    /// Users who take part in the draw, in the order of their claims. Empty once it has happened.
    pub fn draw_entries(&self) -> impl Iterator<Item = &str> {
        let end = self.spec().draw_end().filter(|_| self.awaits_draw()).unwrap_or(Timestamp(i64::MIN));
        self.waitlist.iter().filter(move |claim| claim.timestamp < end).map(|claim| &*claim.user)
    }

    /// Draws the order of the first claims, and gives the coupons to the first ones. Claims after the draw's end follow in the
    /// order in which they came.
    pub(super) fn draw(&mut self, context: Context<'_>, seed: &str, emit: &mut impl FnMut(Event)) -> Verdict {
        let Some(end) = self.spec().draw_end() else { return Verdict::Conflict };
        match self.draw_seed() {
            Some(drawn) if drawn == seed => return Verdict::Done,
            Some(_) => return Verdict::Conflict,
            None if self.is_closed() => return Verdict::Closed,
            None if context.now < end => return Verdict::NotOpen,
            None => {}
        }
        // Entries come first, by their scores. The sort is stable, so later claims keep their order.
        let id = self.id().clone();
        let place = |claim: &WaitingClaim| {
            let is_late = claim.timestamp >= end;
            (is_late, if is_late { [0; 32] } else { score(seed, &entry(id.as_str(), &claim.user)) })
        };
        let keep = self.free() + self.spec().waitlist;
        self.waitlist.sort_and_truncate(place, keep as usize);
        self.draw.seed = seed.into();
        self.record_change(context, ChangeKind::Draw);
        emit(Event::Campaign);
        self.serve_waitlist(context, emit);
        Verdict::Done
    }

    /// Whether the user must stay until the draw. Otherwise somebody who knows the seed could remove others.
    pub(super) fn is_fixed_entry(&self, user: &str, now: Timestamp) -> bool {
        let is_fixed = self.awaits_draw() && self.spec().draw_end().is_some_and(|end| now >= end);
        is_fixed && self.position_of(user).is_some()
    }
}
