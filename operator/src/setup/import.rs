//! The `import` command, which a Job runs to copy databases from a MySQL server into a cluster.
//!
//! An attempt reads all rows from one consistent snapshot, so it cannot be resumed: the next attempt drops what
//! the previous one created and starts again.
//!
//! Invariants:
//! - Only databases that were empty when an attempt claimed them in the journal are ever dropped.
//! - The import is complete only after the copy of every table has been read back with the source's checksum.
//!   Only generated columns may differ, with a warning.
//! - Triggers and events are created last, so that they do not change the copied rows.

pub(super) mod journal;
mod rows;
mod schema;
mod verify;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use crds::setup::{ImportSource, ImportTlsMode};
use mysql::Conn;
use node_error_codes::{
    ER_BAD_DB_ERROR, ER_BAD_FIELD_ERROR, ER_NO_SUCH_TABLE, ER_SP_DOES_NOT_EXIST, ER_VIEW_INVALID,
};
use node_mysql_client::{ConnectionBuilder, TlsPolicy};
use node_setup::definers;
use node_setup::sql::{self, SqlError, execute, quote_name, quote_text};
use tracing::info;

use super::connection::{Connector, Credentials};
pub(crate) use journal::is_complete;
use journal::{ImportJournal, ImportStage, WARNINGS_TABLE};
use schema::{ObjectType, SourceSchema, StoredObject};
use verify::TableChecksum;

const LOCK: &str = "borealis_operator.import";
/// Number of waits for the lock of an earlier attempt. Together they outlast that session's idle timeout.
const LOCK_WAITS_MAX: usize = 150;
/// Kubernetes keeps only the last 2 KiB of a failed container's log.
const ERROR_CHARS_MAX: usize = 600;
/// Maximum number of warnings, and of definers, in the cluster's status.
const SUMMARY_ITEMS_MAX: usize = 10;
/// The exit code for a copy that differs from its source. The Job gives up, because a retry would end in the same way.
pub(crate) const MISMATCH_EXIT_CODE: u8 = 3;
/// How long the source may send nothing.
const SOURCE_TIMEOUT: Duration = Duration::from_secs(300);
const SOURCE_SETTINGS: [&str; 5] = [
    "SET NAMES utf8mb4",
    "SET time_zone = '+00:00', sql_mode = '', sql_quote_show_create = 1, sql_select_limit = DEFAULT, \
     max_execution_time = 0, net_write_timeout = 3600, wait_timeout = 3600",
    "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ",
    "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY",
    "SAVEPOINT before_table",
];
const TARGET_SETTINGS: &str = "SET collation_connection = utf8mb4_0900_ai_ci, time_zone = '+00:00', \
                               sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES', \
                               foreign_key_checks = 0, wait_timeout = 600";

