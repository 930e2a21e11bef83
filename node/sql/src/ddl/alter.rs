//! ALTER TABLE, CREATE INDEX and DROP INDEX. Each is atomic, even if a node crashes.

use node_locks::memory_budget::MemoryReservation;
use node_sql_catalog::catalog::{
    CheckConstraint, ColumnDef, ColumnDefault, ForeignKey, IndexDef, TableDef, TableState,
};
use node_sql_catalog::plan::{AlterAction, PartitionChange, TableName};
use node_sql_catalog::schema::fulltext::TokenizerOptions;
use node_sql_catalog::schema::indexes::{check_key_lengths, longest_prefix};
use node_sql_catalog::schema::stored_statistics::StoredStatistics;
use node_sql_catalog::storage::catalog_rows::{KeysPendingDeletion, database_key, key_after, table_key};
use node_sql_catalog::storage::encoding::{IndexEntry, ROW_INDEX, decode_row, index_entries, index_range};
use node_sql_catalog::storage::format_versions::{COMPUTED_COLUMNS, TOKENIZER_OPTIONS};
use node_sql_catalog::storage::row_store::{Key, ReadMode, StoreTxn};
use node_sql_frontend::check_table_definition;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::temporal::AllowedZeroDates;
use node_sql_types::types::ColumnType;

use super::alter_algorithm::AlterAlgorithm;
use super::altered_definition::{apply_alter_actions, is_column_replaced};
use super::foreign_keys::check_cascades;
use super::partitions::needs_row_validation;
use super::{BATCH_KEYS, DdlExecutor, mark_keys_for_garbage_collection, write_table};
use crate::auto_increment;
use crate::connection::with_translate_context;
use crate::dml::current_time;
use crate::rows::duplicate_entry;

/// The size of the sort buffer for the entries of a new index, which grows while memory is available. They are written
/// in key order, because random order would thrash the block cache.
const SORT_BUFFER_BYTES_MIN: usize = 8 << 20;
const SORT_BUFFER_BYTES_MAX: usize = 128 << 20;

/// The actions of an ALTER TABLE, grouped by how they are executed.
#[derive(Default)]
pub(super) struct AlterRequest<'a> {
    /// Whether only the storage format changes, so that no session setting may affect the table.
    is_upgrade: bool,
    /// Actions that only affect the table's own definition.
    parts: Vec<&'a AlterAction>,
    keys: Vec<&'a ForeignKey>,
    partitions: Option<&'a PartitionChange>,
    name: Option<&'a TableName>,
}

impl<'a> AlterRequest<'a> {
    fn from_actions(actions: &'a [AlterAction]) -> Self {
        let mut request = Self::default();
        for action in actions {
            match action {
                AlterAction::NoOp | AlterAction::Algorithm(_) | AlterAction::LockOption(_) => {}
                AlterAction::AddForeignKey(key) => request.keys.push(key),
                AlterAction::Partitions(change) => request.partitions = Some(change),
                AlterAction::RenameTable(to) => request.name = Some(to),
                part => request.parts.push(part),
            }
        }
        request
    }
    fn adds_index(&self) -> bool {
        self.parts.iter().any(|action| matches!(action, AlterAction::AddIndex(_)))
    }
}

/// An ALTER TABLE in progress, with the old and the new definition.
struct TableAlteration {
    old: TableDef,
    new: TableDef,
    /// Whether the table is rebuilt by copying its rows to the table id of the new definition.
    copies: bool,
    /// Parent tables that are read-only while the rows are validated against new foreign keys.
    parents: Vec<TableName>,
}

