//! Where a database is: `postgres://USER:PASSWORD@HOST:PORT/DATABASE?PARAMETER=VALUE`.

use std::{
    fmt,
    path::{Path, PathBuf},
    str::FromStr,
};

use crate::{dialect::Dialect, table::Table, tls::TlsMode};

/// Where a database is. Its texts omit the password.
#[derive(Clone, PartialEq, Eq)]
pub enum DatabaseUrl {
    /// `sqlite:PATH`, or only the path.
    Sqlite(PathBuf),
    /// `postgres://USER@HOST/DATABASE`. Parameters: `schema`, `sslmode`, `sslrootcert` and those of libpq.
    Postgres(Address),
    /// `mysql://USER@HOST/DATABASE` or `mariadb://…`. Parameters: `prefix`, `sslmode`, `sslrootcert`.
    Mysql(Address),
}

impl FromStr for DatabaseUrl {
    type Err = String;

    fn from_str(text: &str) -> Result<DatabaseUrl, String> {
        let scheme = text.split_once("://").map(|(scheme, _)| scheme);
        Ok(match scheme {
            Some("postgres" | "postgresql") => DatabaseUrl::Postgres(Address::parse(text, "schema")?),
            Some("mysql" | "mariadb") => DatabaseUrl::Mysql(Address::parse(text, "prefix")?),
            Some(other) if other != "sqlite" => {
                return Err(format!(
                    "{other}:// is not supported: use sqlite:PATH, postgres://USER@HOST/DATABASE or \
                     mysql://USER@HOST/DATABASE"
                ));
            }
            _ => {
                let path = text.strip_prefix("sqlite://").or_else(|| text.strip_prefix("sqlite:"));
                let path = path.unwrap_or(text);
                // SQLite would keep these databases in memory, and lose them.
                if path.is_empty() || path == ":memory:" {
                    return Err(format!("{text:?} names no file: use sqlite:PATH"));
                }
                DatabaseUrl::Sqlite(path.into())
            }
        })
    }
}

impl DatabaseUrl {
    /// What the database understands. MariaDB is not known before a connection, and counts as MySQL.
    pub fn dialect(&self) -> Dialect {
        match self {
            DatabaseUrl::Sqlite(_) => Dialect::Sqlite,
            DatabaseUrl::Postgres(_) => Dialect::Postgres,
            DatabaseUrl::Mysql(_) => Dialect::Mysql,
        }
    }

    /// A table of Dibs: in the schema of the URL, or with its prefix.
    pub fn own_table(&self, name: &str) -> Table {
        match self {
            DatabaseUrl::Sqlite(_) => Table { schema: None, name: name.to_owned() },
            DatabaseUrl::Postgres(address) => {
                Table { schema: Some(address.schema().to_owned()), name: name.to_owned() }
            }
            DatabaseUrl::Mysql(address) => {
                let prefix = address.namespace.as_deref().unwrap_or_default();
                Table { schema: None, name: format!("{prefix}{name}") }
            }
        }
    }

    /// A table of any application: `TABLE` or `SCHEMA.TABLE`. In PostgreSQL, the default is the schema of the URL.
    pub fn table(&self, name: &str) -> Table {
        let Table { schema, name } = Table::parse(name);
        Table { schema: schema.or_else(|| self.own_table("").schema), name }
    }
}

impl fmt::Display for DatabaseUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DatabaseUrl::Sqlite(path) => path.display().fmt(f),
            DatabaseUrl::Postgres(address) | DatabaseUrl::Mysql(address) => address.fmt(f),
        }
    }
}

impl fmt::Debug for DatabaseUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Address of a database server. It can contain a password, which its texts omit.
#[derive(Clone, PartialEq, Eq)]
pub struct Address {
    /// The address for the driver, without the parameters below.
    url: String,
    /// The chosen schema, or the prefix of the tables.
    namespace: Option<String>,
    tls: TlsMode,
    root_certificates: Option<PathBuf>,
}

impl Address {
    /// Takes the parameters out that the drivers do not know or treat differently.
    ///
    /// `namespace` is the parameter for the place of the tables: `schema` or `prefix`.
    fn parse(text: &str, namespace: &str) -> Result<Address, String> {
        let (url, query) = text.split_once('?').unwrap_or((text, ""));
        let host = host_of(url);
        if !host.is_ascii() {
            return Err(format!(
                "the host name {host} has letters that are not ASCII. Write it in the form that begins with xn--, which \
                 the command `idn {host}` prints"
            ));
        }
        let mut tls = if is_loopback(url) { TlsMode::Disable } else { TlsMode::Prefer };
        let (mut place, mut root_certificates, mut others) = (None, None, Vec::new());
        for parameter in query.split('&').filter(|parameter| !parameter.is_empty()) {
            let (name, value) = parameter.split_once('=').unwrap_or((parameter, ""));
            match name {
                "sslmode" | "ssl-mode" => {
                    tls = TlsMode::parse(value).ok_or_else(|| {
                        format!("{name} is one of disable, prefer, require, verify-ca and verify-full")
                    })?;
                }
                "sslrootcert" | "ssl-ca" => root_certificates = Some(value.into()),
                "password" => {
                    return Err("the password belongs before the host: USER:PASSWORD@HOST".to_owned());
                }
                name if name == namespace => {
                    let is_valid = |c: char| c.is_ascii_alphanumeric() || c == '_';
                    if value.is_empty() || value.len() > 32 || !value.chars().all(is_valid) {
                        return Err(format!("{name} has up to 32 letters, digits and '_'"));
                    }
                    place = Some(value.to_owned());
                }
                _ => others.push(parameter),
            }
        }
        let query = if others.is_empty() { String::new() } else { format!("?{}", others.join("&")) };
        Ok(Address { url: format!("{url}{query}"), namespace: place, tls, root_certificates })
    }

