//! What lists and searches need to know about a campaign.

use dibs_model::{Rank, Timestamp};

use crate::campaign::{Campaign, ChangeKind};

/// Figures of a campaign that always stay in memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Summary {
    /// See [`Campaign::ranks`].
    pub ranks: Rank,
    /// See [`Campaign::win_count`].
    pub wins: u32,
    /// See [`Campaign::timeline`].
    pub timeline: u32,
    /// Whether the campaign waits after a restore, or keeps units for missing wins.
    pub misses_wins: bool,
    /// See [`Campaign::needs_upgrade`].
    pub needs_upgrade: bool,
    /// Number of issued coupons, including cancelled ones.
    pub coupons: u64,
    /// See [`Campaign::started_at`].
    pub started_at: Option<Timestamp>,
    /// See [`Campaign::touched_at`].
    pub touched_at: Timestamp,
    /// When the campaign closed or will close, by its definition or by an operator.
    pub closes_at: Timestamp,
    /// See [`Campaign::extended_at`].
    pub extended_at: Option<Timestamp>,
    /// Whether an operator closed the campaign.
    pub is_closed: bool,
    /// See [`Campaign::is_deleted`].
    pub is_deleted: bool,
    /// See [`Campaign::draw_end`].
    pub draw_end: Option<Timestamp>,
    /// Whether that draw has happened.
    pub is_drawn: bool,
}

impl Campaign {
    /// Counts and times of the campaign.
    pub fn summary(&self) -> Summary {
        let touched_at = self.touched_at();
        let mut closes_at = self.closes_at();
        if self.is_closed() {
            // The campaign remembers only its latest changes, so the `close` may be gone.
            let close = self.changes().rfind(|change| change.kind == ChangeKind::Close);
            closes_at = closes_at.min(close.map_or(touched_at, |change| change.at));
        }

        Summary {
            ranks: self.ranks(),
            wins: self.win_count(),
            timeline: self.timeline(),
            misses_wins: self.awaits_settlement() || self.withheld() > 0,
            needs_upgrade: self.needs_upgrade(),
            coupons: self.issued(),
            started_at: self.started_at(),
            touched_at,
            closes_at,
            extended_at: self.extended_at(),
            is_closed: self.is_closed(),
            is_deleted: self.is_deleted(),
            draw_end: self.draw_end(),
            is_drawn: self.drawn(self.draw_number()).is_some(),
        }
    }

    /// When the first claim could win. `None` if the campaign no longer remembers it.
    pub fn started_at(&self) -> Option<Timestamp> {
        let create = self.changes().next().filter(|change| change.kind == ChangeKind::Create);
        create.map(|change| change.at).max(Some(self.spec().opens_at).filter(|at| at.0 > 0))
    }
}
