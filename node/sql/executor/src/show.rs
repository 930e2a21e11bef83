//! SHOW statements that are computed directly rather than translated to a query, such as SHOW CREATE TABLE,
//! SHOW WARNINGS and SHOW GRANTS.

use std::fmt::Write as _;

use node_error_codes::{ER_CANNOT_USER, ER_NONEXISTING_GRANT};
use node_sql_catalog::accounts::Account;
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::context::SessionContext;
use node_sql_catalog::schema::event_schedule::EventDef;
use node_sql_frontend::{binary_default, canonical_expression_text};
use node_sql_parser::ast::{RoleSelection, Show};
use node_sql_parser::table_option_order;
use node_sql_types::accounts::{AccountName, Privileges};
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult, WarningLevel};
use node_sql_types::keywords::is_keyword;
use node_sql_types::literals::{quote_identifier, quote_string, upper_hex};
use node_sql_types::schema::programs::{
    CreationCharsets, EventStatus, ParameterMode, RoutineParameter, Schedule, View,
};
use node_sql_types::schema::{CheckConstraint, ColumnDef, ColumnDefault, ForeignKey};
use node_sql_types::sql_mode::SqlMode;
use node_sql_types::types::{ColumnMeta, ColumnType, Value};
use node_tables::definition::{IndexDef, TableDef};

use crate::ddl::resolve_roles;
use crate::information_schema::{
    MetadataVisibility, charset_cells, datetime_from_seconds, event_name, innodb_status,
};

fn varchar_columns(names: &[&str]) -> Vec<ColumnMeta> {
    names.iter().map(|n| ColumnMeta::expression(*n, ColumnType::varchar(256))).collect()
}

/// Builds the metadata of a column for a SHOW statement that never returns rows. A trailing `#` in `name`
/// makes the type INT, and `##` makes it BIGINT.
fn column_from_notation(name: &str) -> ColumnMeta {
    let ty = match name.matches('#').count() {
        0 => ColumnType::varchar(256),
        1 => ColumnType::INT_UNSIGNED,
        _ => ColumnType::BIGINT_UNSIGNED,
    };
    ColumnMeta::expression(name.trim_end_matches('#'), ty)
}

/// Returns the result columns of a SHOW statement without running it.
pub(crate) fn columns(show: &Show) -> Vec<ColumnMeta> {
    match show {
        Show::CreateTable { .. } => vec![
            ColumnMeta::expression("Table", ColumnType::varchar(64)),
            ColumnMeta::expression("Create Table", ColumnType::varchar(1024)),
        ],
        Show::CreateProgram { kind, .. } => {
            let (first, third) = match *kind {
                "PROCEDURE" => ("Procedure", "Create Procedure"),
                "FUNCTION" => ("Function", "Create Function"),
                "EVENT" => {
                    return varchar_columns(&[
                        "Event",
                        "sql_mode",
                        "time_zone",
                        "Create Event",
                        "character_set_client",
                        "collation_connection",
                        "Database Collation",
                    ]);
                }
                _ => ("Trigger", "SQL Original Statement"),
            };
            let mut columns = varchar_columns(&[
                first,
                "sql_mode",
                third,
                "character_set_client",
                "collation_connection",
                "Database Collation",
            ]);
            if *kind == "TRIGGER" {
                columns.push(ColumnMeta::expression("Created", ColumnType::Timestamp(2)));
            }
            columns
        }
        Show::CreateDatabase { .. } => varchar_columns(&["Database", "Create Database"]),
        Show::InnodbStatus => varchar_columns(&["Type", "Name", "Status"]),
        Show::Volume => varchar_columns(&["Variable_name", "Value"]),
        Show::Warnings { .. } => vec![
            ColumnMeta::expression("Level", ColumnType::varchar(7)),
            ColumnMeta::expression("Code", ColumnType::INT_UNSIGNED),
            ColumnMeta::expression("Message", ColumnType::varchar(512)),
        ],
        Show::WarningCount { errors_only } => {
            let name = if *errors_only { "@@session.error_count" } else { "@@session.warning_count" };
            vec![ColumnMeta::expression(name, ColumnType::BIGINT_UNSIGNED)]
        }
        Show::Grants { .. } => varchar_columns(&["Grants"]),
        Show::CreateUser { .. } => varchar_columns(&["CREATE USER"]),
        Show::Maintenance { .. } => {
            let mut columns = varchar_columns(&["Table", "Op", "Msg_type", "Msg_text"]);
            columns[3].ty = ColumnType::long_text();
            columns
        }
        Show::Help(topic) => varchar_columns(crate::help::search_help(topic).0),
        Show::Profiles => vec![
            ColumnMeta::expression("Query_ID", ColumnType::INT),
            ColumnMeta::expression("Duration", ColumnType::DOUBLE),
            ColumnMeta::expression("Query", ColumnType::varchar(300)),
        ],
        Show::BinaryLog(show) => show.columns().split(' ').map(column_from_notation).collect(),
        Show::Empty(names, _) | Show::ReplicaStatus(names) => {
            names.split_whitespace().map(column_from_notation).collect()
        }
        Show::Rows { columns: names, .. } => varchar_columns(names),
    }
}

