//! `dibs campaign grant`

use clap::builder::{PossibleValuesParser, TypedValueParser};
use dibs_api::{
    claims::{GrantReason, Rank},
    grants::GrantCoupon,
};
use serde_json::Value;

use crate::cli::{
    api_client::{ApiClient, encode_segment},
    confirm::Confirm,
    fields::{format_fields, parse_pair},
    local_time::local_time,
    output::print_body,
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
    /// Confirm that your coupon table has lost the replaced coupon's row, and that nobody has used it or can
    /// use it
    #[arg(long, requires = "replaces")]
    old_coupon_is_gone: bool,
    /// Add a unit to the stock, instead of taking a free one
    #[arg(long)]
    add_unit: bool,
    /// Grant it ahead of the users on the waitlist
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
    /// Check the grant, and change nothing. Shows when its coupon would expire
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirm: Confirm,
}

fn reasons() -> impl TypedValueParser<Value = GrantReason> {
    PossibleValuesParser::new(dibs_model::GrantReason::ALL.map(dibs_model::GrantReason::name))
        .map(|name| GrantReason::parse(&name).expect("it is a possible value"))
}

/// Sends the grant, or its dry run.
fn send(args: &GrantArgs, api: &ApiClient, dry_run: bool) -> anyhow::Result<Value> {
    let by_name = |pairs: &[(String, String)]| (!pairs.is_empty()).then(|| pairs.iter().cloned().collect());
    let request = GrantCoupon {
        user: args.user.clone().into(),
        grant_reason: args.reason,
        replaces_rank: args.replaces.map(Rank),
        old_coupon_is_gone: args.old_coupon_is_gone.then_some(true),
        add_unit: args.add_unit.then_some(true),
        skip_waitlist: args.skip_waitlist.then_some(true),
        choice: by_name(&args.choice),
        quantity: args.quantity,
        facts: by_name(&args.fact),
    };

    let path = format!("/v1/campaigns/{}/grants?dry_run={dry_run}", encode_segment(&args.id));
    api.post(&path, args.key.as_deref(), &request)?.into_body()
}

pub(super) fn run(args: &GrantArgs, api: &ApiClient) -> anyhow::Result<()> {
    let GrantArgs { id, user, .. } = args;
    if args.dry_run {
        return print_body(api, &send(args, api, true)?, |body| {
            format!("{user} can get this coupon. {}\n", describe_expiry(args, body))
        });
    }

    args.confirm.ask(|| {
        let expiry = describe_expiry(args, &send(args, api, true)?);
        Ok(format!("{expiry} Grant it to {user} in {id}?"))
    })?;

    let mut body = send(args, api, false)?;
    let mut coupon = body["coupon"].take();
    if let Some(expiry) = body.get("replaced_valid_until") {
        coupon["replaced_valid_until"] = expiry.clone();
    }
    print_body(api, &coupon, format_fields)
}

/// When the new coupon of a dry run expires, and the one that it replaces.
fn describe_expiry(args: &GrantArgs, body: &Value) -> String {
    let expiry = |field: &str| {
        body[field].as_str().map_or("never expires".into(), |time| format!("expires at {}", local_time(time)))
    };
    let old = args.replaces.map(|_| format!(" The replaced one {}.", expiry("replaced_valid_until")));
    format!("The new coupon {}.{}", expiry("valid_until"), old.unwrap_or_default())
}
