//! The server as a library.

mod in_process;
mod take_overs;
