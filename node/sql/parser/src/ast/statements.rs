//! The syntax tree of statements other than queries.

use node_sql_types::accounts::{AccountName, Privileges};
use node_sql_types::charset::Charset;
use node_sql_types::literals::u64_from_be_bytes;
use node_sql_types::schema::partitions::Partitioning;
use node_sql_types::schema::programs::{
    CreationCharsets, EventStatus, Routine, Schedule, Trigger, ViewAlgorithm, ViewCheckOption,
};
use node_sql_types::schema::{CheckConstraint, ColumnDef, ColumnDefault, ForeignKey, TableName};
use node_sql_types::types::{ColumnType, StorageClass};

use super::{Expr, IntoTarget, Limit, OrderItem, QualifiedName, Query, TableRef, WithClause};
use crate::ast::{
    AlterAction, ColumnPosition, Command, DdlCommand, ExplainFormat, IndexSpec, Show, VariableScope,
};
use crate::lexer::TokenKind;

/// INSERT and REPLACE.
#[derive(Clone, Debug, PartialEq)]
pub struct InsertStatement {
    pub kind: InsertKind,
    /// Whether IGNORE was specified; also set for REPLACE IGNORE.
    pub ignore: bool,
    pub table: QualifiedName,
    pub columns: Option<Vec<String>>,
    pub source: InsertValues,
    /// The partitions named in a `PARTITION (…)` clause.
    pub partitions: Vec<String>,
    /// The alias of the new row: `AS alias(columns)`.
    pub row_alias: Option<(String, Vec<String>)>,
    pub on_duplicate: Vec<Assignment>,
}

/// Where the rows of an INSERT come from.
#[derive(Clone, Debug, PartialEq)]
pub enum InsertValues {
    Rows(Vec<Vec<Expr>>),
    Query(Box<Query>),
    /// The rows come from a file (LOAD DATA).
    File(Box<LoadDataSource>),
}

/// The input file of LOAD DATA and the mapping of its fields to columns.
#[derive(Clone, Debug, PartialEq)]
pub struct LoadDataSource {
    pub format: LoadDataFormat,
    /// LOCAL: the file is read from the client.
    pub local: bool,
    /// The column or variable that receives each field. `None` means all columns of the table.
    pub fields: Option<Vec<IntoTarget>>,
    pub set: Vec<Assignment>,
}

/// The clauses that select the rows of an UPDATE or DELETE.
#[derive(Clone, Debug, PartialEq)]
pub struct RowSelectionClauses {
    pub ignore: bool,
    pub with: WithClause,
    pub tables: TableRef,
    pub filter: Option<Expr>,
    pub order_by: Vec<OrderItem>,
    pub limit: Option<Limit>,
    /// Whether the SET clause assigns user variables.
    pub assigns_variables: bool,
}

/// `[[db.]table.]column = value`.
#[derive(Clone, Debug, PartialEq)]
pub struct Assignment {
    pub qualifier: Vec<String>,
    pub column: String,
    pub value: Expr,
}

/// The CHARACTER SET and COLLATE attributes of a definition, not yet resolved.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CollationSpec {
    pub charset: Option<String>,
    pub collation: Option<String>,
    /// The BINARY attribute, which selects the character set's binary collation.
    pub binary: bool,
}

