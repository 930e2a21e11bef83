-- Rails, Django, Laravel, Doctrine, Entity Framework, Prisma, drizzle, Atlas, Skeema, Flyway, Liquibase, Alembic, gh-ost: introspection
SELECT @@max_allowed_packet, @@sql_mode, @@foreign_key_checks, @@lower_case_table_names;
SET @@SESSION.sql_mode = CONCAT(@@sql_mode, ',STRICT_ALL_TABLES,NO_AUTO_VALUE_ON_ZERO'), @@SESSION.sql_auto_is_null = 0, @@SESSION.wait_timeout = 2147483;
SELECT @@sql_mode;
SET @@SESSION.sql_mode = DEFAULT;
SELECT fk.referenced_table_name AS 'to_table', fk.referenced_column_name AS 'primary_key', fk.column_name AS 'column', fk.constraint_name AS 'name', fk.ordinal_position AS 'position', rc.update_rule AS 'on_update', rc.delete_rule AS 'on_delete' FROM information_schema.referential_constraints rc JOIN information_schema.key_column_usage fk USING (constraint_schema, constraint_name) WHERE fk.referenced_column_name IS NOT NULL AND fk.table_schema = database() AND fk.table_name = 'book' AND rc.constraint_schema = database() AND rc.table_name = 'book';
SELECT cc.constraint_name AS 'name', cc.check_clause AS 'expression' FROM information_schema.check_constraints cc JOIN information_schema.table_constraints tc USING (constraint_schema, constraint_name) WHERE tc.table_schema = database() AND tc.table_name = 'book' AND cc.constraint_schema = database();
SELECT column_name FROM information_schema.statistics WHERE index_name = 'PRIMARY' AND table_schema = database() AND table_name = 'sale' ORDER BY seq_in_index;
SELECT table_name FROM (SELECT * FROM information_schema.tables WHERE table_schema = database()) _subquery WHERE _subquery.table_type = 'BASE TABLE' ORDER BY 1;
SELECT table_comment FROM information_schema.tables WHERE table_schema = database() AND table_name = 'author';
SELECT GET_LOCK('3421312', 0);
SELECT RELEASE_LOCK('3421312');
SELECT generation_expression FROM information_schema.columns WHERE table_schema = database() AND table_name = 'book' AND column_name = 'short_';
select table_name as `name`, (data_length + index_length) > 0 as `size`, table_comment as `comment`, engine as `engine`, table_collation as `collation` from information_schema.tables where table_schema = 'q_migrations' and table_type in ('BASE TABLE', 'SYSTEM VERSIONED') order by table_name;
select column_name as `name`, data_type as `type_name`, column_type as `type`, collation_name as `collation`, is_nullable as `nullable`, column_default as `default`, column_comment as `comment`, generation_expression as `expression`, extra as `extra` from information_schema.columns where table_schema = 'q_migrations' and table_name = 'book' order by ordinal_position asc;
select index_name as `name`, group_concat(column_name order by seq_in_index) as `columns`, index_type as `type`, not non_unique as `unique` from information_schema.statistics where table_schema = 'q_migrations' and table_name = 'book' group by index_name, index_type, non_unique;
select kc.constraint_name as `name`, group_concat(kc.column_name order by kc.ordinal_position) as `columns`, kc.referenced_table_schema as `foreign_schema`, kc.referenced_table_name as `foreign_table`, group_concat(kc.referenced_column_name order by kc.ordinal_position) as `foreign_columns`, rc.update_rule as `on_update`, rc.delete_rule as `on_delete` from information_schema.key_column_usage kc join information_schema.referential_constraints rc on kc.constraint_schema = rc.constraint_schema and kc.constraint_name = rc.constraint_name where kc.table_schema = 'q_migrations' and kc.table_name = 'book' and kc.referenced_table_name is not null group by kc.constraint_name, kc.referenced_table_schema, kc.referenced_table_name, rc.update_rule, rc.delete_rule;
SELECT DISTINCT BINARY table_info.table_name AS table_name, table_info.create_options AS create_options, table_info.table_comment AS table_comment FROM information_schema.tables AS table_info JOIN information_schema.columns AS column_info ON BINARY column_info.table_name = BINARY table_info.table_name WHERE table_info.table_schema = 'q_migrations' AND column_info.table_schema = 'q_migrations' AND table_info.table_type = 'BASE TABLE' ORDER BY BINARY table_info.table_name;
SELECT column_name column_name, data_type data_type, column_type full_data_type, character_maximum_length character_maximum_length, numeric_precision numeric_precision, numeric_scale numeric_scale, datetime_precision datetime_precision, column_default column_default, is_nullable is_nullable, extra extra, table_name table_name, IF(column_comment = '', NULL, column_comment) AS column_comment FROM information_schema.columns WHERE table_schema = 'q_migrations' ORDER BY table_name, ordinal_position;
SELECT DISTINCT index_name AS index_name, non_unique AS non_unique, Binary column_name AS column_name, seq_in_index AS seq_in_index, Binary table_name AS table_name, sub_part AS partial, Binary collation AS column_order, CASE index_type WHEN 'FULLTEXT' THEN true ELSE false END AS is_fulltext FROM INFORMATION_SCHEMA.STATISTICS WHERE table_schema = 'q_migrations' ORDER BY BINARY table_name, BINARY index_name, seq_in_index;
select * from information_schema.columns where table_schema = 'q_migrations' and table_name != '__drizzle_migrations' and table_name = 'sale' order by table_name, ordinal_position;
SELECT * FROM INFORMATION_SCHEMA.TABLES t LEFT JOIN INFORMATION_SCHEMA.VIEWS v USING (table_schema, table_name) WHERE t.table_schema = 'q_migrations' AND t.table_name = 'plain';
SELECT @@version LIKE '8.0.%', @@collation_server, @@character_set_server, @@lower_case_table_names;
SELECT `SCHEMA_NAME` AS `schema_name`, `DEFAULT_CHARACTER_SET_NAME` AS `default_charset`, `DEFAULT_COLLATION_NAME` AS `default_collate` from `INFORMATION_SCHEMA`.`SCHEMATA` WHERE `SCHEMA_NAME` = 'q_migrations';
SELECT `t1`.`TABLE_SCHEMA`, `t1`.`TABLE_NAME`, `t2`.`CHARACTER_SET_NAME`, `t1`.`TABLE_COLLATION`, `t1`.`AUTO_INCREMENT`, `t1`.`TABLE_COMMENT`, `t1`.`CREATE_OPTIONS`, `t1`.`ENGINE` FROM `INFORMATION_SCHEMA`.`TABLES` AS `t1` LEFT JOIN `INFORMATION_SCHEMA`.`COLLATIONS` AS `t2` ON `t1`.`TABLE_COLLATION` = `t2`.`COLLATION_NAME` WHERE `TABLE_SCHEMA` IN ('q_migrations') AND `TABLE_TYPE` = 'BASE TABLE' ORDER BY `TABLE_SCHEMA`, `TABLE_NAME`;
SELECT `TABLE_NAME`, `INDEX_NAME`, `COLUMN_NAME`, `INDEX_TYPE`, `NON_UNIQUE`, `SEQ_IN_INDEX`, `COLLATION` = 'D' AS `DESC`, `INDEX_COMMENT`, `SUB_PART`, `EXPRESSION` FROM `INFORMATION_SCHEMA`.`STATISTICS` WHERE `TABLE_SCHEMA` = 'q_migrations' ORDER BY `TABLE_NAME`, `INDEX_NAME`, `SEQ_IN_INDEX`;
SHOW CREATE TABLE author;
SHOW CREATE TABLE book;
SHOW CREATE TABLE sale;
-- quiet
SHOW CREATE TABLE information_schema.TABLES;
SHOW VARIABLES LIKE 'collation_database';
-- shape
SHOW GRANTS FOR CURRENT_USER();
SELECT VARIABLE_VALUE FROM performance_schema.user_variables_by_thread WHERE VARIABLE_NAME = 'flyway_nothing';
SELECT COUNT(*) FROM information_schema.innodb_trx WHERE trx_mysql_thread_id = CONNECTION_ID();
-- shape
SELECT object_schema, object_name, lock_type FROM performance_schema.metadata_locks WHERE object_schema = 'q_migrations' AND owner_thread_id != 0;
SELECT EXISTS(SELECT 1 FROM INFORMATION_SCHEMA.TABLES WHERE TABLE_SCHEMA = 'q_migrations' AND TABLE_NAME = '__EFMigrationsHistory');
ALTER TABLE author ADD COLUMN isni varchar(16) NOT NULL DEFAULT '' AFTER name, ALGORITHM=INSTANT;
-- quiet
ALTER TABLE book ADD COLUMN isbn varchar(13) NOT NULL DEFAULT '' AFTER title;
ALTER TABLE book ADD INDEX by_isbn (isbn), ALGORITHM=INPLACE, LOCK=NONE;
ALTER TABLE book MODIFY price decimal(9,2) NOT NULL, ALGORITHM=INPLACE;
ALTER TABLE book ALTER COLUMN price SET DEFAULT 1.5, RENAME COLUMN isbn TO isbn13, RENAME INDEX by_isbn TO by_isbn13, ALTER INDEX by_title INVISIBLE;
ALTER TABLE book DROP CHECK sane, ADD CONSTRAINT price_sane CHECK (price > 0) NOT ENFORCED;
ALTER TABLE book ADD at_once char(36) DEFAULT (UUID());
ALTER TABLE book ADD moment datetime DEFAULT (NOW()), ADD n int DEFAULT (RAND() * 10);
CREATE TABLE with_random (id int PRIMARY KEY, u char(36) DEFAULT (UUID()), r double DEFAULT (RAND()));
ALTER TABLE with_random ALTER u SET DEFAULT (UUID()), MODIFY r double DEFAULT (RAND() + 1);
SHOW CREATE TABLE with_random;
SHOW CREATE TABLE book;
CREATE TABLE flyway_schema_history (installed_rank INT NOT NULL, version VARCHAR(50), description VARCHAR(200) NOT NULL, type VARCHAR(20) NOT NULL, script VARCHAR(1000) NOT NULL, checksum INT, installed_by VARCHAR(100) NOT NULL, installed_on TIMESTAMP NOT NULL DEFAULT CURRENT_TIMESTAMP, execution_time INT NOT NULL, success BOOL NOT NULL, CONSTRAINT flyway_schema_history_pk PRIMARY KEY (installed_rank)) ENGINE=InnoDB;
CREATE INDEX flyway_schema_history_s_idx ON flyway_schema_history (success);
SHOW CREATE TABLE flyway_schema_history;
SHOW GLOBAL VARIABLES LIKE 'log_bin';
SHOW GLOBAL VARIABLES LIKE 'binlog_format';
select @@global.binlog_row_image, @@global.log_slave_updates, @@global.port > 0;
