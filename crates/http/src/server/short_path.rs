//! Reads plain claims from a connection and writes their answers, without hyper (docs/decisions/0023).
//!
//! A plain claim is HTTP/1.1, has one `Content-Length`, and asks nothing special of the connection. This module refuses nothing.
//! At the first other request, hyper gets the connection with all unanswered bytes, and keeps it.

use std::{
    cell::RefCell,
    future::poll_fn,
    io::{self, Cursor, Write},
    mem::MaybeUninit,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use bytes::{Bytes, BytesMut};
use httparse::Status;
use hyper::{
    HeaderMap, Method, Request, StatusCode, Uri,
    header::{self, HeaderName, HeaderValue},
};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::TcpStream,
};

use crate::wire::response::PERSONAL;

/// Largest plain claim, in bytes. Browsers send about 1 KB with a token.
const MAX_BYTES: usize = 4 * 1024;
/// Most headers of a plain claim.
const MAX_HEADERS: usize = 40;
/// How long the body may follow its head. Many clients write the two one after the other.
const BODY_WAIT: Duration = Duration::from_millis(10);
/// Most unused buffers that a thread keeps.
const SPARE_BUFFERS: usize = 256;

/// What a connection needs from reading a claim until its answer is sent.
#[derive(Default)]
struct Buffers {
    input: BytesMut,
    /// Its parts refer to `input`.
    request: Request<Bytes>,
    response_headers: HeaderMap,
    response: Vec<u8>,
}

