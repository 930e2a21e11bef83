//! Definitions of tables and databases, and what a statement may look up of them. `schema` keeps them.

use std::sync::Arc;

use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnType, Storage, Value};
use serde::{Deserialize, Serialize};

use crate::accounts::{Accounts, Rights, Who};
use crate::forms;
use crate::partitions::Partitioning;
use crate::program::{Compiled, Program};
use crate::schedule::Scheduled;
use crate::statistics::Statistics;
use crate::store::{Key, OpenTransaction};

/// A column's default.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Default {
    /// `DEFAULT NULL`, written or implied.
    Null,
    /// A literal as text; it is converted to the column's type when used.
    Literal(String),
    /// `CURRENT_TIMESTAMP[(fsp)]`.
    CurrentTimestamp,
    /// `DEFAULT (expression)`: MySQL's text.
    Expression(String),
}

/// `GENERATED ALWAYS AS (expression)`. Its values are stored in either case.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Generated {
    /// MySQL's text.
    pub expression: String,
    /// STORED, not VIRTUAL.
    pub stored: bool,
}

/// A CHECK constraint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    pub name: String,
    /// MySQL's text.
    pub expression: String,
    pub enforced: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ColumnDef {
    /// Its name as written.
    pub name: String,
    pub ty: ColumnType,
    /// False for NOT NULL.
    pub nullable: bool,
    /// None: no default (1364 when it is left out of an INSERT).
    pub default: Option<Default>,
    pub auto_increment: bool,
    pub on_update_now: bool,
    pub comment: String,
    /// Number within the table that never changes and is never used again: names the column in stored rows.
    #[serde(default)]
    pub id: u32,
    /// What the column is, as text, in rows that were stored before it was added; `None`: NULL.
    #[serde(default)]
    pub added_with: Option<String>,
    #[serde(default)]
    pub generated: Option<Generated>,
    /// INVISIBLE: `*` does not show it, and an INSERT without a list of columns does not give it.
    #[serde(default)]
    pub invisible: bool,
    /// It was given a character set or a collation, which is shown even if the table has the same.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub own_collation: bool,
}

/// The name of a column that only an index has: for `KEY ((expression))`. The expression follows.
pub const OF_INDEX: &str = "!hidden!";

impl ColumnDef {
    /// The expression, if only an index has the column.
    pub fn of_index(&self) -> Option<&str> {
        self.name.strip_prefix(OF_INDEX)
    }
    /// Whether it stands for `CAST(… AS … ARRAY)` in an index: it is computed otherwise than its name says.
    pub fn is_multi_valued(&self) -> bool {
        self.of_index().zip(self.generated.as_ref()).is_some_and(|(said, by)| said != by.expression)
    }
    /// A column that may be NULL and defaults to it.
    pub fn new(name: impl Into<String>, ty: ColumnType) -> Self {
        Self {
            name: name.into(),
            ty,
            nullable: true,
            default: Some(Default::Null),
            auto_increment: false,
            on_update_now: false,
            comment: String::new(),
            id: 0,
            added_with: None,
            generated: None,
            invisible: false,
            own_collation: false,
        }
    }
    /// A NOT NULL column without a default.
    pub fn required(name: impl Into<String>, ty: ColumnType) -> Self {
        Self { nullable: false, default: None, ..Self::new(name, ty) }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexDef {
    /// Its number within the table: 1 is the primary key's.
    pub id: u32,
    /// Its name: `PRIMARY` for the primary key.
    pub name: String,
    /// Ordinals into [`TableDef::columns`].
    pub columns: Vec<usize>,
    /// Prefix length in characters or bytes of each column (`KEY (name(10))`); may be empty: none has one.
    #[serde(default)]
    pub prefixes: Vec<Option<u32>>,
    /// Which columns were said to be DESC; may be empty: none was. Shown only: entries are read in either direction.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub descending: Vec<bool>,
    /// UNIQUE or the primary key.
    pub unique: bool,
    pub primary: bool,
    /// Finds rows by the words in its columns.
    #[serde(default)]
    pub fulltext: bool,
    /// Of a geometry. It has no entries: whoever looks for places reads the rows.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub spatial: bool,
    /// WITH PARSER ngram: by each two letters that stand side by side, instead of words.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ngram: bool,
    #[serde(default)]
    pub comment: String,
    /// No query is planned with it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub invisible: bool,
    /// It came with a foreign key, and goes when another index begins with its columns ([`crate::indexes::needed_indexes`]).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub generated: bool,
    /// USING BTREE was said. Shown only: all are.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub btree: bool,
}

impl IndexDef {
    /// Whether a foreign key of these columns can find its rows with it.
    pub fn serves(&self, columns: &[usize]) -> bool {
        let whole = self.prefixes.iter().take(columns.len()).all(Option::is_none);
        self.is_ordered() && whole && self.columns.starts_with(columns)
    }
    /// Whether its entries are in the order of its columns' values.
    pub fn is_ordered(&self) -> bool {
        !self.fulltext && !self.spatial
    }
    /// Whether it finds the same rows in the same order as the other.
    pub fn is_twin(&self, other: &Self) -> bool {
        let does = |index: &Self| (index.unique, index.primary, index.fulltext);
        does(self) == does(other)
            && self.columns == other.columns
            && self.prefixes == other.prefixes
            && self.descending == other.descending
    }
}

/// Whether a table can be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, std::default::Default)]
pub enum TableState {
    #[default]
    Public,
    /// A long change is under way: reads only.
    ReadOnly,
    /// It is made by CREATE TABLE … SELECT, and its rows are not there yet: only the sessions of the instance that does so
    /// know it.
    Unfilled,
}

/// A FOREIGN KEY.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForeignKey {
    pub name: String,
    /// Columns of this table, by name.
    pub columns: Vec<String>,
    /// The other table's database.
    pub parent_database: String,
    pub parent_table: String,
    pub parent_columns: Vec<String>,
    /// `RESTRICT`, `CASCADE`, `SET NULL`, `NO ACTION`.
    pub on_delete: String,
    pub on_update: String,
}

/// How a parameter of a procedure is passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Mode {
    In,
    Out,
    InOut,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Parameter {
    pub name: String,
    pub mode: Mode,
    pub ty: ColumnType,
}

/// Character set of the client, collations of its connection and of the database when a program or a view was made.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MadeWith {
    pub client: String,
    pub connection: String,
    pub database: String,
}

