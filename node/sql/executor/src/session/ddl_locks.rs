//! The metadata locks of DDL statements, by which schema changes that need the same tables run one after another.

use std::collections::BTreeMap;

use node_coordination::cluster_locks::{ClusterTableLock, SessionClusterLocks};
use node_coordination::table_locks::{MetadataLockKey, MetadataLockMode, MetadataLockSet};
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::plan::Ddl;
use node_sql_parser::ast::AlterAction;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::TableName;
use node_tables::definition::TableState;

use super::Session;
use super::locks::ddl_targets;
use crate::ddl::{check_not_template_of_caller, renames_any_column};

/// The locks of one DDL statement. Dropping the value releases them.
pub(super) struct DdlLocks {
    _local: MetadataLockSet,
    _cluster: Option<(MetadataLockSet, ClusterTableLock)>,
    _queued: Option<SessionClusterLocks>,
}

impl Session {
    /// Locks the tables that a DDL statement changes, and those whose stored definitions it updates. Then waits until
    /// no other instance is changing them.
    pub(super) fn lock_ddl_targets(&mut self, ddl: &Ddl) -> SqlResult<DdlLocks> {
        if self.explicit_locks.has_global_read_lock() {
            return Err(SqlError::conflicting_read_lock());
        }
        self.lock_new_names_in_cluster(ddl)?;
        let (changed, mut related) = (self.tables_changed_by(ddl)?, self.parents_of_new_keys(ddl)?);
        let view = self.schema_view();
        changed.iter().try_for_each(|name| check_not_template_of_caller(&view, &name.database))?;
        self.trace_indirect_write(&changed);
        let cluster = self.lock_ddl_targets_in_cluster(ddl, &changed, &related)?;
        related.extend(self.children_of_renamed_tables(ddl)?);
        // Lock in name order, as MySQL does, so that sessions locking the same tables queue on the same one.
        let modes: BTreeMap<(&str, &str), MetadataLockMode> =
            (related.iter().map(|it| (it, MetadataLockMode::Alter)))
                .chain(changed.iter().map(|it| (it, MetadataLockMode::Exclusive)))
                .map(|(name, mode)| ((&*name.database, &*name.table), mode))
                .collect();
        let mut requests = vec![
            (MetadataLockKey::GLOBAL_WRITE, MetadataLockMode::Write),
            (MetadataLockKey::GLOBAL_DDL, MetadataLockMode::Write),
        ];
        // The cluster lock includes the metadata locks on this instance.
        if cluster.is_none() {
            requests.extend(
                modes
                    .iter()
                    .map(|((database, table), mode)| (MetadataLockKey::table(database, table), *mode)),
            );
        }
        let mut local = self.engine.acquire_explicit_locks(&requests)?;
        if matches!(ddl, Ddl::Alter { .. }) {
            // The table stays readable while it is rebuilt.
            local.downgrade(MetadataLockMode::Exclusive, MetadataLockMode::Alter);
        }
        let mut queued = None;
        let is_ordered = cluster.is_some() || self.explicit_locks.has_table_locks();
        if let Some(locks) = self.context.instance.coordination.cluster_locks.get().filter(|_| !is_ordered) {
            let tables = modes
                .keys()
                .map(|name| Ok((*name, self.changing_table_id(*name)?.is_some())))
                .collect::<SqlResult<_>>()?;
            queued = Some(locks.queue_schema_change(&tables, &self.context)?);
        }
        for name in modes.keys() {
            if let Some(table) = self.changing_table_id(*name)? {
                self.wait_for_table(table)?;
            }
        }
        Ok(DdlLocks { _local: local, _cluster: cluster, _queued: queued })
    }

    /// Returns a table's ID if a schema change has made it read-only.
    fn changing_table_id(&self, (database, table): (&str, &str)) -> SqlResult<Option<u32>> {
        let table = self.schema_view().permanent_table(database, table)?;
        Ok(table.filter(|table| table.state == TableState::ReadOnly).map(|table| table.id))
    }

    fn tables_changed_by(&self, ddl: &Ddl) -> SqlResult<Vec<TableName>> {
        let (mut all, view) = (ddl_targets(ddl), self.schema_view());
        match ddl {
            Ddl::DropDatabase { name, .. } => {
                all.extend(view.tables(name)?.iter().map(|table| table.table_name()));
                let filling = self.context.instance.tables_being_filled.lock().clone();
                let own = filling.into_iter().filter(|(database, _)| database == name);
                all.extend(own.map(|(database, table)| TableName { database, table }));
            }
            Ddl::DropTrigger { database, name, .. } => {
                let mut tables = view.tables(database)?;
                tables.retain(|table| table.triggers.iter().any(|it| it.name.eq_ignore_ascii_case(name)));
                all.extend(tables.iter().map(|table| table.table_name()));
            }
            // Applications run CREATE TABLE IF NOT EXISTS while others use the table.
            Ddl::CreateTable { select: None, .. } | Ddl::CreateTableLike { .. } => {
                let existing = view.permanent_table(&all[0].database, &all[0].table)?;
                if existing.is_some_and(|table| table.state != TableState::Unfilled) {
                    all.clear();
                }
            }
            _ => {}
        }
        Ok(all)
    }

    /// Returns the tables whose foreign keys name a table or column that the statement renames.
    fn children_of_renamed_tables(&self, ddl: &Ddl) -> SqlResult<Vec<TableName>> {
        let actions = match ddl {
            Ddl::Rename(_) => &[][..],
            Ddl::Alter { actions, .. } => actions,
            _ => return Ok(Vec::new()),
        };
        let (view, names, mut children) = (self.schema_view(), ddl_targets(ddl), Vec::new());
        let renames_table = names.len() > 1;
        for name in &names {
            let Some(table) = view.permanent_table(&name.database, &name.table)? else { continue };
            for child in view.referencing_foreign_keys(&table)?.iter() {
                if renames_table || renames_any_column(actions, &child.key().parent_columns) {
                    children.push(child.table.table_name());
                }
            }
        }
        Ok(children)
    }

    /// Returns the tables to which the statement adds a reference, which updates their stored definitions.
    fn parents_of_new_keys(&self, ddl: &Ddl) -> SqlResult<Vec<TableName>> {
        Ok(match ddl {
            Ddl::CreateTable { table, .. }
                if !table.foreign_keys.is_empty()
                    && self.schema_view().table(&table.database, &table.name)?.is_none() =>
            {
                table.foreign_keys.iter().map(TableName::of_parent).collect()
            }
            Ddl::Alter { actions, .. } => {
                let parents = actions.iter().filter_map(|action| match action {
                    AlterAction::AddForeignKey(key) => Some(TableName::of_parent(key)),
                    _ => None,
                });
                parents.collect()
            }
            _ => Vec::new(),
        })
    }
}
