//! Reads a command from JSON.

use alloc::{
    borrow::Cow,
    boxed::Box,
    collections::BTreeMap,
    string::{String, ToString},
    vec::Vec,
};
use core::fmt;

use serde::{
    Deserialize, Deserializer,
    de::{self, DeserializeSeed, IntoDeserializer, MapAccess, Visitor, value::MapAccessDeserializer},
};

use super::{
    Brake, Canceller, Command, CommandKind, Grant, LostWin, RULES_12, RULES_13, RULES_14, canonical,
};
use crate::{
    CampaignSpec, ClaimParams, IdempotencyKey, Keys, Rank, Rule, Salt, Setting, SpecChange, SpecError,
    Timestamp, UserId, Zone,
    campaign::{SettingValues, Value},
    keys::Text,
    limits,
};

/// Why a record is not a valid command. The reason is stored with the dead letter.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    /// The value is not JSON or has fields of the wrong type.
    #[error("not a command: {0}")]
    Json(Box<str>),
    /// A field is missing or has an invalid value.
    #[error("{0}")]
    Field(Box<str>),
    /// The value is larger than [`limits::COMMAND_BYTES`].
    #[error("a command is at most {max} bytes, this has {0}", max = limits::COMMAND_BYTES)]
    TooLarge(usize),
}

/// All fields of all commands, apart from settings. This decodes twice as fast as an internally tagged enum,
/// for which serde copies the object to find the tag.
#[derive(Deserialize)]
struct RawCommand<'a> {
    #[serde(rename = "type", borrow)]
    kind: Cow<'a, str>,
    #[serde(borrow)]
    user: Option<Cow<'a, str>>,
    #[serde(borrow)]
    key: Option<Cow<'a, str>>,
    #[serde(borrow)]
    by: Option<Cow<'a, str>>,
    rank: Option<Rank>,
    units: Option<u64>,
    rules: Option<u32>,
    imported: Option<u64>,
    from: Option<u32>,
    to: Option<u32>,
    intake_since_opening: Option<bool>,
    #[serde(borrow)]
    seed: Option<Cow<'a, str>>,
    /// Old logs may have records with a field `signature` of any type, which must stay ignored.
    #[serde(borrow)]
    beacon_signature: Option<Cow<'a, str>>,
    claim_wish: Option<Box<ClaimParams>>,
    restock_per: Option<Keys>,
}

