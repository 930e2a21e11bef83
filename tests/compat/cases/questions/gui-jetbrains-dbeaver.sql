-- DataGrip, DBeaver, TablePlus, Sequel Ace: introspection
select database(), schema(), left(user(),instr(concat(user(),'@'),'@')-1) = '' as none_;
SELECT @@session.auto_increment_increment AS auto_increment_increment, @@character_set_client AS character_set_client, @@character_set_connection AS character_set_connection, @@character_set_results AS character_set_results, @@character_set_server AS character_set_server, @@collation_server AS collation_server, @@collation_connection AS collation_connection, @@init_connect AS init_connect, @@interactive_timeout AS interactive_timeout, @@lower_case_table_names AS lower_case_table_names, @@max_allowed_packet AS max_allowed_packet, @@net_write_timeout AS net_write_timeout, @@performance_schema AS performance_schema, @@sql_mode AS sql_mode, @@time_zone AS time_zone, @@transaction_isolation AS transaction_isolation, @@wait_timeout AS wait_timeout;
select table_name, table_type, table_comment, engine, table_collation, create_options from information_schema.tables where table_schema = 'q_gui_jetbrains_dbeaver' order by table_name;
select ordinal_position, column_name, column_type, column_default, generation_expression, table_name, column_comment, is_nullable, extra, collation_name from information_schema.columns where table_schema = 'q_gui_jetbrains_dbeaver' order by table_name, ordinal_position;
select table_name, auto_increment from information_schema.tables where table_schema = 'q_gui_jetbrains_dbeaver' and auto_increment is not null order by 1;
select table_name, index_name, index_comment, index_type, non_unique, column_name, sub_part, collation, expression, is_visible from information_schema.statistics where table_schema = 'q_gui_jetbrains_dbeaver' and index_schema = 'q_gui_jetbrains_dbeaver' order by index_schema, table_name, index_name, index_type, seq_in_index;
select c.constraint_name, c.table_name, c.column_name, c.referenced_table_schema, c.referenced_table_name, c.referenced_column_name, r.update_rule, r.delete_rule from information_schema.key_column_usage c left join information_schema.referential_constraints r on r.constraint_schema = c.constraint_schema and r.constraint_name = c.constraint_name where c.table_schema = 'q_gui_jetbrains_dbeaver' order by c.table_name, c.constraint_name, c.ordinal_position;
select tc.table_name, cc.constraint_name, cc.check_clause, tc.enforced from information_schema.check_constraints cc join information_schema.table_constraints tc using (constraint_schema, constraint_name) where constraint_schema = 'q_gui_jetbrains_dbeaver';
select partition_name, partition_method, partition_expression, partition_description, partition_ordinal_position, subpartition_name, table_name from information_schema.partitions where table_schema = 'q_gui_jetbrains_dbeaver' and partition_name is not null order by partition_ordinal_position;
select trigger_name, event_object_table, event_manipulation, action_timing, action_order, action_statement, sql_mode, character_set_client, collation_connection, database_collation, definer from information_schema.triggers where trigger_schema = 'q_gui_jetbrains_dbeaver';
select event_name, event_comment, definer, event_type = 'RECURRING', interval_value, interval_field, cast(coalesce(starts, execute_at) as char), cast(ends as char), status, on_completion, event_definition from information_schema.events where event_schema = 'q_gui_jetbrains_dbeaver';
select routine_name, routine_type, routine_definition, routine_comment, dtd_identifier, definer, is_deterministic, sql_data_access, security_type, sql_mode from information_schema.routines where routine_schema = 'q_gui_jetbrains_dbeaver' order by 1;
select specific_name, ordinal_position, parameter_name, parameter_mode, dtd_identifier, data_type, character_maximum_length, numeric_precision, routine_type from information_schema.parameters where specific_schema = 'q_gui_jetbrains_dbeaver' order by specific_name, ordinal_position;
select table_name, view_definition, check_option, is_updatable, definer, security_type, character_set_client, collation_connection from information_schema.views where table_schema = 'q_gui_jetbrains_dbeaver' order by 1;
select grantee, table_catalog, privilege_type, is_grantable from information_schema.user_privileges where grantee like '\'nobody%';
select grantee, table_schema, privilege_type, is_grantable from information_schema.schema_privileges where table_schema = 'q_gui_jetbrains_dbeaver';
-- shape
select Host, User, plugin from mysql.user;
-- shape
select * from mysql.user;
-- shape
select * from mysql.db;
-- shape
select * from mysql.tables_priv;
-- shape
select * from mysql.columns_priv;
-- shape
select * from mysql.procs_priv;
-- shape
-- quiet
select * from mysql.proxies_priv;
-- shape
select * from mysql.func;
-- shape
select * from mysql.time_zone_name;
-- shape
select * from mysql.general_log;
-- shape
select * from mysql.slow_log;
select * from information_schema.tables where table_schema = 'information_schema' and table_name = 'TABLES';
select table_name, table_type from information_schema.tables where table_schema = 'information_schema' and table_name not in ('REPLICA_HOST_STATUS', 'AURORA_FORWARDING_PROCESSLIST') order by table_name;
select column_name, data_type, column_type, is_nullable, column_default, character_set_name from information_schema.columns where table_schema = 'information_schema' and table_name = 'COLUMNS' order by ordinal_position;
select * from information_schema.schemata where schema_name in ('mysql', 'information_schema', 'sys', 'performance_schema', 'q_gui_jetbrains_dbeaver') order by schema_name;
-- sorted
SHOW DATABASES LIKE '%_schema';
SHOW FULL TABLES FROM information_schema LIKE 'TABLE%';
SHOW CREATE DATABASE `q_gui_jetbrains_dbeaver`;
SHOW CREATE DATABASE IF NOT EXISTS `q_gui_jetbrains_dbeaver`;
SELECT st.*, t.TABLE_ROWS > 0 FROM information_schema.st_geometry_columns st JOIN information_schema.tables t USING (table_schema, table_name);
SHOW FULL PROCESSLIST LIKE 'x';
SHOW TRIGGERS LIKE 'book';
SHOW EVENTS LIKE 'nothing';
EXPLAIN EXTENDED SELECT 1;
EXPLAIN FORMAT=JSON SELECT 1;
DESCRIBE book;
DESC author 'na%';
SHOW COLUMNS IN book FROM q_gui_jetbrains_dbeaver WHERE `Key` = 'MUL';
SHOW KEYS FROM sale WHERE Key_name = 'PRIMARY';
SELECT version() like '8.0.%', @@version_compile_machine, @@hostname is not null;
