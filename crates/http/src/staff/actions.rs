//! What people did lately, and with which API key.

use std::{
    cmp::Reverse,
    collections::VecDeque,
    sync::{Arc, Mutex},
};

use axum::{Json, extract::State};
use dibs_decide::ChangeKind;
use dibs_flow::now;
use dibs_model::Timestamp;
use serde_json::{Value, json};

use crate::{App, caller::access::Caller, view};

/// Most actions in a response, and most in memory.
const ACTIONS: usize = 100;
/// Changes of campaigns are shown for a day, in ms.
const DAY: i64 = 86_400_000;

/// Actions that leave no record in the log of a campaign. They are forgotten when the server stops.
pub(crate) struct Actions {
    since: Timestamp,
    latest: Mutex<VecDeque<(Timestamp, Value)>>,
}

impl Actions {
    pub(crate) fn new() -> Actions {
        Actions { since: now(), latest: Mutex::default() }
    }

    /// Notes an action. `details` has its `subject` and `count`, where they exist.
    pub(crate) fn add(&self, caller: &Caller, action: &str, details: Value) {
        let mut latest = self.latest.lock().expect("no panic while locked");
        latest.truncate(ACTIONS - 1);
        latest.push_front((now(), shown(action, &caller.key, details)));
    }
}

fn shown(action: &str, key: &str, mut details: Value) -> Value {
    details["action"] = action.into();
    if !key.is_empty() {
        details["api_key"] = key.into();
    }
    details
}

/// `GET /v1/actions`: the latest actions, with the changes of all campaigns from the log.
pub(crate) async fn list(State(app): State<Arc<App>>) -> Json<Value> {
    let mut actions: Vec<_> =
        app.actions.latest.lock().expect("no panic while locked").iter().cloned().collect();
    for partition in app.flow.partitions() {
        let state = partition.state();
        let since = (Timestamp(now().0 - DAY), 0);
        for ((touched_at, _), campaign) in state.touched_after(since).rev() {
            // All changes of the other campaigns are older.
            if actions.get(ACTIONS - 1).is_some_and(|(at, _)| *at > touched_at) {
                break;
            }
            // Nobody opens or ends a campaign: its time comes.
            let by_people = |kind| !matches!(kind, ChangeKind::Open | ChangeKind::End);
            for change in
                campaign.load().changes().filter(|change| by_people(change.kind) && change.at >= since.0)
            {
                let mut details = json!({ "subject": campaign.id().as_str() });
                match change.kind {
                    ChangeKind::Restock { units } => details["count"] = units.into(),
                    ChangeKind::Codes { imported } => details["count"] = imported.into(),
                    _ => {}
                }
                actions.push((change.at, shown(change.kind.name(), &change.actor, details)));
            }
            actions.sort_by_key(|(at, _)| Reverse(*at));
            actions.truncate(ACTIONS);
        }
    }
    let with_time = |(at, mut action): (Timestamp, Value)| {
        action["at"] = view::time(at).into();
        action
    };
    Json(json!({
        "since": view::time(app.actions.since),
        "actions": actions.into_iter().map(with_time).collect::<Vec<_>>(),
    }))
}
