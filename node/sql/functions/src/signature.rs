//! The signatures of MySQL's built-in functions. A signature holds everything that other code needs to know about a
//! function, and is declared next to its implementation:
//!
//! ```text
//! mid substr substring(text:counted, whole[, whole]) like
//! get_lock(text, text) int? 1, volatile, not in defaults
//! ```
//!
//! | Part | Meaning |
//! |---|---|
//! | Names | The function and its synonyms. |
//! | Arguments | An [`ArgType`], and after `:` a [`ParameterRule`]. `[]` encloses optional ones. `…` repeats the last. |
//! | Result | A [`ReturnType`], a mark for its [`Nullability`], and its length in characters. |
//! | Options | A [`Volatility`], each [`Property`], and `in` with the collation that the result always has. |

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use node_sql_catalog::parameters::{ParameterContext, ParameterType};
use node_sql_catalog::plan::BindParameterSource;
use node_sql_types::types::{GeometryKind, Value};
use serde::Deserialize;
use serde::de::value::{BorrowedStrDeserializer, Error};

use super::sqlite_binding::ScalarFn;

/// The maximum argument count of a variadic function.
pub const UNLIMITED_ARGS: usize = usize::MAX;

/// The most arguments passed directly to a function. It is below SQLite's limit, because some functions take
/// an extra internal argument.
pub const MAX_DIRECT_ARGS: usize = 990;

/// A built-in MySQL function whose translation to SQLite depends only on its arguments: its signature and
/// implementation.
pub(super) struct BuiltinFunction {
    declaration: &'static str,
    pub(super) call: ScalarFn,
    length: Option<MaxLengthFn>,
}

/// Computes the maximum length of a result in characters, or `None` if it is unknown.
pub type MaxLengthFn = fn(&Operands<'_>) -> Option<u64>;

pub(super) const fn function(declaration: &'static str, call: ScalarFn) -> BuiltinFunction {
    BuiltinFunction { declaration, call, length: None }
}

impl BuiltinFunction {
    /// Sets the function that computes the result's maximum length.
    pub(super) const fn length(self, length: MaxLengthFn) -> Self {
        Self { length: Some(length), ..self }
    }
    pub(super) fn names(&self) -> impl Iterator<Item = &'static str> + use<> {
        declared_names(self.declaration)
    }
    pub(super) fn signature(&self) -> Signature {
        let mut signature = Signature::parse(self.declaration).expect("built-in signatures are well-formed");
        if let Some(length) = self.length {
            signature.metadata.length = MaxResultLength::TextFn(length);
        }
        signature
    }
}

/// Returns the names with which the text of a signature begins.
pub fn declared_names(declaration: &'static str) -> impl Iterator<Item = &'static str> {
    declaration.split('(').next().unwrap_or_default().split(' ')
}

/// Parses a keyword of a signature.
fn parse_keyword<T: Deserialize<'static>>(word: &'static str) -> Option<T> {
    T::deserialize(BorrowedStrDeserializer::<Error>::new(word)).ok()
}

#[derive(Clone, Debug)]
pub struct Signature {
    /// The minimum and maximum number of arguments.
    pub arg_count: (usize, usize),
    /// The last one applies to all further arguments.
    arguments: Vec<Argument>,
    pub return_type: ReturnType,
    /// The declared result length in characters.
    pub max_chars: Option<u32>,
    pub metadata: ResultMetadata,
    /// The collation that the result always has.
    pub collation: Option<&'static str>,
    volatility: Volatility,
    properties: Vec<Property>,
}

/// What a function's result depends on besides its arguments, from the most stable to the least.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "lowercase")]
pub enum Volatility {
    /// Nothing. Only such a function may be used in a generated column, a CHECK constraint or a functional index.
    #[default]
    Immutable,
    /// The statement's start time, as for `NOW()`. The binary log passes that time to a replica.
    Clock,
    /// State of the session or server that is fixed during a statement, as for `USER()`. A replica has other state.
    Session,
    /// State that can change during a statement, so no result is reused. An index lookup may still read it only
    /// once, as in `WHERE id = LAST_INSERT_ID()`.
    Changing,
    /// Each call returns a new value or has a side effect. `WHERE id = FLOOR(RAND() * 10)` calls it for every row.
    Volatile,
}

