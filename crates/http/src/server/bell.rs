//! Gives a request its place in the line when the kernel reports its bytes.
//!
//! The kernel reports sockets in the order in which their bytes came, and tokio calls their wakers in this order. But under load it
//! runs the woken tasks in another order, up to hundreds of milliseconds apart. So the waker takes the place, and not the task.

use std::{
    future::poll_fn,
    sync::{Arc, Mutex, MutexGuard},
    task::{Context, Poll, Wake, Waker},
};

use dibs_flow::{Arrival, Line};
use tokio::net::TcpStream;

/// The waker of one connection.
pub(super) struct Bell {
    line: Arc<Line>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Whether a wake-up takes a place. While it is set, the task must do nothing but read: it holds up the line otherwise.
    is_armed: bool,
    task: Option<Waker>,
    arrival: Option<Arrival>,
}

impl Bell {
    pub(super) fn new(line: &Arc<Line>) -> Arc<Bell> {
        Arc::new(Bell { line: line.clone(), state: Mutex::default() })
    }

    fn replace(&self, new: State) -> State {
        std::mem::replace(&mut self.state(), new)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no panic while locked")
    }

    /// Watches a connection whose task has not started. The task must begin with [`Bell::read`].
    pub(super) fn watch_new(self: &Arc<Bell>, stream: &TcpStream) {
        self.state().is_armed = true;
        let waker = Waker::from(self.clone());
        if stream.poll_read_ready(&mut Context::from_waker(&waker)).is_ready() {
            waker.wake();
        }
    }

    /// The place of bytes that came with an earlier request.
    pub(super) fn arrive_now(&self) -> Arrival {
        self.line.arrive()
    }

    /// Polls `read` until it has bytes. Returns them with their place. Can be cancelled.
    pub(super) async fn read<T>(
        self: &Arc<Bell>,
        mut read: impl FnMut(&mut Context<'_>) -> Poll<T>,
    ) -> (T, Arrival) {
        let (waker, _disarm) = (Waker::from(self.clone()), Disarm(self));
        poll_fn(|context| {
            let task = Some(context.waker().clone());
            // After a wake-up without bytes, the place is dropped.
            let rung = self.replace(State { is_armed: true, task, arrival: None }).arrival;
            let polled = read(&mut Context::from_waker(&waker));
            polled.map(|bytes| (bytes, rung.unwrap_or_else(|| self.arrive_now())))
        })
        .await
    }
}

struct Disarm<'b>(&'b Bell);

impl Drop for Disarm<'_> {
    fn drop(&mut self) {
        self.0.replace(State::default());
    }
}

impl Wake for Bell {
    fn wake(self: Arc<Self>) {
        let mut state = self.state();
        if std::mem::take(&mut state.is_armed) {
            state.arrival = Some(self.line.arrive());
        }
        let task = state.task.take();
        drop(state);
        task.into_iter().for_each(Waker::wake);
    }
}

#[cfg(test)]
mod tests {
    use std::{cell::RefCell, pin::pin};

    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn the_place_is_that_of_the_wake_up_and_not_of_the_read() {
        let line = Arc::default();
        let (bells, wakers) = ([(); 2].map(|()| Bell::new(&line)), RefCell::new(Vec::new()));
        let socket = || {
            let (wakers, mut is_ready) = (&wakers, false);
            move |context: &mut Context<'_>| {
                wakers.borrow_mut().push(context.waker().clone());
                if std::mem::replace(&mut is_ready, true) { Poll::Ready(()) } else { Poll::Pending }
            }
        };
        let (mut first, mut second) = (pin!(bells[0].read(socket())), pin!(bells[1].read(socket())));
        assert!(first.as_mut().now_or_never().is_none() && second.as_mut().now_or_never().is_none());
        wakers.take().into_iter().for_each(Waker::wake);
        let ((), later) = second.now_or_never().unwrap();
        let ((), earlier) = first.now_or_never().unwrap();
        assert!(earlier.number() < later.number());
    }
}
