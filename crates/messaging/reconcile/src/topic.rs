//! A Kafka topic as one side: every event has its row.

use std::{collections::HashMap, fmt};

use dibs_client::{
    ClientConfig, ClientError, Cluster, Properties, TopicDescription, TopicPartition, TopicReader,
    batch::Record,
};
use serde_json::Value;

use crate::{
    ReconcileError,
    rows::{Each, member},
    url::Url,
    zone::Zone,
};

const FORM: &str = "kafka://HOST:PORT/TOPIC?key=FIELD";

/// `kafka://HOST:PORT/TOPIC`. Parameters: `key`, fields of the value (default: the record's key), `zone`, and
/// `config`, a file with client settings.
#[derive(Clone)]
pub(crate) struct Topic {
    name: String,
    config: ClientConfig,
    pub(crate) key: Option<Vec<String>>,
    pub(crate) zone: Option<Zone>,
}

impl fmt::Display for Topic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "topic {}", self.name)
    }
}

impl fmt::Debug for Topic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Topic {
    pub(crate) fn new(mut url: Url<'_>) -> Result<Topic, String> {
        let address = url.address.trim_start_matches("kafka://");
        let (bootstrap, name) =
            address.split_once('/').ok_or_else(|| format!("the topic is missing: {FORM}"))?;
        let settings = match url.take("config") {
            Some(file) => dibs_setting_file::read(file.as_ref()).map_err(|error| error.to_string())?,
            None => String::new(),
        };
        let config =
            Properties::parse(&settings).and_then(|mut own| ClientConfig::new(Some(bootstrap), &mut own));
        let name = name.to_owned();
        let key = url.key()?;
        let zone = url.zone()?;
        url.finish()?;
        Ok(Topic { name, config: config.map_err(|e| format!("{e}: {FORM}"))?, key, zone })
    }

    pub(crate) async fn connect(&self) -> Result<TopicSource, ReconcileError> {
        let cluster = Cluster::connect(self.config.clone()).await.map_err(|e| self.unreadable(&e))?;
        let description = cluster.topic(&self.name, false).await.map_err(|e| self.unreadable(&e))?;
        Ok(TopicSource { topic: self.clone(), cluster, description })
    }

    fn unreadable(&self, error: &ClientError) -> ReconcileError {
        ReconcileError::Unreadable { side: self.to_string(), why: error.to_string() }
    }

    /// Returns the key and the columns of a record. Without a value, the record deletes the row of its key.
    fn row(
        &self,
        partition: &TopicPartition,
        record: &Record<'_>,
        columns: &[String],
    ) -> Option<(Vec<Value>, Option<Vec<Value>>)> {
        let needs_value = self.key.is_some() || !columns.is_empty();
        let value = record.value.map(|value| match needs_value {
            true => serde_json::from_slice(value).unwrap_or_default(),
            false => Value::Null,
        });

        let key = match (&self.key, &value) {
            (None, _) => vec![record_key(record.key)],
            (Some(fields), Some(value)) => {
                // A person can find this record by its position.
                let missing = |field: &str| format!("{partition}@{} without {field}", record.offset).into();
                fields
                    .iter()
                    .map(|field| member(value, field).cloned().unwrap_or_else(|| missing(field)))
                    .collect()
            }
            (Some(_), None) => return None,
        };

        let column = |value: &Value, column: &String| member(value, column).cloned().unwrap_or_default();
        Some((key, value.map(|value| columns.iter().map(|name| column(&value, name)).collect())))
    }
}

/// A connected topic.
pub(crate) struct TopicSource {
    topic: Topic,
    cluster: Cluster,
    description: TopicDescription,
}

impl TopicSource {
    /// Calls `each` with the key and the columns of every record that has not been deleted.
    pub(crate) async fn read(&mut self, columns: &[String], each: Each<'_>) -> Result<(), ReconcileError> {
        // If the key is a field of the value, a tombstone has no such key. So a first pass finds the offsets
        // of the tombstones, and the second skips the earlier records with their Kafka key.
        let mut deleted: HashMap<(i32, Vec<u8>), u64> = HashMap::new();
        if self.topic.key.is_some() {
            let read = self.read_records(|partition, record| {
                if let (Some(key), None) = (record.key, record.value) {
                    deleted.insert((partition.partition, key.to_vec()), record.offset);
                }
            });
            read.await?;
        }

        let read = self.read_records(|partition, record| {
            if !deleted.is_empty()
                && let Some(key) = record.key
                && let Some(deleted_at) = deleted.get(&(partition.partition, key.to_vec()))
                && record.offset < *deleted_at
            {
                return;
            }
            if let Some((key, columns)) = self.topic.row(partition, record, columns) {
                each(key, columns);
            }
        });
        read.await
    }

    async fn read_records(
        &self,
        mut each: impl FnMut(&TopicPartition, &Record<'_>),
    ) -> Result<(), ReconcileError> {
        let topics = std::slice::from_ref(&self.description);
        let unreadable = |error| self.topic.unreadable(&error);
        let mut reader = TopicReader::open(&self.cluster, topics, None, None).await.map_err(unreadable)?;
        while reader.read_next(&mut each).await.map_err(unreadable)? {}
        Ok(())
    }
}

/// A record's key: a string, or a number as Java's serializers write it.
fn record_key(key: Option<&[u8]>) -> Value {
    let Some(key) = key else { return Value::Null };
    match std::str::from_utf8(key) {
        Ok(text) if !text.starts_with('\0') => text.into(),
        _ => match (<[u8; 8]>::try_from(key), <[u8; 4]>::try_from(key)) {
            (Ok(long), _) => i64::from_be_bytes(long).into(),
            (_, Ok(int)) => i32::from_be_bytes(int).into(),
            _ => String::from_utf8_lossy(key).into(),
        },
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn keys_are_texts_or_the_numbers_of_javas_serializers() {
        assert_eq!(record_key(Some(b"12345678")), json!("12345678"));
        assert_eq!(record_key(Some(&5_i64.to_be_bytes())), json!(5));
        assert_eq!(record_key(Some(&(-5_i64).to_be_bytes())), json!(-5));
        assert_eq!(record_key(Some(&5_i32.to_be_bytes())), json!(5));
        assert_eq!(record_key(None), Value::Null);
    }
}
