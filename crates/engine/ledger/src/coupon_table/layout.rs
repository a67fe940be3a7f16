//! Checks the settings against what the database tells about the table.

use std::sync::atomic::{AtomicBool, Ordering};

use dibs_sql::{Dialect, SqlError, TextRow, TransientCause};
use jiff::tz::TimeZone;

use super::{
    column::{Column, Kind},
    key::TableKey,
    settings::{Checkout, CouponTable},
    source::Source,
};
use crate::error::{LedgerError, OpenError};

pub(super) const NO_TABLE: &str =
    "the ledger's database has no such table, or the user of Dibs may not see it";

/// Continues a condition on `information_schema.statistics`. Each server skips the comment of the other.
const IS_USABLE_INDEX: &str = "/*!80000 AND is_visible = 'YES' */ /*M!100600 AND ignored = 'NO' */";

/// A coupon table whose settings fit the database.
#[derive(Debug)]
pub(crate) struct TableLayout {
    /// Name for people.
    pub(super) name: String,
    /// Name in statements.
    pub(super) quoted: String,
    /// The columns of the key come first.
    pub(super) columns: Vec<Column>,
    /// The primary key, if it is a generated id. Queries select it after the columns.
    pub(super) id: Option<Column>,
    pub(super) key: TableKey,
    /// See [`CouponTable::can_cancel`].
    pub(super) can_cancel: bool,
    /// Whether [`CouponTable::cancellation_obstacle`] applies.
    pub(super) has_cancellation_obstacle: bool,
    /// See [`CouponTable::tells_wins_apart`].
    pub(super) tells_wins_apart: bool,
    /// See [`CouponTable::skips`].
    pub(super) skips_without_data: bool,
    /// Changes with the settings. Never 0.
    pub(crate) fingerprint: i64,
    /// Whether the shop can record a use of which the log knows nothing.
    pub(super) has_uses_of_its_own: bool,
    /// See [`CouponTable::has_unmapped_use`].
    pub(super) has_unmapped_use: bool,
    /// Whether an index began with all columns of the key when the catalogue was last read.
    pub(super) has_key_index: AtomicBool,
}

/// A row of the [`catalog_query`].
struct CatalogColumn {
    name: String,
    kind: String,
    is_nullable: bool,
    has_default: bool,
    /// Whether it is the first column of an index that any query can use. A partial or invalid one is none.
    starts_index: bool,
    /// Why Dibs cannot write the table.
    problem: Option<String>,
    is_generated: bool,
    /// Whether it alone is the primary key, Dibs may read it, and the database does not reuse its values.
    is_id: bool,
    is_auto_updated: bool,
    /// See [`key_index_condition`]. It is the same in each row.
    has_key_index: bool,
}

