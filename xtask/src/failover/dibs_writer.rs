//! Writes numbers with dibs-client.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use dibs_client::{Cluster, Producer, ProducerConfig, ProducerRecord, Properties};
use tokio::{
    sync::oneshot,
    time::{Instant, MissedTickBehavior, interval},
};

use super::report::Writes;

/// Writes one number per `pause` until `stop` fires, and waits for all acknowledgements.
pub(super) async fn write_numbers(
    cluster: Cluster,
    topic: String,
    pause: Duration,
    mut stop: oneshot::Receiver<()>,
) -> anyhow::Result<Writes> {
    let description = cluster.topic(&topic, false).await?;
    // Without linger, several requests are in flight.
    let config = ProducerConfig::new(&mut Properties::parse("linger.ms=0")?)?;
    let mut producer = Producer::new(cluster, &description, config);
    let mut log = Log::default();
    let mut ticks = interval(pause);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Burst);
    loop {
        tokio::select! {
            _ = &mut stop => break,
            _ = ticks.tick() => log.push_next(&mut producer)?,
            result = producer.drive() => result?,
        }
        log.add_deliveries(&mut producer);
    }
    while !producer.is_idle() {
        producer.flush().await?;
        log.add_deliveries(&mut producer);
    }
    Ok(log.writes)
}

/// Returns the current time. Kafka would soon delete records with an old timestamp.
pub(super) fn now_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as i64)
}

/// Numbers that were written, and their results.
#[derive(Default)]
struct Log {
    next: u64,
    last_ack: Option<Instant>,
    writes: Writes,
}

impl Log {
    fn push_next(&mut self, producer: &mut Producer) -> anyhow::Result<()> {
        let value = self.next.to_string();
        let record = ProducerRecord {
            partition: Some(0),
            key: None,
            value: Some(value.as_bytes()),
            headers: &[],
            timestamp: now_ms(),
            at: Instant::now(),
        };
        producer.push(&record)?;
        self.next += 1;
        Ok(())
    }

    fn add_deliveries(&mut self, producer: &mut Producer) {
        for delivery in producer.take_deliveries() {
            // There is one partition, so the position of a record is its number.
            let numbers = delivery.first..delivery.first + delivery.records as u64;
            match delivery.outcome {
                Ok(_) => {
                    self.writes.acknowledged.extend(numbers);
                    let gap = self.last_ack.map_or(Duration::ZERO, |last| delivery.landed - last);
                    self.writes.longest_gap = self.writes.longest_gap.max(gap);
                    self.last_ack = Some(delivery.landed);
                }
                Err(error) => {
                    self.writes.failed += delivery.records as u64;
                    let error = error.to_string();
                    if !self.writes.errors.contains(&error) {
                        self.writes.errors.push(error);
                    }
                }
            }
        }
    }
}
