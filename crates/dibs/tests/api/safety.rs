//! Dibs is safe without being asked: each danger has a safe default, or is rejected.

mod campaigns;
mod claims;
mod customers;
mod defaults;
mod protections;
mod senders;
mod shipped;

use std::fs;

use serde_json::Value;
use tempfile::TempDir;

pub(crate) use self::campaigns::check_answers;
use crate::support::server::{ADMIN_KEY, Server};

const WITH_LOGIN: [&str; 3] = ["--admin-key", ADMIN_KEY, "--user-header=x-user"];

/// Kim has a row of the policies 1 and 2.
const TABLE: &str = "CREATE TABLE coupons_of_shop (member TEXT NOT NULL, policy INTEGER NOT NULL, status TEXT, \
                     size TEXT NOT NULL DEFAULT '', version INTEGER, UNIQUE (member, policy)); \
                     INSERT INTO coupons_of_shop (member, policy) VALUES ('kim', 1), ('kim', 2)";
const MAPPING: &str = "table = 'coupons_of_shop'
key = ['member', 'policy']
[columns]
member = 'user'
policy = 'data.policy'
size = 'choice.size'
status = { issued = 'UNUSED', cancelled = 'CANCELLED', used = 'USED' }
version = 'version'
";

/// Starts a server with a login, whose shop has one row for each member and policy.
fn start_with_table(flags: &[&str]) -> (Server, TempDir) {
    let folder = tempfile::tempdir().unwrap();
    let [ledger, mapping] =
        ["shop.db", "table.toml"].map(|name| folder.path().join(name).to_str().unwrap().to_owned());
    rusqlite::Connection::open(&ledger).unwrap().execute_batch(TABLE).unwrap();
    fs::write(&mapping, MAPPING).unwrap();

    let table = ["--ledger", &ledger, "--coupon-table", &mapping];
    (Server::start(&[&table, flags, &WITH_LOGIN].concat()), folder)
}

fn merged(mut object: Value, more: &Value) -> Value {
    object.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    object
}