/// Selects what [`TableLayout::new`] needs to know about each column.
pub(crate) fn catalog_query(settings: &CouponTable, dialect: Dialect) -> String {
    let table = &settings.table;
    let name = dialect.quote_text(&table.name);
    let has_key_index = key_index_condition(settings, dialect);

    // Each query selects the fields of `CatalogColumn`, in their order.
    match dialect {
        Dialect::Postgres => format!(
            "SELECT attname::text, CASE typtype WHEN 'e' THEN 'enum' ELSE format_type(atttypid, atttypmod) END, \
             NOT attnotnull, atthasdef OR attidentity <> '', \
             EXISTS (SELECT 1 FROM pg_index WHERE indrelid = attrelid AND indkey[0] = attnum AND indisvalid AND indpred IS NULL), \
             (SELECT format('a privilege is missing. A database administrator can run: GRANT USAGE ON SEQUENCE %s TO %I;', \
             serial, current_user) FROM pg_get_serial_sequence(attrelid::regclass::text, attname) AS serial \
             WHERE attidentity = '' AND NOT has_sequence_privilege(serial, 'USAGE, UPDATE')), attgenerated <> '' OR attidentity = 'a', \
             EXISTS (SELECT 1 FROM pg_index WHERE indrelid = attrelid AND indisprimary AND indnatts = 1 AND indkey[0] = attnum) \
             AND has_column_privilege(attrelid, attnum, 'SELECT'), false, {has_key_index} \
             FROM pg_attribute JOIN pg_type ON pg_type.oid = atttypid \
             WHERE attnum > 0 AND NOT attisdropped AND attrelid = to_regclass({}) ORDER BY attnum",
            dialect.quote_text(&table.quoted(dialect))
        ),
        Dialect::Mysql | Dialect::MariaDb => {
            let of_table = table.mysql_condition();
            format!(
                "SELECT column_name, column_type, is_nullable = 'YES', column_default IS NOT NULL OR extra <> '', \
                 column_name IN (SELECT column_name FROM information_schema.statistics WHERE {of_table} AND seq_in_index = 1 \
                 {IS_USABLE_INDEX}), \
                 (SELECT CONCAT('its engine ', engine, ' has no transactions') FROM information_schema.tables \
                 JOIN information_schema.engines USING (engine) WHERE {of_table} AND transactions = 'NO'), \
                 coalesce(generation_expression, '') <> '', \
                 column_key = 'PRI' AND privileges LIKE '%select%' AND (SELECT count(*) FROM information_schema.statistics \
                 WHERE {of_table} AND index_name = 'PRIMARY') = 1, extra LIKE '%on update%', {has_key_index} \
                 FROM information_schema.columns WHERE {of_table} ORDER BY ordinal_position"
            )
        }
        Dialect::Sqlite => format!(
            "SELECT name, lower(type), NOT `notnull`, dflt_value IS NOT NULL OR pk > 0, pk = 1 OR name IN \
             (SELECT i.name FROM pragma_index_list({name}) AS l, pragma_index_info(l.name) AS i WHERE i.seqno = 0 AND NOT l.partial), NULL, 0, \
             pk = 1 AND (SELECT max(pk) FROM pragma_table_info({name})) = 1 AND (lower(type) <> 'integer' OR \
             (SELECT sql FROM sqlite_schema WHERE name = {name} COLLATE NOCASE) LIKE '%autoincrement%'), 0, {has_key_index} \
             FROM pragma_table_info({name})"
        ),
    }
}

/// The condition that an index begins with all columns of the key, in any order. SQLite finds its way without
/// that knowledge.
fn key_index_condition(settings: &CouponTable, dialect: Dialect) -> String {
    let length = settings.key.len();
    let names =
        settings.columns[..length].iter().map(|(name, _)| format!("lower({})", dialect.quote_text(name)));
    let names = Vec::from_iter(names).join(", ");
    match dialect {
        Dialect::Postgres => format!(
            "EXISTS (SELECT 1 FROM pg_index JOIN pg_class ON pg_class.oid = indexrelid JOIN pg_am ON pg_am.oid = relam \
             WHERE indrelid = pg_attribute.attrelid AND amname = 'btree' AND indisvalid AND indpred IS NULL \
             AND indnkeyatts >= {length} AND (SELECT count(*) FROM pg_attribute AS part WHERE part.attrelid = indrelid \
             AND part.attnum = ANY ((indkey::int2[])[0:{length} - 1]) AND lower(part.attname) IN ({names})) = {length})"
        ),
        Dialect::Mysql | Dialect::MariaDb => format!(
            "EXISTS (SELECT 1 FROM information_schema.statistics WHERE {} {IS_USABLE_INDEX} AND seq_in_index <= {length} \
             AND lower(column_name) IN ({names}) GROUP BY index_name HAVING count(*) = {length})",
            settings.table.mysql_condition()
        ),
        Dialect::Sqlite => "0".to_owned(),
    }
}

/// Reads a truth value of the catalogue. PostgreSQL has letters for them.
pub(super) fn is_true(value: &Option<String>) -> bool {
    matches!(value.as_deref(), Some("1" | "t"))
}

