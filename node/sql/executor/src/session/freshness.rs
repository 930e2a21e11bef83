//! Plans and authorizes a statement on a catalog that includes every commit that the session must see.

use std::sync::Arc;

use node_error_codes::{ER_GET_ERRNO, ER_PARSE_ERROR};
use node_sql_catalog::plan::Statement;
use node_sql_parser::ast::Show;
use node_sql_types::error::SqlResult;
use node_sql_types::faults::InjectedFault;
use node_store_api::row_store::ReadFreshness;

use super::Session;
use super::plan_cache::CachedPlan;

impl Session {
    /// Returns the plan for an SQL text. A statement that uses no stored object, such as ROLLBACK or SHOW STATUS,
    /// does not wait, so it also works without a quorum.
    pub(super) fn plan(&mut self, sql: &str) -> SqlResult<Arc<CachedPlan>> {
        self.is_caught_up = false;
        let plan = self.plan_on_local_catalog(sql);
        let uses_catalog = match &plan {
            // The writer plans and authorizes a forwarded write itself.
            Ok(plan) if plan.translated.statement.is_update() && !self.store.is_writable() => false,
            Ok(plan) => plan.uses_stored_objects || reads_catalog_when_run(&plan.translated.statement),
            Err(error) => !matches!(error.code, ER_PARSE_ERROR | ER_GET_ERRNO),
        };
        if !uses_catalog || !self.catch_up()? {
            return plan;
        }
        let is_current = self.store.catalog_version() == self.catalog_at_plan;
        let plan = if is_current { plan } else { self.plan_on_local_catalog(sql) }?;
        self.is_caught_up = matches!(
            plan.translated.statement,
            Statement::Query(_) | Statement::Insert(_) | Statement::Update(_) | Statement::Delete(_)
        );
        Ok(plan)
    }

    pub(super) fn read_freshness(&self) -> ReadFreshness {
        self.context.instance.read_freshness(&self.context.session.lock(), self.has_forwarded_write)
    }

    /// Waits for all acknowledged commits and returns true, if the session's consistency level promises them.
    pub(super) fn catch_up(&self) -> SqlResult<bool> {
        let session = self.context.session.lock();
        // During a test, a replica lags only in the scenario that asks for it, so that results are repeatable.
        let hides_lag = self.is_traced()
            && self.tracer().replica_lag().is_zero()
            && session.variables.get("borealis_replica_lag_milliseconds")?.text() == "0"
            && !self.store.is_writable();
        if self.context.instance.read_freshness(&session, self.has_forwarded_write) == ReadFreshness::Local
            && !hides_lag
        {
            return Ok(false);
        }
        let killed = session.kill.flag();
        drop(session);
        self.store.wait_for_acknowledged_commits(&killed)?;
        Ok(true)
    }
}

/// Lists the exceptions, so that a new kind of statement waits.
fn reads_catalog_when_run(statement: &Statement) -> bool {
    match statement {
        Statement::Show(
            Show::InnodbStatus | Show::Volume | Show::Warnings { .. } | Show::WarningCount { .. },
        ) => false,
        Statement::InjectFault(fault) => matches!(
            fault,
            InjectedFault::Rule(_)
                | InjectedFault::EndInDatabase(_)
                | InjectedFault::StaleReads { .. }
                | InjectedFault::EndStaleReads(_)
                | InjectedFault::Test { .. }
        ),
        // The plan records the stored objects that these use.
        Statement::Query(_)
        | Statement::SelectInto(..)
        | Statement::Explain(_)
        | Statement::Insert(_)
        | Statement::Update(_)
        | Statement::Delete(_)
        | Statement::Set(_)
        | Statement::Do(_)
        | Statement::Kill { .. } => false,
        // These act on the session's or the instance's state, or plan their own statement.
        Statement::Transaction(_)
        | Statement::Xa(_)
        | Statement::Locking(_)
        | Statement::Handler(_)
        | Statement::Prepare { .. }
        | Statement::Execute { .. }
        | Statement::Deallocate(_)
        | Statement::GetDiagnostics(_)
        | Statement::Instrumentation(_)
        | Statement::Flush { .. }
        | Statement::NoOp => false,
        _ => true,
    }
}
