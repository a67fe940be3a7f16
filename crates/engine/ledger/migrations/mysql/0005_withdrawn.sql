-- Coupons whose rows Dibs has cancelled in the table of the shop. Some tables store a use in the same way.
CREATE TABLE IF NOT EXISTS @withdrawn_coupons (
    campaign_id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
    rank_no     BIGINT NOT NULL,
    claimed_ms  BIGINT NOT NULL,
    PRIMARY KEY (campaign_id, rank_no, claimed_ms)
) ENGINE = InnoDB;

-- Coupons that have got a row in a table where only the shop records a use. A row that has left it may have been used.
CREATE TABLE IF NOT EXISTS @placed_coupons (
    campaign_id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
    rank_no     BIGINT NOT NULL,
    claimed_ms  BIGINT NOT NULL,
    PRIMARY KEY (campaign_id, rank_no, claimed_ms)
) ENGINE = InnoDB;

-- The end of the log, compressed and encrypted. A standby continues its copy with it.
CREATE TABLE IF NOT EXISTS @log_tail (
    topic         VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
    log_partition BIGINT NOT NULL,
    to_offset     BIGINT NOT NULL,
    from_offset   BIGINT NOT NULL,
    erasures      BIGINT NOT NULL,
    written_ms    BIGINT NOT NULL,
    content       LONGTEXT CHARACTER SET ascii NOT NULL,
    PRIMARY KEY (topic, log_partition, to_offset)
) ENGINE = InnoDB;
