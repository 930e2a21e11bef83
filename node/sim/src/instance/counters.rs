//! Clients that increment counters under row locks, XA transactions, named locks and table locks.
//!
//! A counter has two rows. An increment reads both, and writes the next number into either. Two increments therefore
//! need not write the same row, and only their lock keeps them from committing the same number.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use node_coordination::CoordinationState;
use node_coordination::cluster_locks::{TableLockScope, TableLockTarget};
use node_coordination::table_locks::{MetadataLockKey, MetadataLockMode, MetadataLockSet};
use node_core::ids::Key;
use node_core::quorum::ClusterMode;
use node_core::txn::SharedTxn;
use node_engine::EngineStore;
use node_locks::runtime;
use node_sql_types::error::{SqlError, SqlResult};
use node_store_api::log_rows::LOG_TABLE;
use node_store_api::row_store::{ReadFreshness, ReadMode, RowStore, StoreTxn, TxnOptions};
use node_tables::catalog_rows::table_key;

use super::session::LOCK_WAIT_TIMEOUT;
use super::threads::{sleep, with_host};
use super::workload::key;
use super::{SimInstance, lock_host};
use crate::net::{MS, Micros};

const PAUSE_MAX: Micros = 200 * MS;
/// The longest time between reading a counter and writing it.
const HOLD_MAX: Micros = 60 * MS;
/// How long an XA client waits for a lock before it looks for abandoned transactions.
const XA_RECOVERY_AFTER: Duration = Duration::from_millis(300);
const DATABASE: &str = "app";
const TABLE: &str = "counters";

/// What protects a counter. Each kind has its own counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Protection {
    RowLocks,
    Xa,
    NamedLock,
    TableLock,
}

impl Protection {
    /// Returns the protection that each client of an instance uses.
    pub(crate) fn of_clients(mode: ClusterMode) -> &'static [Protection] {
        match mode {
            ClusterMode::SingleMaster => &[Self::RowLocks, Self::RowLocks, Self::Xa, Self::Xa],
            ClusterMode::MultiMaster => &[Self::RowLocks, Self::NamedLock, Self::TableLock],
        }
    }

    fn rows(self) -> [Key; 2] {
        [0, 1].map(|row| key(b'n', 2 * self as u64 + row))
    }
}

fn flip_coin() -> bool {
    runtime::random_u64().is_multiple_of(2)
}

struct CounterClient {
    protection: Protection,
    store: EngineStore,
    options: TxnOptions,
    context: lock_host::SimSession,
}

impl SimInstance {
    pub(super) fn start_counter_clients(&mut self, state: &Arc<CoordinationState>, cluster_row_locks: bool) {
        for (connection, protection) in (1..).zip(Protection::of_clients(self.mode)) {
            let options = TxnOptions {
                freshness: ReadFreshness::Global,
                lock_wait: if *protection == Protection::Xa { XA_RECOVERY_AFTER } else { LOCK_WAIT_TIMEOUT },
                cluster_row_locks,
                connection,
                ..TxnOptions::default()
            };
            let client = CounterClient {
                protection: *protection,
                store: self.store(None),
                options,
                context: lock_host::open_session(state, connection),
            };
            self.background_clients += 1;
            runtime::spawn("counter", move || client.run()).expect("it is a coroutine");
        }
    }
}

impl CounterClient {
    fn run(self) {
        let protection = self.protection;
        while !with_host(|instance, context| instance.have_clients_stopped(context)) {
            sleep(runtime::random_u64() % PAUSE_MAX);
            let result = match protection {
                _ if !self.store.is_writable() => continue,
                Protection::RowLocks => self.increment().and_then(|txn| Ok(txn.commit()?)),
                Protection::Xa => self.increment_in_two_phases(),
                Protection::NamedLock => self.increment_under_named_lock(),
                Protection::TableLock => self.increment_under_table_lock(),
            };
            with_host(move |instance, context| {
                context.log(|| {
                    format!("instance {}: increment with {protection:?}: {result:?}", instance.index)
                });
                if result.is_ok() {
                    context.oracle.counts.increments += 1;
                    context.oracle.last_increments.insert((instance.index, protection), context.now);
                }
            });
        }
        with_host(|instance, _| instance.background_clients -= 1);
    }

    fn begin(&self) -> Box<dyn StoreTxn> {
        self.store.begin(self.options.clone())
    }

    /// Reads the counter, and returns the write that increments it.
    fn next_write(&self, txn: &mut dyn StoreTxn, mode: ReadMode) -> SqlResult<(Key, Bytes)> {
        let [first, second] = self.protection.rows();
        let largest = txn.get(&first, mode)?.max(txn.get(&second, mode)?);
        let number =
            largest.map_or(0, |value| u64::from_be_bytes(value[..].try_into().expect("eight bytes")));
        sleep(runtime::random_u64() % HOLD_MAX);
        Ok((if flip_coin() { first } else { second }, Bytes::copy_from_slice(&(number + 1).to_be_bytes())))
    }

