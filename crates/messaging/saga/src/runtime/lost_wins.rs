//! Stops the sagas whose wins a restore has lost (docs/decisions/0071).
//!
//! Each command checks its win too. But a saga that waits for its last reply sends no further one.

use std::{sync::Arc, time::Duration};

use tokio::{task::yield_now, time::sleep};

use super::{Coupon, CouponState, ReadCoupons, node::Node};
use crate::{LogRecord, Machine, SagaState, stored::StoredSaga};

/// Sagas that are read under one lock.
const ROWS_AT_ONCE: usize = 1_000;
const RETRY: Duration = Duration::from_secs(1);

/// Checks the running sagas of these partitions once. Other tasks report a log that does not respond.
pub(super) async fn stop_sagas(node: Arc<Node>, read_coupons: ReadCoupons, partitions: Vec<usize>) {
    for number in partitions {
        while let Err(error) = stop_in_partition(&node, &read_coupons, number).await {
            tracing::debug!(error, "the wins of the sagas were not checked");
            sleep(RETRY).await;
        }
    }
}

async fn stop_in_partition(node: &Node, read_coupons: &ReadCoupons, number: usize) -> Result<(), String> {
    let partition = &node.partitions[number];
    let rows = partition.read().machine.table.rows.len();
    let mut running = Vec::new();
    for first in (0..rows).step_by(ROWS_AT_ONCE) {
        running.extend(find_running(&partition.read().machine, first));
        yield_now().await;
    }
    if running.is_empty() {
        return Ok(());
    }

    let (ids, coupons): (Vec<String>, Vec<Coupon>) = running.into_iter().unzip();
    let states = read_coupons(coupons).await?;
    let lost = ids.iter().zip(states).filter(|(_, state)| *state == CouponState::Lost);
    let records = lost.map(|(id, _)| (number, LogRecord::win_lost(id))).collect();
    node.append_all(records).await.map(drop).map_err(|error| error.to_string())
}

/// The id and the coupon of the sagas that go forward, in some rows from `first` on.
fn find_running(machine: &Machine, first: usize) -> Vec<(String, Coupon)> {
    let mut found = Vec::new();
    for bytes in machine.table.rows.iter().skip(first).take(ROWS_AT_ONCE).filter(|bytes| !bytes.is_empty()) {
        let saga = StoredSaga(bytes);
        let header = saga.header();
        if matches!(header.state, SagaState::Running | SagaState::Retrying) {
            let input = saga.input(&machine.versions[usize::from(header.definition)].dictionary);
            found.extend(serde_json::from_slice(&input).ok().map(|coupon| (saga.id().to_owned(), coupon)));
        }
    }
    found
}
