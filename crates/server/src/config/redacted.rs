//! Types for settings that may contain secrets. Debug output and serialization never include the secret.

use std::fmt;

use anyhow::anyhow;
use dibs_sql::{DatabaseUrl as LedgerUrl, without_password};
use serde::{Deserialize, Serialize, Serializer};

/// Printed instead of a secret.
const PLACEHOLDER: &str = "(set, not shown)";

/// A secret text. Only `reveal` returns it.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(transparent)]
pub struct Redacted(String);

impl Redacted {
    pub(crate) fn reveal(&self) -> &str {
        &self.0
    }
}

impl From<String> for Redacted {
    fn from(text: String) -> Redacted {
        Redacted(text)
    }
}

impl fmt::Debug for Redacted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(PLACEHOLDER)
    }
}

impl Serialize for Redacted {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(PLACEHOLDER)
    }
}

/// A Kafka setting as `NAME=VALUE`. Its output omits the value if the name suggests a secret.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(transparent)]
pub struct KafkaSetting(String);

impl KafkaSetting {
    pub(crate) fn is_secret(&self) -> bool {
        self.0.split_once('=').is_none_or(|(name, _)| is_secret_name(name))
    }

    fn redacted(&self) -> String {
        match self.0.split_once('=') {
            Some((name, _)) if self.is_secret() => format!("{name}={PLACEHOLDER}"),
            Some(_) => self.0.clone(),
            // Without a `=`, any part of the text may be the secret.
            None => PLACEHOLDER.to_owned(),
        }
    }
}

/// URL of a ledger. Its output omits the password.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(transparent)]
pub struct LedgerSetting(String);

impl LedgerSetting {
    pub(crate) fn reveal(&self) -> &str {
        &self.0
    }

    /// Whether it has a password, in its login or as a parameter.
    pub(crate) fn has_password(&self) -> bool {
        let login = self.0.split_once("://").and_then(|(_, rest)| rest.rsplit_once('@'));
        login.is_some_and(|(login, _)| login.contains(':')) || self.0.contains("password")
    }

    /// Returns the parsed URL. Its parameters are valid.
    pub(crate) fn url(&self) -> anyhow::Result<LedgerUrl> {
        let url: Result<LedgerUrl, String> = self.0.parse();
        let checked = url.and_then(|url| url.check().map(|()| url));
        checked.map_err(|error| anyhow!("--ledger {}: {error}", without_password(&self.0)))
    }
}

impl From<String> for LedgerSetting {
    fn from(text: String) -> LedgerSetting {
        LedgerSetting(text)
    }
}

impl fmt::Debug for LedgerSetting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&without_password(&self.0))
    }
}

impl Serialize for LedgerSetting {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&without_password(&self.0))
    }
}

/// Whether a Kafka setting with this name may contain a password or a private key.
pub(crate) fn is_secret_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    // "keystore" contains "key", but the location and type of a keystore are not secret.
    let key = name.replace("keystore.", "").replace("key.store", "").contains("key");
    key || ["password", "secret", "jaas", "credential", "token"].iter().any(|word| name.contains(word))
}

impl AsRef<str> for KafkaSetting {
    fn as_ref(&self) -> &str {
        &self.0
    }
}

impl From<String> for KafkaSetting {
    fn from(text: String) -> KafkaSetting {
        KafkaSetting(text)
    }
}

impl fmt::Debug for KafkaSetting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.redacted())
    }
}

impl Serialize for KafkaSetting {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.redacted())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kafka_settings_hide_only_secret_values() {
        for name in [
            "ssl.keystore.password",
            "ssl.key.password",
            "ssl.keystore.key",
            "listener.name.outside.plain.sasl.jaas.config",
            "SASL.JAAS.CONFIG",
            "delegation.token.secret.key",
        ] {
            assert!(is_secret_name(name), "{name}");
        }
        for name in ["ssl.keystore.location", "ssl.keystore.type", "num.partitions", "listeners"] {
            assert!(!is_secret_name(name), "{name}");
        }
        let debug = |text: &str| format!("{:?}", KafkaSetting::from(text.to_owned()));
        assert_eq!(debug("num.partitions=4"), "num.partitions=4");
        assert!(!debug("ssl.key.password=marker").contains("marker"));
        assert!(!debug("ssl.key.password marker").contains("marker"));
    }
}
