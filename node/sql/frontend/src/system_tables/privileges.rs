//! The privileges required to read each system table, loaded from `privileges.txt`.

use std::collections::HashMap;

use node_sql_types::accounts::Privileges;

/// The privileges required to read one system table.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SystemTableReadPrivileges {
    /// Whether the table can be read without SELECT.
    pub(crate) public: bool,
    /// A global privilege that is also required.
    pub(crate) global: Privileges,
    /// Whether SELECT on `performance_schema` is required.
    pub(crate) needs_performance_schema: bool,
    /// Whether EXECUTE on `sys` is required.
    pub(crate) needs_sys_execute: bool,
}

/// Parses `privileges.txt` into a map keyed by database and table.
pub(super) fn load_read_privileges() -> HashMap<(&'static str, &'static str), SystemTableReadPrivileges> {
    let lines =
        include_str!("privileges.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let declaration = |line: &'static str| {
        let (name, words) = line
            .split_once(' ')
            .expect("each line of privileges.txt should have a table name followed by its requirements");
        let mut required = SystemTableReadPrivileges::default();
        for word in words.split_whitespace() {
            match word {
                "public" => required.public = true,
                "select" => {}
                "instruments" => required.needs_performance_schema = true,
                "functions" => required.needs_sys_execute = true,
                name => {
                    required.global = Privileges::by_name(name)
                        .expect("privileges.txt should contain only known privilege names")
                }
            }
        }
        (
            name.split_once('.').expect("table names in privileges.txt should have the form database.table"),
            required,
        )
    };
    lines.map(declaration).collect()
}
