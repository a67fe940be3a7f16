//! Write transactions.

use dibs_model::{Offset, Partition, Rank, Timestamp};
use dibs_sql::Dialect;
use rusqlite::{
    CachedStatement, Connection, OptionalExtension, Result, Statement, Transaction, TransactionBehavior,
    params, types::ValueRef,
};

use super::{
    coupon_table,
    faults::{Fault, is_caused_by_a_value, sql_error},
    read,
};
use crate::{
    audit::WINDOW_OFFSETS,
    change::{Change, Lease, LedgerBatch},
    coupon_table::{Before, TableLayout, Updates},
    diagnostics,
    error::{LedgerError, Poison, Position},
    outbox::{EventKind, OutboxRow, add_trace, write_event_id, write_payload},
    rows::{Campaign, Coupon, CouponStatus, Identity, TermColumns},
    sums::Sums,
    tail::{self, TailChange, Track},
    waiting::adopt_coupon_table,
};

pub(super) fn acquire(
    db: &mut Connection,
    partition: Partition,
    table: Option<&TableLayout>,
) -> Result<Lease> {
    let tx = db.transaction_with_behavior(TransactionBehavior::Immediate)?;
    let lease = tx
        .prepare_cached(
            "INSERT INTO progress (log_partition, epoch, next_offset) VALUES (?1, 1, 0) \
             ON CONFLICT (log_partition) DO UPDATE SET epoch = epoch + 1 RETURNING epoch, next_offset",
        )?
        .query_row([partition], |row| {
            Ok(Lease { partition, epoch: row.get(0)?, next_offset: row.get(1)? })
        })?;

    let fingerprint = table.map_or(0, |table| table.fingerprint);
    tx.execute_batch(&adopt_coupon_table(partition, fingerprint, str::to_owned).join(";"))?;
    tx.commit()?;
    diagnostics::log_acquired(&lease);
    Ok(lease)
}

/// Commits a batch in one transaction. `table` is the shop's table, if there is one.
pub(super) fn commit(
    db: &mut Connection,
    batch: &LedgerBatch,
    table: Option<&TableLayout>,
) -> Result<(), LedgerError> {
    // A rewind leaves the shop's table as it is.
    let table = if batch.rewind.is_none() { table } else { None };
    let multi_row = true;
    let outcome = match try_commit(db, batch, table, multi_row) {
        // A multi-row insert failed. Insert the rows one by one to find the record that caused it.
        Err(Abort::MultiRowInsert) => {
            diagnostics::log_split(batch);
            let multi_row = false;
            try_commit(db, batch, table, multi_row)
        }
        outcome => outcome,
    };

    match outcome {
        Ok(()) => Ok(()),
        Err(Abort::Error(error)) => {
            diagnostics::log_failed_commit(batch, &error);
            Err(error)
        }
        Err(Abort::MultiRowInsert) => unreachable!("the second attempt inserts single rows"),
    }
}

/// Why a transaction was rolled back.
enum Abort {
    Error(LedgerError),
    /// A multi-row insert failed because of one of its coupons.
    MultiRowInsert,
}

fn try_commit(
    db: &mut Connection,
    batch: &LedgerBatch,
    table: Option<&TableLayout>,
    multi_row: bool,
) -> Result<(), Abort> {
    let sql = |error| Abort::Error(sql_error(error));
    // Takes the write lock first, so that the checks below stay valid until the commit. An early return rolls
    // back.
    let tx = db.transaction_with_behavior(TransactionBehavior::Immediate).map_err(sql)?;
    check_fence(&tx, batch).map_err(Abort::Error)?;
    let sums = write_changes(&tx, batch, table, multi_row)?;
    write_sums(&tx, batch.partition, &sums).and_then(|()| store_position(&tx, batch)).map_err(sql)?;
    tx.commit().map_err(sql)
}

