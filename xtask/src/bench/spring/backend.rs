//! What can be behind the controller.

#[derive(Clone, Copy, Debug, PartialEq, clap::ValueEnum)]
pub(super) enum Backend {
    Redis,
    RedisScript,
    /// Lua with `appendfsync always`, and a winner waits for Kafka's acknowledgement.
    RedisDurable,
    Sql,
    Dibs,
    DibsOnMysql,
    DibsOnPostgres,
    /// No shop is in between.
    Direct,
    Waiting,
    Nothing,
}

impl Backend {
    /// Whether it only shows the limit of any backend.
    pub(super) fn is_baseline(self) -> bool {
        matches!(self, Backend::Waiting | Backend::Nothing)
    }

    pub(super) fn has_dibs(self) -> bool {
        matches!(self, Backend::Dibs | Backend::DibsOnMysql | Backend::DibsOnPostgres | Backend::Direct)
    }

    pub(super) fn has_redis(self) -> bool {
        matches!(self, Backend::Redis | Backend::RedisScript | Backend::RedisDurable)
    }

    /// Returns the Spring profile of its shop.
    pub(super) fn profile(self) -> &'static str {
        match self {
            Backend::Redis | Backend::RedisScript | Backend::RedisDurable => "redis",
            Backend::Dibs | Backend::DibsOnMysql | Backend::DibsOnPostgres | Backend::Direct => "dibs",
            Backend::Sql => "sql",
            Backend::Waiting => "waiting",
            Backend::Nothing => "nothing",
        }
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Backend::Redis => "Spring, Redis and Kafka",
            Backend::RedisScript => "Spring, Redis (Lua) and Kafka",
            Backend::RedisDurable => "Spring, synced Redis, awaited Kafka",
            Backend::Sql => "Spring and one SQL transaction",
            Backend::Dibs => "Spring and Dibs",
            Backend::DibsOnMysql => "Spring and Dibs, log in MySQL",
            Backend::DibsOnPostgres => "Spring and Dibs, log in PostgreSQL",
            Backend::Direct => "Dibs directly",
            Backend::Waiting => "Spring, sleeping for 1 ms",
            Backend::Nothing => "Spring, doing nothing",
        }
    }
}
