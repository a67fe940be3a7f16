-- Which log the rows come from. The times are ms since the Unix epoch.
CREATE TABLE @log_identity (
    log_partition bigint NOT NULL PRIMARY KEY,
    installation  text   NOT NULL,
    next_offset   bigint NOT NULL,
    record_ms     bigint NOT NULL,
    restored_ms   bigint NOT NULL
);
