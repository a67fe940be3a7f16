//! Errors and rejections as problem details (RFC 9457). `type` is stable: `urn:dibs:problem:NAME`.

use std::fmt::Display;

use axum::response::IntoResponse;
use bytes::Bytes;
use dibs_api::campaigns::ChangeObstacle;
pub use dibs_api::problem::ProblemType;
use dibs_definition::{Invalid, Obstacle};
use dibs_flow::CommandError;
use dibs_model::Verdict;
use dibs_presses::TokenRefusal;
use http_body_util::Full;
use hyper::{Response, StatusCode, header};

use super::{request_id, response::assemble_response};

/// One problem.
#[derive(Debug)]
pub struct Problem {
    kind: ProblemType,
    /// Value of `Retry-After` in seconds, or 0.
    retry_after: u32,
    members: Box<dibs_api::problem::Problem>,
    /// The user of a token that was valid once. The response does not have it.
    pub(crate) refused_user: Option<Box<(TokenRefusal, String)>>,
}

impl Problem {
    /// A problem without details.
    pub fn new(kind: ProblemType) -> Problem {
        Problem {
            kind,
            retry_after: kind.info().retry_after,
            members: Box::new(kind.into()),
            refused_user: None,
        }
    }

    /// Explains the case.
    pub fn detail(self, detail: impl ToString) -> Problem {
        self.with(|members| members.detail = Some(detail.to_string()))
    }

    /// Names what is wrong in the request, so that a form can show the problem beside it.
    pub fn field(self, name: &str) -> Problem {
        self.with(|members| members.field = Some(name.into()))
    }

    /// Sets further fields.
    pub fn with(mut self, set: impl FnOnce(&mut dibs_api::problem::Problem)) -> Problem {
        set(&mut self.members);
        self
    }

    /// Replaces the usual delay of its type.
    pub fn retry_after(self, seconds: u32) -> Problem {
        Problem { retry_after: seconds, ..self }
    }

    /// Whether it is of this type.
    pub fn is(&self, kind: ProblemType) -> bool {
        self.kind == kind
    }

    /// Whether the request has surely changed nothing.
    pub fn is_refusal(&self) -> bool {
        self.members.status < 500
    }

    /// The fact that has made a claim ineligible.
    pub(crate) fn fact(&self) -> Option<&str> {
        self.members.fact.as_deref()
    }

    /// Whether the log or the gate has decided it.
    pub(crate) fn is_verdict(&self) -> bool {
        self.members.verdict.is_some()
    }

    /// The request is not valid.
    pub fn invalid(detail: impl ToString) -> Problem {
        Problem::new(ProblemType::InvalidRequest).detail(detail)
    }

    /// The `Idempotency-Key` belongs to a request with another body, so this one is no retry.
    pub fn key_reused(earlier: impl Display) -> Problem {
        Problem::new(ProblemType::IdempotencyKeyReused)
            .detail(format!("{earlier}. Nothing was changed: send this request with a new key"))
    }

    /// What `If-Match` names is not the current revision.
    pub fn changed_meanwhile() -> Problem {
        Problem::new(ProblemType::ChangedMeanwhile)
            .detail("nothing was changed. Read it again, and repeat your change if it is still right")
    }

    /// The body exceeds the limit of its route.
    pub fn body_too_large(most_bytes: usize) -> Problem {
        Problem::new(ProblemType::TooLarge).detail(format!("the body can have at most {most_bytes} bytes"))
    }

    /// The body did not arrive in time.
    pub fn body_late() -> Problem {
        Problem::new(ProblemType::Timeout)
    }

    /// The connection failed while the body was read.
    pub fn body_unreadable(error: impl Display) -> Problem {
        Problem::invalid(format!("the body could not be read: {error}"))
    }

    /// The request does not identify its user, or the JWT is not valid.
    pub(crate) fn unauthorized(detail: impl ToString) -> Problem {
        Problem::new(ProblemType::UserUnknown).detail(detail)
    }

