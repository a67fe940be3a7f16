//! The order of a draw. Everybody can compute it: docs/draw.md describes how.

use alloc::string::String;

use sha2::{Digest, Sha256};

/// Identifies a user in the public list of a draw: the SHA-256 of `CAMPAIGN:USER`, in hexadecimal. An erased user keeps the entry.
pub fn entry(campaign: &str, user: &str) -> String {
    if let Some(entry) = dibs_model::alias::draw_entry(user) {
        return entry.into();
    }
    hex(&Sha256::new().chain_update(campaign).chain_update(":").chain_update(user).finalize())
}

/// The place of an entry in the draw, among the others: the smallest SHA-256 of `SEED:ENTRY` comes first.
pub fn score(seed: &str, entry: &str) -> [u8; 32] {
    Sha256::new().chain_update(seed).chain_update(":").chain_update(entry).finalize().into()
}

fn hex(bytes: &[u8]) -> String {
    let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    digits.map(|digit| char::from(b"0123456789abcdef"[usize::from(digit)])).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Computed with `sha256sum`.
    #[test]
    fn entries_and_scores_are_plain_sha_256() {
        let entry = entry("summer", "kim");
        assert_eq!(entry, "7bd31a7f93fe997a09b583542accb95c8f7bd2888459135d44b8df7cecd6c89e");
        assert_eq!(
            hex(&score("0123456789abcdef", &entry)),
            "46ae6a0b058fcf2e28cc1ef301fe9c7daf067540ed536a20d4796625d6aa139f"
        );
    }
}
