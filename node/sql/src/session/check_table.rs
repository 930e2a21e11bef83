//! Builds the result set of CHECK TABLE.

use node_sql_catalog::plan::{Show, TableName};
use node_sql_types::error::SqlResult;

use super::Session;

impl Session {
    /// Executes CHECK TABLE. For each table, it returns the problems found and then a status row, which says
    /// `OK` unless the table is corrupt.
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
                report.orphans.into_iter().chain(report.corruption).map(|text| message("Warning", text)),
            );
            rows.push(if is_intact { row.clone() } else { message("error", "Corrupt".to_owned()) });
        }
        Ok(Show::Maintenance { rows, analyzed: Vec::new(), checked: Vec::new() })
    }
}
