//! Replaces user ids by aliases (docs/decisions/0024).
//!
//! An alias is a keyed hash of campaign and user. Its key exists only in the memory of one [`Erasure`]. The
//! rules only compare ids, so the converted log gives the same verdicts. `verdicts` proves this for every
//! record.

use std::borrow::Cow;

use dibs_decide::draw;
use dibs_flow::USER_MEMBERS;
use dibs_keys::Secret;
use dibs_log::batch::{Record, Replacement};
use dibs_model::{Command, Keys, Rank, UserId, alias, limits::KEY_BYTES};

use crate::{
    json,
    search::{Finding, Search},
    survey::Survey,
};

/// Header of an event with its user.
pub(crate) const SUBJECT: &str = "ce_subject";

/// Converts records.
pub(crate) struct Erasure {
    pub(crate) survey: Survey,
    pub(crate) search: Search,
    key: Secret,
}

impl Erasure {
    /// Makes a new key.
    pub(crate) fn new(survey: Survey) -> Erasure {
        let mut key = [0; 32];
        getrandom::fill(&mut key).expect("the operating system has random bytes");
        Erasure { search: Search::new(&survey.selection.users), survey, key: Secret::new(key) }
    }

    /// Replaces a string by one in the form of an alias. Equal strings of a scope stay equal.
    fn hash(&self, scope: &str, text: &str) -> String {
        let hash = data_encoding::HEXLOWER.encode(&self.key.derive(scope, text)[..alias::RANDOM_DIGITS / 2]);
        format!("{}{hash}", alias::PREFIX)
    }

    /// The new name of a user. `None` if the user stays.
    fn alias(&self, campaign: &str, user: &str) -> Option<String> {
        let is_erased = self.survey.selection.contains(campaign, user) && !alias::is_alias(user);
        (is_erased && UserId::check(user).is_ok()).then(|| self.hash(campaign, user))
    }

    /// The new name of a user in the log, which must be able to compute a draw again.
    fn alias_in_log(&self, campaign: &str, user: &str) -> Option<String> {
        let alias = self.alias(campaign, user)?;
        Some(match self.survey.entrants.get(campaign).is_some_and(|entrants| entrants.contains(user)) {
            true => format!("{alias}{}{}", alias::ENTRY_SEPARATOR, draw::entry(campaign, user)),
            false => alias,
        })
    }

    /// The selected user who has this win.
    fn owner(&self, campaign: &str, rank: Rank) -> Option<&str> {
        self.survey.owners.get(campaign)?.get(&rank).map(|user| &**user)
    }

    /// The earlier owner whose order a command for a transferred coupon names. The order must change as in
    /// that owner's `confirm`, or the two would no longer match.
    fn payer(&self, campaign: &str, rank: Option<Rank>, order: &str) -> Option<&str> {
        let payment = self.survey.earlier_payments.get(campaign)?.get(&rank?)?;
        (*payment.order == *order).then_some(&payment.user)
    }

    /// Converts a record of `dibs.claims`, or its dead letter.
    pub(crate) fn command(&self, record: &Record<'_>) -> Option<Replacement> {
        let Ok(old) = Command::decode(record.value?) else { return self.press(record) };
        let campaign = String::from_utf8_lossy(record.key.unwrap_or_default());

        let mut new = old.clone();
        self.erase_in_command(&campaign, &mut new);
        (new != old).then(|| Replacement { value: new.to_json(), ..Replacement::default() })
    }

