-- MySQL Workbench: server status, query statistics, performance reports, schema inspector
SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ;
SHOW SESSION VARIABLES LIKE 'lower_case_table_names';
SHOW SESSION VARIABLES LIKE 'sql_mode';
SHOW SESSION VARIABLES LIKE 'version_compile_os';
SELECT current_user() IS NOT NULL;
SHOW GLOBAL VARIABLES LIKE 'performance_schema';
SELECT @@performance_schema, @@global.local_infile IS NOT NULL, @@version_comment IS NOT NULL;
SHOW FULL TABLES FROM `q_gui_workbench`;
SHOW FULL COLUMNS FROM `q_gui_workbench`.`author`;
SHOW FULL COLUMNS FROM `q_gui_workbench`.`book`;
SHOW FULL COLUMNS FROM `q_gui_workbench`.`bestseller`;
SELECT COUNT(*) FROM performance_schema.threads WHERE processlist_id = CONNECTION_ID();
SELECT thread_id IS NOT NULL, name, type, processlist_user, processlist_db, processlist_command, instrumented, history, connection_type FROM performance_schema.threads WHERE processlist_id = CONNECTION_ID();
SELECT pl.*,ess.PROCESSLIST_ID FROM (SELECT 1 AS one) pl LEFT JOIN performance_schema.session_connect_attrs ess ON ess.processlist_id = 0;
SELECT attr_name, attr_value FROM performance_schema.session_connect_attrs WHERE processlist_id = CONNECTION_ID() AND attr_name IN ('_client_name', 'program_name');
SELECT st.event_name, st.sql_text, st.digest_text, st.current_schema, st.rows_sent, st.no_index_used, st.errors, st.mysql_errno, st.nesting_event_type FROM performance_schema.events_statements_current st JOIN performance_schema.threads thr ON thr.thread_id = st.thread_id WHERE thr.processlist_id = CONNECTION_ID();
SELECT name, enabled FROM performance_schema.setup_consumers ORDER BY name;
SELECT * FROM performance_schema.setup_actors;
SELECT * FROM performance_schema.setup_objects ORDER BY object_type, object_schema;
SELECT COUNT(*) > 100, SUM(enabled = 'YES') > 100 FROM performance_schema.setup_instruments;
SELECT name, enabled, timed FROM performance_schema.setup_instruments WHERE name IN ('statement/sql/select', 'wait/io/table/sql/handler', 'wait/lock/metadata/sql/mdl');
UPDATE performance_schema.setup_consumers SET enabled = 'YES' WHERE name = 'events_statements_history_long';
UPDATE performance_schema.setup_instruments SET enabled = 'YES', timed = 'YES' WHERE name LIKE 'statement/%';
UPDATE performance_schema.threads SET instrumented = 'YES' WHERE processlist_id = CONNECTION_ID();
SELECT sys.ps_is_instrument_default_enabled('statement/sql/select');
SELECT sys.ps_thread_id(CONNECTION_ID()) IS NOT NULL;
SELECT sys.format_bytes(2048), sys.format_time(3501), sys.quote_identifier('a`b'), sys.version_major(), sys.version_minor(), sys.format_statement('select 1');
SELECT FORMAT_BYTES(2048), FORMAT_PICO_TIME(3501), PS_CURRENT_THREAD_ID() IS NOT NULL, PS_THREAD_ID(CONNECTION_ID()) IS NOT NULL;
SHOW PROCEDURE STATUS WHERE Db = 'nobody';
SHOW INDEX FROM `q_gui_workbench`.`book`;
SHOW GLOBAL STATUS LIKE 'Com_select_nothing';
-- shape
SHOW ENGINE INNODB STATUS;
-- shape
SHOW PRIVILEGES;
-- shape
SHOW BINARY LOGS;
SHOW MASTER STATUS;
SHOW SLAVE STATUS;
SHOW REPLICA STATUS;
SHOW SLAVE HOSTS;
SHOW REPLICAS;
SHOW BINLOG EVENTS;
EXPLAIN FORMAT=TREE SELECT 1;
SHOW TABLE STATUS FROM `q_gui_workbench` LIKE 'bestseller';
-- shape
SELECT * FROM sys.version;
SELECT * FROM sys.schema_object_overview WHERE db = 'q_gui_workbench';
SELECT * FROM sys.schema_redundant_indexes WHERE table_schema = 'q_gui_workbench';
SELECT table_schema, table_name, column_name, data_type, column_type, is_signed, is_unsigned, max_value, auto_increment FROM sys.schema_auto_increment_columns WHERE table_schema = 'q_gui_workbench';
SELECT table_name, rows_fetched, rows_inserted, rows_updated, rows_deleted FROM sys.schema_table_statistics WHERE table_schema = 'q_gui_workbench' AND table_name = 'author';
SELECT object_schema, object_name, index_name FROM sys.schema_unused_indexes WHERE object_schema = 'q_gui_workbench' ORDER BY 3;
SELECT query, db, exec_count, rows_sent, full_scan FROM sys.statement_analysis WHERE db = 'q_gui_workbench' AND query LIKE 'SHOW FULL COLUMNS%';
SELECT Variable_name, Variable_value, Type, Enabled FROM sys.metrics WHERE Variable_name = 'threads_connected';
SELECT * FROM sys.sys_config ORDER BY variable LIMIT 3;
-- shape
SELECT * FROM sys.innodb_lock_waits;
SELECT user, db, command, current_statement FROM sys.session WHERE conn_id = CONNECTION_ID();
