-- Times are in Asia/Seoul, and amounts in won.
CREATE TABLE member (
    id       BIGINT AUTO_INCREMENT PRIMARY KEY,
    email    VARCHAR(100) NOT NULL UNIQUE,
    password CHAR(60) NOT NULL,
    point    INT NOT NULL
);

CREATE TABLE coupon_policy (
    id       BIGINT PRIMARY KEY,
    name     VARCHAR(100) NOT NULL,
    discount INT NOT NULL
);

CREATE TABLE member_coupon (
    id               BIGINT AUTO_INCREMENT PRIMARY KEY,
    member_id        BIGINT NOT NULL,
    coupon_policy_id BIGINT NOT NULL,
    status           ENUM('ISSUED', 'USED', 'CANCELLED') NOT NULL,
    issued_at        DATETIME NOT NULL,
    expires_at       DATETIME NOT NULL,
    used_at          DATETIME,
    order_no         CHAR(36),
    version          BIGINT NOT NULL DEFAULT 0,
    KEY (member_id, coupon_policy_id),
    KEY (coupon_policy_id, status)
);

CREATE TABLE orders (
    order_no         CHAR(36) PRIMARY KEY,
    member_id        BIGINT NOT NULL,
    member_coupon_id BIGINT,
    amount           INT NOT NULL,
    ordered_at       DATETIME NOT NULL,
    cancelled_at     DATETIME,
    KEY (member_coupon_id)
);

INSERT INTO coupon_policy VALUES (1, '가입 축하 쿠폰', 1000), (17, '여름 선착순 쿠폰', 5000);
