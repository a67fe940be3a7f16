//! The erasures that callers of the API ask for. The queue lasts through the pause of the server.

use std::{
    collections::VecDeque,
    sync::{Mutex, MutexGuard, PoisonError},
};

use dibs_api::operations::{self as api, ErasureProgress};
use tokio::sync::Notify;

/// Number of results that are remembered.
const KEPT: usize = 100;

/// An erasure, without the id of its user.
#[derive(Clone)]
pub(crate) struct Erasure {
    id: String,
    state: ErasureState,
}

impl Erasure {
    pub(crate) fn shown(self) -> api::Erasure {
        let at = |progress| api::Erasure::new(&self.id, progress);
        match self.state {
            ErasureState::Running => at(ErasureProgress::Running),
            ErasureState::Done { erased, left, detail } => api::Erasure {
                erased: Some(erased),
                left: Some(left),
                detail: Some(detail),
                ..at(ErasureProgress::Done)
            },
            ErasureState::Failed { reason, detail } => {
                api::Erasure { reason: Some(reason), detail: Some(detail), ..at(ErasureProgress::Failed) }
            }
        }
    }
}

/// How far an erasure has come.
#[derive(Clone)]
pub enum ErasureState {
    /// It has no result yet.
    Running,
    /// It has ended.
    Done {
        /// Records that no longer have the id.
        erased: u64,
        /// Records and files that still have it.
        left: u64,
        /// Sentences for people.
        detail: String,
    },
    /// It was rejected, or has ended half-way.
    Failed {
        /// `opening_soon` or `rush` if the server cannot pause now, or else `error`.
        reason: &'static str,
        /// The cause, and the next step.
        detail: String,
    },
}

/// One erasure at a time.
#[derive(Default)]
pub struct ErasureQueue {
    inner: Mutex<Inner>,
    asked: Notify,
}

#[derive(Default)]
struct Inner {
    /// The user of the latest erasure, until the server takes it.
    user: Option<String>,
    erasures: VecDeque<Erasure>,
}

impl Inner {
    fn is_running(&self) -> bool {
        matches!(self.erasures.front(), Some(Erasure { state: ErasureState::Running, .. }))
    }
}

impl ErasureQueue {
    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn is_running(&self) -> bool {
        self.inner().is_running()
    }

    /// Whether the erasure with this id runs, or has succeeded.
    pub(crate) fn is_under_way(&self, id: &str) -> bool {
        self.find(id).is_some_and(|erasure| !matches!(erasure.state, ErasureState::Failed { .. }))
    }

    /// Returns false while another one runs.
    pub(crate) fn ask(&self, id: &str, user: String) -> bool {
        let mut inner = self.inner();
        if inner.is_running() {
            return false;
        }
        inner.user = Some(user);
        inner.erasures.truncate(KEPT - 1);
        inner.erasures.push_front(Erasure { id: id.to_owned(), state: ErasureState::Running });
        self.asked.notify_one();
        true
    }

    pub(crate) fn find(&self, id: &str) -> Option<Erasure> {
        self.inner().erasures.iter().find(|erasure| erasure.id == id).cloned()
    }

    /// Waits for the next user to erase. [`ErasureQueue::finish`] must follow.
    pub async fn next_user(&self) -> String {
        loop {
            if let Some(user) = self.inner().user.take() {
                return user;
            }
            self.asked.notified().await;
        }
    }

    /// Sets the result of the running erasure.
    pub fn finish(&self, state: ErasureState) {
        if let Some(latest) = self.inner().erasures.front_mut() {
            latest.state = state;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_second_erasure_is_refused_until_the_first_has_a_result() {
        let queue = ErasureQueue::default();
        assert!(queue.ask("1", "kim".into()) && !queue.ask("2", "lee".into()));
        assert_eq!(queue.next_user().await, "kim");
        queue.finish(ErasureState::Done { erased: 1, left: 0, detail: String::new() });
        assert!(queue.ask("2", "lee".into()));
        assert!(matches!(queue.find("1").unwrap().state, ErasureState::Done { erased: 1, .. }));
    }
}
