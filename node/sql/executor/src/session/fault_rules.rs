//! Matches a session's statements and commits against the fault rules (`docs/rfcs/0023-fault-rules.md`).

use std::sync::Arc;
use std::sync::atomic::Ordering;

use node_fault_rules::rules::{StoredRule, normalized_statement};
use node_fault_rules::trace::{ResumeAction, TraceEvent, TracedStatement, Verb, source_comment};
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::context::InstanceState;
use node_sql_catalog::plan::Statement;
use node_sql_parser::ast::Transaction;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::faults::{FaultAction, FaultEvent, FaultTiming};
use node_sql_types::like::like_matches;
use node_sql_types::schema::TableName;
use node_store_api::accesses::AccessLog;

use super::Session;
use super::plan_cache::CachedPlan;
use crate::fault_rule_store::FaultRuleStore;

/// How many distinct writes of a transaction are kept for LIKE and for the trace.
const WRITES_MAX: usize = 200;

#[derive(Default)]
pub(super) struct SessionFaults {
    /// False for the sessions of the server and of the operator, which no rule matches.
    pub(super) is_client: bool,
    /// Whether there are rules or a trace. Otherwise, statements skip this module.
    pub(super) is_observed: bool,
    /// The active rules for this session, and the catalog version at which they were read.
    rules: Vec<StoredRule>,
    catalog_version: Option<u64>,
    statement: String,
    comment: Option<String>,
    /// Whether a trace has seen a statement of the open transaction.
    pub(super) has_traced_transaction: bool,
    /// Set while a trace records the keys that statements access.
    pub(super) access_log: Option<Arc<AccessLog>>,
    /// The [`node_fault_rules::trace::TraceSettings::forwarding`] for which the session has connected to a writer.
    pub(super) forwarding: Option<u64>,
    /// The open transaction's distinct writes.
    pub(super) writes: Vec<TracedStatement>,
    /// Whether the open transaction had changes before the session was observed.
    pub(super) has_unobserved_writes: bool,
    /// Set for the server's own retry of a statement or of its commit, which must not match again.
    is_statement_retry: bool,
    pub(super) is_commit_retry: bool,
    /// Whether a rule has made the current statement fail.
    pub(super) has_failed: bool,
    pub(super) is_disconnecting: bool,
    /// The instance's counts when the session last acted on them.
    pub(super) seen_restarts: u64,
    seen_interruptions: u64,
}

impl SessionFaults {
    pub(super) fn for_client(instance: &InstanceState) -> Self {
        Self {
            is_client: true,
            seen_restarts: instance.faults.restarts.load(Ordering::Acquire),
            ..Self::default()
        }
    }

    pub(super) fn begin_statement(&mut self) {
        (self.has_failed, self.is_statement_retry, self.is_commit_retry) = (false, false, false);
    }
}

/// Returns whether a statement reads or writes, its verb, and the base tables that it uses in that way.
fn classify(statement: &Statement) -> Option<(FaultEvent, Verb, Vec<TableName>)> {
    let verb = match statement {
        Statement::Insert(_) => Verb::Insert,
        Statement::Update(_) => Verb::Update,
        Statement::Delete(_) => Verb::Delete,
        Statement::Query(query) | Statement::SelectInto(query, _) if query.locking => Verb::LockingSelect,
        _ => Verb::Select,
    };
    let event = if verb.is_write() { FaultEvent::Write } else { FaultEvent::Read };
    let mut tables: Vec<TableName> = statement
        .used_tables()
        .into_iter()
        .filter(|(table, is_written)| {
            table.id != 0 && table.temporary.is_none() && (*is_written || event == FaultEvent::Read)
        })
        .map(|(table, _)| TableName { database: table.database.clone(), table: table.name.clone() })
        .collect();
    tables.dedup();
    (!tables.is_empty()).then_some((event, verb, tables))
}

