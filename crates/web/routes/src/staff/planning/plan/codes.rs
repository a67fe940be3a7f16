//! Rejects a definition that needs more imported codes than the campaign has.

use dibs_api::findings::Hazard;
use dibs_decide::{Campaign, Mutability};
use dibs_flow::now;
use dibs_model::{CampaignSpec, CodeSource, Setting};

use crate::{
    RouteState,
    staff::running::codes::balance::{check_codes, is_on_sale},
    wire::problem::Problem,
};

/// Like [`check_codes`], for a write that gives a campaign this definition and this stock.
pub(super) fn check_definition(
    app: &RouteState,
    id: &str,
    spec: &CampaignSpec,
    new_stock: u64,
    accept: &[Hazard],
) -> Result<Vec<String>, Problem> {
    let (stock, will_be_on_sale, source) = {
        let state = app.flow.partition(id).state();
        let campaign = state.campaign(id);
        // The log rejects another source of codes after the first win, and its reason is more useful.
        let fixed = campaign.filter(|campaign| {
            matches!(campaign.mutability(Setting::ImportedCodes, now()), Mutability::NotNow(_))
        });
        let source = &fixed.map_or(spec, Campaign::spec).codes;
        (campaign.map(Campaign::stock), is_on_sale(spec, campaign), source.clone())
    };

    let is_held_back = dibs_takeover::is_held_back(&app.flow, id, spec);
    let checked = check_codes(app, id, Some(accept), |balance| {
        balance.is_imported = source == CodeSource::Imported;
        balance.awaits_settlement |= is_held_back;
        balance.is_on_sale = will_be_on_sale;
        balance.free = stock.map_or(new_stock, |stock| (balance.free + new_stock).saturating_sub(stock));
    });
    checked.map_err(|problem| problem.field("stock"))
}
