//! Catalog rows that the writer publishes for replicas: its write forwarding address, and injected faults.

use node_error_codes::ER_UNKNOWN_ERROR;
use node_sql_catalog::replica_fault::encode_replica_fault;
use node_sql_catalog::session::forwarding::WriteForwardingEndpoint;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::faults::ReplicaFault;
use node_tables::catalog_rows::{encode, forwarding_endpoint_key, replica_fault_key};

use super::DdlExecutor;

impl DdlExecutor<'_> {
    /// Publishes the writer's write forwarding address to the replicas.
    pub(crate) fn publish_forwarding_address(&mut self, address: &WriteForwardingEndpoint) -> SqlResult<()> {
        let row = encode(address.writer_term, address)?;
        self.transaction(|executor, txn| {
            txn.lock(&forwarding_endpoint_key(), executor.wait)?;
            Ok(txn.put(forwarding_endpoint_key(), row.clone())?)
        })
    }
    /// Publishes an injected fault to the replicas.
    pub(crate) fn inject_replica_fault(&mut self, fault: &ReplicaFault) -> SqlResult<()> {
        if self.host.multi_master() {
            return Err(SqlError::new(ER_UNKNOWN_ERROR, "A multi-master cluster has no read replicas"));
        }
        let replicas = self.host.replicas();
        let known = |name: &String| replicas.iter().any(|replica| replica.server_id == *name);
        if let Some(name) = fault.replica.as_ref().filter(|name| !known(name)) {
            return Err(SqlError::new(ER_UNKNOWN_ERROR, format!("There is no replica '{name}'")));
        }
        let row = encode_replica_fault(fault)?;
        self.transaction(|executor, txn| {
            txn.lock(&replica_fault_key(), executor.wait)?;
            Ok(txn.put(replica_fault_key(), row.clone())?)
        })
    }
}
