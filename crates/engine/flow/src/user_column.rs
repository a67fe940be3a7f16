//! Rejects claims whose user id the shop's table cannot hold (docs/decisions/0057). Such a win would take a unit, and never get a row.
//!
//! The API and intake topics ask here before the gate. The log's rules know nothing of it.

use std::sync::Arc;

use dibs_decide::Claim;
use dibs_ledger::{AnyLedger, CouponTable};
use dibs_model::Verdict;

use crate::{flow::Flow, gate::Gate, partition::Partition};

/// The column of the shop's table that gets the user ids.
pub(crate) struct UserColumn {
    /// Knows the column's type, once it has opened the database.
    ledger: Arc<AnyLedger>,
    table: CouponTable,
}

impl Flow {
    /// Makes [`Flow::user_misfit`] check ids against this table. Only the first call has an effect.
    pub fn check_users_against(&self, ledger: Arc<AnyLedger>, table: CouponTable) {
        self.user_column.get_or_init(|| UserColumn { ledger, table });
    }

    /// Why a win of this user could get no row. Never asks the database, so every id passes until the table is inspected.
    pub fn user_misfit(&self, campaign: &str, user: &str) -> Option<String> {
        let UserColumn { ledger, table } = self.user_column.get()?;
        let misfit = ledger.user_misfit(user)?;
        let state = self.partition(campaign).state();
        let gets_rows = !table.skips(&state.campaign(campaign)?.spec().data);
        gets_rows.then_some(misfit)
    }
}

impl Partition {
    /// The verdict of a claim that only repeats an earlier one, and so cannot win anything new.
    pub fn verdict_of_retry(&self, campaign: &str, claim: Claim<'_>) -> Option<Verdict> {
        match self.peek(campaign, claim) {
            Gate::Refuse(verdict @ (Verdict::AlreadyWon { .. } | Verdict::Waitlisted { .. })) => {
                Some(verdict)
            }
            _ => None,
        }
    }
}
