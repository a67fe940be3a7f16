//! Random ids.

use data_encoding::BASE64URL_NOPAD;
use uuid::Uuid;

/// A random UUID (version 4).
pub(crate) fn random_uuid() -> Uuid {
    let mut bytes = [0; 16];
    if let Err(e) = getrandom::fill(&mut bytes) {
        tracing::error!("the system has no random numbers: {e}");
    }
    uuid::Builder::from_random_bytes(bytes).into_uuid()
}

/// Encodes an id as Kafka does: URL-safe Base64 without padding.
pub(crate) fn base64url(bytes: &[u8]) -> String {
    BASE64URL_NOPAD.encode(bytes)
}
