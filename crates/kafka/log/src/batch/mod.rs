//! Record batches in version 2 of Kafka's format (KIP-98). A batch has a header of 61 bytes, followed by its
//! records.
//!
//! ```text
//!  0 base offset       i64    17 CRC-32C from 21  u32    43 producer id     i64
//!  8 length from 12 on i32    21 attributes       i16    51 producer epoch  i16
//! 12 leader epoch      i32    23 last offset delta i32   53 base sequence   i32
//! 16 magic = 2         i8     27 base timestamp   i64    57 records         i32
//!                             35 max timestamp    i64    61 records…
//! ```

mod build;
mod codec;
mod convert;
mod dead_letter;
mod read;

#[cfg(test)]
pub(crate) use build::set_crc;
pub use build::{BatchBuilder, set_append_time, set_base_offset, set_producer};
pub(crate) use build::{
    open_batch, put_record, rebuild, recompress, record_size, seal_batch, set_max_timestamp, stamp_batch,
};
pub use codec::MAX_UNPACKED_BYTES;
pub use convert::{COPY_HEADER, Replacement};
pub use dead_letter::{DEAD_LETTER_RETENTION, DEAD_LETTER_SUFFIX, Failure, ORIGINAL_OFFSET};
pub use read::{Batch, Batches, Header, Headers, Record, Records};

use dibs_model::Offset;

/// Size of the batch header, in bytes.
pub const HEADER_BYTES: usize = 61;
/// Position after the length field. The length counts the bytes from here on.
pub const LENGTH_OFFSET: usize = 12;
/// Position of the first byte that the CRC covers.
const CRC_FROM: usize = 21;
/// Attribute bit: the log has set the timestamps, not the producer.
const LOG_APPEND_TIME: i16 = 1 << 3;
/// Attribute bit: the batch belongs to a transaction.
const TRANSACTIONAL: i16 = 1 << 4;
/// Attribute bit: the batch contains a transaction marker.
const CONTROL: i16 = 1 << 5;
/// Attribute bit: the base timestamp is the delete horizon (KIP-534).
const DELETE_HORIZON: i16 = 1 << 6;

/// Why bytes are not a valid record batch, or why its records cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BatchError {
    /// The batch is incomplete.
    #[error("the batch needs {need} bytes, but has {have}")]
    Truncated {
        /// Number of bytes that the batch needs.
        need: usize,
        /// Number of available bytes.
        have: usize,
    },
    /// The batch has another version than 2.
    #[error("magic {0} is not supported, only 2")]
    Magic(i8),
    /// The length field is too small for the header, or too large for any batch.
    #[error("invalid length {0}")]
    Length(i32),
    /// The CRC does not match, so the bytes have changed.
    #[error("the CRC-32C is {found:08x}, but the header contains {expected:08x}")]
    Crc {
        /// CRC in the header.
        expected: u32,
        /// CRC of the bytes.
        found: u32,
    },
    /// The header contains invalid offsets or an invalid number of records.
    #[error("{0}")]
    Header(&'static str),
    /// The batch is valid, but its offset does not follow that of the previous batch. The CRC does not cover
    /// the base offset, so this is checked separately.
    #[error("a batch with offset {0} is in the wrong place")]
    Misplaced(Offset),
    /// The records are compressed with this codec: 1 gzip, 2 snappy, 3 lz4, 4 zstd. Use [`Batch::records_in`]
    /// to read them.
    #[error("the records are compressed with codec {0}")]
    Compressed(u8),
    /// The codec's number is unknown.
    #[error("codec {0} is unknown")]
    Codec(u8),
    /// The records cannot be decompressed with this codec, or exceed [`MAX_UNPACKED_BYTES`].
    #[error("the records cannot be decompressed with codec {0}, or exceed 64 MiB")]
    Packed(u8),
    /// A record is invalid.
    #[error("record {index}: {what}")]
    Record {
        /// Index of the record in the batch, from 0.
        index: usize,
        /// Description of the error.
        what: &'static str,
    },
}

/// The header of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchHeader {
    /// Offset of the first record.
    pub base_offset: Offset,
    /// Size of the batch minus 12, in bytes.
    pub batch_length: i32,
    /// Epoch of the leader that appended the batch. Dibs writes 0.
    pub partition_leader_epoch: i32,
    /// Version of the format. Always 2.
    pub magic: i8,
    /// CRC-32C of all bytes from the attributes on.
    pub crc: u32,
    /// Bits: 0–2 codec, 3 timestamp type, 4 transactional, 5 control, 6 delete horizon.
    pub attributes: i16,
    /// Last offset minus base offset.
    pub last_offset_delta: i32,
    /// Base of the records' relative timestamps, in ms. See also [`BatchHeader::delete_horizon`].
    pub base_timestamp: i64,
    /// Largest timestamp of the records, in ms. With `LogAppendTime`, the time of the commit.
    pub max_timestamp: i64,
    /// Id of the idempotent producer, or −1.
    pub producer_id: i64,
    /// Epoch of the producer, or −1.
    pub producer_epoch: i16,
    /// Sequence number of the first record, or −1.
    pub base_sequence: i32,
    /// Number of records. After compaction it can be less than the number of offsets, even 0.
    pub records_count: i32,
}

