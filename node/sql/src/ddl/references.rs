//! What definitions say of each other's tables and columns: foreign keys follow a new name, and what they, generated
//! columns and checks need is not taken from them.

use node_sql_catalog::catalog::{ForeignKey, IndexDef, TableDef, check_length, places};
use node_sql_catalog::catalog_rows::{all_tables_range, decode, scan_all, table_key};
use node_sql_catalog::encoding::{ROW_INDEX, decode_row, index_range};
use node_sql_catalog::partitions::Partitioning;
use node_sql_catalog::plan::TableName;
use node_sql_catalog::store::{ReadMode, StoreTxn};
use node_sql_frontend::columns_of_expression;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::ColumnType;

use super::{Definer, write_table};
use crate::foreign::{has_parent, index_of, no_parent};

/// Names of columns before and after a change of their table.
struct Renamed<'t> {
    old: &'t TableDef,
    new: &'t TableDef,
}

impl Renamed<'_> {
    /// What a column is called now; `None` if it is gone.
    fn column(&self, name: &str) -> Option<String> {
        let before = &self.old.columns[self.old.column(name)?];
        Some(self.new.columns.iter().find(|column| column.id == before.id)?.name.clone())
    }

    /// Gives a foreign key's columns, on one of its sides, their new names.
    fn follow(&self, columns: &mut [String], refusal: impl Fn(&str) -> SqlError) -> SqlResult<()> {
        for column in columns {
            match self.column(column) {
                Some(name) => *column = name,
                // It was missing before: made while nobody looked at foreign keys.
                None if self.old.column(column).is_none() => {}
                None => return Err(refusal(column)),
            }
        }
        Ok(())
    }

    /// The index that served a foreign key's columns, if nothing serves them now.
    fn lost_index(&self, before: &[String], now: &[String]) -> Option<&IndexDef> {
        let lost = index_of(self.new, &places(self.new, now)).is_none();
        lost.then(|| index_of(self.old, &places(self.old, before))).flatten()
    }
}

impl Renamed<'_> {
    /// Generated columns and checks name columns in their text, which does not follow a change.
    fn refuse_moved(&self) -> SqlResult<()> {
        let moved = |text: &str| {
            let gone = |column: &String| {
                self.old.column(column).is_some()
                    && !self.column(column).is_some_and(|now| now.eq_ignore_ascii_case(column))
            };
            Ok::<_, SqlError>(columns_of_expression(text)?.into_iter().find(gone))
        };
        for column in &self.new.columns {
            let before = self.old.columns.iter().find(|before| before.id == column.id);
            let Some(by) = before.and_then(|before| before.generated.as_ref()) else { continue };
            if column.generated.as_ref() != Some(by) {
                continue;
            }
            if let Some(gone) = moved(&by.expression)? {
                return Err(match column.of_index() {
                    None => {
                        SqlError::new(3108, format!("Column '{gone}' has a generated column dependency."))
                    }
                    Some(_) => SqlError::new(
                        3837,
                        format!(
                            "Column '{gone}' has a functional index dependency and cannot be dropped or renamed."
                        ),
                    ),
                });
            }
        }
        for check in self.new.checks.iter().filter(|check| self.old.checks.contains(check)) {
            if let Some(gone) = moved(&check.expression)? {
                let text = format!(
                    "Check constraint '{}' uses column '{gone}', hence column cannot be dropped or renamed.",
                    check.name
                );
                return Err(SqlError::new(3959, text));
            }
        }
        Ok(())
    }
}

fn names(key: &ForeignKey, table: &TableDef) -> bool {
    key.parent_database == table.database && key.parent_table == table.name
}

fn needed_index(index: &IndexDef) -> SqlError {
    let text = format!("Cannot drop index '{}': needed in a foreign key constraint", index.name);
    SqlError::new(1553, text)
}

