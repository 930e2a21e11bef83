//! Validation of partition definitions, and the partition clauses of ALTER TABLE.

use std::sync::Arc;

use node_error_codes::{
    ER_BLOB_FIELD_IN_PART_FUNC_ERROR, ER_COALESCE_ONLY_ON_HASH_PARTITION, ER_COALESCE_PARTITION_NO_PARTITION,
    ER_CONSECUTIVE_REORG_PARTITIONS, ER_DROP_LAST_PARTITION, ER_DROP_PARTITION_NON_EXISTENT,
    ER_FIELD_NOT_FOUND_PART_ERROR, ER_FIELD_TYPE_NOT_ALLOWED_AS_PARTITION_FIELD,
    ER_FOREIGN_KEY_ON_PARTITIONED, ER_MULTIPLE_DEF_CONST_IN_LIST_PART_ERROR, ER_NULL_IN_VALUES_LESS_THAN,
    ER_ONLY_ON_RANGE_LIST_PARTITION, ER_PARTITION_COLUMN_LIST_ERROR, ER_PARTITION_FUNC_NOT_ALLOWED_ERROR,
    ER_PARTITION_MAXVALUE_ERROR, ER_PARTITION_MGMT_ON_NONPARTITIONED, ER_PARTITION_NO_TEMPORARY,
    ER_PARTITION_REQUIRES_VALUES_ERROR, ER_PARTITION_WRONG_VALUES_ERROR, ER_PARTITIONS_MUST_BE_DEFINED_ERROR,
    ER_RANGE_NOT_INCREASING_ERROR, ER_REORG_HASH_ONLY_ON_SAME_NO, ER_REORG_OUTSIDE_RANGE,
    ER_SAME_NAME_PARTITION, ER_TOO_MANY_PARTITIONS_ERROR, ER_UNIQUE_KEY_NEED_ALL_FIELDS_IN_PF,
    ER_VALUES_IS_NOT_INT_TYPE_ERROR, ER_WRONG_EXPR_IN_PARTITION_FUNC_ERROR, ER_WRONG_TYPE_COLUMN_VALUE_ERROR,
};
use node_sql_catalog::plan::TableAccess;
use node_sql_catalog::schema::partitions::{
    any_partition_predicate, partitioning_columns, predicate_for_names,
};
use node_sql_frontend::{
    PartitionExpression, analyze_partition_expression, translate_filtered_scan, translate_row_expression,
};
use node_sql_parser::ast::PartitionChange;
use node_sql_parser::{assign_subpartitions, numbered_partitions};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::literals::{quote_string, upper_hex};
use node_sql_types::schema::ColumnDef;
use node_sql_types::schema::partitions::{
    MAX_PARTITIONS, MAXVALUE, Partition, PartitionMethod, PartitionValues, Partitioning, PartitioningFunction,
};
use node_sql_types::temporal::AllowedZeroDates;
use node_sql_types::time_zone::SqlTimeZone;
use node_sql_types::types::{ColumnType, StorageClass, Value};
use node_store_api::row_store::{Key, ReadMode, RowStore, StoreTxn};
use node_tables::column_conversion::ColumnConverter;
use node_tables::definition::TableDef;
use node_tables::encoding::{decode_row, push_key};

use super::DdlExecutor;
use crate::auto_increment::{largest_used_value, record_used_value};
use crate::connection::{BindValues, with_translate_context};
use crate::rows::delete_row;

/// Returns error 1505: the table is not partitioned.
pub(super) fn not_partitioned_error() -> SqlError {
    SqlError::new(
        ER_PARTITION_MGMT_ON_NONPARTITIONED,
        "Partition management on a not partitioned table is not possible",
    )
}

fn wrong_partition_type_error(what: &str, kinds: &str) -> SqlError {
    SqlError::new(
        if kinds == "RANGE/LIST" {
            ER_ONLY_ON_RANGE_LIST_PARTITION
        } else {
            ER_COALESCE_ONLY_ON_HASH_PARTITION
        },
        format!("{what} PARTITION can only be used on {kinds} partitions"),
    )
}

/// Returns whether existing rows might have no partition after the change.
pub(super) fn needs_row_validation(change: &PartitionChange) -> bool {
    matches!(change, PartitionChange::Repartition(_) | PartitionChange::Reorganize(..))
}

