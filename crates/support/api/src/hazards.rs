//! Setups that Dibs allows, and that usually cost money, access or data. Each is a warning, and an error in
//! strict mode.
//!
//! The start, plans, the pre-launch checks, the command line and the reference all take their names and
//! sentences from here.

use std::{borrow::Cow, fmt, str::FromStr};

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::check_name::CheckName;

/// The highest level of `strict`. The list of a released level is fixed, so a new hazard needs a new one.
pub const LATEST_LEVEL: u8 = 2;

names! {
    /// What a hazard stops in strict mode: a start or a reload, the write of a campaign, or a claim.
    Scope { Server = "server", Campaign = "campaign", Claim = "claim" }
}

/// The definition of a hazard.
#[derive(Serialize)]
pub struct HazardInfo {
    /// Its name in `accept`.
    pub name: &'static str,
    /// The lowest level of `strict` that rejects it.
    pub level: u8,
    /// What it belongs to.
    pub scope: Scope,
    /// The pre-launch check that shows it, beside the plan.
    pub check: Option<CheckName>,
    /// What goes wrong.
    pub problem: &'static str,
    /// What to do. The first line in backticks removes it.
    pub fix: &'static str,
}

macro_rules! hazards {
    ($($variant:ident($name:literal, $level:literal, $scope:ident, $check:expr) $problem:literal $fix:literal)+) => {
        /// A setup that strict mode rejects.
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
                        name: $name, level: $level, scope: Scope::$scope, check: $check, problem: $problem, fix: $fix,
                    }),+
                }
            }
        }
    };
}

