-- Coupons whose rows Dibs has cancelled in the table of the shop. Some tables store a use in the same way.
CREATE TABLE @withdrawn_coupons (
    campaign_id text COLLATE "C" NOT NULL,
    rank_no     bigint           NOT NULL,
    claimed_ms  bigint           NOT NULL,
    PRIMARY KEY (campaign_id, rank_no, claimed_ms)
);

-- Coupons that have got a row in a table where only the shop records a use. A row that has left it may have been used.
CREATE TABLE @placed_coupons (
    campaign_id text COLLATE "C" NOT NULL,
    rank_no     bigint           NOT NULL,
    claimed_ms  bigint           NOT NULL,
    PRIMARY KEY (campaign_id, rank_no, claimed_ms)
);

-- The end of the log, compressed and encrypted. A standby continues its copy with it.
CREATE TABLE @log_tail (
    topic         text COLLATE "C" NOT NULL,
    log_partition bigint           NOT NULL,
    to_offset     bigint           NOT NULL,
    from_offset   bigint           NOT NULL,
    erasures      bigint           NOT NULL,
    written_ms    bigint           NOT NULL,
    content       text             NOT NULL,
    PRIMARY KEY (topic, log_partition, to_offset)
);

ALTER TABLE @log_tail ALTER content SET STORAGE EXTERNAL;
