//! Data API statements with named parameters such as `:id`. As in JDBC drivers, values are interpolated into
//! the SQL text, so a parameter can appear wherever a literal can.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use mysql::Value;
use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::error::ApiError;

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct SqlParameter {
    name: String,
    value: ParameterValue,
    type_hint: Option<TypeHint>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
enum ParameterValue {
    IsNull(bool),
    BooleanValue(bool),
    LongValue(i64),
    DoubleValue(f64),
    StringValue(String),
    /// Base64-encoded bytes.
    BlobValue(String),
    ArrayValue(IgnoredAny),
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
enum TypeHint {
    Date,
    Time,
    Timestamp,
    Decimal,
    Json,
    Uuid,
}

/// A statement split at its parameter markers.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ParameterizedStatement<'a> {
    /// Pairs of SQL text and the name of the parameter that follows it.
    parts: Vec<(&'a str, &'a str)>,
    rest: &'a str,
}

impl<'a> ParameterizedStatement<'a> {
    /// Splits a statement at its named parameters. `no_backslash_escapes` is true if the SQL mode treats a
    /// backslash as an ordinary character.
    pub(super) fn parse(
        sql: &'a str,
        no_backslash_escapes: bool,
    ) -> Result<ParameterizedStatement<'a>, ApiError> {
        let (mut parts, mut begin, mut at) = (Vec::new(), 0, 0);
        let mut ended = false;
        while at < sql.len() {
            let next = token_length(&sql[at..], no_backslash_escapes);
            let token = &sql[at..at + next];
            let is_blank = token.trim().is_empty() || is_comment(token);
            if ended && !is_blank && token != ";" && !is_stored_program_definition(sql) {
                return Err(ApiError::new("ValidationException", "Multistatements aren't supported."));
            }
            ended |= token == ";";
            if let Some(name) = token.strip_prefix(':').filter(|name| !name.is_empty()) {
                parts.push((&sql[begin..at], name));
                begin = at + next;
            }
            at += next;
        }
        Ok(ParameterizedStatement { parts, rest: &sql[begin..] })
    }

    /// Returns the SQL text with the parameter values substituted.
    pub(super) fn bind(
        &self,
        parameters: &[SqlParameter],
        no_backslash_escapes: bool,
    ) -> Result<String, ApiError> {
        let mut sql = String::new();
        for (text, name) in &self.parts {
            let bound_parameter = parameters.iter().find(|parameter| parameter.name == *name);
            let bound_parameter = bound_parameter.ok_or_else(|| {
                ApiError::new("BadRequestException", format!("Cannot find parameter: {name}"))
            })?;
            sql.push_str(text);
            sql.push_str(&bound_parameter.to_sql_literal(no_backslash_escapes)?);
        }
        sql.push_str(self.rest);
        Ok(sql)
    }
}

/// Returns the length of the first token: a parameter, a quoted string or identifier, a comment, or a single
/// character.
fn token_length(text: &str, no_backslash_escapes: bool) -> usize {
    let bytes = text.as_bytes();
    let until =
        |end: &str, from: usize| text[from..].find(end).map_or(text.len(), |at| from + at + end.len());
    match bytes[0] {
        quote @ (b'\'' | b'"' | b'`') => {
            let mut at = 1;
            while at < bytes.len() && bytes[at] != quote {
                at += if bytes[at] == b'\\' && quote != b'`' && !no_backslash_escapes { 2 } else { 1 };
            }
            (at + 1).min(text.len())
        }
        b':' => {
            let named = bytes.get(1).is_some_and(|byte| byte.is_ascii_alphabetic() || *byte == b'_');
            let letter = |byte: &&u8| byte.is_ascii_alphanumeric() || **byte == b'_';
            1 + if named { bytes[1..].iter().take_while(letter).count() } else { 0 }
        }
        _ if !is_comment(text) => text.chars().next().map_or(1, char::len_utf8),
        b'/' => until("*/", 2),
        _ => until("\n", 1),
    }
}

/// Returns whether the text starts with a comment. `/*!` and `/*+` do not count, because the server
/// interprets their content.
fn is_comment(text: &str) -> bool {
    let dashes =
        text.strip_prefix("--").is_some_and(|rest| rest.is_empty() || rest.starts_with(char::is_whitespace));
    let enclosed = text.starts_with("/*") && !text.starts_with("/*!") && !text.starts_with("/*+");
    dashes || enclosed || text.starts_with('#')
}

/// Returns whether the statement defines a stored program, whose body may contain semicolons.
fn is_stored_program_definition(sql: &str) -> bool {
    let head = sql.split('(').next().unwrap_or_default().to_ascii_uppercase();
    let mut words = head.split_whitespace();
    let program = |word| matches!(word, "PROCEDURE" | "FUNCTION" | "TRIGGER" | "EVENT");
    matches!(words.next(), Some("CREATE" | "ALTER")) && words.any(program)
}

impl SqlParameter {
    fn to_sql_literal(&self, no_backslash_escapes: bool) -> Result<String, ApiError> {
        let invalid_parameter =
            |what: &str| ApiError::new("BadRequestException", format!("{}: {what}", self.name));
        Ok(match &self.value {
            ParameterValue::IsNull(true) => "NULL".to_owned(),
            ParameterValue::IsNull(false) => {
                return Err(invalid_parameter("isNull cannot be false; pass a value instead"));
            }
            ParameterValue::BooleanValue(value) => value.to_string(),
            ParameterValue::LongValue(value) => value.to_string(),
            // Without an exponent the literal would be parsed as DECIMAL.
            ParameterValue::DoubleValue(value) => format!("{value:e}"),
            ParameterValue::StringValue(text) => match self.type_hint {
                Some(hint) if !hint.accepts(text) => {
                    return Err(invalid_parameter(&format!("{text:?} is not a valid {hint:?}")));
                }
                Some(TypeHint::Decimal) => text.clone(),
                _ => Value::from(text).as_sql(no_backslash_escapes),
            },
            ParameterValue::BlobValue(text) => {
                let bytes = BASE64_STANDARD
                    .decode(text)
                    .map_err(|_| invalid_parameter("blobValue is not valid base64"))?;
                let digits: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
                format!("x'{digits}'")
            }
            ParameterValue::ArrayValue(_) => {
                return Err(invalid_parameter("Array parameters are not supported."));
            }
        })
    }
}

