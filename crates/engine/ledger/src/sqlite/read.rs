//! Queries.

use dibs_model::{Offset, Partition, Rank, Timestamp};
use rusqlite::{Connection, OptionalExtension, Params, Result, Row, params, types::Type};

use crate::{
    audit::Window,
    outbox::{self, OutboxRow},
    rows::{Campaign, CampaignState, Counts, Coupon, CouponStatus, Identity, TermColumns},
    waiting::Waiting,
};

/// Columns of a coupon, in the order that [`coupon`] expects.
const COUPON: &str = "campaign_id, rank_no, user_id, code, status, log_partition, log_offset, \
                                 claimed_at, redeemed_by, redeemed_at, valid_until, round_no, round_rank, quantity, choice, facts, \
                                 (SELECT data FROM campaigns WHERE campaign_id = coupons.campaign_id)";

pub(super) fn next_offset(db: &Connection, partition: Partition) -> Result<Option<Offset>> {
    db.prepare_cached("SELECT next_offset FROM progress WHERE log_partition = ?1")?
        .query_row([partition], |row| row.get(0))
        .optional()
}

pub(super) fn identities(db: &Connection) -> Result<Vec<Identity>> {
    let sql = "SELECT log_partition, installation, next_offset, record_ms, restored_ms FROM log_identity";
    query_rows(db, sql, [], |row| {
        Ok(Identity {
            partition: row.get(0)?,
            installation: row.get(1)?,
            next_offset: row.get(2)?,
            record_at: Timestamp(row.get(3)?),
            restored_at: Timestamp(row.get(4)?),
        })
    })
}

pub(super) fn coupons_claimed(
    db: &Connection,
    partition: Partition,
    from: Offset,
    limit: u32,
) -> Result<Vec<Coupon>> {
    let sql = format!(
        "SELECT {COUPON} FROM coupons WHERE log_partition = ?1 AND log_offset >= ?2 \
         ORDER BY log_offset LIMIT ?3"
    );
    query_rows(db, &sql, params![partition, clamp(from), limit], coupon)
}

pub(super) fn coupon_by_rank(db: &Connection, campaign: &str, rank: Rank) -> Result<Option<Coupon>> {
    let sql = format!("SELECT {COUPON} FROM coupons WHERE campaign_id = ?1 AND rank_no = ?2");
    db.prepare_cached(&sql)?.query_row(params![campaign, rank], coupon).optional()
}

pub(super) fn campaigns(db: &Connection, after: &str, limit: u32) -> Result<Vec<(Campaign, Counts)>> {
    let sql = "SELECT campaign_id, title, stock, state, opens_at, closes_at, log_partition, created_offset, \
               coalesce(issued, 0), coalesce(redeemed, 0), coalesce(cancelled, 0), valid_until, valid_days, data \
               FROM campaigns LEFT JOIN campaign_counts USING (campaign_id) \
               WHERE campaign_id > ?1 ORDER BY campaign_id LIMIT ?2";
    query_rows(db, sql, params![after, limit], |row| {
        let campaign = Campaign {
            id: row.get(0)?,
            title: row.get(1)?,
            stock: row.get(2)?,
            state: read_name(row, 3, CampaignState::from_name)?,
            opens_at: Timestamp(row.get(4)?),
            closes_at: row.get::<_, Option<i64>>(5)?.map_or(Timestamp::NEVER, Timestamp),
            partition: row.get(6)?,
            created_offset: row.get(7)?,
            valid_until: row.get::<_, Option<i64>>(11)?.map_or(Timestamp::NEVER, Timestamp),
            valid_days: row.get(12)?,
            data: row.get(13)?,
        };
        Ok((campaign, Counts { issued: row.get(8)?, redeemed: row.get(9)?, cancelled: row.get(10)? }))
    })
}

pub(super) fn windows(
    db: &Connection,
    partition: Partition,
    from: Offset,
    limit: u32,
) -> Result<Vec<Window>> {
    let sql = "SELECT from_offset, to_offset, coupons, hash FROM windows \
               WHERE log_partition = ?1 AND from_offset >= ?2 ORDER BY from_offset LIMIT ?3";
    query_rows(db, sql, params![partition, clamp(from), limit], |row| {
        let hash: i64 = row.get(3)?;
        Ok(Window {
            partition,
            from: row.get(0)?,
            to: row.get(1)?,
            count: row.get(2)?,
            hash: hash.cast_unsigned(),
        })
    })
}

pub(super) fn outbox(
    db: &Connection,
    partition: Partition,
    after: &str,
    limit: u32,
) -> Result<Vec<OutboxRow>> {
    let sql = "SELECT id, aggregatetype, aggregateid, type, payload FROM outbox \
               WHERE id > ?1 AND id < ?2 ORDER BY id LIMIT ?3";
    let (low, high) = outbox::id_range(partition);
    query_rows(db, sql, params![after.max(&low), high, limit], |row| {
        Ok(OutboxRow {
            id: row.get(0)?,
            aggregatetype: row.get(1)?,
            aggregateid: row.get(2)?,
            kind: row.get(3)?,
            payload: row.get(4)?,
        })
    })
}

pub(super) fn waiting(db: &Connection, partition: Partition) -> Result<Vec<Waiting>> {
    let sql = "SELECT campaign_id, rank_no, reason FROM waiting_coupons WHERE log_partition = ?1";
    query_rows(db, sql, [partition], |row| {
        Ok(Waiting { campaign: row.get(0)?, rank: row.get(1)?, reason: row.get(2)? })
    })
}

fn coupon(row: &Row<'_>) -> Result<Coupon> {
    Ok(Coupon {
        campaign: row.get(0)?,
        rank: row.get(1)?,
        user: row.get(2)?,
        code: row.get(3)?,
        status: read_name(row, 4, CouponStatus::from_name)?,
        partition: row.get(5)?,
        offset: row.get(6)?,
        timestamp: Timestamp(row.get(7)?),
        redeemed_by: row.get(8)?,
        details: crate::rows::ChangeDetails::default(),
        redeemed_at: row.get::<_, Option<i64>>(9)?.map(Timestamp),
        valid_until: row.get::<_, Option<i64>>(10)?.map(Timestamp),
        terms: TermColumns {
            numbers: [row.get(11)?, row.get(12)?, row.get(13)?],
            texts: [row.get(14)?, row.get(15)?],
        }
        .into_terms(),
        data: row.get(16)?,
    })
}

fn query_rows<T>(
    db: &Connection,
    sql: &str,
    params: impl Params,
    read: impl FnMut(&Row<'_>) -> Result<T>,
) -> Result<Vec<T>> {
    db.prepare_cached(sql)?.query_map(params, read)?.collect()
}

fn read_name<T>(row: &Row<'_>, column: usize, from_name: fn(&str) -> Option<T>) -> Result<T> {
    let name = row.get_ref(column)?.as_str()?;
    from_name(name).ok_or_else(|| {
        let what = format!("there is no status {name:?}");
        rusqlite::Error::FromSqlConversionFailure(column, Type::Text, what.into())
    })
}

/// The database stores offsets as signed integers. A higher bound means the same as the maximum.
fn clamp(offset: Offset) -> i64 {
    i64::try_from(offset).unwrap_or(i64::MAX)
}
