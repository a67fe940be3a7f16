//! Reads plain claims from a connection and writes their answers, without hyper (docs/decisions/0023).
//!
//! A plain claim is HTTP/1.1, has one `Content-Length`, and asks nothing special of the connection. This module refuses nothing.
//! At the first other request, hyper gets the connection with all unanswered bytes, and keeps it.

use std::{
    cell::RefCell,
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

/// Largest plain claim, in bytes. Browsers send about 1 KB with a token.
const MAX_BYTES: usize = 4 * 1024;
/// Most headers of a plain claim.
const MAX_HEADERS: usize = 40;
/// How long the body may follow its head. Many clients write the two one after the other.
const BODY_WAIT: Duration = Duration::from_millis(10);

/// A connection that has had only plain claims. It uses its buffers and its request again.
pub(crate) struct ShortPath {
    stream: TcpStream,
    /// Where the next bytes are read to.
    buffer: BytesMut,
    /// Bytes that belong to no answered request.
    unread: Bytes,
    /// The latest claim. Its parts refer to the buffer.
    pub(crate) request: Request<Bytes>,
    response: Vec<u8>,
}

impl ShortPath {
    pub(crate) fn new(stream: TcpStream) -> ShortPath {
        let mut request = Request::default();
        *request.method_mut() = Method::POST;
        ShortPath { stream, buffer: BytesMut::new(), unread: Bytes::new(), request, response: Vec::new() }
    }

    /// Waits for the next request. Returns whether it is a plain claim. Can be cancelled without a loss of bytes.
    pub(crate) async fn next_claim(&mut self) -> io::Result<bool> {
        if self.unread.is_empty() {
            // Drops all references to the buffer, so that the read can reuse it.
            self.request.headers_mut().clear();
            *self.request.uri_mut() = Uri::default();
            (*self.request.body_mut(), self.unread) = (Bytes::new(), Bytes::new());
            self.unread = self.read().await?;
        }
        let Some((head, end)) = read_head(&self.unread, &mut self.request) else { return Ok(false) };
        if self.unread.len() < end
            && let Ok(more) = tokio::time::timeout(BODY_WAIT, self.read()).await
        {
            self.unread = [&self.unread[..], &more?].concat().into();
        }
        if self.unread.len() < end {
            return Ok(false);
        }
        *self.request.body_mut() = self.unread.split_to(end).split_off(head);
        Ok(true)
    }

    async fn read(&mut self) -> io::Result<Bytes> {
        self.buffer.reserve(MAX_BYTES);
        self.stream.read_buf(&mut self.buffer).await?;
        Ok(self.buffer.split().freeze())
    }

    /// Sends a response with one write.
    pub(crate) async fn send(
        &mut self,
        status: StatusCode,
        headers: &HeaderMap,
        body: &[u8],
    ) -> io::Result<()> {
        let out = &mut self.response;
        out.clear();
        for part in ["HTTP/1.1 ", status.as_str(), " ", status.canonical_reason().unwrap_or_default(), "\r\n"]
        {
            out.extend_from_slice(part.as_bytes());
        }
        for (name, value) in headers {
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