/// Runs a SHOW statement and returns its columns and rows.
///
/// # Errors
///
/// Fails with 1146 or 1049 if the object was dropped after the statement was translated.
pub(crate) fn run(
    show: &Show,
    catalog: &dyn Catalog,
    ctx: &SessionContext,
) -> SqlResult<(Vec<ColumnMeta>, Vec<Vec<Value>>)> {
    let rows = match show {
        Show::CreateTable { database, table, view } => {
            let found =
                if *view { catalog.permanent_table(database, table) } else { catalog.table(database, table) };
            let Some(found) = found? else {
                return Err(SqlError::no_such_table(database, table));
            };
            match &found.view {
                Some(view) => return Ok(show_create_view(&found, view, ctx)),
                None => vec![create_table_row(&found, catalog.table_stats(&found)?.next_auto_increment, ctx)],
            }
        }
        Show::CreateDatabase { name, if_not_exists } => {
            let Some(found) = catalog.database(name)? else { return Err(SqlError::unknown_database(name)) };
            let condition = if *if_not_exists { "/*!32312 IF NOT EXISTS*/ " } else { "" };
            let info = found.collation.info();
            let collation = match info.default && found.collation != Collation::default() {
                true => String::new(),
                false => format!(" COLLATE {}", info.name),
            };
            let sql = format!(
                "CREATE DATABASE {condition}{} /*!40100 DEFAULT CHARACTER SET {}{collation} */ /*!80016 DEFAULT ENCRYPTION='N' */",
                quote_identifier(name),
                info.charset
            );
            vec![vec![name.as_str().into(), IdentifierQuoting::for_session(ctx).apply(sql).into()]]
        }
        Show::CreateProgram { kind, database, name } => vec![match *kind {
            "EVENT" => show_create_event(database, name, catalog, ctx)?,
            "TRIGGER" => show_create_trigger(database, name, catalog)?,
            _ => show_create_routine(
                kind,
                database,
                name,
                catalog,
                &MetadataVisibility::for_session(catalog, ctx)?,
            )?,
        }],
        Show::InnodbStatus => vec![vec!["InnoDB".into(), "".into(), innodb_status(catalog, ctx)?.into()]],
        Show::Volume => {
            let nodes = ctx.instance.host.storage_nodes().to_string();
            ["Disks", "Nodes"].map(|name| vec![name.into(), nodes.as_str().into()]).to_vec()
        }
        Show::Warnings { errors_only, limit } => warnings(*errors_only, *limit, ctx),
        Show::WarningCount { errors_only } => {
            let session = ctx.session.lock();
            let errors = session.warnings.iter().filter(|w| w.level == WarningLevel::Error).count() as u64;
            vec![vec![Value::UInt(if *errors_only { errors } else { session.warning_count })]]
        }
        Show::Grants { account: who, using } => {
            let mut account = account(who.as_ref(), catalog, ctx)?;
            let (mut pending, mut seen) =
                (resolve_roles(&RoleSelection::Listed(using.clone()), &account)?, Vec::new());
            while let Some(role) = pending.pop() {
                let found = catalog.accounts()?.get(&role).cloned().unwrap_or_default();
                seen.push(role);
                pending.extend(
                    found.roles.into_iter().map(|(nested, _)| nested).filter(|nested| !seen.contains(nested)),
                );
                found.grants.iter().for_each(|grant| account.grant(&grant.on, grant.privileges));
            }
            let account = account.in_version(ctx.instance.variables.version);
            let rows = account.show_grants().into_iter().map(|line| vec![line.into()]).collect();
            let heading = format!("Grants for {}", account.name);
            return Ok((varchar_columns(&[&heading]), rows));
        }
        Show::CreateUser { account: who } => {
            let as_hex = ctx.session.lock().variables.is_enabled("print_identified_with_as_hex");
            let account = account(who.as_ref(), catalog, ctx).map_err(|_| {
                let name = who.as_ref().map(AccountName::grantee).unwrap_or_default();
                SqlError::new(ER_CANNOT_USER, format!("Operation SHOW CREATE USER failed for {name}"))
            })?;
            let heading = format!("CREATE USER for {}", account.name);
            let sees_hash = MetadataVisibility::for_session(catalog, ctx)?
                .privileges
                .on_table("mysql", "user")
                .contains(Privileges::SELECT);
            return Ok((
                varchar_columns(&[&heading]),
                vec![vec![show_create_user(&account, as_hex, sees_hash).into()]],
            ));
        }
        Show::Profiles => ctx.session.lock().profiles.rows(),
        Show::Help(topic) => {
            let row = |row: Vec<String>| row.into_iter().map(Value::Text).collect();
            crate::help::search_help(topic).1.into_iter().map(row).collect()
        }
        Show::BinaryLog(_) => return Err(SqlError::internal("only a session can read the binary log")),
        Show::Empty(..) | Show::ReplicaStatus(_) => Vec::new(),
        Show::Rows { rows, .. } | Show::Maintenance { rows, .. } => {
            if let Show::Maintenance { analyzed, .. } = show {
                analyzed.iter().for_each(|table| ctx.instance.statistics.analyze(*table));
            }
            rows.iter().map(|r| r.iter().map(|v| v.as_str().into()).collect()).collect()
        }
    };
    Ok((columns(show), rows))
}

