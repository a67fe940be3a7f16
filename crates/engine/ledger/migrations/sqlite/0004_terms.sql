-- All are NULL in a campaign without rounds, choices, limits and quantities.
ALTER TABLE coupons ADD COLUMN round_no INTEGER;
ALTER TABLE coupons ADD COLUMN round_rank INTEGER;
ALTER TABLE coupons ADD COLUMN quantity INTEGER;
ALTER TABLE coupons ADD COLUMN choice TEXT;    -- JSON
ALTER TABLE coupons ADD COLUMN facts TEXT;     -- JSON
