//! A session's row store: the volume, plus the session's *local* temporary tables.
//!
//! A replica cannot write to the volume, so it keeps temporary tables in memory. Their rows, index entries and
//! catalog rows have the same encoding as those of any other table. The key alone decides where it is stored
//! ([`is_local_key`]), so the code that runs statements is the same for both kinds of table.
//!
//! Only one session uses these keys, so they need no locks and no versions. A transaction changes them in place
//! and keeps an undo log. Until the session creates a local table, it uses the volume's transactions directly.

mod local_rows;
mod txn;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use bytes::Bytes;
use node_core::wire::ReservedIds;
use node_locks::Mutex;
use node_sql_types::error::SqlResult;
use node_store_api::changes::ChangeTracker;
use node_store_api::keys::{index_range, table_range};
use node_store_api::row_store::{
    HIDDEN_ROW_COUNTER_FLAG, Key, KeyRange, OpenTransaction, RowStore, StoreError, StoreTxn, TxnOptions,
    WriterIds,
};
use node_tables::catalog_rows::{
    CatalogRowOwner, KeysPendingDeletion, catalog_row_owner, decode, pending_deletions_range,
};

use local_rows::LocalRows;
use txn::SessionTxn;

/// Local tables have the highest IDs below [`HIDDEN_ROW_COUNTER_FLAG`]. The volume counts its IDs up from 16.
pub(crate) const FIRST_LOCAL_TABLE_ID: u32 = node_schema_change::TABLE_ID_LIMIT;
/// The number of keys that the planner's statistics are based on.
const SAMPLE_KEYS: usize = 16;

/// Returns the internal name of a local table. No other table has such a name, because a name that a client
/// chooses cannot end with a space.
pub(crate) fn local_table_name(number: u64) -> String {
    format!("#sql-{number} ")
}

/// Returns whether an internal table name comes from [`local_table_name`].
pub(crate) fn is_local_name(name: impl AsRef<[u8]>) -> bool {
    name.as_ref().starts_with(b"#sql-") && name.as_ref().ends_with(b" ")
}

pub(crate) fn is_local_id(table: u32) -> bool {
    (FIRST_LOCAL_TABLE_ID..HIDDEN_ROW_COUNTER_FLAG).contains(&table)
}

/// Returns whether a key is a row, an index entry or a catalog row of a local table.
fn is_local_key(key: &[u8]) -> bool {
    match catalog_row_owner(key) {
        Some(CatalogRowOwner::Name(name)) => is_local_name(name),
        Some(CatalogRowOwner::Id(table)) => is_local_id(table),
        None => key.first_chunk().is_some_and(|id| is_local_id(u32::from_be_bytes(*id))),
    }
}

fn is_local_counter(counter: u32) -> bool {
    is_local_id(counter & !HIDDEN_ROW_COUNTER_FLAG)
}

/// The row store of one session.
pub(crate) struct SessionStore {
    volume: Arc<dyn RowStore>,
    local: Arc<Mutex<LocalRows>>,
    is_enabled: AtomicBool,
}

impl SessionStore {
    pub(crate) fn new(volume: Arc<dyn RowStore>) -> Self {
        Self { volume, local: Arc::default(), is_enabled: AtomicBool::new(false) }
    }
    /// Returns the store that all sessions share.
    pub(crate) fn volume(&self) -> &Arc<dyn RowStore> {
        &self.volume
    }
    /// Returns whether the session has ever created a local table.
    pub(crate) fn has_used_local_tables(&self) -> bool {
        self.is_enabled.load(Ordering::Relaxed)
    }
    /// Gives later transactions, and the session's `open` one, access to local tables.
    pub(crate) fn enable_local_tables(&self, open: &mut Option<Box<dyn StoreTxn>>, options: &TxnOptions) {
        if !self.is_enabled.swap(true, Ordering::Relaxed) {
            *open = open.take().map(|txn| self.extend(txn, options));
        }
    }
    /// Gives a new transaction of the volume access to the session's local tables.
    pub(crate) fn adopt(&self, txn: Box<dyn StoreTxn>, options: &TxnOptions) -> Box<dyn StoreTxn> {
        if self.has_used_local_tables() { self.extend(txn, options) } else { txn }
    }
    fn extend(&self, txn: Box<dyn StoreTxn>, options: &TxnOptions) -> Box<dyn StoreTxn> {
        Box::new(SessionTxn::new(txn, self.local.clone(), options.limit.clone(), !self.volume.is_writable()))
    }
    /// Returns an ID for a local table. Sessions get different IDs, because the instance caches statistics by ID.
    pub(crate) fn allocate_table_id() -> u32 {
        static ALLOCATED: AtomicU32 = AtomicU32::new(0);
        let number = ALLOCATED.fetch_add(1, Ordering::Relaxed);
        FIRST_LOCAL_TABLE_ID + number % (HIDDEN_ROW_COUNTER_FLAG - FIRST_LOCAL_TABLE_ID)
    }
    /// Frees the memory of the local tables and indexes that have been dropped.
    pub(crate) fn collect_local_garbage(&self) -> SqlResult<()> {
        let mut local = self.local.lock();
        for (_, row) in local.scan(&pending_deletions_range(), false, usize::MAX) {
            let KeysPendingDeletion { table, index } = decode(&row)?;
            local.remove_range(&index.map_or_else(|| table_range(table), |index| index_range(table, index)));
            if index.is_none() {
                local.next_values.retain(|counter, _| counter & !HIDDEN_ROW_COUNTER_FLAG != table);
                local.counter_resets.remove(&table);
            }
        }
        local.remove_range(&pending_deletions_range());
        Ok(())
    }
}

