//! Subscriptions and assignments that members of a classic consumer group exchange through the coordinator.

use std::collections::BTreeMap;

use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::TopicPartition;

/// Encodes a subscription, version 0, without user data.
pub(crate) fn encode_subscription(topics: &[String]) -> Bytes {
    let mut out = BytesMut::new();
    out.put_i16(0);
    out.put_i32(topics.len() as i32);
    for topic in topics {
        put_string(&mut out, topic);
    }
    out.put_i32(-1);
    out.freeze()
}

/// Returns the topics of a subscription. Ignores the fields that later versions append.
pub(crate) fn decode_subscription(bytes: &Bytes) -> Option<Vec<String>> {
    let mut rest = &bytes[..];
    rest.try_get_i16().ok()?;
    let mut topics = Vec::new();
    for _ in 0..rest.try_get_i32().ok()? {
        topics.push(get_string(&mut rest)?.to_owned());
    }
    Some(topics)
}

/// Encodes an assignment, version 0: partition numbers by topic.
pub(crate) fn encode_assignment(topics: &BTreeMap<String, Vec<i32>>) -> Bytes {
    let mut out = BytesMut::new();
    out.put_i16(0);
    out.put_i32(topics.len() as i32);
    for (topic, partitions) in topics {
        put_string(&mut out, topic);
        out.put_i32(partitions.len() as i32);
        partitions.iter().for_each(|p| out.put_i32(*p));
    }
    out.put_i32(-1);
    out.freeze()
}

/// Returns the partitions of an assignment. `None` if the bytes are not a valid assignment.
pub(crate) fn decode_assignment(bytes: &Bytes) -> Option<Vec<TopicPartition>> {
    let mut rest = &bytes[..];
    // A member without partitions may get an empty assignment.
    if rest.is_empty() {
        return Some(Vec::new());
    }
    let version = rest.try_get_i16().ok()?;
    if version < 0 {
        return None;
    }
    let mut partitions = Vec::new();
    for _ in 0..rest.try_get_i32().ok()? {
        let topic = get_string(&mut rest)?;
        for _ in 0..rest.try_get_i32().ok()? {
            partitions.push(TopicPartition::new(topic, rest.try_get_i32().ok()?));
        }
    }
    Some(partitions)
}

fn put_string(out: &mut BytesMut, text: &str) {
    out.put_i16(text.len() as i16);
    out.put_slice(text.as_bytes());
}

fn get_string<'a>(rest: &mut &'a [u8]) -> Option<&'a str> {
    let length = usize::try_from(rest.try_get_i16().ok()?).ok()?;
    let (text, after) = rest.split_at_checked(length)?;
    *rest = after;
    std::str::from_utf8(text).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_encoded_subscription_decodes_to_the_same_topics() {
        let topics = vec!["a".to_owned(), "b".to_owned()];
        assert_eq!(decode_subscription(&encode_subscription(&topics)), Some(topics));
    }

    #[test]
    fn an_encoded_assignment_decodes_to_the_same_partitions() {
        let assignment = BTreeMap::from([("a".to_owned(), vec![0, 2]), ("b".to_owned(), vec![1])]);
        let expected = [("a", 0), ("a", 2), ("b", 1)].map(|(t, p)| TopicPartition::new(t, p));
        assert_eq!(decode_assignment(&encode_assignment(&assignment)), Some(expected.to_vec()));
    }

    #[test]
    fn a_truncated_assignment_is_rejected() {
        assert_eq!(decode_assignment(&Bytes::from_static(&[0, 0, 0])), None);
    }
}
