//! Plans of the statements about the binary log.

use node_sql_types::accounts::Privileges;

use super::Query;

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