thread_local! {
    /// A waiting connection has no buffers. So all refusals of a thread use the same ones, which stay in the processor's cache.
    #[expect(clippy::vec_box, reason = "they move with each request")]
    static SPARE: RefCell<Vec<Box<Buffers>>> = const { RefCell::new(Vec::new()) };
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

/// A connection that has had only plain claims.
pub(crate) struct ShortPath {
    stream: TcpStream,
    /// Bytes that belong to no answered request.
    unread: Bytes,
    buffers: Option<Box<Buffers>>,
}

impl ShortPath {
    pub(crate) fn new(stream: TcpStream) -> ShortPath {
        ShortPath { stream, unread: Bytes::new(), buffers: None }
    }

    /// The latest claim, and the headers of its response.
    pub(crate) fn claim(&mut self) -> (&Request<Bytes>, &mut HeaderMap) {
        let buffers = self.buffers.as_mut().expect("a claim was read");
        buffers.response_headers.clear();
        (&buffers.request, &mut buffers.response_headers)
    }

    /// Waits for the next request. Returns whether it is a plain claim. Can be cancelled without a loss of bytes.
    pub(crate) async fn next_claim(&mut self) -> io::Result<bool> {
        if self.unread.is_empty() {
            self.unread = Bytes::new();
            self.buffers.take().into_iter().for_each(give_back);
            poll_fn(|cx| self.stream.poll_read_ready(cx)).await?;
        }
        let Buffers { input, request, .. } = &mut **self.buffers.get_or_insert_with(take_spare);
        if self.unread.is_empty() {
            self.unread = read(&mut self.stream, input).await?;
        }
        let Some((head, end)) = read_head(&self.unread, request) else { return Ok(false) };
        if self.unread.len() < end
            && let Ok(more) = tokio::time::timeout(BODY_WAIT, read(&mut self.stream, input)).await
        {
            self.unread = [&self.unread[..], &more?].concat().into();
        }
        if self.unread.len() < end {
            return Ok(false);
        }
        *request.body_mut() = self.unread.split_to(end).split_off(head);
        Ok(true)
    }

    /// Sends a response with one write.
    pub(crate) async fn send(&mut self, status: StatusCode, body: &[u8]) -> io::Result<()> {
        let Buffers { response: out, response_headers: headers, .. } =
            &mut **self.buffers.as_mut().expect("a claim was read");
        out.clear();
        let reason = status.canonical_reason().unwrap_or_default();
        for part in ["HTTP/1.1 ", status.as_str(), " ", reason, "\r\ncache-control: ", PERSONAL, "\r\n"] {
            out.extend_from_slice(part.as_bytes());
        }
        for (name, value) in &*headers {
            for part in [name.as_ref(), &b": "[..], value.as_bytes(), b"\r\n"] {
                out.extend_from_slice(part);
            }
        }
        write!(out, "content-length: {}\r\ndate: ", body.len())?;
        put_date(out);
        out.extend_from_slice(b"\r\n\r\n");
        out.extend_from_slice(body);
        self.stream.write_all(out).await
    }

    /// The connection as it was before the first unanswered byte was read.
    pub(crate) fn into_stream(self) -> impl AsyncRead + AsyncWrite + Unpin {
        let (reader, writer) = self.stream.into_split();
        // A copy, so that the buffer is freed.
        tokio::io::join(Cursor::new(self.unread.to_vec()).chain(reader), writer)
    }
}

async fn read(stream: &mut TcpStream, input: &mut BytesMut) -> io::Result<Bytes> {
    input.reserve(MAX_BYTES);
    stream.read_buf(input).await?;
    Ok(input.split().freeze())
}

/// The campaign id in `/v1/campaigns/{id}/claims`. `None` if the path is percent-encoded: the router handles that,
/// and valid ids never need it.
pub(crate) fn claim_path(path: &str) -> Option<&str> {
    let id = path.strip_prefix("/v1/campaigns/")?.strip_suffix("/claims")?;
    (!id.contains(['/', '%'])).then_some(id)
}

/// Reads the head of a plain claim into `request`. Returns where its body begins and ends. `None` for all other bytes.
fn read_head(bytes: &Bytes, request: &mut Request<Bytes>) -> Option<(usize, usize)> {
    let mut headers = [const { MaybeUninit::uninit() }; MAX_HEADERS];
    let mut head = httparse::Request::new(&mut []);
    let Ok(Status::Complete(size)) = head.parse_with_uninit_headers(bytes, &mut headers) else { return None };
    let (Some("POST"), Some(path), Some(1)) = (head.method, head.path, head.version) else { return None };
    *request.method_mut() = Method::POST;
    *request.uri_mut() = Uri::from_maybe_shared(bytes.slice_ref(path.as_bytes())).ok()?;
    claim_path(request.uri().path())?;
    request.headers_mut().clear();
    let mut length = None;
    for httparse::Header { name, value } in head.headers {
        match HeaderName::from_bytes(name.as_bytes()).ok()? {
            header::CONTENT_LENGTH if length.is_none() && value.iter().all(u8::is_ascii_digit) => {
                length = Some(std::str::from_utf8(value).ok()?.parse::<u16>().ok()?);
            }
            header::CONNECTION if value.eq_ignore_ascii_case(b"keep-alive") => {}
            header::CONTENT_LENGTH
            | header::CONNECTION
            | header::TRANSFER_ENCODING
            | header::EXPECT
            | header::UPGRADE => return None,
            name => {
                let value = HeaderValue::from_maybe_shared(bytes.slice_ref(value)).ok()?;
                request.headers_mut().append(name, value);
            }
        }
    }
    let end = size + usize::from(length?);
    (end <= MAX_BYTES).then_some((size, end))
}

/// Appends the value of `Date`. Each thread formats it once a second.
fn put_date(out: &mut Vec<u8>) {
    thread_local! {
        static LATEST: RefCell<(u64, String)> = const { RefCell::new((u64::MAX, String::new())) };
    }
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    LATEST.with_borrow_mut(|(second, text)| {
        if *second != now.as_secs() {
            (*second, *text) = (now.as_secs(), httpdate::fmt_http_date(UNIX_EPOCH + now));
        }
        out.extend_from_slice(text.as_bytes());
    });
}

#[cfg(test)]
mod tests {
    use std::{convert::Infallible, sync::Mutex};

    use http_body_util::BodyExt;
    use hyper::{Response, body::Incoming, server::conn::http1, service::service_fn};
    use hyper_util::rt::TokioIo;

    use super::*;

    const CLAIM: &str =
        "POST /v1/campaigns/c/claims HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\nx-user: kim\r\n\r\n{}";

    /// The requests that hyper finds in these bytes.
    async fn read_with_hyper(bytes: &[u8]) -> Vec<Request<Bytes>> {
        let requests = Mutex::new(Vec::new());
        let service = service_fn(|request: Request<Incoming>| async {
            let (parts, body) = request.into_parts();
            let body = body.collect().await.unwrap().to_bytes();
            requests.lock().unwrap().push(Request::from_parts(parts, body));
            Ok::<_, Infallible>(Response::new(String::new()))
        });
        let stream = TokioIo::new(tokio::io::join(bytes, tokio::io::sink()));
        http1::Builder::new().half_close(true).serve_connection(stream, service).await.unwrap();
        requests.into_inner().unwrap()
    }

    /// If the two disagreed on the end of a request, a second one could hide in it.
    #[tokio::test]
    async fn hyper_reads_every_plain_claim_in_the_same_way() {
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
            let mut bytes = CLAIM.as_bytes().to_vec();
            for _ in 0..rng.usize(1..4) {
                let at = rng.usize(..bytes.len());
                bytes.splice(at..at + rng.usize(..2), rng.choice(pieces).unwrap().bytes());
            }
            let (bytes, mut ours) = (Bytes::from(bytes), Request::default());
            let found = read_head(&bytes, &mut ours).filter(|(_, end)| *end <= bytes.len());
            let Some((head, end)) = found else { continue };
            plain += 1;
            let mut theirs = read_with_hyper(&[&bytes[..end], CLAIM.as_bytes()].concat()).await;
            assert_eq!(theirs.len(), 2, "{bytes:?}");
            let first = &mut theirs[0];
            first.headers_mut().remove(header::CONTENT_LENGTH);
            first.headers_mut().remove(header::CONNECTION);
            assert_eq!((first.uri(), first.headers()), (ours.uri(), ours.headers()), "{bytes:?}");
            assert_eq!(first.body(), &bytes[head..end], "{bytes:?}");
        }
        assert!(plain > 1_000, "{plain}");
    }
}
