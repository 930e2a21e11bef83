//! Statements but queries.

use node_sql_catalog::accounts::{Privileges, Who};
use node_sql_catalog::catalog::{Check, CheckOption, ColumnDef, ForeignKey, Routine, Trigger, ViewAlgorithm};
use node_sql_catalog::load::FileFormat;
use node_sql_catalog::partitions::Partitioning;
use node_sql_catalog::plan::{
    self, AlterAction, Ddl, DiagnosticItem, EventSpec, ExplainForm, Position, Scope, Show,
};

use super::super::events::When;
use super::{Expr, Into, Limit, Name, OrderItem, Query, TableRef, With};

/// INSERT and REPLACE.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct InsertStatement {
    pub(crate) kind: plan::InsertKind,
    /// IGNORE is said, of REPLACE too.
    pub(crate) ignore: bool,
    pub table: Name,
    pub(crate) columns: Option<Vec<String>>,
    pub(crate) source: InsertValues,
    /// PARTITION (…).
    pub(crate) partitions: Vec<String>,
    /// AS alias(columns).
    pub(crate) row_alias: Option<(String, Vec<String>)>,
    pub(crate) on_duplicate: Vec<Assignment>,
}

/// Where the rows of an INSERT come from.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum InsertValues {
    Rows(Vec<Vec<Expr>>),
    Query(Box<Query>),
    /// LOAD DATA.
    File(Box<FileValues>),
}

/// Rows of a file.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct FileValues {
    pub(crate) format: FileFormat,
    /// The client has it.
    pub(crate) local: bool,
    /// Where its fields go; those of the table, if the statement does not say.
    pub(crate) fields: Option<Vec<Into>>,
    pub(crate) set: Vec<Assignment>,
}

/// The rows that an UPDATE or DELETE changes.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ChangedRows {
    pub(crate) ignore: bool,
    pub(crate) with: With,
    pub tables: TableRef,
    pub(crate) filter: Option<Expr>,
    pub(crate) order_by: Vec<OrderItem>,
    pub(crate) limit: Option<Limit>,
    /// The new values assign variables.
    pub(crate) assigns: bool,
}

/// `[[db.]table.]column = value`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Assignment {
    pub(crate) qualifier: Vec<String>,
    pub(crate) column: String,
    pub(crate) value: Expr,
}

/// A character set and a collation by their names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct CollationSpec {
    pub(crate) charset: Option<String>,
    pub(crate) collation: Option<String>,
    /// BINARY: the one of the character set that compares bytes.
    pub(crate) binary: bool,
}

/// A column of CREATE TABLE / ALTER TABLE.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ColumnSpec {
    /// As written: its collation is that of `collation` once the table's default is known, and it has a default
    /// only if it says so.
    pub(crate) column: ColumnDef,
    pub(crate) collation: CollationSpec,
    pub(crate) primary: bool,
    pub(crate) unique: bool,
    /// It was said to be NULL.
    pub(crate) null: bool,
    pub(crate) checks: Vec<Check>,
}

/// FOREIGN KEY.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ForeignSpec {
    pub(crate) name: Option<String>,
    /// Of the index that comes with it, if the key itself has no name.
    pub(crate) index_name: Option<String>,
    /// Without a name; the parent's database is empty unless it is said.
    pub(crate) key: ForeignKey,
}

/// A line of CREATE TABLE.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum TableItem {
    Column(Box<ColumnSpec>),
    Index(plan::IndexSpec),
    Foreign(ForeignSpec),
    Check(Check),
}

/// What comes after the parenthesis of CREATE TABLE.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct TableOptions {
    pub(crate) collation: CollationSpec,
    pub(crate) comment: Option<String>,
    pub(crate) auto_increment: Option<u64>,
    pub(crate) engine: Option<String>,
    /// What is kept to be shown, in the order of `OPTIONS`.
    pub(crate) others: Vec<(&'static str, String)>,
}

/// CREATE TABLE.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct CreateTable {
    pub(crate) name: Name,
    pub(crate) if_not_exists: bool,
    pub(crate) temporary: bool,
    pub(crate) items: Vec<TableItem>,
    pub(crate) options: TableOptions,
    pub(crate) partitioning: Option<Box<Partitioning>>,
    /// `SELECT …`, and what becomes of duplicate keys.
    pub(crate) select: Option<(plan::InsertKind, Query)>,
}

/// A part of ALTER TABLE.
#[derive(Clone, Debug)]
pub(crate) enum AlterItem {
    AddColumn(Box<ColumnSpec>, Position),
    /// MODIFY and CHANGE, with the name that the column has.
    Modify(String, Box<ColumnSpec>, Position),
    AddForeignKey(ForeignSpec),
    Rename(Name),
    Options(TableOptions),
    /// CONVERT TO CHARACTER SET.
    Convert(CollationSpec),
    /// ORDER BY these columns, whose order rows do not keep.
    OrderBy(Vec<String>),
    /// What is the same whatever the table is.
    Action(AlterAction),
}

/// SHOW.
#[derive(Clone, Debug)]
pub(crate) struct ShowStatement {
    pub(crate) what: ShowWhat,
    pub(crate) like: Option<String>,
    /// The text of WHERE's expression.
    pub(crate) filter: Option<String>,
}

