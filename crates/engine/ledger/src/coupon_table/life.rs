//! Checks that the table accepts each state of a coupon's lifecycle: issued, redeemed, issued again,
//! cancelled.
//!
//! A test write would use up ids and run triggers. So sizes come from the catalogue, and the database
//! evaluates its `CHECK` constraints on rows that are only selected.

use std::ops::Range;

use dibs_model::Timestamp;
use dibs_sql::{Dialect, TextRow, TransientCause};

use super::{
    column::{Column, DataFields, Kind, data_fields_of},
    layout::{NO_TABLE, TableLayout},
    settings::CouponTable,
    source::Source,
};
use crate::{
    error::{LedgerError, OpenError},
    rows::{ChangeDetails, Coupon, CouponStatus},
};

/// A query that returns a row if the table has a problem. One that fails proves nothing.
pub(crate) struct Question {
    pub(crate) query: String,
    pub(crate) problem: String,
}

impl Column {
    /// Whether its type and its size allow a value.
    pub(super) fn can_store(&self, text: &str) -> bool {
        self.convert_text(text.to_owned()).is_ok_and(|value| self.overflow(&value).is_none())
    }

    /// Returns why the column's type cannot store a value, or `None` if it can.
    fn overflow(&self, value: &str) -> Option<String> {
        if self.dialect == Dialect::Sqlite {
            return None;
        }

        // A type such as `decimal(10,2)` has a base, a size and a scale.
        let Column { name, type_name, .. } = self;
        let base = type_name.split(['(', ' ']).next()?;
        let mut sizes =
            type_name.split(['(', ',', ')']).skip(1).map(|size| size.trim().parse::<usize>().ok());
        let size = sizes.next().flatten();
        let scale = sizes.next().flatten();

        let fits = match self.kind {
            Kind::Text if base == "enum" => {
                self.dialect == Dialect::Postgres || type_name.contains(&self.dialect.quote_text(value))
            }
            Kind::Text => size.is_none_or(|size| value.chars().count() <= size),
            Kind::Int => value.parse().is_ok_and(|number| integer_range(base, type_name).contains(&number)),
            Kind::Decimal => {
                let whole = value.trim_start_matches(['-', '0']).split('.').next()?;
                size.is_none_or(|size| whole.len() + scale.unwrap_or(0) <= size)
            }
            // The first ten characters are the date, which sorts as a string.
            Kind::Instant => value.get(..10) <= Some(&self.last_day().date().to_string()),
            Kind::Bool | Kind::Uuid | Kind::BinaryUuid | Kind::Date | Kind::LocalTime => true,
        };
        if fits {
            return None;
        }
        Some(format!(
            "the column {name} has the type {type_name}, which cannot store a value such as {value:?}. Widen it"
        ))
    }

    /// Whether the sample's value in this column is representative of all coupons, so that a constraint can
    /// be tested with it.
    fn is_certain(&self, value: Option<&str>) -> bool {
        match self.source {
            Source::Status { .. } | Source::Constant(_) => true,
            Source::ValidUntil => self.expires_on_cancel && value == Some(&self.cancelled_expiry()),
            Source::RedeemedBy | Source::Order => value.is_none(),
            _ => self.source.is_time(),
        }
    }

    /// Whether the definition of a campaign gives it its value.
    fn is_of_campaign(&self) -> bool {
        use Source::{Campaign, Choice, Quantity};
        self.source.is_of_data() || matches!(self.source, Campaign | Choice(_) | Quantity)
    }

    /// A value in a query, with the type that it has in this column.
    fn typed_literal(&self, value: Option<&str>) -> String {
        let literal = self.literal(value);
        let needs_cast = match self.dialect {
            Dialect::Postgres => self.kind != Kind::Text || self.type_name.starts_with("json"),
            // SQLite stores a number by the column's affinity, and sorts every string after all numbers.
            Dialect::Sqlite => {
                !self.type_name.is_empty() && value.is_some_and(|text| text.parse::<f64>().is_ok())
            }
            Dialect::Mysql | Dialect::MariaDb => false,
        };
        if needs_cast { format!("CAST({literal} AS {})", self.type_name) } else { literal }
    }
}

/// The numbers that an integer type can store. `base` is the first word of its name.
fn integer_range(base: &str, type_name: &str) -> Range<i128> {
    let bits = match base {
        "tinyint" => 8,
        "smallint" => 16,
        "mediumint" => 24,
        "bigint" => 64,
        _ => 32,
    };
    let count = 1_i128 << bits;
    if type_name.contains("unsigned") { 0..count } else { -count / 2..count / 2 }
}

impl CouponTable {
    /// A query that returns a row if the ledger has written the table with these settings.
    pub(crate) fn known_query(&self, progress: &str) -> String {
        format!("SELECT 1 FROM {progress} WHERE coupon_table = {}", self.fingerprint)
    }

