//! The plans of commands, which need no translation.

use node_sql_parser::ast::{Command, DdlCommand, LogCommand};

use super::{BinaryLogChange, Ddl, Statement};

impl From<Command> for Statement {
    fn from(command: Command) -> Self {
        match command {
            Command::Ddl(ddl) => Self::Ddl(ddl.into()),
            Command::Transaction(transaction) => Self::Transaction(transaction),
            Command::Xa(xa) => Self::Xa(xa),
            Command::Use(database) => Self::Use(database),
            Command::Show(show) => Self::Show(show),
            Command::Deallocate(name) => Self::Deallocate(name),
            Command::SetRole(roles) => Self::SetRole(roles),
            Command::Program(program) => Self::Program(program),
            Command::InjectFault(fault) => Self::InjectFault(fault),
            Command::Locking(lock) => Self::Locking(lock),
            Command::Handler(handler) => Self::Handler(handler),
            Command::Unsupported(feature) => Self::Unsupported(feature),
            Command::Execute { name, using } => Self::Execute { name, using },
            Command::Flush { required_privileges, clears_login_cache, binary_log } => {
                let binary_log = binary_log.map(|change| match change {
                    LogCommand::Rotate => BinaryLogChange::Rotate,
                    LogCommand::Reset => BinaryLogChange::Reset,
                });
                Self::Flush { required_privileges, clears_login_cache, binary_log }
            }
            Command::PurgeLogsTo(file) => BinaryLogChange::PurgeTo(file).into_purge(),
            Command::NoOp => Self::NoOp,
        }
    }
}

impl From<DdlCommand> for Ddl {
    fn from(command: DdlCommand) -> Self {
        match command {
            DdlCommand::DropDatabase { name, if_exists } => Self::DropDatabase { name, if_exists },
            DdlCommand::DropTable { tables, if_exists, temporary } => {
                Self::DropTable { tables, if_exists, temporary }
            }
            DdlCommand::DropView { views, if_exists } => Self::DropView { views, if_exists },
            DdlCommand::AlterRoutine { database, name, function, characteristics } => {
                Self::AlterRoutine { database, name, function, characteristics }
            }
            DdlCommand::DropRoutine { database, name, function, if_exists } => {
                Self::DropRoutine { database, name, function, if_exists }
            }
            DdlCommand::DropTrigger { database, name, if_exists } => {
                Self::DropTrigger { database, name, if_exists }
            }
            DdlCommand::DropEvent { name, if_exists } => Self::DropEvent { name, if_exists },
            DdlCommand::Truncate(table) => Self::Truncate(table),
            DdlCommand::Rename(pairs) => Self::Rename(pairs),
            DdlCommand::Accounts(change) => Self::Accounts(change),
        }
    }
}
