//! How InnoDB would carry out an ALTER TABLE: what ALGORITHM and LOCK may ask for, and whether rows count as copied.
//!
//! Migrations name both to learn, before production, what would hold up a table there. So the answer is InnoDB's, with or without
//! rows, and says nothing of what is written anew here.

use node_sql_catalog::catalog::{ColumnDef, Default as ColumnDefault, TableDef};
use node_sql_catalog::plan::{AlterAction, Position};
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::ColumnType;

const RETYPED: &str = "Cannot change column type INPLACE";
const REFERRING: &str = "Adding foreign keys needs foreign_key_checks=OFF";

/// The least that does it, with MySQL's reason where it gives one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Algorithm {
    Instant,
    InPlace,
    /// In place, while nobody writes.
    Locking(&'static str),
    Copy(Option<&'static str>),
}

impl Algorithm {
    /// For actions that make `new` of `old`; `foreign_keys`: they are checked.
    pub(super) fn of(old: &TableDef, new: &TableDef, actions: &[AlterAction], foreign_keys: bool) -> Self {
        let needs = |action: &AlterAction| match action {
            AlterAction::AddColumn(column, _) => of_new_column(column),
            AlterAction::DropColumn { name } if is_indexed(old, name) => Self::InPlace,
            AlterAction::ModifyColumn { old_name, column, position } => {
                let Some(place) = old.column(old_name) else { return Self::Instant };
                let (before, now) = (&old.columns[place], new.column(&column.name));
                let moves = *position != Position::Default && now != Some(place);
                let nullable = now.map_or(column.nullable, |now| new.columns[now].nullable);
                let rebuilds = moves || before.nullable != nullable;
                let least = if rebuilds { Self::InPlace } else { Self::Instant };
                of_type(&before.ty, &column.ty, is_indexed(old, old_name)).max(least)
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
            AlterAction::AddForeignKey(_) if foreign_keys => Self::Copy(Some(REFERRING)),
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

    pub(super) fn copies(self) -> bool {
        matches!(self, Self::Copy(_))
    }

    /// Refuses ALGORITHM and LOCK where they ask for less.
    pub(super) fn refuse_less(self, actions: &[AlterAction]) -> SqlResult<()> {
        let (mut algorithm, mut lock) = ("DEFAULT", "DEFAULT");
        for action in actions {
            match action {
                AlterAction::Algorithm(said) => algorithm = said,
                AlterAction::Lock(said) => lock = said,
                _ => {}
            }
        }
        let instant = |reason| refusal("ALGORITHM=INSTANT", reason, "ALGORITHM=COPY/INPLACE");
        let unlocked = |reason| refusal("LOCK=NONE", reason, "LOCK=SHARED");
        Err(match (algorithm, lock, self) {
            ("INSTANT", "DEFAULT", Self::Instant) => return Ok(()),
            ("INSTANT", "DEFAULT", Self::Copy(Some(RETYPED))) => {
                instant(Some("Need to rebuild the table to change column type"))
            }
            ("INSTANT", "DEFAULT", Self::Copy(reason)) => instant(reason),
            ("INSTANT", "DEFAULT", Self::Locking(reason)) => instant(Some(reason)),
            ("INSTANT", "DEFAULT", Self::InPlace) => instant(None),
            ("INSTANT", ..) => {
                SqlError::new(1221, "Incorrect usage of ALGORITHM=INSTANT and LOCK=NONE/SHARED/EXCLUSIVE")
            }
            ("INPLACE", _, Self::Copy(reason)) => refusal("ALGORITHM=INPLACE", reason, "ALGORITHM=COPY"),
            ("COPY", "NONE", _) => unlocked(Some("COPY algorithm requires a lock")),
            (_, "NONE", Self::Copy(reason)) => unlocked(reason),
            (_, "NONE", Self::Locking(reason)) => unlocked(Some(reason)),
            _ => return Ok(()),
        })
    }
}

fn refusal(asked: &str, reason: Option<&str>, instead: &str) -> SqlError {
    match reason {
        Some(reason) => {
            SqlError::new(1846, format!("{asked} is not supported. Reason: {reason}. Try {instead}."))
        }
        None => SqlError::new(1845, format!("{asked} is not supported for this operation. Try {instead}.")),
    }
}

fn is_indexed(table: &TableDef, column: &str) -> bool {
    table.column(column).is_some_and(|place| table.indexes.iter().any(|index| index.columns.contains(&place)))
}

fn of_new_column(column: &ColumnDef) -> Algorithm {
    let stored = column.generated.as_ref().is_some_and(|by| by.stored);
    if stored || matches!(column.default, Some(ColumnDefault::Expression(_))) {
        return Algorithm::Copy(None);
    }
    match column.auto_increment {
        _ if column.of_index().is_some() => Algorithm::Locking("ADD COLUMN col...VIRTUAL, ADD INDEX(col)"),
        true => Algorithm::Locking("Adding an auto-increment column requires a lock"),
        false => Algorithm::Instant,
    }
}

/// What a column's new type takes.
fn of_type(old: &ColumnType, new: &ColumnType, indexed: bool) -> Algorithm {
    use ColumnType::{Char, Enum, Int, Set, Text, VarBinary, VarChar};
    // Its bytes stay what they are, and no index has them in another order.
    let reads = |old: &Collation, new: &Collation| {
        let charsets = (old.info().charset, new.info().charset);
        old == new || !indexed && (charsets.0 == charsets.1 || charsets == ("utf8mb3", "utf8mb4"))
    };
    // Lengths up to 255 bytes take one byte in a row.
    let grows = |old: u32, new: u32| old <= new && (old > 255) == (new > 255);
    let (stays, algorithm) = match (old, new) {
        _ if old == new => (true, Algorithm::Instant),
        (Int { kind, unsigned, .. }, Int { kind: new_kind, unsigned: new_unsigned, .. }) => {
            ((kind, unsigned) == (new_kind, new_unsigned), Algorithm::Instant)
        }
        (VarChar { length, collation }, VarChar { length: new_length, collation: new }) => {
            let grows = grows(length * collation.character_bytes(), new_length * new.character_bytes());
            (reads(collation, new) && length <= new_length && grows, Algorithm::InPlace)
        }
        (VarBinary(length), VarBinary(new_length)) => (grows(*length, *new_length), Algorithm::InPlace),
        (Char { length, collation }, Char { length: new_length, collation: new }) => {
            (length == new_length && reads(collation, new), Algorithm::InPlace)
        }
        (Text { kind, collation }, Text { kind: new_kind, collation: new }) => {
            (kind == new_kind && reads(collation, new), Algorithm::InPlace)
        }
        (Enum { labels, collation }, Enum { labels: new_labels, collation: new }) => {
            let wider = (labels.len() > 255) != (new_labels.len() > 255);
            (reads(collation, new) && !wider && new_labels.starts_with(labels), Algorithm::Instant)
        }
        (Set { labels, collation }, Set { labels: new_labels, collation: new }) => {
            let wider = labels.len().div_ceil(8) != new_labels.len().div_ceil(8);
            (reads(collation, new) && !wider && new_labels.starts_with(labels), Algorithm::Instant)
        }
        _ => (false, Algorithm::Instant),
    };
    if stays { algorithm } else { Algorithm::Copy(Some(RETYPED)) }
}