impl DdlExecutor<'_> {
    /// Executes an ALTER TABLE. All actions take effect in one transaction, after any rows and index entries
    /// have been written.
    pub(super) fn alter(&mut self, name: &TableName, actions: &[AlterAction]) -> SqlResult<u64> {
        self.roll_back_change(name, false)?;
        let table = self.read_definition(name)?;
        if table.view.is_some() {
            return Err(SqlError::wrong_object_type(&name.database, &name.table, "BASE TABLE"));
        }
        let request = AlterRequest::from_actions(actions);
        let draft = apply_alter_actions(&table, &request.parts)?;
        self.validate_request(&table, &draft, &request)?;
        if !request.parts.is_empty() || !request.keys.is_empty() || request.partitions.is_some() {
            self.check_required_primary_key(&draft)?;
        }
        let replaced = table.columns.iter().any(|column| is_column_replaced(&column.name, &request.parts));
        let needs_rebuild = replaced || request.parts.iter().any(|action| requires_rebuild(&table, action));
        let algorithm =
            AlterAlgorithm::for_actions(&table, &draft, actions, self.foreign_key_checks, self.strict);
        algorithm.check_requested_clauses(actions)?;
        let copied = algorithm.copies_rows();
        // A copy validates the values of virtual columns.
        let needs_rebuild = needs_rebuild || copied && draft.computes_columns_on_read();
        let zeros = if copied { self.zero_dates() } else { AllowedZeroDates::ALL };
        let deletes_rows =
            matches!(request.partitions, Some(PartitionChange::Drop(_) | PartitionChange::Truncate(_)));
        let logged_later = self.logged.take_if(|_| deletes_rows);
        let rows = self.change_definition(name, &request, needs_rebuild.then_some(zeros))?;
        self.logged = logged_later;
        if let Some(change) = request.partitions {
            // The other actions of this ALTER TABLE are already committed, so an error here must not cause
            // the statement to be retried.
            self.drop_or_truncate_partitions(request.name.unwrap_or(name), change)
                .map_err(SqlError::without_retry)?;
        }
        if request.adds_index() {
            self.warn_duplicate_indexes(&table.indexes, &draft);
        }
        // Like MySQL, report affected rows only for the COPY algorithm.
        Ok(rows.filter(|_| copied).unwrap_or(0))
    }

    /// Rebuilds a table in this release's storage format.
    pub(super) fn rebuild_table(&mut self, name: &TableName) -> SqlResult<()> {
        let request = AlterRequest { is_upgrade: true, ..AlterRequest::default() };
        self.change_definition(name, &request, Some(AllowedZeroDates::ALL)).map(drop)
    }

    /// Changes a table's definition, and returns the number of rows copied. If `copying` is set, the table is
    /// rebuilt by copying its rows, and the value says which zero dates they may contain.
    fn change_definition(
        &mut self,
        name: &TableName,
        request: &AlterRequest<'_>,
        copying: Option<AllowedZeroDates>,
    ) -> SqlResult<Option<u64>> {
        let started = self.transaction(|definer, txn| {
            let started = definer.begin_alter_table(txn, name, request, copying.is_some())?;
            if started.is_none() {
                definer.log_statement(txn)?;
            }
            Ok(started)
        })?;
        let Some(mut change) = started else { return Ok(None) };
        let result = self
            .backfill_and_validate(&mut change, request, copying.unwrap_or(AllowedZeroDates::ALL))
            .and_then(|rows| {
                self.final_transaction(|definer, txn| {
                    definer.finish_alter_table(txn, name, &change, request)
                })?;
                Ok(rows)
            });
        if result.is_err() {
            change.parents.iter().chain([name]).for_each(|name| self.cancel_schema_change(name));
        }
        result
    }

    /// Computes the new definition of a table.
    fn target_definition(
        &mut self,
        txn: &mut dyn StoreTxn,
        old: &TableDef,
        request: &AlterRequest<'_>,
    ) -> SqlResult<TableDef> {
        let mut new = apply_alter_actions(old, &request.parts)?;
        for column in new.columns.iter_mut().filter(|column| column.id >= old.next_column_id) {
            if column.default == Some(ColumnDefault::CurrentTimestamp) {
                column.backfill_value = current_time(&column.ty, self.now_micros, self.zone).display();
            }
        }
        self.update_own_constraints(old, &mut new)?;
        for key in &request.keys {
            self.lock_parent_table(txn, &new, key)?;
            new.foreign_keys.push((*key).clone());
        }
        if let Some(change) = request.partitions {
            new.partitioning = self.apply_partition_change(&new, change)?;
        }
        self.normalize_partitions(&mut new)?;
        Ok(new)
    }

    /// Applies the session's settings to the definition of a new table.
    pub(super) fn apply_session_settings(&self, table: &mut TableDef) -> SqlResult<()> {
        self.record_tokenizer_options(table, |_| true);
        self.check_required_primary_key(table)
    }

    /// Records the session's full-text settings in the indexes that the statement builds.
    fn record_tokenizer_options(&self, table: &mut TableDef, is_built: impl Fn(&IndexDef) -> bool) {
        let session = self.engine.context.session.lock();
        for index in table.indexes.iter_mut().filter(|index| is_built(index)) {
            index.tokenizer = TokenizerOptions::for_index(index, &session.variables);
        }
    }

    /// Rejects a table without a primary key if `sql_require_primary_key` is on.
    fn check_required_primary_key(&self, table: &TableDef) -> SqlResult<()> {
        let is_required = self.engine.context.session.lock().variables.is_enabled("sql_require_primary_key");
        if is_required && table.primary().is_none() { Err(SqlError::table_without_pk()) } else { Ok(()) }
    }

    /// Returns whether an index, or an instance of an earlier release, needs values that the rows may lack.
    fn must_store_virtual_columns(&self, table: &TableDef) -> SqlResult<bool> {
        let mut indexed = table.indexes.iter().flat_map(|index| &index.columns);
        Ok(indexed.any(|at| table.columns[*at].is_computed_on_read)
            || table.computes_columns_on_read()
                && !self.host.all_instances_support_format(COMPUTED_COLUMNS)?)
    }

    /// Starts an ALTER TABLE. If the change is valid whatever rows the table has, stores the new definition
    /// immediately. Otherwise makes the table read-only, even if it looks empty, because a commit under the
    /// old definition may still be in flight.
    fn begin_alter_table(
        &mut self,
        txn: &mut dyn StoreTxn,
        name: &TableName,
        request: &AlterRequest<'_>,
        copies: bool,
    ) -> SqlResult<Option<TableAlteration>> {
        let mut old = self.lock_table(txn, name)?;
        self.wait_if_schema_change_pending(&old)?;
        let mut new = self.target_definition(txn, &old, request)?;
        let copies = copies || self.must_store_virtual_columns(&new)?;
        if copies {
            new.columns.iter_mut().for_each(|column| column.is_computed_on_read = false);
        }
        // A rebuild must not fail during an upgrade, so it keeps the old options until the upgrade has ended.
        let rebuilds_all =
            copies && !request.is_upgrade && self.host.all_instances_support_format(TOKENIZER_OPTIONS)?;
        self.record_tokenizer_options(&mut new, |index| {
            rebuilds_all || old.indexes.iter().all(|other| other.id != index.id)
        });
        if copies || !old.indexes_unicode_text() && !old.needs_index_rebuild() {
            new.select_collation_version(self.supports_unicode_weights()?);
        } else {
            new.apply_collation_version();
        }
        if new.format_version() > old.format_version() {
            self.require_format_support(new.format_version())?;
        }
        let mut unfinished = Vec::new();
        if copies {
            new.id = self.next_table_id(txn)?;

            unfinished.push(KeysPendingDeletion { table: new.id, index: None });
        } else {
            let built = added_indexes(&old, &new)
                .map(|index| KeysPendingDeletion { table: old.id, index: Some(index.id) });
            unfinished.extend(built);
        }
        let needs_validation = self.foreign_key_checks && !request.keys.is_empty()
            || request.partitions.is_some_and(needs_row_validation)
            || self.check_zero_dates(request).is_err();
        if unfinished.is_empty() && !needs_validation {
            self.publish_definition(txn, &old, &mut new, request)?;
            return Ok(None);
        }
        // The new index ids stay reserved even if the change fails.
        old.next_index_id = old.next_index_id.max(new.next_index_id);
        self.begin_schema_change(txn, &mut old, &unfinished)?;
        new.version = old.version + 1;
        Ok(Some(TableAlteration { old, new, copies, parents: Vec::new() }))
    }

    /// Copies rows or builds indexes for the new definition, and validates the rows against it. Returns the
    /// number of rows copied.
    fn backfill_and_validate(
        &mut self,
        change: &mut TableAlteration,
        request: &AlterRequest<'_>,
        zeros: AllowedZeroDates,
    ) -> SqlResult<Option<u64>> {
        self.wait_for_earlier_commits()?;
        if self.transaction(|_, txn| is_empty(txn, &change.old))? {
            return Ok(None);
        }
        self.check_zero_dates(request)?;
        let mut rows = None;
        if change.copies {
            let mut target = change.new.clone();
            if request.is_upgrade {
                // An earlier release has accepted the rows, even if a constraint's expression now has another result.
                target.checks.clear();
            }
            rows = Some(self.copy_rows(&change.old, &target, zeros)?);
        } else {
            added_indexes(&change.old, &change.new)
                .try_for_each(|index| self.build_index(&change.new, index))?;
        }
        if request.partitions.is_some_and(needs_row_validation) {
            self.check_rows_have_partitions(&change.new)?;
        }
        if self.foreign_key_checks {
            for key in &request.keys {
                self.validate_existing_rows(&change.new, key, &mut change.parents)?;
            }
        }
        Ok(rows)
    }

    fn finish_alter_table(
        &mut self,
        txn: &mut dyn StoreTxn,
        name: &TableName,
        change: &TableAlteration,
        request: &AlterRequest<'_>,
    ) -> SqlResult<()> {
        let old = self.lock_table(txn, name)?;
        self.end_schema_change(txn, &old)?;
        for parent in &change.parents {
            let mut parent = self.lock_table(txn, parent)?;
            self.end_schema_change(txn, &parent)?;
            parent.state = TableState::Public;
            parent.version += 1;
            write_table(txn, &parent)?;
        }
        let mut new = change.new.clone();
        // Referenced tables may have been renamed in the meantime.
        for key in &mut new.foreign_keys {
            if let Some(now) = old.foreign_keys.iter().find(|now| now.name == key.name) {
                key.parent_database.clone_from(&now.parent_database);
                key.parent_table.clone_from(&now.parent_table);
                key.parent_columns.clone_from(&now.parent_columns);
            }
        }
        self.publish_definition(txn, &old, &mut new, request)
    }

    /// Carries the AUTO_INCREMENT counter over to a rebuilt table, unless the statement sets it explicitly.
    fn carry_over_auto_increment(
        &self,
        txn: &mut dyn StoreTxn,
        old: &TableDef,
        new: &TableDef,
        request: &AlterRequest<'_>,
    ) -> SqlResult<()> {
        let (Some(before), true) = (old.auto_increment_column(), new.auto_increment_column().is_some())
        else {
            return Ok(());
        };
        if request.parts.iter().any(|action| matches!(action, AlterAction::AutoIncrement(_))) {
            return Ok(auto_increment::clear_used_values(txn, old.id)?);
        }
        if new.id == old.id {
            return Ok(());
        }
        self.store.reset_auto_increment_if_altered(old.id, old.auto_increment_resets);
        // Read the largest used AUTO_INCREMENT value from storage, because other writers may have used values
        // above this instance's counter.
        let used = auto_increment::largest_used_value(old, before, txn, ReadMode::Latest)?;
        let last = used.max(self.store.last_auto_increment(old.id).unwrap_or(0));
        if last > 0 { Ok(auto_increment::record_used_value(txn, new.id, last)?) } else { Ok(()) }
    }

    /// Replaces the table's old definition with the new one, and marks the rows and index entries that are no
    /// longer needed for garbage collection.
    fn publish_definition(
        &mut self,
        txn: &mut dyn StoreTxn,
        old: &TableDef,
        new: &mut TableDef,
        request: &AlterRequest<'_>,
    ) -> SqlResult<()> {
        if new.id != old.id {
            mark_keys_for_garbage_collection(txn, old.id, None)?;
        }
        for index in old.indexes.iter().filter(|index| new.id == old.id && !index.primary) {
            if new.indexes.iter().all(|kept| kept.id != index.id) {
                mark_keys_for_garbage_collection(txn, old.id, Some(index.id))?;
            }
        }
        self.has_garbage = true;
        self.carry_over_auto_increment(txn, old, new, request)?;
        if new.id != old.id
            && let Some(statistics) = StoredStatistics::load(old.id, &**self.store)?
        {
            statistics.save(new.id, txn)?;
        }
        for key in &request.keys {
            self.register_with_parent_table(txn, new, key)?;
        }
        if let Some(to) = request.name.filter(|to| **to != TableName::from_table(old)) {
            let named = new.clone();
            self.assign_table_name(txn, new, to)?;
            self.update_own_constraints(&named, new)?;
        }
        new.version = old.version + 1;
        new.state = TableState::Public;
        write_table(txn, new)?;
        self.update_referencing_tables(txn, old, new)
    }

    /// Raises warning 1831 for each new index that duplicates another.
    pub(super) fn warn_duplicate_indexes(&self, old: &[IndexDef], table: &TableDef) {
        for (position, index) in table.indexes.iter().enumerate() {
            let is_old = old.iter().any(|old| old.id == index.id);
            let is_functional =
                index.columns.iter().any(|at| table.columns[*at].functional_index_expression().is_some());
            let is_duplicate = table.indexes[..position].iter().any(|other| index.is_duplicate_of(other));
            if is_old || is_functional || !is_duplicate {
                continue;
            }
            let text = format!(
                "Duplicate index '{}' defined on the table '{}.{}'. This is deprecated and will be disallowed in a future release.",
                index.name, table.database, table.name
            );
            self.warnings.borrow_mut().push(SqlError::new(1831, text));
        }
    }

    /// Returns which zero dates the session's `sql_mode` allows.
    fn zero_dates(&self) -> AllowedZeroDates {
        AllowedZeroDates::from_sql_mode(self.engine.context.session.lock().variables.sql_mode())
    }

    fn check_zero_dates(&self, request: &AlterRequest<'_>) -> SqlResult<()> {
        request.parts.iter().try_for_each(|action| self.check_zero_date(action))
    }

    /// Rejects a new NOT NULL date column without a default if `sql_mode` forbids the zero dates that
    /// existing rows would get.
    fn check_zero_date(&self, action: &AlterAction) -> SqlResult<()> {
        let AlterAction::AddColumn(column, _) = action else { return Ok(()) };
        let (kind, zero) = match column.ty {
            ColumnType::Date => ("date", "0000-00-00"),
            ColumnType::DateTime(_) => ("datetime", "0000-00-00 00:00:00"),
            _ => return Ok(()),
        };
        let is_zero = !column.nullable && column.default.is_none() && column.generated.is_none();
        if is_zero && self.strict && !self.zero_dates().zero_date {
            return Err(SqlError::incorrect_temporal(kind, zero, &column.name, 1));
        }
        Ok(())
    }

    /// Validates the actions of an ALTER TABLE before anything is written.
    fn validate_request(
        &mut self,
        table: &TableDef,
        draft: &TableDef,
        request: &AlterRequest<'_>,
    ) -> SqlResult<()> {
        if draft != table {
            // A table in which an earlier release has accepted longer keys can still be altered.
            if check_key_lengths(table, self.strict).is_ok() {
                check_key_lengths(draft, self.strict)?;
            }
            self.update_own_constraints(table, &mut draft.clone())?;
            let context = &self.engine.context;
            with_translate_context(context, self.catalog, |ctx| check_table_definition(draft, ctx))?;
        }
        draft.foreign_keys.iter().try_for_each(|key| check_cascades(draft, key))?;
        if let Some(to) =
            request.name.filter(|to| **to != TableName::from_table(table) && table.temporary.is_none())
        {
            let (key, database) = (table_key(&to.database, &to.table), database_key(&to.database));
            self.transaction(|_, txn| {
                if txn.get(&database, ReadMode::Latest)?.is_none() {
                    return Err(SqlError::unknown_database(&to.database));
                }
                match txn.get(&key, ReadMode::Latest)? {
                    Some(_) => Err(SqlError::table_exists(&to.table)),
                    None => Ok(()),
                }
            })?;
        }
        Ok(())
    }

    /// Builds an index by sorting and writing its entries for one chunk of the table at a time. The table is
    /// read-only meanwhile.
    fn build_index(&mut self, table: &TableDef, index: &IndexDef) -> SqlResult<()> {
        let mut rest = index_range(table.id, ROW_INDEX);
        let mut more = true;
        while more {
            let mut entries = Vec::new();
            let (mut bytes, mut memory) = (0, MemoryReservation::default());
            // The list is copied when it grows, so reserve twice its size.
            while more
                && (bytes < SORT_BUFFER_BYTES_MIN
                    || bytes < SORT_BUFFER_BYTES_MAX && memory.try_reserve_optional(2 * bytes))
            {
                self.check_not_killed()?;
                let rows =
                    self.transaction(|_, txn| Ok(txn.scan(&rest, false, BATCH_KEYS, ReadMode::Latest)?))?;
                more = rows.len() == BATCH_KEYS;
                if let Some((last, _)) = rows.last() {
                    rest.start = key_after(last);
                }
                for (key, row) in rows {
                    for entry in index_entries(table, index, &decode_row(table, &row)?, &key) {
                        bytes += entry.key.len() + key.len() + std::mem::size_of::<(IndexEntry, Key)>();
                        // A clone of the key would keep its whole cache block in memory.
                        entries.push((entry, Key::copy_from_slice(&key)));
                    }
                }
            }
            entries.sort_unstable_by(|(one, _), (other, _)| one.key.cmp(&other.key));
            for batch in entries.chunks(BATCH_KEYS) {
                self.check_not_killed()?;
                self.transaction(|definer, txn| definer.write_index_entries(txn, table, index, batch))?;
            }
        }
        Ok(())
    }

    fn write_index_entries(
        &mut self,
        txn: &mut dyn StoreTxn,
        table: &TableDef,
        index: &IndexDef,
        entries: &[(IndexEntry, Key)],
    ) -> SqlResult<()> {
        for (entry, key) in entries {
            if entry.unique && txn.lock(&entry.key, self.wait)?.is_some_and(|other| other != *key) {
                let row = txn.get(key, ReadMode::Latest)?;
                let row = row.ok_or_else(|| {
                    SqlError::internal("an index entry refers to a row that does not exist")
                })?;
                return Err(duplicate_entry(table, index, &decode_row(table, &row)?));
            }
            txn.put(entry.key.clone(), key.clone())?;
        }
        Ok(())
    }
}

