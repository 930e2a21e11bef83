//! What accounts may do.

use node_sql_catalog::accounts::{Account, Grant, Level, Privileges, Who};
use node_sql_catalog::catalog::{Catalog, TableDef};
use node_sql_catalog::context::Context;
use node_sql_types::error::SqlResult;
use node_sql_types::types::Value;

use super::{Viewer, moment, row_of, text};

/// All of them for those who may read `mysql.user`, the own one for others.
pub(super) fn seen_accounts(catalog: &dyn Catalog, ctx: &Context) -> SqlResult<Vec<Account>> {
    let Viewer { account: own, rights } = Viewer::of(catalog, ctx)?;
    let all = rights.on_database("mysql").has(Privileges::SELECT);
    Ok(catalog.accounts()?.iter().filter(|account| all || account.who == own).cloned().collect())
}

/// The accounts in USER_ATTRIBUTES: also those that the session may alter.
pub(super) fn seen_attributes(catalog: &dyn Catalog, ctx: &Context) -> SqlResult<Vec<Account>> {
    let Viewer { account: own, rights } = Viewer::of(catalog, ctx)?;
    let (accounts, global) = (catalog.accounts()?, rights.on_server());
    let all = rights.on_database("mysql").has_any(Privileges::SELECT.and(Privileges::UPDATE));
    let alters = |who: &Who| {
        global.has(Privileges::CREATE_USER)
            && (global.has(Privileges::SYSTEM_USER) || !accounts.is_system_user(who))
    };
    Ok(accounts.iter().filter(|account| all || account.who == own || alters(&account.who)).cloned().collect())
}

/// Rows of `…_PRIVILEGES`; the letter says of which: `U`ser, `S`chema, `T`able or `C`olumn.
pub(super) fn privileges(account: &Account, of: Option<char>) -> Vec<Vec<Value>> {
    let mut rows = Vec::new();
    for Grant { on, privileges } in &account.grants {
        let place: Vec<&String> = match (on, of) {
            (Level::Server, Some('U')) => Vec::new(),
            (Level::Database(database), Some('S')) => vec![database],
            (Level::Table(database, table), Some('T')) => vec![database, table],
            (Level::Column(database, table, column), Some('C')) => vec![database, table, column],
            _ => continue,
        };
        let grantable = if privileges.has(Privileges::GRANT) { "YES" } else { "NO" };
        rows.extend(privileges.names().map(|name| {
            let mut row = vec![text(account.who.grantee()), "def".into()];
            row.extend(place.iter().map(|name| text(name.as_str())));
            row.extend([text(name), text(grantable)]);
            row
        }));
    }
    if rows.is_empty() && of == Some('U') {
        rows.push(vec![text(account.who.grantee()), "def".into(), "USAGE".into(), "NO".into()]);
    }
    rows
}

pub(super) fn yes(is: bool) -> Value {
    text(if is { "Y" } else { "N" })
}

/// The rows of a table of `mysql` that say what an account is and may do, and of USER_ATTRIBUTES.
pub(super) fn granted(table: &TableDef, account: &Account) -> Vec<Vec<Value>> {
    let Who { user, host } = &account.who;
    let whose = [("USER", text(user)), ("HOST", text(host))];
    let row = |more: Vec<(&str, Value)>| row_of(table, whose.iter().cloned().chain(more));
    if table.name == "user" {
        return vec![row(user_cells(account))];
    }
    if table.name == "USER_ATTRIBUTES" {
        return vec![row(vec![("ATTRIBUTE", account.attribute.clone().into())])];
    }
    let named = |database: &str, column, name: &str| vec![("Db", text(database)), (column, text(name))];
    let of = |Grant { on, privileges }: &Grant| {
        let set = || text(as_set(*privileges));
        let cells = match (on, table.name.as_str()) {
            (Level::Server, "global_grants") => {
                let grantable = yes(privileges.has(Privileges::GRANT));
                let dynamic = privileges.names().filter(|name| name.contains('_'));
                return dynamic
                    .map(|name| row(vec![("PRIV", text(name)), ("WITH_GRANT_OPTION", grantable.clone())]))
                    .collect();
            }
            (Level::Database(database), "db") => {
                let mut cells = privilege_cells(*privileges);
                cells.push(("Db", text(database)));
                cells
            }
            (Level::Table(database, name), "tables_priv") => {
                let mut cells = named(database, "Table_name", name);
                let columns = columns_of(account, database, name);
                cells.extend([
                    ("Grantor", text("")),
                    ("Table_priv", set()),
                    ("Column_priv", text(as_set(columns))),
                ]);
                cells
            }
            (Level::Column(database, name, column), "columns_priv") => {
                let mut cells = named(database, "Table_name", name);
                cells.extend([("Column_name", text(column)), ("Column_priv", set())]);
                cells
            }
            (Level::Routine(database, name, function), "procs_priv") => {
                let mut cells = named(database, "Routine_name", name);
                let kind = if *function { "FUNCTION" } else { "PROCEDURE" };
                cells.extend([("Routine_type", text(kind)), ("Grantor", text("")), ("Proc_priv", set())]);
                cells
            }
            _ => return Vec::new(),
        };
        vec![row(cells)]
    };
    let mut rows: Vec<Vec<Value>> = account.grants.iter().flat_map(of).collect();
    if table.name == "tables_priv" {
        // Tables of which only columns are granted.
        let mut only: Vec<(&String, &String)> = Vec::new();
        for Grant { on, .. } in &account.grants {
            let Level::Column(database, name, _) = on else { continue };
            let whole = Level::Table(database.clone(), name.clone());
            if !account.grants.iter().any(|grant| grant.on == whole) && !only.contains(&(database, name)) {
                only.push((database, name));
            }
        }
        rows.extend(only.into_iter().map(|(database, name)| {
            let mut cells = named(database, "Table_name", name);
            let columns = text(as_set(columns_of(account, database, name)));
            cells.extend([("Grantor", text("")), ("Table_priv", text("")), ("Column_priv", columns)]);
            row(cells)
        }));
    }
    rows
}

