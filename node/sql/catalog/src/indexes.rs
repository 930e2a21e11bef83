//! Indexes as their tables keep them: what one may be of, and what it is called.

use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnType, LobKind};

use crate::catalog::{ColumnDef, IndexDef, TableDef, check_length};
use crate::plan::IndexSpec;

pub fn duplicate_key_name(name: &str) -> SqlError {
    SqlError::new(1061, format!("Duplicate key name '{name}'"))
}

pub fn no_such_key(name: &str) -> SqlError {
    SqlError::new(1091, format!("Can't DROP '{name}'; check that column/key exists"))
}

pub fn index_place(table: &TableDef, name: &str) -> Option<usize> {
    table.indexes.iter().position(|index| index.name.eq_ignore_ascii_case(name))
}

pub fn column_place(table: &TableDef, name: &str) -> SqlResult<usize> {
    table.column(name).ok_or_else(|| SqlError::unknown_column(name, &table.name))
}

/// The longest part of a key.
const KEY_BYTES_MAX: usize = 3072;

/// Columns that an index may have.
const KEY_PARTS_MAX: usize = 16;

fn too_long(most: usize) -> SqlError {
    SqlError::new(1071, format!("Specified key was too long; max key length is {most} bytes"))
}

/// Refuses a part of an index that MySQL would: what is too long, or cut where it cannot be. Returns its bytes.
pub fn check_key_part(column: &ColumnDef, prefix: Option<u32>) -> SqlResult<usize> {
    let name = &column.name;
    let large = column.ty.is_large();
    let length = match (&column.ty, prefix) {
        // Its index is a SPATIAL one, without keys.
        (ColumnType::Geometry { .. }, None) => 0,
        (ColumnType::Char { length: 0, .. } | ColumnType::VarChar { length: 0, .. }, _) => {
            let text = format!("The used storage engine can't index column '{name}'");
            return Err(SqlError::new(1167, text));
        }
        (ColumnType::Json, _) => {
            let text = format!(
                "JSON column '{name}' supports indexing only via generated columns on a specified path."
            );
            return Err(SqlError::new(3152, text));
        }
        (_, None) if large => {
            let text = format!("BLOB/TEXT column '{name}' used in key specification without a key length");
            return Err(SqlError::new(1170, text));
        }
        // How long it is counts in rows, not in keys.
        (ty @ (ColumnType::VarChar { .. } | ColumnType::VarBinary(_)), None) => ty.key_bytes() - 2,
        (ty, None) => ty.key_bytes(),
        (ty, Some(prefix)) => {
            let longest = match ty {
                ColumnType::Char { length, .. } | ColumnType::VarChar { length, .. } => *length,
                ColumnType::Binary(length) | ColumnType::VarBinary(length) => *length,
                ColumnType::Geometry { .. } => 0,
                _ if large => u32::MAX,
                _ => 0,
            };
            if prefix > longest {
                let text = "Incorrect prefix key; the used key part isn't a string, the used length is longer than the key part, or the storage engine doesn't support unique prefix keys";
                return Err(SqlError::new(1089, text));
            }
            prefix as usize * ty.collation().map_or(1, Collation::character_bytes) as usize
        }
    };
    let tiny =
        matches!(column.ty, ColumnType::Text { kind: LobKind::Tiny, .. } | ColumnType::Blob(LobKind::Tiny));
    let most = if tiny { LobKind::Tiny.max_bytes() } else { KEY_BYTES_MAX };
    if length > most { Err(too_long(most)) } else { Ok(length) }
}