    /// Replaces whatever identifies a selected user in a command: the id, facts, orders and idempotency keys.
    ///
    /// Shops make idempotency keys from user ids and order numbers. So all keys of a selected user are
    /// replaced, whatever they contain.
    fn erase_in_command(&self, campaign: &str, command: &mut Command<'_>) {
        if let Command::Claim { params: Some(params), .. } = command {
            self.erase_facts(campaign, &mut params.facts);
        }
        if let Command::Confirm { user, rank, order, .. }
        | Command::Cancel { user, rank, order: Some(order), .. } = command
            && !order.is_empty()
            && (self.alias(campaign, self.payer(campaign, *rank, order).unwrap_or(user)).is_some()
                || self.has_id(order, ""))
        {
            *order = self.hash(&format!("order {campaign}"), order).into();
        }

        match command {
            Command::Claim { user, key, .. }
            | Command::Confirm { user, key, .. }
            | Command::Extend { user, key, .. }
            | Command::Grant { user, key, .. }
            | Command::Leave { user, key }
            | Command::Cancel { user, key, .. } => {
                let alias = self.alias_in_log(campaign, user);
                if alias.is_some() || self.has_id(key, user) {
                    self.erase_key(&format!("{campaign} {user}"), key);
                }
                if let Some(alias) = alias {
                    *user = alias.into();
                }
            }
            Command::Redeem { rank, by, key, .. } => {
                let owner = self.owner(campaign, *rank);
                if owner.is_some() || self.has_id(key, "") {
                    // Two tills may use the same key, and get the same name below. Hashing the key with the
                    // original name keeps them apart.
                    self.erase_key(&format!("{campaign} {by}"), key);
                }
                if owner.is_some_and(|owner| alias::names_owner(by, owner)) {
                    *by = alias::REDEEMER.into();
                }
            }
            Command::Unredeem { rank, key } => self.erase_key_of_undo(campaign, *rank, key),
            Command::RedeemFor { rank, by, order, .. } => self.erase_order(campaign, *rank, by, order),
            Command::UnredeemFor { rank, by, order, key, .. } => {
                self.erase_order(campaign, *rank, by, order);
                self.erase_key_of_undo(campaign, *rank, key);
            }
            Command::Restock { key, .. }
            | Command::Change { key, .. }
            | Command::Brake { key, .. }
            | Command::Pause { key }
            | Command::Resume { key, .. }
            | Command::Close { key }
                if self.has_id(key, "") =>
            {
                self.erase_key(campaign, key)
            }
            Command::Recover(win) => {
                let Some(alias) = self.alias_in_log(campaign, &win.user) else { return };
                if win.by.as_deref().is_some_and(|by| alias::names_owner(by, &win.user)) {
                    win.by = Some(alias::REDEEMER.into());
                }
                win.user = alias.into();
            }
            _ => {}
        }
    }

    /// Whether a text that `sender` has chosen contains the id of a selected user.
    fn has_id(&self, text: &str, sender: &str) -> bool {
        self.search.in_text(text.as_bytes(), sender) == Finding::Id
    }

    /// Replaces an idempotency key. Equal keys of a scope stay equal, so verdicts stay.
    fn erase_key(&self, scope: &str, key: &mut Cow<'_, str>) {
        if !key.is_empty() {
            // Differs from the scope of aliases, which has no space.
            *key = self.hash(&format!("key {scope}"), key).into();
        }
    }

    /// Replaces the key of a command that undoes a redemption, if key or coupon are a selected user's.
    fn erase_key_of_undo(&self, campaign: &str, rank: Rank, key: &mut Cow<'_, str>) {
        if self.owner(campaign, rank).is_some() || self.has_id(key, "") {
            self.erase_key(campaign, key);
        }
    }

    /// Replaces the facts that identify a selected user. Others who have used the same device get the same
    /// text, so verdicts stay.
    fn erase_facts(&self, campaign: &str, facts: &mut Keys) {
        let Some(erased) = self.survey.facts.get(campaign) else { return };
        let erase = |(name, value): (&str, &str)| {
            let value = match value.len() {
                _ if !erased.contains(&(name.into(), value.into())) => value.to_owned(),
                1..=KEY_BYTES => self.hash(&format!("fact {campaign} {name}"), value),
                _ => String::new(),
            };
            (name.to_owned(), value)
        };
        *facts = facts.iter().map(erase).collect();
    }

