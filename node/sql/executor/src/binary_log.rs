//! Turns row changes and DDL into binary log events. [`node_binlog_store`] stores them, and `agent` maintains the log.

mod agent;
mod ddl_settings;
mod ddl_text;
mod definition_change;
mod replica_limits;
mod rows;
mod statements;
mod unique_time;

use node_binlog::Origin;
use node_sql_catalog::context::SessionState;

pub use agent::BinaryLogAgent;
pub(crate) use agent::LogAgentState;
pub(crate) use rows::log_row;
pub(crate) use statements::{
    CopiedRows, LoggedDdl, SourceDdl, SourceDdlLogging, WrittenDdl, log_expired_event,
};

/// Returns `None` if the session has turned off `sql_log_bin`.
fn origin(session: &SessionState) -> Option<Origin> {
    let (micros, connection) = (session.statement.start_micros.unsigned_abs(), session.connection_id as u32);
    session.variables.is_enabled("sql_log_bin").then_some(Origin { micros, connection })
}
