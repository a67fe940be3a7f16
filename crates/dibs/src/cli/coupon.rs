//! `dibs claim` and `dibs coupon`.

use clap::{
    Subcommand,
    builder::{PossibleValuesParser, TypedValueParser},
};
use dibs_api::{
    claims::{CancelReason, ClaimRequest, Win, WinDetails},
    coupons::{CancelCoupon, Redeem, Unredeem},
};

use super::{
    api_client::{ApiClient, encode_segment},
    confirm::Confirm,
    fields::{by_name, format_fields, parse_pair},
    outcome::Refused,
    output::print_body,
};

/// `dibs claim`
#[derive(clap::Args)]
pub(crate) struct ClaimCommand {
    /// ID of the campaign
    campaign: String,
    /// ID of the user
    user: String,
    /// Idempotency key. The same key is a retry, and another key is a new claim
    #[arg(long)]
    key: Option<String>,
    /// What the user chooses, such as store=gangnam. Repeat the option for more choices
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_pair)]
    choice: Vec<(String, String)>,
    /// Number of units, all or none [default: 1]
    #[arg(long, value_name = "N")]
    quantity: Option<u32>,
    /// An attribute of the user, such as grade=gold. Repeat the option for more facts
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_pair)]
    fact: Vec<(String, String)>,
    #[command(flatten)]
    api: ApiClient,
}

pub(crate) fn run_claim(command: &ClaimCommand) -> anyhow::Result<()> {
    let path = format!("/v1/campaigns/{}/claims", encode_segment(&command.campaign));
    let request = ClaimRequest {
        user: command.user.clone(),
        choice: by_name(&command.choice)?,
        quantity: command.quantity,
        facts: by_name(&command.fact)?,
    };
    let response = command.api.post(&path, command.key.as_deref(), &request)?;
    let body = response.into_body()?;
    print_body(&command.api, &body, format_claim)?;

    // A repeated claim gets the earlier win, whatever has become of it.
    if body["state"] == "cancelled" {
        return Err(
            Refused("this win was cancelled, and still counts against the user's limit".into()).into()
        );
    }
    Ok(())
}

/// Starts with what the user would be told.
fn format_claim(body: &serde_json::Value) -> String {
    let mut rest = body.as_object().cloned().unwrap_or_default();
    let first = ["verdict", "rank", "code"].map(|name| rest.remove_entry(name));
    first.into_iter().map(|field| format_fields(&field.into_iter().collect())).collect::<String>()
        + &format_fields(&rest.into())
}

/// `dibs coupon …`
#[derive(Subcommand)]
pub(crate) enum CouponCommand {
    /// Show a coupon
    Show {
        /// Code of the coupon
        code: String,
    },
    /// Mark a coupon as used. Each coupon can be used once
    Redeem {
        /// Code of the coupon
        code: String,
        /// Point of sale (POS), shop or person that accepts the coupon
        #[arg(long)]
        by: String,
        /// Idempotency key. A retry with the same key succeeds again
        #[arg(long)]
        key: Option<String>,
        /// The order that uses the coupon. A retry with the same order succeeds again
        #[arg(long, conflicts_with = "key")]
        order: Option<String>,
        /// The store that accepts the coupon. A coupon for another store is rejected
        #[arg(long)]
        store: Option<String>,
    },
    /// Mark a used coupon as unused, for example after a refund
    Unredeem {
        /// Code of the coupon
        code: String,
        /// The order that has used it. Required if there was one
        #[arg(long)]
        order: Option<String>,
    },
    /// Cancel an unused coupon permanently. Its unit goes to the waitlist, or can be won again, except with
    /// imported codes
    Cancel {
        /// Code of the coupon
        code: String,
        /// Why it is cancelled. After abuse, it still counts against the limits of its user, card or device
        #[arg(long, value_parser = reasons())]
        reason: Option<CancelReason>,
        /// The order that is refunded. Required for a paid coupon, unless your role is support or higher
        #[arg(long)]
        order: Option<String>,
        #[command(flatten)]
        confirm: Confirm,
    },
}

fn reasons() -> impl TypedValueParser<Value = CancelReason> {
    PossibleValuesParser::new(CancelReason::ALL.iter().map(|reason| reason.name()))
        .map(|name| CancelReason::parse(&name).expect("it is a possible value"))
}

pub(crate) fn run_coupon(command: &CouponCommand, api: &ApiClient) -> anyhow::Result<()> {
    let response = match command {
        CouponCommand::Show { code } => api.get(&format!("/v1/coupons/{}", encode_segment(code)))?,
        CouponCommand::Redeem { code, by, key, order, store } => {
            let query = store.as_deref().map(|store| format!("?redeeming_store={}", encode_segment(store)));
            let path = format!("/v1/coupons/{}/redeem{}", encode_segment(code), query.unwrap_or_default());
            api.post(&path, key.as_deref(), &Redeem { by: by.clone(), order: order.clone().map(Into::into) })?
        }
        CouponCommand::Unredeem { code, order } => api.post(
            &format!("/v1/coupons/{}/unredeem", encode_segment(code)),
            None,
            &Unredeem { order: order.clone().map(Into::into), ..Unredeem::default() },
        )?,
        CouponCommand::Cancel { code, reason, order, confirm } => {
            let path = format!("/v1/coupons/{}", encode_segment(code));
            let question = || {
                let coupon = api.get(&path)?.read::<Win>()?;
                let WinDetails { user, campaign, .. } = &coupon.details;
                let paid = coupon
                    .details
                    .confirming_order
                    .as_ref()
                    .map(|order| format!(" The order {order} has paid for it."));
                Ok(format!(
                    "Cancel the coupon of {user} in {campaign} permanently?{}",
                    paid.unwrap_or_default()
                ))
            };
            confirm.ask_and_send(api, question, |api| {
                api.post(
                    &format!("{path}/cancel"),
                    None,
                    &CancelCoupon { cancel_reason: *reason, order: order.clone().map(Into::into) },
                )
            })?
        }
    };
    print_body(api, &response.into_body()?, format_fields)
}
