//! Keeps an instance's parameters and promotion tier equal to the cluster's, which are stored in the volume.
//!
//! A command line can be arbitrarily old, because a container restarts with the one that its pod was created with.
//! The command line and each request therefore only propose settings. A writer stores them if they are newer than
//! the volume's, and every instance follows the volume (`docs/rfcs/0025-cluster-settings.md`).
//!
//! Invariants:
//! - The MySQL server starts only after the instance has read the stored settings.
//! - A writer switches or purges the binary log only while its settings are the stored ones.

mod parameters;
mod record;
mod selection;

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use node_api::{InstanceSettings, SettingsGeneration, SettingsStatus, SettingsUpdate};
use node_core::ids::{Epoch, Incarnation};
use node_core::quorum::ClusterMode;
use node_engine::{Engine, EngineStore};
use node_locks::Mutex;
use node_sql_catalog::variables::selects_8_4;
use node_sql_types::error::SqlResult;
use node_store_api::row_store::{LockWait, ReadFreshness, ReadMode, RowStore, TxnOptions};
use node_tables::catalog_rows::{cluster_settings_key, decode, encode};
use tracing::{info, warn};

use crate::role::InstanceConfig;
use crate::server::{MysqlServer, ServerError, UpgradeGuard};
use crate::volume::VolumeHandle;
use parameters::{ServerParameters, without_refused};
use record::{ClusterSettings, SettingsRecord};
use selection::SettingsSelection;

/// How long a writer waits for the record's row lock.
const LOCK_TIMEOUT: Duration = Duration::from_secs(5);
/// All writers of a multi-master cluster may try to store the same settings at once.
const CONFLICT_RETRIES_MAX: usize = 16;

#[derive(Debug, thiserror::Error)]
#[error("the settings of generation {requested} were not applied: the cluster has generation {current}")]
pub struct OutdatedSettingsError {
    pub requested: SettingsGeneration,
    pub current: SettingsGeneration,
}

pub struct SettingsManager {
    store: EngineStore,
    volume: Arc<VolumeHandle>,
    upgrade_guard: UpgradeGuard,
    /// Serializes changes, and stays locked while they wait for the storage nodes.
    state: Mutex<SettingsState>,
    /// Everything but the ineffective parameters and the state of the binary log, which the server knows.
    status: Mutex<(SettingsStatus, Weak<MysqlServer>)>,
    /// `None` until the settings have been compared with the record, and after an error.
    confirmation: Mutex<Option<SettingsConfirmation>>,
}

struct SettingsState {
    selection: SettingsSelection,
    /// The server owns this manager, so the reference is weak.
    server: Option<(Weak<MysqlServer>, ServerParameters)>,
    /// The epoch in which this instance last stored or confirmed the settings as a writer.
    writer_epoch: Option<Epoch>,
    /// The parameter that selects version 8.4, and the reason, while the upgrade's prechecks fail.
    refused_upgrade: Option<(String, String)>,
}

/// The result of the last comparison with the record.
#[derive(Clone, Copy)]
struct SettingsConfirmation {
    catalog_version: u64,
    revision: u64,
    /// `None` unless a writer with a running server has stored what it had to.
    writer_epoch: Option<Epoch>,
    requests_binary_log: bool,
}

impl SettingsManager {
    pub(crate) fn new(
        config: &InstanceConfig,
        engine: Arc<Engine>,
        volume: Arc<VolumeHandle>,
        incarnation: Incarnation,
    ) -> Self {
        let selection = SettingsSelection::from_command_line(
            config.name.clone(),
            config.mode == ClusterMode::MultiMaster,
            InstanceSettings { parameters: config.parameters.iter().cloned().collect(), tier: config.tier },
            config.settings_generation.clone(),
        );
        let manager = Self {
            upgrade_guard: UpgradeGuard::new(config, engine.clone(), volume.clone(), incarnation),
            store: EngineStore::new(engine, volume.clone()),
            volume,
            state: Mutex::new(SettingsState {
                selection,
                server: None,
                writer_epoch: None,
                refused_upgrade: None,
            }),
            status: Mutex::default(),
            confirmation: Mutex::default(),
        };
        manager.publish(&manager.state.lock());
        manager
    }

    pub fn status(&self) -> SettingsStatus {
        let (status, server) = self.status.lock().clone();
        let ineffective = server.upgrade().map(|server| server.ineffective_parameters()).unwrap_or_default();
        let binary_log_pending = server.upgrade().is_some_and(|server| server.is_binary_log_pending());
        SettingsStatus { ineffective, binary_log_pending, ..status }
    }