/// Writes the changes of a batch, and returns what they add to the checksums and counts.
///
/// With `multi_row`, it writes many rows with one statement. Without it, each change is written alone, so
/// that an error names its record.
fn write_changes(
    tx: &Transaction<'_>,
    batch: &LedgerBatch,
    table: Option<&TableLayout>,
    multi_row: bool,
) -> Result<Sums, Abort> {
    let mut sums = Sums::default();
    if let Some(rewind) = &batch.rewind {
        let statements = rewind.statements(batch.partition, batch.to, str::to_owned);
        tx.execute_batch(&statements.join(";")).map_err(|error| Abort::Error(sql_error(error)))?;
        rewind.subtract_from(&mut sums);
    }

    let mut rows = RowWriter::prepare(tx, batch, table).map_err(|error| Abort::Error(sql_error(error)))?;
    let mut index = 0;
    while let Some((offset, _)) = batch.changes.get(index) {
        // Enough new coupons in a row go into one statement.
        if multi_row
            && let Some(run) = batch.changes[index..].first_chunk::<ROWS_PER_INSERT>()
            && run.iter().all(is_issued)
        {
            if (index..index + ROWS_PER_INSERT).any(|index| batch.check(index).is_err()) {
                return Err(Abort::MultiRowInsert);
            }
            rows.insert_new_coupons(run, &mut sums).map_err(Fault::in_multi_row_insert)?;
            index += ROWS_PER_INSERT;
            continue;
        }

        let at_record = |fault: Fault| Abort::Error(fault.at_offset(*offset));
        rows.check_and_write(index, &mut sums).map_err(at_record)?;
        if !multi_row {
            rows.write_table().map_err(at_record)?;
        }
        index += 1;
    }

    rows.write_table().map_err(Fault::in_multi_row_insert)?;
    Ok(sums)
}

fn is_issued((_, change): &(Offset, Change)) -> bool {
    matches!(change, Change::Issued(_))
}

fn check_fence(tx: &Transaction<'_>, batch: &LedgerBatch) -> Result<(), LedgerError> {
    let found = tx
        .prepare_cached("SELECT epoch, next_offset FROM progress WHERE log_partition = ?1")
        .and_then(|mut select| {
            select
                .query_row([batch.partition], |row| {
                    Ok(Position { epoch: row.get(0)?, next_offset: row.get(1)? })
                })
                .optional()
        })
        .map_err(sql_error)?
        .unwrap_or(Position { epoch: 0, next_offset: 0 });
    batch.check_position(found)
}

pub(super) fn change_tail(db: &mut Connection, track: &Track, changes: &[TailChange]) -> Result<()> {
    let tx = db.transaction_with_behavior(TransactionBehavior::Immediate)?;
    for change in changes {
        tx.execute_batch(&track.statement(change, Dialect::Sqlite, tail::TABLE))?;
    }
    tx.commit()
}

fn store_position(tx: &Transaction<'_>, batch: &LedgerBatch) -> Result<()> {
    for (track, change) in &batch.tail {
        tx.execute_batch(&track.statement(change, Dialect::Sqlite, tail::TABLE))?;
    }
    if let Some(Identity { partition, installation, next_offset, record_at, restored_at }) = &batch.identity {
        tx.prepare_cached("INSERT OR REPLACE INTO log_identity VALUES (?1, ?2, ?3, ?4, ?5)")?
            .execute(params![partition, installation, next_offset, record_at.0, restored_at.0])?;
    }

    if batch.from == batch.to {
        // An idle issuer only checks the position. This must not cost a sync.
        return Ok(());
    }
    tx.prepare_cached("UPDATE progress SET next_offset = ?2 WHERE log_partition = ?1")?
        .execute(params![batch.partition, batch.to])
        .map(drop)
}

fn write_sums(tx: &Transaction<'_>, partition: Partition, sums: &Sums) -> Result<()> {
    let mut old =
        tx.prepare_cached("SELECT hash FROM windows WHERE log_partition = ?1 AND from_offset = ?2")?;
    let mut new = tx.prepare_cached(
        "INSERT INTO windows (log_partition, from_offset, to_offset, coupons, hash) VALUES (?1, ?2, ?3, ?4, ?5) \
         ON CONFLICT (log_partition, from_offset) DO UPDATE SET coupons = coupons + ?4, hash = ?5",
    )?;
    for (from, (coupons, hash)) in &sums.windows {
        // Adds in Rust, because SQL has no wrapping addition: SQLite converts an overflow to a float.
        let old: Option<i64> = old.query_row(params![partition, from], |row| row.get(0)).optional()?;
        let sum = old.unwrap_or(0).wrapping_add(hash.cast_signed());
        new.execute(params![partition, from, from + WINDOW_OFFSETS, coupons, sum])?;
    }

    let mut add = tx.prepare_cached(
        "INSERT INTO campaign_counts (campaign_id, issued, redeemed, cancelled) VALUES (?1, ?2, ?3, ?4) \
         ON CONFLICT (campaign_id) DO UPDATE \
         SET issued = issued + ?2, redeemed = redeemed + ?3, cancelled = cancelled + ?4",
    )?;
    for (campaign, counts) in &sums.counts {
        add.execute(params![campaign, counts[0], counts[1], counts[2]])?;
    }
    Ok(())
}

