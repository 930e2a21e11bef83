-- Navicat, TablePlus, Adminer, DBeaver, mydumper, PMM, Datadog, Zabbix, mysqld_exporter: a server and its accounts at a glance
SHOW VARIABLES LIKE 'lower_case_%'; SHOW VARIABLES LIKE 'sql_mode'; SELECT COUNT(*) AS support_ndb FROM information_schema.ENGINES WHERE Engine = 'ndbcluster';
SHOW TABLE STATUS LIKE 'author';
SELECT TABLE_SCHEMA, TABLE_NAME, TABLE_TYPE FROM information_schema.TABLES WHERE TABLE_SCHEMA = 'q_admin_tools' ORDER BY TABLE_SCHEMA, TABLE_TYPE, TABLE_NAME;
SELECT TABLE_SCHEMA, TABLE_NAME, COLUMN_NAME, COLUMN_TYPE FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = 'q_admin_tools' ORDER BY TABLE_SCHEMA, TABLE_NAME, ORDINAL_POSITION;
SELECT DISTINCT ROUTINE_SCHEMA, ROUTINE_NAME, PARAMS.PARAMETER FROM information_schema.ROUTINES LEFT JOIN (SELECT SPECIFIC_SCHEMA, SPECIFIC_NAME, GROUP_CONCAT(CONCAT(DATA_TYPE, ' ', PARAMETER_NAME) ORDER BY ORDINAL_POSITION SEPARATOR ', ') PARAMETER, ROUTINE_TYPE FROM information_schema.PARAMETERS GROUP BY SPECIFIC_SCHEMA, SPECIFIC_NAME, ROUTINE_TYPE) PARAMS ON ROUTINES.ROUTINE_SCHEMA = PARAMS.SPECIFIC_SCHEMA AND ROUTINES.ROUTINE_NAME = PARAMS.SPECIFIC_NAME AND ROUTINES.ROUTINE_TYPE = PARAMS.ROUTINE_TYPE WHERE ROUTINE_SCHEMA = 'q_admin_tools' ORDER BY ROUTINE_SCHEMA, ROUTINE_NAME;
SELECT * FROM `q_admin_tools`.`author` LIMIT 0, 1000;
SHOW COLUMNS FROM `q_admin_tools`.`author`;
SHOW FULL COLUMNS FROM `q_admin_tools`.`sale` LIKE '%a%';
SHOW INDEX FROM `q_admin_tools`.`sale` WHERE Key_name = 'PRIMARY';
SELECT action_order, event_object_table, trigger_name, event_manipulation, event_object_schema, action_statement, action_timing FROM information_schema.triggers WHERE BINARY event_object_schema = 'q_admin_tools' AND BINARY event_object_table = 'book' ORDER BY event_object_table;
SELECT * FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA = 'nothing';
SELECT * FROM information_schema.CHECK_CONSTRAINTS WHERE CONSTRAINT_SCHEMA = 'q_admin_tools';
EXPLAIN SELECT * FROM author;
EXPLAIN SELECT * FROM author WHERE id = 2;
EXPLAIN FORMAT=JSON SELECT 1;
SELECT CONNECTION_ID() > 0, CURRENT_USER(), SUBSTRING_INDEX(USER(), '@', 1), SCHEMA();
-- Adminer
SELECT ENGINE, SUPPORT IN ('YES', 'DEFAULT') FROM information_schema.ENGINES WHERE ENGINE = 'InnoDB';
SELECT TABLE_NAME AS Name, ENGINE AS Engine, TABLE_COMMENT AS Comment FROM information_schema.TABLES WHERE TABLE_SCHEMA = DATABASE() ORDER BY Name;
SELECT CONSTRAINT_NAME, CHECK_CLAUSE FROM information_schema.CHECK_CONSTRAINTS WHERE CONSTRAINT_SCHEMA = DATABASE() ORDER BY 1;
SHOW TRIGGERS LIKE 'book';
SELECT * FROM information_schema.EVENTS WHERE EVENT_SCHEMA = 'nothing';
SELECT SUM(data_length + index_length) >= 0 FROM information_schema.tables WHERE table_schema = DATABASE();
SHOW CHARACTER SET LIKE 'utf8mb4';
SHOW COLLATION WHERE Charset = 'latin1';
SELECT User, Host FROM mysql.user WHERE User LIKE 'mysql.%' ORDER BY 1, 2;
SELECT Host, Db, User FROM mysql.db WHERE User LIKE 'mysql.%' ORDER BY 1, 2;
SELECT User, Db, Table_name, Table_priv FROM mysql.tables_priv WHERE User LIKE 'mysql.%' ORDER BY 1, 2;
SELECT User, plugin, account_locked, password_expired, authentication_string FROM mysql.user WHERE User = 'mysql.sys';
SHOW CREATE USER 'mysql.sys'@localhost;
SELECT DISTINCT GRANTEE FROM information_schema.USER_PRIVILEGES WHERE GRANTEE LIKE '\'mysql.%' ORDER BY 1;
SELECT table_schema, table_name, definer FROM information_schema.views v WHERE table_schema = 'sys' AND NOT EXISTS (SELECT 1 FROM mysql.user u WHERE CONCAT(u.user, '@', u.host) = v.definer);
CREATE USER 'mysql.session'@localhost;
-- DBeaver, DataGrip
SELECT DISTINCT A.REFERENCED_TABLE_SCHEMA AS PKTABLE_CAT, NULL AS PKTABLE_SCHEM, A.REFERENCED_TABLE_NAME AS PKTABLE_NAME, A.REFERENCED_COLUMN_NAME AS PKCOLUMN_NAME, A.TABLE_SCHEMA AS FKTABLE_CAT, A.TABLE_NAME AS FKTABLE_NAME, A.COLUMN_NAME AS FKCOLUMN_NAME, A.ORDINAL_POSITION AS KEY_SEQ, A.CONSTRAINT_NAME AS FK_NAME, 7 AS DEFERRABILITY FROM INFORMATION_SCHEMA.KEY_COLUMN_USAGE A JOIN INFORMATION_SCHEMA.TABLE_CONSTRAINTS B USING (TABLE_SCHEMA, TABLE_NAME, CONSTRAINT_NAME) WHERE B.CONSTRAINT_TYPE = 'FOREIGN KEY' AND A.TABLE_SCHEMA = 'q_admin_tools' ORDER BY 1, 3, 8;
SELECT @@session.auto_increment_increment AS auto_increment_increment, @@character_set_client AS character_set_client, @@character_set_connection AS character_set_connection, @@character_set_results AS character_set_results, @@character_set_server AS character_set_server, @@collation_server AS collation_server, @@collation_connection AS collation_connection, @@init_connect AS init_connect, @@interactive_timeout AS interactive_timeout, @@lower_case_table_names AS lower_case_table_names, @@max_allowed_packet > 0 AS max_allowed_packet, @@net_write_timeout AS net_write_timeout, @@performance_schema AS performance_schema, @@sql_mode AS sql_mode, @@transaction_isolation AS transaction_isolation, @@wait_timeout AS wait_timeout;
SELECT GRANTEE, PRIVILEGE_TYPE, IS_GRANTABLE FROM information_schema.SCHEMA_PRIVILEGES WHERE TABLE_SCHEMA = 'sys';
SELECT name, type, comment FROM mysql.proc;
SELECT rolname FROM mysql.roles_nothing;
SELECT TABLE_CATALOG, TABLE_SCHEMA, TABLE_NAME, VIEW_DEFINITION IS NOT NULL, CHECK_OPTION, IS_UPDATABLE, SECURITY_TYPE FROM information_schema.VIEWS WHERE TABLE_SCHEMA = 'q_admin_tools';
SELECT * FROM information_schema.VIEW_TABLE_USAGE WHERE VIEW_SCHEMA = 'q_admin_tools' ORDER BY VIEW_NAME, TABLE_NAME;
SELECT COLUMN_NAME, IS_NULLABLE, COLUMN_DEFAULT, COLUMN_TYPE, EXTRA FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = 'mysql' AND TABLE_NAME = 'db' ORDER BY ORDINAL_POSITION;
-- mydumper, mysqldump, mysqlpump
SHOW MASTER STATUS;
SELECT @@gtid_mode, @@enforce_gtid_consistency, @@gtid_executed, @@global.gtid_purged;
SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ;
START TRANSACTION /*!40108 WITH CONSISTENT SNAPSHOT */;
SELECT COLUMN_NAME, EXTRA FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = 'q_admin_tools' AND TABLE_NAME = 'book' AND extra LIKE '%GENERATED%' AND extra NOT LIKE '%DEFAULT_GENERATED%' ORDER BY ORDINAL_POSITION;
SELECT `COLUMN_NAME` FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = 'q_admin_tools' AND TABLE_NAME = 'author' AND COLUMN_KEY = 'PRI';
SELECT /*!40001 SQL_NO_CACHE */ MIN(`id`), MAX(`id`) FROM `q_admin_tools`.`author`;
SELECT /*!40001 SQL_NO_CACHE */ LEFT(MIN(`id`), 4), LEFT(MAX(`id`), 4) FROM `author`;
SAVEPOINT sp;
SHOW FIELDS FROM `book`;
ROLLBACK TO SAVEPOINT sp;
RELEASE SAVEPOINT sp;
COMMIT;
SHOW PACKAGE STATUS;
SELECT LOGFILE_GROUP_NAME, FILE_NAME, TOTAL_EXTENTS, INITIAL_SIZE, ENGINE, EXTRA FROM INFORMATION_SCHEMA.FILES WHERE FILE_TYPE = 'UNDO LOG' AND FILE_NAME IS NOT NULL AND LOGFILE_GROUP_NAME IS NOT NULL;
SELECT COLUMN_NAME, JSON_EXTRACT(HISTOGRAM, '$."number-of-buckets-specified"') FROM information_schema.COLUMN_STATISTICS WHERE SCHEMA_NAME = 'q_admin_tools' AND TABLE_NAME = 'author';
-- mysqld_exporter, PMM, Datadog, Zabbix, Telegraf, Percona's templates
-- quiet
SHOW GLOBAL STATUS;
-- quiet
SHOW GLOBAL VARIABLES;
SELECT COUNT(*) FROM information_schema.processlist WHERE COMMAND = 'Binlog Dump';
SELECT user, SUBSTRING_INDEX(host, ':', 1) AS host, COALESCE(command, '') AS command, COALESCE(state, '') AS state, COUNT(*) > 0 AS processes, SUM(time) >= 0 AS seconds FROM information_schema.processlist WHERE ID = CONNECTION_ID() GROUP BY user, host, command, state;
SELECT TABLE_SCHEMA, COUNT(*) FROM information_schema.TABLES WHERE TABLE_SCHEMA = 'q_admin_tools' GROUP BY TABLE_SCHEMA;
SELECT table_schema, IFNULL(SUM(data_length + index_length) / 1024 / 1024, 0) > 0 AS total_mb FROM information_schema.tables WHERE table_schema = 'q_admin_tools' GROUP BY table_schema;
SELECT EVENT_NAME, COUNT_STAR >= 0, SUM_TIMER_WAIT >= 0 FROM performance_schema.events_waits_summary_global_by_event_name WHERE EVENT_NAME = 'nothing';
SELECT FILE_NAME, EVENT_NAME, COUNT_READ, COUNT_WRITE, SUM_NUMBER_OF_BYTES_READ, SUM_NUMBER_OF_BYTES_WRITE FROM performance_schema.file_summary_by_instance WHERE FILE_NAME = 'nothing';
SELECT OBJECT_SCHEMA, OBJECT_NAME, COUNT_READ_NORMAL, COUNT_READ_WITH_SHARED_LOCKS, COUNT_WRITE_NORMAL, SUM_TIMER_READ_NORMAL FROM performance_schema.table_lock_waits_summary_by_table WHERE OBJECT_SCHEMA = 'nothing';
SELECT CHANNEL_NAME, SERVICE_STATE FROM performance_schema.replication_applier_status_by_worker;
SELECT * FROM performance_schema.replication_group_member_stats;
SELECT CONVERT(SCHEMA_NAME USING utf8), ROUND((SUM(SUM_TIMER_WAIT) / SUM(COUNT_STAR)) / 1000000) > 0 AS avg_us FROM performance_schema.events_statements_summary_by_digest WHERE SCHEMA_NAME = 'q_admin_tools' GROUP BY SCHEMA_NAME;
SELECT NAME, ENABLED FROM performance_schema.setup_consumers WHERE NAME <> 'events_statements_history_long' ORDER BY NAME;
UPDATE performance_schema.setup_consumers SET ENABLED = 'YES' WHERE NAME IN ('events_statements_current', 'events_statements_history');
-- quiet
UPDATE performance_schema.setup_consumers SET ENABLED = 'YES' WHERE NAME = 'events_statements_history_long';
UPDATE performance_schema.setup_consumers SET ENABLED = 'NO' WHERE NAME = 'events_statements_history_long';
SELECT * FROM performance_schema.setup_actors;
SELECT variable_name, variable_value > 0 FROM performance_schema.global_status WHERE variable_name IN ('Uptime', 'Threads_running', 'Queries') ORDER BY 1;
SELECT t.THREAD_ID > 0, t.NAME, t.TYPE, t.PROCESSLIST_USER, t.PROCESSLIST_DB, t.CONNECTION_TYPE, t.RESOURCE_GROUP FROM performance_schema.threads t WHERE t.PROCESSLIST_ID = CONNECTION_ID();
SELECT digest_text, count_star FROM performance_schema.events_statements_summary_by_digest WHERE digest = 'nothing';
SELECT SUM(IF(state = 'ON', 1, 0)) FROM (SELECT 'ON' AS state UNION ALL SELECT 'OFF') x;
SELECT @@datadir IS NOT NULL, @@hostname IS NOT NULL, @@server_uuid IS NOT NULL, @@innodb_buffer_pool_instances > 0, @@innodb_page_size;
SELECT * FROM sys.version WHERE sys_version = 'nothing';
SELECT sys.format_bytes(1234567), sys.format_time(1234567890), sys.quote_identifier('a`b'), sys.extract_schema_from_file_name('/a/b/c.ibd'), sys.ps_is_account_enabled('localhost', 'x');
SELECT table_schema, table_name, non_unique FROM sys.x$schema_flattened_keys WHERE table_schema = 'q_admin_tools' ORDER BY 1, 2, index_name;
SELECT user, statements > 0, file_ios >= 0 FROM sys.user_summary WHERE user = 'admin';
SELECT VARIABLE_VALUE FROM performance_schema.session_status WHERE VARIABLE_NAME = 'Ssl_cipher';
SET PROFILING = 1;
-- quiet
SHOW PROFILES;
SHOW WARNINGS;
SET PROFILING = 0;
SHOW PROCEDURE CODE raise_prices;
SET PASSWORD FOR nobody_at_all = 'x';
ALTER USER nobody_at_all IDENTIFIED BY 'x';
