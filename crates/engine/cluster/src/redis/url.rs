//! The URL of Redis: `redis://USER:PASSWORD@HOST:PORT/DATABASE`. `rediss` uses TLS, and `valkey` means the
//! same as `redis`.
//!
//! `redis-cluster` names a node of a cluster, and `redis-sentinel` a sentinel of the master
//! `sentinelServiceName`. `node=HOST:PORT` adds others. Sentinels get the same login as the master, unless
//! there is a `sentinelPassword`.

use std::fmt;

use percent_encoding::percent_decode_str;
use url::{Host, ParseError, Url};

use crate::GateUrlError;

/// Where Redis is, and how to log in.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct RedisUrl {
    pub(super) has_tls: bool,
    /// The server, the known nodes of a cluster, or the known sentinels. Never empty.
    pub(super) servers: Vec<Server>,
    /// The name by which the sentinels know the master. `None` if the servers are no sentinels.
    pub(super) master: Option<String>,
    pub(super) sentinel_login: Option<Login>,
    pub(super) login: Option<Login>,
    pub(super) database: Option<u32>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Server {
    pub(super) host: String,
    pub(super) port: u16,
}

#[derive(Clone, PartialEq, Eq)]
pub(super) struct Login {
    pub(super) user: Option<String>,
    pub(super) password: String,
}

/// Omits the password.
impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Login({:?})", self.user)
    }
}

impl RedisUrl {
    /// Parses a URL. Errors never quote it, because any part of it may belong to a password that was not
    /// encoded.
    pub(super) fn parse(text: &str) -> Result<RedisUrl, GateUrlError> {
        let url = Url::parse(text.trim()).map_err(|error| match error {
            ParseError::RelativeUrlWithoutBase => GateUrlError::Scheme,
            _ => GateUrlError::Address,
        })?;
        let scheme = url.scheme().replace("valkey", "redis");
        let (scheme, kind) = scheme.split_once('-').unwrap_or((&scheme, ""));
        if !["redis", "rediss"].contains(&scheme) || !["", "cluster", "sentinel"].contains(&kind) {
            return Err(GateUrlError::Scheme);
        }
        let default_port = if kind == "sentinel" { 26379 } else { 6379 };

        let login = Login::new(decode(url.username())?, decode(url.password().unwrap_or_default())?);
        let mut servers = vec![Server::of(&url, default_port)?];
        let mut master = None;
        let mut sentinel_user = String::new();
        let mut sentinel_password = None;
        for (name, value) in url.query_pairs() {
            let value = value.into_owned();
            match &*name {
                "node" if !kind.is_empty() => {
                    let node = Url::parse(&format!("redis://{value}")).or(Err(GateUrlError::Address))?;
                    servers.push(Server::of(&node, default_port)?);
                }
                "sentinelServiceName" if kind == "sentinel" && master.is_none() => master = Some(value),
                "sentinelUsername" => sentinel_user = value,
                "sentinelPassword" => sentinel_password = Some(value),
                _ => {}
            }
        }
        if kind == "sentinel" && master.is_none() {
            return Err(GateUrlError::MissingMaster);
        }

        let sentinel_login = match sentinel_password {
            Some(password) => Login::new(sentinel_user, password),
            None => login.clone(),
        };

        // A cluster has only one database.
        let path = url.path().trim_start_matches('/');
        let database = if path.is_empty() || kind == "cluster" {
            None
        } else {
            Some(path.parse().map_err(|_| GateUrlError::Database)?)
        };
        Ok(RedisUrl { has_tls: scheme == "rediss", servers, master, sentinel_login, login, database })
    }
}

impl Server {
    fn of(url: &Url, default_port: u16) -> Result<Server, GateUrlError> {
        let host = match url.host().ok_or(GateUrlError::Address)? {
            // Without its brackets.
            Host::Ipv6(address) => address.to_string(),
            host => host.to_string(),
        };
        Ok(Server { host, port: url.port().unwrap_or(default_port) })
    }
}

