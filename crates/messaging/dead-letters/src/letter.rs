//! A dead-lettered record, and what its headers say.

use std::{collections::HashMap, fmt, str::FromStr};

use dibs_api::{
    Time,
    events::{DeadLetter, RecordText},
};
use dibs_client::{TopicPartition, batch::Record};

use crate::{
    failure::{FRAMEWORKS, GROUP_HEADER, HeaderNames, INTAKE_HEADER, is_named_after, spring_original},
    original::Original,
};

/// Position of a dead-lettered record. Its text is `TOPIC-PARTITION@OFFSET`, such as `orders-dlt-0@17`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LetterId {
    /// Partition of the dead-letter topic.
    pub partition: TopicPartition,
    /// Offset in this partition.
    pub offset: i64,
}

impl fmt::Display for LetterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.partition, self.offset)
    }
}

impl FromStr for LetterId {
    type Err = String;

    fn from_str(text: &str) -> Result<LetterId, String> {
        let parse = || {
            let (partition, offset) = text.rsplit_once('@')?;
            let (topic, partition) = partition.rsplit_once('-')?;
            let partition = TopicPartition::new(topic, partition.parse().ok()?);
            Some(LetterId { partition, offset: offset.parse().ok().filter(|offset| *offset >= 0)? })
        };
        parse().ok_or_else(|| format!("{text:?} is not a dead-lettered record such as orders-dlt-0@17"))
    }
}

/// A record that a consumer could not process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Letter {
    /// Partition of the dead-letter topic.
    pub partition: TopicPartition,
    /// Offset in this partition.
    pub offset: i64,
    /// Timestamp of the dead-lettered record, in ms since 1970.
    pub timestamp: i64,
    /// Key of the original record.
    pub key: Option<Vec<u8>>,
    /// Value of the original record.
    pub value: Option<Vec<u8>>,
    /// Headers of the original record, and those that describe the failure.
    pub headers: Vec<(String, Option<Vec<u8>>)>,
    /// The record that failed, before any transformation. `None` if the headers do not name its position.
    pub original: Option<Original>,
}

impl Letter {
    /// Copies a record of a dead-letter topic.
    pub(crate) fn new(partition: &TopicPartition, record: &Record<'_>) -> Letter {
        let headers = record.headers.iter().map(|h| (h.name.to_owned(), h.value.map(<[u8]>::to_vec)));
        Letter {
            partition: partition.clone(),
            offset: record.offset as i64,
            timestamp: record.timestamp,
            key: record.key.map(<[u8]>::to_vec),
            value: record.value.map(<[u8]>::to_vec),
            headers: headers.collect(),
            original: None,
        }
    }

    /// The position of the record.
    pub fn id(&self) -> LetterId {
        LetterId { partition: self.partition.clone(), offset: self.offset }
    }

    /// The last header with this name. A record that has failed repeatedly has several.
    fn header(&self, name: &str) -> Option<&[u8]> {
        self.headers.iter().rev().find(|(n, _)| n == name)?.1.as_deref()
    }

    fn text(&self, name: &str) -> Option<&str> {
        std::str::from_utf8(self.header(name)?).ok()
    }

