//! Erases on the brokers beside a log in a database, with the same steps as in a Kafka cluster.

use anyhow::ensure;
use dibs_cluster::Brokers;
use dibs_flow::CLAIMS_TOPIC;

use super::{ClusterErasure, Steps, Topics, partitions};
use crate::{
    eraser::Eraser,
    records::Erasure,
    report::{RecordCounts, Remarks, Report},
    request::Request,
};

/// The part of an erasure that is on the brokers.
pub(crate) struct BrokerErasure {
    cluster: ClusterErasure,
    topics: Topics,
}

impl BrokerErasure {
    /// Finds the topics, and changes nothing. `None` if the installation has none there. `events` names its
    /// topic of coupon events, and `partitions` counts those of its log.
    pub(crate) async fn connect(
        brokers: Option<&Brokers>,
        events: Option<&str>,
        partitions: u32,
        request: &Request,
    ) -> anyhow::Result<Option<BrokerErasure>> {
        let cluster = match brokers {
            Some(brokers) => ClusterErasure::beside_database(brokers, partitions).await?,
            None => None,
        };
        let Some(cluster) = cluster else {
            ensure!(
                request.truncate.is_empty(),
                "--truncate needs brokers with the sagas or intake topics of Dibs"
            );
            return Ok(None);
        };
        let topics = Topics::find(&cluster, events, &request.truncate).await?;
        Ok(Some(BrokerErasure { cluster, topics }))
    }

    /// Excludes other erasures, and checks the permissions. Call [`BrokerErasure::end`] afterwards, also
    /// after an error.
    pub(crate) async fn begin(&mut self) -> anyhow::Result<()> {
        Ok(self.cluster.begin(&self.topics.rewritten()).await?)
    }

    /// Erases in the topics, once the log is converted. Adds to the `report` and the `remarks` of the log,
    /// and returns further lines for the operator.
    pub(crate) async fn erase(
        &self,
        eraser: &Eraser,
        erasure: &Erasure,
        request: &Request,
        report: &mut Report,
        remarks: &mut Remarks,
    ) -> anyhow::Result<String> {
        let mut steps = Steps {
            cluster: &self.cluster,
            eraser,
            erasure,
            request,
            report: std::mem::take(report),
            remarks: std::mem::take(remarks),
        };
        steps.move_records(&self.topics.letters).await?;
        let mut notes = steps.erase_after_log(&self.topics).await?;

        // A migration from Kafka leaves the old log behind.
        let converter = steps.converter();
        let mut left = 0;
        for partition in partitions(&self.topics.log) {
            let topic = &partition.topic;
            self.cluster
                .scan(&partition, &mut |record| left += u64::from(converter.names_user(topic, record)))
                .await?;
        }
        RecordCounts { erased: 0, left }.add_to(&mut steps.report, "the old log on the brokers");
        if !self.topics.log.is_empty() {
            notes += &format!(
                "\nThe brokers still have the log from before the migration. Delete {CLAIMS_TOPIC} and dibs.history there."
            );
        }

        *report = steps.report;
        *remarks = steps.remarks;
        Ok(notes)
    }

    pub(crate) async fn end(self, is_finished: bool) {
        self.cluster.end(is_finished).await;
    }
}
