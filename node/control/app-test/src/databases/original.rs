//! A database as it was before a test: how to return to it, and how to verify that.
//!
//! A template has the tables, views, triggers and routines. The events and grants are kept as statements.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use fancy_regex::Regex;
use mysql::Conn;
use node_error_codes::ER_CANT_CREATE_USER_WITH_GRANT;
use node_setup::sql::{
    SqlError, digest, execute, query, query_bytes, query_row, quote_name, quote_text, without_auto_increment,
};
use serde::{Deserialize, Serialize};

use crate::observation::data::list_databases;

/// The objects besides tables: their kind, their view in `information_schema`, its column with the database, and the
/// columns that define them.
const DEFINITIONS: [(&str, &str, &str, &str); 4] = [
    ("default collation of", "schemata", "schema_name", "schema_name, default_collation_name"),
    (
        "view",
        "views",
        "table_schema",
        "table_name, CONCAT_WS(' ', view_definition, check_option, definer, security_type)",
    ),
    (
        "trigger",
        "triggers",
        "trigger_schema",
        "trigger_name, CONCAT_WS(' ', event_object_table, action_timing, event_manipulation, action_order, action_statement, definer, sql_mode)",
    ),
    (
        "routine",
        "routines",
        "routine_schema",
        "specific_name, CONCAT_WS(' ', routine_type, dtd_identifier, routine_definition, definer, security_type, sql_mode)",
    ),
];

/// Finds the databases that stored SQL names as the target of a write.
static WRITTEN_DATABASE: LazyLock<Regex> = LazyLock::new(|| {
    let verbs = r"(?:INSERT|REPLACE|UPDATE|DELETE)(?:\s+(?:IGNORE|LOW_PRIORITY|INTO|FROM))*";
    Regex::new(&format!(r"(?i)\b{verbs}\s+(?:`([^`]+)`|([\w$]+))\s*\.")).expect("the pattern is valid")
});

/// The statement that creates a trigger or an event, and the settings that the program keeps.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct StoredProgram {
    pub(super) statement: String,
    pub(super) sql_mode: String,
    pub(super) collation: String,
    pub(super) time_zone: Option<String>,
}

impl StoredProgram {
    pub(super) fn create(&self, session: &mut Conn, database: &str) -> Result<(), SqlError> {
        let [own_collation, own_zone] = query_row(session, "SELECT @@collation_connection, @@time_zone")?;
        let set = |values: [&str; 3]| {
            let [mode, collation, zone] = values.map(quote_text);
            format!("SET sql_mode = {mode}, collation_connection = {collation}, time_zone = {zone}")
        };
        execute(session, &format!("USE {}", quote_name(database)))?;
        execute(
            session,
            &set([&self.sql_mode, &self.collation, self.time_zone.as_ref().unwrap_or(&own_zone)]),
        )?;
        let result = execute(session, &self.statement);
        execute(session, &set(["", &own_collation, &own_zone])).and(result)
    }
}

/// A hash of each object, by a description such as `rows of orders`.
pub(super) type Fingerprint = BTreeMap<String, String>;

#[derive(Serialize, Deserialize)]
pub(super) struct Original {
    pub(super) database: String,
    pub(super) template: String,
    fingerprint: Fingerprint,
    events: BTreeMap<String, StoredProgram>,
    grants: BTreeSet<String>,
}

fn list_tables(session: &mut Conn, database: &str) -> Result<Vec<[String; 1]>, SqlError> {
    let condition = format!("table_schema = {} AND table_type = 'BASE TABLE'", quote_text(database));
    query(session, &format!("SELECT table_name FROM information_schema.tables WHERE {condition}"))
}

pub(super) fn read_checksums(session: &mut Conn, database: &str) -> Result<Fingerprint, SqlError> {
    execute(session, "START TRANSACTION READ ONLY, WITH CONSISTENT SNAPSHOT")?;
    let mut fingerprint = Fingerprint::new();
    for [table] in list_tables(session, database)? {
        let [_, sum] =
            query_row(session, &format!("CHECKSUM TABLE {}.{}", quote_name(database), quote_name(&table)))?;
        fingerprint.insert(format!("rows of {table}"), sum);
    }
    execute(session, "ROLLBACK").map(|()| fingerprint)
}

