//! The syntax tree of statements other than queries.

use node_sql_catalog::accounts::{AccountName, Privileges};
use node_sql_catalog::catalog::{
    CheckConstraint, CheckOption, ColumnDef, ForeignKey, Routine, Trigger, ViewAlgorithm,
};
use node_sql_catalog::load_data::FileFormat;
use node_sql_catalog::partitions::Partitioning;
use node_sql_catalog::plan::{
    self, AlterAction, ColumnPosition, Ddl, DiagnosticItem, EventSpec, ExplainFormat, Show, VariableScope,
};

use super::super::events::EventSchedule;
use super::{Expr, IntoTarget, Limit, OrderItem, QualifiedName, Query, TableRef, WithClause};

/// INSERT and REPLACE.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct InsertStatement {
    pub(crate) kind: plan::InsertKind,
    /// Whether IGNORE was specified; also set for REPLACE IGNORE.
    pub(crate) ignore: bool,
    pub table: QualifiedName,
    pub(crate) columns: Option<Vec<String>>,
    pub(crate) source: InsertValues,
    /// PARTITION (…).
    pub(crate) partitions: Vec<String>,
    /// The alias of the new row: `AS alias(columns)`.
    pub(crate) row_alias: Option<(String, Vec<String>)>,
    pub(crate) on_duplicate: Vec<Assignment>,
}

/// Where the rows of an INSERT come from.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum InsertValues {
    Rows(Vec<Vec<Expr>>),
    Query(Box<Query>),
    /// LOAD DATA.
    File(Box<LoadDataSource>),
}

/// The input file of LOAD DATA and the mapping of its fields to columns.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct LoadDataSource {
    pub(crate) format: FileFormat,
    /// LOCAL: the file is read from the client.
    pub(crate) local: bool,
    /// The column or variable that receives each field. `None` means all columns of the table.
    pub(crate) fields: Option<Vec<IntoTarget>>,
    pub(crate) set: Vec<Assignment>,
}

/// The clauses that select the rows of an UPDATE or DELETE.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct DmlClauses {
    pub(crate) ignore: bool,
    pub(crate) with: WithClause,
    pub tables: TableRef,
    pub(crate) filter: Option<Expr>,
    pub(crate) order_by: Vec<OrderItem>,
    pub(crate) limit: Option<Limit>,
    /// Whether the SET clause assigns user variables.
    pub(crate) assigns_variables: bool,
}

/// `[[db.]table.]column = value`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Assignment {
    pub(crate) qualifier: Vec<String>,
    pub(crate) column: String,
    pub(crate) value: Expr,
}

/// The CHARACTER SET and COLLATE attributes of a definition, not yet resolved.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct CollationSpec {
    pub(crate) charset: Option<String>,
    pub(crate) collation: Option<String>,
    /// The BINARY attribute, which selects the character set's binary collation.
    pub(crate) binary: bool,
}

/// A column of CREATE TABLE / ALTER TABLE.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ColumnSpec {
    /// The column as written. Its collation is resolved from `collation` once the table's default is known,
    /// and it has a default value only if one was specified.
    pub(crate) column: ColumnDef,
    pub(crate) collation: CollationSpec,
    pub(crate) primary: bool,
    pub(crate) unique: bool,
    /// Whether the column was explicitly declared NULL.
    pub(crate) explicit_null: bool,
    pub(crate) checks: Vec<CheckConstraint>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ForeignKeySpec {
    pub(crate) name: Option<String>,
    /// The name of the supporting index, used if the constraint is unnamed.
    pub(crate) index_name: Option<String>,
    /// The key without its name. The parent's database is empty unless it was specified.
    pub(crate) key: ForeignKey,
}

/// A column, index or constraint definition in CREATE TABLE.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum TableElement {
    Column(Box<ColumnSpec>),
    Index(plan::IndexSpec),
    Foreign(ForeignKeySpec),
    Check(CheckConstraint),
}