/// What the columns of a foreign key have in common on both sides.
fn compatible(one: &ColumnType, other: &ColumnType) -> bool {
    use ColumnType as T;
    match (one, other) {
        (T::Int { kind, unsigned, .. }, T::Int { kind: other, unsigned: sign, .. }) => {
            (kind, unsigned) == (other, sign)
        }
        (T::Char { collation, .. } | T::VarChar { collation, .. }, T::Char { .. } | T::VarChar { .. }) => {
            other.collation() == Some(*collation)
        }
        (T::Binary(_) | T::VarBinary(_), T::Binary(_) | T::VarBinary(_))
        | (T::DateTime(_) | T::Timestamp(_), T::DateTime(_) | T::Timestamp(_)) => true,
        _ => std::mem::discriminant(one) == std::mem::discriminant(other),
    }
}

/// 3780 for columns of unlike types.
fn check_types(child: &TableDef, key: &ForeignKey, parent: &TableDef) -> SqlResult<()> {
    for (column, referenced) in key.columns.iter().zip(&key.parent_columns) {
        let (Some(own), Some(other)) = (child.column(column), parent.column(referenced)) else { continue };
        if !compatible(&child.columns[own].ty, &parent.columns[other].ty) {
            let text = format!(
                "Referencing column '{column}' and referenced column '{referenced}' in foreign key constraint '{}' are incompatible.",
                key.name
            );
            return Err(SqlError::new(3780, text));
        }
    }
    Ok(())
}

/// What a foreign key may be, as far as its own table tells.
fn check_key(table: &TableDef, key: &ForeignKey) -> SqlResult<()> {
    if key.columns.len() != key.parent_columns.len() {
        let generated = key.name.starts_with(&format!("{}_ibfk_", table.name));
        let name = if generated { "foreign key without name" } else { &key.name };
        let text = format!(
            "Incorrect foreign key definition for '{name}': Key reference and table reference don't match"
        );
        return Err(SqlError::new(1239, text));
    }
    for name in &key.columns {
        let Some(place) = table.column(name) else {
            return Err(SqlError::unknown_key_column(name));
        };
        let column = &table.columns[place];
        let clauses = [("DELETE", &key.on_delete), ("UPDATE", &key.on_update)];
        if let Some(generated) = &column.generated {
            if !generated.stored {
                let text = format!(
                    "Foreign key '{}' uses virtual column '{name}' which is not supported.",
                    key.name
                );
                return Err(SqlError::new(3733, text));
            }
            let sets = |(event, action): &(&str, &String)| {
                *action == "SET NULL" || *event == "UPDATE" && *action == "CASCADE"
            };
            if let Some((event, action)) = clauses.into_iter().find(sets) {
                let text = format!(
                    "Cannot define foreign key with ON {event} {action} clause on a generated column."
                );
                return Err(SqlError::new(3104, text));
            }
        }
    }
    check_nullable(table, key)
}

/// 1830 for a column that SET NULL is to change, and cannot.
fn check_nullable(table: &TableDef, key: &ForeignKey) -> SqlResult<()> {
    let sets = [&key.on_delete, &key.on_update].into_iter().any(|action| action == "SET NULL");
    let fixed = |name: &&String| table.column(name).is_some_and(|place| !table.columns[place].nullable);
    match key.columns.iter().find(fixed).filter(|_| sets) {
        Some(name) => {
            let text = format!(
                "Column '{name}' cannot be NOT NULL: needed in a foreign key constraint '{}' SET NULL",
                key.name
            );
            Err(SqlError::new(1830, text))
        }
        None => Ok(()),
    }
}

/// Nothing but its own statements changes what is stored of a row.
pub(super) fn check_cascades(table: &TableDef, key: &ForeignKey) -> SqlResult<()> {
    if ![&key.on_delete, &key.on_update].iter().any(|way| ["CASCADE", "SET NULL"].contains(&way.as_str())) {
        return Ok(());
    }
    for generated in table.columns.iter().filter_map(|column| column.generated.as_ref()) {
        let columns = columns_of_expression(&generated.expression)?;
        let of_key = |column: &String| key.columns.iter().any(|own| own.eq_ignore_ascii_case(column));
        if generated.stored && columns.iter().any(of_key) {
            return Err(SqlError::no_foreign_key());
        }
    }
    Ok(())
}