    /// Replaces a redeemer and an order that name a selected user. Other orders stay, because the shop may
    /// still undo them.
    fn erase_order(&self, campaign: &str, rank: Rank, by: &mut Cow<'_, str>, order: &mut Cow<'_, str>) {
        let owner = self.owner(campaign, rank);
        if owner.is_some_and(|owner| alias::names_owner(by, owner)) {
            *by = alias::REDEEMER.into();
        }
        if owner.is_some_and(|owner| alias::names_owner(order, owner)) || self.has_id(order, "") {
            *order = self.hash(&format!("order {campaign}"), order).into();
        }
    }

    /// Converts a record whose key is the campaign.
    pub(crate) fn press(&self, record: &Record<'_>) -> Option<Replacement> {
        let value =
            self.replace_users(record.value?, &String::from_utf8_lossy(record.key.unwrap_or_default()))?;
        Some(Replacement { value, ..Replacement::default() })
    }

    /// Converts a record whose JSON names campaign and user. Also replaces the user in `ce_subject` and in
    /// the key.
    pub(crate) fn event(&self, record: &Record<'_>) -> Option<Replacement> {
        let old = record.value?;
        let value = self.json(old)?;

        let subject =
            record.headers.iter().find(|header| header.name == SUBJECT).and_then(|header| header.value);
        let user = json::member(old, "user").filter(|user| subject == Some(user.as_bytes()));
        let alias = user.and(json::member(&value, "user")).map(|alias| alias.as_bytes().to_vec());
        let key = if record.key == subject { alias.clone() } else { None };
        Some(Replacement { key, value, header: alias.map(|alias| (SUBJECT, alias)) })
    }

    /// Like [`Erasure::event`] for a dead letter. One of an intake topic can have facts as the shop has
    /// written them.
    pub(crate) fn letter(&self, record: &Record<'_>) -> Option<Replacement> {
        let mut new = self.event(record)?;
        if let Ok(mut json) = serde_json::from_slice::<serde_json::Value>(&new.value)
            && json.as_object_mut().and_then(|fields| fields.remove("facts")).is_some()
        {
            new.value = json.to_string().into_bytes();
        }
        Some(new)
    }

    /// Converts JSON that names campaign and user. `None` if it stays.
    pub(crate) fn json(&self, text: &[u8]) -> Option<Vec<u8>> {
        self.replace_users(text, &json::member(text, "campaign").unwrap_or_default())
    }

    fn replace_users(&self, text: &[u8], campaign: &str) -> Option<Vec<u8>> {
        json::replace(text, |member, value| {
            if USER_MEMBERS.contains(&member) || self.survey.selection.members.iter().any(|m| m == member) {
                return self.alias(campaign, value);
            }
            let owner = matches!(member, "redeemed_by" | "order").then(|| json::member(text, "user"))??;
            // Only in an event of Dibs. The orders in other records belong to the shop.
            let is_order =
                member == "order" && json::member(text, "status").is_some() && value != alias::REDEEMER;
            let is_erased = (is_order || member != "order" && alias::names_owner(value, &owner))
                && self.alias(campaign, &owner).is_some();
            is_erased.then(|| alias::REDEEMER.to_owned())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::Remarks;

    #[test]
    fn only_the_log_gets_the_entry_of_a_draw_and_the_report_says_so() {
        let mut survey = Survey::default();
        survey.selection.campaigns.insert("d".into());
        survey.entrants.insert("d".into(), ["listed".to_owned()].into());
        assert!(Remarks::default().describe(&survey).contains("plain hash of the id for the draw of d."));
        let erasure = Erasure::new(survey);
        let convert = |user: &str| {
            let claim = Command::claim(user, "").to_json();
            let headers = Default::default();
            let record = Record { offset: 0, timestamp: 0, key: Some(b"d"), value: Some(&claim), headers };
            [erasure.command(&record), erasure.press(&record)]
                .map(|new| json::member(&new.unwrap().value, "user").unwrap().into_owned())
        };
        let ([in_log, elsewhere], [late, _]) = (convert("listed"), convert("late"));
        assert_eq!(alias::draw_entry(&in_log), Some(&*draw::entry("d", "listed")));
        assert_eq!(alias::without_entry(&in_log), elsewhere);
        assert_eq!([&elsewhere, &late].map(|name| alias::draw_entry(name)), [None, None]);
    }
}
