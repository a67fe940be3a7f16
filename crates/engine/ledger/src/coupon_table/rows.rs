//! Builds the statements that write coupons into the shop's table.
//!
//! The rows are read first, because the table may have no unique index for an upsert. No statement deletes a
//! row. Afterwards the rows are read again, because a trigger, a rule or a character set can change what a
//! statement does.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
};

use dibs_model::{
    Offset, Rank, Timestamp,
    alias::{REDEEMER, is_alias},
};
use dibs_sql::{Dialect, TextRow};

use super::{
    column::{Column, ColumnValue, DataFields, Kind, data_fields_of},
    layout::TableLayout,
    placement::Placement,
    source::{Source, scalar_text},
};
use crate::{
    change::{Change, LedgerBatch, Repeat},
    error::Poison,
    rows::{Coupon, CouponStatus},
};

/// Coupons in one statement. SQLite limits the depth of an expression to 1,000.
pub(crate) const ROWS_PER_STATEMENT: usize = 250;

/// What the ledger had of a coupon before a batch.
#[derive(Clone, Copy)]
pub(crate) struct Before {
    pub(super) status: CouponStatus,
    pub(super) redeemed_at: Option<Timestamp>,
    pub(super) valid_until: Option<Timestamp>,
}

impl Before {
    pub(crate) fn of(coupon: &Coupon) -> Before {
        Before { status: coupon.status, redeemed_at: coupon.redeemed_at, valid_until: coupon.valid_until }
    }

    /// The coupon as it was issued.
    pub(super) fn unused(coupon: &Coupon) -> Before {
        Before { status: CouponStatus::Issued, redeemed_at: None, valid_until: coupon.valid_until }
    }
}

/// What a batch does to one coupon.
pub(super) struct Update {
    /// The coupon after the batch.
    pub(super) coupon: Coupon,
    pub(super) was: Before,
    /// Set by [`Lookup::set_placements`].
    pub(super) placement: Placement,
    /// Whether Dibs has since written its key for another win. Set by [`Lookup::mark_reused_keys`].
    pub(super) is_key_reused: bool,
    pub(super) is_rewrite: bool,
    /// Whether the log has cancelled the coupon, in this batch or in a later record. It then gets no new row.
    ///
    /// Example: the table rejects the row of rank 7. Staff cancel that win, and rank 9 gets its unit.
    /// If rank 7 got its row after the table's repair, the shop would accept both coupons.
    pub(super) is_cancelled: bool,
    /// Whether this ledger has not written its row before.
    pub(super) is_new: bool,
    /// Whether no other ledger can have written the row either.
    pub(super) is_first_write: bool,
    /// Whether the coupon is older than [`LedgerBatch::earlier_rows_end`].
    pub(super) may_have_had_row: bool,
    repeat: Option<Repeat>,
}

impl Update {
    pub(super) fn of(coupon: Coupon, was: Before) -> Update {
        Update {
            is_cancelled: coupon.status == CouponStatus::Cancelled,
            coupon,
            was,
            placement: Placement::Absent,
            is_key_reused: false,
            is_rewrite: false,
            is_new: false,
            is_first_write: false,
            may_have_had_row: false,
            repeat: None,
        }
    }

    /// The update that inserts a row which no ledger has written.
    pub(super) fn of_new_row(coupon: Coupon, was: Before) -> Update {
        Update { is_new: true, is_first_write: true, ..Update::of(coupon, was) }
    }

