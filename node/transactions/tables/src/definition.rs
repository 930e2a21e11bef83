//! Definitions of tables, indexes and databases, as the catalog stores them.

use std::borrow::Cow;

use node_sql_types::collation::{CHARSET_VERSION, Collation, UNICODE_VERSION};
use node_sql_types::error::SqlError;
use node_sql_types::schema::partitions::Partitioning;
use node_sql_types::schema::programs::{Trigger, View};
use node_sql_types::schema::{CheckConstraint, ColumnDef, ColumnDefault, ForeignKey, TableName};
use node_sql_types::time_zone::{SqlTimeZone, apply_utc_offset};
use node_sql_types::types::{ColumnType, StorageClass, Value, format_float};
use serde::{Deserialize, Serialize};

use crate::format_versions;
use crate::fulltext::TokenizerOptions;

/// Error 1062 shows at most this much of a key.
const SHOWN_KEY_BYTES_MAX: usize = 64;
/// The ID of the first user table. Smaller IDs belong to the catalog.
pub const FIRST_TABLE_ID: u32 = 16;
/// The ID of the internal table whose index 0 has the last run of each event, and whose index 1 has the progress of
/// replication. It is separate from the catalog, so that these writes do not invalidate cached query plans.
pub const EVENT_RUNS_TABLE_ID: u32 = 1;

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
    /// WITH PARSER ngram: indexes runs of adjacent characters instead of words.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ngram: bool,
    /// The settings with which a FULLTEXT index was built.
    #[serde(default, skip_serializing_if = "TokenizerOptions::is_default")]
    pub tokenizer: TokenizerOptions,
    #[serde(default)]
    pub comment: String,
    /// INVISIBLE: the query planner ignores the index.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub invisible: bool,
    /// The index was created implicitly for a foreign key, and is dropped when another index starts with its
    /// columns (`node_sql_catalog::schema::indexes::non_redundant_indexes`).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub generated: bool,
    /// The index was declared USING BTREE. For display only.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub btree: bool,
    /// The index has one entry for each element of an array ([`crate::multi_valued`]).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub indexes_array: bool,
}

impl IndexDef {
    /// Returns the prefix length of a key part, if the index does not hold the whole column.
    pub fn prefix_length(&self, part: usize) -> Option<u32> {
        self.prefixes.get(part).copied().flatten()
    }

    /// Returns whether the index can be used to look up rows for a foreign key on these columns.
    pub fn supports_foreign_key(&self, columns: &[usize]) -> bool {
        let no_prefixes = self.prefixes.iter().take(columns.len()).all(Option::is_none);
        self.is_ordered() && no_prefixes && self.columns.starts_with(columns)
    }
    /// Returns whether the index entries are sorted by column value.
    pub fn is_ordered(&self) -> bool {
        !self.fulltext && !self.spatial && !self.indexes_array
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
    /// CREATE TABLE … SELECT is still inserting the rows. Meanwhile the table is visible only on the instance
    /// that runs the statement.
    Unfilled,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, std::default::Default)]
#[serde(remote = "Self")]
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
    /// How many times ALTER TABLE has set AUTO_INCREMENT. Each such change invalidates the AUTO_INCREMENT
    /// counters that instances have cached.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "renumbered")]
    pub auto_increment_resets: Option<u64>,
    /// Default collation of columns.
    pub collation: Collation,
    pub comment: String,
    /// The displayed ENGINE name, such as `InnoDB`.
    pub engine: String,
    /// Whether the table was declared with an engine such as MyISAM, whose rows are not in key order on MySQL.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_other_engine: bool,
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
    /// For a temporary table, the internal name under which the catalog stores it. The table's SQL name hides
    /// a permanent table of that name, but only in the session that created it.
    #[serde(default)]
    pub temporary: Option<String>,
    /// Table options that are only displayed, such as `ROW_FORMAT`, with their values.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub options: Vec<(String, String)>,
    /// Histograms by column name, in the JSON format of `information_schema.COLUMN_STATISTICS`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub histograms: Vec<(String, String)>,
    /// The version of the weights in the table's indexes; see [`crate::sort_order`].
    #[serde(default)]
    #[serde(rename = "weights")]
    pub collation_version: u8,
    /// Whether changes of the rows go to the binary log.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_logged: bool,
    /// Whether this definition replaces the table on a stale reader. The catalog has another one under its name.
    #[serde(skip)]
    pub is_substitute: bool,
}

impl Serialize for TableDef {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Self::serialize(self, serializer)
    }
}

impl<'de> Deserialize<'de> for TableDef {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut table = Self::deserialize(deserializer)?;
        table.apply_collation_version();
        Ok(table)
    }
}

