//! A TCP proxy on loopback in front of a database or another server. It stands for the network, and for the
//! address that a failover moves.

use std::{
    io::{self, Read, Write},
    net::{Shutdown, SocketAddr, TcpListener, TcpStream},
    sync::{
        Arc, Condvar, Mutex, MutexGuard,
        atomic::{AtomicBool, Ordering},
        mpsc,
    },
    thread,
    time::{Duration, Instant},
};

use anyhow::Context;

/// Each statement of the log names one of its tables. Only PostgreSQL's protocol repeats the text of a
/// statement.
const LOG_TABLES: [&[u8]; 4] = [b"log_blocks", b"log_nodes", b"log_head", b"log_streams"];

/// A running proxy. Its threads end with the process.
pub(crate) struct Proxy {
    /// The URL of the server through this proxy.
    pub(crate) url: String,
    shared: Arc<Shared>,
}

struct Shared {
    state: Mutex<State>,
    resumed: Condvar,
}

#[derive(Default)]
struct State {
    /// Without one, the proxy closes new connections.
    target: Option<SocketAddr>,
    round_trip: Duration,
    is_cut: bool,
    /// Whether the response to the next append is dropped, with its connection.
    drops_response: bool,
    /// When the statements of the log have passed. `None` if nobody counts them, which saves processor time.
    statements: Option<Vec<Instant>>,
}

/// The host and port in a URL that a script of `interop` prints.
fn address_of(url: &str) -> anyhow::Result<SocketAddr> {
    url.split(['@', '/']).find_map(|part| part.parse().ok()).context("the URL has no address")
}

impl Proxy {
    /// `round_trip` is the time that the proxy adds to each request. It does not limit the throughput.
    pub(crate) fn start(server: &str, round_trip: Duration) -> anyhow::Result<Proxy> {
        let mut proxy = Proxy::listen(round_trip)?;
        proxy.redirect(server)?;
        proxy.url = server.replace(&address_of(server)?.to_string(), &proxy.url);
        Ok(proxy)
    }

    /// Starts a proxy that gets its server from [`Proxy::redirect`]. Its URL is only host and port.
    pub(crate) fn listen(round_trip: Duration) -> anyhow::Result<Proxy> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let url = listener.local_addr()?.to_string();
        let state = Mutex::new(State { round_trip, ..State::default() });
        let shared = Arc::new(Shared { state, resumed: Condvar::new() });
        let accepting = shared.clone();
        // A server that is down closes the client's connection.
        thread::spawn(move || {
            listener.incoming().flatten().for_each(|client| drop(connect(&accepting, client)))
        });
        Ok(Proxy { url, shared })
    }

    /// Like [`Proxy::start`], and records what [`Proxy::take_statements`] returns.
    pub(crate) fn count_statements(database: &str, round_trip: Duration) -> anyhow::Result<Proxy> {
        let proxy = Proxy::start(database, round_trip)?;
        proxy.shared.state().statements = Some(Vec::new());
        Ok(proxy)
    }

    /// Sends new connections to another server.
    pub(crate) fn redirect(&self, server: &str) -> anyhow::Result<()> {
        self.shared.state().target = Some(address_of(server)?);
        Ok(())
    }

    /// Applies to open connections too.
    pub(crate) fn set_round_trip(&self, round_trip: Duration) {
        self.shared.state().round_trip = round_trip;
    }

    /// Holds back all bytes, or lets them pass again. Connections stay open.
    pub(crate) fn set_cut(&self, is_cut: bool) {
        self.shared.state().is_cut = is_cut;
        self.shared.resumed.notify_all();
    }

    /// Lets the next large statement reach the database, and closes its connection instead of passing the
    /// response.
    pub(crate) fn drop_next_response(&self) {
        self.shared.state().drops_response = true;
    }

    /// Returns when the statements of the log have passed since the last call.
    pub(crate) fn take_statements(&self) -> Vec<Instant> {
        self.shared.state().statements.as_mut().map(std::mem::take).unwrap_or_default()
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no panic while locked")
    }

    /// Hands bytes to `pass` until the connection closes, or until `pass` returns false.
    fn receive(&self, mut from: &TcpStream, mut pass: impl FnMut(&[u8]) -> bool) {
        let mut buffer = vec![0; 256 << 10];
        while let Ok(length @ 1..) = from.read(&mut buffer) {
            drop(self.resumed.wait_while(self.state(), |state| state.is_cut).expect("no panic while locked"));
            if !pass(&buffer[..length]) {
                break;
            }
        }
    }

    fn forward_requests(&self, client: &TcpStream, mut server: &TcpStream, is_doomed: &AtomicBool) {
        /// A read has fewer bytes.
        const APPEND_BYTES: usize = 400;
        self.receive(client, |bytes| {
            let mut state = self.state();
            if let Some(statements) = &mut state.statements
                && names_log_table(bytes)
            {
                statements.push(Instant::now());
            }
            if bytes.len() >= APPEND_BYTES && std::mem::take(&mut state.drops_response) {
                is_doomed.store(true, Ordering::SeqCst);
            }
            drop(state);
            server.write_all(bytes).is_ok()
        });
        close([client, server]);
    }

    /// Responses wait for the whole round trip. A client cannot tell that from two halves, and one sleep is
    /// more accurate than two.
    fn forward_responses(&self, mut client: &TcpStream, server: &TcpStream, is_doomed: &AtomicBool) {
        let (wire, arrivals) = mpsc::channel::<(Instant, Vec<u8>)>();
        thread::scope(|scope| {
            // The reader never sleeps, so a response does not wait for the delay of an earlier one.
            scope.spawn(move || {
                self.receive(server, |bytes| {
                    let due = Instant::now() + self.state().round_trip;
                    !is_doomed.load(Ordering::SeqCst) && wire.send((due, bytes.to_vec())).is_ok()
                });
            });
            for (due, bytes) in arrivals {
                thread::sleep(due.saturating_duration_since(Instant::now()));
                if client.write_all(&bytes).is_err() {
                    break;
                }
            }
            close([client, server]);
        });
    }
}

