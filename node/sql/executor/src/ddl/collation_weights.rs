//! Chooses a table's collation weights ([`node_tables::sort_order`]) so that both sides of a foreign key
//! agree on which strings are equal.
//!
//! - A table never goes back to older weights.
//! - It gets the current ones when it is created, truncated or rebuilt, unless a foreign key on text links it to a
//!   table that keeps the old weights. [`super::upgrade`] rebuilds linked tables together.
//! - No statement links tables with different weights. Release 0.2.0 did, and [`crate::foreign_keys`] handles those.

use node_error_codes::ER_FK_INCOMPATIBLE_COLUMNS;
use node_schema_change::RowBatches;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::{ForeignKey, TableName};
use node_sql_types::types::Value;
use node_store_api::keys::{key_after, prefix_range};
use node_store_api::row_store::{ReadMode, StoreTxn};
use node_tables::catalog_rows::{all_tables_range, decode, scan_all, table_key};
use node_tables::definition::{IndexDef, TableDef, column_ordinals};
use node_tables::encoding::decode_row;

use super::DdlExecutor;
use super::check_table::describe_row;
use super::foreign_keys::references_table;
use crate::foreign_keys::{comparison_key, find_supporting_index, index_key_prefix, missing_parent_error};

/// A foreign key on text, seen from one of its two tables.
pub(super) struct TextLink {
    pub(super) key: ForeignKey,
    pub(super) other: TableDef,
    other_is_child: bool,
    /// The versions of the weights that matter to the key's columns.
    versions: Vec<u8>,
}

impl TextLink {
    pub(super) fn is_mixed(&self, table: &TableDef) -> bool {
        match self.other_is_child {
            true => self.other.has_mixed_weights(&self.key, table),
            false => table.has_mixed_weights(&self.key, &self.other),
        }
    }

    /// Returns the first version that the table cannot get without the other one.
    pub(super) fn blocked_version(&self) -> Option<u8> {
        let is_blocked = |version: &u8| self.other.collation_version < *version;
        self.versions.iter().copied().find(is_blocked).filter(|_| self.other.has_legacy_weights())
    }

    fn is_same_constraint(&self, link: &Self) -> bool {
        (&self.key.name, self.other.id) == (&link.key.name, link.other.id)
    }

    /// Returns the table with the old weights, if only one of the two has them.
    pub(super) fn legacy_side<'t>(&'t self, table: &'t TableDef) -> &'t TableDef {
        if table.collation_version < self.other.collation_version { table } else { &self.other }
    }

    fn to_mixed_weights_error(&self, table: &TableDef) -> SqlError {
        let ForeignKey { name, columns, parent_columns, .. } = &self.key;
        let TableDef { database, name: legacy, .. } = self.legacy_side(table);
        let text = format!(
            "Referencing column '{}' and referenced column '{}' in foreign key constraint '{name}' are incompatible. \
            Only table '{database}.{legacy}' has an earlier release's collation weights. \
            Run ALTER TABLE ... FORCE on each table for which CHECK TABLE reports them.",
            columns.join(","),
            parent_columns.join(",")
        );
        SqlError::new(ER_FK_INCOMPATIBLE_COLUMNS, text)
    }
}

/// Returns the foreign keys on text between `table` and other tables, in both directions.
pub(super) fn text_links(
    txn: &mut dyn StoreTxn,
    table: &TableDef,
    mode: ReadMode,
) -> SqlResult<Vec<TextLink>> {
    let mut links = Vec::new();
    if table.temporary.is_some() || !table.indexes_weighted_text() {
        return Ok(links);
    }
    for key in table.foreign_keys.iter().filter(|key| !references_table(key, table)) {
        let Some(row) = txn.get(&table_key(&key.parent_database, &key.parent_table), mode)? else { continue };
        let other = decode(&row)?;
        let versions = table.deciding_versions(key, &other).collect();
        links.push(TextLink { key: key.clone(), other, other_is_child: false, versions });
    }
    let own_key = table_key(&table.database, &table.name);
    let quoted_name = serde_json::to_vec(&table.name).map_err(SqlError::internal)?;
    let mentions = memchr::memmem::Finder::new(&quoted_name);
    for (stored_key, row) in scan_all(txn, &all_tables_range(), mode)? {
        if stored_key == own_key || mentions.find(&row).is_none() {
            continue;
        }
        let other: TableDef = decode(&row)?;
        let keys = other.foreign_keys.iter();
        let keys = keys.filter(|key| references_table(key, table));
        links.extend(keys.map(|key| TextLink {
            key: key.clone(),
            other: other.clone(),
            other_is_child: true,
            versions: other.deciding_versions(key, table).collect(),
        }));
    }
    links.retain(|link| !link.versions.is_empty());
    Ok(links)
}

