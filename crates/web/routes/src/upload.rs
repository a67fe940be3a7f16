//! Receives files within one budget of memory. A file pays for the bytes that have arrived, so a slow caller
//! keeps little of it.

use std::time::Duration;

use axum::body::{Body, HttpBody};
use bytes::Bytes;
use http_body_util::BodyExt;
use tokio::{
    sync::{Semaphore, SemaphorePermit},
    time::{Instant, timeout},
};

use crate::{chunked_body::STALL, wire::problem::Problem};

/// The budget of all files that are being received or used.
pub(crate) struct Uploads {
    /// A file of this size is like the body of any other request, and never waits.
    small_bytes: usize,
    /// A permit for each byte.
    shared: Semaphore,
    /// Lets one file finish without permits. Otherwise several partial files could wait for each other.
    reserve: Semaphore,
}

/// The part of the budget that one file keeps until this is dropped.
pub(crate) struct Share<'a> {
    bytes: SemaphorePermit<'a>,
    reserve: Option<SemaphorePermit<'a>>,
}

impl Uploads {
    /// All files above `small_bytes` together have at most `shared_bytes`, plus the largest file.
    pub(crate) fn new(small_bytes: usize, shared_bytes: usize) -> Uploads {
        Uploads { small_bytes, shared: Semaphore::new(shared_bytes), reserve: Semaphore::new(1) }
    }

    /// Reads a body of at most `most_bytes`, which must arrive `within` this time. Waiting for the memory
    /// budget does not count as time. Returns the body, and its share of the budget, which is freed when it
    /// is dropped.
    pub(crate) async fn receive(
        &self,
        mut body: Body,
        most_bytes: usize,
        mut within: Duration,
    ) -> Result<(Bytes, Share<'_>), Problem> {
        // A body that is known to be small needs no budget.
        let is_small = body.size_hint().upper().is_some_and(|bytes| bytes <= self.small_bytes as u64);
        let mut file = Vec::new();
        let mut share = Share { bytes: self.shared.try_acquire_many(0).expect(OPEN), reserve: None };

        loop {
            let started = Instant::now();
            let frame = timeout(within.min(STALL), body.frame()).await.map_err(|_| Problem::body_late())?;
            within = within.saturating_sub(started.elapsed());

            let Some(frame) = frame else { return Ok((file.into(), share)) };
            let chunk = frame.map_err(Problem::body_unreadable)?.into_data().unwrap_or_default();
            if file.len() + chunk.len() > most_bytes {
                return Err(Problem::body_too_large(most_bytes));
            }
            if !is_small {
                self.enlarge(&mut share, chunk.len() as u32).await;
            }
            file.extend_from_slice(&chunk);
        }
    }

    async fn enlarge<'a>(&'a self, share: &mut Share<'a>, bytes: u32) {
        if share.reserve.is_some() {
            return;
        }
        tokio::select! {
            biased;
            more = self.shared.acquire_many(bytes) => share.bytes.merge(more.expect(OPEN)),
            reserve = self.reserve.acquire() => {
                share.reserve = Some(reserve.expect(OPEN));
                // The reserve covers the whole file.
                drop(share.bytes.split(share.bytes.num_permits()));
            }
        }
    }
}

const OPEN: &str = "the semaphores are never closed";

#[cfg(test)]
mod tests {
    use std::{cell::Cell, pin::pin};

    use futures_util::{FutureExt, StreamExt, future::join_all, stream};

    use super::*;

    const BYTES: usize = 100;
    const WITHIN: Duration = Duration::from_secs(300);

    /// A body of this many bytes, with a pause before each.
    fn slow_body(bytes: usize, pause: Duration) -> Body {
        let byte = move |_| tokio::time::sleep(pause).map(|()| Ok::<_, !>("x"));
        Body::from_stream(stream::iter(0..bytes).then(byte))
    }

    fn stalled_body(bytes: usize) -> Body {
        Body::from_stream(stream::iter([Ok::<_, !>("x".repeat(bytes))]).chain(stream::pending()))
    }

    #[tokio::test]
    async fn a_small_file_passes_while_the_budget_is_used_up() {
        let uploads = Uploads::new(1, BYTES);
        let receive = |bytes| uploads.receive("x".repeat(bytes).into(), BYTES, WITHIN).now_or_never();
        assert_eq!([BYTES, BYTES, 2, 1].map(receive).map(|file| file.is_some()), [true, true, false, true]);
    }

    #[tokio::test(start_paused = true)]
    async fn callers_who_have_sent_little_hold_up_no_other_file() {
        let uploads = Uploads::new(1, BYTES);
        let mut stalled = pin!(join_all((0..20).map(|_| uploads.receive(stalled_body(1), BYTES, WITHIN))));
        assert!(stalled.as_mut().now_or_never().is_none());
        let whole = uploads.receive("x".repeat(BYTES).into(), BYTES, WITHIN).now_or_never();
        assert_eq!(whole.unwrap().unwrap().0.len(), BYTES);
    }

    #[tokio::test(start_paused = true)]
    async fn a_file_that_stalls_or_is_late_or_too_large_is_refused() {
        let uploads = Uploads::new(1, BYTES);
        for (body, refusal) in [
            (slow_body(1, 2 * STALL), Problem::body_late()),
            (slow_body(BYTES, STALL / 2), Problem::body_late()),
            (stalled_body(BYTES + 1), Problem::body_too_large(BYTES)),
        ] {
            let problem = uploads.receive(body, BYTES, WITHIN).await.err().unwrap();
            assert_eq!(format!("{problem:?}"), format!("{refusal:?}"));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn all_concurrent_files_arrive_within_the_budget() {
        let (uploads, kept) = (Uploads::new(1, BYTES), Cell::new(0));
        let upload = async |bytes: usize| {
            let body = slow_body(bytes, Duration::from_millis(bytes as u64 % 7));
            let (file, _share) = uploads.receive(body, BYTES, WITHIN).await.unwrap();
            assert_eq!(file.len(), bytes);
            kept.set(kept.get() + bytes);
            assert!(kept.get() <= 2 * BYTES);
            tokio::time::sleep(WITHIN).await;
            kept.set(kept.get() - bytes);
        };
        join_all((0..=BYTES).map(upload)).await;
    }
}
