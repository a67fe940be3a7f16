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
    claimed_ms bigint NOT NULL,
    written text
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
INSERT INTO released.campaign_counts VALUES ('granted', 1, 0, 0);
INSERT INTO released.campaign_counts VALUES ('old', 2, 0, 0);
INSERT INTO released.campaign_counts VALUES ('paid', 2, 0, 0);
INSERT INTO released.campaign_counts VALUES ('partner', 2, 0, 0);
INSERT INTO released.campaign_counts VALUES ('recalled', 0, 0, 1);
INSERT INTO released.campaign_counts VALUES ('several', 2, 0, 1);
INSERT INTO released.campaign_counts VALUES ('shops', 1, 0, 0);
INSERT INTO released.campaign_counts VALUES ('stores', 2, 0, 0);
INSERT INTO released.campaign_counts VALUES ('topic', 2, 0, 0);
INSERT INTO released.campaign_counts VALUES ('line', 1, 0, 1);
INSERT INTO released.campaign_counts VALUES ('paused', 1, 0, 0);
INSERT INTO released.campaign_counts VALUES ('plain', 2, 1, 1);
INSERT INTO released.campaigns VALUES ('closed', 'closed', 5, 'closed', '1970-01-01 00:00:00+00', NULL, 0, 22, NULL, 0, NULL);
INSERT INTO released.campaigns VALUES ('expired', 'expired', 1, 'active', '1970-01-01 00:00:00+00', NULL, 0, 12, NULL, 0, NULL);
INSERT INTO released.campaigns VALUES ('future', 'future', 5, 'active', '2100-01-01 00:00:00+00', '2100-01-02 00:00:00+00', 0, 21, NULL, 0, NULL);
INSERT INTO released.campaigns VALUES ('granted', 'granted', 3, 'active', '1970-01-01 00:00:00+00', NULL, 0, 36, NULL, 0, NULL);
INSERT INTO released.campaigns VALUES ('old', 'Old rules', 2, 'active', '1970-01-01 00:00:00+00', NULL, 0, 38, NULL, 0, NULL);
INSERT INTO released.campaigns VALUES ('paid', 'paid', 2, 'active', '1970-01-01 00:00:00+00', NULL, 0, 5, NULL, 0, NULL);
INSERT INTO released.campaigns VALUES ('partner', 'partner', 2, 'active', '1970-01-01 00:00:00+00', NULL, 0, 17, NULL, 0, NULL);
INSERT INTO released.campaigns VALUES ('recalled', 'recalled', 2, 'closed', '1970-01-01 00:00:00+00', NULL, 0, 33, NULL, 0, NULL);
INSERT INTO released.campaigns VALUES ('several', 'several', 10, 'active', '1970-01-01 00:00:00+00', NULL, 0, 0, NULL, 0, NULL);
INSERT INTO released.campaigns VALUES ('shops', 'shops', 5, 'active', '1970-01-01 00:00:00+00', NULL, 0, 29, NULL, 0, NULL);
INSERT INTO released.campaigns VALUES ('stores', 'stores', 4, 'active', '1970-01-01 00:00:00+00', NULL, 0, 25, NULL, 0, '{"policy":7}');
INSERT INTO released.campaigns VALUES ('topic', 'topic', 5, 'active', '1970-01-01 00:00:00+00', NULL, 0, 44, NULL, 0, NULL);
INSERT INTO released.campaigns VALUES ('days', 'days', 60, 'active', '2100-03-01 01:00:00+00', '2100-03-04 01:00:00+00', 1, 21, NULL, 0, NULL);
INSERT INTO released.campaigns VALUES ('line', 'line', 1, 'active', '1970-01-01 00:00:00+00', NULL, 1, 10, NULL, 0, NULL);
INSERT INTO released.campaigns VALUES ('paced', 'paced', 3, 'active', '1970-01-01 00:00:00+00', NULL, 1, 24, NULL, 0, NULL);
INSERT INTO released.campaigns VALUES ('paused', 'paused', 5, 'paused', '1970-01-01 00:00:00+00', NULL, 1, 18, NULL, 0, NULL);
INSERT INTO released.campaigns VALUES ('plain', '여름 쿠폰', 5, 'active', '1970-01-01 00:00:00+00', NULL, 1, 0, NULL, 0, NULL);
INSERT INTO released.campaigns VALUES ('unpaid', 'unpaid', 5, 'active', '1970-01-01 00:00:00+00', NULL, 1, 15, NULL, 0, NULL);
INSERT INTO released.coupons VALUES ('several', 1, 'kim', 'SJM3-1GKJ-A7MC', 'issued', 0, 1, '2027-01-08 19:40:36.146+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('several', 2, 'kim', '6FQK-6PYN-QHWQ', 'cancelled', 0, 2, '2027-01-08 19:40:36.147+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('several', 3, 'kim', 'HSWZ-HDV1-YJJZ', 'issued', 0, 3, '2027-01-08 19:40:36.149+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('paid', 1, 'buyer', 'QMCQ-E1D1-BY7G', 'issued', 0, 6, '2027-01-08 19:40:36.165+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('paid', 3, 'next', '0GXK-NREY-TNRE', 'issued', 0, 8, '2027-01-08 19:40:36.168+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('expired', 2, 'quick', 'AJ3F-JSNR-65XN', 'issued', 0, 14, '2027-01-08 19:40:36.182+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('partner', 1, 'kim', 'GIFT-1', 'issued', 0, 19, '2027-01-08 19:40:38.218+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('partner', 2, 'lee', 'GIFT-2', 'issued', 0, 20, '2027-01-08 19:40:38.219+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('closed', 1, 'kim', '5BCZ-3D0H-HW75', 'issued', 0, 23, '2027-01-08 19:40:38.236+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('stores', 1, 'lee', 'PX5Q-ZZMK-XZVD', 'issued', 0, 26, '2027-01-08 19:40:38.244+00', NULL, NULL, NULL, NULL, NULL, 2, '{"store":"강남"}', NULL);
INSERT INTO released.coupons VALUES ('stores', 2, '박', 'RJ02-S2E2-Q28B', 'issued', 0, 27, '2027-01-08 19:40:38.246+00', NULL, NULL, NULL, NULL, NULL, 1, '{"store":"pangyo"}', NULL);
INSERT INTO released.coupons VALUES ('shops', 1, 'lee', 'R9YE-257M-5YX3', 'issued', 0, 30, '2027-01-08 19:40:38.275+00', NULL, NULL, NULL, NULL, NULL, 1, '{"store":"a"}', NULL);
INSERT INTO released.coupons VALUES ('recalled', 1, 'lee', 'GKRJ-8TS5-6B0T', 'cancelled', 0, 34, '2027-01-08 19:40:38.286+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('granted', 1, 'lee', 'D1NA-N0T3-G8AB', 'issued', 0, 37, '2027-01-08 19:40:38.296+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('old', 1, 'kim', 'SCG8-MXVR-T8S0', 'issued', 0, 39, '2027-01-08 19:40:38.329+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('old', 2, 'lee', '1CYN-HTY9-VCD5', 'issued', 0, 40, '2027-01-08 19:40:38.329+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('topic', 1, 'kim', 'WCBG-V7Y0-WCKG', 'issued', 0, 45, '2027-01-08 19:40:38.594+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('topic', 2, 'lee', 'PHQ8-EBAG-8YGN', 'issued', 0, 46, '2027-01-08 19:40:38.594+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('plain', 1, 'kim', 'PLAIN-4EDR-9XHG', 'redeemed', 1, 1, '2027-01-08 19:40:36.124+00', 'till 7', '2027-01-08 19:40:36.13+00', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('plain', 2, 'lee', 'PLAIN-C2P5-509V', 'cancelled', 1, 2, '2027-01-08 19:40:36.126+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('plain', 3, '박', 'PLAIN-JH90-Y30C', 'issued', 1, 3, '2027-01-08 19:40:36.127+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('plain', 4, 'later', 'PLAIN-3DSW-JKBD', 'issued', 1, 9, '2027-01-08 19:40:36.14+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('line', 1, 'first', 'VRTK-C2TM-QGEH', 'cancelled', 1, 11, '2027-01-08 19:40:36.156+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('line', 2, 'second', 'PVXC-5QPE-ZKVH', 'issued', 1, 12, '2027-01-08 19:40:36.158+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.coupons VALUES ('paused', 1, 'kim', 'T8H4-416N-6CSE', 'issued', 1, 19, '2027-01-08 19:40:38.228+00', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO released.issue_schedule VALUES (1, 0);
INSERT INTO released.log_identity VALUES (0, '2de968f740c7c90005ad01aaf49f3572', 47, 1799437238594, 0);
INSERT INTO released.log_identity VALUES (1, '2de968f740c7c90005ad01aaf49f3572', 26, 1799437238301, 0);
INSERT INTO released.log_tail VALUES ('rebuild', 0, 47, 0, 0, 0, '');
INSERT INTO released.log_tail VALUES ('rebuild', 1, 26, 0, 0, 0, '');
INSERT INTO released.outbox VALUES ('00000000-0000000000000000-1-00000000', 'campaign', 'several', 'created', '{"campaign":"several","title":"several","stock":10,"state":"active","opens_at":0,"partition":0,"offset":0}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000000-3-00000000', 'campaign', 'several', 'opened', '{"campaign":"several","title":"several","stock":10,"state":"active","opens_at":0,"partition":0,"offset":0}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000001-9-00000001', 'coupon', 'kim', 'issued', '{"campaign":"several","rank":1,"user":"kim","code":"SJM3-1GKJ-A7MC","status":"issued","partition":0,"offset":1,"claimed_at":1799437236146}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000002-9-00000002', 'coupon', 'kim', 'issued', '{"campaign":"several","rank":2,"user":"kim","code":"6FQK-6PYN-QHWQ","status":"issued","partition":0,"offset":2,"claimed_at":1799437236147}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000003-9-00000003', 'coupon', 'kim', 'issued', '{"campaign":"several","rank":3,"user":"kim","code":"HSWZ-HDV1-YJJZ","status":"issued","partition":0,"offset":3,"claimed_at":1799437236149}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000004-4-00000002', 'coupon', 'kim', 'cancelled', '{"campaign":"several","rank":2,"user":"kim","code":"6FQK-6PYN-QHWQ","status":"cancelled","partition":0,"offset":2,"claimed_at":1799437236147,"cancelled_by":"backend"}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000005-1-00000000', 'campaign', 'paid', 'created', '{"campaign":"paid","title":"paid","stock":2,"state":"active","opens_at":0,"partition":0,"offset":5}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000005-3-00000000', 'campaign', 'paid', 'opened', '{"campaign":"paid","title":"paid","stock":2,"state":"active","opens_at":0,"partition":0,"offset":5}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000006-7-00000001', 'coupon', 'buyer', 'reserved', '{"campaign":"paid","rank":1,"user":"buyer","status":"reserved","partition":0,"offset":6,"claimed_at":1799437236165,"confirm_by":1801437236165}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000007-7-00000002', 'coupon', 'quitter', 'reserved', '{"campaign":"paid","rank":2,"user":"quitter","status":"reserved","partition":0,"offset":7,"claimed_at":1799437236167,"confirm_by":1801437236167}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000007-d-00000000', 'campaign', 'paid', 'sold_out', '{"campaign":"paid","title":"paid","stock":2,"state":"active","opens_at":0,"partition":0,"offset":7}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000009-8-00000001', 'coupon', 'buyer', 'confirmed', '{"campaign":"paid","rank":1,"user":"buyer","code":"QMCQ-E1D1-BY7G","status":"issued","partition":0,"offset":6,"claimed_at":1799437236165}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000009-9-00000001', 'coupon', 'buyer', 'issued', '{"campaign":"paid","rank":1,"user":"buyer","code":"QMCQ-E1D1-BY7G","status":"issued","partition":0,"offset":6,"claimed_at":1799437236165}');
INSERT INTO released.outbox VALUES ('00000000-000000000000000a-4-00000002', 'coupon', 'quitter', 'cancelled', '{"campaign":"paid","rank":2,"user":"quitter","status":"cancelled","partition":0,"offset":7,"claimed_at":1799437236167,"cancelled_by":"backend"}');
INSERT INTO released.outbox VALUES ('00000000-000000000000000a-6-00000003', 'coupon', 'next', 'promoted', '{"campaign":"paid","rank":3,"user":"next","status":"reserved","partition":0,"offset":8,"claimed_at":1799437236168,"confirm_by":1801437236170}');
INSERT INTO released.outbox VALUES ('00000000-000000000000000a-7-00000003', 'coupon', 'next', 'reserved', '{"campaign":"paid","rank":3,"user":"next","status":"reserved","partition":0,"offset":8,"claimed_at":1799437236168,"confirm_by":1801437236170}');
INSERT INTO released.outbox VALUES ('00000000-000000000000000b-8-00000003', 'coupon', 'next', 'confirmed', '{"campaign":"paid","rank":3,"user":"next","code":"0GXK-NREY-TNRE","status":"issued","partition":0,"offset":8,"claimed_at":1799437236168}');
INSERT INTO released.outbox VALUES ('00000000-000000000000000b-9-00000003', 'coupon', 'next', 'issued', '{"campaign":"paid","rank":3,"user":"next","code":"0GXK-NREY-TNRE","status":"issued","partition":0,"offset":8,"claimed_at":1799437236168}');
INSERT INTO released.outbox VALUES ('00000000-000000000000000c-1-00000000', 'campaign', 'expired', 'created', '{"campaign":"expired","title":"expired","stock":1,"state":"active","opens_at":0,"partition":0,"offset":12}');
INSERT INTO released.outbox VALUES ('00000000-000000000000000c-3-00000000', 'campaign', 'expired', 'opened', '{"campaign":"expired","title":"expired","stock":1,"state":"active","opens_at":0,"partition":0,"offset":12}');
INSERT INTO released.outbox VALUES ('00000000-000000000000000d-7-00000001', 'coupon', 'slow', 'reserved', '{"campaign":"expired","rank":1,"user":"slow","status":"reserved","partition":0,"offset":13,"claimed_at":1799437236180,"confirm_by":1799437238180}');
INSERT INTO released.outbox VALUES ('00000000-000000000000000d-d-00000000', 'campaign', 'expired', 'sold_out', '{"campaign":"expired","title":"expired","stock":1,"state":"active","opens_at":0,"partition":0,"offset":13}');
INSERT INTO released.outbox VALUES ('00000000-000000000000000f-5-00000001', 'coupon', 'slow', 'expired', '{"campaign":"expired","rank":1,"user":"slow","status":"expired","partition":0,"offset":13,"claimed_at":1799437236180}');
INSERT INTO released.outbox VALUES ('00000000-000000000000000f-6-00000002', 'coupon', 'quick', 'promoted', '{"campaign":"expired","rank":2,"user":"quick","status":"reserved","partition":0,"offset":14,"claimed_at":1799437236182,"confirm_by":1799437240184}');
INSERT INTO released.outbox VALUES ('00000000-000000000000000f-7-00000002', 'coupon', 'quick', 'reserved', '{"campaign":"expired","rank":2,"user":"quick","status":"reserved","partition":0,"offset":14,"claimed_at":1799437236182,"confirm_by":1799437240184}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000010-8-00000002', 'coupon', 'quick', 'confirmed', '{"campaign":"expired","rank":2,"user":"quick","code":"AJ3F-JSNR-65XN","status":"issued","partition":0,"offset":14,"claimed_at":1799437236182}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000010-9-00000002', 'coupon', 'quick', 'issued', '{"campaign":"expired","rank":2,"user":"quick","code":"AJ3F-JSNR-65XN","status":"issued","partition":0,"offset":14,"claimed_at":1799437236182}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000011-1-00000000', 'campaign', 'partner', 'created', '{"campaign":"partner","title":"partner","stock":2,"state":"active","opens_at":0,"partition":0,"offset":17}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000011-3-00000000', 'campaign', 'partner', 'opened', '{"campaign":"partner","title":"partner","stock":2,"state":"active","opens_at":0,"partition":0,"offset":17}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000013-9-00000001', 'coupon', 'kim', 'issued', '{"campaign":"partner","rank":1,"user":"kim","code":"GIFT-1","status":"issued","partition":0,"offset":19,"claimed_at":1799437238218}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000014-9-00000002', 'coupon', 'lee', 'issued', '{"campaign":"partner","rank":2,"user":"lee","code":"GIFT-2","status":"issued","partition":0,"offset":20,"claimed_at":1799437238219}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000014-d-00000000', 'campaign', 'partner', 'sold_out', '{"campaign":"partner","title":"partner","stock":2,"state":"active","opens_at":0,"partition":0,"offset":20}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000015-1-00000000', 'campaign', 'future', 'created', '{"campaign":"future","title":"future","stock":5,"state":"active","opens_at":4102444800000,"closes_at":4102531200000,"partition":0,"offset":21}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000016-1-00000000', 'campaign', 'closed', 'created', '{"campaign":"closed","title":"closed","stock":5,"state":"active","opens_at":0,"partition":0,"offset":22}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000016-3-00000000', 'campaign', 'closed', 'opened', '{"campaign":"closed","title":"closed","stock":5,"state":"active","opens_at":0,"partition":0,"offset":22}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000017-9-00000001', 'coupon', 'kim', 'issued', '{"campaign":"closed","rank":1,"user":"kim","code":"5BCZ-3D0H-HW75","status":"issued","partition":0,"offset":23,"claimed_at":1799437238236}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000018-e-00000000', 'campaign', 'closed', 'closed', '{"campaign":"closed","title":"closed","stock":5,"state":"closed","opens_at":0,"partition":0,"offset":24}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000019-1-00000000', 'campaign', 'stores', 'created', '{"campaign":"stores","title":"stores","stock":4,"state":"active","opens_at":0,"partition":0,"offset":25,"data":{"policy":7}}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000019-3-00000000', 'campaign', 'stores', 'opened', '{"campaign":"stores","title":"stores","stock":4,"state":"active","opens_at":0,"partition":0,"offset":25,"data":{"policy":7}}');
INSERT INTO released.outbox VALUES ('00000000-000000000000001a-9-00000001', 'coupon', 'lee', 'issued', '{"campaign":"stores","rank":1,"user":"lee","code":"PX5Q-ZZMK-XZVD","status":"issued","partition":0,"offset":26,"claimed_at":1799437238244,"choice":{"store":"강남"},"quantity":2,"data":{"policy":7}}');
INSERT INTO released.outbox VALUES ('00000000-000000000000001b-9-00000002', 'coupon', '박', 'issued', '{"campaign":"stores","rank":2,"user":"박","code":"RJ02-S2E2-Q28B","status":"issued","partition":0,"offset":27,"claimed_at":1799437238246,"choice":{"store":"pangyo"},"quantity":1,"data":{"policy":7}}');
INSERT INTO released.outbox VALUES ('00000000-000000000000001c-2-00000000', 'campaign', 'stores', 'changed', '{"campaign":"stores","title":"stores","stock":4,"state":"active","opens_at":0,"partition":0,"offset":28,"data":{"policy":7}}');
INSERT INTO released.outbox VALUES ('00000000-000000000000001d-1-00000000', 'campaign', 'shops', 'created', '{"campaign":"shops","title":"shops","stock":6,"state":"active","opens_at":0,"partition":0,"offset":29}');
INSERT INTO released.outbox VALUES ('00000000-000000000000001d-3-00000000', 'campaign', 'shops', 'opened', '{"campaign":"shops","title":"shops","stock":6,"state":"active","opens_at":0,"partition":0,"offset":29}');
INSERT INTO released.outbox VALUES ('00000000-000000000000001e-9-00000001', 'coupon', 'lee', 'issued', '{"campaign":"shops","rank":1,"user":"lee","code":"R9YE-257M-5YX3","status":"issued","partition":0,"offset":30,"claimed_at":1799437238275,"choice":{"store":"a"},"quantity":1}');
INSERT INTO released.outbox VALUES ('00000000-000000000000001f-2-00000000', 'campaign', 'shops', 'changed', '{"campaign":"shops","title":"shops","stock":6,"state":"active","opens_at":0,"partition":0,"offset":31}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000020-2-00000000', 'campaign', 'shops', 'changed', '{"campaign":"shops","title":"shops","stock":5,"state":"active","opens_at":0,"partition":0,"offset":32}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000021-1-00000000', 'campaign', 'recalled', 'created', '{"campaign":"recalled","title":"recalled","stock":2,"state":"active","opens_at":0,"partition":0,"offset":33}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000021-3-00000000', 'campaign', 'recalled', 'opened', '{"campaign":"recalled","title":"recalled","stock":2,"state":"active","opens_at":0,"partition":0,"offset":33}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000022-9-00000001', 'coupon', 'lee', 'issued', '{"campaign":"recalled","rank":1,"user":"lee","code":"GKRJ-8TS5-6B0T","status":"issued","partition":0,"offset":34,"claimed_at":1799437238286}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000023-e-00000000', 'campaign', 'recalled', 'closed', '{"campaign":"recalled","title":"recalled","stock":2,"state":"closed","opens_at":0,"partition":0,"offset":35}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000024-1-00000000', 'campaign', 'granted', 'created', '{"campaign":"granted","title":"granted","stock":3,"state":"active","opens_at":0,"partition":0,"offset":36}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000024-3-00000000', 'campaign', 'granted', 'opened', '{"campaign":"granted","title":"granted","stock":3,"state":"active","opens_at":0,"partition":0,"offset":36}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000025-9-00000001', 'coupon', 'lee', 'issued', '{"campaign":"granted","rank":1,"user":"lee","code":"D1NA-N0T3-G8AB","status":"issued","partition":0,"offset":37,"claimed_at":1799437238296,"grant_reason":"complaint"}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000026-1-00000000', 'campaign', 'old', 'created', '{"campaign":"old","title":"Old rules","stock":2,"state":"active","opens_at":0,"partition":0,"offset":38}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000026-3-00000000', 'campaign', 'old', 'opened', '{"campaign":"old","title":"Old rules","stock":2,"state":"active","opens_at":0,"partition":0,"offset":38}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000027-9-00000001', 'coupon', 'kim', 'issued', '{"campaign":"old","rank":1,"user":"kim","code":"SCG8-MXVR-T8S0","status":"issued","partition":0,"offset":39,"claimed_at":1799437238329}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000028-9-00000002', 'coupon', 'lee', 'issued', '{"campaign":"old","rank":2,"user":"lee","code":"1CYN-HTY9-VCD5","status":"issued","partition":0,"offset":40,"claimed_at":1799437238329}');
INSERT INTO released.outbox VALUES ('00000000-0000000000000028-d-00000000', 'campaign', 'old', 'sold_out', '{"campaign":"old","title":"Old rules","stock":2,"state":"active","opens_at":0,"partition":0,"offset":40}');
INSERT INTO released.outbox VALUES ('00000000-000000000000002b-4-00000001', 'coupon', 'lee', 'cancelled', '{"campaign":"recalled","rank":1,"user":"lee","code":"GKRJ-8TS5-6B0T","status":"cancelled","partition":0,"offset":34,"claimed_at":1799437238286,"cancelled_by":"recall"}');
INSERT INTO released.outbox VALUES ('00000000-000000000000002c-1-00000000', 'campaign', 'topic', 'created', '{"campaign":"topic","title":"topic","stock":5,"state":"active","opens_at":0,"partition":0,"offset":44}');
INSERT INTO released.outbox VALUES ('00000000-000000000000002c-3-00000000', 'campaign', 'topic', 'opened', '{"campaign":"topic","title":"topic","stock":5,"state":"active","opens_at":0,"partition":0,"offset":44}');
INSERT INTO released.outbox VALUES ('00000000-000000000000002d-9-00000001', 'coupon', 'kim', 'issued', '{"campaign":"topic","rank":1,"user":"kim","code":"WCBG-V7Y0-WCKG","status":"issued","partition":0,"offset":45,"claimed_at":1799437238594}');
INSERT INTO released.outbox VALUES ('00000000-000000000000002e-9-00000002', 'coupon', 'lee', 'issued', '{"campaign":"topic","rank":2,"user":"lee","code":"PHQ8-EBAG-8YGN","status":"issued","partition":0,"offset":46,"claimed_at":1799437238594}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000000-1-00000000', 'campaign', 'plain', 'created', '{"campaign":"plain","title":"여름 쿠폰","stock":3,"state":"active","opens_at":0,"partition":1,"offset":0}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000000-3-00000000', 'campaign', 'plain', 'opened', '{"campaign":"plain","title":"여름 쿠폰","stock":3,"state":"active","opens_at":0,"partition":1,"offset":0}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000001-9-00000001', 'coupon', 'kim', 'issued', '{"campaign":"plain","rank":1,"user":"kim","code":"PLAIN-4EDR-9XHG","status":"issued","partition":1,"offset":1,"claimed_at":1799437236124}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000002-9-00000002', 'coupon', 'lee', 'issued', '{"campaign":"plain","rank":2,"user":"lee","code":"PLAIN-C2P5-509V","status":"issued","partition":1,"offset":2,"claimed_at":1799437236126}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000003-9-00000003', 'coupon', '박', 'issued', '{"campaign":"plain","rank":3,"user":"박","code":"PLAIN-JH90-Y30C","status":"issued","partition":1,"offset":3,"claimed_at":1799437236127}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000003-d-00000000', 'campaign', 'plain', 'sold_out', '{"campaign":"plain","title":"여름 쿠폰","stock":3,"state":"active","opens_at":0,"partition":1,"offset":3}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000004-b-00000001', 'coupon', 'kim', 'redeemed', '{"campaign":"plain","rank":1,"user":"kim","code":"PLAIN-4EDR-9XHG","status":"redeemed","partition":1,"offset":1,"claimed_at":1799437236124,"redeemed_by":"till 7","redeemed_at":1799437236130}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000005-b-00000002', 'coupon', 'lee', 'redeemed', '{"campaign":"plain","rank":2,"user":"lee","code":"PLAIN-C2P5-509V","status":"redeemed","partition":1,"offset":2,"claimed_at":1799437236126,"redeemed_by":"till 7","redeemed_at":1799437236131}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000006-c-00000002', 'coupon', 'lee', 'unredeemed', '{"campaign":"plain","rank":2,"user":"lee","code":"PLAIN-C2P5-509V","status":"issued","partition":1,"offset":2,"claimed_at":1799437236126}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000007-4-00000002', 'coupon', 'lee', 'cancelled', '{"campaign":"plain","rank":2,"user":"lee","code":"PLAIN-C2P5-509V","status":"cancelled","partition":1,"offset":2,"claimed_at":1799437236126,"cancelled_by":"backend"}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000008-2-00000000', 'campaign', 'plain', 'changed', '{"campaign":"plain","title":"여름 쿠폰","stock":5,"state":"active","opens_at":0,"partition":1,"offset":8}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000009-9-00000004', 'coupon', 'later', 'issued', '{"campaign":"plain","rank":4,"user":"later","code":"PLAIN-3DSW-JKBD","status":"issued","partition":1,"offset":9,"claimed_at":1799437236140}');
INSERT INTO released.outbox VALUES ('00000001-000000000000000a-1-00000000', 'campaign', 'line', 'created', '{"campaign":"line","title":"line","stock":1,"state":"active","opens_at":0,"partition":1,"offset":10}');
INSERT INTO released.outbox VALUES ('00000001-000000000000000a-3-00000000', 'campaign', 'line', 'opened', '{"campaign":"line","title":"line","stock":1,"state":"active","opens_at":0,"partition":1,"offset":10}');
INSERT INTO released.outbox VALUES ('00000001-000000000000000b-9-00000001', 'coupon', 'first', 'issued', '{"campaign":"line","rank":1,"user":"first","code":"VRTK-C2TM-QGEH","status":"issued","partition":1,"offset":11,"claimed_at":1799437236156}');
INSERT INTO released.outbox VALUES ('00000001-000000000000000b-d-00000000', 'campaign', 'line', 'sold_out', '{"campaign":"line","title":"line","stock":1,"state":"active","opens_at":0,"partition":1,"offset":11}');
INSERT INTO released.outbox VALUES ('00000001-000000000000000e-4-00000001', 'coupon', 'first', 'cancelled', '{"campaign":"line","rank":1,"user":"first","code":"VRTK-C2TM-QGEH","status":"cancelled","partition":1,"offset":11,"claimed_at":1799437236156,"cancelled_by":"backend"}');
INSERT INTO released.outbox VALUES ('00000001-000000000000000e-6-00000002', 'coupon', 'second', 'promoted', '{"campaign":"line","rank":2,"user":"second","code":"PVXC-5QPE-ZKVH","status":"issued","partition":1,"offset":12,"claimed_at":1799437236158}');
INSERT INTO released.outbox VALUES ('00000001-000000000000000e-9-00000002', 'coupon', 'second', 'issued', '{"campaign":"line","rank":2,"user":"second","code":"PVXC-5QPE-ZKVH","status":"issued","partition":1,"offset":12,"claimed_at":1799437236158}');
INSERT INTO released.outbox VALUES ('00000001-000000000000000f-1-00000000', 'campaign', 'unpaid', 'created', '{"campaign":"unpaid","title":"unpaid","stock":5,"state":"active","opens_at":0,"partition":1,"offset":15}');
INSERT INTO released.outbox VALUES ('00000001-000000000000000f-3-00000000', 'campaign', 'unpaid', 'opened', '{"campaign":"unpaid","title":"unpaid","stock":5,"state":"active","opens_at":0,"partition":1,"offset":15}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000010-7-00000001', 'coupon', 'kim', 'reserved', '{"campaign":"unpaid","rank":1,"user":"kim","status":"reserved","partition":1,"offset":16,"claimed_at":1799437236175,"confirm_by":1801437236175}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000011-7-00000002', 'coupon', 'lee', 'reserved', '{"campaign":"unpaid","rank":2,"user":"lee","status":"reserved","partition":1,"offset":17,"claimed_at":1799437236176,"confirm_by":1801437236176}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000012-1-00000000', 'campaign', 'paused', 'created', '{"campaign":"paused","title":"paused","stock":5,"state":"active","opens_at":0,"partition":1,"offset":18}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000012-3-00000000', 'campaign', 'paused', 'opened', '{"campaign":"paused","title":"paused","stock":5,"state":"active","opens_at":0,"partition":1,"offset":18}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000013-9-00000001', 'coupon', 'kim', 'issued', '{"campaign":"paused","rank":1,"user":"kim","code":"T8H4-416N-6CSE","status":"issued","partition":1,"offset":19,"claimed_at":1799437238228}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000014-2-00000000', 'campaign', 'paused', 'changed', '{"campaign":"paused","title":"paused","stock":5,"state":"paused","opens_at":0,"partition":1,"offset":20}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000015-1-00000000', 'campaign', 'days', 'created', '{"campaign":"days","title":"days","stock":60,"state":"active","opens_at":4107546000000,"closes_at":4107805200000,"partition":1,"offset":21}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000016-2-00000000', 'campaign', 'days', 'changed', '{"campaign":"days","title":"days","stock":60,"state":"active","opens_at":4107546000000,"closes_at":4107805200000,"partition":1,"offset":22}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000017-2-00000000', 'campaign', 'days', 'changed', '{"campaign":"days","title":"days","stock":60,"state":"active","opens_at":4107546000000,"closes_at":4107805200000,"partition":1,"offset":23}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000018-1-00000000', 'campaign', 'paced', 'created', '{"campaign":"paced","title":"paced","stock":3,"state":"active","opens_at":0,"partition":1,"offset":24}');
INSERT INTO released.outbox VALUES ('00000001-0000000000000018-3-00000000', 'campaign', 'paced', 'opened', '{"campaign":"paced","title":"paced","stock":3,"state":"active","opens_at":0,"partition":1,"offset":24}');
INSERT INTO released.progress VALUES (0, 1, 47, 0);
INSERT INTO released.progress VALUES (1, 1, 26, 0);
INSERT INTO released.schema_version VALUES (7);
INSERT INTO released.windows VALUES (0, 0, 65536, 18, -3809055797891295011);
INSERT INTO released.windows VALUES (1, 0, 65536, 7, -5763188986850564056);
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
