//! What reading a system table requires: `privileges.txt` declares it for each one.

use std::collections::HashMap;

use node_sql_catalog::accounts::Privileges;

/// What reading a system table requires.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Requirement {
    /// It needs no SELECT.
    pub(crate) public: bool,
    /// A global privilege that it needs.
    pub(crate) global: Privileges,
    /// It needs SELECT on `performance_schema`.
    pub(crate) instruments: bool,
    /// It needs EXECUTE on `sys`.
    pub(crate) functions: bool,
}

/// The requirements by database and table.
pub(super) fn declared() -> HashMap<(&'static str, &'static str), Requirement> {
    let lines =
        include_str!("privileges.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let declaration = |line: &'static str| {
        let (name, words) = line.split_once(' ').expect("a table and its requirements");
        let mut required = Requirement::default();
        for word in words.split_whitespace() {
            match word {
                "public" => required.public = true,
                "select" => {}
                "instruments" => required.instruments = true,
                "functions" => required.functions = true,
                name => required.global = Privileges::by_name(name).expect("the name of a privilege"),
            }
        }
        (name.split_once('.').expect("a database and a table"), required)
    };
    lines.map(declaration).collect()
}
