//! The end of the log as a shared ledger keeps it: pieces of whole batches, compressed and encrypted
//! (docs/decisions/0040).

use std::{io, ops::Range, sync::Arc};

use data_encoding::BASE64;
use dibs_keys::{Cipher, Secret};
use dibs_ledger::{Ledger, LedgerError, Piece, Pieces, Track};
use dibs_log::{
    PartitionLog, Store,
    batch::{BatchHeader, Batches},
    folder::TAIL_KEY_FILE,
    records::{CHUNK_BYTES, RecordError},
};
use dibs_model::Offset;

use super::identity::CompareError;
use crate::{
    clock::real_now,
    storage::topics::{CLAIMS_TOPIC, CODES_TOPIC, SETTINGS_TOPIC},
};

/// Days after which the ledger deletes a piece. This is long enough to bring a monthly backup up to date.
pub const KEPT_DAYS: u32 = 35;

/// Makes and opens the pieces of one installation.
pub struct Tail {
    key: Secret,
    cipher: Cipher,
    /// Number of erasures that the log has gone through.
    pub erasures: u64,
}

/// The logs whose ends a ledger keeps. A record refers only to earlier logs of this list.
pub fn vital_logs(store: &Store) -> Vec<Arc<PartitionLog>> {
    let topics = [SETTINGS_TOPIC, CODES_TOPIC, CLAIMS_TOPIC].into_iter().filter_map(|name| store.topic(name));
    topics.flat_map(|topic| topic.partitions().to_vec()).collect()
}

/// The logs that claims refer to. A ledger must get their records before those claims.
pub fn settings_and_codes(store: &Store) -> Vec<Arc<PartitionLog>> {
    vital_logs(store).into_iter().filter(|log| log.topic() != CLAIMS_TOPIC).collect()
}

/// The track with the records of a log.
pub fn track_of(log: &PartitionLog) -> Track {
    Track { topic: log.topic().into(), partition: log.partition() }
}

/// The track that has one piece for each erasure. Its end is the number of the erasure.
pub fn erasures_track() -> Track {
    Track { topic: "erasures".into(), partition: 0 }
}

/// Reads the last piece of a track.
pub async fn last_piece<L: Ledger>(ledger: &L, track: &Track) -> Result<Option<Piece>, LedgerError> {
    Ok(ledger.pieces(track, Pieces::Last).await?.pop())
}

impl Tail {
    /// The tail of the installation with this secret.
    pub fn new(secret: &Secret, erasures: u64) -> Tail {
        Tail::with_key(Secret::new(secret.derive("dibs log tail 1", "")), erasures)
    }

    fn with_key(key: Secret, erasures: u64) -> Tail {
        Tail { cipher: Cipher::new(&key, "cipher"), key, erasures }
    }

    /// The tail of a data directory. `None` if its ledger keeps none.
    pub fn load(store: &Store, erasures: u64) -> io::Result<Option<Tail>> {
        let Some(text) = store.get(TAIL_KEY_FILE)? else { return Ok(None) };
        let key = Secret::from_hex(&String::from_utf8_lossy(&text));
        let key = key
            .ok_or_else(|| io::Error::other(format!("{TAIL_KEY_FILE} is damaged. Start the server once")))?;
        Ok(Some(Tail::with_key(key, erasures)))
    }

    /// Lets the data directory remember that its ledger keeps this tail.
    pub fn save(&self, store: &Store) -> io::Result<()> {
        let text = self.key.to_hex().into_bytes();
        if store.get(TAIL_KEY_FILE)?.as_ref() == Some(&text) {
            Ok(())
        } else {
            store.put_file(TAIL_KEY_FILE, &text)
        }
    }

    /// Recognises a user id without containing it.
    pub fn digest(&self, user: &str) -> String {
        data_encoding::HEXLOWER.encode(&self.key.derive("erased user", user)[..16])
    }

    /// Makes a piece of any bytes.
    pub fn seal(&self, track: &Track, offsets: Range<Offset>, bytes: &[u8]) -> Piece {
        let sealed = self.cipher.seal(&place_of(track, &offsets, self.erasures), bytes);
        Piece {
            offsets,
            erasures: self.erasures,
            written_at: real_now(),
            content: BASE64.encode(&sealed).into(),
        }
    }

    /// Returns the bytes of a piece. `None` if it was changed or moved, or belongs to another installation.
    pub fn open(&self, track: &Track, piece: &Piece) -> Option<Vec<u8>> {
        let sealed = BASE64.decode(piece.content.as_bytes()).ok()?;
        self.cipher.open(&place_of(track, &piece.offsets, piece.erasures), sealed)
    }

