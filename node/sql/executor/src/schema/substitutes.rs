//! The tables that a stale or held reader shows (`docs/rfcs/0034-test-isolation.md`).
//!
//! Invariant: the rows come from the database's [`TestCopy::Reader`], or there are none. No replica keeps any state for
//! them, so they outlast restarts and failovers.

use std::sync::Arc;

use node_schema_change::TABLE_ID_LIMIT;
use node_sql_catalog::context::{InstanceState, ReaderKind, SessionState};
use node_sql_types::error::SqlResult;
use node_store_api::row_store::ReadFreshness;
use node_tables::catalog_rows::database_key;
use node_tables::definition::TableDef;

use super::SchemaView;
use crate::ddl::{StoredDatabase, TestCopy, TestState};

/// Returns whether the statements of tests decide what a session reads. One that asks for its own writes, or for all
/// commits, gets them.
pub(super) fn follows_tests(instance: &InstanceState, session: &SessionState) -> bool {
    instance.is_temporary
        && session.is_users_client()
        && instance.is_replica()
        && session.variables.required_read_freshness(true) == ReadFreshness::Local
}

impl SchemaView {
    pub(crate) fn test_state(&self, database: &str) -> SqlResult<TestState> {
        let stored: Option<StoredDatabase> = self.load(&database_key(database))?;
        Ok(stored.and_then(|stored| stored.tests).unwrap_or_default())
    }

    pub(super) fn is_reader_held(&self, database: &str) -> SqlResult<bool> {
        let is_stale = self.cache.instance.reader == ReaderKind::Stale;
        Ok(self.test_state(database)?.is_reader_held.unwrap_or(is_stale))
    }

    /// Returns what takes the place of a table whose current definition is `current`.
    pub(super) fn substitute(
        &self,
        database: &str,
        table: &str,
        current: Option<Arc<TableDef>>,
    ) -> SqlResult<Option<Arc<TableDef>>> {
        let copy = TestCopy::Reader.name(database);
        self.note_database(&copy);
        // A view of the copy names the copy's tables, on which the account has no privileges.
        let copied = self.stored_table(&copy, table)?.filter(|table| table.view.is_none());
        let mut substitute = match (copied, current) {
            (Some(copied), _) => {
                let mut table = TableDef { database: database.to_owned(), ..TableDef::clone(&copied) };
                table.foreign_keys.iter_mut().for_each(|key| database.clone_into(&mut key.parent_database));
                table
            }
            // IDs count up from the other end, so no row has this one.
            (None, Some(new)) if new.view.is_none() => {
                TableDef { id: TABLE_ID_LIMIT - new.id, ..TableDef::clone(&new) }
            }
            (None, view) => return Ok(view),
        };
        substitute.is_substitute = true;
        Ok(Some(Arc::new(substitute)))
    }
}
