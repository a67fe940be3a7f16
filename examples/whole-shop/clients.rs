//! Blocking clients for SQL and Kafka. In Spring, JDBC and `@KafkaListener` are in their place.

pub(crate) mod database;
pub(crate) mod kafka;

use std::sync::LazyLock;

use tokio::runtime::Runtime;

/// Runs the connections. Each service has a thread of its own, and waits for them.
pub(crate) static RUNTIME: LazyLock<Runtime> =
    LazyLock::new(|| Runtime::new().expect("the system can start threads"));
