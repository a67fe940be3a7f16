//! Verifies one token with `jsonwebtoken`, and says why it is rejected.

use std::{collections::HashSet, fmt, marker::PhantomData};

use data_encoding::BASE64URL_NOPAD;
use jsonwebtoken::{
    Algorithm, DecodingKey, EncodingKey, Header, Validation, crypto,
    dangerous::insecure_decode_claims,
    decode, encode,
    errors::{Error, ErrorKind},
};
use serde::{
    Deserialize, Deserializer,
    de::{self, IgnoredAny, MapAccess, Visitor, value::MapAccessDeserializer},
};
use serde_json::{Value, json};

use super::{
    key::{self, Key},
    refusal::{Reason, Refusal},
};

/// Tolerated difference between the clocks of the issuer and of this server, in seconds.
const LEEWAY: u64 = 60;

const MALFORMED: Refusal =
    Reason::Malformed.because("the JWT is malformed: expected HEADER.CLAIMS.SIGNATURE in base64url");
pub(super) const UNREADABLE: Refusal = Reason::Malformed
    .because("the JWT's claims are malformed: they have broken Unicode, a number out of range or a deeply nested value");
/// A login often signs its refresh tokens with the same key, and they last for weeks.
const REFRESH_TOKEN: Refusal = Reason::Malformed.because("the JWT is a refresh token. Send the access token");
const NO_KEY: Refusal = Reason::UnknownKey.because("no configured key fits the JWT's alg and kid");

/// Returns the rules for the tokens that this key signs. A configured `issuer` or `audience` must be in the
/// token.
///
/// If there are several issuers, a key that names its issuer is valid only for that one. With a single
/// issuer, the key's name for it is not compared, because a provider such as Microsoft can spell its name in
/// two ways. `keys_name_several_issuers` is about all keys of the set.
pub(super) fn validation(
    key: &Key,
    keys_name_several_issuers: bool,
    issuer: Option<&str>,
    audience: Option<&str>,
) -> Validation {
    let mut validation = Validation {
        algorithms: key.algorithms.clone(),
        leeway: LEEWAY,
        validate_nbf: true,
        validate_aud: audience.is_some(),
        ..Validation::default()
    };

    if let Some(issuer) = issuer {
        validation.iss = Some(accepted_names(issuer));
        validation.required_spec_claims.insert("iss".to_owned());
    }
    if let Some(audience) = audience {
        validation.aud = Some(accepted_names(audience));
        validation.required_spec_claims.insert("aud".to_owned());
    }

    let has_several_issuers =
        keys_name_several_issuers || validation.iss.as_ref().is_some_and(|all| all.len() > 1);
    if has_several_issuers && let Some(own_issuer) = &key.issuer {
        // If the configuration does not list the key's issuer, none remains, and the key signs nothing.
        let accepted = validation.iss.get_or_insert_with(|| [own_issuer.clone()].into());
        accepted.retain(|issuer| issuer == own_issuer);
        validation.required_spec_claims.insert("iss".to_owned());
    }
    validation
}

/// Each name of a setting, and also the whole setting, because a single name can contain a comma.
fn accepted_names(setting: &str) -> HashSet<String> {
    names(setting).chain([setting]).map(str::to_owned).collect()
}

/// The names in a string with commas between them.
pub(super) fn names(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|name| !name.is_empty())
}

/// A token of which only the header is read. Nothing is verified yet.
pub(super) struct Token<'t> {
    text: &'t str,
    algorithm: Algorithm,
    key_id: Option<String>,
}

/// What selects the key. `jsonwebtoken::Header` does not know the algorithm `Ed25519`.
#[derive(Deserialize)]
struct KeyChoice {
    #[serde(default)]
    alg: Value,
    #[serde(default)]
    kid: Value,
    #[serde(default)]
    typ: Value,
    #[serde(default, deserialize_with = "present")]
    crit: Option<IgnoredAny>,
}

