//! Determines which algorithm InnoDB would use for an ALTER TABLE. This decides which ALGORITHM and LOCK
//! clauses are accepted, and whether rows are reported as copied.
//!
//! Migration tools use these clauses in test environments to find out which changes would block a table in
//! production. This module therefore reports what InnoDB would do, even for an empty table, regardless of
//! what Borealis actually rebuilds.

use node_error_codes::{
    ER_ALTER_OPERATION_NOT_SUPPORTED, ER_ALTER_OPERATION_NOT_SUPPORTED_REASON, ER_INNODB_FT_LIMIT,
    ER_WRONG_USAGE,
};
use node_sql_frontend::default_expression;
use node_sql_parser::ast::AlterAction;
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::ColumnDef;
use node_sql_types::types::ColumnType;
use node_tables::definition::{IndexDef, TableDef};

use crate::innodb_limits::RowFormat;

const TYPE_CHANGE_REASON: &str = "Cannot change column type INPLACE";
const ONE_FULLTEXT_INDEX: &str = "InnoDB presently supports one FULLTEXT index creation at a time";
const VIRTUAL_COLUMN_REASON: &str =
    "INPLACE ADD or DROP of virtual columns cannot be combined with other ALTER TABLE actions";
pub(super) const FOREIGN_KEY_RENAME_REASON: &str = "Columns participating in a foreign key are renamed";

/// What InnoDB does if a change is not instant, with MySQL's reason where it gives one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Method {
    Online,
    /// In place, but with writes blocked.
    Locking(&'static str),
    Copy(Option<&'static str>),
}

/// An ALTER TABLE, and the circumstances that affect its algorithm.
pub(super) struct Alteration<'a> {
    pub(super) old: &'a TableDef,
    pub(super) new: &'a TableDef,
    pub(super) actions: &'a [AlterAction],
    pub(super) foreign_key_checks: bool,
    pub(super) is_strict: bool,
    /// Whether another table's foreign key references a column that the statement renames.
    pub(super) renames_referenced_column: bool,
}

