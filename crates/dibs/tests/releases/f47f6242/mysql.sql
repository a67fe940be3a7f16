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
INSERT INTO `released_campaign_counts` VALUES ('granted',1,0,0);
INSERT INTO `released_campaign_counts` VALUES ('line',1,0,1);
INSERT INTO `released_campaign_counts` VALUES ('old',2,0,0);
INSERT INTO `released_campaign_counts` VALUES ('paid',2,0,0);
INSERT INTO `released_campaign_counts` VALUES ('partner',2,0,0);
INSERT INTO `released_campaign_counts` VALUES ('paused',1,0,0);
INSERT INTO `released_campaign_counts` VALUES ('plain',2,1,1);
INSERT INTO `released_campaign_counts` VALUES ('recalled',0,0,1);
INSERT INTO `released_campaign_counts` VALUES ('several',2,0,1);
INSERT INTO `released_campaign_counts` VALUES ('shops',1,0,0);
INSERT INTO `released_campaign_counts` VALUES ('stores',2,0,0);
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
INSERT INTO `released_campaigns` VALUES ('days','days',60,'active','2100-03-01 01:00:00.000','2100-03-04 01:00:00.000',1,21,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('expired','expired',1,'active','1970-01-01 00:00:00.000',NULL,0,12,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('future','future',5,'active','2100-01-01 00:00:00.000','2100-01-02 00:00:00.000',0,21,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('granted','granted',3,'active','1970-01-01 00:00:00.000',NULL,0,36,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('line','line',1,'active','1970-01-01 00:00:00.000',NULL,1,10,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('old','Old rules',2,'active','1970-01-01 00:00:00.000',NULL,0,38,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('paced','paced',3,'active','1970-01-01 00:00:00.000',NULL,1,24,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('paid','paid',2,'active','1970-01-01 00:00:00.000',NULL,0,5,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('partner','partner',2,'active','1970-01-01 00:00:00.000',NULL,0,17,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('paused','paused',5,'paused','1970-01-01 00:00:00.000',NULL,1,18,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('plain','여름 쿠폰',5,'active','1970-01-01 00:00:00.000',NULL,1,0,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('recalled','recalled',2,'closed','1970-01-01 00:00:00.000',NULL,0,33,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('several','several',10,'active','1970-01-01 00:00:00.000',NULL,0,0,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('shops','shops',5,'active','1970-01-01 00:00:00.000',NULL,0,29,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('stores','stores',4,'active','1970-01-01 00:00:00.000',NULL,0,25,NULL,0,'{\"policy\":7}');
INSERT INTO `released_campaigns` VALUES ('topic','topic',5,'active','1970-01-01 00:00:00.000',NULL,0,44,NULL,0,NULL);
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
INSERT INTO `released_coupons` VALUES ('closed',1,'kim','5BCZ-3D0H-HW75','issued',0,23,'2027-01-08 19:40:38.236',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('expired',2,'quick','AJ3F-JSNR-65XN','issued',0,14,'2027-01-08 19:40:36.182',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('granted',1,'lee','D1NA-N0T3-G8AB','issued',0,37,'2027-01-08 19:40:38.296',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('line',1,'first','VRTK-C2TM-QGEH','cancelled',1,11,'2027-01-08 19:40:36.156',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('line',2,'second','PVXC-5QPE-ZKVH','issued',1,12,'2027-01-08 19:40:36.158',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('old',1,'kim','SCG8-MXVR-T8S0','issued',0,39,'2027-01-08 19:40:38.329',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('old',2,'lee','1CYN-HTY9-VCD5','issued',0,40,'2027-01-08 19:40:38.329',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('paid',1,'buyer','QMCQ-E1D1-BY7G','issued',0,6,'2027-01-08 19:40:36.165',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('paid',3,'next','0GXK-NREY-TNRE','issued',0,8,'2027-01-08 19:40:36.168',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('partner',1,'kim','GIFT-1','issued',0,19,'2027-01-08 19:40:38.218',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('partner',2,'lee','GIFT-2','issued',0,20,'2027-01-08 19:40:38.219',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('paused',1,'kim','T8H4-416N-6CSE','issued',1,19,'2027-01-08 19:40:38.228',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('plain',1,'kim','PLAIN-4EDR-9XHG','redeemed',1,1,'2027-01-08 19:40:36.124','till 7','2027-01-08 19:40:36.130',NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('plain',2,'lee','PLAIN-C2P5-509V','cancelled',1,2,'2027-01-08 19:40:36.126',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('plain',3,'박','PLAIN-JH90-Y30C','issued',1,3,'2027-01-08 19:40:36.127',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('plain',4,'later','PLAIN-3DSW-JKBD','issued',1,9,'2027-01-08 19:40:36.140',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('recalled',1,'lee','GKRJ-8TS5-6B0T','cancelled',0,34,'2027-01-08 19:40:38.286',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('several',1,'kim','SJM3-1GKJ-A7MC','issued',0,1,'2027-01-08 19:40:36.146',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('several',2,'kim','6FQK-6PYN-QHWQ','cancelled',0,2,'2027-01-08 19:40:36.147',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('several',3,'kim','HSWZ-HDV1-YJJZ','issued',0,3,'2027-01-08 19:40:36.149',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('shops',1,'lee','R9YE-257M-5YX3','issued',0,30,'2027-01-08 19:40:38.275',NULL,NULL,NULL,NULL,NULL,1,'{\"store\":\"a\"}',NULL);
INSERT INTO `released_coupons` VALUES ('stores',1,'lee','PX5Q-ZZMK-XZVD','issued',0,26,'2027-01-08 19:40:38.244',NULL,NULL,NULL,NULL,NULL,2,'{\"store\":\"강남\"}',NULL);
INSERT INTO `released_coupons` VALUES ('stores',2,'박','RJ02-S2E2-Q28B','issued',0,27,'2027-01-08 19:40:38.246',NULL,NULL,NULL,NULL,NULL,1,'{\"store\":\"pangyo\"}',NULL);
INSERT INTO `released_coupons` VALUES ('topic',1,'kim','WCBG-V7Y0-WCKG','issued',0,45,'2027-01-08 19:40:38.594',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('topic',2,'lee','PHQ8-EBAG-8YGN','issued',0,46,'2027-01-08 19:40:38.594',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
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
INSERT INTO `released_log_identity` VALUES (0,'2de968f740c7c90005ad01aaf49f3572',47,1799437238594,0);
INSERT INTO `released_log_identity` VALUES (1,'2de968f740c7c90005ad01aaf49f3572',26,1799437238301,0);
DROP TABLE IF EXISTS `released_log_tail`;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `released_log_tail` (
  `topic` varchar(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
  `log_partition` bigint NOT NULL,
  `to_offset` bigint NOT NULL,
  `from_offset` bigint NOT NULL,
  `erasures` bigint NOT NULL,
  `written_ms` bigint NOT NULL,
  `content` longtext CHARACTER SET ascii COLLATE ascii_general_ci NOT NULL,
  PRIMARY KEY (`topic`,`log_partition`,`to_offset`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;
INSERT INTO `released_log_tail` VALUES ('rebuild',0,47,0,0,0,'');
INSERT INTO `released_log_tail` VALUES ('rebuild',1,26,0,0,0,'');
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
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000001-9-00000001','coupon','kim','issued','{\"code\": \"SJM3-1GKJ-A7MC\", \"rank\": 1, \"user\": \"kim\", \"offset\": 1, \"status\": \"issued\", \"campaign\": \"several\", \"partition\": 0, \"claimed_at\": 1799437236146}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000002-9-00000002','coupon','kim','issued','{\"code\": \"6FQK-6PYN-QHWQ\", \"rank\": 2, \"user\": \"kim\", \"offset\": 2, \"status\": \"issued\", \"campaign\": \"several\", \"partition\": 0, \"claimed_at\": 1799437236147}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000003-9-00000003','coupon','kim','issued','{\"code\": \"HSWZ-HDV1-YJJZ\", \"rank\": 3, \"user\": \"kim\", \"offset\": 3, \"status\": \"issued\", \"campaign\": \"several\", \"partition\": 0, \"claimed_at\": 1799437236149}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000004-4-00000002','coupon','kim','cancelled','{\"code\": \"6FQK-6PYN-QHWQ\", \"rank\": 2, \"user\": \"kim\", \"offset\": 2, \"status\": \"cancelled\", \"campaign\": \"several\", \"partition\": 0, \"claimed_at\": 1799437236147, \"cancelled_by\": \"backend\"}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000005-1-00000000','campaign','paid','created','{\"state\": \"active\", \"stock\": 2, \"title\": \"paid\", \"offset\": 5, \"campaign\": \"paid\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000005-3-00000000','campaign','paid','opened','{\"state\": \"active\", \"stock\": 2, \"title\": \"paid\", \"offset\": 5, \"campaign\": \"paid\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000006-7-00000001','coupon','buyer','reserved','{\"rank\": 1, \"user\": \"buyer\", \"offset\": 6, \"status\": \"reserved\", \"campaign\": \"paid\", \"partition\": 0, \"claimed_at\": 1799437236165, \"confirm_by\": 1801437236165}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000007-7-00000002','coupon','quitter','reserved','{\"rank\": 2, \"user\": \"quitter\", \"offset\": 7, \"status\": \"reserved\", \"campaign\": \"paid\", \"partition\": 0, \"claimed_at\": 1799437236167, \"confirm_by\": 1801437236167}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000007-d-00000000','campaign','paid','sold_out','{\"state\": \"active\", \"stock\": 2, \"title\": \"paid\", \"offset\": 7, \"campaign\": \"paid\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000009-8-00000001','coupon','buyer','confirmed','{\"code\": \"QMCQ-E1D1-BY7G\", \"rank\": 1, \"user\": \"buyer\", \"offset\": 6, \"status\": \"issued\", \"campaign\": \"paid\", \"partition\": 0, \"claimed_at\": 1799437236165}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000009-9-00000001','coupon','buyer','issued','{\"code\": \"QMCQ-E1D1-BY7G\", \"rank\": 1, \"user\": \"buyer\", \"offset\": 6, \"status\": \"issued\", \"campaign\": \"paid\", \"partition\": 0, \"claimed_at\": 1799437236165}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000a-4-00000002','coupon','quitter','cancelled','{\"rank\": 2, \"user\": \"quitter\", \"offset\": 7, \"status\": \"cancelled\", \"campaign\": \"paid\", \"partition\": 0, \"claimed_at\": 1799437236167, \"cancelled_by\": \"backend\"}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000a-6-00000003','coupon','next','promoted','{\"rank\": 3, \"user\": \"next\", \"offset\": 8, \"status\": \"reserved\", \"campaign\": \"paid\", \"partition\": 0, \"claimed_at\": 1799437236168, \"confirm_by\": 1801437236170}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000a-7-00000003','coupon','next','reserved','{\"rank\": 3, \"user\": \"next\", \"offset\": 8, \"status\": \"reserved\", \"campaign\": \"paid\", \"partition\": 0, \"claimed_at\": 1799437236168, \"confirm_by\": 1801437236170}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000b-8-00000003','coupon','next','confirmed','{\"code\": \"0GXK-NREY-TNRE\", \"rank\": 3, \"user\": \"next\", \"offset\": 8, \"status\": \"issued\", \"campaign\": \"paid\", \"partition\": 0, \"claimed_at\": 1799437236168}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000b-9-00000003','coupon','next','issued','{\"code\": \"0GXK-NREY-TNRE\", \"rank\": 3, \"user\": \"next\", \"offset\": 8, \"status\": \"issued\", \"campaign\": \"paid\", \"partition\": 0, \"claimed_at\": 1799437236168}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000c-1-00000000','campaign','expired','created','{\"state\": \"active\", \"stock\": 1, \"title\": \"expired\", \"offset\": 12, \"campaign\": \"expired\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000c-3-00000000','campaign','expired','opened','{\"state\": \"active\", \"stock\": 1, \"title\": \"expired\", \"offset\": 12, \"campaign\": \"expired\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000d-7-00000001','coupon','slow','reserved','{\"rank\": 1, \"user\": \"slow\", \"offset\": 13, \"status\": \"reserved\", \"campaign\": \"expired\", \"partition\": 0, \"claimed_at\": 1799437236180, \"confirm_by\": 1799437238180}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000d-d-00000000','campaign','expired','sold_out','{\"state\": \"active\", \"stock\": 1, \"title\": \"expired\", \"offset\": 13, \"campaign\": \"expired\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000f-5-00000001','coupon','slow','expired','{\"rank\": 1, \"user\": \"slow\", \"offset\": 13, \"status\": \"expired\", \"campaign\": \"expired\", \"partition\": 0, \"claimed_at\": 1799437236180}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000f-6-00000002','coupon','quick','promoted','{\"rank\": 2, \"user\": \"quick\", \"offset\": 14, \"status\": \"reserved\", \"campaign\": \"expired\", \"partition\": 0, \"claimed_at\": 1799437236182, \"confirm_by\": 1799437240184}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000f-7-00000002','coupon','quick','reserved','{\"rank\": 2, \"user\": \"quick\", \"offset\": 14, \"status\": \"reserved\", \"campaign\": \"expired\", \"partition\": 0, \"claimed_at\": 1799437236182, \"confirm_by\": 1799437240184}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000010-8-00000002','coupon','quick','confirmed','{\"code\": \"AJ3F-JSNR-65XN\", \"rank\": 2, \"user\": \"quick\", \"offset\": 14, \"status\": \"issued\", \"campaign\": \"expired\", \"partition\": 0, \"claimed_at\": 1799437236182}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000010-9-00000002','coupon','quick','issued','{\"code\": \"AJ3F-JSNR-65XN\", \"rank\": 2, \"user\": \"quick\", \"offset\": 14, \"status\": \"issued\", \"campaign\": \"expired\", \"partition\": 0, \"claimed_at\": 1799437236182}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000011-1-00000000','campaign','partner','created','{\"state\": \"active\", \"stock\": 2, \"title\": \"partner\", \"offset\": 17, \"campaign\": \"partner\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000011-3-00000000','campaign','partner','opened','{\"state\": \"active\", \"stock\": 2, \"title\": \"partner\", \"offset\": 17, \"campaign\": \"partner\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000013-9-00000001','coupon','kim','issued','{\"code\": \"GIFT-1\", \"rank\": 1, \"user\": \"kim\", \"offset\": 19, \"status\": \"issued\", \"campaign\": \"partner\", \"partition\": 0, \"claimed_at\": 1799437238218}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000014-9-00000002','coupon','lee','issued','{\"code\": \"GIFT-2\", \"rank\": 2, \"user\": \"lee\", \"offset\": 20, \"status\": \"issued\", \"campaign\": \"partner\", \"partition\": 0, \"claimed_at\": 1799437238219}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000014-d-00000000','campaign','partner','sold_out','{\"state\": \"active\", \"stock\": 2, \"title\": \"partner\", \"offset\": 20, \"campaign\": \"partner\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000015-1-00000000','campaign','future','created','{\"state\": \"active\", \"stock\": 5, \"title\": \"future\", \"offset\": 21, \"campaign\": \"future\", \"opens_at\": 4102444800000, \"closes_at\": 4102531200000, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000016-1-00000000','campaign','closed','created','{\"state\": \"active\", \"stock\": 5, \"title\": \"closed\", \"offset\": 22, \"campaign\": \"closed\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000016-3-00000000','campaign','closed','opened','{\"state\": \"active\", \"stock\": 5, \"title\": \"closed\", \"offset\": 22, \"campaign\": \"closed\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000017-9-00000001','coupon','kim','issued','{\"code\": \"5BCZ-3D0H-HW75\", \"rank\": 1, \"user\": \"kim\", \"offset\": 23, \"status\": \"issued\", \"campaign\": \"closed\", \"partition\": 0, \"claimed_at\": 1799437238236}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000018-e-00000000','campaign','closed','closed','{\"state\": \"closed\", \"stock\": 5, \"title\": \"closed\", \"offset\": 24, \"campaign\": \"closed\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000019-1-00000000','campaign','stores','created','{\"data\": {\"policy\": 7}, \"state\": \"active\", \"stock\": 4, \"title\": \"stores\", \"offset\": 25, \"campaign\": \"stores\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000019-3-00000000','campaign','stores','opened','{\"data\": {\"policy\": 7}, \"state\": \"active\", \"stock\": 4, \"title\": \"stores\", \"offset\": 25, \"campaign\": \"stores\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000001a-9-00000001','coupon','lee','issued','{\"code\": \"PX5Q-ZZMK-XZVD\", \"data\": {\"policy\": 7}, \"rank\": 1, \"user\": \"lee\", \"choice\": {\"store\": \"강남\"}, \"offset\": 26, \"status\": \"issued\", \"campaign\": \"stores\", \"quantity\": 2, \"partition\": 0, \"claimed_at\": 1799437238244}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000001b-9-00000002','coupon','박','issued','{\"code\": \"RJ02-S2E2-Q28B\", \"data\": {\"policy\": 7}, \"rank\": 2, \"user\": \"박\", \"choice\": {\"store\": \"pangyo\"}, \"offset\": 27, \"status\": \"issued\", \"campaign\": \"stores\", \"quantity\": 1, \"partition\": 0, \"claimed_at\": 1799437238246}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000001c-2-00000000','campaign','stores','changed','{\"data\": {\"policy\": 7}, \"state\": \"active\", \"stock\": 4, \"title\": \"stores\", \"offset\": 28, \"campaign\": \"stores\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000001d-1-00000000','campaign','shops','created','{\"state\": \"active\", \"stock\": 6, \"title\": \"shops\", \"offset\": 29, \"campaign\": \"shops\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000001d-3-00000000','campaign','shops','opened','{\"state\": \"active\", \"stock\": 6, \"title\": \"shops\", \"offset\": 29, \"campaign\": \"shops\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000001e-9-00000001','coupon','lee','issued','{\"code\": \"R9YE-257M-5YX3\", \"rank\": 1, \"user\": \"lee\", \"choice\": {\"store\": \"a\"}, \"offset\": 30, \"status\": \"issued\", \"campaign\": \"shops\", \"quantity\": 1, \"partition\": 0, \"claimed_at\": 1799437238275}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000001f-2-00000000','campaign','shops','changed','{\"state\": \"active\", \"stock\": 6, \"title\": \"shops\", \"offset\": 31, \"campaign\": \"shops\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000020-2-00000000','campaign','shops','changed','{\"state\": \"active\", \"stock\": 5, \"title\": \"shops\", \"offset\": 32, \"campaign\": \"shops\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000021-1-00000000','campaign','recalled','created','{\"state\": \"active\", \"stock\": 2, \"title\": \"recalled\", \"offset\": 33, \"campaign\": \"recalled\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000021-3-00000000','campaign','recalled','opened','{\"state\": \"active\", \"stock\": 2, \"title\": \"recalled\", \"offset\": 33, \"campaign\": \"recalled\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000022-9-00000001','coupon','lee','issued','{\"code\": \"GKRJ-8TS5-6B0T\", \"rank\": 1, \"user\": \"lee\", \"offset\": 34, \"status\": \"issued\", \"campaign\": \"recalled\", \"partition\": 0, \"claimed_at\": 1799437238286}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000023-e-00000000','campaign','recalled','closed','{\"state\": \"closed\", \"stock\": 2, \"title\": \"recalled\", \"offset\": 35, \"campaign\": \"recalled\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000024-1-00000000','campaign','granted','created','{\"state\": \"active\", \"stock\": 3, \"title\": \"granted\", \"offset\": 36, \"campaign\": \"granted\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000024-3-00000000','campaign','granted','opened','{\"state\": \"active\", \"stock\": 3, \"title\": \"granted\", \"offset\": 36, \"campaign\": \"granted\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000025-9-00000001','coupon','lee','issued','{\"code\": \"D1NA-N0T3-G8AB\", \"rank\": 1, \"user\": \"lee\", \"offset\": 37, \"status\": \"issued\", \"campaign\": \"granted\", \"partition\": 0, \"claimed_at\": 1799437238296, \"grant_reason\": \"complaint\"}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000026-1-00000000','campaign','old','created','{\"state\": \"active\", \"stock\": 2, \"title\": \"Old rules\", \"offset\": 38, \"campaign\": \"old\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000026-3-00000000','campaign','old','opened','{\"state\": \"active\", \"stock\": 2, \"title\": \"Old rules\", \"offset\": 38, \"campaign\": \"old\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000027-9-00000001','coupon','kim','issued','{\"code\": \"SCG8-MXVR-T8S0\", \"rank\": 1, \"user\": \"kim\", \"offset\": 39, \"status\": \"issued\", \"campaign\": \"old\", \"partition\": 0, \"claimed_at\": 1799437238329}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000028-9-00000002','coupon','lee','issued','{\"code\": \"1CYN-HTY9-VCD5\", \"rank\": 2, \"user\": \"lee\", \"offset\": 40, \"status\": \"issued\", \"campaign\": \"old\", \"partition\": 0, \"claimed_at\": 1799437238329}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000028-d-00000000','campaign','old','sold_out','{\"state\": \"active\", \"stock\": 2, \"title\": \"Old rules\", \"offset\": 40, \"campaign\": \"old\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000002b-4-00000001','coupon','lee','cancelled','{\"code\": \"GKRJ-8TS5-6B0T\", \"rank\": 1, \"user\": \"lee\", \"offset\": 34, \"status\": \"cancelled\", \"campaign\": \"recalled\", \"partition\": 0, \"claimed_at\": 1799437238286, \"cancelled_by\": \"recall\"}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000002c-1-00000000','campaign','topic','created','{\"state\": \"active\", \"stock\": 5, \"title\": \"topic\", \"offset\": 44, \"campaign\": \"topic\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000002c-3-00000000','campaign','topic','opened','{\"state\": \"active\", \"stock\": 5, \"title\": \"topic\", \"offset\": 44, \"campaign\": \"topic\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000002d-9-00000001','coupon','kim','issued','{\"code\": \"WCBG-V7Y0-WCKG\", \"rank\": 1, \"user\": \"kim\", \"offset\": 45, \"status\": \"issued\", \"campaign\": \"topic\", \"partition\": 0, \"claimed_at\": 1799437238594}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000002e-9-00000002','coupon','lee','issued','{\"code\": \"PHQ8-EBAG-8YGN\", \"rank\": 2, \"user\": \"lee\", \"offset\": 46, \"status\": \"issued\", \"campaign\": \"topic\", \"partition\": 0, \"claimed_at\": 1799437238594}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000000-1-00000000','campaign','plain','created','{\"state\": \"active\", \"stock\": 3, \"title\": \"여름 쿠폰\", \"offset\": 0, \"campaign\": \"plain\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000000-3-00000000','campaign','plain','opened','{\"state\": \"active\", \"stock\": 3, \"title\": \"여름 쿠폰\", \"offset\": 0, \"campaign\": \"plain\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000001-9-00000001','coupon','kim','issued','{\"code\": \"PLAIN-4EDR-9XHG\", \"rank\": 1, \"user\": \"kim\", \"offset\": 1, \"status\": \"issued\", \"campaign\": \"plain\", \"partition\": 1, \"claimed_at\": 1799437236124}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000002-9-00000002','coupon','lee','issued','{\"code\": \"PLAIN-C2P5-509V\", \"rank\": 2, \"user\": \"lee\", \"offset\": 2, \"status\": \"issued\", \"campaign\": \"plain\", \"partition\": 1, \"claimed_at\": 1799437236126}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000003-9-00000003','coupon','박','issued','{\"code\": \"PLAIN-JH90-Y30C\", \"rank\": 3, \"user\": \"박\", \"offset\": 3, \"status\": \"issued\", \"campaign\": \"plain\", \"partition\": 1, \"claimed_at\": 1799437236127}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000003-d-00000000','campaign','plain','sold_out','{\"state\": \"active\", \"stock\": 3, \"title\": \"여름 쿠폰\", \"offset\": 3, \"campaign\": \"plain\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000004-b-00000001','coupon','kim','redeemed','{\"code\": \"PLAIN-4EDR-9XHG\", \"rank\": 1, \"user\": \"kim\", \"offset\": 1, \"status\": \"redeemed\", \"campaign\": \"plain\", \"partition\": 1, \"claimed_at\": 1799437236124, \"redeemed_at\": 1799437236130, \"redeemed_by\": \"till 7\"}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000005-b-00000002','coupon','lee','redeemed','{\"code\": \"PLAIN-C2P5-509V\", \"rank\": 2, \"user\": \"lee\", \"offset\": 2, \"status\": \"redeemed\", \"campaign\": \"plain\", \"partition\": 1, \"claimed_at\": 1799437236126, \"redeemed_at\": 1799437236131, \"redeemed_by\": \"till 7\"}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000006-c-00000002','coupon','lee','unredeemed','{\"code\": \"PLAIN-C2P5-509V\", \"rank\": 2, \"user\": \"lee\", \"offset\": 2, \"status\": \"issued\", \"campaign\": \"plain\", \"partition\": 1, \"claimed_at\": 1799437236126}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000007-4-00000002','coupon','lee','cancelled','{\"code\": \"PLAIN-C2P5-509V\", \"rank\": 2, \"user\": \"lee\", \"offset\": 2, \"status\": \"cancelled\", \"campaign\": \"plain\", \"partition\": 1, \"claimed_at\": 1799437236126, \"cancelled_by\": \"backend\"}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000008-2-00000000','campaign','plain','changed','{\"state\": \"active\", \"stock\": 5, \"title\": \"여름 쿠폰\", \"offset\": 8, \"campaign\": \"plain\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000009-9-00000004','coupon','later','issued','{\"code\": \"PLAIN-3DSW-JKBD\", \"rank\": 4, \"user\": \"later\", \"offset\": 9, \"status\": \"issued\", \"campaign\": \"plain\", \"partition\": 1, \"claimed_at\": 1799437236140}');
INSERT INTO `released_outbox` VALUES ('00000001-000000000000000a-1-00000000','campaign','line','created','{\"state\": \"active\", \"stock\": 1, \"title\": \"line\", \"offset\": 10, \"campaign\": \"line\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-000000000000000a-3-00000000','campaign','line','opened','{\"state\": \"active\", \"stock\": 1, \"title\": \"line\", \"offset\": 10, \"campaign\": \"line\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-000000000000000b-9-00000001','coupon','first','issued','{\"code\": \"VRTK-C2TM-QGEH\", \"rank\": 1, \"user\": \"first\", \"offset\": 11, \"status\": \"issued\", \"campaign\": \"line\", \"partition\": 1, \"claimed_at\": 1799437236156}');
INSERT INTO `released_outbox` VALUES ('00000001-000000000000000b-d-00000000','campaign','line','sold_out','{\"state\": \"active\", \"stock\": 1, \"title\": \"line\", \"offset\": 11, \"campaign\": \"line\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-000000000000000e-4-00000001','coupon','first','cancelled','{\"code\": \"VRTK-C2TM-QGEH\", \"rank\": 1, \"user\": \"first\", \"offset\": 11, \"status\": \"cancelled\", \"campaign\": \"line\", \"partition\": 1, \"claimed_at\": 1799437236156, \"cancelled_by\": \"backend\"}');
INSERT INTO `released_outbox` VALUES ('00000001-000000000000000e-6-00000002','coupon','second','promoted','{\"code\": \"PVXC-5QPE-ZKVH\", \"rank\": 2, \"user\": \"second\", \"offset\": 12, \"status\": \"issued\", \"campaign\": \"line\", \"partition\": 1, \"claimed_at\": 1799437236158}');
INSERT INTO `released_outbox` VALUES ('00000001-000000000000000e-9-00000002','coupon','second','issued','{\"code\": \"PVXC-5QPE-ZKVH\", \"rank\": 2, \"user\": \"second\", \"offset\": 12, \"status\": \"issued\", \"campaign\": \"line\", \"partition\": 1, \"claimed_at\": 1799437236158}');
INSERT INTO `released_outbox` VALUES ('00000001-000000000000000f-1-00000000','campaign','unpaid','created','{\"state\": \"active\", \"stock\": 5, \"title\": \"unpaid\", \"offset\": 15, \"campaign\": \"unpaid\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-000000000000000f-3-00000000','campaign','unpaid','opened','{\"state\": \"active\", \"stock\": 5, \"title\": \"unpaid\", \"offset\": 15, \"campaign\": \"unpaid\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000010-7-00000001','coupon','kim','reserved','{\"rank\": 1, \"user\": \"kim\", \"offset\": 16, \"status\": \"reserved\", \"campaign\": \"unpaid\", \"partition\": 1, \"claimed_at\": 1799437236175, \"confirm_by\": 1801437236175}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000011-7-00000002','coupon','lee','reserved','{\"rank\": 2, \"user\": \"lee\", \"offset\": 17, \"status\": \"reserved\", \"campaign\": \"unpaid\", \"partition\": 1, \"claimed_at\": 1799437236176, \"confirm_by\": 1801437236176}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000012-1-00000000','campaign','paused','created','{\"state\": \"active\", \"stock\": 5, \"title\": \"paused\", \"offset\": 18, \"campaign\": \"paused\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000012-3-00000000','campaign','paused','opened','{\"state\": \"active\", \"stock\": 5, \"title\": \"paused\", \"offset\": 18, \"campaign\": \"paused\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000013-9-00000001','coupon','kim','issued','{\"code\": \"T8H4-416N-6CSE\", \"rank\": 1, \"user\": \"kim\", \"offset\": 19, \"status\": \"issued\", \"campaign\": \"paused\", \"partition\": 1, \"claimed_at\": 1799437238228}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000014-2-00000000','campaign','paused','changed','{\"state\": \"paused\", \"stock\": 5, \"title\": \"paused\", \"offset\": 20, \"campaign\": \"paused\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000015-1-00000000','campaign','days','created','{\"state\": \"active\", \"stock\": 60, \"title\": \"days\", \"offset\": 21, \"campaign\": \"days\", \"opens_at\": 4107546000000, \"closes_at\": 4107805200000, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000016-2-00000000','campaign','days','changed','{\"state\": \"active\", \"stock\": 60, \"title\": \"days\", \"offset\": 22, \"campaign\": \"days\", \"opens_at\": 4107546000000, \"closes_at\": 4107805200000, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000017-2-00000000','campaign','days','changed','{\"state\": \"active\", \"stock\": 60, \"title\": \"days\", \"offset\": 23, \"campaign\": \"days\", \"opens_at\": 4107546000000, \"closes_at\": 4107805200000, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000018-1-00000000','campaign','paced','created','{\"state\": \"active\", \"stock\": 3, \"title\": \"paced\", \"offset\": 24, \"campaign\": \"paced\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000018-3-00000000','campaign','paced','opened','{\"state\": \"active\", \"stock\": 3, \"title\": \"paced\", \"offset\": 24, \"campaign\": \"paced\", \"opens_at\": 0, \"partition\": 1}');
DROP TABLE IF EXISTS `released_placed_coupons`;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `released_placed_coupons` (
  `campaign_id` varchar(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
  `rank_no` bigint NOT NULL,
  `claimed_ms` bigint NOT NULL,
  `written` text CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_ai_ci,
  PRIMARY KEY (`campaign_id`,`rank_no`,`claimed_ms`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;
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
INSERT INTO `released_progress` VALUES (0,1,47,0);
INSERT INTO `released_progress` VALUES (1,1,26,0);
DROP TABLE IF EXISTS `released_schema_version`;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `released_schema_version` (
  `version` bigint NOT NULL,
  PRIMARY KEY (`version`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;
INSERT INTO `released_schema_version` VALUES (7);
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
INSERT INTO `released_windows` VALUES (0,0,65536,18,-3809055797891295011);
INSERT INTO `released_windows` VALUES (1,0,65536,7,-5763188986850564056);
DROP TABLE IF EXISTS `released_withdrawn_coupons`;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `released_withdrawn_coupons` (
  `campaign_id` varchar(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
  `rank_no` bigint NOT NULL,
  `claimed_ms` bigint NOT NULL,
  PRIMARY KEY (`campaign_id`,`rank_no`,`claimed_ms`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;
