//! Lets each saga start once for the `issued` event of a win.
//!
//! A recovery can issue a coupon again under another event id, such as that of a confirmed reservation. The
//! id of a saga has the event's id, so it would not prevent a second charge.

use std::{
    collections::HashMap,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use tokio::time::Instant;

use super::node::Node;
use crate::Coupon;

/// How long a start may take to reach the machine. A later one has failed, and its event is read again.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// The starts that the machine may not have yet, with their sagas' ids.
#[derive(Default)]
pub(crate) struct IssuedStarts(Mutex<HashMap<Start, (String, Instant)>>);

/// What two starts for the same win have in common.
#[derive(PartialEq, Eq, Hash)]
struct Start {
    saga: String,
    /// The end of the event's id, which has its type and its rank. Other events of the win may start the saga
    /// too.
    type_and_rank: Vec<String>,
    campaign: String,
    /// A campaign that a restore has lost can be created again, and then has the same ranks.
    claimed_at: i64,
}

impl Start {
    fn of(id: &str, win: &Coupon) -> Option<Start> {
        let (saga, event_id) = id.split_once(':')?;
        Some(Start {
            saga: saga.to_owned(),
            type_and_rank: event_id.rsplit('-').take(2).map(str::to_owned).collect(),
            campaign: win.campaign.clone(),
            claimed_at: win.claimed_at.as_i64()?,
        })
    }
}

impl IssuedStarts {
    /// Notes the start of the saga with this id. Returns false if the win has started it under another id.
    pub(super) fn admit(&self, node: &Node, id: &str, win: &Coupon) -> bool {
        let Some(start) = Start::of(id, win) else { return true };

        for partition in &node.partitions {
            let replica = partition.read();
            let mut others = replica.machine.followers(&win.campaign, win.rank).filter(|saga| saga.id != id);
            if others.any(|other| Start::of(&other.id, &other.coupon).as_ref() == Some(&start)) {
                return false;
            }
        }

        let mut starts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (first_id, _) = starts.entry(start).or_insert_with(|| (id.to_owned(), Instant::now()));
        first_id == id
    }

    /// Forgets the starts that the machine has.
    pub(super) fn forget_applied(&self, node: &Node) {
        let mut starts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        starts.retain(|_, (id, at)| !node.has_saga(id) && at.elapsed() < START_TIMEOUT);
    }
}
