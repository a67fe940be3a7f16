//! Personal links: each lets one customer take part in one campaign, without a login.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

/// Most users of one request.
pub const USERS: usize = 1_000;

names! {
    /// What names the customers of a campaign's links: a phone number, an e-mail address, or any other id, which is compared exactly.
    IdKind { Phone = "phone", Email = "email", Member = "member" }
}

names! {
    /// Why a row may give a link to the wrong person, or two links to one.
    Doubt {
        Total = "total",
        Hidden = "hidden_rows",
        OpenQuote = "open_quote",
        Shifted = "shifted_cells",
        ChangedByExcel = "changed_by_excel",
        Nobody = "empty_cell",
        Unfit = "not_a_user",
        ChangedId = "changed_id",
        OtherColumn = "other_column",
        SimilarId = "similar_id",
        ChangedRow = "changed_row",
        SharedId = "shared_id",
    }
}

/// What the caller says about a list of customers.
#[derive(Default, Deserialize, JsonSchema)]
pub struct ListOptions {
    /// The first links of a campaign fix it. It can be left out if the ids leave no doubt.
    pub id_kind: Option<IdKind>,
    /// Rows that were refused for these reasons get no link. Separate the reasons by commas.
    pub leave_out: Option<String>,
    /// Rows that were refused for these reasons are right, and get their links. Separate the reasons by commas. `changed_row:17`
    /// accepts only line 17.
    pub accept_rows: Option<String>,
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
    /// Says that member ids which look alike, such as `A001` and `a001`, are different people.
    #[serde(default)]
    pub allow_similar: bool,
}

/// Personal links. A trial has none.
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
    /// The same for this user and campaign, until it is withdrawn. It follows `#token=` in the address of the event page.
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
    /// What names the customers.
    pub id_kind: IdKind,
    /// The name of each column. Empty if the file has no header.
    pub columns: Vec<String>,
    /// The column with the user ids, from 1.
    pub column: usize,
    /// The first three customers.
    pub first: Vec<CustomerInFile>,
    /// The first 20 rows whose user id an earlier row has. They get the same link.
    pub repeated: Vec<CustomerInFile>,
    /// Number of all such rows.
    pub repeated_count: usize,
    /// The first 1,000 rows that get no link. The workbook does not have them.
    pub left_out: Vec<DoubtedRow>,
    /// Number of all such rows.
    pub left_out_count: usize,
    /// The first 1,000 rows that get a link only because of `accept_rows`.
    pub accepted: Vec<DoubtedRow>,
    /// Number of all such rows.
    pub accepted_count: usize,
    /// Number of cells with more than 200 bytes. The workbook has only their beginning.
    pub shortened_cells: usize,
    /// An Excel workbook in base64: the list as texts, and a last column with the links. A trial has none.
    pub workbook: Option<String>,
}

/// A customer and their place.
#[derive(Clone, Serialize, JsonSchema)]
pub struct CustomerInFile {
    /// From 1.
    pub line: usize,
    /// ID of the user.
    pub user: String,
}

/// A row of a list, and what is doubtful about it.
#[derive(Clone, Serialize, JsonSchema)]
pub struct DoubtedRow {
    /// From 1.
    pub line: usize,
    /// Its cell in the column of the user ids.
    pub cell: String,
    /// The first doubt.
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
