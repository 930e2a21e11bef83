//! Plans and authorizes a statement on a catalog that includes every commit that the session must see.

use std::sync::Arc;

use node_sql_catalog::plan::{Show, Statement};
use node_sql_catalog::storage::row_store::ReadFreshness;
use node_sql_types::error::SqlResult;

use super::Session;
use super::cluster_ddl_locks::ER_GET_ERRNO;
use super::plan_cache::CachedPlan;

const ER_PARSE_ERROR: u16 = 1064;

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

    /// Waits for all acknowledged commits and returns true, if the session's consistency level promises them.
    fn catch_up(&self) -> SqlResult<bool> {
        let session = self.context.session.lock();
        if session.variables.required_read_freshness(self.has_forwarded_write) == ReadFreshness::Local {
            return Ok(false);
        }
        let killed = session.kill.flag();
        drop(session);
        self.store.wait_for_acknowledged_commits(&killed)?;
        Ok(true)
    }
}

fn reads_catalog_when_run(statement: &Statement) -> bool {
    match statement {
        Statement::CallProcedure(_)
        | Statement::Ddl(_)
        | Statement::Event(_)
        | Statement::Use(_)
        | Statement::SetRole(_) => true,
        Statement::Show(show) => matches!(
            show,
            Show::CreateTable { .. }
                | Show::CreateDatabase { .. }
                | Show::CreateProgram { .. }
                | Show::Grants { .. }
                | Show::CreateUser { .. }
        ),
        _ => false,
    }
}