/// Returns the sorted positions of the named partitions.
fn partition_positions(all: &Partitioning, names: &[String], what: &str) -> SqlResult<Vec<usize>> {
    let missing =
        || SqlError::new(ER_DROP_PARTITION_NON_EXISTENT, format!("Error in list of partitions to {what}"));
    let position = |name: &String| all.partitions.iter().position(|one| one.name.eq_ignore_ascii_case(name));
    let mut found = names.iter().map(position).collect::<Option<Vec<usize>>>().ok_or_else(missing)?;
    found.sort_unstable();
    found.dedup();
    if found.len() == names.len() { Ok(found) } else { Err(missing()) }
}

impl DdlExecutor<'_> {
    /// Validates a table's partitioning as MySQL does, and normalizes the partition values for storage.
    pub(super) fn normalize_partitions(&self, table: &mut TableDef) -> SqlResult<()> {
        let Some(mut all) = table.partitioning.clone() else { return Ok(()) };
        if table.temporary.is_some() {
            return Err(SqlError::new(
                ER_PARTITION_NO_TEMPORARY,
                "Cannot create temporary table with partitions",
            ));
        }
        if !table.foreign_keys.is_empty() {
            let text = "Foreign keys are not yet supported in conjunction with partitioning";
            return Err(SqlError::new(ER_FOREIGN_KEY_ON_PARTITIONED, text));
        }
        let mut columns = self.validate_partition_columns(&all.rule, table)?;
        let types = comparison_columns(&all.rule, table);
        if let Some(within) = &all.subpartition_rule {
            columns.extend(self.validate_partition_columns(within, table)?);
        }
        check_unique_keys_include_columns(table, &columns)?;
        let count: usize = all.partitions.iter().map(|partition| partition.subpartitions.len().max(1)).sum();
        if count > MAX_PARTITIONS {
            let text = "Too many partitions (including subpartitions) were defined";
            return Err(SqlError::new(ER_TOO_MANY_PARTITIONS_ERROR, text));
        }
        let mut names: Vec<String> = Vec::new();
        for name in all.partitions.iter().flat_map(|one| std::iter::once(&one.name).chain(&one.subpartitions))
        {
            if names.contains(&name.to_lowercase()) {
                return Err(SqlError::new(
                    ER_SAME_NAME_PARTITION,
                    format!("Duplicate partition name {name}"),
                ));
            }
            names.push(name.to_lowercase());
        }
        let kind = all.rule.method;
        let last = all.partitions.len() - 1;
        let mut before: Vec<Vec<u8>> = Vec::new();
        for (position, partition) in all.partitions.iter_mut().enumerate() {
            match (&mut partition.values, kind) {
                (PartitionValues::Any, PartitionMethod::Hash | PartitionMethod::Key) => {}
                (PartitionValues::LessThan(limit), PartitionMethod::Range) => {
                    if limit[0] == MAXVALUE && position != last {
                        let text = "MAXVALUE can only be used in last partition definition";
                        return Err(SqlError::new(ER_PARTITION_MAXVALUE_ERROR, text));
                    }
                    let key = self.normalize_partition_values(limit, &types, &partition.name)?;
                    if limit.iter().any(|value| value == "NULL") {
                        let text = "Not allowed to use NULL value in VALUES LESS THAN";
                        return Err(SqlError::new(ER_NULL_IN_VALUES_LESS_THAN, text));
                    }
                    if before.last().is_some_and(|before| *before >= key) {
                        let text = "VALUES LESS THAN value must be strictly increasing for each partition";
                        return Err(SqlError::new(ER_RANGE_NOT_INCREASING_ERROR, text));
                    }
                    before.push(key);
                }
                (PartitionValues::In(lists), PartitionMethod::List) => {
                    for list in &mut *lists {
                        let key = self.normalize_partition_values(list, &types, &partition.name)?;
                        if before.contains(&key) {
                            let text = "Multiple definition of same constant in list partitioning";
                            return Err(SqlError::new(ER_MULTIPLE_DEF_CONST_IN_LIST_PART_ERROR, text));
                        }
                        before.push(key);
                    }
                    if all.rule.expression.is_some() {
                        // MySQL shows NULL first among the values of a LIST partition.
                        lists.sort_by_key(|list| list[0] != "NULL");
                    }
                }
                (values, kind) => return Err(wrong_partition_values_error(values, kind)),
            }
        }
        table.partitioning = Some(all);
        Ok(())
    }

    /// Returns the partitioning columns, checking that they exist and have allowed types.
    fn validate_partition_columns(
        &self,
        rule: &PartitioningFunction,
        table: &TableDef,
    ) -> SqlResult<Vec<String>> {
        let not_allowed = |name: &str| {
            let text = format!("Field '{name}' is of a not allowed type for this type of partitioning");
            SqlError::new(ER_FIELD_TYPE_NOT_ALLOWED_AS_PARTITION_FIELD, text)
        };
        let Some(expression) = &rule.expression else {
            let columns = partitioning_columns(rule, table);
            for name in &columns {
                let Some(position) = table.column(name) else { return Err(unknown_partition_column_error()) };
                match &table.columns[position].ty {
                    ty if rule.method == PartitionMethod::Key && ty.is_lob() => {
                        return Err(SqlError::new(
                            ER_BLOB_FIELD_IN_PART_FUNC_ERROR,
                            "A BLOB field is not allowed in partition function",
                        ));
                    }
                    _ if rule.method == PartitionMethod::Key => {}
                    ColumnType::Int { .. }
                    | ColumnType::Date
                    | ColumnType::DateTime(_)
                    | ColumnType::Char { .. }
                    | ColumnType::VarChar { .. }
                    | ColumnType::Binary(_)
                    | ColumnType::VarBinary(_) => {}
                    _ => return Err(not_allowed(name)),
                }
            }
            return if columns.is_empty() { Err(unknown_partition_column_error()) } else { Ok(columns) };
        };
        let PartitionExpression { is_column, columns } = analyze_partition_expression(expression)?;
        let (columns, in_seconds): (Vec<String>, Vec<bool>) = columns.into_iter().unzip();
        let found = |name: &String| table.column(name).map(|position| &table.columns[position]);
        let types: Option<Vec<&ColumnDef>> = columns.iter().map(found).collect();
        let Some(types) = types else {
            let missing = columns.iter().find(|name| table.column(name).is_none());
            return Err(SqlError::unknown_column(missing.map_or("", String::as_str), "partition function"));
        };
        // UNIX_TIMESTAMP is allowed only on a TIMESTAMP column, because only then is its result the same in
        // every time zone.
        let is_timestamp = |column: &ColumnDef| matches!(column.ty, ColumnType::Timestamp(_));
        let zoned =
            types.iter().zip(in_seconds).any(|(column, in_seconds)| is_timestamp(column) && !in_seconds);
        if columns.is_empty() || zoned && !is_column {
            let text = "Constant, random or timezone-dependent expressions in (sub)partitioning function are not allowed";
            return Err(SqlError::new(ER_WRONG_EXPR_IN_PARTITION_FUNC_ERROR, text));
        }
        let shared = Arc::new(TableDef { partitioning: None, ..table.clone() });
        let query = with_translate_context(&self.engine.context, self.catalog, |ctx| {
            translate_row_expression(expression, &shared, ctx)
        })?;
        match &types[..] {
            _ if query.columns[0].ty.storage_class() == StorageClass::Integer => Ok(columns),
            [column] if is_column => Err(not_allowed(&column.name)),
            _ => Err(SqlError::new(
                ER_PARTITION_FUNC_NOT_ALLOWED_ERROR,
                "The PARTITION function returns the wrong type",
            )),
        }
    }

    /// Evaluates and normalizes a partition's values, and returns a byte string that sorts in the same order
    /// as the values.
    fn normalize_partition_values(
        &self,
        values: &mut [String],
        types: &[ColumnDef],
        partition: &str,
    ) -> SqlResult<Vec<u8>> {
        if values.len() != types.len() {
            return Err(SqlError::new(
                ER_PARTITION_COLUMN_LIST_ERROR,
                "Inconsistency in usage of column lists for partitioning",
            ));
        }
        let mut key = Vec::new();
        for (value, column) in values.iter_mut().zip(types) {
            if *value == MAXVALUE {
                key.push(u8::MAX);
                continue;
            }
            let evaluated = self.engine.evaluate_default(value, self.catalog)?;
            if column.name.is_empty() && !matches!(evaluated, Value::Int(_) | Value::UInt(_) | Value::Null) {
                let text = format!("VALUES value for partition '{partition}' must have type INT");
                return Err(SqlError::new(ER_VALUES_IS_NOT_INT_TYPE_ERROR, text));
            }
            let wrong = |_| {
                SqlError::new(ER_WRONG_TYPE_COLUMN_VALUE_ERROR, "Partition column values of incorrect type")
            };
            let mut conversion = ColumnConverter {
                strict: true,
                row: 1,
                zone: SqlTimeZone::UTC,
                zero_dates: AllowedZeroDates::ALL,
                warn: &mut |_, _| {},
            };
            let fitting = match evaluated {
                Value::Null => Value::Null,
                other => conversion.convert(other, column).map_err(wrong)?,
            };
            push_key(&fitting, &column.ty, None, &mut key);
            *value = match &fitting {
                Value::Text(written) => quote_string(written),
                Value::Bytes(bytes) => {
                    str::from_utf8(bytes).map_or_else(|_| format!("0x{}", upper_hex(bytes)), quote_string)
                }
                other => other.display().unwrap_or_else(|| "NULL".to_owned()),
            };
        }
        Ok(key)
    }

    /// Returns the partitioning after an ALTER TABLE clause. Clauses that delete rows are handled by
    /// [`DdlExecutor::drop_or_truncate_partitions`].
    pub(super) fn apply_partition_change(
        &self,
        table: &TableDef,
        change: &PartitionChange,
    ) -> SqlResult<Option<Partitioning>> {
        if let PartitionChange::Repartition(new) = change {
            return Ok(Some((**new).clone()));
        }
        let mut new = table.partitioning.clone().ok_or_else(not_partitioned_error)?;
        let counted = matches!(new.rule.method, PartitionMethod::Hash | PartitionMethod::Key);
        match change {
            PartitionChange::Remove => return Ok(None),
            PartitionChange::Repartition(_)
            | PartitionChange::Rebuild
            | PartitionChange::Truncate(_)
            | PartitionChange::Exchange { .. } => {
                return Ok(Some(new));
            }
            PartitionChange::Drop(_) if counted => {
                return Err(wrong_partition_type_error("DROP", "RANGE/LIST"));
            }
            PartitionChange::Drop(names) => {
                let dropped = partition_positions(&new, names, "DROP")?;
                if dropped.len() == new.partitions.len() {
                    return Err(all_partitions_removed_error());
                }
                dropped.iter().rev().for_each(|position| _ = new.partitions.remove(*position));
                return Ok(Some(new));
            }
            PartitionChange::Add(more) => {
                new.partitions.extend(more.iter().cloned());
                new.explicit_names = true;
            }
            PartitionChange::AddCount(_) if !counted => {
                let text =
                    format!("For {} partitions each partition must be defined", new.rule.method.name());
                return Err(SqlError::new(ER_PARTITIONS_MUST_BE_DEFINED_ERROR, text));
            }
            PartitionChange::AddCount(count) => {
                new.partitions.extend(numbered_partitions(new.partitions.len(), *count));
            }
            PartitionChange::Coalesce(_) if !counted => {
                return Err(wrong_partition_type_error("COALESCE", "HASH/KEY"));
            }
            PartitionChange::Coalesce(0) => {
                return Err(SqlError::new(
                    ER_COALESCE_PARTITION_NO_PARTITION,
                    "At least one partition must be coalesced",
                ));
            }
            PartitionChange::Coalesce(count) if *count >= new.partitions.len() => {
                return Err(all_partitions_removed_error());
            }
            PartitionChange::Coalesce(count) => new.partitions.truncate(new.partitions.len() - count),
            PartitionChange::Reorganize(names, into) => {
                self.reorganize_partitions(table, &mut new, names, into)?;
                return Ok(Some(new));
            }
        }
        let count = new.partitions[0].subpartitions.len();
        if new.subpartition_rule.is_some() {
            assign_subpartitions(&mut new.partitions, count)?;
        }
        Ok(Some(new))
    }

    fn reorganize_partitions(
        &self,
        table: &TableDef,
        all: &mut Partitioning,
        names: &[String],
        into: &[Partition],
    ) -> SqlResult<()> {
        let from = partition_positions(all, names, "REORGANIZE")?;
        let (first, end) = (from[0], from[0] + from.len());
        if from.last() != Some(&(end - 1)) {
            let text = "When reorganizing a set of partitions they must be in consecutive order";
            return Err(SqlError::new(ER_CONSECUTIVE_REORG_PARTITIONS, text));
        }
        if matches!(all.rule.method, PartitionMethod::Hash | PartitionMethod::Key) && into.len() != from.len()
        {
            let text =
                "REORGANIZE PARTITION can only be used to reorganize partitions not to change their numbers";
            return Err(SqlError::new(ER_REORG_HASH_ONLY_ON_SAME_NO, text));
        }
        let last = all.partitions.len() == end;
        let limit = all.partitions[end - 1].values.clone();
        all.partitions.splice(first..end, into.iter().cloned());
        if let (PartitionValues::LessThan(mut limit), Some(PartitionValues::LessThan(mut now))) =
            (limit, into.last().map(|last| last.values.clone()))
        {
            let types = comparison_columns(&all.rule, table);
            let limit = self.normalize_partition_values(&mut limit, &types, "")?;
            let now = self.normalize_partition_values(&mut now, &types, "")?;
            if now < limit || now > limit && !last {
                let text = "Reorganize of range partitions cannot change total ranges except for last partition where it can extend the range";
                return Err(SqlError::new(ER_REORG_OUTSIDE_RANGE, text));
            }
        }
        Ok(())
    }

    /// Fails with 1526 if an existing row would have no partition.
    pub(super) fn check_rows_have_partitions(&self, new: &TableDef) -> SqlResult<()> {
        let Some(rule) = &new.partitioning else { return Ok(()) };
        let Some(fits) = any_partition_predicate(rule, new) else { return Ok(()) };
        let mut misfit = None;
        let condition = format!("({fits}) IS NOT TRUE");
        self.for_each_matching_row(
            &Arc::new(new.clone()),
            &condition,
            &rule.unmatched_value_sql(),
            &mut |row| {
                misfit.get_or_insert_with(|| row[1].display().unwrap_or_else(|| "NULL".to_owned()));
                Ok(())
            },
        )?;
        misfit.map_or(Ok(()), |value| Err(SqlError::no_partition(&value)))
    }

    /// Calls `on_row` with the key and the `value` expression of each row that matches `condition`, in a
    /// separate transaction.
    fn for_each_matching_row(
        &self,
        table: &Arc<TableDef>,
        condition: &str,
        value: &str,
        on_row: &mut dyn FnMut(&[Value]) -> SqlResult<()>,
    ) -> SqlResult<()> {
        let mut txn = self.store.begin(self.options.clone());
        txn.begin_statement()?;
        self.engine.slot.lock().txn = Some(txn);
        let result = self.query_matching_rows(table, condition, value, on_row);
        self.engine.slot.lock().txn = None;
        result
    }

    fn query_matching_rows(
        &self,
        table: &Arc<TableDef>,
        condition: &str,
        value: &str,
        on_row: &mut dyn FnMut(&[Value]) -> SqlResult<()>,
    ) -> SqlResult<()> {
        let query = with_translate_context(&self.engine.context, self.catalog, |ctx| {
            translate_filtered_scan(table, TableAccess::Snapshot, condition, value, ctx)
        })?;
        self.engine.query(&query, BindValues::default(), false, on_row)?;
        Ok(())
    }

    /// Returns the keys of the rows that match a condition from [`deleted_rows_condition`].
    pub(super) fn find_matching_rows(&self, table: &TableDef, condition: &str) -> SqlResult<Vec<Key>> {
        let mut keys = Vec::new();
        self.for_each_matching_row(&Arc::new(table.clone()), condition, "NULL", &mut |row| {
            if let Value::Bytes(key) = &row[0] {
                keys.push(Key::copy_from_slice(key));
            }
            Ok(())
        })?;
        Ok(keys)
    }
}

