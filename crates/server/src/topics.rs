//! Where the sagas and the events of a server have their topics.

use std::{sync::Arc, time::Duration};

use anyhow::anyhow;
use dibs_client::{ClientConfig, ClientError, Cluster};
use dibs_cluster::{Brokers, ClusterError, INSTALLATION};
use dibs_health::Task;
use dibs_saga::runtime::{Connect, DURABLE_TOPICS};
use tokio::time::{sleep, timeout};

use crate::{
    config::{ServerConfig, ServerSettings},
    error::InvalidConfig,
    first_use::reject_unsafe_topics,
};

/// How long a start waits for the brokers. Claims need only the database.
const START_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY: Duration = Duration::from_secs(1);

/// The brokers of the topics that Dibs names.
#[derive(Clone)]
pub(crate) enum OwnTopics {
    /// The built-in broker, or the cluster of the log.
    BesideLog(Box<ClientConfig>),
    /// The shop's brokers, which only one installation may use for them.
    OnBrokers(Arc<Brokers>),
}

impl OwnTopics {
    /// Registers the installation on the brokers beside its database, if it has topics of its own there.
    /// Several installations may publish their events to the same brokers.
    ///
    /// Rejects the brokers of another installation. If they are down, each user of them checks that later.
    /// Also rejects new topics that could lose records.
    pub(crate) async fn register(
        settings: &ServerSettings,
        config: &ServerConfig,
    ) -> anyhow::Result<Option<OwnTopics>> {
        let has_own_topics = settings.brokers.is_some() || !config.sagas.is_empty();
        let Some(brokers) = config.brokers().filter(|_| has_own_topics) else { return Ok(None) };

        let mut groups = vec![&[INSTALLATION][..]];
        if !config.sagas.is_empty() {
            groups.push(&DURABLE_TOPICS);
        }
        // The check comes first, because a topic with the fingerprint is no longer new.
        let register = async {
            reject_unsafe_topics(brokers.client(), &groups).await?;
            anyhow::Ok(brokers.register().await)
        };

        let cause = match timeout(START_TIMEOUT, register).await {
            Ok(registered) => match registered? {
                Ok(_) => None,
                Err(error @ ClusterError::OtherInstallation) => {
                    return Err(anyhow!(error).context(InvalidConfig));
                }
                Err(error) => Some(error.to_string()),
            },
            Err(_) => Some("the Kafka cluster does not respond".to_owned()),
        };
        if let Some(cause) = cause {
            tracing::warn!(
                "{cause}. Claims over HTTP are decided without it, and everything else waits for it"
            );
        }
        Ok(Some(OwnTopics::OnBrokers(brokers.clone())))
    }

    /// Uses the brokers of the log, unless others are registered. Rejects new topics of the sagas that could
    /// lose records.
    pub(crate) async fn or_beside_log(
        registered: Option<OwnTopics>,
        client: &ClientConfig,
        config: &ServerConfig,
    ) -> anyhow::Result<OwnTopics> {
        if let Some(on_brokers) = registered {
            return Ok(on_brokers);
        }
        if !config.sagas.is_empty() {
            reject_unsafe_topics(client, &[&DURABLE_TOPICS]).await?;
        }
        Ok(OwnTopics::BesideLog(Box::new(client.clone())))
    }

    pub(crate) fn client(&self) -> &ClientConfig {
        match self {
            OwnTopics::BesideLog(client) => client,
            OwnTopics::OnBrokers(brokers) => brokers.client(),
        }
    }

    /// Returns how the sagas connect.
    pub(crate) fn connector(&self) -> Connect {
        match self.clone() {
            OwnTopics::BesideLog(client) => Arc::new(move || Cluster::connect((*client).clone())),
            OwnTopics::OnBrokers(brokers) => Arc::new(move || {
                let brokers = brokers.clone();
                Box::pin(async move {
                    brokers.register().await.map_err(|error| match error {
                        ClusterError::Client(error) => error,
                        error => ClientError::Config(error.to_string()),
                    })
                })
            }),
        }
    }

    /// Waits until the brokers are known to belong to this installation. Otherwise its events could start the
    /// sagas of another one.
    pub(crate) async fn registered(&self, task: &Task) {
        let OwnTopics::OnBrokers(brokers) = self else { return };
        while task.track(brokers.register()).await.is_err() {
            sleep(RETRY).await;
        }
    }
}
