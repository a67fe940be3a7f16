//! What operators and tills have done, and with which API key. No verdict depends on it, except on the
//! revision.

use alloc::{
    boxed::Box,
    collections::{BTreeMap, VecDeque},
    vec::Vec,
};

use dibs_model::{Keys, Offset, Rank, Timestamp, limits::CHANGES};

use super::Campaign;
use crate::{
    encoding::{Encoded, Reader, encode_fields},
    record::Context,
};

/// A change of the whole campaign by an operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CampaignChange {
    /// Offset of its command.
    pub offset: Offset,
    /// Time of the change, from the log.
    pub at: Timestamp,
    /// Type of the change.
    pub kind: ChangeKind,
    /// Name of the API key that made the change. Empty if unknown.
    pub actor: Box<str>,
    /// The keys that a restock or an emergency control has named.
    pub per: Keys,
    /// The start of the round that they have named. A later change can give its number to another round.
    pub round_start: Option<Timestamp>,
}

/// Type of a campaign change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeKind {
    /// The campaign was created.
    Create,
    /// The stock was increased.
    Restock {
        /// Number of added coupons.
        units: u64,
    },
    /// The definition was changed.
    Change,
    /// The campaign was paused.
    Pause,
    /// The pause ended.
    Resume,
    /// The opening time came.
    Open,
    /// The order of the first claims was drawn.
    Draw,
    /// The closing time came.
    End,
    /// The campaign was closed permanently.
    Close,
    /// More codes were imported.
    Codes {
        /// Number of imported codes after the change.
        imported: u64,
    },
    /// Codes that no win had were removed.
    RemoveCodes {
        /// Number of removed codes after the change.
        removed: u64,
    },
    /// Redemptions were stopped.
    StopRedemptions,
    /// Redemptions were resumed.
    ResumeRedemptions,
    /// The unused coupons were recalled.
    Recall,
    /// A part was paused.
    PausePart,
    /// The pause of a part ended.
    ResumePart,
    /// A part was ended.
    ClosePart,
    /// The stock was lowered.
    Reduce {
        /// Number of units that were taken out.
        units: u64,
    },
    /// The log was restored, and the campaign began to wait.
    SetAside,
    /// Lost wins were recovered.
    Recover {
        /// Their number since the last other change.
        wins: u64,
    },
    /// The wait after a restore ended.
    Settle {
        /// Units that stay unsold for missing wins.
        units: u64,
    },
}

impl ChangeKind {
    /// Stable name, equal to the name of the command.
    pub fn name(self) -> &'static str {
        match self {
            ChangeKind::Create => "create",
            ChangeKind::Restock { .. } => "restock",
            ChangeKind::Change => "change",
            ChangeKind::Pause => "pause",
            ChangeKind::Resume => "resume",
            ChangeKind::Open => "open",
            ChangeKind::Draw => "draw",
            ChangeKind::End => "end",
            ChangeKind::Close => "close",
            ChangeKind::Codes { .. } => "codes",
            ChangeKind::RemoveCodes { .. } => "remove_codes",
            ChangeKind::StopRedemptions => "stop_redemptions",
            ChangeKind::ResumeRedemptions => "resume_redemptions",
            ChangeKind::Recall => "recall",
            ChangeKind::PausePart => "pause_part",
            ChangeKind::ResumePart => "resume_part",
            ChangeKind::ClosePart => "close_part",
            ChangeKind::Reduce { .. } => "reduce",
            ChangeKind::SetAside => "set_aside",
            ChangeKind::Recover { .. } => "recover",
            ChangeKind::Settle { .. } => "settle",
        }
    }
}

#[derive(Default)]
pub(super) struct History {
    /// Name of the API key that redeemed the coupon or cancelled the win, if known.
    actors: BTreeMap<Rank, Box<str>>,
    /// Latest changes, oldest first.
    changes: VecDeque<CampaignChange>,
    revision: u64,
}

encode_fields!(History { actors, changes, revision });
encode_fields!(CampaignChange { offset, at, kind, actor, per, round_start });

/// A type number and an amount, which is 0 if the type has none.
impl Encoded for ChangeKind {
    /// Writes the code of the kind and its amount, or 0 if it has none. `read` must use the same codes.
    fn encode_into(&self, out: &mut Vec<u8>) {
        let numbers: (u8, u64) = match *self {
            ChangeKind::Create => (0, 0),
            ChangeKind::Restock { units } => (1, units),
            ChangeKind::Pause => (2, 0),
            ChangeKind::Resume => (3, 0),
            ChangeKind::Close => (4, 0),
            ChangeKind::Codes { imported } => (5, imported),
            ChangeKind::Open => (6, 0),
            ChangeKind::RemoveCodes { removed } => (7, removed),
            ChangeKind::Change => (8, 0),
            ChangeKind::End => (9, 0),
            ChangeKind::Draw => (10, 0),
            ChangeKind::SetAside => (11, 0),
            ChangeKind::Recover { wins } => (12, wins),
            ChangeKind::Settle { units } => (13, units),
            ChangeKind::StopRedemptions => (14, 0),
            ChangeKind::ResumeRedemptions => (15, 0),
            ChangeKind::Recall => (16, 0),
            ChangeKind::PausePart => (17, 0),
            ChangeKind::ResumePart => (18, 0),
            ChangeKind::ClosePart => (19, 0),
            ChangeKind::Reduce { units } => (20, units),
        };
        numbers.encode_into(out);
    }