impl Fault {
    /// Converts the error of a multi-row insert.
    fn in_multi_row_insert(self) -> Abort {
        match self {
            Fault::Sql(error) if !is_caused_by_a_value(&error) => Abort::Error(sql_error(error)),
            Fault::Sql(_) | Fault::Poison(_) => Abort::MultiRowInsert,
        }
    }
}

/// Prepared statements for single rows and for multi-row inserts.
struct RowWriter<'t> {
    tx: &'t Transaction<'t>,
    coupon: CachedStatement<'t>,
    coupons: CachedStatement<'t>,
    event: CachedStatement<'t>,
    events: CachedStatement<'t>,
    fills_outbox: bool,
    encoder: Encoder<'t>,
    table: Option<&'t TableLayout>,
    /// What the shop's table still lacks.
    updates: Updates,
}

/// Number of coupons in a multi-row insert. It needs a quarter fewer instructions than single inserts,
/// because SQLite keeps its position at the end of the table and of the index (docs/decisions/0002).
const ROWS_PER_INSERT: usize = 50;
const COUPON_VALUES: &str = "(?, ?, ?, ?, 'issued', ?, ?, ?, ?, ?, ?, ?, ?, ?)";
const EVENT_VALUES: &str = "(?, 'coupon', ?, ?, ?)";

fn insert_coupons(rows: usize) -> String {
    "INSERT INTO coupons (campaign_id, rank_no, user_id, code, status, log_partition, log_offset, claimed_at, \
     valid_until, round_no, round_rank, quantity, choice, facts) VALUES "
        .to_owned()
        + &vec![COUPON_VALUES; rows].join(", ")
}

fn insert_events(rows: usize) -> String {
    "INSERT INTO outbox (id, aggregatetype, aggregateid, type, payload) VALUES ".to_owned()
        + &vec![EVENT_VALUES; rows].join(", ")
}

impl<'t> RowWriter<'t> {
    fn prepare(
        tx: &'t Transaction<'t>,
        batch: &'t LedgerBatch,
        table: Option<&'t TableLayout>,
    ) -> Result<Self> {
        Ok(RowWriter {
            tx,
            coupon: tx.prepare_cached(&insert_coupons(1))?,
            coupons: tx.prepare_cached(&insert_coupons(ROWS_PER_INSERT))?,
            event: tx.prepare_cached(&insert_events(1))?,
            events: tx.prepare_cached(&insert_events(ROWS_PER_INSERT))?,
            fills_outbox: batch.fills_outbox,
            encoder: Encoder { batch, id: String::new(), payload: Vec::new() },
            table,
            updates: Updates::default(),
        })
    }

    /// Queues a change for the shop's table. `before` is the coupon without it.
    fn queue_for_table(&mut self, change: (Offset, &Change), coupon: &Coupon, before: Option<&Coupon>) {
        if self.table.is_some() {
            self.updates.add(self.encoder.batch, change, coupon, before.map(Before::of));
        }
    }

    /// Writes the queued changes to the shop's table.
    fn write_table(&mut self) -> Result<(), Fault> {
        let Some(table) = self.table else { return Ok(()) };
        for lookup in table.lookups(std::mem::take(&mut self.updates)).map_err(Fault::Poison)? {
            coupon_table::write(self.tx, lookup)?;
        }
        Ok(())
    }

    /// Inserts new coupons and their events with two statements.
    fn insert_new_coupons(
        &mut self,
        run: &[(Offset, Change); ROWS_PER_INSERT],
        sums: &mut Sums,
    ) -> Result<(), Fault> {
        let coupons = run.iter().filter_map(|(offset, change)| match change {
            Change::Issued(coupon) => Some((*offset, change, coupon)),
            _ => None,
        });

        let mut next_parameter = 1;
        for (offset, change, coupon) in coupons.clone() {
            next_parameter = bind_coupon(&mut self.coupons, next_parameter, coupon)?;
            self.queue_for_table((offset, change), coupon, None);
            sums.add_coupon(coupon);
        }
        self.coupons.raw_execute()?;
        if !self.fills_outbox {
            return Ok(());
        }

        next_parameter = 1;
        for (offset, _, coupon) in coupons {
            next_parameter = self.encoder.bind_event(
                &mut self.events,
                next_parameter,
                offset,
                EventKind::Issued,
                coupon,
            )?;
        }
        self.events.raw_execute()?;
        Ok(())
    }

