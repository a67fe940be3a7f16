//! Measures what one piece of work costs in one world.

use std::{
    path::Path,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use serde_json::json;

use super::{
    table::Route,
    world::{CAMPAIGN, ITEMS, Load, World, choices, post},
};
use crate::{bench::process::CpuReading, http::Connection};

/// A route is measured in several batches. The cheapest one counts, because background work only adds time.
const BATCHES: usize = 3;
/// Requests are repeated until a batch has taken this long.
const BATCH_TIME: Duration = Duration::from_millis(8);
/// A batch that takes this long is precise enough by itself.
const LONG_BATCH: Duration = Duration::from_millis(100);

/// The figures that apply to a piece of work.
#[derive(Clone, Copy, Default)]
pub(super) struct Cost {
    /// Processor time of the server.
    pub(super) cpu: Option<Duration>,
    /// Size of the body of the answer.
    pub(super) bytes: Option<usize>,
    pub(super) status: Option<u16>,
}

/// Measures one request of a route. For a stream, this is the connection and its first event.
pub(super) fn of_route(world: &mut World, route: &Route) -> anyhow::Result<Cost> {
    let mut connection = world.connect()?;
    let mut call = |world: &mut World| {
        if route.is_stream {
            connection = world.connect()?;
        }
        exchange(&mut connection, &route.request(world), route.is_stream)
    };
    // The first request warms up.
    let (status, bytes) = call(world)?;
    let mut least = Duration::MAX;
    for _ in 0..BATCHES {
        let before = world.read_cpu()?;
        let (began, mut requests) = (Instant::now(), 0);
        while requests == 0 || began.elapsed() < BATCH_TIME {
            let (later, _) = call(world)?;
            ensure!(later == status, "the status has changed from {status} to {later}");
            requests += 1;
        }
        least = least.min(world.read_cpu()?.since(&before) / requests);
        if began.elapsed() > LONG_BATCH {
            break;
        }
    }
    Ok(Cost { cpu: Some(least), bytes: Some(bytes), status: Some(status) })
}

/// Returns the status, and the size of the body or of the first event.
pub(super) fn exchange(
    connection: &mut Connection,
    request: &str,
    is_stream: bool,
) -> anyhow::Result<(u16, usize)> {
    connection.send(request)?;
    let head = connection.read_head()?;
    let is_open = is_stream && head.status == 200;
    Ok((
        head.status,
        if is_open { connection.read_event()?.len() } else { connection.read_body(&head)?.len() },
    ))
}

/// Measures the bytes that tell a watcher of one more win: the next event of a stream, or the next answer.
pub(super) fn after_win(world: &mut World, route: &Route) -> anyhow::Result<Cost> {
    let (mut watcher, request) = (world.connect()?, route.request(world));
    let (status, _) = exchange(&mut watcher, &request, route.is_stream)?;
    let (claimed, _) = exchange(&mut world.connect()?, &world.new_claim(), false)?;
    ensure!((status, claimed) == (200, 201), "the watcher got {status}, and the claim {claimed}");
    let bytes = if route.is_stream {
        watcher.read_event()?.len()
    } else {
        exchange(&mut watcher, &request, false)?.1
    };
    Ok(Cost { bytes: Some(bytes), ..Cost::default() })
}

/// Measures a start after SIGKILL, until the server is ready and has nothing left to do.
pub(super) fn of_start_after_kill(world: World) -> anyhow::Result<Cost> {
    let world = world.kill_and_start()?;
    world.settle()?;
    Ok(Cost { cpu: Some(world.read_cpu()?.since(&CpuReading::default())), ..Cost::default() })
}

/// Lets all reservations of a campaign expire at once. Each item of each store has one, and two people who
/// wait for it. Also returns the longest wait of a claim in another campaign meanwhile.
pub(super) fn of_deadline(binary: &Path, stores: usize) -> anyhow::Result<(Cost, Duration)> {
    const HOLD_SECONDS: u32 = 3_600;
    const PAUSE_BETWEEN_CLAIMS: Duration = Duration::from_millis(10);
    let (world, parts) = (World::empty(binary)?, stores * ITEMS.len());
    let clock = world.call("GET", "/v1/clock", None)?;
    let now = humantime::parse_rfc3339(clock["now"].as_str().context("the clock has no time")?)?;
    let deadline = humantime::format_rfc3339_millis(now + Duration::from_secs(2 * u64::from(HOLD_SECONDS)));
    let definition = json!({
        "id": CAMPAIGN, "stock": parts, "waitlist": 9, "choices": choices(stores),
        "limits": [{"per": ["store", "item"], "max": 1}], "hold_seconds": HOLD_SECONDS, "hold_until": deadline.to_string(),
    });
    world.call("POST", "/v1/campaigns", Some(&definition))?;
    world.call("POST", "/v1/campaigns", Some(&json!({"id": "other", "stock": 1_000_000})))?;
    let claim = |user: usize| {
        let choice =
            json!({"store": format!("s{}", user % stores), "item": ITEMS[user / stores % ITEMS.len()]});
        post(
            &format!("/v1/campaigns/{CAMPAIGN}/claims"),
            &json!({"user": format!("u{user}"), "choice": choice}).to_string(),
        )
    };
    let mut load = Load::open(&world.server)?;
    load.send((0..parts).map(claim), 201)?;
    load.send((parts..3 * parts).map(claim), 202)?;
    world.settle()?;

    let (mut other, before) = (world.connect()?, world.read_cpu()?);
    let longest = thread::scope(|scope| {
        let passing = scope.spawn(|| world.advance(2 * HOLD_SECONDS + 60));
        let mut longest = Duration::ZERO;
        for user in (0..).take_while(|user| *user == 0 || !passing.is_finished()) {
            let began = Instant::now();
            let request = post("/v1/campaigns/other/claims", &format!(r#"{{"user":"u{user}"}}"#));
            let (status, _) = exchange(&mut other, &request, false)?;
            ensure!(status == 201, "a claim in the other campaign got {status}");
            longest = longest.max(began.elapsed());
            thread::sleep(PAUSE_BETWEEN_CLAIMS);
        }
        passing.join().expect("a request does not panic")?;
        Ok(longest)
    })?;
    let cpu = world.read_cpu()?.since(&before);
    let waiting = &world.call("GET", &format!("/v1/campaigns/{CAMPAIGN}"), None)?["waitlisted"];
    ensure!(*waiting == parts, "{waiting} people wait after the deadline, and not {parts}");
    Ok((Cost { cpu: Some(cpu), ..Cost::default() }, longest))
}
