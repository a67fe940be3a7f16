//! The probe of the topics that must not lose records. The start of a node checks those of the log.

use dibs_api::findings::{Finding, FindingKind as Kind};

use crate::{
    RouteState,
    staff::messaging::brokers::{kafka_failed, within},
    wire::problem::Problem,
};

pub(super) async fn find_unsafe(app: &RouteState) -> Vec<Finding> {
    let checked = within(check_topics(app)).await.flatten();
    checked.unwrap_or_else(|problem| vec![Kind::UnsafeTopic.unchecked(problem)])
}

async fn check_topics(app: &RouteState) -> Result<Vec<Finding>, Problem> {
    let Some(brokers) = app.dead_letters.brokers() else { return Ok(Vec::new()) };

    let mut found = Vec::new();
    let topics = (app.host.durable_topics)();
    for topic in topics {
        let cluster = brokers.cluster().await?;
        if let Some(description) = cluster.find_topic(topic.name).await.map_err(kafka_failed)? {
            let check = topic.check(cluster, &description).await.map_err(kafka_failed)?;
            found.extend(check.wrong.into_iter().map(|line| Kind::UnsafeTopic.with(line)));
        }
    }
    Ok(found)
}