    /// The headers of the framework that has written the record.
    fn names(&self) -> &'static HeaderNames {
        let has_topic = |names: &&HeaderNames| self.header(names.topic).is_some();
        FRAMEWORKS.iter().find(has_topic).unwrap_or(&FRAMEWORKS[0])
    }

    fn first_text(&self, names: &[&str]) -> Option<&str> {
        names.iter().find_map(|name| self.text(name))
    }

    /// The topic of the original record. `None` if neither a header nor the name of the dead-letter topic
    /// tells it.
    pub fn original_topic(&self) -> Option<&str> {
        self.text(self.names().topic).or_else(|| spring_original(&self.partition.topic))
    }

    /// The topic under which people look for the record: the original one, or the dead-letter topic if that
    /// is unknown.
    pub fn topic(&self) -> &str {
        self.original_topic().unwrap_or(&self.partition.topic)
    }

    /// Whether `topic` is its original topic, or its dead-letter topic.
    pub(crate) fn is_of(&self, topic: &str) -> bool {
        let dead_letter_topic = &*self.partition.topic;
        topic == dead_letter_topic || is_named_after(dead_letter_topic, topic) || topic == self.topic()
    }

    /// The partition of the original record, if a header names it.
    pub fn original_partition(&self) -> Option<i32> {
        self.number(self.names().partition)?.try_into().ok()
    }

    /// The timestamp of the original record in ms, or that of the record if no header has it.
    pub(crate) fn original_timestamp(&self) -> i64 {
        let original = self.names().timestamp.and_then(|name| self.number(name));
        original.filter(|timestamp| *timestamp >= 0).unwrap_or(self.timestamp)
    }

    /// Whether the record is a request from the intake topic of a campaign.
    pub(crate) fn is_claim(&self) -> bool {
        self.header(INTAKE_HEADER).is_some()
    }

    /// Kafka Connect and Kafka Streams write numbers as strings, Spring as 4 or 8 bytes.
    fn number(&self, name: &str) -> Option<i64> {
        let bytes = self.header(name)?;
        let decimal = self.text(name).and_then(|text| text.parse().ok());
        decimal
            .or_else(|| bytes.try_into().ok().map(i32::from_be_bytes).map(i64::from))
            .or_else(|| bytes.try_into().ok().map(i64::from_be_bytes))
    }

    /// Computes the fingerprint of the original record. `topic_ids` has the ids of topics by name.
    pub(crate) fn fingerprint(&self, topic_ids: &HashMap<String, String>) -> Option<Original> {
        let names = self.names();
        let topic = self.original_topic()?;
        let id = topic_ids.get(topic).map_or("", String::as_str);
        let partition = self.original_partition()?;
        // Kafka Streams writes -1 for a record that no topic had.
        let offset = self.number(names.offset).filter(|offset| *offset >= 0)?;
        let timestamp = names.timestamp.and_then(|name| self.number(name));
        let position = format!("{topic}/{id}/{partition}/{offset}");
        Some(Original::new(&position, timestamp, self.key.as_deref(), self.value.as_deref()))
    }

    /// The consumer group that failed, if a header names it.
    pub fn consumer_group(&self) -> Option<&str> {
        self.text(GROUP_HEADER)
    }

    /// Class of the exception.
    pub fn cause(&self) -> &str {
        let class = self.root_cause().or_else(|| self.first_text(self.names().classes)).unwrap_or("unknown");
        class.split_once(": ").map_or(class, |(class, _message)| class)
    }

    /// The last cause in the stack trace. Java indents those of suppressed exceptions, and names one that it
    /// has printed already in brackets.
    fn root_cause(&self) -> Option<&str> {
        let trace = self.text(self.names().trace?)?;
        trace
            .lines()
            .filter_map(|line| line.strip_prefix("Caused by: "))
            .rfind(|cause| !cause.starts_with('['))
    }

    /// Message of the exception. Empty if there is none.
    pub fn message(&self) -> &str {
        self.first_text(self.names().messages).unwrap_or_default()
    }

    /// Approximate size in memory, in bytes.
    pub fn size(&self) -> usize {
        let length = |bytes: &Option<Vec<u8>>| bytes.as_ref().map_or(0, Vec::len);
        let headers = self.headers.iter().map(|(name, value)| name.len() + length(value));
        length(&self.key) + length(&self.value) + headers.sum::<usize>()
    }

    /// The record for people and scripts. Bytes that are not UTF-8 are replaced.
    pub fn shown(&self) -> DeadLetter {
        let header =
            |(name, value): &(String, _)| vec![RecordText(Some(name.clone())), RecordText::from(value)];
        DeadLetter {
            letter: self.id().to_string(),
            topic: self.topic().into(),
            time: Time::from_ms(self.timestamp),
            cause: self.cause().into(),
            message: self.message().into(),
            key: (&self.key).into(),
            value: (&self.value).into(),
            headers: self.headers.iter().map(header).collect(),
        }
    }
}

/// The current time in ms since 1970.
pub(crate) fn now_ms() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}

