//! System tables about accounts and their privileges.

use node_sql_catalog::accounts::Account;
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::context::SessionContext;
use node_sql_types::accounts::{AccountName, Grant, GrantLevel, Privileges};
use node_sql_types::error::SqlResult;
use node_sql_types::types::Value;
use node_tables::definition::TableDef;

use super::{MetadataVisibility, datetime_from_seconds, row_from_cells, text};

/// Returns all accounts if the session may read `mysql.user`, and otherwise only its own.
pub(super) fn visible_accounts(catalog: &dyn Catalog, ctx: &SessionContext) -> SqlResult<Vec<Account>> {
    let MetadataVisibility { account: own, privileges: rights, .. } =
        MetadataVisibility::for_session(catalog, ctx)?;
    let all = rights.on_database("mysql").contains(Privileges::SELECT);
    Ok(catalog.accounts()?.iter().filter(|account| all || account.name == own).cloned().collect())
}

/// Returns the accounts visible in USER_ATTRIBUTES, including those that the session may alter.
pub(super) fn accounts_with_visible_attributes(
    catalog: &dyn Catalog,
    ctx: &SessionContext,
) -> SqlResult<Vec<Account>> {
    let MetadataVisibility { account: own, privileges: rights, .. } =
        MetadataVisibility::for_session(catalog, ctx)?;
    let (accounts, global) = (catalog.accounts()?, rights.global());
    let all = rights.on_database("mysql").intersects(Privileges::SELECT.union(Privileges::UPDATE));
    let alters = |who: &AccountName| {
        global.contains(Privileges::CREATE_USER)
            && (global.contains(Privileges::SYSTEM_USER) || !accounts.is_system_user(who))
    };
    Ok(accounts
        .iter()
        .filter(|account| all || account.name == own || alters(&account.name))
        .cloned()
        .collect())
}

/// Returns an account's rows in USER_PRIVILEGES, SCHEMA_PRIVILEGES, TABLE_PRIVILEGES or COLUMN_PRIVILEGES.
/// `of` is the first letter of that table's name.
pub(super) fn privileges(account: &Account, of: Option<char>) -> Vec<Vec<Value>> {
    let mut rows = Vec::new();
    for Grant { on, privileges } in &account.grants {
        let object_names: Vec<&String> = match (on, of) {
            (GrantLevel::Server, Some('U')) => Vec::new(),
            (GrantLevel::Database(database), Some('S')) => vec![database],
            (GrantLevel::Table(database, table), Some('T')) => vec![database, table],
            (GrantLevel::Column(database, table, column), Some('C')) => vec![database, table, column],
            _ => continue,
        };
        let grantable = if privileges.contains(Privileges::GRANT) { "YES" } else { "NO" };
        rows.extend(privileges.names().map(|name| {
            let mut row = vec![text(account.name.grantee()), "def".into()];
            row.extend(object_names.iter().map(|name| text(name.as_str())));
            row.extend([text(name), text(grantable)]);
            row
        }));
    }
    if rows.is_empty() && of == Some('U') {
        rows.push(vec![text(account.name.grantee()), "def".into(), "USAGE".into(), "NO".into()]);
    }
    rows
}

pub(super) fn y_or_n_cell(is: bool) -> Value {
    text(if is { "Y" } else { "N" })
}