    /// Reads what `encode_into` wrote. Returns `None` for an unknown code.
    fn read(from: &mut Reader<'_>) -> Option<ChangeKind> {
        let (kind, amount): (u8, u64) = from.read()?;
        Some(match kind {
            0 => ChangeKind::Create,
            1 => ChangeKind::Restock { units: amount },
            2 => ChangeKind::Pause,
            3 => ChangeKind::Resume,
            4 => ChangeKind::Close,
            5 => ChangeKind::Codes { imported: amount },
            6 => ChangeKind::Open,
            7 => ChangeKind::RemoveCodes { removed: amount },
            8 => ChangeKind::Change,
            9 => ChangeKind::End,
            10 => ChangeKind::Draw,
            11 => ChangeKind::SetAside,
            12 => ChangeKind::Recover { wins: amount },
            13 => ChangeKind::Settle { units: amount },
            14 => ChangeKind::StopRedemptions,
            15 => ChangeKind::ResumeRedemptions,
            16 => ChangeKind::Recall,
            17 => ChangeKind::PausePart,
            18 => ChangeKind::ResumePart,
            19 => ChangeKind::ClosePart,
            20 => ChangeKind::Reduce { units: amount },
            _ => return None,
        })
    }
}

impl Campaign {
    /// Latest changes of the campaign, oldest first. At most [`CHANGES`].
    pub fn changes(&self) -> impl ExactSizeIterator<Item = &CampaignChange> + DoubleEndedIterator {
        self.history.changes.iter()
    }

    /// Version of the definition, the stock and the imported codes. It is at least the time of their last
    /// change, and never 0. An offset would not work, because a restored log reuses offsets.
    pub fn revision(&self) -> u64 {
        self.history.revision
    }

    /// Time of the last change or win.
    pub fn touched_at(&self) -> Timestamp {
        let last_win = self.winners.get(self.ranks()).map(|win| self.won_at(&win));
        self.history.changes.back().map(|change| change.at).max(last_win).unwrap_or(Timestamp(0))
    }

    /// Name of the API key that redeemed this coupon or cancelled this win, if known.
    pub fn actor(&self, rank: Rank) -> Option<&str> {
        self.history.actors.get(&rank).map(|actor| &**actor)
    }

    pub(super) fn raise_revision(&mut self, now: Timestamp) {
        self.history.revision = now.next_revision(self.history.revision);
    }

    /// Adds a change to the history.
    pub(super) fn record_change(&mut self, context: Context<'_>, kind: ChangeKind) {
        self.record_change_per(context, kind, Keys::new());
    }

    pub(super) fn record_change_per(&mut self, context: Context<'_>, kind: ChangeKind, per: Keys) {
        use ChangeKind::{Change, Codes, Create, Reduce, RemoveCodes, Restock};
        if matches!(
            kind,
            Create | Change | Restock { .. } | Reduce { .. } | Codes { .. } | RemoveCodes { .. }
        ) {
            self.raise_revision(context.now);
        }

        if self.history.changes.len() == CHANGES {
            self.history.changes.pop_front();
        }
        let round = per.get("round").and_then(|round| round.parse().ok());
        let round_start =
            round.map(|round| self.spec().round_start(round)).filter(|at| *at != Timestamp::NEVER);
        self.history.changes.push_back(CampaignChange {
            offset: context.offset,
            at: context.now,
            kind,
            actor: context.actor.into(),
            per,
            round_start,
        });
    }

    /// Adds a recovered win to the history. Consecutive ones share an entry, so that they do not evict other
    /// changes.
    pub(super) fn count_recovery(&mut self, context: Context<'_>) {
        let series = self.history.changes.pop_back_if(|last| matches!(last.kind, ChangeKind::Recover { .. }));
        let earlier =
            if let Some(ChangeKind::Recover { wins }) = series.map(|last| last.kind) { wins } else { 0 };
        self.record_change(context, ChangeKind::Recover { wins: earlier + 1 });
    }

    /// Stores who redeemed the coupon or cancelled the win.
    pub(super) fn set_actor(&mut self, rank: Rank, actor: &str) {
        if !actor.is_empty() {
            self.history.actors.insert(rank, actor.into());
        }
    }

    pub(super) fn forget_actor(&mut self, rank: Rank) {
        self.history.actors.remove(&rank);
    }
}
