//! Plans of schema changes.

use std::collections::BTreeSet;

use node_sql_parser::ast::{AccountChange, AlterAction, EventSpec, InsertKind};
use node_sql_types::collation::Collation;
use node_sql_types::schema::TableName;
use node_sql_types::schema::programs::{Routine, RoutineCharacteristics, Trigger};
use node_tables::definition::TableDef;

use super::Query;

/// The SELECT part of CREATE TABLE … SELECT.
#[derive(Clone, Debug)]
pub struct CreateTableSelect {
    pub kind: InsertKind,
    /// Ordinals of the columns that the query supplies.
    pub columns: Vec<usize>,
    pub query: Query,
}

/// The kinds of objects in a template that run with their definer's privileges.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TemplateProgram {
    View,
    Trigger,
    Routine,
}

/// A database that the account may copy.
#[derive(Clone, Debug)]
pub struct Template {
    pub name: String,
    /// The kinds and definers for which the account's privileges have been checked.
    pub programs: BTreeSet<(TemplateProgram, String)>,
}

#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "a plan has only one value")]
pub enum Ddl {
    CreateDatabase {
        name: String,
        if_not_exists: bool,
        collation: Collation,
    },
    /// CREATE DATABASE … FROM TEMPLATE.
    CopyDatabase {
        name: String,
        template: Template,
        if_not_exists: bool,
    },
    ResetDatabase {
        name: String,
        template: Template,
        /// Whether the statement names the template. The database then keeps its events and its own template.
        is_explicit: bool,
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
        /// The [`node_tables::catalog_rows::table_version_stamp`] of the definition for which the actions are valid.
        planned_stamp: u64,
    },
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
