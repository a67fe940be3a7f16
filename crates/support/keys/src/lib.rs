//! The secret of an installation, and API keys.
//!
//! This crate does not know where they are stored.

mod api_key;
mod secret;

pub use api_key::{ApiKey, KeyRing, Role, Token, TokenHash};
pub use secret::{Secret, WrongSecret};
