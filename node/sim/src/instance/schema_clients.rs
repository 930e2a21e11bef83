//! Clients that change, write and read the tables of [`super::schema_tables`] concurrently, on every instance.

use std::collections::BTreeMap;

use node_binlog_store::is_logging;
use node_coordination::table_locks::MetadataLockSet;
use node_engine::EngineStore;
use node_error_codes::{
    ER_DUP_ENTRY, ER_GET_ERRNO, ER_LOCK_DEADLOCK, ER_LOCK_WAIT_TIMEOUT, ER_NO_SUCH_TABLE,
    ER_OPTION_PREVENTS_STATEMENT, ER_QUERY_TIMEOUT, ER_TABLE_DEF_CHANGED,
};
use node_locks::runtime;
use node_schema_change::{
    BatchLimits, CatalogSession, RollbackOutcome, SessionLocks, check_definition_at_commit,
};
use node_sql_types::error::{RetryReason, SqlResult};
use node_sql_types::types::Value;
use node_store_api::row_store::{LockWait, ReadFreshness, ReadMode, RowStore, StoreTxn, TxnOptions};
use node_tables::catalog_rows::{pending_ddl_range, scan_all};
use node_tables::definition::TableState;
use node_tables::encoding::{decode_row, encode_row};

use super::binary_log::awaits_log;
use super::schema_changes::{SchemaStatement, random_below};
use super::schema_tables::{
    LOSS, ROWS, TABLES, check_table_in_snapshot, insert_row, primary_key, reference_key, stored_form,
    table_name,
};
use super::session::LOCK_WAIT_TIMEOUT;
use super::threads::{sleep, with_host};
use super::{SimInstance, lock_host};
use crate::net::{MS, Micros};

/// One step of a client, and the longest pause before it.
type ClientRole = (fn(&SchemaClient) -> SqlResult<()>, Micros);

/// The counter clients have the lower connection IDs.
const FIRST_CONNECTION: u64 = 10;
const ATTEMPTS_MAX: usize = 3;
const POLL_INTERVAL: Micros = 60 * MS;
/// The longest time for which a reader keeps its snapshot before it reads.
const SNAPSHOT_AGE_MAX: Micros = 400 * MS;
const PREEMPTION_MAX: Micros = 60 * MS;
/// The errors that outages, conflicts and other schema changes may cause.
const EXPECTED_ERRORS: [u16; 8] = [
    ER_GET_ERRNO,
    ER_DUP_ENTRY,
    ER_NO_SUCH_TABLE,
    ER_LOCK_WAIT_TIMEOUT,
    ER_LOCK_DEADLOCK,
    ER_OPTION_PREVENTS_STATEMENT,
    ER_TABLE_DEF_CHANGED,
    ER_QUERY_TIMEOUT,
];

struct SchemaClient {
    store: EngineStore,
    context: lock_host::SimSession,
}

fn have_clients_stopped() -> bool {
    with_host(|instance, context| instance.have_clients_stopped(context))
}

impl SimInstance {
    pub(super) fn start_schema_clients(&mut self, pause: Micros) {
        // In some runs the changes follow each other closely, and in others the writes have room.
        let change: ClientRole = (SchemaClient::change_schema, 4 * pause);
        let roles = [
            change,
            change,
            change,
            (SchemaClient::write_row, 80 * MS),
            (SchemaClient::read_table, 200 * MS),
        ];
        for (connection, (step, pause_max)) in (FIRST_CONNECTION..).zip(roles) {
            self.start_schema_thread(connection, move |client| {
                while !have_clients_stopped() {
                    sleep(random_below(pause_max));
                    let Err(error) = step(client) else { continue };
                    assert!(EXPECTED_ERRORS.contains(&error.code), "unexpected error: {error}");
                }
            });
        }
    }

    /// Starts a thread that does a new writer's cleanup, after the clients have stopped.
    pub(crate) fn start_schema_cleanup(&mut self) {
        self.start_schema_thread(0, |client| {
            let session = client.session();
            // An instance needs some seconds without a stall to conclude that the owner of a restored row is gone.
            let clean_up = || -> SqlResult<bool> {
                session.roll_back_all_orphans()?;
                let pending =
                    session.transaction(|txn| scan_all(txn, &pending_ddl_range(), ReadMode::Latest))?;
                session.collect_garbage().map(|()| pending.is_empty())
            };
            while client.store.is_writable() && !clean_up().is_ok_and(|is_done| is_done) {
                sleep(POLL_INTERVAL);
            }
        });
    }

    /// Starts a thread that rolls back the unfinished changes of a restored volume, which keep its log from opening.
    pub(super) fn start_restore_cleanup(&mut self) {
        self.start_schema_thread(0, |client| {
            while awaits_log() && !have_clients_stopped() {
                if client.store.is_writable() {
                    _ = client.session().roll_back_all_orphans();
                }
                sleep(POLL_INTERVAL);
            }
        });
    }

    fn start_schema_thread(&mut self, connection: u64, work: impl FnOnce(&SchemaClient) + Send + 'static) {
        let context = lock_host::open_session(&self.coordination(), connection);
        let client = SchemaClient { store: self.store(None), context };
        self.background_clients += 1;
        let run = move || {
            work(&client);
            with_host(|instance, _| instance.background_clients -= 1);
        };
        runtime::spawn("schema", run).expect("it is a coroutine");
    }
}

