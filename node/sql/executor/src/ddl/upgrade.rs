//! Upgrades tables that an earlier release stored in an older format, and reports those that need a user's repair.
//!
//! The only such format is the sort order of strings in keys ([`node_tables::sort_order`]). A
//! table is upgraded by a rebuild, together with the tables that foreign keys on text link to it
//! ([`super::collation_weights`]). A crash leaves them all unchanged, and the next writer starts again.

use node_sql_parser::ast::AlterAction;
use node_sql_types::collation::{CHARSET_VERSION, UNICODE_VERSION};
use node_sql_types::error::{RetryReason, SqlResult};
use node_sql_types::schema::TableName;
use node_store_api::row_store::{ReadMode, StoreTxn};
use node_tables::catalog_rows::{all_tables_range, decode, scan_all};
use node_tables::definition::TableDef;
use node_tables::format_versions::{CHARSET_WEIGHTS, UNICODE_WEIGHTS};

use super::DdlExecutor;
use super::collation_weights::text_links;
use crate::table_damage::TableDamage;

/// The problem of a table that still has the old weights, and its repair.
pub(super) const LEGACY_WEIGHTS_WARNING: &str =
    "It compares text by an earlier release's collation weights. Run ALTER TABLE ... FORCE";

/// What earlier releases have left in the catalog.
#[derive(Default)]
pub(crate) struct TableSurvey {
    /// The tables that are stored in an older format.
    pub(crate) outdated: Vec<TableDef>,
    pub(crate) damaged: Vec<(TableName, TableDamage)>,
}

impl TableSurvey {
    /// Returns a message for each damaged table, and for each outdated one that `is_left_to_user`.
    pub(crate) fn warnings(&self, is_left_to_user: impl Fn(&TableName) -> bool) -> Vec<String> {
        let damaged = self.damaged.iter().map(|(name, damage)| (name.clone(), damage.describe()));
        let outdated = self.outdated.iter().filter(|table| table.temporary.is_none()).map(stored_name);
        let outdated = outdated.filter(is_left_to_user).map(|name| (name, LEGACY_WEIGHTS_WARNING.to_owned()));
        let message = |(name, problem): (TableName, String)| {
            format!("Table '{}.{}' needs repair. {problem}.", name.database, name.table)
        };
        damaged.chain(outdated).map(message).collect()
    }
}

pub(crate) fn stored_name(table: &TableDef) -> TableName {
    TableName { database: table.database.clone(), table: table.stored_name().to_owned() }
}

fn is_outdated(table: &TableDef) -> bool {
    table.needs_index_rebuild() || table.has_legacy_weights()
}

fn read_all_tables(txn: &mut dyn StoreTxn, mode: ReadMode) -> SqlResult<Vec<TableDef>> {
    scan_all(txn, &all_tables_range(), mode)?.iter().map(|(_, row)| decode(row)).collect()
}

