//! Where the user of a request is named: in the body, in a header that a trusted gateway sets, in a JWT, or for a demo in a cookie.

use std::sync::Arc;

use dibs_console::cookie;
use dibs_model::UserId;
use hyper::{HeaderMap, header};

use super::jwt::Verifier;
use crate::wire::problem::Problem;

/// Where the user of a request is named.
pub enum UserSource {
    /// `user` in the body (or the path).
    Body,
    /// A header of this name.
    Header(header::HeaderName),
    /// `sub` of a JWT in `Authorization: Bearer`.
    Jwt(Arc<Verifier>),
    /// A cookie that the event page gives to each browser, so that it works without a shop. Requests without it name the user in
    /// the body. For trials only, because everybody can change a cookie.
    Demo,
}

impl UserSource {
    /// The user that the headers name; `None` if the body or the path does.
    pub(crate) fn user(&self, headers: &HeaderMap) -> Result<Option<String>, Problem> {
        match self {
            UserSource::Body => Ok(None),
            UserSource::Header(name) => {
                let mut values = headers.get_all(name).iter();
                let value = values.next().ok_or_else(|| {
                    Problem::unauthorized(format!(
                        "the header {name} is missing; the gateway before Dibs must set it"
                    ))
                })?;
                // The client sent one of them, and it is not known which.
                if values.next().is_some() {
                    return Err(Problem::invalid(format!(
                        "the header {name} is there twice; the gateway before Dibs must replace it"
                    )));
                }
                let text = std::str::from_utf8(value.as_bytes());
                let text = text.map_err(|_| Problem::invalid(format!("the header {name} is not UTF-8")))?;
                UserId::check(text).map_err(Problem::invalid)?;
                Ok(Some(text.to_owned()))
            }
            UserSource::Jwt(verifier) => {
                let token = bearer(headers)
                    .ok_or_else(|| Problem::unauthorized("send a JWT as Authorization: Bearer TOKEN"))?;
                verifier.subject(token).map(Some)
            }
            UserSource::Demo => {
                let user = cookie::demo_user(headers);
                user.map_or(Ok(()), UserId::check).map_err(Problem::invalid)?;
                Ok(user.map(str::to_owned))
            }
        }
    }
}

/// The token of `Authorization: Bearer`.
pub(crate) fn bearer(headers: &HeaderMap) -> Option<&str> {
    let value = headers.get(header::AUTHORIZATION)?.to_str().ok()?;
    let (scheme, token) = value.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then_some(token.trim())
}
