//! What replicas are told: where the writer takes orders, and what is to happen to them.

use node_sql_catalog::catalog_rows::{door_key, encode, fault_key};
use node_sql_catalog::door::Door;
use node_sql_catalog::faults::ReplicaFault;
use node_sql_types::error::{SqlError, SqlResult};

use super::Definer;

impl Definer<'_> {
    /// Lets replicas know where the writer is.
    pub(crate) fn open_door(&mut self, door: &Door) -> SqlResult<()> {
        let row = encode(door.reign, door)?;
        self.transaction(|definer, txn| {
            txn.lock(&door_key(), definer.wait)?;
            Ok(txn.put(door_key(), row.clone())?)
        })
    }
    /// Lets replicas know what is to happen to them.
    pub(crate) fn fail_replicas(&mut self, fault: &ReplicaFault) -> SqlResult<()> {
        if self.host.multi_master() {
            return Err(SqlError::new(1105, "A multi-master cluster has no read replicas"));
        }
        let replicas = self.host.replicas();
        let known = |name: &String| replicas.iter().any(|replica| replica.server_id == *name);
        if let Some(name) = fault.replica.as_ref().filter(|name| !known(name)) {
            return Err(SqlError::new(1105, format!("There is no replica '{name}'")));
        }
        let row = fault.row()?;
        self.transaction(|definer, txn| {
            txn.lock(&fault_key(), definer.wait)?;
            Ok(txn.put(fault_key(), row.clone())?)
        })
    }
}
