//! Records and events that are stuck on their way, and the sagas that events start.

pub(crate) mod brokers;
pub(crate) mod dead_letters;
pub(crate) mod refused_events;
pub(crate) mod sagas;