    /// Decides whether the server can start with this table. `inspected` has the table's layout and a problem
    /// that its inspection found, or the reason why there is no layout.
    ///
    /// New settings that do not fit are rejected. If the ledger has used these settings before (`is_known`),
    /// the table has changed since, and the server must still start.
    pub(crate) fn admit(
        &self,
        inspected: Result<(TableLayout, Option<String>), OpenError>,
        is_known: bool,
        ledger: Box<str>,
    ) -> Result<TableLayout, OpenError> {
        if let Some(obstacle) = self.cancellation_obstacle() {
            tracing::warn!("no coupon can be cancelled or return: {obstacle}");
        }
        if let (Ok(_), Some(warning)) = (&inspected, self.status_warning()) {
            tracing::warn!(table = self.table.name, "{warning}");
        }

        let is_missing =
            matches!(&inspected, Err(OpenError::CouponTable { problem, .. }) if **problem == *NO_TABLE);
        match inspected {
            Ok((layout, None)) => Ok(layout),
            Ok((layout, Some(problem))) if is_known => {
                tracing::warn!("{}", self.misfit(problem));
                Ok(layout)
            }
            Ok((_, Some(problem))) => Err(self.misfit(problem)),
            // A transient error lets the server start. Its coupons wait until the table is there.
            Err(error @ OpenError::CouponTable { .. }) if is_known || (is_missing && self.may_be_missing) => {
                tracing::debug!(
                    table = self.table.name,
                    is_missing,
                    "the coupon table cannot be written, so all coupons wait"
                );
                let error =
                    LedgerError::Transient { cause: TransientCause::Busy, detail: error.to_string().into() };
                Err(OpenError::Prepare { ledger, error })
            }
            Err(error) => Err(error),
        }
    }

    pub(crate) fn misfit(&self, problem: String) -> OpenError {
        OpenError::CouponTable { table: self.table.name.as_str().into(), problem: problem.into() }
    }
}

/// Selects strings that contain the table's `CHECK` constraints, in their last column.
pub(crate) fn constraints_query(settings: &CouponTable, dialect: Dialect) -> String {
    let quoted = settings.table.quoted(dialect);
    match dialect {
        Dialect::Postgres => format!(
            "SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE contype = 'c' AND conrelid = to_regclass({})",
            dialect.quote_text(&quoted)
        ),
        Dialect::Mysql | Dialect::MariaDb => format!("SHOW CREATE TABLE {quoted}"),
        Dialect::Sqlite => format!(
            "SELECT sql FROM sqlite_schema WHERE type = 'table' AND name = {} COLLATE NOCASE",
            dialect.quote_text(&settings.table.name)
        ),
    }
}

impl TableLayout {
    /// Logs what an inspection has found. The problem itself can quote a code, so it is left out.
    pub(crate) fn log_inspection(&self, coupon: Option<&Coupon>, fits: bool) {
        tracing::debug!(
            table = self.name,
            campaign = coupon.map(|coupon| &*coupon.campaign),
            columns = self.column_list(),
            id_column = self.id.as_ref().map(|column| &*column.name),
            can_cancel = self.can_cancel,
            fits,
            "inspected the coupon table"
        );
    }

    /// Why a column cannot store a value of the settings, or one of this coupon. The user is left out.
    pub(crate) fn overflow(&self, coupon: Option<&Coupon>) -> Option<String> {
        let coupon = coupon.filter(|coupon| self.takes(coupon));
        let data = coupon.map(data_fields_of).unwrap_or_default();
        self.columns.iter().enumerate().find_map(|(index, column)| {
            let constants =
                column.source.constants().into_iter().map(|value| column.convert_text(value.clone()));
            let mut values = constants.chain(self.value_to_check(index, coupon, &data));
            values.find_map(|value| match value {
                Ok(value) => column.overflow(&value),
                Err(problem) => Some(problem),
            })
        })
    }

    /// The value that a coupon gives the column with this index, or why it gives none. `None` if there is
    /// nothing to check.
    fn value_to_check(
        &self,
        index: usize,
        coupon: Option<&Coupon>,
        data: &DataFields,
    ) -> Option<Result<String, String>> {
        let column = &self.columns[index];
        match column.source {
            Source::NewId => return column.value_for(&sample(CouponStatus::Issued), data).transpose(),
            Source::User | Source::Sequence { .. } => return None,
            _ => {}
        }
        if let Some(value) = column.value_for(coupon?, data).transpose() {
            return Some(value);
        }

        let is_needed = (!column.is_nullable || index < self.key.len())
            && !matches!(column.source, Source::Code | Source::Fact(_));
        is_needed.then(|| Err(format!("the campaign has no value for the column {}", column.name)))
    }

