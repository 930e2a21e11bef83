-- TablePlus: words that are no reserved words, as names
-- source: dolthub/docs#438
-- shape
SHOW SESSION STATUS LIKE 'ssl_version';
CREATE TABLE t (id INT PRIMARY KEY COMMENT 'its number', date DATE, time TIME, timestamp TIMESTAMP NULL, status INT, type INT, value INT, text TEXT, offset INT, action INT, role INT, user INT, password INT, name INT, data INT, year YEAR, enum INT, session INT, language INT, level INT, position INT, host INT, comment INT, any INT, ascii INT, member INT, source INT, replica INT, chain INT);
SELECT ordinal_position AS ordinal_position, column_name AS column_name, column_comment AS comment, column_type type, extra AS extra FROM information_schema.columns WHERE table_schema='q_public_tableplus'AND table_name='t'AND ordinal_position<3 ORDER BY 1;
SELECT COUNT(*) count, MAX(id) max, MIN(id)min, 1 date, 2 end, 3 begin, 4 first, 5 last, 6 user, 7 status, 8 of_ FROM t;
SELECT t.type, t.status, t.date, t.any, t.role FROM t WHERE t.offset IS NULL AND level IS NULL;
SELECT 1 rank;
SELECT 1 AS groups;
SELECT 1 AS system;
SELECT 1 AS `rank`, t.rank FROM (SELECT 2 AS `rank`) t;
SELECT word FROM information_schema.keywords WHERE reserved = 1 AND word IN ('RANK','GROUPS','SYSTEM','COMMENT','STATUS','LATERAL','OF') ORDER BY 1;
