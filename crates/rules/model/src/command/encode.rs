//! Writes a command as JSON.

use alloc::{string::ToString, vec::Vec};

use super::{Canceller, Command, CommandKind};
use crate::{
    CampaignSpec, ClaimParams, Rank, Setting, SpecChange, Zone,
    campaign::{Kind, Value},
    json::write_json_string,
};

impl Command<'_> {
    /// Appends the canonical JSON: fields in the order of declaration, no white space.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let object =
            ObjectWriter::begin(self.kind().name(), out).optional_number("rules", self.stated_rules());

        let object = match self {
            Command::Create(spec) => write_spec(object, spec).written(&spec.written),
            Command::Claim { user, key, params } => {
                return encode_claim(object, user, key, params.as_deref());
            }
            Command::Grant { user, key, grant } => object.text("user", user).fields_of(grant).key(key),
            Command::Confirm { user, rank, key, order } => object
                .text("user", user)
                .optional_number("rank", *rank)
                .key(key)
                .optional_text("confirm_order", order),
            Command::Extend { user, rank, seconds, key } => {
                object.text("user", user).optional_number("rank", *rank).number("seconds", seconds).key(key)
            }
            Command::Cancel { user, rank, key, by, order, names_refund } => write_canceller(
                object.text("user", user).optional_number("rank", *rank).key(key),
                *by,
                order.as_deref(),
                *names_refund,
            ),
            Command::Leave { user, key } => object.text("user", user).key(key),
            Command::Checkout { is_in_shop } => object.json("in_shop", is_in_shop),
            Command::Expire { rank } | Command::Release { rank } | Command::Keep { rank } => {
                object.number("rank", rank)
            }
            Command::Redeem { rank, by, key, sender } => {
                object.number("rank", rank).text("by", by).key(key).sender(sender.as_deref())
            }
            Command::Unredeem { rank, key } => object.number("rank", rank).key(key),
            Command::RedeemFor { rank, by, order, sender } => {
                object.number("rank", rank).text("by", by).text("order", order).sender(sender.as_deref())
            }
            Command::UnredeemFor { rank, by, order, key, sender, .. } => object
                .number("rank", rank)
                .optional_text("by", by)
                .optional_text("order", order)
                .key(key)
                .sender(sender.as_deref()),
            Command::Restock { units, key, per } if per.is_empty() => object.number("units", units).key(key),
            Command::Restock { units, key, per } => {
                object.number("units", units).key(key).json("restock_per", per)
            }
            Command::Codes { imported } => object.number("imported", imported),
            Command::RemoveCodes { from, to } => object.number("from", from).number("to", to),
            Command::Change { change, key } => write_change(object, change)
                .optional_text("rounds_zone", change.zone().map_or("", Zone::text))
                .written(change.written())
                .key(key),
            Command::Resume { key, at: Some(at) } => object.number("campaign_reopens_at", at.0).key(key),
            Command::Pause { key } | Command::Resume { key, at: None } | Command::Close { key } => {
                object.key(key)
            }
            Command::Brake { brake, key } => object.fields_of(brake).key(key),
            Command::Open
            | Command::Upgrade
            | Command::Counted
            | Command::End
            | Command::Remind
            | Command::Sweep { .. }
            | Command::Dequeue { .. }
            | Command::DeleteDraft => object,
            Command::Draw { seed, signature } if signature.is_empty() => object.text("seed", seed),
            Command::Draw { seed, signature } => {
                object.text("seed", seed).text("beacon_signature", signature)
            }
            Command::Restore { since, .. } | Command::Outage { since } => object.number("since", since.0),
            Command::SetAside(ranks) => object.fields_of(ranks),
            Command::Recover(win) => object.fields_of(win),
            Command::Settle { units, .. } => object.number("units", units),
        };

        object.end();
    }

    /// Like [`Command::encode`] for a claim, without a copy of its parameters.
    pub fn encode_claim(user: &str, key: &str, params: Option<&ClaimParams>, out: &mut Vec<u8>) {
        encode_claim(ObjectWriter::begin(CommandKind::Claim.name(), out), user, key, params);
    }

    /// Returns the canonical JSON, see [`Command::encode`].
    pub fn to_json(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(64);
        self.encode(&mut out);
        out
    }
}

fn encode_claim(object: ObjectWriter<'_>, user: &str, key: &str, params: Option<&ClaimParams>) {
    let mut object = object.text("user", user).key(key);
    if let Some(params) = params {
        object = object.params(params);
    }
    object.end();
}

fn write_canceller<'o>(
    object: ObjectWriter<'o>,
    by: Option<Canceller>,
    order: Option<&str>,
    names_refund: bool,
) -> ObjectWriter<'o> {
    let mut object = object.optional_text("cancelled_by", by.map_or("", Canceller::name));
    if let Some(order) = order {
        object = object.text("cancel_order", order);
    }

    // Otherwise the rules version of the record says that it is for abuse.
    let has_field = order.is_some() || names_refund;
    if has_field && by.is_some_and(Canceller::is_for_abuse) {
        object.raw("for_abuse", b"true")
    } else {
        object
    }
}

