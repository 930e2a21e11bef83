//! Keeps the accounts of `spec.users` up to date, and locks the accounts that were removed from it.
//!
//! A journal table lists the managed accounts, each with a hash of its spec and of the account as it was
//! left. While both are unchanged, nothing is written. The hash covers the version of the password's Secret,
//! not the password.

use crds::setup::UserSpec;
use mysql::Conn;
use node_error_codes::{
    ER_CANNOT_USER, ER_NONEXISTING_GRANT, ER_NONEXISTING_PROC_GRANT, ER_NONEXISTING_TABLE_GRANT,
};

use super::definers;
use super::grants::Grants;
use super::sql::{self, SqlError, digest, execute, query, query_bytes, quote_text};

const JOURNAL: &str = "borealis_operator.users";
const JOURNAL_COLUMNS: &str =
    "name VARCHAR(32), host VARCHAR(255), digest CHAR(64) NOT NULL, PRIMARY KEY (name, host)";
/// The accounts whose privileges come from `grants`, and must be revoked when that field is removed.
const GRANTS_JOURNAL: &str = "borealis_operator.managed_grants";
const GRANTS_JOURNAL_COLUMNS: &str = "name VARCHAR(32), host VARCHAR(255), PRIMARY KEY (name, host)";

/// A user's password. It has no `Debug`, so that it cannot be logged.
pub struct Password {
    pub text: String,
    /// Identifies the version of the Secret.
    pub version: String,
}

#[derive(Debug, thiserror::Error)]
pub enum UserError {
    #[error(transparent)]
    Account(#[from] SqlError),
    /// The account exists and has its password.
    #[error("{statement}: {error}")]
    Grant { statement: String, error: SqlError },
}

/// Locks the managed accounts that `users` no longer lists, and stops managing them. Returns the name, host
/// and hash of the other managed accounts.
pub fn lock_removed(
    connection: &mut Conn,
    users: &[UserSpec],
    administrator: &str,
) -> Result<Vec<[String; 3]>, SqlError> {
    sql::ensure_journal_table(connection, JOURNAL, JOURNAL_COLUMNS)?;
    sql::ensure_journal_table(connection, GRANTS_JOURNAL, GRANTS_JOURNAL_COLUMNS)?;
    let managed = query(connection, &format!("SELECT name, host, digest FROM {JOURNAL}"))?;
    let is_listed =
        |[name, host, _]: &[String; 3]| users.iter().any(|user| user.name == *name && user.host == *host);
    let (listed, removed): (Vec<_>, Vec<_>) = managed.into_iter().partition(is_listed);
    for [name, host, _] in removed {
        let (is_administrator, name, host) = (name == administrator, quote_text(&name), quote_text(&host));
        if !is_administrator {
            execute(connection, &format!("ALTER USER IF EXISTS {name}@{host} ACCOUNT LOCK"))?;
        }
        execute(connection, &format!("DELETE FROM {JOURNAL} WHERE name = {name} AND host = {host}"))?;
    }
    Ok(listed)
}

/// Creates or updates an account. `managed` is the result of [`lock_removed`].
pub fn apply(
    connection: &mut Conn,
    user: &UserSpec,
    password: &Password,
    managed: &[[String; 3]],
) -> Result<(), UserError> {
    let (name, host) = (quote_text(&user.name), quote_text(&user.host));
    let account = format!("{name}@{host}");
    let grants_entry = format!("{GRANTS_JOURNAL} WHERE name = {name} AND host = {host}");
    let had_grants = !query::<1>(connection, &format!("SELECT 1 FROM {grants_entry}"))?.is_empty();
    if user.grants.is_some() && !had_grants {
        execute(connection, &format!("REPLACE INTO {GRANTS_JOURNAL} VALUES ({name}, {host})"))?;
    }
    let current = account_digest(connection, &account, user, password)?;
    if managed.iter().any(|[_, _, recorded]| Some(recorded) == current.as_ref()) {
        return Ok(());
    }
    let record = |digest: &str| format!("REPLACE INTO {JOURNAL} VALUES ({name}, {host}, '{digest}')");
    // Record the account first, so that it is locked on removal even if this function is interrupted.
    execute(connection, &record(""))?;
    let is_new = current.is_none() || definers::drop_placeholder(connection, &account)?;
    let (verb, tls) =
        (if is_new { "CREATE" } else { "ALTER" }, if user.require_tls { "SSL" } else { "NONE" });
    let login = format!(
        "{verb} USER {account} IDENTIFIED BY {} REQUIRE {tls} ACCOUNT UNLOCK",
        quote_text(&password.text)
    );
    execute(connection, &login).map_err(SqlError::redacted)?;
    if let Some(grants) = &user.grants {
        apply_grants(connection, &account, &Grants::from_spec(grants))?;
    } else if had_grants {
        apply_grants(connection, &account, &Grants::default())?;
        execute(connection, &format!("DELETE FROM {grants_entry}"))?;
    }
    let applied = account_digest(connection, &account, user, password)?;
    Ok(execute(connection, &record(&applied.unwrap_or_default()))?)
}

fn apply_grants(connection: &mut Conn, account: &str, desired: &Grants) -> Result<(), UserError> {
    // One grant that fails, such as on a table that does not exist yet, must not hold back the others.
    let mut failure = None;
    let lines = query(connection, &format!("SHOW GRANTS FOR {account}"))?;
    for statement in Grants::parse(lines.iter().map(|[line]| line.as_str())).changes_to(desired, account) {
        match execute(connection, &statement) {
            // An earlier REVOKE has already removed the privilege.
            Ok(())
            | Err(SqlError::Server {
                code: ER_NONEXISTING_GRANT | ER_NONEXISTING_TABLE_GRANT | ER_NONEXISTING_PROC_GRANT,
                ..
            }) => {}
            Err(error) if error.is_transient() => return Err(error.into()),
            Err(error) => _ = failure.get_or_insert(UserError::Grant { statement, error }),
        }
    }
    failure.map_or(Ok(()), Err)
}

/// Returns a hash of the account and its spec, or `None` if the account does not exist.
fn account_digest(
    connection: &mut Conn,
    account: &str,
    user: &UserSpec,
    password: &Password,
) -> Result<Option<String>, SqlError> {
    let definition = match query_bytes(connection, &format!("SHOW CREATE USER {account}")) {
        Err(SqlError::Server { code: ER_CANNOT_USER, .. }) => return Ok(None),
        definition => definition?,
    };
    let grants = match user.grants {
        Some(_) => query_bytes(connection, &format!("SHOW GRANTS FOR {account}"))?,
        None => Vec::new(),
    };
    let spec = serde_json::to_vec(user).expect("a spec serializes to JSON");
    Ok(Some(digest(&[&spec, password.version.as_bytes(), &definition, &grants])))
}
