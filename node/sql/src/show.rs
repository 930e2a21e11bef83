//! SHOW statements that are computed rather than queried: CREATE TABLE, warnings, grants.

use std::fmt::Write as _;

use node_sql_catalog::accounts::{Account, Privileges, Who};
use node_sql_catalog::catalog::{
    Catalog, Check, ColumnDef, Default, ForeignKey, IndexDef, MadeWith, Mode, Parameter, TableDef, View,
};
use node_sql_catalog::context::{Context, Level};
use node_sql_catalog::plan::{RoleChoice, Show};
use node_sql_catalog::schedule::{Schedule, Status};
use node_sql_frontend::{option_place, shown_expression};
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::keywords::is_keyword;
use node_sql_types::literals::{hex_text, quoted, text};
use node_sql_types::types::{ColumnMeta, ColumnType, Value};

use crate::ddl::chosen;
use crate::information_schema::{Viewer, event_name, innodb_status, moment, surroundings};

fn texts(names: &[&str]) -> Vec<ColumnMeta> {
    names.iter().map(|n| ColumnMeta::expression(*n, ColumnType::varchar(256))).collect()
}

/// Behind a name `#` says that it is an INT, `##` a BIGINT.
fn empty_column(name: &str) -> ColumnMeta {
    let ty = match name.matches('#').count() {
        0 => ColumnType::varchar(256),
        1 => ColumnType::INT_UNSIGNED,
        _ => ColumnType::BIGINT_UNSIGNED,
    };
    ColumnMeta::expression(name.trim_end_matches('#'), ty)
}

