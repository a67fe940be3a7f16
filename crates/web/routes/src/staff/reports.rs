//! What has happened: figures, winners, customers, the journal and the audit.

pub(crate) mod audit;
pub(crate) mod export;
pub(crate) mod journal;
pub(crate) mod live;
pub(crate) mod overview;
pub(crate) mod participants;
pub(crate) mod people;
pub(crate) mod presses;
pub(crate) mod results;
mod summary;
pub(crate) mod winners;