#[derive(clap::Args)]
pub(crate) struct ImportArguments {
    /// The value of spec.bootstrap.import, as JSON.
    #[arg(long, value_parser = |json: &str| serde_json::from_str::<ImportSource>(json))]
    source: ImportSource,
    /// Directory with the files username, password and optionally ca.crt for the source.
    #[arg(long)]
    source_credentials: PathBuf,
    /// Address of the instance to write to.
    #[arg(long)]
    target: SocketAddr,
    /// Directory with the files of the administrator's Secret.
    #[arg(long)]
    target_credentials: PathBuf,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum ImportError {
    #[error("failed to {action}: {error}")]
    Sql { action: String, error: SqlError },
    #[error("{0}")]
    Refused(String),
    #[error("the copy of table {table} differs from the source: {difference}")]
    Mismatch { table: String, difference: String },
}

fn failed_to(action: impl Into<String>) -> impl FnOnce(SqlError) -> ImportError {
    move |error| ImportError::Sql { action: action.into(), error }
}

/// Runs one attempt. An error is printed as the last line, which the operator shows in the cluster's status.
pub(crate) async fn run(arguments: ImportArguments) -> ExitCode {
    let Err(error) = attempt(arguments).await else { return ExitCode::SUCCESS };
    eprintln!("{}", shorten(&error.to_string()));
    if matches!(error, ImportError::Mismatch { .. }) { MISMATCH_EXIT_CODE.into() } else { ExitCode::FAILURE }
}

fn shorten(message: &str) -> String {
    message.replace('\n', " ").chars().take(ERROR_CHARS_MAX).collect()
}

async fn attempt(arguments: ImportArguments) -> Result<(), ImportError> {
    let ImportArguments { source, source_credentials, target, target_credentials } = arguments;
    let source_credentials = read_credentials(&source_credentials)?;
    let connector = Connector::start(target, read_credentials(&target_credentials)?).await;
    let (connector, _relay) = connector.map_err(failed_to("connect to the cluster"))?;
    tokio::task::block_in_place(|| {
        let mut target = connector.connect().map_err(failed_to("connect to the cluster"))?;
        lock_target(&mut target)?;
        let earlier = journal::read(&mut target).map_err(failed_to("read the progress"))?;
        if earlier.as_ref().is_some_and(|entry| journal::is_complete(&entry.progress)) {
            return Ok(());
        }
        let action = format!("connect to the source {}:{}", source.host, source.port);
        let snapshot = open_snapshot(&source, &source_credentials).map_err(failed_to(action))?;
        import(&source, snapshot, &mut target, ImportJournal::after(earlier))
    })
}

fn read_credentials(directory: &Path) -> Result<Credentials, ImportError> {
    Credentials::read(|key| std::fs::read_to_string(directory.join(key)).ok())
        .ok_or_else(|| ImportError::Refused(format!("{} has no file named username", directory.display())))
}

fn lock_target(target: &mut Conn) -> Result<(), ImportError> {
    for _ in 0..LOCK_WAITS_MAX {
        if sql::try_lock(target, LOCK).map_err(failed_to("lock the import"))? {
            return execute(target, TARGET_SETTINGS).map_err(failed_to("configure the session"));
        }
    }
    Err(ImportError::Refused("an earlier attempt is still running".to_owned()))
}

fn open_snapshot(source: &ImportSource, credentials: &Credentials) -> Result<Conn, SqlError> {
    let tls = match source.tls {
        ImportTlsMode::VerifyIdentity => TlsPolicy::VerifyIdentity(credentials.ca_certificates.clone()),
        ImportTlsMode::Required => TlsPolicy::Required,
        ImportTlsMode::Disabled => TlsPolicy::Disabled,
    };
    Ok(ConnectionBuilder::tcp(&source.host, u16::try_from(source.port).unwrap_or_default(), tls)
        .login(&credentials.user, &credentials.password)
        .io_timeout(SOURCE_TIMEOUT)
        .init_statements(&SOURCE_SETTINGS)
        .connect()?)
}

fn import(
    source: &ImportSource,
    mut snapshot: Conn,
    target: &mut Conn,
    mut journal: ImportJournal,
) -> Result<(), ImportError> {
    schema::check_privileges(&mut snapshot, &source.databases)?;
    let schema = SourceSchema::read(&mut snapshot, &source.databases)?;
    claim_databases(target, &source.databases, &mut journal)?;
    journal.progress.tables = schema.tables.len() as i64;
    journal.progress.rows_estimated = schema.tables.iter().map(|table| table.rows_estimated).sum();
    journal.enter(target, ImportStage::CreatingSchema)?;
    create_schema(target, &schema)?;
    journal.warnings = create_views(&mut snapshot, target, schema.objects_of(&[ObjectType::View]).collect())?;

    journal.enter(target, ImportStage::Copying)?;
    let mut checksums = Vec::new();
    for table in &schema.tables {
        let checksum = rows::copy(&mut snapshot, target, table, &mut journal)?;
        schema::release_metadata_locks(&mut snapshot)?;
        info!(table = table.qualified_name(), rows = checksum.rows, "copied a table");
        checksums.push(checksum);
        journal.progress.tables_copied += 1;
        journal.save(target)?;
    }
    // Schema changes are not part of the snapshot.
    if !schema.has_same_tables(&SourceSchema::read(&mut snapshot, &source.databases)?) {
        return Err(ImportError::Refused(
            "a table of the source was created, altered or dropped during the import".to_owned(),
        ));
    }

    journal.enter(target, ImportStage::Verifying)?;
    verify_tables(snapshot, target, &schema, &checksums, &mut journal)?;
    let placeholders = create_definers(target, &schema, &source.databases)?;
    for object in schema.objects_of(&[ObjectType::Trigger, ObjectType::Event]) {
        create_object(target, object, &object.definition)?;
    }
    journal.save_warnings(target).map_err(failed_to("record the warnings"))?;
    journal.summary = summary(source, &journal, &placeholders);
    journal.enter(target, ImportStage::Completed)
}

fn verify_tables(
    mut snapshot: Conn,
    target: &mut Conn,
    schema: &SourceSchema,
    checksums: &[TableChecksum],
    journal: &mut ImportJournal,
) -> Result<(), ImportError> {
    for (table, original) in schema.tables.iter().zip(checksums) {
        let (compared, table) =
            (verify::compare(&mut snapshot, target, table, original), table.qualified_name());
        // The snapshot only serves to name rows now, so its loss must not fail the import.
        let _ = schema::release_metadata_locks(&mut snapshot);
        match compared.map_err(failed_to(format!("verify table {table}")))? {
            None => {}
            Some(found) if found.is_only_generated => journal.warnings.push(format!(
                "table {table}, {}: the generated value differs after it was computed again in UTC",
                found.description
            )),
            Some(found) => return Err(ImportError::Mismatch { table, difference: found.description }),
        }
        journal.progress.tables_verified += 1;
        journal.save(target)?;
    }
    Ok(())
}

/// Creates placeholders for the definers that the cluster lacks, and returns those definers.
fn create_definers<'a>(
    target: &mut Conn,
    schema: &'a SourceSchema,
    databases: &[String],
) -> Result<Vec<&'a str>, ImportError> {
    let mut created = Vec::new();
    for definer in schema.objects.iter().map(|object| object.definer.as_str()).collect::<BTreeSet<_>>() {
        let is_new = definers::create_placeholder(target, definer, databases);
        created
            .extend(is_new.map_err(failed_to(format!("create the definer {definer}")))?.then_some(definer));
    }
    Ok(created)
}

