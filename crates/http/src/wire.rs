//! Reads requests and writes responses, whoever calls.

pub(crate) mod extract;
pub(crate) mod problem;
pub(crate) mod response;
