//! Validates index specifications, names indexes and adds them to table definitions.

use node_error_codes::{
    ER_BAD_FT_COLUMN, ER_BLOB_KEY_WITHOUT_LENGTH, ER_CANT_DROP_FIELD_OR_KEY, ER_DUP_KEYNAME,
    ER_JSON_USED_AS_KEY, ER_MULTIPLE_PRI_KEY, ER_SPATIAL_CANT_HAVE_NULL, ER_SPATIAL_MUST_HAVE_GEOM_COL,
    ER_SPATIAL_UNIQUE_INDEX, ER_TOO_LONG_KEY, ER_TOO_MANY_KEY_PARTS,
    ER_UNSUPPORTED_ACTION_ON_GENERATED_COLUMN, ER_WRONG_KEY_COLUMN, ER_WRONG_NAME_FOR_INDEX,
    ER_WRONG_SUB_KEY,
};
use node_sql_parser::ast::IndexSpec;
use node_sql_parser::identifiers::check_identifier_length;
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::ColumnDef;
use node_sql_types::types::{ColumnType, LobKind};
use node_tables::definition::{IndexDef, TableDef};
use node_tables::fulltext::TokenizerOptions;

pub fn duplicate_key_name_error(name: &str) -> SqlError {
    SqlError::new(ER_DUP_KEYNAME, format!("Duplicate key name '{name}'"))
}

pub fn no_such_key_error(name: &str) -> SqlError {
    SqlError::new(ER_CANT_DROP_FIELD_OR_KEY, format!("Can't DROP '{name}'; check that column/key exists"))
}

pub fn index_position(table: &TableDef, name: &str) -> Option<usize> {
    table.indexes.iter().position(|index| index.name.eq_ignore_ascii_case(name))
}

pub fn column_ordinal(table: &TableDef, name: &str) -> SqlResult<usize> {
    table.column(name).ok_or_else(|| SqlError::unknown_column(name, &table.name))
}

/// Maximum length of an index key, as in InnoDB.
const KEY_BYTES_MAX: usize = 3072;

/// Maximum length of a key part in the row formats COMPACT and REDUNDANT.
const COMPACT_KEY_PART_BYTES_MAX: usize = 767;
/// Maximum number of columns in an index.
const KEY_PARTS_MAX: usize = 16;

fn key_too_long_error(max_bytes: usize) -> SqlError {
    SqlError::new(ER_TOO_LONG_KEY, format!("Specified key was too long; max key length is {max_bytes} bytes"))
}

/// Returns the longest index prefix that a type allows, which is 0 unless it is a string type.
pub fn longest_prefix(ty: &ColumnType) -> u32 {
    match ty {
        ColumnType::Char { length, .. }
        | ColumnType::VarChar { length, .. }
        | ColumnType::Binary(length)
        | ColumnType::VarBinary(length) => *length,
        ColumnType::Text { .. } | ColumnType::Blob(_) => u32::MAX,
        _ => 0,
    }
}

/// Validates a key part's type, length and prefix as MySQL does. Returns its length in bytes.
pub fn check_key_part(column: &ColumnDef, prefix: Option<u32>) -> SqlResult<usize> {
    if let Some(ty) = &column.array_element {
        return check_key_part(&ColumnDef::new(column.name.clone(), ty.clone()), None);
    }
    let name = &column.name;
    let large = column.ty.is_lob();
    let length = match (&column.ty, prefix) {
        // A geometry column gets a SPATIAL index, which stores no keys.
        (ColumnType::Geometry { .. }, None) => 0,
        (ColumnType::Char { length: 0, .. } | ColumnType::VarChar { length: 0, .. }, _) => {
            let text = format!("The used storage engine can't index column '{name}'");
            return Err(SqlError::new(ER_WRONG_KEY_COLUMN, text));
        }
        (ColumnType::Json, _) => {
            let text = format!(
                "JSON column '{name}' supports indexing only via generated columns on a specified path."
            );
            return Err(SqlError::new(ER_JSON_USED_AS_KEY, text));
        }
        (_, None) if large => {
            let text = format!("BLOB/TEXT column '{name}' used in key specification without a key length");
            return Err(SqlError::new(ER_BLOB_KEY_WITHOUT_LENGTH, text));
        }
        // The two length bytes count toward the row size but not the key size.
        (ty @ (ColumnType::VarChar { .. } | ColumnType::VarBinary(_)), None) => ty.key_bytes() - 2,
        (ty, None) => ty.key_bytes(),
        (ty, Some(prefix)) => {
            if prefix > longest_prefix(ty) {
                let text = "Incorrect prefix key; the used key part isn't a string, the used length is longer than the key part, or the storage engine doesn't support unique prefix keys";
                return Err(SqlError::new(ER_WRONG_SUB_KEY, text));
            }
            prefix as usize * ty.collation().map_or(1, Collation::max_char_bytes) as usize
        }
    };
    let tiny =
        matches!(column.ty, ColumnType::Text { kind: LobKind::Tiny, .. } | ColumnType::Blob(LobKind::Tiny));
    let max_bytes = if tiny { LobKind::Tiny.max_bytes() } else { KEY_BYTES_MAX };
    if length > max_bytes { Err(key_too_long_error(max_bytes)) } else { Ok(length) }
}

