//! Event streams: they show how a campaign changes.
//!
//! During a rush, thousands of browsers can watch one campaign. They share the text of an event. The more
//! streams are open, the less often each one gets an event, so that claims keep most of the processor time.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use axum::{
    extract::State,
    response::{
        IntoResponse, Response,
        sse::{Event, KeepAlive, Sse},
    },
};
use dibs_api::campaigns::Lean;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::{Instant, sleep},
};

use crate::{
    App,
    view::{self, Detail},
    wire::{
        extract::{Path, Query},
        problem::{Problem, ProblemType},
    },
};

/// Shortest time between two events of a stream.
const INTERVAL: Duration = Duration::from_millis(250);
/// Shortest time between two events of all streams. Sending one takes about 10 µs.
const INTERVAL_OF_ALL: Duration = Duration::from_micros(100);
/// How long streams share the text of an event.
const SHARED: Duration = Duration::from_millis(100);

/// The open streams of a server.
pub struct Streams {
    limit: usize,
    /// Has a permit for each further stream.
    permits: Arc<Semaphore>,
    /// The campaigns that somebody watches.
    watched: Mutex<HashMap<Box<str>, Arc<Watched>>>,
}

/// The latest text for a campaign and its time: the whole one, and the lean one.
type Watched = [Mutex<Option<(Instant, Arc<str>)>>; 2];

impl Streams {
    /// `limit` is the largest number of open streams.
    pub(crate) fn new(limit: usize) -> Streams {
        Streams { limit, permits: Arc::new(Semaphore::new(limit)), watched: Mutex::default() }
    }

    fn interval(&self) -> Duration {
        let open = self.limit.saturating_sub(self.permits.available_permits());
        INTERVAL.max(INTERVAL_OF_ALL * open as u32)
    }

    /// Number of streams that watch a campaign.
    pub fn watchers(&self, campaign: &str) -> usize {
        // One reference is in the map.
        self.watched().get(campaign).map_or(0, |streams| Arc::strong_count(streams) - 1)
    }

    fn watched(&self) -> MutexGuard<'_, HashMap<Box<str>, Arc<Watched>>> {
        self.watched.lock().expect("no panic while locked")
    }
}

/// `GET /v1/campaigns/{id}/events`: sends the campaign as a server-sent event whenever it changes.
pub async fn events(
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
    Query(Lean { lean }): Query<Lean>,
) -> Result<Response, Problem> {
    if app.flow.partition(&id).state().campaign(&id).is_none() {
        return Err(Problem::unknown_campaign(&id));
    }
    let permit = app.streams.permits.clone().try_acquire_owned().map_err(|_| {
        Problem::new(ProblemType::TooManyStreams)
            .detail("read the campaign with GET instead, or try again later")
    })?;
    let campaign = app.streams.watched().entry(id.as_str().into()).or_default().clone();
    let stream = EventStream { app, id, is_lean: lean, campaign, last: None, _permit: permit };
    let events = futures_util::stream::unfold(stream, EventStream::next);
    // nginx would hold the events back until it has some KB.
    Ok(([("x-accel-buffering", "no")], Sse::new(events).keep_alive(KeepAlive::default())).into_response())
}

struct EventStream {
    app: Arc<App>,
    id: String,
    is_lean: bool,
    campaign: Arc<Watched>,
    /// The text of the last event.
    last: Option<Arc<str>>,
    _permit: OwnedSemaphorePermit,
}

impl EventStream {
    /// Waits for a change. Ends when the server stops.
    async fn next(mut self) -> Option<(Result<Event, !>, EventStream)> {
        loop {
            if self.last.is_some() {
                tokio::select! {
                    () = sleep(self.app.streams.interval()) => {}
                    () = self.app.stopping() => return None,
                }
            }
            let latest = self.latest()?;
            if self.last.as_ref() != Some(&latest) {
                let event = Event::default().event("progress").data(&*latest);
                self.last = Some(latest);
                return Some((Ok(event), self));
            }
        }
    }

    /// The campaign as JSON. The first event of a stream is up to date, because its client may have changed
    /// something.
    fn latest(&self) -> Option<Arc<str>> {
        let mut shared = self.campaign[usize::from(self.is_lean)].lock().expect("no panic while locked");
        if self.last.is_some()
            && let Some((at, text)) = &*shared
            && at.elapsed() < SHARED
        {
            return Some(text.clone());
        }
        let shown = view::campaign(&self.app, &self.id, Detail { is_lean: self.is_lean, ..Detail::PUBLIC });
        let text: Arc<str> = serde_json::to_string(&shown.ok()?).ok()?.into();
        *shared = Some((Instant::now(), text.clone()));
        Some(text)
    }
}

impl Drop for EventStream {
    fn drop(&mut self) {
        let mut watched = self.app.streams.watched();
        // One reference is in the map, and the other one here.
        if Arc::strong_count(&self.campaign) == 2 {
            watched.remove(&*self.id);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_streams_get_events_less_often() {
        let streams = Streams::new(20_000);
        let few = streams.permits.clone().try_acquire_many_owned(1_000).unwrap();
        assert_eq!(streams.interval(), INTERVAL);
        let many = streams.permits.clone().try_acquire_many_owned(9_000).unwrap();
        assert_eq!(streams.interval(), Duration::from_secs(1));
        drop((few, many));
        assert_eq!(streams.interval(), INTERVAL);
    }
}
