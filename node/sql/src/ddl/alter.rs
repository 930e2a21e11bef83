//! ALTER TABLE, CREATE INDEX and DROP INDEX: all of it, or nothing, whoever dies meanwhile.

use node_sql_catalog::catalog::{
    Check, ColumnDef, Default as ColumnDefault, ForeignKey, IndexDef, TableDef, TableState, WEIGHTS,
};
use node_sql_catalog::catalog_rows::{Garbage, after, database_key, table_key};
use node_sql_catalog::encoding::{Entry, ROW_INDEX, decode_row, index_entries, index_range};
use node_sql_catalog::plan::{AlterAction, PartitionChange, TableName};
use node_sql_catalog::store::{Key, ReadMode, StoreTxn};
use node_sql_frontend::check_definition;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::temporal::ZeroDates;
use node_sql_types::types::ColumnType;

use super::algorithm::Algorithm;
use super::partitions::moves_rows;
use super::redefine::{is_replaced, redefined};
use super::references::check_cascades;
use super::{BATCH, Definer, SORT_BYTES, discard, write_table};
use crate::connection::with_translation;
use crate::numbers;
use crate::rows::duplicate_entry;

/// What an ALTER TABLE asks for, by how it is carried out.
#[derive(Default)]
pub(super) struct Asked<'a> {
    /// What changes the definition by itself.
    parts: Vec<&'a AlterAction>,
    keys: Vec<&'a ForeignKey>,
    partitions: Option<&'a PartitionChange>,
    name: Option<&'a TableName>,
}

impl<'a> Asked<'a> {
    fn of(actions: &'a [AlterAction]) -> Self {
        let mut asked = Self::default();
        for action in actions {
            match action {
                AlterAction::Nothing | AlterAction::Algorithm(_) | AlterAction::Lock(_) => {}
                AlterAction::AddForeignKey(key) => asked.keys.push(key),
                AlterAction::Partitions(change) => asked.partitions = Some(change),
                AlterAction::RenameTable(to) => asked.name = Some(to),
                part => asked.parts.push(part),
            }
        }
        asked
    }
    fn adds_index(&self) -> bool {
        self.parts.iter().any(|action| matches!(action, AlterAction::AddIndex(_)))
    }
}

/// A change of a table under way: what it was, and what it becomes.
struct Change {
    old: TableDef,
    new: TableDef,
    /// The rows are stored anew, under the new definition's number.
    copies: bool,
    /// Tables that are not written while rows are looked at that are to refer to them.
    parents: Vec<TableName>,
}