impl TableDef {
    /// Returns the whole columns by which an index's keys are sorted. A non-unique index continues with the primary key.
    pub fn sorted_key_parts<'t>(&'t self, index: &'t IndexDef) -> impl Iterator<Item = usize> + 't {
        let tail = self.primary().filter(|primary| !index.unique && self.has_current_sort_order(primary));
        let parts = |key: &'t IndexDef| {
            key.columns.iter().enumerate().map(|(part, column)| (*column, key.prefix_length(part)))
        };
        [index]
            .into_iter()
            .chain(tail)
            .flat_map(parts)
            .map_while(|(column, prefix)| prefix.is_none().then_some(column))
    }

    /// Returns the definition with its defaults as they are displayed: TIMESTAMP in a time zone, and FLOAT rounded.
    pub fn for_display(&self, zone: SqlTimeZone) -> Cow<'_, Self> {
        let mut table = Cow::Borrowed(self);
        for (position, column) in self.columns.iter().enumerate() {
            let Some(ColumnDefault::Literal(text)) = &column.default else { continue };
            let shown = match column.ty {
                ColumnType::Timestamp(_) => apply_utc_offset(text.into(), || zone).into_owned(),
                ColumnType::Float { digits: None, .. } => {
                    text.parse().map_or_else(|_| text.clone(), format_float)
                }
                _ => continue,
            };
            table.to_mut().columns[position].default = Some(ColumnDefault::Literal(shown));
        }
        table
    }

    /// Returns the lowest catalog format version that can represent this table definition.
    pub fn format_version(&self) -> u8 {
        let mut types = self.columns.iter().map(|column| &column.ty);
        let is_extended_type = |ty: &ColumnType| match ty.collation() {
            Some(collation) => collation.info().needs_extended_format,
            None => matches!(ty, ColumnType::Geometry { .. }),
        };
        match self.state {
            _ if self.collation_version >= CHARSET_VERSION => format_versions::CHARSET_WEIGHTS,
            _ if self.is_logged => format_versions::BINARY_LOG,
            _ if self.computes_columns_on_read() => format_versions::COMPUTED_COLUMNS,
            _ if self.collation_version >= UNICODE_VERSION => format_versions::UNICODE_WEIGHTS,
            _ if self.indexes.iter().any(|index| !index.tokenizer.is_default()) => {
                format_versions::TOKENIZER_OPTIONS
            }
            _ if self.indexes.iter().any(|index| index.indexes_array) => format_versions::ARRAY_INDEX_ENTRIES,
            _ if self.collation.info().needs_extended_format || types.any(is_extended_type) => {
                format_versions::EXTENDED_TYPES
            }
            _ if self.columns.iter().any(ColumnDef::is_multi_valued) => format_versions::EXTENDED_TYPES,
            TableState::Public | TableState::ReadOnly => format_versions::INITIAL,
            TableState::Unfilled => format_versions::UNFILLED_TABLES,
        }
    }
    pub fn computes_columns_on_read(&self) -> bool {
        self.columns.iter().any(|column| column.is_computed_on_read)
    }
    pub fn table_name(&self) -> TableName {
        TableName { database: self.database.clone(), table: self.name.clone() }
    }
    /// Returns the name under which the table is stored in the catalog.
    pub fn stored_name(&self) -> &str {
        self.temporary.as_deref().unwrap_or(&self.name)
    }
    /// Returns the ordinal of a column, matching its name case-insensitively.
    pub fn column(&self, name: &str) -> Option<usize> {
        self.columns.iter().position(|column| column.has_name(name))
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
            columns.any(ColumnDef::is_virtual)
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
    /// The database that this one was copied from, and to which RESET DATABASE returns it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub template: Option<String>,
}

impl DatabaseDef {
    /// Returns the lowest catalog format version that can represent this database definition.
    pub fn format_version(&self) -> u8 {
        if self.collation.info().needs_extended_format {
            format_versions::EXTENDED_TYPES
        } else {
            format_versions::INITIAL
        }
    }
}

/// Returns the ordinals of the named columns, skipping unknown names.
pub fn column_ordinals(table: &TableDef, names: &[String]) -> Vec<usize> {
    names.iter().filter_map(|name| table.column(name)).collect()
}

/// Returns error 1062 for a row whose key is already in a unique index.
pub fn duplicate_entry(table: &TableDef, index: &IndexDef, row: &[Value]) -> SqlError {
    let part = |(part, column): (usize, &usize)| {
        format_key_part(&table.columns[*column].ty, &row[*column], index.prefix_length(part))
    };
    let mut key = index.columns.iter().enumerate().map(part).collect::<Vec<_>>().join("-");
    key.truncate(key.floor_char_boundary(SHOWN_KEY_BYTES_MAX));
    SqlError::duplicate_entry(key, format!("{}.{}", table.name, index.name))
}

/// Formats a value without the bytes that would end or garble a message.
fn format_key_part(ty: &ColumnType, value: &Value, prefix: Option<u32>) -> String {
    let length = prefix.map_or(SHOWN_KEY_BYTES_MAX, |prefix| SHOWN_KEY_BYTES_MAX.min(prefix as usize));
    let escape = |bytes: &[u8]| -> String {
        let show = |byte: &u8| match byte {
            b' '..=b'~' => char::from(*byte).to_string(),
            _ => format!("\\x{byte:02X}"),
        };
        bytes.iter().take(length).map(show).collect()
    };
    match (ty, value) {
        (_, Value::Null) => "NULL".to_owned(),
        (ColumnType::Binary(_), Value::Bytes(bytes)) => {
            escape(&bytes[..bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1)])
        }
        (_, Value::Bytes(bytes)) => escape(bytes),
        (ColumnType::Bit(_), Value::Int(bits)) => escape(&bits.to_be_bytes()[8 - ty.key_bytes()..]),
        (ColumnType::Bit(_), Value::UInt(bits)) => escape(&bits.to_be_bytes()[8 - ty.key_bytes()..]),
        _ => value.text().chars().take_while(|ch| *ch != '\0').take(length).collect(),
    }
}
