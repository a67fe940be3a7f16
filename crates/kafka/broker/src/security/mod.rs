//! Authentication (TLS, SASL) and authorization (access control lists).

pub(crate) mod acl;
pub(crate) mod sasl;
pub(crate) mod scram;
pub(crate) mod tls;
pub(crate) mod users;

/// Security protocol of a listener.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Protocol {
    /// Whether connections are encrypted (`SSL`, `SASL_SSL`).
    pub tls: bool,
    /// Whether clients must authenticate with SASL (`SASL_PLAINTEXT`, `SASL_SSL`).
    pub sasl: bool,
}

impl Protocol {
    /// Parses Kafka's name of a protocol.
    pub(crate) fn parse(name: &str) -> Option<Protocol> {
        let (tls, sasl) = match name {
            "PLAINTEXT" => (false, false),
            "SSL" => (true, false),
            "SASL_PLAINTEXT" => (false, true),
            "SASL_SSL" => (true, true),
            _ => return None,
        };
        Some(Protocol { tls, sasl })
    }
}

/// Principal of connections on listeners without authentication.
pub(crate) const ANONYMOUS: &str = "User:ANONYMOUS";
