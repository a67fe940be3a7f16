//! What goes into a column of the shop's table.

use dibs_sql::Table;
use serde_json::Value as Json;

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
    /// The counter of optimistic locking, such as JPA's `@Version`. It starts at 0, and each update adds 1.
    Version,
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
    /// One field of it.
    DataField(String),
    Round,
    RoundRank,
    Quantity,
    Choice(String),
    /// A fact whose values the campaign lists.
    Fact(String),
    Constant(String),
    /// Without `redeemed`, the shop records redemptions itself. Without `cancelled`, the table has no such
    /// state.
    Status {
        issued: String,
        redeemed: Option<String>,
        cancelled: Option<String>,
        /// The values with which the shop marks a use.
        used: Vec<String>,
        /// The values with which the shop marks an expiry.
        expired: Vec<String>,
    },
}

/// The fields of a status whose values only the shop writes. Each has one value or a list.
pub(super) const SHOP_STATUSES: [&str; 2] = ["used", "expired"];

pub(super) const SOURCES: &str = "\"user\", \"campaign\", \"rank\", \"code\", \"status\", \"claimed_at\", \"valid_until\", \"redeemed_at\", \
                       \"redeemed_by\", \"order\", \"cancelled_at\", \"updated_at\", \"version\", \"new_id\", \"data\", \"data.NAME\", \"round\", \
                       \"round_rank\", \"quantity\", \"choice.NAME\", \"facts.NAME\", { value = … }, { sequence = … } or \
                       { issued = …, redeemed = …, cancelled = …, used = …, expired = … }";

/// The default of JPA's `@SequenceGenerator`.
const ALLOCATION_SIZE: u32 = 50;

impl Source {
    pub(super) fn is_of_data(&self) -> bool {
        matches!(self, Source::Data | Source::DataField(_))
    }

    /// Parses the mapping of a column: a name, or an object for a constant, a sequence or a status.
    pub(super) fn parse(given: &Json) -> Option<Source> {
        let Json::Object(fields) = given else { return Source::from_name(given.as_str()?) };

        // Whether the object has the first of these fields, and no field but these.
        let is_valid = |name: &str, value| SHOP_STATUSES.contains(&name) || scalar_text(value).is_some();
        let has_only = |names: &[&str]| {
            fields.contains_key(names[0])
                && fields.iter().all(|(name, value)| names.contains(&&**name) && is_valid(name, value))
        };
        let field = |name: &str| scalar_text(fields.get(name)?);
        let list = |name: &str| match fields.get(name) {
            Some(Json::Array(values)) => values.iter().map(scalar_text).collect(),
            value => value.into_iter().map(scalar_text).collect::<Option<Vec<String>>>(),
        };

        if has_only(&["value"]) {
            field("value").map(Source::Constant)
        } else if has_only(&["sequence", "allocation_size"]) {
            let allocation_size =
                field("allocation_size").map_or(Some(ALLOCATION_SIZE), |size| size.parse().ok());
            Some(Source::Sequence {
                name: Table::parse(&field("sequence")?),
                allocation_size: allocation_size.filter(|size| *size > 0)?,
            })
        } else if has_only(&["issued", "redeemed", "cancelled", "used", "expired"]) {
            Some(Source::Status {
                issued: field("issued")?,
                redeemed: field("redeemed"),
                cancelled: field("cancelled"),
                used: list("used")?,
                expired: list("expired")?,
            })
        } else {
            None
        }
    }

    /// Parses a source that is given by its name, such as `user` or `data.amount`.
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
            "version" => Source::Version,
            "new_id" => Source::NewId,
            "data" => Source::Data,
            "round" => Source::Round,
            "round_rank" => Source::RoundRank,
            "quantity" => Source::Quantity,
            "status" => Source::Status {
                issued: "issued".into(),
                redeemed: Some("redeemed".into()),
                cancelled: Some("cancelled".into()),
                used: Vec::new(),
                expired: Vec::new(),
            },
            _ => match name.split_once('.')? {
                ("data", field) => Source::DataField(field.into()),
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

    pub(super) fn is_status(&self) -> bool {
        matches!(self, Source::Status { .. })
    }

    /// Whether it is a status that the shop sets when it uses a coupon.
    pub(super) fn declares_used(&self) -> bool {
        matches!(self, Source::Status { used, .. } if !used.is_empty())
    }

    /// A value that has two meanings in this status. That of `cancelled` may repeat, because a table with few
    /// states shows a cancellation as a use or an expiry.
    pub(super) fn ambiguous_status(&self) -> Option<&String> {
        let Source::Status { issued, redeemed, used, expired, .. } = self else { return None };
        let is_not_expired =
            |value: &&String| *value == issued || Some(*value) == redeemed.as_ref() || used.contains(value);
        used.iter().find(|value| *value == issued).or_else(|| expired.iter().find(is_not_expired))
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

    /// Whether the log determines its value.
    pub(super) fn follows_log(&self) -> bool {
        use Source::{Constant, NewId, Sequence, UpdatedAt, Version};
        !matches!(self, Constant(_) | UpdatedAt | Version | NewId | Sequence { .. })
    }

    /// The values that the settings themselves name.
    pub(super) fn constants(&self) -> Vec<&String> {
        match self {
            Source::Constant(value) => vec![value],
            Source::Status { issued, redeemed, cancelled, .. } => {
                [issued].into_iter().chain(redeemed).chain(cancelled).collect()
            }
            _ => Vec::new(),
        }
    }
}

/// A string, a number or a boolean as a string.
pub(super) fn scalar_text(value: &Json) -> Option<String> {
    match value {
        Json::String(text) => Some(text.clone()),
        Json::Number(_) | Json::Bool(_) => Some(value.to_string()),
        _ => None,
    }
}
