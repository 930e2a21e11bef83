//! The rows of `SHOW REPLICA STATUS` and of the replication tables in `performance_schema`.

use node_api::replication::{ReplicationError, ReplicationState, SourceTls};
use node_binlog::GtidSet;
use node_sql_catalog::context::InstanceState;
use node_sql_catalog::replication::{ReplicaState, TransactionTimes};
use node_sql_types::error::SqlResult;
use node_sql_types::temporal::DateTime;
use node_sql_types::types::{ColumnType, Value};
use node_tables::definition::TableDef;

fn error_code(error: Option<&ReplicationError>) -> Value {
    u64::from(error.map_or(0, |error| error.code)).into()
}

fn error_text(error: Option<&ReplicationError>) -> Value {
    error.map_or("", |error| &error.message).into()
}

fn error_time(error: &ReplicationError) -> DateTime {
    DateTime::from_micros(error.time_ms as i64 * 1000)
}

fn applier_state(replica: &ReplicaState) -> String {
    let status = &replica.status;
    match status.describe_task() {
        Some(task) => format!("Replica is {task}"),
        None if status.state == ReplicationState::Stopped => String::new(),
        None if replica.received.end != status.applied => "Reading event from the relay log".to_owned(),
        None => "Replica has read all relay log; waiting for more updates".to_owned(),
    }
}

/// Returns the row of `SHOW REPLICA STATUS` for these columns, in the notation of `Show::Empty`.
pub(crate) fn status_row(columns: &str, replica: &ReplicaState, executed: &GtidSet) -> Vec<Value> {
    let ReplicaState { source, progress, status, received, .. } = replica;
    let time = |is_in_applier| {
        let time = replica.error(is_in_applier).map(|error| error_time(error).format(0).replace('-', ""));
        time.as_ref().map_or("", |time| &time[2..]).into()
    };
    let yes = |is_true| if is_true { "Yes" } else { "No" }.into();
    let (receiver, receiver_state) = match status.state {
        ReplicationState::Stopped => ("No", ""),
        ReplicationState::Connecting => ("Connecting", "Connecting to source"),
        ReplicationState::Running => ("Yes", "Waiting for source to send event"),
    };
    let cell = |column: &str| match column
        .replace("Master", "Source")
        .replace("Slave", "Replica")
        .trim_end_matches('#')
    {
        "Replica_IO_State" => receiver_state.into(),
        "Source_Host" => status.host.as_str().into(),
        "Source_User" => source.connection.user.as_str().into(),
        "Source_Port" => u64::from(status.port).into(),
        "Source_Log_File" => received.end.file.as_str().into(),
        "Read_Source_Log_Pos" => received.end.position.into(),
        "Relay_Source_Log_File" => status.applied.file.as_str().into(),
        "Exec_Source_Log_Pos" => status.applied.position.into(),
        "Replica_IO_Running" => receiver.into(),
        "Replica_SQL_Running" => yes(status.state != ReplicationState::Stopped),
        "Replica_SQL_Running_State" if column.starts_with("Slave") => {
            applier_state(replica).replacen("Replica", "Slave", 1).into()
        }
        "Replica_SQL_Running_State" => applier_state(replica).into(),
        "Last_Errno" | "Last_SQL_Errno" => error_code(replica.error(true)),
        "Last_Error" | "Last_SQL_Error" => error_text(replica.error(true)),
        "Last_SQL_Error_Timestamp" => time(true),
        "Last_IO_Errno" => error_code(replica.error(false)),
        "Last_IO_Error" => error_text(replica.error(false)),
        "Last_IO_Error_Timestamp" => time(false),
        "Skip_Counter" => u64::from(progress.skips_next).into(),
        "Until_Condition" => "None".into(),
        "Source_SSL_Allowed" => yes(source.connection.tls != SourceTls::Disabled),
        "Source_SSL_Verify_Server_Cert" => yes(source.connection.tls == SourceTls::VerifyIdentity),
        "Seconds_Behind_Source" => status.seconds_behind.into(),
        "SQL_Remaining_Delay" => Value::Null,
        "Source_Server_Id" => replica.source_server_id.into(),
        "Source_UUID" => replica.source_uuid.as_str().into(),
        "Retrieved_Gtid_Set" => received.gtids.to_string().into(),
        "Executed_Gtid_Set" => executed.to_string().into(),
        "Auto_Position" => u64::from(source.uses_gtids).into(),
        _ if column.ends_with('#') => Value::Int(0),
        _ => "".into(),
    };
    columns.split_whitespace().map(cell).collect()
}

/// Returns the value of a column that describes the transaction being applied or the last one, if it has one.
fn transaction_cell(column: &str, replica: &ReplicaState) -> Option<Value> {
    let (times, field) = match column.strip_prefix("APPLYING_TRANSACTION") {
        Some(field) => (replica.applying, field),
        None => (replica.last_applied, column.strip_prefix("LAST_APPLIED_TRANSACTION")?),
    };
    let name = |times: TransactionTimes| {
        times.gtid.map_or_else(|| "ANONYMOUS".to_owned(), |(source, number)| format!("{source}:{number}"))
    };
    let micros = match field {
        "" => return Some(times.map(name).unwrap_or_default().into()),
        "_ORIGINAL_COMMIT_TIMESTAMP" => times?.original_commit,
        "_IMMEDIATE_COMMIT_TIMESTAMP" => times?.immediate_commit,
        "_START_APPLY_TIMESTAMP" => times?.start_apply,
        "_END_APPLY_TIMESTAMP" => times?.end_apply,
        _ => return None,
    };
    (micros != 0).then(|| DateTime::from_micros(micros as i64).format(6).into())
}

/// Returns the rows of `replication_connection_status` or of a `replication_applier_status` table. As with
/// `SHOW REPLICA STATUS`, only the writer has one.
pub(crate) fn performance_schema_rows(
    table: &TableDef,
    instance: &InstanceState,
) -> SqlResult<Vec<Vec<Value>>> {
    let Some(store) = instance.store.get().filter(|store| store.is_writable()) else { return Ok(Vec::new()) };
    let Some(replica) = ReplicaState::load(&**store, instance)? else { return Ok(Vec::new()) };
    let is_applier = table.name != "replication_connection_status";
    let error = replica.error(is_applier);
    let cells = table.columns.iter().map(|column| match (column.name.as_str(), error) {
        ("SERVICE_STATE", _) => match replica.status.state {
            ReplicationState::Stopped => "OFF".into(),
            ReplicationState::Connecting if !is_applier => "CONNECTING".into(),
            _ => "ON".into(),
        },
        ("SOURCE_UUID", _) => replica.source_uuid.as_str().into(),
        ("RECEIVED_TRANSACTION_SET", _) => replica.received.gtids.to_string().into(),
        ("LAST_ERROR_NUMBER", _) => error_code(error),
        ("LAST_ERROR_MESSAGE", _) => error_text(error),
        ("LAST_ERROR_TIMESTAMP", Some(error)) => error_time(error).format(6).into(),
        (name, _) => transaction_cell(name, &replica).unwrap_or_else(|| match column.ty {
            _ if column.nullable => Value::Null,
            ColumnType::Int { .. } => Value::Int(0),
            ColumnType::Timestamp(_) => "0000-00-00 00:00:00.000000".into(),
            _ => "".into(),
        }),
    });
    Ok(vec![cells.collect()])
}
