//! Replaces user ids by aliases (docs/decisions/0024).
//!
//! An alias is a keyed hash of campaign and user. Its key exists only in the memory of one [`Erasure`]. The rules only compare ids, so
//! the converted log gives the same verdicts. `verdicts` proves this for every record.

mod json;

use std::collections::HashSet;

use dibs_decide::{State, draw};
use dibs_flow::USER_MEMBERS;
use dibs_keys::Secret;
use dibs_log::batch::{Record, Replacement};
use dibs_model::{Command, UserId, alias};

/// Header of an event with its user.
const SUBJECT: &str = "ce_subject";

/// Shortest id that is searched inside other texts. Shorter ones look like amounts and words.
const DISTINCT_BYTES: usize = 8;

/// Whose ids are erased.
#[derive(Default)]
pub(crate) struct Selection {
    /// These users, in all campaigns.
    pub(crate) users: HashSet<String>,
    /// All users of these campaigns.
    pub(crate) campaigns: HashSet<String>,
    /// Further members of JSON objects that name a user.
    pub(crate) members: Vec<String>,
}

/// Converts records.
pub struct Erasure {
    selection: Selection,
    /// Campaigns with a draw.
    draws: HashSet<String>,
    key: Secret,
}

impl Erasure {
    /// Makes a new key. `states` are those of all partitions.
    pub(crate) fn new(selection: Selection, states: &[&State]) -> Erasure {
        let mut key = [0; 32];
        getrandom::fill(&mut key).expect("the operating system has random bytes");
        let draws = states.iter().flat_map(|state| state.campaigns()).filter(|c| c.spec().draw_seconds > 0);
        Erasure { selection, draws: draws.map(|c| c.id().to_string()).collect(), key: Secret::new(key) }
    }

    fn hash(&self, scope: &str, text: &str) -> String {
        data_encoding::HEXLOWER.encode(&self.key.derive(scope, text)[..alias::RANDOM_DIGITS / 2])
    }

    /// The new name of a user. `None` if the user stays.
    fn alias(&self, campaign: &str, user: &str) -> Option<String> {
        let is_selected = self.selection.users.contains(user) || self.selection.campaigns.contains(campaign);
        if !is_selected || alias::is_alias(user) || UserId::check(user).is_err() {
            return None;
        }
        let alias = format!("{}{}", alias::PREFIX, self.hash(campaign, user));
        Some(if self.draws.contains(campaign) {
            format!("{alias}:{}", draw::entry(campaign, user))
        } else {
            alias
        })
    }

    /// Converts a record of `dibs.claims`, or its dead letter.
    pub(crate) fn command(&self, record: &Record<'_>) -> Option<Replacement> {
        let Ok(mut command) = Command::decode(record.value?) else { return self.press(record) };
        let (Command::Claim { user, key }
        | Command::Confirm { user, key, .. }
        | Command::Cancel { user, key, .. }) = &mut command
        else {
            return None;
        };
        *user = self.alias(&String::from_utf8_lossy(record.key.unwrap_or_default()), user)?.into();
        if !key.is_empty() {
            // Shops make request keys from user ids and order numbers.
            *key = self.hash(user, key).into();
        }
        Some(Replacement { value: command.to_json(), ..Replacement::default() })
    }

    /// Converts a record whose key is the campaign.
    pub(crate) fn press(&self, record: &Record<'_>) -> Option<Replacement> {
        let value =
            self.replace_users(record.value?, &String::from_utf8_lossy(record.key.unwrap_or_default()))?;
        Some(Replacement { value, ..Replacement::default() })
    }

    /// Converts a record whose JSON names campaign and user. Also replaces the user in `ce_subject` and in the key.
    pub(crate) fn event(&self, record: &Record<'_>) -> Option<Replacement> {
        let (old, value) = (record.value?, self.json(record.value?)?);
        let subject =
            record.headers.iter().find(|header| header.name == SUBJECT).and_then(|header| header.value);
        let user = json::member(old, "user").filter(|user| subject == Some(user.as_bytes()));
        let alias = user.and(json::member(&value, "user")).map(|alias| alias.as_bytes().to_vec());
        let key = alias.clone().filter(|_| record.key == subject);
        Some(Replacement { key, value, header: alias.map(|alias| (SUBJECT, alias)) })
    }

    /// Converts JSON that names campaign and user. `None` if it stays.
    pub(crate) fn json(&self, text: &[u8]) -> Option<Vec<u8>> {
        self.replace_users(text, &json::member(text, "campaign").unwrap_or_default())
    }

    fn replace_users(&self, text: &[u8], campaign: &str) -> Option<Vec<u8>> {
        json::replace(text, |member, value| {
            let names_user =
                USER_MEMBERS.contains(&member) || self.selection.members.iter().any(|m| m == member);
            names_user.then(|| self.alias(campaign, value))?
        })
    }

    /// Whether a selected user is a word of a longer text, such as an error message or the id of a saga.
    pub(crate) fn is_mentioned_in(&self, bytes: &[u8]) -> bool {
        let text = String::from_utf8_lossy(bytes);
        let in_word = |c: char| c.is_ascii_alphanumeric();
        let users = self.selection.users.iter().filter(|user| user.len() >= DISTINCT_BYTES);
        users
            .flat_map(|user| text.match_indices(user))
            .any(|(at, user)| !text[..at].ends_with(in_word) && !text[at + user.len()..].starts_with(in_word))
    }

    /// Whether these bytes are the id of a selected user, also as a Java long, or JSON with such a text anywhere.
    pub(crate) fn is_named_in(&self, bytes: &[u8]) -> bool {
        let users = &self.selection.users;
        !users.is_empty()
            && (std::str::from_utf8(bytes).is_ok_and(|text| users.contains(text))
                || bytes.try_into().is_ok_and(|long| users.contains(&i64::from_be_bytes(long).to_string()))
                || json::values(bytes).any(|value| {
                    (value.is_text || USER_MEMBERS.contains(&&*value.member)) && users.contains(&*value.text)
                }))
    }
}
