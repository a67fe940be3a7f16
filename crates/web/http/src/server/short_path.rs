//! Reads plain requests from a connection and writes their responses, without hyper (docs/decisions/0023).
//!
//! A plain request is small, arrives at once, has at most one `Content-Length`, and asks nothing special of
//! the connection. This module rejects nothing. At the first other request, hyper gets the connection with
//! all unanswered bytes, and keeps it.

use std::{
    cell::RefCell,
    future::poll_fn,
    io::{self, Cursor},
    mem::MaybeUninit,
    pin::pin,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use bytes::{Buf, Bytes, BytesMut};
use futures_util::FutureExt;
use httparse::Status;
use hyper::{
    HeaderMap, Method, Request, StatusCode, Uri,
    header::{self, HeaderName, HeaderValue},
};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::tls::Stream;
use crate::wire::{arrival_waker::Watched, response::PERSONAL};

/// Largest plain request, in bytes. Browsers send about 1 KB with a token, and the shop's cookies.
const MAX_BYTES: usize = 8 * 1024;
/// Size of the blocks that requests are read into.
const INPUT_BYTES: usize = 2 * MAX_BYTES;
/// Maximum number of headers of a plain request.
const MAX_HEADERS: usize = 64;
/// How long a part of a request may follow the previous one. Many clients write head and body one after the
/// other.
const PART_WAIT: Duration = Duration::from_millis(10);
/// Maximum number of reads for a plain request.
const MAX_PARTS: usize = 8;
/// Largest body that is copied behind its head, to send both with one write.
const COPIED_BYTES: usize = 16 * 1024;
/// Maximum number of unused buffers that a thread keeps.
const SPARE_BUFFERS: usize = 256;

/// What a connection needs while it reads a request or sends a response.
#[derive(Default)]
struct Buffers {
    /// Its parts refer to the bytes that were read.
    request: Request<Bytes>,
    response_headers: HeaderMap,
    response: Vec<u8>,
}

thread_local! {
    /// A connection that waits for a request or a verdict has no buffers.
    /// So all claims of a thread use the same ones, which stay in the processor's cache.
    #[expect(clippy::vec_box, reason = "they move with each request")]
    static SPARE: RefCell<Vec<Box<Buffers>>> = const { RefCell::new(Vec::new()) };
    /// Each read takes its bytes from here. They return when the request is released.
    static INPUT: RefCell<BytesMut> = RefCell::default();
}

fn take_spare() -> Box<Buffers> {
    SPARE.with_borrow_mut(Vec::pop).unwrap_or_default()
}

fn give_back(mut buffers: Box<Buffers>) {
    // Drops all references to the input, so that the next read can reuse it.
    buffers.request.headers_mut().clear();
    (*buffers.request.uri_mut(), *buffers.request.body_mut()) = Default::default();
    SPARE.with_borrow_mut(|spare| {
        if spare.len() < SPARE_BUFFERS {
            spare.push(buffers);
        }
    });
}

/// A connection that has had only plain requests.
pub(super) struct ShortPath {
    stream: Watched<Stream>,
    /// Bytes that belong to no answered request.
    unread: Bytes,
    /// The first request in these bytes.
    extent: Extent,
    buffers: Option<Box<Buffers>>,
}

/// Where a request is in its bytes.
#[derive(Clone, Copy, Default)]
struct Extent {
    body: usize,
    end: usize,
    /// Whether the client sends no further request.
    is_last: bool,
}

/// Why some bytes are no plain request.
enum NotPlain {
    Incomplete,
    Unusual,
}

impl ShortPath {
    pub(super) fn new(stream: Watched<Stream>) -> ShortPath {
        ShortPath { stream, unread: Bytes::new(), extent: Extent::default(), buffers: None }
    }

    /// Waits for the first bytes of a request. Returns false if the client has gone. Can be cancelled.
    pub(super) async fn wait(&mut self) -> bool {
        self.give_back_buffers();
        !self.unread.is_empty() || self.receive().await
    }

    fn give_back_buffers(&mut self) {
        if let Some(buffers) = self.buffers.take() {
            give_back(buffers);
        }
    }

    /// Appends the next bytes to the unread ones. Returns false if the client has gone.
    async fn receive(&mut self) -> bool {
        let received = poll_fn(|context| {
            INPUT.with_borrow_mut(|input| {
                if input.capacity() < MAX_BYTES {
                    input.reserve(INPUT_BYTES);
                }
                let read = pin!(self.stream.read_buf(input)).poll(context);
                read.map_ok(|_| input.split().freeze())
            })
        });
        let Some(bytes) = received.await.ok().filter(|bytes| !bytes.is_empty()) else { return false };
        self.unread = if self.unread.is_empty() { bytes } else { [&self.unread[..], &bytes].concat().into() };
        true
    }

    /// Reads the request whose first bytes have arrived. Returns false if it is not plain.
    pub(super) async fn read_request(&mut self) -> bool {
        for _ in 0..MAX_PARTS {
            let request = &mut self.buffers.get_or_insert_with(take_spare).request;
            match read_request(&self.unread, request) {
                Ok(extent) => {
                    self.extent = extent;
                    return true;
                }
                Err(NotPlain::Unusual) => break,
                Err(NotPlain::Incomplete) => {
                    if tokio::time::timeout(PART_WAIT, self.receive()).await != Ok(true) {
                        break;
                    }
                }
            }
        }
        false
    }

    /// The latest request.
    pub(super) fn request(&mut self) -> &mut Request<Bytes> {
        &mut self.buffers.as_mut().expect("a request was read").request
    }

    /// Frees the bytes and buffers of the latest request. Call it once, before the response.
    pub(super) fn release_request(&mut self) {
        self.unread.advance(self.extent.end);
        if self.unread.is_empty() {
            // Lets the next read reuse the buffer.
            self.unread = Bytes::new();
        }
        self.give_back_buffers();
    }

    /// Begins a response, and returns its empty headers.
    pub(super) fn response_headers(&mut self) -> &mut HeaderMap {
        let headers = &mut self.buffers.get_or_insert_with(take_spare).response_headers;
        headers.clear();
        headers
    }

    /// Whether the client ends the connection after the latest request.
    pub(super) fn is_last(&self) -> bool {
        self.extent.is_last
    }

    /// Sends the response to the latest request. Unless its headers say how to cache it, it is marked as
    /// private. `is_last` tells the client that the connection closes.
    pub(super) async fn send(&mut self, status: StatusCode, body: &[u8], is_last: bool) -> io::Result<()> {
        let Buffers { response: out, response_headers: headers, .. } =
            &mut **self.buffers.as_mut().expect("a response has begun");
        out.clear();

        let reason = status.canonical_reason().unwrap_or_default();
        append(out, &[b"HTTP/1.1 ", status.as_str().as_bytes(), b" ", reason.as_bytes(), b"\r\n"]);
        for (name, value) in headers.iter().filter(|(name, _)| *name != header::CONTENT_LENGTH) {
            append(out, &[name.as_ref(), b": ", value.as_bytes(), b"\r\n"]);
        }
        if !headers.contains_key(header::CACHE_CONTROL) {
            append(out, &[b"cache-control: ", PERSONAL.as_bytes(), b"\r\n"]);
        }
        if is_last {
            append(out, &[b"connection: close\r\n"]);
        }
        let has_body = !matches!(status, StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED);
        if has_body {
            append(out, &[b"content-length: ", itoa::Buffer::new().format(body.len()).as_bytes(), b"\r\n"]);
        }
        append_date(out);

        // A small body is copied behind its head, so that one write sends both.
        let body = if has_body { body } else { &[] };
        let (copied, rest) = body.split_at(body.len().min(COPIED_BYTES));
        out.extend_from_slice(copied);

        self.stream.write_all(out).await?;
        self.stream.write_all(rest).await?;
        self.stream.flush().await
    }

    /// Ends the connection. With TLS, it tells the client if that needs no wait.
    pub(super) fn close(mut self) {
        self.give_back_buffers();
        let _ = self.stream.shutdown().now_or_never();
    }

    /// The connection as it was before the first unanswered byte was read.
    pub(super) fn into_stream(self) -> impl AsyncRead + AsyncWrite + Unpin {
        let (reader, writer) = tokio::io::split(self.stream);
        // A copy, so that the buffer is freed.
        tokio::io::join(AsyncReadExt::chain(Cursor::new(self.unread.to_vec()), reader), writer)
    }
}

/// The campaign id in `POST /v1/campaigns/{id}/claims`. `None` if the path is percent-encoded: the router
/// handles that, and valid ids never need it.
pub(super) fn claim_path<B>(request: &Request<B>) -> Option<&str> {
    let id = request.uri().path().strip_circumfix("/v1/campaigns/", "/claims")?;
    (request.method() == Method::POST && !id.contains(['/', '%'])).then_some(id)
}

/// Reads the plain request at the start of `bytes` into `request`.
fn read_request(bytes: &Bytes, request: &mut Request<Bytes>) -> Result<Extent, NotPlain> {
    let mut headers = [const { MaybeUninit::uninit() }; MAX_HEADERS];
    let mut head = httparse::Request::new(&mut []);
    let extent = match head.parse_with_uninit_headers(bytes, &mut headers) {
        Ok(Status::Complete(size)) => read_head(bytes, &head, size, request).ok_or(NotPlain::Unusual)?,
        Ok(Status::Partial) if bytes.len() < MAX_BYTES => return Err(NotPlain::Incomplete),
        _ => return Err(NotPlain::Unusual),
    };
    if bytes.len() < extent.end {
        return Err(NotPlain::Incomplete);
    }
    *request.body_mut() = bytes.slice(extent.body..extent.end);
    Ok(extent)
}

/// Copies the method, the path and the headers into `request`. `head_bytes` is the length of the head in
/// `bytes`. Returns where the body lies, or `None` if the request is not plain.
fn read_head(
    bytes: &Bytes,
    head: &httparse::Request<'_, '_>,
    head_bytes: usize,
    request: &mut Request<Bytes>,
) -> Option<Extent> {
    const METHODS: [Method; 5] = [Method::POST, Method::GET, Method::OPTIONS, Method::PUT, Method::DELETE];
    *request.method_mut() = METHODS.into_iter().find(|method| head.method == Some(method.as_str()))?;
    let path = head.path.filter(|path| path.starts_with('/'))?;
    *request.uri_mut() = Uri::from_maybe_shared(bytes.slice_ref(path.as_bytes())).ok()?;
    request.headers_mut().clear();

    let mut content_length = None;
    // HTTP/1.0 ends the connection after one request. nginx sends it unless it is told otherwise.
    let mut is_last = head.version == Some(0);
    for httparse::Header { name, value } in &*head.headers {
        let name = HeaderName::from_bytes(name.as_bytes()).ok()?;
        match name {
            header::CONTENT_LENGTH if content_length.is_none() && value.iter().all(u8::is_ascii_digit) => {
                content_length = Some(std::str::from_utf8(value).ok()?.parse::<u16>().ok()?);
            }
            header::CONNECTION if value.eq_ignore_ascii_case(b"keep-alive") && !is_last => continue,
            header::CONNECTION if value.eq_ignore_ascii_case(b"close") => {
                is_last = true;
                continue;
            }
            // hyper handles a repeated or malformed length, and all other headers that affect the connection.
            header::CONTENT_LENGTH
            | header::CONNECTION
            | header::TRANSFER_ENCODING
            | header::EXPECT
            | header::UPGRADE => return None,
            _ => {}
        }
        request.headers_mut().append(name, HeaderValue::from_maybe_shared(bytes.slice_ref(value)).ok()?);
    }

    let end = head_bytes + usize::from(content_length.unwrap_or(0));
    (end <= MAX_BYTES).then_some(Extent { body: head_bytes, end, is_last })
}

fn append(out: &mut Vec<u8>, parts: &[&[u8]]) {
    for part in parts {
        out.extend_from_slice(part);
    }
}

/// Appends `Date` as the last header. Each thread formats it once a second.
fn append_date(out: &mut Vec<u8>) {
    thread_local! {
        static LATEST: RefCell<(u64, String)> = const { RefCell::new((u64::MAX, String::new())) };
    }
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    LATEST.with_borrow_mut(|(second, text)| {
        if *second != now.as_secs() {
            *second = now.as_secs();
            *text = format!("date: {}\r\n\r\n", httpdate::fmt_http_date(UNIX_EPOCH + now));
        }
        out.extend_from_slice(text.as_bytes());
    });
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use http_body_util::BodyExt;
    use hyper::{Response, body::Incoming, server::conn::http1, service::service_fn};
    use hyper_util::rt::TokioIo;

    use super::*;

    const CLAIM: &str =
        "POST /v1/campaigns/c/claims HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\nx-user: kim\r\n\r\n{}";

    const STATUS: &str = "GET /v1/campaigns/c/status HTTP/1.1\r\nHost: x\r\n\r\n";

    /// The requests that hyper finds in these bytes.
    async fn read_with_hyper(bytes: &[u8]) -> Vec<Request<Bytes>> {
        let requests = Mutex::new(Vec::new());
        let service = service_fn(|request: Request<Incoming>| async {
            let (parts, body) = request.into_parts();
            let body = body.collect().await.unwrap().to_bytes();
            requests.lock().unwrap().push(Request::from_parts(parts, body));
            Ok::<_, !>(Response::new(String::new()))
        });
        let stream = TokioIo::new(tokio::io::join(bytes, tokio::io::sink()));
        http1::Builder::new().half_close(true).serve_connection(stream, service).await.unwrap();
        requests.into_inner().unwrap()
    }

    /// If the two disagreed on the end of a request, a second one could hide in it.
    #[tokio::test]
    async fn hyper_reads_every_plain_request_in_the_same_way() {
        let pieces = [
            "",
            " ",
            "\t",
            "\r",
            "\n",
            "\r\n",
            "\0",
            "+",
            "-",
            "0",
            "1",
            ",2",
            ":",
            "?",
            "#",
            "김",
            "content-length: 1\r\n",
            "Transfer-Encoding: chunked\r\n",
            "Connection: close\r\n",
            "Connection: keep-alive\r\n",
            "x-user: lee\r\n",
        ];
        let (mut rng, mut plain) = (fastrand::Rng::with_seed(1), 0);
        for _ in 0..50_000 {
            let mut bytes =
                rng.choice([CLAIM, STATUS, &CLAIM.replace("1.1", "1.0")]).unwrap().as_bytes().to_vec();
            for _ in 0..rng.usize(1..4) {
                let at = rng.usize(..bytes.len());
                bytes.splice(at..at + rng.usize(..2), rng.choice(pieces).unwrap().bytes());
            }
            let (bytes, mut ours) = (Bytes::from(bytes), Request::default());
            let Ok(Extent { end, is_last, .. }) = read_request(&bytes, &mut ours) else { continue };
            plain += 1;
            let mut theirs = read_with_hyper(&[&bytes[..end], CLAIM.as_bytes()].concat()).await;
            assert_eq!(theirs.len(), if is_last { 1 } else { 2 }, "{bytes:?}");
            let first = &mut theirs[0];
            first.headers_mut().remove(header::CONNECTION);
            assert_eq!((first.uri(), first.headers()), (ours.uri(), ours.headers()), "{bytes:?}");
            assert_eq!((first.method(), first.body()), (ours.method(), ours.body()), "{bytes:?}");
        }
        assert!(plain > 1_000, "{plain}");
    }
}
