//! Keeps a cluster on version 8.0 while the prechecks for 8.4 fail.
//!
//! An instance may start with 8.4 before any running one has seen the request. Each new writer therefore records its
//! version in the volume, which tells a starting instance whether it would perform an upgrade.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use node_core::ids::Incarnation;
use node_core::quorum::ClusterMode;
use node_engine::{Engine, EngineStore};
use node_sql::session::SessionManager;
use node_sql_catalog::accounts::Account;
use node_sql_catalog::context::InstanceState;
use node_sql_catalog::variables::{GlobalVariables, InstanceInfo};
use node_sql_types::error::SqlResult;
use node_sql_types::name_case::{VolumeSettings, set_lower_case_table_names};
use node_store_api::row_store::{ReadMode, RowStore, TxnOptions};
use node_tables::catalog_rows::{decode, encode, engine_version_key};

use super::MysqlServer;
use super::forward::ForwardingConnections;
use super::sql_host::InstanceSqlHost;
use crate::role::InstanceConfig;
use crate::volume::VolumeHandle;

const OLD_VERSION: &str = "8.0";
const NEW_VERSION: &str = "8.4";
const LOCK_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct UpgradeGuard {
    store: Arc<EngineStore>,
    /// The host of the prechecks that run before the server starts.
    host: Arc<InstanceSqlHost>,
}

impl UpgradeGuard {
    pub(crate) fn new(
        config: &InstanceConfig,
        engine: Arc<Engine>,
        volume: Arc<VolumeHandle>,
        incarnation: Incarnation,
    ) -> Self {
        let store = Arc::new(EngineStore::new(engine.clone(), volume.clone()));
        let host = InstanceSqlHost {
            cluster: config.cluster.clone(),
            server_id: config.name.clone(),
            multi_master: config.mode == ClusterMode::MultiMaster,
            incarnation,
            volume,
            engine,
            settings: None,
            registry: OnceLock::new(),
            forwarding: Arc::new(ForwardingConnections::new(None)),
        };
        Self { store, host: Arc::new(host) }
    }

    /// Returns the reason why this instance must not move to 8.4. `server` is `None` before it has started.
    pub(crate) fn refusal(&self, server: Option<&MysqlServer>) -> SqlResult<Option<String>> {
        let recorded = self.recorded_version()?;
        match server {
            // Once a writer has run 8.4, the other instances must be able to follow.
            _ if recorded.as_deref() == Some(NEW_VERSION) => Ok(None),
            Some(server) if server.engine_version().is_8_4() => Ok(None),
            Some(server) => server.backend.sessions.upgrade_refusal(),
            None if recorded.is_some() => {
                let variables = GlobalVariables::new(&InstanceInfo::default())?;
                let instance = InstanceState::new(self.host.clone(), variables, Account::default());
                let sessions = SessionManager::new(self.store.clone(), Arc::new(instance));
                // Views find their tables by these rules.
                if let Some(settings) =
                    sessions.volume_settings(VolumeSettings { lower_case_table_names: false }, false)?
                {
                    set_lower_case_table_names(settings.lower_case_table_names);
                }
                sessions.upgrade_refusal()
            }
            None => Ok(None),
        }
    }

    /// Call this when the instance has become a writer. During an upgrade, the recorded version never goes back.
    pub(crate) fn record_version(&self, server: &MysqlServer, is_8_4_requested: bool) -> SqlResult<()> {
        let version = if server.engine_version().is_8_4() { NEW_VERSION } else { OLD_VERSION };
        let recorded = self.recorded_version()?;
        if recorded.is_some_and(|recorded| recorded == version || recorded == NEW_VERSION && is_8_4_requested)
        {
            return Ok(());
        }
        let mut txn = self.store.begin(TxnOptions { lock_wait: LOCK_TIMEOUT, ..TxnOptions::default() });
        txn.begin_statement()?;
        txn.put(engine_version_key(), encode(0, &version)?)?;
        Ok(txn.commit()?)
    }

    fn recorded_version(&self) -> SqlResult<Option<String>> {
        let row = self.store.begin(TxnOptions::default()).get(&engine_version_key(), ReadMode::Snapshot)?;
        row.as_deref().map(decode).transpose()
    }
}
