//! Reads the dead letters that a filter selects.

use std::{collections::HashMap, sync::Arc};

use dibs_client::{ClientError, Cluster, TopicDescription, TopicReader};
use futures_util::future::BoxFuture;

use crate::{
    failure::is_dead_letter_topic,
    filter::Filter,
    handled::{HANDLED_TOPIC, Handled, topic_ids},
    letter::{Letter, LetterId},
};

/// Returns the dead-letter topics among `all`. With a name, only those that contain it: `orders` selects `orders-dlt` and
/// `orders-billing-dlt`. [`Filter::topics`] leaves out what they have of other topics.
pub fn dead_letter_topics(all: &[TopicDescription], name: Option<&str>) -> Vec<TopicDescription> {
    let is_selected = |topic: &&TopicDescription| {
        is_dead_letter_topic(&topic.name)
            && topic.name != HANDLED_TOPIC
            && name.is_none_or(|name| topic.name.contains(name))
    };
    all.iter().filter(is_selected).cloned().collect()
}

/// The selected letters that nobody has handled, in the order of their partitions and offsets.
///
/// Letters that arrive while it is read are left out, and so are those whose original record was replayed.
pub struct Letters {
    reader: TopicReader,
    filter: Filter,
    handled: Arc<Handled>,
    topic_ids: HashMap<String, String>,
}

impl Letters {
    /// Starts to read dead-letter topics, behind the letter `after`.
    ///
    /// # Errors
    /// If the cluster cannot be read.
    pub fn open<'a>(
        cluster: &'a Cluster,
        topics: &'a [TopicDescription],
        filter: Filter,
        after: Option<&'a LetterId>,
    ) -> BoxFuture<'a, Result<Letters, ClientError>> {
        Box::pin(async move {
            let handled = Handled::read(cluster, topics).await?;
            let after = after.map(|after| (after.partition.clone(), after.offset));
            let reader = TopicReader::open(cluster, topics, filter.from, after.as_ref()).await?;
            let all = Vec::from_iter(cluster.topics(None, false).await?.into_iter().flatten());
            Ok(Letters { reader, filter, handled: Arc::new(handled), topic_ids: topic_ids(&all) })
        })
    }

    /// Returns the selected letters among the next ones. There may be none. `None` at the end. It is safe to drop this
    /// future.
    ///
    /// # Errors
    /// If a topic cannot be read.
    #[expect(clippy::should_implement_trait, reason = "it is asynchronous")]
    pub fn next(&mut self) -> BoxFuture<'_, Result<Option<Vec<Letter>>, ClientError>> {
        Box::pin(async move {
            let mut letters = Vec::new();
            let is_read = self.reader.read_next(|partition, record| {
                let mut letter = Letter::new(partition, record);
                if self.filter.accepts(&letter) && !self.handled.contains(partition, letter.offset) {
                    letter.original = letter.fingerprint(&self.topic_ids);
                    if !self.handled.has_replayed(&letter) {
                        letters.push(letter);
                    }
                }
            });
            Ok(is_read.await?.then_some(letters))
        })
    }

    /// Where to continue later. `None` if everything was read, or nothing.
    pub fn position(&self) -> Option<LetterId> {
        let (partition, offset) = self.reader.position()?.clone();
        Some(LetterId { partition, offset })
    }

    /// The list of the letters that were handled.
    pub fn handled(&self) -> Arc<Handled> {
        self.handled.clone()
    }
}
