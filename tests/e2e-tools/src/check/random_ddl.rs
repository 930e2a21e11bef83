//! Random DDL workload: several sessions change the same few tables ([`sessions`]) while others write to them
//! ([`writes`]). Every definition and every row that is read must be one that the [`model`] allows.
//!
//! Unlike the other workloads, this one checks each read at once, and also fails on an unexpected error.

mod changes;
mod model;
mod schema;
mod sessions;
mod verify;
mod writes;

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, MutexGuard, RwLock};
use std::thread::Scope;

use consistency_checker::{ClientOutcome, Micros};
use mysql::Conn;
use mysql::prelude::Queryable;
use node_error_codes::{
    ER_BAD_FIELD_ERROR, ER_ERROR_DURING_COMMIT, ER_GET_ERRNO, ER_LOCK_DEADLOCK, ER_NO_SUCH_TABLE,
    ER_OPTION_PREVENTS_STATEMENT, ER_QUERY_INTERRUPTED, ER_QUERY_TIMEOUT, ER_READ_ONLY_MODE,
    ER_SERVER_SHUTDOWN, ER_TABLE_DEF_CHANGED,
};

use super::cluster::ClusterEndpoints;
use super::connect::{self, ClientConnection, Connector, TABLE_SCAN_TIMEOUT};
use super::context::RunContext;
use super::random::Random;
use super::tables::retry_until_timeout;
use super::{CheckError, print_line};
use changes::{ChangeKind, set_feature, set_name};
use model::Model;
use schema::{TABLES, Table};

pub(crate) const DATABASE: &str = schema::DATABASE;
/// The number of clients that report their transactions to the [`RunContext`].
pub(crate) const CLIENTS: u32 = writes::WRITERS;

/// Errors after which a statement has had no effect: a conflict, a read-only instance (two codes), no quorum,
/// KILL QUERY, a concurrent schema change, and a rename that has left no table or another one under the name.
const REFUSALS: [u16; 8] = [
    ER_LOCK_DEADLOCK,
    ER_OPTION_PREVENTS_STATEMENT,
    ER_READ_ONLY_MODE,
    ER_GET_ERRNO,
    ER_QUERY_INTERRUPTED,
    ER_TABLE_DEF_CHANGED,
    ER_NO_SUCH_TABLE,
    ER_BAD_FIELD_ERROR,
];
/// Errors that leave the outcome open: an unconfirmed commit, a shutdown, and the loss of cluster-wide locks.
const UNKNOWN_OUTCOMES: [u16; 3] = [ER_QUERY_TIMEOUT, ER_SERVER_SHUTDOWN, ER_ERROR_DURING_COMMIT];
const RECENT_CHANGES_MAX: usize = 40;
const PRINTED_STATEMENT_CHARS_MAX: usize = 200;
/// A run needs this many schema changes, and one more for every ten seconds.
const CHANGES_MIN: u64 = 10;

#[derive(Debug, Default)]
struct DdlCounts {
    changes: BTreeMap<ChangeKind, u64>,
    refused_changes: u64,
    unknown_changes: u64,
    settled_changes: u64,
    killed_queries: u64,
    table_reads: u64,
    index_reads: u64,
    errors: BTreeMap<u16, u64>,
    unexpected_errors: BTreeMap<u16, u64>,
}

/// The state that the workload's clients share.
pub(crate) struct RandomDdl<'a> {
    context: &'a RunContext,
    endpoints: ClusterEndpoints,
    model: Model,
    /// The name under which each table was last seen.
    names: Mutex<BTreeMap<Table, &'static str>>,
    /// For each family. A rename holds the lock exclusively until its outcome is settled.
    name_locks: [RwLock<()>; 3],
    counts: Mutex<DdlCounts>,
    /// The evidence for a violation, or `None` once it has been printed.
    recent_changes: Mutex<Option<VecDeque<String>>>,
}

impl<'a> RandomDdl<'a> {
    /// Creates and fills the tables.
    pub(crate) fn create(endpoints: &ClusterEndpoints, context: &'a RunContext) -> Result<Self, CheckError> {
        let workload = RandomDdl {
            context,
            endpoints: ClusterEndpoints { database: DATABASE.to_owned(), ..endpoints.clone() },
            model: Model::default(),
            names: Mutex::new(TABLES.map(|table| (table, table.first_name())).into()),
            name_locks: Default::default(),
            counts: Mutex::default(),
            recent_changes: Mutex::new(Some(VecDeque::new())),
        };
        // On an overloaded host, the writer can fail over without any injected fault.
        retry_until_timeout(|| {
            let writer = &endpoints.writers[0];
            workload.create_tables(&mut connect::open_with_timeout(endpoints, writer, TABLE_SCAN_TIMEOUT)?)
        })
        .map_err(|source| CheckError::Database { what: "create the tables of random DDL", source })?;
        Ok(workload)
    }

    fn create_tables(&self, conn: &mut Conn) -> mysql::Result<()> {
        for verb in ["DROP DATABASE IF EXISTS", "CREATE DATABASE", "USE"] {
            conn.query_drop(format!("{verb} {DATABASE}"))?;
        }
        for table in TABLES {
            let (statement, features) = table.create();
            conn.query_drop(statement)?;
            let effects = features.into_iter().map(|feature| set_feature(table, feature, true));
            let effects = effects.chain([set_name(table, table.first_name())]).collect();
            self.model.acknowledge(self.model.begin_write(effects));
            self.load_table(conn, table)?;
        }
        Ok(())
    }

