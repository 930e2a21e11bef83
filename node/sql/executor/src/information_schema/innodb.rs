//! InnoDB tables and status for monitoring tools. Each table is shown as a tablespace with the estimated size
//! of its rows.

use std::collections::HashMap;
use std::fmt::Write as _;

use node_error_codes::{ER_LOCK_DEADLOCK, ER_LOCK_WAIT_TIMEOUT};
use node_sql_catalog::catalog::{Catalog, TableStats};
use node_sql_catalog::context::SessionContext;
use node_sql_catalog::status;
use node_sql_types::error::SqlResult;
use node_sql_types::types::{StorageClass, Value};
use node_store_api::row_store::OpenTransaction;
use node_tables::definition::TableDef;

use super::{count, datetime_from_seconds, row_with_zero_defaults, size_estimate_cells, text};

const PAGE_BYTES: i64 = 16_384;

/// Returns a table's row in INNODB_TABLES, FILES or one of the tablespace tables.
pub(super) fn table_row(
    system_table: &TableDef,
    table: &TableDef,
    TableStats { statistics, next_auto_increment: next, .. }: TableStats,
) -> Vec<Value> {
    let rows = statistics.rows();
    let [_, _, data, _, indexes, _] = size_estimate_cells(table, rows);
    let (name, size) = (format!("{}/{}", table.database, table.name), data + indexes);
    let pages = |bytes: u64| count(bytes / PAGE_BYTES.unsigned_abs());
    let file = system_table.name == "FILES";
    let mut cells = vec![
        ("TABLE_ID", count(table.id)),
        ("SPACE", super::innodb_dictionary::number_cell(system_table, "SPACE", table.id.into())),
        ("PATH", text(format!("./{name}.ibd"))),
        ("FILE_ID", count(table.id)),
        // InnoDB counts three system columns.
        ("N_COLS", count(table.columns.len() + 3)),
        ("ROW_FORMAT", text("Dynamic")),
        ("SPACE_TYPE", text("Single")),
        ("PAGE_SIZE", Value::Int(PAGE_BYTES)),
        ("FILE_SIZE", count(size)),
        ("ALLOCATED_SIZE", count(size)),
        ("ENCRYPTION", text("N")),
        ("STATE", text("normal")),
        ("STATS_INITIALIZED", text("Initialized")),
        ("NUM_ROWS", count(rows)),
        ("CLUST_INDEX_SIZE", pages(data)),
        ("OTHER_INDEX_SIZE", pages(indexes)),
        ("AUTOINC", count(next.unwrap_or(0))),
        ("FILE_NAME", text(format!("./{name}.ibd"))),
        ("FILE_TYPE", text("TABLESPACE")),
        ("TABLESPACE_NAME", text(&name)),
        ("TABLE_CATALOG", text("")),
        ("ENGINE", text("InnoDB")),
        ("TOTAL_EXTENTS", count(size.div_ceil(1 << 20))),
        ("EXTENT_SIZE", Value::Int(1 << 20)),
        ("AUTOEXTEND_SIZE", Value::Int(1 << 20)),
        ("INITIAL_SIZE", count(size)),
        ("FREE_EXTENTS", Value::Int(0)),
        ("DATA_FREE", Value::Int(0)),
        ("STATUS", text("NORMAL")),
        ("database_name", text(&table.database)),
        ("table_name", text(&table.name)),
        ("last_update", datetime_from_seconds(table.created)),
        ("n_rows", count(rows)),
        ("clustered_index_size", pages(data)),
        ("sum_of_other_index_sizes", pages(indexes)),
    ];
    if file {
        cells.retain(|(column, _)| !matches!(*column, "ROW_FORMAT" | "table_name"));
    } else {
        cells.push(("NAME", text(name)));
    }
    row_with_zero_defaults(system_table, cells)
}