/// Drops the databases of earlier attempts, and claims `databases` if they are empty or do not exist.
fn claim_databases(
    target: &mut Conn,
    databases: &[String],
    journal: &mut ImportJournal,
) -> Result<(), ImportError> {
    for database in databases.iter().filter(|database| !journal.databases.contains(database)) {
        if !schema::is_empty(target, database).map_err(failed_to(format!("inspect database {database}")))? {
            return Err(ImportError::Refused(format!(
                "database {database} already has contents in this cluster: drop it, or import into a new cluster"
            )));
        }
    }
    for database in std::mem::replace(&mut journal.databases, databases.to_vec()) {
        let statement = format!("DROP DATABASE IF EXISTS {}", quote_name(&database));
        execute(target, &statement).map_err(failed_to(format!("drop the partial copy of {database}")))?;
    }
    Ok(())
}

/// Creates the databases, tables and routines, so that an unsupported definition fails before the long copy.
fn create_schema(target: &mut Conn, schema: &SourceSchema) -> Result<(), ImportError> {
    for [database, collation] in &schema.databases {
        for verb in ["CREATE DATABASE IF NOT EXISTS", "ALTER DATABASE"] {
            let statement = format!("{verb} {} COLLATE {}", quote_name(database), quote_text(collation));
            execute(target, &statement).map_err(failed_to(format!("create database {database}")))?;
        }
    }
    for table in &schema.tables {
        execute(target, &format!("USE {}", quote_name(&table.database)))
            .and_then(|()| execute(target, &table.definition))
            .map_err(failed_to(format!("create table {}", table.qualified_name())))?;
    }
    for routine in schema.objects_of(&[ObjectType::Function, ObjectType::Procedure]) {
        create_object(target, routine, &routine.definition)?;
    }
    Ok(())
}

