//! Updates a table's stored statistics: at ANALYZE TABLE, and in the background once its size has changed by a tenth.

use std::collections::HashMap;
use std::thread;
use std::time::Duration;

use node_locks::Mutex;
use node_sql_catalog::context::KillSignal;
use node_sql_catalog::schema::stored_statistics::{MIN_STORED_ROWS, StoredStatistics};
use node_sql_types::error::SqlResult;
use node_store_api::row_store::{ReadMode, TxnOptions};
use node_tables::catalog_rows::{definition_key, matches_table_version};

use super::{Session, SessionManager};

/// The delay of a background update, which lets a bulk load proceed. InnoDB has the same interval.
const UPDATE_DELAY: Duration = Duration::from_secs(10);
/// Small changes are forgotten beyond this many tables, most of which have been dropped.
const TRACKED_TABLES_MAX: usize = 100_000;

/// Runs at most one background thread, and only while a table is due.
#[derive(Default)]
pub(super) struct StatisticsUpdater(Mutex<UpdaterState>);

#[derive(Default)]
struct UpdaterState {
    is_running: bool,
    tables: HashMap<u32, TableGrowth>,
}

#[derive(Clone, Copy, Default)]
struct TableGrowth {
    /// The stored row count, or 0 if it has not been read.
    stored_rows: u64,
    /// The rows that this instance has inserted since then, minus those that it has deleted.
    change: i64,
}

impl TableGrowth {
    fn is_due(self) -> bool {
        self.change.unsigned_abs() >= MIN_STORED_ROWS.max(self.stored_rows / 10)
    }
}

impl StatisticsUpdater {
    fn run(&self, sessions: &SessionManager) {
        loop {
            KillSignal::default().wait(UPDATE_DELAY);
            let mut state = self.0.lock();
            let due: Vec<_> = state.tables.extract_if(|_, growth| growth.is_due()).collect();
            if due.is_empty() {
                state.is_running = false;
                return;
            }
            drop(state);
            for (table, growth) in due {
                if let Err(error) = self.update(sessions, table, growth.change) {
                    tracing::debug!(%error, table, "failed to update a table's statistics");
                }
            }
        }
    }

    fn update(&self, sessions: &SessionManager, table: u32, change: i64) -> SqlResult<()> {
        let stored_rows = StoredStatistics::load(table, &*sessions.store)?.map_or(0, |stored| stored.rows);
        let is_uncommitted = || {
            let mut locks = sessions
                .store
                .open_transactions()
                .into_iter()
                .filter(|txn| txn.age >= UPDATE_DELAY)
                .flat_map(|txn| txn.locks);
            locks.any(|lock| lock.key.starts_with(&table.to_be_bytes()))
        };
        if (TableGrowth { stored_rows, change }).is_due() && !is_uncommitted() {
            return sessions.open_internal()?.store_statistics(table);
        }
        let mut state = self.0.lock();
        let growth = state.tables.entry(table).or_default();
        *growth = TableGrowth { stored_rows, change: growth.change + change };
        Ok(())
    }
}

impl Session {
    pub(super) fn note_row_count_change(&self, table: u32, change: i64) {
        let mut state = self.background.statistics.0.lock();
        if state.tables.len() > TRACKED_TABLES_MAX {
            state.tables.retain(|_, growth| growth.is_due());
        }
        let growth = state.tables.entry(table).or_default();
        growth.change += change;
        if growth.is_due() && !state.is_running {
            let sessions = self.session_manager();
            let work = move || sessions.background.statistics.run(&sessions);
            state.is_running = thread::Builder::new().name("statistics".to_owned()).spawn(work).is_ok();
        }
    }

    /// Measures a table and stores the result. Does nothing on a replica, or for a temporary table.
    pub(super) fn store_statistics(&mut self, id: u32) -> SqlResult<()> {
        let store = self.own_store.volume().clone();
        let Some(table) = self.schema_view().permanent_table_by_id(id)?.filter(|_| store.is_writable())
        else {
            return Ok(());
        };
        let TxnOptions { killed, freshness, .. } = self.txn_options();
        let mut snapshot = store.begin(TxnOptions {
            read_only: true,
            freshness,
            killed: killed.clone(),
            ..TxnOptions::default()
        });
        snapshot.begin_statement()?;
        let statistics = StoredStatistics::measure(&table, &mut *snapshot, &killed)?;
        drop(snapshot);
        self.with_ddl_executor(|executor| {
            executor.transaction(|_, txn| {
                // The key must not be written after the table's keys have been deleted.
                let definition = txn.get(&definition_key(&table), ReadMode::Share)?;
                if definition.is_some_and(|it| matches_table_version(&it, &table)) {
                    statistics.save(id, txn)
                } else {
                    Ok(())
                }
            })
        })?;
        self.context.instance.statistics.analyze(id);
        Ok(())
    }
}
