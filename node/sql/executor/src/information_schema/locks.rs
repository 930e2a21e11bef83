//! System tables that show row locks, lock waits and open transactions.

use std::collections::{HashMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::context::SessionContext;
use node_sql_parser::redaction::redact_passwords;
use node_sql_types::error::SqlResult;
use node_sql_types::isolation::IsolationLevel;
use node_sql_types::sql_mode::SqlMode;
use node_sql_types::temporal::DateTime;
use node_sql_types::types::Value;
use node_store_api::keys::{index_of_key, is_row_key};
use node_store_api::row_store::{Key, OpenTransaction, RowLock};
use node_tables::definition::{IndexDef, TableDef};

use super::{count, row_from_cells, text};

type TablesById = HashMap<u32, Arc<TableDef>>;

fn tables_by_id(catalog: &dyn Catalog) -> SqlResult<TablesById> {
    let mut all = TablesById::new();
    for database in catalog.databases()? {
        let tables = catalog.permanent_tables(&database.name)?;
        all.extend(tables.into_iter().filter(|table| table.id != 0).map(|table| (table.id, table)));
    }
    Ok(all)
}

fn locked_table<'t>(tables: &'t TablesById, lock: &RowLock) -> Option<&'t Arc<TableDef>> {
    tables.get(&u32::from_be_bytes(*lock.key.first_chunk()?))
}

/// Returns a lock's id in `data_locks` and `data_lock_waits`.
fn lock_id(transaction: u64, lock: &RowLock) -> String {
    let mut hasher = DefaultHasher::new();
    (&lock.key, lock.gap).hash(&mut hasher);
    format!("{transaction}:{:x}", hasher.finish())
}

fn lock_mode_name(lock: &RowLock) -> &'static str {
    match (lock.gap, lock.exclusive) {
        (true, _) => "X,GAP",
        (false, true) => "X,REC_NOT_GAP",
        (false, false) => "S,REC_NOT_GAP",
    }
}

pub(super) fn index_with_key<'t>(table: &'t TableDef, key: &Key) -> Option<&'t IndexDef> {
    if is_row_key(key) {
        return table.primary();
    }
    let (_, id) = index_of_key(key)?;
    table.indexes.iter().find(|index| !index.primary && index.id == id)
}

/// Returns the secondary index of a locked key, or `None` for a row key.
fn locked_index<'t>(table: &'t TableDef, lock: &RowLock) -> Option<&'t str> {
    index_with_key(table, &lock.key).filter(|index| !index.primary).map(|index| index.name.as_str())
}

/// Returns the rows of `performance_schema.data_locks`.
pub(super) fn data_lock_rows(of: &TableDef, catalog: &dyn Catalog) -> SqlResult<Vec<Vec<Value>>> {
    let tables = tables_by_id(catalog)?;
    let mut rows = Vec::new();
    let all = catalog.open_transactions();
    let awaited: HashSet<&Key> =
        all.iter().flat_map(|it| &it.locks).filter(|lock| !lock.granted).map(|lock| &lock.key).collect();
    for &OpenTransaction { id: number, connection, ref locks, .. } in &all {
        let common = |table: &TableDef, id: String| {
            vec![
                ("ENGINE", text("INNODB")),
                ("ENGINE_LOCK_ID", text(id)),
                ("ENGINE_TRANSACTION_ID", count(number)),
                ("THREAD_ID", count(connection)),
                ("EVENT_ID", count(1_u8)),
                ("OBJECT_SCHEMA", text(&table.database)),
                ("OBJECT_NAME", text(&table.name)),
                ("OBJECT_INSTANCE_BEGIN", count(table.id)),
            ]
        };
        let mut seen = Vec::new();
        for lock in locks {
            let Some(table) = locked_table(&tables, lock) else { continue };
            if !seen.contains(&table.id) {
                seen.push(table.id);
                let exclusive = locks.iter().any(|it| it.exclusive && it.key.starts_with(&lock.key[..4]));
                let mut cells = common(table, format!("{number}:{}", table.id));
                let mode = text(if exclusive { "IX" } else { "IS" });
                cells.extend([
                    ("LOCK_TYPE", text("TABLE")),
                    ("LOCK_MODE", mode),
                    ("LOCK_STATUS", text("GRANTED")),
                ]);
                rows.push(row_from_cells(of, cells));
            }
            let (index, mut data) = (locked_index(table, lock), Value::Null);
            // InnoDB locks a non-unique index entry implicitly, and shows the lock only if another
            // transaction waits for it.
            let goes_with_row =
                |name: &str| table.indexes.iter().any(|index| index.name == name && !index.unique);
            if index.is_some_and(goes_with_row) && lock.granted && !awaited.contains(&lock.key) {
                continue;
            }
            if index.is_none()
                && let (Some(primary), Some(row)) =
                    (table.primary(), catalog.committed_row(table, &lock.key)?)
            {
                let values = primary.columns.iter().map(|column| row[*column].text().into_owned());
                data = text(values.collect::<Vec<_>>().join(", "));
            }
            let own = if table.primary().is_some() { "PRIMARY" } else { "GEN_CLUST_INDEX" };
            let mut cells = common(table, lock_id(number, lock));
            cells.extend([
                ("INDEX_NAME", text(index.unwrap_or(own))),
                ("LOCK_TYPE", text("RECORD")),
                ("LOCK_MODE", text(lock_mode_name(lock))),
                ("LOCK_STATUS", text(if lock.granted { "GRANTED" } else { "WAITING" })),
                ("LOCK_DATA", data),
            ]);
            rows.push(row_from_cells(of, cells));
        }
    }
    Ok(rows)
}

