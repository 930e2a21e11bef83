//! What an earlier release has stored, in today's form.
//!
//! | form | where it is named | what is done with an old one |
//! |---|---|---|
//! | order of texts in keys | `weights` of each table | the table is stored anew |
//!
//! Until then nobody is answered by it: plans leave out the indexes in question, and whoever wants to write the table, or to
//! search its words, waits. A crash leaves the table as it was, and the next writer begins again.

use node_sql_catalog::catalog::TableDef;
use node_sql_catalog::catalog_rows::{all_tables_range, decode, scan_all};
use node_sql_catalog::plan::TableName;
use node_sql_catalog::store::ReadMode;
use node_sql_types::error::{Again, SqlResult};

use super::Definer;

impl Definer<'_> {
    /// Tables whose stored form is an older one.
    pub(crate) fn outdated(&mut self) -> SqlResult<Vec<TableDef>> {
        let rows = self.transaction(|_, txn| scan_all(txn, &all_tables_range(), ReadMode::Present))?;
        let all = rows.iter().map(|(_, row)| decode(row)).collect::<SqlResult<Vec<TableDef>>>()?;
        Ok(all.into_iter().filter(TableDef::is_outdated).collect())
    }

    /// Gives a table today's form. False: somebody else is at it.
    pub(crate) fn upgrade(&mut self, table: &TableDef) -> SqlResult<bool> {
        let name = TableName { database: table.database.clone(), table: table.stored_name().to_owned() };
        match self.store_anew(&name) {
            Err(error) if matches!(error.again(), Some(Again::Free(_))) => Ok(false),
            done => done.map(|()| true),
        }
    }
}