/// A rule of MySQL that applies to only some functions.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
pub enum Property {
    /// The first argument decides whether the others are binary, as in `REPLACE(blob_column, 'a', 'b')`.
    #[serde(rename = "as first")]
    BinaryIfFirstIs,
    /// The result is binary if any argument is, as in `CONCAT_WS(',', name, blob_column)`.
    #[serde(rename = "as any")]
    BinaryIfAnyIs,
    /// `f(a, b, c)` equals `f(f(a, b), c)`, so a call with very many arguments can be split.
    #[serde(rename = "associative")]
    Associative,
    /// A call does more than return a value, so it matters for which rows it is made.
    #[serde(rename = "side effects")]
    HasSideEffects,
    /// The result can be out of range (error 1690), as for `EXP(1000)`.
    #[serde(rename = "overflows")]
    Overflows,
    /// The aggregate needs its rows sorted by group, so MySQL does not group them in a temporary table.
    #[serde(rename = "sorts")]
    NeedsSortedRows,
    /// The result is one of the arguments. A date or time is assigned in its string form:
    /// `SET n = COALESCE(date_column)` stores the year, whereas `SET n = DATE(date_column)` stores all digits.
    #[serde(rename = "selects")]
    SelectsArgument,
    /// A string result cannot exceed `max_allowed_packet`, so strict mode does not make it nullable.
    #[serde(rename = "never too long")]
    NeverTooLong,
    /// In CREATE TABLE … SELECT, the result keeps an integer type that is smaller than BIGINT.
    #[serde(rename = "keeps small integers")]
    KeepsSmallIntegers,
    /// In CREATE TABLE … SELECT, a BIGINT result stays one even if its digits fit an INT.
    #[serde(rename = "keeps bigint")]
    KeepsBigint,
    /// With two or more arguments, a DATETIME result keeps its date where a time interval is expected.
    /// `ADDTIME(d, ADDTIME(d, 0))` is therefore NULL, whereas `ADDTIME(d, COALESCE(d))` adds the time of day.
    #[serde(rename = "keeps date")]
    KeepsDate,
    /// With an argument, the function is immutable, like `UNIX_TIMESTAMP(d)`.
    #[serde(rename = "immutable with arguments")]
    ImmutableWithArguments,
    /// MySQL allows the function in a generated column although it is not immutable.
    #[serde(rename = "allowed in tables")]
    AllowedInTables,
    /// MySQL refuses the function in a column's default (error 3770).
    #[serde(rename = "not in defaults")]
    NotInDefaults,
    /// MySQL refuses the function in the default of an added column, because a replica could fill the existing rows
    /// with other values (error 1674).
    #[serde(rename = "unsafe")]
    UnsafeForReplicas,
    /// The function converts times to or from the session's time zone.
    #[serde(rename = "session zone")]
    UsesSessionZone,
    /// The function looks up time zones by name, which a replica can do only if it has the time zone tables.
    #[serde(rename = "named zones")]
    UsesNamedZones,
}

/// One argument of a signature.
#[derive(Clone, Copy, Debug)]
pub struct Argument {
    pub ty: ArgType,
    pub rule: Option<ParameterRule>,
}

/// How a `?` parameter in an argument gets its type, where the [`ArgType`] does not say.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum ParameterRule {
    Int,
    Decimal,
    Bytes,
    Date,
    Time,
    /// A string whose characters are counted. A binary value, including a BIT, is counted in bytes.
    Counted,
    /// A number of rows, of at least 1, that is known before execution.
    Count,
    /// Like `Count`, but 0 is allowed.
    Offset,
    /// The result and all such arguments share one type. In `IFNULL(?, ?) = n`, both get the type of `n`.
    Result,
    /// Like `Result`, but the argument only receives the type, so `LEAST(?, ?, n)` compares strings.
    Follower,
    /// All such arguments share one type, but not with the result. In `FIELD(?, n)`, `?` gets the type of `n`.
    Peer,
}

impl Argument {
    fn parse(word: &'static str) -> Option<Self> {
        Some(match word.split_once(':') {
            Some((ty, rule)) => Self { ty: parse_keyword(ty)?, rule: Some(parse_keyword(rule)?) },
            None => Self { ty: parse_keyword(word)?, rule: None },
        })
    }

    /// Returns the type of the parameters in this argument, unless they share that of another argument.
    pub fn parameter_type(self) -> Option<ParameterType> {
        Some(match (self.rule, self.ty) {
            (Some(ParameterRule::Decimal), _) => ParameterType::Decimal,
            (Some(ParameterRule::Bytes), _) => ParameterType::Bytes,
            (Some(ParameterRule::Date), _) => ParameterType::Date,
            (Some(ParameterRule::Time), _) => ParameterType::Time,
            (Some(ParameterRule::Int), _) | (_, ArgType::Integer) => ParameterType::Int,
            (_, ArgType::Real) => ParameterType::Double,
            (_, ArgType::Date | ArgType::Time) => ParameterType::DateTime,
            (_, ArgType::Text | ArgType::Bytes) => ParameterType::Text,
            (_, ArgType::Any | ArgType::Document | ArgType::JsonValue) => return None,
        })
    }

