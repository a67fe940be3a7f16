//! Dead-lettered records: copies of records that cannot be processed, in the topic `<topic>-dlt`.
//!
//! A dead-lettered record has the key, value and headers of the original record. Spring Kafka's `kafka_dlt-*`
//! headers say where it came from and why it is there, so that Spring's tools can read the topic.

use super::{BatchBuilder, Header, Record};

/// End of the names of dead-letter topics.
pub const DEAD_LETTER_SUFFIX: &str = "-dlt";
/// Name and value of the setting with which Dibs creates a dead-letter topic: 30 days. Kafka's seven days can
/// pass during one holiday.
pub const DEAD_LETTER_RETENTION: (&str, &str) = ("retention.ms", "2592000000");
/// Header with the offset of the original record, 8 bytes, big endian.
pub const ORIGINAL_OFFSET: &str = "kafka_dlt-original-offset";
/// Largest record that is copied with key, value and headers. A batch of dead-lettered records may have 1
/// MiB.
const MAX_RECORD_BYTES: usize = 512 * 1024;

/// Where a record is that cannot be processed, and why.
#[derive(Clone, Copy, Debug)]
pub struct Failure<'a> {
    /// Its topic.
    pub topic: &'a str,
    /// Its partition.
    pub partition: i32,
    /// The value of the topic's setting `message.timestamp.type`, if it is known.
    pub timestamp_type: Option<&'a str>,
    /// A stable name of the cause. Spring has the class of an exception here.
    pub class: &'a str,
    /// The reason, for people.
    pub message: &'a str,
}

impl BatchBuilder {
    /// Adds the dead-lettered record of a record. One that is larger than 512 KiB is kept without its key,
    /// value and headers.
    pub fn push_dead_letter(&mut self, record: &Record<'_>, failure: &Failure<'_>) {
        self.push_dead_letter_with(record, failure, None);
    }

    /// Like [`BatchBuilder::push_dead_letter`], with one more header.
    pub fn push_dead_letter_with(
        &mut self,
        record: &Record<'_>,
        failure: &Failure<'_>,
        extra: Option<Header<'_>>,
    ) {
        let partition = failure.partition.to_be_bytes();
        let offset = record.offset.to_be_bytes();
        let timestamp = record.timestamp.to_be_bytes();
        let header = |name, value| Header { name, value: Some(value) };
        let dlt_headers = [
            header("kafka_dlt-original-topic", failure.topic.as_bytes()),
            header("kafka_dlt-original-partition", &partition),
            header(ORIGINAL_OFFSET, &offset),
            header("kafka_dlt-original-timestamp", &timestamp),
            header("kafka_dlt-exception-fqcn", failure.class.as_bytes()),
            header("kafka_dlt-exception-message", failure.message.as_bytes()),
        ];
        let timestamp_type =
            failure.timestamp_type.map(|kind| header("kafka_dlt-original-timestamp-type", kind.as_bytes()));
        let added_headers = dlt_headers.into_iter().chain(timestamp_type).chain(extra);

        // Of a record that is too large to copy, only the headers that point to the original are stored.
        let size = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
        let record_bytes = size(record.key) + size(record.value) + record.headers.as_bytes().len();
        if record_bytes > MAX_RECORD_BYTES {
            self.push_with(None, None, &added_headers.collect::<Vec<_>>());
        } else {
            let headers: Vec<Header<'_>> = record.headers.iter().chain(added_headers).collect();
            self.push_with(record.key, record.value, &headers);
        }
    }
}
