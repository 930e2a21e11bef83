//! Executes `ALTER SYSTEM REPLICATION`, START, STOP and RESET REPLICA, and SHOW REPLICA STATUS.

use node_api::blue_green::{DeploymentRecord, Phase, Side};
use node_api::replication::{
    ClusterObservation, LogCoordinates, ReplicationCommand, ReplicationSource, SourceConnection,
    StartPosition,
};
use node_binlog::{FIRST_POSITION, GtidSet, file_name};
use node_binlog_store::{Progress, add_unlogged_gtids};
use node_coordination::table_locks::{MetadataLockKey, MetadataLockMode, MetadataLockSet};
use node_error_codes::{
    ER_CANT_SET_GTID_PURGED_DUE_SETS_CONSTRAINTS, ER_LOCK_WAIT_TIMEOUT, ER_MALFORMED_GTID_SET_SPECIFICATION,
    ER_NO_DEFAULT, ER_REPLICA_CHANNEL_MUST_STOP, ER_REPLICA_CHANNEL_WAS_NOT_RUNNING, ER_UNKNOWN_ERROR,
    ER_VARIABLE_NOT_SETTABLE_IN_TRANSACTION, ER_WRONG_ARGUMENTS,
};
use node_sql_catalog::context::InstanceState;
use node_sql_catalog::log_position::{LogPosition, PositionRequest};
use node_sql_catalog::plan::Query;
use node_sql_catalog::replication::{ReplicaState, SourceRecord, volume_id};
use node_sql_parser::ast::ReplicationRequest;
use node_sql_types::error::{SqlError, SqlResult, WarningLevel};
use node_sql_types::types::{ColumnMeta, ColumnType, Value};
use node_store_api::row_store::{LockWait, ReadMode, StoreTxn, TxnOptions};
use node_tables::catalog_rows::deployment_key;

use super::{ResultSink, Session, SessionManager};
use crate::binary_log::BinaryLogAgent;
use crate::connection::BindValues;
use crate::events::skip_runs_until;
use crate::replication::deployment::{Deployment, now_ms};
use crate::replication::status::status_row;

/// How long a switchover waits for running statements. New writes wait meanwhile.
const DRAIN_SECONDS: i64 = 5;

fn refusal(text: impl Into<String>) -> SqlError {
    SqlError::new(ER_UNKNOWN_ERROR, text)
}

fn parse_gtids(text: &str) -> SqlResult<GtidSet> {
    GtidSet::parse(text).ok_or_else(|| {
        SqlError::new(
            ER_MALFORMED_GTID_SET_SPECIFICATION,
            format!("Malformed GTID set specification '{text}'."),
        )
    })
}

/// Returns the GTIDs that `SET GLOBAL gtid_purged` adds, by MySQL's rules. A dump whose GTIDs overlap the executed ones
/// would take rows back to a state from which the transactions in between are never applied again.
fn added_purged_gtids(value: &str, applied: &GtidSet, instance: &InstanceState) -> SqlResult<GtidSet> {
    let refuse = |reason| {
        Err(SqlError::new(
            ER_CANT_SET_GTID_PURGED_DUE_SETS_CONSTRAINTS,
            format!("@@GLOBAL.GTID_PURGED cannot be changed: {reason}"),
        ))
    };
    let log = instance.binary_log(Default::default())?;
    let mut added = parse_gtids(value.trim_start().trim_start_matches('+'))?;
    if !value.trim_start().starts_with('+') {
        let purged = log.status()?.map_or_else(|| applied.clone(), |status| status.gtids.purged);
        // The cluster's own GTIDs may be left out, because even a new log can start with a purged one.
        if !purged.intersection(applied).is_subset(&added) {
            return refuse("the new value must be a superset of the old value");
        }
        added = added.subtract(&purged);
    }
    if added.contains_any_from(log.settings.source, 1) || !added.intersection(applied).is_empty() {
        return refuse(
            "the added gtid set must not overlap with @@GLOBAL.GTID_EXECUTED. \
             Dump with --set-gtid-purged=OFF, or clear the set with CALL mysql.rds_gtid_purged('')",
        );
    }
    Ok(added)
}

/// The stored state, locked by a command's transaction.
struct LockedState<'a> {
    txn: &'a mut dyn StoreTxn,
    instance: &'a InstanceState,
    wait: LockWait,
    progress: Progress,
    source: Option<SourceRecord>,
    deployment: Option<Deployment>,
    /// Whether the command has changed `progress` or `source`.
    has_changed: bool,
}