impl Alteration<'_> {
    /// Returns whether InnoDB would copy the table. Fails if ALGORITHM or LOCK asks for less than the change needs.
    pub(super) fn copies_rows(&self) -> SqlResult<bool> {
        let (mut algorithm, mut lock) = ("DEFAULT", "DEFAULT");
        for action in self.actions {
            match action {
                AlterAction::Algorithm(requested) => algorithm = requested,
                AlterAction::LockOption(requested) => lock = requested,
                _ => {}
            }
        }
        let not_instant =
            |reason| unsupported_clause_error("ALGORITHM=INSTANT", reason, "ALGORITHM=COPY/INPLACE");
        let needs_lock = |reason| unsupported_clause_error("LOCK=NONE", reason, "LOCK=SHARED");
        let (method, is_instant) = (self.method(), self.is_instant());
        if algorithm == "DEFAULT" && self.validates_check() {
            algorithm = "COPY";
        }
        Err(match (algorithm, lock, method) {
            ("INSTANT", "NONE" | "SHARED" | "EXCLUSIVE", _) => SqlError::new(
                ER_WRONG_USAGE,
                "Incorrect usage of ALGORITHM=INSTANT and LOCK=NONE/SHARED/EXCLUSIVE",
            ),
            ("INSTANT" | "DEFAULT", ..) if is_instant => return Ok(false),
            ("INSTANT", _, Method::Copy(Some(TYPE_CHANGE_REASON))) => {
                not_instant(Some("Need to rebuild the table to change column type"))
            }
            ("INSTANT", _, Method::Copy(reason)) => not_instant(reason),
            ("INSTANT", _, Method::Locking(reason)) => not_instant(Some(reason)),
            ("INSTANT", _, Method::Online) => not_instant(
                (self.renames_referenced_column
                    && self.only_changes_columns()
                    && !self.changes_column_list())
                .then_some(FOREIGN_KEY_RENAME_REASON),
            ),
            ("COPY", "NONE", _) => needs_lock(Some("COPY algorithm requires a lock")),
            ("COPY", ..) => return Ok(true),
            ("INPLACE", _, Method::Copy(reason)) => {
                unsupported_clause_error("ALGORITHM=INPLACE", reason, "ALGORITHM=COPY")
            }
            (_, "NONE", Method::Copy(reason)) => needs_lock(reason),
            (_, "NONE", Method::Locking(reason)) => needs_lock(Some(reason)),
            (_, _, Method::Copy(_)) => return Ok(true),
            _ if self.added_indexes().filter(|index| index.fulltext).count() > 1 => {
                SqlError::new(ER_INNODB_FT_LIMIT, ONE_FULLTEXT_INDEX)
            }
            _ => return Ok(false),
        })
    }

    fn is_instant(&self) -> bool {
        if !self.only_changes_columns() {
            return false;
        }
        let changes_virtual_columns =
            self.added_columns().chain(self.dropped_columns()).any(ColumnDef::is_virtual);
        if !self.changes_column_list() {
            let renames = self.kept_columns().any(|(old, new)| !old.has_name(&new.name));
            return !(self.moves_stored_columns()
                || self.moves_virtual_columns()
                || self.moves_auto_increment_column()
                || self.renames_referenced_column
                || renames && changes_virtual_columns);
        }
        let drops = |is_virtual| self.dropped_columns().any(|column| column.is_virtual() == is_virtual);
        (drops(false) || !drops(true))
            && RowFormat::of(self.old) != RowFormat::Compressed
            && !self.old.indexes.iter().any(|index| index.fulltext)
    }

    /// Returns whether the statement does no more than add, drop, rename and move columns, or change their defaults.
    fn only_changes_columns(&self) -> bool {
        let is_unchanged = |(old, new): (&ColumnDef, &ColumnDef)| {
            old.nullable == new.nullable && self.type_change(old, new) == TypeChange::None
        };
        !self
            .actions
            .iter()
            .any(|action| changes_keys(action) || sets_option(action) || matches!(action, AlterAction::Force))
            && self.kept_columns().all(is_unchanged)
            && !self.dropped_columns().any(|column| is_indexed(self.old, column))
            && !self.added_columns().any(|column| column.auto_increment)
            && !self.validates_check()
            && !self.computes_stored_values()
    }

    /// Applies InnoDB's rules in its order, which decides the reason.
    fn method(&self) -> Method {
        let has_action = |test: fn(&AlterAction) -> bool| self.actions.iter().any(test);
        let keeps_fulltext = self.old.indexes.iter().any(|index| index.fulltext)
            && self.new.indexes.iter().any(|index| index.fulltext);
        let adds_fulltext = self.added_indexes().any(|index| index.fulltext);
        let changes_virtual_columns = self.moves_virtual_columns()
            || self.added_columns().chain(self.dropped_columns()).any(ColumnDef::is_virtual);
        let indexes_virtual_column = self
            .added_indexes()
            .any(|index| index.columns.iter().any(|column| self.new.columns[*column].is_virtual()));
        if self.validates_check() {
            Method::Copy(None)
        } else if self.kept_columns().any(|(old, new)| self.type_change(old, new) == TypeChange::Copy) {
            Method::Copy(Some(TYPE_CHANGE_REASON))
        } else if self.computes_stored_values() {
            Method::Copy(None)
        } else if self.foreign_key_checks && has_action(|it| matches!(it, AlterAction::AddForeignKey(_))) {
            Method::Copy(Some("Adding foreign keys needs foreign_key_checks=OFF"))
        } else if !self.is_strict && self.kept_columns().any(|(old, new)| old.nullable && !new.nullable) {
            Method::Copy(Some("cannot silently convert NULL values, as required in this SQL_MODE"))
        } else if self.old.primary().is_some()
            && self.new.primary().is_none()
            && !self.added_indexes().any(|index| can_cluster(self.new, index))
        {
            Method::Copy(Some("Dropping a primary key is not allowed without also adding a new primary key"))
        } else if changes_virtual_columns && !self.only_changes_virtual_columns_and_plain_indexes() {
            Method::Copy(Some(VIRTUAL_COLUMN_REASON))
        } else if keeps_fulltext && self.rebuilds() {
            Method::Copy(Some(ONE_FULLTEXT_INDEX))
        } else if self.added_columns().any(|column| column.auto_increment) {
            Method::Locking("Adding an auto-increment column requires a lock")
        } else if changes_virtual_columns && indexes_virtual_column {
            Method::Locking("ADD COLUMN col...VIRTUAL, ADD INDEX(col)")
        } else if adds_fulltext {
            Method::Locking("Fulltext index creation requires a lock")
        } else if self.added_indexes().any(|index| index.spatial)
            || self.rebuilds() && self.new.indexes.iter().any(|index| index.spatial)
        {
            Method::Locking("Do not support online operation on table with GIS index")
        } else {
            Method::Online
        }
    }

    /// Returns whether a change in place writes the rows again.
    fn rebuilds(&self) -> bool {
        let asks = |action: &AlterAction| match action {
            AlterAction::Force => true,
            AlterAction::Options(options) => {
                options.iter().any(|(name, _)| matches!(&**name, "ENGINE" | "ROW_FORMAT" | "KEY_BLOCK_SIZE"))
            }
            _ => false,
        };
        // InnoDB also rebuilds if any table option comes together with another change.
        let is_changed = |(old, new): (&ColumnDef, &ColumnDef)| {
            !old.has_name(&new.name) || self.type_change(old, new) != TypeChange::None
        };
        let has_other_change = self.actions.iter().any(changes_keys) || self.kept_columns().any(is_changed);
        self.actions.iter().any(asks)
            || self.actions.iter().any(sets_option) && has_other_change
            || self.changes_column_list()
            || self.moves_stored_columns()
            || self.kept_columns().any(|(old, new)| old.nullable != new.nullable)
            || self.added_indexes().any(|index| index.primary)
            || self.old.primary().is_some() != self.new.primary().is_some()
    }

    fn only_changes_virtual_columns_and_plain_indexes(&self) -> bool {
        let is_plain = |index: &IndexDef| !index.unique;
        let has_fulltext = self.old.indexes.iter().any(|index| index.fulltext);
        !self.moves_auto_increment_column()
            && self.actions.iter().all(|action| match action {
                AlterAction::AddColumn(column, _) => column.is_virtual(),
                AlterAction::DropColumn { name } => {
                    self.old.column(name).is_some_and(|at| self.old.columns[at].is_virtual())
                }
                AlterAction::AddIndex(spec) => {
                    !spec.unique && !spec.primary && (has_fulltext || !spec.fulltext)
                }
                AlterAction::DropIndex { name, .. } => self.old.index(name).is_none_or(is_plain),
                AlterAction::Algorithm(_) | AlterAction::LockOption(_) | AlterAction::NoOp => true,
                _ => false,
            })
    }

    fn validates_check(&self) -> bool {
        self.actions.iter().any(|action| match action {
            AlterAction::AddCheck(check) => check.enforced,
            AlterAction::EnforceCheck { enforced, .. } => *enforced,
            _ => false,
        })
    }

    fn computes_stored_values(&self) -> bool {
        let is_computed = |column: &ColumnDef| {
            column.generated.as_ref().is_some_and(|by| by.stored) || default_expression(column).is_some()
        };
        self.added_columns().any(is_computed)
            || self.kept_columns().any(|(old, new)| old.generated != new.generated)
    }

    /// Returns whether a stored column is added or dropped.
    fn changes_column_list(&self) -> bool {
        self.added_columns().chain(self.dropped_columns()).any(|column| !column.is_virtual())
    }

    fn moves_stored_columns(&self) -> bool {
        let stored = |table: &TableDef| -> Vec<u32> {
            table.columns.iter().filter(|column| !column.is_virtual()).map(|column| column.id).collect()
        };
        stored(self.old) != stored(self.new)
    }

    fn moves_virtual_columns(&self) -> bool {
        // MySQL keeps the hidden columns of functional indexes last.
        let follows_new_column =
            |column: &ColumnDef| column.functional_index_expression().is_some() && self.changes_column_list();
        self.kept_columns()
            .any(|(old, _)| old.is_virtual() && self.has_new_position(old) || follows_new_column(old))
    }

    fn moves_auto_increment_column(&self) -> bool {
        self.kept_columns().any(|(old, _)| old.auto_increment && self.has_new_position(old))
    }

    fn has_new_position(&self, column: &ColumnDef) -> bool {
        let position = |table: &TableDef| table.columns.iter().position(|other| other.id == column.id);
        position(self.old) != position(self.new)
    }

    /// Returns the old and the new definition of each column that remains.
    fn kept_columns(&self) -> impl Iterator<Item = (&ColumnDef, &ColumnDef)> {
        self.old.columns.iter().filter_map(|old| Some((old, column_with_id(self.new, old.id)?)))
    }

    fn added_columns(&self) -> impl Iterator<Item = &ColumnDef> {
        self.new.columns.iter().filter(|column| column_with_id(self.old, column.id).is_none())
    }

    fn dropped_columns(&self) -> impl Iterator<Item = &ColumnDef> {
        self.old.columns.iter().filter(|column| column_with_id(self.new, column.id).is_none())
    }

    fn added_indexes(&self) -> impl Iterator<Item = &IndexDef> {
        let columns = |table: &TableDef, index: &IndexDef| -> Vec<u32> {
            index.columns.iter().map(|at| table.columns[*at].id).collect()
        };
        self.new.indexes.iter().filter(move |new| {
            !self
                .old
                .indexes
                .iter()
                .any(|old| old.id == new.id && columns(self.old, old) == columns(self.new, new))
        })
    }

    fn type_change(&self, old: &ColumnDef, new: &ColumnDef) -> TypeChange {
        let is_kept = |index: &&IndexDef| self.new.indexes.iter().any(|other| other.id == index.id);
        let mut indexed = self.old.indexes.iter().filter(is_kept).flat_map(|index| &index.columns);
        type_change(old, new, indexed.any(|at| self.old.columns[*at].id == old.id))
    }
}

