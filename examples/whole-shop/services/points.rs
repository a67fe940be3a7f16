//! Gives points for a review. It cannot read one whose points are no number, and that one is dead-lettered.

use serde::Deserialize;
use serde_json::Value;

use crate::clients::{database::Database, kafka::Message};

#[derive(Deserialize)]
struct Review {
    member: i64,
    points: i64,
}

pub(super) fn handle(db: &mut Database, event: &Message) -> anyhow::Result<Option<Value>> {
    // A replay keeps the id, so a second replay gives no points again.
    let id = event.event_id()?;
    let Review { member, points } = event.json()?;

    if db.text("SELECT event_id FROM points WHERE event_id = ?", &[id.into()])?.is_none() {
        let values = [id.into(), member.into(), points.into()];
        db.execute("INSERT INTO points (event_id, member_id, amount) VALUES (?, ?, ?)", &values)?;
    }
    Ok(None)
}