    /// A token of this user was valid once.
    pub(crate) fn refused_token(why: TokenRefusal, user: &str, detail: &str) -> Problem {
        let problem =
            Problem::unauthorized(detail).with(|members| members.refused_token = Some(why.name().into()));
        Problem { refused_user: Some(Box::new((why, user.into()))), ..problem }
    }

    /// No API key, or one that is unknown, revoked or expired.
    pub fn key_required() -> Problem {
        Problem::new(ProblemType::AdminKeyRequired).detail("send it as Authorization: Bearer KEY")
    }

    /// The API key is valid, but its role does not permit the call.
    pub(crate) fn forbidden(detail: impl ToString) -> Problem {
        Problem::new(ProblemType::WrongRole).detail(detail)
    }

    /// The log is still being replayed.
    pub fn not_ready() -> Problem {
        Problem::new(ProblemType::NotReady).detail("the log is still being replayed; retry the request")
    }

    /// The log cannot be written.
    pub fn unavailable(why: impl ToString) -> Problem {
        Problem::new(ProblemType::Unavailable).detail(why)
    }

    /// Kafka did not respond, or rejected.
    pub fn kafka_failed(why: impl ToString) -> Problem {
        Problem::new(ProblemType::KafkaFailed).detail(why)
    }

    /// No route has this path.
    pub fn no_such_route() -> Problem {
        Problem::new(ProblemType::NoSuchRoute).detail("the routes are described at /v1/openapi.json")
    }

    /// No campaign has this id.
    pub fn unknown_campaign(id: &str) -> Problem {
        Problem::verdict(Verdict::UnknownCampaign).detail(format!("there is no campaign {id:?}"))
    }

    /// The problem for a refusing verdict.
    pub fn verdict(verdict: Verdict) -> Problem {
        let problem = Problem::new(type_of(verdict));
        let problem = match verdict {
            Verdict::InvalidWish => {
                return problem.detail(
                    "the campaign was changed a moment ago, and no longer has this choice, quantity or limit",
                );
            }
            Verdict::KeyReused => return Problem::key_reused("the request with this key had other values"),
            Verdict::Stale => return Problem::changed_meanwhile(),
            Verdict::DrawPending => {
                problem.detail("its result must not change any more. Try again after the draw")
            }
            Verdict::InUse => problem.detail(
                "it is redeemed, or its row in your coupon table is used, expired or gone, or cannot show a cancellation",
            ),
            Verdict::NotCancellable => problem.detail(
                "to let customers cancel, set service_cancels to false, or set a cancel_until that has not passed",
            ),
            Verdict::HoldLimit { at } => {
                problem.detail(format!("it must be confirmed by {} at the latest", dibs_api::Time(at)))
            }
            _ => problem,
        };
        problem.with(|members| members.verdict = Some(verdict.name().into()))
    }

    /// The problem as JSON.
    pub fn body(self) -> Vec<u8> {
        serde_json::to_vec(&self.members).expect("a problem is JSON")
    }

    /// The problem as HTTP.
    pub(crate) fn response(self) -> Response<Full<Bytes>> {
        assemble_response(|headers| self.into_parts(headers))
    }

    /// Adds the headers of the response. Returns its status and its body.
    pub(crate) fn into_parts(mut self, headers: &mut hyper::HeaderMap) -> (StatusCode, Bytes) {
        // Millions of claims get a verdict, which says everything.
        let status = StatusCode::from_u16(self.members.status).expect("the table has only valid ones");
        if request_id::is_routed() || self.members.verdict.is_none() {
            self.members.request_id = Some(request_id::log_problem(status, self.kind.info().name));
        }
        headers.insert(header::CONTENT_TYPE, PROBLEM_JSON);
        if self.retry_after > 0 {
            headers.insert(header::RETRY_AFTER, self.retry_after.into());
        }
        if status == StatusCode::UNAUTHORIZED {
            headers.insert(header::WWW_AUTHENTICATE, header::HeaderValue::from_static("Bearer"));
        }
        (status, self.body().into())
    }
}

