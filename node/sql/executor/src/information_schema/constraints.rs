//! System tables about keys and constraints.

use node_sql_types::types::Value;
use node_tables::definition::TableDef;

use super::{count, text};

pub(super) fn key_column_usage(table: &TableDef) -> Vec<Vec<Value>> {
    let row = |constraint: &str, column: &str, position: usize, parent: Option<(&str, &str, &str)>| {
        vec![
            "def".into(),
            text(&table.database),
            text(constraint),
            "def".into(),
            text(&table.database),
            text(&table.name),
            text(column),
            count(position + 1),
            parent.map(|_| i64::try_from(position + 1).unwrap_or(0)).into(),
            parent.map(|p| p.0.to_owned()).into(),
            parent.map(|p| p.1.to_owned()).into(),
            parent.map(|p| p.2.to_owned()).into(),
        ]
    };
    let mut all = Vec::new();
    for index in table.indexes.iter().filter(|i| i.unique) {
        let columns = index.columns.iter().map(|&ordinal| &table.columns[ordinal]).enumerate();
        for (position, column) in columns.filter(|(_, column)| column.functional_index_expression().is_none())
        {
            all.push(row(&index.name, &column.name, position, None));
        }
    }
    for key in &table.foreign_keys {
        for (position, column) in key.columns.iter().enumerate() {
            let parent = key.parent_columns.get(position).map_or("", String::as_str);
            all.push(row(
                &key.name,
                column,
                position,
                Some((&key.parent_database, &key.parent_table, parent)),
            ));
        }
    }
    all
}

fn sorted_names<'a>(names: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let mut names: Vec<&str> = names.collect();
    names.sort_by_key(|name| name.to_lowercase());
    names
}

pub(super) fn table_constraints(table: &TableDef) -> Vec<Vec<Value>> {
    let row = |name: &str, kind: &str| {
        vec![
            "def".into(),
            text(&table.database),
            text(name),
            text(&table.database),
            text(&table.name),
            text(kind),
            "YES".into(),
        ]
    };
    let unique = table.indexes.iter().filter(|i| i.unique);
    let mut all: Vec<Vec<Value>> =
        unique.map(|i| row(&i.name, if i.primary { "PRIMARY KEY" } else { "UNIQUE" })).collect();
    let foreign = sorted_names(table.foreign_keys.iter().map(|key| key.name.as_str()));
    all.extend(foreign.into_iter().map(|name| row(name, "FOREIGN KEY")));
    let checks = sorted_names(table.checks.iter().map(|check| check.name.as_str()));
    all.extend(checks.into_iter().map(|name| row(name, "CHECK")));
    all
}

pub(super) fn referential_constraints(table: &TableDef) -> Vec<Vec<Value>> {
    let keys = table.foreign_keys.iter().map(|k| {
        vec![
            "def".into(),
            text(&table.database),
            text(&k.name),
            "def".into(),
            text(&k.parent_database),
            "PRIMARY".into(),
            "NONE".into(),
            text(&k.on_update),
            text(&k.on_delete),
            text(&table.name),
            text(&k.parent_table),
        ]
    });
    keys.collect()
}
