//! Reads the definitions of the source's tables, views and stored programs.

use mysql::Conn;
use node_setup::grants::{ALL, Grants};
use node_setup::sql::{SqlError, execute, query, query_row, quote_name, quote_text, without_auto_increment};

use super::rows::Column;
use super::{ImportError, failed_to};

#[derive(Debug)]
pub(super) struct Table {
    pub(super) database: String,
    name: String,
    pub(super) definition: String,
    pub(super) columns: Vec<Column>,
    pub(super) rows_estimated: i64,
}

impl Table {
    pub(super) fn qualified_name(&self) -> String {
        format!("{}.{}", quote_name(&self.database), quote_name(&self.name))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ObjectType {
    Function,
    Procedure,
    View,
    Trigger,
    Event,
}

impl ObjectType {
    const ALL: [ObjectType; 5] = [
        ObjectType::Function,
        ObjectType::Procedure,
        ObjectType::View,
        ObjectType::Trigger,
        ObjectType::Event,
    ];

    pub(super) fn keyword(self) -> String {
        format!("{self:?}").to_uppercase()
    }

    /// Returns the query for the names and definers of a database's objects, in the order of their creation.
    fn list_query(self, database: &str) -> String {
        let database = quote_text(database);
        match self {
            ObjectType::Function | ObjectType::Procedure => format!(
                "SELECT routine_name, definer FROM information_schema.routines \
                 WHERE routine_schema = {database} AND routine_type = '{}'",
                self.keyword()
            ),
            ObjectType::View => {
                format!(
                    "SELECT table_name, definer FROM information_schema.views WHERE table_schema = {database}"
                )
            }
            ObjectType::Trigger => format!(
                "SELECT trigger_name, definer FROM information_schema.triggers \
                 WHERE trigger_schema = {database} ORDER BY action_order"
            ),
            ObjectType::Event => {
                format!(
                    "SELECT event_name, definer FROM information_schema.events WHERE event_schema = {database}"
                )
            }
        }
    }
}

/// A view or stored program, with the session settings that it was defined with.
#[derive(Debug)]
pub(super) struct StoredObject {
    pub(super) object_type: ObjectType,
    pub(super) database: String,
    pub(super) name: String,
    pub(super) definer: String,
    pub(super) definition: String,
    pub(super) sql_mode: String,
    pub(super) time_zone: String,
    pub(super) collation: String,
}

#[derive(Debug, Default)]
pub(super) struct SourceSchema {
    /// The name and the collation of each database.
    pub(super) databases: Vec<[String; 2]>,
    pub(super) tables: Vec<Table>,
    pub(super) objects: Vec<StoredObject>,
}

impl SourceSchema {
    pub(super) fn read(snapshot: &mut Conn, databases: &[String]) -> Result<SourceSchema, ImportError> {
        let mut schema = SourceSchema::default();
        for database in databases {
            let failed = || failed_to(format!("read the schema of the source's database {database}"));
            let tables = schema.read_database(snapshot, database).map_err(failed())?;
            for [name, engine, rows] in tables {
                if engine != "InnoDB" {
                    return Err(ImportError::Refused(format!(
                        "table {database}.{name} uses the engine {engine}, which has no consistent snapshots: convert it to InnoDB"
                    )));
                }
                schema.tables.push(read_table(snapshot, database, name, &rows).map_err(failed())?);
            }
            release_metadata_locks(snapshot)?;
        }
        Ok(schema)
    }

    /// Reads a database's collation and stored objects. Returns the name, engine and row estimate of its tables.
    fn read_database(&mut self, snapshot: &mut Conn, database: &str) -> Result<Vec<[String; 3]>, SqlError> {
        execute(snapshot, &format!("USE {}", quote_name(database)))?;
        let [collation] = query_row(snapshot, "SELECT @@collation_database")?;
        self.databases.push([database.to_owned(), collation]);
        for object_type in ObjectType::ALL {
            for listed in query(snapshot, &object_type.list_query(database))? {
                self.objects.push(read_object(snapshot, object_type, database, listed)?);
            }
        }
        let tables = format!(
            "SELECT table_name, engine, table_rows FROM information_schema.tables \
             WHERE table_schema = {} AND table_type <> 'VIEW' ORDER BY table_name",
            quote_text(database)
        );
        query(snapshot, &tables)
    }

    pub(super) fn objects_of<'a>(
        &'a self,
        types: &'a [ObjectType],
    ) -> impl Iterator<Item = &'a StoredObject> {
        self.objects.iter().filter(|object| types.contains(&object.object_type))
    }

    pub(super) fn has_same_tables(&self, other: &SourceSchema) -> bool {
        let definition = |table: &Table| (table.database.clone(), without_auto_increment(&table.definition));
        self.tables.iter().map(definition).eq(other.tables.iter().map(definition))
    }
}

fn read_table(snapshot: &mut Conn, database: &str, name: String, rows: &str) -> Result<Table, SqlError> {
    let [_, definition] = query_row(snapshot, &format!("SHOW CREATE TABLE {}", quote_name(&name)))?;
    let columns = format!(
        "SELECT column_name, data_type, character_set_name, generation_expression <> '', column_key \
         FROM information_schema.columns WHERE table_schema = {} AND table_name = {} ORDER BY ordinal_position",
        quote_text(database),
        quote_text(&name)
    );
    let column = |[name, data_type, character_set, is_generated, key]: [String; 5]| Column {
        is_generated: is_generated == "1",
        is_key: key == "PRI",
        ..Column::new(&name, &data_type, character_set)
    };
    let columns = query(snapshot, &columns)?.into_iter().map(column).collect();
    Ok(Table {
        database: database.to_owned(),
        name,
        definition,
        columns,
        rows_estimated: rows.parse().unwrap_or(0),
    })
}