/// Returns the row of SHOW CREATE TABLE.
fn create_table_row(table: &TableDef, next_auto_increment: Option<u64>, ctx: &SessionContext) -> Vec<Value> {
    let zone = ctx.session.lock().variables.zone();
    let sql = create_table(&table.for_display(zone), next_auto_increment, has_mode(ctx, SqlMode::ANSI));
    vec![table.name.as_str().into(), IdentifierQuoting::for_session(ctx).apply(sql).into()]
}

/// Returns the `CREATE DEFINER=...` prefix of a stored program's definition.
fn format_create_definer_prefix(kind: &str, definer: &str, name: &str, ansi: bool) -> String {
    let begin = format!(
        "CREATE DEFINER={} {kind} {}",
        AccountName::from_definer(definer).quoted(),
        quote_identifier(name)
    );
    IdentifierQuoting { ansi, always: true }.apply(begin)
}

fn show_create_program_row(values: &[&str], made_with: &CreationCharsets) -> Vec<Value> {
    values.iter().map(|&values| values.into()).chain(charset_cells(made_with)).collect()
}

/// Formats what follows ON SCHEDULE, in the event's time zone.
pub(crate) fn format_schedule(event: &EventDef) -> String {
    let at = |seconds: i64| quote_string(&event.format_local_time(seconds));
    match &event.schedule {
        Schedule::Once(time) => format!("AT {}", at(*time)),
        Schedule::Every { unit, starts, ends, .. } => {
            let ends = ends.map_or(String::new(), |ends| format!(" ENDS {}", at(ends)));
            format!(
                "EVERY {} {unit} STARTS {}{ends}",
                event.interval_value_sql().unwrap_or_default(),
                at(*starts)
            )
        }
    }
}