/// The table options that follow the column list of CREATE TABLE.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct TableOptions {
    pub(crate) collation: CollationSpec,
    pub(crate) comment: Option<String>,
    pub(crate) auto_increment: Option<u64>,
    pub(crate) engine: Option<String>,
    /// Options that have no effect and are stored only for SHOW CREATE TABLE, in the order of `OPTIONS`.
    pub(crate) display_only: Vec<(&'static str, String)>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct CreateTable {
    pub(crate) name: QualifiedName,
    pub(crate) if_not_exists: bool,
    pub(crate) temporary: bool,
    pub(crate) items: Vec<TableElement>,
    pub(crate) options: TableOptions,
    pub(crate) partitioning: Option<Box<Partitioning>>,
    /// The query of CREATE TABLE … SELECT, and how duplicate keys are handled.
    pub(crate) select: Option<(plan::InsertKind, Query)>,
}

/// One clause of ALTER TABLE.
#[derive(Clone, Debug)]
pub(crate) enum AlterItem {
    AddColumn(Box<ColumnSpec>, ColumnPosition),
    /// MODIFY or CHANGE, with the column's current name.
    Modify(String, Box<ColumnSpec>, ColumnPosition),
    AddForeignKey(ForeignKeySpec),
    Rename(QualifiedName),
    Options(TableOptions),
    /// CONVERT TO CHARACTER SET.
    Convert(CollationSpec),
    /// ORDER BY, which is accepted but does not reorder rows.
    OrderBy(Vec<String>),
    /// An action that needs no binding against the table's definition.
    Action(AlterAction),
}

#[derive(Clone, Debug)]
pub(crate) struct ShowStatement {
    pub(crate) kind: ShowKind,
    pub(crate) like: Option<String>,
    /// The text of WHERE's expression.
    pub(crate) filter: Option<String>,
}

/// The variant of a SHOW statement.
#[derive(Clone, Debug)]
pub(crate) enum ShowKind {
    /// SHOW TABLES: the database, and whether FULL was specified.
    Tables(Option<String>, bool),
    /// SHOW COLUMNS: the table, and whether FULL was specified.
    Columns(QualifiedName, bool),
    Index(QualifiedName),
    /// SHOW CREATE TABLE, or SHOW CREATE VIEW if the flag is true.
    CreateTable(QualifiedName, bool),
    BinaryLogs,
    /// A query about one database: the database, the SQL with `?` in its place, the column that LIKE filters,
    /// and the privileges required on the database.
    DatabaseQuery(Option<String>, &'static str, &'static str, Privileges),
    /// A result that the executor computes without a query; see [`Statement::Preplanned`].
    Computed(Show),
    /// A query in MySQL syntax, and the column that LIKE filters.
    Query(String, &'static str),
}

/// One assignment in a SET statement.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum SetAssignment {
    /// A system variable's scope, name and value. `None` means DEFAULT.
    System(VariableScope, String, Option<Expr>),
    User(String, Expr),
    /// SET NAMES if the flag is true. Otherwise SET CHARACTER SET, which gives literals the database's
    /// character set.
    Names(CollationSpec, bool),
}

/// The ALGORITHM, DEFINER and SQL SECURITY clauses of a view or stored program.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ProgramOptions {
    /// The DEFINER; `None` means the current user.
    pub(crate) definer: Option<AccountName>,
    /// True for SQL SECURITY INVOKER, false for DEFINER, `None` if unspecified.
    pub(crate) invoker: Option<bool>,
    pub(crate) algorithm: Option<ViewAlgorithm>,
    /// True for ALTER VIEW, where unspecified options keep their values.
    pub(crate) is_alter: bool,
}

/// CREATE VIEW and ALTER VIEW.
#[derive(Clone, Debug)]
pub(crate) struct CreateView {
    pub(crate) name: QualifiedName,
    pub(crate) replace: bool,
    pub(crate) columns: Vec<String>,
    pub(crate) query: Query,
    /// The source text of the query.
    pub(crate) text: String,
    pub(crate) options: ProgramOptions,
    pub(crate) check: Option<CheckOption>,
}