/// A view cannot be defined on another view whose definer does not exist. Therefore all views first get the
/// administrator as their definer, and then their own definers in the reverse order.
///
/// Returns a warning for each view that was skipped.
fn create_views(
    snapshot: &mut Conn,
    target: &mut Conn,
    mut views: Vec<&StoredObject>,
) -> Result<Vec<String>, ImportError> {
    let mut created = Vec::new();
    // The dependencies are unknown, so repeat the failed views for as long as any succeeds.
    let failures = loop {
        let mut failures = Vec::new();
        for view in &views {
            match create_object(target, view, &without_definer(&view.definition)) {
                Ok(()) => created.push(*view),
                Err(error) => failures.push((*view, error)),
            }
        }
        if failures.len() == views.len() {
            break failures;
        }
        views = failures.into_iter().map(|(view, _)| view).collect();
    };
    let mut warnings = Vec::new();
    for (view, failure) in failures {
        match failure {
            ImportError::Sql { error, .. } if has_missing_dependency(snapshot, view, &error) => {
                warnings.push(format!("view {}.{} was skipped: {error}", view.database, view.name));
            }
            failure => return Err(failure),
        }
    }
    schema::release_metadata_locks(snapshot)?;
    let replace = |view: &&StoredObject| {
        create_object(target, view, &view.definition.replacen("CREATE ", "CREATE OR REPLACE ", 1))
    };
    created.iter().rev().try_for_each(replace)?;
    Ok(warnings)
}

/// Returns whether a view failed because it needs an object that is not imported, or that the source lacks too.
fn has_missing_dependency(snapshot: &mut Conn, view: &StoredObject, error: &SqlError) -> bool {
    match error {
        SqlError::Server { code: ER_BAD_DB_ERROR | ER_NO_SUCH_TABLE, .. } => true,
        // An unsupported built-in function is reported as a missing function of the view's own database.
        SqlError::Server { code: ER_SP_DOES_NOT_EXIST, message }
            if !message.contains(&format!(" {}.", view.database)) =>
        {
            true
        }
        SqlError::Server { code: ER_BAD_FIELD_ERROR | ER_SP_DOES_NOT_EXIST, .. } => {
            let probe =
                format!("SELECT 1 FROM {}.{} LIMIT 0", quote_name(&view.database), quote_name(&view.name));
            matches!(execute(snapshot, &probe), Err(SqlError::Server { code: ER_VIEW_INVALID, .. }))
        }
        _ => false,
    }
}

/// Removes the DEFINER clause from the output of `SHOW CREATE VIEW`.
fn without_definer(view: &str) -> String {
    match (view.split_once(" DEFINER="), view.split_once(" SQL SECURITY ")) {
        (Some((before, _)), Some((_, after))) => format!("{before} SQL SECURITY {after}"),
        _ => view.to_owned(),
    }
}

/// Creates a view or stored program with the session settings that it was defined with.
fn create_object(target: &mut Conn, object: &StoredObject, definition: &str) -> Result<(), ImportError> {
    let StoredObject { object_type, database, name, sql_mode, time_zone, collation, .. } = object;
    let [sql_mode, time_zone, collation] = [sql_mode, time_zone, collation].map(|value| quote_text(value));
    let settings =
        format!("SET sql_mode = {sql_mode}, time_zone = {time_zone}, collation_connection = {collation}");
    let created = [format!("USE {}", quote_name(database)).as_str(), &settings, definition]
        .into_iter()
        .try_for_each(|statement| execute(target, statement));
    let restored = execute(target, TARGET_SETTINGS);
    created
        .and(restored)
        .map_err(failed_to(format!("create {} {database}.{name}", object_type.keyword().to_lowercase())))
}

fn summary(source: &ImportSource, journal: &ImportJournal, placeholders: &[&str]) -> String {
    let (tables, rows) = (journal.progress.tables, journal.progress.rows_copied);
    let mut summary = format!("copied and verified {tables} tables with {rows} rows from {}", source.host);
    if !placeholders.is_empty() {
        let shown = placeholders[..placeholders.len().min(SUMMARY_ITEMS_MAX)].join(", ");
        summary += &format!("; created locked accounts for the definers {shown}");
    }
    for warning in journal.warnings.iter().take(SUMMARY_ITEMS_MAX) {
        summary += &format!("; warning: {}", shorten(warning));
    }
    if journal.warnings.len() > SUMMARY_ITEMS_MAX {
        summary += &format!("; the table {WARNINGS_TABLE} has all {} warnings", journal.warnings.len());
    }
    summary
}
