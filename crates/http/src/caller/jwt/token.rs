//! The compact form of a JWT (RFC 7515, 7.1), and its claims (RFC 7519). Every claim that a user sends passes this code, so
//! it decodes a token once, into one buffer, and copies only what has escapes.

use std::{borrow::Cow, fmt};

use data_encoding::BASE64URL_NOPAD;
use serde::{
    Deserialize, Deserializer,
    de::{IgnoredAny, MapAccess, SeqAccess, Visitor},
};

use super::signature::{Algorithm, Key};

/// Tolerated difference between the clocks of the issuer and of this server, in seconds.
const LEEWAY: u64 = 60;

/// A token of which nothing is checked yet.
pub(super) struct Token<'t> {
    /// Header and claims as they were sent: what is signed.
    message: &'t str,
    /// Header, claims and signature, one after the other.
    decoded: Vec<u8>,
    header_end: usize,
    claims_end: usize,
}

impl<'t> Token<'t> {
    pub(super) fn decode(token: &'t str) -> Result<Token<'t>, &'static str> {
        const MALFORMED: &str = "the JWT is malformed: expected HEADER.CLAIMS.SIGNATURE in base64url";
        let (message, signature) = token.rsplit_once('.').ok_or(MALFORMED)?;
        let (header, claims) = message.split_once('.').ok_or(MALFORMED)?;
        let mut decoded = Vec::with_capacity(token.len());
        let mut decode = |part: &str| {
            let start = decoded.len();
            decoded.resize(start + BASE64URL_NOPAD.decode_len(part.len()).ok()?, 0);
            BASE64URL_NOPAD.decode_mut(part.as_bytes(), &mut decoded[start..]).ok()?;
            Some(decoded.len())
        };
        let header_end = decode(header).ok_or(MALFORMED)?;
        let claims_end = decode(claims).ok_or(MALFORMED)?;
        decode(signature).ok_or(MALFORMED)?;
        Ok(Token { message, decoded, header_end, claims_end })
    }

    pub(super) fn header(&self) -> Result<Header<'_>, &'static str> {
        let header: RawHeader<'_> =
            object(&self.decoded[..self.header_end]).ok_or("the JWT's header is malformed")?;
        // RFC 7515, 4.1.11: the names of extensions that the reader must understand. There is none that Dibs does.
        if !matches!(header.crit, Value::Missing) {
            return Err("the JWT needs an extension (crit) that this server does not understand");
        }
        let Value::Text(algorithm) = header.alg else { return Err("the JWT's header has no alg") };
        let key_id = match header.kid {
            Value::Text(id) => Some(id),
            Value::Missing | Value::Null => None,
            _ => return Err("the JWT's kid is not text"),
        };
        Ok(Header { algorithm: Algorithm::of_name(&algorithm), key_id })
    }

    pub(super) fn is_signed_by(&self, key: &Key) -> bool {
        key.verifies(self.message.as_bytes(), &self.decoded[self.claims_end..])
    }

    pub(super) fn claims(&self) -> Result<Claims<'_>, &'static str> {
        object(&self.decoded[self.header_end..self.claims_end]).ok_or("the JWT's claims are malformed")
    }
}

/// Reads a JSON object. serde also takes an array for a struct, which RFC 7515 and RFC 7519 do not allow.
fn object<'a, T: Deserialize<'a>>(json: &'a [u8]) -> Option<T> {
    json.trim_ascii_start().starts_with(b"{").then(|| serde_json::from_slice(json).ok()).flatten()
}

/// What selects the key.
pub(super) struct Header<'a> {
    /// `None` if the algorithm is unknown.
    pub(super) algorithm: Option<Algorithm>,
    pub(super) key_id: Option<Cow<'a, str>>,
}

#[derive(Deserialize)]
struct RawHeader<'a> {
    #[serde(borrow, default)]
    alg: Value<'a>,
    #[serde(borrow, default)]
    kid: Value<'a>,
    #[serde(borrow, default)]
    crit: Value<'a>,
}

/// The claims that Dibs reads.
#[derive(Deserialize)]
pub(super) struct Claims<'a> {
    #[serde(borrow, default)]
    sub: Value<'a>,
    #[serde(borrow, default)]
    exp: Value<'a>,
    #[serde(borrow, default)]
    nbf: Value<'a>,
    #[serde(borrow, default)]
    iss: Value<'a>,
    #[serde(borrow, default)]
    aud: Value<'a>,
}

