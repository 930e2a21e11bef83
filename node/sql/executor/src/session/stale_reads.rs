//! `ALTER SYSTEM SIMULATE STALE READS`: a replica keeps a snapshot open, and serves one database from it.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use node_error_codes::ER_UNKNOWN_ERROR;
use node_locks::Mutex;
use node_sql_catalog::catalog::Catalog;
use node_sql_types::error::{SqlError, SqlResult, WarningLevel};
use node_sql_types::isolation::IsolationLevel;
use node_store_api::row_store::{ReadFreshness, StoreTxn, TxnOptions};

use super::Session;
use super::plan_cache::CachedPlan;

/// How soon a view that has ended without a statement releases its snapshot.
const EXPIRY_POLL_INTERVAL: Duration = Duration::from_secs(1);
const VIEWS_MAX: usize = 256;

struct StaleView {
    txn: Box<dyn StoreTxn>,
    expires_at: Instant,
    /// Dropping it stops the view's thread.
    _is_open: mpsc::Sender<()>,
}

/// The snapshots of an instance, by database.
#[derive(Default)]
pub(super) struct StaleViews {
    /// Until the first view, statements need not lock `by_database`.
    is_used: AtomicBool,
    by_database: Mutex<HashMap<String, StaleView>>,
}

impl StaleViews {
    /// Ends a database's view if `is_outdated` says so for its snapshot.
    pub(super) fn remove_if(
        &self,
        database: &str,
        is_outdated: impl FnOnce(&mut dyn StoreTxn) -> SqlResult<bool>,
    ) -> SqlResult<()> {
        let mut by_database = self.by_database.lock();
        if by_database.get_mut(database).map_or(Ok(false), |view| is_outdated(&mut *view.txn))? {
            by_database.remove(database);
        }
        Ok(())
    }

    fn remove_ended(&self, is_writer: bool) {
        let now = Instant::now();
        self.by_database.lock().retain(|_, view| !is_writer && now < view.expires_at);
    }
}

impl Session {
    /// Applies all acknowledged commits, and then keeps this replica's view of a database as it is.
    pub(super) fn start_stale_reads(&self, database: &str, duration: Duration) -> SqlResult<()> {
        self.check_stale_reads_possible(database)?;
        let options =
            TxnOptions { freshness: ReadFreshness::Global, read_only: true, ..TxnOptions::default() };
        let mut txn = self.own_store.volume().begin(options);
        txn.take_snapshot()?;
        let ((is_open, closed), sessions) = (mpsc::channel(), self.session_manager());
        let expire = move || {
            while closed.recv_timeout(EXPIRY_POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                sessions.background.stale_views.remove_ended(sessions.writable());
            }
        };
        let views = &self.background.stale_views;
        let mut by_database = views.by_database.lock();
        if by_database.len() >= VIEWS_MAX && !by_database.contains_key(database) {
            let text =
                format!("{VIEWS_MAX} databases already have stale reads. Run ALTER SYSTEM END STALE READS");
            return Err(SqlError::new(ER_UNKNOWN_ERROR, text));
        }
        thread::Builder::new().name("stale-reads".to_owned()).spawn(expire).map_err(SqlError::internal)?;
        let view = StaleView { txn, expires_at: Instant::now() + duration, _is_open: is_open };
        by_database.insert(database.to_owned(), view);
        views.is_used.store(true, Ordering::Release);
        drop(by_database);
        if self.context.instance.host.replicas().len() > 2 {
            let text = "Only this replica has stale reads. Run the statement on the other replicas too";
            self.context.session.lock().warn(WarningLevel::Warning, ER_UNKNOWN_ERROR, text.to_owned());
        }
        Ok(())
    }

    /// Returns once this replica shows all acknowledged commits of a database.
    pub(super) fn end_stale_reads(&self, database: &str) -> SqlResult<()> {
        let ended = self.background.stale_views.by_database.lock().remove(database);
        if ended.is_none() {
            return self.check_stale_reads_possible(database);
        }
        Ok(self.store.wait_for_acknowledged_commits(&self.interrupt.kill.flag())?)
    }

    /// Checks that this is a replica, and that the database exists once it has applied all acknowledged commits.
    fn check_stale_reads_possible(&self, database: &str) -> SqlResult<()> {
        if self.store.is_writable() || self.context.instance.host.multi_master() {
            let text = "Stale reads need a connection to a replica, such as through the reader endpoint";
            return Err(SqlError::new(ER_UNKNOWN_ERROR, text));
        }
        self.store.wait_for_acknowledged_commits(&self.interrupt.kill.flag())?;
        self.schema_view().database(database)?.map(drop).ok_or_else(|| SqlError::unknown_database(database))
    }

    /// Returns a database with stale reads that the statement uses, or that is the session's default.
    pub(super) fn find_stale_database(&self, plan: &CachedPlan) -> Option<String> {
        let views = &self.background.stale_views;
        if !views.is_used.load(Ordering::Acquire) {
            return None;
        }
        views.remove_ended(self.store.is_writable());
        // A session that asks to read its own writes, or all commits, still does.
        if self.context.session.lock().variables.required_read_freshness(true) == ReadFreshness::Global {
            return None;
        }
        let (default, by_database) = (self.database(), views.by_database.lock());
        plan.validity
            .databases
            .names
            .iter()
            .chain(&default)
            .find(|name| by_database.contains_key(*name))
            .cloned()
    }

    /// Begins a transaction at the snapshot of the statement's stale database, if it has one.
    pub(super) fn begin_stale_transaction(&self) -> SqlResult<Option<Box<dyn StoreTxn>>> {
        let Some(database) = &self.stale_database else { return Ok(None) };
        let options = self.txn_options_with_isolation(IsolationLevel::RepeatableRead);
        let mut by_database = self.background.stale_views.by_database.lock();
        let Some(view) = by_database.get_mut(database) else { return Ok(None) };
        Ok(Some(self.own_store.adopt(view.txn.begin_at_snapshot(options.clone())?, &options)))
    }
}