impl SessionLocks for SchemaClient {
    fn commit(&self, mut txn: Box<dyn StoreTxn>) -> SqlResult<()> {
        if self.context.instance.cluster_locks.get().is_some() {
            let (cluster, own) = lock_host::cluster_locks(&self.context);
            cluster.guard_commit(&mut *txn, &own, &MetadataLockSet::new(self.context.instance.clone()))?;
        }
        txn.commit()?;
        // A real thread can lose the CPU here, after the commit has released its locks.
        if random_below(6) == 0 {
            sleep(random_below(PREEMPTION_MAX));
        }
        Ok(())
    }
}

impl SchemaClient {
    /// Returns a session with random settings.
    fn session(&self) -> CatalogSession<'_> {
        let pick = |small, large| if random_below(2) == 0 { small } else { large };
        let freshness = if random_below(2) == 0 { ReadFreshness::Local } else { ReadFreshness::Global };
        CatalogSession {
            store: &self.store,
            instance: &self.context.instance,
            locks: self,
            options: TxnOptions { freshness, lock_wait: LOCK_WAIT_TIMEOUT, ..TxnOptions::default() },
            wait: LockWait::UpTo(LOCK_WAIT_TIMEOUT),
            definition_wait: LockWait::UpTo(LOCK_WAIT_TIMEOUT),
            limits: BatchLimits {
                batch_keys: pick(3, 100),
                index_load_bytes: 400,
                dead_range_keys_min: pick(2, 100),
            },
            claim: None,
        }
    }

    /// Runs a statement again if another schema change was in its way.
    fn with_retries(&self, mut statement: impl FnMut() -> SqlResult<()>) -> SqlResult<()> {
        for _ in 1..ATTEMPTS_MAX {
            let result = statement();
            match result.as_ref().err().and_then(|error| error.retry_reason()) {
                Some(RetryReason::TableInDdl(table)) => self.wait_for_table(table)?,
                Some(RetryReason::StalePlan) => {}
                None => return result,
            }
        }
        statement()
    }

    fn wait_for_table(&self, table: u32) -> SqlResult<()> {
        while !have_clients_stopped() {
            match self.session().poll_change(table)? {
                RollbackOutcome::Running => sleep(random_below(POLL_INTERVAL)),
                RollbackOutcome::NoChange => break,
                RollbackOutcome::RolledBack => {
                    with_host(|_, context| context.oracle.counts.schema_rollbacks += 1);
                    break;
                }
            }
        }
        Ok(())
    }

    fn change_schema(&self) -> SqlResult<()> {
        self.run_statement(&SchemaStatement::random())?;
        self.session().collect_garbage()
    }

    fn run_statement(&self, statement: &SchemaStatement) -> SqlResult<()> {
        let session = self.session();
        // The binary log is complete from the start only if it is turned on before the first table exists.
        let needs_log = with_host(|_, context| context.oracle.workload.binary_log);
        if !self.store.is_writable() || awaits_log() || needs_log && !session.transaction(is_logging)? {
            return Ok(());
        }
        let _queued = match self.context.instance.cluster_locks.get() {
            Some(cluster) => {
                let names = statement.names.iter().map(|name| (&*name.database, &*name.table));
                let tables: BTreeMap<_, _> = names.map(|name| (name, random_below(8) == 0)).collect();
                Some(cluster.queue_schema_change(&tables, &self.context)?)
            }
            None => None,
        };
        let result = self.with_retries(|| statement.run(&session));
        let (line, is_done) = (format!("{statement:?}: {result:?}"), result.is_ok());
        with_host(move |instance, context| {
            context.log(|| format!("instance {}: {line}", instance.index));
            context.oracle.counts.schema_changes += u64::from(is_done);
        });
        result
    }

    fn write_row(&self) -> SqlResult<()> {
        if !self.store.is_writable() {
            return Ok(());
        }
        let table = random_below(TABLES);
        match self.with_retries(|| self.try_write_row(table, random_below(ROWS))) {
            Err(error) if error.code == ER_NO_SUCH_TABLE => {
                self.run_statement(&SchemaStatement::create(table))
            }
            result => result,
        }
    }

    /// Inserts, updates or deletes a row, in the table and in its reference copy.
    fn try_write_row(&self, table: u64, number: u64) -> SqlResult<()> {
        let session = self.session();
        let table = session.read_definition(&table_name(table))?;
        let row = [Value::Int(number as i64), Value::Int(random_below(1 << 32) as i64)];
        let (found, expected) = session.transaction(|txn| {
            check_definition_at_commit(txn, &table, table.state != TableState::Public)?;
            let reference = reference_key(&table, number);
            let found = txn.lock(&primary_key(&table, &row), session.wait)?;
            let expected = txn.lock(&reference, session.wait)?;
            if let Some(old) = &found {
                stored_form(&table, &decode_row(&table, old)?)
                    .into_iter()
                    .try_for_each(|it| txn.delete(it.0))?;
            }
            if found.is_some() && found == expected && random_below(4) == 0 {
                txn.delete(reference)?;
            } else {
                insert_row(txn, &table, &row)?;
                txn.put(reference, encode_row(&table, &row))?;
            }
            Ok((found, expected))
        })?;
        // Only the commit proves that both reads were current.
        assert_eq!(
            found, expected,
            "{LOSS}: row {number} of table {} differs from its reference copy",
            table.id
        );
        Ok(())
    }

    fn read_table(&self) -> SqlResult<()> {
        self.session().transaction(|txn| {
            txn.take_snapshot()?;
            sleep(random_below(SNAPSHOT_AGE_MAX));
            check_table_in_snapshot(txn, &table_name(random_below(TABLES)))
        })
    }
}