/// What is granted of any of a table's columns.
fn columns_of(account: &Account, database: &str, table: &str) -> Privileges {
    let of = |grant: &&Grant| matches!(&grant.on, Level::Column(d, t, _) if d == database && t == table);
    account.grants.iter().filter(of).fold(Privileges::NONE, |all, grant| all.and(grant.privileges))
}

/// As a SET has them: `Select,Create View`.
fn as_set(privileges: Privileges) -> String {
    let shown = |name: &str| {
        let words = name.split(' ').map(|word| format!("{}{}", &word[..1], word[1..].to_lowercase()));
        words.collect::<Vec<_>>().join(" ")
    };
    let mut all: Vec<String> = privileges.names().map(shown).collect();
    all.extend(privileges.has(Privileges::GRANT).then(|| "Grant".to_owned()));
    all.join(",")
}

/// The columns of `mysql.user` and `mysql.db` that are a privilege each.
fn privilege_cells(privileges: Privileges) -> Vec<(&'static str, Value)> {
    // In the order of their bits.
    const COLUMNS: &str = "Select_priv Insert_priv Update_priv Delete_priv Create_priv Drop_priv Reload_priv Shutdown_priv Process_priv File_priv References_priv Index_priv Alter_priv Show_db_priv Super_priv Create_tmp_table_priv Lock_tables_priv Execute_priv Repl_slave_priv Repl_client_priv Create_view_priv Show_view_priv Create_routine_priv Alter_routine_priv Create_user_priv Event_priv Trigger_priv Create_tablespace_priv Create_role_priv Drop_role_priv";
    let cells = COLUMNS.split(' ').zip(privileges.columns().map(yes));
    cells.chain([("Grant_priv", yes(privileges.has(Privileges::GRANT)))]).collect()
}

/// As `mysql.user` has them: what is said of an account, and when it is closed.
fn attributes(account: &Account) -> Value {
    let metadata = account.attribute.as_ref().map(|attribute| format!("\"metadata\": {attribute}"));
    let rules = &account.rules;
    let locking = (rules.failed_logins > 0).then(|| {
        let days = rules.lock_days.map_or(-1, i64::from);
        let most = rules.failed_logins;
        format!(
            "\"Password_locking\": {{\"failed_login_attempts\": {most}, \"password_lock_time_days\": {days}}}"
        )
    });
    let all: Vec<String> = metadata.into_iter().chain(locking).collect();
    if all.is_empty() { Value::Null } else { text(format!("{{{}}}", all.join(", "))) }
}

/// What `mysql.user` says beside whose account it is.
fn user_cells(account: &Account) -> Vec<(&'static str, Value)> {
    let server = account.grants.iter().find(|grant| grant.on == Level::Server);
    let mut cells = privilege_cells(server.map_or(Privileges::NONE, |grant| grant.privileges));
    let rules = &account.rules;
    let limits = [
        ("max_questions", rules.questions),
        ("max_updates", rules.updates),
        ("max_connections", rules.connections),
        ("max_user_connections", rules.user_connections),
    ];
    cells.extend(limits.map(|(limit, most)| (limit, Value::Int(most.into()))));
    let changed = account.password_changed;
    cells.push(("password_last_changed", if changed > 0 { moment(changed) } else { Value::Null }));
    cells.push(("password_lifetime", rules.password_days.map(i64::from).into()));
    cells.extend(["ssl_cipher", "x509_issuer", "x509_subject"].map(|column| (column, text(""))));
    cells.extend([
        ("ssl_type", text(if account.requires_tls { "ANY" } else { "" })),
        ("plugin", text(account.credential.plugin())),
        ("authentication_string", text(account.credential.text())),
        ("password_expired", yes(account.expired)),
        ("account_locked", yes(account.locked)),
        ("User_attributes", attributes(account)),
    ]);
    cells
}

pub(super) fn role_rows(account: &Account, default: bool) -> Vec<Vec<Value>> {
    let Who { user, host } = &account.who;
    if default {
        let row = |role: &Who| vec![text(host), text(user), text(&role.host), text(&role.user)];
        return account.default_roles.iter().map(row).collect();
    }
    let row = |(role, admin): &(Who, bool)| {
        vec![text(&role.host), text(&role.user), text(host), text(user), yes(*admin)]
    };
    account.roles.iter().map(row).collect()
}
