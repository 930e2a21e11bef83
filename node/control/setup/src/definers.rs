//! Placeholder accounts for the definers of views and stored programs from an import or a script, which cannot run
//! without them.
//!
//! A placeholder accepts no login. A declared user or a script's `CREATE USER` replaces it, and does not inherit
//! its privileges.

use mysql::Conn;
use node_api::PLACEHOLDER_PASSWORD_HASH;
use node_error_codes::ER_CANNOT_USER;

use super::sql::{SqlError, execute, query_bytes, quote_name, quote_text};

fn password_hash() -> String {
    PLACEHOLDER_PASSWORD_HASH.iter().fold("*".to_owned(), |text, byte| format!("{text}{byte:02X}"))
}

fn login_clause() -> String {
    format!("IDENTIFIED WITH mysql_native_password AS '{}'", password_hash())
}

/// Keeps an account, if it exists, only as a definer. Its clients then log in as another account that matches them,
/// until it gets a password again.
pub fn convert_to_placeholder(connection: &mut Conn, account: &str) -> Result<(), SqlError> {
    execute(connection, &format!("ALTER USER IF EXISTS {account} {}", login_clause()))
}

/// Creates a placeholder with all privileges on `databases`, unless the account exists. Returns whether it did.
/// `definer` is `user@host`, without quotes.
pub fn create_placeholder(
    connection: &mut Conn,
    definer: &str,
    databases: &[String],
) -> Result<bool, SqlError> {
    let (user, host) =
        definer.rsplit_once('@').ok_or(SqlError::UnexpectedResult("a definer without a host"))?;
    let account = format!("{}@{}", quote_text(user), quote_text(host));
    // An earlier attempt may have imported other databases.
    drop_placeholder(connection, &account)?;
    let is_new = create_account(connection, &account)?;
    if is_new {
        grant_databases(connection, &account, databases)?;
    }
    Ok(is_new)
}

/// Creates a placeholder without privileges, unless the account exists. Returns whether it did.
pub(crate) fn create_account(connection: &mut Conn, account: &str) -> Result<bool, SqlError> {
    match execute(connection, &format!("CREATE USER {account} {} ACCOUNT LOCK", login_clause())) {
        Err(SqlError::Server { code: ER_CANNOT_USER, .. }) => Ok(false),
        created => created.map(|()| true),
    }
}

pub(crate) fn grant_databases(
    connection: &mut Conn,
    account: &str,
    databases: &[String],
) -> Result<(), SqlError> {
    databases.iter().try_for_each(|database| {
        let database = quote_name(&database.replace('_', "\\_"));
        execute(connection, &format!("GRANT ALL ON {database}.* TO {account}"))
    })
}

/// Returns the databases other than the server's and the operator's own.
pub fn user_databases(connection: &mut Conn) -> Result<Vec<String>, SqlError> {
    let own = ["information_schema", "mysql", "performance_schema", "sys", crds::setup::JOURNAL_DATABASE];
    let all = query_bytes(connection, "SHOW DATABASES")?;
    Ok(String::from_utf8_lossy(&all).lines().filter(|name| !own.contains(name)).map(str::to_owned).collect())
}

pub(crate) fn is_placeholder(connection: &mut Conn, account: &str) -> Result<bool, SqlError> {
    match query_bytes(connection, &format!("SHOW CREATE USER {account}")) {
        Ok(definition) => Ok(String::from_utf8_lossy(&definition).contains(&password_hash())),
        Err(error) if error.is_transient() => Err(error),
        // The account does not exist, or its name is invalid, which the caller's statement reports.
        Err(_) => Ok(false),
    }
}

/// Drops the account if it is a placeholder, and returns whether it was. `account` is SQL text.
pub fn drop_placeholder(connection: &mut Conn, account: &str) -> Result<bool, SqlError> {
    let is_placeholder = is_placeholder(connection, account)?;
    if is_placeholder {
        execute(connection, &format!("DROP USER {account}"))?;
    }
    Ok(is_placeholder)
}