/// For DROP PARTITION and TRUNCATE PARTITION, returns the SQL condition for the rows to delete.
pub(super) fn deleted_rows_condition(
    table: &TableDef,
    change: &PartitionChange,
) -> SqlResult<Option<String>> {
    let (PartitionChange::Drop(names) | PartitionChange::Truncate(names)) = change else { return Ok(None) };
    let partitioning = table.partitioning.as_ref().ok_or_else(not_partitioned_error)?;
    if names.is_empty() {
        return Ok(Some("TRUE".to_owned()));
    }
    predicate_for_names(partitioning, table, names).map(Some)
}

/// Deletes the rows of dropped or truncated partitions. Their AUTO_INCREMENT values stay used.
pub(super) fn delete_partition_rows(
    store: &dyn RowStore,
    txn: &mut dyn StoreTxn,
    table: &TableDef,
    keys: &[Key],
) -> SqlResult<()> {
    if let Some(column) = table.auto_increment_column().filter(|_| !keys.is_empty()) {
        let last = largest_used_value(table, column, txn, ReadMode::Latest)?;
        record_used_value(store, txn, table.id, last)?;
    }
    for key in keys {
        if let Some(row) = txn.get(key, ReadMode::Update)? {
            delete_row(txn, table, key, &decode_row(table, &row)?)?;
        }
    }
    Ok(())
}