impl Definer<'_> {
    /// All parts, or none: they become true in one transaction, once all that they need has been written.
    pub(super) fn alter(&mut self, name: &TableName, actions: &[AlterAction]) -> SqlResult<u64> {
        self.undo(name, false)?;
        let table = self.table_now(name)?;
        if table.view.is_some() {
            return Err(SqlError::wrong_kind(&name.database, &name.table, "BASE TABLE"));
        }
        let asked = Asked::of(actions);
        let draft = redefined(&table, &asked.parts)?;
        self.refuse_early(&table, &draft, &asked)?;
        let replaced = table.columns.iter().any(|column| is_replaced(&column.name, &asked.parts));
        let anew = replaced || asked.parts.iter().any(|action| stores_anew(&table, action));
        let algorithm = Algorithm::of(&table, &draft, actions, self.foreign_keys);
        algorithm.refuse_less(actions)?;
        let copied = algorithm.copies();
        let zeros = if copied { self.zero_dates() } else { ZeroDates::ALL };
        let rows = self.redefine(name, &asked, anew.then_some(zeros))?;
        if let Some(change) = asked.partitions {
            // The rest is done.
            self.empty_partitions(asked.name.unwrap_or(name), change).map_err(SqlError::for_good)?;
        }
        if asked.adds_index() {
            self.warn_of_twins(&table.indexes, &draft);
        }
        // Clients only print how many rows were copied, as MySQL does of all it changes without: where none are, it is 0.
        Ok(rows.filter(|_| copied).unwrap_or(0))
    }

    /// Writes a table anew, as this build stores it.
    pub(super) fn store_anew(&mut self, name: &TableName) -> SqlResult<()> {
        self.redefine(name, &Asked::default(), Some(ZeroDates::ALL)).map(drop)
    }

    /// Gives a table another definition. `copying`: its rows, if there are any, are stored as that has them, with these
    /// dates. Returns how many were copied.
    fn redefine(
        &mut self,
        name: &TableName,
        asked: &Asked<'_>,
        copying: Option<ZeroDates>,
    ) -> SqlResult<Option<u64>> {
        let begun =
            self.transaction(|definer, txn| definer.begin_change(txn, name, asked, copying.is_some()))?;
        let Some(mut change) = begun else { return Ok(None) };
        let done = self.prepare(&mut change, asked, copying.unwrap_or(ZeroDates::ALL)).and_then(|rows| {
            self.transaction(|definer, txn| definer.finish_change(txn, name, &change, asked))?;
            Ok(rows)
        });
        if done.is_err() {
            change.parents.iter().chain([name]).for_each(|name| self.cancel_long_change(name));
        }
        done
    }

    /// What a table becomes.
    fn target(&mut self, txn: &mut dyn StoreTxn, old: &TableDef, asked: &Asked<'_>) -> SqlResult<TableDef> {
        let mut new = redefined(old, &asked.parts)?;
        self.keep_own_references(old, &mut new)?;
        for key in &asked.keys {
            self.parent_of(txn, &new, key)?;
            new.foreign_keys.push((*key).clone());
        }
        if let Some(change) = asked.partitions {
            new.partitioning = self.repartitioned(&new, change)?;
        }
        self.settle_partitions(&mut new)?;
        self.refuse_unread(new.form())?;
        Ok(new)
    }

    /// Does it at once if the change is right whatever rows the table has; makes the table read-only otherwise. A table that
    /// looks empty is no exception: a commit under the old definition may not have arrived yet.
    fn begin_change(
        &mut self,
        txn: &mut dyn StoreTxn,
        name: &TableName,
        asked: &Asked<'_>,
        copies: bool,
    ) -> SqlResult<Option<Change>> {
        let mut old = self.lock_table(txn, name)?;
        self.refuse_pending(&old)?;
        let mut new = self.target(txn, &old, asked)?;
        let mut unfinished = Vec::new();
        if copies {
            new.id = self.next_table_id(txn)?;
            new.weights = WEIGHTS;
            unfinished.push(Garbage { table: new.id, index: None });
        } else {
            let built =
                added_indexes(&old, &new).map(|index| Garbage { table: old.id, index: Some(index.id) });
            unfinished.extend(built);
        }
        let looks = self.foreign_keys && !asked.keys.is_empty()
            || asked.partitions.is_some_and(moves_rows)
            || self.refuse_zero_dates(asked).is_err();
        if unfinished.is_empty() && !looks {
            self.publish(txn, &old, &mut new, asked)?;
            return Ok(None);
        }
        // Their numbers are taken, whatever comes of it.
        old.next_index_id = old.next_index_id.max(new.next_index_id);
        self.begin_long_change(txn, &mut old, &unfinished)?;
        new.version = old.version + 1;
        Ok(Some(Change { old, new, copies, parents: Vec::new() }))
    }

    /// Writes what the new definition needs, and makes sure that the rows may be as it says. Returns how many were copied.
    fn prepare(
        &mut self,
        change: &mut Change,
        asked: &Asked<'_>,
        zeros: ZeroDates,
    ) -> SqlResult<Option<u64>> {
        self.barrier()?;
        if self.transaction(|_, txn| is_empty(txn, &change.old))? {
            return Ok(None);
        }
        self.refuse_zero_dates(asked)?;
        let mut rows = None;
        if change.copies {
            rows = Some(self.copy(&change.old, &change.new, zeros)?);
        } else {
            added_indexes(&change.old, &change.new).try_for_each(|index| self.build(&change.new, index))?;
        }
        if asked.partitions.is_some_and(moves_rows) {
            self.refuse_misfits(&change.new)?;
        }
        if self.foreign_keys {
            for key in &asked.keys {
                self.check_rows_of(&change.new, key, &mut change.parents)?;
            }
        }
        Ok(rows)
    }

    fn finish_change(
        &mut self,
        txn: &mut dyn StoreTxn,
        name: &TableName,
        change: &Change,
        asked: &Asked<'_>,
    ) -> SqlResult<()> {
        let old = self.lock_table(txn, name)?;
        self.end_long_change(txn, &old)?;
        for parent in &change.parents {
            let mut parent = self.lock_table(txn, parent)?;
            self.end_long_change(txn, &parent)?;
            parent.state = TableState::Public;
            parent.version += 1;
            write_table(txn, &parent)?;
        }
        let mut new = change.new.clone();
        // Tables that it refers to may have got other names meanwhile.
        for key in &mut new.foreign_keys {
            if let Some(now) = old.foreign_keys.iter().find(|now| now.name == key.name) {
                key.parent_database.clone_from(&now.parent_database);
                key.parent_table.clone_from(&now.parent_table);
                key.parent_columns.clone_from(&now.parent_columns);
            }
        }
        self.publish(txn, &old, &mut new, asked)
    }

    /// A table that is stored anew goes on counting where it was, unless it is told where to begin.
    fn follow_numbers(
        &self,
        txn: &mut dyn StoreTxn,
        old: &TableDef,
        new: &TableDef,
        asked: &Asked<'_>,
    ) -> SqlResult<()> {
        let (Some(before), true) = (old.auto_increment_column(), new.auto_increment_column().is_some())
        else {
            return Ok(());
        };
        if asked.parts.iter().any(|action| matches!(action, AlterAction::AutoIncrement(_))) {
            return Ok(numbers::forget(txn, old.id)?);
        }
        if new.id == old.id {
            return Ok(());
        }
        self.store.auto_increment_since(old.id, old.renumbered);
        // Other writers may have used values that this instance's counter does not know.
        let used = numbers::largest(old, before, txn, ReadMode::Present)?;
        let last = used.max(self.store.last_auto_increment(old.id).unwrap_or(0));
        if last > 0 { Ok(numbers::keep(txn, new.id, last)?) } else { Ok(()) }
    }

    /// The new definition takes the place of the old one, and what that alone needed is garbage.
    fn publish(
        &mut self,
        txn: &mut dyn StoreTxn,
        old: &TableDef,
        new: &mut TableDef,
        asked: &Asked<'_>,
    ) -> SqlResult<()> {
        if new.id != old.id {
            discard(txn, old.id, None)?;
        }
        for index in old.indexes.iter().filter(|index| new.id == old.id && !index.primary) {
            if new.indexes.iter().all(|kept| kept.id != index.id) {
                discard(txn, old.id, Some(index.id))?;
            }
        }
        self.garbage = true;
        self.follow_numbers(txn, old, new, asked)?;
        for key in &asked.keys {
            self.refer_to_parent(txn, new, key)?;
        }
        if let Some(to) = asked.name.filter(|to| **to != TableName::of(old)) {
            let named = new.clone();
            self.take_name(txn, new, to)?;
            self.keep_own_references(&named, new)?;
        }
        new.version = old.version + 1;
        new.state = TableState::Public;
        write_table(txn, new)?;
        self.keep_children(txn, old, new)
    }

    /// 1831 for each index that is not among the old ones and does what another does.
    pub(super) fn warn_of_twins(&self, old: &[IndexDef], table: &TableDef) {
        for (place, index) in table.indexes.iter().enumerate() {
            let is_old = old.iter().any(|old| old.id == index.id);
            let of_expression = index.columns.iter().any(|at| table.columns[*at].of_index().is_some());
            let has_twin = table.indexes[..place].iter().any(|other| index.is_twin(other));
            if is_old || of_expression || !has_twin {
                continue;
            }
            let text = format!(
                "Duplicate index '{}' defined on the table '{}.{}'. This is deprecated and will be disallowed in a future release.",
                index.name, table.database, table.name
            );
            self.warnings.borrow_mut().push(SqlError::new(1831, text));
        }
    }

    /// What `sql_mode` allows.
    fn zero_dates(&self) -> ZeroDates {
        ZeroDates::of(self.engine.context.session.lock().variables.sql_mode())
    }

    fn refuse_zero_dates(&self, asked: &Asked<'_>) -> SqlResult<()> {
        asked.parts.iter().try_for_each(|action| self.refuse_zero_date(action))
    }

    /// A new column without a default is zero in the rows that are there.
    fn refuse_zero_date(&self, action: &AlterAction) -> SqlResult<()> {
        let AlterAction::AddColumn(column, _) = action else { return Ok(()) };
        let (kind, zero) = match column.ty {
            ColumnType::Date => ("date", "0000-00-00"),
            ColumnType::DateTime(_) => ("datetime", "0000-00-00 00:00:00"),
            _ => return Ok(()),
        };
        let is_zero = !column.nullable && column.default.is_none() && column.generated.is_none();
        if is_zero && self.strict && !self.zero_dates().whole {
            return Err(SqlError::incorrect_temporal(kind, zero, &column.name, 1));
        }
        Ok(())
    }

    /// Refuses what could not come true, before anything is written.
    fn refuse_early(&mut self, table: &TableDef, draft: &TableDef, asked: &Asked<'_>) -> SqlResult<()> {
        if draft != table {
            self.keep_own_references(table, &mut draft.clone())?;
            let context = &self.engine.context;
            with_translation(context, self.catalog, |ctx| check_definition(draft, ctx))?;
        }
        draft.foreign_keys.iter().try_for_each(|key| check_cascades(draft, key))?;
        if let Some(to) = asked.name.filter(|to| **to != TableName::of(table) && table.temporary.is_none()) {
            let (key, database) = (table_key(&to.database, &to.table), database_key(&to.database));
            self.transaction(|_, txn| {
                if txn.get(&database, ReadMode::Present)?.is_none() {
                    return Err(SqlError::unknown_database(&to.database));
                }
                match txn.get(&key, ReadMode::Present)? {
                    Some(_) => Err(SqlError::table_exists(&to.table)),
                    None => Ok(()),
                }
            })?;
        }
        Ok(())
    }

    /// Writes an index's entries: a part of the table at a time, sorted. Nobody else writes the table.
    fn build(&mut self, table: &TableDef, index: &IndexDef) -> SqlResult<()> {
        let mut rest = index_range(table.id, ROW_INDEX);
        let mut more = true;
        while more {
            let mut entries = Vec::new();
            let mut bytes = 0;
            while more && bytes < SORT_BYTES {
                let rows =
                    self.transaction(|_, txn| Ok(txn.scan(&rest, false, BATCH, ReadMode::Present)?))?;
                more = rows.len() == BATCH;
                if let Some((last, _)) = rows.last() {
                    rest.start = after(last);
                }
                for (key, row) in rows {
                    for entry in index_entries(table, index, &decode_row(table, &row)?, &key) {
                        bytes += entry.key.len() + key.len() + std::mem::size_of::<(Entry, Key)>();
                        entries.push((entry, key.clone()));
                    }
                }
            }
            entries.sort_unstable_by(|(one, _), (other, _)| one.key.cmp(&other.key));
            for batch in entries.chunks(BATCH) {
                self.transaction(|definer, txn| definer.write_entries(txn, table, index, batch))?;
            }
        }
        Ok(())
    }

    fn write_entries(
        &mut self,
        txn: &mut dyn StoreTxn,
        table: &TableDef,
        index: &IndexDef,
        entries: &[(Entry, Key)],
    ) -> SqlResult<()> {
        for (entry, key) in entries {
            if entry.unique && txn.lock(&entry.key, self.wait)?.is_some_and(|other| other != *key) {
                let row = txn.get(key, ReadMode::Present)?;
                let row = row.ok_or_else(|| SqlError::internal("a row without its index entry"))?;
                return Err(duplicate_entry(table, index, &decode_row(table, &row)?));
            }
            txn.put(entry.key.clone(), key.clone())?;
        }
        Ok(())
    }
}