/// A column of CREATE TABLE / ALTER TABLE.
#[derive(Clone, Debug, PartialEq)]
pub struct ColumnSpec {
    /// The column as written in the statement. It has a default value only if one was specified. Its
    /// collation is filled in later from the `collation` field, once the table's default collation is known.
    pub column: ColumnDef,
    pub collation: CollationSpec,
    pub primary: bool,
    pub unique: bool,
    /// Whether the column was explicitly declared NULL or DEFAULT NULL.
    pub explicit_null: bool,
    /// Whether the column has the NULL attribute.
    pub has_null_attribute: bool,
    pub written_default: Option<WrittenDefault>,
    pub checks: Vec<CheckConstraint>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct ForeignKeySpec {
    pub name: Option<String>,
    /// The name of the supporting index, used if the constraint is unnamed.
    pub index_name: Option<String>,
    /// The foreign key, without its name. The database of the parent table is empty unless it was specified.
    pub key: ForeignKey,
}

/// A column, index or constraint definition in CREATE TABLE.
#[derive(Clone, Debug, PartialEq)]
pub enum TableElement {
    Column(Box<ColumnSpec>),
    Index(IndexSpec),
    Foreign(ForeignKeySpec),
    Check(CheckConstraint),
}

/// The table options that follow the column list of CREATE TABLE.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TableOptions {
    pub collation: CollationSpec,
    pub comment: Option<String>,
    pub auto_increment: Option<u64>,
    pub engine: Option<String>,
    /// Options that have no effect and are stored only for SHOW CREATE TABLE, in the order of `OPTIONS`.
    pub display_only: Vec<(&'static str, String)>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct CreateTable {
    pub name: QualifiedName,
    pub if_not_exists: bool,
    pub temporary: bool,
    pub items: Vec<TableElement>,
    pub options: TableOptions,
    pub partitioning: Option<Box<Partitioning>>,
    /// The query of CREATE TABLE … SELECT, and how duplicate keys are handled.
    pub select: Option<(InsertKind, Query)>,
}

/// A DEFAULT clause, whose meaning can depend on the column's type.
#[derive(Clone, Debug, PartialEq)]
pub struct WrittenDefault {
    pub value: ColumnDefault,
    /// The clause's first token after the introducer.
    pub token: TokenKind,
    /// The character set of a literal such as `_latin1'a'`.
    pub introducer: Option<String>,
}

impl WrittenDefault {
    pub fn for_type(self, ty: &ColumnType) -> ColumnDefault {
        let is_numeric =
            matches!(ty.storage_class(), StorageClass::Integer | StorageClass::Real | StorageClass::Decimal);
        ColumnDefault::Literal(match (&self.token, ty) {
            (TokenKind::Bytes(bytes), _) if is_numeric && self.introducer.is_none() => {
                u64_from_be_bytes(bytes).to_string()
            }
            (TokenKind::Str(text), ColumnType::Bit(_)) => u64_from_be_bytes(text.as_bytes()).to_string(),
            (TokenKind::Int(digits), ColumnType::Year) if digits.parse() == Ok(0) => "0000".to_owned(),
            _ => return self.value,
        })
    }
}

/// One clause of ALTER TABLE.
#[derive(Clone, Debug)]
pub enum AlterItem {
    AddColumn(Box<ColumnSpec>, ColumnPosition),
    /// MODIFY or CHANGE, with the column's current name.
    Modify(String, Box<ColumnSpec>, ColumnPosition),
    /// ALTER COLUMN … SET DEFAULT.
    SetDefault(String, WrittenDefault),
    AddForeignKey(ForeignKeySpec),
    Rename(QualifiedName),
    Options(TableOptions),
    /// CONVERT TO CHARACTER SET.
    Convert(CollationSpec),
    /// ORDER BY, which is accepted but does not reorder rows.
    OrderBy(Vec<super::SortColumn>),
    /// An action that can be planned without looking at the table's current definition.
    Action(AlterAction),
}

#[derive(Clone, Debug)]
pub struct ShowStatement {
    pub kind: ShowKind,
    pub like: Option<String>,
    /// The text of WHERE's expression.
    pub filter: Option<String>,
}

/// The variant of a SHOW statement.
#[derive(Clone, Debug)]
pub enum ShowKind {
    /// SHOW TABLES: the database, and whether FULL was specified.
    Tables(Option<String>, bool),
    /// SHOW COLUMNS: the table, and whether FULL was specified.
    Columns(QualifiedName, bool),
    Index(QualifiedName),
    /// SHOW CREATE TABLE, or SHOW CREATE VIEW if the flag is true.
    CreateTable(QualifiedName, bool),
    /// A SHOW statement that is rewritten as a query about one database. The fields are the database, the SQL
    /// text with `?` in place of the database name, the column that LIKE filters, and the privileges required
    /// on the database.
    DatabaseQuery(Option<String>, &'static str, &'static str, Privileges),
    /// A result that the executor computes without a query.
    Computed(Show),
    /// A SHOW statement that is rewritten as a query: its text in MySQL syntax, and the column that LIKE
    /// filters.
    Query(String, &'static str),
}

/// One assignment in a SET statement.
#[derive(Clone, Debug, PartialEq)]
pub enum SetAssignment {
    /// A system variable's scope, name and value. `None` means DEFAULT.
    System {
        scope: VariableScope,
        prefix: VariablePrefix,
        name: String,
        value: Option<Expr>,
    },
    User(String, Expr),
    /// SET NAMES if the flag is true. Otherwise SET CHARACTER SET, which gives literals the database's
    /// character set.
    Names(CollationSpec, bool),
}

/// What precedes a variable's name in SET.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VariablePrefix {
    /// Nothing, so the name can be a local variable.
    None,
    /// Only `@@`.
    AtSigns,
    /// A scope, as in `SESSION name` or `@@session.name`.
    Scope,
    /// The global scope, in a statement with `PERSIST_ONLY`.
    PersistOnly,
}

/// The ALGORITHM, DEFINER and SQL SECURITY clauses of a view or stored program.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ViewOrProgramOptions {
    /// The DEFINER; `None` means the current user.
    pub definer: Option<AccountName>,
    /// True for SQL SECURITY INVOKER, false for DEFINER, `None` if unspecified.
    pub invoker: Option<bool>,
    pub algorithm: Option<ViewAlgorithm>,
    /// True for ALTER VIEW, where unspecified options keep their values.
    pub is_alter: bool,
}

