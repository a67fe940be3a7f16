//! The end of the log, which a ledger stores for a standby and cannot read (docs/decisions/0040).

use std::ops::Range;

use dibs_model::{Offset, Partition, Timestamp};
use dibs_sql::{Dialect, TextRow};

use crate::error::LedgerError;

pub(crate) const TABLE: &str = "log_tail";
/// The track whose last piece ends at [`crate::LedgerBatch::earlier_rows_end`].
pub const EARLIER_ROWS: &str = "earlier-rows";
const COLUMNS: &str = "to_offset, from_offset, erasures, written_ms, content";
/// Maximum number of pieces in one response. Each can have a megabyte.
const PAGE: u32 = 32;

/// A partition of a topic, or another sequence of pieces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Track {
    /// Its name.
    pub topic: Box<str>,
    /// Its number.
    pub partition: Partition,
}

/// Consecutive records. Pieces of one track can overlap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Piece {
    /// Their offsets. The end identifies the piece in its track.
    pub offsets: Range<Offset>,
    /// Number of erasures that the log had gone through.
    pub erasures: u64,
    /// When it was made, by the machine's clock.
    pub written_at: Timestamp,
    /// The records, as ASCII text.
    pub content: Box<str>,
}

/// Selects pieces of a track.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pieces {
    /// The last one.
    Last,
    /// The first pieces that end after an offset, in their order. For the next page, pass the end of the last
    /// one.
    After {
        /// The offset.
        offset: Offset,
        /// Leaves out the pieces with fewer [erasures](Piece::erasures).
        min_erasures: u64,
    },
}

/// A change of a track.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TailChange {
    /// Adds a piece, or replaces the one with the same end.
    Put(Piece),
    /// Deletes the pieces that end before an offset and were written before a time.
    Delete(Offset, Timestamp),
}

impl TailChange {
    /// Empties a track.
    pub const DELETE_ALL: TailChange = TailChange::Delete(Offset::MAX, Timestamp::NEVER);
}

/// Databases store signed numbers.
fn signed(number: u64) -> i64 {
    number.try_into().unwrap_or(i64::MAX)
}

impl Track {
    fn condition(&self, dialect: Dialect) -> String {
        format!("topic = {} AND log_partition = {}", dialect.quote_text(&self.topic), self.partition)
    }

    /// The query whose rows [`Piece::of_row`] reads. `table` is the quoted name of [`TABLE`].
    pub(crate) fn query(&self, which: Pieces, dialect: Dialect, table: &str) -> String {
        let rest = match which {
            Pieces::Last => "ORDER BY to_offset DESC LIMIT 1".to_owned(),
            Pieces::After { offset, min_erasures } => {
                let offset = signed(offset);
                let erasures = signed(min_erasures);
                format!("AND to_offset > {offset} AND erasures >= {erasures} ORDER BY to_offset LIMIT {PAGE}")
            }
        };
        format!("SELECT {COLUMNS} FROM {table} WHERE {} {rest}", self.condition(dialect))
    }

    /// The statement that makes a change.
    pub(crate) fn statement(&self, change: &TailChange, dialect: Dialect, table: &str) -> String {
        match change {
            TailChange::Delete(end, time) => {
                let track = self.condition(dialect);
                let end = signed(*end);
                format!("DELETE FROM {table} WHERE {track} AND to_offset < {end} AND written_ms < {}", time.0)
            }
            TailChange::Put(piece) => self.upsert(piece, dialect, table),
        }
    }

    fn upsert(&self, piece: &Piece, dialect: Dialect, table: &str) -> String {
        // The first column is part of the key.
        let replaced = COLUMNS.split(", ").skip(1);
        let if_exists = if dialect.is_mysql() {
            let assignments = Vec::from_iter(replaced.map(|name| format!("{name} = VALUES({name})")));
            format!("ON DUPLICATE KEY UPDATE {}", assignments.join(", "))
        } else {
            let assignments = Vec::from_iter(replaced.map(|name| format!("{name} = excluded.{name}")));
            format!("ON CONFLICT (topic, log_partition, to_offset) DO UPDATE SET {}", assignments.join(", "))
        };

        let Piece { offsets: Range { start, end }, erasures, written_at: Timestamp(time), content } = piece;
        let topic = dialect.quote_text(&self.topic);
        let partition = self.partition;
        let content = dialect.quote_text(content);
        format!(
            "INSERT INTO {table} (topic, log_partition, {COLUMNS}) \
             VALUES ({topic}, {partition}, {end}, {start}, {erasures}, {time}, {content}) {if_exists}"
        )
    }
}

impl Piece {
    pub(crate) fn of_row(row: TextRow) -> Result<Piece, LedgerError> {
        let read = || {
            let [to, from, erasures, time, content] = row.try_into().ok()?;
            let number = |text: Option<String>| text?.parse::<u64>().ok();
            Some(Piece {
                offsets: number(from)?..number(to)?,
                erasures: number(erasures)?,
                written_at: Timestamp(time?.parse().ok()?),
                content: content?.into(),
            })
        };
        read().ok_or_else(|| LedgerError::Broken(format!("a row of {TABLE} has an unexpected value").into()))
    }
}
