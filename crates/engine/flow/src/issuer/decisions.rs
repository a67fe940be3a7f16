//! Decides records again, and collects what they mean for the ledger.

use std::{collections::BTreeMap, ops::ControlFlow, sync::Arc};

use dibs_coupon::Codes;
use dibs_decide::{Campaign, CampaignIndex, Event, State};
use dibs_ledger::{Change, Ledger, OutboxRow, Renumbering, Renumberings, Repeat, Traces, Waiting};
use dibs_log::records::Entry;
use dibs_model::{CampaignSpec, Command, Offset};

use super::{
    BATCH_CHANGES, IssueError, Issuer,
    rows::{event_of, ledger_changes, renumbering, repeat_of},
    waiting::Backlog,
};
use crate::{
    partition::{Partition, spans},
    storage::records::is_claim,
};

/// What some records mean for the ledger. It is the content of one transaction, and its fields are those of
/// [`LedgerBatch`](dibs_ledger::LedgerBatch).
#[derive(Default)]
pub(super) struct Decisions {
    pub(super) changes: Vec<(Offset, Change)>,
    pub(super) traces: Traces,
    pub(super) renumberings: Renumberings,
    pub(super) repeats: BTreeMap<Offset, Repeat>,
    /// The events of the changes, if they bypass the outbox. Otherwise the ledger makes them.
    pub(super) events_to_publish: Vec<OutboxRow>,
}

impl Decisions {
    /// The campaign of each new coupon.
    pub(super) fn campaigns_of_new_coupons(&self) -> Vec<Arc<str>> {
        let campaigns = self.changes.iter().filter_map(|(_, change)| match change {
            Change::Issued(coupon) => Some(coupon.campaign.clone()),
            _ => None,
        });
        campaigns.collect()
    }

    /// Whether a new coupon belongs to a win that a restore had lost.
    pub(super) fn has_recovered_win(&self, state: &State) -> bool {
        let was_restored = state.timeline() > 0;
        was_restored
            && self.changes.iter().any(|(_, change)| {
                let Change::Issued(coupon) = change else { return false };
                let campaign = state.campaign(&coupon.campaign);
                campaign.is_some_and(|campaign| campaign.lost_offset(coupon.rank).is_some())
            })
    }
}

impl<L: Ledger> Issuer<L> {
    /// Decides records of the current chunk, until they fill a transaction.
    pub(super) fn decide_next_records(
        &mut self,
        bypasses_outbox: bool,
        partition: Option<&Partition>,
    ) -> Result<Decisions, IssueError> {
        // The throttle adapts these limits after each transaction.
        let max_changes = self.throttle.max_changes(BATCH_CHANGES);
        let max_coupons = self.throttle.max_coupons(BATCH_CHANGES);

        let mut collector = DecisionCollector {
            partition: self.place.number,
            codes: &self.codes,
            backlog: &mut self.backlog,
            bypasses_outbox,
            decisions: Decisions::default(),
            new_coupons: 0,
        };
        let mut events = Vec::new();

        self.reader.pass(|entry| {
            let spec_before = spec_before_change(&self.state, entry);
            let verdict = self.place.apply(&mut self.state, entry, &mut events);

            // The ledger already has the records before its position. Only the state needs them.
            if entry.offset >= self.lease.next_offset {
                if let Some(storage) = &mut self.storage {
                    storage.dead_letter_if_unprocessable(self.place, entry, verdict, partition);
                }
                collector.add_record(&self.state, entry, &mut events, spec_before.as_ref());
            }
            events.clear();

            let is_full = collector.decisions.changes.len() >= max_changes
                || collector.new_coupons >= max_coupons
                || self.storage.as_ref().is_some_and(|storage| storage.dead_letters.is_full());
            if is_full { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        Ok(collector.decisions)
    }
}

/// Turns the events of decided records into [`Decisions`].
struct DecisionCollector<'a> {
    partition: u32,
    codes: &'a Codes,
    backlog: &'a mut Backlog,
    bypasses_outbox: bool,
    decisions: Decisions,
    new_coupons: usize,
}

impl DecisionCollector<'_> {
    /// Turns the events of one record into changes of the ledger, and empties `events`. `state` must be the
    /// one right after the record. `spec_before` is the campaign's previous definition, if the record changes
    /// it.
    fn add_record(
        &mut self,
        state: &State,
        entry: &Entry<'_>,
        events: &mut Vec<(CampaignIndex, Event)>,
        spec_before: Option<&CampaignSpec>,
    ) {
        let offset = entry.offset;
        if !events.is_empty()
            && let Some(trace) = spans::trace_of(entry)
        {
            self.decisions.traces.insert(offset, trace.headers());
        }

        for (index, event) in events.drain(..) {
            let campaign = state.at(index);
            // After a restore, event ids are shifted so that they do not repeat those of the lost records.
            let renumbering = renumbering(state, index, &event);
            self.add_renumbering(offset, renumbering);

            if event == Event::Campaign && spec_before.is_some_and(|before| outdates_rows(before, campaign)) {
                tracing::debug!(campaign = %campaign.id(), "the rows of a changed campaign are written again");
                let all_coupons = Waiting::all(campaign.id().as_str().into(), "the campaign was changed");
                self.decisions.changes.push((offset, Change::Waits(all_coupons)));
            }

            ledger_changes(campaign, offset, event, self.partition, self.codes, |change| {
                self.add_change(campaign, offset, change, renumbering);
            });
        }
    }

    /// Remembers how the event ids of a record differ from the usual ones. They do so only after a restore.
    fn add_renumbering(&mut self, offset: Offset, renumbering: Renumbering) {
        // The events of a record share one renumbering. That of a recovered coupon says most, so it wins.
        if renumbering.issued.is_some() {
            self.decisions.renumberings.insert(offset, renumbering);
        } else if renumbering.timeline > 0 {
            self.decisions.renumberings.entry(offset).or_insert(renumbering);
        }
    }

    fn add_change(&mut self, campaign: &Campaign, offset: Offset, change: Change, renumbering: Renumbering) {
        if self.bypasses_outbox
            && let Some(event) = event_of(&change, campaign, offset, self.partition, self.codes)
        {
            self.decisions.events_to_publish.push(renumbering.apply(event));
        }

        if let Change::Issued(coupon) = &change {
            self.new_coupons += 1;
            if let Some(repeat) = repeat_of(campaign, coupon.rank) {
                self.decisions.repeats.insert(coupon.offset, repeat);
            }
        } else if let Some(rank) = change.rank()
            && let Some(kind) = change.event_kind()
            && let Some(event) = event_of(&change, campaign, offset, self.partition, self.codes)
        {
            // If the row has to wait, its event still goes out. Only the present state can make that event.
            self.backlog.events.insert((offset, rank, kind), event);
        }

        self.decisions.changes.push((offset, change));
    }
}

/// The definition that a campaign has before a record, if that record is a `change`.
fn spec_before_change(state: &State, entry: &Entry<'_>) -> Option<CampaignSpec> {
    // Nearly all records are claims, and they are not worth decoding twice.
    if is_claim(entry) || !matches!(Command::decode(entry.value?), Ok(Command::Change { .. })) {
        return None;
    }
    let id = str::from_utf8(entry.key?).ok()?;
    Some(state.campaign(id)?.spec().clone())
}

/// Whether a change of a campaign has outdated the rows of its coupons.
fn outdates_rows(before: &CampaignSpec, campaign: &Campaign) -> bool {
    campaign.win_count() > 0 && (campaign.has_moved_expiries(before) || campaign.spec().data != before.data)
}