fn show_create_event(
    database: &str,
    name: &str,
    catalog: &dyn Catalog,
    ctx: &SessionContext,
) -> SqlResult<Vec<Value>> {
    let events = catalog.events()?;
    let found =
        events.iter().find(|it| it.database == database && it.name.to_lowercase() == name.to_lowercase());
    let event = found.ok_or_else(|| SqlError::unknown_event(name))?;
    let schedule = format_schedule(event);
    let status = match event.status {
        EventStatus::Enabled => "ENABLE",
        EventStatus::Disabled => "DISABLE",
        EventStatus::DisabledOnReplica => "DISABLE ON SLAVE",
    };
    let comment = match event.comment.as_str() {
        "" => String::new(),
        comment => format!(" COMMENT {}", quote_string(comment)),
    };
    let sql = format!(
        "{} ON SCHEDULE {schedule} ON COMPLETION {}PRESERVE {status}{comment} DO {}",
        format_create_definer_prefix("EVENT", &event.definer, &event.name, is_ansi(ctx)),
        if event.preserve { "" } else { "NOT " },
        event.body
    );
    Ok(show_create_program_row(&[&event.name, &event.sql_mode, &event.zone, &sql], &event.creation_context))
}

/// Looks up an account, by default the session's. Fails with 1141 if it does not exist.
fn account(who: Option<&AccountName>, catalog: &dyn Catalog, ctx: &SessionContext) -> SqlResult<Account> {
    let who = who.cloned().unwrap_or_else(|| ctx.session.lock().account.clone());
    let found = catalog.accounts()?.get(&who).cloned();
    found.ok_or_else(|| {
        let AccountName { user, host } = who;
        SqlError::new(
            ER_NONEXISTING_GRANT,
            format!("There is no such grant defined for user '{user}' on host '{host}'"),
        )
    })
}

pub(crate) fn show_create_user(account: &Account, as_hex: bool, sees_hash: bool) -> String {
    format!("CREATE USER {}", account_definition(account, as_hex, sees_hash))
}

/// Returns an account's name with the clauses that CREATE USER and ALTER USER share.
pub(crate) fn account_definition(account: &Account, as_hex: bool, sees_hash: bool) -> String {
    let credential = &account.credential;
    let mut sql = format!("{} IDENTIFIED WITH '{}'", account.name.quoted(), credential.plugin());
    match credential.auth_string() {
        none if none.is_empty() => {}
        _ if !sees_hash => sql.push_str(" AS '<secret>'"),
        hash if as_hex => _ = write!(sql, " AS 0x{}", upper_hex(hash.as_bytes())),
        hash => _ = write!(sql, " AS {}", quote_string(&hash)),
    }
    if !account.default_roles.is_empty() {
        let roles: Vec<String> = account.default_roles.iter().map(AccountName::quoted).collect();
        let _ = write!(sql, " DEFAULT ROLE {}", roles.join(","));
    }
    let require = if account.requires_tls { "SSL" } else { "NONE" };
    let expire = match account.policy.password_days {
        _ if account.expired => String::new(),
        None => " DEFAULT".to_owned(),
        Some(0) => " NEVER".to_owned(),
        Some(days) => format!(" INTERVAL {days} DAY"),
    };
    let limits = account.policy.resource_limits_sql();
    let lock = if account.locked { "LOCK" } else { "UNLOCK" };
    let _ = write!(sql, " REQUIRE {require}{limits} PASSWORD EXPIRE{expire} ACCOUNT {lock}");
    let history =
        " PASSWORD HISTORY DEFAULT PASSWORD REUSE INTERVAL DEFAULT PASSWORD REQUIRE CURRENT DEFAULT";
    sql.push_str(history);
    sql.push_str(&account.policy.failed_login_sql());
    if let Some(attribute) = &account.attribute {
        let _ = write!(sql, " ATTRIBUTE {}", quote_string(attribute));
    }
    sql
}

fn warnings(errors_only: bool, limit: Option<(u64, u64)>, ctx: &SessionContext) -> Vec<Vec<Value>> {
    let session = ctx.session.lock();
    let (offset, count) = limit.unwrap_or((0, u64::MAX));
    let size = |n: u64| usize::try_from(n).unwrap_or(usize::MAX);
    session
        .warnings
        .iter()
        .filter(|w| !errors_only || w.level == WarningLevel::Error)
        .skip(size(offset))
        .take(size(count))
        .map(|w| {
            let level = match w.level {
                WarningLevel::Note => "Note",
                WarningLevel::Warning => "Warning",
                WarningLevel::Error => "Error",
            };
            vec![level.into(), Value::Int(i64::from(w.code)), w.message.as_str().into()]
        })
        .collect()
}

