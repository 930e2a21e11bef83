-- The source database of test_mysql_import.py, for MySQL 8.0. @wide_rows is the number of 16 kB rows.
CREATE DATABASE copied_first;
CREATE TABLE copied_first.entries (id INT PRIMARY KEY);
CREATE DATABASE copied_last COLLATE latin1_german1_ci;
CREATE TABLE copied_last.entries (id INT PRIMARY KEY);
CREATE DATABASE shop CHARACTER SET utf8mb4;
USE shop;
SET NAMES utf8mb4, sql_mode = 'NO_AUTO_VALUE_ON_ZERO', cte_max_recursion_depth = 1000000;

CREATE TABLE all_types (
  id INT AUTO_INCREMENT PRIMARY KEY, big BIGINT UNSIGNED, padded INT(5) ZEROFILL, exact DECIMAL(30, 10),
  single FLOAT, twice DOUBLE, bits BIT(64), day DATE, moment DATETIME(6), stamp TIMESTAMP(3) NULL, span TIME(2), yr YEAR,
  fixed CHAR(10), words TEXT, western VARCHAR(20) CHARACTER SET latin1, sixteen VARCHAR(20) CHARACTER SET utf16,
  raw BINARY(4), bytes BLOB, choice ENUM('a', 'it''s'), flags SET('x', 'y'), document JSON, place GEOMETRY,
  doubled BIGINT AS (padded * 2) VIRTUAL, `odd ``name` INT DEFAULT (1 + 1), hidden INT DEFAULT 7 INVISIBLE, KEY (western)
);
INSERT INTO all_types VALUES
  (0, 18446744073709551615, 12, -12345678901234567890.0123456789, 1.2345678, 1.7976931348623157e308, ~0, '0000-00-00',
   '9999-12-31 23:59:59.999999', '2038-01-19 03:14:07.5', '-838:59:59', 0, 'a ', 'it''s \\ \0 \n "🙂"', 'Größe €', '🙂ß',
   X'00FF', X'00275C0AFFFE', 'it''s', 'x,y', '{"b": [1, 2.5, 1e100, null], "a": "é\\"\\n"}',
   ST_GeomFromText('POINT(52.5 13.4)', 4326), DEFAULT, DEFAULT),
  (5, 0, 0, 0, 16777217, -0e0, 0, '2024-02-29', '1000-01-01', NULL, '00:00:00.01', 2155, '', '', '', '', '', '', 'invalid', '',
   'null', ST_GeomFromText('POLYGON((0 0, 1 0, 1 1, 0 0))'), DEFAULT, NULL);
INSERT INTO all_types (id) VALUES (6), (100);
DELETE FROM all_types WHERE id = 100;

CREATE TABLE customers (id INT PRIMARY KEY, name VARCHAR(40) NOT NULL, UNIQUE (name));
CREATE TABLE carts (id INT PRIMARY KEY, customer_id INT NOT NULL, FOREIGN KEY (customer_id) REFERENCES customers (id));
CREATE TABLE changes (note VARCHAR(40));
CREATE TABLE gate (id INT PRIMARY KEY);
CREATE TABLE wide (id INT PRIMARY KEY, label CHAR(32), body TEXT, payload BLOB, KEY (label));
CREATE TRIGGER second BEFORE INSERT ON customers FOR EACH ROW SET NEW.name = CONCAT(NEW.name, '2');
CREATE TRIGGER first BEFORE INSERT ON customers FOR EACH ROW PRECEDES second SET NEW.name = CONCAT(NEW.name, '1');
INSERT INTO customers WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 5000) SELECT i, MD5(i) FROM n;
INSERT INTO carts SELECT id, id FROM customers;
INSERT INTO changes VALUES ('same'), ('same'), (NULL);
INSERT INTO wide WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < @wide_rows)
  SELECT i, MD5(i), REPEAT(HEX(RANDOM_BYTES(1000)), 7), CONCAT(RANDOM_BYTES(1000), RANDOM_BYTES(1000)) FROM n;

SET sql_mode = 'PIPES_AS_CONCAT';
CREATE FUNCTION greet(name TEXT) RETURNS TEXT DETERMINISTIC RETURN 'Grüß ' || name;
SET sql_mode = DEFAULT;
CREATE VIEW named AS SELECT id, greet(name) AS greeting FROM customers;
CREATE VIEW a_few AS SELECT * FROM named WHERE id > 5000;
CREATE EVENT nightly ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO DELETE FROM changes;
DELIMITER //
CREATE PROCEDURE add_customer(new_id INT) BEGIN INSERT INTO customers VALUES (new_id, 'new'); END//
DELIMITER ;

-- Values that a plain INSERT would change, and views that cannot be created.
SET sql_mode = 'ALLOW_INVALID_DATES', time_zone = '+02:00';
ALTER TABLE changes ADD (details JSON, born DATE, at TIMESTAMP NULL, day DATE AS (DATE(at)) STORED, dropped INT);
INSERT INTO changes (note, details, born, at) VALUES
  ('decimal', JSON_OBJECT('price', 19.90, 'long', 12345678901234567890.0123456789), '2023-02-30', '2024-01-02 00:30:00'),
  ('typed', JSON_ARRAY(DATE '2024-01-02'), NULL, NULL);
CREATE VIEW stale AS SELECT dropped FROM changes;
ALTER TABLE changes DROP dropped;
CREATE DATABASE left_out;
CREATE TABLE left_out.entries (id INT PRIMARY KEY);
CREATE VIEW outside AS SELECT id FROM left_out.entries;
CREATE USER migrations;
GRANT SELECT ON shop.* TO migrations;
CREATE DEFINER = migrations VIEW cart_count AS SELECT COUNT(*) AS n FROM carts;
