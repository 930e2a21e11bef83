//! Creates the databases of `spec.databases` and keeps their defaults up to date. It never drops a database.

use crds::setup::DatabaseSpec;
use mysql::Conn;

use super::sql::{SqlError, execute, query, quote_name, quote_text};

pub fn apply(connection: &mut Conn, database: &DatabaseSpec) -> Result<(), SqlError> {
    let columns = "schema_name, default_character_set_name, default_collation_name";
    let existing = query(connection, &format!("SELECT {columns} FROM information_schema.schemata"))?;
    let existing = existing.into_iter().find(|[name, _, _]| *name == database.name);
    let defaults =
        existing.as_ref().map(|[_, character_set, collation]| (character_set.as_str(), collation.as_str()));
    statement(database, defaults).map_or(Ok(()), |statement| execute(connection, &statement))
}

/// Returns the statement that is needed, given the character set and collation of the existing database.
fn statement(database: &DatabaseSpec, existing: Option<(&str, &str)>) -> Option<String> {
    let DatabaseSpec { name, character_set, collation } = database;
    // The server reports utf8 under its newer name.
    let differs = |desired: &Option<String>, actual: &str| {
        desired
            .as_ref()
            .is_some_and(|desired| desired != actual && *desired != actual.replace("utf8mb3", "utf8"))
    };
    let verb = match existing {
        None => "CREATE DATABASE IF NOT EXISTS",
        Some(actual) if differs(character_set, actual.0) || differs(collation, actual.1) => "ALTER DATABASE",
        Some(_) => return None,
    };
    let option = |keyword: &str, value: &Option<String>| {
        value.as_ref().map(|value| format!(" {keyword} {}", quote_text(value))).unwrap_or_default()
    };
    Some(format!(
        "{verb} {}{}{}",
        quote_name(name),
        option("CHARACTER SET", character_set),
        option("COLLATE", collation)
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn database_is_changed_only_where_the_spec_differs() {
        let database =
            DatabaseSpec { name: "a-b".into(), character_set: Some("latin1".into()), collation: None };
        let needed = |existing| statement(&database, existing).unwrap_or_default();
        assert_eq!(needed(None), "CREATE DATABASE IF NOT EXISTS `a-b` CHARACTER SET 'latin1'");
        assert_eq!(needed(Some(("ascii", "ascii_bin"))), "ALTER DATABASE `a-b` CHARACTER SET 'latin1'");
        assert_eq!(needed(Some(("latin1", "latin1_bin"))), "");
    }
}
