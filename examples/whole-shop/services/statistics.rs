//! Counts the issued coupons. A counter cannot recognise a duplicate, so a second table has the event ids.

use serde_json::Value;

use crate::clients::{database::Database, kafka::Message};

pub(super) fn handle(db: &mut Database, event: &Message) -> anyhow::Result<Option<Value>> {
    let id = [event.event_id()?.into()];
    let is_new = db.text("SELECT event_id FROM counted_events WHERE event_id = ?", &id)?.is_none();

    if is_new && event.header("ce_type") == "issued" {
        db.execute("INSERT INTO counted_events (event_id) VALUES (?)", &id)?;
        db.execute("UPDATE statistics SET coupons = coupons + 1", &[])?;
    }
    Ok(None)
}
