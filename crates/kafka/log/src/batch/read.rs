//! Reads record batches and their records.

use dibs_model::Offset;

use super::{BatchError, BatchHeader, HEADER_BYTES, codec, compute_crc};

/// Iterates over consecutive batches. Checks the CRC of each batch, and stops after the first error.
#[derive(Clone, Debug)]
pub struct Batches<'a> {
    rest: &'a [u8],
}

impl<'a> Batches<'a> {
    /// `bytes` must start with a batch.
    pub fn new(bytes: &'a [u8]) -> Self {
        Batches { rest: bytes }
    }
}

impl<'a> Iterator for Batches<'a> {
    type Item = Result<Batch<'a>, BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.rest.is_empty() {
            return None;
        }
        let batch = Batch::parse(self.rest);
        self.rest = match &batch {
            Ok(batch) => &self.rest[batch.bytes.len()..],
            Err(_) => &[],
        };
        Some(batch)
    }
}

/// A complete batch with a valid CRC.
#[derive(Clone, Copy, Debug)]
pub struct Batch<'a> {
    /// The parsed header.
    pub header: BatchHeader,
    /// All bytes of the batch, including the header.
    pub bytes: &'a [u8],
}

impl<'a> Batch<'a> {
    /// Parses the batch at the start of `bytes`. Ignores the bytes after it.
    pub fn parse(bytes: &'a [u8]) -> Result<Batch<'a>, BatchError> {
        let header = BatchHeader::parse(bytes)?;
        let Some(bytes) = bytes.get(..header.size()) else {
            return Err(BatchError::Truncated { need: header.size(), have: bytes.len() });
        };
        let found = compute_crc(bytes);
        if found != header.crc {
            return Err(BatchError::Crc { expected: header.crc, found });
        }
        Ok(Batch { header, bytes })
    }

    /// Iterates over uncompressed records. Fails if they are compressed.
    pub fn records(&self) -> Result<Records<'a>, BatchError> {
        match self.header.compression() {
            0 => Ok(Records::new(self.header, &self.bytes[HEADER_BYTES..])),
            codec => Err(BatchError::Compressed(codec)),
        }
    }

    /// Iterates over the records. Compressed records are decompressed into `buffer`, which is overwritten.
    pub fn records_in<'b>(&self, buffer: &'b mut Vec<u8>) -> Result<Records<'b>, BatchError>
    where
        'a: 'b,
    {
        match self.header.compression() {
            0 => self.records(),
            codec => {
                buffer.clear();
                codec::unpack(codec, &self.bytes[HEADER_BYTES..], buffer)?;
                Ok(Records::new(self.header, buffer))
            }
        }
    }

    /// Checks the format of all records. Skips compressed ones.
    pub fn check_records(&self) -> Result<(), BatchError> {
        if self.header.compression() != 0 {
            return Ok(());
        }
        self.records()?.try_for_each(|record| record.map(drop))
    }

    /// Offset and timestamp of the first record at `from` or later whose timestamp is `timestamp` (ms) or
    /// later.
    pub fn find_time(
        &self,
        timestamp: i64,
        from: Offset,
        buffer: &mut Vec<u8>,
    ) -> Result<Option<(Offset, i64)>, BatchError> {
        if self.header.is_log_append_time() && self.header.is_dense() {
            let offset = self.header.base_offset.max(from);
            let found = self.header.max_timestamp >= timestamp && offset <= self.header.last_offset();
            return Ok(found.then_some((offset, self.header.max_timestamp)));
        }
        for record in self.records_in(buffer)? {
            let record = record?;
            if record.offset >= from && record.timestamp >= timestamp {
                return Ok(Some((record.offset, record.timestamp)));
            }
        }
        Ok(None)
    }
}

/// A record, borrowed from its batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Record<'a> {
    /// Offset in the partition.
    pub offset: Offset,
    /// Timestamp in ms, set by the producer or, with `LogAppendTime`, by the log.
    pub timestamp: i64,
    /// The record's key.
    pub key: Option<&'a [u8]>,
    /// The record's value. `None` is a tombstone.
    pub value: Option<&'a [u8]>,
    /// The record's headers.
    pub headers: Headers<'a>,
}

/// The headers of a record. They are decoded on iteration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Headers<'a> {
    count: usize,
    bytes: &'a [u8],
}

impl<'a> Headers<'a> {
    /// Number of headers.
    pub fn len(&self) -> usize {
        self.count
    }