    pub(crate) fn url(&self) -> &str {
        &self.url
    }

    /// PostgreSQL's schema for the tables of Dibs.
    pub(crate) fn schema(&self) -> &str {
        self.namespace.as_deref().unwrap_or("public")
    }

    pub(crate) fn tls(&self) -> TlsMode {
        self.tls
    }

    /// PEM file with the certificates of trusted authorities.
    pub(crate) fn root_certificates(&self) -> Option<&Path> {
        self.root_certificates.as_deref()
    }
}

/// The address without password and parameters.
impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The password goes first, because it can contain '?' if it was not encoded.
        f.write_str(without_password(&self.url).split('?').next().unwrap_or_default())
    }
}

impl fmt::Debug for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Removes the password from a URL.
pub fn without_password(url: &str) -> String {
    let (scheme, rest) = url.split_once("://").map_or(("", url), |(scheme, rest)| (scheme, rest));
    // A password can contain '@' and '/' if it was not encoded.
    match rest.rsplit_once('@') {
        Some((user, host)) => {
            format!("{scheme}://{}@{host}", user.split(':').next().unwrap_or_default())
        }
        None => url.to_owned(),
    }
}

fn is_loopback(url: &str) -> bool {
    let host = host_of(url);
    ["localhost", "127.0.0.1", "[::1]"]
        .iter()
        .any(|name| host.strip_prefix(name).is_some_and(|port| port.is_empty() || port.starts_with(':')))
}

/// Host and port.
fn host_of(url: &str) -> &str {
    let authority = url.split_once("://").map_or(url, |(_, rest)| rest);
    let host = authority.rsplit_once('@').map_or(authority, |(_, host)| host);
    host.split('/').next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_parameters_are_removed_and_the_password_is_never_shown() {
        let text = "postgres://dibs:se:c@ret@db.example:5433/shop?schema=dibs&sslmode=verify-full&\
                    sslrootcert=/etc/ca.pem&connect_timeout=3";
        let address = Address::parse(text, "schema").unwrap();
        assert_eq!(address.url(), "postgres://dibs:se:c@ret@db.example:5433/shop?connect_timeout=3");
        assert_eq!((address.schema(), address.tls()), ("dibs", TlsMode::VerifyFull));
        assert_eq!(address.root_certificates(), Some(Path::new("/etc/ca.pem")));
        assert_eq!(format!("{address} {address:?}"), ["postgres://dibs@db.example:5433/shop"; 2].join(" "));
        let address = Address::parse("postgres://dibs:se?cret@db.example/shop", "schema").unwrap();
        assert_eq!(address.to_string(), "postgres://dibs@db.example/shop");
    }

    #[test]
    fn only_loopback_addresses_default_to_no_tls() {
        let tls = |url: &str| Address::parse(url, "schema").unwrap().tls();
        for url in ["mysql://u@localhost/d", "mysql://127.0.0.1:3306/d", "postgres://u:p@[::1]:5432/d"] {
            assert_eq!(tls(url), TlsMode::Disable, "{url}");
        }
        for url in ["mysql://u@localhost.example/d", "postgres://10.0.0.1/d"] {
            assert_eq!(tls(url), TlsMode::Prefer, "{url}");
        }
    }

    #[test]
    fn tables_of_dibs_are_in_the_schema_or_have_the_prefix() {
        let table = |url: &str| url.parse::<DatabaseUrl>().unwrap().own_table("outbox");
        assert_eq!(table("postgres://h/d"), Table::parse("public.outbox"));
        assert_eq!(table("postgres://h/d?schema=dibs"), Table::parse("dibs.outbox"));
        assert_eq!(table("mysql://h/d?prefix=dibs_"), Table::parse("dibs_outbox"));
        assert_eq!(table("sqlite:ledger.db"), Table::parse("outbox"));
    }

    #[test]
    fn a_host_name_is_written_in_ascii() {
        for host in ["db.example", "xn--9t4b11yi5a.example", "10.0.0.1:3306", "[::1]"] {
            for scheme in ["mysql", "postgres"] {
                let url: DatabaseUrl = format!("{scheme}://김:비밀@{host}/쿠폰").parse().unwrap();
                assert_eq!(url.check(), Ok(()), "{url}");
            }
        }
        let error = "mysql://u:secret@한국.example/d".parse::<DatabaseUrl>().unwrap_err();
        assert!(error.contains("xn--") && !error.contains("secret"), "{error}");
    }

    #[test]
    fn a_file_of_sqlite_has_a_name() {
        for text in ["", "sqlite:", "sqlite://", ":memory:", "sqlite::memory:"] {
            assert!(text.parse::<DatabaseUrl>().unwrap_err().contains("names no file"), "{text}");
        }
    }

    #[test]
    fn invalid_parameters_are_errors() {
        for query in ["schema=a.b", "schema=", "sslmode=yes"] {
            assert!(Address::parse(&format!("postgres://h/d?{query}"), "schema").is_err(), "{query}");
        }
    }
}
