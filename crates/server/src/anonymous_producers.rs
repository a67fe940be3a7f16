//! Keeps Kafka clients without a login from doing what needs an API key over HTTP, such as a restock.

use std::sync::{Arc, OnceLock, Weak};

use dibs_broker::OwnedTopic;
use dibs_flow::{CLAIMS_TOPIC, OWN_RECORD};
use dibs_http::App;
use dibs_log::batch::{Batch, Record};
use dibs_model::Command;

/// Lets such clients write only claims to `dibs.claims`, while the server has API keys.
#[derive(Clone, Default)]
pub(crate) struct AnonymousProducers {
    /// Knows whether there are keys now. The broker starts before it.
    app: Arc<OnceLock<Weak<App>>>,
}

impl AnonymousProducers {
    pub(crate) fn attach(&self, app: &Arc<App>) {
        self.app.get_or_init(|| Arc::downgrade(app));
    }

    pub(crate) fn restrict(&self, mut topics: Vec<OwnedTopic>) -> Vec<OwnedTopic> {
        if let Some(claims) = topics.iter_mut().find(|own| own.topic == CLAIMS_TOPIC) {
            let producers = self.clone();
            claims.check_anonymous = Some(Arc::new(move |batch| producers.check(batch)));
        }
        topics
    }

    fn check(&self, batch: &[u8]) -> Result<(), String> {
        let is_open = self.app.get().and_then(Weak::upgrade).is_some_and(|app| !app.has_keys());
        if is_open {
            return Ok(());
        }

        let mut unpacked = Vec::new();
        let records = Batch::parse(batch).and_then(|batch| batch.records_in(&mut unpacked));
        for record in records.map_err(|error| error.to_string())? {
            if needs_login(&record.map_err(|error| error.to_string())?) {
                return Err(format!(
                    "This server has API keys, so a client without a login can write only claims to {CLAIMS_TOPIC}. \
                     Send other commands to the HTTP API, or log in with SASL."
                ));
            }
        }
        Ok(())
    }
}

/// A malformed claim passes, and is dead-lettered. Rejecting it would lose the other claims of its batch.
fn needs_login(record: &Record<'_>) -> bool {
    // A record with this header can stop the server, as that of a newer release.
    let poses_as_own = record.headers.iter().any(|header| header.name == OWN_RECORD.name);
    let command = Command::decode(record.value.unwrap_or_default());
    poses_as_own || command.is_ok_and(|command| !matches!(command, Command::Claim { .. }))
}
