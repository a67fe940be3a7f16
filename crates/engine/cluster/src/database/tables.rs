//! Reads and writes the blocks of the log. A stream is a sequence of blocks, numbered from 0 without gaps.
//!
//! One stream has the attempts, and one has the log. An erasure writes a new one that replaces the log.

use std::time::Duration;

use dibs_flow::Cipher;
use dibs_sql::{Sql, SqlError, Value};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{
    schema::{self, BLOCKS, FORMAT, HEAD, STREAMS},
    session::{Database, Row, Session, numbers, random_id},
};
use crate::ClusterError;

pub(super) const PRESSES_STREAM: i64 = 0;
/// The stream of a log before its first erasure. Later ones have higher numbers.
const FIRST_LOG_STREAM: i64 = 1;
/// Blocks that one statement deletes.
const DELETED_AT_ONCE: i64 = 1_000;
/// Pause between two statements of background work.
pub(super) const BACKGROUND_PAUSE: Duration = Duration::from_millis(100);

/// What describes a log.
#[derive(Clone, Copy)]
pub(super) struct Head {
    pub(super) log_id: Uuid,
    /// Number of partitions of `dibs.claims`.
    pub(super) partitions: u32,
    /// The stream that has the log. It can end in a block that names the next one.
    pub(super) stream: i64,
    /// False while the log belongs to a single server: before a move here has finished, and after a move back.
    pub(super) is_open: bool,
}

/// Identifies a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct BlockId {
    pub(super) number: i64,
    /// Random and unique. A repeated append has the same one, so it cannot be stored twice.
    pub(super) tag: i64,
}

/// A block as the database has it.
pub(super) struct Block {
    pub(super) id: BlockId,
    /// When it was appended, by the clock of the database.
    pub(super) written_ms: i64,
    sealed: Vec<u8>,
}

/// An encrypted block that can be appended.
pub(super) struct NewBlock {
    stream: i64,
    pub(super) tag: i64,
    size: i64,
    sealed: Vec<u8>,
}

/// Where a block is appended.
#[derive(Clone, Copy)]
pub(super) enum Placement {
    /// At the end, if the stream still has this block.
    Behind(BlockId),
    /// Directly after this block, if that is the last one.
    NextTo(BlockId),
}

/// The tables of one log.
pub(super) struct Tables {
    pub(super) session: Session,
    cipher: Cipher,
}

impl Tables {
    /// Connects on first use.
    pub(super) fn new(database: &Database) -> Tables {
        let cipher = Cipher::new(&database.secret, "dibs shared log 1");
        Tables { session: Session::new(&database.url, database.password.as_deref()), cipher }
    }

    /// Returns `None` if the database has no log.
    pub(super) async fn find_head(&mut self) -> Result<Option<Head>, ClusterError> {
        if !schema::exists(&mut self.session).await? {
            return Ok(None);
        }
        let sql =
            format!("SELECT format, partitions, stream, is_open, log_id FROM {}", self.session.table(HEAD));
        let Some(mut row) = self.session.query(&Sql::new(sql)).await?.pop() else { return Ok(None) };
        let [format, partitions, stream, is_open] = numbers(&row)?;
        if format != FORMAT {
            return Err(ClusterError::NewerFormat(format));
        }
        let log_id = row.pop().and_then(Value::into_text).and_then(|text| text.parse().ok());
        let log_id = log_id.ok_or_else(|| SqlError::Broken(format!("{HEAD} has no valid log_id").into()))?;
        Ok(Some(Head { log_id, partitions: partitions as u32, stream, is_open: is_open != 0 }))
    }

    /// Fails if the database has no log.
    pub(super) async fn head(&mut self) -> Result<Head, ClusterError> {
        self.find_head().await?.ok_or_else(|| ClusterError::NoLog(self.session.url().to_string()))
    }

    /// Creates an empty log. Returns that of another node if it was faster.
    pub(super) async fn create(
        &mut self,
        log_id: Uuid,
        partitions: u32,
        is_open: bool,
    ) -> Result<Head, ClusterError> {
        schema::create(&mut self.session).await?;
        for stream in [PRESSES_STREAM, FIRST_LOG_STREAM] {
            self.create_stream(stream).await?;
        }
        let sql = Sql::new(format!(
            "INSERT INTO {} VALUES (1, {FORMAT}, {partitions}, {FIRST_LOG_STREAM}, {}, 0, '{log_id}')",
            self.session.table(HEAD),
            i64::from(is_open)
        ));
        self.session.execute(&sql).await?;
        self.head().await
    }

