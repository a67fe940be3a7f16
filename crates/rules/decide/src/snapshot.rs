//! Snapshots of the state, for a fast start.
//!
//! A snapshot has a version and a checksum. If it cannot be read, the log is replayed from the beginning
//! instead.
//!
//! Layout, with big-endian integers: magic, version (u32), next offset, log time, number of campaigns, the
//! campaigns in the order of creation, removed codes of campaigns that do not exist yet, restores, where the
//! checkout is, the latest silence, CRC-32C of everything before.

use alloc::{sync::Arc, vec::Vec};

use dibs_model::Timestamp;

use crate::{
    encoding::{Encoded, Reader},
    listing::{Archive, Listing},
    state::State,
};

const MAGIC: &[u8; 8] = b"DIBSSNAP";
/// Must increase whenever the layout or the rules change.
const VERSION: u32 = 36;

/// Why a snapshot cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError {
    /// The checksum or the content is invalid.
    #[error("the snapshot is damaged")]
    Damaged,
    /// The snapshot has another version.
    #[error("the snapshot has version {0}, this program reads version {VERSION}")]
    Version(u32),
}

impl State {
    /// Encodes the state.
    pub fn snapshot(&self) -> Vec<u8> {
        self.encode(&self.campaigns)
    }

    /// Encodes a state that has only this campaign. A dry run applies its command to such a copy.
    pub fn snapshot_of(&self, id: &str) -> Option<Vec<u8>> {
        let index = *self.names.get(id)? as usize;
        Some(self.encode(&self.campaigns[index..=index]))
    }

    fn encode(&self, campaigns: &[Listing]) -> Vec<u8> {
        let mut out = Vec::new();
        out.extend_from_slice(MAGIC);
        out.extend_from_slice(&VERSION.to_be_bytes());
        self.next.encode_into(&mut out);
        self.now.encode_into(&mut out);
        (campaigns.len() as u64).encode_into(&mut out);
        for campaign in campaigns {
            campaign.encode(&mut out);
        }
        self.early_removals.encode_into(&mut out);
        self.restores.encode_into(&mut out);
        self.is_checkout_in_shop.encode_into(&mut out);
        self.silence.encode_into(&mut out);
        let crc = crc32c::crc32c(&out);
        out.extend_from_slice(&crc.to_be_bytes());
        out
    }

    /// Decodes a state. The seed can differ from the one of the encoded state.
    pub fn restore(bytes: &[u8], seed: u64) -> Result<State, SnapshotError> {
        State::restore_with(bytes, seed, None)
    }

    /// Decodes a state. Campaigns that are idle at the given time go straight to the archive.
    pub fn restore_with(
        bytes: &[u8],
        seed: u64,
        archive: Option<(&Arc<dyn Archive>, Timestamp)>,
    ) -> Result<State, SnapshotError> {
        let (body, crc) = bytes.split_last_chunk::<4>().ok_or(SnapshotError::Damaged)?;
        if crc32c::crc32c(body) != u32::from_be_bytes(*crc) {
            return Err(SnapshotError::Damaged);
        }
        let body = body.strip_prefix(MAGIC).ok_or(SnapshotError::Damaged)?;
        let (version, body) = body.split_first_chunk::<4>().ok_or(SnapshotError::Damaged)?;
        match u32::from_be_bytes(*version) {
            VERSION => read_state(Reader { rest: body, seed }, archive).ok_or(SnapshotError::Damaged),
            other => Err(SnapshotError::Version(other)),
        }
    }
}

fn read_state(mut from: Reader<'_>, mut archive: Option<(&Arc<dyn Archive>, Timestamp)>) -> Option<State> {
    let mut state = State::new(from.seed);
    state.next = from.read()?;
    state.now = from.read()?;
    from.read_each(|campaign| {
        let index = state.add(campaign) as usize;
        // After a failed write, all others stay in memory too.
        archive = archive.filter(|(archive, now)| state.archive_if_idle(index, archive, *now).is_some());
    })?;
    state.early_removals = from.read()?;
    state.restores = from.read()?;
    state.is_checkout_in_shop = from.read()?;
    state.silence = from.read()?;
    from.rest.is_empty().then_some(state)
}