impl Session {
    pub(super) fn fault_rule_store(&self) -> FaultRuleStore<'_> {
        FaultRuleStore { store: &*self.store, instance: &self.context.instance }
    }

    pub(super) fn cluster_wide_id(&self) -> (u64, u64) {
        (self.incarnation, self.context.session.lock().connection_id)
    }

    /// Returns whether the last statement's error came from a fault rule.
    pub fn has_simulated_error(&self) -> bool {
        self.faults.has_failed
    }

    /// Brings the session's rules up to date for a statement that has just been planned.
    pub(super) fn load_fault_rules(&mut self, sql: &str, plan: &CachedPlan) -> SqlResult<()> {
        if !self.faults.is_observed && self.is_traced() {
            self.faults.has_unobserved_writes =
                self.slot.lock().txn.as_ref().is_some_and(|txn| txn.has_writes());
        }
        if self.faults.catalog_version != Some(self.catalog_at_plan)
            && self.faults.is_client
            && self.may_match(plan)
        {
            let (id, user) = (self.cluster_wide_id(), self.context.session.lock().user.clone());
            let applies = |stored: &&StoredRule| {
                stored.creator != id && stored.rule.user.as_ref().is_none_or(|name| *name == user)
            };
            self.faults.rules =
                self.fault_rule_store().read()?.rules.iter().filter(applies).cloned().collect();
            (self.faults.catalog_version, self.faults.is_observed) = (Some(self.catalog_at_plan), true);
        }
        if self.faults.is_observed || self.is_traced() {
            self.faults.rules.retain(StoredRule::is_active);
            self.faults.is_observed = !self.faults.rules.is_empty() || self.is_traced();
            let records_accesses = self.is_traced() && self.tracer().records_accesses();
            self.faults.access_log =
                records_accesses.then(|| self.faults.access_log.take().unwrap_or_default());
        }
        if self.faults.is_observed {
            self.faults.statement = normalized_statement(&self.statement_digest(sql).text);
            self.faults.comment = source_comment(sql);
        }
        Ok(())
    }

    /// Other statements do not read the rules, so that they work without a quorum.
    fn may_match(&self, plan: &CachedPlan) -> bool {
        match plan.translated.statement {
            Statement::CallProcedure(_) => true,
            Statement::Transaction(Transaction::Rollback { .. }) => false,
            _ => {
                plan.uses_stored_objects || self.slot.lock().txn.as_ref().is_some_and(|txn| txn.has_writes())
            }
        }
    }

    /// Runs a statement between the rules that precede and follow it.
    pub(super) fn with_statement_faults<T>(
        &mut self,
        plan: &Statement,
        run: impl FnOnce(&mut Self) -> SqlResult<T>,
    ) -> SqlResult<T> {
        // A write that a replica refuses is not a match.
        let classified =
            classify(plan).filter(|(event, ..)| *event == FaultEvent::Read || self.store.is_writable());
        let Some((event, verb, tables)) = classified else {
            let result = run(self);
            // A stored function can write for a statement that names no table.
            if !matches!(plan, Statement::Transaction(_)) {
                self.trace_accesses(plan);
            }
            return result;
        };
        let matching = self.matching_rules(event, &tables, &[&self.faults.statement]);
        let is_retry = std::mem::take(&mut self.faults.is_statement_retry);
        let follows_write = !self.faults.writes.is_empty() || self.faults.has_unobserved_writes;
        let text = self.faults.statement.clone();
        let statement = TracedStatement { text: text.clone(), verb, tables };
        let writes = &mut self.faults.writes;
        if verb.is_write() && !writes.contains(&statement) && writes.len() < WRITES_MAX {
            writes.push(statement.clone());
        }
        if !is_retry {
            let (on_replica, comment) = (!self.store.is_writable(), self.faults.comment.clone());
            let event = TraceEvent::Statement { statement, follows_write, on_replica, comment };
            self.trace_breakpoint(event, FaultTiming::Before, &[&text])?;
            self.fire(&matching, FaultTiming::Before)?;
        }
        let result = run(self);
        self.trace_accesses(plan);
        let result =
            result.inspect_err(|error| self.faults.is_statement_retry = error.retry_reason().is_some())?;
        self.fire(&matching, FaultTiming::After).map(|()| result)
    }

    /// Commits a transaction that has writes, between the rules that precede and follow the commit.
    pub(super) fn with_commit_faults(
        &mut self,
        commit: impl FnOnce(&mut Self) -> SqlResult<()>,
    ) -> SqlResult<()> {
        let writes = self.faults.writes.clone();
        let changed = self.changed_tables(&writes).inspect_err(|_| self.reset_transaction())?;
        let statements: Vec<&String> = writes.iter().map(|write| &write.text).collect();
        let matching = self.matching_rules(FaultEvent::Commit, &changed, &statements);
        if !std::mem::take(&mut self.faults.is_commit_retry) {
            let action = self.trace_breakpoint(TraceEvent::Commit, FaultTiming::Before, &statements);
            if action.inspect_err(|_| self.reset_transaction())? == ResumeAction::DiscardCommit {
                self.reset_transaction();
                return Ok(());
            }
            self.fire(&matching, FaultTiming::Before).inspect_err(|_| self.reset_transaction())?;
        }
        let is_autocommit = !self.keeps_transaction_open();
        commit(self)
            .inspect_err(|error| self.faults.is_commit_retry = is_autocommit && error.is_conflict())?;
        self.trace_breakpoint(TraceEvent::Committed(changed), FaultTiming::After, &statements)?;
        self.fire(&matching, FaultTiming::After)
    }

    /// Returns the tables that the transaction has changed, among those of `writes` and of the rules.
    fn changed_tables(&self, writes: &[TracedStatement]) -> SqlResult<Vec<TableName>> {
        let (view, mut changed) = (self.schema_view().without_temporary_tables(), Vec::new());
        let of_rules = self.faults.rules.iter().flat_map(|stored| &stored.rule.table);
        for name in writes.iter().flat_map(|write| &write.tables).chain(of_rules) {
            if !changed.contains(name)
                && let Some(table) = view.table(&name.database, &name.table)?
                && self.slot.lock().txn.as_ref().is_some_and(|txn| txn.has_written_table(table.id))
            {
                changed.push(name.clone());
            }
        }
        Ok(changed)
    }

    fn matching_rules(
        &self,
        event: FaultEvent,
        tables: &[TableName],
        statements: &[&String],
    ) -> Vec<StoredRule> {
        let is_like = |pattern: &String| {
            statements
                .iter()
                .any(|text| like_matches(&text.to_lowercase(), &pattern.to_lowercase(), Some('\\'), None))
        };
        let matches = |StoredRule { rule, .. }: &&StoredRule| {
            rule.event == event
                && rule.table.as_ref().is_none_or(|table| tables.contains(table))
                && rule
                    .database
                    .as_ref()
                    .is_none_or(|name| tables.iter().any(|table| table.database == *name))
                && rule.pattern.as_ref().is_none_or(is_like)
                && (rule.action != FaultAction::Failover || self.store.is_writable())
        };
        self.faults.rules.iter().filter(matches).cloned().collect()
    }

    /// Counts a match of each rule in turn, until one makes the statement fail.
    fn fire(&mut self, matching: &[StoredRule], timing: FaultTiming) -> SqlResult<()> {
        for stored in matching.iter().filter(|stored| stored.rule.timing == timing) {
            match self.count_match(stored) {
                Ok(false) => {}
                Ok(true) => self.apply_rule(stored).inspect_err(|_| self.faults.has_failed = true)?,
                // An error would wrongly tell the client that its statement had no effect.
                Err(error) => {
                    tracing::warn!(%error, rule = %stored.rule, "a fault rule does not fire, because its hit cannot be recorded")
                }
            }
        }
        Ok(())
    }

    /// Counts a match of a rule, and returns whether the rule fires.
    fn count_match(&self, stored: &StoredRule) -> SqlResult<bool> {
        let count = || {
            // A CALL can run for long after its session has read the rules.
            match self.fault_rule_store().read()?.rules.iter().any(|it| it.id == stored.id && it.is_active())
            {
                false => Ok(false),
                true if self.store.is_writable() => self.fault_rule_store().count_match(stored.id),
                true => self.count_match_on_writer(stored.id),
            }
        };
        let (instance, action) = (&self.context.instance, stored.rule.action);
        if !matches!(action, FaultAction::Failover | FaultAction::Crash) {
            return count();
        }
        // The other sessions keep running until the fault takes effect. Their hits would share that one fault.
        let mut ended_term = instance.faults.ended_term.lock();
        let term = instance.host.writer_term();
        if *ended_term == Some(term) || action == FaultAction::Failover && !self.store.is_writable() {
            return Ok(false);
        }
        count().inspect(|fires| *ended_term = fires.then_some(term))
    }

    pub(super) fn record_commit_for_user(&mut self) {
        let stats = &self.context.instance.faults.user_errors;
        let interruptions = stats.interruptions();
        if self.faults.is_client && self.faults.seen_interruptions != interruptions {
            self.faults.seen_interruptions = interruptions;
            stats.record_commit(&self.context.session.lock().user);
        }
    }

    /// Returns the error that the client receives, and counts it.
    pub(super) fn finalize_error(&mut self, mut error: SqlError) -> SqlError {
        if self.faults.is_disconnecting {
            error = SqlError::disconnect();
        } else if error.is_read_only_server()
            && !self.faults.has_failed
            && self.context.session.lock().variables.is_enabled("borealis_aurora_failures")
        {
            error = SqlError::read_only_mode();
        }
        if !self.in_transaction() {
            self.faults.writes.clear();
        }
        if self.faults.is_client {
            self.context
                .instance
                .faults
                .user_errors
                .record_error(&self.context.session.lock().user, error.client_code());
        }
        error
    }
}
