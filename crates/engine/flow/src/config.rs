//! Configuration of the pipeline.

use std::time::Duration;

use dibs_model::Timestamp;

use crate::clock::Clock;

/// Settings of the pipeline.
#[derive(Clone, Debug)]
pub struct FlowConfig {
    /// Number of partitions of `dibs.claims` when the topic is created.
    pub partitions: u32,
    /// Coupons a second that may be written to the ledger; `None` for no limit.
    pub issue_rate: Option<u64>,
    /// How much longer than a small ledger transaction a large one may take; `None` for the full speed of the
    /// database. Protects a database that other applications use.
    pub ledger_latency: Option<Duration>,
    /// Longest time for which coupons wait during a rush, so that claims get the processor. Without a rush,
    /// and with one of the limits above, they do not wait.
    pub issue_delay: Duration,
    /// Commands of a partition that may be in flight. More are rejected as overload.
    pub in_flight: usize,
    /// How long a claim may wait at the gate before it is refused as overload.
    pub gate_wait: Duration,
    /// How long a stop waits for the last transaction of the ledger. A backlog is written after the next
    /// start.
    pub issue_grace: Duration,
    /// Stamps the log.
    pub clock: Clock,
    /// Whether a new log is marked as one for tests, whose clock can be moved.
    pub has_test_clock: bool,
    /// The time to which the caller has set the test clock for a new log.
    pub test_clock_start: Option<Timestamp>,
    /// Whether the shop can use coupons in its own table. `None` leaves what the log says.
    pub is_checkout_in_shop: Option<bool>,
    /// Whether an earlier start has filled a coupon table of the shop from this log.
    pub has_filled_table: bool,
    /// Last time at which an earlier process served this log. Open reservations get the time since then back.
    pub last_seen: Option<Timestamp>,
    /// Whether unpublished events go to the outbox. Otherwise they are discarded.
    pub stores_events: bool,
}

impl Default for FlowConfig {
    fn default() -> Self {
        FlowConfig {
            partitions: 1,
            issue_rate: None,
            ledger_latency: None,
            issue_delay: Duration::from_secs(5),
            in_flight: 65_536,
            gate_wait: Duration::from_secs(3),
            issue_grace: Duration::from_secs(3),
            clock: Clock::default(),
            has_test_clock: false,
            test_clock_start: None,
            is_checkout_in_shop: None,
            has_filled_table: false,
            last_seen: None,
            stores_events: true,
        }
    }
}
