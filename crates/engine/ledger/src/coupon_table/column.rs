//! One column of the shop's table: its values, and how statements write and read them.

use std::collections::BTreeMap;

use dibs_model::Timestamp;
use dibs_sql::Dialect;
use jiff::{civil::DateTime, tz::TimeZone};
use serde_json::Value as Json;
use twox_hash::XxHash3_64;

use super::source::{Source, scalar_text};
use crate::rows::{Coupon, CouponStatus};

/// The value of one column in one row. It has one form for all databases, so that equal values are equal
/// strings. `None` is NULL.
pub(super) type ColumnValue = Option<String>;

/// The fields of a campaign's `data`.
pub(super) type DataFields = BTreeMap<String, Json>;

/// Parses the `data` of a coupon's campaign.
pub(super) fn data_fields_of(coupon: &Coupon) -> DataFields {
    coupon.data.as_deref().and_then(|data| serde_json::from_str(data).ok()).unwrap_or_default()
}

/// Stands for "never" in a column that cannot be NULL.
const LAST_DAY: DateTime = DateTime::constant(9999, 12, 31, 0, 0, 0, 0);
/// The same for a `TIMESTAMP` of MySQL, which ends on the next day.
const LAST_DAY_OF_MYSQL: DateTime = DateTime::constant(2038, 1, 18, 0, 0, 0, 0);

/// The expiry of a cancelled coupon. It is far in the past, so the shop cannot accept a coupon whose unit was
/// sold again.
///
/// Example: Dibs cancels a coupon at 12:00:05, and the shop's clock or open transaction still has 12:00:00.
/// With an expiry of 12:00:05, that checkout would succeed.
const CANCELLED_DAY: DateTime = DateTime::constant(2000, 1, 1, 0, 0, 0, 0);
/// The same in milliseconds since 1970.
const CANCELLED_MS: i64 = 946_684_800_000;

/// What a column can store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Int,
    Decimal,
    Bool,
    Text,
    Uuid,
    /// A UUID as 16 bytes, in the same order as its hex digits.
    BinaryUuid,
    Date,
    /// A time that the database converts between zones.
    Instant,
    /// A time without a zone.
    LocalTime,
}

impl Kind {
    /// Classifies a type as the database names it. `None` if Dibs cannot write it.
    pub(super) fn of(dialect: Dialect, name: &str) -> Option<Kind> {
        let base = name.split(['(', ' ']).next().filter(|_| !name.ends_with(']'))?;
        Some(match base {
            "bigint" | "int" | "integer" | "mediumint" | "smallint" | "tinyint" => Kind::Int,
            "numeric" | "decimal" => Kind::Decimal,
            "boolean" => Kind::Bool,
            "bit" if dialect.is_mysql() => Kind::Bool,
            "uuid" => Kind::Uuid,
            "binary" | "varbinary" if name.ends_with("(16)") => Kind::BinaryUuid,
            "date" => Kind::Date,
            "timestamp" if dialect.is_mysql() || name.ends_with("with time zone") => Kind::Instant,
            "timestamp" | "datetime" => Kind::LocalTime,
            "char" | "character" | "varchar" | "citext" | "enum" | "json" | "jsonb" => Kind::Text,
            "text" | "tinytext" | "mediumtext" | "longtext" => Kind::Text,
            _ if dialect == Dialect::Sqlite => Kind::Text,
            _ => return None,
        })
    }
}

/// A column that Dibs fills.
#[derive(Debug)]
pub(super) struct Column {
    pub(super) name: String,
    pub(super) source: Source,
    pub(super) kind: Kind,
    /// The type as the database names it.
    pub(super) type_name: String,
    pub(super) is_nullable: bool,
    pub(super) is_in_key: bool,
    /// Whether it stores milliseconds. Otherwise Dibs cuts them off, because databases round.
    pub(super) has_milliseconds: bool,
    /// Whether it is an expiry that a cancellation moves into the past.
    pub(super) expires_on_cancel: bool,
    /// Whether the database sets it with each update (`ON UPDATE CURRENT_TIMESTAMP`).
    pub(super) is_auto_updated: bool,
    pub(super) zone: TimeZone,
    pub(super) dialect: Dialect,
}

