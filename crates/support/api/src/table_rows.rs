//! The rows of a campaign in the shop's own coupon table.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::{Time, claims::Rank};

/// The coupons of a campaign, compared with the rows of your coupon table.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct TableRows {
    /// ID of the campaign.
    pub campaign: String,
    /// Number of issued coupons. It leaves out those whose rows wait, those of `erased`, and cancelled ones
    /// without a row. Absent if it is unknown.
    pub coupons: Option<u64>,
    /// Number of these coupons that have their row.
    pub rows_found: Option<u64>,
    /// Number of rows that have the campaign's key, such as its policy id, and that Dibs has not issued.
    /// Absent if it is unknown, or if the key does not name the campaign.
    pub other_rows: Option<u64>,
    /// Number of coupons whose rows Dibs cannot look up, because their winners were erased. `other_rows`
    /// assumes that they all exist. Absent if there are none.
    pub erased: Option<u64>,
    /// Number of cancelled coupons whose rows are usable again, as after a restore of your table.
    /// Absent if there are none.
    pub revived: Option<u64>,
    /// Number of cancelled coupons whose rows show a use. Absent if there are none.
    pub spent: Option<u64>,
    /// Time of the count, if it is older than this request.
    pub counted_at: Option<Time>,
    /// Why a number is old or unknown.
    pub not_counted: Option<String>,
}

impl TableRows {
    /// Whether a coupon has no row, or a row has no coupon.
    pub fn differs(&self) -> bool {
        self.coupons != self.rows_found || self.other_rows > Some(0)
    }
}

/// Such as `tea has rows for 3 of its 10 coupons, and 37 other rows`.
impl fmt::Display for TableRows {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let campaign = &self.campaign;
        let Some((coupons, found)) = self.coupons.zip(self.rows_found) else {
            return write!(f, "{campaign} is not counted");
        };

        write!(f, "{campaign} has rows for {found} of its {coupons} coupons")?;
        match self.other_rows {
            None | Some(0) => {}
            Some(1) => write!(f, ", and 1 other row")?,
            Some(others) => write!(f, ", and {others} other rows")?,
        }
        self.counted_at.map_or(Ok(()), |at| write!(f, " (counted at {at})"))
    }
}

names! {
    /// What happens to missing rows.
    RowDecision { Insert = "insert", LeaveOut = "leave_out" }
}

/// Decides about the coupons of a campaign whose rows your coupon table lacks.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DecideMissingRows {
    /// `insert` writes every missing row again, even one that you have used and then deleted. `leave_out`
    /// accepts that the rows which a rebuild has not found stay missing. Both mark the usable rows of
    /// cancelled coupons as cancelled again.
    pub decision: RowDecision,
    /// With `insert`: only the row of this coupon.
    pub only_rank: Option<Rank>,
    /// The `next` of the previous response.
    pub after: Option<Rank>,
}

/// What has happened to missing rows.
#[skip_serializing_none]
#[derive(Default, Serialize, Deserialize, JsonSchema)]
pub struct DecidedRows {
    /// Number of rows that were inserted or left out.
    pub rows: u64,
    /// Number of usable rows that were marked as cancelled again.
    pub marked: u64,
    /// Number of rows that stay missing, because your table rejects them or another row has their key.
    pub rejected: u64,
    /// With `insert`: number of valid wins whose rows Dibs has yet to write, such as reservations.
    #[serde(default)]
    pub waiting: u64,
    /// Why the first rejected row was rejected.
    pub reason: Option<String>,
    /// Present if the campaign has more coupons. Send it as `after`, with a new idempotency key.
    pub next: Option<Rank>,
}
