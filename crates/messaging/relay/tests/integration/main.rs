//! The relay on an SQLite file. `servers` tests the other databases.

mod sqlite;
mod webhook;