impl std::default::Default for MadeWith {
    fn default() -> Self {
        let usual = || Collation::default().name().to_owned();
        Self { client: "utf8mb4".to_owned(), connection: usual(), database: usual() }
    }
}

/// A stored procedure or function.
#[derive(Clone, Debug, std::default::Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Routine {
    pub database: String,
    pub name: String,
    pub parameters: Vec<Parameter>,
    /// The type of a function; a procedure has none.
    pub returns: Option<ColumnType>,
    /// MySQL's text, and what is written between the parameters and it.
    pub body: String,
    pub characteristics: String,
    pub sql_mode: String,
    pub definer: String,
    /// Seconds since 1970.
    pub created: u64,
    /// Its parameters as they were written.
    #[serde(default)]
    pub written: Option<String>,
    #[serde(default)]
    pub made_with: MadeWith,
}

/// What is said of a routine between its parameters and its body; `None`: nothing.
#[derive(Clone, Debug, PartialEq, Eq, std::default::Default)]
pub struct Characteristics {
    /// `CONTAINS SQL`, `NO SQL`, `READS SQL DATA`, `MODIFIES SQL DATA`.
    pub data: Option<&'static str>,
    pub deterministic: Option<bool>,
    /// SQL SECURITY INVOKER, not DEFINER.
    pub invoker: Option<bool>,
    pub comment: Option<String>,
}

impl Characteristics {
    /// With what is said later.
    pub fn altered(self, by: Self) -> Self {
        Self {
            data: by.data.or(self.data),
            deterministic: by.deterministic.or(self.deterministic),
            invoker: by.invoker.or(self.invoker),
            comment: by.comment.or(self.comment),
        }
    }
}

impl std::fmt::Display for Characteristics {
    /// As SHOW CREATE PROCEDURE has them: what is usual is not shown.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let comment = self.comment.as_ref().filter(|comment| !comment.is_empty());
        let parts = [
            self.data.filter(|data| *data != "CONTAINS SQL").map(str::to_owned),
            self.deterministic.filter(|is| *is).map(|_| "DETERMINISTIC".to_owned()),
            self.invoker.filter(|is| *is).map(|_| "SQL SECURITY INVOKER".to_owned()),
            comment.map(|comment| format!("COMMENT '{}'", comment.replace('\'', "''"))),
        ];
        f.write_str(&parts.into_iter().flatten().collect::<Vec<_>>().join("\n    "))
    }
}

/// When a trigger runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    #[default]
    Insert,
    Update,
    Delete,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trigger {
    pub name: String,
    /// BEFORE, not AFTER.
    pub before: bool,
    pub event: Event,
    pub body: String,
    pub sql_mode: String,
    pub definer: String,
    pub created: u64,
    #[serde(default)]
    pub made_with: MadeWith,
}

