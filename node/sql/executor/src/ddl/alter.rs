//! ALTER TABLE, CREATE INDEX and DROP INDEX. Each is atomic, even if a node crashes.

use node_error_codes::{ER_CHECK_CONSTRAINT_NOT_FOUND, ER_DUP_INDEX};
use node_schema_change::{
    CatalogSession, ChangePlan, ChangeSteps, RowBatches, TableChange, check_not_changing,
};
use node_sql_catalog::schema::fulltext_search::tokenizer_options;
use node_sql_catalog::schema::indexes::{check_key_lengths, longest_prefix};
use node_sql_catalog::schema::stored_statistics::StoredStatistics;
use node_sql_frontend::{check_row_size, check_table_definition};
use node_sql_parser::ast::{AlterAction, PartitionChange};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::{CheckConstraint, ColumnDef, ColumnDefault, ForeignKey, TableName};
use node_sql_types::temporal::AllowedZeroDates;
use node_sql_types::types::ColumnType;
use node_store_api::keys::{ROW_INDEX, index_range};
use node_store_api::row_store::{Key, ReadMode, StoreTxn};
use node_tables::catalog_rows::{database_key, table_key, table_version_stamp};
use node_tables::definition::{IndexDef, TableDef};

use super::DdlExecutor;
use super::alter_algorithm::Alteration;
use super::altered_definition::{apply_alter_actions, is_column_replaced};
use super::collation_weights::check_weights_before_publishing;
use super::foreign_keys::{check_cascades, references_table, renames_any_column};
use super::key_columns::{check_added_fulltext_indexes, check_constraints_allow_actions};
use super::partitions::{delete_partition_rows, deleted_rows_condition, needs_row_validation};
use super::rebuild::requested_order;
use crate::auto_increment;
use crate::connection::with_translate_context;
use crate::dml::current_time;

/// The actions of an ALTER TABLE, grouped by how they are executed.
#[derive(Default)]
pub(super) struct AlterRequest<'a> {
    /// For an upgrade, all tables that it rebuilds. Only their storage format changes, so no session setting may
    /// affect them.
    upgraded: &'a [TableName],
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
    fn is_upgrade(&self) -> bool {
        !self.upgraded.is_empty()
    }
    fn adds_index(&self) -> bool {
        self.parts.iter().any(|action| matches!(action, AlterAction::AddIndex(_)))
    }
}

/// An ALTER TABLE, or the rebuild of several tables, as steps of the schema change protocol.
struct AlterSteps<'s, 'a> {
    executor: &'s mut DdlExecutor<'a>,
    names: &'s [TableName],
    request: &'s AlterRequest<'s>,
    /// The version stamp of the definition against which the request was validated.
    validated_stamp: Option<u64>,
    /// If set, the rows are copied to a new table ID. The value says which zero dates they may contain.
    copying: Option<AllowedZeroDates>,
    /// The condition for the rows of dropped or truncated partitions, and then their keys.
    deleted_rows_condition: Option<String>,
    deleted_rows: Vec<Key>,
    copied_rows: u64,
}

impl<'s, 'a> AlterSteps<'s, 'a> {
    fn new(executor: &'s mut DdlExecutor<'a>, names: &'s [TableName], request: &'s AlterRequest<'s>) -> Self {
        Self {
            executor,
            names,
            request,
            validated_stamp: None,
            copying: Some(AllowedZeroDates::ALL),
            deleted_rows_condition: None,
            deleted_rows: Vec::new(),
            copied_rows: 0,
        }
    }

    /// Runs the change, and returns the number of rows copied.
    fn run(mut self) -> SqlResult<u64> {
        self.executor.catalog_session().change_tables(&mut self)?;
        Ok(self.copied_rows)
    }

