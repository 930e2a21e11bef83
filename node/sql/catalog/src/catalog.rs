//! Table and database definitions, and the `Catalog` trait through which statements look them up.

use std::sync::Arc;

use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnType, StorageClass, Value};
use serde::{Deserialize, Serialize};

use crate::accounts::{AccountName, Accounts, EffectivePrivileges};
use crate::schema::event_schedule::EventDef;
use crate::schema::partitions::Partitioning;
use crate::schema::statistics::TableStatistics;
use crate::schema::stored_program::{CompiledRoutine, StoredProgram};
use crate::storage::format_versions;
use crate::storage::row_store::{Key, OpenTransaction};

/// A column's DEFAULT clause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ColumnDefault {
    /// `DEFAULT NULL`, explicit or implied.
    Null,
    /// A literal as text; it is converted to the column's type when used.
    Literal(String),
    /// `CURRENT_TIMESTAMP[(fsp)]`.
    CurrentTimestamp,
    /// `DEFAULT (expression)`, as SQL text.
    Expression(String),
}

/// `GENERATED ALWAYS AS (expression)`. Values are stored for both VIRTUAL and STORED columns.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GeneratedColumn {
    /// The expression as SQL text.
    pub expression: String,
    /// True for STORED, false for VIRTUAL.
    pub stored: bool,
}

/// A CHECK constraint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckConstraint {
    pub name: String,
    /// The condition as SQL text.
    pub expression: String,
    pub enforced: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ColumnDef {
    /// The column name, in its original letter case.
    pub name: String,
    pub ty: ColumnType,
    /// False for NOT NULL.
    pub nullable: bool,
    /// `None` means no default: omitting the column from an INSERT raises error 1364.
    pub default: Option<ColumnDefault>,
    pub auto_increment: bool,
    pub on_update_now: bool,
    pub comment: String,
    /// Identifies the column in stored rows. Unique within the table; never changed or reused.
    #[serde(default)]
    pub id: u32,
    /// The column's value, as text, in rows stored before the column was added; `None` means NULL.
    #[serde(default)]
    #[serde(rename = "added_with")]
    pub backfill_value: Option<String>,
    #[serde(default)]
    pub generated: Option<GeneratedColumn>,
    /// INVISIBLE: the column is omitted from `SELECT *` and from an INSERT without a column list.
    #[serde(default)]
    pub invisible: bool,
    /// The column was declared with a character set or collation, which is displayed even if it equals the
    /// table's.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[serde(rename = "own_collation")]
    pub explicit_collation: bool,
}

/// Name prefix of the hidden column behind a functional index, `KEY ((expression))`. The rest of the name is
/// the expression.
pub const FUNCTIONAL_COLUMN_PREFIX: &str = "!hidden!";

