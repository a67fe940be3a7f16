-- MySQL has no ADD COLUMN IF NOT EXISTS. A repeated migration ignores the error.
ALTER TABLE @coupons ADD COLUMN valid_until DATETIME(3);

ALTER TABLE @campaigns ADD COLUMN valid_until DATETIME(3), ADD COLUMN valid_days BIGINT NOT NULL DEFAULT 0, ADD COLUMN data VARCHAR(512);

-- Fingerprint of the settings with which the shop's table was written. 0: none.
ALTER TABLE @progress ADD COLUMN coupon_table BIGINT NOT NULL DEFAULT 0;

-- Coupons whose rows the issuer has to write again. Rank 0 stands for all coupons of the campaign.
CREATE TABLE IF NOT EXISTS @waiting_coupons (
    campaign_id   VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
    rank_no       BIGINT       NOT NULL,
    log_partition BIGINT       NOT NULL,
    reason        VARCHAR(500) NOT NULL,
    PRIMARY KEY (campaign_id, rank_no)
) ENGINE = InnoDB DEFAULT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;

INSERT IGNORE INTO @waiting_coupons SELECT campaign_id, 0, log_partition, 'the tables were upgraded' FROM @campaigns;
