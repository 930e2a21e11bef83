//! Metadata locks for schema changes across instances, for `borealis_row_locks = CLUSTER`
//! (`docs/rfcs/0019-lock-server.md`) and for the binary log.
//!
//! A schema change takes the same kind of cluster lock as LOCK TABLES. The other instances then wait for their
//! open transactions on the tables, and make later statements wait. Statements pay nothing for this while no
//! schema change runs.

use std::collections::BTreeMap;

use node_coordination::cluster_locks::{ClusterTableLock, TableLockScope, TableLockTarget};
use node_coordination::table_locks::MetadataLockSet;
use node_error_codes::ER_GET_ERRNO;
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::plan::Ddl;
use node_sql_types::error::{NO_EFFECT_WARNING, SqlResult, WarningLevel};
use node_sql_types::schema::TableName;

use super::Session;

impl Session {
    /// Locks the tables that a DDL statement changes on all instances. Returns `None` if the statement needs no
    /// such lock, or if the cluster cannot provide one.
    pub(super) fn lock_ddl_targets_in_cluster(
        &self,
        ddl: &Ddl,
        changed: &[TableName],
        parents: &[TableName],
    ) -> SqlResult<Option<(MetadataLockSet, ClusterTableLock)>> {
        self.lock_for_schema_change(
            || self.schema_change_targets(ddl, changed, parents),
            matches!(ddl, Ddl::Alter { .. }),
        )
    }

    /// Waits for a table's writers on all instances and blocks new ones, so that the session can update the
    /// table's stored definition without failing their transactions.
    pub(super) fn block_writers_in_cluster(
        &self,
        name: &TableName,
    ) -> SqlResult<Option<(MetadataLockSet, ClusterTableLock)>> {
        let TableName { database, table } = name.clone();
        self.lock_for_schema_change(|| Ok(vec![TableLockTarget { database, table, write: false }]), true)
    }

    fn lock_for_schema_change(
        &self,
        list_targets: impl FnOnce() -> SqlResult<Vec<TableLockTarget>>,
        allows_reads: bool,
    ) -> SqlResult<Option<(MetadataLockSet, ClusterTableLock)>> {
        let instance = &self.context.instance;
        // A logged change conflicts with concurrent writes, so it must stop them to make progress.
        let waits = instance.variables.has_cluster_row_locks() || instance.variables.is_binary_log_open();
        // Under LOCK TABLES, the session already has its tables locked on all instances.
        let is_needed = waits && !self.explicit_locks.has_table_locks();
        let Some(cluster) = instance.coordination.cluster_locks.get().filter(|_| is_needed) else {
            return Ok(None);
        };
        let targets = list_targets()?;
        if targets.is_empty() {
            return Ok(None);
        }
        let scope = TableLockScope::SchemaChange { targets, allows_reads };
        let mut local = self.engine.acquire_explicit_locks(&[])?;
        match cluster.acquire_tables(scope, &mut local, &self.context) {
            // DROP TABLE must remain possible when full disks refuse the lock's row.
            Err(error) if error.code == ER_GET_ERRNO => {}
            result => return result.map(|lock| Some((local, lock))),
        }
        let text = "This statement did not wait for transactions on other instances, because the volume refuses writes";
        self.context.session.lock().warn(WarningLevel::Warning, NO_EFFECT_WARNING, text);
        Ok(None)
    }

    /// Returns the tables to lock, or none if the statement changes no existing table. A table that is related
    /// by a foreign key is included, because its writers depend on the changed table's definition.
    fn schema_change_targets(
        &self,
        ddl: &Ddl,
        changed: &[TableName],
        parents: &[TableName],
    ) -> SqlResult<Vec<TableLockTarget>> {
        if parents.is_empty() && matches!(ddl, Ddl::CreateTable { .. } | Ddl::CreateTableLike { .. }) {
            return Ok(Vec::new());
        }
        let view = self.schema_view();
        let mut related = parents.to_vec();
        let mut is_needed = !related.is_empty();
        for name in changed {
            let Some(table) =
                view.table(&name.database, &name.table)?.filter(|table| table.temporary.is_none())
            else {
                continue;
            };
            is_needed = true;
            related.extend(table.foreign_keys.iter().map(TableName::of_parent));
            let children = view.referencing_foreign_keys(&table)?;
            related.extend(children.iter().map(|child| child.table.table_name()));
        }
        let all = related
            .into_iter()
            .map(|name| (name, false))
            .chain(changed.iter().map(|name| (name.clone(), true)));
        let all: BTreeMap<_, _> = all.map(|(name, write)| ((name.database, name.table), write)).collect();
        let target = |((database, table), write)| TableLockTarget { database, table, write };
        Ok(all.into_iter().filter(|_| is_needed).map(target).collect())
    }
}
