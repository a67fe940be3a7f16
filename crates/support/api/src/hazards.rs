//! Setups that usually cost money or data, but that a real shop can intend. Dibs rejects each, unless
//! `accept` names it (docs/decisions/0057).
//!
//! The start, plans, the pre-launch checks, the command line and the reference all take their names and
//! sentences from here.

use std::{borrow::Cow, fmt, str::FromStr};

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

names! {
    /// What a hazard stops: the start of a server, or the write of a campaign.
    Scope { Server = "server", Campaign = "campaign" }
}

/// The definition of a hazard.
#[derive(Serialize)]
pub struct HazardInfo {
    /// Its name in `accept`.
    pub name: &'static str,
    /// What it belongs to.
    pub scope: Scope,
    /// What goes wrong.
    pub problem: &'static str,
    /// What to do. The first line in backticks removes it.
    pub fix: &'static str,
}

macro_rules! hazards {
    ($($variant:ident($name:literal, $scope:ident) $problem:literal $fix:literal)+) => {
        /// A setup that Dibs rejects, unless `accept` names it.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(try_from = "String", into = "&'static str")]
        pub enum Hazard {
            $(#[doc = $problem] $variant),+
        }

        impl Hazard {
            /// All hazards.
            pub const ALL: &[Hazard] = &[$(Hazard::$variant),+];

            /// Its definition.
            pub fn info(self) -> HazardInfo {
                match self {
                    $(Hazard::$variant => HazardInfo {
                        name: $name, scope: Scope::$scope, problem: $problem, fix: $fix,
                    }),+
                }
            }
        }
    };
}

hazards! {
    UnsyncedCommits("unsynced_commits", Server)
        "The database of the log can lose commits in a crash or a failover. Dibs would then give a code to a second person."
        "Change these settings of the database."
    SagaCompensationUndeclared("saga_compensation_undeclared", Server)
        "A saga step has no compensation, so its effect stays when the saga fails."
        "Give the step `compensate = \"TOPIC\"`, and increase the saga's version. If it cannot be undone, as with a parcel, accept this \
         hazard, and Dibs reports its unknown outcomes. compensate = false turns those reports off, so use it only for notifications."

    CodesMissing("codes_missing", Campaign)
        "The campaign has fewer unused codes than units, so a winner can get no code."
        "Import more codes first, with `dibs campaign import-codes ID FILE`. That also works before you create the campaign. If the \
         codes arrive later, accept this hazard, and the winners get them in their order."
    KeyShared("key_shared", Campaign)
        "A coupon of another campaign can have the same key in your coupon table, and the second gets no row."
        "Give this campaign its own policy with `\"data\": {\"FIELD\": VALUE}`, or add campaign to the key. See \"Change the key\" in docs/coupon-table.md."
    RowsExist("rows_exist", Campaign)
        "Your coupon table already has rows with this campaign's key, such as its policy id. The stock comes on top of them. \
         Their owners would win stock, and get no new row, even if they pay."
        "If Dibs wrote these rows and has lost its data, recover it first (docs/disaster-recovery.md). Otherwise use a new policy with \
         `\"data\": {\"FIELD\": VALUE}`, or see \"Move a running policy\" in docs/coupon-table.md."
    NotEnforced("not_enforced", Campaign)
        "Your checkout uses coupons in your own table, where Dibs cannot enforce valid_from or max_redemptions."
        "Remove the setting, or check it in your checkout and accept this hazard."
    StockInFirstRound("stock_in_first_round", Campaign)
        "The first round can give away the stock of all rounds."
        "Add a shared limit per round or period, such as `\"limits\": [{\"per\": [\"round\"], \"max\": NUMBER}]`."
    PeriodsShifted("periods_shifted", Campaign)
        "Periods count rounds, so with the new schedule a limit per day or week resets at other times, or not at all."
        "List the first round of each period, such as `\"periods\": {\"day\": [1, 3, 6]}`. To see the new rounds, accept this in a dry run."
    NeverErased("never_erased", Campaign)
        "The campaign has no end, so erase_after_days never erases its user ids."
        "Set `\"closes_at\": \"TIME\"` (--closes-at)."
}

impl Hazard {
    /// An occurrence of it, with a phrase that says where.
    pub fn at(self, place: impl ToString) -> FoundHazard {
        FoundHazard { hazard: self, place: Some(place.to_string()) }
    }
}

impl From<Hazard> for &'static str {
    fn from(hazard: Hazard) -> &'static str {
        hazard.info().name
    }
}

impl FromStr for Hazard {
    type Err = String;

    fn from_str(name: &str) -> Result<Hazard, String> {
        Hazard::ALL.iter().copied().find(|hazard| hazard.info().name == name.trim()).ok_or_else(|| {
            let names = Vec::from_iter(Hazard::ALL.iter().map(|hazard| hazard.info().name));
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
            "description": "A setup that Dibs rejects, unless `accept` names it.",
            "enum": Hazard::ALL,
            "x-hazards": Vec::from_iter(Hazard::ALL.iter().map(|hazard| hazard.info())),
        })
    }
}

/// One occurrence of a hazard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundHazard {
    /// Which one.
    pub hazard: Hazard,
    /// The steps, fields or campaigns that have it.
    place: Option<String>,
}

impl From<Hazard> for FoundHazard {
    fn from(hazard: Hazard) -> FoundHazard {
        FoundHazard { hazard, place: None }
    }
}

impl fmt::Display for FoundHazard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let HazardInfo { name, problem, fix, .. } = self.hazard.info();
        let place = self.place.as_ref().map_or(String::new(), |place| format!(" {place}."));
        write!(f, "{problem}{place} {fix} [{name}]")
    }
}

impl FoundHazard {
    /// Fails with the message for the operator, unless the server's settings accept the hazard.
    pub fn check(&self, accepted: &[Hazard]) -> Result<(), String> {
        if accepted.contains(&self.hazard) {
            return Ok(());
        }
        Err(format!("{self}\n{}", how_to_accept(self.hazard)))
    }
}

/// The hazards that a request wants.
#[derive(Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Acceptance {
    /// Hazards that this write may introduce. They are not stored.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accept: Vec<Hazard>,
}

/// Says how to allow a hazard that was rejected. It names only this one, because a line that accepts all
/// would invite copying.
pub fn how_to_accept(hazard: Hazard) -> String {
    let HazardInfo { name, scope, .. } = hazard.info();
    let line = match scope {
        Scope::Server => format!(r#"accept = ["{name}"]"#),
        Scope::Campaign => format!(r#""accept": ["{name}"]"#),
    };
    format!("To keep a hazard on purpose, name it, as in {line} or --accept {name}")
}