impl<'a> Command<'a> {
    /// Decodes the value of a record.
    pub fn decode(value: &'a [u8]) -> Result<Command<'a>, Malformed> {
        if let Some(claim) = canonical::decode_claim(value) {
            return Ok(claim);
        }

        let too_large = Malformed::TooLarge(value.len());
        if value.len() > limits::DEFINITION_BYTES + limits::WRITTEN_BYTES {
            return Err(too_large);
        }

        let mut json = serde_json::Deserializer::from_slice(value);
        let read = json.deserialize_map(CommandVisitor).and_then(|read| json.end().map(|()| read));

        let max_bytes =
            read.as_ref().map_or(limits::COMMAND_BYTES, |(raw, settings)| raw.max_bytes(settings));
        if value.len() > max_bytes {
            return Err(too_large);
        }

        let (raw, settings) = read.map_err(|error| Malformed::Json(boxed_message(error)))?;
        raw.into_command(settings, value)
    }
}

/// Reads an object in one pass: its settings by their table, and its other fields as a [`RawCommand`].
struct CommandVisitor;

impl<'de> Visitor<'de> for CommandVisitor {
    type Value = (RawCommand<'de>, SettingValues);

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Self::Value, A::Error> {
        let mut others = OtherFields { map, settings: Vec::new() };
        let raw = RawCommand::deserialize(MapAccessDeserializer::new(&mut others))?;
        let given = others.settings.into_iter().filter_map(|(setting, value)| Some((setting, value?)));
        Ok((raw, given.collect()))
    }
}

/// The fields of an object that are no settings. It collects the settings that it passes over.
struct OtherFields<A> {
    map: A,
    settings: Vec<(Setting, Option<Value>)>,
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for OtherFields<A> {
    type Error = A::Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, A::Error> {
        while let Some(Text(name)) = self.map.next_key()? {
            // The log has `intake_since_opening` instead.
            let named = Setting::ALL.iter().copied().find(|setting| setting.name_in_log() == name);
            let Some(setting) = named.filter(|s| *s != Setting::IntakeFromStart) else {
                return seed.deserialize(name.into_deserializer()).map(Some);
            };
            if self.settings.iter().any(|(earlier, _)| *earlier == setting) {
                return Err(de::Error::duplicate_field(setting.name()));
            }
            self.settings.push((setting, self.map.next_value_seed(setting.info().kind)?));
        }
        Ok(None)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, A::Error> {
        self.map.next_value_seed(seed)
    }
}

impl<'a> RawCommand<'a> {
    /// Only a definition that has an allotment, or can have its zone, may be longer than other commands.
    fn max_bytes(&self, settings: &SettingValues) -> usize {
        let has_allotment = settings.keys().any(|setting| setting.info().since >= Rule::Allotment.since());
        match (&*self.kind, self.rules) {
            ("create" | "change", Some(RULES_13 | RULES_14)) => {
                limits::DEFINITION_BYTES + limits::WRITTEN_BYTES
            }
            ("create" | "change", rules) if has_allotment || rules == Some(RULES_12) => {
                limits::DEFINITION_BYTES
            }
            _ => limits::COMMAND_BYTES,
        }
    }

    /// Picks and validates the fields that this type of command has.
    fn into_command(self, settings: SettingValues, json: &[u8]) -> Result<Command<'a>, Malformed> {
        let Some(kind) = CommandKind::ALL.iter().find(|kind| kind.name() == self.kind) else {
            return Err(invalid_field(alloc::format!("there is no command {:?}", self.kind)));
        };

        Ok(match kind {
            CommandKind::Claim => {
                Command::Claim { user: self.user()?, key: self.key()?, params: self.claim_wish }
            }
            CommandKind::Grant => {
                Command::Grant { user: self.user()?, key: self.key()?, grant: self.grant(json)?.into() }
            }
            CommandKind::Confirm => Command::Confirm {
                user: self.user()?,
                rank: self.rank,
                key: self.key_or_empty(),
                order: self.confirming_order(json)?,
            },
            CommandKind::Extend => Command::Extend {
                user: self.user()?,
                rank: self.rank,
                seconds: seconds(json)?,
                key: self.key()?,
            },
            CommandKind::Cancel => self.cancel(json)?,
            CommandKind::Leave => Command::Leave { user: self.user()?, key: self.key()? },
            CommandKind::Checkout => Command::Checkout { is_in_shop: read_again::<Checkout>(json)?.in_shop },
            CommandKind::Release => Command::Release { rank: self.rank()? },
            CommandKind::Keep => Command::Keep { rank: self.rank()? },
            CommandKind::Expire => Command::Expire { rank: self.rank()? },
            CommandKind::Redeem => Command::Redeem {
                rank: self.rank()?,
                by: self.by()?,
                key: self.key()?,
                sender: sender(json)?,
            },
            CommandKind::Unredeem => Command::Unredeem { rank: self.rank()?, key: self.key_or_empty() },
            CommandKind::RedeemFor => {
                let order = order(json)?.ok_or_else(|| missing("order"))?;
                Command::RedeemFor { rank: self.rank()?, by: self.by()?, order, sender: sender(json)? }
            }
            CommandKind::UnredeemFor => self.unredeem_for(json)?,
            CommandKind::Restock => Command::Restock {
                units: self.units()?,
                key: self.key()?,
                per: self.restock_per.unwrap_or_default(),
            },
            CommandKind::Codes => Command::Codes { imported: self.imported()? },
            CommandKind::Upgrade if self.rules == Some(RULES_12) => Command::Upgrade,
            CommandKind::RemoveCodes => self.remove_codes()?,
            // The new definition as a whole is checked when the command is applied.
            CommandKind::Change => Command::Change { change: self.change(settings, json)?, key: self.key()? },
            CommandKind::Pause => Command::Pause { key: self.key_or_empty() },
            CommandKind::Resume => Command::Resume { key: self.key_or_empty(), at: reopening(json)? },
            CommandKind::Brake => Command::Brake { brake: brake(json)?, key: self.key()? },
            CommandKind::Sweep => Command::Sweep { names_refunds: self.rules == Some(RULES_14) },
            CommandKind::Dequeue => Command::Dequeue { counts_from_admission: self.rules == Some(RULES_13) },
            CommandKind::Open => Command::Open,
            CommandKind::End => Command::End,
            CommandKind::Remind => Command::Remind,
            CommandKind::Draw => {
                Command::Draw { seed: self.seed()?, signature: self.beacon_signature.unwrap_or_default() }
            }
            CommandKind::Close => Command::Close { key: self.key_or_empty() },
            CommandKind::Create => Command::Create(Box::new(self.create(settings, json)?)),
            CommandKind::Restore => Command::Restore {
                since: Timestamp(read_again::<Since>(json)?.since),
                awaits_count: self.rules == Some(RULES_13),
            },
            CommandKind::Counted if self.rules == Some(RULES_13) => Command::Counted,
            CommandKind::Outage => Command::Outage { since: Timestamp(read_again::<Since>(json)?.since) },
            CommandKind::DeleteDraft => Command::DeleteDraft,
            CommandKind::SetAside => Command::SetAside(read_again(json)?),
            CommandKind::Recover => Command::Recover(Box::new(self.lost_win(json)?)),
            CommandKind::Settle => Command::Settle {
                units: self.units.ok_or_else(|| missing("units"))?,
                covers_limits: self.rules == Some(RULES_13),
            },
            CommandKind::Upgrade | CommandKind::Counted => return Err(missing("rules")),
        })
    }

    fn cancel(&self, json: &[u8]) -> Result<Command<'a>, Malformed> {
        #[derive(Default, Deserialize)]
        #[serde(default)]
        struct Refund {
            cancel_order: Option<String>,
            for_abuse: bool,
        }
        let names_refund = self.rules == Some(RULES_14);
        let refund =
            if names_refund || self.rules == Some(RULES_13) { read_again(json)? } else { Refund::default() };

        let is_for_abuse = self.rules == Some(RULES_12) || refund.for_abuse;
        let by = match canceller(json) {
            Some(Canceller::Staff) if is_for_abuse => Some(Canceller::StaffForAbuse),
            Some(Canceller::Backend) if is_for_abuse && names_refund => Some(Canceller::BackendForAbuse),
            by => by,
        };
        let order = match refund.cancel_order {
            Some(order) if !order.is_empty() => Some(self.check_payment(order)?),
            empty => empty.map(Cow::Owned),
        };
        Ok(Command::Cancel {
            user: self.user()?,
            rank: self.rank,
            key: self.key_or_empty(),
            by,
            order,
            names_refund,
        })
    }

