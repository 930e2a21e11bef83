//! MySQL function signatures: argument types, return type, result length and nullability. Each signature is
//! declared next to the function's implementation.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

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
    /// The signature, written as `names(arguments) result, …`.
    ///
    /// `[]` encloses optional arguments, and `…` repeats the last one. A `?` after the result type means
    /// always nullable and `!` never; otherwise the result is nullable if an argument is. A number after the
    /// type is its length in characters. [`Signature`] describes the trailing options.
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
        self.declaration.split('(').next().unwrap_or_default().split(' ')
    }
    /// Parses the declaration. Returns `None` if it is malformed.
    pub(super) fn signature(&self) -> Option<Signature> {
        let (arguments, result) = self.declaration.split_once('(')?.1.split_once(") ")?;
        let words =
            |part: &'static str| part.split([',', ' ', '[', ']']).filter(|word| !matches!(*word, "" | "…"));
        let takes = words(arguments).map(parse_keyword).collect::<Option<Vec<ArgType>>>()?;
        let min_args = words(arguments.split('[').next()?).count();
        let max_args = if arguments.contains('…') { UNLIMITED_ARGS } else { takes.len() };
        let (result, more) = result.split_once(", ").unwrap_or((result, ""));
        let (word, characters) = result.split_once(' ').unwrap_or((result, ""));
        let (ty, characters) = (word.trim_end_matches(['?', '!']), characters.parse().ok());
        let length = self.length.map(MaxResultLength::TextFn).or(characters.map(MaxResultLength::Digits));
        let nullable = match word.strip_prefix(ty)? {
            "?" => Nullability::Always,
            "!" => Nullability::Never,
            _ => Nullability::IfAnyArgNullable,
        };
        Some(Signature {
            arg_count: (min_args, max_args),
            arg_types: takes,
            return_type: parse_keyword(ty)
                .or_else(|| GeometryKind::from_name(ty).map(ReturnType::Geometry))?,
            max_chars: characters,
            metadata: ResultMetadata { length: length.unwrap_or(MaxResultLength::FromType), nullable },
            binary_follows_first_arg: more.contains("as first"),
            any_binary: more.contains("as any"),
            collation: more.split_once("in ").map(|(_, collation)| collation),
        })
    }
}

/// Parses a type keyword of a signature.
fn parse_keyword<T: Deserialize<'static>>(word: &'static str) -> Option<T> {
    T::deserialize(BorrowedStrDeserializer::<Error>::new(word)).ok()
}

#[derive(Debug)]
pub struct Signature {
    /// The minimum and maximum number of arguments.
    pub arg_count: (usize, usize),
    /// The type to which each argument is coerced. The last one applies to all further arguments.
    arg_types: Vec<ArgType>,
    pub return_type: ReturnType,
    /// The declared result length in characters.
    pub max_chars: Option<u32>,
    pub metadata: ResultMetadata,
    /// Set by the signature option `as first`: the first string argument decides whether the others are
    /// treated as binary.
    pub binary_follows_first_arg: bool,
    /// Set by the signature option `as any`: the result is binary if any argument is binary, not just the
    /// first.
    pub any_binary: bool,
    /// Set by the signature option `in …`: the collation that the result always has.
    pub collation: Option<&'static str>,
}

/// The type to which a function argument is coerced.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum ArgType {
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
    /// The result may be NULL regardless of the arguments.
    Always,
    Never,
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
    /// Returns the type to which an argument is coerced.
    pub fn arg_types(&self, index: usize) -> ArgType {
        self.arg_types.get(index).or(self.arg_types.last()).copied().unwrap_or(ArgType::Text)
    }
}

/// Returns the signatures of all functions that are declared as a [`BuiltinFunction`], by lowercase name.
pub fn signatures() -> &'static HashMap<&'static str, Signature> {
    static ALL: OnceLock<HashMap<&'static str, Signature>> = OnceLock::new();
    let entries = |function: &'static BuiltinFunction| {
        function
            .names()
            .map(|name| (name, function.signature().expect("built-in function signatures are well-formed")))
    };
    ALL.get_or_init(|| super::functions().flat_map(entries).collect())
}
