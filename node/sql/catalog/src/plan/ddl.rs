//! Plans of schema changes.

use node_sql_types::collation::Collation;

use super::{AccountChange, InsertKind, Query, TableName};
use crate::catalog::{
    CheckConstraint, ColumnDef, ColumnDefault, CreationCharsets, ForeignKey, Routine, RoutineCharacteristics,
    TableDef, Trigger,
};
use crate::schema::event_schedule::{EventStatus, Schedule};
use crate::schema::partitions::{Partition, Partitioning};

/// The SELECT part of CREATE TABLE … SELECT.
#[derive(Clone, Debug)]
pub struct CreateTableSelect {
    pub kind: InsertKind,
    /// Ordinals of the columns that the query supplies.
    pub columns: Vec<usize>,
    pub query: Query,
}

#[derive(Clone, Debug)]
pub enum Ddl {
    CreateDatabase {
        name: String,
        if_not_exists: bool,
        collation: Collation,
    },
    AlterDatabase {
        name: String,
        collation: Collation,
    },
    DropDatabase {
        name: String,
        if_exists: bool,
    },
    /// CREATE TABLE. All IDs in the definition are 0, because IDs and versions are assigned during execution.
    /// Indexes are already named: `PRIMARY` for the primary key, and by default the first column's name with
    /// `_2`, `_3` … if needed. For `AS SELECT`, the translator has added the result columns to the
    /// definition.
    CreateTable {
        table: Box<TableDef>,
        if_not_exists: bool,
        select: Option<CreateTableSelect>,
        temporary: bool,
    },
    CreateTableLike {
        name: TableName,
        like: TableName,
        if_not_exists: bool,
        temporary: bool,
    },
    /// DROP TABLE. With `temporary`, only temporary tables are dropped.
    DropTable {
        tables: Vec<TableName>,
        if_exists: bool,
        temporary: bool,
    },
    /// CREATE VIEW or ALTER VIEW. All IDs in the definition are 0.
    CreateView {
        view: Box<TableDef>,
        replace: bool,
    },
    DropView {
        views: Vec<TableName>,
        if_exists: bool,
    },
    /// CREATE PROCEDURE, CREATE FUNCTION.
    CreateRoutine {
        routine: Box<Routine>,
        if_not_exists: bool,
    },
    /// ALTER PROCEDURE, ALTER FUNCTION.
    AlterRoutine {
        database: String,
        name: String,
        function: bool,
        characteristics: RoutineCharacteristics,
    },
    /// DROP PROCEDURE, DROP FUNCTION.
    DropRoutine {
        database: String,
        name: String,
        function: bool,
        if_exists: bool,
    },
    CreateTrigger {
        table: TableName,
        trigger: Box<Trigger>,
        /// FOLLOWS (true) or PRECEDES (false), and the other trigger's name.
        order: Option<(bool, String)>,
        if_not_exists: bool,
    },
    DropTrigger {
        database: String,
        name: String,
        if_exists: bool,
    },
    CreateEvent {
        event: Box<EventSpec>,
        if_not_exists: bool,
    },
    AlterEvent(Box<EventSpec>),
    DropEvent {
        name: TableName,
        if_exists: bool,
    },
    Truncate(TableName),
    /// RENAME TABLE.
    Rename(Vec<(TableName, TableName)>),
    /// CREATE USER, GRANT and other account management statements.
    Accounts(AccountChange),
    /// ALTER TABLE, CREATE INDEX, DROP INDEX.
    Alter {
        table: TableName,
        actions: Vec<AlterAction>,
        /// The [`crate::storage::catalog_rows::table_version_stamp`] of the definition for which the actions are valid.
        planned_stamp: u64,
    },
}

/// The clauses of CREATE EVENT or ALTER EVENT. `None` means unspecified.
#[derive(Clone, Debug, Default)]
pub struct EventSpec {
    pub name: TableName,
    pub definer: String,
    pub sql_mode: String,
    pub creation_context: CreationCharsets,
    /// The session time zone, set once the schedule has been evaluated.
    pub zone: String,
    pub schedule: Option<Schedule>,
    pub preserve: Option<bool>,
    pub rename: Option<TableName>,
    pub status: Option<EventStatus>,
    pub comment: Option<String>,
    pub body: Option<String>,
}

/// A planned CREATE EVENT or ALTER EVENT.
#[derive(Clone, Debug)]
pub struct EventChange {
    /// For CREATE, whether IF NOT EXISTS was given; `None` for ALTER.
    pub create: Option<bool>,
    /// The ON SCHEDULE clause, not yet evaluated.
    pub timing: Option<ScheduleSpec>,
    pub event: EventSpec,
}