    /// Lets nodes start on the log, or keeps them from starting.
    pub(super) async fn set_open(&mut self, is_open: bool) -> Result<(), SqlError> {
        let sql =
            Sql::new(format!("UPDATE {} SET is_open = {}", self.session.table(HEAD), i64::from(is_open)));
        self.session.execute(&sql).await.map(drop)
    }

    /// Creates a stream, and returns its empty first block. `None` if the stream exists.
    pub(super) async fn create_stream(&mut self, stream: i64) -> Result<Option<BlockId>, SqlError> {
        let sql = Sql::new(format!("INSERT INTO {} VALUES ({stream}, 0)", self.session.table(STREAMS)));
        self.session.execute(&sql).await?;
        let first = self.seal(stream, &[]);
        let sql = Sql::new(format!("INSERT INTO {} VALUES ({stream}, 0, ", self.session.table(BLOCKS)));
        let is_new = self.session.execute(&sql.append(self.columns_of(&first)).text(")")).await? == 1;
        Ok(is_new.then_some(BlockId { number: 0, tag: first.tag }))
    }

    /// The streams of this log and of its erasures, in ascending order.
    pub(super) async fn log_streams(&mut self) -> Result<Vec<i64>, SqlError> {
        let table = self.session.table(STREAMS);
        let sql = Sql::new(format!(
            "SELECT stream FROM {table} WHERE stream >= {FIRST_LOG_STREAM} ORDER BY stream"
        ));
        self.session.query(&sql).await?.iter().map(|row| numbers(row).map(|[stream]| stream)).collect()
    }

    /// Records that a stream has replaced the log. Any reader of the last block may do so.
    pub(super) async fn note_replacement(&mut self, old: i64, new: i64) -> Result<(), SqlError> {
        let (table, now) = (self.session.table(HEAD), self.session.now_ms());
        let sql =
            Sql::new(format!("UPDATE {table} SET stream = {new}, replaced_ms = {now} WHERE stream = {old}"));
        self.session.execute(&sql).await.map(drop)
    }

    /// Time since the last replacement.
    pub(super) async fn replacement_age(&mut self) -> Result<Duration, SqlError> {
        let sql = format!("SELECT {} - replaced_ms FROM {}", self.session.now_ms(), self.session.table(HEAD));
        let ms = self.session.number(&Sql::new(sql)).await?;
        Ok(Duration::from_millis(ms.unwrap_or(0).max(0).cast_unsigned()))
    }

    pub(super) fn seal(&self, stream: i64, content: &[u8]) -> NewBlock {
        let tag = random_id();
        NewBlock {
            stream,
            tag,
            size: content.len() as i64,
            sealed: self.cipher.seal(&place(stream, tag), content),
        }
    }

    /// Decrypts a block.
    pub(super) fn open(&self, stream: i64, block: Block) -> Result<Vec<u8>, ClusterError> {
        let BlockId { number, tag } = block.id;
        self.cipher.open(&place(stream, tag), block.sealed).ok_or(match number {
            0 => ClusterError::OtherSecret,
            _ => ClusterError::Damaged { stream, number },
        })
    }

