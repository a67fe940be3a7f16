//! The table of background tasks.

macro_rules! kinds {
    ($($(#[$doc:meta])+ $kind:ident($name:literal, $effect:literal))+) => {
        /// What a background task does.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum TaskKind {
            $($(#[$doc])+ $kind,)+
        }

        impl TaskKind {
            /// All kinds, the most urgent first.
            pub const ALL: &[TaskKind] = &[$(TaskKind::$kind),+];

            /// Its name in the API and the metrics.
            pub fn name(self) -> &'static str {
                match self {
                    $(TaskKind::$kind => $name,)+
                }
            }

            /// What its failure means for the shop.
            pub fn effect(self) -> &'static str {
                match self {
                    $(TaskKind::$kind => $effect,)+
                }
            }
        }
    };
}

kinds! {
    /// Commits and decides a partition of the log.
    Decider("decider", "Claims cannot be written to the log")
    /// Reads the shared log of a cluster, and appends to it.
    Follower("follower", "This node cannot use the shared log")
    /// Keeps this node's share of the partitions in a cluster.
    Lease("lease", "This node cannot take its share of the issuing")
    /// Writes the coupons of a partition to the ledger.
    Issuer("issuer", "Coupons do not reach the database")
    /// Takes claims from an intake topic.
    Intake("intake", "Requests on an intake topic may get no result")
    /// Publishes coupon events.
    Relay("relay", "Coupon events are delayed")
    /// Starts sagas, and sends their commands.
    Sagas("sagas", "Sagas are delayed")
    /// Fetches the seeds of draws.
    Beacon("beacon", "A draw gets no seed")
    /// Fetches the keys that verify JWTs.
    JwtKeys("jwt_keys", "The keys for customers' tokens are not refreshed")
    /// Records claim attempts.
    Attempts("attempts", "Claim attempts are not recorded")
    /// Tells a standby that this server is alive.
    Heartbeat("heartbeat", "This server's heartbeat does not reach the database")
    /// Saves the time, from which the next start computes its outage.
    Clock("clock", "A restart would misjudge the length of its outage")
    /// Erases user ids after the retention period.
    Erasure("erasure", "User ids that are due are not erased")
}