impl LockedState<'_> {
    fn apply(&mut self, command: &ReplicationCommand) -> SqlResult<()> {
        use ReplicationCommand as C;
        let volume = Some(volume_id(self.instance));
        let follows_blue = self.deployment.as_ref().is_some_and(Deployment::follows_blue);
        let is_frozen = self.deployment.as_ref().is_some_and(|it| it.record.is_switching_over());
        let is_retired = !follows_blue && self.deployment.as_ref().is_some_and(|it| !it.accepts_writes());
        match command {
            C::Observe => {}
            C::JoinDeployment(connection) => self.join_deployment(connection)?,
            C::StoreDeployment(record) => self.store_deployment(record)?,
            C::RemoveDeployment(id) if self.deployment.as_ref().is_none_or(|it| it.record.id != *id) => {}
            // A manifest is applied to blue, and green has a copy of that manifest.
            C::ApplyManifest(_) if follows_blue || is_retired => {}
            _ if is_frozen => {
                return Err(refusal("A blue/green switchover is in progress; try again when it has ended"));
            }
            C::RemoveDeployment(_) => {
                self.txn.delete(deployment_key())?;
                if follows_blue {
                    self.set_source(None);
                }
            }
            C::SetReadOnly(is_read_only) => match &self.deployment {
                Some(Deployment { record, is_inherited: false }) if follows_blue => {
                    let record = DeploymentRecord { is_unlocked: !is_read_only, ..record.clone() };
                    Deployment::write(&record, self.txn, self.instance)?;
                }
                _ => {
                    return Err(SqlError::unsupported(
                        "changing read_only, except on the green cluster of a deployment",
                    ));
                }
            },
            C::SetSource(_) | C::Reset | C::SetAppliedGtids(_) | C::SetPurgedGtids(_) if follows_blue => {
                return Err(refusal("A green cluster follows its blue cluster; delete the deployment first"));
            }
            C::SetSource(_) | C::Reset | C::SetAppliedGtids(_) if self.is_started() => {
                return Err(SqlError::new(
                    ER_REPLICA_CHANNEL_MUST_STOP,
                    "This operation cannot be performed with running replication threads; run STOP REPLICA FOR CHANNEL '' first",
                ));
            }
            C::SetSource(source) => self.position_at(source)?,
            C::Reset => self.set_source(None),
            C::SetAppliedGtids(set) => (self.progress.gtids, self.has_changed) = (parse_gtids(set)?, true),
            C::Start | C::SkipError | C::SetPurgedGtids(_) if is_retired => return Err(SqlError::fenced()),
            C::SetPurgedGtids(value) => {
                let added = added_purged_gtids(value, &self.progress.gtids, self.instance)?;
                (self.progress.gtids, self.has_changed) = (self.progress.gtids.union(&added), true);
            }
            C::Start | C::SkipError => {
                let source = self.source.clone().ok_or_else(SqlError::bad_replica)?;
                if *command == C::SkipError {
                    if !source.error.as_ref().is_some_and(|error| error.is_in_applier) {
                        return Err(refusal(
                            "Replication has not stopped at a transaction, so there is nothing to skip",
                        ));
                    }
                    self.progress.skips_next = true;
                }
                self.set_source(Some(SourceRecord { started_on: volume, error: None, ..source }));
            }
            C::Stop => {
                self.set_source(self.source.clone().map(|source| SourceRecord { started_on: None, ..source }))
            }
            C::ApplyManifest(None) => {
                self.set_source(self.source.clone().filter(|it| it.manifest_of.is_none()))
            }
            C::ApplyManifest(Some(wanted)) => self.apply_manifest(wanted)?,
        }
        Ok(())
    }

    fn is_started(&self) -> bool {
        self.source.as_ref().is_some_and(|source| source.is_started(self.instance))
    }

    fn set_source(&mut self, source: Option<SourceRecord>) {
        self.has_changed |= self.source != source;
        self.source = source;
    }

    /// Sets a source that is not started. As in MySQL, the applied GTIDs outlast a change of the source.
    fn position_at(&mut self, ReplicationSource { connection, start }: &ReplicationSource) -> SqlResult<()> {
        if connection.host.is_empty() || connection.user.is_empty() || connection.port == 0 {
            return Err(SqlError::new(ER_WRONG_ARGUMENTS, "The source needs a host, a port and a user"));
        }
        let gtids = std::mem::take(&mut self.progress.gtids);
        let mut progress = Progress { revision: self.progress.revision, gtids, ..Progress::default() };
        match start {
            StartPosition::Coordinates(at)
                if at.file.is_empty() || !(FIRST_POSITION..=u32::MAX.into()).contains(&at.position) =>
            {
                return Err(SqlError::new(
                    ER_WRONG_ARGUMENTS,
                    format!("The source's binary log cannot be read from {at}"),
                ));
            }
            StartPosition::Coordinates(at) => progress.applied = at.clone(),
            StartPosition::AfterGtids(set) => progress.gtids = progress.gtids.union(&parse_gtids(set)?),
            StartPosition::CloneOrigin => {
                let log = self.instance.binary_log(Default::default())?;
                let origin = log
                    .origin(self.txn)?
                    .ok_or_else(|| refusal("This cluster is not a clone of a cluster with a binary log"))?;
                progress.applied = LogCoordinates { file: file_name(origin.file), position: origin.position };
                (progress.source_uuid, progress.cloned) = (origin.source.to_string(), origin.included);
                progress.follows_origin = true;
                if let Some(gtids) = &origin.gtids {
                    progress.gtids = progress.gtids.union(gtids);
                    log.continue_history_of_origin(self.txn, self.wait)?;
                }
            }
        }
        let uses_gtids = matches!(start, StartPosition::AfterGtids(_));
        self.source =
            Some(SourceRecord { connection: connection.clone(), uses_gtids, ..SourceRecord::default() });
        (self.progress, self.has_changed) = (progress, true);
        Ok(())
    }

    fn apply_manifest(&mut self, wanted: &ReplicationSource) -> SqlResult<()> {
        let volume = Some(volume_id(self.instance));
        let uses_gtids = matches!(wanted.start, StartPosition::AfterGtids(_));
        match &self.source {
            None => self.position_at(wanted)?,
            Some(source) if source.uses_gtids != uses_gtids => {
                return Err(refusal(
                    "The cluster already has a source with another kind of position; remove that one first",
                ));
            }
            // A user's STOP REPLICA, or an error, lasts until the manifest changes.
            Some(source) if source.connection == wanted.connection && source.manifest_of == volume => {
                return Ok(());
            }
            Some(_) => {}
        }
        let (connection, started_on) = (wanted.connection.clone(), volume.clone());
        self.set_source(Some(SourceRecord {
            connection,
            uses_gtids,
            started_on,
            manifest_of: volume,
            ..SourceRecord::default()
        }));
        Ok(())
    }

    fn join_deployment(&mut self, connection: &SourceConnection) -> SqlResult<()> {
        let deployment = self.deployment.clone().filter(Deployment::follows_blue);
        let Deployment { record, is_inherited } =
            deployment.ok_or_else(|| refusal("This is not a green cluster"))?;
        let mut source =
            SourceRecord { connection: connection.clone(), ..self.source.clone().unwrap_or_default() };
        if is_inherited {
            self.position_at(&ReplicationSource {
                connection: connection.clone(),
                start: StartPosition::CloneOrigin,
            })?;
            let started_on = Some(volume_id(self.instance));
            source = SourceRecord { connection: source.connection, started_on, ..SourceRecord::default() };
            let joined = DeploymentRecord { side: Side::Green, phase: Phase::Available, ..record };
            Deployment::write(&joined, self.txn, self.instance)?;
        }
        self.set_source(Some(source));
        Ok(())
    }

    fn store_deployment(&mut self, record: &DeploymentRecord) -> SqlResult<()> {
        let is_first = (record.revision, record.side, record.phase) == (0, Side::Blue, Phase::Available);
        let is_valid = match &self.deployment {
            Some(stored) if stored.is_inherited => false,
            Some(Deployment { record: stored, .. }) if stored.id == record.id => stored.may_precede(record),
            Some(Deployment { record: stored, .. }) => {
                is_first && (stored.side, stored.phase) == (Side::Green, Phase::Completed)
            }
            None => is_first,
        };
        if !is_valid {
            return Err(refusal("The blue/green deployment has changed meanwhile; try again"));
        }
        if (record.side, record.phase) == (Side::Green, Phase::Promoted) {
            self.set_source(None);
            self.instance.binary_log(Default::default())?.record_origin_as_applied(self.txn)?;
            skip_runs_until(self.txn, (record.fenced_ms / 1000) as i64)?;
        }
        Deployment::write(record, self.txn, self.instance)
    }
}