    /// The field `confirm_order`. Empty if there is none.
    fn confirming_order(&self, json: &[u8]) -> Result<Cow<'a, str>, Malformed> {
        #[derive(Deserialize)]
        struct Payment {
            confirm_order: Option<String>,
        }
        match read_again::<Payment>(json)?.confirm_order {
            Some(order) => self.check_payment(order),
            None => Ok(Cow::default()),
        }
    }

    /// Under older rules, a long name stays malformed.
    fn check_payment(&self, order: String) -> Result<Cow<'a, str>, Malformed> {
        check_order(
            order,
            if self.rules == Some(RULES_14) { limits::PAYMENT_BYTES } else { limits::ORDER_BYTES },
        )
    }

    fn unredeem_for(&self, json: &[u8]) -> Result<Command<'a>, Malformed> {
        Ok(Command::UnredeemFor {
            by: if self.by.is_some() { self.by()? } else { Cow::default() },
            rank: self.rank()?,
            order: order(json)?.unwrap_or_default(),
            key: self.key()?,
            sender: sender(json)?,
            is_order_exact: self.rules == Some(RULES_13),
        })
    }

    fn change(&self, settings: SettingValues, json: &[u8]) -> Result<SpecChange, Malformed> {
        #[derive(Deserialize)]
        struct Dated {
            rounds_zone: Option<Zone>,
        }
        let change = change(settings, json)?;
        if !matches!(self.rules, Some(RULES_12 | RULES_13)) {
            return Ok(change);
        }
        Ok(change.upgrading(read_again::<Dated>(json)?.rounds_zone).written_as(self.written(json)?))
    }

    fn create(&self, settings: SettingValues, json: &[u8]) -> Result<CampaignSpec, Malformed> {
        let spec = with_salt(self.spec(settings)?, json)?;
        Ok(CampaignSpec { written: self.written(json)?, ..spec })
    }

    /// The field `campaign_written`. Under older rules it stays ignored.
    fn written(&self, json: &[u8]) -> Result<Box<str>, Malformed> {
        #[derive(Deserialize)]
        struct Written {
            campaign_written: Option<serde_json::Value>,
        }
        if !matches!(self.rules, Some(RULES_13 | RULES_14)) {
            return Ok(Box::default());
        }
        let written = read_again::<Written>(json)?.campaign_written;
        Ok(written.map(|json| json.to_string().into()).unwrap_or_default())
    }

    fn counts_from_opening(&self) -> bool {
        matches!(self.rules, Some(RULES_12 | RULES_13 | RULES_14))
    }

    fn grant(&self, json: &[u8]) -> Result<Grant, Malformed> {
        Ok(Grant {
            counts_from_opening: self.counts_from_opening(),
            adds_on_top: self.rules == Some(RULES_13),
            names_refund: self.rules == Some(RULES_14),
            ..read_again(json)?
        })
    }

    fn lost_win(&self, json: &[u8]) -> Result<LostWin, Malformed> {
        self.user()?;
        self.rank()?;
        if self.by.is_some() {
            self.by()?;
        }
        let mut win = LostWin { counts_from_opening: self.counts_from_opening(), ..read_again(json)? };
        if self.rules != Some(RULES_13) {
            win.coupon_expiry = None;
        }
        match win.code_number {
            _ if !(1..=limits::PER_USER).contains(&win.quantity()) => Err(missing("quantity")),
            Some(number) if !(1..=limits::STOCK).contains(&number.into()) => Err(missing("code_number")),
            _ if [Some(win.claimed_at), win.redeemed_at, win.coupon_expiry]
                .iter()
                .flatten()
                .any(|at| !TIMES.contains(at)) =>
            {
                Err(missing("a time"))
            }
            _ => Ok(win),
        }
    }

    fn user(&self) -> Result<Cow<'a, str>, Malformed> {
        let user = self.user.clone().ok_or_else(|| missing("user"))?;
        UserId::check(&user).map_err(|error| Malformed::Field(boxed_message(error)))?;
        Ok(user)
    }

    fn key(&self) -> Result<Cow<'a, str>, Malformed> {
        let key = self.key.clone().unwrap_or_default();
        IdempotencyKey::check(&key).map_err(|error| Malformed::Field(boxed_message(error)))?;
        Ok(key)
    }

    /// Idempotency key of a command type that had none in the first version of the format. Old logs can
    /// contain any text in this field, so an invalid key counts as no key.
    fn key_or_empty(&self) -> Cow<'a, str> {
        self.key().unwrap_or_default()
    }

    fn by(&self) -> Result<Cow<'a, str>, Malformed> {
        let by = self.by.clone().ok_or_else(|| missing("by"))?;
        crate::ids::check_text("by", &by, limits::REDEEMER_BYTES)
            .map_err(|error| Malformed::Field(boxed_message(error)))?;
        Ok(by)
    }

    fn seed(&self) -> Result<Cow<'a, str>, Malformed> {
        let is_long_enough = |seed: &Cow<'a, str>| seed.len() >= 16;
        let seed = self.seed.clone().filter(is_long_enough).ok_or_else(|| missing("seed"))?;
        crate::ids::check_text("seed", &seed, limits::SEED_BYTES)
            .map_err(|error| Malformed::Field(boxed_message(error)))?;
        Ok(seed)
    }

    fn rank(&self) -> Result<Rank, Malformed> {
        self.rank.filter(|r| *r > 0).ok_or_else(|| missing("rank"))
    }

    fn units(&self) -> Result<u64, Malformed> {
        self.units.filter(|u| (1..=limits::STOCK).contains(u)).ok_or_else(|| missing("units"))
    }

    fn imported(&self) -> Result<u64, Malformed> {
        self.imported.filter(|n| *n <= limits::STOCK).ok_or_else(|| missing("imported"))
    }

    fn remove_codes(&self) -> Result<Command<'a>, Malformed> {
        let from = self.from.filter(|from| *from > 0).ok_or_else(|| missing("from"))?;
        let fits = |to: &u32| *to >= from && u64::from(*to) <= limits::STOCK;
        Ok(Command::RemoveCodes { from, to: self.to.filter(fits).ok_or_else(|| missing("to"))? })
    }

    fn spec(&self, mut settings: SettingValues) -> Result<CampaignSpec, Malformed> {
        if settings.contains_key(&Setting::IntakeTopic) {
            settings.insert(Setting::IntakeFromStart, Value::Flag(self.intake_since_opening != Some(true)));
        }
        let checked = |spec: CampaignSpec| match spec.stock {
            None if !spec.has(Rule::BeginsUpgraded) => Err(SpecError::Missing("stock")),
            _ => spec.check().map(|()| spec),
        };
        let spec = CampaignSpec::from_values(self.rules.unwrap_or(1), settings);
        spec.and_then(checked).map_err(|error| Malformed::Field(boxed_message(error)))
    }
}