impl CatalogColumn {
    fn new(row: TextRow) -> CatalogColumn {
        let is_true = |index: usize| is_true(&row[index]);
        CatalogColumn {
            name: row[0].clone().unwrap_or_default(),
            kind: row[1].clone().unwrap_or_default(),
            is_nullable: is_true(2),
            has_default: is_true(3),
            starts_index: is_true(4),
            problem: row[5].clone(),
            is_generated: is_true(6),
            is_id: is_true(7),
            is_auto_updated: is_true(8),
            has_key_index: is_true(9),
        }
    }

    fn is_among(&self, columns: &[Column]) -> bool {
        columns.iter().any(|column| column.name == self.name)
    }

    /// This column as the id of a row, unless it holds a value of the coupon.
    fn id(&self, columns: &[Column], dialect: Dialect) -> Option<Column> {
        let source = columns.iter().find(|column| column.name == self.name).map(|column| &column.source);
        let is_generated = matches!(source, None | Some(Source::NewId | Source::Sequence { .. }));
        if !self.is_id || !is_generated {
            return None;
        }

        Some(Column {
            name: self.name.clone(),
            source: Source::NewId,
            kind: Kind::of(dialect, &self.kind)?,
            type_name: self.kind.clone(),
            is_nullable: false,
            is_in_key: false,
            has_milliseconds: true,
            expires_on_cancel: false,
            is_auto_updated: false,
            zone: TimeZone::UTC,
            dialect,
        })
    }

    /// Checks that this column of the table can store the values of `source`, and returns how to write them.
    fn column(
        &self,
        source: &Source,
        is_in_key: bool,
        settings: &CouponTable,
        dialect: Dialect,
    ) -> Result<Column, String> {
        let CatalogColumn { name, kind: type_name, .. } = self;
        if self.is_generated {
            return Err(format!("the database computes the column {name}. Leave it out of [columns]"));
        }
        let Some(kind) = self.kind_for(source, dialect) else {
            return Err(format!(
                "the column {name} has the type {type_name}, which does not fit what goes into it"
            ));
        };
        if (source.is_of_use() || *source == Source::CancelledAt) && !self.is_nullable {
            return Err(format!(
                "the column {name} is NOT NULL, but a new coupon has no value for it. Allow NULL, or leave it out"
            ));
        }

        let zone = match (kind, &settings.zone) {
            (Kind::LocalTime | Kind::Date, Some(zone)) => zone.clone(),
            (Kind::LocalTime | Kind::Date, None) => {
                return Err(format!(
                    "the column {name} stores times without a zone. Name the zone of your application, such as \
                     time_zone = \"Asia/Seoul\" or \"UTC\""
                ));
            }
            _ => TimeZone::UTC,
        };

        // A type such as `datetime(3)` names its fractional digits. Without them, MySQL stores whole seconds.
        let digits = type_name.split(['(', ')']).nth(1).and_then(|digits| digits.parse::<u8>().ok());
        let has_milliseconds = digits.map_or(!dialect.is_mysql(), |digits| digits >= 3);
        let column = Column {
            name: name.clone(),
            source: source.clone(),
            kind,
            type_name: type_name.clone(),
            is_nullable: self.is_nullable,
            is_in_key,
            has_milliseconds,
            expires_on_cancel: settings.checkout_reads_expiry && *source == Source::ValidUntil,
            is_auto_updated: self.is_auto_updated,
            zone,
            dialect,
        };
        check_constants(&column)?;
        Ok(column)
    }

