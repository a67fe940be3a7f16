//! `dibs campaign quantity`: gives a day or a store its own quantity.

use dibs_api::{campaigns::Campaign, quantities::NewQuantity};

use super::{accept::Accept, describe};
use crate::cli::{
    api_client::{ApiClient, encode_segment},
    fields::{by_name, parse_pair},
    output::print_body,
    preview::Preview,
};

/// Give a day or a store its own quantity. With 0, it does not open
#[derive(clap::Args)]
pub(crate) struct QuantityArgs {
    /// ID of the campaign
    id: String,
    /// Number of coupons, including those that are won
    #[arg(required_unless_present = "follow_limit")]
    quantity: Option<u64>,
    /// Remove the row's own quantity, so that it has that of its limit again
    #[arg(long, conflicts_with = "quantity")]
    follow_limit: bool,
    /// Local day of a daily event, such as 2027-05-05, or one of its rounds, such as 2027-05-05T14:00
    #[arg(long, required_unless_present = "per")]
    date: Option<String>,
    /// The row's choice or the number of its round, such as store=gangnam or round=3. Repeat the option for
    /// both
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_pair)]
    per: Vec<(String, String)>,
    #[command(flatten)]
    accept: Accept,
    /// Show what would change, and change nothing
    #[arg(long)]
    dry_run: bool,
}

pub(super) fn run(args: &QuantityArgs, api: &ApiClient) -> anyhow::Result<()> {
    let QuantityArgs { id, quantity, follow_limit, date, per, accept, dry_run } = args;
    let request = NewQuantity {
        quantity: *quantity,
        follow_limit: *follow_limit,
        per: by_name(per)?,
        date: date.clone(),
        accept: Vec::new(),
    };
    let body = accept.beside(&request);
    let path = format!("/v1/campaigns/{}/quantity", encode_segment(id));

    let trial = api.post(&format!("{path}?dry_run=true"), None, &body)?.into_body()?;
    let preview = Preview::of(&trial);
    preview.warn(id);
    let rows = preview.format_rows();
    if *dry_run {
        return print_body(api, &trial, |_| format!("{id}: would be changed\n{rows}"));
    }

    let campaign = api.post(&path, None, &body)?.read::<Campaign>()?;
    let done = if *follow_limit { "The row follows its limit" } else { "Set the quantity" };
    print_body(api, &campaign.json, |_| format!("{done} in {}.\n{rows}", describe(&campaign.typed)))
}