fn changes_keys(action: &AlterAction) -> bool {
    matches!(
        action,
        AlterAction::AddIndex(_)
            | AlterAction::DropIndex { .. }
            | AlterAction::RenameIndex { .. }
            | AlterAction::SetIndexVisibility { .. }
            | AlterAction::AddForeignKey(_)
            | AlterAction::DropForeignKey(_)
    )
}

fn sets_option(action: &AlterAction) -> bool {
    matches!(
        action,
        AlterAction::AutoIncrement(_)
            | AlterAction::Comment(_)
            | AlterAction::Collation(_)
            | AlterAction::Options(_)
    )
}

pub(super) fn column_with_id(table: &TableDef, id: u32) -> Option<&ColumnDef> {
    table.columns.iter().find(|column| column.id == id)
}

/// Without a primary key, InnoDB orders the rows by a unique key that has no NULLs.
fn can_cluster(table: &TableDef, index: &IndexDef) -> bool {
    let is_required = |at: &usize| !table.columns[*at].nullable && !table.columns[*at].is_virtual();
    index.unique && index.prefixes.is_empty() && index.columns.iter().all(is_required)
}

pub(super) fn unsupported_clause_error(asked: &str, reason: Option<&str>, instead: &str) -> SqlError {
    match reason {
        Some(reason) => SqlError::new(
            ER_ALTER_OPERATION_NOT_SUPPORTED_REASON,
            format!("{asked} is not supported. Reason: {reason}. Try {instead}."),
        ),
        None => SqlError::new(
            ER_ALTER_OPERATION_NOT_SUPPORTED,
            format!("{asked} is not supported for this operation. Try {instead}."),
        ),
    }
}

