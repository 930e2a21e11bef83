-- Navicat connects: several statements in one packet, and profiling
-- source: apache/shardingsphere#3572, apache/doris#13553
-- together
SHOW VARIABLES LIKE 'lower\_case\_table%'; SHOW VARIABLES LIKE 'character_set_server';
SELECT COUNT(*) AS ndb FROM information_schema.ENGINES WHERE engine = 'ndbcluster' AND support <> 'NO'; SELECT 1 AS last_

SET profiling = 1;
SELECT 'first query' AS q;
SELECT 'second query' AS q;
SELECT query_id, COUNT(*) > 0 AS steps, SUM(duration) >= 0 AS took FROM information_schema.PROFILING GROUP BY query_id ORDER BY query_id;
-- shape
SHOW PROFILES;
-- shape
SHOW PROFILE FOR QUERY 1;
SET profiling = 0;
