-- Which log the rows come from. The times are ms since the Unix epoch.
CREATE TABLE IF NOT EXISTS @log_identity (
    log_partition BIGINT      NOT NULL PRIMARY KEY,
    installation  VARCHAR(64) NOT NULL,
    next_offset   BIGINT      NOT NULL,
    record_ms     BIGINT      NOT NULL,
    restored_ms   BIGINT      NOT NULL
) ENGINE = InnoDB;
