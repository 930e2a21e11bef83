//! The state that a prepared statement keeps between its executions, and the instance's limit on their number.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use node_error_codes::ER_MAX_PREPARED_STMT_COUNT_REACHED;
use node_locks::Mutex;
use node_sql_catalog::context::{InstanceState, SessionContext};
use node_sql_catalog::parameters::{ParameterContext, ParameterType};
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::sql_mode::SqlMode;

/// Counts towards `max_prepared_stmt_count` until it is dropped, however its session ends.
pub(super) struct PreparedStatement {
    pub(super) text: String,
    /// The default database in which the statement's names resolve.
    pub(super) database: Option<String>,
    /// The settings with which the statement was parsed.
    pub(super) sql_mode: SqlMode,
    pub(super) collation: Collation,
    pub(super) retained: RetainedTypes,
    instance: Arc<InstanceState>,
}

impl PreparedStatement {
    pub(super) fn new(text: &str, context: &SessionContext) -> SqlResult<Self> {
        let (database, sql_mode, collation, limit) = {
            let session = context.session.lock();
            let variables = &session.variables;
            let limit = variables.get_int("max_prepared_stmt_count").unsigned_abs();
            (session.database.clone(), variables.sql_mode(), variables.connection_collation(), limit)
        };
        let counters = &context.instance.counters.prepared_statements;
        counters.prepares.fetch_add(1, Ordering::Relaxed);
        let one_more = |open| (open < limit).then_some(open + 1);
        if counters.open.try_update(Ordering::Relaxed, Ordering::Relaxed, one_more).is_err() {
            let text =
                format!("Can't create more than max_prepared_stmt_count statements (current value: {limit})");
            return Err(SqlError::new(ER_MAX_PREPARED_STMT_COUNT_REACHED, text));
        }
        Ok(Self {
            text: text.to_owned(),
            database,
            sql_mode,
            collation,
            retained: RetainedTypes::default(),
            instance: context.instance.clone(),
        })
    }

    pub(super) fn count_execution(&self) {
        self.instance.counters.prepared_statements.executions.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts a client's request to deallocate the statement.
    pub(super) fn count_close(&self) {
        self.instance.counters.prepared_statements.closes.fetch_add(1, Ordering::Relaxed);
    }
}

impl Drop for PreparedStatement {
    fn drop(&mut self) {
        self.instance.counters.prepared_statements.open.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The parameter types with which a statement was last prepared again, and the catalog version at that time.
#[derive(Default)]
pub(crate) struct RetainedTypes(Mutex<(Vec<ParameterContext>, u64)>);

impl RetainedTypes {
    /// Returns an empty list if the statement has not been prepared again since the last schema change.
    pub(super) fn get(&self, catalog_version: u64) -> Vec<ParameterContext> {
        let (contexts, version) = &*self.0.lock();
        if *version == catalog_version { contexts.clone() } else { Vec::new() }
    }

    pub(super) fn set(
        &self,
        contexts: &[ParameterContext],
        types: &[Option<ParameterType>],
        catalog_version: u64,
    ) {
        let contexts = contexts
            .iter()
            .zip(types)
            .map(|(context, ty)| ty.map_or(*context, |ty| context.after_repreparation(ty)));
        *self.0.lock() = (contexts.collect(), catalog_version);
    }
}