/// Returns the indexes that `new` has and `old` does not.
fn added_indexes<'t>(old: &'t TableDef, new: &'t TableDef) -> impl Iterator<Item = &'t IndexDef> {
    new.indexes.iter().filter(|index| old.indexes.iter().all(|other| other.id != index.id))
}

fn is_empty(txn: &mut dyn StoreTxn, table: &TableDef) -> SqlResult<bool> {
    Ok(txn.scan(&index_range(table.id, ROW_INDEX), false, 1, ReadMode::Latest)?.is_empty())
}

/// Returns whether the action requires the table's rows to be rewritten.
fn requires_rebuild(table: &TableDef, action: &AlterAction) -> bool {
    let in_keys = |column: &str| {
        let position = table.column(column);
        let keys = table.indexes.iter().filter(|index| index.primary || index.columns.len() > 1);
        keys.into_iter().any(|index| position.is_some_and(|position| index.columns.contains(&position)))
    };
    match action {
        AlterAction::AddColumn(column, _) => {
            let computed = matches!(column.default, Some(ColumnDefault::Expression(_)));
            column.auto_increment || computed || column.generated.is_some() && !column.is_virtual()
        }
        AlterAction::AddCheck(check) => check.enforced,
        AlterAction::EnforceCheck { enforced, .. } => *enforced,
        AlterAction::DropColumn { name } => in_keys(name),
        AlterAction::ModifyColumn { old_name, column, .. } => {
            let old = table.column(old_name).map(|position| &table.columns[position]);
            old.is_some_and(|old| {
                !is_storage_compatible(old, column) || column.auto_increment && !old.auto_increment
            })
        }
        AlterAction::AddIndex(spec) => spec.primary,
        AlterAction::Force => true,
        AlterAction::DropIndex { name, .. } => name.eq_ignore_ascii_case("PRIMARY"),
        _ => false,
    }
}

