-- The objects that the statements of the privilege matrix use, one statement a line.
-- The account `tested` is created again for each set of grants. Text that only some accounts may read contains "secret".
CREATE DATABASE d
CREATE DATABASE own
CREATE DATABASE defined
CREATE USER tested, owner, other IDENTIFIED WITH mysql_native_password BY 'other'
CREATE USER systemic
GRANT SYSTEM_USER ON *.* TO systemic
GRANT ALL ON d.* TO owner
CREATE ROLE unrelated, carrier, systemic_role
GRANT SELECT ON secret.* TO unrelated
GRANT SYSTEM_USER ON *.* TO systemic_role
CREATE TABLE d.t (id INT PRIMARY KEY DEFAULT 1, a INT DEFAULT 1, b INT DEFAULT 2, KEY (a))
CREATE TABLE d.u (id INT PRIMARY KEY, a INT, b INT, c INT, CONSTRAINT positive CHECK (c > 0))
CREATE TABLE d.p (id INT PRIMARY KEY DEFAULT 1, a INT, b INT) PARTITION BY RANGE (id) (PARTITION p0 VALUES LESS THAN (10), PARTITION p1 VALUES LESS THAN (20))
CREATE TABLE d.child (id INT PRIMARY KEY, a INT, b INT, CONSTRAINT parent FOREIGN KEY (a) REFERENCES d.u (id) ON DELETE CASCADE)
CREATE TABLE d.logged (id INT PRIMARY KEY DEFAULT 1, a INT, b INT)
CREATE TABLE d.spare (id INT PRIMARY KEY, a INT, b INT)
ANALYZE TABLE d.logged UPDATE HISTOGRAM ON b
CREATE TABLE own.o (id INT PRIMARY KEY, a INT, b INT)
CREATE DEFINER = owner TRIGGER d.tr BEFORE INSERT ON d.logged FOR EACH ROW SET @secret = (SELECT COUNT(*) FROM d.u)
CREATE DEFINER = owner EVENT d.ev ON SCHEDULE EVERY 1 YEAR DISABLE DO SET @secret = 1
CREATE DEFINER = owner PROCEDURE d.pr(x INT) SELECT COUNT(*) INTO @secret FROM d.t
CREATE DEFINER = owner PROCEDURE d.ipr() SQL SECURITY INVOKER SELECT COUNT(a) INTO @n FROM d.t
CREATE DEFINER = owner PROCEDURE d.commented() COMMENT 'SQL SECURITY INVOKER' SELECT COUNT(*) INTO @n FROM d.t
CREATE DEFINER = owner PROCEDURE d.nested() CALL d.ipr()
CREATE DEFINER = owner PROCEDURE d.dynamic() BEGIN PREPARE q FROM 'SELECT COUNT(a) INTO @n FROM d.t'; EXECUTE q; END
CREATE DEFINER = owner PROCEDURE d.lists() SELECT COUNT(*) INTO @n FROM information_schema.tables WHERE table_schema = 'd' AND table_name = 'u'
CREATE DEFINER = owner PROCEDURE d.spare() DO 1
CREATE DEFINER = owner FUNCTION d.fn() RETURNS INT READS SQL DATA RETURN (SELECT COUNT(*) + LENGTH('secret') FROM d.t)
CREATE DEFINER = owner FUNCTION d.ifn() RETURNS INT READS SQL DATA SQL SECURITY INVOKER RETURN (SELECT COUNT(a) FROM d.t)
CREATE DEFINER = owner FUNCTION d.who() RETURNS TEXT NO SQL RETURN CURRENT_USER()
CREATE DEFINER = owner FUNCTION d.iwho() RETURNS TEXT NO SQL SQL SECURITY INVOKER RETURN CURRENT_USER()
CREATE DEFINER = owner VIEW d.v AS SELECT id, a, b FROM d.t WHERE id <> LENGTH('secret')
CREATE DEFINER = owner SQL SECURITY INVOKER VIEW d.iv AS SELECT id, a, b FROM d.t
CREATE DEFINER = owner VIEW d.v_iv AS SELECT id, a, b FROM d.iv
CREATE DEFINER = owner SQL SECURITY INVOKER VIEW d.iv_v AS SELECT id, a, b FROM d.v
CREATE DEFINER = owner VIEW d.checked AS SELECT id, a, b FROM d.t WHERE b > 0 WITH CHECK OPTION
CREATE DEFINER = owner VIEW d.joined AS SELECT t.id, t.a, u.b FROM d.t JOIN d.u ON u.id = t.id
CREATE DEFINER = owner VIEW d.calls AS SELECT d.ifn() AS a, d.iwho() AS b, CURRENT_USER() AS id
CREATE DEFINER = owner VIEW d.listed AS SELECT table_name AS a FROM information_schema.tables WHERE table_schema = 'd' AND table_name = 'u'
CREATE DEFINER = owner VIEW d.spare_view AS SELECT 1 AS a
CREATE DEFINER = tested VIEW defined.v AS SELECT id, a, b FROM d.t
CREATE DEFINER = tested VIEW defined.narrow AS SELECT a FROM d.t
CREATE DEFINER = tested VIEW defined.v_v AS SELECT id, a, b FROM d.v
CREATE DEFINER = tested VIEW defined.v_iv AS SELECT id, a, b FROM d.iv
CREATE DEFINER = tested VIEW defined.calls AS SELECT d.ifn() AS a
CREATE DEFINER = tested VIEW defined.digests AS SELECT COUNT(*) AS a FROM performance_schema.events_statements_summary_by_digest
CREATE DEFINER = tested PROCEDURE d.by_tested() SELECT COUNT(a) INTO @secret FROM d.t
CREATE DEFINER = tested PROCEDURE d.calls_by_tested() CALL d.ipr()
CREATE DEFINER = tested PROCEDURE d.dynamic_by_tested() BEGIN PREPARE q FROM 'DELETE FROM d.t'; EXECUTE q; END
CREATE DEFINER = tested FUNCTION d.fn_by_tested() RETURNS INT READS SQL DATA RETURN d.ifn()
CREATE TABLE d.audited (id INT PRIMARY KEY, a INT, b INT)
CREATE DEFINER = tested TRIGGER d.on_insert BEFORE INSERT ON d.audited FOR EACH ROW SET @n = 1
CREATE TABLE d.copied (id INT PRIMARY KEY, a INT, b INT)
CREATE DEFINER = tested TRIGGER d.reads_row BEFORE INSERT ON d.copied FOR EACH ROW SET @n = NEW.a
CREATE TABLE d.adjusted (id INT PRIMARY KEY, a INT, b INT)
CREATE DEFINER = tested TRIGGER d.writes_row BEFORE INSERT ON d.adjusted FOR EACH ROW SET NEW.a = 1
CREATE TABLE own.triggered (id INT PRIMARY KEY)
CREATE DEFINER = systemic TRIGGER own.st BEFORE UPDATE ON own.triggered FOR EACH ROW DO 1
CREATE DEFINER = systemic PROCEDURE own.sp() DO 1
CREATE DEFINER = systemic VIEW own.sv AS SELECT 1 AS a
CREATE DEFINER = systemic EVENT own.se ON SCHEDULE EVERY 1 YEAR DISABLE DO DO 1
CREATE DEFINER = orphaned PROCEDURE own.orphan() DO 1
