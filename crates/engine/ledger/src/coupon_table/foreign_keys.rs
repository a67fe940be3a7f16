//! The foreign keys of the shop's table that a campaign's `data` must satisfy, such as that of a policy id.
//!
//! A test write would also need a member who exists, and would use up ids. So Dibs looks for the parent row.

use dibs_sql::{Dialect, Table, TextRow};

use super::{
    column::{DataFields, data_fields_of},
    layout::{TableLayout, is_true},
    settings::CouponTable,
    source::Source,
};
use crate::rows::Coupon;

/// Why a campaign's `data` is not known to satisfy a foreign key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReferenceProblem {
    /// The parent table has no such row. The string names the table and the values.
    Missing(String),
    /// Dibs cannot read the parent table. The string says why, and what to do.
    Unread(String),
}

/// The parent row that every coupon of a campaign needs.
pub(crate) struct Reference {
    /// Returns a row if the parent exists.
    pub(crate) query: String,
    /// Name of the parent table in statements.
    parent: String,
    /// Names of its columns in statements.
    columns: Vec<String>,
    /// The row for people, such as `policy has no row with id = 71`.
    absence: String,
    /// Whether row-level security can hide the parent from Dibs. It does not hide it from the foreign key.
    may_be_hidden: bool,
}

/// A row of the [`foreign_key_query`]: one column of a foreign key.
struct KeyColumn<'a> {
    name: &'a str,
    is_nullable: bool,
    parent_column: &'a str,
}

/// Selects each column of each foreign key: the key's name, the column, whether it is nullable, the parent's
/// schema, table and column, and whether the parent hides rows.
pub(crate) fn foreign_key_query(settings: &CouponTable, dialect: Dialect) -> String {
    let table = &settings.table;
    let name = dialect.quote_text(&table.name);
    match dialect {
        // A key to a partitioned table has a copy for each partition, of which only one has the parent.
        Dialect::Postgres => format!(
            "SELECT k.conname::text, own.attname::text, NOT own.attnotnull, nspname::text, relname::text, \
             other.attname::text, row_security_active(k.confrelid) FROM pg_constraint AS k \
             CROSS JOIN unnest(k.conkey, k.confkey) AS pair (own_number, other_number) \
             JOIN pg_attribute AS own ON own.attrelid = k.conrelid AND own.attnum = own_number \
             JOIN pg_attribute AS other ON other.attrelid = k.confrelid AND other.attnum = other_number \
             JOIN pg_class ON pg_class.oid = k.confrelid JOIN pg_namespace ON pg_namespace.oid = relnamespace \
             WHERE k.contype = 'f' AND k.conrelid = to_regclass({}) AND NOT EXISTS \
             (SELECT 1 FROM pg_constraint AS whole WHERE whole.oid = k.conparentid AND whole.conrelid = k.conrelid) \
             ORDER BY 1, own_number",
            dialect.quote_text(&table.quoted(dialect))
        ),
        Dialect::Mysql | Dialect::MariaDb => {
            let of_table = table.mysql_condition();
            format!(
                "SELECT constraint_name, column_name, column_name IN (SELECT column_name FROM information_schema.columns \
                 WHERE {of_table} AND is_nullable = 'YES'), referenced_table_schema, referenced_table_name, \
                 referenced_column_name, 0 FROM information_schema.key_column_usage \
                 WHERE {of_table} AND referenced_table_name IS NOT NULL ORDER BY 1, ordinal_position"
            )
        }
        // Without a column, the key refers to the parent's primary key.
        Dialect::Sqlite => format!(
            "SELECT k.id, k.`from`, (SELECT NOT `notnull` FROM pragma_table_info({name}) WHERE name = k.`from`), NULL, \
             k.`table`, coalesce(k.`to`, (SELECT name FROM pragma_table_info(k.`table`) WHERE pk = k.seq + 1)), 0 \
             FROM pragma_foreign_key_list({name}) AS k ORDER BY 1, k.seq"
        ),
    }
}

impl<'a> KeyColumn<'a> {
    fn new(row: &'a TextRow) -> Option<KeyColumn<'a>> {
        Some(KeyColumn {
            name: row[1].as_deref()?,
            is_nullable: is_true(&row[2]),
            parent_column: row[5].as_deref()?,
        })
    }
}

impl TableLayout {
    /// The parent rows that the `data` of this coupon needs. `keys` is the result of the
    /// [`foreign_key_query`].
    pub(crate) fn references(&self, keys: &[TextRow], coupon: &Coupon) -> Vec<Reference> {
        let data = data_fields_of(coupon);
        let keys = keys.chunk_by(|row, next| row[0] == next[0]);
        keys.filter_map(|key| self.reference(key, coupon, &data)).collect()
    }

    /// `None` if the key has no column of `data`, or if a NULL can exempt a row from it. Columns that differ
    /// from coupon to coupon, such as the user, match any parent.
    fn reference(&self, key: &[TextRow], coupon: &Coupon, data: &DataFields) -> Option<Reference> {
        let dialect = self.dialect();
        let mut has_data = false;
        let mut columns = Vec::new();
        let mut conditions = Vec::new();
        let mut values = Vec::new();

        for row in key {
            let KeyColumn { name, is_nullable, parent_column } = KeyColumn::new(row)?;
            let mapped = self.columns.iter().find(|column| column.name == name);
            let column = match mapped.map(|column| (column, &column.source)) {
                Some((column, Source::DataField(_) | Source::Constant(_) | Source::Campaign)) => column,
                Some((_, Source::User)) => continue,
                _ if is_nullable => return None,
                _ => continue,
            };

            // The inspection of the table reports a value that does not fit its column.
            let value = column.value_for(coupon, data).ok()??;
            has_data |= column.source.is_of_data();
            conditions.push(format!("{} = {}", dialect.quote(parent_column), column.literal(Some(&value))));
            columns.push(dialect.quote(parent_column));
            values.push(format!("{parent_column} = {value}"));
        }

        let table = Table { schema: key[0][3].clone(), name: key[0][4].clone()? };
        let parent = table.quoted(dialect);
        has_data.then(|| Reference {
            query: format!("SELECT 1 FROM {parent} WHERE {} LIMIT 1", conditions.join(" AND ")),
            parent,
            columns,
            absence: format!("{} has no row with {}", table.name, values.join(" and ")),
            may_be_hidden: is_true(&key[0][6]),
        })
    }
}

impl Reference {
    /// What it means that the query has returned no row.
    pub(crate) fn not_found(self) -> ReferenceProblem {
        if self.may_be_hidden {
            let advice = "or row-level security hides it. Give the user of Dibs a policy for SELECT";
            ReferenceProblem::Unread(format!("{}, {advice}", self.absence))
        } else {
            ReferenceProblem::Missing(self.absence)
        }
    }

    /// What it means that the database has denied the query.
    pub(crate) fn denied(self) -> ReferenceProblem {
        let Reference { parent, columns, .. } = self;
        ReferenceProblem::Unread(format!(
            "Dibs has not looked for the row that the foreign key needs. Its user needs: GRANT SELECT ({}) ON {parent}",
            columns.join(", ")
        ))
    }
}
