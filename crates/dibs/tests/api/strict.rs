//! Each hazard warns, is rejected in strict mode, and goes away with its suggested line or with `accept`.

mod campaigns;
mod claims;
mod servers;

use dibs_api::hazards::{Hazard, Scope};

pub(crate) use self::campaigns::check_answers;

fn hazards_of(scope: Scope) -> impl Iterator<Item = Hazard> {
    Hazard::ALL.iter().copied().filter(move |hazard| hazard.info().scope == scope)
}

/// The hazards that a message or a log names.
fn named_in(text: &str) -> Vec<Hazard> {
    Hazard::ALL.iter().copied().filter(|hazard| text.contains(&format!("[{}]", hazard.info().name))).collect()
}

/// The line that a message suggests, with values for its placeholders.
fn suggested_line(message: &str) -> Option<String> {
    let values = [
        ("SECRET", crate::support::server::ADMIN_KEY),
        ("FIELD", "policy"),
        ("NUMBER", "5"),
        ("TIME", "2099-01-01T00:00:00Z"),
    ];
    let line = message.split('`').nth(1)?.to_owned();
    Some(values.iter().fold(line, |line, (name, value)| line.replace(name, value)))
}

/// A folder with the shop's database.
fn shop_folder() -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    let table = "CREATE TABLE coupons_of_shop (member TEXT NOT NULL, policy INTEGER NOT NULL, status TEXT, used_at TEXT, \
                 size TEXT NOT NULL DEFAULT '', version INTEGER, UNIQUE (member, policy)); \
                 INSERT INTO coupons_of_shop (member, policy) VALUES ('kim', 1), ('kim', 2)";
    rusqlite::Connection::open(folder.path().join("shop.db")).unwrap().execute_batch(table).unwrap();
    folder
}

/// The beginning of each mapping.
const MAPPING: &str = "table = 'coupons_of_shop'\nkey = ['member', 'policy']\ntime_zone = 'UTC'\n\
                       [columns]\nmember = 'user'\npolicy = 'data.policy'\n";
const STATUS: &str = "status = { issued = 'UNUSED', cancelled = 'CANCELLED', used = 'USED' }\n";