    /// Copies rows or builds indexes for a new definition, and validates the rows against it.
    fn backfill_and_validate(
        &mut self,
        old: &TableDef,
        new: &TableDef,
        all: &[TableChange],
    ) -> SqlResult<()> {
        let (executor, request) = (&mut *self.executor, self.request);
        if executor.transaction(|_, txn| is_empty(txn, old))? {
            return Ok(());
        }
        executor.check_zero_dates(request)?;
        if new.id == old.id {
            executor.catalog_session().build_added_indexes(old, new)?;
        } else {
            executor.check_children_keep_parents(old, new)?;
            let mut target = new.clone();
            if request.is_upgrade() {
                // An earlier release has accepted the rows, even if a constraint's expression now has another result.
                target.checks.clear();
            }
            let (zeros, order) =
                (self.copying.unwrap_or(AllowedZeroDates::ALL), requested_order(&request.parts, new));
            self.copied_rows += executor.copy_rows(old, &target, zeros, order)?;
        }
        if request.partitions.is_some_and(needs_row_validation) {
            executor.check_rows_have_partitions(new)?;
        }
        for key in executor.keys_to_validate(request) {
            let mut others = all.iter().filter(|table| table.new.is_none()).map(|table| &table.old);
            let parent = others.find(|table| references_table(key, table)).unwrap_or(new);
            executor.validate_existing_rows(new, key, parent)?;
        }
        if let Some(condition) = &self.deleted_rows_condition {
            self.deleted_rows = executor.find_matching_rows(new, condition)?;
        }
        Ok(())
    }
}

impl ChangeSteps for AlterSteps<'_, '_> {
    fn plan(&mut self, txn: &mut dyn StoreTxn) -> SqlResult<ChangePlan> {
        let (executor, request) = (&mut *self.executor, self.request);
        let mut tables: Vec<TableChange> = Vec::new();
        for name in self.names {
            let old = executor.lock_table(txn, name)?;
            self.validated_stamp.map_or(Ok(()), |stamp| check_unchanged(&old, stamp))?;
            let new = executor.plan_definition(txn, &old, request, self.copying.is_some())?;
            if let Some(change) = request.partitions {
                self.deleted_rows_condition = deleted_rows_condition(&old, change)?;
            }
            tables.push(TableChange { old, new: Some(new) });
        }
        let keys = executor.keys_to_validate(request);
        for key in keys {
            if !tables.iter().any(|table| references_table(key, &table.old)) {
                let parent = executor.lock_table(txn, &TableName::of_parent(key))?;
                if parent.needs_index_rebuild() {
                    return Err(SqlError::ddl_wait_timeout(parent.id));
                }
                tables.push(TableChange { old: parent, new: None });
            }
        }
        executor.changing_tables.extend(tables.iter().map(|table| table.old.id));
        executor.has_garbage = true;
        let reads_rows = !keys.is_empty()
            || request.partitions.is_some_and(needs_row_validation)
            || self.deleted_rows_condition.is_some()
            || executor.check_zero_dates(request).is_err();
        Ok(ChangePlan { tables, reads_rows })
    }

    fn prepare(&mut self, session: &CatalogSession<'_>, tables: &[TableChange]) -> SqlResult<()> {
        self.executor.claim.clone_from(&session.claim);
        let result = tables.iter().try_for_each(|TableChange { old, new }| {
            new.as_ref().map_or(Ok(()), |new| self.backfill_and_validate(old, new, tables))
        });
        self.executor.claim = None;
        result
    }

    fn adjust(&mut self, txn: &mut dyn StoreTxn, current: &TableDef, new: &mut TableDef) -> SqlResult<()> {
        delete_partition_rows(&**self.executor.store, txn, new, &self.deleted_rows)?;
        self.executor.update_dependents(txn, current, new, self.request)
    }

    fn finish(&mut self, txn: &mut dyn StoreTxn) -> SqlResult<()> {
        self.executor.log_statement(txn)
    }
}

/// Makes the statement start again if another schema change has come first.
fn check_unchanged(table: &TableDef, stamp: u64) -> SqlResult<()> {
    if table_version_stamp(table) == stamp { Ok(()) } else { Err(SqlError::ddl_wait_timeout(table.id)) }
}

/// Returns whether an index needs values that the rows may lack.
fn indexes_virtual_column(table: &TableDef) -> bool {
    table.indexes.iter().flat_map(|index| &index.columns).any(|at| table.columns[*at].is_computed_on_read)
}