/// CREATE VIEW and ALTER VIEW.
#[derive(Clone, Debug)]
pub struct CreateView {
    pub name: QualifiedName,
    pub replace: bool,
    pub columns: Vec<String>,
    pub query: Query,
    /// The source text of the query.
    pub text: String,
    pub options: ViewOrProgramOptions,
    pub check: Option<ViewCheckOption>,
}

#[derive(Clone, Debug)]
pub enum Statement {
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
        if_exists: bool,
    },
    AlterDatabase(Option<String>, CollationSpec),
    Query(Box<Query>),
    Insert(Box<InsertStatement>),
    Update(Box<RowSelectionClauses>, Vec<Assignment>),
    /// DELETE, with the names or aliases of its target tables. The list is empty for a single-table DELETE.
    Delete(Box<RowSelectionClauses>, Vec<QualifiedName>),
    Explain {
        format: ExplainFormat,
        into: Option<String>,
        statement: Box<Statement>,
    },
    CreateDatabase {
        name: String,
        if_not_exists: bool,
        collation: CollationSpec,
    },
    /// CREATE DATABASE … FROM TEMPLATE.
    CopyDatabase {
        name: String,
        template: String,
        if_not_exists: bool,
    },
    ResetDatabase {
        name: String,
        template: Option<String>,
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
    /// CREATE PROCEDURE or CREATE FUNCTION. Session settings such as `sql_mode` are added later, when the
    /// statement is planned.
    CreateRoutine {
        /// What was written for each parameter, and then for the return type.
        collations: Vec<CollationSpec>,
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
    PurgeLogsBefore(Expr),
    Replication(ReplicationRequest<Expr>),
    AlterTable(QualifiedName, Vec<AlterItem>),
    /// CREATE INDEX and DROP INDEX.
    ChangeIndex(QualifiedName, Vec<AlterItem>),
    /// A statement that also requires global privileges. The account needs at least one privilege from each
    /// listed set.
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
    Command(Box<Command>),
}

impl From<Command> for Statement {
    fn from(command: Command) -> Self {
        Self::Command(Box::new(command))
    }
}

impl From<DdlCommand> for Statement {
    fn from(ddl: DdlCommand) -> Self {
        Command::Ddl(ddl).into()
    }
}

/// The ON SCHEDULE clause of an event.
#[derive(Clone, Debug)]
pub enum EventSchedule {
    At(Expr),
    Every { amount: Expr, unit: String, starts: Option<Expr>, ends: Option<Expr> },
}

/// An item that GET DIAGNOSTICS can return.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiagnosticItem {
    /// The number of conditions.
    Number,
    RowCount,
    SqlState,
    Code,
    Message,
    /// A condition information item that SIGNAL can set, by name. It is empty by default, except that
    /// CLASS_ORIGIN and SUBCLASS_ORIGIN are `ISO 9075` or `MySQL`, depending on the SQLSTATE.
    ConditionItem(&'static str),
}

/// How an INSERT, INSERT IGNORE or REPLACE handles a duplicate key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InsertKind {
    /// A duplicate is an error, or triggers ON DUPLICATE KEY UPDATE.
    Insert,
    /// A duplicate is skipped, and invalid values raise warnings instead of errors.
    Ignore,
    /// The existing row is deleted first.
    Replace,
}

/// The file name and the FIELDS, LINES and CHARACTER SET options of LOAD DATA.
#[derive(Clone, Debug, PartialEq)]
pub struct LoadDataFormat {
    pub name: String,
    /// The file's character set; `None` means UTF-8.
    pub charset: Option<Charset>,
    /// CHARACTER SET binary: the contents need not be valid UTF-8.
    pub binary: bool,
    pub field_terminator: Vec<u8>,
    pub enclosure: Option<u8>,
    pub escape: Option<u8>,
    /// LINES STARTING BY: text before the prefix is skipped, as are lines without it.
    pub line_prefix: Vec<u8>,
    pub line_terminator: Vec<u8>,
    /// IGNORE n LINES: the number of initial lines to skip.
    pub ignore_lines: u64,
}

impl LoadDataFormat {
    /// Creates a format with LOAD DATA's default options.
    pub fn new(name: String, charset: Option<Charset>) -> Self {
        Self {
            name,
            charset,
            binary: false,
            field_terminator: b"\t".to_vec(),
            enclosure: None,
            escape: Some(b'\\'),
            line_prefix: Vec::new(),
            line_terminator: b"\n".to_vec(),
            ignore_lines: 0,
        }
    }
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

/// START, STOP or RESET REPLICA, or `ALTER SYSTEM REPLICATION` with a command in JSON.
#[derive(Clone, Debug, PartialEq)]
pub enum ReplicationRequest<E> {
    Start,
    Stop,
    Reset,
    Json(E),
}
