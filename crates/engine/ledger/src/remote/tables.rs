//! The tables, and the conversion between their rows and the types of this crate.

use std::sync::Arc;

use dibs_model::{Offset, Partition, Timestamp};
use dibs_sql::{DatabaseUrl, Dialect, Type, Value};

use super::fault::Fault;
use crate::{
    audit::Window,
    error::{LedgerError, Poison},
    outbox::{self, OutboxRow},
    rows::{Campaign, CampaignState, ChangeDetails, Counts, Coupon, CouponStatus, Identity, TermColumns},
    waiting::Waiting,
};

/// A table of Dibs.
pub(super) struct Layout {
    pub(super) name: &'static str,
    pub(super) columns: &'static [(&'static str, Type)],
    /// Number of columns in the primary key. They are the first ones.
    pub(super) key: usize,
}

/// Name of a table of Dibs in statements.
pub(super) fn quoted(url: &DatabaseUrl, name: &str) -> String {
    url.own_table(name).quoted(url.dialect())
}

pub(super) const CAMPAIGNS: Layout = Layout {
    name: "campaigns",
    columns: &[
        ("campaign_id", Type::Text),
        ("title", Type::Text),
        ("stock", Type::Int),
        ("state", Type::Text),
        ("opens_at", Type::Time),
        ("closes_at", Type::Time),
        ("log_partition", Type::Int),
        ("created_offset", Type::Int),
        ("valid_until", Type::Time),
        ("valid_days", Type::Int),
        ("data", Type::Text),
    ],
    key: 1,
};

pub(super) const COUNTS: Layout = Layout {
    name: "campaign_counts",
    columns: &[
        ("campaign_id", Type::Text),
        ("issued", Type::Int),
        ("redeemed", Type::Int),
        ("cancelled", Type::Int),
    ],
    key: 1,
};

pub(super) const COUPONS: Layout = Layout {
    name: "coupons",
    columns: &[
        ("campaign_id", Type::Text),
        ("rank_no", Type::Int),
        ("user_id", Type::Text),
        ("code", Type::Text),
        ("status", Type::Text),
        ("log_partition", Type::Int),
        ("log_offset", Type::Int),
        ("claimed_at", Type::Time),
        ("redeemed_by", Type::Text),
        ("redeemed_at", Type::Time),
        ("valid_until", Type::Time),
        ("round_no", Type::Int),
        ("round_rank", Type::Int),
        ("quantity", Type::Int),
        ("choice", Type::Text),
        ("facts", Type::Text),
    ],
    key: 2,
};

/// The beginning of a query for [`Columns::coupon`].
pub(super) fn select_coupons(url: &DatabaseUrl) -> String {
    select_from_coupons(url, &COUPONS.column_list())
}

/// The same with times in ms. A script returns only text, and that of a time depends on the session.
pub(super) fn select_coupons_in_script(url: &DatabaseUrl) -> String {
    let selected = |(name, kind): &(&str, Type)| match (kind, url.dialect()) {
        (Type::Time, Dialect::Postgres) => format!("floor(extract(epoch FROM {name}) * 1000)::bigint"),
        (Type::Time, _) => format!("TIMESTAMPDIFF(MICROSECOND, '1970-01-01', {name}) DIV 1000"),
        _ => (*name).to_owned(),
    };
    select_from_coupons(url, &Vec::from_iter(COUPONS.columns.iter().map(selected)).join(", "))
}

fn select_from_coupons(url: &DatabaseUrl, columns: &str) -> String {
    let coupons = quoted(url, "coupons");
    let campaigns = quoted(url, "campaigns");
    format!(
        "SELECT {columns}, (SELECT data FROM {campaigns} WHERE campaign_id = c.campaign_id) FROM {coupons} c"
    )
}

pub(super) const WAITING: Layout = Layout {
    name: "waiting_coupons",
    columns: &[
        ("campaign_id", Type::Text),
        ("rank_no", Type::Int),
        ("log_partition", Type::Int),
        ("reason", Type::Text),
    ],
    key: 2,
};

pub(super) const OUTBOX: Layout = Layout {
    name: "outbox",
    columns: &[
        ("id", Type::Text),
        ("aggregatetype", Type::Text),
        ("aggregateid", Type::Text),
        ("type", Type::Text),
        ("payload", Type::Json),
    ],
    key: 1,
};

pub(super) const WINDOWS: Layout = Layout {
    name: "windows",
    columns: &[
        ("log_partition", Type::Int),
        ("from_offset", Type::Int),
        ("to_offset", Type::Int),
        ("coupons", Type::Int),
        ("hash", Type::Int),
    ],
    key: 2,
};

pub(super) const IDENTITY: Layout = Layout {
    name: "log_identity",
    columns: &[
        ("log_partition", Type::Int),
        ("installation", Type::Text),
        ("next_offset", Type::Int),
        ("record_ms", Type::Int),
        ("restored_ms", Type::Int),
    ],
    key: 1,
};