/// Returns the columns that partition values are compared with, or one unnamed column for an expression.
fn comparison_columns(rule: &PartitioningFunction, table: &TableDef) -> Vec<ColumnDef> {
    match rule.expression {
        Some(_) => vec![ColumnDef::new("", ColumnType::BIGINT)],
        None => {
            rule.columns.iter().filter_map(|name| Some(table.columns[table.column(name)?].clone())).collect()
        }
    }
}

fn all_partitions_removed_error() -> SqlError {
    SqlError::new(ER_DROP_LAST_PARTITION, "Cannot remove all partitions, use DROP TABLE instead")
}

fn unknown_partition_column_error() -> SqlError {
    SqlError::new(
        ER_FIELD_NOT_FOUND_PART_ERROR,
        "Field in list of fields for partition function not found in table",
    )
}

/// Returns the error for a VALUES clause that does not match the partitioning type.
fn wrong_partition_values_error(values: &PartitionValues, kind: PartitionMethod) -> SqlError {
    let (clause, of) = match values {
        PartitionValues::LessThan(_) => ("LESS THAN", "RANGE"),
        PartitionValues::In(_) => ("IN", "LIST"),
        PartitionValues::Any => {
            let clause = if kind == PartitionMethod::Range { "LESS THAN" } else { "IN" };
            let text = format!(
                "Syntax error: {} PARTITIONING requires definition of VALUES {clause} for each partition",
                kind.name()
            );
            return SqlError::new(ER_PARTITION_REQUIRES_VALUES_ERROR, text);
        }
    };
    SqlError::new(
        ER_PARTITION_WRONG_VALUES_ERROR,
        format!("Only {of} PARTITIONING can use VALUES {clause} in partition definition"),
    )
}

/// Fails with 1503 if a unique key lacks a partitioning column, because duplicates could then land in
/// different partitions.
fn check_unique_keys_include_columns(table: &TableDef, columns: &[String]) -> SqlResult<()> {
    for index in table.indexes.iter().filter(|index| index.unique) {
        let has_no_prefix =
            |(position, _): &(usize, &usize)| index.prefixes.get(*position).copied().flatten().is_none();
        let own: Vec<&usize> =
            index.columns.iter().enumerate().filter(has_no_prefix).map(|(_, column)| column).collect();
        if !columns.iter().all(|name| table.column(name).is_some_and(|column| own.contains(&&column))) {
            let kind = if index.primary { "PRIMARY KEY" } else { "UNIQUE INDEX" };
            let text = format!(
                "A {kind} must include all columns in the table's partitioning function (prefixed columns are not considered)."
            );
            return Err(SqlError::new(ER_UNIQUE_KEY_NEED_ALL_FIELDS_IN_PF, text));
        }
    }
    Ok(())
}