impl DdlExecutor<'_> {
    /// Executes an ALTER TABLE. All actions take effect in one transaction, after any rows and index entries
    /// have been written.
    pub(super) fn alter(
        &mut self,
        name: &TableName,
        actions: &[AlterAction],
        planned_stamp: u64,
    ) -> SqlResult<u64> {
        let table = self.read_definition(name)?;
        check_not_changing(&table)?;
        check_unchanged(&table, planned_stamp)?;
        if table.view.is_some() {
            return Err(SqlError::wrong_object_type(&name.database, &name.table, "BASE TABLE"));
        }
        let request = AlterRequest::from_actions(actions);
        if let Some(PartitionChange::Exchange { partition, table: other }) = request.partitions {
            return self.exchange_partition(name, partition, other).map(|()| 0);
        }
        let table = self.upgrade_linked_tables(table, actions)?;
        let draft = apply_alter_actions(&table, &request.parts)?;
        self.validate_request(&table, &draft, &request)?;
        if !request.parts.is_empty() || !request.keys.is_empty() || request.partitions.is_some() {
            self.check_required_primary_key(&draft)?;
            self.check_existing_unique_parent_keys(&table, &draft)?;
        }
        let replaced = table.columns.iter().any(|column| is_column_replaced(&column.name, &request.parts));
        let needs_rebuild = replaced
            || !requested_order(&request.parts, &draft).is_empty()
            || request.parts.iter().any(|action| requires_rebuild(&table, action));
        let children = self.children_of(&table)?;
        let alteration = Alteration {
            old: &table,
            new: &draft,
            actions,
            foreign_key_checks: self.foreign_key_checks,
            is_strict: self.strict,
            renames_referenced_column: children
                .iter()
                .any(|child| renames_any_column(actions, &child.key().parent_columns)),
        };
        let copied = alteration.copies_rows()?;
        if copied {
            self.check_key_columns_in_copy(&table, &draft)?;
        }
        // A copy validates the values of virtual columns.
        let needs_rebuild = needs_rebuild || copied && draft.computes_columns_on_read();
        let zeros = if copied { self.zero_dates() } else { AllowedZeroDates::ALL };
        let reports_rows = copied || table.temporary.is_some() || actions.iter().any(always_copies);
        // Count before the change, so that the statement cannot fail after it has taken effect.
        let counted = if reports_rows && !needs_rebuild { Some(self.count_rows(&table)?) } else { None };
        let steps = AlterSteps::new(self, std::slice::from_ref(name), &request);
        let copying = needs_rebuild.then_some(zeros);
        let rows =
            AlterSteps { validated_stamp: Some(table_version_stamp(&table)), copying, ..steps }.run()?;
        if request.adds_index() {
            self.warn_duplicate_indexes(&table.indexes, &draft);
        }
        // Like MySQL, report affected rows only for the COPY algorithm.
        Ok(if reports_rows { counted.unwrap_or(rows) } else { 0 })
    }

    fn count_rows(&mut self, table: &TableDef) -> SqlResult<u64> {
        let (mut position, mut count) = (RowBatches::of_table(table.id), 0);
        while let Some(rows) = self.catalog_session().read_batch(&mut position)? {
            count += rows.len() as u64;
        }
        Ok(count)
    }

    /// Rebuilds tables in this release's storage format, all or none of them.
    pub(super) fn rebuild_tables(&mut self, names: &[TableName]) -> SqlResult<()> {
        AlterSteps::new(self, names, &AlterRequest { upgraded: names, ..AlterRequest::default() })
            .run()
            .map(drop)
    }

    /// Returns the new foreign keys for which every existing row needs a parent.
    fn keys_to_validate<'r>(&self, request: &'r AlterRequest<'_>) -> &'r [&'r ForeignKey] {
        if self.foreign_key_checks { &request.keys } else { &[] }
    }

    /// Applies the request to a table's definition.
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
            index.tokenizer = tokenizer_options(index, &session.variables);
        }
    }

    /// Rejects a table without a primary key if `sql_require_primary_key` is on.
    fn check_required_primary_key(&self, table: &TableDef) -> SqlResult<()> {
        let is_required = self.engine.context.session.lock().variables.is_enabled("sql_require_primary_key");
        if is_required && table.primary().is_none() { Err(SqlError::table_without_pk()) } else { Ok(()) }
    }

    /// Computes the new definition of a locked table, which has a new ID if the rows must be copied.
    fn plan_definition(
        &mut self,
        txn: &mut dyn StoreTxn,
        old: &TableDef,
        request: &AlterRequest<'_>,
        copies: bool,
    ) -> SqlResult<TableDef> {
        let mut new = self.target_definition(txn, old, request)?;
        let copies = copies || indexes_virtual_column(&new);
        if copies {
            new.columns.iter_mut().for_each(|column| column.is_computed_on_read = false);
        }
        let rebuilds_all = copies && !request.is_upgrade();
        self.record_tokenizer_options(&mut new, |index| {
            rebuilds_all || old.indexes.iter().all(|other| other.id != index.id)
        });
        self.choose_weights(txn, (Some(old), &mut new), copies, request.upgraded)?;
        if new.format_version() > old.format_version() {
            self.require_format_support(new.format_version())?;
        }
        if copies {
            new.id = self.next_table_id(txn)?;
        }
        Ok(new)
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
        if last > 0 {
            Ok(auto_increment::record_used_value(&**self.store, txn, new.id, last)?)
        } else {
            Ok(())
        }
    }

    /// Carries the counters and statistics over to a table's new definition, gives it its new name, and updates the
    /// tables that foreign keys connect to it.
    fn update_dependents(
        &mut self,
        txn: &mut dyn StoreTxn,
        old: &TableDef,
        new: &mut TableDef,
        request: &AlterRequest<'_>,
    ) -> SqlResult<()> {
        self.check_new_constraint_names(old, new)?;
        self.carry_over_auto_increment(txn, old, new, request)?;
        if new.id != old.id
            && let Some(statistics) = StoredStatistics::load(old.id, &**self.store)?
        {
            statistics.save(new.id, txn)?;
        }
        for key in &request.keys {
            self.register_with_parent_table(txn, new, key)?;
        }
        check_weights_before_publishing(txn, old, new, request.upgraded)?;
        if let Some(to) = request.name.filter(|to| **to != old.table_name()) {
            let named = new.clone();
            self.assign_table_name(txn, new, to)?;
            self.update_own_constraints(&named, new)?;
        }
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
            self.warnings.borrow_mut().push(SqlError::new(ER_DUP_INDEX, text));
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
            // A table in which an earlier release has accepted longer keys or rows can still be altered.
            if check_key_lengths(table, self.strict).is_ok() {
                check_key_lengths(draft, self.strict)?;
            }
            self.update_own_constraints(table, &mut draft.clone())?;
            self.check_referencing_tables(table, draft)?;
            check_added_fulltext_indexes(table, draft)?;
            if check_row_size(table).is_ok() {
                check_row_size(draft)?;
            }
            self.check_innodb_limits(Some(table), draft)?;
            let context = &self.engine.context;
            with_translate_context(context, self.catalog, |ctx| check_table_definition(draft, ctx))?;
        }
        request.keys.iter().try_for_each(|key| self.check_new_key(draft, key))?;
        draft.foreign_keys.iter().try_for_each(|key| check_cascades(draft, key))?;
        if table.foreign_keys.iter().all(|key| check_constraints_allow_actions(table, key).is_ok()) {
            let mut keys = draft.foreign_keys.iter().chain(request.keys.iter().copied());
            keys.try_for_each(|key| check_constraints_allow_actions(draft, key))?;
        }
        if let Some(to) = request.name.filter(|to| **to != table.table_name() && table.temporary.is_none()) {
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
}

/// Returns whether MySQL copies the table for an action that changes no column or index.
fn always_copies(action: &AlterAction) -> bool {
    matches!(
        action,
        AlterAction::OrderBy(_)
            | AlterAction::Partitions(PartitionChange::Repartition(_) | PartitionChange::Remove)
    )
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
    let missing = || {
        SqlError::new(
            ER_CHECK_CONSTRAINT_NOT_FOUND,
            format!("Check constraint '{name}' is not found in the table."),
        )
    };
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
