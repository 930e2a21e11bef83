//! Determines which algorithm InnoDB would use for an ALTER TABLE. This decides which ALGORITHM and LOCK
//! clauses are accepted, and whether rows are reported as copied.
//!
//! Migration tools use these clauses in test environments to find out which changes would block a table in
//! production. This module therefore reports what InnoDB would do, even for an empty table, regardless of
//! what Borealis actually rebuilds.

use node_sql_parser::ast::{AlterAction, ColumnPosition};
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::{ColumnDef, ColumnDefault};
use node_sql_types::types::ColumnType;
use node_tables::definition::TableDef;

const TYPE_CHANGE_REASON: &str = "Cannot change column type INPLACE";
const NULL_CONVERSION_REASON: &str = "cannot silently convert NULL values, as required in this SQL_MODE";
const FOREIGN_KEY_REASON: &str = "Adding foreign keys needs foreign_key_checks=OFF";

/// The cheapest InnoDB algorithm for a change, with MySQL's reason where it gives one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum AlterAlgorithm {
    Instant,
    InPlace,
    /// In place, but with writes blocked.
    Locking(&'static str),
    Copy(Option<&'static str>),
}

impl AlterAlgorithm {
    /// Returns the algorithm for the actions that turn `old` into `new`. `foreign_keys` is the
    /// `foreign_key_checks` setting.
    pub(super) fn for_actions(
        old: &TableDef,
        new: &TableDef,
        actions: &[AlterAction],
        foreign_keys: bool,
        is_strict: bool,
    ) -> Self {
        let needs = |action: &AlterAction| match action {
            AlterAction::AddColumn(column, _) => algorithm_for_new_column(column),
            AlterAction::DropColumn { name } if is_indexed(old, name) => Self::InPlace,
            AlterAction::ModifyColumn { old_name, column, position } => {
                let Some(position_in_table) = old.column(old_name) else { return Self::Instant };
                let (before, now) = (&old.columns[position_in_table], new.column(&column.name));
                let moves = *position != ColumnPosition::Default && now != Some(position_in_table);
                let nullable = now.map_or(column.nullable, |now| new.columns[now].nullable);
                let rebuilds = moves || before.nullable != nullable;
                let least = match rebuilds {
                    true if before.nullable && !nullable && !is_strict => {
                        Self::Copy(Some(NULL_CONVERSION_REASON))
                    }
                    true => Self::InPlace,
                    false => Self::Instant,
                };
                algorithm_for_type_change(&before.ty, &column.ty, is_indexed(old, old_name)).max(least)
            }
            AlterAction::AddIndex(spec) if spec.fulltext => {
                Self::Locking("Fulltext index creation requires a lock")
            }
            AlterAction::AddIndex(spec) if spec.spatial => {
                Self::Locking("Do not support online operation on table with GIS index")
            }
            AlterAction::DropIndex { name, .. }
                if name.eq_ignore_ascii_case("PRIMARY") && new.primary().is_none() =>
            {
                Self::Copy(Some(
                    "Dropping a primary key is not allowed without also adding a new primary key",
                ))
            }
            AlterAction::AddForeignKey(_) if foreign_keys => Self::Copy(Some(FOREIGN_KEY_REASON)),
            AlterAction::Algorithm("COPY") => Self::Copy(None),
            AlterAction::AddCheck(check) if check.enforced => Self::Copy(None),
            AlterAction::EnforceCheck { enforced: true, .. } => Self::Copy(None),
            AlterAction::AddIndex(_)
            | AlterAction::DropIndex { .. }
            | AlterAction::RenameIndex { .. }
            | AlterAction::AddForeignKey(_)
            | AlterAction::DropForeignKey(_)
            | AlterAction::AutoIncrement(_)
            | AlterAction::Collation(_)
            | AlterAction::Force => Self::InPlace,
            _ => Self::Instant,
        };
        actions.iter().map(needs).max().unwrap_or(Self::Instant)
    }

    pub(super) fn copies_rows(self) -> bool {
        matches!(self, Self::Copy(_))
    }

    /// Rejects an ALGORITHM or LOCK clause that requests a cheaper algorithm or a weaker lock than the change
    /// needs.
    pub(super) fn check_requested_clauses(self, actions: &[AlterAction]) -> SqlResult<()> {
        let (mut algorithm, mut lock) = ("DEFAULT", "DEFAULT");
        for action in actions {
            match action {
                AlterAction::Algorithm(requested) => algorithm = requested,
                AlterAction::LockOption(requested) => lock = requested,
                _ => {}
            }
        }
        let instant =
            |reason| unsupported_clause_error("ALGORITHM=INSTANT", reason, "ALGORITHM=COPY/INPLACE");
        let unlocked = |reason| unsupported_clause_error("LOCK=NONE", reason, "LOCK=SHARED");
        Err(match (algorithm, lock, self) {
            ("INSTANT", "DEFAULT", Self::Instant) => return Ok(()),
            ("INSTANT", "DEFAULT", Self::Copy(Some(TYPE_CHANGE_REASON))) => {
                instant(Some("Need to rebuild the table to change column type"))
            }
            ("INSTANT", "DEFAULT", Self::Copy(reason)) => instant(reason),
            ("INSTANT", "DEFAULT", Self::Locking(reason)) => instant(Some(reason)),
            ("INSTANT", "DEFAULT", Self::InPlace) => instant(None),
            ("INSTANT", ..) => {
                SqlError::new(1221, "Incorrect usage of ALGORITHM=INSTANT and LOCK=NONE/SHARED/EXCLUSIVE")
            }
            ("INPLACE", _, Self::Copy(reason)) => {
                unsupported_clause_error("ALGORITHM=INPLACE", reason, "ALGORITHM=COPY")
            }
            ("COPY", "NONE", _) => unlocked(Some("COPY algorithm requires a lock")),
            (_, "NONE", Self::Copy(reason)) => unlocked(reason),
            (_, "NONE", Self::Locking(reason)) => unlocked(Some(reason)),
            _ => return Ok(()),
        })
    }
}

fn unsupported_clause_error(asked: &str, reason: Option<&str>, instead: &str) -> SqlError {
    match reason {
        Some(reason) => {
            SqlError::new(1846, format!("{asked} is not supported. Reason: {reason}. Try {instead}."))
        }
        None => SqlError::new(1845, format!("{asked} is not supported for this operation. Try {instead}.")),
    }
}

fn is_indexed(table: &TableDef, column: &str) -> bool {
    table.column(column).is_some_and(|position_in_table| {
        table.indexes.iter().any(|index| index.columns.contains(&position_in_table))
    })
}

fn algorithm_for_new_column(column: &ColumnDef) -> AlterAlgorithm {
    let stored = column.generated.as_ref().is_some_and(|by| by.stored);
    if stored || matches!(column.default, Some(ColumnDefault::Expression(_))) {
        return AlterAlgorithm::Copy(None);
    }
    match column.auto_increment {
        _ if column.functional_index_expression().is_some() => {
            AlterAlgorithm::Locking("ADD COLUMN col...VIRTUAL, ADD INDEX(col)")
        }
        true => AlterAlgorithm::Locking("Adding an auto-increment column requires a lock"),
        false => AlterAlgorithm::Instant,
    }
}

/// Returns the algorithm needed to change a column's type.
fn algorithm_for_type_change(old: &ColumnType, new: &ColumnType, indexed: bool) -> AlterAlgorithm {
    use ColumnType::{Char, Enum, Int, Set, Text, VarBinary, VarChar};
    // A collation change is compatible if the stored bytes stay valid and no index changes its order.
    let is_compatible = |old: &Collation, new: &Collation| {
        let charsets = (old.info().charset, new.info().charset);
        old == new || !indexed && (charsets.0 == charsets.1 || charsets == ("utf8mb3", "utf8mb4"))
    };
    // A string column can grow in place only if InnoDB's length prefix keeps its size: one byte for up to 255
    // bytes, and two bytes above that.
    let grows = |old: u32, new: u32| old <= new && (old > 255) == (new > 255);
    let (stays, algorithm) = match (old, new) {
        _ if old == new => (true, AlterAlgorithm::Instant),
        (Int { kind, unsigned, .. }, Int { kind: new_kind, unsigned: new_unsigned, .. }) => {
            ((kind, unsigned) == (new_kind, new_unsigned), AlterAlgorithm::Instant)
        }
        (VarChar { length, collation }, VarChar { length: new_length, collation: new }) => {
            let grows = grows(length * collation.max_char_bytes(), new_length * new.max_char_bytes());
            (is_compatible(collation, new) && length <= new_length && grows, AlterAlgorithm::InPlace)
        }
        (VarBinary(length), VarBinary(new_length)) => (grows(*length, *new_length), AlterAlgorithm::InPlace),
        (Char { length, collation }, Char { length: new_length, collation: new }) => {
            (length == new_length && is_compatible(collation, new), AlterAlgorithm::InPlace)
        }
        (Text { kind, collation }, Text { kind: new_kind, collation: new }) => {
            (kind == new_kind && is_compatible(collation, new), AlterAlgorithm::InPlace)
        }
        (Enum { labels, collation }, Enum { labels: new_labels, collation: new }) => {
            let wider = (labels.len() > 255) != (new_labels.len() > 255);
            (
                is_compatible(collation, new) && !wider && new_labels.starts_with(labels),
                AlterAlgorithm::Instant,
            )
        }
        (Set { labels, collation }, Set { labels: new_labels, collation: new }) => {
            let wider = labels.len().div_ceil(8) != new_labels.len().div_ceil(8);
            (
                is_compatible(collation, new) && !wider && new_labels.starts_with(labels),
                AlterAlgorithm::Instant,
            )
        }
        _ => (false, AlterAlgorithm::Instant),
    };
    if stays { algorithm } else { AlterAlgorithm::Copy(Some(TYPE_CHANGE_REASON)) }
}
