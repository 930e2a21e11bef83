-- The programs of `sys` and `mysql` that an Aurora MySQL has, as far as there is something for them to do.

CREATE PROCEDURE mysql.rds_kill(thread BIGINT) KILL CONNECTION thread

CREATE PROCEDURE mysql.rds_kill_query(thread BIGINT) KILL QUERY thread

CREATE PROCEDURE mysql.rds_show_configuration() READS SQL DATA SQL SECURITY DEFINER
SELECT name, value, description FROM mysql.rds_configuration

CREATE PROCEDURE mysql.rds_set_configuration(name VARCHAR(30), value INT) SQL SECURITY DEFINER BEGIN
  IF NOT name <=> 'binlog retention hours' THEN
    SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'Parameter name not recognized.';
  END IF;
  UPDATE mysql.rds_configuration AS setting SET setting.value = value;
END

CREATE PROCEDURE mysql.rds_set_external_source(host_name VARCHAR(255), host_port INT, user_name VARCHAR(32), user_password TEXT,
  log_file VARCHAR(512), log_position BIGINT, ssl_encryption INT) SQL SECURITY DEFINER
ALTER SYSTEM REPLICATION JSON_OBJECT('set_source', JSON_OBJECT(
  'connection', JSON_OBJECT('host', host_name, 'port', host_port, 'user', user_name, 'password', user_password,
    'tls', IF(ssl_encryption = 0, 'Disabled', 'Required')),
  'start', JSON_OBJECT('coordinates', JSON_OBJECT('file', log_file, 'position', log_position))))

CREATE PROCEDURE mysql.rds_set_external_source_with_auto_position(host_name VARCHAR(255), host_port INT, user_name VARCHAR(32), user_password TEXT,
  ssl_encryption INT) SQL SECURITY DEFINER
ALTER SYSTEM REPLICATION JSON_OBJECT('set_source', JSON_OBJECT(
  'connection', JSON_OBJECT('host', host_name, 'port', host_port, 'user', user_name, 'password', user_password,
    'tls', IF(ssl_encryption = 0, 'Disabled', 'Required')),
  'start', JSON_OBJECT('after_gtids', '')))

CREATE PROCEDURE mysql.rds_reset_external_source() SQL SECURITY DEFINER
ALTER SYSTEM REPLICATION JSON_QUOTE('reset')

CREATE PROCEDURE mysql.rds_start_replication() SQL SECURITY DEFINER
ALTER SYSTEM REPLICATION JSON_QUOTE('start')

CREATE PROCEDURE mysql.rds_stop_replication() SQL SECURITY DEFINER
ALTER SYSTEM REPLICATION JSON_QUOTE('stop')

CREATE PROCEDURE mysql.rds_skip_repl_error() SQL SECURITY DEFINER
ALTER SYSTEM REPLICATION JSON_QUOTE('skip_error')

CREATE PROCEDURE mysql.rds_gtid_purged(gtid_set LONGTEXT) SQL SECURITY DEFINER
ALTER SYSTEM REPLICATION JSON_OBJECT('set_applied_gtids', gtid_set)

CREATE PROCEDURE mysql.rds_set_read_only(mode INT) SQL SECURITY DEFINER
ALTER SYSTEM REPLICATION CONCAT('{"set_read_only": ', IF(mode = 0, 'false', 'true'), '}')

CREATE PROCEDURE mysql.rds_rotate_slow_log() RENAME TABLE mysql.slow_log TO mysql.slow_log_backup

CREATE PROCEDURE mysql.rds_rotate_general_log() RENAME TABLE mysql.general_log TO mysql.general_log_backup

CREATE FUNCTION sys.format_bytes(bytes TEXT) RETURNS TEXT DETERMINISTIC RETURN FORMAT_BYTES(bytes)

CREATE FUNCTION sys.format_time(picoseconds TEXT) RETURNS TEXT DETERMINISTIC
RETURN CASE WHEN picoseconds >= 604800000000000000 THEN CONCAT(ROUND(picoseconds / 604800000000000000, 2), ' w')
  WHEN picoseconds >= 86400000000000000 THEN CONCAT(ROUND(picoseconds / 86400000000000000, 2), ' d')
  WHEN picoseconds >= 3600000000000000 THEN CONCAT(ROUND(picoseconds / 3600000000000000, 2), ' h')
  WHEN picoseconds >= 60000000000000 THEN CONCAT(ROUND(picoseconds / 60000000000000, 2), ' m')
  WHEN picoseconds >= 1000000000000 THEN CONCAT(ROUND(picoseconds / 1000000000000, 2), ' s')
  WHEN picoseconds >= 1000000000 THEN CONCAT(ROUND(picoseconds / 1000000000, 2), ' ms')
  WHEN picoseconds >= 1000000 THEN CONCAT(ROUND(picoseconds / 1000000, 2), ' us')
  WHEN picoseconds >= 1000 THEN CONCAT(ROUND(picoseconds / 1000, 2), ' ns') ELSE CONCAT(picoseconds, ' ps') END

