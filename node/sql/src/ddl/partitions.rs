//! Partitions: what a rule may be, and its changes by ALTER TABLE.

use std::sync::Arc;

use node_sql_catalog::catalog::{ColumnDef, TableDef, TableState};
use node_sql_catalog::convert::Conversion;
use node_sql_catalog::encoding::{decode_row, push_key};
use node_sql_catalog::partitions::{By, MAXVALUE, PARTITIONS_MAX, Partition, Partitioning, Rule, Values};
use node_sql_catalog::plan::{Access, PartitionChange, TableName};
use node_sql_catalog::store::{Key, ReadMode};
use node_sql_frontend::{
    PartitionExpression, numbered_partitions, partition_expression, subpartition, translate_on_row,
    translate_where,
};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::literals::text;
use node_sql_types::temporal::ZeroDates;
use node_sql_types::types::{ColumnType, Storage, Value};
use node_sql_types::zone::Zone;

use super::{Definer, write_table};
use crate::connection::{BindValues, with_translation};
use crate::numbers::{keep, largest};
use crate::rows::delete_row;

/// 1505: there is nothing to manage.
fn not_partitioned() -> SqlError {
    SqlError::new(1505, "Partition management on a not partitioned table is not possible")
}

fn only_on(what: &str, kinds: &str) -> SqlError {
    SqlError::new(
        if kinds == "RANGE/LIST" { 1512 } else { 1509 },
        format!("{what} PARTITION can only be used on {kinds} partitions"),
    )
}

/// Whether rows that are there may have no partition then.
pub(super) fn moves_rows(change: &PartitionChange) -> bool {
    matches!(change, PartitionChange::By(_) | PartitionChange::Reorganize(..))
}

/// The places of partitions.
fn places(all: &Partitioning, names: &[String], what: &str) -> SqlResult<Vec<usize>> {
    let missing = || SqlError::new(1507, format!("Error in list of partitions to {what}"));
    let place = |name: &String| all.partitions.iter().position(|one| one.name.eq_ignore_ascii_case(name));
    let mut found = names.iter().map(place).collect::<Option<Vec<usize>>>().ok_or_else(missing)?;
    found.sort_unstable();
    found.dedup();
    if found.len() == names.len() { Ok(found) } else { Err(missing()) }
}

