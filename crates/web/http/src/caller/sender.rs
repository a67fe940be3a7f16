//! Whether a request comes from where the server's settings assume.

use std::net::IpAddr;

use hyper::{HeaderMap, Request, header, http::uri::Authority};
use ipnet::IpNet;

use super::user::UserSource;
use crate::{
    App,
    wire::{extract::Peer, problem::Problem},
};

/// The headers that reverse proxies add: those of RFC 7239 and RFC 9110, and their predecessors.
const FORWARDING_HEADERS: [&str; 6] =
    ["forwarded", "via", "x-forwarded-for", "x-forwarded-host", "x-forwarded-proto", "x-real-ip"];

/// A load balancer that got no response here would hide the rejection of all other requests.
const HEALTH_CHECKS: [&str; 2] = ["/healthz", "/readyz"];

impl App {
    /// Rejects a request that the server would trust for the wrong reason.
    pub(crate) fn check_sender<B>(&self, peer: Peer, request: &Request<B>) -> Result<(), Problem> {
        let headers = request.headers();
        if !self.has_keys() && !is_local(headers) && !HEALTH_CHECKS.contains(&request.uri().path()) {
            return Err(Problem::key_required().detail(
                "this server has no API key, so it serves only localhost, and nothing behind a reverse proxy. Start it with \
                 --admin-key (or DIBS_ADMIN_KEY)",
            ));
        }

        check_user_header(&self.users, &self.trusted_proxies, peer, headers)
    }
}

/// Rejects the header that names the user, unless it comes from this machine or from one of `proxies`.
fn check_user_header(
    users: &UserSource,
    proxies: &[IpNet],
    peer: Peer,
    headers: &HeaderMap,
) -> Result<(), Problem> {
    let UserSource::Header(name) = users else { return Ok(()) };
    let address = peer.0.to_canonical();
    let is_trusted = address.is_loopback() || proxies.iter().any(|network| network.contains(&address));
    if is_trusted || !headers.contains_key(name) {
        return Ok(());
    }
    Err(Problem::unauthorized(format!(
        "only a reverse proxy may set the header {name}. If {address} is yours, add it to --trusted-proxies"
    )))
}

/// Whether a request to a loopback address was meant for this machine, and has passed no reverse proxy.
///
/// `Host` also exposes DNS rebinding, where another site lets its own name point here.
fn is_local(headers: &HeaderMap) -> bool {
    let authority = headers.get(header::HOST).and_then(|host| Authority::try_from(host.as_bytes()).ok());
    authority.is_some_and(|authority| is_loopback(authority.host()))
        && !FORWARDING_HEADERS.iter().any(|name| headers.contains_key(*name))
}

/// RFC 6761 reserves the names below `localhost` too.
fn is_loopback(host: &str) -> bool {
    match host.trim_matches(['[', ']']).parse::<IpAddr>() {
        Ok(address) => address.to_canonical().is_loopback(),
        Err(_) => host.rsplit('.').next().is_some_and(|label| label.eq_ignore_ascii_case("localhost")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_user_header_counts_only_from_loopback_and_listed_proxies() {
        let users = UserSource::Header(header::FROM);
        let proxies = ["192.0.2.0/28".parse().unwrap()];
        let passes = |peer: &str, name| {
            let headers = HeaderMap::from_iter([(name, "kim".parse().unwrap())]);
            check_user_header(&users, &proxies, Peer(peer.parse().unwrap()), &headers).is_ok()
        };
        for peer in ["127.0.0.1", "::1", "192.0.2.7", "::ffff:192.0.2.7"] {
            assert!(passes(peer, header::FROM), "{peer}");
        }
        assert!(!passes("192.0.2.16", header::FROM));
        assert!(passes("192.0.2.16", header::AUTHORIZATION));
    }

    #[test]
    fn only_the_names_of_loopback_are_local() {
        let local = |host: &str| is_local(&HeaderMap::from_iter([(header::HOST, host.parse().unwrap())]));
        for host in ["localhost:8080", "LOCALHOST", "dibs.localhost", "127.0.0.1:8080", "[::1]:8080", "[::1]"]
        {
            assert!(local(host), "{host}");
        }
        for host in ["dibs.example", "localhost.example:80", "127.0.0.1.example", "192.0.2.7:8080", ""] {
            assert!(!local(host), "{host}");
        }
    }
}
