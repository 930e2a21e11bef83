//! What system tables there are: `tables.txt` says it.

mod privileges;
mod sys;

use std::collections::HashMap;
use std::sync::{Arc, LazyLock};

use node_sql_catalog::catalog::{ColumnDef, TableDef};
use node_sql_catalog::described::Described;
use node_sql_types::collation::Collation;
use node_sql_types::types::ColumnType;

use crate::parse_column_type;
pub(crate) use privileges::Requirement;

/// Databases that exist without rows in the catalog, with the collation of most of their texts.
const DATABASES: [(&str, &str); 4] = [
    ("information_schema", "utf8mb3_general_ci"),
    ("mysql", "utf8mb3_bin"),
    ("performance_schema", "utf8mb4_0900_ai_ci"),
    ("sys", "utf8mb4_0900_ai_ci"),
];

/// The tables of one database.
#[derive(Default)]
struct Database {
    tables: Vec<Arc<TableDef>>,
    /// How many of them, at the end, SHOW reads and nobody else: their names begin with `!`.
    hidden: usize,
    /// Where they are, by their names in lower case, and whether they are views.
    places: HashMap<String, (usize, bool)>,
    /// What reading each table requires, in the order of `tables`.
    requirements: Vec<Requirement>,
    /// What columns are in results, by their tables and places, where definitions say something else.
    shown: HashMap<(&'static str, usize), ColumnType>,
}

static ALL: LazyLock<[Database; 4]> = LazyLock::new(|| {
    let lines = || include_str!("system_tables/tables.txt").lines().filter(|line| !line.starts_with('#'));
    let (mut types, requirements) = (HashMap::new(), privileges::declared());
    DATABASES.map(|(database, collation)| {
        let mut all = Database::default();
        let own = lines().filter_map(|line| line.strip_prefix(database)?.strip_prefix('.'));
        for (head, columns) in own.filter_map(|line| line.split_once(": ")) {
            let name = head.trim_end_matches(" view");
            let Some(requirement) = requirements.get(&(database, name)) else {
                panic!("system_tables/privileges.txt does not say what {database}.{name} requires");
            };
            all.requirements.push(*requirement);
            all.hidden += usize::from(name.starts_with('!'));
            all.places.insert(name.to_lowercase(), (all.tables.len(), name != head));
            let columns = columns.split("; ").enumerate().map(|(ordinal, text)| {
                let (column, shown) = column(text, collation, &mut types);
                all.shown.extend(shown.map(|shown| ((name, ordinal), shown)));
                column
            });
            let columns: Vec<ColumnDef> = columns.collect();
            let names = || columns.iter().map(|column| column.name.clone()).collect();
            all.tables.push(Arc::new(TableDef {
                database: database.to_owned(),
                name: name.to_owned(),
                view: if database == "sys" { sys::view(name, names()) } else { None },
                columns,
                collation: Collation::by_name("utf8mb3_general_ci").unwrap_or_default(),
                engine: "InnoDB".to_owned(),
                ..TableDef::default()
            }));
        }
        all
    })
});

/// A column, and its type in results where that is another.
fn column(
    text: &'static str,
    collation: &'static str,
    types: &mut HashMap<(&'static str, &'static str), ColumnType>,
) -> (ColumnDef, Option<ColumnType>) {
    let told = Described::of(text);
    let collation = told.collation.unwrap_or(collation);
    let mut parsed = |ty| {
        let parse = || {
            let collation = Collation::by_name(collation).unwrap_or_default();
            parse_column_type(ty, collation)
                .unwrap_or_else(|error| panic!("a type of the system tables, {ty}: {error}"))
        };
        types.entry((ty, collation)).or_insert_with(parse).clone()
    };
    let column = told.column(parsed(told.ty));
    // What can only be NULL has no other type.
    let none = (column.ty == ColumnType::Binary(0)).then_some(ColumnType::Null);
    (column, none.or_else(|| told.shown.map(parsed)))
}

/// Databases that exist without rows in the catalog.
pub fn databases() -> impl Iterator<Item = &'static str> {
    DATABASES.iter().map(|(name, _)| *name)
}

/// Nothing is made for a name that is none of them: every statement asks for its tables.
fn database(name: &str) -> Option<&'static Database> {
    DATABASES.iter().position(|(known, _)| known.eq_ignore_ascii_case(name)).map(|place| &ALL[place])
}

fn place(database_name: &str, table: &str) -> Option<(&'static Arc<TableDef>, bool)> {
    let database = database(database_name)?;
    let (place, view) = *database.places.get(&table.to_lowercase())?;
    Some((&database.tables[place], view))
}

/// A computed table by its name; case does not matter.
pub fn table(database: &str, name: &str) -> Option<Arc<TableDef>> {
    place(database, name).map(|(table, _)| table.clone())
}

/// What reading a computed table requires.
pub(crate) fn requirement(database_name: &str, table: &str) -> Option<Requirement> {
    let database = database(database_name)?;
    Some(database.requirements[database.places.get(&table.to_lowercase())?.0])
}

/// Whether a table is visible without a grant: all of `information_schema`, and a few of `performance_schema`.
pub fn is_public(database: &str, table: &str) -> bool {
    database == "information_schema" || requirement(database, table).is_some_and(|required| required.public)
}

/// The computed tables of a database.
pub fn tables(name: &str) -> &'static [Arc<TableDef>] {
    database(name).map_or(&[], |database| &database.tables[..database.tables.len() - database.hidden])
}

/// Whether a computed table is a view: the names of its columns are shown as they are defined, not as they are written.
pub(crate) fn is_view(table: &TableDef) -> bool {
    table.id == 0 && place(&table.database, &table.name).is_some_and(|(_, view)| view)
}

/// The type of a computed table's column in results, where its definition has another.
pub(crate) fn shown_type(table: &TableDef, ordinal: usize) -> Option<&ColumnType> {
    let database = (table.id == 0).then(|| database(&table.database))??;
    database.shown.get(&(table.name.as_str(), ordinal))
}
