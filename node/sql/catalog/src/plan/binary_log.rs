//! Plans of the statements about the binary log.

use std::ops::Range;

use super::Query;
use crate::accounts::Privileges;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShowBinaryLog {
    Status,
    Files,
    /// An empty `file` means the oldest one.
    Events {
        file: String,
        position: u64,
        rows: Range<u64>,
    },
}

impl ShowBinaryLog {
    /// The columns of SHOW BINLOG EVENTS, in the notation of [`super::Show::Empty`].
    pub const EVENT_COLUMNS: &str = "Log_name Pos## Event_type Server_id# End_log_pos## Info";

    pub fn columns(&self) -> &'static str {
        match self {
            Self::Status => "File Position## Binlog_Do_DB Binlog_Ignore_DB Executed_Gtid_Set",
            Self::Files => "Log_name File_size## Encrypted",
            Self::Events { .. } => Self::EVENT_COLUMNS,
        }
    }
}

#[derive(Clone, Debug)]
pub enum BinaryLogChange {
    Rotate,
    PurgeTo(String),
    PurgeBefore(Box<Query>),
    Reset,
}

impl BinaryLogChange {
    /// PURGE needs any one of these.
    pub const PURGE_PRIVILEGES: Privileges = Privileges::SUPER.union(Privileges::BINLOG_ADMIN);

    /// Returns the plan of a PURGE statement.
    pub fn into_purge(self) -> super::Statement {
        let required_privileges = vec![Self::PURGE_PRIVILEGES];
        super::Statement::Flush { required_privileges, clears_login_cache: false, binary_log: Some(self) }
    }
}