    /// Builds the queries that test the table without writing to it. Each returns a row if a sequence is
    /// unusable, or if a `CHECK` constraint rejects a state of a coupon.
    ///
    /// `constraints` is the result of the [`constraints_query`]. `coupon` supplies the values of
    /// one campaign.
    pub(crate) fn questions(&self, constraints: &[TextRow], coupon: Option<&Coupon>) -> Vec<Question> {
        let clauses: Vec<&str> =
            constraints.iter().filter_map(|row| row.last()?.as_deref()).flat_map(check_clauses).collect();
        let sequences = self.columns.iter().filter_map(Column::sequence_question);
        let mut questions: Vec<_> = sequences.map(|(query, problem)| Question { query, problem }).collect();

        let table = self.dialect().quote(&self.name);
        let coupon = coupon.filter(|coupon| self.takes(coupon));
        for status in [CouponStatus::Issued, CouponStatus::Redeemed, CouponStatus::Cancelled] {
            let state = status.name();
            let way_out = if status == CouponStatus::Issued {
                String::new()
            } else {
                format!(", or leave {state} out")
            };

            // Each case is a sample row, and the words that describe it if a constraint rejects it.
            let mut cases = vec![(
                self.selected_row(&sample(status), None),
                format!("every coupon that is {state}. Change it, or map other values in [columns]{way_out}"),
            )];
            if coupon.is_some() {
                let rejected = "the values of this campaign, such as its data".to_owned();
                cases.push((self.selected_row(&sample(status), coupon), rejected));
            }

            for (row, rejected) in cases {
                questions.extend(clauses.iter().map(|clause| Question {
                    query: format!("SELECT 1 FROM (SELECT {row}) AS {table} WHERE NOT {clause}"),
                    problem: format!("the constraint CHECK {clause} rejects {rejected}"),
                }));
            }
        }
        questions
    }

    /// The values that a constraint can judge, with the names of their columns. `of_campaign` adds those of
    /// its campaign.
    fn selected_row(&self, sample: &Coupon, of_campaign: Option<&Coupon>) -> String {
        let mut values = vec!["1 AS dibs_sample".to_owned()];
        for column in &self.columns {
            let value = match of_campaign {
                Some(coupon) if column.is_of_campaign() => {
                    column.value_for(coupon, &data_fields_of(coupon)).ok()
                }
                _ => column
                    .value_for(sample, &DataFields::new())
                    .ok()
                    .filter(|value| column.is_certain(value.as_deref())),
            };
            if let Some(value) = value {
                values.push(format!("{} AS {}", column.typed_literal(value.as_deref()), column.quoted()));
            }
        }
        values.join(", ")
    }
}

/// A coupon that was claimed a minute ago, and gets this status in a minute.
fn sample(status: CouponStatus) -> Coupon {
    let now = Timestamp(dibs_clock::now_ms() + 60_000);
    let is_redeemed = status == CouponStatus::Redeemed;
    Coupon {
        campaign: "sample".into(),
        rank: 1,
        user: "1".into(),
        code: None,
        status,
        partition: 0,
        offset: 0,
        timestamp: Timestamp(now.0 - 120_000),
        redeemed_by: is_redeemed.then(|| "1".into()),
        redeemed_at: is_redeemed.then_some(now),
        valid_until: None,
        terms: None,
        data: None,
        details: ChangeDetails {
            order: is_redeemed.then(|| "1".into()),
            cancelled_at: (status == CouponStatus::Cancelled).then_some(now),
            ..ChangeDetails::default()
        },
    }
}

/// The conditions after the word `CHECK` in a definition, with their parentheses.
fn check_clauses(definition: &str) -> Vec<&str> {
    let mut clauses = Vec::new();
    let mut open_quote = None;
    // The positions of the parentheses that are not closed yet.
    let mut open = Vec::new();

    for (at, letter) in definition.char_indices() {
        match (letter, open_quote) {
            ('\'' | '"' | '`', None) => open_quote = Some(letter),
            // Inside quotes, only the closing quote counts.
            (_, Some(_)) => open_quote = open_quote.filter(|quote| *quote != letter),
            ('(', None) => open.push(at),
            (')', None) => {
                let Some(start) = open.pop() else { break };
                let word_before = definition[..start].trim_end().rsplit([' ', '\t', '\n', ',']).next();
                // MySQL lists a constraint that is NOT ENFORCED, but ignores it.
                let is_enforced = !definition[at..].starts_with(") /*!80016 NOT ENFORCED");
                if is_enforced && word_before.is_some_and(|word| word.eq_ignore_ascii_case("check")) {
                    clauses.push(&definition[start..=at]);
                }
            }
            _ => {}
        }
    }
    clauses
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clauses_are_found_outside_of_quotes_only() {
        let table = "CREATE TABLE t (a TEXT DEFAULT 'check (x)' check(a IN ('A', ')')), recheck (3), CONSTRAINT c CHECK ((b > 0)))";
        assert_eq!(check_clauses(table), ["(a IN ('A', ')'))", "((b > 0))"]);
    }
}
