//! The findings that a real shop can intend. Dibs rejects each, unless `accept` names it
//! (docs/decisions/0057).

use std::{borrow::Cow, str::FromStr};

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use super::kinds::{FindingKind, OnWrite, Scope};

/// A kind of finding that `accept` can name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct Hazard(FindingKind);

/// The hazards that a request wants.
#[derive(Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Acceptance {
    /// Hazards that this write may introduce. Their findings are only `info` afterwards.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accept: Vec<Hazard>,
}

impl FindingKind {
    /// What `accept` must name to let a finding of this kind pass.
    pub fn hazard(self) -> Option<Hazard> {
        // Rows that cannot be ruled out count as existing.
        let kind = if self == FindingKind::RowsUnknown { FindingKind::RowsExist } else { self };
        (kind.info().on_write == OnWrite::Acceptable).then_some(Hazard(kind))
    }

    /// Whether this list of `accept` lets a finding of this kind pass.
    pub fn is_named_in(self, accepted: &[Hazard]) -> bool {
        self.hazard().is_some_and(|hazard| accepted.contains(&hazard))
    }
}

impl Hazard {
    fn all() -> impl Iterator<Item = Hazard> {
        FindingKind::ALL.iter().filter_map(|kind| kind.hazard().filter(|hazard| hazard.0 == *kind))
    }

    /// Its name in `accept`.
    pub fn name(self) -> &'static str {
        self.0.name()
    }

    /// Says how to allow it. A line that accepts all hazards at once would invite copying.
    pub fn how_to_accept(self) -> String {
        let name = self.name();
        let line = match self.0.info().scope {
            Scope::Server => format!(r#"accept = ["{name}"]"#),
            Scope::Campaign | Scope::Plan => format!(r#""accept": ["{name}"]"#),
        };
        format!("To keep a hazard on purpose, name it, as in {line} or --accept {name}")
    }
}

impl FromStr for Hazard {
    type Err = String;

    fn from_str(name: &str) -> Result<Hazard, String> {
        Hazard::all().find(|hazard| hazard.name() == name.trim()).ok_or_else(|| {
            let names = Vec::from_iter(Hazard::all().map(Hazard::name));
            format!("accept: {name:?} is no hazard. The names are {}", names.join(", "))
        })
    }
}

impl TryFrom<String> for Hazard {
    type Error = String;

    fn try_from(name: String) -> Result<Hazard, String> {
        name.parse()
    }
}

impl JsonSchema for Hazard {
    fn schema_name() -> Cow<'static, str> {
        "Hazard".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "type": "string",
            "description": "A finding that rejects a write or a start, unless `accept` names it.",
            "enum": Vec::from_iter(Hazard::all()),
        })
    }
}