impl BatchHeader {
    /// Parses the header at the start of `bytes`. Checks the magic, the length, the offsets and the number of
    /// records, but not the CRC.
    pub fn parse(bytes: &[u8]) -> Result<BatchHeader, BatchError> {
        if bytes.len() < HEADER_BYTES {
            return Err(BatchError::Truncated { need: HEADER_BYTES, have: bytes.len() });
        }
        let header = BatchHeader {
            base_offset: u64::from_be_bytes(array(bytes, 0)),
            batch_length: i32::from_be_bytes(array(bytes, 8)),
            partition_leader_epoch: i32::from_be_bytes(array(bytes, 12)),
            magic: bytes[16] as i8,
            crc: u32::from_be_bytes(array(bytes, 17)),
            attributes: i16::from_be_bytes(array(bytes, 21)),
            last_offset_delta: i32::from_be_bytes(array(bytes, 23)),
            base_timestamp: i64::from_be_bytes(array(bytes, 27)),
            max_timestamp: i64::from_be_bytes(array(bytes, 35)),
            producer_id: i64::from_be_bytes(array(bytes, 43)),
            producer_epoch: i16::from_be_bytes(array(bytes, 51)),
            base_sequence: i32::from_be_bytes(array(bytes, 53)),
            records_count: i32::from_be_bytes(array(bytes, 57)),
        };
        header.check()?;
        Ok(header)
    }

    fn check(&self) -> Result<(), BatchError> {
        if self.magic != 2 {
            return Err(BatchError::Magic(self.magic));
        }
        if self.batch_length < (HEADER_BYTES - LENGTH_OFFSET) as i32 {
            return Err(BatchError::Length(self.batch_length));
        }
        if self.base_offset > i64::MAX as u64 - i32::MAX as u64 {
            return Err(BatchError::Header("a negative base offset"));
        }
        if self.records_count < 0 || self.last_offset_delta < 0 {
            return Err(BatchError::Header("a negative number of records"));
        }
        if self.last_offset_delta < self.records_count - 1 {
            return Err(BatchError::Header("a last offset that does not go with the number of records"));
        }
        Ok(())
    }

    /// Whether every offset has a record. Compaction can leave gaps, producers cannot.
    pub fn is_dense(&self) -> bool {
        self.records_count == self.last_offset_delta + 1
    }

    /// Size of the batch in bytes, including the header.
    pub fn size(&self) -> usize {
        self.batch_length as usize + LENGTH_OFFSET
    }

    /// Offset of the last record.
    pub fn last_offset(&self) -> Offset {
        self.base_offset + self.last_offset_delta as u64
    }

    /// Offset after the last record.
    pub fn next_offset(&self) -> Offset {
        self.last_offset() + 1
    }

    /// Codec of the records: 0 none, 1 gzip, 2 snappy, 3 lz4, 4 zstd.
    pub fn compression(&self) -> u8 {
        (self.attributes & 0x07) as u8
    }

    /// Whether all records have the time of their commit as timestamp.
    pub fn is_log_append_time(&self) -> bool {
        self.attributes & LOG_APPEND_TIME != 0
    }

    /// Whether the batch belongs to a transaction.
    pub fn is_transactional(&self) -> bool {
        self.attributes & TRANSACTIONAL != 0
    }

    /// Whether the batch contains a transaction marker instead of data.
    pub fn is_control(&self) -> bool {
        self.attributes & CONTROL != 0
    }

    /// Time (ms) from which compaction may drop the batch's tombstones or marker (KIP-534). `None` before the
    /// first compaction.
    pub fn delete_horizon(&self) -> Option<i64> {
        (self.attributes & DELETE_HORIZON != 0).then_some(self.base_timestamp)
    }

    /// Sequence number of the last record, or −1.
    pub fn last_sequence(&self) -> i32 {
        if self.base_sequence < 0 { -1 } else { add_sequence(self.base_sequence, self.last_offset_delta) }
    }
}

/// Adds to a sequence number. After `i32::MAX` comes 0.
pub(crate) fn add_sequence(sequence: i32, records: i32) -> i32 {
    ((i64::from(sequence) + i64::from(records)) & i64::from(i32::MAX)) as i32
}

/// Computes the CRC-32C of a whole batch.
pub(crate) fn compute_crc(batch: &[u8]) -> u32 {
    crc32c::crc32c(&batch[CRC_FROM..])
}

fn array<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    let mut array = [0; N];
    array.copy_from_slice(&bytes[at..at + N]);
    array
}