impl Claims<'_> {
    /// The (first) audience. `None` if the token is for everybody.
    pub(super) fn audience(&self) -> Option<&str> {
        match &self.aud {
            Value::Missing | Value::Null => None,
            Value::Text(text) => Some(text),
            Value::List(list) => list.iter().find_map(Value::text).or(Some("")),
            _ => Some(""),
        }
    }

    /// Returns `sub` if the claims are valid now. A configured issuer or audience must be there.
    pub(super) fn subject(
        self,
        issuer: Option<&str>,
        audience: Option<&str>,
        now: u64,
    ) -> Result<String, &'static str> {
        match self.exp {
            Value::Seconds(end) if end.saturating_add(LEEWAY) < now => return Err("the JWT has expired"),
            Value::Seconds(_) => {}
            _ => return Err("the JWT has no exp, or it is not a number"),
        }
        match self.nbf {
            Value::Seconds(start) if start > now.saturating_add(LEEWAY) => {
                return Err("the JWT is not valid yet");
            }
            Value::Seconds(_) | Value::Missing => {}
            _ => return Err("the JWT's nbf is not a number"),
        }
        if issuer.is_some_and(|issuers| !self.iss.names_one_of(issuers)) {
            return Err("the JWT is from another issuer (iss)");
        }
        if audience.is_some_and(|audiences| !self.aud.names_one_of(audiences)) {
            return Err("the JWT is for another audience (aud)");
        }
        match self.sub {
            Value::Text(user) => Ok(user.into_owned()),
            _ => Err("the JWT has no sub, or it is not text"),
        }
    }
}

/// A value in the header or in the claims. A value of an unexpected type is no error until it is needed.
#[derive(Debug, Default, PartialEq)]
enum Value<'a> {
    #[default]
    Missing,
    Null,
    Text(Cow<'a, str>),
    /// A `NumericDate`: seconds since the epoch. Fractions are rounded.
    Seconds(u64),
    List(Vec<Value<'a>>),
    Other,
}

impl Value<'_> {
    fn text(&self) -> Option<&str> {
        if let Value::Text(text) = self { Some(text) } else { None }
    }

    /// Whether this is the text, or a list that contains it.
    fn names(&self, wanted: &str) -> bool {
        match self {
            Value::Text(text) => text == wanted,
            Value::List(list) => list.iter().any(|value| value.text() == Some(wanted)),
            _ => false,
        }
    }

    /// Whether this [names](Value::names) a configured text, or one of several with commas between them.
    fn names_one_of(&self, configured: &str) -> bool {
        let mut several = configured.split(',').map(str::trim).filter(|text| !text.is_empty());
        self.names(configured) || several.any(|text| self.names(text))
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for Value<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Value<'a>, D::Error> {
        deserializer.deserialize_any(ValueVisitor)
    }
}

struct ValueVisitor;

impl<'de> Visitor<'de> for ValueVisitor {
    type Value = Value<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_borrowed_str<E>(self, text: &'de str) -> Result<Value<'de>, E> {
        Ok(Value::Text(Cow::Borrowed(text)))
    }

    fn visit_str<E>(self, text: &str) -> Result<Value<'de>, E> {
        Ok(Value::Text(Cow::Owned(text.into())))
    }

    fn visit_u64<E>(self, number: u64) -> Result<Value<'de>, E> {
        Ok(Value::Seconds(number))
    }

    fn visit_f64<E>(self, number: f64) -> Result<Value<'de>, E> {
        let is_time = number >= 0.0 && number < u64::MAX as f64;
        Ok(if is_time { Value::Seconds(number.round() as u64) } else { Value::Other })
    }

    fn visit_i64<E>(self, _: i64) -> Result<Value<'de>, E> {
        Ok(Value::Other)
    }

    fn visit_bool<E>(self, _: bool) -> Result<Value<'de>, E> {
        Ok(Value::Other)
    }

    fn visit_unit<E>(self) -> Result<Value<'de>, E> {
        Ok(Value::Null)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Value<'de>, A::Error> {
        let mut values = Vec::new();
        while let Some(value) = list.next_element()? {
            values.push(value);
        }
        Ok(Value::List(values))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Value<'de>, A::Error> {
        while map.next_entry::<IgnoredAny, IgnoredAny>()?.is_some() {}
        Ok(Value::Other)
    }
}
