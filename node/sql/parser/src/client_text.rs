//! Decodes the statements that a client sends in its character set.
//!
//! A string literal can hold binary data, which must reach a column unchanged although it is not valid text.

use std::borrow::Cow;
use std::iter;

use node_sql_types::charset::Charset;
use node_sql_types::sql_mode::SqlMode;

use crate::lexer::{TokenKind, decode_statement, tokenize};

/// Converts a statement from the client's character set, which is `None` for UTF-8.
pub fn decode_client_text(sql: &[u8], charset: Option<Charset>, mode: SqlMode) -> Cow<'_, str> {
    let Some(charset) = charset else { return decode_statement(sql) };
    let text = charset.decode(sql);
    let may_be_binary = text.contains(char::REPLACEMENT_CHARACTER) || text.contains("_binary");
    if !may_be_binary || charset.encode(&text) == sql {
        return text;
    }
    decode_with_binary_literals(sql, charset, mode).map_or(text, Cow::Owned)
}

/// Splits bytes as MySQL's lexer does, for which a backslash can be the second byte of a character.
fn characters(mut bytes: &[u8], charset: Charset, has_escapes: bool) -> impl Iterator<Item = &[u8]> {
    let name =
        ["gbk", "gb18030", "sjis", "big5"].into_iter().find(|name| Charset::by_name(name) == Some(charset));
    iter::from_fn(move || {
        let length = match (name.unwrap_or_default(), bytes) {
            ("gbk" | "gb18030", [0x81..=0xfe, 0x40..=0x7e | 0x80..=0xfe, ..])
            | ("sjis", [0x81..=0x9f | 0xe0..=0xfc, 0x40..=0x7e | 0x80..=0xfc, ..])
            | ("big5", [0xa1..=0xf9, 0x40..=0x7e | 0xa1..=0xfe, ..]) => 2,
            // A backslash escapes one byte.
            (_, [b'\\', _, ..]) if has_escapes => 2,
            _ => 1,
        };
        bytes.split_off(..length)
    })
}

/// Decodes a statement, but keeps the bytes of each literal that decoding would change.
fn decode_with_binary_literals(sql: &[u8], charset: Charset, mode: SqlMode) -> Option<String> {
    let has_escapes = !mode.contains(SqlMode::NO_BACKSLASH_ESCAPES);
    // The same statement in ASCII, with the same offsets.
    let mut masked = String::with_capacity(sql.len());
    for character in characters(sql, charset, has_escapes) {
        let is_ascii = character[0].is_ascii();
        masked.extend(
            character.iter().map(|byte| if is_ascii && byte.is_ascii() { char::from(*byte) } else { 'z' }),
        );
    }
    let (mut text, mut copied, mut is_introduced) = (String::new(), 0, false);
    for token in tokenize(&masked, mode).ok()? {
        let literal = &sql[token.start..token.end];
        let decoded = charset.decode(literal);
        let is_changed = decoded.contains(char::REPLACEMENT_CHARACTER)
            || is_introduced && charset.encode(&decoded) != literal;
        if matches!(token.tok, TokenKind::Str(_)) && is_changed {
            text.push_str(&charset.decode(&sql[copied..token.start]));
            for character in characters(literal, charset, has_escapes) {
                character.chunks(1).for_each(|byte| text.push_str(&decode_statement(byte)));
                if has_escapes && matches!(character, [0x80..=0xff, b'\\']) {
                    text.push('\\');
                }
            }
            copied = token.end;
        }
        is_introduced = matches!(token.tok, TokenKind::Introducer(_));
    }
    Some(text + &charset.decode(&sql[copied..]))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lexer::unescape_invalid_utf8;

    /// Returns the bytes of each binary literal, and the UTF-8 of the others.
    fn literals(sql: &[u8], charset: &str, mode: SqlMode) -> Vec<Vec<u8>> {
        let text = decode_client_text(sql, Charset::by_name(charset), mode);
        let value = |kind| match kind {
            TokenKind::Str(text) => Some(unescape_invalid_utf8(&text).unwrap_or_else(|| text.into_bytes())),
            _ => None,
        };
        tokenize(&text, mode).expect("valid").into_iter().filter_map(|token| value(token.tok)).collect()
    }

    #[test]
    fn binary_literals_keep_their_bytes() {
        let mode = SqlMode::default();
        assert_eq!(
            literals(b"SELECT '\xd6\xd0', _binary'\xd6\xd0\xff\\0\x81\x5c\\'\\\x81', '\x81'", "gbk", mode),
            ["中".as_bytes(), b"\xd6\xd0\xff\0\x81\x5c'\x81", b"\x81"]
        );
        // These two bytes are valid, but their character has another encoding too.
        assert_eq!(
            literals(b"SELECT _binary'\xed\x40', '\x95\x5c'", "cp932", mode),
            [b"\xed\x40", "表".as_bytes()]
        );
        assert_eq!(
            literals(b"SELECT '\xff\x95\x5c\\'", "sjis", SqlMode::NO_BACKSLASH_ESCAPES),
            [b"\xff\x95\x5c\\"]
        );
    }
}