impl Layout {
    /// Column names, separated by commas.
    pub(super) fn column_list(&self) -> String {
        self.column_names().collect::<Vec<_>>().join(", ")
    }

    pub(super) fn column_names(&self) -> impl Iterator<Item = &'static str> {
        self.columns.iter().map(|(name, _)| *name)
    }
}

/// Converts a number that the database stores as a signed one.
pub(super) fn int(number: u64) -> Result<Value<'static>, Fault> {
    i64::try_from(number)
        .map(Value::Int)
        .map_err(|_| Fault::Row(Poison::Refused(format!("the number {number} is too large").into())))
}

/// Like [`int`], but a larger number becomes the largest one. For bounds of a query.
pub(super) fn bound(number: u64) -> Value<'static> {
    Value::Int(i64::try_from(number).unwrap_or(i64::MAX))
}

pub(super) fn text(text: &str) -> Value<'_> {
    Value::Text(text.into())
}

/// Converts a time. [`Timestamp::NEVER`] becomes NULL.
fn time(time: Timestamp) -> Result<Value<'static>, Fault> {
    if time == Timestamp::NEVER {
        return Ok(Value::Null);
    }
    let invalid = || Fault::Row(Poison::Refused(format!("the time {} is out of range", time.0).into()));
    // The oldest year that every database can store is 1000.
    const YEAR_1000_MS: i64 = -30_610_224_000_000;
    let time = jiff::Timestamp::from_millisecond(time.0).map_err(|_| invalid())?;
    if time.as_millisecond() < YEAR_1000_MS { Err(invalid()) } else { Ok(Value::Time(time)) }
}

fn optional<'a>(value: Option<&'a str>) -> Value<'a> {
    value.map_or(Value::Null, text)
}

/// Appends a row of [`CAMPAIGNS`].
pub(super) fn append_campaign<'a>(campaign: &'a Campaign, values: &mut Vec<Value<'a>>) -> Result<(), Fault> {
    values.extend([
        text(&campaign.id),
        text(&campaign.title),
        int(campaign.stock)?,
        text(campaign.state.name()),
        time(campaign.opens_at)?,
        time(campaign.closes_at)?,
        int(campaign.partition.into())?,
        int(campaign.created_offset)?,
        time(campaign.valid_until)?,
        int(campaign.valid_days.into())?,
        optional(campaign.data.as_deref()),
    ]);
    Ok(())
}

/// Appends a row of [`COUPONS`].
pub(super) fn append_coupon<'a>(coupon: &'a Coupon, values: &mut Vec<Value<'a>>) -> Result<(), Fault> {
    values.extend([
        text(&coupon.campaign),
        int(coupon.rank.into())?,
        text(&coupon.user),
        optional(coupon.code.as_deref()),
        text(coupon.status.name()),
        int(coupon.partition.into())?,
        int(coupon.offset)?,
        time(coupon.timestamp)?,
        optional(coupon.redeemed_by.as_deref()),
        coupon.redeemed_at.map_or(Ok(Value::Null), time)?,
        coupon.valid_until.map_or(Ok(Value::Null), time)?,
    ]);
    let TermColumns { numbers, texts } = TermColumns::of(coupon);
    values.extend(numbers.map(|number| number.map_or(Value::Null, |number| Value::Int(number.into()))));
    values.extend(texts.map(|text| text.map_or(Value::Null, |text| Value::Text(text.into()))));
    Ok(())
}

/// Appends a row of [`OUTBOX`].
pub(super) fn append_event<'a>(event: &'a OutboxRow, values: &mut Vec<Value<'a>>) {
    let columns = [&event.id, &event.aggregatetype, &event.aggregateid, &event.kind, &event.payload];
    values.extend(columns.map(|column| text(column)));
}

