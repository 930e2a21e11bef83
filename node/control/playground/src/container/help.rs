//! The output of `mysqld --version`, `--help` and `--print-defaults`.

use std::collections::BTreeMap;

use super::options::RawOptions;

/// Returns the value of each server variable with the given parameters, or an error message.
pub(super) type VariableLister = fn(&BTreeMap<String, String>) -> Result<BTreeMap<String, String>, String>;

const USAGE: &str = "\
Starts a Borealis cluster in place of a MySQL server.

Usage: mysqld [OPTIONS]

  --defaults-file=FILE        Read only this option file.
  --defaults-extra-file=FILE  Read this option file after the default ones.
  --no-defaults               Read no option file.
  --print-defaults            Print the options from the option files and exit.
  --validate-config           Check the options and exit.
  --initialize[-insecure]     Create the data directory and root@localhost, and exit.
  --init-file=FILE            Run this SQL file at every start.
  --verbose --help            Also list the server variables, each of which is an option.
  --version                   Print the version and exit.";

/// Returns the text that the command line asks for, or `None` if it asks for none.
pub(super) fn requested_text(
    command_line: &RawOptions,
    file_options: &RawOptions,
    variables: &BTreeMap<String, String>,
) -> Option<String> {
    let version = format!(
        "/usr/sbin/mysqld  Ver {} for Linux on {} (Borealis {})",
        variables.get("version").map_or("", String::as_str),
        std::env::consts::ARCH,
        env!("CARGO_PKG_VERSION")
    );
    if command_line.contains("print_defaults") {
        Some(format!("mysqld would have been started with the following arguments:\n{file_options}"))
    } else if command_line.contains("help") && command_line.contains("verbose") {
        // Scripts search this table for lines such as `datadir /var/lib/mysql`.
        let rows = variables.iter().map(|(name, value)| format!("{:<60} {value}", name.replace('_', "-")));
        let table = rows.collect::<Vec<_>>().join("\n");
        Some(format!("{version}\n{USAGE}\n\nVariables and their values after reading options:\n{table}"))
    } else if command_line.contains("help") {
        Some(format!("{version}\n{USAGE}"))
    } else {
        command_line.contains("version").then_some(version)
    }
}
