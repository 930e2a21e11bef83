//! Turns the bytes of a script into text.

use std::collections::HashMap;
use std::fmt::Write;

use super::ParseError;
use super::splitter::{Splitter, Token, TokenKind};

/// The server is not known yet, so the comments of every supported version count as statements.
const LATEST_SERVER_VERSION: u32 = 80_499;

const OTHER_FORMATS: [(&[u8], &str); 3] = [
    (b"\x1f\x8b", "the file is compressed with gzip: decompress it"),
    (b"\xff\xfe", "the file is in UTF-16: save it as UTF-8"),
    (b"\xfe\xff", "the file is in UTF-16: save it as UTF-8"),
];
const NOT_UTF8: &str = "this text is not UTF-8: if the file is in Windows-1252 or Latin-1, save it as UTF-8";
const UNKNOWN_CHARSET: &str = "this text is not UTF-8, and its character set is unknown or has multibyte characters: save the file as UTF-8";
/// In these character sets, the second byte of a character can look like a backslash.
const AMBIGUOUS_CHARSETS: [&str; 5] = ["big5", "cp932", "gb18030", "gbk", "sjis"];
const CLIENT_CHARSET: &str = "character_set_client";

/// A script as text.
#[derive(Debug, Default)]
pub(crate) struct DecodedScript {
    pub(crate) text: String,
    /// The first lines of the statements in which a backslash has been decoded as the start of an escape sequence.
    pub(crate) unescaped_lines: Vec<usize>,
}

