//! How far the erasures at the end of the retention period have come.

use std::{fs, path::Path};

use dibs_decide::Summary;
use dibs_log::folder::{ERASURE_FILE, PRIVATE, replace_file};
use dibs_model::Timestamp;
use serde::{Deserialize, Serialize};

/// The latest erasure at the end of the retention period.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub struct Progress {
    /// Its start, in ms since 1970.
    pub at: i64,
    /// The retention period at that time.
    pub days: u16,
}

impl Progress {
    /// Reads the progress of a data directory. A missing or damaged file covers no campaign.
    pub fn load(folder: &Path) -> Progress {
        serde_json::from_slice(&fs::read(folder.join(ERASURE_FILE)).unwrap_or_default()).unwrap_or_default()
    }

    /// Writes the progress to a data directory. An error is only logged.
    pub fn save(self, folder: &Path) {
        let json = serde_json::to_vec(&self).expect("numbers are JSON");
        if let Err(error) = replace_file(&folder.join(ERASURE_FILE), &json, PRIVATE) {
            tracing::warn!(%error, "cannot write {ERASURE_FILE}: the erasure is repeated after the next start");
        }
    }

    /// Whether that erasure has removed all users of a campaign.
    pub fn covers(self, campaign: Summary) -> bool {
        campaign.closes_at.plus_days(self.days.into()).max(campaign.touched_at) < Timestamp(self.at)
    }
}