impl ColumnDef {
    /// Returns the indexed expression if this is the hidden column of a functional index.
    pub fn functional_index_expression(&self) -> Option<&str> {
        self.name.strip_prefix(FUNCTIONAL_COLUMN_PREFIX)
    }
    /// Returns whether this column backs a multi-valued index, `CAST(… AS … ARRAY)`. Its generation
    /// expression then differs from the one in its name.
    pub fn is_multi_valued(&self) -> bool {
        self.functional_index_expression()
            .zip(self.generated.as_ref())
            .is_some_and(|(declared, by)| declared != by.expression)
    }
    /// Creates a nullable column with DEFAULT NULL.
    pub fn new(name: impl Into<String>, ty: ColumnType) -> Self {
        Self {
            name: name.into(),
            ty,
            nullable: true,
            default: Some(ColumnDefault::Null),
            auto_increment: false,
            on_update_now: false,
            comment: String::new(),
            id: 0,
            backfill_value: None,
            generated: None,
            invisible: false,
            explicit_collation: false,
        }
    }
    /// Creates a NOT NULL column without a default.
    pub fn not_null(name: impl Into<String>, ty: ColumnType) -> Self {
        Self { nullable: false, default: None, ..Self::new(name, ty) }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexDef {
    /// The index ID, unique within the table. The primary key has ID 1.
    pub id: u32,
    /// The index name; `PRIMARY` for the primary key.
    pub name: String,
    /// Ordinals into [`TableDef::columns`].
    pub columns: Vec<usize>,
    /// Prefix length of each column in characters or bytes (`KEY (name(10))`). May be empty if no column has
    /// a prefix.
    #[serde(default)]
    pub prefixes: Vec<Option<u32>>,
    /// Which columns were declared DESC; may be empty if none was. For display only, because indexes can be
    /// scanned in either direction.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub descending: Vec<bool>,
    /// True for UNIQUE indexes and the primary key.
    pub unique: bool,
    pub primary: bool,
    /// A FULLTEXT index.
    #[serde(default)]
    pub fulltext: bool,
    /// A SPATIAL index. It stores no entries; spatial queries scan the table.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub spatial: bool,
    /// WITH PARSER ngram: indexes pairs of adjacent characters instead of words.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ngram: bool,
    #[serde(default)]
    pub comment: String,
    /// INVISIBLE: the query planner ignores the index.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub invisible: bool,
    /// The index was created implicitly for a foreign key, and is dropped when another index starts with its
    /// columns ([`crate::schema::indexes::needed_indexes`]).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub generated: bool,
    /// The index was declared USING BTREE. For display only.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub btree: bool,
}

impl IndexDef {
    /// Returns whether the index can be used to look up rows for a foreign key on these columns.
    pub fn supports_foreign_key(&self, columns: &[usize]) -> bool {
        let no_prefixes = self.prefixes.iter().take(columns.len()).all(Option::is_none);
        self.is_ordered() && no_prefixes && self.columns.starts_with(columns)
    }
    /// Returns whether the index entries are sorted by column value.
    pub fn is_ordered(&self) -> bool {
        !self.fulltext && !self.spatial
    }
    /// Returns whether both indexes return the same rows in the same order.
    pub fn is_duplicate_of(&self, other: &Self) -> bool {
        let does = |index: &Self| (index.unique, index.primary, index.fulltext);
        does(self) == does(other)
            && self.columns == other.columns
            && self.prefixes == other.prefixes
            && self.descending == other.descending
    }
}

/// The availability of a table during schema changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, std::default::Default)]
pub enum TableState {
    #[default]
    Public,
    /// A multi-transaction schema change is in progress, so writes are refused.
    ReadOnly,
    /// CREATE TABLE … SELECT is still inserting the rows. The table is visible only on the instance that runs
    /// the statement.
    Unfilled,
}

/// A FOREIGN KEY constraint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForeignKey {
    pub name: String,
    /// Names of the referencing columns.
    pub columns: Vec<String>,
    /// Database of the referenced table.
    pub parent_database: String,
    pub parent_table: String,
    pub parent_columns: Vec<String>,
    /// The referential action: `RESTRICT`, `CASCADE`, `SET NULL` or `NO ACTION`.
    pub on_delete: String,
    pub on_update: String,
}

/// How a parameter of a procedure is passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ParameterMode {
    In,
    Out,
    InOut,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoutineParameter {
    pub name: String,
    pub mode: ParameterMode,
    pub ty: ColumnType,
}

/// The client character set, connection collation and database collation in effect when a stored program or
/// view was created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreationContext {
    pub client: String,
    pub connection: String,
    pub database: String,
}

impl std::default::Default for CreationContext {
    fn default() -> Self {
        let default_name = || Collation::default().name().to_owned();
        Self { client: "utf8mb4".to_owned(), connection: default_name(), database: default_name() }
    }
}

