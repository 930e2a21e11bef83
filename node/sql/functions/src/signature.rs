//! What MySQL says of a function: its arguments, its type, how long its result is and whether that may be NULL. It stands in one
//! entry with what evaluates it, in the file of its kind.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use node_sql_catalog::plan::Bind;
use node_sql_types::types::{GeometryKind, Value};
use serde::Deserialize;
use serde::de::value::{BorrowedStrDeserializer, Error};

use super::raw::Scalar;

/// Any number of arguments.
pub const MANY: usize = usize::MAX;

/// SQLite passes a function no more, and some of ours begin with one of their own.
pub const PASSED: usize = 990;

/// A function of MySQL's that needs nothing but its arguments.
pub(super) struct Function {
    /// `names(arguments) result, …`.
    ///
    /// `[]` enclose arguments that may be left out, and `…` stands for more of the last. The result may be NULL whatever the
    /// arguments are with `?`, never with `!`, and otherwise if one of them is; a number behind it says how many characters it
    /// has. What may follow is explained at [`Signature`].
    text: &'static str,
    pub(super) call: Scalar,
    length: Option<LengthOf>,
}

/// How many characters a text has at most; `None`: nobody knows.
pub type LengthOf = fn(&Operands<'_>) -> Option<u64>;

pub(super) const fn function(text: &'static str, call: Scalar) -> Function {
    Function { text, call, length: None }
}

impl Function {
    /// With what says how long its text is.
    pub(super) const fn length(self, length: LengthOf) -> Self {
        Self { length: Some(length), ..self }
    }
    pub(super) fn names(&self) -> impl Iterator<Item = &'static str> + use<> {
        self.text.split('(').next().unwrap_or_default().split(' ')
    }
    /// What its text says; `None` if it says nothing that is understood.
    pub(super) fn signature(&self) -> Option<Signature> {
        let (arguments, result) = self.text.split_once('(')?.1.split_once(") ")?;
        let words =
            |part: &'static str| part.split([',', ' ', '[', ']']).filter(|word| !matches!(*word, "" | "…"));
        let takes = words(arguments).map(named).collect::<Option<Vec<Takes>>>()?;
        let least = words(arguments.split('[').next()?).count();
        let most = if arguments.contains('…') { MANY } else { takes.len() };
        let (result, more) = result.split_once(", ").unwrap_or((result, ""));
        let (word, characters) = result.split_once(' ').unwrap_or((result, ""));
        let (ty, characters) = (word.trim_end_matches(['?', '!']), characters.parse().ok());
        let length = self.length.map(Length::OfText).or(characters.map(Length::Digits));
        let nullable = match word.strip_prefix(ty)? {
            "?" => Nullable::Always,
            "!" => Nullable::Never,
            _ => Nullable::WithOperands,
        };
        Some(Signature {
            arguments: (least, most),
            takes,
            gives: named(ty).or_else(|| GeometryKind::named(ty).map(Gives::Geometry))?,
            characters,
            facts: Facts { length: length.unwrap_or(Length::OfType), nullable },
            of_document: more.contains("of document"),
            first_leads: more.contains("as first"),
            any_binary: more.contains("as any"),
            collation: more.split_once("in ").map(|(_, collation)| collation),
        })
    }
}

/// What a word of a description means.
fn named<T: Deserialize<'static>>(word: &'static str) -> Option<T> {
    T::deserialize(BorrowedStrDeserializer::<Error>::new(word)).ok()
}

#[derive(Debug)]
pub struct Signature {
    /// The least and the most arguments.
    pub arguments: (usize, usize),
    /// The form in which it takes each argument; the last one holds for all that follow.
    takes: Vec<Takes>,
    pub gives: Gives,
    /// Of its result, if it says so.
    pub characters: Option<u32>,
    pub facts: Facts,
    /// The first argument has to be a document.
    pub of_document: bool,
    /// `as first`: the first text says what the others are, binary strings or not.
    pub first_leads: bool,
    /// `as any`: it is binary if any of its arguments is, rather than the first.
    pub any_binary: bool,
    /// `in …`: that of its text is always the same.
    pub collation: Option<&'static str>,
}

