//! Validation and comparison of identifiers.

use node_error_codes::ER_TOO_LONG_IDENT;
use node_sql_types::error::{SqlError, SqlResult};

/// Rejects an identifier that is too long, is empty or ends in a space. `make_error` builds the error for the
/// last two cases.
pub fn check_name<'n>(name: &'n str, make_error: fn(&'n str) -> SqlError) -> SqlResult<()> {
    if name.is_empty() || name.ends_with(' ') { Err(make_error(name)) } else { check_identifier_length(name) }
}

/// Fails with 1103 if the table name is invalid.
pub fn check_table_name(name: &str) -> SqlResult<()> {
    check_name(name, SqlError::wrong_table_name)
}

/// Fails with 1102 if the database name is invalid.
pub fn check_database_name(name: &str) -> SqlResult<()> {
    check_name(name, SqlError::wrong_db_name)
}

/// Converts `information_schema` and `performance_schema` to lower case. Other database names are
/// case-sensitive.
pub fn canonical_database(name: &str) -> String {
    for system_database in ["information_schema", "performance_schema"] {
        if name.eq_ignore_ascii_case(system_database) {
            return system_database.to_owned();
        }
    }
    name.to_owned()
}

pub fn contains_ignore_case(name: &str, names: &[impl AsRef<str>]) -> bool {
    names.iter().any(|other| other.as_ref().eq_ignore_ascii_case(name))
}

/// Fails with error 1059 if an identifier is longer than 64 characters.
pub fn check_identifier_length(name: &str) -> SqlResult<()> {
    match name.chars().count() > 64 {
        true => Err(SqlError::new(ER_TOO_LONG_IDENT, format!("Identifier name '{name}' is too long"))),
        false => Ok(()),
    }
}
