//! Answers the requests of one connection: a claim directly, everything else through the router.

use std::{future::ready, io, sync::Arc, time::Instant};

use axum::{Router, body::Body};
use http_body_util::BodyExt;
use hyper::{Method, Request, Response, body::Body as _, header::HeaderValue};
use tower::ServiceExt;

use super::{
    limiter::Registration,
    short_path::{ShortPath, claim_path},
    tls::Tls,
};
use crate::{
    App,
    caller::{origin::let_read, port::Port},
    customers::entry::ClaimEntry,
    wire::{arrival_waker::ArrivalWaker, extract::Peer},
};

/// What all connections of a port share.
pub(super) struct Site {
    pub(super) app: Arc<App>,
    pub(super) routes: Router,
    pub(super) port: Port,
    pub(super) tls: Option<Tls>,
}

/// What all requests of a connection share.
pub(super) struct Connection {
    pub(super) site: Arc<Site>,
    pub(super) registration: Registration,
    pub(super) peer: Peer,
    pub(super) arrival_waker: Arc<ArrivalWaker>,
    /// Whether it is beyond the limit, and has a single request.
    pub(super) is_probe: bool,
}

/// What follows a request on the short path.
pub(super) enum Next {
    Request,
    Close,
    /// hyper takes the connection. If the first request is answered already, it sends this response.
    Hyper(Option<Box<Response<Body>>>),
}

impl Connection {
    /// Reads the request whose first bytes have arrived, and answers it on the short path, which bypasses
    /// hyper. Returns what the connection does next.
    pub(super) async fn answer(&self, short: &mut ShortPath) -> io::Result<Next> {
        if !short.read_request().await {
            // The short path reads only small, simple requests. hyper gets this one.
            return Ok(Next::Hyper(None));
        }
        self.registration.set_busy();

        let request = short.request();
        let (status, body);
        if let Some(id) = self.plain_claim(request) {
            let Site { app, port, .. } = &*self.site;
            let request_body = ready(Ok(request.body()));
            let entry =
                ClaimEntry::read(app, *port, Some(&self.arrival_waker), id, request, request_body).await;
            // Other claims can use the buffers while this one waits for its verdict.
            short.release_request();

            let allowed_origin = entry.allowed_origin;
            let reply = entry.reply().await;
            let headers = short.response_headers();
            if let Some(origin) = allowed_origin {
                let_read(headers, origin);
            }
            (status, body) = reply.into_parts(headers);
        } else {
            let response = Box::pin(self.route(std::mem::take(request).map(Body::from))).await;
            // Only hyper can send a stream, whose length is unknown.
            if response.body().size_hint().exact().is_none() {
                return Ok(Next::Hyper(Some(response.into())));
            }

            let (head, whole) = response.into_parts();
            body = whole.collect().await.map_err(io::Error::other)?.to_bytes();
            short.release_request();
            status = head.status;
            *short.response_headers() = head.headers;
        }

        self.registration.set_idle(Instant::now());
        let is_last = self.is_probe || self.registration.is_last_response() || short.is_last();
        tokio::select! {
            biased;
            sent = short.send(status, &body, is_last) => sent?,
            // The client does not read its responses.
            () = self.registration.cut_off() => return Ok(Next::Close),
        }
        Ok(if is_last { Next::Close } else { Next::Request })
    }

    /// The campaign of a claim that needs no router. `None` also for a sender whom [`Connection::route`]
    /// rejects.
    pub(super) fn plain_claim<'r, B>(&self, request: &'r Request<B>) -> Option<&'r str> {
        let id = claim_path(request)?;
        self.site.app.check_sender(self.peer, request).is_ok().then_some(id)
    }

    /// Answers a request through the router.
    pub(super) async fn route(&self, mut request: Request<Body>) -> Response<Body> {
        let Site { app, routes, port, tls } = &*self.site;
        if let Err(problem) = app.check_sender(self.peer, &request) {
            // The next request on the connection must not inherit this one's place.
            let _muted = self.arrival_waker.mute();
            return problem.response().map(Body::new);
        }

        // Only a claim needs a place in the order of arrival. For any other request, the connection leaves
        // the line until `_muted` is dropped, so that it delays no claim.
        let _muted = if can_be_claim(&request) {
            request.extensions_mut().insert(self.arrival_waker.clone());
            None
        } else {
            Some(self.arrival_waker.mute())
        };

        // CORS: this is the origin of a page on another site that may read the response.
        let allowed_origin = match app.check_page(&request) {
            Ok(origin) => origin,
            Err(response) => return response.map(Body::new),
        };

        if tls.is_some() {
            // Handlers learn the scheme as they do behind a reverse proxy.
            request.headers_mut().insert("x-forwarded-proto", HeaderValue::from_static("https"));
        }
        request.extensions_mut().insert(self.peer);
        request.extensions_mut().insert(*port);

        let Ok(mut response) = routes.clone().oneshot(request).await;
        app.vary_by_origin(response.headers_mut());
        if let Some(origin) = allowed_origin {
            let_read(response.headers_mut(), origin);
        }
        response
    }
}

/// Whether the router can give a request to a handler that claims: the form of the event page, a batch, or a
/// claim with a percent-encoded id.
fn can_be_claim(request: &Request<Body>) -> bool {
    let path = request.uri().path();
    request.method() == Method::POST && (path.starts_with("/e/") || path.ends_with("/claims"))
}
