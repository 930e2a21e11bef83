//! Formats identifiers, strings and bytes as SQL text.

pub fn quote_identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// Formats a string literal on one line, because tools read definitions line by line.
pub fn quote_string(value: &str) -> String {
    let mut sql = String::with_capacity(value.len() + 2);
    sql.push('\'');
    for ch in value.chars() {
        match ch {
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

pub fn upper_hex(bytes: &[u8]) -> String {
    hex(bytes, b"0123456789ABCDEF")
}

pub fn lower_hex(bytes: &[u8]) -> String {
    hex(bytes, b"0123456789abcdef")
}

fn hex(bytes: &[u8], digits: &[u8; 16]) -> String {
    let nibbles = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    nibbles.map(|nibble| char::from(digits[usize::from(nibble)])).collect()
}

/// Interprets up to 8 bytes as a big-endian number, as for a hexadecimal literal.
pub fn u64_from_be_bytes(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0, |all, byte| (all << 8) | u64::from(*byte))
}
