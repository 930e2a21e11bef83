//! JSON_SCHEMA_VALID and JSON_SCHEMA_VALIDATION_REPORT. As in MySQL, every schema is read as draft 4.

use std::cell::RefCell;
use std::fmt::Write;

use boon::{
    CompileError, Compiler, Draft, ErrorKind, Format, SchemaIndex, Schemas, SchemeUrlLoader, ValidationError,
};
use node_error_codes::{ER_INVALID_JSON_TYPE, ER_WRONG_ARGUMENTS};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::json::{Json, JsonNumber};
use serde_json::Value as Document;

use super::json::document;
use super::signature::{BuiltinFunction, function};
use super::sqlite_binding::{Args, FunctionResult};

/// The MySQL functions in this module, with their signatures and implementations.
pub(super) const FUNCTIONS: &[BuiltinFunction] = &[
    function("json_schema_valid(document, document) truth?", |args, _| {
        Ok(validate(args, "json_schema_valid")?.is_none().into())
    }),
    function("json_schema_validation_report(document, document) json?", |args, _| {
        let violation = validate(args, "json_schema_validation_report")?;
        Ok(violation.map_or_else(|| r#"{"valid": true}"#.to_owned(), |found| found.report()).into())
    }),
];

/// The URL under which the schema is compiled. Nothing is loaded from it.
const SCHEMA_URL: &str = "json-schema:///schema";

/// A format that rejects numbers such as `1.0`, which the validator counts as integers and MySQL does not.
const INTEGER_FORMAT: &str = "mysql-integer";
const BACKTRACKING_SYNTAX: &[&str] = &["(?=", "(?!", "(?<=", "(?<!", "\\1", "\\2", "\\3"];
/// The keywords whose value is a schema or a list of schemas.
const SCHEMA_KEYWORDS: &[&str] =
    &["additionalItems", "additionalProperties", "allOf", "anyOf", "items", "not", "oneOf"];
/// The keywords whose value maps names to schemas.
const SCHEMA_MAP_KEYWORDS: &[&str] =
    &["definitions", "$defs", "dependencies", "patternProperties", "properties"];

thread_local! {
    /// The last schema that this thread compiled. A CHECK constraint uses the same schema for every row.
    static LAST_SCHEMA: RefCell<Option<(Json, Schemas, SchemaIndex)>> = const { RefCell::new(None) };
}

/// The first requirement that a document fails. Both locations are URI fragments.
struct Violation {
    keyword: &'static str,
    schema_location: String,
    document_location: String,
}

impl Violation {
    fn from_error(error: &ValidationError<'_, '_>) -> Self {
        let only_groups =
            matches!(error.kind, ErrorKind::Group | ErrorKind::Schema { .. } | ErrorKind::Reference { .. });
        if only_groups && let Some(cause) = error.causes.first() {
            return Self::from_error(cause);
        }
        let mut pointer = error.instance_location.to_string();
        if let ErrorKind::AdditionalProperties { got } = &error.kind
            && let Some(name) = got.first()
        {
            pointer = format!("{pointer}/{}", name.replace('~', "~0").replace('/', "~1"));
        }
        let keyword = match error.kind.keyword_path().map(|path| path.keyword) {
            Some("format") => "type",
            Some("exclusiveMinimum") => "minimum",
            Some("exclusiveMaximum") => "maximum",
            other => other.unwrap_or("$ref"),
        };
        let fragment = error.schema_url.split_once('#').map_or("", |(_, fragment)| fragment);
        Self { keyword, schema_location: format!("#{fragment}"), document_location: uri_fragment(&pointer) }
    }

    fn report(&self) -> String {
        let Self { keyword, schema_location, document_location } = self;
        let reason = format!(
            "The JSON document location '{document_location}' failed requirement '{keyword}' at JSON Schema location \
             '{schema_location}'"
        );
        let members = [
            ("valid", Json::Bool(false)),
            ("reason", reason.as_str().into()),
            ("schema-location", schema_location.as_str().into()),
            ("document-location", document_location.as_str().into()),
            ("schema-failed-keyword", (*keyword).into()),
        ];
        Json::Object(members.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()).to_string()
    }
}

fn uri_fragment(pointer: &str) -> String {
    pointer.bytes().fold("#".to_owned(), |mut text, byte| {
        match byte.is_ascii_alphanumeric() || b"/-._~".contains(&byte) {
            true => text.push(char::from(byte)),
            false => _ = write!(text, "%{byte:02X}"),
        }
        text
    })
}

fn validate(args: &Args<'_>, name: &str) -> FunctionResult<Option<Violation>> {
    let mut schema = document(args, 0)?;
    if !matches!(schema, Json::Object(_)) {
        let text = format!("Invalid JSON type in argument 1 to function {name}; an object is required.");
        return Err(SqlError::new(ER_INVALID_JSON_TYPE, text).into());
    }
    let instance = to_document(&document(args, 1)?);
    resolve_backtracking_patterns(&mut schema, &instance)?;
    LAST_SCHEMA.with_borrow_mut(|last| {
        let compiled = match last.take().filter(|(known, ..)| *known == schema) {
            Some(compiled) => compiled,
            None => compile(&schema, name).map(|(schemas, index)| (schema, schemas, index))?,
        };
        let (_, schemas, index) = last.insert(compiled);
        Ok(schemas.validate(&instance, *index).err().map(|error| Violation::from_error(&error)))
    })
}

/// Replaces each pattern with look-around or backreferences, which the validator lacks, by one that lists the
/// document's matching strings.
fn resolve_backtracking_patterns(schema: &mut Json, instance: &Document) -> SqlResult<()> {
    match schema {
        Json::Array(items) => {
            items.iter_mut().try_for_each(|item| resolve_backtracking_patterns(item, instance))
        }
        Json::Object(members) => members.iter_mut().try_for_each(|(name, value)| match value {
            Json::String(pattern)
                if name == "pattern" && BACKTRACKING_SYNTAX.iter().any(|it| pattern.contains(it)) =>
            {
                let listed = list_matches(pattern, instance).map_err(|error| {
                    SqlError::new(ER_WRONG_ARGUMENTS, format!("Incorrect pattern in a JSON Schema: {error}"))
                });
                listed.map(|listed| *pattern = listed)
            }
            Json::Array(_) if name == "enum" => Ok(()),
            _ => resolve_backtracking_patterns(value, instance),
        }),
        _ => Ok(()),
    }
}

fn list_matches(pattern: &str, instance: &Document) -> Result<String, Box<fancy_regex::Error>> {
    let regex = fancy_regex::Regex::new(pattern)?;
    // The first alternative matches nothing.
    let (mut listed, mut pending) = ("a^".to_owned(), vec![instance]);
    while let Some(value) = pending.pop() {
        match value {
            Document::String(text) if regex.is_match(text)? => {
                _ = write!(listed, "|^{}$", fancy_regex::escape(text))
            }
            Document::Array(items) => pending.extend(items),
            Document::Object(members) => pending.extend(members.values()),
            _ => {}
        }
    }
    Ok(listed)
}

fn compile(schema: &Json, function: &str) -> SqlResult<(Schemas, SchemaIndex)> {
    let mut schema = to_document(schema);
    adapt_to_mysql(&mut schema);
    let (mut compiler, mut schemas) = (Compiler::new(), Schemas::new());
    compiler.set_default_draft(Draft::V4);
    compiler.register_format(Format {
        name: INTEGER_FORMAT,
        func: |value| if value.is_f64() { Err("not an integer".into()) } else { Ok(()) },
    });
    // The default loader would read the server's files.
    compiler.use_loader(Box::new(SchemeUrlLoader::new()));
    let to_sql_error = |error| match error {
        CompileError::LoadUrlError { .. } | CompileError::UnsupportedUrlScheme { .. } => {
            SqlError::unsupported("references in JSON Schema")
        }
        other => {
            let reason = format!("{other:#}").replace(SCHEMA_URL, "").replace('\n', " ");
            SqlError::new(
                ER_WRONG_ARGUMENTS,
                format!("Incorrect arguments to {function}: the schema is invalid: {reason}"),
            )
        }
    };
    compiler.add_resource(SCHEMA_URL, schema).map_err(to_sql_error)?;
    let index = compiler.compile(SCHEMA_URL, &mut schemas).map_err(to_sql_error)?;
    Ok((schemas, index))
}

/// Removes the keywords that MySQL ignores: `format`, identifiers, and forms that only later drafts allow.
/// Adds [`INTEGER_FORMAT`] where it applies.
fn adapt_to_mysql(schema: &mut Document) {
    let members = match schema {
        Document::Array(schemas) => return schemas.iter_mut().for_each(adapt_to_mysql),
        Document::Object(members) => members,
        _ => return,
    };
    let has_bound = ["minimum", "maximum"].map(|bound| members.contains_key(bound));
    members.retain(|keyword, value| match keyword.as_str() {
        "$schema" | "id" | "format" => false,
        "exclusiveMinimum" => value.is_boolean() && has_bound[0],
        "exclusiveMaximum" => value.is_boolean() && has_bound[1],
        "required" => value.as_array().is_some_and(|names| !names.is_empty()),
        _ => true,
    });
    let allows = |name: &str| {
        members
            .get("type")
            .is_some_and(|ty| ty == name || ty.as_array().is_some_and(|all| all.iter().any(|ty| ty == name)))
    };
    if allows("integer") && !allows("number") {
        members.insert("format".to_owned(), INTEGER_FORMAT.into());
    }
    for (keyword, value) in members {
        if SCHEMA_KEYWORDS.contains(&keyword.as_str()) {
            adapt_to_mysql(value);
        } else if let (true, Document::Object(schemas)) =
            (SCHEMA_MAP_KEYWORDS.contains(&keyword.as_str()), value)
        {
            schemas.values_mut().for_each(adapt_to_mysql);
        }
    }
}

fn to_document(json: &Json) -> Document {
    match json {
        Json::Null => Document::Null,
        Json::Bool(value) => (*value).into(),
        Json::Numeric(JsonNumber::Int(value)) => (*value).into(),
        Json::Numeric(JsonNumber::UInt(value)) => (*value).into(),
        Json::Numeric(number) => number.as_f64().into(),
        Json::String(text) => text.as_str().into(),
        Json::Array(items) => items.iter().map(to_document).collect(),
        Json::Object(members) => {
            members.iter().map(|(name, value)| (name.clone(), to_document(value))).collect()
        }
    }
}
