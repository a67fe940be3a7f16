//! A proxy in front of a database, which counts statements and round trips.

use std::{
    io::{Read, Write},
    net::{Shutdown, TcpListener, TcpStream},
    sync::{
        Arc, Mutex, RwLock,
        atomic::{AtomicU64, Ordering},
    },
    thread,
    time::Duration,
};

#[derive(Default)]
pub(crate) struct Proxy {
    /// How long a server's first bytes for a request take.
    distance: Mutex<Duration>,
    /// The longest chain of requests, of which each was sent after the reply to the one before. It passes
    /// from connection to connection.
    chain: AtomicU64,
    /// A text, and the number of requests that have had it.
    counted: Mutex<(&'static str, usize)>,
    /// No request passes while it is locked for writing.
    pub(crate) gate: RwLock<()>,
}

impl Proxy {
    /// Returns the proxy, and the URL with its address.
    pub(crate) fn start(variable: &str) -> (Arc<Proxy>, String) {
        let url = std::env::var(variable).expect("interop/ledger sets it");
        let address = url.split(['/', '@']).find(|part| part.starts_with("127.0.0.1:")).unwrap().to_owned();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = url.replace(&address, &listener.local_addr().unwrap().to_string());

        let proxy = Arc::<Proxy>::default();
        let accepting = proxy.clone();
        thread::spawn(move || {
            for client in listener.incoming() {
                let (client, server) = (client.unwrap(), TcpStream::connect(&address).unwrap());
                let proxy = accepting.clone();
                thread::spawn(move || proxy.forward(&client, &server));
            }
        });
        (proxy, url)
    }

    pub(crate) fn set_distance(&self, distance: Duration) {
        *self.distance.lock().unwrap() = distance;
    }

    /// The round trips that a call can have waited for. Other work of the node can only raise that number.
    pub(crate) fn round_trips(&self, call: impl FnOnce()) -> u64 {
        let before = self.chain.load(Ordering::SeqCst);
        call();
        self.chain.load(Ordering::SeqCst) - before
    }

    /// Counts the requests with a text that are sent during a call. It needs `sslmode=disable`.
    pub(crate) fn count(&self, text: &'static str, call: impl FnOnce()) -> usize {
        *self.counted.lock().unwrap() = (text, 0);
        call();
        self.counted.lock().unwrap().1
    }

    fn forward(&self, client: &TcpStream, server: &TcpStream) {
        // The place in the chain of the request that waits for its reply.
        let place = Mutex::new(None);
        thread::scope(|scope| {
            scope.spawn(|| {
                copy(server, client, |_| {
                    let Some(place) = place.lock().unwrap().take() else { return };
                    let distance = *self.distance.lock().unwrap();
                    thread::sleep(distance);
                    self.chain.fetch_max(place, Ordering::SeqCst);
                });
            });
            copy(client, server, |request| {
                drop(self.gate.read());
                place.lock().unwrap().get_or_insert(self.chain.load(Ordering::SeqCst) + 1);
                let (text, count) = &mut *self.counted.lock().unwrap();
                *count += usize::from(String::from_utf8_lossy(request).contains(*text));
            });
        });
    }
}

/// Calls `before` with each piece, and then passes it on.
fn copy(mut from: &TcpStream, mut to: &TcpStream, before: impl Fn(&[u8])) {
    to.set_nodelay(true).unwrap();
    let mut buffer = vec![0; 64 * 1024];
    while let Ok(length @ 1..) = from.read(&mut buffer) {
        before(&buffer[..length]);
        if to.write_all(&buffer[..length]).is_err() {
            break;
        }
    }
    let _ = to.shutdown(Shutdown::Both);
}