/// Validates all columns of an index.
fn check_key_parts(table: &TableDef, columns: &[usize], spec: &IndexSpec) -> SqlResult<()> {
    if columns.len() > KEY_PARTS_MAX {
        let text = format!("Too many key parts specified; max {KEY_PARTS_MAX} parts allowed");
        return Err(SqlError::new(ER_TOO_MANY_KEY_PARTS, text));
    }
    let is_virtual = |column: &usize| table.columns[*column].is_virtual();
    if spec.primary && columns.iter().any(is_virtual) {
        let text =
            "'Defining a virtual generated column as primary key' is not supported for generated columns.";
        return Err(SqlError::new(ER_UNSUPPORTED_ACTION_ON_GENERATED_COLUMN, text));
    }
    if spec.spatial {
        return check_spatial(table, columns, spec);
    }
    if spec.fulltext {
        return check_fulltext_columns(table, columns);
    }
    let mut bytes = 0;
    for (ordinal, (_, prefix)) in columns.iter().zip(&spec.columns) {
        bytes += check_key_part(&table.columns[*ordinal], *prefix)?;
    }
    if bytes > KEY_BYTES_MAX { Err(key_too_long_error(KEY_BYTES_MAX)) } else { Ok(()) }
}

/// FULLTEXT requires string columns with one collation, and has no length limit.
pub fn check_fulltext_columns(table: &TableDef, columns: &[usize]) -> SqlResult<()> {
    for column in columns.iter().map(|ordinal| &table.columns[*ordinal]) {
        let is_string = matches!(
            column.ty,
            ColumnType::Char { .. } | ColumnType::VarChar { .. } | ColumnType::Text { .. }
        );
        if !is_string || column.ty.collation() != table.columns[columns[0]].ty.collation() {
            let text = format!("Column '{}' cannot be part of FULLTEXT index", column.name);
            return Err(SqlError::new(ER_BAD_FT_COLUMN, text));
        }
    }
    Ok(())
}

/// Checks the key lengths of all indexes, which change with their columns and with the table's row format.
/// Outside strict mode, MySQL shortens the part of a non-unique key that is too long for the row format.
pub fn check_key_lengths(table: &TableDef, is_strict: bool) -> SqlResult<()> {
    let is_old_format = table
        .options
        .iter()
        .any(|(name, value)| name == "ROW_FORMAT" && matches!(&**value, "COMPACT" | "REDUNDANT"));
    for index in table.indexes.iter().filter(|index| index.is_ordered()) {
        let mut total = 0;
        for (part, column) in index.columns.iter().map(|column| &table.columns[*column]).enumerate() {
            // A prefix that no longer applies to its column means the whole column.
            let bytes =
                check_key_part(column, index.prefixes.get(part).copied().flatten()).or_else(|error| {
                    if error.code == ER_WRONG_SUB_KEY { check_key_part(column, None) } else { Err(error) }
                })?;
            if is_old_format && (is_strict || index.unique) && bytes > COMPACT_KEY_PART_BYTES_MAX {
                return Err(key_too_long_error(COMPACT_KEY_PART_BYTES_MAX));
            }
            total += bytes;
        }
        if total > KEY_BYTES_MAX {
            return Err(key_too_long_error(KEY_BYTES_MAX));
        }
    }
    Ok(())
}