impl<'t> Token<'t> {
    /// Returns the claims of a token if one of the keys has signed it, and if it fulfils that key's
    /// validation.
    pub(super) fn verify(text: &'t str, keys: &[(Key, Validation)]) -> Result<Claims, Refusal> {
        let token = Token::read_header(text)?;

        // Several keys can fit, because a token without a `kid` may belong to any of them. During a key
        // rotation, there are two.
        let mut refusal = NO_KEY;
        for (key, validation) in keys.iter().filter(|(key, _)| token.fits(key)) {
            let error = match token.decode(key, validation) {
                // Some providers write `exp` in ms. The library reads it as seconds, and so misses that
                // expiry.
                Ok(claims) if claims.expires() + LEEWAY < jsonwebtoken::get_current_timestamp() => {
                    return Err(reason(&ErrorKind::ExpiredSignature.into()));
                }
                Ok(claims) if claims.is_of_refresh_token => return Err(REFRESH_TOKEN),
                Ok(claims) => return Ok(claims),
                Err(error) => error,
            };

            match error.kind() {
                // An earlier key has verified the signature, and failed only on the issuer. Keep that better
                // explanation.
                ErrorKind::InvalidSignature if refusal.reason == Reason::Issuer => {}
                // Try the next key, also after a wrong issuer: two issuers can publish the same key.
                ErrorKind::InvalidSignature | ErrorKind::InvalidIssuer => refusal = reason(&error),
                _ => return Err(reason(&error)),
            }
        }
        Err(refusal)
    }

    /// Reads the algorithm and the key id from a token's header. Rejects tokens that are no logins, or need
    /// an extension. Verifies nothing.
    fn read_header(text: &'t str) -> Result<Token<'t>, Refusal> {
        let mut parts = text.split('.');
        let header = parts.next().ok_or(MALFORMED)?;
        if parts.count() != 2 {
            return Err(MALFORMED);
        }
        let header = BASE64URL_NOPAD.decode(header.as_bytes()).map_err(|_| MALFORMED)?;
        let Object::<KeyChoice>(header) = serde_json::from_slice(&header)
            .map_err(|_| Reason::Malformed.because("the JWT's header is malformed"))?;

        // RFC 7515, 4.1.11: `crit` lists extensions that the reader must understand. Dibs understands none.
        if header.crit.is_some() {
            return Err(Reason::Malformed
                .because("the JWT needs an extension (crit) that this server does not understand"));
        }

        // RFC 8725, 3.11: reject logout and security event tokens. A provider signs them with the same key,
        // issuer and audience as its logins, so only `typ` tells them apart.
        let media_type = header.typ.as_str().unwrap_or_default();
        let subtype = media_type.rsplit('/').next().unwrap_or_default();
        if ["logout+jwt", "secevent+jwt"].iter().any(|event| subtype.eq_ignore_ascii_case(event)) {
            return Err(Reason::Malformed.because("the JWT reports an event (typ), and is no login"));
        }

        if says_refresh(&header.typ) {
            return Err(REFRESH_TOKEN);
        }

        let name = header.alg.as_str().ok_or(Reason::Malformed.because("the JWT's header has no alg"))?;
        let key_id = match header.kid {
            Value::String(id) => Some(id),
            Value::Null => None,
            _ => return Err(Reason::Malformed.because("the JWT's kid is not text")),
        };
        Ok(Token { text, algorithm: key::algorithm(name).ok_or(NO_KEY)?, key_id })
    }

    fn fits(&self, key: &Key) -> bool {
        key.algorithms.contains(&self.algorithm)
            && (key.id.is_none() || self.key_id.is_none() || key.id == self.key_id)
    }

    fn decode(&self, key: &Key, validation: &Validation) -> Result<Claims, Error> {
        match decode::<Object<Claims>>(self.text, &key.material, validation) {
            Ok(token) => Ok(token.claims.0),
            Err(error) => match error.kind() {
                ErrorKind::Json(_) | ErrorKind::InvalidToken | ErrorKind::MissingRequiredClaim(_) => {
                    self.decode_unusual(key, validation)
                }
                _ => Err(error),
            },
        }
    }

    /// Decodes a token that `jsonwebtoken` cannot read as it is. Such a token has the algorithm `Ed25519`, an
    /// unexpected type in its header, or other values than strings in the list of `iss` or `aud`.
    ///
    /// The library validates claims only as part of a token. So after the signature is verified, it gets them
    /// in a new one.
    fn decode_unusual(&self, key: &Key, validation: &Validation) -> Result<Claims, Error> {
        /// Protects nothing: the new token does not leave this function.
        const SECRET: &[u8] = b"local";

        let (message, signature) = self.text.rsplit_once('.').ok_or(ErrorKind::InvalidToken)?;
        if !crypto::verify(signature, message.as_bytes(), &key.material, self.algorithm)? {
            return Err(ErrorKind::InvalidSignature.into());
        }

        let Object::<Validated>(validated) = insecure_decode_claims(self.text)?;
        let usual = encode(
            &Header::new(Algorithm::HS256),
            &validated.normalize(),
            &EncodingKey::from_secret(SECRET)?,
        )?;
        let validation = Validation { algorithms: vec![Algorithm::HS256], ..validation.clone() };
        decode::<IgnoredAny>(usual, &DecodingKey::from_secret(SECRET)?, &validation)?;

        insecure_decode_claims(self.text).map(|Object(claims)| claims)
    }
}

/// Says why a token is rejected. The library's own strings can quote the token.
fn reason(error: &Error) -> Refusal {
    let claim = match error.kind() {
        ErrorKind::InvalidSignature => return Reason::Signature.because("the JWT's signature is not valid"),
        ErrorKind::ExpiredSignature => return Reason::Expired.because("the JWT has expired"),
        ErrorKind::ImmatureSignature => return Reason::NotYetValid.because("the JWT is not valid yet"),
        ErrorKind::Json(_) => return Reason::Malformed.because("the JWT's claims are malformed"),
        ErrorKind::InvalidIssuer => "iss",
        ErrorKind::InvalidAudience => "aud",
        ErrorKind::MissingRequiredClaim(claim) | ErrorKind::InvalidClaimFormat(claim) => claim,
        _ => return MALFORMED,
    };
    match claim {
        "exp" => Reason::Malformed.because("the JWT has no exp, or it is not a number"),
        "nbf" => Reason::Malformed.because("the JWT's nbf is not a number"),
        "iss" => Reason::Issuer.because("the JWT is from another issuer (iss)"),
        _ => Reason::Audience.because("the JWT is for another audience (aud)"),
    }
}

/// The claims that Dibs reads itself.
pub(super) struct Claims {
    sub: Value,
    aud: Value,
    exp: Value,
    /// Whether one of [`KIND_CLAIMS`] marks a refresh token.
    is_of_refresh_token: bool,
}

/// The claims in which logins say what kind of token it is, as [`is_spelling_of`] compares them.
const KIND_CLAIMS: [&str; 4] = ["type", "typ", "tokentype", "tokenuse"];

/// Compares without case and underscores, so that `token_type` and `tokenType` are the same.
fn is_spelling_of(text: &str, word: &str) -> bool {
    text.bytes().filter(|byte| *byte != b'_').map(|byte| byte.to_ascii_lowercase()).eq(word.bytes())
}

fn says_refresh(kind: &Value) -> bool {
    kind.as_str().is_some_and(|kind| is_spelling_of(kind, "refresh") || is_spelling_of(kind, "refreshtoken"))
}

/// The name of a claim. Reading it allocates nothing, because each request of a customer does it.
enum ClaimName {
    Sub,
    Aud,
    Exp,
    Kind,
    Other,
}

impl<'de> Deserialize<'de> for ClaimName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<ClaimName, D::Error> {
        deserializer.deserialize_identifier(NameVisitor)
    }
}