/// Formats `CURRENT_TIMESTAMP` with the fractional precision of `ty`.
pub(crate) fn current_timestamp(ty: &ColumnType) -> String {
    match ty.decimals() {
        0 | 31 => "CURRENT_TIMESTAMP".to_owned(),
        digits => format!("CURRENT_TIMESTAMP({digits})"),
    }
}

/// Formats a function's return type, including its character set.
fn format_return_type(ty: &ColumnType) -> String {
    let Some(info) = ty.collation().map(Collation::info) else { return ty.to_string() };
    let collation = if info.default { String::new() } else { format!(" COLLATE {}", info.name) };
    format!("{ty} CHARSET {}{collation}", info.charset)
}

fn show_create_trigger(database: &str, name: &str, catalog: &dyn Catalog) -> SqlResult<Vec<Value>> {
    let found = catalog.tables(database)?.into_iter().find_map(|table| {
        let trigger = table.triggers.iter().find(|trigger| trigger.name == name)?.clone();
        Some((table, trigger))
    });
    let (table, trigger) = found.ok_or_else(SqlError::no_such_trigger)?;
    let sql = format!(
        "{} {} {} ON {} FOR EACH ROW {}",
        format_create_definer_prefix(
            "TRIGGER",
            &trigger.definer,
            &trigger.name,
            has_ansi_quotes(&trigger.sql_mode)
        ),
        if trigger.before { "BEFORE" } else { "AFTER" },
        event_name(trigger.event),
        quote_identifier(&table.name),
        trigger.body
    );
    let mut row =
        show_create_program_row(&[&trigger.name, &trigger.sql_mode, &sql], &trigger.creation_context);
    row.push(datetime_from_seconds(trigger.created));
    Ok(row)
}

/// Returns the SHOW CREATE row of a procedure or function.
fn show_create_routine(
    kind: &str,
    database: &str,
    name: &str,
    catalog: &dyn Catalog,
    viewer: &MetadataVisibility,
) -> SqlResult<Vec<Value>> {
    let found = catalog.routine_definition(database, name, kind == "FUNCTION")?;
    let routine = &found.ok_or_else(|| SqlError::does_not_exist(kind, name))?;
    let parameter = |it: &RoutineParameter| {
        let mode = match it.mode {
            _ if routine.returns.is_some() => "",
            ParameterMode::In => "IN ",
            ParameterMode::Out => "OUT ",
            ParameterMode::InOut => "INOUT ",
        };
        format!("{mode}{} {}", quote_identifier(&it.name), it.ty)
    };
    let parameters = match &routine.parameters_sql {
        Some(written) => written.clone(),
        None => routine.parameters.iter().map(parameter).collect::<Vec<_>>().join(", "),
    };
    let returns =
        routine.returns.as_ref().map_or(String::new(), |ty| format!(" RETURNS {}", format_return_type(ty)));
    let characteristics = match routine.characteristics.trim() {
        "" => String::new(),
        values => format!("\n    {values}"),
    };
    let sql = format!(
        "{}({parameters}){returns}{characteristics}\n{}",
        format_create_definer_prefix(
            kind,
            &routine.definer,
            &routine.name,
            has_ansi_quotes(&routine.sql_mode)
        ),
        routine.body
    );
    let mut row =
        show_create_program_row(&[&routine.name, &routine.sql_mode, &sql], &routine.creation_context);
    if !viewer.can_see_routine_body(routine) {
        row[2] = Value::Null;
    }
    Ok(row)
}

fn has_mode(ctx: &SessionContext, mode: SqlMode) -> bool {
    ctx.session.lock().variables.sql_mode().contains(mode)
}

fn is_ansi(ctx: &SessionContext) -> bool {
    has_mode(ctx, SqlMode::ANSI_QUOTES)
}

fn has_ansi_quotes(sql_mode: &str) -> bool {
    SqlMode::from_stored(sql_mode).contains(SqlMode::ANSI_QUOTES)
}

