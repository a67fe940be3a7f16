SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;
CREATE SCHEMA released;
SET default_tablespace = '';
SET default_table_access_method = heap;
CREATE TABLE released.campaign_counts (
    campaign_id text NOT NULL COLLATE pg_catalog."C",
    issued bigint NOT NULL,
    redeemed bigint NOT NULL,
    cancelled bigint NOT NULL
);
CREATE TABLE released.campaigns (
    campaign_id text NOT NULL COLLATE pg_catalog."C",
    title text NOT NULL,
    stock bigint NOT NULL,
    state text NOT NULL,
    opens_at timestamp with time zone NOT NULL,
    closes_at timestamp with time zone,
    log_partition bigint NOT NULL,
    created_offset bigint NOT NULL,
    valid_until timestamp with time zone,
    valid_days bigint DEFAULT 0 NOT NULL,
    data text,
    CONSTRAINT campaigns_state_check CHECK ((state = ANY (ARRAY['active'::text, 'paused'::text, 'closed'::text])))
);
CREATE TABLE released.coupons (
    campaign_id text NOT NULL COLLATE pg_catalog."C",
    rank_no bigint NOT NULL,
    user_id text NOT NULL,
    code text,
    status text NOT NULL,
    log_partition bigint NOT NULL,
    log_offset bigint NOT NULL,
    claimed_at timestamp with time zone NOT NULL,
    redeemed_by text,
    redeemed_at timestamp with time zone,
    valid_until timestamp with time zone,
    round_no bigint,
    round_rank bigint,
    quantity bigint,
    choice text,
    facts text,
    CONSTRAINT coupons_status_check CHECK ((status = ANY (ARRAY['issued'::text, 'redeemed'::text, 'cancelled'::text])))
);
CREATE TABLE released.issue_schedule (
    id bigint NOT NULL,
    next_at_us bigint NOT NULL
);
CREATE TABLE released.log_identity (
    log_partition bigint NOT NULL,
    installation text NOT NULL,
    next_offset bigint NOT NULL,
    record_ms bigint NOT NULL,
    restored_ms bigint NOT NULL
);
CREATE TABLE released.log_tail (
    topic text NOT NULL COLLATE pg_catalog."C",
    log_partition bigint NOT NULL,
    to_offset bigint NOT NULL,
    from_offset bigint NOT NULL,
    erasures bigint NOT NULL,
    written_ms bigint NOT NULL,
    content text NOT NULL
);
ALTER TABLE ONLY released.log_tail ALTER COLUMN content SET STORAGE EXTERNAL;
CREATE TABLE released.outbox (
    id text NOT NULL COLLATE pg_catalog."C",
    aggregatetype text NOT NULL,
    aggregateid text NOT NULL,
    type text NOT NULL,
    payload json NOT NULL
);
CREATE TABLE released.placed_coupons (
    campaign_id text NOT NULL COLLATE pg_catalog."C",
    rank_no bigint NOT NULL,
    claimed_ms bigint NOT NULL
);
CREATE TABLE released.progress (
    log_partition bigint NOT NULL,
    epoch bigint NOT NULL,
    next_offset bigint NOT NULL,
    coupon_table bigint DEFAULT 0 NOT NULL
);
CREATE TABLE released.schema_version (
    version bigint NOT NULL
);
CREATE TABLE released.waiting_coupons (
    campaign_id text NOT NULL COLLATE pg_catalog."C",
    rank_no bigint NOT NULL,
    log_partition bigint NOT NULL,
    reason text NOT NULL
);
CREATE TABLE released.windows (
    log_partition bigint NOT NULL,
    from_offset bigint NOT NULL,
    to_offset bigint NOT NULL,
    coupons bigint NOT NULL,
    hash bigint NOT NULL
);
CREATE TABLE released.withdrawn_coupons (
    campaign_id text NOT NULL COLLATE pg_catalog."C",
    rank_no bigint NOT NULL,
    claimed_ms bigint NOT NULL
);
INSERT INTO released.campaign_counts VALUES ('closed', 1, 0, 0);
INSERT INTO released.campaign_counts VALUES ('expired', 1, 0, 0);
INSERT INTO released.campaign_counts VALUES ('old', 2, 0, 0);
INSERT INTO released.campaign_counts VALUES ('paid', 2, 0, 0);
INSERT INTO released.campaign_counts VALUES ('partner', 2, 0, 0);
INSERT INTO released.campaign_counts VALUES ('several', 2, 0, 1);
INSERT INTO released.campaign_counts VALUES ('topic', 2, 0, 0);
INSERT INTO released.campaign_counts VALUES ('line', 1, 0, 1);
INSERT INTO released.campaign_counts VALUES ('paused', 1, 0, 0);
INSERT INTO released.campaign_counts VALUES ('plain', 2, 1, 1);
INSERT INTO released.campaigns VALUES ('closed', 'closed', 5, 'closed', '1970-01-01 00:00:00+00', NULL, 0, 22, NULL, 0, NULL);
INSERT INTO released.campaigns VALUES ('expired', 'expired', 1, 'active', '1970-01-01 00:00:00+00', NULL, 0, 12, NULL, 0, NULL);
INSERT INTO released.campaigns VALUES ('future', 'future', 5, 'active', '2100-01-01 00:00:00+00', '2100-01-02 00:00:00+00', 0, 21, NULL, 0, NULL);
INSERT INTO released.campaigns VALUES ('old', 'Old rules', 2, 'active', '1970-01-01 00:00:00+00', NULL, 0, 25, NULL, 0, NULL);
INSERT INTO released.campaigns VALUES ('paid', 'paid', 2, 'active', '1970-01-01 00:00:00+00', NULL, 0, 5, NULL, 0, NULL);
INSERT INTO released.campaigns VALUES ('partner', 'partner', 2, 'active', '1970-01-01 00:00:00+00', NULL, 0, 17, NULL, 0, NULL);
INSERT INTO released.campaigns VALUES ('several', 'several', 10, 'active', '1970-01-01 00:00:00+00', NULL, 0, 0, NULL, 0, NULL);
INSERT INTO released.campaigns VALUES ('topic', 'topic', 5, 'active', '1970-01-01 00:00:00+00', NULL, 0, 30, NULL, 0, NULL);
INSERT INTO released.campaigns VALUES ('line', 'line', 1, 'active', '1970-01-01 00:00:00+00', NULL, 1, 10, NULL, 0, NULL);
INSERT INTO released.campaigns VALUES ('paused', 'paused', 5, 'paused', '1970-01-01 00:00:00+00', NULL, 1, 18, NULL, 0, NULL);
INSERT INTO released.campaigns VALUES ('plain', '여름 쿠폰', 5, 'active', '1970-01-01 00:00:00+00', NULL, 1, 0, NULL, 0, NULL);
INSERT INTO released.campaigns VALUES ('unpaid', 'unpaid', 5, 'active', '1970-01-01 00:00:00+00', NULL, 1, 15, NULL, 0, NULL);
INSERT INTO released.coupons VALUES ('several', 1, 'kim', 'E2P2-YF9S-B0ZG', 'issued', 0, 1, '2026-12-30 18:55:11.755+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('several', 2, 'kim', '7PBV-4GGQ-26VY', 'cancelled', 0, 2, '2026-12-30 18:55:11.766+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('several', 3, 'kim', 'BEFV-31SE-HRJH', 'issued', 0, 3, '2026-12-30 18:55:11.771+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('paid', 1, 'buyer', '8KN6-P20X-Z45T', 'issued', 0, 6, '2026-12-30 18:55:11.849+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('paid', 3, 'next', 'PRDJ-YVPY-K6NS', 'issued', 0, 8, '2026-12-30 18:55:11.862+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('expired', 2, 'quick', 'E6D0-Y92X-N6CK', 'issued', 0, 14, '2026-12-30 18:55:11.927+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('partner', 1, 'kim', 'GIFT-1', 'issued', 0, 19, '2026-12-30 18:55:14.04+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('partner', 2, 'lee', 'GIFT-2', 'issued', 0, 20, '2026-12-30 18:55:14.051+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('closed', 1, 'kim', '6NK1-T1DY-WNM8', 'issued', 0, 23, '2026-12-30 18:55:14.157+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('old', 1, 'kim', 'S4XG-F2F1-8DY9', 'issued', 0, 26, '2026-12-30 18:55:14.241+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('old', 2, 'lee', 'WQ0D-HNAZ-A5KM', 'issued', 0, 27, '2026-12-30 18:55:14.241+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('topic', 1, 'kim', 'FWWX-DR7X-WHEN', 'issued', 0, 31, '2026-12-30 18:55:14.473+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('topic', 2, 'lee', 'KJKC-NEE3-T2Z4', 'issued', 0, 32, '2026-12-30 18:55:14.481+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('plain', 1, 'kim', 'PLAIN-SM3M-22RT', 'redeemed', 1, 1, '2026-12-30 18:55:11.638+00', 'till 7', '2026-12-30 18:55:11.671+00', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('plain', 2, 'lee', 'PLAIN-KABD-ATCP', 'cancelled', 1, 2, '2026-12-30 18:55:11.648+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('plain', 3, '박', 'PLAIN-MZD5-S69N', 'issued', 1, 3, '2026-12-30 18:55:11.657+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('plain', 4, 'later', 'PLAIN-M977-XNHJ', 'issued', 1, 9, '2026-12-30 18:55:11.724+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('line', 1, 'first', 'FXGB-JB6C-HFQX', 'cancelled', 1, 11, '2026-12-30 18:55:11.815+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('line', 2, 'second', 'JZ9P-EV47-NKVN', 'issued', 1, 12, '2026-12-30 18:55:11.819+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('paused', 1, 'kim', '2VX2-AY4G-DV2N', 'issued', 1, 19, '2026-12-30 18:55:14.112+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.issue_schedule VALUES (1, 0);
INSERT INTO released.log_identity VALUES (0, 'e5674fb190be8a71cb165ac3f8b920ac', 33, 1798656914481, 0);
INSERT INTO released.log_identity VALUES (1, 'e5674fb190be8a71cb165ac3f8b920ac', 21, 1798656914124, 0);
INSERT INTO released.log_tail VALUES ('rebuild', 0, 33, 0, 0, 0, '');
INSERT INTO released.log_tail VALUES ('rebuild', 1, 21, 0, 0, 0, '');
INSERT INTO released.outbox VALUES ('00000000-0000000000000000-1-00000000', 'campaign', 'several', 'created', '{"campaign":"several","title":"several","stock":10,"state":"active","opens_at":0,"partition":0,"offset":0}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000000-3-00000000', 'campaign', 'several', 'opened', '{"campaign":"several","title":"several","stock":10,"state":"active","opens_at":0,"partition":0,"offset":0}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000001-9-00000001', 'coupon', 'kim', 'issued', '{"campaign":"several","rank":1,"user":"kim","code":"E2P2-YF9S-B0ZG","status":"issued","partition":0,"offset":1,"claimed_at":1798656911755}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000002-9-00000002', 'coupon', 'kim', 'issued', '{"campaign":"several","rank":2,"user":"kim","code":"7PBV-4GGQ-26VY","status":"issued","partition":0,"offset":2,"claimed_at":1798656911766}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000003-9-00000003', 'coupon', 'kim', 'issued', '{"campaign":"several","rank":3,"user":"kim","code":"BEFV-31SE-HRJH","status":"issued","partition":0,"offset":3,"claimed_at":1798656911771}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000004-4-00000002', 'coupon', 'kim', 'cancelled', '{"campaign":"several","rank":2,"user":"kim","code":"7PBV-4GGQ-26VY","status":"cancelled","partition":0,"offset":2,"claimed_at":1798656911766,"cancelled_by":"backend"}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000005-1-00000000', 'campaign', 'paid', 'created', '{"campaign":"paid","title":"paid","stock":2,"state":"active","opens_at":0,"partition":0,"offset":5}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000005-3-00000000', 'campaign', 'paid', 'opened', '{"campaign":"paid","title":"paid","stock":2,"state":"active","opens_at":0,"partition":0,"offset":5}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000006-7-00000001', 'coupon', 'buyer', 'reserved', '{"campaign":"paid","rank":1,"user":"buyer","status":"reserved","partition":0,"offset":6,"claimed_at":1798656911849,"confirm_by":1800656911849}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000007-7-00000002', 'coupon', 'quitter', 'reserved', '{"campaign":"paid","rank":2,"user":"quitter","status":"reserved","partition":0,"offset":7,"claimed_at":1798656911857,"confirm_by":1800656911857}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000007-d-00000000', 'campaign', 'paid', 'sold_out', '{"campaign":"paid","title":"paid","stock":2,"state":"active","opens_at":0,"partition":0,"offset":7}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000009-8-00000001', 'coupon', 'buyer', 'confirmed', '{"campaign":"paid","rank":1,"user":"buyer","code":"8KN6-P20X-Z45T","status":"issued","partition":0,"offset":6,"claimed_at":1798656911849}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000009-9-00000001', 'coupon', 'buyer', 'issued', '{"campaign":"paid","rank":1,"user":"buyer","code":"8KN6-P20X-Z45T","status":"issued","partition":0,"offset":6,"claimed_at":1798656911849}');
INSERT INTO released.outbox VALUES ('00000000-000000000000000a-4-00000002', 'coupon', 'quitter', 'cancelled', '{"campaign":"paid","rank":2,"user":"quitter","status":"cancelled","partition":0,"offset":7,"claimed_at":1798656911857,"cancelled_by":"backend"}');
INSERT INTO released.outbox VALUES ('00000000-000000000000000a-6-00000003', 'coupon', 'next', 'promoted', '{"campaign":"paid","rank":3,"user":"next","status":"reserved","partition":0,"offset":8,"claimed_at":1798656911862,"confirm_by":1800656911873}');
INSERT INTO released.outbox VALUES ('00000000-000000000000000a-7-00000003', 'coupon', 'next', 'reserved', '{"campaign":"paid","rank":3,"user":"next","status":"reserved","partition":0,"offset":8,"claimed_at":1798656911862,"confirm_by":1800656911873}');
INSERT INTO released.outbox VALUES ('00000000-000000000000000b-8-00000003', 'coupon', 'next', 'confirmed', '{"campaign":"paid","rank":3,"user":"next","code":"PRDJ-YVPY-K6NS","status":"issued","partition":0,"offset":8,"claimed_at":1798656911862}');
INSERT INTO released.outbox VALUES ('00000000-000000000000000b-9-00000003', 'coupon', 'next', 'issued', '{"campaign":"paid","rank":3,"user":"next","code":"PRDJ-YVPY-K6NS","status":"issued","partition":0,"offset":8,"claimed_at":1798656911862}');
INSERT INTO released.outbox VALUES ('00000000-000000000000000c-1-00000000', 'campaign', 'expired', 'created', '{"campaign":"expired","title":"expired","stock":1,"state":"active","opens_at":0,"partition":0,"offset":12}');
INSERT INTO released.outbox VALUES ('00000000-000000000000000c-3-00000000', 'campaign', 'expired', 'opened', '{"campaign":"expired","title":"expired","stock":1,"state":"active","opens_at":0,"partition":0,"offset":12}');
INSERT INTO released.outbox VALUES ('00000000-000000000000000d-7-00000001', 'coupon', 'slow', 'reserved', '{"campaign":"expired","rank":1,"user":"slow","status":"reserved","partition":0,"offset":13,"claimed_at":1798656911925,"confirm_by":1798656913925}');
INSERT INTO released.outbox VALUES ('00000000-000000000000000d-d-00000000', 'campaign', 'expired', 'sold_out', '{"campaign":"expired","title":"expired","stock":1,"state":"active","opens_at":0,"partition":0,"offset":13}');
INSERT INTO released.outbox VALUES ('00000000-000000000000000f-5-00000001', 'coupon', 'slow', 'expired', '{"campaign":"expired","rank":1,"user":"slow","status":"expired","partition":0,"offset":13,"claimed_at":1798656911925}');
INSERT INTO released.outbox VALUES ('00000000-000000000000000f-6-00000002', 'coupon', 'quick', 'promoted', '{"campaign":"expired","rank":2,"user":"quick","status":"reserved","partition":0,"offset":14,"claimed_at":1798656911927,"confirm_by":1798656915935}');
INSERT INTO released.outbox VALUES ('00000000-000000000000000f-7-00000002', 'coupon', 'quick', 'reserved', '{"campaign":"expired","rank":2,"user":"quick","status":"reserved","partition":0,"offset":14,"claimed_at":1798656911927,"confirm_by":1798656915935}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000010-8-00000002', 'coupon', 'quick', 'confirmed', '{"campaign":"expired","rank":2,"user":"quick","code":"E6D0-Y92X-N6CK","status":"issued","partition":0,"offset":14,"claimed_at":1798656911927}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000010-9-00000002', 'coupon', 'quick', 'issued', '{"campaign":"expired","rank":2,"user":"quick","code":"E6D0-Y92X-N6CK","status":"issued","partition":0,"offset":14,"claimed_at":1798656911927}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000011-1-00000000', 'campaign', 'partner', 'created', '{"campaign":"partner","title":"partner","stock":2,"state":"active","opens_at":0,"partition":0,"offset":17}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000011-3-00000000', 'campaign', 'partner', 'opened', '{"campaign":"partner","title":"partner","stock":2,"state":"active","opens_at":0,"partition":0,"offset":17}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000013-9-00000001', 'coupon', 'kim', 'issued', '{"campaign":"partner","rank":1,"user":"kim","code":"GIFT-1","status":"issued","partition":0,"offset":19,"claimed_at":1798656914040}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000014-9-00000002', 'coupon', 'lee', 'issued', '{"campaign":"partner","rank":2,"user":"lee","code":"GIFT-2","status":"issued","partition":0,"offset":20,"claimed_at":1798656914051}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000014-d-00000000', 'campaign', 'partner', 'sold_out', '{"campaign":"partner","title":"partner","stock":2,"state":"active","opens_at":0,"partition":0,"offset":20}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000015-1-00000000', 'campaign', 'future', 'created', '{"campaign":"future","title":"future","stock":5,"state":"active","opens_at":4102444800000,"closes_at":4102531200000,"partition":0,"offset":21}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000016-1-00000000', 'campaign', 'closed', 'created', '{"campaign":"closed","title":"closed","stock":5,"state":"active","opens_at":0,"partition":0,"offset":22}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000016-3-00000000', 'campaign', 'closed', 'opened', '{"campaign":"closed","title":"closed","stock":5,"state":"active","opens_at":0,"partition":0,"offset":22}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000017-9-00000001', 'coupon', 'kim', 'issued', '{"campaign":"closed","rank":1,"user":"kim","code":"6NK1-T1DY-WNM8","status":"issued","partition":0,"offset":23,"claimed_at":1798656914157}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000018-e-00000000', 'campaign', 'closed', 'closed', '{"campaign":"closed","title":"closed","stock":5,"state":"closed","opens_at":0,"partition":0,"offset":24}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000019-1-00000000', 'campaign', 'old', 'created', '{"campaign":"old","title":"Old rules","stock":2,"state":"active","opens_at":0,"partition":0,"offset":25}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000019-3-00000000', 'campaign', 'old', 'opened', '{"campaign":"old","title":"Old rules","stock":2,"state":"active","opens_at":0,"partition":0,"offset":25}');
INSERT INTO released.outbox VALUES ('00000000-000000000000001a-9-00000001', 'coupon', 'kim', 'issued', '{"campaign":"old","rank":1,"user":"kim","code":"S4XG-F2F1-8DY9","status":"issued","partition":0,"offset":26,"claimed_at":1798656914241}');
INSERT INTO released.outbox VALUES ('00000000-000000000000001b-9-00000002', 'coupon', 'lee', 'issued', '{"campaign":"old","rank":2,"user":"lee","code":"WQ0D-HNAZ-A5KM","status":"issued","partition":0,"offset":27,"claimed_at":1798656914241}');
INSERT INTO released.outbox VALUES ('00000000-000000000000001b-d-00000000', 'campaign', 'old', 'sold_out', '{"campaign":"old","title":"Old rules","stock":2,"state":"active","opens_at":0,"partition":0,"offset":27}');
INSERT INTO released.outbox VALUES ('00000000-000000000000001e-1-00000000', 'campaign', 'topic', 'created', '{"campaign":"topic","title":"topic","stock":5,"state":"active","opens_at":0,"partition":0,"offset":30}');
INSERT INTO released.outbox VALUES ('00000000-000000000000001e-3-00000000', 'campaign', 'topic', 'opened', '{"campaign":"topic","title":"topic","stock":5,"state":"active","opens_at":0,"partition":0,"offset":30}');
INSERT INTO released.outbox VALUES ('00000000-000000000000001f-9-00000001', 'coupon', 'kim', 'issued', '{"campaign":"topic","rank":1,"user":"kim","code":"FWWX-DR7X-WHEN","status":"issued","partition":0,"offset":31,"claimed_at":1798656914473}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000020-9-00000002', 'coupon', 'lee', 'issued', '{"campaign":"topic","rank":2,"user":"lee","code":"KJKC-NEE3-T2Z4","status":"issued","partition":0,"offset":32,"claimed_at":1798656914481}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000000-1-00000000', 'campaign', 'plain', 'created', '{"campaign":"plain","title":"여름 쿠폰","stock":3,"state":"active","opens_at":0,"partition":1,"offset":0}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000000-3-00000000', 'campaign', 'plain', 'opened', '{"campaign":"plain","title":"여름 쿠폰","stock":3,"state":"active","opens_at":0,"partition":1,"offset":0}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000001-9-00000001', 'coupon', 'kim', 'issued', '{"campaign":"plain","rank":1,"user":"kim","code":"PLAIN-SM3M-22RT","status":"issued","partition":1,"offset":1,"claimed_at":1798656911638}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000002-9-00000002', 'coupon', 'lee', 'issued', '{"campaign":"plain","rank":2,"user":"lee","code":"PLAIN-KABD-ATCP","status":"issued","partition":1,"offset":2,"claimed_at":1798656911648}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000003-9-00000003', 'coupon', '박', 'issued', '{"campaign":"plain","rank":3,"user":"박","code":"PLAIN-MZD5-S69N","status":"issued","partition":1,"offset":3,"claimed_at":1798656911657}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000003-d-00000000', 'campaign', 'plain', 'sold_out', '{"campaign":"plain","title":"여름 쿠폰","stock":3,"state":"active","opens_at":0,"partition":1,"offset":3}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000004-b-00000001', 'coupon', 'kim', 'redeemed', '{"campaign":"plain","rank":1,"user":"kim","code":"PLAIN-SM3M-22RT","status":"redeemed","partition":1,"offset":1,"claimed_at":1798656911638,"redeemed_by":"till 7","redeemed_at":1798656911671}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000005-b-00000002', 'coupon', 'lee', 'redeemed', '{"campaign":"plain","rank":2,"user":"lee","code":"PLAIN-KABD-ATCP","status":"redeemed","partition":1,"offset":2,"claimed_at":1798656911648,"redeemed_by":"till 7","redeemed_at":1798656911677}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000006-c-00000002', 'coupon', 'lee', 'unredeemed', '{"campaign":"plain","rank":2,"user":"lee","code":"PLAIN-KABD-ATCP","status":"issued","partition":1,"offset":2,"claimed_at":1798656911648}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000007-4-00000002', 'coupon', 'lee', 'cancelled', '{"campaign":"plain","rank":2,"user":"lee","code":"PLAIN-KABD-ATCP","status":"cancelled","partition":1,"offset":2,"claimed_at":1798656911648,"cancelled_by":"backend"}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000008-2-00000000', 'campaign', 'plain', 'changed', '{"campaign":"plain","title":"여름 쿠폰","stock":5,"state":"active","opens_at":0,"partition":1,"offset":8}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000009-9-00000004', 'coupon', 'later', 'issued', '{"campaign":"plain","rank":4,"user":"later","code":"PLAIN-M977-XNHJ","status":"issued","partition":1,"offset":9,"claimed_at":1798656911724}');
INSERT INTO released.outbox VALUES ('00000001-000000000000000a-1-00000000', 'campaign', 'line', 'created', '{"campaign":"line","title":"line","stock":1,"state":"active","opens_at":0,"partition":1,"offset":10}');
INSERT INTO released.outbox VALUES ('00000001-000000000000000a-3-00000000', 'campaign', 'line', 'opened', '{"campaign":"line","title":"line","stock":1,"state":"active","opens_at":0,"partition":1,"offset":10}');
INSERT INTO released.outbox VALUES ('00000001-000000000000000b-9-00000001', 'coupon', 'first', 'issued', '{"campaign":"line","rank":1,"user":"first","code":"FXGB-JB6C-HFQX","status":"issued","partition":1,"offset":11,"claimed_at":1798656911815}');
INSERT INTO released.outbox VALUES ('00000001-000000000000000b-d-00000000', 'campaign', 'line', 'sold_out', '{"campaign":"line","title":"line","stock":1,"state":"active","opens_at":0,"partition":1,"offset":11}');
INSERT INTO released.outbox VALUES ('00000001-000000000000000e-4-00000001', 'coupon', 'first', 'cancelled', '{"campaign":"line","rank":1,"user":"first","code":"FXGB-JB6C-HFQX","status":"cancelled","partition":1,"offset":11,"claimed_at":1798656911815,"cancelled_by":"backend"}');
INSERT INTO released.outbox VALUES ('00000001-000000000000000e-6-00000002', 'coupon', 'second', 'promoted', '{"campaign":"line","rank":2,"user":"second","code":"JZ9P-EV47-NKVN","status":"issued","partition":1,"offset":12,"claimed_at":1798656911819}');
INSERT INTO released.outbox VALUES ('00000001-000000000000000e-9-00000002', 'coupon', 'second', 'issued', '{"campaign":"line","rank":2,"user":"second","code":"JZ9P-EV47-NKVN","status":"issued","partition":1,"offset":12,"claimed_at":1798656911819}');
INSERT INTO released.outbox VALUES ('00000001-000000000000000f-1-00000000', 'campaign', 'unpaid', 'created', '{"campaign":"unpaid","title":"unpaid","stock":5,"state":"active","opens_at":0,"partition":1,"offset":15}');
INSERT INTO released.outbox VALUES ('00000001-000000000000000f-3-00000000', 'campaign', 'unpaid', 'opened', '{"campaign":"unpaid","title":"unpaid","stock":5,"state":"active","opens_at":0,"partition":1,"offset":15}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000010-7-00000001', 'coupon', 'kim', 'reserved', '{"campaign":"unpaid","rank":1,"user":"kim","status":"reserved","partition":1,"offset":16,"claimed_at":1798656911904,"confirm_by":1800656911904}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000011-7-00000002', 'coupon', 'lee', 'reserved', '{"campaign":"unpaid","rank":2,"user":"lee","status":"reserved","partition":1,"offset":17,"claimed_at":1798656911908,"confirm_by":1800656911908}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000012-1-00000000', 'campaign', 'paused', 'created', '{"campaign":"paused","title":"paused","stock":5,"state":"active","opens_at":0,"partition":1,"offset":18}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000012-3-00000000', 'campaign', 'paused', 'opened', '{"campaign":"paused","title":"paused","stock":5,"state":"active","opens_at":0,"partition":1,"offset":18}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000013-9-00000001', 'coupon', 'kim', 'issued', '{"campaign":"paused","rank":1,"user":"kim","code":"2VX2-AY4G-DV2N","status":"issued","partition":1,"offset":19,"claimed_at":1798656914112}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000014-2-00000000', 'campaign', 'paused', 'changed', '{"campaign":"paused","title":"paused","stock":5,"state":"paused","opens_at":0,"partition":1,"offset":20}');
INSERT INTO released.progress VALUES (0, 1, 33, 0);
INSERT INTO released.progress VALUES (1, 1, 21, 0);
INSERT INTO released.schema_version VALUES (5);
INSERT INTO released.windows VALUES (0, 0, 65536, 13, 7421951201766412115);
INSERT INTO released.windows VALUES (1, 0, 65536, 7, 5354368014690370931);
ALTER TABLE ONLY released.campaign_counts
    ADD CONSTRAINT campaign_counts_pkey PRIMARY KEY (campaign_id);
ALTER TABLE ONLY released.campaigns
    ADD CONSTRAINT campaigns_pkey PRIMARY KEY (campaign_id);
ALTER TABLE ONLY released.coupons
    ADD CONSTRAINT coupons_log_partition_log_offset_key UNIQUE (log_partition, log_offset);
ALTER TABLE ONLY released.coupons
    ADD CONSTRAINT coupons_pkey PRIMARY KEY (campaign_id, rank_no);
ALTER TABLE ONLY released.issue_schedule
    ADD CONSTRAINT issue_schedule_pkey PRIMARY KEY (id);
ALTER TABLE ONLY released.log_identity
    ADD CONSTRAINT log_identity_pkey PRIMARY KEY (log_partition);
ALTER TABLE ONLY released.log_tail
    ADD CONSTRAINT log_tail_pkey PRIMARY KEY (topic, log_partition, to_offset);
ALTER TABLE ONLY released.outbox
    ADD CONSTRAINT outbox_pkey PRIMARY KEY (id);
ALTER TABLE ONLY released.placed_coupons
    ADD CONSTRAINT placed_coupons_pkey PRIMARY KEY (campaign_id, rank_no, claimed_ms);
ALTER TABLE ONLY released.progress
    ADD CONSTRAINT progress_pkey PRIMARY KEY (log_partition);
ALTER TABLE ONLY released.schema_version
    ADD CONSTRAINT schema_version_pkey PRIMARY KEY (version);
ALTER TABLE ONLY released.waiting_coupons
    ADD CONSTRAINT waiting_coupons_pkey PRIMARY KEY (campaign_id, rank_no);
ALTER TABLE ONLY released.windows
    ADD CONSTRAINT windows_pkey PRIMARY KEY (log_partition, from_offset);
ALTER TABLE ONLY released.withdrawn_coupons
    ADD CONSTRAINT withdrawn_coupons_pkey PRIMARY KEY (campaign_id, rank_no, claimed_ms);
