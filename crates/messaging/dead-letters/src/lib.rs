//! Finds dead-lettered records in a Kafka cluster, and sends them back to their topics.
//!
//! A dead-lettered record is a record that a consumer could not process. Spring Kafka, Spring Cloud Stream,
//! Kafka Connect, Kafka Streams and Dibs write it to another topic, with headers that say where it came from
//! and what went wrong (`failure`).
//!
//! ```text
//! orders-dlt ─ TopicReader ─> Letters (Filter) ─> Replay (Transform) ──> orders
//!                                ^                   │
//!                                └ handled-dead-letters
//! ```
//!
//! A dead-letter topic can have millions of records, so everything works on a few of them at a time. Only the
//! fingerprints of replayed records (`original`) stay in memory. [`DryRun`] shows what a replay would send,
//! and to whom.

mod cursor;
mod dry_run;
mod failure;
mod filter;
mod groups;
mod handled;
mod jq;
mod letter;
mod letters;
mod original;
mod replay;
mod scope;
mod transform;

pub use cursor::Cursor;
pub use dry_run::DryRun;
pub use failure::is_dead_letter_topic;
pub use filter::Filter;
pub use groups::{Group, Groups};
pub use handled::{HANDLED_TOPIC, Handled, Outcome};
pub use letter::{Letter, LetterId, format_time};
pub use letters::{Letters, Order, dead_letter_topics, is_known_topic};
pub use original::Original;
pub use replay::{Limits, Replay, ReplayError, Replayed};
pub use scope::Scope;
pub use transform::{FILTER_COMMAND, Transform, TransformError, run_filter_process};