/// A stored procedure or function.
#[derive(Clone, Debug, std::default::Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Routine {
    pub database: String,
    pub name: String,
    pub parameters: Vec<RoutineParameter>,
    /// A function's return type; `None` for a procedure.
    pub returns: Option<ColumnType>,
    /// The routine body as SQL text.
    pub body: String,
    pub characteristics: String,
    pub sql_mode: String,
    pub definer: String,
    /// Creation time in Unix seconds.
    pub created: u64,
    /// The parameter list as written in the CREATE statement.
    #[serde(default)]
    #[serde(rename = "written")]
    pub parameters_sql: Option<String>,
    #[serde(default)]
    #[serde(rename = "made_with")]
    pub creation_context: CreationContext,
}

/// The characteristics between a routine's parameter list and its body. `None` means unspecified.
#[derive(Clone, Debug, PartialEq, Eq, std::default::Default)]
pub struct RoutineCharacteristics {
    /// `CONTAINS SQL`, `NO SQL`, `READS SQL DATA`, `MODIFIES SQL DATA`.
    pub data: Option<&'static str>,
    pub deterministic: Option<bool>,
    /// True for SQL SECURITY INVOKER, false for DEFINER.
    pub invoker: Option<bool>,
    pub comment: Option<String>,
}

impl RoutineCharacteristics {
    /// Returns these characteristics, overridden by those that `by` specifies.
    pub fn merge(self, by: Self) -> Self {
        Self {
            data: by.data.or(self.data),
            deterministic: by.deterministic.or(self.deterministic),
            invoker: by.invoker.or(self.invoker),
            comment: by.comment.or(self.comment),
        }
    }
}

impl std::fmt::Display for RoutineCharacteristics {
    /// Formats the characteristics as SHOW CREATE PROCEDURE does, omitting defaults.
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

/// The kind of row change that fires a trigger.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum TriggerEvent {
    #[default]
    Insert,
    Update,
    Delete,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trigger {
    pub name: String,
    /// True for BEFORE, false for AFTER.
    pub before: bool,
    pub event: TriggerEvent,
    pub body: String,
    pub sql_mode: String,
    pub definer: String,
    pub created: u64,
    #[serde(default)]
    #[serde(rename = "made_with")]
    pub creation_context: CreationContext,
}

/// A view definition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct View {
    /// The query as SQL text.
    pub query: String,
    /// Explicit column names; if empty, the query's column names are used.
    pub columns: Vec<String>,
    /// The default database when the view was created.
    pub database: Option<String>,
    pub sql_mode: String,
    /// The definer, as `user@host`.
    pub definer: String,
    /// SQL SECURITY INVOKER: privileges are checked for the invoking user.
    #[serde(default)]
    pub invoker: bool,
    /// WITH CHECK OPTION.
    #[serde(default)]
    pub check: Option<CheckOption>,
    /// Whether rows can be modified through the view.
    #[serde(default)]
    pub updatable: bool,
    /// ALGORITHM = TEMPTABLE, which makes the view non-updatable.
    #[serde(default)]
    pub temptable: bool,
    /// ALGORITHM = MERGE. Views are merged whenever possible, even without it.
    #[serde(default)]
    pub merge: bool,
    #[serde(default)]
    #[serde(rename = "made_with")]
    pub creation_context: CreationContext,
}

impl View {
    /// Returns the declared ALGORITHM.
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
    /// The server chooses the algorithm.
    Undefined,
    /// The view's query is merged into the outer query.
    Merge,
    /// The view's rows are materialized first.
    Temptable,
}

impl ViewAlgorithm {
    /// Returns the uppercase SQL keyword.
    pub fn name(self) -> &'static str {
        match self {
            Self::Undefined => "UNDEFINED",
            Self::Merge => "MERGE",
            Self::Temptable => "TEMPTABLE",
        }
    }
}

/// WITH CHECK OPTION: which conditions a row written through a view must satisfy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CheckOption {
    /// Check this view's condition.
    Local,
    /// Also check the conditions of the underlying views.
    Cascaded,
}

impl CheckOption {
    /// Returns the uppercase SQL keyword.
    pub fn name(self) -> &'static str {
        match self {
            Self::Local => "LOCAL",
            Self::Cascaded => "CASCADED",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, std::default::Default)]
