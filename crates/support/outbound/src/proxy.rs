//! Which proxy a URL uses. The variables have no standard, so Dibs follows curl:
//! <https://everything.curl.dev/usingcurl/proxies/env.html>
//!
//! ureq reads them too, but it takes the first one for all schemes, and knows no networks in `NO_PROXY`.

use std::net::IpAddr;

use ureq::{Proxy, ProxyProtocol};

use crate::CallError;

/// Returns the proxy for a host, and the variable that names it. `variable` reads the environment.
pub(crate) fn select(
    has_tls: bool,
    host: &str,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<Option<(Proxy, &'static str)>, CallError> {
    // The value and the name of the first of these variables that is set.
    let first = |names: &[&'static str]| {
        names.iter().find_map(|name| Some((variable(name).filter(|value| !value.is_empty())?, *name)))
    };

    let host = normalize(host);
    let (exceptions, _) = first(&["no_proxy", "NO_PROXY"]).unwrap_or_default();
    let mut exceptions = exceptions.split([',', ' ', '\t']).filter(|entry| !entry.is_empty());
    if is_loopback(&host) || exceptions.any(|entry| matches(entry, &host)) {
        return Ok(None);
    }

    // curl ignores HTTP_PROXY, because a request can set it in a CGI program. Dibs is none.
    let own = if has_tls { ["https_proxy", "HTTPS_PROXY"] } else { ["http_proxy", "HTTP_PROXY"] };
    let Some((url, name)) = first(&own).or_else(|| first(&["all_proxy", "ALL_PROXY"])) else {
        return Ok(None);
    };
    match Proxy::new(url.trim()).and_then(|proxy| with_tunnel(&proxy)) {
        Ok(proxy) if matches!(proxy.protocol(), ProxyProtocol::Http | ProxyProtocol::Https) => {
            Ok(Some((proxy, name)))
        }
        // The value may contain a password.
        _ => Err(CallError::Config(format!(
            "{name} is not the URL of an HTTP proxy, and Dibs does not support SOCKS. Set it to \
             http://USER:PASSWORD@HOST:PORT, or add {host} to NO_PROXY"
        ))),
    }
}

/// Makes the proxy tunnel `http://` URLs too. Otherwise its own responses would look like the server's.
fn with_tunnel(proxy: &Proxy) -> Result<Proxy, ureq::Error> {
    let mut builder = Proxy::builder(proxy.protocol()).host(proxy.host()).port(proxy.port());
    if let Some(username) = proxy.username() {
        builder = builder.username(username);
    }
    if let Some(password) = proxy.password() {
        builder = builder.password(password);
    }
    builder.force_tunnel(true).build()
}

/// Lower case, without the brackets of IPv6 and without a dot at the end.
fn normalize(host: &str) -> String {
    host.trim_end_matches('.').replace(['[', ']'], "").to_ascii_lowercase()
}

/// Whether a URL names this machine.
pub fn is_on_this_machine(url: &str) -> bool {
    url.parse::<ureq::http::Uri>()
        .is_ok_and(|url| url.host().is_some_and(|host| is_loopback(&normalize(host))))
}

/// A proxy would take these for its own machine.
fn is_loopback(host: &str) -> bool {
    let address = host.parse::<IpAddr>().map(|address| address.to_canonical());
    host == "localhost" || address.is_ok_and(|address| address.is_loopback() || address.is_unspecified())
}

/// Whether an entry of `NO_PROXY` names the host.
fn matches(entry: &str, host: &str) -> bool {
    let entry = normalize(entry);
    // Beyond `*` alone, curl has no wildcards. Many lists have `*.example.com` or `10.*`, because other
    // programs do.
    if let Some(end) = entry.strip_prefix('*') {
        return host.ends_with(end);
    }
    if let Some(start) = entry.strip_suffix('*') {
        return host.starts_with(start);
    }
    match host.parse() {
        Ok(address) => is_in_network(address, &entry).unwrap_or(false),
        Err(_) => host
            .strip_suffix(entry.trim_start_matches('.'))
            .is_some_and(|subdomain| subdomain.is_empty() || subdomain.ends_with('.')),
    }
}

/// `None` if `network` is neither an address nor `ADDRESS/BITS` of the same family.
fn is_in_network(address: IpAddr, network: &str) -> Option<bool> {
    let (network, bits) =
        network.split_once('/').map_or((network, None), |(start, bits)| (start, Some(bits)));
    let (equal_bits, width) = match (address, network.parse().ok()?) {
        (IpAddr::V4(one), IpAddr::V4(other)) => ((one.to_bits() ^ other.to_bits()).leading_zeros(), 32),
        (IpAddr::V6(one), IpAddr::V6(other)) => ((one.to_bits() ^ other.to_bits()).leading_zeros(), 128),
        _ => return None,
    };
    Some(equal_bits >= bits.map_or(Ok(width), str::parse).ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PROXY: &str = "http://proxy.example:3128";

    /// The variable whose proxy is used.
    fn selected(
        has_tls: bool,
        host: &str,
        variables: &[(&str, &str)],
    ) -> Result<Option<&'static str>, CallError> {
        let variable = |name: &str| {
            variables.iter().find(|(other, _)| *other == name).map(|(_, value)| value.to_string())
        };
        Ok(select(has_tls, host, variable)?.map(|(_, name)| name))
    }

    #[test]
    fn each_scheme_has_its_own_variable() {
        for (names, for_http, for_https) in [
            (&["HTTPS_PROXY"][..], None, Some("HTTPS_PROXY")),
            (&["HTTP_PROXY"], Some("HTTP_PROXY"), None),
            (&["ALL_PROXY", "HTTPS_PROXY"], Some("ALL_PROXY"), Some("HTTPS_PROXY")),
            (&["ALL_PROXY", "all_proxy", "HTTP_PROXY", "http_proxy"], Some("http_proxy"), Some("all_proxy")),
            (&["HTTPS_PROXY", "https_proxy"], None, Some("https_proxy")),
        ] {
            let variables: Vec<_> = names.iter().map(|name| (*name, PROXY)).collect();
            assert_eq!(selected(false, "shop.example", &variables).unwrap(), for_http, "{names:?}");
            assert_eq!(selected(true, "shop.example", &variables).unwrap(), for_https, "{names:?}");
        }
    }

    #[test]
    fn an_empty_variable_is_not_set() {
        let variables = [("https_proxy", ""), ("HTTPS_PROXY", "proxy.example:3128"), ("no_proxy", "")];
        assert_eq!(selected(true, "shop.example", &variables).unwrap(), Some("HTTPS_PROXY"));
    }

    #[test]
    fn loopback_never_uses_a_proxy() {
        for host in ["localhost", "LOCALHOST.", "127.0.0.1", "127.8.9.1", "[::1]", "0.0.0.0"] {
            assert_eq!(selected(false, host, &[("ALL_PROXY", PROXY)]).unwrap(), None, "{host}");
        }
    }

    #[test]
    fn no_proxy_names_domains_addresses_and_networks() {
        for (list, host, is_direct) in [
            ("*", "shop.example", true),
            ("shop.example", "shop.example", true),
            ("shop.example", "api.Shop.example.", true),
            (".shop.example", "shop.example", true),
            ("shop.example", "myshop.example", false),
            ("a.example, b.example c.example,,", "b.example", true),
            ("a.example,,.", "b.example", false),
            ("*.shop.example", "api.shop.example", true),
            ("192.0.*", "192.0.2.7", true),
            ("192.0.2.7", "192.0.2.7", true),
            ("2.7", "192.0.2.7", false),
            ("192.0.2.0/25", "192.0.2.127", true),
            ("192.0.2.0/25", "192.0.2.128", false),
            ("192.0.2.7/33", "192.0.2.7", false),
            ("2001:db8::/32", "[2001:DB8::7]", true),
            ("2001:db8::1", "[2001:db8::7]", false),
        ] {
            for name in ["no_proxy", "NO_PROXY"] {
                let proxy = selected(true, host, &[("HTTPS_PROXY", PROXY), (name, list)]).unwrap();
                assert_eq!(proxy.is_none(), is_direct, "{host} with {name}={list}");
            }
        }
    }

    #[test]
    fn an_unusable_proxy_is_reported_without_its_password() {
        for url in ["socks5://kim:secret@proxy.example", "http://kim:secret word@proxy.example"] {
            let error = selected(true, "shop.example", &[("ALL_PROXY", url)]).unwrap_err().to_string();
            assert!(error.contains("ALL_PROXY") && !error.contains("secret"), "{error}");
        }
    }
}
