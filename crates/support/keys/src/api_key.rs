//! API keys: who may call what, and the name under which the log records it.

use std::{
    collections::{BTreeMap, HashMap},
    fmt,
};

use dibs_model::{KeyName, Timestamp};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// What the holder of an API key may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Read everything.
    Viewer,
    /// Look up and redeem coupons.
    Till,
    /// Claim, confirm and cancel for any user.
    Service,
    /// Both of them, for a shop's backend.
    Backend,
    /// Find people, and grant, replace and cancel single coupons.
    Support,
    /// Manage campaigns.
    Operator,
    /// Everything, API keys included.
    Admin,
}

impl Role {
    /// All roles.
    pub const ALL: [Role; 7] =
        [Role::Viewer, Role::Till, Role::Service, Role::Backend, Role::Support, Role::Operator, Role::Admin];

    /// The stable name.
    pub fn name(self) -> &'static str {
        match self {
            Role::Viewer => "viewer",
            Role::Till => "till",
            Role::Service => "service",
            Role::Backend => "backend",
            Role::Support => "support",
            Role::Operator => "operator",
            Role::Admin => "admin",
        }
    }

    /// The role of a name.
    pub fn parse(name: &str) -> Option<Role> {
        Role::ALL.into_iter().find(|r| r.name() == name)
    }
}

const TOKEN_BYTES: usize = 20;

/// What the holder of an API key shows: `dibs_` and 160 random bits.
pub struct Token(String);

impl Token {
    /// Makes a new token.
    ///
    /// # Panics
    /// If the operating system gives no randomness.
    pub fn random() -> Token {
        let mut bytes = [0; TOKEN_BYTES];
        getrandom::fill(&mut bytes).expect("the operating system gives randomness");
        Token(format!("dibs_{}", data_encoding::HEXLOWER.encode(&bytes)))
    }

    /// Whether a text has the form of a token.
    pub fn has_form(text: &str) -> bool {
        let digits = text.strip_prefix("dibs_").unwrap_or_default();
        data_encoding::HEXLOWER.decode(digits.as_bytes()).is_ok_and(|bytes| bytes.len() == TOKEN_BYTES)
    }

    /// The text to show to its new owner, once.
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token(…)")
    }
}

/// SHA-256 of a token. Tokens are random, so nothing slower is needed against guessing.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct TokenHash([u8; 32]);

impl TokenHash {
    /// The hash of a token.
    pub fn of(token: &str) -> TokenHash {
        TokenHash(Sha256::digest(token).into())
    }
}

impl From<TokenHash> for String {
    fn from(hash: TokenHash) -> String {
        data_encoding::HEXLOWER.encode(&hash.0)
    }
}

impl TryFrom<String> for TokenHash {
    type Error = &'static str;
    fn try_from(text: String) -> Result<TokenHash, &'static str> {
        let bytes = data_encoding::HEXLOWER.decode(text.as_bytes()).ok();
        bytes.and_then(|b| b.try_into().ok()).map(TokenHash).ok_or("a SHA-256 has 64 hexadecimal digits")
    }
}

/// An API key, as the log has it. The JSON is a format.
#[derive(Clone, Serialize, Deserialize)]
pub struct ApiKey {
    /// Its name; unique among the keys that are not revoked.
    #[serde(with = "name_as_text")]
    pub name: KeyName,
    /// What it permits.
    pub role: Role,
    sha256: TokenHash,
    /// Milliseconds since the epoch.
    created_at: i64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    expires_at: Option<i64>,
    /// Name of the key that created it; empty where no key was needed.
    pub created_by: Box<str>,
    /// The name of its holder, in any script.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub display_name: Option<String>,
}

impl ApiKey {
    /// Describes a key. It keeps only the hash of the token.
    pub fn new(
        name: KeyName,
        display_name: Option<String>,
        role: Role,
        token: &Token,
        created_at: Timestamp,
        expires_at: Option<Timestamp>,
        created_by: &str,
    ) -> ApiKey {
        ApiKey {
            name,
            display_name,
            role,
            sha256: TokenHash::of(&token.0),
            created_at: created_at.0,
            expires_at: expires_at.map(|t| t.0),
            created_by: created_by.into(),
        }
    }

    /// When it was created.
    pub fn created_at(&self) -> Timestamp {
        Timestamp(self.created_at)
    }

    /// The first instant at which it is no longer valid; `None` for never.
    pub fn expires_at(&self) -> Option<Timestamp> {
        self.expires_at.map(Timestamp)
    }

    /// Whether it has not expired.
    pub fn is_valid_at(&self, now: Timestamp) -> bool {
        self.expires_at.is_none_or(|t| now.0 < t)
    }
}

mod name_as_text {
    use dibs_model::KeyName;
    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(name: &KeyName, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(name.as_str())
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<KeyName, D::Error> {
        KeyName::new(&String::deserialize(from)?).map_err(serde::de::Error::custom)
    }
}

/// The API keys that are not revoked.
#[derive(Default)]
pub struct KeyRing {
    by_name: BTreeMap<KeyName, ApiKey>,
    names: HashMap<TokenHash, KeyName>,
}

impl KeyRing {
    /// Adds a key, or replaces the one with the same name.
    pub fn insert(&mut self, key: ApiKey) {
        self.remove(&key.name.clone());
        self.names.insert(key.sha256, key.name.clone());
        self.by_name.insert(key.name.clone(), key);
    }

    /// Revokes a key.
    pub fn remove(&mut self, name: &KeyName) {
        if let Some(key) = self.by_name.remove(name) {
            self.names.remove(&key.sha256);
        }
    }

    /// Finds a key by its name.
    pub fn get(&self, name: &KeyName) -> Option<&ApiKey> {
        self.by_name.get(name)
    }

    /// Finds a key by the hash of its token.
    pub fn by_token(&self, token: TokenHash) -> Option<&ApiKey> {
        self.names.get(&token).and_then(|name| self.by_name.get(name))
    }

    /// All keys, in the order of their names.
    pub fn iter(&self) -> impl Iterator<Item = &ApiKey> {
        self.by_name.values()
    }

    /// Number of keys.
    pub fn len(&self) -> usize {
        self.by_name.len()
    }

    /// Whether there is no key.
    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    /// Whether a valid key, other than the one left out, has the role admin.
    pub fn has_admin_without(&self, left_out: Option<&KeyName>, now: Timestamp) -> bool {
        self.iter().any(|k| k.role == Role::Admin && k.is_valid_at(now) && Some(&k.name) != left_out)
    }
}