    /// The values of `tag`, `written_ms`, `size` and `content`.
    fn columns_of(&self, block: &NewBlock) -> Sql<'static> {
        let sql = Sql::default().param(block.tag).text(&format!(", {}, ", self.session.now_ms()));
        sql.param(block.size).text(", ").param(Value::Bytes(block.sealed.clone()))
    }

    /// Appends a block with one statement. Returns false if the placement is not possible, or if the block is stored already.
    ///
    /// The primary key keeps the numbers unique. The lock on the stream's row only makes the nodes take turns, so that a distant
    /// one does not lose every race.
    pub(super) async fn append(&mut self, block: &NewBlock, placement: Placement) -> Result<bool, SqlError> {
        let (blocks, streams, stream) =
            (self.session.table(BLOCKS), self.session.table(STREAMS), block.stream);
        let (Placement::Behind(known) | Placement::NextTo(known)) = placement;
        // Whether the stream's last number fits the placement.
        let fits = |last: &str| {
            let comparison = if matches!(placement, Placement::NextTo(_)) { "=" } else { ">=" };
            Sql::new(format!("{last} {comparison} ")).param(known.number)
        };
        let is_known = Sql::new("number = ").param(known.number).text(" AND tag = ").param(known.tag);
        let sql = if self.session.is_postgres() {
            // Both settings end with the statement. A server that commits asynchronously by default must not do so here.
            Sql::new(format!(
                "WITH turn AS (UPDATE {streams} SET last_number = last_number + 1 WHERE stream = {stream} \
                 AND set_config('lock_timeout', '5s', true) <> '' \
                 AND set_config('synchronous_commit', CASE current_setting('synchronous_commit') \
                 WHEN 'remote_apply' THEN 'remote_apply' ELSE 'on' END, true) <> '' AND "
            ))
            .append(fits("last_number"))
            .text(&format!(" AND EXISTS (SELECT 1 FROM {blocks} WHERE stream = {stream} AND "))
            .append(is_known)
            .text(&format!(") RETURNING last_number) INSERT INTO {blocks} SELECT {stream}, last_number, "))
            .append(self.columns_of(block))
            .text(" FROM turn")
        } else {
            // MySQL cannot update one table and insert into another in one statement. LIMIT makes it lock the row first.
            Sql::new(format!("INSERT INTO {blocks} SELECT {stream}, MAX(number) + 1, "))
                .append(self.columns_of(block))
                .text(&format!(
                    " FROM (SELECT stream FROM {streams} WHERE stream = {stream} LIMIT 1 FOR UPDATE) turn \
                     STRAIGHT_JOIN {blocks} latest WHERE latest.stream = turn.stream AND number >= "
                ))
                .param(known.number)
                .text(" HAVING MAX(")
                .append(is_known)
                .text(") = 1 AND ")
                .append(fits("MAX(number)"))
        };
        Ok(self.session.execute(&sql).await? == 1)
    }

    /// Reads the blocks with the numbers `after..=last`. Leaves out the content of the block `after`.
    pub(super) async fn read(&mut self, stream: i64, after: i64, last: i64) -> Result<Vec<Block>, SqlError> {
        let sql = Sql::new("SELECT number, tag, written_ms, CASE WHEN number > ").param(after);
        let sql = sql
            .text(&format!(" THEN content END FROM {} WHERE stream = {stream}", self.session.table(BLOCKS)));
        let sql =
            sql.text(" AND number BETWEEN ").param(after).text(" AND ").param(last).text(" ORDER BY number");
        self.session.query(&sql).await?.into_iter().map(block_of).collect()
    }

    /// The last block of a stream.
    pub(super) async fn last(&mut self, stream: i64) -> Result<Option<BlockId>, SqlError> {
        let table = self.session.table(BLOCKS);
        let sql = Sql::new(format!(
            "SELECT number, tag FROM {table} WHERE stream = {stream} ORDER BY number DESC LIMIT 1"
        ));
        let row = self.session.query(&sql).await?.pop();
        row.map(|row| numbers(&row).map(|[number, tag]| BlockId { number, tag })).transpose()
    }

    /// Gives a block another content.
    pub(super) async fn overwrite(
        &mut self,
        stream: i64,
        id: BlockId,
        content: &[u8],
    ) -> Result<(), SqlError> {
        let sealed = self.cipher.seal(&place(stream, id.tag), content);
        let sql = Sql::new(format!("UPDATE {} SET size = ", self.session.table(BLOCKS)))
            .param(content.len() as i64);
        let sql = sql.text(", content = ").param(Value::Bytes(sealed)).text(" WHERE tag = ").param(id.tag);
        self.session.execute(&sql).await.map(drop)
    }

    /// Deletes the blocks up to a number, the oldest first and in small steps.
    pub(super) async fn delete_until(&mut self, stream: i64, last: i64) -> Result<(), SqlError> {
        let table = self.session.table(BLOCKS);
        let first = Sql::new(format!("SELECT MIN(number) FROM {table} WHERE stream = {stream}"));
        while let Some(first) = self.session.number(&first).await?.filter(|first| *first <= last) {
            let sql = Sql::new(format!("DELETE FROM {table} WHERE stream = {stream} AND number <= "));
            self.session.execute(&sql.param(last.min(first + DELETED_AT_ONCE))).await?;
            tokio::time::sleep(2 * BACKGROUND_PAUSE).await;
        }
        Ok(())
    }

    /// Deletes a stream. Its row goes last, so that an interrupted deletion stays visible.
    pub(super) async fn delete_stream(&mut self, stream: i64) -> Result<(), SqlError> {
        self.delete_until(stream, i64::MAX).await?;
        let sql = Sql::new(format!("DELETE FROM {} WHERE stream = {stream}", self.session.table(STREAMS)));
        self.session.execute(&sql).await.map(drop)
    }
}

/// What the content of a block is valid for.
fn place(stream: i64, tag: i64) -> String {
    format!("{stream} {tag}")
}

fn block_of(mut row: Row) -> Result<Block, SqlError> {
    let [number, tag, written_ms] = numbers(&row)?;
    let sealed = match row.pop() {
        Some(Value::Bytes(bytes)) => bytes,
        Some(Value::Text(text)) => text.into_owned().into_bytes(),
        _ => Vec::new(),
    };
    Ok(Block { id: BlockId { number, tag }, written_ms, sealed })
}
