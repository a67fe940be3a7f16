//! Imported codes.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

/// Options for reading a file with codes.
#[derive(Deserialize, JsonSchema)]
pub struct FileOptions {
    /// Name of the column with the codes, or its number from 1. Required if the file has several columns.
    pub column: Option<String>,
    /// Name of the sheet. By default, the only one that is not empty.
    pub sheet: Option<String>,
    /// Number of lines before the first code or customer. A title in `column` declares it too. A list of
    /// member ids needs one of the two.
    pub skip_lines: Option<u32>,
    /// Separator of the columns of a text: `tab`, `semicolon`, `comma` or `pipe`. Required if most lines have
    /// several of them.
    pub separator: Option<String>,
}

/// Answers to the `doubts` about a file with codes.
#[derive(Deserialize, JsonSchema)]
pub struct FileAnswers {
    /// Takes the rows of these doubts. Separate their names by commas, as in `lost_zeros,shape:7`. A reason
    /// without a line answers all its doubts.
    pub keep: Option<String>,
    /// Leaves out the rows of these doubts, which are named in the same way.
    pub drop: Option<String>,
}

/// Rows of a file that may have no real codes.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct FileDoubt {
    /// The cause, as in the `reason` of a problem.
    pub reason: String,
    /// Its name in `keep` and `drop`.
    pub name: String,
    /// Number of rows.
    pub count: usize,
    /// The first of them, from 1.
    pub line: usize,
    /// The cell in that line.
    pub cell: String,
    /// For `columns`: the cells that this line fills.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub row: Option<String>,
    /// False if the rows can only be dropped.
    pub can_keep: bool,
}

/// What an import does with codes of other campaigns.
#[derive(Deserialize, JsonSchema)]
pub struct Reuse {
    /// Also takes codes that another campaign has given out, or can still give out. Two people can then have
    /// the same code.
    #[serde(default)]
    pub allow_reuse: bool,
}

/// Codes of a file that a campaign has given out, or can still give out.
#[derive(Serialize, JsonSchema)]
pub struct CodesInUse {
    /// ID of that campaign.
    pub campaign: String,
    /// Number of codes that its winners have.
    pub won: usize,
    /// Number of codes that it can still give out.
    pub unused: usize,
    /// The first code that a winner has, or else the first unused one.
    pub first: CodeInFile,
}

/// Selects codes without a file.
#[derive(Deserialize, JsonSchema)]
pub struct WhichCodes {
    /// Removes all codes that no winner has. The request then has no body.
    #[serde(default)]
    pub all: bool,
    /// With `codes_missing`, a published campaign may be left with too few codes.
    pub accept: Option<crate::findings::Hazard>,
}

/// What an import would understand of a file.
#[derive(Serialize, JsonSchema)]
pub struct CodeFile {
    /// Number of different codes.
    pub count: usize,
    /// The first three.
    pub first: Vec<CodeInFile>,
    /// The last one.
    pub last: CodeInFile,
    /// The name of each column, or else its first cell.
    pub columns: Vec<String>,
    /// The column with the codes, from 1.
    pub column: usize,
    /// The first 20.
    pub left_out: Vec<LeftOutRow>,
    /// Number of all rows that are left out.
    pub left_out_count: usize,
    /// The encoding that was assumed for a text that is not Unicode, such as `EUC-KR`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub encoding: Option<String>,
    /// Up to 10 campaigns that use codes of the file. An import into another campaign needs `allow_reuse`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub in_use: Vec<CodesInUse>,
}

/// A code and its place.
#[derive(Serialize, JsonSchema)]
pub struct CodeInFile {
    /// From 1.
    pub line: usize,
    /// As it would be imported.
    pub code: String,
}

/// A row without a code of its own.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
pub struct LeftOutRow {
    /// From 1.
    pub line: usize,
    /// Its content.
    pub text: String,
    /// Why it is left out.
    #[schemars(extend("enum" = ["header", "dropped", "empty", "repeated"]))]
    pub reason: String,
}

/// The result of an import. Codes that the campaign already had are ignored.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct ImportedCodes {
    /// Number of new codes.
    pub imported: u64,
    /// Number of all imported codes.
    pub total: u64,
    /// Number of unused codes that come from the lists of ended campaigns, and leave those lists. Absent if
    /// there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub moved: Option<usize>,
    /// The encoding that was assumed for a text that is not Unicode, such as `EUC-KR`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub encoding: Option<String>,
    /// The first rows that are left out as a header or by an answer, if the file has any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<LeftOutRow>,
}

/// The counts of a campaign's codes, and a page of the unused ones.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct CodePage {
    /// Number of imported codes.
    pub total: u64,
    /// Number of codes that winners have.
    pub used: u64,
    /// Number of codes that no winner has.
    pub unused: u64,
    /// Number of removed codes. `total` does not contain them.
    pub removed: u64,
    /// In the order of their import.
    pub codes: Vec<String>,
    /// Use as `after` for the next page. Absent on the last page.
    pub next: Option<u32>,
}

/// The result of a removal.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct RemovedCodes {
    /// Number of codes that were removed, now or earlier.
    pub removed: usize,
    /// Number of codes that stay, because winners have them.
    pub used: usize,
}
