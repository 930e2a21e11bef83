//! Names, texts and bytes as SQL writes them.

use std::fmt::Write as _;

pub fn quoted(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// A literal on one line: tools read definitions line by line.
pub fn text(value: &str) -> String {
    let mut sql = String::with_capacity(value.len() + 2);
    sql.push('\'');
    for letter in value.chars() {
        match letter {
            '\\' => sql.push_str("\\\\"),
            '\'' => sql.push_str("''"),
            '\0' => sql.push_str("\\0"),
            '\n' => sql.push_str("\\n"),
            '\r' => sql.push_str("\\r"),
            other => sql.push(other),
        }
    }
    sql.push('\'');
    sql
}

pub fn hex_text(bytes: &[u8]) -> String {
    let mut all = String::with_capacity(bytes.len() * 2);
    for byte in bytes {
        let _ = write!(all, "{byte:02X}");
    }
    all
}

pub fn lower_hex(bytes: &[u8]) -> String {
    hex_text(bytes).to_ascii_lowercase()
}
