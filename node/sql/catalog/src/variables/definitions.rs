//! System variable definitions, parsed from `table.txt`, and validation of their values.

use std::sync::LazyLock;

use node_error_codes::{ER_UNKNOWN_LOCALE, ER_UNKNOWN_TIME_ZONE, ER_WRONG_TYPE_FOR_VAR};
use node_sql_types::charset::is_valid_client_charset;
use node_sql_types::collation::{charset_default_collation, collation_by_name};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::sql_mode::{SqlMode, UnknownSqlMode};
use node_sql_types::time_zone::SqlTimeZone;
use node_sql_types::types::Value;

use super::authentication::AuthenticationPolicy;

/// The values that a system variable accepts.
#[derive(Debug)]
pub(super) enum VariableType {
    /// ON or OFF, stored as 1 or 0.
    Bool,
    /// An integer in a range. Values outside it are clamped, as in MySQL.
    Int(i128, i128),
    /// Like `Int`, but reported to clients as signed.
    Signed(i128, i128),
    Double,
    Text,
    /// One of these choices, by name or index.
    Enum(Vec<&'static str>),
    /// Any subset of these choices.
    Set(Vec<&'static str>),
    Charset,
    Collation,
    SqlMode,
    /// A list such as `name=on,other=off`. Flags that an assignment omits are unchanged.
    Flags,
    TimeZone,
    /// A locale for month and day names.
    Locale,
    /// Up to three authentication factors, as in `authentication_policy`.
    AuthenticationPolicy,
}

/// Whether a variable has global scope, session scope or both.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum VariableScopes {
    Both,
    Global,
    Session,
}

/// What happens when a variable is assigned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum VariableAssignmentEffect {
    /// The value takes effect.
    Applied,
    /// The variable can be set only as a cluster parameter, which takes effect when the instance starts. SET
    /// fails with error 1238.
    AtStartup,
    /// The variable only permits the server to skip work, so any value is accepted and none changes the
    /// server's behaviour.
    PermissionOnly,
    /// The value is stored and shown, with a warning that it has no effect.
    StoredOnly,
    /// A non-default value raises a warning and is not stored.
    Ignored,
    /// SET accepts only the default value.
    Refused,
    /// Reports instance state; assigning a different value fails with error 1238.
    InstanceState,
    /// Every assignment fails with error 1238.
    ReadOnly,
}

#[derive(Debug)]
pub(super) struct VariableDef {
    pub(super) name: &'static str,
    pub(super) scopes: VariableScopes,
    pub(super) effect: VariableAssignmentEffect,
    pub(super) kind: VariableType,
    pub(super) default: &'static str,
    /// The variable for which this name is an alias.
    alias_of: Option<&'static str>,
}

impl VariableDef {
    /// Calls `f` with this variable's definition or, if this is an alias, with the definition of the aliased
    /// variable.
    pub(super) fn with_alias_resolved<T>(&'static self, f: impl FnOnce(&'static Self) -> T) -> T {
        f(self.alias_of.and_then(|alias_of| definition(alias_of).ok()).unwrap_or(self))
    }
}

/// Every variable, sorted by name.
static VARIABLE_DEFS: LazyLock<Vec<VariableDef>> = LazyLock::new(|| {
    let lines = include_str!("table.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines
        .map(|line| {
            parse_definition(line).unwrap_or_else(|| panic!("invalid line in variables/table.txt: {line}"))
        })
        .collect()
});

fn parse_definition(line: &'static str) -> Option<VariableDef> {
    let next = |text: &'static str| match text.split_once(' ') {
        Some((word, rest)) => (word, rest.trim_start()),
        None => (text, ""),
    };
    let (name, rest) = next(line);
    let (scopes, rest) = next(rest);
    let (effect, rest) = next(rest);
    let scopes = match scopes {
        "both" => VariableScopes::Both,
        "global" => VariableScopes::Global,
        "session" => VariableScopes::Session,
        _ => return None,
    };
    let effect = match effect {
        "acts" => VariableAssignmentEffect::Applied,
        "startup" => VariableAssignmentEffect::AtStartup,
        "permits" => VariableAssignmentEffect::PermissionOnly,
        "tunes" => VariableAssignmentEffect::StoredOnly,
        "ignored" => VariableAssignmentEffect::Ignored,
        "refused" => VariableAssignmentEffect::Refused,
        "state" => VariableAssignmentEffect::InstanceState,
        "fixed" => VariableAssignmentEffect::ReadOnly,
        "as" => {
            let (effect, kind) = (VariableAssignmentEffect::ReadOnly, VariableType::Text);
            return Some(VariableDef { name, scopes, effect, kind, default: "", alias_of: Some(rest) });
        }
        _ => return None,
    };
    let (kind, default) = next(rest);
    Some(VariableDef { name, scopes, effect, kind: parse_variable_type(kind)?, default, alias_of: None })
}

