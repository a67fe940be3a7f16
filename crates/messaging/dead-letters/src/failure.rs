//! What the frameworks that write dead-lettered records call their topics and headers.

use dibs_client::batch::DEAD_LETTER_SUFFIX;

/// Endings of the topics that Spring Kafka names by itself: since version 3, and the earlier one.
const SPRING_SUFFIXES: [&str; 2] = [DEAD_LETTER_SUFFIX, ".DLT"];
/// Words in the names that people give to dead-letter topics.
const WORDS: [&str; 5] = ["dlt", "dlq", "deadletter", "deadletters", "deadletterqueue"];
/// Beginnings of the headers that describe a failure. A replayed record must not have them: Spring's
/// `@RetryableTopic` would count the attempts that the record has used up.
const PREFIXES: [&str; 13] = [
    "kafka_dlt-",
    "kafka_original-",
    "kafka_exception-",
    "kafka_key-exception-",
    "retry_topic-",
    "springDeserializerException",
    "__connect.errors.",
    "__streams.errors.",
    "x-exception-",
    // Applications have headers such as `x-original-url` of their own.
    "x-original-topic",
    "x-original-partition",
    "x-original-offset",
    "x-original-timestamp",
];
/// Header in which Spring Kafka names the consumer group that failed.
pub(crate) const GROUP_HEADER: &str = "kafka_dlt-original-consumer-group";
/// Header that Dibs adds to the dead-lettered records of an intake topic.
pub(crate) const INTAKE_HEADER: &str = "dibs-intake-key";

/// Names of the headers that one framework writes. The first one that a record has counts.
pub(crate) struct HeaderNames {
    pub(crate) topic: &'static str,
    pub(crate) partition: &'static str,
    pub(crate) offset: &'static str,
    pub(crate) timestamp: Option<&'static str>,
    /// Class of the exception. Spring wraps the one of the application, which is the more useful one.
    pub(crate) classes: &'static [&'static str],
    pub(crate) messages: &'static [&'static str],
    /// Java's stack trace, if no class header names the wrapped exception.
    pub(crate) trace: Option<&'static str>,
}

/// The frameworks, from the one that hands over a record to the one that may have received it before.
pub(crate) const FRAMEWORKS: [HeaderNames; 5] = [
    // Spring Kafka's DeadLetterPublishingRecoverer, and Dibs.
    HeaderNames {
        topic: "kafka_dlt-original-topic",
        partition: "kafka_dlt-original-partition",
        offset: "kafka_dlt-original-offset",
        timestamp: Some("kafka_dlt-original-timestamp"),
        classes: &[
            "kafka_dlt-exception-cause-fqcn",
            "kafka_dlt-exception-fqcn",
            "kafka_dlt-key-exception-fqcn",
        ],
        messages: &["kafka_dlt-exception-message", "kafka_dlt-key-exception-message"],
        trace: None,
    },
    // Spring Kafka's @RetryableTopic.
    HeaderNames {
        topic: "kafka_original-topic",
        partition: "kafka_original-partition",
        offset: "kafka_original-offset",
        timestamp: Some("kafka_original-timestamp"),
        classes: &["kafka_exception-cause-fqcn", "kafka_exception-fqcn", "kafka_key-exception-fqcn"],
        messages: &["kafka_exception-message", "kafka_key-exception-message"],
        trace: None,
    },
    // The Kafka binder of Spring Cloud Stream, with enableDlq.
    HeaderNames {
        topic: "x-original-topic",
        partition: "x-original-partition",
        offset: "x-original-offset",
        timestamp: Some("x-original-timestamp"),
        classes: &["x-exception-fqcn"],
        messages: &["x-exception-message"],
        trace: Some("x-exception-stacktrace"),
    },
    // Kafka Connect, with errors.deadletterqueue.context.headers.enable (KIP-298).
    HeaderNames {
        topic: "__connect.errors.topic",
        partition: "__connect.errors.partition",
        offset: "__connect.errors.offset",
        timestamp: None,
        classes: &["__connect.errors.exception.class.name"],
        messages: &["__connect.errors.exception.message"],
        trace: None,
    },
    // Kafka Streams (KIP-1034). It writes the class with the message behind it.
    HeaderNames {
        topic: "__streams.errors.topic",
        partition: "__streams.errors.partition",
        offset: "__streams.errors.offset",
        timestamp: None,
        classes: &["__streams.errors.exception"],
        messages: &["__streams.errors.message"],
        trace: None,
    },
];