    /// Applies the settings of a request. A writer stores them first. If it cannot, it applies them anyway, since
    /// they may be the remedy, and stores them later.
    pub fn update(&self, update: SettingsUpdate) -> Result<SettingsStatus, OutdatedSettingsError> {
        let (mut state, requested) = (self.state.lock(), update.generation.clone());
        state.selection.receive(update);
        if state.server.is_none() {
            *self.confirmation.lock() = None;
            self.publish(&state);
        } else if let Err(error) = self.synchronize_state(&mut state) {
            warn!(%error, "cannot store the new settings in the volume yet; retrying in the background");
        }
        match requested.zip(state.selection.settings.generation.clone()) {
            Some((requested, current)) if requested.precedes(&current) => {
                Err(OutdatedSettingsError { requested, current })
            }
            Some(_) | None => Ok(self.status()),
        }
    }

    /// Starts the server with the current parameters. Returns `None` if [`Self::synchronize`] must run first.
    pub(crate) fn start_server(
        &self,
        start: impl FnOnce(Vec<(String, String)>) -> Result<MysqlServer, ServerError>,
    ) -> Result<Option<Arc<MysqlServer>>, ServerError> {
        let mut state = self.state.lock();
        if self.confirmation.lock().is_none() {
            return Ok(None);
        }
        let SettingsSelection { settings, is_unstored, .. } = &state.selection;
        // An invalid command line stops the instance before it can be stored. A request's invalid parameters do not.
        let is_own_command_line = *is_unstored && settings.is_from_command_line;
        let mut all = settings.parameters.clone();
        all.retain(|name, _| state.refused_upgrade.as_ref().is_none_or(|(refused, _)| refused != name));
        let parameters = if is_own_command_line { all.clone() } else { without_refused(&all) };
        let server = Arc::new(start(parameters.into_iter().collect())?);
        state.server = Some((Arc::downgrade(&server), ServerParameters::new(all)));
        self.publish(&state);
        *self.confirmation.lock() = None;
        Ok(Some(server))
    }

    /// Returns whether [`Self::synchronize`] may have something to do.
    pub(crate) fn needs_synchronization(&self) -> bool {
        self.confirmation.lock().is_none_or(|confirmed| {
            confirmed.catalog_version != self.store.catalog_version()
                || confirmed.writer_epoch != self.writer_epoch()
        })
    }

    /// Takes the stored settings if they are newer. Otherwise a writer stores its own.
    pub(crate) fn synchronize(&self) -> SqlResult<()> {
        self.synchronize_state(&mut self.state.lock()).map(drop)
    }

    /// Synchronizes the settings and runs `action`, and repeats both if another writer has stored settings meanwhile.
    pub(crate) fn with_stored_settings(&self, action: impl Fn() -> SqlResult<()>) -> SqlResult<()> {
        for _ in 0..CONFLICT_RETRIES_MAX {
            let revision = self.synchronize_state(&mut self.state.lock())?;
            action()?;
            if self.read_record()?.revision == revision {
                break;
            }
        }
        Ok(())
    }

    /// Returns whether the settings turn the binary log on, or `None` unless this writer has the stored settings.
    pub(crate) fn binary_log_request(&self) -> SqlResult<Option<bool>> {
        let confirmation = *self.confirmation.lock();
        let is_current_writer = |confirmed: &SettingsConfirmation| {
            confirmed.writer_epoch.is_some() && confirmed.writer_epoch == self.writer_epoch()
        };
        let Some(confirmed) = confirmation.filter(is_current_writer) else { return Ok(None) };
        Ok((self.read_record()?.revision == confirmed.revision).then_some(confirmed.requests_binary_log))
    }

    fn writer_epoch(&self) -> Option<Epoch> {
        self.volume.status().borrow().writer_slot.map(|(_, epoch)| epoch)
    }

    /// Returns the record's revision.
    fn synchronize_state(&self, state: &mut SettingsState) -> SqlResult<u64> {
        let (catalog_version, epoch) = (self.store.catalog_version(), self.writer_epoch());
        let before = state.selection.settings.parameters.clone();
        let is_new_writer = epoch.is_some() && epoch != state.writer_epoch;
        let storing_epoch = epoch.filter(|_| state.server.is_some());
        let result = self.exchange_with_volume(&mut state.selection, is_new_writer, storing_epoch.is_some());
        let guarded = self.guard_upgrade(state, is_new_writer);
        let result = result.and_then(|revision| guarded.map(|()| revision));
        if result.is_ok() {
            state.writer_epoch = storing_epoch;
        }
        let ClusterSettings { parameters, generation, .. } = &state.selection.settings;
        if *parameters != before {
            let generation = generation.as_ref().map(ToString::to_string);
            info!(generation, "using the cluster's parameters from the volume, which are newer");
        }
        let mut requests_binary_log = false;
        if let Some((server, running)) = &mut state.server
            && let Some(server) = server.upgrade()
        {
            let parameters = state.selection.live_parameters(&running.current, is_new_writer);
            running.apply(parameters, |name, value| server.set_parameter(name, value));
            requests_binary_log = server.requests_binary_log();
        }
        *self.confirmation.lock() = result.as_ref().ok().map(|&revision| SettingsConfirmation {
            catalog_version,
            revision,
            writer_epoch: storing_epoch,
            requests_binary_log,
        });
        self.publish(state);
        result
    }

