//! Extractors for handlers. They answer unreadable requests with problem details; those of axum would answer
//! with plain text.

use std::{net::IpAddr, time::Duration};

use axum::extract::FromRequestParts;
use bytes::Bytes;
use dibs_model::IdempotencyKey;
use dibs_trace::Trace;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::{HeaderMap, header, http::request::Parts};
use serde::{Deserialize, de::DeserializeOwned};

use super::problem::Problem;

// A name that is given as a string would be parsed for each claim.
pub(crate) static IDEMPOTENCY_KEY: header::HeaderName = header::HeaderName::from_static("idempotency-key");

/// The address of the client that sent a request.
#[derive(Clone, Copy)]
pub struct Peer(pub IpAddr);

/// The variables of the path.
pub struct Path<T>(pub T);

impl<T: DeserializeOwned + Send, S: Send + Sync> FromRequestParts<S> for Path<T> {
    type Rejection = Problem;
    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let axum::extract::Path(path) = axum::extract::Path::from_request_parts(parts, state)
            .await
            .map_err(|e| Problem::invalid(format!("the path: {e}")))?;
        Ok(Path(path))
    }
}

/// The query string.
pub struct Query<T>(pub T);

impl<T: DeserializeOwned, S: Send + Sync> FromRequestParts<S> for Query<T> {
    type Rejection = Problem;
    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let axum::extract::Query(query) = axum::extract::Query::from_request_parts(parts, state)
            .await
            .map_err(|e| Problem::invalid(format!("the query: {}", e.body_text())))?;
        Ok(Query(query))
    }
}

/// Parses a body that must be a JSON object. Serde alone would accept an array for a struct.
pub fn parse<'b, T: Deserialize<'b>>(body: &'b [u8]) -> Result<T, Problem> {
    if body.trim_ascii_start().first() != Some(&b'{') {
        return Err(Problem::invalid("the body must be a JSON object"));
    }
    serde_json::from_slice(body).map_err(|e| Problem::invalid(format!("the body: {e}")))
}

/// The whole body of a request, which the table of routes has read and checked.
#[derive(Clone)]
pub struct Body(pub Bytes);

impl<S: Send + Sync> FromRequestParts<S> for Body {
    type Rejection = Problem;
    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        Ok(parts.extensions.remove().expect("the route reads a body"))
    }
}

/// Reads a body that must fit a size and arrive in time.
pub async fn read_body(body: axum::body::Body, bytes: usize, within: Duration) -> Result<Bytes, Problem> {
    match tokio::time::timeout(within, Limited::new(body, bytes).collect()).await {
        Ok(Ok(body)) => Ok(body.to_bytes()),
        Ok(Err(error)) if error.is::<LengthLimitError>() => Err(Problem::body_too_large(bytes)),
        Ok(Err(error)) => Err(Problem::body_unreadable(error)),
        Err(_) => Err(Problem::body_late()),
    }
}

/// The `Idempotency-Key` header; empty without one. The IETF draft writes it in quotes.
pub fn idempotency_key(headers: &HeaderMap) -> Result<&str, Problem> {
    let Some(value) = headers.get(&IDEMPOTENCY_KEY) else { return Ok("") };
    let key = std::str::from_utf8(value.as_bytes());
    let key = key.map_err(|_| Problem::invalid("the Idempotency-Key is not UTF-8"))?;
    let key = key.strip_circumfix('"', '"').unwrap_or(key);
    IdempotencyKey::check(key).map_err(Problem::invalid)?;
    Ok(key)
}

/// The trace of a request that its caller samples.
pub fn trace_of(headers: &HeaderMap) -> Option<Trace> {
    // Each vendor may add a `tracestate` of its own.
    let joined =
        |name| Vec::from_iter(headers.get_all(name).iter().map(header::HeaderValue::as_bytes)).join(&b',');
    Trace::find(|name| Some(joined(name)))
}
