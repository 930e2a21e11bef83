-- Who is in the way: what DBAs, sys and monitors ask while one session waits for another
SET innodb_lock_wait_timeout = 5;
-- other
START TRANSACTION;
-- other
UPDATE author SET state = 'old' WHERE id = 1;
DO SLEEP(0.11) /* MySQL refreshes innodb_trx only after 100 ms without a read. */;
SELECT trx_state, trx_tables_locked, trx_rows_locked, trx_rows_modified FROM information_schema.innodb_trx WHERE trx_mysql_thread_id <> CONNECTION_ID();
SELECT OBJECT_SCHEMA, OBJECT_NAME, INDEX_NAME, LOCK_TYPE, LOCK_MODE, LOCK_STATUS, LOCK_DATA FROM performance_schema.data_locks ORDER BY LOCK_TYPE DESC, LOCK_DATA;
SELECT id FROM author WHERE id = 1 FOR UPDATE NOWAIT;
SELECT id FROM author ORDER BY id FOR UPDATE SKIP LOCKED;
-- other
ROLLBACK;
SELECT COUNT(*) FROM performance_schema.data_lock_waits;