impl SessionManager {
    /// Changes the stored source or deployment, in an internal session.
    pub(crate) fn run_replication_command(&self, command: &ReplicationCommand) -> SqlResult<()> {
        self.open_internal()?.run_replication_command(command)
    }
}

impl Session {
    pub(super) fn execute_replication(
        &mut self,
        request: &ReplicationRequest<Query>,
        values: BindValues<'_>,
        sink: &mut dyn ResultSink,
    ) -> SqlResult<()> {
        let command = match request {
            ReplicationRequest::Start => ReplicationCommand::Start,
            ReplicationRequest::Stop => ReplicationCommand::Stop,
            ReplicationRequest::Reset => ReplicationCommand::Reset,
            ReplicationRequest::Json(query) => {
                serde_json::from_str(&self.query_scalar(query, values)?.text()).map_err(|error| {
                    SqlError::new(ER_WRONG_ARGUMENTS, format!("Incorrect arguments for replication: {error}"))
                })?
            }
        };
        if !matches!(request, ReplicationRequest::Json(_)) {
            self.commit()?;
        }
        let source = SourceRecord::read(&mut *self.store.begin(TxnOptions::default()), ReadMode::Snapshot)?;
        if command == ReplicationCommand::Stop
            && !source.as_ref().is_some_and(|it| it.is_started(&self.context.instance))
        {
            let text = "Replication thread(s) for channel '' are already stopped.";
            self.context.session.lock().warn(WarningLevel::Note, ER_REPLICA_CHANNEL_WAS_NOT_RUNNING, text);
        }
        match command {
            ReplicationCommand::Start if source.is_none() => return Err(SqlError::bad_replica()),
            ReplicationCommand::Stop
            | ReplicationCommand::Reset
            | ReplicationCommand::ApplyManifest(None)
                if source.is_none() => {}
            ReplicationCommand::Observe => {
                let observed = self.session_manager().open_internal()?.observe_replication()?;
                let observed = serde_json::to_string(&observed).map_err(SqlError::internal)?;
                sink.columns(&[ColumnMeta::expression("Replication", ColumnType::long_text())])?;
                sink.row(&[observed.into()])?;
            }
            command => self.run_command_of_client(&command)?,
        }
        self.context.session.lock().row_count = 0;
        sink.done(&self.completion())
    }

