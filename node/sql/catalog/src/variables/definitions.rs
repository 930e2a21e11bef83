//! What system variables there are: `table.txt` says it, one a line.

use std::sync::LazyLock;

use node_sql_types::charset::is_spoken;
use node_sql_types::collation::{charset_named, collation_named};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::Value;
use node_sql_types::zone::Zone;

/// What may be assigned.
#[derive(Debug)]
pub(super) enum Kind {
    /// ON or OFF, as 1 or 0.
    Bool,
    /// An integer within bounds (values outside are brought to the nearest bound, as MySQL does).
    Int(i128, i128),
    /// The same, which clients take for one with a sign.
    Signed(i128, i128),
    /// A number with a point.
    Double,
    /// Any string.
    Text,
    /// One of these, or its number.
    Enum(Vec<&'static str>),
    /// Some of these.
    Set(Vec<&'static str>),
    /// A character set.
    Charset,
    /// A collation.
    Collation,
    /// A set of SQL modes.
    SqlMode,
    /// `name=on,other=off`: what an assignment does not name stays.
    Flags,
    /// A time zone.
    TimeZone,
    /// What months and days are called.
    Locale,
}

/// Where a variable exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reach {
    Both,
    Global,
    Session,
}

/// What comes of an assignment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    /// The value takes effect.
    Acts,
    /// The value of a parameter takes effect when the instance starts; SET gets 1238.
    Startup,
    /// Every value is honoured, because it only allows the server to skip work.
    Permits,
    /// The value is stored and shown, with a warning that it has no effect.
    Tunes,
    /// Another value gives a warning and is not stored.
    Ignored,
    /// Only the value that it has is taken.
    Refused,
    /// 1238 for another value than it has.
    State,
    /// 1238.
    Fixed,
}

#[derive(Debug)]
pub(super) struct Definition {
    pub(super) name: &'static str,
    pub(super) reach: Reach,
    pub(super) effect: Effect,
    pub(super) kind: Kind,
    pub(super) default: &'static str,
    /// The variable that this is another name of.
    other: Option<&'static str>,
}

impl Definition {
    /// Tells something of the variable, or of the one that this is another name of.
    pub(super) fn meant<T>(&'static self, tell: impl FnOnce(&'static Self) -> T) -> T {
        tell(self.other.and_then(|other| definition(other).ok()).unwrap_or(self))
    }
}

/// Every variable, sorted by name.
static TABLE: LazyLock<Vec<Definition>> = LazyLock::new(|| {
    let lines = include_str!("table.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines
        .map(|line| read(line).unwrap_or_else(|| panic!("a line of the table of variables: {line}")))
        .collect()
});

fn read(line: &'static str) -> Option<Definition> {
    let next = |text: &'static str| match text.split_once(' ') {
        Some((word, rest)) => (word, rest.trim_start()),
        None => (text, ""),
    };
    let (name, rest) = next(line);
    let (reach, rest) = next(rest);
    let (effect, rest) = next(rest);
    let reach = match reach {
        "both" => Reach::Both,
        "global" => Reach::Global,
        "session" => Reach::Session,
        _ => return None,
    };
    let effect = match effect {
        "acts" => Effect::Acts,
        "startup" => Effect::Startup,
        "permits" => Effect::Permits,
        "tunes" => Effect::Tunes,
        "ignored" => Effect::Ignored,
        "refused" => Effect::Refused,
        "state" => Effect::State,
        "fixed" => Effect::Fixed,
        "as" => {
            let (effect, kind) = (Effect::Fixed, Kind::Text);
            return Some(Definition { name, reach, effect, kind, default: "", other: Some(rest) });
        }
        _ => return None,
    };
    let (kind, default) = next(rest);
    Some(Definition { name, reach, effect, kind: kind_of(kind)?, default, other: None })
}

fn kind_of(text: &'static str) -> Option<Kind> {
    if let Some(choices) = text.strip_prefix("one(").and_then(|rest| rest.strip_suffix(')')) {
        return Some(Kind::Enum(choices.split(',').collect()));
    }
    if let Some(choices) = text.strip_prefix("set(").and_then(|rest| rest.strip_suffix(')')) {
        return Some(Kind::Set(choices.split(',').collect()));
    }
    let whole: [(_, fn(_, _) -> _); 2] = [("int", Kind::Int), ("signed", Kind::Signed)];
    for (word, kind) in whole {
        let Some(bounds) = text.strip_prefix(word) else { continue };
        let all = (i128::from(i64::MIN), i128::from(u64::MAX));
        let Some(bounds) = bounds.strip_prefix('(').and_then(|rest| rest.strip_suffix(')')) else {
            return bounds.is_empty().then(|| kind(all.0, all.1));
        };
        let (low, high) = bounds.split_once("..")?;
        return Some(kind(low.parse().ok()?, if high.is_empty() { all.1 } else { high.parse().ok()? }));
    }
    Some(match text {
        "bool" => Kind::Bool,
        "real" => Kind::Double,
        "text" => Kind::Text,
        "charset" => Kind::Charset,
        "collation" => Kind::Collation,
        "sql_mode" => Kind::SqlMode,
        "flags" => Kind::Flags,
        "time_zone" => Kind::TimeZone,
        "locale" => Kind::Locale,
        _ => return None,
    })
}