pub struct TableDef {
    /// The table ID, which prefixes its row keys and is never reused. 0 for a virtual table or one that is
    /// being created.
    pub id: u32,
    pub database: String,
    pub name: String,
    pub columns: Vec<ColumnDef>,
    /// The indexes, primary key first. A table without a primary key uses a hidden row key, which is not
    /// listed here.
    pub indexes: Vec<IndexDef>,
    /// The AUTO_INCREMENT table option: the smallest value to allocate.
    pub auto_increment: Option<u64>,
    /// How many times ALTER TABLE has set AUTO_INCREMENT. Each time invalidates the counters that instances
    /// held before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "renumbered")]
    pub auto_increment_resets: Option<u64>,
    /// Default collation of columns.
    pub collation: Collation,
    pub comment: String,
    /// The displayed ENGINE name, such as `InnoDB`.
    pub engine: String,
    /// Incremented on every change to the definition.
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
    pub checks: Vec<CheckConstraint>,
    /// Triggers in execution order.
    #[serde(default)]
    pub triggers: Vec<Trigger>,
    /// Set for a view. Its columns are those that its query had at creation time.
    #[serde(default)]
    pub view: Option<View>,
    /// Creation time in Unix seconds.
    #[serde(default)]
    pub created: u64,
    /// PARTITION BY.
    #[serde(default)]
    pub partitioning: Option<Partitioning>,
    /// For a temporary table, its internal name in the catalog. Its SQL name shadows other tables in one
    /// session only.
    #[serde(default)]
    pub temporary: Option<String>,
    /// Table options that are only displayed, such as `ROW_FORMAT`, with their values.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub options: Vec<(String, String)>,
    /// Histograms by column name, in the JSON format of `information_schema.COLUMN_STATISTICS`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub histograms: Vec<(String, String)>,
    /// The [`COLLATION_VERSION`] of the release that built the table's indexes.
    #[serde(default)]
    #[serde(rename = "weights")]
    pub collation_version: u8,
}

/// Incremented whenever a collation changes how it orders or compares characters. A table with a new
/// collation version has a new format version ([`TableDef::format_version`]), and is upgraded once all
/// instances can read that format.
pub const COLLATION_VERSION: u8 = 3;

/// Returns the [`COLLATION_VERSION`] in which a collation's sort order last changed.
fn sort_order_version(collation: Collation) -> u8 {
    if collation.name() == "latin1_general_cs" { 3 } else { 2 }
}