    /// Whether the record has no headers.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// The encoded headers, without their number.
    pub fn as_bytes(&self) -> &'a [u8] {
        self.bytes
    }

    /// Iterates over the headers. Stops at the first invalid one.
    pub fn iter(&self) -> impl Iterator<Item = Header<'a>> + use<'a> {
        let mut reader = Reader(self.bytes);
        (0..self.count).map_while(move |_| reader.header().ok())
    }
}

/// One header of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header<'a> {
    /// The header's name.
    pub name: &'a str,
    /// The header's value.
    pub value: Option<&'a [u8]>,
}

/// Iterates over the records of a batch. Stops after the first error.
#[derive(Clone, Debug)]
pub struct Records<'a> {
    header: BatchHeader,
    reader: Reader<'a>,
    index: usize,
    /// Smallest valid offset of the next record, relative to the base offset.
    next_delta: i64,
}

impl<'a> Records<'a> {
    fn new(header: BatchHeader, bytes: &'a [u8]) -> Self {
        Records { header, reader: Reader(bytes), index: 0, next_delta: 0 }
    }
}

impl<'a> Iterator for Records<'a> {
    type Item = Result<Record<'a>, BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        let count = self.header.records_count as usize;
        if self.index >= count {
            return None;
        }
        let index = self.index;
        self.index += 1;
        let record = self.reader.record(&self.header, &mut self.next_delta).and_then(|record| {
            let has_rest = index + 1 == count && !self.reader.0.is_empty();
            if has_rest { Err("bytes after the last record") } else { Ok(record) }
        });
        if record.is_err() {
            self.index = count;
        }
        Some(record.map_err(|what| BatchError::Record { index, what }))
    }
}