    /// Returns an open transaction that has incremented the counter with SELECT FOR UPDATE.
    fn increment(&self) -> SqlResult<Box<dyn StoreTxn>> {
        let mut txn = self.begin();
        let (key, value) = self.next_write(&mut *txn, ReadMode::Update)?;
        txn.put(key, value)?;
        Ok(txn)
    }

    /// Follows the manual's procedure for XA, including the recovery after an error.
    fn increment_in_two_phases(&self) -> SqlResult<()> {
        let finish = |name: &[u8], commit| self.store.finish_prepared(name, commit, self.options.clone());
        let txn = self.increment().or_else(|error| {
            for name in self.store.prepared_transactions(self.options.clone())? {
                finish(&name, flip_coin())?;
            }
            Err(error)
        })?;
        let name = runtime::random_u64().to_be_bytes();
        let prepared = txn.prepare(&name);
        sleep(runtime::random_u64() % HOLD_MAX);
        finish(&name, prepared.is_ok())?;
        Ok(prepared?)
    }

    fn increment_under_named_lock(&self) -> SqlResult<()> {
        let (cluster, own) = lock_host::cluster_locks(&self.context);
        let TxnOptions { connection, lock_wait, killed, .. } = &self.options;
        if !cluster.acquire_named(TABLE, (&own, *connection), Some(*lock_wait), killed)? {
            return Err(SqlError::lock_timeout());
        }
        let result = self.increment_without_row_locks(&MetadataLockSet::new(self.context.instance.clone()));
        own.release_all_named();
        result
    }

    /// Uses LOCK TABLES, or else an ordinary transaction, which the table locks of others must keep out.
    fn increment_under_table_lock(&self) -> SqlResult<()> {
        let (cluster, _) = lock_host::cluster_locks(&self.context);
        let mut local = MetadataLockSet::new(self.context.instance.clone());
        let (name, definition) = (MetadataLockKey::table(DATABASE, TABLE), table_key(DATABASE, TABLE));
        let mut txn =
            self.store.begin(TxnOptions { freshness: ReadFreshness::Local, ..self.options.clone() });
        if txn.get(&definition, ReadMode::Latest)?.is_none() {
            txn.put(definition.clone(), Bytes::new())?;
        }
        txn.commit()?;
        if flip_coin() {
            local.acquire(name, MetadataLockMode::Write, &self.context)?;
            let mut txn = self.increment()?;
            txn.add_read_check(&definition)?;
            return self.commit(txn, &local);
        }
        let target = TableLockTarget { database: DATABASE.to_owned(), table: TABLE.to_owned(), write: true };
        let _lock =
            cluster.acquire_tables(TableLockScope::Tables(vec![target]), &mut local, &self.context)?;
        self.increment_without_row_locks(&local)
    }

    fn increment_without_row_locks(&self, local: &MetadataLockSet) -> SqlResult<()> {
        let (key, value) = self.next_write(&mut *self.begin(), ReadMode::Snapshot)?;
        let mut txn = self.begin();
        txn.put(key, value)?;
        self.commit(txn, local)
    }

    fn commit(&self, mut txn: Box<dyn StoreTxn>, local: &MetadataLockSet) -> SqlResult<()> {
        let (cluster, own) = lock_host::cluster_locks(&self.context);
        cluster.guard_commit(&mut *txn, &own, local)?;
        Ok(txn.commit()?)
    }
}

/// Asserts that no increment was lost, and that a prepared transaction has kept its locks until it ended.
pub(crate) fn check_counters<'t>(committed: impl Iterator<Item = &'t SharedTxn> + Clone) {
    for protection in [Protection::RowLocks, Protection::Xa, Protection::NamedLock, Protection::TableLock] {
        let (rows, mut numbers) = (protection.rows(), BTreeSet::new());
        for txn in committed.clone() {
            for write in txn.writes.iter().filter(|write| rows.contains(&write.key)) {
                assert!(
                    numbers.insert(&write.value),
                    "{} repeats an increment despite {protection:?}",
                    txn.id
                );
            }
        }
    }
    // Only prepared transactions are stored under such keys, and each of them locks the same counter.
    let mut prepared = None;
    for txn in committed {
        if let Some(write) =
            txn.writes.last().filter(|write| write.key[..] >= (LOG_TABLE + 1).to_be_bytes()[..])
        {
            assert!(
                write.value.is_none() || prepared.is_none(),
                "{} ignores the locks of {prepared:?}",
                txn.id
            );
            prepared = write.value.as_ref().map(|_| txn.id);
        }
    }
}
