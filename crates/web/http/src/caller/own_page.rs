//! Whether a web page of this server has sent a request. Browsers let every page send requests to every
//! server.

use hyper::{
    HeaderMap,
    header::{self, HeaderValue},
};

/// Whether a page of this server has sent the request, or a person who typed its address.
pub(crate) fn is_from_own_page(headers: &HeaderMap) -> bool {
    match headers.get(header::ORIGIN) {
        Some(origin) => is_own_page(origin, headers),
        // Browsers leave it out when a page reads from its own server.
        None => headers.get("sec-fetch-site").is_none_or(|site| site == "same-origin" || site == "none"),
    }
}

/// Whether the page comes from the address that its request goes to.
pub(crate) fn is_own_page(origin: &HeaderValue, headers: &HeaderMap) -> bool {
    // Pages cannot set this header. It is right behind a proxy that changes `Host`, too.
    if let Some(site) = headers.get("sec-fetch-site") {
        return site == "same-origin";
    }

    let Some(host) = headers.get(header::HOST).and_then(|host| host.to_str().ok()) else { return false };
    let Ok(origin) = origin.to_str() else { return false };
    let Some((scheme, authority)) = origin.split_once("://") else { return false };
    without_default_port(scheme, host).eq_ignore_ascii_case(authority)
}

/// Browsers omit the port if it is the scheme's default. Some proxies add it.
pub(crate) fn without_default_port<'a>(scheme: &str, authority: &'a str) -> &'a str {
    let port = if scheme == "https" { ":443" } else { ":80" };
    authority.strip_suffix(port).unwrap_or(authority)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(pairs: &[(&'static str, &'static str)]) -> HeaderMap {
        pairs.iter().map(|(name, value)| (name.parse().unwrap(), HeaderValue::from_static(value))).collect()
    }

    #[test]
    fn a_page_is_compared_with_the_host_unless_the_browser_tells() {
        let is_own = |origin, pairs: &[_]| is_own_page(&HeaderValue::from_static(origin), &headers(pairs));
        assert!(is_own("http://shop.example:8080", &[("host", "Shop.example:8080")]));
        assert!(is_own("https://shop.example", &[("host", "shop.example:443")]));
        assert!(!is_own("https://shop.example", &[("host", "shop.example:8080")]));
        assert!(!is_own("https://shop.example", &[]));
        assert!(!is_own("null", &[("host", "null")]));
        // A proxy has changed `Host`.
        assert!(is_own("https://shop.example", &[("host", "10.0.0.1"), ("sec-fetch-site", "same-origin")]));
        // A page without encryption may have been changed on its way.
        assert!(!is_own(
            "http://shop.example",
            &[("host", "shop.example"), ("sec-fetch-site", "cross-site")]
        ));
    }
}
