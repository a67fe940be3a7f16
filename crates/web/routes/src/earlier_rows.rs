//! Finds rows in the shop's table that already have the keys of a new campaign. Their owners could win, and
//! would get no row.

use std::{sync::Arc, time::Duration};

use dibs_flow::rows::CampaignKeys;
use tokio::{
    sync::Mutex,
    time::{Instant, timeout},
};

use crate::{RouteState, host::Unavailable};

/// Usual time for which a request waits for the table.
pub(crate) const WAIT: Duration = Duration::from_secs(2);
/// The result of a search that takes longer than [`WAIT`] is reused for this multiple of its duration.
pub(crate) const REUSE_FACTOR: u32 = 100;

/// The results of slow searches. Its lock allows one search at a time.
#[derive(Default)]
pub(crate) struct EarlierRows(Arc<Mutex<Vec<SlowSearch>>>);

struct SlowSearch {
    keys: CampaignKeys,
    has_rows: bool,
    valid_until: Instant,
}

impl RouteState {
    /// A slow search goes on for later requests.
    pub(crate) async fn has_earlier_rows(
        &self,
        keys: CampaignKeys,
        wait: Duration,
    ) -> Result<bool, Unavailable> {
        let search = self.search_earlier_rows(keys);
        timeout(wait, search).await.map_err(|_| Unavailable::after(wait))?
    }

    async fn search_earlier_rows(&self, keys: CampaignKeys) -> Result<bool, Unavailable> {
        let mut slow_searches = self.earlier_rows.0.clone().lock_owned().await;
        let started = Instant::now();
        slow_searches.retain(|search| started < search.valid_until);
        if let Some(known) = slow_searches.iter().find(|search| search.keys == keys) {
            return Ok(known.has_rows);
        }

        // The task holds the lock and stores the result, even if the request has stopped waiting.
        let table = self.host.shop_table.clone();
        let task = tokio::spawn(async move {
            let has_rows = table.has_rows(keys.clone()).await?;
            let took = started.elapsed();
            if took > WAIT {
                slow_searches.push(SlowSearch { keys, has_rows, valid_until: started + took * REUSE_FACTOR });
            }
            Ok(has_rows)
        });
        task.await.map_err(Unavailable::new)?
    }
}
