//! The files in the format of Kafka's `client.properties`.

use std::path::Path;

use anyhow::bail;
use dibs_client::Properties;

/// The settings in Confluent Cloud's client templates that do not apply to Dibs. It sets its own session
/// timeout, tries every address of a host, and uses no schema registry.
const IGNORED_PROPERTIES: [&str; 5] = [
    "basic.auth.credentials.source",
    "basic.auth.user.info",
    "client.dns.lookup",
    "schema.registry.url",
    "session.timeout.ms",
];

/// Reads the file of a flag. Without a file, there are no properties.
pub fn read_properties(flag: &str, file: Option<&Path>) -> anyhow::Result<Properties> {
    let text = file.map(|file| dibs_setting_file::read_secret(flag, file)).transpose()?;
    Properties::parse(&text.unwrap_or_default()).map_err(|error| anyhow::anyhow!("{flag}: {error}"))
}

/// Rejects the properties that are left after the client has taken its own.
pub(super) fn reject_unused(flag: &str, properties: &Properties) -> anyhow::Result<()> {
    match properties.names().find(|name| !IGNORED_PROPERTIES.contains(name)) {
        Some(name) => bail!("{flag}: {name} is not a setting that Dibs uses"),
        None => Ok(()),
    }
}