/// Adds the field `campaign_salt`. Under older rules it stays ignored.
fn with_salt(mut spec: CampaignSpec, json: &[u8]) -> Result<CampaignSpec, Malformed> {
    #[derive(Deserialize)]
    struct Salted {
        campaign_salt: Option<String>,
    }
    if spec.has(Rule::Salted)
        && let Some(digits) = read_again::<Salted>(json)?.campaign_salt
    {
        spec.salt = Some(Salt::from_hex(&digits).ok_or_else(|| missing("campaign_salt"))?);
    }
    Ok(spec)
}

/// Builds the change of a `change` command. `settings` has the settings at the top level of `json`.
///
/// Some settings must be nested in the object `change_intake` or `change_terms`, their
/// [wrapper](Setting::wrapper). At the top level, they are ignored.
fn change(mut settings: SettingValues, json: &[u8]) -> Result<SpecChange, Malformed> {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Wrapped {
        change_intake: BTreeMap<String, serde_json::Value>,
        change_terms: BTreeMap<String, serde_json::Value>,
    }
    settings.retain(|setting, _| setting.wrapper().is_none());

    let Wrapped { change_intake, change_terms } = read_again(json)?;
    for (wrapper, fields) in SpecChange::WRAPPERS.into_iter().zip([change_intake, change_terms]) {
        for (name, value) in fields {
            let setting = Setting::parse(&name).filter(|setting| setting.wrapper() == Some(wrapper));
            let setting = setting
                .ok_or_else(|| invalid_field(alloc::format!("{name:?} does not belong in {wrapper}")))?;
            let value = setting
                .info()
                .kind
                .deserialize(value)
                .map_err(|error| Malformed::Json(boxed_message(error)))?;
            settings.extend(value.map(|value| (setting, value)));
        }
    }
    Ok(SpecChange::new(settings))
}