CREATE FUNCTION sys.format_path(in_path VARCHAR(512)) RETURNS VARCHAR(512) CHARSET utf8mb4 DETERMINISTIC RETURN in_path

CREATE FUNCTION sys.extract_schema_from_file_name(path VARCHAR(512)) RETURNS VARCHAR(64) DETERMINISTIC NO SQL
RETURN LEFT(SUBSTRING_INDEX(SUBSTRING_INDEX(REPLACE(path, '\\', '/'), '/', -2), '/', 1), 64)

CREATE FUNCTION sys.extract_table_from_file_name(path VARCHAR(512)) RETURNS VARCHAR(64) DETERMINISTIC NO SQL
RETURN LEFT(SUBSTRING_INDEX(REPLACE(SUBSTRING_INDEX(REPLACE(path, '\\', '/'), '/', -1), '@0024', '$'), '.', 1), 64)

CREATE FUNCTION sys.format_statement(statement LONGTEXT) RETURNS LONGTEXT DETERMINISTIC
RETURN IF(CHAR_LENGTH(statement) > 64, CONCAT(LEFT(REPLACE(statement, '\n', ' '), 30), ' ... ', RIGHT(REPLACE(statement, '\n', ' '), 30)), REPLACE(statement, '\n', ' '))

CREATE FUNCTION sys.quote_identifier(in_identifier TEXT) RETURNS TEXT DETERMINISTIC RETURN CONCAT('`', REPLACE(in_identifier, '`', '``'), '`')

CREATE FUNCTION sys.list_add(in_list TEXT, in_add_value TEXT) RETURNS TEXT DETERMINISTIC
RETURN IF(IFNULL(in_list, '') = '', in_add_value, CONCAT(TRIM(BOTH ',' FROM TRIM(in_list)), ',', in_add_value))

CREATE FUNCTION sys.list_drop(in_list TEXT, in_drop_value TEXT) RETURNS TEXT DETERMINISTIC
RETURN TRIM(BOTH ',' FROM REPLACE(CONCAT(',', REPLACE(in_list, ', ', ','), ','), CONCAT(',', in_drop_value, ','), ','))

CREATE FUNCTION sys.version_major() RETURNS TINYINT UNSIGNED NO SQL RETURN SUBSTRING_INDEX(SUBSTRING_INDEX(VERSION(), '-', 1), '.', 1)

CREATE FUNCTION sys.version_minor() RETURNS TINYINT UNSIGNED NO SQL RETURN SUBSTRING_INDEX(SUBSTRING_INDEX(SUBSTRING_INDEX(VERSION(), '-', 1), '.', 2), '.', -1)

CREATE FUNCTION sys.version_patch() RETURNS TINYINT UNSIGNED NO SQL RETURN SUBSTRING_INDEX(SUBSTRING_INDEX(VERSION(), '-', 1), '.', -1)

CREATE FUNCTION sys.ps_thread_id(in_connection_id BIGINT UNSIGNED) RETURNS BIGINT UNSIGNED READS SQL DATA RETURN PS_THREAD_ID(IFNULL(in_connection_id, CONNECTION_ID()))

CREATE FUNCTION sys.ps_thread_account(in_thread_id BIGINT UNSIGNED) RETURNS TEXT READS SQL DATA
RETURN (SELECT CONCAT(PROCESSLIST_USER, '@', PROCESSLIST_HOST) FROM performance_schema.threads WHERE THREAD_ID = in_thread_id)

CREATE FUNCTION sys.ps_is_consumer_enabled(in_consumer VARCHAR(64)) RETURNS ENUM('YES', 'NO') READS SQL DATA
RETURN (SELECT ENABLED FROM performance_schema.setup_consumers WHERE NAME = in_consumer)

