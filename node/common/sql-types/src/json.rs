//! Parses and prints JSON as MySQL does. Rows and function calls hold documents as text. In that internal
//! text, a number that is not the canonical form of a double is a DECIMAL and keeps its digits.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter, Write};

use crate::types::format_double;

/// A JSON value.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Json {
    #[default]
    Null,
    Bool(bool),
    Numeric(JsonNumber),
    String(String),
    Array(Vec<Json>),
    Object(JsonObject),
}

pub type JsonObject = BTreeMap<String, Json>;

#[derive(Clone, Debug, PartialEq)]
pub enum JsonNumber {
    Int(i64),
    /// An integer above `i64::MAX`.
    UInt(u64),
    Double(f64),
    /// An exact decimal, as its digits.
    Decimal(String),
}

impl JsonNumber {
    pub fn as_f64(&self) -> f64 {
        match self {
            Self::Int(value) => *value as f64,
            Self::UInt(value) => *value as f64,
            Self::Double(value) => *value,
            Self::Decimal(digits) => digits.parse().unwrap_or(0.0),
        }
    }
    /// Returns the value of an integer, and `None` for a double or decimal.
    pub fn as_integer(&self) -> Option<i128> {
        match self {
            Self::Int(value) => Some((*value).into()),
            Self::UInt(value) => Some((*value).into()),
            Self::Double(_) | Self::Decimal(_) => None,
        }
    }
}

/// MySQL's limit on the nesting of arrays and objects.
const MAX_NESTING_DEPTH: usize = 100;

/// A JSON syntax error and its byte offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JsonParseError {
    pub reason: &'static str,
    pub offset: usize,
}

/// The [`JsonParseError::reason`] for a document that is nested too deeply.
pub const TOO_DEEP: &str = "too deep";

/// A prefix that marks JSON text as produced by the server rather than a client, so that its decimals are
/// preserved when it is stored in a column. It is a whitespace sequence that clients do not write.
pub const INTERNAL_JSON_PREFIX: &str = "\r\t\r\t";

impl Json {
    /// Parses client JSON, or internal JSON if the text starts with [`INTERNAL_JSON_PREFIX`].
    pub fn parse(text: &str) -> Result<Self, JsonParseError> {
        JsonParser { text, at: 0, allow_decimals: text.starts_with(INTERNAL_JSON_PREFIX) }.document()
    }
    /// Parses JSON written by [`Display`], preserving decimals.
    pub fn parse_internal(text: &str) -> Result<Self, JsonParseError> {
        JsonParser { text, at: 0, allow_decimals: true }.document()
    }
    /// Parses the JSON string at the start of `text`, and returns it with its end offset.
    pub fn parse_string_prefix(text: &str) -> Option<(String, usize)> {
        let mut reader = JsonParser { text, at: 0, allow_decimals: false };
        Some((reader.string().ok()?, reader.at))
    }
    pub fn is_null(&self) -> bool {
        *self == Self::Null
    }
    /// Returns an array's elements, treating any other value as a one-element array.
    pub fn items(&self) -> &[Self] {
        match self {
            Self::Array(items) => items,
            single => std::slice::from_ref(single),
        }
    }
}

impl From<bool> for Json {
    fn from(value: bool) -> Self {
        Self::Bool(value)
    }
}
impl From<i64> for Json {
    fn from(value: i64) -> Self {
        Self::Numeric(JsonNumber::Int(value))
    }
}
impl From<u64> for Json {
    fn from(value: u64) -> Self {
        Self::Numeric(i64::try_from(value).map_or(JsonNumber::UInt(value), JsonNumber::Int))
    }
}
impl From<f64> for Json {
    fn from(value: f64) -> Self {
        Self::Numeric(JsonNumber::Double(value))
    }
}
impl From<&str> for Json {
    fn from(value: &str) -> Self {
        Self::String(value.to_owned())
    }
}

/// Returns an object's members in MySQL's order: by key length, then by key bytes.
pub fn sorted_members(map: &JsonObject) -> Vec<(&String, &Json)> {
    let mut members: Vec<_> = map.iter().collect();
    members.sort_by_key(|(name, _)| name.len());
    members
}