    /// Starts the clients. The first [`CLIENTS`] of them are numbered from `first`.
    pub(crate) fn spawn<'scope>(&'scope self, scope: &'scope Scope<'scope, '_>, first: u32, kills: bool) {
        for client in first..first + CLIENTS {
            scope.spawn(move || self.write_rows(client));
        }
        for session in 0..sessions::SESSIONS {
            scope.spawn(move || self.change_schemas(session));
        }
        scope.spawn(|| self.reload_rows());
        scope.spawn(move || self.verify_tables(first + CLIENTS));
        if kills {
            scope.spawn(move || self.kill_queries(first + CLIENTS + 1));
        }
    }

    fn random(&self, client: u32) -> Random {
        Random::new(self.context.seed, u64::from(client) << 32)
    }

    /// The statements may wait for a whole queue of schema changes.
    fn connector(&self, first: usize) -> Connector<'_> {
        Connector::new(&self.endpoints.writers, &self.endpoints, self.context, first)
            .with_statement_timeout(TABLE_SCAN_TIMEOUT)
    }

    fn name_of(&self, table: Table) -> &'static str {
        self.names.lock().expect("the mutex is not poisoned")[&table]
    }

    fn counts(&self) -> MutexGuard<'_, DdlCounts> {
        self.counts.lock().expect("the mutex is not poisoned")
    }

    /// Classifies a statement's result. An error that is neither general nor `expected` is a violation.
    fn outcome(&self, statement: &str, result: mysql::Result<()>, expected: &[u16]) -> ClientOutcome {
        let error = match result {
            Ok(()) => return ClientOutcome::Committed,
            Err(mysql::Error::MySqlError(error)) => error,
            Err(_) => return ClientOutcome::Unknown,
        };
        let mut counts = self.counts();
        let is_refused = REFUSALS.contains(&error.code) || expected.contains(&error.code);
        if is_refused || UNKNOWN_OUTCOMES.contains(&error.code) {
            *counts.errors.entry(error.code).or_default() += 1;
        } else if *counts.unexpected_errors.entry(error.code).and_modify(|count| *count += 1).or_insert(1)
            == 1
        {
            let seconds = self.context.now() / 1_000_000;
            self.context.record_violation(format!(
                "at {seconds} s, unexpected {error} from {statement:.PRINTED_STATEMENT_CHARS_MAX$}"
            ));
        }
        if is_refused { ClientOutcome::Refused } else { ClientOutcome::Unknown }
    }

    /// Runs statements that do not change the model. They get the connection and the name of its instance.
    fn read<T>(
        &self,
        link: &mut ClientConnection<'_>,
        statements: impl FnOnce(&mut Conn, &str) -> mysql::Result<T>,
    ) -> Option<T> {
        let place = &self.endpoints.instances[link.instance].0;
        let result = link.with_driver(|conn| statements(conn, place));
        result.map_err(|error| self.outcome(&format!("a check on {place}"), Err(error), &[])).ok()
    }

    fn log_change(&self, instance: usize, began: Micros, statement: &str, result: &mysql::Result<()>) {
        let (place, from, to) =
            (&self.endpoints.instances[instance].0, began / 1_000, self.context.now() / 1_000);
        let result = match result {
            Ok(()) => "OK".to_owned(),
            Err(mysql::Error::MySqlError(error)) => format!("error {}", error.code),
            Err(_) => "connection lost".to_owned(),
        };
        if let Some(recent) = &mut *self.recent_changes.lock().expect("the mutex is not poisoned") {
            if recent.len() == RECENT_CHANGES_MAX {
                recent.pop_front();
            }
            recent.push_back(format!("  {from}..{to} ms on {place}: {statement}: {result}"));
        }
    }

    fn print_recent_changes(&self) {
        if let Some(recent) = self.recent_changes.lock().expect("the mutex is not poisoned").take() {
            print_line(&format!("the last schema changes:\n{}", Vec::from(recent).join("\n")));
        }
    }

    /// Returns what the workload has yet to achieve for its checks to mean something.
    pub(crate) fn missing_progress(&self, seconds: u64, needs_every_kind: bool) -> Vec<String> {
        let counts = self.counts();
        let (changes, required) = (counts.changes.values().sum::<u64>(), CHANGES_MIN + seconds / 10);
        let unsettled = counts.unknown_changes - counts.settled_changes;
        let kinds =
            ChangeKind::ALL.into_iter().filter(|kind| needs_every_kind && !counts.changes.contains_key(kind));
        [
            (changes < required).then(|| format!("only {changes} of {required} random schema changes")),
            (unsettled > 0)
                .then(|| format!("{unsettled} schema changes have not ended or cannot be settled")),
            (counts.index_reads == 0).then(|| "no query has used an index".to_owned()),
        ]
        .into_iter()
        .flatten()
        .chain(kinds.map(|kind| format!("no schema change of the kind {kind:?}")))
        .collect()
    }

    pub(crate) fn print_summary(&self) {
        if !self.context.violations().is_empty() {
            self.print_recent_changes();
        }
        let counts = self.counts();
        let DdlCounts { refused_changes, unknown_changes, killed_queries, table_reads, index_reads, .. } =
            *counts;
        print_line(&format!(
            "random DDL: {} committed, {refused_changes} refused, {unknown_changes} unknown: {:?}\n\
             random DDL: {table_reads} table reads, {index_reads} index reads, {killed_queries} KILL QUERY; \
             expected errors {:?}, unexpected errors {:?}",
            counts.changes.values().sum::<u64>(),
            counts.changes,
            counts.errors,
            counts.unexpected_errors,
        ));
    }
}

/// Returns a connection to a writer. After a switchover, the cluster endpoint can still route to the old writer,
/// whose reads may be stale.
fn writable<'c, 'a>(connector: &'c mut Connector<'a>) -> Option<&'c mut ClientConnection<'a>> {
    if connector.connection()?.is_replica {
        connector.switch_endpoint();
        return None;
    }
    connector.connection().filter(|link| !link.is_replica)
}