    /// Whether this update writes a column of an existing row. Issuing never resets its state, or a coupon
    /// could be spent twice.
    ///
    /// Example: the shop has marked rank 7 as used, and the ledger is rebuilt from offset 0.
    /// The rebuild issues rank 7 again, and its row stays used.
    fn writes(&self, column: &Column) -> bool {
        let Coupon { status, redeemed_at, code, .. } = &self.coupon;
        let is_used_anew = (*status, *redeemed_at) != (self.was.status, self.was.redeemed_at)
            || self.is_rewrite && *status != CouponStatus::Issued;
        match column.source {
            _ if is_erased_in(column, &self.coupon) => false,
            Source::Status { redeemed: None, .. } => *status == CouponStatus::Cancelled,
            // A failover restores a redemption without its order.
            Source::Order if self.is_rewrite && *status == CouponStatus::Redeemed => {
                self.coupon.details.order.is_some()
            }
            Source::Status { .. } | Source::RedeemedAt | Source::RedeemedBy | Source::Order => is_used_anew,
            Source::CancelledAt => self.coupon.details.cancelled_at.is_some(),
            Source::UpdatedAt | Source::Version | Source::NewId | Source::Sequence { .. } => false,
            Source::Code => code.is_some(),
            Source::ValidUntil | Source::Data | Source::DataField(_) => {
                self.is_rewrite || column.is_state_of(&self.coupon)
            }
            Source::Campaign | Source::Rank | Source::ClaimedAt | Source::Quantity => self.is_rewrite,
            Source::Round | Source::RoundRank | Source::Choice(_) | Source::Fact(_) => self.is_rewrite,
            // The ledger does not remember these values, so it cannot tell whether the shop has changed them.
            Source::User | Source::Constant(_) => false,
        }
    }
}

/// Whether an erasure has replaced the value for a column. The shop's row keeps the old one, and a numeric
/// column has no place for the new one.
pub(super) fn is_erased_in(column: &Column, coupon: &Coupon) -> bool {
    match column.source {
        Source::User | Source::Order => is_alias(&coupon.user),
        Source::RedeemedBy => coupon.redeemed_by.as_deref() == Some(REDEEMER) && is_alias(&coupon.user),
        _ => false,
    }
}

/// The coupons that a batch has changed.
#[derive(Default)]
pub(crate) struct Updates(BTreeMap<(Arc<str>, Rank), Update>);

impl Updates {
    /// Issues one coupon, or cancels it if that is its status.
    pub(crate) fn of_one(coupon: &Coupon) -> Updates {
        let was = Before::unused(coupon);
        let update = match coupon.status {
            CouponStatus::Issued => Update::of_new_row(coupon.clone(), was),
            _ => Update::of(coupon.clone(), was),
        };
        Updates(BTreeMap::from([((coupon.campaign.clone(), coupon.rank), update)]))
    }

    /// Adds a change to the update of its coupon's row. `coupon` is the state after the change, and `was` the
    /// state before it, or `None` for a new coupon.
    pub(crate) fn add(
        &mut self,
        batch: &LedgerBatch,
        (offset, change): (Offset, &Change),
        coupon: &Coupon,
        was: Option<Before>,
    ) {
        let key = (coupon.campaign.clone(), coupon.rank);
        let earlier = self.0.get(&key);
        let mut coupon = coupon.clone();
        if let (Change::CodeAssigned { .. }, Some(earlier)) = (change, earlier) {
            coupon.details = earlier.coupon.details.clone();
        }

        // While a ledger is rebuilt, the records below `known_end` are replayed. The earlier ledger may have
        // written their rows already.
        let is_replayed = offset < batch.known_end && matches!(change, Change::Issued(_));
        let issued_at = if matches!(change, Change::Issued(_)) { offset } else { coupon.offset };
        let mut update = Update {
            was: was.unwrap_or(Before::unused(&coupon)),
            placement: Placement::Absent,
            is_key_reused: false,
            is_new: was.is_none(),
            is_first_write: was.is_none() && !is_replayed,
            may_have_had_row: issued_at < batch.earlier_rows_end,
            is_rewrite: matches!(change, Change::Rewritten { .. }),
            is_cancelled: coupon.status == CouponStatus::Cancelled
                || batch.cancelled_later.contains(&coupon.offset),
            repeat: batch.repeats.get(&coupon.offset).copied(),
            coupon,
        };

        // All changes of a coupon become one update, which starts from the state before the batch.
        if let Some(earlier) = earlier {
            update.was = earlier.was;
            update.is_new = earlier.is_new;
            update.is_first_write = earlier.is_first_write;
            update.may_have_had_row = earlier.may_have_had_row;
            update.is_rewrite |= earlier.is_rewrite;
        }
        self.0.insert(key, update);
    }
}

