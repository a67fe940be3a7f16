//! The claims that wait at the gate: one queue for each campaign, in the order of arrival.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, Mutex, MutexGuard},
};

use dibs_decide::Claim;
use dibs_model::{Verdict, Wish};
use dibs_trace::Trace;
use tokio::{sync::oneshot, time::Instant};

use crate::intake::{CommandError, Sender, Waiter};

/// What became of a claim before its verdict.
pub(crate) enum Submitted {
    /// It is in the log. Contains the receiver of the answer.
    Appended(Waiter),
    /// The gate has refused it.
    Refused(Verdict),
}

/// The end of a claim's wait at the gate.
pub(crate) type Passed = Result<Submitted, CommandError>;

/// A claim that any thread can take through the gate.
pub(crate) struct Queued {
    pub(crate) campaign: Arc<str>,
    user: Box<str>,
    key: Box<str>,
    wish: Option<Wish>,
    actor: Box<str>,
    trace: Option<Trace>,
    /// The end of its wait.
    deadline: Instant,
    caller: oneshot::Sender<Passed>,
}

impl Queued {
    /// Copies a claim of the current task.
    pub(crate) fn new(
        campaign: &str,
        claim: Claim<'_>,
        actor: &str,
        deadline: Instant,
    ) -> (Queued, oneshot::Receiver<Passed>) {
        let (caller, passed) = oneshot::channel();
        let queued = Queued {
            campaign: campaign.into(),
            user: claim.user.into(),
            key: claim.key.into(),
            wish: claim.wish.cloned(),
            actor: actor.into(),
            trace: dibs_trace::current(),
            deadline,
            caller,
        };
        (queued, passed)
    }

    pub(crate) fn claim(&self) -> Claim<'_> {
        Claim { user: &self.user, key: &self.key, wish: self.wish.as_ref() }
    }

    pub(crate) fn sender(&self) -> Sender<'_> {
        Sender { actor: &self.actor, trace: self.trace.clone(), revision: None }
    }

    fn finish(self, passed: Passed) {
        // A caller that has gone can ask again.
        let _ = self.caller.send(passed);
    }
}

/// The queues of a partition. None is empty. `try_pass` appends or refuses a claim, or returns `None` if it must wait.
#[derive(Default)]
pub(crate) struct Queues(Mutex<BTreeMap<Arc<str>, VecDeque<Queued>>>);

impl Queues {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Arc<str>, VecDeque<Queued>>> {
        self.0.lock().expect("no panic while locked")
    }

    /// Lets a claim pass, unless others wait. Returns whether it waits.
    pub(crate) fn join(&self, queued: Queued, try_pass: impl Fn(&Queued) -> Option<Passed>) -> bool {
        let mut queues = self.lock();
        if !queues.contains_key(&queued.campaign)
            && let Some(passed) = try_pass(&queued)
        {
            queued.finish(passed);
            return false;
        }
        queues.entry(queued.campaign.clone()).or_default().push_back(queued);
        true
    }

    /// Lets claims pass from the front of each queue, until one must wait.
    pub(crate) fn advance(&self, try_pass: impl Fn(&Queued) -> Option<Passed>) {
        self.lock().retain(|_, queue| {
            while let Some(front) = queue.pop_front() {
                if front.caller.is_closed() {
                    continue;
                }
                let Some(passed) = try_pass(&front) else {
                    queue.push_front(front);
                    return true;
                };
                front.finish(passed);
            }
            false
        });
    }

    /// Tells the callers at the front of a queue that their time is over.
    pub(crate) fn end_overdue_waits(&self, campaign: &str) {
        let (mut queues, now) = (self.lock(), Instant::now());
        let Some(queue) = queues.get_mut(campaign) else { return };
        while let Some(overdue) = queue.pop_front_if(|front| front.deadline <= now) {
            overdue.finish(Err(CommandError::Overloaded));
        }
        if queue.is_empty() {
            queues.remove(campaign);
        }
    }
}
