-- MySQL Workbench: connect, 'Server Status', 'Users and Privileges', edit a result in safe-update mode
-- source: dolthub/dolt#2166, pingcap/tidb#4172, src-d/gitbase#722, vitessio/vitess#6996
SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ;
SET CHARACTER SET utf8;
SELECT @@character_set_client, @@character_set_results, @@character_set_connection, @@collation_connection;
SET NAMES utf8mb4;
SELECT SUBSTRING_INDEX(USER(), '@', 1) = SUBSTRING_INDEX(CURRENT_USER(), '@', 1) AS same;
SET SQL_SAFE_UPDATES = 1;
UPDATE author SET state = 'old';
DELETE FROM author;
UPDATE author SET state = 'old' LIMIT 1;
SET SQL_SAFE_UPDATES = 0;
-- shape
SHOW INDEX FROM `q_public_workbench`.`author`;
-- shape
SHOW PLUGINS;
-- shape
SHOW ENGINES;
SELECT engine, support, transactions, savepoints FROM information_schema.ENGINES WHERE support = 'DEFAULT';
-- shape
SHOW PRIVILEGES;
-- shape
SHOW GLOBAL STATUS WHERE variable_name IN ('Threads_connected','Uptime','Questions','Bytes_received','Com_select','Innodb_row_lock_waits') AND value >= 0;
SELECT COUNT(*) AS of_six FROM performance_schema.global_status WHERE variable_name IN ('Threads_connected','Uptime','Questions','Bytes_received','Com_select','Innodb_row_lock_waits');
-- shape
SHOW VARIABLES WHERE variable_name IN ('datadir','basedir','port','socket','version_compile_os','version_compile_machine');
SELECT Host, User, account_locked FROM mysql.user WHERE User = SUBSTRING_INDEX(CURRENT_USER(), '@', 1);
SELECT Host, Db, User, Select_priv FROM mysql.db WHERE Db = 'q_public_workbench';