/// What a view shows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct View {
    /// MySQL's text of the query.
    pub query: String,
    /// Names given to its columns; none: those of the query.
    pub columns: Vec<String>,
    /// The default database, and the `sql_mode`, that the text was written with.
    pub database: Option<String>,
    pub sql_mode: String,
    /// Who made it: `user@host`.
    pub definer: String,
    /// SQL SECURITY INVOKER: the rights of whoever reads it count.
    #[serde(default)]
    pub invoker: bool,
    /// WITH CHECK OPTION.
    #[serde(default)]
    pub check: Option<CheckOption>,
    /// Rows can be changed through it.
    #[serde(default)]
    pub updatable: bool,
    /// ALGORITHM = TEMPTABLE: what it shows is never changed through it.
    #[serde(default)]
    pub temptable: bool,
    /// ALGORITHM = MERGE, which is done where it can be anyway.
    #[serde(default)]
    pub merge: bool,
    #[serde(default)]
    pub made_with: MadeWith,
}

impl View {
    /// How it was said to be read.
    pub fn algorithm(&self) -> ViewAlgorithm {
        match (self.temptable, self.merge) {
            (true, _) => ViewAlgorithm::Temptable,
            (false, true) => ViewAlgorithm::Merge,
            (false, false) => ViewAlgorithm::Undefined,
        }
    }
}

/// ALGORITHM of a view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ViewAlgorithm {
    /// Whatever is possible.
    Undefined,
    /// Its query becomes part of the one around it.
    Merge,
    /// Its rows are read first.
    Temptable,
}

impl ViewAlgorithm {
    /// In upper case.
    pub fn name(self) -> &'static str {
        match self {
            Self::Undefined => "UNDEFINED",
            Self::Merge => "MERGE",
            Self::Temptable => "TEMPTABLE",
        }
    }
}

/// Which conditions a row must fulfil that is written through a view.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CheckOption {
    /// The view's own.
    Local,
    /// Those of the views below it, too.
    Cascaded,
}

impl CheckOption {
    /// In upper case.
    pub fn name(self) -> &'static str {
        match self {
            Self::Local => "LOCAL",
            Self::Cascaded => "CASCADED",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, std::default::Default)]
pub struct TableDef {
    /// Its number, never used again; begins the keys of its rows. 0: it is computed, or being created.
    pub id: u32,
    pub database: String,
    pub name: String,
    pub columns: Vec<ColumnDef>,
    /// Its indexes. The primary key is the first; a table without one has a hidden key and no index here
    /// that is `primary`.
    pub indexes: Vec<IndexDef>,
    /// The smallest AUTO_INCREMENT value to give out, where the table has been told one.
    pub auto_increment: Option<u64>,
    /// How often ALTER TABLE has told it one: what instances have given out before that does not count any more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renumbered: Option<u64>,
    /// Default collation of columns.
    pub collation: Collation,
    pub comment: String,
    /// The ENGINE shown: `InnoDB`.
    pub engine: String,
    /// Grows with every change of the table.
    pub version: u64,
    #[serde(default)]
    pub state: TableState,
    #[serde(default)]
    pub next_column_id: u32,
    #[serde(default)]
    pub next_index_id: u32,
    #[serde(default)]
    pub foreign_keys: Vec<ForeignKey>,
    #[serde(default)]
    pub checks: Vec<Check>,
    /// In the order in which they run.
    #[serde(default)]
    pub triggers: Vec<Trigger>,
    /// It is a view: its columns are what they were when it was made.
    #[serde(default)]
    pub view: Option<View>,
    /// Seconds since 1970 when it was created.
    #[serde(default)]
    pub created: u64,
    /// PARTITION BY.
    #[serde(default)]
    pub partitioning: Option<Partitioning>,
    /// It is temporary: what the catalog calls it, as its name hides other tables from one session only.
    #[serde(default)]
    pub temporary: Option<String>,
    /// Options that are kept to be shown: `ROW_FORMAT` and the like, with their values.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub options: Vec<(String, String)>,
    /// Of columns by their names: JSON, as `information_schema.COLUMN_STATISTICS` has it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub histograms: Vec<(String, String)>,
    /// How its indexes sort texts: [`WEIGHTS`] of the build that made them.
    #[serde(default)]
    pub weights: u8,
}

/// Grows whenever collations order or compare any letters otherwise than before. A table with a new one has a new form
/// ([`TableDef::form`]), and gets it once all instances read that.
pub const WEIGHTS: u8 = 3;

/// Since which [`WEIGHTS`] a collation orders texts as it does now.
fn ordered_since(collation: Collation) -> u8 {
    if collation.name() == "latin1_general_cs" { 3 } else { 2 }
}

