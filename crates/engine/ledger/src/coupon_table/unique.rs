//! The unique indexes of the shop's table, which can allow a user fewer rows than the key does.

use dibs_sql::{Dialect, TextRow};

use super::{key::TableKey, settings::CouponTable};

/// Selects the name of each unique index that covers all rows, with each of its columns. An expression is no
/// column.
pub(crate) fn unique_query(settings: &CouponTable, dialect: Dialect) -> String {
    let table = &settings.table;
    let name = dialect.quote_text(&table.name);
    match dialect {
        Dialect::Postgres => format!(
            "SELECT indexrelid::regclass::text, attname::text FROM pg_index \
             CROSS JOIN generate_series(0, indnkeyatts - 1) AS place \
             LEFT JOIN pg_attribute ON attrelid = indrelid AND attnum = indkey[place] \
             WHERE indisunique AND indpred IS NULL AND indrelid = to_regclass({}) ORDER BY 1",
            dialect.quote_text(&table.quoted(dialect))
        ),
        Dialect::Mysql | Dialect::MariaDb => format!(
            "SELECT index_name, column_name FROM information_schema.statistics \
             WHERE non_unique = 0 AND {} ORDER BY 1",
            settings.table.mysql_condition()
        ),
        Dialect::Sqlite => format!(
            "SELECT l.name, i.name FROM pragma_index_list({name}) AS l, pragma_index_info(l.name) AS i \
             WHERE l.`unique` AND NOT l.partial ORDER BY 1"
        ),
    }
}

/// Returns the indexes of [`unique_query`] that could be the mapping's key, with their names.
pub(crate) fn read_unique_keys(settings: &CouponTable, rows: &[TextRow]) -> Vec<(String, TableKey)> {
    let mapping_of = |row: &TextRow| {
        let name = row[1].as_deref()?;
        settings.columns.iter().find(|(mapped, _)| mapped.eq_ignore_ascii_case(name)).cloned()
    };
    let as_key = |index: &[TextRow]| {
        let columns = index.iter().map(mapping_of).collect::<Option<Vec<_>>>()?;
        Some((index[0][0].clone()?, TableKey::new(&columns).ok()?))
    };
    rows.chunk_by(|row, next| row[0] == next[0]).filter_map(as_key).collect()
}
