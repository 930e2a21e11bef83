-- HeidiSQL: locked tables, the object tree
-- source: pingcap/tidb#10070
-- other
LOCK TABLES author WRITE;
SHOW OPEN TABLES FROM `q_public_heidisql` WHERE `in_use` != 0;
-- other
UNLOCK TABLES;
SHOW OPEN TABLES FROM `q_public_heidisql` WHERE `in_use` != 0;
-- shape
SHOW TABLE STATUS FROM `q_public_heidisql` LIKE 'author';
-- shape
SHOW FUNCTION STATUS WHERE `Db` = 'q_public_heidisql';
SELECT EVENT_NAME, STATUS, INTERVAL_VALUE, INTERVAL_FIELD, STARTS FROM information_schema.EVENTS WHERE EVENT_SCHEMA = 'q_public_heidisql';
