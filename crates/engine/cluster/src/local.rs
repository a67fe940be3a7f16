//! Appends copied batches to a partition that no decider commits.

use dibs_flow::now;
use dibs_log::{AppendError, PartitionLog};

use crate::ClusterError;

/// Appends a batch with its own offsets. Commits first if too many bytes are pending.
pub(crate) fn append(log: &PartitionLog, batch: &[u8]) -> Result<(), ClusterError> {
    match log.append_copy(batch) {
        Err(AppendError::Full) => {
            commit(log)?;
            log.append_copy(batch).map_err(ClusterError::copy)
        }
        appended => appended.map_err(ClusterError::copy),
    }
}

pub(crate) fn commit(log: &PartitionLog) -> Result<(), ClusterError> {
    log.commit(now().0).map(drop).map_err(ClusterError::copy)
}
