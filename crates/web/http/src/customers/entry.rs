//! The one entry of a claim: origin check, authentication, validation and timing.
//!
//! The short path, hyper, the router, a batch and the form of the event page all come through here. They
//! differ only in how they read the request and write the response.

use std::{future::ready, sync::Arc, time::Instant};

use axum::{Extension, extract::State, response::Response};
use dibs_flow::Arrival;
use hyper::{HeaderMap, Request, header::HeaderValue, http::request::Parts};

use super::claims::{ACCESS, CheckedClaim, ClaimRequest, Reply};
use crate::{
    App,
    caller::{
        access::{Access, READ_USER},
        port::Port,
    },
    wire::{
        arrival_waker::ArrivalWaker,
        extract::{Body, Path},
        problem::{Problem, ProblemType},
    },
};

/// A claim that was read and checked. It does not borrow its request, so that buffer is free while the claim
/// waits for its verdict.
pub(crate) struct ClaimEntry<'a> {
    /// The origin of the web page that may read the response (CORS).
    pub(crate) allowed_origin: Option<&'a HeaderValue>,
    app: &'a App,
    started: Instant,
    arrival: Arrival,
    checked: Result<CheckedClaim, Problem>,
}

impl<'a> ClaimEntry<'a> {
    /// Checks a claim, and takes its place in the order of arrival. Reads `body` only for a caller who may
    /// claim.
    ///
    /// Without a waker, the claim gets its place from [`ClaimEntry::with_place`].
    pub(crate) async fn read<B>(
        app: &'a App,
        port: Port,
        waker: Option<&ArrivalWaker>,
        campaign: &str,
        head: &Request<B>,
        body: impl Future<Output = Result<impl AsRef<[u8]>, Problem>>,
    ) -> ClaimEntry<'a> {
        let started = waker.and_then(ArrivalWaker::arrived).unwrap_or_else(Instant::now);

        // The async blocks only catch `?`. A rejected claim gets an entry too, with its problem inside.
        let mut allowed_origin = None;
        let received = async {
            allowed_origin = app.check_origin(head)?;
            let caller = app.admit_to(campaign, port.restrict(ACCESS), head.headers()).await?;
            Ok::<_, Problem>((caller, body.await?))
        }
        .await;

        // A rejected claim takes its place too. Otherwise the next request on the connection would inherit
        // this request's time of arrival.
        let mut arrival = waker.map_or_else(Arrival::unordered, ArrivalWaker::take_place);

        let checked = match received {
            Ok((caller, body)) => {
                let checked = async {
                    let claim = ClaimRequest::read(
                        app,
                        campaign,
                        &caller,
                        head.uri(),
                        head.headers(),
                        body.as_ref(),
                    )?;
                    claim.check(app, &mut arrival).await
                }
                .await;
                if let (Err(problem), Some(user)) = (&checked, caller.proven_user()) {
                    app.record_customer_claim(campaign, user, Some(problem));
                }
                checked
            }
            Err(problem) if problem.is(ProblemType::ForeignOrigin) => {
                // The claims behind this one must not wait for its token.
                arrival = Arrival::unordered();
                Box::pin(record_unadmitted(app, campaign, head.headers(), &problem)).await;
                Err(problem)
            }
            Err(problem) => Err(problem),
        };

        ClaimEntry { allowed_origin, app, started, arrival, checked }
    }

    pub(crate) fn with_place(self, arrival: Arrival) -> ClaimEntry<'a> {
        ClaimEntry { arrival, ..self }
    }

    /// Waits for the verdict, and records the response time.
    pub(crate) async fn reply(mut self) -> Reply {
        let reply = match self.checked {
            Ok(ref mut claim) => {
                let reply = claim.submit(self.app, self.arrival).await;
                claim.record_outcome(self.app, reply.as_ref().err());
                reply.unwrap_or_else(Reply::Problem)
            }
            Err(problem) => Reply::Problem(problem),
        };
        if let (Reply::Problem(problem), Some(presses)) = (&reply, &self.app.presses)
            && !problem.is_refusal()
        {
            presses.recorder.record_unanswered();
        }
        self.app.answer_times.record(self.started, Instant::now());
        reply
    }
}

/// Notes a claim that was rejected before anybody asked who sent it, if that was a customer.
async fn record_unadmitted(app: &App, campaign: &str, headers: &HeaderMap, problem: &Problem) {
    let caller = app.admit(Access::Customer(READ_USER), headers).await.unwrap_or_default();
    if let Some(user) = caller.proven_user() {
        app.record_customer_claim(campaign, user, Some(problem));
    }
}

/// `POST /v1/campaigns/{id}/claims`. Only a claim with a percent-encoded id reaches the router.
pub async fn routed(
    Extension(port): Extension<Port>,
    Extension(waker): Extension<Arc<ArrivalWaker>>,
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
    Body(body): Body,
    head: Parts,
) -> Response {
    let head = Request::from_parts(head, ());
    let entry = ClaimEntry::read(&app, port, Some(&waker), &id, &head, ready(Ok(body))).await;
    entry.reply().await.response().map(axum::body::Body::new)
}
