//! Reads and moves the clock of a test server.

use jiff::{SignedDuration, Timestamp};
use serde_json::json;

use super::contract::Api;

impl Api<'_> {
    /// Moves the test clock.
    #[track_caller]
    pub(crate) fn advance(&self, seconds: i64) {
        self.post("/v1/clock/advance", &json!({ "seconds": seconds })).expect_status(200);
    }

    /// The time of the server after some seconds, as the API writes it.
    #[track_caller]
    pub(crate) fn time_in(&self, seconds: i64) -> String {
        format!("{:.3}", self.now() + SignedDuration::from_secs(seconds))
    }

    #[track_caller]
    pub(crate) fn now(&self) -> Timestamp {
        self.get("/v1/clock").expect_status(200)["now"].as_str().unwrap().parse().unwrap()
    }
}