/// Those that the new definition has and the old one has not.
fn added_indexes<'t>(old: &'t TableDef, new: &'t TableDef) -> impl Iterator<Item = &'t IndexDef> {
    new.indexes.iter().filter(|index| old.indexes.iter().all(|other| other.id != index.id))
}

fn is_empty(txn: &mut dyn StoreTxn, table: &TableDef) -> SqlResult<bool> {
    Ok(txn.scan(&index_range(table.id, ROW_INDEX), false, 1, ReadMode::Present)?.is_empty())
}

/// Whether the rows that a table has would not be what the action makes of its definition.
fn stores_anew(table: &TableDef, action: &AlterAction) -> bool {
    let in_keys = |column: &str| {
        let place = table.column(column);
        let keys = table.indexes.iter().filter(|index| index.primary || index.columns.len() > 1);
        keys.into_iter().any(|index| place.is_some_and(|place| index.columns.contains(&place)))
    };
    match action {
        AlterAction::AddColumn(column, _) => {
            let computed = matches!(
                column.default,
                Some(ColumnDefault::CurrentTimestamp | ColumnDefault::Expression(_))
            );
            column.auto_increment || computed || column.generated.is_some()
        }
        AlterAction::AddCheck(check) => check.enforced,
        AlterAction::EnforceCheck { enforced, .. } => *enforced,
        AlterAction::DropColumn { name } => in_keys(name),
        AlterAction::ModifyColumn { old_name, column, .. } => {
            let old = table.column(old_name).map(|place| &table.columns[place]);
            old.is_some_and(|old| {
                !is_stored_alike(old, column) || column.auto_increment && !old.auto_increment
            })
        }
        AlterAction::AddIndex(spec) => spec.primary,
        AlterAction::Force => true,
        AlterAction::DropIndex { name, .. } => name.eq_ignore_ascii_case("PRIMARY"),
        _ => false,
    }
}