fn write_spec<'o>(mut object: ObjectWriter<'o>, spec: &CampaignSpec) -> ObjectWriter<'o> {
    for entry in &spec.stated_values() {
        object = match entry {
            // The log has the opposite, because campaigns of the first format read their topic from the
            // start.
            (Setting::IntakeFromStart, Value::Flag(true)) => object,
            (Setting::IntakeFromStart, _) => object.raw("intake_since_opening", b"true"),
            entry => object.setting(entry),
        };
    }

    match spec.salt {
        Some(salt) => object.text("campaign_salt", &salt.to_hex()),
        None => object,
    }
}

/// Strings come first, as in the stored samples.
fn write_change<'o>(object: ObjectWriter<'o>, change: &SpecChange) -> ObjectWriter<'o> {
    let within =
        |wrapper| Vec::from_iter(change.values().iter().filter(|(setting, _)| setting.wrapper() == wrapper));
    let mut values = within(None);
    values.sort_by_key(|(_, value)| !matches!(value, Value::Text(_)));
    let object = values.into_iter().fold(object, ObjectWriter::setting);
    SpecChange::WRAPPERS.into_iter().fold(object, |object, wrapper| match within(Some(wrapper)) {
        values if values.is_empty() => object,
        values => object.object(wrapper, |inner| values.into_iter().fold(inner, ObjectWriter::setting)),
    })
}

/// Writer of one flat JSON object.
struct ObjectWriter<'o>(&'o mut Vec<u8>);

impl<'o> ObjectWriter<'o> {
    fn begin(kind: &str, out: &'o mut Vec<u8>) -> Self {
        out.extend_from_slice(br#"{"type":""#);
        out.extend_from_slice(kind.as_bytes());
        out.push(b'"');
        ObjectWriter(out)
    }

    fn raw(self, name: &str, value: &[u8]) -> Self {
        self.0.extend_from_slice(br#",""#);
        self.0.extend_from_slice(name.as_bytes());
        self.0.extend_from_slice(br#"":"#);
        self.0.extend_from_slice(value);
        self
    }

    fn text(self, name: &str, value: &str) -> Self {
        let this = self.raw(name, b"");
        write_json_string(value, this.0);
        this
    }

    fn number(self, name: &str, value: impl ToString) -> Self {
        self.raw(name, value.to_string().as_bytes())
    }

    fn setting(self, (setting, value): (&Setting, &Value)) -> Self {
        match value {
            Value::Flag(flag) => self.raw(setting.name_in_log(), if *flag { b"true" } else { b"false" }),
            Value::Number(number) => self.number(setting.name(), number),
            Value::Time(time) => self.number(setting.name_in_log(), time.0),
            Value::Text(json) if setting.info().kind == Kind::Json => {
                self.raw(setting.name_in_log(), if json.is_empty() { b"{}" } else { json.as_bytes() })
            }
            Value::Text(text) => self.text(setting.name_in_log(), text),
        }
    }

    /// The object must have fields.
    fn fields_of(self, object: &impl serde::Serialize) -> Self {
        let start = self.0.len();
        serde_json::to_writer(&mut *self.0, object).expect(ALWAYS_JSON);
        self.0[start] = b',';
        self.0.pop();
        self
    }

    /// Writes a nested object. `write_fields` must write at least one field.
    fn object(self, name: &str, write_fields: impl FnOnce(Self) -> Self) -> Self {
        let this = self.raw(name, b"");
        let start = this.0.len();
        let this = write_fields(this);
        this.0[start] = b'{';
        this.0.push(b'}');
        this
    }

    fn params(self, params: &ClaimParams) -> Self {
        let this = self.raw("claim_wish", b"");
        params.write_json(this.0);
        this
    }

    fn json(self, name: &str, value: &impl serde::Serialize) -> Self {
        let this = self.raw(name, b"");
        serde_json::to_writer(&mut *this.0, value).expect(ALWAYS_JSON);
        this
    }

    fn optional_number(self, name: &str, value: Option<Rank>) -> Self {
        match value {
            Some(value) => self.number(name, value),
            None => self,
        }
    }

    /// Writes the idempotency key unless it is empty.
    fn key(self, key: &str) -> Self {
        self.optional_text("key", key)
    }

    fn written(self, json: &str) -> Self {
        if json.is_empty() { self } else { self.raw("campaign_written", json.as_bytes()) }
    }

    /// Writes an empty name too, because a server without API keys has one.
    fn sender(self, name: Option<&str>) -> Self {
        name.into_iter().fold(self, |object, name| object.text("sent_with", name))
    }

    fn optional_text(self, name: &str, value: &str) -> Self {
        if value.is_empty() { self } else { self.text(name, value) }
    }

    fn end(self) {
        self.0.push(b'}');
    }
}

const ALWAYS_JSON: &str = "strings and numbers are JSON";
