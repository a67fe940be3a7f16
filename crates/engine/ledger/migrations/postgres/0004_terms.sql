-- All are NULL in a campaign without rounds, choices, limits and quantities. choice and facts have JSON.
ALTER TABLE @coupons ADD COLUMN round_no bigint, ADD COLUMN round_rank bigint, ADD COLUMN quantity bigint, ADD COLUMN choice text, ADD COLUMN facts text;
