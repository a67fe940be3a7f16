-- Which log the rows come from. The times are ms since the Unix epoch.
CREATE TABLE log_identity (
    log_partition INTEGER NOT NULL PRIMARY KEY,
    installation  TEXT    NOT NULL,
    next_offset   INTEGER NOT NULL,
    record_ms     INTEGER NOT NULL,
    restored_ms   INTEGER NOT NULL
) STRICT, WITHOUT ROWID;