/// Returns a table's rows in `innodb_index_stats`: the cardinality of each index prefix, and the page counts.
pub(super) fn index_rows(
    system_table: &TableDef,
    table: &TableDef,
    TableStats { statistics, .. }: TableStats,
) -> Vec<Vec<Value>> {
    let rows = statistics.rows();
    let [_, _, data, _, others, _] = size_estimate_cells(table, rows);
    let secondary = table.indexes.iter().filter(|index| !index.primary).count() as u64;
    let mut all = Vec::new();
    for (place, index) in table.indexes.iter().enumerate() {
        let bytes = if index.primary { data } else { others / secondary };
        let pages = bytes / PAGE_BYTES.unsigned_abs();
        let mut row = |name: String, value: u64, about: String| {
            let entries =
                [("stat_name", name), ("stat_description", about), ("index_name", index.name.clone())];
            let of_table = [("database_name", text(&table.database)), ("table_name", text(&table.name))];
            let known = [("last_update", datetime_from_seconds(table.created)), ("stat_value", count(value))];
            let entries = entries.into_iter().map(|(column, entries)| (column, text(entries)));
            all.push(row_with_zero_defaults(system_table, entries.chain(of_table).chain(known)));
        };
        let names: Vec<&str> =
            index.columns.iter().map(|column| table.columns[*column].name.as_str()).collect();
        for columns in 1..=names.len() {
            let values = statistics.cardinality(place, columns);
            row(format!("n_diff_pfx{columns:02}"), values, names[..columns].join(","));
        }
        row("n_leaf_pages".to_owned(), pages, "Number of leaf pages in the index".to_owned());
        row("size".to_owned(), pages, "Number of pages in the index".to_owned());
    }
    all
}

/// The metrics of INNODB_METRICS, one per line: the subsystem, the metric's name, and the variable in
/// [`counters`] that supplies its value. A trailing `=` marks a gauge.
const METRICS: &str = "
lock lock_row_lock_current_waits Innodb_row_lock_current_waits
lock lock_row_lock_time Innodb_row_lock_time
lock lock_row_lock_time_avg= Innodb_row_lock_time_avg
lock lock_row_lock_time_max= Innodb_row_lock_time_max
lock lock_row_lock_waits Innodb_row_lock_waits
buffer buffer_pool_reads Innodb_buffer_pool_reads
buffer buffer_pool_read_requests Innodb_buffer_pool_read_requests
buffer buffer_pool_write_requests Innodb_buffer_pool_write_requests
buffer buffer_pool_wait_free Innodb_buffer_pool_wait_free
buffer buffer_pool_read_ahead Innodb_buffer_pool_read_ahead
buffer buffer_pool_read_ahead_evicted Innodb_buffer_pool_read_ahead_evicted
buffer buffer_pool_pages_total= Innodb_buffer_pool_pages_total
buffer buffer_pool_pages_misc= Innodb_buffer_pool_pages_misc
buffer buffer_pool_pages_data= Innodb_buffer_pool_pages_data
buffer buffer_pool_bytes_data= Innodb_buffer_pool_bytes_data
buffer buffer_pool_pages_dirty= Innodb_buffer_pool_pages_dirty
buffer buffer_pool_bytes_dirty= Innodb_buffer_pool_bytes_dirty
buffer buffer_pool_pages_free= Innodb_buffer_pool_pages_free
buffer buffer_pages_created Innodb_pages_created
buffer buffer_pages_written Innodb_pages_written
buffer buffer_pages_read Innodb_pages_read
buffer buffer_data_reads Innodb_data_read
buffer buffer_data_written Innodb_data_written
os os_data_reads Innodb_data_reads
os os_data_writes Innodb_data_writes
os os_data_fsyncs Innodb_data_fsyncs
os os_log_bytes_written Innodb_os_log_written
os os_log_fsyncs Innodb_os_log_fsyncs
os os_log_pending_fsyncs Innodb_os_log_pending_fsyncs
os os_log_pending_writes Innodb_os_log_pending_writes
log log_waits Innodb_log_waits
log log_write_requests Innodb_log_write_requests
log log_writes Innodb_log_writes
file_system file_num_open_files= Innodb_num_open_files
server innodb_dblwr_writes Innodb_dblwr_writes
server innodb_dblwr_pages_written Innodb_dblwr_pages_written
server innodb_page_size= Innodb_page_size
server buffer_pool_size= innodb_buffer_pool_size
dml dml_reads 0
dml dml_inserts Innodb_rows_inserted
dml dml_deletes Innodb_rows_deleted
dml dml_updates Innodb_rows_updated
dml dml_system_reads Innodb_system_rows_read
dml dml_system_inserts Innodb_system_rows_inserted
dml dml_system_deletes Innodb_system_rows_deleted
dml dml_system_updates Innodb_system_rows_updated
lock lock_deadlock_false_positives 0
lock lock_deadlock_rounds 0
lock lock_threads_waiting= 0
lock lock_rec_release_attempts 0
lock lock_rec_grant_attempts 0
lock lock_schedule_refreshes 0
transaction trx_rseg_history_len= 0
adaptive_hash_index adaptive_hash_searches 0
adaptive_hash_index adaptive_hash_searches_btree 0
change_buffer ibuf_merges_insert 0
change_buffer ibuf_merges_delete_mark 0
change_buffer ibuf_merges_delete 0
change_buffer ibuf_merges_discard_insert 0
change_buffer ibuf_merges_discard_delete_mark 0
change_buffer ibuf_merges_discard_delete 0
change_buffer ibuf_merges 0
change_buffer ibuf_size 0
server innodb_activity_count 0
server innodb_rwlock_s_spin_waits 0
server innodb_rwlock_x_spin_waits 0
server innodb_rwlock_sx_spin_waits 0
server innodb_rwlock_s_spin_rounds 0
server innodb_rwlock_x_spin_rounds 0
server innodb_rwlock_sx_spin_rounds 0
server innodb_rwlock_s_os_waits 0
server innodb_rwlock_x_os_waits 0
server innodb_rwlock_sx_os_waits 0
";