pub(super) fn find_check_constraint<'t>(
    table: &'t mut TableDef,
    name: &str,
) -> SqlResult<&'t mut CheckConstraint> {
    let missing = || SqlError::new(3821, format!("Check constraint '{name}' is not found in the table."));
    table.checks.iter_mut().find(|check| check.name.eq_ignore_ascii_case(name)).ok_or_else(missing)
}

/// Returns whether the stored rows and index keys of a column remain valid under its new definition.
fn is_storage_compatible(old: &ColumnDef, new: &ColumnDef) -> bool {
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
        (
            ColumnType::Set { labels, collation },
            ColumnType::Set { labels: new_labels, collation: new_collation },
        ) => {
            // An empty member changes how values are stored.
            collation == new_collation
                && new_labels
                    .strip_prefix(&labels[..])
                    .is_some_and(|added| added.iter().all(|label| !label.is_empty()))
        }
        (old, new) => old == new,
    }
}

/// Reorders or removes a table's columns, and updates the column ordinals in its indexes.
pub(super) fn set_columns(table: &mut TableDef, columns: Vec<ColumnDef>) {
    let position =
        |ordinal: &usize| columns.iter().position(|column| column.id == table.columns[*ordinal].id);
    for index in &mut table.indexes {
        let kept: Vec<(usize, usize)> =
            index.columns.iter().enumerate().filter_map(|(part, old)| Some((part, position(old)?))).collect();
        let prefix = |(part, ordinal): &(usize, usize)| {
            let prefix = index.prefix_length(*part)?;
            let fits = |column: &ColumnDef| prefix <= longest_prefix(&column.ty);
            // Earlier releases kept prefixes that did not fit the type, and the stored entries depend on them.
            (fits(&columns[*ordinal]) || !fits(&table.columns[index.columns[*part]])).then_some(prefix)
        };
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_is_removed_only_by_the_change_that_invalidates_it() {
        let columns = |ty| vec![ColumnDef::new("d", ty)];
        for (before, expected) in [(ColumnType::VarBinary(20), None), (ColumnType::Date, Some(7))] {
            let stored = r#"{"id":1,"name":"k","columns":[0],"prefixes":[7],"unique":false,"primary":false}"#;
            let index = serde_json::from_str(stored).expect("an index");
            let mut table =
                TableDef { columns: columns(before), indexes: vec![index], ..TableDef::default() };
            set_columns(&mut table, columns(ColumnType::Date));
            assert_eq!(table.indexes[0].prefix_length(0), expected);
        }
    }
}