    /// Runs the prechecks while the settings ask for an upgrade, which thus continues once its errors are fixed.
    fn guard_upgrade(&self, state: &mut SettingsState, is_new_writer: bool) -> SqlResult<()> {
        let server = state.server.as_ref().and_then(|(server, _)| server.upgrade());
        let previous = state.refused_upgrade.take();
        let request =
            state.selection.settings.parameters.iter().find(|(name, value)| selects_8_4(name, value));
        if let Some((name, _)) = request {
            let refusal = self.upgrade_guard.refusal(server.as_deref());
            let reason = refusal
                .clone()
                .unwrap_or_else(|error| Some(format!("The prechecks for 8.4 cannot run: {error}")));
            state.refused_upgrade = reason.map(|reason| (name.clone(), reason));
            refusal?;
        }
        if let Some((_, reason)) = state.refused_upgrade.as_ref().filter(|now| previous.as_ref() != Some(now))
        {
            warn!("{reason}");
        }
        let Some(server) = server.filter(|_| is_new_writer) else { return Ok(()) };
        let mut attempts = 0..CONFLICT_RETRIES_MAX;
        loop {
            match self.upgrade_guard.record_version(&server, request.is_some()) {
                Err(error) if error.is_conflict() && attempts.next().is_some() => {}
                result => return result,
            }
        }
    }

    /// Returns the record's revision.
    fn exchange_with_volume(
        &self,
        selection: &mut SettingsSelection,
        is_new_writer: bool,
        may_store: bool,
    ) -> SqlResult<u64> {
        // A replica has caught up before it serves, but one of several writers has not.
        if is_new_writer || may_store && selection.is_unstored {
            self.store.wait_for_acknowledged_commits(&AtomicBool::new(false))?;
        }
        let mut record = self.read_record()?;
        selection.compare(&record);
        if !may_store {
            return Ok(record.revision);
        }
        if selection.updated_record(&record).is_some() {
            let mut attempts = 0..CONFLICT_RETRIES_MAX;
            record = loop {
                match self.store_record(selection) {
                    Err(error) if error.is_conflict() && attempts.next().is_some() => {}
                    result => break result?,
                }
            };
        }
        selection.mark_stored(&record);
        Ok(record.revision)
    }

    fn store_record(&self, selection: &mut SettingsSelection) -> SqlResult<SettingsRecord> {
        let mut txn = self.store.begin(TxnOptions {
            freshness: ReadFreshness::Global,
            lock_wait: LOCK_TIMEOUT,
            ..TxnOptions::default()
        });
        txn.begin_statement()?;
        let record = self.decode_record(txn.lock(&cluster_settings_key(), LockWait::UpTo(LOCK_TIMEOUT))?)?;
        selection.compare(&record);
        let Some(updated) = selection.updated_record(&record) else { return Ok(record) };
        txn.put(cluster_settings_key(), encode(updated.revision, &updated)?)?;
        txn.commit()?;
        Ok(updated)
    }

    fn read_record(&self) -> SqlResult<SettingsRecord> {
        let mut txn = self.store.begin(TxnOptions::default());
        self.decode_record(txn.get(&cluster_settings_key(), ReadMode::Snapshot)?)
    }

    fn decode_record(&self, row: Option<Bytes>) -> SqlResult<SettingsRecord> {
        let (stored, volume) = (row.as_deref().map(decode::<SettingsRecord>), self.volume.server_uuid());
        let own = stored.transpose()?.filter(|record| record.volume == volume);
        Ok(own.unwrap_or_else(|| SettingsRecord::new(volume)))
    }

    fn publish(&self, SettingsState { selection, server, refused_upgrade, .. }: &SettingsState) {
        self.volume.set_tier(selection.tier);
        let running = server.as_ref().map(|(_, running)| running);
        let parameters = running.map_or(&selection.settings.parameters, |running| &running.current).clone();
        let mut status = SettingsStatus {
            told: InstanceSettings { parameters, tier: selection.tier },
            generation: Some(selection.settings.generation.clone().unwrap_or_default()),
            at_restart: running.map(|running| running.at_restart.clone()).unwrap_or_default(),
            refused: running.map(|running| running.refused.clone()).unwrap_or_default(),
            ..SettingsStatus::default()
        };
        if let Some((name, reason)) = refused_upgrade {
            status.at_restart.remove(name);
            status.refused.insert(name.clone(), reason.clone());
        }
        *self.status.lock() = (status, server.as_ref().map(|(server, _)| server.clone()).unwrap_or_default());
    }
}