fn is_indexed(table: &TableDef, column: &ColumnDef) -> bool {
    table.indexes.iter().flat_map(|index| &index.columns).any(|at| table.columns[*at].id == column.id)
}

/// What InnoDB must do to give a column another type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TypeChange {
    None,
    InPlace,
    Copy,
}

pub(super) fn type_change(old: &ColumnDef, new: &ColumnDef, indexed: bool) -> TypeChange {
    if old.auto_increment != new.auto_increment {
        return TypeChange::Copy;
    }
    let (old, new) = (&old.ty, &new.ty);
    use ColumnType::{Char, Enum, Int, Set, Text, VarBinary, VarChar};
    // A collation change is compatible if the stored bytes stay valid and no index changes its order.
    let is_compatible = |old: &Collation, new: &Collation| {
        let charsets = (old.info().charset, new.info().charset);
        old == new || !indexed && (charsets.0 == charsets.1 || charsets == ("utf8mb3", "utf8mb4"))
    };
    // A string column can grow in place only if InnoDB's length prefix keeps its size: one byte for up to 255
    // bytes, and two bytes above that.
    let grows = |old: u32, new: u32| old <= new && (old > 255) == (new > 255);
    let (stays, change) = match (old, new) {
        _ if old == new => (true, TypeChange::None),
        (Int { kind, unsigned, .. }, Int { kind: new_kind, unsigned: new_unsigned, .. }) => {
            ((kind, unsigned) == (new_kind, new_unsigned), TypeChange::None)
        }
        (VarChar { length, collation }, VarChar { length: new_length, collation: new }) => {
            let grows = grows(length * collation.max_char_bytes(), new_length * new.max_char_bytes());
            (is_compatible(collation, new) && length <= new_length && grows, TypeChange::InPlace)
        }
        (VarBinary(length), VarBinary(new_length)) => (grows(*length, *new_length), TypeChange::InPlace),
        (Char { length, collation }, Char { length: new_length, collation: new }) => {
            (length == new_length && is_compatible(collation, new), TypeChange::InPlace)
        }
        (Text { kind, collation }, Text { kind: new_kind, collation: new }) => {
            (kind == new_kind && is_compatible(collation, new), TypeChange::InPlace)
        }
        (Enum { labels, collation }, Enum { labels: new_labels, collation: new }) => {
            let wider = (labels.len() > 255) != (new_labels.len() > 255);
            (is_compatible(collation, new) && !wider && new_labels.starts_with(labels), TypeChange::None)
        }
        (Set { labels, collation }, Set { labels: new_labels, collation: new }) => {
            let wider = labels.len().div_ceil(8) != new_labels.len().div_ceil(8);
            (is_compatible(collation, new) && !wider && new_labels.starts_with(labels), TypeChange::None)
        }
        _ => (false, TypeChange::None),
    };
    if stays { change } else { TypeChange::Copy }
}