impl TableDef {
    /// Returns whether an index can be used for string lookups. An earlier release may have sorted it
    /// differently.
    pub fn has_current_sort_order(&self, index: &IndexDef) -> bool {
        let collations = index.columns.iter().filter_map(|column| self.columns[*column].ty.collation());
        collations.map(sort_order_version).all(|since| self.collation_version >= since)
    }
    /// Returns whether any index has an outdated sort order. Reads then use the other indexes, and writes are
    /// possible once the table has been rebuilt (`ddl`).
    pub fn needs_index_rebuild(&self) -> bool {
        self.collation_version < COLLATION_VERSION
            && !self.indexes.iter().all(|index| self.has_current_sort_order(index))
    }
    /// Returns the lowest format version that can represent this definition.
    pub fn format_version(&self) -> u8 {
        let mut types = self.columns.iter().map(|column| &column.ty);
        let is_extended_type = |ty: &ColumnType| match ty.collation() {
            Some(collation) => collation.info().needs_extended_format,
            None => matches!(ty, ColumnType::Geometry { .. }),
        };
        match self.state {
            _ if self.collation.info().needs_extended_format || types.any(is_extended_type) => {
                format_versions::EXTENDED_TYPES
            }
            _ if self.columns.iter().any(ColumnDef::is_multi_valued) => format_versions::EXTENDED_TYPES,
            TableState::Public | TableState::ReadOnly => format_versions::INITIAL,
            TableState::Unfilled => format_versions::UNFILLED_TABLES,
        }
    }
    /// Returns the name under which the table is stored in the catalog.
    pub fn stored_name(&self) -> &str {
        self.temporary.as_deref().unwrap_or(&self.name)
    }
    /// Returns the ordinal of a column, matching its name case-insensitively.
    pub fn column(&self, name: &str) -> Option<usize> {
        self.columns.iter().position(|c| c.name.eq_ignore_ascii_case(name))
    }
    pub fn index(&self, name: &str) -> Option<&IndexDef> {
        self.indexes.iter().find(|i| i.name.eq_ignore_ascii_case(name))
    }
    /// Returns the indexes in MySQL's order: unique indexes first, FULLTEXT last, and indexes on virtual
    /// columns after others of the same kind.
    pub fn indexes_in_display_order(&self) -> Vec<&IndexDef> {
        let nullable = |index: &IndexDef| index.columns.iter().any(|column| self.columns[*column].nullable);
        let is_virtual = |index: &IndexDef| {
            let mut columns = index.columns.iter().map(|column| &self.columns[*column]);
            columns.any(|column| column.generated.as_ref().is_some_and(|by| !by.stored))
        };
        let mut indexes: Vec<&IndexDef> = self.indexes.iter().collect();
        indexes.sort_by_key(|index| {
            let has_prefix = index.prefixes.iter().any(Option::is_some);
            let (nullable, prefixed) = (index.unique && nullable(index), index.unique && has_prefix);
            (!index.primary, !index.unique, nullable, prefixed, index.fulltext, is_virtual(index))
        });
        indexes
    }
    /// Returns the primary key, or `None` if the table has only a hidden row key.
    pub fn primary(&self) -> Option<&IndexDef> {
        self.indexes.iter().find(|i| i.primary)
    }
    pub fn auto_increment_column(&self) -> Option<usize> {
        self.columns.iter().position(|c| c.auto_increment)
    }
    /// Returns a column's flags for the MySQL protocol (see [`node_sql_types::types::flags`]).
    pub fn column_flags(&self, ordinal: usize) -> u16 {
        use node_sql_types::types::flags;
        let column = &self.columns[ordinal];
        let mut all = node_sql_types::types::type_flags(&column.ty);
        // Only computed numeric values have the BINARY flag; numeric columns do not.
        if matches!(
            column.ty.storage_class(),
            StorageClass::Integer | StorageClass::Real | StorageClass::Decimal
        ) {
            all &= !flags::BINARY;
        }
        if matches!(column.ty, ColumnType::Timestamp(_)) {
            if column.on_update_now || column.default == Some(ColumnDefault::CurrentTimestamp) {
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
            let Some(position) = index.columns.iter().position(|&c| c == ordinal) else { continue };
            all |= flags::PART_KEY;
            all |= if index.primary {
                flags::PRI_KEY
            } else if index.unique && index.columns.len() == 1 {
                flags::UNIQUE_KEY
            } else if position == 0 {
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
    /// Default collation for new tables.
    pub collation: Collation,
}

impl DatabaseDef {
    /// Returns the lowest format version that can represent this definition.
    pub fn format_version(&self) -> u8 {
        if self.collation.info().needs_extended_format {
            format_versions::EXTENDED_TYPES
        } else {
            format_versions::INITIAL
        }
    }
}

/// Row statistics and counters of a table.
#[derive(Clone, Debug, Default)]
pub struct TableStats {
    /// Estimated row count and index cardinalities.
    pub statistics: Arc<TableStatistics>,
    /// The next AUTO_INCREMENT value, if any value has been allocated.
    pub next_auto_increment: Option<u64>,
    /// When this instance last modified the table, in Unix microseconds.
    pub last_modified_micros: Option<i64>,
}

/// Schema lookups available while a statement is planned. Includes `information_schema` and the virtual
/// tables of `mysql` and `performance_schema`.
pub trait Catalog {
    /// Returns a table's row statistics.
    fn table_stats(&self, table: &TableDef) -> SqlResult<TableStats>;
    /// Looks up a table. Database and table names are case-sensitive, except in `information_schema`.
    fn table(&self, database: &str, table: &str) -> SqlResult<Option<Arc<TableDef>>>;
    /// Looks up a table, ignoring temporary tables. Views resolve names this way.
    fn permanent_table(&self, database: &str, table: &str) -> SqlResult<Option<Arc<TableDef>>>;
    /// Returns the tables of a database, sorted by name.
    fn tables(&self, database: &str) -> SqlResult<Vec<Arc<TableDef>>>;
    /// Like `tables`, but omits temporary tables and includes the tables that they shadow.
    fn permanent_tables(&self, database: &str) -> SqlResult<Vec<Arc<TableDef>>>;
    /// Returns the stored tables of a database, regardless of the session's privileges.
    fn all_tables(&self, database: &str) -> SqlResult<Vec<Arc<TableDef>>>;
    /// Returns the accounts that are definers, each with the kind of one object that it defines, such as "a
    /// view".
    fn definers(&self) -> SqlResult<std::collections::HashMap<AccountName, &'static str>>;
    /// Returns the transactions on this instance that hold locks.
    fn open_transactions(&self) -> Vec<OpenTransaction>;
    /// Returns the committed row with the given key.
    fn committed_row(&self, table: &TableDef, key: &Key) -> SqlResult<Option<Vec<Value>>>;
    fn accounts(&self) -> SqlResult<Arc<Accounts>>;
    /// Returns the privileges of an account with the given roles active.
    fn effective_privileges(
        &self,
        account: &AccountName,
        roles: &[AccountName],
    ) -> SqlResult<Arc<EffectivePrivileges>>;
    /// Looks up a stored procedure or function.
    fn routine(&self, database: &str, name: &str, function: bool) -> SqlResult<Option<Arc<CompiledRoutine>>>;
    /// Returns the routines visible to the session, sorted by database and name.
    fn routines(&self) -> SqlResult<Vec<Routine>>;
    /// Returns all scheduled events.
    fn events(&self) -> SqlResult<Arc<Vec<EventDef>>>;
    /// Returns when an event last ran, in Unix seconds.
    fn last_run(&self, event: &EventDef) -> SqlResult<Option<i64>>;
    /// Returns the compiled bodies of a table's triggers, in execution order.
    fn triggers(&self, table: &TableDef) -> SqlResult<Arc<Vec<StoredProgram>>>;
    /// Returns the foreign keys that reference a table.
    fn referencing_foreign_keys(&self, table: &TableDef) -> SqlResult<Arc<Vec<ReferencingForeignKey>>>;
    /// Returns all databases, sorted by name.
    fn databases(&self) -> SqlResult<Vec<DatabaseDef>>;
    /// Looks up a database by name.
    fn database(&self, name: &str) -> SqlResult<Option<DatabaseDef>>;
}

/// A foreign key together with its child table, which may also be the parent table.
pub struct ReferencingForeignKey {
    pub table: Arc<TableDef>,
    /// Index into the child table's `foreign_keys`.
    pub key: usize,
}

impl ReferencingForeignKey {
    pub fn key(&self) -> &ForeignKey {
        &self.table.foreign_keys[self.key]
    }
    /// Returns whether changes to the parent propagate to the child (CASCADE or SET NULL).
    pub fn cascades(&self) -> bool {
        [&self.key().on_delete, &self.key().on_update]
            .iter()
            .any(|it| matches!(&***it, "CASCADE" | "SET NULL"))
    }
}

/// Returns the ordinals of the named columns, skipping unknown names.
pub fn column_ordinals(table: &TableDef, names: &[String]) -> Vec<usize> {
    names.iter().filter_map(|name| table.column(name)).collect()
}

/// Fails with error 1059 if an identifier is longer than 64 characters.
pub fn check_identifier_length(name: &str) -> SqlResult<()> {
    match name.chars().count() > 64 {
        true => Err(SqlError::new(1059, format!("Identifier name '{name}' is too long"))),
        false => Ok(()),
    }
}