/// Returns the rows of `performance_schema.data_lock_waits`, one for each waiter and blocker.
pub(super) fn lock_wait_rows(of: &TableDef, catalog: &dyn Catalog) -> SqlResult<Vec<Vec<Value>>> {
    let all = catalog.open_transactions();
    let each = || all.iter().flat_map(|it| it.locks.iter().map(move |lock| (it, lock)));
    let mut rows = Vec::new();
    for (waiter, requested) in each().filter(|(_, lock)| !lock.granted) {
        for (holder, granted_lock) in each().filter(|(it, lock)| {
            lock.granted && it.id != waiter.id && (&lock.key, lock.gap) == (&requested.key, requested.gap)
        }) {
            rows.push(row_from_cells(
                of,
                [
                    ("ENGINE", text("INNODB")),
                    ("REQUESTING_ENGINE_LOCK_ID", text(lock_id(waiter.id, requested))),
                    ("REQUESTING_ENGINE_TRANSACTION_ID", count(waiter.id)),
                    ("REQUESTING_THREAD_ID", count(waiter.connection)),
                    ("REQUESTING_OBJECT_INSTANCE_BEGIN", count(0_u8)),
                    ("BLOCKING_ENGINE_LOCK_ID", text(lock_id(holder.id, granted_lock))),
                    ("BLOCKING_ENGINE_TRANSACTION_ID", count(holder.id)),
                    ("BLOCKING_THREAD_ID", count(holder.connection)),
                    ("BLOCKING_OBJECT_INSTANCE_BEGIN", count(0_u8)),
                ],
            ));
        }
    }
    Ok(rows)
}