/// Returns the links to the tables that are not in `rebuilt`.
fn outside_links(
    txn: &mut dyn StoreTxn,
    table: &TableDef,
    rebuilt: &[TableName],
) -> SqlResult<Vec<TextLink>> {
    let mut links = text_links(txn, table, ReadMode::Latest)?;
    links.retain(|link| !rebuilt.contains(&link.other.table_name()));
    Ok(links)
}

/// Fails if one of the `links` of `new` has mixed weights, unless it had them in `old` too.
fn reject_new_mixed_links(
    txn: &mut dyn StoreTxn,
    (old, new): (Option<&TableDef>, &TableDef),
    mut links: Vec<TextLink>,
    is_upgrade: bool,
) -> SqlResult<()> {
    links.retain(|link| link.is_mixed(new));
    if let Some(old) = old.filter(|_| !links.is_empty()) {
        let before = text_links(txn, old, ReadMode::Latest)?;
        links
            .retain(|link| !before.iter().any(|known| known.is_mixed(old) && known.is_same_constraint(link)));
    }
    match links.first() {
        None => Ok(()),
        // A table has been linked since the upgrade chose its tables, so it must choose again.
        Some(_) if is_upgrade => Err(SqlError::stale_definition()),
        Some(link) => Err(link.to_mixed_weights_error(new)),
    }
}

/// Fails if publishing `new` would link tables with different weights. Other tables may have changed since the weights
/// were chosen. `upgraded` has the tables that an upgrade rebuilds together, and is empty for a user's statement.
pub(super) fn check_weights_before_publishing(
    txn: &mut dyn StoreTxn,
    old: &TableDef,
    new: &TableDef,
    upgraded: &[TableName],
) -> SqlResult<()> {
    let links = outside_links(txn, new, upgraded)?;
    reject_new_mixed_links(txn, (Some(old), new), links, !upgraded.is_empty())
}

/// Fails if foreign keys with other weights are waiting for a parent under the table's new name.
pub(super) fn check_weights_under_new_name(txn: &mut dyn StoreTxn, table: &TableDef) -> SqlResult<()> {
    let mut links = text_links(txn, table, ReadMode::Latest)?;
    links.retain(|link| link.other_is_child);
    reject_new_mixed_links(txn, (None, table), links, false)
}