impl Display for Json {
    /// Writes a space after each `:` and `,`, as MySQL does.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("null"),
            Self::Bool(value) => write!(f, "{value}"),
            Self::Numeric(JsonNumber::Int(value)) => write!(f, "{value}"),
            Self::Numeric(JsonNumber::UInt(value)) => write!(f, "{value}"),
            Self::Numeric(JsonNumber::Decimal(digits)) => f.write_str(digits),
            Self::Numeric(JsonNumber::Double(value)) => {
                let digits = format_double(*value);
                let is_integer = digits.bytes().all(|c| c.is_ascii_digit() || c == b'-');
                write!(f, "{digits}{}", if is_integer { ".0" } else { "" })
            }
            Self::String(text) => write_quoted(text, f),
            Self::Array(items) => {
                f.write_char('[')?;
                for (at, item) in items.iter().enumerate() {
                    write!(f, "{}{item}", if at > 0 { ", " } else { "" })?;
                }
                f.write_char(']')
            }
            Self::Object(map) => {
                f.write_char('{')?;
                for (at, (name, value)) in sorted_members(map).into_iter().enumerate() {
                    f.write_str(if at > 0 { ", " } else { "" })?;
                    write_quoted(name, f)?;
                    write!(f, ": {value}")?;
                }
                f.write_char('}')
            }
        }
    }
}

/// Rewrites the numbers in a document's internal text, so that equal documents such as `[1]` and `[1.0]` have the
/// same text.
pub fn normalize_numbers(text: &[u8]) -> Cow<'_, [u8]> {
    let (mut normalized, mut copied, mut at) = (Vec::new(), 0, 0);
    while let Some(byte) = text.get(at) {
        let start = at;
        at += 1;
        if *byte == b'"' {
            while let Some(byte) = text.get(at).filter(|byte| **byte != b'"') {
                at += 1 + usize::from(*byte == b'\\');
            }
            at += 1;
        } else if matches!(byte, b'-' | b'0'..=b'9') {
            at +=
                text[at..].iter().take_while(|byte| matches!(byte, b'0'..=b'9' | b'.' | b'e' | b'-')).count();
            if let Some(number) = str::from_utf8(&text[start..at]).ok().and_then(normalize_number) {
                normalized.extend(text[copied..start].iter().chain(number.as_bytes()));
                copied = at;
            }
        }
    }
    if copied == 0 { text.into() } else { [&normalized, &text[copied..]].concat().into() }
}

/// Returns a number without an exponent or trailing zeros, or `None` if it has neither.
fn normalize_number(number: &str) -> Option<String> {
    if number.contains('e') {
        return number.parse::<f64>().ok().map(|double| double.to_string());
    }
    (number.contains('.') && number.ends_with('0')).then(|| {
        let digits = number.trim_end_matches('0').trim_end_matches('.');
        if digits == "-0" { "0" } else { digits }.to_owned()
    })
}

fn write_quoted(text: &str, f: &mut Formatter<'_>) -> fmt::Result {
    f.write_char('"')?;
    let mut plain = 0;
    for (at, byte) in text.bytes().enumerate().filter(|(_, c)| *c < b' ' || matches!(c, b'"' | b'\\')) {
        f.write_str(&text[plain..at])?;
        plain = at + 1;
        match byte {
            b'"' | b'\\' => write!(f, "\\{}", char::from(byte))?,
            8 => f.write_str("\\b")?,
            12 => f.write_str("\\f")?,
            b'\n' => f.write_str("\\n")?,
            b'\r' => f.write_str("\\r")?,
            b'\t' => f.write_str("\\t")?,
            other => write!(f, "\\u{other:04x}")?,
        }
    }
    write!(f, "{}\"", &text[plain..])
}

struct JsonParser<'a> {
    text: &'a str,
    at: usize,
    allow_decimals: bool,
}

