//! Compares the outbox with the events of the log. Both are sorted by id, so one pass is enough. Events that are not in the
//! outbox count as published.

use std::collections::VecDeque;

use dibs_ledger::{EventKind, Ledger, OutboxRow, event_id};
use dibs_model::Offset;

use super::{Audit, AuditError, PAGE, describe};

/// The outbox of one partition, read page by page.
pub(super) struct Outbox {
    partition: u32,
    /// Rows with this id or a greater one come from records that the ledger had not reached. They are not compared.
    end: Box<str>,
    /// Id of the last row that was read.
    after: Box<str>,
    page: VecDeque<OutboxRow>,
    /// Whether all rows were read. Rows that are written later do not belong to the comparison.
    was_read: bool,
}

impl Outbox {
    pub(super) fn new(partition: u32, reached: Offset) -> Outbox {
        let end = event_id(partition, reached, EventKind::Created, 0);
        Outbox { partition, end, after: "".into(), page: VecDeque::new(), was_read: false }
    }

    /// Compares the next events of the log.
    pub(super) async fn compare<L: Ledger>(
        &mut self,
        events: &[OutboxRow],
        ledger: &L,
        audit: &mut Audit,
    ) -> Result<(), AuditError> {
        for event in events {
            audit.events += 1;
            while self.peek(ledger).await?.is_some_and(|row| row.id < event.id) {
                self.report_extra(audit);
            }
            if self.peek(ledger).await?.is_none_or(|row| row.id != event.id) {
                audit.published += 1;
                continue;
            }
            if let Some(what) =
                self.page.pop_front().and_then(|row| describe::event(event, &row.without_trace()))
            {
                audit.differ(format!("outbox: {}: {what}", describe::name(event)));
            }
        }
        Ok(())
    }

    /// Reports the rows that remain in the outbox after the last event of the log.
    pub(super) async fn finish<L: Ledger>(mut self, ledger: &L, audit: &mut Audit) -> Result<(), AuditError> {
        while self.peek(ledger).await?.is_some() {
            self.report_extra(audit);
        }
        Ok(())
    }

    /// Returns the next row of the outbox without removing it.
    async fn peek<L: Ledger>(&mut self, ledger: &L) -> Result<Option<&OutboxRow>, AuditError> {
        if self.page.is_empty() && !self.was_read {
            self.page = ledger.outbox(self.partition, &self.after, PAGE).await?.into();
            self.was_read = self.page.len() < PAGE as usize;
            if let Some(last) = self.page.back() {
                self.after = last.id.clone();
            }
        }
        Ok(self.page.front().filter(|row| row.id < self.end))
    }

    fn report_extra(&mut self, audit: &mut Audit) {
        if let Some(row) = self.page.pop_front() {
            audit.differ(format!(
                "outbox: the ledger has {}, the log has no such event",
                describe::name(&row)
            ));
        }
    }
}
