//! Intake topics need Kafka. A campaign that names one fails its check with this reason.

use std::collections::BTreeMap;

use dibs_flow::intake::{FoundTopic, IntakeReader, IntakeTopics, Position};
use dibs_model::{CampaignId, Offset, Timestamp};
use futures_util::future::BoxFuture;

/// The intake topics of a node whose log is in a database: there are none.
pub struct NoIntakeTopics;

fn reject<'a, T>() -> BoxFuture<'a, Result<T, String>> {
    Box::pin(async {
        Err("intake topics need Kafka, and the log of this server is in a database".to_owned())
    })
}

impl IntakeTopics for NoIntakeTopics {
    fn find<'a>(&'a self, _: &'a str) -> BoxFuture<'a, Result<Option<FoundTopic>, String>> {
        reject()
    }

    fn names(&self) -> BoxFuture<'_, Result<Vec<String>, String>> {
        reject()
    }

    fn starts<'a>(
        &'a self,
        _: &'a FoundTopic,
        _: Option<Timestamp>,
    ) -> BoxFuture<'a, Result<Vec<Offset>, String>> {
        reject()
    }

    fn ends<'a>(&'a self, _: &'a FoundTopic) -> BoxFuture<'a, Result<Vec<Offset>, String>> {
        reject()
    }

    fn open<'a>(
        &'a self,
        _: &'a FoundTopic,
        _: u32,
        _: Offset,
    ) -> BoxFuture<'a, Result<Box<dyn IntakeReader>, String>> {
        reject()
    }

    fn positions<'a>(
        &'a self,
        _: &'a CampaignId,
        _: &'a FoundTopic,
    ) -> BoxFuture<'a, Result<BTreeMap<u32, Position>, String>> {
        reject()
    }

    fn set_position(&self, _: &CampaignId, _: &FoundTopic, _: u32, _: Position) {}

    fn save(&self) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async { Ok(()) })
    }
}
