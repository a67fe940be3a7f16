//! Errors and refusals as problem details (RFC 9457). `type` is stable: `urn:dibs:problem:NAME`.

use std::fmt::Display;

use axum::response::IntoResponse;
use bytes::Bytes;
use dibs_flow::CommandError;
use dibs_model::Verdict;
use http_body_util::Full;
use hyper::{Response, StatusCode, header};
use serde_json::{Map, Value, json};

use super::{request_id, response::assemble_response};

/// One problem.
#[derive(Debug)]
pub(crate) struct Problem {
    status: StatusCode,
    name: &'static str,
    title: &'static str,
    detail: Option<String>,
    /// Value of `Retry-After`, in seconds.
    retry_after: Option<u32>,
    more: Map<String, Value>,
}

impl Problem {
    pub(crate) fn new(status: StatusCode, name: &'static str, title: &'static str) -> Problem {
        Problem { status, name, title, detail: None, retry_after: None, more: Map::new() }
    }

    pub(crate) fn detail(mut self, detail: impl ToString) -> Problem {
        self.detail = Some(detail.to_string());
        self
    }

    pub(crate) fn with(mut self, name: &str, value: impl Into<Value>) -> Problem {
        self.more.insert(name.into(), value.into());
        self
    }

    pub(crate) fn retry_after(mut self, seconds: u32) -> Problem {
        self.retry_after = Some(seconds);
        self
    }

    pub(crate) fn is(&self, status: StatusCode) -> bool {
        self.status == status
    }

    /// Whether the request has surely changed nothing.
    pub(crate) fn is_refusal(&self) -> bool {
        self.status.is_client_error()
    }

