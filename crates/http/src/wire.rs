//! Reads requests and writes responses, whoever calls.

pub(crate) mod extract;
pub(crate) mod names;
pub(crate) mod problem;
pub(crate) mod request_id;
pub(crate) mod response;
