//! The token in the cookie of a signed-in browser: its API key and the time of issue, encrypted with the
//! installation's secret.
//!
//! No node stores sessions. Each request checks the key inside, so a token ends with its key. The log has
//! only hashes of keys, so even the secret and the log together cannot forge a token.

use std::borrow::Cow;

use data_encoding::BASE64URL_NOPAD;
use dibs_console::cookie;
use dibs_flow::now;
use dibs_keys::{Cipher, Secret};
use hyper::HeaderMap;

use super::{own_page::is_from_own_page, user::bearer};

/// Version of the format.
const PREFIX: &str = "1.";
const PURPOSE: &str = "sessions";
const LIFETIME_MS: i64 = cookie::SIGN_IN_DAYS as i64 * 86_400_000;
/// Minimum age for a renewal. Renewals are rare, because one that overlaps a sign-out would set the cookie
/// again.
const RENEWAL_MS: i64 = 60_000;

struct SessionToken {
    key: String,
    needs_renewal: bool,
}

/// The value of `Set-Cookie` that signs a browser in with this key.
pub fn sign_in(secret: &Secret, key: &str, headers: &HeaderMap) -> String {
    let sealed =
        Cipher::new(secret, PURPOSE).seal(PREFIX, &[&now().0.to_be_bytes(), key.as_bytes()].concat());
    cookie::sign_in(&format!("{PREFIX}{}", BASE64URL_NOPAD.encode(&sealed)), headers)
}

/// The value of `Set-Cookie` that extends the session of an admitted request. `None` if no renewal is due.
pub fn renew(secret: &Secret, headers: &HeaderMap) -> Option<String> {
    let token = read(secret, headers).filter(|token| token.needs_renewal && bearer(headers).is_none())?;
    Some(sign_in(secret, &token.key, headers))
}

/// The API key of a request, from its header or from its session. The key may be unknown, revoked or expired.
pub fn api_key<'h>(secret: &Secret, headers: &'h HeaderMap) -> Option<Cow<'h, str>> {
    bearer(headers).map(Cow::Borrowed).or_else(|| Some(read(secret, headers)?.key.into()))
}

/// Pages of other origins cannot use the cookie. `SameSite` does not stop those on other ports and sibling
/// domains.
fn read(secret: &Secret, headers: &HeaderMap) -> Option<SessionToken> {
    let value = cookie::session(headers)?;
    if !is_from_own_page(headers) {
        return None;
    }

    let sealed = BASE64URL_NOPAD.decode(value.strip_prefix(PREFIX)?.as_bytes()).ok()?;
    let bytes = Cipher::new(secret, PURPOSE).open(PREFIX, sealed)?;
    let (issued_at, key) = bytes.split_first_chunk()?;
    let age = now().0.saturating_sub(i64::from_be_bytes(*issued_at));
    let key = String::from_utf8(key.to_vec()).ok()?;
    (age < LIFETIME_MS).then_some(SessionToken { key, needs_renewal: age >= RENEWAL_MS })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_of_other_origins_cannot_use_the_cookie() {
        let secret = Secret::new([1; 32]);
        let cookie = sign_in(&secret, "x", &HeaderMap::new());
        let from = |origin: &str| {
            let headers = [("cookie", &*cookie), ("host", "dibs.example:8080"), ("origin", origin)];
            let headers = headers.map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
            HeaderMap::from_iter(headers)
        };
        assert_eq!(api_key(&secret, &from("http://dibs.example:8080")), Some("x".into()));
        for other in ["http://dibs.example:9090", "http://shop.dibs.example:8080", "null"] {
            assert_eq!(api_key(&secret, &from(other)), None, "{other}");
        }
        let behind_a_gateway = |site| {
            let mut headers = from("https://shop.example");
            headers.insert("sec-fetch-site", hyper::header::HeaderValue::from_static(site));
            api_key(&secret, &headers).is_some()
        };
        assert!(behind_a_gateway("same-origin") && !behind_a_gateway("same-site"));
    }
}
