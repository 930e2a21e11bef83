//! What the applier's thread publishes, and how `SHOW REPLICA STATUS` shows it.

use node_api::replication::{ReplicationError, ReplicationState, ReplicationStatus, SourceTls};
use node_sql_catalog::context::InstanceState;
use node_sql_types::temporal::DateTime;
use node_sql_types::types::Value;

use super::records::{Progress, SourceRecord};

/// The part of the status that is not stored.
#[derive(Clone, Debug, Default)]
pub(crate) struct ApplierActivity {
    pub(crate) is_connected: bool,
    /// Why the last connection has ended.
    pub(crate) error: Option<ReplicationError>,
    pub(crate) source_uuid: String,
    pub(crate) source_server_id: u64,
    pub(crate) seconds_behind: Option<u64>,
}

impl ApplierActivity {
    pub(crate) fn status(
        &self,
        source: &SourceRecord,
        progress: &Progress,
        instance: &InstanceState,
    ) -> ReplicationStatus {
        let (state, error) = match (source.is_started(instance), self.is_connected) {
            (false, _) => (ReplicationState::Stopped, source.error.clone()),
            (true, false) => (ReplicationState::Connecting, self.error.clone()),
            (true, true) => (ReplicationState::Running, None),
        };
        ReplicationStatus {
            host: source.connection.host.clone(),
            port: source.connection.port,
            state,
            error,
            source_uuid: progress.source_uuid.clone(),
            applied: progress.applied.clone(),
            seconds_behind: self.seconds_behind.filter(|_| state == ReplicationState::Running),
        }
    }

    /// Returns the row for these columns, in the notation of `Show::Empty`. There is no relay log, so the positions
    /// of both threads are the applied one.
    pub(crate) fn row(
        &self,
        columns: &str,
        source: &SourceRecord,
        progress: &Progress,
        instance: &InstanceState,
    ) -> Vec<Value> {
        let status = self.status(source, progress, instance);
        let error =
            |is_in_applier| status.error.as_ref().filter(|error| error.is_in_applier == is_in_applier);
        let code = |is_in_applier| u64::from(error(is_in_applier).map_or(0, |error| error.code)).into();
        let text = |is_in_applier| error(is_in_applier).map_or("", |error| &error.message).into();
        let time = |is_in_applier| {
            let format = |error: &ReplicationError| {
                DateTime::from_micros(error.time_ms as i64 * 1000).format(0).replace('-', "")
            };
            error(is_in_applier).map(format).as_ref().map_or("", |time| &time[2..]).into()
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
            "Source_Log_File" | "Relay_Source_Log_File" => status.applied.file.as_str().into(),
            "Read_Source_Log_Pos" | "Exec_Source_Log_Pos" => status.applied.position.into(),
            "Replica_IO_Running" => receiver.into(),
            "Replica_SQL_Running" => yes(status.state != ReplicationState::Stopped),
            "Last_Errno" | "Last_SQL_Errno" => code(true),
            "Last_Error" | "Last_SQL_Error" => text(true),
            "Last_SQL_Error_Timestamp" => time(true),
            "Last_IO_Errno" => code(false),
            "Last_IO_Error" => text(false),
            "Last_IO_Error_Timestamp" => time(false),
            "Skip_Counter" => u64::from(progress.skips_next).into(),
            "Until_Condition" => "None".into(),
            "Source_SSL_Allowed" => yes(source.connection.tls != SourceTls::Disabled),
            "Source_SSL_Verify_Server_Cert" => yes(source.connection.tls == SourceTls::VerifyIdentity),
            "Seconds_Behind_Source" => status.seconds_behind.into(),
            "SQL_Remaining_Delay" => Value::Null,
            "Source_Server_Id" => self.source_server_id.into(),
            "Source_UUID" if self.is_connected => self.source_uuid.as_str().into(),
            "Source_UUID" => status.source_uuid.as_str().into(),
            "Retrieved_Gtid_Set" | "Executed_Gtid_Set" => progress.gtids.to_string().into(),
            "Auto_Position" => u64::from(source.uses_gtids).into(),
            _ if column.ends_with('#') => Value::Int(0),
            _ => "".into(),
        };
        columns.split_whitespace().map(cell).collect()
    }
}
