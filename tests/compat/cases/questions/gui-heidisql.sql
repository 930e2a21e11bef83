-- HeidiSQL: the tree of databases, the editors of tables, keys, routines and accounts
-- shape
SELECT CONNECTION_ID();
-- shape
SHOW VARIABLES;
-- shape
SHOW /*!50002 GLOBAL */ STATUS;
SELECT NOW() > 0;
-- shape
SHOW OPEN TABLES FROM information_schema WHERE in_use!=0;
SELECT `DEFAULT_COLLATION_NAME` FROM `information_schema`.`SCHEMATA` WHERE `SCHEMA_NAME`='q_gui_heidisql';
SHOW TABLE STATUS FROM `q_gui_heidisql` WHERE Name = 'plain';
-- shape
SHOW TABLE STATUS FROM `q_gui_heidisql`;
SHOW FUNCTION STATUS WHERE `Db`='nobody';
-- shape
SHOW PROCEDURE STATUS WHERE `Db`='q_gui_heidisql';
-- shape
SHOW TRIGGERS FROM `q_gui_heidisql`;
SELECT *, EVENT_SCHEMA AS `Db`, EVENT_NAME AS `Name` FROM information_schema.`EVENTS` WHERE `EVENT_SCHEMA`='nobody';
SELECT * FROM `information_schema`.`COLUMNS` WHERE TABLE_SCHEMA='q_gui_heidisql' AND TABLE_NAME='author' ORDER BY ORDINAL_POSITION;
SELECT * FROM `information_schema`.`COLUMNS` WHERE TABLE_SCHEMA='q_gui_heidisql' AND TABLE_NAME='book' ORDER BY ORDINAL_POSITION;
SHOW INDEXES FROM `author` FROM `q_gui_heidisql`;
SHOW INDEXES FROM `book` FROM `q_gui_heidisql`;
SELECT * FROM information_schema.REFERENTIAL_CONSTRAINTS WHERE   CONSTRAINT_SCHEMA='q_gui_heidisql'   AND TABLE_NAME='book'   AND REFERENCED_TABLE_NAME IS NOT NULL;
SELECT * FROM information_schema.KEY_COLUMN_USAGE WHERE   TABLE_SCHEMA='q_gui_heidisql'   AND TABLE_NAME='book'   AND REFERENCED_TABLE_NAME IS NOT NULL;
SELECT tc.CONSTRAINT_NAME, cc.CHECK_CLAUSE FROM `information_schema`.`CHECK_CONSTRAINTS` AS cc, `information_schema`.`TABLE_CONSTRAINTS` AS tc WHERE tc.CONSTRAINT_SCHEMA='q_gui_heidisql' AND tc.TABLE_NAME='book' AND tc.CONSTRAINT_TYPE='CHECK' AND tc.CONSTRAINT_SCHEMA=cc.CONSTRAINT_SCHEMA AND tc.CONSTRAINT_NAME=cc.CONSTRAINT_NAME;
SHOW CREATE TABLE `q_gui_heidisql`.`author`;
SHOW CREATE TABLE `q_gui_heidisql`.`book`;
SHOW CREATE TABLE `q_gui_heidisql`.`sale`;
SHOW CREATE VIEW `q_gui_heidisql`.`bestseller`;
SHOW CREATE PROCEDURE `q_gui_heidisql`.`raise_prices`;
SHOW CREATE FUNCTION `q_gui_heidisql`.`initials`;
SHOW CREATE EVENT `q_gui_heidisql`.`tidy`;
SHOW CREATE TRIGGER `q_gui_heidisql`.`trim_title`;
SELECT CAST(LOAD_FILE('nothing') AS CHAR CHARACTER SET utf8);
SHOW COLLATION WHERE Charset = 'latin1';
SHOW CHARSET LIKE 'utf8%';
-- shape
SHOW ENGINES;
-- shape
SHOW FULL PROCESSLIST;
-- shape
SELECT ID, USER, HOST, DB, COMMAND, TIME, STATE, LEFT(INFO, 51200) AS Info FROM `information_schema`.`PROCESSLIST`;
SELECT `id`, `author`, LEFT(`title`, 256), `price`, `facts`, `flag` FROM `q_gui_heidisql`.`book` ORDER BY `id` LIMIT 1000;
SHOW MASTER LOGS;
-- shape
SHOW GRANTS FOR CURRENT_USER;
EXPLAIN SELECT * FROM author WHERE id = 1;
CHECK TABLE author QUICK;
CHECK TABLE author, bestseller, nothing EXTENDED;
ANALYZE TABLE author;
OPTIMIZE TABLE author;
REPAIR TABLE author QUICK;
CHECKSUM TABLE author QUICK;
CHECKSUM TABLE sale;
CHECKSUM TABLE nothing;
-- shape
HELP 'SELECT';
-- shape
HELP 'contents';
SHOW WARNINGS LIMIT 5;