/// Every variable, sorted by name.
pub(super) fn all() -> &'static [Definition] {
    &TABLE
}

/// The variable of a name, or of another name of it; 1193 if there is none.
pub(super) fn definition(name: &str) -> SqlResult<&'static Definition> {
    let name = name.to_ascii_lowercase();
    let at = TABLE.binary_search_by(|known| known.name.cmp(&name));
    let found = &TABLE[at.map_err(|_| SqlError::unknown_variable(&name))?];
    found.other.map_or(Ok(found), definition)
}

/// As SHOW VARIABLES prints it.
pub(super) fn display(definition: &Definition, value: &Value) -> String {
    match (&definition.kind, value) {
        (Kind::Bool, Value::Int(value)) => if *value == 0 { "OFF" } else { "ON" }.to_owned(),
        (Kind::Double, Value::Double(value)) => format!("{value:.6}"),
        (_, value) => value.display().unwrap_or_default(),
    }
}

/// Brings a value into the form of the variable, or refuses it.
pub(super) fn check(found: &Definition, value: &Value) -> SqlResult<Value> {
    let shown = value.display().unwrap_or_else(|| "NULL".to_owned());
    let refuse = || SqlError::wrong_variable_value(found.name, &shown);
    let wrong_type = || SqlError::new(1232, format!("Incorrect argument type to variable '{}'", found.name));
    match &found.kind {
        Kind::Bool => match shown.to_ascii_uppercase().as_str() {
            "1" | "ON" | "TRUE" => Ok(Value::Int(1)),
            "0" | "OFF" | "FALSE" => Ok(Value::Int(0)),
            _ => Err(refuse()),
        },
        Kind::Int(low, high) | Kind::Signed(low, high) => {
            let number = match value {
                Value::Int(number) => i128::from(*number),
                Value::UInt(number) => i128::from(*number),
                // Huge numbers arrive as decimals.
                Value::Text(text) if !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit()) => {
                    text.parse().unwrap_or(i128::MAX)
                }
                Value::Text(text) => text.parse().map_err(|_| wrong_type())?,
                _ => return Err(wrong_type()),
            };
            Ok(integer(number.clamp(*low, *high)))
        }
        Kind::Double => match value {
            Value::Double(number) => Ok(Value::Double(*number)),
            _ => shown.parse().map(Value::Double).map_err(|_| wrong_type()),
        },
        Kind::Text => Ok(value.text().into_owned().into()),
        Kind::Flags => flags(found, found.default, &shown),
        Kind::Enum(choices) => {
            let choice = match value {
                Value::Int(number) => usize::try_from(*number).ok().and_then(|n| choices.get(n)),
                _ => choices.iter().find(|c| c.eq_ignore_ascii_case(&shown)),
            };
            choice.map(|c| (*c).into()).ok_or_else(refuse)
        }
        Kind::Set(choices) => {
            let given: Vec<&str> = shown.split(',').collect();
            let is = |one: &str, choice: &str| one.trim().eq_ignore_ascii_case(choice);
            if !given.iter().all(|one| choices.iter().any(|choice| is(one, choice))) {
                return Err(refuse());
            }
            let chosen = choices.iter().filter(|choice| given.iter().any(|one| is(one, choice)));
            Ok(chosen.copied().collect::<Vec<_>>().join(",").into())
        }
        Kind::Charset => {
            if value.is_null() {
                // `SET character_set_results = NULL`: results as they are.
                return if found.name == "character_set_results" { Ok(Value::Null) } else { Err(refuse()) };
            }
            let charset = charset_named(&shown)?.info().charset;
            if found.name == "character_set_client" && !is_spoken(charset) {
                return Err(refuse());
            }
            Ok(charset.into())
        }
        Kind::Collation => Ok(collation_named(&shown)?.name().into()),
        Kind::SqlMode => {
            sql_mode(value, &shown).map_err(|unknown| SqlError::wrong_variable_value(found.name, unknown))
        }
        Kind::Locale => match node_sql_types::locales::locale(&shown) {
            Some((name, _)) => Ok(name.into()),
            None => Err(SqlError::new(1649, format!("Unknown locale: '{shown}'"))),
        },
        Kind::TimeZone => match Zone::by_name(&shown) {
            Some(_) => Ok(Value::Text(shown)),
            None => Err(SqlError::new(1298, format!("Unknown or incorrect time zone: '{shown}'"))),
        },
    }
}

