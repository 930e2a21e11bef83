//! A session's plan cache. A repeated SQL text is neither parsed nor translated again.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use foldhash::HashMap;
use node_locks::Mutex;
use node_sql_catalog::context::SessionState;
use node_sql_catalog::parameters::ParameterBinding;
use node_sql_catalog::performance_schema::Digest;
use node_sql_catalog::plan::StatementPlan;
use node_sql_catalog::status::StatusCounter;
use node_sql_types::accounts::AccountName;
use node_sql_types::sql_mode::SqlMode;

use crate::schema::{SchemaCache, UsedDatabases};

/// Maximum number of cached plans, and maximum length of a cached text. Long texts contain literal values and
/// rarely repeat.
const PLANS_MAX: usize = 64;
const TEXT_BYTES_MAX: usize = 4096;

pub(super) struct CachedPlan {
    pub(super) translated: StatementPlan,
    pub(super) validity: PlanCacheDependencies,
    pub(super) uses_stored_objects: bool,
    /// The `Com_` status counter of the statement.
    pub(super) counter: Option<StatusCounter>,
    /// The statement digest, if the session is instrumented.
    pub(super) digest: Option<Arc<Digest>>,
    /// The last plan specialized for parameter types, for statements where the types matter.
    pub(super) typed: Mutex<Option<(Vec<ParameterBinding>, Arc<StatementPlan>)>>,
}

/// The session and catalog state for which a plan is valid.
pub(super) struct PlanCacheDependencies {
    /// The catalog version at which the plan was made.
    pub(super) catalog: u64,
    /// The last catalog version at which the plan was found to be valid.
    checked_at: AtomicU64,
    /// The databases whose changes invalidate the plan.
    pub(super) databases: UsedDatabases,
    /// The account and the roles whose privileges were checked.
    account: AccountName,
    roles: Vec<AccountName>,
    database: Option<String>,
    sql_mode: SqlMode,
    /// A number that changes whenever a session variable that affects planning changes
    /// (`SessionVariables::plan_generation`).
    variables: u64,
}

impl PlanCacheDependencies {
    pub(super) fn new(catalog: u64, session: &SessionState) -> Self {
        let (database, sql_mode) = (session.database.clone(), session.variables.sql_mode());
        let (account, roles) = (session.account.clone(), session.roles.clone());
        let (checked_at, databases) = (catalog.into(), UsedDatabases::default());
        let variables = session.variables.plan_generation();
        Self { catalog, checked_at, databases, account, roles, database, sql_mode, variables }
    }
    fn matches_catalog(&self, version: u64, schema: &SchemaCache) -> bool {
        if self.checked_at.load(Ordering::Relaxed) == version {
            return true;
        }
        let is_valid = schema.is_unchanged_since(self.catalog, &self.databases);
        if is_valid {
            self.checked_at.store(version, Ordering::Relaxed);
        }
        is_valid
    }
    fn matches_session(&self, session: &SessionState) -> bool {
        self.account == session.account
            && self.roles == session.roles
            && self.database == session.database
            && self.sql_mode == session.variables.sql_mode()
            && self.variables == session.variables.plan_generation()
    }
}

/// Cached plans by SQL text.
#[derive(Default)]
pub(super) struct PlanCache {
    by_text: HashMap<String, Arc<CachedPlan>>,
}

impl PlanCache {
    pub(super) fn get(
        &self,
        sql: &str,
        catalog: u64,
        schema: &SchemaCache,
        session: &SessionState,
    ) -> Option<Arc<CachedPlan>> {
        if sql.len() > TEXT_BYTES_MAX {
            // Avoid hashing long texts, such as the statements of a dump.
            return None;
        }
        let plan = self.by_text.get(sql)?;
        (plan.validity.matches_session(session) && plan.validity.matches_catalog(catalog, schema))
            .then(|| plan.clone())
    }
    pub(super) fn put(&mut self, sql: &str, plan: Arc<CachedPlan>) {
        if sql.len() > TEXT_BYTES_MAX {
            return;
        }
        if self.by_text.len() >= PLANS_MAX && !self.by_text.contains_key(sql) {
            // Statements with literal values rarely repeat, so clear the cache instead of tracking recency.
            self.by_text.clear();
        }
        self.by_text.insert(sql.to_owned(), plan);
    }
    pub(super) fn remove(&mut self, sql: &str) {
        self.by_text.remove(sql);
    }
}