impl TableDef {
    /// Whether texts can be looked for in an index: an earlier release may have sorted them otherwise.
    pub fn is_current(&self, index: &IndexDef) -> bool {
        let collations = index.columns.iter().filter_map(|column| self.columns[*column].ty.collation());
        collations.map(ordered_since).all(|since| self.weights >= since)
    }
    /// Whether one of its indexes is not current. Such a table is read by the others, and written once it has been stored
    /// anew (`ddl`).
    pub fn is_outdated(&self) -> bool {
        self.weights < WEIGHTS && !self.indexes.iter().all(|index| self.is_current(index))
    }
    /// The lowest of the [`forms`] that has all of what the definition says.
    pub fn form(&self) -> u8 {
        let mut types = self.columns.iter().map(|column| &column.ty);
        let is_later = |ty: &ColumnType| match ty.collation() {
            Some(collation) => collation.info().new,
            None => matches!(ty, ColumnType::Geometry { .. }),
        };
        match self.state {
            _ if self.collation.info().new || types.any(is_later) => forms::LATER_TYPES,
            _ if self.columns.iter().any(ColumnDef::is_multi_valued) => forms::LATER_TYPES,
            TableState::Public | TableState::ReadOnly => forms::FIRST,
            TableState::Unfilled => forms::UNFILLED_TABLES,
        }
    }
    /// Its name in the catalog.
    pub fn stored_name(&self) -> &str {
        self.temporary.as_deref().unwrap_or(&self.name)
    }
    /// The ordinal of a column, whatever the case of its letters.
    pub fn column(&self, name: &str) -> Option<usize> {
        self.columns.iter().position(|c| c.name.eq_ignore_ascii_case(name))
    }
    pub fn index(&self, name: &str) -> Option<&IndexDef> {
        self.indexes.iter().find(|i| i.name.eq_ignore_ascii_case(name))
    }
    /// Its indexes in the order in which MySQL keeps them: unique ones come first, FULLTEXT last, and those of columns that
    /// are computed when they are read behind others of their kind.
    pub fn shown_indexes(&self) -> Vec<&IndexDef> {
        let nullable = |index: &IndexDef| index.columns.iter().any(|column| self.columns[*column].nullable);
        let is_virtual = |index: &IndexDef| {
            let mut columns = index.columns.iter().map(|column| &self.columns[*column]);
            columns.any(|column| column.generated.as_ref().is_some_and(|by| !by.stored))
        };
        let mut indexes: Vec<&IndexDef> = self.indexes.iter().collect();
        indexes.sort_by_key(|index| {
            let is_cut = index.prefixes.iter().any(Option::is_some);
            let (nullable, cut) = (index.unique && nullable(index), index.unique && is_cut);
            (!index.primary, !index.unique, nullable, cut, index.fulltext, is_virtual(index))
        });
        indexes
    }
    /// The primary key; `None` if the table has only a hidden one.
    pub fn primary(&self) -> Option<&IndexDef> {
        self.indexes.iter().find(|i| i.primary)
    }
    pub fn auto_increment_column(&self) -> Option<usize> {
        self.columns.iter().position(|c| c.auto_increment)
    }
    /// The flags of a column for the protocol (see [`node_sql_types::types::flags`]).
    pub fn column_flags(&self, ordinal: usize) -> u16 {
        use node_sql_types::types::flags;
        let column = &self.columns[ordinal];
        let mut all = node_sql_types::types::type_flags(&column.ty);
        // Only what is computed from numbers is binary.
        if matches!(column.ty.storage(), Storage::Integer | Storage::Real | Storage::Decimal) {
            all &= !flags::BINARY;
        }
        if matches!(column.ty, ColumnType::Timestamp(_)) {
            if column.on_update_now || column.default == Some(Default::CurrentTimestamp) {
                all |= flags::TIMESTAMP;
            }
            if column.on_update_now {
                all |= flags::ON_UPDATE_NOW;
            }
        }
        if !column.nullable {
            all |= flags::NOT_NULL;
        }
        if column.auto_increment {
            all |= flags::AUTO_INCREMENT;
        }
        if column.default.is_none() && !column.auto_increment {
            all |= flags::NO_DEFAULT_VALUE;
        }
        for index in &self.indexes {
            let Some(place) = index.columns.iter().position(|&c| c == ordinal) else { continue };
            all |= flags::PART_KEY;
            all |= if index.primary {
                flags::PRI_KEY
            } else if index.unique && index.columns.len() == 1 {
                flags::UNIQUE_KEY
            } else if place == 0 {
                flags::MULTIPLE_KEY
            } else {
                0
            };
        }
        all
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatabaseDef {
    pub name: String,
    /// Default collation of its tables.
    pub collation: Collation,
}

impl DatabaseDef {
    /// As [`TableDef::form`].
    pub fn form(&self) -> u8 {
        if self.collation.info().new { forms::LATER_TYPES } else { forms::FIRST }
    }
}

/// Of a table's rows.
#[derive(Clone, Debug, Default)]
pub struct Counts {
    /// About how many there are, and how many are alike.
    pub statistics: Arc<Statistics>,
    /// The next AUTO_INCREMENT value, once there was one.
    pub next: Option<u64>,
    /// When this instance has changed any last: microseconds since 1970.
    pub changed_micros: Option<i64>,
}

/// What can be looked up while a statement is translated. Includes `information_schema` and the few
/// tables of `mysql` and `performance_schema` that are computed (`information_schema`).
pub trait Catalog {
    /// What is known of a table's rows.
    fn counts(&self, table: &TableDef) -> SqlResult<Counts>;
    /// A table; `None` if there is none. Database names and table names are case-sensitive, except those
    /// of `information_schema`.
    fn table(&self, database: &str, table: &str) -> SqlResult<Option<Arc<TableDef>>>;
    /// The same, but for temporary tables: views show those that stay.
    fn lasting_table(&self, database: &str, table: &str) -> SqlResult<Option<Arc<TableDef>>>;
    /// The tables of a database in order of their names.
    fn tables(&self, database: &str) -> SqlResult<Vec<Arc<TableDef>>>;
    /// The same without temporary ones, and with those that such hide.
    fn lasting_tables(&self, database: &str) -> SqlResult<Vec<Arc<TableDef>>>;
    /// The stored tables of a database, whether or not the session may see them.
    fn all_tables(&self, database: &str) -> SqlResult<Vec<Arc<TableDef>>>;
    /// The accounts that are definers, each with a kind of object that it defines, such as "a view".
    fn definers(&self) -> SqlResult<std::collections::HashMap<Who, &'static str>>;
    /// Transactions of this instance that have locked something.
    fn open_transactions(&self) -> Vec<OpenTransaction>;
    /// A row by its key, if it is committed.
    fn row_of(&self, table: &TableDef, key: &Key) -> SqlResult<Option<Vec<Value>>>;
    /// Every account.
    fn accounts(&self) -> SqlResult<Arc<Accounts>>;
    /// What an account may do with these of its roles.
    fn rights(&self, who: &Who, roles: &[Who]) -> SqlResult<Arc<Rights>>;
    /// A procedure or function; `None` if there is none.
    fn routine(&self, database: &str, name: &str, function: bool) -> SqlResult<Option<Arc<Compiled>>>;
    /// The routines that the session may see, in order of their databases and names.
    fn routines(&self) -> SqlResult<Vec<Routine>>;
    /// Every event.
    fn events(&self) -> SqlResult<Arc<Vec<Scheduled>>>;
    /// When an event has last run, in seconds since 1970.
    fn last_run(&self, event: &Scheduled) -> SqlResult<Option<i64>>;
    /// What a table's triggers do, in their order.
    fn triggers(&self, table: &TableDef) -> SqlResult<Arc<Vec<Program>>>;
    /// The foreign keys that name a table.
    fn children(&self, table: &TableDef) -> SqlResult<Arc<Vec<Child>>>;
    /// Every database in order of their names.
    fn databases(&self) -> SqlResult<Vec<DatabaseDef>>;
    /// A database; `None` if there is none.
    fn database(&self, name: &str) -> SqlResult<Option<DatabaseDef>>;
}

/// A foreign key of another table, or of the same.
pub struct Child {
    pub table: Arc<TableDef>,
    /// Which of its foreign keys.
    pub key: usize,
}

impl Child {
    pub fn key(&self) -> &ForeignKey {
        &self.table.foreign_keys[self.key]
    }
    /// Whether it changes with its parent.
    pub fn follows(&self) -> bool {
        [&self.key().on_delete, &self.key().on_update]
            .iter()
            .any(|it| matches!(&***it, "CASCADE" | "SET NULL"))
    }
}

/// The ordinals of columns by their names.
pub fn places(table: &TableDef, names: &[String]) -> Vec<usize> {
    names.iter().filter_map(|name| table.column(name)).collect()
}

/// 1059 for more characters than a name may have.
pub fn check_length(name: &str) -> SqlResult<()> {
    match name.chars().count() > 64 {
        true => Err(SqlError::new(1059, format!("Identifier name '{name}' is too long"))),
        false => Ok(()),
    }
}
