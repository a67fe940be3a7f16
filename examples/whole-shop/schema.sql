-- Act 1, without Dibs.
CREATE TABLE counted_coupon (member_id BIGINT PRIMARY KEY);

-- Dibs inserts these rows, and the checkout marks them as used.
CREATE TABLE member_coupon (
    member_id BIGINT NOT NULL,
    campaign VARCHAR(64) NOT NULL,
    code VARCHAR(64) NOT NULL,
    status VARCHAR(16) NOT NULL,
    PRIMARY KEY (member_id, campaign)
);

CREATE TABLE orders (number BIGINT PRIMARY KEY, member_id BIGINT NOT NULL, state VARCHAR(16) NOT NULL, saga_id VARCHAR(200), reason VARCHAR(300));

-- shop.rs replaces SERIAL_KEY by the database's words for it.
CREATE TABLE shop_outbox (
    id SERIAL_KEY,
    aggregatetype VARCHAR(64) NOT NULL,
    aggregateid VARCHAR(64) NOT NULL,
    type VARCHAR(64) NOT NULL,
    payload TEXT NOT NULL
);

-- In a real shop, each service has a database of its own.
CREATE TABLE notifications (event_id VARCHAR(200) PRIMARY KEY, recipient VARCHAR(64) NOT NULL, code VARCHAR(64) NOT NULL);
CREATE TABLE counted_events (event_id VARCHAR(200) PRIMARY KEY);
CREATE TABLE statistics (coupons BIGINT NOT NULL);
INSERT INTO statistics (coupons) VALUES (0);
CREATE TABLE payments (command_key VARCHAR(200) PRIMARY KEY, order_number BIGINT NOT NULL, state VARCHAR(16) NOT NULL);
CREATE TABLE parcels (command_key VARCHAR(200) PRIMARY KEY, order_number BIGINT NOT NULL, state VARCHAR(16) NOT NULL);
CREATE TABLE points (event_id VARCHAR(200) PRIMARY KEY, member_id BIGINT NOT NULL, amount BIGINT NOT NULL);