hazards! {
    NoLogin("no_login", 1, Server, Some(CheckName::Claimers))
        "Without a login setting, anybody who reaches the server can claim, read and cancel coupons for any user."
        "If only your backend calls Dibs, set `backend_only = true` (--backend-only). For customers, set jwt_key, jwt_issuer, \
         jwt_hmac_secret_file, user_header or links_only."
    NoAdminKey("no_admin_key", 1, Server, None)
        "The server has no admin key. While no API key exists, its main port accepts every request, so anybody who reaches \
         it can act as staff."
        "Set `admin_key = \"SECRET\"` (DIBS_ADMIN_KEY), with at least 16 random characters."
    LostProtection("lost_protection", 1, Server, Some(CheckName::Protections))
        "The settings lack a protection that an earlier start had."
        "Restore the setting. If you intend this, start once with `--drop-protections`."
    CheckoutUndeclared("checkout_undeclared", 1, Server, Some(CheckName::CouponTable))
        "The mapping of your coupon table does not say where coupons are used, so one can be spent twice."
        "If your checkout updates the table itself, add `checkout_in_shop = true` at the top of the mapping. If it calls redeem, set it to false."
    CheckoutUnguarded("checkout_unguarded", 1, Server, Some(CheckName::CouponTable))
        "A checkout that loads a row and saves it later, as with JPA, can overwrite a cancellation and oversell."
        "Map your @Version column: add `version = \"version\"` to the columns of the mapping. Only if your checkout's UPDATE has the \
         unused status in its WHERE, set checkout_updates_conditionally = true at the top instead."
    SagaSuccessUndeclared("saga_success_undeclared", 1, Server, Some(CheckName::Sagas))
        "A saga step declares no success, so an unknown reply such as {\"success\":false} completes it."
        "Give the step a line such as `reply.success = { field = \"status\", equals = \"OK\" }`, and increase the saga's version."
    SagaCouponsUndeclared("saga_coupons_undeclared", 1, Server, Some(CheckName::Sagas))
        "A saga does not declare which coupons start it, so it also runs for other campaigns, grants or replaced codes."
        "Add the missing entries of `campaigns = { field = \"data.saga\", equals = \"NAME\" }, grants = false, replacements = false` \
         to its start, and increase its version. Give its campaigns that data."
    SagaCompensationUndeclared("saga_compensation_undeclared", 1, Server, Some(CheckName::Sagas))
        "A saga step has no compensation, so its effect stays when the saga fails."
        "Give the step `compensate = \"TOPIC\"`, and increase the saga's version. If it cannot be undone, as with a parcel, accept this \
         hazard, and Dibs reports its unknown outcomes. compensate = false turns those reports off, so use it only for notifications."

    CustomersConfirm("customers_confirm", 1, Campaign, Some(CheckName::Confirmation))
        "Winners can confirm their own reservations without paying."
        "Set `\"service_confirms\": true` (--service-confirms)."
    NothingToConfirm("nothing_to_confirm", 1, Campaign, Some(CheckName::Confirmation))
        "service_confirms has no effect without hold_seconds. Winners get their coupons at once."
        "Set the time to pay, such as `\"hold_seconds\": 600` (--hold-seconds)."
    CustomersCancel("customers_cancel", 1, Campaign, Some(CheckName::Cancellation))
        "Customers can cancel a paid coupon themselves, at any time."
        "Set `\"service_cancels\": true` (--service-cancels), or a deadline in cancel_until."
    DataMissing("data_missing", 1, Campaign, Some(CheckName::CouponTable))
        "Your coupon table needs data. Until you add it, winners get no rows, and their coupons are not issued."
        "Set `\"data\": {\"FIELD\": VALUE}` (--data). Only if such campaigns should never get rows, set skip_without_data = true in the mapping."
    KeyRepeats("key_repeats", 1, Campaign, Some(CheckName::CouponTable))
        "A user can win two coupons with the same key in your coupon table, and the second gets no row."
        "Set `\"per_user_limit\": 1`, or add code or rank to the key. See \"Change the key\" in docs/coupon-table.md."
    KeyRepeatsAfterCancel("key_repeats_after_cancel", 1, Campaign, Some(CheckName::CouponTable))
        "A user who wins again after a cancellation or a return gets no row in your coupon table, because the first has its key."
        "Set `\"claim_again_after_cancel\": false`, and do not set unused_coupons to return. Or add code or rank to the key. See \
         \"Change the key\" in docs/coupon-table.md."
    KeyShared("key_shared", 1, Campaign, Some(CheckName::CouponTable))
        "A coupon of another campaign can have the same key in your coupon table, and the second gets no row."
        "Give this campaign its own policy with `\"data\": {\"FIELD\": VALUE}`, or add campaign to the key. See \"Change the key\" in docs/coupon-table.md."
    RowsExist("rows_exist", 1, Campaign, Some(CheckName::CouponTable))
        "Your coupon table already has rows with this campaign's key, such as its policy id. The stock comes on top of them. \
         Their owners would win stock, and get no new row."
        "If Dibs wrote these rows and has lost its data, recover it first (docs/disaster-recovery.md). Otherwise use a new policy with \
         `\"data\": {\"FIELD\": VALUE}`, or see \"Move a running policy\" in docs/coupon-table.md."
    RowsRejected("rows_rejected", 1, Campaign, Some(CheckName::CouponTable))
        "The coupons of this campaign do not fit a column of your coupon table, so winners can get no row."
        "Change the campaign or that column."
    NotEnforced("not_enforced", 1, Campaign, None)
        "Your checkout uses coupons in your own table, where Dibs cannot enforce valid_from or max_redemptions."
        "Remove the setting, or check it in your checkout and accept this hazard."
    CancelledWinsAgain("cancelled_wins_again", 1, Campaign, None)
        "A customer who was cancelled for abuse can win again with the same card, device or other fact."
        "Set `\"claim_again_after_cancel\": false`."
    StockInFirstRound("stock_in_first_round", 1, Campaign, None)
        "The first round can give away the stock of all rounds."
        "Add a shared limit per round or period, such as `\"limits\": [{\"per\": [\"round\"], \"max\": NUMBER}]`."
    OpenOnDaysOff("open_on_days_off", 1, Campaign, None)
        "With weekdays, a round stays open until the next one begins, so Friday's lasts all weekend."
        "Add your zone to rounds, such as `\"midnight_zone\": \"Asia/Seoul\"`, or add open_seconds."
    PeriodsShifted("periods_shifted", 1, Campaign, None)
        "Periods count rounds, so with the new schedule a limit per day or week resets at other times, or not at all."
        "List the first round of each period, such as `\"periods\": {\"day\": [1, 3, 6]}`. To see the new rounds, accept this in a dry run."
    NeverErased("never_erased", 1, Campaign, None)
        "The campaign has no end, so erase_after_days never erases its user ids."
        "Set `\"closes_at\": \"TIME\"` (--closes-at)."

    DatabaseMissing("database_missing", 2, Server, None)
        "The settings have the password of a database, but no database. A node that should share its log would decide alone, and oversell."
        "Check the spelling of the settings log and ledger (DIBS_LOG, DIBS_LEDGER). If this server needs no database, remove the password."
    UserIdRejected("user_id_rejected", 2, Claim, None)
        "A user id does not fit the type or the length of its column in your coupon table. Its win would take a unit, and get no row."
        "Send the id that your table has for the member, such as its number and not its login name. After widening the column, restart Dibs."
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
            "description": "A setup that strict mode rejects.",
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

/// The hazards that a request wants.
#[derive(Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Acceptance {
    /// Hazards that this write may introduce. They are not stored.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accept: Vec<Hazard>,
}

/// The settings `strict` and `accept`.
#[derive(Clone, Debug, Default)]
pub struct Strictness {
    /// 0 only warns.
    pub level: u8,
    /// These cause neither a warning nor an error.
    pub accepted: Vec<Hazard>,
}

impl Strictness {
    /// Whether the user wants a hazard.
    pub fn accepts(&self, hazard: Hazard) -> bool {
        self.accepted.contains(&hazard)
    }

    /// Whether a hazard is an error.
    pub fn rejects(&self, hazard: Hazard) -> bool {
        hazard.info().level <= self.level && !self.accepts(hazard)
    }
}

/// The message that lists rejected hazards. `example` is one of them: a line that accepts all would invite
/// copying.
pub fn explain_rejection(scope: Scope, sentences: impl Iterator<Item = String>, example: Hazard) -> String {
    let list = json!([example]);
    let name = example.info().name;
    let (subject, line) = match scope {
        Scope::Server | Scope::Claim => ("these settings", format!("accept = {list}")),
        Scope::Campaign => ("this campaign", format!("\"accept\": {list}")),
    };
    let items: String = sentences.flat_map(|sentence| ["\n  - ".to_owned(), sentence]).collect();
    format!(
        "strict mode rejects {subject}:{items}\nTo keep a hazard on purpose, name it, as in {line} or --accept {name}"
    )
}