    /// How this column stores a source. `None` if its type does not fit.
    fn kind_for(&self, source: &Source, dialect: Dialect) -> Option<Kind> {
        let kind = Kind::of(dialect, &self.kind)?;
        if source.is_time() {
            return match kind {
                Kind::Instant | Kind::LocalTime | Kind::Date => Some(kind),
                Kind::Text if dialect == Dialect::Sqlite => Some(Kind::LocalTime),
                // Milliseconds need 64 bits.
                Kind::Int if self.kind.starts_with("bigint") || dialect == Dialect::Sqlite => Some(kind),
                _ => None,
            };
        }

        let is_number = matches!(kind, Kind::Int | Kind::Decimal);
        let is_uuid = matches!(kind, Kind::Uuid | Kind::BinaryUuid);
        let fits = match source {
            Source::Sequence { .. } | Source::Version => is_number,
            Source::Data => kind == Kind::Text,
            Source::Rank | Source::Round | Source::RoundRank | Source::Quantity => {
                kind == Kind::Text || is_number
            }
            Source::User | Source::Campaign | Source::Code | Source::NewId | Source::Order => {
                kind == Kind::Text || is_number || is_uuid
            }
            _ => kind == Kind::Text || kind == Kind::Bool || is_number || is_uuid,
        };
        fits.then_some(kind)
    }
}

/// Checks that a column can store the values that the settings name for it.
fn check_constants(column: &Column) -> Result<(), String> {
    let Column { name, type_name, dialect, .. } = column;
    for value in column.source.constants() {
        column.convert_text(value.clone()).map_err(|problem| format!("{problem}, not {value:?}"))?;
        if type_name.starts_with("enum(") && !type_name.contains(&dialect.quote_text(value)) {
            return Err(format!("the column {name} has the type {type_name}, which lacks {value:?}"));
        }
    }
    Ok(())
}

/// The columns that the settings fill, in their order. Fails unless they are enough for an `INSERT`.
fn mapped_columns(
    settings: &CouponTable,
    dialect: Dialect,
    catalog: &[CatalogColumn],
) -> Result<Vec<Column>, String> {
    if catalog.is_empty() {
        return Err(NO_TABLE.into());
    }
    if let Some(problem) = catalog.iter().find_map(|column| column.problem.clone()) {
        return Err(problem);
    }

    let mut columns = Vec::new();
    for (wanted, source) in &settings.columns {
        let exact = catalog.iter().find(|column| column.name == *wanted);
        let found = exact.or_else(|| catalog.iter().find(|column| column.name.eq_ignore_ascii_case(wanted)));
        let Some(found) = found else {
            let names: Vec<&str> = catalog.iter().map(|column| &*column.name).collect();
            return Err(format!("it has no column {wanted}, only {}", names.join(", ")));
        };
        let is_in_key = columns.len() < settings.key.len();
        columns.push(found.column(source, is_in_key, settings, dialect)?);
    }

    let mut required = catalog.iter().filter(|column| !column.is_nullable && !column.has_default);
    if let Some(CatalogColumn { name, .. }) = required.find(|column| !column.is_among(&columns)) {
        return Err(format!(
            "the column {name} is NOT NULL and has no default. Add it to [columns]: a time as \"claimed_at\", an id as \"new_id\" or {{ sequence = \"NAME\" }}"
        ));
    }
    Ok(columns)
}

impl TableLayout {
    /// Checks the settings against the rows of the [`catalog_query`].
    pub(crate) fn new(
        settings: &CouponTable,
        dialect: Dialect,
        catalog: Vec<TextRow>,
    ) -> Result<TableLayout, OpenError> {
        let name = settings.table.name.clone();
        let found: Vec<CatalogColumn> = catalog.into_iter().map(CatalogColumn::new).collect();
        let columns =
            mapped_columns(settings, dialect, &found).map_err(|problem| settings.misfit(problem))?;

        let key_columns = &columns[..settings.key.len()];
        if !found.iter().any(|column| column.starts_index && column.is_among(key_columns)) {
            tracing::warn!(
                table = name,
                "no index begins with a column of the key, so each batch of coupons reads the whole table"
            );
        }

        let quoted = settings.table.quoted(dialect);
        Ok(TableLayout {
            name,
            quoted,
            id: found.iter().find_map(|column| column.id(&columns, dialect)),
            can_cancel: settings.can_cancel(),
            has_cancellation_obstacle: settings.cancellation_obstacle().is_some(),
            tells_wins_apart: settings.tells_wins_apart(),
            skips_without_data: settings.skip_without_data,
            has_uses_of_its_own: settings.checkout == Checkout::Shop,
            has_unmapped_use: settings.has_unmapped_use(),
            has_key_index: found.iter().any(|column| column.has_key_index).into(),
            columns,
            key: settings.key.clone(),
            fingerprint: settings.fingerprint,
        })
    }

