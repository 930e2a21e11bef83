//! The definitions of the system tables, loaded from `tables.txt`.

mod privileges;
mod sys;

use std::collections::HashMap;
use std::sync::{Arc, LazyLock};

use node_sql_catalog::schema::column_spec::ColumnSpec;
use node_sql_parser::parse_column_type;
use node_sql_types::collation::Collation;
use node_sql_types::name_case::lower_case_table_names;
use node_sql_types::schema::ColumnDef;
use node_sql_types::types::ColumnType;
use node_tables::definition::TableDef;

pub(crate) use privileges::SystemTableReadPrivileges;

/// The databases that exist without a catalog entry, each with the default collation of its string columns.
const SYSTEM_DATABASES: [(&str, &str); 4] = [
    ("information_schema", "utf8mb3_general_ci"),
    ("mysql", "utf8mb3_bin"),
    ("performance_schema", "utf8mb4_0900_ai_ci"),
    ("sys", "utf8mb4_0900_ai_ci"),
];

/// The tables of one system database.
#[derive(Default)]
struct SystemDatabase {
    tables: Vec<Arc<TableDef>>,
    /// The number of hidden tables at the end of `tables`. Only SHOW reads them, and their names start with
    /// `!`.
    hidden_count: usize,
    /// Maps each lower-case table name to its index and to whether it is a view.
    index_by_name: HashMap<String, (usize, bool)>,
    /// The privileges required to read each table, in the order of `tables`.
    requirements: Vec<SystemTableReadPrivileges>,
    /// The result types that differ from the declared column types, by table name and column ordinal.
    result_types: HashMap<(&'static str, usize), ColumnType>,
}

static DEFINITIONS: LazyLock<[SystemDatabase; 4]> = LazyLock::new(|| load_definitions(false));
/// The definitions with `lower_case_table_names = 1`.
static LOWER_CASE_DEFINITIONS: LazyLock<[SystemDatabase; 4]> = LazyLock::new(|| load_definitions(true));

fn load_definitions(lower_case_names: bool) -> [SystemDatabase; 4] {
    let lines = || include_str!("system_tables/tables.txt").lines().filter(|line| !line.starts_with('#'));
    let (mut types, requirements) = (HashMap::new(), privileges::load_read_privileges());
    SYSTEM_DATABASES.map(|(database, collation)| {
        let mut all = SystemDatabase::default();
        let own = lines().filter_map(|line| line.strip_prefix(database)?.strip_prefix('.'));
        for (head, columns) in own.filter_map(|line| line.split_once(": ")) {
            let name = head.trim_end_matches(" view");
            let Some(requirement) = requirements.get(&(database, name)) else {
                panic!("system_tables/privileges.txt has no entry for {database}.{name}");
            };
            all.requirements.push(*requirement);
            all.hidden_count += usize::from(name.starts_with('!'));
            all.index_by_name.insert(name.to_lowercase(), (all.tables.len(), name != head));
            let columns = columns.split("; ").enumerate().map(|(ordinal, text)| {
                let (column, result_type) =
                    column(text, collation, lower_case_names && database == "information_schema", &mut types);
                all.result_types.extend(result_type.map(|result_type| ((name, ordinal), result_type)));
                column
            });
            let columns: Vec<ColumnDef> = columns.collect();
            let names = || columns.iter().map(|column| column.name.clone()).collect();
            all.tables.push(Arc::new(TableDef {
                database: database.to_owned(),
                name: name.to_owned(),
                view: if database == "sys" { sys::sys_view(name, names()) } else { None },
                columns,
                collation: Collation::by_name("utf8mb3_general_ci").unwrap_or_default(),
                engine: "InnoDB".to_owned(),
                ..TableDef::default()
            }));
        }
        all
    })
}

/// Parses a column definition. Also returns its result type, if that differs from the declared type. With
/// `fold_names`, a column that holds names of databases or tables ignores case.
fn column(
    text: &'static str,
    collation: &'static str,
    fold_names: bool,
    types: &mut HashMap<(&'static str, &'static str), ColumnType>,
) -> (ColumnDef, Option<ColumnType>) {
    let spec = ColumnSpec::parse(text);
    let has_suffix = |suffix: &str| text.split(' ').next().is_some_and(|name| name.ends_with(suffix));
    let holds_names =
        ["_SCHEMA", "_TABLE", "SCHEMA_NAME", "TABLE_NAME", "VIEW_NAME"].into_iter().any(has_suffix);
    let collation = match spec.collation.unwrap_or(collation) {
        "utf8mb3_bin" if fold_names && holds_names => "utf8mb3_tolower_ci",
        other => other,
    };
    let mut parsed = |ty| {
        let parse = || {
            let collation = Collation::by_name(collation).unwrap_or_default();
            parse_column_type(ty, collation).unwrap_or_else(|error| {
                panic!("invalid column type {ty} in system_tables/tables.txt: {error}")
            })
        };
        types.entry((ty, collation)).or_insert_with(parse).clone()
    };
    let column = spec.to_column_def(parsed(spec.ty));
    // A BINARY(0) column is always NULL, so its result type is NULL.
    let none = (column.ty == ColumnType::Binary(0)).then_some(ColumnType::Null);
    (column, none.or_else(|| spec.result_type.map(parsed)))
}

/// Returns the names of the databases that exist without a catalog entry.
pub fn databases() -> impl Iterator<Item = &'static str> {
    SYSTEM_DATABASES.iter().map(|(name, _)| *name)
}