/// The columns of the result, known before it runs.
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
                    return texts(&[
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
            let mut columns = texts(&[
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
        Show::CreateDatabase { .. } => texts(&["Database", "Create Database"]),
        Show::InnodbStatus => texts(&["Type", "Name", "Status"]),
        Show::Volume => texts(&["Variable_name", "Value"]),
        Show::Warnings { .. } => vec![
            ColumnMeta::expression("Level", ColumnType::varchar(7)),
            ColumnMeta::expression("Code", ColumnType::INT_UNSIGNED),
            ColumnMeta::expression("Message", ColumnType::varchar(512)),
        ],
        Show::WarningCount { errors_only } => {
            let name = if *errors_only { "@@session.error_count" } else { "@@session.warning_count" };
            vec![ColumnMeta::expression(name, ColumnType::BIGINT_UNSIGNED)]
        }
        Show::Grants { .. } => texts(&["Grants"]),
        Show::CreateUser { .. } => texts(&["CREATE USER"]),
        Show::Maintenance { .. } => {
            let mut columns = texts(&["Table", "Op", "Msg_type", "Msg_text"]);
            columns[3].ty = ColumnType::long_text();
            columns
        }
        Show::Help(asked) => texts(crate::help::answer(asked).0),
        Show::Profiles => vec![
            ColumnMeta::expression("Query_ID", ColumnType::INT),
            ColumnMeta::expression("Duration", ColumnType::DOUBLE),
            ColumnMeta::expression("Query", ColumnType::varchar(300)),
        ],
        Show::Empty(names, _) => names.split_whitespace().map(empty_column).collect(),
        Show::Rows { columns: names, .. } => texts(names),
    }
}

/// Computes the rows.
///
/// # Errors
///
/// 1146 and 1049 for what has gone since the statement was translated.
pub(crate) fn run(
    show: &Show,
    catalog: &dyn Catalog,
    ctx: &Context,
) -> SqlResult<(Vec<ColumnMeta>, Vec<Vec<Value>>)> {
    let rows = match show {
        Show::CreateTable { database, table, view } => {
            let found =
                if *view { catalog.lasting_table(database, table) } else { catalog.table(database, table) };
            let Some(found) = found? else {
                return Err(SqlError::no_such_table(database, table));
            };
            match &found.view {
                Some(view) => return Ok(create_view(&found, view, ctx)),
                None => {
                    let sql = create_table(&found, catalog.counts(&found)?.next, has_mode(ctx, "ANSI"));
                    vec![vec![found.name.as_str().into(), Quoting::of(ctx).apply(sql).into()]]
                }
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
                quoted(name),
                info.charset
            );
            vec![vec![name.as_str().into(), Quoting::of(ctx).apply(sql).into()]]
        }
        Show::CreateProgram { kind, database, name } => vec![match *kind {
            "EVENT" => create_event(database, name, catalog, ctx)?,
            "TRIGGER" => create_trigger(database, name, catalog)?,
            _ => create_routine(kind, database, name, catalog, &Viewer::of(catalog, ctx)?)?,
        }],
        Show::InnodbStatus => vec![vec!["InnoDB".into(), "".into(), innodb_status(catalog, ctx).into()]],
        Show::Volume => {
            let nodes = ctx.instance.host.storage_nodes().to_string();
            ["Disks", "Nodes"].map(|name| vec![name.into(), nodes.as_str().into()]).to_vec()
        }
        Show::Warnings { errors_only, limit } => warnings(*errors_only, *limit, ctx),
        Show::WarningCount { errors_only } => {
            let session = ctx.session.lock();
            let errors = session.warnings.iter().filter(|w| w.level == Level::Error).count() as u64;
            vec![vec![Value::UInt(if *errors_only { errors } else { session.warning_count })]]
        }
        Show::Grants { who, using } => {
            let mut account = account(who.as_ref(), catalog, ctx)?;
            for role in &chosen(&RoleChoice::These(using.clone()), &account)? {
                let found = catalog.accounts()?.get(role).cloned().unwrap_or_default();
                found.grants.iter().for_each(|grant| account.grant(&grant.on, grant.privileges));
            }
            let rows = account.show_grants().into_iter().map(|line| vec![line.into()]).collect();
            let heading = format!("Grants for {}", account.who);
            return Ok((texts(&[&heading]), rows));
        }
        Show::CreateUser { who } => {
            let as_hex = ctx.session.lock().variables.is_on("print_identified_with_as_hex");
            let account = account(who.as_ref(), catalog, ctx).map_err(|_| {
                let name = who.as_ref().map(Who::grantee).unwrap_or_default();
                SqlError::new(1396, format!("Operation SHOW CREATE USER failed for {name}"))
            })?;
            let heading = format!("CREATE USER for {}", account.who);
            let sees_hash =
                Viewer::of(catalog, ctx)?.rights.on_table("mysql", "user").has(Privileges::SELECT);
            return Ok((texts(&[&heading]), vec![vec![create_user(&account, as_hex, sees_hash).into()]]));
        }
        Show::Profiles => ctx.session.lock().profiles.rows(),
        Show::Help(asked) => {
            let row = |row: Vec<String>| row.into_iter().map(Value::Text).collect();
            crate::help::answer(asked).1.into_iter().map(row).collect()
        }
        Show::Empty(..) => Vec::new(),
        Show::Rows { rows, .. } | Show::Maintenance { rows, .. } => {
            if let Show::Maintenance { analyzed, .. } = show {
                analyzed.iter().for_each(|table| ctx.instance.statistics.analyze(*table));
            }
            rows.iter().map(|r| r.iter().map(|v| v.as_str().into()).collect()).collect()
        }
    };
    Ok((columns(show), rows))
}

/// How the statement begins that makes a program.
fn definition(kind: &str, definer: &str, name: &str, ansi: bool) -> String {
    let begin = format!("CREATE DEFINER={} {kind} {}", Who::of_definer(definer).quoted(), quoted(name));
    Quoting { ansi, always: true }.apply(begin)
}

fn program_row(said: &[&str], made_with: &MadeWith) -> Vec<Value> {
    said.iter().map(|&said| said.into()).chain(surroundings(made_with)).collect()
}

fn create_event(database: &str, name: &str, catalog: &dyn Catalog, ctx: &Context) -> SqlResult<Vec<Value>> {
    let events = catalog.events()?;
    let found =
        events.iter().find(|it| it.database == database && it.name.to_lowercase() == name.to_lowercase());
    let event = found.ok_or_else(|| SqlError::unknown_event(name))?;
    let at = |seconds: i64| text(&event.shown(seconds));
    let schedule = match &event.schedule {
        Schedule::Once(time) => format!("AT {}", at(*time)),
        Schedule::Every { unit, starts, ends, .. } => {
            let ends = ends.map_or(String::new(), |ends| format!(" ENDS {}", at(ends)));
            format!("EVERY {} {unit} STARTS {}{ends}", event.amount().unwrap_or_default(), at(*starts))
        }
    };
    let status = match event.status {
        Status::Enabled => "ENABLE",
        Status::Disabled => "DISABLE",
        Status::Elsewhere => "DISABLE ON SLAVE",
    };
    let comment = match event.comment.as_str() {
        "" => String::new(),
        comment => format!(" COMMENT {}", text(comment)),
    };
    let sql = format!(
        "{} ON SCHEDULE {schedule} ON COMPLETION {}PRESERVE {status}{comment} DO {}",
        definition("EVENT", &event.definer, &event.name, is_ansi(ctx)),
        if event.preserve { "" } else { "NOT " },
        event.body
    );
    Ok(program_row(&[&event.name, &event.sql_mode, &event.zone, &sql], &event.made_with))
}

/// An account that must be there.
fn account(who: Option<&Who>, catalog: &dyn Catalog, ctx: &Context) -> SqlResult<Account> {
    let who = who.cloned().unwrap_or_else(|| ctx.session.lock().account.clone());
    let found = catalog.accounts()?.get(&who).cloned();
    found.ok_or_else(|| {
        let Who { user, host } = who;
        SqlError::new(1141, format!("There is no such grant defined for user '{user}' on host '{host}'"))
    })
}

fn create_user(account: &Account, as_hex: bool, sees_hash: bool) -> String {
    let credential = &account.credential;
    let mut sql = format!("CREATE USER {} IDENTIFIED WITH '{}'", account.who.quoted(), credential.plugin());
    match credential.text() {
        none if none.is_empty() => {}
        _ if !sees_hash => sql.push_str(" AS '<secret>'"),
        hash if as_hex => _ = write!(sql, " AS 0x{}", hex_text(hash.as_bytes())),
        hash => _ = write!(sql, " AS {}", text(&hash)),
    }
    if !account.default_roles.is_empty() {
        let roles: Vec<String> = account.default_roles.iter().map(Who::quoted).collect();
        let _ = write!(sql, " DEFAULT ROLE {}", roles.join(","));
    }
    let require = if account.requires_tls { "SSL" } else { "NONE" };
    let expire = match account.rules.password_days {
        _ if account.expired => String::new(),
        None => " DEFAULT".to_owned(),
        Some(0) => " NEVER".to_owned(),
        Some(days) => format!(" INTERVAL {days} DAY"),
    };
    let limits = account.rules.shown_limits();
    let lock = if account.locked { "LOCK" } else { "UNLOCK" };
    let _ = write!(sql, " REQUIRE {require}{limits} PASSWORD EXPIRE{expire} ACCOUNT {lock}");
    let history =
        " PASSWORD HISTORY DEFAULT PASSWORD REUSE INTERVAL DEFAULT PASSWORD REQUIRE CURRENT DEFAULT";
    sql.push_str(history);
    sql.push_str(&account.rules.shown_attempts());
    if let Some(attribute) = &account.attribute {
        let _ = write!(sql, " ATTRIBUTE {}", text(attribute));
    }
    sql
}

fn warnings(errors_only: bool, limit: Option<(u64, u64)>, ctx: &Context) -> Vec<Vec<Value>> {
    let session = ctx.session.lock();
    let (offset, count) = limit.unwrap_or((0, u64::MAX));
    let size = |n: u64| usize::try_from(n).unwrap_or(usize::MAX);
    session
        .warnings
        .iter()
        .filter(|w| !errors_only || w.level == Level::Error)
        .skip(size(offset))
        .take(size(count))
        .map(|w| {
            let level = match w.level {
                Level::Note => "Note",
                Level::Warning => "Warning",
                Level::Error => "Error",
            };
            vec![level.into(), Value::Int(i64::from(w.code)), w.message.as_str().into()]
        })
        .collect()
}

/// `CURRENT_TIMESTAMP` with the digits of a column's type.
pub(crate) fn current_timestamp(ty: &ColumnType) -> String {
    match ty.decimals() {
        0 | 31 => "CURRENT_TIMESTAMP".to_owned(),
        digits => format!("CURRENT_TIMESTAMP({digits})"),
    }
}

/// What a function gives, with its character set.
fn returned(ty: &ColumnType) -> String {
    let Some(info) = ty.collation().map(Collation::info) else { return ty.to_string() };
    let collation = if info.default { String::new() } else { format!(" COLLATE {}", info.name) };
    format!("{ty} CHARSET {}{collation}", info.charset)
}

fn create_trigger(database: &str, name: &str, catalog: &dyn Catalog) -> SqlResult<Vec<Value>> {
    let found = catalog.tables(database)?.into_iter().find_map(|table| {
        let trigger = table.triggers.iter().find(|trigger| trigger.name == name)?.clone();
        Some((table, trigger))
    });
    let (table, trigger) = found.ok_or_else(SqlError::no_such_trigger)?;
    let sql = format!(
        "{} {} {} ON {} FOR EACH ROW {}",
        definition("TRIGGER", &trigger.definer, &trigger.name, has_ansi_quotes(&trigger.sql_mode)),
        if trigger.before { "BEFORE" } else { "AFTER" },
        event_name(trigger.event),
        quoted(&table.name),
        trigger.body
    );
    let mut row = program_row(&[&trigger.name, &trigger.sql_mode, &sql], &trigger.made_with);
    row.push(moment(trigger.created));
    Ok(row)
}

/// A procedure or function.
fn create_routine(
    kind: &str,
    database: &str,
    name: &str,
    catalog: &dyn Catalog,
    viewer: &Viewer,
) -> SqlResult<Vec<Value>> {
    let found = catalog.routine(database, name, kind == "FUNCTION")?;
    let found = found.ok_or_else(|| SqlError::does_not_exist(kind, name))?;
    let routine = &found.routine;
    let parameter = |it: &Parameter| {
        let mode = match it.mode {
            _ if routine.returns.is_some() => "",
            Mode::In => "IN ",
            Mode::Out => "OUT ",
            Mode::InOut => "INOUT ",
        };
        format!("{mode}{} {}", quoted(&it.name), it.ty)
    };
    let parameters = match &routine.written {
        Some(written) => written.clone(),
        None => routine.parameters.iter().map(parameter).collect::<Vec<_>>().join(", "),
    };
    let returns = routine.returns.as_ref().map_or(String::new(), |ty| format!(" RETURNS {}", returned(ty)));
    let characteristics = match routine.characteristics.trim() {
        "" => String::new(),
        said => format!("\n    {said}"),
    };
    let sql = format!(
        "{}({parameters}){returns}{characteristics}\n{}",
        definition(kind, &routine.definer, &routine.name, has_ansi_quotes(&routine.sql_mode)),
        routine.body
    );
    let mut row = program_row(&[&routine.name, &routine.sql_mode, &sql], &routine.made_with);
    if !viewer.sees_body(routine) {
        row[2] = Value::Null;
    }
    Ok(row)
}

fn has_mode(ctx: &Context, name: &str) -> bool {
    ctx.session.lock().variables.sql_mode().split(',').any(|mode| mode == name)
}

fn is_ansi(ctx: &Context) -> bool {
    has_mode(ctx, "ANSI_QUOTES")
}

fn has_ansi_quotes(sql_mode: &str) -> bool {
    sql_mode.split(',').any(|mode| mode == "ANSI_QUOTES")
}

/// How names are shown.
#[derive(Clone, Copy)]
struct Quoting {
    /// In double quotes.
    ansi: bool,
    /// Also those that need none.
    always: bool,
}

impl Quoting {
    fn of(ctx: &Context) -> Self {
        let always = ctx.session.lock().variables.is_on("sql_quote_show_create");
        Self { ansi: is_ansi(ctx), always }
    }

    /// To a text that has its names in backticks; strings stay as they are.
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
            false => quoted(&name),
        }
    }
}

