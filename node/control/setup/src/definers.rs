//! Placeholder accounts for the definers of imported views and stored programs, which cannot run without them.
//!
//! A placeholder accepts no login. A declared user or a script's `CREATE USER` replaces it, and does not inherit
//! its privileges.

use mysql::Conn;
use node_error_codes::ER_CANNOT_USER;

use super::sql::{SqlError, execute, query_bytes, quote_name, quote_text};

/// Identifies a placeholder. It is the text `borealis-placeholder` in hexadecimal, so no known password has this hash.
const PASSWORD_HASH: &str = "*626F7265616C69732D706C616365686F6C646572";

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
    let login = format!("IDENTIFIED WITH mysql_native_password AS '{PASSWORD_HASH}' ACCOUNT LOCK");
    match execute(connection, &format!("CREATE USER {account} {login}")) {
        Err(SqlError::Server { code: ER_CANNOT_USER, .. }) => return Ok(false),
        created => created?,
    }
    for database in databases {
        let database = quote_name(&database.replace('_', "\\_"));
        execute(connection, &format!("GRANT ALL ON {database}.* TO {account}"))?;
    }
    Ok(true)
}

/// Drops the account if it is a placeholder, and returns whether it was. `account` is SQL text.
pub fn drop_placeholder(connection: &mut Conn, account: &str) -> Result<bool, SqlError> {
    match query_bytes(connection, &format!("SHOW CREATE USER {account}")) {
        Ok(definition) if String::from_utf8_lossy(&definition).contains(PASSWORD_HASH) => {
            execute(connection, &format!("DROP USER {account}")).map(|()| true)
        }
        Err(error) if error.is_transient() => Err(error),
        // The account does not exist, or its name is invalid, which the caller's CREATE USER reports.
        Ok(_) | Err(_) => Ok(false),
    }
}