impl Definer<'_> {
    /// The table that a foreign key names, if it is another one; refuses a key that cannot name it. Nobody looks for it while
    /// `foreign_key_checks` are off.
    pub(super) fn parent_of(
        &mut self,
        txn: &mut dyn StoreTxn,
        table: &TableDef,
        key: &ForeignKey,
    ) -> SqlResult<Option<TableDef>> {
        check_key(table, key)?;
        check_cascades(table, key)?;
        let own = key.parent_database == table.database && key.parent_table == table.name;
        let row = match own {
            true => None,
            false => txn.lock(&table_key(&key.parent_database, &key.parent_table), self.wait)?,
        };
        let other: Option<TableDef> = row.map(|row| decode(&row)).transpose()?;
        let parent = match &other {
            Some(parent) => parent,
            None if own => table,
            None if !self.foreign_keys => return Ok(None),
            None => {
                let text = format!("Failed to open the referenced table '{}'", key.parent_table);
                return Err(SqlError::new(1824, text));
            }
        };
        let failed = |code, what: String| {
            let text = format!(
                "Failed to add the foreign key constraint. Missing {what} for constraint '{}' in the referenced table '{}'",
                key.name, parent.name
            );
            Err(SqlError::new(code, text))
        };
        if let Some(missing) = key.parent_columns.iter().find(|column| parent.column(column).is_none()) {
            return failed(3734, format!("column '{missing}'"));
        }
        check_types(table, key, parent)?;
        if self.foreign_keys && index_of(parent, &places(parent, &key.parent_columns)).is_none() {
            return failed(1822, "index".to_owned());
        }
        Ok(other)
    }

    /// Where foreign keys do not count, the columns of both tables may be changed one after the other.
    fn check_changed_types(&self, child: &TableDef, key: &ForeignKey, parent: &TableDef) -> SqlResult<()> {
        if self.foreign_keys { check_types(child, key, parent) } else { Ok(()) }
    }

    /// Makes a table's own definition right after a change of it.
    pub(super) fn keep_own_references(&self, old: &TableDef, new: &mut TableDef) -> SqlResult<()> {
        for check in &mut new.checks {
            follow_table(&mut check.name, "chk", &old.name, &new.name)?;
        }
        let mut keys = new.foreign_keys.clone();
        let renamed = Renamed { old, new };
        for key in &mut keys {
            let (name, before) = (key.name.clone(), key.clone());
            let needed = |column: &str| {
                let text =
                    format!("Cannot drop column '{column}': needed in a foreign key constraint '{name}'");
                SqlError::new(1828, text)
            };
            renamed.follow(&mut key.columns, needed)?;
            let mut lost = renamed.lost_index(&before.columns, &key.columns);
            if names(key, old) {
                renamed.follow(&mut key.parent_columns, needed)?;
                key.parent_database.clone_from(&new.database);
                key.parent_table.clone_from(&new.name);
                lost = lost.or(renamed.lost_index(&before.parent_columns, &key.parent_columns));
            }
            if let Some(index) = lost {
                return Err(needed_index(index));
            }
            follow_table(&mut key.name, "ibfk", &old.name, &new.name)?;
        }
        renamed.refuse_moved()?;
        let stays = |column: &str| renamed.column(column).is_some_and(|now| now.eq_ignore_ascii_case(column));
        if let Some(partitioning) = &old.partitioning
            && new.partitioning.is_some()
            && let Some(column) = partitioned_by(partitioning, old)?.iter().find(|column| !stays(column))
        {
            let text = format!(
                "Column '{column}' has a partitioning function dependency and cannot be dropped or renamed."
            );
            return Err(SqlError::new(3855, text));
        }
        new.foreign_keys = keys;
        for key in &new.foreign_keys {
            check_nullable(new, key)?;
            let parent = self.catalog.table(&key.parent_database, &key.parent_table)?;
            let own = names(key, new);
            if let Some(parent) = parent.as_deref().filter(|_| !own).or(own.then_some(&*new)) {
                self.check_changed_types(new, key, parent)?;
            }
        }
        self.settle_partitions(new)
    }

    /// Makes the foreign keys of other tables right after a change of a table, which is locked: so none is being added.
    pub(super) fn keep_children(
        &self,
        txn: &mut dyn StoreTxn,
        old: &TableDef,
        new: &TableDef,
    ) -> SqlResult<()> {
        // A RENAME of several tables may have made children that the catalog does not know of yet.
        let renamed = (&old.database, &old.name) != (&new.database, &new.name);
        if old.temporary.is_some() || !renamed && self.catalog.children(old)?.is_empty() {
            return Ok(());
        }
        for (_, row) in scan_all(txn, &all_tables_range(), ReadMode::Present)? {
            let mut child: TableDef = decode(&row)?;
            if child.id == old.id
                || child.id == new.id
                || !child.foreign_keys.iter().any(|key| names(key, old))
            {
                continue;
            }
            let renamed = Renamed { old, new };
            let (before, name) = (child.foreign_keys.clone(), child.name.clone());
            let unchanged = child.clone();
            for key in child.foreign_keys.iter_mut().filter(|key| names(key, old)) {
                let (constraint, columns) = (key.name.clone(), key.parent_columns.clone());
                renamed.follow(&mut key.parent_columns, |column| {
                    let text = format!(
                        "Cannot drop column '{column}': needed in a foreign key constraint '{constraint}' of table '{name}'"
                    );
                    SqlError::new(1829, text)
                })?;
                if let Some(index) = renamed.lost_index(&columns, &key.parent_columns) {
                    return Err(needed_index(index));
                }
                self.check_changed_types(&unchanged, key, new)?;
                key.parent_database.clone_from(&new.database);
                key.parent_table.clone_from(&new.name);
            }
            if child.foreign_keys != before {
                child.version += 1;
                write_table(txn, &child)?;
            }
        }
        Ok(())
    }

    /// Looks for the parents of the rows of a table that is to get a foreign key. Nobody else writes either table until its
    /// long change ends; the parent is then among `kept`.
    pub(super) fn check_rows_of(
        &mut self,
        table: &TableDef,
        key: &ForeignKey,
        kept: &mut Vec<TableName>,
    ) -> SqlResult<()> {
        let missing = || no_parent(table, key);
        let name = TableName { database: key.parent_database.clone(), table: key.parent_table.clone() };
        let parent = if names(key, table) {
            table.clone()
        } else if kept.contains(&name) {
            self.table_now(&name)?
        } else {
            if self.table_now(&name)?.is_outdated() {
                self.store_anew(&name)?;
            }
            let parent = self.freeze(&name)?;
            kept.push(name);
            parent
        };
        let index = index_of(&parent, &places(&parent, &key.parent_columns)).ok_or_else(missing)?;
        let columns = places(table, &key.columns);
        let (mut rest, mut batch) = (index_range(table.id, ROW_INDEX), 16);
        while let Some(rows) = self.some_rows(&mut rest, &mut batch)? {
            self.transaction(|_, txn| {
                for (_, row) in &rows {
                    let row = decode_row(table, row)?;
                    let values: Vec<_> = columns.iter().map(|column| row[*column].clone()).collect();
                    let orphan = !values.iter().any(|value| value.is_null())
                        && !has_parent(txn, &parent, index, &values, ReadMode::Present)?;
                    if orphan {
                        return Err(missing());
                    }
                }
                Ok(())
            })?;
        }
        Ok(())
    }
}

/// A constraint's name that nobody has given follows its table's; 1059 if it is too long then.
fn follow_table(name: &mut String, kind: &str, old: &str, new: &str) -> SqlResult<()> {
    if old != new
        && let Some(number) = name.strip_prefix(&format!("{old}_{kind}_"))
    {
        *name = format!("{new}_{kind}_{number}");
        check_length(name)?;
    }
    Ok(())
}

/// The columns that partitions look at.
fn partitioned_by(partitioning: &Partitioning, table: &TableDef) -> SqlResult<Vec<String>> {
    let mut all = Vec::new();
    for rule in std::iter::once(&partitioning.rule).chain(&partitioning.within) {
        all.extend(match &rule.expression {
            Some(expression) => columns_of_expression(expression)?,
            None => rule.names(table),
        });
    }
    Ok(all)
}
