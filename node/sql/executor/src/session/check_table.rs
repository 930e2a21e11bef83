//! Builds the result set of CHECK TABLE.

use node_sql_parser::ast::Show;
use node_sql_types::error::SqlResult;
use node_sql_types::literals::quote_identifier;
use node_sql_types::schema::TableName;

use super::Session;

impl Session {
    /// Executes CHECK TABLE. For each table, it returns the problems found and then a status row, which says
    /// `OK` unless the table is corrupt or has a foreign key with mixed collation weights.
    pub(super) fn check_tables(
        &mut self,
        planned: &[Vec<String>],
        tables: &[(usize, TableName)],
    ) -> SqlResult<Show> {
        let mut rows = Vec::new();
        for (number, row) in planned.iter().enumerate() {
            let Some((_, name)) = tables.iter().find(|(position, _)| *position == number) else {
                rows.push(row.clone());
                continue;
            };
            let report = self.with_ddl_executor(|executor| executor.check_table(name))?;
            let message =
                |kind: &str, text: String| vec![row[0].clone(), row[1].clone(), kind.to_owned(), text];
            let is_intact = report.corruption.is_empty();
            rows.extend(
                report.warnings.into_iter().chain(report.corruption).map(|text| message("Warning", text)),
            );
            rows.push(match report.needs_rebuild {
                _ if !is_intact => message("error", "Corrupt".to_owned()),
                Some(TableName { database, table }) => {
                    let name = [database, table].map(|part| quote_identifier(&part)).join(".");
                    message(
                        "error",
                        format!("Table rebuild required. Please do \"ALTER TABLE {name} FORCE\""),
                    )
                }
                None => row.clone(),
            });
        }
        Ok(Show::Maintenance { rows, analyzed: Vec::new(), checked: Vec::new() })
    }
}
