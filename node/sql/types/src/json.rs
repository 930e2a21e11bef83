//! JSON documents as MySQL reads and writes them. Between two functions, and in rows, they are their text; a number in such
//! a text that no double is written as is a DECIMAL, which keeps its digits.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter, Write};

use crate::types::format_double;

/// A document.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Json {
    #[default]
    Null,
    Bool(bool),
    Number(Number),
    String(String),
    Array(Vec<Json>),
    Object(Map),
}

pub type Map = BTreeMap<String, Json>;

#[derive(Clone, Debug, PartialEq)]
pub enum Number {
    Int(i64),
    /// Above `i64::MAX`.
    UInt(u64),
    Double(f64),
    /// Its digits.
    Decimal(String),
}

impl Number {
    pub fn as_f64(&self) -> f64 {
        match self {
            Self::Int(value) => *value as f64,
            Self::UInt(value) => *value as f64,
            Self::Double(value) => *value,
            Self::Decimal(digits) => digits.parse().unwrap_or(0.0),
        }
    }
    /// Nothing for what may have a fraction.
    pub fn as_integer(&self) -> Option<i128> {
        match self {
            Self::Int(value) => Some((*value).into()),
            Self::UInt(value) => Some((*value).into()),
            Self::Double(_) | Self::Decimal(_) => None,
        }
    }
}

/// How deep MySQL lets arrays and objects stand in each other.
const DEPTH_MAX: usize = 100;

/// Why a text is no document, and at which byte that shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wrong {
    pub why: &'static str,
    pub at: usize,
}

/// [`Wrong::why`] of what stands too deep.
pub const TOO_DEEP: &str = "too deep";

/// Before the text of a document that goes into a column: blanks that no client writes so.
pub const OWN: &str = "\r\t\r\t";

impl Json {
    /// Reads a client's text, or our own: after [`OWN`].
    pub fn parse(text: &str) -> Result<Self, Wrong> {
        Reader { text, at: 0, own: text.starts_with(OWN) }.document()
    }
    /// Reads what [`Display`] has written.
    pub fn parse_own(text: &str) -> Result<Self, Wrong> {
        Reader { text, at: 0, own: true }.document()
    }
    /// The string that a text begins with, and where it ends.
    pub fn quoted_name(text: &str) -> Option<(String, usize)> {
        let mut reader = Reader { text, at: 0, own: false };
        Some((reader.string().ok()?, reader.at))
    }
    pub fn is_null(&self) -> bool {
        *self == Self::Null
    }
    /// The items of an array; anything else is one of itself.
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
        Self::Number(Number::Int(value))
    }
}
impl From<u64> for Json {
    fn from(value: u64) -> Self {
        Self::Number(i64::try_from(value).map_or(Number::UInt(value), Number::Int))
    }
}
impl From<f64> for Json {
    fn from(value: f64) -> Self {
        Self::Number(Number::Double(value))
    }
}
impl From<&str> for Json {
    fn from(value: &str) -> Self {
        Self::String(value.to_owned())
    }
}

/// The members of an object as MySQL orders them: by the length of their names and then by bytes.
pub fn sorted_members(map: &Map) -> Vec<(&String, &Json)> {
    let mut members: Vec<_> = map.iter().collect();
    members.sort_by_key(|(name, _)| name.len());
    members
}

impl Display for Json {
    /// A blank after `:` and `,`.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("null"),
            Self::Bool(value) => write!(f, "{value}"),
            Self::Number(Number::Int(value)) => write!(f, "{value}"),
            Self::Number(Number::UInt(value)) => write!(f, "{value}"),
            Self::Number(Number::Decimal(digits)) => f.write_str(digits),
            Self::Number(Number::Double(value)) => {
                let digits = format_double(*value);
                let whole = digits.bytes().all(|c| c.is_ascii_digit() || c == b'-');
                write!(f, "{digits}{}", if whole { ".0" } else { "" })
            }
            Self::String(text) => quoted(text, f),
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
                    quoted(name, f)?;
                    write!(f, ": {value}")?;
                }
                f.write_char('}')
            }
        }
    }
}

