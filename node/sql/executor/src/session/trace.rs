//! Reports a session's statements to a test, and waits at its breakpoints (`docs/rfcs/0027-application-tests.md`).

use std::time::Duration;

use node_error_codes::ER_UNKNOWN_ERROR;
use node_fault_rules::trace::{
    Access, OPT_IN_PARAMETER, ResumeAction, TraceEvent, TraceRequest, TraceSettings,
};
use node_fault_rules::tracer::{Tracer, parse_command};
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::plan::Statement;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::faults::FaultTiming;
use node_sql_types::literals::lower_hex;
use node_sql_types::schema::TableName;
use node_sql_types::types::{ColumnMeta, ColumnType, Value};
use node_store_api::accesses::AccessKind;
use node_store_api::row_store::Key;
use node_tables::definition::TableDef;

use super::{ResultSink, Session};

/// How often a held statement checks whether its client has given up.
const HOLD_POLL_INTERVAL: Duration = Duration::from_millis(20);

pub(super) fn record_columns() -> Vec<ColumnMeta> {
    vec![ColumnMeta::expression("Record", ColumnType::varchar(16_383))]
}

impl Session {
    pub(super) fn tracer(&self) -> &Tracer {
        &self.context.instance.faults.tracer
    }

    pub(super) fn is_traced(&self) -> bool {
        self.faults.is_client && self.tracer().is_active()
    }

    /// Executes `ALTER SYSTEM TRACE`.
    pub(super) fn execute_trace_command(&mut self, text: &str, sink: &mut dyn ResultSink) -> SqlResult<()> {
        let (command, instance) = (parse_command(text)?, self.context.instance.clone());
        let is_allowed = self.context.session.lock().variables.is_enabled(OPT_IN_PARAMETER);
        if !is_allowed && !matches!(command.request, TraceRequest::Stop) {
            return Err(SqlError::new(
                ER_UNKNOWN_ERROR,
                format!("Tests need the parameter {OPT_IN_PARAMETER}=ON"),
            ));
        }
        let lag = self.tracer().replica_lag();
        let accepts_forwarding = matches!(command.request, TraceRequest::AcceptForwarding);
        let lists_lock_waits = matches!(command.request, TraceRequest::ListLockWaits);
        // A test may just have reset the data on another writer.
        if instance.host.multi_master() && matches!(command.request, TraceRequest::Attach(_)) {
            self.store.wait_for_acknowledged_commits(&self.interrupt.kill.flag())?;
        }
        let records = self.tracer().execute(command, self.cluster_wide_id().1)?;
        if accepts_forwarding {
            let endpoint =
                instance.forwarding_endpoint.lock().clone().filter(|_| instance.host.multi_master());
            let endpoint = endpoint.ok_or_else(|| SqlError::unsupported("forwarding to this instance"))?;
            self.with_ddl_executor(|executor| executor.publish_forwarding_address(&endpoint))?;
        }
        if self.tracer().replica_lag() != lag {
            instance.host.set_test_replica_lag(&instance.variables, self.tracer().replica_lag());
        }
        sink.columns(&record_columns())?;
        for record in records {
            sink.row(&[Value::Text(serde_json::to_string(&record).expect("a record serializes to JSON"))])?;
        }
        for connection in if lists_lock_waits { self.blocked_connections() } else { Vec::new() } {
            sink.row(&[Value::Text(connection.to_string())])?;
        }
        Ok(())
    }

    fn blocked_connections(&self) -> Vec<u64> {
        let transactions = self.schema_view().open_transactions().into_iter();
        let blocked = transactions.filter(|it| it.locks.iter().any(|lock| !lock.granted));
        let on_tables = self.context.instance.coordination.table_locks.wait_states().into_keys();
        blocked.map(|it| it.connection).chain(on_tables).collect()
    }

    fn record_event(&self, event: TraceEvent, is_held: impl FnOnce(&TraceSettings) -> bool) -> Option<u64> {
        let (connection, user) = (self.cluster_wide_id().1, self.context.session.lock().user.clone());
        self.tracer().record((connection, &user), event, is_held)
    }

    pub(super) fn trace(&self, event: TraceEvent) {
        if self.is_traced() {
            self.record_event(event, |_| false);
        }
    }

    /// Reports the keys that a statement has accessed, if the test asks for them.
    pub(super) fn trace_accesses(&self, statement: &Statement) {
        let Some(log) = &self.faults.access_log else { return };
        let to_text = |(start, end): (Key, Option<Key>)| (lower_hex(&start), end.map(|end| lower_hex(&end)));
        let accesses = log.take().into_iter().filter_map(|((table, kind), ranges)| {
            Some(Access {
                table: self.name_of_table(statement, table)?,
                is_write: kind == AccessKind::Write,
                ranges: ranges.into_iter().map(to_text).collect(),
            })
        });
        let accesses: Vec<Access> = accesses.collect();
        if !accesses.is_empty() {
            self.trace(TraceEvent::Accessed(accesses));
        }
    }