    /// Returns the special context, if any, of an argument that is nothing but a parameter.
    pub fn parameter_context(self) -> Option<ParameterContext> {
        match self.rule {
            Some(ParameterRule::Counted) => Some(ParameterContext::CountedText),
            Some(ParameterRule::Count) => Some(ParameterContext::CountFrom(1)),
            Some(ParameterRule::Offset) => Some(ParameterContext::CountFrom(0)),
            _ => (self.ty == ArgType::JsonValue).then_some(ParameterContext::TextOrBytes),
        }
    }
}

/// The type to which a function argument is coerced.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum ArgType {
    /// A value of any type, which the implementation or a custom binding converts.
    Any,
    Text,
    /// A string's bytes in its own character set.
    Bytes,
    /// An integer; a string contributes its leading integer.
    #[serde(rename = "whole")]
    Integer,
    Real,
    Date,
    Time,
    /// A JSON document, or a string that is parsed as one.
    Document,
    /// A value to be inserted into a JSON document.
    #[serde(rename = "json")]
    JsonValue,
}

/// The result type of a function.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ReturnType {
    /// The type that a custom binding derives, or else that of the first argument.
    Any,
    Int,
    /// An integer that represents true or false.
    #[serde(rename = "truth")]
    Boolean,
    Unsigned,
    Double,
    /// A string in the connection collation, independent of the arguments.
    Text,
    /// A string with the arguments' collation. It is a text string even if the arguments are binary.
    #[serde(rename = "letters")]
    DerivedText,
    /// A string with the arguments' collation. It is binary if the arguments are binary, and by default as
    /// long as the first argument.
    #[serde(rename = "like")]
    SameAsInput,
    Blob,
    Date,
    DateTime,
    #[serde(rename = "json")]
    JsonDocument,
    #[serde(skip)]
    Geometry(GeometryKind),
    /// A point's coordinate or, with a second argument, the geometry with that coordinate set.
    Coordinate,
    /// A geometry's SRID or, with a second argument, the geometry with that SRID set.
    Srid,
    /// A string that describes the server or session.
    #[serde(rename = "system")]
    SystemText,
}

/// The length and nullability of a function's result column.
#[derive(Clone, Copy, Debug)]
pub struct ResultMetadata {
    pub length: MaxResultLength,
    pub nullable: Nullability,
}

/// The maximum length of a function's result in characters, which may be less than its type allows.
#[derive(Clone, Copy, Debug)]
pub enum MaxResultLength {
    /// The type's default length.
    FromType,
    /// An integer with this many digits.
    Digits(u32),
    /// A string whose length is computed from the operands.
    TextFn(MaxLengthFn),
    /// An integer whose length is computed from the operands.
    IntegerFn(fn(&[OperandInfo]) -> Option<u32>),
    /// The length was set explicitly by the code that translates this function to SQLite.
    Explicit,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Nullability {
    /// `?`: the result may be NULL regardless of the arguments, unless a custom binding knows better.
    Always,
    /// `!`
    Never,
    /// The default.
    IfAnyArgNullable,
}

impl ResultMetadata {
    /// The metadata of a result about which only the type is known: it has the type's default length and may
    /// be NULL.
    pub const UNKNOWN: Self = Self { length: MaxResultLength::FromType, nullable: Nullability::Always };
}

/// Static information about a function operand.
#[derive(Clone, Debug)]
pub struct OperandInfo {
    /// The maximum length of the operand as a string, in characters.
    pub characters: u32,
    /// For a number, the digits before the decimal point.
    pub digits: u32,
    pub nullable: bool,
    pub max_char_bytes: u32,
    /// The operand consists only of literals.
    pub constant: bool,
    pub literal: Option<Arc<BindParameterSource>>,
}

impl OperandInfo {
    pub fn literal_value(&self) -> Option<&Value> {
        if let BindParameterSource::Constant(value) = self.literal.as_deref()? { Some(value) } else { None }
    }
    /// Returns the operand's value if it is an integer literal.
    pub fn literal_integer(&self) -> Option<i64> {
        if let Value::Int(number) = self.literal_value()? { Some(*number) } else { None }
    }
}

/// A function's operands, used to compute its result length.
pub struct Operands<'o>(pub &'o [OperandInfo]);

