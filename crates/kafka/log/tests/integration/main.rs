//! The log, through its public interface.

mod committer;
mod damage;
mod log;
mod maintenance;
mod producers;
mod topics;
mod twin;
