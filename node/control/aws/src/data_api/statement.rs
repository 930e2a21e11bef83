//! Data API statements with named parameters such as `:id`. As in JDBC drivers, values are interpolated into
//! the SQL text, so a parameter can appear wherever a literal can.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use mysql::Value;
use node_sql_lexer::{Dialect, Lexeme, LexemeKind, Lexer};
use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::error::ApiError;

/// The keywords that can follow a label in a stored program, as in `retry:LOOP`.
const KEYWORDS_AFTER_LABEL: [&str; 4] = ["BEGIN", "LOOP", "REPEAT", "WHILE"];
/// Largest exponent of a DECIMAL parameter. MySQL's DECIMAL has at most 65 digits.
const MAX_DECIMAL_EXPONENT: u16 = 100;

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct SqlParameter {
    #[serde(default)]
    name: String,
    value: Option<ParameterValue>,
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
    pub(super) fn parse(sql: &'a str, no_backslash_escapes: bool) -> ParameterizedStatement<'a> {
        let (mut parts, mut begin) = (Vec::new(), 0);
        for (at, token) in tokens(sql, no_backslash_escapes) {
            if let Some(name) = token.strip_prefix(':').filter(|name| !matches!(*name, "" | "=")) {
                parts.push((&sql[begin..at], name));
                begin = at + token.len();
            }
        }
        ParameterizedStatement { parts, rest: &sql[begin..] }
    }

    /// Returns the SQL text with the parameter values substituted.
    pub(super) fn bind(
        &self,
        parameters: &[SqlParameter],
        no_backslash_escapes: bool,
    ) -> Result<String, ApiError> {
        let mut sql = String::new();
        for (text, name) in &self.parts {
            sql.push_str(text);
            let is_name_end = |last: char| last.is_alphanumeric() || matches!(last, '_' | '$' | '`');
            let follows_label = || {
                KEYWORDS_AFTER_LABEL.iter().any(|keyword| keyword.eq_ignore_ascii_case(name))
                    && text.trim_end().ends_with(is_name_end)
            };
            match parameters.iter().find(|parameter| parameter.name == *name) {
                Some(parameter) => {
                    // In `LIMIT:count`, the value must not become a part of the keyword.
                    if sql.ends_with(is_name_end) {
                        sql.push(' ');
                    }
                    sql.push_str(&parameter.to_sql_literal(no_backslash_escapes)?);
                }
                None if follows_label() => sql.extend([":", name]),
                None => {
                    return Err(ApiError::new(
                        "BadRequestException",
                        format!("Cannot find parameter: {name}"),
                    ));
                }
            }
        }
        sql.push_str(self.rest);
        Ok(sql)
    }
}

/// Returns the lexemes of a statement with their offsets. A parameter is one lexeme, and it may be inside a hint or an
/// executable comment of any version.
pub(super) fn tokens(sql: &str, no_backslash_escapes: bool) -> impl Iterator<Item = (usize, &str)> {
    let dialect = Dialect { has_backslash_escapes: !no_backslash_escapes, ..Dialect::of_version(u32::MAX) };
    let mut lexer = Lexer::new(sql, dialect);
    std::iter::from_fn(move || {
        let Lexeme { kind, start, mut end } =
            lexer.find(|lexeme| lexeme.kind != LexemeKind::UnclosedComment)?;
        match kind {
            LexemeKind::Operator(":") => {
                end += sql[end..]
                    .bytes()
                    .take_while(|byte| byte.is_ascii_alphanumeric() || *byte == b'_')
                    .count()
            }
            LexemeKind::Hint => end = start + "/*+".len(),
            _ => {}
        }
        lexer.seek(end);
        Some((start, &sql[start..end]))
    })
}

impl SqlParameter {
    fn to_sql_literal(&self, no_backslash_escapes: bool) -> Result<String, ApiError> {
        let invalid_parameter =
            |what: &str| ApiError::new("BadRequestException", format!("{}: {what}", self.name));
        let value = self.value.as_ref().ok_or_else(|| invalid_parameter("the parameter has no value"))?;
        Ok(match value {
            ParameterValue::IsNull(true) => "NULL".to_owned(),
            ParameterValue::IsNull(false) => {
                return Err(invalid_parameter("isNull cannot be false; pass a value instead"));
            }
            ParameterValue::BooleanValue(value) => value.to_string(),
            ParameterValue::LongValue(value) => value.to_string(),
            // Without an exponent the literal would be parsed as DECIMAL.
            ParameterValue::DoubleValue(value) => format!("{value:e}"),
            ParameterValue::StringValue(text) => match self.type_hint {
                Some(hint) => hint
                    .to_sql_literal(text, no_backslash_escapes)
                    .ok_or_else(|| invalid_parameter(&format!("{text:?} is not a valid {hint:?}")))?,
                None => Value::from(text).as_sql(no_backslash_escapes),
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
    /// Returns the literal for a string, or `None` if it does not have the format that this type hint requires.
    fn to_sql_literal(self, text: &str, no_backslash_escapes: bool) -> Option<String> {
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
        let is_valid = match self {
            TypeHint::Date => matches_pattern("0000-00-00", text),
            TypeHint::Time => time("00:00:00"),
            TypeHint::Timestamp => time("0000-00-00 00:00:00"),
            TypeHint::Decimal => return decimal_literal(text),
            TypeHint::Json => serde_json::from_str::<IgnoredAny>(text).is_ok(),
            TypeHint::Uuid => {
                let digit = |byte: u8| if byte.is_ascii_hexdigit() { '0' } else { char::from(byte) };
                let form: String = text.bytes().map(digit).collect();
                form == "00000000-0000-0000-0000-000000000000"
            }
        };
        is_valid.then(|| Value::from(text).as_sql(no_backslash_escapes))
    }
}

/// Rewrites a decimal number without an exponent, because MySQL reads `1E+3` as a DOUBLE.
fn decimal_literal(text: &str) -> Option<String> {
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let exponent =
        exponent.parse::<i16>().ok().filter(|number| number.unsigned_abs() <= MAX_DECIMAL_EXPONENT)?;
    let unsigned = mantissa.strip_prefix(['-', '+']).unwrap_or(mantissa);
    let (integer_part, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let digits = format!("{integer_part}{fraction}");
    if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let shift = usize::from(exponent.unsigned_abs());
    let (digits, point) = match exponent < 0 {
        true => (format!("{}{digits}", "0".repeat(shift)), integer_part.len()),
        false => (digits + &"0".repeat(shift.saturating_sub(fraction.len())), integer_part.len() + shift),
    };
    let (integer_part, fraction) = digits.split_at(point);
    let sign = if mantissa.starts_with('-') { "-" } else { "" };
    let separator = if fraction.is_empty() { "" } else { "." };
    Some(format!("{sign}{:0>1}{separator}{fraction}", integer_part.trim_start_matches('0')))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bind_json(sql: &str, parameters: &str) -> Result<String, ApiError> {
        let parameters: Vec<SqlParameter> = serde_json::from_str(parameters).expect("parameters");
        ParameterizedStatement::parse(sql, false).bind(&parameters, false)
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
            ("SELECT /*+ MAX_EXECUTION_TIME(:id) */ 1=:id", "SELECT /*+ MAX_EXECUTION_TIME(7) */ 1=7"),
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
            ("DECIMAL", "1E"),
            ("DECIMAL", "E1"),
            ("DECIMAL", "1E+101"),
            ("DECIMAL", "NaN"),
            ("JSON", "{"),
            ("UUID", "x"),
        ] {
            let bound_parameter =
                format!(r#"[{{"name": "v", "value": {{"stringValue": "{text}"}}, "typeHint": "{hint}"}}]"#);
            assert_eq!(bind_json(":v", &bound_parameter).expect_err(text).code, "BadRequestException");
        }
    }

    #[test]
    fn decimal_with_an_exponent_keeps_its_value_and_scale() {
        for (text, literal) in [
            ("1E+3", "1000"),
            ("0E-8", "0.00000000"),
            ("-1.25e1", "-12.5"),
            ("+1.25E2", "125"),
            ("123.4E-2", "1.234"),
            ("1.5E-3", "0.0015"),
            (".50", "0.50"),
            ("007.", "7"),
        ] {
            assert_eq!(decimal_literal(text).as_deref(), Some(literal), "{text}");
        }
    }

    #[test]
    fn parameter_names_can_be_numbers() {
        let parameters =
            r#"[{"name": "1", "value": {"longValue": 7}}, {"name": "10", "value": {"longValue": 8}}]"#;
        assert_eq!(
            bind_json("SELECT :10, '10:10' LIMIT:1", parameters).as_deref(),
            Ok("SELECT 8, '10:10' LIMIT 7")
        );
    }

    #[test]
    fn labels_are_not_parameters() {
        let sql = "CREATE PROCEDURE p() l:BEGIN `m` :loop LEAVE l; END LOOP; END";
        assert_eq!(bind_json(sql, "[]").as_deref(), Ok(sql));
        let begin = r#"[{"name": "begin", "value": {"longValue": 7}}]"#;
        assert_eq!(
            bind_json("SELECT 8 BETWEEN :begin AND 9", begin).as_deref(),
            Ok("SELECT 8 BETWEEN 7 AND 9")
        );
        assert_eq!(
            bind_json("SELECT 1 = :begin", "[]").expect_err("it is missing").code,
            "BadRequestException"
        );
    }
}
