ALTER TABLE @coupons ADD COLUMN valid_until timestamptz;

ALTER TABLE @campaigns ADD COLUMN valid_until timestamptz, ADD COLUMN valid_days bigint NOT NULL DEFAULT 0, ADD COLUMN data text;

-- Fingerprint of the settings with which the shop's table was written. 0: none.
ALTER TABLE @progress ADD COLUMN coupon_table bigint NOT NULL DEFAULT 0;

-- Coupons whose rows the issuer has to write again. Rank 0 stands for all coupons of the campaign.
CREATE TABLE @waiting_coupons (
    campaign_id   text COLLATE "C" NOT NULL,
    rank_no       bigint           NOT NULL,
    log_partition bigint           NOT NULL,
    reason        text             NOT NULL,
    PRIMARY KEY (campaign_id, rank_no)
);

INSERT INTO @waiting_coupons SELECT campaign_id, 0, log_partition, 'the tables were upgraded' FROM @campaigns;