impl DdlExecutor<'_> {
    pub(crate) fn supports_current_weights(&self) -> SqlResult<bool> {
        self.host.all_instances_support_format(CHARSET_WEIGHTS)
    }

    /// Returns the last version of the weights that all instances can read.
    pub(super) fn supported_collation_version(&self) -> SqlResult<u8> {
        if self.supports_current_weights()? {
            return Ok(CHARSET_VERSION);
        }
        let supports_unicode = self.host.all_instances_support_format(UNICODE_WEIGHTS)?;
        Ok(if supports_unicode { UNICODE_VERSION } else { UNICODE_VERSION - 1 })
    }

    /// Returns the tables that are stored in an older format.
    pub(crate) fn outdated_tables(&mut self) -> SqlResult<Vec<TableDef>> {
        let all = self.transaction(|_, txn| read_all_tables(txn, ReadMode::Latest))?;
        Ok(all.into_iter().filter(is_outdated).collect())
    }

    pub(crate) fn survey_tables(&mut self) -> SqlResult<TableSurvey> {
        self.transaction(|_, txn| {
            let mut survey = TableSurvey::default();
            for table in read_all_tables(txn, ReadMode::Snapshot)? {
                survey
                    .damaged
                    .extend(TableDamage::find(txn, &table)?.map(|damage| (stored_name(&table), damage)));
                if is_outdated(&table) {
                    survey.outdated.push(table);
                }
            }
            Ok(survey)
        })
    }

    /// Rebuilds a table whose indexes cannot be used. It keeps the old weights if a linked table has them. Returns false
    /// if another session is already changing it.
    pub(crate) fn upgrade_table(&mut self, table: &TableDef) -> SqlResult<bool> {
        let name = stored_name(table);
        if self.read_definition(&name)?.id != table.id {
            // Another writer has rebuilt it.
            return Ok(false);
        }
        match self.rebuild_tables(&[name]) {
            Err(error) if matches!(error.retry_reason(), Some(RetryReason::TableInDdl(_))) => Ok(false),
            done => done.map(|()| true),
        }
    }

    /// Returns a table and all tables with old weights that must be upgraded with it, in name order. Returns none if
    /// the table is not outdated.
    pub(crate) fn upgrade_group(&mut self, name: &TableName) -> SqlResult<Vec<TableDef>> {
        let table = self.read_definition(name)?;
        if !is_outdated(&table) {
            return Ok(Vec::new());
        }
        self.transaction(|_, txn| {
            let (mut group, mut visited) = (vec![table.clone()], 0);
            while let Some(member) = group.get(visited) {
                for link in text_links(txn, member, ReadMode::Latest)? {
                    if link.blocked_version().is_some() && group.iter().all(|known| known.id != link.other.id)
                    {
                        group.push(link.other);
                    }
                }
                visited += 1;
            }
            group.sort_by_key(stored_name);
            Ok(group)
        })
    }

    /// Gives all tables of an [`Self::upgrade_group`] the current weights, or none of them.
    pub(crate) fn upgrade_together(&mut self, group: &[TableDef]) -> SqlResult<()> {
        // These tables cannot be written until they are rebuilt, so they must not depend on the rows of the others.
        for table in group.iter().filter(|table| group.len() > 1 && table.needs_index_rebuild()) {
            self.rebuild_tables(&[stored_name(table)])?;
        }
        self.rebuild_tables(&group.iter().map(stored_name).collect::<Vec<_>>())
    }

    /// Lets a plain ALTER TABLE ... FORCE upgrade a table that it could not upgrade alone. Returns the definition that
    /// the statement then rebuilds.
    pub(super) fn upgrade_linked_tables(
        &mut self,
        table: TableDef,
        actions: &[AlterAction],
    ) -> SqlResult<TableDef> {
        let is_option = |action: &&AlterAction| {
            matches!(action, AlterAction::NoOp | AlterAction::Algorithm(_) | AlterAction::LockOption(_))
        };
        let changes: Vec<&AlterAction> = actions.iter().filter(|action| !is_option(action)).collect();
        if !matches!(changes[..], [AlterAction::Force])
            || !table.has_legacy_weights()
            || !self.supports_current_weights()?
        {
            return Ok(table);
        }
        let name = stored_name(&table);
        let group = self.upgrade_group(&name)?;
        // Only a statement that names a damaged table may accept the loss of its rows.
        let is_blocked = self.transaction(|_, txn| {
            for other in group.iter().filter(|other| other.id != table.id) {
                if TableDamage::find(txn, other)?.is_some() {
                    return Ok(true);
                }
            }
            Ok(false)
        })?;
        if group.len() < 2 || is_blocked {
            return Ok(table);
        }
        // The statement is logged by its own rebuild.
        let logged = self.logged.take();
        let result = self.upgrade_together(&group);
        self.logged = logged;
        result.and_then(|()| self.read_definition(&name))
    }
}