fn quoted(text: &str, f: &mut Formatter<'_>) -> fmt::Result {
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

struct Reader<'a> {
    text: &'a str,
    at: usize,
    /// Whether there may be decimals.
    own: bool,
}

impl Reader<'_> {
    fn document(mut self) -> Result<Json, Wrong> {
        if self.next().is_none() {
            return self.wrong("The document is empty.");
        }
        let value = self.value(0)?;
        match self.next() {
            None => Ok(value),
            Some(_) => self.wrong("The document root must not be followed by other values."),
        }
    }

    fn wrong<T>(&self, why: &'static str) -> Result<T, Wrong> {
        Err(Wrong { why, at: self.at })
    }

    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    /// What comes after blanks.
    fn next(&mut self) -> Option<u8> {
        while matches!(self.peek(), Some(b' ' | b'\t' | b'\n' | b'\r')) {
            self.at += 1;
        }
        self.peek()
    }

    /// Passes over a character if it is there.
    fn takes(&mut self, wanted: u8) -> bool {
        let there = self.peek() == Some(wanted);
        self.at += usize::from(there);
        there
    }

    fn value(&mut self, depth: usize) -> Result<Json, Wrong> {
        match self.next() {
            Some(b'[' | b'{') if depth == DEPTH_MAX => self.wrong(TOO_DEEP),
            Some(b'[') => self.array(depth + 1),
            Some(b'{') => self.object(depth + 1),
            Some(b'"') => Ok(Json::String(self.string()?)),
            Some(b'n') => self.word("null", Json::Null),
            Some(b't') => self.word("true", Json::Bool(true)),
            Some(b'f') => self.word("false", Json::Bool(false)),
            _ => self.number(),
        }
    }

    fn word(&mut self, word: &str, value: Json) -> Result<Json, Wrong> {
        match word.bytes().all(|c| self.takes(c)) {
            true => Ok(value),
            false => self.wrong("Invalid value."),
        }
    }

    fn array(&mut self, depth: usize) -> Result<Json, Wrong> {
        self.at += 1;
        let mut items = Vec::new();
        self.next();
        if self.takes(b']') {
            return Ok(Json::Array(items));
        }
        loop {
            items.push(self.value(depth)?);
            self.next();
            if self.takes(b']') {
                return Ok(Json::Array(items));
            }
            if !self.takes(b',') {
                return self.wrong("Missing a comma or ']' after an array element.");
            }
        }
    }

    fn object(&mut self, depth: usize) -> Result<Json, Wrong> {
        self.at += 1;
        let mut members = Map::new();
        self.next();
        if self.takes(b'}') {
            return Ok(Json::Object(members));
        }
        loop {
            if self.next() != Some(b'"') {
                return self.wrong("Missing a name for object member.");
            }
            let name = self.string()?;
            self.next();
            if !self.takes(b':') {
                return self.wrong("Missing a colon after a name of object member.");
            }
            let value = self.value(depth)?;
            members.insert(name, value);
            self.next();
            if self.takes(b'}') {
                return Ok(Json::Object(members));
            }
            if !self.takes(b',') {
                return self.wrong("Missing a comma or '}' after an object member.");
            }
        }
    }

    fn string(&mut self) -> Result<String, Wrong> {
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
                Some(_) => return self.wrong("Invalid encoding in string."),
                None => return self.wrong("Missing a closing quotation mark in string."),
            }
        }
    }

    fn escaped(&mut self) -> Result<char, Wrong> {
        let read = match self.text.as_bytes().get(self.at + 1) {
            Some(&c @ (b'"' | b'\\' | b'/')) => char::from(c),
            Some(b'b') => '\u{8}',
            Some(b'f') => '\u{c}',
            Some(b'n') => '\n',
            Some(b'r') => '\r',
            Some(b't') => '\t',
            Some(b'u') => return self.code_point(),
            _ => return self.wrong("Invalid escape character in string."),
        };
        self.at += 2;
        Ok(read)
    }

    /// `\u00e9`, or two of them that are one character.
    fn code_point(&mut self) -> Result<char, Wrong> {
        let unit = |at: usize| {
            let digits = self.text.get(at..at + 6)?.strip_prefix("\\u")?;
            let all = digits.bytes().all(|c| c.is_ascii_hexdigit());
            all.then(|| u16::from_str_radix(digits, 16).ok())?
        };
        let Some(first) = unit(self.at) else {
            return self.wrong("Incorrect hex digit after \\u escape in string.");
        };
        let second = if (0xd800..0xdc00).contains(&first) { unit(self.at + 6) } else { None };
        let units = std::iter::once(first).chain(second);
        match char::decode_utf16(units).next() {
            Some(Ok(read)) => {
                self.at += 6 * read.len_utf16();
                Ok(read)
            }
            _ => self.wrong("The surrogate pair in string is invalid."),
        }
    }

    fn digits(&mut self) -> usize {
        let begin = self.at;
        while self.peek().is_some_and(|c| c.is_ascii_digit()) {
            self.at += 1;
        }
        self.at - begin
    }

    fn number(&mut self) -> Result<Json, Wrong> {
        let begin = self.at;
        self.takes(b'-');
        // Nothing follows a zero but a fraction.
        if !self.takes(b'0') && self.digits() == 0 {
            return self.wrong("Invalid value.");
        }
        let (mut whole, mut power) = (true, false);
        if self.takes(b'.') {
            whole = false;
            if self.digits() == 0 {
                return self.wrong("Miss fraction part in number.");
            }
        }
        if matches!(self.peek(), Some(b'e' | b'E')) {
            (whole, power) = (false, true);
            self.at += 1;
            if !self.takes(b'-') {
                self.takes(b'+');
            }
            if self.digits() == 0 {
                return self.wrong("Miss exponent in number.");
            }
        }
        let digits = &self.text[begin..self.at];
        if whole {
            if let Ok(value) = digits.parse::<i64>() {
                return Ok(value.into());
            }
            if let Ok(value) = digits.parse::<u64>() {
                return Ok(value.into());
            }
        }
        let value = Json::from(digits.parse().unwrap_or(0.0_f64));
        if matches!(value, Json::Number(Number::Double(double)) if double.is_infinite()) {
            self.at = begin;
            return self.wrong("Number too big to be stored in double.");
        }
        // Most doubles are told by their ends.
        let may_be_decimal = self.own && !power && (digits.ends_with('0') || digits.len() > 15);
        if may_be_decimal && value.to_string() != digits {
            return Ok(Json::Number(Number::Decimal(digits.to_owned())));
        }
        Ok(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn documents_are_written_as_mysql_does() {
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
    fn decimals_keep_their_digits_in_our_own_texts() {
        let text = "[1.50, 0.00, 0.333333333, 123456789012345678901234567890.12, 2.0, 1.5]";
        assert_eq!(Json::parse_own(text).map(|read| read.to_string()).as_deref(), Ok(text));
        assert_eq!(Json::parse(&format!("{OWN}{text}")), Json::parse_own(text));
        assert_ne!(Json::parse(text), Json::parse_own(text));
    }

    #[test]
    fn what_is_no_document_is_told_with_its_place() {
        for (text, why, at) in [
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
            assert_eq!(Json::parse(text), Err(Wrong { why, at }), "{text}");
        }
        assert!(Json::parse(&("[".repeat(100) + &"]".repeat(100))).is_ok());
        assert_eq!(Json::parse(&"[".repeat(101)).map_err(|wrong| wrong.why), Err(TOO_DEEP));
    }
}
