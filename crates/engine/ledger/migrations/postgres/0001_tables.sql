-- Text keys use the collation "C", because their order must be the order of the bytes.
CREATE TABLE @campaigns (
    campaign_id    text COLLATE "C" NOT NULL PRIMARY KEY,
    title          text             NOT NULL,
    stock          bigint           NOT NULL,
    state          text             NOT NULL CHECK (state IN ('active', 'paused', 'closed')),
    opens_at       timestamptz      NOT NULL,
    closes_at      timestamptz,
    log_partition  bigint           NOT NULL,
    created_offset bigint           NOT NULL
);

CREATE TABLE @campaign_counts (
    campaign_id text COLLATE "C" NOT NULL PRIMARY KEY,
    issued      bigint           NOT NULL,
    redeemed    bigint           NOT NULL,
    cancelled   bigint           NOT NULL
);

CREATE TABLE @coupons (
    campaign_id   text COLLATE "C" NOT NULL,
    rank_no       bigint           NOT NULL,
    user_id       text             NOT NULL,
    code          text,
    status        text             NOT NULL CHECK (status IN ('issued', 'redeemed', 'cancelled')),
    log_partition bigint           NOT NULL,
    log_offset    bigint           NOT NULL,
    claimed_at    timestamptz      NOT NULL,
    redeemed_by   text,
    redeemed_at   timestamptz,
    PRIMARY KEY (campaign_id, rank_no),
    UNIQUE (log_partition, log_offset)
);

-- The type json keeps the text as it was written.
CREATE TABLE @outbox (
    id            text COLLATE "C" NOT NULL PRIMARY KEY,
    aggregatetype text             NOT NULL,
    aggregateid   text             NOT NULL,
    type          text             NOT NULL,
    payload       json             NOT NULL
);

CREATE TABLE @windows (
    log_partition bigint NOT NULL,
    from_offset   bigint NOT NULL,
    to_offset     bigint NOT NULL,
    coupons       bigint NOT NULL,
    hash          bigint NOT NULL,
    PRIMARY KEY (log_partition, from_offset)
);

CREATE TABLE @progress (
    log_partition bigint NOT NULL PRIMARY KEY,
    epoch         bigint NOT NULL,
    next_offset   bigint NOT NULL
);

-- One row: the time of the next coupon, if the processes share a rate limit.
CREATE TABLE @issue_schedule (
    id         bigint NOT NULL PRIMARY KEY,
    next_at_us bigint NOT NULL
);

INSERT INTO @issue_schedule (id, next_at_us) VALUES (1, 0);