/// An ON SCHEDULE clause. Each query returns one value.
#[derive(Clone, Debug)]
#[allow(clippy::large_enum_variant)] // Only one value exists per CREATE EVENT statement.
pub enum ScheduleSpec {
    At(Query),
    Every { amount: Query, unit: String, starts: Option<Query>, ends: Option<Query> },
}

/// An index specification that refers to columns by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IndexSpec {
    /// `None` means that a name is generated. The primary key is named `PRIMARY`.
    pub name: Option<String>,
    /// Names of columns, with prefix lengths.
    pub columns: Vec<(String, Option<u32>)>,
    /// Which columns were declared DESC; see [`crate::catalog::IndexDef::descending`].
    pub descending: Vec<bool>,
    pub unique: bool,
    pub primary: bool,
    pub fulltext: bool,
    pub spatial: bool,
    pub ngram: bool,
    pub invisible: bool,
    /// Whether the index is created implicitly for a foreign key; see
    /// [`crate::catalog::IndexDef::generated`].
    pub generated: bool,
    /// Whether the index was declared USING BTREE; see [`crate::catalog::IndexDef::btree`].
    pub btree: bool,
    pub comment: String,
}

/// The position of an added or modified column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ColumnPosition {
    /// No position was given: ADD COLUMN appends the column, and MODIFY leaves it where it is.
    Default,
    First,
    After(String),
}

/// A partitioning operation of ALTER TABLE.
#[derive(Clone, Debug)]
pub enum PartitionChange {
    Repartition(Box<Partitioning>),
    /// REMOVE PARTITIONING.
    Remove,
    Add(Vec<Partition>),
    /// `ADD PARTITION PARTITIONS n`.
    AddCount(usize),
    Drop(Vec<String>),
    /// TRUNCATE PARTITION with these partition names. An empty list means ALL.
    Truncate(Vec<String>),
    Reorganize(Vec<String>, Vec<Partition>),
    Coalesce(usize),
    /// Rebuilds partitions. This has no effect, because partitioning does not affect how rows are stored.
    Rebuild,
}

/// One clause of ALTER TABLE.
#[derive(Clone, Debug)]
pub enum AlterAction {
    AddColumn(ColumnDef, ColumnPosition),
    DropColumn {
        name: String,
    },
    /// MODIFY and CHANGE COLUMN.
    ModifyColumn {
        old_name: String,
        column: ColumnDef,
        position: ColumnPosition,
    },
    RenameColumn {
        old_name: String,
        new_name: String,
    },
    /// ALTER COLUMN SET DEFAULT, or DROP DEFAULT if `default` is `None`.
    SetDefault {
        column: String,
        default: Option<ColumnDefault>,
    },
    /// ALTER COLUMN … SET VISIBLE or INVISIBLE.
    SetColumnVisibility {
        column: String,
        invisible: bool,
    },
    /// ADD INDEX / UNIQUE / PRIMARY KEY, CREATE INDEX.
    AddIndex(IndexSpec),
    /// DROP INDEX / KEY / PRIMARY KEY (by the name `PRIMARY`).
    DropIndex {
        name: String,
        if_exists: bool,
    },
    RenameIndex {
        old_name: String,
        new_name: String,
    },
    /// ALTER INDEX … VISIBLE or INVISIBLE.
    SetIndexVisibility {
        name: String,
        invisible: bool,
    },
    /// RENAME TO.
    RenameTable(TableName),
    /// `AUTO_INCREMENT = n`.
    AutoIncrement(u64),
    /// `COMMENT = '…'`.
    Comment(String),
    /// Sets table options that are only displayed, such as `ROW_FORMAT` ([`TableDef::options`]). An empty
    /// value removes the option.
    Options(Vec<(String, String)>),
    /// Sets the default collation for columns added later.
    Collation(Collation),
    AddForeignKey(ForeignKey),
    DropForeignKey(String),
    /// ADD CHECK. An unnamed constraint gets a generated name.
    AddCheck(CheckConstraint),
    /// DROP CHECK, or DROP CONSTRAINT for a constraint of any type.
    DropConstraint {
        name: String,
        check: bool,
    },
    /// ALTER CHECK … [NOT] ENFORCED.
    EnforceCheck {
        name: String,
        enforced: bool,
    },
    /// PARTITION BY, ADD PARTITION and other partitioning clauses.
    Partitions(PartitionChange),
    /// The uppercase value of `ALGORITHM =`.
    Algorithm(&'static str),
    /// The uppercase value of `LOCK =`.
    LockOption(&'static str),
    /// `FORCE`: rebuilds the table.
    Force,
    /// A clause that has no effect here, such as `ENABLE KEYS`.
    NoOp,
}