/// The only metric in INNODB_METRICS that is shown as disabled, because Borealis does not count it.
const DISABLED_METRIC: &str = "dml_reads";

/// Metrics that count the statements that failed with an error code.
const ERROR_METRICS: [(&str, u16); 2] =
    [("lock_deadlocks", ER_LOCK_DEADLOCK), ("lock_timeouts", ER_LOCK_WAIT_TIMEOUT)];

/// Returns the rows of `information_schema.INNODB_METRICS`.
pub(super) fn metrics(system_table: &TableDef, ctx: &SessionContext) -> Vec<Vec<Value>> {
    let status = counters(ctx);
    let performance = &ctx.instance.performance;
    let (errors, began) = (performance.statements.errors(), performance.start_time_secs);
    let seconds = i64::try_from(ctx.instance.counters.started_at.elapsed().as_secs()).unwrap_or(i64::MAX);
    let row = |system: &str, name: &str, kind: &str, value: i64, about: String| {
        let counts = kind != "value";
        let most = if counts { Value::Int(value) } else { Value::Null };
        let average = if counts { Value::Double(value as f64 / seconds.max(1) as f64) } else { Value::Null };
        let cells = vec![
            ("NAME", text(name)),
            ("SUBSYSTEM", text(system)),
            ("COUNT", Value::Int(value)),
            ("MAX_COUNT", most.clone()),
            ("AVG_COUNT", average.clone()),
            ("COUNT_RESET", Value::Int(value)),
            ("MAX_COUNT_RESET", most),
            ("AVG_COUNT_RESET", average),
            ("TIME_ENABLED", datetime_from_seconds(began)),
            ("TIME_ELAPSED", Value::Int(seconds)),
            ("STATUS", text(if name == DISABLED_METRIC { "disabled" } else { "enabled" })),
            ("TYPE", text(kind)),
            ("COMMENT", text(about)),
        ];
        row_with_zero_defaults(system_table, cells)
    };
    let counted = METRICS.lines().filter_map(|line| {
        let [system, name, source] = line.split(' ').collect::<Vec<_>>()[..] else { return None };
        let (name, kind) = match name.strip_suffix('=') {
            Some(name) => (name, "value"),
            None => (name, "status_counter"),
        };
        let value = status.get(source).map_or(source, String::as_str).parse().ok()?;
        let about = match source {
            "0" => "Not applicable to Borealis; always 0".to_owned(),
            source => format!("Same as {source}"),
        };
        Some(row(system, name, kind, value, about))
    });
    let failed = ERROR_METRICS.map(|(name, number)| {
        let times = errors.get(&number).map_or(0, |error| error.count);
        row(
            "lock",
            name,
            "counter",
            i64::try_from(times).unwrap_or(i64::MAX),
            format!("Number of statements that failed with error {number}"),
        )
    });
    failed.into_iter().chain(counted).collect()
}