#[derive(Clone, Debug)]
pub(crate) enum Statement {
    Grant {
        /// Each privilege with the columns that it applies to. `None` means ALL.
        privileges: Vec<(Option<Privileges>, Vec<String>)>,
        /// Set for a grant on a routine: true for a function, false for a procedure.
        routine: Option<bool>,
        /// The object of the grant. An empty name means `*`.
        on: QualifiedName,
        accounts: Vec<AccountName>,
        grant_option: bool,
        /// True for REVOKE.
        revoke: bool,
    },
    AlterDatabase(Option<String>, CollationSpec),
    Query(Box<Query>),
    Insert(Box<InsertStatement>),
    Update(Box<DmlClauses>, Vec<Assignment>),
    /// DELETE, with the names or aliases of its target tables. The list is empty for a single-table DELETE.
    Delete(Box<DmlClauses>, Vec<QualifiedName>),
    Explain(ExplainFormat, Box<Statement>),
    CreateDatabase {
        name: String,
        if_not_exists: bool,
        collation: CollationSpec,
    },
    CreateTable(Box<CreateTable>),
    CreateTableLike {
        name: QualifiedName,
        like: QualifiedName,
        if_not_exists: bool,
        temporary: bool,
    },
    CreateView(Box<CreateView>),
    Call(QualifiedName, Vec<Expr>),
    /// CREATE PROCEDURE or FUNCTION. The binder adds session settings such as `sql_mode`.
    CreateRoutine {
        routine: Box<Routine>,
        if_not_exists: bool,
        definer: Option<AccountName>,
    },
    /// GET DIAGNOSTICS.
    Diagnostics {
        stacked: bool,
        /// The number of the condition to report.
        condition: Option<Expr>,
        items: Vec<(IntoTarget, DiagnosticItem)>,
    },
    CreateTrigger {
        name: QualifiedName,
        table: QualifiedName,
        trigger: Box<Trigger>,
        /// FOLLOWS (true) or PRECEDES (false), and the name of the other trigger.
        ordering: Option<(bool, String)>,
        if_not_exists: bool,
        definer: Option<AccountName>,
    },
    /// CHECKSUM TABLE. With QUICK no checksum is computed.
    Checksum {
        tables: Vec<QualifiedName>,
        quick: bool,
    },
    /// ANALYZE TABLE … UPDATE HISTOGRAM, or DROP HISTOGRAM if `buckets` is `None`.
    Histograms {
        table: QualifiedName,
        columns: Vec<String>,
        buckets: Option<u32>,
    },
    Kill {
        connection: bool,
        id: Expr,
    },
    AlterTable(QualifiedName, Vec<AlterItem>),
    /// CREATE INDEX and DROP INDEX.
    ChangeIndex(QualifiedName, AlterItem),
    /// A statement that also requires global privileges: at least one from each set.
    Restricted {
        required: Vec<Privileges>,
        statement: Box<Statement>,
    },
    Set(Vec<SetAssignment>),
    Show(ShowStatement),
    /// PREPARE: the statement name, and the expression that yields its text.
    Prepare(String, Expr),
    Do(Vec<Expr>),
    /// CREATE EVENT and ALTER EVENT.
    Event {
        event: Box<EventSpec>,
        /// `Some(if_not_exists)` for CREATE EVENT, `None` for ALTER EVENT.
        create: Option<bool>,
        schedule: Option<EventSchedule>,
        definer: Option<AccountName>,
    },
    /// ANALYZE, CHECK, OPTIMIZE or REPAIR TABLE, which return a status row for each table.
    TableMaintenance {
        operation: String,
        tables: Vec<QualifiedName>,
        /// The partitions to process; an empty list means all.
        partitions: Option<Vec<String>>,
    },
    /// A plan built directly by the parser. The binder only fills in the session's default database and
    /// account.
    Preplanned(Box<plan::Statement>),
}

impl From<plan::Statement> for Statement {
    fn from(ready: plan::Statement) -> Self {
        Self::Preplanned(Box::new(ready))
    }
}

impl From<Ddl> for Statement {
    fn from(ddl: Ddl) -> Self {
        plan::Statement::Ddl(ddl).into()
    }
}