/// Some coupons whose rows one query finds.
pub(crate) struct Lookup<'a> {
    pub(super) layout: &'a TableLayout,
    /// Each with the values that the log gives all columns.
    pub(super) rows: Vec<(Update, Vec<ColumnValue>)>,
    /// The coupons that [`Lookup::keep_writable`] leaves without a row, each with the record of that.
    pub(super) without_row: Vec<(Coupon, String)>,
}

/// Rows of the shop's table, by the values of their key.
pub(super) type RowsByKey = HashMap<Vec<ColumnValue>, Vec<Vec<ColumnValue>>>;

/// The statements that write some coupons.
pub(crate) struct Writes {
    pub(crate) statements: Vec<String>,
    /// The values that they write: the index of the coupon, and that of the column.
    written: Vec<(usize, usize)>,
}

/// An existing row that a statement changes.
#[derive(Clone)]
struct ChangedRow<'r> {
    /// Selects only this row.
    condition: String,
    expected: &'r [ColumnValue],
    stored: &'r [ColumnValue],
}

/// By the index of a column, the rows in which it changes.
type Changed<'r> = BTreeMap<usize, Vec<ChangedRow<'r>>>;

impl TableLayout {
    /// Computes the column values for each update, and groups the updates into lookups, which each find their
    /// rows with one query. Skips coupons that need no row, and fails for one that the table cannot take.
    pub(crate) fn lookups(&self, updates: Updates) -> Result<Vec<Lookup<'_>>, Poison> {
        let mut rows = Vec::new();
        let mut keys = BTreeSet::new();
        for update in updates.0.into_values() {
            if self.key.is_erased_in(&update.coupon) {
                continue;
            }
            if !self.takes(&update.coupon) {
                // The table needs the campaign's `data`, and there is none. Only a new coupon is rejected for
                // that. One that an earlier release has issued without a row stays issued.
                if update.is_first_write && !update.is_cancelled && !self.skips_without_data {
                    return Err(
                        self.refusal("the campaign has no data. Add it, or set skip_without_data = true")
                    );
                }
                continue;
            }

            let expected = match self.values_for(&update.coupon) {
                Ok(expected) => expected,
                Err(_) if update.is_cancelled => continue,
                Err(problem) => return Err(self.refusal(&problem)),
            };

            // A cancelled coupon takes no key. `keep_writable` drops it unless it has a row.
            if !update.is_cancelled {
                let key = &expected[..self.key.len()];
                let is_duplicate = self.repeats_key(&update) || !keys.insert(key.to_vec());
                if is_duplicate {
                    return Err(self.taken_key("another coupon has the same key"));
                }
            }
            rows.push((update, expected));
        }
        Ok(self.split(rows))
    }

    /// Why no coupon of this user can have a row, and what to send instead.
    pub(crate) fn user_misfit(&self, user: &str) -> Option<String> {
        let mut columns = self.columns.iter().filter(|column| column.source == Source::User);
        let column = columns.find(|column| !column.can_store(user))?;
        Some(format!(
            "the user id does not fit the column {}.{}, which is {}. Send the id that your table has for this member: {}. If you \
             have widened the column, restart Dibs",
            self.name,
            column.name,
            column.type_name,
            column.describe_values()
        ))
    }

    /// Why no coupon with this `data` can have a row.
    pub(crate) fn misfit(&self, data: &str) -> Option<String> {
        let data: DataFields = serde_json::from_str(data).ok()?;
        let problem = |(index, column): (usize, &Column)| {
            let Source::DataField(name) = &column.source else { return None };
            match data.get(name).and_then(scalar_text) {
                Some(text) => column.convert_text(text).and_then(|value| column.check_size(&value)).err(),
                None if column.is_nullable && index >= self.key.len() => None,
                None => Some(format!("the column {} needs the field {name}", column.name)),
            }
        };
        self.columns.iter().enumerate().find_map(problem).map(|problem| format!("{}: {problem}", self.name))
    }

    pub(super) fn split(&self, rows: Vec<(Update, Vec<ColumnValue>)>) -> Vec<Lookup<'_>> {
        let mut lookups = Vec::new();
        let mut rows = rows.into_iter().peekable();
        while rows.peek().is_some() {
            lookups.push(Lookup::new(self, rows.by_ref().take(ROWS_PER_STATEMENT).collect()));
        }
        lookups
    }

    /// Whether an earlier coupon of the user can have the same key.
    pub(super) fn repeats_key(&self, update: &Update) -> bool {
        let Some(repeat) = update.repeat else { return false };
        // If a cancelled coupon has a row, the lookup finds it and rejects the new one.
        if !self.key.is_per_user() || repeat.are_all_cancelled && self.tells_wins_apart {
            return false;
        }
        let mut choices = update.coupon.terms.iter().flat_map(|terms| terms.choice.names());
        let has_choice = choices.all(|name| self.key.has(&Source::Choice(name.to_string())));
        match (self.key.has(&Source::Round), has_choice) {
            (true, true) => repeat.both,
            (true, false) => repeat.round,
            (false, true) => repeat.choice,
            (false, false) => true,
        }
    }

    /// Whether the campaign of a coupon has `data`, if a column needs it.
    pub(super) fn takes(&self, coupon: &Coupon) -> bool {
        coupon.data.is_some() || !self.columns.iter().any(|column| column.source.is_of_data())
    }

    /// The values that the log gives all columns of a coupon's row. The error names a column that lacks one.
    pub(super) fn values_for(&self, coupon: &Coupon) -> Result<Vec<ColumnValue>, String> {
        let data = data_fields_of(coupon);
        let mut values = Vec::with_capacity(self.columns.len());
        for (index, column) in self.columns.iter().enumerate() {
            if is_erased_in(column, coupon) {
                values.push(None);
                continue;
            }

            let value = column.value_for(coupon, &data)?;
            let may_be_null = column.is_nullable && index >= self.key.len();
            if value.is_none() && !may_be_null {
                return Err(describe_missing_value(column));
            }
            values.push(value);
        }
        Ok(values)
    }

    /// Returns the indexes of the columns that an update must write in an existing row. `expected` are the
    /// log's values, and `stored` the row's. Values that the shop has changed are not overwritten.
    fn changed_columns(
        &self,
        update: &Update,
        expected: &[ColumnValue],
        stored: &[ColumnValue],
    ) -> Vec<usize> {
        let has_state_of_shop = self.has_state_of_shop(update, stored);

        let mut changed = Vec::new();
        for (index, column) in self.columns.iter().enumerate() {
            if stored[index] == expected[index] || !update.writes(column) {
                continue;
            }

            let belongs_to_shop = if column.is_state_of(&update.coupon) {
                has_state_of_shop || column.source.is_of_use() && self.keeps_trace_of_use(&update.coupon)
            } else {
                // The shop owns the expiry of a row that it has marked as expired, and any value that it has
                // changed. An old expiry that Dibs itself has skipped is no such change.
                self.is_frozen_expiry(column, stored)
                    || (update.is_changed_by_shop(column, &expected[index], &stored[index])
                        && !update.is_skipped_expiry(column, &stored[index]))
            };
            if !belongs_to_shop {
                changed.push(index);
            }
        }
        changed
    }

    /// The statements that insert rows.
    fn inserts(&self, rows: &[&[ColumnValue]]) -> Vec<String> {
        if rows.is_empty() {
            return Vec::new();
        }

        let mut tuples = Vec::new();
        for (index, row) in rows.iter().enumerate() {
            let literals = self.columns.iter().zip(*row).map(|(column, value)| {
                column.next_id(index, rows.len()).unwrap_or_else(|| column.literal(value.as_deref()))
            });
            tuples.push(format!("({})", Vec::from_iter(literals).join(", ")));
        }

        let values = tuples.join(", ");
        let insert = format!("INSERT INTO {} ({}) VALUES {values}", self.quoted, self.column_list());
        self.columns.iter().filter_map(|column| column.take_ids(rows.len())).chain([insert]).collect()
    }

    pub(super) fn taken_key(&self, problem: &str) -> Poison {
        Poison::KeyTaken(format!("{}: {problem}", self.name).into())
    }

    pub(super) fn refusal(&self, problem: &str) -> Poison {
        Poison::Refused(format!("{}: {problem}", self.name).into())
    }
}

