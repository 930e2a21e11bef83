//! Privilege checks that decide which rows and definitions an account sees in system tables.

use std::sync::Arc;

use node_sql_catalog::accounts::EffectivePrivileges;
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::context::SessionContext;
use node_sql_types::accounts::{AccountName, Privileges};
use node_sql_types::error::SqlResult;
use node_sql_types::schema::programs::Routine;
use node_sql_types::time_zone::SqlTimeZone;
use node_sql_types::types::Value;
use node_tables::definition::TableDef;

pub(crate) struct MetadataVisibility {
    pub(crate) account: AccountName,
    pub(crate) privileges: Arc<EffectivePrivileges>,
    pub(crate) zone: SqlTimeZone,
}

impl MetadataVisibility {
    pub(crate) fn for_session(catalog: &dyn Catalog, ctx: &SessionContext) -> SqlResult<Self> {
        let (account, roles, zone) = {
            let session = ctx.session.lock();
            (session.account.clone(), session.roles.clone(), session.variables.zone())
        };
        Ok(Self { privileges: catalog.effective_privileges(&account, &roles)?, account, zone })
    }

    /// Returns the account's privileges on a column. System tables hide a column on which the account has no
    /// privileges.
    pub(super) fn column_privileges(&self, table: &TableDef, column: &str) -> Privileges {
        let all = Privileges::SELECT
            .union(Privileges::INSERT)
            .union(Privileges::UPDATE)
            .union(Privileges::REFERENCES);
        if table.id == 0 && (self.privileges.is_superuser() || table.database == super::INFORMATION_SCHEMA) {
            return Privileges::SELECT;
        }
        if self.privileges.is_superuser() || table.temporary.is_some() {
            return all;
        }
        all.without(all.without(self.privileges.on_column(&table.database, &table.name, column)))
    }

    /// Keeps only the rows about visible columns. Each row has the column name at `position`.
    pub(super) fn retain_visible_columns(
        &self,
        table: &TableDef,
        position: usize,
        mut rows: Vec<Vec<Value>>,
    ) -> Vec<Vec<Value>> {
        rows.retain(|row| !self.column_privileges(table, &row[position].text()).is_empty());
        rows
    }

    pub(super) fn can_see_triggers(&self, table: &TableDef) -> bool {
        self.privileges.on_table(&table.database, &table.name).contains(Privileges::TRIGGER)
    }

    pub(super) fn can_see_view_definition(&self, view: &TableDef) -> bool {
        self.privileges.can_see_view_definition(&self.account, view)
    }

    pub(crate) fn can_see_routine_body(&self, routine: &Routine) -> bool {
        self.privileges.can_see_routine_body(&self.account, routine)
    }
}
