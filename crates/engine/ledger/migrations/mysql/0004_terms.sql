-- All are NULL in a campaign without rounds, choices, limits and quantities. choice and facts have JSON.
ALTER TABLE @coupons ADD COLUMN round_no BIGINT, ADD COLUMN round_rank BIGINT, ADD COLUMN quantity BIGINT, ADD COLUMN choice VARCHAR(1100), ADD COLUMN facts VARCHAR(1100);