impl Column {
    /// Returns this column's value for a coupon, or `None` for NULL. An error says why the column cannot
    /// store the value, without quoting it.
    pub(super) fn value_for(&self, coupon: &Coupon, data: &DataFields) -> Result<ColumnValue, String> {
        let terms = coupon.terms.as_deref();
        let text = match &self.source {
            // These already have the form of the column.
            Source::ClaimedAt => return self.time(coupon.timestamp).map(Some),
            Source::RedeemedAt => return coupon.redeemed_at.map(|at| self.time(at)).transpose(),
            Source::CancelledAt => return coupon.details.cancelled_at.map(|at| self.time(at)).transpose(),
            Source::UpdatedAt => return self.time(Timestamp(dibs_clock::now_ms())).map(Some),
            Source::ValidUntil => return self.expiry_of(coupon),
            // A placeholder. The `INSERT` takes the id from the sequence.
            Source::Sequence { .. } => return Ok(Some(String::new())),

            // These are strings, which the type of the column may reject.
            Source::Version => Some("0".into()),
            Source::NewId => Some(self.new_id(coupon)),
            Source::Order => coupon.details.order.as_deref().map(str::to_owned),
            Source::User => Some(coupon.user.to_string()),
            Source::Campaign => Some(coupon.campaign.to_string()),
            Source::Rank => Some(coupon.rank.to_string()),
            Source::Code => coupon.code.as_deref().map(str::to_owned),
            Source::RedeemedBy => coupon.redeemed_by.as_deref().map(str::to_owned),
            Source::Data => serde_json::to_string(data).ok(),
            Source::DataField(name) => data.get(name).and_then(scalar_text),
            // A key has no NULL, so a campaign without rounds has round 1 there.
            Source::Round => terms
                .and_then(|terms| terms.round)
                .or(self.is_in_key.then_some(1))
                .map(|round| round.to_string()),
            Source::RoundRank => terms.and_then(|terms| terms.round_rank).map(|rank| rank.to_string()),
            Source::Quantity => Some(terms.map_or(1, |terms| terms.quantity).to_string()),
            Source::Choice(name) => terms.and_then(|terms| terms.choice.get(name)).map(ToString::to_string),
            Source::Fact(name) => terms.and_then(|terms| terms.facts.get(name)).map(ToString::to_string),
            Source::Constant(value) => Some(value.clone()),
            Source::Status { issued, redeemed, cancelled, .. } => Some(match coupon.status {
                CouponStatus::Issued => issued.clone(),
                CouponStatus::Redeemed => redeemed.as_ref().unwrap_or(issued).clone(),
                CouponStatus::Cancelled => cancelled.as_ref().unwrap_or(issued).clone(),
            }),
        };
        text.map(|text| self.convert_text(text)).transpose()
    }

    fn expiry_of(&self, coupon: &Coupon) -> Result<ColumnValue, String> {
        if self.is_state_of(coupon) {
            return Ok(Some(self.cancelled_expiry()));
        }
        if self.is_nullable && coupon.valid_until.is_none() {
            return Ok(None);
        }
        self.time(coupon.valid_until.unwrap_or(Timestamp::NEVER)).map(Some)
    }

    /// Converts a string to a value of this column. A numeric column rejects `007`, which would collide with
    /// the user id `7`.
    pub(super) fn convert_text(&self, text: String) -> Result<String, String> {
        let is_user = self.source == Source::User;
        match (self.kind, &*text) {
            (Kind::Int | Kind::Bool, "true") if !is_user => Ok("1".into()),
            (Kind::Int | Kind::Bool, "false") if !is_user => Ok("0".into()),
            (Kind::Bool, "0" | "1") | (Kind::Text, _) => Ok(text),
            (Kind::Int | Kind::Decimal, _) if is_integer(&text) => Ok(text),
            (Kind::Decimal, _) if !is_user && text.contains('.') => Ok(without_zeros(&text).into()),
            (Kind::Uuid | Kind::BinaryUuid, _) if is_uuid(&text) => Ok(text),
            _ => Err(format!("the column {} needs {}", self.name, self.describe_values())),
        }
    }

