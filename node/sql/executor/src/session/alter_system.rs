//! Executes ALTER SYSTEM: Aurora's fault injection queries, and the statements that add and end fault rules.

use node_error_codes::ER_UNKNOWN_ERROR;
use node_fault_rules::rules::StoredRule;
use node_sql_catalog::catalog::Catalog;
use node_sql_types::error::{SqlError, SqlResult, WarningLevel};
use node_sql_types::faults::{FaultAction, FaultEvent, FaultRule, InjectedFault};
use node_sql_types::schema::TableName;
use node_sql_types::types::{ColumnMeta, ColumnType, Value};
use node_store_api::row_store::ReadMode;
use node_tables::catalog_rows::replica_fault_key;

use super::{ResultSink, Session};

pub(super) fn ended_rule_columns() -> Vec<ColumnMeta> {
    vec![
        ColumnMeta::expression("Rule", ColumnType::varchar(1024)),
        ColumnMeta::expression("Hits", ColumnType::BIGINT),
    ]
}

impl Session {
    pub(super) fn alter_system(&mut self, fault: &InjectedFault, sink: &mut dyn ResultSink) -> SqlResult<()> {
        self.context.instance.host.inject_fault(fault)?;
        let affects_other_instances = match fault {
            InjectedFault::Crash | InjectedFault::Disks(_) => false,
            InjectedFault::Replicas(fault) => {
                self.with_ddl_executor(|executor| executor.inject_replica_fault(fault)).map(|()| true)?
            }
            // A replica matches only reads, and applies all commits before it is promoted.
            InjectedFault::Rule(rule) => {
                self.add_fault_rule(rule).map(|()| rule.event == FaultEvent::Read)?
            }
            InjectedFault::End => self.end_simulation(sink)?,
            InjectedFault::EndInDatabase(database) => {
                self.end_rules_in_database(database, sink).map(|()| false)?
            }
            InjectedFault::StaleReads { database, duration } => {
                self.start_stale_reads(database, *duration).map(|()| false)?
            }
            InjectedFault::EndStaleReads(database) => self.end_stale_reads(database).map(|()| false)?,
            InjectedFault::Trace(command) => self.execute_trace_command(command, sink).map(|()| false)?,
            InjectedFault::Test { step, database } => self.execute_test_step(*step, database)?,
        };
        let host = &self.context.instance.host;
        if affects_other_instances || host.multi_master() && matches!(fault, InjectedFault::Rule(_)) {
            for name in host.wait_for_other_instances(&self.interrupt.kill) {
                let text =
                    format!("The statement takes effect on {name} only when that instance has caught up");
                self.context.session.lock().warn(WarningLevel::Warning, ER_UNKNOWN_ERROR, text);
            }
        }
        Ok(())
    }

    fn add_fault_rule(&self, rule: &FaultRule) -> SqlResult<()> {
        let (host, view) = (&self.context.instance.host, self.schema_view().without_temporary_tables());
        let refuse = |text: &str| Err(SqlError::new(ER_UNKNOWN_ERROR, text));
        if rule.action == FaultAction::Failover && (host.multi_master() || host.replicas().len() < 2) {
            return refuse("FAILOVER needs a single-master cluster with a replica. Use CRASH instead");
        }
        if let Some(TableName { database, table }) = &rule.table {
            match view.table(database, table)? {
                None if !rule.if_exists => return Err(SqlError::no_such_table(database, table)),
                Some(found) if found.view.is_some() || found.id == 0 => {
                    return refuse("A fault rule needs a base table, not a view or a system table");
                }
                _ => {}
            }
        }
        if let Some(database) = &rule.database {
            view.database(database)?.ok_or_else(|| SqlError::unknown_database(database))?;
        }
        if let Some(user) = &rule.user
            && !view.accounts()?.iter().any(|account| account.name.user == *user)
        {
            return refuse(&format!("There is no user '{user}'"));
        }
        self.fault_rule_store().update(|rules, _| rules.add(rule.clone(), self.cluster_wide_id()))
    }

    /// Sends the ended rules to the client. Returns whether a replica failure had been requested.
    fn end_simulation(&self, sink: &mut dyn ResultSink) -> SqlResult<bool> {
        let (ended, had_replica_fault) = self.fault_rule_store().update(|rules, txn| {
            let had_replica_fault = txn.get(&replica_fault_key(), ReadMode::Update)?.is_some();
            txn.delete(replica_fault_key())?;
            Ok((std::mem::take(&mut rules.rules), had_replica_fault))
        })?;
        self.report_ended_rules(ended, sink).map(|()| had_replica_fault)
    }

    fn end_rules_in_database(&self, database: &str, sink: &mut dyn ResultSink) -> SqlResult<()> {
        let ended: Vec<_> = self.fault_rule_store().update(|rules, _| {
            Ok(rules.rules.extract_if(.., |stored| stored.rule.scope() == Some(database)).collect())
        })?;
        // The rules of a dropped database can still be ended.
        if ended.is_empty() && self.schema_view().database(database)?.is_none() {
            return Err(SqlError::unknown_database(database));
        }
        self.report_ended_rules(ended, sink)
    }

    fn report_ended_rules(&self, ended: Vec<StoredRule>, sink: &mut dyn ResultSink) -> SqlResult<()> {
        sink.columns(&ended_rule_columns())?;
        for stored in ended {
            sink.row(&[Value::Text(stored.rule.to_string()), Value::UInt(stored.hits())])?;
            if stored.hits() == 0 {
                self.context.session.lock().warn(
                    WarningLevel::Warning,
                    ER_UNKNOWN_ERROR,
                    format!("This rule never fired: {}", stored.rule),
                );
            }
        }
        Ok(())
    }
}