pub(super) fn check_named<'t>(table: &'t mut TableDef, name: &str) -> SqlResult<&'t mut Check> {
    let missing = || SqlError::new(3821, format!("Check constraint '{name}' is not found in the table."));
    table.checks.iter_mut().find(|check| check.name.eq_ignore_ascii_case(name)).ok_or_else(missing)
}

/// Whether what is stored of a column is right for another definition of it: rows, and keys of indexes.
fn is_stored_alike(old: &ColumnDef, new: &ColumnDef) -> bool {
    if old.nullable && !new.nullable || old.generated != new.generated {
        return false;
    }
    match (&old.ty, &new.ty) {
        (
            ColumnType::Int { kind, unsigned, .. },
            ColumnType::Int { kind: new_kind, unsigned: new_unsigned, .. },
        ) => {
            let ((low, high), (new_low, new_high)) = (kind.range(*unsigned), new_kind.range(*new_unsigned));
            new_low <= low && high <= new_high
        }
        (
            ColumnType::Char { length, collation } | ColumnType::VarChar { length, collation },
            ColumnType::VarChar { length: new_length, collation: new_collation },
        )
        | (
            ColumnType::Char { length, collation },
            ColumnType::Char { length: new_length, collation: new_collation },
        ) => collation == new_collation && length <= new_length,
        (
            ColumnType::Text { kind, collation },
            ColumnType::Text { kind: new_kind, collation: new_collation },
        ) => collation == new_collation && kind <= new_kind,
        (ColumnType::VarBinary(length), ColumnType::VarBinary(new_length)) => length <= new_length,
        (ColumnType::Blob(kind), ColumnType::Blob(new_kind)) => kind <= new_kind,
        (
            ColumnType::Enum { labels, collation },
            ColumnType::Enum { labels: new_labels, collation: new_collation },
        ) => collation == new_collation && new_labels.starts_with(labels),
        (old, new) => old == new,
    }
}

/// Gives a table its columns in another order, or fewer; ordinals in indexes follow.
pub(super) fn set_columns(table: &mut TableDef, columns: Vec<ColumnDef>) {
    let place = |ordinal: &usize| columns.iter().position(|column| column.id == table.columns[*ordinal].id);
    for index in &mut table.indexes {
        let kept: Vec<(usize, usize)> =
            index.columns.iter().enumerate().filter_map(|(part, old)| Some((part, place(old)?))).collect();
        let prefix = |(part, _): &(usize, usize)| index.prefixes.get(*part).copied().flatten();
        let prefixes: Vec<Option<u32>> = kept.iter().map(prefix).collect();
        index.prefixes = if prefixes.iter().any(Option::is_some) { prefixes } else { Vec::new() };
        if !index.descending.is_empty() {
            index.descending = kept.iter().map(|(part, _)| index.descending[*part]).collect();
        }
        index.columns = kept.into_iter().map(|(_, ordinal)| ordinal).collect();
    }
    table.indexes.retain(|index| !index.columns.is_empty());
    table.columns = columns;
}
