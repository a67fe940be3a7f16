//! Learns from the saga's outcome how an order has ended, and why.
//!
//! Each update names the states that it expects, so a repeated outcome changes nothing.

use serde::Deserialize;
use serde_json::Value;

use super::checkout::Order;
use crate::clients::{database::Database, kafka::Message};

#[derive(Deserialize)]
struct Outcome {
    /// Id of the saga. Support finds it by the order number.
    id: String,
    state: String,
    /// Why the saga is undone.
    cause: Option<Cause>,
    input: Order,
}

#[derive(Deserialize)]
struct Cause {
    #[serde(rename = "type")]
    kind: String,
    /// What a service has said in its rejection.
    reason: Option<String>,
}

pub(super) fn handle(db: &mut Database, message: &Message) -> anyhow::Result<Option<Value>> {
    let Outcome { id, state, cause, input: order } = message.json()?;
    db.execute("UPDATE orders SET saga_id = ? WHERE number = ?", &[id.into(), order.number.into()])?;

    match (state.as_str(), cause) {
        ("completed", _) => {
            let complete = "UPDATE orders SET state = 'completed' WHERE number = ? AND state = 'placed'";
            db.execute(complete, &[order.number.into()])?;
        }
        // A completed order can be undone too.
        ("compensated", Some(Cause { kind, reason })) => {
            let cancel =
                "UPDATE orders SET state = 'cancelled', reason = ? WHERE number = ? AND state <> 'cancelled'";
            if db.execute(cancel, &[reason.unwrap_or(kind).into(), order.number.into()])? == 1 {
                db.execute(
                    "UPDATE member_coupon SET status = 'ISSUED' WHERE member_id = ? AND campaign = ?",
                    &[order.member.into(), order.campaign.into()],
                )?;
            }
        }
        // The saga needs attention. Another outcome follows once an operator has decided.
        _ => {}
    }
    Ok(None)
}
