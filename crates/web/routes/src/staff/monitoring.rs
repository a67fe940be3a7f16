//! Whether the server works, and whether it is ready for an opening.

pub(crate) mod checks;
pub(crate) mod findings;
pub(crate) mod health;
pub(crate) mod ledger;
pub(crate) mod probes;
pub(crate) mod prometheus;
mod readiness;
pub(crate) mod rehearsal;