    /// Writes the change at this index of the batch.
    fn check_and_write(&mut self, index: usize, sums: &mut Sums) -> Result<(), Fault> {
        let batch = self.encoder.batch;
        batch.check(index).map_err(Fault::Poison)?;

        let (offset, ref change) = batch.changes[index];
        match change {
            Change::Campaign(campaign) => Ok(self.upsert_campaign(campaign)?),
            Change::Event(event) if self.fills_outbox => {
                Ok(self.insert_row(&self.encoder.batch.stored(offset, event.clone()))?)
            }
            Change::Event(_) => Ok(()),
            Change::Issued(coupon) => {
                self.insert_coupon(coupon)?;
                sums.add_coupon(coupon);
                self.queue_for_table((offset, change), coupon, None);
                Ok(self.insert_event(offset, EventKind::Issued, coupon)?)
            }
            Change::Waits(waiting) => {
                let row =
                    params![waiting.campaign, waiting.rank, self.encoder.batch.partition, waiting.reason];
                let sql = "INSERT OR REPLACE INTO waiting_coupons VALUES (?1, ?2, ?3, ?4)";
                Ok(self.tx.prepare_cached(sql)?.execute(row).map(drop)?)
            }
            Change::WaitEnded { campaign, rank } => {
                let sql = "DELETE FROM waiting_coupons WHERE campaign_id = ?1 AND rank_no = ?2";
                Ok(self.tx.prepare_cached(sql)?.execute(params![campaign, rank]).map(drop)?)
            }
            _ => self.change_coupon(offset, change, sums),
        }
    }

    /// Inserts the row of a campaign, or replaces its values. A time that never comes is stored as NULL.
    fn upsert_campaign(&self, campaign: &Campaign) -> Result<()> {
        let end = |at: Timestamp| (at != Timestamp::NEVER).then_some(at.0);
        self.tx
            .prepare_cached(
                "INSERT INTO campaigns (campaign_id, title, stock, state, opens_at, closes_at, log_partition, \
                 created_offset, valid_until, valid_days, data) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11) \
                 ON CONFLICT (campaign_id) DO UPDATE \
                 SET title = ?2, stock = ?3, state = ?4, opens_at = ?5, closes_at = ?6, log_partition = ?7, \
                 created_offset = ?8, valid_until = ?9, valid_days = ?10, data = ?11",
            )?
            .execute(params![
                campaign.id,
                campaign.title,
                campaign.stock,
                campaign.state.name(),
                campaign.opens_at.0,
                end(campaign.closes_at),
                campaign.partition,
                campaign.created_offset,
                end(campaign.valid_until),
                campaign.valid_days,
                campaign.data,
            ])
            .map(drop)
    }

    fn insert_coupon(&mut self, coupon: &Coupon) -> Result<(), Fault> {
        bind_coupon(&mut self.coupon, 1, coupon)?;
        match self.coupon.raw_execute() {
            // A trigger of the shop can violate other constraints.
            Err(error) if error.to_string().starts_with("UNIQUE constraint failed: coupons.") => {
                Err(Fault::Poison(Poison::Duplicate(error.to_string().into())))
            }
            other => Ok(other.map(drop)?),
        }
    }

    /// Reads a coupon, applies the change and writes it back.
    fn change_coupon(&mut self, offset: Offset, change: &Change, sums: &mut Sums) -> Result<(), Fault> {
        let (campaign, rank) = change.modified_coupon().expect("other changes are written elsewhere");
        let found = self.read_coupon(campaign, rank)?;
        let has_row = found.is_some();
        let before = match (found, change) {
            (Some(coupon), _) => coupon,
            (None, Change::Rewritten { coupon, event }) => {
                self.insert_missing(coupon, event.as_ref(), sums)?
            }
            (None, _) => return Err(Fault::Poison(Poison::NoSuchCoupon)),
        };

        let mut coupon = before.clone();
        coupon.apply(change).map_err(Fault::Poison)?;
        self.queue_for_table((offset, change), &coupon, has_row.then_some(&before));

        // Most rewritten coupons are unchanged, and need no update.
        if before == (Coupon { details: before.details.clone(), ..coupon.clone() }) {
            return Ok(());
        }

        self.update_coupon(campaign, rank, &coupon)?;
        sums.change_coupon((before.status, before.hash()), &coupon);
        if let Some(kind) = change.event_kind() {
            self.insert_event(offset, kind, &coupon)?;
        }
        Ok(())
    }

    /// Reads a coupon of this partition. Those of other partitions belong to other writers.
    fn read_coupon(&self, campaign: &str, rank: Rank) -> Result<Option<Coupon>> {
        let found = read::coupon_by_rank(self.tx, campaign, rank)?;
        Ok(found.filter(|coupon| coupon.partition == self.encoder.batch.partition))
    }

