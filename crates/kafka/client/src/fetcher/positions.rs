//! Replaces positions of partitions by offsets.

use crate::{ClientError, Cluster, Isolation, OffsetSpec, TopicPartition};

/// Where to fetch a partition from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Position {
    Offset(i64),
    /// The offset still has to be looked up.
    Lookup(OffsetSpec),
    /// The log does not contain this offset. The reason still has to be looked up.
    OutOfRange(i64),
}

impl Position {
    pub(super) fn offset(self) -> Option<i64> {
        match self {
            Position::Offset(offset) => Some(offset),
            Position::Lookup(_) | Position::OutOfRange(_) => None,
        }
    }
}

/// Result of [`resolve`] for one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ResolvedPosition {
    Offset(i64),
    /// The records at this offset were deleted, for example by retention.
    Deleted(i64),
    /// The log ends at `end`, before the offset.
    Truncated {
        offset: i64,
        end: i64,
    },
}

/// Looks up the offsets of positions.
pub(super) async fn resolve(
    cluster: &Cluster,
    positions: &[(TopicPartition, Position)],
    isolation: Isolation,
) -> Result<Vec<(TopicPartition, ResolvedPosition)>, ClientError> {
    let (mut lookups, mut by_time, mut starts, mut ends) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    for (tp, position) in positions {
        match position {
            Position::Lookup(at) => {
                lookups.push((tp.clone(), *at));
                if let OffsetSpec::Time(_) = at {
                    by_time.push((tp.clone(), OffsetSpec::Latest));
                }
            }
            Position::OutOfRange(_) => {
                starts.push((tp.clone(), OffsetSpec::Earliest));
                ends.push((tp.clone(), OffsetSpec::Latest));
            }
            Position::Offset(_) => {}
        }
    }
    // For partitions without a record that is recent enough. Read before the lookup by time: a record that is
    // written between both is fetched, and not skipped.
    let ends_before = cluster.offsets(&by_time, isolation).await?;
    let found = cluster.offsets(&lookups, isolation).await?;
    let starts = cluster.offsets(&starts, Isolation::ReadUncommitted).await?;
    let ends = cluster.offsets(&ends, Isolation::ReadUncommitted).await?;
    let resolved = positions.iter().filter_map(|(tp, position)| {
        let resolved = match *position {
            Position::Offset(offset) => ResolvedPosition::Offset(offset),
            Position::Lookup(_) => {
                let found = found.get(tp).copied().flatten().or(ends_before.get(tp).copied().flatten())?;
                ResolvedPosition::Offset(found.offset)
            }
            Position::OutOfRange(offset) => {
                let (start, end) = (starts.get(tp).copied().flatten()?, ends.get(tp).copied().flatten()?);
                match offset {
                    _ if offset < start.offset => ResolvedPosition::Deleted(offset),
                    _ if offset > end.offset => ResolvedPosition::Truncated { offset, end: end.offset },
                    // The broker that rejected the offset was not up to date.
                    _ => ResolvedPosition::Offset(offset),
                }
            }
        };
        Some((tp.clone(), resolved))
    });
    Ok(resolved.collect())
}