    pub(crate) fn invalid(detail: impl ToString) -> Problem {
        Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "invalid_request", "The request is not valid")
            .detail(detail)
    }

    /// The `Idempotency-Key` belongs to a request with another body, so this one is no retry.
    pub(crate) fn key_reused(earlier: impl Display) -> Problem {
        Problem::new(
            StatusCode::UNPROCESSABLE_ENTITY,
            "idempotency_key_reused",
            "This Idempotency-Key belongs to another request",
        )
        .detail(format!("{earlier}. Nothing was changed: send this request with a new key"))
    }

    /// What `If-Match` names is not the current revision.
    pub(crate) fn changed_meanwhile() -> Problem {
        Problem::new(
            StatusCode::PRECONDITION_FAILED,
            "changed_meanwhile",
            "Somebody has changed this meanwhile",
        )
        .detail("nothing was changed. Read it again, and repeat your change if it is still right")
    }

    pub(crate) fn body_too_large() -> Problem {
        Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "too_large", "The body is too large")
    }

    pub(crate) fn body_late() -> Problem {
        Problem::new(StatusCode::REQUEST_TIMEOUT, "timeout", "The body did not arrive in time")
    }

    /// The request does not identify its user, or the JWT is not valid.
    pub(crate) fn unauthorized(detail: impl ToString) -> Problem {
        Problem::new(StatusCode::UNAUTHORIZED, "user_unknown", "The request does not say who the user is")
            .detail(detail)
    }

    /// No API key, or one that is unknown, revoked or expired.
    pub(crate) fn key_required() -> Problem {
        Problem::new(StatusCode::UNAUTHORIZED, "admin_key_required", "A valid API key is required")
            .detail("send it as Authorization: Bearer KEY")
    }

    /// The API key is valid, but its role does not permit the call.
    pub(crate) fn forbidden(detail: impl ToString) -> Problem {
        Problem::new(StatusCode::FORBIDDEN, "wrong_role", "This API key does not permit that").detail(detail)
    }

    pub(crate) fn not_ready() -> Problem {
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, "not_ready", "The server is not ready")
            .detail("the log is still being replayed; ask again")
            .retry_after(1)
    }

    pub(crate) fn unavailable(why: impl ToString) -> Problem {
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", "The log cannot be written now")
            .detail(why)
            .retry_after(2)
    }

    pub(crate) fn kafka_failed(why: impl ToString) -> Problem {
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, "kafka_failed", "Kafka did not answer, or refused")
            .detail(why)
    }

    pub(crate) fn no_such_route() -> Problem {
        Problem::new(StatusCode::NOT_FOUND, "no_such_route", "There is nothing here")
            .detail("the routes are described at /v1/openapi.json")
    }

    pub(crate) fn unknown_campaign(id: &str) -> Problem {
        Problem::verdict(Verdict::UnknownCampaign).detail(format!("there is no campaign {id:?}"))
    }

    pub(crate) fn title_of(verdict: Verdict) -> &'static str {
        Problem::status_and_title(verdict).1
    }

    fn status_and_title(verdict: Verdict) -> (StatusCode, &'static str) {
        match verdict {
            Verdict::UnknownCampaign => (StatusCode::NOT_FOUND, "No such campaign"),
            Verdict::NotOpen => (StatusCode::TOO_EARLY, "Not open yet"),
            Verdict::Paused => (StatusCode::LOCKED, "Paused"),
            Verdict::Closed => (StatusCode::GONE, "Closed"),
            Verdict::SoldOut | Verdict::Full(_) => (StatusCode::CONFLICT, "Sold out"),
            Verdict::LimitReached(_) => (StatusCode::CONFLICT, "This person has reached a limit"),
            Verdict::Conflict => (StatusCode::CONFLICT, "A campaign with this id and other content exists"),
            Verdict::Cancelled => (StatusCode::CONFLICT, "This claim has given up its place in line"),
            Verdict::NoSuchWin => (StatusCode::CONFLICT, "There is no such win"),
            Verdict::InUse => (StatusCode::CONFLICT, "The coupon has been used"),
            Verdict::Unconfirmed => (StatusCode::CONFLICT, "The win is not confirmed yet"),
            Verdict::NotRedeemed => (StatusCode::CONFLICT, "The coupon is not in use"),
            Verdict::AlreadyRedeemed { .. } => (StatusCode::CONFLICT, "The coupon has been used already"),
            Verdict::DrawPending => (StatusCode::CONFLICT, "The draw is about to take place"),
            Verdict::CouponExpired { .. } => (StatusCode::GONE, "The coupon is no longer valid"),
            Verdict::Expired { .. } => (StatusCode::CONFLICT, "The hold has run out"),
            Verdict::StockLimit => (StatusCode::UNPROCESSABLE_ENTITY, "The stock would exceed its limit"),
            _ => (StatusCode::UNPROCESSABLE_ENTITY, "Refused"),
        }
    }

    /// The problem for a refusing verdict.
    pub(crate) fn verdict(verdict: Verdict) -> Problem {
        if verdict == Verdict::InvalidWish {
            return Problem::invalid(
                "the campaign was changed a moment ago, and no longer has this choice, quantity or limit",
            );
        }
        if verdict == Verdict::KeyReused {
            return Problem::key_reused("the request with this key had other values");
        }
        if verdict == Verdict::Stale {
            return Problem::changed_meanwhile();
        }
        let (status, title) = Problem::status_and_title(verdict);
        let name = if verdict == Verdict::Conflict { "campaign_conflict" } else { verdict.name() };
        let problem = Problem::new(status, name, title).with("verdict", verdict.name());
        match verdict {
            Verdict::Paused => problem.retry_after(1),
            Verdict::DrawPending => {
                problem.detail("its result must not change any more. Try again after the draw")
            }
            _ => problem,
        }
    }

    /// The problem as JSON.
    pub(crate) fn body(self) -> Vec<u8> {
        let mut body = json!({
            "type": format!("urn:dibs:problem:{}", self.name),
            "title": self.title,
            "status": self.status.as_u16(),
        });
        let members = body.as_object_mut().expect("an object");
        if let Some(detail) = self.detail {
            members.insert("detail".into(), detail.into());
        }
        members.extend(self.more);
        body.to_string().into_bytes()
    }

    /// The problem as HTTP.
    pub(crate) fn response(self) -> Response<Full<Bytes>> {
        assemble_response(|headers| self.into_parts(headers))
    }

    /// Adds the headers of the response. Returns its status and its body.
    pub(crate) fn into_parts(mut self, headers: &mut hyper::HeaderMap) -> (StatusCode, Bytes) {
        // Millions of claims get a verdict, which says everything.
        if request_id::is_routed() || !self.more.contains_key("verdict") {
            self.more.insert("request_id".into(), request_id::log_problem(self.status, self.name).into());
        }
        headers.insert(header::CONTENT_TYPE, PROBLEM_JSON);
        if let Some(seconds) = self.retry_after {
            headers.insert(header::RETRY_AFTER, seconds.into());
        }
        if self.status == StatusCode::UNAUTHORIZED {
            headers.insert(header::WWW_AUTHENTICATE, header::HeaderValue::from_static("Bearer"));
        }
        (self.status, self.body().into())
    }
}

/// Media type of a problem.
pub(crate) const PROBLEM_JSON: header::HeaderValue =
    header::HeaderValue::from_static("application/problem+json");

impl From<CommandError> for Problem {
    fn from(error: CommandError) -> Problem {
        match error {
            CommandError::Overloaded => {
                Problem::new(StatusCode::TOO_MANY_REQUESTS, "overloaded", "Too many claims at once")
                    .detail("nothing was written; ask again")
                    .retry_after(1)
            }
            CommandError::Unavailable(why) => Problem::unavailable(why),
            CommandError::Unknown => {
                Problem::new(StatusCode::SERVICE_UNAVAILABLE, "outcome_unknown", "The outcome is unknown")
                    .detail("ask again: the same request gives the same answer")
                    .retry_after(1)
            }
        }
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> axum::response::Response {
        self.response().map(axum::body::Body::new)
    }
}