/// Looks up a system database by name. Every statement calls this, so the system table definitions are loaded
/// only if the name matches.
fn database(name: &str) -> Option<&'static SystemDatabase> {
    SYSTEM_DATABASES
        .iter()
        .position(|(known, _)| known.eq_ignore_ascii_case(name))
        .map(|at| if lower_case_table_names() { &LOWER_CASE_DEFINITIONS[at] } else { &DEFINITIONS[at] })
}

fn locate(database_name: &str, table: &str) -> Option<(&'static Arc<TableDef>, bool)> {
    let database = database(database_name)?;
    let (locate, view) = *database.index_by_name.get(&table.to_lowercase())?;
    Some((&database.tables[locate], view))
}

/// Looks up a system table by name, ignoring case.
pub fn table(database: &str, name: &str) -> Option<Arc<TableDef>> {
    locate(database, name).map(|(table, _)| table.clone())
}

/// Returns the privileges required to read a system table.
pub(crate) fn requirement(database_name: &str, table: &str) -> Option<SystemTableReadPrivileges> {
    let database = database(database_name)?;
    Some(database.requirements[database.index_by_name.get(&table.to_lowercase())?.0])
}

/// Returns whether a table is visible without a grant, as are all of `information_schema` and a few
/// `performance_schema` tables.
pub fn is_public(database: &str, table: &str) -> bool {
    database == "information_schema" || requirement(database, table).is_some_and(|required| required.public)
}

/// Returns the visible tables of a system database.
pub fn tables(name: &str) -> &'static [Arc<TableDef>] {
    database(name).map_or(&[], |database| &database.tables[..database.tables.len() - database.hidden_count])
}

/// Returns whether a system table is a view in MySQL. The result columns of such a table are named as
/// declared, not as they are spelled in the query.
pub(crate) fn is_view(table: &TableDef) -> bool {
    table.id == 0 && locate(&table.database, &table.name).is_some_and(|(_, view)| view)
}

/// Returns the result type of a system table's column, if it differs from the declared type.
pub(crate) fn result_type_override(table: &TableDef, ordinal: usize) -> Option<&ColumnType> {
    let database = (table.id == 0).then(|| database(&table.database))??;
    database.result_types.get(&(table.name.as_str(), ordinal))
}
