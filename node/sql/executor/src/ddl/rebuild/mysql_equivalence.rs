//! Compares a table rebuild with MySQL's. A rebuild that MySQL might do differently logs its rows.
//!
//! InnoDB numbers the rows for a new AUTO_INCREMENT column in the order of its clustered index.

use node_sql_frontend::type_class;
use node_sql_types::schema::ColumnDef;
use node_sql_types::types::{ColumnType, Value};
use node_tables::definition::{IndexDef, TableDef};

/// Returns the indexes that InnoDB may cluster the table by. It takes the first in an order that depends on the
/// table's history.
fn clustering_candidates(table: &TableDef) -> Vec<&IndexDef> {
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

/// Returns whether MySQL numbers the rows and converts the values that fit as Borealis does. `sources` has the old
/// position of each new column.
pub(super) fn is_rebuild_repeatable(old: &TableDef, new: &TableDef, sources: &[Option<usize>]) -> bool {
    new.columns.iter().zip(sources).all(|(column, source)| match source {
        Some(position) => is_conversion_repeatable(&old.columns[*position].ty, &column.ty),
        None => !column.auto_increment || is_numbering_repeatable(old),
    })
}

/// Returns whether the stored generated columns with an unchanged definition have kept their values. MySQL computes
/// them again only with some of its algorithms. Strings must have kept their trailing spaces too, which MySQL
/// refuses to cut in strict mode.
pub(super) fn keeps_stored_values(
    (old, old_row): (&TableDef, &[Value]),
    (new, new_row): (&TableDef, &[Value]),
    sources: &[Option<usize>],
) -> bool {
    new.columns.iter().zip(sources).zip(new_row).all(|((column, source), value)| {
        let is_stored = column.generated.as_ref().is_some_and(|by| by.stored);
        let is_varchar =
            |column: &ColumnDef| matches!(column.ty, ColumnType::VarChar { .. } | ColumnType::Text { .. });
        source.is_none_or(|at| {
            let before = &old.columns[at];
            old_row[at] == *value
                || !(is_stored && before == column || is_varchar(before) && is_varchar(column))
        })
    })
}

/// MySQL has its own rule for each other type that becomes or replaces a BIT or a YEAR, and for a value that is not a
/// string and becomes an ENUM or a SET. It also formats floating-point numbers differently.
fn is_conversion_repeatable(old: &ColumnType, new: &ColumnType) -> bool {
    use ColumnType::{Bit, Enum, Set, Year};
    match (old, new) {
        (Bit(_), Bit(_)) | (Year, Year) => true,
        (Bit(_) | Year, _) | (_, Bit(_) | Year) => false,
        (_, Enum { .. } | Set { .. }) => !type_class(old).is_number() && !type_class(old).is_temporal(),
        (ColumnType::Float { .. } | ColumnType::Double { .. }, _) => type_class(new).is_number(),
        _ => true,
    }
}

fn is_numbering_repeatable(old: &TableDef) -> bool {
    let [key] = clustering_candidates(old)[..] else { return false };
    let has_mysql_order = |column: &usize| match &old.columns[*column].ty {
        ColumnType::Enum { .. } | ColumnType::Set { .. } => false,
        // The older collations pad with spaces, which MySQL sorts after a control character such as a tab.
        ty => ty.collation().is_none_or(|it| ["utf8mb4_0900_ai_ci", "utf8mb4_0900_bin"].contains(&it.name())),
    };
    // InnoDB reads one partition after another, and may continue the counter of an earlier column.
    old.partitioning.is_none()
        && old.auto_increment.is_none()
        && old.auto_increment_column().is_none()
        && !key.descending.contains(&true)
        && old.has_current_sort_order(key)
        && key.columns.iter().all(has_mysql_order)
}
