//! A saga follows its win: after a cancellation, it takes no further step (docs/decisions/0069).
//!
//! Example: Kim's saga waits for the points service while the shop refunds her, and Lee wins the last pair.
//! The command to ship Kim's pair stays here, and her saga is compensated.

use std::sync::atomic::Ordering;

use dibs_client::ClientError;
use serde::Deserialize;
use serde_json::Value;

use super::{Coupon, CouponState, ReadCoupons, node::Node};
use crate::{Command, Direction, LogRecord};

/// Returns the commands that may be sent. For each other one, the log of the sagas says that its win was
/// cancelled or lost. Each command comes with the number of its saga's partition.
pub(super) async fn withhold<'c>(
    node: &Node,
    read_coupons: &ReadCoupons,
    commands: &'c [(usize, Command)],
) -> Result<Vec<&'c (usize, Command)>, ClientError> {
    let wins = Vec::from_iter(commands.iter().map(|(_, command)| win_to_follow(command)));
    let named = Vec::from_iter(wins.iter().flatten().cloned());
    if named.is_empty() {
        return Ok(commands.iter().collect());
    }
    let states = read_coupons(named).await;
    let mut states = states
        .map_err(|error| ClientError::Disconnected { address: format!("the campaigns' log ({error})") })?
        .into_iter();

    let mut allowed = Vec::new();
    let mut records = Vec::new();
    for (entry @ (partition, command), win) in commands.iter().zip(&wins) {
        let state = if win.is_some() { states.next() } else { None };
        match state {
            Some(CouponState::Cancelled) => {
                let record =
                    LogRecord::win_cancelled(&command.saga, &command.correlation, command.may_have_left);
                records.push((*partition, record));
            }
            Some(CouponState::Lost) => records.push((*partition, LogRecord::win_lost(&command.saga))),
            _ => allowed.push(entry),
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

/// The win on which a command depends. A compensation has none. Nor has a saga that deals with a
/// cancellation, such as one that the event `cancelled` has started.
fn win_to_follow(command: &Command) -> Option<Coupon> {
    #[derive(Deserialize)]
    struct Body {
        input: Value,
    }
    if command.direction == Direction::Compensate {
        return None;
    }

    let Body { input } = serde_json::from_slice(&command.value).ok()?;
    if input["status"] == "cancelled" { None } else { serde_json::from_value(input).ok() }
}
