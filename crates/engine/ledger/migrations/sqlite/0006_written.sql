-- Digests of the values that Dibs has written into the row, as JSON. NULL if an earlier release wrote the row.
ALTER TABLE placed_coupons ADD COLUMN written TEXT;