fn reopening(json: &[u8]) -> Result<Option<Timestamp>, Malformed> {
    #[derive(Deserialize)]
    struct Reopening {
        campaign_reopens_at: Option<i64>,
    }
    match read_again::<Reopening>(json)?.campaign_reopens_at {
        Some(at) if !TIMES.contains(&at) => Err(missing("campaign_reopens_at")),
        at => Ok(at.map(Timestamp)),
    }
}

fn brake(json: &[u8]) -> Result<Brake, Malformed> {
    Some(read_again(json)?).filter(Brake::is_valid).ok_or_else(|| missing("reason or units"))
}

/// The field `order`, if there is one.
fn order<'a>(json: &[u8]) -> Result<Option<Cow<'a, str>>, Malformed> {
    #[derive(Deserialize)]
    struct Order {
        order: Option<String>,
    }
    read_again::<Order>(json)?.order.map(|order| check_order(order, limits::ORDER_BYTES)).transpose()
}

fn check_order<'a>(order: String, max_bytes: usize) -> Result<Cow<'a, str>, Malformed> {
    crate::ids::check_text("order", &order, max_bytes)
        .map_err(|error| Malformed::Field(boxed_message(error)))?;
    Ok(order.into())
}

/// The field `sent_with`, if there is one.
fn sender<'a>(json: &[u8]) -> Result<Option<Cow<'a, str>>, Malformed> {
    #[derive(Deserialize)]
    struct Sender {
        sent_with: Option<String>,
    }
    match read_again::<Sender>(json)?.sent_with {
        Some(name) if name.len() > limits::ACTOR_BYTES || name.contains('\0') => Err(missing("sent_with")),
        name => Ok(name.map(Cow::Owned)),
    }
}

