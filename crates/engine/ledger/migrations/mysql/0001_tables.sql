-- MySQL cannot roll back a CREATE TABLE. So each statement can be repeated after a failure.
-- Binary collations compare texts byte by byte.
CREATE TABLE IF NOT EXISTS @campaigns (
    campaign_id    VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL PRIMARY KEY,
    title          VARCHAR(256) NOT NULL,
    stock          BIGINT       NOT NULL,
    state          VARCHAR(9)   NOT NULL CHECK (state IN ('active', 'paused', 'closed')),
    opens_at       DATETIME(3)  NOT NULL,
    closes_at      DATETIME(3),
    log_partition  BIGINT       NOT NULL,
    created_offset BIGINT       NOT NULL
) ENGINE = InnoDB DEFAULT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;

CREATE TABLE IF NOT EXISTS @campaign_counts (
    campaign_id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL PRIMARY KEY,
    issued      BIGINT NOT NULL,
    redeemed    BIGINT NOT NULL,
    cancelled   BIGINT NOT NULL
) ENGINE = InnoDB;

CREATE TABLE IF NOT EXISTS @coupons (
    campaign_id   VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
    rank_no       BIGINT       NOT NULL,
    user_id       VARCHAR(128) NOT NULL,
    code          VARCHAR(64),
    status        VARCHAR(9)   NOT NULL CHECK (status IN ('issued', 'redeemed', 'cancelled')),
    log_partition BIGINT       NOT NULL,
    log_offset    BIGINT       NOT NULL,
    claimed_at    DATETIME(3)  NOT NULL,
    redeemed_by   VARCHAR(128),
    redeemed_at   DATETIME(3),
    PRIMARY KEY (campaign_id, rank_no),
    UNIQUE KEY coupons_by_claim (log_partition, log_offset)
) ENGINE = InnoDB DEFAULT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;

CREATE TABLE IF NOT EXISTS @outbox (
    id            CHAR(36) CHARACTER SET ascii COLLATE ascii_bin NOT NULL PRIMARY KEY,
    aggregatetype VARCHAR(64)  NOT NULL,
    aggregateid   VARCHAR(128) NOT NULL,
    type          VARCHAR(64)  NOT NULL,
    payload       JSON         NOT NULL
) ENGINE = InnoDB DEFAULT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;

CREATE TABLE IF NOT EXISTS @windows (
    log_partition BIGINT NOT NULL,
    from_offset   BIGINT NOT NULL,
    to_offset     BIGINT NOT NULL,
    coupons       BIGINT NOT NULL,
    hash          BIGINT NOT NULL,
    PRIMARY KEY (log_partition, from_offset)
) ENGINE = InnoDB;

CREATE TABLE IF NOT EXISTS @progress (
    log_partition BIGINT NOT NULL PRIMARY KEY,
    epoch         BIGINT NOT NULL,
    next_offset   BIGINT NOT NULL
) ENGINE = InnoDB;

-- One row: the time of the next coupon, if the processes share a rate limit.
CREATE TABLE IF NOT EXISTS @issue_schedule (
    id         BIGINT NOT NULL PRIMARY KEY,
    next_at_us BIGINT NOT NULL
) ENGINE = InnoDB;

INSERT IGNORE INTO @issue_schedule (id, next_at_us) VALUES (1, 0);
