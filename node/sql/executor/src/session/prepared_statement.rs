//! The state that a prepared statement keeps between its executions.

use node_locks::Mutex;
use node_sql_catalog::parameters::{ParameterContext, ParameterType};

pub(super) struct PreparedStatement {
    pub(super) text: String,
    /// The default database in which the statement's names resolve.
    pub(super) database: Option<String>,
    pub(super) retained: RetainedTypes,
}

impl PreparedStatement {
    pub(super) fn new(text: &str, database: Option<String>) -> Self {
        Self { text: text.to_owned(), database, retained: RetainedTypes::default() }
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
