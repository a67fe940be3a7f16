//! Takes orders and reviews. It never calls Kafka: `dibs relay` publishes the committed rows of the outbox.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::clients::database::Database;

/// The payload of the event `placed`, and so the input of its saga.
#[derive(Serialize, Deserialize)]
pub(crate) struct Order {
    pub(crate) number: i64,
    pub(crate) member: i64,
    /// The campaign whose coupon it uses.
    pub(crate) campaign: String,
    pub(crate) card: String,
    pub(crate) address: String,
}

/// Saves an order together with its event, and uses its coupon. Returns false if the coupon is not usable.
pub(crate) fn place(db: &mut Database, order: &Order) -> anyhow::Result<bool> {
    db.begin()?;
    db.execute(
        "INSERT INTO orders (number, member_id, state) VALUES (?, ?, 'placed')",
        &[order.number.into(), order.member.into()],
    )?;
    publish(db, "order", order.number, "placed", &json!(order))?;

    // The condition keeps two orders from using one coupon.
    let used = db.execute(
        "UPDATE member_coupon SET status = 'USED' WHERE member_id = ? AND campaign = ? AND status = 'ISSUED'",
        &[order.member.into(), order.campaign.as_str().into()],
    )?;
    if used == 1 {
        db.commit()?
    } else {
        db.roll_back()?
    }
    Ok(used == 1)
}

pub(crate) fn review(db: &mut Database, member: i64, points: &Value) -> anyhow::Result<()> {
    publish(db, "review", member, "written", &json!({"member": member, "points": points}))
}

fn publish(db: &mut Database, aggregate: &str, id: i64, kind: &str, payload: &Value) -> anyhow::Result<()> {
    db.execute(
        "INSERT INTO shop_outbox (aggregatetype, aggregateid, type, payload) VALUES (?, ?, ?, ?)",
        &[aggregate.into(), id.to_string().into(), kind.into(), payload.to_string().into()],
    )?;
    Ok(())
}
