//! Tells the sagas what becomes of their wins (docs/decisions/0069).
//!
//! A forward command leaves only if its win permits it. Otherwise it is *withheld*. The watcher reads the
//! wins of the sagas with such a command, and the wins that have ended. [`Machine::win_record`] says what
//! follows.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use dibs_client::ClientError;
use dibs_health::TaskKind;
use tokio::{task::yield_now, time::sleep};

use super::{node::Node, win_watcher::Position};
use crate::{Command, CouponState, Follower, LogRecord, Machine};

/// Delay between two looks at the wins.
const INTERVAL: Duration = Duration::from_millis(100);
/// Sagas that are read under one lock.
const ROWS_AT_ONCE: u32 = 1_000;

/// Returns the commands that may be sent, and records that the others are withheld. Each command comes with
/// the number of its saga's partition.
pub(super) async fn withhold<'c>(
    node: &Node,
    commands: &'c [(usize, Command)],
) -> Result<Vec<&'c (usize, Command)>, ClientError> {
    let wins = Vec::from_iter(commands.iter().map(|(_, command)| command.win()));
    let mut states = node.wins.read(wins.iter().flatten().cloned().collect()).await?.into_iter();

    let mut allowed = Vec::new();
    let mut records = Vec::new();
    for (entry @ (partition, command), win) in commands.iter().zip(&wins) {
        let state = if win.is_some() { states.next() } else { None };
        if state.is_none_or(CouponState::permits_commands) {
            allowed.push(entry);
        } else {
            let record = LogRecord::withheld(&command.saga, &command.correlation, command.may_have_left);
            records.push((*partition, record));
        }
    }

    if !records.is_empty() {
        // These records lead to further commands, for which a test clock must wait.
        node.cancellations_begun.fetch_add(1, Ordering::AcqRel);
        let appended = node.append_all(records).await;
        node.cancellations_ended.fetch_add(1, Ordering::AcqRel);
        appended?;
    }
    Ok(allowed)
}

/// Follows the wins of the partitions that this node runs. Never returns.
///
/// It begins with all ended wins, because nothing says how far the previous node has come.
pub(super) async fn watch(node: Arc<Node>) {
    let task = node.health.register(TaskKind::Sagas, "wins");
    // A win that is read before its saga is here would be passed.
    while task.track(node.catch_up()).await.is_err() {
        sleep(INTERVAL).await;
    }

    let rows = |machine: &Machine| 0..machine.table.rows.len() as u32;
    let unread_rows = node.running().map(|(number, own)| (number, rows(&own.read().machine))).collect();
    *node.wins.position.lock().await = Position { unread_rows, ..Position::default() };

    loop {
        let followed = task.rest(follow_news(&node)).await;
        task.report(&followed);
        sleep(INTERVAL).await;
    }
}

/// Tells the sagas all that is new about their wins. Returns whether that has needed a record.
pub(super) async fn follow_news(node: &Node) -> Result<bool, ClientError> {
    let mut position = node.wins.position.lock().await;

    let mut withheld = Vec::new();
    for (number, partition) in node.running() {
        withheld.extend(partition.read().machine.withheld_followers().map(|saga| (number, saga)));
    }
    let mut has_records = tell(node, withheld).await?;

    // The position passes a win only once its sagas know.
    let mut next = position.clone();
    while let Some(sagas) = find_next(node, &mut next) {
        has_records |= tell(node, sagas).await?;
        *position = next.clone();
        yield_now().await;
    }
    Ok(has_records)
}

/// Moves the position, and returns the sagas on the way, with their partitions. `None` at the end.
fn find_next(node: &Node, position: &mut Position) -> Option<Vec<(usize, Follower)>> {
    if let Some((&number, unread)) = position.unread_rows.iter_mut().find(|(_, rows)| rows.start < rows.end) {
        let rows = unread.start..unread.end.min(unread.start + ROWS_AT_ONCE);
        unread.start = rows.end;
        let replica = node.partitions[number].read();
        return Some(replica.machine.running_followers(rows).map(|saga| (number, saga)).collect());
    }

    let ended = (node.wins.list_ended_wins)(&mut position.ended_wins);
    if ended.is_empty() {
        return None;
    }
    let mut sagas = Vec::new();
    for (number, partition) in node.running() {
        let replica = partition.read();
        for (campaign, rank) in &ended {
            sagas.extend(replica.machine.undoable_followers(campaign, *rank).map(|saga| (number, saga)));
        }
    }
    Some(sagas)
}

/// Reads the wins of some sagas, and applies the records that those need. Returns whether there were any.
async fn tell(node: &Node, sagas: Vec<(usize, Follower)>) -> Result<bool, ClientError> {
    let states = node.wins.read(sagas.iter().map(|(_, saga)| saga.coupon.clone()).collect()).await?;

    let mut records = Vec::new();
    for ((number, saga), state) in sagas.iter().zip(states) {
        let record = node.partitions[*number].read().machine.win_record(&saga.id, state);
        records.extend(record.map(|record| (*number, record)));
    }

    let has_records = !records.is_empty();
    node.reach(&node.append_all(records).await?).await;
    Ok(has_records)
}