/// Returns the text of a script. A string that is not UTF-8, such as a binary value in a dump, becomes a hexadecimal
/// literal, because the client library sends only text.
pub(crate) fn decode_script(bytes: Vec<u8>) -> Result<DecodedScript, ParseError> {
    let bytes = match String::from_utf8(bytes) {
        Ok(text) => return Ok(DecodedScript { text, unescaped_lines: Vec::new() }),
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
    let (mut text, mut unescaped_lines, mut copied) = (String::new(), Vec::new(), 0);
    let mut splitter = Splitter::new(masked.trim_start_matches('\u{feff}'), LATEST_SERVER_VERSION);
    let mut charsets = CharsetVariables::new();
    while let Some(statement) = splitter.next_statement()? {
        for (at, token) in statement.tokens.iter().enumerate() {
            let start = token.text.as_ptr().addr() - masked.as_ptr().addr();
            let original = &bytes[start..start + token.text.len()];
            if original == token.text.as_bytes() {
                continue;
            }
            let error = |problem| ParseError { line: 1 + masked[..start].matches('\n').count(), problem };
            let [quote @ (b'\'' | b'"'), content @ .., _] = original else { return Err(error(NOT_UTF8)) };
            if content.contains(&b'\\') && unescaped_lines.last() != Some(&statement.line) {
                unescaped_lines.push(statement.line);
            }
            text.push_str(&masked[copied..start]);
            if !statement.tokens[..at].last().is_some_and(|previous| previous.text.starts_with('_')) {
                text.push_str(&charsets.introducer().ok_or_else(|| error(UNKNOWN_CHARSET))?);
            }
            text.push_str(" X'");
            unescape(content, *quote).iter().for_each(|byte| _ = write!(text, "{byte:02X}"));
            text.push('\'');
            // The later statements keep their line numbers.
            text.extend(token.text.matches('\n'));
            copied = start + original.len();
        }
        charsets.observe(&statement.tokens);
    }
    Ok(DecodedScript { text: text + &masked[copied..], unescaped_lines })
}

/// The known values of `character_set_client`, and of the user variables in which a dump saves it.
struct CharsetVariables(HashMap<String, String>);

impl CharsetVariables {
    fn new() -> Self {
        Self(HashMap::from([(CLIENT_CHARSET.to_owned(), "utf8mb4".to_owned())]))
    }

    fn observe(&mut self, statement: &[Token<'_>]) {
        let variable = |token: &Token<'_>| match token.kind {
            TokenKind::SystemVariable => {
                token.name().rsplit(['@', '.']).next().unwrap_or_default().to_owned()
            }
            _ => token.name(),
        };
        let Some((_, list)) = statement.split_first().filter(|(first, _)| first.is("SET")) else { return };
        for assignment in list.split(|token| token.is(",")) {
            let (name, value) = match assignment {
                [word, value, ..] if word.is_any(&["NAMES", "CHARSET"]) => {
                    (CLIENT_CHARSET.to_owned(), Some(value))
                }
                [_, set, value] if set.is("SET") => (CLIENT_CHARSET.to_owned(), Some(value)),
                _ => match assignment.iter().position(|token| token.is_any(&["=", ":="])) {
                    Some(at @ 1..) => (
                        variable(&assignment[at - 1]),
                        assignment.last().filter(|_| assignment.len() == at + 2),
                    ),
                    _ => continue,
                },
            };
            let value = value.filter(|value| !value.is("DEFAULT")).and_then(|value| match value.kind {
                TokenKind::UserVariable | TokenKind::SystemVariable => self.0.get(&variable(value)).cloned(),
                _ => Some(value.name()),
            });
            match value {
                Some(value) => self.0.insert(name, value),
                None => self.0.remove(&name),
            };
        }
    }

    /// Returns what makes a hexadecimal literal a string of the client's character set, if that is possible.
    fn introducer(&self) -> Option<String> {
        match self.0.get(CLIENT_CHARSET)?.as_str() {
            "utf8" | "utf8mb3" | "utf8mb4" | "binary" => Some(String::new()),
            name if AMBIGUOUS_CHARSETS.contains(&name) => None,
            name => name.starts_with(|first: char| first.is_ascii_alphabetic()).then(|| format!(" _{name}")),
        }
    }
}

/// Returns the value of a string literal without its quotes.
fn unescape(mut rest: &[u8], quote: u8) -> Vec<u8> {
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
            [first, escaped, ..] if [b'\\', quote].contains(first) => (*escaped, 2),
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
        decode_script(bytes.to_vec()).map(|script| script.text).map_err(|error| error.to_string())
    }

    #[test]
    fn binary_strings_become_hexadecimal() {
        let script = b"-- caf\xe9's\nINSERT INTO t VALUES ('\xc3\xa9', _binary '\x9c\\0\\'''\\\\;\r\n');";
        let expected = "-- caf?'s\nINSERT INTO t VALUES ('é', _binary  X'9C0027275C3B0A'\n);";
        assert_eq!(decode(script).as_deref(), Ok(expected));
    }

    #[test]
    fn double_quotes_enclose_binary_strings_too() {
        assert_eq!(decode(b"DO _binary \"\x89'\"\"\\\"\"").as_deref(), Ok("DO _binary  X'89272222'"));
    }

    #[test]
    fn statements_with_decoded_backslashes_are_listed() {
        let script = decode_script(b"DO '\\n', '\xff';\nDO 1,\n'\xff\\n', '\xff\\0';\nDO '\xff\\n'".to_vec());
        assert_eq!(script.unwrap().unescaped_lines, [2, 4]);
    }

    #[test]
    fn strings_have_the_character_set_that_the_script_has_chosen() {
        let last = |settings: &str| {
            let text = decode(&[settings.as_bytes(), b";DO '\xe9', _binary '\xe9'"].concat())?;
            Ok::<_, String>(text[settings.len() + 1..].to_owned())
        };
        for latin1 in [
            "/*!40101 SET NAMES latin1 */",
            "SET CHARACTER SET 'latin1'",
            "SET NAMES latin1; SET @old = @@character_set_client; SET NAMES utf8; SET SESSION character_set_client = @old",
        ] {
            assert_eq!(last(latin1).as_deref(), Ok("DO  _latin1 X'E9', _binary  X'E9'"), "{latin1}");
        }
        assert_eq!(last("SET NAMES latin1; SET NAMES utf8mb4").as_deref(), Ok("DO  X'E9', _binary  X'E9'"));
        for unknown in ["SET NAMES sjis", "SET @@character_set_client = @unknown"] {
            assert_eq!(last(unknown), Err(format!("line 1: {UNKNOWN_CHARSET}")));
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
