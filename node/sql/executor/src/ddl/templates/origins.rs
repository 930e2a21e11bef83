//! The databases from which a copy's stored programs come, and whose names their strings may therefore contain.

use node_sql_types::error::{SqlError, SqlResult};
use node_store_api::row_store::{ReadMode, StoreTxn};
use node_tables::catalog_rows::{database_key, decode};
use node_tables::definition::DatabaseDef;
use serde::{Deserialize, Serialize};

use super::TestState;
use crate::interpreter::other_running_databases;
use crate::schema::SchemaView;

/// A database's whole catalog row.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct StoredDatabase {
    #[serde(flatten)]
    pub(crate) definition: DatabaseDef,
    /// The origins besides its own template: that one's origins, or those of a reset from another template.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    other_origins: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) tests: Option<TestState>,
}

impl StoredDatabase {
    pub(crate) fn read(txn: &mut dyn StoreTxn, name: &str, mode: ReadMode) -> SqlResult<Option<Self>> {
        txn.get(&database_key(name), mode)?.as_deref().map(decode).transpose()
    }

    pub(super) fn origins(&self) -> impl Iterator<Item = &String> {
        self.definition.template.iter().chain(&self.other_origins)
    }

    /// Returns the row of a database once it equals this one.
    pub(super) fn copied_to(&self, name: &str, current: Option<&Self>) -> Self {
        let own = &self.definition;
        let template = current.map_or_else(|| Some(own.name.clone()), |it| it.definition.template.clone());
        let other_origins = match current {
            // The database returns to an earlier state of itself.
            Some(current) if self.origins().any(|origin| origin == name) => current.other_origins.clone(),
            _ => {
                let all = std::iter::once(&own.name).chain(self.origins());
                all.filter(|origin| *origin != name && Some(*origin) != template.as_ref()).cloned().collect()
            }
        };
        let definition = DatabaseDef { name: name.to_owned(), collation: own.collation, template };
        Self { definition, other_origins, tests: current.and_then(|it| it.tests.clone()) }
    }
}

/// Refuses to change `database` while a stored program of one of its copies runs. The program can reach its template
/// through a view, trigger or routine of a third database, whose names a copy does not replace.
pub(crate) fn check_not_template_of_caller(catalog: &SchemaView, database: &str) -> SqlResult<()> {
    for caller in other_running_databases(database) {
        let stored: Option<StoredDatabase> = catalog.load(&database_key(&caller))?;
        if stored.iter().flat_map(StoredDatabase::origins).any(|origin| origin == database) {
            return Err(SqlError::unsupported(format!(
                "changing the template {database} from a stored program of its copy {caller}"
            )));
        }
    }
    Ok(())
}
