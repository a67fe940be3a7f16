CREATE TABLE member_coupon (member_id BIGINT, policy_id BIGINT, round_no INT, status VARCHAR(20), version BIGINT, UNIQUE (member_id, policy_id, round_no));
INSERT INTO member_coupon VALUES (1, 1, 1, 'UNUSED', 0);