/// The same of all columns of an index. FULLTEXT has texts of one collation, however long.
fn check_key_parts(table: &TableDef, columns: &[usize], spec: &IndexSpec) -> SqlResult<()> {
    if columns.len() > KEY_PARTS_MAX {
        let text = format!("Too many key parts specified; max {KEY_PARTS_MAX} parts allowed");
        return Err(SqlError::new(1070, text));
    }
    let is_virtual = |column: &usize| {
        let generated = table.columns[*column].generated.as_ref();
        generated.is_some_and(|generated| !generated.stored)
    };
    if spec.primary && columns.iter().any(is_virtual) {
        let text =
            "'Defining a virtual generated column as primary key' is not supported for generated columns.";
        return Err(SqlError::new(3106, text));
    }
    if spec.spatial {
        return check_spatial(table, columns, spec);
    }
    let mut bytes = 0;
    for (ordinal, (_, prefix)) in columns.iter().zip(&spec.columns) {
        let column = &table.columns[*ordinal];
        if !spec.fulltext {
            bytes += check_key_part(column, *prefix)?;
            continue;
        }
        let searched = matches!(
            column.ty,
            ColumnType::Char { .. } | ColumnType::VarChar { .. } | ColumnType::Text { .. }
        );
        if !searched || column.ty.collation() != table.columns[columns[0]].ty.collation() {
            let text = format!("Column '{}' cannot be part of FULLTEXT index", column.name);
            return Err(SqlError::new(1283, text));
        }
    }
    if bytes > KEY_BYTES_MAX { Err(too_long(KEY_BYTES_MAX)) } else { Ok(()) }
}

/// A SPATIAL index is of one geometry, which is never NULL.
fn check_spatial(table: &TableDef, columns: &[usize], spec: &IndexSpec) -> SqlResult<()> {
    let [ordinal] = columns else {
        return Err(SqlError::new(1070, "Too many key parts specified; max 1 parts allowed"));
    };
    let column = &table.columns[*ordinal];
    let (code, text) = match column.ty {
        _ if spec.unique => (3728, "Spatial indexes can't be primary or unique indexes."),
        ColumnType::Geometry { .. } if column.nullable => {
            (1252, "All parts of a SPATIAL index must be NOT NULL")
        }
        ColumnType::Geometry { .. } => return Ok(()),
        _ => (1687, "A SPATIAL index may only contain a geometrical type column"),
    };
    Err(SqlError::new(code, text))
}

/// The prefixes that leave something out; none if no part has one.
fn needed_prefixes(table: &TableDef, columns: &[usize], spec: &IndexSpec) -> Vec<Option<u32>> {
    let needed = |(column, (_, prefix)): (&usize, &(String, Option<u32>))| {
        let whole = match &table.columns[*column].ty {
            ColumnType::Char { length, .. } | ColumnType::VarChar { length, .. } => Some(*length),
            ColumnType::Binary(length) | ColumnType::VarBinary(length) => Some(*length),
            _ => None,
        };
        prefix.filter(|prefix| Some(*prefix) != whole)
    };
    let prefixes: Vec<Option<u32>> = columns.iter().zip(&spec.columns).map(needed).collect();
    if prefixes.iter().any(Option::is_some) { prefixes } else { Vec::new() }
}

/// 1280 for what no index can be called.
pub fn check_index_name(name: &str) -> SqlResult<()> {
    if name.is_empty() || name.ends_with(' ') || name.eq_ignore_ascii_case("PRIMARY") {
        return Err(SqlError::new(1280, format!("Incorrect index name '{name}'")));
    }
    check_length(name)
}