impl TypeHint {
    /// Returns whether a string has the format that this type hint requires.
    fn accepts(self, text: &str) -> bool {
        // In the date and time patterns, the character `0` matches any digit.
        let matches_pattern = |form: &str, text: &str| {
            let same =
                |(form, byte): (u8, u8)| if form == b'0' { byte.is_ascii_digit() } else { form == byte };
            form.len() == text.len() && form.bytes().zip(text.bytes()).all(same)
        };
        let fraction = |text: &str| text.len() <= 6 && text.bytes().all(|byte| byte.is_ascii_digit());
        let time = |form: &str| {
            let (integer_part, part) = text.split_once('.').unwrap_or((text, "0"));
            matches_pattern(form, integer_part) && !part.is_empty() && fraction(part)
        };
        match self {
            TypeHint::Date => matches_pattern("0000-00-00", text),
            TypeHint::Time => time("00:00:00"),
            TypeHint::Timestamp => time("0000-00-00 00:00:00"),
            TypeHint::Decimal => {
                let digits = text.strip_prefix(['-', '+']).unwrap_or(text);
                let (integer_part, part) = digits.split_once('.').unwrap_or((digits, ""));
                let all = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
                !(integer_part.is_empty() && part.is_empty()) && all(integer_part) && all(part)
            }
            TypeHint::Json => serde_json::from_str::<IgnoredAny>(text).is_ok(),
            TypeHint::Uuid => {
                let digit = |byte: u8| if byte.is_ascii_hexdigit() { '0' } else { char::from(byte) };
                let form: String = text.bytes().map(digit).collect();
                form == "00000000-0000-0000-0000-000000000000"
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bind_json(sql: &str, parameters: &str) -> Result<String, ApiError> {
        let parameters: Vec<SqlParameter> = serde_json::from_str(parameters).expect("parameters");
        ParameterizedStatement::parse(sql, false)?.bind(&parameters, false)
    }

    #[test]
    fn parameters_are_ignored_in_quotes_and_comments() {
        let parameters = r#"[{"name": "id", "value": {"longValue": 7}}, {"name": "userId", "value": {"stringValue": "o'x\\"}}]"#;
        for (sql, integer_part) in [
            ("SELECT :id, :userId", r"SELECT 7, 'o\'x\\'"),
            ("SELECT ':id', \"a\\\":id\", `:id`, :id", "SELECT ':id', \"a\\\":id\", `:id`, 7"),
            (
                "SELECT 1 -- :id\n, :id # :x\n/* :y */ /*! , :id */",
                "SELECT 1 -- :id\n, 7 # :x\n/* :y */ /*! , 7 */",
            ),
            ("SELECT @a := 'é''' , 5--:id", "SELECT @a := 'é''' , 5--7"),
            ("SELECT ':id", "SELECT ':id"),
        ] {
            assert_eq!(bind_json(sql, parameters).as_deref(), Ok(integer_part));
        }
        let missing = bind_json("SELECT :other", parameters).expect_err("it is not given");
        assert_eq!(missing, ApiError::new("BadRequestException", "Cannot find parameter: other"));
    }

    #[test]
    fn each_parameter_type_becomes_a_literal() {
        for (value, to_sql_literal) in [
            (r#"{"isNull": true}"#, "NULL"),
            (r#"{"booleanValue": false}"#, "false"),
            (r#"{"doubleValue": 0.1}"#, "1e-1"),
            (r#"{"blobValue": "AAH/"}"#, "x'0001ff'"),
            (r#"{"stringValue": "1.50"}, "typeHint": "DECIMAL""#, "1.50"),
            (
                r#"{"stringValue": "2026-12-24 10:00:00.5"}, "typeHint": "TIMESTAMP""#,
                "'2026-12-24 10:00:00.5'",
            ),
            (r#"{"stringValue": "{\"a\": 1}"}, "typeHint": "JSON""#, r#"'{\"a\": 1}'"#),
        ] {
            let bound_parameter = format!(r#"[{{"name": "v", "value": {value}}}]"#);
            assert_eq!(bind_json(":v", &bound_parameter).as_deref(), Ok(to_sql_literal));
        }
        for (hint, text) in [
            ("DATE", "24.12.2026"),
            ("TIME", "10:00"),
            ("DECIMAL", "1 OR 1"),
            ("DECIMAL", "."),
            ("JSON", "{"),
            ("UUID", "x"),
        ] {
            let bound_parameter =
                format!(r#"[{{"name": "v", "value": {{"stringValue": "{text}"}}, "typeHint": "{hint}"}}]"#);
            assert_eq!(bind_json(":v", &bound_parameter).expect_err(text).code, "BadRequestException");
        }
    }

    #[test]
    fn multiple_statements_are_rejected() {
        assert_eq!(bind_json("SELECT 1; SELECT 2", "[]").expect_err("two").code, "ValidationException");
        for sql in ["SELECT ';' ; -- the end", "CREATE PROCEDURE p() BEGIN SELECT 1; SELECT 2; END"] {
            assert_eq!(bind_json(sql, "[]").as_deref(), Ok(sql));
        }
    }
}
