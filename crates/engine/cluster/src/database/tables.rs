//! The log in SQL. `statements` has what a running node needs, and this file creates, rewrites and deletes
//! streams.
//!
//! One stream has the attempts, and one has the log. An erasure writes a new one that replaces the log.

mod statements;

use std::time::Duration;

use data_encoding::BASE64;
use dibs_keys::Cipher;
use dibs_sql::{Sql, SqlError, Value};
use uuid::Uuid;

use super::{
    schema::{self, BLOCKS, FORMAT, HEAD, STREAMS},
    session::{Database, Session, numbers},
    storage::{BlockId, Head, LogState, LogStorage, NewBlock},
};
use crate::ClusterError;

pub(super) const PRESSES_STREAM: i64 = 0;
/// No stream. Its row has the hash of the place that the head remembers, so that the tables need no new
/// column.
const PLACE_ROW: i64 = -1;
/// Likewise, for the server id of that place.
const SERVER_ID_ROW: i64 = -2;
/// The stream of a log before its first erasure. Later ones have higher numbers.
const FIRST_LOG_STREAM: i64 = 1;
/// Blocks that one statement deletes.
const DELETED_AT_ONCE: i64 = 1_000;
/// Pause between two statements of background work.
pub(super) const BACKGROUND_PAUSE: Duration = Duration::from_millis(100);

/// The tables of one log.
pub struct Tables {
    pub(super) session: Session,
    cipher: Cipher,
}

impl Tables {
    /// Connects on first use.
    pub fn new(database: &Database) -> Tables {
        let cipher = Cipher::new(&database.secret, "dibs shared log 1");
        Tables { session: database.session(), cipher }
    }

    /// Fails if the database has no log.
    pub(super) async fn head(&mut self) -> Result<Head, ClusterError> {
        self.find_head().await?.ok_or_else(|| ClusterError::NoLog(self.session.url().to_string()))
    }

    /// Creates an empty log. Returns that of another node if it was faster.
    pub async fn create(
        &mut self,
        log_id: Uuid,
        partitions: u32,
        state: LogState,
    ) -> Result<Head, ClusterError> {
        schema::create(&mut self.session).await.map_err(ClusterError::Tables)?;
        for stream in [PRESSES_STREAM, FIRST_LOG_STREAM] {
            self.create_stream(stream).await?;
        }
        let sql = Sql::new(format!(
            "INSERT INTO {} VALUES (1, {FORMAT}, {partitions}, {FIRST_LOG_STREAM}, {}, 0, '{log_id}')",
            self.session.table(HEAD),
            encode_state(state)
        ));
        self.session.execute(&sql).await?;
        self.head().await
    }

    /// Creates a stream, and returns its empty first block. `None` if the stream exists.
    pub(super) async fn create_stream(&mut self, stream: i64) -> Result<Option<BlockId>, SqlError> {
        let sql = Sql::new(format!("INSERT INTO {} VALUES ({stream}, 0)", self.session.table(STREAMS)));
        self.session.execute(&sql).await?;
        let first = NewBlock::new(stream, &[]);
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

    /// Time since the last replacement.
    pub(super) async fn replacement_age(&mut self) -> Result<Duration, SqlError> {
        let sql = format!("SELECT {} - replaced_ms FROM {}", self.session.now_ms(), self.session.table(HEAD));
        let ms = self.session.number(&Sql::new(sql)).await?;
        Ok(Duration::from_millis(ms.unwrap_or(0).max(0).cast_unsigned()))
    }

    /// Expression for the encrypted content of a block.
    fn encrypt(&self, stream: i64, tag: i64, content: &[u8]) -> Sql<'static> {
        let encrypted = self.cipher.seal(&place(stream, tag), content);
        match self.session.is_postgres() {
            true => Sql::default().param(Value::Bytes(encrypted)),
            // MySQL shows parameters in `information_schema.processlist`, and queries of it fail on bytes
            // that are not UTF-8.
            false => Sql::new("FROM_BASE64(").param(BASE64.encode(&encrypted)).text(")"),
        }
    }

    fn decrypt(&self, stream: i64, id: BlockId, encrypted: Vec<u8>) -> Result<Vec<u8>, ClusterError> {
        self.cipher.open(&place(stream, id.tag), encrypted).ok_or(match id.number {
            0 => ClusterError::OtherSecret,
            number => ClusterError::Damaged { stream, number },
        })
    }

    /// The values of `tag`, `written_ms`, `size` and `content`.
    fn columns_of(&self, block: &NewBlock) -> Sql<'static> {
        let sql = Sql::default().param(block.tag).text(&format!(", {}, ", self.session.now_ms()));
        sql.param(block.content.len() as i64).text(", ").append(self.encrypt(
            block.stream,
            block.tag,
            &block.content,
        ))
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
        let sql = Sql::new(format!("UPDATE {} SET size = ", self.session.table(BLOCKS)))
            .param(content.len() as i64);
        let sql = sql
            .text(", content = ")
            .append(self.encrypt(stream, id.tag, content))
            .text(" WHERE tag = ")
            .param(id.tag);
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

/// The value of the column `is_open`. This is a format.
fn encode_state(state: LogState) -> i64 {
    match state {
        LogState::Open { restored_ms } => restored_ms,
        LogState::Moved => 0,
        LogState::Incomplete { records } => -records,
    }
}

fn decode_state(is_open: i64) -> LogState {
    match is_open {
        1.. => LogState::Open { restored_ms: is_open },
        0 => LogState::Moved,
        ..0 => LogState::Incomplete { records: is_open.saturating_neg() },
    }
}
