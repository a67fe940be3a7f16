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
INSERT INTO `released_campaigns` VALUES ('expired','expired',1,'active','1970-01-01 00:00:00.000',NULL,0,12,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('future','future',5,'active','2100-01-01 00:00:00.000','2100-01-02 00:00:00.000',0,21,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('granted','granted',3,'active','1970-01-01 00:00:00.000',NULL,0,32,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('line','line',1,'active','1970-01-01 00:00:00.000',NULL,1,10,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('old','Old rules',2,'active','1970-01-01 00:00:00.000',NULL,0,34,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('paced','paced',3,'active','1970-01-01 00:00:00.000',NULL,1,21,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('paid','paid',2,'active','1970-01-01 00:00:00.000',NULL,0,5,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('partner','partner',2,'active','1970-01-01 00:00:00.000',NULL,0,17,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('paused','paused',5,'paused','1970-01-01 00:00:00.000',NULL,1,18,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('plain','여름 쿠폰',5,'active','1970-01-01 00:00:00.000',NULL,1,0,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('recalled','recalled',2,'closed','1970-01-01 00:00:00.000',NULL,0,29,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('several','several',10,'active','1970-01-01 00:00:00.000',NULL,0,0,NULL,0,NULL);
INSERT INTO `released_campaigns` VALUES ('stores','stores',4,'active','1970-01-01 00:00:00.000',NULL,0,25,NULL,0,'{\"policy\":7}');
INSERT INTO `released_campaigns` VALUES ('topic','topic',5,'active','1970-01-01 00:00:00.000',NULL,0,40,NULL,0,NULL);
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
INSERT INTO `released_coupons` VALUES ('closed',1,'kim','Z3PG-W2SW-0C4H','issued',0,23,'2027-01-05 15:22:40.668',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('expired',2,'quick','TWEK-FCDW-9SDZ','issued',0,14,'2027-01-05 15:22:38.558',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('granted',1,'lee','BQVM-Q44B-EEPH','issued',0,33,'2027-01-05 15:22:40.760',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('line',1,'first','MTQ3-36Q3-FPYK','cancelled',1,11,'2027-01-05 15:22:38.437',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('line',2,'second','Y6F7-QFD8-XXY5','issued',1,12,'2027-01-05 15:22:38.446',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('old',1,'kim','2BPD-T960-JE2T','issued',0,35,'2027-01-05 15:22:40.871',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('old',2,'lee','ZS88-5HBC-RQJY','issued',0,36,'2027-01-05 15:22:40.871',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('paid',1,'buyer','7PYV-ESK2-P0R2','issued',0,6,'2027-01-05 15:22:38.492',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('paid',3,'next','TX3G-3418-FGCQ','issued',0,8,'2027-01-05 15:22:38.501',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('partner',1,'kim','GIFT-1','issued',0,19,'2027-01-05 15:22:40.639',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('partner',2,'lee','GIFT-2','issued',0,20,'2027-01-05 15:22:40.641',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('paused',1,'kim','VNC5-ATZ1-Q75E','issued',1,19,'2027-01-05 15:22:40.655',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('plain',1,'kim','PLAIN-F5V0-4D29','redeemed',1,1,'2027-01-05 15:22:38.211','till 7','2027-01-05 15:22:38.246',NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('plain',2,'lee','PLAIN-Q9RS-VPT4','cancelled',1,2,'2027-01-05 15:22:38.222',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('plain',3,'박','PLAIN-YBQW-Q163','issued',1,3,'2027-01-05 15:22:38.234',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('plain',4,'later','PLAIN-QT4V-7QH4','issued',1,9,'2027-01-05 15:22:38.337',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('recalled',1,'lee','6W1D-G9TG-APR4','cancelled',0,30,'2027-01-05 15:22:40.716',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('several',1,'kim','A7XN-AC2H-4RSS','issued',0,1,'2027-01-05 15:22:38.376',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('several',2,'kim','97BC-ESNM-6KH7','cancelled',0,2,'2027-01-05 15:22:38.386',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('several',3,'kim','5MW2-ZTVV-8HXE','issued',0,3,'2027-01-05 15:22:38.396',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('stores',1,'lee','W79Z-3QB3-CQW3','issued',0,26,'2027-01-05 15:22:40.685',NULL,NULL,NULL,NULL,NULL,2,'{\"store\":\"강남\"}',NULL);
INSERT INTO `released_coupons` VALUES ('stores',2,'박','T1XC-A8A1-KG2D','issued',0,27,'2027-01-05 15:22:40.690',NULL,NULL,NULL,NULL,NULL,1,'{\"store\":\"pangyo\"}',NULL);
INSERT INTO `released_coupons` VALUES ('topic',1,'kim','WV71-GT9B-31M6','issued',0,41,'2027-01-05 15:22:41.107',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `released_coupons` VALUES ('topic',2,'lee','HXVC-70EB-S6YF','issued',0,42,'2027-01-05 15:22:41.108',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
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
INSERT INTO `released_log_identity` VALUES (0,'1aec2de26c3cfd0e7549db56ef8b1525',43,1799162561108,0);
INSERT INTO `released_log_identity` VALUES (1,'1aec2de26c3cfd0e7549db56ef8b1525',23,1799162560782,0);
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
INSERT INTO `released_log_tail` VALUES ('rebuild',0,43,0,0,0,'');
INSERT INTO `released_log_tail` VALUES ('rebuild',1,23,0,0,0,'');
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
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000001-9-00000001','coupon','kim','issued','{\"code\": \"A7XN-AC2H-4RSS\", \"rank\": 1, \"user\": \"kim\", \"offset\": 1, \"status\": \"issued\", \"campaign\": \"several\", \"partition\": 0, \"claimed_at\": 1799162558376}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000002-9-00000002','coupon','kim','issued','{\"code\": \"97BC-ESNM-6KH7\", \"rank\": 2, \"user\": \"kim\", \"offset\": 2, \"status\": \"issued\", \"campaign\": \"several\", \"partition\": 0, \"claimed_at\": 1799162558386}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000003-9-00000003','coupon','kim','issued','{\"code\": \"5MW2-ZTVV-8HXE\", \"rank\": 3, \"user\": \"kim\", \"offset\": 3, \"status\": \"issued\", \"campaign\": \"several\", \"partition\": 0, \"claimed_at\": 1799162558396}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000004-4-00000002','coupon','kim','cancelled','{\"code\": \"97BC-ESNM-6KH7\", \"rank\": 2, \"user\": \"kim\", \"offset\": 2, \"status\": \"cancelled\", \"campaign\": \"several\", \"partition\": 0, \"claimed_at\": 1799162558386, \"cancelled_by\": \"backend\"}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000005-1-00000000','campaign','paid','created','{\"state\": \"active\", \"stock\": 2, \"title\": \"paid\", \"offset\": 5, \"campaign\": \"paid\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000005-3-00000000','campaign','paid','opened','{\"state\": \"active\", \"stock\": 2, \"title\": \"paid\", \"offset\": 5, \"campaign\": \"paid\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000006-7-00000001','coupon','buyer','reserved','{\"rank\": 1, \"user\": \"buyer\", \"offset\": 6, \"status\": \"reserved\", \"campaign\": \"paid\", \"partition\": 0, \"claimed_at\": 1799162558492, \"confirm_by\": 1801162558492}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000007-7-00000002','coupon','quitter','reserved','{\"rank\": 2, \"user\": \"quitter\", \"offset\": 7, \"status\": \"reserved\", \"campaign\": \"paid\", \"partition\": 0, \"claimed_at\": 1799162558495, \"confirm_by\": 1801162558495}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000007-d-00000000','campaign','paid','sold_out','{\"state\": \"active\", \"stock\": 2, \"title\": \"paid\", \"offset\": 7, \"campaign\": \"paid\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000009-8-00000001','coupon','buyer','confirmed','{\"code\": \"7PYV-ESK2-P0R2\", \"rank\": 1, \"user\": \"buyer\", \"offset\": 6, \"status\": \"issued\", \"campaign\": \"paid\", \"partition\": 0, \"claimed_at\": 1799162558492}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000009-9-00000001','coupon','buyer','issued','{\"code\": \"7PYV-ESK2-P0R2\", \"rank\": 1, \"user\": \"buyer\", \"offset\": 6, \"status\": \"issued\", \"campaign\": \"paid\", \"partition\": 0, \"claimed_at\": 1799162558492}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000a-4-00000002','coupon','quitter','cancelled','{\"rank\": 2, \"user\": \"quitter\", \"offset\": 7, \"status\": \"cancelled\", \"campaign\": \"paid\", \"partition\": 0, \"claimed_at\": 1799162558495, \"cancelled_by\": \"backend\"}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000a-6-00000003','coupon','next','promoted','{\"rank\": 3, \"user\": \"next\", \"offset\": 8, \"status\": \"reserved\", \"campaign\": \"paid\", \"partition\": 0, \"claimed_at\": 1799162558501, \"confirm_by\": 1801162558507}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000a-7-00000003','coupon','next','reserved','{\"rank\": 3, \"user\": \"next\", \"offset\": 8, \"status\": \"reserved\", \"campaign\": \"paid\", \"partition\": 0, \"claimed_at\": 1799162558501, \"confirm_by\": 1801162558507}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000b-8-00000003','coupon','next','confirmed','{\"code\": \"TX3G-3418-FGCQ\", \"rank\": 3, \"user\": \"next\", \"offset\": 8, \"status\": \"issued\", \"campaign\": \"paid\", \"partition\": 0, \"claimed_at\": 1799162558501}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000b-9-00000003','coupon','next','issued','{\"code\": \"TX3G-3418-FGCQ\", \"rank\": 3, \"user\": \"next\", \"offset\": 8, \"status\": \"issued\", \"campaign\": \"paid\", \"partition\": 0, \"claimed_at\": 1799162558501}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000c-1-00000000','campaign','expired','created','{\"state\": \"active\", \"stock\": 1, \"title\": \"expired\", \"offset\": 12, \"campaign\": \"expired\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000c-3-00000000','campaign','expired','opened','{\"state\": \"active\", \"stock\": 1, \"title\": \"expired\", \"offset\": 12, \"campaign\": \"expired\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000d-7-00000001','coupon','slow','reserved','{\"rank\": 1, \"user\": \"slow\", \"offset\": 13, \"status\": \"reserved\", \"campaign\": \"expired\", \"partition\": 0, \"claimed_at\": 1799162558556, \"confirm_by\": 1799162560556}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000d-d-00000000','campaign','expired','sold_out','{\"state\": \"active\", \"stock\": 1, \"title\": \"expired\", \"offset\": 13, \"campaign\": \"expired\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000f-5-00000001','coupon','slow','expired','{\"rank\": 1, \"user\": \"slow\", \"offset\": 13, \"status\": \"expired\", \"campaign\": \"expired\", \"partition\": 0, \"claimed_at\": 1799162558556}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000f-6-00000002','coupon','quick','promoted','{\"rank\": 2, \"user\": \"quick\", \"offset\": 14, \"status\": \"reserved\", \"campaign\": \"expired\", \"partition\": 0, \"claimed_at\": 1799162558558, \"confirm_by\": 1799162562567}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000000f-7-00000002','coupon','quick','reserved','{\"rank\": 2, \"user\": \"quick\", \"offset\": 14, \"status\": \"reserved\", \"campaign\": \"expired\", \"partition\": 0, \"claimed_at\": 1799162558558, \"confirm_by\": 1799162562567}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000010-8-00000002','coupon','quick','confirmed','{\"code\": \"TWEK-FCDW-9SDZ\", \"rank\": 2, \"user\": \"quick\", \"offset\": 14, \"status\": \"issued\", \"campaign\": \"expired\", \"partition\": 0, \"claimed_at\": 1799162558558}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000010-9-00000002','coupon','quick','issued','{\"code\": \"TWEK-FCDW-9SDZ\", \"rank\": 2, \"user\": \"quick\", \"offset\": 14, \"status\": \"issued\", \"campaign\": \"expired\", \"partition\": 0, \"claimed_at\": 1799162558558}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000011-1-00000000','campaign','partner','created','{\"state\": \"active\", \"stock\": 2, \"title\": \"partner\", \"offset\": 17, \"campaign\": \"partner\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000011-3-00000000','campaign','partner','opened','{\"state\": \"active\", \"stock\": 2, \"title\": \"partner\", \"offset\": 17, \"campaign\": \"partner\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000013-9-00000001','coupon','kim','issued','{\"code\": \"GIFT-1\", \"rank\": 1, \"user\": \"kim\", \"offset\": 19, \"status\": \"issued\", \"campaign\": \"partner\", \"partition\": 0, \"claimed_at\": 1799162560639}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000014-9-00000002','coupon','lee','issued','{\"code\": \"GIFT-2\", \"rank\": 2, \"user\": \"lee\", \"offset\": 20, \"status\": \"issued\", \"campaign\": \"partner\", \"partition\": 0, \"claimed_at\": 1799162560641}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000014-d-00000000','campaign','partner','sold_out','{\"state\": \"active\", \"stock\": 2, \"title\": \"partner\", \"offset\": 20, \"campaign\": \"partner\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000015-1-00000000','campaign','future','created','{\"state\": \"active\", \"stock\": 5, \"title\": \"future\", \"offset\": 21, \"campaign\": \"future\", \"opens_at\": 4102444800000, \"closes_at\": 4102531200000, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000016-1-00000000','campaign','closed','created','{\"state\": \"active\", \"stock\": 5, \"title\": \"closed\", \"offset\": 22, \"campaign\": \"closed\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000016-3-00000000','campaign','closed','opened','{\"state\": \"active\", \"stock\": 5, \"title\": \"closed\", \"offset\": 22, \"campaign\": \"closed\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000017-9-00000001','coupon','kim','issued','{\"code\": \"Z3PG-W2SW-0C4H\", \"rank\": 1, \"user\": \"kim\", \"offset\": 23, \"status\": \"issued\", \"campaign\": \"closed\", \"partition\": 0, \"claimed_at\": 1799162560668}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000018-e-00000000','campaign','closed','closed','{\"state\": \"closed\", \"stock\": 5, \"title\": \"closed\", \"offset\": 24, \"campaign\": \"closed\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000019-1-00000000','campaign','stores','created','{\"data\": {\"policy\": 7}, \"state\": \"active\", \"stock\": 4, \"title\": \"stores\", \"offset\": 25, \"campaign\": \"stores\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000019-3-00000000','campaign','stores','opened','{\"data\": {\"policy\": 7}, \"state\": \"active\", \"stock\": 4, \"title\": \"stores\", \"offset\": 25, \"campaign\": \"stores\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000001a-9-00000001','coupon','lee','issued','{\"code\": \"W79Z-3QB3-CQW3\", \"data\": {\"policy\": 7}, \"rank\": 1, \"user\": \"lee\", \"choice\": {\"store\": \"강남\"}, \"offset\": 26, \"status\": \"issued\", \"campaign\": \"stores\", \"quantity\": 2, \"partition\": 0, \"claimed_at\": 1799162560685}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000001b-9-00000002','coupon','박','issued','{\"code\": \"T1XC-A8A1-KG2D\", \"data\": {\"policy\": 7}, \"rank\": 2, \"user\": \"박\", \"choice\": {\"store\": \"pangyo\"}, \"offset\": 27, \"status\": \"issued\", \"campaign\": \"stores\", \"quantity\": 1, \"partition\": 0, \"claimed_at\": 1799162560690}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000001c-2-00000000','campaign','stores','changed','{\"data\": {\"policy\": 7}, \"state\": \"active\", \"stock\": 4, \"title\": \"stores\", \"offset\": 28, \"campaign\": \"stores\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000001d-1-00000000','campaign','recalled','created','{\"state\": \"active\", \"stock\": 2, \"title\": \"recalled\", \"offset\": 29, \"campaign\": \"recalled\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000001d-3-00000000','campaign','recalled','opened','{\"state\": \"active\", \"stock\": 2, \"title\": \"recalled\", \"offset\": 29, \"campaign\": \"recalled\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000001e-9-00000001','coupon','lee','issued','{\"code\": \"6W1D-G9TG-APR4\", \"rank\": 1, \"user\": \"lee\", \"offset\": 30, \"status\": \"issued\", \"campaign\": \"recalled\", \"partition\": 0, \"claimed_at\": 1799162560716}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000001f-e-00000000','campaign','recalled','closed','{\"state\": \"closed\", \"stock\": 2, \"title\": \"recalled\", \"offset\": 31, \"campaign\": \"recalled\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000020-1-00000000','campaign','granted','created','{\"state\": \"active\", \"stock\": 3, \"title\": \"granted\", \"offset\": 32, \"campaign\": \"granted\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000020-3-00000000','campaign','granted','opened','{\"state\": \"active\", \"stock\": 3, \"title\": \"granted\", \"offset\": 32, \"campaign\": \"granted\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000021-9-00000001','coupon','lee','issued','{\"code\": \"BQVM-Q44B-EEPH\", \"rank\": 1, \"user\": \"lee\", \"offset\": 33, \"status\": \"issued\", \"campaign\": \"granted\", \"partition\": 0, \"claimed_at\": 1799162560760, \"grant_reason\": \"complaint\"}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000022-1-00000000','campaign','old','created','{\"state\": \"active\", \"stock\": 2, \"title\": \"Old rules\", \"offset\": 34, \"campaign\": \"old\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000022-3-00000000','campaign','old','opened','{\"state\": \"active\", \"stock\": 2, \"title\": \"Old rules\", \"offset\": 34, \"campaign\": \"old\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000023-9-00000001','coupon','kim','issued','{\"code\": \"2BPD-T960-JE2T\", \"rank\": 1, \"user\": \"kim\", \"offset\": 35, \"status\": \"issued\", \"campaign\": \"old\", \"partition\": 0, \"claimed_at\": 1799162560871}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000024-9-00000002','coupon','lee','issued','{\"code\": \"ZS88-5HBC-RQJY\", \"rank\": 2, \"user\": \"lee\", \"offset\": 36, \"status\": \"issued\", \"campaign\": \"old\", \"partition\": 0, \"claimed_at\": 1799162560871}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000024-d-00000000','campaign','old','sold_out','{\"state\": \"active\", \"stock\": 2, \"title\": \"Old rules\", \"offset\": 36, \"campaign\": \"old\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000027-4-00000001','coupon','lee','cancelled','{\"code\": \"6W1D-G9TG-APR4\", \"rank\": 1, \"user\": \"lee\", \"offset\": 30, \"status\": \"cancelled\", \"campaign\": \"recalled\", \"partition\": 0, \"claimed_at\": 1799162560716, \"cancelled_by\": \"recall\"}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000028-1-00000000','campaign','topic','created','{\"state\": \"active\", \"stock\": 5, \"title\": \"topic\", \"offset\": 40, \"campaign\": \"topic\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000028-3-00000000','campaign','topic','opened','{\"state\": \"active\", \"stock\": 5, \"title\": \"topic\", \"offset\": 40, \"campaign\": \"topic\", \"opens_at\": 0, \"partition\": 0}');
INSERT INTO `released_outbox` VALUES ('00000000-0000000000000029-9-00000001','coupon','kim','issued','{\"code\": \"WV71-GT9B-31M6\", \"rank\": 1, \"user\": \"kim\", \"offset\": 41, \"status\": \"issued\", \"campaign\": \"topic\", \"partition\": 0, \"claimed_at\": 1799162561107}');
INSERT INTO `released_outbox` VALUES ('00000000-000000000000002a-9-00000002','coupon','lee','issued','{\"code\": \"HXVC-70EB-S6YF\", \"rank\": 2, \"user\": \"lee\", \"offset\": 42, \"status\": \"issued\", \"campaign\": \"topic\", \"partition\": 0, \"claimed_at\": 1799162561108}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000000-1-00000000','campaign','plain','created','{\"state\": \"active\", \"stock\": 3, \"title\": \"여름 쿠폰\", \"offset\": 0, \"campaign\": \"plain\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000000-3-00000000','campaign','plain','opened','{\"state\": \"active\", \"stock\": 3, \"title\": \"여름 쿠폰\", \"offset\": 0, \"campaign\": \"plain\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000001-9-00000001','coupon','kim','issued','{\"code\": \"PLAIN-F5V0-4D29\", \"rank\": 1, \"user\": \"kim\", \"offset\": 1, \"status\": \"issued\", \"campaign\": \"plain\", \"partition\": 1, \"claimed_at\": 1799162558211}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000002-9-00000002','coupon','lee','issued','{\"code\": \"PLAIN-Q9RS-VPT4\", \"rank\": 2, \"user\": \"lee\", \"offset\": 2, \"status\": \"issued\", \"campaign\": \"plain\", \"partition\": 1, \"claimed_at\": 1799162558222}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000003-9-00000003','coupon','박','issued','{\"code\": \"PLAIN-YBQW-Q163\", \"rank\": 3, \"user\": \"박\", \"offset\": 3, \"status\": \"issued\", \"campaign\": \"plain\", \"partition\": 1, \"claimed_at\": 1799162558234}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000003-d-00000000','campaign','plain','sold_out','{\"state\": \"active\", \"stock\": 3, \"title\": \"여름 쿠폰\", \"offset\": 3, \"campaign\": \"plain\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000004-b-00000001','coupon','kim','redeemed','{\"code\": \"PLAIN-F5V0-4D29\", \"rank\": 1, \"user\": \"kim\", \"offset\": 1, \"status\": \"redeemed\", \"campaign\": \"plain\", \"partition\": 1, \"claimed_at\": 1799162558211, \"redeemed_at\": 1799162558246, \"redeemed_by\": \"till 7\"}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000005-b-00000002','coupon','lee','redeemed','{\"code\": \"PLAIN-Q9RS-VPT4\", \"rank\": 2, \"user\": \"lee\", \"offset\": 2, \"status\": \"redeemed\", \"campaign\": \"plain\", \"partition\": 1, \"claimed_at\": 1799162558222, \"redeemed_at\": 1799162558260, \"redeemed_by\": \"till 7\"}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000006-c-00000002','coupon','lee','unredeemed','{\"code\": \"PLAIN-Q9RS-VPT4\", \"rank\": 2, \"user\": \"lee\", \"offset\": 2, \"status\": \"issued\", \"campaign\": \"plain\", \"partition\": 1, \"claimed_at\": 1799162558222}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000007-4-00000002','coupon','lee','cancelled','{\"code\": \"PLAIN-Q9RS-VPT4\", \"rank\": 2, \"user\": \"lee\", \"offset\": 2, \"status\": \"cancelled\", \"campaign\": \"plain\", \"partition\": 1, \"claimed_at\": 1799162558222, \"cancelled_by\": \"backend\"}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000008-2-00000000','campaign','plain','changed','{\"state\": \"active\", \"stock\": 5, \"title\": \"여름 쿠폰\", \"offset\": 8, \"campaign\": \"plain\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000009-9-00000004','coupon','later','issued','{\"code\": \"PLAIN-QT4V-7QH4\", \"rank\": 4, \"user\": \"later\", \"offset\": 9, \"status\": \"issued\", \"campaign\": \"plain\", \"partition\": 1, \"claimed_at\": 1799162558337}');
INSERT INTO `released_outbox` VALUES ('00000001-000000000000000a-1-00000000','campaign','line','created','{\"state\": \"active\", \"stock\": 1, \"title\": \"line\", \"offset\": 10, \"campaign\": \"line\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-000000000000000a-3-00000000','campaign','line','opened','{\"state\": \"active\", \"stock\": 1, \"title\": \"line\", \"offset\": 10, \"campaign\": \"line\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-000000000000000b-9-00000001','coupon','first','issued','{\"code\": \"MTQ3-36Q3-FPYK\", \"rank\": 1, \"user\": \"first\", \"offset\": 11, \"status\": \"issued\", \"campaign\": \"line\", \"partition\": 1, \"claimed_at\": 1799162558437}');
INSERT INTO `released_outbox` VALUES ('00000001-000000000000000b-d-00000000','campaign','line','sold_out','{\"state\": \"active\", \"stock\": 1, \"title\": \"line\", \"offset\": 11, \"campaign\": \"line\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-000000000000000e-4-00000001','coupon','first','cancelled','{\"code\": \"MTQ3-36Q3-FPYK\", \"rank\": 1, \"user\": \"first\", \"offset\": 11, \"status\": \"cancelled\", \"campaign\": \"line\", \"partition\": 1, \"claimed_at\": 1799162558437, \"cancelled_by\": \"backend\"}');
INSERT INTO `released_outbox` VALUES ('00000001-000000000000000e-6-00000002','coupon','second','promoted','{\"code\": \"Y6F7-QFD8-XXY5\", \"rank\": 2, \"user\": \"second\", \"offset\": 12, \"status\": \"issued\", \"campaign\": \"line\", \"partition\": 1, \"claimed_at\": 1799162558446}');
INSERT INTO `released_outbox` VALUES ('00000001-000000000000000e-9-00000002','coupon','second','issued','{\"code\": \"Y6F7-QFD8-XXY5\", \"rank\": 2, \"user\": \"second\", \"offset\": 12, \"status\": \"issued\", \"campaign\": \"line\", \"partition\": 1, \"claimed_at\": 1799162558446}');
INSERT INTO `released_outbox` VALUES ('00000001-000000000000000f-1-00000000','campaign','unpaid','created','{\"state\": \"active\", \"stock\": 5, \"title\": \"unpaid\", \"offset\": 15, \"campaign\": \"unpaid\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-000000000000000f-3-00000000','campaign','unpaid','opened','{\"state\": \"active\", \"stock\": 5, \"title\": \"unpaid\", \"offset\": 15, \"campaign\": \"unpaid\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000010-7-00000001','coupon','kim','reserved','{\"rank\": 1, \"user\": \"kim\", \"offset\": 16, \"status\": \"reserved\", \"campaign\": \"unpaid\", \"partition\": 1, \"claimed_at\": 1799162558533, \"confirm_by\": 1801162558533}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000011-7-00000002','coupon','lee','reserved','{\"rank\": 2, \"user\": \"lee\", \"offset\": 17, \"status\": \"reserved\", \"campaign\": \"unpaid\", \"partition\": 1, \"claimed_at\": 1799162558543, \"confirm_by\": 1801162558543}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000012-1-00000000','campaign','paused','created','{\"state\": \"active\", \"stock\": 5, \"title\": \"paused\", \"offset\": 18, \"campaign\": \"paused\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000012-3-00000000','campaign','paused','opened','{\"state\": \"active\", \"stock\": 5, \"title\": \"paused\", \"offset\": 18, \"campaign\": \"paused\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000013-9-00000001','coupon','kim','issued','{\"code\": \"VNC5-ATZ1-Q75E\", \"rank\": 1, \"user\": \"kim\", \"offset\": 19, \"status\": \"issued\", \"campaign\": \"paused\", \"partition\": 1, \"claimed_at\": 1799162560655}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000014-2-00000000','campaign','paused','changed','{\"state\": \"paused\", \"stock\": 5, \"title\": \"paused\", \"offset\": 20, \"campaign\": \"paused\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000015-1-00000000','campaign','paced','created','{\"state\": \"active\", \"stock\": 3, \"title\": \"paced\", \"offset\": 21, \"campaign\": \"paced\", \"opens_at\": 0, \"partition\": 1}');
INSERT INTO `released_outbox` VALUES ('00000001-0000000000000015-3-00000000','campaign','paced','opened','{\"state\": \"active\", \"stock\": 3, \"title\": \"paced\", \"offset\": 21, \"campaign\": \"paced\", \"opens_at\": 0, \"partition\": 1}');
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
INSERT INTO `released_progress` VALUES (0,1,43,0);
INSERT INTO `released_progress` VALUES (1,1,23,0);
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
INSERT INTO `released_windows` VALUES (0,0,65536,17,3093342934817042257);
INSERT INTO `released_windows` VALUES (1,0,65536,7,1407401045467185476);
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