fn read_definitions(session: &mut Conn, database: &str) -> Result<Fingerprint, SqlError> {
    let mut texts = BTreeMap::<String, BTreeSet<String>>::new();
    // What `SHOW CREATE` qualifies depends on the current database.
    execute(session, "USE information_schema")?;
    for [table] in list_tables(session, database)? {
        let show = format!("SHOW CREATE TABLE {}.{}", quote_name(database), quote_name(&table));
        let text = without_auto_increment(&String::from_utf8_lossy(&query_bytes(session, &show)?));
        texts.entry(format!("table {table}")).or_default().insert(text);
    }
    for (kind, view, schema, columns) in DEFINITIONS {
        let select = format!(
            "SELECT {columns} FROM information_schema.{view} WHERE {schema} = {}",
            quote_text(database)
        );
        for [name, text] in query(session, &select)? {
            // A copy puts the database's name in backticks.
            texts.entry(format!("{kind} {name}")).or_default().insert(text.replace('`', ""));
        }
    }
    let hash = |texts: BTreeSet<String>| digest(&Vec::from_iter(texts.iter().map(String::as_bytes)));
    Ok(texts.into_iter().map(|(object, texts)| (object, hash(texts))).collect())
}

fn read_events(session: &mut Conn, database: &str) -> Result<BTreeMap<String, StoredProgram>, SqlError> {
    let mut events = BTreeMap::new();
    for [_, name] in query(session, &format!("SHOW EVENTS FROM {}", quote_name(database)))? {
        let show = format!("SHOW CREATE EVENT {}.{}", quote_name(database), quote_name(&name));
        let [_, sql_mode, time_zone, statement, _, collation] = query_row(session, &show)?;
        events.insert(name, StoredProgram { statement, sql_mode, collation, time_zone: Some(time_zone) });
    }
    Ok(events)
}

/// Returns the `GRANT` statements for the database, its tables and its routines.
fn read_grants(session: &mut Conn, database: &str) -> Result<BTreeSet<String>, SqlError> {
    // A grant on a whole database may escape the wildcards in its name.
    let objects =
        ["ON", "ON PROCEDURE", "ON FUNCTION"].map(|words| format!(" {words} {}.", quote_name(database)));
    let is_on_database =
        |grant: &String| objects.iter().any(|object| grant.replace('\\', "").contains(object));
    let mut grants = BTreeSet::new();
    for [user, host] in query(session, "SELECT user, host FROM mysql.user")? {
        let all = query(session, &format!("SHOW GRANTS FOR {}@{}", quote_text(&user), quote_text(&host)))?;
        grants.extend(all.into_iter().map(|[grant]| grant).filter(is_on_database));
    }
    Ok(grants)
}

fn restore_grant(session: &mut Conn, grant: &str) -> Result<(), SqlError> {
    execute(session, grant).map_err(|mut error| {
        if let SqlError::Server { code: ER_CANT_CREATE_USER_WITH_GRANT, message, .. } = &mut error {
            *message = format!("its rows are, but an account has been dropped. Create it again for {grant}");
        }
        error
    })
}

/// Returns the statements that undo a line of `SHOW GRANTS`.
fn undo_grant(grant: &str) -> Vec<String> {
    if let Some((revoked, account)) =
        grant.strip_prefix("REVOKE ").and_then(|rest| rest.rsplit_once(" FROM "))
    {
        return vec![format!("GRANT {revoked} TO {account}")];
    }
    let plain = grant.trim_start_matches("GRANT ").trim_end_matches(" WITH GRANT OPTION");
    let Some((granted, account)) = plain.rsplit_once(" TO ") else { return Vec::new() };
    let object = granted.rsplit_once(" ON ").map_or("", |(_, object)| object);
    let option = grant
        .ends_with(" WITH GRANT OPTION")
        .then(|| format!("REVOKE GRANT OPTION ON {object} FROM {account}"));
    let privileges = (!granted.starts_with("USAGE ")).then(|| format!("REVOKE {granted} FROM {account}"));
    option.into_iter().chain(privileges).collect()
}

