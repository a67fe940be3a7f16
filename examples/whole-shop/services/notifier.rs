//! Notifies each winner once. A duplicate has the same event id, which is the key of the notification.

use serde::Deserialize;
use serde_json::Value;

use crate::clients::{database::Database, kafka::Message};

#[derive(Deserialize)]
struct Coupon {
    user: String,
    code: String,
}

pub(super) fn handle(db: &mut Database, event: &Message) -> anyhow::Result<Option<Value>> {
    if event.header("ce_type") != "issued" {
        return Ok(None);
    }
    let id = event.event_id()?;
    let Coupon { user, code } = event.json()?;

    if db.text("SELECT code FROM notifications WHERE event_id = ?", &[id.into()])?.is_none() {
        let values = [id.into(), user.into(), code.into()];
        db.execute("INSERT INTO notifications (event_id, recipient, code) VALUES (?, ?, ?)", &values)?;
    }
    Ok(None)
}
