//! The table of findings. A new row appears in `dibs status` and in the gauge `dibs_findings`, and raises
//! `DibsNeedsAttention`.

use dibs_api::health::{Finding, Severity};

/// What a finding is about.
#[derive(Clone, Copy)]
pub(super) struct Kind {
    pub(super) name: &'static str,
    pub(super) source: &'static str,
    pub(super) severity: Severity,
}

impl Kind {
    pub(super) fn with(self, message: impl Into<String>) -> Finding {
        let Kind { name, source, severity } = self;
        Finding { kind: name.into(), source: source.into(), severity, message: message.into() }
    }
}

macro_rules! kinds {
    ($($kind:ident($name:literal, $source:literal, $severity:ident))+) => {
        $(pub(super) const $kind: Kind = Kind { name: $name, source: $source, severity: Severity::$severity };)+
        pub(super) const ALL: &[Kind] = &[$($kind),+];
    };
}

kinds! {
    NOT_READY("not_ready", "server", Critical)
    TASK("task", "server", Warning)
    DISK("disk", "server", Critical)
    CLOCK("clock", "server", Critical)
    CERTIFICATE("certificate", "server", Warning)
    LOGIN("login", "server", Critical)
    RESTORE("restore", "server", Critical)
    OLD_BACKUP("old_backup", "server", Warning)
    STANDBY("standby", "server", Warning)
    LOST_COMMITS("lost_commits", "server", Critical)
    UNSYNCED_COMMITS("unsynced_commits", "server", Critical)
    DATABASE("database", "ledger", Critical)
    REFUSED_COUPONS("refused_coupons", "ledger", Critical)
    REVIVED_ROWS("revived_rows", "ledger", Critical)
    MISSING_ROWS("missing_rows", "ledger", Warning)
    WITHHELD("withheld", "withheld", Warning)
    QUEUE("queue", "queue", Warning)
    INTAKE("intake", "intake", Critical)
    DRAW("draw", "draws", Critical)
    REFUSED_EVENTS("refused_events", "events", Warning)
    STUCK_SAGAS("stuck_sagas", "sagas", Warning)
    SAGA_TIMEOUTS("saga_timeouts", "sagas", Critical)
    SAGA_FILE("saga_file", "sagas", Warning)
    DEAD_LETTERS("dead_letters", "dead_letters", Warning)
    FAILED_CHECK("failed_check", "checks", Warning)
    UNCHECKED("unchecked", "server", Warning)
    OVERDUE_SAGAS("overdue_sagas", "sagas", Info)
    DATABASE_RISK("database_risk", "server", Info)
    UNPAID_COUPONS("unpaid_coupons", "campaigns", Info)
    TABLE_ROWS("table_rows", "ledger", Info)
    CHECK_WARNING("check_warning", "checks", Info)
}

/// Reports that the findings of a kind are unknown for `subject`.
pub(super) fn unchecked(kind: Kind, subject: &str, cause: impl std::fmt::Display) -> Finding {
    Kind { source: kind.source, ..UNCHECKED }.with(format!("Cannot check {subject}: {cause}"))
}