    fn run_command_of_client(&self, command: &ReplicationCommand) -> SqlResult<()> {
        // The internal session would wait for this one's lock.
        if self.explicit_locks.has_global_read_lock() {
            return Err(SqlError::conflicting_read_lock());
        }
        self.session_manager().run_replication_command(command)
    }

    /// Executes `SET GLOBAL gtid_purged`.
    pub(super) fn set_purged_gtids(&self, value: Option<&Value>) -> SqlResult<()> {
        match value.and_then(Value::display) {
            _ if self.in_transaction() => Err(SqlError::new(
                ER_VARIABLE_NOT_SETTABLE_IN_TRANSACTION,
                "The system variable gtid_purged cannot be set when there is an ongoing transaction.",
            )),
            None => Err(SqlError::new(ER_NO_DEFAULT, "Variable 'gtid_purged' doesn't have a default value")),
            // Every dump of a server without transactions has this statement.
            Some(text) if text.trim() == "+" => Ok(()),
            Some(text) => self.run_command_of_client(&ReplicationCommand::SetPurgedGtids(text)),
        }
    }

    fn require_single_writer(&self) -> SqlResult<()> {
        if self.context.instance.host.multi_master() {
            return Err(SqlError::unsupported(
                "replication and blue/green deployments in a multi-master cluster",
            ));
        }
        if self.store.is_writable() { Ok(()) } else { Err(SqlError::read_only_server()) }
    }

    /// Waits until no write is running, and holds new ones back until the result is dropped.
    fn drain_writes(&self) -> SqlResult<MetadataLockSet> {
        self.set_own_variable("lock_wait_timeout", Value::Int(DRAIN_SECONDS))?;
        let lock = self
            .engine
            .acquire_explicit_locks(&[(MetadataLockKey::GLOBAL_WRITE, MetadataLockMode::ReadOnly)])?;
        self.context.instance.host.wait_for_undecided_commits(&self.interrupt.kill.flag())?;
        Ok(lock)
    }

