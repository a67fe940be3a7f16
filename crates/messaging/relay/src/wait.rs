//! Waits for new events inside the database, so that the relay need not send a query for each poll.

use dibs_sql::Dialect;

/// How often a waiting statement polls for events, in seconds. A new event waits half of it on average.
const POLL_EVERY: &str = "0.016";
/// How often it polls before it returns: for about two seconds. The relay then reads the outbox once.
const POLLS: u32 = 120;

/// A statement that polls `table` in a loop, and ends when it has a row, or after about two seconds. So an
/// idle relay sends only this statement and two queries every two seconds. `None` if the database has no such
/// statement.
pub(crate) fn wait_statement(
    dialect: Dialect,
    table: &str,
    condition: Option<&str>,
    order: Option<&str>,
) -> Option<String> {
    let condition = condition.map(|condition| format!("WHERE {condition} ")).unwrap_or_default();
    let order = order.map(|order| format!("ORDER BY {order} ")).unwrap_or_default();
    let row = |value| format!("SELECT {value} FROM {table} {condition}{order}LIMIT 1");

    match dialect {
        Dialect::Postgres => {
            let block = format!(
                "BEGIN FOR i IN 1..{POLLS} LOOP EXIT WHEN ({}) IS NOT NULL; PERFORM pg_sleep({POLL_EVERY}); END LOOP; END",
                row("1")
            );
            Some(format!("DO {}", dialect.quote_text(&block)))
        }
        // A subquery in the condition of the loop would wait for uncommitted rows.
        Dialect::MariaDb => Some(format!(
            "BEGIN NOT ATOMIC DECLARE i, dibs_found INT DEFAULT 0; WHILE i < {POLLS} AND dibs_found = 0 DO SELECT count(*) INTO dibs_found FROM \
             ({}) AS first_event; IF dibs_found = 0 THEN DO SLEEP({POLL_EVERY}); END IF; SET i = i + 1; END WHILE; END",
            row("1")
        )),
        // The subquery uses `i`, so MySQL runs it again for each poll. Only a locking read sees the events
        // that were committed after the statement began.
        Dialect::Mysql => Some(format!(
            "WITH RECURSIVE looks (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM looks WHERE i < {POLLS}) SELECT i FROM looks \
             WHERE ({} FOR SHARE SKIP LOCKED) IS NOT NULL OR SLEEP({POLL_EVERY}) LIMIT 1",
            row("looks.i")
        )),
        Dialect::Sqlite => None,
    }
}
