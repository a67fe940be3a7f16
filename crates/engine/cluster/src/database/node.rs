//! Runs the follower and the member of one node.

use std::sync::{Arc, OnceLock};

use dibs_flow::Flow;
use dibs_health::Task;
use futures_util::future::BoxFuture;
use tokio::{
    sync::{mpsc, watch},
    task::JoinSet,
};

use super::{follower::Follower, member::Member};
use crate::{ClusterError, queue};

/// The tasks that connect a pipeline to the database.
pub struct Node {
    pub(super) follower: Follower,
    pub(super) member: Member,
    pub(super) attached: mpsc::UnboundedReceiver<Arc<Flow>>,
    pub(super) flow: Arc<OnceLock<Arc<Flow>>>,
    pub(super) stop: watch::Receiver<bool>,
    pub(super) is_outdated: watch::Sender<bool>,
    pub(super) follower_task: Task,
}

impl Node {
    /// Serves the pipeline until the node stops. Needs a runtime with one thread.
    pub fn run(self) -> BoxFuture<'static, ()> {
        Box::pin(self.serve())
    }

    /// Runs the node until it is stopped. The follower copies the log from the database. The member renews
    /// the node's lease, which gets it partitions to issue.
    async fn serve(self) {
        let Node { follower, mut member, mut attached, flow, mut stop, is_outdated, follower_task } = self;

        // The follower and the lease come first, because the pipeline (`Flow`) writes its settings while it
        // starts. The started pipeline then arrives through `attached`.
        let mut following = JoinSet::from_iter([follower.run(follower_task)]);
        let Some(attached) = member.keep_lease_during(attached.recv()).await else { return };
        let flow = flow.get_or_init(|| attached);
        if let Err(error) = flow.catch_up_settings() {
            return flow.fail(error.to_string());
        }

        // The follower ends only if the replica cannot go on. No verdict will arrive after that.
        let follower_end = async move {
            let stopped = following.join_next().await.and_then(Result::ok);
            match stopped.expect("the follower does not panic") {
                ClusterError::OtherErasure => drop(is_outdated.send_replace(true)),
                error => flow.fail(error.to_string()),
            }
            queue::keep_abandoning(flow).await
        };
        let taking_part = async {
            let replay = async {
                for partition in flow.partitions() {
                    partition.become_ready().await;
                }
                flow.replayed().await;
            };
            member.keep_lease_during(replay).await;
            member.wait_for_others().await;
            member.take_part(flow).await
        };

        tokio::select! {
            biased;
            () = async { drop(stop.wait_for(|stop| *stop).await) } => {}
            () = follower_end => {}
            () = taking_part => {}
        }

        if let Err(error) = member.leave(flow).await {
            tracing::debug!(%error, "the lease was not given up");
        }
    }
}