/// How identifiers are quoted in SHOW CREATE output.
#[derive(Clone, Copy)]
struct IdentifierQuoting {
    /// Use double quotes (`ANSI_QUOTES`).
    ansi: bool,
    /// Quote every identifier, even if it needs no quotes.
    always: bool,
}

impl IdentifierQuoting {
    fn for_session(ctx: &SessionContext) -> Self {
        let always = ctx.session.lock().variables.is_enabled("sql_quote_show_create");
        Self { ansi: is_ansi(ctx), always }
    }

    /// Requotes the backtick-quoted identifiers in `sql`. String literals are unchanged.
    fn apply(self, sql: String) -> String {
        if self.always && !self.ansi {
            return sql;
        }
        let mut shown = String::with_capacity(sql.len());
        let (mut letters, mut in_string) = (sql.chars().peekable(), false);
        while let Some(letter) = letters.next() {
            if letter == '`' && !in_string {
                let next =
                    || letters.next().filter(|letter| *letter != '`' || letters.next_if_eq(&'`').is_some());
                shown.push_str(&self.name(std::iter::from_fn(next).collect()));
                continue;
            }
            shown.push(letter);
            in_string ^= letter == '\'';
            if in_string && letter == '\\' {
                shown.extend(letters.next());
            }
        }
        shown
    }

    fn name(self, name: String) -> String {
        let is_letter = |letter: char| letter.is_alphanumeric() || matches!(letter, '_' | '$');
        let is_word = name.chars().all(is_letter) && name.starts_with(|first: char| !first.is_ascii_digit());
        match self.ansi {
            _ if !self.always && is_word && !is_keyword(&name) => name,
            true => format!("\"{}\"", name.replace('"', "\"\"")),
            false => quote_identifier(&name),
        }
    }
}

/// Removes the `database` qualifier from the table names in a view's query.
fn strip_database_qualifier(query: &str, database: &str) -> String {
    let before = format!("{}.", quote_identifier(database));
    let (mut text, mut rest, mut in_string) = (String::with_capacity(query.len()), query, false);
    while let Some(letter) = rest.chars().next() {
        if !in_string && let Some(name) = rest.strip_prefix(&before).filter(|name| name.starts_with('`')) {
            // Function names keep their qualifier.
            let letters = name[1..].replace("``", "__");
            if !letters.split_once('`').is_some_and(|(_, after)| after.starts_with('(')) {
                rest = name;
                continue;
            }
        }
        in_string ^= letter == '\'';
        let escaped = in_string && letter == '\\';
        let length = rest.chars().take(1 + usize::from(escaped)).map(char::len_utf8).sum();
        text.push_str(&rest[..length]);
        rest = &rest[length..];
    }
    text
}

/// Returns the result of SHOW CREATE VIEW.
fn show_create_view(
    table: &TableDef,
    view: &View,
    ctx: &SessionContext,
) -> (Vec<ColumnMeta>, Vec<Vec<Value>>) {
    let columns = match view.columns.as_slice() {
        [] => String::new(),
        names => {
            format!(" ({})", names.iter().map(|name| quote_identifier(name)).collect::<Vec<_>>().join(","))
        }
    };
    let check = view.check.map_or(String::new(), |check| format!(" WITH {} CHECK OPTION", check.name()));
    let current = ctx.session.lock().database.clone().unwrap_or_default();
    let mut name = quote_identifier(&table.name);
    if table.database != current {
        name = format!("{}.{name}", quote_identifier(&table.database));
    }
    // MySQL-specific options, which ANSI mode omits.
    let options = format!(
        "ALGORITHM={} DEFINER={} SQL SECURITY {} ",
        view.algorithm().name(),
        AccountName::from_definer(&view.definer).quoted(),
        if view.invoker { "INVOKER" } else { "DEFINER" },
    );
    let options = if has_mode(ctx, SqlMode::ANSI) { "" } else { &options };
    let sql = format!(
        "CREATE {options}VIEW {name}{columns} AS {}{check}",
        strip_database_qualifier(&view.query, &current)
    );
    let sql = IdentifierQuoting::for_session(ctx).apply(sql);
    let (charset, collation) =
        (view.creation_context.client.as_str().into(), view.creation_context.connection.as_str().into());
    let names = ["View", "Create View", "character_set_client", "collation_connection"];
    (varchar_columns(&names), vec![vec![table.name.as_str().into(), sql.into(), charset, collation]])
}

