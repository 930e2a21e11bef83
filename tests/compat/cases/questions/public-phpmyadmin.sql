-- phpMyAdmin: may this user grant, the list of databases, a page of rows
-- source: actiontech/dble#1239
SET collation_connection = 'utf8mb4_unicode_ci';
SELECT MAX(grants) AS may_grant FROM (SELECT grantee, is_grantable = 'YES' AS grants FROM information_schema.user_privileges UNION SELECT grantee, is_grantable = 'YES' FROM information_schema.schema_privileges UNION SELECT grantee, is_grantable = 'YES' FROM information_schema.table_privileges UNION SELECT grantee, is_grantable = 'YES' FROM information_schema.column_privileges) every_level WHERE SUBSTRING_INDEX(grantee, '@', 1) = (SELECT QUOTE(SUBSTRING_INDEX(CURRENT_USER(), '@', 1)));
-- shape
SELECT DISTINCT `User` FROM `mysql`.`user` LIMIT 1;
SELECT s.schema_name FROM information_schema.schemata s JOIN (SELECT DISTINCT SUBSTRING_INDEX(schema_name, '_', 1) AS stem FROM information_schema.schemata ORDER BY stem LIMIT 500) stems ON s.schema_name = stem OR s.schema_name LIKE CONCAT(stem, '\_%') WHERE s.schema_name = 'q_public_phpmyadmin';
SHOW TABLES FROM `q_public_phpmyadmin` LIKE 'bo\_k';
-- shape
SELECT t.*, t.table_name AS `Name`, t.table_rows AS `Rows` FROM information_schema.tables t WHERE t.table_schema COLLATE utf8_bin = 'q_public_phpmyadmin' ORDER BY `Name`;
SELECT `id`, `title` FROM `book` ORDER BY `book`.`price` DESC LIMIT 0, 25;
UPDATE `book` SET `title` = 'ß' WHERE `book`.`id` = 100;
SELECT `title`, HEX(`title`) FROM `book` WHERE CONVERT(`title` USING utf8) LIKE '%SS%' OR `id` = 100;
SHOW WARNINGS;
SHOW COUNT(*) WARNINGS;
ALTER TABLE `author` ADD `n` INT NOT NULL DEFAULT '0' AFTER `id`, ADD INDEX (`vat`);
-- quiet
ALTER TABLE `author` ORDER BY `vat`;
CHECK TABLE `author`, `book`;
