//! Calls to other servers: one HTTP client, and the authorities that TLS trusts.
//!
//! Commands, webhooks, traces and reconciliation all use [`Client`], so they follow the same rules. "HTTP
//! client" in `docs/reference/configuration.md` states them for users.
//!
//! - `client`: requests, time limits, redirects and `Retry-After`.
//! - `tls`: authorities and client certificates. The Kafka client takes the system's authorities from here.
//! - `proxy`: which proxy a URL uses.
//! - `error`: why a call failed, and what to do next.

mod client;
mod error;
mod path;
mod proxy;
mod tls;

pub use client::{Client, Headers, Options, Response};
pub use error::{CallError, explain_tls, without_secrets};
pub use path::encode_segment;
pub use proxy::is_on_this_machine;
pub use tls::{Identity, system_certificates, tls_client};