/// Returns an account's rows in a `mysql` grant table or in USER_ATTRIBUTES.
pub(super) fn grant_table_rows(table: &TableDef, account: &Account) -> Vec<Vec<Value>> {
    let AccountName { user, host } = &account.name;
    let account_cells = [("USER", text(user)), ("HOST", text(host))];
    let row = |more: Vec<(&str, Value)>| row_from_cells(table, account_cells.iter().cloned().chain(more));
    if table.name == "user" {
        return vec![row(user_cells(account))];
    }
    if table.name == "USER_ATTRIBUTES" {
        return vec![row(vec![("ATTRIBUTE", account.attribute.clone().into())])];
    }
    let named = |database: &str, column, name: &str| vec![("Db", text(database)), (column, text(name))];
    let of = |Grant { on, privileges }: &Grant| {
        let set = || text(format_privilege_set(*privileges));
        let cells = match (on, table.name.as_str()) {
            (GrantLevel::Server, "global_grants") => {
                let grantable = y_or_n_cell(privileges.contains(Privileges::GRANT));
                let dynamic = privileges.names().filter(|name| name.contains('_'));
                return dynamic
                    .map(|name| row(vec![("PRIV", text(name)), ("WITH_GRANT_OPTION", grantable.clone())]))
                    .collect();
            }
            (GrantLevel::Database(database), "db") => {
                let mut cells = privilege_cells(*privileges);
                cells.push(("Db", text(database)));
                cells
            }
            (GrantLevel::Table(database, name), "tables_priv") => {
                let mut cells = named(database, "Table_name", name);
                let columns = column_privileges(account, database, name);
                cells.extend([
                    ("Grantor", text("")),
                    ("Table_priv", set()),
                    ("Column_priv", text(format_privilege_set(columns))),
                ]);
                cells
            }
            (GrantLevel::Column(database, name, column), "columns_priv") => {
                let mut cells = named(database, "Table_name", name);
                cells.extend([("Column_name", text(column)), ("Column_priv", set())]);
                cells
            }
            (GrantLevel::Routine(database, name, function), "procs_priv") => {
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
        // Add the tables that have only column-level grants.
        let mut only: Vec<(&String, &String)> = Vec::new();
        for Grant { on, .. } in &account.grants {
            let GrantLevel::Column(database, name, _) = on else { continue };
            let table_level = GrantLevel::Table(database.clone(), name.clone());
            if !account.grants.iter().any(|grant| grant.on == table_level)
                && !only.contains(&(database, name))
            {
                only.push((database, name));
            }
        }
        rows.extend(only.into_iter().map(|(database, name)| {
            let mut cells = named(database, "Table_name", name);
            let columns = text(format_privilege_set(column_privileges(account, database, name)));
            cells.extend([("Grantor", text("")), ("Table_priv", text("")), ("Column_priv", columns)]);
            row(cells)
        }));
    }
    rows
}

/// Returns the union of the privileges granted on a table's columns.
fn column_privileges(account: &Account, database: &str, table: &str) -> Privileges {
    let of = |grant: &&Grant| matches!(&grant.on, GrantLevel::Column(d, t, _) if d == database && t == table);
    account.grants.iter().filter(of).fold(Privileges::NONE, |all, grant| all.union(grant.privileges))
}

/// Formats privileges as a SET value, such as `Select,Create View`.
fn format_privilege_set(privileges: Privileges) -> String {
    let shown = |name: &str| {
        let words = name.split(' ').map(|word| format!("{}{}", &word[..1], word[1..].to_lowercase()));
        words.collect::<Vec<_>>().join(" ")
    };
    let mut all: Vec<String> = privileges.names().map(shown).collect();
    all.extend(privileges.contains(Privileges::GRANT).then(|| "Grant".to_owned()));
    all.join(",")
}

/// Returns the `..._priv` columns of `mysql.user` and `mysql.db`.
fn privilege_cells(privileges: Privileges) -> Vec<(&'static str, Value)> {
    // The columns are listed in the order of the bits in `Privileges`.
    const COLUMNS: &str = "Select_priv Insert_priv Update_priv Delete_priv Create_priv Drop_priv Reload_priv Shutdown_priv Process_priv File_priv References_priv Index_priv Alter_priv Show_db_priv Super_priv Create_tmp_table_priv Lock_tables_priv Execute_priv Repl_slave_priv Repl_client_priv Create_view_priv Show_view_priv Create_routine_priv Alter_routine_priv Create_user_priv Event_priv Trigger_priv Create_tablespace_priv Create_role_priv Drop_role_priv";
    let cells = COLUMNS.split(' ').zip(privileges.user_table_flags().map(y_or_n_cell));
    cells.chain([("Grant_priv", y_or_n_cell(privileges.contains(Privileges::GRANT)))]).collect()
}

/// Returns the `User_attributes` column of `mysql.user`: the account's metadata, password locking policy and second password.
fn user_attributes_cell(account: &Account) -> Value {
    let metadata = account.attribute.as_ref().map(|attribute| format!("\"metadata\": {attribute}"));
    let rules = &account.policy;
    let locking = (rules.failed_logins > 0).then(|| {
        let days = rules.lock_days.map_or(-1, i64::from);
        let most = rules.failed_logins;
        format!(
            "\"Password_locking\": {{\"failed_login_attempts\": {most}, \"password_lock_time_days\": {days}}}"
        )
    });
    let retained = account.retained_credential.as_ref();
    let retained =
        retained.map(|it| format!("\"additional_password\": {}", serde_json::json!(it.auth_string())));
    let all: Vec<String> = metadata.into_iter().chain(locking).chain(retained).collect();
    if all.is_empty() { Value::Null } else { text(format!("{{{}}}", all.join(", "))) }
}

/// Returns the columns of `mysql.user` other than user and host.
fn user_cells(account: &Account) -> Vec<(&'static str, Value)> {
    let server = account.grants.iter().find(|grant| grant.on == GrantLevel::Server);
    let mut cells = privilege_cells(server.map_or(Privileges::NONE, |grant| grant.privileges));
    let rules = &account.policy;
    let limits = [
        ("max_questions", rules.questions),
        ("max_updates", rules.updates),
        ("max_connections", rules.connections),
        ("max_user_connections", rules.user_connections),
    ];
    cells.extend(limits.map(|(limit, most)| (limit, Value::Int(most.into()))));
    let changed = account.password_changed;
    cells.push((
        "password_last_changed",
        if changed > 0 { datetime_from_seconds(changed) } else { Value::Null },
    ));
    cells.push(("password_lifetime", rules.password_days.map(i64::from).into()));
    cells.extend(["ssl_cipher", "x509_issuer", "x509_subject"].map(|column| (column, text(""))));
    cells.extend([
        ("ssl_type", text(if account.requires_tls { "ANY" } else { "" })),
        ("plugin", text(account.credential.plugin())),
        ("authentication_string", text(account.credential.auth_string())),
        ("password_expired", y_or_n_cell(account.expired)),
        ("account_locked", y_or_n_cell(account.locked)),
        ("User_attributes", user_attributes_cell(account)),
    ]);
    cells
}

pub(super) fn role_rows(account: &Account, default: bool) -> Vec<Vec<Value>> {
    let AccountName { user, host } = &account.name;
    if default {
        let row = |role: &AccountName| vec![text(host), text(user), text(&role.host), text(&role.user)];
        return account.default_roles.iter().map(row).collect();
    }
    let row = |(role, admin): &(AccountName, bool)| {
        vec![text(&role.host), text(&role.user), text(host), text(user), y_or_n_cell(*admin)]
    };
    account.roles.iter().map(row).collect()
}
