//! Reads the dead letters that a filter selects.

use std::sync::Arc;

use dibs_client::{ClientError, Cluster, TopicDescription, TopicReader};
use futures_util::future::BoxFuture;

use crate::{
    failure::{is_dead_letter_topic, is_named_after},
    filter::Filter,
    handled::{HANDLED_TOPIC, Handled},
    letter::{Letter, LetterId},
};

/// Returns the dead-letter topics among `all`. With a name, only those of this topic: `orders` and `orders-dlt` both
/// select `orders-dlt`.
pub fn dead_letter_topics(all: &[TopicDescription], name: Option<&str>) -> Vec<TopicDescription> {
    let is_selected = |topic: &&TopicDescription| {
        is_dead_letter_topic(&topic.name)
            && topic.name != HANDLED_TOPIC
            && name.is_none_or(|name| name == topic.name || is_named_after(&topic.name, name))
    };
    all.iter().filter(is_selected).cloned().collect()
}

/// The selected letters that nobody has handled, in the order of their partitions and offsets.
///
/// Letters that arrive while it is read are left out.
pub struct Letters {
    reader: TopicReader,
    filter: Filter,
    handled: Arc<Handled>,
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
            Ok(Letters { reader, filter, handled: Arc::new(handled) })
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
                let letter = Letter::new(partition, record);
                if self.filter.accepts(&letter) && !self.handled.contains(partition, letter.offset) {
                    letters.push(letter);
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
