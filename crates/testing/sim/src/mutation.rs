//! Deliberate bugs, to test the simulation itself.

/// A deliberate bug that the checks must find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutation {
    /// No bug.
    None,
    /// The disk reports a successful sync but does not sync.
    FsyncIgnored,
    /// The ledger accepts batches of issuers that were replaced.
    EpochIgnored,
    /// All campaigns use rules 1 but are checked against the promises of rules 2. Under rules 1 a late retry
    /// can change something.
    OldRules,
    /// Callers get the verdicts of their node's records in the order of arrival, as without tickets.
    TicketsIgnored,
    /// Nodes do not ask the cluster for the end of the log, and believe that their copy is complete.
    EndIgnored,
    /// Leases are renewed while the database commits nothing, so readiness depends only on reads.
    WritesUnchecked,
    /// Running nodes do not see a seal.
    SealIgnored,
    /// The read that is sent with an append sees the state of the log from before that append.
    ReadPrecedesCommit,
    /// The seal of a node is not stored, so only that node knows of lost commits.
    LossKeptOnNode,
    /// A block is appended after its deadline.
    DeadlineIgnored,
    /// A new node finds no expired leases, so it does not know when an outage began.
    DeadNodesForgotten,
    /// Leases do not say how far the ledger is.
    ProgressUnshared,
    /// A restored log is in the same place as before.
    PlaceIgnored,
    /// A new node finds no other leases, so it does not wait for a node that runs alone.
    JoinUnannounced,
    /// Others see a lease as expired while its node still trusts it.
    LeaseExpiresEarly,
}
