//! The first and the last step of the saga, through which the shop learns how an order has ended.
//!
//! Each update names the state that it expects, so a repeated command changes nothing.

use serde_json::{Value, json};

use super::{Command, Direction};
use crate::clients::{database::Database, kafka::Message};

pub(super) fn handle(db: &mut Database, message: &Message) -> anyhow::Result<Option<Value>> {
    let Command { id, step, direction, input: order, .. } = message.json()?;
    let number = [order.number.into()];

    match (step.as_str(), direction) {
        // Support finds the saga of an order number here.
        ("accept", Direction::Execute) => {
            db.execute("UPDATE orders SET saga_id = ? WHERE number = ?", &[id.into(), order.number.into()])?;
        }
        // The first step is compensated last, after the refund.
        ("accept", Direction::Compensate) => {
            if db.execute(
                "UPDATE orders SET state = 'cancelled' WHERE number = ? AND state <> 'cancelled'",
                &number,
            )? == 1
            {
                let coupon = [order.member.into(), order.campaign.into()];
                db.execute(
                    "UPDATE member_coupon SET status = 'ISSUED' WHERE member_id = ? AND campaign = ?",
                    &coupon,
                )?;
            }
        }
        ("complete", Direction::Execute) => {
            db.execute(
                "UPDATE orders SET state = 'completed' WHERE number = ? AND state = 'placed'",
                &number,
            )?;
        }
        _ => return Ok(Some(json!({"refused": format!("the step {step} is unknown")}))),
    }
    Ok(Some(json!({"ok": true})))
}
