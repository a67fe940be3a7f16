//! Builds the query that finds the rows of some coupons. What it reads must not grow with their campaign, or
//! a pass over all coupons would be quadratic.

use std::{collections::BTreeSet, sync::atomic::Ordering};

use dibs_sql::Dialect;

use super::{
    column::{Column, ColumnValue},
    layout::TableLayout,
    rows::Lookup,
};

impl TableLayout {
    /// The beginning of a query for rows.
    pub(super) fn select(&self) -> String {
        let selected: Vec<String> = self.columns.iter().chain(&self.id).map(Column::selected).collect();
        format!("SELECT {} FROM {}", selected.join(", "), self.quoted)
    }

    fn key_columns(&self) -> &[Column] {
        &self.columns[..self.key.len()]
    }
}

impl Lookup<'_> {
    /// Selects the rows of these coupons, and perhaps some others.
    pub(crate) fn query(&self) -> String {
        let layout = self.layout;
        // Without that index, a search for each key would read the table once for each.
        let has_key_index = layout.has_key_index.load(Ordering::Relaxed);
        match (has_key_index, layout.dialect()) {
            (true, Dialect::Postgres) => self.probe_each_key(),
            (true, _) => format!("{} WHERE {}", layout.select(), self.exact_keys()),
            (false, _) => format!("{} WHERE {}", layout.select(), self.any_key()),
        }
    }

    /// The condition for exactly one key.
    pub(super) fn key_of(&self, row: &[ColumnValue]) -> String {
        let key = self.layout.key_columns().iter().zip(row);
        key.map(|(column, value)| column.equals(value.as_deref())).collect::<Vec<_>>().join(" AND ")
    }

    /// The condition for exactly these keys.
    pub(super) fn exact_keys(&self) -> String {
        let keys = self.rows.iter().map(|(_, expected)| format!("({})", self.key_of(expected)));
        Vec::from_iter(keys.chain(["1 = 0".to_owned()])).join(" OR ")
    }

    /// A condition that includes these keys, and that any index on a column of the key can serve.
    fn any_key(&self) -> String {
        let mut conditions = Vec::new();
        for (index, column) in self.layout.key_columns().iter().enumerate() {
            let values: BTreeSet<String> =
                self.rows.iter().map(|(_, expected)| column.literal(expected[index].as_deref())).collect();
            conditions.push(format!("{} IN ({})", column.quoted(), Vec::from_iter(values).join(", ")));
        }
        conditions.join(" AND ")
    }

    /// Makes PostgreSQL search the index once for each key. For a condition, it prefers to read all rows of
    /// the campaign, above all of a new one, which its statistics take for empty.
    fn probe_each_key(&self) -> String {
        let layout = self.layout;
        let columns = layout.key_columns();

        // The first row matches nothing. It gives the literals of the others the types of their columns.
        let types = columns
            .iter()
            .map(|column| format!("(SELECT {} FROM {} LIMIT 0)", column.quoted(), layout.quoted));
        let mut keys = vec![Vec::from_iter(types).join(", ")];
        for (_, expected) in &self.rows {
            let values = columns.iter().zip(expected).map(|(column, value)| column.literal(value.as_deref()));
            keys.push(Vec::from_iter(values).join(", "));
        }

        let matches = (1..)
            .zip(columns)
            .map(|(number, column)| format!("{} = dibs_key.column{number}", column.quoted()));
        // OFFSET keeps the planner from turning the searches into one join.
        format!(
            "SELECT found.* FROM (SELECT DISTINCT * FROM (VALUES ({})) AS listed) AS dibs_key, LATERAL ({} WHERE {} OFFSET 0) AS found",
            keys.join("), ("),
            layout.select(),
            Vec::from_iter(matches).join(" AND ")
        )
    }
}
