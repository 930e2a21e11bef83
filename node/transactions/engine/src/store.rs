//! Implements `node-sql`'s row store interface on top of the engine.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use bytes::Bytes;
use node_core::injected_bugs::{InjectedBug, is_injected};
use node_core::quorum::ClusterMode;
use node_core::wire::ReservedIds;
use node_store_api::changes::ChangeTracker;
use node_store_api::row_store::{
    HIDDEN_ROW_COUNTER_FLAG, KeyRange, OpenTransaction, RowStore, StoreError, StoreTxn, TxnOptions,
    WriteConflict, WriterIds,
};

use super::Engine;
use super::Volume;
use super::txn::EngineTxn;

/// The row store that SQL sessions read and write: the instance's engine together with its client for the
/// storage volume.
#[derive(Clone)]
pub struct EngineStore {
    pub(super) engine: Arc<Engine>,
    volume: Arc<dyn Volume>,
}

impl EngineStore {
    pub fn new(engine: Arc<Engine>, volume: Arc<dyn Volume>) -> EngineStore {
        EngineStore { engine, volume }
    }

    /// Like [`RowStore::begin`], but returns the concrete type.
    pub fn txn(&self, options: TxnOptions) -> EngineTxn {
        EngineTxn::new(self.engine.clone(), self.volume.clone(), options)
    }
}

impl RowStore for EngineStore {
    fn begin(&self, options: TxnOptions) -> Box<dyn StoreTxn> {
        Box::new(self.txn(options))
    }

    fn prepared_transactions(&self, options: TxnOptions) -> Result<Vec<Bytes>, StoreError> {
        self.prepared_names(options)
    }

    fn finish_prepared(&self, name: &[u8], commit: bool, options: TxnOptions) -> Result<bool, StoreError> {
        self.end_prepared_by_name(name, commit, options)
    }

    fn open_transactions(&self) -> Vec<OpenTransaction> {
        self.engine.lock_manager.list()
    }

    fn open_transactions_in_cluster(&self) -> Vec<OpenTransaction> {
        self.engine.list_cluster_transactions()
    }

    fn conflicts(&self, after: u64) -> Vec<WriteConflict> {
        self.engine.conflicts(after)
    }

    fn is_writable(&self) -> bool {
        self.engine.is_writer()
    }

    fn supports_serializable(&self) -> bool {
        self.engine.config.mode == ClusterMode::SingleMaster || self.engine.are_read_ranges_enabled()
    }

    fn wait_for_acknowledged_commits(&self, killed: &AtomicBool) -> Result<(), StoreError> {
        self.volume.read_index(killed)
    }

    fn wait_for_other_writers(&self, killed: &AtomicBool) -> Result<(), StoreError> {
        match self.engine.config.mode {
            ClusterMode::SingleMaster => Ok(()),
            _ if is_injected(InjectedBug::BarrierTrustsLease) => self.volume.read_index(killed),
            ClusterMode::MultiMaster => self.volume.barrier(killed),
        }
    }

    fn reserve_auto_increment(
        &self,
        table: u32,
        count: u64,
        last_used: &mut dyn FnMut() -> Result<u64, StoreError>,
    ) -> Result<u64, StoreError> {
        if !self.engine.is_writer() {
            return Err(StoreError::ReadOnly);
        }
        // Other writers insert AUTO_INCREMENT values too, so reload the largest value in use. Hidden row IDs
        // need no reload: no statement can choose one, so they cannot collide.
        if self.engine.config.mode == ClusterMode::MultiMaster && table & HIDDEN_ROW_COUNTER_FLAG == 0 {
            let used = last_used()?;
            self.engine.auto_increment.advance_to(table, used);
            return self.engine.auto_increment.reserve(table, count, &mut || Ok(used));
        }
        self.engine.auto_increment.reserve(table, count, last_used)
    }

    fn reserve_consecutive_auto_increment(&self, table: u32, count: u64, used: u64) -> u64 {
        self.engine.auto_increment.reserve_consecutive(table, count, used)
    }

    fn announce_reserved_ids(&self, reserved: ReservedIds) -> Vec<WriterIds> {
        self.volume.announce_reserved_ids(reserved)
    }

    fn advance_auto_increment(&self, table: u32, value: u64) {
        self.engine.auto_increment.note_explicit(table, value);
    }

    fn reset_auto_increment_if_altered(&self, table: u32, renumbered: Option<u64>) {
        self.engine.auto_increment.reset_if_renumbered(table, renumbered.unwrap_or(0));
    }

    fn release_auto_increment(&self, table: u32, first: u64, count: u64) {
        self.engine.auto_increment.unreserve(table, first, count);
    }

    fn last_auto_increment(&self, table: u32) -> Option<u64> {
        self.engine.auto_increment.last(table)
    }

    fn peek_auto_increment(&self, table: u32) -> Option<u64> {
        self.engine.auto_increment.peek(table)
    }

    fn auto_increment_step(&self) -> (u64, u64) {
        self.engine.auto_increment.step()
    }

    fn catalog_version(&self) -> u64 {
        self.engine.catalog_version()
    }

    fn changes(&self) -> &ChangeTracker {
        &self.engine.changes
    }

    fn estimate_rows(&self, range: &KeyRange) -> Option<u64> {
        self.engine.estimate_rows(range)
    }

    fn is_cached(&self, range: &KeyRange) -> bool {
        self.engine.cache.read().covers(&range.start, range.end.as_ref())
    }

    fn sample_keys(&self, range: &KeyRange) -> Vec<Bytes> {
        self.engine.sample(range).keys.clone()
    }
}