struct NameVisitor;

impl Visitor<'_> for NameVisitor {
    type Value = ClaimName;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("the name of a claim")
    }

    fn visit_str<E>(self, name: &str) -> Result<ClaimName, E> {
        Ok(match name {
            "sub" => ClaimName::Sub,
            "aud" => ClaimName::Aud,
            "exp" => ClaimName::Exp,
            _ if KIND_CLAIMS.iter().any(|kind| is_spelling_of(name, kind)) => ClaimName::Kind,
            _ => ClaimName::Other,
        })
    }
}

impl<'de> Deserialize<'de> for Claims {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Claims, D::Error> {
        deserializer.deserialize_map(ClaimsVisitor)
    }
}

struct ClaimsVisitor;

impl<'de> Visitor<'de> for ClaimsVisitor {
    type Value = Claims;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object of claims")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Claims, A::Error> {
        let (mut sub, mut aud, mut exp) = (None, None, None);
        let mut is_of_refresh_token = false;
        while let Some(name) = map.next_key()? {
            let is_repeated = match name {
                ClaimName::Sub => sub.replace(map.next_value()?).is_some(),
                ClaimName::Aud => aud.replace(map.next_value()?).is_some(),
                ClaimName::Exp => exp.replace(map.next_value()?).is_some(),
                ClaimName::Kind => {
                    is_of_refresh_token |= says_refresh(&map.next_value()?);
                    false
                }
                ClaimName::Other => {
                    map.next_value::<IgnoredAny>()?;
                    false
                }
            };
            if is_repeated {
                return Err(de::Error::custom("a claim occurs twice"));
            }
        }

