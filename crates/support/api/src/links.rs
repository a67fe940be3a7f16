//! Personal links: each lets one customer take part in one campaign, without a login.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

/// Maximum number of users of one request.
pub const USERS: usize = 1_000;

names! {
    /// The kind of id in a campaign's links: a phone number, an e-mail address, or any other id.
    IdKind { Phone = "phone", Email = "email", Member = "member" }
}

names! {
    /// Why a row gets no link. `shared_id` is a duplicate.
    Doubt {
        Hidden = "hidden_rows",
        ChangedByExcel = "changed_by_excel",
        Empty = "empty_cell",
        Invalid = "not_a_user",
        Duplicate = "shared_id",
    }
}

/// Options for reading a list of customers.
#[derive(Default, Deserialize, JsonSchema)]
pub struct ListOptions {
    /// The first links of a campaign fix it. It can be left out if the ids leave no doubt.
    pub id_kind: Option<IdKind>,
    /// Gives links to `hidden_rows`, and to ids that are `changed_by_excel` only in their format. Separate
    /// the reasons by commas. `hidden_rows:17` accepts only line 17.
    pub accept_rows: Option<String>,
    /// Stands for `accept_rows=hidden_rows,changed_by_excel`.
    #[serde(default)]
    pub as_is: bool,
}

/// The customers who get links.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MakeLinks {
    /// Their user ids.
    #[schemars(length(min = 1, max = USERS))]
    pub link_users: Vec<String>,
    /// The first links of a campaign fix it. It can be left out if the ids leave no doubt.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id_kind: Option<IdKind>,
    /// The users are testers, whose ids fix no `id_kind`. Their links win real coupons, and only `all`
    /// withdraws them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub for_test: bool,
}

/// Personal links. A dry run has none.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Links {
    /// In the order of the request.
    pub links: Vec<Link>,
}

/// The link of one customer.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Link {
    /// ID of the user.
    pub user: String,
    /// The same for this user and campaign, until it is withdrawn. It follows `#token=` in the address of the
    /// event page.
    pub token: String,
    /// The whole link. Absent unless the page has a `url`, or the server `--public-url`.
    pub url: Option<String>,
}

/// A list of customers with their links.
#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
pub struct LinkSheet {
    /// Number of different customers.
    pub count: usize,
    /// The kind of customer id.
    pub id_kind: IdKind,
    /// The name of each column. Empty if the file has no header.
    pub columns: Vec<String>,
    /// The column with the user ids, from 1.
    pub column: usize,
    /// The encoding that was assumed for a text that is not Unicode, such as `EUC-KR`.
    pub encoding: Option<String>,
    /// The first ten rows of the file, with its header.
    pub first_rows: Vec<FileRow>,
    /// The first three customers.
    pub first: Vec<CustomerInFile>,
    /// The first 20 rows whose user id an earlier row has. Only the earlier row gets the link.
    pub repeated: Vec<CustomerInFile>,
    /// Number of all such rows.
    pub repeated_count: usize,
    /// The rows that get no link, up to 1,000 for each reason.
    pub left_out: Vec<DoubtedRow>,
    /// Number of all such rows.
    pub left_out_count: usize,
    /// The same number by reason.
    pub left_out_counts: BTreeMap<&'static str, usize>,
    /// The first 1,000 rows that get a link only because of `accept_rows`.
    pub accepted: Vec<DoubtedRow>,
    /// Number of all such rows.
    pub accepted_count: usize,
    /// Number of cells with more than the 32,767 characters that Excel allows. The workbook has only their
    /// beginning.
    pub shortened_cells: usize,
    /// An Excel workbook in base64: all rows of the list, and a last column with the links. A dry run has
    /// none.
    pub workbook: Option<String>,
}

/// A row of a file.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct FileRow {
    /// From 1.
    pub line: usize,
    /// Up to 200 bytes of each cell.
    pub cells: Vec<String>,
}

/// A customer and their place.
#[derive(Clone, Serialize, JsonSchema)]
pub struct CustomerInFile {
    /// From 1.
    pub line: usize,
    /// ID of the user.
    pub user: String,
}

/// A row of a list, and the reason to leave it out.
#[derive(Clone, Serialize, JsonSchema)]
pub struct DoubtedRow {
    /// From 1.
    pub line: usize,
    /// Its cell in the column of the user ids.
    pub cell: String,
    /// The first reason that applies.
    pub reason: Doubt,
}

/// Has either `link_users` or `all`.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct WithdrawLinks {
    /// Withdraws the links of these users.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = USERS))]
    pub link_users: Vec<String>,
    /// Withdraws all links of the campaign.
    #[serde(default)]
    pub all: bool,
}

/// Links that no longer work.
#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
pub struct WithdrawnLinks {
    /// ID of the campaign.
    pub campaign: String,
    /// Number of different users. Absent with `all`.
    pub users: Option<usize>,
}
