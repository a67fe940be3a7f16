//! Reads the JSON body of a claim, nearly always without copying it.

use std::{borrow::Cow, fmt, sync::LazyLock};

use axum::http::HeaderMap;
use dibs_flow::BorrowedJson;
use hyper::{Method, Uri};
use serde::{Deserialize, Deserializer, de::Visitor};
use serde_json::Value;

use super::PATH;
use crate::wire::{
    extract::parse,
    names::{self, Names},
    problem::Problem,
};

/// The documented fields, parameters and headers of a claim.
static NAMES: LazyLock<&Names> = LazyLock::new(|| Names::of(&Method::POST, PATH).expect("it is documented"));

/// The body of a claim, as [`dibs_api::claims::ClaimRequest`] describes it.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ClaimBody<'a> {
    #[serde(borrow, default)]
    pub(super) user: Option<GivenUser<'a>>,
    #[serde(borrow)]
    pub(super) choice: Option<BorrowedJson<'a>>,
    pub(super) quantity: Option<Value>,
    #[serde(borrow)]
    pub(super) facts: Option<BorrowedJson<'a>>,
}

impl<'a> ClaimBody<'a> {
    /// Parses the body of a claim.
    ///
    /// `has_proven_user` says that a header or a JWT names the user. The body's `user` is then ignored,
    /// whatever it is.
    pub(super) fn read(
        uri: &Uri,
        headers: &HeaderMap,
        body: &'a [u8],
        has_proven_user: bool,
    ) -> Result<ClaimBody<'a>, Problem> {
        // Nearly every claim has only known names, and one pass over its bytes is enough.
        if uri.query().is_none() && !names::has_checked_header(headers) {
            if body.is_empty() && has_proven_user {
                return Ok(ClaimBody::default());
            }
            if let Ok(usual) = parse(body) {
                return Ok(usual);
            }
        }

        // Any other claim gets the check of all requests, which explains a mistake or drops unset fields.
        let mut fields = NAMES.check(uri, headers, body)?.members.unwrap_or_default();
        if has_proven_user {
            fields.remove("user");
        }

        let json = serde_json::to_vec(&fields).expect("fields are JSON");
        let checked: ClaimBody<'_> = parse(&json)?;
        Ok(checked.into_owned())
    }

    fn into_owned(self) -> ClaimBody<'static> {
        ClaimBody {
            user: self.user.map(|GivenUser(user)| GivenUser(user.into_owned().into())),
            choice: self.choice.map(BorrowedJson::into_owned),
            quantity: self.quantity,
            facts: self.facts.map(BorrowedJson::into_owned),
        }
    }
}

/// A user id as a string, or as a whole number.
///
/// A number with a fraction or an exponent may have lost digits, and is rejected.
pub(super) struct GivenUser<'a>(pub(super) Cow<'a, str>);

impl<'de: 'a, 'a> Deserialize<'de> for GivenUser<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<GivenUser<'a>, D::Error> {
        deserializer.deserialize_any(UserVisitor).map(GivenUser)
    }
}

struct UserVisitor;

impl<'de> Visitor<'de> for UserVisitor {
    type Value = Cow<'de, str>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a user id: a string, or a whole number of 64 bits")
    }

    fn visit_borrowed_str<E>(self, text: &'de str) -> Result<Self::Value, E> {
        Ok(text.into())
    }

    fn visit_str<E>(self, text: &str) -> Result<Self::Value, E> {
        Ok(text.to_owned().into())
    }

    fn visit_i64<E>(self, number: i64) -> Result<Self::Value, E> {
        Ok(number.to_string().into())
    }

    fn visit_u64<E>(self, number: u64) -> Result<Self::Value, E> {
        Ok(number.to_string().into())
    }
}
