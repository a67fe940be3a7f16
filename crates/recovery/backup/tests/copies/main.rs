//! Copies that are made while records are written.

#![allow(missing_docs, reason = "tests need no documentation for users")]

mod damage;
mod histories;
mod rounds;
mod server;
mod stream;
