//! The time zone of times that a database stores without one.

use dibs_sql::{Connection, Dialect, Sql, Value};
use jiff::tz::TimeZone;

use crate::{Outbox, RelayError};

/// Returns the zone that the user has named, or UTC.
///
/// # Errors
///
/// If the times have no zone and the server is not in UTC. Then it is not clear what they mean.
pub(crate) async fn time_zone(
    db: &mut Connection,
    outbox: &Outbox,
    needs_zone: bool,
) -> Result<TimeZone, RelayError> {
    if let Some(zone) = &outbox.time_zone {
        return Ok(zone.clone());
    }
    if !needs_zone {
        return Ok(TimeZone::UTC);
    }

    // The zone of the server and its difference from UTC in seconds.
    let sql = match db.dialect() {
        Dialect::Postgres => "SELECT current_setting('TimeZone'), extract(timezone FROM now())::bigint",
        _ => {
            "SELECT IF(@@global.time_zone = 'SYSTEM', @@system_time_zone, @@global.time_zone), \
             TIMESTAMPDIFF(SECOND, UTC_TIMESTAMP(), CONVERT_TZ(UTC_TIMESTAMP(), '+00:00', @@global.time_zone))"
        }
    };
    let zone = db.query(&Sql::new(sql)).await?.concat();

    match &zone[..] {
        [_, Value::Int(0)] => Ok(TimeZone::UTC),
        [name, _] => {
            let name = name.clone().into_text().unwrap_or_default();
            Err(RelayError::Table(format!(
                "the times in the table {} have no time zone, and the server is in {name} and not in UTC. Say in which zone \
                 your service writes them, such as --time-zone Asia/Seoul or --time-zone UTC",
                outbox.name()
            )))
        }
        _ => Ok(TimeZone::UTC),
    }
}

/// A statement after which `now()` in a condition or a mark is the time in the user's zone. It has the
/// current offset, because MySQL often has no names of zones.
pub(crate) fn set_zone_statement(dialect: Dialect, outbox: &Outbox) -> Option<String> {
    let zone = outbox.time_zone.clone()?;
    let offset = jiff::Timestamp::now().to_zoned_datetime(zone).strftime("%:z").to_string();
    match dialect {
        Dialect::Postgres => Some(format!("SET LOCAL TIME ZONE INTERVAL '{offset}' HOUR TO MINUTE")),
        Dialect::Mysql | Dialect::MariaDb => Some(format!("SET SESSION time_zone = '{offset}'")),
        Dialect::Sqlite => None,
    }
}