/// Formats a CREATE TABLE statement as MySQL 8.0 does. ANSI mode omits MySQL-specific options.
pub(crate) fn create_table(table: &TableDef, next: Option<u64>, ansi: bool) -> String {
    let own = table.columns.iter().filter(|column| column.functional_index_expression().is_none());
    let mut lines: Vec<String> = own.map(|c| format_column(table, c)).collect();
    lines.extend(table.indexes_in_display_order().into_iter().map(|i| format_index(table, i, ansi)));
    let mut foreign: Vec<&ForeignKey> = table.foreign_keys.iter().collect();
    foreign.sort_by_key(|key| key.name.to_lowercase());
    let mut checks: Vec<&CheckConstraint> = table.checks.iter().collect();
    checks.sort_by_key(|check| check.name.to_lowercase());
    lines.extend(foreign.into_iter().map(|key| format_foreign_key(table, key)));
    lines.extend(checks.into_iter().map(|check| {
        let enforced = if check.enforced { "" } else { " /*!80016 NOT ENFORCED */" };
        format!(
            "  CONSTRAINT {} CHECK ({}){enforced}",
            quote_identifier(&check.name),
            canonical_expression_text(&check.expression)
        )
    }));
    let kind = if table.temporary.is_some() { "TEMPORARY TABLE" } else { "TABLE" };
    let mut sql = format!("CREATE {kind} {} (\n{}\n)", quote_identifier(&table.name), lines.join(",\n"));
    if !ansi {
        let _ = write!(sql, " ENGINE=InnoDB");
        if let Some(next) = next {
            let _ = write!(sql, " AUTO_INCREMENT={next}");
        }
        let info = table.collation.info();
        let _ = write!(sql, " DEFAULT CHARSET={}", info.charset);
        // Always show MySQL 8's default collation, because older servers have a different default.
        if !info.default || table.collation == Collation::default() {
            let _ = write!(sql, " COLLATE={}", info.name);
        }
    }
    let mut options: Vec<&(String, String)> = table.options.iter().collect();
    options.sort_by_key(|(name, _)| table_option_order(name));
    for (name, value) in options {
        let _ = write!(sql, " {name}={value}");
    }
    if !ansi && !table.comment.is_empty() {
        let _ = write!(sql, " COMMENT={}", quote_string(&table.comment));
    }
    if let Some(partitioning) = &table.partitioning {
        let _ = write!(sql, "\n{partitioning}");
    }
    sql
}

fn format_index(table: &TableDef, index: &IndexDef, ansi: bool) -> String {
    let shown = |(n, ordinal): (usize, &usize)| {
        let order = if index.descending.get(n) == Some(&true) { " DESC" } else { "" };
        if let Some(expression) = table.columns[*ordinal].functional_index_expression() {
            return format!("({}){order}", canonical_expression_text(expression));
        }
        let prefix = index.prefixes.get(n).copied().flatten().map_or(String::new(), |p| format!("({p})"));
        format!("{}{prefix}{order}", quote_identifier(&table.columns[*ordinal].name))
    };
    let columns = index.columns.iter().enumerate().map(shown).collect::<Vec<_>>().join(",");
    let mut line = match (index.primary, index.unique) {
        (true, _) => format!("  PRIMARY KEY ({columns})"),
        (_, true) => format!("  UNIQUE KEY {} ({columns})", quote_identifier(&index.name)),
        _ if index.fulltext => format!("  FULLTEXT KEY {} ({columns})", quote_identifier(&index.name)),
        _ if index.spatial => format!("  SPATIAL KEY {} ({columns})", quote_identifier(&index.name)),
        _ => format!("  KEY {} ({columns})", quote_identifier(&index.name)),
    };
    if index.btree && !ansi {
        line.push_str(" USING BTREE");
    }
    if !index.comment.is_empty() {
        let _ = write!(line, " COMMENT {}", quote_string(&index.comment));
    }
    if index.invisible {
        line.push_str(" /*!80000 INVISIBLE */");
    }
    if index.ngram {
        line.push_str(" /*!50100 WITH PARSER `ngram` */ ");
    }
    line
}