    /// Notes which indexes the table has now. Returns the statement that creates the one for a count, if that
    /// is missing. `catalog` is the result of the [`catalog_query`].
    pub(crate) fn check_indexes(&self, catalog: Vec<TextRow>) -> Option<String> {
        let catalog = Vec::from_iter(catalog.into_iter().map(CatalogColumn::new));
        self.has_key_index.store(catalog.iter().any(|column| column.has_key_index), Ordering::Relaxed);

        let mut indexed = catalog.iter().filter(|column| column.starts_index);
        if indexed.any(|found| self.campaign_columns().any(|column| column.name == found.name)) {
            return None;
        }

        let column = self.campaign_columns().next()?;
        let index = match self.dialect() {
            // It would block the shop's writes otherwise. It chooses a free name, because an interrupted
            // creation leaves an invalid index behind.
            Dialect::Postgres => "CONCURRENTLY".to_owned(),
            dialect => dialect.quote(&format!("{}_by_{}", self.name, column.name)),
        };
        Some(format!("CREATE INDEX {index} ON {} ({})", self.quoted, column.quoted()))
    }

    /// A query that only waits for the table's lock, which the transaction then keeps.
    pub(crate) fn lock_query(&self) -> String {
        format!("{} WHERE 1 = 0", self.select())
    }

    /// Statements that change nothing, and fail if a privilege is missing or a column rejects a configured
    /// value. Most concern one column.
    pub(crate) fn probes(&self) -> Vec<(String, Option<&str>)> {
        let table = &self.quoted;
        let names = self.column_list();
        let mut probes =
            vec![(format!("INSERT INTO {table} ({names}) SELECT {names} FROM {table} WHERE 1 = 0"), None)];

        for column in &self.columns[self.key.len()..] {
            let name = column.quoted();
            let constants = column
                .source
                .constants()
                .into_iter()
                .filter_map(|value| column.convert_text(value.clone()).ok());
            let values = constants.map(|value| column.literal(Some(&value))).chain([name.clone()]);
            probes.extend(values.map(|value| {
                (format!("UPDATE {table} SET {name} = {value} WHERE 1 = 0"), Some(&*column.name))
            }));
        }

        probes.extend(
            self.columns.iter().filter_map(|column| Some((column.sequence_probe()?, Some(&*column.name)))),
        );
        probes
    }

    /// Explains why one of the probes has failed.
    pub(crate) fn probe_error(&self, ledger: Box<str>, column: Option<&str>, error: SqlError) -> OpenError {
        let problem = match error {
            SqlError::Transient { cause: TransientCause::Denied, detail } => {
                // The driver's advice is about the tables of Dibs.
                let (denied, _) = detail.split_once(". A database administrator").unwrap_or((&detail, ""));
                format!("{denied}. The user of Dibs needs: GRANT SELECT, INSERT, UPDATE ON {}", self.quoted)
                    .into()
            }
            SqlError::Transient { .. } => {
                return OpenError::Prepare { ledger, error: LedgerError::from(error) };
            }
            SqlError::Duplicate(detail) | SqlError::Refused(detail) | SqlError::Broken(detail) => {
                match column {
                    Some(name) => {
                        format!("the column {name}: {detail}. Change the table, or what [columns] gives it")
                            .into()
                    }
                    None => detail,
                }
            }
        };
        OpenError::CouponTable { table: self.name.as_str().into(), problem }
    }

    pub(super) fn column_list(&self) -> String {
        self.columns.iter().map(Column::quoted).collect::<Vec<_>>().join(", ")
    }
}
