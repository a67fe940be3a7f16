//! Quantity, won, used and left. Every view of staff takes these numbers from here (docs/decisions/0058).
//!
//! `row` defines them for a round or a value, and `table` selects the rows. `preview` compares them before
//! and after a command, and `sheet` writes them for Excel.

mod adjusted;
pub(crate) mod preview;
pub(crate) mod row;
pub(crate) mod sheet;
pub(crate) mod table;

use dibs_api::{campaigns as api, quantities::Counts};
use dibs_decide::Campaign;
use dibs_model::{Timestamp, allotment::Part, campaign::Audience};

use crate::{
    RouteState,
    table_reader::Uses,
    view::{self, Detail},
    wire::problem::Problem,
};

impl RouteState {
    /// A campaign as it is now. Staff also get its counts and its adjusted limits.
    pub(crate) fn show_campaign(&self, id: &str, detail: Detail) -> Result<api::Campaign, Problem> {
        let mut shown = self.show_without_rows(id, detail)?;
        if detail.audience == Audience::Staff && !detail.is_lean {
            shown.adjusted = self.read_campaign(id, adjusted::limits)?;
        }
        Ok(shown)
    }

    /// The same without the adjusted limits, which grow with each row that gets its own quantity.
    pub(crate) fn show_without_rows(&self, id: &str, detail: Detail) -> Result<api::Campaign, Problem> {
        let mut shown = view::campaign(self, id, detail)?;
        if detail.audience == Audience::Staff {
            shown.counts = Some(self.read_campaign(id, |campaign, now| self.counts(campaign, now))?);
            if let Some(recall) = &mut shown.recall {
                recall.not_found = self.latest_unreachable(id);
            }
        }
        Ok(shown)
    }

    /// The total of a campaign's table. It reads neither the wins nor the shop's table, so lists can afford
    /// it.
    pub(crate) fn counts(&self, campaign: &Campaign, now: Timestamp) -> Counts {
        let has_uses_in_log = matches!(self.uses_in_log(campaign.spec()), Uses::InLog);
        Counts {
            won: campaign.won_units(),
            pending: campaign.pending_units(),
            used: (has_uses_in_log && !row::is_used_at_partner(campaign)).then(|| campaign.redeemed()),
            ..row::offered(&campaign.forecast(now), Part::default())
        }
    }

    /// The used units of a campaign whose uses are in the shop's table, by the latest scan of its rows.
    pub(crate) fn latest_used_units(&self, campaign: &Campaign) -> Option<u64> {
        let are_in_table = matches!(self.uses_in_log(campaign.spec()), Uses::Unknown);
        if !are_in_table || !self.host.reads_rows_of(campaign.spec()) {
            return None;
        }

        let in_table = self.latest_uses(campaign.id().as_str())?;
        let used = campaign.redeemed() + in_table.units;
        // Beside unknown uses, "0 used" would look like a fact.
        let may_be_more = in_table.has_unknown || row::is_used_at_partner(campaign);
        (used > 0 || !may_be_more).then_some(used)
    }
}
