//! The statements of a running node.

use std::ops::RangeInclusive;

use data_encoding::HEXLOWER;
use dibs_sql::{Sql, SqlError, Value};

use super::{PLACE_ROW, SERVER_ID_ROW, Tables, decode_state, encode_state};
use crate::{
    ClusterError,
    database::{
        schema::{self, BLOCKS, FORMAT, HEAD, NODES, STREAMS},
        session::{Row, numbers, other_columns},
        storage::{
            Block, BlockId, Head, LEASE_MS, Lease, LogState, LogStorage, NewBlock, Page, Place, Placement,
            Places, StorageFuture,
        },
    },
};

impl LogStorage for Tables {
    /// Reads the head, the one row that describes the log. Returns `None` if the database has no log yet.
    fn find_head(&mut self) -> StorageFuture<'_, Option<Head>> {
        Box::pin(async move {
            if !schema::has_table(&mut self.session, HEAD).await? {
                return Ok(None);
            }

            let table = self.session.table(HEAD);
            let now = self.session.now_ms();
            let sql = format!("SELECT format, partitions, stream, is_open, {now}, log_id FROM {table}");
            let Some(mut row) = self.session.query(&Sql::new(sql)).await?.pop() else { return Ok(None) };
            let [format, partitions, stream, is_open, now_ms] = numbers(&row)?;
            if format != FORMAT {
                return Err(ClusterError::NewerFormat(format));
            }

            let log_id = row.pop().and_then(Value::into_text).and_then(|text| text.parse().ok());
            let log_id =
                log_id.ok_or_else(|| SqlError::Broken(format!("{HEAD} has no valid log_id").into()))?;
            Ok(Some(Head {
                log_id,
                partitions: partitions as u32,
                stream,
                state: decode_state(is_open),
                now_ms,
            }))
        })
    }

    fn append<'a>(&'a mut self, block: &'a NewBlock, placement: Placement) -> StorageFuture<'a, bool> {
        Box::pin(self.change_row(self.append_statement(block, placement)))
    }

    fn read(&mut self, stream: i64, after: i64, last: i64) -> StorageFuture<'_, Page> {
        let sql = self.read_statement(stream, after..=last, "content");
        Box::pin(async move {
            let rows = self.session.query(&sql).await?;
            self.page_of(stream, rows)
        })
    }

    fn append_and_read<'a>(
        &'a mut self,
        block: &'a NewBlock,
        known: BlockId,
        last: i64,
    ) -> StorageFuture<'a, Page> {
        // PostgreSQL returns a script's results as strings, and `bytea_output` could change the format.
        let is_hex = self.session.is_postgres();
        let content = if is_hex { "encode(content, 'hex')" } else { "content" };
        let append = self.append_statement(block, Placement::Behind(known));
        let read = self.read_statement(block.stream, known.number..=last, content);

        Box::pin(async move {
            let mut rows = self.session.commit_and_query(&append, &read).await?;
            if is_hex {
                rows.iter_mut().filter_map(|row| row.last_mut()).try_for_each(decode_hex)?;
            }
            self.page_of(block.stream, rows)
        })
    }

    fn ensure_stream(&mut self, stream: i64) -> StorageFuture<'_, ()> {
        Box::pin(async move { Ok(self.create_stream(stream).await.map(drop)?) })
    }

    fn find_places(&mut self) -> StorageFuture<'_, Places> {
        let table = self.session.table(STREAMS);
        let stored = [PLACE_ROW, SERVER_ID_ROW]
            .map(|row| format!("(SELECT last_number FROM {table} WHERE stream = {row})"))
            .join(", ");
        let sql = if self.session.is_postgres() {
            self.place_in_postgres(&stored)
        } else {
            self.place_in_mysql(&stored)
        };

        Box::pin(async move {
            // The columns are the hash and the server id of the current place, and then of the stored one.
            let row = self.session.query(&sql).await?.pop().unwrap_or_default();
            let [hash] = numbers(&row)?;
            let nullable = |column: usize| numbers(&row[column..]).ok().map(|[number]| number);
            Ok(Places {
                current: Place { hash, server_id: nullable(1) },
                stored: nullable(2).map(|hash| Place { hash, server_id: nullable(3) }),
            })
        })
    }

    fn store_place(&mut self, Place { hash, server_id }: Place) -> StorageFuture<'_, ()> {
        let table = self.session.table(STREAMS);
        let sql = if self.session.is_postgres() {
            format!(
                "INSERT INTO {table} SELECT {PLACE_ROW}, {hash} WHERE {} ON CONFLICT (stream) DO UPDATE SET last_number = {hash}",
                self.session.durably()
            )
        } else {
            let id = server_id.unwrap_or_default();
            format!(
                "INSERT INTO {table} VALUES ({PLACE_ROW}, {hash}), ({SERVER_ID_ROW}, {id}) \
                 ON DUPLICATE KEY UPDATE last_number = IF(stream = {PLACE_ROW}, {hash}, {id})"
            )
        };
        self.write(Sql::new(sql))
    }

    fn change_state(&mut self, from: LogState, to: LogState) -> StorageFuture<'_, bool> {
        let sql =
            Sql::new(format!("UPDATE {} SET is_open = ", self.session.table(HEAD))).param(encode_state(to));
        let sql = sql
            .text(&format!(" WHERE {} AND id = 1 AND is_open = ", self.session.durably()))
            .param(encode_state(from));
        Box::pin(self.change_row(sql))
    }

    fn record_replacement(&mut self, old: i64, new: i64) -> StorageFuture<'_, ()> {
        let table = self.session.table(HEAD);
        let now = self.session.now_ms();
        self.write(Sql::new(format!(
            "UPDATE {table} SET stream = {new}, replaced_ms = {now} WHERE stream = {old}"
        )))
    }

    fn members(&mut self) -> StorageFuture<'_, Vec<Lease>> {
        let table = self.session.table(NODES);
        let now = self.session.now_ms();
        let sql = Sql::new(format!("SELECT id, joined_ms, seen_ms, {now}, issued FROM {table}"));
        Box::pin(async move { self.session.query(&sql).await?.into_iter().map(lease_of).collect() })
    }

    fn renew<'a>(&'a mut self, node: i64, report: &'a str) -> StorageFuture<'a, ()> {
        let table = self.session.table(NODES);
        let now = self.session.now_ms();
        let upsert = match self.session.is_postgres() {
            true => format!("WHERE {} ON CONFLICT (id) DO UPDATE SET", self.session.durably()),
            false => "ON DUPLICATE KEY UPDATE".to_owned(),
        };
        let sql = Sql::new(format!("INSERT INTO {table} SELECT "))
            .param(node)
            .text(&format!(", {now}, {now}, "))
            .param(report);
        let sql = sql.text(&format!(
            " {upsert} joined_ms = CASE WHEN {table}.seen_ms > {now} - {LEASE_MS} THEN {table}.joined_ms ELSE {now} END, \
             seen_ms = {now}, issued = "
        ));
        self.write(sql.param(report))
    }

    fn leave<'a>(&'a mut self, node: i64, report: &'a str) -> StorageFuture<'a, ()> {
        let sql = Sql::new(format!("UPDATE {} SET seen_ms = 0, issued = ", self.session.table(NODES)))
            .param(report);
        self.write(sql.text(&format!(" WHERE {} AND id = ", self.session.durably())).param(node))
    }

    fn remove<'a>(&'a mut self, lease: &'a Lease) -> StorageFuture<'a, bool> {
        let sql =
            format!("DELETE FROM {} WHERE {} AND id = ", self.session.table(NODES), self.session.durably());
        Box::pin(
            self.change_row(Sql::new(sql).param(lease.node).text(" AND seen_ms = ").param(lease.seen_ms)),
        )
    }
}