CREATE FUNCTION sys.ps_is_instrument_default_enabled(in_instrument VARCHAR(128)) RETURNS ENUM('YES', 'NO') DETERMINISTIC
RETURN IF(in_instrument LIKE 'wait/synch/%' OR in_instrument LIKE 'stage/%' AND in_instrument NOT LIKE 'stage/innodb/%', 'NO', 'YES')

CREATE FUNCTION sys.ps_is_instrument_default_timed(in_instrument VARCHAR(128)) RETURNS ENUM('YES', 'NO') DETERMINISTIC
RETURN IF(in_instrument LIKE 'wait/synch/%' OR in_instrument LIKE 'stage/%' AND in_instrument NOT LIKE 'stage/innodb/%', 'NO', 'YES')

CREATE FUNCTION sys.ps_is_thread_instrumented(in_connection_id BIGINT UNSIGNED) RETURNS ENUM('YES', 'NO', 'UNKNOWN') READS SQL DATA
RETURN IFNULL((SELECT INSTRUMENTED FROM performance_schema.threads WHERE PROCESSLIST_ID = in_connection_id), 'UNKNOWN')

CREATE FUNCTION sys.ps_is_account_enabled(in_host VARCHAR(255), in_user VARCHAR(32)) RETURNS ENUM('YES', 'NO') READS SQL DATA RETURN 'YES'

CREATE FUNCTION sys.sys_get_config(in_variable_name VARCHAR(128), in_default_value VARCHAR(128)) RETURNS VARCHAR(128) READS SQL DATA
RETURN IFNULL((SELECT value FROM sys.sys_config WHERE variable = in_variable_name), in_default_value)

CREATE PROCEDURE sys.table_exists(IN in_db VARCHAR(64), IN in_table VARCHAR(64), OUT out_exists ENUM('', 'BASE TABLE', 'VIEW', 'TEMPORARY', 'SYSTEM VIEW'))
READS SQL DATA SET out_exists = IFNULL((SELECT MAX(TABLE_TYPE) FROM information_schema.tables WHERE TABLE_SCHEMA = in_db AND TABLE_NAME = in_table), '')

CREATE PROCEDURE sys.ps_setup_enable_consumer(IN consumer VARCHAR(128))
BEGIN
  UPDATE performance_schema.setup_consumers SET ENABLED = 'YES' WHERE NAME LIKE CONCAT('%', consumer, '%');
  SELECT CONCAT('Enabled ', ROW_COUNT(), ' consumer', IF(ROW_COUNT() = 1, '', 's')) AS summary;
END

CREATE PROCEDURE sys.ps_setup_disable_consumer(IN consumer VARCHAR(128))
BEGIN
  UPDATE performance_schema.setup_consumers SET ENABLED = 'NO' WHERE NAME LIKE CONCAT('%', consumer, '%');
  SELECT CONCAT('Disabled ', ROW_COUNT(), ' consumer', IF(ROW_COUNT() = 1, '', 's')) AS summary;
END

CREATE PROCEDURE sys.ps_setup_enable_instrument(IN in_pattern VARCHAR(128))
BEGIN
  UPDATE performance_schema.setup_instruments SET ENABLED = 'YES', TIMED = 'YES' WHERE NAME LIKE CONCAT('%', in_pattern, '%');
  SELECT CONCAT('Enabled ', ROW_COUNT(), ' instrument', IF(ROW_COUNT() = 1, '', 's')) AS summary;
END

CREATE PROCEDURE sys.ps_setup_disable_instrument(IN in_pattern VARCHAR(128))
BEGIN
  UPDATE performance_schema.setup_instruments SET ENABLED = 'NO', TIMED = 'NO' WHERE NAME LIKE CONCAT('%', in_pattern, '%');
  SELECT CONCAT('Disabled ', ROW_COUNT(), ' instrument', IF(ROW_COUNT() = 1, '', 's')) AS summary;
END

CREATE PROCEDURE sys.ps_truncate_all_tables(IN in_verbose BOOLEAN)
BEGIN
  TRUNCATE TABLE performance_schema.events_statements_summary_by_digest;
  TRUNCATE TABLE performance_schema.events_statements_summary_global_by_event_name;
  TRUNCATE TABLE performance_schema.events_statements_history;
  TRUNCATE TABLE performance_schema.events_statements_history_long;
  TRUNCATE TABLE performance_schema.table_io_waits_summary_by_table;
  SELECT 'Truncated 5 tables' AS summary;
END
