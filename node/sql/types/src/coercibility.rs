//! MySQL's collation coercibility, which decides whose collation is used when two strings are compared. The
//! lower value wins.

/// The origin of a string's collation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Coercibility {
    /// An explicit COLLATE clause.
    Explicit,
    /// The combination of two operands with different collations and equal coercibility.
    None,
    /// A column.
    Implicit,
    /// A system constant such as USER() or a variable, or a value of unknown origin.
    Sysconst,
    /// A literal.
    Coercible,
    /// A number or a date.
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
