-- Coupons whose rows Dibs has cancelled in the table of the shop. Some tables store a use in the same way.
CREATE TABLE withdrawn_coupons (
    campaign_id TEXT    NOT NULL,
    rank_no     INTEGER NOT NULL,
    claimed_ms  INTEGER NOT NULL,
    PRIMARY KEY (campaign_id, rank_no, claimed_ms)
) STRICT, WITHOUT ROWID;

-- Coupons that have got a row in a table where only the shop records a use. A row that has left it may have been used.
CREATE TABLE placed_coupons (
    campaign_id TEXT    NOT NULL,
    rank_no     INTEGER NOT NULL,
    claimed_ms  INTEGER NOT NULL,
    PRIMARY KEY (campaign_id, rank_no, claimed_ms)
) STRICT, WITHOUT ROWID;

-- The end of the log, compressed and encrypted. A standby continues its copy with it.
CREATE TABLE log_tail (
    topic         TEXT    NOT NULL,
    log_partition INTEGER NOT NULL,
    to_offset     INTEGER NOT NULL,
    from_offset   INTEGER NOT NULL,
    erasures      INTEGER NOT NULL,
    written_ms    INTEGER NOT NULL,
    content       TEXT    NOT NULL,
    PRIMARY KEY (topic, log_partition, to_offset)
) STRICT;