/// Checks that a SPATIAL index has exactly one NOT NULL geometry column.
fn check_spatial(table: &TableDef, columns: &[usize], spec: &IndexSpec) -> SqlResult<()> {
    let [ordinal] = columns else {
        return Err(SqlError::new(
            ER_TOO_MANY_KEY_PARTS,
            "Too many key parts specified; max 1 parts allowed",
        ));
    };
    let column = &table.columns[*ordinal];
    let (code, text) = match column.ty {
        _ if spec.unique => (ER_SPATIAL_UNIQUE_INDEX, "Spatial indexes can't be primary or unique indexes."),
        ColumnType::Geometry { .. } if column.nullable => {
            (ER_SPATIAL_CANT_HAVE_NULL, "All parts of a SPATIAL index must be NOT NULL")
        }
        ColumnType::Geometry { .. } => return Ok(()),
        _ => (ER_SPATIAL_MUST_HAVE_GEOM_COL, "A SPATIAL index may only contain a geometrical type column"),
    };
    Err(SqlError::new(code, text))
}

/// Returns the prefix length of each index column, ignoring prefixes that cover the whole column. The list is
/// empty if no column has a shorter prefix.
fn effective_prefix_lengths(table: &TableDef, columns: &[usize], spec: &IndexSpec) -> Vec<Option<u32>> {
    let needed = |(column, (_, prefix)): (&usize, &(String, Option<u32>))| {
        let full_length = match &table.columns[*column].ty {
            ColumnType::Char { length, .. } | ColumnType::VarChar { length, .. } => Some(*length),
            ColumnType::Binary(length) | ColumnType::VarBinary(length) => Some(*length),
            _ => None,
        };
        prefix.filter(|prefix| Some(*prefix) != full_length)
    };
    let prefixes: Vec<Option<u32>> = columns.iter().zip(&spec.columns).map(needed).collect();
    if prefixes.iter().any(Option::is_some) { prefixes } else { Vec::new() }
}

/// Fails with error 1280 if the index name is invalid.
pub fn check_index_name(name: &str) -> SqlResult<()> {
    if name.is_empty() || name.ends_with(' ') || name.eq_ignore_ascii_case("PRIMARY") {
        return Err(SqlError::new(ER_WRONG_NAME_FOR_INDEX, format!("Incorrect index name '{name}'")));
    }
    check_identifier_length(name)
}

/// Validates an index specification and converts it to a definition.
pub fn build_index_def(table: &TableDef, spec: &IndexSpec) -> SqlResult<IndexDef> {
    if spec.primary && table.primary().is_some() {
        return Err(SqlError::new(ER_MULTIPLE_PRI_KEY, "Multiple primary key defined"));
    }
    let explicit_name = spec.name.as_ref().filter(|_| !spec.primary);
    if let Some(name) = explicit_name {
        check_index_name(name)?;
        if table.index(name).is_some() {
            return Err(duplicate_key_name_error(name));
        }
    }
    let position = |(name, _): &(String, Option<u32>)| {
        table.column(name).ok_or_else(|| SqlError::unknown_key_column(name))
    };
    let columns = spec.columns.iter().map(position).collect::<SqlResult<Vec<usize>>>()?;
    if let Some(duplicate) = (1..columns.len()).find(|at| columns[..*at].contains(&columns[*at])) {
        return Err(SqlError::duplicate_column(&spec.columns[duplicate].0));
    }
    // An index on a geometry column is implicitly SPATIAL.
    let is_geometry = |(at, (_, prefix)): (&usize, &(String, Option<u32>))| {
        prefix.is_none() && matches!(table.columns[*at].ty, ColumnType::Geometry { .. })
    };
    let spatial = spec.spatial || !spec.fulltext && columns.iter().zip(&spec.columns).any(is_geometry);
    let spec = &IndexSpec { spatial, ..spec.clone() };
    check_key_parts(table, &columns, spec)?;
    let prefixes = effective_prefix_lengths(table, &columns, spec);
    let name = match explicit_name {
        _ if spec.primary => "PRIMARY".to_owned(),
        Some(name) => name.clone(),
        None => generate_index_name(table, &table.columns[columns[0]]),
    };
    let arrays = columns.iter().filter(|column| table.columns[**column].array_element.is_some()).count();
    if arrays > 1 {
        return Err(SqlError::unsupported("more than one multi-valued key part per index"));
    }
    Ok(IndexDef {
        id: if spec.primary { 1 } else { table.next_index_id.max(2) },
        name,
        columns,
        prefixes,
        descending: spec.descending.clone(),
        unique: spec.unique || spec.primary,
        primary: spec.primary,
        fulltext: spec.fulltext,
        spatial,
        ngram: spec.ngram,
        tokenizer: TokenizerOptions::default(),
        comment: spec.comment.clone(),
        invisible: spec.invisible,
        generated: spec.generated,
        btree: spec.btree,
        indexes_array: arrays == 1,
    })
}

