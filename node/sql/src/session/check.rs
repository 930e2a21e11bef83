//! The result of CHECK TABLE.

use node_sql_catalog::plan::{Show, TableName};
use node_sql_types::error::SqlResult;

use super::Session;

impl Session {
    /// Checks the tables, and puts what was found before, or in the place of, each one's row that says `OK`.
    pub(super) fn check_tables(
        &mut self,
        planned: &[Vec<String>],
        tables: &[(usize, TableName)],
    ) -> SqlResult<Show> {
        let mut rows = Vec::new();
        for (number, row) in planned.iter().enumerate() {
            let Some((_, name)) = tables.iter().find(|(place, _)| *place == number) else {
                rows.push(row.clone());
                continue;
            };
            let report = self.define_with(|definer| definer.check_table(name))?;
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