fn format_foreign_key(table: &TableDef, key: &ForeignKey) -> String {
    let list = |names: &[String]| names.iter().map(|n| quote_identifier(n)).collect::<Vec<_>>().join(", ");
    let mut parent = quote_identifier(&key.parent_table);
    if key.parent_database != table.database {
        parent = format!("{}.{parent}", quote_identifier(&key.parent_database));
    }
    let (name, columns, referenced) =
        (quote_identifier(&key.name), list(&key.columns), list(&key.parent_columns));
    let mut line = format!("  CONSTRAINT {name} FOREIGN KEY ({columns}) REFERENCES {parent} ({referenced})");
    for (event, action) in [("DELETE", &key.on_delete), ("UPDATE", &key.on_update)] {
        if action != "NO ACTION" {
            let _ = write!(line, " ON {event} {action}");
        }
    }
    line
}

/// MySQL shows the bytes as a string if they are valid `utf8mb3`.
fn format_binary_default(mut bytes: Vec<u8>, ty: &ColumnType) -> String {
    if let ColumnType::Binary(length) = ty {
        bytes.resize(bytes.len().max(*length as usize), 0);
    }
    match str::from_utf8(&bytes) {
        Ok(text) if text.chars().all(|it| it.len_utf8() < 4) => quote_string(text),
        _ => format!("0x{}", upper_hex(&bytes)),
    }
}

fn format_column(table: &TableDef, column: &ColumnDef) -> String {
    let mut line = format!("  {} {}", quote_identifier(&column.name), column.ty);
    if let Some(collation) = column.ty.collation() {
        let (info, other) = (collation.info(), collation != table.collation);
        if other || column.explicit_collation {
            let _ = write!(line, " CHARACTER SET {}", info.charset);
        }
        if !info.default || column.explicit_collation || other && collation == Collation::default() {
            let _ = write!(line, " COLLATE {}", info.name);
        }
    }
    if let Some(by) = &column.generated {
        let kind = if by.stored { "STORED" } else { "VIRTUAL" };
        let _ = write!(line, " GENERATED ALWAYS AS ({}) {kind}", canonical_expression_text(&by.expression));
    }
    if !column.nullable {
        line.push_str(" NOT NULL");
    } else if matches!(column.ty, ColumnType::Timestamp(_)) {
        line.push_str(" NULL");
    }
    if let ColumnType::Geometry { srid: Some(srid), .. } = column.ty {
        let _ = write!(line, " /*!80003 SRID {srid} */");
    }
    let large = matches!(column.ty, ColumnType::Text { .. } | ColumnType::Blob(_));
    let default = match &column.default {
        _ if column.generated.is_some() => None,
        _ if let Some(bytes) = binary_default(column) => Some(format_binary_default(bytes, &column.ty)),
        Some(ColumnDefault::Null) if column.nullable && !large => Some("NULL".to_owned()),
        Some(ColumnDefault::Literal(value)) if matches!(column.ty, ColumnType::Bit(_)) => {
            Some(format!("b'{:b}'", value.parse::<u64>().unwrap_or(0)))
        }
        Some(ColumnDefault::Literal(value)) => Some(quote_string(value)),
        Some(ColumnDefault::CurrentTimestamp) => Some(current_timestamp(&column.ty)),
        Some(ColumnDefault::Expression(expression)) => {
            Some(format!("({})", canonical_expression_text(expression)))
        }
        _ => None,
    };
    if let Some(default) = default {
        let _ = write!(line, " DEFAULT {default}");
    }
    if column.on_update_now {
        let _ = write!(line, " ON UPDATE {}", current_timestamp(&column.ty));
    }
    if column.auto_increment {
        line.push_str(" AUTO_INCREMENT");
    }
    if column.invisible {
        line.push_str(" /*!80023 INVISIBLE */");
    }
    if !column.comment.is_empty() {
        let _ = write!(line, " COMMENT {}", quote_string(&column.comment));
    }
    line
}
