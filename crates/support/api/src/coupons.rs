//! Coupons by their codes, and lists of them.

use dibs_model::limits;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_with::skip_serializing_none;

use crate::{
    Time,
    claims::{CancelReason, Terms, Win, WinState},
    schema::{ONE_LINE, identifier, order_number, payment_number},
};

/// Where a code is searched.
#[derive(Default, Deserialize, JsonSchema)]
pub struct CouponScope {
    /// Search only in this campaign.
    #[schemars(transform = identifier)]
    pub campaign: Option<String>,
    /// The customer who typed the code. Only coupons of this user are found, so that the codes of others
    /// cannot be guessed.
    #[schemars(length(min = 1, max = limits::USER_ID_BYTES))]
    pub user: Option<String>,
}

/// Where a coupon is presented.
#[derive(Deserialize, JsonSchema)]
pub struct AtStore {
    /// The store that is about to accept the coupon: a value of a choice, or its name on the event page. A
    /// usable coupon that its customer chose for another store gets `wrong_store`.
    #[schemars(length(min = 1, max = limits::REDEEMER_BYTES), pattern(ONE_LINE))]
    pub redeeming_store: Option<String>,
}

/// Uses a coupon.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Redeem {
    /// Name of the point of sale (POS), shop or person that accepts the coupon.
    #[schemars(length(min = 1, max = limits::REDEEMER_BYTES), pattern(ONE_LINE))]
    pub by: String,
    /// The order that uses the coupon. The same order with the same `by` and API key is a retry, and
    /// `Idempotency-Key` has no effect. A whole number is accepted too.
    #[schemars(transform = order_number)]
    pub order: Option<Value>,
}

/// Which redemption is undone.
#[skip_serializing_none]
#[derive(Default, Serialize, Deserialize, JsonSchema)]
pub struct Unredeem {
    /// Required if an order has redeemed the coupon. If this one has not, the response is 200 with the
    /// verdict `not_redeemed`. A redemption that this undo has overtaken is rejected. A whole number is
    /// accepted too.
    #[schemars(transform = order_number)]
    pub order: Option<Value>,
    /// Undoes only a redemption with this `by`.
    #[schemars(length(min = 1, max = limits::REDEEMER_BYTES))]
    pub by: Option<String>,
}

/// Cancels a coupon.
#[skip_serializing_none]
#[derive(Default, Serialize, Deserialize, JsonSchema)]
pub struct CancelCoupon {
    /// Why the coupon is cancelled. Staff see it later.
    pub cancel_reason: Option<CancelReason>,
    /// The order that is refunded. Required if an order has paid for the coupon, unless the API key has the
    /// role `support`, `operator` or `admin`. A whole number is accepted too.
    #[schemars(transform = payment_number)]
    pub order: Option<Value>,
}

/// A page of a user's coupons and unconfirmed wins.
#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
pub struct Coupons {
    /// Grouped by campaign. Within a campaign, the oldest is first.
    pub coupons: Vec<Win>,
    /// Use as `after` for the next page. Absent on the last page.
    pub next: Option<String>,
}

/// A page of a campaign's coupons. Ranks without a coupon count for `limit`, and are left out.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct CouponPage {
    /// Ordered by rank.
    pub coupons: Vec<CouponOfCampaign>,
    /// Use as `after` for the next page. Absent on the last page.
    pub next: Option<u32>,
}

/// A coupon in the list of its campaign.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct CouponOfCampaign {
    /// ID of the campaign.
    pub campaign: String,
    /// Identifies the win in its campaign.
    pub rank: u32,
    /// ID of the winner.
    pub user: String,
    /// Absent if the code was not imported yet.
    pub code: Option<String>,
    /// A reservation is no coupon.
    #[schemars(extend("enum" = ["won", "redeemed", "cancelled", "expired"]))]
    pub state: WinState,
    /// True if the shop's table cannot be read or no longer has the row. The shop may already have used the
    /// coupon, although `state` is `won`.
    pub use_unknown: Option<bool>,
    /// Time of the claim in the log.
    pub claimed_at: Time,
    /// The user's line in the public list of the draw. Only present if the claim takes part.
    pub draw_entry: Option<String>,
    /// What was won.
    #[serde(flatten)]
    pub terms: Terms,
}

/// The content of a QR code and a barcode.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SymbolText {
    /// At most 300 bytes.
    #[schemars(length(min = 1, max = SymbolText::BYTES))]
    pub text: String,
}

impl SymbolText {
    /// Longest text. Anybody may ask, and the work grows with the square of the length.
    pub const BYTES: usize = 300;
}

/// A string as pictures.
#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
pub struct Symbols {
    /// Its QR code.
    pub qr: Symbol,
    /// Its Code 128. Absent for more than 40 characters, and for others than those of ASCII.
    pub barcode: Option<Symbol>,
}

/// A QR code or a barcode.
#[derive(Serialize, JsonSchema)]
pub struct Symbol {
    /// Width in modules, with the margins. A QR code is as high, and a barcode has the height 1.
    pub width: usize,
    /// The dark modules, as the data of a path in SVG.
    pub path: String,
}
