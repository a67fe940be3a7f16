//! What the shop has configured: the table, its key, and the source of each column.

use std::collections::BTreeMap;

use dibs_sql::Table;
use jiff::tz::TimeZone;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use twox_hash::XxHash3_64;

use super::key::TableKey;

/// The settings of a shop's coupon table. docs/ledger.md describes the form that it deserializes from.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "Given")]
pub struct CouponTable {
    /// The table in the shop's database.
    pub table: Table,
    /// Zone of the columns that store a time without one.
    pub(crate) zone: Option<TimeZone>,
    /// The columns of the key come first.
    pub(super) columns: Vec<(String, Source)>,
    /// What identifies the row of a coupon.
    pub key: TableKey,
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
    /// The order of the redemption.
    Order,
    CancelledAt,
    /// The time at which Dibs writes the row.
    UpdatedAt,
    /// An id that follows from the win, as a number or a UUID.
    NewId,
    /// An id from a sequence, or from the table with which Hibernate imitates one.
    Sequence {
        name: Table,
        /// Ids that the shop's application takes at a time.
        allocation_size: u32,
    },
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
    /// Without `redeemed`, the shop records redemptions itself. Without `cancelled`, the table has no such state.
    Status {
        issued: String,
        redeemed: Option<String>,
        cancelled: Option<String>,
    },
}

const SOURCES: &str = "\"user\", \"campaign\", \"rank\", \"code\", \"status\", \"claimed_at\", \"valid_until\", \"redeemed_at\", \
                       \"redeemed_by\", \"order\", \"cancelled_at\", \"updated_at\", \"new_id\", \"data\", \"data.NAME\", \"round\", \
                       \"round_rank\", \"quantity\", \"choice.NAME\", \"facts.NAME\", { value = … }, { sequence = … } or \
                       { issued = …, redeemed = …, cancelled = … }";

/// The default of JPA's `@SequenceGenerator`.
const ALLOCATION_SIZE: u32 = 50;

impl Source {
    pub(super) fn is_of_data(&self) -> bool {
        matches!(self, Source::Data | Source::Member(_))
    }

    fn parse(given: &Json) -> Option<Source> {
        let Json::Object(members) = given else { return Source::from_name(given.as_str()?) };
        let has_only = |names: &[&str]| {
            members.contains_key(names[0])
                && members
                    .iter()
                    .all(|(name, value)| names.contains(&&**name) && scalar_text(value).is_some())
        };
        let member = |name: &str| scalar_text(members.get(name)?);
        if has_only(&["value"]) {
            member("value").map(Source::Constant)
        } else if has_only(&["sequence", "allocation_size"]) {
            let allocation_size =
                member("allocation_size").map_or(Some(ALLOCATION_SIZE), |size| size.parse().ok());
            Some(Source::Sequence {
                name: Table::parse(&member("sequence")?),
                allocation_size: allocation_size.filter(|size| *size > 0)?,
            })
        } else if has_only(&["issued", "redeemed", "cancelled"]) {
            Some(Source::Status {
                issued: member("issued")?,
                redeemed: member("redeemed"),
                cancelled: member("cancelled"),
            })
        } else {
            None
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
            "order" => Source::Order,
            "cancelled_at" => Source::CancelledAt,
            "updated_at" => Source::UpdatedAt,
            "new_id" => Source::NewId,
            "data" => Source::Data,
            "round" => Source::Round,
            "round_rank" => Source::RoundRank,
            "quantity" => Source::Quantity,
            "status" => Source::Status {
                issued: "issued".into(),
                redeemed: Some("redeemed".into()),
                cancelled: Some("cancelled".into()),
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
        use Source::{CancelledAt, ClaimedAt, RedeemedAt, UpdatedAt, ValidUntil};
        matches!(self, ClaimedAt | ValidUntil | RedeemedAt | CancelledAt | UpdatedAt)
    }

    /// Whether only a used coupon has a value for it.
    pub(super) fn is_of_use(&self) -> bool {
        matches!(self, Source::RedeemedAt | Source::RedeemedBy | Source::Order)
    }

    /// Whether it tells that a coupon is used or cancelled.
    pub(super) fn is_of_state(&self) -> bool {
        self.is_of_use() || matches!(self, Source::Status { .. } | Source::CancelledAt)
    }

    /// Whether a cancelled coupon has another value for it than an issued one.
    pub(super) fn shows_cancellation(&self) -> bool {
        match self {
            Source::Status { issued, cancelled, .. } => cancelled.as_ref().is_some_and(|own| own != issued),
            source => *source == Source::CancelledAt,
        }
    }

    /// Whether the log determines its value for good. The shop may change the others.
    pub(super) fn follows_log(&self) -> bool {
        !matches!(self, Source::Constant(_) | Source::UpdatedAt | Source::NewId | Source::Sequence { .. })
    }

    /// The values that the settings themselves name.
    pub(super) fn constants(&self) -> Vec<&String> {
        match self {
            Source::Constant(value) => vec![value],
            Source::Status { issued, redeemed, cancelled } => {
                [issued].into_iter().chain(redeemed).chain(cancelled).collect()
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

impl CouponTable {
    /// Whether the shop can record a use in a column that Dibs knows.
    pub fn has_state(&self) -> bool {
        self.columns.iter().any(|(_, source)| source.is_of_state())
    }

    /// Whether only the coupons of campaigns with `data` get rows.
    pub fn needs_data(&self) -> bool {
        self.columns.iter().any(|(_, source)| source.is_of_data())
    }

    /// Whether only the shop's checkout gives a row the status of a used coupon.
    pub fn leaves_use_to_shop(&self) -> bool {
        self.columns.iter().any(|(_, source)| matches!(source, Source::Status { redeemed: None, .. }))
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
        let key = TableKey::new(&columns[..given.key.len()])?;
        Ok(CouponTable {
            table: Table::parse(&given.table),
            zone: given.time_zone.as_deref().map(zone).transpose()?,
            columns,
            key,
            fingerprint,
        })
    }
}
