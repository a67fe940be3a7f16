//! Which web pages may use the API. A browser lets every page send requests to every server that it can
//! reach. So a page of another site could command a server that trusts its network.
//!
//! Browsers name the page's site in `Origin` for each request that can change something. Programs send no
//! `Origin`, so their requests are not checked.

use std::str::FromStr;

use hyper::{
    HeaderMap, Method, Request, Response, StatusCode, Uri,
    header::{self, HeaderValue},
};

use super::own_page::{is_own_page, without_default_port};
use crate::{
    App,
    wire::{
        problem::{Problem, ProblemType},
        response::Plain,
    },
};

/// Scheme, host and port of a web page, as browsers write them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WebOrigin(HeaderValue);

impl FromStr for WebOrigin {
    type Err = String;

    fn from_str(text: &str) -> Result<WebOrigin, String> {
        let wrong = || {
            format!(
                "{text:?} is not the origin of a web page: write scheme and host, such as https://shop.example.com"
            )
        };
        let uri: Uri = text.to_ascii_lowercase().parse().map_err(|_| wrong())?;
        let (Some(scheme), Some(authority)) = (uri.scheme_str(), uri.authority()) else {
            return Err(wrong());
        };
        if uri.path_and_query().is_some_and(|path| path != "/") || authority.as_str().contains(['@', '*']) {
            return Err(wrong());
        }
        let origin = format!("{scheme}://{}", without_default_port(scheme, authority.as_str()));
        HeaderValue::try_from(origin).map(WebOrigin).map_err(|_| wrong())
    }
}

impl App {
    /// Checks the page that sent a request. Returns its origin if it may read the response although it is on
    /// another site.
    ///
    /// # Errors
    /// The response, if the request must not be carried out: a rejection, or the permission that a browser
    /// asks for in advance.
    pub(crate) fn check_page<B>(&self, request: &Request<B>) -> Result<Option<&HeaderValue>, Box<Plain>> {
        let asks_in_advance = request.method() == Method::OPTIONS
            && request.headers().contains_key(header::ACCESS_CONTROL_REQUEST_METHOD);
        match self.check_origin(request) {
            Ok(Some(allowed)) if asks_in_advance => Err(permission(allowed).into()),
            checked => checked.map_err(|refusal| refusal.response().into()),
        }
    }

    /// Like [`App::check_page`], for a request that does not ask in advance.
    pub(crate) fn check_origin<B>(&self, request: &Request<B>) -> Result<Option<&HeaderValue>, Problem> {
        let Some(origin) = request.headers().get(header::ORIGIN) else { return Ok(None) };
        if let Some(WebOrigin(allowed)) = self.allowed_origins.iter().find(|allowed| allowed.0 == origin) {
            return Ok(Some(allowed));
        }
        // These change nothing, and browsers keep their responses from pages of other sites.
        let only_reads = matches!(*request.method(), Method::GET | Method::HEAD | Method::OPTIONS);
        if only_reads || is_own_page(origin, request.headers()) {
            return Ok(None);
        }
        let origin = String::from_utf8_lossy(origin.as_bytes());
        let refusal = Problem::new(ProblemType::ForeignOrigin).detail(format!(
            "nothing was changed. If the page is yours, start the server with --allow-origin {origin}"
        ));
        Err(refusal)
    }

    /// Tells caches that the headers of a response depend on the page, also if it was not for a page.
    pub(crate) fn vary_by_origin(&self, headers: &mut HeaderMap) {
        if self.allowed_origins.is_empty() {
            return;
        }
        // One line, because nginx before 1.23 reads only the last.
        let names = headers.get(header::VARY).map_or(HeaderValue::from_static("Origin"), |others| {
            HeaderValue::from_bytes(&[others.as_bytes(), b", Origin"].concat()).expect("both parts are valid")
        });
        headers.insert(header::VARY, names);
    }
}

/// Tells a browser that a page may send what the API needs. There is no permission for cookies: a page of
/// another site never acts for the person who is signed in to the server.
fn permission(origin: &HeaderValue) -> Plain {
    let mut response = Response::new(Default::default());
    *response.status_mut() = StatusCode::NO_CONTENT;
    let headers = response.headers_mut();
    for (name, value) in [
        (header::ACCESS_CONTROL_ALLOW_METHODS, "GET, POST, PUT, DELETE"),
        (header::ACCESS_CONTROL_ALLOW_HEADERS, "Authorization, Idempotency-Key, Content-Type, If-Match"),
        // One more round trip before a claim is a disadvantage, so ask once. Browsers shorten this to some
        // hours.
        (header::ACCESS_CONTROL_MAX_AGE, "86400"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    let_read(headers, origin);
    response
}

/// Lets a page read a response.
pub(crate) fn let_read(headers: &mut HeaderMap, origin: &HeaderValue) {
    headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin.clone());
    headers.insert(
        header::ACCESS_CONTROL_EXPOSE_HEADERS,
        HeaderValue::from_static("Retry-After, ETag, Dibs-Time"),
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origins_are_read_as_people_write_them() {
        for (text, origin) in [
            ("https://Shop.Example.com/", "https://shop.example.com"),
            ("https://shop.example.com:443", "https://shop.example.com"),
            ("http://localhost:3000", "http://localhost:3000"),
            ("capacitor://localhost", "capacitor://localhost"),
        ] {
            assert_eq!(text.parse::<WebOrigin>().unwrap().0, origin);
        }
        for wrong in [
            "shop.example.com",
            "https://",
            "https://a/b",
            "https://a?b",
            "https://*.a",
            "*",
            "null",
            "https://u@a",
        ] {
            assert!(wrong.parse::<WebOrigin>().is_err(), "{wrong}");
        }
    }
}
