//! Classifies statements by their syntax alone: which ones are DDL that commits the open transaction.

use node_sql_types::sql_mode::SqlMode;

use crate::ast::{Command, DdlCommand, Statement};
use crate::parse_statement;
use crate::stack_guard::with_stack_for_statement;

/// Returns whether the text parses as DDL that commits the open transaction.
pub fn is_committing_ddl(sql: &str, mode: SqlMode) -> bool {
    with_stack_for_statement(sql.len(), || {
        parse_statement(sql, mode).map(|parsed| parsed.statement.is_committing_ddl())
    })
    .unwrap_or(false)
}

// These matches have no wildcard, so that a new statement must be classified.

impl Statement {
    pub(crate) fn is_committing_ddl(&self) -> bool {
        match self {
            Self::CreateTable(table) => !table.temporary,
            Self::CreateTableLike { temporary, .. } => !temporary,
            Self::Command(command) => command.is_committing_ddl(),
            Self::Restricted { statement, .. } => statement.is_committing_ddl(),
            Self::AlterDatabase(..)
            | Self::AlterTable(..)
            | Self::ChangeIndex(..)
            | Self::CopyDatabase { .. }
            | Self::CreateDatabase { .. }
            | Self::CreateRoutine { .. }
            | Self::CreateTrigger { .. }
            | Self::CreateView(_)
            | Self::Event { .. }
            | Self::Grant { .. }
            | Self::Histograms { .. }
            | Self::ResetDatabase { .. }
            | Self::TableMaintenance { .. } => true,
            Self::Call(..)
            | Self::Checksum { .. }
            | Self::Delete(..)
            | Self::Diagnostics { .. }
            | Self::Do(_)
            | Self::Explain { .. }
            | Self::Insert(_)
            | Self::Kill { .. }
            | Self::Prepare(..)
            | Self::PurgeLogsBefore(_)
            | Self::Query(_)
            | Self::Replication(_)
            | Self::Set(_)
            | Self::Show(_)
            | Self::Update(..) => false,
        }
    }
}

impl Command {
    fn is_committing_ddl(&self) -> bool {
        match self {
            Self::Ddl(ddl) => !matches!(ddl, DdlCommand::DropTable { temporary: true, .. }),
            Self::Deallocate(_)
            | Self::Execute { .. }
            | Self::Flush { .. }
            | Self::Handler(_)
            | Self::InjectFault(_)
            | Self::Locking(_)
            | Self::NoOp
            | Self::Program(_)
            | Self::PurgeLogsTo(_)
            | Self::SetRole(_)
            | Self::Show(_)
            | Self::Transaction(_)
            | Self::Unsupported(_)
            | Self::Use(_)
            | Self::Xa(_) => false,
        }
    }
}
