//! Recognizes DDL by its syntax alone, for statements that cannot be planned.

use node_sql_parser::ast::{Command, DdlCommand, Statement};
use node_sql_parser::parse_statement;
use node_sql_parser::stack_guard::with_stack_for_statement;
use node_sql_types::sql_mode::SqlMode;

/// Returns whether the text parses as DDL that commits the open transaction.
pub fn is_committing_ddl(sql: &str, mode: SqlMode) -> bool {
    with_stack_for_statement(sql.len(), || {
        parse_statement(sql, mode).map(|parsed| commits(&parsed.statement))
    })
    .unwrap_or(false)
}

fn commits(statement: &Statement) -> bool {
    match statement {
        Statement::CreateTable(table) => !table.temporary,
        Statement::CreateTableLike { temporary, .. } => !temporary,
        Statement::Command(command) => {
            matches!(&**command, Command::Ddl(ddl) if !matches!(ddl, DdlCommand::DropTable { temporary: true, .. }))
        }
        Statement::AlterDatabase(..)
        | Statement::AlterTable(..)
        | Statement::ChangeIndex(..)
        | Statement::CreateDatabase { .. }
        | Statement::CopyDatabase { .. }
        | Statement::ResetDatabase { .. }
        | Statement::CreateRoutine { .. }
        | Statement::CreateTrigger { .. }
        | Statement::CreateView(_)
        | Statement::Event { .. }
        | Statement::Grant { .. }
        | Statement::Histograms { .. }
        | Statement::TableMaintenance { .. } => true,
        _ => false,
    }
}
