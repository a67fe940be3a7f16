//! Where events are published.

use std::path::{Path, PathBuf};

use anyhow::bail;
use dibs_relay::{RecordKey, Target, WebhookSecret, WebhookTarget};

use super::ServerSettings;
use crate::text_file;

/// Where `dibs serve` publishes its events.
#[derive(Clone, Debug)]
pub(crate) struct EventsConfig {
    /// A topic, or the URL of a webhook.
    pub(crate) to: String,
    pub(crate) key: RecordKey,
    pub(crate) webhook_secret_file: Option<PathBuf>,
    pub(crate) webhook_ca_file: Option<PathBuf>,
}

/// Returns where events are published. `None` if they stay in the outbox.
pub(super) fn config(settings: &ServerSettings) -> anyhow::Result<Option<EventsConfig>> {
    let key = match settings.event_key.as_deref() {
        Some("campaign") => RecordKey::Field("campaign".into()),
        Some("user") | None => RecordKey::Aggregate,
        Some(other) => bail!("--event-key {other:?} must be user or campaign"),
    };
    let to = settings.events.clone().expect("has a default");
    let (webhook_secret_file, webhook_ca_file) =
        (settings.webhook_secret_file.clone(), settings.webhook_ca_file.clone());
    if is_webhook(&to) {
        webhook(&to, webhook_secret_file.as_deref(), webhook_ca_file.as_deref())?;
    }
    Ok((to != "off").then_some(EventsConfig { to, key, webhook_secret_file, webhook_ca_file }))
}

/// Whether events go to an HTTP endpoint.
pub fn is_webhook(to: &str) -> bool {
    to.starts_with("https://") || to.starts_with("http://")
}

/// Prepares a webhook. `authorities` has CA certificates to trust in addition to the system's.
pub fn webhook(url: &str, secret: Option<&Path>, authorities: Option<&Path>) -> anyhow::Result<Target> {
    let Some(file) = secret else {
        bail!(
            "a webhook needs a secret for its signatures: echo whsec_$(openssl rand -base64 32) > FILE, and \
             --webhook-secret-file FILE"
        )
    };
    let secret = WebhookSecret::parse(&text_file::read_secret("--webhook-secret-file", file)?)
        .map_err(anyhow::Error::msg)?;
    Ok(Target::Webhook(WebhookTarget::new(url, secret, authorities).map_err(anyhow::Error::msg)?))
}
