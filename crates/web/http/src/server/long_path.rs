//! Serves a connection with hyper: after a large, chunked, slow or malformed request, and for a response that
//! is a stream.

use std::{
    future::poll_fn,
    pin::{Pin, pin},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, Wake, Waker},
    time::Instant,
};

use axum::body::Body;
use bytes::Bytes;
use futures_util::task::AtomicWaker;
use hyper::{
    Request, Response,
    body::{Body as _, Frame, Incoming},
    header::{self, HeaderValue},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};

use super::{connection::Connection, short_path::claim_path};
use crate::{
    BODY_BYTES,
    caller::origin::let_read,
    customers::entry::ClaimEntry,
    wire::{
        arrival_waker::{ArrivalWaker, Muted},
        extract::read_body,
        response::PERSONAL,
    },
};

/// Maximum number of polls of hyper in one poll of the task. A body with more chunks loses its place, so that
/// it cannot hold up the line.
const MAX_POLLS: usize = 256;

/// Serves the connection until it ends. `first_response` is given if the router has already answered the
/// first request, with a stream that only hyper can send.
pub(super) async fn serve(
    connection: Connection,
    stream: impl AsyncRead + AsyncWrite + Unpin,
    first_response: Option<Box<Response<Body>>>,
) {
    let connection = Arc::new(connection);
    let first_response = Mutex::new(first_response);
    let service = service_fn(|request| {
        let busy = Busy::new(&connection);
        let prepared = first_response.lock().expect("no panic while locked").take();
        async move {
            let response = match prepared {
                Some(response) => *response,
                None => answer(&busy.0, request).await,
            };
            Ok::<_, !>(finish(response, busy))
        }
    });

    let hyper = http1::Builder::new()
        // Copying a small response is faster than a system call with two parts.
        .writev(false)
        // `pipeline_flush` stays off: it holds a response back while part of the next request has arrived,
        // and loses it if that request is malformed.
        .max_buf_size(16 * 1024)
        .keep_alive(!connection.is_probe)
        .serve_connection(TokioIo::new(stream), service);

    let mut hyper = pin!(hyper);
    let driver = Arc::<Driver>::default();
    tokio::select! {
        biased;
        // The connection has ended. An error concerns the client only.
        _ = poll_fn(|context| driver.poll(hyper.as_mut(), &connection.arrival_waker, context)) => return,
        () = connection.registration.ended() => hyper.as_mut().graceful_shutdown(),
    }

    // The limiter has ended the connection. Let hyper finish the current response, unless it is cut off.
    poll_fn(|context| {
        let is_over = hyper.as_mut().poll(context).is_ready() || connection.registration.is_cut_off();
        if is_over { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
}

/// The waker of hyper. hyper wakes itself for each chunk of a body, and for `100 Continue`. Such a request
/// waits for nothing, so it must keep its place.
#[derive(Default)]
struct Driver {
    is_woken: AtomicBool,
    task: AtomicWaker,
}

impl Driver {
    /// Polls `hyper`, and again at once if it wakes itself while the connection has a place.
    fn poll<F: Future>(
        self: &Arc<Driver>,
        mut hyper: Pin<&mut F>,
        arrival_waker: &ArrivalWaker,
        context: &Context<'_>,
    ) -> Poll<F::Output> {
        self.task.register(context.waker());
        let waker = Waker::from(self.clone());
        for _ in 0..MAX_POLLS {
            self.is_woken.store(false, Ordering::Relaxed);
            let polled = hyper.as_mut().poll(&mut Context::from_waker(&waker));
            if polled.is_ready()
                || !self.is_woken.load(Ordering::Relaxed)
                || arrival_waker.arrived().is_none()
            {
                return polled;
            }
        }
        Poll::Pending
    }
}

impl Wake for Driver {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::Relaxed);
        self.task.wake();
    }
}

async fn answer(connection: &Connection, request: Request<Incoming>) -> Response<Body> {
    if connection.plain_claim(&request).is_none() {
        return connection.route(request.map(Body::new)).await;
    }

    let Connection { site, arrival_waker, .. } = connection;
    let (head, body) = request.into_parts();
    let head = Request::from_parts(head, ());
    let id = claim_path(&head).expect("the path was checked");
    let body = read_body(Body::new(body), BODY_BYTES, site.app.timeouts.body);
    let entry = ClaimEntry::read(&site.app, site.port, Some(arrival_waker), id, &head, body).await;

    let allowed_origin = entry.allowed_origin;
    let mut response = entry.reply().await.response();
    if let Some(origin) = allowed_origin {
        let_read(response.headers_mut(), origin);
    }
    response.map(Body::new)
}

/// Marks a response as personal, unless its handler has said how to cache it. A stream keeps the connection
/// busy.
fn finish(mut response: Response<Body>, busy: Busy) -> Response<Body> {
    response
        .headers_mut()
        .entry(header::CACHE_CONTROL)
        .or_insert(const { HeaderValue::from_static(PERSONAL) });
    if busy.0.registration.is_last_response() {
        response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    }
    let is_stream = response.body().size_hint().exact().is_none();
    if is_stream {
        response.map(|body| Body::new(Stream { body, _muted: busy.0.arrival_waker.mute(), _busy: busy }))
    } else {
        response
    }
}

/// Marks its connection as busy until it is dropped.
struct Busy(Arc<Connection>);

impl Busy {
    fn new(connection: &Arc<Connection>) -> Busy {
        connection.registration.set_busy();
        Busy(connection.clone())
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        self.0.registration.set_idle(Instant::now());
    }
}

/// Body of an event stream or a download.
struct Stream {
    body: Body,
    _muted: Muted,
    _busy: Busy,
}

impl hyper::body::Body for Stream {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        Pin::new(&mut self.body).poll_frame(cx)
    }
}