fn connect(shared: &Arc<Shared>, client: TcpStream) -> io::Result<()> {
    let target = shared.state().target.ok_or(io::ErrorKind::NotConnected)?;
    let (server, shared) = (TcpStream::connect(target)?, shared.clone());
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    thread::spawn(move || {
        let is_doomed = AtomicBool::new(false);
        thread::scope(|scope| {
            scope.spawn(|| shared.forward_responses(&client, &server, &is_doomed));
            shared.forward_requests(&client, &server, &is_doomed);
        });
    });
    Ok(())
}

fn close(streams: [&TcpStream; 2]) {
    // Fails if that side is closed already.
    let _ = streams.map(|stream| stream.shutdown(Shutdown::Both));
}

fn names_log_table(request: &[u8]) -> bool {
    LOG_TABLES.iter().any(|table| request.windows(table.len()).take(1_000).any(|part| part == *table))
}

/// The largest number of these times within one second.
pub(crate) fn most_per_second(times: &[Instant]) -> usize {
    let within = |(index, start): (usize, &Instant)| {
        times[index..].partition_point(|at| *at < *start + Duration::from_secs(1))
    };
    times.iter().enumerate().map(within).max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_delayed_response_holds_back_no_later_bytes() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("redis://{}", listener.local_addr().unwrap());
        let proxy = Proxy::start(&url, Duration::from_secs(3_600)).unwrap();
        let mut client = TcpStream::connect(address_of(&proxy.url).unwrap()).unwrap();
        let (mut server, _) = listener.accept().unwrap();
        server.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        server.set_write_timeout(Some(Duration::from_secs(60))).unwrap();

        // The sockets' buffers are smaller, so the proxy must read on while the first bytes wait.
        server.write_all(&vec![0; 64 << 20]).unwrap();
        client.write_all(b"next").unwrap();
        server.read_exact(&mut [0; 4]).unwrap();

        client.set_nonblocking(true).unwrap();
        assert_eq!(client.read(&mut [0]).unwrap_err().kind(), io::ErrorKind::WouldBlock);
    }
}
