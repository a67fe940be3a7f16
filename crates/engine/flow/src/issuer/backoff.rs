//! The delay between the retries of an issuer.

use std::time::Duration;

/// A delay that doubles with each wait, from 20 ms to 2 s.
pub(super) struct Backoff(Duration);

impl Backoff {
    const MAX: Duration = Duration::from_secs(2);

    pub(super) fn new() -> Backoff {
        Backoff(Duration::from_millis(20))
    }

    pub(super) async fn wait(&mut self) {
        tokio::time::sleep(self.0).await;
        self.0 = (self.0 * 2).min(Backoff::MAX);
    }
}
