//! Sends replication commands to a writer.

use mysql::Conn;
use node_api::replication::{ClusterObservation, ReplicationCommand};

use crate::sql::{SqlError, execute, query_row};

fn statement(command: &ReplicationCommand) -> String {
    let json = serde_json::to_vec(command).expect("a command serializes to JSON");
    // Unlike a quoted string, this literal means the same in every SQL mode and character set.
    let digits: String = json.iter().map(|byte| format!("{byte:02x}")).collect();
    format!("ALTER SYSTEM REPLICATION x'{digits}'")
}

pub fn send(connection: &mut Conn, command: &ReplicationCommand) -> Result<(), SqlError> {
    execute(connection, &statement(command))
}

/// Fails with error 1290 unless the connection leads to the writer.
pub fn observe(connection: &mut Conn) -> Result<ClusterObservation, SqlError> {
    let [json] = query_row(connection, &statement(&ReplicationCommand::Observe))?;
    serde_json::from_str(&json).map_err(|_| SqlError::UnexpectedResult("an unknown replication status"))
}
