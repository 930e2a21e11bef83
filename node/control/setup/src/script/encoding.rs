//! Turns the bytes of a script into text.

use std::fmt::Write;

use super::ParseError;
use super::splitter::{Splitter, Token};

/// The server is not known yet, so the comments of every supported version count as statements.
const LATEST_SERVER_VERSION: u32 = 80_499;

const OTHER_FORMATS: [(&[u8], &str); 3] = [
    (b"\x1f\x8b", "the file is compressed with gzip: decompress it"),
    (b"\xff\xfe", "the file is in UTF-16: save it as UTF-8"),
    (b"\xfe\xff", "the file is in UTF-16: save it as UTF-8"),
];
const NOT_UTF8: &str = "this text is not UTF-8: if the file is in Windows-1252 or Latin-1, save it as UTF-8";
const AMBIGUOUS_BACKSLASH: &str = "a string that is not UTF-8 cannot have a backslash in the SQL mode NO_BACKSLASH_ESCAPES: write it as X'...'";

/// Returns the text of a script. A string that is not UTF-8, such as a binary value in a dump, becomes a hexadecimal
/// literal, because the client library sends only text.
pub fn decode_script(bytes: Vec<u8>) -> Result<String, ParseError> {
    let bytes = match String::from_utf8(bytes) {
        Ok(text) => return Ok(text),
        Err(error) => error.into_bytes(),
    };
    if let Some((_, problem)) = OTHER_FORMATS.iter().find(|(start, _)| bytes.starts_with(start)) {
        return Err(ParseError { line: 1, problem });
    }
    // Every byte keeps its offset.
    let mut masked = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        masked.push_str(chunk.valid());
        masked.extend(chunk.invalid().iter().map(|_| '?'));
    }
    let (mut text, mut copied) = (String::new(), 0);
    let mut splitter = Splitter::new(masked.trim_start_matches('\u{feff}'), LATEST_SERVER_VERSION);
    let mut has_escapes = true;
    while let Some(statement) = splitter.next_statement()? {
        has_escapes = backslash_escapes_after(&statement.tokens).unwrap_or(has_escapes);
        for token in statement.tokens {
            let start = token.text.as_ptr().addr() - masked.as_ptr().addr();
            let original = &bytes[start..start + token.text.len()];
            if original == token.text.as_bytes() {
                continue;
            }
            let error = |problem| ParseError { line: 1 + masked[..start].matches('\n').count(), problem };
            let [b'\'', content @ .., b'\''] = original else { return Err(error(NOT_UTF8)) };
            if !has_escapes && content.contains(&b'\\') {
                return Err(error(AMBIGUOUS_BACKSLASH));
            }
            text.push_str(&masked[copied..start]);
            text.push_str(" X'");
            unescape(content).iter().for_each(|byte| _ = write!(text, "{byte:02X}"));
            text.push('\'');
            // The later statements keep their line numbers.
            text.extend(token.text.matches('\n'));
            copied = start + original.len();
        }
    }
    Ok(text + &masked[copied..])
}

/// For a statement that sets `sql_mode`, returns false if it names the mode `NO_BACKSLASH_ESCAPES`.
fn backslash_escapes_after(statement: &[Token<'_>]) -> Option<bool> {
    let is_assignment = |pair: &[Token<'_>]| {
        pair[0].name().rsplit(['@', '.']).next() == Some("sql_mode") && pair[1].is_any(&["=", ":="])
    };
    let names_mode = |token: &Token<'_>| token.name().split(',').any(|mode| mode == "no_backslash_escapes");
    (statement.first()?.is("SET") && statement.windows(2).any(is_assignment))
        .then(|| !statement.iter().any(names_mode))
}

/// Returns the value of a string literal without its quotes.
fn unescape(mut rest: &[u8]) -> Vec<u8> {
    let mut value = Vec::with_capacity(rest.len());
    loop {
        let (byte, length) = match rest {
            [] => return value,
            [b'\\', b'%' | b'_', ..] => (b'\\', 1),
            [b'\\', b'0', ..] => (0, 2),
            [b'\\', b'b', ..] => (8, 2),
            [b'\\', b'n', ..] | [b'\r', b'\n', ..] => (b'\n', 2),
            [b'\\', b'r', ..] => (b'\r', 2),
            [b'\\', b't', ..] => (b'\t', 2),
            [b'\\', b'Z', ..] => (26, 2),
            [b'\\' | b'\'', escaped, ..] => (*escaped, 2),
            [byte, ..] => (*byte, 1),
        };
        value.push(byte);
        rest = &rest[length..];
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decode(bytes: &[u8]) -> Result<String, String> {
        decode_script(bytes.to_vec()).map_err(|error| error.to_string())
    }

    #[test]
    fn binary_strings_become_hexadecimal() {
        let script = b"-- caf\xe9's\nINSERT INTO t VALUES ('\xc3\xa9', _binary '\x9c\\0\\'''\\\\;\r\n');";
        let expected = "-- caf?'s\nINSERT INTO t VALUES ('é', _binary  X'9C0027275C3B0A'\n);";
        assert_eq!(decode(script).as_deref(), Ok(expected));
    }

    #[test]
    fn backslash_in_a_binary_string_is_refused_while_it_is_no_escape() {
        for mode in
            ["SET sql_mode='NO_BACKSLASH_ESCAPES';", "SET @@SESSION.sql_mode = 'ANSI,no_backslash_escapes';"]
        {
            let script = |rest: &[u8]| decode(&[mode.as_bytes(), rest].concat());
            assert_eq!(script(b"\nDO '\xff\\n'"), Err(format!("line 2: {AMBIGUOUS_BACKSLASH}")));
            assert!(script(b"DO '\xff'").is_ok_and(|text| text.ends_with("X'FF'")));
            // A dump restores the mode after each stored program.
            let restored = script(b"/*!50003 SET sql_mode = @saved_sql_mode */; DO '\xff\\n'");
            assert!(restored.is_ok_and(|text| text.ends_with("X'FF0A'")));
        }
    }

    #[test]
    fn other_encodings_are_named() {
        for (bytes, expected) in [
            (&b"\x1f\x8b\x08"[..], "line 1: the file is compressed with gzip"),
            (b"\xff\xfeD\0O\0", "line 1: the file is in UTF-16"),
            (b"DO 1;\nCREATE TABLE `caf\xe9` (a INT)", "line 2: this text is not UTF-8"),
        ] {
            assert!(decode(bytes).is_err_and(|error| error.starts_with(expected)), "{expected}");
        }
    }
}