fn parse_variable_type(text: &'static str) -> Option<VariableType> {
    if let Some(choices) = text.strip_prefix("one(").and_then(|rest| rest.strip_suffix(')')) {
        return Some(VariableType::Enum(choices.split(',').collect()));
    }
    if let Some(choices) = text.strip_prefix("set(").and_then(|rest| rest.strip_suffix(')')) {
        return Some(VariableType::Set(choices.split(',').collect()));
    }
    let integer_types: [(_, fn(_, _) -> _); 2] =
        [("int", VariableType::Int), ("signed", VariableType::Signed)];
    for (word, kind) in integer_types {
        let Some(bounds) = text.strip_prefix(word) else { continue };
        let all = (i128::from(i64::MIN), i128::from(u64::MAX));
        let Some(bounds) = bounds.strip_prefix('(').and_then(|rest| rest.strip_suffix(')')) else {
            return bounds.is_empty().then(|| kind(all.0, all.1));
        };
        let (low, high) = bounds.split_once("..")?;
        return Some(kind(low.parse().ok()?, if high.is_empty() { all.1 } else { high.parse().ok()? }));
    }
    Some(match text {
        "bool" => VariableType::Bool,
        "real" => VariableType::Double,
        "text" => VariableType::Text,
        "charset" => VariableType::Charset,
        "collation" => VariableType::Collation,
        "sql_mode" => VariableType::SqlMode,
        "flags" => VariableType::Flags,
        "time_zone" => VariableType::TimeZone,
        "locale" => VariableType::Locale,
        "policy" => VariableType::AuthenticationPolicy,
        _ => return None,
    })
}

/// Every variable, sorted by name.
pub(super) fn all() -> &'static [VariableDef] {
    &VARIABLE_DEFS
}

/// Looks up a variable by name or alias. Fails with error 1193 if it is unknown.
pub(super) fn definition(name: &str) -> SqlResult<&'static VariableDef> {
    let find = |name: &str| VARIABLE_DEFS.binary_search_by(|known| known.name.cmp(name));
    let at = find(name).or_else(|_| find(&name.to_ascii_lowercase()));
    let variable = &VARIABLE_DEFS[at.map_err(|_| SqlError::unknown_variable(name.to_ascii_lowercase()))?];
    variable.alias_of.map_or(Ok(variable), definition)
}

/// Formats a value for SHOW VARIABLES.
pub(super) fn display_value(definition: &VariableDef, value: &Value) -> String {
    match (&definition.kind, value) {
        (VariableType::Bool, Value::Int(value)) => if *value == 0 { "OFF" } else { "ON" }.to_owned(),
        (VariableType::Double, Value::Double(value)) => format!("{value:.6}"),
        (_, value) => value.display().unwrap_or_default(),
    }
}