/// Decodes fields from the remaining bytes.
#[derive(Clone, Debug)]
struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    /// Decodes and checks the next record. `next_delta` is its smallest valid offset delta, and is advanced.
    fn record(&mut self, header: &BatchHeader, next_delta: &mut i64) -> Result<Record<'a>, &'static str> {
        let length = usize::try_from(self.varint()?).map_err(|_| "a negative length")?;
        let mut body = Reader(self.take(length)?);

        // The record's attributes, which Kafka does not use.
        body.take(1)?;
        let timestamp_delta = body.varint()?;
        let offset_delta = body.varint()?;
        if offset_delta < *next_delta || offset_delta > i64::from(header.last_offset_delta) {
            return Err("an offset out of order");
        }
        *next_delta = offset_delta + 1;

        let key = body.field()?;
        let value = body.field()?;

        // The headers stay encoded. They are only checked here.
        let count = usize::try_from(body.varint()?).map_err(|_| "a negative number of headers")?;
        let headers = Headers { count, bytes: body.0 };
        for _ in 0..count {
            body.header()?;
        }
        if !body.0.is_empty() {
            return Err("more bytes than its fields");
        }

        let timestamp = if header.is_log_append_time() {
            header.max_timestamp
        } else {
            header.base_timestamp.wrapping_add(timestamp_delta)
        };
        Ok(Record { offset: header.base_offset + offset_delta as u64, timestamp, key, value, headers })
    }

    fn header(&mut self) -> Result<Header<'a>, &'static str> {
        let name = self.field()?.ok_or("a header without a name")?;
        let name = std::str::from_utf8(name).map_err(|_| "a header's name that is not UTF-8")?;
        Ok(Header { name, value: self.field()? })
    }

    fn field(&mut self) -> Result<Option<&'a [u8]>, &'static str> {
        match self.varint()? {
            -1 => Ok(None),
            length => self.take(usize::try_from(length).map_err(|_| "a negative length")?).map(Some),
        }
    }

    fn take(&mut self, n: usize) -> Result<&'a [u8], &'static str> {
        let (taken, rest) = self.0.split_at_checked(n).ok_or("fewer bytes than its length")?;
        self.0 = rest;
        Ok(taken)
    }

    fn varint(&mut self) -> Result<i64, &'static str> {
        let mut value = 0_u64;
        for (i, &byte) in self.0.iter().take(10).enumerate() {
            value |= u64::from(byte & 0x7f) << (7 * i);
            if byte & 0x80 == 0 {
                self.0 = &self.0[i + 1..];
                return Ok((value >> 1) as i64 ^ -((value & 1) as i64));
            }
        }
        Err("an integer without an end")
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::batch::{BatchBuilder, set_crc};

    fn sample() -> Vec<u8> {
        let mut builder = BatchBuilder::new();
        builder.push(Some(b"a"), Some(b"1"));
        builder.push_with(
            None,
            None,
            &[Header { name: "h", value: None }, Header { name: "i", value: Some(b"x") }],
        );
        builder.finish(77)
    }

    #[test]
    fn batches_return_the_records_and_headers_that_were_pushed() {
        let bytes = [sample(), sample()].concat();
        let batches: Vec<_> = Batches::new(&bytes).collect::<Result<_, _>>().unwrap();
        assert_eq!(batches.len(), 2);
        let records: Vec<_> = batches[0].records().unwrap().collect::<Result<_, _>>().unwrap();
        assert_eq!((records[0].offset, records[0].timestamp, records[0].key), (0, 77, Some(&b"a"[..])));
        assert_eq!(records[1].value, None);
        let headers: Vec<_> = records[1].headers.iter().collect();
        assert_eq!(headers, [Header { name: "h", value: None }, Header { name: "i", value: Some(b"x") }]);
    }

    #[test]
    fn every_changed_bit_and_missing_byte_is_detected() {
        let good = sample();
        // The CRC covers neither the base offset nor the leader epoch. The log checks the offset itself.
        for at in (8..12).chain(16..good.len()) {
            for bit in 0..8 {
                let mut bad = good.clone();
                bad[at] ^= 1 << bit;
                assert!(Batch::parse(&bad).is_err(), "bit {bit} of byte {at}");
            }
        }
        for cut in 0..good.len() {
            assert_matches!(Batch::parse(&good[..cut]), Err(BatchError::Truncated { .. }));
        }
    }

    #[test]
    fn invalid_records_are_errors_and_cause_no_panic() {
        let good = sample();
        for at in HEADER_BYTES..good.len() {
            for byte in 0..=255 {
                let mut bad = good.clone();
                bad[at] = byte;
                let crc = compute_crc(&bad);
                bad[17..21].copy_from_slice(&crc.to_be_bytes());
                let _ = Batch::parse(&bad).unwrap().check_records();
            }
        }
        let mut bad = good.clone();
        bad[22] |= 4;
        let crc = compute_crc(&bad);
        bad[17..21].copy_from_slice(&crc.to_be_bytes());
        assert_eq!(Batch::parse(&bad).unwrap().records().unwrap_err(), BatchError::Compressed(4));
        assert_eq!(
            Batch::parse(&bad).unwrap().records_in(&mut Vec::new()).unwrap_err(),
            BatchError::Packed(4)
        );
    }

    #[test]
    fn find_time_returns_the_exact_record_with_every_codec() {
        for codec in 0..=4 {
            let mut builder = BatchBuilder::new();
            for (i, time) in [500, 300, 700, 600].into_iter().enumerate() {
                builder.push_at(time, Some(&[i as u8]), Some(b"value"));
            }
            let bytes = builder.finish_with(codec).unwrap();
            let batch = Batch::parse(&bytes).unwrap();
            assert_eq!((batch.header.compression(), batch.header.max_timestamp), (codec, 700));
            let mut buffer = Vec::new();
            let times: Vec<_> =
                batch.records_in(&mut buffer).unwrap().map(|r| r.unwrap().timestamp).collect();
            assert_eq!(times, [500, 300, 700, 600]);
            let mut find = |time, from| batch.find_time(time, from, &mut buffer).unwrap();
            assert_eq!(find(0, 0), Some((0, 500)));
            assert_eq!(find(501, 0), Some((2, 700)));
            assert_eq!(find(501, 3), Some((3, 600)));
            assert_eq!(find(701, 0), None);
        }
    }

    #[test]
    fn compacted_batches_may_have_offset_gaps_at_the_end() {
        let mut bytes = sample();
        // Compaction can remove the last records and keep the last offset.
        bytes[26] = 9;
        set_crc(&mut bytes);
        let batch = Batch::parse(&bytes).unwrap();
        assert!(!batch.header.is_dense());
        assert_eq!(batch.header.next_offset(), 10);
        let offsets: Vec<_> = batch.records().unwrap().map(|r| r.unwrap().offset).collect();
        assert_eq!(offsets, [0, 1]);
        bytes[26] = 0;
        set_crc(&mut bytes);
        assert!(Batch::parse(&bytes).is_err(), "fewer offsets than records");
    }
}