impl Definer<'_> {
    /// Gives the values of partitions the form in which they are kept, and refuses what MySQL does.
    pub(super) fn settle_partitions(&self, table: &mut TableDef) -> SqlResult<()> {
        let Some(mut all) = table.partitioning.clone() else { return Ok(()) };
        if table.temporary.is_some() {
            return Err(SqlError::new(1562, "Cannot create temporary table with partitions"));
        }
        if !table.foreign_keys.is_empty() {
            let text = "Foreign keys are not yet supported in conjunction with partitioning";
            return Err(SqlError::new(1506, text));
        }
        let mut columns = self.columns_of(&all.rule, table)?;
        let types = compared(&all.rule, table);
        if let Some(within) = &all.within {
            columns.extend(self.columns_of(within, table)?);
        }
        refuse_keys_without(table, &columns)?;
        let count: usize = all.partitions.iter().map(|partition| partition.within.len().max(1)).sum();
        if count > PARTITIONS_MAX {
            let text = "Too many partitions (including subpartitions) were defined";
            return Err(SqlError::new(1499, text));
        }
        let mut names: Vec<String> = Vec::new();
        for name in all.partitions.iter().flat_map(|one| std::iter::once(&one.name).chain(&one.within)) {
            if names.contains(&name.to_lowercase()) {
                return Err(SqlError::new(1517, format!("Duplicate partition name {name}")));
            }
            names.push(name.to_lowercase());
        }
        let kind = all.rule.by;
        let last = all.partitions.len() - 1;
        let mut before: Vec<Vec<u8>> = Vec::new();
        for (place, partition) in all.partitions.iter_mut().enumerate() {
            match (&mut partition.values, kind) {
                (Values::Any, By::Hash | By::Key) => {}
                (Values::Below(limit), By::Range) => {
                    if limit[0] == MAXVALUE && place != last {
                        let text = "MAXVALUE can only be used in last partition definition";
                        return Err(SqlError::new(1481, text));
                    }
                    let key = self.settle_values(limit, &types, &partition.name)?;
                    if limit.iter().any(|value| value == "NULL") {
                        let text = "Not allowed to use NULL value in VALUES LESS THAN";
                        return Err(SqlError::new(1566, text));
                    }
                    if before.last().is_some_and(|before| *before >= key) {
                        let text = "VALUES LESS THAN value must be strictly increasing for each partition";
                        return Err(SqlError::new(1493, text));
                    }
                    before.push(key);
                }
                (Values::In(lists), By::List) => {
                    for list in &mut *lists {
                        let key = self.settle_values(list, &types, &partition.name)?;
                        if before.contains(&key) {
                            let text = "Multiple definition of same constant in list partitioning";
                            return Err(SqlError::new(1495, text));
                        }
                        before.push(key);
                    }
                    if all.rule.expression.is_some() {
                        // MySQL shows it first.
                        lists.sort_by_key(|list| list[0] != "NULL");
                    }
                }
                (values, kind) => return Err(wrong_values(values, kind)),
            }
        }
        table.partitioning = Some(all);
        Ok(())
    }

    /// The columns that tell rows apart, which must be there and of the right types.
    fn columns_of(&self, rule: &Rule, table: &TableDef) -> SqlResult<Vec<String>> {
        let not_allowed = |name: &str| {
            let text = format!("Field '{name}' is of a not allowed type for this type of partitioning");
            SqlError::new(1659, text)
        };
        let Some(expression) = &rule.expression else {
            let columns = rule.names(table);
            for name in &columns {
                let Some(place) = table.column(name) else { return Err(no_such_field()) };
                match &table.columns[place].ty {
                    ty if rule.by == By::Key && ty.is_large() => {
                        return Err(SqlError::new(1502, "A BLOB field is not allowed in partition function"));
                    }
                    _ if rule.by == By::Key => {}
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
            return if columns.is_empty() { Err(no_such_field()) } else { Ok(columns) };
        };
        let PartitionExpression { is_column, columns } = partition_expression(expression)?;
        let (columns, in_seconds): (Vec<String>, Vec<bool>) = columns.into_iter().unzip();
        let found = |name: &String| table.column(name).map(|place| &table.columns[place]);
        let types: Option<Vec<&ColumnDef>> = columns.iter().map(found).collect();
        let Some(types) = types else {
            let missing = columns.iter().find(|name| table.column(name).is_none());
            return Err(SqlError::unknown_column(missing.map_or("", String::as_str), "partition function"));
        };
        // Only UNIX_TIMESTAMP of a TIMESTAMP column has the same value in every time zone.
        let is_timestamp = |column: &ColumnDef| matches!(column.ty, ColumnType::Timestamp(_));
        let zoned =
            types.iter().zip(in_seconds).any(|(column, in_seconds)| is_timestamp(column) && !in_seconds);
        if columns.is_empty() || zoned && !is_column {
            let text = "Constant, random or timezone-dependent expressions in (sub)partitioning function are not allowed";
            return Err(SqlError::new(1486, text));
        }
        let shared = Arc::new(TableDef { partitioning: None, ..table.clone() });
        let query = with_translation(&self.engine.context, self.catalog, |ctx| {
            translate_on_row(expression, &shared, ctx)
        })?;
        match &types[..] {
            _ if query.columns[0].ty.storage() == Storage::Integer => Ok(columns),
            [column] if is_column => Err(not_allowed(&column.name)),
            _ => Err(SqlError::new(1491, "The PARTITION function returns the wrong type")),
        }
    }

    /// Evaluates the values of a partition, and gives a key that sorts as they do.
    fn settle_values(
        &self,
        values: &mut [String],
        types: &[ColumnDef],
        partition: &str,
    ) -> SqlResult<Vec<u8>> {
        if values.len() != types.len() {
            return Err(SqlError::new(1653, "Inconsistency in usage of column lists for partitioning"));
        }
        let mut key = Vec::new();
        for (value, column) in values.iter_mut().zip(types) {
            if *value == MAXVALUE {
                key.push(u8::MAX);
                continue;
            }
            let evaluated = self.engine.evaluate(value, self.catalog)?;
            if column.name.is_empty() && !matches!(evaluated, Value::Int(_) | Value::UInt(_) | Value::Null) {
                let text = format!("VALUES value for partition '{partition}' must have type INT");
                return Err(SqlError::new(1697, text));
            }
            let wrong = |_| SqlError::new(1654, "Partition column values of incorrect type");
            let mut conversion = Conversion {
                strict: true,
                row: 1,
                zone: Zone::UTC,
                zeros: ZeroDates::ALL,
                warn: &mut |_, _| {},
            };
            let fitting = match evaluated {
                Value::Null => Value::Null,
                other => conversion.convert(other, column).map_err(wrong)?,
            };
            push_key(&fitting, &column.ty, None, &mut key);
            *value = match &fitting {
                Value::Text(written) => text(written),
                Value::Bytes(bytes) => text(&String::from_utf8_lossy(bytes)),
                other => other.display().unwrap_or_else(|| "NULL".to_owned()),
            };
        }
        Ok(key)
    }

    /// The partitions after what ALTER TABLE says of them, but for what deletes rows: see [`Definer::empty_partitions`].
    pub(super) fn repartitioned(
        &self,
        table: &TableDef,
        change: &PartitionChange,
    ) -> SqlResult<Option<Partitioning>> {
        if let PartitionChange::By(new) = change {
            return Ok(Some((**new).clone()));
        }
        let mut new = table.partitioning.clone().ok_or_else(not_partitioned)?;
        let counted = matches!(new.rule.by, By::Hash | By::Key);
        match change {
            PartitionChange::Remove => return Ok(None),
            PartitionChange::By(_)
            | PartitionChange::Rebuild
            | PartitionChange::Drop(_)
            | PartitionChange::Truncate(_) => return Ok(Some(new)),
            PartitionChange::Add(more) => {
                new.partitions.extend(more.iter().cloned());
                new.named = true;
            }
            PartitionChange::AddSome(_) if !counted => {
                let text = format!("For {} partitions each partition must be defined", new.rule.by.name());
                return Err(SqlError::new(1492, text));
            }
            PartitionChange::AddSome(count) => {
                new.partitions.extend(numbered_partitions(new.partitions.len(), *count));
            }
            PartitionChange::Coalesce(_) if !counted => return Err(only_on("COALESCE", "HASH/KEY")),
            PartitionChange::Coalesce(0) => {
                return Err(SqlError::new(1515, "At least one partition must be coalesced"));
            }
            PartitionChange::Coalesce(count) if *count >= new.partitions.len() => return Err(all_removed()),
            PartitionChange::Coalesce(count) => new.partitions.truncate(new.partitions.len() - count),
            PartitionChange::Reorganize(names, into) => {
                self.reorganize(table, &mut new, names, into)?;
                return Ok(Some(new));
            }
        }
        let count = new.partitions[0].within.len();
        if new.within.is_some() {
            subpartition(&mut new.partitions, count)?;
        }
        Ok(Some(new))
    }

    /// DROP PARTITION and TRUNCATE PARTITION; nothing else.
    pub(super) fn empty_partitions(&mut self, name: &TableName, change: &PartitionChange) -> SqlResult<()> {
        let now = |definer: &mut Self| definer.table_now(name)?.partitioning.ok_or_else(not_partitioned);
        match change {
            PartitionChange::Drop(names) => {
                let mut new = now(self)?;
                if matches!(new.rule.by, By::Hash | By::Key) {
                    return Err(only_on("DROP", "RANGE/LIST"));
                }
                let gone = places(&new, names, "DROP")?;
                if gone.len() == new.partitions.len() {
                    return Err(all_removed());
                }
                gone.iter().rev().for_each(|place| _ = new.partitions.remove(*place));
                self.delete_partitions(name, names, Some(new))
            }
            PartitionChange::Truncate(names) if names.is_empty() => {
                let all: Vec<String> = now(self)?.partitions.into_iter().map(|one| one.name).collect();
                self.delete_partitions(name, &all, None)
            }
            PartitionChange::Truncate(names) => self.delete_partitions(name, names, None),
            _ => Ok(()),
        }
    }

    fn reorganize(
        &self,
        table: &TableDef,
        all: &mut Partitioning,
        names: &[String],
        into: &[Partition],
    ) -> SqlResult<()> {
        let from = places(all, names, "REORGANIZE")?;
        let (first, end) = (from[0], from[0] + from.len());
        if from.last() != Some(&(end - 1)) {
            let text = "When reorganizing a set of partitions they must be in consecutive order";
            return Err(SqlError::new(1519, text));
        }
        if matches!(all.rule.by, By::Hash | By::Key) && into.len() != from.len() {
            let text =
                "REORGANIZE PARTITION can only be used to reorganize partitions not to change their numbers";
            return Err(SqlError::new(1510, text));
        }
        let last = all.partitions.len() == end;
        let limit = all.partitions[end - 1].values.clone();
        all.partitions.splice(first..end, into.iter().cloned());
        if let (Values::Below(mut limit), Some(Values::Below(mut now))) =
            (limit, into.last().map(|last| last.values.clone()))
        {
            let types = compared(&all.rule, table);
            let limit = self.settle_values(&mut limit, &types, "")?;
            let now = self.settle_values(&mut now, &types, "")?;
            if now < limit || now > limit && !last {
                let text = "Reorganize of range partitions cannot change total ranges except for last partition where it can extend the range";
                return Err(SqlError::new(1520, text));
            }
        }
        Ok(())
    }

    /// 1526 if a row would have no partition.
    pub(super) fn refuse_misfits(&self, new: &TableDef) -> SqlResult<()> {
        let Some(rule) = &new.partitioning else { return Ok(()) };
        let Some(fits) = rule.condition_of_all(new) else { return Ok(()) };
        let mut misfit = None;
        let condition = format!("({fits}) IS NOT TRUE");
        self.each_where(&Arc::new(new.clone()), &condition, &rule.value(), &mut |row| {
            misfit.get_or_insert_with(|| row[1].display().unwrap_or_else(|| "NULL".to_owned()));
            Ok(())
        })?;
        misfit.map_or(Ok(()), |value| Err(SqlError::no_partition(&value)))
    }

    /// Reads the keys of the rows that fulfil a condition, and a value of each, in a transaction that stays open.
    fn each_where(
        &self,
        table: &Arc<TableDef>,
        condition: &str,
        value: &str,
        each: &mut dyn FnMut(&[Value]) -> SqlResult<()>,
    ) -> SqlResult<()> {
        let mut txn = self.store.begin(self.options.clone());
        txn.begin_statement()?;
        self.engine.slot.lock().txn = Some(txn);
        let result = self.read_where(table, condition, value, each);
        self.engine.slot.lock().txn = None;
        result
    }

    fn read_where(
        &self,
        table: &Arc<TableDef>,
        condition: &str,
        value: &str,
        each: &mut dyn FnMut(&[Value]) -> SqlResult<()>,
    ) -> SqlResult<()> {
        let query = with_translation(&self.engine.context, self.catalog, |ctx| {
            translate_where(table, Access::Snapshot, condition, value, ctx)
        })?;
        self.engine.query(&query, BindValues::default(), false, each)?;
        Ok(())
    }

    /// Deletes the rows of partitions, and gives the table its new rule, in one transaction.
    fn delete_partitions(
        &mut self,
        name: &TableName,
        names: &[String],
        new: Option<Partitioning>,
    ) -> SqlResult<()> {
        self.freeze(name)?;
        let deleted = self.transaction(|definer, txn| {
            let mut table = definer.lock_table(txn, name)?;
            definer.end_long_change(txn, &table)?;
            table.state = TableState::Public;
            let old = table.partitioning.clone().ok_or_else(not_partitioned)?;
            let condition = old.condition_of(&table, names)?;
            let mut keys = Vec::new();
            definer.each_where(&Arc::new(table.clone()), &condition, "NULL", &mut |row| {
                if let Value::Bytes(key) = &row[0] {
                    keys.push(Key::copy_from_slice(key));
                }
                Ok(())
            })?;
            if let Some(column) = table.auto_increment_column() {
                let last = largest(&table, column, txn, ReadMode::Present)?;
                keep(txn, table.id, last)?;
            }
            for key in keys {
                if let Some(row) = txn.get(&key, ReadMode::Update)? {
                    delete_row(txn, &table, &key, &decode_row(&table, &row)?)?;
                }
            }
            if let Some(new) = &new {
                table.partitioning = Some(new.clone());
            }
            table.version += 1;
            write_table(txn, &table)
        });
        deleted.inspect_err(|_| self.cancel_long_change(name))
    }
}

/// What the values of partitions are compared with: columns, or one without a name for an expression.
fn compared(rule: &Rule, table: &TableDef) -> Vec<ColumnDef> {
    match rule.expression {
        Some(_) => vec![ColumnDef::new("", ColumnType::BIGINT)],
        None => {
            rule.columns.iter().filter_map(|name| Some(table.columns[table.column(name)?].clone())).collect()
        }
    }
}

fn all_removed() -> SqlError {
    SqlError::new(1508, "Cannot remove all partitions, use DROP TABLE instead")
}

fn no_such_field() -> SqlError {
    SqlError::new(1488, "Field in list of fields for partition function not found in table")
}

/// VALUES of another kind than the rule has.
fn wrong_values(values: &Values, kind: By) -> SqlError {
    let (clause, of) = match values {
        Values::Below(_) => ("LESS THAN", "RANGE"),
        Values::In(_) => ("IN", "LIST"),
        Values::Any => {
            let clause = if kind == By::Range { "LESS THAN" } else { "IN" };
            let text = format!(
                "Syntax error: {} PARTITIONING requires definition of VALUES {clause} for each partition",
                kind.name()
            );
            return SqlError::new(1479, text);
        }
    };
    SqlError::new(1480, format!("Only {of} PARTITIONING can use VALUES {clause} in partition definition"))
}

/// 1503: a row with the same key may be in another partition.
fn refuse_keys_without(table: &TableDef, columns: &[String]) -> SqlResult<()> {
    for index in table.indexes.iter().filter(|index| index.unique) {
        let whole = |(place, _): &(usize, &usize)| index.prefixes.get(*place).copied().flatten().is_none();
        let own: Vec<&usize> =
            index.columns.iter().enumerate().filter(whole).map(|(_, column)| column).collect();
        if !columns.iter().all(|name| table.column(name).is_some_and(|column| own.contains(&&column))) {
            let kind = if index.primary { "PRIMARY KEY" } else { "UNIQUE INDEX" };
            let text = format!(
                "A {kind} must include all columns in the table's partitioning function (prefixed columns are not considered)."
            );
            return Err(SqlError::new(1503, text));
        }
    }
    Ok(())
}