/// Validates a value and converts it to the variable's type.
pub(super) fn validate_value(variable: &VariableDef, value: &Value) -> SqlResult<Value> {
    let shown = value.display().unwrap_or_else(|| "NULL".to_owned());
    let refuse = || SqlError::wrong_variable_value(variable.name, &shown);
    let wrong_type = || {
        SqlError::new(
            ER_WRONG_TYPE_FOR_VAR,
            format!("Incorrect argument type to variable '{}'", variable.name),
        )
    };
    match &variable.kind {
        VariableType::Bool => match shown.to_ascii_uppercase().as_str() {
            "1" | "ON" | "TRUE" => Ok(Value::Int(1)),
            "0" | "OFF" | "FALSE" => Ok(Value::Int(0)),
            _ => Err(refuse()),
        },
        VariableType::Int(low, high) | VariableType::Signed(low, high) => {
            let number = match value {
                Value::Int(number) => i128::from(*number),
                Value::UInt(number) => i128::from(*number),
                // Very large integers arrive as decimal strings.
                Value::Text(text) if !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit()) => {
                    text.parse().unwrap_or(i128::MAX)
                }
                Value::Text(text) => text.parse().map_err(|_| wrong_type())?,
                _ => return Err(wrong_type()),
            };
            Ok(integer_value(number.clamp(*low, *high)))
        }
        VariableType::Double => match value {
            Value::Double(number) => Ok(Value::Double(*number)),
            _ => shown.parse().map(Value::Double).map_err(|_| wrong_type()),
        },
        VariableType::Text => Ok(value.text().into_owned().into()),
        VariableType::Flags => apply_flag_assignments(variable, variable.default, &shown),
        VariableType::Enum(choices) => {
            let choice = match value {
                Value::Int(number) => usize::try_from(*number).ok().and_then(|n| choices.get(n)),
                _ => choices.iter().find(|c| c.eq_ignore_ascii_case(&shown)),
            };
            choice.map(|c| (*c).into()).ok_or_else(refuse)
        }
        VariableType::Set(choices) => {
            let given: Vec<&str> = shown.split(',').collect();
            let is = |one: &str, choice: &str| one.trim().eq_ignore_ascii_case(choice);
            if !given.iter().all(|one| choices.iter().any(|choice| is(one, choice))) {
                return Err(refuse());
            }
            let chosen = choices.iter().filter(|choice| given.iter().any(|one| is(one, choice)));
            Ok(chosen.copied().collect::<Vec<_>>().join(",").into())
        }
        VariableType::Charset => {
            if value.is_null() {
                // `SET character_set_results = NULL` disables result conversion.
                return if variable.name == "character_set_results" {
                    Ok(Value::Null)
                } else {
                    Err(refuse())
                };
            }
            let charset = charset_default_collation(&shown)?.info().charset;
            if variable.name == "character_set_client" && !is_valid_client_charset(charset) {
                return Err(refuse());
            }
            Ok(charset.into())
        }
        VariableType::Collation => Ok(collation_by_name(&shown)?.name().into()),
        VariableType::SqlMode if matches!(value, Value::Int(0)) => Ok("".into()),
        VariableType::SqlMode => match shown.parse::<SqlMode>() {
            Ok(modes) => Ok(Value::Text(modes.to_string())),
            Err(UnknownSqlMode(name)) => Err(SqlError::wrong_variable_value(variable.name, &name)),
        },
        VariableType::Locale => match node_sql_types::locales::find_locale(&shown) {
            Some((name, _)) => Ok(name.into()),
            None => Err(SqlError::new(ER_UNKNOWN_LOCALE, format!("Unknown locale: '{shown}'"))),
        },
        VariableType::AuthenticationPolicy => match AuthenticationPolicy::parse(&shown) {
            Some(_) => Ok(Value::Text(shown)),
            None => Err(refuse()),
        },
        VariableType::TimeZone => match SqlTimeZone::by_name(&shown) {
            Some(_) => Ok(Value::Text(shown)),
            None => {
                Err(SqlError::new(ER_UNKNOWN_TIME_ZONE, format!("Unknown or incorrect time zone: '{shown}'")))
            }
        },
    }
}

/// Applies an assignment such as `name=on,other=off` to the previous value of a flag list variable. A bare
/// `default` resets all flags.
pub(super) fn apply_flag_assignments(variable: &VariableDef, before: &str, given: &str) -> SqlResult<Value> {
    let mut all: Vec<(&str, &str)> = before.split(',').filter_map(|flag| flag.split_once('=')).collect();
    let default =
        |name: &str| variable.default.split(',').find_map(|flag| flag.strip_prefix(name)?.strip_prefix('='));
    for flag in given.split(',').map(str::trim).filter(|flag| !flag.is_empty()) {
        if flag.eq_ignore_ascii_case("default") {
            all = variable.default.split(',').filter_map(|flag| flag.split_once('=')).collect();
            continue;
        }
        let known = flag.split_once('=').and_then(|(name, to)| {
            let flag = all.iter_mut().find(|(known, _)| known.eq_ignore_ascii_case(name.trim()))?;
            let words = ["on", "off"].into_iter().find(|word| word.eq_ignore_ascii_case(to.trim()));
            flag.1 =
                words.or_else(|| default(flag.0).filter(|_| to.trim().eq_ignore_ascii_case("default")))?;
            Some(())
        });
        known.ok_or_else(|| SqlError::wrong_variable_value(variable.name, flag))?;
    }
    Ok(all.iter().map(|(name, to)| format!("{name}={to}")).collect::<Vec<_>>().join(",").into())
}

fn integer_value(number: i128) -> Value {
    match i64::try_from(number) {
        Ok(number) => Value::Int(number),
        Err(_) => Value::UInt(u64::try_from(number).unwrap_or(u64::MAX)),
    }
}
