//! The rule of MySQL 8.4 that a foreign key must reference a whole unique key.

use node_error_codes::ER_DROP_INDEX_FK;
use node_sql_catalog::variables::SessionVariables;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::ForeignKey;
use node_tables::definition::{IndexDef, TableDef, column_ordinals};

use crate::binder::Binder;

/// Returns a unique index that consists of exactly these columns.
pub fn find_unique_key<'t>(table: &'t TableDef, columns: &[String]) -> Option<&'t IndexDef> {
    let columns = column_ordinals(table, columns);
    table
        .indexes
        .iter()
        .find(|index| index.unique && index.columns == columns && index.supports_foreign_key(&columns))
}

/// Returns whether the session applies the rule, and the key breaks it.
pub fn is_restricted_key(key: &ForeignKey, parent: &TableDef, variables: &SessionVariables) -> bool {
    variables.sql_mode().version().is_8_4()
        && variables.is_enabled("restrict_fk_on_non_standard_key")
        && find_unique_key(parent, &key.parent_columns).is_none()
}

/// Returns MySQL's error for a change of a table that such a key references.
pub fn missing_unique_key_error() -> SqlError {
    SqlError::new(
        ER_DROP_INDEX_FK,
        "Cannot drop index '<unknown key name>': needed in a foreign key constraint",
    )
}

impl Binder<'_> {
    pub(crate) fn is_parent_of_restricted_key(&self, table: &TableDef) -> SqlResult<bool> {
        let children = self.ctx.catalog.referencing_foreign_keys(table)?;
        Ok(table.temporary.is_none()
            && children
                .iter()
                .any(|child| is_restricted_key(child.key(), table, &self.ctx.session.variables)))
    }
}
