//! Reloads the configuration of a running server.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dibs_flow::Flow;
use dibs_http::{App, UserSource, Verifier};
use dibs_log::folder::PROTECTIONS_FILE;

use crate::{
    config::{Config, ConfigSource, ServerConfig, ServerSettings},
    memory,
    protections::{self, KafkaAccess, Setup},
};

/// Settings that a reload applies. All others need a restart.
const RELOADABLE: [&str; 3] = ["admin_key", "issue_rate", "hold_ms"];
/// Settings that a reload applies if the server verified JWTs before the reload and still does.
const RELOADABLE_WITH_JWT: [&str; 8] = [
    "jwt_key",
    "jwt_hmac_secret_file",
    "jwt_hmac_secret_base64",
    "jwt_issuer",
    "jwt_audience",
    "jwt_user_claim",
    "jwt_issuer_users",
    "jwt_require",
];

/// Reads the configuration again and applies it to the running server.
pub(crate) struct ConfigReloader {
    source: ConfigSource,
    /// The settings at the start, with the changes that reloads have applied. Any other difference needs a
    /// restart.
    pub(crate) in_effect: ServerSettings,
    initial_kafka: BTreeMap<String, String>,
    kafka_access: KafkaAccess,
    pub(crate) jwt_verifier: Option<Arc<Verifier>>,
}

impl ConfigReloader {
    pub(crate) fn new(
        source: ConfigSource,
        settings: ServerSettings,
        config: &ServerConfig,
    ) -> ConfigReloader {
        let jwt_verifier =
            if let UserSource::Jwt(verifier) = &config.api.users { Some(verifier.clone()) } else { None };
        let initial_kafka = config.kafka_settings.iter().cloned().collect();
        let kafka_access = KafkaAccess::new(&config.kafka, &initial_kafka);
        ConfigReloader { source, in_effect: settings, initial_kafka, kafka_access, jwt_verifier }
    }

    fn setup(&self) -> Setup<'_> {
        Setup { settings: &self.in_effect, kafka: self.kafka_access }
    }

    /// Rejects a start that lacks a protection of an earlier one, or of the other nodes. Behind a load
    /// balancer, one such node exposes the whole cluster.
    pub(crate) fn check_protections(&self, flow: &Flow, is_log_in_database: bool) -> anyhow::Result<()> {
        if self.in_effect.drop_protections {
            return Ok(());
        }

        // The folder of a node may name protections that the others have dropped since.
        let remembered = if is_log_in_database {
            flow.settings().shared_value(PROTECTIONS_FILE).unwrap_or_default()
        } else {
            protections::read(flow.store())?
        };
        protections::check(&self.setup(), &remembered)
    }

    /// Lets the data directory and the log remember the protections of the first start.
    pub(crate) fn record_protections(&self, flow: &Flow) {
        if let Err(error) = protections::record_whether_customers_could_claim(flow) {
            // The next start needs the old list to try again.
            tracing::warn!(%error, "the log does not remember the protections");
            return;
        }
        protections::record(flow.store(), &self.setup());
        protections::share_at_start(flow, &self.setup());
        // The next start repeats this.
        if let Err(error) = memory::share_coupon_table(flow) {
            tracing::warn!(%error, "the log does not remember the coupon table");
        }
    }

    /// Applies the reloadable settings, and logs which changes need a restart. An error changes nothing.
    pub(crate) fn reload(&mut self, app: &App, flow: &Flow) -> anyhow::Result<()> {
        let loaded = self.source.load()?;
        protections::check_against_folder(&loaded)?;
        protections::check_issuer_users(&loaded.settings, flow)?;

        let Config { settings, validated: config, .. } = loaded;
        let protections_before = protections::describe(&self.setup());
        let changed = settings.differences(&self.in_effect);

        let mut reloadable = BTreeSet::from(RELOADABLE.map(str::to_owned));
        let in_effect = &mut self.in_effect;
        in_effect.admin_key = settings.admin_key;
        in_effect.issue_rate = settings.issue_rate;
        in_effect.hold_ms = settings.hold_ms;
        app.set_admin_key(config.api.admin_key.as_deref());
        flow.set_issue_rate(config.flow.issue_rate);
        flow.set_gate_wait(config.flow.gate_wait);

        // JWT settings are reloaded only if both configurations use JWTs. Switching to or from JWTs needs a
        // restart.
        if let (Some(verifier), UserSource::Jwt(new)) = (&self.jwt_verifier, &config.api.users) {
            verifier.replace(new);
            in_effect.jwt_key = settings.jwt_key;
            in_effect.jwt_hmac_secret_file = settings.jwt_hmac_secret_file;
            in_effect.jwt_hmac_secret_base64 = settings.jwt_hmac_secret_base64;
            in_effect.jwt_issuer = settings.jwt_issuer;
            in_effect.jwt_issuer_users = settings.jwt_issuer_users;
            in_effect.jwt_audience = settings.jwt_audience;
            in_effect.jwt_user_claim = settings.jwt_user_claim;
            in_effect.jwt_require = settings.jwt_require;
            reloadable.extend(RELOADABLE_WITH_JWT.map(str::to_owned));
        }
        protections::record(flow.store(), &self.setup());
        protections::share_added(flow, &self.setup(), &protections_before);

        let applied: Vec<&str> = changed.intersection(&reloadable).map(String::as_str).collect();
        let applied = if applied.is_empty() { "no change".to_owned() } else { applied.join(", ") };
        tracing::info!("the configuration was reloaded: {applied}");

        let mut need_restart: BTreeSet<String> = changed.difference(&reloadable).cloned().collect();
        need_restart.extend(self.changed_kafka_settings(config.kafka_settings));
        if !need_restart.is_empty() {
            let names = need_restart.into_iter().collect::<Vec<_>>().join(", ");
            tracing::warn!("these changed settings take effect after a restart: {names}");
        }
        Ok(())
    }

    /// Returns the names of the Kafka settings that differ from those at the start.
    ///
    /// Compares the merged settings, because the same name can be set by a flag and in two files.
    fn changed_kafka_settings(&self, settings: Vec<(String, String)>) -> Vec<String> {
        let new: BTreeMap<String, String> = settings.into_iter().collect();
        let names: BTreeSet<&String> = self.initial_kafka.keys().chain(new.keys()).collect();
        let differs = |name: &&String| self.initial_kafka.get(*name) != new.get(*name);
        names.into_iter().filter(differs).cloned().collect()
    }
}