impl Tables {
    /// A new cluster has another system identifier, a copy of the database another id, and a loaded dump
    /// another file node. A recovery or a promotion begins a timeline. The control file shows that only after
    /// the next checkpoint, so it comes from the name of the WAL file. Aurora rejects that function.
    fn place_in_postgres(&self, stored: &str) -> Sql<'static> {
        let timeline = "CASE WHEN to_regproc('aurora_version') IS NULL THEN left(pg_walfile_name(pg_current_wal_lsn()), 8) END";
        Sql::new(format!(
            "SELECT hashtextextended(concat_ws(' ', (SELECT system_identifier FROM pg_control_system()), {timeline}, \
             (SELECT oid FROM pg_database WHERE datname = current_database()), pg_relation_filenode(to_regclass("
        ))
        .param(self.session.table(BLOCKS))
        .text(&format!("))), 0), NULL::BIGINT, {stored}"))
    }

    /// MariaDB has no `server_uuid`, and skips this comment. Its `create_time` is that of the table's file,
    /// and follows the session's zone, which is always UTC.
    fn place_in_mysql(&self, stored: &str) -> Sql<'static> {
        Sql::new(format!(
            "SELECT CAST(CRC32(CONCAT_WS(' ', create_time /*!80000 , @@server_uuid */)) AS SIGNED), \
             CAST(@@global.server_id AS SIGNED), {stored} FROM information_schema.tables WHERE table_schema = DATABASE() AND table_name = "
        ))
        .param(self.session.url().own_table(BLOCKS).name)
    }

    /// Selects the log's state and some blocks. `content` is the expression for a block's bytes. The first
    /// block comes without them, because the caller has it already.
    fn read_statement(&self, stream: i64, numbers: RangeInclusive<i64>, content: &str) -> Sql<'static> {
        let [head, blocks] = [HEAD, BLOCKS].map(|name| self.session.table(name));
        let now = self.session.now_ms();
        let is_replica = self.session.url().dialect().is_read_only();
        let (after, last) = numbers.into_inner();

        // One statement reads the state and the blocks, so both are from one snapshot.
        Sql::new(format!(
            "SELECT CASE WHEN {is_replica} THEN '1' ELSE '0' END, is_open, {now}, number, tag, written_ms, CASE WHEN number > "
        ))
        .param(after)
        .text(&format!(
            " THEN {content} END FROM {head} LEFT JOIN {blocks} b ON b.stream = {stream} AND number BETWEEN "
        ))
        .param(after)
        .text(" AND ")
        .param(last)
        .text(" WHERE id = 1")
    }

    /// Converts the result of [`Tables::read_statement`].
    fn page_of(&mut self, stream: i64, rows: Vec<Row>) -> Result<Page, ClusterError> {
        // Each row begins with the same three columns about the log.
        let first = rows.first().ok_or_else(|| SqlError::Broken(format!("{HEAD} is empty").into()))?;
        let [is_replica, is_open, now_ms] = numbers(first)?;
        if is_replica != 0 {
            return Err(self.session.leave_replica().into());
        }

        // The other columns are a block. They are NULL if the join has found none.
        let rows = rows.into_iter().map(|mut row| row.split_off(3));
        let mut rows = Vec::from_iter(rows.filter(|row| row[0] != Value::Null));
        // Sorted here, because the server would sort the contents too, perhaps on its disk.
        rows.sort_by_key(|row| numbers::<1>(row).ok());
        let blocks = rows.into_iter().map(|row| self.block_of(stream, row)).collect::<Result<_, _>>()?;
        Ok(Page { blocks, state: decode_state(is_open), now_ms })
    }

    /// The primary key keeps the numbers unique. The lock on the stream's row only makes the nodes take
    /// turns, so that a distant one does not lose every race.
    fn append_statement(&self, block: &NewBlock, placement: Placement) -> Sql<'static> {
        if self.session.is_postgres() {
            self.append_in_postgres(block, placement)
        } else {
            self.append_in_mysql(block, placement)
        }
    }

    /// Locks the stream's row, inserts the block if it may be placed, and advances `last_number`.
    fn append_in_postgres(&self, block: &NewBlock, placement: Placement) -> Sql<'static> {
        let [blocks, streams] = [BLOCKS, STREAMS].map(|name| self.session.table(name));
        let stream = block.stream;

        Sql::new(format!(
            "WITH turn AS (SELECT last_number FROM {streams} WHERE stream = {stream} AND {} FOR UPDATE), \
             added AS (INSERT INTO {blocks} SELECT {stream}, last_number + 1, ",
            self.session.durably()
        ))
        .append(self.columns_of(block))
        .text(" FROM turn WHERE ")
        .append(self.may_append("last_number", block, placement))
        .text(&format!(" AND EXISTS (SELECT 1 FROM {blocks} WHERE stream = {stream} AND "))
        .append(is_block(known_block(placement)))
        .text(&format!(
            ") RETURNING number) UPDATE {streams} SET last_number = number FROM added WHERE stream = {stream}"
        ))
    }

    /// MySQL cannot update one table and insert into another in one statement. So it finds the last number
    /// among the blocks. LIMIT makes it lock the stream's row first.
    fn append_in_mysql(&self, block: &NewBlock, placement: Placement) -> Sql<'static> {
        let [blocks, streams] = [BLOCKS, STREAMS].map(|name| self.session.table(name));
        let stream = block.stream;
        let known = known_block(placement);

        Sql::new(format!("INSERT INTO {blocks} SELECT {stream}, MAX(number) + 1, "))
            .append(self.columns_of(block))
            .text(&format!(
                " FROM (SELECT stream FROM {streams} WHERE stream = {stream} LIMIT 1 FOR UPDATE) turn \
                 STRAIGHT_JOIN {blocks} latest WHERE latest.stream = turn.stream AND number >= "
            ))
            .param(known.number)
            .text(" HAVING MAX(")
            .append(is_block(known))
            .text(") = 1 AND ")
            .append(self.may_append("MAX(number)", block, placement))
    }

    /// The condition that the end of the stream fits the placement, and that the block's deadline has not
    /// passed. `last_number` is an expression for the number of the stream's last block.
    fn may_append(&self, last_number: &str, block: &NewBlock, placement: Placement) -> Sql<'static> {
        let comparison = if matches!(placement, Placement::NextTo(_)) { "=" } else { ">=" };
        let is_placed = Sql::new(format!("{last_number} {comparison} ")).param(known_block(placement).number);
        is_placed.text(&format!(" AND {} < ", self.session.now_ms())).param(block.deadline_ms)
    }

    /// Returns whether the statement has changed a row.
    async fn change_row(&mut self, sql: Sql<'_>) -> Result<bool, ClusterError> {
        Ok(self.session.execute(&sql).await? > 0)
    }

    fn write<'a>(&'a mut self, sql: Sql<'a>) -> StorageFuture<'a, ()> {
        Box::pin(async move { self.change_row(sql).await.map(drop) })
    }

    fn block_of(&self, stream: i64, mut row: Row) -> Result<Block, ClusterError> {
        let [number, tag, written_ms] = numbers(&row)?;
        let id = BlockId { number, tag };
        let content = match row.pop() {
            Some(Value::Bytes(bytes)) => self.decrypt(stream, id, bytes)?,
            Some(Value::Text(text)) => self.decrypt(stream, id, text.into_owned().into_bytes())?,
            _ => Vec::new(),
        };
        Ok(Block { id, written_ms, content })
    }
}

/// Turns a hexadecimal string into its bytes. NULL stays as it is.
fn decode_hex(value: &mut Value<'static>) -> Result<(), SqlError> {
    if let Value::Text(hex) = value {
        *value = Value::Bytes(HEXLOWER.decode(hex.as_bytes()).map_err(|_| other_columns())?);
    }
    Ok(())
}

/// The block that the stream must still have for an append.
fn known_block(placement: Placement) -> BlockId {
    let (Placement::Behind(known) | Placement::NextTo(known)) = placement;
    known
}

/// The condition that a row is this block.
fn is_block(id: BlockId) -> Sql<'static> {
    Sql::new("number = ").param(id.number).text(" AND tag = ").param(id.tag)
}

fn lease_of(mut row: Row) -> Result<Lease, ClusterError> {
    let [node, joined_ms, seen_ms, now_ms] = numbers(&row)?;
    Ok(Lease {
        node,
        joined_ms,
        seen_ms,
        now_ms,
        report: row.pop().and_then(Value::into_text).unwrap_or_default(),
    })
}
