//! What staff attach to campaigns and coupons: pages, pictures, and the reasons for cancellations. No verdict depends on them, and none
//! of them may have personal data, because an erasure does not change this topic.

use std::{collections::HashMap, sync::Arc};

use dibs_log::records::Entry;
use dibs_model::{Offset, Rank};
use serde::{Deserialize, Serialize};

use super::Settings;
use crate::identity::read_record;

/// Beginnings of the record keys.
const PAGE: &str = "page/";
const PICTURE: &str = "picture/";
const CANCELLATION: &str = "cancellation/";

/// Why staff have cancelled a coupon.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cancellation {
    /// One of a few fixed names.
    pub reason: Box<str>,
    /// Time in ms since the epoch.
    pub at: i64,
}

#[derive(Default)]
pub(super) struct Attachments {
    /// JSON by campaign.
    pages: HashMap<Box<str>, Arc<[u8]>>,
    /// Pictures stay on the disk.
    pictures: HashMap<Box<str>, Offset>,
    /// By campaign and rank, as in the key of the record.
    cancellations: HashMap<Box<str>, Cancellation>,
}

impl Attachments {
    pub(super) fn apply(&mut self, key: &str, record: &Entry<'_>) {
        let Some(value) = record.value else { return };
        if let Some(campaign) = key.strip_prefix(PAGE) {
            self.pages.insert(campaign.into(), value.into());
        } else if let Some(id) = key.strip_prefix(PICTURE) {
            self.pictures.insert(id.into(), record.offset);
        } else if let (Some(coupon), Ok(read)) =
            (key.strip_prefix(CANCELLATION), serde_json::from_slice(value))
        {
            self.cancellations.insert(coupon.into(), read);
        }
    }
}

/// The functions that write block for the disk, and return why the log cannot be written.
impl Settings {
    /// Whether people have typed a part of the record with this key. In the others, only chance can spell the id of a user.
    pub fn has_text(key: &[u8]) -> bool {
        !key.starts_with(PICTURE.as_bytes()) && !key.starts_with(CANCELLATION.as_bytes())
    }

    /// The JSON of a campaign's page.
    pub fn page(&self, campaign: &str) -> Option<Arc<[u8]>> {
        self.current().attachments.pages.get(campaign).cloned()
    }

    /// Replaces the page of a campaign.
    pub fn set_page(&self, campaign: &str, json: &[u8]) -> Result<(), String> {
        if self.page(campaign).as_deref() == Some(json) {
            return Ok(());
        }
        self.write_bytes(&format!("{PAGE}{campaign}"), Some(json))
    }

    /// Whether the log has this picture.
    pub fn has_picture(&self, id: &str) -> bool {
        self.current().attachments.pictures.contains_key(id)
    }

    /// Reads a picture from the disk.
    pub fn picture(&self, id: &str) -> Result<Option<Vec<u8>>, String> {
        let Some(offset) = self.current().attachments.pictures.get(id).copied() else { return Ok(None) };
        let read = read_record(&self.log, offset, |record| record.value.map(<[u8]>::to_vec));
        read.map(Option::flatten).map_err(|error| error.to_string())
    }

    /// Stores a picture. Its id must follow from its content.
    pub fn add_picture(&self, id: &str, content: &[u8]) -> Result<(), String> {
        if self.has_picture(id) { Ok(()) } else { self.write_bytes(&format!("{PICTURE}{id}"), Some(content)) }
    }

    /// The reason that staff have given. It is written before the `cancel`, so it counts only for a coupon that is cancelled.
    pub fn cancellation(&self, campaign: &str, rank: Rank) -> Option<Cancellation> {
        self.current().attachments.cancellations.get(&*format!("{campaign}/{rank}")).cloned()
    }

    /// Stores the reason for the `cancel` that follows.
    pub fn set_cancellation(&self, campaign: &str, rank: Rank, reason: &str) -> Result<(), String> {
        let cancellation = Cancellation { reason: reason.into(), at: self.clock.now().0 };
        self.write(&format!("{CANCELLATION}{campaign}/{rank}"), Some(&cancellation))
    }
}