/// What flags are after an assignment, if they were so before; `default` alone stands for all of them.
pub(super) fn flags(found: &Definition, before: &str, given: &str) -> SqlResult<Value> {
    let mut all: Vec<(&str, &str)> = before.split(',').filter_map(|flag| flag.split_once('=')).collect();
    let default =
        |name: &str| found.default.split(',').find_map(|flag| flag.strip_prefix(name)?.strip_prefix('='));
    for flag in given.split(',').map(str::trim).filter(|flag| !flag.is_empty()) {
        if flag.eq_ignore_ascii_case("default") {
            all = found.default.split(',').filter_map(|flag| flag.split_once('=')).collect();
            continue;
        }
        let known = flag.split_once('=').and_then(|(name, to)| {
            let flag = all.iter_mut().find(|(known, _)| known.eq_ignore_ascii_case(name.trim()))?;
            let words = ["on", "off"].into_iter().find(|word| word.eq_ignore_ascii_case(to.trim()));
            flag.1 =
                words.or_else(|| default(flag.0).filter(|_| to.trim().eq_ignore_ascii_case("default")))?;
            Some(())
        });
        known.ok_or_else(|| SqlError::wrong_variable_value(found.name, flag))?;
    }
    Ok(all.iter().map(|(name, to)| format!("{name}={to}")).collect::<Vec<_>>().join(",").into())
}

fn integer(number: i128) -> Value {
    match i64::try_from(number) {
        Ok(number) => Value::Int(number),
        Err(_) => Value::UInt(u64::try_from(number).unwrap_or(u64::MAX)),
    }
}

/// What a `sql_mode` says, or which part of it says nothing.
fn sql_mode<'s>(value: &Value, shown: &'s str) -> Result<Value, &'s str> {
    if let Value::Int(0) = value {
        return Ok(Value::Text(String::new()));
    }
    let mut modes: Vec<&str> = Vec::new();
    for mode in shown.split(',').map(str::trim).filter(|m| !m.is_empty()) {
        let known = SQL_MODES.iter().find(|m| m.eq_ignore_ascii_case(mode)).ok_or(mode)?;
        let expanded: &[&str] = match *known {
            "TRADITIONAL" => &[
                "STRICT_TRANS_TABLES",
                "STRICT_ALL_TABLES",
                "NO_ZERO_IN_DATE",
                "NO_ZERO_DATE",
                "ERROR_FOR_DIVISION_BY_ZERO",
                "TRADITIONAL",
                "NO_ENGINE_SUBSTITUTION",
            ],
            "ANSI" => &[
                "REAL_AS_FLOAT",
                "PIPES_AS_CONCAT",
                "ANSI_QUOTES",
                "IGNORE_SPACE",
                "ONLY_FULL_GROUP_BY",
                "ANSI",
            ],
            _ => std::slice::from_ref(known),
        };
        for mode in expanded {
            if !modes.contains(mode) {
                modes.push(mode);
            }
        }
    }
    // MySQL shows them in the order of its own list.
    modes.sort_by_key(|m| SQL_MODES.iter().position(|k| k == m));
    Ok(Value::Text(modes.join(",")))
}

const SQL_MODES: &[&str] = &[
    "REAL_AS_FLOAT",
    "PIPES_AS_CONCAT",
    "ANSI_QUOTES",
    "IGNORE_SPACE",
    "ONLY_FULL_GROUP_BY",
    "NO_UNSIGNED_SUBTRACTION",
    "NO_DIR_IN_CREATE",
    "ANSI",
    "NO_AUTO_VALUE_ON_ZERO",
    "NO_BACKSLASH_ESCAPES",
    "STRICT_TRANS_TABLES",
    "STRICT_ALL_TABLES",
    "NO_ZERO_IN_DATE",
    "NO_ZERO_DATE",
    "ALLOW_INVALID_DATES",
    "ERROR_FOR_DIVISION_BY_ZERO",
    "TRADITIONAL",
    "HIGH_NOT_PRECEDENCE",
    "NO_ENGINE_SUBSTITUTION",
    "PAD_CHAR_TO_FULL_LENGTH",
    "TIME_TRUNCATE_FRACTIONAL",
];
