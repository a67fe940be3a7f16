//! `dibs campaign grant`

use clap::builder::{PossibleValuesParser, TypedValueParser};
use dibs_api::{
    claims::{GrantReason, Rank},
    grants::GrantCoupon,
};

use crate::cli::{
    api_client::{ApiClient, encode_segment},
    fields::{format_fields, parse_pair, print_body},
};

/// Issue a coupon to one user, optionally in place of an existing one
#[derive(clap::Args)]
pub(crate) struct GrantArgs {
    /// ID of the campaign
    id: String,
    /// ID of the user
    user: String,
    /// Why the user gets the coupon
    #[arg(long, value_parser = reasons())]
    reason: GrantReason,
    /// Cancel this unused coupon, and give its unit to the new one
    #[arg(long, value_name = "RANK", conflicts_with_all = ["add_unit", "choice", "quantity", "fact"])]
    replaces: Option<u32>,
    /// Add a unit to the stock, instead of taking a free one
    #[arg(long)]
    add_unit: bool,
    /// Pass the people on the waitlist
    #[arg(long)]
    skip_waitlist: bool,
    /// A value for a choice of the campaign, such as store=gangnam. Repeat the option for more choices
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_pair)]
    choice: Vec<(String, String)>,
    /// Number of units
    #[arg(long)]
    quantity: Option<u32>,
    /// A value for a fact whose values a limit lists, such as region=seoul
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_pair)]
    fact: Vec<(String, String)>,
    /// Idempotency key. A retry with the same key issues no second coupon
    #[arg(long)]
    key: Option<String>,
    /// Check the grant, and change nothing
    #[arg(long)]
    dry_run: bool,
}

fn reasons() -> impl TypedValueParser<Value = GrantReason> {
    PossibleValuesParser::new(dibs_model::GrantReason::ALL.map(dibs_model::GrantReason::name))
        .map(|name| GrantReason::parse(&name).expect("it is a possible value"))
}

pub(super) fn run(args: &GrantArgs, api: &ApiClient) -> anyhow::Result<()> {
    let by_name = |pairs: &[(String, String)]| (!pairs.is_empty()).then(|| pairs.iter().cloned().collect());
    let request = GrantCoupon {
        user: args.user.clone().into(),
        grant_reason: args.reason,
        replaces_rank: args.replaces.map(Rank),
        add_unit: args.add_unit.then_some(true),
        skip_waitlist: args.skip_waitlist.then_some(true),
        choice: by_name(&args.choice),
        quantity: args.quantity,
        facts: by_name(&args.fact),
    };
    let path = format!("/v1/campaigns/{}/grants?dry_run={}", encode_segment(&args.id), args.dry_run);
    let body = api.post(&path, args.key.as_deref(), &request)?.into_body()?;
    if args.dry_run {
        print_body(api, &body["trial"], |_| {
            format!("{} can get this coupon. Nothing was changed.\n", args.user)
        })
    } else {
        print_body(api, &body["coupon"], format_fields)
    }
}