impl JsonParser<'_> {
    fn document(mut self) -> Result<Json, JsonParseError> {
        if self.peek_token().is_none() {
            return self.error("The document is empty.");
        }
        let value = self.value(0)?;
        match self.peek_token() {
            None => Ok(value),
            Some(_) => self.error("The document root must not be followed by other values."),
        }
    }

    fn error<T>(&self, reason: &'static str) -> Result<T, JsonParseError> {
        Err(JsonParseError { reason, offset: self.at })
    }

    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    /// Skips whitespace and returns the next byte without consuming it.
    fn peek_token(&mut self) -> Option<u8> {
        while matches!(self.peek(), Some(b' ' | b'\t' | b'\n' | b'\r')) {
            self.at += 1;
        }
        self.peek()
    }

    /// Consumes the next byte if it equals `expected`.
    fn consume(&mut self, expected: u8) -> bool {
        let matched = self.peek() == Some(expected);
        self.at += usize::from(matched);
        matched
    }

    fn value(&mut self, depth: usize) -> Result<Json, JsonParseError> {
        match self.peek_token() {
            Some(b'[' | b'{') if depth == MAX_NESTING_DEPTH => self.error(TOO_DEEP),
            Some(b'[') => self.array(depth + 1),
            Some(b'{') => self.object(depth + 1),
            Some(b'"') => Ok(Json::String(self.string()?)),
            Some(b'n') => self.word("null", Json::Null),
            Some(b't') => self.word("true", Json::Bool(true)),
            Some(b'f') => self.word("false", Json::Bool(false)),
            _ => self.number(),
        }
    }

    fn word(&mut self, word: &str, value: Json) -> Result<Json, JsonParseError> {
        match word.bytes().all(|c| self.consume(c)) {
            true => Ok(value),
            false => self.error("Invalid value."),
        }
    }

    fn array(&mut self, depth: usize) -> Result<Json, JsonParseError> {
        self.at += 1;
        let mut items = Vec::new();
        self.peek_token();
        if self.consume(b']') {
            return Ok(Json::Array(items));
        }
        loop {
            items.push(self.value(depth)?);
            self.peek_token();
            if self.consume(b']') {
                return Ok(Json::Array(items));
            }
            if !self.consume(b',') {
                return self.error("Missing a comma or ']' after an array element.");
            }
        }
    }

    fn object(&mut self, depth: usize) -> Result<Json, JsonParseError> {
        self.at += 1;
        let mut members = JsonObject::new();
        self.peek_token();
        if self.consume(b'}') {
            return Ok(Json::Object(members));
        }
        loop {
            if self.peek_token() != Some(b'"') {
                return self.error("Missing a name for object member.");
            }
            let name = self.string()?;
            self.peek_token();
            if !self.consume(b':') {
                return self.error("Missing a colon after a name of object member.");
            }
            let value = self.value(depth)?;
            members.insert(name, value);
            self.peek_token();
            if self.consume(b'}') {
                return Ok(Json::Object(members));
            }
            if !self.consume(b',') {
                return self.error("Missing a comma or '}' after an object member.");
            }
        }
    }

    fn string(&mut self) -> Result<String, JsonParseError> {
        self.at += 1;
        let mut read = String::new();
        loop {
            let plain = self.at;
            while self.peek().is_some_and(|c| c >= b' ' && !matches!(c, b'"' | b'\\')) {
                self.at += 1;
            }
            read.push_str(&self.text[plain..self.at]);
            match self.peek() {
                Some(b'"') => {
                    self.at += 1;
                    return Ok(read);
                }
                Some(b'\\') => read.push(self.escaped()?),
                Some(_) => return self.error("Invalid encoding in string."),
                None => return self.error("Missing a closing quotation mark in string."),
            }
        }
    }

    fn escaped(&mut self) -> Result<char, JsonParseError> {
        let read = match self.text.as_bytes().get(self.at + 1) {
            Some(&c @ (b'"' | b'\\' | b'/')) => char::from(c),
            Some(b'b') => '\u{8}',
            Some(b'f') => '\u{c}',
            Some(b'n') => '\n',
            Some(b'r') => '\r',
            Some(b't') => '\t',
            Some(b'u') => return self.code_point(),
            _ => return self.error("Invalid escape character in string."),
        };
        self.at += 2;
        Ok(read)
    }

    /// Parses an escape such as `\u00e9`, or a surrogate pair of two such escapes.
    fn code_point(&mut self) -> Result<char, JsonParseError> {
        let unit = |at: usize| {
            let digits = self.text.get(at..at + 6)?.strip_prefix("\\u")?;
            let all = digits.bytes().all(|c| c.is_ascii_hexdigit());
            all.then(|| u16::from_str_radix(digits, 16).ok())?
        };
        let Some(first) = unit(self.at) else {
            return self.error("Incorrect hex digit after \\u escape in string.");
        };
        let second = if (0xd800..0xdc00).contains(&first) { unit(self.at + 6) } else { None };
        let units = std::iter::once(first).chain(second);
        match char::decode_utf16(units).next() {
            Some(Ok(read)) => {
                self.at += 6 * read.len_utf16();
                Ok(read)
            }
            _ => self.error("The surrogate pair in string is invalid."),
        }
    }

    fn digits(&mut self) -> usize {
        let begin = self.at;
        while self.peek().is_some_and(|c| c.is_ascii_digit()) {
            self.at += 1;
        }
        self.at - begin
    }

    fn number(&mut self) -> Result<Json, JsonParseError> {
        let begin = self.at;
        self.consume(b'-');
        // A leading zero cannot be followed by more digits.
        if !self.consume(b'0') && self.digits() == 0 {
            return self.error("Invalid value.");
        }
        let (mut is_integer, mut has_exponent) = (true, false);
        if self.consume(b'.') {
            is_integer = false;
            if self.digits() == 0 {
                return self.error("Miss fraction part in number.");
            }
        }
        if matches!(self.peek(), Some(b'e' | b'E')) {
            (is_integer, has_exponent) = (false, true);
            self.at += 1;
            if !self.consume(b'-') {
                self.consume(b'+');
            }
            if self.digits() == 0 {
                return self.error("Miss exponent in number.");
            }
        }
        let digits = &self.text[begin..self.at];
        if is_integer {
            if let Ok(value) = digits.parse::<i64>() {
                return Ok(value.into());
            }
            if let Ok(value) = digits.parse::<u64>() {
                return Ok(value.into());
            }
        }
        let value = Json::from(digits.parse().unwrap_or(0.0_f64));
        if matches!(value, Json::Numeric(JsonNumber::Double(double)) if double.is_infinite()) {
            self.at = begin;
            return self.error("Number too big to be stored in double.");
        }
        // Avoid the costly comparison below for most numbers: a DECIMAL can differ from the printed double
        // only if it ends in 0 or is longer than 15 characters.
        let may_be_decimal =
            self.allow_decimals && !has_exponent && (digits.ends_with('0') || digits.len() > 15);
        if may_be_decimal && value.to_string() != digits {
            return Ok(Json::Numeric(JsonNumber::Decimal(digits.to_owned())));
        }
        Ok(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_is_printed_as_in_mysql() {
        for (text, shown) in [
            (r#" { "bb" : 1 , "a" : [ true , null ] , "bb" : 2 } "#, r#"{"a": [true, null], "bb": 2}"#),
            (
                "[-0, -0.0, 1e15, 1e14, 1e-15, 1e-16]",
                "[0, -0.0, 1e15, 100000000000000.0, 0.000000000000001, 1e-16]",
            ),
            ("[9223372036854775808, 18446744073709551616]", "[9223372036854775808, 1.8446744073709552e19]"),
            (r#""\ud83d\ude00 \/ \b\f\n\r\t\" \u0001 é""#, r#""😀 / \b\f\n\r\t\" \u0001 é""#),
            ("[1.50, 2.0]", "[1.5, 2.0]"),
        ] {
            assert_eq!(Json::parse(text).map(|read| read.to_string()).as_deref(), Ok(shown), "{text}");
        }
    }

    #[test]
    fn internal_json_preserves_decimal_digits() {
        let text = "[1.50, 0.00, 0.333333333, 123456789012345678901234567890.12, 2.0, 1.5]";
        assert_eq!(Json::parse_internal(text).map(|read| read.to_string()).as_deref(), Ok(text));
        assert_eq!(Json::parse(&format!("{INTERNAL_JSON_PREFIX}{text}")), Json::parse_internal(text));
        assert_ne!(Json::parse(text), Json::parse_internal(text));
    }

    #[test]
    fn invalid_json_reports_the_error_offset() {
        for (text, reason, at) in [
            ("  ", "The document is empty.", 2),
            ("{", "Missing a name for object member.", 1),
            ("{\"a\"", "Missing a colon after a name of object member.", 4),
            ("{\"a\":1,}", "Missing a name for object member.", 7),
            ("{\"a\":1", "Missing a comma or '}' after an object member.", 6),
            ("[1,]", "Invalid value.", 3),
            ("[1 2]", "Missing a comma or ']' after an array element.", 3),
            ("nul", "Invalid value.", 3),
            ("01", "The document root must not be followed by other values.", 1),
            ("\"abc", "Missing a closing quotation mark in string.", 4),
            ("\"a\\x\"", "Invalid escape character in string.", 2),
            ("\"a\\u12G4\"", "Incorrect hex digit after \\u escape in string.", 2),
            ("\"\\ud800\"", "The surrogate pair in string is invalid.", 1),
            ("1.", "Miss fraction part in number.", 2),
            ("1e", "Miss exponent in number.", 2),
            ("1e999", "Number too big to be stored in double.", 0),
        ] {
            assert_eq!(Json::parse(text), Err(JsonParseError { reason, offset: at }), "{text}");
        }
        assert!(Json::parse(&("[".repeat(100) + &"]".repeat(100))).is_ok());
        assert_eq!(Json::parse(&"[".repeat(101)).map_err(|wrong| wrong.reason), Err(TOO_DEEP));
    }
}