/// Formats a timestamp in ms as RFC 3339.
pub fn format_time(ms: i64) -> String {
    jiff::Timestamp::from_millisecond(ms).map_or_else(|_| ms.to_string(), |time| format!("{time:.3}"))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// A dead-lettered record of the topic `orders` with these headers.
    pub(crate) fn letter(key: &str, headers: &[(&str, &[u8])]) -> Letter {
        Letter {
            partition: TopicPartition::new("orders-dlt", 0),
            offset: 0,
            timestamp: 1_000,
            key: Some(key.into()),
            value: None,
            original: None,
            headers: headers.iter().map(|(name, value)| ((*name).to_owned(), Some(value.to_vec()))).collect(),
        }
    }

    #[test]
    fn a_position_can_be_read_from_its_text() {
        let id = LetterId { partition: TopicPartition::new("my-orders-dlt", 3), offset: 17 };
        assert_eq!(id.to_string().parse(), Ok(id));
        for wrong in ["", "orders", "orders-dlt@1", "orders-dlt-0@-1", "orders-dlt-0@x"] {
            assert!(wrong.parse::<LetterId>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn headers_say_where_a_letter_came_from_and_why() {
        let spring = letter(
            "k",
            &[
                ("kafka_dlt-original-topic", b"old"),
                ("kafka_dlt-original-topic", b"payments"),
                ("kafka_dlt-original-partition", &7_i32.to_be_bytes()),
                (
                    "kafka_dlt-exception-fqcn",
                    b"org.springframework.kafka.listener.ListenerExecutionFailedException",
                ),
                ("kafka_dlt-exception-cause-fqcn", b"java.lang.IllegalStateException"),
                ("kafka_dlt-exception-message", b"no balance"),
            ],
        );
        assert_eq!((spring.original_topic(), spring.original_partition()), (Some("payments"), Some(7)));
        assert_eq!((spring.cause(), spring.message()), ("java.lang.IllegalStateException", "no balance"));
        let bare = letter("k", &[]);
        assert_eq!((bare.original_topic(), bare.original_partition()), (Some("orders"), None));
        assert_eq!((bare.cause(), bare.message()), ("unknown", ""));
    }

    #[test]
    fn the_headers_of_every_framework_are_understood() {
        let retryable = letter(
            "k",
            &[
                ("kafka_original-topic", b"payments"),
                ("kafka_original-partition", &3_i32.to_be_bytes()),
                (
                    "kafka_exception-fqcn",
                    b"org.springframework.kafka.listener.ListenerExecutionFailedException",
                ),
                ("kafka_exception-cause-fqcn", b"java.net.SocketTimeoutException"),
                ("kafka_exception-message", b"connect timed out"),
                ("retry_topic-attempts", &4_i32.to_be_bytes()),
            ],
        );
        let connect = letter(
            "k",
            &[
                ("__connect.errors.topic", b"payments"),
                ("__connect.errors.partition", b"3"),
                ("__connect.errors.exception.class.name", b"java.net.SocketTimeoutException"),
                ("__connect.errors.exception.message", b"connect timed out"),
            ],
        );
        let streams = letter(
            "k",
            &[
                ("__streams.errors.topic", b"payments"),
                ("__streams.errors.partition", b"3"),
                ("__streams.errors.exception", b"java.net.SocketTimeoutException: connect timed out"),
                ("__streams.errors.message", b"connect timed out"),
            ],
        );
        let cloud_stream = letter(
            "k",
            &[
                ("x-original-topic", b"payments"),
                ("x-original-partition", &3_i32.to_be_bytes()),
                ("x-exception-fqcn", b"java.net.SocketTimeoutException"),
                ("x-exception-message", b"connect timed out"),
            ],
        );
        for letter in [retryable, connect, streams, cloud_stream] {
            assert_eq!((letter.original_topic(), letter.original_partition()), (Some("payments"), Some(3)));
            let cause = (letter.cause(), letter.message());
            assert_eq!(cause, ("java.net.SocketTimeoutException", "connect timed out"));
        }
    }

    #[test]
    fn the_cause_of_spring_cloud_stream_is_the_last_one_of_its_stack_trace() {
        let wrapper = "org.springframework.messaging.MessagingException";
        for (rest, cause) in [
            ("", wrapper),
            ("Caused by: shop.Unpaid\r\n\tat shop.Bill.pay(Bill.java:7)\r\n", "shop.Unpaid"),
            ("Caused by: shop.Outer: a: b\n\t... 3 more\nCaused by: shop.Inner: no\nbalance\n", "shop.Inner"),
            ("Caused by: shop.Inner\n\tSuppressed: shop.Close\n\tCaused by: shop.Disk: full\n", "shop.Inner"),
            ("Caused by: shop.Inner: x\nCaused by: [CIRCULAR REFERENCE: shop.Outer: y]\n", "shop.Inner"),
        ] {
            let trace = format!("{wrapper}: failed\n\tat shop.Binder.call(Binder.java:1)\n{rest}");
            let headers = [
                ("x-original-topic", &b"payments"[..]),
                ("x-exception-fqcn", wrapper.as_bytes()),
                ("x-exception-stacktrace", trace.as_bytes()),
            ];
            assert_eq!(letter("k", &headers).cause(), cause, "{trace}");
        }
    }

    #[test]
    fn the_topic_of_a_letter_without_headers_is_not_guessed() {
        let mut letter = letter("k", &[]);
        letter.partition.topic = "payments-sink-dlq".to_owned();
        assert_eq!((letter.original_topic(), letter.topic()), (None, "payments-sink-dlq"));
    }
}
