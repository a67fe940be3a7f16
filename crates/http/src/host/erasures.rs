//! The erasures that callers of the API ask for. The queue lasts through the pause of the server.

use std::{
    collections::VecDeque,
    sync::{Mutex, MutexGuard, PoisonError},
};

use data_encoding::HEXLOWER;
use ring::rand::{SystemRandom, generate};
use serde::Serialize;
use tokio::sync::Notify;

/// Number of results that are remembered.
const KEPT: usize = 100;

/// An erasure, without the id of its user.
#[derive(Clone, Serialize)]
pub(crate) struct Erasure {
    id: String,
    #[serde(flatten)]
    state: ErasureState,
}

/// How far an erasure has come.
#[derive(Clone, Serialize)]
#[serde(tag = "state", rename_all = "snake_case")]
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
    /// It was refused, or has ended half-way.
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

impl ErasureQueue {
    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// `None` while another one runs.
    pub(crate) fn ask(&self, user: String) -> Option<Erasure> {
        let mut inner = self.inner();
        if matches!(inner.erasures.front(), Some(Erasure { state: ErasureState::Running, .. })) {
            return None;
        }
        let random: [u8; 8] = generate(&SystemRandom::new()).expect("the system has random numbers").expose();
        let erasure = Erasure { id: HEXLOWER.encode(&random), state: ErasureState::Running };
        inner.user = Some(user);
        inner.erasures.truncate(KEPT - 1);
        inner.erasures.push_front(erasure.clone());
        self.asked.notify_one();
        Some(erasure)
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
        let first = queue.ask("kim".into()).unwrap();
        assert!(queue.ask("lee".into()).is_none());
        assert_eq!(queue.next_user().await, "kim");
        queue.finish(ErasureState::Done { erased: 1, left: 0, detail: String::new() });
        queue.ask("lee".into()).unwrap();
        assert!(matches!(queue.find(&first.id).unwrap().state, ErasureState::Done { erased: 1, .. }));
    }
}
