//! Sends the parcel of an order, and recalls it. As in `payments`, a command's key has one row.

use serde_json::{Value, json};

use super::{Command, Direction};
use crate::clients::{database::Database, kafka::Message};

pub(super) fn handle(db: &mut Database, message: &Message) -> anyhow::Result<Option<Value>> {
    let Command { key, direction, input: order, .. } = message.json()?;
    let key = key.as_str();

    let stored = db.text("SELECT state FROM parcels WHERE command_key = ?", &[key.into()])?;
    let state = stored.as_deref().unwrap_or(if order.address == "abroad" { "undeliverable" } else { "sent" });
    if stored.is_none() {
        let values = [key.into(), order.number.into(), state.into()];
        db.execute("INSERT INTO parcels (command_key, order_number, state) VALUES (?, ?, ?)", &values)?;
    }

    Ok(Some(match direction {
        Direction::Execute if state == "sent" => json!({"ok": true}),
        Direction::Execute => json!({"refused": format!("the parcel is {state}")}),
        // This also stops a command to send it that arrives later.
        Direction::Compensate => {
            db.execute("UPDATE parcels SET state = 'recalled' WHERE command_key = ?", &[key.into()])?;
            json!({"ok": true})
        }
    }))
}
