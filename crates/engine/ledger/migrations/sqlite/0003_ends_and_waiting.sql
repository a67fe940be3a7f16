ALTER TABLE coupons ADD COLUMN valid_until INTEGER;    -- NULL: never
ALTER TABLE campaigns ADD COLUMN valid_until INTEGER;
ALTER TABLE campaigns ADD COLUMN valid_days INTEGER NOT NULL DEFAULT 0;
ALTER TABLE campaigns ADD COLUMN data TEXT;
-- Fingerprint of the settings with which the shop's table was written. 0: none.
ALTER TABLE progress ADD COLUMN coupon_table INTEGER NOT NULL DEFAULT 0;

-- Coupons whose rows the issuer has to write again. Rank 0 stands for all coupons of the campaign.
CREATE TABLE waiting_coupons (
    campaign_id   TEXT    NOT NULL,
    rank_no       INTEGER NOT NULL,
    log_partition INTEGER NOT NULL,
    reason        TEXT    NOT NULL,
    PRIMARY KEY (campaign_id, rank_no)
) STRICT, WITHOUT ROWID;

INSERT INTO waiting_coupons SELECT campaign_id, 0, log_partition, 'the tables were upgraded' FROM campaigns;