/// A view's query as it is written in a database: there its tables are named without it.
fn in_database(query: &str, database: &str) -> String {
    let before = format!("{}.", quoted(database));
    let (mut text, mut rest, mut in_string) = (String::with_capacity(query.len()), query, false);
    while let Some(letter) = rest.chars().next() {
        if !in_string && let Some(name) = rest.strip_prefix(&before).filter(|name| name.starts_with('`')) {
            // A function keeps it.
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

/// The CREATE VIEW that makes the view again.
fn create_view(table: &TableDef, view: &View, ctx: &Context) -> (Vec<ColumnMeta>, Vec<Vec<Value>>) {
    let columns = match view.columns.as_slice() {
        [] => String::new(),
        names => format!(" ({})", names.iter().map(|name| quoted(name)).collect::<Vec<_>>().join(",")),
    };
    let check = view.check.map_or(String::new(), |check| format!(" WITH {} CHECK OPTION", check.name()));
    let current = ctx.session.lock().database.clone().unwrap_or_default();
    let mut name = quoted(&table.name);
    if table.database != current {
        name = format!("{}.{name}", quoted(&table.database));
    }
    // What is MySQL's own.
    let options = format!(
        "ALGORITHM={} DEFINER={} SQL SECURITY {} ",
        view.algorithm().name(),
        Who::of_definer(&view.definer).quoted(),
        if view.invoker { "INVOKER" } else { "DEFINER" },
    );
    let options = if has_mode(ctx, "ANSI") { "" } else { &options };
    let sql =
        format!("CREATE {options}VIEW {name}{columns} AS {}{check}", in_database(&view.query, &current));
    let sql = Quoting::of(ctx).apply(sql);
    let (charset, collation) =
        (view.made_with.client.as_str().into(), view.made_with.connection.as_str().into());
    let names = ["View", "Create View", "character_set_client", "collation_connection"];
    (texts(&names), vec![vec![table.name.as_str().into(), sql.into(), charset, collation]])
}

/// The CREATE TABLE that makes the table again, as MySQL 8.0 prints it: with the mode ANSI without what is MySQL's own.
fn create_table(table: &TableDef, next: Option<u64>, ansi: bool) -> String {
    let own = table.columns.iter().filter(|column| column.of_index().is_none());
    let mut lines: Vec<String> = own.map(|c| column_line(table, c)).collect();
    lines.extend(table.shown_indexes().into_iter().map(|i| index_line(table, i, ansi)));
    let mut foreign: Vec<&ForeignKey> = table.foreign_keys.iter().collect();
    foreign.sort_by_key(|key| key.name.to_lowercase());
    let mut checks: Vec<&Check> = table.checks.iter().collect();
    checks.sort_by_key(|check| check.name.to_lowercase());
    lines.extend(foreign.into_iter().map(|key| foreign_line(table, key)));
    lines.extend(checks.into_iter().map(|check| {
        let enforced = if check.enforced { "" } else { " /*!80016 NOT ENFORCED */" };
        format!(
            "  CONSTRAINT {} CHECK ({}){enforced}",
            quoted(&check.name),
            shown_expression(&check.expression)
        )
    }));
    let kind = if table.temporary.is_some() { "TEMPORARY TABLE" } else { "TABLE" };
    let mut sql = format!("CREATE {kind} {} (\n{}\n)", quoted(&table.name), lines.join(",\n"));
    if !ansi {
        let _ = write!(sql, " ENGINE=InnoDB");
        if let Some(next) = next {
            let _ = write!(sql, " AUTO_INCREMENT={next}");
        }
        let info = table.collation.info();
        let _ = write!(sql, " DEFAULT CHARSET={}", info.charset);
        // The newest default is shown all the same: older servers have another.
        if !info.default || table.collation == Collation::default() {
            let _ = write!(sql, " COLLATE={}", info.name);
        }
    }
    let mut options: Vec<&(String, String)> = table.options.iter().collect();
    options.sort_by_key(|(name, _)| option_place(name));
    for (name, value) in options {
        let _ = write!(sql, " {name}={value}");
    }
    if !ansi && !table.comment.is_empty() {
        let _ = write!(sql, " COMMENT={}", text(&table.comment));
    }
    if let Some(partitioning) = &table.partitioning {
        let _ = write!(sql, "\n{partitioning}");
    }
    sql
}

fn index_line(table: &TableDef, index: &IndexDef, ansi: bool) -> String {
    let shown = |(n, ordinal): (usize, &usize)| {
        let order = if index.descending.get(n) == Some(&true) { " DESC" } else { "" };
        if let Some(expression) = table.columns[*ordinal].of_index() {
            return format!("({}){order}", shown_expression(expression));
        }
        let prefix = index.prefixes.get(n).copied().flatten().map_or(String::new(), |p| format!("({p})"));
        format!("{}{prefix}{order}", quoted(&table.columns[*ordinal].name))
    };
    let columns = index.columns.iter().enumerate().map(shown).collect::<Vec<_>>().join(",");
    let mut line = match (index.primary, index.unique) {
        (true, _) => format!("  PRIMARY KEY ({columns})"),
        (_, true) => format!("  UNIQUE KEY {} ({columns})", quoted(&index.name)),
        _ if index.fulltext => format!("  FULLTEXT KEY {} ({columns})", quoted(&index.name)),
        _ if index.spatial => format!("  SPATIAL KEY {} ({columns})", quoted(&index.name)),
        _ => format!("  KEY {} ({columns})", quoted(&index.name)),
    };
    if index.btree && !ansi {
        line.push_str(" USING BTREE");
    }
    if !index.comment.is_empty() {
        let _ = write!(line, " COMMENT {}", text(&index.comment));
    }
    if index.invisible {
        line.push_str(" /*!80000 INVISIBLE */");
    }
    if index.ngram {
        line.push_str(" /*!50100 WITH PARSER `ngram` */ ");
    }
    line
}

fn foreign_line(table: &TableDef, key: &ForeignKey) -> String {
    let list = |names: &[String]| names.iter().map(|n| quoted(n)).collect::<Vec<_>>().join(", ");
    let mut parent = quoted(&key.parent_table);
    if key.parent_database != table.database {
        parent = format!("{}.{parent}", quoted(&key.parent_database));
    }
    let (name, columns, referenced) = (quoted(&key.name), list(&key.columns), list(&key.parent_columns));
    let mut line = format!("  CONSTRAINT {name} FOREIGN KEY ({columns}) REFERENCES {parent} ({referenced})");
    for (event, action) in [("DELETE", &key.on_delete), ("UPDATE", &key.on_update)] {
        if action != "NO ACTION" {
            let _ = write!(line, " ON {event} {action}");
        }
    }
    line
}

fn column_line(table: &TableDef, column: &ColumnDef) -> String {
    let mut line = format!("  {} {}", quoted(&column.name), column.ty);
    if let Some(collation) = column.ty.collation() {
        let (info, other) = (collation.info(), collation != table.collation);
        if other || column.own_collation {
            let _ = write!(line, " CHARACTER SET {}", info.charset);
        }
        if !info.default || column.own_collation || other && collation == Collation::default() {
            let _ = write!(line, " COLLATE {}", info.name);
        }
    }
    if let Some(by) = &column.generated {
        let kind = if by.stored { "STORED" } else { "VIRTUAL" };
        let _ = write!(line, " GENERATED ALWAYS AS ({}) {kind}", shown_expression(&by.expression));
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
        Some(Default::Null) if column.nullable && !large => Some("NULL".to_owned()),
        Some(Default::Literal(value)) if matches!(column.ty, ColumnType::Bit(_)) => {
            Some(format!("b'{:b}'", value.parse::<u64>().unwrap_or(0)))
        }
        Some(Default::Literal(value)) => Some(match column.ty {
            ColumnType::Binary(length) => {
                let missing = (length as usize).saturating_sub(value.len());
                text(&format!("{value}{}", "\0".repeat(missing)))
            }
            _ => text(value),
        }),
        Some(Default::CurrentTimestamp) => Some(current_timestamp(&column.ty)),
        Some(Default::Expression(expression)) => Some(format!("({})", shown_expression(expression))),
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
        let _ = write!(line, " COMMENT {}", text(&column.comment));
    }
    line
}