impl Login {
    /// `None` without a password, because Redis then needs no login.
    fn new(user: String, password: String) -> Option<Login> {
        let user = Some(user).filter(|user| !user.is_empty());
        (!password.is_empty()).then_some(Login { user, password })
    }
}

fn decode(text: &str) -> Result<String, GateUrlError> {
    let text = percent_decode_str(text).decode_utf8().map_err(|_| GateUrlError::Encoding)?;
    Ok(text.into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn server(host: &str, port: u16) -> Server {
        Server { host: host.to_owned(), port }
    }

    fn login(user: &str, password: &str) -> Option<Login> {
        Login::new(user.to_owned(), password.to_owned())
    }

    /// `redis://HOST`
    fn plain(host: &str, port: u16) -> RedisUrl {
        RedisUrl {
            has_tls: false,
            servers: vec![server(host, port)],
            master: None,
            sentinel_login: None,
            login: None,
            database: None,
        }
    }

    #[test]
    fn urls_of_one_server() {
        let with_login = |user, password| {
            let login = login(user, password);
            RedisUrl { sentinel_login: login.clone(), login, ..plain("r.example", 6379) }
        };
        for (text, expected) in [
            ("redis://r.example", plain("r.example", 6379)),
            ("valkey://r.example:7000/", plain("r.example", 7000)),
            ("REDISS://r.example", RedisUrl { has_tls: true, ..plain("r.example", 6379) }),
            ("valkeys://[::1]:7000", RedisUrl { has_tls: true, ..plain("::1", 7000) }),
            ("redis://[::1]/3", RedisUrl { database: Some(3), ..plain("::1", 6379) }),
            (
                "redis://r.example/1?node=b:1&x=y#z",
                RedisUrl { database: Some(1), ..plain("r.example", 6379) },
            ),
            ("redis://dibs:p%40s+s@r.example", with_login("dibs", "p@s+s")),
            ("redis://:p@s:s@r.example", with_login("", "p@s:s")),
            ("redis://dibs@r.example", with_login("", "")),
        ] {
            assert_eq!(RedisUrl::parse(text).unwrap(), expected, "{text}");
        }
    }

    #[test]
    fn urls_of_clusters_and_sentinels() {
        let servers = vec![server("a", 7000), server("b", 7001)];
        let cluster = RedisUrl { servers, ..plain("a", 7000) };
        assert_eq!(RedisUrl::parse("redis-cluster://a:7000/1?node=b:7001").unwrap(), cluster);

        let sentinels = RedisUrl {
            has_tls: true,
            servers: vec![server("a", 26379), server("b", 7001)],
            master: Some("my gate".to_owned()),
            sentinel_login: login("u", "p"),
            login: login("u", "p"),
            database: Some(2),
        };
        let text = "rediss-sentinel://u:p@a/2?node=b:7001&sentinelServiceName=my+gate";
        assert_eq!(RedisUrl::parse(text).unwrap(), sentinels);
        let text = format!("{text}&sentinelUsername=s&sentinelPassword=%26");
        assert_eq!(RedisUrl::parse(&text).unwrap().sentinel_login, login("s", "&"));
        assert_eq!(RedisUrl::parse(&format!("{text}&sentinelPassword=")).unwrap().sentinel_login, None);
    }

    #[test]
    fn errors_and_debug_texts_omit_the_password() {
        for text in [
            "secret",
            "redis:secret@host",
            "http://:secret@host",
            "redis://",
            "redis://:secret@",
            "redis://:secret@host:port",
            "redis://:secret@host/name",
            "redis://user:secret/1@host",
            "redis://user:secret?1@host",
            "redis://:secret%FF@host",
            "redis-sentinel://:secret@host",
            "redis-cluster://host?node=secret:port",
        ] {
            let error = RedisUrl::parse(text).unwrap_err().to_string();
            assert!(!error.contains("secret"), "{text}: {error}");
        }
        let url = RedisUrl::parse("redis://user:secret@host").unwrap();
        assert!(!format!("{url:?}").contains("secret"));
    }
}