impl DdlExecutor<'_> {
    /// Sets the weights of `new`, which replaces `old`, or is a new table. `rewrites_keys` says whether all of the
    /// table's keys are written again. `upgraded` is as in [`check_weights_before_publishing`].
    pub(super) fn choose_weights(
        &self,
        txn: &mut dyn StoreTxn,
        (old, new): (Option<&TableDef>, &mut TableDef),
        rewrites_keys: bool,
        upgraded: &[TableName],
    ) -> SqlResult<()> {
        let links = outside_links(txn, new, upgraded)?;
        let kept = old.filter(|_| !rewrites_keys);
        if kept.is_some_and(TableDef::needs_index_rebuild) {
            new.apply_collation_version();
        } else {
            let blocked = links.iter().filter_map(TextLink::blocked_version).min();
            if blocked.is_some() && upgraded.len() > 1 {
                return Err(SqlError::stale_definition());
            }
            let blocked = blocked.into_iter().chain(kept.and_then(TableDef::first_missing_version));
            let limit = blocked.map(|version| version - 1).fold(self.supported_collation_version()?, u8::min);
            new.select_collation_version(limit.max(old.map_or(0, TableDef::last_used_version)));
        }
        reject_new_mixed_links(txn, (old, new), links, !upgraded.is_empty())
    }

    /// Fails with 1452 if a rebuild changes the weights of `old` so that a child row no longer equals its parent row.
    /// The table must be read-only, which also stops the writers of its children.
    pub(super) fn check_children_keep_parents(&mut self, old: &TableDef, new: &TableDef) -> SqlResult<()> {
        if old.first_missing_version().is_none_or(|version| new.collation_version < version) {
            return Ok(());
        }
        for link in self.transaction(|_, txn| text_links(txn, old, ReadMode::Latest))? {
            if link.other_is_child && link.other.depends_on_legacy_weights(&link.key, old) {
                self.check_references(&link.other, &link.key, old, new.collation_version)?;
            }
        }
        let mut own = old.foreign_keys.iter().filter(|key| {
            references_table(key, old)
                && old.depends_on_legacy_weights(key, old)
                && new.foreign_keys.iter().any(|kept| kept.name == key.name)
        });
        own.try_for_each(|key| self.check_references(old, key, old, new.collation_version))
    }

    fn check_references(
        &mut self,
        child: &TableDef,
        key: &ForeignKey,
        parent: &TableDef,
        version: u8,
    ) -> SqlResult<()> {
        let referenced = column_ordinals(parent, &key.parent_columns);
        // Without a usable index, no child row has a parent to lose.
        let Some(index) =
            find_supporting_index(parent, &referenced).filter(|index| parent.has_current_sort_order(index))
        else {
            return Ok(());
        };
        let mut upgraded = parent.clone();
        upgraded.select_collation_version(version);
        let search = ParentSearch { parent, upgraded: &upgraded, index, referenced: &referenced };
        let columns = column_ordinals(child, &key.columns);
        let mut position = RowBatches::of_table(child.id);
        while let Some(rows) = self.catalog_session().read_batch(&mut position)? {
            self.transaction(|_, txn| {
                for (_, row) in &rows {
                    let row = decode_row(child, row)?;
                    let values: Vec<Value> = columns.iter().map(|column| row[*column].clone()).collect();
                    if !values.iter().any(Value::is_null) && search.loses_parent(txn, &values)? {
                        let (error, row) = (missing_parent_error(child, key), describe_row(child, &row));
                        let reason = "equals its parent only under an earlier release's collation weights";
                        return Err(SqlError::new(
                            error.code,
                            format!("{}: row ({row}) {reason}", error.message),
                        ));
                    }
                }
                Ok(())
            })?;
        }
        Ok(())
    }
}

/// Finds parent rows by their old weights, and compares them by the current ones.
struct ParentSearch<'t> {
    parent: &'t TableDef,
    /// The definition of `parent` with the current weights.
    upgraded: &'t TableDef,
    index: &'t IndexDef,
    referenced: &'t [usize],
}

impl ParentSearch<'_> {
    /// Returns whether the values have parent rows now, none of which equals them under the current weights.
    fn loses_parent(&self, txn: &mut dyn StoreTxn, values: &[Value]) -> SqlResult<bool> {
        let upgraded_key = comparison_key(self.upgraded, self.referenced, values);
        let (mut rest, mut has_parent) =
            (prefix_range(index_key_prefix(self.parent, self.index, values)), false);
        while let Some((entry, value)) = txn.scan(&rest, false, 1, ReadMode::Latest)?.pop() {
            rest.start = key_after(&entry);
            let row = if self.index.primary { Some(value) } else { txn.get(&value, ReadMode::Latest)? };
            let Some(row) = row else { continue };
            let row = decode_row(self.parent, &row)?;
            let found = self.referenced.iter().map(|column| &row[*column]);
            if comparison_key(self.upgraded, self.referenced, found) == upgraded_key {
                return Ok(false);
            }
            has_parent = true;
        }
        Ok(has_parent)
    }
}
