//! Compares a table rebuild with MySQL's. A rebuild that MySQL might do differently logs its rows.
//!
//! InnoDB numbers the rows for a new AUTO_INCREMENT column in the order of its clustered index.

use node_sql_frontend::type_class;
use node_sql_types::schema::{ColumnDef, ColumnDefault};
use node_sql_types::types::{ColumnType, Value};
use node_tables::definition::{IndexDef, TableDef};

use super::charset_differences::converts_as_in_mysql;
use crate::binary_log::CopiedRows;

/// Returns the indexes that InnoDB may cluster the table by. It takes the first in an order that depends on the
/// table's history.
pub(super) fn clustering_candidates(table: &TableDef) -> Vec<&IndexDef> {
    if let Some(primary) = table.primary() {
        return vec![primary];
    }
    let is_stored_and_not_null = |column: &ColumnDef| !column.nullable && !column.is_virtual();
    let can_cluster = |index: &&IndexDef| {
        index.unique
            && index.prefixes.iter().all(Option::is_none)
            && index.columns.iter().all(|column| is_stored_and_not_null(&table.columns[*column]))
    };
    table.indexes.iter().filter(can_cluster).collect()
}

/// Returns the secondary index in whose order the rows of `old` must be read, if there is one.
pub(super) fn numbering_index<'t>(old: &'t TableDef, new: &TableDef) -> Option<&'t IndexDef> {
    let numbered = &new.columns[new.auto_increment_column()?];
    let is_new = !old.columns.iter().any(|column| column.id == numbered.id && column.auto_increment);
    clustering_candidates(old).first().copied().filter(|index| is_new && !index.primary)
}

/// Decides from the copied values whether MySQL's rebuild gives the same rows.
pub(super) struct RebuildComparison<'t> {
    old: &'t TableDef,
    new: &'t TableDef,
    /// The old position of each new column.
    sources: &'t [Option<usize>],
    is_strict: bool,
    /// If the statement adds an AUTO_INCREMENT column, the indexes by which MySQL may number the rows.
    numbered_by: Option<Vec<&'t IndexDef>>,
    rows: usize,
    has_same_values: bool,
    has_same_key_order: bool,
}

impl<'t> RebuildComparison<'t> {
    pub(super) fn new(
        old: &'t TableDef,
        new: &'t TableDef,
        sources: &'t [Option<usize>],
        is_strict: bool,
    ) -> Self {
        let numbers_rows = new.auto_increment_column().is_some_and(|at| sources[at].is_none());
        let numbered_by = numbers_rows.then(|| clustering_candidates(old));
        Self {
            old,
            new,
            sources,
            is_strict,
            numbered_by,
            rows: 0,
            has_same_values: true,
            has_same_key_order: true,
        }
    }

    /// `has_warnings` says that some value of the row did not fit.
    pub(super) fn add_row(&mut self, old_row: &[Value], new_row: &[Value], has_warnings: bool) {
        self.rows += 1;
        let mut cells = self.new.columns.iter().zip(self.sources).zip(new_row);
        self.has_same_values = self.has_same_values
            && cells.all(|((column, source), value)| {
                let before = source.map(|at| (&self.old.columns[at], &old_row[at]));
                self.is_cell_repeatable(before, (column, value), has_warnings)
            });
        let mut key_columns = self.numbered_by.iter().flatten().flat_map(|index| &index.columns);
        self.has_same_key_order &= key_columns.all(|at| sorts_as_in_mysql(self.old, *at, &old_row[*at]));
    }

    fn is_cell_repeatable(
        &self,
        before: Option<(&ColumnDef, &Value)>,
        (column, value): (&ColumnDef, &Value),
        has_warnings: bool,
    ) -> bool {
        let Some((before, old_value)) = before else {
            let is_computed =
                column.generated.is_some() || matches!(column.default, Some(ColumnDefault::Expression(_)));
            return !(has_warnings && (is_computed || column.auto_increment));
        };
        if let Some(by) = &column.generated {
            // MySQL computes an unchanged stored column again only with some of its algorithms.
            return old_value == value || !(has_warnings || by.stored && before == column);
        }
        if column.auto_increment
            && !before.auto_increment
            && (old_value.is_null() || old_value.text() != value.text())
        {
            // MySQL reserves the numbers for NULL and zero in growing batches.
            return false;
        }
        if old_value.is_null() {
            return value.is_null() || has_mysql_implicit_default(&column.ty, has_warnings);
        }
        let (old, new) = ((&before.ty, old_value), (&column.ty, value));
        match (&before.ty, &column.ty) {
            _ if old == new => true,
            _ if has_different_charset_mapping(old, new) => false,
            (ColumnType::VarChar { .. } | ColumnType::Text { .. }, ColumnType::VarChar { .. }) => {
                // In strict mode, MySQL refuses to cut even trailing spaces.
                old_value == value || !self.is_strict && old_value.text().starts_with(&*value.text())
            }
            (ColumnType::VarChar { .. } | ColumnType::Text { .. }, ColumnType::Text { .. }) => {
                old_value == value
            }
            // Both servers round these numbers, and limit them to the new range.
            (
                ColumnType::Int { .. } | ColumnType::Decimal { .. },
                ColumnType::Int { .. } | ColumnType::Decimal { .. },
            ) => true,
            // MySQL replaces some other values that do not fit with others than Borealis does.
            _ => (!has_warnings || old_value == value) && is_conversion_repeatable(old, new),
        }
    }