/// Returns the rows of the page compression tables. All counters are zero.
pub(super) fn compression_rows(table: &TableDef) -> Vec<Vec<Value>> {
    let row = |size: i64| row_with_zero_defaults(table, vec![("page_size", Value::Int(size))]);
    [1024, 2048, 4096, 8192, 16_384].map(row).to_vec()
}

/// Returns the global status variables and `innodb_buffer_pool_size`.
fn counters(ctx: &SessionContext) -> HashMap<String, String> {
    let size = "innodb_buffer_pool_size";
    let size = ctx.instance.variables.get(size).map(|bytes| (size.to_owned(), bytes.text().into_owned()));
    status::show_status(ctx, false).into_iter().chain(size).collect()
}

/// Returns the single row of INNODB_BUFFER_POOL_STATS.
pub(super) fn buffer_pool_row(system_table: &TableDef, ctx: &SessionContext) -> Vec<Value> {
    let counters = counters(ctx);
    let entries = [
        ("POOL_SIZE", "Innodb_buffer_pool_pages_total"),
        ("FREE_BUFFERS", "Innodb_buffer_pool_pages_free"),
        ("DATABASE_PAGES", "Innodb_buffer_pool_pages_data"),
        ("NUMBER_PAGES_READ", "Innodb_pages_read"),
        ("NUMBER_PAGES_GET", "Innodb_buffer_pool_read_requests"),
    ];
    let entries = entries
        .into_iter()
        .filter_map(|(column, name)| Some((column, Value::Int(counters.get(name)?.parse().ok()?))));
    let rates = system_table.columns.iter().filter(|column| column.ty.storage_class() == StorageClass::Real);
    row_with_zero_defaults(
        system_table,
        rates.map(|column| (column.name.as_str(), Value::Double(0.0))).chain(entries),
    )
}

/// Returns the text of SHOW ENGINE INNODB STATUS, limited to the sections that monitoring tools parse and
/// that apply to Borealis.
pub(crate) fn status(catalog: &dyn Catalog, ctx: &SessionContext) -> SqlResult<String> {
    let counters = counters(ctx);
    let counter = |name: &str| counters.get(&format!("Innodb_{name}")).map_or("0", String::as_str);
    let mut open = catalog.open_transactions();
    open.retain(|transaction| transaction.connection != 0);
    let mut transactions = "History list length 0\nLIST OF TRANSACTIONS FOR EACH SESSION:\n".to_owned();
    for OpenTransaction { id: number, connection, age, locks, .. } in &open {
        let waits = if locks.iter().all(|lock| lock.granted) { "" } else { "LOCK WAIT " };
        let (seconds, locks) = (age.as_secs(), locks.len());
        let _ = write!(
            transactions,
            "---TRANSACTION {number}, ACTIVE {seconds} sec\n{waits}{locks} lock struct(s), heap size 0, {locks} row lock(s)\n\
             MySQL thread id {connection}\n"
        );
    }
    let [total, free, data] =
        ["total", "free", "data"].map(|kind| counter(&format!("buffer_pool_pages_{kind}")));
    let buffer_pool_row = format!(
        "Buffer pool size   {total}\nFree buffers       {free}\nDatabase pages     {data}\nModified db pages  0\n"
    );
    let [inserted, updated, deleted, read] =
        ["inserted", "updated", "deleted", "read"].map(|kind| counter(&format!("rows_{kind}")));
    let rows = format!(
        "0 queries inside InnoDB, 0 queries in queue\n{} read views open inside InnoDB\n\
         Number of rows inserted {inserted}, updated {updated}, deleted {deleted}, read {read}\n",
        open.len()
    );
    let sections = [
        ("TRANSACTIONS", transactions),
        ("BUFFER POOL AND MEMORY", buffer_pool_row),
        ("ROW OPERATIONS", rows),
        ("END OF INNODB MONITOR OUTPUT", String::new()),
    ];
    let deadlock =
        super::locks::latest_deadlock(catalog, ctx)?.map(|text| ("LATEST DETECTED DEADLOCK", text));
    Ok(deadlock.into_iter().chain(sections).fold("\n".to_owned(), |all, (title, lines)| {
        let rule = "-".repeat(title.len());
        format!("{all}{rule}\n{title}\n{rule}\n{lines}")
    }))
}