impl Operands<'_> {
    /// Returns an operand's maximum length in characters.
    pub fn max_chars(&self, at: usize) -> u64 {
        self.0.get(at).map_or(0, |operand| operand.characters.into())
    }
    pub(super) fn max_bytes(&self, at: usize) -> u64 {
        self.max_chars(at) * self.0.get(at).map_or(0, |operand| operand.max_char_bytes.into())
    }
    /// Returns an integer literal operand, treating negative values as zero.
    pub(super) fn literal_count(&self, at: usize) -> Option<u64> {
        self.0.get(at)?.literal_integer().map(|number| u64::try_from(number).unwrap_or(0))
    }
    /// Returns a string literal operand.
    pub(super) fn literal_string(&self, at: usize) -> Option<&str> {
        if let Value::Text(text) = self.0.get(at)?.literal_value()? { Some(text) } else { None }
    }
}

impl Signature {
    /// Parses the text of a signature. Returns `None` if it is malformed.
    pub fn parse(declaration: &'static str) -> Option<Self> {
        let (list, rest) = declaration.split_once('(')?.1.split_once(") ")?;
        let words =
            |part: &'static str| part.split([',', ' ', '[', ']']).filter(|word| !matches!(*word, "" | "…"));
        let arguments = words(list).map(Argument::parse).collect::<Option<Vec<_>>>()?;
        let min_args = words(list.split('[').next()?).count();
        let max_args = if list.contains('…') { UNLIMITED_ARGS } else { arguments.len() };
        let mut options = rest.split(", ");
        let mut result = options.next()?.split(' ');
        let marked_type = result.next()?;
        let max_chars: Option<u32> = result.next().map(str::parse).transpose().ok()?;
        let ty = marked_type.trim_end_matches(['?', '!']);
        let nullable = match marked_type.strip_prefix(ty)? {
            "?" => Nullability::Always,
            "!" => Nullability::Never,
            _ => Nullability::IfAnyArgNullable,
        };
        let length = max_chars.map_or(MaxResultLength::FromType, MaxResultLength::Digits);
        let mut signature = Self {
            arg_count: (min_args, max_args),
            arguments,
            return_type: parse_keyword(ty)
                .or_else(|| GeometryKind::from_name(ty).map(ReturnType::Geometry))?,
            max_chars,
            metadata: ResultMetadata { length, nullable },
            collation: None,
            volatility: Volatility::default(),
            properties: Vec::new(),
        };
        for option in options {
            if let Some(collation) = option.strip_prefix("in ") {
                signature.collation = Some(collation);
            } else if let Some(volatility) = parse_keyword(option) {
                signature.volatility = volatility;
            } else {
                signature.properties.push(parse_keyword(option)?);
            }
        }
        Some(signature)
    }

    pub fn argument(&self, position: usize) -> Argument {
        let declared = self.arguments.get(position).or(self.arguments.last());
        declared.copied().unwrap_or(Argument { ty: ArgType::Any, rule: None })
    }

    pub fn has(&self, property: Property) -> bool {
        self.properties.contains(&property)
    }

    /// Returns the volatility of a call with this many arguments.
    pub fn volatility(&self, arg_count: usize) -> Volatility {
        let is_immutable = arg_count > 0 && self.has(Property::ImmutableWithArguments);
        if is_immutable { Volatility::Immutable } else { self.volatility }
    }
}

/// Returns the signatures of all functions that are declared as a [`BuiltinFunction`], by lowercase name.
pub fn signatures() -> &'static HashMap<&'static str, Signature> {
    static ALL: OnceLock<HashMap<&'static str, Signature>> = OnceLock::new();
    let entries =
        |function: &'static BuiltinFunction| function.names().map(|name| (name, function.signature()));
    ALL.get_or_init(|| super::functions().flat_map(entries).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn declaration_gives_every_part_of_the_signature() {
        let signature = Signature::parse("f g(text:counted[, whole, …]) int? 3, volatile, unsafe").unwrap();
        assert_eq!((signature.arg_count, signature.max_chars), ((1, UNLIMITED_ARGS), Some(3)));
        assert_eq!(signature.argument(0).parameter_context(), Some(ParameterContext::CountedText));
        assert_eq!(signature.argument(7).parameter_type(), Some(ParameterType::Int));
        assert_eq!(signature.volatility(1), Volatility::Volatile);
        assert_eq!(signature.properties, [Property::UnsafeForReplicas]);
    }

    #[test]
    fn misspelled_declarations_are_refused() {
        for text in ["f(txt) int", "f(text:cnt) int", "f() itn", "f() int x", "f() int, volatil", "f"] {
            assert!(Signature::parse(text).is_none(), "{text}");
        }
    }
}