/// The form in which a function takes an argument.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum Takes {
    Text,
    /// Of a text in its character set.
    Bytes,
    /// The integer that a text begins with.
    Whole,
    Real,
    Date,
    Time,
    /// A document, or the text of one.
    Document,
    /// What becomes part of a document.
    Json,
}

/// The type of a result.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Gives {
    Int,
    /// An integer that says whether something is true.
    Truth,
    Unsigned,
    Double,
    /// Text that has nothing of the arguments', in the collation of the connection.
    Text,
    /// Text as the arguments are, also of binary strings.
    Letters,
    /// The same, a binary string if the arguments are; as long as the first, if nothing else is said.
    Like,
    Blob,
    Date,
    Json,
    #[serde(skip)]
    Geometry(GeometryKind),
    /// Of a geometry, or with a second argument the geometry that has that one.
    Coordinate,
    /// The same.
    Srid,
    /// A string about the server or session.
    System,
}

/// What a column knows that is made of a result.
#[derive(Clone, Copy, Debug)]
pub struct Facts {
    pub length: Length,
    pub nullable: Nullable,
}

/// How many characters a result has at most, where its type says too much.
#[derive(Clone, Copy, Debug)]
pub enum Length {
    /// What the type says.
    OfType,
    /// An integer with so many.
    Digits(u32),
    /// A text.
    OfText(LengthOf),
    /// An integer that is as long as its operands.
    OfInteger(fn(&[Operand]) -> Option<u32>),
    /// Whoever translates the function has said it.
    Said,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Nullable {
    /// It may be, whatever the arguments are.
    Always,
    Never,
    /// Only if an argument may be.
    WithOperands,
}

impl Facts {
    /// Nothing but its type.
    pub const UNKNOWN: Self = Self { length: Length::OfType, nullable: Nullable::Always };
}

/// What is known of an operand.
#[derive(Clone, Debug)]
pub struct Operand {
    /// Of its text.
    pub characters: u32,
    /// Before the point, of a number.
    pub digits: u32,
    pub nullable: bool,
    /// Bytes of a character at most.
    pub width: u32,
    /// It is made of literals only.
    pub constant: bool,
    pub literal: Option<Arc<Bind>>,
}

impl Operand {
    pub fn value(&self) -> Option<&Value> {
        if let Bind::Constant(value) = self.literal.as_deref()? { Some(value) } else { None }
    }
    /// The integer that it is, if one is written there.
    pub fn number(&self) -> Option<i64> {
        if let Value::Int(number) = self.value()? { Some(*number) } else { None }
    }
}

/// The operands of a function, for how long its text is.
pub struct Operands<'o>(pub &'o [Operand]);

impl Operands<'_> {
    /// Of the text of one, at most.
    pub fn characters(&self, at: usize) -> u64 {
        self.0.get(at).map_or(0, |operand| operand.characters.into())
    }
    pub(super) fn bytes(&self, at: usize) -> u64 {
        self.characters(at) * self.0.get(at).map_or(0, |operand| operand.width.into())
    }
    /// The number that is written there: one below zero counts as that.
    pub(super) fn number(&self, at: usize) -> Option<u64> {
        self.0.get(at)?.number().map(|number| u64::try_from(number).unwrap_or(0))
    }
    /// The text that is written there.
    pub(super) fn text(&self, at: usize) -> Option<&str> {
        if let Value::Text(text) = self.0.get(at)?.value()? { Some(text) } else { None }
    }
}

impl Signature {
    /// The form in which it takes an argument.
    pub fn takes(&self, place: usize) -> Takes {
        self.takes.get(place).or(self.takes.last()).copied().unwrap_or(Takes::Text)
    }
}

/// What MySQL says of those that need nothing but their arguments, by their names in lower case.
pub fn signatures() -> &'static HashMap<&'static str, Signature> {
    static ALL: OnceLock<HashMap<&'static str, Signature>> = OnceLock::new();
    let of = |function: &'static Function| {
        function
            .names()
            .map(|name| (name, function.signature().expect("each is described as Function has it")))
    };
    ALL.get_or_init(|| super::functions().flat_map(of).collect())
}