    pub(super) fn verdict(&self) -> CopiedRows {
        let Some(keys) = self.numbered_by.as_deref().filter(|_| self.has_same_values) else {
            return if self.has_same_values { CopiedRows::Repeatable } else { CopiedRows::Unrepeatable };
        };
        let old = self.old;
        match keys {
            // InnoDB may continue the counter of an earlier column.
            _ if old.auto_increment.is_some() || old.auto_increment_column().is_some() => {
                CopiedRows::Unrepeatable
            }
            _ if self.rows <= 1 => CopiedRows::Repeatable,
            // InnoDB reads one partition after another, and other engines read the rows as they are stored.
            _ if old.partitioning.is_some() || old.has_other_engine => CopiedRows::Unrepeatable,
            [] => CopiedRows::NumberedInInsertOrder,
            [key]
                if self.has_same_key_order
                    && !key.descending.contains(&true)
                    && old.has_current_sort_order(key) =>
            {
                CopiedRows::Repeatable
            }
            _ => CopiedRows::Unrepeatable,
        }
    }
}

/// Returns whether MySQL replaces a NULL with the same value. Without a warning, a TIMESTAMP has got the statement's
/// time.
fn has_mysql_implicit_default(ty: &ColumnType, has_warnings: bool) -> bool {
    match ty {
        ColumnType::Timestamp(_) => !has_warnings,
        ColumnType::Enum { .. } | ColumnType::Json | ColumnType::Geometry { .. } => false,
        _ => true,
    }
}

/// Returns whether a string changes its character set, and MySQL maps one of its characters differently.
fn has_different_charset_mapping(
    (old, before): (&ColumnType, &Value),
    (new, after): (&ColumnType, &Value),
) -> bool {
    let [from, to] = [old, new].map(|ty| ty.collation().map(|collation| collation.info().charset));
    from.zip(to).is_some_and(|(from, to)| {
        from != to && !(converts_as_in_mysql(from, &before.text()) && converts_as_in_mysql(to, &after.text()))
    })
}

/// Returns whether MySQL converts a value that fits its new type in the same way.
fn is_conversion_repeatable(
    (old, before): (&ColumnType, &Value),
    (new, after): (&ColumnType, &Value),
) -> bool {
    use ColumnType::{Binary, Bit, Char, Decimal, Double, Enum, Float, Int, Set, VarChar, Year};
    // MySQL has its own rules for a sign, a fraction or a short number that becomes a BIT or a YEAR.
    let whole_number = || {
        let text = before.text();
        let digits = text.split_once('.').filter(|(_, rest)| rest.bytes().all(|digit| digit == b'0'));
        digits.map_or(&*text, |(whole, _)| whole).parse::<u32>().ok()
    };
    match (old, new) {
        // MySQL may change only the definition in these two cases. It then keeps the spaces, or the unrounded number.
        (Char { length, collation }, Binary(bytes)) if length * collation.max_char_bytes() == *bytes => {
            !matches!(after, Value::Bytes(padded) if padded.ends_with(&[0]))
        }
        (Float { .. }, Float { .. }) | (Double { .. }, Double { .. }) => before == after,
        (
            Int { .. } | Bit(_) | Year,
            Int { .. } | Decimal { .. } | Bit(_) | Year | Char { .. } | VarChar { .. },
        ) => true,
        (Bit(_) | Year, _) | (ColumnType::Json, Bit(_) | Year) => false,
        (_, Bit(_)) => whole_number().is_some(),
        (_, Year) => whole_number().is_some_and(|number| number > 1900),
        (Float { .. } | Double { .. }, _) if type_class(new).is_number() => true,
        (Float { .. } | Double { .. }, Enum { .. } | Set { .. }) => {
            whole_number().is_some_and(|it| it < 100_000)
        }
        // MySQL switches to an exponent for a number that exceeds the type's display width.
        (Float { .. } | Double { .. }, _) => {
            !type_class(new).is_temporal()
                && after.text().len() < if matches!(old, Float { .. }) { 12 } else { 22 }
        }
        (_, Enum { .. } | Set { .. }) => !type_class(old).is_temporal(),
        _ => true,
    }
}

/// Returns whether a key's value has the same place among all such values in MySQL.
fn sorts_as_in_mysql(table: &TableDef, column: usize, value: &Value) -> bool {
    let ty = &table.columns[column].ty;
    let Some(collation) = ty.collation() else { return true };
    match collation.name() {
        _ if matches!(ty, ColumnType::Enum { .. } | ColumnType::Set { .. }) => false,
        _ if collation.has_unicode_weights() && table.has_legacy_weights() => false,
        "utf8mb4_0900_ai_ci" | "utf8mb4_0900_bin" => true,
        // The older collations pad with spaces, which MySQL sorts after a control character such as a tab.
        name => {
            (["_bin", "_general_ci"].iter().any(|end| name.starts_with("utf8") && name.ends_with(end))
                || name == "utf8mb4_unicode_ci")
                && value.text().bytes().all(|byte| byte == b' ' || byte.is_ascii_graphic())
        }
    }
}
