//! Compares the outbox with the events of the log. Both are sorted by id, so one pass is enough. Events that
//! are not in the outbox count as published.

use std::collections::{BTreeMap, VecDeque};

use dibs_ledger::{EventKind, Ledger, OutboxRow, Renumbering, event_id};
use dibs_model::Offset;

use super::{Audit, AuditError, PAGE, describe, late_event::LateEvent, replay::Replay};

/// The outbox of one partition, read page by page.
pub(super) struct Outbox {
    partition: u32,
    /// Offset that the ledger had reached. Rows of later records are not compared.
    reached: Offset,
    /// Id of the last row that was read.
    after: Box<str>,
    page: VecDeque<OutboxRow>,
    /// Whether all rows were read. Rows that are written later do not belong to the comparison.
    was_read: bool,
    /// Rows that no event has matched so far. The event of a recovered win comes after events with higher
    /// ids.
    unmatched: BTreeMap<Box<str>, OutboxRow>,
    /// The events that seem to be written late, each with the difference to report otherwise.
    late: Vec<(LateEvent, String)>,
}

impl Outbox {
    pub(super) fn new(partition: u32, reached: Offset) -> Outbox {
        Outbox {
            partition,
            reached,
            after: "".into(),
            page: VecDeque::new(),
            was_read: false,
            unmatched: BTreeMap::new(),
            late: Vec::new(),
        }
    }

    /// Compares the next events of the log with their rows in the outbox, and reports differences to `audit`.
    pub(super) async fn compare<L: Ledger>(
        &mut self,
        events: &[OutboxRow],
        ledger: &L,
        audit: &mut Audit,
    ) -> Result<(), AuditError> {
        for event in events {
            audit.events += 1;
            self.read_while(ledger, |id| *id <= *event.id).await?;
            let Some(row) = self.unmatched.remove(&event.id) else {
                audit.published += 1;
                continue;
            };

            let row = row.without_trace();
            let Some(what) = describe::event(event, &row) else { continue };
            // Earlier releases wrote some events without the shop's order, and replacements with it. That is
            // no difference.
            let is_of_earlier_release = event.without_later_order().as_ref() == Some(&row)
                || event.is_of_replacement() && row.without_later_order().as_ref() == Some(event);
            if is_of_earlier_release {
                continue;
            }

            // A "late" row has an expiry or `data` that is newer than its record. Whether that is right
            // depends on the coupon's final state, so `finish` decides.
            let difference = format!("outbox: {}: {what}", describe::name(event));
            match LateEvent::of(event, &row) {
                Some(late) => self.late.push((late, difference)),
                None => audit.differ(difference),
            }
        }
        Ok(())
    }

    /// Ends the comparison. It checks the rows with a newer expiry or `data` than their record (`late`)
    /// against the final coupons. Then it reports the rows that belong to no event of the log.
    ///
    /// `replay` has the records that the ledger had reached.
    pub(super) async fn finish<L: Ledger>(
        mut self,
        replay: &Replay,
        ledger: &L,
        audit: &mut Audit,
    ) -> Result<(), AuditError> {
        let state = &replay.state;
        for (late, difference) in std::mem::take(&mut self.late) {
            let coupon = state.campaign(&late.campaign).and_then(|campaign| replay.row(campaign, late.rank));
            if !coupon.is_some_and(|coupon| late.is_covered_by(&coupon)) {
                audit.differ(difference);
            }
        }

        // Read the rest of the outbox, up to the first event id that the replayed records cannot have.
        let end_offset =
            Renumbering { timeline: state.timeline(), issued: None }.offset(self.reached, EventKind::Created);
        let end_id = event_id(self.partition, end_offset, EventKind::Created, 0);
        self.read_while(ledger, |id| *id < *end_id).await?;

        // After a restore, a ledger that has advanced meanwhile may have added rows for recovered wins.
        let may_be_recovered =
            state.timeline() > 0 && ledger.next_offset(self.partition).await? > Some(self.reached);
        for row in self.unmatched.values() {
            let name = describe::name(row);
            if may_be_recovered {
                audit.not_compared.push(format!("outbox: {name}, which may have been written meanwhile"));
            } else {
                audit.differ(format!("outbox: the ledger has {name}, the log has no such event"));
            }
        }
        Ok(())
    }

    /// Adds the next rows to the unmatched ones, as long as their ids are wanted.
    async fn read_while<L: Ledger>(
        &mut self,
        ledger: &L,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Result<(), AuditError> {
        loop {
            if self.page.is_empty() && !self.was_read {
                self.page = ledger.outbox(self.partition, &self.after, PAGE).await?.into();
                self.was_read = self.page.len() < PAGE as usize;
                if let Some(last) = self.page.back() {
                    self.after = last.id.clone();
                }
            }
            let Some(row) = self.page.pop_front_if(|row| is_wanted(&row.id)) else { return Ok(()) };
            self.unmatched.insert(row.id.clone(), row);
        }
    }
}