/// The properties that decide whether an index can replace a foreign key's implicit index.
struct IndexRedundancyInfo {
    /// Lowercase names of the leading columns that are ascending and have no prefix length.
    columns: Vec<String>,
    generated: bool,
}

impl IndexRedundancyInfo {
    fn from_spec(spec: &IndexSpec) -> Self {
        let serves = |(part, (_, prefix)): &(usize, &(String, Option<u32>))| {
            !spec.fulltext && !spec.spatial && prefix.is_none() && spec.descending.get(*part) != Some(&true)
        };
        let columns = spec.columns.iter().enumerate().take_while(serves);
        Self {
            columns: columns.map(|(_, (name, _))| name.to_lowercase()).collect(),
            generated: spec.generated,
        }
    }

    fn from_index(table: &TableDef, index: &IndexDef) -> Self {
        let serves = |parts: &usize| {
            index.supports_foreign_key(&index.columns[..*parts])
                && index.descending.get(parts - 1) != Some(&true)
        };
        let columns = &index.columns[..(1..=index.columns.len()).take_while(serves).count()];
        let columns = columns.iter().map(|column| table.columns[*column].name.to_lowercase());
        Self { columns: columns.collect(), generated: index.generated }
    }

    /// Returns whether this is a foreign key's implicit index that `other` makes redundant. If both indexes
    /// are implicit, the one with more columns is kept, or the later one in a tie.
    fn is_superseded_by(&self, other: &Self, is_later: bool) -> bool {
        let wins = !other.generated || other.columns.len() > self.columns.len() || is_later;
        self.generated && wins && other.columns.starts_with(&self.columns)
    }
}

/// Returns the new indexes that the table needs, omitting a foreign key's implicit index if another index
/// starts with its columns. Existing implicit indexes are dropped by the same rule before names are assigned,
/// so their names can be reused.
pub fn non_redundant_indexes<'s>(table: &mut TableDef, new: Vec<&'s IndexSpec>) -> Vec<&'s IndexSpec> {
    let stored = table.indexes.iter().map(|index| IndexRedundancyInfo::from_index(table, index));
    let all: Vec<IndexRedundancyInfo> =
        stored.chain(new.iter().map(|spec| IndexRedundancyInfo::from_spec(spec))).collect();
    let old = table.indexes.len();
    let mut stay = all.iter().enumerate().map(|(at, own)| {
        let mut others = all.iter().enumerate().filter(|(other, _)| *other != at && at.max(*other) >= old);
        !others.any(|(position, other)| own.is_superseded_by(other, position > at))
    });
    table.indexes.retain(|_| stay.next().unwrap_or(true));
    new.into_iter().zip(stay).filter_map(|(spec, stays)| stays.then_some(spec)).collect()
}

/// Names an unnamed index after its first column, adding `_2`, `_3` … if that name is taken.
fn generate_index_name(table: &TableDef, first: &ColumnDef) -> String {
    let base_name =
        if first.functional_index_expression().is_some() { "functional_index" } else { &first.name };
    let is_free = |name: &String| !name.eq_ignore_ascii_case("PRIMARY") && table.index(name).is_none();
    let numbered = (2..).map(|number| format!("{base_name}_{number}"));
    std::iter::once(base_name.to_owned()).chain(numbered).find(is_free).unwrap_or_default()
}

/// Adds an index to a table definition and increments the table's version.
pub fn add_index(table: &mut TableDef, index: IndexDef) {
    table.next_index_id = table.next_index_id.max(index.id + 1);
    if index.primary {
        for &column in &index.columns {
            table.columns[column].nullable = false;
        }
        table.indexes.insert(0, index);
    } else {
        table.indexes.push(index);
    }
    table.version += 1;
}
