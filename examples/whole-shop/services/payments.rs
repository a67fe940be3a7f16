//! Charges an order, and refunds it. The row of a command's key says what has happened to it.

use serde_json::{Value, json};

use super::{Command, Direction};
use crate::clients::{database::Database, kafka::Message};

pub(super) fn handle(db: &mut Database, message: &Message) -> anyhow::Result<Option<Value>> {
    let Command { key, direction, input: order, .. } = message.json()?;
    let before = db.text("SELECT state FROM payments WHERE command_key = ?", &[key.as_str().into()])?;

    let state = match (&direction, before.as_deref()) {
        (Direction::Execute, None) if order.card == "expired" => "declined",
        (Direction::Execute, None) => "charged",
        (Direction::Compensate, Some("charged")) => "refunded",
        // The charge may still arrive, and must then be refused.
        (Direction::Compensate, None) => "void",
        // A duplicate changes nothing.
        (_, Some(state)) => state,
    };

    // If two instances get the same key, the primary key or the condition lets only one of them write.
    let values = [state.into(), order.number.into(), key.into()];
    if before.is_none() {
        db.execute("INSERT INTO payments (state, order_number, command_key) VALUES (?, ?, ?)", &values)?;
    } else if state == "refunded" {
        let refund =
            "UPDATE payments SET state = ? WHERE order_number = ? AND command_key = ? AND state = 'charged'";
        db.execute(refund, &values)?;
    }

    let is_refused = matches!(direction, Direction::Execute) && state != "charged";
    Ok(Some(if is_refused {
        json!({"refused": format!("the payment is {state}")})
    } else {
        json!({"ok": true})
    }))
}
