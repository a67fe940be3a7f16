CREATE TABLE notification (
    id        BIGINT AUTO_INCREMENT PRIMARY KEY,
    event_id  VARCHAR(100) NOT NULL UNIQUE,
    member_id BIGINT NOT NULL,
    campaign  VARCHAR(100) NOT NULL,
    type      VARCHAR(20) NOT NULL,
    KEY (member_id)
);
