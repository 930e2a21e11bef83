//! The stored record of a blue/green deployment, which decides whether clients may write.

use node_api::blue_green::{DeploymentRecord, Phase, Side};
use node_sql_catalog::context::{InstanceState, SessionContext};
use node_sql_catalog::replication::volume_id;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::Value;
use node_store_api::row_store::{ReadMode, RowStore, StoreTxn, TxnOptions};
use node_tables::catalog_rows::{decode, deployment_key, encode_with_format};
use node_tables::format_versions::REPLICATION;
use serde::{Deserialize, Serialize};

use crate::connection::QueryEngine;
use crate::schema::SchemaView;

#[derive(Serialize, Deserialize)]
pub(crate) struct StoredDeployment {
    volume: String,
    record: DeploymentRecord,
}

/// The deployment that applies to this cluster.
#[derive(Clone, Debug)]
pub(crate) struct Deployment {
    pub(crate) record: DeploymentRecord,
    /// This cluster is the green clone, and still has blue's record.
    pub(crate) is_inherited: bool,
}

impl StoredDeployment {
    /// Any copy of a volume other than the green clone ignores the record.
    fn applying_to(self, instance: &InstanceState) -> Option<Deployment> {
        let is_inherited = self.volume != volume_id(instance);
        let is_green =
            self.record.side == Side::Blue && self.record.green.cluster == instance.host.cluster_name();
        (!is_inherited || is_green).then_some(Deployment { record: self.record, is_inherited })
    }
}

impl Deployment {
    pub(crate) fn read(
        txn: &mut dyn StoreTxn,
        mode: ReadMode,
        instance: &InstanceState,
    ) -> SqlResult<Option<Self>> {
        let stored: Option<StoredDeployment> =
            txn.get(&deployment_key(), mode)?.as_deref().map(decode).transpose()?;
        Ok(stored.and_then(|stored| stored.applying_to(instance)))
    }

    pub(crate) fn load(store: &dyn RowStore, instance: &InstanceState) -> SqlResult<Option<Self>> {
        Self::read(&mut *store.begin(TxnOptions::default()), ReadMode::Snapshot, instance)
    }

    /// Stores a record as its next revision.
    pub(crate) fn write(
        record: &DeploymentRecord,
        txn: &mut dyn StoreTxn,
        instance: &InstanceState,
    ) -> SqlResult<()> {
        let record =
            DeploymentRecord { revision: record.revision + 1, changed_ms: now_ms(), ..record.clone() };
        let stored = StoredDeployment { volume: volume_id(instance), record };
        Ok(txn.put(deployment_key(), encode_with_format(REPLICATION, stored.record.revision, &stored)?)?)
    }

    pub(crate) fn accepts_writes(&self) -> bool {
        !self.is_inherited && self.record.accepts_writes()
    }

    /// Returns whether this is a blue cluster that has not been replaced.
    pub(crate) fn is_followed_by_green(&self) -> bool {
        !self.is_inherited && self.record.side == Side::Blue && self.record.phase < Phase::Promoted
    }

    /// Returns whether this is a green cluster that has not been promoted.
    pub(crate) fn follows_blue(&self) -> bool {
        self.is_inherited || self.record.side == Side::Green && self.record.phase < Phase::Promoted
    }
}

pub(crate) fn now_ms() -> u64 {
    std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64
}

impl QueryEngine {
    /// Fails with 1290 if a deployment keeps this session from writing. A write is safe only if the session holds the
    /// global write lock from this check until its commit, because a switchover waits for that lock.
    pub(crate) fn check_not_fenced(&self) -> SqlResult<()> {
        let version = self.store.catalog_version();
        if self.unfenced_at.get() == Some(version) {
            return Ok(());
        }
        let kind = self.context.session.lock().kind;
        if kind.runs_user_statements()
            && let Some(deployment) = Deployment::load(&*self.store, &self.context.instance)?
        {
            if !deployment.accepts_writes() {
                return Err(SqlError::fenced());
            }
            // The first writes after a failover can precede the agent's first step.
            if deployment.is_followed_by_green() {
                self.context.instance.variables.set_has_green(true);
            }
        }
        self.unfenced_at.set(Some(version));
        Ok(())
    }
}

/// Returns the rows of `mysql.rds_topology`.
pub(crate) fn topology_rows(view: &SchemaView, context: &SessionContext) -> SqlResult<Vec<Vec<Value>>> {
    let instance = &context.instance;
    let stored: Option<StoredDeployment> = view.load_current(&deployment_key())?;
    let Some(Deployment { record, .. }) = stored.and_then(|stored| stored.applying_to(instance)) else {
        return Ok(Vec::new());
    };
    instance.deployment_monitors.lock().insert(context.session.lock().connection_id);
    let is_independent = (record.side, record.phase) == (Side::Green, Phase::Completed);
    let members = [
        (1, &record.blue, "BLUE_GREEN_DEPLOYMENT_SOURCE"),
        (2, &record.green, "BLUE_GREEN_DEPLOYMENT_TARGET"),
    ];
    let rows = members.into_iter().skip(usize::from(is_independent)).map(|(id, member, role)| {
        let (endpoint, port) = (member.endpoint.as_str().into(), Value::Int(member.port.into()));
        vec![Value::Int(id), endpoint, port, role.into(), record.phase.topology_status().into(), "1.0".into()]
    });
    Ok(rows.collect())
}
