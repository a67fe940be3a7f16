//! Everything that can be wrong is a finding (docs/decisions/0064). A rejected write, a plan, the checks of
//! an event, `dibs status`, the console and the metric all show findings of the one [`FindingKind`] table.

mod hazard;
mod kinds;

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

pub use self::{
    hazard::{Acceptance, Hazard},
    kinds::{FindingKind, KindInfo, OnWrite, Scope},
};
use crate::statement_value::StatementValue;

names! {
    /// `critical` needs a person at once, and `warning` the same day. `info` can be intended, so it raises no
    /// alert and does not make `dibs status` fail.
    Severity { Critical = "critical", Warning = "warning", Info = "info" }
}

/// Something that is wrong, or may be.
#[skip_serializing_none]
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Finding {
    /// Its id.
    pub kind: FindingKind,
    /// The campaign that it is about. Absent if it is about the server.
    pub subject: Option<String>,
    /// That of its kind, or `info` once it is accepted.
    pub severity: Severity,
    /// True if a write or the server's settings have accepted it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub accepted: bool,
    /// What is wrong, in English and with times in UTC. Its wording can change.
    pub message: String,
    /// What to do.
    pub fix: String,
    /// The values in the message.
    pub value: Box<StatementValue>,
}

impl FindingKind {
    /// A finding with only the words of its kind.
    pub fn found(self) -> Finding {
        let KindInfo { severity, problem, fix, .. } = self.info();
        Finding {
            kind: self,
            subject: None,
            severity,
            accepted: false,
            message: problem.to_owned(),
            fix: fix.to_owned(),
            value: Box::default(),
        }
    }

    /// A finding whose message goes on with a cause or a number.
    pub fn with(self, detail: impl fmt::Display) -> Finding {
        let problem = self.info().problem.trim_end_matches('.');
        let detail = detail.to_string();
        Finding { message: format!("{problem}: {}.", detail.trim_end_matches('.')), ..self.found() }
    }

    /// Says that a probe cannot tell whether there are findings of this kind.
    pub fn unchecked(self, cause: impl fmt::Display) -> Finding {
        FindingKind::Unchecked.with(format!("{} ({cause})", self.name()))
    }
}

impl Finding {
    /// Makes a campaign its subject.
    pub fn of(self, campaign: &str) -> Finding {
        Finding { subject: Some(campaign.to_owned()), fix: self.fix.replace("{id}", campaign), ..self }
    }

    /// Adds the values from which the console words it in Korean.
    pub fn valued(self, value: StatementValue) -> Finding {
        Finding { value: Box::new(value), ..self }
    }

    /// Marks it as accepted if one of these hazards is its own.
    pub fn accept(&mut self, accepted: &[Hazard]) {
        if self.kind.is_named_in(accepted) {
            self.accepted = true;
            self.severity = Severity::Info;
        }
    }

    /// Whether it makes `dibs status` fail, and raises an alert.
    pub fn needs_attention(&self) -> bool {
        self.severity != Severity::Info
    }

    /// Whether an event must not open with it. What the server cannot check is never good.
    pub fn prevents_opening(&self) -> bool {
        self.severity == Severity::Critical || self.kind == FindingKind::Unchecked || self.rejects_write()
    }

    /// Whether a write or a start that introduces it fails.
    pub fn rejects_write(&self) -> bool {
        !self.accepted && self.kind.info().on_write != OnWrite::Passes
    }
}

/// Without the subject, because most views show the findings of only one.
impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Finding { kind, message, fix, .. } = self;
        if self.accepted {
            write!(f, "{message} [{}, accepted]", kind.name())
        } else {
            write!(f, "{message} {fix} [{}]", kind.name())
        }
    }
}