    /// What [`Column::convert_text`] accepts, for a message.
    pub(super) fn describe_values(&self) -> &'static str {
        match self.kind {
            Kind::Text => "a string that is short enough",
            Kind::Int | Kind::Decimal => "a number without leading zeros",
            Kind::Bool => "true or false",
            Kind::Uuid | Kind::BinaryUuid => "a UUID in lower case",
            Kind::Instant | Kind::LocalTime | Kind::Date => "a time",
        }
    }

    /// Rejects a converted value that the database would round, cut or reject for its size. SQLite ignores
    /// declared sizes.
    pub(super) fn check_size(&self, value: &str) -> Result<(), String> {
        if self.dialect == Dialect::Sqlite {
            return Ok(());
        }

        // The sizes are in the type's parentheses, as in `varchar(20)` or `decimal(10,2)`.
        let declared = self.type_name.split(['(', ')']).nth(1);
        let sizes = declared
            .and_then(|sizes| sizes.split(',').map(|size| size.parse().ok()).collect::<Option<Vec<usize>>>());
        let fits = match (self.kind, sizes.as_deref()) {
            (Kind::Text, Some(&[length])) => value.chars().count() <= length,
            (Kind::Decimal, Some(&[precision, scale])) => {
                let (whole, fraction) = value.split_once('.').unwrap_or((value, ""));
                fraction.len() <= scale
                    && whole.trim_start_matches(['-', '0']).len() <= precision.saturating_sub(scale)
            }
            _ => true,
        };
        if !fits {
            return Err(format!(
                "the column {} is {}. Round or shorten its value",
                self.name, self.type_name
            ));
        }
        Ok(())
    }

    fn time(&self, time: Timestamp) -> Result<String, String> {
        if self.kind == Kind::Int {
            return Ok(time.0.to_string());
        }
        if time == Timestamp::NEVER {
            return Ok(self.format_time(self.last_day()));
        }
        // A shop reads a date as the last day on which the coupon is valid.
        let is_last_day = self.kind == Kind::Date && self.source == Source::ValidUntil;
        let time = jiff::Timestamp::from_millisecond(time.0 - i64::from(is_last_day));
        let time = time.map_err(|_| format!("the time for the column {} is out of range", self.name))?;
        Ok(self.format_time(self.zone.to_datetime(time)))
    }

    /// Converts a stored time back. `None` if the value is not a time.
    pub(super) fn timestamp(&self, text: &str) -> Option<Timestamp> {
        if self.kind == Kind::Int {
            return text.parse().ok().map(Timestamp);
        }
        let mut time: DateTime = text.parse().ok()?;
        if time >= self.last_day() {
            return Some(Timestamp::NEVER);
        }
        if self.kind == Kind::Date && self.source == Source::ValidUntil {
            time = time.tomorrow().ok()?;
        }
        self.zone.to_timestamp(time).ok().map(|time| Timestamp(time.as_millisecond()))
    }

    /// Whether its value for this coupon says that it is unused, used or cancelled.
    pub(super) fn is_state_of(&self, coupon: &Coupon) -> bool {
        self.source.is_of_state() || self.expires_on_cancel && coupon.status == CouponStatus::Cancelled
    }

    pub(super) fn cancelled_expiry(&self) -> String {
        if self.kind == Kind::Int { CANCELLED_MS.to_string() } else { self.format_time(CANCELLED_DAY) }
    }

    pub(super) fn last_day(&self) -> DateTime {
        if self.kind == Kind::Instant && self.dialect.is_mysql() { LAST_DAY_OF_MYSQL } else { LAST_DAY }
    }

    fn format_time(&self, time: DateTime) -> String {
        let format = match self.kind {
            Kind::Date => "%F",
            _ if self.has_milliseconds => "%F %T%.3f",
            _ => "%F %T",
        };
        time.strftime(format).to_string()
    }

    /// A positive number of 63 bits, or a UUID of version 7 (RFC 9562) with the time of the claim.
    fn new_id(&self, coupon: &Coupon) -> String {
        let win = format!("{} {} {}", coupon.campaign, coupon.rank, coupon.timestamp.0);
        let [high, low] = [0, 1].map(|seed| XxHash3_64::oneshot_with_seed(seed, win.as_bytes()));
        if matches!(self.kind, Kind::Int | Kind::Decimal) {
            return (low >> 1).max(1).to_string();
        }
        let time = coupon.timestamp.0 & 0xffff_ffff_ffff;
        with_hyphens(&format!("{time:012x}7{:03x}{:016x}", high & 0xfff, low >> 2 | 1 << 63))
    }

    pub(super) fn quoted(&self) -> String {
        self.dialect.quote(&self.name)
    }

    /// A value in a statement.
    pub(super) fn literal(&self, value: Option<&str>) -> String {
        let Some(text) = value else { return "NULL".into() };
        match (self.dialect, self.kind) {
            (Dialect::Postgres, Kind::Instant) => format!("'{text}+00'"),
            (Dialect::Postgres, _) => self.dialect.quote_text(text),
            (_, Kind::BinaryUuid) => format!("X'{}'", text.replace('-', "")),
            // The session has a fixed offset, so this is exact.
            (_, Kind::Instant) => format!("CONVERT_TZ('{text}', '+00:00', @@session.time_zone)"),
            // MySQL compares a string with a number as floats, which have only 53 bits.
            (_, Kind::Int | Kind::Decimal | Kind::Bool) if is_integer(text) => text.into(),
            _ => self.dialect.quote_text(text),
        }
    }

    /// The condition that this column has exactly this value.
    pub(super) fn equals(&self, value: Option<&str>) -> String {
        let name = self.quoted();
        let value = self.literal(value);
        if self.dialect.is_mysql() && self.kind == Kind::Text {
            // The first comparison uses the index. The second one tells `kim` from `Kim`.
            return format!(
                "{name} = {value} AND CONVERT({name} USING utf8mb4) COLLATE utf8mb4_bin = {value}"
            );
        }
        format!("{name} = {value}")
    }

    /// Whether an update must require that the column still has the value that was read.
    pub(super) fn needs_guard(&self) -> bool {
        // SQLite has one writer, and databases cannot compare JSON with a string.
        let can_race = self.dialect != Dialect::Sqlite && !self.type_name.starts_with("json");
        can_race && matches!(self.source, Source::Status { .. } | Source::ValidUntil | Source::DataField(_))
    }

    /// The expression that selects the value as a string.
    pub(super) fn selected(&self) -> String {
        const FORMAT: &str = "'YYYY-MM-DD HH24:MI:SS.MS'";
        let name = self.quoted();
        match (self.dialect, self.kind) {
            (Dialect::Postgres, Kind::Instant) => format!("to_char({name} AT TIME ZONE 'UTC', {FORMAT})"),
            (Dialect::Postgres, Kind::LocalTime) => format!("to_char({name}, {FORMAT})"),
            (Dialect::Postgres, Kind::Date) => format!("to_char({name}, 'YYYY-MM-DD')"),
            (_, Kind::BinaryUuid) => format!("NULLIF(LOWER(HEX({name})), '')"),
            (Dialect::Postgres, Kind::Bool) => format!("{name}::int::text"),
            (Dialect::Postgres | Dialect::Sqlite, _) => format!("CAST({name} AS TEXT)"),
            (_, Kind::Instant) => format!("CAST(CONVERT_TZ({name}, @@session.time_zone, '+00:00') AS CHAR)"),
            (_, Kind::Bool | Kind::Int) => format!("CAST({name} + 0 AS CHAR)"),
            _ => format!("CAST({name} AS CHAR)"),
        }
    }

    /// Converts what [`Column::selected`] has returned.
    pub(super) fn read(&self, text: String) -> String {
        let converted = match self.kind {
            Kind::Instant | Kind::LocalTime => text.parse().ok().map(|time| self.format_time(time)),
            Kind::BinaryUuid if text.len() == 32 => Some(with_hyphens(&text)),
            Kind::Decimal if text.contains('.') => Some(without_zeros(&text).into()),
            // Databases reorder JSON.
            _ if self.source == Source::Data => {
                serde_json::from_str::<DataFields>(&text).and_then(|data| serde_json::to_string(&data)).ok()
            }
            _ => None,
        };
        converted.unwrap_or(text)
    }
}

fn with_hyphens(uuid: &str) -> String {
    [&uuid[..8], &uuid[8..12], &uuid[12..16], &uuid[16..20], &uuid[20..]].join("-")
}

/// Whether a string has the form in which databases return a UUID.
fn is_uuid(text: &str) -> bool {
    let is_hex = |byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f' | b'-');
    text.bytes().all(is_hex) && text.split('-').map(str::len).eq([8, 4, 4, 4, 12])
}

fn is_integer(text: &str) -> bool {
    text.parse::<i64>().is_ok_and(|number| number.to_string() == text)
}

/// A number with a decimal point, without the zeros at its end.
fn without_zeros(number: &str) -> &str {
    number.trim_end_matches('0').trim_end_matches('.')
}