/// Reads the columns of a row one after the other.
pub(super) struct Columns(std::vec::IntoIter<Value<'static>>);

impl Columns {
    pub(super) fn new(row: Vec<Value<'static>>) -> Columns {
        Columns(row.into_iter())
    }

    fn unexpected(found: Option<Value<'static>>) -> LedgerError {
        LedgerError::Broken(format!("a column has the unexpected value {found:?}").into())
    }

    pub(super) fn int(&mut self) -> Result<i64, LedgerError> {
        match self.0.next() {
            Some(value) if let Some(number) = value.as_int() => Ok(number),
            other => Err(Columns::unexpected(other)),
        }
    }

    /// A number that is never negative and fits the type.
    pub(super) fn number<T: TryFrom<i64>>(&mut self) -> Result<T, LedgerError> {
        let number = self.int()?;
        T::try_from(number).map_err(|_| Columns::unexpected(Some(Value::Int(number))))
    }

    fn optional_number(&mut self) -> Result<Option<u32>, LedgerError> {
        match self.0.next() {
            Some(value) if let Some(Ok(number)) = value.as_int().map(u32::try_from) => Ok(Some(number)),
            Some(Value::Null) => Ok(None),
            other => Err(Columns::unexpected(other)),
        }
    }

    fn optional_text(&mut self) -> Result<Option<String>, LedgerError> {
        match self.0.next() {
            Some(Value::Text(text)) => Ok(Some(text.into_owned())),
            Some(Value::Null) => Ok(None),
            other => Err(Columns::unexpected(other)),
        }
    }

    fn text(&mut self) -> Result<String, LedgerError> {
        self.optional_text()?.ok_or_else(|| Columns::unexpected(Some(Value::Null)))
    }

    /// MySQL stores JSON in a binary form and returns it with other spaces and another order.
    fn json(&mut self) -> Result<Box<str>, LedgerError> {
        let text = self.text()?;
        Ok(outbox::normalize_payload(&text).unwrap_or(text).into())
    }

    fn name<T>(&mut self, from_name: fn(&str) -> Option<T>) -> Result<T, LedgerError> {
        let name = self.text()?;
        from_name(&name).ok_or_else(|| Columns::unexpected(Some(Value::Text(name.into()))))
    }

    fn optional_time(&mut self) -> Result<Option<Timestamp>, LedgerError> {
        match self.0.next() {
            Some(Value::Time(time)) => Ok(Some(Timestamp(time.as_millisecond()))),
            Some(value) if let Some(ms) = value.as_int() => Ok(Some(Timestamp(ms))),
            Some(Value::Null) => Ok(None),
            other => Err(Columns::unexpected(other)),
        }
    }

    /// A time, or [`Timestamp::NEVER`] for NULL.
    fn time(&mut self) -> Result<Timestamp, LedgerError> {
        Ok(self.optional_time()?.unwrap_or(Timestamp::NEVER))
    }

    /// A row of [`select_coupons`].
    pub(super) fn coupon(mut self) -> Result<Coupon, LedgerError> {
        Ok(Coupon {
            campaign: self.text()?.into(),
            rank: self.number()?,
            user: self.text()?.into(),
            code: self.optional_text()?.map(Into::into),
            status: self.name(CouponStatus::from_name)?,
            partition: self.number()?,
            offset: self.number()?,
            timestamp: self.time()?,
            redeemed_by: self.optional_text()?.map(Into::into),
            redeemed_at: self.optional_time()?,
            details: ChangeDetails::default(),
            valid_until: self.optional_time()?,
            terms: TermColumns {
                numbers: [self.optional_number()?, self.optional_number()?, self.optional_number()?],
                texts: [self.optional_text()?, self.optional_text()?],
            }
            .into_terms(),
            data: self.optional_text()?.map(Into::into),
        })
    }

    /// A row of [`CAMPAIGNS`] with the columns of [`COUNTS`].
    pub(super) fn campaign(mut self) -> Result<(Campaign, Counts), LedgerError> {
        let campaign = Campaign {
            id: Arc::from(self.text()?),
            title: self.text()?.into(),
            stock: self.number()?,
            state: self.name(CampaignState::from_name)?,
            opens_at: self.time()?,
            closes_at: self.time()?,
            partition: self.number()?,
            created_offset: self.number()?,
            valid_until: self.time()?,
            valid_days: self.number()?,
            data: self.optional_text()?.map(Into::into),
        };
        Ok((campaign, self.counts()?))
    }

    pub(super) fn counts(&mut self) -> Result<Counts, LedgerError> {
        Ok(Counts { issued: self.number()?, redeemed: self.number()?, cancelled: self.number()? })
    }

    /// A row of [`OUTBOX`].
    pub(super) fn event(mut self) -> Result<OutboxRow, LedgerError> {
        Ok(OutboxRow {
            id: self.text()?.into(),
            aggregatetype: self.text()?.into(),
            aggregateid: self.text()?.into(),
            kind: self.text()?.into(),
            payload: self.json()?,
        })
    }

    /// A row of [`WAITING`] without the partition.
    pub(super) fn waiting(mut self) -> Result<Waiting, LedgerError> {
        Ok(Waiting { campaign: self.text()?.into(), rank: self.number()?, reason: self.text()?.into() })
    }

    /// A row of [`IDENTITY`].
    pub(super) fn identity(mut self) -> Result<Identity, LedgerError> {
        Ok(Identity {
            partition: self.number()?,
            installation: self.text()?.into(),
            next_offset: self.number()?,
            record_at: Timestamp(self.int()?),
            restored_at: Timestamp(self.int()?),
        })
    }

    /// A row of [`WINDOWS`] without the partition.
    pub(super) fn window(mut self, partition: Partition) -> Result<Window, LedgerError> {
        let from: Offset = self.number()?;
        let to: Offset = self.number()?;
        Ok(Window { partition, from, to, count: self.number()?, hash: self.int()?.cast_unsigned() })
    }
}
