DROP TABLE IF EXISTS `released_campaign_counts`;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `released_campaign_counts` (
  `campaign_id` varchar(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
  `issued` bigint NOT NULL,
  `redeemed` bigint NOT NULL,
  `cancelled` bigint NOT NULL,
  PRIMARY KEY (`campaign_id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;
INSERT INTO `released_campaign_counts` VALUES ('closed',1,0,0);
INSERT INTO `released_campaign_counts` VALUES ('expired',1,0,0);
INSERT INTO `released_campaign_counts` VALUES ('line',1,0,1);
INSERT INTO `released_campaign_counts` VALUES ('old',2,0,0);
INSERT INTO `released_campaign_counts` VALUES ('paid',2,0,0);
INSERT INTO `released_campaign_counts` VALUES ('partner',2,0,0);
INSERT INTO `released_campaign_counts` VALUES ('paused',1,0,0);
INSERT INTO `released_campaign_counts` VALUES ('plain',2,1,1);
INSERT INTO `released_campaign_counts` VALUES ('several',2,0,1);
INSERT INTO `released_campaign_counts` VALUES ('topic',2,0,0);
DROP TABLE IF EXISTS `released_campaigns`;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `released_campaigns` (
  `campaign_id` varchar(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
  `title` varchar(256) COLLATE utf8mb4_bin NOT NULL,
  `stock` bigint NOT NULL,
  `state` varchar(9) COLLATE utf8mb4_bin NOT NULL,
  `opens_at` datetime(3) NOT NULL,
  `closes_at` datetime(3) DEFAULT NULL,
  `log_partition` bigint NOT NULL,
  `created_offset` bigint NOT NULL,
  `valid_until` datetime(3) DEFAULT NULL,
  `valid_days` bigint NOT NULL DEFAULT '0',
  `data` varchar(512) COLLATE utf8mb4_bin DEFAULT NULL,
  PRIMARY KEY (`campaign_id`),
  CONSTRAINT `released_campaigns_chk_1` CHECK ((`state` in (_utf8mb4'active',_utf8mb4'paused',_utf8mb4'closed')))
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;
/*!40101 SET character_set_client = @saved_cs_client */;
INSERT INTO `released_campaigns` VALUES ('closed','closed',5,'closed','1970-01-01 00:00:00.000',NULL,0,22,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('expired','expired',1,'active','1970-01-01 00:00:00.000',NULL,0,12,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('future','future',5,'active','2100-01-01 00:00:00.000','2100-01-02 00:00:00.000',0,21,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('line','line',1,'active','1970-01-01 00:00:00.000',NULL,1,10,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('old','Old rules',2,'active','1970-01-01 00:00:00.000',NULL,0,25,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('paid','paid',2,'active','1970-01-01 00:00:00.000',NULL,0,5,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('partner','partner',2,'active','1970-01-01 00:00:00.000',NULL,0,17,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('paused','paused',5,'paused','1970-01-01 00:00:00.000',NULL,1,18,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('plain','여름 쿠폰',5,'active','1970-01-01 00:00:00.000',NULL,1,0,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('several','several',10,'active','1970-01-01 00:00:00.000',NULL,0,0,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('topic','topic',5,'active','1970-01-01 00:00:00.000',NULL,0,30,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('unpaid','unpaid',5,'active','1970-01-01 00:00:00.000',NULL,1,15,NULL,0,NULL);
DROP TABLE IF EXISTS `released_coupons`;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `released_coupons` (
  `campaign_id` varchar(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
  `rank_no` bigint NOT NULL,
  `user_id` varchar(128) COLLATE utf8mb4_bin NOT NULL,
  `code` varchar(64) COLLATE utf8mb4_bin DEFAULT NULL,
  `status` varchar(9) COLLATE utf8mb4_bin NOT NULL,
  `log_partition` bigint NOT NULL,
  `log_offset` bigint NOT NULL,
  `claimed_at` datetime(3) NOT NULL,
  `redeemed_by` varchar(128) COLLATE utf8mb4_bin DEFAULT NULL,
  `redeemed_at` datetime(3) DEFAULT NULL,
  `valid_until` datetime(3) DEFAULT NULL,
  `round_no` bigint DEFAULT NULL,
  `round_rank` bigint DEFAULT NULL,
  `quantity` bigint DEFAULT NULL,
  `choice` varchar(1100) COLLATE utf8mb4_bin DEFAULT NULL,
  `facts` varchar(1100) COLLATE utf8mb4_bin DEFAULT NULL,
  PRIMARY KEY (`campaign_id`,`rank_no`),
  UNIQUE KEY `coupons_by_claim` (`log_partition`,`log_offset`),
  CONSTRAINT `released_coupons_chk_1` CHECK ((`status` in (_utf8mb4'issued',_utf8mb4'redeemed',_utf8mb4'cancelled')))
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;
/*!40101 SET character_set_client = @saved_cs_client */;
INSERT INTO `released_coupons` VALUES ('closed',1,'kim','GMJ5-WKMG-WHGG','issued',0,23,'2026-12-27 00:46:09.351',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('expired',2,'quick','NCMF-D9W1-YT94','issued',0,14,'2026-12-27 00:46:07.284',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('line',1,'first','WWSX-9M0F-YH5F','cancelled',1,11,'2026-12-27 00:46:07.268',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('line',2,'second','2RAM-Q52A-1TQ6','issued',1,12,'2026-12-27 00:46:07.269',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('old',1,'kim','7ZCM-SSD5-GMMC','issued',0,26,'2026-12-27 00:46:09.360',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('old',2,'lee','EAXC-PWE5-7GF4','issued',0,27,'2026-12-27 00:46:09.360',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('paid',1,'buyer','G168-X9EN-VHDN','issued',0,6,'2026-12-27 00:46:07.274',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('paid',3,'next','637Q-YRVD-ANRC','issued',0,8,'2026-12-27 00:46:07.276',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('partner',1,'kim','GIFT-1','issued',0,19,'2026-12-27 00:46:09.344',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('partner',2,'lee','GIFT-2','issued',0,20,'2026-12-27 00:46:09.345',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('paused',1,'kim','E8Z1-YXY0-2078','issued',1,19,'2026-12-27 00:46:09.348',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('plain',1,'kim','PLAIN-TJJC-7K73','redeemed',1,1,'2026-12-27 00:46:07.237','till 7','2026-12-27 00:46:07.248',NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('plain',2,'lee','PLAIN-114D-XBNK','cancelled',1,2,'2026-12-27 00:46:07.242',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('plain',3,'박','PLAIN-6C5M-8M3E','issued',1,3,'2026-12-27 00:46:07.245',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('plain',4,'later','PLAIN-0ET5-XQJP','issued',1,9,'2026-12-27 00:46:07.255',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('several',1,'kim','6P3F-YBFC-66NC','issued',0,1,'2026-12-27 00:46:07.259',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('several',2,'kim','JRSX-1TFX-YRXM','cancelled',0,2,'2026-12-27 00:46:07.261',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('several',3,'kim','6GRB-DM8G-2BV7','issued',0,3,'2026-12-27 00:46:07.263',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('topic',1,'kim','FDWW-7E3S-G58W','issued',0,31,'2026-12-27 00:46:09.731',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('topic',2,'lee','D9ND-FC17-KM1M','issued',0,32,'2026-12-27 00:46:09.731',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
DROP TABLE IF EXISTS `released_issue_schedule`;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `released_issue_schedule` (
  `id` bigint NOT NULL,
  `next_at_us` bigint NOT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;
INSERT INTO `released_issue_schedule` VALUES (1,0);
DROP TABLE IF EXISTS `released_log_identity`;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `released_log_identity` (
  `log_partition` bigint NOT NULL,
  `installation` varchar(64) NOT NULL,
  `next_offset` bigint NOT NULL,
  `record_ms` bigint NOT NULL,
  `restored_ms` bigint NOT NULL,
  PRIMARY KEY (`log_partition`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;
INSERT INTO `released_log_identity` VALUES (0,'a83bfab6ebb81684cb28188c39583900',33,1798332369731,0);
INSERT INTO `released_log_identity` VALUES (1,'a83bfab6ebb81684cb28188c39583900',21,1798332369349,0);
DROP TABLE IF EXISTS `released_outbox`;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `released_outbox` (
  `id` char(36) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
  `aggregatetype` varchar(64) COLLATE utf8mb4_bin NOT NULL,
  `aggregateid` varchar(128) COLLATE utf8mb4_bin NOT NULL,
  `type` varchar(64) COLLATE utf8mb4_bin NOT NULL,
  `payload` json NOT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;
/*!40101 SET character_set_client = @saved_cs_client */;
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000000-1-00000000','campaign','several','created','{\"state\": \"active\", \"stock\": 10, \"title\": \"several\", \"offset\": 0, \"campaign\": \"several\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000000-3-00000000','campaign','several','opened','{\"state\": \"active\", \"stock\": 10, \"title\": \"several\", \"offset\": 0, \"campaign\": \"several\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000001-9-00000001','coupon','kim','issued','{\"code\": \"6P3F-YBFC-66NC\", \"rank\": 1, \"user\": \"kim\", \"offset\": 1, \"status\": \"issued\", \"campaign\": \"several\", \"partition\": 0, \"claimed_at\": 1798332367259}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000002-9-00000002','coupon','kim','issued','{\"code\": \"JRSX-1TFX-YRXM\", \"rank\": 2, \"user\": \"kim\", \"offset\": 2, \"status\": \"issued\", \"campaign\": \"several\", \"partition\": 0, \"claimed_at\": 1798332367261}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000003-9-00000003','coupon','kim','issued','{\"code\": \"6GRB-DM8G-2BV7\", \"rank\": 3, \"user\": \"kim\", \"offset\": 3, \"status\": \"issued\", \"campaign\": \"several\", \"partition\": 0, \"claimed_at\": 1798332367263}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000004-4-00000002','coupon','kim','cancelled','{\"code\": \"JRSX-1TFX-YRXM\", \"rank\": 2, \"user\": \"kim\", \"offset\": 2, \"status\": \"cancelled\", \"campaign\": \"several\", \"partition\": 0, \"claimed_at\": 1798332367261}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000005-1-00000000','campaign','paid','created','{\"state\": \"active\", \"stock\": 2, \"title\": \"paid\", \"offset\": 5, \"campaign\": \"paid\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000005-3-00000000','campaign','paid','opened','{\"state\": \"active\", \"stock\": 2, \"title\": \"paid\", \"offset\": 5, \"campaign\": \"paid\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000006-7-00000001','coupon','buyer','reserved','{\"rank\": 1, \"user\": \"buyer\", \"offset\": 6, \"status\": \"reserved\", \"campaign\": \"paid\", \"partition\": 0, \"claimed_at\": 1798332367274, \"confirm_by\": 1800332367274}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000007-7-00000002','coupon','quitter','reserved','{\"rank\": 2, \"user\": \"quitter\", \"offset\": 7, \"status\": \"reserved\", \"campaign\": \"paid\", \"partition\": 0, \"claimed_at\": 1798332367275, \"confirm_by\": 1800332367275}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000007-d-00000000','campaign','paid','sold_out','{\"state\": \"active\", \"stock\": 2, \"title\": \"paid\", \"offset\": 7, \"campaign\": \"paid\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000009-8-00000001','coupon','buyer','confirmed','{\"code\": \"G168-X9EN-VHDN\", \"rank\": 1, \"user\": \"buyer\", \"offset\": 6, \"status\": \"issued\", \"campaign\": \"paid\", \"partition\": 0, \"claimed_at\": 1798332367274}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000009-9-00000001','coupon','buyer','issued','{\"code\": \"G168-X9EN-VHDN\", \"rank\": 1, \"user\": \"buyer\", \"offset\": 6, \"status\": \"issued\", \"campaign\": \"paid\", \"partition\": 0, \"claimed_at\": 1798332367274}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000a-4-00000002','coupon','quitter','cancelled','{\"rank\": 2, \"user\": \"quitter\", \"offset\": 7, \"status\": \"cancelled\", \"campaign\": \"paid\", \"partition\": 0, \"claimed_at\": 1798332367275}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000a-6-00000003','coupon','next','promoted','{\"rank\": 3, \"user\": \"next\", \"offset\": 8, \"status\": \"reserved\", \"campaign\": \"paid\", \"partition\": 0, \"claimed_at\": 1798332367276, \"confirm_by\": 1800332367277}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000a-7-00000003','coupon','next','reserved','{\"rank\": 3, \"user\": \"next\", \"offset\": 8, \"status\": \"reserved\", \"campaign\": \"paid\", \"partition\": 0, \"claimed_at\": 1798332367276, \"confirm_by\": 1800332367277}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000b-8-00000003','coupon','next','confirmed','{\"code\": \"637Q-YRVD-ANRC\", \"rank\": 3, \"user\": \"next\", \"offset\": 8, \"status\": \"issued\", \"campaign\": \"paid\", \"partition\": 0, \"claimed_at\": 1798332367276}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000b-9-00000003','coupon','next','issued','{\"code\": \"637Q-YRVD-ANRC\", \"rank\": 3, \"user\": \"next\", \"offset\": 8, \"status\": \"issued\", \"campaign\": \"paid\", \"partition\": 0, \"claimed_at\": 1798332367276}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000c-1-00000000','campaign','expired','created','{\"state\": \"active\", \"stock\": 1, \"title\": \"expired\", \"offset\": 12, \"campaign\": \"expired\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000c-3-00000000','campaign','expired','opened','{\"state\": \"active\", \"stock\": 1, \"title\": \"expired\", \"offset\": 12, \"campaign\": \"expired\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000d-7-00000001','coupon','slow','reserved','{\"rank\": 1, \"user\": \"slow\", \"offset\": 13, \"status\": \"reserved\", \"campaign\": \"expired\", \"partition\": 0, \"claimed_at\": 1798332367283, \"confirm_by\": 1798332369283}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000d-d-00000000','campaign','expired','sold_out','{\"state\": \"active\", \"stock\": 1, \"title\": \"expired\", \"offset\": 13, \"campaign\": \"expired\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000f-5-00000001','coupon','slow','expired','{\"rank\": 1, \"user\": \"slow\", \"offset\": 13, \"status\": \"expired\", \"campaign\": \"expired\", \"partition\": 0, \"claimed_at\": 1798332367283}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000f-6-00000002','coupon','quick','promoted','{\"rank\": 2, \"user\": \"quick\", \"offset\": 14, \"status\": \"reserved\", \"campaign\": \"expired\", \"partition\": 0, \"claimed_at\": 1798332367284, \"confirm_by\": 1798332371285}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000f-7-00000002','coupon','quick','reserved','{\"rank\": 2, \"user\": \"quick\", \"offset\": 14, \"status\": \"reserved\", \"campaign\": \"expired\", \"partition\": 0, \"claimed_at\": 1798332367284, \"confirm_by\": 1798332371285}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000010-8-00000002','coupon','quick','confirmed','{\"code\": \"NCMF-D9W1-YT94\", \"rank\": 2, \"user\": \"quick\", \"offset\": 14, \"status\": \"issued\", \"campaign\": \"expired\", \"partition\": 0, \"claimed_at\": 1798332367284}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000010-9-00000002','coupon','quick','issued','{\"code\": \"NCMF-D9W1-YT94\", \"rank\": 2, \"user\": \"quick\", \"offset\": 14, \"status\": \"issued\", \"campaign\": \"expired\", \"partition\": 0, \"claimed_at\": 1798332367284}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000011-1-00000000','campaign','partner','created','{\"state\": \"active\", \"stock\": 2, \"title\": \"partner\", \"offset\": 17, \"campaign\": \"partner\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000011-3-00000000','campaign','partner','opened','{\"state\": \"active\", \"stock\": 2, \"title\": \"partner\", \"offset\": 17, \"campaign\": \"partner\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000013-9-00000001','coupon','kim','issued','{\"code\": \"GIFT-1\", \"rank\": 1, \"user\": \"kim\", \"offset\": 19, \"status\": \"issued\", \"campaign\": \"partner\", \"partition\": 0, \"claimed_at\": 1798332369344}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000014-9-00000002','coupon','lee','issued','{\"code\": \"GIFT-2\", \"rank\": 2, \"user\": \"lee\", \"offset\": 20, \"status\": \"issued\", \"campaign\": \"partner\", \"partition\": 0, \"claimed_at\": 1798332369345}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000014-d-00000000','campaign','partner','sold_out','{\"state\": \"active\", \"stock\": 2, \"title\": \"partner\", \"offset\": 20, \"campaign\": \"partner\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000015-1-00000000','campaign','future','created','{\"state\": \"active\", \"stock\": 5, \"title\": \"future\", \"offset\": 21, \"campaign\": \"future\", \"opens_at\": 4102444800000, \"closes_at\": 4102531200000, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000016-1-00000000','campaign','closed','created','{\"state\": \"active\", \"stock\": 5, \"title\": \"closed\", \"offset\": 22, \"campaign\": \"closed\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000016-3-00000000','campaign','closed','opened','{\"state\": \"active\", \"stock\": 5, \"title\": \"closed\", \"offset\": 22, \"campaign\": \"closed\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000017-9-00000001','coupon','kim','issued','{\"code\": \"GMJ5-WKMG-WHGG\", \"rank\": 1, \"user\": \"kim\", \"offset\": 23, \"status\": \"issued\", \"campaign\": \"closed\", \"partition\": 0, \"claimed_at\": 1798332369351}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000018-e-00000000','campaign','closed','closed','{\"state\": \"closed\", \"stock\": 5, \"title\": \"closed\", \"offset\": 24, \"campaign\": \"closed\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000019-1-00000000','campaign','old','created','{\"state\": \"active\", \"stock\": 2, \"title\": \"Old rules\", \"offset\": 25, \"campaign\": \"old\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000019-3-00000000','campaign','old','opened','{\"state\": \"active\", \"stock\": 2, \"title\": \"Old rules\", \"offset\": 25, \"campaign\": \"old\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000001a-9-00000001','coupon','kim','issued','{\"code\": \"7ZCM-SSD5-GMMC\", \"rank\": 1, \"user\": \"kim\", \"offset\": 26, \"status\": \"issued\", \"campaign\": \"old\", \"partition\": 0, \"claimed_at\": 1798332369360}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000001b-9-00000002','coupon','lee','issued','{\"code\": \"EAXC-PWE5-7GF4\", \"rank\": 2, \"user\": \"lee\", \"offset\": 27, \"status\": \"issued\", \"campaign\": \"old\", \"partition\": 0, \"claimed_at\": 1798332369360}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000001b-d-00000000','campaign','old','sold_out','{\"state\": \"active\", \"stock\": 2, \"title\": \"Old rules\", \"offset\": 27, \"campaign\": \"old\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000001e-1-00000000','campaign','topic','created','{\"state\": \"active\", \"stock\": 5, \"title\": \"topic\", \"offset\": 30, \"campaign\": \"topic\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000001e-3-00000000','campaign','topic','opened','{\"state\": \"active\", \"stock\": 5, \"title\": \"topic\", \"offset\": 30, \"campaign\": \"topic\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000001f-9-00000001','coupon','kim','issued','{\"code\": \"FDWW-7E3S-G58W\", \"rank\": 1, \"user\": \"kim\", \"offset\": 31, \"status\": \"issued\", \"campaign\": \"topic\", \"partition\": 0, \"claimed_at\": 1798332369731}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000020-9-00000002','coupon','lee','issued','{\"code\": \"D9ND-FC17-KM1M\", \"rank\": 2, \"user\": \"lee\", \"offset\": 32, \"status\": \"issued\", \"campaign\": \"topic\", \"partition\": 0, \"claimed_at\": 1798332369731}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000000-1-00000000','campaign','plain','created','{\"state\": \"active\", \"stock\": 3, \"title\": \"여름 쿠폰\", \"offset\": 0, \"campaign\": \"plain\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000000-3-00000000','campaign','plain','opened','{\"state\": \"active\", \"stock\": 3, \"title\": \"여름 쿠폰\", \"offset\": 0, \"campaign\": \"plain\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000001-9-00000001','coupon','kim','issued','{\"code\": \"PLAIN-TJJC-7K73\", \"rank\": 1, \"user\": \"kim\", \"offset\": 1, \"status\": \"issued\", \"campaign\": \"plain\", \"partition\": 1, \"claimed_at\": 1798332367237}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000002-9-00000002','coupon','lee','issued','{\"code\": \"PLAIN-114D-XBNK\", \"rank\": 2, \"user\": \"lee\", \"offset\": 2, \"status\": \"issued\", \"campaign\": \"plain\", \"partition\": 1, \"claimed_at\": 1798332367242}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000003-9-00000003','coupon','박','issued','{\"code\": \"PLAIN-6C5M-8M3E\", \"rank\": 3, \"user\": \"박\", \"offset\": 3, \"status\": \"issued\", \"campaign\": \"plain\", \"partition\": 1, \"claimed_at\": 1798332367245}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000003-d-00000000','campaign','plain','sold_out','{\"state\": \"active\", \"stock\": 3, \"title\": \"여름 쿠폰\", \"offset\": 3, \"campaign\": \"plain\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000004-b-00000001','coupon','kim','redeemed','{\"code\": \"PLAIN-TJJC-7K73\", \"rank\": 1, \"user\": \"kim\", \"offset\": 1, \"status\": \"redeemed\", \"campaign\": \"plain\", \"partition\": 1, \"claimed_at\": 1798332367237, \"redeemed_at\": 1798332367248, \"redeemed_by\": \"till 7\"}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000005-b-00000002','coupon','lee','redeemed','{\"code\": \"PLAIN-114D-XBNK\", \"rank\": 2, \"user\": \"lee\", \"offset\": 2, \"status\": \"redeemed\", \"campaign\": \"plain\", \"partition\": 1, \"claimed_at\": 1798332367242, \"redeemed_at\": 1798332367250, \"redeemed_by\": \"till 7\"}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000006-c-00000002','coupon','lee','unredeemed','{\"code\": \"PLAIN-114D-XBNK\", \"rank\": 2, \"user\": \"lee\", \"offset\": 2, \"status\": \"issued\", \"campaign\": \"plain\", \"partition\": 1, \"claimed_at\": 1798332367242}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000007-4-00000002','coupon','lee','cancelled','{\"code\": \"PLAIN-114D-XBNK\", \"rank\": 2, \"user\": \"lee\", \"offset\": 2, \"status\": \"cancelled\", \"campaign\": \"plain\", \"partition\": 1, \"claimed_at\": 1798332367242}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000008-2-00000000','campaign','plain','changed','{\"state\": \"active\", \"stock\": 5, \"title\": \"여름 쿠폰\", \"offset\": 8, \"campaign\": \"plain\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000009-9-00000004','coupon','later','issued','{\"code\": \"PLAIN-0ET5-XQJP\", \"rank\": 4, \"user\": \"later\", \"offset\": 9, \"status\": \"issued\", \"campaign\": \"plain\", \"partition\": 1, \"claimed_at\": 1798332367255}');
INSERT INTO `released_outbox` VALUES ('00000001-000000000000000a-1-00000000','campaign','line','created','{\"state\": \"active\", \"stock\": 1, \"title\": \"line\", \"offset\": 10, \"campaign\": \"line\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-000000000000000a-3-00000000','campaign','line','opened','{\"state\": \"active\", \"stock\": 1, \"title\": \"line\", \"offset\": 10, \"campaign\": \"line\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-000000000000000b-9-00000001','coupon','first','issued','{\"code\": \"WWSX-9M0F-YH5F\", \"rank\": 1, \"user\": \"first\", \"offset\": 11, \"status\": \"issued\", \"campaign\": \"line\", \"partition\": 1, \"claimed_at\": 1798332367268}');
INSERT INTO `released_outbox` VALUES ('00000001-000000000000000b-d-00000000','campaign','line','sold_out','{\"state\": \"active\", \"stock\": 1, \"title\": \"line\", \"offset\": 11, \"campaign\": \"line\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-000000000000000e-4-00000001','coupon','first','cancelled','{\"code\": \"WWSX-9M0F-YH5F\", \"rank\": 1, \"user\": \"first\", \"offset\": 11, \"status\": \"cancelled\", \"campaign\": \"line\", \"partition\": 1, \"claimed_at\": 1798332367268}');
INSERT INTO `released_outbox` VALUES ('00000001-000000000000000e-6-00000002','coupon','second','promoted','{\"code\": \"2RAM-Q52A-1TQ6\", \"rank\": 2, \"user\": \"second\", \"offset\": 12, \"status\": \"issued\", \"campaign\": \"line\", \"partition\": 1, \"claimed_at\": 1798332367269}');
INSERT INTO `released_outbox` VALUES ('00000001-000000000000000e-9-00000002','coupon','second','issued','{\"code\": \"2RAM-Q52A-1TQ6\", \"rank\": 2, \"user\": \"second\", \"offset\": 12, \"status\": \"issued\", \"campaign\": \"line\", \"partition\": 1, \"claimed_at\": 1798332367269}');
INSERT INTO `released_outbox` VALUES ('00000001-000000000000000f-1-00000000','campaign','unpaid','created','{\"state\": \"active\", \"stock\": 5, \"title\": \"unpaid\", \"offset\": 15, \"campaign\": \"unpaid\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-000000000000000f-3-00000000','campaign','unpaid','opened','{\"state\": \"active\", \"stock\": 5, \"title\": \"unpaid\", \"offset\": 15, \"campaign\": \"unpaid\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000010-7-00000001','coupon','kim','reserved','{\"rank\": 1, \"user\": \"kim\", \"offset\": 16, \"status\": \"reserved\", \"campaign\": \"unpaid\", \"partition\": 1, \"claimed_at\": 1798332367280, \"confirm_by\": 1800332367280}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000011-7-00000002','coupon','lee','reserved','{\"rank\": 2, \"user\": \"lee\", \"offset\": 17, \"status\": \"reserved\", \"campaign\": \"unpaid\", \"partition\": 1, \"claimed_at\": 1798332367281, \"confirm_by\": 1800332367281}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000012-1-00000000','campaign','paused','created','{\"state\": \"active\", \"stock\": 5, \"title\": \"paused\", \"offset\": 18, \"campaign\": \"paused\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000012-3-00000000','campaign','paused','opened','{\"state\": \"active\", \"stock\": 5, \"title\": \"paused\", \"offset\": 18, \"campaign\": \"paused\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000013-9-00000001','coupon','kim','issued','{\"code\": \"E8Z1-YXY0-2078\", \"rank\": 1, \"user\": \"kim\", \"offset\": 19, \"status\": \"issued\", \"campaign\": \"paused\", \"partition\": 1, \"claimed_at\": 1798332369348}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000014-2-00000000','campaign','paused','changed','{\"state\": \"paused\", \"stock\": 5, \"title\": \"paused\", \"offset\": 20, \"campaign\": \"paused\", \"opens_at\": 0, \"partition\": 1}');
DROP TABLE IF EXISTS `released_progress`;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `released_progress` (
  `log_partition` bigint NOT NULL,
  `epoch` bigint NOT NULL,
  `next_offset` bigint NOT NULL,
  `coupon_table` bigint NOT NULL DEFAULT '0',
  PRIMARY KEY (`log_partition`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;
INSERT INTO `released_progress` VALUES (0,1,33,0);
INSERT INTO `released_progress` VALUES (1,1,21,0);
DROP TABLE IF EXISTS `released_schema_version`;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `released_schema_version` (
  `version` bigint NOT NULL,
  PRIMARY KEY (`version`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;
INSERT INTO `released_schema_version` VALUES (4);
DROP TABLE IF EXISTS `released_waiting_coupons`;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `released_waiting_coupons` (
  `campaign_id` varchar(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
  `rank_no` bigint NOT NULL,
  `log_partition` bigint NOT NULL,
  `reason` varchar(500) COLLATE utf8mb4_bin NOT NULL,
  PRIMARY KEY (`campaign_id`,`rank_no`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;
/*!40101 SET character_set_client = @saved_cs_client */;
DROP TABLE IF EXISTS `released_windows`;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `released_windows` (
  `log_partition` bigint NOT NULL,
  `from_offset` bigint NOT NULL,
  `to_offset` bigint NOT NULL,
  `coupons` bigint NOT NULL,
  `hash` bigint NOT NULL,
  PRIMARY KEY (`log_partition`,`from_offset`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;
INSERT INTO `released_windows` VALUES (0,0,65536,13,6143120638100963759);
INSERT INTO `released_windows` VALUES (1,0,65536,7,-4509836948420823459);