/// Returns the rows of `information_schema.INNODB_TRX`.
pub(super) fn transactions(
    of: &TableDef,
    catalog: &dyn Catalog,
    ctx: &SessionContext,
) -> SqlResult<Vec<Vec<Value>>> {
    let tables = tables_by_id(catalog)?;
    let zone = ctx.session.lock().variables.zone();
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let ago = |age: Duration| {
        let micros = i64::try_from(now.saturating_sub(age).as_micros()).unwrap_or(i64::MAX);
        text(zone.utc_to_local(DateTime::from_micros(micros)).format(0))
    };
    let statements = &ctx.instance.performance.statements;
    let row = |it: OpenTransaction| {
        let of_rows: Vec<_> =
            it.locks.iter().filter_map(|lock| Some((locked_table(&tables, lock)?, lock))).collect();
        let mut locked: Vec<u32> = of_rows.iter().map(|(table, _)| table.id).collect();
        locked.sort_unstable();
        locked.dedup();
        let own = || of_rows.iter().filter(|(table, lock)| locked_index(table, lock).is_none());
        let requested = it.locks.iter().find(|lock| !lock.granted);
        let current = statements.thread(it.connection).map(|thread| thread.current());
        let current = current.filter(|event| event.duration.is_none());
        let since = current.as_ref().map(|event| statements.age(event));
        let numbers = [
            ("trx_id", it.id),
            ("trx_weight", it.locks.len() as u64),
            ("trx_mysql_thread_id", it.connection),
            ("trx_tables_in_use", u64::from(current.is_some())),
            ("trx_tables_locked", locked.len() as u64),
            ("trx_lock_structs", it.locks.len() as u64),
            ("trx_rows_locked", own().count() as u64),
            ("trx_rows_modified", own().filter(|(_, lock)| lock.exclusive && lock.granted).count() as u64),
            ("trx_unique_checks", 1),
            ("trx_foreign_key_checks", 1),
        ];
        let nothing = [
            "trx_lock_memory_bytes",
            "trx_concurrency_tickets",
            "trx_adaptive_hash_latched",
            "trx_adaptive_hash_timeout",
            "trx_is_read_only",
            "trx_autocommit_non_locking",
        ];
        let texts = [
            ("trx_state", text(if requested.is_some() { "LOCK WAIT" } else { "RUNNING" })),
            ("trx_started", ago(it.age)),
            ("trx_requested_lock_id", requested.map(|lock| lock_id(it.id, lock)).into()),
            ("trx_wait_started", requested.and(since).map_or(Value::Null, ago)),
            ("trx_query", current.map(|event| event.text).into()),
            ("trx_isolation_level", text(isolation_level_name(it.isolation))),
        ];
        let numbers = numbers.into_iter().map(|(name, number)| (name, count(number)));
        let nothing = nothing.into_iter().map(|name| (name, Value::Int(0)));
        row_from_cells(of, numbers.chain(nothing).chain(texts))
    };
    // Hide the instance's internal transactions.
    Ok(catalog.open_transactions().into_iter().filter(|it| it.connection != 0).map(row).collect())
}

fn isolation_level_name(level: IsolationLevel) -> &'static str {
    match level {
        IsolationLevel::ReadUncommitted => "READ UNCOMMITTED",
        IsolationLevel::ReadCommitted => "READ COMMITTED",
        IsolationLevel::RepeatableRead => "REPEATABLE READ",
        IsolationLevel::Serializable => "SERIALIZABLE",
    }
}

/// Returns the section of SHOW ENGINE INNODB STATUS that describes the latest deadlock.
pub(super) fn latest_deadlock(catalog: &dyn Catalog, ctx: &SessionContext) -> SqlResult<Option<String>> {
    let Some(report) = ctx.instance.deadlock_log.latest() else { return Ok(None) };
    let tables = tables_by_id(catalog)?;
    let micros = report.detected_at.duration_since(UNIX_EPOCH).unwrap_or_default().as_micros();
    let mut lines = vec![DateTime::from_micros(i64::try_from(micros).unwrap_or(0)).format(0)];
    for (number, (txn, process)) in (1..).zip(report.transactions.iter().rev()) {
        lines.push(format!("*** ({number}) TRANSACTION:"));
        lines.push(format!("TRANSACTION {}, ACTIVE {} sec", txn.id, txn.age.as_secs()));
        lines.push(format!("MySQL thread id {}", txn.connection));
        let statement = process.as_ref().and_then(|process| process.info.as_deref());
        lines.extend(statement.map(|sql| redact_passwords(sql, SqlMode::default()).to_string()));
        for (granted, title, suffix) in
            [(true, "HOLDS THE LOCK(S)", ""), (false, "WAITING FOR THIS LOCK TO BE GRANTED", " waiting")]
        {
            lines.push(format!("*** ({number}) {title}:"));
            let locks = txn.locks.iter().filter(|lock| lock.granted == granted);
            lines.extend(locks.filter_map(|lock| Some(describe_lock(&tables, txn.id, lock)? + suffix)));
        }
    }
    lines.push(format!("*** WE ROLL BACK TRANSACTION ({})\n", report.transactions.len()));
    Ok(Some(lines.join("\n")))
}

fn describe_lock(tables: &TablesById, transaction: u64, lock: &RowLock) -> Option<String> {
    let table = locked_table(tables, lock)?;
    let index = locked_index(table, lock).unwrap_or("PRIMARY");
    let mode = if lock.exclusive { "lock_mode X" } else { "lock mode S" };
    let extent = if lock.gap { "gap before rec" } else { "rec but not gap" };
    let name = format!("`{}`.`{}`", table.database, table.name);
    Some(format!("RECORD LOCKS index {index} of table {name} trx id {transaction} {mode} locks {extent}"))
}
