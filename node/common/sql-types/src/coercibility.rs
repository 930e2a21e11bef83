//! MySQL's collation coercibility, which decides whose collation is used when two strings are compared. The
//! lower value wins.

/// The origin of a string's collation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Coercibility {
    /// An explicit COLLATE clause.
    Explicit,
    /// The result of combining two strings that have different collations and equal coercibility.
    None,
    /// The collation of a column.
    Implicit,
    /// A system constant such as USER() or a variable, or a value of unknown origin.
    Sysconst,
    /// The collation of a string literal.
    Coercible,
    /// A number or a date that is converted to a string.
    Numeric,
    /// NULL, or an expression derived from NULL.
    Ignorable,
}

impl Coercibility {
    /// Returns the name used in error messages.
    pub fn name(self) -> &'static str {
        match self {
            Self::Explicit => "EXPLICIT",
            Self::None => "NONE",
            Self::Implicit => "IMPLICIT",
            Self::Sysconst => "SYSCONST",
            Self::Coercible => "COERCIBLE",
            Self::Numeric | Self::Ignorable => "NUMERIC",
        }
    }
}
