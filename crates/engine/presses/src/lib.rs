//! Records every claim attempt that got a response in the topic `dibs.presses`. Identifiers call an attempt a
//! *press*. Winners are in the log of claims. Only this topic also remembers who came too late.
//!
//! ```text
//! answer ─> Recorder ─> Writer (Line) ─> dibs.presses ─> PressReader ─> Opening, Rejection, user's attempts
//! ```
//!
//! No verdict depends on the topic, and no response waits for it. If the writer is too slow, attempts are
//! dropped. A record marks that gap, so that support is not told that a customer never tried.

mod index;
mod latest;
mod line;
mod opening;
mod reader;
mod record;
mod recorder;
mod rejections;
mod shared;
mod topic;
mod writer;

pub use opening::{FirstPress, LastCoupon, Opening, STEP_MS};
pub use reader::{Crowd, PressReader, UserPresses};
pub use record::{PRESSES_TOPIC, PressRecord, TokenRefusal};
pub use recorder::{LatePress, PressAnswer, PressCounts, Recorder, now_us};
pub use rejections::Rejection;
pub use shared::{SharedPresses, gap_batch};
pub use topic::TopicLimits;
pub use writer::Writer;