        let [sub, aud, exp] = [sub, aud, exp].map(Option::<Value>::unwrap_or_default);
        Ok(Claims { sub, aud, exp, is_of_refresh_token })
    }
}

impl Claims {
    /// Reads the claims of a token that [`Token::verify`] has accepted before.
    pub(super) fn of_verified(token: &str) -> Result<Claims, Refusal> {
        insecure_decode_claims(token).map_err(|error| reason(&error))
    }

    /// `exp`, rounded down. JavaScript's `Date.now()` and Java's `getTime()` give ms, which would never pass
    /// as seconds.
    pub(super) fn expires(&self) -> u64 {
        /// The year 2001 in ms, and the year 33658 in seconds.
        const FIRST_MS: u64 = 1_000_000_000_000;
        let exp = self.exp.as_f64().unwrap_or_default() as u64;
        if exp < FIRST_MS { exp } else { exp / 1_000 }
    }

    /// The (first) audience. `None` if the token is for everybody.
    pub(super) fn audience(&self) -> Option<&str> {
        match &self.aud {
            Value::Null => None,
            Value::Array(list) => list.iter().find_map(Value::as_str).or(Some("")),
            other => other.as_str().or(Some("")),
        }
    }

    pub(super) fn into_subject(self) -> Result<String, Refusal> {
        user_of(self.sub)
            .ok_or(Reason::User.because("the JWT has no sub, or it is neither text nor a whole number"))
    }
}

/// Finds a claim. Dots in `name` lead into objects, unless a claim has this whole name, such as a URL.
pub(super) fn claim<'c>(claims: &'c Value, name: &str) -> Option<&'c Value> {
    claims.get(name).or_else(|| name.split('.').try_fold(claims, |object, member| object.get(member)))
}

/// Returns the user in a claim of a token that [`Token::verify`] has accepted.
pub(super) fn user_in_claim(verified: &str, name: &str) -> Result<String, Refusal> {
    let claims = claims_of(verified).ok_or(UNREADABLE)?;
    claim(&claims, name).cloned().and_then(user_of).ok_or(
        Reason::User
            .because("the JWT lacks the claim of --jwt-user-claim, or it is neither text nor a whole number"),
    )
}

/// All claims of a token that was verified.
pub(crate) fn claims_of(verified: &str) -> Option<Value> {
    insecure_decode_claims(verified).ok()
}

/// A number with a fraction or an exponent may have lost digits, and could be another user.
fn user_of(claim: Value) -> Option<String> {
    match claim {
        Value::String(user) => Some(user),
        Value::Number(number) if !number.is_f64() => Some(number.to_string()),
        _ => None,
    }
}

/// The claims that `jsonwebtoken` validates.
#[derive(Deserialize)]
struct Validated {
    #[serde(default)]
    exp: Value,
    #[serde(default, deserialize_with = "present")]
    nbf: Option<Value>,
    #[serde(default)]
    iss: Value,
    #[serde(default)]
    aud: Value,
}

impl Validated {
    /// Returns the claims in types that the library reads. A time that is no number becomes `null`, which it
    /// refuses.
    fn normalize(self) -> Value {
        let time = |value: Value| if value.is_number() { value } else { Value::Null };
        let names = |value| match value {
            Value::Array(list) => list.into_iter().filter(Value::is_string).collect(),
            other => other,
        };
        let nbf = self.nbf.map_or(json!(0), time);
        json!({"exp": time(self.exp), "nbf": nbf, "iss": names(self.iss), "aud": names(self.aud)})
    }
}

/// Reads a field for which `null` is not the same as its absence.
fn present<'de, D: Deserializer<'de>, T: Deserialize<'de>>(member: D) -> Result<Option<T>, D::Error> {
    T::deserialize(member).map(Some)
}

/// A JSON object. serde also takes an array for a struct, which RFC 7515 and RFC 7519 do not allow.
struct Object<T>(T);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Object<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Object<T>, D::Error> {
        deserializer.deserialize_map(ObjectVisitor(PhantomData))
    }
}

struct ObjectVisitor<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for ObjectVisitor<T> {
    type Value = Object<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON object")
    }

    fn visit_map<A: MapAccess<'de>>(self, members: A) -> Result<Object<T>, A::Error> {
        T::deserialize(MapAccessDeserializer::new(members)).map(Object)
    }
}