    fn run_replication_command(&mut self, command: &ReplicationCommand) -> SqlResult<()> {
        // A multi-master cluster can load a dump.
        if !(matches!(command, ReplicationCommand::SetPurgedGtids(_)) && self.store.is_writable()) {
            self.require_single_writer()?;
        }
        let instance = self.context.instance.clone();
        let options = TxnOptions { read_only: false, ..self.txn_options() };
        let mut _drained = None;
        match command {
            ReplicationCommand::StoreDeployment(record)
                if (record.side, record.phase) == (Side::Blue, Phase::Fenced) =>
            {
                let obstacle = match self.drain_writes() {
                    Err(error) if error.code == ER_LOCK_WAIT_TIMEOUT => Some(format!(
                        "a write or a schema change on blue ran for more than {DRAIN_SECONDS} s"
                    )),
                    lock => {
                        _drained = Some(lock?);
                        let is_prepared = !self.store.prepared_transactions(options)?.is_empty();
                        is_prepared.then(|| "blue has a prepared XA transaction".to_owned())
                    }
                };
                if let Some(obstacle) = obstacle {
                    let rollback =
                        ReplicationCommand::StoreDeployment(Box::new(record.rolled_back(obstacle)));
                    return self.run_replication_command(&rollback);
                }
            }
            // The log must know all its GTIDs before any is forgotten.
            ReplicationCommand::SetAppliedGtids(_) => {
                instance.binary_log(self.interrupt.kill.flag())?.flush()?
            }
            // Blue logs the rows of its prepared transactions if they commit.
            ReplicationCommand::JoinDeployment(_)
                if Deployment::load(&*self.store, &instance)?.is_some_and(|it| it.is_inherited) =>
            {
                for name in self.store.prepared_transactions(options.clone())? {
                    self.store.finish_prepared(&name, false, options.clone())?;
                }
            }
            _ => {}
        }
        let wait = self.lock_wait();
        self.with_ddl_executor(|executor| {
            executor.transaction(|_, txn| change_state(txn, &instance, wait, command))
        })?;
        if matches!(command, ReplicationCommand::SetAppliedGtids(_)) {
            // The next commit must find the log open, if the command has ended its history.
            BinaryLogAgent::configure(&self.session_manager(), self.interrupt.kill.flag())?;
        }
        Ok(())
    }

    fn observe_replication(&mut self) -> SqlResult<ClusterObservation> {
        self.require_single_writer()?;
        let (instance, killed) = (self.context.instance.clone(), self.interrupt.kill.flag());
        self.store.wait_for_acknowledged_commits(&killed)?;
        let deployment = Deployment::load(&*self.store, &instance)?;
        let replica = ReplicaState::load(&*self.store, &instance)?;
        // If the fence's commit had an unknown outcome, a write may have passed its check and still be running.
        if deployment
            .as_ref()
            .is_some_and(|it| (it.record.side, it.record.phase) == (Side::Blue, Phase::Fenced))
        {
            self.drain_writes()?;
        }
        let log_end = match instance.binary_log_position(PositionRequest::OfRows, killed)? {
            LogPosition::Known(log) => {
                Some(LogCoordinates { file: file_name(log.current.number), position: log.current.size() })
            }
            LogPosition::Closed => None,
            LogPosition::Unknown { .. } => return Err(SqlError::read_only_server()),
        };
        Ok(ClusterObservation {
            now_ms: now_ms(),
            volume: volume_id(&instance),
            deployment: deployment.map(|it| it.record),
            replication: replica.map(|replica| replica.status),
            log_end,
        })
    }

    /// As on Aurora, only the writer has a row.
    pub(super) fn replica_status_row(&self, columns: &str) -> SqlResult<Option<Vec<Value>>> {
        if !self.store.is_writable() {
            return Ok(None);
        }
        let instance = &self.context.instance;
        let Some(replica) = ReplicaState::load(&*self.store, instance)? else { return Ok(None) };
        // The status must be readable without a quorum, so the log is not flushed.
        let log = instance.binary_log(self.interrupt.kill.flag())?.status()?;
        let executed = log.as_ref().map_or(&replica.progress.gtids, |log| &log.gtids.executed);
        Ok(Some(status_row(columns, &replica, executed)))
    }
}

fn change_state(
    txn: &mut dyn StoreTxn,
    instance: &InstanceState,
    wait: LockWait,
    command: &ReplicationCommand,
) -> SqlResult<()> {
    // This lock also orders the commands.
    let progress = Progress::lock(txn, wait)?;
    let (source, deployment) =
        (SourceRecord::read(txn, ReadMode::Latest)?, Deployment::read(txn, ReadMode::Latest, instance)?);
    let applied = progress.gtids.clone();
    let mut state = LockedState { txn, instance, wait, progress, source, deployment, has_changed: false };
    state.apply(command)?;
    if state.has_changed {
        state.progress.write(state.txn, wait)?;
        if state.progress.gtids != applied {
            add_unlogged_gtids(
                state.txn,
                wait,
                &state.progress.gtids.subtract(&applied),
                &state.progress.gtids,
            )?;
        }
        let source = state.source.map(|source| SourceRecord { revision: state.progress.revision, ..source });
        SourceRecord::write(source.as_ref(), state.txn)?;
    }
    Ok(())
}