/// Returns the problem type with which the API reports a refusing verdict.
pub(crate) fn type_of(verdict: Verdict) -> ProblemType {
    match verdict {
        Verdict::UnknownCampaign => ProblemType::UnknownCampaign,
        Verdict::NotOpen => ProblemType::NotOpen,
        Verdict::Paused => ProblemType::Paused,
        Verdict::Closed => ProblemType::Closed,
        Verdict::SoldOut | Verdict::Full(_) => ProblemType::SoldOut,
        Verdict::LimitReached(_) => ProblemType::LimitReached,
        Verdict::Conflict => ProblemType::CampaignConflict,
        Verdict::Cancelled => ProblemType::Cancelled,
        Verdict::NoSuchWin => ProblemType::NoSuchWin,
        Verdict::InUse => ProblemType::InUse,
        Verdict::NotCancellable => ProblemType::NotCancellable,
        Verdict::WrongOrder => ProblemType::WrongOrder,
        Verdict::Withdrawing { .. } => ProblemType::CancellationPending,
        Verdict::HoldLimit { .. } => ProblemType::HoldLimit,
        Verdict::Queued => ProblemType::Queued,
        Verdict::Unconfirmed => ProblemType::Unconfirmed,
        Verdict::NotRedeemed => ProblemType::NotRedeemed,
        Verdict::AlreadyRedeemed { .. } => ProblemType::AlreadyRedeemed,
        Verdict::DrawPending => ProblemType::DrawPending,
        Verdict::CouponExpired { .. } => ProblemType::CouponExpired,
        Verdict::Expired { .. } => ProblemType::Expired,
        Verdict::NotYetValid { .. } => ProblemType::NotYetValid,
        Verdict::RedemptionsStopped => ProblemType::RedemptionsStopped,
        Verdict::Recalled => ProblemType::Recalled,
        Verdict::StockLimit => ProblemType::StockLimit,
        Verdict::PassesWaitlist { .. } => ProblemType::PassesWaitlist,
        _ => ProblemType::InvalidRequest,
    }
}

/// Media type of a problem.
pub(crate) const PROBLEM_JSON: header::HeaderValue =
    header::HeaderValue::from_static("application/problem+json");

impl Display for Problem {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.members.title)?;
        self.members.detail.iter().try_for_each(|detail| write!(f, ": {detail}"))
    }
}

impl From<Invalid> for Problem {
    fn from(invalid: Invalid) -> Problem {
        let kind =
            if invalid.is_conflict { ProblemType::CampaignConflict } else { ProblemType::InvalidRequest };
        Problem::new(kind).detail(invalid.detail).field(&invalid.field).with(|members| {
            members.obstacle = invalid.obstacle.map(|obstacle| match obstacle {
                Obstacle::OlderRules => ChangeObstacle::OlderRules,
                Obstacle::NoEffect => ChangeObstacle::NoEffect,
                Obstacle::ExpiresFirst => ChangeObstacle::ExpiresFirst,
                Obstacle::OpenRound => ChangeObstacle::OpenRound,
            });
            members.blocked_by = invalid.blocked_by.map(|setting| setting.name().into());
        })
    }
}

impl From<CommandError> for Problem {
    fn from(error: CommandError) -> Problem {
        match error {
            CommandError::Overloaded => {
                Problem::new(ProblemType::Overloaded).detail("nothing was written; retry the request")
            }
            CommandError::Unavailable(why) => Problem::unavailable(why),
            CommandError::Unknown => Problem::new(ProblemType::OutcomeUnknown)
                .detail("retry: the same request gives the same response"),
        }
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> axum::response::Response {
        self.response().map(axum::body::Body::new)
    }
}
