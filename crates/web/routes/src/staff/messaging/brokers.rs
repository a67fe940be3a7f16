//! The API's connection to Kafka brokers. Each wait has a time limit, and each error is a problem.

use std::time::Duration;

use dibs_client::{ClientConfig, ClientError, Cluster, ResponseError};
use tokio::{sync::OnceCell, time::timeout};

use crate::wire::problem::{Problem, ProblemType};

/// Longest wait for Kafka, or for other calls.
const WAIT_TIME: Duration = Duration::from_secs(10);

/// Connects on first use.
pub(crate) struct Brokers {
    config: ClientConfig,
    cluster: OnceCell<Cluster>,
}

impl Brokers {
    pub(super) fn new(mut config: ClientConfig) -> Brokers {
        (config.request_timeout, config.api_timeout) = (WAIT_TIME, WAIT_TIME);
        Brokers { config, cluster: OnceCell::new() }
    }

    pub(crate) async fn cluster(&self) -> Result<&Cluster, Problem> {
        let connect = || Cluster::connect(self.config.clone());
        within(self.cluster.get_or_try_init(connect)).await?.map_err(kafka_failed)
    }
}

/// Waits for Kafka, or for other calls.
pub(crate) async fn within<T>(step: impl Future<Output = T>) -> Result<T, Problem> {
    timeout(WAIT_TIME, step).await.map_err(|_| {
        Problem::kafka_failed(format!("no response within {} s; retry the request", WAIT_TIME.as_secs()))
    })
}

pub(super) fn unknown_topic(why: impl ToString) -> Problem {
    Problem::new(ProblemType::UnknownTopic).detail(why)
}

pub(crate) fn kafka_failed(error: ClientError) -> Problem {
    match error.kafka() {
        Some(ResponseError::UnknownTopicOrPartition) => unknown_topic(error),
        _ => Problem::kafka_failed(error),
    }
}

#[cfg(test)]
mod tests {
    use dibs_client::Properties;

    use super::*;

    #[tokio::test]
    async fn kafka_that_cannot_be_reached_is_a_problem() {
        let config = ClientConfig::new(Some("127.0.0.1:1"), &mut Properties::default()).unwrap();
        let problem = Brokers::new(config).cluster().await.err().unwrap();
        assert!(problem.is(ProblemType::KafkaFailed));
    }
}