/// What SHOW shows.
#[derive(Clone, Debug)]
pub(crate) enum ShowWhat {
    /// Of a database, and whether FULL.
    Tables(Option<String>, bool),
    /// Of a table, and whether FULL.
    Columns(Name, bool),
    Index(Name),
    /// SHOW CREATE TABLE, or (true) VIEW.
    CreateTable(Name, bool),
    BinaryLogs,
    /// A query with `?` for the database, which of its columns LIKE looks at, and what it requires on the database.
    OfDatabase(Option<String>, &'static str, &'static str, Privileges),
    /// What is computed: see [`Statement::Ready`].
    Computed(Show),
    /// A query in MySQL's SQL, and which of its columns LIKE looks at.
    Query(String, &'static str),
}

/// A part of SET.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum SetPart {
    /// Scope, name, value; value `None`: DEFAULT.
    System(Scope, String, Option<Expr>),
    User(String, Expr),
    /// SET NAMES; otherwise SET CHARACTER SET, after which literals have that of the database.
    Names(CollationSpec, bool),
}

/// What stands before VIEW, PROCEDURE and so on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ProgramOptions {
    /// Another one than whoever says it.
    pub(crate) definer: Option<Who>,
    /// SQL SECURITY INVOKER, or DEFINER, if it says so.
    pub(crate) invoker: Option<bool>,
    pub(crate) algorithm: Option<ViewAlgorithm>,
    /// ALTER VIEW: what is not said stays.
    pub(crate) alters: bool,
}

/// CREATE VIEW and ALTER VIEW.
#[derive(Clone, Debug)]
pub(crate) struct CreateView {
    pub(crate) name: Name,
    pub(crate) replace: bool,
    pub(crate) columns: Vec<String>,
    pub(crate) query: Query,
    /// The query as it is written.
    pub(crate) text: String,
    pub(crate) options: ProgramOptions,
    pub(crate) check: Option<CheckOption>,
}

/// A statement.
#[derive(Clone, Debug)]
pub(crate) enum Statement {
    Grant {
        /// `None`: ALL; each with the columns that it is for.
        privileges: Vec<(Option<Privileges>, Vec<String>)>,
        /// Of a function (true) or procedure.
        routine: Option<bool>,
        /// With empty names for `*`.
        on: Name,
        accounts: Vec<Who>,
        option: bool,
        /// REVOKE.
        revoke: bool,
    },
    AlterDatabase(Option<String>, CollationSpec),
    Query(Box<Query>),
    Insert(Box<InsertStatement>),
    Update(Box<ChangedRows>, Vec<Assignment>),
    /// With the names or aliases of what is deleted from; none: the only table.
    Delete(Box<ChangedRows>, Vec<Name>),
    Explain(ExplainForm, Box<Statement>),
    CreateDatabase {
        name: String,
        if_not_exists: bool,
        collation: CollationSpec,
    },
    CreateTable(Box<CreateTable>),
    CreateTableLike {
        name: Name,
        like: Name,
        if_not_exists: bool,
        temporary: bool,
    },
    CreateView(Box<CreateView>),
    Call(Name, Vec<Expr>),
    /// Without what the session says.
    CreateRoutine {
        routine: Box<Routine>,
        if_not_exists: bool,
        definer: Option<Who>,
    },
    /// GET DIAGNOSTICS.
    Diagnostics {
        stacked: bool,
        /// The number of the condition that is asked about.
        condition: Option<Expr>,
        items: Vec<(Into, DiagnosticItem)>,
    },
    CreateTrigger {
        name: Name,
        table: Name,
        trigger: Box<Trigger>,
        /// FOLLOWS (true) or PRECEDES that one.
        beside: Option<(bool, String)>,
        if_not_exists: bool,
        definer: Option<Who>,
    },
    /// CHECKSUM TABLE; with QUICK there is none.
    Checksum {
        tables: Vec<Name>,
        quick: bool,
    },
    /// ANALYZE TABLE … UPDATE HISTOGRAM with so many buckets; `None`: DROP HISTOGRAM.
    Histograms {
        table: Name,
        columns: Vec<String>,
        buckets: Option<u32>,
    },
    Kill {
        connection: bool,
        id: Expr,
    },
    AlterTable(Name, Vec<AlterItem>),
    /// CREATE INDEX and DROP INDEX.
    ChangeIndex(Name, AlterItem),
    /// A variant of a statement that also needs global privileges: any one of each set.
    Restricted {
        needs: Vec<Privileges>,
        statement: Box<Statement>,
    },
    Set(Vec<SetPart>),
    Show(ShowStatement),
    /// The name, and what gives the text.
    Prepare(String, Expr),
    Do(Vec<Expr>),
    /// CREATE EVENT and ALTER EVENT.
    Event {
        event: Box<EventSpec>,
        /// CREATE, and whether IF NOT EXISTS.
        create: Option<bool>,
        when: Option<When>,
        definer: Option<Who>,
    },
    /// ANALYZE, CHECK, OPTIMIZE, REPAIR TABLE: answers a row per table.
    TableMaintenance {
        operation: String,
        tables: Vec<Name>,
        /// Only these of them; none: all.
        partitions: Option<Vec<String>>,
    },
    /// What lacks nothing but the session's database, where it names none, and account.
    Ready(Box<plan::Statement>),
}

impl From<plan::Statement> for Statement {
    fn from(ready: plan::Statement) -> Self {
        Self::Ready(Box::new(ready))
    }
}

impl From<Ddl> for Statement {
    fn from(ddl: Ddl) -> Self {
        plan::Statement::Ddl(ddl).into()
    }
}