    /// Inserts a rewritten coupon that has no row, as it was issued. Returns that row.
    fn insert_missing(
        &mut self,
        coupon: &Coupon,
        event: Option<&OutboxRow>,
        sums: &mut Sums,
    ) -> Result<Coupon, Fault> {
        let issued =
            Coupon { status: CouponStatus::Issued, redeemed_by: None, redeemed_at: None, ..coupon.clone() };
        self.insert_coupon(&issued)?;
        sums.add_coupon(&issued);
        if let Some(event) = event {
            self.insert_row(event)?;
        }
        Ok(issued)
    }

    fn update_coupon(&self, campaign: &str, rank: Rank, coupon: &Coupon) -> Result<()> {
        self.tx
            .prepare_cached(
                "UPDATE coupons SET code = ?3, status = ?4, redeemed_by = ?5, redeemed_at = ?6, valid_until = ?7 \
                 WHERE campaign_id = ?1 AND rank_no = ?2",
            )?
            .execute(params![
                campaign,
                rank,
                coupon.code,
                coupon.status.name(),
                coupon.redeemed_by,
                coupon.redeemed_at.map(|at| at.0),
                coupon.valid_until.map(|at| at.0),
            ])?;
        Ok(())
    }

    fn insert_row(&self, event: &OutboxRow) -> Result<()> {
        let sql =
            "INSERT INTO outbox (id, aggregatetype, aggregateid, type, payload) VALUES (?1, ?2, ?3, ?4, ?5)";
        let OutboxRow { id, aggregatetype, aggregateid, kind, payload } = event;
        self.tx.prepare_cached(sql)?.execute([id, aggregatetype, aggregateid, kind, payload]).map(drop)
    }

    fn insert_event(&mut self, offset: Offset, kind: EventKind, coupon: &Coupon) -> Result<()> {
        if !self.fills_outbox {
            return Ok(());
        }
        self.encoder.bind_event(&mut self.event, 1, offset, kind, coupon)?;
        self.event.raw_execute().map(drop)
    }
}

/// Binds a new coupon, starting at parameter `at`. Returns the next parameter number.
fn bind_coupon(insert: &mut Statement<'_>, at: usize, coupon: &Coupon) -> Result<usize> {
    insert.raw_bind_parameter(at, &coupon.campaign)?;
    insert.raw_bind_parameter(at + 1, coupon.rank)?;
    insert.raw_bind_parameter(at + 2, &coupon.user)?;
    insert.raw_bind_parameter(at + 3, &coupon.code)?;
    insert.raw_bind_parameter(at + 4, coupon.partition)?;
    insert.raw_bind_parameter(at + 5, coupon.offset)?;
    insert.raw_bind_parameter(at + 6, coupon.timestamp.0)?;
    insert.raw_bind_parameter(at + 7, coupon.valid_until.map(|end| end.0))?;
    let TermColumns { numbers, texts } = TermColumns::of(coupon);
    (at + 8..).zip(numbers).try_for_each(|(at, number)| insert.raw_bind_parameter(at, number))?;
    (at + 11..).zip(texts).try_for_each(|(at, text)| insert.raw_bind_parameter(at, text))?;
    Ok(at + 13)
}

/// Encoder for outbox rows. Reuses its buffers, because SQLite copies bound strings.
struct Encoder<'t> {
    batch: &'t LedgerBatch,
    id: String,
    payload: Vec<u8>,
}

impl Encoder<'_> {
    /// Binds an event, starting at parameter `at`. Returns the next parameter number.
    fn bind_event(
        &mut self,
        insert: &mut Statement<'_>,
        at: usize,
        offset: Offset,
        kind: EventKind,
        coupon: &Coupon,
    ) -> Result<usize> {
        let in_id = self.batch.renumberings.get(&offset).map_or(offset, |new| new.offset(offset, kind));
        write_event_id(&mut self.id, self.batch.partition, in_id, kind, coupon.rank);
        write_payload(&mut self.payload, kind, coupon);
        if let Some(trace) = self.batch.traces.get(&offset) {
            add_trace(&mut self.payload, trace);
        }
        insert.raw_bind_parameter(at, &self.id)?;
        insert.raw_bind_parameter(at + 1, &coupon.user)?;
        insert.raw_bind_parameter(at + 2, kind.name())?;
        // The JSON is valid UTF-8, so no check is needed.
        insert.raw_bind_parameter(at + 3, ValueRef::Text(&self.payload))?;
        Ok(at + 4)
    }
}