/// The field `seconds`.
fn seconds(json: &[u8]) -> Result<u32, Malformed> {
    #[derive(Deserialize)]
    struct Seconds {
        seconds: u32,
    }
    Some(read_again::<Seconds>(json)?.seconds)
        .filter(|seconds| *seconds > 0)
        .ok_or_else(|| missing("seconds"))
}

/// The field `cancelled_by`. Other producers may have written anything there, which must stay ignored.
fn canceller(json: &[u8]) -> Option<Canceller> {
    #[derive(Deserialize)]
    struct By {
        cancelled_by: String,
    }
    let name = read_again::<By>(json).ok()?.cancelled_by;
    Canceller::ALL.into_iter().find(|by| by.name() == name)
}

/// The fields of `checkout`.
#[derive(Deserialize)]
struct Checkout {
    in_shop: bool,
}

/// The fields of `restore` and `outage`.
#[derive(Deserialize)]
struct Since {
    since: i64,
}

/// Times that every database can store: the years 1970 to 9999, in ms.
const TIMES: core::ops::Range<i64> = 0..253_402_300_800_000;

/// Reads fields that [`RawCommand`] must not have: old logs can contain these names with any value, in other
/// commands.
fn read_again<T: de::DeserializeOwned>(json: &[u8]) -> Result<T, Malformed> {
    serde_json::from_slice(json).map_err(|error| Malformed::Json(boxed_message(error)))
}

fn missing(name: &str) -> Malformed {
    invalid_field(alloc::format!("{name} is missing or out of range"))
}

fn invalid_field(message: impl Into<String>) -> Malformed {
    Malformed::Field(message.into().into())
}

fn boxed_message(error: impl ToString) -> Box<str> {
    error.to_string().into()
}
