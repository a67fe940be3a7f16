//! A partition of `dibs.sagas` in memory.

use dibs_client::batch::{Batch, BatchBuilder, Header, Record};
use dibs_saga::{LogRecord, Machine, parse_definitions};

/// Record batches as Kafka has them.
#[derive(Default)]
pub(crate) struct Log {
    /// One batch for each record.
    batches: Vec<Vec<u8>>,
    /// Offset of the first batch that was not deleted.
    start: usize,
}

impl Log {
    /// Appends a record with a timestamp in ms, and returns its offset.
    pub(crate) fn append(&mut self, time: u64, record: &LogRecord) -> u64 {
        let headers: Vec<Header<'_>> =
            record.headers.iter().map(|(name, value)| Header { name, value: Some(value) }).collect();
        let mut builder = BatchBuilder::new();
        builder.push_at_with(time as i64, Some(&record.key), Some(&record.value), &headers);
        let mut batch = builder.finish(0);
        let offset = self.end();
        batch[..8].copy_from_slice(&offset.to_be_bytes());
        self.batches.push(batch);
        offset
    }

    /// Offset after the last record.
    pub(crate) fn end(&self) -> u64 {
        (self.start + self.batches.len()) as u64
    }

    /// Deletes all records before an offset.
    pub(crate) fn delete(&mut self, before: u64) {
        self.batches.drain(..before as usize - self.start);
        self.start = before as usize;
    }

    /// Calls `each` with up to `count` records from an offset on. Panics if they were deleted.
    pub(crate) fn read(&self, from: u64, count: usize, mut each: impl FnMut(&Record<'_>)) {
        for bytes in self.batches[from as usize - self.start..].iter().take(count) {
            let batch = Batch::parse(bytes).unwrap();
            each(&batch.records().unwrap().next().unwrap().unwrap());
        }
    }
}

/// A machine that knows the definitions of a TOML text.
pub(crate) fn machine(log: &mut Log, definitions: &str) -> Machine {
    let mut machine = Machine::default();
    for definition in parse_definitions(definitions).unwrap() {
        log.append(0, &LogRecord::define(&definition));
    }
    log.read(0, usize::MAX, |record| machine.apply(record, None));
    machine
}

/// What NestJS sends when a handler throws, or ends without a value.
pub(crate) fn empty_nest_reply(correlation: &str, exception: Option<&str>) -> LogRecord {
    let mut record = LogRecord::reply(correlation, Vec::new());
    record.headers.extend(exception.map(|text| ("kafka_nest-err", text.into())));
    record.headers.push(("kafka_nest-is-disposed", vec![0]));
    record
}
