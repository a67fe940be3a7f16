//! Which settings fit `--test-clock`.

use std::net::SocketAddr;

use anyhow::{anyhow, bail, ensure};
use dibs_api::Time;
use dibs_broker::BrokerConfig;
use dibs_http::Port;
use dibs_model::Timestamp;
use dibs_outbound::is_on_this_machine;
use dibs_routes::TestClock;

use super::{ServerSettings, events::Destination};

/// The first Kafka setting of a server with a test clock. Producers do not know that clock, so the records of
/// an intake topic would seem older than their campaign.
pub(super) const APPEND_TIME: (&str, &str) = ("log.message.timestamp.type", "LogAppendTime");

/// 2020-01-01T00:00:00Z. The log has the offsets of a time zone only from then on.
const EARLIEST_START: Timestamp = Timestamp(1_577_836_800_000);

/// Reads `--test-clock-start`.
pub(super) fn parse_start(text: &str) -> anyhow::Result<Timestamp> {
    let start = Time::parse(text).map_err(|why| anyhow!("--test-clock-start: {why}"))?;
    ensure!(
        (EARLIEST_START..=TestClock::latest_time()).contains(&start),
        "--test-clock-start must be in 2020 or later, and at most 100 years ahead"
    );
    Ok(start)
}

/// Rejects settings that expose a test clock to other machines, or that depend on real time.
pub(super) fn check(
    settings: &ServerSettings,
    http: &[(Port, SocketAddr)],
    kafka: &BrokerConfig,
) -> anyhow::Result<()> {
    let has_admin_key = settings.admin_key.is_some();
    let exposed_http = http
        .iter()
        // In a container, HTTP must listen on 0.0.0.0. That is allowed if an admin key protects the clock.
        .filter(|(_, address)| {
            !(address.ip().is_loopback() || (has_admin_key && address.ip().is_unspecified()))
        })
        .map(|(_, address)| address.to_string());
    let exposed_kafka =
        kafka.listeners.iter().filter(|listener| !listener.is_loopback()).map(ToString::to_string);
    if let Some(open) = exposed_http.chain(exposed_kafka).next() {
        bail!(
            "--test-clock is only for tests on this machine, and others could reach {open}. Listen on 127.0.0.1. In a container, HTTP can use 0.0.0.0 with an admin key"
        );
    }

    ensure!(
        settings.log.as_ref().is_none_or(|log| log.folder().is_some()),
        "--test-clock cannot move the time of a Kafka cluster or a database. Remove --log"
    );

    match settings.events.as_deref().map(Destination::of) {
        Some(Destination::Webhook(url)) => ensure!(
            is_on_this_machine(url),
            "--test-clock sends no webhook to another machine, which could take it for real. Give --events a URL on 127.0.0.1"
        ),
        Some(Destination::Brokers { bootstrap, .. }) => ensure!(
            bootstrap.split(',').map(str::trim).all(is_on_this_machine),
            "--test-clock sends no events to another machine, which could take them for real. Give --events a broker on 127.0.0.1"
        ),
        _ => {}
    }

    // A production secret would let the test write to the production ledger, and create valid codes and
    // receipts.
    ensure!(
        settings.secret.is_none() && settings.secret_file.is_none(),
        "--test-clock makes a secret of its own, so that no real ledger, code or receipt fits it. Remove --secret and --secret-file"
    );
    ensure!(
        settings.beacon.is_none(),
        "--test-clock cannot move the time of a beacon. Remove --beacon, and let your test draw with a seed"
    );
    ensure!(
        settings.erase_after_days.is_none(),
        "--test-clock cannot wait for the pause of an erasure. Remove --erase-after-days, and let your test run `dibs erase --after-days`"
    );
    Ok(())
}
