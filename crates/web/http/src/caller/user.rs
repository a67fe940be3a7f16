//! Where the user of a request is named: in the body, in a header that a trusted reverse proxy sets, in a
//! JWT, or for a demo in a cookie.

use std::{borrow::Cow, sync::Arc};

use dibs_api::campaigns::Users;
use dibs_console::cookie;
use dibs_model::UserId;
use hyper::{HeaderMap, header};

use super::jwt::Verifier;
use crate::{App, wire::problem::Problem};

/// Where the user of a request is named.
pub enum UserSource {
    /// `user` in the body (or the path).
    Body,
    /// A header of this name.
    Header(header::HeaderName),
    /// A claim of a JWT in `Authorization: Bearer`.
    Jwt(Arc<Verifier>),
    /// A personal link, and nothing else.
    Link,
    /// A cookie that the event page gives to each browser, so that it works without a shop. Requests without
    /// it name the user in the body. For testing only, because everybody can change a cookie.
    Demo,
}

impl UserSource {
    /// Whether the shop's login identifies its customers.
    pub fn is_login(&self) -> bool {
        matches!(self, UserSource::Header(_) | UserSource::Jwt(_))
    }

    /// The user that the headers name; `None` if the body or the path does.
    pub(crate) async fn user(&self, headers: &HeaderMap) -> Result<Option<String>, Problem> {
        match self {
            UserSource::Body => Ok(None),
            UserSource::Header(name) => user_in_header(name, headers).map(Some),
            UserSource::Jwt(verifier) => verifier.user(bearer(headers)).await.map(Some),
            UserSource::Link => {
                Err(Problem::unauthorized("send the token of a personal link as Authorization: Bearer TOKEN"))
            }
            UserSource::Demo => {
                let user = cookie::demo_user(headers);
                user.map_or(Ok(()), UserId::check).map_err(Problem::invalid)?;
                Ok(user.map(str::to_owned))
            }
        }
    }
}

/// The user that a reverse proxy names in this header.
pub(super) fn user_in_header(name: &header::HeaderName, headers: &HeaderMap) -> Result<String, Problem> {
    let mut values = headers.get_all(name).iter();
    let value = values.next().ok_or_else(|| {
        Problem::unauthorized(format!(
            "the header {name} is missing; the reverse proxy in front of Dibs must set it"
        ))
    })?;
    // The client sent one of them, and it is not known which.
    if values.next().is_some() {
        return Err(Problem::invalid(format!(
            "the header {name} is there twice; the reverse proxy in front of Dibs must replace it"
        )));
    }
    let text = std::str::from_utf8(value.as_bytes());
    let text = text.map_err(|_| Problem::invalid(format!("the header {name} is not UTF-8")))?;
    UserId::check(text).map_err(Problem::invalid)?;
    Ok(text.to_owned())
}

impl App {
    /// How the server identifies the user of a claim from an event page.
    pub fn page_users(&self) -> Users {
        match self.users {
            UserSource::Body => Users::Body,
            // A form can send the cookie of a demo, too.
            UserSource::Header(_) | UserSource::Demo => Users::Header,
            UserSource::Jwt(_) | UserSource::Link => Users::Jwt,
        }
    }

    /// Whether only an API key can claim, confirm and cancel. Without a way to identify customers, that holds
    /// from the first key on.
    pub fn is_backend_only(&self) -> bool {
        matches!(self.users, UserSource::Body) && self.has_keys()
    }

    /// Whether customers can confirm and cancel by themselves, where a campaign allows that.
    pub fn lets_customers_act(&self) -> bool {
        !matches!(self.users, UserSource::Body)
    }

    /// Rejects the id of a header or a JWT if the campaign would take it for another one. The login may have
    /// two accounts `kim` and `kim `, and one must not get the coupon of the other.
    pub(crate) fn proven_user<'u>(&self, campaign: &str, given: &'u str) -> Result<&'u str, Problem> {
        match self.flow.user_id(campaign, given).map_err(Problem::invalid)? {
            Cow::Borrowed(user) => Ok(user),
            Cow::Owned(_) => Err(Problem::invalid(
                "the user id has spaces around it, or decomposed letters. The login must send it trimmed and in Unicode's NFC",
            ).field("user")),
        }
    }
}

/// The token of `Authorization: Bearer`.
pub(crate) fn bearer(headers: &HeaderMap) -> Option<&str> {
    let value = headers.get(header::AUTHORIZATION)?.to_str().ok()?;
    let (scheme, token) = value.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then_some(token.trim())
}
