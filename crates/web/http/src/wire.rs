//! Reads requests and writes responses, whoever calls.

pub mod arrival_waker;
pub mod extract;
mod members;
pub mod names;
pub mod problem;
pub mod request_id;
pub mod response;
mod shape;
pub mod text;