    /// Makes a piece of the first batches with these committed offsets. It has about a megabyte at most.
    pub fn cut(&self, log: &PartitionLog, offsets: Range<Offset>) -> Result<Piece, RecordError> {
        let mut bytes = Vec::new();
        let covered = read(log, offsets, CHUNK_BYTES, &mut bytes)?;
        Ok(self.seal(&track_of(log), covered, &bytes))
    }

    /// Makes one piece of all batches with these committed offsets.
    pub fn cut_whole(&self, log: &PartitionLog, offsets: Range<Offset>) -> Result<Piece, RecordError> {
        let mut bytes = Vec::new();
        let mut covered = read(log, offsets.clone(), CHUNK_BYTES, &mut bytes)?;
        while covered.end < offsets.end {
            covered.end = read(log, covered.end..offsets.end, CHUNK_BYTES, &mut bytes)?.end;
        }
        Ok(self.seal(&track_of(log), covered, &bytes))
    }

    /// Whether the ledger's track of a log has records that the log lacks.
    pub async fn has_foreign_records<L: Ledger>(
        &self,
        log: &PartitionLog,
        ledger: &L,
    ) -> Result<bool, CompareError> {
        let Some(last) = last_piece(ledger, &track_of(log)).await? else { return Ok(false) };
        Ok(!self.is_in(log, &last)?)
    }

    /// Whether a log has the last batch of a piece, and so everything before it.
    pub fn is_in(&self, log: &PartitionLog, piece: &Piece) -> Result<bool, RecordError> {
        let bytes = self.open(&track_of(log), piece).unwrap_or_default();
        match Batches::new(&bytes).flatten().last() {
            Some(last) => self.has_batch(log, piece, &last.header),
            None => Ok(false),
        }
    }

    /// Whether a log has this batch of a piece. An erasure changes its checksum.
    pub fn has_batch(
        &self,
        log: &PartitionLog,
        piece: &Piece,
        batch: &BatchHeader,
    ) -> Result<bool, RecordError> {
        if batch.next_offset() > log.high_watermark() {
            return Ok(false);
        }
        let mut bytes = Vec::new();
        let offsets = read(log, batch.base_offset..batch.next_offset(), 1, &mut bytes)?;
        let is_same = |own: BatchHeader| {
            own.max_timestamp == batch.max_timestamp
                && (own.crc == batch.crc || piece.erasures != self.erasures)
        };
        Ok(offsets == (batch.base_offset..batch.next_offset())
            && BatchHeader::parse(&bytes).is_ok_and(is_same))
    }
}

/// The associated data of a piece's encryption. It binds the piece to its track, offsets and number of
/// erasures.
fn place_of(track: &Track, offsets: &Range<Offset>, erasures: u64) -> String {
    format!("{} {} {} {} {erasures}", track.topic, track.partition, offsets.start, offsets.end)
}

/// Appends at least one batch to `bytes`, and returns the offsets of the new ones.
fn read(
    log: &PartitionLog,
    Range { start, end }: Range<Offset>,
    max_bytes: usize,
    bytes: &mut Vec<u8>,
) -> Result<Range<Offset>, RecordError> {
    let before = bytes.len();
    let topic = || log.topic().to_owned();
    let partition = log.partition();
    log.read_until(start, end, max_bytes, bytes).map_err(|source| RecordError::Log {
        topic: topic(),
        partition,
        offset: start,
        source,
    })?;
    let damaged = |source| RecordError::Damaged { topic: topic(), partition, offset: start, source };
    let first = BatchHeader::parse(&bytes[before..]).map_err(damaged)?;
    let last = Batches::new(&bytes[before..]).try_fold(first, |_, batch| batch.map(|batch| batch.header));
    Ok(first.base_offset..last.map_err(damaged)?.next_offset())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_piece_opens_only_unchanged_at_its_place_and_with_its_secret() {
        let (tail, track) = (Tail::new(&Secret::new([1; 32]), 0), erasures_track());
        let piece = tail.seal(&track, 3..5, b"records");
        assert_eq!(tail.open(&track, &piece).unwrap(), b"records");
        assert_eq!(Tail::new(&Secret::new([2; 32]), 0).open(&track, &piece), None);
        assert_eq!(tail.open(&Track { partition: 1, ..track.clone() }, &piece), None);
        let contents = [String::new(), "?".into(), format!("AAAA{}", piece.content)];
        let changed = contents.map(|content| Piece { content: content.into(), ..piece.clone() });
        let moved = [Piece { offsets: 2..5, ..piece.clone() }, Piece { erasures: 1, ..piece.clone() }];
        assert!(changed.iter().chain(&moved).all(|other| tail.open(&track, other).is_none()));
    }
}