fn describe_missing_value(column: &Column) -> String {
    match &column.source {
        Source::DataField(name) => format!("the data of the campaign has no {name}"),
        Source::Round | Source::RoundRank | Source::Choice(_) | Source::Fact(_) => {
            format!("the campaign has no round, choice or fact for the column {}", column.name)
        }
        _ => format!("the coupon has no value for the column {} yet", column.name),
    }
}

impl<'a> Lookup<'a> {
    pub(super) fn new(layout: &'a TableLayout, rows: Vec<(Update, Vec<ColumnValue>)>) -> Lookup<'a> {
        Lookup { layout, rows, without_row: Vec::new() }
    }

    /// Builds the statements that insert the missing rows and update the others. `found` is the result of the
    /// query for the existing rows.
    pub(crate) fn build_writes(&self, found: &[TextRow]) -> Result<Writes, Poison> {
        let layout = self.layout;
        let found = self.by_key(found);

        let mut new_rows = Vec::new();
        let mut changed = Changed::new();
        // Each value to write, as (index of the coupon, index of the column).
        let mut written = Vec::new();
        for (row, (update, expected)) in self.rows.iter().enumerate() {
            let rows = layout.rows_of(update, expected, &found);
            if rows.is_empty() {
                // An erased winner gets no new row.
                if !is_alias(&update.coupon.user) {
                    new_rows.push(&expected[..]);
                    written.extend((0..expected.len()).map(|index| (row, index)));
                }
                continue;
            }

            let stored = layout.own_row(update, expected, rows)?;
            let columns = layout.changed_columns(update, expected, stored);
            if columns.is_empty() {
                continue;
            }
            written.extend(columns.iter().map(|index| (row, *index)));

            // `updated_at` changes only together with another column.
            let stamps =
                (0..expected.len()).filter(|index| layout.columns[*index].source == Source::UpdatedAt);
            let changed_row = ChangedRow { condition: self.condition_for(stored, &found), expected, stored };
            for index in columns.into_iter().chain(stamps) {
                changed.entry(index).or_default().push(changed_row.clone());
            }
        }

        let mut statements = layout.inserts(&new_rows);
        statements.extend(self.update_statement(&changed));
        Ok(Writes { statements, written })
    }

    /// Checks that the statements have written exactly one row for each coupon, with its values. `found` is
    /// the result of the query after them.
    pub(crate) fn verify(&self, writes: &Writes, found: &[TextRow]) -> Result<(), Poison> {
        let layout = self.layout;
        let found = self.by_key(found);
        for &(row, index) in &writes.written {
            let (update, expected) = &self.rows[row];
            let column = &layout.columns[index];
            let problem = match layout.rows_of(update, expected, &found) {
                [] => "the database has accepted the row, but has not stored it with its key".into(),
                [stored] if stored[index] == expected[index] || !column.source.follows_log() => continue,
                [_] => format!("the database has stored another value in the column {}", column.name),
                _ => "the database has stored several rows with the key of this coupon".into(),
            };
            return Err(
                layout.refusal(&format!("{problem}. Look at its triggers, and at the type of the column"))
            );
        }
        Ok(())
    }

    /// Converts the result of a query, and groups its rows by their keys.
    pub(super) fn by_key(&self, found: &[TextRow]) -> RowsByKey {
        let mut rows = RowsByKey::new();
        for row in found {
            let columns = self.layout.columns.iter().chain(&self.layout.id);
            let stored: Vec<ColumnValue> = row
                .iter()
                .zip(columns)
                .map(|(text, column)| text.clone().map(|text| column.read(text)))
                .collect();
            rows.entry(stored[..self.layout.key.len()].to_vec()).or_default().push(stored);
        }
        rows
    }

    /// Builds one `UPDATE` for all changed columns, so that the shop's constraints and triggers never see
    /// half a change. Returns `None` if no row changes.
    fn update_statement(&self, changed: &Changed<'_>) -> Option<String> {
        let rows: BTreeSet<&str> = changed.values().flatten().map(|row| &*row.condition).collect();
        if rows.is_empty() {
            return None;
        }
        let columns = &self.layout.columns;
        let mut assignments =
            Vec::from_iter(changed.iter().map(|(index, rows)| self.assignment(*index, rows)));

        // Increment the version, or a concurrent checkout could spend a cancelled coupon whose unit is sold
        // again. Example: the checkout loads the row at version 3, and Dibs cancels it and sets version 4.
        // The checkout's save expects version 3, and fails.
        for column in columns.iter().filter(|column| column.source == Source::Version) {
            assignments.push(format!("{0} = COALESCE({0}, 0) + 1", column.quoted()));
        }

        // MySQL sets an ON UPDATE column to the current time. Assigning the column to itself prevents that.
        for (index, column) in columns.iter().enumerate() {
            if column.is_auto_updated && column.source.follows_log() && !changed.contains_key(&index) {
                assignments.push(format!("{0} = {0}", column.quoted()));
            }
        }

        let keys: Vec<String> = rows.iter().map(|condition| format!("({condition})")).collect();
        let table = &self.layout.quoted;
        Some(format!("UPDATE {table} SET {} WHERE {}", assignments.join(", "), keys.join(" OR ")))
    }

    /// The assignment of one column, with a `CASE` for each row in which it changes.
    fn assignment(&self, index: usize, rows: &[ChangedRow<'_>]) -> String {
        let column = &self.layout.columns[index];
        let name = column.quoted();

        let mut cases = Vec::new();
        for ChangedRow { condition, expected, stored } in rows {
            // Compare-and-set, so that a concurrent use is not overwritten and the coupon spent twice.
            // Example: Dibs reads the row of rank 7, and the shop marks it as used 5 ms later.
            // The update keeps that status, the verification fails, and the coupon is retried.
            let guard = match &stored[index] {
                _ if !column.needs_guard() => String::new(),
                Some(value) => format!(" AND {name} = {}", column.literal(Some(value))),
                None => format!(" AND {name} IS NULL"),
            };
            let value = column.literal(expected[index].as_deref());
            cases.push(format!("WHEN {condition}{guard} THEN {value}"));
        }

        // Without the addition, MySQL would treat a BIT as a string here.
        let is_bit = column.kind == Kind::Bool && column.dialect != Dialect::Postgres;
        let addition = if is_bit { " + 0" } else { "" };
        format!("{name} = CASE {} ELSE {name}{addition} END", cases.join(" "))
    }

    /// The condition for one of the `found` rows: its key, and its id if other rows have that key too.
    fn condition_for(&self, stored: &[ColumnValue], found: &RowsByKey) -> String {
        let layout = self.layout;
        let key = self.key_of(stored);
        match &layout.id {
            Some(id) if found[&stored[..layout.key.len()]].len() > 1 => {
                format!("{key} AND {}", id.equals(stored[layout.columns.len()].as_deref()))
            }
            _ => key,
        }
    }
}