/// Returns why a restore could not undo what a test does to this database. `all` are the databases that it restores.
pub(super) fn find_obstacle(
    session: &mut Conn,
    database: &str,
    all: &[String],
) -> Result<Option<String>, SqlError> {
    let (name, existing) = (quote_text(database), list_databases(session)?);
    let select = format!(
        "SELECT trigger_name, action_statement FROM information_schema.triggers WHERE trigger_schema = {name}"
    );
    for [trigger, body] in query(session, &select)? {
        let targets = WRITTEN_DATABASE.captures_iter(&body).flatten();
        let mut targets =
            targets.filter_map(|found| Some(found.get(1).or(found.get(2))?.as_str().to_owned()));
        if let Some(other) = targets.find(|other| existing.contains(other) && !all.contains(other)) {
            return Ok(Some(format!(
                "its trigger {trigger} writes the database {other}. If the test may reset that one too, name it with another --reset-database"
            )));
        }
    }
    // An event's times are in its own time zone.
    let select = format!(
        "SELECT event_name FROM information_schema.events WHERE event_schema = {name} AND status = 'ENABLED' AND COALESCE(execute_at, ends) < UTC_TIMESTAMP() + INTERVAL 1 DAY"
    );
    let event = query(session, &select)?.pop();
    Ok(event.map(|[event]| {
        format!("its event {event} may run for the last time during the test. Disable it first")
    }))
}

impl Original {
    /// Call this directly after copying the database to `template`.
    pub(super) fn read(session: &mut Conn, database: &str, template: &str) -> Result<Self, SqlError> {
        let mut fingerprint = read_checksums(session, template)?;
        fingerprint.extend(read_definitions(session, database)?);
        let (events, grants) = (read_events(session, database)?, read_grants(session, database)?);
        Ok(Self { database: database.to_owned(), template: template.to_owned(), fingerprint, events, grants })
    }

    pub(super) fn reset_statement(&self) -> String {
        format!("RESET DATABASE {} FROM TEMPLATE {}", quote_name(&self.database), self.template)
    }

    /// Compares everything but the events and the grants.
    fn differing_objects(&self, session: &mut Conn) -> Result<Vec<String>, SqlError> {
        let mut actual = read_checksums(session, &self.database)?;
        actual.extend(read_definitions(session, &self.database)?);
        let objects = BTreeSet::from_iter(actual.keys().chain(self.fingerprint.keys()));
        Ok(objects.into_iter().filter(|it| actual.get(*it) != self.fingerprint.get(*it)).cloned().collect())
    }

    pub(super) fn is_intact(&self, session: &mut Conn) -> Result<bool, SqlError> {
        Ok(self.differing_objects(session)?.is_empty()
            && read_events(session, &self.database)? == self.events
            && read_grants(session, &self.database)? == self.grants)
    }

    /// Returns the objects that still differ afterwards.
    pub(super) fn restore(&self, session: &mut Conn) -> Result<Vec<String>, SqlError> {
        let database = &self.database;
        if !list_databases(session)?.contains(database) {
            execute(session, &format!("CREATE DATABASE {}", quote_name(database)))?;
        }
        // An event that the tests have created must not write after the reset.
        self.drop_other_events(session)?;
        execute(session, &self.reset_statement())?;
        // The rows are read at once, because the application may write again.
        let mut differing = self.differing_objects(session)?;

        let events = read_events(session, database)?;
        let mut missing = self.events.iter().filter(|(name, _)| !events.contains_key(*name));
        missing.try_for_each(|(_, event)| event.create(session, database))?;
        differing.extend((read_events(session, database)? != self.events).then(|| "events".to_owned()));
        differing.extend((!self.restore_grants(session)?).then(|| "grants".to_owned()));
        Ok(differing)
    }

    fn drop_other_events(&self, session: &mut Conn) -> Result<(), SqlError> {
        for (name, event) in read_events(session, &self.database)? {
            if self.events.get(&name) != Some(&event) {
                execute(
                    session,
                    &format!("DROP EVENT {}.{}", quote_name(&self.database), quote_name(&name)),
                )?;
            }
        }
        Ok(())
    }

    /// Returns whether the grants are now the original ones.
    fn restore_grants(&self, session: &mut Conn) -> Result<bool, SqlError> {
        // Granting comes first, so that an account that has only lost privileges loses no others meanwhile.
        for _ in 0..2 {
            let current = read_grants(session, &self.database)?;
            if current == self.grants {
                return Ok(true);
            }
            self.grants.difference(&current).try_for_each(|grant| restore_grant(session, grant))?;
            let added = &read_grants(session, &self.database)? - &self.grants;
            added.iter().flat_map(|grant| undo_grant(grant)).try_for_each(|it| execute(session, &it))?;
        }
        Ok(read_grants(session, &self.database)? == self.grants)
    }
}
