//! Intake topics need brokers. Without them, a campaign that names one fails its check with this reason.

use std::collections::BTreeMap;

use dibs_flow::intake::{FoundTopic, IntakeError, IntakeReader, IntakeTopics, Position};
use dibs_model::{CampaignId, Offset, Timestamp};
use futures_util::future::BoxFuture;

/// The intake topics of a node without brokers: there are none.
pub(super) struct NoIntakeTopics;

fn reject<'a, T>() -> BoxFuture<'a, Result<T, IntakeError>> {
    Box::pin(async {
        Err(IntakeError::unavailable(
            "this node has no Kafka brokers. Set --events kafka://HOST:PORT/TOPIC, or --brokers kafka://HOST:PORT",
        ))
    })
}

impl IntakeTopics for NoIntakeTopics {
    fn find<'a>(&'a self, _: &'a str) -> BoxFuture<'a, Result<Option<FoundTopic>, IntakeError>> {
        reject()
    }

    fn names(&self) -> BoxFuture<'_, Result<Vec<String>, IntakeError>> {
        reject()
    }

    fn starts<'a>(
        &'a self,
        _: &'a FoundTopic,
        _: Option<Timestamp>,
    ) -> BoxFuture<'a, Result<Vec<Offset>, IntakeError>> {
        reject()
    }

    fn ends<'a>(&'a self, _: &'a FoundTopic) -> BoxFuture<'a, Result<Vec<Offset>, IntakeError>> {
        reject()
    }

    fn open<'a>(
        &'a self,
        _: &'a FoundTopic,
        _: u32,
        _: Offset,
    ) -> BoxFuture<'a, Result<Box<dyn IntakeReader>, IntakeError>> {
        reject()
    }

    fn positions<'a>(
        &'a self,
        _: &'a CampaignId,
        _: &'a FoundTopic,
    ) -> BoxFuture<'a, Result<BTreeMap<u32, Position>, IntakeError>> {
        reject()
    }

    fn set_position(&self, _: &CampaignId, _: &FoundTopic, _: u32, _: Position) {}

    fn save(&self) -> BoxFuture<'_, Result<(), IntakeError>> {
        Box::pin(async { Ok(()) })
    }
}