fn read_object(
    snapshot: &mut Conn,
    object_type: ObjectType,
    database: &str,
    [name, definer]: [String; 2],
) -> Result<StoredObject, SqlError> {
    let show = format!("SHOW CREATE {} {}", object_type.keyword(), quote_name(&name));
    let utc = "+00:00".to_owned();
    let (definition, sql_mode, time_zone, collation) = match object_type {
        ObjectType::View => {
            let [_, definition, _, collation] = query_row(snapshot, &show)?;
            (definition, String::new(), utc, collation)
        }
        ObjectType::Event => {
            let [_, sql_mode, time_zone, definition, _, collation] = query_row(snapshot, &show)?;
            (definition, sql_mode, time_zone, collation)
        }
        ObjectType::Function | ObjectType::Procedure | ObjectType::Trigger => {
            let [_, sql_mode, definition, _, collation] = query_row(snapshot, &show)?;
            (definition, sql_mode, utc, collation)
        }
    };
    if definition.is_empty() {
        return Err(SqlError::UnexpectedResult("a stored program without its body"));
    }
    // MySQL 8.0 has removed this mode of MySQL 5.7.
    let sql_mode =
        sql_mode.split(',').filter(|mode| *mode != "NO_AUTO_CREATE_USER").collect::<Vec<_>>().join(",");
    Ok(StoredObject {
        object_type,
        database: database.to_owned(),
        name,
        definer,
        definition,
        sql_mode,
        time_zone,
        collation,
    })
}

/// Releases the tables that the snapshot has read, so that a schema change on the source does not wait for
/// the whole import and block other queries in the meantime.
pub(super) fn release_metadata_locks(snapshot: &mut Conn) -> Result<(), ImportError> {
    execute(snapshot, "ROLLBACK TO SAVEPOINT before_table").map_err(failed_to("release the source's tables"))
}

/// Returns whether a database has no tables and no stored objects.
pub(super) fn is_empty(connection: &mut Conn, database: &str) -> Result<bool, SqlError> {
    let tables =
        format!("SELECT 1 FROM information_schema.tables WHERE table_schema = {}", quote_text(database));
    for list in
        ObjectType::ALL.map(|object_type| object_type.list_query(database)).into_iter().chain([tables])
    {
        if !query::<1>(connection, &list)?.is_empty() {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Refuses an account that cannot see all objects, because the server would omit them without an error.
pub(super) fn check_privileges(snapshot: &mut Conn, databases: &[String]) -> Result<(), ImportError> {
    let lines = query(snapshot, "SHOW GRANTS").map_err(failed_to("read the privileges on the source"))?;
    let lines: Vec<&str> = lines.iter().map(|[line]| line.as_str()).collect();
    for database in databases {
        let missing = missing_privileges(&lines, database);
        if !missing.is_empty() {
            let missing = missing.join(", ");
            return Err(ImportError::Refused(format!(
                "to read database {database}, the source's account needs {missing}"
            )));
        }
    }
    Ok(())
}

fn missing_privileges(lines: &[&str], database: &str) -> Vec<&'static str> {
    let (grants, object) = (Grants::parse(lines.iter().copied()), format!("{}.*", quote_name(database)));
    let has = |object: &str, privilege: &str| {
        let mut lists = grants.privileges.iter().filter(|(on, _)| on.replace('\\', "") == object);
        lists.any(|(_, names)| names.contains(privilege) || names.contains(ALL))
    };
    let is_revoked = |privilege: &str| {
        lines
            .iter()
            .any(|line| line.starts_with("REVOKE ") && line.contains(&object) && line.contains(privilege))
    };
    let mut missing = vec!["SELECT", "SHOW VIEW", "TRIGGER", "EVENT"];
    missing.retain(|privilege| is_revoked(privilege) || !(has("*.*", privilege) || has(&object, privilege)));
    missing.extend((!has("*.*", "SELECT") && !has("*.*", "SHOW_ROUTINE")).then_some("SHOW_ROUTINE on *.*"));
    missing
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn account_must_see_every_kind_of_object() {
        let global = "GRANT SELECT, SHOW VIEW, EVENT, TRIGGER ON *.* TO `u`@`%`";
        assert_eq!(missing_privileges(&[global], "my_db"), [""; 0]);
        assert_eq!(
            missing_privileges(&[global, "REVOKE TRIGGER ON `my_db`.* FROM `u`@`%`"], "my_db"),
            ["TRIGGER"]
        );
        let database = "GRANT ALL PRIVILEGES ON `my\\_db`.* TO `u`@`%`";
        assert_eq!(missing_privileges(&[database], "my_db"), ["SHOW_ROUTINE on *.*"]);
        let routines = "GRANT BACKUP_ADMIN,SHOW_ROUTINE ON *.* TO `u`@`%`";
        assert_eq!(
            missing_privileges(&[database, routines], "other"),
            ["SELECT", "SHOW VIEW", "TRIGGER", "EVENT"]
        );
    }
}
