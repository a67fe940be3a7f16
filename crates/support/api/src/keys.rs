//! API keys and sessions.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::{Time, campaigns::Users, schema::identifier};

/// Maximum length of the display name of an API key.
pub const DISPLAY_NAME_CHARS: usize = 64;

names! {
    /// What an API key permits.
    Role { Viewer = "viewer", Till = "till", Service = "service", Backend = "backend", Support = "support", Operator = "operator", Admin = "admin" }
}

/// A new API key.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateApiKey {
    /// The journal records it with each change.
    #[schemars(transform = identifier)]
    pub name: String,
    /// What it permits.
    #[schemars(with = "Role")]
    pub role: String,
    /// Without it, the key never expires.
    #[schemars(with = "Option<Time>")]
    pub expires_at: Option<String>,
    /// The name of its holder, in any script.
    #[schemars(length(max = DISPLAY_NAME_CHARS))]
    pub display_name: Option<String>,
}

/// An API key.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct ApiKey {
    /// The journal records it with each change.
    pub name: String,
    /// What it permits.
    pub role: Role,
    /// The API key itself. Only present in the response that creates it.
    pub key: Option<String>,
    /// Absent for the key of `--admin-key`.
    pub created_at: Option<Time>,
    /// Name of the API key that created it. Empty if none was needed.
    pub created_by: Option<String>,
    /// Absent if the key never expires.
    pub expires_at: Option<Time>,
    /// The name of its holder.
    pub display_name: Option<String>,
    /// When it last opened the console or the POS page. It is updated once in 24 hours. Calls of programs do
    /// not count.
    pub console_used_at: Option<Time>,
}

/// A page of API keys.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct ApiKeys {
    /// Ordered by name. The key of `--admin-key` is the first.
    pub api_keys: Vec<ApiKey>,
    /// Use as `after` for the next page. Absent on the last page.
    pub next: Option<String>,
}

/// An API key that no longer works.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct RevokedApiKey {
    /// Its name.
    pub name: String,
    /// `false` after a dry run.
    #[schemars(extend("enum" = [true, false]))]
    pub revoked: bool,
}

/// Signs a browser in.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SignIn {
    /// The API key.
    pub key: String,
}

/// Who is signed in.
#[skip_serializing_none]
#[derive(Default, Serialize, JsonSchema)]
pub struct Session {
    /// Whether this browser may use the console.
    pub signed_in: bool,
    /// Whether there are API keys. Without them, only browsers on the machine of the server are signed in.
    pub keys_exist: bool,
    /// How long a sign-in lasts.
    pub sign_in_days: u32,
    /// Role of the API key.
    pub role: Option<Role>,
    /// Name of the API key. Absent if none is needed.
    pub api_key: Option<String>,
    /// Whether this role may read the ids of users.
    pub reads_users: Option<bool>,
    /// How the event page identifies the user. With `body`, it has no button.
    pub users: Option<Users>,
    /// True if only the shop's backend can claim, because the server has keys and no login. Otherwise absent.
    pub backend_only: Option<bool>,
    /// True if customers have a login, so that a campaign needs `customers_claim` for them. Otherwise absent.
    pub has_login: Option<bool>,
    /// True if customers can claim only with personal links (`--links-only`). Otherwise absent.
    pub links_only: Option<bool>,
    /// Whether the server fetches the seeds of draws (`--beacon`).
    pub draws_by_itself: Option<bool>,
    /// The fields that the shop's coupon table needs in the `data` of a campaign. Absent if the server has no
    /// such table.
    pub table_data_fields: Option<Vec<String>>,
}

/// Opens `GET …/live` and `GET …/opening` of one campaign without a login.
#[derive(Serialize, JsonSchema)]
pub struct WallPass {
    /// ID of the campaign.
    pub campaign: String,
    /// Send it as `Authorization: Wall PASS`.
    pub pass: String,
    /// When the pass expires.
    pub ends_at: Time,
}

/// The public keys of the server.
#[derive(Serialize, JsonSchema)]
pub struct Keys {
    /// One for each use.
    pub keys: Vec<PublicKey>,
}

/// A key that verifies signatures.
#[derive(Serialize, JsonSchema)]
pub struct PublicKey {
    /// What it verifies.
    #[serde(rename = "use")]
    #[schemars(extend("enum" = ["receipts"]))]
    pub purpose: &'static str,
    /// Its algorithm.
    #[schemars(extend("enum" = ["Ed25519"]))]
    pub algorithm: &'static str,
    /// 64 hexadecimal digits.
    pub public_key: String,
}