/// Whether a header describes a failure, and is not part of the original record.
pub(crate) fn describes_failure(header: &str) -> bool {
    PREFIXES.iter().any(|prefix| header.starts_with(prefix))
}

/// Whether a topic has dead-lettered records, by its name: `orders-dlt`, `dlq-orders-sink`,
/// `orders.dead-letter`, or Spring Cloud Stream's `error.TOPIC.GROUP`.
pub fn is_dead_letter_topic(name: &str) -> bool {
    if name.strip_prefix("error.").is_some_and(|rest| rest.contains('.')) {
        return true;
    }

    let words: Vec<String> =
        name.split(|c: char| !c.is_ascii_alphanumeric()).map(str::to_ascii_lowercase).collect();
    let is_dead = |pair: &[String]| pair[0] == "dead" && pair[1].starts_with("letter");
    words.iter().any(|word| WORDS.contains(&word.as_str())) || words.windows(2).any(is_dead)
}

/// The topic whose dead-lettered records Spring Kafka writes to `name`. `None` if it would not use this name.
pub(crate) fn spring_original(name: &str) -> Option<&str> {
    SPRING_SUFFIXES.iter().find_map(|suffix| name.strip_suffix(suffix))
}

/// Whether a character separates the words of a topic's name.
pub(crate) fn is_separator(c: char) -> bool {
    "-._".contains(c)
}

/// Whether a dead-letter topic is named after the topic `original`, such as `orders-dlq` and `dlq.orders`
/// after `orders`.
pub(crate) fn is_named_after(name: &str, original: &str) -> bool {
    let rest = name
        .strip_prefix(original)
        .filter(|rest| rest.starts_with(is_separator))
        .or_else(|| name.strip_suffix(original).filter(|rest| rest.ends_with(is_separator)));
    rest.is_some_and(|rest| {
        let word: String = rest.chars().filter(|c| !is_separator(*c)).collect();
        WORDS.contains(&word.to_ascii_lowercase().as_str())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dead_letter_topics_are_recognized_by_their_words() {
        for name in [
            "orders-dlt",
            "orders.DLT",
            "orders-dlq",
            "dlq-orders-sink",
            "orders.dead-letter",
            "my_deadletter",
            "error.orders.billing",
        ] {
            assert!(is_dead_letter_topic(name), "{name}");
        }
        for name in ["orders", "orders-retry-0", "dlterra", "deadline-letters", "letters", "error.log"] {
            assert!(!is_dead_letter_topic(name), "{name}");
        }
    }

    #[test]
    fn a_replay_removes_the_failure_headers_of_each_framework_and_no_others() {
        for HeaderNames { topic, partition, offset, timestamp, classes, messages, trace } in FRAMEWORKS {
            let mut names = [topic, partition, offset]
                .into_iter()
                .chain(timestamp)
                .chain(trace)
                .chain([classes, messages].concat());
            assert!(names.all(describes_failure), "{topic}");
        }
        assert!(describes_failure("x-original-timestamp-type"));
        assert!(!describes_failure("x-original-url"));
    }

    #[test]
    fn a_dead_letter_topic_is_named_after_its_topic() {
        for name in ["orders-dlt", "orders.DLQ", "dlq.orders", "orders-dead-letter-queue"] {
            assert!(is_named_after(name, "orders"), "{name}");
        }
        for name in ["orders-eu-dlt", "reorders-dlt", "orders", "orders-retry"] {
            assert!(!is_named_after(name, "orders"), "{name}");
        }
    }
}