impl RowStore for SessionStore {
    fn begin(&self, options: TxnOptions) -> Box<dyn StoreTxn> {
        if !self.has_used_local_tables() {
            return self.volume.begin(options);
        }
        self.extend(self.volume.begin(options.clone()), &options)
    }
    fn open_transactions(&self) -> Vec<OpenTransaction> {
        self.volume.open_transactions()
    }
    fn open_transactions_in_cluster(&self) -> Vec<OpenTransaction> {
        self.volume.open_transactions_in_cluster()
    }
    fn is_writable(&self) -> bool {
        self.volume.is_writable()
    }
    fn supports_serializable(&self) -> bool {
        self.volume.supports_serializable()
    }
    fn wait_for_acknowledged_commits(&self, killed: &AtomicBool) -> Result<(), StoreError> {
        self.volume.wait_for_acknowledged_commits(killed)
    }
    fn wait_for_other_writers(&self, killed: &AtomicBool) -> Result<(), StoreError> {
        self.volume.wait_for_other_writers(killed)
    }
    fn reserve_auto_increment(
        &self,
        table: u32,
        count: u64,
        last_used: &mut dyn FnMut() -> Result<u64, StoreError>,
    ) -> Result<u64, StoreError> {
        if !is_local_counter(table) {
            return self.volume.reserve_auto_increment(table, count, last_used);
        }
        // `last_used` reads the local rows, so the mutex must be free.
        let used = self.last_auto_increment(table).map_or_else(last_used, Ok)?;
        Ok(self.reserve_consecutive_auto_increment(table, count, used))
    }
    fn reserve_consecutive_auto_increment(&self, table: u32, count: u64, used: u64) -> u64 {
        if !is_local_counter(table) {
            return self.volume.reserve_consecutive_auto_increment(table, count, used);
        }
        let mut local = self.local.lock();
        let next = local.next_values.entry(table).or_default();
        let first = used.saturating_add(1).max(*next);
        *next = first.saturating_add(count);
        first
    }
    fn announce_reserved_ids(&self, reserved: ReservedIds) -> Vec<WriterIds> {
        self.volume.announce_reserved_ids(reserved)
    }
    fn advance_auto_increment(&self, table: u32, value: u64) {
        if !is_local_counter(table) {
            self.volume.advance_auto_increment(table, value);
        } else if let Some(next) = self.local.lock().next_values.get_mut(&table) {
            *next = value.saturating_add(1).max(*next);
        }
    }
    fn reset_auto_increment_if_altered(&self, table: u32, reset_count: Option<u64>) {
        if !is_local_counter(table) {
            return self.volume.reset_auto_increment_if_altered(table, reset_count);
        }
        let mut local = self.local.lock();
        if local.counter_resets.insert(table, reset_count).is_some_and(|known| known < reset_count) {
            local.next_values.remove(&table);
        }
    }
    fn release_auto_increment(&self, table: u32, first: u64, count: u64) {
        if !is_local_counter(table) {
            self.volume.release_auto_increment(table, first, count);
        } else if let Some(next) = self.local.lock().next_values.get_mut(&table)
            && *next == first.saturating_add(count)
        {
            *next = first;
        }
    }
    fn last_auto_increment(&self, table: u32) -> Option<u64> {
        if !is_local_counter(table) {
            return self.volume.last_auto_increment(table);
        }
        self.local.lock().next_values.get(&table).map(|next| next - 1)
    }
    fn peek_auto_increment(&self, table: u32) -> Option<u64> {
        if is_local_counter(table) {
            self.last_auto_increment(table)
        } else {
            self.volume.peek_auto_increment(table)
        }
    }
    fn auto_increment_step(&self) -> (u64, u64) {
        self.volume.auto_increment_step()
    }
    fn prepared_transactions(&self, options: TxnOptions) -> Result<Vec<Bytes>, StoreError> {
        self.volume.prepared_transactions(options)
    }
    fn finish_prepared(&self, name: &[u8], commit: bool, options: TxnOptions) -> Result<bool, StoreError> {
        self.volume.finish_prepared(name, commit, options)
    }
    fn catalog_version(&self) -> u64 {
        self.volume.catalog_version()
    }
    fn changes(&self) -> &ChangeTracker {
        self.volume.changes()
    }
    fn estimate_rows(&self, range: &KeyRange) -> Option<u64> {
        if !is_local_key(&range.start) {
            return self.volume.estimate_rows(range);
        }
        Some(self.local.lock().estimate_count(range) as u64)
    }
    fn is_cached(&self, range: &KeyRange) -> bool {
        is_local_key(&range.start) || self.volume.is_cached(range)
    }
    fn sample_keys(&self, range: &KeyRange) -> Vec<Key> {
        if !is_local_key(&range.start) {
            return self.volume.sample_keys(range);
        }
        let local = self.local.lock();
        let step = local.estimate_count(range).div_ceil(SAMPLE_KEYS).max(1);
        local.range(range).step_by(step).take(SAMPLE_KEYS).map(|(key, _)| key.clone()).collect()
    }
}