/// An index as its table is to keep it.
pub fn make_index(table: &TableDef, spec: &IndexSpec) -> SqlResult<IndexDef> {
    if spec.primary && table.primary().is_some() {
        return Err(SqlError::new(1068, "Multiple primary key defined"));
    }
    let given = spec.name.as_ref().filter(|_| !spec.primary);
    if let Some(name) = given {
        check_index_name(name)?;
        if table.index(name).is_some() {
            return Err(duplicate_key_name(name));
        }
    }
    let place = |(name, _): &(String, Option<u32>)| {
        table.column(name).ok_or_else(|| SqlError::unknown_key_column(name))
    };
    let columns = spec.columns.iter().map(place).collect::<SqlResult<Vec<usize>>>()?;
    if let Some(twice) = (1..columns.len()).find(|at| columns[..*at].contains(&columns[*at])) {
        return Err(SqlError::duplicate_column(&spec.columns[twice].0));
    }
    // Any index of a geometry is one.
    let is_geometry = |(at, (_, prefix)): (&usize, &(String, Option<u32>))| {
        prefix.is_none() && matches!(table.columns[*at].ty, ColumnType::Geometry { .. })
    };
    let spatial = spec.spatial || !spec.fulltext && columns.iter().zip(&spec.columns).any(is_geometry);
    let spec = &IndexSpec { spatial, ..spec.clone() };
    check_key_parts(table, &columns, spec)?;
    let prefixes = needed_prefixes(table, &columns, spec);
    let name = match given {
        _ if spec.primary => "PRIMARY".to_owned(),
        Some(name) => name.clone(),
        None => free_index_name(table, &table.columns[columns[0]]),
    };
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
        comment: spec.comment.clone(),
        invisible: spec.invisible,
        generated: spec.generated,
        btree: spec.btree,
    })
}

/// What decides whether an index does the work of one that came with a foreign key.
struct Reach {
    /// The columns that it begins with, whole and ascending, in lower case.
    columns: Vec<String>,
    generated: bool,
}

impl Reach {
    fn of(spec: &IndexSpec) -> Self {
        let serves = |(part, (_, prefix)): &(usize, &(String, Option<u32>))| {
            !spec.fulltext && !spec.spatial && prefix.is_none() && spec.descending.get(*part) != Some(&true)
        };
        let columns = spec.columns.iter().enumerate().take_while(serves);
        Self {
            columns: columns.map(|(_, (name, _))| name.to_lowercase()).collect(),
            generated: spec.generated,
        }
    }

    fn of_stored(table: &TableDef, index: &IndexDef) -> Self {
        let serves = |parts: &usize| {
            index.serves(&index.columns[..*parts]) && index.descending.get(parts - 1) != Some(&true)
        };
        let columns = &index.columns[..(1..=index.columns.len()).take_while(serves).count()];
        let columns = columns.iter().map(|column| table.columns[*column].name.to_lowercase());
        Self { columns: columns.collect(), generated: index.generated }
    }

    /// Of two that came with foreign keys the longer one stays, or else the later one.
    fn yields_to(&self, other: &Self, is_later: bool) -> bool {
        let wins = !other.generated || other.columns.len() > self.columns.len() || is_later;
        self.generated && wins && other.columns.starts_with(&self.columns)
    }
}

/// Those of a statement's new indexes that the table needs. An index that comes with a foreign key is none of them if another
/// begins with its columns, and for the same reason one that the table has goes: before names are given, so its name is free.
pub fn needed_indexes<'s>(table: &mut TableDef, new: Vec<&'s IndexSpec>) -> Vec<&'s IndexSpec> {
    let stored = table.indexes.iter().map(|index| Reach::of_stored(table, index));
    let all: Vec<Reach> = stored.chain(new.iter().map(|spec| Reach::of(spec))).collect();
    let old = table.indexes.len();
    let mut stay = all.iter().enumerate().map(|(at, own)| {
        let mut others = all.iter().enumerate().filter(|(other, _)| *other != at && at.max(*other) >= old);
        !others.any(|(place, other)| own.yields_to(other, place > at))
    });
    table.indexes.retain(|_| stay.next().unwrap_or(true));
    new.into_iter().zip(stay).filter_map(|(spec, stays)| stays.then_some(spec)).collect()
}

/// A name for an index that has none: its first column's, with `_2`, `_3` … if taken.
fn free_index_name(table: &TableDef, first: &ColumnDef) -> String {
    let wanted = if first.of_index().is_some() { "functional_index" } else { &first.name };
    let is_free = |name: &String| !name.eq_ignore_ascii_case("PRIMARY") && table.index(name).is_none();
    let numbered = (2..).map(|number| format!("{wanted}_{number}"));
    std::iter::once(wanted.to_owned()).chain(numbered).find(is_free).unwrap_or_default()
}

/// Gives a table an index.
pub fn publish(table: &mut TableDef, index: IndexDef) {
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