    /// Reports that DDL or XA PREPARE is about to change these tables, if the test asks for accesses.
    pub(super) fn trace_indirect_write(&self, tables: &[TableName]) {
        if self.faults.access_log.is_some() && !tables.is_empty() {
            let whole = |table: &TableName| Access {
                table: table.clone(),
                is_write: true,
                ranges: vec![(String::new(), None)],
            };
            self.trace(TraceEvent::Accessed(tables.iter().map(whole).collect()));
        }
    }

    /// Triggers and foreign keys reach tables that the statement does not name.
    fn name_of_table(&self, statement: &Statement, id: u32) -> Option<TableName> {
        let name = |table: &TableDef| {
            (table.id == id && table.temporary.is_none())
                .then(|| TableName { database: table.database.clone(), table: table.name.clone() })
        };
        let (used, view) = (statement.used_tables(), self.schema_view());
        let in_database =
            |database: &str| view.all_tables(database).ok()?.iter().find_map(|table| name(table));
        used.iter()
            .find_map(|(table, _)| name(table))
            .or_else(|| used.iter().find_map(|(table, _)| in_database(&table.database)))
            .or_else(|| view.databases().ok()?.iter().find_map(|database| in_database(&database.name)))
    }

    /// Reports that the open transaction is being rolled back, if the test has seen one of its writes.
    pub(super) fn trace_rollback(&self) {
        if self.faults.has_traced_transaction && !self.faults.writes.is_empty() {
            self.trace(TraceEvent::RolledBack);
        }
    }

    /// Reports the end of a request, unless the test has seen nothing of its transaction.
    pub(super) fn trace_request_end(&mut self, error: Option<&SqlError>) {
        if self.faults.has_traced_transaction || error.is_some() {
            let in_transaction = self.in_transaction();
            self.faults.has_traced_transaction &= in_transaction;
            self.trace(TraceEvent::Finished { error: error.map(SqlError::client_code), in_transaction });
        }
    }

    /// Closes the connection if the test simulates the loss of this instance.
    pub(super) fn check_not_down(&mut self) -> SqlResult<()> {
        let user = self.is_traced().then(|| self.context.session.lock().user.clone());
        match user.is_some_and(|user| self.tracer().is_down_for(&user)) {
            true => Err(self.disconnect()),
            false => Ok(()),
        }
    }

    /// Reports an event of these statements, and waits if the test has a breakpoint there. Simulates the fault that
    /// the test then asks for, and returns any other decision.
    pub(super) fn trace_breakpoint(
        &mut self,
        event: TraceEvent,
        timing: FaultTiming,
        statements: &[&String],
    ) -> SqlResult<ResumeAction> {
        if !self.is_traced() {
            return Ok(ResumeAction::Continue);
        }
        self.faults.has_traced_transaction = true;
        let is_held = |settings: &TraceSettings| {
            settings.holds_all && timing == FaultTiming::Before
                || settings.breakpoint.as_ref().is_some_and(|text| statements.contains(&text))
        };
        let Some(sequence) = self.record_event(event, is_held) else { return Ok(ResumeAction::Continue) };
        let decision = self.wait_for_test(sequence);
        self.tracer().release(sequence);
        let result = match decision {
            Ok(ResumeAction::Simulate(rule)) => self.simulate_fault(&rule).map(|()| ResumeAction::Continue),
            // The commit has already taken effect, so KILL QUERY only releases its reply.
            Err(_) if timing == FaultTiming::After => Ok(ResumeAction::Continue),
            decision => decision.map_err(|error| self.abort_statement(error)),
        };
        result.inspect_err(|_| self.faults.has_failed = true)
    }

    fn wait_for_test(&self, sequence: u64) -> SqlResult<ResumeAction> {
        let (host, connection) = (&self.context.instance.host, self.cluster_wide_id().1);
        let mut is_abandoned = false;
        loop {
            if let Some(action) = self.tracer().wait(sequence, HOLD_POLL_INTERVAL) {
                return Ok(action);
            }
            if !is_abandoned && (self.interrupt.kill.is_set() || host.has_client_left(connection)) {
                is_abandoned = true;
                self.trace(TraceEvent::Abandoned);
            }
            self.interrupt.kill.check()?;
        }
    }
}
