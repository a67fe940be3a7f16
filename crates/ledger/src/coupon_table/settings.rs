//! What the shop has configured: the table, its key, and the source of each column.

use std::collections::BTreeMap;

use dibs_sql::Table;
use jiff::tz::TimeZone;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use twox_hash::XxHash3_64;

/// The settings of a shop's coupon table. docs/ledger.md describes the form that it deserializes from.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "Given")]
pub struct CouponTable {
    /// The table in the shop's database.
    pub table: Table,
    /// Zone of the columns that store a time without one.
    pub(super) zone: Option<TimeZone>,
    /// The columns of the key come first.
    pub(super) columns: Vec<(String, Source)>,
    /// Number of columns in the key.
    pub(super) key: usize,
    /// Changes with the settings.
    pub(super) fingerprint: i64,
}

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct Given {
    table: String,
    key: Vec<String>,
    time_zone: Option<String>,
    columns: BTreeMap<String, Json>,
}

/// What goes into a column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Source {
    User,
    Campaign,
    Rank,
    Code,
    ClaimedAt,
    ValidUntil,
    RedeemedAt,
    RedeemedBy,
    /// The campaign's `data` as JSON.
    Data,
    /// One member of it.
    Member(String),
    Round,
    RoundRank,
    Quantity,
    Choice(String),
    /// A fact whose values the campaign lists.
    Fact(String),
    Constant(String),
    /// Without `redeemed`, the shop records redemptions itself.
    Status {
        issued: String,
        redeemed: Option<String>,
        cancelled: String,
    },
}

const SOURCES: &str = "\"user\", \"campaign\", \"rank\", \"code\", \"status\", \"claimed_at\", \"valid_until\", \"redeemed_at\", \
                       \"redeemed_by\", \"data\", \"data.NAME\", \"round\", \"round_rank\", \"quantity\", \"choice.NAME\", \
                       \"facts.NAME\", { value = … } or { issued = …, redeemed = …, cancelled = … }";

impl Source {
    fn parse(given: &Json) -> Option<Source> {
        let Json::Object(members) = given else { return Source::from_name(given.as_str()?) };
        let member = |name: &str| scalar_text(members.get(name)?);
        let status = |redeemed| {
            Some(Source::Status { issued: member("issued")?, redeemed, cancelled: member("cancelled")? })
        };
        match members.len() {
            1 => member("value").map(Source::Constant),
            2 => status(None),
            3 => status(Some(member("redeemed")?)),
            _ => None,
        }
    }

    fn from_name(name: &str) -> Option<Source> {
        Some(match name {
            "user" => Source::User,
            "campaign" => Source::Campaign,
            "rank" => Source::Rank,
            "code" => Source::Code,
            "claimed_at" => Source::ClaimedAt,
            "valid_until" => Source::ValidUntil,
            "redeemed_at" => Source::RedeemedAt,
            "redeemed_by" => Source::RedeemedBy,
            "data" => Source::Data,
            "round" => Source::Round,
            "round_rank" => Source::RoundRank,
            "quantity" => Source::Quantity,
            "status" => Source::Status {
                issued: "issued".into(),
                redeemed: Some("redeemed".into()),
                cancelled: "cancelled".into(),
            },
            _ => match name.split_once('.')? {
                ("data", member) => Source::Member(member.into()),
                ("choice", choice) => Source::Choice(choice.into()),
                ("facts", fact) => Source::Fact(fact.into()),
                _ => return None,
            },
        })
    }

    pub(super) fn is_time(&self) -> bool {
        matches!(self, Source::ClaimedAt | Source::ValidUntil | Source::RedeemedAt)
    }

    /// The values that the settings themselves name.
    pub(super) fn constants(&self) -> Vec<&String> {
        match self {
            Source::Constant(value) => vec![value],
            Source::Status { issued, redeemed, cancelled } => {
                [issued, cancelled].into_iter().chain(redeemed).collect()
            }
            _ => Vec::new(),
        }
    }
}

/// A text, a number or a truth value as a text.
pub(super) fn scalar_text(value: &Json) -> Option<String> {
    match value {
        Json::String(text) => Some(text.clone()),
        Json::Number(_) | Json::Bool(_) => Some(value.to_string()),
        _ => None,
    }
}

impl TryFrom<Given> for CouponTable {
    type Error = String;

    fn try_from(mut given: Given) -> Result<CouponTable, String> {
        let text = serde_json::to_vec(&given).expect("the settings were read from such a form");
        // 0 means that there is no table.
        let fingerprint = XxHash3_64::oneshot(&text).cast_signed() | 1;
        let zone = |name: &str| match name {
            "UTC" => Ok(TimeZone::UTC),
            _ => TimeZone::get(name).map_err(|_| {
                format!(
                    "time_zone: this machine does not know {name:?}. Use a name such as Asia/Seoul or UTC"
                )
            }),
        };
        let mut named = Vec::new();
        for name in &given.key {
            let column = given.columns.remove_entry(name);
            named.push(column.ok_or_else(|| format!("key: {name} is not in [columns], or is named twice"))?);
        }
        named.extend(given.columns);
        let parse = |(name, source): (String, Json)| match Source::parse(&source) {
            Some(source) => Ok((name, source)),
            None => Err(format!("columns.{name} must be one of {SOURCES}")),
        };
        let columns: Vec<_> = named.into_iter().map(parse).collect::<Result<_, _>>()?;
        check_key(&columns[..given.key.len()])?;
        Ok(CouponTable {
            table: Table::parse(&given.table),
            zone: given.time_zone.as_deref().map(zone).transpose()?,
            columns,
            key: given.key.len(),
            fingerprint,
        })
    }
}

/// Checks that a key never changes, and that it differs between users and between campaigns.
fn check_key(key: &[(String, Source)]) -> Result<(), String> {
    let is_fixed = |source: &Source| {
        use Source::{Campaign, Choice, Code, Constant, Member, Rank, Round, User};
        matches!(source, User | Campaign | Rank | Code | Round | Choice(_) | Member(_) | Constant(_))
    };
    if let Some((name, _)) = key.iter().find(|(_, source)| !is_fixed(source)) {
        return Err(format!(
            "key: {name} must be filled with user, campaign, rank, code, round, choice.NAME, data.NAME or a value"
        ));
    }
    let has = |test: fn(&Source) -> bool| key.iter().any(|(_, source)| test(source));
    let names_winner = has(|source| matches!(source, Source::User | Source::Rank));
    let names_campaign =
        has(|source| matches!(source, Source::Campaign | Source::Member(_) | Source::Choice(_)));
    if has(|source| *source == Source::Code) || names_winner && names_campaign {
        return Ok(());
    }
    Err("key must identify one coupon: by code, or by user or rank together with campaign, data.NAME or choice.NAME"
        .into())
}
