//! People on open connections who each claim once within a second.

use std::{
    io::{ErrorKind, Read, Write},
    net::{SocketAddr, TcpStream},
    time::{Duration, Instant},
};

use anyhow::{bail, ensure};
use mio::{Events, Interest, Poll, Token};

use crate::{
    bench::process::IdleTime,
    http::{self, Connection},
};

const PATIENCE: Duration = Duration::from_secs(120);
/// The kernel counts idle time in steps of 10 ms, so a shorter period would be too coarse.
const LOAD_PERIOD: Duration = Duration::from_millis(250);

pub(crate) struct Crowd {
    pub(crate) wins: usize,
    /// Each counts from the time at which its claim was due, so a slow sender hides no delay.
    pub(crate) times: Vec<Duration>,
    /// The share of the time in which the machine's processors were busy, in its busiest quarter of a second.
    pub(crate) peak_load: f64,
}

pub(crate) fn percentile_ms(times: &[Duration], percent: usize) -> f64 {
    let mut times = times.to_vec();
    times.sort();
    times[(times.len() * percent / 100).min(times.len() - 1)].as_secs_f64() * 1e3
}

/// The connections of people who have not claimed yet.
pub(super) struct People {
    poll: Poll,
    streams: Vec<mio::net::TcpStream>,
    path: String,
}

pub(crate) fn send(shop: SocketAddr, campaign: &str, size: usize) -> anyhow::Result<Crowd> {
    People::connect(shop, campaign, size)?.claim()
}

impl People {
    pub(super) fn connect(shop: SocketAddr, campaign: &str, size: usize) -> anyhow::Result<People> {
        let (poll, mut streams) = (Poll::new()?, Vec::new());
        for person in 0..size {
            let stream = TcpStream::connect(shop)?;
            stream.set_nonblocking(true)?;
            let mut stream = mio::net::TcpStream::from_std(stream);
            poll.registry().register(&mut stream, Token(person), Interest::READABLE)?;
            streams.push(stream);
        }
        // Its response shows that the shop has accepted all earlier connections.
        Connection::open(shop)?.call("POST", &format!("/v1/campaigns/{campaign}"), "", None)?;
        Ok(People { poll, streams, path: format!("/v1/campaigns/{campaign}/claims") })
    }

    pub(super) fn claim(&mut self) -> anyhow::Result<Crowd> {
        let People { poll, streams: people, path } = self;
        let mut events = Events::with_capacity(1_024);
        let (size, start) = (people.len(), Instant::now());
        let due = |person: usize| start + Duration::from_secs_f64(person as f64 / size as f64);
        let (mut crowd, mut sent) = (Crowd { wins: 0, times: Vec::new(), peak_load: 0.0 }, 0);
        let mut idle = IdleTime::read()?;
        while crowd.times.len() < size {
            ensure!(start.elapsed() < PATIENCE, "only {} people have a response", crowd.times.len());
            if idle.age() >= LOAD_PERIOD {
                crowd.peak_load = crowd.peak_load.max(idle.take_load()?);
            }
            while sent < size && due(sent) <= Instant::now() {
                let request =
                    http::request("POST", path, "application/json", &format!(r#"{{"user":"p{sent}"}}"#));
                people[sent].write_all(request.as_bytes())?;
                sent += 1;
            }
            poll.poll(&mut events, Some(Duration::from_millis(1)))?;
            for Token(person) in events.iter().map(|event| event.token()) {
                // A response comes in one packet. Dibs itself says "sold out" with 409.
                let mut head = [0; 512];
                match people[person].read(&mut head) {
                    Err(error) if error.kind() == ErrorKind::WouldBlock => continue,
                    Ok(_) if head.starts_with(b"HTTP/1.1 20") || head.starts_with(b"HTTP/1.1 409") => {
                        crowd.wins += usize::from(head.starts_with(b"HTTP/1.1 201"))
                    }
                    other => bail!("a claim has failed: {other:?} {}", String::from_utf8_lossy(&head[..12])),
                }
                crowd.times.push(due(person).elapsed());
            }
        }
        Ok(crowd)
    }
}
